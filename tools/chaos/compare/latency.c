/* The servers have no persistence, because they would all wait for this machine's one disk. */
#include "chaos/compare/latency.h"

#include <err.h>
#include <errno.h>
#include <math.h>
#include <redlock.h>
#include <string.h>

#include "chaos/args.h"
#include "chaos/report/document.h"
#include "common/clock.h"
#include "common/stats.h"
#include "common/subprocess.h"
#include "testkit/db/db.h"
#include "testkit/proxy/proxy.h"
#include "testkit/uris.h"

enum {
    TTL_MS = 600000,
    TIMEOUT_MS = 30000,
    CASE_MS = 1000, /* Sampling ends after this time, once there are enough samples. */
    MIN_SAMPLES = 9,
    MAX_SAMPLES = 1024,
    URI_SIZE = 128
};

struct testbed {
    struct db *db;
    struct link *links[COMPARE_NODES];
    char uris[COMPARE_NODES][URI_SIZE];
    redlock_error error;
};

/* Return the median time of an acquire, or NAN after an error or an interruption. */
static double sample_acquires(redlock_client *client, redlock_error *error)
{
    static unsigned keys; /* A new key is free even if an earlier release is still under way. */
    int64_t samples[MAX_SAMPLES], end_ms = clock_now_ms() + CASE_MS;
    size_t count = 0;

    while (count < MIN_SAMPLES || (count < MAX_SAMPLES && clock_now_ms() < end_ms)) {
        char key[32];
        redlock_lock *lock;

        (void)snprintf(key, sizeof key, "latency-%u", keys++);
        int64_t begin_ns = clock_now_ns();
        if (subprocess_interrupted() ||
            redlock_acquire(client, key, TTL_MS, NULL, &lock, error) != REDLOCK_OK)
            return NAN;
        samples[count++] = clock_now_ns() - begin_ns;
        if (redlock_release(lock, error) != REDLOCK_OK)
            return NAN;
    }
    stats_sort(samples, count);
    return (double)stats_percentile(samples, count, 0.5) / CLOCK_NS_PER_MS;
}

static double measure_case(struct testbed *testbed, enum latency_case which)
{
    unsigned nodes = which == LATENCY_ONE_NODE ? 1 : COMPARE_NODES;
    const char *uris[COMPARE_NODES];
    redlock_client *client = NULL;
    redlock_options options = {0};
    double median_ms = NAN;

    for (unsigned i = 0; i < nodes; i++)
        uris[i] = testbed->uris[i];
    options.connect_timeout_ms = options.node_timeout_ms = TIMEOUT_MS;
    link_refuse(testbed->links[0], which == LATENCY_NEAREST_DOWN);
    if (uris_new_client(uris, nodes, &options, &client, &testbed->error) == REDLOCK_OK &&
        redlock_wait_ready(client, TIMEOUT_MS, &testbed->error) == REDLOCK_OK)
        median_ms = sample_acquires(client, &testbed->error);
    redlock_client_free(client);
    return median_ms;
}

static bool measure_network(struct testbed *testbed, json_t *network)
{
    json_t *medians = doc_set(network, "median_ms", json_array());

    for (size_t i = 0; i < COMPARE_NODES; i++) {
        double rtt_ms = json_number_value(json_array_get(json_object_get(network, "rtt_ms"), i));

        /* One timer for the whole round trip is more accurate than one for each direction. */
        link_delay(testbed->links[i], REQUESTS,
                   (struct delay){.base_ns = llround(rtt_ms * CLOCK_NS_PER_MS)});
    }
    for (enum latency_case which = 0; which < LATENCY_CASES; which++) {
        double median_ms = measure_case(testbed, which);

        if (isnan(median_ms)) {
            (void)json_object_del(network, "median_ms");
            return false;
        }
        doc_append(medians, doc_round(median_ms));
    }
    return true;
}

/* Return NULL, or the reason for the failure. */
static const char *measure_networks(struct testbed *testbed, struct proxy *proxy, json_t *networks)
{
    if (db_reset(testbed->db, PERSIST_NONE) != 0)
        return db_error(testbed->db);
    for (unsigned i = 0; i < COMPARE_NODES; i++) {
        testbed->links[i] = db_link(testbed->db, i + 1, proxy, db_uri(testbed->db, i + 1));
        if (testbed->links[i] == NULL)
            return strerror(errno);
        (void)db_uri_via(testbed->db, i + 1, link_port(testbed->links[i]), testbed->uris[i],
                         URI_SIZE);
    }
    for (size_t i = 0; i < json_array_size(networks); i++)
        if (!measure_network(testbed, json_array_get(networks, i)))
            return testbed->error.message;
    return NULL;
}

void latency_measure(json_t *networks, const char *server)
{
    struct db_options options = {
        .kind = DB_PROCESS, .nodes = COMPARE_NODES, .server = server, .real_clocks = true};
    char db_problem[REDLOCK_MESSAGE_LEN];
    struct testbed testbed = {.db = db_new(&options, db_problem, sizeof db_problem), .error = {0}};
    struct proxy *proxy = proxy_start(0, NULL, NULL);
    const char *problem = testbed.db == NULL ? db_problem
                          : proxy == NULL    ? strerror(errno)
                                             : measure_networks(&testbed, proxy, networks);

    if (problem != NULL && !subprocess_interrupted())
        warnx("cannot measure the latency: %s", problem);
    proxy_stop(proxy);
    db_free(testbed.db);
}
