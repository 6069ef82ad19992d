/*
 * Tests the detection and recovery of lost fencing state. Node 0 has restarted empty into run b,
 * and its quarantine ended at 2000 s. The other nodes have their fencing state.
 */
#include "membership/monitor.h"
#include "membership_fixture.h"

enum {
    ALL = (1 << MEMBERS) - 1
};

static struct redlock__epoch epoch;

static void set_epoch(struct redlock__server_info *info, uint32_t i, char run, int64_t number)
{
    struct redlock__epoch stored = {.number = number};

    make_run_id(stored.run_id, i, run);
    redlock__epoch_format(&stored, info->epoch_text);
    info->known[REDLOCK__INFO_FENCE_STATE] = true;
}

static void set_high_water(struct redlock__server_info *info, int64_t high_water, int64_t sent_ns)
{
    info->high_water = high_water;
    info->high_water_sent_ns = sent_ns;
    info->known[REDLOCK__INFO_FENCE_STATE] = true;
}

/* Deliver a high-water mark of 100 * i from node i, read at the current time. */
static void reply_high_water(uint32_t i)
{
    struct redlock__server_info info = members[i].info;

    set_high_water(&info, 100 * i, now);
    (void)redlock__member_handle_reply(&members[i], REDLOCK__CMD_FENCE_STATE, &info, now);
}

static void setup_lost_state(void)
{
    setup();
    for (uint32_t i = 0; i < MEMBERS; i++) {
        struct redlock__server_info info =
            make_initialized_info(i, i == 0 ? 'b' : 'a', i == 0 ? 'b' : 'a');

        set_high_water(&info, i == 0 ? -1 : (int64_t)(50 * i), now);
        if (i != 0)
            set_epoch(&info, i, 'a', 10 * i);
        (void)complete_handshake(i, &info);
        members[i].voter_since_ns = i == 0 ? S(2000) : now;
    }
    update_membership();
    now = S(2001);
}

static bool needs_epoch(uint32_t ready)
{
    return redlock__member_needs_epoch(members, 0, &membership, ready, &epoch);
}

/* ---- detection ---------------------------------------------------------- */

START_TEST(test_fencing_state_requires_an_epoch_of_the_current_run)
{
    static const struct {
        char run; /* the epoch's run: 0 for no epoch, '?' for a malformed one */
        int64_t high_water;
        bool has_state;
    } cases[] = {{'b', 0, true}, {'b', 9, true}, {'a', 9, false}, {0, -1, false}, {'?', 9, false}};
    struct redlock__server_info info = members[0].info;

    if (cases[_i].run == '?')
        snprintf(info.epoch_text, sizeof(info.epoch_text), "run=b base=-7");
    else if (cases[_i].run != 0)
        set_epoch(&info, 0, cases[_i].run, 5);
    set_high_water(&info, cases[_i].high_water, now);
    (void)redlock__member_handle_reply(&members[0], REDLOCK__CMD_FENCE_STATE, &info, now);
    ck_assert_int_eq(redlock__member_has_fencing_state(&members[0]), cases[_i].has_state);
    for (uint32_t i = 1; i < MEMBERS; i++)
        reply_high_water(i);
    /* An epoch that cannot be parsed may have a newer format, so it is not overwritten. */
    ck_assert_int_eq(needs_epoch(ALL), !cases[_i].has_state && cases[_i].run != '?');
}
END_TEST

/* ---- recovery ----------------------------------------------------------- */

START_TEST(test_recovery_takes_the_maximum_of_a_quorum_of_other_nodes)
{
    for (uint32_t i = 1; i <= 3; i++) {
        ck_assert(!needs_epoch(ALL));
        reply_high_water(i);
    }
    ck_assert(needs_epoch(ALL));
    ck_assert_int_eq(epoch.number, 300);
    ck_assert_str_eq(epoch.run_id, members[0].info.run_id);
    reply_high_water(4);
    ck_assert(needs_epoch(ALL));
    ck_assert_int_eq(epoch.number, 400);
}
END_TEST

START_TEST(test_recovery_includes_existing_epochs)
{
    struct redlock__server_info info = members[2].info;

    set_epoch(&info, 2, 'a', 7777);
    (void)redlock__member_handle_reply(&members[2], REDLOCK__CMD_FENCE_STATE, &info, now);
    for (uint32_t i = 1; i < 4; i++)
        reply_high_water(i);
    ck_assert(needs_epoch(ALL));
    ck_assert_int_eq(epoch.number, 7777);
    info = members[0].info;
    set_epoch(&info, 0, 'a', 8888); /* the node's epoch from its previous run */
    (void)redlock__member_handle_reply(&members[0], REDLOCK__CMD_FENCE_STATE, &info, now);
    ck_assert(needs_epoch(ALL));
    ck_assert_int_eq(epoch.number, 8888);
}
END_TEST

START_TEST(test_refused_recovery_is_explained_by_the_server_error)
{
    struct redlock__conn_set conns = {.node_count = MEMBERS};
    struct redlock__monitor monitor = {
        .conns = &conns, .members = members, .membership = membership};
    char text[REDLOCK_TEXT_LEN];

    ck_assert_ptr_nonnull(
        strstr(redlock__monitor_explain_fencing_error(&monitor, 0, text), "is being restored"));
    strcpy(members[0].info.recover_error, "E");
    ck_assert_str_eq(redlock__monitor_explain_fencing_error(&monitor, 0, text), "E");
}
END_TEST

START_TEST(test_recovery_skips_no_tokens_if_none_were_issued)
{
    for (uint32_t i = 1; i < MEMBERS; i++) {
        struct redlock__server_info info = members[i].info;

        set_epoch(&info, i, 'a', 0);
        set_high_water(&info, 0, now);
        (void)redlock__member_handle_reply(&members[i], REDLOCK__CMD_FENCE_STATE, &info, now);
    }
    ck_assert(needs_epoch(ALL));
    ck_assert_int_eq(epoch.number, 0);
}
END_TEST

START_TEST(test_recovery_ignores_disconnected_nodes)
{
    for (uint32_t i = 1; i < MEMBERS; i++)
        reply_high_water(i);
    for (uint32_t ready = 0; ready <= ALL; ready++)
        ck_assert_int_eq(needs_epoch(ready), redlock__count_nodes(ready & ~1u) >= 3);
}
END_TEST

static void source_cannot_vote(void)
{
    members[2].voter_since_ns = REDLOCK__NEVER;
}

static void source_has_no_epoch(void)
{
    members[2].has_epoch = false;
}

static void source_has_stale_epoch(void)
{
    members[2].epoch.run_id[0] = 'x';
}

static void source_was_read_during_quarantine(void)
{
    members[2].info.high_water_sent_ns = S(2000) - 1;
}

static void source_was_read_before_loss(void)
{
    members[0].fencing_lost_ns = now + 1;
    members[1].info.high_water_sent_ns = members[3].info.high_water_sent_ns = now + 1;
}

static void (*const unusable_sources[])(void) = {
    source_cannot_vote, source_has_no_epoch, source_has_stale_epoch,
    source_was_read_during_quarantine, source_was_read_before_loss};

START_TEST(test_recovery_ignores_unusable_sources)
{
    for (uint32_t i = 1; i < 4; i++)
        reply_high_water(i);
    ck_assert(needs_epoch(ALL));
    unusable_sources[_i]();
    ck_assert(!needs_epoch(ALL));
}
END_TEST

static void is_uninitialized(void)
{
    membership.initialized = false;
}

static void is_quarantined(void)
{
    members[0].voter_since_ns = REDLOCK__NEVER;
}

/* The quarantine has ended, but the record has not been restored or was flushed again. */
static void has_no_record(void)
{
    members[0].has_record = false;
}

static void refuses_high_water(void)
{
    members[0].info.known[REDLOCK__INFO_FENCE_STATE] = false;
}

static void refuses_to_recover(void)
{
    members[0].info.recover_denied = true;
}

static void (*const unmet_preconditions[])(void) = {is_uninitialized, is_quarantined, has_no_record,
                                                    refuses_high_water, refuses_to_recover};

START_TEST(test_recovery_waits_for_its_preconditions)
{
    for (uint32_t i = 1; i < MEMBERS; i++)
        reply_high_water(i);
    ck_assert(needs_epoch(ALL));
    unmet_preconditions[_i]();
    ck_assert(!needs_epoch(ALL));
}
END_TEST

/* ---- durable and single nodes ------------------------------------------- */

START_TEST(test_durable_node_keeps_its_epoch)
{
    set_epoch(&members[0].info, 0, 'a', 5);
    set_high_water(&members[0].info, 60, now);
    ck_assert(!redlock__member_handle_reply(&members[0], REDLOCK__CMD_FENCE_STATE, &members[0].info,
                                            now));
    ck_assert(!needs_epoch(1));
    members[0].quarantine_waived = true;
    ck_assert(needs_epoch(1));
    ck_assert_int_eq(epoch.number, 5); /* only the run ID changes */
    ck_assert_str_eq(epoch.run_id, members[0].info.run_id);
    members[0].has_epoch = false; /* a durable node can still be flushed */
    ck_assert(!needs_epoch(1));
}
END_TEST

START_TEST(test_single_node_cannot_recover_automatically)
{
    membership.node_count = membership.quorum = 1;
    ck_assert(!needs_epoch(1));
    set_epoch(&members[0].info, 0, 'b', 5);
    set_high_water(&members[0].info, 60, now);
    (void)redlock__member_handle_reply(&members[0], REDLOCK__CMD_FENCE_STATE, &members[0].info,
                                       now);
    ck_assert(redlock__member_has_fencing_state(&members[0]));
}
END_TEST

/* A flush, without a restart. */
START_TEST(test_time_of_fencing_state_loss_is_recorded)
{
    struct redlock__server_info info = members[1].info;

    ck_assert_int_eq(members[1].fencing_lost_ns, INT64_MIN);
    info.epoch_text[0] = '\0';
    set_high_water(&info, -1, now);
    (void)redlock__member_handle_reply(&members[1], REDLOCK__CMD_FENCE_STATE, &info, now);
    ck_assert(!redlock__member_has_fencing_state(&members[1]));
    ck_assert_int_eq(members[1].fencing_lost_ns, now);
    now = S(2002);
    (void)redlock__member_handle_reply(&members[1], REDLOCK__CMD_FENCE_STATE, &info, now);
    ck_assert_int_eq(members[1].fencing_lost_ns, S(2001)); /* the first detection is kept */
}
END_TEST

/* High-water marks that were read before the reconnect must not be used for the recovery. */
START_TEST(test_handshake_records_the_loss_of_fencing_state)
{
    struct redlock__server_info info = members[1].info;
    bool restarted = _i == 1;

    (void)complete_handshake(1, &info);
    ck_assert_int_eq(members[1].fencing_lost_ns, INT64_MIN);
    if (restarted)
        make_run_id(info.run_id, 1, 'b');
    else
        info.epoch_text[0] = '\0';
    (void)complete_handshake(1, &info);
    ck_assert_int_eq(members[1].fencing_lost_ns, now);
    ck_assert_int_eq(members[1].voter_since_ns == REDLOCK__NEVER, restarted);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("member, fencing");
    TCase *t = tcase_create("fencing");

    tcase_add_checked_fixture(t, setup_lost_state, NULL);
    tcase_add_loop_test(t, test_fencing_state_requires_an_epoch_of_the_current_run, 0, 5);
    tcase_add_test(t, test_recovery_takes_the_maximum_of_a_quorum_of_other_nodes);
    tcase_add_test(t, test_recovery_includes_existing_epochs);
    tcase_add_test(t, test_refused_recovery_is_explained_by_the_server_error);
    tcase_add_test(t, test_recovery_skips_no_tokens_if_none_were_issued);
    tcase_add_test(t, test_recovery_ignores_disconnected_nodes);
    tcase_add_loop_test(t, test_recovery_ignores_unusable_sources, 0, 5);
    tcase_add_loop_test(t, test_recovery_waits_for_its_preconditions, 0, 5);
    tcase_add_test(t, test_durable_node_keeps_its_epoch);
    tcase_add_test(t, test_single_node_cannot_recover_automatically);
    tcase_add_test(t, test_time_of_fencing_state_loss_is_recorded);
    tcase_add_loop_test(t, test_handshake_records_the_loss_of_fencing_state, 0, 2);
    suite_add_tcase(suite, t);
    return test_run_suite(suite);
}
