/*
 * Links locks to cancel handles. A cancel handle's mutex is always taken before a client's mutex.
 */
#ifndef REDLOCK__CANCEL_H
#define REDLOCK__CANCEL_H

#include "api/driver.h"

/* One lock's entry in a cancel handle's list. */
struct redlock__cancel_target {
    redlock_cancel_handle *cancel; /* NULL if the lock has none */
    struct redlock__driver *driver;
    struct redlock__lease *const *lease; /* the lock's lease pointer; read under the mutex */
    struct redlock__link link;
};

/* Add a lock to its cancel handle, if it has one, or remove it. `target` must stay valid in
 * between. The client's mutex must not be held. */
void redlock__cancel_register(struct redlock__cancel_target *target);
void redlock__cancel_unregister(struct redlock__cancel_target *target);

/* Return true if the lock has a cancel handle on which redlock_cancel() has been called. */
bool redlock__cancel_requested(const struct redlock__cancel_target *target);

/* End the lock's running operation, if any, with REDLOCK_CANCELLED if that was requested. */
void redlock__cancel_apply_locked(const struct redlock__cancel_target *target);

#endif
