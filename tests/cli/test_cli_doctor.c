/* The findings of `redlock doctor` on healthy and faulty servers. */
#include <check.h>
#include <netinet/in.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "driver.h"
#include "proxy.h"
#include "redlock_monitor.h"
#include "servers.h"
#include "support.h"

enum {
    N = 5,
    FAULTY = 2 /* the node that receives the fault */
};

static struct driver driver;

static void set_up(void)
{
    servers_start_durable(N);
    driver_set_nodes(servers_uris(), N);
    driver_use_strict_mode(N, "1m");
}

static void set_up_standard(void)
{
    servers_start_with_clocks(N);
    driver_set_nodes(servers_uris(), N);
}

static void set_up_clocks(void)
{
    servers_start_with_clocks(N);
    driver_set_nodes(servers_uris(), N);
    driver_use_strict_mode(N, "1m");
}

/* Expect the JSON output to contain a finding about node i. */
static void expect_finding(const char *level, const char *id, int i)
{
    driver_expect_json(&driver, "{'level': '%s', 'id': '%s', 'address': '%s'}", level, id,
                       servers_address(i));
}

static void expect_global_finding(const char *level, const char *id)
{
    driver_expect_json(&driver, "{'level': '%s', 'id': '%s'}", level, id);
    for (int i = 0; i < servers_total(); i++)
        ck_assert_int_eq(
            driver_count_json(&driver, "{'id': '%s', 'address': '%s'}", id, servers_address(i)), 0);
}

static int count_errors(void)
{
    return driver_count_json(&driver, "{'level': 'error'}");
}

static void change_acl(int i, const char *rule)
{
    ck_assert_str_eq(servers_command(i, "ACL", "SETUSER", "default", rule, NULL), "OK");
}

/* ---- healthy nodes ------------------------------------------------------- */

START_TEST(test_healthy_nodes_have_no_errors_or_leftover_keys)
{
    ck_assert_int_eq(RUN(&driver, "doctor"), 0);
    driver_assert_output(&driver, "5 of 5 nodes can vote, quorum is 3");
    ck_assert_int_eq(driver_count(driver.out.bytes, "  can vote "), N);
    ck_assert_int_eq(driver_count(driver.out.bytes, "  durable "), N);
    driver_assert_output(&driver, "\nNo errors found.\n");
    ck_assert_int_eq(driver_count(driver.out.bytes, "\nerror"), 0);
    driver_assert_output(&driver, "5 of 5 nodes run on this machine and can fail together");
    ck_assert_str_eq(driver.err.bytes, "");

    ck_assert_int_eq(RUN(&driver, "doctor", "--json"), 0);
    ck_assert_int_eq(driver_count(driver.out.bytes, "\"level\""), 1);
    expect_global_finding("warning", "same_machine");
    ck_assert_int_eq(RUN(&driver, "doctor", "-q"), 0);
    ck_assert_str_eq(driver.out.bytes, "");
    for (int i = 0; i < N; i++) {
        ck_assert_str_eq(servers_command(i, "KEYS", "redlock-doctor*", NULL), "");
        ck_assert_str_eq(servers_command(i, "KEYS", "libredlock:token:*", NULL), "");
    }
}
END_TEST

/* ---- faulty nodes -------------------------------------------------------- */

START_TEST(test_unreachable_nodes)
{
    servers_kill(FAULTY);
    servers_kill(FAULTY + 1);
    ck_assert_int_eq(RUN(&driver, "doctor"), 1);
    driver_assert_output(&driver, "error  ");
    driver_assert_output(&driver,
                         ": no connection: connect: connection refused\n         -> check the URI");
    driver_assert_output(&driver, "Errors found.");
    ck_assert_int_eq(driver_count(driver.out.bytes, "no connection"), 1); /* one finding for both */
    servers_kill(0);
    ck_assert_int_eq(RUN(&driver, "doctor", "--json"), 69);
    expect_finding("error", "unreachable", 0);
    expect_finding("error", "unreachable", FAULTY);
    expect_global_finding("error", "no_quorum");
    expect_global_finding("warning", "tests_skipped");
}
END_TEST

/* Refuse every connection as a server in protected mode does, until the listener is shut down. */
static void *deny_connections(void *listener)
{
    static const char reply[] = "-DENIED Redis is running in protected mode\r\n";
    char ignored[512];
    int fd;

    while ((fd = accept(*(int *)listener, NULL, NULL)) >= 0) {
        (void)send(fd, reply, strlen(reply), MSG_NOSIGNAL);
        while (read(fd, ignored, sizeof ignored) > 0)
            continue;
        close(fd);
    }
    return NULL;
}

/* A real server accepts every loopback client, so its reply is imitated. */
START_TEST(test_protected_mode_is_named)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t size = sizeof address;
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    pthread_t server;
    char uri[64];

    ck_assert_int_eq(bind(listener, (struct sockaddr *)&address, size), 0);
    ck_assert_int_eq(getsockname(listener, (struct sockaddr *)&address, &size), 0);
    ck_assert_int_eq(listen(listener, 16), 0);
    ck_assert_int_eq(pthread_create(&server, NULL, deny_connections, &listener), 0);
    (void)snprintf(uri, sizeof uri, "redis://%s127.0.0.1:%d", _i == 0 ? "" : "user:secret@",
                   ntohs(address.sin_port));
    ck_assert_int_eq(RUN(&driver, "doctor", "--node", uri), NO_QUORUM);
    driver_assert_output(&driver, "-> protected mode refuses other hosts");
    ck_assert_int_eq(shutdown(listener, SHUT_RDWR), 0);
    ck_assert_int_eq(pthread_join(server, NULL), 0);
    close(listener);
}
END_TEST

static const struct {
    const char *rule, *level, *id, *text;
    int status;
} permissions[] = {
    {"-set", "error", "command_refused", "cannot acquire a lock: NOPERM", 1},
    {"-eval", "error", "command_refused", "command; grant +eval +get +pttl +pexpire", 1},
    {"-eval", "error", "command_refused", "command; grant +eval +get +del", 1},
    {"-pexpire", "error", "command_refused", "; grant +eval +get +pttl +pexpire", 1},
    {"-del", "error", "command_refused", "; grant +eval +get +del", 1},
    {"-time", "error", "cannot_vote", "+time", 1},
    {"-config", "warning", "durability_unknown", "run doctor as an administrator", 0},
    {"-info", "error", "cannot_vote", "grant +info", 1},
};

START_TEST(test_missing_permission)
{
    bool has_fallback =
        strstr(permissions[_i].text, "+pexpire") && servers_has_native_extend(FAULTY);

    change_acl(FAULTY, permissions[_i].rule);
    if (has_fallback) {
        /* Strict mode itself needs EVAL. */
        ck_assert_int_eq(RUN(&driver, "doctor"), strcmp(permissions[_i].rule, "-eval") == 0);
        ck_assert_int_eq(driver_count(driver.out.bytes, "cannot extend"), 0);
        return;
    }
    servers_deny_native_release(FAULTY);
    ck_assert_int_eq(RUN(&driver, "doctor", "--json"), permissions[_i].status);
    expect_finding(permissions[_i].level, permissions[_i].id, FAULTY);
    driver_assert_output(&driver, permissions[_i].text);
}
END_TEST

START_TEST(test_a_user_that_is_limited_to_a_prefix)
{
    for (int i = 0; i < N; i++) {
        change_acl(i, "resetkeys");
        change_acl(i, "~app:*");
        change_acl(i, "~libredlock:*");
    }
    ck_assert_int_eq(RUN(&driver, "doctor"), MISCONFIGURED);
    driver_assert_output(&driver, "-> pass --prefix");
    ck_assert_int_eq(driver_count(driver.out.bytes, "  latency "), N);
    ck_assert_int_eq(driver_count(driver.out.bytes, "no reply"), 0);
    ck_assert_int_eq(RUN(&driver, "doctor", "--prefix", "app:"), 0);
}
END_TEST

START_TEST(test_majority_refuses_set)
{
    for (int i = 0; i < 3; i++)
        change_acl(i, "-set");
    ck_assert_int_eq(RUN(&driver, "doctor", "--json"), MISCONFIGURED);
    for (int i = 0; i < 3; i++)
        expect_finding("error", "command_refused", i);
}
END_TEST

/* Doctor tests wake-ups with a second client, whose connection is redirected and delayed here. */
START_TEST(test_denied_wakeups_are_found_despite_a_slow_handshake)
{
    struct proxy *node = proxy_new(servers_port(0)), *detour = proxy_new(servers_port(0));
    const char *uri = proxy_uri(node);

    change_acl(0, "-blpop");
    driver_set_nodes(&uri, 1);
    proxy_set_at(node, "SET", 1, PROXY_REQUESTS, PROXY_HOLD);
    proxy_set(detour, PROXY_REQUESTS, PROXY_HOLD);
    START(&driver, "doctor", "--json");
    proxy_await_command(node, "SET", 1);
    proxy_redirect(node, atoi(strrchr(proxy_uri(detour), ':') + 1));
    proxy_set(node, PROXY_REQUESTS, PROXY_PASS);
    proxy_await_held(detour, PROXY_REQUESTS, 1);
    clock_sleep_ns(700 * CLOCK_NS_PER_MS); /* longer than doctor lets a connected waiter block */
    proxy_set(detour, PROXY_REQUESTS, PROXY_PASS);
    ck_assert_int_eq(driver_wait(&driver), 0);
    driver_assert_output(&driver, "no_wakeups");
    proxy_free(detour);
    proxy_free(node);
}
END_TEST

/* Only doctor's own client connects in time, to the only node (_i == 0) or to one of three. */
START_TEST(test_node_that_a_new_client_cannot_reach_is_an_error)
{
    struct proxy *node = proxy_new(servers_port(0));

    driver_set_nodes(ARGS(proxy_uri(node), servers_uri(1), servers_uri(2)), _i == 0 ? 1 : 3);
    proxy_set_at(node, "SET", 1, PROXY_REQUESTS, PROXY_HOLD);
    START(&driver, "doctor", "--json", "--connect-timeout", "3s");
    proxy_await_command(node, "SET", 1);
    proxy_redirect(node, atoi(strrchr(servers_black_hole(), ':') + 1));
    proxy_set(node, PROXY_REQUESTS, PROXY_PASS);
    ck_assert_int_eq(driver_wait(&driver), _i == 0 ? NO_QUORUM : 1);
    ck_assert_int_eq(driver_count_json(&driver, "{'id': 'slow_connection'}"), 1);
    ck_assert_int_eq(driver_count_json(&driver, "{'id': 'first_acquire'}"), _i == 0);
    proxy_free(node);
}
END_TEST

/* The connection fails during the test lock (_i == 0) or among the reads of the counters. */
START_TEST(test_check_without_an_answer_is_an_error)
{
    struct proxy *node = proxy_new(servers_port(0));
    const char *command = _i == 0 ? "SET" : "PTTL";
    long number = _i == 0 ? 1 : 1000;

    driver_set_nodes(ARGS(proxy_uri(node), servers_uri(1), servers_uri(2)), 3);
    proxy_set_at(node, command, number, PROXY_REQUESTS, PROXY_HOLD);
    START(&driver, "doctor", "--json", _i == 0 ? NULL : "--fence");
    proxy_await_command(node, command, number);
    proxy_refuse(node, _i == 1); /* A read would be repeated on a new connection. */
    proxy_cut(node);
    ck_assert_msg(driver_wait(&driver) == 1, "%.3000s", driver.out.bytes);
    ck_assert_int_eq(driver_count_json(&driver, "{'id': 'incomplete'}"), 1);
    driver_assert_output(&driver,
                         _i == 0 ? "check acquiring a lock" : "check the fencing counters");
    proxy_free(node);
}
END_TEST

START_TEST(test_timeout_is_reported_although_the_node_replies_later)
{
    struct proxy *node = proxy_new(servers_port(0));
    const char *uri = proxy_uri(node);

    driver_set_nodes(&uri, 1);
    proxy_set_at(node, "PTTL", 1, PROXY_REPLIES, PROXY_HOLD);
    START(&driver, "doctor", "--json", "--node-timeout", "500ms");
    proxy_await_command(node, "SET", 1); /* The measurement of the latency has timed out. */
    proxy_set(node, PROXY_REPLIES, PROXY_PASS);
    ck_assert_int_gt(driver_wait(&driver), 0);
    driver_expect_json(&driver, "{'level': 'error', 'id': 'timeout'}");
    proxy_free(node);
}
END_TEST

START_TEST(test_wakeups_are_denied)
{
    for (int i = 0; i < N; i++)
        change_acl(i, "-blpop");
    ck_assert_int_eq(RUN(&driver, "doctor", "--json"), 0);
    ck_assert_int_gt(driver_count(driver.out.bytes, "no_wakeups"),
                     2); /* the keys may miss a node */
    for (int i = 0; i < N; i++)
        change_acl(i, "+blpop");
    ck_assert_int_eq(RUN(&driver, "doctor", "--json"), 0);
    ck_assert_ptr_null(strstr(driver.out.bytes, "no_wakeups"));
}
END_TEST

START_TEST(test_eviction_policy)
{
    (void)servers_command(FAULTY, "CONFIG", "SET", "maxmemory", "100mb", NULL);
    (void)servers_command(FAULTY, "CONFIG", "SET", "maxmemory-policy", "allkeys-lru", NULL);
    /* Managed services usually disable CONFIG. */
    ck_assert_str_eq(servers_command(FAULTY, "ACL", "SETUSER", "default", "-config", NULL), "OK");
    ck_assert_int_eq(RUN(&driver, "doctor", "--json"), 1);
    expect_finding("error", "cannot_vote", FAULTY);
    driver_assert_output(&driver, "maxmemory-policy allkeys-lru may evict locks");
}
END_TEST

START_TEST(test_replica_in_the_list)
{
    servers_replicate(FAULTY, 0);
    ck_assert_int_eq(RUN(&driver, "doctor", "--json"), 1);
    expect_finding("error", "replica", FAULTY);
    expect_finding("warning", "replicas", 0);
    ck_assert_int_eq(RUN(&driver, "doctor", "--json", "--quorum", "5"), 78);
    expect_global_finding("error", "misconfigured");
}
END_TEST

START_TEST(test_node_is_not_durable)
{
    (void)servers_command(FAULTY, "CONFIG", "SET", "appendfsync", "everysec", NULL);
    ck_assert_int_eq(RUN(&driver, "doctor", "--json"), 0);
    expect_finding("warning", "not_durable", FAULTY);
    ck_assert_int_eq(driver_count(driver.out.bytes, "not_durable"), 1);
}
END_TEST

START_TEST(test_empty_restart)
{
    servers_kill(FAULTY);
    servers_erase_data(FAULTY);
    servers_restart(FAULTY);
    ck_assert_int_eq(RUN(&driver, "doctor", "--json"), 1);
    expect_finding("error", "cannot_vote", FAULTY);
    ck_assert_int_eq(count_errors(), 1);
    ck_assert_str_eq(servers_marker(FAULTY), "");
}
END_TEST

/* ---- the whole deployment ------------------------------------------------ */

START_TEST(test_new_strict_nodes_are_checked_without_starting_their_quarantine)
{
    ck_assert_int_eq(RUN(&driver, "doctor", "--max-ttl", "1m"), 69);
    driver_assert_output(&driver, "-> run 'redlock wait-ready'");
    driver_assert_output(&driver, "0 of 5 nodes can vote and the quorum is 3");
    ck_assert_int_eq(servers_with_key("libredlock:marker"), 0);
}
END_TEST

START_TEST(test_node_count_warnings)
{
    static const char *const warnings[] = {NULL, "single", "even_node_count", NULL,
                                           "even_node_count"};

    driver_set_nodes(servers_uris(), (size_t)_i);
    driver_use_strict_mode(_i, "1m");
    ck_assert_int_eq(RUN(&driver, "doctor", "--json"), 0);
    for (int i = 1; i < 5; i++)
        if (warnings[i] != NULL)
            ck_assert_int_eq(strstr(driver.out.bytes, warnings[i]) != NULL,
                             warnings[_i] != NULL && strcmp(warnings[i], warnings[_i]) == 0);
}
END_TEST

/* ---- clocks ----------------------------------------------------------------------------- */

START_TEST(test_clock_offset)
{
    servers_clock_step(FAULTY, -5000);
    ck_assert_int_eq(RUN(&driver, "doctor", "--json"), 1);
    expect_finding("error", "clock_offset", FAULTY);
    driver_assert_output(&driver, "s behind the others");
    ck_assert_int_eq(count_errors(), 1);
    for (int i = 0; i < N; i++)
        servers_clock_step(i, i == FAULTY ? 15500 : 10500);
    ck_assert_int_eq(RUN(&driver, "doctor", "--json"), 0);
    expect_global_finding("warning", "local_clock_offset");
    driver_assert_output(&driver, "this machine's clock is 10.");
}
END_TEST

/* The node's clock is three hours behind (_i == 0) or ahead. */
START_TEST(test_neither_of_two_clocks_is_blamed)
{
    driver_set_nodes(servers_uris(), 1);
    servers_clock_step(0, _i == 0 ? -10830000 : 10830000);
    ck_assert_int_eq(RUN(&driver, "doctor", "--json"), 0);
    expect_global_finding("warning", "local_clock_offset");
    driver_assert_output(&driver, _i == 0 ? "is 3 h 0 m ahead of the" : "is 3 h 0 m behind the");
    driver_assert_output(&driver, "either side may be wrong");
}
END_TEST

START_TEST(test_a_clock_that_runs_too_fast)
{
    struct driver tolerant = {0};

    servers_clock_rate(FAULTY, 50000);
    /* Follow the remedy in parallel, because measuring a rate is slow. */
    START(&tolerant, "doctor", "--sample", "12s", "--drift-ppm", "100000");
    ck_assert_int_eq(RUN(&driver, "doctor", "--json", "--sample", "12s"), 1);
    expect_finding("error", "clock_rate", FAULTY);
    ck_assert_int_eq(count_errors(), 1);
    driver_assert_output(&driver, "raise --drift-ppm");
    ck_assert_int_eq(driver_wait(&tolerant), 0);
}
END_TEST

START_TEST(test_signal_interrupts_sampling)
{
    START(&driver, "doctor", "--sample", "1h");
    WAIT_UNTIL(strcmp(servers_command(0, "DBSIZE", NULL), "2") == 0);
    kill(driver.pid, SIGINT);
    ck_assert_int_eq(driver_wait(&driver), 128 + SIGINT);
    ck_assert_str_eq(servers_command(0, "DBSIZE", NULL), "1");
}
END_TEST

/* ---- fencing ------------------------------------------------------------- */

static int count_counters(int i)
{
    return driver_count(servers_command(i, "KEYS", "libredlock:token:*", NULL), "libredlock:");
}

START_TEST(test_only_the_fence_option_tests_fencing)
{
    servers_clock_step(FAULTY, 600000);
    ck_assert_int_eq(RUN(&driver, "doctor", "--json"), 1);
    ck_assert_int_eq(driver_count_json(&driver, "{'id': 'command_refused'}"), 0);
    ck_assert_int_eq(count_counters(0), 0);

    ck_assert_int_eq(RUN(&driver, "doctor", "--json", "--fence"), 1);
    expect_finding("error", "command_refused", FAULTY);
    driver_assert_output(&driver, "CLOCKSKEW");
    ck_assert_int_eq(count_counters(0), 1);

    servers_clock_step(FAULTY, -600000);
    ck_assert_int_eq(RUN(&driver, "doctor", "--json", "--fence"), 0);
    ck_assert_ptr_null(strstr(driver.out.bytes, "counter"));
}
END_TEST

/* The counters of the first and the last hash slot. */
static const char *const counters[] = {"libredlock:token:{242353}", "libredlock:token:{261460}"};

/* Options that keep the test locks away from those counters. */
#define OTHER_SLOT "--prefix", "{foo}:"

START_TEST(test_plain_doctor_sends_few_commands)
{
    static const char field[] = "total_commands_processed:";
    long count;

    driver_set_nodes(servers_uris(), 1);
    servers_reset_counts();
    ck_assert_int_eq(RUN(&driver, "doctor"), 0);
    count = atol(strstr(servers_command(0, "INFO", "stats", NULL), field) + strlen(field));
    ck_assert_int_gt(count, 0);
    ck_assert_int_lt(count, 1000);
}
END_TEST

START_TEST(test_counter_ahead_of_the_clock)
{
    char value[32];

    snprintf(value, sizeof value, "%lld000000", (long long)time(NULL) + 3600);
    servers_command(FAULTY, "SET", counters[_i], value, NULL);
    ck_assert_int_eq(RUN(&driver, "doctor", "--json", "--fence", OTHER_SLOT), 0);
    expect_finding("warning", "counter_ahead", FAULTY);
    ck_assert_int_eq(driver_count_json(&driver, "{'id': 'counter_ahead'}"), 1);
    driver_assert_output(&driver, counters[_i]);
    ck_assert_str_eq(servers_command(FAULTY, "GET", counters[_i], NULL), value);

    for (int i = 0; i < N; i++)
        servers_clock_step(i, 3600000);
    ck_assert_int_eq(
        RUN(&driver, "doctor", "--json", "--fence", "--max-clock-skew", "2h", OTHER_SLOT), 0);
    ck_assert_ptr_null(strstr(driver.out.bytes, "counter"));
}
END_TEST

START_TEST(test_implausible_counters)
{
    servers_command(0, "SET", counters[0], "4503599627370000", NULL);
    servers_command(1, "SET", counters[0], "12x", NULL);
    servers_command(2, "RPUSH", counters[0], "12", NULL);
    servers_command(3, "SET", counters[0], "12", NULL);
    ck_assert_int_eq(RUN(&driver, "doctor", "--json", "--fence", OTHER_SLOT), 1);
    for (int i = 0; i < 3; i++) {
        expect_finding("error", "bad_counter", i);
        servers_command(i, "DEL", counters[0], NULL);
    }
    ck_assert_int_eq(driver_count_json(&driver, "{'id': 'bad_counter'}"), 3);
    ck_assert_int_eq(driver_count(driver.out.bytes, " days ahead of the clock"), 1);
    ck_assert_int_eq(driver_count(driver.out.bytes, "the counter or the clocks may be wrong"), 1);
    ck_assert_int_eq(RUN(&driver, "doctor", "--json", "--fence", OTHER_SLOT), 0);
    ck_assert_ptr_null(strstr(driver.out.bytes, "counter"));
}
END_TEST

START_TEST(test_counters_are_read_while_another_node_is_down)
{
    char long_value[REDLOCK_OWNER_LEN + 2];

    snprintf(long_value, sizeof long_value, "%0*dx", REDLOCK_OWNER_LEN, 0);
    servers_command(0, "SET", counters[1], long_value, NULL);
    servers_kill(1);
    ck_assert_int_eq(RUN(&driver, "doctor", "--json", "--fence", OTHER_SLOT), 1);
    expect_finding("error", "bad_counter", 0);
}
END_TEST

START_TEST(test_denied_counters_are_asked_for_once)
{
    char allowed[64];

    driver_set_nodes(servers_uris() + FAULTY, 1);
    ck_assert_int_eq(RUN(&driver, "acquire", "--fence", OTHER_SLOT, "k"), 0);
    snprintf(allowed, sizeof allowed, "~%s",
             servers_command(FAULTY, "KEYS", "libredlock:token:*", NULL));
    allowed[strcspn(allowed, "\n")] = '\0';
    servers_command(FAULTY, "ACL", "SETUSER", "default", "resetkeys", "~*redlock-doctor*",
                    "~libredlock:[^t]*", "~libredlock:turn:*", allowed, NULL);
    ck_assert_int_eq(RUN(&driver, "doctor", "--fence", OTHER_SLOT), 0);
    ck_assert_int_eq(
        driver_count(servers_command(FAULTY, "ACL", "LOG", NULL), "\nlibredlock:token:"), 1);
    driver_assert_output(&driver, "the check of all counters ended early");
}
END_TEST

/* ---- Sentinel and Cluster ------------------------------------------------ */

static int count_findings(const char *id)
{
    return driver_count_json(&driver, "{'id': '%s'}", id);
}

static void expect_primary(const char *before, int i)
{
    char text[160];

    snprintf(text, sizeof text, "%s%s", before, servers_address(i));
    driver_assert_output(&driver, text);
}

START_TEST(test_sentinel_failover_is_unsafe_unless_every_replica_is_required)
{
    REQUIRE_TIER(TEST_TIER_CI);
    servers_start_sentinel(2, 3);
    driver_set_nodes(ARGS(servers_sentinel_uri()), 1);
    ck_assert_int_eq(RUN(&driver, "doctor", "--replicas", "1", "--replica-timeout", "3s"), 0);
    expect_primary("3 of 3 Sentinels answer, primary ", 0);
    driver_assert_output(&driver, "can admit two owners, because a lock waits for 1 of 2 replicas");

    servers_kill(3);
    ck_assert_int_eq(RUN(&driver, "doctor", "--json", "--replicas", "2", "--replica-timeout", "3s"),
                     0);
    driver_expect_json(&driver, "{'topology': 'sentinel', 'primary': '%s'}", servers_address(0));
    ck_assert_int_eq(count_findings("unsafe_failover"), 0);
    ck_assert_int_eq(count_findings("uncounted_replicas"), 1);
    ck_assert_int_eq(count_findings("sentinel_down"), 1);
    expect_primary("only 2 of 3 Sentinels name a primary: ", 4);
}
END_TEST

START_TEST(test_single_sentinel_without_replicas)
{
    REQUIRE_TIER(TEST_TIER_CI);
    servers_start_sentinel(0, 1);
    driver_set_nodes(ARGS(servers_sentinel_uri()), 1);
    ck_assert_int_eq(RUN(&driver, "doctor", "--json"), 0);
    ck_assert_int_eq(count_findings("single_sentinel"), 1);
    ck_assert_int_eq(count_findings("single_node"), 1);
    ck_assert_int_eq(count_findings("unsafe_failover"), 0);
    driver_use_strict_mode(1, "1m");
    ck_assert_int_eq(RUN(&driver, "doctor"), 0);

    servers_kill(1);
    ck_assert_int_eq(RUN(&driver, "doctor"), NO_QUORUM);
    driver_assert_output(&driver, "-> check the Sentinels' addresses");
}
END_TEST

START_TEST(test_healthy_cluster_gets_only_true_warnings)
{
    REQUIRE_TIER(TEST_TIER_CI);
    servers_start_cluster(3, 1);
    driver_set_nodes(servers_uris(), 1);
    ck_assert_int_eq(RUN(&driver, "doctor", "--json"), 0);
    driver_expect_json(&driver, "{'topology': 'cluster', 'shards': 3}");
    ck_assert_int_eq(count_findings("unsafe_failover"), 1);
    ck_assert_int_eq(count_findings("cluster_unchecked"), 1);
    ck_assert_int_eq(driver_count_json(&driver, "{'level': 'warning'}"), 2);

    servers_command(2, "SET", counters[1], "bad", NULL);
    ck_assert_int_eq(RUN(&driver, "doctor", "--fence", "--prefix", "{foo}:"), 1);
    driver_assert_output(&driver, counters[1]);
    driver_assert_output(&driver, "cluster with 3 known shards");

    ck_assert_int_eq(RUN(&driver, "doctor", "--max-ttl", "1m"), MISCONFIGURED);
    driver_assert_output(&driver, "does not support Redis Cluster");
    ck_assert_int_eq(driver_count(driver.out.bytes, "redlock wait-ready"), 0);

    servers_command(0, "ACL", "SETUSER", "default", "-cluster", NULL);
    ck_assert_int_eq(RUN(&driver, "doctor"), MISCONFIGURED);
    driver_assert_output(&driver, "grant +cluster|nodes");
    ck_assert_int_eq(RUN(&driver, "run", "k", "true"), MISCONFIGURED);
    driver_assert_output(&driver, "permission denied");
    driver_assert_output(&driver, "grant +cluster|nodes");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("cli doctor");
    TCase *tcase = test_add_case(suite, "strict", set_up, servers_stop);

    tcase_add_test(tcase, test_healthy_nodes_have_no_errors_or_leftover_keys);
    tcase_add_test(tcase, test_unreachable_nodes);
    tcase_add_loop_test(tcase, test_protected_mode_is_named, 0, 2);
    tcase_add_test(tcase, test_a_user_that_is_limited_to_a_prefix);
    tcase_add_test(tcase, test_majority_refuses_set);
    tcase_add_test(tcase, test_wakeups_are_denied);
    tcase_add_test(tcase, test_eviction_policy);
    tcase_add_test(tcase, test_replica_in_the_list);
    tcase_add_test(tcase, test_node_is_not_durable);
    tcase_add_test(tcase, test_empty_restart);
    tcase_add_loop_test(tcase, test_missing_permission, 0,
                        (int)(sizeof permissions / sizeof permissions[0]));

    tcase = test_add_case(suite, "standard", set_up_standard, servers_stop);
    tcase_add_test(tcase, test_new_strict_nodes_are_checked_without_starting_their_quarantine);
    tcase_add_loop_test(tcase, test_node_count_warnings, 1, 5);
    tcase_add_loop_test(tcase, test_neither_of_two_clocks_is_blamed, 0, 2);
    tcase_add_test(tcase, test_denied_wakeups_are_found_despite_a_slow_handshake);
    tcase_add_loop_test(tcase, test_node_that_a_new_client_cannot_reach_is_an_error, 0, 2);
    tcase_add_loop_test(tcase, test_check_without_an_answer_is_an_error, 0, 2);
    tcase_add_test(tcase, test_timeout_is_reported_although_the_node_replies_later);

    tcase = test_add_case(suite, "clocks", set_up_clocks, servers_stop);
    tcase_add_test(tcase, test_clock_offset);
    tcase_add_test(tcase, test_a_clock_that_runs_too_fast);
    tcase_add_test(tcase, test_signal_interrupts_sampling);

    tcase = test_add_case(suite, "fencing", set_up_standard, servers_stop);
    tcase_add_test(tcase, test_only_the_fence_option_tests_fencing);
    tcase_add_test(tcase, test_plain_doctor_sends_few_commands);
    tcase_add_loop_test(tcase, test_counter_ahead_of_the_clock, 0, 2);
    tcase_add_test(tcase, test_implausible_counters);
    tcase_add_test(tcase, test_counters_are_read_while_another_node_is_down);
    tcase_add_test(tcase, test_denied_counters_are_asked_for_once);

    tcase = test_add_case(suite, "topologies", NULL, servers_stop);
    tcase_add_test(tcase, test_sentinel_failover_is_unsafe_unless_every_replica_is_required);
    tcase_add_test(tcase, test_single_sentinel_without_replicas);
    tcase_add_test(tcase, test_healthy_cluster_gets_only_true_warnings);
    driver_use(REDLOCK_CLI_PATH);
    return test_run_suite(suite);
}
