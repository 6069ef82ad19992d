/*
 * Tests the growth of the key table and the fairness of its wait queues.
 */
#include <check.h>

#include "lock/lease_table.h"
#include "support.h"

enum {
    KEYS = 20000
};

static size_t longest_chain(const struct redlock__key_table *keys)
{
    size_t longest = 0;

    for (uint32_t i = 0; i < keys->used; i++) {
        size_t len = 0;

        for (const struct redlock__key *at = keys->buckets[i]; at != NULL; at = at->next)
            len++;
        longest = len > longest ? len : longest;
    }
    return longest;
}

START_TEST(test_key_table_grows)
{
    static struct redlock__key *all[KEYS];
    struct redlock__key_table keys = {0};

    for (uint32_t i = 0; i < KEYS; i++) {
        all[i] = redlock__key_ref(&keys, &i, sizeof i);
        ck_assert_ptr_nonnull(all[i]);
        ck_assert_uint_ge(keys.used, keys.count);
    }
    for (uint32_t i = 0; i < KEYS; i++)
        ck_assert_ptr_eq(redlock__key_ref(&keys, &i, sizeof i), all[i]);
    ck_assert_uint_eq(keys.count, KEYS);
    ck_assert_uint_lt(longest_chain(&keys), 16);
    for (uint32_t i = 0; i < 2 * KEYS; i++)
        redlock__key_unref(&keys, all[i % KEYS]);
    ck_assert_uint_eq(keys.count, 0);
    redlock__key_table_destroy(&keys);
}
END_TEST

START_TEST(test_fairness_delay_counts_only_consecutive_handovers)
{
    static const struct redlock__lease_config config = {.retry_base_ms = 10};
    struct redlock__lease_table table = {.max_locks = 2};
    struct redlock__lease *first, *second;
    struct redlock__key *key;

    ck_assert_int_eq(redlock__lease_table_add(&table, "k", 1, &config, &first), REDLOCK_OK);
    ck_assert_int_eq(redlock__lease_table_add(&table, "k", 1, &config, &second), REDLOCK_OK);
    key = first->key;

    /* A release without a waiter is not a handover. */
    redlock__queue_take_ownership(first);
    redlock__queue_yield(first, 0);
    redlock__queue_join(first, false);
    for (int i = 0; i < REDLOCK__MAX_HANDOVERS; i++) {
        struct redlock__lease *owner = redlock__queue_head(key);
        struct redlock__lease *waiter = owner == first ? second : first;

        ck_assert_int_eq(redlock__queue_next_attempt(key), 0);
        redlock__queue_take_ownership(owner);
        redlock__queue_join(waiter, false);
        redlock__queue_yield(waiter, 0); /* has no effect on the owner */
        ck_assert_ptr_eq(key->owner, owner);
        redlock__queue_yield(owner, 0);
    }
    ck_assert_int_gt(redlock__queue_next_attempt(key), 0);
    redlock__lease_table_destroy(&table);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("key table");
    TCase *tcase = test_add_case(suite, "key table", NULL, NULL);

    tcase_add_test(tcase, test_key_table_grows);
    tcase_add_test(tcase, test_fairness_delay_counts_only_consecutive_handovers);
    return test_run_suite(suite);
}
