/* Fixture for the tests of strict mode on real servers. */
#include <check.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#include "common/clock.h"
#include "common/info.h"
#include "locking.h"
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

redlock_options strict_options(int64_t max_ttl_ms)
{
    redlock_options options = options_with_timeouts(UNREACHED_MS);

    options.max_ttl_ms = max_ttl_ms;
    options.node_timeout_ms = TOLERANT_MS;
    return options;
}

redlock_client *strict_client_of(const char *const *uris, size_t n)
{
    redlock_options options = strict_options(MAX_TTL_MS);

    return new_client(uris, n, &options);
}

redlock_client *new_strict_client(void)
{
    return strict_client_of(servers_uris(), N);
}

bool marker_is_current(int i)
{
    char run_id[REDLOCK_RUN_ID_LEN];

    ck_assert(
        info_get_text(servers_command(i, "INFO", "server", NULL), "run_id", run_id, sizeof run_id));
    return strstr(servers_marker(i), run_id) != NULL;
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

bool is_quarantined(const redlock_client *client, int i)
{
    redlock_node_health health = node_health(client, i);

    return health.state == REDLOCK_NODE_READY &&
           health.eligibility == REDLOCK_ELIGIBILITY_QUARANTINED;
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
    ck_assert_int_eq(redlock_spare_nodes(lock), 0);
    return lock;
}

redlock_lock *hold_five(redlock_client *client)
{
    struct lock_request request = lock_request(MAX_TTL_MS, 0);
    redlock_lock *lock;

    AWAIT(is_idle_with_nodes(client, N));
    request.options.renew = 1;
    lock = acquire(client, &request);
    AWAIT(redlock_spare_nodes(lock) == 2);
    return lock;
}

void crash_and_restart(int i)
{
    servers_kill(i);
    servers_restart(i);
}

/* ---- counting polls ------------------------------------------------------ */

static _Atomic int64_t poll_count;

/* The linker redirects the library's polls of its sockets to this wrapper. */
void __real_redlock__watch_poll(int watch_fd, struct pollfd *fds, unsigned count,
                                int64_t timeout_ns);
void __wrap_redlock__watch_poll(int watch_fd, struct pollfd *fds, unsigned count,
                                int64_t timeout_ns);

void __wrap_redlock__watch_poll(int watch_fd, struct pollfd *fds, unsigned count,
                                int64_t timeout_ns)
{
    /* A stronger order would hide the library's races from ThreadSanitizer. */
    atomic_fetch_add_explicit(&poll_count, 1, memory_order_relaxed);
    __real_redlock__watch_poll(watch_fd, fds, count, timeout_ns);
}

int64_t library_poll_count(void)
{
    return poll_count;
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

int64_t library_clock_ms(void)
{
    return __wrap_redlock__clock_ns() / CLOCK_NS_PER_MS;
}

void skip_client_time(int64_t ms)
{
    skipped_ns += ms * CLOCK_NS_PER_MS;
}

void skip_time(int64_t ms)
{
    /* A sample that saw only one side's clock move would look like a clock jump. */
    for (int i = 0; i < servers_total(); i++) {
        if (servers_is_running(i))
            servers_suspend(i);
        servers_clock_step(i, ms);
    }
    skip_client_time(ms);
    for (int i = 0; i < servers_total(); i++)
        if (servers_is_running(i))
            servers_resume(i);
}

void skip_to_renewal(void)
{
    skip_client_time(LONG_TTL_MS / 3);
}

void await_renewal(const redlock_lock *lock)
{
    int64_t deadline_ns = redlock_deadline_ns(lock);

    skip_to_renewal();
    AWAIT(redlock_deadline_ns(lock) > deadline_ns);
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

void await_quarantine_start(const redlock_client *client, int i)
{
    AWAIT(is_quarantined(client, i) && node_health(client, i).pending == 0);
}

void outlast_quarantines(const redlock_client *client)
{
    for (int i = 0; i < N; i++)
        await_quarantine_start(client, i);
    skip_time(QUARANTINE_MS);
    AWAIT(all_can_vote(client));
}

void restore_margin(redlock_lock *lock)
{
    AWAIT(redlock_extend(lock, 0, NULL) == REDLOCK_OK && redlock_spare_nodes(lock) == N / 2);
}
