/*
 * Connection failures on a single node with a replica. Commands that wait for the replica use
 * auxiliary connections, and all other commands use the main connection.
 */
#include <stdio.h>
#include <string.h>

#include "lock/lease_table.h"
#include "scenario.h"
#include "support.h"

static uint64_t visited_leases;

/* The linker's names. NOLINTBEGIN(bugprone-reserved-identifier) */
struct redlock__lease *__real_redlock__lease_table_at(const struct redlock__lease_table *leases,
                                                      uint32_t index);
struct redlock__lease *__wrap_redlock__lease_table_at(const struct redlock__lease_table *leases,
                                                      uint32_t index);

struct redlock__lease *__wrap_redlock__lease_table_at(const struct redlock__lease_table *leases,
                                                      uint32_t index)
{
    visited_leases++;
    return __real_redlock__lease_table_at(leases, index);
}
/* NOLINTEND(bugprone-reserved-identifier) */

static struct sim *create_replicated_node(uint32_t clients, int64_t max_ttl_ms, uint64_t seed)
{
    struct sim_config config = sim_defaults(1, clients, scenario_seed(seed));

    config.replicas = 1;
    config.max_ttl_ms = max_ttl_ms;
    return scenario_with(&config);
}

START_TEST(test_lock_is_held_renewed_and_released)
{
    struct sim *sim = create_replicated_node(2, 0, 1 + (uint64_t)_i);
    struct sim_lock *lock = scenario_hold_renewed(sim, 0, 900);

    sim_run(sim, 10 * SIM_S);
    ck_assert_int_eq(sim_try(sim, 1, "k", 900), REDLOCK_BUSY);
    ck_assert_uint_eq(lock->lost + lock->failing, 0);
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    ck_assert_int_eq(sim_try(sim, 1, "k", 900), REDLOCK_OK);
    sim_run(sim, 10 * SIM_MS);
    scenario_end(sim);
}
END_TEST

/* The existing connections fail silently, and new ones reach a node that has lost the lock. */
START_TEST(test_unnoticed_restart_is_quarantined)
{
    struct sim *sim = create_replicated_node(2, 60000, 20 + (uint64_t)_i);
    struct sim_lock *lock;

    sim->checks &= ~(uint32_t)SIM_CHECK_VALIDITY; /* the holder cannot see the restart */
    sim_write_marker(sim, 0);
    sim_run(sim, 2 * SIM_S);
    lock = sim_lock_now(sim, 0, "k", 30000);
    ck_assert_int_eq(lock->result, REDLOCK_OK);
    sim_black_hole(sim, SIM_ALL, SIM_ALL, true);
    sim_restart_server(sim, 0, false);
    sim_black_hole(sim, SIM_ALL, SIM_ALL, false);
    ck_assert_int_eq(sim_try(sim, 1, "k", 5000), REDLOCK_NO_QUORUM);
    ck_assert(sim_held(sim, lock));
    (void)sim_release_now(sim, lock);
    sim_run(sim, 5 * SIM_S);
    scenario_end(sim);
}
END_TEST

START_TEST(test_grant_of_a_node_that_cannot_vote_is_not_counted)
{
    struct sim *sim = create_replicated_node(1, 60000, 30);

    sim_write_marker(sim, 0);
    sim_run(sim, 2 * SIM_S);
    ck_assert_int_eq(sim_try(sim, 0, "k", 5000), REDLOCK_OK);
    sim_run(sim, 2 * SIM_S);
    sim_set_error(sim, 0, SIM_READ_MARKER, "NOPERM no permissions to access a key");
    ck_assert_int_eq(sim_try(sim, 0, "k", 5000), REDLOCK_NO_QUORUM);
    sim_run(sim, 10 * SIM_MS);
    scenario_end(sim);
}
END_TEST

/* Each failure increases the reconnect backoff, including that of auxiliary connections. */
START_TEST(test_lock_survives_flapping_connections)
{
    struct sim *sim = create_replicated_node(1, 0, 40 + (uint64_t)_i);

    scenario_outlive_flaps(sim);
}
END_TEST

START_TEST(test_batched_renewal_waits_for_a_connection)
{
    struct sim *sim = create_replicated_node(1, 0, 100);
    struct redlock__lease_config config = sim_lock_config(6000);
    struct sim_lock *first = scenario_hold_renewed(sim, 0, config.ttl_ms), *second;

    config.renew = true;
    second = sim_acquire(sim, 0, "second", &config, NULL);
    ck_assert_int_eq(sim_wait(sim, second), REDLOCK_OK);
    sim_run(sim, 3 * SIM_S);
    ck_assert_uint_eq(first->failing + second->failing, 0);
    ck_assert_uint_eq(first->renewed + second->renewed, 2);
    scenario_end(sim);
}
END_TEST

/* INFO fails in the first handshakes. The run ID then arrives during an extend, in a sample
 * or on a second WAIT connection. The first one is replaced, but only after that extend. */
START_TEST(test_late_run_id_is_not_taken_for_a_restart)
{
    struct sim *sim = create_replicated_node(1, 0, 101);
    struct sim_lock *lock;
    uint64_t writer_id;

    sim_set_error(sim, 0, SIM_INFO_SERVER, "ERR try again");
    sim_start_client(sim, 0);
    lock = scenario_hold_renewed(sim, 0, 10000);
    writer_id = sim_conn_of(sim, 0, 1)->id;
    sim_heal(sim);
    sim_run(sim, _i == 0 ? 900 * SIM_MS : 0);
    sim_trigger(sim, 0, 0, SIM_WAIT, 1, SIM_DELAY_REPLY);
    ck_assert_int_eq(sim_extend(sim, lock, 0), REDLOCK_OK);
    if (_i == 1)
        ck_assert_int_eq(sim_try(sim, 0, "second", 10000), REDLOCK_OK);
    sim_run(sim, 200 * SIM_MS);
    ck_assert_uint_eq(sim_conn_of(sim, 0, 1)->id, writer_id);
    sim_deliver(sim, 0, 0);
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_OK);
    sim_run(sim, 2 * SIM_S);
    ck_assert_uint_ne(sim_conn_of(sim, 0, 1)->id, writer_id);
    ck_assert_int_eq(sim_extend_now(sim, lock, 0), REDLOCK_OK);
    scenario_end(sim);
}
END_TEST

/* Only the handshake of the new WAIT connection shows the failback. */
START_TEST(test_wait_connection_reveals_a_promotion)
{
    struct sim_config config = sim_defaults(1, 1, scenario_seed(103));
    struct sim *sim;

    config.replicas = 1;
    sim = scenario_strict(config, 10000, false);
    sim->servers[0].replicas = 1;
    sim_server_promote(&sim->servers[0]);
    ck_assert_int_eq(sim_try(sim, 0, "k", 10000), REDLOCK_NO_QUORUM);
    ck_assert_int_eq(scenario_health(sim, 0, 0).can_vote, 0);
    scenario_end(sim);
}
END_TEST

/* The server loses the key while the reply to WAIT is on its way. Only the main connection sees
 * the restart, when it reconnects, or in case 1 the promotion, in a sample. */
START_TEST(test_busy_wait_connection_to_an_earlier_run_is_closed)
{
    struct sim_config config = sim_defaults(1, 1, scenario_seed(1));
    struct redlock__lease_config options = sim_lock_config(60000);
    struct sim_lock *lock;
    struct sim *sim;
    uint64_t writer_id;

    config.replicas = 1;
    config.node_timeout_ms = config.response_timeout_ms = config.connect_timeout_ms = 10000;
    sim = scenario_with(&config);
    (void)scenario_hold_key(sim, 0, "other", 60000); /* It keeps the client sampling. */
    sim_trigger(sim, 0, 0, SIM_WAIT, 1, SIM_DELAY_REPLY);
    lock = sim_acquire(sim, 0, "k", &options, NULL);
    sim_run(sim, 10 * SIM_MS);
    writer_id = sim_conn_of(sim, 0, 1)->id;
    if (_i == 0) {
        sim_server_start(&sim->servers[0], sim->now_ns);
        sim_trigger(sim, 0, 0, SIM_TIME, 1, SIM_CUT_AT_REQUEST);
    } else {
        sim_server_promote(&sim->servers[0]);
    }
    sim_set_other_owner(sim, 0, "k", 0);
    sim_run(sim, 2 * SIM_S);
    ck_assert_int_eq(lock->result, REDLOCK_BUSY);
    ck_assert_uint_ne(sim_conn_of(sim, 0, 1)->id, writer_id);
    ck_assert_uint_le(sim_stats(sim, 0).disconnects, 1);
    sim_free(sim);
}
END_TEST

/* INFO replication fails on the main connection, or in case 1 on the WAIT connection. */
START_TEST(test_unknown_promotion_is_not_taken_for_a_new_one)
{
    struct sim *sim = create_replicated_node(1, 0, 1);

    sim_server_promote(&sim->servers[0]);
    sim_set_error(sim, 0, SIM_INFO_REPLICATION, _i == 0 ? "ERR try again" : NULL);
    sim_start_client(sim, 0);
    scenario_connect(sim);
    sim_set_error(sim, 0, SIM_INFO_REPLICATION, _i == 1 ? "ERR try again" : NULL);
    ck_assert_int_eq(sim_try(sim, 0, "k", 10000), REDLOCK_OK);
    ck_assert_uint_eq(sim_stats(sim, 0).disconnects, 0);
    scenario_end(sim);
}
END_TEST

/* The client has read the reply to its SET when it stalls. The reply to WAIT then stays unread
 * until the Sentinels have confirmed the primary. */
START_TEST(test_grant_does_not_time_out_while_replies_are_paused)
{
    struct sim_config config = sim_defaults(1, 1, scenario_seed(1));
    struct redlock__lease_config options = sim_lock_config(60000);
    struct sim_lock *lock;
    struct sim *sim;

    config.replicas = 1;
    config.topology.sentinels = 3;
    sim = scenario_with(&config);
    sim_trigger(sim, 0, SIM_MEMBER, SIM_WAIT, 1, SIM_DELAY_REPLY);
    lock = sim_acquire(sim, 0, "k", &options, NULL);
    sim_run(sim, 10 * SIM_MS);
    sim_pause_client(sim, 0);
    sim_deliver(sim, 0, SIM_MEMBER);
    sim_run(sim, 2 * REDLOCK__IDLE_CLIENT_MS * SIM_MS);
    sim_resume_client(sim, 0);
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_OK);
    scenario_release_and_end(sim, lock);
}
END_TEST

START_TEST(test_refused_wait_connection_is_reported)
{
    struct sim *sim = create_replicated_node(1, 0, 102);
    struct sim_lock *lock;

    sim_run(sim, 100 * SIM_MS);
    sim_refuse(sim, 0, 0, true);
    lock = sim_lock_now(sim, 0, "k", 10000);
    ck_assert_int_eq(lock->result, REDLOCK_NO_QUORUM);
    ck_assert_ptr_nonnull(strstr(redlock__lease_vote_text(lock->lease, 0), "WAIT connection: "));
    ck_assert_ptr_nonnull(strstr(redlock__lease_vote_text(lock->lease, 0), "refused"));
    sim_heal(sim);
    scenario_end(sim);
}
END_TEST

/* The WAIT connection closes before the first renewal, and is refused for most of the TTL. */
START_TEST(test_failed_renewal_skips_the_backoff_of_its_wait_connection)
{
    struct sim *sim = create_replicated_node(1, 0, 102 + (uint64_t)_i);
    struct redlock__lease_config config = sim_lock_config(10000);
    struct sim_lock *lock;

    config.renew = true;
    lock = sim_acquire(sim, 0, "k", &config, NULL);
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_OK);
    sim_refuse(sim, 0, 0, true);
    sim_run(sim, (7000 + 100 * _i) * SIM_MS);
    ck_assert_uint_eq(sim_stats(sim, 0).extended, 0);
    sim_refuse(sim, 0, 0, false);
    sim_run(sim, 650 * SIM_MS); /* a node timeout, and the least time between two connects */
    ck_assert_uint_eq(sim_stats(sim, 0).extended, 1);
    scenario_end(sim);
}
END_TEST

/* The waiter's WAIT connection closes after some idle seconds, before the owner's lock expires. */
START_TEST(test_wait_for_a_lock_that_became_free_reports_a_refused_wait_connection)
{
    struct sim *sim = create_replicated_node(2, 0, 70);
    struct redlock__lease_config config = sim_lock_config(1000);
    struct sim_lock *waiter;

    ck_assert_int_eq(sim_lock_now(sim, 1, "k", 6000)->result, REDLOCK_OK);
    config.wait_ms = 10000;
    waiter = sim_acquire(sim, 0, "k", &config, NULL);
    sim_run(sim, SIM_S);
    sim_refuse(sim, 0, 0, true);
    sim_run(sim, 10 * SIM_S);
    ck_assert_int_eq(waiter->result, REDLOCK_NO_QUORUM);
    sim_free(sim);
}
END_TEST

START_TEST(test_second_waiter_reports_a_refused_wait_connection)
{
    struct sim *sim = create_replicated_node(1, 0, 71);
    struct redlock__lease_config config = sim_lock_config(1000);
    struct sim_lock *second;

    sim_run(sim, SIM_S);
    sim_refuse(sim, 0, 0, true);
    config.wait_ms = 10000;
    (void)sim_acquire(sim, 0, "k", &config, NULL);
    config.wait_ms = 1000;
    second = sim_acquire(sim, 0, "k", &config, NULL);
    sim_run(sim, 2 * SIM_S);
    ck_assert_int_eq(second->result, REDLOCK_NO_QUORUM);
    sim_free(sim);
}
END_TEST

START_TEST(test_next_user_of_a_wait_connection_is_found_without_a_search)
{
    enum {
        LOCKS = 100
    };
    struct sim *sim = create_replicated_node(1, 0, 103);
    struct redlock__lease_config config = sim_lock_config(60000);
    struct sim_lock *locks[LOCKS];
    char key[16];

    config.wait_ms = REDLOCK_WAIT_FOREVER;
    visited_leases = 0;
    for (int i = 0; i < LOCKS; i++) {
        snprintf(key, sizeof key, "k%d", i);
        locks[i] = sim_acquire(sim, 0, key, &config, NULL);
    }
    for (int i = 0; i < LOCKS; i++)
        ck_assert_int_eq(sim_wait(sim, locks[i]), REDLOCK_OK);
    ck_assert_uint_lt(visited_leases, 10 * LOCKS);
    scenario_end(sim);
}
END_TEST

/* All attempts are queued while the first connection is still being opened. */
START_TEST(test_burst_uses_every_wait_connection)
{
    enum {
        LOCKS = 60
    };
    struct sim *sim = create_replicated_node(1, 0, 1);
    struct redlock__lease_config config = sim_lock_config(600000);
    struct sim_lock *locks[LOCKS];
    int64_t start_ns = sim->now_ns, serial_ns;
    char key[32];

    for (int i = 0; i < LOCKS; i++) {
        snprintf(key, sizeof key, "serial%d", i);
        ck_assert_int_eq(sim_lock_now(sim, 0, key, 600000)->result, REDLOCK_OK);
    }
    serial_ns = sim->now_ns - start_ns;
    sim_run(sim, 5 * SIM_S); /* The idle connection closes. */
    config.wait_ms = REDLOCK_WAIT_FOREVER;
    start_ns = sim->now_ns;
    for (int i = 0; i < LOCKS; i++) {
        snprintf(key, sizeof key, "burst%d", i);
        locks[i] = sim_acquire(sim, 0, key, &config, NULL);
    }
    for (int i = 0; i < LOCKS; i++)
        ck_assert_int_eq(sim_wait(sim, locks[i]), REDLOCK_OK);
    ck_assert_int_lt(sim->now_ns - start_ns, serial_ns / 4);
    scenario_end(sim);
}
END_TEST

/* The release of the first attempt takes the main connection, which is slower here. */
START_TEST(test_repeated_attempt_waits_for_the_release_of_the_one_before)
{
    struct sim *sim = create_replicated_node(1, 0, 40 + (uint64_t)_i);

    sim_run(sim, 5 * SIM_S);
    sim_latency(sim, 0, 0, SIM_MS / 10, 10 * SIM_MS);
    sim_server_jump_clock(&sim->servers[0], 3600 * SIM_S);
    sim_run(sim, 5 * SIM_S);
    ck_assert_int_eq(sim_try(sim, 0, "k", 60000), REDLOCK_OK);
    sim_free(sim);
}
END_TEST

/* The main connection has no request of its own that would reveal the hang. */
START_TEST(test_wait_leaves_a_primary_that_hung_while_the_client_was_idle)
{
    struct sim *sim = create_replicated_node(1, 0, 1);
    struct redlock__lease_config config = sim_lock_config(60000);
    struct sim_lock *lock;

    sim_run(sim, 5 * SIM_S);
    sim_pause_server(sim, 0);
    config.wait_ms = 60000;
    lock = sim_acquire(sim, 0, "k", &config, NULL);
    sim_run(sim, 5 * SIM_S);
    ck_assert_uint_gt(sim_stats(sim, 0).disconnects, 0); /* It resolves the name again. */
    sim_resume_server(sim, 0);
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_OK);
    scenario_release_and_end(sim, lock);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("replicas");
    TCase *t = test_add_case(suite, "replicas", NULL, NULL);

    tcase_add_loop_test(t, test_lock_is_held_renewed_and_released, 0, 10);
    tcase_add_loop_test(t, test_unnoticed_restart_is_quarantined, 0, 10);
    tcase_add_test(t, test_grant_of_a_node_that_cannot_vote_is_not_counted);
    tcase_add_loop_test(t, test_lock_survives_flapping_connections, 0, 60);
    tcase_add_test(t, test_batched_renewal_waits_for_a_connection);
    tcase_add_test(t, test_wait_connection_reveals_a_promotion);
    tcase_add_loop_test(t, test_late_run_id_is_not_taken_for_a_restart, 0, 2);
    tcase_add_loop_test(t, test_busy_wait_connection_to_an_earlier_run_is_closed, 0, 2);
    tcase_add_loop_test(t, test_unknown_promotion_is_not_taken_for_a_new_one, 0, 2);
    tcase_add_test(t, test_grant_does_not_time_out_while_replies_are_paused);
    tcase_add_test(t, test_refused_wait_connection_is_reported);
    tcase_add_loop_test(t, test_failed_renewal_skips_the_backoff_of_its_wait_connection, 0, 10);
    tcase_add_test(t, test_wait_for_a_lock_that_became_free_reports_a_refused_wait_connection);
    tcase_add_test(t, test_second_waiter_reports_a_refused_wait_connection);
    tcase_add_test(t, test_next_user_of_a_wait_connection_is_found_without_a_search);
    tcase_add_test(t, test_burst_uses_every_wait_connection);
    tcase_add_loop_test(t, test_repeated_attempt_waits_for_the_release_of_the_one_before, 0, 50);
    tcase_add_test(t, test_wait_leaves_a_primary_that_hung_while_the_client_was_idle);
    return test_run_suite(suite);
}
