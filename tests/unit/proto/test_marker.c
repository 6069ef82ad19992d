/*
 * Tests the stored form of the marker, and the incarnation for which it holds.
 */
#include "proto/marker.h"

#include <check.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "support.h"

#define RUN "89457ccbecf70183a277a64fa256ad1ff9713a15"
#define LONGEST_PROMOTION RUN "+9223372036854775807"
#define LENGTH(array) ((int)(sizeof(array) / sizeof(array)[0]))

static const struct {
    const char *text;
    struct redlock__marker marker;
} valid[] = {
    {"run=a promotion=none id=0000000000000001 since=0", {"a", "none", 1, 0}},
    {"run=" RUN " promotion=" LONGEST_PROMOTION " id=ffffffffffffffff since=8000000000000000",
     {RUN, LONGEST_PROMOTION, UINT64_MAX, 8000000000000000}},
};

START_TEST(test_marker_round_trips)
{
    const struct redlock__marker *expected = &valid[_i].marker;
    struct redlock__marker parsed;
    char head[REDLOCK__MARKER_LEN], text[2 * REDLOCK__MARKER_LEN];

    redlock__marker_format_head(expected, head);
    snprintf(text, sizeof text, "%s%" PRId64, head, expected->since_us);
    ck_assert_str_eq(text, valid[_i].text);
    ck_assert(redlock__marker_parse(text, &parsed));
    ck_assert_str_eq(parsed.run_id, expected->run_id);
    ck_assert_str_eq(parsed.promotion, expected->promotion);
    ck_assert_uint_eq(parsed.id, expected->id);
    ck_assert_int_eq(parsed.since_us, expected->since_us);
}
END_TEST

static const char *const malformed[] = {
    "",
    "run= promotion=none id=0000000000000001 since=0",
    "run=" RUN "a promotion=none id=0000000000000001 since=0",
    "run=a promotion= id=0000000000000001 since=0",
    "run=a promotion=" RUN RUN " id=0000000000000001 since=0",
    "run=a  promotion=none id=0000000000000001 since=0",
    "run=a promotion=none id=0000000000000000 since=0",
    "run=a promotion=none id=000000000000000A since=0",
    "run=a promotion=none id=1 since=0",
    "run=a promotion=none id=0000000000000001 durable=0 since=0",
    "run=a promotion=none id=0000000000000001 since=",
    "run=a promotion=none id=0000000000000001 since=-1",
    "run=a promotion=none id=0000000000000001 since=01",
    "run=a promotion=none id=0000000000000001 since=1.7e+15",
    "run=a promotion=none id=0000000000000001 since=10000000000000000",
    "run=a promotion=none id=0000000000000001 since=0 more=1",
};

START_TEST(test_malformed_marker_is_rejected)
{
    struct redlock__marker marker = {.run_id = "untouched"};

    ck_assert(!redlock__marker_parse(malformed[_i], &marker));
    ck_assert_str_eq(marker.run_id, "untouched");
}
END_TEST

static const struct {
    struct redlock__marker marker;
    const char *run_id, *promotion;
    bool current;
} incarnations[] = {
    {{.run_id = "a", .promotion = "none"}, "a", "none", true},
    {{.run_id = "a", .promotion = "none"}, "b", "none", false},
    {{.run_id = "a", .promotion = "none"}, "a", "c+5", false},
    {{.run_id = "a", .promotion = "c+5"}, "a", "c+5", true},
    {{.run_id = "a", .promotion = "c+5"}, "b", "c+5", false},
    {{.run_id = "a", .promotion = "c+5"}, "a", "c+50", false},
    {{.run_id = "a", .promotion = "c+5"}, "a", "d+5", false},
    {{.run_id = "a", .promotion = "c+5"}, "a", "none", true}, /* the backlog has expired */
};

START_TEST(test_marker_is_current_until_a_restart_or_promotion)
{
    ck_assert_int_eq(redlock__marker_is_current(&incarnations[_i].marker, incarnations[_i].run_id,
                                                incarnations[_i].promotion),
                     incarnations[_i].current);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("marker");
    TCase *t = test_add_case(suite, "marker", NULL, NULL);

    tcase_add_loop_test(t, test_marker_round_trips, 0, LENGTH(valid));
    tcase_add_loop_test(t, test_malformed_marker_is_rejected, 0, LENGTH(malformed));
    tcase_add_loop_test(t, test_marker_is_current_until_a_restart_or_promotion, 0,
                        LENGTH(incarnations));
    return test_run_suite(suite);
}
