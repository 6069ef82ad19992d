/*
 * Helpers for tests of a client on five servers.
 */
#include "locking.h"

#include <check.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>

#include "servers.h"

redlock_error *test_error(void)
{
    static _Thread_local redlock_error error;

    return &error;
}

redlock_node_result *test_results(void)
{
    static _Thread_local redlock_node_result nodes[REDLOCK_MAX_NODES];

    return nodes;
}

redlock_options default_options(void)
{
    return (redlock_options){0};
}

redlock_options options_with_timeouts(int64_t timeout_ms)
{
    redlock_options options = default_options();

    options.node_timeout_ms = timeout_ms;
    options.connect_timeout_ms = timeout_ms;
    options.response_timeout_ms = timeout_ms;
    return options;
}

const char *join_uris(const char *const *uris, size_t n)
{
    static _Thread_local char list[8192];
    size_t used = 0;

    list[0] = '\0';
    for (size_t i = 0; i < n; i++) {
        used +=
            (size_t)snprintf(list + used, sizeof list - used, "%s%s", i > 0 ? "," : "", uris[i]);
        ck_assert_uint_lt(used, sizeof list);
    }
    return list;
}

redlock_client *new_client(const char *const *uris, size_t n, const redlock_options *options)
{
    redlock_client *client = NULL;
    redlock_error error = {0};
    int rc = redlock_client_new(join_uris(uris, n), options, &client, &error);

    ck_assert_msg(rc == 0, "%s: %s", redlock_strerror(rc), error.message);
    return client;
}

redlock_client *client_of(const char *const *uris, size_t n, int64_t node_timeout_ms)
{
    redlock_options options = default_options();

    options.node_timeout_ms = node_timeout_ms;
    options.connect_timeout_ms = TOLERANT_MS;
    options.response_timeout_ms = 60000;
    return new_client(uris, n, &options);
}

struct lock_request lock_request(int64_t ttl_ms, int64_t wait_ms)
{
    return (struct lock_request){.ttl_ms = ttl_ms, .options.wait_ms = wait_ms};
}

void assert_rc(int rc, int wanted)
{
    ck_assert_msg(rc == wanted, "'%s', not '%s'; the last message was: %s", redlock_strerror(rc),
                  redlock_strerror(wanted), test_error()->message);
}

/* Run redlock_acquire(), and fill `results` and test_error(). */
static int acquire_with_results(redlock_client *client, const char *key,
                                const struct lock_request *request, redlock_lock **lock)
{
    redlock_lock_options options = request->options;

    options.node_results = results;
    options.node_count = REDLOCK_MAX_NODES;
    return redlock_acquire(client, key, request->ttl_ms, &options, lock, test_error());
}

redlock_lock *acquire_key(redlock_client *client, const char *key,
                          const struct lock_request *request)
{
    redlock_lock *lock = NULL;

    assert_rc(acquire_with_results(client, key, request, &lock), REDLOCK_OK);
    return lock;
}

redlock_lock *start_acquire(redlock_client *client, const char *key,
                            const struct lock_request *request)
{
    redlock_lock *lock = NULL;

    assert_rc(
        redlock_start_acquire(client, key, request->ttl_ms, &request->options, &lock, test_error()),
        REDLOCK_OK);
    return lock;
}

int try_key(redlock_client *client, const char *key, const struct lock_request *request)
{
    redlock_lock *lock = NULL;
    int rc = acquire_with_results(client, key, request, &lock);

    ck_assert((rc == 0) == (lock != NULL));
    return rc == 0 ? redlock_release(lock, test_error()) : rc;
}

redlock_lock *acquire(redlock_client *client, const struct lock_request *request)
{
    return acquire_key(client, "job", request);
}

int try_lock(redlock_client *client, const struct lock_request *request)
{
    return try_key(client, "job", request);
}

int extend_with_results(redlock_lock *lock, int64_t ttl_ms)
{
    int rc = redlock_extend(lock, ttl_ms, test_error());

    (void)redlock_node_results(lock, results, REDLOCK_MAX_NODES);
    return rc;
}

struct release_report {
    redlock_node_result *nodes;
    atomic_int result;
};

static void report_release(void *context, const redlock_lock *lock, int result)
{
    struct release_report *report = context;

    (void)redlock_node_results(lock, report->nodes, REDLOCK_MAX_NODES);
    report->result = result;
}

int release_with_results(redlock_lock *lock)
{
    struct release_report report = {results, REDLOCK_PENDING};

    ck_assert_int_eq(redlock_start_release(lock, report_release, &report), REDLOCK_OK);
    AWAIT_WITHIN(LONG_TTL_MS, report.result != REDLOCK_PENDING);
    return report.result;
}

int has_key(int i)
{
    return strcmp(servers_command(i, "EXISTS", "job", NULL), "1") == 0;
}

int is_idle_with_nodes(const redlock_client *client, size_t n)
{
    redlock_node_health health[N];
    size_t all = redlock_health(client, health, N), ready = 0;
    uint32_t pending = 0;

    for (size_t i = 0; i < all; i++) {
        ready += health[i].state == REDLOCK_NODE_READY;
        pending += health[i].pending;
    }
    return pending == 0 && ready == n;
}

size_t count_ready_nodes(const redlock_client *client)
{
    redlock_node_health health[N];
    size_t count = redlock_health(client, health, N), ready = 0;

    for (size_t i = 0; i < count; i++)
        ready += health[i].state == REDLOCK_NODE_READY;
    return ready;
}

int count_voters(const redlock_client *client)
{
    redlock_node_health health[N];
    size_t count = redlock_health(client, health, N);
    int voters = 0;

    for (size_t i = 0; i < count; i++)
        voters += health[i].state == REDLOCK_NODE_READY && health[i].can_vote;
    return voters;
}

redlock_node_health node_health(const redlock_client *client, int i)
{
    redlock_node_health health[N];

    ck_assert_int_lt(i, (int)redlock_health(client, health, N));
    return health[i];
}

redlock_stats stats_of(const redlock_client *client)
{
    redlock_stats stats;

    ck_assert_int_eq(redlock_stats_get(client, &stats), 0);
    return stats;
}

void start_five_servers(void)
{
    servers_start(N);
}

redlock_client *new_connected_client(void)
{
    redlock_options options = options_with_timeouts(TOLERANT_MS);
    redlock_client *client = new_client(servers_uris(), N, &options);

    AWAIT(is_idle_with_nodes(client, N));
    return client;
}

void acquire_all(redlock_client *client, redlock_lock **locks, uint32_t count, uint32_t at_once,
                 const struct lock_request *request)
{
    redlock_lock_options options = request->options;

    options.key_len = sizeof(uint32_t);
    for (uint32_t begun = 0; begun < count; begun += at_once) {
        for (uint32_t i = begun; i < begun + at_once; i++)
            if (redlock_start_acquire(client, (const char *)&i, request->ttl_ms, &options,
                                      &locks[i], test_error()) != 0)
                ck_abort_msg("redlock_start_acquire() failed");
        for (uint32_t i = begun; i < begun + at_once; i++) {
            AWAIT(redlock_poll_result(locks[i], NULL) != REDLOCK_PENDING);
            if (redlock_poll_result(locks[i], NULL) != REDLOCK_OK)
                ck_abort_msg("not held: %s", redlock_strerror(redlock_poll_result(locks[i], NULL)));
        }
    }
}

/* Count a successful release in the atomic_uint at `context`. */
static void count_release(void *context, const redlock_lock *lock, int result)
{
    (void)lock;
    if (result == REDLOCK_OK)
        atomic_fetch_add((atomic_uint *)context, 1);
}

void release_all(redlock_lock **locks, uint32_t count, uint32_t at_once)
{
    atomic_uint released = 0;

    for (uint32_t begun = 0; begun < count; begun += at_once) {
        for (uint32_t i = begun; i < begun + at_once; i++)
            ck_assert_int_eq(redlock_start_release(locks[i], count_release, &released), 0);
        AWAIT(atomic_load(&released) == begun + at_once);
    }
}
