/*
 * Tests the growth of the key table and the kinds of its entries.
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
        all[i] = redlock__key_ref(&keys, REDLOCK__KEY_LOCK, &i, sizeof i);
        ck_assert_ptr_nonnull(all[i]);
        ck_assert_uint_ge(keys.used, keys.count);
    }
    for (uint32_t i = 0; i < KEYS; i++)
        ck_assert_ptr_eq(redlock__key_ref(&keys, REDLOCK__KEY_LOCK, &i, sizeof i), all[i]);
    ck_assert_uint_eq(keys.count, KEYS);
    ck_assert_uint_lt(longest_chain(&keys), 16);
    for (uint32_t i = 0; i < 2 * KEYS; i++)
        redlock__key_unref(&keys, all[i % KEYS]);
    ck_assert_uint_eq(keys.count, 0);
    redlock__key_table_destroy(&keys);
}
END_TEST

START_TEST(test_only_entries_of_one_shared_kind_are_the_same)
{
    struct redlock__key_table keys = {0};
    struct redlock__key *semaphore, *search;

    ck_assert_ptr_null(redlock__key_find(&keys, "k", 1));
    semaphore = redlock__key_ref(&keys, REDLOCK__KEY_SEMAPHORE, "k", 1);
    search = redlock__key_ref(&keys, REDLOCK__KEY_SEARCH, "k", 1);
    ck_assert_ptr_null(redlock__key_find(&keys, "k", 1));
    ck_assert_ptr_eq(redlock__key_ref(&keys, REDLOCK__KEY_SEMAPHORE, "k", 1), semaphore);
    ck_assert_ptr_ne(redlock__key_ref(&keys, REDLOCK__KEY_SEARCH, "k", 1), search);
    ck_assert_ptr_nonnull(redlock__key_ref(&keys, REDLOCK__KEY_LOCK, "k", 1));
    ck_assert_ptr_nonnull(redlock__key_find(&keys, "k", 1));
    ck_assert_uint_eq(keys.count, 4);
    redlock__key_table_destroy(&keys);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("key table");
    TCase *tcase = test_add_case(suite, "key table", NULL, NULL);

    tcase_add_test(tcase, test_key_table_grows);
    tcase_add_test(tcase, test_only_entries_of_one_shared_kind_are_the_same);
    return test_run_suite(suite);
}
