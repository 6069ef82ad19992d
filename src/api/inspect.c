/*
 * Operations on locks without a handle: inspecting, listing and forced release.
 */
#include <stdlib.h>
#include <string.h>

#include "api/client.h"
#include "api/outcome.h"
#include "lock/key_table.h"
#include "redlock_admin.h"
#include "util/error.h"

enum {
    FORCED_TTL_MS = 10000, /* assumed for a forced release; selects the longest default timeout */
    MAX_PATTERN_LEN = REDLOCK_MAX_KEY_LEN - 2 * REDLOCK_MAX_PREFIX_LEN
};

/* Read a key from all nodes and wait for the replies. Return 0 with an inspection that the caller
 * frees, or an error that is explained in `error`. */
static int inspect_locked(redlock_client *client, const void *key, size_t key_len,
                          struct redlock__inspection **inspection, redlock_error *error)
{
    struct redlock__full_key full;
    int rc = redlock__full_key(client->settings, key, key_len != 0 ? key_len : strlen(key), &full,
                               error);

    if (rc != 0)
        return rc;
    rc = redlock__engine_inspect(client->driver.engine, full.text, full.len, redlock__clock_ns(),
                                 inspection);
    if (rc == 0)
        redlock__wait_locked(&client->driver, &(struct redlock__call){.inspection = *inspection});
    return redlock__result(error, rc);
}

/* Return the mask of the nodes whose result in `inspection` is `vote`. */
static uint32_t find_votes(const struct redlock__inspection *inspection, redlock_vote vote)
{
    uint32_t nodes = 0;

    for (uint32_t i = 0; i < inspection->node_count; i++)
        if (inspection->nodes[i].vote == vote)
            nodes |= redlock__node_bit(i);
    return nodes;
}

/* Copy up to `count` per-node results, with their addresses, to `nodes` unless it is NULL. */
static void copy_inspection(const redlock_client *client,
                            const struct redlock__inspection *inspection,
                            redlock_node_result *nodes, size_t count)
{
    for (uint32_t i = 0; nodes != NULL && i < client->settings->node_count && i < count; i++) {
        nodes[i] = inspection->nodes[i];
        if (nodes[i].address[0] == '\0')
            memcpy(nodes[i].address, client->settings->endpoints[i].address,
                   sizeof nodes[i].address);
    }
}

int redlock_inspect(redlock_client *client, const void *key, size_t key_len,
                    redlock_inspection *result, redlock_node_result *nodes, size_t node_count,
                    redlock_error *error)
{
    struct redlock__inspection *inspection;
    int cancel_state, rc = redlock__client_check_blocking(client, error);

    if (rc != 0)
        return rc;
    if (key == NULL || result == NULL)
        return redlock__fail(error, REDLOCK_ERR_ARGUMENT, "key and inspection must not be NULL");
    cancel_state = redlock__enter(&client->driver);
    rc = inspect_locked(client, key, key_len, &inspection, error);
    if (rc == 0) {
        copy_inspection(client, inspection, nodes, node_count);
        redlock__inspection_summarize(inspection, redlock__engine_quorum(client->driver.engine),
                                      result);
        redlock__engine_free_inspection(client->driver.engine, inspection);
    }
    redlock__leave(&client->driver, cancel_state);
    return rc;
}

/* ---- listing ------------------------------------------------------------ */

/* Add the locks that match the client's prefix followed by `pattern` to `scan`, and wait for all
 * nodes. Return 0 with an inspection that the caller frees, or ERR_MEMORY. */
static int scan_locked(redlock_client *client, const char *pattern, struct redlock__scan *scan,
                       struct redlock__inspection **inspection)
{
    char full[REDLOCK_MAX_KEY_LEN + 1], *end = full;
    int rc;

    for (const char *prefix = client->settings->prefix; *prefix != '\0'; prefix++) {
        if (strchr("*?[\\", *prefix) != NULL)
            *end++ = '\\';
        *end++ = *prefix;
    }
    memcpy(end, pattern, strlen(pattern) + 1);
    rc = redlock__engine_scan(client->driver.engine, full, strlen(full), scan, redlock__clock_ns(),
                              inspection);
    if (rc == 0)
        redlock__wait_locked(&client->driver, &(struct redlock__call){.inspection = *inspection});
    return rc;
}

/* Sort a finished scan and pass a summary of each key to `on_lock`. The per-node results of
 * `inspection` are overwritten with those of each key in turn. */
static void report_locks(struct redlock__inspection *inspection, uint32_t quorum, size_t prefix_len,
                         redlock_list_fn *on_lock, void *context)
{
    struct redlock__scan *scan = inspection->scan;
    uint32_t scanned = find_votes(inspection, REDLOCK_VOTE_OURS);

    if (scan->count > 0)
        qsort(scan->entries, scan->count, sizeof scan->entries[0], redlock__scan_compare_keys);
    for (size_t next = 0; next < scan->count;) {
        const struct redlock__scan_entry *first = &scan->entries[next];
        redlock_inspection summary;

        for (uint32_t i = 0; i < inspection->node_count; i++)
            inspection->nodes[i].vote =
                redlock__has_node(scanned, i) ? REDLOCK_VOTE_FREE : REDLOCK_VOTE_NONE;
        while (next < scan->count && redlock__scan_compare_keys(first, &scan->entries[next]) == 0) {
            const struct redlock__scan_entry *entry = &scan->entries[next++];
            redlock_node_result *node = &inspection->nodes[entry->node];

            node->vote = REDLOCK_VOTE_OTHER_OWNER;
            node->remaining_ms = entry->remaining_ms;
            memcpy(node->owner, entry->owner, sizeof node->owner);
        }
        redlock__inspection_summarize(inspection, quorum, &summary);
        if (first->key_len > prefix_len)
            on_lock(context, first->key + prefix_len, first->key_len - prefix_len, &summary);
    }
}

/* Run redlock_list() with validated arguments. The mutex is released for the callbacks. */
static int list_locked(redlock_client *client, const char *pattern, redlock_list_fn *on_lock,
                       void *context, redlock_node_result *nodes, size_t node_count,
                       redlock_error *error)
{
    struct redlock__driver *driver = &client->driver;
    struct redlock__scan scan = {0};
    struct redlock__inspection *inspection;
    uint32_t quorum;
    int rc = scan_locked(client, pattern, &scan, &inspection);

    if (rc != 0)
        return redlock__result(error, rc);
    copy_inspection(client, inspection, nodes, node_count);
    quorum = redlock__engine_quorum(driver->engine);
    if (redlock__count_nodes(find_votes(inspection, REDLOCK_VOTE_OURS)) < quorum)
        rc = REDLOCK_NO_QUORUM;
    rc = redlock__report_nodes(driver, client->settings, inspection->nodes, rc, error);
    if (rc == 0) { /* No request is pending, so the engine no longer touches the results. */
        redlock__leave(driver, PTHREAD_CANCEL_DISABLE);
        report_locks(inspection, quorum, client->settings->prefix_len, on_lock, context);
        (void)redlock__enter(driver);
    }
    redlock__engine_free_inspection(driver->engine, inspection);
    redlock__scan_destroy(&scan);
    return rc;
}

int redlock_list(redlock_client *client, const char *pattern, redlock_list_fn *on_lock,
                 void *context, redlock_node_result *nodes, size_t node_count, redlock_error *error)
{
    int cancel_state, rc = redlock__client_check_blocking(client, error);

    if (rc != 0)
        return rc;
    if (on_lock == NULL)
        return redlock__fail(error, REDLOCK_ERR_ARGUMENT, "on_lock must not be NULL");
    if (pattern != NULL && strlen(pattern) > MAX_PATTERN_LEN)
        return redlock__fail(error, REDLOCK_ERR_ARGUMENT,
                             "the pattern has %zu bytes, and the limit is %d", strlen(pattern),
                             MAX_PATTERN_LEN);
    cancel_state = redlock__enter(&client->driver);
    rc = list_locked(client, pattern != NULL ? pattern : "*", on_lock, context, nodes, node_count,
                     error);
    redlock__leave(&client->driver, cancel_state);
    return rc;
}

/* ---- forced release ----------------------------------------------------- */

/* Describe in *target the lock to delete: `value`, or the most common value in this library's
 * format if that is NULL. Other values are removed from `inspection`. Return 0, or a result of
 * redlock_force_release() that is explained in `error`. */
static int choose_target_locked(const redlock_client *client,
                                struct redlock__inspection *inspection, const char *value,
                                redlock_inspection *target, redlock_error *error)
{
    uint32_t quorum = redlock__engine_quorum(client->driver.engine);
    uint32_t existing = find_votes(inspection, REDLOCK_VOTE_OTHER_OWNER), wrong_type = 0;

    for (uint32_t i = 0; i < inspection->node_count; i++)
        if (inspection->nodes[i].refusal == REDLOCK_REFUSAL_WRONG_TYPE)
            wrong_type |= redlock__node_bit(i);
    if (redlock__count_nodes(existing | wrong_type | find_votes(inspection, REDLOCK_VOTE_FREE)) <
        quorum)
        return redlock__report_nodes(&client->driver, client->settings, inspection->nodes,
                                     REDLOCK_NO_QUORUM, error);
    for (uint32_t rest = existing; rest != 0; rest &= rest - 1) {
        redlock_node_result *node = &inspection->nodes[redlock__first_node(rest)];

        if (value != NULL ? strcmp(node->owner, value) != 0
                          : redlock_owner_label(node->owner) == NULL)
            node->vote = REDLOCK_VOTE_FREE;
    }
    redlock__inspection_summarize(inspection, quorum, target);
    if (target->votes > 0)
        return 0;
    if (existing == 0 && wrong_type != 0)
        return redlock__fail(error, REDLOCK_ERR_ARGUMENT,
                             "the key is not a string, so it is not a lock");
    if (existing == 0)
        return redlock__fail(error, REDLOCK_EXPIRED, "the key does not exist");
    if (value != NULL)
        return redlock__fail(error, REDLOCK_BUSY, "the key does not have the given value");
    return redlock__fail(
        error, REDLOCK_ERR_ARGUMENT,
        "the key is not a libredlock lock. To delete another library's lock, give its value.");
}

/* Return the result of a forced release from its complete round. A node without the value also
 * confirms the release, so that a lock on a minority can be cleared. `observed` is the mask of the
 * nodes that had a lock before. */
static int classify_forced_release(const struct redlock__lease *lease, uint32_t observed)
{
    const struct redlock__round *round = &lease->round;
    uint32_t confirmed = round->ours | round->free | round->other_owner;

    if (redlock__count_nodes(confirmed) < lease->quorum || (confirmed & observed) == 0)
        return REDLOCK_NO_QUORUM;
    if (round->ours != 0)
        return REDLOCK_OK;
    return round->other_owner != 0 ? REDLOCK_BUSY : REDLOCK_EXPIRED;
}

/* Delete the inspected key wherever it has the target's value, and wait for all nodes. Importing
 * and releasing the lock provides native commands, retries and wake-ups. Fill `error`. */
static int release_target_locked(redlock_client *client,
                                 const struct redlock__inspection *inspection,
                                 const redlock_inspection *target, redlock_node_result *nodes,
                                 size_t node_count, redlock_error *error)
{
    struct redlock__driver *driver = &client->driver;
    redlock_lock lock = {
        .settings = client->settings, .driver = driver, .dispatcher = &client->dispatcher};
    struct redlock__lease_config config = {.ttl_ms = FORCED_TTL_MS, .user = &lock};
    struct redlock__ticket ticket = {.ttl_ms = FORCED_TTL_MS,
                                     .counted = find_votes(inspection, REDLOCK_VOTE_OTHER_OWNER)};
    int rc;

    memcpy(ticket.value, target->owner, sizeof ticket.value);
    rc = redlock__engine_import(driver->engine, inspection->key->bytes, inspection->key->len,
                                &ticket, &config, driver->now_ns, &lock.lease);
    if (rc != 0)
        return redlock__result(error, rc);
    (void)redlock__engine_release(driver->engine, lock.lease, driver->now_ns);
    redlock__wait_locked(driver, &(struct redlock__call){.lease = lock.lease, .all_votes = true});
    rc = classify_forced_release(lock.lease, ticket.counted);
    redlock__copy_node_results_locked(&lock, lock.lease, nodes, node_count);
    lock.phase = REDLOCK__HANDLE_CLOSING;
    rc = redlock__report_operation_locked(&lock, rc, error);
    redlock__drop_lease_locked(&lock, false);
    return rc;
}

int redlock_force_release(redlock_client *client, const void *key, size_t key_len,
                          const char *value, redlock_inspection *released,
                          redlock_node_result *nodes, size_t node_count, redlock_error *error)
{
    struct redlock__inspection *inspection;
    redlock_inspection target = {0};
    int cancel_state, rc = redlock__client_check_blocking(client, error);

    if (rc == 0)
        rc = redlock__client_check_writable(client, error);
    if (rc != 0)
        return rc;
    if (key == NULL)
        return redlock__fail(error, REDLOCK_ERR_ARGUMENT, "key must not be NULL");
    if (value != NULL && !redlock__is_printable(value, REDLOCK_OWNER_LEN - 1))
        return redlock__fail(error, REDLOCK_ERR_ARGUMENT,
                             "the value must consist of at most %d printable ASCII characters",
                             REDLOCK_OWNER_LEN - 1);
    cancel_state = redlock__enter(&client->driver);
    rc = inspect_locked(client, key, key_len, &inspection, error);
    if (rc != 0) {
        redlock__leave(&client->driver, cancel_state);
        return rc;
    }
    copy_inspection(client, inspection, nodes, node_count);
    rc = choose_target_locked(client, inspection, value, &target, error);
    if (rc == 0)
        rc = release_target_locked(client, inspection, &target, nodes, node_count, error);
    else
        redlock__name_key(error, "release", key, key_len != 0 ? key_len : strlen(key));
    if (rc == 0 && released != NULL)
        *released = target;
    redlock__engine_free_inspection(client->driver.engine, inspection);
    redlock__leave(&client->driver, cancel_state);
    return rc;
}
