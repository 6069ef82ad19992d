/*
 * What the redlock command needs beyond the public API.
 */
#include "api/diagnostics.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/client.h"
#include "api/outcome.h"
#include "lock/validity.h"
#include "os/system.h"
#include "proto/fence.h"
#include "proto/refusal.h"
#include "proto/topology.h"
#include "proto/value.h"

enum {
    MAX_COUNTER_BATCH = 512 /* hash slots whose counters are read in one round trip */
};

size_t redlock__diagnostics_health(const redlock_client *client,
                                   redlock_node_health nodes[REDLOCK_MAX_NODES],
                                   struct redlock__node_details details[REDLOCK_MAX_NODES])
{
    return redlock__client_health(client, nodes, details, REDLOCK_MAX_NODES);
}

int64_t redlock__diagnostics_node_timeout_ms(const redlock_client *client, int64_t ttl_ms)
{
    return redlock__node_timeout_ms(client->settings->node_timeout_ms, ttl_ms);
}

int64_t redlock__diagnostics_max_validity_ms(int64_t ttl_ms, uint32_t drift_ppm)
{
    return ttl_ms < 1 ? 0 : redlock__max(0, redlock__usable_ms(ttl_ms, drift_ppm));
}

bool redlock__diagnostics_is_released(const char *owner)
{
    return redlock__value_is_released(owner);
}

bool redlock__diagnostics_is_ticket(const char *text)
{
    return redlock__is_ticket(text);
}

bool redlock__diagnostics_find_shard(redlock_client *client, uint32_t node, const char *key,
                                     char address[REDLOCK_ADDRESS_LEN])
{
    struct redlock__full_key full;

    if (redlock__full_key(client->settings, key, strlen(key), &full, NULL) != 0)
        return false;
    (void)pthread_mutex_lock(&client->driver.mutex);
    redlock__engine_find_shard(client->driver.engine, node, full.text, full.len, address);
    (void)pthread_mutex_unlock(&client->driver.mutex);
    return true;
}

int redlock__diagnostics_classify(redlock_client *client, const redlock_node_result *results)
{
    struct redlock__driver *driver = &client->driver;
    int cancel_state = redlock__enter(driver);
    int rc = redlock__engine_poll_ready(driver->engine, driver->now_ns, driver->now_ns);
    uint32_t working = 0;

    for (uint32_t i = 0; i < client->settings->node_count; i++) {
        redlock_vote vote = results[i].vote;

        if (vote == REDLOCK_VOTE_ERROR || vote == REDLOCK_VOTE_TIMEOUT || vote == REDLOCK_VOTE_DOWN)
            driver->results[i] = results[i];
        else
            driver->results[i] = redlock__engine_readiness(driver->engine, i);
        working += driver->results[i].vote == REDLOCK_VOTE_NONE;
    }
    if (rc != REDLOCK_ERR_MISCONFIGURED)
        rc = working >= redlock__engine_quorum(driver->engine) ? REDLOCK_OK : REDLOCK_NO_QUORUM;
    rc = redlock__report_nodes(driver, client->settings, driver->results, rc, NULL);
    redlock__leave(driver, cancel_state);
    return rc;
}

uint32_t redlock__diagnostics_poll_releases(redlock_client *client)
{
    struct redlock__driver *driver = &client->driver;
    int cancel_state = redlock__enter(driver);
    uint32_t nodes = redlock__engine_poll_releases(driver->engine, driver->now_ns);

    redlock__leave(driver, cancel_state);
    return nodes;
}

bool redlock__diagnostics_is_own_value(redlock_client *client, const char *owner)
{
    int cancel_state = redlock__enter(&client->driver);
    bool is_own = redlock__engine_is_own_value(client->driver.engine, owner);

    redlock__leave(&client->driver, cancel_state);
    return is_own;
}

/* Raise `highest` to the counter `key` in a node's result. Return false if the node has refused
 * or timed out. A node that is down costs nothing, and must not hide the counters of the others. */
static bool record_counter(const redlock_node_result *node, const char *key, int64_t max_token,
                           struct redlock__diagnostics_counter *highest)
{
    size_t digits = strspn(node->owner, "0123456789");
    int64_t value_us = strtoll(node->owner, NULL, 10);

    if (node->vote == REDLOCK_VOTE_FREE || node->vote == REDLOCK_VOTE_INELIGIBLE)
        return true;
    if (node->vote != REDLOCK_VOTE_OTHER_OWNER && node->refusal != REDLOCK_REFUSAL_WRONG_TYPE) {
        if (redlock__refusal_is_acl(node->refusal))
            highest->is_denied = true;
        else
            highest->is_unread = true;
        return node->vote == REDLOCK_VOTE_DOWN;
    }
    /* A value that fills the buffer may have been cut short. */
    if (digits == 0 || node->owner[digits] != '\0' || digits == sizeof node->owner - 1)
        value_us = INT64_MAX;
    if (value_us > highest->value_us) {
        highest->value_us = value_us;
        highest->is_too_high = value_us >= max_token;
        (void)snprintf(highest->key, sizeof highest->key, "%s", key);
    }
    return true;
}

/* Unlike a scan, this needs no further permission, and its cost does not grow with the database. */
bool redlock__diagnostics_read_counters(redlock_client *client, uint32_t *slot,
                                        struct redlock__diagnostics_counter *highest)
{
    struct redlock__driver *driver = &client->driver;
    struct redlock__inspection *inspections[MAX_COUNTER_BATCH];
    char key[REDLOCK__COUNTER_KEY_LEN];
    int64_t max_token =
        redlock__fence_limits(redlock__wall_ns() / 1000, client->settings->max_clock_skew_ms)
            .max_token;
    /* The batches double from one, so that a user without access does not flood the ACL log. */
    uint32_t wanted = (uint32_t)redlock__min(redlock__max(*slot, 1), MAX_COUNTER_BATCH), count = 0;
    int cancel_state = redlock__enter(driver);
    bool complete;

    for (; count < wanted; count++) {
        redlock__slot_counter_key(*slot + count, key);
        if (redlock__engine_inspect(driver->engine, key, strlen(key), redlock__clock_ns(),
                                    &inspections[count]) != 0)
            break;
    }
    complete = count == wanted;
    for (uint32_t i = 0; i < client->settings->node_count; i++)
        highest[i].is_unread |= !complete;
    for (uint32_t k = 0; k < count; k++) {
        redlock__wait_locked(driver, &(struct redlock__call){.inspection = inspections[k]});
        redlock__slot_counter_key((*slot)++, key);
        for (uint32_t i = 0; i < client->settings->node_count; i++)
            complete &= record_counter(&inspections[k]->nodes[i], key, max_token, &highest[i]);
        redlock__engine_free_inspection(driver->engine, inspections[k]);
    }
    redlock__leave(driver, cancel_state);
    return complete && *slot < REDLOCK__HASH_SLOTS;
}
