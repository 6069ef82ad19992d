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

START_TEST(test_uninitialized_nodes_are_quarantined)
{
    struct lock_request request = lock_request(MAX_TTL_MS, 0);
    redlock_client *client = new_strict_client(), *second;

    assert_rc(try_lock(client, &request), REDLOCK_QUARANTINED);
    for (int i = 0; i < N; i++) {
        assert_node_result(i, REDLOCK_VOTE_INELIGIBLE, " s; if no lock is held, run redlock init");
        ck_assert_ptr_nonnull(strstr(results[i].text, "can vote in"));
        ck_assert(!has_key(i));
        await_quarantine_start(client, i);
    }
    skip_time(QUARANTINE_MS);
    AWAIT(all_can_vote(client));
    assert_rc(try_lock(client, &request), REDLOCK_OK);
    for (int i = 0; i < N; i++)
        ck_assert(strstr(node_health(client, i).eligibility_text, "has lost no lock") != NULL);
    second = new_strict_client();
    AWAIT(all_can_vote(second));
    assert_rc(try_lock(second, &request), REDLOCK_OK);
    redlock_client_free(second);
    redlock_client_free(client);
}
END_TEST

/* A node of a minimal quorum is demoted and promoted between two samples. It keeps its run ID
 * and connections and has a marker, but has lost the key. The contender detects this at its next
 * sample. The nodes are initialized in advance (_i == 0) or by the contender (_i == 1). */
START_TEST(test_brief_demotion_is_detected)
{
    redlock_client *holder, *contender;
    struct lock_request request = lock_request(MAX_TTL_MS, 0);
    redlock_lock *held;
    int64_t deadline_ms;

    if (_i == 0)
        initialize_all();
    holder = new_strict_client();
    contender = new_strict_client();
    AWAIT(is_idle_with_nodes(contender, N) && is_idle_with_nodes(holder, N));
    for (int i = 0; _i == 1 && i < N; i++) {
        await_quarantine_start(holder, i);
        await_quarantine_start(contender, i);
    }
    skip_time(QUARANTINE_MS);
    AWAIT(all_can_vote(contender) && all_can_vote(holder));
    assert_rc(initialize_nodes(contender, 0, NULL),
              REDLOCK_OK); /* no effect if already initialized */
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

START_TEST(test_flushed_node_is_quarantined)
{
    redlock_client *client;
    redlock_lock *lock;

    initialize_all();
    client = new_strict_client();
    lock = hold_five(client);
    (void)servers_command(1, "FLUSHALL", NULL);
    AWAIT(is_quarantined(client, 1));
    ck_assert_int_eq(redlock_margin(lock), 1);
    ck_assert_int_eq(redlock_is_held(lock), 1);
    await_quarantine_start(client, 1);
    skip_time_holding(client, lock, QUARANTINE_MS / 2);
    AWAIT(node_health(client, 1).can_vote_in_ms < QUARANTINE_MS / 2);
    (void)servers_command(1, "FLUSHALL", NULL);
    AWAIT(node_health(client, 1).can_vote_in_ms >
          QUARANTINE_MS - 10000); /* the quarantine restarts */
    await_quarantine_start(client, 1);
    skip_time_holding(client, lock, QUARANTINE_MS);
    AWAIT(node_can_vote(client, 1));
    restore_margin(lock);
    AWAIT(marker_is_current(1));
    ck_assert_int_eq(servers_with_key("job"), N);
    assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
    redlock_client_free(client);
}
END_TEST

/* The maximum TTL is raised. Later, one node restarts from a snapshot that was taken before. */
START_TEST(test_old_snapshot_costs_one_vote_for_one_quarantine)
{
    redlock_options options = strict_options(2 * MAX_TTL_MS);
    struct lock_request request = lock_request(2 * MAX_TTL_MS, 0);
    redlock_client *client, *later;
    redlock_lock *lock;

    initialize_all();
    ck_assert_str_eq(servers_command(0, "SAVE", NULL), "OK");
    client = new_client(servers_uris(), N, &options);
    AWAIT(all_can_vote(client));
    lock = acquire(client, &request);
    AWAIT(redlock_margin(lock) == 2);
    crash_and_restart(0);
    ck_assert_int_eq(servers_with_key("libredlock:epoch"), N); /* the snapshot was loaded */
    await_quarantine_start(client, 0);
    ck_assert_int_eq(redlock_margin(lock), 2); /* shielded until its old expiry */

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

/* Return the time in the marker of server 0. */
static int64_t read_marker_time_us(void)
{
    const char *field = strstr(servers_marker(0), "since=");

    ck_assert_ptr_nonnull(field);
    return strtoll(field + strlen("since="), NULL, 10);
}

START_TEST(test_clock_jump_does_not_shorten_the_quarantine)
{
    redlock_client *client, *later;
    int64_t since_us;

    initialize_all();
    crash_and_restart(0);
    client = new_strict_client();
    await_quarantine_start(client, 0);
    since_us = read_marker_time_us();
    servers_clock_step(0, 300000);
    AWAIT(read_marker_time_us() > since_us);
    later = new_strict_client();
    AWAIT(is_quarantined(later, 0));
    AWAIT(node_health(later, 0).can_vote_in_ms > MAX_TTL_MS - 10000);
    redlock_client_free(later);
    redlock_client_free(client);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("quarantine");
    TCase *quarantine = add_server_case(suite, "quarantine", start_with_clocks);

    tcase_add_test(quarantine, test_uninitialized_nodes_are_quarantined);
    tcase_add_loop_test(quarantine, test_brief_demotion_is_detected, 0, 2);
    tcase_add_test(quarantine, test_flushed_node_is_quarantined);
    tcase_add_test(quarantine, test_old_snapshot_costs_one_vote_for_one_quarantine);
    tcase_add_test(quarantine, test_clock_jump_does_not_shorten_the_quarantine);
    return test_run_suite(suite);
}
