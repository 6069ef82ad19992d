/*
 * Tests the exact encoding of each request and the vote that each reply produces.
 */
#include "proto/command.h"

#include <check.h>
#include <hiredis/hiredis.h>
#include <inttypes.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/marker.h"
#include "support.h"

enum {
    TIMEOUT_S = 20
};

#define VALUE "0123456789abcdef0123456789abcdef"
#define WIRE_VALUE "$32\r\n" VALUE "\r\n"

#define EPOCH "group=0000000000000001 n=1 quorum=1 marker=0000000000000001 base=40"

static struct redlock__bytes request;

static void assert_wire(struct redlock__bytes *bytes, const char *expected, size_t len)
{
    ck_assert_uint_eq(bytes->len, len);
    ck_assert_mem_eq(bytes->data, expected, len);
    redlock__bytes_free(bytes);
    ck_assert_uint_eq(bytes->len, 0);
}

/* Literals only: their size is the length, NUL bytes included. */
#define ASSERT_WIRE(bytes, expected) assert_wire(bytes, expected, sizeof(expected) - 1)

/* ---- requests ----------------------------------------------------------- */

START_TEST(test_acquire_is_set_nx_px)
{
    ASSERT_WIRE(
        redlock__encode(&request, REDLOCK__CMD_SET,
                        &(struct redlock__args){
                            .key = "job", .key_len = 3, .value = VALUE, .numbers = {10000}}),
        "*6\r\n$3\r\nSET\r\n$3\r\njob\r\n" WIRE_VALUE "$2\r\nNX\r\n$2\r\nPX\r\n"
        "$5\r\n10000\r\n");
}
END_TEST

START_TEST(test_keys_may_hold_any_byte)
{
    ASSERT_WIRE(redlock__encode(&request, REDLOCK__CMD_SET,
                                &(struct redlock__args){.key = "a\0\r\n\xff",
                                                        .key_len = 5,
                                                        .value = VALUE,
                                                        .numbers = {31536000000}}),
                "*6\r\n$3\r\nSET\r\n$5\r\na\0\r\n\xff\r\n" WIRE_VALUE "$2\r\nNX\r\n$2\r\nPX\r\n"
                "$11\r\n31536000000\r\n");
    ASSERT_WIRE(redlock__encode(&request, REDLOCK__CMD_GET,
                                &(struct redlock__args){.key = "\0", .key_len = 1}),
                "*2\r\n$3\r\nGET\r\n$1\r\n\0\r\n");
    ASSERT_WIRE(redlock__encode(&request, REDLOCK__CMD_PTTL,
                                &(struct redlock__args){.key = "%s", .key_len = 2}),
                "*2\r\n$4\r\nPTTL\r\n$2\r\n%s\r\n");
}
END_TEST

START_TEST(test_longest_key_is_sent_whole)
{
    char key[REDLOCK_MAX_KEY_LEN];
    memset(key, 'k', sizeof(key));
    redlock__encode(&request, REDLOCK__CMD_GET,
                    &(struct redlock__args){.key = key, .key_len = sizeof(key)});
    ck_assert_uint_ne(request.len, 0);
    ck_assert_uint_eq(request.len, strlen("*2\r\n$3\r\nGET\r\n$4096\r\n\r\n") + sizeof(key));
    redlock__bytes_free(&request);
}
END_TEST

START_TEST(test_argument_lengths_are_encoded)
{
    static const size_t lens[] = {1, 9, 10, 99, 100, 999, 1000, 1010, 9999, 10000, 123456};
    size_t len = lens[_i];
    char *password = malloc(len + 1), *expected = malloc(len + 64);
    int head;

    memset(password, 'p', len);
    password[len] = '\0';
    head = snprintf(expected, len + 64, "*2\r\n$4\r\nAUTH\r\n$%zu\r\n%s\r\n", len, password);
    assert_wire(redlock__encode(&request, REDLOCK__CMD_AUTH,
                                &(struct redlock__args){.texts = {NULL, password}}),
                expected, (size_t)head);
    free(password);
    free(expected);
}
END_TEST

START_TEST(test_integers_are_not_truncated)
{
    static const int64_t numbers[] = {0, 9, 10, 99, 100, 31536000000, INT64_MAX};
    char expected[64];
    int len = snprintf(expected, sizeof expected, "%" PRId64, numbers[_i]);

    len = snprintf(expected, sizeof expected,
                   "*3\r\n$4\r\nWAIT\r\n$1\r\n1\r\n$%d\r\n%" PRId64 "\r\n", len, numbers[_i]);
    assert_wire(redlock__encode(&request, REDLOCK__CMD_WAIT_REPLICAS,
                                &(struct redlock__args){.numbers = {1, numbers[_i]}}),
                expected, (size_t)len);
}
END_TEST

START_TEST(test_extend_and_release_use_eval_with_one_key)
{
    char expected[1024];
    int len = snprintf(expected, sizeof(expected),
                       "*6\r\n$4\r\nEVAL\r\n$%zu\r\n%s\r\n$1\r\n1\r\n$1\r\nk\r\n" WIRE_VALUE
                       "$4\r\n5000\r\n",
                       strlen(redlock__extend_script), redlock__extend_script);
    assert_wire(redlock__encode(&request, REDLOCK__CMD_EXTEND,
                                &(struct redlock__args){
                                    .key = "k", .key_len = 1, .value = VALUE, .numbers = {5000}}),
                expected, (size_t)len);

    len = snprintf(expected, sizeof(expected),
                   "*5\r\n$4\r\nEVAL\r\n$%zu\r\n%s\r\n$1\r\n1\r\n$1\r\nk\r\n" WIRE_VALUE,
                   strlen(redlock__release_script), redlock__release_script);
    assert_wire(redlock__encode(&request, REDLOCK__CMD_RELEASE,
                                &(struct redlock__args){.key = "k", .key_len = 1, .value = VALUE}),
                expected, (size_t)len);
}
END_TEST

START_TEST(test_native_commands_compare_first)
{
    ASSERT_WIRE(redlock__encode(&request, REDLOCK__CMD_EXTEND_NATIVE,
                                &(struct redlock__args){
                                    .key = "k", .key_len = 1, .value = VALUE, .numbers = {5000}}),
                "*8\r\n$3\r\nSET\r\n$1\r\nk\r\n" WIRE_VALUE "$4\r\nIFEQ\r\n" WIRE_VALUE
                "$3\r\nGET\r\n$2\r\nPX\r\n$4\r\n5000\r\n");
    ASSERT_WIRE(
        redlock__encode(&request, REDLOCK__CMD_DELIFEQ,
                        &(struct redlock__args){.key = "a\0b", .key_len = 3, .value = VALUE}),
        "*3\r\n$7\r\nDELIFEQ\r\n$3\r\na\0b\r\n" WIRE_VALUE);
    ASSERT_WIRE(
        redlock__encode(&request, REDLOCK__CMD_DELEX,
                        &(struct redlock__args){.key = "a\0b", .key_len = 3, .value = VALUE}),
        "*4\r\n$5\r\nDELEX\r\n$3\r\na\0b\r\n$4\r\nIFEQ\r\n" WIRE_VALUE);
}
END_TEST

START_TEST(test_release_can_check_for_waiters)
{
    char expected[1024];
    int len = snprintf(expected, sizeof(expected),
                       "*5\r\n$4\r\nEVAL\r\n$%zu\r\n%s\r\n$1\r\n1\r\n$1\r\nk\r\n" WIRE_VALUE,
                       strlen(redlock__release_check_waiters_script),
                       redlock__release_check_waiters_script);
    assert_wire(redlock__encode(&request, REDLOCK__CMD_RELEASE_CHECK_WAITERS,
                                &(struct redlock__args){.key = "k", .key_len = 1, .value = VALUE}),
                expected, (size_t)len);
}
END_TEST

START_TEST(test_wake_commands_are_encoded)
{
    ASSERT_WIRE(
        redlock__encode(&request, REDLOCK__CMD_SET_WAITING,
                        &(struct redlock__args){.key = "k\0", .key_len = 2, .numbers = {5000}}),
        "*5\r\n$3\r\nSET\r\n$21\r\nlibredlock:waiting:k\0\r\n$1\r\n1\r\n$2\r\nPX\r\n"
        "$4\r\n5000\r\n");
    ASSERT_WIRE(redlock__encode(&request, REDLOCK__CMD_WAKE_POP,
                                &(struct redlock__args){.key = "k", .key_len = 1, .numbers = {3}}),
                "*3\r\n$5\r\nBLPOP\r\n$17\r\nlibredlock:wake:k\r\n$1\r\n3\r\n");
    ASSERT_WIRE(redlock__encode_wake_push(&request, "k", 1, 0, 9),
                "*2\r\n$3\r\nDEL\r\n$17\r\nlibredlock:wake:k\r\n");
    ASSERT_WIRE(redlock__encode_wake_push(&request, "k", 1, 1, 9),
                "*3\r\n$5\r\nLPUSH\r\n$17\r\nlibredlock:wake:k\r\n$1\r\n1\r\n");
    ASSERT_WIRE(redlock__encode_wake_push(&request, "k", 1, 2, 9),
                "*3\r\n$7\r\nPEXPIRE\r\n$17\r\nlibredlock:wake:k\r\n$1\r\n9\r\n");
}
END_TEST

START_TEST(test_extend_and_release_scripts_never_call_set)
{
    ck_assert_ptr_null(strstr(redlock__extend_script, "SET"));
    ck_assert_ptr_null(strstr(redlock__release_script, "SET"));
    ck_assert_ptr_null(strstr(redlock__release_check_waiters_script, "SET"));
}
END_TEST

START_TEST(test_embedding_strips_comments_and_indentation)
{
    ck_assert_str_eq(redlock__release_script,
                     "local owner = redis.call('GET', KEYS[1]) "
                     "if owner == ARGV[1] then return redis.call('DEL', KEYS[1]) end "
                     "return owner and -1 or 0");
    ck_assert_ptr_nonnull(strstr(redlock__release_check_waiters_script,
                                 "end if redis.pcall('GET', '" REDLOCK__WAITING_PREFIX "'"));
}
END_TEST

/* The simulator models these scripts in tests/support/sim. Change both together. */
START_TEST(test_scripts_match_the_simulated_versions)
{
    ck_assert_str_eq(redlock__marker_script,
                     "local time = redis.call('TIME') "
                     "local now = string.format('%.0f', time[1] * 1000000 + time[2]) "
                     "local marker = redis.call('GET', KEYS[1]) or '' "
                     "if marker == ARGV[1] then "
                     "marker = ARGV[2] .. (ARGV[3] or now) redis.call('SET', KEYS[1], marker) end "
                     "return {marker, now}");
}
END_TEST

START_TEST(test_info_queries_are_encoded)
{
    ASSERT_WIRE(redlock__encode(&request, REDLOCK__CMD_INFO_SERVER, NULL),
                "*2\r\n$4\r\nINFO\r\n$6\r\nserver\r\n");
    ASSERT_WIRE(redlock__encode(&request, REDLOCK__CMD_INFO_REPLICATION, NULL),
                "*2\r\n$4\r\nINFO\r\n$11\r\nreplication\r\n");
    ASSERT_WIRE(redlock__encode(&request, REDLOCK__CMD_SETTINGS, NULL),
                "*3\r\n$6\r\nCONFIG\r\n$3\r\nGET\r\n$8\r\n*append*\r\n");
    ASSERT_WIRE(redlock__encode(&request, REDLOCK__CMD_TIME, NULL), "*1\r\n$4\r\nTIME\r\n");
}
END_TEST

START_TEST(test_marker_script_is_encoded)
{
#define WIRE_WRITE                                                                                 \
    "$3\r\nold\r\n$57\r\nrun=a promotion=none id=00000000000000ff durable=1 since=\r\n"
    static const struct {
        int count;
        int64_t since_us;
        const char *arguments;
    } cases[] = {{4, 0, ""}, {6, -1, WIRE_WRITE}, {7, 0, WIRE_WRITE "$1\r\n0\r\n"}};
    struct redlock__marker marker = {"a", "none", 0xff, true, cases[_i].since_us};
    char expected[1024];
    int len =
        snprintf(expected, sizeof(expected),
                 "*%d\r\n$4\r\nEVAL\r\n$%zu\r\n%s\r\n$1\r\n1\r\n$17\r\nlibredlock:marker\r\n%s",
                 cases[_i].count, strlen(redlock__marker_script), redlock__marker_script,
                 cases[_i].arguments);

    assert_wire(_i == 0 ? redlock__encode(&request, REDLOCK__CMD_READ_MARKER, NULL)
                        : redlock__encode_write_marker(&request, "old", &marker),
                expected, (size_t)len);
}
END_TEST

/* The scripts depend on the order of their arguments. */
START_TEST(test_fencing_scripts_are_encoded)
{
    char expected[2048];
    int len = snprintf(expected, sizeof(expected),
                       "*10\r\n$4\r\nEVAL\r\n$%zu\r\n%s\r\n$1\r\n3\r\n$1\r\nk\r\n"
                       "$20\r\nlibredlock:fence:{k}\r\n$16\r\nlibredlock:epoch\r\n"
                       "$1\r\nt\r\n$4\r\n5000\r\n$2\r\n42\r\n$67\r\n" EPOCH "\r\n",
                       strlen(redlock__fence_acquire_script), redlock__fence_acquire_script);
    assert_wire(redlock__encode_fence_acquire(&request, "k", 1, "t", 5000, 41, EPOCH), expected,
                (size_t)len);

    len = snprintf(expected, sizeof(expected),
                   "*9\r\n$4\r\nEVAL\r\n$%zu\r\n%s\r\n$1\r\n3\r\n$1\r\nk\r\n"
                   "$20\r\nlibredlock:fence:{k}\r\n$16\r\nlibredlock:epoch\r\n"
                   "$1\r\nt\r\n$2\r\n42\r\n$67\r\n" EPOCH "\r\n",
                   strlen(redlock__fence_commit_script), redlock__fence_commit_script);
    assert_wire(redlock__encode(
                    &request, REDLOCK__CMD_FENCE_COMMIT,
                    &(struct redlock__args){
                        .key = "k", .key_len = 1, .value = "t", .texts = {EPOCH}, .numbers = {42}}),
                expected, (size_t)len);

    len =
        snprintf(expected, sizeof(expected),
                 "*9\r\n$4\r\nEVAL\r\n$%zu\r\n%s\r\n$1\r\n2\r\n"
                 "$16\r\nlibredlock:epoch\r\n$17\r\nlibredlock:marker\r\n$3\r\nold\r\n$3\r\nnew\r\n"
                 "$2\r\n17\r\n$4\r\nmark\r\n",
                 strlen(redlock__fence_recover_script), redlock__fence_recover_script);
    assert_wire(
        redlock__encode(&request, REDLOCK__CMD_FENCE_RECOVER,
                        &(struct redlock__args){.texts = {"old", "new", "mark"}, .numbers = {17}}),
        expected, (size_t)len);
}
END_TEST

START_TEST(test_counter_key_embeds_any_lock_key)
{
    static char key[REDLOCK_MAX_KEY_LEN + 1] = "a\0}\r\n{";
    static const char counter[] = "$25\r\nlibredlock:fence:{a\0}\r\n{}\r\n";
    bool found = false;

    redlock__encode_fence_acquire(&request, key, 6, "t", 1, 0, EPOCH);
    ck_assert_uint_ne(request.len, 0);
    for (size_t i = 0; i + sizeof(counter) - 1 <= request.len; i++)
        found = found || memcmp(request.data + i, counter, sizeof(counter) - 1) == 0;
    ck_assert(found);
    redlock__bytes_free(&request);
    redlock__encode(&request, REDLOCK__CMD_FENCE_COMMIT,
                    &(struct redlock__args){.key = key,
                                            .key_len = REDLOCK_MAX_KEY_LEN,
                                            .value = "t",
                                            .texts = {"b"},
                                            .numbers = {1}});
    ck_assert_uint_gt(request.len, 2 * REDLOCK_MAX_KEY_LEN);
    redlock__bytes_free(&request);
    ck_assert_uint_eq(
        redlock__encode_fence_acquire(&request, key, sizeof(key), "t", 1, 0, EPOCH)->len, 0);
    ck_assert_uint_eq(
        redlock__encode(
            &request, REDLOCK__CMD_FENCE_COMMIT,
            &(struct redlock__args){
                .key = key, .key_len = sizeof(key), .value = "t", .texts = {"b"}, .numbers = {1}})
            ->len,
        0);
}
END_TEST

START_TEST(test_fencing_scripts_use_only_permitted_commands)
{
    static const char *const scripts[] = {
        redlock__fence_acquire_script, redlock__fence_commit_script, redlock__fence_recover_script};
    static const char *const allowed[] = {"('GET'",    "('SET'",    "('DEL'",     "('ZADD'",
                                          "('ZSCORE'", "('ZRANGE'", "('PEXPIRE'", "('%.0f'"};
    for (size_t i = 0; i < 3; i++)
        for (const char *at = scripts[i]; (at = strstr(at, "('")) != NULL; at++) {
            size_t k = 0;
            while (k < 8 && strncmp(at, allowed[k], strlen(allowed[k])) != 0)
                k++;
            ck_assert_msg(k < 8, "%.20s", at);
        }
}
END_TEST

START_TEST(test_handshake_commands_are_encoded)
{
    ASSERT_WIRE(redlock__encode(&request, REDLOCK__CMD_AUTH,
                                &(struct redlock__args){.texts = {NULL, "pw"}}),
                "*2\r\n$4\r\nAUTH\r\n$2\r\npw\r\n");
    ASSERT_WIRE(redlock__encode(&request, REDLOCK__CMD_AUTH,
                                &(struct redlock__args){.texts = {"me", "pw"}}),
                "*3\r\n$4\r\nAUTH\r\n$2\r\nme\r\n$2\r\npw\r\n");
    ASSERT_WIRE(
        redlock__encode(&request, REDLOCK__CMD_SELECT, &(struct redlock__args){.numbers = {12}}),
        "*2\r\n$6\r\nSELECT\r\n$2\r\n12\r\n");
    ASSERT_WIRE(
        redlock__encode(&request, REDLOCK__CMD_SETNAME, &(struct redlock__args){.texts = {"lib"}}),
        "*3\r\n$6\r\nCLIENT\r\n$7\r\nSETNAME\r\n$3\r\nlib\r\n");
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
    {REDLOCK__CMD_EXTEND, ":1\r\n", REDLOCK_VOTE_OURS, 0, ""},
    {REDLOCK__CMD_EXTEND, ":0\r\n", REDLOCK_VOTE_FREE, 0, ""},
    {REDLOCK__CMD_EXTEND, ":-1\r\n", REDLOCK_VOTE_OTHER_OWNER, 0, ""},
    {REDLOCK__CMD_EXTEND, ":2\r\n", REDLOCK_VOTE_ERROR, 0, "unexpected reply integer 2"},
    {REDLOCK__CMD_EXTEND, "$-1\r\n", REDLOCK_VOTE_ERROR, 0, "unexpected reply type nil"},
    {REDLOCK__CMD_EXTEND, "+OK\r\n", REDLOCK_VOTE_ERROR, 0, "unexpected reply status OK"},
    {REDLOCK__CMD_RELEASE, ":1\r\n", REDLOCK_VOTE_OURS, 0, ""},
    {REDLOCK__CMD_RELEASE, ":0\r\n", REDLOCK_VOTE_FREE, 0, ""},
    {REDLOCK__CMD_RELEASE, ":-1\r\n", REDLOCK_VOTE_OTHER_OWNER, 0, ""},
    {REDLOCK__CMD_RELEASE, ":4\r\n", REDLOCK_VOTE_OURS, 0, ""},
    {REDLOCK__CMD_RELEASE, ":3\r\n", REDLOCK_VOTE_FREE, 0, ""},
    {REDLOCK__CMD_RELEASE, ":2\r\n", REDLOCK_VOTE_OTHER_OWNER, 0, ""},
    {REDLOCK__CMD_RELEASE, ":5\r\n", REDLOCK_VOTE_ERROR, 0, "unexpected reply integer 5"},
    {REDLOCK__CMD_RELEASE, ":-2\r\n", REDLOCK_VOTE_ERROR, 0, "unexpected reply integer -2"},
    {REDLOCK__CMD_SET_WAITING, "+OK\r\n", REDLOCK_VOTE_OURS, 0, ""},
    {REDLOCK__CMD_SET_WAITING, "$-1\r\n", REDLOCK_VOTE_ERROR, 0, "unexpected reply type nil"},
    {REDLOCK__CMD_WAKE_POP, "*2\r\n$1\r\nw\r\n$1\r\n1\r\n", REDLOCK_VOTE_OURS, 0, ""},
    {REDLOCK__CMD_WAKE_POP, "*-1\r\n", REDLOCK_VOTE_FREE, 0, ""},
    {REDLOCK__CMD_WAKE_POP, "-NOPERM no\r\n", REDLOCK_VOTE_ERROR, 0, "NOPERM no"},
    {REDLOCK__CMD_WAKE_PUSH, ":1\r\n", REDLOCK_VOTE_OURS, 0, ""},
    {REDLOCK__CMD_WAKE_PUSH, "+OK\r\n", REDLOCK_VOTE_ERROR, 0, "unexpected reply status OK"},
    {REDLOCK__CMD_WAKE_EXPIRE, ":0\r\n", REDLOCK_VOTE_OURS, 0, ""},
    {REDLOCK__CMD_WAKE_EXPIRE, ":1\r\n", REDLOCK_VOTE_OURS, 1, ""},
    {REDLOCK__CMD_RELEASE, "*-1\r\n", REDLOCK_VOTE_ERROR, 0, "unexpected reply type nil"},
    {REDLOCK__CMD_FENCE_ACQUIRE, ":1\r\n", REDLOCK_VOTE_OURS, 1, ""},
    {REDLOCK__CMD_FENCE_ACQUIRE, ":4503599627370496\r\n", REDLOCK_VOTE_OURS, INT64_C(1) << 52, ""},
    {REDLOCK__CMD_FENCE_ACQUIRE, ":4503599627370497\r\n", REDLOCK_VOTE_ERROR, 0,
     "unexpected reply integer 4503599627370497"},
    {REDLOCK__CMD_FENCE_ACQUIRE, ":0\r\n", REDLOCK_VOTE_ERROR, 0, "unexpected reply integer 0"},
    {REDLOCK__CMD_FENCE_ACQUIRE, ":-1\r\n", REDLOCK_VOTE_OTHER_OWNER, -1, ""},
    {REDLOCK__CMD_FENCE_ACQUIRE, ":-2\r\n", REDLOCK_VOTE_ERROR, -2,
     "the node has just lost its fencing state"},
    {REDLOCK__CMD_FENCE_ACQUIRE, ":-3\r\n", REDLOCK_VOTE_ERROR, 0, "unexpected reply integer -3"},
    {REDLOCK__CMD_FENCE_ACQUIRE, "$1\r\n7\r\n", REDLOCK_VOTE_ERROR, 0,
     "unexpected reply type string"},
    {REDLOCK__CMD_FENCE_ACQUIRE, "+OK\r\n", REDLOCK_VOTE_ERROR, 0, "unexpected reply status OK"},
    {REDLOCK__CMD_FENCE_COMMIT, ":1\r\n", REDLOCK_VOTE_OURS, 0, ""},
    {REDLOCK__CMD_FENCE_COMMIT, ":0\r\n", REDLOCK_VOTE_FREE, 0, ""},
    {REDLOCK__CMD_FENCE_COMMIT, ":-1\r\n", REDLOCK_VOTE_FREE, 0, ""},
    {REDLOCK__CMD_FENCE_COMMIT, ":2\r\n", REDLOCK_VOTE_ERROR, 0, "unexpected reply integer 2"},
    {REDLOCK__CMD_PTTL, ":1500\r\n", REDLOCK_VOTE_OTHER_OWNER, 1500, ""},
    {REDLOCK__CMD_PTTL, ":0\r\n", REDLOCK_VOTE_OTHER_OWNER, 0, ""},
    {REDLOCK__CMD_PTTL, ":-1\r\n", REDLOCK_VOTE_OTHER_OWNER, -1, ""},
    {REDLOCK__CMD_PTTL, ":-2\r\n", REDLOCK_VOTE_FREE, -2, ""},
    {REDLOCK__CMD_PTTL, "+OK\r\n", REDLOCK_VOTE_ERROR, 0, "unexpected reply status OK"},
    {REDLOCK__CMD_GET, "$-1\r\n", REDLOCK_VOTE_FREE, 0, ""},
    {REDLOCK__CMD_GET, "$5\r\nowner\r\n", REDLOCK_VOTE_OTHER_OWNER, 0, "owner"},
    {REDLOCK__CMD_GET, "$0\r\n\r\n", REDLOCK_VOTE_OTHER_OWNER, 0, ""},
    {REDLOCK__CMD_GET, "$3\r\n\t\r\n\r\n", REDLOCK_VOTE_OTHER_OWNER, 0, "???"},
    {REDLOCK__CMD_GET, ":3\r\n", REDLOCK_VOTE_ERROR, 0, "unexpected reply integer 3"},
    {REDLOCK__CMD_EXTEND_NATIVE, "$-1\r\n", REDLOCK_VOTE_FREE, 0, ""},
    {REDLOCK__CMD_EXTEND_NATIVE, "$5\r\nowner\r\n", REDLOCK_VOTE_OTHER_OWNER, 0, "owner"},
    {REDLOCK__CMD_EXTEND_NATIVE, "+OK\r\n", REDLOCK_VOTE_ERROR, 0, "unexpected reply status OK"},
    {REDLOCK__CMD_EXTEND_NATIVE, ":1\r\n", REDLOCK_VOTE_ERROR, 0, "unexpected reply integer 1"},
    {REDLOCK__CMD_RELEASE_NATIVE, ":1\r\n", REDLOCK_VOTE_OURS, 0, ""},
    {REDLOCK__CMD_RELEASE_NATIVE, ":0\r\n", REDLOCK_VOTE_FREE, 0, ""},
    {REDLOCK__CMD_RELEASE_NATIVE, ":-1\r\n", REDLOCK_VOTE_ERROR, 0, "unexpected reply integer -1"},
    {REDLOCK__CMD_RELEASE_NATIVE, ":2\r\n", REDLOCK_VOTE_ERROR, 0, "unexpected reply integer 2"},
    {REDLOCK__CMD_CHECK_OWNER, "$-1\r\n", REDLOCK_VOTE_FREE, 0, ""},
    {REDLOCK__CMD_CHECK_OWNER, "$5\r\nowner\r\n", REDLOCK_VOTE_OTHER_OWNER, 0, "owner"},
    {REDLOCK__CMD_CHECK_OWNER, ":0\r\n", REDLOCK_VOTE_ERROR, 0, "unexpected reply integer 0"},
    {REDLOCK__CMD_AUTH, "+OK\r\n", REDLOCK_VOTE_OURS, 0, ""},
    {REDLOCK__CMD_AUTH, "-WRONGPASS invalid\r\n", REDLOCK_VOTE_ERROR, 0, "WRONGPASS invalid"},
    {REDLOCK__CMD_AUTH, ":1\r\n", REDLOCK_VOTE_ERROR, 0, "unexpected reply integer 1"},
    {REDLOCK__CMD_SELECT, "+OK\r\n", REDLOCK_VOTE_OURS, 0, ""},
    {REDLOCK__CMD_SELECT, "-ERR DB index is out of range\r\n", REDLOCK_VOTE_ERROR, 0,
     "ERR DB index is out of range"},
    {REDLOCK__CMD_SETNAME, "+OK\r\n", REDLOCK_VOTE_OURS, 0, ""},
    {REDLOCK__CMD_SETNAME, "-NOPERM no client rights\r\n", REDLOCK_VOTE_OURS, 0, ""},
    {REDLOCK__CMD_SETNAME, "-ERR unknown command\r\n", REDLOCK_VOTE_OURS, 0, ""},
    {REDLOCK__CMD_SETNAME, ":1\r\n", REDLOCK_VOTE_OURS, 0, ""},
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

START_TEST(test_only_release_scripts_report_waiters)
{
    static const struct {
        enum redlock__command command;
        const char *wire;
        enum redlock__waiter_report waits;
    } cases[] = {
        {REDLOCK__CMD_RELEASE, ":1\r\n", REDLOCK__WAITERS_NONE},
        {REDLOCK__CMD_RELEASE, ":0\r\n", REDLOCK__WAITERS_NONE},
        {REDLOCK__CMD_RELEASE, ":-1\r\n", REDLOCK__WAITERS_NONE},
        {REDLOCK__CMD_RELEASE, ":2\r\n", REDLOCK__WAITERS_PRESENT},
        {REDLOCK__CMD_RELEASE, ":3\r\n", REDLOCK__WAITERS_PRESENT},
        {REDLOCK__CMD_RELEASE, ":4\r\n", REDLOCK__WAITERS_PRESENT},
        {REDLOCK__CMD_RELEASE, "-NOPERM no right\r\n", REDLOCK__WAITERS_UNKNOWN},
        {REDLOCK__CMD_RELEASE_NATIVE, ":1\r\n", REDLOCK__WAITERS_UNKNOWN},
        {REDLOCK__CMD_RELEASE_NATIVE, ":0\r\n", REDLOCK__WAITERS_UNKNOWN},
        {REDLOCK__CMD_CHECK_OWNER, "$-1\r\n", REDLOCK__WAITERS_UNKNOWN},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++)
        ck_assert_int_eq(decode(cases[i].command, cases[i].wire).waiters, cases[i].waits);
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
    for (int c = REDLOCK__CMD_INFO_SERVER; c <= REDLOCK__CMD_FENCE_RECOVER; c++) {
        for (size_t i = 0; i < sizeof(tolerated) / sizeof(tolerated[0]); i++) {
            struct redlock__reply decoded = decode((enum redlock__command)c, tolerated[i]);
            ck_assert_int_eq(decoded.vote, REDLOCK_VOTE_OURS);
            ck_assert_str_eq(decoded.text, "");
            ck_assert_int_eq(decoded.value, 0);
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

START_TEST(test_key_errors_do_not_reject_the_command)
{
    static const char *const rejections[] = {
        "NOPERM this user has no permissions to run the 'eval' command",
        "NOPERM User u has no permissions to run the 'delex' command",
        "ERR unknown command 'DELIFEQ', with args beginning with: 'k' 't' ",
        "ERR syntax error",
        "ERR The user executing the script can't run this command or subcommand script: f",
        "ERR ACL failure in script: User u has no permissions to run the 'del' command script: f"};
    static const char *const others[] = {
        "NOPERM No permissions to access a key",
        "ERR ACL failure in script: No permissions to access a key script: f",
        "NOPERM this user has no permissions to access one of the keys used as arguments",
        "WRONGTYPE Operation against a key holding the wrong kind of value",
        "ERR max number of clients reached",
        ""};
    for (size_t i = 0; i < sizeof(rejections) / sizeof(rejections[0]); i++)
        ck_assert(redlock__error_rejects_command(rejections[i]));
    for (size_t i = 0; i < sizeof(others) / sizeof(others[0]); i++)
        ck_assert(!redlock__error_rejects_command(others[i]));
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
    for (int command = REDLOCK__CMD_AUTH; command <= REDLOCK__CMD_FENCE_RECOVER; command++) {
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

static void assert_redacted(const char *text, const char *secret, const char *expected)
{
    char buffer[32];
    snprintf(buffer, sizeof(buffer), "%s", text);
    redlock__redact(buffer, sizeof(buffer), secret);
    ck_assert_str_eq(buffer, expected);
}

START_TEST(test_secret_is_redacted)
{
    assert_redacted("args: 'hunter2'", "hunter2", "args: '...");
    assert_redacted("hunter2", "hunter2", "...");
    assert_redacted("x", "x", "...");
    assert_redacted("t?b", "t\tb", "...");
    assert_redacted("nothing of it", "hunter2", "nothing of it");
    assert_redacted("ends with hunt", "hunter2", "ends with hunt");
    assert_redacted("no secret", NULL, "no secret");
    assert_redacted("no secret", "", "no secret");
    /* 31 characters: the buffer may have cut the secret. */
    assert_redacted("a text that fills it all, hunte", "hunter2", "a text that fills it all, ...");
    assert_redacted("a text that fills it all, to: h", "hunter2",
                    "a text that fills it all, to: .");
}
END_TEST

static Suite *command_suite(void)
{
    Suite *suite = suite_create("command");
    TCase *requests = tcase_create("requests");
    tcase_set_timeout(requests, TIMEOUT_S);
    tcase_add_test(requests, test_acquire_is_set_nx_px);
    tcase_add_test(requests, test_keys_may_hold_any_byte);
    tcase_add_test(requests, test_longest_key_is_sent_whole);
    tcase_add_loop_test(requests, test_argument_lengths_are_encoded, 0, 11);
    tcase_add_loop_test(requests, test_integers_are_not_truncated, 0, 7);
    tcase_add_test(requests, test_extend_and_release_use_eval_with_one_key);
    tcase_add_test(requests, test_native_commands_compare_first);
    tcase_add_test(requests, test_release_can_check_for_waiters);
    tcase_add_test(requests, test_wake_commands_are_encoded);
    tcase_add_test(requests, test_extend_and_release_scripts_never_call_set);
    tcase_add_test(requests, test_handshake_commands_are_encoded);
    tcase_add_test(requests, test_scripts_match_the_simulated_versions);
    tcase_add_test(requests, test_embedding_strips_comments_and_indentation);
    tcase_add_test(requests, test_info_queries_are_encoded);
    tcase_add_loop_test(requests, test_marker_script_is_encoded, 0, 3);
    tcase_add_test(requests, test_fencing_scripts_are_encoded);
    tcase_add_test(requests, test_counter_key_embeds_any_lock_key);
    tcase_add_test(requests, test_fencing_scripts_use_only_permitted_commands);
    tcase_add_test(requests, test_empty_request_can_be_freed);
    suite_add_tcase(suite, requests);

    TCase *replies = tcase_create("replies");
    tcase_set_timeout(replies, TIMEOUT_S);
    tcase_add_loop_test(replies, test_replies_decode_to_the_expected_votes, 0,
                        (int)(sizeof(reply_cases) / sizeof(reply_cases[0])));
    tcase_add_test(replies, test_only_release_scripts_report_waiters);
    tcase_add_loop_test(replies, test_error_keeps_its_text_and_is_never_a_vote, 0,
                        (int)(sizeof(errors) / sizeof(errors[0])));
    tcase_add_test(replies, test_info_queries_fail_only_on_fatal_errors);
    tcase_add_test(replies, test_key_errors_do_not_reject_the_command);
    tcase_add_test(replies, test_long_error_is_truncated);
    tcase_add_test(replies, test_binary_error_is_made_printable);
    tcase_add_test(replies, test_empty_replies_are_decoded_safely);
    tcase_add_test(replies, test_printable_never_writes_past_its_buffer);
    tcase_add_test(replies, test_secret_is_redacted);
    suite_add_tcase(suite, replies);
    return suite;
}

int main(void)
{
    return test_run_suite(command_suite());
}
