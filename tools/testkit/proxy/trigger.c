/* Triggers. A request fault applies as soon as the command's name and key are known. A reply fault
 * waits for the reply that has the same index as the command. */
#include "testkit/proxy/internal.h"

#include <string.h>

void trigger_done_locked(struct connection *conn, uint64_t serial)
{
    struct link *link = conn->link;

    if (serial == 0)
        return;
    link->count.triggered++;
    link->trigger.done = link->trigger.done || serial == link->trigger.serial;
    proxy_report_locked(link, "trigger", conn->number);
}

static void hold_from(struct connection *conn, enum direction direction, uint64_t position)
{
    struct stream *stream = &conn->streams[direction];

    if (position < stream->hold_position)
        stream->hold_position = position;
    stream_count_held_locked(conn, direction);
}

static void wait_for_reply(struct connection *conn, struct effect effect)
{
    if (conn->effects_count == PROXY_EFFECTS_MAX)
        conn_reset_locked(conn);
    else
        conn->effects[conn->effects_count++] = effect;
}

static bool trigger_matches(const struct armed_trigger *trigger,
                            const struct resp_commands *commands)
{
    if (!trigger->any_command && strcmp(trigger->command, commands->name) != 0)
        return false;
    return trigger->any_key || (commands->has_key && commands->key_len == trigger->key_len &&
                                memcmp(commands->key, trigger->key, trigger->key_len) == 0);
}

/* Apply link_flow_at(). Requests before `start` are unaffected, even if they are still queued. */
static void switch_flow(struct connection *conn, uint64_t start)
{
    struct link *link = conn->link;
    struct stream *requests = &conn->streams[REQUESTS];

    if (link->flow[REQUESTS] == FLOW_PASS)
        requests->hold_exempt = start;
    link->flow[link->trigger.direction] = link->trigger.flow;
    if (link->flow[REQUESTS] == FLOW_DROP) {
        requests->lost_by_flow = true;
        stream_drop_locked(conn, REQUESTS, start);
    }
}

static void fire_trigger(struct connection *conn, uint64_t index)
{
    const struct trigger *trigger = &conn->link->trigger.trigger;
    uint64_t serial = conn->link->trigger.serial;
    uint64_t start = conn->commands.resp.start;

    conn->link->trigger.armed = false;
    if (conn->link->trigger.sets_flow) {
        switch_flow(conn, start);
        trigger_done_locked(conn, serial);
    } else if (trigger->action == TRIGGER_DROP_REQUEST) {
        stream_drop_locked(conn, REQUESTS, start);
        trigger_done_locked(conn, serial);
    } else if (trigger->action == TRIGGER_HOLD_REQUEST) {
        if (!conn->streams[REQUESTS].lost)
            hold_from(conn, REQUESTS, start);
        trigger_done_locked(conn, serial);
    } else {
        wait_for_reply(conn, (struct effect){.index = index,
                                             .serial = serial,
                                             .action = trigger->action,
                                             .bytes = trigger->bytes});
    }
}

static void count_name(struct link *link, const char *name)
{
    size_t i = 0;

    while (i < link->names_count && strcmp(link->names[i].name, name) != 0)
        i++;
    if (i == PROXY_NAMES_MAX)
        return;
    if (i == link->names_count)
        memcpy(link->names[link->names_count++].name, name, RESP_NAME_MAX + 1);
    link->names[i].n++;
}

/* Inject a random reset, either before the request or instead of its reply. */
static void inject_random_reset(struct connection *conn, uint64_t index)
{
    struct link *link = conn->link;

    if (link->reset_chance <= 0 || rng_unit(&link->resets) >= link->reset_chance)
        return;
    if (rng_below(&link->resets, 2) == 0)
        conn_reset_locked(conn);
    else
        wait_for_reply(conn, (struct effect){.index = index, .action = TRIGGER_CUT_REPLY});
}

static void handle_command(struct connection *conn)
{
    struct link *link = conn->link;
    struct armed_trigger *trigger = &link->trigger;
    uint64_t index = conn->commands_begun++;

    link->count.commands++;
    count_name(link, conn->commands.name);
    if (trigger->armed && trigger_matches(trigger, &conn->commands) && --trigger->trigger.k <= 0)
        fire_trigger(conn, index);
    if (!conn->dead)
        inject_random_reset(conn, index);
}

/* Remove and store one pending effect for the reply. Return false if there is none. */
static bool take_effect(struct connection *conn, uint64_t index, struct effect *effect)
{
    for (unsigned i = 0; i < conn->effects_count; i++) {
        if (conn->effects[i].index != index)
            continue;
        *effect = conn->effects[i];
        conn->effects[i] = conn->effects[--conn->effects_count];
        return true;
    }
    return false;
}

static void schedule_reset(struct connection *conn, uint64_t position, const struct effect *effect)
{
    if (position >= conn->streams[REPLIES].reset_position)
        return;
    conn->streams[REPLIES].reset_position = position;
    conn->reset_effect = *effect;
}

static void apply_effect(struct connection *conn, const struct effect *effect)
{
    uint64_t start = conn->replies.resp.start;

    if (conn->streams[REPLIES].lost) { /* the reply is dropped anyway */
        trigger_done_locked(conn, effect->serial);
        return;
    }
    switch (effect->action) {
    case TRIGGER_HOLD_REPLY:
        hold_from(conn, REPLIES, start);
        break;
    case TRIGGER_CUT_REPLY:
        schedule_reset(conn, start + effect->bytes, effect);
        return; /* completes after the earlier bytes are sent */
    case TRIGGER_DROP_REPLY:
    case TRIGGER_DROP_REQUEST:
    case TRIGGER_HOLD_REQUEST:
        stream_drop_locked(conn, REPLIES, start);
        break;
    }
    trigger_done_locked(conn, effect->serial);
}

static void handle_reply_start(struct connection *conn)
{
    uint64_t index = conn->replies_begun++;
    struct effect effect;

    while (!conn->dead && take_effect(conn, index, &effect))
        apply_effect(conn, &effect);
}

/* Limit the reset position to the end of its reply, because no further data may arrive. */
static void handle_reply_end(struct connection *conn)
{
    struct stream *stream = &conn->streams[REPLIES];

    if (stream->reset_position != NO_POSITION && stream->reset_position > conn->replies.resp.at &&
        conn->reset_effect.index + 1 == conn->replies_begun)
        stream->reset_position = conn->replies.resp.at;
}

static void tap_message(const struct connection *conn, enum direction direction)
{
    struct link_message message = {.direction = direction, .connection = conn->number};

    if (direction == REQUESTS) {
        message.index = conn->commands_begun;
        message.key = conn->commands.has_key ? conn->commands.key : NULL;
        message.text = conn->commands.resp.text;
    } else {
        message.index = conn->replies_begun;
        message.text = conn->replies.resp.text;
    }
    if (conn->link->tap != NULL)
        conn->link->tap(conn->link->tap_context, &message);
}

static void scan_requests(struct connection *conn, const char *data, size_t n)
{
    enum resp_event event;

    while (n > 0 && !conn->dead) {
        size_t used = resp_commands(&conn->commands, data, n, &event);
        if (event == RESP_COMMAND)
            handle_command(conn);
        if (event != RESP_MORE && resp_complete(&conn->commands.resp))
            tap_message(conn, REQUESTS);
        data += used;
        n -= used;
    }
}

static void scan_replies(struct connection *conn, const char *data, size_t n)
{
    enum resp_event event;

    while (n > 0 && !conn->dead) {
        size_t used = resp_replies(&conn->replies, data, n, &event);
        if (event == RESP_REPLY) {
            handle_reply_start(conn);
        } else if (event == RESP_REPLY_END) {
            handle_reply_end(conn);
            tap_message(conn, REPLIES);
        }
        data += used;
        n -= used;
    }
}

void trigger_scan_locked(struct connection *conn, enum direction direction, const char *data,
                         size_t n)
{
    if (direction == REQUESTS)
        scan_requests(conn, data, n);
    else
        scan_replies(conn, data, n);
    if (!conn->dead && stream_is_held_locked(conn, direction))
        stream_count_held_locked(conn, direction);
}
