/*
 * Restores the fencing state of nodes that have lost it. See "Fencing" in docs/protocol.md.
 *
 * Every token was committed on a quorum, so any majority of the nodes knows a number that is at
 * least as high. These sources must be read after the node's quarantine, which outlasts every
 * attempt that the node served before the loss.
 */
#ifndef REDLOCK__RECOVERY_H
#define REDLOCK__RECOVERY_H

#include <stdbool.h>
#include <stdint.h>

#include "membership/monitor.h"

/* Zeroed, except for the monitor, which the engine owns. */
struct redlock__recovery {
    struct redlock__monitor *monitor;
    struct {
        uint64_t marker_id;    /* the marker under which the node is being restored, or 0 */
        int64_t since_ns;      /* when it was found to be a voter without fencing state */
        int64_t next_write_ns; /* earliest time to repeat a write that failed */
    } nodes[REDLOCK_MAX_NODES];
};

/* Queue the reads and writes that restore voters without fencing state. Call this after the monitor
 * has handled any event. */
void redlock__recovery_advance(struct redlock__recovery *recovery, int64_t now_ns);

/* Return true if enough nodes have fencing state to restore the others. */
bool redlock__recovery_is_possible(const struct redlock__monitor *monitor);

/* Return true if the connected nodes show that fenced locks need an administrator: none was
 * initialized, or too many belong to other clients. */
bool redlock__recovery_needs_init(const struct redlock__monitor *monitor);

/* Return why the node cannot issue fencing tokens, as a static string or in `text`. */
const char *redlock__recovery_explain(const struct redlock__monitor *monitor, uint32_t node,
                                      char text[REDLOCK_TEXT_LEN]);

#endif
