/*
 * The marker, and the start and length of the quarantine in strict mode.
 */
#include <string.h>

#include "scenario.h"
#include "support.h"

#define LENGTH(array) ((int)(sizeof(array) / sizeof((array)[0])))

enum {
    N = 3,
    MAX_TTL_MS = 10000,
    QUARANTINE_MS = 11102,
    CLIENT = 0,
    OTHER = 1
};

static const char no_permission[] = "NOPERM this user has no permissions to run the command";

static struct sim *sim;

/* Create nodes that can vote. Client OTHER is not running. */
static void create_nodes(bool durable, int seed)
{
    sim = scenario_strict(sim_defaults(N, 2, scenario_seed(8000 + (uint64_t)seed)), MAX_TTL_MS,
                          durable);
    sim_kill_client(sim, OTHER);
}

static void start_client(uint32_t client)
{
    sim_start_client(sim, client);
    scenario_connect(sim);
}

static void run_ms(int64_t ms)
{
    sim_run(sim, ms * SIM_MS);
}

/* Assert that node 0 regains its vote for a client in `ms` milliseconds, give or take 100. */
static void assert_votes_in(uint32_t client, int64_t ms)
{
    run_ms(ms - 100);
    ck_assert(!scenario_health(sim, client, 0).can_vote);
    run_ms(200);
    ck_assert(scenario_health(sim, client, 0).can_vote);
}

static void teardown(void)
{
    run_ms(10);
    scenario_end(sim);
}

/* ---- lost data ---------------------------------------------------------- */

/* The nodes have been up for a day, but no strict client has used them. */
START_TEST(test_new_nodes_are_quarantined_once_for_all_clients)
{
    struct sim_config config = sim_defaults(N, 2, scenario_seed(7000));

    config.max_ttl_ms = MAX_TTL_MS;
    sim = sim_new(&config);
    for (uint32_t i = 0; i < N; i++)
        sim->servers[i].started_wall_s -= 86400;
    ck_assert_int_eq(sim_try(sim, CLIENT, "k", MAX_TTL_MS), REDLOCK_NO_QUORUM);
    sim_kill_client(sim, CLIENT);
    run_ms(5000);
    start_client(OTHER);
    assert_votes_in(OTHER, QUARANTINE_MS - 5000);
    sim_stop_server(sim, 2);
    sim_start_client(sim, CLIENT);
    ck_assert_int_eq(sim_try(sim, CLIENT, "k", MAX_TTL_MS), REDLOCK_OK);
}
END_TEST

START_TEST(test_each_client_waits_for_its_own_maximum_ttl)
{
    create_nodes(false, 0);
    sim_server_flush(&sim->servers[0]);
    start_client(CLIENT);
    sim->config.max_ttl_ms = 2 * MAX_TTL_MS;
    sim->config.drift_ppm = 1; /* Other clients may still allow for 1%. */
    start_client(OTHER);
    assert_votes_in(CLIENT, QUARANTINE_MS - 40);
    assert_votes_in(OTHER, MAX_TTL_MS);
}
END_TEST

/*
 * The server was a replica, and has kept its run ID and its marker. No client saw that. The second
 * iteration repeats a promotion at the same offset.
 */
START_TEST(test_failback_with_the_same_run_id_is_quarantined)
{
    create_nodes(false, 0);
    if (_i == 1)
        sim_server_promote(&sim->servers[0]);
    uint64_t id = sim_write_marker(sim, 0);
    sim_server_promote(&sim->servers[0]);
    start_client(OTHER);
    ck_assert_uint_ne(scenario_marker(sim, 0).id, id);
    assert_votes_in(OTHER, QUARANTINE_MS);
}
END_TEST

START_TEST(test_snapshot_with_an_old_marker_costs_one_node_one_quarantine)
{
    create_nodes(false, 0);
    struct sim_lock *lock = scenario_hold_renewed(sim, CLIENT, MAX_TTL_MS);
    sim_restart_server(sim, 0, true);
    start_client(OTHER);
    ck_assert_int_eq(sim_try(sim, OTHER, "other", MAX_TTL_MS), REDLOCK_OK);
    assert_votes_in(OTHER, QUARANTINE_MS);
    ck_assert(sim_held(sim, lock));
    for (int i = 1; i < N; i++)
        ck_assert_uint_eq(sim_count(sim, i, SIM_WRITE_MARKER), 0);
}
END_TEST

/* The owner never sees the marker missing. */
START_TEST(test_new_marker_withdraws_the_vote_from_a_held_lock)
{
    create_nodes(false, 0);
    struct sim_lock *lock = scenario_hold_all(sim, MAX_TTL_MS);
    sim_write_marker(sim, 0);
    run_ms(1100);
    ck_assert_uint_eq(lock->lease->counted, 0x6);
}
END_TEST

/* The server's clock dates the marker, so a delayed write cannot vouch for a later flush. */
START_TEST(test_delayed_marker_starts_the_quarantine_when_it_arrives)
{
    create_nodes(false, 0);
    sim_server_flush(&sim->servers[0]);
    sim_trigger(sim, CLIENT, 0, SIM_WRITE_MARKER, 1, SIM_CUT_LATE);
    sim_start_client(sim, CLIENT);
    while (sim->links[CLIENT][0].triggers[0].armed)
        sim_run(sim, 10 * SIM_US);
    sim_refuse(sim, CLIENT, 0, true);
    run_ms(QUARANTINE_MS);
    ck_assert_ptr_null(sim_value(sim, 0, REDLOCK__MARKER_KEY));
    sim_deliver(sim, CLIENT, 0);
    run_ms(5);
    uint64_t id = scenario_marker(sim, 0).id;
    start_client(OTHER);
    assert_votes_in(OTHER, QUARANTINE_MS);
    ck_assert_uint_eq(scenario_marker(sim, 0).id, id);
}
END_TEST

START_TEST(test_idle_client_with_stale_replication_info_keeps_a_good_marker)
{
    create_nodes(false, 0);
    sim_server_promote(&sim->servers[0]);
    sim_write_marker(sim, 0);
    start_client(CLIENT);
    sim_server_promote(&sim->servers[0]);
    start_client(OTHER);
    run_ms(2 * QUARANTINE_MS);
    uint64_t id = scenario_marker(sim, 0).id;
    sim_trigger(sim, CLIENT, 0, SIM_INFO_REPLICATION, 1, SIM_DELAY_REQUEST);
    ck_assert_int_eq(sim_try(sim, CLIENT, "k", MAX_TTL_MS), REDLOCK_OK);
    run_ms(10);
    sim_deliver(sim, CLIENT, 0);
    run_ms(10);
    ck_assert_uint_eq(scenario_marker(sim, 0).id, id);
    ck_assert(scenario_health(sim, CLIENT, 0).can_vote);
}
END_TEST

/* ---- durable nodes ------------------------------------------------------ */

/* Its data could come from an older copy of its disk. */
START_TEST(test_restart_of_a_durable_node_starts_a_quarantine)
{
    create_nodes(true, 0);
    sim_kill_client(sim, CLIENT);
    sim_restart_server(sim, 0, true);
    start_client(OTHER);
    assert_votes_in(OTHER, QUARANTINE_MS);
}
END_TEST

/* ---- clocks ------------------------------------------------------------- */

/*
 * Node 0 restarts empty with its clock 300 s behind. After the correction, its marker looks old to
 * a new client. The node is the nearest, the farthest or at the same distance as the others.
 */
START_TEST(test_clock_jump_during_a_quarantine_moves_the_marker)
{
    create_nodes(false, _i);
    for (int i = 0; i < N; i++)
        if (_i % 3 == (i == 0))
            sim_latency(sim, CLIENT, i, 5 * SIM_MS, 5 * SIM_MS);
    sim_server_jump_clock(&sim->servers[0], -300 * SIM_S);
    sim_restart_server(sim, 0, false);
    run_ms(3000);
    uint64_t id = scenario_marker(sim, 0).id;
    sim_server_jump_clock(&sim->servers[0], 300 * SIM_S);
    run_ms(1100); /* a sampling period */
    start_client(OTHER);
    ck_assert_int_gt(scenario_health(sim, OTHER, 0).can_vote_in_ms, QUARANTINE_MS - 1200);
    run_ms(QUARANTINE_MS);
    ck_assert(scenario_health(sim, OTHER, 0).can_vote);
    ck_assert_uint_eq(scenario_marker(sim, 0).id, id);
}
END_TEST

START_TEST(test_later_clock_jump_quarantines_the_node_only_for_its_witness)
{
    create_nodes(false, 0);
    (void)scenario_hold_renewed(sim, CLIENT, MAX_TTL_MS);
    sim_server_jump_clock(&sim->servers[0], 2 * SIM_S);
    run_ms(3000);
    ck_assert_int_eq(scenario_health(sim, CLIENT, 0).eligibility, REDLOCK_ELIGIBILITY_CLOCK_JUMP);
    start_client(OTHER);
    ck_assert(scenario_health(sim, OTHER, 0).can_vote);
}
END_TEST

START_TEST(test_marker_from_the_future_costs_one_quarantine)
{
    create_nodes(false, 0);
    sim_server_flush(&sim->servers[0]);
    start_client(CLIENT);
    uint64_t id = scenario_marker(sim, 0).id;
    sim_kill_client(sim, CLIENT);
    sim_server_jump_clock(&sim->servers[0], -3600 * SIM_S);
    start_client(CLIENT);
    assert_votes_in(CLIENT, QUARANTINE_MS);
    start_client(OTHER);
    ck_assert(scenario_health(sim, OTHER, 0).can_vote);
    ck_assert_uint_eq(scenario_marker(sim, 0).id, id);
}
END_TEST

/* ---- permissions -------------------------------------------------------- */

/* Node 0 lacks a marker, or has one from its previous run. */
START_TEST(test_read_only_client_writes_nothing)
{
    create_nodes(true, 0);
    sim_kill_client(sim, CLIENT);
    if (_i == 0)
        sim_delete_key(sim, 0, REDLOCK__MARKER_KEY);
    else
        sim_restart_server(sim, 0, true);
    sim->config.read_only = true;
    start_client(CLIENT);
    run_ms(2 * QUARANTINE_MS);
    ck_assert(!scenario_health(sim, CLIENT, 0).can_vote);
    ck_assert_uint_eq(sim_count(sim, 0, SIM_WRITE_MARKER), 0);
}
END_TEST

static const struct {
    enum sim_command refused;
    const char *marker, *remedy;
} unreadable[] = {
    {SIM_INFO_SERVER, "", "+info"},       {SIM_INFO_REPLICATION, "", "+info"},
    {SIM_READ_MARKER, "", "+eval +time"}, {SIM_WRITE_MARKER, "", "~libredlock:*"},
    {SIM_PING, "since=0", "delete it"},
};

START_TEST(test_node_without_a_usable_marker_never_votes)
{
    create_nodes(false, 0);
    sim_stop_server(sim, 2);
    sim_server_set(&sim->servers[0], REDLOCK__MARKER_KEY, unreadable[_i].marker, 0, sim->now_ns);
    sim_set_error(sim, 0, unreadable[_i].refused, no_permission);
    start_client(CLIENT);
    run_ms(2 * QUARANTINE_MS);
    ck_assert_int_eq(scenario_health(sim, CLIENT, 0).eligibility, REDLOCK_ELIGIBILITY_UNREADABLE);
    struct sim_lock *lock = sim_lock_now(sim, CLIENT, "k", MAX_TTL_MS);
    ck_assert_int_eq(lock->result, REDLOCK_NO_QUORUM);
    ck_assert_ptr_nonnull(strstr(redlock__lease_vote_text(lock->lease, 0), unreadable[_i].remedy));
    ck_assert_str_eq(sim_value(sim, 0, REDLOCK__MARKER_KEY), unreadable[_i].marker);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("quarantine");
    TCase *t = test_add_case(suite, "quarantine", NULL, teardown);

    tcase_add_test(t, test_new_nodes_are_quarantined_once_for_all_clients);
    tcase_add_test(t, test_each_client_waits_for_its_own_maximum_ttl);
    tcase_add_loop_test(t, test_failback_with_the_same_run_id_is_quarantined, 0, 2);
    tcase_add_test(t, test_snapshot_with_an_old_marker_costs_one_node_one_quarantine);
    tcase_add_test(t, test_new_marker_withdraws_the_vote_from_a_held_lock);
    tcase_add_test(t, test_delayed_marker_starts_the_quarantine_when_it_arrives);
    tcase_add_test(t, test_idle_client_with_stale_replication_info_keeps_a_good_marker);
    tcase_add_test(t, test_restart_of_a_durable_node_starts_a_quarantine);
    tcase_add_loop_test(t, test_clock_jump_during_a_quarantine_moves_the_marker, 0, 21);
    tcase_add_test(t, test_later_clock_jump_quarantines_the_node_only_for_its_witness);
    tcase_add_test(t, test_marker_from_the_future_costs_one_quarantine);
    tcase_add_loop_test(t, test_read_only_client_writes_nothing, 0, 2);
    tcase_add_loop_test(t, test_node_without_a_usable_marker_never_votes, 0, LENGTH(unreadable));
    return test_run_suite(suite);
}
