#include "worker_fixture.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "chaos/history/history.h"
#include "support.h"

/* These times are long enough for a busy machine. */
enum {
    REPLY_TIMEOUT_MS = 30000,
    TTL_MS = 30000,
    NODE_TIMEOUT_MS = 2000
};

static struct fixture {
    struct history *history;
    struct workers *pool;
    int server_count, worker_count;
    bool fencing;
    json_t *records, *reply;
} fixture;
static pthread_mutex_t records_mutex = PTHREAD_MUTEX_INITIALIZER;

int fixture_main(int argc, char **argv, Suite *(*create_suite)(void))
{
    if (argc == 3 && strcmp(argv[1], "worker") == 0)
        return worker_main(argv[2]);
    return test_run_suite(create_suite());
}

static void store_record(void *context, const json_t *record)
{
    pthread_mutex_lock(&records_mutex);
    (void)json_array_append_new(context, json_deep_copy(record));
    pthread_mutex_unlock(&records_mutex);
}

void fixture_open(int server_count)
{
    char path[64];

    servers_start(server_count);
    (void)snprintf(path, sizeof path, "/tmp/redlock-test-history-%d", (int)getpid());
    fixture = (struct fixture){
        .history = history_create(path), .server_count = server_count, .records = json_array()};
    ck_assert_ptr_nonnull(fixture.history);
    (void)unlink(path);
    history_listen(fixture.history, store_record, fixture.records);
    fixture.pool = workers_new(fixture.history);
    ck_assert_ptr_nonnull(fixture.pool);
}

void fixture_close(void)
{
    workers_free(fixture.pool);
    ck_assert_int_eq(history_close(fixture.history), 0);
    json_decref(fixture.records);
    json_decref(fixture.reply);
    servers_stop();
}

void fixture_enable_fencing(void)
{
    servers_skip_quarantine(fixture.server_count);
    fixture.fencing = true;
}

static json_t *parse_json(const char *text)
{
    char copy[1024];
    json_error_t error;
    json_t *json;

    (void)snprintf(copy, sizeof copy, "%s", text);
    for (char *quote = copy; (quote = strchr(quote, '\'')) != NULL;)
        *quote = '"';
    json = json_loads(copy, 0, &error);
    ck_assert_msg(json != NULL, "%s: %s", text, error.text);
    return json;
}

static bool matches_pattern(const json_t *actual, json_t *pattern)
{
    const char *field;
    json_t *value;

    if (!json_is_object(pattern))
        return json_equal(actual, pattern);
    json_object_foreach(pattern, field, value)
    {
        if (!matches_pattern(json_object_get(actual, field), value))
            return false;
    }
    return true;
}

json_t *fixture_spec(const char *name, const char *fields)
{
    json_t *nodes = json_array(), *spec;

    for (int i = 0; i < fixture.server_count; i++)
        (void)json_array_append_new(nodes, json_string(servers_uri(i)));
    spec = json_pack("{s:s, s:i, s:s, s:o, s:i, s:i, s:i, s:b}", "worker", name, "number",
                     ++fixture.worker_count, "role", "scripted", "nodes", nodes, "ttl_ms", TTL_MS,
                     "node_timeout_ms", NODE_TIMEOUT_MS, "max_ttl_ms", fixture.fencing ? TTL_MS : 0,
                     "fence", fixture.fencing);
    (void)json_object_update_new(spec, parse_json(fields));
    return spec;
}

struct worker *fixture_start(json_t *spec)
{
    struct worker *worker = worker_start(fixture.pool, spec);

    ck_assert_str_eq(worker_error(fixture.pool), "");
    ck_assert_ptr_nonnull(worker);
    return worker;
}

void fixture_expect_start_error(json_t *spec, const char *substring)
{
    ck_assert_ptr_null(worker_start(fixture.pool, spec));
    ck_assert_msg(strstr(worker_error(fixture.pool), substring) != NULL, "no \"%s\" in \"%s\"",
                  substring, worker_error(fixture.pool));
}

void fixture_stop(struct worker *worker)
{
    ck_assert_int_eq(worker_stop(worker, REPLY_TIMEOUT_MS), 0);
}

void fixture_send(struct worker *worker, const char *command)
{
    ck_assert_int_eq(worker_send(worker, parse_json(command)), 0);
}

const json_t *fixture_receive(struct worker *worker, const char *pattern)
{
    json_t *expected = parse_json(pattern);

    json_decref(fixture.reply);
    fixture.reply = worker_receive(worker, REPLY_TIMEOUT_MS);
    ck_assert_msg(fixture.reply != NULL, "%s: expected %s, got no reply", worker_name(worker),
                  pattern);
    if (!matches_pattern(fixture.reply, expected))
        ck_abort_msg("%s: expected %s, got %s", worker_name(worker), pattern,
                     json_dumps(fixture.reply, 0));
    json_decref(expected);
    return fixture.reply;
}

const json_t *fixture_call(struct worker *worker, const char *command, const char *pattern)
{
    fixture_send(worker, command);
    return fixture_receive(worker, pattern);
}

/* Count the matching records, and store the one with the given index in *found. */
static int search_records(const char *pattern, int index, const json_t **found)
{
    json_t *expected = parse_json(pattern);
    int count = 0;

    pthread_mutex_lock(&records_mutex);
    for (size_t i = 0; i < json_array_size(fixture.records); i++) {
        const json_t *record = json_array_get(fixture.records, i);

        if (matches_pattern(record, expected) && count++ == index)
            *found = record;
    }
    pthread_mutex_unlock(&records_mutex);
    json_decref(expected);
    return count;
}

int fixture_count(const char *pattern)
{
    const json_t *first;

    return search_records(pattern, 0, &first);
}

const json_t *fixture_record(const char *pattern, int index)
{
    const json_t *record = NULL;

    ck_assert_msg(search_records(pattern, index, &record) > index, "too few records match %s",
                  pattern);
    return record;
}

int64_t get_integer(const json_t *object, const char *field)
{
    return json_integer_value(json_object_get(object, field));
}

const char *get_string(const json_t *object, const char *field)
{
    const char *text = json_string_value(json_object_get(object, field));

    return text != NULL ? text : "";
}
