/*
 * Tests of durable nodes, which may vote immediately after a restart, and of the conditions under
 * which a node stops being durable.
 */
#include <check.h>
#include <stdio.h>
#include <string.h>

#include "locking.h"
#include "servers.h"
#include "strict_mode.h"
#include "support.h"

START_TEST(test_durable_node_votes_right_after_restart)
{
    redlock_client *client;
    redlock_lock *lock;

    servers_skip_quarantine(N); /* a quarantine would outlast AWAIT */
    ck_assert_ptr_nonnull(strstr(servers_marker(0), " durable=1 "));
    client = new_strict_client();
    lock = hold_three(client);
    crash_and_restart(0);
    AWAIT(node_can_vote(client, 0) && node_health(client, 0).connects == 2);
    AWAIT(marker_is_current(0));
    ck_assert_ptr_nonnull(strstr(servers_marker(0), " durable=1 "));
    assert_rc(redlock_extend(lock, 0, test_error()), REDLOCK_OK); /* needs the vote of node 0 */
    assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
    AWAIT(servers_with_key("job") == 0);
    lock = hold_three(client);
    servers_kill(0);
    servers_erase_data(0);
    servers_restart(0);
    AWAIT(is_quarantined(client, 0));
    ck_assert_int_gt(node_health(client, 0).can_vote_in_ms, MAX_TTL_MS - 10000);
    assert_rc(redlock_release(lock, test_error()), REDLOCK_LOST);
    redlock_client_free(client);
}
END_TEST

/* Node 0 is replaced by a replica that was promoted before the lock was acquired. The replica
 * has a copy of the durable marker, which proves nothing about its own data. */
START_TEST(test_promoted_replica_is_quarantined)
{
    const char *uris[N] = {servers_uri(N), servers_uri(1), servers_uri(2), servers_uri(3),
                           servers_uri(4)};
    redlock_options options = strict_options(MAX_TTL_MS);
    struct lock_request request = lock_request(MAX_TTL_MS, 0);
    redlock_client *client, *other;
    redlock_lock *held, *second;
    char text[300];

    servers_skip_quarantine(N);
    servers_replicate(N, 0);
    servers_promote(N);
    (void)snprintf(text, sizeof text, "%s", servers_marker(0));
    ck_assert_str_eq(servers_marker(N), text);
    client = new_strict_client();
    held = hold_three(client);
    other = new_client(uris, N, &options);
    AWAIT(is_quarantined(other, 0));
    ck_assert_int_gt(node_health(other, 0).can_vote_in_ms, MAX_TTL_MS - 10000);
    assert_rc(try_lock(other, &request), REDLOCK_BUSY);
    assert_node_result(0, REDLOCK_VOTE_INELIGIBLE, "can vote in");
    redlock_client_free(other);
    /* Negative control: a backdated marker leads to two owners. */
    (void)snprintf(text, sizeof text, "%s", servers_marker(N));
    memcpy(strstr(text, "since="), "since=0", sizeof "since=0");
    (void)servers_command(N, "SET", "libredlock:marker", text, NULL);
    other = new_client(uris, N, &options);
    AWAIT(all_can_vote(other));
    AWAIT(servers_with_key("job") == 3);
    second = acquire(other, &request);
    ck_assert_int_eq(redlock_is_held(held) && redlock_is_held(second), 1);
    (void)redlock_release(second, test_error());
    redlock_client_free(other);
    (void)redlock_release(held, test_error());
    redlock_client_free(client);
}
END_TEST

/* A node that has had a replica may have been replaced by it during a restart. */
START_TEST(test_node_with_a_replica_is_not_durable)
{
    redlock_client *client;
    redlock_lock *lock;

    servers_skip_quarantine(N);
    client = new_strict_client();
    lock = hold_five(client);
    servers_replicate(N, 0);
    AWAIT(strstr(servers_marker(0), " durable=0 "));
    ck_assert(node_can_vote(client, 0));
    servers_kill(N);
    crash_and_restart(0);
    AWAIT(is_quarantined(client, 0));
    ck_assert_int_eq(redlock_is_held(lock), 1);
    assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
    redlock_client_free(client);
}
END_TEST

/* After a restart, the node would load a stale AOF whose marker still claims durability. */
START_TEST(test_disabling_aof_removes_the_vote)
{
    redlock_client *client, *later;
    redlock_lock *lock;

    servers_skip_quarantine(N);
    client = new_strict_client();
    lock = hold_five(client);
    ck_assert_str_eq(servers_command(0, "CONFIG", "SET", "appendonly", "no", NULL), "OK");
    AWAIT(is_ineligible(client, 0, "appendonly is off"));
    ck_assert_int_eq(redlock_spare_nodes(lock), 1);
    later = new_strict_client();
    AWAIT(is_ineligible(later, 0, "appendonly is off"));
    assert_rc(try_lock_key(later, "other"), REDLOCK_OK); /* the other nodes form a quorum */
    redlock_client_free(later);
    ck_assert_str_eq(servers_command(0, "CONFIG", "SET", "appendonly", "yes", NULL), "OK");
    AWAIT(node_can_vote(client, 0));
    assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
    redlock_client_free(client);
}
END_TEST

/* The AOF is still written, so the updated marker survives the restart. */
START_TEST(test_relaxed_fsync_is_not_durable)
{
    redlock_client *client;
    redlock_lock *lock;

    servers_skip_quarantine(N);
    client = new_strict_client();
    lock = hold_five(client);
    ck_assert_str_eq(servers_command(0, "CONFIG", "SET", "appendfsync", "everysec", NULL), "OK");
    AWAIT(strstr(servers_marker(0), " durable=0 "));
    ck_assert(node_can_vote(client, 0));
    crash_and_restart(0); /* restores appendfsync always */
    AWAIT(is_quarantined(client, 0));
    assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
    redlock_client_free(client);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("durability");
    TCase *durable = test_add_case(suite, "durable", start_durable, servers_stop);

    tcase_add_test(durable, test_durable_node_votes_right_after_restart);
    tcase_add_test(durable, test_promoted_replica_is_quarantined);
    tcase_add_test(durable, test_node_with_a_replica_is_not_durable);
    tcase_add_test(durable, test_disabling_aof_removes_the_vote);
    tcase_add_test(durable, test_relaxed_fsync_is_not_durable);
    return test_run_suite(suite);
}
