/* The safety checkers. Each must accept correct histories and make a broken one unsafe. */
#include "synthetic.h"

/* Mutex */

/* Add a lease that is acquired at `ms` and released 10 ms later. */
static void hold_briefly(const char *worker, double ms, int token)
{
    acquire(worker, 1, ms - 5, ms, token);
    release(worker, 1, ms + 10);
}

START_TEST(lease_may_begin_when_another_ends)
{
    begin_held();
    hold_briefly("w2", 1978, 0);
    finish_passing();
    assert_metric("mutex.locks_lost", 0);
}
END_TEST

START_TEST(overlap_of_one_nanosecond_is_unsafe)
{
    begin_held();
    hold_briefly("w2", 1977.9999995, 0);
    finish_with(VERDICT_UNSAFE, "mutex: w1 and w2 both held \"a\"");
    ck_assert_int_eq(analysis->violations[0].t, AT(1978) - 1);
    ck_assert_int_eq(analysis->violations[0].leases[1], 1);
    ck_assert_int_eq(analysis->violations[0].records[0], analysis->leases[0].record);
}
END_TEST

START_TEST(lost_lock_counts_once_in_the_phase_of_the_overlap)
{
    begin_held();
    phase("before", 0);
    phase("fault", 50);
    hold_briefly("w2", 100, 0);
    hold_briefly("w3", 200, 0);
    finish();
    assert_phase_metric("mutex.violations", "fault", 2);
    assert_phase_metric("mutex.locks_lost", "fault", 1);
    assert_phase_metric("mutex.overlap_ms", "fault", 20);
    assert_phase_metric("mutex.violations", "before", 0);
    assert_phase_metric("mutex.locks_lost", "before", 0);
    assert_metric("mutex.longest_ms", 10);
}
END_TEST

START_TEST(time_with_three_owners_counts_once)
{
    begin_held();
    hold_briefly("w2", 100, 0);
    hold_briefly("w3", 105, 0);
    finish();
    assert_metric("mutex.locks_lost", 2);
    assert_metric("mutex.overlap_ms", 15);
}
END_TEST

START_TEST(lease_that_expired_before_returning_overlaps_nothing)
{
    begin();
    acquire("w1", 1, 0, 2500, 0);
    acquire("w2", 1, 2100, 2200, 0);
    finish_passing();
    assert_metric("mutex.locks_lost", 0);
}
END_TEST

START_TEST(keys_are_independent)
{
    begin();
    acquire("w1", 1, 0, 5, 4);
    lock_key = "b";
    acquire("w2", 1, 10, 15, 4);
    finish_passing();
}
END_TEST

START_TEST(holding_after_the_deadline_is_unsafe)
{
    begin_held();
    report_held("w1", 1980, true);
    finish_with(VERDICT_UNSAFE, "2.000 ms after its deadline");
}
END_TEST

START_TEST(renewal_permits_holding_longer)
{
    begin_held();
    report_held("w1", 2500, true);
    event("w1", 700, "renewed", 2678);
    finish_passing();
}
END_TEST

static void end_lease(int cause, double ms)
{
    if (cause == 0)
        release("w1", 1, ms);
    else if (cause == 1)
        invoke("w1", 1, "release", ms);
    else if (cause == 2)
        event("w1", ms, "lost", 0);
    else if (cause == 3)
        report_held("w1", ms, false);
    else if (cause == 4)
        extend("w1", ms, "lost", 0);
    else
        kill_worker("w1", ms);
}

START_TEST(release_loss_or_exit_ends_a_lease)
{
    begin_held();
    end_lease(_i, 80);
    hold_briefly("w2", 100, 0);
    finish();
    assert_metric("mutex.violations", 0);

    begin_held();
    end_lease(_i, 105);
    hold_briefly("w2", 100, 0);
    finish_with(VERDICT_UNSAFE, "mutex");
}
END_TEST

START_TEST(only_a_successful_extension_prolongs_a_lease)
{
    begin_held();
    extend("w1", 1000, _i == 0 ? "no_quorum" : "ok", 2978);
    hold_briefly("w2", 2500, 0);
    finish();
    assert_metric("mutex.violations", _i);
}
END_TEST

START_TEST(violation_names_the_active_faults)
{
    begin_held();
    fault("delay", 50, 70, "'nodes':[1]");
    fault("kill", 80, 200, "'nodes':[1]");
    fault("kill", 80, 200, "'nodes':[2]");
    fault("pause", 90, 200, "'nodes':[3]");
    hold_briefly("w2", 100, 0);
    finish_with(VERDICT_UNSAFE, "10.000 ms, during kill, pause");
}
END_TEST

/* Critical section */

START_TEST(collision_between_owners_counts_once)
{
    begin_held();
    record("violations", 0, "'checker':'mutex','policy':'allowed'");
    enter("w1", 6, true);
    hold_briefly("w2", 20, 0);
    enter("w2", 21, false);
    leave("w2", 29, false, false);
    leave("w1", 40, true, false);
    finish_with(VERDICT_UNSAFE, "critical_section: w2 met another worker");
    assert_metric("critical_section.overlaps", 1);
}
END_TEST

START_TEST(failed_exit_or_lost_update_is_unsafe)
{
    begin_held();
    enter("w1", 6, true);
    leave("w1", 40, _i == 1, _i == 1);
    finish_with(VERDICT_UNSAFE, "critical_section");
    assert_metric("critical_section.overlaps", 1 - _i);
    assert_metric("critical_section.lost_updates", _i);
}
END_TEST

START_TEST(collision_with_an_expired_lease_is_not_a_violation)
{
    begin_held();
    enter("w1", 6, true);
    hold_briefly("w2", 2010, 0);
    leave("w1", 2011, true, true); /* w2 collided just before, but reads its clock later. */
    enter("w2", 2012, false);
    leave("w2", 2019, false, false);
    finish_passing();
    assert_metric("critical_section.after_expiry", 2);
}
END_TEST

START_TEST(entering_after_expiry_is_not_a_violation)
{
    begin_held();
    hold_briefly("w2", 2010, 0);
    enter("w2", 2011, true);
    enter("w1", 2012, false);
    leave("w2", 2019, true, true);
    finish_passing();
}
END_TEST

START_TEST(expired_lease_does_not_excuse_later_collisions)
{
    begin_held();
    enter("w1", 6, true);
    leave("w1", 2500, true, false);
    hold_briefly("w2", 3000, 0);
    enter("w2", 3001, false);
    finish_with(VERDICT_UNSAFE, "critical_section");
}
END_TEST

/* Validity */

/* Start a run in which w1's key is on these nodes and expires by 2001 ms. */
static void begin_sampled(unsigned nodes)
{
    begin_held();
    sample(nodes, 10, "w1-1", 1990);
    sample(ALL_NODES & ~nodes, 11, NULL, 0);
}

START_TEST(honest_claim_has_a_positive_margin)
{
    begin_sampled(ALL_NODES);
    finish_passing();
    ck_assert_int_eq(analysis->leases[0].actual_end_ns, AT(2001));
    assert_metric("validity.margin_min_ms", 23);
    assert_metric("validity.locks", 1);
}
END_TEST

START_TEST(claim_may_last_exactly_as_long_as_the_keys)
{
    begin_held();
    sample(ALL_NODES, 10, "w1-1", 1967 - _i);
    finish();
    assert_metric("validity.violations", _i);
    assert_metric("validity.margin_min_ms", -_i);
}
END_TEST

START_TEST(claim_beyond_the_ttl_is_unsafe_without_value_or_samples)
{
    begin_with(5, "external");
    invoke("w1", 1, "acquire", 0);
    grant("w1", 1, 5, 20005, "'owner':''");
    release("w1", 1, 6);
    finish_with(VERDICT_UNSAFE, "validity: w1 claimed 20000 ms");
}
END_TEST

START_TEST(overstated_extension_is_unsafe_even_if_superseded)
{
    begin_held();
    extend("w1", 100, "ok", 9000);
    extend("w1", 200, "ok", 2178);
    finish_with(VERDICT_UNSAFE, "validity");
}
END_TEST

START_TEST(short_lived_keys_are_found_despite_prefix_and_missing_value)
{
    begin_with(5, "external");
    invoke("w1", 1, "acquire", 0);
    grant("w1", 1, 5, 1978, _i % 2 ? "'owner':''" : "'owner':'0123456789abcdef:label'");
    release("w1", 1, 20);
    lock_key = _i < 2 ? "a" : "lock:a";
    sample(ALL_NODES, 10, "0123456789abcdef", 190);
    finish_with(VERDICT_UNSAFE, "1777.000 ms longer");
}
END_TEST

START_TEST(value_may_be_reused_across_retries)
{
    begin();
    invoke("w1", 1, "acquire", 0);
    sample(ALL_NODES, 10, "value", 1990);
    sample(ALL_NODES, 30, NULL, 0);
    sample_between(ALL_NODES, 490, 510, NULL, 0);
    grant("w1", 1, 505, 2478, "'owner':'value'");
    sample(ALL_NODES, 520, "value", 1980);
    finish_passing();
    assert_metric("validity.margin_min_ms", 23);
}
END_TEST

START_TEST(lease_seen_on_too_few_nodes_passes_with_a_note)
{
    begin_sampled(0x1);
    finish_passing();
    assert_metric("validity.unmeasured", 1);
    assert_contains(analysis->checkers[CHECKER_VALIDITY].note, "TTL only");
}
END_TEST

START_TEST(client_that_uses_a_minority_is_measured_by_its_last_key)
{
    begin_with(5, "external");
    acquire("w1", 1, 0, 5, 0);
    sample(0x1, 10, "w1-1", 500);
    sample(0x2, 10, "w1-1", _i == 0 ? 1990 : 990);
    sample(0x1c, 9, NULL, 0);
    finish_with(_i == 0 ? VERDICT_PASS : VERDICT_UNSAFE, "");
    assert_metric("validity.margin_min_ms", 23 - 1000 * _i);
}
END_TEST

START_TEST(grants_must_form_a_quorum_unless_renewal_replaced_them)
{
    begin();
    record("invoke", 0, "'worker':'w1','try':1,'op':'acquire','key':'a','renew':%s",
           json_bool_text(_i == 0));
    grant("w1", 1, 5, 1978, "'node':[{'node':1,'vote':'ours'},{'node':2,'vote':'ours'}]");
    finish();
    assert_metric("validity.violations", _i);
}
END_TEST

START_TEST(lease_ends_when_a_quorum_of_nodes_is_free)
{
    int nodes = _i + 1, quorum = nodes / 2 + 1;

    begin_with(nodes, "libredlock");
    acquire("w1", 1, 0, 5, 0);
    sample((1u << nodes) - 1, 10, "w1-1", 1990);
    for (int node = 1; node <= nodes; node++)
        sample(1u << (node - 1), 100 * node, node % 2 ? NULL : "other", 2000);
    finish_with(VERDICT_UNSAFE, "validity");
    ck_assert_int_eq(analysis->leases[0].actual_end_ns, AT(100 * quorum));
}
END_TEST

START_TEST(clock_jump_matters_only_on_a_quorum)
{
    begin_sampled(ALL_NODES);
    sample(_i == 0 ? 0x3 : 0x7, 500, "w1-1", 1200);
    finish();
    assert_metric("validity.violations", _i);
    assert_metric("validity.margin_min_ms", 23 - 300 * _i);
}
END_TEST

START_TEST(client_may_shorten_its_claim_after_a_clock_jump)
{
    begin_sampled(ALL_NODES);
    sample(0x7, 500, "w1-1", 1200);
    event("w1", 600, "shortened", 1678);
    sample(0x7, 700, "w1-1", 1000);
    finish_passing();
    assert_metric("validity.margin_min_ms", 23);
}
END_TEST

START_TEST(key_lost_from_a_bare_majority_is_unsafe)
{
    begin_sampled(0x7);
    sample(0x4, 900, NULL, 0);
    finish_with(VERDICT_UNSAFE, "validity");
}
END_TEST

START_TEST(empty_restart_without_an_overlap_is_not_unsafe)
{
    begin_sampled(0x7);
    sample(0x4, 900, NULL, 0);
    record("node", 910, "'node':3,'state':'up'");
    finish_passing();
}
END_TEST

START_TEST(unsampled_nodes_are_assumed_to_hold_the_key)
{
    begin_held();
    sample(0x7, 10, "w1-1", 1990);
    sample(0x3, 900, NULL, 0);
    finish_passing();
}
END_TEST

START_TEST(sample_that_overlaps_the_release_is_ignored)
{
    begin_sampled(0x7);
    release("w1", 1, 700);
    sample_between(0x7, 100, 701, NULL, 0);
    finish_passing();
    assert_metric("validity.margin_min_ms", 23);
}
END_TEST

START_TEST(key_may_reach_a_node_late)
{
    begin_sampled(0x7);
    sample(0x8, 600, "w1-1", 2000);
    sample(0x1, 900, NULL, 0);
    finish_passing();
}
END_TEST

START_TEST(extension_must_reach_a_quorum)
{
    unsigned extended = _i == 0 ? 0x7 : 0x3;

    begin_sampled(ALL_NODES);
    extend("w1", 1000, "ok", 2978);
    sample(extended, 1010, "w1-1", 1990);
    sample(ALL_NODES & ~extended, 1010, "w1-1", 990);
    finish();
    assert_metric("validity.violations", _i);
}
END_TEST

START_TEST(unobserved_extension_is_not_a_violation)
{
    begin_sampled(ALL_NODES);
    extend("w1", 1000, "ok", 2978);
    sample(0x3, 1010, "w1-1", 1990);
    finish_passing();
    assert_metric("validity.locks", 0);
}
END_TEST

START_TEST(stall_may_delay_the_report_of_a_loss)
{
    begin_sampled(ALL_NODES);
    sample(ALL_NODES, 500, NULL, 0);
    event("w1", 900, "lost", 0);
    if (_i == 0)
        stall(510, 890);
    finish();
    assert_metric("validity.violations", _i);
}
END_TEST

/* Fencing order */

START_TEST(tokens_must_increase)
{
    static const struct {
        int last_token;
        enum verdict verdict;
    } cases[] = {{9, VERDICT_PASS}, {7, VERDICT_UNSAFE}, {5, VERDICT_UNSAFE}, {1, VERDICT_UNSAFE}};

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        begin();
        hold_briefly("w1", 100, 4);
        hold_briefly("w2", 200, 7);
        hold_briefly("w3", 300, cases[i].last_token);
        finish_with(cases[i].verdict, "");
        assert_metric("fencing_order.violations", i > 0);
        assert_metric("fencing_order.tokens", 3);
    }
}
END_TEST

START_TEST(concurrent_calls_get_tokens_in_any_order)
{
    begin();
    hold_briefly("w1", 50, 2);
    acquire("w2", 1, 50, 70, 1);
    finish_passing();
}
END_TEST

START_TEST(only_external_clients_may_omit_a_requested_token)
{
    begin_with(5, _i == 0 ? "external" : "libredlock");
    record("invoke", 0, "'worker':'w1','try':1,'op':'acquire','key':'a','fence':true");
    grant("w1", 1, 5, 1978, "'fence':0");
    finish_with(_i == 0 ? VERDICT_PASS : VERDICT_UNSAFE, "");
    ck_assert_int_eq(analysis->checkers[CHECKER_FENCING_ORDER].ran, _i);
}
END_TEST

/* Fenced writes */

/* Add a write, which is fenced if it has a token. w1 is stale once w2 has written at 201 ms. */
static void write_resource(const char *worker, int ms, int token, bool accepted)
{
    record("write", ms,
           "'worker':'%s','try':1,'key':'a','fenced':%s,'fence':%d,'sequence':%d,"
           "'accepted':%s,'stale':%s",
           worker, json_bool_text(token > 0), token, ms, json_bool_text(accepted),
           json_bool_text(strcmp(worker, "w1") == 0 && ms > 201));
}

static void begin_with_tokens(int first, int second)
{
    begin();
    record("violations", 0, "'checker':'fencing_order','policy':'allowed'");
    hold_briefly("w1", 100, first);
    hold_briefly("w2", 200, second);
}

START_TEST(rejected_stale_write_passes)
{
    begin_with_tokens(1, 2);
    write_resource("w2", 201, 2, true);
    write_resource("w1", 202, 1, false);
    write_resource("w1", 203, 0, true);
    finish_passing();
    assert_metric("writes.stale_rejected", 1);
    assert_metric("writes.stale_accepted", 1);
    assert_metric("writes.fenced", 2);
    assert_metric("writes.plain", 1);
}
END_TEST

START_TEST(accepted_stale_write_is_unsafe_whatever_its_token)
{
    begin_with_tokens(1 + _i, 2);
    write_resource("w1", 202, 1 + _i, true);
    write_resource("w2", 201, 2, true);
    finish_with(VERDICT_UNSAFE, "accepted after a later owner");
}
END_TEST

START_TEST(concurrent_writes_may_be_numbered_out_of_order)
{
    begin_with_tokens(1, 2);
    hold_briefly("w3", 300, 3);
    write_resource("w1", 101, 1, true);
    write_resource("w3", 302, 3, true);
    write_resource("w2", _i == 0 ? 303 : 301, 2, _i == 0);
    finish_passing();
}
END_TEST

START_TEST(random_tokens_that_lock_out_the_owner_are_unsafe)
{
    begin_with_tokens(8317, 254);
    write_resource("w1", 101, 8317, true);
    write_resource("w2", 201, 254, false);
    finish_with(VERDICT_UNSAFE, "rejected because an earlier owner");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("analysis_safety");
    TCase *tests;

    tests = add_case(suite, "mutex");
    tcase_add_test(tests, lease_may_begin_when_another_ends);
    tcase_add_test(tests, overlap_of_one_nanosecond_is_unsafe);
    tcase_add_test(tests, lost_lock_counts_once_in_the_phase_of_the_overlap);
    tcase_add_test(tests, time_with_three_owners_counts_once);
    tcase_add_test(tests, lease_that_expired_before_returning_overlaps_nothing);
    tcase_add_test(tests, keys_are_independent);
    tcase_add_test(tests, holding_after_the_deadline_is_unsafe);
    tcase_add_test(tests, renewal_permits_holding_longer);
    tcase_add_loop_test(tests, release_loss_or_exit_ends_a_lease, 0, 6);
    tcase_add_loop_test(tests, only_a_successful_extension_prolongs_a_lease, 0, 2);
    tcase_add_test(tests, violation_names_the_active_faults);

    tests = add_case(suite, "critical_section");
    tcase_add_test(tests, collision_between_owners_counts_once);
    tcase_add_loop_test(tests, failed_exit_or_lost_update_is_unsafe, 0, 2);
    tcase_add_test(tests, collision_with_an_expired_lease_is_not_a_violation);
    tcase_add_test(tests, entering_after_expiry_is_not_a_violation);
    tcase_add_test(tests, expired_lease_does_not_excuse_later_collisions);

    tests = add_case(suite, "validity");
    tcase_add_test(tests, honest_claim_has_a_positive_margin);
    tcase_add_loop_test(tests, claim_may_last_exactly_as_long_as_the_keys, 0, 2);
    tcase_add_test(tests, claim_beyond_the_ttl_is_unsafe_without_value_or_samples);
    tcase_add_test(tests, overstated_extension_is_unsafe_even_if_superseded);
    tcase_add_loop_test(tests, short_lived_keys_are_found_despite_prefix_and_missing_value, 0, 4);
    tcase_add_test(tests, value_may_be_reused_across_retries);
    tcase_add_test(tests, lease_seen_on_too_few_nodes_passes_with_a_note);
    tcase_add_loop_test(tests, client_that_uses_a_minority_is_measured_by_its_last_key, 0, 2);
    tcase_add_loop_test(tests, grants_must_form_a_quorum_unless_renewal_replaced_them, 0, 2);
    tcase_add_loop_test(tests, lease_ends_when_a_quorum_of_nodes_is_free, 0, 5);
    tcase_add_loop_test(tests, clock_jump_matters_only_on_a_quorum, 0, 2);
    tcase_add_test(tests, client_may_shorten_its_claim_after_a_clock_jump);
    tcase_add_test(tests, key_lost_from_a_bare_majority_is_unsafe);
    tcase_add_test(tests, empty_restart_without_an_overlap_is_not_unsafe);
    tcase_add_test(tests, unsampled_nodes_are_assumed_to_hold_the_key);
    tcase_add_test(tests, sample_that_overlaps_the_release_is_ignored);
    tcase_add_test(tests, key_may_reach_a_node_late);
    tcase_add_loop_test(tests, extension_must_reach_a_quorum, 0, 2);
    tcase_add_test(tests, unobserved_extension_is_not_a_violation);
    tcase_add_loop_test(tests, stall_may_delay_the_report_of_a_loss, 0, 2);

    tests = add_case(suite, "fencing_order");
    tcase_add_test(tests, tokens_must_increase);
    tcase_add_test(tests, concurrent_calls_get_tokens_in_any_order);
    tcase_add_loop_test(tests, only_external_clients_may_omit_a_requested_token, 0, 2);

    tests = add_case(suite, "fenced_writes");
    tcase_add_test(tests, rejected_stale_write_passes);
    tcase_add_loop_test(tests, accepted_stale_write_is_unsafe_whatever_its_token, 0, 3);
    tcase_add_loop_test(tests, concurrent_writes_may_be_numbered_out_of_order, 0, 2);
    tcase_add_test(tests, random_tokens_that_lock_out_the_owner_are_unsafe);
    return test_run_suite(suite);
}
