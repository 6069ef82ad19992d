/*
 * Tests the detection of native commands from the server's version and from its errors.
 */
#include <check.h>
#include <hiredis/hiredis.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/server_info.h"
#include "support.h"

enum {
    SET_IFEQ = REDLOCK__CAN_SET_IFEQ,
    DELIFEQ = REDLOCK__CAN_DELIFEQ,
    DELEX = REDLOCK__CAN_DELEX,
    EVAL = REDLOCK__CAN_EVAL
};

static void feed_reply(struct redlock__server_info *info, enum redlock__command command, int type,
                       const char *text)
{
    char copy[512];
    redisReply reply = {.type = type, .str = copy, .len = strlen(text)};

    (void)snprintf(copy, sizeof copy, "%s", text);
    redlock__server_info_update(info, command, &reply, 1, 2);
}

static uint32_t detect_commands(const char *lines)
{
    struct redlock__server_info info = {0};
    char text[400];

    (void)snprintf(text, sizeof text,
                   "# Server\r\n%sgcc_version:12.2.0\r\nrun_id:0123abcd\r\nuptime_in_seconds:7\r\n",
                   lines);
    feed_reply(&info, REDLOCK__CMD_INFO_SERVER, REDIS_REPLY_STRING, text);
    ck_assert(info.known[REDLOCK__INFO_SERVER]);
    return info.native_commands;
}

static const struct {
    const char *lines;
    uint32_t native;
} versions[] = {
    {"redis_version:7.0.15\r\n", 0},
    {"redis_version:8.0.2\r\n", 0},
    {"redis_version:8.3.99\r\n", 0},
    {"redis_version:8.4.0\r\n", SET_IFEQ | DELEX},
    {"redis_version:8.10.0\r\n", SET_IFEQ | DELEX},
    {"redis_version:9.0.0\r\n", SET_IFEQ | DELEX},
    {"redis_version:10.1.0\r\n", SET_IFEQ | DELEX},
    {"redis_version:255.255.255\r\n", 0}, /* development build: use scripts */
    {"redis_version:8\r\n", 0},
    {"redis_version:\r\n", 0},
    {"redis_version:eight.four\r\n", 0},
    {"redis_version:-9.5\r\n", 0},
    {"redis_version:7.2.4\r\nserver_name:valkey\r\nvalkey_version:8.0.4\r\n", 0},
    {"redis_version:7.2.4\r\nserver_name:valkey\r\nvalkey_version:8.1.1\r\n", SET_IFEQ},
    {"redis_version:7.2.4\r\nserver_name:valkey\r\nvalkey_version:9.0.0\r\n", SET_IFEQ | DELIFEQ},
    {"redis_version:7.2.4\r\nserver_name:valkey\r\nvalkey_version:9.2.0\r\n",
     SET_IFEQ | DELIFEQ | DELEX},
    {"redis_version:9.9.9\r\nvalkey_version:7.2.5\r\n", 0}, /* valkey_version takes precedence */
    {"redis_version:9.9.9\r\nvalkey_version:?\r\n", 0},
    {"redis_version:8.4.0\r\ngarnet_version:1.0.50\r\n", 0}, /* another product */
    {"dragonfly_version:df-v1.30\r\nredis_version:8.4.0\r\n", 0},
    {"", 0},
};

START_TEST(test_version_determines_native_commands)
{
    ck_assert_uint_eq(detect_commands(versions[_i].lines), versions[_i].native);
}
END_TEST

START_TEST(test_rejected_commands_are_recorded)
{
    static const char noperm[] = "NOPERM User u has no permissions to run the 'x' command";
    struct redlock__server_info info = {0};

    feed_reply(&info, REDLOCK__CMD_EXTEND, REDIS_REPLY_ERROR, "MISCONF no space left");
    feed_reply(&info, REDLOCK__CMD_EXTEND, REDIS_REPLY_ERROR,
               "NOPERM No permissions to access a key");
    feed_reply(&info, REDLOCK__CMD_GET, REDIS_REPLY_ERROR, noperm);
    feed_reply(&info, REDLOCK__CMD_EXTEND, REDIS_REPLY_STRING, noperm);
    ck_assert_uint_eq(info.rejected_commands, 0);
    feed_reply(&info, REDLOCK__CMD_EXTEND_NATIVE, REDIS_REPLY_ERROR, "ERR syntax error");
    ck_assert_uint_eq(info.rejected_commands, SET_IFEQ);
    feed_reply(&info, REDLOCK__CMD_DELEX, REDIS_REPLY_ERROR, "ERR unknown command 'DELEX'");
    ck_assert_uint_eq(info.rejected_commands, SET_IFEQ | DELIFEQ | DELEX);
    feed_reply(&info, REDLOCK__CMD_RELEASE, REDIS_REPLY_ERROR, noperm);
    ck_assert_uint_eq(info.rejected_commands, SET_IFEQ | DELIFEQ | DELEX | EVAL);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("native");
    TCase *native = test_add_case(suite, "native commands", NULL, NULL);

    tcase_add_loop_test(native, test_version_determines_native_commands, 0,
                        (int)(sizeof versions / sizeof versions[0]));
    tcase_add_test(native, test_rejected_commands_are_recorded);
    return test_run_suite(suite);
}
