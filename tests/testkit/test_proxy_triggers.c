/* Tests of each trigger action, with data fragmented in several ways. */
#include "proxy_driver.h"
#include "support.h"

#include <stdio.h>

#define OK "+OK\r\n"
#define COMMANDS 4

enum chunking {
    WHOLE,
    BYTES,
    HALVES, /* every piece ends in the middle of a command */
    CHUNKINGS
};

/* Send `text` in fragments. Ignore errors, because the proxy may have reset the connection. */
static void send_fragmented(int fd, const char *text, enum chunking chunking)
{
    size_t len = strlen(text), piece = chunking == WHOLE ? len : chunking == BYTES ? 1 : 13;

    for (size_t at = 0; at < len; at += piece) {
        size_t n = len - at < piece ? len - at : piece;
        if (send(fd, text + at, n, MSG_NOSIGNAL) != (ssize_t)n)
            ck_assert(errno == EPIPE || errno == ECONNRESET);
    }
}

/* Return `text` repeated `n` times. */
static const char *repeat_text(const char *text, int n)
{
    static char many[1024];

    many[0] = '\0';
    while (n-- > 0)
        strcat(many, text);
    return many;
}

static void arm_trigger(struct trigger trigger)
{
    link_trigger(link_, &trigger);
}

/* The loop index selects the command number and the fragmentation. */
#define K (_i / CHUNKINGS + 1)
#define CHUNKING ((enum chunking)(_i % CHUNKINGS))
#define LOOPS (COMMANDS * CHUNKINGS)

START_TEST(test_drop_request)
{
    size_t lost = strlen(SET_A) * (size_t)(COMMANDS - K + 1);

    arm_trigger((struct trigger){.command = "SET", .k = K, .action = TRIGGER_DROP_REQUEST});
    send_fragmented(client, repeat_text(SET_A, COMMANDS), CHUNKING);
    expect_text(server, repeat_text(SET_A, K - 1));
    AWAIT(link_trigger_fired(link_));
    AWAIT(link_count(link_).dropped[REQUESTS] == lost);
    expect_no_data(server);
    ck_assert_uint_eq(link_commands(link_, "SET"), COMMANDS);
    send_text(server, OK); /* replies are unaffected */
    expect_text(client, OK);
    link_heal(link_);
    expect_reset(client);
    expect_reset(server);
}
END_TEST

START_TEST(test_hold_request)
{
    size_t held = strlen(SET_A) * (size_t)(COMMANDS - K + 1);

    arm_trigger((struct trigger){.command = "SET", .k = K, .action = TRIGGER_HOLD_REQUEST});
    send_fragmented(client, repeat_text(SET_A, COMMANDS), CHUNKING);
    expect_text(server, repeat_text(SET_A, K - 1));
    AWAIT(link_trigger_fired(link_));
    AWAIT(link_count(link_).held[REQUESTS] == held);
    expect_no_data(server);
    if (_i % 2 == 0)
        link_release(link_);
    else
        link_heal(link_);
    expect_text(server, repeat_text(SET_A, COMMANDS - K + 1));
    assert_forwarding();
}
END_TEST

/* Send all requests, and then all replies. */
static void run_pipeline(enum chunking chunking)
{
    send_fragmented(client, repeat_text(SET_A, COMMANDS), chunking);
    expect_text(server, repeat_text(SET_A, COMMANDS));
    send_fragmented(server, repeat_text(OK, COMMANDS), chunking);
}

START_TEST(test_drop_reply)
{
    arm_trigger((struct trigger){.command = "SET", .k = K, .action = TRIGGER_DROP_REPLY});
    run_pipeline(CHUNKING);
    expect_text(client, repeat_text(OK, K - 1));
    AWAIT(link_trigger_fired(link_));
    AWAIT(link_count(link_).dropped[REPLIES] == 5 * (size_t)(COMMANDS - K + 1));
    expect_no_data(client);
    send_text(client, PING); /* requests still arrive */
    expect_text(server, PING);
    link_heal(link_);
    expect_reset(client);
    expect_reset(server);
}
END_TEST

START_TEST(test_hold_reply)
{
    arm_trigger((struct trigger){.command = "SET", .k = K, .action = TRIGGER_HOLD_REPLY});
    run_pipeline(CHUNKING);
    expect_text(client, repeat_text(OK, K - 1));
    AWAIT(link_trigger_fired(link_));
    AWAIT(link_count(link_).held[REPLIES] == 5 * (size_t)(COMMANDS - K + 1));
    expect_no_data(client);
    link_release(link_);
    expect_text(client, repeat_text(OK, COMMANDS - K + 1));
    assert_forwarding();
}
END_TEST

START_TEST(test_cut)
{
    arm_trigger((struct trigger){.command = "SET", .k = K, .action = TRIGGER_CUT_REPLY});
    run_pipeline(CHUNKING);
    AWAIT(link_trigger_fired(link_));
    expect_text(client, repeat_text(OK, K - 1));
    expect_reset(client);
    ck_assert_uint_eq(link_count(link_).resets, 1);
    ck_assert_uint_eq(link_count(link_).open, 0);
    open_pair();
    assert_forwarding();
}
END_TEST

/* Cut at every offset of a reply, and beyond its end. */
START_TEST(test_cut_reply)
{
    const char *reply = "*2\r\n$1\r\nx\r\n:1\r\n";
    char part[32];

    arm_trigger((struct trigger){.k = 2, .action = TRIGGER_CUT_REPLY, .bytes = (unsigned)_i});
    send_text(client, GET_A GET_A GET_A);
    expect_text(server, GET_A GET_A GET_A);
    send_text(server, OK);
    send_fragmented(server, reply, _i % 2 == 0 ? WHOLE : HALVES);
    send_fragmented(server, OK, WHOLE);
    expect_text(client, OK);
    (void)snprintf(part, sizeof part, "%.*s", _i, reply);
    expect_text(client, part);
    expect_reset(client);
    AWAIT(link_trigger_fired(link_));
}
END_TEST

START_TEST(test_key)
{
    arm_trigger(
        (struct trigger){.command = "SET", .key = "b", .k = 1, .action = TRIGGER_DROP_REQUEST});
    send_text(client, SET_A "*2\r\n$3\r\nGET\r\n$1\r\nb\r\n" SET_B);
    AWAIT(link_trigger_fired(link_));
    expect_text(server, SET_A "*2\r\n$3\r\nGET\r\n$1\r\nb\r\n");
    expect_no_data(server);
    ck_assert_uint_eq(link_count(link_).dropped[REQUESTS], strlen(SET_B));
    ck_assert_uint_eq(link_commands(link_, "SET"), 2);
    ck_assert_uint_eq(link_commands(link_, "GET"), 1);
    ck_assert_uint_eq(link_commands(link_, "DEL"), 0);
    ck_assert_uint_eq(link_count(link_).commands, 3);
}
END_TEST

#define EVAL "*4\r\n$4\r\nEVAL\r\n$8\r\nreturn 1\r\n"
#define EVALSHA "*4\r\n$7\r\nEVALSHA\r\n$4\r\n0123\r\n$1\r\n1\r\n$1\r\nk\r\n"

START_TEST(test_key_of_script)
{
    const char *before = EVALSHA EVAL "$1\r\n0\r\n$1\r\nk\r\n";
    const char *meant = EVAL "$1\r\n1\r\n$1\r\nk\r\n";

    arm_trigger(
        (struct trigger){.command = "EVAL", .key = "k", .k = 1, .action = TRIGGER_HOLD_REQUEST});
    send_bytewise(client, before);
    send_bytewise(client, meant);
    expect_text(server, before);
    AWAIT(link_trigger_fired(link_));
    expect_no_data(server);
    link_release(link_);
    expect_text(server, meant);
}
END_TEST

/* A trigger counts the commands of all connections from the time it is armed. */
START_TEST(test_counts_over_connections)
{
    int first_client = client, first_server = server;

    send_text(client, SET_A);
    expect_text(server, SET_A);
    arm_trigger((struct trigger){.command = "SET", .k = 3, .action = TRIGGER_DROP_REQUEST});
    open_pair();
    for (int i = 0; i < 2; i++) {
        send_text(i == 0 ? client : first_client, SET_A);
        expect_text(i == 0 ? server : first_server, SET_A);
    }
    ck_assert(!link_trigger_fired(link_));
    send_text(client, SET_A);
    AWAIT(link_trigger_fired(link_));
    expect_no_data(server);
    send_text(first_client, SET_A); /* the other connection is unaffected */
    expect_text(first_server, SET_A);
    link_heal(link_);
    expect_reset(client);
    send_text(first_client, SET_A);
    expect_text(first_server, SET_A);
    close_socket(&first_client);
    close_socket(&first_server);
}
END_TEST

START_TEST(test_trigger_is_replaced_or_healed)
{
    arm_trigger((struct trigger){.command = "SET", .k = 1, .action = TRIGGER_DROP_REQUEST});
    arm_trigger((struct trigger){.command = "GET", .k = 1, .action = TRIGGER_DROP_REQUEST});
    send_text(client, SET_A);
    expect_text(server, SET_A);
    link_heal(link_);
    send_text(client, GET_A);
    expect_text(server, GET_A);
    ck_assert(!link_trigger_fired(link_));
    ck_assert_uint_eq(link_count(link_).triggered, 0);
}
END_TEST

START_TEST(test_healing_a_trigger_leaves_other_faults)
{
    link_flow(link_, REPLIES, FLOW_HOLD);
    arm_trigger((struct trigger){.command = "SET", .k = 1, .action = TRIGGER_DROP_REQUEST});
    link_heal_trigger(link_);
    send_text(client, SET_A);
    expect_text(server, SET_A);
    send_text(server, OK);

    arm_trigger((struct trigger){.command = "GET", .k = 1, .action = TRIGGER_HOLD_REQUEST});
    send_text(client, GET_A);
    AWAIT(link_trigger_fired(link_));
    link_heal_trigger(link_);
    expect_text(server, GET_A);
    expect_no_data(client);

    arm_trigger((struct trigger){.command = "SET", .k = 1, .action = TRIGGER_DROP_REQUEST});
    send_text(client, SET_A);
    AWAIT(link_trigger_fired(link_));
    link_heal_trigger(link_);
    expect_reset(client);
}
END_TEST

/* Healing cancels a fault that is waiting for its reply. */
START_TEST(test_heal_before_reply)
{
    arm_trigger((struct trigger){.command = "SET", .k = 1, .action = TRIGGER_CUT_REPLY});
    send_text(client, SET_A);
    expect_text(server, SET_A);
    link_heal(link_);
    send_text(server, OK);
    expect_text(client, OK);
    assert_forwarding();
}
END_TEST

/* Two effects on one connection, in the order of the replies. */
START_TEST(test_effects_apply_in_reply_order)
{
    arm_trigger((struct trigger){.command = "SET", .k = 1, .action = TRIGGER_HOLD_REPLY});
    send_text(client, SET_A);
    expect_text(server, SET_A);
    arm_trigger((struct trigger){.command = "GET", .k = 1, .action = TRIGGER_DROP_REPLY});
    send_text(client, GET_A);
    expect_text(server, GET_A);
    send_text(server, OK "$-1\r\n");
    AWAIT(link_trigger_fired(link_));
    ck_assert_uint_eq(link_count(link_).triggered, 2);
    expect_no_data(client);
    link_release(link_);
    expect_text(client, OK);
    ck_assert_uint_eq(link_count(link_).dropped[REPLIES], 5);
}
END_TEST

/* Data that is not RESP is forwarded but not counted as commands. */
START_TEST(test_opaque)
{
    arm_trigger((struct trigger){.k = 1, .action = TRIGGER_DROP_REQUEST});
    send_text(client, "\x16\x03\x01 PING\r\n" PING);
    expect_text(server, "\x16\x03\x01 PING\r\n" PING);
    send_text(server, "?\r\n" OK);
    expect_text(client, "?\r\n" OK);
    ck_assert_uint_eq(link_count(link_).commands, 0);
}
END_TEST

/* A partial command is forwarded when the client closes. */
START_TEST(test_half_a_command)
{
    send_text(client, PING "*2\r\n$3\r\nGE");
    expect_text(server, PING);
    close_socket(&client);
    expect_text(server, "*2\r\n$3\r\nGE");
    expect_eof(server);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("proxy_triggers");
    TCase *actions = test_add_case(suite, "actions", setup, teardown);
    TCase *matching = test_add_case(suite, "matching", setup, teardown);

    tcase_add_loop_test(actions, test_drop_request, 0, LOOPS);
    tcase_add_loop_test(actions, test_hold_request, 0, LOOPS);
    tcase_add_loop_test(actions, test_drop_reply, 0, LOOPS);
    tcase_add_loop_test(actions, test_hold_reply, 0, LOOPS);
    tcase_add_loop_test(actions, test_cut, 0, LOOPS);
    tcase_add_loop_test(actions, test_cut_reply, 0, 20);
    tcase_add_test(matching, test_key);
    tcase_add_test(matching, test_key_of_script);
    tcase_add_test(matching, test_counts_over_connections);
    tcase_add_test(matching, test_trigger_is_replaced_or_healed);
    tcase_add_test(matching, test_healing_a_trigger_leaves_other_faults);
    tcase_add_test(matching, test_heal_before_reply);
    tcase_add_test(matching, test_effects_apply_in_reply_order);
    tcase_add_test(matching, test_opaque);
    tcase_add_test(matching, test_half_a_command);
    return test_run_suite(suite);
}
