/* Tests of holding, dropping, delaying, slicing and throttling data. */
#include "proxy_driver.h"
#include "support.h"

static void drop_data(enum direction direction)
{
    link_flow(link_, direction, FLOW_DROP);
}

static void hold_data(enum direction direction)
{
    link_flow(link_, direction, FLOW_HOLD);
}

static uint64_t held(enum direction direction)
{
    return link_count(link_).held[direction];
}

START_TEST(test_hold)
{
    enum direction direction = _i % 2 == 0 ? REQUESTS : REPLIES;
    int from = direction == REQUESTS ? client : server,
        to = direction == REQUESTS ? server : client;

    hold_data(direction);
    send_text(from, PING);
    AWAIT(held(direction) == strlen(PING));
    send_text(from, GET_A);
    AWAIT(held(direction) == strlen(PING GET_A));
    expect_no_data(to);
    send_text(to, "+OK\r\n"); /* the opposite direction is unaffected */
    expect_text(from, "+OK\r\n");
    if (_i < 2)
        link_flow(link_, direction, FLOW_PASS);
    else
        link_heal(link_);
    expect_text(to, PING GET_A);
    assert_forwarding();
    ck_assert_uint_eq(held(direction), strlen(PING GET_A));
}
END_TEST

START_TEST(test_hold_new_connection)
{
    hold_data(REPLIES);
    close_socket(&client);
    close_socket(&server);
    open_pair();
    send_text(server, "+OK\r\n");
    AWAIT(held(REPLIES) == 5);
    expect_no_data(client);
    link_heal(link_);
    expect_text(client, "+OK\r\n");
}
END_TEST

/* Held requests survive an orderly close by the client. */
START_TEST(test_closed_client_is_delivered)
{
    hold_data(REQUESTS);
    send_text(client, SET_A);
    AWAIT(held(REQUESTS) == strlen(SET_A));
    close_socket(&client);
    send_text(server, "+OK\r\n"); /* the client has closed, so its kernel sends a reset */
    AWAIT(link_count(link_).bytes[REPLIES] == 5);
    expect_no_data(server);
    link_heal(link_);
    expect_text(server, SET_A);
    expect_eof(server);
    close_socket(&server);
    AWAIT(link_count(link_).open == 0);
}
END_TEST

/* A reset by the client discards held requests. */
START_TEST(test_abandoned_requests_are_dropped)
{
    int descriptors;

    hold_data(REQUESTS);
    send_text(client, SET_A);
    AWAIT(held(REQUESTS) == strlen(SET_A));
    descriptors = count_descriptors();
    reset_socket(&client);
    AWAIT(count_descriptors() == descriptors - 2); /* both ends of the client connection */
    expect_no_data(server);                        /* the reset is held, too */
    link_heal(link_);
    expect_reset(server);
    AWAIT(link_count(link_).open == 0);
}
END_TEST

/* Delayed bytes are already in the network, so they arrive before the reset. */
START_TEST(test_abandoned_requests_that_are_delayed_arrive)
{
    link_delay(link_, REQUESTS, (struct delay){.base_ns = 30 * MS});
    send_text(client, SET_A);
    AWAIT(link_count(link_).delayed[REQUESTS] == strlen(SET_A));
    reset_socket(&client);
    expect_text(server, SET_A);
    expect_reset(server);
}
END_TEST

START_TEST(test_drop_breaks_only_affected_connections)
{
    enum direction direction = _i % 2 == 0 ? REQUESTS : REPLIES;
    int from, to;
    int idle_client = client, idle_server = server;

    open_pair(); /* only this connection loses data */
    from = direction == REQUESTS ? client : server;
    to = direction == REQUESTS ? server : client;
    drop_data(direction);
    send_text(from, PING);
    AWAIT(link_count(link_).dropped[direction] == strlen(PING));
    expect_no_data(to);
    send_text(to, "+OK\r\n");
    expect_text(from, "+OK\r\n");
    if (_i < 2)
        link_flow(link_, direction, FLOW_PASS);
    else
        link_heal(link_);
    expect_reset(client);
    expect_reset(server);
    ck_assert_uint_eq(link_count(link_).resets, 1);
    close_socket(&client);
    close_socket(&server);
    client = idle_client;
    server = idle_server;
    assert_forwarding(); /* this connection lost no data */
}
END_TEST

START_TEST(test_drop_discards_fin)
{
    int first = client;

    drop_data(REPLIES);
    if (_i == 0)
        close_socket(&server);
    else
        reset_socket(&server);
    open_pair();
    send_text(client, PING); /* once this is counted, the proxy has handled the close */
    expect_text(server, PING);
    expect_no_data(first);
    link_heal(link_);
    expect_reset(first);
    close_socket(&first);
    assert_forwarding();
}
END_TEST

START_TEST(test_drop_discards_held_data)
{
    hold_data(REQUESTS);
    send_text(client, PING);
    AWAIT(held(REQUESTS) == strlen(PING));
    drop_data(REQUESTS);
    ck_assert_uint_eq(link_count(link_).dropped[REQUESTS], strlen(PING));
    hold_data(REQUESTS);
    send_text(client, PING); /* data after a gap is dropped too */
    AWAIT(link_count(link_).dropped[REQUESTS] == 2 * strlen(PING));
    expect_no_data(server);
    link_heal(link_);
    expect_reset(client);
}
END_TEST

START_TEST(test_drop_discards_held_fin)
{
    int first = client;

    hold_data(REPLIES);
    send_text(server, "+OK\r\n");
    close_socket(&server);
    open_pair();
    send_text(client, PING); /* once this is counted, the proxy has handled the close */
    expect_text(server, PING);
    drop_data(REPLIES);
    ck_assert_uint_eq(link_count(link_).dropped[REPLIES], 5);
    expect_no_data(first);
    link_heal(link_);
    expect_reset(first);
    close_socket(&first);
}
END_TEST

START_TEST(test_delay)
{
    int64_t before = clock_now_ns();

    link_delay(link_, REQUESTS, (struct delay){.base_ns = 20 * MS});
    link_delay(link_, REPLIES,
               (struct delay){.distribution = DELAY_UNIFORM, .base_ns = 20 * MS, .spread_ns = MS});
    assert_forwarding();
    ck_assert_int_ge(clock_now_ns() - before, 39 * MS);
    ck_assert_uint_eq(link_count(link_).delayed[REQUESTS], strlen(PING));
    ck_assert_uint_eq(link_count(link_).delayed[REPLIES], 7);
    link_heal(link_);
    assert_forwarding();
    ck_assert_uint_eq(link_count(link_).delayed[REQUESTS], strlen(PING));
}
END_TEST

/* Random delays reorder neither the data nor the FIN. */
START_TEST(test_delay_keeps_order)
{
    char text[301];

    for (int i = 0; i < 300; i++)
        text[i] = (char)('a' + i % 26);
    text[300] = '\0';
    link_delay(link_, REPLIES, (struct delay){DELAY_PARETO, 0, MS / 4});
    send_bytewise(server, text);
    close_socket(&server);
    expect_text(client, text);
    expect_eof(client);
}
END_TEST

START_TEST(test_heal_delivers_delayed_data)
{
    link_delay(link_, REQUESTS, (struct delay){.base_ns = 60000 * MS});
    send_text(client, PING);
    AWAIT(link_count(link_).delayed[REQUESTS] == strlen(PING));
    expect_no_data(server);
    link_heal(link_);
    expect_text(server, PING);
}
END_TEST

START_TEST(test_slice)
{
    int64_t before = clock_now_ns();
    char piece[8];
    ssize_t n, most = 0;

    link_slice(link_, REQUESTS, 3, 2 * MS);
    send_text(client, SET_A); /* 27 bytes: nine slices, eight gaps */
    for (size_t got = 0; got < strlen(SET_A); got += (size_t)n) {
        n = recv(server, piece, sizeof piece, 0);
        ck_assert_int_gt(n, 0);
        ck_assert_int_eq(memcmp(piece, &SET_A[got], (size_t)n), 0);
        most = n > most ? n : most;
    }
    ck_assert_int_ge(most, 3);
    ck_assert_int_ge(clock_now_ns() - before, 16 * MS);
    send_text(server, "+OK\r\n");
    expect_text(client, "+OK\r\n");
}
END_TEST

START_TEST(test_bandwidth)
{
    char text[1001];
    int64_t before = clock_now_ns();

    memset(text, 'x', 1000);
    text[1000] = '\0';
    link_bandwidth(link_, REPLIES, 20000); /* five writes, 10 ms apart */
    send_text(server, text);
    expect_text(client, text);
    ck_assert_int_ge(clock_now_ns() - before, 35 * MS);
}
END_TEST

START_TEST(test_flow_changes_within_a_pipeline)
{
    link_flow_at(link_, "SET", 2, REQUESTS, _i == 0 ? FLOW_HOLD : FLOW_DROP);
    send_text(client, SET_A GET_A SET_B PING);
    expect_text(server, SET_A GET_A);
    AWAIT(link_commands(link_, "PING") == 1);
    expect_no_data(server);
    link_flow(link_, REQUESTS, FLOW_PASS);
    if (_i == 0)
        expect_text(server, SET_B PING);
    else
        expect_reset(server);
}
END_TEST

START_TEST(test_held_requests_outlive_a_disconnected_client)
{
    hold_data(REQUESTS);
    send_text(client, SET_A);
    AWAIT(link_count(link_).queued[REQUESTS] == strlen(SET_A));
    link_disconnect_clients(link_);
    expect_reset(client);
    expect_no_data(server);
    link_release(link_);
    expect_text(server, SET_A);
    expect_eof(server);
    ck_assert_uint_eq(link_count(link_).detached, 1);
    close_socket(&server);
    AWAIT(link_count(link_).detached == 0);
}
END_TEST

static void add_flow_tests(TCase *flows)
{
    tcase_add_loop_test(flows, test_flow_changes_within_a_pipeline, 0, 2);
    tcase_add_test(flows, test_held_requests_outlive_a_disconnected_client);
    tcase_add_loop_test(flows, test_hold, 0, 4);
    tcase_add_test(flows, test_hold_new_connection);
    tcase_add_test(flows, test_closed_client_is_delivered);
    tcase_add_test(flows, test_abandoned_requests_are_dropped);
    tcase_add_test(flows, test_abandoned_requests_that_are_delayed_arrive);
    tcase_add_loop_test(flows, test_drop_breaks_only_affected_connections, 0, 4);
    tcase_add_loop_test(flows, test_drop_discards_fin, 0, 2);
    tcase_add_test(flows, test_drop_discards_held_data);
    tcase_add_test(flows, test_drop_discards_held_fin);
    tcase_add_test(flows, test_delay);
    tcase_add_test(flows, test_delay_keeps_order);
    tcase_add_test(flows, test_heal_delivers_delayed_data);
    tcase_add_test(flows, test_slice);
    tcase_add_test(flows, test_bandwidth);
}

int main(void)
{
    Suite *suite = suite_create("proxy_flows");
    TCase *flows = test_add_case(suite, "flows", setup, teardown);

    add_flow_tests(flows);
    return test_run_suite(suite);
}
