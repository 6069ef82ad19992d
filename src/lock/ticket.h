/*
 * A ticket, the text form of a detached lock, which lets another process extend or release it.
 *
 * The text is "RANDOM:LIST-TTL-FENCE-PIN-HOLD-TIME-LABEL-NODES" in lower-case hexadecimal. RANDOM
 * and LABEL are the parts of the lock's value. NODES has nine digits for each node: one for the
 * node's flags and eight for its run. The nodes are sorted by address, so the text does not depend
 * on the order in which a client lists them.
 *
 * LIST is a digest of the addresses, which ensures that the importer assigns each entry of NODES to
 * the same node. It is 0 if the only node is a Sentinel service or a cluster, which has many
 * addresses. Any client with one node accepts such a ticket. That is safe, because there is only
 * one entry to assign, and an imported lock is held only after the node has confirmed its random
 * value.
 */
#ifndef REDLOCK__TICKET_H
#define REDLOCK__TICKET_H

#include <stdbool.h>
#include <stdint.h>

#include "redlock_monitor.h"

struct redlock__ticket {
    char value[REDLOCK_OWNER_LEN];
    int64_t ttl_ms;                   /* of the last successful acquire or extend */
    int64_t fence;                    /* fencing token, or 0 */
    uint32_t counted;                 /* the lease's counted set */
    uint32_t distrusted;              /* nodes whose copy of the key may come from a snapshot */
    int64_t pinned_ttl_ms;            /* see lock/claim.h; 0 for none */
    int64_t hold_ms;                  /* remainder of the minimum hold, or 0 */
    int64_t detached_ms;              /* Unix time from which hold_ms counts, or 0 without a hold */
    uint32_t runs[REDLOCK_MAX_NODES]; /* see redlock__ticket_run() */
    bool any_address;                 /* the only node may be listed under other addresses */
};

/* A client's node list in the order that tickets use. */
struct redlock__ticket_list {
    uint32_t count;
    uint32_t fingerprint;             /* digest of the sorted addresses */
    uint8_t order[REDLOCK_MAX_NODES]; /* the client's node indexes, sorted by address */
};

/* Fill `list` with the sort order and a digest of `count` node addresses, so that detached locks do
 * not depend on the configured order. The addresses are not retained. */
void redlock__ticket_list_init(struct redlock__ticket_list *list, const char *const *addresses,
                               uint32_t count);

/* Return a nonzero digest of a server's run ID and latest promotion, or 0 if `run_id` is empty. */
uint32_t redlock__ticket_run(const char *run_id, const char *promotion);

/* Return true if two such digests show that the server restarted or was promoted in between. */
bool redlock__ticket_run_changed(uint32_t before, uint32_t after);

/* Serialize a detached lock (its value, TTL, fencing token and per-node state) as NUL-terminated
 * text for another process to import. */
void redlock__ticket_format(const struct redlock__ticket *ticket,
                            const struct redlock__ticket_list *list, char text[REDLOCK_TICKET_LEN]);

/* Return true if `text`, which may be NULL, starts like a ticket for any list of nodes. */
bool redlock__is_ticket(const char *text);

/* Parse the text of a detached lock. Returns 0, REDLOCK_ERR_ARGUMENT if the text is malformed, or
 * REDLOCK_ERR_MISCONFIGURED if it was made for another node list. `ticket` is written only on
 * success. */
int redlock__ticket_parse(const char *text, const struct redlock__ticket_list *list,
                          struct redlock__ticket *ticket);

#endif
