/* The acquire, extend, release and show commands, and their behaviour during outages. */
#include <check.h>
#include <hiredis/hiredis.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "driver.h"
#include "servers.h"
#include "support.h"
#include "virtual_time.h"

enum {
    N = 5
};

static struct driver driver;

static void set_up(void)
{
    servers_start(N);
    virtual_time_set_up();
}

static void expect_out(const char *text)
{
    ck_assert_msg(strstr(driver.out.bytes, text) != NULL, "no %s in: %s", text, driver.out.bytes);
}

/* ---- tickets ------------------------------------------------------------------ */

START_TEST(test_ticket_of_acquire_extends_and_releases)
{
    char ticket[REDLOCK_TICKET_LEN];

    ck_assert_int_eq(RUN(&driver, "acquire", "--ttl", "20s", "k"), 0);
    driver_copy_ticket(&driver, ticket);
    ck_assert_str_eq(driver.err.bytes, "");
    ck_assert_int_ge(servers_with_key("k"), 3);
    ck_assert_int_eq(RUN(&driver, "acquire", "k"), 75);
    ck_assert_str_eq(driver.out.bytes, "");

    ck_assert_int_eq(RUN(&driver, "extend", "--ttl", "50s", "k", ticket), 0);
    driver_copy_ticket(&driver, ticket);
    ck_assert_int_eq(RUN(&driver, "show", "--json", "k"), 0);
    ck_assert_int_gt(strtol(strstr(driver.out.bytes, "\"remaining_ms\":") + 15, NULL, 10), 21000);

    ck_assert_int_eq(RUN(&driver, "release", "k", ticket), 0);
    ck_assert_str_eq(driver.out.bytes, "");
    ck_assert_str_eq(driver.err.bytes, "");
    ck_assert_int_eq(RUN(&driver, "show", "k"), 1);
    ck_assert_int_eq(RUN(&driver, "release", "k", ticket), 73);
    ck_assert_int_eq(RUN(&driver, "extend", "k", ticket), 73);
}
END_TEST

START_TEST(test_stale_ticket_leaves_the_new_owner_alone)
{
    char ticket[REDLOCK_TICKET_LEN];

    ck_assert_int_eq(RUN(&driver, "acquire", "k"), 0);
    driver_copy_ticket(&driver, ticket);
    for (int i = 0; i < N; i++)
        servers_command(i, "SET", "k", "another owner", NULL);
    ck_assert_int_eq(RUN(&driver, "extend", "k", ticket), 73);
    ck_assert_str_eq(driver.out.bytes, "");
    ck_assert_int_eq(RUN(&driver, "release", "k", ticket), 73);
    for (int i = 0; i < N; i++)
        ck_assert_str_eq(servers_command(i, "GET", "k", NULL), "another owner");
}
END_TEST

START_TEST(test_ticket_of_other_nodes_is_misconfigured)
{
    char ticket[REDLOCK_TICKET_LEN];

    ck_assert_int_eq(RUN(&driver, "acquire", "k"), 0);
    driver_copy_ticket(&driver, ticket);
    driver_set_nodes(servers_uris(), 3);
    ck_assert_int_eq(RUN(&driver, "release", "k", ticket), 78);
    ck_assert_int_eq(RUN(&driver, "extend", "k", ticket), 78);
}
END_TEST

START_TEST(test_extend_without_a_quorum_leaves_the_keys)
{
    char ticket[REDLOCK_TICKET_LEN];

    ck_assert_int_eq(RUN(&driver, "acquire", "--ttl", "50s", "k"), 0);
    driver_copy_ticket(&driver, ticket);
    for (int i = 2; i < N; i++)
        servers_suspend(i);
    ck_assert_int_eq(
        RUN(&driver, "extend", "--node-timeout", "50ms", "--connect-timeout", "50ms", "k", ticket),
        69);
    for (int i = 2; i < N; i++)
        servers_resume(i);
    ck_assert_int_ge(servers_with_key("k"), 3);
}
END_TEST

/* A descriptor that the CLI opens must not take the place of a closed standard output. */
START_TEST(test_lock_is_released_if_the_ticket_cannot_be_printed)
{
    static const char *const closed[] = {">/dev/full", ">&-", "0<&- 1>&-", "0<&- 1>&- 2>&-"};
    char script[1024];

    for (size_t i = 0; i < sizeof closed / sizeof closed[0]; i++) {
        snprintf(script, sizeof script, "\"%s\" acquire k %s", REDLOCK_CLI_PATH, closed[i]);
        driver_start_program(&driver, ARGS("sh", "-c", script), 0);
        ck_assert_int_eq(driver_wait(&driver), 70);
        ck_assert_int_eq(RUN(&driver, "show", "k"), 1);
    }
}
END_TEST

static const char *const printing[] = {"show k",          "show --json k", "--help",
                                       "--version",       "acquire free",  "acquire --json free",
                                       "acquire --json k"};

START_TEST(test_write_error_is_reported)
{
    char script[1024];

    ck_assert_int_eq(RUN(&driver, "acquire", "k"), 0);
    snprintf(script, sizeof script, "\"%s\" %s >/dev/full", REDLOCK_CLI_PATH, printing[_i]);
    driver_start_program(&driver, ARGS("sh", "-c", script), 0);
    ck_assert_int_eq(driver_wait(&driver), 70);
    ck_assert_ptr_nonnull(
        strstr(driver.err.bytes, "cannot write to standard output: No space left on device"));
    ck_assert_int_eq(driver_count(driver.err.bytes, "\n"), 1);
}
END_TEST

START_TEST(test_extend_with_any_two_of_five_killed)
{
    char ticket[REDLOCK_TICKET_LEN];

    virtual_time_acquire(&driver, ARGS("acquire", "--ttl", VIRTUAL_TTL, "k"), N);
    ck_assert_int_eq(driver_wait(&driver), 0);
    driver_copy_ticket(&driver, ticket);
    servers_kill(_i);
    servers_kill((_i + 1) % N);
    ck_assert_int_eq(RUN(&driver, "extend", "--ttl", "20s", "k", ticket), 0);
    driver_copy_ticket(&driver, ticket);
    ck_assert_int_eq(RUN(&driver, "extend", "--ttl", "20s", "k", ticket), 0);
}
END_TEST

START_TEST(test_signal_ends_a_waiting_acquire)
{
    ck_assert_int_eq(RUN(&driver, "acquire", "--ttl", VIRTUAL_TTL, "k"), 0);
    for (int i = 0; i < DRIVER_TERMINATING_SIGNALS; i++) {
        START(&driver, "acquire", "-v", "--wait", "forever", "k");
        driver_expect(&driver, "waiting for 'k': held by ");
        kill(driver.pid, driver_signals[i]);
        ck_assert_int_eq(driver_wait(&driver), 128 + driver_signals[i]);
        ck_assert_str_eq(driver.out.bytes, "");
    }
}
END_TEST

static const struct {
    const char *option;
    int allowance_ms;
} drifts[] = {
    {"-x", 6000}, {"--drift-ppm=0", 0}, {"--drift-ppm=10", 6}, {"--drift-ppm=500000", 300000}};

/* The clock stands still, so the validity is exactly the TTL less the allowance and 2 ms. */
START_TEST(test_drift_allowance_shortens_the_validity)
{
    virtual_time_stop();
    ck_assert_int_eq(RUN(&driver, "acquire", "--json", "--ttl", "600s", drifts[_i].option, "k"), 0);
    driver_expect_json(&driver, "{'validity_ms': %d}", 600000 - drifts[_i].allowance_ms - 2);
}
END_TEST

START_TEST(test_prefix_is_part_of_the_key)
{
    ck_assert_int_eq(RUN(&driver, "acquire", "--prefix", "app:", "k"), 0);
    ck_assert_int_ge(servers_with_key("app:k"), 3);
    ck_assert_int_eq(RUN(&driver, "acquire", "k"), 0);
    ck_assert_int_eq(RUN(&driver, "acquire", "app:k"), 75);
}
END_TEST

/* ---- outages ------------------------------------------------------------------ */

START_TEST(test_two_of_five_killed_works)
{
    char ticket[REDLOCK_TICKET_LEN];

    servers_kill(3);
    servers_kill(4);
    ck_assert_int_eq(RUN(&driver, "acquire", "k"), 0);
    driver_copy_ticket(&driver, ticket);
    ck_assert_int_eq(RUN(&driver, "show", "k"), 0);
    ck_assert_int_eq(RUN(&driver, "extend", "k", ticket), 0);
    driver_copy_ticket(&driver, ticket);
    ck_assert_int_eq(RUN(&driver, "release", "k", ticket), 0);
    ck_assert_int_eq(RUN(&driver, "run", "k", "--", "sh", "-c", "exit 6"), 6);
}
END_TEST

START_TEST(test_three_of_five_killed_is_69_and_lists_each)
{
    for (int i = 2; i < N; i++)
        servers_kill(i);
    for (int command = 0; command < 2; command++) {
        int rc =
            command ? RUN(&driver, "acquire", "k") : RUN(&driver, "run", "-w0", "k", "--", "true");

        ck_assert_int_eq(rc, 69);
        ck_assert_ptr_nonnull(strstr(driver.err.bytes, "no quorum for 'k'"));
        for (int i = 0; i < N; i++)
            ck_assert_ptr_nonnull(strstr(driver.err.bytes, servers_address(i)));
        ck_assert_int_ge(driver_count(driver.err.bytes, "refused"), 3);
    }
    ck_assert_int_eq(RUN(&driver, "show", "k"), 69);
    ck_assert_int_eq(RUN(&driver, "acquire", "--json", "k"), 69);
    expect_out("\"result\":\"no_quorum\"");
    ck_assert_str_eq(driver.err.bytes, "");
}
END_TEST

START_TEST(test_five_different_failures_are_all_named)
{
    static const char *const reasons[N] = {"connection refused", "NOAUTH", "WRONGPASS",
                                           "'select' command", "max number of clients"};
    char uris[N][80], ticket[REDLOCK_TICKET_LEN];
    const char *const commands[][3] = {{"acquire", "k"},        {"release", "k", ticket},
                                       {"extend", "k", ticket}, {"release", "--force", "k"},
                                       {"show", "k"},           {"list"}};
    redisContext *only_client = servers_connect(4);

    unsetenv("REDLOCK_MAX_TTL");
    for (int i = 0; i < N; i++)
        snprintf(uris[i], sizeof uris[i], "redis://%s%s/1", i == 2 ? "app:pw@" : "",
                 servers_address(i));
    driver_set_nodes(ARGS(uris[0], uris[1], uris[2], uris[3], uris[4]), N);
    ck_assert_int_eq(RUN(&driver, "acquire", "--ttl", VIRTUAL_TTL, "k"), 0);
    driver_copy_ticket(&driver, ticket);
    servers_kill(0);
    servers_command(1, "CONFIG", "SET", "requirepass", "pw", NULL);
    servers_command(3, "ACL", "SETUSER", "default", "-select", NULL);
    servers_command(4, "CONFIG", "SET", "maxclients", "1", NULL);
    for (size_t c = 0; c < 2 * (sizeof commands / sizeof commands[0]); c++) {
        const char *const *command = commands[c / 2];
        const char *format = c % 2 == 0 ? "--prefix=" : "--json";

        ck_assert_int_eq(RUN(&driver, format, command[0], command[1], command[2]), MISCONFIGURED);
        for (int i = 0; i < N; i++) {
            driver_assert_output(&driver, servers_address(i));
            driver_assert_output(&driver, reasons[i]);
        }
    }
    redisFree(only_client);
}
END_TEST

START_TEST(test_waiting_run_reports_an_outage)
{
    unsetenv("REDLOCK_MAX_TTL"); /* so that a restarted node votes at once */
    for (int i = 2; i < N; i++)
        servers_kill(i);
    START(&driver, "run", "k", "--", "sh", "-c", "exit 8");
    driver_expect(&driver, "too few nodes replied");
    servers_restart(2);
    ck_assert_int_eq(driver_wait(&driver), 8);
}
END_TEST

/* The nodes allow reads, so only the acquire attempts reveal the cause. */
START_TEST(test_denied_command_ends_the_wait)
{
    for (int i = 0; i < 3; i++)
        servers_command(i, "ACL", "SETUSER", "default", "-set", NULL);
    ck_assert_int_eq(RUN(&driver, "run", "k", "--", "true"), 78);
    driver_assert_output(&driver, "NOPERM");
}
END_TEST

START_TEST(test_waiting_run_reports_node_errors)
{
    for (int i = 0; i < 3; i++)
        servers_command(i, "CONFIG", "SET", "min-replicas-to-write", "1", NULL);
    START(&driver, "run", "--wait", _i == 0 ? "forever" : "1h", "k", "--", "sh", "-c", "exit 8");
    driver_expect(&driver, "too few nodes grant locks (");
    driver_expect(&driver, "NOREPLICAS");
    for (int i = 0; i < 3; i++)
        servers_command(i, "CONFIG", "SET", "min-replicas-to-write", "0", NULL);
    ck_assert_int_eq(driver_wait(&driver), 8);
}
END_TEST

START_TEST(test_waiting_event_includes_node_errors)
{
    for (int i = 0; i < 3; i++)
        servers_command(i, "CONFIG", "SET", "min-replicas-to-write", "1", NULL);
    START(&driver, "run", "--json", "k", "--", "true");
    driver_expect_json(&driver, "{'event': 'waiting', 'key': 'k', 'state': 'unknown'}");
    driver_expect(&driver, "\"text\":\"NOREPLICAS");
    kill(driver.pid, SIGTERM);
    ck_assert_int_eq(driver_wait(&driver), 128 + SIGTERM);
}
END_TEST

START_TEST(test_waiting_for_an_outer_run_is_refused)
{
    const char *cli_path = REDLOCK_CLI_PATH;

    ck_assert_int_eq(RUN(&driver, "run", "k", "--", cli_path, "run", "k", "--", "true"), 75);
    ck_assert_ptr_nonnull(strstr(driver.err.bytes, "an outer 'redlock run' already holds 'k'"));
    ck_assert_int_eq(driver_count(driver.err.bytes, "\n"), 1);
    ck_assert_int_eq(RUN(&driver, "run", "k", "--", cli_path, "acquire", "-w", "forever", "k"), 75);
    ck_assert_int_eq(RUN(&driver, "run", "k", "--", cli_path, "run", "-n", "k", "--", "true"), 75);
    ck_assert_ptr_nonnull(strstr(driver.err.bytes, "'k' is held by "));
    ck_assert_int_eq(RUN(&driver, "run", "k", "--", cli_path, "run", "k2", "--", cli_path, "run",
                         "k3", "--", cli_path, "run", "k", "--", "true"),
                     75);
    ck_assert_ptr_nonnull(strstr(driver.err.bytes, "an outer 'redlock run' already holds 'k'"));
    /* Neither a different prefix nor a stale environment is a deadlock. */
    ck_assert_int_eq(
        RUN(&driver, "run", "k", "--", cli_path, "run", "--prefix", "p", "k", "--", "true"), 0);
    setenv("REDLOCK_KEY", "k", 1);
    setenv("REDLOCK_OUTER", "0123456789abcdef0123456789abcdef:redlock", 1);
    ck_assert_int_eq(RUN(&driver, "run", "k", "--", "sh", "-c", "exit 4"), 4);
    unsetenv("REDLOCK_KEY");
    unsetenv("REDLOCK_OUTER");
}
END_TEST

/* ---- show and JSON -------------------------------------------------------------- */

START_TEST(test_show_prints_owner_and_time)
{
    char ticket[REDLOCK_TICKET_LEN], line[REDLOCK_OWNER_LEN + 32];
    const char *value = NULL;

    ck_assert_int_eq(RUN(&driver, "show", "k"), 1);
    ck_assert_str_eq(driver.out.bytes, "'k': free\n");
    ck_assert_int_eq(RUN(&driver, "acquire", "k"), 0);
    driver_copy_ticket(&driver, ticket);
    ck_assert_int_eq(RUN(&driver, "show", "-v", "k"), 0);
    expect_out("'k': held by ");
    expect_out(" s left");
    for (int i = 0; i < N; i++)
        expect_out(servers_address(i));
    ck_assert_ptr_null(strstr(driver.out.bytes, ticket));
    for (int i = 0; i < N && value == NULL; i++)
        value = servers_command(i, "GET", "k", NULL);
    snprintf(line, sizeof line, " s left\nvalue: %s\n", value);
    expect_out(line);
    ck_assert_int_eq(RUN(&driver, "show", "-q", "k"), 0);
    ck_assert_str_eq(driver.out.bytes, "");
    ck_assert_int_eq(RUN(&driver, "show", "--json", "k"), 0);
    driver_expect_json(&driver, "{'command': 'show', 'key': 'k', 'state': 'held', 'status': 0}");
    expect_out("\"votes\":");
    driver_expect_json(&driver, "{'key': 'k', 'value': '%s'}", value);
    ck_assert_ptr_null(strstr(driver.out.bytes, ticket));
}
END_TEST

START_TEST(test_json_is_one_line_with_the_documented_fields)
{
    char ticket[REDLOCK_TICKET_LEN];
    const char *at;

    ck_assert_int_eq(RUN(&driver, "acquire", "--json", "k"), 0);
    ck_assert_int_eq(driver_count(driver.out.bytes, "\n"), 1);
    driver_expect_json(&driver, "{'command': 'acquire', 'key': 'k', 'result': 'ok'}");
    driver_expect_json(&driver, "{'ttl_ms': 10000}");
    expect_out(CLOCK_FIELD);
    driver_expect_json(&driver, "{'address': '%s'}", servers_address(0));
    expect_out("\"validity_ms\":");
    expect_out("\"nodes\":[");
    at = strstr(driver.out.bytes, "\"ticket\":\"") + strlen("\"ticket\":\"");
    snprintf(ticket, sizeof ticket, "%.*s", (int)strcspn(at, "\""), at);
    ck_assert_int_eq(RUN(&driver, "acquire", "--json", "k"), 75);
    driver_expect_json(&driver, "{'result': 'busy', 'status': 75}");
    ck_assert_int_eq(RUN(&driver, "extend", "--json", "k", ticket), 0);
    driver_expect_json(&driver, "{'command': 'extend', 'key': 'k', 'result': 'ok'}");
    ck_assert_int_eq(RUN(&driver, "release", "--json", "k", ticket), 0);
    driver_expect_json(&driver, "{'command': 'release', 'key': 'k', 'result': 'ok'}");
    ck_assert_int_eq(RUN(&driver, "release", "--json", "k", ticket), 73);
    driver_expect_json(&driver, "{'result': 'expired'}");
}
END_TEST

/* `hex` is printed only if the key is not UTF-8. */
static const struct {
    const char *key, *json, *hex;
} keys[] = {
    {"plain", "plain", NULL},
    {"a\"b\\c/d", "a\\\"b\\\\c/d", NULL},
    {"line\nbreak\ttab\x1b[31m\x7f", "line\\nbreak\\ttab\\u001B[31m\\u007F", NULL},
    {"gr\xc3\xbc\xc3\x9f \xe2\x82\xac \xf0\x9f\x94\x92", "gr\\u00FC\\u00DF \\u20AC \\uD83D\\uDD12",
     NULL},
    {"\xc2\x9bm", "\\u009Bm", NULL},
    {"\xff\xfe", "\\uFFFD\\uFFFD", "fffe"},
    {"a\xc3", "a\\uFFFD", "61c3"},
    {"\xc0\xaf", "\\uFFFD\\uFFFD", "c0af"},
    {"\xed\xa0\x80", "\\uFFFD\\uFFFD\\uFFFD", "eda080"},
    {"\xf4\x90\x80\x80", "\\uFFFD\\uFFFD\\uFFFD\\uFFFD", "f4908080"},
};

START_TEST(test_keys_of_any_bytes)
{
    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++) {
        ck_assert_int_eq(RUN(&driver, "acquire", "--json", keys[i].key), 0);
        driver_expect_json(&driver, "{'key': '%s'}", keys[i].json);
        expect_out(keys[i].json); /* the output is ASCII */
        if (keys[i].hex != NULL)
            driver_expect_json(&driver, "{'key_hex': '%s'}", keys[i].hex);
        ck_assert_int_eq(driver_count(driver.out.bytes, "\n"), 1);
        ck_assert_int_ge(servers_with_key(keys[i].key), 3);
        ck_assert_int_eq(RUN(&driver, "show", keys[i].key), 0);
        for (size_t j = 0; j < driver.out.length; j++) { /* no control characters */
            unsigned char c = (unsigned char)driver.out.bytes[j];

            ck_assert_int_eq(c == '\n' || (c >= 0x20 && c != 0x7f), 1);
        }
    }
}
END_TEST

START_TEST(test_key_with_other_data_is_not_a_conflict)
{
    static const char *const causes[] = {"not a string", "no TTL"};
    static const char *const verdicts[] = {"is not a lock", "or a lock that never expires"};

    for (int i = 0; i < N / 2 + 1; i++) {
        if (_i == 0)
            servers_command(i, "HSET", "k", "field", "value", NULL);
        else
            servers_command(i, "SET", "k", "value", NULL);
    }
    ck_assert_int_eq(RUN(&driver, "run", "-n", "-E", "0", "k", "--", "true"), 78);
    driver_assert_output(&driver, causes[_i]);
    driver_assert_output(&driver, verdicts[_i]);
    ck_assert_int_eq(RUN(&driver, "show", "k"), 78);
    driver_assert_output(&driver, verdicts[_i]);
    ck_assert_int_eq(RUN(&driver, "acquire", "--json", "k"), 78);
    driver_assert_output(&driver, verdicts[_i]);
    driver_assert_output(&driver, causes[_i]);

    /* The keys that remain on a minority are harmless. */
    servers_command(0, "DEL", "k", NULL);
    WAIT_UNTIL(servers_with_key("k") == N / 2);
    ck_assert_int_eq(RUN(&driver, "acquire", "--ttl", "50s", "k"), 0);
    ck_assert_int_eq(RUN(&driver, "acquire", "k"), 75);
}
END_TEST

START_TEST(test_expiring_hash_is_the_lock_of_another_program)
{
    for (int i = 0; i < N; i++) {
        servers_command(i, "HSET", "k", "owner", "1", NULL);
        servers_command(i, "EXPIRE", "k", "600", NULL);
    }
    ck_assert_int_eq(RUN(&driver, "run", "-n", "k", "--", "true"), BUSY);
    driver_assert_output(&driver, "'k' is held by another program on ");
    ck_assert_int_eq(RUN(&driver, "show", "k"), 0);
    ck_assert_int_eq(RUN(&driver, "release", "--force", "k"), MISCONFIGURED);
    driver_assert_output(&driver, "was not deleted\n");
}
END_TEST

START_TEST(test_run_stops_waiting_for_a_key_that_never_expires)
{
    for (int i = 0; i < N; i++)
        servers_command(i, "SET", "k", "value", NULL);
    ck_assert_int_eq(RUN(&driver, "run", "k", "--", "true"), 78);
    driver_assert_output(&driver, "no TTL");
    ck_assert_int_eq(RUN(&driver, "run", "-q", "--wait", "1h", "k", "--", "true"), 78);
    ck_assert_int_eq(RUN(&driver, "run", "--key", "a", "--key", "k", "--", "true"), 78);
    driver_assert_output(&driver, "'k'");
    ck_assert_int_eq(servers_with_key("a"), 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("cli commands");
    TCase *five = test_add_case(suite, "five nodes", set_up, virtual_time_tear_down);

    tcase_add_test(five, test_ticket_of_acquire_extends_and_releases);
    tcase_add_test(five, test_stale_ticket_leaves_the_new_owner_alone);
    tcase_add_test(five, test_ticket_of_other_nodes_is_misconfigured);
    tcase_add_test(five, test_extend_without_a_quorum_leaves_the_keys);
    tcase_add_test(five, test_lock_is_released_if_the_ticket_cannot_be_printed);
    tcase_add_loop_test(five, test_write_error_is_reported, 0,
                        sizeof printing / sizeof printing[0]);
    tcase_add_loop_test(five, test_extend_with_any_two_of_five_killed, 0, N);
    tcase_add_test(five, test_signal_ends_a_waiting_acquire);
    tcase_add_loop_test(five, test_key_with_other_data_is_not_a_conflict, 0, 2);
    tcase_add_test(five, test_expiring_hash_is_the_lock_of_another_program);
    tcase_add_test(five, test_run_stops_waiting_for_a_key_that_never_expires);
    tcase_add_loop_test(five, test_drift_allowance_shortens_the_validity, 0,
                        (int)(sizeof drifts / sizeof drifts[0]));
    tcase_add_test(five, test_prefix_is_part_of_the_key);
    tcase_add_test(five, test_two_of_five_killed_works);
    tcase_add_test(five, test_three_of_five_killed_is_69_and_lists_each);
    tcase_add_test(five, test_five_different_failures_are_all_named);
    tcase_add_test(five, test_waiting_run_reports_an_outage);
    tcase_add_test(five, test_denied_command_ends_the_wait);
    tcase_add_loop_test(five, test_waiting_run_reports_node_errors, 0, 2);
    tcase_add_test(five, test_waiting_event_includes_node_errors);
    tcase_add_test(five, test_waiting_for_an_outer_run_is_refused);
    tcase_add_test(five, test_show_prints_owner_and_time);
    tcase_add_test(five, test_json_is_one_line_with_the_documented_fields);
    tcase_add_test(five, test_keys_of_any_bytes);
    driver_use(REDLOCK_CLI_PATH);
    return test_run_suite(suite);
}
