/*
 * The CLI against real Sentinels and clusters. Jobs run on virtual time and failovers happen on
 * request, so the speed of the machine cannot end a lock.
 */
#include <check.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>

#include "driver.h"
#include "servers.h"
#include "slots.h"
#include "support.h"
#include "tls_servers.h"
#include "virtual_time.h"

/* The servers of servers_start_sentinel(1, 3). */
enum {
    PRIMARY,
    REPLICA,
    SENTINEL
};

/* The shards of the key "sync" in a cluster of three. */
enum {
    HOME = 2,
    HOME_REPLICA = 5,
    AWAY = 0
};

static struct driver driver, owner;

#define EXPECT_EXIT(status, ...)                                                                   \
    do {                                                                                           \
        int actual_ = RUN(&driver, __VA_ARGS__);                                                   \
        ck_assert_msg(actual_ == (status), "exit %d: %.900s", actual_, driver.err.bytes);          \
    } while (0)

#define EXPECT_OK(i, ...) ck_assert_str_eq(servers_command(i, __VA_ARGS__, NULL), "OK")

static void use_uri(const char *uri)
{
    driver_set_nodes(ARGS(uri), 1);
}

/* Expect the output to name server i between `before` and `after`. */
static void expect_server(const char *before, int i, const char *after)
{
    char text[256];

    (void)snprintf(text, sizeof text, "%s%s%s", before, servers_address(i), after);
    driver_assert_output(&driver, text);
}

static long count_keys(int i)
{
    return atol(servers_command(i, "DBSIZE", NULL));
}

static void start_job(void)
{
    virtual_time_start();
    START(&owner, "run", "--ttl", VIRTUAL_TTL, "sync", "-c", "echo started; exec sleep 600");
    driver_expect(&owner, "started");
}

/* Expect the job's lock to be renewed on server i. Replication does not copy EVAL itself. */
static void expect_renewal(int i)
{
    long before = servers_count(i, "eval");

    virtual_time_renew();
    ck_assert_int_gt(servers_count(i, "eval"), before);
    EXPECT_EXIT(BUSY, "acquire", "-n", "sync");
}

/* Expect the job to check its lock on the promoted server i unprompted, and to renew it there. */
static void expect_job_to_follow(int i)
{
    WAIT_UNTIL(servers_count(i, "eval") > 0);
    expect_renewal(i);
}

/* Expect the job to be still running, and its end to delete the key on server i. */
static void end_job(int i)
{
    (void)kill(owner.pid, SIGTERM);
    ck_assert_msg(driver_wait(&owner) == 128 + SIGTERM, "%.900s", owner.err.bytes);
    ck_assert_str_eq(servers_command(i, "KEYS", "sync", NULL), "");
}

/* ---- Sentinel ----------------------------------------------------------- */

static void start_sentinels(int replicas)
{
    servers_start_sentinel(replicas, 3);
    use_uri(servers_sentinel_uri());
}

START_TEST(test_job_survives_sentinel_failover_with_a_dead_sentinel)
{
    start_sentinels(1);
    servers_kill(SENTINEL);
    start_job();
    AWAIT(count_keys(REPLICA) == 1);
    servers_fail_over_sentinel(SENTINEL + 1);
    expect_job_to_follow(REPLICA);
    end_job(REPLICA);
}
END_TEST

START_TEST(test_job_survives_a_crash_if_its_key_was_replicated)
{
    REQUIRE_TIER(TEST_TIER_CI);
    start_sentinels(1);
    start_job();
    AWAIT(count_keys(REPLICA) == 1);
    servers_kill(PRIMARY);
    servers_fail_over_sentinel(SENTINEL);
    expect_job_to_follow(REPLICA);
    end_job(REPLICA);
}
END_TEST

START_TEST(test_job_is_stopped_if_the_new_primary_lacks_its_key)
{
    start_sentinels(1);
    start_job();
    AWAIT(count_keys(REPLICA) == 1);
    EXPECT_OK(REPLICA, "CONFIG", "SET", "replica-read-only", "no");
    ck_assert_str_eq(servers_command(REPLICA, "DEL", "sync", NULL), "1");
    servers_kill(PRIMARY);
    servers_fail_over_sentinel(SENTINEL);
    ck_assert_int_eq(driver_wait(&owner), 73);
    driver_assert_output(&owner, "lost");
}
END_TEST

/* The CLI's timeouts are longer than the test's, so waiting for either Sentinel would fail it. */
START_TEST(test_dead_and_silent_sentinels_do_not_delay_a_call)
{
    char uri[256];

    servers_start_sentinel(0, 3);
    (void)snprintf(uri, sizeof uri, "redis+sentinel://%s/locks/3?addr=%s&addr=%s&addr=%s&addr=%s",
                   servers_black_hole() + strlen("redis://"),
                   servers_refused() + strlen("redis://"), servers_address(1), servers_address(2),
                   servers_address(3));
    use_uri(uri);
    EXPECT_EXIT(0, "acquire", "--connect-timeout", "10m", "--ttl", "10m", "sync");
    ck_assert_ptr_nonnull(strstr(servers_command(PRIMARY, "INFO", "keyspace", NULL), "db3:keys=1"));
}
END_TEST

START_TEST(test_denied_discovery_ends_the_wait)
{
    servers_start_sentinel(0, 1);
    REQUIRE_SENTINEL_ACL(1);
    EXPECT_OK(1, "ACL", "SETUSER", "default", "-sentinel");
    use_uri(servers_sentinel_uri());
    EXPECT_EXIT(MISCONFIGURED, "run", "sync", "--", "true");
    driver_assert_output(&driver, "NOPERM");
}
END_TEST

START_TEST(test_unknown_service_lists_the_known_ones)
{
    char uri[256];

    servers_start_sentinel(0, 1);
    EXPECT_OK(1, "SENTINEL", "MONITOR", "cache", "127.0.0.1", "1", "1");
    (void)snprintf(uri, sizeof uri, "redis+sentinel://%s/lock", servers_address(1));
    use_uri(uri);
    EXPECT_EXIT(MISCONFIGURED, "run", "sync", "--", "true");
    driver_assert_output(&driver, "no service is named \"lock\"; the known ones are: ");
    driver_assert_output(&driver, "locks");
    driver_assert_output(&driver, "cache");

    servers_kill(1);
    START(&owner, "run", "sync", "--", "true");
    driver_expect(&owner, "connection refused");
    servers_restart(1);
    ck_assert_int_eq(driver_wait(&owner), MISCONFIGURED);
}
END_TEST

START_TEST(test_sentinels_have_their_own_credentials)
{
    char uri[256];

    servers_start_sentinel(0, 1);
    REQUIRE_SENTINEL_ACL(1);
    EXPECT_OK(PRIMARY, "ACL", "SETUSER", "app", "on", ">data", "~*", "+@all");
    EXPECT_OK(1, "ACL", "SETUSER", "finder", "on", ">" DRIVER_PASSWORD,
              "+sentinel|get-master-addr-by-name");
    EXPECT_OK(1, "ACL", "SETUSER", "default", "off");
    (void)snprintf(uri, sizeof uri, "redis+sentinel://app:data@%s/locks", servers_address(1));
    use_uri(uri);
    ck_assert_int_ne(RUN(&driver, "acquire", "-n", "sync"), 0);
    driver_assert_output(&driver, "Sentinel: NOAUTH");
    driver_assert_output(&driver, "Check sentinel_user and sentinel_password");

    strcat(uri, "?sentinel_user=finder&sentinel_password=" DRIVER_PASSWORD);
    START(&owner, "run", "-vv", "--node", uri, "sync", "-c", "echo started; exec sleep 600");
    driver_expect(&owner, "started");
    driver_expect_secret_hidden(owner.pid);
    ck_assert_ptr_nonnull(strstr(servers_command(PRIMARY, "CLIENT", "LIST", NULL), "user=app"));
    end_job(PRIMARY);
    driver_expect_secret_kept(&owner);
}
END_TEST

/* The Sentinel does not know this user, and would refuse AUTH. */
START_TEST(test_password_file_applies_only_to_the_primary)
{
    char path[64], uri[256];

    servers_start_sentinel(0, 1);
    EXPECT_OK(PRIMARY, "ACL", "SETUSER", "app", "on", ">" DRIVER_PASSWORD, "~*", "+@all");
    (void)snprintf(uri, sizeof uri, "redis+sentinel://app@%s/locks", servers_address(1));
    use_uri(uri);
    EXPECT_EXIT(0, "acquire", "--password-file", driver_file(DRIVER_PASSWORD "\n", path), "sync");
    ck_assert_int_eq(remove(path), 0);
    ck_assert_int_gt(servers_count(PRIMARY, "auth"), 0);
}
END_TEST

/* The first Sentinel in the URI is dead. */
START_TEST(test_errors_name_the_primary_or_the_sentinel_that_failed)
{
    char uri[256];

    servers_start_sentinel(0, 1);
    (void)snprintf(uri, sizeof uri, "redis+sentinel://%s/locks?addr=%s",
                   servers_refused() + strlen("redis://"), servers_address(1));
    use_uri(uri);
    EXPECT_OK(PRIMARY, "CONFIG", "SET", "maxmemory", "1");
    EXPECT_EXIT(NO_QUORUM, "acquire", "-n", "sync");
    expect_server("'sync': ", PRIMARY, ": OOM");
    servers_kill(PRIMARY);
    EXPECT_EXIT(NO_QUORUM, "acquire", "-n", "sync");
    expect_server("'sync': cannot reach ", PRIMARY, ": connect: ");
    ck_assert_int_ne(RUN(&driver, "doctor"), 0);
    expect_server("error    ", PRIMARY, ": no connection");
    REQUIRE_SENTINEL_ACL(1);
    EXPECT_OK(1, "ACL", "SETUSER", "default", "-sentinel");
    EXPECT_EXIT(NO_QUORUM, "acquire", "-n", "sync");
    expect_server("'sync': cannot reach ", 1, ": Sentinel: NOPERM");
}
END_TEST

START_TEST(test_doctor_warns_of_sentinels_that_cannot_fail_over)
{
    servers_start_sentinel(0, 1);
    use_uri(servers_sentinel_uri());
    EXPECT_OK(1, "SENTINEL", "SET", "locks", "quorum", "1");
    EXPECT_EXIT(0, "doctor");
    ck_assert_ptr_null(strstr(driver.out.bytes, "s_down"));
    ck_assert_ptr_null(strstr(driver.out.bytes, "than their quorum"));

    EXPECT_OK(PRIMARY, "ACL", "SETUSER", "default", "-ping");
    EXPECT_OK(1, "SENTINEL", "SET", "locks", "quorum", "2", "down-after-milliseconds", "10");
    AWAIT(strstr(servers_command(1, "SENTINEL", "MASTER", "locks", NULL), "s_down") != NULL);
    EXPECT_EXIT(0, "doctor");
    driver_assert_output(&driver, "/locks: 1 of 1 Sentinels consider the primary down (s_down)");
    driver_assert_output(&driver,
                         "/locks: 1 of 1 Sentinels know fewer Sentinels than their quorum");
}
END_TEST

START_TEST(test_sentinel_listed_as_a_node_gets_a_readable_hint)
{
    servers_start_sentinel(0, 1);
    use_uri(servers_uri(1));
    EXPECT_EXIT(MISCONFIGURED, "acquire", "-vv", "-n", "sync");
    driver_assert_output(&driver, "use redis+sentinel://HOST:PORT/SERVICE, and add further");
    ck_assert_ptr_null(strstr(driver.err.bytes, "***"));

    (void)RUN(&driver, "show",
              "redis+sentinel://HOST:PORT/SERVICE?sentinel_password=" DRIVER_PASSWORD);
    driver_expect_secret_kept(&driver);
}
END_TEST

START_TEST(test_sentinels_joined_by_commas_or_semicolons_get_the_right_form)
{
    use_uri("redis+sentinel://a:1,b:2,c:3/locks");
    ck_assert_int_ne(RUN(&driver, "show"), 0);
    driver_assert_output(&driver,
                         "node 1: commas and spaces separate nodes, not Sentinels; write "
                         "redis+sentinel://host:port/SERVICE?addr=host:port&addr=host:port");
    use_uri("redis+sentinel://a:1;b:2/locks");
    ck_assert_int_ne(RUN(&driver, "show"), 0);
    driver_assert_output(&driver, "Sentinels or cluster members as ?addr=host:port");
}
END_TEST

/* ---- Cluster ------------------------------------------------------------ */

static void start_cluster(int shards, int replicas)
{
    servers_start_cluster(shards, replicas);
    use_uri(servers_uri(AWAY));
}

/* Run CLUSTER SETSLOT on server i for the slot of "sync", with the ID of server `other`. */
static void set_slot(int i, const char *action, int other)
{
    slots_set(i, slots_of_key("sync"), action, other);
}

/* A cluster has only database 0. */
START_TEST(test_missing_database_ends_the_wait)
{
    char uri[256];

    if (_i == 0)
        servers_start(1);
    else
        start_cluster(1, 0);
    (void)snprintf(uri, sizeof uri, "redis://%s/99", servers_address(0));
    use_uri(uri);
    EXPECT_EXIT(MISCONFIGURED, "run", "sync", "--", "true");
    driver_assert_output(&driver, servers_command(0, "SELECT", "99", NULL) + strlen("-"));
}
END_TEST

/* "b", "c" and "a" are on the first, second and third of three shards. */
START_TEST(test_cluster_takes_any_keys)
{
    start_cluster(_i == 0 ? 1 : 3, 0);
    EXPECT_EXIT(0, "run", "--key", "a", "--key", "b", "--key", "c", "--", "true");
    EXPECT_EXIT(0, "acquire", "--ttl", "10m", "sync");
    EXPECT_EXIT(0, "acquire", "--ttl", "10m", "{b}first");
    EXPECT_EXIT(0, "list");
    driver_assert_output(&driver, "sync");
    driver_assert_output(&driver, "{b}first");
}
END_TEST

START_TEST(test_error_names_the_announced_address_that_failed)
{
    const char *unreachable;

    start_cluster(3, 0);
    unreachable = servers_refused() + strlen("redis://");
    EXPECT_OK(HOME, "CONFIG", "SET", "cluster-announce-port", strchr(unreachable, ':') + 1);
    AWAIT_WITHIN(DRIVER_TIMEOUT_MS,
                 strstr(servers_command(AWAY, "CLUSTER", "NODES", NULL), unreachable) != NULL);
    EXPECT_EXIT(NO_QUORUM, "acquire", "-n", "sync");
    driver_assert_output(&driver, unreachable);
    driver_assert_output(&driver, "cluster-announce");
    EXPECT_EXIT(NO_QUORUM, "show", "sync");
    driver_assert_output(&driver, unreachable);
    ck_assert_ptr_null(strstr(driver.out.bytes, "can vote"));
    EXPECT_EXIT(0, "acquire", "-n", "b");
}
END_TEST

/* Another server may have taken the member's address, so its refusal counts as an outage. */
START_TEST(test_refused_login_is_not_blamed_on_the_announced_address)
{
    start_cluster(3, 0);
    EXPECT_OK(HOME, "CONFIG", "SET", "requirepass", "secret");
    EXPECT_EXIT(NO_QUORUM, "acquire", "-n", "sync");
    driver_assert_output(&driver, "NOAUTH");
    driver_assert_output(&driver, servers_address(HOME));
    ck_assert_ptr_null(strstr(driver.err.bytes, "cluster-announce"));
}
END_TEST

/* The client connects to a shard when it first needs it. */
START_TEST(test_lack_of_descriptors_is_not_blamed_on_the_announced_address)
{
    struct rlimit before, none;
    redlock_options options = {0};
    redlock_error error = {0};
    redlock_client *client;
    redlock_lock *lock;
    int rc;

    start_cluster(3, 0);
    options.node_timeout_ms = options.connect_timeout_ms = 60000;
    ck_assert_int_eq(redlock_client_new(servers_uri(AWAY), &options, &client, NULL), REDLOCK_OK);
    ck_assert_int_eq(redlock_acquire(client, "b", 600000, NULL, &lock, NULL), REDLOCK_OK);
    ck_assert_int_eq(redlock_release(lock, NULL), REDLOCK_OK);
    ck_assert_int_eq(getrlimit(RLIMIT_NOFILE, &before), 0);
    none = (struct rlimit){.rlim_cur = 1, .rlim_max = before.rlim_max};
    ck_assert_int_eq(setrlimit(RLIMIT_NOFILE, &none), 0);
    rc = redlock_acquire(client, "sync", 600000, NULL, &lock, &error);
    ck_assert_int_eq(setrlimit(RLIMIT_NOFILE, &before), 0);
    ck_assert_int_eq(rc, REDLOCK_NO_QUORUM);
    ck_assert_msg(strstr(error.message, "too many open files") != NULL &&
                      strstr(error.message, "announce") == NULL,
                  "%.900s", error.message);
    redlock_client_free(client);
}
END_TEST

/* The first seed is dead. The keys are on the second seed and on another member. */
START_TEST(test_error_names_the_member_that_replied)
{
    char uri[256];

    start_cluster(3, 0);
    (void)snprintf(uri, sizeof uri, "%s?addr=%s", servers_refused(), servers_address(AWAY));
    use_uri(uri);
    for (int i = 0; i < 2; i++) {
        EXPECT_OK(i == 0 ? AWAY : HOME, "CONFIG", "SET", "maxmemory", "1");
        EXPECT_EXIT(NO_QUORUM, "acquire", "-n", i == 0 ? "b" : "sync");
        expect_server("': ", i == 0 ? AWAY : HOME, ": OOM");
    }
}
END_TEST

START_TEST(test_errors_of_a_shard_do_not_name_the_healthy_seed)
{
    start_cluster(3, 0);
    EXPECT_EXIT(NO_QUORUM, "acquire", "-n", "--replicas", "1", "--replica-timeout", "1ms",
                "{sync}a");
    expect_server("': ", HOME, ": 1 replica required");
    ck_assert_int_ne(RUN(&driver, "doctor", "--replicas", "1", "--replica-timeout", "1ms"), 0);
    ck_assert_ptr_null(strstr(driver.out.bytes, "running and reachable"));
    servers_kill(HOME);
    EXPECT_EXIT(NO_QUORUM, "acquire", "-n", "sync");
    expect_server("'sync': cannot reach ", HOME, ": connect: ");
    EXPECT_EXIT(NO_QUORUM, "list");
    expect_server("held: cannot reach ", HOME, ": connect: ");
    EXPECT_EXIT(NO_QUORUM, "show", "sync");
    expect_server("  ", HOME, ": down");
    ck_assert_int_ne(RUN(&driver, "doctor"), 0);
    expect_server("error    cannot lock on shard ", HOME, ": connect: ");
}
END_TEST

/* Variants: 0, the request times out; 1, the wait ends first. */
START_TEST(test_timeout_names_the_shard)
{
    redlock_options options = {0};
    redlock_lock_options lock_options = {0};
    redlock_error error;
    redlock_client *client;
    redlock_lock *lock;

    start_cluster(3, 0);
    REQUIRE_WRITE_PAUSE(HOME);
    options.connect_timeout_ms = 60000;
    options.node_timeout_ms = _i == 0 ? 20 : 60000;
    ck_assert_int_eq(redlock_client_new(servers_uri(AWAY), &options, &client, NULL), REDLOCK_OK);
    AWAIT(redlock_acquire(client, "{sync}connect", 600000, NULL, &lock, NULL) == REDLOCK_OK);
    (void)redlock_release(lock, NULL);
    EXPECT_OK(HOME, "CLIENT", "PAUSE", "600000", "WRITE");
    lock_options.wait_ms = _i == 0 ? 0 : 20;
    ck_assert_int_ne(redlock_acquire(client, "sync", 600000, &lock_options, &lock, &error), 0);
    ck_assert_msg(strstr(error.message, servers_address(HOME)) != NULL &&
                      strstr(error.message, servers_address(AWAY)) == NULL,
                  "%.900s", error.message);
    EXPECT_OK(HOME, "CLIENT", "UNPAUSE");
    redlock_client_free(client);
}
END_TEST

/* The other members redirect the keys of a member that has been reset to the address ":0". */
START_TEST(test_error_explains_a_shard_without_an_address)
{
    start_cluster(3, 0);
    /* Otherwise Valkey declares the whole cluster down. */
    for (int i = 0; i < servers_total(); i++)
        servers_configure(i, "cluster-require-full-coverage", "no");
    servers_reset_member(HOME, AWAY);
    EXPECT_EXIT(NO_QUORUM, "acquire", "-n", "sync");
    driver_assert_output(&driver, "a shard has no address");
    ck_assert_ptr_null(strstr(driver.err.bytes, "announce"));
}
END_TEST

/* The second seed accepts the connection, and answers only when its pause has ended. */
START_TEST(test_diagnosis_waits_for_the_next_seed)
{
    char uri[256];

    start_cluster(3, 0);
    (void)snprintf(uri, sizeof uri, "%s?addr=%s", servers_refused(), servers_address(AWAY));
    use_uri(uri);
    EXPECT_OK(AWAY, "CLIENT", "PAUSE", "300");
    EXPECT_EXIT(0, "show", "--connect-timeout", "10m");
    servers_kill(HOME);
    EXPECT_OK(AWAY, "CLIENT", "PAUSE", "300");
    ck_assert_int_ne(RUN(&driver, "doctor", "--connect-timeout", "10m"), 0);
    driver_assert_output(&driver, "cannot lock on shard");
}
END_TEST

START_TEST(test_doctor_blames_no_shard_if_members_are_listed_as_nodes)
{
    start_cluster(3, 0);
    driver_set_nodes(ARGS(servers_uri(0), servers_uri(1), servers_uri(2)), 3);
    EXPECT_EXIT(MISCONFIGURED, "doctor");
    driver_assert_output(&driver, "the same cluster as");
    ck_assert_ptr_null(strstr(driver.out.bytes, "cannot lock on shard"));
    ck_assert_ptr_null(strstr(driver.out.bytes, "could not check"));
}
END_TEST

START_TEST(test_wait_ready_refuses_a_cluster)
{
    start_cluster(1, 0);
    EXPECT_EXIT(MISCONFIGURED, "wait-ready", "--timeout", "0");
    driver_assert_output(&driver, "cannot judge the health of a cluster; see \"Restarting a");
    ck_assert_ptr_null(strstr(driver.err.bytes, "grant locks"));
}
END_TEST

START_TEST(test_permits_can_be_taken_and_listed_on_several_shards)
{
    start_cluster(3, 0);
    for (int i = 0; i < 2; i++)
        EXPECT_EXIT(0, "run", "-n", "--limit", "2", "--min-hold", "9m", "export", "--", "true");
    EXPECT_EXIT(BUSY, "run", "-n", "--limit", "2", "export", "--", "true");
    EXPECT_EXIT(0, "list", "export:{permit}:*");
    ck_assert_int_eq(driver_count(driver.out.bytes, "export:{permit}:"), 2);
    EXPECT_EXIT(0, "release", "--force", "export:{permit}:2");
    EXPECT_EXIT(0, "run", "-n", "--limit", "2", "export", "--", "true");
}
END_TEST

START_TEST(test_job_runs_from_any_seed_and_survives_cluster_failover)
{
    start_cluster(3, 1);
    for (int i = 0; i < servers_total(); i++) {
        use_uri(servers_uri(i));
        EXPECT_EXIT(0, "run", "-n", "sync", "--", "true");
    }
    start_job();
    AWAIT(count_keys(HOME_REPLICA) == 1);
    servers_fail_over_cluster(HOME_REPLICA);
    expect_job_to_follow(HOME_REPLICA);
    end_job(HOME_REPLICA);
}
END_TEST

static bool is_synchronized(int i)
{
    return strstr(servers_command(i, "INFO", "replication", NULL), "master_link_status:up") != NULL;
}

/* Follows "Restarting a cluster" in docs/sentinel-and-cluster.md, without persistence. */
START_TEST(test_job_survives_the_restart_of_its_primary)
{
    start_cluster(3, 1);
    start_job();
    servers_fail_over_cluster(HOME_REPLICA);
    AWAIT_WITHIN(60000, is_synchronized(HOME));
    servers_kill(HOME);
    servers_restart(HOME);
    AWAIT_WITHIN(60000, is_synchronized(HOME));
    expect_job_to_follow(HOME_REPLICA);
    ck_assert_int_eq(count_keys(HOME), 1);
    end_job(HOME_REPLICA);
}
END_TEST

START_TEST(test_job_survives_a_crash_of_its_seed_and_primary)
{
    start_cluster(3, 1);
    use_uri(servers_uri(HOME));
    start_job();
    AWAIT(count_keys(HOME_REPLICA) == 1);
    servers_kill(HOME);
    servers_fail_over_cluster(HOME_REPLICA);
    use_uri(servers_uri(HOME_REPLICA));
    expect_job_to_follow(HOME_REPLICA);
    end_job(HOME_REPLICA);
}
END_TEST

START_TEST(test_job_survives_a_migration_of_its_slot)
{
    char ticket[REDLOCK_TICKET_LEN];

    start_cluster(3, 0);
    start_job();
    set_slot(AWAY, "IMPORTING", HOME);
    set_slot(HOME, "MIGRATING", AWAY);
    expect_renewal(HOME);
    EXPECT_OK(HOME, "MIGRATE", "127.0.0.1", strchr(servers_address(AWAY), ':') + 1, "sync", "0",
              "10000");
    expect_renewal(AWAY);
    /* The watchdog of a second job would mislead virtual_time_renew(). */
    EXPECT_EXIT(0, "acquire", "-n", "--ttl", VIRTUAL_TTL, "{sync}new");
    driver_copy_ticket(&driver, ticket);
    EXPECT_EXIT(0, "release", "{sync}new", ticket);
    ck_assert_int_eq(count_keys(AWAY), 1);
    set_slot(AWAY, "NODE", AWAY);
    set_slot(HOME, "NODE", AWAY);
    expect_renewal(AWAY);
    end_job(AWAY);
}
END_TEST

/* The key "app:{sync}" is migrating, and the others are on each of the shards. */
START_TEST(test_documented_permissions_suffice_with_tls_and_a_migration)
{
    char uri[256], ticket[REDLOCK_TICKET_LEN];

    if (!REDLOCK__HAS_TLS)
        SKIP("this build has no TLS");
    REQUIRE_VERSION(_i);
    tls_servers_start(3);
    servers_make_cluster(0, 3, 0);
    for (int i = 0; i < servers_total(); i++)
        EXPECT_OK(i, "ACL", "SETUSER", "locks", "on", ">password", "~app:*", "~libredlock:*",
                  "+info", "+get", "+set", "+pttl", "+eval", "+del", "+pexpire", "+time", "+blpop",
                  "+lpush", "+ltrim", "+mget", "+client|setname", "+cluster|nodes", "+asking",
                  "+scan", "+getrange");
    (void)snprintf(uri, sizeof uri, "rediss://locks:password@%s",
                   tls_uri(AWAY) + strlen("rediss://"));
    use_uri(uri);
    set_slot(AWAY, "IMPORTING", HOME);
    set_slot(HOME, "MIGRATING", AWAY);
#define TRUSTING "--cacert", tls_file("ca.crt"), "--prefix", "app:"
    EXPECT_EXIT(0, "run", TRUSTING, "-n", "--key", "{sync}", "--key", "{a}", "--key", "{b}",
                "--key", "{c}", "--", "true");
    ck_assert_int_gt(servers_count(AWAY, "asking"), 0);

    EXPECT_EXIT(0, "acquire", TRUSTING, "--ttl", "10m", "{c}");
    driver_copy_ticket(&driver, ticket);
    EXPECT_EXIT(0, "list", TRUSTING);
    driver_assert_output(&driver, "{c}");
    START(&owner, "run", TRUSTING, "{c}", "--", "true");
    AWAIT(servers_blocked(1) == 1);
    EXPECT_EXIT(0, "release", TRUSTING, "{c}", ticket);
    ck_assert_int_eq(driver_wait(&owner), 0);
    for (int i = 0; i < servers_total(); i++)
        servers_assert_only_optional_denials(i);
}
END_TEST

/* Unless a periodic query intervenes, the client learns of each move from a MOVED reply. */
START_TEST(test_single_attempt_follows_a_moved_slot)
{
    redlock_options options = {0};
    redlock_client *client;
    redlock_lock *lock;

    start_cluster(3, 0);
    options.node_timeout_ms = options.connect_timeout_ms = 60000;
    ck_assert_int_eq(redlock_client_new(servers_uri(AWAY), &options, &client, NULL), REDLOCK_OK);
    for (int i = 0, from = HOME, to = AWAY; i < 3; i++, from = to, to = HOME + AWAY - to) {
        ck_assert_int_eq(redlock_acquire(client, "sync", 600000, NULL, &lock, NULL), REDLOCK_OK);
        ck_assert_int_eq(count_keys(from), 1);
        ck_assert_int_eq(redlock_release(lock, NULL), REDLOCK_OK);
        set_slot(to, "IMPORTING", from);
        set_slot(to, "NODE", to);
        set_slot(from, "NODE", to);
    }
    redlock_client_free(client);
}
END_TEST

/* A migration that ends on the source first leaves two servers that name each other. */
START_TEST(test_redirect_loop_does_not_flood_the_servers)
{
    const char *stats;

    start_cluster(3, 0);
    set_slot(HOME, "NODE", AWAY);
    EXPECT_OK(HOME, "CONFIG", "RESETSTAT");
    ck_assert_int_ne(RUN(&owner, "acquire", "--wait", "2s", "sync"), 0);
    stats = strstr(servers_command(HOME, "INFO", "stats", NULL), "total_connections_received:");
    ck_assert_int_lt(atoi(strchr(stats, ':') + 1), 50);
}
END_TEST

/* redsync sends this SET to the key's shard. */
START_TEST(test_cluster_lock_excludes_other_libraries)
{
    REQUIRE_TIER(TEST_TIER_CI);
    start_cluster(3, 0);
    start_job();
    ck_assert_ptr_null(servers_command(HOME, "SET", "sync", "x", "NX", "PX", "600000", NULL));
    end_job(HOME);
    EXPECT_OK(HOME, "SET", "sync", "x", "NX", "PX", "600000");
    EXPECT_EXIT(BUSY, "run", "-n", "sync", "--", "true");
}
END_TEST

START_TEST(test_release_wakes_a_waiter_on_a_cluster)
{
    char ticket[REDLOCK_TICKET_LEN];

    start_cluster(3, 0);
    EXPECT_EXIT(0, "acquire", "--ttl", "10m", "sync");
    driver_copy_ticket(&driver, ticket);
    START(&owner, "run", "sync", "--", "true");
    AWAIT(servers_blocked(HOME) == 1);
    EXPECT_EXIT(0, "release", "sync", ticket);
    ck_assert_int_eq(driver_wait(&owner), 0);
    ck_assert_int_ge(servers_count(HOME, "lpush"), 1);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("cli topologies");
    TCase *sentinel = test_add_case(suite, "sentinel", NULL, virtual_time_tear_down);
    TCase *cluster = test_add_case(suite, "cluster", NULL, virtual_time_tear_down);

    tcase_add_test(sentinel, test_job_survives_sentinel_failover_with_a_dead_sentinel);
    tcase_add_test(sentinel, test_job_survives_a_crash_if_its_key_was_replicated);
    tcase_add_test(sentinel, test_job_is_stopped_if_the_new_primary_lacks_its_key);
    tcase_add_test(sentinel, test_dead_and_silent_sentinels_do_not_delay_a_call);
    tcase_add_test(sentinel, test_denied_discovery_ends_the_wait);
    tcase_add_test(sentinel, test_unknown_service_lists_the_known_ones);
    tcase_add_test(sentinel, test_sentinels_have_their_own_credentials);
    tcase_add_test(sentinel, test_password_file_applies_only_to_the_primary);
    tcase_add_test(sentinel, test_errors_name_the_primary_or_the_sentinel_that_failed);
    tcase_add_test(sentinel, test_doctor_warns_of_sentinels_that_cannot_fail_over);
    tcase_add_test(sentinel, test_sentinel_listed_as_a_node_gets_a_readable_hint);
    tcase_add_test(sentinel, test_sentinels_joined_by_commas_or_semicolons_get_the_right_form);
    tcase_add_loop_test(cluster, test_missing_database_ends_the_wait, 0, 2);
    tcase_add_loop_test(cluster, test_cluster_takes_any_keys, 0, 2);
    tcase_add_test(cluster, test_error_names_the_announced_address_that_failed);
    tcase_add_test(cluster, test_refused_login_is_not_blamed_on_the_announced_address);
    tcase_add_test(cluster, test_lack_of_descriptors_is_not_blamed_on_the_announced_address);
    tcase_add_test(cluster, test_error_names_the_member_that_replied);
    tcase_add_test(cluster, test_errors_of_a_shard_do_not_name_the_healthy_seed);
    tcase_add_loop_test(cluster, test_timeout_names_the_shard, 0, 2);
    tcase_add_test(cluster, test_error_explains_a_shard_without_an_address);
    tcase_add_test(cluster, test_diagnosis_waits_for_the_next_seed);
    tcase_add_test(cluster, test_doctor_blames_no_shard_if_members_are_listed_as_nodes);
    tcase_add_test(cluster, test_wait_ready_refuses_a_cluster);
    tcase_add_test(cluster, test_permits_can_be_taken_and_listed_on_several_shards);
    tcase_add_test(cluster, test_job_runs_from_any_seed_and_survives_cluster_failover);
    tcase_add_test(cluster, test_job_survives_the_restart_of_its_primary);
    tcase_add_test(cluster, test_job_survives_a_crash_of_its_seed_and_primary);
    tcase_add_test(cluster, test_job_survives_a_migration_of_its_slot);
    tcase_add_test(cluster, test_single_attempt_follows_a_moved_slot);
    tcase_add_test(cluster, test_redirect_loop_does_not_flood_the_servers);
    tcase_add_test(cluster, test_cluster_lock_excludes_other_libraries);
    tcase_add_test(cluster, test_release_wakes_a_waiter_on_a_cluster);
    tcase_add_loop_test(cluster, test_documented_permissions_suffice_with_tls_and_a_migration, 0,
                        SERVERS_VERSIONS);
    tls_files_make();
    driver_use(REDLOCK_CLI_PATH);
    return test_run_suite(suite);
}
