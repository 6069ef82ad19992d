/*
 * Tests of node initialization, and of node lists that conflict with the membership record or
 * contain duplicates or replicas.
 */
#include <check.h>
#include <stdio.h>
#include <string.h>

#include "locking.h"
#include "servers.h"
#include "strict_mode.h"
#include "support.h"

START_TEST(test_init_is_idempotent)
{
    redlock_client *client = new_strict_client();
    char before[N][300];

    assert_rc(initialize_nodes(client, 1, NULL), REDLOCK_OK);
    for (int i = 0; i < N; i++) {
        assert_node_result(i, REDLOCK_VOTE_OURS, "initialized");
        ck_assert(record_is_current(i));
        (void)snprintf(before[i], sizeof before[i], "%s", membership_record(i));
        ck_assert_ptr_nonnull(strstr(before[i], " n=5 quorum=3 max_ttl_ms=60000 durable=0 "));
        ck_assert_int_eq(strncmp(before[i], before[0], strlen("redlock=1 group=0123456789abcdef")),
                         0);
        ck_assert(node_can_vote(client, i));
    }
    assert_rc(initialize_nodes(client, 1, NULL), REDLOCK_OK);
    redlock_client_free(client);
    client = new_strict_client();
    assert_rc(initialize_nodes(client, 1, NULL), REDLOCK_OK);
    assert_rc(initialize_nodes(client, 0, NULL), REDLOCK_OK);
    for (int i = 0; i < N; i++) {
        ck_assert_str_eq(membership_record(i), before[i]);
        ck_assert_str_eq(servers_command(i, "TTL", "libredlock:nodes", NULL), "-1");
        ck_assert_str_eq(servers_command(i, "DBSIZE", NULL), "2"); /* record and high-water mark */
    }
    redlock_client_free(client);
}
END_TEST

START_TEST(test_init_waits_for_the_quarantine)
{
    int64_t wait_ms = 0, begun_ms = lease_clock_ms(), called_ms;
    redlock_client *client = new_strict_client();

    AWAIT(is_idle_with_nodes(client, N));
    called_ms = lease_clock_ms();
    assert_rc(initialize_nodes(client, 0, &wait_ms), REDLOCK_PENDING);
    ck_assert_int_gt(wait_ms, 0);
    ck_assert_int_le(wait_ms, QUARANTINE_MS);
    for (int i = 0; i < N; i++)
        ck_assert(is_untouched(i));
    for (int i = 0; i < N; i++)
        await_quarantine_start(i);
    skip_time(wait_ms - UNSKIPPED_MS);
    AWAIT(initialize_nodes(client, 0, NULL) != REDLOCK_PENDING);
    ck_assert_int_ge(lease_clock_ms() - called_ms, wait_ms - 1);
    ck_assert_int_ge(lease_clock_ms() - begun_ms, QUARANTINE_MS - 1);
    assert_rc(initialize_nodes(client, 0, NULL), REDLOCK_OK);
    for (int i = 0; i < N; i++)
        ck_assert(record_is_current(i));
    redlock_client_free(client);
}
END_TEST

START_TEST(test_init_requires_every_node)
{
    redlock_client *client;

    servers_kill(2);
    client = new_strict_client();
    assert_rc(initialize_nodes(client, 1, NULL), REDLOCK_NO_QUORUM);
    assert_node_result(2, REDLOCK_VOTE_DOWN, "refused");
    for (int i = 0; i < N; i++)
        if (i != 2)
            ck_assert(is_untouched(i));
    servers_restart(2);
    AWAIT(is_idle_with_nodes(client, N));
    assert_rc(initialize_nodes(client, 1, NULL), REDLOCK_OK);
    for (int i = 0; i < N; i++)
        ck_assert(record_is_current(i));
    redlock_client_free(client);
}
END_TEST

START_TEST(test_strict_mode_sends_no_extra_commands)
{
    static const char *const wanted[] = {
        "set:calls=1,", "eval:calls=1,",           "info:calls=3,", "config|get:calls=1,",
        "get:calls=",   "client|setname:calls=1,", "time:calls=1,", "config|resetstat:calls=1,",
        "del:calls=1,", "zrange:calls=1,"};
    struct lock_request request = lock_request(MAX_TTL_MS, 0);
    redlock_client *client;
    long gets = 0;

    initialize_all();
    servers_reset_counts();
    client = new_strict_client();
    AWAIT(is_idle_with_nodes(client, N));
    assert_rc(try_lock(client, &request), REDLOCK_OK);
    AWAIT(is_idle_with_nodes(client, N) && servers_with_key("job") == 0);
    redlock_client_free(client);
    for (int i = 0; i < N; i++) {
        const char *stats = servers_command(i, "INFO", "commandstats", NULL);
        size_t kinds = 0;

        for (const char *at = stats; (at = strstr(at, "cmdstat_")) != NULL; at++)
            /* The test itself sends EXISTS. */
            kinds += strncmp(at, "cmdstat_exists:", strlen("cmdstat_exists:")) != 0;
        for (size_t k = 0; k < sizeof wanted / sizeof wanted[0]; k++) {
            char text[64];

            (void)snprintf(text, sizeof text, "cmdstat_%s", wanted[k]);
            ck_assert_msg(strstr(stats, text) != NULL, "%s in %s", text, stats);
        }
        gets += servers_count(i, "get");
        /* The statistics include the GET and DEL inside the release script. */
        ck_assert_msg(kinds == sizeof wanted / sizeof wanted[0], "%s", stats);
    }
    /* Each node reads the record and the lock's value. One node also checks for waiters. */
    ck_assert_int_eq(gets, 2 * N + 1);
}
END_TEST

/* Assert that acquiring and initializing both fail, and that node `i` reports `words`. */
static void assert_misconfigured(const redlock_options *options, int i, const char *words)
{
    struct lock_request request = lock_request(MAX_TTL_MS, 0);
    redlock_client *client = new_client(options);

    AWAIT(is_idle_with_nodes(client, options->node_count));
    memset(results, 0, sizeof results);
    assert_rc(try_lock(client, &request), REDLOCK_ERR_MISCONFIGURED);
    assert_node_result(i, REDLOCK_VOTE_INELIGIBLE, words);
    assert_rc(initialize_nodes(client, 1, NULL), REDLOCK_ERR_MISCONFIGURED);
    assert_node_result(i, REDLOCK_VOTE_INELIGIBLE, words);
    ck_assert_int_eq(servers_with_key("job"), 0);
    redlock_client_free(client);
}

START_TEST(test_mismatch_with_the_record_is_rejected)
{
    redlock_options options = strict_options(servers_uris(), N, MAX_TTL_MS);
    char text[300], *digit;

    initialize_all();
    options.quorum = 4;
    assert_misconfigured(&options, 4, "initialized for a quorum of 3, but this client asks for 4");
    options = strict_options(servers_uris(), 3, MAX_TTL_MS);
    assert_misconfigured(&options, 1, "initialized as one of 5 nodes, but this list has 3");
    (void)snprintf(text, sizeof text, "%s", membership_record(2));
    digit = text + strlen("redlock=1 group=");
    *digit = *digit == '1' ? '2' : '1';
    (void)servers_command(2, "SET", "libredlock:nodes", text, NULL);
    options = strict_options(servers_uris(), N, MAX_TTL_MS);
    assert_misconfigured(&options, 2,
                         *digit == '1' ? "belongs to membership 1" : "belongs to membership 2");
    ck_assert_ptr_nonnull(strstr(results[2].text, servers_uri(0) + strlen("redis://")));
    text[strlen("redlock=")] = '2';
    (void)servers_command(2, "SET", "libredlock:nodes", text, NULL);
    assert_misconfigured(&options, 2, "cannot be parsed");
}
END_TEST

START_TEST(test_unset_options_come_from_the_record)
{
    redlock_options options = strict_options(servers_uris(), N, 120000);
    struct lock_request request = lock_request(90000, 0);
    redlock_client *client;

    options.quorum = 4;
    initialize_with(&options);
    options = strict_options(servers_uris(), N, 0);
    client = new_client(&options);
    AWAIT(is_idle_with_nodes(client, N));
    assert_rc(try_lock(client, &request), REDLOCK_OK);
    request.ttl_ms = 120000;
    assert_rc(try_lock(client, &request), REDLOCK_OK);
    request.ttl_ms = 121000;
    assert_rc(try_lock(client, &request), REDLOCK_ERR_ARGUMENT);
    request.ttl_ms = 90000;
    AWAIT(servers_with_key("job") == 0);
    set_other_owner(0);
    assert_rc(try_lock(client, &request), REDLOCK_OK);
    AWAIT(servers_with_key("job") == 1);
    set_other_owner(1); /* three votes are below the quorum of four */
    assert_rc(try_lock(client, &request), REDLOCK_BUSY);
    redlock_client_free(client);
}
END_TEST

START_TEST(test_duplicate_server_is_rejected)
{
    const char *uris[N] = {servers_uri(0), NULL, servers_uri(1), servers_uri(2), servers_uri(3)};
    char local[64];
    redlock_options options = strict_options(uris, N, MAX_TTL_MS);

    (void)snprintf(local, sizeof local, "redis://localhost:%d", servers_port(0));
    uris[1] = local;
    for (int round = 0; round < 2; round++) {
        assert_misconfigured(&options, 1, "the same server as");
        ck_assert_ptr_nonnull(strstr(results[1].text, servers_uri(0) + strlen("redis://")));
        ck_assert_ptr_nonnull(strstr(results[1].address, "localhost"));
        ck_assert(is_untouched(0));
        options.max_ttl_ms = 0; /* standard mode rejects duplicates too */
    }
}
END_TEST

START_TEST(test_replica_in_the_list_is_rejected)
{
    redlock_options options = strict_options(servers_uris(), N, MAX_TTL_MS);

    servers_replicate(4, 0);
    assert_misconfigured(&options, 4, "a replica of another server");
    options.max_ttl_ms = 0;
    assert_misconfigured(&options, 4, "a replica of another server");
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

    initialize_all();
    client = new_strict_client();
    AWAIT(is_idle_with_nodes(client, N));
    skip_time(QUARANTINE_MS);
    held = hold_five(client);
    servers_replicate(4, 0);
    AWAIT(redlock_margin(held) == 1);
    ck_assert_int_eq(redlock_is_held(held), 1);
    AWAIT(is_ineligible(client, 4, "a replica of another server")); /* after a reconnect */
    other = acquire_key(client, "other", &request);
    assert_node_result(4, REDLOCK_VOTE_INELIGIBLE, "a replica of another server");
    assert_rc(redlock_release(other, test_error()), REDLOCK_OK);
    promoted_ms = lease_clock_ms();
    servers_promote(4);
    await_quarantine_start(4);
    skip_time_holding(client, held, QUARANTINE_MS - UNSKIPPED_MS);
    AWAIT(node_can_vote(client, 4));
    ck_assert_int_ge(lease_clock_ms() - promoted_ms, QUARANTINE_MS);
    restore_margin(held);
    AWAIT(record_is_current(4));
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
    initialize_all();
    ck_assert_ptr_null(strstr(membership_record(0), " offset=-1"));
    client = new_strict_client();
    lock = hold_five(client);
    (void)servers_command(0, "CONFIG", "SET", "repl-backlog-ttl", "1", NULL);
    AWAIT(strstr(servers_command(0, "INFO", "replication", NULL), "second_repl_offset:-1") != NULL);
    samples = servers_count(0, "time");
    AWAIT(servers_count(0, "time") > samples + 1); /* the client has sampled the change */
    ck_assert(node_can_vote(client, 0));
    ck_assert_int_eq(redlock_margin(lock), 2);
    assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
    redlock_client_free(client);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("membership");
    TCase *membership = add_server_case(suite, "membership", start_with_clocks);

    tcase_add_test(membership, test_init_is_idempotent);
    tcase_add_test(membership, test_init_waits_for_the_quarantine);
    tcase_add_test(membership, test_init_requires_every_node);
    tcase_add_test(membership, test_strict_mode_sends_no_extra_commands);
    tcase_add_test(membership, test_mismatch_with_the_record_is_rejected);
    tcase_add_test(membership, test_unset_options_come_from_the_record);
    tcase_add_test(membership, test_duplicate_server_is_rejected);
    tcase_add_test(membership, test_replica_in_the_list_is_rejected);
    tcase_add_test(membership, test_demoted_node_loses_its_vote);
    tcase_add_test(membership, test_backlog_expiry_keeps_the_vote);
    return test_run_suite(suite);
}
