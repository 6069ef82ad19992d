/*
 * Tests the exact encoding of each request and the vote that each reply produces.
 */
#include "proto/command.h"

#include <check.h>
#include <hiredis/hiredis.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#include "proto/topology.h"
#include "support.h"

static struct redlock__bytes request;

static void assert_wire(struct redlock__bytes *bytes, const char *expected, size_t len)
{
    ck_assert_uint_eq(bytes->len, len);
    ck_assert_mem_eq(bytes->data, expected, len);
    redlock__bytes_free(bytes);
    ck_assert_uint_eq(bytes->len, 0);
}

/* ---- requests ----------------------------------------------------------- */

/* Every request for the arguments below. The scripts depend on their order. */
static const struct redlock__args arguments = {
    .key = "k", .key_len = 1, .value = "v", .texts = {"a", "b"}, .numbers = {7, 8, 9, 10}};
static const struct {
    const char *words, *script;
} request_cases[REDLOCK__COMMANDS] = {
    [REDLOCK__CMD_AUTH] = {"AUTH a b", NULL},
    [REDLOCK__CMD_SELECT] = {"SELECT 7", NULL},
    [REDLOCK__CMD_SETNAME] = {"CLIENT SETNAME a", NULL},
    [REDLOCK__CMD_SET] = {"SET k v NX PX 7", NULL},
    [REDLOCK__CMD_FENCE_ACQUIRE] = {"EVAL %s 2 k libredlock:token:{000627} v 7 8 9 10",
                                    redlock__fence_acquire_script},
    [REDLOCK__CMD_FENCE_COMMIT] = {"EVAL %s 2 k libredlock:token:{000627} v 7",
                                   redlock__fence_commit_script},
    [REDLOCK__CMD_EXTEND] = {"EVAL %s 1 k v 7", redlock__extend_script},
    [REDLOCK__CMD_RELEASE] = {"EVAL %s 1 k v", redlock__release_script},
    [REDLOCK__CMD_EXTEND_NATIVE] = {"SET k v IFEQ v GET PX 7", NULL},
    [REDLOCK__CMD_RELEASE_WAKE] = {"EVAL %s 1 k v {k} 7 8", redlock__release_wake_script},
    [REDLOCK__CMD_DELIFEQ] = {"DELIFEQ k v", NULL},
    [REDLOCK__CMD_DELEX] = {"DELEX k IFEQ v", NULL},
    [REDLOCK__CMD_HOLD] = {"EVAL %s 1 k v a 7", redlock__release_hold_script},
    [REDLOCK__CMD_HOLD_NATIVE] = {"SET k a IFEQ v PX 7", NULL},
    [REDLOCK__CMD_CHECK_OWNER] = {"GET k", NULL},
    [REDLOCK__CMD_WAIT_REPLICAS] = {"WAIT 7 8", NULL},
    [REDLOCK__CMD_GET] = {"GET k", NULL},
    [REDLOCK__CMD_PTTL] = {"PTTL k", NULL},
    [REDLOCK__CMD_SCAN] = {"EVAL %s 0 a k 7 8", redlock__scan_script},
    [REDLOCK__CMD_PROBE] = {"PTTL k", NULL},
    [REDLOCK__CMD_PROBE_TURN] = {"PTTL libredlock:turn:{k}", NULL},
    [REDLOCK__CMD_PROBE_PERMITS] = {"MGET k", NULL},
    [REDLOCK__CMD_PROBE_PERMIT_TURNS] = {"MGET libredlock:turn:{k}", NULL},
    [REDLOCK__CMD_PROBE_WAKEUP] = {"PTTL libredlock:wake:{k}", NULL},
    [REDLOCK__CMD_SET_WAITING] = {"SET libredlock:waiting:{k} 1 PX 7", NULL},
    [REDLOCK__CMD_WAKE_POP] = {"BLPOP libredlock:wake:{k} 0", NULL},
    [REDLOCK__CMD_WAKE_PUSH] = {"LPUSH libredlock:wake:{k} 7", NULL},
    [REDLOCK__CMD_WAKE_EXPIRE] = {"PEXPIRE libredlock:wake:{k} 7", NULL},
    [REDLOCK__CMD_SENTINEL_EPOCH] = {"SENTINEL MASTER a", NULL},
    [REDLOCK__CMD_SENTINEL_ADDRESS] = {"SENTINEL GET-MASTER-ADDR-BY-NAME a", NULL},
    [REDLOCK__CMD_SENTINEL_SERVICES] = {"INFO sentinel", NULL},
    [REDLOCK__CMD_CLUSTER_NODES] = {"CLUSTER NODES", NULL},
    [REDLOCK__CMD_ASKING] = {"ASKING", NULL},
    [REDLOCK__CMD_INFO_SERVER] = {"INFO server", NULL},
    [REDLOCK__CMD_INFO_REPLICATION] = {"INFO replication", NULL},
    [REDLOCK__CMD_INFO_MEMORY] = {"INFO memory", NULL},
    [REDLOCK__CMD_SETTINGS] = {"CONFIG GET *append*", NULL},
    [REDLOCK__CMD_READ_KEY] = {"GET libredlock:unused", NULL},
    [REDLOCK__CMD_TIME] = {"TIME", NULL},
    [REDLOCK__CMD_READ_MARKER] = {"EVAL %s 1 libredlock:marker", redlock__marker_script},
    [REDLOCK__CMD_WRITE_MARKER] = {"EVAL %s 1 libredlock:marker a b", redlock__marker_script},
};

/* Check the encoding of `command` against a format for redisFormatCommand(). */
static void assert_request(enum redlock__command command, const struct redlock__args *args,
                           const char *format, ...)
{
    va_list list;
    char *expected;
    int len;

    ck_assert_ptr_nonnull(format);
    va_start(list, format);
    len = redisvFormatCommand(&expected, format, list);
    va_end(list);
    ck_assert_int_gt(len, 0);
    assert_wire(redlock__encode(&request, command, args), expected, (size_t)len);
    redisFreeCommand(expected);
}

START_TEST(test_request_has_its_arguments_in_order)
{
    assert_request((enum redlock__command)_i, &arguments, request_cases[_i].words,
                   request_cases[_i].script);
}
END_TEST

START_TEST(test_only_null_texts_and_negative_numbers_are_omitted)
{
    struct redlock__args args = {.texts = {NULL, "b"}};

    assert_request(REDLOCK__CMD_AUTH, &args, "AUTH b");
    args.texts[0] = "";
    assert_request(REDLOCK__CMD_WRITE_MARKER, &args, "EVAL %s 1 libredlock:marker %s b",
                   redlock__marker_script, "");
    assert_request(REDLOCK__CMD_SELECT, &args, "SELECT 0");
    args.numbers[0] = -1;
    assert_request(REDLOCK__CMD_SELECT, &args, "SELECT");
}
END_TEST

START_TEST(test_queue_key_of_a_name_with_a_stray_brace_has_an_octal_tag)
{
    struct redlock__args args = {.key = "a}b", .key_len = 3, .numbers = {7}};
    char tag[REDLOCK__SLOT_TAG_LEN], key[64];

    redlock__slot_tag(redlock__key_slot("a}b", 3), tag);
    (void)snprintf(key, sizeof key, "libredlock:wake:{%s}a}b", tag);
    assert_request(REDLOCK__CMD_WAKE_EXPIRE, &args, "PEXPIRE %s 7", key);
}
END_TEST

START_TEST(test_keys_may_hold_any_byte)
{
    static const char expected[] = "*2\r\n$3\r\nGET\r\n$7\r\na\0\r\n\xff%s\r\n";
    struct redlock__args args = {.key = "a\0\r\n\xff%s", .key_len = 7};

    assert_wire(redlock__encode(&request, REDLOCK__CMD_GET, &args), expected, sizeof expected - 1);
}
END_TEST

START_TEST(test_longest_key_is_sent_whole_and_embedded_whole)
{
    static const char key[REDLOCK_MAX_KEY_LEN] = "a\0\r\n{*";
    struct redlock__args args = {.key = key, .key_len = sizeof key, .value = "v"};

    assert_request(REDLOCK__CMD_RELEASE_WAKE, &args, "EVAL %s 1 %b v {%b} 0 0",
                   redlock__release_wake_script, key, sizeof key, key, sizeof key);
}
END_TEST

START_TEST(test_long_texts_and_numbers_are_not_truncated)
{
    static char password[123456];
    struct redlock__args args = {.texts = {password}, .numbers = {31536000000, INT64_MAX}};

    memset(password, 'p', sizeof password - 1);
    assert_request(REDLOCK__CMD_AUTH, &args, "AUTH %s", password);
    assert_request(REDLOCK__CMD_WAIT_REPLICAS, &args, "WAIT 31536000000 9223372036854775807");
}
END_TEST

START_TEST(test_extend_and_release_scripts_never_call_set)
{
    ck_assert_ptr_null(strstr(redlock__extend_script, "SET"));
    ck_assert_ptr_null(strstr(redlock__release_script, "SET"));
    ck_assert_ptr_null(strstr(redlock__release_wake_script, "'SET', KEYS"));
}
END_TEST

START_TEST(test_embedding_strips_comments_and_indentation)
{
    ck_assert_str_eq(redlock__release_script,
                     "local owner = redis.call('GET', KEYS[1]) "
                     "if owner == ARGV[1] then return redis.call('DEL', KEYS[1]) end "
                     "return owner and -1 or 0");
    ck_assert_ptr_nonnull(
        strstr(redlock__release_wake_script, "end local try = redis.pcall local"));
}
END_TEST

/* The simulator models these scripts in tests/sim/simulator. Change both together. */
START_TEST(test_scripts_match_the_simulated_versions)
{
    ck_assert_str_eq(redlock__marker_script,
                     "local time = redis.call('TIME') "
                     "local now = string.format('%.0f', time[1] * 1000000 + time[2]) "
                     "local marker = redis.call('GET', KEYS[1]) or '' "
                     "if marker == ARGV[1] then "
                     "marker = ARGV[2] .. now redis.call('SET', KEYS[1], marker) end "
                     "return {marker, now}");
}
END_TEST

START_TEST(test_fencing_scripts_use_only_permitted_commands)
{
    static const char *const scripts[] = {redlock__fence_acquire_script,
                                          redlock__fence_commit_script};

    for (size_t i = 0; i < 2; i++) {
        ck_assert_ptr_nonnull(strstr(scripts[i], "call("));
        for (const char *at = scripts[i]; (at = strstr(at, "call(")) != NULL; at++)
            ck_assert_msg(strncmp(at, "call('GET'", 10) == 0 ||
                              strncmp(at, "call('SET'", 10) == 0 ||
                              strncmp(at, "call('TIME'", 11) == 0,
                          "%.20s", at);
    }
}
END_TEST

START_TEST(test_empty_request_can_be_freed)
{
    struct redlock__bytes bytes = {.len = 0};
    redlock__bytes_free(&bytes);
}
END_TEST

/* ---- replies ------------------------------------------------------------ */

static struct redlock__reply decode(enum redlock__command command, const char *wire)
{
    struct redlock__reply decoded;
    redisReader *reader = redisReaderCreate();
    void *reply = NULL;
    ck_assert_int_eq(redisReaderFeed(reader, wire, strlen(wire)), REDIS_OK);
    ck_assert_int_eq(redisReaderGetReply(reader, &reply), REDIS_OK);
    ck_assert_ptr_nonnull(reply);
    memset(&decoded, 1, sizeof decoded); /* exposes a field that is not set */
    redlock__decode_reply(command, reply, &decoded);
    freeReplyObject(reply);
    redisReaderFree(reader);
    return decoded;
}

static const struct {
    enum redlock__command command;
    const char *wire;
    redlock_vote vote;
    int64_t value;
    const char *text;
} reply_cases[] = {
    {REDLOCK__CMD_SET, "+OK\r\n", REDLOCK_VOTE_OURS, 0, ""},
    {REDLOCK__CMD_SET, "$-1\r\n", REDLOCK_VOTE_OTHER_OWNER, 0, ""},
    {REDLOCK__CMD_SET, ":1\r\n", REDLOCK_VOTE_ERROR, 0, "unexpected reply integer 1"},
    {REDLOCK__CMD_SET, "+QUEUED\r\n", REDLOCK_VOTE_ERROR, 0, "unexpected reply status QUEUED"},
    {REDLOCK__CMD_SET, "+OKAY\r\n", REDLOCK_VOTE_ERROR, 0, "unexpected reply status OKAY"},
    {REDLOCK__CMD_SET, "+\r\n", REDLOCK_VOTE_ERROR, 0, "unexpected reply status "},
    {REDLOCK__CMD_SET, "$2\r\nOK\r\n", REDLOCK_VOTE_ERROR, 0, "unexpected reply type string"},
    {REDLOCK__CMD_SET, "*1\r\n+OK\r\n", REDLOCK_VOTE_ERROR, 0, "unexpected reply type array"},
    {REDLOCK__CMD_EXTEND, ":1\r\n", REDLOCK_VOTE_OURS, 1, ""},
    {REDLOCK__CMD_EXTEND, ":0\r\n", REDLOCK_VOTE_FREE, 0, ""},
    {REDLOCK__CMD_EXTEND, ":-1\r\n", REDLOCK_VOTE_OTHER_OWNER, -1, ""},
    {REDLOCK__CMD_EXTEND, ":2\r\n", REDLOCK_VOTE_ERROR, 0, "unexpected reply integer 2"},
    {REDLOCK__CMD_EXTEND, "$-1\r\n", REDLOCK_VOTE_ERROR, 0, "unexpected reply type nil"},
    {REDLOCK__CMD_EXTEND, "+OK\r\n", REDLOCK_VOTE_ERROR, 0, "unexpected reply status OK"},
    {REDLOCK__CMD_RELEASE, ":1\r\n", REDLOCK_VOTE_OURS, 0, ""},
    {REDLOCK__CMD_RELEASE, ":0\r\n", REDLOCK_VOTE_FREE, 0, ""},
    {REDLOCK__CMD_RELEASE, ":-1\r\n", REDLOCK_VOTE_OTHER_OWNER, 0, ""},
    {REDLOCK__CMD_RELEASE, ":4\r\n", REDLOCK_VOTE_OURS, 0, ""},
    {REDLOCK__CMD_RELEASE, ":3\r\n", REDLOCK_VOTE_FREE, 0, ""},
    {REDLOCK__CMD_RELEASE, ":2\r\n", REDLOCK_VOTE_OTHER_OWNER, 0, ""},
    {REDLOCK__CMD_RELEASE, ":8\r\n", REDLOCK_VOTE_ERROR, 0, "unexpected reply integer 8"},
    {REDLOCK__CMD_RELEASE, ":-2\r\n", REDLOCK_VOTE_ERROR, 0, "unexpected reply integer -2"},
    {REDLOCK__CMD_SET_WAITING, "+OK\r\n", REDLOCK_VOTE_OURS, 0, ""},
    {REDLOCK__CMD_SET_WAITING, "$-1\r\n", REDLOCK_VOTE_ERROR, 0, "unexpected reply type nil"},
    {REDLOCK__CMD_WAKE_POP, "*2\r\n$1\r\nw\r\n$3\r\n256\r\n", REDLOCK_VOTE_OURS, 256, ""},
    {REDLOCK__CMD_WAKE_POP, "*2\r\n$1\r\nw\r\n$3\r\n257\r\n", REDLOCK_VOTE_OURS, 1, ""},
    {REDLOCK__CMD_WAKE_POP, "*2\r\n$1\r\nw\r\n$1\r\nx\r\n", REDLOCK_VOTE_OURS, 1, ""},
    {REDLOCK__CMD_WAKE_POP, "*-1\r\n", REDLOCK_VOTE_FREE, 0, ""},
    {REDLOCK__CMD_WAKE_POP, "-NOPERM no\r\n", REDLOCK_VOTE_ERROR, 0, "NOPERM no"},
    {REDLOCK__CMD_WAKE_PUSH, ":1\r\n", REDLOCK_VOTE_OURS, 1, ""},
    {REDLOCK__CMD_WAKE_PUSH, "+OK\r\n", REDLOCK_VOTE_ERROR, 0, "unexpected reply status OK"},
    {REDLOCK__CMD_WAKE_EXPIRE, ":0\r\n", REDLOCK_VOTE_OURS, 0, ""},
    {REDLOCK__CMD_WAKE_EXPIRE, ":1\r\n", REDLOCK_VOTE_OURS, 1, ""},
    {REDLOCK__CMD_RELEASE, "*-1\r\n", REDLOCK_VOTE_ERROR, 0, "unexpected reply type nil"},
    {REDLOCK__CMD_FENCE_ACQUIRE, "$-1\r\n", REDLOCK_VOTE_OTHER_OWNER, 0, ""},
    {REDLOCK__CMD_FENCE_ACQUIRE, ":1\r\n", REDLOCK_VOTE_ERROR, 0, "unexpected reply integer 1"},
    {REDLOCK__CMD_FENCE_ACQUIRE, "$1\r\n7\r\n", REDLOCK_VOTE_ERROR, 0,
     "unexpected reply type string"},
    {REDLOCK__CMD_FENCE_ACQUIRE, "+OK\r\n", REDLOCK_VOTE_ERROR, 0, "unexpected reply status OK"},
    {REDLOCK__CMD_FENCE_COMMIT, ":1\r\n", REDLOCK_VOTE_OURS, 1, ""},
    {REDLOCK__CMD_FENCE_COMMIT, ":0\r\n", REDLOCK_VOTE_FREE, 0, ""},
    {REDLOCK__CMD_FENCE_COMMIT, ":-1\r\n", REDLOCK_VOTE_OTHER_OWNER, -1, ""},
    {REDLOCK__CMD_FENCE_COMMIT, ":2\r\n", REDLOCK_VOTE_ERROR, 0, "unexpected reply integer 2"},
    {REDLOCK__CMD_PTTL, ":1500\r\n", REDLOCK_VOTE_OTHER_OWNER, 1500, ""},
    {REDLOCK__CMD_PTTL, ":0\r\n", REDLOCK_VOTE_OTHER_OWNER, 0, ""},
    {REDLOCK__CMD_PTTL, ":-1\r\n", REDLOCK_VOTE_OTHER_OWNER, -1, ""},
    {REDLOCK__CMD_PTTL, ":-2\r\n", REDLOCK_VOTE_FREE, -2, ""},
    {REDLOCK__CMD_PTTL, "+OK\r\n", REDLOCK_VOTE_ERROR, 0, "unexpected reply status OK"},
    {REDLOCK__CMD_GET, "$-1\r\n", REDLOCK_VOTE_FREE, 0, ""},
    {REDLOCK__CMD_GET, "$5\r\nowner\r\n", REDLOCK_VOTE_OTHER_OWNER, 0, "owner"},
    {REDLOCK__CMD_GET, "$0\r\n\r\n", REDLOCK_VOTE_OTHER_OWNER, 0, ""},
    {REDLOCK__CMD_GET, "$3\r\n\t\r\n\r\n", REDLOCK_VOTE_OTHER_OWNER, 0, "#160063188e758533 ???"},
    {REDLOCK__CMD_GET, ":3\r\n", REDLOCK_VOTE_ERROR, 0, "unexpected reply integer 3"},
    {REDLOCK__CMD_EXTEND_NATIVE, "$-1\r\n", REDLOCK_VOTE_FREE, 0, ""},
    {REDLOCK__CMD_EXTEND_NATIVE, "$5\r\nowner\r\n", REDLOCK_VOTE_OTHER_OWNER, 0, "owner"},
    {REDLOCK__CMD_EXTEND_NATIVE, "+OK\r\n", REDLOCK_VOTE_ERROR, 0, "unexpected reply status OK"},
    {REDLOCK__CMD_EXTEND_NATIVE, ":1\r\n", REDLOCK_VOTE_ERROR, 0, "unexpected reply integer 1"},
    {REDLOCK__CMD_DELIFEQ, ":1\r\n", REDLOCK_VOTE_OURS, 1, ""},
    {REDLOCK__CMD_DELIFEQ, ":0\r\n", REDLOCK_VOTE_FREE, 0, ""},
    {REDLOCK__CMD_DELEX, ":-1\r\n", REDLOCK_VOTE_ERROR, 0, "unexpected reply integer -1"},
    {REDLOCK__CMD_DELEX, ":2\r\n", REDLOCK_VOTE_ERROR, 0, "unexpected reply integer 2"},
    {REDLOCK__CMD_CHECK_OWNER, "$-1\r\n", REDLOCK_VOTE_FREE, 0, ""},
    {REDLOCK__CMD_CHECK_OWNER, "$5\r\nowner\r\n", REDLOCK_VOTE_OTHER_OWNER, 0, "owner"},
    {REDLOCK__CMD_CHECK_OWNER, ":0\r\n", REDLOCK_VOTE_ERROR, 0, "unexpected reply integer 0"},
    {REDLOCK__CMD_AUTH, "+OK\r\n", REDLOCK_VOTE_OURS, 0, ""},
    {REDLOCK__CMD_AUTH, "-WRONGPASS invalid\r\n", REDLOCK_VOTE_ERROR, 0,
     "WRONGPASS the user name or password is wrong, or the user is disabled"},
    {REDLOCK__CMD_AUTH, ":1\r\n", REDLOCK_VOTE_ERROR, 0, "unexpected reply to AUTH"},
    {REDLOCK__CMD_SELECT, "+OK\r\n", REDLOCK_VOTE_OURS, 0, ""},
    {REDLOCK__CMD_SELECT, "-ERR DB index is out of range\r\n", REDLOCK_VOTE_ERROR, 0,
     "ERR DB index is out of range"},
    {REDLOCK__CMD_SETNAME, "+OK\r\n", REDLOCK_VOTE_OURS, 0, ""},
    {REDLOCK__CMD_SETNAME, "-NOPERM no client rights\r\n", REDLOCK_VOTE_OURS, 0, ""},
    {REDLOCK__CMD_SETNAME, "-ERR unknown command\r\n", REDLOCK_VOTE_OURS, 0, ""},
    {REDLOCK__CMD_SETNAME, ":1\r\n", REDLOCK_VOTE_OURS, 1, ""},
    {REDLOCK__CMD_SETNAME, "-NOAUTH Authentication required.\r\n", REDLOCK_VOTE_ERROR, 0,
     "NOAUTH Authentication required."},
    {REDLOCK__CMD_SETNAME, "-LOADING Redis is loading\r\n", REDLOCK_VOTE_ERROR, 0,
     "LOADING Redis is loading"},
    {REDLOCK__CMD_SETNAME, "-DENIED protected mode\r\n", REDLOCK_VOTE_ERROR, 0,
     "DENIED protected mode"},
    {REDLOCK__CMD_SETNAME, "-ERR max number of clients reached\r\n", REDLOCK_VOTE_ERROR, 0,
     "ERR max number of clients reached"},
};

START_TEST(test_replies_decode_to_the_expected_votes)
{
    struct redlock__reply decoded = decode(reply_cases[_i].command, reply_cases[_i].wire);
    ck_assert_int_eq(decoded.vote, reply_cases[_i].vote);
    ck_assert_int_eq(decoded.value, reply_cases[_i].value);
    ck_assert_str_eq(decoded.text, reply_cases[_i].text);
}
END_TEST

START_TEST(test_proposal_is_a_token_above_the_previous_counter)
{
    static const struct {
        const char *wire;
        struct redlock__proposal expected; /* zero if the reply is an error */
    } cases[] = {
        {"*2\r\n:1\r\n:0\r\n", {1, 0}},
        {"*2\r\n:8\r\n:7\r\n", {8, 7}},
        {"*2\r\n:4503599627370496\r\n:1767225600000000\r\n", {INT64_C(1) << 52, 1767225600000000}},
        {"*2\r\n:0\r\n:0\r\n", {0, 0}},
        {"*2\r\n:7\r\n:7\r\n", {0, 0}},
        {"*2\r\n:7\r\n:8\r\n", {0, 0}},
        {"*2\r\n:7\r\n:-1\r\n", {0, 0}},
        {"*2\r\n$1\r\n8\r\n:7\r\n", {0, 0}},
        {"*2\r\n:8\r\n$1\r\n7\r\n", {0, 0}},
        {"*2\r\n:8\r\n$-1\r\n", {0, 0}},
        {"*0\r\n", {0, 0}},
        {"*1\r\n:8\r\n", {0, 0}},
        {"*3\r\n:8\r\n:7\r\n:6\r\n", {0, 0}},
    };

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct redlock__reply decoded = decode(REDLOCK__CMD_FENCE_ACQUIRE, cases[i].wire);
        redlock_vote vote = cases[i].expected.token != 0 ? REDLOCK_VOTE_OURS : REDLOCK_VOTE_ERROR;

        ck_assert_msg(decoded.vote == vote, "%s", cases[i].wire);
        ck_assert_int_eq(decoded.proposal.token, cases[i].expected.token);
        ck_assert_int_eq(decoded.proposal.previous, cases[i].expected.previous);
    }
}
END_TEST

START_TEST(test_only_release_scripts_report_wake_ups)
{
    static const struct {
        enum redlock__command command;
        const char *wire;
        enum redlock__wakeup wakeup;
    } cases[] = {
        {REDLOCK__CMD_RELEASE, ":1\r\n", REDLOCK__WAKEUP_NONE},
        {REDLOCK__CMD_RELEASE, ":0\r\n", REDLOCK__WAKEUP_NONE},
        {REDLOCK__CMD_RELEASE, ":-1\r\n", REDLOCK__WAKEUP_NONE},
        {REDLOCK__CMD_RELEASE, ":2\r\n", REDLOCK__WAKEUP_PUSHED},
        {REDLOCK__CMD_RELEASE, ":3\r\n", REDLOCK__WAKEUP_PUSHED},
        {REDLOCK__CMD_RELEASE, ":4\r\n", REDLOCK__WAKEUP_PUSHED},
        {REDLOCK__CMD_RELEASE, ":5\r\n", REDLOCK__WAKEUP_FAILED},
        {REDLOCK__CMD_RELEASE, ":7\r\n", REDLOCK__WAKEUP_FAILED},
        {REDLOCK__CMD_RELEASE, "-NOPERM no right\r\n", REDLOCK__WAKEUP_NONE},
        {REDLOCK__CMD_DELEX, ":1\r\n", REDLOCK__WAKEUP_NONE},
        {REDLOCK__CMD_DELIFEQ, ":0\r\n", REDLOCK__WAKEUP_NONE},
        {REDLOCK__CMD_CHECK_OWNER, "$-1\r\n", REDLOCK__WAKEUP_NONE},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++)
        ck_assert_int_eq(decode(cases[i].command, cases[i].wire).wakeup, cases[i].wakeup);
}
END_TEST

/* server_info.c parses these replies. They are errors here only if they fail the handshake. */
START_TEST(test_info_queries_fail_only_on_fatal_errors)
{
    static const char *const tolerated[] = {"$3\r\nany\r\n",
                                            "$-1\r\n",
                                            ":1\r\n",
                                            "+OK\r\n",
                                            "*1\r\n$1\r\nx\r\n",
                                            "*0\r\n",
                                            "-NOPERM no right\r\n",
                                            "-ERR unknown command\r\n"};
    static const char *const fatal[] = {"NOAUTH Authentication required.",
                                        "BUSY a script",
                                        "OOM no memory",
                                        "LOADING Redis is loading",
                                        "DENIED protected mode",
                                        "ERR max number of clients reached"};
    for (int c = REDLOCK__CMD_INFO_SERVER; c < REDLOCK__COMMANDS; c++) {
        for (size_t i = 0; i < sizeof(tolerated) / sizeof(tolerated[0]); i++) {
            struct redlock__reply decoded = decode((enum redlock__command)c, tolerated[i]);
            ck_assert_int_eq(decoded.vote, REDLOCK_VOTE_OURS);
            ck_assert_str_eq(decoded.text, "");
        }
        for (size_t i = 0; i < sizeof(fatal) / sizeof(fatal[0]); i++) {
            char wire[256];
            snprintf(wire, sizeof(wire), "-%s\r\n", fatal[i]);
            struct redlock__reply decoded = decode((enum redlock__command)c, wire);
            ck_assert_int_eq(decoded.vote, REDLOCK_VOTE_ERROR);
            ck_assert_str_eq(decoded.text, fatal[i]);
        }
    }
}
END_TEST

static const char *const errors[] = {
    "MISCONF Redis is configured to save RDB snapshots",
    "OOM command not allowed when used memory > 'maxmemory'.",
    "LOADING Redis is loading the dataset in memory",
    "BUSY Redis is busy running a script.",
    "READONLY You can't write against a read only replica.",
    "NOAUTH Authentication required.",
    "NOPERM this user has no permissions to run the 'eval' command",
    "WRONGTYPE Operation against a key holding the wrong kind of value",
    "MOVED 3999 127.0.0.1:6381",
    "ERR max number of clients reached",
};

START_TEST(test_error_keeps_its_text_and_is_never_a_vote)
{
    static const enum redlock__command commands[] = {
        REDLOCK__CMD_SET, REDLOCK__CMD_EXTEND,        REDLOCK__CMD_RELEASE,     REDLOCK__CMD_PTTL,
        REDLOCK__CMD_GET, REDLOCK__CMD_FENCE_ACQUIRE, REDLOCK__CMD_FENCE_COMMIT};
    char wire[256];
    snprintf(wire, sizeof(wire), "-%s\r\n", errors[_i]);
    for (size_t c = 0; c < sizeof(commands) / sizeof(commands[0]); c++) {
        struct redlock__reply decoded = decode(commands[c], wire);
        ck_assert_int_eq(decoded.vote, REDLOCK_VOTE_ERROR);
        ck_assert_str_eq(decoded.text, errors[_i]);
        ck_assert_int_eq(decoded.value, 0);
    }
}
END_TEST

START_TEST(test_errors_are_classified)
{
    static const struct {
        const char *text;
        redlock_refusal refusal;
    } cases[] = {
        {"NOPERM this user has no permissions to run the 'eval' command",
         REDLOCK_REFUSAL_DENIED_COMMAND},
        {"NOPERM User u has no permissions to run the 'delex' command",
         REDLOCK_REFUSAL_DENIED_COMMAND},
        {"ERR The user executing the script can't run this command or subcommand script: f",
         REDLOCK_REFUSAL_DENIED_COMMAND},
        {"ERR ACL failure in script: User u has no permissions to run the 'del' command script: f",
         REDLOCK_REFUSAL_DENIED_COMMAND},
        {"NOPERM No permissions to access a key", REDLOCK_REFUSAL_DENIED_KEY},
        {"ERR ACL failure in script: No permissions to access a key script: f",
         REDLOCK_REFUSAL_DENIED_KEY},
        {"NOPERM this user has no permissions to access one of the keys used as arguments",
         REDLOCK_REFUSAL_DENIED_KEY},
        {"ERR unknown command 'DELIFEQ', with args beginning with: 'k: WRONGTYPE ' 't' ",
         REDLOCK_REFUSAL_UNKNOWN_COMMAND},
        {"ERR syntax error", REDLOCK_REFUSAL_UNKNOWN_COMMAND},
        {"NOAUTH Authentication required.", REDLOCK_REFUSAL_NEEDS_PASSWORD},
        {"WRONGPASS invalid username-password pair", REDLOCK_REFUSAL_WRONG_PASSWORD},
        {"ERR invalid password", REDLOCK_REFUSAL_WRONG_PASSWORD},
        {"ERR AUTH <password> called without any password configured",
         REDLOCK_REFUSAL_UNWANTED_PASSWORD},
        {"ERR Client sent AUTH, but no password is set", REDLOCK_REFUSAL_UNWANTED_PASSWORD},
        {"ERR DB index is out of range", REDLOCK_REFUSAL_NO_DATABASE},
        {"ERR SELECT is not allowed in cluster mode", REDLOCK_REFUSAL_NO_DATABASE},
        {"WRONGTYPE Operation against a key", REDLOCK_REFUSAL_WRONG_TYPE},
        {"ERR Error running script (call to f_1): @user_script:1: WRONGTYPE Operation",
         REDLOCK_REFUSAL_WRONG_TYPE},
        {"DENIED protected mode", REDLOCK_REFUSAL_PROTECTED_MODE},
        {"ERR max number of clients reached", REDLOCK_REFUSAL_MAX_CLIENTS},
        {"BUSY a script", REDLOCK_REFUSAL_BUSY},
        {"BUSYKEY exists", REDLOCK_REFUSAL_OTHER},
        {"LOADING the dataset", REDLOCK_REFUSAL_LOADING},
        {"MISCONF disk", REDLOCK_REFUSAL_CANNOT_PERSIST},
        {"OOM no memory", REDLOCK_REFUSAL_OUT_OF_MEMORY},
        {"NOREPLICAS too few", REDLOCK_REFUSAL_NO_REPLICAS},
        {"READONLY replica", REDLOCK_REFUSAL_REPLICA},
        {"MASTERDOWN link", REDLOCK_REFUSAL_REPLICA},
        {"ERR Error running script (call to f_1): @user_script:1: -READONLY replica",
         REDLOCK_REFUSAL_REPLICA},
        {"MOVED 1 a:1", REDLOCK_REFUSAL_MOVED},
        {"ASK 1 a:1", REDLOCK_REFUSAL_ASK},
        {"ASKING 1 a:1", REDLOCK_REFUSAL_OTHER},
        {"CLUSTERDOWN down", REDLOCK_REFUSAL_CLUSTER_DOWN},
        {"CLOCKSKEW the node is 400.000 s behind", REDLOCK_REFUSAL_CLOCK_SKEW},
        {"BADCOUNTER libredlock:token:{000000} is x", REDLOCK_REFUSAL_BAD_COUNTER},
        {"", REDLOCK_REFUSAL_OTHER},
    };

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        char wire[256];

        snprintf(wire, sizeof wire, "-%s\r\n", cases[i].text);
        ck_assert_msg(decode(REDLOCK__CMD_SET, wire).refusal == cases[i].refusal, "%s", wire);
    }
    /* A key's value is not an error, whatever it says. */
    ck_assert_int_eq(decode(REDLOCK__CMD_GET, "$7\r\nNOPERM \r\n").refusal, REDLOCK_REFUSAL_NONE);
}
END_TEST

START_TEST(test_long_error_is_truncated)
{
    char wire[4096];
    memset(wire, 'x', sizeof(wire));
    wire[0] = '-';
    memcpy(wire + sizeof(wire) - 3, "\r\n", 3);
    struct redlock__reply decoded = decode(REDLOCK__CMD_SET, wire);
    ck_assert_int_eq(decoded.vote, REDLOCK_VOTE_ERROR);
    ck_assert_uint_eq(strlen(decoded.text), REDLOCK_TEXT_LEN - 1);

    wire[0] = '+';
    decoded = decode(REDLOCK__CMD_SET, wire);
    ck_assert_int_eq(decoded.vote, REDLOCK_VOTE_ERROR);
    ck_assert_uint_lt(strlen(decoded.text), REDLOCK_TEXT_LEN);

    decoded =
        decode(REDLOCK__CMD_SET, "-ERR unknown command `SET`, with args beginning with: `k`, \r\n");
    ck_assert_str_eq(decoded.text, "ERR unknown command `SET`");
}
END_TEST

START_TEST(test_binary_error_is_made_printable)
{
    ck_assert_str_eq(decode(REDLOCK__CMD_SET, "-ERR \x01\x7f\xc3\xbc\t.\r\n").text, "ERR ?????.");
    ck_assert_str_eq(decode(REDLOCK__CMD_SET, "-\r\n").text, "empty error reply");
}
END_TEST

START_TEST(test_empty_replies_are_decoded_safely)
{
    struct redlock__reply decoded;
    for (int command = REDLOCK__CMD_AUTH; command < REDLOCK__COMMANDS; command++) {
        redlock__decode_reply((enum redlock__command)command, NULL, &decoded);
        ck_assert_int_eq(decoded.vote, REDLOCK_VOTE_ERROR);
        ck_assert_str_eq(decoded.text, "no reply");
        for (int type = -1; type <= 20; type++) {
            redisReply reply = {.type = type};
            redlock__decode_reply((enum redlock__command)command, &reply, &decoded);
            ck_assert(decoded.vote == REDLOCK_VOTE_ERROR ? decoded.text[0] != '\0'
                                                         : decoded.text[0] == '\0');
        }
    }
}
END_TEST

/* ---- texts -------------------------------------------------------------- */

START_TEST(test_printable_never_writes_past_its_buffer)
{
    char to[4] = {'#', '#', '#', '#'};
    redlock__copy_printable(to, 0, "abc", 3);
    ck_assert_int_eq(to[0], '#');
    redlock__copy_printable(to, 1, "abc", 3);
    ck_assert_str_eq(to, "");
    redlock__copy_printable(to, 3, "abc", 3);
    ck_assert_str_eq(to, "ab");
    ck_assert_int_eq(to[3], '#');
    redlock__copy_printable(to, sizeof(to), "a\0c", 3);
    ck_assert_str_eq(to, "a?c");
}
END_TEST

START_TEST(test_reply_to_auth_is_never_quoted)
{
    static const char *const replies[] = {"-ERR unknown command 'AUTH', with args: 'SECR\r\n",
                                          "-WRONGPASS \"\\x53ECRET\"\r\n",
                                          "-NOAUTH SECRET\r\n",
                                          "-ERR SECRET\r\n",
                                          "-SECRET\r\n",
                                          "-SECRET1 is wrong\r\n",
                                          "+SECRET\r\n",
                                          "$6\r\nSECRET\r\n",
                                          ":31337\r\n"};

    for (size_t i = 0; i < sizeof replies / sizeof replies[0]; i++) {
        struct redlock__reply decoded = decode(REDLOCK__CMD_AUTH, replies[i]);

        ck_assert_int_eq(decoded.vote, REDLOCK_VOTE_ERROR);
        ck_assert_str_ne(decoded.text, "");
        ck_assert_msg(!strstr(decoded.text, "ECR") && !strstr(decoded.text, "31337"), "%s",
                      decoded.text);
    }
}
END_TEST

static Suite *command_suite(void)
{
    Suite *suite = suite_create("command");
    TCase *requests = test_add_case(suite, "requests", NULL, NULL);
    TCase *replies = test_add_case(suite, "replies", NULL, NULL);
    tcase_add_loop_test(requests, test_request_has_its_arguments_in_order, 0, REDLOCK__COMMANDS);
    tcase_add_test(requests, test_only_null_texts_and_negative_numbers_are_omitted);
    tcase_add_test(requests, test_queue_key_of_a_name_with_a_stray_brace_has_an_octal_tag);
    tcase_add_test(requests, test_keys_may_hold_any_byte);
    tcase_add_test(requests, test_longest_key_is_sent_whole_and_embedded_whole);
    tcase_add_test(requests, test_long_texts_and_numbers_are_not_truncated);
    tcase_add_test(requests, test_extend_and_release_scripts_never_call_set);
    tcase_add_test(requests, test_scripts_match_the_simulated_versions);
    tcase_add_test(requests, test_embedding_strips_comments_and_indentation);
    tcase_add_test(requests, test_fencing_scripts_use_only_permitted_commands);
    tcase_add_test(requests, test_empty_request_can_be_freed);

    tcase_add_loop_test(replies, test_replies_decode_to_the_expected_votes, 0,
                        (int)(sizeof(reply_cases) / sizeof(reply_cases[0])));
    tcase_add_test(replies, test_proposal_is_a_token_above_the_previous_counter);
    tcase_add_test(replies, test_only_release_scripts_report_wake_ups);
    tcase_add_loop_test(replies, test_error_keeps_its_text_and_is_never_a_vote, 0,
                        (int)(sizeof(errors) / sizeof(errors[0])));
    tcase_add_test(replies, test_info_queries_fail_only_on_fatal_errors);
    tcase_add_test(replies, test_errors_are_classified);
    tcase_add_test(replies, test_long_error_is_truncated);
    tcase_add_test(replies, test_binary_error_is_made_printable);
    tcase_add_test(replies, test_empty_replies_are_decoded_safely);
    tcase_add_test(replies, test_printable_never_writes_past_its_buffer);
    tcase_add_test(replies, test_reply_to_auth_is_never_quoted);
    return suite;
}

int main(void)
{
    return test_run_suite(command_suite());
}
