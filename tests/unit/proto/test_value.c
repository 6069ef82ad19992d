/*
 * The format of the value stored at a lock's key.
 */
#include <stdio.h>

#include "proto/value.h"
#include "support.h"

#define RANDOM "0123456789abcdef0123456789abcdef"

START_TEST(test_value_contains_every_random_bit)
{
    for (unsigned byte = 0; byte < 256; byte++) {
        uint8_t random[REDLOCK__VALUE_BYTES];
        char expected[REDLOCK_OWNER_LEN];
        struct redlock__value value;

        for (size_t i = 0; i < sizeof random; i++) {
            random[i] = (uint8_t)(byte + i);
            (void)snprintf(expected + 2 * i, sizeof expected - 2 * i, "%02x:redlock", random[i]);
        }
        value = redlock__value_format(random, "");
        ck_assert_str_eq(value.text, expected);
    }
}
END_TEST

START_TEST(test_only_tagged_values_have_a_label)
{
    ck_assert_str_eq(redlock_owner_label(RANDOM ":redlock"), "");
    ck_assert_str_eq(redlock_owner_label(RANDOM ":redlock:web-1:42"), "web-1:42");
    ck_assert_ptr_null(redlock_owner_label(NULL));
    ck_assert_ptr_null(redlock_owner_label(RANDOM));
    ck_assert_ptr_null(redlock_owner_label(RANDOM ":redlocks"));
    ck_assert_ptr_null(redlock_owner_label(RANDOM "0:redlock"));
    ck_assert_ptr_null(redlock_owner_label(RANDOM ":redlock:" RANDOM RANDOM RANDOM));
}
END_TEST

START_TEST(test_released_value_is_recognized)
{
    static const char held[] = "0123456789abcdef0000000000000001:redlock:web";

    ck_assert(!redlock__value_is_released(held));
    ck_assert(redlock__value_is_released(redlock__value_released(held).text));
    ck_assert(!redlock__value_is_released("0123456789abcdef0000000000000000"));
    ck_assert(!redlock__value_is_released(NULL));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("value");
    TCase *tcase = test_add_case(suite, "value", NULL, NULL);

    tcase_add_test(tcase, test_value_contains_every_random_bit);
    tcase_add_test(tcase, test_only_tagged_values_have_a_label);
    tcase_add_test(tcase, test_released_value_is_recognized);
    return test_run_suite(suite);
}
