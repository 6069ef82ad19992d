/*
 * The CLI in standard mode, on servers that need no setup and may restrict their commands.
 */
#include <check.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "driver.h"
#include "servers.h"
#include "support.h"
#include "virtual_time.h"

enum {
    NODES = 5
};

static struct driver driver, other;

#define EVICTING "--maxmemory", "100mb", "--maxmemory-policy", "volatile-lru"
#define DISABLE(command) "--rename-command", command, ""

static const char *const *const configurations[] = {
    ARGS(EVICTING),
    ARGS(EVICTING, DISABLE("CONFIG"), DISABLE("INFO"), DISABLE("TIME"), DISABLE("CLIENT")),
};

static void run_job(const char *key)
{
    int status = RUN(&driver, "run", "-n", "--ttl", "1h", key, "--", "true");

    ck_assert_msg(status == 0, "exit status %d: %s", status, driver.err.bytes);
}

START_TEST(test_run_needs_no_setup)
{
    servers_start_with(NODES, configurations[_i]);
    driver_set_nodes(servers_uris(), NODES);
    run_job("all nodes");
    servers_kill(0);
    servers_kill(3);
    run_job("three nodes");
}
END_TEST

START_TEST(test_proxy_needs_no_handshake)
{
    char uri[128];

    servers_start(1);
    snprintf(uri, sizeof uri, "%s?proxy=1", servers_uri(0));
    driver_set_nodes(ARGS(uri), 1);
    run_job("k");
}
END_TEST

START_TEST(test_one_replica_among_five_causes_a_warning)
{
    servers_start(NODES + 1);
    servers_replicate(0, NODES);
    driver_set_nodes(servers_uris(), NODES);
    ck_assert_int_eq(RUN(&driver, "show"), 0);
    driver_assert_output(&driver, "4 of 5 nodes can vote");
    driver_assert_output(&driver, "cannot vote: a replica");

    /* The command cannot finish its acquire before it has seen the replica. */
    for (int i = 1; i < NODES; i++)
        servers_command(i, "SET", "k", "other", "EX", "600", NULL);
    START(&driver, "run", "-v", "--ttl", "1h", "k", "echo", "ran");
    driver_expect(&driver, "waiting for 'k'");
    for (int i = 1; i < NODES; i++)
        servers_command(i, "DEL", "k", NULL);
    ck_assert_int_eq(driver_wait(&driver), 0);
    ck_assert_str_eq(driver.out.bytes, "ran\n");
    ck_assert_int_eq(driver_count(driver.err.bytes, "warning: 127.0.0.1"), 1);
    ck_assert_int_eq(RUN(&driver, "acquire", "--ttl", "1h", "other"), 0);
    ck_assert_int_eq(RUN(&driver, "show", "other"), 0);
    driver_assert_output(&driver, "warning: 127.0.0.1");
}
END_TEST

/* The restart ends the lock, although the other node still has the key. */
START_TEST(test_release_after_a_loss_deletes_the_key)
{
    servers_start(2);
    driver_set_nodes(servers_uris(), 2);
    START(&driver, "run", "-v", "--ttl", "1h", "k", "-c",
          "trap '' TERM; echo started; exec sleep 100");
    driver_expect(&driver, "started");
    ck_assert_int_eq(servers_with_key("k"), 2);
    servers_kill(0);
    servers_restart(0);
    ck_assert_int_eq(driver_wait(&driver), 73);
    driver_assert_output(&driver, "the release of 'k' failed: ");
    ck_assert_int_eq(servers_with_key("k"), 0);
}
END_TEST

START_TEST(test_messages_about_one_server_mention_no_quorum)
{
    char expected[128];

    servers_start(1);
    driver_set_nodes(servers_uris(), 1);
    ck_assert_int_eq(RUN(&driver, "acquire", "--ttl", "1h", "--label", "web1", "k"), 0);
    ck_assert_int_eq(RUN(&driver, "acquire", "k"), BUSY);
    driver_assert_output(&driver, "'k' is held by web1, ");
    ck_assert_int_eq(RUN(&driver, "list", "--json"), 0);
    driver_expect_json(&driver, "{'address': '%s', 'result': 'ok'}", servers_address(0));
    ck_assert_ptr_null(strstr(driver.out.bytes, "\"vote\""));
    servers_kill(0);
    ck_assert_int_eq(RUN(&driver, "acquire", "k"), NO_QUORUM);
    snprintf(expected, sizeof expected, "cannot lock 'k': cannot reach %s: ", servers_address(0));
    driver_assert_output(&driver, expected);
    ck_assert_int_eq(driver_count(driver.err.bytes, "\n"), 1);
    ck_assert_int_eq(RUN(&driver, "show", "k"), NO_QUORUM);
    driver_assert_output(&driver, "the node did not reply");
    ck_assert_int_eq(RUN(&driver, "doctor"), NO_QUORUM);
    driver_assert_output(&driver, "the only node grants no locks");
    START(&driver, "run", "k", "true");
    driver_expect(&driver, "waiting for 'k': cannot reach ");
    servers_restart(0);
    ck_assert_int_eq(driver_wait(&driver), 0);
}
END_TEST

START_TEST(test_timeout_of_the_only_server_gives_its_length)
{
    servers_start(1);
    REQUIRE_WRITE_PAUSE(0);
    driver_set_nodes(servers_uris(), 1);
    (void)servers_command(0, "CLIENT", "PAUSE", "600000", "WRITE", NULL);
    ck_assert_int_eq(RUN(&driver, "acquire", "--node-timeout", "25ms", "k"), NO_QUORUM);
    driver_assert_output(&driver, ": no reply within 25 ms");
}
END_TEST

/* ---- without scripts ----------------------------------------------------- */

static void start_three(void)
{
    servers_start(3);
    driver_set_nodes(servers_uris(), 3);
}

static void deny_scripts(void)
{
    for (int i = 0; i < 3; i++)
        servers_command(i, "ACL", "SETUSER", "default", "-@scripting", NULL);
}

START_TEST(test_run_renews_natively_without_scripts)
{
    if (!servers_require(_i == 0 ? "redis-8.6" : "valkey-9.1"))
        return;
    start_three();
    virtual_time_set_up();
    unsetenv("REDLOCK_MAX_TTL");
    deny_scripts();
    virtual_time_acquire(&driver, ARGS("run", "--json", "--ttl", VIRTUAL_TTL, "k", "sleep", "100"),
                         3);
    driver_expect(&driver, "\"event\":\"started\"");
    for (int renewals = 1; renewals <= 3; renewals++) { /* together longer than the TTL */
        for (int i = 0; i < 3; i++)
            ck_assert_str_eq(servers_command(i, "EXPIRE", "k", "300", NULL), "1");
        virtual_time_renew();
        driver_expect_times(&driver, "\"event\":\"renewed\"", renewals);
        for (int i = 0; i < 3; i++)
            WAIT_UNTIL(strtol(servers_command(i, "TTL", "k", NULL), NULL, 10) > 300);
    }
    ck_assert_int_eq(RUN(&other, "acquire", "k"), BUSY);
    kill(driver.pid, SIGTERM);
    ck_assert_int_eq(driver_wait(&driver), 128 + SIGTERM);
    driver_expect_json(&driver, "{'event': 'released', 'key': 'k', 'result': 'ok'}");
    ck_assert_int_eq(servers_with_key("k"), 0);
    unsetenv("LD_PRELOAD");

    ck_assert_int_eq(RUN(&driver, "doctor"), 0);
    driver_assert_output(&driver, "'redlock run' works, but 'redlock extend'");
    for (int i = 0; i < 3; i++) {
        ck_assert_str_eq(servers_command(i, "KEYS", "redlock-doctor*", NULL), "");
        servers_command(i, "ACL", "SETUSER", "default", "+eval", NULL);
    }
    ck_assert_int_eq(RUN(&driver, "doctor", "--json"), 0);
    ck_assert_ptr_null(strstr(driver.out.bytes, "no_scripts"));
    virtual_time_tear_down();
}
END_TEST

START_TEST(test_run_refuses_a_lock_that_it_cannot_renew)
{
    start_three();
    deny_scripts();
    /* Without INFO, the client does not know that it could extend natively. */
    for (int i = 0; i < 3 && servers_has_native_extend(i); i++)
        servers_command(i, "ACL", "SETUSER", "default", "-info", NULL);
    ck_assert_int_eq(RUN(&driver, "run", "--ttl", "1h", "k", "echo", "ran"), MISCONFIGURED);
    ck_assert_str_eq(driver.out.bytes, "");
    driver_assert_output(&driver, "the command was not started");
    driver_assert_output(&driver, "grant +eval");
    ck_assert_int_eq(RUN(&driver, "doctor"), 1);
    driver_assert_output(&driver, "cannot extend a lock");
    for (int i = 0; i < 3; i++)
        servers_command(i, "ACL", "SETUSER", "default", "+eval", NULL);
    run_job("other");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("cli standard mode");
    TCase *tcase = test_add_case(suite, "standard", NULL, servers_stop);

    tcase_add_loop_test(tcase, test_run_needs_no_setup, 0, 2);
    tcase_add_test(tcase, test_proxy_needs_no_handshake);
    tcase_add_test(tcase, test_one_replica_among_five_causes_a_warning);
    tcase_add_test(tcase, test_release_after_a_loss_deletes_the_key);
    tcase_add_test(tcase, test_messages_about_one_server_mention_no_quorum);
    tcase_add_test(tcase, test_timeout_of_the_only_server_gives_its_length);
    tcase_add_loop_test(tcase, test_run_renews_natively_without_scripts, 0, 2);
    tcase_add_test(tcase, test_run_refuses_a_lock_that_it_cannot_renew);
    driver_use(REDLOCK_CLI_PATH);
    return test_run_suite(suite);
}
