/*
 * A minority of the nodes stays up, but answers writes with an error.
 */
#include <stdio.h>

#include "scenario.h"
#include "support.h"

enum {
    TTL_MS = 10000 /* gives a node timeout of 500 ms */
};

#define OOM "OOM command not allowed"
#define WARNING "refused a lock request: "

/* ---- warnings ----------------------------------------------------------- */

static const struct {
    const char *text;
    bool counts;
} errors[] = {
    {OOM, true},
    {"ERR an error that the library does not know", true},
    {"NOPERM no permissions to run the 'set' command", true},
    {"WRONGTYPE not a string", false},
    {"TRYAGAIN Multiple keys request during rehashing of slot", false},
    {"ASK 1 127.0.0.1:7001", false},
    {"MOVED 1 127.0.0.1:7001", false},
};

/* The refusals arrive after the quorum has decided, and the node accepts the releases. */
START_TEST(test_refusals_are_counted_and_logged_once_a_minute)
{
    struct sim *sim = scenario_new(3, 1, 1);
    bool counts = errors[_i].counts;

    sim->log_pattern = WARNING;
    sim_latency(sim, 0, 2, 5 * SIM_MS, 5 * SIM_MS);
    sim_set_error(sim, 2, SIM_SET, errors[_i].text);
    for (uint32_t second = 0; second < 90; second++) {
        ck_assert_int_eq(sim_try(sim, 0, "k", TTL_MS), REDLOCK_OK);
        sim_run(sim, SIM_S);
        ck_assert_uint_eq(sim_stats(sim, 0).refusals, counts ? second + 1 : 0);
        ck_assert_uint_eq(sim->log_matches, counts ? second / 60 + 1 : 0);
    }
    scenario_end(sim);
}
END_TEST

START_TEST(test_each_node_that_refuses_a_renewal_gets_its_own_warning)
{
    struct sim *sim = scenario_new(5, 1, 1);
    struct sim_lock *lock = scenario_hold_renewed(sim, 0, TTL_MS);

    sim->log_pattern = WARNING "MISCONF";
    for (uint32_t i = 0; i < 2; i++) {
        sim_set_error(sim, i, SIM_EXTEND, "MISCONF unable to persist to disk");
        sim_run(sim, TTL_MS * SIM_MS);
        ck_assert_uint_eq(sim->log_matches, i + 1);
    }
    scenario_release_and_end(sim, lock);
}
END_TEST

/* The proxy repeats the whole value, or only its beginning. */
START_TEST(test_warning_omits_a_value_that_a_proxy_repeats)
{
    bool is_shortened = (_i & 1) != 0, looks_for_value = (_i & 2) != 0;
    struct sim *sim = scenario_new(3, 1, 1);
    struct redlock__lease_config config = sim_lock_config(TTL_MS);
    struct sim_lock *lock = sim_acquire(sim, 0, "k", &config, NULL);
    char value[REDLOCK_OWNER_LEN], error[2 * REDLOCK_OWNER_LEN];

    (void)snprintf(value, sizeof value, "%s", sim_lock_value(lock));
    if (is_shortened)
        value[REDLOCK__VALUE_DIGITS - 1] = '\0';
    (void)snprintf(error, sizeof error, "ERR cannot forward SET k %s", value);
    sim_set_error(sim, 2, SIM_SET, error);
    sim->log_pattern = looks_for_value ? value : WARNING "ERR cannot forward SET k";
    sim_run(sim, SIM_S);
    ck_assert_uint_eq(sim->log_matches, looks_for_value ? 0 : 1);
    scenario_release_and_end(sim, lock);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("refused writes");
    TCase *t = test_add_case(suite, "warnings", NULL, NULL);

    tcase_add_loop_test(t, test_refusals_are_counted_and_logged_once_a_minute, 0,
                        (int)(sizeof errors / sizeof errors[0]));
    tcase_add_test(t, test_each_node_that_refuses_a_renewal_gets_its_own_warning);
    tcase_add_loop_test(t, test_warning_omits_a_value_that_a_proxy_repeats, 0, 4);
    return test_run_suite(suite);
}
