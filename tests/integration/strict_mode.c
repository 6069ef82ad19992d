/* Fixture for the tests of strict mode on real servers. */
#include <check.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#include "locking.h"
#include "redlock_admin.h"
#include "servers.h"
#include "strict_mode.h"
#include "support.h"

void start_durable(void)
{
    servers_start_durable(N + 1);
}

TCase *add_server_case(Suite *suite, const char *name, void start(void))
{
    TCase *tcase = tcase_create(name);

    tcase_add_checked_fixture(tcase, start, servers_stop);
    tcase_set_timeout(tcase, 60);
    suite_add_tcase(suite, tcase);
    return tcase;
}

redlock_options strict_options(const char *const *uris, size_t n, int64_t max_ttl_ms)
{
    redlock_options options = options_for(uris, n);

    options.max_ttl_ms = max_ttl_ms;
    options.node_timeout_ms = NODE_MS;
    options.connect_timeout_ms = TOLERANT_MS;
    return options;
}

redlock_client *new_strict_client(int64_t max_ttl_ms)
{
    redlock_options options = strict_options(servers_uris(), N, max_ttl_ms);

    return new_client(&options);
}

int initialize_nodes(redlock_client *client, int no_leases_out, int64_t *wait_ms)
{
    memset(results, 0, sizeof results);
    return redlock_initialize_nodes(client, no_leases_out ? REDLOCK_NO_LEASES_OUT : 0, wait_ms,
                                    test_error());
}

void initialize_with(const redlock_options *options)
{
    redlock_client *client = new_client(options);

    assert_rc(initialize_nodes(client, 1, NULL), REDLOCK_OK);
    redlock_client_free(client);
}

void initialize_all(int64_t max_ttl_ms)
{
    redlock_options options = strict_options(servers_uris(), N, max_ttl_ms);

    initialize_with(&options);
}

const char *membership_record(int i)
{
    const char *text = servers_command(i, "GET", "libredlock:nodes", NULL);

    return text != NULL ? text : "";
}

bool record_is_current(int i)
{
    char wanted[64], run[41];
    const char *at = strstr(servers_command(i, "INFO", "server", NULL), "run_id:");

    ck_assert_ptr_nonnull(at);
    (void)snprintf(run, sizeof run, "%.40s", at + strlen("run_id:"));
    (void)snprintf(wanted, sizeof wanted, "run=%s", run);
    return strstr(membership_record(i), wanted) != NULL;
}

bool is_untouched(int i)
{
    return strcmp(servers_command(i, "EXISTS", "libredlock:nodes", "job", NULL), "0") == 0;
}

bool node_can_vote(const redlock_client *client, int i)
{
    redlock_node_health health = node_health(client, i);

    return health.state == REDLOCK_NODE_READY && health.can_vote;
}

bool is_ineligible(const redlock_client *client, int i, const char *words)
{
    redlock_node_health health = node_health(client, i);

    return health.state == REDLOCK_NODE_READY && !health.can_vote &&
           strstr(health.eligibility_text, words) != NULL;
}

bool all_can_vote(const redlock_client *client)
{
    int voters = 0;

    for (int i = 0; i < N; i++)
        voters += node_can_vote(client, i);
    return voters == N;
}

void assert_node_result(int i, redlock_vote vote, const char *words)
{
    ck_assert_msg(results[i].vote == vote && strstr(results[i].text, words) != NULL,
                  "%d: %s '%s', not %s '%s'", i, redlock_vote_name(results[i].vote),
                  results[i].text, redlock_vote_name(vote), words);
}

int try_lock_key(redlock_client *client, const char *key)
{
    struct lock_request request = lock_request(1000, 0);

    return try_key(client, key, &request);
}

void set_other_owner(int i)
{
    ck_assert_str_eq(servers_command(i, "SET", "job", "other", NULL), "OK");
}

static void clear_other_owner(int i)
{
    ck_assert_str_eq(servers_command(i, "DEL", "job", NULL), "1");
}

redlock_lock *hold_three(redlock_client *client, int64_t ttl_ms)
{
    struct lock_request request = lock_request(ttl_ms, 0);
    redlock_lock *lock;

    AWAIT(is_idle_with_nodes(client, N));
    set_other_owner(3);
    set_other_owner(4);
    lock = acquire(client, &request);
    clear_other_owner(3);
    clear_other_owner(4);
    ck_assert_int_eq(servers_with_key("job"), 3);
    ck_assert_int_eq(redlock_margin(lock), 0);
    return lock;
}

redlock_lock *hold_five(redlock_client *client, int64_t ttl_ms)
{
    struct lock_request request = lock_request(ttl_ms, 0);
    redlock_lock *lock;

    AWAIT(is_idle_with_nodes(client, N));
    request.options.renew = 1;
    lock = acquire(client, &request);
    AWAIT(redlock_margin(lock) == 2);
    return lock;
}

void crash_and_restart(int i)
{
    servers_kill(i);
    servers_restart(i);
}
