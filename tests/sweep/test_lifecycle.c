/*
 * Fails each allocation and each system call in turn while a client is created, used and freed.
 * Every call must succeed or report the injected cause, and no memory or descriptor may remain.
 * Most setups have one node, so that no quorum can hide a failure.
 */
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "inject.h"
#include "locking.h"
#include "redlock.h"
#include "redlock_admin.h"
#include "redlock_monitor.h"
#include "servers.h"
#include "support.h"
#include "tls_servers.h"

enum {
    TTL_MS = 600000,
    TIMEOUT_MS = 10000,
    RENEWED_TTL_MS = 24000, /* skipping to a renewal must not time out a pending request */
    WAIT_CONNECT_TIMEOUT_MS = 2000,
    OPENSSL_PERMANENT_BLOCKS = 1, /* OpenSSL 3.0 keeps one block, even without libredlock */
    PAUSE_US = 500,
    OPENSSL_SAMPLE_STEP = 151,
    SERVER_PAUSE_US = 8000, /* each check of the server opens a connection */
    HANG_S = 60,
    POLL_MS = 20,
    PERMITS = 2,
    MAX_DESCRIPTOR = 128
};

enum setup {
    SETUP_STANDARD,      /* blocking calls, and a host name */
    SETUP_EXTERNAL_LOOP, /* asynchronous calls, and new credentials */
    SETUP_FENCED,        /* strict mode, a fencing token and a callback */
    SETUP_HANDOVER,      /* several keys, detach and import, listing and a forced release */
    SETUP_PERMIT,        /* the last free permit of a semaphore, without a wait */
    SETUP_SENTINEL,      /* like SETUP_STANDARD, with a primary that a Sentinel names */
    SETUP_TLS,           /* a server that asks for an optional client certificate */
    SETUP_RENEWAL,       /* automatic renewal, and an event descriptor */
    SETUP_WAITING,       /* a second client that polls and blocks, and a cancel handle */
    SETUP_PERMIT_WAIT,   /* like SETUP_WAITING, for a permit */
    SETUP_REPLICA,       /* the replicas option */
    SETUP_QUORUM,        /* like SETUP_FENCED, with three nodes */
    SETUP_COUNT
};

/* A failure without a `mention` must not cause an error. */
static const struct injection injections[] = {
    {"malloc", ENOMEM, false, "memory"},
    {"malloc", ENOMEM, true, "memory"},
    {"mmap64", ENOMEM, false, "memory"},
    {"madvise", EINVAL, false, NULL},
    {"getentropy", EPERM, false, "not permitted"},
    {"pthread_create", EAGAIN, false, "thread"},
    {"pthread_sigmask", EINVAL, false, "thread"},
    {"pipe2", EMFILE, false, "too many open files"},
    {"epoll_create1", EMFILE, false, "too many open files"},
    {"epoll_ctl", ENOMEM, false, "memory"},
    {"ppoll", EINTR, false, NULL},
    {"ppoll", ENOMEM, false, NULL},
    {"poll", ENOMEM, false, NULL},
    {"nanosleep", EINTR, false, NULL},
    {"syscall", EINTR, false, NULL},
    {"sysconf", EINVAL, false, NULL},
    {"getaddrinfo", ENOMEM, false, "memory"},
    {"socket", EMFILE, true, "too many open files"},
    {"connect", ENETUNREACH, true, "network unreachable"},
    {"getsockname", ENOBUFS, false, NULL},
    {"getpeername", ENOBUFS, false, NULL},
    {"setsockopt", ENOPROTOOPT, false, NULL},
    {"getsockopt", ENOBUFS, true, "buffer space"},
    {"send", EINTR, false, NULL},
    {"send", EAGAIN, false, NULL},
    {"send", ENOBUFS, false, "buffer space"},
    {"recv", EINTR, false, NULL},
    {"recv", ENOMEM, false, "memory"},
    {"write", EINTR, false, NULL},
    {"read", EINTR, false, NULL},
    {"shutdown", ENOTCONN, false, NULL},
    {"close", EINTR, false, NULL},
};

struct lifecycle {
    enum setup setup;
    int node_count;
    bool is_brief; /* only single failures, and only once a client is connected */
    char uri[128], key[32], second_key[32];
    int listed_locks;
    bool was_refused;            /* an acquire found no free permit */
    _Atomic redlock_event event; /* the latest one */
    redlock_options options;
    redlock_error error; /* of the first call that failed */
};

static char description[128]; /* of the current run */

/* ---- uses of a client --------------------------------------------------- */

static void store_event(void *context, redlock_lock *lock, redlock_event event)
{
    struct lifecycle *run = context;

    (void)lock;
    run->event = event;
}

/* Store the result of a function that has no error argument. Return true if it succeeded. */
static bool report_code(struct lifecycle *run, int rc)
{
    run->error.code = rc;
    (void)snprintf(run->error.message, sizeof run->error.message, "%s", redlock_strerror(rc));
    return rc == REDLOCK_OK;
}

static bool create_client(struct lifecycle *run, redlock_client **client)
{
    inject_pause(run->is_brief);

    bool created = redlock_client_new(run->uri, &run->options, client, &run->error) == REDLOCK_OK;

    while (created && run->is_brief && count_ready_nodes(*client) < (size_t)run->node_count)
        (void)usleep(PAUSE_US);
    inject_pause(false);
    return created;
}

static bool has_waiter(const struct lifecycle *run)
{
    return run->setup == SETUP_WAITING || run->setup == SETUP_PERMIT_WAIT;
}

static bool uses_permits(const struct lifecycle *run)
{
    return run->setup == SETUP_PERMIT || run->setup == SETUP_PERMIT_WAIT;
}

/* Acquire the run's lock, or the one permit of its semaphore that prepare_run() left free. */
static int acquire_one(redlock_client *client, const struct lifecycle *run,
                       redlock_lock_options options, redlock_lock **lock, redlock_error *error)
{
    options.permits = uses_permits(run) ? PERMITS : 0;
    return redlock_acquire(client, run->key, TTL_MS, &options, lock, error);
}

static int run_loop_until_done(redlock_client *client, const redlock_lock *lock,
                               redlock_error *error)
{
    while (redlock_poll_result(lock, error) == REDLOCK_PENDING) {
        struct pollfd fd = {.fd = redlock_fd(client), .events = POLLIN};

        (void)poll(&fd, 1, redlock_next_timeout_ms(client));
        (void)redlock_process(client);
    }
    return error->code;
}

static void use_lock_in_loop(redlock_client *client, struct lifecycle *run)
{
    redlock_error *error = &run->error;
    redlock_lock *lock;

    if (redlock_set_credentials(client, 0, "default", "any", error) != REDLOCK_OK ||
        redlock_start_acquire(client, run->key, TTL_MS, NULL, &lock, error) != REDLOCK_OK)
        return;
    if (run_loop_until_done(client, lock, error) == REDLOCK_OK &&
        redlock_start_extend(lock, 0, error) == REDLOCK_OK)
        (void)run_loop_until_done(client, lock, error);
    (void)redlock_release(lock, NULL);
}

static void use_lock(redlock_client *client, struct lifecycle *run)
{
    redlock_lock_options options = {0};
    redlock_lock *lock;

    if (run->options.max_ttl_ms != 0) {
        options.fence = 1;
        options.on_event = store_event;
        options.event_context = run;
    }
    if (redlock_acquire(client, run->key, TTL_MS, &options, &lock, &run->error) != REDLOCK_OK)
        return;

    bool extended = redlock_extend(lock, 0, &run->error) == REDLOCK_OK;

    (void)redlock_release(lock, extended ? &run->error : NULL);
}

/* The second acquire finds no free permit, so it probes whichever permit it tries first. */
static void exhaust_permits(redlock_client *client, struct lifecycle *run)
{
    redlock_lock *lock, *second;

    if (acquire_one(client, run, (redlock_lock_options){0}, &lock, &run->error) != REDLOCK_OK)
        return;

    int rc = acquire_one(client, run, (redlock_lock_options){0}, &second, &run->error);

    run->was_refused = rc == REDLOCK_BUSY;
    (void)redlock_release(lock, run->was_refused ? &run->error : NULL);
}

static void count_lock(void *context, const char *key, size_t key_len,
                       const redlock_inspection *lock)
{
    struct lifecycle *run = context;

    (void)key;
    (void)key_len;
    run->listed_locks += lock->state == REDLOCK_LOCK_HELD;
}

/* Each call depends on the server state that the previous one reported, which exposes a false
 * success. */
static void hand_over_lock(redlock_client *client, struct lifecycle *run)
{
    const char *keys[] = {run->second_key, run->key};
    redlock_error *error = &run->error;
    redlock_lock *locks[2], *imported;
    char ticket[REDLOCK_TICKET_LEN];
    bool detached;

    run->listed_locks = 0;
    if (redlock_acquire_all(client, keys, 2, TTL_MS, NULL, locks, error) != REDLOCK_OK)
        return;
    detached = redlock_detach(locks[1], ticket, sizeof ticket, error) == REDLOCK_OK;
    if (detached &&
        redlock_import(client, run->key, ticket, NULL, &imported, error) == REDLOCK_OK) {
        if (redlock_extend(imported, 0, error) == REDLOCK_OK &&
            redlock_verify(imported, error) == REDLOCK_OK &&
            redlock_list(client, run->key, count_lock, run, NULL, 0, error) == REDLOCK_OK)
            error->code = redlock_force_release(client, run->key, 0, NULL, NULL, NULL, 0, error);
        (void)redlock_release(imported, NULL);
    }
    (void)redlock_release_all(locks, detached ? 1 : 2, NULL);
}

/* Skip `ms` to the next renewal, and return true if it succeeds. */
static bool await_renewal(const redlock_lock *lock, struct lifecycle *run, int64_t ms)
{
    run->event = REDLOCK_EVENT_NONE;
    inject_skip_time(ms);
    while (run->event == REDLOCK_EVENT_NONE) {
        /* This call runs the timers. The background thread may take a second to see the skip. */
        (void)redlock_node_results(lock, NULL, 0);
        (void)usleep(PAUSE_US);
    }
    return run->event == REDLOCK_EVENT_RENEWED;
}

/* A failed renewal must report its cause, and the next one must succeed unless that persists. */
static void renew_lock(redlock_client *client, struct lifecycle *run)
{
    redlock_error *error = &run->error;
    redlock_lock_options options = {0};
    redlock_node_result node;
    redlock_lock *lock;

    options.renew = 1;
    options.on_event = store_event;
    options.event_context = run;
    if (redlock_acquire(client, run->key, RENEWED_TTL_MS, &options, &lock, error) != REDLOCK_OK)
        return;
    (void)redlock_event_fd(lock); /* A failure must not affect the lock. */
    if (!await_renewal(lock, run, RENEWED_TTL_MS / 3)) {
        (void)redlock_node_results(lock, &node, 1);
        (void)snprintf(error->message, sizeof error->message, "renewal: %s", node.text);
        error->code = inject_is_persisting() || await_renewal(lock, run, RENEWED_TTL_MS / 10)
                          ? REDLOCK_NO_QUORUM
                          : REDLOCK_LOST;
    }
    (void)redlock_release(lock, error->code == REDLOCK_OK ? error : NULL);
}

/* Return true if a waiter is blocked in BLPOP and has polled since the counts were reset. */
static bool has_blocked_and_polled(const struct lifecycle *run)
{
    const char *info = servers_command(0, "INFO", "clients", "commandstats", NULL);

    if (strstr(info, "blocked_clients:1") == NULL)
        return false;
    if (uses_permits(run))
        return strstr(info, "cmdstat_mget") != NULL;
    return strstr(info, "cmdstat_pttl") != NULL &&
           strstr(info, "cmdstat_pttl:calls=1,") == NULL; /* the first follows the attempt */
}

struct waiter {
    const struct lifecycle *run;
    redlock_client *client;
    redlock_lock_options options;
    redlock_error error;
    atomic_bool done;
};

static void *run_waiter(void *context)
{
    struct waiter *waiter = context;
    redlock_lock *lock;

    if (acquire_one(waiter->client, waiter->run, waiter->options, &lock, &waiter->error) ==
        REDLOCK_OK)
        (void)redlock_release(lock, &waiter->error);
    waiter->done = true;
    return NULL;
}

/* Release the lock once the waiter has blocked. Cancel the wait if it can no longer succeed. */
static void release_to_waiter(redlock_lock *held, struct waiter *waiter, struct lifecycle *run)
{
    redlock_inspection inspection;
    pthread_t thread;

    inject_exempt_thread(true);
    ck_assert_int_eq(pthread_create(&thread, NULL, run_waiter, waiter), 0);
    while (!waiter->done && !inject_is_persisting() && !has_blocked_and_polled(run))
        (void)usleep(SERVER_PAUSE_US);
    inject_exempt_thread(false);
    /* The waiter's thread polls the sockets, so this call sleeps on a semaphore. */
    bool released = redlock_inspect(waiter->client, run->key, 0, &inspection, NULL, 0,
                                    &run->error) == REDLOCK_OK &&
                    redlock_release(held, &run->error) == REDLOCK_OK;

    while (released && !waiter->done && !inject_is_persisting())
        (void)usleep(PAUSE_US);
    redlock_cancel(waiter->options.cancel);
    (void)pthread_join(thread, NULL);
    if (released)
        run->error = waiter->error;
}

static void wait_for_lock(redlock_client *owner, struct lifecycle *run)
{
    struct waiter waiter = {.run = run,
                            .options = {.wait_ms = REDLOCK_WAIT_FOREVER, .poll_ms = POLL_MS}};
    redlock_error *error = &run->error;
    redlock_lock *held;

    if (report_code(run, redlock_cancel_new(&waiter.options.cancel)) &&
        acquire_one(owner, run, (redlock_lock_options){0}, &held, error) == REDLOCK_OK &&
        create_client(run, &waiter.client))
        release_to_waiter(held, &waiter, run);
    redlock_client_free(waiter.client);
    redlock_cancel_free(waiter.options.cancel);
}

/* This runs while failures are injected, so only an exempt thread may use Check or a fixture. */
static void run_lifecycle(struct lifecycle *run)
{
    redlock_client *client;

    if (!create_client(run, &client))
        return;
    if (run->setup == SETUP_EXTERNAL_LOOP)
        use_lock_in_loop(client, run);
    else if (run->setup == SETUP_HANDOVER)
        hand_over_lock(client, run);
    else if (run->setup == SETUP_RENEWAL)
        renew_lock(client, run);
    else if (run->setup == SETUP_PERMIT)
        exhaust_permits(client, run);
    else if (has_waiter(run))
        wait_for_lock(client, run);
    else
        use_lock(client, run);
    redlock_client_free(client);
}

/* ---- servers ------------------------------------------------------------ */

static void start_servers(struct lifecycle *run)
{
    const char *user = run->setup == SETUP_EXTERNAL_LOOP ? "revoked" : "default";
    const char *host = run->setup == SETUP_STANDARD ? "localhost" : "127.0.0.1";

    run->options = (redlock_options){0};
    run->options.node_timeout_ms = TIMEOUT_MS;
    run->options.connect_timeout_ms = TIMEOUT_MS;
    run->options.external_loop = run->setup == SETUP_EXTERNAL_LOOP;
    run->node_count = run->setup == SETUP_QUORUM ? 3 : 1;
    if (run->setup == SETUP_TLS) {
        tls_files_make();
        tls_servers_start(1);
        tls_servers_use(0, "server", "optional");
        run->options.ca_file = tls_file("ca.crt");
        (void)snprintf(run->uri, sizeof run->uri, "%s", tls_uri(0));
        return;
    }
    if (run->setup == SETUP_SENTINEL) {
        servers_start_sentinel(0, 1);
        (void)snprintf(run->uri, sizeof run->uri, "%s", servers_sentinel_uri());
        return;
    }
    servers_start(run->node_count + (run->setup == SETUP_REPLICA));
    for (int i = 0; i < run->node_count; i++)
        (void)snprintf(run->uri + strlen(run->uri), sizeof run->uri - strlen(run->uri),
                       "redis://%s:any@%s:%d ", user, host, servers_port(i));
    if (run->setup == SETUP_REPLICA) {
        servers_replicate(1, 0);
        run->options.replicas = 1;
        run->options.replica_timeout_ms = TIMEOUT_MS;
    }
    if (run->setup == SETUP_FENCED || run->setup == SETUP_QUORUM) {
        run->options.max_ttl_ms = TTL_MS;
        servers_skip_quarantine(run->node_count);
    }
}

/* Return the key of a permit of the run's semaphore. The text is valid until the next call. */
static const char *permit_key(const struct lifecycle *run, int number)
{
    static char key[64];

    (void)snprintf(key, sizeof key, "%s" REDLOCK_PERMIT_INFIX "%d", run->key, number);
    return key;
}

/* Undo the effects of the previous run, and choose new keys. */
static void prepare_run(struct lifecycle *run)
{
    static unsigned key_number;

    (void)snprintf(run->key, sizeof run->key, "key-%u", key_number++);
    (void)snprintf(run->second_key, sizeof run->second_key, "key-%u", key_number++);
    if (uses_permits(run))
        ck_assert_str_eq(servers_command(0, "SET", permit_key(run, 1), "other", NULL), "OK");
    if (has_waiter(run) || uses_permits(run))
        servers_reset_counts();
}

/* ---- checks ------------------------------------------------------------- */

static int count_descriptors(void)
{
    int count = 0;

    for (int fd = 0; fd < MAX_DESCRIPTOR; fd++)
        count += fcntl(fd, F_GETFD) >= 0;
    return count;
}

/* Return the number of leaked blocks. A resolver thread may outlive its client for a moment. */
static long count_leaked_blocks(void)
{
    for (int waited_ms = 0; inject_live_blocks() != 0 && waited_ms < TIMEOUT_MS; waited_ms++)
        (void)poll(NULL, 0, 1);
    return inject_live_blocks();
}

/* Return true if the servers' state confirms that every call succeeded. */
static bool has_succeeded(const struct lifecycle *run)
{
    switch (run->setup) {
    case SETUP_EXTERNAL_LOOP: /* A release in an external loop does not report its result. */
        return true;
    case SETUP_HANDOVER:
        return run->listed_locks == 1 && servers_with_key(run->key) == 0;
    case SETUP_PERMIT:
        return run->was_refused && servers_with_key(permit_key(run, PERMITS)) == 0;
    case SETUP_PERMIT_WAIT:
        return servers_with_key(permit_key(run, PERMITS)) == 0;
    default:
        return servers_with_key(run->key) <= run->node_count / 2;
    }
}

static bool is_accurate(const struct lifecycle *run, const struct injection *injection)
{
    /* OpenSSL reports some failed allocations in a handshake only as an internal or decoding error.
     */
    if (strcmp(injection->function, "CRYPTO_malloc") == 0 && !injection->persistent &&
        run->error.code == REDLOCK_NO_QUORUM)
        return strstr(run->error.message, ": TLS: ") != NULL;
    switch (run->error.code) {
    case REDLOCK_OK:
        return has_succeeded(run);
    case REDLOCK_CANCELLED:
        return has_waiter(run) && injection->persistent;
    case REDLOCK_ERR_MEMORY:
    case REDLOCK_ERR_SYSTEM:
    case REDLOCK_NO_QUORUM:
        return injection->mention != NULL &&
               strcasestr(run->error.message, injection->mention) != NULL;
    default:
        return false;
    }
}

static void report_hang(int signal_number)
{
    (void)signal_number;
    inject_exempt_thread(true);
    ck_abort_msg("%s: the run did not end", description);
}

/* Fail every `step`-th call of one function in turn. Return the number of calls that were failed.
 */
static long sweep_function(struct lifecycle *run, const struct injection *injection, long step)
{
    for (long call = 1;; call += step) {
        int descriptors = count_descriptors();

        (void)snprintf(description, sizeof description, "call %ld of %s failed%s", call,
                       injection->function, injection->persistent ? ", like all later ones" : "");
        (void)signal(SIGALRM, report_hang);
        (void)alarm(HANG_S);
        prepare_run(run);
        inject_start(injection, call);
        run_lifecycle(run);

        bool injected = inject_stop();
        long leaked_blocks = count_leaked_blocks();
        int leaked_descriptors = count_descriptors() - descriptors;

        ck_assert_msg(leaked_blocks == 0 && leaked_descriptors == 0 && is_accurate(run, injection),
                      "%s: leaked %ld blocks and %d descriptors, result %d: %s", description,
                      leaked_blocks, leaked_descriptors, run->error.code, run->error.message);
        if (!injected) {
            ck_assert_int_eq(run->error.code, REDLOCK_OK);
            if (uses_permits(run))
                ck_assert_ptr_nonnull(
                    strstr(servers_command(0, "INFO", "commandstats", NULL), "cmdstat_mget"));
            return (call - 1) / step;
        }
    }
}

static bool is_always_called(const char *function, const struct lifecycle *run)
{
    enum setup setup = run->setup;

    if (strcmp(function, "syscall") == 0)
        return has_waiter(run);
    if (run->is_brief)
        return strcmp(function, "malloc") == 0;
    if (strstr(function, "epoll") != NULL)
        return setup == SETUP_EXTERNAL_LOOP;
    if (strstr(function, "pthread") != NULL)
        return setup != SETUP_EXTERNAL_LOOP;
    if (strcmp(function, "getaddrinfo") == 0)
        return setup == SETUP_STANDARD;
    /* Whether a thread has to be woken through its pipe depends on the scheduler. */
    return strcmp(function, "read") != 0 && strcmp(function, "write") != 0;
}

static enum test_tier lowest_tier(enum setup setup)
{
    if (setup == SETUP_QUORUM)
        return TEST_TIER_FULL;
    return setup >= SETUP_TLS ? TEST_TIER_CI : TEST_TIER_DEFAULT;
}

static bool is_left_to_full_tier(const struct lifecycle *run, const struct injection *injection)
{
    /* The fallback for a failed ppoll() is slow, and is the same in every setup. */
    if (strcmp(injection->function, "poll") == 0 || strcmp(injection->function, "nanosleep") == 0)
        return run->setup != SETUP_STANDARD && test_tier() < TEST_TIER_FULL;
    return run->is_brief && injection->persistent;
}

START_TEST(test_every_failure_is_survived_or_reported)
{
    struct lifecycle run = {.setup = (enum setup)_i};
    long failures = 0;

    REQUIRE_TIER(lowest_tier(run.setup));
    if (run.setup == SETUP_TLS && !REDLOCK__HAS_TLS)
        SKIP("this build has no TLS");
    start_servers(&run);
    run.is_brief = run.setup > SETUP_TLS && test_tier() < TEST_TIER_FULL;
    for (size_t i = 0; i < sizeof injections / sizeof injections[0]; i++) {
        const char *function = injections[i].function;
        /* The library retries a WAIT connection until the connect timeout ends. */
        bool is_slow = run.setup == SETUP_REPLICA && injections[i].persistent;

        if (is_left_to_full_tier(&run, &injections[i]))
            continue;
        run.options.connect_timeout_ms = is_slow ? WAIT_CONNECT_TIMEOUT_MS : TIMEOUT_MS;

        long count = sweep_function(&run, &injections[i], 1);

        /* A thread that is preempted on its way to a futex can find its reply without sleeping. */
        if (count == 0 && strcmp(function, "syscall") == 0 && has_waiter(&run))
            AWAIT((count = sweep_function(&run, &injections[i], 1)) > 0);
        ck_assert_msg(count > 0 || !is_always_called(function, &run),
                      "%s was never called. Wrap the function that replaced it.", function);
        failures += count;
    }
    (void)printf("setup %d: injected %ld failures\n", _i, failures);
}
END_TEST

/* OpenSSL itself leaks and crashes if its one-time initialization fails, so complete that first. */
static void initialize_openssl(struct lifecycle *run)
{
    prepare_run(run);
    run_lifecycle(run);
}

/* A run makes thousands of allocations in OpenSSL, and only the full tier fails each of them. */
START_TEST(test_openssl_out_of_memory_is_survived_or_reported)
{
    const struct injection injection = {"CRYPTO_malloc", ENOMEM, _i % 2 == 1, "memory"};
    struct lifecycle run = {.setup = SETUP_TLS};
    bool has_certificate = _i >= 2;
    long failures;

    REQUIRE_TIER(has_certificate ? TEST_TIER_FULL : TEST_TIER_CI);
    if (!REDLOCK__HAS_TLS)
        SKIP("this build has no TLS");
    ck_assert(inject_into_openssl());
    start_servers(&run);
    if (has_certificate) {
        run.options.cert_file = tls_file("client.crt");
        run.options.key_file = tls_file("client.key");
    }
    initialize_openssl(&run);
    failures =
        sweep_function(&run, &injection, test_tier() == TEST_TIER_FULL ? 1 : OPENSSL_SAMPLE_STEP);
    ck_assert_int_gt(failures, 0);
    ck_assert_int_le(inject_clean_up_openssl(), OPENSSL_PERMANENT_BLOCKS);
    (void)printf("OpenSSL %d: injected %ld failures\n", _i, failures);
}
END_TEST

START_TEST(test_openssl_out_of_memory_skips_no_verification)
{
    static const char *const certificates[] = {"untrusted", "other"};
    static const struct injection injection = {"CRYPTO_malloc", ENOMEM, false, NULL};
    struct lifecycle run = {.setup = SETUP_TLS};
    bool injected = true;

    REQUIRE_TIER(TEST_TIER_FULL);
    if (!REDLOCK__HAS_TLS)
        SKIP("this build has no TLS");
    ck_assert(inject_into_openssl());
    start_servers(&run);
    tls_servers_use(0, certificates[_i], "no");
    initialize_openssl(&run);
    for (long call = 1; injected; call++) {
        inject_start(&injection, call);
        run_lifecycle(&run);
        injected = inject_stop();
        ck_assert_msg(run.error.code != REDLOCK_OK, "call %ld: the certificate was accepted", call);
    }
    ck_assert_ptr_nonnull(strstr(run.error.message, "certificate verify failed"));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("lifecycle");
    TCase *tcase = test_add_case(suite, "sweep", NULL, servers_stop);

    tcase_set_timeout(tcase, 1800);
    tcase_add_loop_test(tcase, test_every_failure_is_survived_or_reported, 0, SETUP_COUNT);
    tcase_add_loop_test(tcase, test_openssl_out_of_memory_is_survived_or_reported, 0, 4);
    tcase_add_loop_test(tcase, test_openssl_out_of_memory_skips_no_verification, 0, 2);
    return test_run_suite(suite);
}
