/*
 * Concurrency: threads that share a client, renewal, cancellation and external event loops.
 *
 * In the contention tests, threads acquire and release at random, and are delayed at random after
 * unlocking a mutex and around poll. A lost wake-up makes a call hang, and a counter detects two
 * holders. Failures print the seed.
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

#include "api/client_state.h"
#include "async.h"
#include "redlock.h"
#include "servers.h"
#include "support.h"

enum {
    N = 5,
    PATIENT_MS = 20000,     /* a timeout that an overloaded machine does not reach */
    RENEWING_TTL_MS = 3000, /* renewed every second, with two seconds to spare */
    CROWD_MAX = 16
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
    redlock_node_health health[N];
    size_t count, ready = 0;

    if (!client->threaded)
        ck_assert_int_eq(redlock_process(client), 0);
    count = redlock_health(client, health, N);
    for (size_t i = 0; i < count; i++)
        ready += health[i].state == REDLOCK_NODE_READY;
    return ready;
}

static redlock_client *new_client_of(uint32_t n, int external_loop, int64_t node_timeout_ms)
{
    redlock_options options;
    redlock_client *client = NULL;
    redlock_error error = REDLOCK_ERROR_INIT;
    int rc;

    redlock_options_init(&options);
    options.nodes = servers_uris();
    options.node_count = n;
    options.external_loop = external_loop;
    options.node_timeout_ms = node_timeout_ms;
    options.connect_timeout_ms = PATIENT_MS;
    options.response_timeout_ms = PATIENT_MS;
    rc = redlock_client_new(NULL, &options, &client, &error);
    ck_assert_msg(rc == 0, "%s: %s", redlock_strerror(rc), error.message);
    AWAIT(count_ready(client) == n);
    return client;
}

static redlock_client *new_client(int external_loop)
{
    return new_client_of(N, external_loop, PATIENT_MS);
}

/* The TTL and options of an acquire. */
struct lock_request {
    int64_t ttl_ms;
    redlock_lock_options options;
};

static struct lock_request lock_request(int64_t ttl_ms, int64_t wait_ms)
{
    struct lock_request request;

    redlock_lock_options_init(&request.options);
    request.ttl_ms = ttl_ms;
    request.options.wait_ms = wait_ms;
    return request;
}

static redlock_lock *acquire(redlock_client *client, const char *key,
                             const struct lock_request *request)
{
    redlock_lock *lock = NULL;
    int rc = redlock_acquire(client, key, request->ttl_ms, &request->options, &lock, NULL);

    ck_assert_msg(rc == 0, "%s", redlock_strerror(rc));
    return lock;
}

static int try(redlock_client *client, const char *key, const struct lock_request *request)
{
    redlock_lock *lock = NULL;
    int rc = redlock_acquire(client, key, request->ttl_ms, &request->options, &lock, NULL);

    return rc == 0 ? redlock_release(lock, NULL) : rc;
}

static uint64_t leases_of(const redlock_client *client)
{
    redlock_stats stats = {.size = sizeof stats};

    ck_assert_int_eq(redlock_stats_get(client, &stats), 0);
    return stats.leases;
}

static void start_five(void)
{
    servers_start(N);
}

static bool is_readable(int fd)
{
    struct pollfd poll_fd = {.fd = fd, .events = POLLIN};
    return poll(&poll_fd, 1, 0) == 1;
}

/* ---- a shaken scheduler ------------------------------------------------- */

/* While set, the library's polls never time out, so a missing wake-up hangs the test. */
static atomic_bool timers_disabled;

#if !defined(__SANITIZE_THREAD__) /* which has these two functions for itself */
static atomic_bool shaking;
static _Atomic uint32_t shakes;

/* A nap, since sched_yield() on a loaded machine can take seconds. */
static void shake(void)
{
    uint32_t random = (atomic_fetch_add(&shakes, 1) + 1) * 2654435761u;

    if (atomic_load(&shaking) && random >> 24 < 32)
        (void)nanosleep(&(struct timespec){.tv_nsec = random >> 24 < 28 ? 1 : 100000}, NULL);
}

/* A client whose mutex is let go only while somebody sees to what is to be sent: one who is on his
 * way, or a driver who doesn't poll for long. The background thread would find it, but late. */
static _Atomic(redlock_client *) watched;
static atomic_bool forgotten;
static atomic_int left; /* how often something was left to others */

static void look_for_forgotten(pthread_mutex_t *mutex)
{
    redlock_client *client = atomic_load(&watched);

    if (client != NULL && mutex == &client->mutex)
        atomic_fetch_add(&left, client->left);
    if (client == NULL || mutex != &client->mutex || !redlock__io_has_news(client->io) ||
        atomic_load(&client->arriving) > 0 || client->woken > 0)
        return;
    if (client->driver != NULL ? !client->brief : client->asleep_head == NULL)
        atomic_store(&forgotten, true);
}

int pthread_mutex_unlock(pthread_mutex_t *mutex)
{
    static int (*_Atomic real)(pthread_mutex_t *);
    int rc;

    look_for_forgotten(mutex);

    if (real == NULL) {
        void *found = dlsym(RTLD_NEXT, "pthread_mutex_unlock");
        int (*function)(pthread_mutex_t *);
        memcpy(&function, &found, sizeof function);
        real = function;
    }
    rc = real(mutex);
    shake();
    return rc;
}

int ppoll(struct pollfd *fds, nfds_t n, const struct timespec *timeout, const sigset_t *mask)
{
    int rc;

    if (atomic_load(&timers_disabled) && timeout != NULL &&
        (timeout->tv_sec > 0 || timeout->tv_nsec > 0))
        timeout = NULL;
    shake();
    rc = (int)syscall(SYS_ppoll, fds, n, timeout, mask, _NSIG / 8);
    shake();
    return rc;
}
#else
static atomic_bool shaking, forgotten;
static atomic_int left;
static _Atomic(redlock_client *) watched;
#endif

/* ---- a crowd ------------------------------------------------------------ */

struct crowd {
    redlock_client *client;
    int names; /* how many the threads share */
    _Atomic long acquired, gave_up;
    _Atomic int inside[CROWD_MAX]; /* holders, by name */
    _Atomic int most_inside;
    atomic_bool wrong_result;
};

struct member {
    struct crowd *crowd;
    uint32_t random;
};

static uint32_t draw(struct member *member, uint32_t below)
{
    member->random = member->random * 1664525u + 1013904223u;
    return (member->random >> 16) % below;
}

static void hold(struct crowd *crowd, struct member *member, int name, redlock_lock *lock)
{
    int inside = atomic_fetch_add(&crowd->inside[name], 1) + 1;

    if (inside > atomic_load(&crowd->most_inside))
        atomic_store(&crowd->most_inside, inside);
    if (draw(member, 4) == 0)
        (void)poll(NULL, 0, (int)draw(member, 3));
    if (!redlock_is_held(lock))
        atomic_store(&crowd->wrong_result, true);
    atomic_fetch_sub(&crowd->inside[name], 1);
    if (redlock_release(lock, NULL) != 0)
        atomic_store(&crowd->wrong_result, true);
}

static void *run_member(void *argument)
{
    static const int64_t waits_ms[] = {0, 1, 50, 3000};
    struct member *member = argument;
    struct crowd *crowd = member->crowd;

    for (int round = 0; round < scale_rounds(30); round++) {
        int name = (int)draw(member, (uint32_t)crowd->names);
        struct lock_request request = lock_request(30000, waits_ms[draw(member, 4)]);
        redlock_lock *lock;
        char key[24];
        int rc;

        (void)snprintf(key, sizeof key, "crowd-%d", name);
        rc = redlock_acquire(crowd->client, key, request.ttl_ms, &request.options, &lock, NULL);
        if (rc == REDLOCK_NO_QUORUM && request.options.wait_ms == 0) /* A request timed out. */
            atomic_store(&crowd->wrong_result, true);
        if (rc == 0) {
            atomic_fetch_add(&crowd->acquired, 1);
            hold(crowd, member, name, lock);
        } else {
            atomic_fetch_add(&crowd->gave_up, 1);
            if (rc != REDLOCK_BUSY && rc != REDLOCK_TIMED_OUT && rc != REDLOCK_NO_QUORUM)
                atomic_store(&crowd->wrong_result, true);
        }
        if (draw(member, 8) == 0) /* leave for a while */
            (void)poll(NULL, 0, (int)draw(member, 20));
    }
    return NULL;
}

/* Requests seem to have taken no time once: so they always seem to wait for a processor now. */
static void make_busy(redlock_client *client)
{
    (void)pthread_mutex_lock(&client->mutex);
    client->load.usual_ns = client->load.least_ns = client->load.least_before_ns = 1;
    client->load.since_ns = INT64_MAX / 2;
    (void)pthread_mutex_unlock(&client->mutex);
}

static void run_crowd(int threads, int names, bool busy, uint32_t seed)
{
    struct crowd crowd = {.client = new_client(0), .names = names};
    struct member members[CROWD_MAX];
    pthread_t ids[CROWD_MAX];

    if (busy)
        make_busy(crowd.client);
    atomic_store(&shaking, true);
    atomic_store(&watched, crowd.client);
    for (int i = 0; i < threads; i++) {
        members[i] = (struct member){.crowd = &crowd, .random = seed * 7919u + (uint32_t)i};
        ck_assert_int_eq(pthread_create(&ids[i], NULL, run_member, &members[i]), 0);
    }
    for (int i = 0; i < threads; i++)
        (void)pthread_join(ids[i], NULL);
    atomic_store(&shaking, false);
    atomic_store(&watched, NULL);
    ck_assert_msg(!atomic_load(&forgotten), "seed %u: requests were left, and nobody to send them",
                  seed);
    ck_assert_msg(crowd.most_inside == 1, "seed %u: %d holders", seed, crowd.most_inside);
    ck_assert_msg(!crowd.wrong_result, "seed %u: a wrong result", seed);
    ck_assert_int_eq(crowd.acquired + crowd.gave_up, threads * scale_rounds(30));
    ck_assert_int_gt(crowd.acquired, 0);
    redlock_client_free(crowd.client);
    for (int i = 0; i < names; i++) {
        char key[24];
        (void)snprintf(key, sizeof key, "crowd-%d", i);
        AWAIT(servers_with_key(key) == 0);
    }
}

static const int sizes[] = {1, 2, 3, 8, CROWD_MAX};

START_TEST(test_crowd_on_one_name)
{
    run_crowd(sizes[_i], 1, false, (uint32_t)_i);
}
END_TEST

START_TEST(test_crowd_on_many_names)
{
    run_crowd(sizes[_i], CROWD_MAX, false, 100 + (uint32_t)_i);
}
END_TEST

/* Where requests are left to others to send whenever that may be, none is left for good. */
START_TEST(test_crowd_on_a_busy_machine)
{
    run_crowd(sizes[_i], CROWD_MAX, true, 200 + (uint32_t)_i);
}
END_TEST

struct waiter {
    redlock_client *client;
    struct lock_request request;
    int rc;
};

static void *run_waiter(void *argument)
{
    struct waiter *waiter = argument;

    waiter->rc = try(waiter->client, "job", &waiter->request);
    return NULL;
}

/* A caller that waits for a held lock has no answers to come: nobody waits for it. */
START_TEST(test_who_waits_for_long_holds_up_nobody)
{
    enum {
        TIMES = 80
    };
    redlock_client *client = new_client(0);
    struct lock_request request = lock_request(30000, 0);
    redlock_lock *lock = acquire(client, "job", &request);
    struct waiter waiter = {client, lock_request(30000, REDLOCK_WAIT_FOREVER), 1};
    pthread_t id;

    ck_assert_int_eq(pthread_create(&id, NULL, run_waiter, &waiter), 0);
    AWAIT(leases_of(client) == 2);
    make_busy(client);
    atomic_store(&watched, client);
    for (int i = 0; i < TIMES; i++)
        ck_assert_int_eq(try(client, "other", &request), 0);
    atomic_store(&watched, NULL);
    ck_assert_int_lt(atomic_load(&left), TIMES / 4); /* where it just asks, too */
    ck_assert_int_eq(redlock_release(lock, NULL), 0);
    (void)pthread_join(id, NULL);
    ck_assert_int_eq(waiter.rc, 0);
    redlock_client_free(client);
}
END_TEST

/* While servers come and go under it, every call still returns. */
START_TEST(test_crowd_with_failing_servers)
{
    struct crowd crowd = {.client = new_client_of(N, 0, 1000), .names = 4};
    struct member members[8];
    pthread_t ids[8];

    for (int i = 0; i < 8; i++) {
        members[i] = (struct member){.crowd = &crowd, .random = (uint32_t)i};
        ck_assert_int_eq(pthread_create(&ids[i], NULL, run_member, &members[i]), 0);
    }
    for (int round = 0; round < 4; round++) {
        servers_kill(round % N);
        servers_freeze((round + 1) % N);
        (void)poll(NULL, 0, 20);
        servers_thaw((round + 1) % N);
        servers_revive(round % N);
    }
    for (int i = 0; i < 8; i++)
        (void)pthread_join(ids[i], NULL);
    ck_assert_int_gt(crowd.acquired, 0);
    redlock_client_free(crowd.client);
}
END_TEST

/* ---- cancelling --------------------------------------------------------- */

START_TEST(test_cancel_wakes_waiters)
{
    redlock_client *client = new_client(0);
    struct lock_request request = lock_request(30000, 0);
    redlock_lock *lock = acquire(client, "job", &request);
    redlock_cancel_handle *cancel = NULL;
    struct waiter waiters[4];
    pthread_t ids[4];

    ck_assert_int_eq(redlock_cancel_new(&cancel), 0);
    for (int i = 0; i < 4; i++) {
        waiters[i] = (struct waiter){client, lock_request(30000, REDLOCK_WAIT_FOREVER), 0};
        waiters[i].request.options.cancel = cancel;
        ck_assert_int_eq(pthread_create(&ids[i], NULL, run_waiter, &waiters[i]), 0);
    }
    AWAIT(leases_of(client) == 5);
    redlock_cancel(cancel);
    for (int i = 0; i < 4; i++) {
        (void)pthread_join(ids[i], NULL);
        ck_assert_int_eq(waiters[i].rc, REDLOCK_CANCELLED);
    }
    request.options.cancel = cancel;
    servers_reset_counts();
    ck_assert_int_eq(try(client, "other", &request), REDLOCK_CANCELLED);
    for (int i = 0; i < N; i++)
        ck_assert_int_eq(servers_count(i, "set"), 0);
    ck_assert_int_eq(redlock_release(lock, NULL), 0);
    AWAIT(servers_with_key("job") == 0);
    redlock_client_free(client);
    redlock_cancel_free(cancel);
}
END_TEST

/* Also the one that sits in poll: no call returns only because its poll has an end. */
START_TEST(test_cancel_is_prompt)
{
    redlock_client *client = new_client(0);
    struct lock_request request = lock_request(60000, 0);
    redlock_lock *lock = acquire(client, "job", &request);

    atomic_store(&timers_disabled, true);
    for (int round = 0; round < 20; round++) {
        struct waiter waiter = {client, lock_request(30000, REDLOCK_WAIT_FOREVER), 0};
        pthread_t id;
        ck_assert_int_eq(redlock_cancel_new(&waiter.request.options.cancel), 0);
        ck_assert_int_eq(pthread_create(&id, NULL, run_waiter, &waiter), 0);
        AWAIT(leases_of(client) == 2);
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

START_TEST(test_cancelled_release_does_not_wait)
{
    redlock_client *client = new_client(0);
    struct lock_request request = lock_request(60000, 0);
    redlock_cancel_handle *cancel = NULL;
    redlock_lock *lock;

    ck_assert_int_eq(redlock_cancel_new(&cancel), 0);
    request.options.cancel = cancel;
    lock = acquire(client, "job", &request);
    redlock_cancel(cancel);
    ck_assert_int_eq(redlock_is_held(lock), 1);
    ck_assert_int_eq(redlock_extend(lock, 0, NULL), REDLOCK_CANCELLED);
    ck_assert_int_eq(redlock_release(lock, NULL), REDLOCK_CANCELLED);
    AWAIT(servers_with_key("job") == 0);
    redlock_client_free(client);
    redlock_cancel_free(cancel);
}
END_TEST

/* A call without a lock, while another one sits in poll for ever. */
START_TEST(test_inspect_beside_a_waiter)
{
    redlock_client *client = new_client(0);
    struct lock_request request = lock_request(60000, 0);
    redlock_lock *lock = acquire(client, "job", &request);
    struct waiter waiter = {client, lock_request(30000, REDLOCK_WAIT_FOREVER), 0};
    redlock_inspection sum;
    pthread_t id;

    ck_assert_int_eq(redlock_cancel_new(&waiter.request.options.cancel), 0);
    ck_assert_int_eq(pthread_create(&id, NULL, run_waiter, &waiter), 0);
    AWAIT(leases_of(client) == 2);
    for (int round = 0; round < scale_rounds(20); round++) {
        ck_assert_int_eq(redlock_inspect(client, "job", 3, &sum, NULL, 0, NULL), 0);
        ck_assert_int_eq(sum.holder, REDLOCK_HOLDER_ONE);
    }
    redlock_cancel(waiter.request.options.cancel);
    (void)pthread_join(id, NULL);
    ck_assert_int_eq(redlock_release(lock, NULL), 0);
    redlock_client_free(client);
    redlock_cancel_free(waiter.request.options.cancel);
}
END_TEST

/* The key is another client's, and the waiter can't see that without asking for it, which it does
 * again and again. */
START_TEST(test_cancel_leaves_no_key)
{
    redlock_client *client = new_client(0);
    redlock_cancel_handle *cancel = NULL;
    struct waiter waiter = {client, lock_request(30000, REDLOCK_WAIT_FOREVER), 0};
    pthread_t id;

    for (int i = 0; i < N; i++)
        (void)servers_command(i, "ACL", "SETUSER", "default", "-pttl", NULL);
    for (int i = 0; i < 3; i++)
        (void)servers_command(i, "SET", "job", "somebody", NULL);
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
START_TEST(test_pthread_cancel_is_held_back)
{
    redlock_client *client = new_client(0);
    struct lock_request request = lock_request(30000, 0);
    redlock_lock *lock = acquire(client, "job", &request);
    struct waiter waiter = {client, lock_request(30000, 200), 1};
    pthread_t id;

    ck_assert_int_eq(pthread_create(&id, NULL, run_waiter, &waiter), 0);
    (void)pthread_cancel(id);
    (void)pthread_join(id, NULL);
    ck_assert(waiter.rc == 1 || waiter.rc == REDLOCK_BUSY || waiter.rc == REDLOCK_TIMED_OUT);
    ck_assert_int_eq(redlock_release(lock, NULL), 0);
    ck_assert_int_eq(try(client, "job", &request), 0);
    redlock_client_free(client);
}
END_TEST

/* ---- renewal and events ------------------------------------------------- */

struct witness {
    sem_t entered;
    atomic_int events[REDLOCK_EVENT_CLOSED + 1];
    atomic_int release_result;
    bool release;
    atomic_bool signals_open;
};

static void on_event(void *context, redlock_lock *lock, redlock_event event)
{
    struct witness *witness = context;
    sigset_t blocked;

    ck_assert_int_eq(atomic_load(&witness->events[REDLOCK_EVENT_CLOSED]), 0);
    (void)pthread_sigmask(SIG_BLOCK, NULL, &blocked);
    witness->signals_open = !sigismember(&blocked, SIGTERM);
    atomic_fetch_add(&witness->events[event], 1);
    if (event != REDLOCK_EVENT_CLOSED && witness->release) {
        atomic_store(&witness->release_result, redlock_release(lock, NULL));
        (void)sem_post(&witness->entered);
    }
}

static struct lock_request witnessed(struct witness *witness, int64_t ttl_ms)
{
    struct lock_request request = lock_request(ttl_ms, 0);

    request.options.renew = 1;
    request.options.on_event = on_event;
    request.options.event_context = witness;
    (void)sem_init(&witness->entered, 0, 0);
    return request;
}

START_TEST(test_renewal_outlives_the_ttl)
{
    redlock_client *client = new_client(0);
    struct witness witness = {0};
    struct lock_request request = witnessed(&witness, RENEWING_TTL_MS);
    redlock_lock *lock = acquire(client, "job", &request);
    int64_t first_deadline_ns = redlock_deadline_ns(lock);

    AWAIT(atomic_load(&witness.events[REDLOCK_EVENT_RENEWED]) >= 3);
    AWAIT(redlock__clock_ns() > first_deadline_ns);
    ck_assert_int_eq(redlock_is_held(lock), 1);
    ck_assert(!witness.signals_open);
    ck_assert_int_eq(redlock_release(lock, NULL), 0);
    AWAIT(atomic_load(&witness.events[REDLOCK_EVENT_CLOSED]) == 1);
    AWAIT(servers_with_key("job") == 0);
    ck_assert_uint_eq(leases_of(client), 0);
    ck_assert_int_eq(atomic_load(&witness.events[REDLOCK_EVENT_LOST]), 0);
    redlock_client_free(client);
}
END_TEST

START_TEST(test_lost_is_told_by_callback_and_descriptor)
{
    redlock_client *client = new_client_of(N, 0, RENEWING_TTL_MS / 3);
    struct witness witness = {0};
    struct lock_request request = witnessed(&witness, RENEWING_TTL_MS);
    redlock_lock *lock = acquire(client, "job", &request);
    int fd = redlock_event_fd(lock);

    ck_assert_int_ge(fd, 0);
    ck_assert(!is_readable(fd));
    for (int i = 0; i < 3; i++)
        servers_freeze(i);
    AWAIT(is_readable(fd));
    ck_assert_int_eq(redlock_next_event(lock), REDLOCK_EVENT_RENEWAL_FAILING);
    AWAIT(is_readable(fd));
    ck_assert_int_eq(redlock_is_held(lock), 0);
    ck_assert_int_eq(redlock_remaining_ms(lock), 0);
    ck_assert_int_eq(redlock_next_event(lock), REDLOCK_EVENT_LOST);
    ck_assert(!is_readable(fd));
    ck_assert_int_eq(redlock_next_event(lock), REDLOCK_EVENT_NONE);
    AWAIT(atomic_load(&witness.events[REDLOCK_EVENT_LOST]) == 1);
    ck_assert_int_eq(atomic_load(&witness.events[REDLOCK_EVENT_RENEWAL_FAILING]), 1);
    for (int i = 0; i < 3; i++)
        servers_thaw(i);
    ck_assert_int_eq(redlock_extend(lock, 0, NULL), REDLOCK_EXPIRED); /* never taken back */
    ck_assert_int_eq(redlock_release(lock, NULL), REDLOCK_EXPIRED);
    AWAIT(servers_with_key("job") == 0);
    redlock_client_free(client);
}
END_TEST

/* It would look a hundred times a second from then on, as for a driver that is stopped. */
START_TEST(test_a_background_thread_that_was_late_sleeps_again)
{
    redlock_client *client = new_client(0);
    struct witness witness = {0};
    struct lock_request request = witnessed(&witness, RENEWING_TTL_MS);
    redlock_lock *lock = acquire(client, "job", &request);
    int64_t deadline_ns;
    bool late;

    (void)pthread_mutex_lock(&client->mutex);
    deadline_ns = lock->lease->deadline_ns;
    (void)poll(NULL, 0, RENEWING_TTL_MS / 3 + 50); /* A renewal becomes overdue. */
    (void)pthread_mutex_unlock(&client->mutex);
    AWAIT(redlock_deadline_ns(lock) > deadline_ns);
    (void)pthread_mutex_lock(&client->mutex);
    late = client->late;
    (void)pthread_mutex_unlock(&client->mutex);
    ck_assert(!late);
    ck_assert_int_eq(redlock_release(lock, NULL), 0);
    redlock_client_free(client);
}
END_TEST

START_TEST(test_release_inside_its_own_callback)
{
    redlock_client *client = new_client(0);
    struct witness witness = {.release = true, .release_result = 1};
    struct lock_request request = witnessed(&witness, RENEWING_TTL_MS);

    (void)acquire(client, "job", &request);
    ck_assert_int_eq(sem_wait(&witness.entered), 0);
    ck_assert_int_eq(atomic_load(&witness.release_result), 0);
    AWAIT(servers_with_key("job") == 0);
    redlock_client_free(client);
}
END_TEST

/* Releasing at the very moment a renewal fires: no key survives, no false loss. */
START_TEST(test_release_meets_renewal)
{
    redlock_client *client = new_client(0);

    for (int round = 0; round < scale_rounds(30); round++) {
        struct witness witness = {0};
        struct lock_request request = witnessed(&witness, 100);
        redlock_lock *lock;
        int rc;

        request.options.wait_ms =
            PATIENT_MS; /* where it took longer than that to hear of it, again */
        lock = acquire(client, "job", &request);
        (void)poll(NULL, 0, 32 + round % 4); /* a third of the ttl */
        rc = redlock_release(lock, NULL);
        ck_assert_msg(rc == 0 || rc == REDLOCK_EXPIRED, "%s", redlock_strerror(rc));
        AWAIT(atomic_load(&witness.events[REDLOCK_EVENT_CLOSED]) == 1);
    }
    AWAIT(servers_with_key("job") == 0);
    redlock_client_free(client);
}
END_TEST

/* ---- started operations ------------------------------------------------- */

START_TEST(test_started_operations_with_a_thread)
{
    redlock_client *client = new_client(0);
    struct lock_request request = lock_request(30000, 0);
    redlock_lock *lock = NULL;
    int fd;

    ck_assert_int_eq(
        redlock_start_acquire(client, "job", request.ttl_ms, &request.options, &lock, NULL), 0);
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
    ck_assert_int_eq(
        redlock_start_acquire(client, "job", request.ttl_ms, &request.options, &lock, NULL), 0);
    (void)redlock_release(lock, NULL); /* ends it half way */
    AWAIT(servers_with_key("job") == 0);
    ck_assert_int_eq(redlock_fd(client), REDLOCK_ERR_STATE);
    ck_assert_int_eq(redlock_process(client), REDLOCK_ERR_STATE);
    redlock_client_free(client);
}
END_TEST

/* The cancelling thread must wake the dispatcher thread. */
START_TEST(test_cancelled_start_is_told_at_once)
{
    redlock_client *client = new_client(0);
    struct lock_request plain = lock_request(60000, 0);
    redlock_lock *lock = acquire(client, "job", &plain);

    atomic_store(&timers_disabled, true);
    for (int round = 0; round < 20; round++) {
        struct witness witness = {0};
        struct lock_request request = witnessed(&witness, 30000);
        redlock_lock *second = NULL;
        request.options.wait_ms = REDLOCK_WAIT_FOREVER;
        ck_assert_int_eq(redlock_cancel_new(&request.options.cancel), 0);
        ck_assert_int_eq(
            redlock_start_acquire(client, "job", request.ttl_ms, &request.options, &second, NULL),
            0);
        (void)poll(NULL, 0, 10); /* the background thread falls asleep */
        redlock_cancel(request.options.cancel);
        AWAIT(atomic_load(&witness.events[REDLOCK_EVENT_DONE]) == 1);
        ck_assert_int_eq(redlock_release(second, NULL), REDLOCK_CANCELLED);
        redlock_cancel_free(request.options.cancel);
        AWAIT(atomic_load(&witness.events[REDLOCK_EVENT_CLOSED]) == 1);
    }
    atomic_store(&timers_disabled, false);
    ck_assert_int_eq(redlock_release(lock, NULL), 0);
    redlock_client_free(client);
}
END_TEST

/* One turn of the application's loop. */
static void turn(redlock_client *client)
{
    struct pollfd poll_fd = {.fd = redlock_fd(client), .events = POLLIN};
    int64_t timeout_ms = redlock_next_timeout_ms(client);

    ck_assert_int_ge(poll_fd.fd, 0);
    (void)poll(&poll_fd, 1, timeout_ms < 0 || timeout_ms > 1000 ? 1000 : (int)timeout_ms);
    ck_assert_int_eq(redlock_process(client), 0);
}

static int finish(redlock_client *client, redlock_lock *lock)
{
    int64_t give_up_ms = servers_now_ms() + 10000;

    while (redlock_poll_result(lock, NULL) == REDLOCK_PENDING) {
        ck_assert_int_lt(servers_now_ms(), give_up_ms);
        turn(client);
    }
    return redlock_poll_result(lock, NULL);
}

START_TEST(test_external_loop)
{
    redlock_client *client = new_client(1);
    struct witness witness = {0};
    struct lock_request request = witnessed(&witness, RENEWING_TTL_MS);
    redlock_lock *lock = NULL, *second = NULL;
    struct lock_request plain = lock_request(30000, 0);
    redlock_inspection sum;

    ck_assert_int_eq(redlock_acquire(client, "job", request.ttl_ms, &request.options, &lock, NULL),
                     REDLOCK_ERR_STATE);
    ck_assert_int_eq(redlock_inspect(client, "job", 3, &sum, NULL, 0, NULL), REDLOCK_ERR_STATE);
    ck_assert_int_eq(
        redlock_start_acquire(client, "job", request.ttl_ms, &request.options, &lock, NULL), 0);
    ck_assert_int_eq(finish(client, lock), 0);
    while (atomic_load(&witness.events[REDLOCK_EVENT_RENEWED]) < 1)
        turn(client);
    ck_assert_int_eq(atomic_load(&witness.events[REDLOCK_EVENT_DONE]), 1);
    ck_assert_int_eq(redlock_is_held(lock), 1);
    ck_assert_int_eq(
        redlock_start_acquire(client, "job", plain.ttl_ms, &plain.options, &second, NULL), 0);
    ck_assert_int_eq(finish(client, second), REDLOCK_BUSY);
    ck_assert_int_eq(redlock_release(second, NULL), REDLOCK_BUSY);
    servers_kill(0);
    servers_kill(1);
    ck_assert_int_eq(redlock_start_extend(lock, 0, NULL), 0);
    ck_assert_int_eq(finish(client, lock), 0);
    ck_assert_int_eq(release_async(client, lock), 0);
    AWAIT(servers_with_key("job") == 0);
    redlock_client_free(client);
}
END_TEST

/* Callbacks that a turn has run leave nothing to do in another one. Of one primary no answers are
 * left to read; but its clock may have been asked for. */
START_TEST(test_a_turn_leaves_nothing_to_do)
{
    redlock_client *client = new_client_of(1, 1, PATIENT_MS);
    struct witness witness = {0};
    struct lock_request request = witnessed(&witness, 60000);
    redlock_lock *lock = NULL;
    int readable = 0, turns = 20;

    ck_assert_int_eq(
        redlock_start_acquire(client, "job", request.ttl_ms, &request.options, &lock, NULL), 0);
    ck_assert_int_eq(finish(client, lock), 0);
    for (int i = 0; i < turns; i++) {
        struct pollfd poll_fd = {.fd = redlock_fd(client), .events = POLLIN};
        ck_assert_int_eq(redlock_start_extend(lock, 0, NULL), 0);
        ck_assert_int_eq(finish(client, lock), 0);
        readable += poll(&poll_fd, 1, 0);
    }
    ck_assert_int_eq(atomic_load(&witness.events[REDLOCK_EVENT_DONE]), 1 + turns);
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

static bool is_connecting(const redlock_client *client, size_t node)
{
    redlock_node_health health[N];

    return redlock_health(client, health, N) > node &&
           health[node].state == REDLOCK_NODE_CONNECTING;
}

/* Acquire a lock while the third node refuses connections. If the requests and a reconnect leave in
 * the same turn, stall the loop beyond the node timeout and return true. */
static bool acquire_behind_a_stop(void)
{
    enum {
        TIMEOUT_MS = 1000
    };
    int refusals = 0;
    redlock_options client_options;
    redlock_client *client = NULL;
    struct lock_request request = lock_request(30000, 0);
    redlock_lock *lock = NULL;
    redlock_stats stats = {.size = sizeof stats};
    bool met = false;

    redlock_options_init(&client_options);
    client_options.nodes = servers_uris();
    client_options.node_count = 3;
    client_options.external_loop = 1;
    client_options.node_timeout_ms = TIMEOUT_MS;
    client_options.log = count_refusals;
    client_options.log_context = &refusals;
    ck_assert_int_eq(redlock_client_new(NULL, &client_options, &client, NULL), 0);
    while (refusals < 2 || count_ready(client) < 2)
        turn(client);
    while (redlock_next_timeout_ms(client) != 0) /* until it is tried again */
        (void)poll(NULL, 0, 1);
    ck_assert_int_eq(
        redlock_start_acquire(client, "job", request.ttl_ms, &request.options, &lock, NULL), 0);
    ck_assert_int_eq(redlock_process(client), 0);
    ck_assert_int_eq(redlock_stats_get(client, &stats), 0);
    if (stats.attempts == 1 && is_connecting(client, 2)) {
        AWAIT(servers_with_key("job") == 2); /* Both replies have been sent. */
        (void)poll(NULL, 0, TIMEOUT_MS + 10);
        turn(client);
        met = true;
    }
    ck_assert_int_eq(finish(client, lock), 0);
    ck_assert_int_eq(release_async(client, lock), 0);
    redlock_client_free(client);
    return met;
}

/* Answers that lie in their sockets count, although their time is over, also where something else
 * is found in the same turn. */
START_TEST(test_answers_count_that_came_while_it_was_stopped)
{
    int64_t give_up_ms = servers_now_ms() + 30000;

    servers_kill(2);
    while (!acquire_behind_a_stop())
        ck_assert_int_lt(servers_now_ms(), give_up_ms);
}
END_TEST

static void *run_cancel(void *argument)
{
    (void)poll(NULL, 0, 20);
    redlock_cancel(argument);
    return NULL;
}

/* From another thread; the loop sleeps without a time limit of its own. */
START_TEST(test_cancel_wakes_an_external_loop)
{
    redlock_client *client = new_client(1);
    struct lock_request plain = lock_request(60000, 0);
    struct lock_request patient = lock_request(60000, REDLOCK_WAIT_FOREVER);
    redlock_lock *lock = NULL, *second = NULL;
    redlock_cancel_handle *cancel = NULL;
    pthread_t id;

    ck_assert_int_eq(redlock_cancel_new(&cancel), 0);
    patient.options.cancel = cancel;
    ck_assert_int_eq(
        redlock_start_acquire(client, "job", plain.ttl_ms, &plain.options, &lock, NULL), 0);
    ck_assert_int_eq(finish(client, lock), 0);
    ck_assert_int_eq(
        redlock_start_acquire(client, "job", patient.ttl_ms, &patient.options, &second, NULL), 0);
    ck_assert_int_eq(pthread_create(&id, NULL, run_cancel, cancel), 0);
    ck_assert_int_eq(finish(client, second), REDLOCK_CANCELLED);
    (void)pthread_join(id, NULL);
    ck_assert_int_eq(redlock_release(second, NULL), REDLOCK_CANCELLED);
    ck_assert_int_eq(redlock_release(lock, NULL), REDLOCK_PENDING); /* the loop may do the rest */
    for (int i = 0; i < 100 && servers_with_key("job") > 0; i++)
        turn(client);
    ck_assert_int_eq(servers_with_key("job"), 0);
    redlock_client_free(client);
    redlock_cancel_free(cancel);
}
END_TEST

static Suite *threads_suite(void)
{
    Suite *suite = suite_create("threads");
    TCase *crowds = tcase_create("crowds"), *cancels = tcase_create("cancels");
    TCase *events = tcase_create("events"), *loops = tcase_create("loops");

    tcase_add_checked_fixture(crowds, start_five, servers_stop);
    tcase_set_timeout(crowds, 120);
    tcase_add_loop_test(crowds, test_crowd_on_one_name, 0, 5);
    tcase_add_loop_test(crowds, test_crowd_on_many_names, 0, 5);
    tcase_add_loop_test(crowds, test_crowd_on_a_busy_machine, 0, 5);
    tcase_add_test(crowds, test_who_waits_for_long_holds_up_nobody);
    tcase_add_test(crowds, test_crowd_with_failing_servers);
    suite_add_tcase(suite, crowds);
    tcase_add_checked_fixture(cancels, start_five, servers_stop);
    tcase_set_timeout(cancels, 60);
    tcase_add_test(cancels, test_cancel_wakes_waiters);
    tcase_add_test(cancels, test_cancel_is_prompt);
    tcase_add_test(cancels, test_cancelled_release_does_not_wait);
    tcase_add_test(cancels, test_inspect_beside_a_waiter);
    tcase_add_test(cancels, test_cancel_leaves_no_key);
    tcase_add_test(cancels, test_pthread_cancel_is_held_back);
    suite_add_tcase(suite, cancels);
    tcase_add_checked_fixture(events, start_five, servers_stop);
    tcase_set_timeout(events, 60);
    tcase_add_test(events, test_renewal_outlives_the_ttl);
    tcase_add_test(events, test_lost_is_told_by_callback_and_descriptor);
    tcase_add_test(events, test_a_background_thread_that_was_late_sleeps_again);
    tcase_add_test(events, test_release_inside_its_own_callback);
    tcase_add_test(events, test_release_meets_renewal);
    suite_add_tcase(suite, events);
    tcase_add_checked_fixture(loops, start_five, servers_stop);
    tcase_set_timeout(loops, 60);
    tcase_add_test(loops, test_started_operations_with_a_thread);
    tcase_add_test(loops, test_cancelled_start_is_told_at_once);
    tcase_add_test(loops, test_external_loop);
    tcase_add_test(loops, test_a_turn_leaves_nothing_to_do);
    tcase_add_test(loops, test_answers_count_that_came_while_it_was_stopped);
    tcase_add_test(loops, test_cancel_wakes_an_external_loop);
    suite_add_tcase(suite, loops);
    return suite;
}

int main(void)
{
    return test_run_suite(threads_suite());
}
