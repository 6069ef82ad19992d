/*
 * The common part of both kinds of runtime; see runtime.h and db_state.h.
 *
 * Ports are the kernel's choice and stay ours for the whole run, also while a node is down: a bound
 * socket that doesn't listen keeps everybody else away, even the kernel itself, which might
 * give the port to an outgoing connection (which might then be connected to itself). A server binds
 * to it all the same, as both sides say SO_REUSEADDR.
 *
 * Nothing is waited for by a fixed sleep: a server is up when it answers PING, and dead when it is
 * gone.
 */
#include "testkit/db/internal.h"

#include "common/fs.h"
#include "common/subprocess.h"
#include "testkit/db/rundir.h"
#include "testkit/faketime/clock_plan.h"

#include <arpa/inet.h>
#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum {
    COMMAND_MS = 2000,
    PROBE_MS = 500,
    AWAIT_PAUSE_MS = 5,
    STATE_EVERY_MS = 250, /* while waiting: asking for it costs more than a PING */
    WORDS_SIZE = 400
};

/* ---- texts ------------------------------------------------------------------------ */

int db_fail(struct db *db, const char *format, ...)
{
    char text[DB_TEXT]; /* the old text may be among the values */
    va_list values;

    va_start(values, format);
    (void)vsnprintf(text, sizeof text, format, values);
    va_end(values);
    (void)memcpy(db->text, text, sizeof text);
    return -1;
}

const char *db_error(const struct db *db)
{
    return db->text;
}

static int fail_with_words(struct db *db, unsigned node, const char *what)
{
    char words[WORDS_SIZE] = "";

    db->ops->words(db, node, words, sizeof words);
    return db_fail(db, "node %u on port %d %s; its last words: %s", node, db_port(db, node), what,
                   words);
}

int db_path(struct db *db, unsigned node, const char *name, char *path, size_t size)
{
    if (snprintf(path, size, "%s/n%u/%s", db->directory, node, name) < (int)size)
        return 0;
    return db_fail(db, "%s is too long a name for a directory", db->directory);
}

int db_on_path(struct db *db, unsigned node, const char *name, int (*action)(const char *path))
{
    char path[PATH_MAX];

    if (db_path(db, node, name, path, sizeof path) != 0)
        return -1;
    if (action(path) != 0)
        return db_fail(db, "%s: %s", path, strerror(errno));
    return 0;
}

int db_take_version(struct db *db, const char *said)
{
    const char *number = strstr(said, "v=");
    int name = (int)strcspn(said, " \n");

    if (number == NULL || name == 0 || name > 20)
        return -1;
    number += 2;
    db->major = (unsigned)strtoul(number, NULL, 10);
    (void)snprintf(db->version, sizeof db->version, "%.*s %.*s", name, said,
                   (int)strcspn(number, " \n"), number);
    return 0;
}

/* ---- ports ------------------------------------------------------------------------ */

/* A socket bound to a port of 127.0.0.1 that nobody else has; -1 with the text. */
static int reserve_port(struct db *db, int *port)
{
    struct sockaddr_in address = {.sin_family = AF_INET};
    socklen_t len = sizeof address;
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), on = 1;

    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    if (fd < 0 || bind(fd, (struct sockaddr *)&address, sizeof address) != 0 ||
        getsockname(fd, (struct sockaddr *)&address, &len) != 0 ||
        setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) != 0) {
        (void)db_fail(db, "no port of 127.0.0.1 can be had: %s", strerror(errno));
        if (fd >= 0)
            (void)close(fd);
        return -1;
    }
    *port = ntohs(address.sin_port);
    return fd;
}

static int reserve_ports(struct db *db)
{
    db->nowhere = reserve_port(db, &db->nowhere_port);
    if (db->nowhere < 0)
        return -1;
    for (unsigned i = 0; i < db->nodes; i++) {
        db->node[i].reserved = reserve_port(db, &db->node[i].port);
        if (db->node[i].reserved < 0)
            return -1;
    }
    return 0;
}

int db_port(const struct db *db, unsigned node)
{
    return db->node[node - 1].port;
}

struct clock_plan *db_clock(struct db *db, unsigned node)
{
    return db_at(db, node)->clock;
}

/* ---- making and ending one ----------------------------------------------------------- */

static int prepare_kind(struct db *db, enum db_kind kind)
{
    db->kind = kind;
    db->ops = kind == DB_DOCKER ? &docker_ops : &process_ops;
    return db->ops->prepare(db);
}

/* Containers first; what was wrong with them matters if processes don't work out either. */
static int prepare_auto(struct db *db)
{
    char why[DB_TEXT];

    if (prepare_kind(db, DB_DOCKER) == 0)
        return 0;
    (void)memcpy(why, db->text, sizeof why);
    if (subprocess_interrupted())
        return -1;
    (void)db->ops->clear(db);
    if (db->compose[0] != NULL) /* there is an engine, so they are what one would expect */
        (void)fprintf(stderr, "using local processes, not containers: %s\n", why);
    if (prepare_kind(db, DB_PROCESS) == 0)
        return 0;
    return db_fail(db, "processes: %.450s; containers: %.450s", db->text, why);
}

static int prepare(struct db *db, const struct db_options *options)
{
    if (options->nodes < 1 || options->nodes > DB_NODES_MAX)
        return db_fail(db, "nodes: 1 to %d", DB_NODES_MAX);
    if (realpath(options->directory, db->directory) == NULL)
        return db_fail(db, "%s: %s", options->directory, strerror(errno));
    if (rundir_own(db->directory) != 0)
        return db_fail(db, "%s cannot be written to: %s", db->directory, strerror(errno));
    if (reserve_ports(db) != 0)
        return -1;
    for (unsigned i = 1; i <= db->nodes; i++)
        if (config_prepare(db, i) != 0)
            return -1;
    if (options->kind == DB_AUTO)
        return prepare_auto(db);
    return prepare_kind(db, options->kind);
}

struct db *db_new(const struct db_options *options, char *text, size_t text_size)
{
    struct db *db = calloc(1, sizeof *db);

    if (db == NULL) {
        (void)snprintf(text, text_size, "out of memory");
        return NULL;
    }
    db->nodes = options->nodes;
    db->nowhere = -1;
    db->wanted_server = options->server;
    db->wanted_image = options->image;
    db->own_network = options->own_network;
    for (unsigned i = 0; i < DB_NODES_MAX; i++)
        db->node[i].reserved = -1;
    if (prepare(db, options) == 0)
        return db;
    (void)snprintf(text, text_size, "%s", db->text);
    db_free(db);
    return NULL;
}

static void close_side(struct db_node *node)
{
    redisFree(node->side); /* NULL is fine */
    node->side = NULL;
}

static unsigned end_everything(struct db *db)
{
    bool ending = db->ending;
    unsigned left = 0;

    db->ending = true;
    for (unsigned i = 0; i < DB_NODES_MAX; i++)
        close_side(&db->node[i]);
    if (db->ops != NULL)
        left = db->ops->clear(db);
    db->ending = ending;
    return left;
}

unsigned db_count_leftovers(struct db *db)
{
    return end_everything(db) + rundir_servers_alive(db->directory);
}

static void forget_node(struct db *db, unsigned node)
{
    struct db_node *at = db_at(db, node);

    clock_plan_close(at->clock);
    if (at->reserved < 0) /* it was never made */
        return;
    (void)close(at->reserved);
    (void)db_on_path(db, node, "", fs_remove);
}

void db_free(struct db *db)
{
    if (db == NULL)
        return;
    (void)end_everything(db);
    for (unsigned i = 1; i <= DB_NODES_MAX; i++)
        forget_node(db, i);
    if (db->nowhere >= 0)
        (void)close(db->nowhere);
    free(db);
}

void db_interrupt(void)
{
    subprocess_interrupt();
}

enum db_kind db_kind(const struct db *db)
{
    return db->kind;
}

bool db_is_slow(const struct db *db)
{
    return db->ops->slow;
}

const char *db_version(const struct db *db)
{
    return db->version;
}

/* ---- talking to a node ----------------------------------------------------------------- */

redisContext *db_connect(const struct db *db, unsigned node, int timeout_ms)
{
    struct timeval limit = {timeout_ms / 1000, timeout_ms % 1000 * 1000};
    redisContext *context = redisConnectWithTimeout("127.0.0.1", db_port(db, node), limit);

    if (context != NULL && context->err == 0 && redisSetTimeout(context, limit) == REDIS_OK)
        return context;
    redisFree(context);
    return NULL;
}

/* The server closed it, or said something nobody asked for. */
static bool is_stale(const redisContext *context)
{
    char byte;
    ssize_t n = recv(context->fd, &byte, 1, MSG_PEEK | MSG_DONTWAIT);

    return n >= 0 || (errno != EAGAIN && errno != EWOULDBLOCK && errno != EINTR);
}

/* A command is never sent twice: who asks for one that must not be repeated need not think about
 * it. So whether the connection is still good is found out before. */
static redisReply *ask(struct db *db, unsigned node, const char *format, va_list values)
{
    struct db_node *at = db_at(db, node);
    redisReply *reply;

    if (at->side != NULL && is_stale(at->side))
        close_side(at);
    if (at->side == NULL)
        at->side = db_connect(db, node, COMMAND_MS);
    if (at->side == NULL) {
        (void)db_fail(db, "node %u on port %d cannot be reached", node, at->port);
        return NULL;
    }
    reply = redisvCommand(at->side, format, values);
    if (reply == NULL) {
        (void)db_fail(db, "node %u on port %d does not answer: %.100s", node, at->port,
                      at->side->errstr);
        close_side(at);
    }
    return reply;
}

redisReply *db_command(struct db *db, unsigned node, const char *format, ...)
{
    redisReply *reply;
    va_list values;

    va_start(values, format);
    reply = ask(db, node, format, values);
    va_end(values);
    return reply;
}

int db_execute(struct db *db, unsigned node, const char *format, ...)
{
    redisReply *reply;
    va_list values;
    int rc = 0;

    va_start(values, format);
    reply = ask(db, node, format, values);
    va_end(values);
    if (reply == NULL)
        return -1;
    if (reply->type == REDIS_REPLY_ERROR)
        rc = db_fail(db, "node %u: %.*s: %.300s", node, (int)strcspn(format, " "), format,
                     reply->str);
    freeReplyObject(reply);
    return rc;
}

/* ---- waiting for an answer --------------------------------------------------------------- */

/* On a connection of its own: one that was made while nobody listened behind a container's port
 * tells nothing. */
enum answer db_probe(struct db *db, unsigned node)
{
    redisContext *context = db_connect(db, node, PROBE_MS);
    enum answer answer = SILENT;
    redisReply *reply;

    if (context == NULL)
        return SILENT;
    reply = redisCommand(context, "PING");
    if (reply != NULL && reply->type != REDIS_REPLY_ERROR)
        answer = PONGS;
    else if (reply != NULL)
        answer = strncmp(reply->str, "LOADING", 7) == 0 ? LOADING : REFUSES;
    freeReplyObject(reply);
    redisFree(context);
    return answer;
}

static int await(struct db *db, unsigned node, int timeout_ms, enum answer least)
{
    int64_t now_ms = subprocess_now_ms(), until_ms = now_ms + timeout_ms;
    int64_t look_ms = now_ms + STATE_EVERY_MS;

    while (db_probe(db, node) < least) {
        now_ms = subprocess_now_ms();
        if (now_ms >= look_ms && db->ops->state(db, node) == NODE_DOWN)
            return fail_with_words(db, node, "ended before it answered");
        if (now_ms >= look_ms)
            look_ms = now_ms + STATE_EVERY_MS;
        if (now_ms >= until_ms)
            return fail_with_words(db, node, "does not answer");
        if (!subprocess_pause(AWAIT_PAUSE_MS))
            return db_fail(db, "interrupted");
    }
    return 0;
}

int db_await(struct db *db, unsigned node, int timeout_ms)
{
    return await(db, node, timeout_ms, PONGS);
}

/* ---- life and death ---------------------------------------------------------------------- */

int db_end(struct db *db, uint32_t set)
{
    if (!db->ending && subprocess_interrupted())
        return db_fail(db, "interrupted");
    for (unsigned i = 1; i <= db->nodes; i++)
        if ((set & db_set(i)) != 0) {
            close_side(db_at(db, i));
            db_at(db, i)->dropping = false;
        }
    return db->ops->end(db, set);
}

enum node_state db_state(struct db *db, unsigned node)
{
    return db->ops->state(db, node);
}

int db_kill(struct db *db, unsigned node)
{
    return db_end(db, db_set(node));
}

int db_snapshot(struct db *db, unsigned node)
{
    char data[PATH_MAX], older[PATH_MAX];

    if (db_on_path(db, node, "older", fs_remove) != 0 ||
        db_path(db, node, "data", data, sizeof data) != 0 ||
        db_path(db, node, "older", older, sizeof older) != 0)
        return -1;
    if (fs_make(older, 0755) != 0 || fs_copy(data, older) != 0)
        return db_fail(db, "%s: %s", older, strerror(errno));
    return 0;
}

static int put_back(struct db *db, unsigned node)
{
    char data[PATH_MAX], older[PATH_MAX];

    if (db_path(db, node, "data", data, sizeof data) != 0 ||
        db_path(db, node, "older", older, sizeof older) != 0)
        return -1;
    if (access(older, F_OK) != 0)
        return db_fail(db, "no data of node %u were kept to go back to", node);
    if (fs_empty(data) != 0 || fs_copy(older, data) != 0)
        return db_fail(db, "%s: %s", data, strerror(errno));
    return 0;
}

int db_restart(struct db *db, unsigned node, enum restart_data restart_data,
               const char *const *arguments)
{
    enum answer least = arguments == NULL ? PONGS : LOADING;

    if (db_state(db, node) != NODE_DOWN)
        return db_fail(db, "node %u is not down", node);
    if (db_end(db, db_set(node)) != 0) /* what is left of one that ended on its own */
        return -1;
    if (restart_data == RESTART_EMPTY && db_on_path(db, node, "data", fs_empty) != 0)
        return -1;
    if (restart_data == RESTART_FROM_SNAPSHOT && put_back(db, node) != 0)
        return -1;
    if (config_write(db, node, arguments) != 0 || db->ops->launch(db, db_set(node)) != 0)
        return -1;
    return await(db, node, SERVER_READY_MS, least);
}

int db_pause(struct db *db, unsigned node)
{
    if (db_state(db, node) != NODE_UP)
        return db_fail(db, "node %u is not up", node);
    return db->ops->freeze(db, node);
}

int db_resume(struct db *db, unsigned node)
{
    if (db_state(db, node) != NODE_PAUSED)
        return db_fail(db, "node %u is not frozen", node);
    return db->ops->thaw(db, node);
}

bool db_can_drop(const struct db *db)
{
    return db->can_drop;
}

int db_drop(struct db *db, unsigned node, bool on)
{
    if (!db->can_drop)
        return db_fail(db, "packets can only be dropped in a network of one's own: by "
                           "root, with iptables and --runtime process");
    if (db_state(db, node) == NODE_DOWN)
        return db_fail(db, "node %u is down", node);
    if (db_at(db, node)->dropping == on)
        return 0;
    if (db->ops->drop(db, node, on) != 0)
        return -1;
    db_at(db, node)->dropping = on;
    return 0;
}
