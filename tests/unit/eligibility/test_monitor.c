/*
 * Tests the monitor in an engine with three model servers.
 */
#include "eligibility/monitor.h"

#include <check.h>

#include "cluster.h"
#include "support.h"
#include "util/arith.h"

enum {
    MAX_TTL_MS = 10000,
    STEP_MS = 100
};

static struct cluster *cluster;

static void setup(void)
{
    cluster =
        cluster_new((struct redlock__engine_config){.node_count = 3, .max_ttl_ms = MAX_TTL_MS}, 0,
                    TOPOLOGY_STANDALONE);
}

static void teardown(void)
{
    cluster_free(cluster);
}

static void run_for(int64_t ms)
{
    for (int64_t end_ns = cluster->now_ns + ms * REDLOCK__MS; cluster->now_ns < end_ns;) {
        cluster->now_ns += STEP_MS * REDLOCK__MS;
        cluster_settle(cluster);
    }
}

static redlock_node_health read_health(void)
{
    redlock_node_health health;

    redlock__engine_health(cluster->engine, 0, &health, &(struct redlock__node_details){0},
                           cluster->now_ns);
    return health;
}

static int poll_ready(void)
{
    redlock__engine_step(cluster->engine, cluster->now_ns);
    return redlock__engine_poll_ready(cluster->engine, REDLOCK__NEVER, cluster->now_ns);
}

START_TEST(test_new_nodes_vote_as_soon_as_their_quarantine_ends)
{
    cluster_settle(cluster);
    cluster->now_ns += (read_health().can_vote_in_ms - 1) * REDLOCK__MS;
    ck_assert_int_eq(poll_ready(), REDLOCK_PENDING);
    cluster->now_ns += REDLOCK__MS;
    ck_assert_int_eq(poll_ready(), REDLOCK_OK);
}
END_TEST

START_TEST(test_quarantined_node_is_sampled_once_a_second)
{
    cluster_settle(cluster);
    cluster->servers[0].count[SIM_TIME] = 0;
    run_for(5800);
    ck_assert_uint_eq(cluster->servers[0].count[SIM_TIME], 5);
}
END_TEST

START_TEST(test_majority_of_evicting_nodes_is_a_misconfiguration)
{
    for (int i = 0; i < _i; i++)
        cluster->servers[i].evicting = true;
    cluster_settle(cluster);
    ck_assert_int_eq(poll_ready(), _i < 2 ? REDLOCK_PENDING : REDLOCK_ERR_MISCONFIGURED);
}
END_TEST

START_TEST(test_monitor_accepts_the_longest_node_list)
{
    static const struct redlock__conn_config configs[REDLOCK_MAX_NODES];
    const struct redlock__voting_rules settings = {.node_count = REDLOCK_MAX_NODES, .quorum = 16};
    struct redlock__pool pool = {0};
    struct redlock__alarm alarm = {REDLOCK__NEVER};
    struct redlock__monitor monitor = {.pool = &pool, .alarm = &alarm};

    ck_assert(redlock__pool_init(&pool, configs, REDLOCK_MAX_NODES, 0, false));
    ck_assert(redlock__monitor_init(&monitor, &settings));
    redlock__monitor_update(&monitor, 1);
    redlock__monitor_sample_if_overdue(&monitor, 1);
    ck_assert_uint_eq(redlock__monitor_voters(&monitor), 0);
    ck_assert_int_eq(alarm.deadline_ns, REDLOCK__NEVER);
    redlock__monitor_destroy(&monitor);
    redlock__pool_destroy(&pool);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("monitor");
    TCase *t = test_add_case(suite, "monitor", setup, teardown);

    tcase_add_test(t, test_new_nodes_vote_as_soon_as_their_quarantine_ends);
    tcase_add_test(t, test_quarantined_node_is_sampled_once_a_second);
    tcase_add_loop_test(t, test_majority_of_evicting_nodes_is_a_misconfiguration, 0, 3);
    tcase_add_test(t, test_monitor_accepts_the_longest_node_list);
    return test_run_suite(suite);
}
