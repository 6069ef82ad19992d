/*
 * Fails each allocation and each system call in turn while a client is created, acquires, extends
 * and releases a lock, and is freed. Every call must succeed or report the injected cause, and no
 * memory or descriptor may remain. With one node, no quorum can hide a failure.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>

#include "inject.h"
#include "redlock.h"
#include "redlock_admin.h"
#include "servers.h"
#include "support.h"
#include "tls_servers.h"

enum {
    TTL_MS = 600000,
    TIMEOUT_MS = 10000,
    MAX_DESCRIPTOR = 128
};

enum setup {
    SETUP_STANDARD,      /* blocking calls, and a host name */
    SETUP_EXTERNAL_LOOP, /* asynchronous calls */
    SETUP_FENCED,        /* strict mode, a fencing token and a callback */
    SETUP_HANDOVER,      /* several keys, export and import, listing and a forced release */
    SETUP_TLS,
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
    char uri[64], key[32], second_key[32];
    int listed_locks;
    redlock_options options;
    redlock_error error; /* of the first call that failed */
};

static void ignore_event(void *context, redlock_lock *lock, redlock_event event)
{
    (void)context;
    (void)lock;
    (void)event;
}

static int run_loop_until_done(redlock_client *client, const redlock_lock *lock,
                               redlock_error *error)
{
    while (redlock_poll_result(lock, error) == REDLOCK_PENDING) {
        struct pollfd fd = {.fd = redlock_fd(client), .events = POLLIN};

        (void)poll(&fd, 1, (int)redlock_next_timeout_ms(client));
        (void)redlock_process(client);
    }
    return error->code;
}

static void use_lock_in_loop(redlock_client *client, struct lifecycle *run)
{
    redlock_error *error = &run->error;
    redlock_lock *lock;

    if (redlock_start_acquire(client, run->key, TTL_MS, NULL, &lock, error) != REDLOCK_OK)
        return;
    if (run_loop_until_done(client, lock, error) == REDLOCK_OK &&
        redlock_start_extend(lock, 0, error) == REDLOCK_OK)
        (void)run_loop_until_done(client, lock, error);
    (void)redlock_release(lock, NULL);
}

static void use_lock(redlock_client *client, struct lifecycle *run)
{
    redlock_lock_options options;
    redlock_lock *lock;

    redlock_lock_options_init(&options);
    if (run->setup == SETUP_FENCED) {
        options.fence = 1;
        options.on_event = ignore_event;
    }
    if (redlock_acquire(client, run->key, TTL_MS, &options, &lock, &run->error) != REDLOCK_OK)
        return;

    bool extended = redlock_extend(lock, 0, &run->error) == REDLOCK_OK;

    (void)redlock_release(lock, extended ? &run->error : NULL);
}

static void count_lock(void *context, const char *key, size_t key_len,
                       const redlock_inspection *lock)
{
    struct lifecycle *run = context;

    (void)key;
    (void)key_len;
    run->listed_locks += lock->holder == REDLOCK_HOLDER_ONE;
}

/* Each call depends on the server state that the previous one reported, which exposes a false
 * success. */
static void hand_over_lock(redlock_client *client, struct lifecycle *run)
{
    const char *keys[] = {run->key, run->second_key};
    redlock_error *error = &run->error;
    redlock_lock *locks[2], *imported;
    char token[REDLOCK_TOKEN_LEN];

    run->listed_locks = 0;
    if (redlock_acquire_all(client, keys, 2, TTL_MS, NULL, locks, error) != REDLOCK_OK)
        return;
    if (redlock_export(locks[0], token, sizeof token, error) == REDLOCK_OK &&
        redlock_import(client, run->key, token, NULL, &imported, error) == REDLOCK_OK) {
        if (redlock_extend(imported, 0, error) == REDLOCK_OK &&
            redlock_verify(imported, error) == REDLOCK_OK &&
            redlock_list(client, run->key, count_lock, run, error) == REDLOCK_OK)
            error->code = redlock_force_release(client, run->key, 0, NULL, NULL, error);
        (void)redlock_release(imported, NULL);
    }
    (void)redlock_release_all(locks, 2, NULL);
}

/* This runs while failures are injected, so it must not use Check or the server fixture. */
static void run_lifecycle(struct lifecycle *run)
{
    redlock_client *client;

    if (redlock_client_new(run->uri, &run->options, &client, &run->error) != REDLOCK_OK)
        return;
    if (run->setup == SETUP_EXTERNAL_LOOP)
        use_lock_in_loop(client, run);
    else if (run->setup == SETUP_HANDOVER)
        hand_over_lock(client, run);
    else
        use_lock(client, run);
    redlock_client_free(client);
}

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

static bool is_accurate(const struct lifecycle *run, const struct injection *injection)
{
    switch (run->error.code) {
    case REDLOCK_OK:
        if (run->setup == SETUP_HANDOVER && run->listed_locks != 1)
            return false;
        /* A release in an external loop does not report its result. */
        return run->setup == SETUP_EXTERNAL_LOOP || servers_with_key(run->key) == 0;
    case REDLOCK_ERR_MEMORY:
    case REDLOCK_ERR_SYSTEM:
    case REDLOCK_NO_QUORUM:
        return injection->mention != NULL &&
               strcasestr(run->error.message, injection->mention) != NULL;
    default:
        return false;
    }
}

/* Fail each call of one function in turn. Return the number of calls that were failed. */
static long sweep_function(struct lifecycle *run, const struct injection *injection)
{
    static unsigned key_number;

    for (long call = 1;; call++) {
        int descriptors = count_descriptors();

        (void)snprintf(run->key, sizeof run->key, "key-%u", key_number++);
        (void)snprintf(run->second_key, sizeof run->second_key, "key-%u", key_number++);
        inject_start(injection, call);
        run_lifecycle(run);

        bool injected = inject_stop();
        long leaked_blocks = count_leaked_blocks();
        int leaked_descriptors = count_descriptors() - descriptors;

        ck_assert_msg(
            leaked_blocks == 0 && leaked_descriptors == 0 && is_accurate(run, injection),
            "call %ld of %s failed%s: leaked %ld blocks and %d descriptors, result %d: %s", call,
            injection->function, injection->persistent ? ", like all later ones" : "",
            leaked_blocks, leaked_descriptors, run->error.code, run->error.message);
        if (!injected) {
            ck_assert_int_eq(run->error.code, REDLOCK_OK);
            return call - 1;
        }
    }
}

static bool is_always_called(const char *function, enum setup setup)
{
    if (strstr(function, "epoll") != NULL)
        return setup == SETUP_EXTERNAL_LOOP;
    if (strstr(function, "pthread") != NULL)
        return setup != SETUP_EXTERNAL_LOOP;
    if (strcmp(function, "getaddrinfo") == 0)
        return setup == SETUP_STANDARD;
    /* Whether a thread has to be woken through its pipe depends on the scheduler. */
    return strcmp(function, "read") != 0 && strcmp(function, "write") != 0;
}

static void initialize_node(const struct lifecycle *run)
{
    redlock_client *client;

    ck_assert_int_eq(redlock_client_new(run->uri, &run->options, &client, NULL), REDLOCK_OK);
    ck_assert_int_eq(redlock_initialize_nodes(client, REDLOCK_NO_LEASES_OUT, NULL, NULL),
                     REDLOCK_OK);
    redlock_client_free(client);
}

static void start_server(struct lifecycle *run)
{
    if (run->setup == SETUP_TLS) {
        tls_files_make();
        tls_servers_start(1);
        run->options.ca_file = tls_file("ca.crt");
        (void)snprintf(run->uri, sizeof run->uri, "%s", tls_uri(0));
        return;
    }
    servers_start(1);
    (void)snprintf(run->uri, sizeof run->uri, "redis://default:any@%s:%d",
                   run->setup == SETUP_STANDARD ? "localhost" : "127.0.0.1", servers_port(0));
    if (run->setup == SETUP_FENCED) {
        run->options.max_ttl_ms = TTL_MS;
        initialize_node(run);
    }
}

START_TEST(test_every_failure_is_survived_or_reported)
{
    struct lifecycle run = {.setup = (enum setup)_i, .error = REDLOCK_ERROR_INIT};
    long failures = 0;

    if (run.setup == SETUP_TLS) {
        REQUIRE_TIER(TEST_TIER_CI);
        if (!redlock_has_tls())
            SKIP("this build has no TLS");
    }
    redlock_options_init(&run.options);
    run.options.node_timeout_ms = TIMEOUT_MS;
    run.options.connect_timeout_ms = TIMEOUT_MS;
    run.options.external_loop = run.setup == SETUP_EXTERNAL_LOOP;
    start_server(&run);
    for (size_t i = 0; i < sizeof injections / sizeof injections[0]; i++) {
        const char *function = injections[i].function;
        long count = sweep_function(&run, &injections[i]);

        ck_assert_msg(count > 0 || !is_always_called(function, run.setup),
                      "%s was never called. Wrap the function that replaced it.", function);
        failures += count;
    }
    (void)printf("setup %d: injected %ld failures\n", _i, failures);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("lifecycle");
    TCase *tcase = tcase_create("sweep");

    tcase_add_checked_fixture(tcase, NULL, servers_stop);
    tcase_set_timeout(tcase, 300);
    tcase_add_loop_test(tcase, test_every_failure_is_survived_or_reported, 0, SETUP_COUNT);
    suite_add_tcase(suite, tcase);
    return test_run_suite(suite);
}
