/*
 * Tests of markers, and of node lists that contain duplicates or replicas.
 */
#include <check.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>

#include "locking.h"
#include "servers.h"
#include "strict_mode.h"
#include "support.h"

START_TEST(test_later_clients_keep_the_first_marker)
{
    redlock_client *client = new_strict_client();
    char before[N][300];

    for (int i = 0; i < N; i++) {
        await_quarantine_start(client, i);
        ck_assert(marker_is_current(i));
        (void)snprintf(before[i], sizeof before[i], "%s", servers_marker(i));
    }
    redlock_client_free(client);
    client = new_strict_client();
    for (int i = 0; i < N; i++) {
        await_quarantine_start(client, i);
        ck_assert_str_eq(servers_marker(i), before[i]);
        ck_assert_str_eq(servers_command(i, "TTL", "libredlock:marker", NULL), "-1");
        ck_assert_str_eq(servers_command(i, "DBSIZE", NULL), "1");
    }
    redlock_client_free(client);
}
END_TEST

START_TEST(test_strict_mode_sends_no_extra_commands)
{
    /* The statistics include the commands inside scripts, and the test's own. */
    static const char expected[] =
        " info set config client time eval del delex delifeq get exists ";
    struct lock_request request = lock_request(MAX_TTL_MS, 0);
    redlock_client *client;
    long gets = 0;

    servers_skip_quarantine(N);
    servers_reset_counts();
    client = new_strict_client();
    AWAIT(is_idle_with_nodes(client, N));
    assert_rc(try_lock(client, &request), REDLOCK_OK);
    AWAIT(is_idle_with_nodes(client, N) && servers_with_key("job") == 0);
    redlock_client_free(client);
    for (int i = 0; i < N; i++) {
        const char *stats = servers_command(i, "INFO", "commandstats", NULL);
        long scripted_releases;

        for (const char *at = stats; (at = strstr(at, "cmdstat_")) != NULL;) {
            char name[64];

            at += strlen("cmdstat_");
            (void)snprintf(name, sizeof name, " %.*s ", (int)strcspn(at, ":|"), at);
            ck_assert_msg(strstr(expected, name) != NULL, "%s", stats);
        }
        ck_assert_msg(strstr(stats, "cmdstat_info:calls=3,") != NULL, "%s", stats);
        ck_assert_int_eq(servers_count(i, "set"), 1);
        ck_assert_int_eq(servers_count(i, "config"), 2); /* RESETSTAT and GET */
        ck_assert_int_eq(servers_count(i, "client"), 1);
        ck_assert_int_eq(servers_count(i, "time"), 2);
        scripted_releases = servers_count(i, "del");
        ck_assert_int_eq(
            scripted_releases + servers_count(i, "delex") + servers_count(i, "delifeq"), 1);
        ck_assert_int_eq(servers_count(i, "eval"), 1 + scripted_releases);
        gets += servers_count(i, "get") - scripted_releases;
    }
    /* Each node reads the marker. One node also checks for waiters. */
    ck_assert_int_eq(gets, N + 1);
}
END_TEST

/* Assert that an acquire fails, and that node `i` reports `words`. */
static void assert_misconfigured(const char *const *uris, int64_t max_ttl_ms, int i,
                                 const char *words)
{
    redlock_options options = strict_options(max_ttl_ms);
    redlock_client *client = new_client(uris, N, &options);

    AWAIT(is_idle_with_nodes(client, N));
    assert_rc(try_lock_key(client, "job"), REDLOCK_ERR_MISCONFIGURED);
    assert_node_result(i, REDLOCK_VOTE_INELIGIBLE, words);
    ck_assert_int_eq(servers_with_key("job"), 0);
    redlock_client_free(client);
}

START_TEST(test_duplicate_server_is_rejected)
{
    const char *uris[N] = {servers_uri(0), NULL, servers_uri(1), servers_uri(2), servers_uri(3)};
    char local[64];

    (void)snprintf(local, sizeof local, "redis://localhost:%d", servers_port(0));
    uris[1] = local;
    for (int strict = 0; strict <= 1; strict++) {
        assert_misconfigured(uris, strict * MAX_TTL_MS, 1, "the same server as");
        ck_assert_ptr_nonnull(strstr(results[1].text, servers_address(0)));
        ck_assert_ptr_nonnull(strstr(results[1].address, "localhost"));
    }
}
END_TEST

static void note_replica_warning(void *warned, int level, const char *line)
{
    if (level == REDLOCK_LOG_WARNING && strstr(line, servers_address(4)) != NULL &&
        strstr(line, "a replica of another server") != NULL)
        atomic_store((atomic_bool *)warned, true);
}

START_TEST(test_one_replica_only_loses_its_vote)
{
    struct lock_request request = lock_request(MAX_TTL_MS, 0);

    servers_skip_quarantine(N);
    servers_replicate(4, 0);
    for (int strict = 0; strict <= 1; strict++) {
        redlock_options options = strict_options(strict * MAX_TTL_MS);
        atomic_bool warned = false;
        redlock_client *client;
        redlock_lock *lock;

        options.log = note_replica_warning;
        options.log_context = &warned;
        client = new_client(servers_uris(), N, &options);
        AWAIT(is_idle_with_nodes(client, N) && warned);
        assert_rc(redlock_wait_ready(client, 0, test_error()), REDLOCK_OK);
        lock = acquire(client, &request);
        assert_node_result(4, REDLOCK_VOTE_INELIGIBLE, "a replica of another server");
        assert_rc(redlock_extend(lock, 0, test_error()), REDLOCK_OK);
        assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
        AWAIT(servers_with_key("job") == 0);
        redlock_client_free(client);
    }
}
END_TEST

/* A demoted node keeps its run ID, but its data is replaced. It needs a full
 * quarantine after promotion, however long the client observed it before. */
START_TEST(test_demoted_node_loses_its_vote)
{
    redlock_client *client;
    struct lock_request request = lock_request(MAX_TTL_MS, 0);
    redlock_lock *held, *other = NULL;
    int64_t promoted_ms;

    servers_skip_quarantine(N);
    client = new_strict_client();
    AWAIT(is_idle_with_nodes(client, N));
    skip_time(QUARANTINE_MS);
    held = hold_five(client);
    servers_replicate(4, 0);
    AWAIT(is_ineligible(client, 4, "a replica of another server"));
    ck_assert_int_eq(redlock_is_held(held), 1);
    other = acquire_key(client, "other", &request);
    assert_node_result(4, REDLOCK_VOTE_INELIGIBLE, "a replica of another server");
    assert_rc(redlock_release(other, test_error()), REDLOCK_OK);
    promoted_ms = library_clock_ms();
    servers_promote(4);
    await_quarantine_start(client, 4);
    skip_time_holding(client, held, QUARANTINE_MS - UNSKIPPED_MS);
    AWAIT(node_can_vote(client, 4));
    ck_assert_int_ge(library_clock_ms() - promoted_ms, QUARANTINE_MS);
    restore_margin(held);
    AWAIT(marker_is_current(4));
    assert_rc(redlock_release(held, test_error()), REDLOCK_OK);
    redlock_client_free(client);
}
END_TEST

/* Redis resets second_repl_offset when it frees an unused replication backlog. No data is lost. */
START_TEST(test_backlog_expiry_keeps_the_vote)
{
    redlock_client *client;
    redlock_lock *lock;
    long samples;

    servers_replicate(0, 1);
    servers_promote(0);
    servers_skip_quarantine(N);
    ck_assert_ptr_null(strstr(servers_marker(0), " promotion=none "));
    client = new_strict_client();
    lock = hold_five(client);
    (void)servers_command(0, "CONFIG", "SET", "repl-backlog-ttl", "1", NULL);
    AWAIT(strstr(servers_command(0, "INFO", "replication", NULL), "second_repl_offset:-1") != NULL);
    samples = servers_count(0, "time");
    AWAIT(servers_count(0, "time") > samples + 1); /* the client has sampled the change */
    ck_assert(node_can_vote(client, 0));
    ck_assert_int_eq(redlock_spare_nodes(lock), 2);
    assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
    redlock_client_free(client);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("eligibility");
    TCase *eligibility = test_add_case(suite, "eligibility", start_with_clocks, servers_stop);

    tcase_add_test(eligibility, test_later_clients_keep_the_first_marker);
    tcase_add_test(eligibility, test_strict_mode_sends_no_extra_commands);
    tcase_add_test(eligibility, test_duplicate_server_is_rejected);
    tcase_add_test(eligibility, test_one_replica_only_loses_its_vote);
    tcase_add_test(eligibility, test_demoted_node_loses_its_vote);
    tcase_add_test(eligibility, test_backlog_expiry_keeps_the_vote);
    return test_run_suite(suite);
}
