/*
 * Concurrency: threads that share a client, renewal, cancellation and external event loops.
 *
 * In the contention tests, threads acquire and release at random, and are delayed at random after
 * unlocking a mutex and around poll. A lost wake-up makes a call hang, and a counter detects two
 * owners. Failures print the seed.
 */
#include <dlfcn.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "api/cancel.h"
#include "api/client.h"
#include "async.h"
#include "locking.h"
#include "redlock.h"
#include "servers.h"
#include "strict_mode.h"
#include "support.h"

enum {
    LONG_TIMEOUT_MS = 60000, /* a timeout that an overloaded machine does not reach */
    MAX_WORKERS = 16
};

/* ---- helpers ------------------------------------------------------------ */

/* Return `rounds` in the default and CI tiers, and more in the full tier. */
static int scale_rounds(int rounds)
{
    return test_tier() == TEST_TIER_FULL ? 10 * rounds : rounds;
}

/* Return the number of connected nodes, after one turn if the client has an external loop. */
static size_t count_ready(redlock_client *client)
{
    if (!client->driver.threaded)
        ck_assert_int_eq(redlock_process(client), 0);
    return count_ready_nodes(client);
}

static redlock_client *connect_client_to(uint32_t n, int external_loop, int64_t node_timeout_ms)
{
    redlock_options options = options_with_timeouts(LONG_TIMEOUT_MS);
    redlock_client *client;

    options.external_loop = external_loop;
    options.node_timeout_ms = node_timeout_ms;
    client = new_client(servers_uris(), n, &options);
    AWAIT(count_ready(client) == n);
    return client;
}

static redlock_client *connect_client(int external_loop)
{
    return connect_client_to(N, external_loop, LONG_TIMEOUT_MS);
}

static bool is_readable(int fd)
{
    struct pollfd poll_fd = {.fd = fd, .events = POLLIN};
    return poll(&poll_fd, 1, 0) == 1;
}

/* ---- random scheduling delays -------------------------------------------- */

/* While set, the library's polls never time out, so a missing wake-up hangs the test. */
static atomic_bool timers_disabled;

#if !defined(__SANITIZE_THREAD__) /* ThreadSanitizer intercepts the same functions */
static atomic_bool delays_enabled;
static _Atomic uint32_t delay_sequence;

/* Sleep briefly at random if delays are enabled. sched_yield() can take seconds under load. */
static void maybe_delay(void)
{
    uint32_t random = (atomic_fetch_add(&delay_sequence, 1) + 1) * 2654435761u;

    if (atomic_load(&delays_enabled) && random >> 24 < 32)
        (void)nanosleep(&(struct timespec){.tv_nsec = random >> 24 < 28 ? 1 : 100000}, NULL);
}

/* The client that check_unsent_requests() monitors, or NULL. */
static _Atomic(redlock_client *) monitored_client;
static atomic_bool requests_stranded;

/* Set `requests_stranded` if the monitored client is unlocked with unsent requests and no thread is
 * about to send them. The background thread would hide this bug by sending them late. */
static void check_unsent_requests(pthread_mutex_t *mutex)
{
    redlock_client *client = atomic_load(&monitored_client);

    if (client != NULL && mutex == &client->driver.mutex &&
        redlock__io_needs_flush(client->driver.io) && atomic_load(&client->driver.arriving) == 0 &&
        client->driver.woken == 0)
        atomic_store(&requests_stranded, true);
}

int pthread_mutex_unlock(pthread_mutex_t *mutex)
{
    static int (*_Atomic real)(pthread_mutex_t *);
    int rc;

    check_unsent_requests(mutex);

    if (real == NULL) {
        void *found = dlsym(RTLD_NEXT, "pthread_mutex_unlock");
        int (*function)(pthread_mutex_t *);
        memcpy(&function, &found, sizeof function);
        real = function;
    }
    rc = real(mutex);
    maybe_delay();
    return rc;
}

int ppoll(struct pollfd *fds, nfds_t n, const struct timespec *timeout, const sigset_t *mask)
{
    int rc;

    if (atomic_load(&timers_disabled) && timeout != NULL &&
        (timeout->tv_sec > 0 || timeout->tv_nsec > 0))
        timeout = NULL;
    maybe_delay();
    pthread_testcancel(); /* The real ppoll() is a cancellation point. */
    rc = (int)syscall(SYS_ppoll, fds, n, timeout, mask, _NSIG / 8);
    maybe_delay();
    return rc;
}
#else
static atomic_bool delays_enabled, requests_stranded;
static _Atomic(redlock_client *) monitored_client;
#endif

/* ---- contending threads -------------------------------------------------- */

struct workload {
    redlock_client *client;
    int key_count; /* number of keys that the threads share */
    _Atomic long acquired, gave_up;
    _Atomic int owners[MAX_WORKERS]; /* current owners of each key */
    _Atomic int max_owners;
    atomic_bool wrong_result;
};

struct worker {
    struct workload *workload;
    uint32_t random;
};

static uint32_t random_below(struct worker *worker, uint32_t below)
{
    worker->random = worker->random * 1664525u + 1013904223u;
    return (worker->random >> 16) % below;
}

/* Hold `lock` for a random time, record the number of concurrent owners, and release it. */
static void hold_and_release(struct workload *workload, struct worker *worker, int key_index,
                             redlock_lock *lock)
{
    int owners = atomic_fetch_add(&workload->owners[key_index], 1) + 1;

    if (owners > atomic_load(&workload->max_owners))
        atomic_store(&workload->max_owners, owners);
    if (random_below(worker, 4) == 0)
        (void)poll(NULL, 0, (int)random_below(worker, 3));
    if (!redlock_is_held(lock))
        atomic_store(&workload->wrong_result, true);
    atomic_fetch_sub(&workload->owners[key_index], 1);
    if (redlock_release(lock, NULL) != 0)
        atomic_store(&workload->wrong_result, true);
}

static void *run_worker(void *argument)
{
    static const int64_t waits_ms[] = {0, 1, 50, 3000};
    struct worker *worker = argument;
    struct workload *workload = worker->workload;

    for (int round = 0; round < scale_rounds(30); round++) {
        int key_index = (int)random_below(worker, (uint32_t)workload->key_count);
        struct lock_request request = lock_request(30000, waits_ms[random_below(worker, 4)]);
        redlock_lock *lock;
        char key[24];
        int rc;

        (void)snprintf(key, sizeof key, "key-%d", key_index);
        rc = redlock_acquire(workload->client, key, request.ttl_ms, &request.options, &lock, NULL);
        if (rc == REDLOCK_NO_QUORUM && request.options.wait_ms == 0) /* A request timed out. */
            atomic_store(&workload->wrong_result, true);
        if (rc == 0) {
            atomic_fetch_add(&workload->acquired, 1);
            hold_and_release(workload, worker, key_index, lock);
        } else {
            atomic_fetch_add(&workload->gave_up, 1);
            if (rc != REDLOCK_BUSY && rc != REDLOCK_TIMED_OUT && rc != REDLOCK_NO_QUORUM)
                atomic_store(&workload->wrong_result, true);
        }
        if (random_below(worker, 8) == 0) /* stay idle for a while */
            (void)poll(NULL, 0, (int)random_below(worker, 20));
    }
    return NULL;
}

/* Run `threads` workers on `key_count` keys. Check mutual exclusion, results and key cleanup. */
static void run_workers(int threads, int key_count, uint32_t seed)
{
    struct workload workload = {.client = connect_client(0), .key_count = key_count};
    struct worker workers[MAX_WORKERS];
    pthread_t ids[MAX_WORKERS];

    atomic_store(&delays_enabled, true);
    atomic_store(&monitored_client, workload.client);
    for (int i = 0; i < threads; i++) {
        workers[i] = (struct worker){.workload = &workload, .random = seed * 7919u + (uint32_t)i};
        ck_assert_int_eq(pthread_create(&ids[i], NULL, run_worker, &workers[i]), 0);
    }
    for (int i = 0; i < threads; i++)
        (void)pthread_join(ids[i], NULL);
    atomic_store(&delays_enabled, false);
    atomic_store(&monitored_client, NULL);
    ck_assert_msg(!atomic_load(&requests_stranded),
                  "seed %u: no thread was due to send queued requests", seed);
    ck_assert_msg(workload.max_owners == 1, "seed %u: %d owners", seed, workload.max_owners);
    ck_assert_msg(!workload.wrong_result, "seed %u: a wrong result", seed);
    ck_assert_int_eq(workload.acquired + workload.gave_up, threads * scale_rounds(30));
    ck_assert_int_gt(workload.acquired, 0);
    redlock_client_free(workload.client);
    for (int i = 0; i < key_count; i++) {
        char key[24];
        (void)snprintf(key, sizeof key, "key-%d", i);
        AWAIT(servers_with_key(key) == 0);
    }
}

static const int sizes[] = {1, 2, 3, 8, MAX_WORKERS};

START_TEST(test_threads_contend_for_one_key)
{
    run_workers(sizes[_i], 1, (uint32_t)_i);
}
END_TEST

START_TEST(test_threads_contend_for_many_keys)
{
    run_workers(sizes[_i], MAX_WORKERS, 100 + (uint32_t)_i);
}
END_TEST

struct sleeper {
    struct redlock__parker parker;
    pthread_t thread;
    int unparks;
    atomic_int wakeups;
    atomic_bool stopping;
};

static void *count_wakeups(void *context)
{
    struct sleeper *sleeper = context;

    while (!sleeper->stopping) {
        redlock__parker_park(&sleeper->parker);
        sleeper->wakeups++;
    }
    return NULL;
}

/* There are more sleepers than can share one futex. */
START_TEST(test_unparking_wakes_exactly_the_chosen_sleepers)
{
    enum {
        SLEEPERS = 70
    };
    struct sleeper sleepers[SLEEPERS] = {0};
    struct redlock__parker *chosen[SLEEPERS];

    for (int i = 0; i < SLEEPERS; i++) {
        redlock__parker_init(&sleepers[i].parker, i > 0 ? &sleepers[i - 1].parker : NULL);
        ck_assert_int_eq(pthread_create(&sleepers[i].thread, NULL, count_wakeups, &sleepers[i]), 0);
    }
    for (int step = 1; step <= SLEEPERS; step++) {
        uint32_t count = 0;

        for (int i = step - 1; i < SLEEPERS; i += step) {
            chosen[count++] = &sleepers[i].parker;
            sleepers[i].unparks++;
        }
        redlock__parker_unpark(chosen, count);
        for (int i = 0; i < SLEEPERS; i++)
            AWAIT(sleepers[i].wakeups == sleepers[i].unparks);
    }
    for (int i = 0; i < SLEEPERS; i++) {
        chosen[0] = &sleepers[i].parker;
        sleepers[i].stopping = true;
        redlock__parker_unpark(chosen, 1);
        (void)pthread_join(sleepers[i].thread, NULL);
    }
    for (int i = 0; i < SLEEPERS; i++)
        redlock__parker_destroy(&sleepers[i].parker);
}
END_TEST

START_TEST(test_calls_return_while_servers_fail)
{
    struct workload workload = {.client = connect_client_to(N, 0, 1000), .key_count = 4};
    struct worker workers[8];
    pthread_t ids[8];

    for (int i = 0; i < 8; i++) {
        workers[i] = (struct worker){.workload = &workload, .random = (uint32_t)i};
        ck_assert_int_eq(pthread_create(&ids[i], NULL, run_worker, &workers[i]), 0);
    }
    for (int round = 0; round < 4; round++) {
        servers_kill(round % N);
        servers_suspend((round + 1) % N);
        (void)poll(NULL, 0, 20);
        servers_resume((round + 1) % N);
        servers_restart(round % N);
    }
    for (int i = 0; i < 8; i++)
        (void)pthread_join(ids[i], NULL);
    ck_assert_int_gt(workload.acquired, 0);
    redlock_client_free(workload.client);
}
END_TEST

START_TEST(test_threads_have_names)
{
    REQUIRE_LINUX("thread names");
    redlock_client *client = connect_client(0);
    char name[16];

    AWAIT(pthread_getname_np(client->driver.background, name, sizeof name) == 0 &&
          strcmp(name, "redlock-io") == 0);
    AWAIT(pthread_getname_np(client->dispatcher.thread, name, sizeof name) == 0 &&
          strcmp(name, "redlock-events") == 0);
    redlock_client_free(client);
}
END_TEST

/* ---- cancelling --------------------------------------------------------- */

static void *register_repeatedly(void *cancel)
{
    struct redlock__cancel_target targets[8] = {0};

    for (int round = 0; round < 5000; round++) {
        for (int i = 0; i < 8; i++) {
            targets[i].cancel = cancel;
            redlock__cancel_register(&targets[i]);
        }
        for (int i = 0; i < 8; i++)
            redlock__cancel_unregister(&targets[i]);
    }
    return NULL;
}

/* The locks of different clients share no mutex, so ThreadSanitizer reports a race unless the
 * handle guards its list. The targets have no client, so a cancellation crashes if one is left. */
START_TEST(test_clients_share_a_cancel_handle)
{
    redlock_cancel_handle *cancel;
    pthread_t ids[4];

    ck_assert_int_eq(redlock_cancel_new(&cancel), 0);
    for (int i = 0; i < 4; i++)
        ck_assert_int_eq(pthread_create(&ids[i], NULL, register_repeatedly, cancel), 0);
    for (int i = 0; i < 4; i++)
        ck_assert_int_eq(pthread_join(ids[i], NULL), 0);
    redlock_cancel(cancel);
    redlock_cancel_free(cancel);
}
END_TEST

START_TEST(test_cancel_wakes_waiters)
{
    redlock_client *client = connect_client(0);
    struct lock_request request = lock_request(30000, 0);
    redlock_lock *lock = acquire(client, &request);
    redlock_cancel_handle *cancel = NULL;
    struct waiter waiters[4];
    pthread_t ids[4];

    ck_assert_int_eq(redlock_cancel_new(&cancel), 0);
    for (int i = 0; i < 4; i++) {
        waiters[i] = (struct waiter){client, lock_request(30000, REDLOCK_WAIT_FOREVER), 0};
        waiters[i].request.options.cancel = cancel;
        ck_assert_int_eq(pthread_create(&ids[i], NULL, run_waiter, &waiters[i]), 0);
    }
    AWAIT(stats_of(client).locks == 5);
    redlock_cancel(cancel);
    for (int i = 0; i < 4; i++) {
        (void)pthread_join(ids[i], NULL);
        ck_assert_int_eq(waiters[i].rc, REDLOCK_CANCELLED);
    }
    request.options.cancel = cancel;
    servers_reset_counts();
    ck_assert_int_eq(try_key(client, "other", &request), REDLOCK_CANCELLED);
    for (int i = 0; i < N; i++)
        ck_assert_int_eq(servers_count(i, "set"), 0);
    ck_assert_int_eq(redlock_release(lock, NULL), 0);
    AWAIT(servers_with_key("job") == 0);
    redlock_client_free(client);
    redlock_cancel_free(cancel);
}
END_TEST

/* Poll timeouts are disabled, so only a wake-up can end the call. */
START_TEST(test_cancel_wakes_the_polling_thread)
{
    redlock_client *client = connect_client(0);
    struct lock_request request = lock_request(60000, 0);
    redlock_lock *lock = acquire(client, &request);

    atomic_store(&timers_disabled, true);
    for (int round = 0; round < 20; round++) {
        struct waiter waiter = {client, lock_request(30000, REDLOCK_WAIT_FOREVER), 0};
        pthread_t id;
        ck_assert_int_eq(redlock_cancel_new(&waiter.request.options.cancel), 0);
        ck_assert_int_eq(pthread_create(&id, NULL, run_waiter, &waiter), 0);
        AWAIT(stats_of(client).locks == 2);
        redlock_cancel(waiter.request.options.cancel);
        (void)pthread_join(id, NULL);
        ck_assert_int_eq(waiter.rc, REDLOCK_CANCELLED);
        redlock_cancel_free(waiter.request.options.cancel);
    }
    atomic_store(&timers_disabled, false);
    ck_assert_int_eq(redlock_release(lock, NULL), 0);
    redlock_client_free(client);
}
END_TEST

START_TEST(test_release_after_a_cancellation_has_its_real_result)
{
    redlock_client *client = connect_client(0);
    struct lock_request request = lock_request(60000, 0);
    redlock_cancel_handle *cancel = NULL;
    redlock_lock *lock;

    ck_assert_int_eq(redlock_cancel_new(&cancel), 0);
    request.options.cancel = cancel;
    lock = acquire(client, &request);
    redlock_cancel(cancel);
    ck_assert_int_eq(redlock_is_held(lock), 1);
    ck_assert_int_eq(redlock_extend(lock, 0, NULL), REDLOCK_CANCELLED);
    if (_i == 1)
        for (int i = 0; i < N; i++)
            (void)servers_command(i, "SET", "job", "other", NULL);
    ck_assert_int_eq(redlock_release(lock, NULL), _i == 0 ? REDLOCK_OK : REDLOCK_LOST);
    AWAIT(servers_with_key("job") == _i * N);
    redlock_client_free(client);
    redlock_cancel_free(cancel);
}
END_TEST

static void *run_release(void *lock)
{
    ck_assert_int_eq(redlock_release(lock, NULL), REDLOCK_OK);
    return NULL;
}

START_TEST(test_cancel_does_not_end_a_running_release)
{
    redlock_client *client = connect_client_to(1, 0, LONG_TIMEOUT_MS);
    struct lock_request request = lock_request(60000, 0);
    redlock_lock *lock;
    uint64_t requests;
    pthread_t id;

    ck_assert_int_eq(redlock_cancel_new(&request.options.cancel), 0);
    lock = acquire(client, &request);
    servers_suspend(0);
    requests = stats_of(client).requests;
    ck_assert_int_eq(pthread_create(&id, NULL, run_release, lock), 0);
    AWAIT(stats_of(client).requests > requests);
    redlock_cancel(request.options.cancel);
    AWAIT(atomic_load(&client->driver.interrupts) == NULL);
    servers_resume(0);
    (void)pthread_join(id, NULL);
    redlock_client_free(client);
    redlock_cancel_free(request.options.cancel);
}
END_TEST

static redlock_cancel_handle *_Atomic signal_cancel;

/* Cancel only once, so that a later signal cannot make up for a lost cancellation. */
static void cancel_in_handler(int number)
{
    (void)number;
    redlock_cancel(atomic_exchange(&signal_cancel, NULL));
}

/* Return true if the handler has run, and otherwise signal `thread`. One signal is not enough,
 * because ThreadSanitizer can lose one that arrives during a thread's first blocking call. */
static bool signal_unless_handled(pthread_t thread)
{
    if (atomic_load(&signal_cancel) == NULL)
        return true;
    (void)pthread_kill(thread, SIGUSR1);
    return false;
}

/* Register and unregister locks without a pause. Each attempt queues behind a local owner. */
static void *start_until_cancelled(void *argument)
{
    struct waiter *waiter = argument;
    redlock_lock *lock;

    while (redlock_start_acquire(waiter->client, "job", 30000, &waiter->request.options, &lock,
                                 NULL) == 0)
        (void)redlock_release(lock, NULL);
    return NULL;
}

/* The signal interrupts a thread that polls, or one that keeps changing the handle's list. */
START_TEST(test_signal_handler_cancels_at_any_moment)
{
    redlock_client *client = connect_client(0);
    struct lock_request request = lock_request(60000, 0);
    redlock_lock *lock = acquire(client, &request);

    (void)signal(SIGUSR1, cancel_in_handler);
    for (int round = 0; round < scale_rounds(100); round++) {
        struct waiter waiter = {client, lock_request(30000, REDLOCK_WAIT_FOREVER), 0};
        pthread_t ids[2];

        ck_assert_int_eq(redlock_cancel_new(&waiter.request.options.cancel), 0);
        signal_cancel = waiter.request.options.cancel;
        ck_assert_int_eq(pthread_create(&ids[0], NULL, run_waiter, &waiter), 0);
        AWAIT(stats_of(client).locks == 2);
        ck_assert_int_eq(pthread_create(&ids[1], NULL, start_until_cancelled, &waiter), 0);
        (void)poll(NULL, 0, 1);
        AWAIT(signal_unless_handled(ids[round % 2]));
        for (int i = 0; i < 2; i++)
            (void)pthread_join(ids[i], NULL);
        ck_assert_int_eq(waiter.rc, REDLOCK_CANCELLED);
        redlock_cancel_free(waiter.request.options.cancel);
    }
    ck_assert_int_eq(redlock_release(lock, NULL), 0);
    redlock_client_free(client);
}
END_TEST

START_TEST(test_inspect_works_while_another_thread_polls)
{
    redlock_client *client = connect_client(0);
    struct lock_request request = lock_request(60000, 0);
    redlock_lock *lock = acquire(client, &request);
    struct waiter waiter = {client, lock_request(30000, REDLOCK_WAIT_FOREVER), 0};
    redlock_inspection inspection;
    pthread_t id;

    ck_assert_int_eq(redlock_cancel_new(&waiter.request.options.cancel), 0);
    ck_assert_int_eq(pthread_create(&id, NULL, run_waiter, &waiter), 0);
    AWAIT(stats_of(client).locks == 2);
    for (int round = 0; round < scale_rounds(20); round++) {
        ck_assert_int_eq(redlock_inspect(client, "job", 3, &inspection, NULL, 0, NULL), 0);
        ck_assert_int_eq(inspection.state, REDLOCK_LOCK_HELD);
    }
    redlock_cancel(waiter.request.options.cancel);
    (void)pthread_join(id, NULL);
    ck_assert_int_eq(redlock_release(lock, NULL), 0);
    redlock_client_free(client);
    redlock_cancel_free(waiter.request.options.cancel);
}
END_TEST

/* Another client holds the key. PTTL is denied, so the waiter has to retry with SET. */
START_TEST(test_cancel_leaves_no_key)
{
    redlock_client *client = connect_client(0);
    redlock_cancel_handle *cancel = NULL;
    struct waiter waiter = {client, lock_request(30000, REDLOCK_WAIT_FOREVER), 0};
    pthread_t id;

    for (int i = 0; i < N; i++)
        (void)servers_command(i, "ACL", "SETUSER", "default", "-pttl", NULL);
    for (int i = 0; i < 3; i++)
        (void)servers_command(i, "SET", "job", "other", NULL);
    ck_assert_int_eq(redlock_cancel_new(&cancel), 0);
    waiter.request.options.cancel = cancel;
    ck_assert_int_eq(pthread_create(&id, NULL, run_waiter, &waiter), 0);
    AWAIT(servers_count(0, "set") >= 5);
    redlock_cancel(cancel);
    (void)pthread_join(id, NULL);
    ck_assert_int_eq(waiter.rc, REDLOCK_CANCELLED);
    AWAIT(servers_with_key("job") == 3);
    redlock_client_free(client);
    redlock_cancel_free(cancel);
}
END_TEST

/* A thread that is cancelled by pthread_cancel() finishes its call first. */
START_TEST(test_pthread_cancel_is_deferred)
{
    redlock_client *client = connect_client(0);
    struct lock_request request = lock_request(30000, 0);
    redlock_lock *lock = acquire(client, &request);
    struct waiter waiter = {client, lock_request(30000, 200), 1};
    pthread_t id;

    ck_assert_int_eq(pthread_create(&id, NULL, run_waiter, &waiter), 0);
    (void)pthread_cancel(id);
    (void)pthread_join(id, NULL);
    ck_assert_int_eq(waiter.rc, REDLOCK_TIMED_OUT);
    ck_assert_int_eq(redlock_release(lock, NULL), 0);
    ck_assert_int_eq(try_key(client, "job", &request), 0);
    redlock_client_free(client);
}
END_TEST

/* ---- renewal and events ------------------------------------------------- */

struct recorder {
    sem_t entered;
    atomic_int events[REDLOCK_EVENT_CLOSED + 1];
    atomic_int release_result;
    bool release;
    atomic_bool signals_open;
};

static void on_event(void *context, redlock_lock *lock, redlock_event event)
{
    struct recorder *recorder = context;
    sigset_t blocked;

    ck_assert_int_eq(atomic_load(&recorder->events[REDLOCK_EVENT_CLOSED]), 0);
    (void)pthread_sigmask(SIG_BLOCK, NULL, &blocked);
    recorder->signals_open = !sigismember(&blocked, SIGTERM);
    atomic_fetch_add(&recorder->events[event], 1);
    if (event != REDLOCK_EVENT_CLOSED && recorder->release) {
        atomic_store(&recorder->release_result, redlock_release(lock, NULL));
        (void)sem_post(&recorder->entered);
    }
}

/* Return a renewing request whose events are counted in `recorder`. */
static struct lock_request recording_request(struct recorder *recorder, int64_t ttl_ms)
{
    struct lock_request request = lock_request(ttl_ms, 0);

    request.options.renew = 1;
    request.options.on_event = on_event;
    request.options.event_context = recorder;
    (void)sem_init(&recorder->entered, 0, 0);
    return request;
}

START_TEST(test_renewal_outlives_the_ttl)
{
    redlock_client *client = connect_client(0);
    struct recorder recorder = {0};
    struct lock_request request = recording_request(&recorder, LONG_TTL_MS);
    redlock_lock *lock = acquire(client, &request);
    int64_t first_deadline_ns = redlock_deadline_ns(lock);

    for (int i = 0; i < 3; i++) { /* one at a time, because undelivered events are merged */
        await_renewal(lock);
        AWAIT(atomic_load(&recorder.events[REDLOCK_EVENT_RENEWED]) > i);
    }
    ck_assert_int_gt(redlock__clock_ns(), first_deadline_ns);
    ck_assert_int_eq(redlock_is_held(lock), 1);
    ck_assert(!recorder.signals_open);
    ck_assert_int_eq(redlock_release(lock, NULL), 0);
    AWAIT(atomic_load(&recorder.events[REDLOCK_EVENT_CLOSED]) == 1);
    AWAIT(is_idle_with_nodes(client, N));
    ck_assert_int_eq(servers_with_key("job"), 0);
    ck_assert_uint_eq(stats_of(client).locks, 0);
    ck_assert_int_eq(atomic_load(&recorder.events[REDLOCK_EVENT_LOST]), 0);
    redlock_client_free(client);
}
END_TEST

/* The descriptor is opened before or after the event. */
START_TEST(test_shortened_deadline_is_reported_by_descriptor)
{
    redlock_client *client = connect_client_to(N, 0, TOLERANT_MS);
    struct lock_request request = lock_request(10 * LONG_TTL_MS, 0);
    redlock_lock *lock = acquire(client, &request);

    if (_i == 0)
        ck_assert(!is_readable(redlock_event_fd(lock)));
    assert_rc(redlock_extend(lock, LONG_TTL_MS, test_error()), REDLOCK_OK);
    ck_assert(is_readable(redlock_event_fd(lock)));
    ck_assert_int_eq(redlock_next_event(lock), REDLOCK_EVENT_SHORTENED);
    ck_assert(!is_readable(redlock_event_fd(lock)));
    redlock_client_free(client);
}
END_TEST

START_TEST(test_loss_is_reported_by_callback_and_descriptor)
{
    redlock_client *client = connect_client_to(N, 0, TOLERANT_MS);
    struct recorder recorder = {0};
    struct lock_request request = recording_request(&recorder, LONG_TTL_MS);
    redlock_lock *lock = acquire(client, &request);
    int fd = redlock_event_fd(lock);

    ck_assert_int_ge(fd, 0);
    ck_assert(!is_readable(fd));
    for (int i = 0; i < 3; i++)
        servers_suspend(i);
    skip_to_renewal();
    AWAIT(is_readable(fd));
    ck_assert_int_eq(redlock_next_event(lock), REDLOCK_EVENT_RENEWAL_FAILING);
    skip_to_renewal();
    skip_to_renewal(); /* The deadline has passed. */
    AWAIT(is_readable(fd));
    ck_assert_int_eq(redlock_is_held(lock), 0);
    ck_assert_int_eq(redlock_remaining_ms(lock), 0);
    ck_assert_int_eq(redlock_next_event(lock), REDLOCK_EVENT_LOST);
    ck_assert(!is_readable(fd));
    ck_assert_int_eq(redlock_next_event(lock), REDLOCK_EVENT_NONE);
    AWAIT(atomic_load(&recorder.events[REDLOCK_EVENT_LOST]) == 1);
    ck_assert_int_eq(atomic_load(&recorder.events[REDLOCK_EVENT_RENEWAL_FAILING]), 1);
    for (int i = 0; i < 3; i++)
        servers_resume(i);
    ck_assert_int_eq(redlock_extend(lock, 0, NULL), REDLOCK_EXPIRED); /* a loss is final */
    ck_assert_int_eq(redlock_release(lock, NULL), REDLOCK_EXPIRED);
    AWAIT(servers_with_key("job") == 0);
    redlock_client_free(client);
}
END_TEST

/* If the thread stayed marked as late, it would keep waking a hundred times per second. */
START_TEST(test_a_background_thread_that_was_late_sleeps_again)
{
    redlock_client *client = connect_client(0);
    struct recorder recorder = {0};
    struct lock_request request = recording_request(&recorder, LONG_TTL_MS);
    redlock_lock *lock = acquire(client, &request);
    int64_t deadline_ns;
    bool late;

    (void)pthread_mutex_lock(&client->driver.mutex);
    deadline_ns = lock->lease->deadline_ns;
    skip_to_renewal();
    (void)poll(NULL, 0, 50); /* The renewal becomes overdue. */
    (void)pthread_mutex_unlock(&client->driver.mutex);
    AWAIT(redlock_deadline_ns(lock) > deadline_ns);
    (void)pthread_mutex_lock(&client->driver.mutex);
    late = client->driver.leader_stalled;
    (void)pthread_mutex_unlock(&client->driver.mutex);
    ck_assert(!late);
    ck_assert_int_eq(redlock_release(lock, NULL), 0);
    redlock_client_free(client);
}
END_TEST

START_TEST(test_release_inside_its_own_callback)
{
    redlock_client *client = connect_client(0);
    struct recorder recorder = {.release = true, .release_result = 1};
    struct lock_request request = recording_request(&recorder, LONG_TTL_MS);

    (void)acquire(client, &request);
    skip_to_renewal();
    ck_assert_int_eq(sem_wait(&recorder.entered), 0);
    ck_assert_int_eq(atomic_load(&recorder.release_result), 0);
    AWAIT(is_idle_with_nodes(client, N));
    ck_assert_int_eq(servers_with_key("job"), 0);
    redlock_client_free(client);
}
END_TEST

/* The release must neither leave a key nor report the lock as lost. Node 0 has no key, so a
 * renewal that completed would restore it. */
START_TEST(test_release_during_a_renewal)
{
    redlock_client *client = connect_client(0);
    struct recorder recorder = {0};
    struct lock_request request = recording_request(&recorder, 12000);
    redlock_lock *lock = acquire(client, &request);
    atomic_int result = REDLOCK_PENDING;

    AWAIT(is_idle_with_nodes(client, N));
    (void)servers_command(0, "DEL", "job", NULL);
    for (int i = 2; i < N; i++)
        servers_suspend(i);
    AWAIT(redlock_node_results(lock, results, N) == N && results[0].vote == REDLOCK_VOTE_FREE);
    ck_assert_int_eq(redlock_start_release(lock, store_release_result, &result), 0);
    for (int i = 2; i < N; i++)
        servers_resume(i);

    AWAIT(atomic_load(&recorder.events[REDLOCK_EVENT_CLOSED]) == 1);
    ck_assert_int_eq(atomic_load(&result), REDLOCK_OK);
    ck_assert_int_eq(atomic_load(&recorder.events[REDLOCK_EVENT_LOST]), 0);
    AWAIT(is_idle_with_nodes(client, N));
    ck_assert_int_eq(servers_with_key("job"), 0);
    redlock_client_free(client);
}
END_TEST

/* ---- asynchronous operations --------------------------------------------- */

START_TEST(test_async_operations_with_a_background_thread)
{
    redlock_client *client = connect_client(0);
    struct lock_request request = lock_request(30000, 0);
    redlock_lock *lock = NULL;
    int fd;

    lock = start_acquire(client, "job", &request);
    fd = redlock_event_fd(lock);
    AWAIT(is_readable(fd));
    ck_assert_int_eq(redlock_next_event(lock), REDLOCK_EVENT_DONE);
    ck_assert_int_eq(redlock_poll_result(lock, NULL), 0);
    ck_assert_int_eq(redlock_is_held(lock), 1);
    ck_assert_int_eq(redlock_start_extend(lock, 60000, NULL), 0);
    AWAIT(redlock_poll_result(lock, NULL) != REDLOCK_PENDING);
    ck_assert_int_eq(redlock_poll_result(lock, NULL), 0);
    ck_assert_int_gt(redlock_remaining_ms(lock), 30000);
    ck_assert_int_eq(release_async(client, lock), 0);
    AWAIT(servers_with_key("job") == 0);
    lock = start_acquire(client, "job", &request);
    (void)redlock_release(lock, NULL); /* aborts the pending acquire */
    AWAIT(servers_with_key("job") == 0);
    ck_assert_int_eq(redlock_fd(client), REDLOCK_ERR_STATE);
    ck_assert_int_eq(redlock_process(client), REDLOCK_ERR_STATE);
    redlock_client_free(client);
}
END_TEST

/* The cancelling thread must wake the dispatcher thread. */
START_TEST(test_cancelled_async_acquire_is_reported_immediately)
{
    redlock_client *client = connect_client(0);
    struct lock_request plain = lock_request(60000, 0);
    redlock_lock *lock = acquire(client, &plain);

    atomic_store(&timers_disabled, true);
    for (int round = 0; round < 20; round++) {
        struct recorder recorder = {0};
        struct lock_request request = recording_request(&recorder, 30000);
        redlock_lock *second = NULL;
        request.options.wait_ms = REDLOCK_WAIT_FOREVER;
        ck_assert_int_eq(redlock_cancel_new(&request.options.cancel), 0);
        second = start_acquire(client, "job", &request);
        (void)poll(NULL, 0, 10); /* the background thread falls asleep */
        redlock_cancel(request.options.cancel);
        AWAIT(atomic_load(&recorder.events[REDLOCK_EVENT_DONE]) == 1);
        ck_assert_int_eq(redlock_release(second, NULL), REDLOCK_CANCELLED);
        redlock_cancel_free(request.options.cancel);
        AWAIT(atomic_load(&recorder.events[REDLOCK_EVENT_CLOSED]) == 1);
    }
    atomic_store(&timers_disabled, false);
    ck_assert_int_eq(redlock_release(lock, NULL), 0);
    redlock_client_free(client);
}
END_TEST

START_TEST(test_external_loop)
{
    redlock_client *client = connect_client(1);
    struct recorder recorder = {0};
    struct lock_request request = recording_request(&recorder, LONG_TTL_MS);
    redlock_lock *lock = NULL, *second = NULL;
    struct lock_request plain = lock_request(30000, 0);
    redlock_inspection inspection;

    ck_assert_int_eq(redlock_acquire(client, "job", request.ttl_ms, &request.options, &lock, NULL),
                     REDLOCK_ERR_STATE);
    ck_assert_int_eq(redlock_inspect(client, "job", 3, &inspection, NULL, 0, NULL),
                     REDLOCK_ERR_STATE);
    lock = start_acquire(client, "job", &request);
    ck_assert_int_eq(run_until_done(client, lock), 0);
    skip_to_renewal();
    while (atomic_load(&recorder.events[REDLOCK_EVENT_RENEWED]) < 1)
        run_loop_once(client);
    ck_assert_int_eq(atomic_load(&recorder.events[REDLOCK_EVENT_DONE]), 1);
    ck_assert_int_eq(redlock_is_held(lock), 1);
    second = start_acquire(client, "job", &plain);
    ck_assert_int_eq(run_until_done(client, second), REDLOCK_BUSY);
    ck_assert_int_eq(redlock_release(second, NULL), REDLOCK_BUSY);
    servers_kill(0);
    servers_kill(1);
    ck_assert_int_eq(redlock_start_extend(lock, 0, NULL), 0);
    ck_assert_int_eq(run_until_done(client, lock), 0);
    ck_assert_int_eq(release_async(client, lock), 0);
    ck_assert_int_eq(servers_with_key("job"), 0);
    redlock_client_free(client);
}
END_TEST

/* A single node has no late replies. Only an occasional clock sample makes the descriptor
 * readable. */
START_TEST(test_descriptor_is_not_readable_after_processing)
{
    REQUIRE_LINUX("epoll");
    redlock_client *client = connect_client_to(1, 1, LONG_TIMEOUT_MS);
    struct recorder recorder = {0};
    struct lock_request request = recording_request(&recorder, 60000);
    redlock_lock *lock = NULL;
    int readable = 0, turns = 20;

    lock = start_acquire(client, "job", &request);
    ck_assert_int_eq(run_until_done(client, lock), 0);
    for (int i = 0; i < turns; i++) {
        struct pollfd poll_fd = {.fd = redlock_fd(client), .events = POLLIN};
        ck_assert_int_eq(redlock_start_extend(lock, 0, NULL), 0);
        ck_assert_int_eq(run_until_done(client, lock), 0);
        readable += poll(&poll_fd, 1, 0);
    }
    ck_assert_int_eq(atomic_load(&recorder.events[REDLOCK_EVENT_DONE]), 1 + turns);
    ck_assert_int_lt(readable, turns / 2);
    ck_assert_int_eq(redlock_release(lock, NULL), REDLOCK_PENDING);
    redlock_client_free(client);
}
END_TEST

static void count_refusals(void *context, int level, const char *line)
{
    (void)level;
    *(int *)context += strstr(line, "refused") != NULL;
}

/* Acquire a lock while the third node refuses connections. If the requests and a reconnect leave in
 * the same turn, stall the loop beyond the node timeout and return true. */
static bool acquire_with_a_stalled_loop(void)
{
    enum {
        TIMEOUT_MS = 1000
    };
    int refusals = 0;
    redlock_options options = default_options();
    redlock_client *client;
    struct lock_request request = lock_request(30000, 0);
    redlock_lock *lock = NULL;
    bool stalled = false;

    options.external_loop = 1;
    options.node_timeout_ms = TIMEOUT_MS;
    options.log = count_refusals;
    options.log_level = REDLOCK_LOG_DEBUG;
    options.log_context = &refusals;
    client = new_client(servers_uris(), 3, &options);
    while (refusals < 2 || count_ready(client) < 2)
        run_loop_once(client);
    while (redlock_next_timeout_ms(client) != 0) /* wait until a reconnect is due */
        (void)poll(NULL, 0, 1);
    lock = start_acquire(client, "job", &request);
    ck_assert_int_eq(redlock_process(client), 0);
    if (stats_of(client).attempts == 1 &&
        redlock__conn_phase(redlock__engine_conn(client->driver.engine, 2)) ==
            REDLOCK__CONN_CONNECTING) {
        AWAIT(servers_with_key("job") == 2); /* Both replies have been sent. */
        (void)poll(NULL, 0, TIMEOUT_MS + 10);
        run_loop_once(client);
        stalled = true;
    }
    ck_assert_int_eq(run_until_done(client, lock), 0);
    ck_assert_int_eq(release_async(client, lock), 0);
    redlock_client_free(client);
    return stalled;
}

/* Buffered replies are read before timeouts fire, even if the same iteration has another event. */
START_TEST(test_replies_received_during_a_stall_are_counted)
{
    int64_t give_up_ms = servers_now_ms() + 30000;

    servers_kill(2);
    while (!acquire_with_a_stalled_loop())
        ck_assert_int_lt(servers_now_ms(), give_up_ms);
}
END_TEST

/* A signal handler that interrupts the holder of the client's mutex wakes an idle loop. */
START_TEST(test_cancel_wakes_an_external_loop)
{
    REQUIRE_LINUX("epoll");
    redlock_client *client = connect_client(1);
    struct lock_request plain = lock_request(60000, 0);
    struct lock_request waiting = lock_request(60000, REDLOCK_WAIT_FOREVER);
    redlock_lock *lock = NULL, *second = NULL;
    redlock_cancel_handle *cancel = NULL;

    ck_assert_int_eq(redlock_cancel_new(&cancel), 0);
    waiting.options.cancel = cancel;
    lock = start_acquire(client, "job", &plain);
    ck_assert_int_eq(run_until_done(client, lock), 0);
    second = start_acquire(client, "job", &waiting);
    AWAIT(redlock_process(client) == 0 && is_idle_with_nodes(client, N) &&
          !is_readable(redlock_fd(client)));
    signal_cancel = cancel;
    (void)signal(SIGUSR1, cancel_in_handler);
    (void)pthread_mutex_lock(&client->driver.mutex);
    (void)raise(SIGUSR1);
    (void)pthread_mutex_unlock(&client->driver.mutex);
    ck_assert(is_readable(redlock_fd(client)));
    ck_assert_int_eq(run_until_done(client, second), REDLOCK_CANCELLED);
    ck_assert_int_eq(redlock_release(second, NULL), REDLOCK_CANCELLED);
    ck_assert_int_eq(redlock_release(lock, NULL), REDLOCK_PENDING); /* the loop completes it */
    AWAIT(redlock_process(client) == 0 && servers_with_key("job") == 0);
    redlock_client_free(client);
    redlock_cancel_free(cancel);
}
END_TEST

/* Every turn of the loop takes longer than the node timeout, and other calls run in between. */
START_TEST(test_slow_loop_does_not_time_out_unsent_requests)
{
    redlock_client *client = connect_client_to(N, 1, TOLERANT_MS);
    struct lock_request request = lock_request(LONG_TTL_MS, 0);
    redlock_lock *locks[2];

    for (int i = 0; i < 2; i++) {
        locks[i] = start_acquire(client, i == 0 ? "job" : "other", &request);
        skip_client_time(2 * TOLERANT_MS);
    }
    for (int i = 0; i < 2; i++) {
        ck_assert_int_eq(run_until_done(client, locks[i]), REDLOCK_OK);
        ck_assert_int_lt(redlock_remaining_ms(locks[i]), LONG_TTL_MS - 2 * TOLERANT_MS);
        ck_assert_int_eq(release_async(client, locks[i]), REDLOCK_OK);
    }
    redlock_client_free(client);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("threads");
    TCase *contention = test_add_case(suite, "contention", start_five_servers, servers_stop);
    TCase *cancels = test_add_case(suite, "cancels", start_five_servers, servers_stop);
    TCase *events = test_add_case(suite, "events", start_five_servers, servers_stop);
    TCase *loops = test_add_case(suite, "loops", start_five_servers, servers_stop);

    tcase_add_loop_test(contention, test_threads_contend_for_one_key, 0, 5);
    tcase_add_loop_test(contention, test_threads_contend_for_many_keys, 0, 5);
    tcase_add_test(contention, test_unparking_wakes_exactly_the_chosen_sleepers);
    tcase_add_test(contention, test_calls_return_while_servers_fail);
    tcase_add_test(cancels, test_cancel_wakes_waiters);
    tcase_add_test(cancels, test_cancel_wakes_the_polling_thread);
    tcase_add_loop_test(cancels, test_release_after_a_cancellation_has_its_real_result, 0, 2);
    tcase_add_test(cancels, test_cancel_does_not_end_a_running_release);
    tcase_add_test(cancels, test_signal_handler_cancels_at_any_moment);
    tcase_add_test(cancels, test_inspect_works_while_another_thread_polls);
    tcase_add_test(cancels, test_cancel_leaves_no_key);
    tcase_add_test(cancels, test_pthread_cancel_is_deferred);
    tcase_add_test(cancels, test_clients_share_a_cancel_handle);
    tcase_add_test(events, test_renewal_outlives_the_ttl);
    tcase_add_loop_test(events, test_shortened_deadline_is_reported_by_descriptor, 0, 2);
    tcase_add_test(events, test_loss_is_reported_by_callback_and_descriptor);
    tcase_add_test(events, test_a_background_thread_that_was_late_sleeps_again);
    tcase_add_test(events, test_release_inside_its_own_callback);
    tcase_add_test(events, test_release_during_a_renewal);
    tcase_add_test(loops, test_async_operations_with_a_background_thread);
    tcase_add_test(loops, test_cancelled_async_acquire_is_reported_immediately);
    tcase_add_test(loops, test_external_loop);
    tcase_add_test(loops, test_descriptor_is_not_readable_after_processing);
    tcase_add_test(loops, test_replies_received_during_a_stall_are_counted);
    tcase_add_test(loops, test_cancel_wakes_an_external_loop);
    tcase_add_test(loops, test_threads_have_names);
    tcase_add_test(loops, test_slow_loop_does_not_time_out_unsent_requests);
    return test_run_suite(suite);
}
