/*
 * Links locks to cancel handles.
 */
#ifndef REDLOCK__CANCEL_H
#define REDLOCK__CANCEL_H

#include "api/driver.h"

/* One lock's entry in a cancel handle's list. */
struct redlock__cancel_target {
    redlock_cancel_handle *cancel; /* NULL if the lock has none */
    struct redlock__driver *driver;
    struct redlock__interrupt interrupt;
    struct redlock__link link;
};

/* Add a lock to the list of its cancel handle, if it has one, so that redlock_cancel() reaches it.
 * `target` must stay valid until it is unregistered and its interrupt has been applied. */
void redlock__cancel_register(struct redlock__cancel_target *target);

/* Remove a lock from the list of its cancel handle, if it has one, so that redlock_cancel() no
 * longer reaches it. Its interrupt may already have been posted. */
void redlock__cancel_unregister(struct redlock__cancel_target *target);

/* Return true if the lock has a cancel handle on which redlock_cancel() has been called. */
bool redlock__cancel_requested(const struct redlock__cancel_target *target);

#endif
