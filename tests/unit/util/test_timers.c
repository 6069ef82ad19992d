/*
 * Compares the timer heap with a simple array.
 */
#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "lock/validity.h"
#include "support.h"
#include "util/timers.h"

enum {
    TIMERS = 500,
    STEPS = 20000
};

static struct redlock__timer timers[TIMERS];
static int64_t due_ns[TIMERS]; /* REDLOCK__NEVER for a stopped timer */
static bool is_set[TIMERS];
static uint64_t state;

static uint32_t random_below(uint32_t limit)
{
    state = state * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
    return (uint32_t)(state >> 33) % limit;
}

static int64_t earliest_deadline(void)
{
    int64_t min_ns = REDLOCK__NEVER;

    for (uint32_t i = 0; i < TIMERS; i++)
        min_ns = redlock__min(min_ns, due_ns[i]);
    return min_ns;
}

static void pop_all_due(struct redlock__timers *heap, int64_t now_ns)
{
    struct redlock__timer *timer;
    int64_t last_ns = INT64_MIN;

    while ((timer = redlock__timers_pop_due(heap, now_ns)) != NULL) {
        size_t i = (size_t)(timer - timers);

        ck_assert(is_set[i]);
        ck_assert_int_ge(due_ns[i], last_ns);
        ck_assert_int_le(due_ns[i], now_ns);
        ck_assert_uint_eq(timer->position, 0);
        last_ns = due_ns[i];
        due_ns[i] = REDLOCK__NEVER;
        is_set[i] = false;
    }
    ck_assert(earliest_deadline() > now_ns || now_ns == REDLOCK__NEVER);
}

/* Check that iteration visits every running timer exactly once. */
static void check_iteration(const struct redlock__timers *heap)
{
    const struct redlock__timer *timer;
    bool visited[TIMERS] = {false};

    for (uint32_t k = 0; (timer = redlock__timers_at(heap, k)) != NULL; k++) {
        ck_assert(!visited[timer - timers]);
        visited[timer - timers] = true;
    }
    ck_assert_mem_eq(visited, is_set, sizeof visited);
}

static void cap_deadlines(struct redlock__timers *heap, int64_t by_ns)
{
    redlock__timers_cap_deadlines(heap, by_ns);
    for (uint32_t i = 0; i < TIMERS; i++)
        if (is_set[i])
            due_ns[i] = redlock__min(due_ns[i], by_ns);
}

START_TEST(test_timers_expire_in_deadline_order)
{
    struct redlock__timers heap = {0};

    state = 1 + (uint64_t)_i;
    memset(timers, 0, sizeof timers);
    memset(is_set, 0, sizeof is_set);
    for (uint32_t i = 0; i < TIMERS; i++)
        due_ns[i] = REDLOCK__NEVER;
    ck_assert_int_eq(redlock__timers_next_deadline(&heap), REDLOCK__NEVER);
    ck_assert_ptr_null(redlock__timers_pop_due(&heap, INT64_MAX));
    ck_assert(redlock__timers_reserve(&heap, TIMERS));
    for (uint32_t step = 0; step < STEPS; step++) {
        uint32_t i = random_below(TIMERS);

        if (random_below(8) == 0) {
            redlock__timers_stop(&heap, &timers[i]);
            due_ns[i] = REDLOCK__NEVER;
            is_set[i] = false;
        } else {
            due_ns[i] = random_below(16) == 0 ? REDLOCK__NEVER : (int64_t)step + random_below(2000);
            redlock__timers_set(&heap, &timers[i], due_ns[i]);
            is_set[i] = true;
        }
        ck_assert_uint_eq(timers[i].position != 0, is_set[i]);
        ck_assert_int_eq(redlock__timers_next_deadline(&heap), earliest_deadline());
        if (random_below(4) == 0)
            pop_all_due(&heap, (int64_t)step);
        if (random_below(64) == 0)
            cap_deadlines(&heap, (int64_t)step + random_below(1000));
        if (random_below(64) == 0)
            check_iteration(&heap);
    }
    pop_all_due(&heap, REDLOCK__NEVER);
    ck_assert_uint_eq(heap.count, 0);
    redlock__timers_destroy(&heap);
}
END_TEST

START_TEST(test_growth_preserves_running_timers)
{
    struct redlock__timers heap = {0};
    uint32_t size = 0, grown = 0;

    memset(timers, 0, sizeof timers);
    for (uint32_t i = 0; i < TIMERS; i++) {
        ck_assert(redlock__timers_reserve(&heap, i + 1));
        grown += heap.capacity != size;
        size = heap.capacity;
        redlock__timers_set(&heap, &timers[i], TIMERS - (int64_t)i);
    }
    ck_assert_uint_lt(grown, 10);
    ck_assert_ptr_eq(redlock__timers_pop_due(&heap, TIMERS), &timers[TIMERS - 1]);
    ck_assert_int_eq(redlock__timers_next_deadline(&heap), 2);
    redlock__timers_destroy(&heap);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("timers");
    TCase *tcase = test_add_case(suite, "timers", NULL, NULL);

    tcase_add_loop_test(tcase, test_timers_expire_in_deadline_order, 0, 5);
    tcase_add_test(tcase, test_growth_preserves_running_timers);
    return test_run_suite(suite);
}
