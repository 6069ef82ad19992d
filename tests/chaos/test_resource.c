/* Tests the shared resources that detect violations of mutual exclusion. */
#include <pthread.h>
#include <stdio.h>
#include <unistd.h>

#include "chaos/workload/resource.h"
#include "support.h"

enum {
    THREADS = 4,
    ROUNDS = 20000
};

static int fd;
static struct resource_table *table;
static struct resource *resource;

static void set_up(void)
{
    fd = resource_table_create();
    table = resource_table_map(fd);
    ck_assert_ptr_nonnull(table);
    resource = resource_find(table, "a");
}

static void tear_down(void)
{
    resource_table_unmap(table);
    (void)close(fd);
}

START_TEST(full_table_keeps_its_keys)
{
    char key[32];

    for (int i = 1; i < RESOURCE_MAX_KEYS; i++) {
        (void)snprintf(key, sizeof key, "key %d", i);
        ck_assert_ptr_nonnull(resource_find(table, key));
    }
    ck_assert_ptr_null(resource_find(table, "one too many"));
    ck_assert_ptr_eq(resource_find(table, "a"), resource);
}
END_TEST

START_TEST(second_occupant_is_detected_across_mappings)
{
    struct resource_table *mapping = resource_table_map(fd);

    ck_assert_uint_eq(resource_enter(resource_find(mapping, "a"), 7), 0);
    ck_assert_uint_eq(resource_enter(resource, 8), 7);
    ck_assert(!resource_leave(resource, 8));
    ck_assert(resource_leave(resource, 7));
    ck_assert_uint_eq(resource_enter(resource, 8), 0);
    resource_table_unmap(mapping);
}
END_TEST

START_TEST(eviction_removes_only_the_dead_worker)
{
    struct resource *other = resource_find(table, "b");

    (void)resource_enter(resource, 7);
    (void)resource_enter(other, 8);
    resource_table_evict(table, 7);
    ck_assert_uint_eq(resource_enter(resource, 9), 0);
    ck_assert_uint_eq(resource_enter(other, 9), 8);
}
END_TEST

START_TEST(lost_update_is_detected)
{
    ck_assert(resource_update_counter(resource, 0));
    ck_assert(!resource_update_counter(resource, 0));
    ck_assert_uint_eq(resource_read_counter(resource), 1);
}
END_TEST

/* Each write follows one by the writer {30, 40, 5}. */
static const struct {
    bool fenced;
    struct resource_writer writer;
    bool accepted, stale;
} writes[] = {
    {false, {10, 20, 0}, true, true},         /* an earlier owner without fencing */
    {false, {50, 60, 0}, true, false},        /* a later owner without fencing */
    {true, {30, 40, 5}, true, false},         /* the same owner */
    {true, {10, 20, 4}, false, true},         /* an earlier owner */
    {true, {50, 60, INT64_MAX}, true, false}, /* a later owner */
    {true, {20, 35, 6}, true, false},         /* a concurrent acquire */
    {true, {10, 20, 6}, true, true},          /* an earlier owner whose token is too high */
    {true, {50, 60, 4}, false, false},        /* a later owner whose token is too low */
};

START_TEST(staleness_depends_on_time_and_acceptance_on_tokens)
{
    struct resource_write result;

    (void)resource_write(resource, writes[_i].fenced, &(struct resource_writer){30, 40, 5});
    result = resource_write(resource, writes[_i].fenced, &writes[_i].writer);
    ck_assert_uint_eq(result.sequence, 2);
    ck_assert_int_eq(result.accepted, writes[_i].accepted);
    ck_assert_int_eq(result.stale, writes[_i].stale);
}
END_TEST

struct contender {
    pthread_t thread;
    uint32_t number;
    uint64_t entries, violations;
};

static void *run_contender(void *context)
{
    struct contender *contender = context;

    for (int i = 1; i <= ROUNDS; i++) {
        struct resource_write result =
            resource_write(resource, true, &(struct resource_writer){i, i, i});

        contender->violations += result.stale && result.accepted;
        if (resource_enter(resource, contender->number) != 0)
            continue;
        contender->entries++;
        contender->violations +=
            !resource_update_counter(resource, resource_read_counter(resource));
        contender->violations += !resource_leave(resource, contender->number);
    }
    return NULL;
}

START_TEST(races_cause_no_false_violations)
{
    struct contender contenders[THREADS] = {0};
    uint64_t entries = 0;

    for (uint32_t i = 0; i < THREADS; i++) {
        contenders[i].number = i + 1;
        ck_assert_int_eq(pthread_create(&contenders[i].thread, NULL, run_contender, &contenders[i]),
                         0);
    }
    for (int i = 0; i < THREADS; i++) {
        ck_assert_int_eq(pthread_join(contenders[i].thread, NULL), 0);
        ck_assert_uint_eq(contenders[i].violations, 0);
        entries += contenders[i].entries;
    }
    ck_assert_uint_gt(entries, 0);
    ck_assert_uint_eq(resource_read_counter(resource), entries);
    ck_assert_uint_eq(resource_write(resource, true, &(struct resource_writer){0}).sequence,
                      THREADS * ROUNDS + 1);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("resource");
    TCase *tcase = tcase_create("resource");

    tcase_set_timeout(tcase, 120);
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_test(tcase, full_table_keeps_its_keys);
    tcase_add_test(tcase, second_occupant_is_detected_across_mappings);
    tcase_add_test(tcase, eviction_removes_only_the_dead_worker);
    tcase_add_test(tcase, lost_update_is_detected);
    tcase_add_loop_test(tcase, staleness_depends_on_time_and_acceptance_on_tokens, 0,
                        sizeof writes / sizeof writes[0]);
    tcase_add_test(tcase, races_cause_no_false_violations);
    suite_add_tcase(suite, tcase);
    return test_run_suite(suite);
}
