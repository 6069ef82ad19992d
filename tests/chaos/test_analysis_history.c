/* Reading histories, including malformed and truncated ones. */
#include "synthetic.h"

#include <errno.h>
#include <unistd.h>

static void assert_rejected(const char *message)
{
    ck_assert(!analyze());
    assert_contains(analysis_error, message);
}

/* Parser */

START_TEST(missing_file_is_rejected)
{
    ck_assert_ptr_null(analyze_history("/no/such/file", analysis_error, sizeof analysis_error));
    ck_assert_str_eq(analysis_error, strerror(ENOENT));
}
END_TEST

START_TEST(empty_file_is_rejected)
{
    begin_empty();
    assert_rejected("no \"run\" record");
}
END_TEST

START_TEST(truncated_history_is_inconclusive)
{
    begin_held();
    (void)fputs("{\"i\":", history_file);
    ck_assert(analyze());
    ck_assert_int_eq(analysis->verdict, VERDICT_INCONCLUSIVE);
    assert_contains(analysis->reason, "truncated in line 9");
    ck_assert_uint_eq(analysis->lease_count, 1);
}
END_TEST

START_TEST(history_without_end_is_inconclusive)
{
    begin_held();
    ck_assert(analyze());
    ck_assert_int_eq(analysis->verdict, VERDICT_INCONCLUSIVE);
    assert_contains(analysis->reason, "interrupted");
}
END_TEST

START_TEST(history_with_a_missing_record_is_inconclusive)
{
    begin_held();
    record_count++;
    finish_with(VERDICT_INCONCLUSIVE, "has 9 records, but 10 were written");
}
END_TEST

START_TEST(malformed_lines_are_rejected)
{
    begin();
    (void)fputs("{\"i\":\n", history_file);
    assert_rejected("line 7: not JSON");

    begin();
    (void)fputs("[1]\n", history_file);
    assert_rejected("line 7: not an object");

    begin();
    end_run(1);
    (void)fputs("{\"i\":", history_file);
    assert_rejected("line 8: not JSON");
}
END_TEST

START_TEST(errors_name_the_line_and_field)
{
    static const struct {
        const char *type, *fields, *message;
    } cases[] = {
        {"surprise", "'x':1", "line 7: surprise.type: unknown record type"},
        {"invoke", "'worker':'w1','op':'acquire','key':'a'", "line 7: invoke.try: missing"},
        {"invoke", "'worker':5,'op':'acquire','try':1,'key':'a'", "invoke.worker: Expected string"},
        {"invoke", "'worker':'w1','op':'steal','try':1,'key':'a'", "op: unknown value \"steal\""},
        {"invoke", "'worker':'w9','op':'acquire','try':1,'key':'a'", "\"w9\" has no \"worker\""},
        {"node", "'node':65,'state':'up'", "node.node: 65 is not between 1 and 64"},
        {"check", "'worker':'w1','try':1,'held':'yes'", "check.held: Expected true or false"},
        {"return", "'worker':'w1','try':1,'op':'acquire','rc':'ok'", "deadline_ns: missing"},
        {"return", "'worker':'w1','try':1,'op':'acquire','rc':'busy'", "without a matching invoke"},
        {"return", "'worker':'w1','try':1,'op':'acquire','rc':'busy','node':[1]", "return.node: "},
        {"violations", "'checker':'mutx','policy':'allowed'", "unknown value \"mutx\""},
    };

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        begin();
        record(cases[i].type, 1, "%s", cases[i].fields);
        assert_rejected(cases[i].message);
    }
}
END_TEST

START_TEST(worker_that_never_started_is_ignored)
{
    begin();
    kill_worker("w9", 1);
    finish();
    ck_assert_uint_eq(analysis->worker_count, 5);
    ck_assert_str_eq(analysis->workers[3], "p1");
    ck_assert_str_eq(analysis->roles[3], "prober");
}
END_TEST

/* Intervals */

START_TEST(phases_and_faults_have_ends)
{
    begin();
    phase("before", 0);
    phase("fault", 100);
    fault("pause", 110, 160, "'nodes':[1,3],'params':{'ms':50,'how':'hard'}");
    finish();
    ck_assert_uint_eq(analysis->phase_count, 2);
    ck_assert_int_eq(analysis->phases[0].end_ns, AT(100));
    ck_assert_int_eq(analysis->phases[1].end_ns, AT(20000));
    ck_assert_uint_eq(analysis->fault_count, 1);
    ck_assert_uint_eq(analysis->faults[0].nodes, 0x5);
    ck_assert_int_eq(analysis->faults[0].end_ns, AT(160));
    ck_assert_str_eq(analysis->faults[0].text, "ms 50, how hard");
}
END_TEST

START_TEST(node_states_become_spans)
{
    begin();
    record("node", 110, "'node':1,'state':'paused'");
    record("node", 160, "'node':1,'state':'resumed'");
    record("node", 200, "'node':2,'state':'down'");
    finish();
    ck_assert_uint_eq(analysis->span_count, 2);
    ck_assert_str_eq(analysis->spans[0].state, "paused");
    ck_assert_int_eq(analysis->spans[0].end_ns, AT(160));
    ck_assert_int_eq(analysis->spans[1].end_ns, analysis->end_ns);
}
END_TEST

START_TEST(nearby_ineligible_votes_form_one_quarantine)
{
    begin();
    fail_acquire(100, 4, "ineligible", "");
    fail_acquire(500, 4, "ineligible", "");
    fail_acquire(1500, 4, "ineligible", "");
    finish();
    ck_assert_uint_eq(analysis->span_count, 2);
    ck_assert_str_eq(analysis->spans[0].state, "quarantined");
    ck_assert_int_eq(analysis->spans[0].begin_ns, AT(100));
    ck_assert_int_eq(analysis->spans[0].end_ns, AT(510));
}
END_TEST

START_TEST(records_may_arrive_out_of_order)
{
    begin();
    acquire("w2", 1, 10, 55, 0);
    complete("w1", 1, "release", 51, "ok");
    invoke("w1", 1, "release", 50);
    grant("w1", 1, 5, 1978, "'owner':''");
    invoke("w1", 1, "acquire", 0);
    finish_passing();
}
END_TEST

/* Corruption */

/* Return the records of a history that exercises every checker. */
static json_t *create_records(void)
{
    json_t *records = json_array();
    char line[1000];

    begin();
    phase("recovery", 0);
    acquire("w1", 1, 0, 5, 1);
    acquire("p1", 1, 6, 8, 1);
    extend("w1", 20, "ok", 1990);
    event("w1", 30, "renewed", 2000);
    sample(0x7, 40, "w1-1", 1990);
    sample(0x1, 4000, "w1-1", 1990);
    report_held("w1", 50, false);
    enter("w1", 7, false);
    leave("w1", 9, true, true);
    record("write", 8,
           "'worker':'w1','try':1,'key':'a','fenced':true,'fence':1,'sequence':1,"
           "'accepted':true,'stale':false");
    record("usage", 1, "'worker':'w1','when':'begin','fds':1,'threads':1,'rss_kb':1");
    record("usage", 99, "'worker':'w1','when':'end','fds':9,'threads':9,'rss_kb':9");
    record("probe", 5, "'worker':'p1','result':'missed'");
    record("node", 41, "'node':4,'state':'down'");
    record("clock", 10, "'node':2,'rate_ppb':1000");
    fault("pause-client", 3, 4, "'nodes':[2],'params':{'worker':'w1'}");
    stall(1, 30);
    fail_acquire(60, 4, "ineligible", "restarted");
    kill_worker("w1", 90);
    record("expect_error", 1, "'node':4,'text':'restarted'");
    record("step", 1, "'met':true,'text':'step 1'");
    record("measure", 1, "'name':'proxy.connects_per_s','value':0");
    record("expect", 1, "'metric':'proxy.connects_per_s','op':'eq','value':0");
    record("violations", 1, "'checker':'mutex','policy':'expected'");
    end_run(5000);
    rewind(history_file);
    while (fgets(line, sizeof line, history_file) != NULL)
        ck_assert_int_eq(json_array_append_new(records, json_loads(line, 0, NULL)), 0);
    ck_assert_msg(analyze(), "%s", analysis_error);
    return records;
}

static void write_records(const json_t *records)
{
    begin_empty();
    for (size_t i = 0; i < json_array_size(records); i++) {
        (void)json_dumpf(json_array_get(records, i), history_file, JSON_COMPACT);
        (void)putc('\n', history_file);
    }
}

/* Return whether the records are accepted. A rejection must come with a message. */
static bool analyze_records(const json_t *records)
{
    write_records(records);
    ck_assert(analyze() || analysis_error[0] != '\0');
    return analysis != NULL;
}

static const char *const corrupt_values[] = {"-1",
                                             "0",
                                             "9223372036854775807",
                                             "-9223372036854775808",
                                             "3999999999999999999",
                                             "\"\"",
                                             "\"end\"",
                                             "true",
                                             "null",
                                             "1e300",
                                             "[{}]",
                                             "{\"worker\":1}"};

START_TEST(corrupt_fields_do_not_crash)
{
    json_t *records = create_records();
    json_t *corrupt = json_loads(corrupt_values[_i], JSON_DECODE_ANY, NULL);
    size_t rejected = 0;

    for (size_t i = 0; i < json_array_size(records); i++) {
        json_t *object = json_array_get(records, i);

        for (void *it = json_object_iter(object); it != NULL;
             it = json_object_iter_next(object, it)) {
            json_t *original = json_incref(json_object_iter_value(it));

            (void)json_object_iter_set(object, it, corrupt);
            rejected += !analyze_records(records);
            (void)json_object_iter_set_new(object, it, original);
        }
    }
    ck_assert_uint_gt(rejected, 5);
    json_decref(corrupt);
    json_decref(records);
}
END_TEST

START_TEST(duplicated_moved_and_missing_lines_do_not_crash)
{
    json_t *records = create_records();
    size_t count = json_array_size(records);

    for (size_t i = 0; i < count; i++) {
        json_t *changed = json_copy(records);

        (void)json_array_append(changed, json_array_get(records, i));
        (void)analyze_records(changed);
        (void)json_array_remove(changed, i);
        ck_assert_msg(analyze_records(changed), "moved line %zu: %s", i + 1, analysis_error);
        (void)json_array_remove(changed, count - 1);
        (void)analyze_records(changed);
        json_decref(changed);
    }
    json_decref(records);
}
END_TEST

START_TEST(history_can_be_truncated_anywhere_after_the_run_record)
{
    json_t *records = create_records();

    for (off_t length = 200; length < 3000; length += 13) {
        write_records(records);
        ck_assert_int_eq(fflush(history_file), 0);
        ck_assert_int_eq(ftruncate(fileno(history_file), length), 0);
        ck_assert_msg(analyze(), "%s", analysis_error);
        ck_assert_int_ne(analysis->verdict, VERDICT_PASS);
    }
    json_decref(records);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("analysis_history");
    TCase *tests;

    tests = add_case(suite, "parser");
    tcase_add_test(tests, missing_file_is_rejected);
    tcase_add_test(tests, empty_file_is_rejected);
    tcase_add_test(tests, truncated_history_is_inconclusive);
    tcase_add_test(tests, history_without_end_is_inconclusive);
    tcase_add_test(tests, history_with_a_missing_record_is_inconclusive);
    tcase_add_test(tests, malformed_lines_are_rejected);
    tcase_add_test(tests, errors_name_the_line_and_field);
    tcase_add_test(tests, worker_that_never_started_is_ignored);

    tests = add_case(suite, "intervals");
    tcase_add_test(tests, phases_and_faults_have_ends);
    tcase_add_test(tests, node_states_become_spans);
    tcase_add_test(tests, nearby_ineligible_votes_form_one_quarantine);
    tcase_add_test(tests, records_may_arrive_out_of_order);

    tests = add_case(suite, "corruption");
    tcase_add_loop_test(tests, corrupt_fields_do_not_crash, 0,
                        (int)(sizeof corrupt_values / sizeof corrupt_values[0]));
    tcase_add_test(tests, duplicated_moved_and_missing_lines_do_not_crash);
    tcase_add_test(tests, history_can_be_truncated_anywhere_after_the_run_record);
    return test_run_suite(suite);
}
