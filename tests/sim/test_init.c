/*
 * redlock_initialize_nodes(). It may skip only the first quarantine, and fencing tokens must keep
 * increasing when it races with another client and with a flush.
 */
#include <string.h>

#include "redlock_admin.h"
#include "scenario.h"
#include "support.h"

#define LENGTH(array) ((int)(sizeof(array) / sizeof((array)[0])))

enum {
    N = 5,
    ALL = (1 << N) - 1,
    MAX_TTL_MS = 600,
    QUARANTINE_MS = 1608,
    SLOW = 0, /* client 0 is delayed while client 1 initializes and locks */
    OTHER = 1,
    FLUSHED = 0,
    SKIP = REDLOCK_ASSUME_NO_LOCKS
};

static struct sim *sim;

static void create_nodes(int seed)
{
    struct sim_config config = sim_defaults(N, 2, scenario_seed(1700 + (uint64_t)seed));

    config.max_ttl_ms = MAX_TTL_MS;
    config.node_timeout_ms = 400;
    sim = sim_new(&config);
}

/* The clients' handshakes create the markers. */
static void create_connected(int seed)
{
    create_nodes(seed);
    scenario_connect(sim);
}

/* Initialize the nodes with client OTHER, and return the last of a few fencing tokens. */
static int64_t initialize_and_lock(void)
{
    int64_t issued = 0;

    ck_assert_int_eq(scenario_init(sim, OTHER, SKIP), REDLOCK_OK);
    for (int k = 0; k < 3; k++)
        issued = scenario_take_token(sim, OTHER);
    ck_assert_int_gt(issued, 0);
    return issued;
}

static uint32_t nodes_with_epoch(void)
{
    return sim_key_nodes(sim, REDLOCK__HIGH_WATER_KEY);
}

static void teardown(void)
{
    scenario_end(sim);
}

/* ---- new nodes ---------------------------------------------------------- */

START_TEST(test_tokens_start_at_the_time_in_microseconds)
{
    create_nodes(_i);
    ck_assert_int_eq(scenario_init(sim, SLOW, SKIP), REDLOCK_OK);
    for (uint32_t i = 0; i < N; i++)
        ck_assert_int_gt(scenario_epoch(sim, 0).number,
                         sim_server_wall_ms(&sim->servers[i], 0) * 1000);
    /* This client had seen the quarantine, and no fencing state. */
    ck_assert_int_eq(scenario_take_token(sim, OTHER), scenario_epoch(sim, 0).number + 1);
}
END_TEST

START_TEST(test_new_nodes_wait_for_their_quarantine)
{
    struct redlock__admin_call *init;

    create_connected(0);
    init = sim_start_admin(sim, SLOW, 0);
    sim_run(sim, 20 * SIM_MS);
    ck_assert_int_gt(init->wait_ms, QUARANTINE_MS - 40);
    ck_assert_int_le(init->wait_ms, QUARANTINE_MS);
    sim_run(sim, init->wait_ms * SIM_MS);
    ck_assert_int_eq(scenario_finish_init(sim, SLOW, init), REDLOCK_PENDING);
    ck_assert_int_eq(scenario_take_token(sim, OTHER), REDLOCK_ERR_MISCONFIGURED);
    ck_assert_int_eq(scenario_init(sim, SLOW, 0), REDLOCK_OK);
    ck_assert_int_gt(scenario_take_token(sim, OTHER), 0);
}
END_TEST

START_TEST(test_new_nodes_wait_for_the_last_quarantine)
{
    create_connected(0);
    sim_run(sim, 4 * SIM_S);
    sim_server_flush(&sim->servers[3]);
    ck_assert_int_eq(scenario_init(sim, SLOW, 0), REDLOCK_PENDING);
    ck_assert_uint_eq(nodes_with_epoch(), 0);
}
END_TEST

/* The clock jumps after the client has connected, so the call has to read the time again. */
START_TEST(test_clock_beyond_the_token_limit_is_refused)
{
    struct redlock__admin_call *init;

    create_connected(0);
    sim_run(sim, 10 * SIM_S);
    for (int i = 0; i < N; i++)
        sim_server_jump_clock(&sim->servers[i], REDLOCK__FENCE_MAX * 1000);
    init = sim_start_admin(sim, OTHER, SKIP);
    sim_run(sim, 20 * SIM_MS);
    ck_assert_ptr_nonnull(strstr(init->results[0].text, "2^52"));
    ck_assert_int_eq(scenario_finish_init(sim, OTHER, init), REDLOCK_ERR_MISCONFIGURED);
    ck_assert_uint_eq(nodes_with_epoch(), 0);

    for (int i = 0; i < N; i++)
        sim_server_jump_clock(&sim->servers[i], -REDLOCK__FENCE_MAX * 1000);
    sim_run(sim, 10 * SIM_S);
    (void)initialize_and_lock();
}
END_TEST

/* ---- repetitions and races ---------------------------------------------- */

static const struct {
    uint32_t empty, from_snapshot; /* the nodes that restart */
    int result;
} repetitions[] = {
    {.empty = 0x01, .result = REDLOCK_PENDING},
    {.empty = 0x0f, .result = REDLOCK_ERR_MISCONFIGURED},
    {.from_snapshot = ALL, .result = REDLOCK_ERR_MISCONFIGURED},
    {.empty = ALL, .result = REDLOCK_OK}, /* The nodes cannot be told from new ones. */
};

START_TEST(test_repetition_skips_no_quarantine_while_a_node_has_fencing_state)
{
    create_connected(0);
    (void)initialize_and_lock();
    for (uint32_t i = 0; i < N; i++)
        if (redlock__has_node(repetitions[_i].empty | repetitions[_i].from_snapshot, i))
            sim_restart_server(sim, i, repetitions[_i].from_snapshot != 0);
    sim_start_client(sim, SLOW);
    ck_assert_int_eq(scenario_init(sim, SLOW, SKIP), repetitions[_i].result);
    ck_assert_int_eq(scenario_marker(sim, 0).since_us == 0, repetitions[_i].result == REDLOCK_OK);
}
END_TEST

/* Assert that the flushed node serves its quarantine, and then continues above `issued`. */
static void assert_flushed_node_recovers(int64_t flushed_ns, int64_t issued)
{
    ck_assert_uint_eq(nodes_with_epoch() & 1 << FLUSHED, 0);
    scenario_await_init(sim, SLOW, 0);
    ck_assert_int_ge(sim->now_ns - flushed_ns, QUARANTINE_MS * SIM_MS);
    ck_assert_int_ge(scenario_epoch(sim, FLUSHED).number, issued);
    ck_assert_int_gt(scenario_take_token(sim, SLOW), issued);
}

/* The slow client last read the nodes before they were initialized. */
START_TEST(test_stale_view_does_not_reset_tokens)
{
    create_connected(_i);
    sim_run(sim, 4 * SIM_S); /* the quarantine ends and the client stops polling */
    int64_t issued = initialize_and_lock(), flushed_ns = sim->now_ns;
    sim_server_flush(&sim->servers[FLUSHED]);
    ck_assert_int_eq(scenario_init(sim, SLOW, SKIP), REDLOCK_PENDING);
    assert_flushed_node_recovers(flushed_ns, issued);
}
END_TEST

/* The requests of a call, in order. */
static const struct {
    enum sim_command command;
    uint32_t number;
} steps[] = {{SIM_READ_EPOCH, 1},
             {SIM_READ_MARKER, 2},
             {SIM_READ_EPOCH, 2},
             {SIM_RECOVER, 1},
             {SIM_WRITE_MARKER, 1}};

/* Before one step, another client initializes the nodes and takes locks, and a node is flushed. */
START_TEST(test_flush_during_a_call_is_quarantined)
{
    int step = _i % LENGTH(steps);
    struct redlock__admin_call *slow;

    create_connected(_i);
    sim_run(sim, 4 * SIM_S);
    sim_trigger(sim, SLOW, SIM_ALL, steps[step].command, steps[step].number, SIM_DELAY_REQUEST);
    slow = sim_start_admin(sim, SLOW, SKIP);
    sim_run(sim, 20 * SIM_MS);
    ck_assert(!slow->done);
    int64_t issued = initialize_and_lock(), flushed_ns = sim->now_ns;
    sim_server_flush(&sim->servers[FLUSHED]);
    sim_deliver(sim, SLOW, SIM_ALL);
    ck_assert_int_eq(scenario_finish_init(sim, SLOW, slow), REDLOCK_PENDING);
    assert_flushed_node_recovers(flushed_ns, issued);
}
END_TEST

/* The second call starts at every stage of the first. */
START_TEST(test_concurrent_calls_form_one_group)
{
    struct redlock__admin_call *first;
    int64_t issued;

    create_nodes(_i);
    first = sim_start_admin(sim, SLOW, SKIP);
    sim_run(sim, _i * 100 * SIM_US);
    sim_start_client(sim, OTHER);
    scenario_await_init(sim, OTHER, SKIP);
    issued = scenario_take_token(sim, OTHER);
    ck_assert_int_gt(issued, 0);
    ck_assert_int_ge(scenario_finish_init(sim, SLOW, first), REDLOCK_PENDING);
    for (uint32_t i = 1; i < N; i++)
        ck_assert_uint_eq(scenario_epoch(sim, i).group, scenario_epoch(sim, 0).group);
    ck_assert_int_gt(scenario_take_token(sim, SLOW), issued);
}
END_TEST

/* The first call dies when `_i` nodes have their epoch, and before it has backdated a marker. */
START_TEST(test_interrupted_call_is_completed_by_a_repetition)
{
    create_connected(0);
    for (int i = 0; i < N; i++)
        sim_trigger(sim, SLOW, i, i < _i ? SIM_WRITE_MARKER : SIM_RECOVER, 1, SIM_DROP_REQUEST);
    (void)sim_start_admin(sim, SLOW, SKIP);
    sim_run(sim, 20 * SIM_MS);
    sim_kill_client(sim, SLOW);
    ck_assert_uint_eq(nodes_with_epoch(), (1u << _i) - 1);
    ck_assert_int_eq(scenario_init(sim, OTHER, SKIP), _i == 0 ? REDLOCK_OK : REDLOCK_PENDING);
    scenario_await_init(sim, OTHER, SKIP);
    ck_assert_int_gt(scenario_take_token(sim, OTHER), 0);
}
END_TEST

/* ---- manual recovery ---------------------------------------------------- */

/* Leave fencing state on two nodes only. Node 4 has a high-water mark that is ahead of any clock.
 */
static void lose_majority(int64_t high_water)
{
    create_connected(0);
    (void)initialize_and_lock();
    sim_server_find(&sim->servers[4], 0, REDLOCK__HIGH_WATER_KEY, strlen(REDLOCK__HIGH_WATER_KEY),
                    sim->now_ns)
        ->score = high_water;
    for (uint32_t i = 0; i < 3; i++)
        sim_restart_server(sim, i, false);
    scenario_connect(sim);
}

START_TEST(test_recovery_starts_above_every_high_water_mark)
{
    const int64_t issued = INT64_C(3000000000000001);

    lose_majority(issued);
    ck_assert_int_eq(scenario_init(sim, OTHER, REDLOCK_RECOVER_FENCING | SKIP), REDLOCK_PENDING);
    sim_run(sim, 6 * SIM_S);
    ck_assert_int_eq(scenario_init(sim, OTHER, 0), REDLOCK_ERR_MISCONFIGURED);
    ck_assert_uint_eq(nodes_with_epoch(), 0x18);
    ck_assert_int_eq(scenario_init(sim, OTHER, REDLOCK_RECOVER_FENCING), REDLOCK_OK);
    sim_black_hole(sim, OTHER, 4, true); /* The next quorum excludes the survivor. */
    ck_assert_int_eq(scenario_take_token(sim, OTHER), issued + 1);
}
END_TEST

START_TEST(test_recovery_needs_room_for_another_token)
{
    lose_majority(REDLOCK__FENCE_MAX - _i);
    sim_run(sim, 6 * SIM_S);
    ck_assert_int_eq(scenario_init(sim, OTHER, REDLOCK_RECOVER_FENCING),
                     _i == 0 ? REDLOCK_ERR_MISCONFIGURED : REDLOCK_OK);
}
END_TEST

/* ---- nodes that fail ---------------------------------------------------- */

START_TEST(test_misconfigured_node_is_reported_and_fencing_does_not_start)
{
    static const char *const reasons[] = {"set noeviction", "a replica", "the same server",
                                          "set appendonly yes"};
    struct redlock__admin_call *init;

    create_nodes(0);
    if (_i == 0)
        sim->servers[3].evicting = true;
    else if (_i == 1)
        sim->servers[3].replica = true;
    else if (_i == 2)
        sim->servers[3].number = sim->servers[0].number;
    else
        sim_write_marker(sim, 3, true);
    init = sim_start_admin(sim, SLOW, SKIP);
    sim_run(sim, 20 * SIM_MS);
    ck_assert_int_eq(init->results[3].vote, REDLOCK_VOTE_INELIGIBLE);
    ck_assert_msg(strstr(init->results[3].text, reasons[_i]) != NULL, "%s", init->results[3].text);
    ck_assert_int_eq(scenario_finish_init(sim, SLOW, init), REDLOCK_ERR_MISCONFIGURED);
    ck_assert_uint_eq(nodes_with_epoch(), 0);
}
END_TEST

static const enum sim_command needed[] = {SIM_INFO_SERVER,  SIM_INFO_REPLICATION, SIM_READ_MARKER,
                                          SIM_WRITE_MARKER, SIM_READ_EPOCH,       SIM_RECOVER};

START_TEST(test_refused_command_is_reported_and_the_call_can_be_repeated)
{
    struct redlock__admin_call *init;

    create_nodes(0);
    sim_set_error(sim, 1, needed[_i], "ERR upstream failure");
    init = sim_start_admin(sim, SLOW, SKIP);
    sim_run(sim, 20 * SIM_MS);
    ck_assert_int_eq(init->results[1].vote, REDLOCK_VOTE_ERROR);
    ck_assert_ptr_nonnull(strstr(init->results[1].text, "ERR upstream failure"));
    ck_assert_int_eq(scenario_finish_init(sim, SLOW, init), REDLOCK_NO_QUORUM);
    ck_assert_uint_eq(nodes_with_epoch(), needed[_i] == SIM_RECOVER ? ALL & ~2 : 0);
    ck_assert_int_ne(scenario_marker(sim, 0).since_us, 0);
    sim_heal(sim);
    scenario_await_init(sim, SLOW, SKIP);
}
END_TEST

/* Each step meets a reset and a silent link. A slow node keeps the call running meanwhile. */
START_TEST(test_lost_request_is_reported_with_its_cause)
{
    bool silent = _i % 2 == 1;
    int step = _i / 2;
    struct redlock__admin_call *init;

    create_connected(0);
    sim_trigger(sim, SLOW, 0, steps[step].command, steps[step].number,
                silent ? SIM_DROP_REQUEST : SIM_CUT_AT_REQUEST);
    sim_trigger(sim, SLOW, 1, steps[step].command, steps[step].number, SIM_DELAY_REPLY);
    init = sim_start_admin(sim, SLOW, SKIP);
    sim_run(sim, 200 * SIM_MS);
    sim_deliver(sim, SLOW, 1);
    sim_run(sim, 700 * SIM_MS);
    ck_assert_int_eq(init->results[0].vote, silent ? REDLOCK_VOTE_TIMEOUT : REDLOCK_VOTE_DOWN);
    ck_assert_int_eq(scenario_finish_init(sim, SLOW, init), REDLOCK_NO_QUORUM);
    ck_assert_int_eq(nodes_with_epoch() != 0, step >= LENGTH(steps) - 2);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("init");
    TCase *t = test_add_case(suite, "init", NULL, teardown);

    tcase_add_loop_test(t, test_tokens_start_at_the_time_in_microseconds, 0, 5);
    tcase_add_test(t, test_new_nodes_wait_for_their_quarantine);
    tcase_add_test(t, test_new_nodes_wait_for_the_last_quarantine);
    tcase_add_test(t, test_clock_beyond_the_token_limit_is_refused);
    tcase_add_loop_test(t, test_repetition_skips_no_quarantine_while_a_node_has_fencing_state, 0,
                        LENGTH(repetitions));
    tcase_add_loop_test(t, test_stale_view_does_not_reset_tokens, 0, 10);
    tcase_add_loop_test(t, test_flush_during_a_call_is_quarantined, 0, 4 * LENGTH(steps));
    tcase_add_loop_test(t, test_concurrent_calls_form_one_group, 0, 60);
    tcase_add_loop_test(t, test_interrupted_call_is_completed_by_a_repetition, 0, N + 1);
    tcase_add_test(t, test_recovery_starts_above_every_high_water_mark);
    tcase_add_loop_test(t, test_recovery_needs_room_for_another_token, 0, 2);
    tcase_add_loop_test(t, test_misconfigured_node_is_reported_and_fencing_does_not_start, 0, 4);
    tcase_add_loop_test(t, test_refused_command_is_reported_and_the_call_can_be_repeated, 0,
                        LENGTH(needed));
    tcase_add_loop_test(t, test_lost_request_is_reported_with_its_cause, 0, 2 * LENGTH(steps));
    return test_run_suite(suite);
}
