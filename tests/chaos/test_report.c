/* Tests of the report's JSON, terminal summary and files. check_browser.py tests the page. */
#include <limits.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "chaos/checker/analysis.h"
#include "chaos/report/document.h"
#include "chaos/report/grade.h"
#include "chaos/report/report.h"
#include "common/fs.h"
#include "support.h"

#define MS INT64_C(1000000)
#define BEGIN_NS (5000 * MS)
#define assert_contains(text, part) ck_assert_msg(strstr(text, part) != NULL, "%.2000s", text)

extern const unsigned char report_page[];

static struct analysis analysis;
static json_t *report;
static char directory[32];

/* Prepare an empty report, and the analysis of a ten-second run in which nothing happened. */
static void setup(void)
{
    static char *argv[] = {"redlock-chaos", "run", "--node", "redis://:secret@host"};
    static const char *workers[] = {"a", "b"}, *roles[] = {"contender", "prober"};

    analysis =
        (struct analysis){.run = json_pack("{s:s, s:s}", "scenario", "sample", "mode", "strict"),
                          .begin_ns = BEGIN_NS,
                          .end_ns = BEGIN_NS + 10000 * MS,
                          .workers = workers,
                          .roles = roles,
                          .worker_count = 2,
                          .reason = ""};
    for (enum checker_id id = 0; id < CHECKER_COUNT; id++)
        analysis.checkers[id] = (struct checker){.name = checker_name(id), .title = "", .note = ""};
    report = report_new(4, argv);
    strcpy(directory, "/tmp/redlock-report-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(directory));
}

static void teardown(void)
{
    json_decref(report);
    json_decref(analysis.run);
    ck_assert_int_eq(fs_remove(directory), 0);
}

static json_t *add_run(enum verdict verdict)
{
    analysis.verdict = verdict;
    return report_add_run(report, &analysis, "sample.jsonl", "redlock-chaos run --seed 7 sample");
}

static int finish(const char *out)
{
    return report_finish(report, out, false);
}

static const char *get_summary(void)
{
    static char text[4096];
    FILE *stream = fmemopen(text, sizeof text, "w");

    report_print(report, stream);
    ck_assert_int_eq(fclose(stream), 0);
    return text;
}

static const char *get_path(const char *name)
{
    static char path[PATH_MAX];

    (void)snprintf(path, sizeof path, "%s/%s", directory, name);
    return path;
}

static const char *read_file(const char *name)
{
    static char text[1 << 20];
    FILE *stream = fopen(get_path(name), "r");

    ck_assert_ptr_nonnull(stream);
    text[fread(text, 1, sizeof text - 1, stream)] = '\0';
    (void)fclose(stream);
    return text;
}

static json_t *get_point(const json_t *run, const char *series, size_t index)
{
    return json_array_get(json_object_get(json_object_get(run, "series"), series), index);
}

START_TEST(status_is_the_worst_verdict)
{
    const enum verdict order[] = {VERDICT_PASS, VERDICT_INCONCLUSIVE, VERDICT_FAIL, VERDICT_UNSAFE};

    for (size_t i = 0; i < 4; i++) {
        add_run(order[i]);
        add_run(VERDICT_PASS);
        ck_assert_int_eq(finish(NULL), order[i]);
    }
}
END_TEST

START_TEST(scenarios_without_a_result_are_counted)
{
    add_run(VERDICT_PASS);
    report_add_skipped(report, "first", "it needs five nodes");
    ck_assert_int_eq(finish(NULL), VERDICT_PASS);
    report_add_unfinished(report, "second");
    ck_assert_int_eq(finish(NULL), VERDICT_INCONCLUSIVE);
    assert_contains(get_summary(), "1 of 1 passed, 1 skipped, 1 unfinished.");
}
END_TEST

START_TEST(every_verdict_shows_its_mode)
{
    char text[512];
    FILE *stream = fmemopen(text, sizeof text, "w");

    report_print_run(add_run(VERDICT_PASS), stream);
    assert_contains(get_summary(), " pass         strict ");
    doc_set(report, "grade", json_pack("{s:s}", "client", "libredlock (standard)"));
    grade_print(report, stream);
    ck_assert_int_eq(fclose(stream), 0);
    assert_contains(text, " pass in strict mode (no violations)\n");
    assert_contains(text, "Client: libredlock (standard)");
}
END_TEST

START_TEST(summary_explains_a_failure)
{
    add_run(VERDICT_PASS);
    ck_assert_ptr_null(strstr(get_summary(), "--seed"));
    analysis.reason = "two clients held job-1";
    add_run(VERDICT_UNSAFE);
    assert_contains(get_summary(), "1 of 2 passed");
    assert_contains(get_summary(),
                    "sample: unsafe in strict mode\n  outcome: two clients held job-1\n");
    assert_contains(get_summary(), "--seed 7");
}
END_TEST

START_TEST(violations_of_a_passing_run_are_labelled)
{
    analysis.checkers[CHECKER_MUTEX].found = 3;
    ck_assert(!doc_get_flag(add_run(VERDICT_PASS), "negative_control"));
    assert_contains(get_summary(), "3 (allowed)");
    analysis.checkers[CHECKER_MUTEX].expected = true;
    ck_assert_str_eq(doc_get_text(add_run(VERDICT_PASS), "outcome"),
                     "detected the expected violations: mutex");
    assert_contains(get_summary(), "3 (negative control)");
}
END_TEST

START_TEST(expected_outage_is_labelled)
{
    ck_assert_str_eq(doc_get_text(add_run(VERDICT_PASS), "outcome"), "no violations");
    doc_set(analysis.run, "expects_outage", json_true());
    ck_assert_str_eq(doc_get_text(add_run(VERDICT_PASS), "outcome"),
                     "no violations; an outage was expected");
}
END_TEST

START_TEST(availability_is_not_rounded_up)
{
    analysis.metrics = &(struct metric){"probe.availability", "", 0.99999};
    analysis.metric_count = 1;
    add_run(VERDICT_PASS);
    assert_contains(get_summary(), "99.9%");
}
END_TEST

START_TEST(unexpected_violation_is_listed_after_many_allowed_ones)
{
    struct violation violations[50];

    for (int i = 0; i < 50; i++)
        violations[i] = (struct violation){.checker = CHECKER_MUTEX,
                                           .declared = i < 49,
                                           .t = BEGIN_NS + i * MS,
                                           .leases = {-1, -1},
                                           .text = ""};
    analysis.violations = violations;
    analysis.violation_count = 50;
    analysis.checkers[CHECKER_MUTEX].undeclared = 1;

    const json_t *listed = json_object_get(add_run(VERDICT_UNSAFE), "violations");
    ck_assert_double_eq(doc_get_number(json_array_get(listed, 0), "time_ms"), 49);
}
END_TEST

START_TEST(availability_and_latency_come_only_from_probes)
{
    struct probe probes[] = {{.begin_ns = BEGIN_NS, .end_ns = BEGIN_NS + 90 * MS, .ok = true},
                             {.begin_ns = BEGIN_NS, .end_ns = BEGIN_NS + 90 * MS},
                             {.begin_ns = analysis.end_ns, .end_ns = analysis.end_ns}};
    struct lease leases[] = {
        {.worker = 1, .invoked_ns = BEGIN_NS, .acquired_ns = BEGIN_NS + 2 * MS},
        {.worker = 0, .invoked_ns = BEGIN_NS, .acquired_ns = BEGIN_NS + 50 * MS}};

    analysis.leases = leases;
    analysis.lease_count = 2;
    analysis.probes = probes;
    analysis.probe_count = 3;

    const json_t *run = add_run(VERDICT_PASS);
    ck_assert_double_eq(json_real_value(get_point(run, "availability", 0)), 0.5);
    ck_assert_double_eq(json_real_value(get_point(run, "latency_ms", 0)), 2);
    ck_assert(json_is_null(get_point(run, "availability", 1)));
    ck_assert(json_is_real(get_point(run, "availability", 39)));
}
END_TEST

START_TEST(rare_probes_leave_no_gaps_in_the_chart)
{
    struct probe probes[] = {{.begin_ns = BEGIN_NS, .end_ns = BEGIN_NS + 5000 * MS},
                             {.begin_ns = BEGIN_NS + 5000 * MS, .end_ns = analysis.end_ns}};

    analysis.probes = probes;
    analysis.probe_count = 2;
    ck_assert(json_is_real(get_point(add_run(VERDICT_PASS), "availability", 1)));
}
END_TEST

START_TEST(many_leases_make_a_small_report)
{
    static struct lease leases[8000];

    for (int i = 0; i < 8000; i++) {
        leases[i].acquired_ns = BEGIN_NS + (i < 4000 ? i : i + 2000) * MS;
        leases[i].end_ns = leases[i].acquired_ns + MS / 2;
    }
    analysis.leases = leases;
    analysis.lease_count = 8000;
    ck_assert_double_eq(json_real_value(get_point(add_run(VERDICT_PASS), "locks_per_s", 0)), 1000);
    ck_assert_int_eq(finish(directory), 0);
    assert_contains(read_file("report.json"), "[[0.0,3999.5],[6000.0,9999.5]]");
    ck_assert_uint_lt(strlen(read_file("report.json")), 5000);
}
END_TEST

START_TEST(summary_contains_no_control_characters_or_invalid_utf8)
{
    analysis.reason = "\x1b[2J \xc2\x9b \r \xc3\xa9";
    add_run(VERDICT_FAIL);
    analysis.reason = "truncated \xe2\x82";
    add_run(VERDICT_FAIL);
    assert_contains(get_summary(), "?[2J ? ? \xc3\xa9\n");
    assert_contains(get_summary(), "truncated ??\n");
}
END_TEST

START_TEST(text_cannot_close_the_script_element)
{
    if (report_page[0] == '\0')
        SKIP("built without d3");
    analysis.reason = "</script><!--";
    add_run(VERDICT_FAIL);
    ck_assert_int_eq(finish(directory), VERDICT_FAIL);
    assert_contains(read_file("report.html"), "\\u003c/script>\\u003c!--");
    assert_contains(read_file("report.html"), "</html>");
}
END_TEST

START_TEST(report_can_be_shared)
{
    struct stat status;

    umask(022);
    ck_assert_int_eq(finish(directory), 0);
    ck_assert_int_eq(stat(get_path("report.json"), &status), 0);
    ck_assert_uint_eq(status.st_mode & 0777, 0644);
    ck_assert_ptr_null(strstr(read_file("report.json"), "secret"));
}
END_TEST

START_TEST(failed_write_leaves_no_file)
{
    struct rlimit limit;

    add_run(VERDICT_PASS);
    (void)signal(SIGXFSZ, SIG_IGN);
    ck_assert_int_eq(getrlimit(RLIMIT_FSIZE, &limit), 0);

    /* Check writes to a file of its own, so there are no assertions while the limit applies. */
    (void)setrlimit(RLIMIT_FSIZE, &(struct rlimit){100, limit.rlim_max});
    int status = finish(directory);
    (void)setrlimit(RLIMIT_FSIZE, &limit);

    ck_assert_int_eq(status, -1);
    ck_assert_int_eq(rmdir(directory), 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("report");
    TCase *tests = tcase_create("report");

    tcase_add_checked_fixture(tests, setup, teardown);
    tcase_add_test(tests, status_is_the_worst_verdict);
    tcase_add_test(tests, scenarios_without_a_result_are_counted);
    tcase_add_test(tests, every_verdict_shows_its_mode);
    tcase_add_test(tests, summary_explains_a_failure);
    tcase_add_test(tests, violations_of_a_passing_run_are_labelled);
    tcase_add_test(tests, expected_outage_is_labelled);
    tcase_add_test(tests, availability_is_not_rounded_up);
    tcase_add_test(tests, unexpected_violation_is_listed_after_many_allowed_ones);
    tcase_add_test(tests, availability_and_latency_come_only_from_probes);
    tcase_add_test(tests, rare_probes_leave_no_gaps_in_the_chart);
    tcase_add_test(tests, many_leases_make_a_small_report);
    tcase_add_test(tests, summary_contains_no_control_characters_or_invalid_utf8);
    tcase_add_test(tests, text_cannot_close_the_script_element);
    tcase_add_test(tests, report_can_be_shared);
    tcase_add_test(tests, failed_write_leaves_no_file);
    suite_add_tcase(suite, tests);
    return test_run_suite(suite);
}
