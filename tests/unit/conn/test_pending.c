/*
 * Tests the order, growth and timeouts of the pending queue, and compares it with a simple model.
 */
#include "conn/pending.h"

#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "lock/validity.h"
#include "support.h"

static struct redlock__pending_queue queue;

static void setup(void)
{
    redlock__pending_init(&queue);
}

static void teardown(void)
{
    redlock__pending_destroy(&queue);
}

static void push(uint32_t round, int64_t deadline_ns)
{
    ck_assert(redlock__pending_reserve(&queue));
    redlock__pending_push(&queue, deadline_ns)->tag = (struct redlock__tag){.round = round};
}

static struct redlock__pending pop(void)
{
    struct redlock__pending first = *redlock__pending_at(&queue, 0);
    redlock__pending_pop(&queue);
    return first;
}

static uint32_t next_overdue_round(int64_t now_ns)
{
    const struct redlock__pending *late = redlock__pending_next_overdue(&queue, now_ns);
    return late == NULL ? 0 : late->tag.round;
}

START_TEST(test_empty_queue_has_no_deadline)
{
    ck_assert_uint_eq(queue.count, 0);
    ck_assert_int_eq(queue.min_deadline_ns, REDLOCK__NEVER);
    ck_assert_uint_eq(next_overdue_round(INT64_MAX - 1), 0);
    redlock__pending_destroy(&queue); /* teardown destroys it again */
    ck_assert_ptr_null(queue.entries);
}
END_TEST

START_TEST(test_growth_preserves_order)
{
    uint32_t in = 0, out = 0;
    for (int turn = 0; turn < 200; turn++) { /* three in, two out, so that the head wraps */
        for (int k = 0; k < 3; k++)
            push(++in, REDLOCK__NEVER);
        for (int k = 0; k < 2; k++)
            ck_assert_uint_eq(pop().tag.round, ++out);
        ck_assert_uint_eq(queue.count, in - out);
        ck_assert_uint_eq(queue.capacity & (queue.capacity - 1), 0);
        for (uint32_t i = 0; i < queue.count; i++)
            ck_assert_uint_eq(redlock__pending_at(&queue, i)->tag.round, out + i + 1);
    }
    ck_assert_uint_ge(queue.capacity, 200);
}
END_TEST

START_TEST(test_steady_use_does_not_reallocate)
{
    push(1, 5);
    const struct redlock__pending *entries = queue.entries;
    for (uint32_t i = 0; i < 10000; i++) {
        push(i, 5);
        redlock__pending_pop(&queue);
    }
    ck_assert_ptr_eq(queue.entries, entries);
}
END_TEST

START_TEST(test_earliest_deadline_is_tracked)
{
    push(1, 50);
    push(2, 20);
    push(3, 70);
    ck_assert_int_eq(queue.min_deadline_ns, 20);
    redlock__pending_pop(&queue);
    redlock__pending_pop(&queue);
    ck_assert_int_le(queue.min_deadline_ns, 70); /* only a lower bound */
    ck_assert_uint_eq(next_overdue_round(69), 0);
    ck_assert_int_eq(queue.min_deadline_ns, 70); /* the scan has made it exact */
    redlock__pending_pop(&queue);
    ck_assert_uint_eq(next_overdue_round(70), 0);
    ck_assert_int_eq(queue.min_deadline_ns, REDLOCK__NEVER);
}
END_TEST

START_TEST(test_overdue_request_is_reported_once_and_stays_queued)
{
    push(1, 50);
    push(2, 20);
    push(3, 20);
    ck_assert_uint_eq(next_overdue_round(19), 0);
    ck_assert_uint_eq(next_overdue_round(20), 2);
    ck_assert_uint_eq(next_overdue_round(20), 3);
    ck_assert_uint_eq(next_overdue_round(20), 0);
    ck_assert_int_eq(queue.min_deadline_ns, 50);
    ck_assert_uint_eq(next_overdue_round(50), 1);
    ck_assert_uint_eq(next_overdue_round(INT64_MAX - 1), 0);
    for (uint32_t round = 1; round <= 3; round++) {
        struct redlock__pending pending = pop();
        ck_assert_uint_eq(pending.tag.round, round);
        ck_assert(pending.timed_out);
    }
}
END_TEST

START_TEST(test_request_without_deadline_never_times_out)
{
    push(1, REDLOCK__NEVER);
    push(2, 20);
    ck_assert_uint_eq(next_overdue_round(20), 2);
    ck_assert_uint_eq(next_overdue_round(INT64_MAX - 1), 0);
}
END_TEST

/* Replies and new requests can arrive between two steps of a scan. */
START_TEST(test_scan_survives_pushes_and_pops)
{
    for (uint32_t round = 1; round <= 4; round++)
        push(round, 20);
    ck_assert_uint_eq(next_overdue_round(20), 1);
    ck_assert_uint_eq(next_overdue_round(20), 2);
    redlock__pending_pop(&queue);
    ck_assert_uint_eq(next_overdue_round(20), 3);
    push(5, 15);
    push(6, 30);
    ck_assert_uint_eq(next_overdue_round(20), 4);
    ck_assert_uint_eq(next_overdue_round(20), 5);
    ck_assert_uint_eq(next_overdue_round(20), 0);
    ck_assert_int_eq(queue.min_deadline_ns, 30);
    ck_assert_uint_eq(next_overdue_round(30), 6);
}
END_TEST

START_TEST(test_disarm_cancels_timeouts)
{
    push(1, 20);
    push(2, 20);
    ck_assert_uint_eq(next_overdue_round(20), 1);
    redlock__pending_disarm(&queue);
    ck_assert_uint_eq(next_overdue_round(INT64_MAX - 1), 0);
    ck_assert_uint_eq(queue.count, 2);
    push(3, 40); /* on the next connection */
    ck_assert_int_eq(queue.min_deadline_ns, 40);
}
END_TEST

/* ---- comparison with a model -------------------------------------------- */

enum {
    MAX_REQUESTS = 2000
};

static struct {
    int64_t deadline_ns;
    bool late;
} list[MAX_REQUESTS];
static uint32_t first, end; /* list[first .. end) are pending */
static uint64_t state;

static uint32_t random_below(uint32_t limit)
{
    state = state * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
    return (uint32_t)(state >> 33) % limit;
}

static void assert_late(uint32_t index, int64_t now_ns)
{
    ck_assert(index >= first && index < end);
    ck_assert(!list[index].late);
    ck_assert_int_le(list[index].deadline_ns, now_ns);
    list[index].late = true;
}

static void assert_none_overdue(int64_t now_ns)
{
    bool late = false;
    for (uint32_t i = first; i < end; i++)
        late = late || (!list[i].late && list[i].deadline_ns <= now_ns);
    ck_assert(!late);
}

static uint32_t unsorted_percent; /* percentage of requests with a random deadline */

static void run_random_step(int64_t now_ns)
{
    uint32_t kind = random_below(10);
    if (kind < 4 && end < MAX_REQUESTS) {
        list[end].deadline_ns =
            now_ns + (random_below(100) < unsorted_percent ? (int64_t)random_below(60) - 5 : 40);
        push(end, list[end].deadline_ns);
        end++;
    } else if (kind < 7 && first < end) {
        struct redlock__pending pending = pop();
        ck_assert_uint_eq(pending.tag.round, first);
        ck_assert_int_eq(pending.timed_out, list[first].late);
        first++;
    } else {
        const struct redlock__pending *late = redlock__pending_next_overdue(&queue, now_ns);
        if (late != NULL)
            assert_late(late->tag.round, now_ns);
        else
            assert_none_overdue(now_ns);
    }
    bool too_late = false;
    for (uint32_t i = first; i < end; i++)
        too_late = too_late || (!list[i].late && queue.min_deadline_ns > list[i].deadline_ns);
    ck_assert(!too_late);
}

START_TEST(test_queue_matches_the_model)
{
    int64_t now_ns = 1000;
    memset(list, 0, sizeof(list)); /* needed with CK_FORK=no */
    state = (uint64_t)_i;
    unsorted_percent = (uint32_t)_i % 3 * 50;
    first = end = 0;
    for (int turn = 0; turn < MAX_REQUESTS; turn++) {
        now_ns += random_below(4) == 0 ? random_below(20) : 0;
        run_random_step(now_ns);
    }
    ck_assert_uint_gt(first, 100); /* the run exercised the queue */
}
END_TEST

static uint32_t count_overdue(int64_t now_ns)
{
    uint32_t count = 0;

    while (redlock__pending_next_overdue(&queue, now_ns) != NULL)
        count++;
    return count;
}

START_TEST(test_scan_of_sorted_deadlines_stops_early)
{
    for (uint32_t i = 0; i < 1000; i++)
        push(i, 100 + i / 2);
    for (int64_t now_ns = 100; now_ns < 200; now_ns++) {
        for (int k = 0; k < 2; k++) {
            ck_assert_ptr_nonnull(redlock__pending_next_overdue(&queue, now_ns));
            ck_assert_uint_le(queue.scan_next - queue.timed_out_end, 1);
        }
        ck_assert_ptr_null(redlock__pending_next_overdue(&queue, now_ns));
        ck_assert_uint_le(queue.scan_next - queue.timed_out_end, 1);
        ck_assert_int_eq(queue.min_deadline_ns, now_ns + 1);
    }
    push(1000, 201); /* out of deadline order */
    ck_assert_uint_eq(count_overdue(201), 4 + 1);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("pending");
    TCase *t = test_add_case(suite, "queue", setup, teardown);
    tcase_add_test(t, test_empty_queue_has_no_deadline);
    tcase_add_test(t, test_scan_of_sorted_deadlines_stops_early);
    tcase_add_test(t, test_growth_preserves_order);
    tcase_add_test(t, test_steady_use_does_not_reallocate);
    tcase_add_test(t, test_earliest_deadline_is_tracked);
    tcase_add_test(t, test_overdue_request_is_reported_once_and_stays_queued);
    tcase_add_test(t, test_request_without_deadline_never_times_out);
    tcase_add_test(t, test_scan_survives_pushes_and_pops);
    tcase_add_test(t, test_disarm_cancels_timeouts);
    tcase_add_loop_test(t, test_queue_matches_the_model, 1, 21);

    return test_run_suite(suite);
}
