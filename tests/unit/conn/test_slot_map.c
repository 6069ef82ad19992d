/*
 * The slot map: which replies to CLUSTER NODES it believes, and which slots it marks for a check.
 */
#include "conn/slot_map.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "support.h"
#include "util/random.h"

#define A(flags, slots) "a 10.0.0.1:1@2 " flags " - 0 0 1 connected " slots "\n"
#define B(flags, slots) "b 10.0.0.2:1@2,b.example " flags " - 0 0 1 connected " slots "\n"
#define C(flags, slots) "c 10.0.0.3:1@2 " flags " - 0 0 1 connected " slots "\n"
#define X(flags, slots) "x 10.0.0.9:1@2 " flags " - 0 0 9 connected " slots "\n"
#define THREE_SHARDS A("myself,master", "0-99") B("master", "100-199") C("master", "200-16383")

static struct redlock__slot_map map;

static void set_up(void)
{
    memset(&map, 0, sizeof map);
    ck_assert(redlock__slot_map_init(&map));
    redlock__slot_map_apply(&map, THREE_SHARDS);
}

static void tear_down(void)
{
    redlock__slot_map_destroy(&map);
}

static const char *owner_of(uint32_t slot)
{
    return map.members[map.owners[slot]].id;
}

static const struct {
    const char *text;
    enum redlock__map_quality quality;
} replies[] = {
    {THREE_SHARDS, REDLOCK__MAP_CREDIBLE},
    {A("myself", "0-16383"), REDLOCK__MAP_CREDIBLE}, /* the others have left */
    {X("myself", "0-99") B("master", "100-16383"), REDLOCK__MAP_CREDIBLE},
    {A("myself", "0-99") B("master,fail", "100-16383"), REDLOCK__MAP_CREDIBLE},
    {A("myself", "0-99") B("fail?", "100-199") C("fail", "200-16383"), REDLOCK__MAP_ISOLATED},
    {A("myself", "") B("master", ""), REDLOCK__MAP_EMPTY},
    {A("myself", ""), REDLOCK__MAP_EMPTY},                          /* it was removed */
    {A("myself", "") X("master", "0-16383"), REDLOCK__MAP_FOREIGN}, /* and has joined another */
    {A("myself", "0-99") X("master", "100-16383"), REDLOCK__MAP_FOREIGN}, /* and has slots there */
    {X("myself", "0-16383") B("handshake", ""), REDLOCK__MAP_FOREIGN},
    {"", REDLOCK__MAP_EMPTY}};

START_TEST(test_reply_is_judged_against_the_previous_map)
{
    ck_assert_int_eq(redlock__slot_map_judge(&map, replies[_i].text), replies[_i].quality);
}
END_TEST

START_TEST(test_member_that_stays_down_is_a_new_suspect_only_once)
{
    redlock__slot_map_suspect_member(&map, map.owners[0]);
    ck_assert(map.has_new_suspects && !redlock__slot_map_is_suspect(&map, 0));
    redlock__slot_map_clear_suspects(&map);
    redlock__slot_map_suspect_member(&map, map.owners[0]);
    ck_assert(!map.has_new_suspects && map.members[map.owners[0]].suspect);
}
END_TEST

START_TEST(test_only_slots_that_change_their_owner_become_suspect)
{
    ck_assert(!map.has_new_suspects);
    redlock__slot_map_apply(&map, C("myself", "200-16383") A("master", "0-149"));
    ck_assert_str_eq(map.members[map.source].id, "c");
    ck_assert_str_eq(map.id, "a");
    ck_assert_str_eq(owner_of(149), "a");
    ck_assert_uint_eq(map.owners[150], REDLOCK__ANY_MEMBER);
    for (uint32_t slot = 0; slot < REDLOCK__HASH_SLOTS; slot++)
        ck_assert(redlock__slot_map_is_suspect(&map, slot) == (slot >= 100 && slot < 200));
    redlock__slot_map_clear_suspects(&map);
    ck_assert(!map.has_new_suspects && !redlock__slot_map_is_suspect(&map, 100));
}
END_TEST

START_TEST(test_redirection_finds_a_member_by_name_or_address)
{
    struct redlock__host name = {"b.example", 1, ""}, ip = {"10.0.0.2", 1, ""};

    ck_assert_uint_eq(redlock__slot_map_find(&map, &name), map.owners[100]);
    ck_assert_uint_eq(redlock__slot_map_find(&map, &ip), map.owners[100]);
}
END_TEST

START_TEST(test_next_map_replaces_a_member_that_only_a_redirection_has_named)
{
    uint32_t added = redlock__slot_map_find(&map, &(struct redlock__host){"10.0.0.9", 1, ""});

    ck_assert_str_eq(map.members[added].ip.member_id, "");
    redlock__slot_map_apply(&map, THREE_SHARDS X("master", "5"));
    ck_assert(!map.members[added].listed);
    ck_assert_str_eq(map.members[map.owners[5]].ip.member_id, "x");
}
END_TEST

START_TEST(test_members_at_one_address_stay_apart)
{
    uint32_t former = map.owners[200];

    redlock__slot_map_apply(
        &map, A("myself,master", "0-199")
                  C("master,fail", "") "y 10.0.0.3:1@2 master - 0 0 2 connected 200-16383\n");
    ck_assert_uint_ne(map.owners[200], former);
    ck_assert_str_eq(map.members[map.owners[200]].name.member_id, "y");
    ck_assert_uint_eq(redlock__slot_map_find(&map, &map.members[former].ip), map.owners[200]);
}
END_TEST

static const struct {
    const char *text;
    bool from_b;
} senders[] = {
    {A("master", "0") B("myself,master", "1"), true},
    {THREE_SHARDS, false},                       /* another member */
    {X("myself,master", "0-16383"), false},      /* another cluster */
    {"x 10.0.0.2:1@2 myself - 0 0 1 up", false}, /* a new server at the same address */
    {A("master", "0") B("master", "1"), true},   /* a proxy without a line of its own */
    {"a 10.0.0.2:1@2 myself - 0 0 1 up 0\n" B("master", "1"), true}}; /* a proxy for all shards */

START_TEST(test_reply_shows_whether_its_sender_is_the_wanted_member)
{
    ck_assert_int_eq(redlock__map_is_from_other_member(senders[_i].text, "b"), !senders[_i].from_b);
}
END_TEST

START_TEST(test_entries_of_former_members_are_reused)
{
    for (int i = 0; i <= REDLOCK__MAX_MEMBERS; i++) {
        char text[256];

        (void)snprintf(text, sizeof text, A("myself", "0") "m%d host%d:1@2 master - 0 0 1 up 1\n",
                       i, i);
        redlock__slot_map_apply(&map, text);
    }
    ck_assert_uint_le(map.count, 5);
    ck_assert_str_eq(owner_of(1), "m2001");
}
END_TEST

START_TEST(test_damaged_replies_leave_a_consistent_map)
{
    static const char alphabet[] = "0123456789 -,:@[\n?";
    uint64_t random = 1;

    for (int i = 0; i < 1000; i++) {
        char text[] = THREE_SHARDS;
        uint32_t owned = 0, counted = 0;

        for (int k = 0; k < 4; k++) {
            size_t at = redlock__random(&random) % (sizeof text - 1);

            text[at] = alphabet[redlock__random(&random) % sizeof alphabet];
        }
        (void)redlock__slot_map_judge(&map, text);
        redlock__slot_map_apply(&map, text);
        for (uint32_t slot = 0; slot < REDLOCK__HASH_SLOTS; slot++)
            owned += map.owners[slot] != REDLOCK__ANY_MEMBER;
        for (uint32_t k = 1; k < map.count; k++)
            counted += map.members[k].listed ? map.members[k].slot_count : 0;
        ck_assert_uint_eq(owned, counted);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("slot_map");
    TCase *t = test_add_case(suite, "slot_map", set_up, tear_down);

    tcase_add_loop_test(t, test_reply_is_judged_against_the_previous_map, 0,
                        (int)(sizeof replies / sizeof replies[0]));
    tcase_add_test(t, test_only_slots_that_change_their_owner_become_suspect);
    tcase_add_test(t, test_member_that_stays_down_is_a_new_suspect_only_once);
    tcase_add_test(t, test_redirection_finds_a_member_by_name_or_address);
    tcase_add_test(t, test_entries_of_former_members_are_reused);
    tcase_add_test(t, test_damaged_replies_leave_a_consistent_map);
    tcase_add_test(t, test_next_map_replaces_a_member_that_only_a_redirection_has_named);
    tcase_add_test(t, test_members_at_one_address_stay_apart);
    tcase_add_loop_test(t, test_reply_shows_whether_its_sender_is_the_wanted_member, 0,
                        (int)(sizeof senders / sizeof senders[0]));
    return test_run_suite(suite);
}
