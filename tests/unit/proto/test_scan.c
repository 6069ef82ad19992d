/*
 * Parsing the pages of a scan.
 */
#include <string.h>

#include "proto/scan.h"
#include "support.h"

#define VALUE "0123456789abcdef0123456789abcdef:redlock"

START_TEST(test_page_yields_binary_keys_and_printable_values)
{
    static const char page[] = "17 -1 3 42 a\0b" VALUE ":x"
                               "5 1 41 c" VALUE "s"
                               "5 1 42 d" VALUE ":\033";
    struct redlock__scan scan = {0};

    ck_assert_ptr_null(redlock__scan_add_page(&scan, 2, page, sizeof page - 1));
    ck_assert_uint_eq(scan.nodes[2].cursor, 17);
    ck_assert_uint_eq(scan.count, 1);
    ck_assert_mem_eq(scan.entries[0].key, "a\0b", 4);
    ck_assert_str_eq(scan.entries[0].owner, VALUE ":x");
    ck_assert_int_eq(scan.entries[0].remaining_ms, -1);
    redlock__scan_destroy(&scan);
}
END_TEST

START_TEST(test_malformed_pages_are_refused)
{
    static const char *const pages[] = {
        "",    "0",         "-1 ",         "18446744073709551616 ",
        "0 x", "0 5 -1 1 ", "0 5 2 2 abc", "0 5 1 9223372036854775807 k"};
    struct redlock__scan scan = {0};

    for (size_t i = 0; i < sizeof pages / sizeof pages[0]; i++)
        ck_assert_ptr_nonnull(redlock__scan_add_page(&scan, 0, pages[i], strlen(pages[i])));
}
END_TEST

START_TEST(test_memory_for_one_node_is_limited)
{
    static const char page[] = "1 5 1 40 k" VALUE;
    struct redlock__scan scan = {.nodes = {{.bytes = REDLOCK__MAX_SCAN_BYTES}}};

    ck_assert_ptr_nonnull(redlock__scan_add_page(&scan, 0, page, strlen(page)));
}
END_TEST

START_TEST(test_cursor_has_64_unsigned_bits)
{
    static const char page[] = "18446744073709551615 ";
    struct redlock__scan scan = {0};

    ck_assert_ptr_null(redlock__scan_add_page(&scan, 0, page, strlen(page)));
    ck_assert_uint_eq(scan.nodes[0].cursor, UINT64_MAX);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("scan");
    TCase *tcase = test_add_case(suite, "scan", NULL, NULL);

    tcase_add_test(tcase, test_page_yields_binary_keys_and_printable_values);
    tcase_add_test(tcase, test_malformed_pages_are_refused);
    tcase_add_test(tcase, test_memory_for_one_node_is_limited);
    tcase_add_test(tcase, test_cursor_has_64_unsigned_bits);
    return test_run_suite(suite);
}
