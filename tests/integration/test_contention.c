/*
 * Refusals on real servers. Three hosts, each with threads that share a client, compete for a lock.
 * Each host is near different servers.
 */
#include <pthread.h>
#include <stdio.h>

#include "locking.h"
#include "servers.h"
#include "support.h"
#include "testkit/proxy/proxy.h"

enum {
    HOSTS = 3,
    THREADS = 4 * HOSTS,
    ROUNDS = 10,
    /* A stalled host can cost a round its winner. Without a repeat, nearly all rounds have none. */
    MAX_SKIPPED = 2,
    FAR_NS = 10000000, /* the delay of a request to another site */
    WAIT_MS = 2000,
    SHORT_TIMEOUT_MS = 200
};

static const struct deployment {
    int nodes, down;
    uint32_t replicas, permits;
    int fence;
    size_t keys;
} deployments[] = {
    {.nodes = 5, .keys = 1},
    {.nodes = 5, .down = 1, .fence = 1, .keys = 1},
    {.nodes = 3, .down = 1, .keys = 2},
    {.nodes = 3, .permits = 1, .keys = 1},
    {.nodes = 1, .replicas = 1, .keys = 2},
};

static const struct deployment *deployment;
static struct proxy *network;
static redlock_client *clients[HOSTS];
static pthread_barrier_t barrier;

static struct call {
    pthread_t thread;
    redlock_client *client;
    redlock_lock_options options;
    char keys[2][16];
    int tries;
    redlock_error error; /* of the last try, which is the first that reports an outage, if any */
} calls[THREADS];

static redlock_client *create_host(int host, int64_t timeout_ms)
{
    redlock_options options = options_with_timeouts(timeout_ms);
    char texts[N][32];
    const char *uris[N];

    for (int node = 0; node < deployment->nodes; node++) {
        struct link *link = proxy_link(network, "site", servers_port(node));

        ck_assert_ptr_nonnull(link);
        if (node % HOSTS != host)
            link_delay(link, REQUESTS, (struct delay){.base_ns = FAR_NS});
        (void)snprintf(texts[node], sizeof texts[node], "127.0.0.1:%d", link_port(link));
        uris[node] = texts[node];
    }
    options.replicas = deployment->replicas;
    options.replica_timeout_ms = timeout_ms;
    return new_client(uris, (size_t)deployment->nodes, &options);
}

static void deploy(int index, int64_t timeout_ms)
{
    deployment = &deployments[index];
    servers_start(deployment->nodes + (int)deployment->replicas);
    if (deployment->replicas != 0)
        servers_replicate(1, 0);
    network = proxy_start(1, NULL, NULL);
    ck_assert_ptr_nonnull(network);
    for (int host = 0; host < HOSTS; host++)
        clients[host] = create_host(host, timeout_ms);
    if (deployment->down != 0)
        servers_kill(deployment->nodes - 1);
    for (int host = 0; host < HOSTS; host++)
        AWAIT(count_voters(clients[host]) == deployment->nodes - deployment->down);
}

static void tear_down(void)
{
    for (int host = 0; host < HOSTS; host++)
        redlock_client_free(clients[host]);
    proxy_stop(network);
    servers_stop();
}

static void *make_call(void *context)
{
    struct call *call = context;
    const char *keys[] = {call->keys[0], call->keys[1]};
    redlock_lock *locks[2];

    pthread_barrier_wait(&barrier);
    for (int i = 0; i < call->tries; i++) {
        if (redlock_acquire_all(call->client, keys, deployment->keys, UNREACHED_MS, &call->options,
                                locks, &call->error) == REDLOCK_OK)
            (void)redlock_release_all(locks, deployment->keys, NULL);
        else if (call->error.cause != REDLOCK_BUSY)
            break;
    }
    return NULL;
}

/* Let all threads try the job together. Assert that each failure has `cause`, and return the
 * number of threads whose last try has succeeded. */
static int compete(int job, int tries, redlock_lock_options options, int cause)
{
    int winners = 0;

    options.permits = deployment->permits;
    options.fence = deployment->fence;
    pthread_barrier_init(&barrier, NULL, THREADS);
    for (int i = 0; i < THREADS; i++) {
        calls[i] = (struct call){.client = clients[i % HOSTS], .options = options, .tries = tries};
        (void)snprintf(calls[i].keys[0], sizeof calls[i].keys[0], "a%d", job);
        (void)snprintf(calls[i].keys[1], sizeof calls[i].keys[1], "b%d", job);
        ck_assert_int_eq(pthread_create(&calls[i].thread, NULL, make_call, &calls[i]), 0);
    }
    for (int i = 0; i < THREADS; i++)
        pthread_join(calls[i].thread, NULL);
    pthread_barrier_destroy(&barrier);
    for (int i = 0; i < THREADS; i++) {
        if (calls[i].error.cause == REDLOCK_OK)
            winners++;
        else
            ck_assert_msg(calls[i].error.cause == cause, "%s", calls[i].error.message);
    }
    return winners;
}

START_TEST(test_free_lock_has_one_winner_and_is_busy_for_the_others)
{
    redlock_lock_options once = {.min_hold_ms = UNREACHED_MS}, waiting = {.wait_ms = WAIT_MS};
    int skipped = 0, held_job = 0;

    deploy(_i, LONG_TTL_MS);
    for (int job = 0; job < ROUNDS; job++) {
        int winners = compete(job, 1, once, REDLOCK_BUSY);

        ck_assert_int_le(winners, 1);
        if (winners == 0)
            skipped++;
        else
            held_job = job;
    }
    ck_assert_int_le(skipped, MAX_SKIPPED);
    ck_assert_int_eq(compete(held_job, 1, waiting, REDLOCK_BUSY), 0);
    (void)compete(ROUNDS, 30, (redlock_lock_options){0}, REDLOCK_BUSY);
}
END_TEST

START_TEST(test_hung_majority_is_an_outage_for_every_thread)
{
    deploy(_i, SHORT_TIMEOUT_MS);
    for (int node = 0; node <= deployment->nodes / 2 - deployment->down; node++)
        servers_suspend(node);
    for (int64_t wait_ms = 0; wait_ms <= 100; wait_ms += 100)
        ck_assert_int_eq(
            compete(0, 1, (redlock_lock_options){.wait_ms = wait_ms}, REDLOCK_NO_QUORUM), 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("contention");
    TCase *tcase = test_add_case(suite, "contention", NULL, tear_down);
    int count = sizeof deployments / sizeof deployments[0];

    tcase_set_timeout(tcase, 300);
    tcase_add_loop_test(tcase, test_free_lock_has_one_winner_and_is_busy_for_the_others, 0, count);
    tcase_add_loop_test(tcase, test_hung_majority_is_an_outage_for_every_thread, 0, count);
    return test_run_suite(suite);
}
