/*
 * Tests drift and jump measurement against a simulated server clock. Every measured interval must
 * contain the true value and be no wider than network delay and rounding require.
 */
#include "eligibility/drift.h"

#include <check.h>
#include <stdio.h>
#include <stdlib.h>

#include "lock/validity.h"
#include "support.h"

#define MS(n) ((n)*REDLOCK__MS)

static struct redlock__drift drift;

/* The server clock. At local time t, it shows server_ns + (1 + ppm / 10^6) * (t - since_ns). */
static struct {
    int64_t server_ns, since_ns;
    double ppm;
} server;

static int64_t now;

static void setup_with_drift(double ppm)
{
    redlock__drift_reset(&drift);
    now = MS(5000000);
    server.server_ns = INT64_C(1795988578600219123);
    server.since_ns = now;
    server.ppm = ppm;
}

static void setup(void)
{
    setup_with_drift(0);
}

/* Return the server time at at_ns. The reference point moves, to keep rounding errors small. */
static int64_t read_server_us(int64_t at_ns)
{
    int64_t elapsed_ns = at_ns - server.since_ns;
    server.server_ns += elapsed_ns + (int64_t)((double)elapsed_ns * server.ppm / 1e6);
    server.since_ns = at_ns;
    return server.server_ns / 1000;
}

/* Take a sample with the given request and reply delays. Return true if it shows a jump. */
static bool take_sample(int64_t out_ns, int64_t back_ns)
{
    struct redlock__clock_sample taken = {.sent_ns = now,
                                          .server_us = read_server_us(now + out_ns)};
    now += out_ns + back_ns;
    taken.read_ns = now;
    return redlock__drift_add_sample(&drift, &taken);
}

static int64_t true_offset_ns(void)
{
    return server.server_ns - server.since_ns;
}

static void assert_offset(int64_t width_ns)
{
    ck_assert_int_le(drift.last.min_ns, true_offset_ns());
    ck_assert_int_ge(drift.last.max_ns, true_offset_ns());
    ck_assert_int_eq(drift.last.max_ns - drift.last.min_ns, width_ns + 1000);
}

/* ---- offset and jumps --------------------------------------------------- */

START_TEST(test_offset_interval_is_as_wide_as_the_round_trip)
{
    ck_assert(!take_sample(MS(1), MS(2)));
    assert_offset(MS(3));
    ck_assert_uint_eq(drift.samples, 1);
    now += MS(1000);
    ck_assert(!take_sample(0, 0));
    assert_offset(0);
    ck_assert_uint_eq(drift.samples, 2);
    ck_assert_int_eq(drift.jump_detected_ns, 0);
    ck_assert_uint_eq(redlock__drift_proven_ppm(&drift), 0);
}
END_TEST

static void assert_jump(int64_t true_ns, int64_t width_ns)
{
    ck_assert_int_le(drift.jump_min_ns, true_ns);
    ck_assert_int_ge(drift.jump_max_ns, true_ns);
    ck_assert_int_eq(drift.jump_max_ns - drift.jump_min_ns, width_ns + 2000);
    ck_assert_int_eq(drift.jump_detected_ns, now);
}

START_TEST(test_jump_is_detected_with_its_size)
{
    static const int64_t jumps_ms[] = {30000, -30000, 150, -150, 86400000, -86400000};
    take_sample(MS(1), MS(1));
    now += MS(1000);
    server.server_ns += MS(jumps_ms[_i]);
    ck_assert(take_sample(MS(2), MS(3)));
    assert_jump(MS(jumps_ms[_i]), MS(7));
    int64_t detected = drift.jump_detected_ns;
    now += MS(1000);
    ck_assert(!take_sample(MS(1), MS(1))); /* the jump is reported once and stays recorded */
    ck_assert_int_eq(drift.jump_detected_ns, detected);
}
END_TEST

START_TEST(test_change_within_max_slew_is_not_a_jump)
{
    take_sample(0, 0);
    now += MS(1000);
    server.server_ns += _i == 0 ? MS(100) : -MS(100);
    ck_assert(!take_sample(0, 0));
    now += MS(1000);
    server.server_ns += _i == 0 ? MS(100) + 2000 : -MS(100) - 2000;
    ck_assert(take_sample(0, 0));
}
END_TEST

START_TEST(test_change_within_network_delay_is_not_a_jump)
{
    take_sample(MS(1), MS(1));
    now += MS(10);
    server.server_ns += MS(30);
    ck_assert(!take_sample(MS(0), MS(40)));
    now += MS(10);
    ck_assert(!take_sample(MS(0), MS(1)));
}
END_TEST

START_TEST(test_jump_restarts_the_drift_estimate)
{
    setup_with_drift(20000);
    for (int i = 0; i < 15; i++, now += MS(1000))
        ck_assert(!take_sample(MS(1), MS(1)));
    ck_assert(drift.has_rate);
    server.server_ns += MS(30000);
    ck_assert(take_sample(MS(1), MS(1)));
    ck_assert(!drift.has_rate);
    ck_assert_uint_eq(redlock__drift_proven_ppm(&drift), 0);
    for (int i = 0; i < 12; i++) {
        now += MS(1000);
        ck_assert(!take_sample(MS(1), MS(1)));
    }
    ck_assert(drift.has_rate);
    ck_assert_int_le(drift.slowest_ppm, 20000);
    ck_assert_int_ge(drift.fastest_ppm, 20000);
    ck_assert_int_gt(drift.slowest_ppm, 19000);
}
END_TEST

START_TEST(test_reset_discards_all_measurements)
{
    static const struct redlock__drift none;
    for (int i = 0; i < 15; i++, now += MS(1000))
        take_sample(0, 0);
    server.server_ns += MS(30000);
    take_sample(0, 0);
    redlock__drift_reset(&drift);
    ck_assert_mem_eq(&drift, &none, sizeof(drift));
    server.server_ns -= MS(100000);
    ck_assert(!take_sample(0, 0)); /* a first sample is never a jump */
}
END_TEST

START_TEST(test_jump_is_detected_after_any_number_of_samples)
{
    take_sample(0, 0);
    drift.samples = UINT32_MAX;
    take_sample(0, 0);
    server.server_ns += MS(30000);
    ck_assert(take_sample(0, 0));
}
END_TEST

/* ---- drift -------------------------------------------------------------- */

static const double rates[] = {0, 5000, -5000, 20000, -20000, 50000, -50000, 90000, -90000};

/* Return the widest acceptable drift interval for one window with round trips of 4 ms. */
static double widest_ppm(double ppm)
{
    double over_ns = (double)MS(REDLOCK__DRIFT_WINDOW_MS);
    double hidden = 2 * ((double)MS(4) + 1000) / over_ns * 1e6;
    return hidden + (ppm < 0 ? -ppm : ppm) * 2 * (double)MS(4) / over_ns * 1.01 + 4 + hidden / 100;
}

START_TEST(test_drift_is_measured_after_one_window)
{
    setup_with_drift(rates[_i]);
    for (int64_t elapsed_ns = 0; elapsed_ns <= MS(60000); elapsed_ns += MS(500)) {
        ck_assert(!take_sample(MS(1), MS(3)));
        now += MS(496);
        ck_assert_int_eq(drift.has_rate, elapsed_ns >= MS(REDLOCK__DRIFT_WINDOW_MS + 500));
        if (!drift.has_rate) {
            ck_assert_uint_eq(redlock__drift_proven_ppm(&drift), 0);
            continue;
        }
        ck_assert_double_le((double)drift.slowest_ppm, rates[_i]);
        ck_assert_double_ge((double)drift.fastest_ppm, rates[_i]);
        ck_assert_double_le((double)(drift.fastest_ppm - drift.slowest_ppm), widest_ppm(rates[_i]));
        ck_assert_uint_eq(redlock__drift_proven_ppm(&drift),
                          rates[_i] > 0 ? (uint32_t)drift.slowest_ppm : 0);
    }
}
END_TEST

START_TEST(test_only_a_fast_clock_has_proven_drift)
{
    for (int ppm = -1; ppm <= 1; ppm++) {
        struct redlock__drift measured = {.has_rate = true, .slowest_ppm = ppm};

        ck_assert_uint_eq(redlock__drift_proven_ppm(&measured), ppm == 1 ? 1 : 0);
    }
}
END_TEST

START_TEST(test_longer_window_narrows_the_estimate)
{
    int32_t first = 0;
    setup_with_drift(5000);
    for (int i = 0; i < 20; i++, now += MS(1000)) {
        take_sample(MS(5), MS(5));
        if (first == 0 && drift.has_rate)
            first = drift.fastest_ppm - drift.slowest_ppm;
    }
    ck_assert_int_gt(first, 0);
    ck_assert_int_lt(drift.fastest_ppm - drift.slowest_ppm, first * 6 / 10);
}
END_TEST

START_TEST(test_old_drift_expires_after_two_windows)
{
    setup_with_drift(50000);
    for (int i = 0; i < 30; i++, now += MS(1000))
        take_sample(0, 0);
    ck_assert_uint_gt(redlock__drift_proven_ppm(&drift), 49000);
    server.ppm = 0;
    for (int i = 0; i < 23; i++, now += MS(1000))
        take_sample(0, 0);
    ck_assert_uint_eq(redlock__drift_proven_ppm(&drift), 0);
    ck_assert_int_le(drift.fastest_ppm, 1);
}
END_TEST

/* The whole delay is in one direction, and that direction keeps changing. */
START_TEST(test_asymmetric_delay_is_not_drift)
{
    static const int64_t delays_ms[] = {1, 20, 300, 900};
    int64_t delay = MS(delays_ms[_i]);
    for (int k = 0; k < 200; k++) {
        bool slow_request = k % 2 == 0 ? k % 3 != 0 : k >= 100;
        ck_assert(!take_sample(slow_request ? delay : 0, slow_request ? 0 : delay));
        ck_assert_uint_eq(redlock__drift_proven_ppm(&drift), 0);
        if (drift.has_rate) {
            ck_assert_int_le(drift.slowest_ppm, 0);
            ck_assert_int_ge(drift.fastest_ppm, 0);
        }
        now += MS(1000);
    }
    ck_assert(drift.has_rate);
}
END_TEST

START_TEST(test_extreme_times_do_not_overflow)
{
    static const struct redlock__clock_sample samples[] = {
        {.server_us = 0, .sent_ns = 0, .read_ns = INT64_C(1) << 60},
        {.server_us = INT64_C(8000000000999999),
         .sent_ns = INT64_C(1) << 60,
         .read_ns = (INT64_C(1) << 60) + 1},
        {.server_us = 0, .sent_ns = (INT64_C(1) << 60) + 1, .read_ns = (INT64_C(1) << 60) + 2},
        {.server_us = 1, .sent_ns = (INT64_C(1) << 60) + 2, .read_ns = (INT64_C(1) << 60) + 2},
    };
    ck_assert(!redlock__drift_add_sample(&drift, &samples[0]));
    ck_assert(redlock__drift_add_sample(&drift, &samples[1]));
    ck_assert_int_gt(drift.jump_min_ns, 0);
    ck_assert(redlock__drift_add_sample(&drift, &samples[2]));
    ck_assert_int_lt(drift.jump_max_ns, 0);
    ck_assert(!redlock__drift_add_sample(&drift, &samples[3]));
}
END_TEST

/* ---- random delays ------------------------------------------------------ */

static uint64_t state;

static int64_t random_below(int64_t below)
{
    state = state * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
    return (int64_t)((state >> 33) % (uint64_t)below);
}

static int64_t random_delay_ns(void)
{
    return random_below(8) == 0 ? random_below(MS(800)) : random_below(MS(2));
}

START_TEST(test_bounds_hold_under_random_delays)
{
    int estimates = 0;
    state = (uint64_t)_i;
    setup_with_drift((double)(random_below(180001) - 90000));
    for (int k = 0; k < 400; k++) {
        bool jumped = random_below(40) == 0;
        int64_t jump_ns = (random_below(2) == 0 ? 1 : -1) * (MS(3000) + random_below(MS(60000)));
        int64_t before = true_offset_ns();
        if (jumped)
            server.server_ns += jump_ns;
        bool detected = take_sample(random_delay_ns(), random_delay_ns());
        assert_offset(drift.last.read_ns - drift.last.sent_ns);
        if (!jumped)
            ck_assert_msg(k == 0 || !detected, "seed %d: rate %g reported as a jump", _i,
                          server.ppm);
        if (detected) {
            ck_assert_int_le(drift.jump_min_ns, true_offset_ns() - before);
            ck_assert_int_ge(drift.jump_max_ns, true_offset_ns() - before);
            ck_assert((jump_ns > 0) == (drift.jump_min_ns > 0));
        }
        if (drift.has_rate && !jumped) {
            estimates++;
            ck_assert_msg((double)drift.slowest_ppm <= server.ppm + 1 &&
                              (double)drift.fastest_ppm >= server.ppm - 1,
                          "seed %d: %d .. %d, but %g", _i, drift.slowest_ppm, drift.fastest_ppm,
                          server.ppm);
        }
        if (jumped && !detected) /* a long gap hid the jump, which would distort the drift */
            redlock__drift_reset(&drift);
        now += random_below(5) == 0 ? random_below(MS(20000)) : random_below(MS(1500));
    }
    ck_assert_int_gt(estimates, 20);
}
END_TEST

#define LENGTH(array) ((int)(sizeof(array) / sizeof(array)[0]))

int main(void)
{
    Suite *suite = suite_create("drift");
    TCase *t = test_add_case(suite, "drift", setup, NULL);
    tcase_add_test(t, test_offset_interval_is_as_wide_as_the_round_trip);
    tcase_add_loop_test(t, test_jump_is_detected_with_its_size, 0, 6);
    tcase_add_loop_test(t, test_change_within_max_slew_is_not_a_jump, 0, 2);
    tcase_add_test(t, test_change_within_network_delay_is_not_a_jump);
    tcase_add_test(t, test_jump_restarts_the_drift_estimate);
    tcase_add_test(t, test_reset_discards_all_measurements);
    tcase_add_test(t, test_jump_is_detected_after_any_number_of_samples);
    tcase_add_loop_test(t, test_drift_is_measured_after_one_window, 0, LENGTH(rates));
    tcase_add_test(t, test_only_a_fast_clock_has_proven_drift);
    tcase_add_test(t, test_longer_window_narrows_the_estimate);
    tcase_add_test(t, test_old_drift_expires_after_two_windows);
    tcase_add_loop_test(t, test_asymmetric_delay_is_not_drift, 0, 4);
    tcase_add_test(t, test_extreme_times_do_not_overflow);
    tcase_add_loop_test(t, test_bounds_hold_under_random_delays, 1, 101);

    return test_run_suite(suite);
}
