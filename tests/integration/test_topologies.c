/*
 * A long-lived client of real Sentinels and clusters. cli/test_cli_topologies.c covers new clients,
 * and test_cluster.c covers several shards.
 */
#include <stdio.h>
#include <string.h>

#include "locking.h"
#include "servers.h"
#include "strict_mode.h"
#include "support.h"

/* The first servers of a Sentinel service, and of a cluster with one shard. */
enum {
    PRIMARY,
    REPLICA,
    SENTINEL
};

enum topology {
    WITH_SENTINELS,
    WITH_CLUSTER,
    TOPOLOGIES
};

static redlock_client *client;
static redlock_options options;
static struct lock_request request;

static void set_up(void)
{
    options = options_with_timeouts(LONG_TTL_MS);
    request = lock_request(UNREACHED_MS, 0);
    client = NULL;
}

static void tear_down(void)
{
    redlock_client_free(client);
    servers_stop();
    (void)servers_use(NULL);
}

static void connect_to(const char *uri)
{
    client = new_client(&uri, 1, &options);
    assert_rc(redlock_wait_ready(client, LONG_TTL_MS, test_error()), REDLOCK_OK);
}

static void start_and_connect(enum topology topology)
{
    if (topology == WITH_SENTINELS)
        servers_start_sentinel(1, 3);
    else
        servers_start_cluster(1, 1);
    connect_to(topology == WITH_SENTINELS ? servers_sentinel_uri() : servers_uri(PRIMARY));
}

static bool uses_server(int i)
{
    redlock_node_health health = node_health(client, 0);

    return health.state == REDLOCK_NODE_READY && health.can_vote &&
           strcmp(health.primary, servers_address(i)) == 0;
}

static bool has_waiter(int i)
{
    return servers_blocked(i) == 1;
}

/* Promote the replica once it has all keys, and wait until a client of Sentinels has moved. */
static void fail_over(enum topology topology)
{
    ck_assert_str_eq(servers_command(PRIMARY, "SET", "replicated", "1", NULL), "OK");
    AWAIT(*servers_command(REPLICA, "KEYS", "replicated", NULL) != '\0');
    if (topology == WITH_CLUSTER) {
        servers_fail_over_cluster(REPLICA);
        return;
    }
    servers_fail_over_sentinel(SENTINEL);
    AWAIT(uses_server(REPLICA));
}

/* Behind Sentinels, only a renewing lock keeps its vote. In a cluster, every lock does. */
START_TEST(test_renewing_lock_survives_a_failover)
{
    bool all_survive = _i == WITH_CLUSTER;
    char ticket[REDLOCK_TICKET_LEN];
    redlock_lock *plain, *renewing, *imported;

    start_and_connect((enum topology)_i);
    plain = acquire_key(client, "plain", &request);
    assert_rc(
        redlock_detach(acquire_key(client, "detached", &request), ticket, sizeof ticket, NULL),
        REDLOCK_OK);
    request.options.renew = 1;
    renewing = acquire(client, &request);
    fail_over((enum topology)_i);

    AWAIT(stats_of(client).extended > 0);
    ck_assert(redlock_is_held(renewing));
    ck_assert(redlock_is_held(plain) == all_survive);
    assert_rc(redlock_import(client, "detached", ticket, NULL, &imported, NULL), REDLOCK_OK);
    assert_rc(redlock_extend(imported, 0, test_error()),
              all_survive ? REDLOCK_OK : REDLOCK_EXPIRED);
    assert_rc(redlock_release(renewing, test_error()), REDLOCK_OK);
    ck_assert(!has_key(REPLICA));
}
END_TEST

START_TEST(test_waiter_queues_on_the_new_primary)
{
    redlock_client *owner;
    redlock_lock *held, *awaited;

    start_and_connect((enum topology)_i);
    request.options.renew = 1;
    owner = client;
    held = acquire(owner, &request);
    connect_to(_i == WITH_SENTINELS ? servers_sentinel_uri() : servers_uri(PRIMARY));
    request.options.wait_ms = REDLOCK_WAIT_FOREVER;
    awaited = start_acquire(client, "job", &request);
    AWAIT(has_waiter(PRIMARY));
    fail_over((enum topology)_i);

    AWAIT(stats_of(owner).extended > 0 && has_waiter(REPLICA));
    assert_rc(redlock_release(held, test_error()), REDLOCK_OK);
    AWAIT(redlock_is_held(awaited));
    ck_assert(has_key(REPLICA));
    ck_assert_int_eq(servers_count(REPLICA, "lpush"), 1);
    redlock_client_free(owner);
}
END_TEST

/* After a planned failover of a cluster, the old primary is a replica. */
START_TEST(test_replicas_acknowledge_on_the_new_primary)
{
    options.replicas = 1;
    options.replica_timeout_ms = LONG_TTL_MS;
    start_and_connect(WITH_CLUSTER);
    assert_rc(try_lock(client, &request), REDLOCK_OK);
    ck_assert_int_eq(servers_count(PRIMARY, "wait"), 1);
    fail_over(WITH_CLUSTER);
    assert_rc(try_lock(client, &request), REDLOCK_OK);
    ck_assert_int_eq(servers_count(REPLICA, "wait"), 1);
}
END_TEST

START_TEST(test_outdated_sentinel_does_not_hold_the_client_back)
{
    enum {
        OUTDATED = SENTINEL + 2
    };

    start_and_connect(WITH_SENTINELS);
    REQUIRE_SENTINEL_ACL(OUTDATED);
    AWAIT(node_health(client, 0).sentinels_answering == 3);
    /* A Sentinel learns of a failover from messages that reach it directly or through a server. */
    servers_command(OUTDATED, "ACL", "SETUSER", "default", "-publish", NULL);
    servers_command(OUTDATED, "SENTINEL", "REMOVE", "locks", NULL);
    AWAIT(node_health(client, 0).sentinels_answering == 2);
    servers_command(OUTDATED, "SENTINEL", "MONITOR", "locks", "127.0.0.1", "1", "2", NULL);
    AWAIT(node_health(client, 0).sentinels_answering == 3);
    fail_over(WITH_SENTINELS);
    assert_rc(try_lock(client, &request), REDLOCK_OK);
    ck_assert(uses_server(REPLICA));
    ck_assert_int_eq(servers_ask_sentinel(OUTDATED), -1);
}
END_TEST

START_TEST(test_health_counts_the_sentinels_that_answer)
{
    servers_start_sentinel(0, 3);
    connect_to(servers_sentinel_uri());
    ck_assert_int_eq(node_health(client, 0).topology, REDLOCK_TOPOLOGY_SENTINEL);
    ck_assert_uint_eq(node_health(client, 0).sentinels, 3);
    for (int running = 3; running > 0; running--) {
        AWAIT(node_health(client, 0).sentinels_answering == (uint32_t)running);
        servers_kill(running);
    }
    AWAIT(node_health(client, 0).sentinels_answering == 0);
    assert_rc(try_lock(client, &request), REDLOCK_OK); /* The primary is still known. */
    ck_assert(uses_server(PRIMARY));
}
END_TEST

START_TEST(test_new_credentials_are_not_sent_to_sentinels)
{
    servers_start_sentinel(0, 1);
    connect_to(servers_sentinel_uri());
    servers_command(PRIMARY, "ACL", "SETUSER", "app", "on", ">secret", "~*", "+@all", NULL);
    assert_rc(redlock_set_credentials(client, 0, "app", "secret", test_error()), REDLOCK_OK);
    servers_kill(1);
    AWAIT(node_health(client, 0).sentinels_answering == 0);
    servers_restart(1);
    AWAIT(node_health(client, 0).sentinels_answering == 1);
    servers_command(PRIMARY, "CLIENT", "KILL", "TYPE", "normal", NULL);
    AWAIT(strstr(servers_command(PRIMARY, "CLIENT", "LIST", NULL), "user=app") != NULL);
}
END_TEST

/* ---- Sentinels that disagree -------------------------------------------- */

/* These tests have two servers and three Sentinels. A client that waited for half its connect
 * timeout would fail them. */
enum {
    OTHER_PRIMARY = REPLICA,
    SENTINELS = 3
};

static void start_with_sentinels_at_epoch_one(void)
{
    options = options_with_timeouts(UNREACHED_MS);
    request.options.renew = 1;
    servers_start(SENTINEL + SENTINELS);
    /* The first Sentinel is a group of its own, so that the others cannot correct it. */
    servers_command(PRIMARY, "ACL", "SETUSER", "default", "-publish", NULL);
    servers_make_sentinels(SENTINEL, 1, PRIMARY, 1);
    servers_make_sentinels(SENTINEL + 1, SENTINELS - 1, PRIMARY, 1);
}

static redlock_client *new_sentinel_client(void)
{
    const char *uri = servers_sentinel_uri();

    return new_client(&uri, 1, &options);
}

/* Expect a new client to find the lock busy, and its owner to renew and release it on server i. */
static void expect_only_owner(redlock_lock *lock, int i)
{
    redlock_client *second = new_sentinel_client();
    int64_t deadline_ns = redlock_deadline_ns(lock);

    assert_rc(try_lock(second, &request), REDLOCK_BUSY);
    redlock_client_free(second);
    skip_client_time(request.ttl_ms / 3);
    AWAIT(redlock_deadline_ns(lock) > deadline_ns);
    ck_assert(has_key(i));
    assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
    ck_assert(!has_key(i));
}

/* Promote the replica as a Kubernetes operator does, which resets the epoch of the Sentinels from
 * `first`. The old primary stays up. */
static void repoint_sentinels(int first)
{
    const char *port = strchr(servers_address(REPLICA), ':') + 1;

    for (int i = first; i < SENTINEL + SENTINELS; i++)
        ck_assert_str_eq(servers_command(i, "SENTINEL", "REMOVE", "locks", NULL), "OK");
    servers_replicate(REPLICA, PRIMARY);
    AWAIT(has_key(REPLICA));
    servers_promote(REPLICA);
    for (int i = first; i < SENTINEL + SENTINELS; i++)
        ck_assert_str_eq(
            servers_command(i, "SENTINEL", "MONITOR", "locks", "127.0.0.1", port, "2", NULL), "OK");
}

START_TEST(test_lock_follows_sentinels_whose_epoch_was_reset)
{
    redlock_lock *lock;

    REQUIRE_VERSION(_i);
    start_with_sentinels_at_epoch_one();
    connect_to(servers_sentinel_uri());
    lock = acquire(client, &request);
    repoint_sentinels(SENTINEL);
    AWAIT(uses_server(REPLICA));
    expect_only_owner(lock, REPLICA);
}
END_TEST

START_TEST(test_foreign_sentinel_is_outvoted)
{
    redlock_lock *lock;

    REQUIRE_VERSION(_i);
    start_with_sentinels_at_epoch_one();
    servers_kill(SENTINEL);
    connect_to(servers_sentinel_uri());
    lock = acquire(client, &request);
    servers_make_sentinels(SENTINEL, 1, OTHER_PRIMARY, 7);
    AWAIT(node_health(client, 0).sentinels_answering == SENTINELS);
    ck_assert(uses_server(PRIMARY));
    expect_only_owner(lock, PRIMARY);
    ck_assert_int_eq(servers_count(OTHER_PRIMARY, "set"), 0);
}
END_TEST

/* The loop covers an outdated Sentinel and a foreign one with a higher epoch, on each version. */
START_TEST(test_first_answer_of_a_wrong_sentinel_admits_no_second_owner)
{
    redlock_client *second;
    redlock_lock *lock, *attempt;

    REQUIRE_VERSION(_i / 2);
    start_with_sentinels_at_epoch_one();
    servers_make_sentinels(SENTINEL, 1, OTHER_PRIMARY, _i % 2 == 0 ? 0 : 7);
    connect_to(servers_sentinel_uri());
    lock = acquire(client, &request);

    servers_suspend(SENTINEL + 1);
    servers_suspend(SENTINEL + 2);
    second = new_sentinel_client();
    attempt = start_acquire(second, "job", &request);
    AWAIT(node_health(second, 0).sentinels_answering == 1);
    ck_assert_str_eq(node_health(second, 0).primary, "");
    servers_resume(SENTINEL + 1);
    servers_resume(SENTINEL + 2);
    AWAIT(redlock_poll_result(attempt, NULL) != REDLOCK_PENDING);
    assert_rc(redlock_poll_result(attempt, test_error()), REDLOCK_BUSY);
    redlock_client_free(second);

    expect_only_owner(lock, PRIMARY);
    ck_assert_int_eq(servers_count(OTHER_PRIMARY, "set"), 0);
}
END_TEST

/* The loop covers a dead and a frozen Sentinel, on each version. */
START_TEST(test_one_failed_sentinel_delays_nothing)
{
    redlock_lock *lock;

    REQUIRE_VERSION(_i / 2);
    start_with_sentinels_at_epoch_one();
    if (_i % 2 == 0)
        servers_kill(SENTINEL);
    else
        servers_suspend(SENTINEL);
    connect_to(servers_sentinel_uri());
    lock = acquire(client, &request);
    repoint_sentinels(SENTINEL + 1);
    AWAIT(uses_server(REPLICA));
    expect_only_owner(lock, REPLICA);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("topologies");
    TCase *tcase = test_add_case(suite, "topologies", set_up, tear_down);
    const int n = SERVERS_VERSIONS;

    tcase_add_loop_test(tcase, test_renewing_lock_survives_a_failover, 0, TOPOLOGIES);
    tcase_add_loop_test(tcase, test_waiter_queues_on_the_new_primary, 0, TOPOLOGIES);
    tcase_add_test(tcase, test_replicas_acknowledge_on_the_new_primary);
    tcase_add_test(tcase, test_outdated_sentinel_does_not_hold_the_client_back);
    tcase_add_test(tcase, test_health_counts_the_sentinels_that_answer);
    tcase_add_test(tcase, test_new_credentials_are_not_sent_to_sentinels);
    tcase_add_loop_test(tcase, test_lock_follows_sentinels_whose_epoch_was_reset, 0, n);
    tcase_add_loop_test(tcase, test_foreign_sentinel_is_outvoted, 0, n);
    tcase_add_loop_test(tcase, test_first_answer_of_a_wrong_sentinel_admits_no_second_owner, 0,
                        2 * n);
    tcase_add_loop_test(tcase, test_one_failed_sentinel_delays_nothing, 0, 2 * n);
    return test_run_suite(suite);
}
