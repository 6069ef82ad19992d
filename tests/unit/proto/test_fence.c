/*
 * Tests the parsing of epoch records and scores, and the choice of fencing tokens.
 */
#include "proto/fence.h"

#include <check.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "support.h"

#define HEAD "group=fedcba9876543210 n=31 quorum=16 marker=000000000000000a"

START_TEST(test_epoch_round_trips)
{
    static const int64_t numbers[] = {0, 1, 1767225600000, REDLOCK__FENCE_MAX};
    struct redlock__epoch epoch = {0xfedcba9876543210, 31, 16, 10, numbers[_i]}, parsed;
    char text[REDLOCK__EPOCH_LEN], expected[REDLOCK__EPOCH_LEN];

    redlock__epoch_format(&epoch, text);
    snprintf(expected, sizeof(expected), HEAD " base=%" PRId64, numbers[_i]);
    ck_assert_str_eq(text, expected);
    ck_assert(redlock__epoch_parse(text, &parsed));
    ck_assert_mem_eq(&parsed, &epoch, sizeof epoch);
}
END_TEST

static const char *const bad[] = {
    "",
    " ",
    HEAD,
    HEAD " base=",
    HEAD " base=x",
    HEAD " base=-1",
    HEAD " base=+1",
    HEAD " base=01",
    HEAD " base= 1",
    HEAD " base=1 ",
    HEAD " base=1\n",
    HEAD " base=1.5",
    HEAD " base=1e3",
    HEAD "  base=1",
    HEAD "\tbase=1",
    " " HEAD " base=1",
    HEAD "a base=1",
    HEAD " base=4503599627370497", /* 2^52 + 1 */
    HEAD " base=9999999999999999",
    HEAD " base=18446744073709551617",
    "group=FEDCBA9876543210 n=3 quorum=2 marker=000000000000000a base=1",
    HEAD " BASE=1",
    "base=1 " HEAD,
    "group=1 n=3 quorum=2 marker=a base=1",
    "group=fedcba9876543210 n=03 quorum=2 marker=000000000000000a base=1",
    "group=fedcba9876543210 n=3 quorum=-2 marker=000000000000000a base=1",
    HEAD " base=1 floor=2",
    "12",
};

START_TEST(test_malformed_epoch_is_rejected)
{
    struct redlock__epoch epoch = {.number = 77};

    ck_assert(!redlock__epoch_parse(bad[_i], &epoch));
    ck_assert_int_eq(epoch.number, 77);
}
END_TEST

START_TEST(test_scores_are_parsed_in_every_server_format)
{
    static const struct {
        const char *text;
        int64_t number; /* -1 if invalid */
    } cases[] = {{"0", 0},
                 {"1", 1},
                 {"41", 41},
                 {"1000000000000", 1000000000000},
                 {"1e+12", 1000000000000},
                 {"1.7e+12", 1700000000000},
                 {"1.767225600001e+12", 1767225600001},
                 {"4503599627370496", REDLOCK__FENCE_MAX},
                 {"4.503599627370496e+15", REDLOCK__FENCE_MAX},
                 {"0e+0", 0},
                 {"1.0", 1},
                 {"4503599627370497", -1},
                 {"4.503599627370497e+15", -1},
                 {"1e+16", -1},
                 {"9e+99", -1},
                 {"9e+999", -1},
                 {"99999999999999999999", -1},
                 {"1.5", -1},
                 {"1.55e+1", -1},
                 {"1e-2", -1},
                 {"1e12", -1},
                 {"1e+", -1},
                 {"1e+x", -1},
                 {"1.7.7", -1},
                 {"0x10", -1},
                 {"-1", -1},
                 {"+1", -1},
                 {" 1", -1},
                 {"1 ", -1},
                 {"", -1},
                 {".5", -1},
                 {"inf", -1},
                 {"nan", -1}};

    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        int64_t number = -1;
        ck_assert_msg(redlock__fence_parse(cases[i].text, &number) == (cases[i].number >= 0), "%s",
                      cases[i].text);
        ck_assert_msg(number == cases[i].number, "%s", cases[i].text);
    }
}
END_TEST

/* Cover every subset of five nodes with proposals from 1 to 4. */
START_TEST(test_token_is_the_highest_proposal)
{
    int64_t numbers[5];
    uint32_t committed;

    for (int code = 0; code < 4 * 4 * 4 * 4 * 4; code++) {
        for (int i = 0, rest = code; i < 5; i++, rest /= 4)
            numbers[i] = rest % 4 + 1;
        for (uint32_t granted = 0; granted < 32; granted++) {
            int64_t token = redlock__fence_choose(numbers, granted, &committed), largest = 0;

            for (int i = 0; i < 5; i++)
                if ((granted >> i & 1) != 0 && numbers[i] > largest)
                    largest = numbers[i];
            ck_assert_int_eq(token, largest);
            for (int i = 0; i < 5; i++)
                ck_assert_int_eq(committed >> i & 1, (granted >> i & 1) && numbers[i] == largest);
        }
    }
}
END_TEST

START_TEST(test_last_node_is_considered)
{
    int64_t numbers[REDLOCK_MAX_NODES] = {0};
    uint32_t committed;

    numbers[REDLOCK_MAX_NODES - 1] = REDLOCK__FENCE_MAX;
    ck_assert_int_eq(redlock__fence_choose(numbers, UINT32_C(0x7fffffff), &committed),
                     REDLOCK__FENCE_MAX);
    ck_assert_uint_eq(committed, UINT32_C(1) << (REDLOCK_MAX_NODES - 1));
}
END_TEST

/* `wanted` is the encoded minimum token, followed by the length of the epoch record. */
int main(void)
{
    Suite *suite = suite_create("fence");
    TCase *t = test_add_case(suite, "fence", NULL, NULL);

    tcase_add_loop_test(t, test_epoch_round_trips, 0, 4);
    tcase_add_loop_test(t, test_malformed_epoch_is_rejected, 0,
                        (int)(sizeof(bad) / sizeof(bad[0])));
    tcase_add_test(t, test_scores_are_parsed_in_every_server_format);
    tcase_add_test(t, test_token_is_the_highest_proposal);
    tcase_add_test(t, test_last_node_is_considered);
    return test_run_suite(suite);
}
