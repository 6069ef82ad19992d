/*
 * Recovery of fencing state. A node that loses its data is quarantined and then recovers its
 * high-water mark from the other nodes.
 */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fenced.h"
#include "locking.h"
#include "servers.h"
#include "strict_mode.h"
#include "support.h"

static redlock_client *client;

static void set_up(void)
{
    servers_start_with_clocks(N);
    fenced_initialize_nodes(N);
    client = fenced_client(servers_uris(), N);
    AWAIT(is_idle_with_nodes(client, N));
    for (int k = 0; k < 5; k++)
        (void)fenced_cycle(client);
    AWAIT(fenced_counters_agree(client, N));
}

static void tear_down(void)
{
    redlock_client_free(client);
    servers_stop();
}

/* Return how often the client has connected to node `i`, or 0 if it is not connected now. */
static int64_t count_connects(int i)
{
    redlock_node_health health = node_health(client, i);

    return health.state == REDLOCK_NODE_READY ? (int64_t)health.connects : 0;
}

static void pause_all_except(int a, int b, int c)
{
    for (int i = 0; i < N; i++)
        if (i != a && i != b && i != c)
            servers_suspend(i);
}

static void resume_all(void)
{
    for (int i = 0; i < N; i++)
        servers_resume(i);
}

static const redlock_node_result *node_result_of(const redlock_lock *lock, int i)
{
    static redlock_node_result now[N];

    (void)redlock_node_results(lock, now, N);
    return &now[i];
}

/* Acquire and release until node `i` grants a fenced lock to the client `holder`. */
static void await_grant_of(redlock_client *holder, int i)
{
    redlock_vote vote = REDLOCK_VOTE_NONE;
    int64_t give_up_ms = servers_now_ms() + 10000;

    while (vote != REDLOCK_VOTE_OURS) {
        redlock_lock *lock = fenced_acquire(holder);

        AWAIT(node_result_of(lock, i)->vote != REDLOCK_VOTE_NONE);
        vote = node_result_of(lock, i)->vote;
        ck_assert_int_eq(redlock_release(lock, test_error()), 0);
        AWAIT(is_idle_with_nodes(holder, N));
        ck_assert_int_lt(servers_now_ms(), give_up_ms);
    }
}

/* ---- data loss on a minority --------------------------------------------- */

/* Skip the quarantine of node `i`, wait for an epoch of at least `min_epoch`, and use the node in a
 * minimal quorum. */
static void assert_recovers(int i, int64_t min_epoch)
{
    await_quarantine_start(client, i);
    skip_time(QUARANTINE_MS);
    AWAIT(fenced_epoch(i) >= min_epoch && is_idle_with_nodes(client, N));
    ck_assert_int_ge(fenced_score(i, "libredlock:epoch"), 0);
    pause_all_except(i, 3, 4);
    for (int k = 0; k < 5; k++)
        (void)fenced_cycle(client);
    resume_all();
}

START_TEST(test_empty_node_recovers_from_the_others)
{
    int64_t before = count_connects(0), token;

    crash_and_restart(0);
    AWAIT(count_connects(0) > before);
    token = fenced_cycle(client); /* the other nodes form a quorum */
    ck_assert_int_eq(fenced_epoch(0), -1);
    ck_assert_int_eq(fenced_score(0, FENCED_COUNTER), -1);
    assert_recovers(0, token);
}
END_TEST

/* An idle client does not sample the nodes, so the grant script has to detect the flush. */
START_TEST(test_next_grant_detects_a_flush)
{
    redlock_lock *lock;
    int64_t token;

    redlock_client_free(client);
    client = fenced_client(servers_uris(), N);
    AWAIT(is_idle_with_nodes(client, N));
    (void)servers_command(0, "FLUSHALL", NULL);
    lock = fenced_acquire(client);
    token = redlock_fencing_token(lock);
    AWAIT(node_result_of(lock, 0)->vote != REDLOCK_VOTE_NONE);
    ck_assert_str_eq(node_result_of(lock, 0)->text, "the node has just lost its fencing state");
    ck_assert_ptr_null(servers_command(0, "GET", "job", NULL));
    ck_assert_int_eq(redlock_release(lock, test_error()), 0);
    AWAIT(count_voters(client) == N - 1);
    assert_recovers(0, token);
}
END_TEST

/* While a lock is held, sampling finds that the marker is missing. No grant has to fail first. */
START_TEST(test_flush_detected_by_a_sample_starts_recovery)
{
    struct lock_request request = lock_request(FENCED_TTL_MS, 0);
    redlock_lock *lock;

    request.options.renew = 1;
    lock = acquire(client, &request);
    AWAIT(redlock_spare_nodes(lock) == 2); /* losing the lock would stop the sampling */
    (void)servers_command(0, "FLUSHALL", NULL);
    AWAIT(count_voters(client) == N - 1);
    ck_assert_int_eq(redlock_release(lock, test_error()), 0);
    assert_recovers(0, fenced_last());
}
END_TEST

/* One of two clients recovers the node, and both must then be able to use it. */
START_TEST(test_epoch_written_by_another_client_is_used)
{
    redlock_client *other = fenced_client(servers_uris(), N);
    int64_t before = count_connects(0);

    AWAIT(is_idle_with_nodes(other, N));
    crash_and_restart(0);
    AWAIT(count_connects(0) > before && is_idle_with_nodes(other, N));
    await_quarantine_start(client, 0);
    await_quarantine_start(other, 0);
    skip_time(QUARANTINE_MS);
    AWAIT(fenced_epoch(0) >= fenced_last());
    await_grant_of(client, 0);
    await_grant_of(other, 0);
    pause_all_except(0, 3, 4);
    for (int k = 0; k < 4; k++)
        (void)fenced_cycle(k % 2 == 0 ? client : other);
    resume_all();
    redlock_client_free(other);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("fencing_recovery");
    TCase *plain = test_add_case(suite, "plain", set_up, tear_down);

    tcase_add_test(plain, test_empty_node_recovers_from_the_others);
    tcase_add_test(plain, test_next_grant_detects_a_flush);
    tcase_add_test(plain, test_flush_detected_by_a_sample_starts_recovery);
    tcase_add_test(plain, test_epoch_written_by_another_client_is_used);
    return test_run_suite(suite);
}
