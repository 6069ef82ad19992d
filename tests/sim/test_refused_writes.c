/*
 * A minority of the nodes stays up, but answers writes with an error.
 */
#include <stdio.h>

#include "scenario.h"
#include "support.h"

enum {
    TTL_MS = 10000,  /* gives a node timeout of 500 ms */
    FAR = 2,         /* the distant node of three */
    LATENCY_MS = 40, /* one way; a handshake outlasts the brief wait for slow nodes */
    PROMPT_MS = 30   /* covers that wait, and an attempt on the near nodes */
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

/* A denied script counts if the extend is still current, and another error even after a release. */
START_TEST(test_refused_extend_is_counted)
{
    struct sim *sim = scenario_new(3, 1, 1);
    struct sim_lock *lock = scenario_hold_all(sim, TTL_MS);
    bool is_denied = _i == 0;

    sim_latency(sim, 0, 2, 5 * SIM_MS, 5 * SIM_MS);
    sim_set_error(sim, 2, SIM_EXTEND,
                  is_denied ? "NOPERM no permissions to run the 'eval' command" : OOM);
    ck_assert_int_eq(sim_extend_now(sim, lock, 0), REDLOCK_OK);
    if (is_denied)
        sim_run(sim, SIM_S);
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    sim_run(sim, SIM_S);
    ck_assert_uint_eq(sim_stats(sim, 0).refusals, 1);
    scenario_end(sim);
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

/* ---- the first attempt -------------------------------------------------- */

/* Create three nodes, of which the first refuses locks, and a client that has yet to connect. */
static struct sim *create_new_client(void)
{
    struct sim_config config = sim_defaults(3, 1, scenario_seed(1));
    struct sim *sim = sim_new(&config);

    sim_latency(sim, 0, FAR, LATENCY_MS * SIM_MS, LATENCY_MS * SIM_MS);
    sim_set_error(sim, 0, SIM_SET, OOM);
    sim_set_error(sim, 0, SIM_GRANT, OOM);
    return sim;
}

static void heal_and_end(struct sim *sim)
{
    sim_heal(sim);
    sim_run(sim, 2 * TTL_MS * SIM_MS);
    scenario_end(sim);
}

START_TEST(test_distant_node_replaces_a_near_one_that_refuses)
{
    struct sim *sim = create_new_client();
    struct redlock__lease_config config = sim_lock_config(TTL_MS);
    bool is_busy = (_i & 1) != 0;

    config.fence = (_i & 2) != 0;
    for (uint32_t i = 1; is_busy && i <= FAR; i++)
        sim_set_other_owner(sim, i, "k", TTL_MS);
    ck_assert_int_eq(sim_wait(sim, sim_acquire(sim, 0, "k", &config, NULL)),
                     is_busy ? REDLOCK_BUSY : REDLOCK_OK);
    ck_assert_uint_eq(sim_stats(sim, 0).attempts, 2);
    heal_and_end(sim);
}
END_TEST

START_TEST(test_hung_replacement_costs_one_connect_timeout)
{
    struct sim *sim = create_new_client();

    sim_pause_server(sim, FAR);
    ck_assert_int_eq(sim_try(sim, 0, "k", TTL_MS), REDLOCK_NO_QUORUM);
    ck_assert_int_le(sim->now_ns, (sim->config.connect_timeout_ms + PROMPT_MS) * SIM_MS);
    ck_assert_uint_eq(sim_stats(sim, 0).attempts, 2);
    heal_and_end(sim);
}
END_TEST

/* The third node is near, but is dead or refuses too. */
START_TEST(test_outage_is_reported_at_once_if_no_node_is_connecting)
{
    struct sim *sim = create_new_client();

    sim_latency(sim, 0, FAR, SIM_MS, SIM_MS);
    if (_i == 0)
        sim_stop_server(sim, FAR);
    else
        sim_set_error(sim, FAR, SIM_SET, OOM);
    ck_assert_int_eq(sim_try(sim, 0, "k", TTL_MS), REDLOCK_NO_QUORUM);
    ck_assert_int_le(sim->now_ns, PROMPT_MS * SIM_MS);
    ck_assert_uint_eq(sim_stats(sim, 0).attempts, 1);
    heal_and_end(sim);
}
END_TEST

/* Of five nodes, one refuses, one hangs, and the others show the owner. */
START_TEST(test_busy_lock_is_reported_without_awaiting_a_hung_node)
{
    struct sim_config config = sim_defaults(5, 1, scenario_seed(1));
    struct sim *sim = sim_new(&config);

    sim_set_error(sim, 0, SIM_SET, OOM);
    sim_pause_server(sim, 1);
    sim_latency(sim, 0, 4, SIM_MS / 2, SIM_MS / 2); /* The error arrives before the verdict. */
    for (uint32_t i = 2; i < 5; i++)
        sim_set_other_owner(sim, i, "k", TTL_MS);
    ck_assert_int_eq(sim_try(sim, 0, "k", TTL_MS), REDLOCK_BUSY);
    ck_assert_uint_eq(sim_stats(sim, 0).attempts, 1);
    heal_and_end(sim);
}
END_TEST

START_TEST(test_timeout_does_not_repeat_the_attempt)
{
    struct sim *sim = create_new_client();

    sim_pause_server(sim, FAR);
    sim_trigger(sim, 0, 0, SIM_SET, 1, SIM_DELAY_REQUEST);
    ck_assert_int_eq(sim_try(sim, 0, "k", TTL_MS), REDLOCK_NO_QUORUM);
    ck_assert_uint_eq(sim_stats(sim, 0).attempts, 1);
    heal_and_end(sim);
}
END_TEST

START_TEST(test_waiter_retries_without_awaiting_a_hung_node)
{
    struct sim *sim = create_new_client();
    struct redlock__lease_config config = sim_lock_config(TTL_MS);
    struct sim_lock *lock;

    config.wait_ms = TTL_MS;
    sim_pause_server(sim, FAR);
    lock = sim_acquire(sim, 0, "k", &config, NULL);
    sim_run(sim, PROMPT_MS * SIM_MS);
    ck_assert_uint_eq(sim_stats(sim, 0).refusals, 1);
    sim_set_error(sim, 0, SIM_SET, NULL);
    scenario_await_within(sim, lock, PROMPT_MS * SIM_MS);
    heal_and_end(sim);
}
END_TEST

/* Both searches are repeated, and one awaits the other's attempt on the only permit. That gets the
 * permit, finds it busy, or is refused again. */
START_TEST(test_repeated_search_awaits_the_attempt_of_another_thread)
{
    static const int results[][2] = {{REDLOCK_OK, REDLOCK_BUSY},
                                     {REDLOCK_BUSY, REDLOCK_BUSY},
                                     {REDLOCK_NO_QUORUM, REDLOCK_NO_QUORUM}};
    struct sim *sim = create_new_client();
    struct redlock__lease_config config = sim_lock_config(TTL_MS);
    struct sim_lock *first, *second;

    config.permits = 1;
    for (uint32_t i = 1; _i == 1 && i <= FAR; i++)
        sim_set_other_owner(sim, i, "k" REDLOCK_PERMIT_INFIX "1", TTL_MS);
    if (_i == 2)
        sim_set_error(sim, FAR, SIM_SET, OOM);
    first = sim_acquire(sim, 0, "k" REDLOCK_PERMIT_INFIX, &config, NULL);
    sim_run(sim, PROMPT_MS * SIM_MS);
    second = sim_acquire(sim, 0, "k" REDLOCK_PERMIT_INFIX, &config, NULL);
    sim_run(sim, 10 * LATENCY_MS * SIM_MS);
    ck_assert_int_eq(first->result, results[_i][sim_held(sim, second)]);
    ck_assert_int_eq(second->result, results[_i][!sim_held(sim, second)]);
    heal_and_end(sim);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("refused writes");
    TCase *t = test_add_case(suite, "warnings", NULL, NULL);

    tcase_add_loop_test(t, test_refusals_are_counted_and_logged_once_a_minute, 0,
                        (int)(sizeof errors / sizeof errors[0]));
    tcase_add_test(t, test_each_node_that_refuses_a_renewal_gets_its_own_warning);
    tcase_add_loop_test(t, test_refused_extend_is_counted, 0, 2);
    tcase_add_loop_test(t, test_warning_omits_a_value_that_a_proxy_repeats, 0, 4);

    t = test_add_case(suite, "first attempt", NULL, NULL);
    tcase_add_loop_test(t, test_distant_node_replaces_a_near_one_that_refuses, 0, 4);
    tcase_add_test(t, test_hung_replacement_costs_one_connect_timeout);
    tcase_add_loop_test(t, test_outage_is_reported_at_once_if_no_node_is_connecting, 0, 2);
    tcase_add_test(t, test_busy_lock_is_reported_without_awaiting_a_hung_node);
    tcase_add_test(t, test_timeout_does_not_repeat_the_attempt);
    tcase_add_test(t, test_waiter_retries_without_awaiting_a_hung_node);
    tcase_add_loop_test(t, test_repeated_search_awaits_the_attempt_of_another_thread, 0, 3);
    return test_run_suite(suite);
}
