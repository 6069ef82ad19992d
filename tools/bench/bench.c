#include "bench/bench.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "common/subprocess.h"
#include "testkit/db/db.h"

enum {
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
    (void)snprintf(key, BENCH_KEY_SIZE, "redlock-bench:%016" PRIx64 ":%u", bench->id, index);
}

redlock_options bench_client_options(const struct bench *bench, const char *uris[REDLOCK_MAX_NODES])
{
    redlock_options options;

    redlock_options_init(&options);
    for (unsigned i = 0; i < bench->options.nodes; i++)
        uris[i] = db_uri(bench->db, i + 1);
    options.nodes = uris;
    options.node_count = bench->options.nodes;
    options.client_name = "redlock-bench";
    options.node_timeout_ms = TIMEOUT_MS;
    options.connect_timeout_ms = TIMEOUT_MS;
    return options;
}

redlock_client *bench_new_client(struct bench *bench, const redlock_options *options)
{
    redlock_error error = REDLOCK_ERROR_INIT;
    redlock_client *client = NULL;

    if (redlock_client_new(NULL, options, &client, &error) != REDLOCK_OK)
        (void)bench_fail(bench, "%s", error.message);
    return client;
}
