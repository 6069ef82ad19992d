/* Password sources, and the absence of passwords from all output. */
#include <check.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "driver.h"
#include "servers.h"
#include "support.h"
#include "worker.h"

#define PASSWORD DRIVER_PASSWORD

static struct driver driver;
static struct worker_board *board;

static void set_up(void)
{
    servers_start(3);
    driver_set_nodes(servers_uris(), 3);
    driver_use_strict_mode(3, "1m");
    for (int i = 0; i < 3; i++)
        servers_command(i, "CONFIG", "SET", "requirepass", PASSWORD, NULL);
    board = worker_board_new();
}

static void tear_down(void)
{
    worker_board_free(board);
    servers_stop();
}

static void expect_secret_kept(void)
{
    driver_expect_secret_kept(&driver);
}

/* Run each lock command verbosely with an optional extra option, and check its output. */
static void run_all_commands(const char *option, const char *value, int works)
{
    const char *const more = option ? option : "-v";
    const char *const more_value = option ? value : "-v";
    char ticket[REDLOCK_TICKET_LEN];
    const char *at;

    ck_assert_int_eq(RUN(&driver, "acquire", "-vv", "--json", more, more_value, "k"),
                     works ? 0 : 78);
    expect_secret_kept();
    at = strstr(driver.out.bytes, "\"ticket\":\"");
    snprintf(ticket, sizeof ticket, "%.*s", at ? (int)strcspn(at + 10, "\"") : 0,
             at ? at + 10 : "");
    RUN(&driver, "show", "-vv", more, more_value, "k");
    expect_secret_kept();
    RUN(&driver, "extend", "-vv", more, more_value, "k", ticket);
    expect_secret_kept();
    RUN(&driver, "release", "-vv", "--json", more, more_value, "k", ticket);
    expect_secret_kept();
    RUN(&driver, "run", "-vvn", more, more_value, "k", "--", "true");
    expect_secret_kept();
    RUN(&driver, "run", "-vvn", "--json", more, more_value, "k", "--", "true");
    expect_secret_kept();
}

START_TEST(test_password_from_the_environment)
{
    setenv("REDLOCK_PASSWORD", PASSWORD, 1);
    run_all_commands(NULL, NULL, 1);
}
END_TEST

START_TEST(test_password_file_is_read_again)
{
    static char rule[2002] = ">";
    const char *password = rule + 1;
    char path[64], replacement[64], nodes[512];

    /* The first node has its own password, which the file must not replace. */
    servers_stop();
    servers_start(3);
    snprintf(nodes, sizeof nodes, "redis://app:old@%s redis://app@%s redis://app@%s",
             servers_address(0), servers_address(1), servers_address(2));
    setenv("REDLOCK_NODES", nodes, 1);
    for (int i = 0; i < 3; i++)
        servers_command(i, "ACL", "SETUSER", "app", "on", "~*", "+@all", ">old", NULL);
    setenv("REDLOCK_PASSWORD", "old", 1);
    driver_use_strict_mode(3, "1m");
    START(&driver, "run", "--ttl", "1m", "--password-file", driver_file("old\n", path), "k", "--",
          worker_program(), "--worker", worker_board_path(), "-");
    worker_wait(board, 1);

    memset(rule + 1, 't', sizeof rule - 2);
    ck_assert_int_eq(rename(driver_file(password, replacement), path), 0);
    for (int i = 2; i >= 0; i--) {
        if (i > 0)
            servers_command(i, "ACL", "SETUSER", "app", "resetpass", rule, NULL);
        servers_command(i, "CLIENT", "KILL", "USER", "app", NULL);
        AWAIT(strstr(servers_command(i, "CLIENT", "LIST", NULL), "user=app") != NULL);
    }
    board->stop = 1 + 2;
    ck_assert_int_eq(driver_wait(&driver), 2);
    ck_assert_int_eq(RUN(&driver, "acquire", "--password-file", path, "other"), 0);
    unlink(path);
}
END_TEST

START_TEST(test_password_from_a_file)
{
    char path[64];

    setenv("REDLOCK_PASSWORD", "another", 1);
    run_all_commands("--password-file", driver_file(PASSWORD "\nsecond line\n", path), 1);
    unlink(path);
}
END_TEST

START_TEST(test_wrong_password_is_not_printed)
{
    setenv("REDLOCK_PASSWORD", PASSWORD "x", 1);
    run_all_commands(NULL, NULL, 0);
    ck_assert_int_eq(RUN(&driver, "acquire", "k"), 78);
    ck_assert_ptr_nonnull(strstr(driver.err.bytes, "WRONGPASS"));
}
END_TEST

START_TEST(test_wrong_password_ends_a_wait_unless_the_file_can_change)
{
    static struct driver limited, with_file;
    char path[64], replacement[64];

    setenv("REDLOCK_PASSWORD", "wrong", 1);
    START(&with_file, "run", "--ttl", "1m", "--password-file", driver_file("wrong\n", path), "k",
          "true");
    driver_expect(&with_file, "waiting for");
    START(&limited, "run", "--wait", "1h", "k", "true");
    ck_assert_int_eq(RUN(&driver, "run", "k", "true"), 78);
    driver_assert_output(&driver, "authentication failed. Check the user and password");
    ck_assert_int_eq(driver_wait(&limited), 78);
    ck_assert_int_eq(rename(driver_file(PASSWORD, replacement), path), 0);
    ck_assert_int_eq(driver_wait(&with_file), 0);
    unlink(path);
}
END_TEST

START_TEST(test_denied_key_ends_a_wait_although_the_password_file_can_change)
{
    char path[64];

    servers_stop();
    servers_start(1);
    driver_set_nodes(servers_uris(), 1);
    unsetenv("REDLOCK_MAX_TTL");
    ck_assert_str_eq(
        servers_command(0, "ACL", "SETUSER", "default", "resetkeys", "~other", ">" PASSWORD, NULL),
        "OK");
    driver_file(PASSWORD, path);
    ck_assert_int_eq(RUN(&driver, "run", "--password-file", path, "k", "true"), 78);
    driver_assert_output(&driver, "NOPERM");
    ck_assert_int_eq(RUN(&driver, "show", "--password-file", path, "k"), 78);
    unlink(path);
}
END_TEST

START_TEST(test_password_in_an_argument_is_overwritten)
{
    char uris[3][128];

    for (int i = 0; i < 3; i++)
        snprintf(uris[i], sizeof uris[i], "redis://default:%s@%s", PASSWORD, servers_address(i));
    START(&driver, "run", "-vv", "--json", "--node", uris[0], "--node", uris[1], "k", "--node",
          uris[2], "--", worker_program(), "--worker", worker_board_path(), "-");
    worker_wait(board, 1);
    driver_expect_secret_hidden(driver.pid);
    driver_expect_secret_hidden(driver_child_of(driver.pid));
    board->stop = 1 + 2;
    ck_assert_int_eq(driver_wait(&driver), 2);
    expect_secret_kept();
}
END_TEST

START_TEST(test_misplaced_uri_is_redacted)
{
    const char *uri = "redis://user:" PASSWORD "@host";
    char long_uri[512];
    const char *const *const commands[] = {
        ARGS("show", uri),
        ARGS("show", long_uri),
        ARGS("show", "--json", uri),
        ARGS("show", "redis:/u:" PASSWORD "@h"),
        ARGS("show", "REDISS//u:" PASSWORD "@h"),
        ARGS("show", "redis;//:" PASSWORD "@h"),
        ARGS("show", "redis:///u:" PASSWORD "@h"),
        ARGS("show", "redsi://u:" PASSWORD "/x@h"),
        ARGS("show", "https://u:" PASSWORD "@h"),
        ARGS("show", "--nodes-file", "redis:/u:" PASSWORD "@h"),
        ARGS("show", "redis://a,rediss://:" PASSWORD "/@" PASSWORD "@b"),
        ARGS("show", "redis://user:" PASSWORD "://x@host"),
        ARGS("show", "unix:///socket?password=" PASSWORD),
        ARGS("run", "-vv", uri, "--", uri),
        ARGS("run", "--json", uri, "--", "true"),
        ARGS("acquire", "-v", "--ttl", "1m", uri),
        ARGS("release", uri, uri),
        ARGS("show", "--node redis://user:" PASSWORD "@host"),
        ARGS("show", "--password", PASSWORD),
        ARGS("show", "--pass=" PASSWORD),
        ARGS("show", "-a" PASSWORD),
        ARGS("show", "--nodes-file", uri),
        ARGS("show", "--password-file", long_uri),
        ARGS("show", "--node", "rediss://127.0.0.1:1", "--cacert", uri),
        ARGS("show", "--node", "rediss://127.0.0.1:1", "--cert", uri, "--key-file", uri),
    };

    snprintf(long_uri, sizeof long_uri, "redis://:%s%0400d@host", PASSWORD, 0);
    setenv("REDLOCK_PASSWORD", PASSWORD, 1);
    for (size_t i = 0; i < sizeof commands / sizeof commands[0]; i++) {
        driver_run(&driver, commands[i]);
        expect_secret_kept();
    }
    ck_assert_int_eq(RUN(&driver, "show", uri), 0);
    driver_assert_output(&driver, "***': held");
    ck_assert_int_eq(RUN(&driver, "show", "user:bob@example.com"), 1);
    driver_assert_output(&driver, "'user:bob@example.com': free");
}
END_TEST

START_TEST(test_key_without_credentials_is_printed_unchanged)
{
    static const char *const keys[] = {
        "https://example.com/@alice", "https://example.com:8443/@alice",
        "https://[::1]/@alice",       "https://example.com?to=bob@example.com",
        "file:///bob@home",           "redis:user:bob@example.com",
        "redis://cache:6379/1",       "redis:1/jobs:2"};

    setenv("REDLOCK_PASSWORD", PASSWORD, 1);
    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++) {
        ck_assert_int_eq(RUN(&driver, "show", "--json", keys[i]), 1);
        driver_assert_output(&driver, keys[i]);
        ck_assert_int_eq(RUN(&driver, "show", "--prefix", keys[i], "k"), 1);
    }
}
END_TEST

START_TEST(test_usage_errors_do_not_print_the_password)
{
    const char *secret = "redis://user:" PASSWORD "@127.0.0.1:1";
    char path[64];

    ck_assert_int_eq(RUN(&driver, "show", "k", secret), 64);
    expect_secret_kept();
    ck_assert_int_eq(RUN(&driver, secret), 64);
    expect_secret_kept();
    ck_assert_int_eq(RUN(&driver, "acquire", "k", "--ttl", secret), 64);
    expect_secret_kept();
    ck_assert_int_eq(RUN(&driver, "acquire", "k", "--nod=redis://user:" PASSWORD "@h"), 64);
    expect_secret_kept();
    ck_assert_int_eq(RUN(&driver, "acquire", "k", "--json=redis://user:" PASSWORD "@h"), 64);
    expect_secret_kept();
    ck_assert_int_eq(RUN(&driver, "show", "k", "--node", "redis://user:" PASSWORD "@h:nonsense"),
                     64);
    expect_secret_kept();
    ck_assert_int_eq(RUN(&driver, "show", "k", "--node", secret, "--node", secret), 78);
    expect_secret_kept();
    ck_assert_int_eq(RUN(&driver, "wait-ready", secret), 64);
    expect_secret_kept();
    driver_file("redis://user:" PASSWORD "@h:nonsense", path);
    ck_assert_int_eq(RUN(&driver, "show", "k", "--nodes-file", path), 64);
    expect_secret_kept();
    unlink(path);
    setenv("REDLOCK_NODES", "redis://user:" PASSWORD "@h:nonsense", 1);
    ck_assert_int_eq(RUN(&driver, "show", "k"), 64);
    expect_secret_kept();
}
END_TEST

START_TEST(test_wrong_password_exits_78)
{
    const char *const *const commands[] = {
        ARGS("show"),        ARGS("show", "k"), ARGS("show", "--json", "k"),
        ARGS("doctor"),      ARGS("list"),      ARGS("release", "--force", "k"),
        ARGS("acquire", "k")};

    setenv("REDLOCK_PASSWORD", PASSWORD "x", 1);
    for (size_t i = 0; i < sizeof commands / sizeof commands[0]; i++) {
        ck_assert_int_eq(driver_run(&driver, commands[i]), 78);
        driver_assert_output(&driver, "WRONGPASS");
        expect_secret_kept();
    }
}
END_TEST

static Suite *passwords_suite(void)
{
    Suite *suite = suite_create("cli passwords");
    TCase *secret = test_add_case(suite, "password", set_up, tear_down);

    tcase_add_test(secret, test_password_from_the_environment);
    tcase_add_test(secret, test_password_file_is_read_again);
    tcase_add_test(secret, test_password_from_a_file);
    tcase_add_test(secret, test_wrong_password_is_not_printed);
    tcase_add_test(secret, test_wrong_password_ends_a_wait_unless_the_file_can_change);
    tcase_add_test(secret, test_denied_key_ends_a_wait_although_the_password_file_can_change);
    tcase_add_test(secret, test_password_in_an_argument_is_overwritten);
    tcase_add_test(secret, test_misplaced_uri_is_redacted);
    tcase_add_test(secret, test_key_without_credentials_is_printed_unchanged);
    tcase_add_test(secret, test_usage_errors_do_not_print_the_password);
    tcase_add_test(secret, test_wrong_password_exits_78);
    return suite;
}

int main(int argc, char **argv)
{
    return worker_main(argc, argv, REDLOCK_CLI_PATH, passwords_suite);
}
