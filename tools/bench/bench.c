#include "bench/bench.h"

#include <stdarg.h>
#include <stdio.h>

#include "common/clock.h"
#include "common/subprocess.h"
#include "testkit/db/db.h"
#include "testkit/uris.h"

enum {
    URI_SIZE = 4096,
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

struct db *bench_link(struct bench *bench, const struct db *servers, struct proxy *proxy,
                      struct link **links)
{
    char texts[REDLOCK_MAX_NODES][URI_SIZE], message[REDLOCK_MESSAGE_LEN];
    const char *uris[REDLOCK_MAX_NODES];
    struct db_options options = {.kind = DB_EXTERNAL, .uris = uris, .nodes = bench->options.nodes};
    struct db *linked;

    for (unsigned i = 0; i < options.nodes; i++) {
        links[i] = proxy != NULL ? db_link(servers, i + 1, proxy, "bench") : NULL;
        if (links[i] == NULL ||
            db_uri_via(servers, i + 1, link_port(links[i]), texts[i], URI_SIZE) != 0) {
            (void)bench_fail(bench, "cannot start a proxy for %s", db_address(servers, i + 1));
            return NULL;
        }
        uris[i] = texts[i];
    }
    linked = db_new(&options, message, sizeof message);
    if (linked == NULL)
        (void)bench_fail(bench, "%s", message);
    return linked;
}

int64_t bench_cpu_ns(const struct bench *bench)
{
    int64_t proxy_ns = bench->proxy != NULL ? proxy_cpu_ns(bench->proxy) : 0;

    return clock_read_ns(CLOCK_PROCESS_CPUTIME_ID) - proxy_ns;
}

redlock_options bench_client_options(void)
{
    redlock_options options;

    redlock_options_init(&options);
    options.client_name = "redlock-bench";
    options.node_timeout_ms = TIMEOUT_MS;
    options.connect_timeout_ms = TIMEOUT_MS;
    return options;
}

redlock_client *bench_new_client(struct bench *bench, const struct db *db,
                                 const redlock_options *options)
{
    redlock_error error = REDLOCK_ERROR_INIT;
    redlock_client *client = NULL;
    const char *uris[REDLOCK_MAX_NODES];

    for (unsigned i = 0; i < bench->options.nodes; i++)
        uris[i] = db_uri(db, i + 1);
    if (uris_new_client(uris, bench->options.nodes, options, &client, &error) != REDLOCK_OK)
        (void)bench_fail(bench, "%s", error.message);
    return client;
}
