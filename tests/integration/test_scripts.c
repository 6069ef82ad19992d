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

START_TEST(test_extend_always_writes_and_never_shortens_the_ttl)
{
    /* A real TTL keeps falling, so make PTTL return exactly 1000 and PEXPIRE its argument. */
    char script[1024] = "local server = redis "
                        "local redis = {call = function(name, key, ttl) "
                        "if name == 'PTTL' then return 1000 end "
                        "if name == 'PEXPIRE' then return ttl end "
                        "return server.call(name, key) end} ";

    strncat(script, redlock__extend_script, sizeof script - strlen(script) - 1);
    COMMAND("SET", "lock", "ours");
    ck_assert_str_eq(COMMAND("EVAL", script, "1", "lock", "ours", "999"), "1000");
    ck_assert_str_eq(COMMAND("EVAL", script, "1", "lock", "ours", "1000"), "1000");
    ck_assert_str_eq(COMMAND("EVAL", script, "1", "lock", "ours", "1001"), "1001");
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

/* Consecutive tokens in the year 2096, which are ahead of the server's clock. */
#define F1 "4000000000000001"
#define F2 "4000000000000002"
#define F3 "4000000000000003"

#define RUN_GRANT(...)                                                                             \
    COMMAND("EVAL", redlock__fence_acquire_script, "2", "lock", "counter", "ours", HOUR_MS,        \
            __VA_ARGS__)

static const char *run_commit(const char *token)
{
    return COMMAND("EVAL", redlock__fence_commit_script, "2", "lock", "counter", "ours", token);
}

static long long read_time_us(void)
{
    long long seconds, microseconds;

    ck_assert_int_eq(sscanf(COMMAND("TIME"), "%lld %lld", &seconds, &microseconds), 2);
    return seconds * 1000000 + microseconds;
}

START_TEST(test_grant_follows_a_counter_that_is_ahead_of_the_clock)
{
    static const struct {
        const char *counter, *proposal, *reply;
    } cases[] = {{F1, F2, F2 "\n" F1 "\n"},
                 {"3999999999999999", "4000000000000000", "4000000000000000\n3999999999999999\n"},
                 {"4503599627370495", "4503599627370496", "4503599627370496\n4503599627370495\n"}};

    for (size_t i = 0; i < LENGTH(cases); i++) {
        COMMAND("FLUSHALL");
        COMMAND("SET", "counter", cases[i].counter);
        ck_assert_str_eq(RUN_GRANT(cases[i].proposal), cases[i].reply); /* exactly at the limit */
        ck_assert_str_eq(COMMAND("GET", "counter"), cases[i].proposal);
        ck_assert_str_eq(COMMAND("GET", "lock"), "ours");
        ck_assert_int_gt(read_ttl_ms("lock"), 0);
        ck_assert_int_eq(read_ttl_ms("counter"), -1);
    }
}
END_TEST

START_TEST(test_grant_follows_the_clock_if_the_counter_is_missing_or_behind)
{
    long long before_us = read_time_us(), proposal, previous;

    if (_i == 1)
        COMMAND("SET", "counter", N1);
    ck_assert_int_eq(sscanf(RUN_GRANT(F1), "%lld %lld", &proposal, &previous), 2);
    ck_assert_int_ge(proposal, before_us);
    ck_assert_int_le(proposal, read_time_us());
    ck_assert_int_eq(previous, _i == 1 ? atoll(N1) : 0);
    ck_assert_int_eq(atoll(COMMAND("GET", "counter")), proposal);
}
END_TEST

START_TEST(test_grant_compares_the_clocks)
{
    static const struct {
        long long client_offset_s;
        bool refused;
    } cases[] = {{-400, true}, {400, true}, {-200, false}, {200, false}};
    char client_us[24];

    for (size_t i = 0; i < LENGTH(cases); i++) {
        (void)snprintf(client_us, sizeof client_us, "%lld",
                       read_time_us() + cases[i].client_offset_s * 1000000);
        ck_assert_int_eq(strstr(RUN_GRANT(F1, client_us, "300000000"), "-CLOCKSKEW ") != NULL,
                         cases[i].refused);
        ck_assert_str_eq(COMMAND("DEL", "lock", "counter"), cases[i].refused ? "0" : "2");
    }
}
END_TEST

START_TEST(test_failed_grant_writes_nothing)
{
    static const char *const bad_counters[] = {F2, "", "-1", "1.5", "1e3", "0x10", "nan", " 7"};

    for (size_t i = 0; i < LENGTH(bad_counters); i++) {
        COMMAND("SET", "counter", bad_counters[i]);
        ck_assert_ptr_nonnull(strstr(RUN_GRANT(F2), "-BADCOUNTER counter is "));
        ck_assert_ptr_nonnull(strstr(RUN_GRANT(F2), i == 0 ? " days ahead" : ", not a number"));
        ck_assert_str_eq(COMMAND("GET", "counter"), bad_counters[i]);
    }
    set_wrong_type("counter");
    ck_assert(is_type_error(RUN_GRANT(F2)));

    COMMAND("SET", "counter", F1);
    ck_assert_str_eq(COMMAND("SET", "lock", "theirs", "NX"), "OK");
    ck_assert_ptr_null(RUN_GRANT(F2));
    ck_assert_str_eq(COMMAND("GET", "lock"), "theirs");
    set_wrong_type("lock");
    ck_assert_ptr_null(RUN_GRANT(F2));
    ck_assert_str_eq(COMMAND("GET", "counter"), F1);
}
END_TEST

START_TEST(test_read_only_counter_prevents_a_grant)
{
    REQUIRE_COMMAND("read-only key permissions", 0, "ACL", "SETUSER", "reader", "%R~*");
    COMMAND("SET", "counter", F1);
    ck_assert_str_eq(COMMAND("ACL", "SETUSER", "default", "resetkeys", "~lock", "%R~counter"),
                     "OK");
    ck_assert_ptr_nonnull(strstr(RUN_GRANT(F2), "NOPERM"));
    ck_assert_ptr_null(COMMAND("GET", "lock"));
    ck_assert_str_eq(COMMAND("GET", "counter"), F1);
}
END_TEST

/* The counter rises whether the lock is free (_i == 0), another owner's or ours. */
START_TEST(test_commit_never_lowers_the_counter_and_reports_the_owner)
{
    static const char *const replies[] = {"0", "-1", "1"};
    static const struct {
        const char *before, *after;
    } cases[] = {{NULL, F2}, {"9", F2}, {F1, F2}, {F2, F2}, {F3, F3}, {"text", F2}};

    if (_i > 0)
        COMMAND("SET", "lock", _i == 1 ? "theirs" : "ours");
    for (size_t i = 0; i < LENGTH(cases); i++) {
        if (cases[i].before != NULL)
            COMMAND("SET", "counter", cases[i].before);
        ck_assert_str_eq(run_commit(F2), replies[_i]);
        ck_assert_pstr_eq(COMMAND("GET", "counter"), cases[i].after);
        ck_assert_int_eq(read_ttl_ms("counter"), -1);
    }
}
END_TEST

START_TEST(test_commit_fails_on_a_key_of_the_wrong_type)
{
    COMMAND("SET", "lock", "ours");
    set_wrong_type(_i == 0 ? "lock" : "counter");
    ck_assert(is_type_error(run_commit(F2)));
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

START_TEST(test_marker_is_replaced_only_if_it_matches)
{
    char first[64], second[64];

    (void)snprintf(first, sizeof first, "%s", get_marker(RUN_MARKER("", "a")));
    ck_assert_int_eq(first[0], 'a');
    ck_assert_str_eq(get_marker(RUN_MARKER("", "b")), first);
    ck_assert_str_eq(get_marker(RUN_MARKER("a", "b")), first);
    (void)snprintf(second, sizeof second, "%s", get_marker(RUN_MARKER(first, "b")));
    ck_assert_int_eq(second[0], 'b');
    ck_assert_str_eq(get_marker(COMMAND("EVAL", redlock__marker_script, "1", "marker")), second);
    ck_assert_pstr_eq(COMMAND("GET", "marker"), second);
    ck_assert_int_eq(read_ttl_ms("marker"), -1);

    COMMAND("FLUSHALL");
    ck_assert_str_eq(get_marker(RUN_MARKER(second, "c")), "");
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
    tcase_add_test(tcase, test_extend_always_writes_and_never_shortens_the_ttl);
    tcase_add_test(tcase, test_release_reports_a_wake_up);
    tcase_add_test(tcase, test_release_of_a_permit_keeps_one_wake_up_per_permit);
    tcase_add_loop_test(tcase, test_release_succeeds_and_reports_a_denied_wake_up, 0, 4);
    tcase_add_test(tcase, test_scan_stops_at_the_end_of_the_keyspace);
    tcase_add_test(tcase, test_grant_follows_a_counter_that_is_ahead_of_the_clock);
    tcase_add_loop_test(tcase, test_grant_follows_the_clock_if_the_counter_is_missing_or_behind, 0,
                        2);
    tcase_add_test(tcase, test_grant_compares_the_clocks);
    tcase_add_test(tcase, test_failed_grant_writes_nothing);
    tcase_add_test(tcase, test_read_only_counter_prevents_a_grant);
    tcase_add_loop_test(tcase, test_commit_never_lowers_the_counter_and_reports_the_owner, 0, 3);
    tcase_add_loop_test(tcase, test_commit_fails_on_a_key_of_the_wrong_type, 0, 2);
    tcase_add_test(tcase, test_marker_is_replaced_only_if_it_matches);
    tcase_add_test(tcase, test_marker_takes_its_time_from_the_server);
    return test_run_suite(suite);
}
