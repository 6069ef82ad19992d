/*
 * Mutants are variants of libredlock that each lack one safeguard. They are the negative controls
 * of the checkers. mutant_worker.c implements them.
 */
#ifndef CHAOS_CLIENT_MUTANTS_H
#define CHAOS_CLIENT_MUTANTS_H

enum mutant {
    MUTANT_NONE,
    MUTANT_MINORITY_QUORUM,        /* Needs one vote fewer than a majority. */
    MUTANT_IGNORE_EVICTION,        /* Accepts nodes that may evict locks. */
    MUTANT_SKIP_FENCE_COMMIT,      /* Does not commit its fencing token to a quorum. */
    MUTANT_UNCHECKED_FENCE_COMMIT, /* Counts a commit on a node that had reached the token. */
    MUTANT_IGNORE_SUSPEND,         /* Uses a clock that stops while the machine is suspended. */
    MUTANT_COUNT_DUPLICATES,       /* Counts two addresses of one server as two nodes. */
    MUTANT_NO_CONNECTION_RESET,    /* Lets an abandoned connection deliver its requests. */
    MUTANT_COUNT
};

/* Return the mutant with this name, or MUTANT_NONE if the name is unknown or NULL. */
enum mutant mutant_find(const char *name);

#endif
