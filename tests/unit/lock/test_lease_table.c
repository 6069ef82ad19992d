/*
 * Tests the work list, event list and counters while leases are added and removed.
 */
#include <check.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "lock/lease_table.h"
#include "support.h"

enum {
    LEASES = 5
};

static struct redlock__lease_table table;
static struct redlock__lease *leases[LEASES];
static int freed_leases;

void __real_redlock__lease_free(struct redlock__lease *lease);
void __wrap_redlock__lease_free(struct redlock__lease *lease);
void *__wrap_calloc(size_t count, size_t size);

void __wrap_redlock__lease_free(struct redlock__lease *lease)
{
    freed_leases++;
    __real_redlock__lease_free(lease);
}

/* Give each lease its own pages, so that a test can make it inaccessible. */
void *__wrap_calloc(size_t count, size_t size)
{
    size_t page = (size_t)sysconf(_SC_PAGESIZE), len = (count * size / page + 1) * page;

    return memset(aligned_alloc(page, len), 0, len);
}

static void setup(void)
{
    static const uint32_t node_ppm[1];
    const struct redlock__lease_config config = {.ttl_ms = 1000};

    freed_leases = 0;
    table = (struct redlock__lease_table){
        .node_count = 1, .quorum = 1, .node_ppm = node_ppm, .max_locks = LEASES};
    for (int i = 0; i < LEASES; i++)
        ck_assert_int_eq(redlock__lease_table_add(&table, "k", 1, &config, &leases[i]), REDLOCK_OK);
}

static void teardown(void)
{
    redlock__lease_table_destroy(&table);
    ck_assert_int_eq(freed_leases, LEASES);
}

/* Put a lease on both lists. */
static void enqueue(struct redlock__lease *lease)
{
    redlock__lease_start_acquire(lease, 0, 0);
    redlock__lease_stop(lease, REDLOCK_CANCELLED);
    redlock__lease_table_post_events(&table, lease);
    redlock__lease_table_schedule(&table, lease);
}

/* Take the head of both lists, which must be `expected`. NULL stands for empty lists. */
static void assert_next(const struct redlock__lease *expected)
{
    struct redlock__lease *source = NULL;

    ck_assert_ptr_eq(redlock__lease_table_next_runnable(&table), expected);
    ck_assert_int_eq(redlock__lease_table_pull_event(&table, &source),
                     expected != NULL ? REDLOCK_EVENT_DONE : REDLOCK_EVENT_NONE);
    ck_assert_ptr_eq(source, expected);
}

START_TEST(test_lease_is_listed_once_and_can_return)
{
    enqueue(leases[0]);
    enqueue(leases[1]);
    enqueue(leases[0]);
    assert_next(leases[0]);
    assert_next(leases[1]);
    assert_next(NULL);
    enqueue(leases[0]);
    assert_next(leases[0]);
    assert_next(NULL);
}
END_TEST

START_TEST(test_removal_keeps_the_order_of_the_other_leases)
{
    for (int i = 0; i < LEASES - 1; i++)
        enqueue(leases[i]);
    redlock__lease_table_remove(&table, leases[_i]);
    enqueue(leases[LEASES - 1]);
    for (int i = 0; i < LEASES; i++)
        if (i != _i)
            assert_next(leases[i]);
    assert_next(NULL);
}
END_TEST

/* A search from either end would touch a protected lease. */
START_TEST(test_leaving_a_queue_touches_only_the_neighbours)
{
    for (int i = 0; i < LEASES; i++)
        redlock__queue_join(leases[i], false);
    ck_assert_int_eq(mprotect(leases[0], 1, PROT_NONE), 0);
    ck_assert_int_eq(mprotect(leases[LEASES - 1], 1, PROT_NONE), 0);
    redlock__queue_leave(leases[LEASES / 2]);
    ck_assert_int_eq(mprotect(leases[0], 1, PROT_READ | PROT_WRITE), 0);
    ck_assert_int_eq(mprotect(leases[LEASES - 1], 1, PROT_READ | PROT_WRITE), 0);
    ck_assert(!redlock__is_linked(&leases[LEASES / 2]->queue_link));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("lease table");
    TCase *tcase = test_add_case(suite, "lists", setup, teardown);

    tcase_add_test(tcase, test_lease_is_listed_once_and_can_return);
    tcase_add_loop_test(tcase, test_removal_keeps_the_order_of_the_other_leases, 0, LEASES - 1);
    tcase_add_test(tcase, test_leaving_a_queue_touches_only_the_neighbours);
    return test_run_suite(suite);
}
