/*
 * Strict mode with durable nodes, whose settings do not spare them a quarantine.
 */
#include <check.h>
#include <stdio.h>
#include <string.h>

#include "locking.h"
#include "servers.h"
#include "strict_mode.h"
#include "support.h"

/* Node 0 comes back with its marker, but without the lock, as from an older copy of its disk. */
START_TEST(test_durable_node_is_quarantined_after_a_restart)
{
    struct lock_request request = lock_request(MAX_TTL_MS, 0);
    redlock_client *client, *other;
    redlock_lock *lock;

    servers_skip_quarantine(N);
    client = new_strict_client();
    lock = hold_three(client);
    (void)servers_command(0, "DEL", "job", NULL);
    crash_and_restart(0);
    other = new_strict_client();
    AWAIT(is_quarantined(other, 0));
    ck_assert_int_gt(node_health(other, 0).can_vote_in_ms, MAX_TTL_MS - 10000);
    assert_rc(try_lock(other, &request), REDLOCK_BUSY);
    redlock_client_free(other);
    AWAIT(!redlock_is_held(lock));
    assert_rc(redlock_release(lock, test_error()), REDLOCK_LOST);
    redlock_client_free(client);
}
END_TEST

/* Node 0 is replaced by a replica that was promoted before the lock was acquired. The replica
 * has a copy of the marker, which proves nothing about its own data. */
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

int main(void)
{
    Suite *suite = suite_create("durability");
    TCase *durable = test_add_case(suite, "durable", start_durable, servers_stop);

    tcase_add_test(durable, test_durable_node_is_quarantined_after_a_restart);
    tcase_add_test(durable, test_promoted_replica_is_quarantined);
    return test_run_suite(suite);
}
