/*
 * Two clients of a real cluster. Their timeouts are longer than any test, so a call that waits for
 * the wrong server fails its test.
 */
#ifndef CLUSTER_FIXTURE_H
#define CLUSTER_FIXTURE_H

#include <stdio.h>
#include <stdlib.h>

#include "locking.h"
#include "servers.h"

enum {
    SHARDS = 3,
    SEED = 0,
    SLOW_MS = 60000 /* for conditions that depend on gossip or on many locks */
};

/* A key of each shard. */
static const char *const keys[SHARDS] = {"b", "c", "a"};

static redlock_client *client, *other;
static redlock_options options;
static struct lock_request request;

#define EXPECT_OK(i, ...) ck_assert_str_eq(servers_command(i, __VA_ARGS__, NULL), "OK")

static inline void set_up(void)
{
    options = options_with_timeouts(UNREACHED_MS);
    request = lock_request(UNREACHED_MS, 0);
    client = other = NULL;
}

static inline void tear_down(void)
{
    redlock_client_free(client);
    redlock_client_free(other);
    servers_stop();
}

static inline redlock_client *connect_to(const char *uri)
{
    return new_client(&uri, 1, &options);
}

/* Start three shards, and two clients with different seeds. */
static inline void start_and_connect(int replicas)
{
    servers_start_cluster(SHARDS, replicas);
    client = connect_to(servers_uri(SEED));
    other = connect_to(servers_uri(1));
}

static inline long count_keys(int i)
{
    return atol(servers_command(i, "DBSIZE", NULL));
}

static inline bool stores_key(int i, const char *key)
{
    return *servers_command(i, "KEYS", key, NULL) != '\0';
}

/* Return a key of the shard. It is valid until the next call. */
static inline const char *numbered_key(int shard, int number)
{
    static char key[32];

    (void)snprintf(key, sizeof key, "{%s}%d", keys[shard], number);
    return key;
}

static inline int await_result(const redlock_lock *lock)
{
    AWAIT_WITHIN(SLOW_MS, redlock_poll_result(lock, NULL) != REDLOCK_PENDING);
    return redlock_poll_result(lock, test_error());
}

static inline void use_other_shards(int failed)
{
    for (int shard = 0; shard < SHARDS; shard++) {
        redlock_lock *lock;

        if (shard == failed)
            continue;
        lock = acquire_key(client, keys[shard], &request);
        assert_rc(redlock_extend(lock, 0, test_error()), REDLOCK_OK);
        assert_rc(redlock_verify(lock, test_error()), REDLOCK_OK);
        assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
    }
}

#endif
