/*
 * The pin ("Native extends" in docs/protocol.md).
 *
 * Property: while the lock is valid, a quorum keeps its key until the deadline.
 *
 * The lock has been acquired with the short TTL. Any node may refuse any script, and a SET IFEQ may
 * execute at any later moment. A late script is omitted, because it never shortens a TTL. The lock
 * may be detached, after which one process after another imports the same ticket.
 *
 * BROKEN_NO_PIN           A longer extend may follow a SET IFEQ.
 * BROKEN_PIN_ON_REPLY     Only a SET IFEQ that was answered pins the TTL.
 * BROKEN_TICKET_LACKS_PIN The ticket does not carry the pin.
 * BROKEN_NATIVE_IMPORTER  An importer falls back to SET IFEQ too.
 */
#include "common.inc"

#define SHORT 2
#define LONG 4

typedef Node {
    byte ttl = SHORT; /* ticks until the key expires, or 0 without a key */
    byte late_ttl;    /* the TTL of a SET IFEQ in transit, or 0 */
    bool confirmed    /* in the current extend */
};

Node node[NODES];

/* The process that owns the lock. */
byte validity = SHORT;
byte requested;       /* the TTL of the current extend */
byte longest = SHORT; /* the longest TTL that it has requested */
byte pin;             /* 0 if the TTL is not pinned */
bool imported;

byte ticket_pin;

#define CONFIRMED(i) node[i].confirmed
#define OUTLIVES(i) (node[i].ttl >= validity)
#ifdef BROKEN_NO_PIN
#define PERMITTED(t) true
#else
#define PERMITTED(t) (pin == 0 || t <= pin)
#endif
#ifdef BROKEN_NATIVE_IMPORTER
#define MAY_FALL_BACK true
#else
#define MAY_FALL_BACK (!imported)
#endif

inline send_extend(i) {
    if
    :: node[i].ttl > 0 -> /* the script */
        node[i].ttl = MAX(node[i].ttl, requested);
        node[i].confirmed = true
    :: node[i].ttl > 0 && MAY_FALL_BACK -> /* SET IFEQ */
        pin = longest;
        node[i].ttl = longest;
        node[i].confirmed = true
    :: node[i].late_ttl == 0 && MAY_FALL_BACK -> /* SET IFEQ without a reply */
#ifndef BROKEN_PIN_ON_REPLY
        pin = longest;
#endif
        node[i].late_ttl = longest
    :: skip /* The request is lost. */
    fi
}

inline forget_reply(i) {
    node[i].confirmed = false
}

inline extend(ttl) {
    (validity > 0 || imported) && PERMITTED(ttl) ->
    requested = ttl;
    longest = MAX(longest, ttl);
    validity = (validity > ttl -> ttl : validity);
    EACH_NODE(send_extend);
    if
    :: COUNT(CONFIRMED) >= QUORUM -> validity = ttl
    :: else
    fi;
    EACH_NODE(forget_reply);
    requested = 0
}

inline execute_late_extend(i) {
    node[i].late_ttl > 0 ->
    node[i].ttl = (node[i].ttl > 0 -> node[i].late_ttl : 0);
    node[i].late_ttl = 0
}

inline change_process() {
#ifndef BROKEN_TICKET_LACKS_PIN
    ticket_pin = (imported -> ticket_pin : pin);
#endif
    imported = true;
    pin = ticket_pin;
    longest = MAX(pin, SHORT);
    validity = 0 /* An imported lock is valid only after an extend. */
}

inline tick_node(i) {
    node[i].ttl = MAX(node[i].ttl, 1) - 1
}

inline tick() {
    EACH_NODE(tick_node);
    validity = MAX(validity, 1) - 1
}

active proctype model() {
    do
    :: atomic { extend(SHORT) }
    :: atomic { extend(LONG) }
    :: atomic { ANY_NODE(execute_late_extend) }
    :: atomic { change_process() }
    :: atomic { tick() }
    :: assert(COUNT(OUTLIVES) >= QUORUM)
    od
}
