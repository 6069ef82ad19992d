/*
 * Tests of hash slots, Sentinel URIs and the replies that say where a primary is.
 */
#include <check.h>
#include <hiredis/hiredis.h>
#include <string.h>

#include "config/uri.h"
#include "proto/command.h"
#include "proto/topology.h"
#include "support.h"

static uint32_t slot_of(const char *key)
{
    return redlock__key_slot(key, strlen(key));
}

static void assert_host(const struct redlock__host *host, const char *name, int port)
{
    ck_assert_str_eq(host->name, name);
    ck_assert_int_eq(host->port, port);
}

/* The numbers are from CLUSTER KEYSLOT. */
START_TEST(test_slots_match_the_server)
{
    ck_assert_uint_eq(slot_of("123456789"), 12739);
    ck_assert_uint_eq(slot_of("a{foo}b{bar}"), 12182);
    ck_assert_uint_eq(slot_of("a{{bar}}"), slot_of("{bar"));
    ck_assert_uint_ne(slot_of("{}{foo}"), 12182);
}
END_TEST

START_TEST(test_every_slot_has_a_tag)
{
    char tag[REDLOCK__SLOT_TAG_LEN];
    uint32_t wrong = 0;

    for (uint32_t slot = 0; slot < REDLOCK__HASH_SLOTS; slot++) {
        redlock__slot_tag(slot, tag);
        wrong += slot_of(tag) != slot || strspn(tag, "01234567") != 6;
    }
    ck_assert_uint_eq(wrong, 0);
}
END_TEST

START_TEST(test_wake_key_is_in_the_slot_of_its_lock)
{
    static const char *const keys[] = {"k", "a{b}c", "a{b", "a}b", "{}", "}{"};

    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++) {
        struct redlock__args args = {.key = keys[i], .key_len = strlen(keys[i])};
        struct redlock__bytes bytes;
        const char *name = strstr(redlock__encode(&bytes, REDLOCK__CMD_PROBE_WAKEUP, &args)->data,
                                  "libredlock:wake:");
        size_t len = bytes.len - (size_t)(name - bytes.data) - strlen("\r\n");

        ck_assert_uint_eq(redlock__key_slot(name, len), slot_of(keys[i]));
        redlock__bytes_free(&bytes);
    }
}
END_TEST

START_TEST(test_redirections)
{
    static const char *const malformed[] = {"MOVED ",         "MOVED 1",       "MOVED 1 a",
                                            "ASK 1 a:0",      "ASK 1 a:65536", "ASK 1 a:1x",
                                            "MOVED 16384 a:1"};
    struct redlock__host host = {"seed", 1, ""};
    uint32_t slot;

    for (size_t i = 0; i < sizeof malformed / sizeof malformed[0]; i++)
        ck_assert(!redlock__parse_redirect(malformed[i], &slot, &host));
    ck_assert(redlock__parse_redirect("ASK 7 :2", &slot, &host));
    assert_host(&host, "seed", 2);
    ck_assert(redlock__parse_redirect("MOVED 8 ::1:3", &slot, &host));
    assert_host(&host, "::1", 3);
    ck_assert_uint_eq(slot, 8);
}
END_TEST

START_TEST(test_cluster_nodes)
{
    static const char nodes[] = "a 10.0.0.1:1@2 myself,master - 0 0 4 connected 0-99 [100-<-b]\n"
                                "b 10.0.0.2:3@4,b.example master - 0 0 5 connected 100 200-300\n"
                                "c 10.0.0.3:5@6 slave,fail a 0 0 4 disconnected\n"
                                "d :0@0 master,noaddr - 0 0 6 disconnected 400\n"
                                "e";
    const char *text = nodes;
    struct redlock__member_line line;
    uint32_t first, last;

    ck_assert(redlock__next_member(&text, &line) && line.myself && !line.failing);
    assert_host(&line.name, "10.0.0.1", 1);
    ck_assert(redlock__next_range(&line, &first, &last) && first == 0 && last == 99);
    ck_assert(!redlock__next_range(&line, &first, &last));

    ck_assert(redlock__next_member(&text, &line) && !line.myself);
    ck_assert_str_eq(line.id, "b");
    assert_host(&line.name, "b.example", 3);
    assert_host(&line.ip, "10.0.0.2", 3);
    ck_assert(redlock__next_range(&line, &first, &last) && first == 100 && last == 100);
    ck_assert(redlock__next_range(&line, &first, &last) && first == 200 && last == 300);

    ck_assert(redlock__next_member(&text, &line) && line.failing);
    ck_assert(!redlock__next_range(&line, &first, &last));
    ck_assert(!redlock__next_member(&text, &line));

    text = "a :1@2 myself - 0 0 1 up 0-16384";
    ck_assert(redlock__next_member(&text, &line) && !redlock__next_range(&line, &first, &last));
}
END_TEST

/* Return the vote for a reply to CLUSTER NODES that consists of `count` copies of `line`. */
static redlock_vote decode_map(const char *line, size_t count)
{
    static char text[65536];
    redisReply reply = {.type = REDIS_REPLY_STRING, .str = text, .len = count * strlen(line)};
    struct redlock__reply decoded;

    for (size_t i = 0; i < count; i++)
        memcpy(text + i * strlen(line), line, strlen(line) + 1);
    redlock__decode_reply(REDLOCK__CMD_CLUSTER_NODES, &reply, &decoded);
    return decoded.vote;
}

START_TEST(test_map_with_too_many_members_or_slots_is_an_error)
{
    ck_assert_int_eq(decode_map("a :1@2 master - 0 0 1 up\n", 1000), REDLOCK_VOTE_OURS);
    ck_assert_int_eq(decode_map("a :1@2 master - 0 0 1 up\n", 1001), REDLOCK_VOTE_ERROR);
    ck_assert_int_eq(decode_map("a :1@2 master - 0 0 1 up 0-16382 16383\n", 1), REDLOCK_VOTE_OURS);
    ck_assert_int_eq(decode_map("a :1@2 master - 0 0 1 up 0-16383 5\n", 1), REDLOCK_VOTE_ERROR);
    ck_assert_int_eq(decode_map("a :1@2 master - 0 0 1 up 0-8192\n", 2), REDLOCK_VOTE_ERROR);
}
END_TEST

START_TEST(test_list_of_services_is_truncated)
{
    char names[8];

    redlock__list_services("master0:name=a,status=ok\r\nmaster1:name=bcdefgh,\r\nmaster2:name=i",
                           names, sizeof names);
    ck_assert_str_eq(names, "a, bcde");
    redlock__list_services("", names, sizeof names);
    ck_assert_str_eq(names, "none");
}
END_TEST

START_TEST(test_sentinel_uri)
{
    struct redlock__endpoint endpoint;
    const char *reason;

    ck_assert_int_eq(redlock__endpoint_parse("redis+sentinel://u:p@A/Locks/2?addr=[::1]:7&addr=c"
                                             "&sentinel_user=v&sentinel_password=@%26",
                                             &endpoint, &reason),
                     0);
    ck_assert_str_eq(endpoint.address, "a:26379/Locks/2");
    ck_assert_str_eq(endpoint.password, "p");
    ck_assert_str_eq(endpoint.sentinels->service, "Locks");
    ck_assert_str_eq(endpoint.sentinels->user, "v");
    ck_assert_str_eq(endpoint.sentinels->password, "@&");
    ck_assert_uint_eq(endpoint.sentinels->count, 3);
    assert_host(&endpoint.sentinels->hosts[1], "::1", 7);
    assert_host(&endpoint.sentinels->hosts[2], "c", 26379);
    redlock__endpoint_clear(&endpoint);
}
END_TEST

START_TEST(test_malformed_sentinel_uris)
{
    static const char *const cases[][2] = {
        {"redis+sentinel://a", "no service"},
        {"redis+sentinel://a/s&sentinel_password=p", "must start with"},
        {"redis+sentinel://a:1?sentinel_password=se@cret/s", "no service"},
        {"redis+sentinel://u:p?q@a/s", "question mark"},
        {"redis+sentinel://a/?addr=b", "no service"},
        {"redis+sentinel:///s", "no host"},
        {"redis+sentinel://:p/q@a/s", "contains a slash"},
        {"redis+sentinel://a/s/x", "database"},
        {"redis+sentinel://a/s?addr=", "only host:port"},
        {"redis+sentinel://a/s?addr=b:0", "port"},
        {"redis+sentinel://a/s?proxy=1", "unknown"},
        {"redis+sentinel://a/s?sentinel_password=p&sentinel_password=q", "repeated"},
        {"redis+sentinel://a/s?addr=b&addr=c&addr=d&addr=e&addr=f&addr=g&addr=h", "at most 7"}};
    struct redlock__endpoint endpoint;
    const char *reason;

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        ck_assert_int_eq(redlock__endpoint_parse(cases[i][0], &endpoint, &reason),
                         REDLOCK_ERR_ARGUMENT);
        ck_assert_msg(strstr(reason, cases[i][1]) != NULL, "%s: %s", cases[i][0], reason);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("topology");
    TCase *tcase = test_add_case(suite, "topology", NULL, NULL);

    tcase_add_test(tcase, test_slots_match_the_server);
    tcase_add_test(tcase, test_every_slot_has_a_tag);
    tcase_add_test(tcase, test_wake_key_is_in_the_slot_of_its_lock);
    tcase_add_test(tcase, test_redirections);
    tcase_add_test(tcase, test_cluster_nodes);
    tcase_add_test(tcase, test_map_with_too_many_members_or_slots_is_an_error);
    tcase_add_test(tcase, test_list_of_services_is_truncated);
    tcase_add_test(tcase, test_sentinel_uri);
    tcase_add_test(tcase, test_malformed_sentinel_uris);
    return test_run_suite(suite);
}
