/*
 * Resharding, failovers and failed shards on real clusters.
 */
#include <pthread.h>
#include <stdatomic.h>
#include <string.h>

#include "cluster_fixture.h"
#include "common/clock.h"
#include "slots.h"
#include "strict_mode.h"
#include "support.h"

/* ---- Resharding and failovers ------------------------------------------- */

enum {
    HELD_LOCKS = 1000,
    CONTESTED_KEYS = 4,
    CONTENDERS = 2 * CONTESTED_KEYS
};

/* The first three shards keep "b", "c" and "a". The slot of "d" moves to the fourth. */
static const char *const contested_keys[CONTESTED_KEYS] = {"b", "c", "a", "d"};

static struct contender {
    pthread_t thread;
    atomic_uint turns;
    atomic_int failure;
    char message[REDLOCK_MESSAGE_LEN];
} contenders[CONTENDERS];

static atomic_int owners[CONTESTED_KEYS], overlaps;
static atomic_bool stopping;

/* The two threads of a key have different clients, because one client would queue them itself. */
static void *contend(void *context)
{
    struct contender *self = context;
    ptrdiff_t index = self - contenders, key = index / 2;
    struct lock_request waiting = lock_request(UNREACHED_MS, REDLOCK_WAIT_FOREVER);
    int rc = REDLOCK_OK;

    while (!stopping && rc == REDLOCK_OK) {
        redlock_lock *lock;

        rc = redlock_acquire(index % 2 == 0 ? client : other, contested_keys[key], waiting.ttl_ms,
                             &waiting.options, &lock, test_error());
        if (rc != REDLOCK_OK)
            break;
        if (owners[key]++ != 0)
            overlaps++;
        clock_sleep_ns(10 * CLOCK_NS_PER_MS);
        owners[key]--;
        rc = redlock_release(lock, test_error());
        self->turns++;
    }
    memcpy(self->message, test_error()->message, sizeof self->message);
    self->failure = rc;
    return NULL;
}

static void start_contenders(void)
{
    stopping = false;
    for (int i = 0; i < CONTENDERS; i++)
        ck_assert_int_eq(pthread_create(&contenders[i].thread, NULL, contend, &contenders[i]), 0);
}

static void stop_contenders(void)
{
    stopping = true;
    for (int i = 0; i < CONTENDERS; i++) {
        ck_assert_int_eq(pthread_join(contenders[i].thread, NULL), 0);
        ck_assert_msg(contenders[i].failure == REDLOCK_OK, "%.900s", contenders[i].message);
    }
}

/* Expect another turn of every contender, and then a renewal of every lock. */
static void expect_progress(redlock_lock *const *locks)
{
    static int64_t deadlines_ns[HELD_LOCKS];

    for (struct contender *each = contenders; each < contenders + CONTENDERS; each++) {
        unsigned turns = each->turns;

        AWAIT_WITHIN(SLOW_MS, each->turns > turns || each->failure != REDLOCK_OK);
        if (each->failure != REDLOCK_OK)
            ck_abort_msg("%.900s", each->message);
    }
    for (int i = 0; i < HELD_LOCKS; i++)
        deadlines_ns[i] = redlock_deadline_ns(locks[i]);
    skip_client_time(UNREACHED_MS / 3);
    for (int i = 0; i < HELD_LOCKS; i++)
        AWAIT_WITHIN(SLOW_MS,
                     redlock_deadline_ns(locks[i]) > deadlines_ns[i] || stats_of(client).lost != 0);
    ck_assert_uint_eq(stats_of(client).lost, 0);
    ck_assert_int_eq(overlaps, 0);
}

/* A member that missed a change could undo it in the next failover. */
static void await_agreement(int slot, int owner)
{
    for (int i = 0; i < servers_total(); i++)
        if (servers_is_running(i))
            AWAIT_WITHIN(SLOW_MS, slots_owner(i, slot) == owner);
}

static void await_replication(int primary, int replica, const char *tag)
{
    char key[32];

    (void)snprintf(key, sizeof key, "{%s}replicated", tag);
    EXPECT_OK(primary, "SET", key, "1");
    AWAIT_WITHIN(SLOW_MS, stores_key(replica, key));
}

START_TEST(test_renewing_locks_survive_a_reshard_a_failover_and_a_crash)
{
    enum {
        NEW_SHARD = 2 * SHARDS,
        MOVED_SLOTS = 4096
    };
    static redlock_lock *locks[HELD_LOCKS];

    REQUIRE_TIER(TEST_TIER_CI);
    REQUIRE_VERSION(_i);
    servers_start(NEW_SHARD + 1);
    servers_make_cluster(0, SHARDS, 1);
    client = connect_to(servers_uri(SEED));
    other = connect_to(servers_uri(SEED));
    request.options.renew = 1;
    acquire_all(client, locks, HELD_LOCKS, 100, &request);
    for (int i = 0; i < SHARDS; i++)
        ck_assert_int_gt(count_keys(i), HELD_LOCKS / 4);
    start_contenders();

    servers_join_cluster(NEW_SHARD);
    for (int i = 0; i < SHARDS; i++) {
        int first = i * SLOT_COUNT / SHARDS, count = (MOVED_SLOTS + i) / SHARDS;

        slots_migrate(first, count, i, NEW_SHARD);
        await_agreement(first + count - 1, NEW_SHARD);
    }
    ck_assert_int_eq(slots_owner(SEED, slots_of_key("d")), NEW_SHARD);
    ck_assert_int_gt(count_keys(NEW_SHARD), HELD_LOCKS / 5);
    expect_progress(locks);

    servers_fail_over_cluster(SHARDS + 1);
    await_agreement(slots_of_key(keys[1]), SHARDS + 1);
    expect_progress(locks);

    /* A crash may lose a write that is not replicated yet, so the contenders pause for it. */
    stop_contenders();
    await_replication(SEED, SHARDS + SEED, keys[SEED]);
    servers_kill(SEED);
    start_contenders();
    servers_fail_over_cluster(SHARDS + SEED);
    expect_progress(locks);

    stop_contenders();
    ck_assert_int_eq(overlaps, 0);
    release_all(locks, HELD_LOCKS, 100);
}
END_TEST

/* ---- Failures of one shard ---------------------------------------------- */

static bool is_serving(int i)
{
    return strstr(servers_command(i, "CLUSTER", "INFO", NULL), "cluster_state:ok") != NULL;
}

static void set_node_timeout(const char *ms, int except)
{
    for (int i = 0; i < SHARDS; i++)
        if (i != except)
            EXPECT_OK(i, "CONFIG", "SET", "cluster-node-timeout", ms);
}

/* Let the other shards agree that `failed` is down. */
static void detect_failure(int failed)
{
    set_node_timeout("500", failed);
    for (int i = 0; i < SHARDS; i++)
        if (i != failed)
            AWAIT_WITHIN(SLOW_MS,
                         strstr(servers_command(i, "CLUSTER", "NODES", NULL), ",fail ") != NULL);
    set_node_timeout("600000", failed);
    for (int i = 0; i < SHARDS; i++)
        if (i != failed)
            AWAIT_WITHIN(SLOW_MS, is_serving(i));
}

/* Wait until the shard has no keys that match `pattern`. A release is repeated after one node
 * timeout, so this skips time. The locks need a TTL of REDLOCK_MAX_TTL_MS to outlast that. */
static void await_cleanups(int shard, const char *pattern)
{
    AWAIT_WITHIN(SLOW_MS, (skip_client_time(UNREACHED_MS / 20),
                           stats_of(client).cleanups == 0 && !stores_key(shard, pattern)));
}

/* The loop covers a dead and a frozen shard, which is or is not the seed, on each version. */
START_TEST(test_failed_shard_does_not_affect_the_others)
{
    enum {
        STUCK_LOCKS = 2000
    };
    static const char *const arguments[] = {"--cluster-require-full-coverage", "no", NULL};
    static redlock_lock *stuck[STUCK_LOCKS];
    bool frozen = _i % 2 == 1;
    int failed = _i / 2 % 2;
    redlock_lock *waiter;

    REQUIRE_VERSION(_i / 4);
    servers_start_with(SHARDS, arguments);
    servers_make_cluster(0, SHARDS, 0);
    client = connect_to(servers_uri(SEED));
    request.ttl_ms = REDLOCK_MAX_TTL_MS;
    use_other_shards(-1);
    for (int i = 0; i < STUCK_LOCKS; i++)
        stuck[i] = start_acquire(client, numbered_key(failed, i), &request);
    for (int i = 0; i < STUCK_LOCKS; i++)
        assert_rc(await_result(stuck[i]), REDLOCK_OK);

    if (frozen)
        servers_suspend(failed);
    else
        servers_kill(failed);
    for (int i = 0; i < STUCK_LOCKS; i++)
        assert_rc(redlock_start_release(stuck[i], NULL, NULL), REDLOCK_OK);
    request.options.wait_ms = REDLOCK_WAIT_FOREVER;
    waiter = start_acquire(client, keys[failed], &request);
    request.options.wait_ms = 0;
    use_other_shards(failed);
    detect_failure(failed);
    use_other_shards(failed);

    if (frozen)
        servers_resume(failed);
    else
        servers_restart(failed);
    set_node_timeout("600000", -1);
    assert_rc(await_result(waiter), REDLOCK_OK);
    await_cleanups(failed, "{*");
}
END_TEST

/* There are more stuck acquires than connections for WAIT. */
START_TEST(test_frozen_shard_does_not_hold_up_the_replicas_of_the_others)
{
    enum {
        FROZEN = 2,
        STUCK_LOCKS = 20
    };
    redlock_lock *stuck[STUCK_LOCKS];

    REQUIRE_VERSION(_i);
    options.replicas = 1;
    options.replica_timeout_ms = LONG_TTL_MS;
    start_and_connect(1);
    use_other_shards(-1);
    servers_suspend(FROZEN);
    for (int i = 0; i < STUCK_LOCKS; i++)
        stuck[i] = start_acquire(client, numbered_key(FROZEN, i), &request);
    use_other_shards(FROZEN);
    servers_resume(FROZEN);
    for (int i = 0; i < STUCK_LOCKS; i++)
        assert_rc(await_result(stuck[i]), REDLOCK_OK);
}
END_TEST

/* A member refuses all keys while any slot has no owner. */
START_TEST(test_release_is_repeated_until_the_cluster_is_up)
{
    redlock_lock *lock;

    REQUIRE_VERSION(_i);
    start_and_connect(0);
    request.ttl_ms = REDLOCK_MAX_TTL_MS;
    lock = acquire_key(client, keys[0], &request);
    EXPECT_OK(0, "CLUSTER", "DELSLOTS", "0");
    AWAIT(!is_serving(0));
    assert_rc(release_with_results(lock), REDLOCK_NO_QUORUM);
    ck_assert_msg(strstr(results[0].text, "CLUSTERDOWN") != NULL, "%s", results[0].text);
    EXPECT_OK(0, "CLUSTER", "ADDSLOTS", "0");
    await_cleanups(0, keys[0]);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("cluster_failures");
    TCase *changes = test_add_case(suite, "changes", set_up, tear_down);
    TCase *failures = test_add_case(suite, "failures", set_up, tear_down);
    const int n = SERVERS_VERSIONS;

    tcase_set_timeout(changes, 300);
    tcase_add_loop_test(changes, test_renewing_locks_survive_a_reshard_a_failover_and_a_crash, 0,
                        n);
    tcase_add_loop_test(failures, test_failed_shard_does_not_affect_the_others, 0, 4 * n);
    tcase_add_loop_test(failures, test_frozen_shard_does_not_hold_up_the_replicas_of_the_others, 0,
                        n);
    tcase_add_loop_test(failures, test_release_is_repeated_until_the_cluster_is_up, 0, n);
    return test_run_suite(suite);
}
