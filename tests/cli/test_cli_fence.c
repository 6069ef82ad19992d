/* Fencing tokens: their output, their order across processes, and recovery after data loss. */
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

#define PERMISSIONS                                                                                \
    "+info", "+config|get", "+get", "+set", "+pttl", "+eval", "+del", "+pexpire", "+time",         \
        "+zadd", "+zscore", "+zrange", "+client|setname"

static struct driver driver;

static void set_up_uninitialized(void)
{
    servers_start_with_clocks(N);
    driver_set_nodes(servers_uris(), N);
}

static void set_up(void)
{
    set_up_uninitialized();
    driver_init_nodes("1m");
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

/* Return the number above which node 0 issues tokens. */
static long long epoch(void)
{
    return number_after(servers_command(0, "ZRANGE", "libredlock:epoch", "0", "-1", NULL),
                        " base=");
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

    for (long long k = 1; k <= 3; k++) {
        ck_assert_int_eq(RUN(&driver, "acquire", "--fence", "k"), 0);
        ck_assert_int_eq(take_fence(ticket), epoch() + k);
        ck_assert_str_eq(driver.err.bytes, "");
        ck_assert_int_eq(RUN(&driver, "extend", "k", ticket), 0);
        driver_copy_ticket(&driver, ticket);
        ck_assert_int_eq(RUN(&driver, "release", "k", ticket), 0);
        await_free();
    }
    ck_assert_int_eq(RUN(&driver, "acquire", "--json", "--fence", "k"), 0);
    ck_assert_int_eq(number_after(driver.out.bytes, "\"fence\":"), epoch() + 4);
    expire_lock();
    ck_assert_int_eq(RUN(&driver, "acquire", "--json", "k"), 0);
    ck_assert_ptr_null(strstr(driver.out.bytes, "fence"));
    ck_assert_int_eq(RUN(&driver, "acquire", "--fence", "--json", "k"), BUSY);
    ck_assert_ptr_null(strstr(driver.out.bytes, "fence"));
}
END_TEST

START_TEST(test_run_exports_the_fencing_token)
{
    for (int k = 1; k <= 3; k++) {
        char expected[32];

        ck_assert_int_eq(RUN(&driver, "run", "--json", "--fence", "k", "--", "sh", "-c",
                             "echo \"number $REDLOCK_FENCE\""),
                         0);
        (void)snprintf(expected, sizeof expected, "number %lld\n", epoch() + k);
        ck_assert_str_eq(driver.out.bytes, expected);
        ck_assert_int_eq(driver_last_number(&driver, "fence"), epoch() + k);
        await_free();
    }
}
END_TEST

/* The command must not mistake the outer run's fencing token for its own. */
START_TEST(test_inherited_fencing_token_is_unset)
{
    char script[1024];

    (void)snprintf(script, sizeof script,
                   "%s run other -- sh -c 'echo \"[${REDLOCK_FENCE-none}]\"'", REDLOCK_CLI_PATH);
    ck_assert_int_eq(RUN(&driver, "run", "--fence", "k", "--", "sh", "-c", script), 0);
    ck_assert_str_eq(driver.out.bytes, "[none]\n");
}
END_TEST

START_TEST(test_other_commands_reject_fencing_options)
{
    ck_assert_int_eq(RUN(&driver, "extend", "--fence", "k", "t"), USAGE);
    driver_assert_output(&driver, "extend has no option --fence");
    ck_assert_int_eq(RUN(&driver, "init", "--fence"), USAGE);
    ck_assert_int_eq(RUN(&driver, "acquire", "--recover-fencing", "k"), USAGE);
    driver_assert_output(&driver, "acquire has no option --recover-fencing");
}
END_TEST

/* ---- fencing is unavailable ---------------------------------------------- */

START_TEST(test_fencing_requires_initialized_nodes)
{
    for (int i = 0; i < N; i++)
        (void)servers_command(i, "DEL", "libredlock:epoch", NULL);
    ck_assert_int_eq(RUN(&driver, "acquire", "--fence", "k"), MISCONFIGURED);
    driver_assert_output(&driver, "fencing requires initialized nodes; run 'redlock init'");
    ck_assert_int_eq(RUN(&driver, "run", "--fence", "k", "--", "true"), MISCONFIGURED);
    ck_assert_int_eq(RUN(&driver, "acquire", "--json", "--fence", "k"), MISCONFIGURED);
    driver_assert_output(&driver, "\"result\":\"misconfigured\"");
    ck_assert_int_eq(RUN(&driver, "acquire", "k"), 0);
    ck_assert_int_eq(RUN(&driver, "init"), 0);
    expire_lock();
    ck_assert_int_eq(RUN(&driver, "acquire", "--fence", "k"), 0);
    ck_assert_int_eq(take_fence(NULL), epoch() + 1);
}
END_TEST

static void allow_everywhere(const char *rule)
{
    for (int i = 0; i < N; i++)
        ck_assert_str_eq(servers_command(i, "ACL", "SETUSER", "default", rule, NULL), "OK");
}

START_TEST(test_missing_eval_permission_is_named)
{
    allow_everywhere("-eval");
    ck_assert_int_eq(RUN(&driver, "acquire", "--fence", "k"), NO_QUORUM);
    driver_assert_output(&driver, "'eval'");
    ck_assert_int_eq(servers_with_key("k"), 0);
    allow_everywhere("+eval");
    ck_assert_int_eq(RUN(&driver, "acquire", "--fence", "k"), 0);
}
END_TEST

/* Return the number of nodes on which the fencing counter `key` has the value `expected`. */
static int count_counters(const char *key, long long expected)
{
    int count = 0;

    for (int i = 0; i < N; i++) {
        const char *score = servers_command(i, "ZSCORE", key, "n", NULL);

        count += score != NULL && (long long)strtod(score, NULL) == expected;
    }
    return count;
}

/* The rule from docs/access-control.md. */
START_TEST(test_documented_permissions_are_sufficient)
{
    static char uris[N][80];
    const char *list[N];
    char ticket[REDLOCK_TICKET_LEN];

    for (int i = 0; i < N; i++) {
        ck_assert_str_eq(servers_command(i, "ACL", "SETUSER", "locks", "on", ">secret", "~app:*",
                                         "~libredlock:wake:{app:*", "~libredlock:waiting:{app:*",
                                         "~libredlock:turn:{app:*", "~libredlock:fence:{app:*",
                                         "~libredlock:marker", "~libredlock:epoch",
                                         "~libredlock:unused", PERMISSIONS, NULL),
                         "OK");
        (void)snprintf(uris[i], sizeof uris[i], "redis://locks:secret@127.0.0.1:%d",
                       servers_port(i));
        list[i] = uris[i];
    }
    driver_set_nodes(list, N);
    ck_assert_int_eq(RUN(&driver, "acquire", "--ttl", "1m", "--prefix", "app:", "standard"), 0);
    for (int i = 0; i < N; i++)
        ck_assert_str_eq(servers_command(i, "ACL", "LOG", NULL), "");
    driver_init_nodes("1m");
    ck_assert_int_eq(RUN(&driver, "acquire", "--ttl", "1m", "--prefix", "app:", "--fence", "k"), 0);
    ck_assert_int_eq(take_fence(ticket), epoch() + 1);
    ck_assert_int_eq(RUN(&driver, "extend", "--prefix", "app:", "k", ticket), 0);
    ck_assert_int_eq(RUN(&driver, "release", "--prefix", "app:", "k", ticket), 0);
    WAIT_UNTIL(servers_with_key("app:k") == 0);
    ck_assert_int_gt(count_counters("libredlock:fence:{app:k}", epoch() + 1), N / 2);
    for (int i = 0; i < N; i++)
        ck_assert_str_eq(servers_command(i, "ACL", "SETUSER", "locks", "resetkeys", "~app:*",
                                         "~libredlock:marker", "%R~libredlock:*", NULL),
                         "OK");
    ck_assert_int_eq(RUN(&driver, "acquire", "--prefix", "app:", "--fence", "k"), NO_QUORUM);
    driver_assert_output(&driver, "access"); /* the server denies access to a key */
    ck_assert_int_eq(servers_with_key("app:k"), 0);
    ck_assert_int_eq(RUN(&driver, "acquire", "--prefix", "app:", "k"), 0);
}
END_TEST

/* ---- data loss ----------------------------------------------------------- */

/* The servers time a quarantine from the first contact, so moving their clocks then ends it. */
static void skip_quarantine(void)
{
    RUN(&driver, "show");
    for (int i = 0; i < N; i++)
        servers_clock_step(i, 70000);
    ck_assert_int_eq(RUN(&driver, "show"), 0);
    driver_assert_output(&driver, "5 of 5 nodes can vote");
}

START_TEST(test_majority_data_loss_needs_manual_recovery)
{
    long long base;

    driver_init_nodes("1m");
    ck_assert_int_eq(RUN(&driver, "acquire", "--fence", "k"), 0);
    for (int i = 0; i < 3; i++) {
        servers_kill(i);
        servers_restart(i);
    }
    skip_quarantine();
    ck_assert_int_eq(RUN(&driver, "acquire", "--fence", "k"), NO_QUORUM);
    ck_assert_int_eq(driver_count(driver.err.bytes, "redlock init --recover-fencing"), 3);
    ck_assert_int_eq(RUN(&driver, "acquire", "k"), 0);
    ck_assert_int_eq(RUN(&driver, "doctor"), 1);
    driver_assert_output(&driver, "set back, run 'redlock init --recover-fencing'");
    ck_assert_int_eq(RUN(&driver, "init"), MISCONFIGURED);
    driver_assert_output(&driver, "--recover-fencing");
    ck_assert_int_eq(RUN(&driver, "init", "--recover-fencing"), 0);
    expire_lock();
    ck_assert_int_eq(RUN(&driver, "acquire", "--fence", "k"), 0);
    ck_assert_int_gt(take_fence(NULL), epoch());
    base = epoch();
    ck_assert_int_eq(RUN(&driver, "init", "--recover-fencing"), 0);
    ck_assert_int_eq(epoch(), base);
}
END_TEST

/* Short-lived clients are enough to complete the recovery. */
START_TEST(test_minority_data_loss_recovers_automatically)
{
    long long issued;

    driver_init_nodes("1m");
    for (int k = 0; k < 3; k++) {
        ck_assert_int_eq(RUN(&driver, "acquire", "--fence", "k"), 0);
        expire_lock();
    }
    issued = take_fence(NULL);
    servers_kill(0);
    servers_restart(0);
    skip_quarantine();
    ck_assert_int_eq(RUN(&driver, "acquire", "--fence", "k"), 0);
    ck_assert_int_ge(epoch(), issued);
}
END_TEST

START_TEST(test_tokens_increase_after_total_data_loss)
{
    long long before;

    ck_assert_int_eq(RUN(&driver, "acquire", "--fence", "k"), 0);
    before = take_fence(NULL);
    for (int i = 0; i < N; i++) {
        servers_kill(i);
        servers_restart(i);
    }
    driver_init_nodes("1m");
    ck_assert_int_eq(RUN(&driver, "acquire", "--fence", "k"), 0);
    ck_assert_int_gt(take_fence(NULL), before);
    ck_assert_int_gt(before, 1000000000000000LL);
}
END_TEST

START_TEST(test_replacing_the_only_node)
{
    int64_t init_start_ms;
    long long before;

    driver_set_nodes(servers_uris(), 1);
    driver_init_nodes("1m");
    ck_assert_int_eq(RUN(&driver, "acquire", "--ttl", "1m", "--fence", "k"), 0);
    before = take_fence(NULL);
    servers_kill(0);
    driver_set_nodes(servers_uris() + 1, 1);

    /* init waits for its maximum TTL. Load cannot break this lower bound. */
    init_start_ms = servers_now_ms();
    ck_assert_int_eq(RUN(&driver, "init", "--max-ttl", "2s"), 0);
    ck_assert_int_ge(servers_now_ms() - init_start_ms, 2000);

    servers_clock_step(1, 70000); /* ends the quarantine for a maximum TTL of 1m */
    ck_assert_int_eq(RUN(&driver, "acquire", "--ttl", "1m", "--fence", "k"), 0);
    ck_assert_int_gt(take_fence(NULL), before);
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
    long long missed;

    driver_set_nodes(servers_uris(), 3);
    driver_init_nodes("1m");
    missed = take_fence_from(0, 1);
    servers_kill(0);
    driver_set_nodes(servers_uris() + 1, 3);
    ck_assert_int_eq(RUN(&driver, "show"), 0);
    servers_clock_step(3, 70000); /* ends its quarantine */
    ck_assert_int_eq(RUN(&driver, "init"), 0);
    ck_assert_int_gt(take_fence_from(3, 2), missed);
}
END_TEST

/* Follows "Changing the quorum or the number of nodes" in docs/operations.md. */
static void change_node_count(size_t count)
{
    for (int i = 0; i < 3; i++)
        servers_command(i, "DEL", "libredlock:epoch", NULL);
    driver_set_nodes(servers_uris(), count);
    driver_init_nodes("1m");
}

START_TEST(test_tokens_increase_after_the_node_count_changes)
{
    long long before, after;

    driver_set_nodes(servers_uris(), 3);
    driver_init_nodes("1m");
    before = take_fence_from(1, 2);
    for (size_t count = 1; count <= 3; count += 2) {
        change_node_count(count);
        ck_assert_int_eq(RUN(&driver, "acquire", "--fence", "k"), 0);
        after = take_fence(NULL);
        ck_assert_int_gt(after, before);
        before = after;
        expire_lock();
    }
}
END_TEST

START_TEST(test_extend_takes_ttl_and_fencing_token_from_the_ticket)
{
    char ticket[REDLOCK_TICKET_LEN];
    int64_t fence;

    driver_init_nodes("1m");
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
    TCase *initialized = test_add_case(suite, "initialized", set_up, servers_stop);
    TCase *uninitialized =
        test_add_case(suite, "uninitialized", set_up_uninitialized, servers_stop);

    tcase_add_test(initialized, test_acquire_prints_a_second_line);
    tcase_add_test(initialized, test_run_exports_the_fencing_token);
    tcase_add_test(initialized, test_inherited_fencing_token_is_unset);
    tcase_add_test(initialized, test_other_commands_reject_fencing_options);
    tcase_add_test(initialized, test_fencing_requires_initialized_nodes);
    tcase_add_test(initialized, test_missing_eval_permission_is_named);
    tcase_add_test(initialized, test_tokens_increase_after_total_data_loss);
    tcase_add_test(uninitialized, test_extend_takes_ttl_and_fencing_token_from_the_ticket);
    tcase_add_test(uninitialized, test_documented_permissions_are_sufficient);
    tcase_add_test(uninitialized, test_majority_data_loss_needs_manual_recovery);
    tcase_add_test(uninitialized, test_minority_data_loss_recovers_automatically);
    tcase_add_test(uninitialized, test_replacing_the_only_node);
    tcase_add_test(uninitialized, test_tokens_increase_after_a_replacement);
    tcase_add_test(uninitialized, test_tokens_increase_after_the_node_count_changes);
    driver_use(REDLOCK_CLI_PATH);
    return test_run_suite(suite);
}
