/*
 * Tests the detection and recovery of lost fencing state. Node 0 has restarted empty into run b,
 * and its quarantine ended at 2000 s. The other nodes have their fencing state.
 */
#include "membership_fixture.h"

enum {
    ALL = (1 << MEMBERS) - 1
};

static struct redlock__epoch epoch;

static void set_epoch(struct redlock__server_info *info, uint32_t i, char run, int64_t number)
{
    struct redlock__epoch stored = {.number = number};

    make_run_id(stored.run_id, i, run);
    redlock__epoch_format(&stored, info->base_text);
    info->given[REDLOCK__FACT_FLOOR] = true;
}

static void set_high_water(struct redlock__server_info *info, int64_t high_water, int64_t sent_ns)
{
    info->floor = high_water;
    info->floor_asked_ns = sent_ns;
    info->given[REDLOCK__FACT_FLOOR] = true;
}

/* Deliver a high-water mark of 100 * i from node i, read at the current time. */
static void reply_high_water(uint32_t i)
{
    struct redlock__server_info info = members[i].facts;

    set_high_water(&info, 100 * i, now);
    (void)redlock__member_told(&members[i], REDLOCK__CMD_FLOOR, &info, now);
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
        members[i].counts_since_ns = i == 0 ? S(2000) : now;
    }
    update_membership();
    now = S(2001);
}

static bool needs_epoch(uint32_t ready)
{
    return redlock__member_wants_base(members, 0, &membership, ready, &epoch);
}

/* ---- detection ---------------------------------------------------------- */

START_TEST(test_fencing_state_requires_an_epoch_of_the_current_run)
{
    static const struct {
        char run; /* the epoch's run: 0 for no epoch, '?' for a malformed one */
        int64_t high_water;
        bool has_state;
    } cases[] = {{'b', 0, true}, {'b', 9, true}, {'a', 9, false}, {0, -1, false}, {'?', 9, false}};
    struct redlock__server_info info = members[0].facts;

    if (cases[_i].run == '?')
        snprintf(info.base_text, sizeof(info.base_text), "run=b base=-7");
    else if (cases[_i].run != 0)
        set_epoch(&info, 0, cases[_i].run, 5);
    set_high_water(&info, cases[_i].high_water, now);
    (void)redlock__member_told(&members[0], REDLOCK__CMD_FLOOR, &info, now);
    ck_assert_int_eq(redlock__member_remembers(&members[0]), cases[_i].has_state);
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
    ck_assert_str_eq(epoch.run_id, members[0].facts.run_id);
    reply_high_water(4);
    ck_assert(needs_epoch(ALL));
    ck_assert_int_eq(epoch.number, 400);
}
END_TEST

START_TEST(test_recovery_includes_existing_epochs)
{
    struct redlock__server_info info = members[2].facts;

    set_epoch(&info, 2, 'a', 7777);
    (void)redlock__member_told(&members[2], REDLOCK__CMD_FLOOR, &info, now);
    for (uint32_t i = 1; i < 4; i++)
        reply_high_water(i);
    ck_assert(needs_epoch(ALL));
    ck_assert_int_eq(epoch.number, 7777);
    info = members[0].facts;
    set_epoch(&info, 0, 'a', 8888); /* the node's epoch from its previous run */
    (void)redlock__member_told(&members[0], REDLOCK__CMD_FLOOR, &info, now);
    ck_assert(needs_epoch(ALL));
    ck_assert_int_eq(epoch.number, 8888);
}
END_TEST

START_TEST(test_recovery_ignores_disconnected_nodes)
{
    for (uint32_t i = 1; i < MEMBERS; i++)
        reply_high_water(i);
    for (uint32_t ready = 0; ready <= ALL; ready++)
        ck_assert_int_eq(needs_epoch(ready), redlock__count(ready & ~1u) >= 3);
}
END_TEST

static void source_cannot_vote(void)
{
    members[2].counts_since_ns = REDLOCK__NEVER;
}

static void source_has_no_epoch(void)
{
    members[2].based = false;
}

static void source_has_stale_epoch(void)
{
    members[2].base.run_id[0] = 'x';
}

static void source_was_read_during_quarantine(void)
{
    members[2].facts.floor_asked_ns = S(2000) - 1;
}

static void source_was_read_before_loss(void)
{
    members[0].forgot_ns = now + 1;
    members[1].facts.floor_asked_ns = members[3].facts.floor_asked_ns = now + 1;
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
    membership.marked = false;
}

static void is_quarantined(void)
{
    members[0].counts_since_ns = REDLOCK__NEVER;
}

/* The quarantine has ended, but the record has not been restored or was flushed again. */
static void has_no_record(void)
{
    members[0].parsed = false;
}

static void refuses_high_water(void)
{
    members[0].facts.given[REDLOCK__FACT_FLOOR] = false;
}

static void refuses_to_recover(void)
{
    members[0].facts.recover_refused = true;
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
    set_epoch(&members[0].facts, 0, 'a', 5);
    set_high_water(&members[0].facts, 60, now);
    ck_assert(!redlock__member_told(&members[0], REDLOCK__CMD_FLOOR, &members[0].facts, now));
    ck_assert(!needs_epoch(1));
    members[0].waived = true;
    ck_assert(needs_epoch(1));
    ck_assert_int_eq(epoch.number, 5); /* only the run ID changes */
    ck_assert_str_eq(epoch.run_id, members[0].facts.run_id);
    members[0].based = false; /* a durable node can still be flushed */
    ck_assert(!needs_epoch(1));
}
END_TEST

START_TEST(test_single_node_cannot_recover_automatically)
{
    membership.n = membership.quorum = 1;
    ck_assert(!needs_epoch(1));
    set_epoch(&members[0].facts, 0, 'b', 5);
    set_high_water(&members[0].facts, 60, now);
    (void)redlock__member_told(&members[0], REDLOCK__CMD_FLOOR, &members[0].facts, now);
    ck_assert(redlock__member_remembers(&members[0]));
}
END_TEST

/* A flush, without a restart. */
START_TEST(test_time_of_fencing_state_loss_is_recorded)
{
    struct redlock__server_info info = members[1].facts;

    ck_assert_int_eq(members[1].forgot_ns, INT64_MIN);
    info.base_text[0] = '\0';
    set_high_water(&info, -1, now);
    (void)redlock__member_told(&members[1], REDLOCK__CMD_FLOOR, &info, now);
    ck_assert(!redlock__member_remembers(&members[1]));
    ck_assert_int_eq(members[1].forgot_ns, now);
    now = S(2002);
    (void)redlock__member_told(&members[1], REDLOCK__CMD_FLOOR, &info, now);
    ck_assert_int_eq(members[1].forgot_ns, S(2001)); /* the first detection is kept */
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
    tcase_add_test(t, test_recovery_ignores_disconnected_nodes);
    tcase_add_loop_test(t, test_recovery_ignores_unusable_sources, 0, 5);
    tcase_add_loop_test(t, test_recovery_waits_for_its_preconditions, 0, 5);
    tcase_add_test(t, test_durable_node_keeps_its_epoch);
    tcase_add_test(t, test_single_node_cannot_recover_automatically);
    tcase_add_test(t, test_time_of_fencing_state_loss_is_recorded);
    suite_add_tcase(suite, t);
    return test_run_suite(suite);
}
