/* Fencing tokens: their output, their order across processes, and the checks of clocks and
 * counters. */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "driver.h"
#include "servers.h"
#include "support.h"

enum {
    N = 5
};

#define YEAR_2020_US 1577836800000000LL
#define COUNTER "libredlock:token:{000627}" /* of the key "k" */

#define PERMISSIONS                                                                                \
    "+info", "+get", "+set", "+pttl", "+eval", "+del", "+pexpire", "+time", "+client|setname"

static struct driver driver;

static void set_up(void)
{
    servers_start_with_clocks(N);
    driver_set_nodes(servers_uris(), N);
}

/* Return the fencing token that acquire printed. Copy the lock's ticket unless `ticket` is NULL. */
static long long take_fence(char ticket[REDLOCK_TICKET_LEN])
{
    char *line = strchr(driver.out.bytes, '\n'), *end;
    long long fence;

    ck_assert_ptr_nonnull(line);
    ck_assert_int_eq(driver_count(driver.out.bytes, "\n"), 2);
    if (ticket != NULL)
        (void)snprintf(ticket, REDLOCK_TICKET_LEN, "%.*s", (int)(line - driver.out.bytes),
                       driver.out.bytes);
    fence = strtoll(line + 1, &end, 10);
    ck_assert_str_eq(end, "\n");
    return fence;
}

static long long number_after(const char *text, const char *name)
{
    const char *at = strstr(text, name);

    ck_assert_msg(at != NULL, "no %s in: %s", name, text);
    return strtoll(at + strlen(name), NULL, 10);
}

/* Expect a fenced acquire of "k" to print a token above `earlier`, and return it. */
static long long take_higher_fence(long long earlier, char ticket[REDLOCK_TICKET_LEN])
{
    long long fence;

    ck_assert_int_eq(RUN(&driver, "acquire", "--ttl", "1m", "--fence", "k"), 0);
    fence = take_fence(ticket);
    ck_assert_int_gt(fence, earlier);
    return fence;
}

static void expire_lock(void)
{
    for (int i = 0; i < N; i++)
        if (servers_is_running(i))
            servers_command(i, "DEL", "k", NULL);
}

static void await_free(void)
{
    WAIT_UNTIL(servers_with_key("k") == 0);
}

/* ---- output -------------------------------------------------------------- */

START_TEST(test_acquire_prints_a_second_line)
{
    char ticket[REDLOCK_TICKET_LEN];
    long long fence = YEAR_2020_US;

    for (int k = 0; k < 3; k++) {
        fence = take_higher_fence(fence, ticket);
        ck_assert_str_eq(driver.err.bytes, "");
        ck_assert_int_eq(RUN(&driver, "extend", "k", ticket), 0);
        driver_copy_ticket(&driver, ticket);
        ck_assert_int_eq(RUN(&driver, "release", "k", ticket), 0);
        await_free();
    }
    ck_assert_int_eq(RUN(&driver, "acquire", "--json", "--fence", "k"), 0);
    ck_assert_int_gt(number_after(driver.out.bytes, "\"fence\":"), fence);
    expire_lock();
    ck_assert_int_eq(RUN(&driver, "acquire", "--json", "k"), 0);
    ck_assert_ptr_null(strstr(driver.out.bytes, "fence"));
    ck_assert_int_eq(RUN(&driver, "acquire", "--fence", "--json", "k"), BUSY);
    ck_assert_ptr_null(strstr(driver.out.bytes, "fence"));
}
END_TEST

START_TEST(test_run_exports_the_fencing_token)
{
    long long fence = YEAR_2020_US;

    for (int k = 0; k < 3; k++) {
        char expected[32];

        ck_assert_int_eq(RUN(&driver, "run", "--json", "--fence", "k", "--", "sh", "-c",
                             "echo \"number $REDLOCK_FENCE\""),
                         0);
        ck_assert_int_gt(driver_last_number(&driver, "fence"), fence);
        fence = driver_last_number(&driver, "fence");
        (void)snprintf(expected, sizeof expected, "number %lld\n", fence);
        ck_assert_str_eq(driver.out.bytes, expected);
        await_free();
    }
}
END_TEST

/* The command must not mistake the outer run's fencing token for its own. */
START_TEST(test_inherited_fencing_token_is_unset)
{
    char script[1024];

    (void)snprintf(script, sizeof script,
                   "\"%s\" run other -- sh -c 'echo \"[${REDLOCK_FENCE-none}]\"'",
                   REDLOCK_CLI_PATH);
    ck_assert_int_eq(RUN(&driver, "run", "--fence", "k", "--", "sh", "-c", script), 0);
    ck_assert_str_eq(driver.out.bytes, "[none]\n");
}
END_TEST

START_TEST(test_other_commands_reject_fencing_options)
{
    ck_assert_int_eq(RUN(&driver, "extend", "--fence", "k", "t"), USAGE);
    driver_assert_output(&driver, "extend has no option --fence");
}
END_TEST

/* ---- fencing is unavailable ---------------------------------------------- */

static void allow_everywhere(const char *rule)
{
    for (int i = 0; i < N; i++)
        ck_assert_str_eq(servers_command(i, "ACL", "SETUSER", "default", rule, NULL), "OK");
}

START_TEST(test_missing_eval_permission_is_named)
{
    allow_everywhere("-eval");
    ck_assert_int_eq(RUN(&driver, "acquire", "--fence", "k"), MISCONFIGURED);
    driver_assert_output(&driver, "'eval'");
    ck_assert_int_eq(servers_with_key("k"), 0);
    allow_everywhere("+eval");
    ck_assert_int_eq(RUN(&driver, "acquire", "--fence", "k"), 0);
}
END_TEST

/* The rule from docs/access-control.md. */
START_TEST(test_documented_permissions_are_sufficient)
{
    static char uris[N][80];
    const char *list[N];
    char ticket[REDLOCK_TICKET_LEN];

    for (int i = 0; i < N; i++) {
        ck_assert_str_eq(servers_command(i, "ACL", "SETUSER", "locks", "on", ">secret", "~app:*",
                                         "~libredlock:wake:{app:*", "~libredlock:waiting:{app:*",
                                         "~libredlock:turn:{app:*", "~libredlock:token:*",
                                         "~libredlock:marker", "~libredlock:unused", PERMISSIONS,
                                         NULL),
                         "OK");
        (void)snprintf(uris[i], sizeof uris[i], "redis://locks:secret@127.0.0.1:%d",
                       servers_port(i));
        list[i] = uris[i];
    }
    driver_set_nodes(list, N);
    ck_assert_int_eq(RUN(&driver, "acquire", "--ttl", "1m", "--prefix", "app:", "standard"), 0);
    for (int i = 0; i < N; i++)
        servers_assert_only_optional_denials(i);
    driver_use_strict_mode(N, "1m");
    ck_assert_int_eq(RUN(&driver, "acquire", "--ttl", "1m", "--prefix", "app:", "--fence", "k"), 0);
    ck_assert_int_gt(take_fence(ticket), YEAR_2020_US);
    ck_assert_int_eq(RUN(&driver, "extend", "--prefix", "app:", "k", ticket), 0);
    ck_assert_int_eq(RUN(&driver, "release", "--prefix", "app:", "k", ticket), 0);
    WAIT_UNTIL(servers_with_key("app:k") == 0);
    for (int i = 0; i < N; i++) {
        ck_assert_str_eq(servers_command(i, "ACL", "SETUSER", "locks", "resetkeys", "~app:*",
                                         "~libredlock:marker", NULL),
                         "OK");
        /* Read access is not enough either, on servers that can grant it separately. */
        (void)servers_command(i, "ACL", "SETUSER", "locks", "%R~libredlock:*", NULL);
    }
    ck_assert_int_eq(RUN(&driver, "acquire", "--prefix", "app:", "--fence", "k"), MISCONFIGURED);
    driver_assert_output(&driver, "access"); /* the server denies access to a key */
    ck_assert_int_eq(servers_with_key("app:k"), 0);
    ck_assert_int_eq(RUN(&driver, "acquire", "--prefix", "app:", "k"), 0);
}
END_TEST

/* ---- clocks and counters ------------------------------------------------- */

START_TEST(test_clock_skew_is_refused_with_the_difference)
{
    static const char start[] = "CLOCKSKEW the node is ";
    double difference_s;

    for (int i = 0; i < 2; i++)
        servers_clock_step(i, -600000);
    take_higher_fence(YEAR_2020_US, NULL);
    expire_lock();
    servers_clock_step(2, -600000);
    ck_assert_int_eq(RUN(&driver, "acquire", "--fence", "k"), NO_QUORUM);
    driver_assert_output(&driver, start);
    difference_s = strtod(strstr(driver.err.bytes, start) + strlen(start), NULL);
    ck_assert(difference_s > 300 && difference_s < 601);
    driver_assert_output(&driver, " s behind the client; either clock may be wrong");
    driver_assert_output(&driver, "only while no lock is held");
    ck_assert_int_eq(RUN(&driver, "run", "-w0", "--fence", "--json", "k", "true"), NO_QUORUM);
    driver_assert_output(&driver, start);
    ck_assert_int_eq(RUN(&driver, "acquire", "plain"), 0);
}
END_TEST

START_TEST(test_max_clock_skew_changes_the_limit)
{
    for (int i = 0; i < N; i++)
        servers_clock_step(i, 240000);
    ck_assert_int_eq(RUN(&driver, "acquire", "--fence", "a"), 0);
    ck_assert_int_eq(RUN(&driver, "acquire", "--fence", "--max-clock-skew", "1m", "b"), NO_QUORUM);
    for (int i = 0; i < N; i++)
        servers_clock_step(i, 3600000);
    ck_assert_int_eq(RUN(&driver, "acquire", "--fence", "b"), NO_QUORUM);
    ck_assert_int_eq(RUN(&driver, "acquire", "--fence", "--max-clock-skew", "2h", "b"), 0);
    ck_assert_int_eq(RUN(&driver, "acquire", "--fence", "--max-clock-skew", "off", "c"), 0);
}
END_TEST

START_TEST(test_deleting_a_bad_counter_restores_fencing)
{
    long long before;

    driver_set_nodes(servers_uris(), 1);
    before = take_higher_fence(YEAR_2020_US, NULL);
    expire_lock();
    servers_command(0, "SET", COUNTER, "4503599627370000", NULL);
    ck_assert_int_eq(RUN(&driver, "acquire", "--fence", "k"), NO_QUORUM);
    driver_assert_output(&driver, "BADCOUNTER " COUNTER " is 4503599627370000, ");
    driver_assert_output(&driver,
                         " days ahead of the clock; the counter or the clocks may be wrong");
    driver_assert_output(&driver, "delete the key on this node");
    servers_command(0, "DEL", COUNTER, NULL);
    take_higher_fence(before, NULL);
}
END_TEST

/* ---- deployments --------------------------------------------------------- */

/* The iterations use one server, five, Sentinel and a cluster. */
START_TEST(test_new_deployment_issues_tokens_without_setup)
{
    long long fence = YEAR_2020_US;

    if (_i < 2)
        servers_start(_i == 0 ? 1 : N);
    else if (_i == 2)
        servers_start_sentinel(1, 1);
    else
        servers_start_cluster(3, 0);
    driver_set_nodes(_i == 2 ? ARGS(servers_sentinel_uri()) : servers_uris(), _i == 1 ? N : 1);
    for (int k = 0; k < 2; k++) {
        ck_assert_int_eq(RUN(&driver, "run", "--fence", "job", "--", "printenv", "REDLOCK_FENCE"),
                         0);
        ck_assert_str_eq(driver.err.bytes, "");
        ck_assert_int_gt(number_after(driver.out.bytes, ""), fence);
        fence = number_after(driver.out.bytes, "");
    }
}
END_TEST

/* ---- data loss ----------------------------------------------------------- */

START_TEST(test_tokens_increase_after_empty_restarts)
{
    long long before = take_higher_fence(YEAR_2020_US, NULL);

    expire_lock();
    for (int i = 0; i < _i; i++) {
        servers_kill(i);
        servers_restart(i);
    }
    take_higher_fence(before, NULL);
}
END_TEST

START_TEST(test_replacing_the_only_node)
{
    long long before;

    driver_set_nodes(servers_uris(), 1);
    before = take_higher_fence(YEAR_2020_US, NULL);
    servers_kill(0);
    driver_set_nodes(servers_uris() + 1, 1);
    take_higher_fence(before, NULL);
}
END_TEST

/* Acquire a fenced lock on two servers of a list of three, and return its fencing token. */
static long long take_fence_from(int first, int second)
{
    long long fence;

    driver_set_nodes(
        (const char *const[]){servers_uri(first), servers_uri(second), servers_refused()}, 3);
    ck_assert_int_eq(RUN(&driver, "acquire", "--fence", "k"), 0);
    fence = take_fence(NULL);
    expire_lock();
    return fence;
}

/* The new server and server 2 both missed a token. */
START_TEST(test_tokens_increase_after_a_replacement)
{
    long long missed = take_fence_from(0, 1);

    ck_assert_int_gt(take_fence_from(3, 2), missed);
}
END_TEST

START_TEST(test_tokens_increase_after_the_node_count_changes)
{
    long long fence = take_fence_from(1, 2);

    for (size_t count = 1; count <= N; count += 2) {
        driver_set_nodes(servers_uris(), count);
        fence = take_higher_fence(fence, NULL);
        expire_lock();
    }
}
END_TEST

START_TEST(test_extend_takes_ttl_and_fencing_token_from_the_ticket)
{
    char ticket[REDLOCK_TICKET_LEN];
    int64_t fence;

    ck_assert_int_eq(RUN(&driver, "acquire", "--ttl", "47s", "--fence", "k"), 0);
    fence = take_fence(ticket);
    ck_assert_int_eq(RUN(&driver, "extend", "--json", "k", ticket), 0);
    ck_assert_int_gt(number_after(driver.out.bytes, "\"validity_ms\":"), 10000);
    ck_assert_int_le(number_after(driver.out.bytes, "\"validity_ms\":"), 47000);
    ck_assert_int_eq(number_after(driver.out.bytes, "\"fence\":"), fence);
    ck_assert_int_eq(RUN(&driver, "extend", "k", ticket), 0);
    ck_assert_int_eq(driver_count(driver.out.bytes, "\n"), 1);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("cli fence");
    TCase *tests = test_add_case(suite, "five nodes", set_up, servers_stop);

    tcase_add_test(tests, test_acquire_prints_a_second_line);
    tcase_add_test(tests, test_run_exports_the_fencing_token);
    tcase_add_test(tests, test_inherited_fencing_token_is_unset);
    tcase_add_test(tests, test_other_commands_reject_fencing_options);
    tcase_add_test(tests, test_missing_eval_permission_is_named);
    tcase_add_loop_test(tests, test_tokens_increase_after_empty_restarts, 1, N + 1);
    tcase_add_test(tests, test_extend_takes_ttl_and_fencing_token_from_the_ticket);
    tcase_add_test(tests, test_documented_permissions_are_sufficient);
    tcase_add_test(tests, test_replacing_the_only_node);
    tcase_add_test(tests, test_tokens_increase_after_a_replacement);
    tcase_add_test(tests, test_tokens_increase_after_the_node_count_changes);
    tcase_add_test(tests, test_clock_skew_is_refused_with_the_difference);
    tcase_add_test(tests, test_max_clock_skew_changes_the_limit);
    tcase_add_test(tests, test_deleting_a_bad_counter_restores_fencing);

    tests = test_add_case(suite, "deployments", NULL, servers_stop);
    tcase_add_loop_test(tests, test_new_deployment_issues_tokens_without_setup, 0, 4);
    driver_use(REDLOCK_CLI_PATH);
    return test_run_suite(suite);
}
