/* Tests that the RESP scanner finds the same boundaries for any fragmentation. */
#include <check.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/rng.h"
#include "support.h"
#include "testkit/proxy/resp_scanner.h"

#define SEEDS 2000

static char trace[4096];

static void append_trace(const char *format, ...) __attribute__((format(printf, 1, 2)));

static void append_trace(const char *format, ...)
{
    size_t used = strlen(trace);
    va_list rest;

    va_start(rest, format);
    (void)vsnprintf(trace + used, sizeof trace - used, format, rest);
    va_end(rest);
}

/* Scan in fragments of `piece` bytes. Return "name key@start " for each command. */
static const char *scan_commands(const char *text, size_t piece)
{
    struct resp_commands commands = {0};
    size_t len = strlen(text);
    enum resp_event event;

    trace[0] = '\0';
    for (size_t at = 0; at < len;) {
        size_t n = len - at < piece ? len - at : piece;
        at += resp_commands(&commands, text + at, n, &event);
        if (event == RESP_COMMAND)
            append_trace("%s %.*s@%d ", commands.name,
                         (int)(commands.has_key ? commands.key_len : 1),
                         commands.has_key ? commands.key : "-", (int)commands.resp.start);
    }
    if (!commands.resp.opaque)
        ck_assert_uint_eq(commands.resp.at, len);
    append_trace("%s", commands.resp.opaque        ? "opaque"
                       : resp_undecided(&commands) ? "undecided"
                                                   : "");
    return trace;
}

/* Scan in fragments of `piece` bytes. Return "[start]end " for each reply. */
static const char *scan_replies(const char *text, size_t len, size_t piece)
{
    struct resp_replies replies = {0};
    enum resp_event event;

    trace[0] = '\0';
    for (size_t at = 0; at < len;) {
        size_t n = len - at < piece ? len - at : piece;
        at += resp_replies(&replies, text + at, n, &event);
        if (event == RESP_REPLY)
            append_trace("[%d", (int)replies.resp.start);
        else if (event == RESP_REPLY_END)
            append_trace("]%d ", (int)replies.resp.at);
    }
    append_trace("%s", replies.resp.opaque ? "opaque" : "");
    return trace;
}

struct sample {
    const char *text, *expected;
};

#define EVAL "*4\r\n$4\r\nEVAL\r\n$8\r\nreturn 1\r\n$1\r\n"

static const struct sample commands[] = {
    {"*1\r\n$4\r\nping\r\n", "PING -@0 "},
    {"*3\r\n$3\r\nSET\r\n$1\r\na\r\n$3\r\n*1\r\r\n*2\r\n$3\r\nGET\r\n$1\r\nb\r\n",
     "SET a@0 GET b@29 "},
    {EVAL "1\r\n$3\r\nkey\r\n", "EVAL key@0 "},
    {EVAL "0\r\n$3\r\narg\r\n*1\r\n$4\r\nPING\r\n", "EVAL -@0 PING -@44 "},
    {"*3\r\n$4\r\nEVAL\r\n$1\r\nx\r\n$1\r\n1\r\n", "EVAL -@0 "},
    {"*2\r\n$6\r\nSCRIPT\r\n$0\r\n\r\n", "SCRIPT @0 "},
    {"*0\r\n*-1\r\n*1\r\n$4\r\nPING\r\n", "PING -@9 "},
    {"*3\r\n$3\r\nSET\r\n$1\r\na\r\n$100\r\nx", "SET a@0 "},
    {"*3\r\n$3\r\nSET\r\n$1\r\na", "undecided"},
    {"*", "undecided"},
    {"*3\r\n$4\r\nEVAL\r\n$100\r\nxyz", "undecided"},
    {"*1\r\n$40\r\n0123456789012345678901234567890123456789\r\n",
     "0123456789012345678901234567890 -@0 "},
    {"PING\r\n", "opaque"},
    {"*x\r\n", "opaque"},
    {"*1\r\n+OK\r\n", "opaque"},
    {"*1\r\n$-1\r\n", "opaque"},
    {"*1\r\n$1\r\nabc", "opaque"},
    {"*99999999999999999999\r\n", "opaque"},
};

START_TEST(test_commands)
{
    const struct sample *sample = &commands[_i];

    for (size_t piece = 1; piece <= strlen(sample->text); piece++)
        ck_assert_str_eq(scan_commands(sample->text, piece), sample->expected);
}
END_TEST

static const struct sample replies[] = {
    {"+OK\r\n-ERR no\r\n:-1\r\n", "[0]5 [5]14 [14]19 "},
    {"$5\r\n+OK\r\n\r\n$-1\r\n$0\r\n\r\n", "[0]11 [11]16 [16]22 "},
    {"*2\r\n*2\r\n:1\r\n$1\r\nx\r\n*0\r\n*-1\r\n+OK\r\n", "[0]23 [23]28 [28]33 "},
    {"_\r\n#t\r\n,1.5\r\n(12345678901234567890\r\n", "[0]3 [3]7 [7]13 [13]36 "},
    {"%1\r\n+a\r\n*1\r\n:1\r\n~2\r\n:1\r\n:2\r\n", "[0]16 [16]28 "},
    {"!5\r\nERR x\r\n=5\r\ntxt:x\r\n", "[0]11 [11]22 "},
    {">2\r\n+a\r\n+b\r\n+OK\r\n", "[12]17 "},
    {"|1\r\n+ttl\r\n:3\r\n*2\r\n|1\r\n+a\r\n+b\r\n:1\r\n:2\r\n", "[0]38 "},
    {"*3\r\n+a\r\n", "[0"},
    {"\x16\x03\x01", "opaque"},
    {"+OK\r\n?\r\n", "[0]5 opaque"},
    {"$1\r\nabc", "[0opaque"},
};

START_TEST(test_replies)
{
    const struct sample *sample = &replies[_i];

    for (size_t piece = 1; piece <= strlen(sample->text); piece++)
        ck_assert_str_eq(scan_replies(sample->text, strlen(sample->text), piece), sample->expected);
}
END_TEST

/* A key beyond the limits is ignored, but its command and later commands are reported. */
START_TEST(test_limits)
{
    struct resp_commands late = {0};
    size_t size = 2 * RESP_UNDECIDED_MAX, used;
    char *text = malloc(size + 128);
    enum resp_event event;
    int head;

    ck_assert_ptr_nonnull(text);
    head = snprintf(text, 64, "*2\r\n$3\r\nGET\r\n$%d\r\n", RESP_KEY_MAX + 1);
    memset(text + head, 'k', RESP_KEY_MAX + 1);
    strcpy(text + head + RESP_KEY_MAX + 1, "\r\n*1\r\n$4\r\nPING\r\n");
    ck_assert_ptr_nonnull(strstr(scan_commands(text, 100), "GET -@0 PING -@"));

    head = snprintf(text, 64, "*4\r\n$4\r\nEVAL\r\n$%zu\r\n", size);
    memset(text + head, 's', size);
    used = resp_commands(&late, text, (size_t)head + RESP_UNDECIDED_MAX / 2, &event);
    ck_assert_int_eq(event, RESP_MORE);
    ck_assert(resp_undecided(&late));
    used += resp_commands(&late, text + used, RESP_UNDECIDED_MAX, &event);
    ck_assert_int_eq(event, RESP_COMMAND);
    ck_assert_str_eq(late.name, "EVAL");
    ck_assert(!late.has_key && !resp_undecided(&late));
    free(text);
}
END_TEST

/* Assert that random input gives the same events for any fragmentation. */
static void try_bytes(uint64_t seed)
{
    static const char alphabet[] = "*$+-:~%>|_!=0123\r\n\r\n\r\nab";
    struct rng stream = rng_from_name(seed, "bytes");
    char text[200], whole[sizeof trace];
    size_t len = sizeof text - 1;

    for (size_t i = 0; i < len; i++)
        text[i] = alphabet[rng_below(&stream, sizeof alphabet - 1)];
    text[len] = '\0';
    text[0] = '*';
    strcpy(whole, scan_commands(text, len));
    ck_assert_msg(strcmp(scan_commands(text, 1), whole) == 0, "seed %d: %s", (int)seed, whole);
    strcpy(whole, scan_replies(text, len, len));
    ck_assert_msg(strcmp(scan_replies(text, len, 1), whole) == 0, "seed %d: %s", (int)seed, whole);
}

START_TEST(test_random_bytes)
{
    for (uint64_t seed = 0; seed < SEEDS; seed++)
        try_bytes(seed);
}
END_TEST

START_TEST(messages_are_abbreviated_as_text)
{
    static const struct sample samples[] = {
        {"*2\r\n$3\r\nget\r\n$2\r\n\033k\r\n", "get ?k"},
        {"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$40\r\n0123456789012345678901234567890123456789\r\n",
         "SET k 01234567890123456789012345678901..."},
        {"*4\r\n+OK\r\n:-2\r\n$-1\r\n_\r\n", "OK -2 (nil) (nil)"},
    };
    struct resp_commands request = {0};
    struct resp_replies reply = {0};
    const struct resp *resp = _i < 2 ? &request.resp : &reply.resp;
    enum resp_event event = RESP_MORE;

    for (const char *at = samples[_i].text; *at != '\0';)
        at += _i < 2 ? resp_commands(&request, at, 1, &event) : resp_replies(&reply, at, 1, &event);
    ck_assert(event != RESP_MORE && resp_complete(resp));
    ck_assert_str_eq(resp->text, samples[_i].expected);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("resp");
    TCase *tcase = test_add_case(suite, "streams", NULL, NULL);

    tcase_add_loop_test(tcase, messages_are_abbreviated_as_text, 0, 3);
    tcase_add_loop_test(tcase, test_commands, 0, (int)(sizeof commands / sizeof *commands));
    tcase_add_loop_test(tcase, test_replies, 0, (int)(sizeof replies / sizeof *replies));
    tcase_add_test(tcase, test_limits);
    tcase_add_test(tcase, test_random_bytes);
    return test_run_suite(suite);
}
