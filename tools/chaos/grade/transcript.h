/* Records what the client and the harness do to one lock, as the evidence for a verdict. All
 * functions are thread-safe. */
#ifndef CHAOS_GRADE_TRANSCRIPT_H
#define CHAOS_GRADE_TRANSCRIPT_H

#include <jansson.h>

#include "testkit/proxy/proxy.h"
#include "testkit/proxy/resp_scanner.h"

struct transcript;

/* The client's commands to one node since transcript_begin_call(). */
struct traffic {
    unsigned sent, answered;
    int64_t first_ns;           /* when the first one reached the proxy */
    int64_t first_reply_ns;     /* when the first reply did, before any delay */
    char key[RESP_KEY_MAX + 1]; /* the key of the first one */
};

/* Record the commands on the links to nodes 1 to `count`. Stop the proxy before freeing the result.
 */
struct transcript *transcript_new(struct link *const *links, unsigned count);
void transcript_free(struct transcript *transcript);

/* Discard the entries, and from now on record the commands whose key contains `lock_name`. */
void transcript_follow(struct transcript *transcript, const char *lock_name);

void transcript_begin_call(struct transcript *transcript);
struct traffic transcript_traffic(struct transcript *transcript, unsigned node);

/* Record an action of the harness on a set of nodes, or a call of the client if the set is empty.
 */
void transcript_add(struct transcript *transcript, uint32_t nodes, const char *action,
                    const char *result);

/* Return the last entries that concern `nodes`, for the caller to free. Each has the strings "by",
 * "nodes", "command" and "reply". Equal commands to several nodes form one entry. */
json_t *transcript_excerpt(struct transcript *transcript, uint32_t nodes);

#endif
