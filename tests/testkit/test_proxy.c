/* Tests of forwarding, and of faults that affect whole connections. */
#include "proxy_driver.h"
#include "support.h"

#include <hiredis/hiredis.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>

#define LARGE_SIZE 200000 /* bytes: more than one read */

START_TEST(test_data_is_forwarded_and_counted)
{
    struct link_count count;

    assert_forwarding();
    count = link_count(link_);
    ck_assert_uint_eq(count.accepted, 1);
    ck_assert_uint_eq(count.open, 1);
    ck_assert_uint_eq(count.commands, 1);
    ck_assert_uint_eq(count.bytes[REQUESTS], strlen(PING));
    ck_assert_uint_eq(count.bytes[REPLIES], 7);
}
END_TEST

START_TEST(test_fin_is_forwarded)
{
    int *from = _i == 0 ? &client : &server, *to = _i == 0 ? &server : &client;

    send_text(*from, PING);
    ck_assert_int_eq(shutdown(*from, SHUT_WR), 0);
    expect_text(*to, PING);
    expect_eof(*to);
    send_text(*to, "+PONG\r\n"); /* the opposite direction stays open */
    expect_text(*from, "+PONG\r\n");
    close_socket(to);
    expect_eof(*from);
    AWAIT(link_count(link_).open == 0);
    ck_assert_uint_eq(link_count(link_).resets, 0);
}
END_TEST

START_TEST(test_reset_by_peer)
{
    int *from = _i == 0 ? &client : &server, *to = _i == 0 ? &server : &client;

    send_text(*from, PING);
    expect_text(*to, PING);
    reset_socket(from);
    expect_reset(*to);
    AWAIT(link_count(link_).open == 0);
}
END_TEST

START_TEST(test_write_to_closed_server_resets_client)
{
    send_text(server, "+OK\r\n");
    close_socket(&server);
    expect_text(client, "+OK\r\n");
    expect_eof(client);
    send_text(client, PING);
    AWAIT(link_count(link_).open == 0);
    ck_assert_int_eq(send(client, PING, 1, MSG_NOSIGNAL), -1);
}
END_TEST

START_TEST(test_target_refuses)
{
    close_socket(&listening);
    open_client();
    expect_reset(client);
    ck_assert_uint_eq(link_count(link_).refused, 1);
    ck_assert_uint_eq(link_count(link_).open, 1); /* the first connection stays open */
}
END_TEST

/* A full queue blocks the sender without losing data. */
START_TEST(test_back_pressure)
{
    static char block[1024 * 1024];
    size_t written = 0, got = 0;
    ssize_t n;

    link_flow(link_, REPLIES, FLOW_HOLD);
    for (int quiet = 0; quiet < 20 || link_count(link_).bytes[REPLIES] < 7 * sizeof block;) {
        n = send(server, block, sizeof block, MSG_NOSIGNAL | MSG_DONTWAIT);
        written += n > 0 ? (size_t)n : 0;
        quiet = n > 0 ? 0 : quiet + 1;
        (void)nanosleep(&(struct timespec){.tv_nsec = MS}, NULL);
    }
    ck_assert_uint_lt(link_count(link_).bytes[REPLIES], 9 * sizeof block);
    ck_assert_uint_gt(written, link_count(link_).bytes[REPLIES]);
    link_heal(link_);
    for (; got < written; got += (size_t)n) {
        n = recv(client, block, sizeof block, 0);
        ck_assert_int_gt(n, 0);
    }
    ck_assert_uint_eq(got, written);
}
END_TEST

START_TEST(test_reset)
{
    int first_client = client, first_server = server;

    open_pair();
    open_client(); /* the proxy may not have accepted it yet */
    link_reset(link_);
    expect_reset(first_client);
    expect_reset(first_server);
    expect_reset(server);
    expect_reset(client);
    ck_assert_uint_eq(link_count(link_).open, 0);
    ck_assert_uint_eq(link_count(link_).resets, 3);
    close_socket(&first_client);
    close_socket(&first_server);
}
END_TEST

START_TEST(test_refuse)
{
    int port = link_port(link_);

    for (int i = 0; i < 3; i++) {
        link_refuse(link_, true);
        link_refuse(link_, true);
        ck_assert_int_eq(try_connect(port), -1);
        ck_assert_int_eq(errno, ECONNREFUSED);
        assert_forwarding(); /* existing connections are unaffected */
        if (i % 2 == 0)
            link_refuse(link_, false);
        else
            link_heal(link_);
        close_socket(&client);
        close_socket(&server);
        open_pair();
        assert_forwarding();
    }
}
END_TEST

START_TEST(test_refused_port_is_kept)
{
    struct sockaddr_in address = {.sin_family = AF_INET};
    int fd = configure_socket(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));

    link_refuse(link_, true);
    address.sin_port = htons((in_port_t)link_port(link_));
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    ck_assert_int_eq(bind(fd, (struct sockaddr *)&address, sizeof address), -1);
    ck_assert_int_eq(errno, EADDRINUSE);
    close_socket(&fd);
}
END_TEST

START_TEST(test_blackhole_accepts_but_never_forwards)
{
    int blackholed;

    link_blackhole(link_, true);
    open_client();
    blackholed = client;
    send_text(blackholed, PING);
    AWAIT(link_count(link_).dropped[REQUESTS] == strlen(PING));
    expect_no_data(blackholed);
    ck_assert_int_eq(poll(&(struct pollfd){.fd = listening, .events = POLLIN}, 1, 0), 0);
    if (_i == 0)
        link_blackhole(link_, false);
    else
        link_heal(link_);
    expect_reset(blackholed);
    close_socket(&blackholed);
    close_socket(&server);
    open_pair();
    assert_forwarding();
}
END_TEST

START_TEST(test_blackholed_client_can_disconnect)
{
    link_blackhole(link_, true);
    open_client();
    AWAIT(link_count(link_).open == 2);
    close_socket(&client);
    AWAIT(link_count(link_).open == 1);
}
END_TEST

START_TEST(test_half_open)
{
    link_half_open(link_);
    expect_eof(server);
    send_text(client, PING);
    AWAIT(link_count(link_).dropped[REQUESTS] == strlen(PING));
    expect_no_data(client);
    close_socket(&server);
    link_blackhole(link_, false); /* does not heal a half-open connection */
    expect_no_data(client);
    link_heal(link_);
    expect_reset(client);
    close_socket(&client);
    open_pair();
    assert_forwarding();
}
END_TEST

START_TEST(test_new_target_resets_connections)
{
    int port, other = listen_anywhere(&port);

    link_target(link_, port);
    expect_reset(client);
    expect_reset(server);
    close_socket(&client);
    close_socket(&server);
    close_socket(&listening);
    listening = other;
    open_pair();
    assert_forwarding();
}
END_TEST

START_TEST(test_reset_chance)
{
    int before = 0, instead = 0;

    link_reset_chance(link_, 1);
    for (int i = 0; i < 30; i++) {
        char byte;
        close_socket(&client);
        close_socket(&server);
        open_pair();
        send_text(client, PING);
        if (recv(server, &byte, 1, 0) == 1) {
            (void)send(server, "+PONG\r\n", 7, MSG_NOSIGNAL);
            instead++;
        } else {
            before++;
        }
        expect_reset(client);
    }
    ck_assert_int_gt(before, 3);
    ck_assert_int_gt(instead, 3);
    ck_assert_uint_eq(link_count(link_).resets, 30);
}
END_TEST

static pthread_mutex_t events_mutex = PTHREAD_MUTEX_INITIALIZER;
static char events[1024];

static void listener(void *context, const char *link, const char *event, int64_t n)
{
    char line[64];

    (void)snprintf(line, sizeof line, "%s %s %d, ", link, event, (int)n);
    (void)pthread_mutex_lock(&events_mutex);
    strcat(events, line);
    (void)pthread_mutex_unlock(&events_mutex);
    if (*(struct link **)context != NULL) /* a listener may call the proxy */
        (void)link_count(*(struct link **)context);
}

START_TEST(test_listener)
{
    struct link *known = NULL;
    int port;

    events[0] = '\0';
    listening = listen_anywhere(&port);
    proxy = proxy_start(1, listener, &known);
    link_ = known = proxy_link(proxy, "L", port);
    open_pair();
    link_trigger(link_, &(struct trigger){.k = 1, .action = TRIGGER_HOLD_REQUEST});
    send_text(client, PING);
    AWAIT(link_trigger_fired(link_));
    link_reset(link_);
    close_socket(&server);
    close_socket(&client);
    close_socket(&listening);
    open_client();
    expect_reset(client);
    proxy_stop(proxy);
    ck_assert_str_eq(events, "L connected 1, L trigger 1, L reset 1, L connected 2, L refused 2, "
                             "L closed 2, ");
    close_socket(&client);
}
END_TEST

/* Stop the proxy with connections in every state. */
START_TEST(test_stop_closes_all_descriptors)
{
    int before = count_descriptors(), pairs[8][2];

    setup();
    close_socket(&client);
    close_socket(&server);
    for (int i = 0; i < 8; i++) {
        open_pair();
        pairs[i][0] = client;
        pairs[i][1] = server;
        send_text(client, PING);
        if (i == 1)
            reset_socket(&pairs[i][0]);
        else if (i == 2)
            close_socket(&pairs[i][1]);
        else if (i == 3)
            link_flow(link_, REQUESTS, FLOW_HOLD);
        else if (i == 5)
            link_half_open(link_);
        else if (i == 6)
            link_reset(link_);
    }
    for (int i = 0; i < 8; i++)
        for (int side = 0; side < 2; side++)
            close_socket(&pairs[i][side]);
    client = server = -1;
    proxy_stop(proxy);
    proxy = NULL;
    close_socket(&listening);
    ck_assert_int_eq(count_descriptors(), before);
}
END_TEST

static redisContext *connect_redis(void)
{
    redisContext *redis =
        redisConnectWithTimeout("127.0.0.1", link_port(link_), (struct timeval){.tv_sec = 10});

    ck_assert_ptr_nonnull(redis);
    ck_assert_int_eq(redis->err, 0);
    ck_assert_int_eq(redisSetTimeout(redis, (struct timeval){.tv_sec = 10}), REDIS_OK);
    return redis;
}

static void assert_reply(redisContext *redis, const char *command, const char *text)
{
    redisReply *reply = redisCommand(redis, command);

    ck_assert_msg(reply != NULL, "%s: %s", command, redis->errstr);
    ck_assert_str_eq(reply->str, text);
    freeReplyObject(reply);
}

/* Assert that a binary value of `n` bytes survives a round trip. */
static void assert_round_trip(redisContext *redis, size_t n)
{
    char *text = malloc(n);
    redisReply *reply;

    ck_assert_ptr_nonnull(text);
    for (size_t i = 0; i < n; i++)
        text[i] = (char)(i * 7 + i / 251);
    reply = redisCommand(redis, "SET many %b", text, n);
    ck_assert_ptr_nonnull(reply);
    freeReplyObject(reply);
    reply = redisCommand(redis, "GET many");
    ck_assert_ptr_nonnull(reply);
    ck_assert_uint_eq(reply->len, n);
    ck_assert_int_eq(memcmp(reply->str, text, n), 0);
    freeReplyObject(reply);
    free(text);
}

START_TEST(test_real_server)
{
    redisContext *redis;

    servers_start(1);
    proxy = proxy_start(1, NULL, NULL);
    link_ = proxy_link(proxy, "real", servers_port(0));
    redis = connect_redis();
    assert_round_trip(redis, LARGE_SIZE);
    link_slice(link_, REQUESTS, 1, 0);
    link_slice(link_, REPLIES, 1, 0);
    assert_round_trip(redis, 3000);
    link_heal(link_);
    link_trigger(link_, &(struct trigger){"SET", "x", 2, TRIGGER_DROP_REPLY, 0});
    assert_reply(redis, "SET x 1", "OK");
    ck_assert_int_eq(redisAppendCommand(redis, "SET x 2"), REDIS_OK);
    ck_assert_int_eq(redisBufferWrite(redis, NULL), REDIS_OK);
    AWAIT(link_trigger_fired(link_));
    redisFree(redis);
    link_heal(link_);
    redis = connect_redis();
    assert_reply(redis, "GET x", "2"); /* executed although its reply was dropped */
    servers_kill(0);
    ck_assert_ptr_null(redisCommand(redis, "GET x"));
    redisFree(redis);
    proxy_stop(proxy);
}
END_TEST

static void add_connection_tests(TCase *connections)
{
    tcase_add_test(connections, test_data_is_forwarded_and_counted);
    tcase_add_loop_test(connections, test_fin_is_forwarded, 0, 2);
    tcase_add_loop_test(connections, test_reset_by_peer, 0, 2);
    tcase_add_test(connections, test_write_to_closed_server_resets_client);
    tcase_add_test(connections, test_target_refuses);
    tcase_add_test(connections, test_back_pressure);
    tcase_add_test(connections, test_reset);
    tcase_add_test(connections, test_refuse);
    tcase_add_test(connections, test_refused_port_is_kept);
    tcase_add_loop_test(connections, test_blackhole_accepts_but_never_forwards, 0, 2);
    tcase_add_test(connections, test_blackholed_client_can_disconnect);
    tcase_add_test(connections, test_half_open);
    tcase_add_test(connections, test_new_target_resets_connections);
    tcase_add_test(connections, test_reset_chance);
}

int main(void)
{
    Suite *suite = suite_create("proxy");
    TCase *connections = test_add_case(suite, "connections", setup, teardown);
    TCase *whole = test_add_case(suite, "proxy", NULL, NULL);

    add_connection_tests(connections);
    tcase_add_test(whole, test_listener);
    tcase_add_test(whole, test_stop_closes_all_descriptors);
    tcase_add_test(whole, test_real_server);
    return test_run_suite(suite);
}
