/*
 * Tests a connection's handshake, requests, replies and timeouts, with input in chunks of any size.
 */
#include "conn/conn.h"

#include <check.h>
#include <stdlib.h>

#include "conn_fixture.h"
#include "support.h"

/* ---- handshake ---------------------------------------------------------- */

START_TEST(test_new_connection_is_down_and_due)
{
    size_t len;
    assert_down("");
    ck_assert(redlock__conn_has_task(conn, 0));
    ck_assert_int_le(redlock__conn_next_deadline(conn), 0);
    ck_assert(!queue_request(REDLOCK__CMD_SET, 1, 50));
    redlock__conn_fail(conn, "nothing going on", now);
    receive("+OK\r\n");
    redlock__conn_output(conn, &len);
    ck_assert_uint_eq(len, 0);
    ck_assert_str_eq(pull_all(), "");
    assert_down("");
    ck_assert_str_eq(redlock__conn_address(conn), default_config.address);
    redlock__conn_free(NULL);
}
END_TEST

static const struct redlock__conn_config auth_config = {
    .user = "me",
    .password = "hunter2",
    .client_name = "lib",
    .database = 3,
    .connect_timeout_ns = MS(1000),
    .response_timeout_ns = MS(2000),
};

/* The server info queries of standard mode, in handshake order. */
#define INFO_QUERIES                                                                               \
    "*2\r\n$4\r\nINFO\r\n$6\r\nserver\r\n"                                                         \
    "*2\r\n$4\r\nINFO\r\n$11\r\nreplication\r\n"                                                   \
    "*2\r\n$4\r\nINFO\r\n$6\r\nmemory\r\n"                                                         \
    "*3\r\n$6\r\nCONFIG\r\n$3\r\nGET\r\n$8\r\n*append*\r\n"                                        \
    "*2\r\n$3\r\nGET\r\n$17\r\nlibredlock:unused\r\n"                                              \
    "*1\r\n$4\r\nTIME\r\n"

START_TEST(test_expired_login_closes_the_connection)
{
    setup();
    make_ready();
    ck_assert(queue_request(REDLOCK__CMD_SET, 1, 50));
    send_all();
    receive("-NOAUTH Authentication required.\r\n");
    pull_all();
    assert_down("NOAUTH Authentication required.");
    teardown();
}
END_TEST

START_TEST(test_replaced_password_is_not_echoed)
{
    setup();
    redlock__conn_set_credentials(conn, NULL, "old-secret", now);
    start_handshake();
    send_all();
    redlock__conn_set_credentials(conn, NULL, "new-secret", now);
    receive("-ERR unknown command AUTH old-secret\r\n");
    pull_all();
    assert_down("the credentials changed during the handshake");
    teardown();
}
END_TEST

START_TEST(test_handshake_sends_auth_select_and_name)
{
    static const char handshake[] =
        "*3\r\n$4\r\nAUTH\r\n$2\r\nme\r\n$7\r\nhunter2\r\n"
        "*2\r\n$6\r\nSELECT\r\n$1\r\n3\r\n"
        "*3\r\n$6\r\nCLIENT\r\n$7\r\nSETNAME\r\n$3\r\nlib\r\n" INFO_QUERIES;
    static const char rest[] = INFO_REPLIES;
    size_t len;
    setup_with(&auth_config);
    start_handshake();
    const char *out = redlock__conn_output(conn, &len);
    ck_assert_uint_eq(len, sizeof(handshake) - 1);
    ck_assert_mem_eq(out, handshake, len);
    redlock__conn_sent(conn, len);

    ck_assert(redlock__conn_awaits_reply(conn));
    ck_assert_uint_eq(redlock__conn_pending_count(conn), 0);
    receive("+OK\r\n+OK\r\n-NOPERM no client rights\r");
    ck_assert_str_eq(pull_all(), "");
    ck_assert_int_eq(redlock__conn_phase(conn), REDLOCK__CONN_HANDSHAKE);
    ck_assert(!queue_request(REDLOCK__CMD_SET, 1, 50));
    receive("\n");
    redlock__conn_receive(conn, rest, sizeof(rest) - 2, now);
    ck_assert_str_eq(pull_all(), "");
    ck_assert_int_eq(redlock__conn_phase(conn), REDLOCK__CONN_HANDSHAKE);
    ck_assert(!queue_request(REDLOCK__CMD_SET, 1, 50));
    receive(rest + sizeof(rest) - 2); /* the last byte of the last reply */
    ck_assert_str_eq(pull_all(), "");
    ck_assert_int_eq(redlock__conn_phase(conn), REDLOCK__CONN_READY);
    ck_assert(!redlock__conn_awaits_reply(conn));
    ck_assert_uint_eq(redlock__conn_connects(conn), 1);
    teardown();
}
END_TEST

static const struct {
    const char *replies;
    const char *text;
} fatal_replies[] = {
    {"-WRONGPASS invalid username-password pair\r\n",
     "WRONGPASS the user name or password is wrong, or the user is disabled"},
    {"-ERR unknown command 'AUTH', args: 'me' 'hunter2'\r\n",
     "ERR a password was sent, but the server does not know AUTH"},
    {"-NOAUTH hunter\r\n",
     "NOAUTH in reply to AUTH; the rest is hidden because it may repeat the password"},
    {"+OK\r\n-ERR DB index is out of range\r\n", "ERR DB index is out of range"},
    {"+OK\r\n+OK\r\n-NOAUTH Authentication required.\r\n", "NOAUTH Authentication required."},
    {"+OK\r\n+OK\r\n-LOADING Redis is loading\r\n", "LOADING Redis is loading"},
    {"+OK\r\n+OK\r\n+OK\r\n-LOADING Redis is loading\r\n", "LOADING Redis is loading"},
    {"+OK\r\n+OK\r\n+OK\r\n" SERVER_REPLY REPLICATION_REPLY MEMORY_REPLY SETTINGS_REPLY
     "-LOADING Valkey is loading the dataset in memory\r\n",
     "LOADING Valkey is loading the dataset in memory"},
    {"+OK\r\n+OK\r\n+OK\r\n" SERVER_REPLY REPLICATION_REPLY MEMORY_REPLY SETTINGS_REPLY
     "-NOAUTH Authentication required.\r\n",
     "NOAUTH Authentication required."},
    {"-ERR max number of clients reached\r\n", "ERR max number of clients reached"},
    {":1\r\n", "unexpected reply to AUTH"},
    {"HTTP/1.1 400 Bad Request\r\n", "protocol error: a reply starts with byte 0x48"},
};

START_TEST(test_rejected_handshake_reports_the_server_error)
{
    setup_with(&auth_config);
    start_handshake();
    send_all();
    receive(fatal_replies[_i].replies);
    ck_assert_str_eq(pull_all(), "");
    assert_down(fatal_replies[_i].text);
    ck_assert_ptr_null(strstr(redlock__conn_last_error(conn), "hunter"));
    ck_assert_int_eq(redlock__conn_take_task(conn, now), REDLOCK__TASK_CLOSE);
    ck_assert_uint_eq(redlock__conn_connects(conn), 0);
    ck_assert_uint_eq(redlock__conn_disconnects(conn), 0);
    teardown();
}
END_TEST

START_TEST(test_server_error_takes_precedence_over_disconnect)
{
    setup_with(&auth_config);
    start_handshake();
    send_all();
    receive(fatal_replies[_i].replies);
    redlock__conn_fail(conn, "closed by the server", now);
    assert_down(fatal_replies[_i].text);
    teardown();
}
END_TEST

START_TEST(test_unsolicited_maxclients_error_is_reported)
{
    start_handshake();
    receive("-ERR max number of clients reached\r\n");
    redlock__conn_fail(conn, "closed by the server", now);
    assert_down("ERR max number of clients reached");
}
END_TEST

START_TEST(test_unsolicited_reply_fails_the_handshake)
{
    start_handshake();
    receive("+OK\r\n");
    ck_assert_str_eq(pull_all(), "");
    assert_down("protocol error: unsolicited reply");
}
END_TEST

START_TEST(test_connect_and_handshake_share_one_timeout)
{
    ck_assert_int_eq(redlock__conn_take_task(conn, now), REDLOCK__TASK_CONNECT);
    int64_t deadline = now + MS(1000);
    ck_assert_int_eq(redlock__conn_next_deadline(conn), deadline);
    redlock__conn_handle_deadline(conn, deadline - 1);
    ck_assert_int_eq(redlock__conn_phase(conn), REDLOCK__CONN_CONNECTING);
    redlock__conn_handle_deadline(conn, deadline);
    assert_down("no connection within 1000 ms");
    redlock__conn_connected(conn, deadline); /* too late: a close is pending */
    assert_down("no connection within 1000 ms");
    ck_assert_int_eq(redlock__conn_take_task(conn, deadline), REDLOCK__TASK_CLOSE);

    now = redlock__conn_next_deadline(conn);
    ck_assert_int_eq(redlock__conn_take_task(conn, now), REDLOCK__TASK_CONNECT);
    deadline = now + MS(1000);
    now += MS(900);
    redlock__conn_connected(conn, now);
    ck_assert_int_eq(redlock__conn_next_deadline(conn), deadline);
    redlock__conn_handle_deadline(conn, deadline);
    assert_down("no reply to the handshake within 1000 ms");
}
END_TEST

/* The last seed gets the whole timeout, and so does every later turn, for a slow network. */
START_TEST(test_first_turn_of_a_seed_leaves_time_for_the_next)
{
    static const struct redlock__host seeds[2];
    static const int64_t timeouts_ms[] = {500, 500, 1000, 1000};
    struct redlock__conn_config config = default_config;

    config.seeds = seeds;
    config.seed_count = 2;
    config.node_bit = 1;
    teardown();
    setup_with(&config);
    for (size_t i = 0; i < sizeof timeouts_ms / sizeof *timeouts_ms; i++) {
        ck_assert_int_eq(redlock__conn_take_task(conn, now), REDLOCK__TASK_CONNECT);
        now += MS(timeouts_ms[i]);
        ck_assert_int_eq(redlock__conn_next_deadline(conn), now);
        redlock__conn_handle_deadline(conn, now);
        ck_assert_int_eq(redlock__conn_take_task(conn, now), REDLOCK__TASK_CLOSE);
        now = redlock__conn_next_deadline(conn);
    }
}
END_TEST

/* ---- server info -------------------------------------------------------- */

START_TEST(test_handshake_records_server_info)
{
    const struct redlock__server_info *info = redlock__conn_server_info(conn);
    int64_t queued_ns = now;
    start_handshake();
    send_all();
    now += MS(3);
    receive(HANDSHAKE_REPLIES);
    pull_all();
    for (int i = 0; i < REDLOCK__INFO_KINDS; i++) {
        ck_assert_int_eq(info->known[i], i != REDLOCK__INFO_MARKER);
        ck_assert_str_eq(info->errors[i].text, "");
    }
    ck_assert_str_eq(info->run_id, RUN_ID);
    ck_assert_int_eq(info->uptime_s, 100);
    ck_assert_int_eq(info->uptime_read_ns, now);
    ck_assert(info->durable && !info->replica);
    ck_assert_int_eq(info->sample.server_us, INT64_C(1700000000123456));
    ck_assert_int_eq(info->sample.sent_ns, queued_ns); /* the time at which it was queued */
    ck_assert_int_eq(info->sample.read_ns, now);
}
END_TEST

/* The replies to the queries of strict mode. The marker must be read before the replication info.
 */
static const struct {
    enum redlock__info_kind kind;
    const char *reply;
} strict_replies[] = {
    {REDLOCK__INFO_SERVER, SERVER_REPLY},           {REDLOCK__INFO_MARKER, MARKER_REPLY},
    {REDLOCK__INFO_REPLICATION, REPLICATION_REPLY}, {REDLOCK__INFO_MEMORY, MEMORY_REPLY},
    {REDLOCK__INFO_SETTINGS, SETTINGS_REPLY},       {REDLOCK__INFO_CLOCK, TIME_REPLY},
};

static const struct {
    const char *reply, *text;
} failures[] = {
    {"-NOPERM no right\r\n", "NOPERM no right"},
    {"-ERR unknown command\r\n", "ERR unknown command"},
    {"-WRONGTYPE a hash\r\n", "WRONGTYPE a hash"},
    {":1700000000\r\n", "malformed reply"},
};

enum {
    STRICT_QUERIES = sizeof strict_replies / sizeof strict_replies[0]
};

START_TEST(test_failed_query_does_not_fail_the_handshake)
{
    int failed = _i % STRICT_QUERIES, failure = _i / STRICT_QUERIES;
    struct redlock__conn_config config = default_config;
    const struct redlock__server_info *info;

    config.strict = true;
    teardown();
    setup_with(&config);
    info = redlock__conn_server_info(conn);
    start_handshake();
    send_all();
    receive("+OK\r\n");
    for (int i = 0; i < STRICT_QUERIES; i++)
        receive(i == failed ? failures[failure].reply : strict_replies[i].reply);
    ck_assert_str_eq(pull_all(), "");
    ck_assert_int_eq(redlock__conn_phase(conn), REDLOCK__CONN_READY);
    for (int i = 0; i < STRICT_QUERIES; i++) {
        enum redlock__info_kind kind = strict_replies[i].kind;

        ck_assert_int_eq(info->known[kind], i != failed);
        ck_assert_str_eq(info->errors[kind].text, i == failed ? failures[failure].text : "");
    }
}
END_TEST

START_TEST(test_reconnect_clears_server_info)
{
    make_ready();
    redlock__conn_fail(conn, "closed by the server", now);
    ck_assert_int_eq(redlock__conn_take_task(conn, now), REDLOCK__TASK_CLOSE);
    now = redlock__conn_next_deadline(conn);
    start_handshake();
    ck_assert_str_eq(redlock__conn_server_info(conn)->run_id, "");
    ck_assert(!redlock__conn_server_info(conn)->known[REDLOCK__INFO_SERVER]);
    ck_assert(!redlock__conn_server_info(conn)->known[REDLOCK__INFO_CLOCK]);
}
END_TEST

static void queue_time_query(uint32_t round)
{
    struct redlock__bytes bytes;
    struct redlock__tag tag = {.command = REDLOCK__CMD_TIME, .round = round};
    ck_assert(redlock__conn_request(conn, &tag, redlock__encode(&bytes, REDLOCK__CMD_TIME, NULL),
                                    now + MS(50), now));
    redlock__bytes_free(&bytes);
}

static const char later_time[] = "*2\r\n$10\r\n1700000009\r\n$6\r\n000042\r\n";

START_TEST(test_array_may_be_split_at_every_byte)
{
    const struct redlock__server_info *info = redlock__conn_server_info(conn);
    size_t first = (size_t)_i;
    make_ready();
    queue_time_query(1);
    queue_request(REDLOCK__CMD_SET, 2, 50);
    send_all();
    redlock__conn_receive(conn, later_time, first, now);
    ck_assert_str_eq(pull_all(), "");
    ck_assert_int_eq(info->sample.server_us, INT64_C(1700000000123456));
    now += MS(1);
    receive(later_time + first);
    ck_assert_str_eq(pull_all(), "A1+;");
    ck_assert_int_eq(info->sample.server_us, INT64_C(1700000009000042));
    ck_assert_int_eq(info->sample.sent_ns, now - MS(1));
    ck_assert_int_eq(info->sample.read_ns, now);
    receive("+OK\r\n");
    ck_assert_str_eq(pull_all(), "A2+;");
}
END_TEST

START_TEST(test_late_reply_updates_server_info)
{
    make_ready();
    queue_time_query(1);
    send_all();
    now += MS(50);
    ck_assert_str_eq(pull_due(), "T1no reply within 50 ms;");
    receive(later_time);
    ck_assert_str_eq(pull_all(), "L1+;");
    ck_assert_int_eq(redlock__conn_server_info(conn)->sample.server_us, INT64_C(1700000009000042));
    ck_assert_int_eq(redlock__conn_server_info(conn)->sample.sent_ns, now - MS(50));
}
END_TEST

START_TEST(test_array_reply_to_a_lock_command_is_an_error)
{
    make_ready();
    queue_request(REDLOCK__CMD_SET, 1, 50);
    queue_request(REDLOCK__CMD_RELEASE, 2, 50);
    send_all();
    receive("*1\r\n+OK\r\n*0\r\n");
    ck_assert_str_eq(pull_all(), "A1unexpected reply type array;A2unexpected reply type array;");
    ck_assert_int_eq(redlock__conn_phase(conn), REDLOCK__CONN_READY);
}
END_TEST

/* ---- requests and replies ----------------------------------------------- */

START_TEST(test_nil_has_no_text_of_an_earlier_reply)
{
    struct redlock__conn_event event;
    struct redlock__tag tag = {.owner = &trace, .command = REDLOCK__CMD_GET};
    struct redlock__bytes bytes;

    make_ready();
    redlock__encode(&bytes, REDLOCK__CMD_GET, &(struct redlock__args){.key = "key", .key_len = 3});
    for (int i = 0; i < 2; i++)
        ck_assert(redlock__conn_request(conn, &tag, &bytes, now + MS(100), now));
    redlock__bytes_free(&bytes);
    send_all();
    receive("$5\r\ntoken\r\n");
    ck_assert(redlock__conn_pull(conn, now, &event));
    ck_assert_str_eq(event.reply.text, "token");
    receive("$-1\r\n");
    ck_assert(redlock__conn_pull(conn, now, &event));
    ck_assert_int_eq(event.reply.vote, REDLOCK_VOTE_FREE);
    ck_assert_str_eq(event.reply.text, "");
}
END_TEST

START_TEST(test_replies_match_requests_in_order)
{
    make_ready();
    ck_assert(queue_request(REDLOCK__CMD_SET, 1, 50));
    ck_assert(queue_request(REDLOCK__CMD_RELEASE, 2, 50));
    ck_assert(queue_request(REDLOCK__CMD_SET, 3, 50));
    ck_assert_uint_eq(redlock__conn_pending_count(conn), 3);
    send_all();
    receive("+OK\r\n:0\r\n-OOM no memory\r\n");
    ck_assert_str_eq(pull_all(), "A1+;A2;A3OOM no memory;");
    ck_assert_uint_eq(redlock__conn_pending_count(conn), 0);
    now = redlock__conn_next_deadline(conn);
    ck_assert_str_eq(pull_due(), "");
    ck_assert_int_eq(redlock__conn_next_deadline(conn), REDLOCK__NEVER);
}
END_TEST

START_TEST(test_late_reply_is_consumed_by_its_own_request)
{
    make_ready();
    queue_request(REDLOCK__CMD_SET, 1, 50);
    send_all();
    ck_assert_int_eq(redlock__conn_next_deadline(conn), now + MS(50));
    now += MS(50);
    redlock__conn_handle_deadline(conn, now);
    ck_assert_str_eq(pull_all(), "T1no reply within 50 ms;");
    ck_assert_str_eq(pull_all(), "");

    queue_request(REDLOCK__CMD_SET, 2, 50);
    send_all();
    receive("+OK\r\n");
    ck_assert_str_eq(pull_all(), "L1+;");
    receive("$-1\r\n");
    ck_assert_str_eq(pull_all(), "A2;");
    ck_assert_int_eq(redlock__conn_phase(conn), REDLOCK__CONN_READY);
}
END_TEST

/* The driver reads before it handles deadlines, so a slow client does not cause timeouts. */
START_TEST(test_reply_read_before_deadline_handling_is_timely)
{
    make_ready();
    queue_request(REDLOCK__CMD_SET, 1, 50);
    queue_request(REDLOCK__CMD_SET, 2, 50);
    send_all();
    now += MS(60);
    receive("+OK\r\n");
    ck_assert_str_eq(pull_all(), "A1+;");
    ck_assert_str_eq(pull_due(), "T2no reply within 50 ms;");
    receive("+OK\r\n");
    ck_assert_str_eq(pull_all(), "L2+;");
}
END_TEST

START_TEST(test_timeouts_are_reported_before_replies)
{
    make_ready();
    queue_request(REDLOCK__CMD_SET, 1, 50);
    queue_request(REDLOCK__CMD_SET, 2, 100);
    send_all();
    now += MS(60);
    redlock__conn_handle_deadline(conn, now);
    receive("+OK\r\n+OK\r\n");
    ck_assert_str_eq(pull_all(), "T1no reply within 50 ms;L1+;A2+;");
}
END_TEST

START_TEST(test_large_batch_of_replies_is_read)
{
    enum {
        REQUESTS = 30000
    };
    static char replies[REQUESTS * 5 + 1];
    struct redlock__conn_event event;
    uint32_t pulled = 0;

    make_ready();
    for (uint32_t i = 0; i < REQUESTS; i++) {
        ck_assert(queue_request(REDLOCK__CMD_SET, i, 5000));
        memcpy(replies + 5 * (size_t)i, "+OK\r\n", 6);
    }
    send_all();
    receive(replies);
    for (; redlock__conn_pull(conn, now, &event); pulled++)
        ck_assert_uint_eq(event.tag.round, pulled);
    ck_assert_uint_eq(pulled, REQUESTS);
    ck_assert(!redlock__conn_awaits_reply(conn));
}
END_TEST

START_TEST(test_each_request_has_its_own_deadline)
{
    make_ready();
    queue_request(REDLOCK__CMD_SET, 1, 80);
    queue_request(REDLOCK__CMD_SET, 2, 20);
    queue_request(REDLOCK__CMD_SET, 3, 50);
    send_all();
    now += MS(20);
    ck_assert_int_eq(redlock__conn_next_deadline(conn), now);
    ck_assert_str_eq(pull_due(), "T2no reply within 20 ms;");
    ck_assert_int_eq(redlock__conn_next_deadline(conn), now + MS(30));
    now += MS(60);
    ck_assert_str_eq(pull_due(), "T1no reply within 80 ms;T3no reply within 50 ms;");
    ck_assert_int_eq(redlock__conn_phase(conn), REDLOCK__CONN_READY);
}
END_TEST

/* A request stays timed out if the clock advances between two pulls. */
START_TEST(test_time_may_advance_during_a_timeout_scan)
{
    struct redlock__conn_event event;
    make_ready();
    queue_request(REDLOCK__CMD_SET, 1, 30);
    queue_request(REDLOCK__CMD_SET, 2, 20);
    queue_request(REDLOCK__CMD_SET, 3, 20);
    send_all();
    receive("+OK\r\n+OK\r\n+OK\r\n");
    now += MS(20);
    redlock__conn_handle_deadline(conn, now);
    ck_assert(redlock__conn_pull(conn, now, &event));
    ck_assert_uint_eq(event.tag.round, 2);
    now += MS(10);
    ck_assert_str_eq(pull_due(), "T3no reply within 20 ms;T1no reply within 30 ms;"
                                 "L1+;L2+;L3+;");
}
END_TEST

/* A driver may pass a slightly older timestamp than in its previous call. */
START_TEST(test_older_timestamp_loses_no_timeout)
{
    struct redlock__conn_event event;
    make_ready();
    for (uint32_t round = 1; round <= 3; round++)
        queue_request(REDLOCK__CMD_SET, round, 20);
    send_all();
    receive("+OK\r\n");
    redlock__conn_handle_deadline(conn, now + MS(20));
    ck_assert(redlock__conn_pull(conn, now + MS(20), &event));
    ck_assert_str_eq(pull_due(), "L1+;");
    now += MS(20);
    ck_assert_str_eq(pull_due(), "T2no reply within 20 ms;T3no reply within 20 ms;");
}
END_TEST

/* ---- chunks ------------------------------------------------------------- */

enum {
    HANDSHAKE_LEN = sizeof(HANDSHAKE_REPLIES) - 1
};

static const char stream[] =
    HANDSHAKE_REPLIES "+OK\r\n$-1\r\n:1\r\n-MISCONF disk\r\n:-1\r\n+OK\r\n$3\r\nabc\r\n";
static const char expected_trace[] =
    "A1+;A2;A3+;A4MISCONF disk;A5;A6+;A7unexpected reply type string;";

static void queue_seven_requests(void)
{
    for (uint32_t round = 1; round <= 7; round++)
        queue_request(round == 3 || round == 5 ? REDLOCK__CMD_RELEASE : REDLOCK__CMD_SET, round,
                      50);
    send_all();
}

/* Feed the stream in chunks of next_len() bytes, pull after each chunk, and check the events. */
static void assert_same_in_chunks(size_t (*next_len)(size_t offset))
{
    char all[sizeof(trace)] = "";
    struct redlock__conn_event event;
    start_handshake();
    send_all();
    for (size_t at = 0; at < sizeof(stream) - 1;) {
        size_t len = next_len(at);
        redlock__conn_receive(conn, stream + at, len, now);
        at += len;
        trace[0] = '\0';
        while (redlock__conn_pull(conn, now, &event))
            trace_event(&event);
        snprintf(all + strlen(all), sizeof(all) - strlen(all), "%s", trace);
        if (at == HANDSHAKE_LEN)
            queue_seven_requests();
    }
    ck_assert_str_eq(all, expected_trace);
    ck_assert(!redlock__conn_awaits_reply(conn));
}

static size_t parameter;

static size_t limit_chunk(size_t offset, size_t len)
{
    size_t rest = (offset < HANDSHAKE_LEN ? HANDSHAKE_LEN : sizeof(stream) - 1) - offset;
    return len < rest ? len : rest;
}

static size_t one_byte(size_t offset)
{
    return limit_chunk(offset, 1);
}

static size_t split_once(size_t offset)
{
    return limit_chunk(offset, offset < parameter ? parameter - offset : sizeof(stream));
}

static size_t random_len(size_t offset)
{
    parameter = parameter * 1103515245 + 12345;
    return limit_chunk(offset, 1 + (parameter >> 16) % 9);
}

START_TEST(test_input_may_arrive_byte_by_byte)
{
    assert_same_in_chunks(one_byte);
}
END_TEST

START_TEST(test_input_may_be_split_anywhere)
{
    for (parameter = 0; parameter < sizeof(stream); parameter++) {
        teardown();
        setup();
        assert_same_in_chunks(split_once);
    }
}
END_TEST

START_TEST(test_input_may_arrive_in_random_chunks)
{
    parameter = (size_t)_i;
    assert_same_in_chunks(random_len);
}
END_TEST

static Suite *conn_suite(void)
{
    Suite *suite = suite_create("conn");
    TCase *auth = test_add_case(suite, "auth", NULL, NULL);
    TCase *handshake = test_add_case(suite, "handshake", setup, teardown);
    TCase *info = test_add_case(suite, "info", setup, teardown);
    TCase *replies = test_add_case(suite, "replies", setup, teardown);
    TCase *chunks = test_add_case(suite, "chunks", setup, teardown);
    tcase_add_test(auth, test_expired_login_closes_the_connection);
    tcase_add_test(auth, test_replaced_password_is_not_echoed);
    tcase_add_test(auth, test_handshake_sends_auth_select_and_name);
    tcase_add_loop_test(auth, test_rejected_handshake_reports_the_server_error, 0,
                        (int)(sizeof(fatal_replies) / sizeof(fatal_replies[0])));
    tcase_add_loop_test(auth, test_server_error_takes_precedence_over_disconnect, 0,
                        (int)(sizeof(fatal_replies) / sizeof(fatal_replies[0])));

    tcase_add_test(handshake, test_new_connection_is_down_and_due);
    tcase_add_test(handshake, test_unsolicited_maxclients_error_is_reported);
    tcase_add_test(handshake, test_unsolicited_reply_fails_the_handshake);
    tcase_add_test(handshake, test_connect_and_handshake_share_one_timeout);
    tcase_add_test(handshake, test_first_turn_of_a_seed_leaves_time_for_the_next);

    tcase_add_test(info, test_handshake_records_server_info);
    tcase_add_loop_test(info, test_failed_query_does_not_fail_the_handshake, 0,
                        STRICT_QUERIES * (int)(sizeof failures / sizeof failures[0]));
    tcase_add_test(info, test_reconnect_clears_server_info);
    tcase_add_loop_test(info, test_array_may_be_split_at_every_byte, 0,
                        (int)sizeof(later_time) - 1);
    tcase_add_test(info, test_late_reply_updates_server_info);
    tcase_add_test(info, test_array_reply_to_a_lock_command_is_an_error);

    tcase_add_test(replies, test_nil_has_no_text_of_an_earlier_reply);
    tcase_add_test(replies, test_replies_match_requests_in_order);
    tcase_add_test(replies, test_late_reply_is_consumed_by_its_own_request);
    tcase_add_test(replies, test_reply_read_before_deadline_handling_is_timely);
    tcase_add_test(replies, test_timeouts_are_reported_before_replies);
    tcase_add_test(replies, test_large_batch_of_replies_is_read);
    tcase_add_test(replies, test_each_request_has_its_own_deadline);
    tcase_add_test(replies, test_time_may_advance_during_a_timeout_scan);
    tcase_add_test(replies, test_older_timestamp_loses_no_timeout);

    tcase_add_test(chunks, test_input_may_arrive_byte_by_byte);
    tcase_add_test(chunks, test_input_may_be_split_anywhere);
    tcase_add_loop_test(chunks, test_input_may_arrive_in_random_chunks, 0, 200);
    return suite;
}

int main(void)
{
    return test_run_suite(conn_suite());
}
