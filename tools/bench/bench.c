#include "bench/bench.h"

#include <stdarg.h>
#include <stdio.h>

#include "common/clock.h"
#include "common/subprocess.h"
#include "testkit/db/db.h"
#include "testkit/uris.h"

enum {
    STOP_CHECK_MS = 50,
    TIMEOUT_MS = 5000 /* long, so that a stall lengthens one sample instead of ending the run */
};

bool bench_fail(struct bench *bench, const char *format, ...)
{
    va_list arguments;

    if (subprocess_interrupted() || atomic_exchange(&bench->failed, true))
        return false;
    va_start(arguments, format);
    (void)fputs("redlock-bench: ", stderr);
    (void)vfprintf(stderr, format, arguments);
    (void)fputc('\n', stderr);
    va_end(arguments);
    return false;
}

bool bench_is_stopping(const struct bench *bench)
{
    return bench->failed || subprocess_interrupted();
}

void bench_format_key(const struct bench *bench, unsigned index, char key[BENCH_KEY_SIZE])
{
    (void)snprintf(key, BENCH_KEY_SIZE, BENCH_KEY_PREFIX "%u", bench->id, index);
}

void bench_sleep(const struct bench *bench, int64_t ms)
{
    int64_t left_ns = clock_ms_to_ns(ms), end_ns = clock_now_ns() + left_ns;
    int64_t slice_ns = clock_ms_to_ns(STOP_CHECK_MS);

    for (; left_ns > 0 && !bench_is_stopping(bench); left_ns = end_ns - clock_now_ns())
        clock_sleep_ns(left_ns < slice_ns ? left_ns : slice_ns);
}

int64_t bench_cpu_ns(void)
{
    return clock_read_ns(CLOCK_PROCESS_CPUTIME_ID);
}

/* Return `db` if `rc` is 0. Otherwise report its error, free it and return NULL. */
static struct db *keep_if_started(struct bench *bench, struct db *db, int rc)
{
    if (rc == 0)
        return db;
    (void)bench_fail(bench, "%s", db_error(db));
    db_free(db);
    return NULL;
}

struct db *bench_start_servers(struct bench *bench, unsigned count)
{
    struct db_options options = {.kind = DB_PROCESS, .nodes = count, .real_clocks = true};
    char message[REDLOCK_MESSAGE_LEN];
    struct db *db = db_new(&options, message, sizeof message);

    if (db != NULL)
        return keep_if_started(bench, db, db_reset(db, PERSIST_NONE));
    (void)bench_fail(bench, "%s", message);
    return NULL;
}

struct db *bench_start_cluster(struct bench *bench, unsigned first)
{
    struct db_cluster cluster = {.first = first, .shards = bench->options.shards};
    struct db *db = bench_start_servers(bench, first - 1 + cluster.shards);

    return db != NULL ? keep_if_started(bench, db, db_start_cluster(db, &cluster)) : NULL;
}

redlock_options bench_client_options(void)
{
    redlock_options options = {0};

    options.client_name = "redlock-bench";
    options.node_timeout_ms = TIMEOUT_MS;
    options.connect_timeout_ms = TIMEOUT_MS;
    return options;
}

redlock_client *bench_new_client(struct bench *bench, const struct db *db,
                                 const redlock_options *options)
{
    redlock_error error = {0};
    redlock_client *client = NULL;
    const char *uris[REDLOCK_MAX_NODES];

    for (unsigned i = 0; i < bench->options.nodes; i++)
        uris[i] = db_uri(db, i + 1);
    if (uris_new_client(uris, bench->options.nodes, options, &client, &error) != REDLOCK_OK)
        (void)bench_fail(bench, "%s", error.message);
    return client;
}
