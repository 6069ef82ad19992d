/* Expectations, declared violations, verdicts and performance metrics. */
#include "synthetic.h"

#include "common/stats.h"

/* Verdict */

static void expect(const char *metric, const char *op, int value)
{
    record("expect", 0, "'metric':'%s','op':'%s','value':%d", metric, op, value);
}

static void declare(const char *checker, const char *policy, const char *phase_name)
{
    record("violations", 0, "'checker':'%s','policy':'%s','phase':'%s'", checker, policy,
           phase_name);
}

/* Start a run in which a lease from the phase "before" is overlapped in the phase "fault". */
static void begin_overlap(void)
{
    begin_held();
    phase("before", 0);
    phase("fault", 100);
    acquire("w2", 1, 200, 205, 0);
    phase("after", 5000);
}

START_TEST(operators_compare_with_the_expected_value)
{
    static const char *const ops[] = {"eq", "ne", "ge", "le", "gt", "lt"};

    for (int value = 0; value <= 2; value++) {
        const bool met[] = {1 == value, 1 != value, 1 >= value, 1 <= value, 1 > value, 1 < value};

        begin_held();
        for (int i = 0; i < 6; i++)
            expect("acquire.ok", ops[i], value);
        finish_with(VERDICT_FAIL, "(and 2 more)");
        for (int i = 0; i < 6; i++)
            ck_assert_int_eq(analysis->expectations[i].met, met[i]);
    }
}
END_TEST

START_TEST(declared_violation_passes)
{
    begin_overlap();
    declare("mutex", _i == 0 ? "allowed" : "expected", "");
    finish_passing();
    ck_assert(analysis->violations[0].declared);
    ck_assert_int_eq(analysis->checkers[CHECKER_MUTEX].expected, _i);
}
END_TEST

START_TEST(declaration_covers_only_its_checker_and_phase)
{
    begin_overlap();
    declare("validity", "allowed", "");
    declare("mutex", "allowed", "after");
    finish_with(VERDICT_UNSAFE, "mutex");
}
END_TEST

START_TEST(phase_covers_the_overlap_or_the_acquisition)
{
    begin_overlap();
    declare("mutex", "expected", _i == 0 ? "before" : "fault");
    finish_passing();
}
END_TEST

static void begin_overridden(bool control, const char *setting)
{
    begin_empty();
    record("run", 0, "'nodes':5,'ttl_ms':2000,'node_timeout_ms':100,'control':%s,'overridden':'%s'",
           json_bool_text(control), setting);
    record("worker", 0, "'worker':'w1','role':'contender'");
    acquire("w1", 1, 0, 5, 0);
}

START_TEST(control_with_other_settings_need_not_fire)
{
    for (int marked = 0; marked <= 1; marked++) {
        begin_overridden(marked, "TTL");
        declare("mutex", "expected", "");
        finish_with(VERDICT_INCONCLUSIVE, "may need its own TTL: the mutex checker did not find");

        begin_overridden(marked, "TTL");
        expect("acquire.ok", "ge", 2);
        finish_with(marked ? VERDICT_INCONCLUSIVE : VERDICT_FAIL, "must be at least 2");
    }

    begin_overridden(true, "");
    declare("mutex", "expected", "");
    finish_with(VERDICT_FAIL, "did not find");

    begin_overridden(true, "TTL");
    declare("validity", "expected", "");
    acquire("w1", 2, 200, 205, 0);
    finish_with(VERDICT_UNSAFE, "mutex");
}
END_TEST

START_TEST(allowed_violation_need_not_occur)
{
    begin_held();
    declare("mutex", "allowed", "");
    finish_passing();
}
END_TEST

START_TEST(control_that_does_not_fire_fails)
{
    begin_held();
    declare("mutex", "expected", "");
    finish_with(VERDICT_FAIL, "the mutex checker did not find the expected violation");
}
END_TEST

/* Stall for `ms` out of every 100 ms between two times. */
static void add_stalls(int from, int to, int ms)
{
    for (int t = from; t < to; t += 100)
        stall(t, t + ms);
}

/* Finish a run with a failure, which the stalls must excuse or not. */
static void finish_excused(bool excused)
{
    finish_with(excused ? VERDICT_INCONCLUSIVE : VERDICT_FAIL,
                excused ? "which can explain this" : "");
    ck_assert(analysis->stalled == excused);
}

/* Fail a step at 15 s, whose time limit began to run at 5 s. */
static void fail_step(int limit_ms)
{
    record("step", 15000, "'met':false,'text':'','since_ns':%" PRId64 ",'limit_ms':%d", AT(5000),
           limit_ms);
}

static const struct {
    int limit_ms;
    int from, to, stalled_ms; /* For add_stalls(). */
    bool excused;
} stalled_steps[] = {
    {10000, 5000, 15000, 50, true},
    {10000, 5000, 15000, 49, false},
    {10000, 6000, 6100, 52, false},
    {10000, 0, 5000, 100, false},      /* before the step */
    {10000, 15000, 20000, 100, false}, /* after it */
    {2000, 4000, 6000, 100, true},
    {2000, 4000, 5900, 100, false},
    {2000, 9000, 10000, 100, true},
    {2000, 5000, 15000, 40, false}, /* enough in total, but in no period of that length */
    {0, 0, 20000, 100, false},
};

START_TEST(stalls_excuse_a_step_only_if_they_took_half_of_its_limit)
{
    begin_held();
    add_stalls(stalled_steps[_i].from, stalled_steps[_i].to, stalled_steps[_i].stalled_ms);
    fail_step(stalled_steps[_i].limit_ms);
    finish_excused(stalled_steps[_i].excused);
}
END_TEST

/* The node timeout is 100 ms. The phase "fault" has one acquire of 400 ms, and one that fails. */
static const struct {
    const char *type, *fields;
    int to,
        stalled_ms; /* The fewest stalls that excuse the failure, from the start of the phase. */
} stalled_phases[] = {
    {"violations", "'checker':'validity','policy':'expected'", 10100, 50},
    {"expect", "'metric':'mutex.locks_lost','op':'ge','value':1", 10100, 50},
    {"expect", "'metric':'rc.no_quorum','op':'eq','value':0", 10100, 50},
    {"expect", "'metric':'acquire.max_ms','op':'le','value':240", 10400, 20},
    {"expect", "'metric':'acquire.p50_ms','op':'le','value':200", 20000, 5},
    {"expect", "'metric':'rc.ok','op':'ge','value':2", 20000, 5},
    {"expect", "'metric':'rc.busy','op':'ge','value':2", 20000, 50},       /* none at all */
    {"expect", "'metric':'probe.high','op':'ge','value':0.98", 20000, 50}, /* not measured */
    {"expect_error", "'node':1,'text':'OOM'", 20000, 50},
};

START_TEST(stalls_excuse_only_what_fits_inside_them)
{
    for (int missing_ms = 0; missing_ms <= 1; missing_ms++) {
        begin_held();
        add_stalls(0, 10000, 100);
        phase("fault", 10000);
        acquire("w2", 1, 10000, 10400, 0);
        fail_acquire(11000, 2, "error", "");
        add_stalls(10000, stalled_phases[_i].to, stalled_phases[_i].stalled_ms - missing_ms);
        record(stalled_phases[_i].type, 10000, "%s,'phase':'fault'", stalled_phases[_i].fields);
        finish_excused(missing_ms == 0);
    }
}
END_TEST

START_TEST(stalls_excuse_a_missing_recovery_only_if_they_took_half_of_the_phase)
{
    begin_held();
    phase("recovery", 8000);
    add_stalls(0, 20000, 49 + _i);
    finish_excused(_i == 1);
}
END_TEST

START_TEST(stalls_excuse_no_safety_violation)
{
    begin_overlap();
    stall(0, 20000);
    fail_step(10000);
    finish_with(VERDICT_UNSAFE, "mutex");
    ck_assert(!analysis->stalled);
}
END_TEST

/* Reads of nodes 1, 4 and 5 last from 6 s to 7 s. */
static const struct {
    const char *action, *nodes;
    int from, to;
    bool excused;
} slow_servers[] = {
    {"pause", "'nodes':[1,4,5]", 6010, 6990, false},
    {"pause", "'nodes':[]", 6010, 6990, false}, /* a promoted replica */
    {"pause", "'nodes':[2]", 6010, 6990, true},
    {"pause", "'nodes':[1]", 3000, 4000, true},
    {"pause", "'nodes':[1]", 8000, 9000, true},
    {"command", "'nodes':[1]", 3000, 3001, false},
    {"partition", "'nodes':[1]", 6010, 6990, true},
};

START_TEST(slow_server_excuses_a_failure_unless_a_fault_slowed_it)
{
    for (int timed_out = 0; timed_out <= 1; timed_out++) {
        begin_held();
        fault(slow_servers[_i].action, slow_servers[_i].from, slow_servers[_i].to,
              slow_servers[_i].nodes);
        if (timed_out)
            record("timeout", 7000, "'node':1,'since_ns':%" PRId64, AT(6000));
        else
            sample_between(0x1, 6000, 7000, NULL, 0);
        sample_between(0x18, 6000, 7000, NULL, 0);
        fail_step(2000);
        finish_excused(slow_servers[_i].excused);
    }
}
END_TEST

/* The failure is that of a step, of the whole run or of a phase. */
START_TEST(excuse_names_what_caused_most_of_the_stalls)
{
    for (int machine = 0; machine <= 1; machine++) {
        begin_held();
        phase("fault", 1000);
        sample_between(ALL_NODES, 0, 20000, NULL, 0);
        add_stalls(0, 20000, machine ? 51 : 49);
        if (_i == 0)
            fail_step(2000);
        else
            record("expect", 0, "'metric':'acquire.ok','op':'ge','value':2,'phase':'%s'",
                   _i == 1 ? "" : "fault");
        finish_with(VERDICT_INCONCLUSIVE,
                    machine ? "the machine stalled for" : "the servers were slow for");
        assert_contains(analysis->reason, machine ? "less load" : "less busy servers");
    }
}
END_TEST

START_TEST(slow_server_changes_no_pass_and_excuses_no_safety_violation)
{
    begin_held();
    sample_between(ALL_NODES, 0, 20000, NULL, 0);
    finish_passing();

    begin_overlap();
    sample_between(ALL_NODES, 0, 20000, NULL, 0);
    fail_step(10000);
    finish_with(VERDICT_UNSAFE, "mutex");
}
END_TEST

START_TEST(orphan_is_inconclusive_if_its_own_server_may_have_extended_it_late)
{
    static const struct {
        int node, until, ttl_ms;
        bool excused;
    } cases[] = {
        {1, 1900, 900, true}, {2, 1900, 900, false}, {1, 300, 900, false}, {1, 2990, -1, false}};

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        begin_held();
        sample(0x1, 10, "w1-1", 1990);
        extend("w1", 100, "no_quorum", 0);
        release("w1", 1, 110);
        record("timeout", cases[i].until, "'node':%d,'since_ns':%" PRId64, cases[i].node, AT(30));
        sample(0x1, 3000, "w1-1", cases[i].ttl_ms);
        finish_with(cases[i].excused ? VERDICT_INCONCLUSIVE : VERDICT_FAIL, "orphans");
        if (cases[i].excused)
            assert_contains(analysis->reason, "the servers were slow for");
    }
}
END_TEST

START_TEST(many_excused_orphans_do_not_hide_another)
{
    char keys[4096];
    int used = 0;

    begin_held();
    release("w1", 1, 110);
    for (int i = 1; i <= 101; i++)
        used += snprintf(keys + used, sizeof keys - (size_t)used, "['%s','%d',900],", lock_key, i);
    record("timeout", 3900, "'node':1,'since_ns':%" PRId64, AT(1030));
    for (int t = 1000; t <= 4000; t += 3000)
        record("sample", t, "'node':1,'since_ns':%" PRId64 ",'keys':[%s['%s','w1-1',-1]]", AT(t),
               keys, lock_key);
    finish_with(VERDICT_FAIL, "PTTL was -1");
    ck_assert_uint_eq(analysis->violation_count, 101);
}
END_TEST

START_TEST(slow_servers_excuse_no_missed_deadline)
{
    begin_held();
    acquire("w2", 1, 3000, 19000, 0);
    sample_between(ALL_NODES, 0, 20000, NULL, 0);
    finish_with(VERDICT_FAIL, "deadline");
}
END_TEST

START_TEST(slow_servers_excuse_a_failure_only_if_they_cost_the_quorum)
{
    static const struct {
        unsigned slow, slow_later;
        const char *refused;
        bool excused;
    } cases[] = {
        {0x3, 0, NULL, false},
        {0x7, 0, NULL, true},
        {0x3, 0xc, NULL, false},
        {0x1, 0, "'nodes':[4,5]", true},
        {0x1, 0, "'nodes':[1,5]", false},
        {0x1, 0, "'nodes':[1,2,3,4,5]", false},
    };

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        begin_held();
        if (cases[i].refused != NULL)
            fault("refuse", 3000, 9000, cases[i].refused);
        sample_between(cases[i].slow, 6000, 7000, NULL, 0);
        sample_between(cases[i].slow_later, 7000, 8000, NULL, 0);
        fail_step(2000);
        finish_excused(cases[i].excused);
    }
}
END_TEST

START_TEST(other_settings_excuse_only_missing_damage)
{
    begin_overridden(true, "TTL");
    declare("mutex", "expected", "");
    fail_step(2000);
    finish_excused(false);

    begin_overridden(true, "TTL");
    expect("acquire.ok", "le", 0);
    finish_with(VERDICT_FAIL, "must be at most 0");
}
END_TEST

START_TEST(excused_failure_does_not_hide_another)
{
    begin_held();
    stall(1000, 1100);
    expect("mutex.locks_lost", "ge", 1);
    expect("acquire.ok", "ge", 2);
    finish_with(VERDICT_FAIL, "the number of locks acquired was 1, but must be at least 2");
}
END_TEST

START_TEST(excused_violation_does_not_hide_another_of_its_checker)
{
    begin_held();
    phase("stalled", 1000);
    stall(1000, 2000);
    record("expect_error", 1000, "'node':1,'text':'OOM','phase':'stalled'");
    phase("calm", 2000);
    record("expect_error", 2000, "'node':1,'text':'OOM','phase':'calm'");
    finish_with(VERDICT_FAIL, "in phase calm");
}
END_TEST

START_TEST(failed_step_is_the_reason_although_it_cuts_the_run_short)
{
    begin();
    record("expect", 0, "'metric':'validity.locks','op':'ge','value':1,'precondition':true");
    record("fault", 1, "'fault':1,'action':'delay','state':'start'");
    record("step", 2, "'met':false,'text':'step 2: refused'");
    record("fault", 3, "'fault':1,'action':'delay','state':'stop','verified':false");
    finish_with(VERDICT_FAIL, "");
    ck_assert_str_eq(analysis->reason, "step 2: refused");
}
END_TEST

START_TEST(absent_metric_fails_its_expectation)
{
    begin_held();
    record("expect", 0, "'metric':'acquire.ok','phase':'missing','op':'eq','value':0");
    finish_with(VERDICT_FAIL,
                "in phase \"missing\", the number of locks acquired was not measured");
}
END_TEST

/* The fault starts at 1000 ms. The second prober succeeds before it, after it or never. */
static void begin_probed(int when)
{
    begin_held();
    fault("partition", 1000, 5000, "'nodes':[1]");
    lock_key = "p1";
    acquire("p1", 1, 900, 905, 0);
    lock_key = "p2";
    if (when < 2) {
        acquire("p2", 1, 900, when == 0 ? 999 : 1001, 0);
    } else {
        invoke("p2", 1, "acquire", 900);
        complete("p2", 1, "acquire", 950, "no_quorum");
    }
    record("probe", 900, "'worker':'p1','result':'ok'");
    record("probe", 900, "'worker':'p2','result':'%s'", when < 2 ? "ok" : "failed");
    lock_key = "a";
}

START_TEST(failure_counts_only_if_every_prober_succeeded_before_the_first_fault)
{
    begin_probed(_i);
    fail_step(10000);
    if (_i == 0)
        finish_with(VERDICT_FAIL, "");
    else
        finish_with(VERDICT_INCONCLUSIVE, "p2 acquired no lock before the first fault");

    begin_probed(_i);
    finish_passing();

    begin_probed(_i);
    fail_step(10000);
    acquire("w2", 1, 200, 205, 0);
    finish_with(VERDICT_UNSAFE, "mutex");
}
END_TEST

START_TEST(inconclusive_ranks_between_fail_and_unsafe)
{
    static const struct {
        const char *type, *fields, *reason;
    } cases[] = {
        {"error", "'text':'no server'", "no server"},
        {"fault", "'fault':7,'action':'pause','state':'start','verified':false", "fault 7 (pause)"},
        {"step", "'met':false,'text':'not held','precondition':true", "not held"},
    };

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        begin_held();
        expect("acquire.ok", "ge", 5);
        record(cases[i].type, 1, "%s", cases[i].fields);
        finish_with(VERDICT_INCONCLUSIVE, cases[i].reason);

        begin_overlap();
        record(cases[i].type, 1, "%s", cases[i].fields);
        finish_with(VERDICT_UNSAFE, "mutex");
    }
}
END_TEST

START_TEST(missing_evidence_is_inconclusive_but_hides_no_failure)
{
    begin_held();
    record("expect", 0, "'metric':'acquire.ok','op':'ge','value':9,'precondition':true");
    expect("acquire.ok", "ge", 1 + _i);
    finish_with(_i == 0 ? VERDICT_INCONCLUSIVE : VERDICT_FAIL, _i == 0 ? "least 9" : "least 2");
}
END_TEST

START_TEST(checkers_without_input_explain_why_they_did_not_run)
{
    begin();
    finish_with(VERDICT_INCONCLUSIVE, "no lock was acquired");
    for (int id = 0; id < CHECKER_COUNT; id++) {
        ck_assert(!analysis->checkers[id].ran);
        ck_assert_str_ne(analysis->checkers[id].note, "");
        ck_assert_int_eq(checker_find(analysis->checkers[id].name), id);
    }
    ck_assert_ptr_null(analysis_metric(analysis, "mutex.locks_lost", ""));
    ck_assert_ptr_null(analysis_metric(analysis, "rc.ok", ""));
}
END_TEST

START_TEST(locks_without_validity_prove_nothing)
{
    begin();
    invoke("w1", 1, "acquire", 0);
    grant("w1", 1, 5, 0, "'owner':''");
    finish_with(VERDICT_INCONCLUSIVE, "every lock had expired");
}
END_TEST

START_TEST(many_allowed_violations_do_not_hide_another)
{
    begin();
    phase("fault", 0);
    declare("mutex", "allowed", "fault");
    for (int i = 1; i <= 300; i++)
        acquire("w1", i, i, i + 0.5, 0);
    phase("after", 5000);
    acquire("w2", 1, 6000, 6005, 0);
    acquire("w3", 1, 6010, 6015, 0);
    finish_with(VERDICT_UNSAFE, "w2 and w3");
    assert_metric("mutex.violations", 300);
    ck_assert_uint_eq(analysis->violation_count, 101);
}
END_TEST

/* Metrics */

/* Add one probe every 100 ms: '+' succeeded, '-' failed and '.' was missed. */
static void add_probes(const char *results)
{
    for (int i = 0; results[i] != '\0'; i++)
        record("probe", 100 * i, "'worker':'p1','result':'%s'",
               results[i] == '+'   ? "ok"
               : results[i] == '-' ? "failed"
                                   : "missed");
}

/* A quarter of the probes is lost. */
static const struct {
    const char *probes;
    int stalled_ms; /* The fewest of every 100 ms that excuse the loss. */
} stalled_probes[] = {
    {"+++++++++++++++-----", 13},
    {"+++++++++++++++-....", 13},
    {"+++++++++++++++.....", 3},
    {"++++++++++++++-+....", 5},
};

START_TEST(stalls_excuse_more_slow_probes_than_failed_ones)
{
    for (int missing_ms = 0; missing_ms <= 1; missing_ms++) {
        begin_held();
        add_probes(stalled_probes[_i].probes);
        add_stalls(10, 20000, stalled_probes[_i].stalled_ms - missing_ms);
        expect("probe.availability", "ge", 1);
        finish_excused(missing_ms == 0);
    }
}
END_TEST

/* The run lasts 20 s, and its phase "fault" 1 s. */
static const struct {
    const char *probes, *metric, *phase, *op;
    double limit;
    enum verdict verdict;
} probed_limits[] = {
    {"++++", "outage_ms", "", "lt", 100, VERDICT_PASS},
    {"++++", "outage_ms", "", "lt", 99, VERDICT_INCONCLUSIVE},
    {"++++", "outage_ms", "fault", "eq", 0, VERDICT_INCONCLUSIVE},
    {"+", "outage_ms", "", "lt", 5000, VERDICT_INCONCLUSIVE},
    {"+--+", "outage_ms", "", "le", 300, VERDICT_PASS},
    {"+--+", "outage_ms", "", "le", 299, VERDICT_INCONCLUSIVE},
    {"+--+", "outage_ms", "", "le", 199, VERDICT_FAIL},
    {"+--+", "outage_ms", "", "lt", 50, VERDICT_FAIL},
    {"+--+", "outage_ms", "", "gt", 100, VERDICT_PASS},
    {"+--+", "outage_ms", "", "gt", 101, VERDICT_INCONCLUSIVE},
    {"++++", "availability", "", "ge", 0.99, VERDICT_PASS},
    {"++++", "availability", "fault", "ge", 0.89, VERDICT_PASS},
    {"++++", "availability", "fault", "ge", 0.91, VERDICT_INCONCLUSIVE},
    {"+--+", "availability", "fault", "ge", 0.91, VERDICT_FAIL},
    {"++++", "count", "", "eq", 4, VERDICT_PASS},
};

START_TEST(limit_passes_only_if_the_probes_can_resolve_it)
{
    enum verdict verdict = probed_limits[_i].verdict;

    begin_held();
    phase("fault", 0);
    phase("after", 1000);
    add_probes(probed_limits[_i].probes);
    record("expect", 0, "'metric':'probe.%s','phase':'%s','op':'%s','value':%g",
           probed_limits[_i].metric, probed_limits[_i].phase, probed_limits[_i].op,
           probed_limits[_i].limit);
    finish_with(verdict, verdict == VERDICT_INCONCLUSIVE ? "probe_interval" : "");
    ck_assert(analysis->expectations[0].met == (verdict == VERDICT_PASS));
}
END_TEST

START_TEST(each_fault_between_two_probes_may_hide_an_outage)
{
    begin_held();
    for (int i = 0; i < 3; i++) {
        phase("fault", 100 * i + 10);
        phase("after", 100 * i + 90);
    }
    add_probes("++++");
    record("expect", 0, "'metric':'probe.availability','phase':'','op':'ge','value':0.99");
    finish_with(VERDICT_INCONCLUSIVE, "probe_interval");
}
END_TEST

START_TEST(unresolved_limit_does_not_hide_a_failure)
{
    begin_held();
    add_probes("++++");
    expect("probe.outage_ms", "lt", 50);
    expect("acquire.ok", "ge", 2);
    finish_with(VERDICT_FAIL, "must be at least 2");
}
END_TEST

START_TEST(hanging_scores_no_better_than_failing)
{
    begin();
    phase("before", 0);
    phase("fault", 200);
    add_probes(_i == 0 ? "++-----+-+" : "++-....+-+");
    finish();
    assert_metric("probe.count", 10);
    assert_metric("probe.outage_ms", 500);
    assert_phase_metric("probe.availability", "before", 1);
    assert_phase_metric("probe.outage_ms", "before", 0);
    assert_phase_metric("probe.availability", "fault", 0.25);
}
END_TEST

START_TEST(reads_over_half_the_node_timeout_excuse_only_their_share_of_an_outage)
{
    static const struct {
        int read_ms, every_ms;
        bool excused;
    } cases[] = {{51, 200, true}, {50, 200, false}, {51, 2000, false}};

    begin_held();
    add_probes("+++++++++++++++-----");
    for (int t = 3000; t < 20000; t += cases[_i].every_ms)
        sample_between(ALL_NODES, t, t + cases[_i].read_ms, NULL, 0);
    expect("probe.availability", "ge", 1);
    finish_excused(cases[_i].excused);
}
END_TEST

START_TEST(probe_that_outlasts_a_fault_is_not_a_success_during_it)
{
    begin();
    phase("fault", 0);
    phase("after", 450);
    add_probes("--+..+");
    finish();
    assert_phase_metric("probe.availability", "fault", 0);
}
END_TEST

START_TEST(probes_missed_during_a_stall_are_not_counted)
{
    begin();
    add_probes("+...++");
    if (_i == 0)
        stall(50, 250);
    else
        fault("pause-client", 50, 250, "'params':{'worker':'p1'}");
    finish();
    assert_metric("probe.availability", 0.75);
    ck_assert_uint_eq(analysis->probe_count, 4); /* The chart shows these. */
}
END_TEST

START_TEST(latency_excludes_waiting_for_the_owner)
{
    begin_held();
    release("w1", 1, 900);
    acquire("w2", 1, 10, 907, 0);
    lock_key = "b";
    acquire("p1", 1, 0, 30, 0);
    finish();
    assert_metric("acquire.p50_ms", 5);
    assert_metric("acquire.max_ms", 7);
    assert_metric("probe.p50_ms", 30);
}
END_TEST

START_TEST(handover_needs_a_different_worker)
{
    begin_held();
    phase("before", 0);
    acquire("w1", 2, 2000, 2005, 0);
    phase("fault", 4000);
    acquire("w2", 1, 3900, 4005, 0);
    finish();
    assert_phase_metric("acquire.handovers", "before", 0);
    assert_phase_metric("acquire.handovers", "fault", 1);
    assert_phase_metric("acquire.per_s", "before", 0.5);
    assert_metric("acquire.jain", 0.6);
}
END_TEST

START_TEST(results_are_counted)
{
    begin_held();
    phase("fault", 50);
    extend("w1", 100, "ok", 2078);
    extend("w1", 110, "no_quorum", 0);
    event("w1", 120, "failing", 0);
    fail_acquire(200, 3, "ours", "");
    finish();
    assert_metric("acquire.returned", 2);
    assert_metric("extend.ok", 1);
    assert_metric("extend.failed", 2);
    assert_metric("rc.ok", 1);
    assert_phase_metric("rc.ok", "fault", 0);
    assert_phase_metric("rc.no_quorum", "fault", 1);
}
END_TEST

START_TEST(loss_is_false_only_with_keys_and_time_left)
{
    begin_held();
    sample(ALL_NODES, 10, "w1-1", 1990);
    if (_i == 1)
        sample(0x7, 300, NULL, 0);
    event("w1", _i == 2 ? 1900 : 500, "lost", 0);
    finish();
    assert_metric("lost.false", _i == 0);
    assert_metric("lost.true", _i != 0);
}
END_TEST

START_TEST(misspelled_names_are_unknown)
{
    ck_assert_ptr_null(metric_find("mutex.violation"));
    ck_assert_ptr_null(metric_find("probe.violations"));
    ck_assert_int_eq(checker_find("mutx"), -1);
}
END_TEST

START_TEST(percentiles_are_exact)
{
    int64_t values[100];

    for (int i = 0; i < 100; i++)
        values[i] = 100 - i;
    stats_sort(values, 100);
    ck_assert_int_eq(stats_percentile(values, 100, 0), 1);
    ck_assert_int_eq(stats_percentile(values, 100, 0.5), 50);
    ck_assert_int_eq(stats_percentile(values, 100, 0.99), 99);
    ck_assert_int_eq(stats_percentile(values, 100, 0.999), 100);
    ck_assert_int_eq(stats_percentile(values, 1, 0.5), 1);
}
END_TEST

START_TEST(wilson_interval_and_jain_index_match_known_values)
{
    const size_t even[] = {5, 5, 5, 5}, greedy[] = {7, 0, 0, 0}, none[] = {0, 0};

    ck_assert_double_eq_tol(stats_wilson(90, 100).low, 0.825634, 1e-6);
    ck_assert_double_eq_tol(stats_wilson(90, 100).high, 0.944771, 1e-6);
    ck_assert_double_eq(stats_wilson(10, 10).high, 1);
    ck_assert_double_eq(stats_wilson(0, 10).low, 0);
    ck_assert_double_eq(stats_jain(even, 4), 1);
    ck_assert_double_eq(stats_jain(greedy, 4), 0.25);
    ck_assert_double_eq(stats_jain(none, 2), 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("analysis_verdict");
    TCase *tests;

    tests = add_case(suite, "verdict");
    tcase_add_test(tests, operators_compare_with_the_expected_value);
    tcase_add_loop_test(tests, declared_violation_passes, 0, 2);
    tcase_add_test(tests, declaration_covers_only_its_checker_and_phase);
    tcase_add_loop_test(tests, phase_covers_the_overlap_or_the_acquisition, 0, 2);
    tcase_add_test(tests, control_with_other_settings_need_not_fire);
    tcase_add_test(tests, allowed_violation_need_not_occur);
    tcase_add_test(tests, control_that_does_not_fire_fails);
    tcase_add_loop_test(tests, stalls_excuse_a_step_only_if_they_took_half_of_its_limit, 0,
                        sizeof stalled_steps / sizeof stalled_steps[0]);
    tcase_add_loop_test(tests, stalls_excuse_only_what_fits_inside_them, 0,
                        sizeof stalled_phases / sizeof stalled_phases[0]);
    tcase_add_loop_test(tests, stalls_excuse_a_missing_recovery_only_if_they_took_half_of_the_phase,
                        0, 2);
    tcase_add_test(tests, stalls_excuse_no_safety_violation);
    tcase_add_test(tests, excused_violation_does_not_hide_another_of_its_checker);
    tcase_add_loop_test(tests, slow_server_excuses_a_failure_unless_a_fault_slowed_it, 0,
                        sizeof slow_servers / sizeof slow_servers[0]);
    tcase_add_loop_test(tests, excuse_names_what_caused_most_of_the_stalls, 0, 3);
    tcase_add_test(tests, slow_server_changes_no_pass_and_excuses_no_safety_violation);
    tcase_add_test(tests, orphan_is_inconclusive_if_its_own_server_may_have_extended_it_late);
    tcase_add_test(tests, many_excused_orphans_do_not_hide_another);
    tcase_add_test(tests, slow_servers_excuse_no_missed_deadline);
    tcase_add_test(tests, slow_servers_excuse_a_failure_only_if_they_cost_the_quorum);
    tcase_add_test(tests, other_settings_excuse_only_missing_damage);
    tcase_add_test(tests, excused_failure_does_not_hide_another);
    tcase_add_test(tests, failed_step_is_the_reason_although_it_cuts_the_run_short);
    tcase_add_test(tests, absent_metric_fails_its_expectation);
    tcase_add_loop_test(tests, failure_counts_only_if_every_prober_succeeded_before_the_first_fault,
                        0, 3);
    tcase_add_test(tests, inconclusive_ranks_between_fail_and_unsafe);
    tcase_add_loop_test(tests, missing_evidence_is_inconclusive_but_hides_no_failure, 0, 2);
    tcase_add_test(tests, checkers_without_input_explain_why_they_did_not_run);
    tcase_add_test(tests, locks_without_validity_prove_nothing);
    tcase_add_test(tests, many_allowed_violations_do_not_hide_another);

    tests = add_case(suite, "metrics");
    tcase_add_loop_test(tests, stalls_excuse_more_slow_probes_than_failed_ones, 0,
                        sizeof stalled_probes / sizeof stalled_probes[0]);
    tcase_add_loop_test(tests, hanging_scores_no_better_than_failing, 0, 2);
    tcase_add_loop_test(
        tests, reads_over_half_the_node_timeout_excuse_only_their_share_of_an_outage, 0, 3);
    tcase_add_loop_test(tests, limit_passes_only_if_the_probes_can_resolve_it, 0,
                        sizeof probed_limits / sizeof probed_limits[0]);
    tcase_add_test(tests, each_fault_between_two_probes_may_hide_an_outage);
    tcase_add_test(tests, unresolved_limit_does_not_hide_a_failure);
    tcase_add_test(tests, probe_that_outlasts_a_fault_is_not_a_success_during_it);
    tcase_add_loop_test(tests, probes_missed_during_a_stall_are_not_counted, 0, 2);
    tcase_add_test(tests, latency_excludes_waiting_for_the_owner);
    tcase_add_test(tests, handover_needs_a_different_worker);
    tcase_add_test(tests, results_are_counted);
    tcase_add_loop_test(tests, loss_is_false_only_with_keys_and_time_left, 0, 3);
    tcase_add_test(tests, misspelled_names_are_unknown);
    tcase_add_test(tests, percentiles_are_exact);
    tcase_add_test(tests, wilson_interval_and_jain_index_match_known_values);
    return test_run_suite(suite);
}
