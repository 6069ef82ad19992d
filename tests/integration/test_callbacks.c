/*
 * Callbacks: their thread, their lifetime, and races with other users of the same lock.
 */
#include <check.h>
#include <poll.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "api/client.h"
#include "async.h"
#include "locking.h"
#include "redlock.h"
#include "servers.h"
#include "strict_mode.h"
#include "support.h"

enum {
    CALLERS = 16,
    SHORT_TTL_MS = 12,
    LONG_MS = 60000, /* a TTL or timeout that no test reaches */
    HELD = 20,
    TRIES = 2000,
    EXTENDS = 100,
    DETACHES = 10
};

static redlock_client *client;

/* Return a request that renews every `period_ms` and allows a renewal to be twice that late. */
static struct lock_request renewing_request(int64_t period_ms)
{
    struct lock_request request = lock_request(3 * period_ms, 0);

    request.options.renew = 1;
    return request;
}

static redlock_options long_timeout_options(void)
{
    return options_with_timeouts(LONG_MS);
}

static void start(void)
{
    redlock_options options;

    servers_start(N);
    options = long_timeout_options();
    client = new_client(servers_uris(), N, &options);
    AWAIT(is_idle_with_nodes(client, N));
}

static void stop(void)
{
    redlock_client_free(client);
    servers_stop();
}

/* ---- callbacks during an acquire ----------------------------------------- */

static atomic_int open_handles;

static void release_if_lost(void *context, redlock_lock *lock, redlock_event event)
{
    (void)context;
    if (event == REDLOCK_EVENT_LOST)
        (void)redlock_release(lock, test_error());
    if (event == REDLOCK_EVENT_CLOSED)
        atomic_fetch_sub(&open_handles, 1);
}

/* Acquire `key` repeatedly with a tiny TTL, and leave each lock for its callback to release. */
static void *lose_locks(void *key)
{
    struct lock_request request = lock_request(SHORT_TTL_MS, 0);
    redlock_lock *lock;
    int held = 0;

    request.options.on_event = release_if_lost;
    for (int tries = 0; held < HELD && tries < TRIES; tries++)
        held += redlock_acquire(client, key, request.ttl_ms, &request.options, &lock,
                                test_error()) == 0;
    atomic_fetch_add(&open_handles, held);
    return NULL;
}

/* Call `run` in CALLERS threads, each with its own key, and join them. */
static void run_callers(void *(*run)(void *))
{
    static char keys[CALLERS][16];
    pthread_t threads[CALLERS];

    for (int i = 0; i < CALLERS; i++) {
        (void)snprintf(keys[i], sizeof keys[i], "own%d", i);
        ck_assert_int_eq(pthread_create(&threads[i], NULL, run, keys[i]), 0);
    }
    for (int i = 0; i < CALLERS; i++)
        (void)pthread_join(threads[i], NULL);
}

/* With a tiny TTL, many locks expire before redlock_acquire() has returned them. */
START_TEST(test_callbacks_wait_until_the_caller_has_the_lock)
{
    run_callers(lose_locks);
    AWAIT(atomic_load(&open_handles) == 0);
}
END_TEST

/* ---- callbacks that block --------------------------------------------------- */

/* A callback that stops at its first DONE event until `resume` is set, and then runs `action`. */
struct blocker {
    void (*action)(redlock_lock *lock);
    atomic_bool entered, resume, finished;
    atomic_int done, closed;
};

static void block_on_done(void *context, redlock_lock *lock, redlock_event event)
{
    struct blocker *blocker = context;

    ck_assert_int_eq(atomic_load(&blocker->closed), 0);
    if (event == REDLOCK_EVENT_CLOSED) {
        ck_assert(atomic_load(&blocker->finished));
        atomic_fetch_add(&blocker->closed, 1);
    } else if (event == REDLOCK_EVENT_DONE && atomic_fetch_add(&blocker->done, 1) == 0) {
        atomic_store(&blocker->entered, true);
        AWAIT(atomic_load(&blocker->resume));
        if (blocker->action != NULL)
            blocker->action(lock);
        atomic_store(&blocker->finished, true);
    }
}

/* Acquire `key` and return once its callback is blocked. */
static redlock_lock *acquire_blocked(redlock_client *owner, const char *key,
                                     struct blocker *blocker, struct lock_request request)
{
    redlock_lock *lock = NULL;

    request.options.on_event = block_on_done;
    request.options.event_context = blocker;
    lock = start_acquire(owner, key, &request);
    AWAIT(atomic_load(&blocker->entered));
    ck_assert_int_eq(redlock_poll_result(lock, NULL), 0);
    return lock;
}

static void resume_until_closed(struct blocker *blocker)
{
    atomic_store(&blocker->resume, true);
    AWAIT(atomic_load(&blocker->closed) == 1);
}

static void use_closed_handle(redlock_lock *lock)
{
    char ticket[REDLOCK_TICKET_LEN];

    ck_assert_int_eq(redlock_is_held(lock), 0);
    ck_assert_int_eq(redlock_deadline_ns(lock), 0);
    ck_assert_int_eq(redlock_spare_nodes(lock), -1);
    ck_assert_int_eq(redlock_next_event(lock), REDLOCK_EVENT_NONE);
    ck_assert_int_eq(redlock_event_fd(lock), REDLOCK_ERR_STATE);
    ck_assert_int_eq(redlock_poll_result(lock, NULL), REDLOCK_ERR_STATE);
    ck_assert_int_eq(redlock_extend(lock, 0, test_error()), REDLOCK_ERR_STATE);
    ck_assert_int_eq(redlock_start_extend(lock, 0, NULL), REDLOCK_ERR_STATE);
    ck_assert_int_eq(redlock_verify(lock, NULL), REDLOCK_ERR_STATE);
    ck_assert_int_eq(redlock_loss(lock, NULL), REDLOCK_ERR_STATE);
    ck_assert_int_eq(redlock_key(lock, ticket, sizeof ticket), REDLOCK_ERR_STATE);
    ck_assert_int_eq(redlock_owner(lock, ticket, sizeof ticket), REDLOCK_ERR_STATE);
    ck_assert_int_eq(redlock_release_all(&lock, 1, NULL), REDLOCK_ERR_STATE);
    ck_assert_int_eq(redlock_start_release(lock, NULL, NULL), REDLOCK_ERR_STATE);
    ck_assert_int_eq(redlock_detach(lock, ticket, sizeof ticket, NULL), REDLOCK_ERR_STATE);
    ck_assert_int_eq(redlock_release(lock, test_error()), REDLOCK_ERR_STATE);
}

START_TEST(test_release_and_detach_do_not_wait_for_a_callback)
{
    struct blocker blocker = {.action = use_closed_handle};
    struct lock_request request = lock_request(LONG_MS, 0), plain = request;
    char ticket[REDLOCK_TICKET_LEN];
    redlock_lock *lock, *next;

    ck_assert_int_eq(redlock_cancel_new(&request.options.cancel), 0);
    lock = acquire_blocked(client, "blocked", &blocker, request);
    ck_assert_int_ge(redlock_event_fd(lock), 0);
    ck_assert_int_eq(redlock_start_extend(lock, 0, NULL),
                     0); /* Its DONE event must be discarded. */
    AWAIT(redlock_poll_result(lock, NULL) == 0);
    ck_assert_int_eq(_i == 0 ? redlock_release(lock, test_error())
                             : redlock_detach(lock, ticket, sizeof ticket, NULL),
                     0);
    redlock_cancel_free(request.options.cancel);

    next = acquire(client, &plain); /* This would reuse the memory of a handle freed too early. */
    resume_until_closed(&blocker);
    ck_assert_int_eq(atomic_load(&blocker.done), 1);
    ck_assert_int_eq(redlock_release(next, test_error()), 0);
}
END_TEST

static void extend_until_cancelled(redlock_lock *lock)
{
    ck_assert_int_eq(redlock_extend(lock, 0, test_error()), REDLOCK_CANCELLED);
    for (int i = 0; i < N; i++)
        servers_resume(i);
}

START_TEST(test_release_cancels_an_extend_in_a_callback)
{
    struct blocker blocker = {.action = extend_until_cancelled};
    redlock_lock *lock = acquire_blocked(client, "job", &blocker, lock_request(LONG_MS, 0));

    for (int i = 0; i < N; i++)
        servers_suspend(i);
    atomic_store(&blocker.resume, true);
    AWAIT(redlock_poll_result(lock, NULL) == REDLOCK_PENDING);
    ck_assert_int_eq(redlock_release(lock, test_error()), 0);
    resume_until_closed(&blocker);
}
END_TEST

static redlock_lock *pair[2];
static atomic_int pair_released;

static void release_other_lock(redlock_lock *lock)
{
    ck_assert_int_eq(redlock_release(pair[lock == pair[0] ? 1 : 0], test_error()), 0);
    atomic_fetch_add(&pair_released, 1);
    AWAIT(atomic_load(&pair_released) == 2);
}

START_TEST(test_callbacks_release_each_others_locks)
{
    struct blocker first = {.action = release_other_lock}, second = {.action = release_other_lock};
    redlock_options options = long_timeout_options();
    redlock_client *other = new_client(servers_uris(), N, &options);

    pair[0] = acquire_blocked(client, "first", &first, lock_request(LONG_MS, 0));
    pair[1] = acquire_blocked(other, "second", &second, lock_request(LONG_MS, 0));
    atomic_store(&first.resume, true);
    resume_until_closed(&second);
    resume_until_closed(&first);
    redlock_client_free(other);
}
END_TEST

static void block_on_log(void *context, int level, const char *line)
{
    (void)level, (void)line;
    block_on_done(context, NULL, REDLOCK_EVENT_DONE);
}

START_TEST(test_a_blocked_log_callback_does_not_stop_renewal)
{
    struct blocker blocker = {0};
    redlock_options options = long_timeout_options();
    struct lock_request renewing = renewing_request(LONG_TTL_MS / 3);
    redlock_client *logging;
    redlock_lock *lock;

    options.log = block_on_log;
    options.log_context = &blocker;
    logging = new_client(servers_uris(), N, &options);
    AWAIT(atomic_load(&blocker.entered));
    lock = acquire(logging, &renewing);
    await_renewal(lock);
    ck_assert_int_eq(redlock_release(lock, test_error()), 0);
    atomic_store(&blocker.resume, true);
    redlock_client_free(logging);
    ck_assert(atomic_load(&blocker.finished));
}
END_TEST

/* ---- concurrent calls on one lock ---------------------------------------- */

static void *wait_for_taken(void *cancel)
{
    struct lock_request request = lock_request(5000, REDLOCK_WAIT_FOREVER);
    redlock_lock *lock;

    request.options.cancel = cancel;
    ck_assert_int_eq(
        redlock_acquire(client, "taken", request.ttl_ms, &request.options, &lock, test_error()),
        REDLOCK_CANCELLED);
    return NULL;
}

static void *extend_repeatedly(void *lock)
{
    for (int extended = 0; extended < EXTENDS;)
        extended += redlock_extend(lock, 0, test_error()) == 0;
    return NULL;
}

/* A third thread waits for another lock and polls the sockets for both extending threads. */
START_TEST(test_concurrent_extends_all_return)
{
    struct lock_request request = lock_request(UNREACHED_MS, 0);
    redlock_lock *lock = acquire(client, &request), *taken;
    redlock_cancel_handle *cancel;
    pthread_t waiter, extenders[2];

    ck_assert_int_eq(redlock_cancel_new(&cancel), 0);
    taken = acquire_key(client, "taken", &request);
    ck_assert_int_eq(pthread_create(&waiter, NULL, wait_for_taken, cancel), 0);
    for (int i = 0; i < 2; i++)
        ck_assert_int_eq(pthread_create(&extenders[i], NULL, extend_repeatedly, lock), 0);
    for (int i = 0; i < 2; i++)
        (void)pthread_join(extenders[i], NULL);
    redlock_cancel(cancel);
    (void)pthread_join(waiter, NULL);
    redlock_cancel_free(cancel);
    ck_assert_int_eq(redlock_release(lock, test_error()), 0);
    ck_assert_int_eq(redlock_release(taken, test_error()), 0);
}
END_TEST

static void extend_when_renewed(void *context, redlock_lock *lock, redlock_event event)
{
    (void)context;
    if (event == REDLOCK_EVENT_RENEWED)
        (void)!redlock_extend(lock, 0, test_error());
}

static void *detach_when_renewed(void *key)
{
    struct lock_request request = renewing_request(20), imported = lock_request(60, 0);
    char ticket[REDLOCK_TICKET_LEN];
    redlock_lock *lock;

    request.options.wait_ms = 1000;
    request.options.on_event = extend_when_renewed;
    for (int i = 0; i < DETACHES; i++) {
        int rc;

        if (redlock_acquire(client, key, request.ttl_ms, &request.options, &lock, test_error()) !=
            0)
            continue;
        (void)poll(NULL, 0, 15 + i % 10); /* a renewal is due at a third of the ttl */
        while ((rc = redlock_detach(lock, ticket, sizeof ticket, NULL)) == REDLOCK_ERR_STATE)
            (void)poll(NULL, 0, 1);
        if (rc != 0 ||
            redlock_import(client, key, ticket, &imported.options, &lock, test_error()) == 0)
            (void)redlock_release(lock, test_error());
    }
    return NULL;
}

START_TEST(test_detach_races_with_extend_in_a_callback)
{
    run_callers(detach_when_renewed);
}
END_TEST

/* ---- a stalled application thread ---------------------------------------- */

static int stall_pipe[2]; /* the signal handler blocks reading this pipe */
static atomic_bool may_stall;

static void stall_in_handler(int number)
{
    char byte;

    (void)number;
    if (atomic_exchange(&may_stall, false))
        (void)!read(stall_pipe[0], &byte, 1);
}

/* Try to stop `thread` in the signal handler if it is the driver. Holding the client's mutex
 * ensures that the thread does not own it at that moment. The attempt can fail, because
 * ThreadSanitizer may lose the signal, or defer it until the thread has got the mutex. */
static bool stop_driver(pthread_t thread)
{
    bool stopped = false;

    (void)pthread_mutex_lock(&client->driver.mutex);
    if (client->driver.leader != NULL) {
        atomic_store(&may_stall, true);
        (void)pthread_kill(thread, SIGUSR1);
        for (int ms = 0; ms < 500 && atomic_load(&may_stall); ms++)
            (void)poll(NULL, 0, 1);
        stopped = !atomic_exchange(&may_stall, false);
    }
    (void)pthread_mutex_unlock(&client->driver.mutex);
    return stopped;
}

static void count_event(void *context, redlock_lock *lock, redlock_event event)
{
    atomic_int *events = context;

    (void)lock;
    atomic_fetch_add(&events[event], 1);
}

/* A signal handler stalls the thread that polls the sockets for all callers. */
START_TEST(test_stalled_poller_does_not_block_other_locks)
{
    static atomic_int events[REDLOCK_EVENT_CLOSED + 1];
    struct sigaction action = {.sa_handler = stall_in_handler}, usual;
    struct lock_request request = lock_request(UNREACHED_MS, 0);
    redlock_cancel_handle *cancel;
    redlock_lock *taken, *renewed, *other;
    pthread_t waiter;
    int before;

    ck_assert_int_eq(pipe(stall_pipe), 0);
    (void)sigaction(SIGUSR1, &action, &usual);
    ck_assert_int_eq(redlock_cancel_new(&cancel), 0);
    taken = acquire_key(client, "taken", &request);
    request = renewing_request(LONG_TTL_MS / 3);
    request.options.on_event = count_event;
    request.options.event_context = events;
    renewed = acquire(client, &request);
    ck_assert_int_eq(pthread_create(&waiter, NULL, wait_for_taken, cancel), 0);
    AWAIT(stop_driver(waiter));
    ck_assert_int_eq(redlock_acquire(client, "other", 10000, NULL, &other, test_error()), 0);
    ck_assert_int_eq(redlock_release(other, test_error()), 0);
    for (int i = 0; i < 2; i++) { /* one at a time, because undelivered events are merged */
        before = atomic_load(&events[REDLOCK_EVENT_RENEWED]);
        await_renewal(renewed);
        AWAIT(atomic_load(&events[REDLOCK_EVENT_RENEWED]) > before);
    }
    ck_assert_int_eq(atomic_load(&events[REDLOCK_EVENT_LOST]), 0);
    ck_assert_int_eq(write(stall_pipe[1], "x", 1), 1);
    redlock_cancel(cancel);
    (void)pthread_join(waiter, NULL);
    redlock_cancel_free(cancel);
    ck_assert_int_eq(redlock_release(renewed, test_error()), 0);
    ck_assert_int_eq(redlock_release(taken, test_error()), 0);
    (void)sigaction(SIGUSR1, &usual, NULL);
}
END_TEST

/* ---- the final event -------------------------------------------------------- */

START_TEST(test_client_free_delivers_every_closed_event)
{
    atomic_int events[REDLOCK_EVENT_CLOSED + 1] = {0};
    redlock_options options = long_timeout_options();
    struct lock_request counted = lock_request(LONG_MS, 0);
    redlock_client *owner;
    redlock_lock *lock, *refused_lock;

    options.external_loop = _i;
    owner = new_client(servers_uris(), N, &options);
    counted.options.on_event = count_event;
    counted.options.event_context = events;
    counted.options.key_len = sizeof(int);
    for (int i = 0; i < HELD; i++) {
        lock = start_acquire(owner, (const char *)&i, &counted);
        /* A call that returns no handle must not produce an event. */
        ck_assert_int_lt(redlock_acquire(owner, (const char *)&i, counted.ttl_ms, &counted.options,
                                         &refused_lock, test_error()),
                         0);
        (void)redlock_release(lock, test_error());
    }
    redlock_client_free(owner);
    ck_assert_int_eq(atomic_load(&events[REDLOCK_EVENT_CLOSED]), HELD);
}
END_TEST

static atomic_int slow_callbacks;

/* Return only after the next renewal has raised another event, or the lock has expired. */
static void outlast_a_renewal(void *context, redlock_lock *lock, redlock_event event)
{
    int64_t deadline_ns = redlock_deadline_ns(lock);

    (void)context;
    (void)event;
    atomic_fetch_add(&slow_callbacks, 1);
    AWAIT(!redlock_is_held(lock) || redlock_deadline_ns(lock) > deadline_ns);
}

/* Start another operation whenever one ends. */
static void extend_again(void *context, redlock_lock *lock, redlock_event event)
{
    (void)context;
    (void)event;
    atomic_fetch_add(&slow_callbacks, 1);
    if (redlock_start_extend(lock, 0, NULL) == REDLOCK_OK)
        AWAIT(redlock_poll_result(lock, NULL) != REDLOCK_PENDING);
}

START_TEST(test_client_free_ends_although_callbacks_never_catch_up)
{
    struct lock_request request = _i == 0 ? renewing_request(200) : lock_request(LONG_MS, 0);

    slow_callbacks = 0;
    request.options.on_event = _i == 0 ? outlast_a_renewal : extend_again;
    (void)start_acquire(client, "job", &request);
    AWAIT(atomic_load(&slow_callbacks) > 0);
    redlock_client_free(client);
    client = NULL;
}
END_TEST

/* ---- an external loop is never blocked ---------------------------------------- */

static void switch_to_external_loop(void)
{
    redlock_options options = long_timeout_options();

    options.external_loop = 1;
    redlock_client_free(client);
    client = new_client(servers_uris(), N, &options);
    AWAIT(redlock_process(client) == 0 && is_idle_with_nodes(client, N));
}

static bool is_awaiting_reply(const redlock_lock *lock)
{
    redlock_node_result first;

    return redlock_node_results(lock, &first, 1) == N && first.vote == REDLOCK_VOTE_NONE;
}

START_TEST(test_detach_in_an_external_loop_does_not_wait_for_a_renewal)
{
    struct lock_request request = renewing_request(LONG_TTL_MS / 3);
    char ticket[REDLOCK_TICKET_LEN];
    redlock_lock *lock;
    int rc = REDLOCK_PENDING;

    switch_to_external_loop();
    lock = start_acquire(client, "job", &request);
    AWAIT(redlock_process(client) == 0 && redlock_poll_result(lock, NULL) == 0);
    AWAIT(redlock_process(client) == 0 && is_idle_with_nodes(client, N));
    for (int i = 0; i < N; i++)
        servers_suspend(i);
    skip_to_renewal();
    AWAIT(redlock_process(client) == 0 && is_awaiting_reply(lock));
    ck_assert_int_eq(redlock_detach(lock, ticket, sizeof ticket, NULL), REDLOCK_PENDING);
    for (int i = 0; i < N; i++)
        servers_resume(i);
    AWAIT(redlock_process(client) == 0 &&
          (rc = redlock_detach(lock, ticket, sizeof ticket, NULL)) != REDLOCK_PENDING);
    ck_assert_int_eq(rc, 0);
}
END_TEST

static int retries;

/* The key is held by the same client, so each attempt fails without any I/O. */
static void retry_when_done(void *options, redlock_lock *lock, redlock_event event)
{
    const struct lock_request *request = options;
    if (event != REDLOCK_EVENT_DONE)
        return;
    ck_assert_int_eq(redlock_release(lock, test_error()), REDLOCK_BUSY);
    if (++retries < HELD)
        ck_assert_int_eq(redlock_start_acquire(client, "job", request->ttl_ms, &request->options,
                                               &lock, test_error()),
                         0);
}

START_TEST(test_process_returns_although_callbacks_keep_raising_events)
{
    static struct lock_request request; /* The context outlives this function. */
    redlock_lock *holder;

    switch_to_external_loop();
    request = lock_request(LONG_MS, 0);
    holder = start_acquire(client, "job", &request);
    AWAIT(redlock_process(client) == 0 && redlock_poll_result(holder, NULL) == 0);
    request.options.on_event = retry_when_done;
    request.options.event_context = &request;
    (void)start_acquire(client, "job", &request);
    for (int turn = 1; turn <= HELD; turn++) {
        struct pollfd descriptor = {.fd = redlock_fd(client), .events = POLLIN};

        ck_assert_int_eq(poll(&descriptor, 1, 0), TEST_ON_LINUX ? 1 : 0);
        ck_assert_int_eq(redlock_next_timeout_ms(client), 0);
        ck_assert_int_eq(redlock_process(client), 0);
        ck_assert_int_eq(retries, turn);
    }
    (void)redlock_release(holder, test_error());
}
END_TEST

/* ---- log lines -------------------------------------------------------------- */

static redlock_client *processed;
static int lines, refused;

static void process_again(void *context, int level, const char *line)
{
    (void)context, (void)level, (void)line;
    lines++;
    refused += processed != NULL && redlock_process(processed) == REDLOCK_ERR_STATE;
}

START_TEST(test_process_is_rejected_in_a_log_callback)
{
    redlock_options options = default_options();
    redlock_error error = {0};

    servers_kill(0); /* causes a log line */
    options.external_loop = 1;
    options.log = process_again;
    ck_assert_int_eq(redlock_client_new(join_uris(servers_uris(), N), &options, &processed, &error),
                     0);
    AWAIT(redlock_process(processed) == 0 && lines > 0);
    ck_assert_int_eq(refused, lines);
    redlock_client_free(processed);
}
END_TEST

/* Bit 0 of _i selects an external loop. With bit 1, the acquire is still waiting at the release. */
START_TEST(test_client_free_finishes_an_asynchronous_release)
{
    atomic_int events[REDLOCK_EVENT_CLOSED + 1] = {0}, result = REDLOCK_PENDING;
    redlock_options options = long_timeout_options();
    struct lock_request request = lock_request(LONG_MS, LONG_MS);
    bool waiting = (_i & 2) != 0;
    redlock_client *owner;
    redlock_lock *lock;

    for (int i = 0; waiting && i < N; i++)
        (void)servers_command(i, "SET", "job", "other", "PX", "60000", NULL);
    options.external_loop = _i & 1;
    owner = new_client(servers_uris(), N, &options);
    request.options.on_event = count_event;
    request.options.event_context = events;
    ck_assert_int_eq(redlock_cancel_new(&request.options.cancel), 0);
    ck_assert_int_eq(redlock_start_acquire(owner, "job", LONG_MS, &request.options, &lock, NULL),
                     0);
    AWAIT((redlock_process(owner), waiting || redlock_is_held(lock)));
    ck_assert_int_eq(redlock_start_release(lock, store_release_result, &result), 0);
    redlock_cancel_free(request.options.cancel);
    redlock_client_free(owner);
    ck_assert_int_eq(atomic_load(&result), waiting ? REDLOCK_CANCELLED : REDLOCK_OK);
    ck_assert_int_eq(atomic_load(&events[REDLOCK_EVENT_CLOSED]), 1);
    ck_assert_int_eq(servers_with_key("job"), waiting ? N : 0);
}
END_TEST

/* ---- the reason for a wait ----------------------------------------------- */

static void set_required_replicas(const char *count)
{
    for (int i = 0; i < N; i++)
        (void)servers_command(i, "CONFIG", "SET", "min-replicas-to-write", count, NULL);
}

/* Expect an outage and then an owner, and remove each obstacle in turn. */
static void remove_obstacle(void *context, const redlock_error *reason)
{
    int *calls = context, refusals = 0;
    redlock_inspection found;

    ck_assert_int_eq(reason->code, ++*calls == 1 ? REDLOCK_NO_QUORUM : REDLOCK_BUSY);
    if (*calls == 1) {
        long attempts = servers_count_all("set");

        for (int i = 0; i < N; i++)
            refusals += results[i].refusal == REDLOCK_REFUSAL_NO_REPLICAS;
        ck_assert_int_gt(refusals, N / 2);
        set_required_replicas("0");
        AWAIT(servers_count_all("set") > attempts); /* The acquire continues meanwhile. */
        return;
    }
    ck_assert_int_eq(redlock_inspect(client, "job", 0, &found, NULL, 0, NULL), 0);
    ck_assert_str_eq(found.owner, "other");
    for (int i = 0; i < N; i++)
        (void)servers_command(i, "DEL", "job", NULL);
    AWAIT(servers_with_key("job") > N / 2);
}

START_TEST(test_on_wait_receives_each_new_reason)
{
    struct lock_request request = lock_request(LONG_MS, REDLOCK_WAIT_FOREVER);
    redlock_lock *lock;
    int calls = 0;

    for (int i = 0; i < N; i++)
        (void)servers_command(i, "SET", "job", "other", "EX", "600", NULL);
    set_required_replicas("1");
    request.options.on_wait = remove_obstacle;
    request.options.node_results = results;
    request.options.node_count = N;
    request.options.wait_context = &calls;
    ck_assert_int_eq(redlock_acquire(client, "job", LONG_MS, &request.options, &lock, NULL), 0);
    ck_assert_int_eq(calls, 2);
    ck_assert_int_eq(redlock_release(lock, NULL), 0);
}
END_TEST

static void cancel_wait(void *cancel, const redlock_error *reason)
{
    ck_assert_int_eq(reason->code, REDLOCK_BUSY);
    ck_assert_uint_eq(reason->key_index, 1);
    redlock_cancel(cancel);
}

START_TEST(test_on_wait_names_the_awaited_key_and_can_cancel)
{
    static const char *const keys[] = {"c", "a", "b"};
    struct lock_request request = lock_request(LONG_MS, REDLOCK_WAIT_FOREVER);
    redlock_lock *locks[3];

    for (int i = 0; i < N; i++)
        (void)servers_command(i, "SET", "a", "other", "EX", "600", NULL);
    ck_assert_int_eq(redlock_cancel_new(&request.options.cancel), 0);
    request.options.on_wait = cancel_wait;
    request.options.wait_context = request.options.cancel;
    ck_assert_int_eq(redlock_acquire_all(client, keys, 3, LONG_MS, &request.options, locks, NULL),
                     REDLOCK_CANCELLED);
    redlock_cancel_free(request.options.cancel);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("callbacks");
    TCase *tcase = test_add_case(suite, "callbacks", start, stop);

    tcase_add_test(tcase, test_callbacks_wait_until_the_caller_has_the_lock);
    tcase_add_loop_test(tcase, test_release_and_detach_do_not_wait_for_a_callback, 0, 2);
    tcase_add_loop_test(tcase, test_client_free_finishes_an_asynchronous_release, 0, 4);
    tcase_add_test(tcase, test_release_cancels_an_extend_in_a_callback);
    tcase_add_test(tcase, test_callbacks_release_each_others_locks);
    tcase_add_test(tcase, test_a_blocked_log_callback_does_not_stop_renewal);
    tcase_add_loop_test(tcase, test_client_free_delivers_every_closed_event, 0, 2);
    tcase_add_loop_test(tcase, test_client_free_ends_although_callbacks_never_catch_up, 0, 2);
    tcase_add_test(tcase, test_concurrent_extends_all_return);
    tcase_add_test(tcase, test_detach_races_with_extend_in_a_callback);
    tcase_add_test(tcase, test_stalled_poller_does_not_block_other_locks);
    tcase_add_test(tcase, test_detach_in_an_external_loop_does_not_wait_for_a_renewal);
    tcase_add_test(tcase, test_process_returns_although_callbacks_keep_raising_events);
    tcase_add_test(tcase, test_process_is_rejected_in_a_log_callback);
    tcase_add_test(tcase, test_on_wait_receives_each_new_reason);
    tcase_add_test(tcase, test_on_wait_names_the_awaited_key_and_can_cancel);
    return test_run_suite(suite);
}
