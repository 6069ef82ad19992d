/*
 * Restoring the keys of an exported lock ("Extension and the counted set" in docs/safety.md).
 *
 * Property: once another client has held the lock, its value is never on a quorum again. No importer
 * can then extend it, even with a token that counts every node.
 *
 * The model has no time. The exporter keeps extending, its writes are delayed without limit, keys
 * disappear, and other clients take free nodes. Every node that has the value confirms an extend.
 *
 * BROKEN_NO_PLACEHOLDER   The lock's own value is set on a node that lacks the key.
 * BROKEN_EARLY_REPLACE    A placeholder is replaced although it was set after the extend began.
 * BROKEN_BLIND_REPLACE    The replacement does not compare the key with the placeholder.
 */
#include "common.inc"

mtype = {NONE, OURS, OTHER, PLACEHOLDER, PENDING, SET, REPLACE};

typedef Node {
    mtype key = OURS;     /* NONE, OURS, OTHER or PLACEHOLDER */
    mtype write = NONE;   /* the exporter's write in transit: NONE, SET or REPLACE */
    bool known;           /* the node has accepted the placeholder */
    bool reserved;        /* that was known before the current extend began */
    mtype reply = PENDING /* the key that the current extend found */
};

Node node[NODES];
bool other_held;

#define HAS_OURS(i) (node[i].key == OURS)
#define HAS_OTHER(i) (node[i].key == OTHER)
#define CONFIRMED(i) (node[i].reply == OURS)
#ifdef BROKEN_NO_PLACEHOLDER
#define SET_VALUE OURS
#else
#define SET_VALUE PLACEHOLDER
#endif
#ifdef BROKEN_EARLY_REPLACE
#define RESERVED(i) node[i].known
#else
#define RESERVED(i) node[i].reserved
#endif
#ifdef BROKEN_BLIND_REPLACE
#define MATCHES(i) true
#else
#define MATCHES(i) (node[i].key == PLACEHOLDER)
#endif

inline execute_write(i) {
    node[i].write != NONE ->
    if
    :: node[i].write == SET && node[i].key == NONE ->
        node[i].key = SET_VALUE;
        node[i].known = true
    :: node[i].write == REPLACE && MATCHES(i) -> node[i].key = OURS
    :: else
    fi;
    node[i].write = NONE;
    assert(!other_held || COUNT(HAS_OURS) < QUORUM)
}

/* The reply does not distinguish the placeholder from another owner. */
inline execute_extend(i) {
    node[i].reply == PENDING -> node[i].reply = (node[i].key == PLACEHOLDER -> OTHER : node[i].key)
}

inline change_key(i) {
    node[i].key = (node[i].key == NONE -> OTHER : NONE);
    other_held = other_held || COUNT(HAS_OTHER) >= QUORUM
}

inline restore_key(i) {
    if
    :: node[i].write == NONE && (node[i].reply == NONE || (node[i].reply == OTHER && RESERVED(i))) ->
        node[i].write = (node[i].reply == NONE -> SET : REPLACE);
        node[i].known = false
    :: else
    fi
}

inline send_extend(i) {
    node[i].reserved = node[i].known;
    node[i].reply = PENDING
}

active proctype model() {
    do
    :: atomic { COUNT(CONFIRMED) >= QUORUM -> EACH_NODE(restore_key); EACH_NODE(send_extend) }
    :: atomic { EACH_NODE(send_extend) } /* The previous extend failed. */
    :: atomic { ANY_NODE(execute_extend) }
    :: atomic { ANY_NODE(execute_write) }
    :: atomic { ANY_NODE(change_key) }
    od
}
