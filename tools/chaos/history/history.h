/*
 * Writes the history of a run: one JSON object per line, in order of arrival. The verdict depends
 * on this file alone (analysis.h).
 *
 * Every record has "i" (its number, from 0), "type" and "t" (the time of the event in nanoseconds
 * of CLOCK_MONOTONIC). Nodes are numbered from 1. An "owner" is the first 16 characters of a lock's
 * value. A question mark denotes an optional field. The analysis ignores additional fields.
 *
 * Written by the runner:
 *   run          nodes ttl_ms node_timeout_ms drift_ppm? client? control? overridden?
 *                "nodes" counts the voting nodes and excludes replicas. "client" is "libredlock"
 *                or the command of an external client. "overridden" names a setting of the
 *                scenario that the command line has changed.
 *   phase        name. Lasts until the next phase. Every prober that has not exited must succeed
 *                during the phase named "recovery".
 *   node         node state(up|down|paused|resumed). "up" also follows a flush or a failover.
 *   clock        node rate_ppb. Written at the start and whenever the node's clock is changed.
 *   fault        fault(number) action state(start|stop) nodes[]? params{}? verified? text?
 *                "pause-client" and "suspend-client" apply to params.worker.
 *   link         A proxy event, for debugging.
 *   measure      name value phase?. A metric that the scenario measured.
 *   violations   checker policy(expected|allowed) phase?. An expected violation must occur
 *                and an allowed one may occur. Any other violation fails the run. A phase covers
 *                the violations that occur in it and those of locks acquired in it.
 *   expect       metric op(eq|ne|ge|le|gt|lt) value phase? precondition?
 *   step         met text precondition? since_ns? limit_ms?. The outcome of a step, as a sentence.
 *                A step that is not met ends the scenario. limit_ms is the wait, timeout or TTL
 *                that may have run out after since_ns. Without it, speed cannot be the cause.
 *   expect_error node text phase?. A call must report an error from the node that contains text.
 *   error        text. The harness or a client failed, so the run is inconclusive.
 *   end          The last record. A history without it is inconclusive.
 *
 * Written by the workers:
 *   worker       worker role(contender|renewer|prober|scripted)
 *   exit         worker how(left|killed|failed)
 *   invoke       worker op(acquire|extend|release) try key ttl_ms? wait_ms? fence? renew?
 *                "try" numbers a worker's acquire calls. All records of one lock share it.
 *   return       worker op try key rc owner? fence? validity_ms? deadline_ns attempts? node[]?
 *                deadline_ns is the claimed end of the lock after a successful acquire or extend.
 *                node[] holds {node vote? text?}, with the votes of redlock_vote_name().
 *   event        worker try event(renewed|shortened|failing|lost). The first two add deadline_ns.
 *   check        worker try held. The client's answer to whether it holds the lock.
 *   enter        worker try key ok. ok is false if another worker is in the critical section.
 *   leave        worker try key ok lost_update?
 *   write        worker try key fenced fence? sequence accepted stale
 *   probe        worker result(ok|failed|missed). t is the time for which it was scheduled.
 *   usage        worker when(begin|end) fds threads rss_kb. Describes the client's process.
 *
 * Written by the observer:
 *   sample       node since_ns keys[]. The lock keys that existed on the node, read between
 *                since_ns and t. Each is [name, owner, remaining TTL in ms or -1 for none].
 *   timeout      node since_ns. The observer waited for the node from since_ns until its timeout.
 *   unobserved   node text. The reason why the node's keys cannot be observed.
 *   stall        since_ns. From since_ns to t, the machine did not schedule a runnable thread,
 *                or was overdue in starting a server.
 */
#ifndef CHAOS_HISTORY_HISTORY_H
#define CHAOS_HISTORY_HISTORY_H

#include <jansson.h>
#include <stdint.h>

struct history;

/* Create the file, which must not exist. Returns NULL and sets errno on failure. */
struct history *history_create(const char *path);

/* Append a record and take ownership of it. Adds "i", and "t" if it is missing. Thread-safe. */
void history_append(struct history *history, json_t *record);

/* Set a callback before the first append. It receives each record on the appending thread, with
 * the history locked. */
typedef void history_listener(void *context, const json_t *record);
void history_listen(struct history *history, history_listener *listener, void *context);

/* Return a new object whose member names are the keys of all "invoke" records so far. The caller
 * owns it. Thread-safe. */
json_t *history_keys(struct history *history);

/* Return the errno of the first failed write, or 0. Records after a failure are discarded. */
int history_error(struct history *history);

/* Flush, close and free the history. Returns 0 or an errno. */
int history_close(struct history *history);

/* Return CLOCK_MONOTONIC in nanoseconds, unaffected by injected clock faults. */
int64_t history_now(void);

#endif
