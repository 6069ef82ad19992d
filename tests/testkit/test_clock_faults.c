/*
 * Tests of the server fixture itself: clock jumps and rates, persistence and replication.
 *
 * Each reading of a server's clock is bracketed by two readings of the real clock, so the bounds
 * hold under any load. Exact boundaries are tested with the server's clock stopped.
 */
#include <check.h>
#include <dlfcn.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "servers.h"
#include "support.h"
#include "testkit/faketime/clock_plan.h"
#include "testkit/paths.h"

enum {
    FAST_PPM = 500000,
    SLOW_PPM = -500000,
    TICK_US = 1000 /* maximum error of two readings, as Valkey 9.1 extrapolates for this long */
};

/* ---- helpers ------------------------------------------------------------ */

static void set_key(int i, const char *ttl_ms)
{
    ck_assert_str_eq(servers_command(i, "SET", "key", "value", "PX", ttl_ms, NULL), "OK");
}

static int has_key(int i)
{
    return strcmp(servers_command(i, "EXISTS", "key", NULL), "1") == 0;
}

static long pttl(int i)
{
    return strtol(servers_command(i, "PTTL", "key", NULL), NULL, 10);
}

static void await_ms(int64_t ms)
{
    int64_t until_ms = servers_now_ms() + ms;

    AWAIT(servers_now_ms() >= until_ms);
}

static int64_t real_us(void)
{
    return clock_real_ns(CLOCK_MONOTONIC) / 1000;
}

/* A TIME reply, with the real time before the request and after the reply. */
struct reading {
    int64_t before_us, shown_us, after_us;
};

static struct reading read_time(int i)
{
    struct reading reading = {.before_us = real_us()};
    const char *text = servers_command(i, "TIME", NULL);

    ck_assert_int_eq(sscanf(text, "%" SCNd64 "\n", &reading.shown_us), 1);
    reading.shown_us = reading.shown_us * 1000000 + strtoll(strchr(text, '\n'), NULL, 10);
    reading.after_us = real_us();
    return reading;
}

static int64_t shown_between(const struct reading *from, const struct reading *to)
{
    return to->shown_us - from->shown_us;
}

static int64_t min_elapsed_us(const struct reading *from, const struct reading *to)
{
    return to->before_us - from->after_us;
}

static int64_t max_elapsed_us(const struct reading *from, const struct reading *to)
{
    return to->after_us - from->before_us;
}

static int64_t apply_rate(int64_t us, int64_t ppm)
{
    return us + us * ppm / 1000000;
}

/* ---- clocks --------------------------------------------------------------- */

static void start_one(void)
{
    servers_start_with_clocks(1);
}

START_TEST(test_clock_starts_at_the_real_time)
{
    int64_t before_us = clock_real_ns(CLOCK_REALTIME) / 1000, after_us;
    struct reading now = read_time(0);

    after_us = clock_real_ns(CLOCK_REALTIME) / 1000;
    /* The plan's origin comes from two clock readings. A delay between them causes an offset. */
    ck_assert_int_gt(now.shown_us, before_us - 1000000);
    ck_assert_int_lt(now.shown_us, after_us + 1000000);
}
END_TEST

START_TEST(test_step_forward_expires_at_once)
{
    set_key(0, "10000");
    ck_assert(has_key(0));
    servers_clock_step(0, 30000);
    ck_assert(!has_key(0));
    ck_assert_int_eq(pttl(0), -2);
}
END_TEST

START_TEST(test_step_back_increases_the_ttl)
{
    int64_t before_ms = servers_now_ms(), passed_ms;
    long before, after;

    set_key(0, "60000");
    before = pttl(0);
    servers_clock_step(0, -20000);
    after = pttl(0);
    passed_ms = servers_now_ms() - before_ms + 1;
    ck_assert_int_le(after - before, 20000);
    ck_assert_int_ge(after - before, 20000 - passed_ms);
}
END_TEST

START_TEST(test_expiry_boundary_on_a_stopped_clock)
{
    struct reading from, to;

    servers_clock_rate(0, CLOCK_STOPPED_PPM);
    set_key(0, "1000");
    from = read_time(0);
    ck_assert_int_eq(pttl(0), 1000);
    await_ms(50);
    to = read_time(0);
    ck_assert_int_eq(from.shown_us / 1000, to.shown_us / 1000);
    ck_assert_int_eq(pttl(0), 1000);
    servers_clock_step(0, 999);
    ck_assert_int_eq(pttl(0), 1);
    ck_assert(has_key(0));
    /* At exactly its TTL, Redis 8 may already have deleted the key. lock/validity.h allows for
     * that. */
    servers_clock_step(0, 2);
    ck_assert(!has_key(0));
}
END_TEST

START_TEST(test_fast_and_slow_clocks)
{
    int64_t ppm = _i == 0 ? FAST_PPM : SLOW_PPM;
    struct reading from, to;

    servers_clock_rate(0, ppm);
    from = read_time(0);
    await_ms(300);
    to = read_time(0);
    ck_assert_int_ge(shown_between(&from, &to),
                     apply_rate(min_elapsed_us(&from, &to), ppm) - TICK_US);
    ck_assert_int_le(shown_between(&from, &to),
                     apply_rate(max_elapsed_us(&from, &to), ppm) + TICK_US);
}
END_TEST

/* A rate that was applied retroactively would appear as a jump of 50 to 100 ms. */
START_TEST(test_rate_changes_without_a_jump)
{
    static const int64_t rates_ppm[] = {FAST_PPM, SLOW_PPM, FAST_PPM, CLOCK_STOPPED_PPM, 0};

    for (size_t i = 0; i < sizeof rates_ppm / sizeof rates_ppm[0]; i++) {
        struct reading from, to;

        await_ms(100);
        from = read_time(0);
        servers_clock_rate(0, rates_ppm[i]);
        to = read_time(0);
        ck_assert_int_ge(shown_between(&from, &to), -TICK_US);
        ck_assert_int_le(shown_between(&from, &to),
                         apply_rate(max_elapsed_us(&from, &to), FAST_PPM) + TICK_US);
    }
}
END_TEST

START_TEST(test_clock_outlives_its_server)
{
    struct reading from = read_time(0), to;

    servers_clock_step(0, 3600 * 1000);
    servers_kill(0);
    servers_clock_step(0, 3600 * 1000);
    servers_restart(0);
    to = read_time(0);
    ck_assert_int_ge(shown_between(&from, &to),
                     INT64_C(7200000000) + min_elapsed_us(&from, &to) - TICK_US);
    ck_assert_int_le(shown_between(&from, &to),
                     INT64_C(7200000000) + max_elapsed_us(&from, &to) + TICK_US);
}
END_TEST

START_TEST(test_clocks_are_independent)
{
    servers_start_with_clocks(2);
    set_key(0, "10000");
    set_key(1, "10000");
    servers_clock_rate(0, CLOCK_STOPPED_PPM);
    servers_clock_rate(1, CLOCK_STOPPED_PPM);
    servers_clock_step(1, 10001);
    ck_assert(has_key(0));
    ck_assert(!has_key(1));
}
END_TEST

/* ---- the preload library ------------------------------------------------- */

typedef int clock_function(clockid_t clock, struct timespec *now);

static int64_t shown_ns(clock_function *get, clockid_t clock)
{
    struct timespec now;

    ck_assert_int_eq(get(clock, &now), 0);
    ck_assert_int_ge(now.tv_nsec, 0);
    ck_assert_int_lt(now.tv_nsec, CLOCK_NS_PER_S);
    return now.tv_sec * CLOCK_NS_PER_S + now.tv_nsec;
}

static void assert_offset(clock_function *get, clockid_t clock, int64_t offset_ns)
{
    int64_t before_ns = clock_real_ns(clock), ns = shown_ns(get, clock);

    ck_assert_int_ge(ns, before_ns + offset_ns);
    ck_assert_int_le(ns, clock_real_ns(clock) + offset_ns);
}

/* Calls the preload library directly, because servers do not report these clocks. */
START_TEST(test_other_clocks_have_offsets)
{
    static const char path[] = "clock_faults.plan";
    struct clock_plan *plan;
    clock_function *get;
    char preload[4096];
    void *library;

    (void)unlink(path);
    plan = clock_plan_create(path);
    ck_assert_ptr_nonnull(plan);
    ck_assert_ptr_null(clock_plan_create(path));
    ck_assert_int_eq(setenv(CLOCK_PLAN_VARIABLE, path, 1), 0);
    ck_assert(paths_preload(preload, sizeof preload));
    library = dlopen(preload, RTLD_NOW | RTLD_LOCAL);
    ck_assert_msg(library != NULL, "%s", dlerror());
    *(void **)&get = dlsym(library, "clock_gettime");
    ck_assert(get != NULL);

    assert_offset(get, CLOCK_MONOTONIC, 0);
    assert_offset(get, CLOCK_BOOTTIME, 0);
    clock_plan_offsets(plan, 5 * CLOCK_NS_PER_S, 3600 * CLOCK_NS_PER_S);
    assert_offset(get, CLOCK_MONOTONIC, 5 * CLOCK_NS_PER_S);
    assert_offset(get, CLOCK_BOOTTIME, 3600 * CLOCK_NS_PER_S);
    assert_offset(get, CLOCK_MONOTONIC_RAW, 0);

    clock_plan_rate(plan, CLOCK_STOPPED_PPM);
    ck_assert_int_eq(shown_ns(get, CLOCK_REALTIME), clock_plan_now(plan));
    ck_assert_int_eq(shown_ns(get, CLOCK_REALTIME_COARSE), clock_plan_now(plan));
    clock_plan_step(plan, -clock_plan_now(plan) - 1);
    ck_assert_int_eq(shown_ns(get, CLOCK_REALTIME), -1); /* before 1970 */

    ck_assert_int_eq(unsetenv(CLOCK_PLAN_VARIABLE), 0);
    ck_assert_int_eq(dlclose(library), 0);
    clock_plan_close(plan);
    ck_assert_int_eq(unlink(path), 0);
}
END_TEST

/* ---- persistence and replication ----------------------------------------- */

START_TEST(test_durable_servers_keep_data_until_erased)
{
    servers_start_durable(2);
    /* Killing a process does not test fsync, because the page cache survives. */
    ck_assert_str_eq(servers_command(0, "CONFIG", "GET", "appendfsync", NULL),
                     "appendfsync\nalways\n");
    set_key(0, "600000");
    set_key(1, "600000");
    servers_kill(0);
    servers_kill(1);
    servers_erase_data(1);
    servers_restart(0);
    servers_restart(1);
    ck_assert(has_key(0));
    ck_assert(!has_key(1));
    set_key(1, "600000"); /* the erased server is still durable */
    servers_kill(1);
    servers_restart(1);
    ck_assert(has_key(1));
}
END_TEST

START_TEST(test_plain_servers_keep_nothing)
{
    servers_start(1);
    set_key(0, "600000");
    servers_kill(0);
    servers_restart(0);
    ck_assert(!has_key(0));
}
END_TEST

static void (*const start_two[])(int) = {servers_start, servers_start_durable};

START_TEST(test_promoted_replicas_have_the_key)
{
    start_two[_i](2);
    set_key(0, "600000");
    ck_assert(!has_key(1));
    servers_replicate(1, 0);
    ck_assert(has_key(1));
    ck_assert_str_eq(servers_command(0, "SET", "later", "value", NULL), "OK");
    AWAIT(strcmp(servers_command(1, "EXISTS", "later", NULL), "1") == 0);
    ck_assert(strncmp(servers_command(1, "DEL", "key", NULL), "-READONLY", 9) == 0);
    servers_kill(0);
    servers_promote(1);
    ck_assert(has_key(1));
    ck_assert_str_eq(servers_command(1, "DEL", "key", NULL), "1");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("clock_faults");
    TCase *clocks = test_add_case(suite, "clocks", start_one, servers_stop);
    TCase *library = test_add_case(suite, "library", NULL, NULL);
    TCase *persistence = test_add_case(suite, "persistence", NULL, servers_stop);

    tcase_add_test(clocks, test_clock_starts_at_the_real_time);
    tcase_add_test(clocks, test_step_forward_expires_at_once);
    tcase_add_test(clocks, test_step_back_increases_the_ttl);
    tcase_add_test(clocks, test_expiry_boundary_on_a_stopped_clock);
    tcase_add_loop_test(clocks, test_fast_and_slow_clocks, 0, 2);
    tcase_add_test(clocks, test_rate_changes_without_a_jump);
    tcase_add_test(clocks, test_clock_outlives_its_server);
    tcase_add_test(clocks, test_clocks_are_independent);
    tcase_add_test(library, test_other_clocks_have_offsets);
    tcase_add_test(persistence, test_durable_servers_keep_data_until_erased);
    tcase_add_test(persistence, test_plain_servers_keep_nothing);
    tcase_add_loop_test(persistence, test_promoted_replicas_have_the_key, 0, 2);
    return test_run_suite(suite);
}
