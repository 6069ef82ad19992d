/*
 * The state of one node, and the rules that decide whether it can vote. This module does no I/O.
 *
 * In standard mode, every node votes unless it is a replica, a duplicate or retired. Strict mode
 * also requires evidence that the node has not lost a lock that may still be held:
 *   record     the membership record names this run of the server, so it has not restarted
 *   durable    the record and the settings say that it kept its data, and no replica was seen
 *   observed   by this client, or according to a key on the node, for a whole quarantine
 * The quarantine starts again if the evidence disappears, for example after FLUSHALL.
 *
 * Eligibility is computed from the evidence and the time, and is never stored.
 */
#ifndef REDLOCK__MEMBER_H
#define REDLOCK__MEMBER_H

#include <stdbool.h>
#include <stdint.h>

#include "membership/drift.h"
#include "proto/record.h"
#include "proto/server_info.h"
#include "redlock.h"

/* What all members share. */
struct redlock__membership {
    uint32_t n, drift_ppm;
    uint32_t asked_quorum;    /* 0: as marked, or a majority */
    int64_t asked_max_ttl_ms; /* 0 if the client states no maximum TTL */
    bool allow_eviction;

    /* Some member has, or had, a marker: fleet, n, quorum and max_ttl_ms that most of them share.
     */
    bool marked;
    struct redlock__record marker;
    bool based; /* some member has, or had, a base of fencing numbers */
    uint32_t quorum;

    bool strict;             /* the client or a membership record states a maximum TTL */
    int64_t max_ttl_ms;      /* the smallest stated maximum, or REDLOCK_MAX_TTL_MS; limits TTLs */
    int64_t longest_ttl_ms;  /* the largest stated maximum, or 0; bounds other clients' TTLs */
    int64_t recorded_ttl_ms; /* the largest maximum in a membership record, or 0 */
    int64_t guard_ns;        /* length of a quarantine; 0 in standard mode */
};

struct redlock__eligibility {
    redlock_eligibility kind;
    bool counts;
    int64_t counts_at_ns; /* NEVER: not by waiting */
    char text[REDLOCK_TEXT_LEN];
};

struct redlock__member {
    uint32_t number; /* in the list, from 1 */
    char address[REDLOCK_ADDRESS_LEN];
    bool greeted;
    bool was_primary;             /* this client has seen the node in the primary role */
    int64_t watched_ns;           /* since when this run and its evidence are seen unbroken */
    int64_t proven_ns;            /* the last time they were confirmed */
    int64_t seen_since_ns;        /* by the primary's key, on our clock; NEVER: not known */
    char seen[REDLOCK__SEEN_LEN]; /* that key's value, "": not known */
    bool seen_owed;               /* asked for, for the first time on this connection */
    bool replicas_seen;           /* in this run or an earlier one */
    bool started_durable;         /* the settings say that this run kept the previous run's data */
    bool waived;                  /* the membership record confirms started_durable */
    bool parsed;                  /* there is a marker, and it is understood: see marker */
    struct redlock__record marker;
    bool based; /* there is a base, and it is understood: see base */
    struct redlock__epoch base;
    int64_t counts_since_ns;           /* counted without a break; NEVER: doesn't */
    int64_t forgot_ns;                 /* when its numbers were last seen to be gone */
    struct redlock__server_info facts; /* the newest */
    struct redlock__drift clock;
    int64_t barred_since_ns; /* its clock was stepped then; NEVER: it counts */
    int64_t stepped_us;      /* the same on its clock, as that was after it; 0: it counts */
    const struct redlock__member *twin;
    char misfit[REDLOCK_TEXT_LEN]; /* "": it fits */
};

void redlock__member_init(struct redlock__member *member, uint32_t number, const char *address);

/* A new connection is READY. True if what the primary granted before may be forgotten. */
bool redlock__member_greeted(struct redlock__member *member,
                             const struct redlock__server_info *facts, int64_t now_ns);
/* An answer on this connection to a command that asks for a fact. True as above. */
bool redlock__member_told(struct redlock__member *member, enum redlock__command command,
                          const struct redlock__server_info *facts, int64_t now_ns);

/* Its clock was stepped, or turned out not to have been. */
void redlock__member_bar(struct redlock__member *member, int64_t now_ns);
void redlock__member_unbar(struct redlock__member *member);

/* After a restart it would count at once: it keeps on disk what it acknowledges, is marked as one
 * that does, if it is marked, and has no replicas. */
bool redlock__member_is_durable(const struct redlock__member *member);

/* Return true if the node is trusted to have kept its locks across its last restart. */
bool redlock__member_kept_data(const struct redlock__member *member,
                               const struct redlock__membership *fleet);

/* Return true if the node's uptime is known and shorter than ttl_ms. */
bool redlock__member_is_young(const struct redlock__member *member, int64_t ttl_ms, int64_t now_ns);

/* Marked as durable, but writes nothing down any more. A restart may bring back what it had before,
 * and the marker that vouches for it: what is granted or extended now is worth nothing. */
bool redlock__member_is_lapsed(const struct redlock__member *member);

/* Its marker names the run it is in, with the data it was written to. */
bool redlock__member_is_marked(const struct redlock__member *member);

struct redlock__eligibility redlock__member_standing(const struct redlock__member *member,
                                                     const struct redlock__membership *fleet,
                                                     int64_t now_ns);

/* Return true if the node must be sampled to time its quarantine. Always false in standard mode. */
bool redlock__member_on_probation(const struct redlock__member *member,
                                  const struct redlock__membership *fleet, int64_t now_ns);
/* Its marker should say something else: see *marker. */
bool redlock__member_wants_mark(const struct redlock__member *member,
                                const struct redlock__membership *fleet, int64_t now_ns,
                                struct redlock__record *marker);

/* It has all numbers it ever gave, as far as this client knows: it may grant fenced locks. */
bool redlock__member_remembers(const struct redlock__member *member);

/*
 * Its base should be *base. With the durable waiver it remembers, and only the run is new. Else it
 * counts again after its guard, and gets the largest number that a quorum of the *others* know, all
 * asked after that. False: nothing to do, or not yet.
 */
bool redlock__member_wants_base(const struct redlock__member *members, uint32_t i,
                                const struct redlock__membership *fleet, uint32_t ready,
                                struct redlock__epoch *base);

/* Everything the members have in common, or not: fleet's lower half, twins and misfits.
 * ready: mask of those connected. */
void redlock__membership_update(struct redlock__membership *fleet, struct redlock__member *members,
                                uint32_t ready);

/* Return how long to keep trying to remove a key whose lifetime this client does not know. */
int64_t redlock__membership_cleanup_ms(const struct redlock__membership *fleet);

/*
 * Of those whose clocks stepped forward in the last `recent_ns`: true if all that are connected and
 * measured did, at least a quorum, by the same amount within bounds. Then it is ours that stood
 * still, and no primary forgot anything early by its own doing.
 */
bool redlock__membership_local_clock_stalled(const struct redlock__membership *fleet,
                                             const struct redlock__member *members, uint32_t ready,
                                             int64_t recent_ns, int64_t now_ns);

#endif
