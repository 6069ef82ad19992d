/*
 * The text form of a detached lock.
 */
#include <check.h>
#include <string.h>

#include "lock/ticket.h"
#include "proto/fence.h"
#include "support.h"

#define RANDOM "0123456789abcdef0123456789abcdef"
#define VALUE RANDOM ":redlock:" RANDOM RANDOM "a-b:c '$~ 123456" /* with the longest label */

static const struct redlock__ticket_list two_nodes = {2, 0x1234abcd, {0, 1}};
static const char valid[] = RANDOM ":1234abcd-64-7-3e8-0-0-41-10000000a20000000b";

static void assert_malformed(const char *text)
{
    struct redlock__ticket ticket = {.value = "untouched"};

    ck_assert_msg(redlock__ticket_parse(text, &two_nodes, &ticket) == REDLOCK_ERR_ARGUMENT, "%s",
                  text);
    ck_assert_str_eq(ticket.value, "untouched");
}

START_TEST(test_longest_ticket_survives_a_round_trip)
{
    struct redlock__ticket parsed, ticket = {.value = VALUE,
                                             .ttl_ms = REDLOCK_MAX_TTL_MS - 1,
                                             .fence = REDLOCK__FENCE_MAX,
                                             .hold_ms = REDLOCK_MAX_TTL_MS - 2,
                                             .detached_ms = INT64_MAX / 1000000,
                                             .counted = 0x55555555,
                                             .distrusted = 0x0a,
                                             .pinned_ttl_ms = REDLOCK_MAX_TTL_MS};
    struct redlock__ticket_list list = {.count = REDLOCK_MAX_NODES, .fingerprint = UINT32_MAX};
    char text[REDLOCK_TICKET_LEN];

    for (uint32_t i = 0; i < REDLOCK_MAX_NODES; i++) {
        list.order[i] = (uint8_t)i;
        ticket.runs[i] = UINT32_MAX >> i;
    }
    redlock__ticket_format(&ticket, &list, text);
    ck_assert_int_eq(redlock__ticket_parse(text, &list, &parsed), 0);
    ck_assert_str_eq(parsed.value, VALUE);
    ck_assert_int_eq(parsed.ttl_ms, ticket.ttl_ms);
    ck_assert_int_eq(parsed.fence, ticket.fence);
    ck_assert_uint_eq(parsed.counted, ticket.counted);
    ck_assert_uint_eq(parsed.distrusted, ticket.distrusted);
    ck_assert_int_eq(parsed.pinned_ttl_ms, ticket.pinned_ttl_ms);
    ck_assert_int_eq(parsed.hold_ms, ticket.hold_ms);
    ck_assert_int_eq(parsed.detached_ms, ticket.detached_ms);
    ck_assert_mem_eq(parsed.runs, ticket.runs, sizeof ticket.runs);
}
END_TEST

START_TEST(test_ticket_for_another_list_is_refused)
{
    struct redlock__ticket_list other_nodes = {3, 0x1234abce, {0, 1, 2}};
    struct redlock__ticket ticket;

    ck_assert_int_eq(redlock__ticket_parse(valid, &two_nodes, &ticket), 0);
    ck_assert_int_eq(redlock__ticket_parse(valid, &other_nodes, &ticket),
                     REDLOCK_ERR_MISCONFIGURED);
}
END_TEST

START_TEST(test_ticket_for_any_address_needs_a_single_node)
{
    struct redlock__ticket parsed, ticket = {.value = VALUE, .ttl_ms = 100, .counted = 1};
    struct redlock__ticket_list detacher = {1, 0xa, {0}}, importer = {1, 0xb, {0}};
    char text[REDLOCK_TICKET_LEN];

    redlock__ticket_format(&ticket, &detacher, text);
    ck_assert_int_eq(redlock__ticket_parse(text, &importer, &parsed), REDLOCK_ERR_MISCONFIGURED);
    ticket.any_address = true;
    redlock__ticket_format(&ticket, &detacher, text);
    ck_assert_int_eq(redlock__ticket_parse(text, &importer, &parsed), 0);
    ck_assert_int_eq(redlock__ticket_parse(text, &two_nodes, &parsed), REDLOCK_ERR_MISCONFIGURED);
}
END_TEST

START_TEST(test_damaged_or_truncated_ticket_is_refused)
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

START_TEST(test_inconsistent_ticket_is_refused)
{
    assert_malformed(RANDOM ":1234abcd-0-7-0-0-0-41-10000000a10000000b"); /* no TTL */
    assert_malformed(RANDOM
                     ":1234abcd-64-ffffffffffffff-0-0-0-41-10000000a10000000b"); /* huge fence */
    assert_malformed(RANDOM
                     ":1234abcd-64-7-0-0-0-41-10000000a10000000b10000000c"); /* a third node */
    assert_malformed(RANDOM ":1234abcd-64-7-0-0-0-41-00000000a00000000b");   /* empty counted set */
    assert_malformed(RANDOM ":1234abcd-64-7-0-0-0-41-10000000a50000000b");   /* unknown flag */
    assert_malformed(RANDOM ":1234abcd-64-7-63-0-0-41-10000000a10000000b");  /* pin below the TTL */
    assert_malformed(RANDOM ":1234abcd-64-7-ffffffffff-0-0-41-10000000a10000000b"); /* huge pin */
}
END_TEST

START_TEST(test_unprintable_label_is_refused)
{
    assert_malformed(RANDOM ":1234abcd-64-7-0-0-0-0a-10000000a10000000b");
    assert_malformed(RANDOM ":1234abcd-64-7-0-0-0-4100-10000000a10000000b");
}
END_TEST

START_TEST(test_forgotten_promotion_is_no_change_of_run)
{
    uint32_t plain = redlock__ticket_run("a", "none"), promoted = redlock__ticket_run("a", "p+1");

    ck_assert(redlock__ticket_run_changed(plain, promoted));
    ck_assert(!redlock__ticket_run_changed(promoted, plain));
}
END_TEST

START_TEST(test_node_state_follows_the_address)
{
    static const char *const detacher[] = {"b:1", "c:1", "a:1"};
    static const char *const importer[] = {"c:1", "a:1", "b:1"};
    struct redlock__ticket parsed,
        ticket = {
            .value = VALUE, .ttl_ms = 100, .counted = 3, .distrusted = 4, .runs = {0xb, 0xc, 0xa}};
    struct redlock__ticket_list list;
    char text[REDLOCK_TICKET_LEN];

    redlock__ticket_list_init(&list, detacher, 3);
    redlock__ticket_format(&ticket, &list, text);
    redlock__ticket_list_init(&list, importer, 3);
    ck_assert_int_eq(redlock__ticket_parse(text, &list, &parsed), 0);
    ck_assert_uint_eq(parsed.counted, 5);
    ck_assert_uint_eq(parsed.distrusted, 2);
    ck_assert_uint_eq(parsed.runs[0], 0xc);
    ck_assert_uint_eq(parsed.runs[1], 0xa);
    ck_assert_uint_eq(parsed.runs[2], 0xb);
}
END_TEST

START_TEST(test_ticket_is_told_from_a_key)
{
    static const char *const keys[] = {
        NULL, "", "job", "0123456789abcdef0123456789abcdef:redlock",
        "0123456789abcdef0123456789abcdef:123e4567-e89b-12d3-a456-426614174000"};

    ck_assert(redlock__is_ticket(
        "0123456789abcdef0123456789abcdef:0badcafe-3e8-0-0-0-19b--100000001\n7"));
    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++)
        ck_assert(!redlock__is_ticket(keys[i]));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("ticket");
    TCase *tcase = test_add_case(suite, "ticket", NULL, NULL);

    tcase_add_test(tcase, test_longest_ticket_survives_a_round_trip);
    tcase_add_test(tcase, test_ticket_for_another_list_is_refused);
    tcase_add_test(tcase, test_ticket_for_any_address_needs_a_single_node);
    tcase_add_test(tcase, test_damaged_or_truncated_ticket_is_refused);
    tcase_add_test(tcase, test_forgotten_promotion_is_no_change_of_run);
    tcase_add_test(tcase, test_node_state_follows_the_address);
    tcase_add_test(tcase, test_inconsistent_ticket_is_refused);
    tcase_add_test(tcase, test_unprintable_label_is_refused);
    tcase_add_test(tcase, test_ticket_is_told_from_a_key);
    return test_run_suite(suite);
}
