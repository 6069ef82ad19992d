/*
 * Cancel handles. Each one lists the locks that use it, which may belong to different clients.
 */
#include "api/cancel.h"

#include <stdlib.h>

struct redlock_cancel_handle {
    struct redlock__process_state *process; /* fork detection */
    atomic_bool cancelled;
    pthread_mutex_t mutex; /* guards the list of targets */
    struct redlock__list targets;
};

int redlock_cancel_new(redlock_cancel_handle **cancel)
{
    redlock_cancel_handle *created;

    if (cancel == NULL)
        return REDLOCK_ERR_ARGUMENT;
    created = calloc(1, sizeof *created);
    if (created == NULL)
        return REDLOCK_ERR_MEMORY;
    created->process = redlock__process_state_new();
    if (created->process == NULL) {
        free(created);
        return REDLOCK_ERR_MEMORY;
    }
    (void)pthread_mutex_init(&created->mutex, NULL);
    *cancel = created;
    return 0;
}

void redlock_cancel_free(redlock_cancel_handle *cancel)
{
    if (cancel == NULL)
        return;
    if (redlock__is_same_process(cancel->process))
        (void)pthread_mutex_destroy(&cancel->mutex);
    redlock__process_state_free(cancel->process);
    free(cancel);
}

bool redlock__cancel_requested(const struct redlock__cancel_target *target)
{
    return target->cancel != NULL && atomic_load(&target->cancel->cancelled);
}

void redlock__cancel_apply_locked(const struct redlock__cancel_target *target)
{
    struct redlock__lease *lease = *target->lease;

    if (redlock__cancel_requested(target) && lease != NULL && lease->op != REDLOCK__OP_NONE)
        redlock__engine_stop(target->driver->engine, lease, REDLOCK_CANCELLED, redlock__clock_ns());
}

/* Cancel one lock's running operation, and wake its caller or the external event loop. */
static void cancel_target(const struct redlock__cancel_target *target)
{
    struct redlock__driver *driver = target->driver;
    int cancel_state = redlock__enter(driver);

    redlock__cancel_apply_locked(target);
    if (!driver->threaded)
        redlock__io_wake(driver->io, REDLOCK__POLLER_BACKGROUND);
    redlock__leave(driver, cancel_state);
}

void redlock_cancel(redlock_cancel_handle *cancel)
{
    if (cancel == NULL || !redlock__is_same_process(cancel->process))
        return;
    (void)pthread_mutex_lock(&cancel->mutex);
    atomic_store(&cancel->cancelled, true);
    for (struct redlock__link *at = cancel->targets.first; at != NULL;
         at = redlock__list_next(&cancel->targets, at))
        cancel_target(REDLOCK__CONTAINER(at, struct redlock__cancel_target, link));
    (void)pthread_mutex_unlock(&cancel->mutex);
}

void redlock__cancel_register(struct redlock__cancel_target *target)
{
    redlock_cancel_handle *cancel = target->cancel;

    if (cancel == NULL)
        return;
    (void)pthread_mutex_lock(&cancel->mutex);
    redlock__list_append(&cancel->targets, &target->link);
    (void)pthread_mutex_unlock(&cancel->mutex);
}

void redlock__cancel_unregister(struct redlock__cancel_target *target)
{
    redlock_cancel_handle *cancel = target->cancel;

    if (cancel == NULL)
        return;
    (void)pthread_mutex_lock(&cancel->mutex);
    redlock__list_remove(&cancel->targets, &target->link);
    (void)pthread_mutex_unlock(&cancel->mutex);
}
