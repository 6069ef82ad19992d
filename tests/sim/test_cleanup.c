/*
 * Keys are released on every node that a SET may have reached, however the attempt or lease
 * ends.
 */
#include "lock/validity.h"
#include "scenario.h"
#include "support.h"

START_TEST(test_set_with_a_lost_reply_is_released)
{
    struct sim *sim = scenario_new(5, 1, 900 + (uint64_t)_i);
    sim_trigger(sim, 0, 2, SIM_SET, 1, _i % 2 == 0 ? SIM_DROP_REPLY : SIM_CUT_AT_REPLY);
    sim_set_other_owner(sim, 3, "k", 60000);
    sim_set_other_owner(sim, 4, "k", 60000);
    sim_refuse(sim, 0, 2, true); /* Otherwise a repeated attempt would succeed. */
    ck_assert_int_eq(sim_try(sim, 0, "k", 20000), REDLOCK_BUSY);
    sim_refuse(sim, 0, 2, false);
    sim_run(sim, 1500 * SIM_MS);
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), 0x18);
    for (uint32_t i = 3; i < 5; i++) {
        ck_assert_str_eq(sim_value(sim, i, "k"), "other-owner");
        ck_assert_int_ge(sim_pttl(sim, i, "k"), 58000 - 1000);
    }
    scenario_end(sim);
}
END_TEST

START_TEST(test_cancelled_acquire_releases_its_grants)
{
    struct sim *sim = scenario_new(5, 1, 920 + (uint64_t)_i);
    struct redlock__lease_config config = sim_lock_config(20000);
    config.wait_ms = REDLOCK_WAIT_FOREVER;
    for (int i = 2; i < 5; i++)
        sim_delay(sim, 0, i, _i % 2 == 0 ? SIM_UP : SIM_DOWN);
    struct sim_lock *lock = sim_acquire(sim, 0, "k", &config, NULL);
    sim_run(sim, 5 * SIM_MS);
    ck_assert(lock->running);
    ck_assert_uint_ne(sim_key_nodes(sim, "k"), 0);
    sim_cancel(sim, lock);
    ck_assert(!lock->running); /* cancellation is immediate */
    ck_assert_int_eq(lock->result, REDLOCK_CANCELLED);
    sim_run(sim, 5 * SIM_MS);
    ck_assert_uint_eq(sim_key_nodes(sim, "k") & 0x3, 0);
    sim_deliver(sim, 0, SIM_ALL);
    sim_run(sim, 5 * SIM_MS);
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), 0);
    sim_free_lock(sim, lock, false);
    scenario_end(sim);
}
END_TEST

START_TEST(test_wait_timeout_releases_partial_grants)
{
    struct sim *sim = scenario_new(5, 1, 940 + (uint64_t)_i);
    struct redlock__lease_config config = sim_lock_config(20000);
    config.wait_ms = 30 + 10 * _i;
    for (int i = 2; i < 5; i++)
        sim_delay(sim, 0, i, SIM_BOTH);
    struct sim_lock *lock = sim_acquire(sim, 0, "k", &config, NULL);
    int64_t start_ns = sim->now_ns;
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_NO_QUORUM);
    ck_assert_int_le(sim->now_ns - start_ns, config.wait_ms * SIM_MS + SIM_MS);
    sim_run(sim, 5 * SIM_MS);
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), 0);
    sim_deliver(sim, 0, SIM_ALL);
    sim_run(sim, 5 * SIM_MS);
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), 0);
    sim_free_lock(sim, lock, false);
    scenario_end(sim);
}
END_TEST

START_TEST(test_wait_ends_on_time_with_unreachable_nodes)
{
    struct sim_config sim_config = sim_defaults(5, 1, scenario_seed(955 + (uint64_t)_i));
    struct sim *sim = sim_new(&sim_config);
    struct redlock__lease_config config = sim_lock_config(10000);
    config.wait_ms = 200;
    sim_black_hole(sim, 0, 0, true);
    sim_black_hole(sim, 0, 1, true);
    sim_accept_silent(sim, 0, 2, true);
    sim_refuse(sim, 0, 3, true);
    struct sim_lock *lock = sim_acquire(sim, 0, "k", &config, NULL);
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_NO_QUORUM);
    ck_assert_int_le(sim->now_ns, 202 * SIM_MS);
    for (uint32_t i = 0; i < 4; i++) {
        ck_assert_int_eq(lock->lease->nodes[i].vote, REDLOCK_VOTE_DOWN);
        ck_assert_str_ne(redlock__lease_vote_text(lock->lease, i), "");
    }
    sim_free_lock(sim, lock, false);
    sim_run(sim, 100 * SIM_MS);
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), 0);
    scenario_end(sim);
}
END_TEST

START_TEST(test_resumed_node_keeps_no_key)
{
    struct sim *sim = scenario_new(5, 1, 960 + (uint64_t)_i);
    sim_pause_server(sim, 0);
    struct sim_lock *lock = sim_lock_now(sim, 0, "k", 60000);
    ck_assert_int_eq(lock->result, REDLOCK_OK);
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    /* Resume before the response timeout, or after the client has reconnected. */
    sim_run(sim, _i % 2 == 0 ? 500 * SIM_MS : 5 * SIM_S);
    sim_resume_server(sim, 0);
    sim_run(sim, 2 * SIM_S);
    ck_assert_uint_ge(sim_count(sim, 0, SIM_SET), 1); /* the queued SET ran */
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), 0);
    ck_assert_uint_eq(sim_stats(sim, 0).cleanups, 0);
    scenario_end(sim);
}
END_TEST

START_TEST(test_late_set_is_deleted_by_the_second_release)
{
    struct sim *sim = scenario_new(5, 1, 980 + (uint64_t)_i);
    sim->links[0][0].proxy = true;
    sim_trigger(sim, 0, 0, SIM_SET, 1, SIM_CUT_LATE);
    struct sim_lock *lock = sim_lock_now(sim, 0, "k", 20000);
    ck_assert_int_eq(lock->result, REDLOCK_OK);
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    while (sim_count(sim, 0, SIM_RELEASE) == 0)
        sim_run(sim, SIM_MS);
    sim_run(sim, SIM_MS); /* the first release found no key */
    ck_assert_uint_eq(sim_count(sim, 0, SIM_SET), 0);
    ck_assert_uint_eq(sim_stats(sim, 0).cleanups, 1);
    sim_deliver(sim, 0, 0);
    sim_run(sim, 2 * SIM_MS);
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), 0x1);
    sim_run(sim, 600 * SIM_MS); /* a node timeout later */
    ck_assert_uint_eq(sim_count(sim, 0, SIM_RELEASE), 2);
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), 0);
    sim_run(sim, 2 * SIM_S); /* the last one, after the response timeout */
    ck_assert_uint_eq(sim_count(sim, 0, SIM_RELEASE), 3);
    ck_assert_uint_eq(sim_stats(sim, 0).cleanups, 0);
    scenario_end(sim);
}
END_TEST

START_TEST(test_aborted_connection_discards_its_pending_set)
{
    struct sim *sim = scenario_new(5, 1, 990 + (uint64_t)_i);
    sim_delay(sim, 0, 0, SIM_UP);
    struct sim_lock *lock = sim_lock_now(sim, 0, "k", 60000);
    ck_assert_int_eq(lock->result, REDLOCK_OK);
    sim_run(sim, 3 * SIM_S); /* the response timeout aborts the connection */
    sim_deliver(sim, 0, 0);
    sim_run(sim, 2 * SIM_S);
    ck_assert_uint_eq(sim_count(sim, 0, SIM_SET), 0);
    ck_assert_uint_eq(sim_lock_nodes(sim, lock), 0x1e);
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    sim_run(sim, SIM_S);
    scenario_end(sim);
}
END_TEST

START_TEST(test_release_reaches_a_node_after_it_restarts)
{
    struct sim *sim = scenario_new(5, 1, 1000 + (uint64_t)_i);
    struct sim_lock *lock = scenario_hold_all(sim, 60000);
    sim_stop_server(sim, 4);
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    sim_run(sim, 10 * SIM_S);
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), 0x10);
    ck_assert_uint_eq(sim_stats(sim, 0).cleanups, 1);
    sim_start_server(sim, 4, true);
    sim_run(sim, 1500 * SIM_MS); /* covers the maximum reconnect backoff */
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), 0);
    scenario_end(sim);
}
END_TEST

START_TEST(test_release_is_abandoned_once_the_key_has_expired)
{
    struct sim *sim = scenario_new(5, 1, 1010);
    struct sim_lock *lock = scenario_hold_all(sim, 3000);
    sim_stop_server(sim, 4);
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    sim_run(sim, 2900 * SIM_MS);
    ck_assert_uint_eq(sim_stats(sim, 0).cleanups, 1);
    sim_run(sim, 300 * SIM_MS);
    ck_assert_uint_eq(sim_stats(sim, 0).cleanups, 0);
    scenario_end(sim);
}
END_TEST

START_TEST(test_freeing_a_lock_releases_its_keys)
{
    struct sim *sim = scenario_new(5, 1, 1020 + (uint64_t)_i);
    struct redlock__lease_config config = sim_lock_config(20000);
    struct sim_lock *lock = sim_acquire(sim, 0, "k", &config, NULL);
    if (_i % 2 == 0)
        sim_wait(sim, lock);
    sim_free_lock(sim, lock, false);
    sim_run(sim, 20 * SIM_MS);
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), 0);
    ck_assert_uint_eq(sim_stats(sim, 0).locks, 0);
    ck_assert_uint_eq(sim_stats(sim, 0).cleanups, 0);
    scenario_end(sim);
}
END_TEST

START_TEST(test_close_flushes_pending_releases)
{
    struct sim *sim = scenario_new(5, 2, 1040 + (uint64_t)_i);
    sim_latency(sim, 0, SIM_ALL, 20 * SIM_MS, 60 * SIM_MS);
    struct sim_lock *lock = sim_lock_now(sim, 0, "k", 20000);
    ck_assert_int_eq(lock->result, REDLOCK_OK);
    sim_release(sim, lock);
    sim_close_client(sim, 0);
    ck_assert_ptr_nonnull(sim->clients[0].engine);
    sim_run(sim, 500 * SIM_MS);
    ck_assert_ptr_null(sim->clients[0].engine);
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), 0);
    ck_assert_int_eq(sim_try(sim, 1, "k", 1000), REDLOCK_OK);
    sim_run(sim, 10 * SIM_MS);
    scenario_end(sim);
}
END_TEST

START_TEST(test_close_waits_at_most_one_node_timeout)
{
    struct sim *sim = scenario_new(5, 1, 1060);
    struct sim_lock *lock = scenario_hold_all(sim, 20000);
    sim_pause_server(sim, 0);
    sim_release(sim, lock);
    int64_t start_ns = sim->now_ns;
    sim_close_client(sim, 0);
    while (sim->clients[0].engine != NULL)
        sim_run(sim, SIM_MS);
    ck_assert_int_le(sim->now_ns - start_ns, 502 * SIM_MS);
    ck_assert_int_ge(sim->now_ns - start_ns, 400 * SIM_MS);
    sim_resume_server(sim, 0); /* the graceful close preserved the release */
    sim_run(sim, 5 * SIM_MS);
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), 0);
    scenario_end(sim);
}
END_TEST

static bool is_reconnecting(struct sim *sim, void *context)
{
    (void)context;
    return redlock__conn_phase(redlock__engine_conn(sim->clients[0].engine, 0)) ==
               REDLOCK__CONN_HANDSHAKE &&
           sim_stats(sim, 0).disconnects > 0;
}

START_TEST(test_close_waits_for_a_handshake_in_progress)
{
    struct sim *sim = scenario_new(5, 1, 1065 + (uint64_t)_i);
    struct sim_lock *lock;

    sim_pause_server(sim, 0);
    lock = sim_lock_now(sim, 0, "k", 60000);
    ck_assert_int_eq(lock->result, REDLOCK_OK);
    ck_assert(sim_run_until(sim, is_reconnecting, NULL, 5 * SIM_S));
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    sim_close_client(sim, 0);
    sim_run(sim, 100 * SIM_MS);
    sim_resume_server(sim, 0);
    sim_run(sim, 20 * SIM_MS);
    ck_assert_ptr_null(sim->clients[0].engine);
    ck_assert_uint_ge(sim_count(sim, 0, SIM_SET), 1);
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), 0);
    scenario_end(sim);
}
END_TEST

START_TEST(test_release_of_an_expired_lease_sends_nothing)
{
    struct sim *sim = scenario_new(5, 1, 1080);
    struct sim_lock *lock = sim_lock_now(sim, 0, "k", 200);
    sim_run(sim, SIM_S);
    uint64_t before = sim_count(sim, SIM_ALL, SIM_ANY);
    int64_t start_ns = sim->now_ns;
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_EXPIRED);
    ck_assert_int_eq(sim->now_ns, start_ns);
    sim_run(sim, SIM_S);
    ck_assert_uint_eq(sim_count(sim, SIM_ALL, SIM_ANY), before);
    scenario_end(sim);
}
END_TEST

START_TEST(test_release_with_a_paused_majority_ends_at_the_node_timeout)
{
    struct sim *sim = scenario_new(5, 1, 1090 + (uint64_t)_i);
    struct sim_lock *lock = scenario_hold_all(sim, 10000);
    for (uint32_t i = 0; i < 3; i++)
        sim_pause_server(sim, i);
    int64_t start_ns = sim->now_ns;
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_NO_QUORUM);
    ck_assert_int_le(sim->now_ns - start_ns, 501 * SIM_MS);
    for (uint32_t i = 0; i < 3; i++)
        sim_resume_server(sim, i);
    sim_run(sim, 10 * SIM_MS);
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), 0);
    scenario_end(sim);
}
END_TEST

START_TEST(test_detached_lock_keeps_its_keys_and_is_not_renewed)
{
    struct sim *sim = scenario_new(5, 1, 1100);
    struct sim_lock *lock = scenario_hold_renewed(sim, 0, 900);
    sim_run(sim, 50 * SIM_MS);
    uint64_t extends = sim_count(sim, SIM_ALL, SIM_EXTEND);
    ck_assert(redlock__engine_detach(sim->clients[0].engine, lock->lease,
                                     sim_clock(&sim->clients[0], sim->now_ns)));
    sim_free_lock(sim, lock, true);
    sim_run(sim, 800 * SIM_MS);
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), 0x1f);
    ck_assert_uint_eq(sim_count(sim, SIM_ALL, SIM_EXTEND), extends);
    ck_assert_uint_eq(sim_count(sim, SIM_ALL, SIM_RELEASE), 0);
    sim_run(sim, 200 * SIM_MS);
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), 0);
    scenario_end(sim);
}
END_TEST

/* ---- detached locks ----------------------------------------------------- */

/* Acquire and detach a lock with client 0. Return it as imported by client 1. */
static struct sim_lock *transfer_lock(struct sim *sim, int64_t ttl_ms)
{
    struct sim_lock *lock = sim_lock_now(sim, 0, "k", ttl_ms);
    ck_assert_int_eq(lock->result, REDLOCK_OK);
    struct redlock__ticket ticket = sim_detach(sim, lock);
    lock = sim_import(sim, 1, "k", &ticket, ttl_ms);
    ck_assert_ptr_nonnull(lock);
    return lock;
}

/* The loss is found by the first extend, or by a later one. */
START_TEST(test_lost_imported_lock_deletes_its_keys)
{
    struct sim *sim = scenario_new(5, 2, 1190 + (uint64_t)_i);
    struct sim_lock *lock = transfer_lock(sim, 60000);

    sim->checks &= ~(uint32_t)SIM_CHECK_VALIDITY; /* the test deletes keys */
    if (_i % 2 == 1)
        ck_assert_int_eq(sim_extend_now(sim, lock, 0), REDLOCK_OK);
    for (uint32_t i = 0; i < 3; i++)
        sim_delete_key(sim, i, "k");
    ck_assert_int_eq(sim_extend_now(sim, lock, 0), _i % 2 == 1 ? REDLOCK_LOST : REDLOCK_EXPIRED);
    sim_free_lock(sim, lock, false);
    sim_run(sim, 10 * SIM_MS);
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), 0);
    scenario_end(sim);
}
END_TEST

/* Another client's script blocks the nodes for four seconds, which outlasts a single retry. */
START_TEST(test_release_is_retried_until_a_busy_node_accepts_it)
{
    struct sim *sim = scenario_new(3, 2, 1210 + (uint64_t)_i);
    struct sim_lock *lock = scenario_hold_all(sim, 60000);

    for (uint32_t i = 0; i < 3; i++)
        sim_set_error(sim, i, SIM_RELEASE, "BUSY Redis is busy running a script.");
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_NO_QUORUM);
    sim_run(sim, 4 * SIM_S);
    for (uint32_t i = 0; i < 3; i++)
        sim_set_error(sim, i, SIM_RELEASE, NULL);
    sim_run(sim, SIM_S);
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), 0);
    scenario_end(sim);
}
END_TEST

/* Two processes restored from one VM snapshot read the same entropy. */
START_TEST(test_cloned_processes_use_different_values)
{
    struct sim *sim = scenario_new(3, 3, 1230 + (uint64_t)_i);
    struct sim_lock *lock;

    sim->clients[1].entropy = sim->clients[0].entropy;
    lock = sim_lock_now(sim, 0, "k", 10000);
    ck_assert_int_eq(sim_try(sim, 1, "k", 10000), REDLOCK_BUSY);
    sim_run(sim, 20 * SIM_MS);
    ck_assert_int_eq(sim_try(sim, 2, "k", 10000), REDLOCK_BUSY);
    scenario_release_and_end(sim, lock);
}
END_TEST

/* A proxy's error does not show whether the SET ran, so every failed attempt needs its release. */
START_TEST(test_failed_releases_back_off)
{
    struct sim *sim = scenario_new(1, 1, 1);

    sim_set_error(sim, 0, SIM_SET, "ERR Connection refused");
    sim_set_error(sim, 0, SIM_RELEASE, "ERR Connection refused");
    ck_assert_int_eq(sim_try(sim, 0, "k", 600000), REDLOCK_NO_QUORUM);
    sim_run(sim, 700 * SIM_S);
    ck_assert_uint_ge(sim_count(sim, 0, SIM_RELEASE), 10);
    ck_assert_uint_le(sim_count(sim, 0, SIM_RELEASE), 35);
    scenario_end(sim);
}
END_TEST

static const struct deployment {
    uint32_t nodes, shards, replicas;
} deployments[] = {{1, 0, 0}, {3, 0, 0}, {1, 0, 1}, {1, 3, 0}, {1, 3, 1}};

enum {
    DEPLOYMENTS = sizeof deployments / sizeof deployments[0]
};

static void set_release_error(struct sim *sim, const char *text)
{
    for (uint32_t i = 0; i < sim->server_count; i++)
        sim_set_error(sim, i, SIM_RELEASE, text);
}

/* The replies to a SET are lost, and its release is refused for a while. The loop covers each
 * deployment with several seeds. */
START_TEST(test_own_leftover_key_is_an_outage_and_not_another_owner)
{
    const struct deployment *deployment = &deployments[_i % DEPLOYMENTS];
    struct sim_config config = sim_defaults(deployment->nodes, 2, scenario_seed(1 + (uint64_t)_i));
    struct sim *sim;
    int rc = REDLOCK_NO_QUORUM;

    config.topology.shards = deployment->shards;
    config.replicas = deployment->replicas;
    sim = scenario_with(&config);
    set_release_error(sim, "LOADING Redis is loading the dataset in memory");
    sim_trigger(sim, 0, SIM_ALL, SIM_SET, 1, SIM_DROP_REPLY);
    ck_assert_int_eq(sim_try(sim, 0, "k", 300000), REDLOCK_NO_QUORUM);
    sim_run(sim, 3 * SIM_S);
    for (int i = 0; i < 10; i++) {
        ck_assert_int_eq(sim_try(sim, 0, "k", 300000), REDLOCK_NO_QUORUM);
        sim_run(sim, 250 * SIM_MS);
    }
    set_release_error(sim, NULL);
    for (int i = 0; i < 5000 && rc == REDLOCK_NO_QUORUM; i++) {
        sim_run(sim, SIM_MS);
        rc = sim_try(sim, 0, "k", 300000);
    }
    ck_assert_int_eq(rc, REDLOCK_OK);
    sim_free(sim);
}
END_TEST

START_TEST(test_leftover_is_found_behind_an_older_claim)
{
    struct sim *sim = scenario_new(3, 1, 1);
    struct sim_lock *lock = scenario_hold_all(sim, 300000);

    sim_stop_server(sim, 2);
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    for (uint32_t i = 0; i < 2; i++)
        sim_set_error(sim, i, SIM_RELEASE, "LOADING Redis is loading the dataset in memory");
    sim_trigger(sim, 0, SIM_ALL, SIM_SET, 1, SIM_DROP_REPLY);
    ck_assert_int_eq(sim_try(sim, 0, "k", 300000), REDLOCK_NO_QUORUM);
    sim_run(sim, 3 * SIM_S);
    ck_assert_int_eq(sim_try(sim, 0, "k", 300000), REDLOCK_NO_QUORUM);
    sim_free(sim);
}
END_TEST

/* The loop covers a minority that cannot release, and an only node whose release finds the owner.
 */
START_TEST(test_lost_reply_does_not_hide_another_owner)
{
    struct sim *sim = scenario_new(_i == 0 ? 3 : 1, 2, scenario_seed(1));

    ck_assert_int_eq(sim_lock_now(sim, 1, "k", 300000)->result, REDLOCK_OK);
    sim_run(sim, 2 * SIM_S);
    if (_i == 0)
        sim_set_error(sim, 0, SIM_RELEASE, "LOADING Redis is loading the dataset in memory");
    sim_trigger(sim, 0, 0, SIM_SET, 1, SIM_CUT_AT_REPLY);
    for (int i = 0; i < 20; i++) {
        ck_assert_int_eq(sim_try(sim, 0, "k", 300000), REDLOCK_BUSY);
        sim_run(sim, 100 * SIM_MS);
    }
    sim_free(sim);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("cleanup");
    TCase *t = test_add_case(suite, "attempts", NULL, NULL);

    tcase_add_loop_test(t, test_release_is_retried_until_a_busy_node_accepts_it, 0, 5);
    tcase_add_loop_test(t, test_cloned_processes_use_different_values, 0, 5);
    tcase_add_loop_test(t, test_set_with_a_lost_reply_is_released, 0, 10);
    tcase_add_loop_test(t, test_cancelled_acquire_releases_its_grants, 0, 10);
    tcase_add_loop_test(t, test_wait_timeout_releases_partial_grants, 0, 10);
    tcase_add_loop_test(t, test_wait_ends_on_time_with_unreachable_nodes, 0, 10);
    tcase_add_loop_test(t, test_resumed_node_keeps_no_key, 0, 10);
    tcase_add_loop_test(t, test_aborted_connection_discards_its_pending_set, 0, 5);
    tcase_add_loop_test(t, test_late_set_is_deleted_by_the_second_release, 0, 10);

    t = test_add_case(suite, "leases", NULL, NULL);
    tcase_add_loop_test(t, test_release_reaches_a_node_after_it_restarts, 0, 10);
    tcase_add_test(t, test_release_is_abandoned_once_the_key_has_expired);
    tcase_add_loop_test(t, test_freeing_a_lock_releases_its_keys, 0, 10);
    tcase_add_loop_test(t, test_close_flushes_pending_releases, 0, 10);
    tcase_add_loop_test(t, test_close_waits_for_a_handshake_in_progress, 0, 10);
    tcase_add_test(t, test_close_waits_at_most_one_node_timeout);
    tcase_add_test(t, test_release_of_an_expired_lease_sends_nothing);
    tcase_add_loop_test(t, test_release_with_a_paused_majority_ends_at_the_node_timeout, 0, 5);
    tcase_add_test(t, test_detached_lock_keeps_its_keys_and_is_not_renewed);
    tcase_add_loop_test(t, test_lost_imported_lock_deletes_its_keys, 0, 10);
    tcase_add_test(t, test_failed_releases_back_off);
    tcase_add_loop_test(t, test_own_leftover_key_is_an_outage_and_not_another_owner, 0,
                        4 * DEPLOYMENTS);
    tcase_add_test(t, test_leftover_is_found_behind_an_older_claim);
    tcase_add_loop_test(t, test_lost_reply_does_not_hide_another_owner, 0, 2);
    return test_run_suite(suite);
}
