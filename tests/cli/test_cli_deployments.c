/*
 * The CLI against twemproxy, HAProxy, and misconfigured Sentinel and Cluster nodes.
 */
#include <check.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "driver.h"
#include "servers.h"
#include "support.h"

/* The last two servers are stopped, and their reserved ports go to the service under test. */
enum {
    PRIMARY,
    STANDBY,
    SERVICE,
    SERVICE_EXTRA,
    SERVER_COUNT
};

static struct driver driver, waiter, service;
static char config_path[64];

static void set_up(void)
{
    char path[8192];

    (void)snprintf(path, sizeof path, "%s:/usr/sbin", getenv("PATH"));
    ck_assert_int_eq(setenv("PATH", path, 1), 0);
    servers_start(SERVER_COUNT);
    servers_kill(SERVICE);
    servers_kill(SERVICE_EXTRA);
    service.pid = 0;
}

static void tear_down(void)
{
    if (service.pid != 0) {
        (void)kill(service.pid, SIGKILL);
        (void)driver_wait(&service);
    }
    (void)unlink(config_path);
    servers_stop();
}

static const char *port_text(int i)
{
    return strchr(servers_address(i), ':') + 1;
}

static bool succeeds(const char *const *args)
{
    driver_start_program(&driver, args, 0);
    return driver_wait(&driver) == 0;
}

#define REQUIRE_PROGRAM(name)                                                                      \
    do {                                                                                           \
        REQUIRE_TIER(TEST_TIER_CI);                                                                \
        if (!succeeds(ARGS("sh", "-c", "command -v " name)))                                       \
            SKIP(name " is not installed; run tools/scripts/install-deps.sh --for ci");            \
    } while (0)

#define EXPECT_EXIT(status, ...)                                                                   \
    do {                                                                                           \
        int actual_ = RUN(&driver, __VA_ARGS__);                                                   \
        ck_assert_msg(actual_ == (status), "exit %d: %.900s", actual_, driver.err.bytes);          \
    } while (0)

__attribute__((format(printf, 1, 2))) static void write_config(const char *format, ...)
{
    char text[1024];
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    (void)driver_file(text, config_path);
}

/* Make server i the CLI's only node, with `suffix` appended to its URI. */
static void use_node(int i, const char *suffix)
{
    char uri[128];

    (void)snprintf(uri, sizeof uri, "%s%s", servers_uri(i), suffix);
    driver_set_nodes(ARGS(uri), 1);
}

static void start_service(const char *const *args)
{
    driver_start_program(&service, args, 0);
    WAIT_UNTIL(succeeds(ARGS("redis-cli", "-p", port_text(SERVICE), "PING")));
    use_node(SERVICE, "");
}

static void expect_no_output(const char *text)
{
    ck_assert_msg(!strstr(driver.out.bytes, text) && !strstr(driver.err.bytes, text),
                  "%.900s%.900s", driver.out.bytes, driver.err.bytes);
}

/* ---- twemproxy ---------------------------------------------------------- */

static void start_twemproxy(void)
{
    write_config("locks:\n"
                 "  listen: %s\n"
                 "  redis: true\n"
                 "  servers:\n"
                 "    - %s:1\n",
                 servers_address(SERVICE), servers_address(PRIMARY));
    start_service(ARGS("nutcracker", "-o", "/dev/stderr", "-c", config_path, "-a", "127.0.0.1",
                       "-s", port_text(SERVICE_EXTRA)));
}

START_TEST(test_twemproxy_error_names_the_option)
{
    REQUIRE_PROGRAM("nutcracker");
    start_twemproxy();
    EXPECT_EXIT(NO_QUORUM, "run", "-w0", "k", "--", "true");
    driver_assert_output(&driver, "twemproxy needs ?proxy=1 in the URI");
    expect_no_output("TLS");

    use_node(SERVICE, "/1?proxy=1");
    EXPECT_EXIT(USAGE, "run", "-n", "k", "--", "true");
    driver_assert_output(&driver, "remove the database");
    use_node(SERVICE, "?proxy=1");
    EXPECT_EXIT(USAGE, "run", "-n", "--replicas", "1", "k", "--", "true");
    driver_assert_output(&driver, "remove the replicas option");
    EXPECT_EXIT(0, "run", "-n", "k", "--", "true");
}
END_TEST

START_TEST(test_twemproxy_supports_every_lock_operation)
{
    char ticket[REDLOCK_TICKET_LEN];

    REQUIRE_PROGRAM("nutcracker");
    start_twemproxy();
    use_node(SERVICE, "?proxy=1");
    EXPECT_EXIT(0, "acquire", "--ttl", "10m", "k");
    driver_copy_ticket(&driver, ticket);
    EXPECT_EXIT(BUSY, "acquire", "-n", "k");
    EXPECT_EXIT(0, "extend", "--ttl", "1h", "k", ticket);
    ck_assert_int_gt(atol(servers_command(PRIMARY, "TTL", "k", NULL)), 600);

    (void)servers_command(PRIMARY, "CONFIG", "RESETSTAT", NULL);
    START(&waiter, "run", "--ttl", "10m", "k", "--", "sleep", "600");
    WAIT_UNTIL(servers_count(PRIMARY, "pttl") >= 3);
    EXPECT_EXIT(0, "release", "k", ticket);

    WAIT_UNTIL(servers_with_key("k") == 1);
    clock_sleep_ns(1500 * CLOCK_NS_PER_MS); /* An owner samples the server info every second. */
    (void)kill(waiter.pid, SIGTERM);
    (void)driver_wait(&waiter);
    ck_assert_int_eq(servers_with_key("k"), 0);

    /* twemproxy logs every command that it rejects. This one must be the first. */
    ck_assert(!succeeds(ARGS("redis-cli", "-p", port_text(SERVICE), "DBSIZE")));
    driver_expect(&service, "unsupported command 'DBSIZE'");
    ck_assert_msg(driver_count(service.err.bytes, "unsupported command") == 1, "%.2000s",
                  service.err.bytes);
}
END_TEST

/* ---- HAProxy ------------------------------------------------------------ */

static void start_haproxy(void)
{
    write_config("global\n"
                 "  maxconn 32\n"
                 "listen locks\n"
                 "  bind %s\n"
                 "  mode tcp\n"
                 "  retries 0\n"
                 "  timeout check 1m\n"
                 "  option tcp-check\n"
                 "  tcp-check send \"INFO replication\\r\\n\"\n"
                 "  tcp-check send \"QUIT\\r\\n\"\n"
                 "  tcp-check expect string role:master\n"
                 "  server primary %s check inter 100ms\n"
                 "  server standby %s backup\n",
                 servers_address(SERVICE), servers_address(PRIMARY), servers_address(STANDBY));
    start_service(ARGS("haproxy", "-db", "-f", config_path));
}

/* HAProxy keeps established connections on the demoted server. */
START_TEST(test_waiter_follows_failover_behind_haproxy)
{
    REQUIRE_PROGRAM("haproxy");
    start_haproxy();
    (void)servers_command(PRIMARY, "SET", "k", "other", "EX", "600", NULL);
    START(&waiter, "acquire", "--wait", "10m", "--ttl", "10m", "k");
    WAIT_UNTIL(servers_count(PRIMARY, "pttl") >= 1);
    servers_replicate(PRIMARY, STANDBY);
    ck_assert_int_eq(driver_wait(&waiter), 0);
    ck_assert_str_eq(servers_command(STANDBY, "EXISTS", "k", NULL), "1");
}
END_TEST

START_TEST(test_job_survives_a_planned_failover_behind_haproxy)
{
    REQUIRE_PROGRAM("haproxy");
    servers_replicate(STANDBY, PRIMARY);
    start_haproxy();
    START(&waiter, "run", "--ttl", "10m", "k", "-c", "echo started; exec sleep 600");
    driver_expect(&waiter, "started");
    ck_assert_str_eq(servers_command(PRIMARY, "FAILOVER", NULL), "OK");
    WAIT_UNTIL(strstr(servers_command(PRIMARY, "ROLE", NULL), "connected") != NULL);
    EXPECT_EXIT(0, "wait-ready", "--node-timeout", "100ms", "--connect-timeout", "200ms");
    EXPECT_EXIT(BUSY, "acquire", "k");

    /* Replication copies only the effects of a script, so this is the owner's extend on the new
     * primary. */
    WAIT_UNTIL(servers_count(STANDBY, "eval") > 0 || !driver_is_alive(waiter.pid));
    (void)kill(waiter.pid, SIGTERM);
    ck_assert_msg(driver_wait(&waiter) == 128 + SIGTERM, "%.900s", waiter.err.bytes);
    ck_assert_str_eq(servers_command(STANDBY, "EXISTS", "k", NULL), "0");
}
END_TEST

START_TEST(test_haproxy_without_servers_is_reported_as_a_server_that_is_down)
{
    REQUIRE_PROGRAM("haproxy");
    start_haproxy();
    servers_kill(PRIMARY);
    servers_kill(STANDBY);
    EXPECT_EXIT(NO_QUORUM, "run", "-w0", "k", "--", "true");
    driver_assert_output(&driver, "handshake: the server may be down behind a forwarded port");
    expect_no_output("TLS");
}
END_TEST

/* ---- Sentinel and Cluster ----------------------------------------------- */

/* Expect the commands to name `product`, and the remedy of listing a plain server to work. */
static void expect_unsupported(const char *product)
{
    EXPECT_EXIT(MISCONFIGURED, "run", "-n", "k", "--", "true");
    driver_assert_output(&driver, product);
    expect_no_output("grant +");
    EXPECT_EXIT(MISCONFIGURED, "acquire", "--wait", "10m", "k");
    EXPECT_EXIT(MISCONFIGURED, "acquire", "--max-ttl", "1m", "k");
    driver_assert_output(&driver, product);
    ck_assert_int_ne(RUN(&driver, "doctor", "--sample", "1ms"), 0);
    driver_assert_output(&driver, product);
    expect_no_output("grant +");

    use_node(PRIMARY, "");
    EXPECT_EXIT(0, "run", "-n", "k", "--", "true");
}

START_TEST(test_sentinel_is_named)
{
    write_config("bind 127.0.0.1\n"
                 "port %s\n"
                 "sentinel monitor locks 127.0.0.1 %s 1\n",
                 port_text(SERVICE), port_text(PRIMARY));
    start_service(ARGS("redis-server", config_path, "--sentinel"));
    expect_unsupported("Redis Sentinel");
    use_node(SERVICE, "/1");
    expect_unsupported("Redis Sentinel");
}
END_TEST

START_TEST(test_unusable_cluster_is_explained)
{
    servers_restart_with(SERVICE, ARGS("--cluster-enabled", "yes"));
    use_node(SERVICE, "");
    EXPECT_EXIT(NO_QUORUM, "run", "-w0", "k", "--", "true");
    driver_assert_output(&driver, "CLUSTERDOWN Hash slot not served");
    EXPECT_EXIT(MISCONFIGURED, "acquire", "--max-ttl", "1m", "k");
    driver_assert_output(&driver, "strict mode does not support Redis Cluster");
    use_node(SERVICE, "/1");
    EXPECT_EXIT(MISCONFIGURED, "run", "-n", "k", "--", "true");
    driver_assert_output(&driver, servers_command(SERVICE, "SELECT", "1", NULL) + strlen("-"));

    (void)servers_command(SERVICE, "ACL", "SETUSER", "default", "-info", NULL);
    use_node(SERVICE, "");
    EXPECT_EXIT(MISCONFIGURED, "run", "-n", "k", "--", "true");
    driver_assert_output(&driver, "to use Redis Cluster, grant +info");
}
END_TEST

/* ---- restricted servers ------------------------------------------------- */

START_TEST(test_refused_select_does_not_fall_back_to_database_zero)
{
    (void)servers_command(PRIMARY, "ACL", "SETUSER", "default", "-select", NULL);
    use_node(PRIMARY, "/1");
    ck_assert_int_ne(RUN(&driver, "acquire", "-n", "k"), 0);
    driver_assert_output(&driver, "'select' command");
    ck_assert_int_eq(servers_with_key("k"), 0);
}
END_TEST

START_TEST(test_fenced_acquire_names_the_missing_time_command)
{
    servers_start_with(1, ARGS("--rename-command", "TIME", ""));
    use_node(PRIMARY, "");
    EXPECT_EXIT(NO_QUORUM, "acquire", "--fence", "k");
    driver_assert_output(&driver, "; fencing needs TIME");
    EXPECT_EXIT(0, "acquire", "k");
}
END_TEST

START_TEST(test_disabled_eval_is_not_blamed_on_permissions)
{
    servers_start_with(1, ARGS("--rename-command", "EVAL", ""));
    use_node(PRIMARY, "");
    ck_assert_int_ne(RUN(&driver, "doctor", "--fence", "--sample", "1ms"), 0);
    driver_assert_output(&driver, "ERR unknown command");
    driver_assert_output(&driver, "; fencing needs a server that runs EVAL");
    expect_no_output("grant +");

    servers_start(1);
    use_node(PRIMARY, "");
    (void)RUN(&driver, "doctor", "--sample", "1ms");
    expect_no_output("EVAL");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("cli deployments");
    TCase *tcase = test_add_case(suite, "deployments", set_up, tear_down);

    tcase_add_test(tcase, test_twemproxy_error_names_the_option);
    tcase_add_test(tcase, test_twemproxy_supports_every_lock_operation);
    tcase_add_test(tcase, test_waiter_follows_failover_behind_haproxy);
    tcase_add_test(tcase, test_job_survives_a_planned_failover_behind_haproxy);
    tcase_add_test(tcase, test_haproxy_without_servers_is_reported_as_a_server_that_is_down);
    tcase_add_test(tcase, test_sentinel_is_named);
    tcase_add_test(tcase, test_unusable_cluster_is_explained);
    tcase_add_test(tcase, test_refused_select_does_not_fall_back_to_database_zero);
    tcase_add_test(tcase, test_disabled_eval_is_not_blamed_on_permissions);
    tcase_add_test(tcase, test_fenced_acquire_names_the_missing_time_command);
    driver_use(REDLOCK_CLI_PATH);
    return test_run_suite(suite);
}
