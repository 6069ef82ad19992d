/*
 * The stack sizes that redlock.h promises. An overflow crashes the test.
 */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include <link.h>
#include <pthread.h>
#include <unistd.h>

#include "locking.h"
#include "servers.h"
#include "support.h"
#include "tls_servers.h"

enum {
    PLAIN_STACK = 32 * 1024,
    TLS_STACK = 64 * 1024,
    GUARD = 1024 * 1024, /* so large that no frame can reach across it */
    ROUNDS = 20
};

struct job {
    redlock_client *client;
    int acquired, extended, released, busy;
};

/* Take locks with and without fencing, and fail to take others. A thread performs I/O itself only
 * if no other thread does, so this takes several rounds. */
static void *run_job(void *context)
{
    struct job *job = context;
    redlock_error error;
    redlock_lock *lock;

    for (int round = 0; round < ROUNDS; round++) {
        redlock_lock_options options = {.wait_ms = LONG_TTL_MS, .fence = round % 2};

        if (redlock_acquire(job->client, "job", LONG_TTL_MS, &options, &lock, &error) != REDLOCK_OK)
            break;
        job->acquired++;
        job->extended += redlock_extend(lock, 0, &error) == REDLOCK_OK;
        job->released += redlock_release(lock, &error) == REDLOCK_OK;
        job->busy +=
            redlock_acquire(job->client, "taken", LONG_TTL_MS, NULL, &lock, &error) == REDLOCK_BUSY;
    }
    return NULL;
}

static int add_thread_locals(struct dl_phdr_info *object, size_t object_size, void *bytes)
{
    (void)object_size;
    for (int i = 0; i < object->dlpi_phnum; i++)
        if (object->dlpi_phdr[i].p_type == PT_TLS)
            *(size_t *)bytes += object->dlpi_phdr[i].p_memsz;
    return 1; /* The program is the first object. */
}

/* Return the size of the fixtures' thread-local variables, which glibc takes from each thread's
 * stack. The library has none. */
static size_t measure_thread_locals(void)
{
    size_t bytes = 0;

    (void)dl_iterate_phdr(add_thread_locals, &bytes);
    return bytes;
}

START_TEST(test_locking_fits_the_promised_stack)
{
    bool tls = _i == 1;
    size_t size = (tls ? TLS_STACK : PLAIN_STACK) + measure_thread_locals();
    redlock_options options = options_with_timeouts(UNREACHED_MS);
    struct job job = {0};
    pthread_attr_t attributes;
    pthread_t thread;

    if (IS_SANITIZED)
        SKIP("sanitizers enlarge the stack frames");
    if ((tls ? TLS_STACK : PLAIN_STACK) < sysconf(_SC_THREAD_STACK_MIN))
        SKIP("this system does not allow so small a stack");
    if (tls && !REDLOCK__HAS_TLS)
        SKIP("the build has no TLS");
    if (tls) {
        tls_files_make();
        tls_servers_start(N);
        options.ca_file = tls_file("ca.crt");
    } else {
        servers_start(N);
    }
    for (int i = 0; i < N; i++)
        (void)servers_command(i, "SET", "taken", "other", NULL);
    job.client = new_client(tls ? tls_uris() : servers_uris(), N, &options);
    ck_assert_int_eq(pthread_attr_init(&attributes), 0);
    ck_assert_int_eq(pthread_attr_setstacksize(&attributes, size), 0);
    ck_assert_int_eq(pthread_attr_setguardsize(&attributes, GUARD), 0);
    ck_assert_int_eq(pthread_create(&thread, &attributes, run_job, &job), 0);
    ck_assert_int_eq(pthread_join(thread, NULL), 0);
    ck_assert_int_eq(job.acquired, ROUNDS);
    ck_assert_int_eq(job.extended, ROUNDS);
    ck_assert_int_eq(job.released, ROUNDS);
    ck_assert_int_eq(job.busy, ROUNDS);
    (void)pthread_attr_destroy(&attributes);
    redlock_client_free(job.client);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("stack");
    TCase *tcase = test_add_case(suite, "stack", NULL, servers_stop);

    tcase_add_loop_test(tcase, test_locking_fits_the_promised_stack, 0, 2);
    return test_run_suite(suite);
}
