/*
 * Extend and release in all 1024 states of five nodes. On each node the key is ours, missing,
 * held by another owner or unreachable. The tests cover three kinds of outage, scripts and
 * native commands. The expected results follow the rules in redlock.h.
 */
#include <string.h>

#include "lock/validity.h"
#include "scenario.h"
#include "support.h"

enum {
    N = 5,
    QUORUM = 3,
    MASKS = 1024,
    PARTS = 16
};
enum {
    OURS,
    MISSING,
    OTHER_OWNER,
    UNREACHABLE
};
enum {
    PAUSED,
    BLACK_HOLE,
    STOPPED,
    OUTAGES
};

/* The four values of sim_server_kind(), and a mixture of them. */
enum {
    KINDS = 5
};

static struct sim *create_nodes(uint32_t mask, int outage, uint32_t kind)
{
    struct sim_config config = sim_defaults(N, 1, scenario_seed(mask * OUTAGES + (uint32_t)outage));
    struct sim *sim;

    if (kind != 0)
        config.native = sim_server_kind(kind);
    sim = sim_new(&config);
    for (uint32_t i = 0; i < N && kind == KINDS - 1; i++)
        sim->servers[i].native = sim_server_kind(i);
    scenario_connect(sim);
    return sim;
}

/* Return a node's state from `mask`, which has two bits per node. */
static uint32_t state_of(uint32_t mask, uint32_t node)
{
    return mask >> (2 * node) & 3;
}

/* Return the nodes that are in `state`, as one bit per node. */
static uint32_t nodes_in(uint32_t mask, uint32_t state)
{
    uint32_t nodes = 0;
    for (uint32_t i = 0; i < N; i++)
        if (state_of(mask, i) == state)
            nodes |= UINT32_C(1) << i;
    return nodes;
}

static void make_unreachable(struct sim *sim, uint32_t node, int outage)
{
    if (outage == PAUSED)
        sim_pause_server(sim, node);
    else if (outage == BLACK_HOLE)
        sim_black_hole(sim, 0, (int)node, true);
    else
        sim_stop_server(sim, node);
}

/* Acquire a lock, then put the nodes in the states of `mask`, which has two bits per node. */
static struct sim_lock *hold_in_state(struct sim *sim, uint32_t mask, int outage)
{
    struct sim_lock *lock = scenario_hold_all(sim, 20000);
    sim->checks &= ~(uint32_t)SIM_CHECK_VALIDITY; /* the test deletes keys */
    for (uint32_t i = 0; i < N; i++) {
        switch (state_of(mask, i)) {
        case OURS:
            break;
        case MISSING:
            sim_delete_key(sim, i, "k");
            break;
        case OTHER_OWNER:
            sim_set_other_owner(sim, i, "k", 600000);
            break;
        default:
            make_unreachable(sim, i, outage);
            break;
        }
    }
    sim_run(sim, 2 * SIM_MS);
    return lock;
}

static void assert_other_owner_intact(struct sim *sim, uint32_t mask)
{
    for (uint32_t i = 0; i < N; i++) {
        if (state_of(mask, i) != OTHER_OWNER)
            continue;
        const char *value = sim_value(sim, i, "k");
        if (value == NULL || strcmp(value, "other-owner") != 0 || sim_pttl(sim, i, "k") < 580000)
            ck_abort_msg("mask %#x: the other owner's key on %u was touched", mask, i);
    }
}

/* ---- extend ------------------------------------------------------------- */

/*
 * Return the expected result of an extend. Instead of LOST, the call may return NO_QUORUM if the
 * round fails before the reply that proves the loss. The LOST event then reports it.
 */
static int expected_extend(uint32_t mask)
{
    uint32_t ours = redlock__count_nodes(nodes_in(mask, OURS));
    uint32_t unknown = redlock__count_nodes(nodes_in(mask, UNREACHABLE));
    if (ours >= QUORUM)
        return REDLOCK_OK;
    return ours + unknown < QUORUM ? REDLOCK_LOST : REDLOCK_NO_QUORUM;
}

/* Return the mask of nodes that must have our key after an extend with `result`. */
static uint32_t expected_keys(uint32_t mask, int result)
{
    if (result != REDLOCK_OK)
        return nodes_in(mask, OURS) | nodes_in(mask, UNREACHABLE);
    return nodes_in(mask, OURS) | nodes_in(mask, MISSING) | nodes_in(mask, UNREACHABLE);
}

static void check_extend(uint32_t mask, int outage, uint32_t kind)
{
    struct sim *sim = create_nodes(mask, outage, kind);
    struct sim_lock *lock = hold_in_state(sim, mask, outage);
    char ours[64];
    strncpy(ours, sim_lock_value(lock), sizeof(ours) - 1);
    ours[sizeof(ours) - 1] = '\0';
    int64_t before_ns = lock->deadline_ns;
    int result = sim_extend_now(sim, lock, 0);
    int expected = expected_extend(mask);
    sim_run(sim, 20 * SIM_MS);

    uint32_t keys = 0;
    for (uint32_t i = 0; i < N; i++) {
        const char *value = sim_value(sim, i, "k");
        if (value != NULL && strcmp(value, ours) == 0)
            keys |= UINT32_C(1) << i;
    }
    bool matches = result == expected || (expected == REDLOCK_LOST && result == REDLOCK_NO_QUORUM);
    if (!matches || keys != expected_keys(mask, expected))
        ck_abort_msg("mask %#x, outage %d: result %d, expected %d; keys %#x, expected %#x", mask,
                     outage, result, expected, keys, expected_keys(mask, expected));
    ck_assert_int_eq(sim_held(sim, lock), expected != REDLOCK_LOST);
    ck_assert_int_eq(lock->lost, expected == REDLOCK_LOST);
    if (expected == REDLOCK_OK)
        ck_assert_int_gt(lock->deadline_ns, before_ns);
    else
        ck_assert_int_eq(lock->deadline_ns, before_ns); /* the deadline is unchanged */
    assert_other_owner_intact(sim, mask);
    sim_free_lock(sim, lock, true);
    sim->checks &= ~(uint32_t)SIM_CHECK_ORPHANS;
    scenario_end(sim);
}

START_TEST(test_extend_result_in_every_node_state)
{
    for (uint32_t mask = (uint32_t)_i; mask < MASKS; mask += PARTS)
        for (int outage = 0; outage < OUTAGES; outage++)
            check_extend(mask, outage, 0);
    for (uint32_t mask = (uint32_t)_i; mask < MASKS; mask += PARTS)
        for (uint32_t kind = 1; kind < KINDS; kind++)
            check_extend(mask, (int)((mask / PARTS + kind) % OUTAGES), kind);
}
END_TEST

/* ---- release ------------------------------------------------------------ */

/* Return true if `result` is the correct result of a release in this state. */
static bool is_release_result(uint32_t mask, int result)
{
    uint32_t ours = redlock__count_nodes(nodes_in(mask, OURS));
    uint32_t missing = redlock__count_nodes(nodes_in(mask, MISSING));
    uint32_t other_owner = redlock__count_nodes(nodes_in(mask, OTHER_OWNER));
    if (ours >= QUORUM)
        return result == REDLOCK_OK;
    if (ours + missing + other_owner < QUORUM)
        return result == REDLOCK_NO_QUORUM;
    return result == REDLOCK_LOST;
}

static void check_release(uint32_t mask, int outage, uint32_t kind)
{
    struct sim *sim = create_nodes(mask, outage, kind);
    struct sim_lock *lock = hold_in_state(sim, mask, outage);
    int result = sim_release_now(sim, lock);
    sim_run(sim, 5 * SIM_MS);
    uint32_t left = sim_key_nodes(sim, "k");
    uint32_t expected = nodes_in(mask, OTHER_OWNER) | nodes_in(mask, UNREACHABLE);
    if (!is_release_result(mask, result) || left != expected)
        ck_abort_msg("mask %#x, outage %d: result %d; keys %#x, expected %#x", mask, outage, result,
                     left, expected);
    assert_other_owner_intact(sim, mask);
    /* The release reaches the unreachable nodes once they recover. */
    sim_heal(sim);
    sim_run(sim, 5 * SIM_S);
    if (sim_key_nodes(sim, "k") != nodes_in(mask, OTHER_OWNER))
        ck_abort_msg("mask %#x, outage %d: keys %#x are left", mask, outage,
                     sim_key_nodes(sim, "k"));
    assert_other_owner_intact(sim, mask);
    scenario_end(sim);
}

START_TEST(test_release_result_and_cleanup_in_every_node_state)
{
    for (uint32_t mask = (uint32_t)_i; mask < MASKS; mask += PARTS)
        for (int outage = 0; outage < OUTAGES; outage++)
            check_release(mask, outage, 0);
    for (uint32_t mask = (uint32_t)_i; mask < MASKS; mask += PARTS)
        for (uint32_t kind = 1; kind < KINDS; kind++)
            check_release(mask, (int)((mask / PARTS + kind) % OUTAGES), kind);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("node states");
    TCase *t = test_add_case(suite, "five nodes", NULL, NULL);
    tcase_add_loop_test(t, test_extend_result_in_every_node_state, 0, PARTS);
    tcase_add_loop_test(t, test_release_result_and_cleanup_in_every_node_state, 0, PARTS);
    return test_run_suite(suite);
}
