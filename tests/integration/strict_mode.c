/* Fixture for the tests of strict mode on real servers. */
#include <check.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#include "common/clock.h"
#include "locking.h"
#include "redlock_admin.h"
#include "servers.h"
#include "strict_mode.h"
#include "support.h"

void start_with_clocks(void)
{
    servers_start_with_clocks(N);
}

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
    redlock_options options = options_with_timeouts(uris, n, UNREACHED_MS);

    options.max_ttl_ms = max_ttl_ms;
    options.node_timeout_ms = TOLERANT_MS;
    return options;
}

redlock_client *new_strict_client(void)
{
    redlock_options options = strict_options(servers_uris(), N, MAX_TTL_MS);

    return new_client(&options);
}

int initialize_nodes(redlock_client *client, int assume_no_locks, int64_t *wait_ms)
{
    memset(results, 0, sizeof results);
    return redlock_initialize_nodes(client, assume_no_locks ? REDLOCK_ASSUME_NO_LOCKS : 0, wait_ms,
                                    test_error());
}

void initialize_with(const redlock_options *options)
{
    redlock_client *client = new_client(options);

    assert_rc(initialize_nodes(client, 1, NULL), REDLOCK_OK);
    redlock_client_free(client);
}

void initialize_all(void)
{
    redlock_options options = strict_options(servers_uris(), N, MAX_TTL_MS);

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
    return count_voters(client) == N;
}

void assert_node_result(int i, redlock_vote vote, const char *words)
{
    ck_assert_msg(results[i].vote == vote && strstr(results[i].text, words) != NULL,
                  "%d: %s '%s', not %s '%s'", i, redlock_vote_name(results[i].vote),
                  results[i].text, redlock_vote_name(vote), words);
}

int try_lock_key(redlock_client *client, const char *key)
{
    struct lock_request request = lock_request(MAX_TTL_MS, 0);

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

redlock_lock *hold_three(redlock_client *client)
{
    struct lock_request request = lock_request(MAX_TTL_MS, 0);
    redlock_lock *lock;

    AWAIT(is_idle_with_nodes(client, N));
    set_other_owner(3);
    set_other_owner(4);
    lock = acquire(client, &request);
    AWAIT(is_idle_with_nodes(client, N));
    clear_other_owner(3);
    clear_other_owner(4);
    ck_assert_int_eq(servers_with_key("job"), 3);
    ck_assert_int_eq(redlock_margin(lock), 0);
    return lock;
}

redlock_lock *hold_five(redlock_client *client)
{
    struct lock_request request = lock_request(MAX_TTL_MS, 0);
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

/* ---- skipping time ------------------------------------------------------- */

static _Atomic int64_t skipped_ns;

/* The linker redirects the library's clock reads to this wrapper. */
int64_t __real_redlock__clock_ns(void);
int64_t __wrap_redlock__clock_ns(void);

int64_t __wrap_redlock__clock_ns(void)
{
    return __real_redlock__clock_ns() + skipped_ns;
}

int64_t lease_clock_ms(void)
{
    return __wrap_redlock__clock_ns() / CLOCK_NS_PER_MS;
}

void skip_time(int64_t ms)
{
    /* A sample that saw only one side's clock move would look like a clock jump. */
    for (int i = 0; i < N; i++) {
        if (servers_is_running(i))
            servers_suspend(i);
        servers_clock_step(i, ms);
    }
    skipped_ns += ms * CLOCK_NS_PER_MS;
    for (int i = 0; i < N; i++)
        if (servers_is_running(i))
            servers_resume(i);
}

void skip_time_holding(redlock_client *client, redlock_lock *lock, int64_t ms)
{
    enum {
        STEP_MS = MAX_TTL_MS / 2
    };

    for (; ms > 0; ms -= STEP_MS) {
        AWAIT(is_idle_with_nodes(client, N));
        skip_time(ms < STEP_MS ? ms : STEP_MS);
        assert_rc(redlock_extend(lock, 0, test_error()), REDLOCK_OK);
    }
}

void await_quarantine_start(int i)
{
    AWAIT(strcmp(servers_command(i, "KEYS", "libredlock:seen:*", NULL), "") != 0);
}

void restore_margin(redlock_lock *lock)
{
    AWAIT(redlock_extend(lock, 0, NULL) == REDLOCK_OK && redlock_margin(lock) == N / 2);
}
