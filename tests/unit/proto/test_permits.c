/*
 * The keys of permits, and the requests and replies that cover a whole semaphore.
 */
#include <check.h>
#include <string.h>

#include "proto/command.h"
#include "proto/permits.h"
#include "support.h"

START_TEST(test_only_the_key_of_a_permit_has_a_number)
{
    static const struct {
        const char *key;
        uint32_t number;
    } cases[] = {{"s:{permit}:1", 1},   {"s:{permit}:256", 256}, {":{permit}:19", 19},
                 {"s:{permit}:257", 0}, {"s:{permit}:1000", 0},  {"s:{permit}:0", 0},
                 {"s:{permit}:01", 0},  {"s:{permit}:", 0},      {"s:{permit}:1x", 0},
                 {"s:{hermit}:1", 0},   {"{permit}:1", 0},       {"7", 0}};

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        char key[REDLOCK__PERMIT_KEY_LEN];
        size_t len = strlen(cases[i].key), name_len = 0;

        ck_assert_uint_eq(redlock__permit_number(cases[i].key, len, &name_len), cases[i].number);
        if (cases[i].number == 0)
            continue;
        ck_assert_uint_eq(redlock__permit_key(key, cases[i].key, name_len, cases[i].number), len);
        ck_assert_str_eq(key, cases[i].key);
    }
}
END_TEST

START_TEST(test_a_set_yields_its_members_in_order)
{
    static const uint32_t numbers[] = {1, 64, 65, REDLOCK_MAX_PERMITS};
    struct redlock__permits all = {0};

    for (size_t i = 0; i < 4; i++) {
        struct redlock__permits one = {0};

        redlock__permits_add(&one, numbers[i]);
        redlock__permits_add_all(&all, &one);
    }
    for (size_t i = 0; i < 4; i++)
        ck_assert_uint_eq(redlock__permits_take(&all), numbers[i]);
    ck_assert_uint_eq(redlock__permits_take(&all), 0);
}
END_TEST

START_TEST(test_a_probe_names_every_permit)
{
    static const char expected[] = "*3\r\n$4\r\nMGET\r\n"
                                   "$28\r\nlibredlock:turn:s:{permit}:1\r\n"
                                   "$28\r\nlibredlock:turn:s:{permit}:2\r\n";
    struct redlock__args args = {.key = "s:{permit}:", .key_len = 11, .permits = 2};
    struct redlock__bytes bytes;

    redlock__encode(&bytes, REDLOCK__CMD_PROBE_PERMIT_TURNS, &args);
    ck_assert_uint_eq(bytes.len, strlen(expected));
    ck_assert_mem_eq(bytes.data, expected, bytes.len);
    redlock__bytes_free(&bytes);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("permits");
    TCase *tcase = test_add_case(suite, "permits", NULL, NULL);

    tcase_add_test(tcase, test_only_the_key_of_a_permit_has_a_number);
    tcase_add_test(tcase, test_a_set_yields_its_members_in_order);
    tcase_add_test(tcase, test_a_probe_names_every_permit);
    return test_run_suite(suite);
}
