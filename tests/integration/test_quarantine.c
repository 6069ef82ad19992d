/*
 * Tests of the events that start and end the quarantine of a node.
 */
#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "locking.h"
#include "servers.h"
#include "strict_mode.h"
#include "support.h"

/* A node of a minimal quorum is demoted and promoted between two samples. It keeps its run ID
 * and connections and has a marker, but has lost the key. The contender detects this at its next
 * sample. The markers are written in advance (_i == 0) or by these clients (_i == 1). */
START_TEST(test_brief_demotion_is_detected)
{
    redlock_client *holder, *contender;
    struct lock_request request = lock_request(MAX_TTL_MS, 0);
    redlock_lock *held;
    int64_t deadline_ms;

    if (_i == 0)
        servers_skip_quarantine(N);
    holder = new_strict_client();
    contender = new_strict_client();
    AWAIT(is_idle_with_nodes(contender, N) && is_idle_with_nodes(holder, N));
    for (int i = 0; _i == 1 && i < N; i++) {
        await_quarantine_start(holder, i);
        await_quarantine_start(contender, i);
    }
    skip_time(QUARANTINE_MS);
    AWAIT(all_can_vote(contender) && all_can_vote(holder));
    held = hold_three(holder);
    deadline_ms = redlock_deadline_ns(held) / 1000000;
    servers_replicate(0, 3);
    servers_promote(0);
    AWAIT(try_lock_key(contender, "other") == 0 && is_quarantined(contender, 0));
    assert_rc(try_lock(contender, &request), REDLOCK_BUSY);
    ck_assert_int_gt(node_health(contender, 0).can_vote_in_ms, deadline_ms - library_clock_ms());
    (void)redlock_release(held, test_error());
    redlock_client_free(holder);
    redlock_client_free(contender);
}
END_TEST

/* The maximum TTL is raised. Later, one node restarts from a snapshot that was taken before. */
START_TEST(test_old_snapshot_costs_one_vote_for_one_quarantine)
{
    redlock_options options = strict_options(2 * MAX_TTL_MS);
    struct lock_request request = lock_request(2 * MAX_TTL_MS, 0);
    redlock_client *client, *later;
    redlock_lock *lock;

    servers_skip_quarantine(N);
    ck_assert_str_eq(servers_command(0, "SET", "saved", "1", NULL), "OK");
    ck_assert_str_eq(servers_command(0, "SAVE", NULL), "OK");
    client = new_client(servers_uris(), N, &options);
    AWAIT(all_can_vote(client));
    lock = acquire(client, &request);
    AWAIT(redlock_spare_nodes(lock) == 2);
    crash_and_restart(0);
    ck_assert_int_eq(servers_with_key("saved"), 1); /* the snapshot was loaded */
    await_quarantine_start(client, 0);
    AWAIT(redlock_spare_nodes(lock) == 1);

    later = new_client(servers_uris(), N, &options);
    await_quarantine_start(later, 0);
    assert_rc(try_key(later, "other", &request), REDLOCK_OK);
    ck_assert_int_gt(node_health(later, 0).can_vote_in_ms, 3 * MAX_TTL_MS / 2);
    skip_time_holding(client, lock, 2 * QUARANTINE_MS);
    AWAIT(all_can_vote(later) && all_can_vote(client));
    restore_margin(lock);
    assert_rc(try_key(later, "other", &request), REDLOCK_OK);
    assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
    redlock_client_free(later);
    redlock_client_free(client);
}
END_TEST

/* Acquire `key` on nodes `first` to `first` + 2 only. */
static redlock_lock *hold_from(int first, redlock_client *client, const char *key, int64_t ttl_ms)
{
    struct lock_request request = lock_request(ttl_ms, 0);

    for (int i = first + 3; i < first + N; i++)
        ck_assert_str_eq(servers_command(i % N, "SET", key, "other", NULL), "OK");
    return acquire_key(client, key, &request);
}

START_TEST(test_forward_jump_quarantines_the_node_and_shortens_its_locks)
{
    const int64_t jump_ms = 30 * 60000;
    redlock_options options = strict_options(2 * jump_ms);
    redlock_lock *brief, *lasting, *aside;
    int64_t lasting_ns, aside_ns, shorter_ms;
    redlock_client *client;

    servers_skip_quarantine(N);
    client = new_client(servers_uris(), N, &options);
    AWAIT(is_idle_with_nodes(client, N));
    brief = hold_from(0, client, "brief", jump_ms / 2);
    lasting = hold_from(0, client, "lasting", 2 * jump_ms);
    aside = hold_from(1, client, "aside", jump_ms / 2);
    lasting_ns = redlock_deadline_ns(lasting);
    aside_ns = redlock_deadline_ns(aside);

    servers_clock_step(0, jump_ms);
    AWAIT(is_ineligible(client, 0, "its clock jumped by +"));
    ck_assert_int_gt(node_health(client, 0).can_vote_in_ms, 2 * jump_ms - 60000);
    ck_assert_int_eq(redlock_next_event(brief), REDLOCK_EVENT_LOST);
    ck_assert_int_eq(redlock_deadline_ns(aside), aside_ns);
    shorter_ms = (lasting_ns - redlock_deadline_ns(lasting)) / 1000000;
    ck_assert_int_ge(shorter_ms, jump_ms);
    ck_assert_int_le(shorter_ms, jump_ms + 60000); /* the uncertainty of two samples */
    assert_rc(try_lock_key(client, "new"), REDLOCK_OK);
    ck_assert_int_eq(redlock_release(brief, test_error()), REDLOCK_LOST);

    for (int i = 1; i <= 2; i++)
        servers_clock_step(i, 60000);
    AWAIT(count_voters(client) == 2);
    assert_rc(try_lock_key(client, "new"), REDLOCK_QUARANTINED);
    assert_node_result(0, REDLOCK_VOTE_INELIGIBLE, "its clock jumped by +");
    redlock_client_free(client);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("quarantine");
    TCase *quarantine = test_add_case(suite, "quarantine", start_with_clocks, servers_stop);

    tcase_add_loop_test(quarantine, test_brief_demotion_is_detected, 0, 2);
    tcase_add_test(quarantine, test_old_snapshot_costs_one_vote_for_one_quarantine);
    tcase_add_test(quarantine, test_forward_jump_quarantines_the_node_and_shortens_its_locks);
    return test_run_suite(suite);
}
