/*
 * Fencing tokens increase under faults, and each simpler scheme fails under the same workload.
 * The linker wraps redlock__fence_choose() so that tests can substitute these schemes.
 */
#include <stdlib.h>

#include "fencing.h"
#include "lock/validity.h"
#include "proto/fence.h"
#include "scenario.h"
#include "support.h"

enum {
    PARTS = 20,
    SEEDS = 400,
    CONTROL_SEEDS = 4000 /* maximum seeds to search for a counterexample */
};

typedef int64_t choose_fn(const int64_t *numbers, uint32_t granted, uint32_t *committed);

choose_fn __real_redlock__fence_choose, __wrap_redlock__fence_choose;

static choose_fn *choose;

int64_t __wrap_redlock__fence_choose(const int64_t *numbers, uint32_t granted, uint32_t *committed)
{
    return choose != NULL ? choose(numbers, granted, committed)
                          : __real_redlock__fence_choose(numbers, granted, committed);
}

/* ---- faulty token schemes ----------------------------------------------- */

/* Return the sum of the proposals and skip the commit round. */
static int64_t choose_sum(const int64_t *numbers, uint32_t granted, uint32_t *committed)
{
    int64_t sum = 0;
    for (uint32_t i = 0; granted >> i != 0; i++)
        sum += (granted >> i & 1) != 0 ? numbers[i] : 0;
    *committed = granted;
    return sum;
}

/* Return the highest proposal and skip the commit round. */
static int64_t choose_maximum(const int64_t *numbers, uint32_t granted, uint32_t *committed)
{
    int64_t token = __real_redlock__fence_choose(numbers, granted, committed);
    *committed = granted;
    return token;
}

/* Return the median proposal and skip the commit round. */
static int64_t choose_middle(const int64_t *numbers, uint32_t granted, uint32_t *committed)
{
    int64_t best = INT64_MAX;
    *committed = granted;
    for (uint32_t i = 0; granted >> i != 0; i++) {
        uint32_t below = 0;
        for (uint32_t j = 0; granted >> j != 0; j++)
            below += (granted >> j & 1) != 0 && numbers[j] <= numbers[i];
        if ((granted >> i & 1) != 0 && below >= redlock__count_nodes(granted) / 2 + 1)
            best = redlock__min(best, numbers[i]);
    }
    return best;
}

/* Return a timestamp from imperfectly synchronized clocks. */
static int64_t choose_time(const int64_t *numbers, uint32_t granted, uint32_t *committed)
{
    static uint64_t calls;
    (void)numbers;
    *committed = granted;
    return INT64_C(1700000000000) + (int64_t)(++calls * 7 % 1000);
}

/* ---- tests -------------------------------------------------------------- */

/* Run one part of the seeds. Assert that tokens increase and that the workload made progress. */
static void check_token_order(int part, uint64_t first_seed, uint64_t seeds,
                              const struct fencing_config *config)
{
    uint64_t count = getenv("REDLOCK_SIM_SEED") != NULL ? part == 0 : seeds / PARTS;
    uint64_t acquired = 0, committed = 0, restarts = 0, recovered = 0;

    for (uint64_t k = 0; k < count; k++) {
        uint64_t seed = scenario_seed(first_seed + k * PARTS + (uint64_t)part);
        struct fencing_result result = fencing_run(seed, config);
        if (result.violation[0] != '\0')
            ck_abort_msg("seed %#llx: %s", (unsigned long long)seed, result.violation);
        acquired += result.acquired;
        committed += result.committed;
        restarts += result.restarts;
        recovered += result.recovered;
    }
    if (count < 20)
        return;
    ck_assert_uint_gt(acquired, 5 * count);
    ck_assert_uint_gt(committed, count / 4);
    if (config->lose_data)
        ck_assert_uint_gt(recovered, restarts / 40);
}

START_TEST(test_tokens_increase_despite_lost_keys_and_messages)
{
    struct fencing_config config = {.commit_mode = SIM_COMMIT_CORRECT};
    check_token_order(_i, 8000000, scenario_seeds(SEEDS), &config);
}
END_TEST

START_TEST(test_tokens_increase_across_data_loss_and_recovery)
{
    struct fencing_config config = {.commit_mode = SIM_COMMIT_CORRECT, .lose_data = true};
    check_token_order(_i, 9000000, scenario_seeds(SEEDS) / 10, &config);
}
END_TEST

START_TEST(test_tokens_increase_with_counters_below_the_epoch)
{
    struct fencing_config config = {.commit_mode = SIM_COMMIT_CORRECT, .rebase = true};
    check_token_order(_i, 7000000, scenario_seeds(SEEDS) / 4, &config);
}
END_TEST

static const struct {
    choose_fn *choose;
    struct fencing_config config;
} broken[] = {
    {choose_sum, {.commit_mode = SIM_COMMIT_CORRECT}},
    {choose_maximum, {.commit_mode = SIM_COMMIT_CORRECT}}, /* returns before the commit */
    {choose_middle, {.commit_mode = SIM_COMMIT_CORRECT}},
    {choose_time, {.commit_mode = SIM_COMMIT_CORRECT}},
    {NULL, {.commit_mode = SIM_COMMIT_NO_WRITE}},
    {NULL, {.commit_mode = SIM_COMMIT_NO_OWNER_CHECK}},
    {NULL, {.commit_mode = SIM_COMMIT_LOWERS}},
    {NULL, {.commit_mode = SIM_COMMIT_NO_HIGH_WATER}},
    {NULL, {.commit_mode = SIM_COMMIT_CORRECT, .lose_data = true, .unsafe_recovery = true}},
};

START_TEST(test_simpler_scheme_breaks_token_order)
{
    REQUIRE_TIER(TEST_TIER_FULL); /* some counterexamples take thousands of seeds */
    choose = broken[_i].choose;
    for (uint64_t k = 0; k < CONTROL_SEEDS; k++)
        if (strstr(fencing_run(8500000 + k, &broken[_i].config).violation, "after") != NULL)
            return;
    ck_abort_msg("tokens rise in %d seeds", CONTROL_SEEDS);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("fencing");
    TCase *t = scenario_case(suite, "safety", 250);
    tcase_add_loop_test(t, test_tokens_increase_despite_lost_keys_and_messages, 0, PARTS);
    tcase_add_loop_test(t, test_tokens_increase_across_data_loss_and_recovery, 0, PARTS);

    tcase_add_loop_test(t, test_tokens_increase_with_counters_below_the_epoch, 0, PARTS);

    t = scenario_case(suite, "controls", 250);
    tcase_add_loop_test(t, test_simpler_scheme_breaks_token_order, 0,
                        (int)(sizeof(broken) / sizeof(broken[0])));
    return scenario_main(suite);
}
