/*
 * A long-lived client follows changes in a node's condition. It recovers from temporary server
 * errors, and it does not rely on outdated server info.
 */
#include "scenario.h"
#include "support.h"

#define LENGTH(array) ((int)(sizeof(array) / sizeof((array)[0])))
#define RECOVERY_NS (2 * SIM_S)

enum {
    NODES = 3,
    TTL_MS = 20000
};

static const char busy[] = "BUSY Redis is busy running a script.";

static const char *const errors[] = {
    busy, "LOADING Redis is loading the dataset in memory",
    "OOM command not allowed when used memory > 'maxmemory'.",
    "ERR upstream failure", /* from a proxy; unknown to the library */
};

/* Create durable nodes with native commands, and two clients in strict mode. */
static struct sim *create_strict(void)
{
    struct sim_config config = sim_defaults(NODES, 2, scenario_seed(1));
    struct sim *sim;

    config.native = REDLOCK__CAN_SET_IFEQ | REDLOCK__CAN_DELEX;
    sim = scenario_strict(config, TTL_MS, true);
    sim_run(sim, 3 * SIM_S);
    return sim;
}

/* Make every node answer `command` with `error`, or normally if `error` is NULL. */
static void set_error(struct sim *sim, enum sim_command command, const char *error)
{
    for (uint32_t i = 0; i < sim->config.n; i++)
        sim_set_error(sim, i, command, error);
}

/* Acquire, extend and release a lock with client 0. Return the first failure, or REDLOCK_OK. */
static int run_cycle(struct sim *sim, const char *key, bool fence)
{
    struct redlock__lease_config config = sim_lock_config(1000);
    struct sim_lock *lock;
    int rc, released;

    config.fence = fence;
    lock = sim_acquire(sim, 0, key, &config, &rc);
    if (lock == NULL)
        return rc;
    rc = sim_wait(sim, lock);
    if (rc != REDLOCK_OK) {
        sim_free_lock(sim, lock, false);
        return rc;
    }
    rc = sim_extend_now(sim, lock, 0);
    released = sim_release_now(sim, lock);
    sim_run(sim, 10 * SIM_MS);
    return rc != REDLOCK_OK ? rc : released;
}

/* ---- temporary errors --------------------------------------------------- */

enum occasion {
    WHILE_CONNECTED,
    AT_FIRST_HANDSHAKE,
    AT_RECONNECT,
    AFTER_DURABLE_RESTART,
    AFTER_DATA_LOSS,
    OCCASIONS
};

/* Restart the client, its connections or node 0, as `occasion` requires. */
static void start_occasion(struct sim *sim, enum occasion occasion)
{
    if (occasion == AT_FIRST_HANDSHAKE)
        sim_start_client(sim, 0);
    else if (occasion == AT_RECONNECT)
        sim_cut(sim, 0, SIM_ALL, false);
    else if (occasion != WHILE_CONNECTED)
        sim_restart_server(sim, 0, occasion == AFTER_DURABLE_RESTART);
}

/* Fail `command` with `error` for a while, then assert that the client fully recovers. */
static void check_recovery(enum sim_command command, const char *error, enum occasion occasion)
{
    struct sim *sim = create_strict();
    int64_t quarantine_ns = occasion >= AFTER_DURABLE_RESTART ? (TTL_MS + 3000) * SIM_MS : 0;

    sim_kill_client(sim, 1);
    set_error(sim, command, error);
    start_occasion(sim, occasion);
    sim_run(sim, 8 * SIM_S + quarantine_ns);
    (void)run_cycle(sim, "plain", false);
    (void)run_cycle(sim, "fenced", true);
    sim_run(sim, 10 * SIM_MS);
    set_error(sim, command, NULL);
    sim_run(sim, RECOVERY_NS + quarantine_ns);

    sim_stop_server(sim, 2); /* the quorum now needs node 0 */
    sim->servers[0].natives = 0;
    ck_assert_msg(run_cycle(sim, "plain", false) == REDLOCK_OK, "no lock after %s", error);
    ck_assert_msg(run_cycle(sim, "fenced", true) == REDLOCK_OK, "no fenced lock after %s", error);
    ck_assert_msg(sim->servers[0].natives > 0, "no native commands after %s", error);
    ck_assert_int_eq(scenario_health(sim, 0, 1).durable, 1);
    scenario_end(sim);
}

START_TEST(test_client_recovers_from_an_error_at_any_command)
{
    for (int i = 0; i < LENGTH(errors); i++)
        check_recovery((enum sim_command)(_i / OCCASIONS), errors[i],
                       (enum occasion)(_i % OCCASIONS));
}
END_TEST

START_TEST(test_client_using_wait_recovers_from_an_error_at_any_command)
{
    struct sim_config config = sim_defaults(1, 1, scenario_seed(2));
    struct sim *sim;

    config.replicas = 1;
    sim = scenario_with(&config);
    set_error(sim, (enum sim_command)_i, busy);
    (void)run_cycle(sim, "k", false);
    set_error(sim, SIM_ANY, NULL);
    sim_run(sim, RECOVERY_NS);
    ck_assert_int_eq(run_cycle(sim, "k", false), REDLOCK_OK);
    scenario_end(sim);
}
END_TEST

START_TEST(test_lease_survives_busy_nodes)
{
    struct sim *sim = create_strict();
    struct sim_lock *lock = scenario_hold_renewed(sim, 0, TTL_MS);

    sim_run(sim, SIM_S);
    set_error(sim, SIM_ANY, busy);
    start_occasion(sim, _i == 0 ? WHILE_CONNECTED : AT_RECONNECT);
    sim_run(sim, 8 * SIM_S);
    set_error(sim, SIM_ANY, NULL);
    sim_run(sim, TTL_MS * SIM_MS);
    ck_assert(sim_held(sim, lock));
    scenario_end(sim);
}
END_TEST

/* Pass a lock from client 0 to a waiting client 1. Return the delay after the release. */
static int64_t measure_handover_ns(struct sim *sim, const char *key)
{
    struct redlock__lease_config config = sim_lock_config(TTL_MS);
    struct sim_lock *holder = sim_lock_now(sim, 0, key, TTL_MS), *waiter;
    int64_t released_ns, delay_ns;

    sim_run(sim, 10 * SIM_MS);
    config.wait_ms = REDLOCK_WAIT_FOREVER;
    config.poll_ms = 2000;
    waiter = sim_acquire(sim, 1, key, &config, NULL);
    sim_run(sim, 200 * SIM_MS);
    scenario_await_poll(sim, SIM_PTTL);
    ck_assert_int_eq(sim_release_now(sim, holder), REDLOCK_OK);
    released_ns = sim->now_ns;
    ck_assert_int_eq(sim_wait(sim, waiter), REDLOCK_OK);
    delay_ns = sim->now_ns - released_ns;
    ck_assert_int_eq(sim_release_now(sim, waiter), REDLOCK_OK);
    sim_run(sim, 10 * SIM_MS);
    return delay_ns;
}

static const enum sim_command wake_commands[] = {SIM_WAITING, SIM_BLPOP, SIM_DEL, SIM_LPUSH,
                                                 SIM_PEXPIRE};

START_TEST(test_wake_ups_resume_after_an_error)
{
    struct sim *sim = scenario_new(1, 2, 3);

    set_error(sim, wake_commands[_i], busy);
    (void)measure_handover_ns(sim, "first");
    set_error(sim, SIM_ANY, NULL);
    sim_run(sim, RECOVERY_NS);
    ck_assert_int_lt(measure_handover_ns(sim, "second"), 10 * SIM_MS);
    scenario_end(sim);
}
END_TEST

/* ---- flushed nodes ------------------------------------------------------ */

enum flush_variant {
    LONG_IDLE,
    FENCED,
    ONE_PERIOD_IDLE,
    OTHER_NODE_RECONNECTED,
    CHECK_FAILS,
    OLD_SAMPLE_UNANSWERED,
    FLUSH_VARIANTS
};

START_TEST(test_idle_client_gets_no_quorum_from_flushed_nodes)
{
    struct sim *sim = create_strict();
    struct redlock__lease_config config = sim_lock_config(TTL_MS);
    struct sim_lock *lock;

    if (_i == OLD_SAMPLE_UNANSWERED)
        sim_delay(sim, 0, SIM_ALL, SIM_DOWN);
    (void)sim_try(sim, 0, "takes a sample", 1000);
    sim_run(sim, (_i == OLD_SAMPLE_UNANSWERED ? 10 : 1010) * SIM_MS);
    sim_server_flush(&sim->servers[0]);
    sim_server_flush(&sim->servers[1]);
    if (_i == ONE_PERIOD_IDLE)
        sim_run(sim, 10 * SIM_MS); /* the last sample is now just over one period old */
    else
        sim_run(sim, _i == OLD_SAMPLE_UNANSWERED ? SIM_S : 10 * SIM_S);
    if (_i == OTHER_NODE_RECONNECTED) {
        sim_cut(sim, 0, 2, false);
        scenario_connect(sim);
    }
    if (_i == CHECK_FAILS)
        set_error(sim, SIM_READ_MARKER, busy);

    config.fence = _i == FENCED;
    lock = sim_acquire(sim, 0, "k", &config, NULL);
    sim_deliver(sim, 0, SIM_ALL);
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_NO_QUORUM);
    sim_free_lock(sim, lock, false);
    sim_run(sim, 10 * SIM_MS);
    scenario_end(sim);
}
END_TEST

START_TEST(test_client_that_wrote_the_markers_notices_a_flush)
{
    struct sim_config config = sim_defaults(NODES, 2, scenario_seed(1));
    struct sim *sim;

    config.max_ttl_ms = TTL_MS;
    sim = scenario_with(&config);
    sim_run(sim, TTL_MS * SIM_MS + 2 * RECOVERY_NS);
    ck_assert_int_eq(sim_try(sim, 1, "k", TTL_MS), REDLOCK_OK);
    sim_server_flush(&sim->servers[0]);
    sim_server_flush(&sim->servers[1]);
    sim_run(sim, RECOVERY_NS);
    ck_assert_int_eq(sim_try(sim, 1, "k", TTL_MS), REDLOCK_NO_QUORUM);
    sim_run(sim, 10 * SIM_MS);
    scenario_end(sim);
}
END_TEST

START_TEST(test_client_paused_in_its_handshake_notices_a_flush)
{
    struct sim *sim = create_strict();

    sim->config.connect_timeout_ms = sim->config.response_timeout_ms = 10000;
    sim_latency(sim, 0, SIM_ALL, SIM_MS, SIM_MS);
    sim_start_client(sim, 0);
    sim_run(sim, 3500 * SIM_US); /* the replies to the handshake are on their way */
    sim_pause_client(sim, 0);
    sim_server_flush(&sim->servers[0]);
    sim_server_flush(&sim->servers[1]);
    sim_run(sim, RECOVERY_NS);
    sim_resume_client(sim, 0);
    ck_assert_int_eq(sim_try(sim, 0, "k", TTL_MS), REDLOCK_NO_QUORUM);
    sim_run(sim, 10 * SIM_MS);
    scenario_end(sim);
}
END_TEST

START_TEST(test_idle_client_gets_no_quorum_after_a_clock_jump)
{
    struct sim *sim = create_strict();

    sim_server_jump_clock(&sim->servers[0], 5 * SIM_S);
    sim_server_jump_clock(&sim->servers[1], 5 * SIM_S);
    sim_run(sim, SIM_S);
    ck_assert_int_eq(sim_try(sim, 0, "k", TTL_MS), REDLOCK_NO_QUORUM);
    sim_run(sim, 10 * SIM_MS);
    scenario_end(sim);
}
END_TEST

START_TEST(test_marker_check_adds_no_round_trip)
{
    struct sim *sim = create_strict();
    int64_t start_ns = sim->now_ns;
    uint64_t checks = sim_count(sim, 0, SIM_READ_MARKER);

    sim_latency(sim, 0, SIM_ALL, 5 * SIM_MS, 5 * SIM_MS);
    ck_assert_int_eq(sim_lock_now(sim, 0, "k", TTL_MS)->result, REDLOCK_OK);
    ck_assert_uint_eq(sim_count(sim, 0, SIM_READ_MARKER), checks + 1);
    ck_assert_int_lt(sim->now_ns - start_ns, 11 * SIM_MS);
    scenario_end(sim);
}
END_TEST

/* ---- eviction ----------------------------------------------------------- */

static void set_majority_evicting(struct sim *sim, bool evicting)
{
    sim->servers[0].evicting = sim->servers[1].evicting = evicting;
    sim_run(sim, RECOVERY_NS);
}

START_TEST(test_eviction_policy_changes_are_noticed_without_config)
{
    struct sim *sim = create_strict();
    bool new_client = _i == 1;

    set_error(sim, SIM_CONFIG_GET, "ERR unknown command 'CONFIG'");
    ck_assert_int_eq(run_cycle(sim, "k", false), REDLOCK_OK);
    set_majority_evicting(sim, true);
    if (new_client)
        sim_start_client(sim, 0);
    ck_assert_int_eq(run_cycle(sim, "k", false), REDLOCK_ERR_MISCONFIGURED);
    set_majority_evicting(sim, false);
    ck_assert_int_eq(run_cycle(sim, "k", false), REDLOCK_OK);
    scenario_end(sim);
}
END_TEST

/* ---- incomplete INFO ---------------------------------------------------- */

START_TEST(test_node_that_hides_its_replicas_votes_but_is_not_durable)
{
    struct sim *sim = create_strict();

    for (uint32_t i = 0; i < NODES; i++)
        sim->servers[i].role_only = true;
    sim_start_client(sim, 0);
    ck_assert_int_eq(run_cycle(sim, "k", true), REDLOCK_OK);
    ck_assert_int_eq(scenario_health(sim, 0, 0).durable, 0);
    scenario_end(sim);
}
END_TEST

/* Start a client in standard mode whose handshakes get an unrecognized error from INFO. */
static struct sim *create_with_failed_info(void)
{
    struct sim_config config = sim_defaults(NODES, 1, scenario_seed(1));
    struct sim *sim;

    config.native = REDLOCK__CAN_SET_IFEQ | REDLOCK__CAN_DELEX;
    sim = sim_new(&config);
    set_error(sim, SIM_INFO_SERVER, "ERR upstream failure");
    scenario_connect(sim);
    set_error(sim, SIM_INFO_SERVER, NULL);
    return sim;
}

START_TEST(test_lease_survives_a_run_id_that_is_read_late)
{
    struct sim *sim = create_with_failed_info();
    struct sim_lock *lock = scenario_hold_all(sim, TTL_MS);

    sim_run(sim, RECOVERY_NS);
    ck_assert_int_eq(sim_extend_now(sim, lock, 0), REDLOCK_OK);
    scenario_end(sim);
}
END_TEST

START_TEST(test_release_without_scripts_waits_for_the_server_version)
{
    struct sim *sim = create_with_failed_info();

    sim->servers[0].forbidden = REDLOCK__CAN_EVAL;
    ck_assert_int_eq(sim_try(sim, 0, "k", TTL_MS), REDLOCK_OK);
    sim_run(sim, RECOVERY_NS);
    ck_assert_int_eq(sim_try(sim, 0, "other", TTL_MS), REDLOCK_OK); /* takes a sample */
    sim_run(sim, RECOVERY_NS);
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), 0);
    scenario_end(sim);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("recovery");
    TCase *t = test_add_case(suite, "errors", NULL, NULL);

    tcase_add_loop_test(t, test_client_recovers_from_an_error_at_any_command, 0,
                        (SIM_ANY + 1) * OCCASIONS);
    tcase_add_loop_test(t, test_client_using_wait_recovers_from_an_error_at_any_command, 0,
                        SIM_ANY + 1);
    tcase_add_loop_test(t, test_lease_survives_busy_nodes, 0, 2);
    tcase_add_loop_test(t, test_wake_ups_resume_after_an_error, 0, LENGTH(wake_commands));

    t = test_add_case(suite, "changes", NULL, NULL);
    tcase_add_loop_test(t, test_idle_client_gets_no_quorum_from_flushed_nodes, 0, FLUSH_VARIANTS);
    tcase_add_test(t, test_client_that_wrote_the_markers_notices_a_flush);
    tcase_add_test(t, test_client_paused_in_its_handshake_notices_a_flush);
    tcase_add_test(t, test_idle_client_gets_no_quorum_after_a_clock_jump);
    tcase_add_test(t, test_marker_check_adds_no_round_trip);
    tcase_add_loop_test(t, test_eviction_policy_changes_are_noticed_without_config, 0, 2);
    tcase_add_test(t, test_node_that_hides_its_replicas_votes_but_is_not_durable);
    tcase_add_test(t, test_lease_survives_a_run_id_that_is_read_late);
    tcase_add_test(t, test_release_without_scripts_waits_for_the_server_version);
    return test_run_suite(suite);
}
