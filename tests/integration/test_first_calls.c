/*
 * Two promises to a process that starts or wakes up at any moment of a routine change:
 *
 * 1. The change never ends a wait with an ERR_ result.
 * 2. After the change, the first call of a new or idle client gets the right answer without a wait.
 *
 * Each row of `changes` is one change on real servers. It calls start_waits() at each of its
 * stages.
 */
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "conn/pool.h"
#include "haproxy.h"
#include "locking.h"
#include "servers.h"
#include "slots.h"
#include "strict_mode.h"
#include "support.h"

/* The hash tag puts every key on the first shard of a cluster. */
#define TAG "{b}"
#define HELD_KEY TAG "held"

#define EXPECT_OK(i, ...) ck_assert_str_eq(servers_command(i, __VA_ARGS__, NULL), "OK")

enum {
    SLOW_MS = 60000,     /* for conditions that depend on gossip, on a backoff or on many clients */
    WAIT_TTL_MS = 10000, /* short, because a failover can undo a release */
    MAX_CLIENTS = 24,
    MAX_WAITS = 48
};

/* The servers behind Sentinel or HAProxy, and those of a cluster. */
enum {
    PRIMARY,
    REPLICA,
    SENTINEL
};

enum {
    SHARD,
    OTHER_SHARD,
    SHARD_REPLICA,
    SHARDS = 2
};

static char nodes[512];
static redlock_client *clients[MAX_CLIENTS];
static int client_count;

static redlock_client *owner, *running; /* Both are in use throughout the change. */
static redlock_lock *held;              /* the owner's lock on HELD_KEY */

/* Create a client for `nodes`, which tear_down() frees. */
static redlock_client *add_client(redlock_options options)
{
    ck_assert_int_lt(client_count, MAX_CLIENTS);
    clients[client_count] = new_client(&(const char *){nodes}, 1, &options);
    return clients[client_count++];
}

/* ---- Waits -------------------------------------------------------------- */

static struct wait {
    redlock_lock *lock; /* NULL once it has been granted and released */
    bool for_held_key;
    char description[128];
} waits[MAX_WAITS];

static int wait_count;

static const redlock_lock *start_wait(redlock_client *client, const char *key, const char *stage)
{
    struct lock_request request = lock_request(WAIT_TTL_MS, REDLOCK_WAIT_FOREVER);
    struct wait *wait;

    ck_assert_int_lt(wait_count, MAX_WAITS);
    wait = &waits[wait_count++];
    wait->lock = start_acquire(client, key, &request);
    wait->for_held_key = strcmp(key, HELD_KEY) == 0;
    (void)snprintf(wait->description, sizeof wait->description,
                   "the wait for %s that a %s client began %s", key,
                   client == running ? "running" : "new", stage);
    return wait->lock;
}

static uint64_t count_finished_attempts(const redlock_client *client)
{
    redlock_stats stats = stats_of(client);

    return stats.acquired + stats.busy + stats.no_quorum;
}

/* Let the client wait for a free key and for the held one. Return when it has met the servers in
 * their present state. */
static void start_waits_of(redlock_client *client, const char *stage)
{
    uint64_t attempts = count_finished_attempts(client);
    const redlock_lock *lock;
    char free_key[32];

    (void)snprintf(free_key, sizeof free_key, TAG "free%d", wait_count);
    lock = start_wait(client, free_key, stage);
    AWAIT_WITHIN(SLOW_MS, count_finished_attempts(client) > attempts ||
                              redlock_poll_result(lock, NULL) != REDLOCK_PENDING);
    (void)start_wait(client, HELD_KEY, stage);
}

/* Start waits in the running client and in a new one. They have the default timeouts, because a
 * wait must also outlast the timeouts that a loaded machine causes. */
static void start_waits(const char *stage)
{
    start_waits_of(running, stage);
    start_waits_of(add_client(default_options()), stage);
}

/* Release the locks that waits have obtained, and return the number of waits that go on. Fail the
 * test if one has ended in another way, or has obtained the owner's lock. */
static int collect_waits(void)
{
    int pending = 0;

    for (struct wait *wait = waits; wait < waits + wait_count; wait++) {
        int rc;

        if (wait->lock == NULL)
            continue;
        rc = redlock_poll_result(wait->lock, test_error());
        if (rc == REDLOCK_PENDING) {
            pending++;
            continue;
        }
        ck_assert_msg(rc == REDLOCK_OK, "%s ended with '%s': %.900s", wait->description,
                      redlock_strerror(rc), test_error()->message);
        ck_assert_msg(held == NULL || !wait->for_held_key, "%s made a second owner",
                      wait->description);
        assert_rc(redlock_start_release(wait->lock, NULL, NULL), REDLOCK_OK);
        wait->lock = NULL;
    }
    return pending;
}

/* ---- First calls -------------------------------------------------------- */

/* An acquire without a wait. Each has a thread, so that no call gives the next one time to recover.
 */
struct first_call {
    const char *kind; /* of the client */
    redlock_client *client;
    const char *key;
    int expected, rc;
    redlock_error error;
    pthread_t thread;
};

static void *make_first_call(void *context)
{
    struct first_call *call = context;
    redlock_lock *lock;

    call->rc = redlock_acquire(call->client, call->key, UNREACHED_MS, NULL, &lock, &call->error);
    return NULL;
}

/* A call without a wait needs timeouts that a loaded machine meets. */
static redlock_client *add_tolerant_client(void)
{
    return add_client(options_with_timeouts(TOLERANT_MS));
}

/* Return a client that has connected to its nodes, has used a lock, and has nothing left to do. */
static redlock_client *add_used_client(void)
{
    struct lock_request request = lock_request(LONG_TTL_MS, REDLOCK_WAIT_FOREVER);
    redlock_client *client = add_tolerant_client();

    assert_rc(try_key(client, TAG "used", &request), REDLOCK_OK);
    AWAIT_WITHIN(SLOW_MS, is_idle_with_nodes(client, redlock_health(client, NULL, 0)) &&
                              stats_of(client).cleanups == 0);
    return client;
}

static void expect_right_first_calls(redlock_client *const idle[2], const char *taken_key)
{
    struct first_call calls[] = {
        {.kind = "an idle", .client = idle[0], .key = TAG "first", .expected = REDLOCK_OK},
        {.kind = "an idle", .client = idle[1], .key = taken_key, .expected = REDLOCK_BUSY},
        {.kind = "a new", .key = TAG "second", .expected = REDLOCK_OK},
        {.kind = "a new", .key = taken_key, .expected = REDLOCK_BUSY},
    };
    struct first_call *end = calls + sizeof calls / sizeof calls[0];

    for (struct first_call *call = calls; call < end; call++) {
        if (call->client == NULL)
            call->client = add_tolerant_client();
        ck_assert_int_eq(pthread_create(&call->thread, NULL, make_first_call, call), 0);
    }
    for (struct first_call *call = calls; call < end; call++)
        ck_assert_int_eq(pthread_join(call->thread, NULL), 0);
    for (struct first_call *call = calls; call < end; call++)
        ck_assert_msg(call->rc == call->expected,
                      "the first call of %s client for %s returned '%s', not '%s': %.900s",
                      call->kind, call->key, redlock_strerror(call->rc),
                      redlock_strerror(call->expected), call->error.message);
}

/* ---- Deployments -------------------------------------------------------- */

static void start_five_nodes(void)
{
    servers_start(N);
    (void)snprintf(nodes, sizeof nodes, "%s", join_uris(servers_uris(), N));
}

static void start_sentinels(void)
{
    servers_start_sentinel(1, 3);
    (void)snprintf(nodes, sizeof nodes, "%s", servers_sentinel_uri());
}

/* The shard that changes is the first seed, so it also supplies the clients' slot maps. */
static void start_cluster(void)
{
    servers_start_cluster(SHARDS, 1);
    (void)snprintf(nodes, sizeof nodes, "%s?addr=%s", servers_uri(SHARD),
                   servers_address(OTHER_SHARD));
}

static void start_haproxy(void)
{
    servers_start(2);
    servers_replicate(REPLICA, PRIMARY);
    (void)snprintf(nodes, sizeof nodes, "%s", haproxy_start(1));
}

/* ---- Changes ------------------------------------------------------------ */

/* A failover may lose a lock that has not reached the replica. */
static void await_replication(int replica)
{
    AWAIT_WITHIN(SLOW_MS, *servers_command(replica, "KEYS", HELD_KEY, NULL) != '\0');
}

static void await_demotion(int i)
{
    AWAIT_WITHIN(SLOW_MS, strstr(servers_command(i, "INFO", "replication", NULL),
                                 "master_link_status:up") != NULL);
}

/* Wait until all members except `failed` agree that `shard` has the keys. */
static void await_agreement(int shard, int failed)
{
    int slot = atoi(servers_command(shard, "CLUSTER", "KEYSLOT", TAG, NULL));

    for (int i = 0; i < servers_total(); i++)
        if (i != failed)
            AWAIT_WITHIN(SLOW_MS, slots_owner(i, slot) == shard);
}

/* Extend the owner's lock, and return true if all nodes have its key and count towards it. */
static bool is_held_on_all_nodes(void)
{
    char value[256] = "";

    if (redlock_extend(held, 0, NULL) != REDLOCK_OK)
        return false;
    for (int i = 0; i < N; i++) {
        const char *stored = servers_command(i, "GET", HELD_KEY, NULL);

        if (stored == NULL || (i > 0 && strcmp(stored, value) != 0))
            return false;
        (void)snprintf(value, sizeof value, "%s", stored);
    }
    return redlock_spare_nodes(held) == N / 2;
}

static void restart_each_node(void)
{
    for (int i = 0; i < N; i++) {
        /* The nodes come back empty, so the owner must restore its key before the next restart. */
        AWAIT_WITHIN(SLOW_MS, is_held_on_all_nodes());
        servers_kill(i);
        start_waits("while a node was down");
        servers_restart(i);
    }
}

static void fail_over_with_sentinel(void)
{
    await_replication(REPLICA);
    /* A Sentinel refuses while its information about the replicas is old. */
    AWAIT_WITHIN(SLOW_MS, strcmp(servers_command(SENTINEL, "SENTINEL", "FAILOVER", "locks", NULL),
                                 "OK") == 0);
    start_waits("when the failover had begun");
    AWAIT_WITHIN(SLOW_MS, servers_ask_sentinel(SENTINEL) == REPLICA);
    start_waits("when the first Sentinel named the new primary");
    for (int i = SENTINEL; i < servers_total(); i++)
        AWAIT_WITHIN(SLOW_MS, servers_ask_sentinel(i) == REPLICA);
    /* An old primary that stays up would swallow the owner's release. */
    AWAIT_WITHIN(SLOW_MS, strcmp(node_health(owner, 0).primary, servers_address(REPLICA)) == 0);
}

static void lose_primary_behind_sentinel(void (*stop)(int i))
{
    await_replication(REPLICA);
    stop(PRIMARY);
    start_waits("before the Sentinels noticed the failure");
    fail_over_with_sentinel();
}

static void kill_primary_behind_sentinel(void)
{
    lose_primary_behind_sentinel(servers_kill);
}

static void freeze_primary_behind_sentinel(void)
{
    lose_primary_behind_sentinel(servers_suspend);
}

static void lose_shard_primary(void (*stop)(int i))
{
    await_replication(SHARD_REPLICA);
    stop(SHARD);
    start_waits("before the cluster noticed the failure");
    EXPECT_OK(SHARD_REPLICA, "CLUSTER", "FAILOVER", "TAKEOVER");
    await_agreement(SHARD_REPLICA, SHARD);
}

static void kill_shard_primary(void)
{
    lose_shard_primary(servers_kill);
}

static void freeze_shard_primary(void)
{
    lose_shard_primary(servers_suspend);
}

static void fail_over_shard(void)
{
    servers_fail_over_cluster(SHARD_REPLICA);
    start_waits("when the replica had been promoted");
    await_agreement(SHARD_REPLICA, -1);
}

static void move_slot(void)
{
    int slot = slots_of_key(TAG);

    slots_begin_migration(slot, 1, SHARD, OTHER_SHARD);
    start_waits("before the keys of a migrating slot had moved");
    slots_move_keys(slot, 1, SHARD, OTHER_SHARD);
    start_waits("after the keys of a migrating slot had moved");
    slots_end_migration(slot, 1, SHARD, OTHER_SHARD);
    await_agreement(OTHER_SHARD, -1);
}

static void fail_over_behind_haproxy(void)
{
    EXPECT_OK(PRIMARY, "FAILOVER");
    await_demotion(PRIMARY);
    start_waits("while HAProxy led to the demoted primary");
    haproxy_switch_to(REPLICA);
}

static const struct change {
    void (*start_servers)(void);
    void (*run)(void);
} changes[] = {
    {start_five_nodes, restart_each_node},
    {start_sentinels, kill_primary_behind_sentinel},
    {start_sentinels, freeze_primary_behind_sentinel},
    {start_sentinels, fail_over_with_sentinel},
    {start_cluster, kill_shard_primary},
    {start_cluster, freeze_shard_primary},
    {start_cluster, fail_over_shard},
    {start_cluster, move_slot},
    {start_haproxy, fail_over_behind_haproxy},
};

START_TEST(test_waits_outlast_a_change_and_first_calls_after_it_are_right)
{
    const struct change *change = &changes[_i];
    struct lock_request owning = lock_request(UNREACHED_MS, REDLOCK_WAIT_FOREVER);
    redlock_client *idle[2];

    REQUIRE_TIER(TEST_TIER_CI);
    if (change->start_servers == start_haproxy && !haproxy_require())
        return;
    change->start_servers();
    /* Any call would wake these clients, even redlock_health(). */
    idle[0] = add_used_client();
    idle[1] = add_used_client();
    skip_client_time(REDLOCK__IDLE_CLIENT_MS);

    owning.options.renew = 1;
    owner = add_client(default_options());
    running = add_client(default_options());
    held = acquire_key(owner, HELD_KEY, &owning);
    start_waits_of(running, "before the change");
    change->run();
    start_waits("after the change");
    (void)collect_waits();

    /* A server that has been replaced lacks this key, so a client that asks it gets a wrong answer.
     */
    (void)acquire_key(add_client(default_options()), TAG "taken", &owning);
    expect_right_first_calls(idle, TAG "taken");

    (void)collect_waits();
    assert_rc(redlock_start_release(held, NULL, NULL), REDLOCK_OK);
    held = NULL;
    AWAIT_WITHIN(SLOW_MS, collect_waits() == 0);
}
END_TEST

static void tear_down(void)
{
    haproxy_stop();
    servers_stop();
    while (client_count > 0)
        redlock_client_free(clients[--client_count]);
    wait_count = 0;
}

int main(void)
{
    Suite *suite = suite_create("first_calls");
    TCase *tcase = test_add_case(suite, "first_calls", NULL, tear_down);

    tcase_add_loop_test(tcase, test_waits_outlast_a_change_and_first_calls_after_it_are_right, 0,
                        (int)(sizeof changes / sizeof changes[0]));
    return test_run_suite(suite);
}
