/*
 * Marking primaries while others do the same, and while one of them is flushed: the numbers of
 * fenced locks never begin anew. On each trail what was read is out of date when it is acted on.
 */
#include <string.h>

#include "engine/engine.h"
#include "membership/provision.h"
#include "proto/fence.h"
#include "proto/record.h"
#include "scenario.h"

enum {
    N = 5,
    SLOW = 0, /* client 0 is slow, client 1 does the same meanwhile, and has locks */
    OTHER = 1,
    FLUSHED = 0
};

static struct redlock__admin_call *init_by(struct sim *sim, uint32_t client)
{
    struct redlock__admin_config config = {.no_leases_out = true};
    int rc;
    struct redlock__admin_call *init = redlock__engine_init(
        sim->clients[client].engine, &config, sim_clock(&sim->clients[client], sim->now_ns), &rc);

    ck_assert_ptr_nonnull(init);
    sim_drive(sim, client);
    return init;
}

static int end_of(struct sim *sim, uint32_t client, struct redlock__admin_call *init)
{
    int result = init->result;

    ck_assert(init->done);
    redlock__engine_forget_init(sim->clients[client].engine, init);
    return result;
}

/* So that it reads what is there now; nothing is left to do. */
static void look(struct sim *sim, uint32_t client)
{
    struct redlock__admin_call *init = init_by(sim, client);

    sim_run(sim, 20 * SIM_MS);
    ck_assert_int_eq(end_of(sim, client, init), REDLOCK_OK);
}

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

static struct sim *unmarked(int i)
{
    struct sim_config config = sim_defaults(N, 2, scenario_seed(1700 + (uint64_t)i));

    config.max_ttl_ms = 600;
    config.node_timeout_ms = 400;
    return scenario_with(&config);
}

/* What the flushed one has now; "": nothing. */
static const char *base_of(struct sim *sim)
{
    const char *text = sim_value(sim, FLUSHED, REDLOCK__FLOOR_KEY);

    return text != NULL ? text : "";
}

/* In the end it goes on above what was given. */
static void assert_goes_on(struct sim *sim, int64_t given)
{
    struct redlock__epoch base;
    int64_t fence;

    sim_run(sim, 4 * SIM_S); /* beyond the guard */
    fence = fenced_cycle(sim, OTHER);
    ck_assert_int_gt(fence, given);
    sim_run(sim, 2 * SIM_S);
    ck_assert(redlock__epoch_parse(base_of(sim), &base));
    ck_assert_int_ge(base.number, given);
}

START_TEST(tokens_start_at_the_time_in_microseconds)
{
    struct sim *sim = unmarked(_i);
    struct redlock__admin_call *init = init_by(sim, SLOW);
    struct redlock__epoch base;

    sim_run(sim, 20 * SIM_MS);
    ck_assert_int_eq(end_of(sim, SLOW, init), REDLOCK_OK);
    ck_assert(redlock__epoch_parse(base_of(sim), &base));
    for (int i = 0; i < N; i++)
        ck_assert_int_gt(base.number,
                         sim_server_wall_ms(&sim->servers[i], sim->now_ns - 20 * SIM_MS) * 1000);
    look(sim, OTHER);
    ck_assert_int_eq(fenced_cycle(sim, OTHER), base.number + 1);
    scenario_end(sim);
}
END_TEST

/* Its markers are on their way while the other's were written, with locks given, and a flush. The
 * flushed one takes the marker: what is there afterwards tells that it is not new. */
START_TEST(numbers_given_before_the_marker_arrived)
{
    struct sim *sim = unmarked(_i);
    struct redlock__admin_call *slow, *other;
    int64_t given = 0;

    for (int i = 0; i < N; i++)
        sim_trigger(sim, SLOW, i, SIM_MARK, 1, SIM_HOLD_REQUEST);
    slow = init_by(sim, SLOW);
    sim_run(sim, 10 * SIM_MS);
    other = init_by(sim, OTHER);
    sim_run(sim, 20 * SIM_MS);
    ck_assert_int_eq(end_of(sim, OTHER, other), REDLOCK_OK);
    for (int k = 0; k < 3; k++)
        given = fenced_cycle(sim, OTHER);
    sim_server_flush(&sim->servers[FLUSHED]);
    for (int i = 0; i < N; i++)
        sim_deliver(sim, SLOW, i);
    sim_run(sim, 20 * SIM_MS);
    ck_assert_ptr_nonnull(sim_value(sim, FLUSHED, REDLOCK__RECORD_KEY));
    ck_assert_int_eq(end_of(sim, SLOW, slow), REDLOCK_OK);
    assert_goes_on(sim, given);
    scenario_end(sim);
}
END_TEST

/* Its last base is on its way while the others are used, and a flush takes the marker: the script
 * sees that. */
START_TEST(numbers_given_before_the_base_arrived)
{
    struct sim *sim = unmarked(_i);
    struct redlock__admin_call *slow;
    int64_t given = 0;

    sim_trigger(sim, SLOW, FLUSHED, SIM_RECOVER, 1, SIM_HOLD_REQUEST);
    slow = init_by(sim, SLOW);
    sim_run(sim, 20 * SIM_MS);
    look(sim, OTHER);
    for (int k = 0; k < 3; k++)
        given = fenced_cycle(sim, OTHER);
    sim_server_flush(&sim->servers[FLUSHED]);
    sim_deliver(sim, SLOW, FLUSHED);
    sim_run(sim, 5 * SIM_MS);
    ck_assert_str_eq(base_of(sim), "");
    ck_assert_ptr_null(sim_value(sim, FLUSHED, REDLOCK__FLOOR_KEY));
    sim_run(sim, 500 * SIM_MS);
    (void)end_of(sim, SLOW, slow);
    assert_goes_on(sim, given);
    scenario_end(sim);
}
END_TEST

/* What it knows is from before all of it. */
START_TEST(numbers_given_since_it_last_looked)
{
    struct sim *sim = unmarked(_i);
    struct redlock__admin_call *slow, *other;
    int64_t given;

    sim_run(sim, 4 * SIM_S); /* it has seen the guard through and looks no more */
    other = init_by(sim, OTHER);
    sim_run(sim, 20 * SIM_MS);
    ck_assert_int_eq(end_of(sim, OTHER, other), REDLOCK_OK);
    given = fenced_cycle(sim, OTHER);
    sim_server_flush(&sim->servers[FLUSHED]);
    slow = init_by(sim, SLOW);
    sim_run(sim, 20 * SIM_MS);
    ck_assert_int_eq(end_of(sim, SLOW, slow), REDLOCK_PENDING);
    ck_assert_ptr_null(sim_value(sim, FLUSHED, REDLOCK__RECORD_KEY));
    ck_assert_str_eq(base_of(sim), "");
    assert_goes_on(sim, given);
    scenario_end(sim);
}
END_TEST

/* A survivor's high-water mark is ahead of every clock, and the next quorum excludes it. */
START_TEST(recovery_starts_above_every_high_water_mark)
{
    const int64_t issued = INT64_C(3000000000000001);
    struct redlock__admin_config config = {.operation = REDLOCK__RECOVER_FENCING};
    struct sim *sim = unmarked(0);
    struct redlock__admin_call *init;
    int rc;

    look(sim, OTHER);
    sim_server_find(&sim->servers[4], 0, REDLOCK__FLOOR_KEY, strlen(REDLOCK__FLOOR_KEY),
                    sim->now_ns)
        ->score = issued;
    for (uint32_t i = 0; i < 3; i++)
        sim_restart_server(sim, i, false);
    sim_run(sim, 6 * SIM_S);
    init = redlock__engine_init(sim->clients[OTHER].engine, &config,
                                sim_clock(&sim->clients[OTHER], sim->now_ns), &rc);
    sim_drive(sim, OTHER);
    sim_run(sim, 20 * SIM_MS);
    ck_assert_int_eq(end_of(sim, OTHER, init), REDLOCK_OK);
    sim_black_hole(sim, OTHER, 4, true);
    ck_assert_int_eq(fenced_cycle(sim, OTHER), issued + 1);
    scenario_end(sim);
}
END_TEST

/* The clock jumps after the client has connected, so init also has to read the time again. */
START_TEST(a_clock_beyond_the_token_limit_is_refused)
{
    struct sim *sim = unmarked(0);
    struct redlock__admin_call *init;

    sim_run(sim, 10 * SIM_S);
    for (int i = 0; i < N; i++)
        sim_server_step(&sim->servers[i], REDLOCK__FENCE_MAX * 1000);
    init = init_by(sim, OTHER);
    sim_run(sim, 20 * SIM_MS);
    ck_assert_ptr_nonnull(strstr(init->results[0].text, "2^52"));
    ck_assert_int_eq(end_of(sim, OTHER, init), REDLOCK_NO_QUORUM);
    ck_assert_uint_eq(sim_present(sim, REDLOCK__FLOOR_KEY), 0);
    scenario_end(sim);
}
END_TEST

/* It says so, and marks none. */
START_TEST(one_that_does_not_answer_is_named)
{
    struct sim *sim = unmarked(_i);
    struct redlock__admin_call *slow;

    sim_black_hole(sim, SLOW, 3, true);
    slow = init_by(sim, SLOW);
    sim_run(sim, 500 * SIM_MS);
    ck_assert_int_eq(slow->results[3].vote, REDLOCK_VOTE_DOWN);
    ck_assert_str_eq(slow->results[3].text, "the node did not reply within the node timeout");
    ck_assert_int_eq(end_of(sim, SLOW, slow), REDLOCK_NO_QUORUM);
    ck_assert_uint_eq(sim_present(sim, REDLOCK__RECORD_KEY), 0);
    scenario_end(sim);
}
END_TEST

/* Initialize the nodes for 600 ms, and give client SLOW a maximum TTL of 100 ms. */
static struct sim *prepare_reduction(void)
{
    struct sim *sim = unmarked(0);

    look(sim, OTHER);
    sim_kill_client(sim, SLOW);
    sim->config.max_ttl_ms = 100;
    sim_start_client(sim, SLOW);
    sim_run(sim, 20 * SIM_MS);
    return sim;
}

static int change_max_ttl(struct sim *sim)
{
    struct redlock__admin_config config = {.operation = REDLOCK__CHANGE_MAX_TTL};
    struct sim_client *client = &sim->clients[SLOW];
    int rc;
    struct redlock__admin_call *init =
        redlock__engine_init(client->engine, &config, sim_clock(client, sim->now_ns), &rc);

    ck_assert_ptr_nonnull(init);
    sim_drive(sim, SLOW);
    sim_run(sim, 20 * SIM_MS);
    return end_of(sim, SLOW, init);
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

START_TEST(lowering_keeps_the_previous_maximum_for_two_quarantines)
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

START_TEST(an_idle_client_gets_no_lease_above_a_lowered_maximum)
{
    struct sim *sim = prepare_reduction();

    sim_run(sim, 5 * SIM_S);
    ck_assert_int_eq(change_max_ttl(sim), REDLOCK_PENDING);
    sim_run(sim, 60 * SIM_S);
    ck_assert_int_eq(sim_try(sim, OTHER, "k", 600), REDLOCK_ERR_TTL);
    ck_assert_int_eq(sim_try(sim, OTHER, "k", 100), REDLOCK_OK);
    scenario_end(sim);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("init");
    TCase *t = scenario_case(suite, "init", 60);

    tcase_add_loop_test(t, tokens_start_at_the_time_in_microseconds, 0, 5);
    tcase_add_loop_test(t, numbers_given_before_the_marker_arrived, 0, 10);
    tcase_add_loop_test(t, numbers_given_before_the_base_arrived, 0, 10);
    tcase_add_loop_test(t, numbers_given_since_it_last_looked, 0, 10);
    tcase_add_loop_test(t, one_that_does_not_answer_is_named, 0, 5);
    tcase_add_test(t, recovery_starts_above_every_high_water_mark);
    tcase_add_test(t, a_clock_beyond_the_token_limit_is_refused);
    tcase_add_test(t, lowering_keeps_the_previous_maximum_for_two_quarantines);
    tcase_add_test(t, an_idle_client_gets_no_lease_above_a_lowered_maximum);
    return scenario_main(suite);
}
