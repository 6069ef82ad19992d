/*
 * What may exist on the primaries under one token, and how it goes away again.
 *
 * A lease lives with the caller; a grant lives with the servers, and often longer:
 * each attempt has a token, and so a grant, of its own, and every primary to which
 * a SET was ever written has to be told to remove it, also those that never
 * answered. Until that is done, or until the key's time is over, the grant stays.
 *
 * Per primary (masks): `written` a SET went out; `unanswered` no answer to it, and the
 * key not seen since: it may still arrive late, so it is never set again there;
 * `known` the key was seen to be ours. After abandon(): `owed` a removal has not
 * been confirmed; `in_flight` one is on its way; `moved` the connection
 * the SET went out on is gone, so a removal might overtake it (a proxy in between):
 * it is sent once more, a node timeout after it was answered.
 *
 * A native extend sets the time whatever it is (native.c), so one left behind by a dead connection
 * may cut what a later one promised. `late`: one for ttl_ms may still arrive; `cut`: one for less,
 * cut_ms at the least. `asked` one is unanswered, on a connection that lives: it can't be
 * overtaken.
 */
#ifndef REDLOCK__CLAIM_H
#define REDLOCK__CLAIM_H

#include <stdbool.h>
#include <stdint.h>

#include "proto/command.h"
#include "redlock.h"
#include "util/timers.h"

struct redlock__lease;
struct redlock__key;

struct redlock__claim {
    struct redlock__timer timer;        /* the engine's: while something is left to remove */
    uint32_t requests;                  /* on their way, carrying this grant */
    struct redlock__claim *prev, *next; /* in the engine's list */
    struct redlock__key *name;
    struct redlock__lease *lease; /* whose answers these are; NULL once nobody asks */
    uint32_t written, unanswered, known;
    uint32_t distrusted; /* nodes whose key may come from a snapshot; extends skip them */
    uint32_t moved, asked;
    uint32_t asked_round; /* of the newest native extend */

    /* Used until the grant is abandoned. */
    uint32_t late, cut;
    int64_t asked_ms; /* the least of those in `asked` */
    int64_t cut_ms;
    int64_t last_write_ns;

    /* Used after the grant is abandoned. */
    uint32_t owed, in_flight, again, repeated;
    int64_t again_ns; /* when `again` is to be sent */
    int64_t gone_ns;  /* no key of this token can exist from then on */

    int64_t ttl_ms; /* the longest asked for */
    uint8_t token[REDLOCK__TOKEN_HEX / 2];
    uint8_t asked_at; /* primary + 1 that is to tell whether somebody waits; 0: none */
    uint8_t waits_at; /* primary + 1 that said somebody waits, who hasn't been woken; 0: none */
    bool shared;      /* other processes may have the token, and extend */
    bool abandoned;
    bool held; /* the lock was held by it: others may be woken once it is gone */
};

/* Its token as the primaries have it. */
struct redlock__token_text {
    char hex[REDLOCK__TOKEN_HEX + 1];
};
struct redlock__token_text redlock__claim_token(const struct redlock__claim *grant);
/* The token of another process. */
void redlock__claim_take_token(struct redlock__claim *grant, const char *hex);

/* A SET (or a removal's target) was handed to the connection of `nodes`. */
void redlock__claim_set(struct redlock__claim *grant, uint32_t nodes, int64_t ttl_ms,
                        int64_t now_ns);
void redlock__claim_extended(struct redlock__claim *grant, int64_t ttl_ms, int64_t now_ns);

/* Answers of some primaries to SET and EXTEND. */
void redlock__claim_set_answer(struct redlock__claim *grant, uint32_t nodes, redlock_vote vote);
void redlock__claim_extend_answer(struct redlock__claim *grant, uint32_t nodes, redlock_vote vote);

/* A native extend for ttl_ms went out; was answered; was left behind by its connection. */
void redlock__claim_asked(struct redlock__claim *grant, uint32_t nodes, uint32_t round_no,
                          int64_t ttl_ms, int64_t now_ns);
void redlock__claim_told(struct redlock__claim *grant, uint32_t node, uint32_t round_no);
void redlock__claim_left(struct redlock__claim *grant, uint32_t node, int64_t ttl_ms);

/* Where an extend to ttl_ms could be cut: it must not be sent there. */
uint32_t redlock__claim_cut(const struct redlock__claim *grant, int64_t ttl_ms);
/* The token is given to others: what they have to know is the primaries where an extend to more
 * than *cut_ms could be cut. */
uint32_t redlock__claim_share(struct redlock__claim *grant, int64_t *cut_ms);
/* That, on the other side. */
void redlock__claim_warn(struct redlock__claim *grant, uint32_t nodes, int64_t cut_ms);
/* To SETTLE: ours, or not known (its counter may just have been higher). */
void redlock__claim_settle_answer(struct redlock__claim *grant, uint32_t nodes, redlock_vote vote);
/* A SET that a removal may have overtaken has arrived: one more is owed. */
void redlock__claim_landed(struct redlock__claim *grant, uint32_t node);

/* The primary lost its keys, or is another one now. */
void redlock__claim_forgotten(struct redlock__claim *grant, uint32_t node);

/* The connection with a request of this grant on it is gone. written: it may have
 * reached the primary. */
void redlock__claim_dropped(struct redlock__claim *grant, uint32_t node, bool set, bool written);

/* From here on all that is left is to remove. orphan_ms bounds how long a SET
 * without an answer can stay on its way (TCP_USER_TIMEOUT of the connections). */
void redlock__claim_abandon(struct redlock__claim *grant, int64_t orphan_ms);

/* Primaries that need a removal sent now; the caller sends, then tells. */
uint32_t redlock__claim_to_remove(const struct redlock__claim *grant, int64_t now_ns);
void redlock__claim_removing(struct redlock__claim *grant, uint32_t nodes);
/* Those it returns are to be sent another, not before again_ns, which is the caller's to set.
 * passes: of an ERROR, that it will (redlock__error_is_transient()); any other is believed the
 * second time. */
uint32_t redlock__claim_removed(struct redlock__claim *grant, uint32_t nodes, redlock_vote vote,
                                bool passes);

/* `again` and `gone`. */
int64_t redlock__claim_next_deadline(const struct redlock__claim *grant);
void redlock__claim_handle_deadline(struct redlock__claim *grant, int64_t now_ns);

/* Nothing refers to it and nothing is owed: it can be freed. */
bool redlock__claim_done(const struct redlock__claim *grant);

#endif
