/* Labels, list, release --force, --min-hold and repeated --key. */
#include <check.h>
#include <jansson.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "driver.h"
#include "proxy.h"
#include "servers.h"
#include "support.h"
#include "virtual_time.h"

#define LOCK_VALUE "0123456789abcdef0123456789abcdef:redlock:"

enum {
    N = 3
};

static struct driver driver, owner;

static void set_up(void)
{
    servers_start(N);
    virtual_time_set_up();
}

static void set_on_all_nodes(const char *key, const char *value)
{
    for (int i = 0; i < N; i++)
        servers_command(i, "SET", key, value, "EX", "600", NULL);
}

/* Run a shell script in which $0 is the CLI. Return its exit status. */
static int run_script(const char *script)
{
    driver_start_program(&driver, ARGS("sh", "-ec", script, REDLOCK_CLI_PATH), 0);
    return driver_wait(&driver);
}

/* ---- labels -------------------------------------------------------------- */

START_TEST(test_default_label_is_host_and_pid)
{
    char host[65], expected[128];

    ck_assert_int_eq(RUN(&owner, "acquire", "--ttl", VIRTUAL_TTL, "k"), 0);
    ck_assert_int_eq(gethostname(host, sizeof host), 0);
    snprintf(expected, sizeof expected, "held by %s:%d on ", host, (int)owner.pid);
    ck_assert_int_eq(RUN(&driver, "show", "k"), 0);
    driver_assert_output(&driver, expected);
    ck_assert_int_eq(driver_count(driver.out.bytes, "\n"), 2);
    ck_assert_int_eq(RUN(&driver, "run", "-n", "k", "true"), 75);
    driver_assert_output(&driver, expected);
    ck_assert_int_eq(driver_count(driver.err.bytes, "\n"), 1);
}
END_TEST

START_TEST(test_label_option_survives_an_extend)
{
    ck_assert_int_eq(
        run_script("\"$0\" extend k $(\"$0\" acquire --ttl 10m --label 'deploy: v2' k)"), 0);
    ck_assert_int_eq(RUN(&driver, "show", "--json", "k"), 0);
    driver_assert_output(&driver, "\"label\":\"deploy: v2\"");
    ck_assert_int_eq(RUN(&driver, "acquire", "--json", "k"), 75);
    driver_assert_output(&driver, "\"label\":\"deploy: v2\"");
}
END_TEST

START_TEST(test_hostile_labels_and_keys_are_escaped)
{
    const char *const *const commands[] = {ARGS("show", "-v", "k"), ARGS("acquire", "k"),
                                           ARGS("list"), ARGS("list", "--json"),
                                           ARGS("release", "--force", "k")};

    set_on_all_nodes("k", LOCK_VALUE "evil\x1b[2J\r\x9b");
    set_on_all_nodes("key\x1b[2J\r\x9b\xe2\x80\xae\xe2\x80\xac\xe2\x81\xa7\xe2\x81\xa9",
                     LOCK_VALUE "redis://:" DRIVER_PASSWORD "@host");
    for (size_t i = 0; i < sizeof commands / sizeof commands[0]; i++) {
        driver_run(&driver, commands[i]);
        ck_assert_uint_gt(driver.out.length + driver.err.length, 0);
        ck_assert_ptr_null(strpbrk(driver.out.bytes, "\x1b\r\x9b\xe2"));
        ck_assert_ptr_null(strpbrk(driver.err.bytes, "\x1b\r\x9b\xe2"));
        driver_expect_secret_kept(&driver);
    }
}
END_TEST

/* ---- list and release --force -------------------------------------------- */

START_TEST(test_list_shows_only_matching_locks)
{
    const char *key, *label;
    int votes, remaining_ms;
    json_t *json;

    ck_assert_int_eq(RUN(&driver, "list"), 0);
    ck_assert_str_eq(driver.out.bytes, "");
    set_on_all_nodes("job:a", LOCK_VALUE "web1");
    set_on_all_nodes("job:cache", "data");
    servers_command(1, "SET", "orphan", LOCK_VALUE "web2", "EX", "600", NULL);
    ck_assert_int_eq(RUN(&driver, "list"), 0);
    ck_assert_int_eq(driver_count(driver.out.bytes, "(below quorum)"), 1);
    servers_kill(0);

    ck_assert_int_eq(RUN(&driver, "list"), 0);
    ck_assert_int_eq(driver_count(driver.out.bytes, "\n"), 3);
    ck_assert_int_eq(driver_count(driver.out.bytes, "(unknown, may be held)"), 1);
    driver_assert_output(&driver, " web1 ");
    driver_assert_output(&driver, " 2/3 ");
    ck_assert_ptr_nonnull(strstr(driver.err.bytes, servers_address(0)));

    ck_assert_int_eq(RUN(&driver, "list", "--json", "--prefix", "jo", "b:*"), 0);
    json = json_loads(driver.out.bytes, 0, NULL);
    ck_assert_int_eq(json_unpack(json, "{s:[{s:s, s:s, s:i, s:i}!]}", "locks", "key", &key, "label",
                                 &label, "votes", &votes, "remaining_ms", &remaining_ms),
                     0);
    ck_assert_str_eq(key, "b:a");
    ck_assert_str_eq(label, "web1");
    ck_assert_int_eq(votes, 2);
    ck_assert_int_gt(remaining_ms, 0);
    json_decref(json);
    ck_assert_int_eq(servers_count(1, "keys"), 0);

    servers_kill(1);
    ck_assert_int_eq(RUN(&driver, "list"), 69);
    driver_assert_output(&driver, "connection refused");
}
END_TEST

START_TEST(test_forced_release_warns_and_tokens_keep_increasing)
{
    servers_kill(0);
    ck_assert_int_eq(
        RUN(&owner, "acquire", "--ttl", VIRTUAL_TTL, "--fence", "--label", "web1", "k"), 0);
    ck_assert_int_eq(RUN(&driver, "release", "--force", "k"), 0);
    driver_assert_output(&driver, "web1 may keep running until its deadline");
    ck_assert_int_eq(servers_with_key("k"), 0);
    ck_assert_int_eq(RUN(&driver, "release", "--force", "k"), 73);
    ck_assert_int_eq(RUN(&driver, "acquire", "--ttl", VIRTUAL_TTL, "--fence", "k"), 0);
    ck_assert_int_gt(atoll(strchr(driver.out.bytes, '\n')), atoll(strchr(owner.out.bytes, '\n')));
    servers_kill(1);
    ck_assert_int_eq(RUN(&driver, "release", "--force", "k"), 69);
}
END_TEST

/* The loop passes the output as one argument and as two. */
START_TEST(test_output_of_a_fenced_acquire_works_as_a_ticket)
{
    char script[256];
    const char *output = _i == 0 ? "\"$t\"" : "$t";

    snprintf(script, sizeof script,
             "t=$(\"$0\" acquire --ttl " VIRTUAL_TTL " --fence k); \"$0\" extend k %s; "
             "\"$0\" release k %s",
             output, output);
    driver_start_program(&driver, ARGS("/bin/sh", "-ec", script, REDLOCK_CLI_PATH), 0);
    ck_assert_msg(driver_wait(&driver) == 0, "%.900s", driver.err.bytes);
    WAIT_UNTIL(servers_with_key("k") == 0);
}
END_TEST

START_TEST(test_forced_release_of_other_data_needs_its_value)
{
    set_on_all_nodes("k", "redsync-value");
    ck_assert_int_eq(RUN(&driver, "release", "--force", "k"), 78);
    driver_assert_output(&driver, "release --force KEY VALUE");
    ck_assert_int_eq(RUN(&driver, "release", "--force", "k", "wrong"), 75);
    ck_assert_int_eq(RUN(&driver, "release", "--force", "k", "\x01"), 64);
    driver_assert_output(&driver, "printable ASCII");
    ck_assert_int_eq(servers_with_key("k"), N);
    ck_assert_int_eq(RUN(&driver, "release", "--force", "--json", "k", "redsync-value"), 0);
    driver_assert_output(&driver, "\"result\":\"ok\"");
    ck_assert_int_eq(servers_with_key("k"), 0);
}
END_TEST

START_TEST(test_key_of_another_type_is_explained)
{
    const char *const *const commands[] = {ARGS("show", "k"), ARGS("release", "--force", "k"),
                                           ARGS("release", "--force", "--json", "k", "value")};

    for (int i = 0; i < N; i++)
        servers_command(i, "HSET", "k", "field", "value", NULL);
    for (size_t i = 0; i < sizeof commands / sizeof commands[0]; i++) {
        ck_assert_int_eq(driver_run(&driver, commands[i]), 78);
        driver_assert_output(&driver, "holds data that is not a");
    }
    ck_assert_int_eq(servers_with_key("k"), N);
}
END_TEST

START_TEST(test_forced_release_reports_the_rest_of_a_split_vote)
{
    set_on_all_nodes("k", LOCK_VALUE "web1");
    servers_command(0, "SET", "k", LOCK_VALUE "web2", "EX", "600", NULL);
    ck_assert_int_eq(RUN(&driver, "release", "--force", "k"), 0);
    driver_assert_output(&driver, "'k' is now held by web2 on 1 of 3 nodes");
    ck_assert_int_eq(RUN(&driver, "release", "--force", "k"), 0);
    ck_assert_int_eq(servers_with_key("k"), 0);
}
END_TEST

/* ---- scheduled jobs ------------------------------------------------------ */

/* The minimum exceeds the test's timeout, so the first run cannot have waited for it. */
START_TEST(test_min_hold_runs_a_job_once)
{
    const char *const *job = ARGS("run", "-n", "-E", "0", "--min-hold", "9m", "k", "echo", "ran");

    for (int i = 0; i < 3; i++) {
        ck_assert_int_eq(driver_run(&driver, job), 0);
        ck_assert_str_eq(driver.out.bytes, i == 0 ? "ran\n" : "");
        ck_assert_str_eq(driver.err.bytes, "");
    }
    servers_kill(0);
    servers_kill(1);
    ck_assert_int_eq(RUN(&driver, "run", "-w", "0", "-E", "0", "--min-hold", "9m", "k", "true"),
                     69);
    driver_assert_output(&driver, "connection refused");
}
END_TEST

START_TEST(test_min_hold_applies_to_a_command_that_fails_or_cannot_start)
{
    ck_assert_int_eq(RUN(&driver, "run", "--min-hold", "9m", "a", "false"), 1);
    ck_assert_int_eq(RUN(&driver, "run", "--min-hold", "9m", "b", "/nonexistent"), 127);
    ck_assert_int_eq(RUN(&driver, "acquire", "a"), 75);
    ck_assert_int_eq(RUN(&driver, "acquire", "b"), 75);
}
END_TEST

START_TEST(test_release_by_value_ignores_the_min_hold)
{
    RUN(&driver, "run", "--min-hold", "9m", "k", "sh", "-c", "\"$0\" release k $REDLOCK_OWNER",
        REDLOCK_CLI_PATH);
    ck_assert_int_eq(RUN(&driver, "acquire", "k"), 0);
}
END_TEST

START_TEST(test_min_hold_travels_in_the_ticket)
{
    ck_assert_int_eq(run_script("\"$0\" release k $(\"$0\" acquire --ttl 1m --min-hold 9m k)"), 0);
    ck_assert_int_eq(RUN(&driver, "show", "k"), 0);
    driver_assert_output(&driver, "'k': kept for its minimum hold after a release by ");
    ck_assert_int_eq(RUN(&driver, "list"), 0);
    driver_assert_output(&driver, "(released, minimum hold)");
    ck_assert_int_eq(RUN(&driver, "release", "--force", "k"), 0);
    ck_assert_ptr_null(strstr(driver.err.bytes, "may keep running"));
}
END_TEST

START_TEST(test_split_vote_is_retried_and_reported)
{
    servers_command(0, "SET", "k", LOCK_VALUE "web1", "EX", "600", NULL);
    servers_command(1, "SET", "k", LOCK_VALUE "web2", "EX", "600", NULL);
    servers_reset_counts();
    ck_assert_int_eq(RUN(&driver, "run", "-n", "-E", "0", "k", "false"), 0);
    driver_assert_output(&driver, "none of them has a quorum");
    ck_assert_int_ge(servers_count(0, "set"), 5);
    servers_kill(1);
    ck_assert_int_eq(RUN(&driver, "run", "-n", "-E", "0", "k", "false"), 0);
    driver_assert_output(&driver, "connection refused");
}
END_TEST

/* ---- several keys -------------------------------------------------------- */

START_TEST(test_tickets_follow_the_order_of_the_keys)
{
    ck_assert_int_eq(
        run_script("keys='--key b --key a'; tickets=$(\"$0\" acquire --ttl 10m $keys); "
                   "tickets=$(\"$0\" extend $keys $tickets); \"$0\" release $keys $tickets"),
        0);
    ck_assert_int_eq(servers_with_key("a") + servers_with_key("b"), 0);
    ck_assert_int_eq(
        RUN(&driver, "run", "--fence", "--key", "b", "--key", "a", "sh", "-ec",
            "test $REDLOCK_OWNER_2 != $REDLOCK_OWNER; test $REDLOCK_FENCE_2 -gt 0; "
            "echo $REDLOCK_KEY $REDLOCK_KEY_2; "
            "\"$0\" run c sh -c 'echo ${REDLOCK_OWNER_2-unset}'; \"$0\" run --key c --key a true",
            REDLOCK_CLI_PATH),
        75);
    ck_assert_str_eq(driver.out.bytes, "b a\nunset\n");
    driver_assert_output(&driver, "already holds 'a'");
    ck_assert_int_eq(servers_with_key("a") + servers_with_key("b"), 0);
}
END_TEST

START_TEST(test_extend_and_release_continue_after_a_key_fails)
{
    char tickets[2][REDLOCK_TICKET_LEN];

    for (int i = 0; i < 2; i++) {
        ck_assert_int_eq(RUN(&driver, "acquire", "--ttl", "5m", i == 0 ? "a" : "b"), 0);
        driver_copy_ticket(&driver, tickets[i]);
    }
    set_on_all_nodes("a", "another owner");
    ck_assert_int_eq(
        RUN(&driver, "extend", "--ttl", "10m", "--key", "a", "--key", "b", tickets[0], tickets[1]),
        73);
    ck_assert_int_eq(RUN(&driver, "show", "--json", "b"), 0);
    ck_assert_int_gt(atol(strstr(driver.out.bytes, "\"remaining_ms\":") + 15), 300000);
    ck_assert_int_eq(RUN(&driver, "release", "--key", "a", "--key", "b", tickets[0], tickets[1]),
                     73);
    ck_assert_int_eq(RUN(&driver, "acquire", "b"), 0);
}
END_TEST

START_TEST(test_busy_key_is_named_and_the_others_are_released)
{
    set_on_all_nodes("b", LOCK_VALUE "web1");
    ck_assert_int_eq(RUN(&driver, "acquire", "--min-hold", "9m", "--key", "a", "--key", "b"), 75);
    driver_assert_output(&driver, "'b' is held by web1");
    ck_assert_int_eq(servers_with_key("a"), 0);
    START(&driver, "run", "-v", "--key", "a", "--key", "b", "true");
    driver_expect(&driver, "waiting for 'b': held by web1");
    kill(driver.pid, SIGTERM);
    ck_assert_int_eq(driver_wait(&driver), 128 + SIGTERM);
    ck_assert_int_eq(servers_with_key("a"), 0);
}
END_TEST

START_TEST(test_refused_key_is_named)
{
    for (int i = 0; i < N; i++)
        servers_command(i, "ACL", "SETUSER", "default", "resetkeys", "~[ac]", "~libredlock:*",
                        NULL);
    ck_assert_int_eq(RUN(&driver, "acquire", "--key", "c", "--key", "a", "--key", "b"), 78);
    driver_assert_output(&driver, "'b': permission denied");
}
END_TEST

/* The proxy holds back the replies until the requests for all keys have arrived. */
START_TEST(test_run_extends_and_releases_its_keys_in_parallel)
{
    struct proxy *proxy = proxy_new(servers_port(0));

    driver_set_nodes((const char *[]){proxy_uri(proxy)}, 1);
    unsetenv("REDLOCK_MAX_TTL"); /* Strict mode sends other scripts. */
    proxy_set_at(proxy, "EVAL", 1, PROXY_REPLIES, PROXY_HOLD);
    START(&driver, "run", "-v", "--ttl=10m", "--key", "a", "--key", "b", "sleep", "100");
    proxy_await_command(proxy, "EVAL", 2);
    proxy_set(proxy, PROXY_REPLIES, PROXY_PASS);
    driver_expect(&driver, "the command is process");
    proxy_set(proxy, PROXY_REPLIES, PROXY_HOLD);
    kill(driver.pid, SIGTERM);
    AWAIT(servers_with_key("a") + servers_with_key("b") == 0);
    proxy_set(proxy, PROXY_REPLIES, PROXY_PASS);
    ck_assert_int_eq(driver_wait(&driver), 128 + SIGTERM);
    proxy_free(proxy);
}
END_TEST

static void start_job_with_two_keys(void)
{
    START(&driver, "run", "-v", "--ttl", VIRTUAL_TTL, "--key", "a", "--key", "b", "sleep", "100");
    driver_expect(&driver, "the command is process");
}

START_TEST(test_losing_one_key_kills_the_command)
{
    start_job_with_two_keys();
    virtual_time_renew();
    set_on_all_nodes("b", "another owner");
    virtual_time_advance(4 * MINUTE_NS);
    ck_assert_int_eq(driver_wait(&driver), 73);
    driver_assert_output(&driver, "the lock 'b' was lost");
    ck_assert_int_eq(servers_with_key("a"), 0);
}
END_TEST

START_TEST(test_earliest_deadline_applies)
{
    start_job_with_two_keys();
    for (int i = 0; i < N; i++)
        servers_command(i, "ACL", "SETUSER", "default", "resetkeys", "~a", "~libredlock:*", NULL);
    virtual_time_advance(4 * MINUTE_NS);
    driver_expect(&driver, "'a' renewed");
    driver_expect(&driver, "'b' could not be renewed");
    virtual_time_advance(4 * MINUTE_NS);
    driver_expect(&driver, "the lock 'b' was not renewed in time");
    if (!TEST_ON_LINUX) /* the watchdog waits for the time of its SIGKILL */
        virtual_time_advance(2 * MINUTE_NS);
    ck_assert_int_eq(driver_wait(&driver), 73);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("cli operator");
    TCase *tests = test_add_case(suite, "operator", set_up, virtual_time_tear_down);

    tcase_add_test(tests, test_default_label_is_host_and_pid);
    tcase_add_test(tests, test_label_option_survives_an_extend);
    tcase_add_test(tests, test_hostile_labels_and_keys_are_escaped);
    tcase_add_test(tests, test_list_shows_only_matching_locks);
    tcase_add_test(tests, test_forced_release_warns_and_tokens_keep_increasing);
    tcase_add_loop_test(tests, test_output_of_a_fenced_acquire_works_as_a_ticket, 0, 2);
    tcase_add_test(tests, test_forced_release_of_other_data_needs_its_value);
    tcase_add_test(tests, test_key_of_another_type_is_explained);
    tcase_add_test(tests, test_forced_release_reports_the_rest_of_a_split_vote);
    tcase_add_test(tests, test_min_hold_runs_a_job_once);
    tcase_add_test(tests, test_min_hold_travels_in_the_ticket);
    tcase_add_test(tests, test_split_vote_is_retried_and_reported);
    tcase_add_test(tests, test_run_extends_and_releases_its_keys_in_parallel);
    tcase_add_test(tests, test_tickets_follow_the_order_of_the_keys);
    tcase_add_test(tests, test_busy_key_is_named_and_the_others_are_released);
    tcase_add_test(tests, test_refused_key_is_named);
    tcase_add_test(tests, test_losing_one_key_kills_the_command);
    tcase_add_test(tests, test_earliest_deadline_applies);
    tcase_add_test(tests, test_min_hold_applies_to_a_command_that_fails_or_cannot_start);
    tcase_add_test(tests, test_release_by_value_ignores_the_min_hold);
    tcase_add_test(tests, test_extend_and_release_continue_after_a_key_fails);
    driver_use(REDLOCK_CLI_PATH);
    return test_run_suite(suite);
}
