/* Tests of the comparison's plan and matrix, without servers. check_compare.py runs real cells. */
#include <stdlib.h>
#include <string.h>

#include "chaos/compare/matrix.h"
#include "chaos/compare/plan.h"
#include "chaos/report/document.h"
#include "chaos/scenario/scenario.h"
#include "support.h"

static json_t *plan, *report;

struct outcome {
    const char *verdict;
    double quarantine_ms, locks_lost, stale_writes, outage_ms;
    bool still_down;
};

static void setup(void)
{
    plan = NULL;
    report = json_pack("{s:[]}", "runs");
}

static void teardown(void)
{
    json_decref(plan);
    json_decref(report);
}

static void add_run(const char *name, struct outcome outcome)
{
    json_t *run = doc_append(json_object_get(report, "runs"), json_object());

    doc_set(run, "scenario", json_string(name));
    doc_set(run, "verdict", json_string(outcome.verdict != NULL ? outcome.verdict : "pass"));
    doc_set(run, "settings", json_pack("{s:f}", "quarantine_ms", outcome.quarantine_ms));
    doc_set(run, "metrics",
            json_pack("{s:f, s:f}", "mutex.locks_lost", outcome.locks_lost, "writes.stale_accepted",
                      outcome.stale_writes));
    doc_set(run, "phase_metrics",
            json_pack("{s:{s:f}, s:{s:i}}", "fault", "probe.outage_ms", outcome.outage_ms,
                      "settled", "probe.availability", !outcome.still_down));
}

/* Build a matrix of the fault restart-1 on two deployments. */
static void compare(char *first, char *second)
{
    plan = plan_load((char *[]){"restart-1", first, second}, 3, false);
    ck_assert_ptr_nonnull(plan);
    matrix_add(report, plan);
}

static const json_t *get_cell(const char *column)
{
    const json_t *rows = json_object_get(json_object_get(report, "comparison"), "faults");

    return json_object_get(json_object_get(json_array_get(rows, 0), "cells"), column);
}

static bool concludes(const char *text)
{
    char *all = json_dumps(json_object_get(json_object_get(report, "comparison"), "conclusion"), 0);
    bool found = strstr(all, text) != NULL;

    free(all);
    return found;
}

static void assert_valid(const json_t *document)
{
    char error[SCENARIO_ERROR_SIZE] = "";
    char *text = json_dumps(document, 0);
    struct scenario *scenario = scenario_parse("cell", text, strlen(text), NULL, error);

    ck_assert_msg(scenario != NULL, "%s: %s", doc_get_text(document, "name"), error);
    ck_assert_str_eq(scenario->skip_reason, "");
    scenario_free(scenario);
    free(text);
}

START_TEST(every_cell_is_a_valid_scenario_with_the_settings_of_its_column)
{
    plan = plan_load(NULL, 0, false);
    ck_assert_ptr_nonnull(plan);

    const json_t *faults = json_object_get(plan, "faults");
    const json_t *deployments = json_object_get(plan, "deployments");
    for (size_t i = 0; i < json_array_size(deployments); i++) {
        const json_t *deployment = json_array_get(deployments, i);
        json_t *first = plan_build_scenario(plan, json_array_get(faults, 0), deployment, 3000);

        for (size_t k = 0; k < json_array_size(faults); k++) {
            json_t *cell = plan_build_scenario(plan, json_array_get(faults, k), deployment, 3000);

            assert_valid(cell);
            ck_assert(json_equal(json_object_get(cell, "lock"), json_object_get(first, "lock")));
            ck_assert(
                json_equal(json_object_get(cell, "topology"), json_object_get(first, "topology")));
            json_decref(cell);
        }
        json_decref(first);
    }
}
END_TEST

START_TEST(quick_selects_a_subset_of_the_faults)
{
    plan = plan_load(NULL, 0, true);
    ck_assert_ptr_nonnull(plan_find(json_object_get(plan, "faults"), "restart-split"));
    ck_assert_ptr_null(plan_find(json_object_get(plan, "faults"), "crash-3"));
}
END_TEST

START_TEST(conclusion_follows_the_data_even_if_five_nodes_do_worse)
{
    add_run("restart-1-on-5", (struct outcome){.locks_lost = 1, .stale_writes = 1});
    add_run("restart-1-on-1", (struct outcome){0});
    compare("1", "5");
    ck_assert(concludes("1 node: not safe in 0 of 1"));
    ck_assert(concludes("5 nodes: not safe in 1 of 1"));
    ck_assert(concludes("stale write: 1 node."));
    ck_assert(!concludes("any deployment"));
}
END_TEST

START_TEST(inconclusive_and_missing_runs_are_not_called_safe)
{
    add_run("restart-1-on-1", (struct outcome){.verdict = "inconclusive"});
    compare("1", "5");
    ck_assert_ptr_null(json_object_get(get_cell("1"), "safe"));
    ck_assert_ptr_null(json_object_get(get_cell("5"), "safe"));
    ck_assert(concludes("incomplete"));
    ck_assert(!concludes("Never"));
}
END_TEST

START_TEST(only_a_quarantine_is_scaled_to_the_default_settings)
{
    add_run("restart-1-on-1-strict", (struct outcome){.quarantine_ms = 4000, .outage_ms = 4200});
    add_run("restart-1-on-5-strict", (struct outcome){.quarantine_ms = 4000, .outage_ms = 200});
    compare("1-strict", "5-strict");
    ck_assert_double_eq(doc_get_number(get_cell("1-strict"), "default_outage_ms"), 61802);
    ck_assert_double_eq(doc_get_number(get_cell("5-strict"), "default_outage_ms"), 200);
}
END_TEST

START_TEST(outage_that_does_not_end_has_no_duration)
{
    add_run("restart-1-on-1", (struct outcome){.outage_ms = 6000, .still_down = true});
    compare("1", "5");
    ck_assert(doc_get_flag(get_cell("1"), "needs_repair"));
    ck_assert_ptr_null(json_object_get(get_cell("1"), "outage_ms"));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("matrix");
    TCase *tests = tcase_create("matrix");

    tcase_add_checked_fixture(tests, setup, teardown);
    tcase_add_test(tests, every_cell_is_a_valid_scenario_with_the_settings_of_its_column);
    tcase_add_test(tests, quick_selects_a_subset_of_the_faults);
    tcase_add_test(tests, conclusion_follows_the_data_even_if_five_nodes_do_worse);
    tcase_add_test(tests, inconclusive_and_missing_runs_are_not_called_safe);
    tcase_add_test(tests, only_a_quarantine_is_scaled_to_the_default_settings);
    tcase_add_test(tests, outage_that_does_not_end_has_no_duration);
    suite_add_tcase(suite, tests);
    return test_run_suite(suite);
}
