/*
 * What the redlock command needs beyond the public API.
 */
#include "api/cli.h"

#include <string.h>

#include "api/client.h"
#include "lock/validity.h"
#include "proto/value.h"

int64_t redlock__cli_node_timeout_ms(const redlock_client *client, int64_t ttl_ms)
{
    return redlock__node_timeout_ms(client->settings->node_timeout_ms, ttl_ms);
}

int64_t redlock__cli_max_validity_ms(int64_t ttl_ms, uint32_t drift_ppm)
{
    return ttl_ms < 1 ? 0 : redlock__max(0, redlock__usable_ms(ttl_ms, drift_ppm));
}

bool redlock__cli_is_released(const char *owner)
{
    return redlock__value_is_released(owner);
}

bool redlock__cli_is_ticket(const char *text)
{
    return redlock__is_ticket(text);
}

bool redlock__cli_find_shard(redlock_client *client, uint32_t node, const char *key,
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
