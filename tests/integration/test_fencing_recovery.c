/*
 * Recovery of fencing state. A node that loses its data is quarantined and then recovers its
 * high-water mark from the other nodes. If a majority loses its data, an operator must
 * intervene.
 */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/fs.h"
#include "fenced.h"
#include "locking.h"
#include "servers.h"
#include "strict_mode.h"
#include "support.h"

static redlock_client *client;

static void initialize_and_issue_tokens(void)
{
    fenced_initialize_nodes(N);
    client = fenced_client(servers_uris(), N);
    AWAIT(is_idle_with_nodes(client, N));
    for (int k = 0; k < 5; k++)
        (void)fenced_cycle(client);
    AWAIT(fenced_counters_agree(client, N));
}

static void set_up(void)
{
    servers_start_with_clocks(N);
    initialize_and_issue_tokens();
}

/* Start servers whose data survives a restart, but which are not marked as durable. */
static void set_up_with_files(void)
{
    servers_start_durable_with_clocks(N);
    for (int i = 0; i < N; i++)
        ck_assert_str_eq(servers_command(i, "CONFIG", "SET", "appendfsync", "no", NULL), "OK");
    initialize_and_issue_tokens();
}

static void set_up_durable(void)
{
    servers_start_durable(N);
    initialize_and_issue_tokens();
}

static void tear_down(void)
{
    redlock_client_free(client);
    servers_stop();
}

/* Kill the first n nodes before restarting any, so that none can recover from the others. */
static void restart_together(int n)
{
    for (int i = 0; i < n; i++)
        servers_kill(i);
    for (int i = 0; i < n; i++)
        servers_restart(i);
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

START_TEST(test_node_with_stale_data_recovers_from_the_others)
{
    char copy[256];
    int64_t old, before, token;

    (void)snprintf(copy, sizeof copy, "%s.copy", servers_directory(0));
    ck_assert_int_eq(fs_make(copy, 0700), 0);
    ck_assert_int_eq(fs_copy(servers_directory(0), copy), 0);
    old = fenced_last();
    for (int k = 0; k < 10; k++)
        (void)fenced_cycle(client);
    before = count_connects(0);
    servers_kill(0);
    servers_erase_data(0);
    ck_assert_int_eq(fs_copy(copy, servers_directory(0)), 0);
    servers_restart(0);
    ck_assert_int_eq(fenced_score(0, FENCED_COUNTER), old);
    AWAIT(count_connects(0) > before);
    token = fenced_cycle(client);
    await_quarantine_start(client, 0);
    ck_assert_int_eq(fenced_epoch(0), -1);
    assert_recovers(0, token);
}
END_TEST

START_TEST(test_durable_node_resumes_immediately)
{
    int64_t before = count_connects(0), epoch = fenced_epoch(0);

    crash_and_restart(0);
    AWAIT(count_connects(0) > before);
    AWAIT(node_can_vote(client, 0) && is_idle_with_nodes(client, N));
    ck_assert_int_eq(fenced_epoch(0), epoch);
    pause_all_except(0, 1, 2);
    (void)fenced_cycle(client);
    resume_all();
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
    AWAIT(redlock_margin(lock) == 2); /* losing the lock would stop the sampling */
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

START_TEST(test_paused_nodes_catch_up)
{
    int64_t token;

    pause_all_except(0, 1, 2);
    for (int k = 0; k < 10; k++)
        (void)fenced_cycle(client);
    token = fenced_last();
    servers_resume(3);
    servers_resume(4);
    AWAIT(is_idle_with_nodes(client, N));
    servers_suspend(0);
    servers_suspend(1);
    for (int k = 0; k < 3; k++)
        (void)fenced_cycle(client);
    ck_assert_int_ge(fenced_score(3, FENCED_COUNTER), token);
    ck_assert_int_ge(fenced_score(4, FENCED_COUNTER), token);
    resume_all();
}
END_TEST

/* ---- data loss on a majority --------------------------------------------- */

static int64_t now_us(void)
{
    const char *seconds = servers_command(0, "TIME", NULL);

    return strtoll(seconds, NULL, 10) * 1000000;
}

START_TEST(test_majority_data_loss_needs_manual_recovery)
{
    struct lock_request fenced = fenced_options(0), plain = lock_request(FENCED_TTL_MS, 0);

    restart_together(3);
    for (int i = 0; i < 3; i++)
        await_quarantine_start(client, i);
    skip_time(QUARANTINE_MS);
    AWAIT(count_voters(client) == N);
    assert_rc(try_lock(client, &fenced), REDLOCK_NO_QUORUM);
    for (int i = 0; i < 3; i++) {
        ck_assert_int_eq(results[i].vote, REDLOCK_VOTE_INELIGIBLE);
        ck_assert_ptr_nonnull(strstr(results[i].text, "redlock init --recover-fencing"));
    }
    assert_rc(try_lock(client, &plain), 0);
    assert_rc(initialize_nodes(client, 0, NULL), REDLOCK_ERR_MISCONFIGURED);
    assert_rc(try_lock(client, &fenced), REDLOCK_NO_QUORUM);
    AWAIT(initialize_nodes(client, REDLOCK_RECOVER_FENCING, NULL) == REDLOCK_OK);
    for (int i = 0; i < N; i++)
        ck_assert_int_eq(results[i].vote, REDLOCK_VOTE_OURS);
    AWAIT(servers_with_key("job") == 0);
    ck_assert_int_gt(fenced_cycle(client), now_us() - 60000000);
    pause_all_except(0, 3, 4);
    (void)fenced_cycle(client);
    resume_all();
}
END_TEST

/* A new client cannot distinguish these nodes from nodes that never issued a token. */
START_TEST(test_init_after_total_data_loss_starts_from_the_clock)
{
    int64_t wait_ms;

    redlock_client_free(client);
    restart_together(N);
    client = fenced_client(servers_uris(), N);
    ck_assert_int_eq(
        redlock_initialize_nodes(client, REDLOCK_ASSUME_NO_LOCKS, &wait_ms, test_error()), 0);
    for (int i = 0; i < N; i++)
        ck_assert_int_gt(fenced_epoch(i), now_us() - 60000000);
    ck_assert_int_gt(fenced_cycle(client), now_us() - 60000000);
}
END_TEST

START_TEST(test_missing_fencing_state_is_misconfigured)
{
    struct lock_request fenced = fenced_options(0);

    for (int i = 0; i < N; i++)
        (void)servers_command(i, "DEL", "libredlock:epoch", NULL);
    redlock_client_free(client);
    client = fenced_client(servers_uris(), N);
    assert_rc(try_lock(client, &fenced), REDLOCK_ERR_MISCONFIGURED);
    ck_assert_str_eq(results[0].text, "fencing is not initialized; run redlock init");
    AWAIT(initialize_nodes(client, 0, NULL) == REDLOCK_OK);
    for (int i = 0; i < N; i++)
        ck_assert_int_gt(fenced_epoch(i), fenced_last());
    (void)fenced_cycle(client);
}
END_TEST

/* ---- a client with stale information ------------------------------------- */

/* The client connects before the nodes are initialized, and does not see a later flush. */
START_TEST(test_stale_client_does_not_reset_a_flushed_node)
{
    redlock_client *old;
    int64_t token;

    servers_start_with_clocks(N);
    old = new_strict_client();
    AWAIT(is_idle_with_nodes(old, N));
    initialize_and_issue_tokens();
    token = fenced_cycle(client);
    AWAIT(fenced_counters_agree(client, N));
    (void)servers_command(0, "FLUSHALL", NULL);
    ck_assert_int_eq(initialize_nodes(old, REDLOCK_ASSUME_NO_LOCKS, NULL), REDLOCK_PENDING);
    ck_assert(!node_can_vote(old, 0));
    ck_assert_int_eq(fenced_epoch(0), -1);
    redlock_client_free(old);
    (void)fenced_cycle(client); /* detects the flush */
    assert_recovers(0, token);
}
END_TEST

/* ---- a client with other settings ---------------------------------------- */

enum {
    DOWN = -1 /* a node that the client cannot reach */
};

/* Nodes 0 to 2 are initialized together, and so are nodes 3 to 5. */
static const struct node_list {
    size_t count;
    uint32_t quorum;
    int nodes[3];
} wrong_lists[] = {{2, 2, {0, 2}}, {3, 3, {0, DOWN, 2}}, {3, 2, {0, 2, 4}}, {3, 2, {0, 4, 5}}};

static redlock_client *client_of_list(struct node_list list)
{
    redlock_options options = strict_options(MAX_TTL_MS);
    const char *uris[3];

    for (size_t i = 0; i < list.count; i++)
        uris[i] = list.nodes[i] == DOWN ? servers_refused() : servers_uri(list.nodes[i]);
    options.quorum = list.quorum;
    return new_client(uris, list.count, &options);
}

/* Only nodes 0 and 1 know the last token, and node 0 loses it. Each wrong list has enough sources,
 * by its own count, to restore node 0 without node 1. Nodes 0 and 2 would then repeat a token. */
START_TEST(test_client_with_other_settings_cannot_lower_tokens)
{
    struct lock_request fenced = fenced_options(0), plain = lock_request(FENCED_TTL_MS, 0);
    redlock_client *wrong, *partial;

    servers_start_with_clocks(6);
    initialize_list(servers_uris() + 3, 3);
    fenced_initialize_nodes(3);
    partial = client_of_list((struct node_list){3, 2, {0, 1, DOWN}});
    for (int k = 0; k < 5; k++)
        (void)fenced_cycle(partial);
    redlock_client_free(partial);
    crash_and_restart(0);

    wrong = client_of_list(wrong_lists[_i]);
    await_quarantine_start(wrong, 0);
    skip_time(QUARANTINE_MS);
    AWAIT(node_can_vote(wrong, 0));
    (void)try_key(wrong, "other", &fenced);
    (void)initialize_nodes(wrong, REDLOCK_ASSUME_NO_LOCKS, NULL);
    redlock_client_free(wrong);

    partial = client_of_list((struct node_list){3, 2, {0, DOWN, 2}});
    AWAIT(is_idle_with_nodes(partial, 2));
    assert_rc(try_key(partial, "plain", &plain), REDLOCK_OK);
    ck_assert_int_ne(try_lock(partial, &fenced), REDLOCK_OK);
    redlock_client_free(partial);
    client = fenced_client(servers_uris(), 3);
    (void)fenced_cycle(client);
}
END_TEST

static TCase *add_case(Suite *suite, const char *name, void (*fixture)(void),
                       const TTest *const *tests)
{
    TCase *tcase = tcase_create(name);

    tcase_add_checked_fixture(tcase, fixture, tear_down);
    tcase_set_timeout(tcase, 60);
    for (; *tests != NULL; tests++)
        tcase_add_test(tcase, *tests);
    suite_add_tcase(suite, tcase);
    return tcase;
}

int main(void)
{
    const TTest *const plain[] = {test_empty_node_recovers_from_the_others,
                                  test_next_grant_detects_a_flush,
                                  test_flush_detected_by_a_sample_starts_recovery,
                                  test_epoch_written_by_another_client_is_used,
                                  test_paused_nodes_catch_up,
                                  test_majority_data_loss_needs_manual_recovery,
                                  test_init_after_total_data_loss_starts_from_the_clock,
                                  test_missing_fencing_state_is_misconfigured,
                                  NULL};
    const TTest *const bare[] = {test_stale_client_does_not_reset_a_flushed_node, NULL};
    const TTest *const files[] = {test_node_with_stale_data_recovers_from_the_others, NULL};
    const TTest *const durable[] = {test_durable_node_resumes_immediately, NULL};
    Suite *suite = suite_create("fencing_recovery");

    add_case(suite, "plain", set_up, plain);
    tcase_add_loop_test(add_case(suite, "bare", NULL, bare),
                        test_client_with_other_settings_cannot_lower_tokens, 0,
                        sizeof wrong_lists / sizeof wrong_lists[0]);
    add_case(suite, "files", set_up_with_files, files);
    add_case(suite, "durable", set_up_durable, durable);
    return test_run_suite(suite);
}
