/*
 * The hash slots of a cluster from servers.h. Functions fail the running test on errors.
 */
#ifndef SLOTS_H
#define SLOTS_H

enum {
    SLOT_COUNT = 16384
};

/* Return the slot of a key, as server 0 computes it. */
int slots_of_key(const char *key);
/* Return the server that member `i` regards as the slot's primary, or -1. */
int slots_owner(int i, int slot);

/* Run CLUSTER SETSLOT on member `i`, with an action such as "NODE" and the ID of member `other`. */
void slots_set(int i, int slot, const char *action, int other);

/* The steps of a migration of `count` slots from `first`. The last tells only the two members. */
void slots_begin_migration(int first, int count, int from, int to);
void slots_move_keys(int first, int count, int from, int to);
void slots_end_migration(int first, int count, int from, int to);
/* Run all three steps, for some hundred slots at a time. */
void slots_migrate(int first, int count, int from, int to);

#endif
