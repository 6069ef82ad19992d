/*
 * Standard and strict mode on real servers.
 */
#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "locking.h"
#include "servers.h"
#include "strict_mode.h"
#include "support.h"

enum {
    HOUR_MS = 3600000
};

static int64_t uptime_ms(int node)
{
    const char *line = strstr(servers_command(node, "INFO", "server", NULL), "uptime_in_seconds:");

    ck_assert_ptr_nonnull(line);
    return 1000 * strtoll(strchr(line, ':') + 1, NULL, 10);
}

START_TEST(test_first_attempt_succeeds_on_new_servers_and_leaves_no_keys)
{
    int count = 1 + 2 * _i;
    struct lock_request request = lock_request(HOUR_MS, 0);
    redlock_options options;
    redlock_client *client;

    servers_start(count);
    options = options_with_timeouts(TOLERANT_MS);
    client = new_client(servers_uris(), (size_t)count, &options);
    assert_rc(try_lock(client, &request), REDLOCK_OK);
    AWAIT(is_idle_with_nodes(client, (size_t)count));
    for (int i = 0; i < count; i++)
        ck_assert_str_eq(servers_command(i, "DBSIZE", NULL), "0");
    redlock_client_free(client);
}
END_TEST

START_TEST(test_empty_restart_does_not_admit_a_second_holder)
{
    struct lock_request request = lock_request(HOUR_MS, 0);
    redlock_client *client;
    char ticket[REDLOCK_TICKET_LEN];

    servers_start_with_clocks(N);
    for (int i = 0; i < N; i++)
        servers_clock_step(i, 2 * HOUR_MS); /* Redis derives its uptime from the wall clock. */
    for (int i = 3; i < N; i++)
        (void)servers_command(i, "SET", "job", "other", NULL);
    client = new_connected_client();
    assert_rc(redlock_detach(acquire(client, &request), ticket, sizeof ticket, NULL), REDLOCK_OK);
    AWAIT(is_idle_with_nodes(client, N));
    redlock_client_free(client);
    for (int i = 3; i < N; i++)
        (void)servers_command(i, "DEL", "job", NULL);
    ck_assert_int_eq(servers_with_key("job"), 3);
    for (int i = 0; i < N; i++)
        AWAIT(uptime_ms(i) > HOUR_MS);

    servers_kill(2);
    servers_restart(2);
    client = new_connected_client();
    assert_rc(try_lock(client, &request), REDLOCK_BUSY);
    redlock_client_free(client);
}
END_TEST

START_TEST(test_strict_mode_needs_allow_eviction_or_noeviction)
{
    struct lock_request request = lock_request(HOUR_MS, 0);
    redlock_options options;
    redlock_client *client;

    servers_start(1);
    options = options_with_timeouts(TOLERANT_MS);
    options.max_ttl_ms = HOUR_MS;
    servers_skip_quarantine(1);
    (void)servers_command(0, "CONFIG", "SET", "maxmemory", "100mb", NULL);
    (void)servers_command(0, "CONFIG", "SET", "maxmemory-policy", "volatile-lru", NULL);
    client = new_client(servers_uris(), 1, &options);
    assert_rc(try_lock(client, &request), REDLOCK_ERR_MISCONFIGURED);
    ck_assert_ptr_nonnull(strstr(results[0].text, "set noeviction), or use allow_eviction"));
    redlock_client_free(client);

    if (_i == 0)
        options.allow_eviction = 1;
    else
        (void)servers_command(0, "CONFIG", "SET", "maxmemory-policy", "noeviction", NULL);
    client = new_client(servers_uris(), 1, &options);
    assert_rc(try_lock(client, &request), REDLOCK_OK);
    redlock_client_free(client);
}
END_TEST

START_TEST(test_read_only_client_writes_nothing)
{
    redlock_options options = strict_options(MAX_TTL_MS);
    redlock_options standard = strict_options(0);
    struct lock_request request = lock_request(MAX_TTL_MS, 0);
    char ticket[REDLOCK_TICKET_LEN];
    redlock_client *client;
    redlock_lock *locks[2];

    servers_start(1);
    client = new_client(servers_uris(), 1, &standard);
    assert_rc(redlock_detach(acquire(client, &request), ticket, sizeof ticket, test_error()),
              REDLOCK_OK);
    redlock_client_free(client);
    servers_command(0, "FLUSHALL", NULL);
    options.read_only = 1;
    client = new_client(servers_uris(), 1, &options);
    AWAIT(is_idle_with_nodes(client, 1));
    assert_rc(try_lock_key(client, "job"), REDLOCK_ERR_STATE);
    assert_rc(redlock_start_acquire(client, "job", MAX_TTL_MS, NULL, locks, test_error()),
              REDLOCK_ERR_STATE);
    assert_rc(redlock_acquire_all(client, (const char *[]){"a", "b"}, 2, MAX_TTL_MS, NULL, locks,
                                  test_error()),
              REDLOCK_ERR_STATE);
    assert_rc(redlock_import(client, "job", ticket, NULL, locks, test_error()), REDLOCK_ERR_STATE);
    assert_rc(redlock_force_release(client, "job", 0, NULL, NULL, NULL, 0, NULL),
              REDLOCK_ERR_STATE);
    ck_assert(!node_can_vote(client, 0));
    redlock_client_free(client);
    ck_assert_str_eq(servers_command(0, "DBSIZE", NULL), "0");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("modes");
    TCase *tcase = test_add_case(suite, "modes", NULL, servers_stop);

    tcase_add_loop_test(tcase, test_first_attempt_succeeds_on_new_servers_and_leaves_no_keys, 0, 3);
    tcase_add_test(tcase, test_empty_restart_does_not_admit_a_second_holder);
    tcase_add_loop_test(tcase, test_strict_mode_needs_allow_eviction_or_noeviction, 0, 2);
    tcase_add_test(tcase, test_read_only_client_writes_nothing);
    return test_run_suite(suite);
}
