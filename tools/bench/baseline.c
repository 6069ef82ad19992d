#include "bench/baseline.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "testkit/db/db.h"

enum {
    TIMEOUT_MS = 5000,
    MAX_COMMAND_SIZE = 320
};

static const char value[] = "0123456789abcdef0123456789abcdef:redlock";
static const char release_script[] =
    "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end return 0";

struct batch {
    size_t len;
    char data[MAX_WORKERS * MAX_COMMAND_SIZE];
};

struct baseline {
    struct bench *bench;
    const struct db *db;
    unsigned nodes, key_count;
    redisContext *connections[REDLOCK_MAX_NODES];
    struct pollfd fds[REDLOCK_MAX_NODES];
    unsigned pending[REDLOCK_MAX_NODES]; /* replies that have not been read */
    struct batch acquire, release;
};

/* Append a command in the format of redisCommand(). Return false if out of memory. */
static bool append_command(struct batch *batch, const char *format, ...)
{
    va_list arguments;
    char *command;
    int len;

    va_start(arguments, format);
    len = redisvFormatCommand(&command, format, arguments);
    va_end(arguments);
    if (len < 0)
        return false;
    memcpy(batch->data + batch->len, command, (size_t)len);
    batch->len += (size_t)len;
    redisFreeCommand(command);
    return true;
}

/* Return true if every node accepts a release command. */
static bool nodes_accept(const struct baseline *baseline, const char *format, const char *key)
{
    bool accepted = true;

    for (unsigned i = 0; accepted && i < baseline->nodes; i++) {
        redisReply *reply = redisCommand(baseline->connections[i], format, key, value);

        accepted = reply != NULL && reply->type == REDIS_REPLY_INTEGER;
        freeReplyObject(reply);
    }
    return accepted;
}

/* Append the cheapest release that the nodes support. The library also prefers native commands. */
static bool append_release(struct baseline *baseline, const char *key)
{
    static const char *const native[] = {"DELIFEQ %s %s", "DELEX %s IFEQ %s"};

    for (size_t i = 0; i < sizeof native / sizeof native[0]; i++)
        if (nodes_accept(baseline, native[i], key))
            return append_command(&baseline->release, native[i], key, value);
    return append_command(&baseline->release, "EVAL %s 1 %s %s", release_script, key, value);
}

static bool prepare_commands(struct baseline *baseline, unsigned first_key)
{
    long long ttl_ms = baseline->bench->options.ttl_ms;

    for (unsigned i = 0; i < baseline->key_count; i++) {
        char key[BENCH_KEY_SIZE];

        bench_format_key(baseline->bench, first_key + i, key);
        if (!append_command(&baseline->acquire, "SET %s %s NX PX %lld", key, value, ttl_ms) ||
            !append_release(baseline, key))
            return bench_fail(baseline->bench, "out of memory");
    }
    return true;
}

static bool fail_node(const struct baseline *baseline, unsigned i, const char *reason)
{
    return bench_fail(baseline->bench, "the baseline failed on %s: %.*s",
                      db_address(baseline->db, i + 1), (int)strcspn(reason, "\r\n"), reason);
}

static bool connect_nodes(struct baseline *baseline, unsigned nodes)
{
    for (unsigned i = 0; i < nodes; i++) {
        baseline->connections[i] = db_connect(baseline->db, i + 1, TIMEOUT_MS);
        if (baseline->connections[i] == NULL)
            return fail_node(baseline, i,
                             "cannot connect; try fewer --workers or a higher ulimit -n");
        baseline->fds[i] = (struct pollfd){.fd = baseline->connections[i]->fd, .events = POLLIN};
        baseline->nodes++;
    }
    return true;
}

/* Count the replies that have arrived. Each is one line, and only a refusal contains a dash. */
static bool read_replies(struct baseline *baseline, unsigned i)
{
    char data[4096];
    ssize_t len = recv(baseline->fds[i].fd, data, sizeof data - 1, 0);

    if (len <= 0)
        return fail_node(baseline, i, "the connection was closed");
    data[len] = '\0';
    for (ssize_t at = 0; at < len; at++) {
        if (data[at] == '-')
            return fail_node(baseline, i, data + at);
        baseline->pending[i] -= data[at] == '\n';
    }
    return true;
}

/* Read until `required` nodes have no outstanding reply. */
static bool await_replies(struct baseline *baseline, unsigned required)
{
    for (;;) {
        unsigned finished = 0;

        for (unsigned i = 0; i < baseline->nodes; i++)
            finished += baseline->pending[i] == 0;
        if (finished >= required)
            return true;

        int ready = poll(baseline->fds, baseline->nodes, TIMEOUT_MS);

        if (ready == 0 || (ready < 0 && errno != EINTR))
            return bench_fail(baseline->bench, "the baseline had no reply in %d ms", TIMEOUT_MS);
        for (unsigned i = 0; ready > 0 && i < baseline->nodes; i++)
            if (baseline->fds[i].revents != 0 && !read_replies(baseline, i))
                return false;
    }
}

static bool run_batch(struct baseline *baseline, const struct batch *batch)
{
    for (unsigned i = 0; i < baseline->nodes; i++) {
        if (send(baseline->fds[i].fd, batch->data, batch->len, MSG_NOSIGNAL) != (ssize_t)batch->len)
            return fail_node(baseline, i, "cannot send");
        baseline->pending[i] += baseline->key_count;
    }
    return await_replies(baseline, baseline->nodes / 2 + 1);
}

bool baseline_acquire(struct baseline *baseline)
{
    return run_batch(baseline, &baseline->acquire);
}

bool baseline_release(struct baseline *baseline)
{
    return run_batch(baseline, &baseline->release);
}

struct baseline *baseline_new(struct bench *bench, const struct db *db, unsigned nodes,
                              unsigned first_key, unsigned key_count)
{
    struct baseline *baseline = calloc(1, sizeof *baseline);

    if (baseline == NULL) {
        (void)bench_fail(bench, "out of memory");
        return NULL;
    }
    baseline->bench = bench;
    baseline->db = db;
    baseline->key_count = key_count;
    if (connect_nodes(baseline, nodes) && prepare_commands(baseline, first_key))
        return baseline;
    baseline_free(baseline);
    return NULL;
}

void baseline_free(struct baseline *baseline)
{
    if (baseline == NULL)
        return;
    if (!baseline->bench->failed)
        (void)await_replies(baseline, baseline->nodes);
    for (unsigned i = 0; i < baseline->nodes; i++)
        redisFree(baseline->connections[i]);
    free(baseline);
}
