/*
 * Real clusters whose addresses are not simply those of their members: host names, load balancers,
 * proxies, and an address that another server has taken.
 */
#include <stdio.h>
#include <string.h>

#include "common/subprocess.h"
#include "haproxy.h"
#include "locking.h"
#include "proxy.h"
#include "servers.h"
#include "slots.h"
#include "support.h"
#include "testkit/db/db.h"
#include "tls_servers.h"

enum {
    SHARDS = 2,
    MEMBERS = 2 * SHARDS, /* with a replica for each shard */
    SLOW_MS = 60000       /* for conditions that depend on gossip */
};

/* A key of each shard. */
static const char *const keys[SHARDS] = {"b", "a"};

static redlock_client *client, *other;
static redlock_options options;
static struct lock_request one_attempt, waiting;
static struct proxy *balancer;

#define EXPECT_OK(i, ...) ck_assert_str_eq(servers_command(i, __VA_ARGS__, NULL), "OK")

static void set_up(void)
{
    options = options_with_timeouts(TOLERANT_MS);
    one_attempt = lock_request(UNREACHED_MS, 0);
    waiting = lock_request(UNREACHED_MS, REDLOCK_WAIT_FOREVER);
    client = other = NULL;
    balancer = NULL;
}

static void tear_down(void)
{
    redlock_client_free(client);
    redlock_client_free(other);
    proxy_free(balancer);
    haproxy_stop();
    servers_stop();
}

static redlock_client *connect_to(const char *uri)
{
    return new_client(&uri, 1, &options);
}

static bool info_contains(int i, const char *section, const char *text)
{
    return strstr(servers_command(i, "INFO", section, NULL), text) != NULL;
}

static const char *port_of(const char *address)
{
    return strrchr(address, ':') + 1;
}

static int await_result(const redlock_lock *lock)
{
    AWAIT_WITHIN(SLOW_MS, redlock_poll_result(lock, NULL) != REDLOCK_PENDING);
    return redlock_poll_result(lock, test_error());
}

/* ---- Deployments that must work ----------------------------------------- */

/* Create both clients, with or without `replicas`. */
static void connect_both(const char *uri, int replicas)
{
    redlock_client_free(client);
    redlock_client_free(other);
    options.replicas = (uint32_t)replicas;
    options.replica_timeout_ms = replicas > 0 ? LONG_TTL_MS : 0;
    client = connect_to(uri);
    other = connect_to(uri);
}

/* Expect `key` to be locked on server `primary`, and to pass to a waiter that queues there. */
static void expect_handover(const char *key, int primary)
{
    long acknowledgements = servers_count(primary, "wait");
    redlock_lock *held, *awaited;

    AWAIT_WITHIN(SLOW_MS, servers_blocked(primary) == 0);
    held = acquire_key(client, key, &one_attempt);
    ck_assert_str_ne(servers_command(primary, "KEYS", key, NULL), "");
    ck_assert((servers_count(primary, "wait") > acknowledgements) == (options.replicas > 0));
    assert_rc(redlock_extend(held, 0, test_error()), REDLOCK_OK);
    assert_rc(try_key(other, key, &one_attempt), REDLOCK_BUSY);

    awaited = start_acquire(other, key, &waiting);
    AWAIT_WITHIN(SLOW_MS, strstr(servers_command(primary, "CLIENT", "LIST", NULL), "cmd=blpop"));
    assert_rc(redlock_release(held, test_error()), REDLOCK_OK);
    assert_rc(await_result(awaited), REDLOCK_OK);
    assert_rc(redlock_release(awaited, test_error()), REDLOCK_OK);
}

/* Expect handovers on both shards without and with `replicas`, and after a planned failover. */
static void expect_cluster_to_work(const char *uri)
{
    for (int replicas = 0; replicas <= 1; replicas++) {
        connect_both(uri, replicas);
        for (int shard = 0; shard < SHARDS; shard++)
            expect_handover(keys[shard], shard);
    }
    servers_fail_over_cluster(SHARDS + 1);
    AWAIT_WITHIN(SLOW_MS, info_contains(1, "replication", "master_link_status:up"));
    for (int i = 0; i < MEMBERS; i++)
        AWAIT_WITHIN(SLOW_MS, slots_owner(i, slots_of_key(keys[1])) == SHARDS + 1);
    expect_handover(keys[1], SHARDS + 1);
}

static int count_host_names(int i)
{
    const char *at = servers_command(i, "CLUSTER", "NODES", NULL);
    int count = 0;

    for (; (at = strstr(at, ",localhost")) != NULL; at++)
        count++;
    return count;
}

/* The certificate has no IP address, although redirections name one. */
START_TEST(test_cluster_works_through_tls_with_host_names)
{
    const struct db *db;
    char uri[64];

    if (!REDLOCK__HAS_TLS)
        SKIP("built without TLS");
    servers_start(1);
    REQUIRE_SETTING(0, "cluster-announce-hostname");
    tls_files_make();
    tls_files_run("echo subjectAltName=DNS:localhost >named.ext\n"
                  "openssl x509 -req -in server.csr -CA ca.crt -CAkey ca.key -extfile named.ext "
                  "-out named.crt");
    db = servers_start_with_tls(
        MEMBERS, SUBPROCESS_ARGS("--tls-ca-cert-file", tls_file("ca.crt"), "--tls-cert-file",
                                 tls_file("named.crt"), "--tls-key-file", tls_file("server.key"),
                                 "--cluster-announce-hostname", "localhost"));
    servers_make_cluster(0, SHARDS, 1);
    for (int i = 0; i < MEMBERS; i++)
        AWAIT_WITHIN(SLOW_MS, count_host_names(i) == MEMBERS);
    options.ca_file = tls_file("ca.crt");
    (void)snprintf(uri, sizeof uri, "rediss://localhost:%s", port_of(db_tls_uri(db, 1)));
    expect_cluster_to_work(uri);
}
END_TEST

/* Each connection to the seed reaches the next member, which may be a replica. */
START_TEST(test_cluster_works_with_a_load_balancer_as_its_seed)
{
    REQUIRE_TIER(TEST_TIER_CI);
    if (!haproxy_require())
        return;
    servers_start_cluster(SHARDS, 1);
    expect_cluster_to_work(haproxy_start(MEMBERS));
}
END_TEST

/* The flags of the two shards in the CLUSTER NODES of a proxy. */
static const char *const proxy_flags[][SHARDS] = {
    {"myself,master", "master"}, {"master", "myself,master"}, {"master", "master"}};

/*
 * Some proxies serve every slot at one address, and list all shards there. A cluster of one member
 * imitates that. Its CLUSTER command is really SRANDMEMBER, so CLUSTER NODES reads the set "NODES".
 */
START_TEST(test_cluster_works_behind_a_proxy_that_lists_all_shards_at_one_address)
{
    enum {
        PROXY,
        REPLICA
    };
    char map[512];

    servers_start(2);
    servers_kill(PROXY);
    servers_restart_with(PROXY, SUBPROCESS_ARGS("--cluster-enabled", "yes"));
    servers_add_slots(PROXY, 0, SLOT_COUNT);
    EXPECT_OK(PROXY, "CLUSTER", "SAVECONFIG");
    servers_kill(PROXY);
    servers_restart_with(PROXY, SUBPROCESS_ARGS("--cluster-enabled", "yes", "--rename-command",
                                                "CLUSTER", "REAL-CLUSTER", "--rename-command",
                                                "SRANDMEMBER", "CLUSTER"));
    servers_replicate(REPLICA, PROXY);
    AWAIT_WITHIN(SLOW_MS,
                 strstr(servers_command(PROXY, "REAL-CLUSTER", "INFO", NULL), "cluster_state:ok"));

    for (size_t i = 0; i < sizeof proxy_flags / sizeof proxy_flags[0]; i++) {
        (void)snprintf(map, sizeof map,
                       "%040d %s@0 %s - 0 0 1 connected 0-8191\n"
                       "%040d %s@0 %s - 0 0 2 connected 8192-16383\n",
                       1, servers_address(PROXY), proxy_flags[i][0], 2, servers_address(PROXY),
                       proxy_flags[i][1]);
        (void)servers_command(PROXY, "DEL", "NODES", NULL);
        (void)servers_command(PROXY, "SADD", "NODES", map, NULL);
        ck_assert_str_eq(servers_command(PROXY, "CLUSTER", "NODES", NULL), map);
        for (int replicas = 0; replicas <= 1; replicas++) {
            connect_both(servers_uri(PROXY), replicas);
            for (int shard = 0; shard < SHARDS; shard++)
                expect_handover(keys[shard], PROXY);
        }
    }
}
END_TEST

/* The connection of the wait reaches the replica, which redirects it to an unreachable address. */
START_TEST(test_wait_behind_a_load_balancer_does_not_end_a_held_lock)
{
    enum {
        PRIMARY,
        REPLICA
    };
    const char *unreachable;
    redlock_lock *held, *awaited;

    servers_start_cluster(1, 1);
    unreachable = port_of(servers_refused());
    EXPECT_OK(PRIMARY, "CONFIG", "SET", "cluster-announce-port", unreachable);
    AWAIT_WITHIN(SLOW_MS, strstr(servers_command(REPLICA, "GET", "busy", NULL), unreachable));
    EXPECT_OK(PRIMARY, "SET", "busy", "another owner");
    balancer = proxy_new(servers_port(PRIMARY));
    client = connect_to(proxy_uri(balancer));
    held = acquire(client, &one_attempt);

    proxy_redirect(balancer, servers_port(REPLICA));
    proxy_set_at(balancer, "BLPOP", 1, PROXY_REPLIES, PROXY_HOLD);
    awaited = start_acquire(client, "busy", &waiting);
    AWAIT_WITHIN(SLOW_MS, strstr(servers_command(REPLICA, "CLIENT", "LIST", NULL), "cmd=blpop"));
    proxy_await_held(balancer, PROXY_REPLIES, 1);
    proxy_set(balancer, PROXY_REPLIES, PROXY_PASS);
    /* The first extend may have been sent before the client read the redirection. */
    for (int i = 0; i < 2; i++)
        assert_rc(redlock_extend(held, 0, test_error()), REDLOCK_OK);
    ck_assert_str_eq(servers_command(PRIMARY, "DEL", "busy", NULL), "1");
    assert_rc(await_result(awaited), REDLOCK_OK);
    assert_rc(redlock_release(held, test_error()), REDLOCK_OK);
}
END_TEST

/* ---- An address that another server has taken --------------------------- */

/* The loop covers clients without and with `replicas`, whose writes use other connections. */
START_TEST(test_standalone_server_at_the_address_of_a_dead_member_grants_nothing)
{
    enum {
        SEED,
        DEAD
    };
    redlock_client *newcomer;
    redlock_lock *awaited;

    servers_start_cluster(SHARDS, _i);
    connect_both(servers_uri(SEED), _i);
    (void)acquire_key(client, keys[DEAD], &one_attempt);
    awaited = start_acquire(other, keys[DEAD], &waiting);
    AWAIT_WITHIN(SLOW_MS, strstr(servers_command(DEAD, "CLIENT", "LIST", NULL), "cmd=blpop"));
    servers_kill(DEAD);
    servers_restart_with(DEAD, SUBPROCESS_ARGS("--cluster-enabled", "no"));

    newcomer = connect_to(servers_uri(SEED));
    assert_rc(try_key(newcomer, keys[DEAD], &one_attempt), REDLOCK_NO_QUORUM);
    assert_rc(try_key(newcomer, keys[SEED], &one_attempt), REDLOCK_OK);
    redlock_client_free(newcomer);

    /* The running clients keep trying the address. Each handshake names its connection. */
    EXPECT_OK(DEAD, "CONFIG", "RESETSTAT");
    AWAIT_WITHIN(SLOW_MS, servers_count(DEAD, "client") >= 4 ||
                              redlock_poll_result(awaited, NULL) != REDLOCK_PENDING);
    assert_rc(redlock_poll_result(awaited, test_error()), REDLOCK_PENDING);
    ck_assert_int_eq(servers_count(DEAD, "set") + servers_count(DEAD, "eval"), 0);
    ck_assert_str_eq(servers_command(DEAD, "DBSIZE", NULL), "0");
}
END_TEST

START_TEST(test_server_with_another_password_at_the_address_of_a_dead_member_is_an_outage)
{
    enum {
        SEED,
        DEAD
    };

    servers_start_cluster(SHARDS, 0);
    servers_kill(DEAD);
    servers_restart_with(DEAD, SUBPROCESS_ARGS("--cluster-enabled", "no"));
    EXPECT_OK(DEAD, "CONFIG", "SET", "requirepass", "another");
    connect_both(servers_uri(SEED), 0);
    assert_rc(try_key(client, keys[DEAD], &one_attempt), REDLOCK_NO_QUORUM);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("cluster_addresses");
    TCase *tcase = test_add_case(suite, "cluster_addresses", set_up, tear_down);

    tcase_add_test(tcase, test_cluster_works_through_tls_with_host_names);
    tcase_add_test(tcase, test_cluster_works_with_a_load_balancer_as_its_seed);
    tcase_add_test(tcase, test_cluster_works_behind_a_proxy_that_lists_all_shards_at_one_address);
    tcase_add_test(tcase, test_wait_behind_a_load_balancer_does_not_end_a_held_lock);
    tcase_add_loop_test(
        tcase, test_standalone_server_at_the_address_of_a_dead_member_grants_nothing, 0, 2);
    tcase_add_test(tcase,
                   test_server_with_another_password_at_the_address_of_a_dead_member_is_an_outage);
    return test_run_suite(suite);
}
