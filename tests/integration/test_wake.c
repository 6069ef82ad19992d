/*
 * Wake-up notifications between processes: failed attempts, fairness, and the fallback to
 * polling when notifications are unavailable.
 */
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "async.h"
#include "locking.h"
#include "redlock.h"
#include "servers.h"
#include "strict_mode.h"
#include "support.h"

enum {
    PROCESSES = 16,
    ROUNDS = 40
};

/* Memory shared by all processes of a test. */
static struct shared {
    _Atomic int ready, go, holders, max_holders, wrong;
    _Atomic long ticket, acquired, failed, overtaken;
    _Atomic long arrival[PROCESSES]; /* ticket of each waiting process, or 0 */
} * shared;

static void start(void)
{
    servers_start(N);
    shared = mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    ck_assert(shared != MAP_FAILED);
}

static void stop(void)
{
    servers_stop();
    (void)munmap(shared, sizeof *shared);
}

/* Create a client with long timeouts and wait until it is connected. `log` may be NULL. */
static redlock_client *connect_client_to(const char *const *uris, redlock_log_fn *log)
{
    redlock_options options = options_with_timeouts(TOLERANT_MS);
    redlock_client *client;

    options.response_timeout_ms = 60000;
    options.log = log;
    client = new_client(uris, N, &options);
    AWAIT(is_idle_with_nodes(client, N));
    return client;
}

/* Return a request with a long TTL that waits for `wait_ms`. */
static struct lock_request waiting_request(int64_t wait_ms)
{
    return lock_request(30000, wait_ms);
}

static redlock_client *connect_client(void)
{
    return connect_client_to(servers_uris(), NULL);
}

/* Wait until `count` children have exited with status 0. */
static void await_children(int count)
{
    for (int i = 0; i < count; i++) {
        int status = 1;
        ck_assert_int_gt(wait(&status), 0);
        ck_assert_int_eq(status, 0);
    }
}

/* Wait for `count` children, and assert that there were no errors and no overlapping owners. */
static void finish_children(int count)
{
    await_children(count);
    ck_assert_int_eq(shared->wrong, 0);
    ck_assert_int_eq(shared->max_holders, 1);
}

/* ---- processes ---------------------------------------------------------- */

/* Return the number of waiting processes whose ticket is older than `mine`. */
static long overtaken_by(int self, long mine)
{
    long count = 0;

    for (int k = 0; k < PROCESSES; k++) {
        long arrival = atomic_load(&shared->arrival[k]);
        count += k != self && arrival != 0 && arrival < mine;
    }
    return count;
}

/* Acquire and release ROUNDS times as process number `self`, and add the statistics to `shared`. */
static void run_contender(int self)
{
    redlock_client *client = connect_client();
    struct lock_request request = waiting_request(60000);
    redlock_stats stats;

    atomic_fetch_add(&shared->ready, 1);
    AWAIT(atomic_load(&shared->go));
    for (int round = 0; round < ROUNDS; round++) {
        long mine = atomic_fetch_add(&shared->ticket, 1) + 1;
        redlock_lock *lock = NULL;
        int rc, holders;

        atomic_store(&shared->arrival[self], mine);
        rc = redlock_acquire(client, "job", request.ttl_ms, &request.options, &lock, test_error());
        atomic_store(&shared->arrival[self], 0);
        if (rc != 0) {
            atomic_store(&shared->wrong, 1);
            break;
        }
        holders = atomic_fetch_add(&shared->holders, 1) + 1;
        if (holders > atomic_load(&shared->max_holders))
            atomic_store(&shared->max_holders, holders);
        atomic_fetch_add(&shared->overtaken, overtaken_by(self, mine));
        (void)poll(NULL, 0, 1);
        atomic_fetch_sub(&shared->holders, 1);
        if (redlock_release(lock, test_error()) != 0)
            atomic_store(&shared->wrong, 1);
    }
    (void)redlock_stats_get(client, &stats);
    atomic_fetch_add(&shared->acquired, (long)stats.acquired);
    atomic_fetch_add(&shared->failed, (long)(stats.attempts - stats.acquired));
    redlock_client_free(client);
}

START_TEST(test_sixteen_processes_take_turns)
{
    for (int k = 0; k < PROCESSES; k++)
        if (fork() == 0) {
            run_contender(k);
            _exit(0);
        }
    AWAIT(atomic_load(&shared->ready) == PROCESSES);
    atomic_store(&shared->go, 1);
    finish_children(PROCESSES);
    ck_assert_int_eq(shared->acquired, PROCESSES * ROUNDS);
    printf("%d processes, %ld acquisitions: %.2f failed attempts each, overtaken %.2f of %d\n",
           PROCESSES, shared->acquired, (double)shared->failed / (double)shared->acquired,
           (double)shared->overtaken / (double)shared->acquired, PROCESSES - 1);
    ck_assert_int_le(shared->failed, 4 * shared->acquired);
    ck_assert_int_le(shared->overtaken, 4 * shared->acquired); /* a random order averages 7.5 */
    ck_assert_int_gt(servers_count_all("lpush"), 0);
}
END_TEST

/* The key stays taken, so polls find nothing, and only a wake-up causes a further attempt. */
START_TEST(test_sixteen_clients_are_woken_in_order)
{
    struct lock_request request = waiting_request(REDLOCK_WAIT_FOREVER);
    redlock_client *clients[PROCESSES];

    (void)servers_command(0, "SET", "job", "other", NULL);
    for (int k = 0; k < PROCESSES; k++) {
        clients[k] = client_of(servers_uris(), 1, UNREACHED_MS);
        (void)start_acquire(clients[k], "job", &request);
        AWAIT(servers_blocked(0) == k + 1);
    }
    for (int woken = 0; woken < PROCESSES; woken++) {
        (void)servers_command(0, "LPUSH", "libredlock:wake:{job}", "1", NULL);
        AWAIT(stats_of(clients[woken]).attempts > 1);
        for (int k = 0; k < PROCESSES; k++)
            ck_assert_uint_eq(stats_of(clients[k]).attempts, k <= woken ? 2 : 1);
    }
    for (int k = 0; k < PROCESSES; k++)
        redlock_client_free(clients[k]);
}
END_TEST

/* ---- overhead and fallbacks ---------------------------------------------- */

static _Atomic int warnings;

static void on_line(void *context, int level, const char *line)
{
    (void)context;
    (void)level;
    if (strstr(line, "+blpop") != NULL)
        atomic_fetch_add(&warnings, 1);
}

START_TEST(test_denied_blpop_warns_once_and_polls)
{
    redlock_client *client = connect_client(), *limited = NULL;
    struct lock_request request = lock_request(30000, 0);
    struct waiter waiter = {.request = waiting_request(REDLOCK_WAIT_FOREVER), .rc = 1};
    char uris[N][64];
    const char *list[N];
    pthread_t id;

    for (int i = 0; i < N; i++) {
        (void)servers_command(i, "ACL", "SETUSER", "limited", "on", ">pw", "~*", "+@all", "-blpop",
                              NULL);
        (void)snprintf(uris[i], sizeof uris[i], "redis://limited:pw@127.0.0.1:%d", servers_port(i));
        list[i] = uris[i];
    }
    limited = waiter.client = connect_client_to(list, on_line);
    for (int round = 0; round < 3; round++) {
        redlock_lock *lock = acquire(client, &request);
        ck_assert_int_eq(pthread_create(&id, NULL, run_waiter, &waiter), 0);
        AWAIT(atomic_load(&warnings) == 1);
        ck_assert_int_eq(redlock_release(lock, test_error()), REDLOCK_OK);
        (void)pthread_join(id, NULL);
        ck_assert_int_eq(waiter.rc, REDLOCK_OK);
    }
    ck_assert_int_eq(warnings, 1);
    redlock_client_free(limited);
    redlock_client_free(client);
}
END_TEST

/* The release must succeed even though its check for waiters is denied. */
START_TEST(test_release_works_without_access_to_internal_keys)
{
    char uris[N][64];
    const char *list[N];
    redlock_client *limited, *client = connect_client();
    struct waiter waiter = {client, waiting_request(REDLOCK_WAIT_FOREVER), 1};
    struct lock_request plain = lock_request(30000, 0);
    redlock_lock *lock;
    pthread_t id;

    for (int i = 0; i < N; i++) {
        (void)servers_command(i, "ACL", "SETUSER", "limited", "on", ">pw", "~job", "+@all", NULL);
        (void)snprintf(uris[i], sizeof uris[i], "redis://limited:pw@127.0.0.1:%d", servers_port(i));
        list[i] = uris[i];
    }
    limited = connect_client_to(list, NULL);
    lock = acquire(limited, &plain);
    ck_assert_int_eq(pthread_create(&id, NULL, run_waiter, &waiter), 0);
    AWAIT(servers_blocked_all() == 1);
    ck_assert_int_eq(redlock_release(lock, test_error()), REDLOCK_OK);
    (void)pthread_join(id, NULL);
    ck_assert_int_eq(waiter.rc, REDLOCK_OK);
    AWAIT(servers_with_key("job") == 0);
    redlock_client_free(limited);
    redlock_client_free(client);
}
END_TEST

/* Uses the permissions from docs/access-control.md. */
START_TEST(test_documented_permissions_allow_wake_ups)
{
    char uri[64];
    const char *list[] = {uri};
    struct lock_request request = waiting_request(REDLOCK_WAIT_FOREVER);
    redlock_client *client, *other;
    redlock_lock *lock, *awaited;

    (void)servers_command(0, "ACL", "SETUSER", "locks", "on", ">pw", "~job", "~libredlock:*",
                          "+info", "+get", "+set", "+pttl", "+eval", "+del", "+pexpire", "+time",
                          "+blpop", "+lpush", "+ltrim", "+mget", "+client|setname", NULL);
    (void)snprintf(uri, sizeof uri, "redis://locks:pw@127.0.0.1:%d", servers_port(0));
    client = client_of(list, 1, UNREACHED_MS);
    other = client_of(list, 1, UNREACHED_MS);
    lock = acquire(client, &request);
    awaited = start_acquire(other, "job", &request);
    AWAIT(servers_blocked_all() == 1);
    ck_assert_int_eq(redlock_release(lock, test_error()), REDLOCK_OK);
    AWAIT(redlock_is_held(awaited));
    ck_assert_int_eq(servers_count(0, "lpush"), 1);
    servers_assert_only_optional_denials(0);
    redlock_client_free(other);
    redlock_client_free(client);
}
END_TEST

START_TEST(test_waiting_costs_little)
{
    redlock_client *client = connect_client(), *other = connect_client();
    struct lock_request request = lock_request(60000, 0);
    redlock_lock *lock = acquire(client, &request);
    struct waiter waiter = {other, waiting_request(REDLOCK_WAIT_FOREVER), 1};
    redlock_stats before, after;
    int64_t polls;
    long blpops;
    pthread_t id;

    ck_assert_int_eq(pthread_create(&id, NULL, run_waiter, &waiter), 0);
    AWAIT(servers_blocked_all() == 1);
    blpops = servers_count_all("blpop");
    (void)redlock_stats_get(other, &before);
    polls = library_poll_count();
    AWAIT(servers_count_all("pttl") >= 3 * 16); /* about six seconds */
    polls = library_poll_count() - polls;
    (void)redlock_stats_get(other, &after);
    printf("waiting through 16 polls: %lu requests to %d nodes, %ld socket polls\n",
           (unsigned long)(after.requests - before.requests), N, (long)polls);
    ck_assert_uint_le(after.requests - before.requests, 600);
    ck_assert_int_eq(servers_count_all("blpop"), blpops);
    ck_assert_int_eq(servers_blocked_all(), 1);
    ck_assert_int_lt(polls, 2000); /* usually about 100 */
    ck_assert_uint_eq(after.locks, 1);
    ck_assert_uint_le(after.cleanups, 2);
    ck_assert_int_eq(redlock_release(lock, test_error()), REDLOCK_OK);
    (void)pthread_join(id, NULL);
    ck_assert_int_eq(waiter.rc, REDLOCK_OK);
    redlock_client_free(other);
    redlock_client_free(client);
}
END_TEST

START_TEST(test_async_release_wakes_a_waiter)
{
    redlock_client *client = client_of(servers_uris(), 1, UNREACHED_MS);
    redlock_client *other = client_of(servers_uris(), 1, UNREACHED_MS);
    struct lock_request request = waiting_request(REDLOCK_WAIT_FOREVER);
    redlock_lock *lock = acquire(client, &request);
    redlock_lock *awaited = start_acquire(other, "job", &request);

    AWAIT(servers_blocked_all() == 1);
    ck_assert_int_eq(release_async(client, lock), 0);
    AWAIT(redlock_is_held(awaited));
    ck_assert_int_eq(servers_count(0, "lpush"), 1);
    redlock_client_free(other);
    redlock_client_free(client);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("wake");
    TCase *contention = test_add_case(suite, "contention", start, stop);
    TCase *plain = test_add_case(suite, "plain", start, stop);

    tcase_add_test(contention, test_sixteen_processes_take_turns);
    tcase_add_test(contention, test_sixteen_clients_are_woken_in_order);
    tcase_add_test(plain, test_denied_blpop_warns_once_and_polls);
    tcase_add_test(plain, test_release_works_without_access_to_internal_keys);
    tcase_add_test(plain, test_documented_permissions_allow_wake_ups);
    tcase_add_test(plain, test_waiting_costs_little);
    tcase_add_test(plain, test_async_release_wakes_a_waiter);
    return test_run_suite(suite);
}
