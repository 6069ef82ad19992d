/*
 * Records evidence that does not depend on the client under test: the lock keys on each node, read
 * without going through the proxies, and the periods in which the machine stalled.
 */
#ifndef CHAOS_HISTORY_OBSERVER_H
#define CHAOS_HISTORY_OBSERVER_H

struct db;
struct history;
struct observer;

/* Start sampling nodes 1 to `nodes` in background threads. The observer only reads, and reconnects
 * after a restart. Returns NULL and sets errno on failure.
 *
 * For a user's servers, pass the prefix of the run's keys, which must outlive the observer. No
 * other keys are read. With a NULL `key_prefix`, the observer also scans for keys that the client
 * stores under a longer name. */
struct observer *observer_new(struct db *db, unsigned nodes, const char *key_prefix,
                              struct history *history);

/* Sample `node` on another server of the db from now on, as after a failover. */
void observer_follow(struct observer *observer, unsigned node, unsigned server);

/* Stop the threads and free the observer. Accepts NULL. */
void observer_free(struct observer *observer);

#endif
