/*
 * The features of locks whose keys are on several shards of a real cluster.
 */
#include <fcntl.h>
#include <string.h>

#include "cluster_fixture.h"
#include "slots.h"
#include "support.h"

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
    TCase *features = test_add_case(suite, "features", set_up, tear_down);
    const int n = SERVERS_VERSIONS;

    tcase_add_loop_test(features, test_key_set_spans_shards, 0, n);
    tcase_add_test(features,
                   test_client_of_many_shards_survives_reconnects_and_closes_its_descriptors);
    tcase_add_loop_test(features, test_semaphores_on_every_shard_keep_their_limit, 0, n);
    tcase_add_loop_test(features, test_waiters_queue_on_the_shard_of_their_key, 0, n);
    tcase_add_loop_test(features, test_tickets_work_on_every_shard_and_after_a_migration, 0, n);
    tcase_add_loop_test(features, test_release_creates_no_key_that_would_abort_a_migration, 0, n);
    tcase_add_loop_test(features, test_replicas_of_the_shard_with_the_key_acknowledge_it, 0, n);
    return test_run_suite(suite);
}
