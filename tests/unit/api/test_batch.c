/*
 * Tests of the queueing delay estimate that controls adaptive batching.
 */
#include "api/batch.h"

#include <check.h>
#include <stdlib.h>

#include "support.h"

#define US INT64_C(1000)
#define SECOND (1000000 * US)

static struct redlock__latency latency;
static int64_t now_ns;

static void setup(void)
{
    latency = (struct redlock__latency){0};
    now_ns = 1000 * SECOND;
}

static void record_samples(int64_t sample_ns, int times)
{
    for (int i = 0; i < times; i++)
        redlock__latency_record(&latency, sample_ns, now_ns += sample_ns);
}

START_TEST(test_steady_latency_is_not_queueing_delay)
{
    static const int64_t distances[] = {50 * US, 300 * US, 9000 * US, 50000 * US};

    for (int i = 0; i < 1000; i++)
        record_samples(distances[_i] + i % 5 * distances[_i] / 10, 1);
    ck_assert_int_eq(latency.delay_ns, 0);
}
END_TEST

START_TEST(test_latency_above_the_minimum_is_queueing_delay)
{
    record_samples(100 * US, 10);
    ck_assert_int_eq(latency.delay_ns, 0);
    record_samples(400 * US, 50);
    ck_assert_int_gt(latency.delay_ns, 290 * US);
    ck_assert_int_le(latency.delay_ns, 300 * US);
    record_samples(110 * US, 50);
    ck_assert_int_eq(latency.delay_ns, 0);
}
END_TEST

/* Otherwise a lasting rise in network latency would look like CPU load forever. */
START_TEST(test_minimum_expires_after_two_periods)
{
    record_samples(100 * US, 10);
    now_ns += 11 * SECOND;
    record_samples(400 * US, 50);
    ck_assert_int_gt(latency.delay_ns, 0);
    now_ns += 11 * SECOND;
    record_samples(400 * US, 50);
    ck_assert_int_eq(latency.delay_ns, 0);
}
END_TEST

START_TEST(test_very_slow_rounds_are_ignored)
{
    record_samples(100 * US, 10);
    record_samples(500000 * US, 100);
    ck_assert_int_eq(latency.delay_ns, 0);
}
END_TEST

START_TEST(test_delay_returns_several_samples_after_a_reset)
{
    record_samples(100 * US, 10);
    record_samples(250 * US, 50);
    ck_assert_int_gt(latency.delay_ns, 0);
    redlock__latency_reset(&latency);
    ck_assert_int_eq(latency.delay_ns, 0);
    record_samples(250 * US, 2);
    ck_assert_int_eq(latency.delay_ns, 0);
    record_samples(250 * US, 8);
    ck_assert_int_gt(latency.delay_ns, 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("batch");
    TCase *tcase = test_add_case(suite, "batch", setup, NULL);

    tcase_add_loop_test(tcase, test_steady_latency_is_not_queueing_delay, 0, 4);
    tcase_add_test(tcase, test_latency_above_the_minimum_is_queueing_delay);
    tcase_add_test(tcase, test_minimum_expires_after_two_periods);
    tcase_add_test(tcase, test_very_slow_rounds_are_ignored);
    tcase_add_test(tcase, test_delay_returns_several_samples_after_a_reset);
    return test_run_suite(suite);
}
