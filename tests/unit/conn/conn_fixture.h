/*
 * A connection in virtual time, for tests that act as both its driver and its engine.
 */
#ifndef CONN_FIXTURE_H
#define CONN_FIXTURE_H

#include <check.h>
#include <stdio.h>
#include <string.h>

#include "conn/conn.h"
#include "lock/validity.h"

#define MS(n) ((n)*REDLOCK__MS)

/* The handshake replies of a node without a marker. They are literals so that tests can join them.
 */
#define RUN_ID "0123456789abcdef0123456789abcdef01234567"
#define SERVER_REPLY "$72\r\nrun_id:" RUN_ID "\r\nuptime_in_seconds:100\r\n\r\n"
#define REPLICATION_REPLY                                                                          \
    "$56\r\nrole:master\r\nconnected_slaves:0\r\nsecond_repl_offset:-1\r\n\r\n"
#define MEMORY_REPLY "$29\r\nmaxmemory_policy:noeviction\r\n\r\n"
#define SETTINGS_REPLY                                                                             \
    "*6\r\n$10\r\nappendonly\r\n$3\r\nyes\r\n$11\r\nappendfsync\r\n$6\r\nalways\r\n"               \
    "$25\r\nno-appendfsync-on-rewrite\r\n$2\r\nno\r\n"
#define MARKER_REPLY "*2\r\n$0\r\n\r\n$16\r\n1700000000123456\r\n"
#define KEY_REPLY "$-1\r\n"
#define TIME_REPLY "*2\r\n$10\r\n1700000000\r\n$6\r\n123456\r\n"
#define INFO_REPLIES SERVER_REPLY REPLICATION_REPLY MEMORY_REPLY SETTINGS_REPLY KEY_REPLY TIME_REPLY
#define HANDSHAKE_REPLIES "+OK\r\n" INFO_REPLIES

static int64_t now;
static struct redlock__conn *conn;
static char trace[8192]; /* see trace_event() */

static const struct redlock__conn_config default_config = {
    .address = "redis://10.0.0.1:6379",
    .client_name = "lib",
    .connect_timeout_ns = MS(1000),
    .response_timeout_ns = MS(2000),
    .jitter_seed = 7,
};

/* Reset the clock and the trace, and create the connection from `config`. */
static inline void setup_with(const struct redlock__conn_config *config)
{
    now = MS(1000000);
    trace[0] = '\0';
    conn = redlock__conn_new(config);
    ck_assert_ptr_nonnull(conn);
}

static inline void setup(void)
{
    setup_with(&default_config);
}

static inline void teardown(void)
{
    redlock__conn_free(conn);
}

/* Append an event to the trace: its result (A for a timely reply, L late, T timeout, D dropped),
 * its round, the flags + (OURS), w (written) and t (timed out), its text and a semicolon. */
static inline void trace_event(const struct redlock__conn_event *event)
{
    char letter = "ALTD"[event->result];
    size_t used = strlen(trace);
    snprintf(trace + used, sizeof(trace) - used, "%c%u%s%s%s%s;", letter, event->tag.round,
             event->reply.vote == REDLOCK_VOTE_OURS ? "+" : "", event->written ? "w" : "",
             event->timed_out ? "t" : "", event->reply.text[0] != '\0' ? event->reply.text : "");
}

/* Pull all events and return their trace. */
static inline const char *pull_all(void)
{
    struct redlock__conn_event event;
    trace[0] = '\0';
    while (redlock__conn_pull(conn, now, &event))
        trace_event(&event);
    return trace;
}

/* Handle the deadlines that are due, then pull all events and return their trace. */
static inline const char *pull_due(void)
{
    redlock__conn_handle_deadline(conn, now);
    return pull_all();
}

/* Report all output as sent and return its length. */
static inline size_t send_all(void)
{
    size_t len;
    redlock__conn_output(conn, &len);
    redlock__conn_sent(conn, len);
    return len;
}

static inline void receive(const char *text)
{
    redlock__conn_receive(conn, text, strlen(text), now);
}

/* Take the connection from DOWN to HANDSHAKE. */
static inline void start_handshake(void)
{
    ck_assert_int_eq(redlock__conn_take_task(conn, now), REDLOCK__TASK_CONNECT);
    redlock__conn_connected(conn, now);
    ck_assert_int_eq(redlock__conn_phase(conn), REDLOCK__CONN_HANDSHAKE);
}

/* Take the connection from DOWN to READY. */
static inline void make_ready(void)
{
    start_handshake();
    send_all();
    receive(HANDSHAKE_REPLIES);
    ck_assert_str_eq(pull_all(), "");
    ck_assert_int_eq(redlock__conn_phase(conn), REDLOCK__CONN_READY);
}

#define LOCK_VALUE "0123456789abcdef0123456789abcdef"

/* Queue a request tagged with `command` and `round`. Return true if it was queued. */
static inline bool queue_request(enum redlock__command command, uint32_t round, int64_t timeout_ms)
{
    struct redlock__bytes bytes;
    struct redlock__tag tag = {.owner = &trace, .command = command, .round = round};
    bool queued;

    if (command == REDLOCK__CMD_SET)
        redlock__encode(&bytes, REDLOCK__CMD_SET,
                        &(struct redlock__args){
                            .key = "key", .key_len = 3, .value = LOCK_VALUE, .numbers = {1000}});
    else
        redlock__encode(&bytes, REDLOCK__CMD_RELEASE,
                        &(struct redlock__args){.key = "key", .key_len = 3, .value = LOCK_VALUE});
    queued = redlock__conn_request(conn, &tag, &bytes, now + MS(timeout_ms), now);
    redlock__bytes_free(&bytes);
    return queued;
}

static inline void assert_down(const char *text)
{
    ck_assert_int_eq(redlock__conn_phase(conn), REDLOCK__CONN_DOWN);
    ck_assert_str_eq(redlock__conn_last_error(conn), text);
}

#endif
