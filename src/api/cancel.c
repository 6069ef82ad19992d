/*
 * Cancel handles. Each one lists the locks that use it, which may belong to different clients.
 *
 * redlock_cancel() may run in a signal handler, so it never waits. It only passes each lock to its
 * client as an interrupt. If the list is in use, it leaves that to the thread that is using it.
 */
#include "api/cancel.h"

#include <errno.h>
#include <stdlib.h>

enum {
    BUSY_SLEEP_NS = 20000 /* pause while another thread uses the list */
};

struct redlock_cancel_handle {
    struct redlock__process_state *process; /* fork detection */
    atomic_bool cancelled;
    atomic_bool busy;             /* guards the list */
    struct redlock__list targets; /* those that have not been interrupted */
};

int redlock_cancel_new(redlock_cancel_handle **cancel)
{
    redlock_cancel_handle *created;

    if (cancel == NULL)
        return REDLOCK_ERR_ARGUMENT;
    *cancel = NULL;
    created = calloc(1, sizeof *created);
    if (created == NULL)
        return REDLOCK_ERR_MEMORY;
    created->process = redlock__process_state_new();
    if (created->process == NULL) {
        free(created);
        return REDLOCK_ERR_MEMORY;
    }
    *cancel = created;
    return 0;
}

void redlock_cancel_free(redlock_cancel_handle *cancel)
{
    if (cancel == NULL || !redlock__is_same_process(cancel->process))
        return;
    redlock__process_state_free(cancel->process);
    free(cancel);
}

bool redlock__cancel_requested(const struct redlock__cancel_target *target)
{
    return target->cancel != NULL && atomic_load(&target->cancel->cancelled);
}

void redlock_cancel(redlock_cancel_handle *cancel)
{
    struct redlock__cancel_target *target;
    int cancel_state, saved_errno = errno;

    if (cancel == NULL || !redlock__is_same_process(cancel->process))
        return;
    (void)pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &cancel_state);
    atomic_store(&cancel->cancelled, true);
    if (!atomic_exchange(&cancel->busy, true)) {
        while ((target = REDLOCK__CONTAINER(redlock__list_pop(&cancel->targets),
                                            struct redlock__cancel_target, link)) != NULL)
            redlock__post_interrupt(target->driver, &target->interrupt);
        atomic_store(&cancel->busy, false);
    }
    (void)pthread_setcancelstate(cancel_state, NULL);
    errno = saved_errno;
}

/* Apply `edit` to the target and the list of its cancel handle, if it has one. Then do the work of
 * any redlock_cancel() that found the list in use. */
static void edit_targets(struct redlock__cancel_target *target,
                         void (*edit)(struct redlock__list *, struct redlock__link *))
{
    redlock_cancel_handle *cancel = target->cancel;

    if (cancel == NULL)
        return;
    while (atomic_exchange(&cancel->busy, true))
        redlock__sleep_ns(BUSY_SLEEP_NS);
    edit(&cancel->targets, &target->link);
    atomic_store(&cancel->busy, false);
    if (atomic_load(&cancel->cancelled))
        redlock_cancel(cancel);
}

void redlock__cancel_register(struct redlock__cancel_target *target)
{
    edit_targets(target, redlock__list_append);
}

void redlock__cancel_unregister(struct redlock__cancel_target *target)
{
    edit_targets(target, redlock__list_remove);
}
