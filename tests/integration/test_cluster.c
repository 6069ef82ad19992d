/*
 * Routing by key on real clusters. The client's timeouts are longer than any test, so a call that
 * waits for the wrong server fails its test.
 */
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "locking.h"
#include "servers.h"
#include "slots.h"
#include "strict_mode.h"
#include "support.h"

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

static void set_up(void)
{
    options = options_with_timeouts(UNREACHED_MS);
    request = lock_request(UNREACHED_MS, 0);
    client = other = NULL;
}

static void tear_down(void)
{
    redlock_client_free(client);
    redlock_client_free(other);
    servers_stop();
}

static redlock_client *connect_to(const char *uri)
{
    return new_client(&uri, 1, &options);
}

/* Start three shards, and two clients with different seeds. */
static void start_and_connect(int replicas)
{
    servers_start_cluster(SHARDS, replicas);
    client = connect_to(servers_uri(SEED));
    other = connect_to(servers_uri(1));
}

/* Redis 6 counts all subcommands of CLUSTER together. */
static long count_map_reads(int i)
{
    return servers_count(i, "cluster|nodes") + servers_count(i, "cluster");
}

static long count_keys(int i)
{
    return atol(servers_command(i, "DBSIZE", NULL));
}

static bool stores_key(int i, const char *key)
{
    return *servers_command(i, "KEYS", key, NULL) != '\0';
}

static bool is_serving(int i)
{
    return strstr(servers_command(i, "CLUSTER", "INFO", NULL), "cluster_state:ok") != NULL;
}

/* Return a key of the shard. It is valid until the next call. */
static const char *numbered_key(int shard, int number)
{
    static char key[32];

    (void)snprintf(key, sizeof key, "{%s}%d", keys[shard], number);
    return key;
}

static int await_result(const redlock_lock *lock)
{
    AWAIT_WITHIN(SLOW_MS, redlock_poll_result(lock, NULL) != REDLOCK_PENDING);
    return redlock_poll_result(lock, test_error());
}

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

static void use_other_shards(int failed)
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

/* ---- Features on several shards ----------------------------------------- */

START_TEST(test_key_set_spans_shards)
{
    redlock_lock *locks[SHARDS], *held;

    REQUIRE_VERSION(_i);
    start_and_connect(0);
    held = acquire_key(other, "c", &request); /* the last in byte order */
    assert_rc(redlock_acquire_all(client, keys, SHARDS, UNREACHED_MS, NULL, locks, test_error()),
              REDLOCK_BUSY);
    AWAIT(count_keys(0) + count_keys(2) == 0);
    assert_rc(redlock_release(held, test_error()), REDLOCK_OK);

    assert_rc(redlock_acquire_all(client, keys, SHARDS, UNREACHED_MS, NULL, locks, test_error()),
              REDLOCK_OK);
    for (int i = 0; i < SHARDS; i++)
        ck_assert(stores_key(i, keys[i]));
    assert_rc(redlock_release_all(locks, SHARDS, test_error()), REDLOCK_OK);
    for (int i = 0; i < SHARDS; i++)
        ck_assert(!stores_key(i, keys[i]));
}
END_TEST

static int count_descriptors(void)
{
    int count = 0;

    for (int fd = 0; fd < 1024; fd++)
        count += fcntl(fd, F_GETFD) != -1;
    return count;
}

/* A caller that polls this many sockets registers them with epoll, and again after a change. */
START_TEST(test_client_of_many_shards_survives_reconnects_and_closes_its_descriptors)
{
    enum {
        MANY_SHARDS = 10
    };
    int descriptors;

    servers_start_cluster(MANY_SHARDS, 0);
    descriptors = count_descriptors();
    client = connect_to(servers_uri(SEED));
    request.options.wait_ms = REDLOCK_WAIT_FOREVER;
    for (int round = 0; round < 2; round++) {
        for (int i = 0; i < 300; i++) {
            char key[16];

            (void)snprintf(key, sizeof key, "%d", i);
            assert_rc(try_key(client, key, &request), REDLOCK_OK);
        }
        if (round == 0) {
            ck_assert_str_ne(servers_command(1, "CLIENT", "KILL", "TYPE", "normal", NULL), "0");
            AWAIT(strstr(servers_command(1, "CLIENT", "LIST", NULL), "name=libredlock") != NULL);
        }
    }
    redlock_client_free(client);
    client = NULL;
    ck_assert_int_eq(count_descriptors(), descriptors);
}
END_TEST

static int take_permit(redlock_client *taker, const char *name)
{
    redlock_lock *permit;

    return redlock_acquire(taker, name, UNREACHED_MS, &(redlock_lock_options){.permits = 2},
                           &permit, test_error());
}

START_TEST(test_semaphores_on_every_shard_keep_their_limit)
{
    REQUIRE_VERSION(_i);
    start_and_connect(0);
    for (int i = 0; i <= SHARDS; i++) {
        const char *name = i < SHARDS ? numbered_key(i, 0) : "untagged";

        assert_rc(take_permit(client, name), REDLOCK_OK);
        assert_rc(take_permit(other, name), REDLOCK_OK);
        assert_rc(take_permit(client, name), REDLOCK_BUSY);
        if (i < SHARDS)
            ck_assert_int_eq(count_keys(i), 2);
    }
}
END_TEST

START_TEST(test_waiters_queue_on_the_shard_of_their_key)
{
    redlock_lock *held[SHARDS], *awaited[SHARDS];

    REQUIRE_VERSION(_i);
    start_and_connect(0);
    for (int i = 0; i < SHARDS; i++)
        held[i] = acquire_key(other, keys[i], &request);
    request.options.wait_ms = REDLOCK_WAIT_FOREVER;
    for (int i = 0; i < SHARDS; i++) {
        awaited[i] = start_acquire(client, keys[i], &request);
        AWAIT(servers_blocked(i) == 1);
    }
    slots_migrate(slots_of_key(keys[2]), 1, 2, 1);
    AWAIT_WITHIN(SLOW_MS, servers_blocked(1) == 2);
    for (int i = 0; i < SHARDS; i++) {
        assert_rc(redlock_release(held[i], test_error()), REDLOCK_OK);
        assert_rc(await_result(awaited[i]), REDLOCK_OK);
    }
    ck_assert_int_eq(servers_count(0, "lpush"), 1);
    ck_assert_int_eq(servers_count(1, "lpush"), 2);
}
END_TEST

START_TEST(test_tickets_work_on_every_shard_and_after_a_migration)
{
    char tickets[SHARDS][REDLOCK_TICKET_LEN];

    REQUIRE_VERSION(_i);
    start_and_connect(0);
    for (int i = 0; i < SHARDS; i++)
        assert_rc(redlock_detach(acquire_key(client, keys[i], &request), tickets[i],
                                 sizeof tickets[i], test_error()),
                  REDLOCK_OK);
    slots_migrate(slots_of_key(keys[2]), 1, 2, 0);
    for (int i = 0; i < SHARDS; i++) {
        redlock_lock *lock;

        assert_rc(redlock_import(other, keys[i], tickets[i], NULL, &lock, test_error()),
                  REDLOCK_OK);
        assert_rc(redlock_extend(lock, 0, test_error()), REDLOCK_OK);
        assert_rc(try_key(client, keys[i], &request), REDLOCK_BUSY);
        assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
        assert_rc(try_key(client, keys[i], &request), REDLOCK_OK);
    }
}
END_TEST

/* Extend the lock, and expect the call to wait for the replica of `shard`. */
static void expect_replicated_extend(redlock_lock *lock, int shard)
{
    servers_suspend(SHARDS + shard);
    assert_rc(redlock_start_extend(lock, 0, test_error()), REDLOCK_OK);
    AWAIT(servers_blocked(shard) == 1);
    assert_rc(redlock_poll_result(lock, NULL), REDLOCK_PENDING);
    servers_resume(SHARDS + shard);
    assert_rc(await_result(lock), REDLOCK_OK);
}

START_TEST(test_replicas_of_the_shard_with_the_key_acknowledge_it)
{
    enum {
        FROM = 2,
        TO = 1
    };
    redlock_lock *locks[SHARDS];
    int slot;

    REQUIRE_VERSION(_i);
    options.replicas = 1;
    options.replica_timeout_ms = LONG_TTL_MS;
    start_and_connect(1);
    for (int i = 0; i < SHARDS; i++) {
        locks[i] = acquire_key(client, keys[i], &request);
        ck_assert(stores_key(SHARDS + i, keys[i]));
        expect_replicated_extend(locks[i], i);
    }

    slot = slots_of_key(keys[FROM]);
    slots_begin_migration(slot, 1, FROM, TO);
    expect_replicated_extend(locks[FROM], FROM);
    expect_replicated_extend(acquire_key(client, numbered_key(FROM, 0), &request), TO);
    slots_move_keys(slot, 1, FROM, TO);
    expect_replicated_extend(locks[FROM], TO);
    slots_end_migration(slot, 1, FROM, TO);
    expect_replicated_extend(locks[FROM], TO);
    assert_rc(redlock_release(locks[FROM], test_error()), REDLOCK_OK);
}
END_TEST

static void append_key(void *context, const char *key, size_t key_len,
                       const redlock_inspection *lock)
{
    ck_assert_int_eq(lock->state, REDLOCK_LOCK_HELD);
    ck_assert_uint_eq(key_len, 1);
    strcat(context, key);
}

static void expect_list(const char *expected)
{
    char listed[16] = "";

    assert_rc(redlock_list(other, NULL, append_key, listed, NULL, 0, test_error()), REDLOCK_OK);
    ck_assert_str_eq(listed, expected);
}

START_TEST(test_list_and_forced_release_reach_every_shard)
{
    REQUIRE_VERSION(_i);
    start_and_connect(0);
    for (int i = 0; i < SHARDS; i++)
        (void)acquire_key(client, keys[i], &request);
    expect_list("abc");
    slots_begin_migration(slots_of_key(keys[2]), 1, 2, 0);
    expect_list("abc");
    slots_move_keys(slots_of_key(keys[2]), 1, 2, 0);
    expect_list("abc");
    for (int i = 0; i < SHARDS; i++)
        assert_rc(redlock_force_release(other, keys[i], 0, NULL, NULL, NULL, 0, test_error()),
                  REDLOCK_OK);
    expect_list("");
}
END_TEST

START_TEST(test_list_includes_a_new_shard_that_imports_its_first_slot)
{
    int slot;

    REQUIRE_VERSION(_i);
    servers_start(2);
    servers_make_cluster(0, 1, 0);
    servers_join_cluster(1);
    client = connect_to(servers_uri(SEED));
    (void)acquire_key(client, keys[0], &request);
    slot = slots_of_key(keys[0]);
    slots_begin_migration(slot, 1, 0, 1);
    slots_move_keys(slot, 1, 0, 1);
    other = connect_to(servers_uri(SEED));
    expect_list(keys[0]);
}
END_TEST

START_TEST(test_list_fails_if_a_stranger_has_taken_the_address_of_a_shard)
{
    char listed[16] = "";

    REQUIRE_VERSION(_i);
    servers_start_cluster(SHARDS, 0);
    EXPECT_OK(2, "CLUSTER", "RESET", "HARD");
    AWAIT_WITHIN(SLOW_MS,
                 strstr(servers_command(SEED, "CLUSTER", "NODES", NULL), "noaddr") != NULL);
    other = connect_to(servers_uri(SEED));
    assert_rc(redlock_list(other, NULL, append_key, listed, NULL, 0, test_error()),
              REDLOCK_NO_QUORUM);
    ck_assert_msg(strstr(test_error()->message, "noaddr") != NULL, "%.900s", test_error()->message);
}
END_TEST

START_TEST(test_list_needs_a_seed_that_knows_a_shard)
{
    char listed[16] = "", uri[128];

    REQUIRE_VERSION(_i);
    servers_start(2);
    servers_make_cluster(0, 1, 0);
    EXPECT_OK(0, "CLUSTER", "RESET", "SOFT");
    servers_make_cluster(1, 1, 0);
    client = connect_to(servers_uri(0));
    assert_rc(redlock_list(client, NULL, append_key, listed, NULL, 0, test_error()),
              REDLOCK_NO_QUORUM);
    ck_assert_msg(strstr(test_error()->message, "no hash slots") != NULL, "%.900s",
                  test_error()->message);

    (void)snprintf(uri, sizeof uri, "%s?addr=%s", servers_uri(0), servers_address(1));
    other = connect_to(uri);
    expect_list("");
    (void)acquire_key(other, keys[0], &request);
    expect_list(keys[0]);
}
END_TEST

START_TEST(test_list_fails_without_one_shard)
{
    char listed[16] = "";

    REQUIRE_VERSION(_i);
    start_and_connect(0);
    (void)acquire_key(client, keys[0], &request);
    /* Most versions now refuse to read the key, which the list must not silently omit. */
    EXPECT_OK(1, "ACL", "SETUSER", "default", "-asking");
    slots_begin_migration(slots_of_key(keys[0]), 1, 0, 1);
    slots_move_keys(slots_of_key(keys[0]), 1, 0, 1);
    if (redlock_list(other, NULL, append_key, listed, NULL, 0, test_error()) == REDLOCK_OK)
        ck_assert_str_eq(listed, keys[0]);
    listed[0] = '\0';
    slots_end_migration(slots_of_key(keys[0]), 1, 0, 1);

    servers_kill(2);
    assert_rc(redlock_list(other, NULL, append_key, listed, NULL, 0, test_error()),
              REDLOCK_NO_QUORUM);
    ck_assert_msg(strstr(test_error()->message, servers_address(2)) != NULL, "%.900s",
                  test_error()->message);
    ck_assert_str_eq(listed, "");
}
END_TEST

/* ---- Discovery ---------------------------------------------------------- */

START_TEST(test_denied_slot_map_names_the_permission)
{
    char listed[16] = "", uri[64];

    REQUIRE_VERSION(_i);
    servers_start_cluster(SHARDS, 0);
    for (int i = 0; i < SHARDS; i++)
        EXPECT_OK(i, "ACL", "SETUSER", "app", "on", ">secret", "~*", "+@all", "-cluster");
    (void)snprintf(uri, sizeof uri, "redis://app:secret@%s", servers_address(SEED));
    assert_rc(redlock_client_new(uri, &(redlock_options){.connect_timeout_ms = 60000}, &client,
                                 test_error()),
              REDLOCK_OK);
    assert_rc(try_lock_key(client, "job"), REDLOCK_ERR_AUTH);
    assert_rc(redlock_list(client, NULL, append_key, listed, NULL, 0, test_error()),
              REDLOCK_ERR_AUTH);
    ck_assert_msg(strstr(test_error()->message, "grant +cluster|nodes") != NULL, "%.900s",
                  test_error()->message);
}
END_TEST

START_TEST(test_further_seed_replaces_a_dead_one)
{
    char uri[128];

    REQUIRE_VERSION(_i);
    servers_start_cluster(SHARDS, 0);
    (void)snprintf(uri, sizeof uri, "%s?addr=%s", servers_refused(), servers_address(1));
    client = connect_to(uri);
    use_other_shards(-1);
}
END_TEST

START_TEST(test_first_call_passes_over_a_frozen_seed)
{
    char uri[128];

    servers_start_cluster(SHARDS, 0);
    (void)snprintf(uri, sizeof uri, "%s?addr=%s", servers_uri(SEED), servers_address(1));
    servers_suspend(SEED);
    options.connect_timeout_ms = 4000;
    client = connect_to(uri);
    use_other_shards(SEED);
}
END_TEST

START_TEST(test_client_returns_to_the_only_member_after_its_seed_has_left)
{
    char id[64];

    REQUIRE_VERSION(_i);
    servers_start(2);
    servers_make_cluster(0, 1, 0);
    servers_join_cluster(1);
    client = connect_to(servers_uri(SEED));
    assert_rc(try_key(client, keys[0], &request), REDLOCK_OK); /* It has read the slot map. */
    (void)snprintf(id, sizeof id, "%s", servers_command(SEED, "CLUSTER", "MYID", NULL));
    servers_kill(SEED);
    EXPECT_OK(1, "CLUSTER", "FORGET", id);
    servers_add_slots(1, 0, SLOT_COUNT);
    AWAIT_WITHIN(SLOW_MS, try_key(client, keys[0], &request) == REDLOCK_OK);
    (void)servers_command(1, "CLIENT", "KILL", "TYPE", "normal", NULL);
    AWAIT(try_key(client, keys[1], &request) == REDLOCK_OK);
}
END_TEST

START_TEST(test_cluster_is_one_node_with_one_vote)
{
    const char *uris[3];
    redlock_lock *lock;

    REQUIRE_VERSION(_i);
    servers_start(SHARDS + 1);
    servers_make_cluster(0, SHARDS, 0);
    other = new_client(servers_uris(), 2, &options);
    assert_rc(try_key(other, keys[2], &request), REDLOCK_ERR_MISCONFIGURED);

    uris[0] = servers_uri(SEED);
    uris[1] = servers_uri(SHARDS);
    uris[2] = servers_refused();
    client = new_client(uris, 3, &options);
    for (int i = 0; i < SHARDS; i++) {
        lock = acquire_key(client, numbered_key(i, 0), &request);
        ck_assert(stores_key(i, numbered_key(i, 0)) && stores_key(SHARDS, numbered_key(i, 0)));
        ck_assert_int_eq(redlock_spare_nodes(lock), 0);
    }
}
END_TEST

/* The loop covers a removed member that is or is not the seed, on each version. */
START_TEST(test_removed_member_does_not_lead_to_another_cluster)
{
    enum {
        REMOVED = 2,
        FOREIGN
    };
    redlock_lock *held, *awaited;
    char id[64];

    REQUIRE_VERSION(_i / 2);
    servers_start(FOREIGN + 1);
    servers_make_cluster(0, 2, 0);
    servers_join_cluster(REMOVED);
    servers_make_cluster(FOREIGN, 1, 0);
    client = connect_to(servers_uri(_i % 2 == 0 ? SEED : REMOVED));
    other = connect_to(servers_uri(_i % 2 == 0 ? SEED : REMOVED));
    request.options.renew = 1;
    held = acquire(client, &request);
    assert_rc(try_lock(other, &request), REDLOCK_BUSY);
    request.options.wait_ms = REDLOCK_WAIT_FOREVER;
    awaited = start_acquire(other, "job", &request);

    /* This is what redis-cli --cluster del-node does. */
    (void)snprintf(id, sizeof id, "%s", servers_command(REMOVED, "CLUSTER", "MYID", NULL));
    for (int i = 0; i < REMOVED; i++)
        EXPECT_OK(i, "CLUSTER", "FORGET", id);
    EXPECT_OK(REMOVED, "CLUSTER", "RESET", "SOFT");
    servers_join_cluster(REMOVED);

    servers_reset_counts();
    AWAIT_WITHIN(SLOW_MS, count_map_reads(0) + count_map_reads(1) >= 6);
    assert_rc(redlock_extend(held, 0, test_error()), REDLOCK_OK);
    assert_rc(redlock_poll_result(awaited, NULL), REDLOCK_PENDING);
    assert_rc(redlock_release(held, test_error()), REDLOCK_OK);
    assert_rc(await_result(awaited), REDLOCK_OK);
    ck_assert_int_eq(count_keys(FOREIGN), 0);
}
END_TEST

/* The source still has an old wake-up when the lock and its waiting key are on the target. */
START_TEST(test_release_creates_no_key_that_would_abort_a_migration)
{
    enum {
        FROM = 2,
        TO = 1
    };
    char port[8];
    int slot;

    REQUIRE_VERSION(_i);
    start_and_connect(0);
    slot = slots_of_key("a");
    (void)snprintf(port, sizeof port, "%d", servers_port(TO));
    EXPECT_OK(FROM, "SET", "libredlock:waiting:{a}", "1");
    ck_assert_str_eq(servers_command(FROM, "LPUSH", "libredlock:wake:{a}", "1", NULL), "1");
    slots_begin_migration(slot, 1, FROM, TO);
    EXPECT_OK(FROM, "MIGRATE", "127.0.0.1", port, "libredlock:waiting:{a}", "0", "60000");
    assert_rc(try_key(client, "a", &request), REDLOCK_OK);
    EXPECT_OK(FROM, "MIGRATE", "127.0.0.1", port, "libredlock:wake:{a}", "0", "60000");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("cluster");
    TCase *changes = test_add_case(suite, "changes", set_up, tear_down);
    TCase *failures = test_add_case(suite, "failures", set_up, tear_down);
    TCase *features = test_add_case(suite, "features", set_up, tear_down);
    TCase *discovery = test_add_case(suite, "discovery", set_up, tear_down);
    const int n = SERVERS_VERSIONS;

    tcase_set_timeout(changes, 300);
    tcase_add_loop_test(changes, test_renewing_locks_survive_a_reshard_a_failover_and_a_crash, 0,
                        n);
    tcase_add_loop_test(failures, test_failed_shard_does_not_affect_the_others, 0, 4 * n);
    tcase_add_loop_test(failures, test_frozen_shard_does_not_hold_up_the_replicas_of_the_others, 0,
                        n);
    tcase_add_loop_test(failures, test_release_is_repeated_until_the_cluster_is_up, 0, n);
    tcase_add_loop_test(features, test_key_set_spans_shards, 0, n);
    tcase_add_test(features,
                   test_client_of_many_shards_survives_reconnects_and_closes_its_descriptors);
    tcase_add_loop_test(features, test_semaphores_on_every_shard_keep_their_limit, 0, n);
    tcase_add_loop_test(features, test_waiters_queue_on_the_shard_of_their_key, 0, n);
    tcase_add_loop_test(features, test_tickets_work_on_every_shard_and_after_a_migration, 0, n);
    tcase_add_loop_test(features, test_release_creates_no_key_that_would_abort_a_migration, 0, n);
    tcase_add_loop_test(features, test_replicas_of_the_shard_with_the_key_acknowledge_it, 0, n);
    tcase_add_loop_test(features, test_list_and_forced_release_reach_every_shard, 0, n);
    tcase_add_loop_test(features, test_list_includes_a_new_shard_that_imports_its_first_slot, 0, n);
    tcase_add_loop_test(features, test_list_fails_if_a_stranger_has_taken_the_address_of_a_shard, 0,
                        n);
    tcase_add_loop_test(features, test_list_needs_a_seed_that_knows_a_shard, 0, n);
    tcase_add_loop_test(features, test_list_fails_without_one_shard, 0, n);
    tcase_add_loop_test(discovery, test_denied_slot_map_names_the_permission, 0, n);
    tcase_add_loop_test(discovery, test_further_seed_replaces_a_dead_one, 0, n);
    tcase_add_test(discovery, test_first_call_passes_over_a_frozen_seed);
    tcase_add_loop_test(discovery, test_client_returns_to_the_only_member_after_its_seed_has_left,
                        0, n);
    tcase_add_loop_test(discovery, test_cluster_is_one_node_with_one_vote, 0, n);
    tcase_add_loop_test(discovery, test_removed_member_does_not_lead_to_another_cluster, 0, 2 * n);
    return test_run_suite(suite);
}
