#include "chaos/grade/transcript.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "chaos/history/history.h"
#include "chaos/report/document.h"
#include "chaos/scenario/scenario.h"

enum {
    MAX_ENTRIES = 1024, /* The oldest entry makes room for a new one. */
    MAX_EXCERPT = 16
};

struct entry {
    const char *by;
    uint32_t nodes;
    uint64_t connection, index; /* of a command that awaits its reply */
    char command[RESP_TEXT_MAX + 1], reply[RESP_TEXT_MAX + 1];
};

struct tap {
    struct transcript *transcript;
    unsigned node;
    struct traffic traffic;
};

struct transcript {
    pthread_mutex_t mutex;
    char lock_name[SCENARIO_MAX_NAME + 1];
    struct tap taps[SCENARIO_MAX_NODES];
    struct entry entries[MAX_ENTRIES];
    size_t count;
};

static struct entry take_entry(struct transcript *transcript, size_t i)
{
    struct entry entry = transcript->entries[i];

    transcript->count--;
    memmove(&transcript->entries[i], &transcript->entries[i + 1],
            (transcript->count - i) * sizeof entry);
    return entry;
}

static void append_entry(struct transcript *transcript, struct entry entry, const char *reply)
{
    if (transcript->count == MAX_ENTRIES)
        (void)take_entry(transcript, 0);
    (void)snprintf(entry.reply, sizeof entry.reply, "%s", reply);
    transcript->entries[transcript->count++] = entry;
}

static void record_command(struct tap *tap, const struct link_message *message)
{
    struct entry entry = {.by = "client",
                          .nodes = NODE(tap->node),
                          .connection = message->connection,
                          .index = message->index};

    if (message->key != NULL ? strstr(message->key, tap->transcript->lock_name) == NULL
                             : find_word("MULTI multi EXEC exec", message->text) < 0)
        return;
    if (tap->traffic.sent++ == 0)
        tap->traffic.first_ns = history_now();
    if (message->key != NULL && tap->traffic.key[0] == '\0')
        (void)snprintf(tap->traffic.key, sizeof tap->traffic.key, "%s", message->key);
    (void)snprintf(entry.command, sizeof entry.command, "%s", message->text);
    append_entry(tap->transcript, entry, "(no reply)");
}

/* The command moves to the end, so that one that was held appears where it took effect. */
static void record_reply(struct tap *tap, const struct link_message *message)
{
    struct transcript *transcript = tap->transcript;

    for (size_t i = 0; i < transcript->count; i++) {
        const struct entry *entry = &transcript->entries[i];

        if (entry->nodes == NODE(tap->node) && entry->connection == message->connection &&
            entry->index == message->index) {
            append_entry(transcript, take_entry(transcript, i), message->text);
            if (tap->traffic.answered++ == 0)
                tap->traffic.first_reply_ns = history_now();
            return;
        }
    }
}

static void record_message(void *context, const struct link_message *message)
{
    struct tap *tap = context;

    pthread_mutex_lock(&tap->transcript->mutex);
    if (message->direction == REQUESTS)
        record_command(tap, message);
    else
        record_reply(tap, message);
    pthread_mutex_unlock(&tap->transcript->mutex);
}

struct transcript *transcript_new(struct link *const *links, unsigned count)
{
    struct transcript *transcript = calloc(1, sizeof *transcript);

    if (transcript == NULL)
        abort();
    (void)pthread_mutex_init(&transcript->mutex, NULL);
    for (unsigned i = 0; i < count; i++) {
        transcript->taps[i] = (struct tap){.transcript = transcript, .node = i + 1};
        link_tap(links[i], record_message, &transcript->taps[i]);
    }
    return transcript;
}

void transcript_free(struct transcript *transcript)
{
    (void)pthread_mutex_destroy(&transcript->mutex);
    free(transcript);
}

void transcript_follow(struct transcript *transcript, const char *lock_name)
{
    pthread_mutex_lock(&transcript->mutex);
    (void)snprintf(transcript->lock_name, sizeof transcript->lock_name, "%s", lock_name);
    transcript->count = 0;
    pthread_mutex_unlock(&transcript->mutex);
}

void transcript_begin_call(struct transcript *transcript)
{
    pthread_mutex_lock(&transcript->mutex);
    for (unsigned i = 0; i < SCENARIO_MAX_NODES; i++)
        transcript->taps[i].traffic = (struct traffic){0};
    pthread_mutex_unlock(&transcript->mutex);
}

struct traffic transcript_traffic(struct transcript *transcript, unsigned node)
{
    struct traffic traffic;

    pthread_mutex_lock(&transcript->mutex);
    traffic = transcript->taps[node - 1].traffic;
    pthread_mutex_unlock(&transcript->mutex);
    return traffic;
}

void transcript_add(struct transcript *transcript, uint32_t nodes, const char *action,
                    const char *result)
{
    struct entry entry = {.by = nodes != 0 ? "harness" : "call", .nodes = nodes};

    (void)snprintf(entry.command, sizeof entry.command, "%s", action);
    pthread_mutex_lock(&transcript->mutex);
    append_entry(transcript, entry, result);
    pthread_mutex_unlock(&transcript->mutex);
}

/* Add an entry to the excerpt, or only its nodes to an equal entry of the same call. */
static void merge_entry(struct entry *excerpt, size_t *count, const struct entry *entry)
{
    for (size_t i = *count; i-- > 0 && excerpt[i].nodes != 0;) {
        if ((excerpt[i].nodes & entry->nodes) != 0)
            break;
        if (strcmp(excerpt[i].command, entry->command) == 0 &&
            strcmp(excerpt[i].reply, entry->reply) == 0) {
            excerpt[i].nodes |= entry->nodes;
            return;
        }
    }
    if (*count == MAX_EXCERPT)
        memmove(excerpt, excerpt + 1, --*count * sizeof *excerpt);
    excerpt[(*count)++] = *entry;
}

static json_t *describe_entry(const struct entry *entry)
{
    char nodes[3 * SCENARIO_MAX_NODES] = "";
    int length = 0;

    FOR_EACH_NODE(node, entry->nodes)
    {
        length += snprintf(nodes + length, sizeof nodes - (size_t)length, "%s%u",
                           length > 0 ? "," : "", node);
    }
    return json_pack("{s:s, s:s, s:o, s:o}", "by", entry->by, "nodes", nodes, "command",
                     doc_format("%s", entry->command), "reply", doc_format("%s", entry->reply));
}

json_t *transcript_excerpt(struct transcript *transcript, uint32_t nodes)
{
    struct entry excerpt[MAX_EXCERPT];
    size_t count = 0;
    json_t *lines = json_array();

    pthread_mutex_lock(&transcript->mutex);
    for (size_t i = 0; i < transcript->count; i++) {
        struct entry entry = transcript->entries[i];

        if (entry.nodes != 0 && (entry.nodes & nodes) == 0)
            continue;
        entry.nodes &= nodes;
        merge_entry(excerpt, &count, &entry);
    }
    pthread_mutex_unlock(&transcript->mutex);
    for (size_t i = 0; i < count; i++)
        (void)json_array_append_new(lines, describe_entry(&excerpt[i]));
    return lines;
}
