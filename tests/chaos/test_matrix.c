/* Tests of the comparison's plan and tables, without servers. check_compare.py runs real
 * cells. */
#include <stdlib.h>
#include <string.h>

#include "chaos/compare/matrix.h"
#include "chaos/compare/plan.h"
#include "chaos/report/comparison.h"
#include "chaos/report/document.h"
#include "chaos/scenario/scenario.h"
#include "support.h"

static json_t *plan, *report;

struct outcome {
    const char *verdict;
    double locks_lost, stale_writes, rejected_writes, outage_ms;
    bool still_down, only_slow;
};

#define OK ((struct outcome){0})
#define PAUSE ((struct outcome){.outage_ms = 1200})
#define DOWN ((struct outcome){.outage_ms = 20000, .still_down = true})
#define TWO_OWNERS ((struct outcome){.locks_lost = 1, .stale_writes = 1})
#define LATE_WRITE ((struct outcome){.stale_writes = 1})
#define FENCED ((struct outcome){.rejected_writes = 1})
#define INCONCLUSIVE ((struct outcome){.verdict = "inconclusive"})

static void setup(void)
{
    plan = plan_load(NULL, 0, false);
    ck_assert_ptr_nonnull(plan);
    report = json_pack("{s:[]}", "runs");
}

static void teardown(void)
{
    json_decref(plan);
    json_decref(report);
}

static void add_run(const char *fault, const char *deployment, struct outcome outcome)
{
    json_t *run = doc_append(json_object_get(report, "runs"), json_object());

    doc_set(run, "scenario", doc_format("%s-on-%s", fault, deployment));
    doc_set(run, "verdict", json_string(outcome.verdict != NULL ? outcome.verdict : "pass"));
    doc_set(run, "metrics",
            json_pack("{s:f, s:f, s:f, s:f}", "mutex.locks_lost", outcome.locks_lost,
                      "mutex.overlap_ms", 1000 * outcome.locks_lost,
                      strstr(deployment, "fenced") ? "fenced_writes.violations"
                                                   : "writes.stale_accepted",
                      outcome.stale_writes, "writes.stale_rejected", outcome.rejected_writes));
    doc_set(run, "phase_metrics",
            json_pack("{s:{s:f, s:i}, s:{s:o}}", "fault", "probe.outage_ms", outcome.outage_ms,
                      "rc.no_quorum", !outcome.only_slow, "settled", "probe.p50_ms",
                      outcome.still_down ? json_null() : json_real(1)));
}

static void add_pair(const char *fault, struct outcome one, struct outcome five)
{
    add_run(fault, "1-fsync", one);
    add_run(fault, "5-fsync", five);
}

static const json_t *get_result(const char *key)
{
    if (json_object_get(report, "comparison") == NULL)
        matrix_add(report, plan);
    return json_object_get(json_object_get(report, "comparison"), key);
}

static const char *get_cell(const char *fault, const char *deployment, const char *key)
{
    const json_t *cells = json_object_get(plan_find(get_result("faults"), fault), "cells");

    return doc_get_text(json_object_get(cells, deployment), key);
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

START_TEST(quick_keeps_the_faults_that_favour_five_nodes_and_those_that_defeat_them)
{
    json_t *quick = plan_load(NULL, 0, true);
    const char *kept[] = {"crash-1", "crash-3",     "restart-1",
                          "clock-1", "clock-split", "paused-owner"};

    for (size_t i = 0; i < sizeof kept / sizeof *kept; i++)
        ck_assert_ptr_nonnull(plan_find(json_object_get(quick, "faults"), kept[i]));
    ck_assert_ptr_null(plan_find(json_object_get(quick, "faults"), "replica-lag"));
    json_decref(quick);
}
END_TEST

START_TEST(cells_distinguish_pauses_from_outages_and_put_damage_first)
{
    add_pair("crash-2", DOWN, (struct outcome){.outage_ms = 1200, .only_slow = true});
    add_pair("crash-1", DOWN, (struct outcome){.outage_ms = 200});
    add_pair("restart-1", PAUSE, (struct outcome){.locks_lost = 1, .outage_ms = 1200});
    add_run("clock-1", "1-fenced", (struct outcome){.locks_lost = 1, .rejected_writes = 1});
    ck_assert_str_eq(get_cell("crash-1", "1-fsync", "text"), "Down until repaired");
    ck_assert_str_eq(get_cell("crash-1", "5-fsync", "outcome"), "ok");
    ck_assert_str_eq(get_cell("crash-2", "5-fsync", "outcome"), "ok");
    ck_assert_str_eq(get_cell("restart-1", "1-fsync", "text"), "Pauses for 1.2 s");
    ck_assert_str_eq(get_cell("restart-1", "5-fsync", "outcome"), "two");
    ck_assert_str_eq(get_cell("restart-1", "5-fsync", "note"), "Pauses for 1.2 s");
    ck_assert_str_eq(get_cell("clock-1", "1-fenced", "outcome"), "fenced");
    ck_assert_str_eq(get_cell("clock-1", "1-fenced", "note"), "Two owners");
}
END_TEST

static const json_t *get_summary_cell(size_t row, size_t column)
{
    const json_t *rows = json_object_get(get_result("summary"), "faults");

    return json_array_get(json_object_get(json_array_get(rows, row), "cells"), column);
}

static void select_plan(char **names, int count)
{
    json_decref(plan);
    plan = plan_load(names, count, false);
}

START_TEST(the_summary_marks_the_cells_that_fencing_repairs)
{
    select_plan((char *[]){"paused-owner", "loss-behind"}, 2);
    add_pair("paused-owner", LATE_WRITE, LATE_WRITE);
    add_run("paused-owner", "1-fenced", FENCED);
    add_run("paused-owner", "5-fenced", FENCED);
    add_pair("loss-behind", TWO_OWNERS, TWO_OWNERS);
    add_run("loss-behind", "1-fenced", TWO_OWNERS);
    add_run("loss-behind", "5-fenced", TWO_OWNERS);
    ck_assert_str_eq(get_cell("loss-behind", "5-fenced", "text"), "Token too small");
    ck_assert_str_eq(get_cell("loss-behind", "5-fenced", "note"), "Two owners");
    ck_assert_str_eq(get_cell("paused-owner", "5-fsync", "note"), "");
    ck_assert(doc_get_flag(get_summary_cell(0, 1), "repaired"));
    ck_assert(!doc_get_flag(get_summary_cell(1, 1), "repaired"));
    ck_assert_str_eq(doc_get_text(get_summary_cell(1, 1), "note"), "Fencing fails too");
}
END_TEST

START_TEST(the_summary_includes_sentinel_and_the_fault_that_only_it_suffers_from)
{
    select_plan((char *[]){"crash-1", "hang-1", "replica-lag"}, 3);
    add_pair("crash-1", DOWN, OK);
    add_pair("hang-1", DOWN, OK);
    add_pair("replica-lag", DOWN, OK);
    add_run("crash-1", "1-repl", PAUSE);
    add_run("hang-1", "1-repl", PAUSE);
    add_run("replica-lag", "1-repl", TWO_OWNERS);
    ck_assert_str_eq(doc_get_text(get_summary_cell(1, 1), "outcome"), "two");
    ck_assert_str_eq(doc_get_text(get_summary_cell(1, 2), "outcome"), "ok");
    ck_assert_ptr_null(get_summary_cell(2, 0));
}
END_TEST

START_TEST(only_the_pause_of_a_failover_has_a_length_in_the_summary)
{
    select_plan((char *[]){"crash-1", "restart-1"}, 2);
    add_pair("crash-1", DOWN, OK);
    add_pair("restart-1", PAUSE, OK);
    add_run("crash-1", "1-repl", PAUSE);
    ck_assert_str_eq(doc_get_text(get_summary_cell(0, 1), "text"), "Pauses for 1.2 s");
    ck_assert_str_eq(doc_get_text(get_summary_cell(1, 0), "text"), "Pauses for the restart");
}
END_TEST

START_TEST(inconclusive_and_missing_runs_give_no_summary)
{
    add_pair("clock-1", TWO_OWNERS, INCONCLUSIVE);
    add_run("crash-1", "5-fsync", OK);
    ck_assert_str_eq(get_cell("clock-1", "5-fsync", "outcome"), "unknown");
    ck_assert_str_eq(get_cell("crash-1", "1-fsync", "outcome"), "unknown");
    ck_assert_ptr_null(get_result("summary"));
}
END_TEST

/* Return the terminal's output. The caller frees it. */
static char *print_comparison(void)
{
    char *text;
    size_t size;
    FILE *stream = open_memstream(&text, &size);

    matrix_add(report, plan);
    comparison_print(json_object_get(report, "comparison"), stream);
    ck_assert_int_eq(fclose(stream), 0);
    return text;
}

START_TEST(the_output_lists_the_results_if_there_is_no_summary)
{
    char *text;

    select_plan((char *[]){"restart-1", "1", "5"}, 3);
    add_run("restart-1", "1", TWO_OWNERS);
    add_run("restart-1", "5", OK);
    text = print_comparison();
    ck_assert_str_eq(text, "\nOne server restarts\n"
                           "  1                One node, in memory              Two owners\n"
                           "  5                Five nodes, in memory            Keeps working\n");
    free(text);
}
END_TEST

START_TEST(the_output_begins_with_the_faults_that_lack_a_result)
{
    char *names[] = {"crash-1", "crash-2", "clock-1", "1-fsync", "5-fsync"};
    const char *expected = _i == 0 ? "\nOne node or five?"
                                   : "\nINCOMPLETE: There is no result for 3 of 6 runs, under "
                                     "these faults: crash-1, clock-1. ";
    char *text;

    select_plan(names, 5);
    add_pair("crash-1", DOWN, _i == 0 ? OK : INCONCLUSIVE);
    add_pair("crash-2", DOWN, OK);
    if (_i == 0)
        add_pair("clock-1", TWO_OWNERS, OK);
    text = print_comparison();
    ck_assert_msg(strncmp(text, expected, strlen(expected)) == 0, "%s", text);
    free(text);
}
END_TEST

START_TEST(a_ratio_is_withheld_if_the_machine_and_not_the_network_took_the_time)
{
    const double medians_ms[][2] = {{1.25, 30.0}, {100.0, 30.0}, {1.25, 60.0}};
    json_t *regions = json_array_get(json_object_get(plan, "networks"), 2);

    doc_set(regions, "median_ms",
            json_pack("[f, f, f]", medians_ms[_i][0], medians_ms[_i][1], 81.0));
    const json_t *ratio = json_object_get(json_array_get(get_result("networks"), 0), "ratio");
    ck_assert_double_eq(json_number_value(ratio), _i == 0 ? 24 : 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("matrix");
    TCase *tests = tcase_create("matrix");

    tcase_add_checked_fixture(tests, setup, teardown);
    tcase_add_test(tests, every_cell_is_a_valid_scenario_with_the_settings_of_its_column);
    tcase_add_test(tests, quick_keeps_the_faults_that_favour_five_nodes_and_those_that_defeat_them);
    tcase_add_test(tests, cells_distinguish_pauses_from_outages_and_put_damage_first);
    tcase_add_test(tests, only_the_pause_of_a_failover_has_a_length_in_the_summary);
    tcase_add_test(tests, the_summary_marks_the_cells_that_fencing_repairs);
    tcase_add_test(tests, the_summary_includes_sentinel_and_the_fault_that_only_it_suffers_from);
    tcase_add_test(tests, inconclusive_and_missing_runs_give_no_summary);
    tcase_add_test(tests, the_output_lists_the_results_if_there_is_no_summary);
    tcase_add_loop_test(tests, the_output_begins_with_the_faults_that_lack_a_result, 0, 2);
    tcase_add_loop_test(tests, a_ratio_is_withheld_if_the_machine_and_not_the_network_took_the_time,
                        0, 3);
    suite_add_tcase(suite, tests);
    return test_run_suite(suite);
}
