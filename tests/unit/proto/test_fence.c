/*
 * Tests the names of fencing counters and the limits of tokens.
 */
#include "proto/fence.h"

#include <check.h>
#include <stdio.h>
#include <string.h>

#include "proto/topology.h"
#include "redlock.h"
#include "support.h"

#define TWENTY_YEARS_US INT64_C(630720000000000)
#define NOW_US INT64_C(1767225600000000)

enum {
    TAG_LEN = 6,
    TAGS = 01000000
};

static char tags[REDLOCK__HASH_SLOTS][TAG_LEN + 1];

/* Find the smallest tag of each slot by trying all tags. */
static void search_tags(void)
{
    for (unsigned number = TAGS; number-- > 0;) {
        char tag[TAG_LEN + 1];

        (void)snprintf(tag, sizeof tag, "%06o", number % TAGS);
        memcpy(tags[redlock__key_slot(tag, TAG_LEN)], tag, sizeof tag);
    }
}

static void assert_counter(const char *key, size_t len, uint32_t slot)
{
    char name[REDLOCK__COUNTER_KEY_LEN], expected[REDLOCK__COUNTER_KEY_LEN];

    (void)snprintf(expected, sizeof expected, "libredlock:token:{%.6s}", tags[slot]);
    redlock__counter_key(key, len, name);
    /* Check records each passing assertion, which is too slow for this many. */
    if (strcmp(name, expected) != 0 || redlock__key_slot(name, strlen(name)) != slot)
        ck_abort_msg("slot %u has the counter %s instead of %s", slot, name, expected);
}

START_TEST(test_counter_has_the_smallest_tag_of_each_slot)
{
    search_tags();
    for (uint32_t slot = 0; slot < REDLOCK__HASH_SLOTS; slot++) {
        char key[] = "job:{......}:{other}";

        assert_counter(tags[slot], TAG_LEN, slot);
        memcpy(strchr(key, '.'), tags[slot], TAG_LEN);
        assert_counter(key, sizeof key - 1, slot);
    }
}
END_TEST

START_TEST(test_counter_is_in_the_slot_of_any_key)
{
    static const struct {
        const char *key, *hashed;
    } cases[] = {{"job", "job"},   {"{a}b", "a"},  {"x{a}{b}", "a"},
                 {"x{{a}}", "{a"}, {"}{a}", "a"},  {"x{}{a}", "x{}{a}"},
                 {"{}", "{}"},     {"x{a", "x{a"}, {"x}a{", "x}a{"}};
    static const char binary[REDLOCK_MAX_KEY_LEN] = "\0\xff\r\n{job}";

    search_tags();
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
        assert_counter(cases[i].key, strlen(cases[i].key),
                       redlock__key_slot(cases[i].hashed, strlen(cases[i].hashed)));
    assert_counter(binary, sizeof binary, redlock__key_slot("job", 3));
}
END_TEST

static const struct {
    int64_t wall_us, max_skew_ms;
    struct redlock__fence_limits expected;
} limits[] = {
    {NOW_US, 300000, {NOW_US + TWENTY_YEARS_US, NOW_US, 300000000}},
    {NOW_US, 0, {NOW_US + TWENTY_YEARS_US, NOW_US, 0}},
    {NOW_US, REDLOCK_MAX_TTL_MS, {NOW_US + TWENTY_YEARS_US, NOW_US, REDLOCK_MAX_TTL_MS * 1000}},
    /* The client does not know the time. */
    {NOW_US, -1, {REDLOCK__FENCE_MAX, -1, -1}},
    {0, -1, {REDLOCK__FENCE_MAX, -1, -1}},
    /* A negative time would be omitted from the request, and the clocks not be compared. */
    {0, 1, {TWENTY_YEARS_US, 0, 1000}},
    {-1, 1, {TWENTY_YEARS_US, 0, 1000}},
    {INT64_MIN, 1, {TWENTY_YEARS_US, 0, 1000}},
    /* No token exceeds the numbers that Lua represents exactly. */
    {REDLOCK__FENCE_MAX - TWENTY_YEARS_US - 1,
     1,
     {REDLOCK__FENCE_MAX - 1, REDLOCK__FENCE_MAX - TWENTY_YEARS_US - 1, 1000}},
    {REDLOCK__FENCE_MAX - TWENTY_YEARS_US + 1,
     1,
     {REDLOCK__FENCE_MAX, REDLOCK__FENCE_MAX - TWENTY_YEARS_US + 1, 1000}},
    {2 * REDLOCK__FENCE_MAX, 1, {INT64_C(4503599627370496), 2 * REDLOCK__FENCE_MAX, 1000}},
};

START_TEST(test_limits_follow_the_clock_of_the_client)
{
    struct redlock__fence_limits found =
        redlock__fence_limits(limits[_i].wall_us, limits[_i].max_skew_ms);

    ck_assert_int_eq(found.max_token, limits[_i].expected.max_token);
    ck_assert_int_eq(found.wall_us, limits[_i].expected.wall_us);
    ck_assert_int_eq(found.max_skew_us, limits[_i].expected.max_skew_us);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("fence");
    TCase *t = test_add_case(suite, "fence", NULL, NULL);

    tcase_add_test(t, test_counter_has_the_smallest_tag_of_each_slot);
    tcase_add_test(t, test_counter_is_in_the_slot_of_any_key);
    tcase_add_loop_test(t, test_limits_follow_the_clock_of_the_client, 0,
                        (int)(sizeof limits / sizeof limits[0]));
    return test_run_suite(suite);
}
