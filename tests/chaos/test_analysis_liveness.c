/* The checkers whose violations fail a run without making it unsafe. */
#include "synthetic.h"

/* Orphans */

/* Start a run in which the release of w1's lease returns at 101 ms. */
static void begin_released(void)
{
    begin_held();
    sample(ALL_NODES, 10, "w1-1", 1990);
    release("w1", 1, 100);
}

START_TEST(key_left_by_a_release_lingers)
{
    begin_released();
    sample(0x7, 140, "w1-1", 1860);
    sample(0x7, 160, NULL, 0);
    sample(0x18, 1901, "w1-1", 99);
    finish_passing();
    assert_metric("orphans.lingering", 2);
    assert_metric("orphans.lingering_p99_ms", 1800);
}
END_TEST

START_TEST(key_does_not_linger_during_a_stall)
{
    begin_released();
    stall(110, 900);
    sample(0x1, 901, "w1-1", 1099);
    finish_passing();
    assert_metric("orphans.lingering", 0);
}
END_TEST

START_TEST(key_of_a_killed_owner_may_expire)
{
    begin();
    invoke("w1", 1, "acquire", 0);
    grant("w1", 1, 5, 1978, _i == 0 ? "'owner':'value'" : "'owner':''");
    extend("w1", 1900, "ok", 3878);
    kill_worker("w1", 2000);
    sample(ALL_NODES, 10, "value", 1990);
    sample(ALL_NODES, 3890, "value", 10);
    finish_passing();
    assert_metric("orphans.lingering", 0);
}
END_TEST

START_TEST(unknown_value_lingers_only_after_all_attempts_end)
{
    begin();
    fail_acquire(0, 1, "ours", "");
    invoke("w1", 1, "acquire", 0);
    complete("w1", 1, "acquire", _i == 0 ? 500 : 100, "busy");
    sample(0x1, 5, "unknown", 2000);
    sample(0x1, 400, "unknown", 1605);
    finish();
    assert_metric("orphans.lingering", _i);
}
END_TEST

START_TEST(key_that_outlasts_its_ttl_fails)
{
    begin_released();
    sample(0x1, 1101, "w1-1", _i == 0 ? 2001 : -1);
    finish_with(VERDICT_FAIL, "orphans: \"a\" outlasts its TTL of 2000 ms on node 1");
}
END_TEST

START_TEST(key_within_the_slack_passes)
{
    begin_released();
    sample(0x1, 1101, "w1-1", 2000);
    finish_passing();
}
END_TEST

START_TEST(faults_excuse_orphans_only_on_their_nodes)
{
    begin_released();
    record("clock", 0, "'node':1,'rate_ppb':-500000000");
    record("clock", 0, "'node':2,'rate_ppb':0");
    record("clock", 50, "'node':2,'rate_ppb':0");
    fault("pause", 50, 3000, "'nodes':[3]");
    record("clock", 0, "'node':4,'rate_ppb':0");
    sample(0xf, 3500, "w1-1", 500);
    finish_with(VERDICT_FAIL, "node 4");
    assert_metric("orphans.excused", 3);
    assert_metric("orphans.violations", 1);
}
END_TEST

START_TEST(set_is_late_after_one_ttl)
{
    double ms = _i == 0 ? 2000 : 2200;

    begin_released();
    sample(0x1, ms, NULL, 0);
    sample(0x1, ms + 20, "w1-1", 2000);
    sample(0x1, ms + 1020, "w1-1", 1000);
    finish_passing();
    assert_metric("orphans.late_sets", _i);
}
END_TEST

/* Deadline */

/* The wait time, connect timeout, node timeout and slack. */
#define LIMIT_MS (1000 + 1000 + 100 + 1500)

static void add_slow_call(const char *worker, double ms)
{
    invoke(worker, 1, "acquire", 0);
    complete(worker, 1, "acquire", ms, "busy");
}

START_TEST(call_beyond_the_limit_fails)
{
    begin_held();
    add_slow_call("w2", LIMIT_MS);
    add_slow_call("w3", LIMIT_MS + 1);
    finish_with(VERDICT_FAIL, "deadline: acquire of \"a\" by w3 took 3601 ms");
    assert_metric("deadline.violations", 1);
    assert_metric("deadline.worst_ms", LIMIT_MS + 1 - 1000);
}
END_TEST

START_TEST(pause_excuses_only_the_paused_worker)
{
    begin_held();
    fault("pause-client", 100, 3100, "'params':{'worker':'w2'}");
    fault("suspend-client", 3100, 6100, "'params':{'worker':'w2'}");
    add_slow_call("w2", 6000 + LIMIT_MS);
    add_slow_call("w3", 6000 + LIMIT_MS);
    finish_with(VERDICT_FAIL, "w3");
    assert_metric("deadline.violations", 1);
}
END_TEST

START_TEST(stalls_excuse_exactly_their_duration)
{
    begin_held();
    stall(100, 4100);
    stall(3000, 6100);
    add_slow_call("w2", 6000 + LIMIT_MS);
    add_slow_call("w3", 6000 + LIMIT_MS + 1);
    finish_with(VERDICT_FAIL, "w3");
    assert_metric("deadline.violations", 1);
    assert_metric("machine.stalled_ms", 6000);
}
END_TEST

START_TEST(hanging_call_fails)
{
    begin_held();
    invoke("w2", 1, "acquire", 0);
    finish_with(VERDICT_FAIL, "had not returned");
}
END_TEST

START_TEST(call_is_timed_until_its_worker_exits)
{
    begin_held();
    invoke("w2", 1, "acquire", 0);
    kill_worker("w2", LIMIT_MS + _i);
    finish();
    assert_metric("deadline.violations", _i);
}
END_TEST

/* Recovery */

START_TEST(recovery_time_is_that_of_the_last_prober)
{
    begin();
    phase("recovery", 1000);
    acquire("p1", 1, 1020, 1025, 0);
    lock_key = "b";
    acquire("p2", 1, 1110, 1115, 0);
    finish_passing();
    assert_metric("recovery.worst_ms", 115);
}
END_TEST

START_TEST(prober_that_never_recovers_fails)
{
    begin();
    acquire("p2", 1, 20, 25, 0);
    phase("recovery", 3000);
    acquire("p1", 1, 3010, 3015, 0);
    finish_with(VERDICT_FAIL, "recovery: p2 acquired no lock");
}
END_TEST

START_TEST(prober_that_has_exited_need_not_recover)
{
    begin();
    record("exit", 100, "'worker':'p2','how':'%s'", _i == 0 ? "left" : "killed");
    phase("recovery", 3000);
    acquire("p1", 1, 3010, 3015, 0);
    finish_passing();
}
END_TEST

/* Errors */

static void begin_with_node_error(void)
{
    begin_held();
    phase("before", 0);
    phase("full", 100);
    fail_acquire(150, 2, "error", "OOM command not allowed");
}

START_TEST(reported_error_passes)
{
    begin_with_node_error();
    record("expect_error", 0, "'node':2,'phase':'full','text':'OOM'");
    record("expect_error", 0, "'node':2,'text':'OOM'");
    finish_passing();
    assert_metric("errors.violations", 0);
}
END_TEST

START_TEST(error_must_match_phase_node_and_text)
{
    begin_with_node_error();
    record("expect_error", 0, "'node':2,'phase':'before','text':'OOM'");
    record("expect_error", 0, "'node':3,'phase':'full','text':'OOM'");
    record("expect_error", 0, "'node':2,'phase':'full','text':'MISCONF'");
    finish_with(VERDICT_FAIL, "errors: no call reported");
    assert_metric("errors.violations", 3);
}
END_TEST

/* Leaks */

START_TEST(growth_beyond_a_limit_fails)
{
    static const struct {
        const char *client;
        int fds, threads, rss_kb;
        enum verdict verdict;
    } cases[] = {
        {"libredlock", 8, 2, 5000, VERDICT_PASS},  {"libredlock", 9, 0, 0, VERDICT_FAIL},
        {"libredlock", 0, 3, 0, VERDICT_FAIL},     {"libredlock", 0, 0, 5001, VERDICT_FAIL},
        {"external", 18, 16, 32768, VERDICT_PASS}, {"external", 19, 0, 0, VERDICT_FAIL},
        {"external", 0, 17, 0, VERDICT_FAIL},      {"external", 0, 0, 32769, VERDICT_FAIL},
    };

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        begin_with(5, cases[i].client);
        acquire("w1", 1, 0, 5, 0);
        record("usage", 1, "'worker':'w1','when':'begin','fds':10,'threads':2,'rss_kb':10000");
        record("usage", 100, "'worker':'w1','when':'end','fds':%d,'threads':%d,'rss_kb':%d",
               10 + cases[i].fds, 2 + cases[i].threads, 10000 + cases[i].rss_kb);
        finish_with(cases[i].verdict, "");
        assert_metric("leaks.fds", cases[i].fds);
        assert_metric("leaks.threads", cases[i].threads);
        assert_metric("leaks.rss_kb", cases[i].rss_kb);
    }
}
END_TEST

START_TEST(different_processes_are_not_compared)
{
    begin_held();
    record("usage", 1, "'worker':'w1','when':'begin','fds':1,'threads':1,'rss_kb':1");
    record("usage", 2, "'worker':'w2','when':'end','fds':99,'threads':1,'rss_kb':1");
    finish_passing();
    ck_assert(!analysis->checkers[CHECKER_LEAKS].ran);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("analysis_liveness");
    TCase *tests;

    tests = add_case(suite, "orphans");
    tcase_add_test(tests, key_left_by_a_release_lingers);
    tcase_add_test(tests, key_does_not_linger_during_a_stall);
    tcase_add_loop_test(tests, key_of_a_killed_owner_may_expire, 0, 2);
    tcase_add_loop_test(tests, unknown_value_lingers_only_after_all_attempts_end, 0, 2);
    tcase_add_loop_test(tests, key_that_outlasts_its_ttl_fails, 0, 2);
    tcase_add_test(tests, key_within_the_slack_passes);
    tcase_add_test(tests, faults_excuse_orphans_only_on_their_nodes);
    tcase_add_loop_test(tests, set_is_late_after_one_ttl, 0, 2);

    tests = add_case(suite, "deadline");
    tcase_add_test(tests, call_beyond_the_limit_fails);
    tcase_add_test(tests, pause_excuses_only_the_paused_worker);
    tcase_add_test(tests, stalls_excuse_exactly_their_duration);
    tcase_add_test(tests, hanging_call_fails);
    tcase_add_loop_test(tests, call_is_timed_until_its_worker_exits, 0, 2);

    tests = add_case(suite, "recovery");
    tcase_add_test(tests, recovery_time_is_that_of_the_last_prober);
    tcase_add_test(tests, prober_that_never_recovers_fails);
    tcase_add_loop_test(tests, prober_that_has_exited_need_not_recover, 0, 2);

    tests = add_case(suite, "errors");
    tcase_add_test(tests, reported_error_passes);
    tcase_add_test(tests, error_must_match_phase_node_and_text);

    tests = add_case(suite, "leaks");
    tcase_add_test(tests, growth_beyond_a_limit_fails);
    tcase_add_test(tests, different_processes_are_not_compared);
    return test_run_suite(suite);
}
