/*
 * Tests of the events that start and end the quarantine of a node.
 */
#include <check.h>
#include <stdio.h>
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
        ck_assert(is_untouched(i));
        await_quarantine_start(i);
    }
    skip_time(QUARANTINE_MS);
    AWAIT(all_can_vote(client));
    assert_rc(try_lock(client, &request), REDLOCK_OK);
    for (int i = 0; i < N; i++)
        ck_assert(strstr(node_health(client, i).eligibility_text, "quarantine has ended") != NULL);
    second = new_strict_client();
    AWAIT(all_can_vote(second));
    assert_rc(try_lock(second, &request), REDLOCK_OK);
    redlock_client_free(second);
    redlock_client_free(client);
}
END_TEST

/* A node of a minimal quorum is demoted and promoted between two samples. It keeps its run ID
 * and connections and has a record, but has lost the key. The contender detects this at its next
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
    for (int i = 0; _i == 1 && i < N; i++)
        await_quarantine_start(i);
    skip_time(QUARANTINE_MS);
    AWAIT(all_can_vote(contender) && all_can_vote(holder));
    assert_rc(initialize_nodes(contender, 0, NULL),
              REDLOCK_OK); /* no effect if already initialized */
    held = hold_three(holder);
    deadline_ms = redlock_deadline_ns(held) / 1000000;
    servers_replicate(0, 3);
    servers_promote(0);
    AWAIT(try_lock_key(contender, "other") == 0 &&
          is_ineligible(contender, 0, "may have lost a lock"));
    assert_rc(try_lock(contender, &request), REDLOCK_BUSY);
    ck_assert_int_gt(node_health(contender, 0).can_vote_in_ms, deadline_ms - lease_clock_ms());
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
    AWAIT(is_ineligible(client, 1, "has no membership record"));
    ck_assert_int_eq(redlock_margin(lock), 1);
    ck_assert_int_eq(redlock_is_held(lock), 1);
    await_quarantine_start(1);
    skip_time_holding(client, lock, QUARANTINE_MS / 2);
    AWAIT(node_health(client, 1).can_vote_in_ms < QUARANTINE_MS / 2);
    (void)servers_command(1, "FLUSHALL", NULL);
    AWAIT(node_health(client, 1).can_vote_in_ms >
          QUARANTINE_MS - 10000); /* the quarantine restarts */
    skip_time_holding(client, lock, QUARANTINE_MS);
    AWAIT(node_can_vote(client, 1));
    restore_margin(lock);
    AWAIT(record_is_current(1));
    ck_assert_int_eq(servers_with_key("job"), N);
    assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
    redlock_client_free(client);
}
END_TEST

/* Write the name of the first-seen key for the current run of server 0 to `key`. */
static void format_first_seen_key(char key[64])
{
    const char *at = strstr(servers_command(0, "INFO", "server", NULL), "run_id:");

    ck_assert_ptr_nonnull(at);
    (void)snprintf(key, 64, "libredlock:seen:%.40s", at + strlen("run_id:"));
}

/* First-seen keys have a TTL so that a server does not accumulate one for every restart. */
START_TEST(test_first_seen_key_is_refreshed_while_in_use)
{
    redlock_client *client = new_strict_client();
    char key[64], value[32];

    format_first_seen_key(key);
    AWAIT(servers_command(0, "GET", key, NULL) != NULL);
    (void)snprintf(value, sizeof value, "%s", servers_command(0, "GET", key, NULL));
    ck_assert_int_gt(atoll(servers_command(0, "PTTL", key, NULL)), INT64_C(6) * 86400000);
    (void)servers_command(0, "PEXPIRE", key, "9000", NULL);
    AWAIT(atoll(servers_command(0, "PTTL", key, NULL)) > 9000);
    ck_assert_str_eq(servers_command(0, "GET", key, NULL), value);
    redlock_client_free(client);
}
END_TEST

START_TEST(test_clock_jump_does_not_shorten_the_quarantine)
{
    redlock_client *client, *later;
    const char *value;
    char key[64];

    initialize_all();
    crash_and_restart(0);
    client = new_strict_client();
    format_first_seen_key(key);
    AWAIT(servers_command(0, "GET", key, NULL) != NULL);
    servers_clock_step(0, 300000);
    AWAIT((value = servers_command(0, "GET", key, NULL)) != NULL && strchr(value, ' ') != NULL);
    later = new_strict_client();
    AWAIT(is_ineligible(later, 0, "has no membership record"));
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
    tcase_add_test(quarantine, test_first_seen_key_is_refreshed_while_in_use);
    tcase_add_test(quarantine, test_clock_jump_does_not_shorten_the_quarantine);
    return test_run_suite(suite);
}
