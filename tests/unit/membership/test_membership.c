/*
 * Tests the derived quorum, TTL limit and quarantine, and the detection of mismatched records,
 * duplicate nodes and local clock stalls.
 */
#include "membership/monitor.h"
#include "membership_fixture.h"

enum {
    ALL = (1u << MEMBERS) - 1
};

static void connect_with_record(uint32_t i, const struct redlock__record *record)
{
    struct redlock__server_info info = make_info(i, 'a');
    set_record(&info, record);
    complete_handshake(i, &info);
}

/* Connect all nodes with current records, applying change() to the records of those in `mask`. */
static void connect_all(uint32_t mask, void (*change)(struct redlock__record *))
{
    for (uint32_t i = 0; i < MEMBERS; i++) {
        struct redlock__record record = make_record(i, 'a');
        if ((mask >> i & 1) != 0)
            change(&record);
        connect_with_record(i, &record);
    }
    update_membership();
}

static void keep_record(struct redlock__record *record)
{
    (void)record;
}

static void change_id(struct redlock__record *record)
{
    record->membership_id = UINT64_C(0x00000bad00000000);
}

static void change_node_count(struct redlock__record *record)
{
    record->node_count = 4;
}

static void change_quorum(struct redlock__record *record)
{
    record->quorum = 4;
}

static void change_max_ttl(struct redlock__record *record)
{
    record->max_ttl_ms = 30000;
}

static void retire_record(struct redlock__record *record)
{
    change_id(record);
    record->retired = true;
}

static void quorum_too_small(struct redlock__record *record)
{
    record->quorum = 2;
}

static void quorum_too_large(struct redlock__record *record)
{
    record->quorum = 6;
}

/* ---- derived settings --------------------------------------------------- */

static void assert_settings(uint32_t quorum, int64_t max_ttl_ms, int64_t quarantine_ms)
{
    ck_assert_uint_eq(membership.quorum, quorum);
    ck_assert_int_eq(membership.max_ttl_ms, max_ttl_ms);
    ck_assert_int_eq(membership.quarantine_ns, quarantine_ms * REDLOCK__MS);
}

START_TEST(test_uninitialized_nodes_use_options_or_defaults)
{
    ck_assert(!membership.initialized && !membership.strict);
    assert_settings(3, REDLOCK_MAX_TTL_MS, 0);
    membership.configured_quorum = 4;
    membership.configured_max_ttl_ms = 10000;
    update_membership();
    assert_settings(4, 10000, 11102);
    membership.configured_max_ttl_ms = INT64_MAX; /* no overflow */
    update_membership();
    ck_assert_int_eq(membership.quarantine_ns, INT64_MAX);
}
END_TEST

/* Other clients may use the default allowance of 1%. */
START_TEST(test_drift_allowance_can_only_lengthen_the_quarantine)
{
    membership.configured_max_ttl_ms = 10000;
    membership.drift_ppm = 50000;
    update_membership();
    assert_settings(3, 10000, 11502);
    membership.drift_ppm = 100;
    update_membership();
    assert_settings(3, 10000, 11102);
}
END_TEST

static void change_quorum_and_max_ttl(struct redlock__record *record)
{
    change_quorum(record);
    change_max_ttl(record);
}

START_TEST(test_unset_options_come_from_the_records)
{
    connect_all(ALL, change_quorum_and_max_ttl);
    ck_assert(membership.initialized);
    assert_settings(4, 30000, 31302);
    for (uint32_t i = 0; i < MEMBERS; i++)
        assert_kind(i, REDLOCK_ELIGIBILITY_CAN_VOTE);
}
END_TEST

START_TEST(test_disconnected_node_does_not_keep_an_old_ttl_limit)
{
    connect_all(1u << _i, change_max_ttl);
    redlock__membership_update(&membership, members, ALL & ~(1u << _i));
    assert_settings(3, 60000, 61602);
    redlock__membership_update(&membership, members, 0);
    assert_settings(3, 60000, 61602);
    /* The records of disconnected nodes still set the quarantine. */
    redlock__membership_update(&membership, members, 1u << _i);
    assert_settings(3, 30000, 61602);
}
END_TEST

START_TEST(test_smallest_maximum_limits_ttls_and_largest_sets_the_quarantine)
{
    connect_all(1u << _i, change_max_ttl);
    assert_settings(3, 30000, 61602);
    membership.configured_max_ttl_ms = 10000;
    update_membership();
    assert_settings(3, 10000, 61602);
    membership.configured_max_ttl_ms = 100000;
    update_membership();
    assert_settings(3, 30000, 102002);
    for (uint32_t i = 0; i < MEMBERS; i++)
        assert_kind(i, REDLOCK_ELIGIBILITY_CAN_VOTE);
}
END_TEST

static void lower_max_ttl(struct redlock__record *record)
{
    record->previous_max_ttl_ms = record->max_ttl_ms;
    record->max_ttl_ms = 20000;
}

START_TEST(test_previous_maximum_still_sets_the_quarantine_and_cleanup_time)
{
    connect_all(ALL, lower_max_ttl);
    assert_settings(3, 20000, 61602);
    ck_assert_int_eq(redlock__membership_cleanup_ms(&membership), 60000);
}
END_TEST

START_TEST(test_settings_of_one_record_outlive_it)
{
    struct redlock__record record = make_record(4, 'a');
    change_quorum_and_max_ttl(&record);
    connect_with_record(4, &record);
    update_membership();
    ck_assert(membership.initialized);
    assert_settings(4, 30000, 31302);
    struct redlock__server_info info = make_info(4, 'a');
    complete_handshake(4, &info); /* the record is lost */
    update_membership();
    ck_assert(membership.initialized);
    assert_settings(4, 30000, 31302);
}
END_TEST

START_TEST(test_matching_options_and_records_are_accepted)
{
    membership.configured_quorum = 4;
    membership.configured_max_ttl_ms = 30000;
    connect_all(ALL, change_quorum_and_max_ttl);
    assert_settings(4, 30000, 31302);
    for (uint32_t i = 0; i < MEMBERS; i++)
        assert_kind(i, REDLOCK_ELIGIBILITY_CAN_VOTE);
}
END_TEST

static void require_all_nodes(struct redlock__record *record)
{
    record->quorum = MEMBERS;
}

START_TEST(test_recorded_quorum_can_require_all_nodes)
{
    connect_all(ALL, require_all_nodes);
    assert_settings(MEMBERS, 60000, 61602);
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
}
END_TEST

/* The simulator has too few nodes to reach the end of the node masks and arrays. */
START_TEST(test_monitor_accepts_the_longest_node_list)
{
    static const struct redlock__conn_config configs[REDLOCK_MAX_NODES];
    const struct redlock__membership settings = {.node_count = REDLOCK_MAX_NODES};
    struct redlock__conn_set conns = {0};
    struct redlock__alarm alarm = {REDLOCK__NEVER};
    struct redlock__monitor monitor = {.conns = &conns, .alarm = &alarm};

    ck_assert(redlock__conn_set_init(&conns, configs, REDLOCK_MAX_NODES, 0));
    ck_assert(redlock__monitor_init(&monitor, &settings));
    redlock__monitor_update(&monitor, now);
    redlock__monitor_sample_if_overdue(&monitor, now);
    ck_assert_uint_eq(monitor.membership.quorum, 16);
    ck_assert_uint_eq(redlock__monitor_acquire_voters(&monitor, true), 0);
    ck_assert_int_eq(alarm.deadline_ns, REDLOCK__NEVER);
    redlock__monitor_destroy(&monitor);
    redlock__conn_set_destroy(&conns);
}
END_TEST

/* ---- mismatches --------------------------------------------------------- */

static const struct {
    void (*change)(struct redlock__record *);
    uint32_t quorum;
    const char *text;
} differences[] = {
    {change_node_count, 0, "initialized as one of 4 nodes, but this list has 5"},
    {change_quorum, 3, "initialized for a quorum of 4, but this client asks for 3"},
    {quorum_too_small, 0, "its membership record has an invalid quorum of 2 of 5"},
    {quorum_too_large, 0, "its membership record has an invalid quorum of 6 of 5"},
};

START_TEST(test_records_that_conflict_with_options_are_mismatches)
{
    membership.configured_quorum = differences[_i].quorum;
    connect_all(ALL, differences[_i].change);
    for (uint32_t i = 0; i < MEMBERS; i++) {
        assert_kind(i, REDLOCK_ELIGIBILITY_CONFIG_MISMATCH);
        ck_assert_str_eq(eligibility_of(i).text, differences[_i].text);
    }
    ck_assert_uint_eq(membership.quorum, 3); /* the recorded quorum is ignored */
}
END_TEST

static const struct {
    void (*change)(struct redlock__record *);
    const char *text;
} minority_cases[] = {
    {change_id, "belongs to membership 00000bad, but 10.0.0.1:6379 belongs to fee10000"},
    {change_quorum, "initialized for a quorum of 4, 10.0.0.1:6379 for 3"},
};

START_TEST(test_minority_record_is_the_mismatch)
{
    connect_all(1u << 3, minority_cases[_i].change);
    for (uint32_t i = 0; i < MEMBERS; i++)
        assert_kind(i, i == 3 ? REDLOCK_ELIGIBILITY_CONFIG_MISMATCH : REDLOCK_ELIGIBILITY_CAN_VOTE);
    ck_assert_str_eq(eligibility_of(3).text, minority_cases[_i].text);
    ck_assert_str_eq(members[3].address, "10.0.0.4:6379");
    assert_settings(3, 60000, 61602);
}
END_TEST

START_TEST(test_first_node_can_be_the_mismatch)
{
    connect_all(1u << 0, minority_cases[_i].change);
    for (uint32_t i = 0; i < MEMBERS; i++)
        assert_kind(i, i == 0 ? REDLOCK_ELIGIBILITY_CONFIG_MISMATCH : REDLOCK_ELIGIBILITY_CAN_VOTE);
    ck_assert_ptr_nonnull(strstr(eligibility_of(0).text, "10.0.0.2:6379"));
    assert_settings(3, 60000, 61602);
}
END_TEST

START_TEST(test_record_must_match_both_options_and_majority)
{
    connect_all(0x1e, change_node_count);
    for (uint32_t i = 0; i < MEMBERS; i++)
        assert_kind(i, REDLOCK_ELIGIBILITY_CONFIG_MISMATCH);
    ck_assert_str_eq(eligibility_of(0).text,
                     "initialized as one of 5 nodes, 10.0.0.2:6379 as one of 4");
    ck_assert_uint_eq(membership.quorum, 3);
}
END_TEST

START_TEST(test_larger_membership_is_the_reference)
{
    uint32_t changed = _i == 0 ? 0x13 : 0x03, majority = _i == 0 ? changed : ALL & ~changed;

    connect_all(changed, change_id);
    for (uint32_t i = 0; i < MEMBERS; i++) {
        bool in_majority = (majority >> i & 1) != 0;
        assert_kind(i, in_majority ? REDLOCK_ELIGIBILITY_CAN_VOTE
                                   : REDLOCK_ELIGIBILITY_CONFIG_MISMATCH);
    }
}
END_TEST

START_TEST(test_first_membership_wins_a_tie)
{
    for (uint32_t i = 0; i < 4; i++) {
        struct redlock__record record = make_record(i, 'a');
        if (i == 0 || i == 3)
            change_id(&record);
        connect_with_record(i, &record);
    }
    update_membership();
    for (uint32_t i = 0; i < 4; i++)
        assert_kind(i, i == 0 || i == 3 ? REDLOCK_ELIGIBILITY_CAN_VOTE
                                        : REDLOCK_ELIGIBILITY_CONFIG_MISMATCH);
    ck_assert_uint_eq(membership.record.membership_id, UINT64_C(0x00000bad00000000));
}
END_TEST

START_TEST(test_corrected_record_clears_the_mismatch)
{
    connect_all(1u << 3, change_id);
    assert_kind(3, REDLOCK_ELIGIBILITY_CONFIG_MISMATCH);
    struct redlock__record record = make_record(3, 'a');
    connect_with_record(3, &record);
    update_membership();
    assert_kind(3, REDLOCK_ELIGIBILITY_CAN_VOTE);
}
END_TEST

START_TEST(test_retired_records_are_ignored)
{
    connect_all(_i == 0 ? 0x07 : 0x01, retire_record);
    for (uint32_t i = 0; i < MEMBERS; i++)
        assert_kind(i, i == 0 || (i < 3 && _i == 0) ? REDLOCK_ELIGIBILITY_RETIRED
                                                    : REDLOCK_ELIGIBILITY_CAN_VOTE);
    ck_assert_uint_eq(membership.record.membership_id, make_record(0, 'a').membership_id);
}
END_TEST

START_TEST(test_retired_nodes_alone_are_uninitialized)
{
    connect_all(ALL, retire_record);
    ck_assert(!membership.initialized);
}
END_TEST

START_TEST(test_unparsable_record_is_a_mismatch)
{
    connect_all(0, keep_record);
    for (uint32_t i = 0; i < 3; i++) {
        struct redlock__server_info info = make_info(i, 'a');
        info.has_record = true;
        strcpy(info.record_text, "redlock=2 of a later version");
        complete_handshake(i, &info);
    }
    update_membership();
    for (uint32_t i = 0; i < MEMBERS; i++)
        assert_kind(i, i < 3 ? REDLOCK_ELIGIBILITY_CONFIG_MISMATCH : REDLOCK_ELIGIBILITY_CAN_VOTE);
    ck_assert_str_eq(
        eligibility_of(0).text,
        "its key libredlock:nodes cannot be parsed; a newer libredlock may have written it");
}
END_TEST

/* ---- duplicates --------------------------------------------------------- */

static void connect_to_server(uint32_t i, uint32_t server)
{
    struct redlock__server_info info = make_initialized_info(server, 'a', 'a');
    complete_handshake(i, &info);
}

START_TEST(test_one_server_has_one_vote)
{
    connect_all(0, keep_record);
    connect_to_server(3, 1);
    connect_to_server(4, 1);
    update_membership();
    assert_kind(1, REDLOCK_ELIGIBILITY_CAN_VOTE);
    assert_kind(3, REDLOCK_ELIGIBILITY_DUPLICATE);
    assert_kind(4, REDLOCK_ELIGIBILITY_DUPLICATE);
    ck_assert_str_eq(eligibility_of(4).text,
                     "the same server as 10.0.0.2:6379 (run id 000000000000...)");
}
END_TEST

/* A disconnected address may lead to a different server by now. */
START_TEST(test_disconnected_nodes_are_not_duplicates)
{
    connect_all(0, keep_record);
    connect_to_server(3, 1);
    redlock__membership_update(&membership, members, ALL & ~(1u << 1));
    assert_kind(3, REDLOCK_ELIGIBILITY_CAN_VOTE);
    redlock__membership_update(&membership, members, ALL & ~(1u << 3));
    assert_kind(3, REDLOCK_ELIGIBILITY_CAN_VOTE);
    update_membership();
    assert_kind(3, REDLOCK_ELIGIBILITY_DUPLICATE);
}
END_TEST

START_TEST(test_nodes_without_run_ids_are_not_duplicates)
{
    for (uint32_t i = 0; i < MEMBERS; i++) {
        struct redlock__server_info info = make_info(i, 'a');
        info.run_id[0] = '\0';
        info.known[REDLOCK__INFO_SERVER] = false;
        complete_handshake(i, &info);
    }
    update_membership();
    for (uint32_t i = 0; i < MEMBERS; i++)
        assert_kind(i, REDLOCK_ELIGIBILITY_CAN_VOTE);
}
END_TEST

/* ---- local clock stalls ------------------------------------------------- */

static const int64_t recent_ns = S(5);

/* Record a jump of 30 s +- 2 ms on every node, detected one second ago. */
static void jump_all_clocks(void)
{
    for (uint32_t i = 0; i < MEMBERS; i++) {
        struct redlock__drift *clock = &members[i].clock;
        clock->samples = 2;
        clock->jump_min_ns = S(30) - 2 * REDLOCK__MS;
        clock->jump_max_ns = S(30) + 2 * REDLOCK__MS;
        clock->jump_detected_ns = now - S(1);
    }
}

static bool clock_stalled(uint32_t ready)
{
    return redlock__membership_local_clock_stalled(&membership, members, ready, recent_ns, now);
}

static void shift_jump(uint32_t i, int64_t by_ns)
{
    members[i].clock.jump_min_ns += by_ns;
    members[i].clock.jump_max_ns += by_ns;
}

START_TEST(test_equal_jumps_on_all_nodes_are_a_local_stall)
{
    jump_all_clocks();
    ck_assert(clock_stalled(ALL));
    shift_jump(1, 4 * REDLOCK__MS); /* the intervals still touch */
    ck_assert(clock_stalled(ALL));
}
END_TEST

START_TEST(test_one_steady_clock_rules_out_a_stall)
{
    jump_all_clocks();
    members[2].clock.jump_detected_ns = 0;
    ck_assert(!clock_stalled(ALL));
    ck_assert(clock_stalled(ALL & ~(1u << 2))); /* disconnected nodes are ignored */
    members[2].clock.samples = 1;               /* so are unmeasured nodes */
    ck_assert(clock_stalled(ALL));
}
END_TEST

START_TEST(test_stall_requires_a_quorum)
{
    jump_all_clocks();
    ck_assert(clock_stalled(0x7));
    ck_assert(!clock_stalled(0x3));
    ck_assert(!clock_stalled(0));
    members[0].clock.samples = 1;
    ck_assert(!clock_stalled(0x7));
    membership.quorum = 2;
    ck_assert(clock_stalled(0x7));
}
END_TEST

START_TEST(test_unequal_jumps_are_not_a_stall)
{
    jump_all_clocks();
    shift_jump(1, 4 * REDLOCK__MS + 1);
    ck_assert(!clock_stalled(ALL));
    jump_all_clocks();
    shift_jump(0, 3 * REDLOCK__MS); /* only nodes 0 and 1 do not overlap */
    shift_jump(1, -3 * REDLOCK__MS);
    ck_assert(!clock_stalled(ALL));
}
END_TEST

START_TEST(test_old_jumps_are_not_a_stall)
{
    jump_all_clocks();
    now += S(4);
    ck_assert(clock_stalled(ALL));
    now++;
    ck_assert(!clock_stalled(ALL));
    for (uint32_t i = 1; i < MEMBERS; i++)
        members[i].clock.jump_detected_ns = now;
    ck_assert(!clock_stalled(ALL)); /* the jump of node 0 is still too old */
}
END_TEST

START_TEST(test_stall_requires_a_forward_jump)
{
    jump_all_clocks();
    for (uint32_t i = 0; i < MEMBERS; i++)
        shift_jump(i, -S(60));
    ck_assert(!clock_stalled(ALL));
    jump_all_clocks();
    shift_jump(3, 2 * REDLOCK__MS - S(30)); /* the lower bound becomes 0 */
    members[3].clock.jump_max_ns = S(31);
    ck_assert(clock_stalled(ALL));
    for (uint32_t i = 0; i < MEMBERS; i++)
        members[i].clock.jump_min_ns = 0;
    ck_assert(!clock_stalled(ALL));
}
END_TEST

/* ------------------------------------------------------------------------- */

static void add_settings(TCase *t)
{
    tcase_add_test(t, test_uninitialized_nodes_use_options_or_defaults);
    tcase_add_test(t, test_drift_allowance_can_only_lengthen_the_quarantine);
    tcase_add_test(t, test_unset_options_come_from_the_records);
    tcase_add_loop_test(t, test_disconnected_node_does_not_keep_an_old_ttl_limit, 0, MEMBERS);
    tcase_add_loop_test(t, test_smallest_maximum_limits_ttls_and_largest_sets_the_quarantine, 0,
                        MEMBERS);
    tcase_add_test(t, test_previous_maximum_still_sets_the_quarantine_and_cleanup_time);
    tcase_add_test(t, test_settings_of_one_record_outlive_it);
    tcase_add_test(t, test_matching_options_and_records_are_accepted);
    tcase_add_test(t, test_recorded_quorum_can_require_all_nodes);
    tcase_add_test(t, test_monitor_accepts_the_longest_node_list);
}

static void add_mismatches(TCase *t)
{
    tcase_add_loop_test(t, test_records_that_conflict_with_options_are_mismatches, 0, 4);
    tcase_add_loop_test(t, test_minority_record_is_the_mismatch, 0, 2);
    tcase_add_loop_test(t, test_first_node_can_be_the_mismatch, 0, 2);
    tcase_add_test(t, test_record_must_match_both_options_and_majority);
    tcase_add_loop_test(t, test_larger_membership_is_the_reference, 0, 2);
    tcase_add_test(t, test_first_membership_wins_a_tie);
    tcase_add_test(t, test_corrected_record_clears_the_mismatch);
    tcase_add_loop_test(t, test_retired_records_are_ignored, 0, 2);
    tcase_add_test(t, test_retired_nodes_alone_are_uninitialized);
    tcase_add_test(t, test_unparsable_record_is_a_mismatch);
    tcase_add_test(t, test_one_server_has_one_vote);
    tcase_add_test(t, test_disconnected_nodes_are_not_duplicates);
    tcase_add_test(t, test_nodes_without_run_ids_are_not_duplicates);
}

static void add_stalls(TCase *t)
{
    tcase_add_test(t, test_equal_jumps_on_all_nodes_are_a_local_stall);
    tcase_add_test(t, test_one_steady_clock_rules_out_a_stall);
    tcase_add_test(t, test_stall_requires_a_quorum);
    tcase_add_test(t, test_unequal_jumps_are_not_a_stall);
    tcase_add_test(t, test_old_jumps_are_not_a_stall);
    tcase_add_test(t, test_stall_requires_a_forward_jump);
}

static void add_case(Suite *suite, const char *name, void (*add)(TCase *))
{
    TCase *tcase = tcase_create(name);
    tcase_add_checked_fixture(tcase, setup, NULL);
    add(tcase);
    suite_add_tcase(suite, tcase);
}

int main(void)
{
    Suite *suite = suite_create("membership");
    add_case(suite, "settings", add_settings);
    add_case(suite, "mismatches", add_mismatches);
    add_case(suite, "stalls", add_stalls);
    return test_run_suite(suite);
}
