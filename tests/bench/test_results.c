/*
 * Tests the benchmark's medians and thresholds.
 */
#include "bench/results.h"
#include "support.h"

static json_t *results;

static void set_up(void)
{
    results = json_array();
}

static void tear_down(void)
{
    json_decref(results);
}

static double field_of(size_t metric, const char *name)
{
    return json_number_value(json_object_get(json_array_get(results, metric), name));
}

START_TEST(test_ratios_are_taken_within_each_round)
{
    results_add(results, "a", (struct sample){"time", 10, .baseline = 1});
    results_add(results, "a", (struct sample){"time", 20, .baseline = 40});
    results_add(results, "a", (struct sample){"time", 30, .baseline = 10});
    ck_assert_double_eq(field_of(0, "value"), 20);
    ck_assert_double_eq(field_of(0, "baseline"), 10);
    ck_assert_double_eq(field_of(0, "ratio"), 3);
    ck_assert_double_eq(field_of(0, "ratio_min"), 0.5);
    ck_assert_double_eq(field_of(0, "ratio_max"), 10);
}
END_TEST

START_TEST(test_samples_are_grouped_by_workload_and_metric)
{
    results_add(results, "a", (struct sample){"time", .value = 1});
    results_add(results, "b", (struct sample){"time", .value = 7});
    results_add(results, "a", (struct sample){"size", .value = 9});
    results_add(results, "a", (struct sample){"time", .value = 2});
    ck_assert_uint_eq(json_array_size(results), 3);
    ck_assert_double_eq(field_of(0, "value"), 1.5);
    ck_assert_ptr_null(json_object_get(json_array_get(results, 0), "ratio"));
}
END_TEST

START_TEST(test_thresholds_apply_to_the_median_ratio)
{
    results_add(results, "a", (struct sample){"time", 2, 1, .at_most = 2});
    results_add(results, "a", (struct sample){"rate", 2, 1, .at_least = 2});
    ck_assert(!results_miss_threshold(results));
    results_add(results, "a", (struct sample){"time", 9, 1, .at_most = 2});
    ck_assert(results_miss_threshold(results));
    results_add(results, "a", (struct sample){"time", 1, 1, .at_most = 2});
    ck_assert(!results_miss_threshold(results));
    results_add(results, "a", (struct sample){"rate", 1, 1, .at_least = 2});
    ck_assert(results_miss_threshold(results));
}
END_TEST

START_TEST(test_a_limit_applies_to_the_median_value)
{
    results_add(results, "a", (struct sample){"commands", 32, .limit = 32});
    ck_assert(results_have_threshold(results) && !results_miss_threshold(results));
    results_add(results, "a", (struct sample){"commands", 90, .limit = 32});
    ck_assert(results_miss_threshold(results));
    results_add(results, "a", (struct sample){"commands", 1, .limit = 32});
    ck_assert(!results_miss_threshold(results));
}
END_TEST

START_TEST(test_a_threshold_can_be_zero)
{
    results_add(results, "a", (struct sample){"commands", 0, .must_be_zero = true});
    ck_assert(results_have_threshold(results) && !results_miss_threshold(results));
    results_add(results, "a", (struct sample){"bytes", 0.1, .must_be_zero = true});
    ck_assert(results_miss_threshold(results));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("results");
    TCase *tcase = tcase_create("results");

    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_test(tcase, test_ratios_are_taken_within_each_round);
    tcase_add_test(tcase, test_samples_are_grouped_by_workload_and_metric);
    tcase_add_test(tcase, test_thresholds_apply_to_the_median_ratio);
    tcase_add_test(tcase, test_a_limit_applies_to_the_median_value);
    tcase_add_test(tcase, test_a_threshold_can_be_zero);
    suite_add_tcase(suite, tcase);
    return test_run_suite(suite);
}
