/*
 * The blocking bounds documented in redlock.h, measured in virtual time while a majority of the
 * nodes does not reply.
 */
#include "scenario.h"
#include "support.h"

enum {
    N = 5,
    QUORUM = 3,
    TTL_MS = 8000,
    NODE_MS = TTL_MS / 20,
    MAX_NODE_MS = 500, /* node timeout of the calls that have no TTL */
    CONNECT_MS = 100   /* below the node timeout, so that it cannot hide a second round */
};

enum fault {
    PAUSED,
    RECONNECTING,
    FAULTS
};

#define ASSERT_WITHIN(sim, start_ns, bound_ms)                                                     \
    ck_assert_int_le((sim)->now_ns - (start_ns), (bound_ms)*SIM_MS)

static struct sim *new_sim(void)
{
    struct sim_config config = sim_defaults(N, 2, scenario_seed(1));

    config.connect_timeout_ms = CONNECT_MS;
    return scenario_with(&config);
}

static int64_t client_clock(const struct sim *sim)
{
    return sim_clock(&sim->clients[0], sim->now_ns);
}

/* Inject a fault into a majority of the nodes and return the current time. */
static int64_t fail_majority(struct sim *sim, int fault)
{
    for (int i = 0; i < QUORUM; i++) {
        sim_pause_server(sim, (uint32_t)i);
        if (fault == RECONNECTING)
            sim_cut(sim, 0, i, false);
    }
    sim_run(sim, SIM_MS);
    return sim->now_ns;
}

/* Assert that no checker fired and free the simulation. Orphaned keys are allowed. */
static void finish(struct sim *sim)
{
    ck_assert_pstr_eq(sim_violation(sim), NULL);
    sim_free(sim);
}

static void assert_release_is_bounded(struct sim *sim, struct sim_lock *lock, int fault)
{
    int64_t start_ns = fail_majority(sim, fault);

    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_NO_QUORUM);
    ASSERT_WITHIN(sim, start_ns, fault == PAUSED ? NODE_MS : 2 * NODE_MS);
}

START_TEST(test_acquire_is_bounded_with_and_without_a_wait)
{
    struct sim *sim = new_sim();
    struct redlock__lease_config config = sim_lock_config(TTL_MS);
    int64_t start_ns = fail_majority(sim, _i);

    ck_assert_int_eq(sim_try(sim, 0, "k", TTL_MS), REDLOCK_NO_QUORUM);
    ASSERT_WITHIN(sim, start_ns, CONNECT_MS + NODE_MS);

    start_ns = sim->now_ns;
    config.wait_ms = 30;
    ck_assert_int_eq(sim_wait(sim, sim_acquire(sim, 0, "k", &config, NULL)), REDLOCK_NO_QUORUM);
    ASSERT_WITHIN(sim, start_ns, config.wait_ms);
    finish(sim);
}
END_TEST

START_TEST(test_release_is_bounded)
{
    struct sim *sim = new_sim();

    assert_release_is_bounded(sim, scenario_hold_all(sim, TTL_MS), _i);
    finish(sim);
}
END_TEST

START_TEST(test_release_is_bounded_after_the_ttl_was_shortened)
{
    struct sim *sim = new_sim();
    struct sim_lock *lock = scenario_hold_all(sim, 4 * TTL_MS);

    ck_assert_int_eq(sim_extend_now(sim, lock, TTL_MS), REDLOCK_OK);
    assert_release_is_bounded(sim, lock, _i);
    finish(sim);
}
END_TEST

/* The loop releases the lock before and after its first extend. */
START_TEST(test_release_of_an_imported_lock_awaits_connections_for_the_connect_timeout)
{
    struct sim *sim = new_sim();
    struct redlock__ticket ticket = sim_detach(sim, scenario_hold_all(sim, TTL_MS));
    struct sim_lock *lock = sim_import(sim, 0, "k", &ticket, TTL_MS);

    if (_i == 1)
        ck_assert_int_eq(sim_extend_now(sim, lock, 0), REDLOCK_OK);
    (void)fail_majority(sim, RECONNECTING);
    ck_assert_int_eq(sim_release(sim, lock), REDLOCK_OK);
    ck_assert_int_eq(lock->lease->start_deadline_ns - client_clock(sim), CONNECT_MS * SIM_MS);
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_NO_QUORUM);
    finish(sim);
}
END_TEST

START_TEST(test_extend_is_bounded_around_a_renewal)
{
    for (int64_t offset_ms = -NODE_MS; offset_ms <= 2 * NODE_MS; offset_ms += 25) {
        struct sim *sim = new_sim();
        struct sim_lock *lock = scenario_hold_renewed(sim, 0, TTL_MS);
        int64_t start_ns;

        sim_run(sim, (TTL_MS / 3 - NODE_MS) * SIM_MS);
        (void)fail_majority(sim, _i);
        sim_run(sim, (NODE_MS + offset_ms) * SIM_MS);
        start_ns = sim->now_ns;
        ck_assert_int_eq(sim_extend_now(sim, lock, 0), REDLOCK_NO_QUORUM);
        ASSERT_WITHIN(sim, start_ns, CONNECT_MS + NODE_MS);
        finish(sim);
    }
}
END_TEST

START_TEST(test_detach_waits_only_for_the_renewal_in_flight)
{
    struct sim *sim = new_sim();
    struct sim_lock *lock = scenario_hold_renewed(sim, 0, TTL_MS);

    sim_run(sim, TTL_MS / 4 * SIM_MS);
    (void)fail_majority(sim, PAUSED);
    sim_run(sim, lock->lease->renewal.due_ns - client_clock(sim) + SIM_MS);
    ck_assert(!redlock__engine_detach(sim->clients[0].engine, lock->lease, client_clock(sim)));
    sim_run(sim, NODE_MS * SIM_MS);
    ck_assert(!redlock__engine_detach_pending(lock->lease));
    finish(sim);
}
END_TEST

START_TEST(test_detach_does_not_start_an_overdue_renewal)
{
    struct sim *sim = new_sim();
    struct sim_lock *lock = scenario_hold_renewed(sim, 0, TTL_MS);

    sim_run(sim, 10 * SIM_MS);
    sim_pause_client(sim, 0);
    sim_run(sim, TTL_MS / 2 * SIM_MS);
    ck_assert(redlock__engine_detach(sim->clients[0].engine, lock->lease, client_clock(sim)));
    finish(sim);
}
END_TEST

/* Two nodes fail to connect, out of step with each other, so one is nearly always connecting. */
START_TEST(test_inspect_is_bounded_while_nodes_reconnect)
{
    for (int64_t offset_ms = 0; offset_ms < CONNECT_MS; offset_ms += 10) {
        struct sim *sim = new_sim();
        struct redlock__inspection *inspection;

        (void)fail_majority(sim, PAUSED);
        sim_cut(sim, 0, 0, false);
        sim_run(sim, offset_ms * SIM_MS);
        sim_cut(sim, 0, 1, false);
        sim_run(sim, SIM_MS);
        ck_assert_int_eq(
            redlock__engine_inspect(sim->clients[0].engine, "k", 1, client_clock(sim), &inspection),
            0);
        sim_drive(sim, 0);
        sim_run(sim, (CONNECT_MS + MAX_NODE_MS) * SIM_MS);
        ck_assert(inspection->started);
        ck_assert_uint_eq(inspection->pending, 0);
        finish(sim);
    }
}
END_TEST

static bool refuse_next_pttl, queues_are_full;

bool __real_redlock__conn_request(struct redlock__conn *conn, const struct redlock__tag *tag,
                                  const struct redlock__bytes *bytes, int64_t deadline_ns,
                                  int64_t now_ns);
bool __wrap_redlock__conn_request(struct redlock__conn *conn, const struct redlock__tag *tag,
                                  const struct redlock__bytes *bytes, int64_t deadline_ns,
                                  int64_t now_ns);

/* Refuse one PTTL and leave the connection open, as a failed allocation does. Or fail the
 * connection, as a full queue does. */
bool __wrap_redlock__conn_request(struct redlock__conn *conn, const struct redlock__tag *tag,
                                  const struct redlock__bytes *bytes, int64_t deadline_ns,
                                  int64_t now_ns)
{
    if (refuse_next_pttl && tag->command == REDLOCK__CMD_PTTL) {
        refuse_next_pttl = false;
        return false;
    }
    if (queues_are_full) {
        redlock__conn_fail(conn, "too many pending requests", now_ns);
        return false;
    }
    return __real_redlock__conn_request(conn, tag, bytes, deadline_ns, now_ns);
}

START_TEST(test_inspect_completes_if_pttl_cannot_be_queued)
{
    struct sim *sim = new_sim();
    struct redlock__inspection *inspection;

    refuse_next_pttl = true;
    ck_assert_int_eq(
        redlock__engine_inspect(sim->clients[0].engine, "k", 1, client_clock(sim), &inspection), 0);
    sim_drive(sim, 0);
    sim_run(sim, MAX_NODE_MS * SIM_MS);
    ck_assert_uint_eq(inspection->pending, 0);
    ck_assert_uint_eq(inspection->requests, 0);
    ck_assert_int_eq(inspection->nodes[0].vote, REDLOCK_VOTE_DOWN);
    ck_assert_int_eq(inspection->nodes[1].vote, REDLOCK_VOTE_FREE);
    finish(sim);
}
END_TEST

/* No further event is due on a connection that the engine itself has failed. */
START_TEST(test_requests_behind_a_full_queue_fail_in_the_same_call)
{
    struct sim *sim = new_sim();
    struct redlock__engine *engine = sim->clients[0].engine;
    struct redlock__lease_config config = sim_lock_config(TTL_MS);
    struct sim_lock *first = sim_acquire(sim, 0, "first", &config, NULL);
    struct redlock__lease *lease;

    ck_assert_int_eq(first->lease->state, REDLOCK__LEASE_ACQUIRING);
    queues_are_full = true;
    ck_assert_int_eq(redlock__engine_acquire(engine, "k", 1, &config, client_clock(sim), &lease),
                     0);
    queues_are_full = false;
    ck_assert_int_ne(first->lease->state, REDLOCK__LEASE_ACQUIRING);
    finish(sim);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("bounds");
    TCase *t = test_add_case(suite, "bounds", NULL, NULL);

    tcase_add_loop_test(t, test_acquire_is_bounded_with_and_without_a_wait, 0, FAULTS);
    tcase_add_loop_test(t, test_release_is_bounded, 0, FAULTS);
    tcase_add_loop_test(t, test_release_is_bounded_after_the_ttl_was_shortened, 0, FAULTS);
    tcase_add_loop_test(
        t, test_release_of_an_imported_lock_awaits_connections_for_the_connect_timeout, 0, 2);
    tcase_add_loop_test(t, test_extend_is_bounded_around_a_renewal, 0, FAULTS);
    tcase_add_test(t, test_detach_waits_only_for_the_renewal_in_flight);
    tcase_add_test(t, test_detach_does_not_start_an_overdue_renewal);
    tcase_add_test(t, test_inspect_is_bounded_while_nodes_reconnect);
    tcase_add_test(t, test_inspect_completes_if_pttl_cannot_be_queued);
    tcase_add_test(t, test_requests_behind_a_full_queue_fail_in_the_same_call);
    return test_run_suite(suite);
}
