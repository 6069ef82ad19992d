/*
 * Fencing tokens on real servers: their cost, and their order despite lost data, wrong clocks and
 * damaged counters. fenced_acquire() and fenced_cycle() assert that each token exceeds the last.
 */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "common/fs.h"
#include "common/subprocess.h"
#include "fenced.h"
#include "locking.h"
#include "proto/fence.h"
#include "servers.h"
#include "slots.h"
#include "strict_mode.h"
#include "support.h"

#define HOUR_US INT64_C(3600000000)

enum {
    MINUTE_MS = 60000,
    GOSSIP_MS = 60000
};

static redlock_client *client, *other;

static void start_nodes_and_clients(int n)
{
    servers_start_with_clocks(n);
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
    client = other = NULL;
    fenced_reset();
    servers_stop();
}

static void set_counter(int i, int64_t number)
{
    char text[24];

    (void)snprintf(text, sizeof text, "%lld", (long long)number);
    ck_assert_str_eq(servers_command(i, "SET", fenced_counter_key(), text, NULL), "OK");
}

/* Return how often server `i` ran the grant or commit script. Each release script deletes a key. */
static long count_fenced_requests(int i)
{
    return servers_count(i, "eval") - servers_count(i, "del");
}

/* Acquire and release the lock, and wait until all N nodes have replied. */
static void cycle_on_all_nodes(redlock_client *holder)
{
    (void)fenced_cycle(holder);
    AWAIT(is_idle_with_nodes(holder, N));
}

/* Acquire and release the lock, and return the reply of node `i` to the acquire. */
static redlock_node_result cycle_and_get_result(int i)
{
    redlock_lock *lock = fenced_acquire(client);

    AWAIT(is_idle_with_nodes(client, N));
    (void)redlock_node_results(lock, results, N);
    assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
    AWAIT(is_idle_with_nodes(client, N));
    return results[i];
}

/* ---- round trips --------------------------------------------------------- */

START_TEST(test_single_node_needs_one_round_trip)
{
    servers_reset_counts();
    for (int k = 0; k < 20; k++) {
        int64_t token = fenced_cycle(k % 2 == 0 ? client : other);

        ck_assert_int_eq(fenced_counter(0), token);
    }
    ck_assert_int_eq(count_fenced_requests(0), 20);
}
END_TEST

/* The counters are ahead of the clocks. They are raised at random, and two may be deleted. */
START_TEST(test_skewed_counters_need_at_most_one_commit)
{
    unsigned seed = (unsigned)_i;

    cycle_on_all_nodes(client);
    for (int i = 0; i < N; i++)
        set_counter(i, fenced_last() + HOUR_US);
    for (int k = 0; k < 40; k++) {
        for (int i = 0; i < N; i++) {
            int action = rand_r(&seed) % 4;

            if (action < 2)
                set_counter(i, fenced_counter(i) + rand_r(&seed) % (action == 0 ? 3 : 1000));
            else if (action == 2 && i < N / 2)
                (void)servers_command(i, "DEL", fenced_counter_key(), NULL);
        }
        servers_reset_counts();
        cycle_on_all_nodes(k % 2 == 0 ? client : other);
        for (int i = 0; i < N; i++)
            ck_assert_int_le(count_fenced_requests(i), 2);
    }
}
END_TEST

/* ---- the token of a lock ------------------------------------------------- */

START_TEST(test_permits_and_key_sets_get_increasing_tokens)
{
    static const char *const keys[] = {"b", "a"};
    redlock_lock_options fenced = fenced_options(TOLERANT_MS).options, permit = fenced;
    int64_t last[3] = {0};
    redlock_lock *locks[3];

    permit.permits = 1;
    for (int round = 0; round < 4; round++) {
        redlock_client *holder = round % 2 == 0 ? client : other;

        assert_rc(redlock_acquire_all(holder, keys, 2, FENCED_TTL_MS, &fenced, locks, test_error()),
                  REDLOCK_OK);
        assert_rc(redlock_acquire(holder, "s", FENCED_TTL_MS, &permit, &locks[2], test_error()),
                  REDLOCK_OK);
        for (int k = 0; k < 3; k++) {
            ck_assert_int_gt(redlock_fencing_token(locks[k]), last[k]);
            last[k] = redlock_fencing_token(locks[k]);
        }
        assert_rc(redlock_release_all(locks, 3, test_error()), REDLOCK_OK);
        AWAIT(is_idle_with_nodes(holder, N));
        for (int i = 0; i < N; i++) /* Only the counters can now keep the order. */
            servers_clock_step(i, -MINUTE_MS);
    }
}
END_TEST

START_TEST(test_ticket_carries_the_token)
{
    char ticket[REDLOCK_TICKET_LEN];
    redlock_lock *lock;

    assert_rc(redlock_detach(fenced_acquire(client), ticket, sizeof ticket, NULL), REDLOCK_OK);
    assert_rc(redlock_import(other, "job", ticket, NULL, &lock, test_error()), REDLOCK_OK);
    assert_rc(redlock_extend(lock, 0, test_error()), REDLOCK_OK);
    ck_assert_int_eq(redlock_fencing_token(lock), fenced_last());
    assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
    (void)fenced_cycle(other);
}
END_TEST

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
    ck_assert_int_eq(redlock_fencing_token(lock), 0);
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

/* ---- lost data ----------------------------------------------------------- */

enum data_loss {
    EMPTY_RESTART,
    FLUSH,
    OLD_SNAPSHOT,
    DATA_LOSSES
};

/* Let all nodes forget the latest token. A snapshot has an earlier one. */
static void lose_data(enum data_loss loss)
{
    cycle_on_all_nodes(client);
    for (int i = 0; loss == OLD_SNAPSHOT && i < N; i++)
        ck_assert_str_eq(servers_command(i, "SAVE", NULL), "OK");
    cycle_on_all_nodes(client);
    for (int i = 0; i < N; i++) {
        if (loss == FLUSH)
            ck_assert_str_eq(servers_command(i, "FLUSHALL", NULL), "OK");
        else
            crash_and_restart(i);
        ck_assert_int_lt(fenced_counter(i), fenced_last());
        ck_assert_int_eq(fenced_counter(i) > 0, loss == OLD_SNAPSHOT);
    }
}

START_TEST(test_tokens_increase_after_all_nodes_lose_data)
{
    lose_data((enum data_loss)_i);
    (void)fenced_cycle(other); /* This client has never seen a token. */
    (void)fenced_cycle(client);
}
END_TEST

static void replace_with_strict_client(void)
{
    redlock_client_free(client);
    client = new_strict_client();
    outlast_quarantines(client);
}

START_TEST(test_strict_mode_issues_larger_tokens_after_the_quarantine)
{
    replace_with_strict_client();
    lose_data((enum data_loss)_i);
    replace_with_strict_client();
    (void)fenced_cycle(client);
}
END_TEST

/* ---- failovers and proxies ----------------------------------------------- */

static redlock_client *connect_to(const char *uri)
{
    return fenced_client(&uri, 1);
}

/* Issue a token that reaches the replica and one that does not, and kill the primary. */
static void fail_with_lagging_replica(int primary, int replica)
{
    (void)fenced_cycle(client);
    AWAIT(fenced_counter(primary) == fenced_last() &&
          strcmp(servers_command(replica, "DBSIZE", NULL), "1") == 0);
    ck_assert_str_eq(servers_command(replica, "CONFIG", "SET", "masterauth", "wrong", NULL), "OK");
    ck_assert_str_eq(servers_command(replica, "CLIENT", "KILL", "TYPE", "master", NULL), "1");
    (void)fenced_cycle(client);
    servers_kill(primary);
}

START_TEST(test_tokens_increase_after_sentinel_promotes_a_lagging_replica)
{
    servers_start_sentinel(1, 1);
    client = connect_to(servers_sentinel_uri());
    fail_with_lagging_replica(0, 1);
    ck_assert_int_eq(servers_fail_over_sentinel(2), 1);
    ck_assert_int_lt(fenced_counter(1), fenced_last());
    (void)fenced_cycle(client);
}
END_TEST

START_TEST(test_tokens_increase_through_a_cluster_failover_and_a_reshard)
{
    enum {
        SHARDS = 3
    };
    int slot, primary, replica, target;

    servers_start_cluster(SHARDS, 1);
    slot = slots_of_key("job");
    primary = slots_owner(0, slot);
    replica = primary + SHARDS;
    target = (primary + 1) % SHARDS;
    client = connect_to(servers_uri(target));
    fail_with_lagging_replica(primary, replica);
    servers_fail_over_cluster(replica);
    for (int i = 0; i < servers_total(); i++)
        AWAIT_WITHIN(GOSSIP_MS, i == primary || slots_owner(i, slot) == replica);
    ck_assert_int_gt(fenced_counter(replica), 0);
    ck_assert_int_lt(fenced_counter(replica), fenced_last());
    (void)fenced_cycle(client);

    /* A reshard loses no data, so it also keeps a counter that is ahead of the clocks. */
    set_counter(replica, fenced_last() + HOUR_US);
    (void)fenced_cycle(client);
    slots_migrate(slot, 1, replica, target);
    (void)fenced_cycle(client);
    ck_assert_int_eq(fenced_counter(target), fenced_last());
}
END_TEST

START_TEST(test_acknowledged_token_survives_a_failover_to_a_slow_clock)
{
    redlock_options options = options_with_timeouts(TOLERANT_MS);

    servers_start_with_clocks(2);
    servers_replicate(1, 0);
    servers_clock_step(1, -4 * MINUTE_MS);
    options.replicas = 1;
    options.replica_timeout_ms = TOLERANT_MS;
    client = new_client(servers_uris(), 1, &options);
    for (int k = 0; k < 3; k++) {
        redlock_lock *lock = fenced_acquire(client);

        ck_assert_int_eq(fenced_counter(1), fenced_last());
        assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
    }
    AWAIT(!has_key(1));
    servers_kill(0);
    servers_promote(1);
    other = connect_to(servers_uri(1));
    (void)fenced_cycle(other);
}
END_TEST

/* Replace server 2 with a twemproxy for servers 0 and 1, and return its process ID. It takes the
 * port of server 3 for its statistics. */
static pid_t start_twemproxy(const char *program)
{
    char path[256], config[256];
    pid_t pid;

    servers_start_with_clocks(4);
    servers_kill(2);
    servers_kill(3);
    (void)snprintf(path, sizeof path, "%s/twemproxy.yml", servers_directory(2));
    (void)snprintf(config, sizeof config,
                   "locks:\n  listen: %s\n  redis: true\n  distribution: modula\n  servers:\n    - "
                   "%s:1\n    - %s:1\n",
                   servers_address(2), servers_address(0), servers_address(1));
    ck_assert_int_eq(fs_write(path, 0600, config, strlen(config)), 0);
    pid = subprocess_spawn(&(struct subprocess_options){
        .argv = SUBPROCESS_ARGS(program, "-c", path, "-a", "127.0.0.1", "-s",
                                strchr(servers_address(3), ':') + 1)});
    ck_assert_int_gt(pid, 0);
    return pid;
}

START_TEST(test_tokens_increase_through_twemproxy)
{
    struct lock_request request = fenced_options(2 * TOLERANT_MS);
    char program[4096] = "/usr/sbin/nutcracker", uri[64];
    int64_t last[8] = {0};
    pid_t proxy;

    REQUIRE_TIER(TEST_TIER_CI);
    if (access(program, X_OK) != 0 && subprocess_find("nutcracker", program, sizeof program) != 0)
        SKIP("nutcracker is not installed; run tools/scripts/install-deps.sh --for ci");
    proxy = start_twemproxy(program);
    (void)snprintf(uri, sizeof uri, "%s?proxy=1", servers_uri(2));
    client = connect_to(uri);
    for (int round = 0; round < 3; round++) {
        for (int k = 0; k < 8; k++) {
            redlock_lock *lock = acquire_key(client, (char[]){(char)('a' + k), '\0'}, &request);

            ck_assert_int_gt(redlock_fencing_token(lock), last[k]);
            last[k] = redlock_fencing_token(lock);
            assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
        }
        for (int i = 0; i < 2; i++) {
            ck_assert_str_ne(servers_command(i, "DBSIZE", NULL), "0");
            servers_clock_step(i, -MINUTE_MS);
        }
    }
    subprocess_kill(proxy);
}
END_TEST

/* ---- wrong clocks -------------------------------------------------------- */

/* Every clock is set to a random time within four minutes of the client's. A different pair of
 * nodes sits out each acquire, so consecutive quorums can share a single node. */
START_TEST(test_tokens_increase_while_clocks_jump)
{
    int offsets_ms[N] = {0};
    unsigned seed = 1;

    for (int k = 0; k < 30; k++) {
        for (int i = 0; i < N; i++) {
            int offset_ms = rand_r(&seed) % (8 * MINUTE_MS) - 4 * MINUTE_MS;

            servers_clock_step(i, offset_ms - offsets_ms[i]);
            offsets_ms[i] = offset_ms;
            ck_assert_str_eq(servers_command(i, "ACL", "SETUSER", "default",
                                             (i + 2 * k) % N < 2 ? "-eval" : "+eval", NULL),
                             "OK");
        }
        cycle_on_all_nodes(k % 2 == 0 ? client : other);
    }
}
END_TEST

/* Assert that `text` says that the node's clock differs from the client's by `offset_ms`. */
static void assert_names_difference(const char *text, int offset_ms)
{
    const char *refusal = strstr(text, "CLOCKSKEW");
    double difference_s;

    ck_assert_msg(refusal != NULL &&
                      sscanf(refusal, "CLOCKSKEW the node is %lf s", &difference_s) == 1,
                  "%s", text);
    ck_assert_double_eq_tol(difference_s, abs(offset_ms) / 1000.0, 30);
    ck_assert_ptr_nonnull(strstr(refusal, offset_ms < 0 ? " s behind the" : " s ahead of the"));
}

START_TEST(test_node_with_a_wrong_clock_is_refused)
{
    int offset_ms = (_i == 0 ? -6 : 6) * MINUTE_MS;
    struct lock_request plain = lock_request(FENCED_TTL_MS, 0), fenced = fenced_options(0);
    redlock_options options = options_with_timeouts(TOLERANT_MS);

    for (int i = 0; i < N / 2; i++) {
        servers_clock_step(i, offset_ms);
        ck_assert_int_eq(cycle_and_get_result(i).refusal, REDLOCK_REFUSAL_CLOCK_SKEW);
        assert_names_difference(results[i].text, offset_ms);
    }
    ck_assert_int_lt(fenced_last() / 1000000, time(NULL) + 60);

    servers_clock_step(N / 2, offset_ms);
    assert_rc(try_lock(client, &fenced), REDLOCK_NO_QUORUM);
    assert_names_difference(test_error()->message, offset_ms);
    AWAIT(is_idle_with_nodes(client, N));
    assert_rc(try_lock(client, &plain), REDLOCK_OK);

    redlock_client_free(other);
    options.max_clock_skew_ms = _i == 0 ? -1 : 7 * MINUTE_MS;
    other = new_client(servers_uris(), N, &options);
    (void)fenced_cycle(other);
}
END_TEST

/* ---- damaged state ------------------------------------------------------ */

START_TEST(test_counter_of_the_wrong_type_is_reported)
{
    (void)servers_command(0, "LPUSH", fenced_counter_key(), "7", NULL);
    ck_assert_int_eq(cycle_and_get_result(0).refusal, REDLOCK_REFUSAL_WRONG_TYPE);
    assert_node_result(0, REDLOCK_VOTE_ERROR, "WRONGTYPE");
    ck_assert_int_eq(servers_with_key("job"), 0);
    ck_assert_str_eq(servers_command(0, "LPOP", fenced_counter_key(), NULL), "7");
}
END_TEST

START_TEST(test_huge_counter_does_not_spread)
{
    set_counter(0, REDLOCK__FENCE_MAX - 10);
    for (int k = 0; k < 3; k++)
        ck_assert_int_eq(cycle_and_get_result(0).refusal, REDLOCK_REFUSAL_BAD_COUNTER);
    assert_node_result(0, REDLOCK_VOTE_ERROR, fenced_counter_key());
    ck_assert_int_lt(fenced_last() / 1000000, time(NULL) + 60);
    for (int i = 1; i < N; i++)
        ck_assert_int_lt(fenced_counter(i) / 1000000, time(NULL) + 60);

    assert_node_result(0, REDLOCK_VOTE_ERROR, "delete the key on this node");
    ck_assert_str_eq(servers_command(0, "DEL", fenced_counter_key(), NULL), "1");
    ck_assert_int_eq(cycle_and_get_result(0).vote, REDLOCK_VOTE_OURS);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("fencing");
    TCase *five = test_add_case(suite, "five", set_up_five, tear_down);
    TCase *one = test_add_case(suite, "one", set_up_one, tear_down);
    TCase *deployments = test_add_case(suite, "deployments", NULL, tear_down);

    tcase_add_test(one, test_single_node_needs_one_round_trip);
    tcase_add_loop_test(five, test_skewed_counters_need_at_most_one_commit, 1, 4);
    tcase_add_test(five, test_permits_and_key_sets_get_increasing_tokens);
    tcase_add_test(five, test_ticket_carries_the_token);
    tcase_add_test(five, test_extend_keeps_the_token);
    tcase_add_test(five, test_fenced_and_plain_locks_exclude_each_other);
    tcase_add_test(five, test_expired_holder_keeps_its_lower_token);
    tcase_add_loop_test(five, test_tokens_increase_after_all_nodes_lose_data, 0, DATA_LOSSES);
    tcase_add_loop_test(five, test_strict_mode_issues_larger_tokens_after_the_quarantine, 0,
                        DATA_LOSSES);
    tcase_add_test(deployments, test_tokens_increase_after_sentinel_promotes_a_lagging_replica);
    tcase_add_test(deployments, test_tokens_increase_through_a_cluster_failover_and_a_reshard);
    tcase_add_test(deployments, test_acknowledged_token_survives_a_failover_to_a_slow_clock);
    tcase_add_test(deployments, test_tokens_increase_through_twemproxy);
    tcase_add_test(five, test_tokens_increase_while_clocks_jump);
    tcase_add_loop_test(five, test_node_with_a_wrong_clock_is_refused, 0, 2);
    tcase_add_test(five, test_counter_of_the_wrong_type_is_reported);
    tcase_add_test(five, test_huge_counter_does_not_spread);
    return test_run_suite(suite);
}
