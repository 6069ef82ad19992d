/*
 * One connection to one primary, as a machine without I/O: bytes in, bytes out,
 * time as an argument, results pulled.
 *
 *   DOWN --(retry time)--> CONNECTING --connected--> GREETING --greeted--> READY
 *     ^                        |                        |                    |
 *     +---------- redlock__conn_fail (every failure, one function) ----------+
 *
 * Requests wait in one queue, in the order written, and the order in which a primary
 * answers. A request that missed its deadline costs a vote, not the connection: it
 * keeps its place, its late answer is consumed there. Only silence (no
 * byte received, with a request pending, for longer than the silence limit), a
 * protocol error, an overfull queue or a server that is a replica closes the link.
 *
 * The driver (io.c, or a test's simulator) does what redlock__conn_take_task() says,
 * moves bytes, and reports; the engine queues requests and pulls results.
 */
#ifndef REDLOCK__CONN_H
#define REDLOCK__CONN_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "conn/pending.h"
#include "proto/command.h"
#include "proto/server_info.h"
#include "redlock.h"

enum {
    REDLOCK__CONN_MAX_PENDING = 65536,        /* requests without an answer */
    REDLOCK__CONN_MAX_OUT = 64 * 1024 * 1024, /* bytes waiting to be sent */
    REDLOCK__BACKOFF_BASE_MS = 20,            /* first pause after a failed connect */
    REDLOCK__BACKOFF_CAP_MS = 1000,           /* longest, before a jitter of a quarter */
    REDLOCK__LOOKUP_WAIT_MS = 100,            /* before a name's previous addresses are used */
    REDLOCK__REPLICA_RETRY_MS = 1000,         /* minimum lifetime of a connection to a replica */
    REDLOCK__HURRY_MS = 100                   /* a call may ask for a connect this often */
};

/* What all nodes of one client keep up to date together. */
struct redlock__conn_summary {
    uint32_t ready;      /* their bits, while they are READY */
    int64_t deadline_ns; /* no later than the next of any: whoever waits for it begins it anew */
};

struct redlock__conn_config {
    char address[REDLOCK_ADDRESS_LEN]; /* for people: no user, no password */
    const char *user;                  /* NULL: none. Strings live as long as the node */
    const char *password;              /* NULL: no AUTH */
    const char *client_name;
    uint32_t database; /* 0: no SELECT */
    bool proxy;        /* see redlock__conn_supports() */
    int64_t connect_timeout_ns;
    int64_t silence_limit_ns;
    uint64_t seed;                     /* for the jitter of the back-off */
    bool plain;                        /* the greeting asks nothing about the primary */
    struct redlock__conn_summary *all; /* NULL: it is of none */
    uint32_t bit;                      /* its own there */
};

enum redlock__conn_phase {
    REDLOCK__CONN_DOWN,
    REDLOCK__CONN_CONNECTING,
    REDLOCK__CONN_HANDSHAKE,
    REDLOCK__CONN_READY
};

/* What the driver has to do for this node now. */
enum redlock__conn_task {
    REDLOCK__TASK_NONE,
    REDLOCK__TASK_CONNECT, /* open a connection, then _node_connected() or _node_fail() */
    REDLOCK__TASK_CLOSE,   /* close it in order */
    REDLOCK__TASK_ABORT    /* reset it: a SET may be in the send queue */
};

enum redlock__conn_result {
    REDLOCK__RESULT_REPLY,   /* in time: see answer */
    REDLOCK__RESULT_LATE,    /* after RESULT_TIMEOUT of the same request: see answer */
    REDLOCK__RESULT_TIMEOUT, /* deadline missed; ANSWER will not come, LATE or DROPPED will */
    REDLOCK__RESULT_DROPPED  /* the connection is gone, no answer will come; see answer.text */
};

struct redlock__conn_event {
    enum redlock__conn_result result;
    struct redlock__tag tag;
    struct redlock__reply answer; /* vote OURS, FREE, FOREIGN, ERROR; SILENT; DOWN. To a command
                                      that asks for a fact: see redlock__conn_server_info() */
    bool written;                 /* DROPPED: at least one byte had been given to the driver */
    bool timed_out;               /* DROPPED: TIMEOUT was reported before */
};

struct redlock__conn;

/* NULL: out of memory. Starts DOWN and due at once. */
struct redlock__conn *redlock__conn_new(const struct redlock__conn_config *config);
void redlock__conn_free(struct redlock__conn *node); /* NULL accepted; pending is forgotten */

/* --- for the engine --- */

enum redlock__conn_phase redlock__conn_phase(const struct redlock__conn *node);
uint32_t redlock__conn_changes(const struct redlock__conn *node); /* of the phase */
const char *redlock__conn_address(const struct redlock__conn *node);
const char *redlock__conn_text(const struct redlock__conn *node);     /* why last down; "" */
uint32_t redlock__conn_pending(const struct redlock__conn *node);     /* owed, greeting excluded */
uint64_t redlock__conn_connects(const struct redlock__conn *node);    /* links that became READY */
uint64_t redlock__conn_disconnects(const struct redlock__conn *node); /* of those, lost again */
/* What it said about itself on this connection: complete when READY, renewed by every answer to a
 * command that asks for a fact. */
const struct redlock__server_info *redlock__conn_server_info(const struct redlock__conn *node);
bool redlock__conn_owes(const struct redlock__conn *node); /* any answer owed, greeting too */

/* Return false if `command` must not be sent. A proxy such as twemproxy closes the connection when
 * it receives a command that blocks or has no key. */
bool redlock__conn_supports(const struct redlock__conn *node, enum redlock__command command);

/*
 * Appends a request to the output. Only in READY. False if it was not queued: out
 * of memory, or a limit was passed (then the link fails, with that text).
 */
bool redlock__conn_request(struct redlock__conn *node, const struct redlock__tag *tag,
                           const struct redlock__bytes *bytes, int64_t deadline_ns, int64_t now_ns);

/*
 * The next result. DROPPED results of a failed link come first, in queue order,
 * then TIMEOUT of all that were due at the last _handle_deadline(), then answers read. False:
 * none.
 * A protocol error fails the link from here. Replies are parsed here and nowhere else,
 * the greeting's too: call it after each receive, and before a failure is reported
 * behind bytes received, or answers in them come out as DROPPED.
 */
bool redlock__conn_pull(struct redlock__conn *node, int64_t now_ns,
                        struct redlock__conn_event *event);

/* Somebody wants the node: a DOWN node whose last connect began more than
 * REDLOCK__HURRY_MS ago becomes due now. */
void redlock__conn_hurry(struct redlock__conn *node, int64_t now_ns);

/* Return true if the node is DOWN and its backoff has elapsed. */
bool redlock__conn_retry_due(const struct redlock__conn *node, int64_t now_ns);

/* Use these credentials from the next handshake on. The strings are borrowed. A handshake that is
 * in progress is abandoned. */
void redlock__conn_set_credentials(struct redlock__conn *node, const char *user,
                                   const char *password, int64_t now_ns);

/* Nobody wants it any more: closes the connection in order, and connects no more. */
void redlock__conn_rest(struct redlock__conn *node, int64_t now_ns);

/* Earliest of: retry time, connect deadline, request deadline, silence; or earlier: what a request
 * was waited for until, that has been answered since. */
int64_t redlock__conn_next_deadline(const struct redlock__conn *node);
void redlock__conn_handle_deadline(struct redlock__conn *node, int64_t now_ns);

/* --- for the driver --- */

/* Reading it takes it: CLOSE and ABORT are told once, CONNECT once per connect. CLOSE
 * or ABORT comes before the CONNECT that follows it. */
enum redlock__conn_task redlock__conn_take_task(struct redlock__conn *node, int64_t now_ns);
bool redlock__conn_has_task(const struct redlock__conn *node, int64_t now_ns);

/* Time the name lookup of a CONNECTING node. The lookup is overdue after REDLOCK__LOOKUP_WAIT_MS,
 * or after half the connect timeout if that is shorter. */
void redlock__conn_start_lookup_timer(struct redlock__conn *node);
bool redlock__conn_lookup_is_overdue(const struct redlock__conn *node);

/* While CONNECTING: the peer took the connection, and TLS's handshake has begun. */
void redlock__conn_securing(struct redlock__conn *node);
void redlock__conn_connected(struct redlock__conn *node, int64_t now_ns);

/* Failure of whatever was going on: name, connect, send, recv, end of file; nothing when
 * DOWN. After READY the first new connect is due at once, then the pauses grow; a link
 * that was READY for less than BACKOFF_CAP_MS does not start them anew. */
void redlock__conn_fail(struct redlock__conn *node, const char *text, int64_t now_ns);

/* Return the unsent bytes; *len may be 0. Report progress with redlock__conn_sent(). */
const char *redlock__conn_output(const struct redlock__conn *node, size_t *len);
void redlock__conn_sent(struct redlock__conn *node, size_t len);

/* Buffer received bytes. redlock__conn_pull() parses them. */
void redlock__conn_receive(struct redlock__conn *node, const char *data, size_t len,
                           int64_t now_ns);

#endif
