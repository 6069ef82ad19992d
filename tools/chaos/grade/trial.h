/*
 * A trial tests one client against one rule of rules.json. This file holds its state and reaches
 * its verdict, and steps.c drives it.
 *
 * A verdict rests on the order of events and on bounds that hold at any speed. Where only a timeout
 * can show that something does not happen, a stall of the machine makes the verdict inconclusive.
 */
#ifndef CHAOS_GRADE_TRIAL_H
#define CHAOS_GRADE_TRIAL_H

#include "chaos/client/client.h"
#include "chaos/grade/transcript.h"
#include "testkit/db/db.h"

enum {
    TRIAL_NODES = 5,
    TRIAL_NAME_SIZE = 32
};

/* The client under test, and the servers that all of its trials share. */
struct candidate {
    struct db *db;
    char *const *argv; /* of an adapter, or NULL for libredlock */
    struct client_info info;
    bool strict;            /* libredlock with a quarantine and fencing */
    bool broken;            /* The adapter has crashed, hung or broken the protocol. */
    bool stores_other_type; /* Its keys are not strings, so no rival can imitate them. */
    unsigned locks;         /* the number of lock names used so far */
};

struct trial {
    struct candidate *candidate;
    const json_t *rule, *step;
    json_t *result; /* the rule's entry in the report, which has a verdict once the trial ends */
    bool stalled;   /* The machine or the client was too slow for a timeout to mean anything. */
    bool imprecise; /* A measurement was too coarse to decide, so the steps must be repeated. */

    struct proxy *proxy;
    struct link *links[TRIAL_NODES];
    struct transcript *transcript;
    unsigned node_count; /* the nodes that the client uses */
    uint32_t faulty;     /* nodes on which the client may spend its whole timeout */
    uint32_t unreachable;

    struct worker_spec spec;
    char uris[TRIAL_NODES][64];
    struct client *client;
    bool killed; /* The harness has killed the adapter. */

    char lock_name[TRIAL_NAME_SIZE];
    char keys[TRIAL_NODES][RESP_KEY_MAX + TRIAL_NAME_SIZE]; /* the lock's key on each node */
    uint32_t rivals;                                        /* nodes with another owner's key */
    int64_t rival_expiry_ns;                                /* No such key expires earlier. */
    json_t *values;                                         /* stored by earlier acquires */
    int64_t fence;                                          /* of the previous acquire */

    /* The latest call. */
    struct client_lock *lock;
    int64_t calls, ttl_ms, begin_ns, end_ns;
    bool succeeded;
    long position;    /* A step with "between" acts before this command of its call. */
    bool intercepted; /* The call had a command at that position. */
};

enum observation {
    OBSERVED_EVENT,  /* proves a failure at any speed */
    OBSERVED_TIMEOUT /* proves a failure unless the trial has stalled */
};

/* Start the proxy and the client, on the main thread. A failure ends the trial. */
void trial_start(struct trial *trial, struct candidate *candidate, const json_t *rule,
                 json_t *result);

/* Stop the proxy and the client. A trial that has no verdict yet passes, unless it has stalled or
 * is imprecise. */
void trial_finish(struct trial *trial);

/* Return true until the trial has a verdict or the program is interrupted. */
bool trial_is_active(const struct trial *trial);

/* End the trial as inconclusive, for the reason given. */
void trial_give_up(struct trial *trial, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* End the trial because the current step went wrong on `nodes`. The finding is the step's "else",
 * with `detail` in place of "{}". A step without one is a precondition. */
void trial_fail(struct trial *trial, enum observation observation, uint32_t nodes,
                const char *detail);

/* Sleep between two tests of a condition, and count down `*remaining_ms`. Returns false instead if
 * no time remains or the trial has ended. On a busy machine, the wait takes longer. */
bool trial_keep_waiting(struct trial *trial, int64_t *remaining_ms);

/* End the trial and the whole run if the adapter has failed. */
void trial_end_if_broken(struct trial *trial);

/* Undo the network faults. */
void trial_heal(struct trial *trial);

/* Release the client's lock, if it has one. */
void trial_release(struct trial *trial);

/* Release the lock, and replace the client with a new one. */
void trial_restart_client(struct trial *trial);

/* Return the duration in a field of a rule or a step. */
int64_t trial_get_ms(const json_t *object, const char *field, int64_t fallback);

#endif
