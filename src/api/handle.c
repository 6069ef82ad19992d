/*
 * Creates and frees lock handles, and validates their arguments.
 */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "api/client_state.h"

int redlock__request_check(redlock_client *client, const char *key, int64_t ttl_ms,
                           const redlock_lock_options *options, redlock_lock *const *lock,
                           struct redlock__request *request, redlock_error *error)
{
    char text[REDLOCK_TEXT_LEN];
    size_t key_len;
    int rc;

    if (client == NULL || key == NULL || lock == NULL)
        return redlock__fail(error, REDLOCK_ERR_ARGUMENT, "client, key and lock must not be NULL");
    if (!redlock__client_here(client))
        return redlock__result(error, REDLOCK_ERR_FORKED);
    rc = redlock__lock_options_check(client->settings, options, &request->options, text,
                                     sizeof text);
    if (rc != 0)
        return redlock__fail(error, rc, "%s", text);
    key_len = request->options.key_len != 0 ? request->options.key_len : strlen(key);
    rc = redlock__full_key(client->settings, key, key_len, &request->key);
    if (rc != 0)
        return redlock__fail(error, rc, "%s (it has %zu bytes, and the limit is %zu)",
                             redlock_strerror(rc), key_len,
                             REDLOCK_MAX_KEY_LEN - client->settings->prefix_len);
    if (redlock__ttl_check(client->settings, ttl_ms, request->options.min_validity_ms) != 0)
        return redlock__fail_ttl(error, ttl_ms, client->settings->max_ttl_ms);
    request->ttl_ms = ttl_ms;
    return 0;
}

struct redlock__lock_extras *redlock__extras_new(void)
{
    struct redlock__lock_extras *extras = calloc(1, sizeof *extras);

    if (extras != NULL)
        extras->signal = (struct redlock__signal){.fds = {-1, -1}};
    return extras;
}

/* A handle without a lease; NULL: out of memory. */
static redlock_lock *lock_new(redlock_client *client, const redlock_lock_options *options)
{
    redlock_lock *lock = calloc(1, sizeof *lock);

    if (lock == NULL)
        return NULL;
    lock->client = client;
    if (options->on_event == NULL && options->cancel == NULL)
        return lock;
    lock->extras = redlock__extras_new();
    if (lock->extras == NULL) {
        free(lock);
        return NULL;
    }
    lock->extras->on_event = options->on_event;
    lock->extras->event_context = options->event_context;
    lock->extras->cancel = options->cancel;
    return lock;
}

void redlock__lock_free_locked(redlock_lock *lock)
{
    free(lock->extras);
    free(lock);
}

/* Create a handle and take the client's mutex. The cancel handle's mutex must be taken first. */
redlock_lock *redlock__enter_with_lock(redlock_client *client, const redlock_lock_options *options,
                                       int *cancel_state)
{
    redlock_lock *lock = lock_new(client, options);

    if (lock != NULL)
        redlock__register_carrier(lock);
    *cancel_state = redlock__enter(client);
    return lock;
}

void redlock__close_extras_locked(redlock_lock *lock)
{
    struct redlock__lock_extras *extras = lock->extras;

    if (extras->cancel != NULL) {
        /* The cancel handle's mutex must be taken before the client's. */
        redlock__leave(lock->client, PTHREAD_CANCEL_DISABLE);
        redlock__unregister_carrier(lock);
        (void)redlock__enter(lock->client);
    }
    extras->cancel = NULL;
    redlock__signal_close(&extras->signal);
    lock->unread.count = 0;
}

void redlock__leave_without_lock(redlock_lock *lock, int cancel_state)
{
    redlock_client *client = lock->client;
    bool has_callback = lock->extras != NULL && lock->extras->on_event != NULL;

    assert(lock->lease == NULL);
    if (lock->extras != NULL)
        redlock__close_extras_locked(lock);
    if (has_callback && lock->phase != REDLOCK__HANDLE_NEW) {
        lock->phase = REDLOCK__HANDLE_CLOSED;
        redlock__queue_callback_locked(lock);
    } else {
        redlock__lock_free_locked(lock);
    }
    redlock__leave(client, cancel_state);
}

/* Close a handle's descriptor in a forked child. Its memory may still be linked into lists. */
int redlock__lock_discard(redlock_lock *lock)
{
    if (lock->extras != NULL)
        redlock__signal_close(&lock->extras->signal);
    return REDLOCK_ERR_FORKED;
}

int redlock__report_locked(const redlock_client *client, struct redlock__outcome outcome,
                           const redlock_node_result *results, redlock_error *error)
{
    struct redlock__node_outcome nodes[REDLOCK_MAX_NODES];

    for (uint32_t i = 0; i < client->settings->n; i++) {
        const char *last_failure = redlock__conn_text(redlock__engine_node(client->engine, i));

        nodes[i] = (struct redlock__node_outcome){.result = results[i],
                                                  .connecting = last_failure[0] == '\0'};
        if (results[i].vote == REDLOCK_VOTE_INELIGIBLE) {
            redlock_node_health health;

            redlock__engine_health(client->engine, i, &health, client->now_ns);
            nodes[i].quarantine_ms = health.can_vote_in_ms;
        }
    }
    redlock__engine_fleet(client->engine, &outcome.membership);
    outcome.nodes = nodes;
    outcome.node_count = client->settings->n;
    return redlock__outcome_report(&outcome, error);
}

int redlock__report_nodes(const redlock_client *client, redlock_node_result *nodes, int rc,
                          redlock_error *error)
{
    for (uint32_t i = 0; i < client->settings->n; i++)
        memcpy(nodes[i].address, client->settings->endpoints[i].address, sizeof nodes[i].address);
    return redlock__report_locked(client, (struct redlock__outcome){.code = rc}, nodes, error);
}
