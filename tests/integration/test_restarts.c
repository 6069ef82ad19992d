/*
 * Tests of mutual exclusion when nodes restart empty while a lock is held. A negative control
 * shows that the same scenario has two owners without strict mode.
 */
#include <check.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>

#include "locking.h"
#include "proxy.h"
#include "servers.h"
#include "strict_mode.h"
#include "support.h"

/* A thread that tries to acquire "job" every 10 ms while another client holds it. */
struct contender {
    pthread_t thread;
    redlock_options options;
    int64_t ttl_ms;
    bool short_lived; /* a new client for each attempt */
    redlock_lock *held;
    atomic_bool stop;
    atomic_int attempts, acquired, overlaps; /* `overlaps` counts double owners */
    atomic_llong first_ms;                   /* time of the first success */
    int error;                               /* last unexpected error, or 0 */
};

/* Try to acquire "job" once, release it, and update the contender's counters. */
static void attempt_acquire(struct contender *contender, redlock_client *client)
{
    struct lock_request request = lock_request(contender->ttl_ms, 0);
    redlock_lock *lock = NULL;
    int rc;

    rc = redlock_acquire(client, "job", request.ttl_ms, &request.options, &lock, test_error());
    if (rc == 0) {
        /* Our lock was acquired before the first check, so both were held at that moment. */
        contender->overlaps += redlock_is_held(contender->held) && redlock_is_held(lock);
        if (contender->acquired++ == 0)
            contender->first_ms = library_clock_ms();
        (void)redlock_release(lock, test_error());
    } else if (rc <= REDLOCK_ERR_ARGUMENT) {
        contender->error = rc;
    }
    contender->attempts++;
}

/* Make attempts until `stop` is set. This is the thread's entry point. */
static void *run_contender(void *argument)
{
    struct contender *contender = argument;
    redlock_client *client = NULL;

    while (!contender->stop) {
        if (client == NULL && redlock_client_new(join_uris(servers_uris(), N), &contender->options,
                                                 &client, NULL) != 0)
            break;
        attempt_acquire(contender, client);
        if (contender->short_lived) {
            redlock_client_free(client);
            client = NULL;
        }
        (void)poll(NULL, 0, 10);
    }
    redlock_client_free(client);
    return NULL;
}

/* Wait for `count` more attempts. Each has its own timeout, so their rate does not matter. */
static void await_attempts(const struct contender *contender, int count)
{
    int first = contender->attempts;

    for (int i = 0; i < count; i++)
        AWAIT(contender->attempts > first + i);
}

/* Start competing for the lock `held`, and wait for the first two attempts. */
static void start_contender(struct contender *contender, redlock_lock *held)
{
    contender->held = held;
    ck_assert_int_eq(pthread_create(&contender->thread, NULL, run_contender, contender), 0);
    await_attempts(contender, 2);
}

/* Join the thread and assert that it saw no unexpected error. */
static void stop_contender(struct contender *contender)
{
    contender->stop = true;
    ck_assert_int_eq(pthread_join(contender->thread, NULL), 0);
    ck_assert_msg(contender->error == 0, "%s", redlock_strerror(contender->error));
}

enum {
    SHORT_TTL_MS = MAX_TTL_MS / 4
};

static const struct contest {
    int64_t contender_ttl_ms;
    bool short_lived;
} contests[] = {
    {MAX_TTL_MS, false}, {MAX_TTL_MS, true}, {SHORT_TTL_MS, false}, {SHORT_TTL_MS, true}};

enum {
    CONTESTS = (int)(sizeof contests / sizeof contests[0])
};

/* Return a contender, not yet started, with the parameters of `contest`. */
static struct contender make_contender(const struct contest *contest)
{
    return (struct contender){.options = strict_options(MAX_TTL_MS),
                              .ttl_ms = contest->contender_ttl_ms,
                              .short_lived = contest->short_lived};
}

/* The lock is lost at once, but no other client acquires before the quarantine ends. */
START_TEST(test_three_restarts_end_the_lease)
{
    const struct contest *contest = &contests[_i];
    struct contender contender = make_contender(contest);
    redlock_client *client;
    redlock_lock *lock;
    int64_t first_ms;

    servers_skip_quarantine(N);
    client = new_strict_client();
    lock = hold_five(client);
    start_contender(&contender, lock);
    first_ms = library_clock_ms();
    for (int i = 0; i < 3; i++)
        crash_and_restart(i);
    for (int i = 0; i < 3; i++)
        await_quarantine_start(client, i);
    AWAIT(!redlock_is_held(lock));
    skip_time(first_ms + QUARANTINE_MS - UNSKIPPED_MS - library_clock_ms());
    AWAIT(contender.acquired > 0);
    stop_contender(&contender);
    ck_assert_int_eq(contender.overlaps, 0);
    ck_assert_int_ge(contender.first_ms - first_ms, QUARANTINE_MS);
    ck_assert_int_eq(redlock_release(lock, test_error()), REDLOCK_LOST);
    redlock_client_free(client);
}
END_TEST

/* The scenario that requires the quarantine. A lock is held on three nodes and one of them
 * restarts empty, so three nodes are free. The owner is partitioned from that node and cannot
 * notice. */
struct scenario {
    struct proxy *proxy;
    redlock_client *client;
    redlock_lock *lock;
};

/* Acquire on three nodes, start the contender, then partition node 0 and restart it. A
 * `max_ttl_ms` of 0 selects standard mode. */
static void begin_scenario(struct scenario *scenario, struct contender *contender,
                           int64_t max_ttl_ms)
{
    const char *uris[N] = {NULL};
    redlock_options options = strict_options(max_ttl_ms);

    if (max_ttl_ms != 0)
        servers_skip_quarantine(N);
    contender->options.max_ttl_ms = max_ttl_ms;
    scenario->proxy = proxy_new(servers_port(0));
    uris[0] = proxy_uri(scenario->proxy);
    for (int i = 1; i < N; i++)
        uris[i] = servers_uri(i);
    scenario->client = new_client(uris, N, &options);
    scenario->lock = hold_three(scenario->client);
    start_contender(contender, scenario->lock);
    ck_assert_int_eq(contender->acquired, 0);
    proxy_refuse(scenario->proxy, 1);
    crash_and_restart(0);
}

/* Stop the contender and free the owner and its proxy. */
static void end_scenario(struct scenario *scenario, struct contender *contender)
{
    stop_contender(contender);
    proxy_refuse(scenario->proxy, 0);
    (void)redlock_release(scenario->lock, test_error());
    redlock_client_free(scenario->client);
    proxy_free(scenario->proxy);
}

START_TEST(test_no_overlap_when_the_quarantine_ends)
{
    struct contender contender = make_contender(&contests[_i]);
    redlock_options options = strict_options(MAX_TTL_MS);
    redlock_client *watcher;
    struct scenario scenario;

    begin_scenario(&scenario, &contender, MAX_TTL_MS);
    watcher = new_client(servers_uris(), N, &options);
    await_quarantine_start(watcher, 0);
    await_attempts(&contender, 10);
    ck_assert_int_eq(contender.acquired, 0);
    skip_time(redlock_remaining_ms(scenario.lock) - UNSKIPPED_MS);
    AWAIT(contender.acquired > 0);
    skip_time(QUARANTINE_MS); /* It outlasts the lock by however long the restart took. */
    AWAIT(all_can_vote(watcher));
    end_scenario(&scenario, &contender);
    ck_assert_int_eq(contender.overlaps, 0);
    redlock_client_free(watcher);
}
END_TEST

/* Negative control: standard mode does not protect a lock while every node is young. */
START_TEST(test_standard_mode_on_new_nodes_has_two_holders)
{
    struct contender contender = make_contender(&contests[_i]);
    struct scenario scenario;

    begin_scenario(&scenario, &contender, 0);
    AWAIT(contender.overlaps > 0);
    end_scenario(&scenario, &contender);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("restarts");
    TCase *restarts = test_add_case(suite, "restarts", start_with_clocks, servers_stop);

    tcase_add_loop_test(restarts, test_three_restarts_end_the_lease, 0, CONTESTS);
    tcase_add_loop_test(restarts, test_no_overlap_when_the_quarantine_ends, 0, CONTESTS);
    tcase_add_loop_test(restarts, test_standard_mode_on_new_nodes_has_two_holders, 0, 2);
    return test_run_suite(suite);
}
