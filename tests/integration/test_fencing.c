/*
 * Fencing tokens on real servers: their cost, and their order despite damaged counters and
 * missing keys. test_fencing_recovery.c covers nodes that lose their data.
 */
#include <check.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fenced.h"
#include "locking.h"
#include "proto/command.h"
#include "proto/fence.h"
#include "servers.h"
#include "strict_mode.h"
#include "support.h"

static redlock_client *client, *other;

static void start_nodes_and_clients(int n)
{
    servers_start_with_clocks(n);
    fenced_initialize_nodes((size_t)n);
    client = fenced_client(servers_uris(), (size_t)n);
    other = fenced_client(servers_uris(), (size_t)n);
    AWAIT(is_idle_with_nodes(client, (size_t)n) && is_idle_with_nodes(other, (size_t)n));
}

static void set_up_five(void)
{
    start_nodes_and_clients(N);
}

static void set_up_one(void)
{
    start_nodes_and_clients(1);
}

static void tear_down(void)
{
    redlock_client_free(client);
    redlock_client_free(other);
    servers_stop();
}

static void set_counter(int i, int64_t number)
{
    char text[24];

    (void)snprintf(text, sizeof text, "%lld", (long long)number);
    (void)servers_command(i, "ZADD", FENCED_COUNTER, text, COUNTER_MEMBER, NULL);
}

/* Return how often server `i` ran the grant or commit script. Unlike the marker script, which
 * samples run at any time, each of them reads two scores. */
static long count_fenced_requests(int i)
{
    return (servers_count(i, "zscore") + 1) / 2;
}

/* Assert that every node handled `cycles` acquires and releases, with one request each. */
static void assert_single_requests(int n, long cycles)
{
    for (int i = 0; i < n; i++) {
        ck_assert_int_eq(count_fenced_requests(i), cycles);
        ck_assert_int_eq(servers_count(i, "del"), cycles);
    }
}

/* Acquire and release the lock until the counters of all n nodes agree. */
static void align_counters(redlock_client *holder, int n)
{
    for (int k = 0; k < 100; k++) {
        (void)fenced_cycle(holder);
        AWAIT(is_idle_with_nodes(holder, (size_t)n));
        if (fenced_counters_agree(holder, (size_t)n))
            return;
    }
    ck_abort_msg("the counters never agree");
}

/* ---- round trips --------------------------------------------------------- */

START_TEST(test_equal_counters_need_one_round_trip)
{
    align_counters(client, N);
    servers_reset_counts();
    for (int k = 0; k < 20; k++) {
        int64_t before = fenced_last();

        ck_assert_int_eq(fenced_cycle(client), before + 1);
    }
    AWAIT(is_idle_with_nodes(client, N));
    assert_single_requests(N, 20);
    for (int i = 0; i < N; i++) {
        ck_assert_int_eq(servers_count(i, "set"), 20);
        ck_assert_int_eq(servers_count(i, "zadd"), 20 * 2); /* counter and high-water mark */
    }
}
END_TEST

/* Alternate the lock between both clients. Waits for every release, because a node that still
 * had the key would reject the next acquire and its counter would fall behind. */
static void take_turns(int rounds)
{
    for (int k = 0; k < rounds; k++) {
        (void)fenced_cycle(client);
        AWAIT(is_idle_with_nodes(client, N));
        (void)fenced_cycle(other);
        AWAIT(is_idle_with_nodes(other, N));
    }
}

START_TEST(test_alternating_clients_keep_counters_equal)
{
    take_turns(3);
    for (int k = 0; k < 100 && !fenced_counters_agree(other, N); k++)
        take_turns(1);
    servers_reset_counts();
    take_turns(20);
    assert_single_requests(N, 40);
}
END_TEST

/* Counters are raised or deleted at random. */
START_TEST(test_skewed_counters_need_at_most_one_commit)
{
    unsigned seed = (unsigned)_i;

    align_counters(client, N);
    align_counters(other, N);
    for (int k = 0; k < 40; k++) {
        for (int i = 0; i < N; i++) {
            int64_t now = fenced_score(i, FENCED_COUNTER);
            int action = rand_r(&seed) % 4;

            if (action < 2)
                set_counter(i, (now < 0 ? fenced_score(i, REDLOCK__HIGH_WATER_KEY) : now) +
                                   rand_r(&seed) % (action == 0 ? 3 : 1000));
            else if (action == 2)
                (void)servers_command(i, "DEL", FENCED_COUNTER, NULL);
        }
        servers_reset_counts();
        (void)fenced_cycle(k % 2 == 0 ? client : other);
        AWAIT(is_idle_with_nodes(client, N) && is_idle_with_nodes(other, N));
        for (int i = 0; i < N; i++)
            ck_assert_int_le(count_fenced_requests(i), 2);
    }
    /* A node that replies late with a higher counter stays ahead until it replies in time. */
    for (int k = 0; k < 100 && !fenced_counters_agree(client, N); k++) {
        (void)fenced_cycle(client);
        AWAIT(is_idle_with_nodes(client, N));
    }
    ck_assert_int_eq(fenced_counters_agree(client, N), 1);
    servers_reset_counts();
    (void)fenced_cycle(client);
    AWAIT(is_idle_with_nodes(client, N));
    assert_single_requests(N, 1);
}
END_TEST

/* ---- the token of a lock ------------------------------------------------- */

static void store_fencing_token(void *context, const redlock_lock *lock, int result)
{
    *(_Atomic int64_t *)context = result == 0 ? redlock_fencing_token(lock) : result;
}

START_TEST(test_extend_keeps_the_token)
{
    _Atomic int64_t released_token = 0;
    redlock_lock *lock = fenced_acquire(client);
    int64_t token = redlock_fencing_token(lock);

    for (int k = 0; k < 5; k++) {
        ck_assert_int_eq(redlock_extend(lock, 0, test_error()), 0);
        ck_assert_int_eq(redlock_fencing_token(lock), token);
    }
    for (int i = 0; i < N; i++)
        ck_assert_int_le(fenced_score(i, FENCED_COUNTER), token);
    ck_assert_int_eq(redlock_start_release(lock, store_fencing_token, &released_token), 0);
    AWAIT(released_token == token);
}
END_TEST

/* ---- several clients ----------------------------------------------------- */

START_TEST(test_fenced_and_plain_locks_exclude_each_other)
{
    struct lock_request plain = lock_request(FENCED_TTL_MS, 0), fenced = fenced_options(0);
    redlock_lock *lock = fenced_acquire(client);

    assert_rc(try_lock(other, &plain), REDLOCK_BUSY);
    assert_rc(try_lock(other, &fenced), REDLOCK_BUSY);
    ck_assert_int_eq(redlock_release(lock, test_error()), 0);
    AWAIT(servers_with_key("job") == 0);
    lock = acquire(other, &plain);
    ck_assert_int_eq(redlock_fencing_token(lock), REDLOCK_ERR_STATE);
    assert_rc(try_lock(client, &fenced), REDLOCK_BUSY);
    ck_assert_int_eq(redlock_release(lock, test_error()), 0);
    AWAIT(servers_with_key("job") == 0);
    (void)fenced_cycle(client);
}
END_TEST

START_TEST(test_expired_holder_keeps_its_lower_token)
{
    redlock_lock *stale = fenced_acquire(client), *next;
    int64_t old = redlock_fencing_token(stale);

    AWAIT(is_idle_with_nodes(client, N));
    skip_time(FENCED_TTL_MS);
    next = fenced_acquire(other);
    ck_assert_int_gt(redlock_fencing_token(next), old);
    ck_assert_int_eq(redlock_fencing_token(stale), old);
    ck_assert_int_eq(redlock_release(next, test_error()), 0);
    ck_assert_int_eq(redlock_release(stale, test_error()), REDLOCK_EXPIRED);
}
END_TEST

START_TEST(test_single_node_issues_consecutive_tokens)
{
    struct lock_request plain = lock_request(FENCED_TTL_MS, 0);
    redlock_lock *lock;

    servers_reset_counts();
    for (int k = 1; k <= 20; k++)
        ck_assert_int_eq(fenced_cycle(k % 2 == 0 ? client : other), fenced_epoch(0) + k);
    assert_single_requests(1, 20);
    (void)servers_command(0, "DEL", FENCED_COUNTER, NULL);
    ck_assert_int_eq(fenced_cycle(client), fenced_epoch(0) + 21);
    lock = fenced_acquire(client);
    assert_rc(try_lock(other, &plain), REDLOCK_BUSY);
    ck_assert_int_eq(redlock_release(lock, test_error()), 0);
}
END_TEST

/* ---- damaged state ------------------------------------------------------ */

START_TEST(test_counter_of_the_wrong_type_is_reported)
{
    struct lock_request fenced = fenced_options(0);
    redlock_lock *lock;

    align_counters(client, N);
    (void)servers_command(0, "SET", FENCED_COUNTER, "7", NULL);
    lock = fenced_acquire(client);
    AWAIT(is_idle_with_nodes(client, N));
    (void)redlock_node_results(lock, results, N);
    ck_assert_int_eq(results[0].vote, REDLOCK_VOTE_ERROR);
    ck_assert_ptr_nonnull(strstr(results[0].text, "WRONGTYPE"));
    assert_rc(try_lock(other, &fenced), REDLOCK_BUSY);
    ck_assert_int_eq(redlock_release(lock, test_error()), 0);
    AWAIT(servers_with_key("job") == 0);
    ck_assert_str_eq(servers_command(0, "GET", FENCED_COUNTER, NULL), "7");
}
END_TEST

/* ---- the grant script ---------------------------------------------------- */

/* Run the grant script on server 0, proposing the token `number`. Returns the reply. */
static const char *run_grant_script(const char *number)
{
    return servers_command(0, "EVAL", redlock__fence_acquire_script, "3", "job", FENCED_COUNTER,
                           REDLOCK__HIGH_WATER_KEY, "me", "5000", number, "epoch", NULL);
}

/* Flush server 0, then set its counter and its high-water mark. NULL omits a key. */
static void set_fencing_state(const char *counter, const char *high_water, const char *epoch)
{
    (void)servers_command(0, "FLUSHALL", NULL);
    if (counter != NULL)
        (void)servers_command(0, "ZADD", FENCED_COUNTER, counter, COUNTER_MEMBER, NULL);
    if (high_water != NULL)
        (void)servers_command(0, "ZADD", REDLOCK__HIGH_WATER_KEY, high_water, epoch, NULL);
}

/* Assert the score stored in `key` on server 0. NULL expects no score. */
static void assert_number(const char *key, const char *expected)
{
    ck_assert_int_eq(fenced_score(0, key), expected == NULL ? -1 : atoll(expected));
}

static void assert_text(const char *key, const char *expected)
{
    const char *text = servers_command(0, "GET", key, NULL);

    if (expected == NULL)
        ck_assert_ptr_null(text);
    else
        ck_assert_str_eq(text, expected);
}

START_TEST(test_grant_exceeds_the_stored_counter)
{
    static const struct {
        const char *counter, *high_water, *number, *granted, *high_water_after;
    } cases[] = {
        {"7", "7", "8", "8", "8"},
        {"7", "7", "1", "8", "8"},
        {"7", "7", "20", "20", "20"},
        {"7", "30", "8", "8", "30"}, /* another key raised the high-water mark */
        {"7", "30", "31", "31", "31"},
        {"7", "8", "8", "8", "8"},
        {"9", "10", "8", "10", "10"}, /* values are compared as numbers */
        {"10", "10", "9", "11", "11"},
        {"99", "99", "100", "100", "100"},
        {NULL, "0", "1", "1", "1"},
        {NULL, "41", "1", "42", "42"}, /* the counter may have expired */
        {"99999999", "99999999", "1", "100000000", "100000000"},
        {"999999999999999", "1", "7", "1000000000000000", "1000000000000000"},
        {NULL, "1798765432109876", "1", "1798765432109877", "1798765432109877"},
        {NULL, "1800000000000000", "1", "1800000000000001", "1800000000000001"},
        {"4503599627370495", "4503599627370495", "1", "4503599627370496", "4503599627370496"},
        {"4503599627370000", "4503599627370000", "4503599627370495", "4503599627370495",
         "4503599627370495"},
    };

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        set_fencing_state(cases[i].counter, cases[i].high_water, "epoch");
        ck_assert_str_eq(run_grant_script(cases[i].number), cases[i].granted);
        assert_number(FENCED_COUNTER, cases[i].granted);
        assert_number(REDLOCK__HIGH_WATER_KEY, cases[i].high_water_after);
        assert_text("job", "me");
        ck_assert_int_gt(atol(servers_command(0, "PTTL", "job", NULL)), 0);
        ck_assert_int_gt(atol(servers_command(0, "PTTL", FENCED_COUNTER, NULL)), 5000);
        ck_assert_str_eq(servers_command(0, "PTTL", REDLOCK__HIGH_WATER_KEY, NULL), "-1");
    }
}
END_TEST

static void assert_only_the_counter_expires(void)
{
    long ttl_ms = atol(servers_command(0, "PTTL", FENCED_COUNTER, NULL));

    ck_assert_int_gt(ttl_ms, 0);
    ck_assert_int_le(ttl_ms, 60000);
    ck_assert_str_eq(servers_command(0, "PTTL", REDLOCK__HIGH_WATER_KEY, NULL), "-1");
}

START_TEST(test_counter_expires_within_a_minute)
{
    static const char token[] = "1798765432109879";

    set_fencing_state(NULL, "1798765432109876", "epoch");
    ck_assert_str_eq(run_grant_script("1"), "1798765432109877");
    assert_only_the_counter_expires();

    /* The fencing commit can also create the counter. */
    (void)servers_command(0, "SET", "job", "me", NULL);
    (void)servers_command(0, "DEL", FENCED_COUNTER, NULL);
    ck_assert_str_eq(servers_command(0, "EVAL", redlock__fence_commit_script, "3", "job",
                                     FENCED_COUNTER, REDLOCK__HIGH_WATER_KEY, "me", token, "epoch",
                                     NULL),
                     "1");
    assert_only_the_counter_expires();
    assert_number(FENCED_COUNTER, token);
    assert_number(REDLOCK__HIGH_WATER_KEY, token);
}
END_TEST

START_TEST(test_read_only_counter_prevents_a_grant)
{
    set_fencing_state("7", "7", "epoch");
    ck_assert_str_eq(servers_command(0, "ACL", "SETUSER", "default", "resetkeys", "~job",
                                     "%R~libredlock:*", NULL),
                     "OK");
    ck_assert_ptr_nonnull(strstr(run_grant_script("9"), "NOPERM"));
    ck_assert_str_eq(servers_command(0, "ACL", "SETUSER", "default", "~*", NULL), "OK");
    assert_text("job", NULL);
    assert_number(FENCED_COUNTER, "7");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("fencing");
    TCase *five = test_add_case(suite, "five", set_up_five, tear_down);
    TCase *one = test_add_case(suite, "one", set_up_one, tear_down);

    tcase_add_test(five, test_equal_counters_need_one_round_trip);
    tcase_add_test(five, test_alternating_clients_keep_counters_equal);
    tcase_add_loop_test(five, test_skewed_counters_need_at_most_one_commit, 1, 4);
    tcase_add_test(five, test_extend_keeps_the_token);
    tcase_add_test(five, test_fenced_and_plain_locks_exclude_each_other);
    tcase_add_test(five, test_expired_holder_keeps_its_lower_token);
    tcase_add_test(five, test_counter_of_the_wrong_type_is_reported);
    tcase_add_test(one, test_single_node_issues_consecutive_tokens);
    tcase_add_test(one, test_grant_exceeds_the_stored_counter);
    tcase_add_test(one, test_read_only_counter_prevents_a_grant);
    tcase_add_test(one, test_counter_expires_within_a_minute);
    return test_run_suite(suite);
}
