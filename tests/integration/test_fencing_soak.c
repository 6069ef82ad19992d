/*
 * Soak test: several clients acquire a fenced lock while nodes crash. No two locks may overlap, and
 * each token must be unique and exceed every token issued before its acquire started.
 *
 * REDLOCK_TEST_FENCED sets the number of acquisitions.
 */
#include <check.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/stats.h"
#include "fenced.h"
#include "locking.h"
#include "servers.h"
#include "support.h"

enum {
    THREADS = 4,
    DEFAULT = 3000,
    UP_ACQUISITIONS = 100, /* acquisitions with all nodes up */
    DOWN_ACQUISITIONS = 20 /* acquisitions with one node down */
};

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static int64_t wanted, *tokens, largest;
static const redlock_lock *latest; /* the last lock that was acquired, until its release */
static size_t count;
static int failed;
static char failure[256];

/* Count a failure, and keep the message of the first one. The caller holds the mutex. */
static void record_failure(const char *reason, int64_t token, int64_t before)
{
    if (failed++ == 0)
        (void)snprintf(failure, sizeof failure, "%s: %lld after %lld", reason, (long long)token,
                       (long long)before);
}

/* Return the number of acquisitions so far. After a failure, returns the target to end the run. */
static size_t get_progress(void)
{
    size_t so_far;

    (void)pthread_mutex_lock(&mutex);
    so_far = failed ? (size_t)wanted : count;
    (void)pthread_mutex_unlock(&mutex);
    return so_far;
}

/* Record the lock's token. It must exceed `before`, and a resource must accept it while the lock
 * has ample validity left. */
static void record_token(const redlock_lock *lock, int64_t before)
{
    int64_t token = redlock_fencing_token(lock);

    (void)pthread_mutex_lock(&mutex);
    if (token <= before)
        record_failure("a token did not increase", token, before);
    if (token < largest && redlock_remaining_ms(lock) > FENCED_TTL_MS / 2)
        record_failure("an owner was refused", token, largest);
    if (latest != NULL && redlock_is_held(latest) && redlock_is_held(lock))
        record_failure("two locks were held at once", token, redlock_fencing_token(latest));
    latest = lock;
    largest = token > largest ? token : largest;
    if (count < (size_t)wanted)
        tokens[count++] = token;
    (void)pthread_mutex_unlock(&mutex);
}

static void release_lock(redlock_lock *lock)
{
    (void)pthread_mutex_lock(&mutex);
    if (latest == lock)
        latest = NULL;
    (void)pthread_mutex_unlock(&mutex);
    (void)redlock_release(lock, test_error());
}

struct worker {
    pthread_t thread;
    redlock_client *client;
    atomic_bool stop;
};

static void *run_worker(void *context)
{
    struct worker *worker = context;
    struct lock_request request = fenced_options(10000);

    request.options.poll_ms = 5;
    while (!worker->stop) {
        redlock_lock *lock = NULL;
        int64_t before;
        int rc;

        (void)pthread_mutex_lock(&mutex);
        before = largest;
        (void)pthread_mutex_unlock(&mutex);
        rc = redlock_acquire(worker->client, "job", request.ttl_ms, &request.options, &lock,
                             test_error());
        if (rc != 0)
            continue; /* this test does not check availability */
        record_token(lock, before);
        release_lock(lock);
    }
    return NULL;
}

/* Start a thread that competes for the lock. It takes over `client`. */
static void start_worker(struct worker *worker, redlock_client *client)
{
    *worker = (struct worker){.client = client};
    ck_assert_int_eq(pthread_create(&worker->thread, NULL, run_worker, worker), 0);
}

static void stop_worker(struct worker *worker)
{
    worker->stop = true;
    (void)pthread_join(worker->thread, NULL);
    redlock_client_free(worker->client);
}

static void set_up(void)
{
    tokens = calloc((size_t)wanted, sizeof *tokens);
    ck_assert_ptr_nonnull(tokens);
    count = 0;
    largest = 0;
}

static void check_tokens(void)
{
    servers_stop();
    ck_assert_msg(failed == 0, "%d times, first %s", failed, failure);
    stats_sort(tokens, count);
    for (size_t i = 1; i < count; i++)
        ck_assert_msg(tokens[i] > tokens[i - 1], "%lld twice", (long long)tokens[i]);
    free(tokens);
}

static void await_more(size_t more)
{
    size_t from = get_progress();
    int64_t give_up_ms = servers_now_ms() + 60000;

    while (get_progress() < from + more && get_progress() < (size_t)wanted) {
        ck_assert_msg(servers_now_ms() < give_up_ms, "stalled after %zu acquisitions",
                      get_progress());
        (void)poll(NULL, 0, 1);
    }
}

START_TEST(test_tokens_increase_while_nodes_crash)
{
    struct worker workers[THREADS];
    unsigned seed = 1;
    int crashes = 0;

    servers_start_durable(N);
    for (int i = 0; i < THREADS; i++)
        start_worker(&workers[i], fenced_client(servers_uris(), N));
    for (; get_progress() < (size_t)wanted; crashes++) {
        int victim = rand_r(&seed) % N;

        await_more(UP_ACQUISITIONS);
        servers_kill(victim);
        await_more(DOWN_ACQUISITIONS);
        servers_restart(victim);
    }
    for (int i = 0; i < THREADS; i++)
        stop_worker(&workers[i]);
    ck_assert(failed > 0 || crashes > wanted / (UP_ACQUISITIONS + DOWN_ACQUISITIONS) / 10);
}
END_TEST

int main(void)
{
    const char *text = getenv("REDLOCK_TEST_FENCED");
    Suite *suite = suite_create("fencing_soak");
    TCase *tcase = test_add_case(suite, "long", set_up, check_tokens);

    wanted = text != NULL ? strtoll(text, NULL, 10) : DEFAULT;
    tcase_set_timeout(tcase, (double)(240 + wanted / 50));
    tcase_add_test(tcase, test_tokens_increase_while_nodes_crash);
    return test_run_suite(suite);
}
