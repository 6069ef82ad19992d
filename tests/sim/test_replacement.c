/*
 * Replacing a node with a server at another address. Clients with the old and the new node list
 * run at the same time, so the two servers must never both vote. See "Replacing a node" in
 * docs/safety.md.
 */
#include <string.h>

#include "proto/fence.h"
#include "proto/record.h"
#include "scenario.h"

enum {
    N = 3,
    REPLACED = 0, /* the position of the old and the new server */
    MAX_TTL_MS = 3000,
    QUARANTINE_MS = 4032,
    HOLDER = 0,
    OTHER = 1,
    OPERATOR = 2
};

/* Create initialized nodes, and an empty standby server. */
static struct sim *create_nodes(uint32_t quorum)
{
    struct sim_config config = sim_defaults(N, 3, scenario_seed(2100));
    struct sim *sim;

    config.max_ttl_ms = MAX_TTL_MS;
    config.quorum = quorum;
    sim = sim_new(&config);
    for (uint32_t i = 0; i < N; i++)
        sim_init_fencing(sim, i, 0);
    scenario_connect(sim);
    return sim;
}

/* Restart a client with the current node list. */
static void use_new_list(struct sim *sim, uint32_t client)
{
    sim->clients[client].lists_standby = false;
    sim_start_client(sim, client);
    scenario_connect(sim);
}

/* Make one admin call on node REPLACED, and return its result. */
static int call_admin(struct sim *sim, enum redlock__admin_operation operation, bool assume_no_locks)
{
    struct redlock__admin_config config = {
        .operation = operation, .node = REPLACED, .assume_no_locks = assume_no_locks};
    struct redlock__admin_call *call = sim_start_admin(sim, OPERATOR, config);
    int result;

    sim_run(sim, 10 * SIM_MS);
    ck_assert(call->done);
    result = call->result;
    redlock__engine_free_admin(sim->clients[OPERATOR].engine, call);
    return result;
}

static void retire_node(struct sim *sim)
{
    ck_assert_int_eq(call_admin(sim, REDLOCK__RETIRE_NODE, false), REDLOCK_OK);
}

/* Repeat the replacement every 100 ms until it succeeds. Return the milliseconds that it took. */
static int64_t await_replacement(struct sim *sim, bool assume_no_locks)
{
    int64_t start_ns = sim->now_ns;
    int result;

    while ((result = call_admin(sim, REDLOCK__REPLACE_NODE, assume_no_locks)) == REDLOCK_PENDING &&
           sim->now_ns - start_ns < 60 * SIM_S)
        sim_run(sim, 90 * SIM_MS);
    ck_assert_int_eq(result, REDLOCK_OK);
    return (sim->now_ns - start_ns) / SIM_MS;
}

/* Retire the listed server, and put the standby server into the operator's list. */
static void begin_replacement(struct sim *sim)
{
    retire_node(sim);
    sim_swap_standby(sim);
    use_new_list(sim, OPERATOR);
}

static bool is_retired(struct sim *sim)
{
    struct redlock__record record;

    ck_assert(redlock__record_parse(sim_value(sim, REPLACED, REDLOCK__RECORD_KEY), &record));
    return record.retired;
}

/* Return the fencing token that a new client gets from node REPLACED and node `partner` alone. */
static int64_t take_token(struct sim *sim, uint32_t partner)
{
    struct redlock__lease_config config = sim_lock_config(MAX_TTL_MS);
    struct sim_lock *lock;
    int64_t token;

    use_new_list(sim, HOLDER); /* This client also restores missing fencing state. */
    sim_refuse(sim, HOLDER, (int)(N - partner), true);
    use_new_list(sim, HOLDER);
    config.fence = true;
    lock = sim_acquire(sim, HOLDER, "k", &config, NULL);
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_OK);
    token = lock->lease->fence;
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    sim_heal(sim);
    return token;
}

/* Acquire "k" on node REPLACED and node 1 only. */
static struct sim_lock *hold_with_bare_quorum(struct sim *sim)
{
    struct sim_lock *lock;

    sim_refuse(sim, HOLDER, 2, true);
    use_new_list(sim, HOLDER);
    lock = sim_lock_now(sim, HOLDER, "k", MAX_TTL_MS);
    ck_assert_int_eq(lock->result, REDLOCK_OK);
    return lock;
}

/* ---- the new server ----------------------------------------------------- */

/* Any client with the new list, even `redlock doctor`, starts the server's shared quarantine. */
START_TEST(test_new_server_waits_although_a_client_has_observed_it)
{
    struct sim *sim = create_nodes(0);

    sim->clients[OTHER].lists_standby = true;
    sim_start_client(sim, OTHER);
    sim_run(sim, _i == 0 ? 20 * SIM_MS : 10 * SIM_S); /* Ten seconds suffice to write a record. */
    sim_kill_client(sim, OTHER);
    sim_run(sim, 10 * SIM_S);

    begin_replacement(sim);
    ck_assert_int_eq(call_admin(sim, REDLOCK__REPLACE_NODE, false), REDLOCK_PENDING);
    ck_assert(is_retired(sim));
    ck_assert_int_ge(await_replacement(sim, false), QUARANTINE_MS - 10);
    ck_assert(!is_retired(sim));
    scenario_end(sim);
}
END_TEST

START_TEST(test_returning_server_continues_above_the_tokens_that_it_missed)
{
    struct sim *sim = create_nodes(0);
    bool assume_no_locks = _i == 1;
    int64_t missed;

    begin_replacement(sim);
    (void)await_replacement(sim, assume_no_locks);
    missed = take_token(sim, 1);
    begin_replacement(sim);
    (void)await_replacement(sim, assume_no_locks);
    ck_assert_int_gt(take_token(sim, 2), missed);
    scenario_end(sim);
}
END_TEST

/* Otherwise, two returning servers could form a list of two in which no node has the last token. */
START_TEST(test_returning_server_catches_up_if_the_quorum_includes_every_node)
{
    struct sim *sim = create_nodes(N);
    struct redlock__lease_config config = sim_lock_config(MAX_TTL_MS);
    struct redlock__epoch epoch;
    struct sim_lock *lock;
    int64_t missed;

    begin_replacement(sim);
    (void)await_replacement(sim, false);
    use_new_list(sim, HOLDER);
    config.fence = true;
    lock = sim_acquire(sim, HOLDER, "k", &config, NULL);
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_OK);
    missed = lock->lease->fence;
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);

    begin_replacement(sim);
    (void)await_replacement(sim, false);
    use_new_list(sim, HOLDER);
    ck_assert(redlock__epoch_parse(sim_value(sim, REPLACED, REDLOCK__HIGH_WATER_KEY), &epoch));
    ck_assert_int_ge(epoch.number, missed);
    scenario_end(sim);
}
END_TEST

/* Only the replaced server has the last token, so node 1 cannot be restored. In the second case,
 * the returning server was never retired, because it was unreachable. */
START_TEST(test_returning_server_does_not_restore_another_node)
{
    struct sim *sim = create_nodes(0);

    if (_i == 0)
        retire_node(sim);
    sim_kill_client(sim, OTHER);
    sim_swap_standby(sim);
    use_new_list(sim, OPERATOR);
    (void)await_replacement(sim, false);
    (void)take_token(sim, 1);

    retire_node(sim);
    sim_restart_server(sim, 1, false);
    sim_run(sim, 2 * QUARANTINE_MS * SIM_MS);
    sim_swap_standby(sim);
    if (_i == 0)
        use_new_list(sim, OTHER); /* This client has kept the original list. */
    sim->clients[OPERATOR].lists_standby = false;
    sim_start_client(sim, OPERATOR);
    (void)await_replacement(sim, false);
    sim_run(sim, 3 * SIM_S);
    ck_assert_ptr_null(sim_value(sim, 1, REDLOCK__HIGH_WATER_KEY));
    scenario_end(sim);
}
END_TEST

START_TEST(test_new_server_serves_one_quarantine_while_another_node_recovers)
{
    struct sim *sim = create_nodes(0);

    begin_replacement(sim);
    ck_assert_int_eq(call_admin(sim, REDLOCK__REPLACE_NODE, false), REDLOCK_PENDING);
    sim_run(sim, 2 * SIM_S);
    sim_restart_server(sim, 1, false);
    sim_run(sim, 100 * SIM_MS);
    ck_assert_int_le(await_replacement(sim, false), QUARANTINE_MS + 1200);
    scenario_end(sim);
}
END_TEST

/* ---- the old server ----------------------------------------------------- */

/* Export a lock, and import it into client OTHER. */
static struct sim_lock *hand_over_lock(struct sim *sim)
{
    struct sim_lock *lock = hold_with_bare_quorum(sim);
    struct redlock__ticket token = sim_export(sim, lock);

    sim_free_lock(sim, lock, true);
    return sim_import(sim, OTHER, "k", &token, MAX_TTL_MS);
}

/* Read "k" from all nodes with client OTHER, which owns the result. */
static struct redlock__inspection *inspect_key(struct sim *sim)
{
    struct sim_client *client = &sim->clients[OTHER];
    struct redlock__inspection *inspection;

    ck_assert_int_eq(redlock__engine_inspect(client->engine, "k", 1, sim_clock(client, sim->now_ns),
                                             &inspection),
                     REDLOCK_OK);
    sim_drive(sim, OTHER);
    sim_run(sim, 10 * SIM_MS);
    return inspection;
}

START_TEST(test_retired_server_does_not_confirm_an_imported_lock)
{
    struct sim *sim = create_nodes(0);
    struct redlock__ticket token = sim_export(sim, hold_with_bare_quorum(sim));
    struct sim_lock *lock;

    sim_kill_client(sim, HOLDER);
    retire_node(sim);
    sim_start_client(sim, OTHER);
    lock = sim_import(sim, OTHER, "k", &token, MAX_TTL_MS);
    ck_assert_int_eq(sim_extend_now(sim, lock, 0), REDLOCK_NO_QUORUM);
    ck_assert_ptr_nonnull(strstr(redlock__lease_vote_text(lock->lease, REPLACED), "retired"));
    ck_assert_int_eq(
        redlock__engine_verify(sim->clients[OTHER].engine, lock->lease, inspect_key(sim)),
        REDLOCK_LOST);
    scenario_end(sim);
}
END_TEST

START_TEST(test_idle_client_reads_the_record_before_it_extends)
{
    struct sim *sim = create_nodes(0);
    struct sim_lock *lock = hand_over_lock(sim);

    retire_node(sim);
    sim_run(sim, 2 * SIM_S);
    sim_trigger(sim, OTHER, REPLACED, SIM_READ_RECORD, 1, SIM_DROP_REPLY);
    ck_assert_int_eq(sim_extend_now(sim, lock, 0), REDLOCK_NO_QUORUM);
    scenario_end(sim);
}
END_TEST

START_TEST(test_idle_client_reads_the_record_before_it_verifies)
{
    struct sim *sim = create_nodes(0);
    struct sim_lock *lock = hand_over_lock(sim);

    retire_node(sim);
    sim_run(sim, 2 * SIM_S);
    (void)inspect_key(sim);
    ck_assert_int_eq(lock->lease->state, REDLOCK__LEASE_LOST);
    sim_run(sim, MAX_TTL_MS * SIM_MS); /* The keys of a lost, shared lock are left to expire. */
    scenario_end(sim);
}
END_TEST

START_TEST(test_server_with_an_unreadable_record_does_not_extend)
{
    struct sim *sim = create_nodes(0);
    struct sim_lock *lock = hold_with_bare_quorum(sim);

    retire_node(sim);
    sim_set_error(sim, REPLACED, SIM_READ_RECORD, "BUSY Redis is busy running a script.");
    sim_run(sim, 2 * SIM_S);
    ck_assert_int_eq(sim_extend_now(sim, lock, 0), REDLOCK_NO_QUORUM);
    scenario_end(sim);
}
END_TEST

START_TEST(test_server_with_an_unreadable_record_does_not_verify)
{
    struct sim *sim = create_nodes(0);
    struct sim_lock *lock = hand_over_lock(sim);

    retire_node(sim);
    sim_set_error(sim, REPLACED, SIM_READ_RECORD, "BUSY Redis is busy running a script.");
    sim_run(sim, 2 * SIM_S);
    ck_assert_int_eq(
        redlock__engine_verify(sim->clients[OTHER].engine, lock->lease, inspect_key(sim)),
        REDLOCK_NO_QUORUM);
    scenario_end(sim);
}
END_TEST

/* Otherwise the extends would succeed if the server returned, despite the holders in between. */
START_TEST(test_failing_extends_do_not_keep_a_key_on_a_retired_server)
{
    struct sim *sim = create_nodes(0);
    struct redlock__ticket token = sim_export(sim, hold_with_bare_quorum(sim));
    struct sim_lock *lock;

    sim_kill_client(sim, HOLDER);
    retire_node(sim);
    sim_start_client(sim, OTHER);
    lock = sim_import(sim, OTHER, "k", &token, MAX_TTL_MS);
    for (int64_t waited_ms = 0; waited_ms < QUARANTINE_MS; waited_ms += 1000) {
        ck_assert_int_ne(sim_extend_now(sim, lock, 0), REDLOCK_OK);
        sim_run(sim, SIM_S);
    }
    ck_assert_ptr_null(sim_value(sim, REPLACED, "k"));
    scenario_end(sim);
}
END_TEST

/* Node 1 lacks the token, so the new server and node 1 would issue it again. */
START_TEST(test_retired_server_does_not_commit_a_fencing_token)
{
    struct sim *sim = create_nodes(0);
    struct redlock__lease_config config = sim_lock_config(MAX_TTL_MS);
    struct sim_lock *lock;
    int64_t token;

    begin_replacement(sim);
    (void)await_replacement(sim, false);
    (void)take_token(sim, 2);

    /* Client OTHER has the old list, and has been idle since before the replacement. */
    config.fence = true;
    sim_latency(sim, OTHER, 1, 2 * SIM_MS, 2 * SIM_MS); /* The old server replies first. */
    sim_trigger(sim, OTHER, 1, SIM_COMMIT, 1, SIM_CUT_AT_REQUEST);
    lock = sim_acquire(sim, OTHER, "k", &config, NULL);
    token = sim_wait(sim, lock) == REDLOCK_OK ? lock->lease->fence : 0;
    sim_free_lock(sim, lock, false);
    sim_run(sim, MAX_TTL_MS * SIM_MS);
    ck_assert_int_gt(take_token(sim, 1), token);
    scenario_end(sim);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("replacement");
    TCase *t = scenario_case(suite, "replacement", 60);

    tcase_add_loop_test(t, test_new_server_waits_although_a_client_has_observed_it, 0, 2);
    tcase_add_loop_test(t, test_returning_server_continues_above_the_tokens_that_it_missed, 0, 2);
    tcase_add_test(t, test_returning_server_catches_up_if_the_quorum_includes_every_node);
    tcase_add_loop_test(t, test_returning_server_does_not_restore_another_node, 0, 2);
    tcase_add_test(t, test_new_server_serves_one_quarantine_while_another_node_recovers);
    tcase_add_test(t, test_retired_server_does_not_confirm_an_imported_lock);
    tcase_add_test(t, test_idle_client_reads_the_record_before_it_extends);
    tcase_add_test(t, test_idle_client_reads_the_record_before_it_verifies);
    tcase_add_test(t, test_server_with_an_unreadable_record_does_not_extend);
    tcase_add_test(t, test_server_with_an_unreadable_record_does_not_verify);
    tcase_add_test(t, test_failing_extends_do_not_keep_a_key_on_a_retired_server);
    tcase_add_test(t, test_retired_server_does_not_commit_a_fencing_token);
    return scenario_main(suite);
}
