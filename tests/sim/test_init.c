/*
 * Node initialization and changes to the maximum TTL. Fencing tokens must keep increasing when
 * initialization races with another client and with a flush.
 */
#include <string.h>

#include "engine/engine.h"
#include "membership/provision.h"
#include "proto/fence.h"
#include "proto/record.h"
#include "scenario.h"

enum {
    N = 5,
    SLOW = 0, /* client 0 is delayed while client 1 initializes and locks */
    OTHER = 1,
    FLUSHED = 0
};

static struct redlock__admin_call *start_init(struct sim *sim, uint32_t client)
{
    return sim_start_admin(sim, client, (struct redlock__admin_config){.assume_no_locks = true});
}

/* Assert that an initialization is done, free it, and return its result. */
static int finish_init(struct sim *sim, uint32_t client, struct redlock__admin_call *init)
{
    int result = init->result;

    ck_assert(init->done);
    redlock__engine_free_admin(sim->clients[client].engine, init);
    return result;
}

/* Run an initialization to completion, which also refreshes the client's view of the nodes. */
static void run_init(struct sim *sim, uint32_t client)
{
    struct redlock__admin_call *init = start_init(sim, client);

    sim_run(sim, 20 * SIM_MS);
    ck_assert_int_eq(finish_init(sim, client, init), REDLOCK_OK);
}

/* Acquire and release a fenced lock. Return its fencing token. */
static int64_t fenced_cycle(struct sim *sim, uint32_t client)
{
    struct redlock__lease_config config = sim_lock_config(500);
    struct sim_lock *lock;
    int64_t fence;

    config.fence = true;
    config.wait_ms = 100;
    lock = sim_acquire(sim, client, "k", &config, NULL);
    ck_assert_ptr_nonnull(lock);
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_OK);
    fence = lock->lease->fence;
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    sim_run(sim, 5 * SIM_MS);
    return fence;
}

static struct sim *create_uninitialized(int i)
{
    struct sim_config config = sim_defaults(N, 2, scenario_seed(1700 + (uint64_t)i));

    config.max_ttl_ms = 600;
    config.node_timeout_ms = 400;
    return scenario_with(&config);
}

/* Return the epoch text on node FLUSHED, or "" if it has none. */
static const char *flushed_epoch(struct sim *sim)
{
    const char *text = sim_value(sim, FLUSHED, REDLOCK__HIGH_WATER_KEY);

    return text != NULL ? text : "";
}

/* Assert that tokens continue above `issued` and that the flushed node recovers its epoch. */
static void assert_tokens_continue(struct sim *sim, int64_t issued)
{
    struct redlock__epoch epoch;
    int64_t fence;

    sim_run(sim, 4 * SIM_S); /* longer than the quarantine */
    fence = fenced_cycle(sim, OTHER);
    ck_assert_int_gt(fence, issued);
    sim_run(sim, 2 * SIM_S);
    ck_assert(redlock__epoch_parse(flushed_epoch(sim), &epoch));
    ck_assert_int_ge(epoch.number, issued);
}

START_TEST(test_tokens_start_at_the_time_in_microseconds)
{
    struct sim *sim = create_uninitialized(_i);
    struct redlock__epoch epoch;

    run_init(sim, SLOW);
    ck_assert(redlock__epoch_parse(flushed_epoch(sim), &epoch));
    for (int i = 0; i < N; i++)
        ck_assert_int_gt(epoch.number,
                         sim_server_wall_ms(&sim->servers[i], sim->now_ns - 20 * SIM_MS) * 1000);
    run_init(sim, OTHER);
    ck_assert_int_eq(fenced_cycle(sim, OTHER), epoch.number + 1);
    scenario_end(sim);
}
END_TEST

/*
 * One client's membership records are delayed while another client initializes the nodes and
 * takes locks. A flushed node then accepts the delayed record, but must not be treated as new.
 */
START_TEST(test_delayed_record_does_not_reset_tokens)
{
    struct sim *sim = create_uninitialized(_i);
    struct redlock__admin_call *slow;
    int64_t issued = 0;

    for (int i = 0; i < N; i++)
        sim_trigger(sim, SLOW, i, SIM_WRITE_RECORD, 1, SIM_DELAY_REQUEST);
    slow = start_init(sim, SLOW);
    sim_run(sim, 10 * SIM_MS);
    run_init(sim, OTHER);
    for (int k = 0; k < 3; k++)
        issued = fenced_cycle(sim, OTHER);
    sim_server_flush(&sim->servers[FLUSHED]);
    for (int i = 0; i < N; i++)
        sim_deliver(sim, SLOW, i);
    sim_run(sim, 20 * SIM_MS);
    ck_assert_ptr_nonnull(sim_value(sim, FLUSHED, REDLOCK__RECORD_KEY));
    ck_assert_int_eq(finish_init(sim, SLOW, slow), REDLOCK_OK);
    assert_tokens_continue(sim, issued);
    scenario_end(sim);
}
END_TEST

/*
 * An epoch is delayed while tokens are issued and its node is flushed. The script must refuse
 * it, because the membership record is gone.
 */
START_TEST(test_delayed_epoch_does_not_reset_tokens)
{
    struct sim *sim = create_uninitialized(_i);
    struct redlock__admin_call *slow;
    int64_t issued = 0;

    sim_trigger(sim, SLOW, FLUSHED, SIM_RECOVER, 1, SIM_DELAY_REQUEST);
    slow = start_init(sim, SLOW);
    sim_run(sim, 20 * SIM_MS);
    run_init(sim, OTHER);
    for (int k = 0; k < 3; k++)
        issued = fenced_cycle(sim, OTHER);
    sim_server_flush(&sim->servers[FLUSHED]);
    sim_deliver(sim, SLOW, FLUSHED);
    sim_run(sim, 5 * SIM_MS);
    ck_assert_str_eq(flushed_epoch(sim), "");
    ck_assert_ptr_null(sim_value(sim, FLUSHED, REDLOCK__HIGH_WATER_KEY));
    sim_run(sim, 500 * SIM_MS);
    (void)finish_init(sim, SLOW, slow);
    assert_tokens_continue(sim, issued);
    scenario_end(sim);
}
END_TEST

/* The slow client last read the nodes before they were initialized. */
START_TEST(test_stale_view_does_not_reset_tokens)
{
    struct sim *sim = create_uninitialized(_i);
    struct redlock__admin_call *slow;
    int64_t issued;

    sim_run(sim, 4 * SIM_S); /* the quarantine ends and the client stops polling */
    run_init(sim, OTHER);
    issued = fenced_cycle(sim, OTHER);
    sim_server_flush(&sim->servers[FLUSHED]);
    slow = start_init(sim, SLOW);
    sim_run(sim, 20 * SIM_MS);
    ck_assert_int_eq(slow->results[FLUSHED].vote, REDLOCK_VOTE_INELIGIBLE);
    ck_assert_int_eq(finish_init(sim, SLOW, slow), REDLOCK_PENDING);
    ck_assert_ptr_null(sim_value(sim, FLUSHED, REDLOCK__RECORD_KEY));
    ck_assert_str_eq(flushed_epoch(sim), "");
    assert_tokens_continue(sim, issued);
    scenario_end(sim);
}
END_TEST

/* A survivor's high-water mark is ahead of every clock, and the next quorum excludes it. */
START_TEST(test_recovery_starts_above_every_high_water_mark)
{
    const int64_t issued = INT64_C(3000000000000001);
    struct redlock__admin_config config = {.operation = REDLOCK__RECOVER_FENCING};
    struct sim *sim = create_uninitialized(0);
    struct redlock__admin_call *init;

    run_init(sim, OTHER);
    sim_server_find(&sim->servers[4], 0, REDLOCK__HIGH_WATER_KEY, strlen(REDLOCK__HIGH_WATER_KEY),
                    sim->now_ns)
        ->score = issued;
    for (uint32_t i = 0; i < 3; i++)
        sim_restart_server(sim, i, false);
    sim_run(sim, 6 * SIM_S);
    init = sim_start_admin(sim, OTHER, config);
    sim_run(sim, 20 * SIM_MS);
    ck_assert_int_eq(finish_init(sim, OTHER, init), REDLOCK_OK);
    sim_black_hole(sim, OTHER, 4, true);
    ck_assert_int_eq(fenced_cycle(sim, OTHER), issued + 1);
    scenario_end(sim);
}
END_TEST

/* The clock jumps after the client has connected, so init also has to read the time again. */
START_TEST(test_clock_beyond_the_token_limit_is_refused)
{
    struct sim *sim = create_uninitialized(0);
    struct redlock__admin_call *init;

    sim_run(sim, 10 * SIM_S);
    for (int i = 0; i < N; i++)
        sim_server_jump_clock(&sim->servers[i], REDLOCK__FENCE_MAX * 1000);
    init = start_init(sim, OTHER);
    sim_run(sim, 20 * SIM_MS);
    ck_assert_ptr_nonnull(strstr(init->results[0].text, "2^52"));
    ck_assert_int_eq(finish_init(sim, OTHER, init), REDLOCK_NO_QUORUM);
    ck_assert_uint_eq(sim_key_nodes(sim, REDLOCK__HIGH_WATER_KEY), 0);

    for (int i = 0; i < N; i++)
        sim_server_jump_clock(&sim->servers[i], -REDLOCK__FENCE_MAX * 1000);
    sim_run(sim, 10 * SIM_S);
    run_init(sim, OTHER);
    ck_assert_int_gt(fenced_cycle(sim, OTHER), 0);
    scenario_end(sim);
}
END_TEST

START_TEST(test_recovery_needs_room_for_another_token)
{
    struct redlock__admin_config config = {.operation = REDLOCK__RECOVER_FENCING};
    struct sim *sim = create_uninitialized(0);
    struct redlock__admin_call *init;

    run_init(sim, OTHER);
    sim_server_find(&sim->servers[4], 0, REDLOCK__HIGH_WATER_KEY, strlen(REDLOCK__HIGH_WATER_KEY),
                    sim->now_ns)
        ->score = REDLOCK__FENCE_MAX - _i;
    init = sim_start_admin(sim, OTHER, config);
    sim_run(sim, 20 * SIM_MS);
    ck_assert_int_eq(finish_init(sim, OTHER, init), _i == 0 ? REDLOCK_NO_QUORUM : REDLOCK_OK);
    scenario_end(sim);
}
END_TEST

/* Any other starting point could repeat the tokens that were issued before a data loss. */
START_TEST(test_fencing_is_not_set_up_without_a_server_time)
{
    struct redlock__admin_config config = {.operation = REDLOCK__RECOVER_FENCING};
    struct sim *sim = create_uninitialized(0);
    struct redlock__admin_call *init;

    for (uint32_t i = 0; i < N; i++)
        sim_set_error(sim, i, SIM_TIME, "NOPERM no permissions to run the 'time' command");
    sim_start_client(sim, OTHER);
    run_init(sim, OTHER);
    init = sim_start_admin(sim, OTHER, config);
    sim_run(sim, 20 * SIM_MS);
    ck_assert_int_eq(finish_init(sim, OTHER, init), REDLOCK_NO_QUORUM);
    ck_assert_uint_eq(sim_key_nodes(sim, REDLOCK__HIGH_WATER_KEY), 0);
    scenario_end(sim);
}
END_TEST

START_TEST(test_unresponsive_node_is_reported_and_nothing_is_written)
{
    struct sim *sim = create_uninitialized(_i);
    struct redlock__admin_call *slow;

    sim_black_hole(sim, SLOW, 3, true);
    slow = start_init(sim, SLOW);
    sim_run(sim, 500 * SIM_MS);
    ck_assert_int_eq(slow->results[3].vote, REDLOCK_VOTE_DOWN);
    ck_assert_str_eq(slow->results[3].text, "the node did not reply within the node timeout");
    ck_assert_int_eq(finish_init(sim, SLOW, slow), REDLOCK_NO_QUORUM);
    ck_assert_uint_eq(sim_key_nodes(sim, REDLOCK__RECORD_KEY), 0);
    scenario_end(sim);
}
END_TEST

START_TEST(test_misconfigured_node_is_reported_and_nothing_is_written)
{
    struct sim *sim = create_uninitialized(0);
    struct redlock__admin_call *init;

    if (_i == 0)
        sim->servers[3].evicting = true;
    else if (_i == 1)
        sim->servers[3].replica = true;
    else /* a duplicate */
        sim->servers[3].number = sim->servers[0].number;
    sim_start_client(sim, SLOW);
    init = start_init(sim, SLOW);
    sim_run(sim, 20 * SIM_MS);
    ck_assert_int_eq(init->results[3].vote, REDLOCK_VOTE_INELIGIBLE);
    ck_assert_int_eq(finish_init(sim, SLOW, init), REDLOCK_ERR_MISCONFIGURED);
    ck_assert_uint_eq(sim_key_nodes(sim, REDLOCK__RECORD_KEY), 0);
    scenario_end(sim);
}
END_TEST

/* Initialize the nodes for 600 ms, and give client SLOW a maximum TTL of 100 ms. */
static struct sim *prepare_reduction(void)
{
    struct sim *sim = create_uninitialized(0);

    run_init(sim, OTHER);
    sim_kill_client(sim, SLOW);
    sim->config.max_ttl_ms = 100;
    sim_start_client(sim, SLOW);
    sim_run(sim, 20 * SIM_MS);
    return sim;
}

static int change_max_ttl(struct sim *sim)
{
    struct redlock__admin_config config = {.operation = REDLOCK__CHANGE_MAX_TTL};
    struct redlock__admin_call *init = sim_start_admin(sim, SLOW, config);

    sim_run(sim, 20 * SIM_MS);
    return finish_init(sim, SLOW, init);
}

static void assert_records(struct sim *sim, int64_t max_ttl_ms, int64_t previous_ms)
{
    for (uint32_t i = 0; i < N; i++) {
        struct redlock__record record;

        ck_assert(redlock__record_parse(sim_value(sim, i, REDLOCK__RECORD_KEY), &record));
        ck_assert_int_eq(record.max_ttl_ms, max_ttl_ms);
        ck_assert_int_eq(record.previous_max_ttl_ms, previous_ms);
    }
}

START_TEST(test_lowering_keeps_the_previous_maximum_for_two_quarantines)
{
    struct sim *sim = prepare_reduction();

    ck_assert_int_eq(change_max_ttl(sim), REDLOCK_PENDING);
    ck_assert_int_eq(change_max_ttl(sim), REDLOCK_PENDING); /* reads the limit back */
    sim_restart_server(sim, FLUSHED, false);
    sim_run(sim, 3100 * SIM_MS); /* a quarantine lasts 1608 ms */
    ck_assert_int_eq(change_max_ttl(sim), REDLOCK_PENDING);
    assert_records(sim, 100, 600);
    sim_run(sim, 200 * SIM_MS);
    ck_assert_int_eq(change_max_ttl(sim), REDLOCK_OK);
    assert_records(sim, 100, 0);
    scenario_end(sim);
}
END_TEST

START_TEST(test_lowering_reports_the_time_to_wait)
{
    struct sim *sim = prepare_reduction();
    struct redlock__admin_call *call;

    ck_assert_int_eq(change_max_ttl(sim), REDLOCK_PENDING);
    call = sim_start_admin(sim, SLOW,
                           (struct redlock__admin_config){.operation = REDLOCK__CHANGE_MAX_TTL});
    sim_run(sim, 20 * SIM_MS);
    ck_assert_int_eq(call->wait_ms, 2 * 1608); /* two quarantines */
    ck_assert_int_eq(finish_init(sim, SLOW, call), REDLOCK_PENDING);
    scenario_end(sim);
}
END_TEST

START_TEST(test_idle_client_gets_no_lease_above_a_lowered_maximum)
{
    struct sim *sim = prepare_reduction();

    sim_run(sim, 5 * SIM_S);
    ck_assert_int_eq(change_max_ttl(sim), REDLOCK_PENDING);
    sim_run(sim, 60 * SIM_S);
    ck_assert_int_eq(sim_try(sim, OTHER, "k", 600), REDLOCK_ERR_ARGUMENT);
    ck_assert_int_eq(sim_try(sim, OTHER, "k", 100), REDLOCK_OK);
    scenario_end(sim);
}
END_TEST

START_TEST(test_restarted_durable_node_without_appendonly_is_misconfigured)
{
    struct sim *sim = create_uninitialized(0);
    struct redlock__admin_call *init;

    sim->servers[1].durable = true;
    sim_restart_server(sim, 1, true);
    sim_run(sim, 3 * SIM_S);
    run_init(sim, SLOW);
    /* Keep the record of the previous run on node 1. */
    sim->servers[1].error[SIM_WRITE_RECORD] = "BUSY running a script";
    sim_restart_server(sim, 1, true);
    sim_run(sim, 3 * SIM_S);
    sim->servers[1].durable = false;
    ck_assert_int_eq(sim_try(sim, SLOW, "k", 500), REDLOCK_OK);
    sim_run(sim, 3 * SIM_S);
    /* The quarantines of other nodes must not hide the error. */
    sim_server_flush(&sim->servers[0]);
    sim_server_flush(&sim->servers[2]);
    init = start_init(sim, SLOW);
    sim_run(sim, 20 * SIM_MS);
    ck_assert_msg(strstr(init->results[1].text, "set appendonly yes") != NULL, "%s",
                  init->results[1].text);
    ck_assert_int_eq(init->wait_ms, 0);
    ck_assert_int_eq(finish_init(sim, SLOW, init), REDLOCK_ERR_MISCONFIGURED);
    scenario_end(sim);
}
END_TEST

START_TEST(test_transient_read_error_is_reported_and_nothing_is_written)
{
    struct sim *sim = create_uninitialized(0);
    struct redlock__admin_call *init;

    sim->servers[1].error[SIM_READ_RECORD] = "BUSY running a script";
    init = start_init(sim, SLOW);
    sim_run(sim, 20 * SIM_MS);
    ck_assert_str_eq(init->results[1].text, "BUSY running a script");
    ck_assert_int_eq(init->results[1].vote, REDLOCK_VOTE_ERROR);
    ck_assert_uint_eq(init->records_sent | init->epochs_sent, 0);
    ck_assert_int_eq(finish_init(sim, SLOW, init), REDLOCK_NO_QUORUM);
    sim->servers[1].error[SIM_READ_RECORD] = NULL;
    run_init(sim, SLOW);
    scenario_end(sim);
}
END_TEST

START_TEST(test_new_nodes_wait_for_their_quarantine)
{
    struct sim *sim = create_uninitialized(0);
    struct redlock__admin_call *init =
        sim_start_admin(sim, SLOW, (struct redlock__admin_config){0});

    sim_run(sim, 20 * SIM_MS);
    ck_assert_int_gt(init->wait_ms, sim->config.max_ttl_ms);
    sim_run(sim, init->wait_ms * SIM_MS);
    ck_assert_int_eq(finish_init(sim, SLOW, init), REDLOCK_PENDING);
    ck_assert_uint_eq(sim_key_nodes(sim, REDLOCK__RECORD_KEY), 0);
    init = sim_start_admin(sim, SLOW, (struct redlock__admin_config){0});
    sim_run(sim, 20 * SIM_MS);
    ck_assert_int_eq(finish_init(sim, SLOW, init), REDLOCK_OK);
    scenario_end(sim);
}
END_TEST

START_TEST(test_new_nodes_wait_for_the_last_quarantine)
{
    struct sim *sim = create_uninitialized(0);
    struct redlock__admin_call *init;

    sim_run(sim, 4 * SIM_S);
    sim_restart_server(sim, 3, false);
    sim_run(sim, 200 * SIM_MS);
    init = sim_start_admin(sim, SLOW, (struct redlock__admin_config){0});
    sim_run(sim, 20 * SIM_MS);
    ck_assert_int_eq(finish_init(sim, SLOW, init), REDLOCK_PENDING);
    ck_assert_uint_eq(sim_key_nodes(sim, REDLOCK__RECORD_KEY), 0);
    scenario_end(sim);
}
END_TEST

/* A default could be shorter than the TTL of a lock that the nodes have lost. */
START_TEST(test_initialization_needs_a_maximum_ttl)
{
    struct sim *sim = scenario_new(N, 1, 1);
    struct redlock__admin_call *init = start_init(sim, SLOW);

    sim_run(sim, 20 * SIM_MS);
    ck_assert_int_eq(finish_init(sim, SLOW, init), REDLOCK_ERR_ARGUMENT);
    ck_assert_uint_eq(sim_key_nodes(sim, REDLOCK__RECORD_KEY), 0);
    scenario_end(sim);
}
END_TEST

START_TEST(test_only_a_durable_node_without_replication_is_recorded_as_durable)
{
    struct sim *sim = create_uninitialized(0);

    for (uint32_t i = 0; i < N; i++)
        sim->servers[i].durable = i != 1;
    sim->servers[2].replicas = 1;
    sim->servers[3].second_offset = 4711; /* a promoted replica */
    sim_start_client(sim, SLOW);
    run_init(sim, SLOW);
    for (uint32_t i = 0; i < N; i++) {
        struct redlock__record record;

        ck_assert(redlock__record_parse(sim_value(sim, i, REDLOCK__RECORD_KEY), &record));
        ck_assert_int_eq(record.durable, i == 0 || i == 4);
    }
    scenario_end(sim);
}
END_TEST

/* Nodes 0 and 1 are empty. The caller's word that no lock is held covers only the replaced one,
 * which joins last. Without that word, it gets a record that retires it for its quarantine. */
START_TEST(test_replacement_waits_for_the_quarantine_of_another_node)
{
    struct redlock__admin_config config = {
        .operation = REDLOCK__REPLACE_NODE, .node = 1, .assume_no_locks = _i == 1};
    struct sim *sim = create_uninitialized(0);
    struct redlock__admin_call *call;

    run_init(sim, SLOW);
    sim_server_flush(&sim->servers[0]);
    sim_server_flush(&sim->servers[1]);
    call = sim_start_admin(sim, SLOW, config);
    sim_run(sim, 20 * SIM_MS);
    ck_assert_int_eq(finish_init(sim, SLOW, call), REDLOCK_PENDING);
    ck_assert_uint_eq(sim_key_nodes(sim, REDLOCK__RECORD_KEY), config.assume_no_locks ? 0x1c : 0x1e);
    scenario_end(sim);
}
END_TEST

START_TEST(test_retired_node_without_fencing_state_is_not_polled)
{
    struct redlock__admin_config retire = {.operation = REDLOCK__RETIRE_NODE, .node = 0};
    struct sim *sim = create_uninitialized(0);
    struct redlock__admin_call *call;
    uint64_t samples;

    run_init(sim, SLOW);
    call = sim_start_admin(sim, SLOW, retire);
    sim_run(sim, 20 * SIM_MS);
    ck_assert_int_eq(finish_init(sim, SLOW, call), REDLOCK_OK);
    sim_restart_server(sim, 0, true); /* its epoch belongs to the previous run */
    sim_run(sim, 10 * SIM_S);
    samples = sim_count(sim, SIM_ALL, SIM_TIME);
    sim_run(sim, 10 * SIM_S);
    ck_assert_uint_eq(sim_count(sim, SIM_ALL, SIM_TIME), samples);
    scenario_end(sim);
}
END_TEST

START_TEST(test_idle_client_repeats_a_failed_epoch_write)
{
    struct sim_config config = sim_defaults(3, 1, scenario_seed(1));

    config.max_ttl_ms = 1000;
    struct sim *sim = sim_new(&config);
    sim_write_record(sim, 0, false);
    sim_init_fencing(sim, 1, 5);
    sim_init_fencing(sim, 2, 5);
    sim_set_error(sim, 0, SIM_RECOVER, "OOM command not allowed");
    sim_run(sim, 5 * SIM_S);
    ck_assert_uint_gt(sim_count(sim, 0, SIM_RECOVER), 0);
    sim_set_error(sim, 0, SIM_RECOVER, NULL);
    sim_run(sim, 3 * SIM_S);
    ck_assert_ptr_nonnull(sim_value(sim, 0, REDLOCK__HIGH_WATER_KEY));
    scenario_end(sim);
}
END_TEST

START_TEST(test_restoring_write_is_repeated_after_a_disconnect)
{
    enum sim_command command = _i == 0 ? SIM_WRITE_RECORD : SIM_RECOVER;
    struct sim *sim = create_uninitialized(0);

    sim_kill_client(sim, OTHER);
    run_init(sim, SLOW);
    sim_trigger(sim, SLOW, FLUSHED, command, 1, SIM_CUT_AT_REQUEST);
    sim_restart_server(sim, FLUSHED, false);
    sim_run(sim, 10 * SIM_S);
    ck_assert(!sim->links[SLOW][FLUSHED].triggers[0].armed);
    ck_assert_ptr_nonnull(sim_value(sim, FLUSHED, REDLOCK__RECORD_KEY));
    ck_assert_str_ne(flushed_epoch(sim), "");
    scenario_end(sim);
}
END_TEST

START_TEST(test_denied_record_write_is_not_repeated)
{
    struct sim *sim = create_uninitialized(0);

    for (uint32_t i = 0; i < N; i++)
        sim_set_error(sim, i, SIM_WRITE_RECORD, "NOPERM no permissions to access a key");
    for (int attempt = 0; attempt < 2; attempt++) {
        struct redlock__admin_call *init = start_init(sim, SLOW);

        sim_run(sim, 20 * SIM_MS);
        ck_assert_int_eq(init->results[0].vote, REDLOCK_VOTE_ERROR);
        ck_assert_int_eq(finish_init(sim, SLOW, init), REDLOCK_NO_QUORUM);
        ck_assert_uint_eq(sim_count(sim, SIM_ALL, SIM_WRITE_RECORD), N);
    }
    scenario_end(sim);
}
END_TEST

START_TEST(test_unconfirmed_record_fails_the_call)
{
    struct sim *sim = create_uninitialized(0);
    struct redlock__admin_call *init;

    sim_trigger(sim, SLOW, 0, SIM_WRITE_RECORD, 1, SIM_DELAY_REQUEST);
    init = start_init(sim, SLOW);
    sim_run(sim, 20 * SIM_MS);
    sim_server_set(&sim->servers[0], REDLOCK__RECORD_KEY, "another record", 0, sim->now_ns);
    sim_deliver(sim, SLOW, 0);
    sim_run(sim, 20 * SIM_MS);
    ck_assert_int_eq(init->results[0].vote, REDLOCK_VOTE_INELIGIBLE);
    ck_assert_int_eq(finish_init(sim, SLOW, init), REDLOCK_NO_QUORUM);
    scenario_end(sim);
}
END_TEST

static const struct {
    enum sim_command command;
    enum sim_action action;
} lost_writes[] = {
    {SIM_WRITE_RECORD, SIM_CUT_AT_REQUEST},
    {SIM_RECOVER, SIM_CUT_AT_REQUEST},
    {SIM_RECOVER, SIM_DROP_REQUEST},
};

/* A slow node keeps the call running while the client reconnects to node 0. */
START_TEST(test_lost_write_is_reported_with_its_cause)
{
    struct sim *sim = create_uninitialized(0);
    struct redlock__admin_call *init;

    sim_run(sim, 20 * SIM_MS);
    /* After a reconnect, the client would restore the epoch from the other nodes. */
    sim_refuse(sim, SLOW, 0, lost_writes[_i].command == SIM_RECOVER);
    sim_trigger(sim, SLOW, 0, lost_writes[_i].command, 1, lost_writes[_i].action);
    sim_trigger(sim, SLOW, 1, lost_writes[_i].command, 1, SIM_DELAY_REPLY);
    init = start_init(sim, SLOW);
    sim_run(sim, 200 * SIM_MS);
    sim_deliver(sim, SLOW, 1);
    sim_run(sim, 300 * SIM_MS);
    ck_assert_int_eq(init->results[0].vote, REDLOCK_VOTE_DOWN);
    ck_assert_int_eq(strstr(init->results[0].text, "timeout") != NULL,
                     lost_writes[_i].action == SIM_DROP_REQUEST);
    ck_assert_int_eq(finish_init(sim, SLOW, init), REDLOCK_NO_QUORUM);
    sim_heal(sim);
    scenario_end(sim);
}
END_TEST

/* Uninitialized nodes grant locks after their quarantine, so a flush can lose one. It happens
 * before the call, or while the record is in transit. */
START_TEST(test_node_flushed_after_its_quarantine_gets_no_record)
{
    struct sim *sim = create_uninitialized(0);
    struct redlock__admin_call *init;

    sim_run(sim, 4 * SIM_S);
    sim_trigger(sim, SLOW, FLUSHED, SIM_WRITE_RECORD, 1, SIM_DELAY_REQUEST);
    init = sim_start_admin(sim, SLOW, (struct redlock__admin_config){0});
    sim_run(sim, _i * 20 * SIM_MS);
    sim_server_flush(&sim->servers[FLUSHED]);
    sim_heal(sim);
    sim_run(sim, 20 * SIM_MS);
    ck_assert_ptr_null(sim_value(sim, FLUSHED, REDLOCK__RECORD_KEY));
    ck_assert_int_eq(finish_init(sim, SLOW, init), _i == 0 ? REDLOCK_PENDING : REDLOCK_NO_QUORUM);
    scenario_end(sim);
}
END_TEST

/* A client that remembers the previous membership restores its record on `_i` nodes first. */
START_TEST(test_race_with_restored_records_leaves_one_membership)
{
    struct sim *sim = create_uninitialized(0);
    struct redlock__admin_call *init;

    sim_trigger(sim, SLOW, SIM_ALL, SIM_WRITE_RECORD, 1, SIM_DELAY_REQUEST);
    init = start_init(sim, SLOW);
    sim_run(sim, 20 * SIM_MS);
    for (uint32_t i = 0; i < (uint32_t)_i; i++)
        sim_write_record(sim, i, false);
    sim_deliver(sim, SLOW, SIM_ALL);
    sim_run(sim, 20 * SIM_MS);
    ck_assert_int_eq(finish_init(sim, SLOW, init), REDLOCK_OK);
    sim_start_client(sim, OTHER);
    ck_assert_int_gt(fenced_cycle(sim, OTHER), 0);
    scenario_end(sim);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("init");
    TCase *t = scenario_case(suite, "init", 60);

    tcase_add_loop_test(t, test_tokens_start_at_the_time_in_microseconds, 0, 5);
    tcase_add_loop_test(t, test_delayed_record_does_not_reset_tokens, 0, 10);
    tcase_add_loop_test(t, test_delayed_epoch_does_not_reset_tokens, 0, 10);
    tcase_add_loop_test(t, test_stale_view_does_not_reset_tokens, 0, 10);
    tcase_add_loop_test(t, test_unresponsive_node_is_reported_and_nothing_is_written, 0, 5);
    tcase_add_loop_test(t, test_misconfigured_node_is_reported_and_nothing_is_written, 0, 3);
    tcase_add_test(t, test_recovery_starts_above_every_high_water_mark);
    tcase_add_test(t, test_clock_beyond_the_token_limit_is_refused);
    tcase_add_loop_test(t, test_recovery_needs_room_for_another_token, 0, 2);
    tcase_add_test(t, test_fencing_is_not_set_up_without_a_server_time);
    tcase_add_test(t, test_lowering_keeps_the_previous_maximum_for_two_quarantines);
    tcase_add_test(t, test_lowering_reports_the_time_to_wait);
    tcase_add_test(t, test_idle_client_gets_no_lease_above_a_lowered_maximum);
    tcase_add_test(t, test_restarted_durable_node_without_appendonly_is_misconfigured);
    tcase_add_test(t, test_transient_read_error_is_reported_and_nothing_is_written);
    tcase_add_test(t, test_new_nodes_wait_for_their_quarantine);
    tcase_add_test(t, test_new_nodes_wait_for_the_last_quarantine);
    tcase_add_test(t, test_initialization_needs_a_maximum_ttl);
    tcase_add_test(t, test_only_a_durable_node_without_replication_is_recorded_as_durable);
    tcase_add_loop_test(t, test_replacement_waits_for_the_quarantine_of_another_node, 0, 2);
    tcase_add_test(t, test_retired_node_without_fencing_state_is_not_polled);
    tcase_add_test(t, test_idle_client_repeats_a_failed_epoch_write);
    tcase_add_loop_test(t, test_restoring_write_is_repeated_after_a_disconnect, 0, 2);
    tcase_add_test(t, test_denied_record_write_is_not_repeated);
    tcase_add_test(t, test_unconfirmed_record_fails_the_call);
    tcase_add_loop_test(t, test_lost_write_is_reported_with_its_cause, 0,
                        (int)(sizeof lost_writes / sizeof lost_writes[0]));
    tcase_add_loop_test(t, test_node_flushed_after_its_quarantine_gets_no_record, 0, 2);
    tcase_add_loop_test(t, test_race_with_restored_records_leaves_one_membership, 1, N + 1);
    return scenario_main(suite);
}
