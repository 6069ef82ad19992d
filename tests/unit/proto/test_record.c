/*
 * Tests the formatting and strict parsing of the membership record.
 */
#include "proto/record.h"

#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "support.h"

#define RUN_ID "0123456789abcdef0123456789abcdef01234567"
#define GOOD                                                                                       \
    "redlock=1 group=00000000000000ff member=2 n=5 quorum=3 max_ttl_ms=60000 durable=1 "           \
    "retired=0 run=" RUN_ID " offset=-1"

static const struct redlock__record good = {.membership_id = 0xff,
                                            .member = 2,
                                            .node_count = 5,
                                            .quorum = 3,
                                            .max_ttl_ms = 60000,
                                            .durable = true,
                                            .run_id = RUN_ID,
                                            .second_offset = -1};

static void assert_same(const struct redlock__record *a, const struct redlock__record *b)
{
    ck_assert_uint_eq(a->membership_id, b->membership_id);
    ck_assert_uint_eq(a->member, b->member);
    ck_assert_uint_eq(a->node_count, b->node_count);
    ck_assert_uint_eq(a->quorum, b->quorum);
    ck_assert_int_eq(a->max_ttl_ms, b->max_ttl_ms);
    ck_assert_int_eq(a->durable, b->durable);
    ck_assert_int_eq(a->retired, b->retired);
    ck_assert_str_eq(a->run_id, b->run_id);
    ck_assert_int_eq(a->second_offset, b->second_offset);
}

START_TEST(test_record_has_the_expected_format)
{
    char text[REDLOCK__RECORD_LEN];
    redlock__record_format(&good, text);
    ck_assert_str_eq(text, GOOD);
}
END_TEST

static const struct redlock__record records[] = {
    {.membership_id = 1, .member = 1, .node_count = 1, .quorum = 1, .max_ttl_ms = 1, .run_id = "a"},
    {.membership_id = UINT64_MAX,
     .member = 31,
     .node_count = 31,
     .quorum = 31,
     .max_ttl_ms = REDLOCK_MAX_TTL_MS,
     .durable = true,
     .retired = true,
     .run_id = "ffffffffffffffffffffffffffffffffffffffff"},
    {.membership_id = 0,
     .member = 99999, /* the parser accepts five digits */
     .node_count = 99999,
     .quorum = 99999,
     .max_ttl_ms = 60000,
     .retired = true,
     .run_id = "0"},
    {.membership_id = UINT64_C(1) << 63,
     .node_count = 5,
     .quorum = 3,
     .max_ttl_ms = 2,
     .durable = true,
     .run_id = "Z9",
     .second_offset = 123456789012345},
};

START_TEST(test_record_round_trips)
{
    char text[REDLOCK__RECORD_LEN];
    struct redlock__record parsed = good;
    redlock__record_format(&records[_i], text);
    ck_assert(redlock__record_parse(text, &parsed));
    assert_same(&parsed, &records[_i]);
}
END_TEST

/* Each edit makes one part of GOOD invalid. */
static const struct {
    const char *part, *replacement;
} malformed[] = {
    {"redlock=1", " redlock=1"},
    {"redlock=1", "redlock=1 "},
    {"redlock=1", "redlock=2"},
    {"redlock=1", "redlock=10"},
    {"redlock=1", "REDLOCK=1"},
    {"00000000000000ff", "ff"},
    {"00000000000000ff", "00000000000000FF"},
    {"00000000000000ff", "0x000000000000ff"},
    {"00000000000000ff", "000000000000000ff"},
    {"00000000000000ff", "000000000000zzff"},
    {"member=2", "member=02"},
    {"member=2", "member=-2"},
    {"member=2 ", ""},
    {"n=5", "n=+5"},
    {"n=5", "n=100000"},
    {"n=5", "n="},
    {"n=5 quorum=3", "quorum=3 n=5"},
    {"60000", "0"},
    {"60000", "-1"},
    {"60000", "31536000001"},
    {"60000", "99999999999999999999"},
    {"durable=1", "durable=2"},
    {"durable=1", "durable=01"},
    {"durable=1", "durable=yes"},
    {"retired=0", "retired=2"},
    {"offset=-1", "offset=-1 "},
    {"offset=-1", "offset=-1\n"},
    {"offset=-1", "offset=-1x"},
    {"offset=-1", "offset=-1 shard=1"},
    {RUN_ID, RUN_ID "8"},
    {RUN_ID, ""},
    {RUN_ID, "01234 6789"},
    {RUN_ID, "01234\xff"},
};

START_TEST(test_malformed_record_is_rejected)
{
    struct redlock__record record = records[1];
    const char *valid = GOOD, *part = strstr(valid, malformed[_i].part);
    char text[REDLOCK__RECORD_LEN];

    (void)snprintf(text, sizeof text, "%.*s%s%s", (int)(part - valid), valid,
                   malformed[_i].replacement, part + strlen(malformed[_i].part));
    ck_assert_msg(!redlock__record_parse(text, &record), "%s", text);
    assert_same(&record, &records[1]); /* untouched */
}
END_TEST

START_TEST(test_truncated_or_corrupted_record_is_rejected)
{
    char text[REDLOCK__RECORD_LEN];
    struct redlock__record record = good;
    ck_assert(redlock__record_parse(GOOD, &record)); /* the unmodified text is valid */
    for (size_t len = 0; len < strlen(GOOD); len++) {
        snprintf(text, sizeof(text), "%.*s", (int)len, GOOD);
        ck_assert_msg(!redlock__record_parse(text, &record), "%s", text);
    }
    for (size_t i = 0; i < sizeof(GOOD) - 1; i++) {
        strcpy(text, GOOD);
        text[i] = '?';
        ck_assert_msg(!redlock__record_parse(text, &record), "%s", text);
    }
}
END_TEST

START_TEST(test_padded_record_is_rejected)
{
    char text[REDLOCK__RECORD_LEN];
    struct redlock__record record;
    memset(text, 'f', sizeof(text));
    memcpy(text, GOOD, sizeof(GOOD) - 1);
    text[sizeof(text) - 1] = '\0';
    ck_assert(!redlock__record_parse(text, &record));
    memset(text, ' ', sizeof(text) - 1);
    ck_assert(!redlock__record_parse(text, &record));
}
END_TEST

START_TEST(test_longest_record_fits_the_buffer)
{
    struct redlock__record longest = {.membership_id = UINT64_MAX,
                                      .member = UINT32_MAX,
                                      .node_count = UINT32_MAX,
                                      .quorum = UINT32_MAX,
                                      .max_ttl_ms = INT64_MIN,
                                      .durable = true,
                                      .retired = true,
                                      .second_offset = INT64_MIN};
    char text[REDLOCK__RECORD_LEN];
    memset(longest.run_id, 'f', sizeof(longest.run_id) - 1);
    redlock__record_format(&longest, text);
    ck_assert_uint_lt(strlen(text), sizeof(text) - 1);
    ck_assert_str_eq(strstr(text, "run="),
                     "run=ffffffffffffffffffffffffffffffffffffffff offset=-9223372036854775808");
}
END_TEST

#define LENGTH(array) ((int)(sizeof(array) / sizeof(array)[0]))

int main(void)
{
    Suite *suite = suite_create("record");
    TCase *texts = tcase_create("texts");
    tcase_add_test(texts, test_record_has_the_expected_format);
    tcase_add_loop_test(texts, test_record_round_trips, 0, LENGTH(records));
    tcase_add_loop_test(texts, test_malformed_record_is_rejected, 0, LENGTH(malformed));
    tcase_add_test(texts, test_truncated_or_corrupted_record_is_rejected);
    tcase_add_test(texts, test_padded_record_is_rejected);
    tcase_add_test(texts, test_longest_record_fits_the_buffer);
    suite_add_tcase(suite, texts);

    return test_run_suite(suite);
}
