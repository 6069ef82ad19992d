/*
 * The text form of an exported lock.
 */
#include <check.h>
#include <string.h>

#include "support.h"
#include "token.h"

#define VALUE "0123456789abcdef0123456789abcdef"

enum {
    LIST = 0x1234abcd
};

static const char valid[] = VALUE ":1234abcd-3e8-10000000a60000000b";

static void assert_malformed(const char *text)
{
    struct redlock__token token = {.value = "untouched"};

    ck_assert_msg(redlock__token_parse(text, 2, LIST, &token) == REDLOCK_ERR_TOKEN, "%s", text);
    ck_assert_str_eq(token.value, "untouched");
}

START_TEST(test_longest_token_survives_a_round_trip)
{
    struct redlock__token parsed, token = {.value = VALUE,
                                           .counted = 0x55555555,
                                           .distrusted = 0x0a,
                                           .cut = 0x70000003,
                                           .cut_ms = REDLOCK_MAX_TTL_MS};
    char text[REDLOCK_TOKEN_LEN];

    for (uint32_t i = 0; i < REDLOCK_MAX_NODES; i++)
        token.runs[i] = UINT32_MAX >> i;
    redlock__token_format(&token, REDLOCK_MAX_NODES, LIST, text);
    ck_assert_int_eq(redlock__token_parse(text, REDLOCK_MAX_NODES, LIST, &parsed), 0);
    ck_assert_str_eq(parsed.value, VALUE);
    ck_assert_uint_eq(parsed.counted, token.counted);
    ck_assert_uint_eq(parsed.distrusted, token.distrusted);
    ck_assert_uint_eq(parsed.cut, token.cut);
    ck_assert_int_eq(parsed.cut_ms, token.cut_ms);
    ck_assert_mem_eq(parsed.runs, token.runs, sizeof token.runs);
}
END_TEST

START_TEST(test_token_for_another_list_is_refused)
{
    struct redlock__token token;

    ck_assert_int_eq(redlock__token_parse(valid, 2, LIST, &token), 0);
    ck_assert_int_eq(redlock__token_parse(valid, 3, LIST + 1, &token), REDLOCK_ERR_NODE_LIST);
}
END_TEST

START_TEST(test_damaged_or_truncated_token_is_refused)
{
    char text[sizeof valid];

    for (size_t i = 0; i < strlen(valid); i++) {
        memcpy(text, valid, sizeof valid);
        text[i] = 'G';
        assert_malformed(text);
        text[i] = '\0';
        assert_malformed(text);
    }
}
END_TEST

START_TEST(test_inconsistent_token_is_refused)
{
    assert_malformed(VALUE ":1234abcd-0-10000000a10000000b10000000c"); /* a third node */
    assert_malformed(VALUE ":1234abcd-0-00000000a00000000b");          /* empty counted set */
    assert_malformed(VALUE ":1234abcd-0-10000000a90000000b");          /* unknown flag */
    assert_malformed(VALUE ":1234abcd-0-10000000a50000000b");          /* cut without a TTL */
    assert_malformed(VALUE ":1234abcd-3e8-10000000a10000000b");        /* TTL without a cut */
    assert_malformed(VALUE ":1234abcd-ffffffffff-10000000a50000000b"); /* TTL out of range */
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("token");
    TCase *tcase = tcase_create("token");

    tcase_add_test(tcase, test_longest_token_survives_a_round_trip);
    tcase_add_test(tcase, test_token_for_another_list_is_refused);
    tcase_add_test(tcase, test_damaged_or_truncated_token_is_refused);
    tcase_add_test(tcase, test_inconsistent_token_is_refused);
    suite_add_tcase(suite, tcase);
    return test_run_suite(suite);
}
