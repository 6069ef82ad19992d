/*
 * Failures reported against other lock libraries: split votes that hang, and memory that grows
 * during a long wait.
 *
 * The linker wraps the allocator to count the bytes in use, excluding shared libraries.
 */
#include <malloc.h>
#include <stdlib.h>

#include "lock/validity.h"
#include "scenario.h"
#include "support.h"

enum {
    MAX_N = SIM_MAX_NODES
};

/* ---- split votes -------------------------------------------------------- */

struct split {
    uint32_t n, free, taken; /* the remaining nodes are paused */
};

/* Return the mask of nodes in [from, to), rotated by `rotation`. */
static uint32_t mask_of(const struct split *split, uint32_t from, uint32_t to, uint32_t rotation)
{
    uint32_t mask = 0;
    for (uint32_t i = from; i < to; i++)
        mask |= UINT32_C(1) << (i + rotation) % split->n;
    return mask;
}

static int expected_result(const struct split *split)
{
    uint32_t quorum = split->n / 2 + 1;
    if (split->free >= quorum)
        return REDLOCK_OK;
    return split->free + split->taken >= quorum ? REDLOCK_BUSY : REDLOCK_NO_QUORUM;
}

/* Check that an attempt ends in time with the expected result and leaves no keys. */
static void check_split(const struct split *split, uint32_t rotation)
{
    struct sim *sim = scenario_new(split->n, 1, 1700 + rotation);
    uint32_t answering = split->free + split->taken;
    uint32_t taken = mask_of(split, split->free, answering, rotation);
    uint32_t paused = mask_of(split, answering, split->n, rotation);
    for (uint32_t i = 0; i < split->n; i++) {
        if ((taken >> i & 1) != 0)
            sim_set_other_owner(sim, i, "k", 600000);
        if ((paused >> i & 1) != 0)
            sim_pause_server(sim, i);
    }
    int result = sim_try(sim, 0, "k", 20000);
    sim_heal(sim);
    sim_run(sim, 5 * SIM_S);
    if (result != expected_result(split) || sim_key_nodes(sim, "k") != taken)
        ck_abort_msg("%u of %u free, %u taken: result %d, expected %d; keys %#x, taken %#x",
                     split->free, split->n, split->taken, result, expected_result(split),
                     sim_key_nodes(sim, "k"), taken);
    scenario_end(sim);
}

START_TEST(test_every_vote_split_of_up_to_nine_nodes_completes)
{
    struct split split = {.n = (uint32_t)_i};
    for (split.free = 0; split.free <= split.n; split.free++)
        for (split.taken = 0; split.free + split.taken <= split.n; split.taken++)
            for (uint32_t rotation = 0; rotation < split.n; rotation += 2)
                check_split(&split, rotation);
}
END_TEST

/* ---- unlimited waits ---------------------------------------------------- */

void *__real_malloc(size_t size);
void *__real_calloc(size_t count, size_t size);
void *__real_realloc(void *old, size_t size);
char *__real_strndup(const char *text, size_t size);
void __real_free(void *memory);
void *__wrap_malloc(size_t size);
void *__wrap_calloc(size_t count, size_t size);
void *__wrap_realloc(void *old, size_t size);
char *__wrap_strndup(const char *text, size_t size);
void __wrap_free(void *memory);

static int64_t bytes; /* currently allocated */

static int64_t size_of(void *memory)
{
    return memory == NULL ? 0 : (int64_t)malloc_usable_size(memory);
}

void *__wrap_malloc(size_t size)
{
    void *memory = __real_malloc(size);
    bytes += size_of(memory);
    return memory;
}

void *__wrap_calloc(size_t count, size_t size)
{
    void *memory = __real_calloc(count, size);
    bytes += size_of(memory);
    return memory;
}

void *__wrap_realloc(void *old, size_t size)
{
    int64_t before = size_of(old);
    void *memory = __real_realloc(old, size);
    if (memory != NULL)
        bytes += size_of(memory) - before;
    return memory;
}

char *__wrap_strndup(const char *text, size_t size)
{
    char *copy = __real_strndup(text, size);
    bytes += size_of(copy);
    return copy;
}

void __wrap_free(void *memory)
{
    bytes -= size_of(memory);
    __real_free(memory);
}

/* Run for a minute and return the lowest memory use, sampled once per second. */
static int64_t min_bytes(struct sim *sim)
{
    int64_t min = INT64_MAX;
    for (int k = 0; k < 60; k++) {
        sim_run(sim, SIM_S);
        min = redlock__min(min, bytes);
    }
    return min;
}

/* Variants: 0, another owner keeps the key; 1, three nodes stay down; 2, like 0 without PTTL. */
START_TEST(test_unlimited_wait_uses_constant_memory)
{
    struct sim *sim = scenario_new(5, 1, 1790);
    struct redlock__lease_config config = sim_lock_config(10000);
    config.wait_ms = REDLOCK_WAIT_FOREVER;
    for (uint32_t i = 0; i < 3; i++) {
        if (_i == 1)
            sim_stop_server(sim, i);
        else
            sim_set_other_owner(sim, i, "k", 0);
        if (_i == 2)
            sim_set_error(sim, i, SIM_PTTL, "NOPERM no permissions to run it");
    }
    struct sim_lock *lock = sim_acquire(sim, 0, "k", &config, NULL);
    int64_t before = min_bytes(sim);
    uint64_t attempts = sim_stats(sim, 0).attempts, probes = sim_count(sim, SIM_ALL, SIM_PTTL);
    sim_run(sim, 600 * SIM_S);
    ck_assert_int_gt(before, 0);
    ck_assert_int_le(min_bytes(sim), before + 1024); /* detects even a small leak per attempt */
    if (_i == 0)
        ck_assert_uint_gt(sim_count(sim, SIM_ALL, SIM_PTTL), probes + 3 * 300);
    else
        ck_assert_uint_gt(sim_stats(sim, 0).attempts, attempts + 300);
    ck_assert(lock->running);
    sim_cancel(sim, lock);
    sim_free_lock(sim, lock, false);
    sim_heal(sim);
    sim_run(sim, 5 * SIM_S);
    scenario_end(sim);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("cases");
    tcase_add_loop_test(test_add_case(suite, "splits", NULL, NULL),
                        test_every_vote_split_of_up_to_nine_nodes_completes, 1, MAX_N + 1);
    tcase_add_loop_test(test_add_case(suite, "waiting", NULL, NULL),
                        test_unlimited_wait_uses_constant_memory, 0, 3);
    return test_run_suite(suite);
}
