/*
 * One lock, and several threads that have to do with it at the same time: the caller who gets it,
 * its callbacks, others who extend it or hand it on.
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

#include "locking.h"
#include "redlock.h"
#include "servers.h"
#include "support.h"

enum {
    CALLERS = 64,
    SHORT_TTL_MS = 12,
    HELD = 100,
    TRIES = 100000,
    EXTENDS = 1500,
    DETACHES = 40
};

static redlock_client *client;

/* Without results, which several threads would write. */
static redlock_lock_options plain_options(int64_t ttl_ms, int64_t wait_ms)
{
    redlock_lock_options options;

    redlock_lock_options_init(&options);
    options.ttl_ms = ttl_ms;
    options.wait_ms = wait_ms;
    return options;
}

static void start(void)
{
    redlock_options options;

    servers_start(N);
    options = options_for(servers_uris(), N);
    client = new_client(&options);
}

static void stop(void)
{
    redlock_client_free(client);
    servers_stop();
}

/* ---- a callback and who gets the lock ------------------------------------ */

static void release_if_lost(void *context, redlock_lock *lock, redlock_event event)
{
    (void)context;
    if (event == REDLOCK_EVENT_LOST)
        (void)redlock_release(lock);
}

static void *lose_locks(void *key)
{
    redlock_lock_options options = plain_options(SHORT_TTL_MS, 0);
    redlock_lock *lock;

    options.on_event = release_if_lost;
    for (int held = 0, tries = 0; held < HELD && tries < TRIES; tries++)
        held += redlock_acquire(client, key, strlen(key), &options, &lock) == 0;
    return NULL;
}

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

/* Many locks are lost before those who took them have come back with them. */
START_TEST(test_callbacks_wait_until_the_caller_has_the_lock)
{
    run_callers(lose_locks);
}
END_TEST

struct own_release {
    sem_t released, go_on;
};

static void release_and_stay(void *context, redlock_lock *lock, redlock_event event)
{
    struct own_release *own = context;

    if (event != REDLOCK_EVENT_RENEWED)
        return;
    (void)redlock_release(lock);
    (void)sem_post(&own->released);
    (void)sem_wait(&own->go_on);
}

/* The next handle has the memory of the one that went. */
START_TEST(test_a_callback_that_goes_on_holds_up_no_other_lock)
{
    redlock_lock_options options = plain_options(900, 0);
    static struct own_release own; /* the callback outlives the test */
    redlock_lock *lock;

    (void)sem_init(&own.released, 0, 0);
    (void)sem_init(&own.go_on, 0, 0);
    options.renew = 1;
    options.on_event = release_and_stay;
    options.event_context = &own;
    (void)acquire(client, &options);
    (void)sem_wait(&own.released);
    options.renew = 0;
    ck_assert_int_eq(redlock_acquire(client, "next", 4, &options, &lock), 0);
    ck_assert_int_eq(redlock_release(lock), 0); /* else it waits for ever */
    (void)sem_post(&own.go_on);
}
END_TEST

/* ---- several at one lock -------------------------------------------------- */

static void *wait_for_taken(void *cancel)
{
    redlock_lock_options options = plain_options(5000, REDLOCK_WAIT_FOREVER);
    redlock_lock *lock;

    options.cancel = cancel;
    ck_assert_int_eq(redlock_acquire(client, "taken", 5, &options, &lock), REDLOCK_CANCELLED);
    return NULL;
}

static void *extend_on(void *lock)
{
    for (int extended = 0; extended < EXTENDS;)
        extended += redlock_extend(lock, 0) == 0;
    return NULL;
}

/* While somebody waits for another lock, and reads the answers for all. */
START_TEST(test_each_extend_ends_though_another_follows_at_once)
{
    redlock_lock_options options = plain_options(30000, 0);
    redlock_lock *lock = acquire(client, &options), *taken;
    redlock_cancel_handle *cancel;
    pthread_t waiter, extenders[2];

    ck_assert_int_eq(redlock_cancel_new(&cancel), 0);
    ck_assert_int_eq(redlock_acquire(client, "taken", 5, &options, &taken), 0);
    ck_assert_int_eq(pthread_create(&waiter, NULL, wait_for_taken, cancel), 0);
    for (int i = 0; i < 2; i++)
        ck_assert_int_eq(pthread_create(&extenders[i], NULL, extend_on, lock), 0);
    for (int i = 0; i < 2; i++)
        (void)pthread_join(extenders[i], NULL);
    redlock_cancel(cancel);
    (void)pthread_join(waiter, NULL);
    redlock_cancel_free(cancel);
    ck_assert_int_eq(redlock_release(lock), 0);
    ck_assert_int_eq(redlock_release(taken), 0);
}
END_TEST

static void extend_when_renewed(void *context, redlock_lock *lock, redlock_event event)
{
    (void)context;
    if (event == REDLOCK_EVENT_RENEWED)
        (void)!redlock_extend(lock, 0);
}

static void *detach_when_renewed(void *key)
{
    redlock_lock_options options = plain_options(60, 1000), adopted = plain_options(60, 0);
    char token[REDLOCK_TOKEN_LEN];
    redlock_lock *lock;

    options.renew = 1;
    options.on_event = extend_when_renewed;
    for (int i = 0; i < DETACHES; i++) {
        int rc;

        if (redlock_acquire(client, key, strlen(key), &options, &lock) != 0)
            continue;
        (void)poll(NULL, 0, 15 + i % 10); /* a renewal is due at a third of the ttl */
        while ((rc = redlock_detach(lock, token, sizeof token)) == REDLOCK_ERR_STATE)
            ;
        if (rc != 0 || redlock_adopt(client, key, strlen(key), token, &adopted, &lock) == 0)
            (void)redlock_release(lock);
    }
    return NULL;
}

START_TEST(test_detach_beside_a_callback_that_extends)
{
    run_callers(detach_when_renewed);
}
END_TEST

/* ---- a thread of the application that is stopped --------------------------- */

static int held_up[2]; /* a pipe: until somebody writes */

static void hold_up(int number)
{
    char byte;

    (void)number;
    (void)!read(held_up[0], &byte, 1);
}

static void count_event(void *context, redlock_lock *lock, redlock_event event)
{
    atomic_int *events = context;

    (void)lock;
    atomic_fetch_add(&events[event], 1);
}

/* It reads the answers for all others, until a signal handler holds it up. */
START_TEST(test_a_waiter_that_is_held_up_costs_others_no_lock)
{
    static atomic_int events[REDLOCK_EVENT_SHORTENED + 1];
    struct sigaction action = {.sa_handler = hold_up}, usual;
    redlock_lock_options options = plain_options(30000, 0);
    redlock_cancel_handle *cancel;
    redlock_lock *taken, *renewed, *other;
    pthread_t waiter;
    int before;

    ck_assert_int_eq(pipe(held_up), 0);
    (void)sigaction(SIGUSR1, &action, &usual);
    ck_assert_int_eq(redlock_cancel_new(&cancel), 0);
    ck_assert_int_eq(redlock_acquire(client, "taken", 5, &options, &taken), 0);
    options = plain_options(1500, 0);
    options.renew = 1;
    options.on_event = count_event;
    options.event_context = events;
    renewed = acquire(client, &options);
    ck_assert_int_eq(pthread_create(&waiter, NULL, wait_for_taken, cancel), 0);
    AWAIT(atomic_load(&events[REDLOCK_EVENT_RENEWED]) >= 3); /* it has waited for long by then */
    (void)pthread_kill(waiter, SIGUSR1);
    before = atomic_load(&events[REDLOCK_EVENT_RENEWED]);
    ck_assert_int_eq(redlock_acquire(client, "other", 5, NULL, &other), 0);
    ck_assert_int_eq(redlock_release(other), 0);
    AWAIT(atomic_load(&events[REDLOCK_EVENT_RENEWED]) >= before + 4); /* longer than the ttl */
    ck_assert_int_eq(atomic_load(&events[REDLOCK_EVENT_LOST]), 0);
    ck_assert_int_eq(write(held_up[1], "x", 1), 1);
    redlock_cancel(cancel);
    (void)pthread_join(waiter, NULL);
    redlock_cancel_free(cancel);
    ck_assert_int_eq(redlock_release(renewed), 0);
    ck_assert_int_eq(redlock_release(taken), 0);
    (void)sigaction(SIGUSR1, &usual, NULL);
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

START_TEST(test_a_log_line_is_no_place_to_process)
{
    redlock_options options = options_for(servers_uris(), N);
    char why[256];

    servers_kill(0); /* which is worth a line */
    options.external_loop = 1;
    options.log = process_again;
    ck_assert_int_eq(redlock_client_new(&options, &processed, why, sizeof why), 0);
    AWAIT(redlock_process(processed) == 0 && lines > 0);
    ck_assert_int_eq(refused, lines);
    redlock_client_free(processed);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("callbacks");
    TCase *tcase = tcase_create("callbacks");

    tcase_add_checked_fixture(tcase, start, stop);
    tcase_set_timeout(tcase, 60);
    tcase_add_test(tcase, test_callbacks_wait_until_the_caller_has_the_lock);
    tcase_add_test(tcase, test_a_callback_that_goes_on_holds_up_no_other_lock);
    tcase_add_test(tcase, test_each_extend_ends_though_another_follows_at_once);
    tcase_add_test(tcase, test_detach_beside_a_callback_that_extends);
    tcase_add_test(tcase, test_a_waiter_that_is_held_up_costs_others_no_lock);
    tcase_add_test(tcase, test_a_log_line_is_no_place_to_process);
    suite_add_tcase(suite, tcase);
    return test_run_suite(suite);
}
