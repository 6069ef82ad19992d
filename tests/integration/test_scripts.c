/*
 * Runs the Lua scripts on a real server, at and on both sides of each boundary.
 */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/command.h"
#include "servers.h"
#include "support.h"

#define COMMAND(...) servers_command(0, __VA_ARGS__, NULL)
#define LENGTH(array) (sizeof(array) / sizeof((array)[0]))

/* Consecutive numbers with 16 digits, like real fencing tokens and timestamps. */
#define N1 "1700000000000001"
#define N2 "1700000000000002"
#define N3 "1700000000000003"
#define N4 "1700000000000004"

#define HOUR_MS "3600000"

static void start_server(void)
{
    servers_start(1);
}

static long long read_ttl_ms(const char *key)
{
    return strtoll(COMMAND("PTTL", key), NULL, 10);
}

/* Replace `key` with a list, which no script expects. */
static void set_wrong_type(const char *key)
{
    COMMAND("DEL", key);
    ck_assert_str_eq(COMMAND("LPUSH", key, "x"), "1");
}

static bool is_type_error(const char *reply)
{
    return reply != NULL && reply[0] == '-' && strstr(reply, "WRONGTYPE") != NULL;
}

/* ---- extend and release ------------------------------------------------- */

/* Run an extend or release script on the key "lock" as the owner "ours". */
static const char *run_as_owner(const char *script)
{
    return COMMAND("EVAL", script, "1", "lock", "ours",
                   script == redlock__release_wake_script ? "{lock}" : HOUR_MS);
}

START_TEST(test_only_the_owner_can_extend_or_release)
{
    const char *const scripts[] = {redlock__extend_script, redlock__release_script,
                                   redlock__release_wake_script};

    for (size_t i = 0; i < LENGTH(scripts); i++) {
        COMMAND("FLUSHALL");
        ck_assert_str_eq(run_as_owner(scripts[i]), "0");
        ck_assert_str_eq(COMMAND("DBSIZE"), "0");

        COMMAND("SET", "lock", "theirs");
        ck_assert_str_eq(run_as_owner(scripts[i]), "-1");
        ck_assert_int_eq(read_ttl_ms("lock"), -1);

        set_wrong_type("lock");
        ck_assert(is_type_error(run_as_owner(scripts[i])));
        ck_assert_int_eq(read_ttl_ms("lock"), -1);

        COMMAND("SET", "lock", "ours");
        ck_assert_str_eq(run_as_owner(scripts[i]), "1");
        if (scripts[i] == redlock__extend_script)
            ck_assert_int_gt(read_ttl_ms("lock"), 0);
        else
            ck_assert_str_eq(COMMAND("DBSIZE"), "0");
    }
}
END_TEST

START_TEST(test_extend_never_shortens_the_ttl)
{
    /* A real TTL keeps falling, so make PTTL return exactly 1000 and PEXPIRE its argument. */
    char script[1024] = "local server = redis "
                        "local redis = {call = function(name, key, ttl) "
                        "if name == 'PTTL' then return 1000 end "
                        "if name == 'PEXPIRE' then return ttl end "
                        "return server.call(name, key) end} ";

    strncat(script, redlock__extend_script, sizeof script - strlen(script) - 1);
    COMMAND("SET", "lock", "ours");
    ck_assert_str_eq(COMMAND("EVAL", script, "1", "lock", "ours", "999"), "1");
    ck_assert_str_eq(COMMAND("EVAL", script, "1", "lock", "ours", "1000"), "1");
    ck_assert_str_eq(COMMAND("EVAL", script, "1", "lock", "ours", "1001"), "1001");
    ck_assert_str_eq(COMMAND("EVAL", script, "1", "lock", "ours", "999", "write"), "1000");
    ck_assert_str_eq(COMMAND("EVAL", script, "1", "lock", "ours", "1000", "write"), "1000");
    ck_assert_str_eq(COMMAND("EVAL", script, "1", "lock", "ours", "1001", "write"), "1001");
}
END_TEST

START_TEST(test_release_reports_a_wake_up)
{
    COMMAND("SET", "libredlock:waiting:{lock}", "1");
    ck_assert_str_eq(run_as_owner(redlock__release_wake_script), "3");
    COMMAND("SET", "lock", "theirs");
    ck_assert_str_eq(run_as_owner(redlock__release_wake_script), "2");
    COMMAND("SET", "lock", "ours");
    ck_assert_str_eq(run_as_owner(redlock__release_wake_script), "4");

    set_wrong_type("libredlock:waiting:{lock}");
    COMMAND("SET", "lock", "ours");
    ck_assert_str_eq(run_as_owner(redlock__release_wake_script), "1");
}
END_TEST

/* The expiries are too short to observe, so the script runs against a server that ignores them. */
START_TEST(test_release_of_a_permit_keeps_one_wake_up_per_permit)
{
    static const char *const permits[] = {"1", "2", "3"};
    char script[2048] =
        "local server = redis "
        "local redis = {call = server.call, pcall = function(name, key, value, ...) "
        "if name == 'SET' then return server.pcall(name, key, table.concat({...}, ' ')) end "
        "if name == 'PEXPIRE' then server.call('SET', 'ttl', value) return 1 end "
        "if value == nil then return server.pcall(name, key) end "
        "return server.pcall(name, key, value, ...) end} ";

    strncat(script, redlock__release_wake_script, sizeof script - strlen(script) - 1);
    COMMAND("SET", "libredlock:waiting:s:", "1");
    for (size_t i = 0; i < LENGTH(permits); i++)
        ck_assert_str_eq(COMMAND("EVAL", script, "1", "lock", "ours", "s:", permits[i], "2"), "3");
    ck_assert_str_eq(COMMAND("GET", "libredlock:turn:s:2"), "PX 250");
    ck_assert_str_eq(COMMAND("GET", "ttl"), "1000");
    ck_assert_str_eq(COMMAND("LPOP", "libredlock:wake:s:"), "3");
    ck_assert_str_eq(COMMAND("LPOP", "libredlock:wake:s:"), "2");
    ck_assert_str_eq(COMMAND("EXISTS", "libredlock:wake:s:"), "0");

    ck_assert_str_eq(COMMAND("EVAL", script, "1", "lock", "ours", "s:"), "3");
    ck_assert_str_eq(COMMAND("EVAL", script, "1", "lock", "ours", "s:"), "3");
    ck_assert_str_eq(COMMAND("LLEN", "libredlock:wake:s:"), "1");
}
END_TEST

/* No list may be left that would grow, or never expire. */
START_TEST(test_release_succeeds_and_reports_a_denied_wake_up)
{
    static const char *const denied[] = {"-lpush", "-pexpire", "-ltrim", "-set"};

    COMMAND("SET", "libredlock:waiting:{lock}", "1");
    COMMAND("LPUSH", "libredlock:wake:{lock}", "1");
    COMMAND("SET", "lock", "ours");
    COMMAND("ACL", "SETUSER", "default", denied[_i]);
    ck_assert_str_eq(run_as_owner(redlock__release_wake_script), "7");
    ck_assert_str_eq(COMMAND("EXISTS", "lock"), "0");
    ck_assert_int_ne(read_ttl_ms("libredlock:wake:{lock}"), -1);
}
END_TEST

START_TEST(test_scan_stops_at_the_end_of_the_keyspace)
{
    COMMAND("SET", "lock", N1 N2 ":redlock");
    ck_assert_str_eq(COMMAND("EVAL", redlock__scan_script, "0", "0", "*", "100", "100"),
                     "0 -1 4 40 lock" N1 N2 ":redlock");
}
END_TEST

/* ---- fencing ------------------------------------------------------------ */

struct fence_state {
    const char *counter; /* NULL if the key does not exist */
    const char *high_water;
};

struct fence_case {
    struct fence_state before;
    const char *token;
    const char *reply;
    struct fence_state after;
};

static const struct fence_state initial_state = {N1, N1};

/* Empty the server, then store `state` under the epoch record "epoch". */
static void set_fence_state(struct fence_state state)
{
    COMMAND("FLUSHALL");
    COMMAND("ZADD", "high-water", state.high_water, "epoch");
    if (state.counter != NULL)
        COMMAND("ZADD", "counter", state.counter, "n");
}

static void assert_fence_state(struct fence_state state)
{
    ck_assert_pstr_eq(COMMAND("ZSCORE", "counter", "n"), state.counter);
    ck_assert_pstr_eq(COMMAND("ZSCORE", "high-water", "epoch"), state.high_water);
}

static const char *run_acquire(const char *min_token, const char *epoch)
{
    return COMMAND("EVAL", redlock__fence_acquire_script, "3", "lock", "counter", "high-water",
                   "ours", HOUR_MS, min_token, epoch);
}

static const char *run_commit(const char *token, const char *epoch)
{
    return COMMAND("EVAL", redlock__fence_commit_script, "3", "lock", "counter", "high-water",
                   "ours", token, epoch);
}

/* Try to replace the epoch record `expected` with "new". */
static const char *run_recover(const char *expected, const char *number, const char *marker)
{
    return COMMAND("EVAL", redlock__fence_recover_script, "2", "high-water", "marker", expected,
                   "new", number, marker);
}

START_TEST(test_acquire_proposes_a_token_above_the_counter)
{
    static const struct fence_case cases[] = {
        {{N1, N3}, N1, N2, {N2, N3}},   /* minimum below counter + 1 */
        {{N1, N3}, N2, N2, {N2, N3}},   /* minimum equal to counter + 1 */
        {{N1, N3}, N3, N3, {N3, N3}},   /* minimum above it, and equal to the high-water mark */
        {{N1, N3}, N4, N4, {N4, N4}},   /* above the high-water mark */
        {{NULL, N3}, N1, N4, {N4, N4}}, /* the high-water mark replaces a missing counter */
    };

    for (size_t i = 0; i < LENGTH(cases); i++) {
        set_fence_state(cases[i].before);
        ck_assert_str_eq(run_acquire(cases[i].token, "epoch"), cases[i].reply);
        assert_fence_state(cases[i].after);
        ck_assert_str_eq(COMMAND("GET", "lock"), "ours");
        ck_assert_int_gt(read_ttl_ms("lock"), 0);
        ck_assert_int_gt(read_ttl_ms("counter"), 0);
    }
}
END_TEST

START_TEST(test_failed_acquire_writes_nothing)
{
    ck_assert_str_eq(run_acquire(N2, "epoch"), "-2");
    ck_assert_str_eq(COMMAND("DBSIZE"), "0");

    set_fence_state(initial_state);
    ck_assert_str_eq(run_acquire(N2, "other epoch"), "-2");
    ck_assert_str_eq(COMMAND("SET", "lock", "theirs", "NX"), "OK");
    ck_assert_str_eq(run_acquire(N2, "epoch"), "-1");
    ck_assert_str_eq(COMMAND("GET", "lock"), "theirs");
    set_wrong_type("lock");
    ck_assert_str_eq(run_acquire(N2, "epoch"), "-1");
    assert_fence_state(initial_state);

    for (int i = 0; i < 2; i++) {
        set_fence_state(initial_state);
        set_wrong_type(i == 0 ? "counter" : "high-water");
        ck_assert(is_type_error(run_acquire(N2, "epoch")));
        ck_assert_ptr_null(COMMAND("GET", "lock"));
        ck_assert_str_eq(i == 0 ? COMMAND("ZSCORE", "high-water", "epoch")
                                : COMMAND("ZSCORE", "counter", "n"),
                         N1);
    }
}
END_TEST

START_TEST(test_commit_rejects_only_a_token_below_the_counter)
{
    static const struct fence_case cases[] = {
        {{N2, N3}, N1, "-1", {N2, N3}},     /* below the counter */
        {{N2, N3}, N2, "1", {N2, N3}},      /* equal to the counter */
        {{N2, N3}, N3, "1", {N3, N3}},      /* above it, and equal to the high-water mark */
        {{N2, N3}, N4, "1", {N4, N4}},      /* above the high-water mark */
        {{NULL, N2}, N1, "-1", {NULL, N2}}, /* no counter: below the high-water mark */
        {{NULL, N2}, N2, "1", {N2, N2}},    /* no counter: equal to it */
        {{NULL, N2}, N3, "1", {N3, N3}},    /* no counter: above it */
    };

    for (size_t i = 0; i < LENGTH(cases); i++) {
        set_fence_state(cases[i].before);
        COMMAND("SET", "lock", "ours");
        ck_assert_str_eq(run_commit(cases[i].token, "epoch"), cases[i].reply);
        assert_fence_state(cases[i].after);
        ck_assert_int_eq(read_ttl_ms("counter") > 0, strcmp(cases[i].reply, "1") == 0);
    }
}
END_TEST

START_TEST(test_commit_requires_the_lock_and_the_epoch)
{
    set_fence_state(initial_state);
    ck_assert_str_eq(run_commit(N2, "epoch"), "0");
    COMMAND("SET", "lock", "theirs");
    ck_assert_str_eq(run_commit(N2, "epoch"), "0");
    set_wrong_type("lock");
    ck_assert(is_type_error(run_commit(N2, "epoch")));
    COMMAND("SET", "lock", "ours");
    ck_assert_str_eq(run_commit(N2, "other epoch"), "0");
    assert_fence_state(initial_state);

    set_wrong_type("counter");
    ck_assert(is_type_error(run_commit(N2, "epoch")));
    ck_assert_str_eq(COMMAND("ZSCORE", "high-water", "epoch"), N1);
}
END_TEST

START_TEST(test_recovery_never_lowers_the_high_water_mark)
{
    static const struct {
        const char *number, *state;
    } cases[] = {{"9", "new\n" N2 "\n"}, /* compared as numbers, not as text */
                 {N1, "new\n" N2 "\n"},
                 {N2, "new\n" N2 "\n"},
                 {N3, "new\n" N3 "\n"}};

    COMMAND("SET", "marker", "current");
    ck_assert_str_eq(run_recover("", N1, "current"), "new\n" N1 "\n");
    for (size_t i = 0; i < LENGTH(cases); i++) {
        set_fence_state((struct fence_state){.high_water = N2});
        COMMAND("SET", "marker", "current");
        ck_assert_str_eq(run_recover("epoch", cases[i].number, "current"), cases[i].state);
        ck_assert_str_eq(COMMAND("ZRANGE", "high-water", "0", "-1", "WITHSCORES"), cases[i].state);
    }
}
END_TEST

START_TEST(test_refused_recovery_changes_nothing)
{
    set_fence_state(initial_state);
    COMMAND("SET", "marker", "current");
    COMMAND("ACL", "SETUSER", "default", _i == 0 ? "-zadd" : "-del");
    ck_assert_int_eq(run_recover("epoch", N3, "current")[0], '-');
    COMMAND("ACL", "SETUSER", "default", "+@all");
    assert_fence_state(initial_state);
}
END_TEST

START_TEST(test_recovery_requires_unchanged_records)
{
    ck_assert_str_eq(run_recover("", N3, ""), "");
    ck_assert_str_eq(run_recover("", N3, "flushed"), "");
    ck_assert_str_eq(COMMAND("DBSIZE"), "0");

    set_fence_state(initial_state);
    COMMAND("SET", "marker", "current");
    ck_assert_str_eq(run_recover("epoch", N3, ""), "");
    ck_assert_str_eq(run_recover("epoch", N3, "outdated"), "");
    ck_assert_str_eq(run_recover("other epoch", N3, "current"), "epoch\n" N1 "\n");
    ck_assert_str_eq(run_recover("", N3, "current"), "epoch\n" N1 "\n");
    COMMAND("ZADD", "high-water", N2, "second");
    ck_assert_str_eq(run_recover("epoch", N3, "current"), "epoch\n" N1 "\nsecond\n" N2 "\n");
    assert_fence_state(initial_state);

    set_wrong_type("high-water");
    ck_assert(is_type_error(run_recover("", N3, "current")));
}
END_TEST

/* ---- marker ------------------------------------------------------------- */

#define RUN_MARKER(...) COMMAND("EVAL", redlock__marker_script, "1", "marker", __VA_ARGS__)

/* Return the marker in a reply of the marker script. The text is valid until the next call. */
static const char *get_marker(const char *reply)
{
    static char marker[64];

    (void)snprintf(marker, sizeof marker, "%.*s", (int)strcspn(reply, "\n"), reply);
    return marker;
}

static long long read_time_us(void)
{
    long long seconds, microseconds;

    ck_assert_int_eq(sscanf(COMMAND("TIME"), "%lld %lld", &seconds, &microseconds), 2);
    return seconds * 1000000 + microseconds;
}

START_TEST(test_marker_is_replaced_only_if_it_matches)
{
    ck_assert_str_eq(get_marker(RUN_MARKER("", "a", N1)), "a" N1);
    ck_assert_str_eq(get_marker(RUN_MARKER("", "b", N2)), "a" N1);
    ck_assert_str_eq(get_marker(RUN_MARKER("a" N2, "b", N2)), "a" N1);
    ck_assert_str_eq(get_marker(RUN_MARKER("a" N1, "b", N2)), "b" N2);
    ck_assert_str_eq(get_marker(COMMAND("EVAL", redlock__marker_script, "1", "marker")), "b" N2);
    ck_assert_pstr_eq(COMMAND("GET", "marker"), "b" N2);
    ck_assert_int_eq(read_ttl_ms("marker"), -1);

    COMMAND("FLUSHALL");
    ck_assert_str_eq(get_marker(RUN_MARKER("b" N2, "c", N3)), "");
    ck_assert_str_eq(get_marker(COMMAND("EVAL", redlock__marker_script, "1", "marker")), "");
    ck_assert_str_eq(COMMAND("DBSIZE"), "0");

    set_wrong_type("marker");
    ck_assert(is_type_error(RUN_MARKER("", "c")));
}
END_TEST

START_TEST(test_marker_takes_its_time_from_the_server)
{
    long long before_us = read_time_us(), since_us, now_us;

    ck_assert_int_eq(sscanf(RUN_MARKER("", "since="), "since=%lld %lld", &since_us, &now_us), 2);
    ck_assert_int_eq(since_us, now_us);
    ck_assert_int_ge(now_us, before_us);
    ck_assert_int_le(now_us, read_time_us());
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("scripts");
    TCase *tcase = test_add_case(suite, "scripts", start_server, servers_stop);

    tcase_add_test(tcase, test_only_the_owner_can_extend_or_release);
    tcase_add_test(tcase, test_extend_never_shortens_the_ttl);
    tcase_add_test(tcase, test_release_reports_a_wake_up);
    tcase_add_test(tcase, test_release_of_a_permit_keeps_one_wake_up_per_permit);
    tcase_add_loop_test(tcase, test_release_succeeds_and_reports_a_denied_wake_up, 0, 4);
    tcase_add_test(tcase, test_scan_stops_at_the_end_of_the_keyspace);
    tcase_add_test(tcase, test_acquire_proposes_a_token_above_the_counter);
    tcase_add_test(tcase, test_failed_acquire_writes_nothing);
    tcase_add_test(tcase, test_commit_rejects_only_a_token_below_the_counter);
    tcase_add_test(tcase, test_commit_requires_the_lock_and_the_epoch);
    tcase_add_test(tcase, test_recovery_never_lowers_the_high_water_mark);
    tcase_add_loop_test(tcase, test_refused_recovery_changes_nothing, 0, 2);
    tcase_add_test(tcase, test_recovery_requires_unchanged_records);
    tcase_add_test(tcase, test_marker_is_replaced_only_if_it_matches);
    tcase_add_test(tcase, test_marker_takes_its_time_from_the_server);
    return test_run_suite(suite);
}
