/*
 * Tests how a connection fails, drops its requests and reconnects.
 *
 * The allocation test must be linked with --wrap=malloc, --wrap=calloc and --wrap=realloc.
 */
#include "conn/conn.h"

#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "conn_fixture.h"
#include "lock/validity.h"
#include "proto/reader.h"
#include "support.h"

/* ---- failures ----------------------------------------------------------- */

#define INCOMPLETE "a reply was still incomplete after 2000 ms"

START_TEST(test_response_timeout_closes_the_connection)
{
    make_ready();
    now += MS(5000); /* an idle connection has no response timeout */
    ck_assert_int_eq(redlock__conn_next_deadline(conn), REDLOCK__NEVER);
    queue_request(REDLOCK__CMD_SET, 1, 50);
    queue_request(REDLOCK__CMD_SET, 2, 3000);
    send_all();
    now += MS(1500);
    receive("+"); /* the start of a reply counts */
    ck_assert_str_eq(pull_due(), "T1no reply within 50 ms;");
    int64_t deadline = now + MS(2000);
    redlock__conn_handle_deadline(conn, deadline - 1);
    ck_assert_int_eq(redlock__conn_phase(conn), REDLOCK__CONN_READY);
    now += MS(1600);
    ck_assert_str_eq(pull_due(), "T2no reply within 3000 ms;");
    ck_assert_int_eq(redlock__conn_next_deadline(conn), deadline);
    now = deadline;
    redlock__conn_handle_deadline(conn, now);
    assert_down(INCOMPLETE);
    ck_assert_str_eq(pull_all(), "D1wt" INCOMPLETE ";D2wt" INCOMPLETE ";");
    ck_assert_int_eq(redlock__conn_take_task(conn, now), REDLOCK__TASK_ABORT);
    ck_assert_int_eq(redlock__conn_take_task(conn, now), REDLOCK__TASK_CONNECT);
}
END_TEST

START_TEST(test_each_reply_must_end_within_the_response_timeout)
{
    static const char *const starts[] = {"", "+", "$100\r\n", "*9\r\n"};

    make_ready();
    queue_request(REDLOCK__CMD_SET, 1, 9000);
    queue_request(REDLOCK__CMD_GET, 2, 9000);
    send_all();
    receive("+O");
    ck_assert_str_eq(pull_due(), "");
    now += MS(1999);
    receive("K\r\n");
    receive(starts[_i]);
    ck_assert_str_eq(pull_all(), "A1+;");
    now += MS(1999);
    if (_i > 0)
        receive(_i == 3 ? ":1\r\n" : "x");
    ck_assert_str_eq(pull_due(), "");
    now += MS(1);
    ck_assert_str_eq(pull_due(),
                     _i == 0 ? "D2wno data received for 2000 ms;" : "D2w" INCOMPLETE ";");
}
END_TEST

START_TEST(test_dropped_request_reports_whether_it_was_sent)
{
    size_t len;
    make_ready();
    queue_request(REDLOCK__CMD_RELEASE, 1, 50);
    redlock__conn_output(conn, &len);
    queue_request(REDLOCK__CMD_SET, 2, 50);
    queue_request(REDLOCK__CMD_RELEASE, 3, 50);
    redlock__conn_sent(conn, len + (size_t)_i); /* _i bytes of the SET */
    redlock__conn_fail(conn, "reset\n", now);
    ck_assert_uint_eq(redlock__conn_pending_count(conn), 0);
    ck_assert(!redlock__conn_awaits_reply(conn));
    redlock__conn_output(conn, &len);
    ck_assert_uint_eq(len, 0);
    ck_assert_str_eq(pull_all(),
                     _i == 0 ? "D1wreset?;D2reset?;D3reset?;" : "D1wreset?;D2wreset?;D3reset?;");
    ck_assert(redlock__conn_has_task(conn, now));
    ck_assert_int_eq(redlock__conn_take_task(conn, now),
                     _i == 0 ? REDLOCK__TASK_CLOSE : REDLOCK__TASK_ABORT);
}
END_TEST

START_TEST(test_completed_set_needs_no_abort)
{
    make_ready();
    queue_request(REDLOCK__CMD_SET, 1, 50);
    queue_request(REDLOCK__CMD_RELEASE, 2, 50);
    send_all();
    receive("+OK\r\n:"); /* the second reply is incomplete */
    ck_assert_str_eq(pull_all(), "A1+;");
    redlock__conn_fail(conn, "closed by the server", now);
    redlock__conn_fail(conn, "and once more", now);
    assert_down("closed by the server");
    ck_assert_str_eq(pull_all(), "D2wclosed by the server;");
    ck_assert_int_eq(redlock__conn_take_task(conn, now), REDLOCK__TASK_CLOSE);
    ck_assert_uint_eq(redlock__conn_disconnects(conn), 1);
    start_handshake();
    send_all();
    receive("1\r\n"); /* must not complete the previous connection's reply */
    pull_all();
    assert_down("protocol error: a reply starts with byte 0x31");
}
END_TEST

static const struct {
    const char *bytes;
    const char *trace;
} garbage[] = {
    {"\n", "D1wprotocol error: a reply starts with byte 0x0a;"},
    {"*1\r\n*1\r\n+OK\r\n", "D1wprotocol error: a long or nested array;"},
    {"*2\r\n+OK\r\n*0\r\n", "D1wprotocol error: a long or nested array;"},
    {"*257\r\n", "D1wprotocol error: a long or nested array;"},
    {"*1000000\r\n", "D1wprotocol error: a long or nested array;"},
    {"*1\r\n*1000000\r\n", "D1wprotocol error: a long or nested array;"},
    {"*x\r\n", "D1wprotocol error: Bad multi-bulk length;"},
    {"*-2\r\n", "D1wprotocol error: Multi-bulk length out of range;"},
    {"%1\r\n", "D1wprotocol error: a reply starts with byte 0x25;"},
    {">2\r\n", "D1wprotocol error: a reply starts with byte 0x3e;"},
    {"+OK\r\n+OK\r\n", "A1+;"},
    {"+OK\r\n\xff", "A1+;"},
    {"+OK\r\n:x\r\n", "A1+;"},
    {"$abc\r\n", "D1wprotocol error: Bad bulk string length;"},
    {":1x\r\n", "D1wprotocol error: Bad integer value;"},
    {":99999999999999999999\r\n", "D1wprotocol error: Bad integer value;"},
    {"$-2\r\n", "D1wprotocol error: Bulk string length out of range;"},
};

START_TEST(test_malformed_reply_fails_the_connection)
{
    make_ready();
    queue_request(REDLOCK__CMD_SET, 1, 50);
    send_all();
    receive(garbage[_i].bytes);
    ck_assert_str_eq(pull_all(), garbage[_i].trace);
    ck_assert_int_eq(redlock__conn_phase(conn), REDLOCK__CONN_DOWN);
    ck_assert_int_eq(strncmp(redlock__conn_last_error(conn), "protocol error: ", 16), 0);
}
END_TEST

/* Interpose calloc() to observe hiredis's allocations, unless a sanitizer already does. */
#if defined(__GLIBC__) && !defined(__SANITIZE_ADDRESS__) && !defined(__SANITIZE_THREAD__)
#define SEES_CALLOC 1
#else
#define SEES_CALLOC 0
#endif

static size_t largest_calloc; /* bytes */

#if SEES_CALLOC
void *__libc_calloc(size_t count, size_t size);

__attribute__((visibility("default"))) void *calloc(size_t count, size_t size)
{
    if (count * size > largest_calloc)
        largest_calloc = count * size;
    return __libc_calloc(count, size);
}
#endif

START_TEST(test_long_array_is_rejected_before_allocation)
{
    static const struct {
        const char *bytes;
        enum redlock__conn_phase phase;
    } arrays[] = {{"*256\r\n", REDLOCK__CONN_READY}, /* the longest allowed */
                  {"*257\r\n", REDLOCK__CONN_DOWN},
                  {"*1000000\r\n", REDLOCK__CONN_DOWN},
                  {"*1\r\n*1000000\r\n", REDLOCK__CONN_DOWN}};
    make_ready();
    queue_request(REDLOCK__CMD_SET, 1, 50);
    send_all();
    largest_calloc = 0;
    receive(arrays[_i].bytes);
    pull_all();
    size_t taken = largest_calloc;
    ck_assert_int_eq(redlock__conn_phase(conn), arrays[_i].phase);
    if (SEES_CALLOC)
        ck_assert((taken >= 64 * sizeof(void *)) == (_i == 0));
}
END_TEST

START_TEST(test_reply_to_an_unsent_request_fails_the_connection)
{
    make_ready();
    queue_request(REDLOCK__CMD_SET, 1, 50);
    receive("+OK\r\n");
    ck_assert_str_eq(pull_all(), "D1protocol error: unsolicited reply;");
}
END_TEST

START_TEST(test_oversized_reply_fails_the_connection)
{
    static char block[64 * 1024];
    memset(block, 'x', sizeof(block));
    make_ready();
    queue_request(REDLOCK__CMD_RELEASE, 1, 5000);
    send_all();
    receive("$2000000000\r\n");
    for (size_t fed = 0; fed + sizeof(block) < REDLOCK__MAX_REPLY; fed += sizeof(block)) {
        redlock__conn_receive(conn, block, sizeof(block), now);
        ck_assert_str_eq(pull_all(), "");
    }
    redlock__conn_receive(conn, block, sizeof(block), now);
    ck_assert_str_eq(pull_all(), "D1wprotocol error: a reply of more than 1048576 bytes;");
}
END_TEST

START_TEST(test_elements_of_an_array_share_the_size_limit)
{
    static char element[REDLOCK__MAX_REPLY / 4];

    memset(element, 'x', sizeof element - 1);
    element[0] = '+';
    make_ready();
    queue_request(REDLOCK__CMD_GET, 1, 5000);
    send_all();
    receive("*256\r\n");
    for (int i = 0; i < 4; i++) {
        ck_assert_str_eq(pull_all(), "");
        receive(element);
        receive("\r\n");
    }
    ck_assert_str_eq(pull_all(), "D1wprotocol error: a reply of more than 1048576 bytes;");
}
END_TEST

/* A connection that is held parses no replies. */
START_TEST(test_unparsed_input_is_limited)
{
    static const char block[64 * 1024];

    make_ready();
    redlock__conn_pause_replies(conn, true);
    for (size_t fed = 0; fed <= REDLOCK__CONN_MAX_IN; fed += sizeof block) {
        redlock__conn_receive(conn, block, sizeof block, now);
        ck_assert_str_eq(pull_all(), "");
    }
    assert_down("more than 16777216 bytes waiting to be parsed");
}
END_TEST

/* Another application may store a value of any length at the key. */
START_TEST(test_long_value_is_truncated)
{
    static char block[64 * 1024];
    size_t rest = 3 * REDLOCK__MAX_REPLY + 5;
    char header[32];

    memset(block, 'x', sizeof(block));
    snprintf(header, sizeof(header), "$%zu\r\n", rest);
    make_ready();
    for (uint32_t i = 1; i <= 3; i++)
        queue_request(i < 3 ? REDLOCK__CMD_GET : REDLOCK__CMD_SET, i, 5000);
    send_all();
    for (uint32_t i = 1; i <= 2; i++) { /* two long values in a row */
        struct redlock__conn_event event;
        size_t replies = 0, left = rest;

        receive(header);
        while (left > 0) {
            size_t len = left < sizeof(block) ? left : sizeof(block);

            redlock__conn_receive(conn, block, len, now);
            left -= len;
            while (redlock__conn_pull(conn, now, &event)) {
                replies++;
                ck_assert_int_eq(event.result, REDLOCK__RESULT_REPLY);
                ck_assert_uint_eq(event.tag.round, i);
                ck_assert_int_eq(event.reply.vote, REDLOCK_VOTE_OTHER_OWNER);
                ck_assert_uint_eq(strspn(strchr(event.reply.text, ' ') + 1, "x"),
                                  REDLOCK_OWNER_LEN - sizeof "#0123456789abcdef ");
            }
        }
        ck_assert_uint_eq(replies, 1);
        receive(i == 1 ? "\r\n" : "\r"); /* split the last CRLF */
    }
    receive("\n+OK\r\n");
    ck_assert_str_eq(pull_all(), "A3+;");
    ck_assert_int_eq(redlock__conn_phase(conn), REDLOCK__CONN_READY);
}
END_TEST

START_TEST(test_full_queue_fails_the_connection)
{
    struct redlock__conn_event event;
    make_ready();
    for (uint32_t i = 0; i < REDLOCK__CONN_MAX_PENDING; i++)
        ck_assert(queue_request(REDLOCK__CMD_RELEASE, i, i % 7 + 1));
    now += MS(7);
    redlock__conn_handle_deadline(conn, now);
    for (uint32_t i = 0; i < REDLOCK__CONN_MAX_PENDING; i++) {
        ck_assert(redlock__conn_pull(conn, now, &event));
        ck_assert_int_eq(event.result, REDLOCK__RESULT_TIMEOUT);
    }
    ck_assert(!redlock__conn_pull(conn, now, &event));
    ck_assert(!queue_request(REDLOCK__CMD_RELEASE, 99, 10));
    assert_down("more than 65536 pending requests");
    for (uint32_t i = 0; i < REDLOCK__CONN_MAX_PENDING; i++) {
        ck_assert(redlock__conn_pull(conn, now, &event));
        ck_assert_int_eq(event.result, REDLOCK__RESULT_DROPPED);
        ck_assert_uint_eq(event.tag.round, i);
    }
    ck_assert(!redlock__conn_pull(conn, now, &event));
}
END_TEST

START_TEST(test_output_limit_fails_the_connection)
{
    static char block[1024 * 1024];
    struct redlock__bytes bytes = {.len = sizeof(block), .data = block};
    struct redlock__tag tag = {.command = REDLOCK__CMD_GET};
    make_ready();
    for (int i = 0; i < 64; i++)
        ck_assert(redlock__conn_request(conn, &tag, &bytes, now + MS(50), now));
    ck_assert(!redlock__conn_request(conn, &tag, &bytes, now + MS(50), now));
    assert_down("more than 67108864 bytes waiting to be sent");
}
END_TEST

/* Bytes that have been sent do not count toward the limit. */
START_TEST(test_output_limit_applies_after_a_partial_send)
{
    static char block[1024 * 1024];
    struct redlock__bytes bytes = {.len = sizeof(block), .data = block};
    struct redlock__tag tag = {.command = REDLOCK__CMD_GET};
    int waiting = 60 - 10;

    make_ready();
    for (int i = 0; i < 60; i++)
        ck_assert(redlock__conn_request(conn, &tag, &bytes, now + MS(50), now));
    redlock__conn_sent(conn, 10 * sizeof(block));
    while (waiting <= 128 && redlock__conn_request(conn, &tag, &bytes, now + MS(50), now))
        waiting++;
    ck_assert_int_ge(waiting, 64);
    ck_assert_int_le(waiting, 128);
    assert_down("more than 67108864 bytes waiting to be sent");
}
END_TEST

/* ---- backoff ------------------------------------------------------------ */

static void assert_backoff(int64_t backoff_ms)
{
    int64_t backoff = redlock__conn_next_deadline(conn) - now;
    ck_assert_int_ge(backoff, MS(backoff_ms) * 3 / 4);
    ck_assert_int_le(backoff, MS(backoff_ms) * 5 / 4);
    ck_assert_int_ne(redlock__conn_take_task(conn, now), REDLOCK__TASK_CONNECT);
    ck_assert(backoff == 0 || !redlock__conn_has_task(conn, now + backoff - 1));
    now += backoff;
}

static void fail_to_connect(int64_t expected_backoff_ms)
{
    ck_assert_int_eq(redlock__conn_take_task(conn, now), REDLOCK__TASK_CONNECT);
    ck_assert_int_eq(redlock__conn_take_task(conn, now), REDLOCK__TASK_NONE);
    redlock__conn_fail(conn, "refused", now);
    assert_backoff(expected_backoff_ms);
}

START_TEST(test_backoff_doubles_up_to_a_cap)
{
    static const int64_t backoffs[] = {20, 40, 80, 160, 320, 640, 1000, 1000, 1000};
    for (size_t i = 0; i < sizeof(backoffs) / sizeof(backoffs[0]); i++)
        fail_to_connect(backoffs[i]);
    make_ready();
    now += MS(REDLOCK__BACKOFF_CAP_MS);
    redlock__conn_fail(conn, "closed by the server", now);
    assert_backoff(0); /* a stable connection resets the backoff */
    fail_to_connect(20);
    fail_to_connect(40);
}
END_TEST

START_TEST(test_short_lived_connection_does_not_reset_backoff)
{
    static const int64_t backoffs[] = {0, 20, 40, 80, 160, 320, 640, 1000, 1000};
    for (size_t i = 0; i < sizeof(backoffs) / sizeof(backoffs[0]); i++) {
        make_ready();
        now += MS(REDLOCK__BACKOFF_CAP_MS) - 1;
        redlock__conn_fail(conn, "closed by the server", now);
        assert_backoff(backoffs[i]);
    }
}
END_TEST

START_TEST(test_only_a_successful_reply_shortens_the_backoff)
{
    for (int64_t backoff = 20; backoff < 1000; backoff *= 2)
        fail_to_connect(backoff);
    make_ready();
    queue_request(REDLOCK__CMD_SET, 1, 50);
    send_all();
    receive(_i == 0 ? "+OK\r\n" : "-ERR refused\r\n");
    pull_all();
    redlock__conn_fail(conn, "closed by the server", now);
    assert_backoff(_i == 0 ? REDLOCK__RECONNECT_INTERVAL_MS : REDLOCK__BACKOFF_CAP_MS);
}
END_TEST

START_TEST(test_jitter_differs_by_seed)
{
    struct redlock__conn_config config = default_config;
    int64_t first = 0;
    int equal = 0;
    for (config.jitter_seed = 0; config.jitter_seed < 20; config.jitter_seed++) {
        setup_with(&config);
        ck_assert_int_eq(redlock__conn_take_task(conn, now), REDLOCK__TASK_CONNECT);
        redlock__conn_fail(conn, "refused", now);
        equal += redlock__conn_next_deadline(conn) == first ? 1 : 0;
        first = redlock__conn_next_deadline(conn);
        teardown();
    }
    ck_assert_int_eq(equal, 0);
}
END_TEST

START_TEST(test_reconnect_now_is_rate_limited)
{
    for (int64_t backoff = 20; backoff < 1000; backoff *= 2)
        fail_to_connect(backoff);
    ck_assert_int_eq(redlock__conn_take_task(conn, now), REDLOCK__TASK_CONNECT);
    redlock__conn_reconnect_now(conn, now); /* no effect while connecting */
    redlock__conn_fail(conn, "refused", now);
    redlock__conn_take_task(conn, now);
    now += MS(REDLOCK__RECONNECT_INTERVAL_MS);
    redlock__conn_reconnect_now(conn, now);
    ck_assert(!redlock__conn_has_task(conn, now));
    redlock__conn_reconnect_now(conn, now + 1);
    ck_assert_int_eq(redlock__conn_take_task(conn, now + 1), REDLOCK__TASK_CONNECT);
}
END_TEST

/* ---- allocations -------------------------------------------------------- */

void *__real_malloc(size_t size);
void *__real_calloc(size_t count, size_t size);
void *__real_realloc(void *old, size_t size);
void *__wrap_malloc(size_t size);
void *__wrap_calloc(size_t count, size_t size);
void *__wrap_realloc(void *old, size_t size);

static long countdown = -1; /* the allocation that reaches 0 fails; negative: none */
static long allocations;

static bool allocation_fails(void)
{
    allocations++;
    return countdown > 0 && --countdown == 0;
}

void *__wrap_malloc(size_t size)
{
    return allocation_fails() ? NULL : __real_malloc(size);
}

void *__wrap_calloc(size_t count, size_t size)
{
    return allocation_fails() ? NULL : __real_calloc(count, size);
}

void *__wrap_realloc(void *old, size_t size)
{
    return allocation_fails() ? NULL : __real_realloc(old, size);
}

/* Run three connections while allocation number `fail_at` fails. Return true if each queued
 * request got one final event and each connection ended DOWN. This function cannot assert,
 * because Check allocates too. */
static bool run_with_failures(long fail_at)
{
    bool ok = true;
    struct redlock__conn_event event;
    uint32_t queued = 0, ended = 0;
    countdown = fail_at;
    conn = redlock__conn_new(&default_config);
    for (int round = 0; conn != NULL && round < 3; round++) {
        now = redlock__max(now, redlock__conn_next_deadline(conn)) + MS(2000);
        redlock__conn_take_task(conn, now);
        redlock__conn_take_task(conn, now);
        redlock__conn_connected(conn, now);
        send_all();
        receive(HANDSHAKE_REPLIES);
        while (redlock__conn_pull(conn, now, &event))
            ended++;
        for (uint32_t i = 0; i < 200; i++)
            queued += queue_request(REDLOCK__CMD_SET, i, 50) ? 1 : 0;
        send_all();
        receive("+OK\r\n$-1\r\n-ERR x\r\n");
        while (redlock__conn_pull(conn, now, &event))
            ended++;
        redlock__conn_fail(conn, "closed by the server", now);
        while (redlock__conn_pull(conn, now, &event))
            ended++;
        ok = ok && queued == ended && redlock__conn_pending_count(conn) == 0 &&
             redlock__conn_phase(conn) == REDLOCK__CONN_DOWN;
    }
    redlock__conn_free(conn);
    conn = NULL;
    countdown = -1;
    return ok && (fail_at > 0 || queued == 600);
}

START_TEST(test_any_allocation_may_fail)
{
    now = MS(1000);
    allocations = 0;
    bool ok = run_with_failures(-1);
    long total = allocations;
    ck_assert(ok);
    ck_assert_int_gt(total, 0);
    for (long k = 1; k <= total; k++)
        ck_assert_msg(run_with_failures(k), "allocation %ld", k);
}
END_TEST

/* ---- server errors ------------------------------------------------------ */

START_TEST(test_error_before_a_close_is_kept)
{
    start_handshake();
    send_all();
    receive("-ERR no upstream host\r\n");
    redlock__conn_fail(conn, "closed", now);
    assert_down("ERR no upstream host; closed");
}
END_TEST

static const char *const replica_errors[] = {
    "-READONLY You can't write against a read only replica.\r\n",
    "-ERR Error running script (call to f_1): @user_script:1: -READONLY You can't write\r\n",
    "-MASTERDOWN Link with MASTER is down\r\n"};

START_TEST(test_replica_is_reconnected_at_a_limited_rate)
{
    make_ready();
    ck_assert(queue_request(REDLOCK__CMD_RELEASE, 1, 5000));
    send_all();
    receive(replica_errors[_i]);
    (void)pull_all();
    now += MS(1000) - 1;
    (void)pull_due();
    ck_assert_int_eq(redlock__conn_phase(conn), REDLOCK__CONN_READY);
    now++;
    ck_assert_int_eq(redlock__conn_next_deadline(conn), now);
    (void)pull_due();
    ck_assert_mem_eq(redlock__conn_last_error(conn), replica_errors[_i] + 1,
                     strlen(replica_errors[_i]) - 3);
    ck_assert_int_eq(redlock__conn_take_task(conn, now), REDLOCK__TASK_CLOSE);
    make_ready();
    now += MS(5000);
    (void)pull_due();
    ck_assert_int_eq(redlock__conn_phase(conn), REDLOCK__CONN_READY);
}
END_TEST

static const struct {
    struct redlock__host host;
    const char *peer;
    bool announced;
} members[] = {{{"first", 1, ""}, "first:1", false}, {{"", 1, ""}, "first:1", false},
               {{"", 0, ""}, "first:1", false},      {{"second", 2, ""}, "second:2", false},
               {{"first", 2, ""}, "first:2", true},  {{"", 3, ""}, "first:3", true}};

START_TEST(test_only_an_address_outside_the_uri_counts_as_announced)
{
    struct redlock__conn_config config = default_config;

    (void)snprintf(config.address, sizeof config.address, "first:1");
    config.seeds = &(const struct redlock__host){"second", 2, ""};
    config.seed_count = 1;
    setup_with(&config);
    redlock__conn_redirect(conn, &members[_i].host, now);
    ck_assert_int_eq(redlock__conn_take_task(conn, now), REDLOCK__TASK_CONNECT);
    redlock__conn_fail(conn, "refused", now);
    /* The error stays with the server that failed when the connection moves on. */
    redlock__conn_redirect(conn, &(const struct redlock__host){"next", 4, ""}, now);
    ck_assert_str_eq(redlock__conn_peer(conn), members[_i].peer);
    ck_assert_int_eq(strstr(redlock__conn_last_error(conn), "the cluster announces") != NULL,
                     members[_i].announced);
    teardown();
}
END_TEST

static Suite *failures_suite(void)
{
    Suite *suite = suite_create("conn_failures");
    TCase *failures = test_add_case(suite, "failures", setup, teardown);
    TCase *backoffs = test_add_case(suite, "backoff", setup, teardown);
    TCase *no_fixture = test_add_case(suite, "no_fixture", NULL, NULL);
    tcase_add_test(failures, test_response_timeout_closes_the_connection);
    tcase_add_loop_test(failures, test_each_reply_must_end_within_the_response_timeout, 0, 4);
    tcase_add_loop_test(failures, test_dropped_request_reports_whether_it_was_sent, 0, 3);
    tcase_add_test(failures, test_completed_set_needs_no_abort);
    tcase_add_loop_test(failures, test_malformed_reply_fails_the_connection, 0,
                        (int)(sizeof(garbage) / sizeof(garbage[0])));
    tcase_add_loop_test(failures, test_long_array_is_rejected_before_allocation, 0, 4);
    tcase_add_test(failures, test_reply_to_an_unsent_request_fails_the_connection);
    tcase_add_test(failures, test_oversized_reply_fails_the_connection);
    tcase_add_test(failures, test_elements_of_an_array_share_the_size_limit);
    tcase_add_test(failures, test_unparsed_input_is_limited);
    tcase_add_test(failures, test_long_value_is_truncated);
    tcase_add_test(failures, test_full_queue_fails_the_connection);
    tcase_add_test(failures, test_output_limit_fails_the_connection);
    tcase_add_test(failures, test_output_limit_applies_after_a_partial_send);
    tcase_add_test(failures, test_error_before_a_close_is_kept);
    tcase_add_loop_test(failures, test_replica_is_reconnected_at_a_limited_rate, 0, 3);

    tcase_add_test(backoffs, test_backoff_doubles_up_to_a_cap);
    tcase_add_test(backoffs, test_short_lived_connection_does_not_reset_backoff);
    tcase_add_loop_test(backoffs, test_only_a_successful_reply_shortens_the_backoff, 0, 2);
    tcase_add_test(backoffs, test_reconnect_now_is_rate_limited);

    tcase_add_loop_test(no_fixture, test_only_an_address_outside_the_uri_counts_as_announced, 0,
                        (int)(sizeof(members) / sizeof(members[0])));
    tcase_add_test(no_fixture, test_jitter_differs_by_seed);
    tcase_add_test(no_fixture, test_any_allocation_may_fail);
    return suite;
}

int main(void)
{
    return test_run_suite(failures_suite());
}
