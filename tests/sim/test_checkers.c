/*
 * Negative controls for the simulator's checkers. Each test breaks one assumption and expects
 * the corresponding checker to fire.
 */
#include <string.h>

#include "lock/validity.h"
#include "scenario.h"
#include "support.h"

static void do_nothing(struct sim *sim, void *context)
{
    (void)sim;
    (void)context;
}

/* Run the checkers by scheduling an empty event. */
static void run_checkers(struct sim *sim)
{
    sim_at(sim, 0, do_nothing, NULL);
    sim_run(sim, 0);
}

/* Stop the client's timers from firing. */
static void disable_timers(struct sim *sim, uint32_t client)
{
    sim->clients[client].wake = UINT64_MAX;
    sim->clients[client].wake_ns = 0;
}

/* Assert that `check` fired, then free the simulation. */
static void end_with_violation(struct sim *sim, uint32_t check)
{
    ck_assert_uint_gt(sim_violations(sim, check), 0);
    ck_assert_ptr_nonnull(sim_violation(sim));
    ck_assert_ptr_nonnull(strstr(sim_violation(sim), "seed "));
    sim_free(sim);
}

START_TEST(test_detects_two_holders_with_a_minority_quorum)
{
    struct sim_config config = sim_defaults(5, 2, 1);
    config.quorum = 2;
    struct sim *sim = sim_new(&config);
    for (int i = 0; i < 5; i++)
        sim_refuse(sim, i < 2 ? 1 : 0, i,
                   true); /* client 0 reaches nodes 0 and 1, client 1 the rest */
    scenario_connect(sim);
    ck_assert_int_eq(sim_lock_now(sim, 0, "k", 1000)->result, REDLOCK_OK);
    ck_assert_uint_eq(sim_violations(sim, SIM_CHECK_EXCLUSIVE), 0);
    ck_assert_int_eq(sim_lock_now(sim, 1, "k", 1000)->result, REDLOCK_OK);
    end_with_violation(sim, SIM_CHECK_EXCLUSIVE);
}
END_TEST

START_TEST(test_detects_two_holders_after_data_loss)
{
    struct sim *sim = scenario_new(3, 2, 2);
    sim_refuse(sim, 0, 2, true);
    sim_cut(sim, 0, 2, false);
    sim_run(sim, SIM_MS);
    ck_assert_int_eq(sim_lock_now(sim, 0, "k", 1000)->result, REDLOCK_OK);
    sim_refuse(sim, 0, 1, true); /* the holder must not see the restart */
    sim_restart_server(sim, 1, false);
    sim_run(sim, 200 * SIM_MS);
    ck_assert_int_eq(sim_lock_now(sim, 1, "k", 1000)->result, REDLOCK_OK);
    end_with_violation(sim, SIM_CHECK_EXCLUSIVE);
}
END_TEST

/* Hold a lock until it expires, with the given clock rate errors. Return the simulation. */
static struct sim *hold_until_expiry(uint32_t drift_ppm, int64_t client_ppm, int64_t server_ppm,
                                     bool early, uint64_t seed)
{
    struct sim_config config = sim_defaults(3, 1, seed);
    config.drift_ppm = drift_ppm;
    config.early = early;
    struct sim *sim = sim_new(&config);
    sim->clients[0].rate_ppm = client_ppm;
    for (uint32_t i = 0; i < 3; i++)
        sim_server_set_rate(&sim->servers[i], server_ppm, 0);
    scenario_connect(sim);
    ck_assert_int_eq(sim_lock_now(sim, 0, "k", 2000)->result, REDLOCK_OK);
    sim_run(sim, 3 * SIM_S);
    return sim;
}

START_TEST(test_detects_fast_nodes_without_a_drift_allowance)
{
    end_with_violation(hold_until_expiry(0, 0, 50000, false, 3), SIM_CHECK_VALIDITY);
}
END_TEST

START_TEST(test_detects_a_slow_client_without_a_drift_allowance)
{
    end_with_violation(hold_until_expiry(0, -50000, 0, false, 4), SIM_CHECK_VALIDITY);
}
END_TEST

START_TEST(test_detects_drift_above_the_allowance)
{
    end_with_violation(hold_until_expiry(10000, -8000, 8000, true, 5), SIM_CHECK_VALIDITY);
}
END_TEST

START_TEST(test_accepts_drift_within_the_allowance)
{
    for (int64_t of_client = 0; of_client <= 10000; of_client += 1000) {
        struct sim *sim = hold_until_expiry(10000, -of_client, 10000 - of_client, true,
                                            (uint64_t)(_i * 100 + of_client));
        ck_assert_ptr_null(sim_violation(sim));
        sim_free(sim);
    }
}
END_TEST

START_TEST(test_detects_forward_clock_jumps)
{
    struct sim *sim = scenario_new(3, 1, 6);
    ck_assert_int_eq(sim_lock_now(sim, 0, "k", 1000)->result, REDLOCK_OK);
    sim_server_jump_clock(&sim->servers[0], SIM_S);
    sim_run(sim, 5 * SIM_MS);
    ck_assert_ptr_null(sim_violation(sim)); /* one node is tolerated */
    sim_server_jump_clock(&sim->servers[1], SIM_S);
    sim_run(sim, 5 * SIM_MS);
    end_with_violation(sim, SIM_CHECK_VALIDITY);
}
END_TEST

START_TEST(test_detects_keys_deleted_from_a_majority)
{
    struct sim *sim = scenario_new(5, 1, 7);
    ck_assert_int_eq(sim_lock_now(sim, 0, "k", 1000)->result, REDLOCK_OK);
    sim_run(sim, 5 * SIM_MS);
    for (uint32_t i = 0; i < 3; i++) {
        ck_assert_ptr_null(sim_violation(sim));
        sim_delete_key(sim, i, "k");
        run_checkers(sim);
    }
    end_with_violation(sim, SIM_CHECK_VALIDITY);
}
END_TEST

START_TEST(test_detects_an_orphan_after_a_dropped_release)
{
    struct sim *sim = scenario_new(3, 1, 8);
    struct sim_lock *lock = sim_lock_now(sim, 0, "k", 60000);
    sim_run(sim, 5 * SIM_MS);
    sim_trigger(sim, 0, 2, SIM_RELEASE, 1, SIM_DROP_REQUEST);
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    sim_run(sim, 100 * SIM_MS);
    sim_check_orphans(sim);
    end_with_violation(sim, SIM_CHECK_ORPHANS);
}
END_TEST

START_TEST(test_detects_an_orphan_after_a_detach)
{
    struct sim *sim = scenario_new(3, 1, 9);
    struct sim_lock *lock = sim_lock_now(sim, 0, "k", 60000);
    sim_check_orphans(sim);
    ck_assert_ptr_null(sim_violation(sim)); /* the key still has an owner */
    sim_free_lock(sim, lock, true);
    sim_check_orphans(sim);
    end_with_violation(sim, SIM_CHECK_ORPHANS);
}
END_TEST

START_TEST(test_detects_an_overdue_operation)
{
    struct sim *sim = scenario_new(3, 1, 10);
    struct redlock__lease_config config = sim_lock_config(1000);
    for (uint32_t i = 0; i < 3; i++)
        sim_pause_server(sim, i);
    ck_assert_ptr_nonnull(sim_acquire(sim, 0, "k", &config, NULL));
    disable_timers(sim, 0);
    sim_run(sim, 2 * SIM_S);
    run_checkers(sim);
    end_with_violation(sim, SIM_CHECK_BOUNDS);
}
END_TEST

START_TEST(test_detects_a_late_lost_event)
{
    struct sim *sim = scenario_new(3, 1, 11);
    ck_assert_int_eq(sim_lock_now(sim, 0, "k", 1000)->result, REDLOCK_OK);
    sim_run(sim, 10 * SIM_MS);
    disable_timers(sim, 0);
    sim_run(sim, 2 * SIM_S);
    run_checkers(sim);
    end_with_violation(sim, SIM_CHECK_LOST);
}
END_TEST

START_TEST(test_detects_a_duplicate_lost_event)
{
    struct sim *sim = scenario_new(3, 1, 12);
    struct sim_lock *lock = sim_lock_now(sim, 0, "k", 100);
    lock->lost = 1; /* simulate an earlier LOST event */
    sim_run(sim, SIM_S);
    ck_assert_uint_eq(lock->lost, 2);
    end_with_violation(sim, SIM_CHECK_LOST);
}
END_TEST

START_TEST(test_detects_a_lock_held_again_after_it_ended)
{
    struct sim *sim = scenario_new(3, 1, 17);
    struct sim_lock *lock = sim_lock_now(sim, 0, "k", 1000);
    lock->over = true; /* simulate an expiry between two events */
    run_checkers(sim);
    end_with_violation(sim, SIM_CHECK_LOST);
}
END_TEST

START_TEST(test_detects_an_event_for_an_unknown_lock)
{
    struct sim *sim = scenario_new(3, 1, 13);
    struct redlock__lease_config config = sim_lock_config(1000);
    struct redlock__lease *lease = NULL;
    ck_assert_int_eq(redlock__engine_acquire(sim->clients[0].engine, "k", 1, &config,
                                             sim_clock(&sim->clients[0], sim->now_ns), &lease),
                     REDLOCK_OK);
    sim_drive(sim, 0);
    sim_run(sim, 50 * SIM_MS);
    end_with_violation(sim, SIM_CHECK_EVENTS);
}
END_TEST

START_TEST(test_detects_unsafe_commands)
{
    static const char *const unsafe[] = {"*2\r\n$3\r\nDEL\r\n$1\r\nk\r\n",
                                         "*1\r\n$8\r\nFLUSHALL\r\n",
                                         "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r\n", "GET k\r\n"};
    struct sim *sim = scenario_new(3, 1, 14);
    sim_net_send(sim, sim_conn_of(sim, 0, 0), unsafe[_i], strlen(unsafe[_i]));
    sim_run(sim, 10 * SIM_MS);
    end_with_violation(sim, SIM_CHECK_WIRE);
}
END_TEST

START_TEST(test_detects_a_busy_loop)
{
    struct sim *sim = scenario_new(3, 1, 15);
    ck_assert_int_eq(sim_lock_now(sim, 0, "k", 1000)->result, REDLOCK_OK);
    sim->clients[0].clock_ns += 3600 * SIM_S;
    for (int i = 0; i < 300; i++)
        sim_drive(sim, 0);
    end_with_violation(sim, SIM_CHECK_SPIN);
}
END_TEST

START_TEST(test_disabled_checker_reports_nothing)
{
    struct sim *sim = scenario_new(3, 1, 16);
    sim->checks &= ~(uint32_t)SIM_CHECK_VALIDITY;
    ck_assert_int_eq(sim_lock_now(sim, 0, "k", 1000)->result, REDLOCK_OK);
    for (uint32_t i = 0; i < 3; i++)
        sim_delete_key(sim, i, "k");
    sim_run(sim, 5 * SIM_MS);
    ck_assert_ptr_null(sim_violation(sim));
    sim_free(sim);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("checkers");
    TCase *t = test_add_case(suite, "violations", NULL, NULL);

    tcase_add_test(t, test_detects_two_holders_with_a_minority_quorum);
    tcase_add_test(t, test_detects_two_holders_after_data_loss);
    tcase_add_test(t, test_detects_fast_nodes_without_a_drift_allowance);
    tcase_add_test(t, test_detects_a_slow_client_without_a_drift_allowance);
    tcase_add_test(t, test_detects_drift_above_the_allowance);
    tcase_add_test(t, test_detects_forward_clock_jumps);
    tcase_add_test(t, test_detects_keys_deleted_from_a_majority);
    tcase_add_test(t, test_detects_an_orphan_after_a_dropped_release);
    tcase_add_test(t, test_detects_an_orphan_after_a_detach);
    tcase_add_test(t, test_detects_an_overdue_operation);
    tcase_add_test(t, test_detects_a_late_lost_event);
    tcase_add_test(t, test_detects_a_duplicate_lost_event);
    tcase_add_test(t, test_detects_a_lock_held_again_after_it_ended);
    tcase_add_test(t, test_detects_an_event_for_an_unknown_lock);
    tcase_add_loop_test(t, test_detects_unsafe_commands, 0, 4);
    tcase_add_test(t, test_detects_a_busy_loop);

    TCase *quiet = test_add_case(suite, "no false alarms", NULL, NULL);
    tcase_add_loop_test(quiet, test_accepts_drift_within_the_allowance, 0, 20);
    tcase_add_test(quiet, test_disabled_checker_reports_nothing);
    return test_run_suite(suite);
}
