#include "bench/bench.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "common/subprocess.h"
#include "testkit/db/db.h"
#include "testkit/uris.h"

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

struct link *bench_link(struct bench *bench, const struct db *db, unsigned i, struct proxy *proxy,
                        char uri[BENCH_URI_SIZE])
{
    struct link *link = proxy != NULL ? db_link(db, i + 1, proxy, "bench") : NULL;

    if (link != NULL && db_uri_via(db, i + 1, link_port(link), uri, BENCH_URI_SIZE) == 0)
        return link;
    (void)bench_fail(bench, "cannot start a proxy for %s", db_address(db, i + 1));
    return NULL;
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

redlock_client *bench_new_client(struct bench *bench, const char *const *uris,
                                 const redlock_options *options)
{
    redlock_error error = REDLOCK_ERROR_INIT;
    redlock_client *client = NULL;

    if (uris_new_client(uris, bench->options.nodes, options, &client, &error) != REDLOCK_OK)
        (void)bench_fail(bench, "%s", error.message);
    return client;
}
