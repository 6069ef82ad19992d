/*
 * One thread per node reads the value and remaining TTL of every lock key at a fixed rate, so the
 * cost does not grow with the workload. Each sample carries the times before and after the read.
 * A slow observer therefore yields less evidence, but never wrong evidence.
 */
#include "chaos/history/observer.h"

#include <errno.h>
#include <hiredis/hiredis.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "chaos/history/history.h"
#include "common/clock.h"
#include "testkit/db/db.h"

enum {
    INTERVAL_NS = 20 * 1000 * 1000,
    MIN_STALL_NS = 5 * 1000 * 1000,
    TIMEOUT_MS = 1000,
    OWNER_LENGTH = 16,
    MAX_SCANNED_KEYS = 256
};

struct sampler {
    struct observer *observer;
    unsigned node;
    atomic_uint server;
    pthread_t thread;
    redisContext *redis;
    unsigned long long scan_cursor;
    bool reported_error;
};

struct observer {
    struct db *db;
    struct history *history;
    const char *key_prefix;
    atomic_bool stopping;
    pthread_t stall_thread;
    pthread_mutex_t mutex; /* Protects scanned_keys. */
    json_t *scanned_keys;  /* Found on any node and read on all, so that absence is meaningful. */
    unsigned sampler_count;
    struct sampler samplers[];
};

/* Sleep until the next multiple of the interval and return that time. All threads wake together,
 * which lets them see a short lease on every node. */
static int64_t await_tick(void)
{
    int64_t now_ns = history_now();
    int64_t delay_ns = INTERVAL_NS - now_ns % INTERVAL_NS;

    (void)nanosleep(&(struct timespec){.tv_nsec = (long)delay_ns}, NULL);
    return now_ns + delay_ns;
}

static void *detect_stalls(void *context)
{
    struct observer *observer = context;

    while (!atomic_load(&observer->stopping)) {
        json_int_t due_ns = await_tick();

        if (history_now() - due_ns >= MIN_STALL_NS)
            history_append(observer->history,
                           json_pack("{s:s, s:I}", "type", "stall", "since_ns", due_ns));
    }
    return NULL;
}

static bool has_prefix(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

static bool contains_lock_key(const char *name, json_t *keys)
{
    for (void *it = json_object_iter(keys); it != NULL; it = json_object_iter_next(keys, it))
        if (strstr(name, json_object_iter_key(it)) != NULL)
            return true;
    return false;
}

/* Run one step of a scan for names that contain one of `keys`, and add all such names to `keys`. */
static void add_scanned_keys(struct sampler *sampler, json_t *keys)
{
    struct observer *observer = sampler->observer;
    redisReply *reply = redisCommand(sampler->redis, "SCAN %llu COUNT 50", sampler->scan_cursor);

    pthread_mutex_lock(&observer->mutex);
    if (reply != NULL && reply->elements == 2 && reply->element[0]->str != NULL) {
        sampler->scan_cursor = strtoull(reply->element[0]->str, NULL, 10);
        for (size_t i = 0; i < reply->element[1]->elements; i++) {
            const char *name = reply->element[1]->element[i]->str;

            if (name != NULL && !has_prefix(name, "libredlock:") && contains_lock_key(name, keys) &&
                json_object_size(observer->scanned_keys) < MAX_SCANNED_KEYS)
                (void)json_object_set_new(observer->scanned_keys, name, json_null());
        }
    }
    (void)json_object_update(keys, observer->scanned_keys);
    pthread_mutex_unlock(&observer->mutex);
    freeReplyObject(reply);
}

/* Return a new array of the names to read. */
static json_t *list_keys(struct sampler *sampler)
{
    const char *prefix = sampler->observer->key_prefix;
    json_t *keys = history_keys(sampler->observer->history);
    json_t *names = json_array();

    if (prefix == NULL)
        add_scanned_keys(sampler, keys);
    for (void *it = json_object_iter(keys); it != NULL; it = json_object_iter_next(keys, it))
        if (prefix == NULL || has_prefix(json_object_iter_key(it), prefix))
            (void)json_array_append_new(names, json_string(json_object_iter_key(it)));
    json_decref(keys);
    return names;
}

/* Copy at most size - 1 bytes, replacing the unprintable ones so that the result is valid JSON. */
static void copy_printable(char *text, size_t size, const char *bytes, size_t length)
{
    size_t i;

    for (i = 0; i < length && i + 1 < size; i++)
        text[i] = (char)(bytes[i] >= ' ' && bytes[i] <= '~' ? bytes[i] : '?');
    text[i] = '\0';
}

static void report_error(struct sampler *sampler, const char *error)
{
    char text[160];

    if (sampler->reported_error)
        return;
    sampler->reported_error = true;
    copy_printable(text, sizeof text, error, strlen(error));
    history_append(sampler->observer->history, json_pack("{s:s, s:i, s:s}", "type", "unobserved",
                                                         "node", (int)sampler->node, "text", text));
}

/* Return the next reply, or NULL after an error. A key of another type is not an error. */
static redisReply *read_reply(struct sampler *sampler)
{
    redisReply *reply = NULL;

    if (redisGetReply(sampler->redis, (void **)&reply) != REDIS_OK) {
        report_error(sampler, sampler->redis->errstr);
        return NULL;
    }
    if (reply->type == REDIS_REPLY_ERROR && !has_prefix(reply->str, "WRONGTYPE")) {
        report_error(sampler, reply->str);
        freeReplyObject(reply);
        return NULL;
    }
    return reply;
}

/* Read the replies for one key and append it to `found` if it exists. Returns false on error. */
static bool read_key(struct sampler *sampler, json_t *name, json_t *found)
{
    redisReply *value = read_reply(sampler);
    redisReply *ttl = read_reply(sampler);
    bool ok = value != NULL && ttl != NULL;

    if (ok && value->type != REDIS_REPLY_NIL && ttl->integer >= -1) {
        char owner[OWNER_LENGTH + 1] = "";

        /* Some clients store a lock as a hash, which has a TTL but no single value. */
        if (value->type == REDIS_REPLY_STRING)
            copy_printable(owner, sizeof owner, value->str, value->len);
        (void)json_array_append_new(found, json_pack("[O, s, I]", name, owner, ttl->integer));
    }
    freeReplyObject(value);
    freeReplyObject(ttl);
    return ok;
}

static void take_sample(struct sampler *sampler)
{
    json_int_t since_ns = history_now();
    json_t *names = list_keys(sampler);
    json_t *found = json_array();
    bool complete = json_array_size(names) > 0;

    for (size_t i = 0; i < json_array_size(names); i++) {
        const char *name = json_string_value(json_array_get(names, i));

        (void)redisAppendCommand(sampler->redis, "GET %s", name);
        (void)redisAppendCommand(sampler->redis, "PTTL %s", name);
    }
    for (size_t i = 0; i < json_array_size(names); i++)
        complete &= read_key(sampler, json_array_get(names, i), found);
    if (complete)
        history_append(sampler->observer->history,
                       json_pack("{s:s, s:i, s:I, s:O}", "type", "sample", "node",
                                 (int)sampler->node, "since_ns", since_ns, "keys", found));
    json_decref(found);
    json_decref(names);
}

static void *sample_node(void *context)
{
    struct sampler *sampler = context;
    struct observer *observer = sampler->observer;
    unsigned connected_server = 0;

    while (!atomic_load(&observer->stopping)) {
        unsigned server = atomic_load(&sampler->server);
        json_int_t since_ns = history_now();

        if (sampler->redis == NULL || sampler->redis->err != 0 || server != connected_server) {
            redisFree(sampler->redis);
            sampler->redis = db_connect(observer->db, server, TIMEOUT_MS);
            connected_server = server;
        }
        if (sampler->redis != NULL)
            take_sample(sampler);
        else
            report_error(sampler, "cannot connect");
        if (history_now() - since_ns >= clock_ms_to_ns(TIMEOUT_MS))
            history_append(observer->history,
                           json_pack("{s:s, s:i, s:I}", "type", "timeout", "node",
                                     (int)sampler->node, "since_ns", since_ns));
        (void)await_tick();
    }
    redisFree(sampler->redis);
    return NULL;
}

struct observer *observer_new(struct db *db, unsigned nodes, const char *key_prefix,
                              struct history *history)
{
    struct observer *observer = calloc(1, sizeof *observer + nodes * sizeof(struct sampler));
    int error;

    if (observer == NULL)
        return NULL;
    observer->db = db;
    observer->history = history;
    observer->key_prefix = key_prefix;
    error = pthread_create(&observer->stall_thread, NULL, detect_stalls, observer);
    if (error != 0) {
        free(observer);
        errno = error;
        return NULL;
    }
    observer->scanned_keys = json_object();
    (void)pthread_mutex_init(&observer->mutex, NULL);
    for (unsigned node = 1; node <= nodes; node++) {
        struct sampler *sampler = &observer->samplers[node - 1];

        sampler->observer = observer;
        sampler->node = node;
        atomic_init(&sampler->server, node);
        error = pthread_create(&sampler->thread, NULL, sample_node, sampler);
        if (error != 0) {
            observer_free(observer);
            errno = error;
            return NULL;
        }
        observer->sampler_count++;
    }
    return observer;
}

void observer_follow(struct observer *observer, unsigned node, unsigned server)
{
    atomic_store(&observer->samplers[node - 1].server, server);
}

void observer_free(struct observer *observer)
{
    if (observer == NULL)
        return;
    atomic_store(&observer->stopping, true);
    (void)pthread_join(observer->stall_thread, NULL);
    for (unsigned i = 0; i < observer->sampler_count; i++)
        (void)pthread_join(observer->samplers[i].thread, NULL);
    (void)pthread_mutex_destroy(&observer->mutex);
    json_decref(observer->scanned_keys);
    free(observer);
}
