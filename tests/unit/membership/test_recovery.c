/*
 * Tests the markers and fencing state that an engine writes on three model servers.
 */
#include <check.h>
#include <string.h>

#include "cluster.h"
#include "membership/recovery.h"
#include "redlock_admin.h"
#include "support.h"
#include "util/arith.h"

enum {
    MAX_TTL_MS = 1000,
    RECOVERY_MS = 5000, /* a sample, the quarantine and another sample */
    STEP_MS = 100
};

static struct cluster *cluster;
static struct redlock__epoch first; /* of node 0, as initialized */

static void run_for(int64_t ms)
{
    for (; ms > 0; ms -= STEP_MS) {
        cluster->now_ns += STEP_MS * REDLOCK__MS;
        cluster_settle(cluster);
    }
}

static struct sim_entry *find(uint32_t node, const char *key)
{
    return sim_server_find(&cluster->servers[node], 0, key, strlen(key), cluster->now_ns);
}

/* Return the node's stored epoch, whose number is -1 if there is none. */
static struct redlock__epoch stored_epoch(uint32_t node)
{
    const struct sim_entry *entry = find(node, REDLOCK__HIGH_WATER_KEY);
    struct redlock__epoch epoch = {.number = -1};

    ck_assert(entry == NULL || redlock__epoch_parse(entry->value, &epoch));
    return epoch;
}

static void store_epoch(uint32_t node, struct redlock__epoch epoch, int64_t high_water)
{
    char text[REDLOCK__EPOCH_LEN];

    redlock__epoch_format(&epoch, text);
    sim_server_set_score(&cluster->servers[node], REDLOCK__HIGH_WATER_KEY, text, high_water,
                         cluster->now_ns);
}

static redlock_node_health health_of(uint32_t node)
{
    redlock_node_health health;

    redlock__engine_health(cluster->engine, node, &health, cluster->now_ns);
    return health;
}

/* Run redlock_initialize_nodes(). Return its result, and the text for node 0 in `text`. */
static int initialize(unsigned flags, char text[REDLOCK_TEXT_LEN])
{
    int rc;
    struct redlock__admin_call *call =
        redlock__engine_start_admin(cluster->engine, flags, cluster->now_ns, &rc);

    while (!call->done)
        cluster_round_trip(cluster);
    rc = call->result;
    if (text != NULL)
        memcpy(text, call->results[0].text, REDLOCK_TEXT_LEN);
    redlock__engine_free_admin(cluster->engine, call);
    return rc;
}

static void start(uint32_t node_count, uint32_t quorum)
{
    cluster = cluster_new((struct redlock__engine_config){.node_count = node_count,
                                                          .quorum = quorum,
                                                          .max_ttl_ms = MAX_TTL_MS},
                          0, TOPOLOGY_STANDALONE);
    ck_assert_int_eq(initialize(REDLOCK_ASSUME_NO_LOCKS, NULL), REDLOCK_OK);
    first = stored_epoch(0);
}

static void teardown(void)
{
    cluster_free(cluster);
}

/* The values are relative to the first epoch. */
static const struct {
    int64_t epochs[2], high_water[2], restored;
} sources[] = {{{0, 0}, {0, 0}, 0}, {{0, 0}, {7, 5}, 7}, {{0, 0}, {5, 7}, 7}, {{0, 9}, {7, 5}, 9}};

START_TEST(test_recovery_takes_the_maximum_of_the_other_nodes)
{
    start(3, 2);
    cluster_restart(cluster, 0);
    run_for(MAX_TTL_MS);
    /* Tokens that are issued during the quarantine count. */
    for (uint32_t i = 0; i < 2; i++) {
        struct redlock__epoch epoch = stored_epoch(i + 1);

        epoch.number += sources[_i].epochs[i];
        store_epoch(i + 1, epoch, first.number + sources[_i].high_water[i]);
    }
    ck_assert_int_eq(stored_epoch(0).number, -1);
    run_for(RECOVERY_MS);
    ck_assert_int_eq(stored_epoch(0).number, first.number + sources[_i].restored);
    ck_assert_uint_eq(stored_epoch(0).group, first.group);
    ck_assert_int_eq(health_of(0).fencing, REDLOCK_FENCING_READY);
}
END_TEST

/* Make node 2 unusable as a source in one of UNUSABLE_KINDS ways. */
static void spoil_source(int kind)
{
    struct sim_server *server = &cluster->servers[2];
    struct redlock__epoch epoch = stored_epoch(2);

    switch (kind) {
    case 0:
        server->error[SIM_SETNAME] = "LOADING the dataset";
        redlock__engine_conn_failed(cluster->engine, 2, "connection reset", cluster->now_ns);
        break;
    case 1:
        server->error[SIM_READ_EPOCH] = "BUSY running a script";
        break;
    case 2:
        server->replica = true;
        break;
    case 3:
        server->evicting = true;
        break;
    case 4:
        sim_server_start(server, cluster->now_ns); /* from a snapshot */
        redlock__engine_conn_failed(cluster->engine, 2, "connection reset", cluster->now_ns);
        break;
    default:
        epoch.group += kind == 5;
        epoch.node_count += kind == 6;
        epoch.quorum ^= kind == 7;
        store_epoch(2, epoch, epoch.number);
    }
}

enum {
    UNUSABLE_KINDS = 8
};

/* With a quorum of all three nodes, one source would know every token, but it could be a wrong
 * entry in the list. */
START_TEST(test_recovery_needs_a_majority_of_usable_sources)
{
    start(3, _i < UNUSABLE_KINDS ? 2 : 3);
    store_epoch(2, stored_epoch(2), first.number + 7);
    spoil_source(_i % UNUSABLE_KINDS);
    cluster_restart(cluster, 0);
    run_for(RECOVERY_MS);
    ck_assert(health_of(0).can_vote);
    ck_assert_int_eq(stored_epoch(0).number, -1);
}
END_TEST

START_TEST(test_source_must_be_read_after_the_quarantine)
{
    start(3, 2);
    cluster_restart(cluster, 0);
    run_for(MAX_TTL_MS);
    cluster->now_ns += (health_of(0).can_vote_in_ms - 20) * REDLOCK__MS;
    cluster_settle(cluster); /* takes the last sample of the quarantine */
    ck_assert(!health_of(0).can_vote);
    store_epoch(2, stored_epoch(2), first.number + 7);
    run_for(STEP_MS);
    ck_assert_int_eq(stored_epoch(0).number, first.number + 7);
}
END_TEST

START_TEST(test_foreign_state_is_never_overwritten)
{
    struct redlock__epoch foreign;
    char text[REDLOCK_TEXT_LEN];

    start(3, 2);
    foreign = first;
    foreign.group += _i == 0;
    foreign.quorum += _i == 1;
    store_epoch(0, foreign, 0);
    ck_assert_int_eq(initialize(REDLOCK_RECOVER_FENCING, text), REDLOCK_ERR_MISCONFIGURED);
    ck_assert_ptr_nonnull(strstr(text, _i == 0 ? "belongs to other nodes" : "a quorum of 3 of 3"));
    run_for(RECOVERY_MS);
    ck_assert(health_of(0).can_vote);
    ck_assert_int_eq(find(0, REDLOCK__HIGH_WATER_KEY)->score, 0);
}
END_TEST

START_TEST(test_refused_recovery_is_explained_and_repeated_once_a_second)
{
    char text[REDLOCK_TEXT_LEN];

    start(3, 2);
    cluster->servers[0].error[SIM_RECOVER] = "NOPERM no";
    cluster_restart(cluster, 0);
    run_for(RECOVERY_MS);
    ck_assert_uint_le(cluster->servers[0].count[SIM_RECOVER], RECOVERY_MS / 1000);
    ck_assert_int_eq(initialize(0, text), REDLOCK_NO_QUORUM);
    ck_assert_ptr_nonnull(strstr(text, "NOPERM no; grant"));
    cluster->servers[0].error[SIM_RECOVER] = NULL;
    run_for(RECOVERY_MS);
    ck_assert_int_eq(stored_epoch(0).number, first.number);
}
END_TEST

START_TEST(test_single_node_needs_an_administrator)
{
    start(1, 1);
    cluster_restart(cluster, 0);
    run_for(RECOVERY_MS);
    ck_assert(health_of(0).can_vote);
    ck_assert_int_eq(stored_epoch(0).number, -1);
    ck_assert_int_eq(initialize(0, NULL), REDLOCK_OK);
    ck_assert_int_gt(stored_epoch(0).number, first.number);
}
END_TEST

START_TEST(test_initialization_reports_why_a_reconnected_node_failed)
{
    struct redlock__admin_call *call;
    int rc;

    start(3, 2);
    run_for(RECOVERY_MS);
    cluster->servers[1].paused = true;
    call = redlock__engine_start_admin(cluster->engine, 0, cluster->now_ns, &rc);
    redlock__engine_conn_failed(cluster->engine, 0, "connection reset", cluster->now_ns);
    while (!call->done)
        cluster_round_trip(cluster);
    ck_assert_int_eq(redlock__engine_readiness(cluster->engine, 0).vote, REDLOCK_VOTE_NONE);
    ck_assert_int_eq(call->result, REDLOCK_NO_QUORUM);
    ck_assert_str_eq(call->results[0].text, "connection reset");
}
END_TEST

/* The settings change at run time, so the connection stays open. */
START_TEST(test_deleting_the_marker_makes_a_node_durable)
{
    start(3, 2);
    cluster->servers[0].durable = true;
    ck_assert_int_eq(initialize(0, NULL), REDLOCK_OK);
    ck_assert_int_eq(health_of(0).durable, 0);
    sim_server_delete(&cluster->servers[0], REDLOCK__MARKER_KEY);
    ck_assert_int_eq(initialize(0, NULL), REDLOCK_PENDING);
    ck_assert_int_eq(health_of(0).durable, 1);
}
END_TEST

START_TEST(test_monitor_accepts_the_longest_node_list)
{
    static const struct redlock__conn_config configs[REDLOCK_MAX_NODES];
    const struct redlock__membership settings = {.node_count = REDLOCK_MAX_NODES, .quorum = 16};
    struct redlock__pool pool = {0};
    struct redlock__alarm alarm = {REDLOCK__NEVER};
    struct redlock__monitor monitor = {.pool = &pool, .alarm = &alarm};

    ck_assert(redlock__pool_init(&pool, configs, REDLOCK_MAX_NODES, 0, false));
    ck_assert(redlock__monitor_init(&monitor, &settings));
    redlock__monitor_update(&monitor, 1);
    redlock__monitor_sample_if_overdue(&monitor, 1);
    ck_assert_uint_eq(redlock__monitor_voters(&monitor, true), 0);
    ck_assert(!redlock__recovery_is_possible(&monitor));
    ck_assert_int_eq(alarm.deadline_ns, REDLOCK__NEVER);
    redlock__monitor_destroy(&monitor);
    redlock__pool_destroy(&pool);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("recovery");
    TCase *t = test_add_case(suite, "recovery", NULL, teardown);
    TCase *limits = test_add_case(suite, "limits", NULL, NULL);

    tcase_add_loop_test(t, test_recovery_takes_the_maximum_of_the_other_nodes, 0, 4);
    tcase_add_loop_test(t, test_recovery_needs_a_majority_of_usable_sources, 0, 2 * UNUSABLE_KINDS);
    tcase_add_test(t, test_source_must_be_read_after_the_quarantine);
    tcase_add_loop_test(t, test_foreign_state_is_never_overwritten, 0, 2);
    tcase_add_test(t, test_refused_recovery_is_explained_and_repeated_once_a_second);
    tcase_add_test(t, test_single_node_needs_an_administrator);
    tcase_add_test(t, test_initialization_reports_why_a_reconnected_node_failed);
    tcase_add_test(t, test_deleting_the_marker_makes_a_node_durable);
    tcase_add_test(limits, test_monitor_accepts_the_longest_node_list);
    return test_run_suite(suite);
}
