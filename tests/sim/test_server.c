/*
 * The server model matches Redis in command parsing, key expiry and error replies.
 */
#include <stdio.h>
#include <string.h>

#include "proto/command.h"
#include "scenario.h"
#include "support.h"

/* Lock values of two owners. */
#define OURS "0123456789abcdef0123456789abcdef"
#define THEIRS "fedcba9876543210fedcba9876543210"

static struct sim_server server;
static struct sim_peer peer;
static struct sim_reply reply;
static struct redlock__bytes wire;

static void setup(void)
{
    sim_server_init(&server, 0);
    peer = (struct sim_peer){0};
}

static void teardown(void)
{
    sim_server_destroy(&server);
}

/* Execute and free an encoded command. Return the reply without its final CRLF. */
static const char *run_command(struct redlock__bytes *bytes, int64_t now_ns)
{
    struct sim_args args;
    size_t used = sim_parse(bytes->data, bytes->len, &args);
    ck_assert_uint_eq(used, bytes->len);
    sim_server_execute(&server, &peer, &args, now_ns, &reply);
    redlock__bytes_free(bytes);
    ck_assert_uint_gt(reply.len, 2);
    reply.data[reply.len - 2] = '\0';
    return reply.data;
}

static const char *set(const char *value, int64_t ttl_ms, int64_t now_ns)
{
    return run_command(
        redlock__encode(
            &wire, REDLOCK__CMD_SET,
            &(struct redlock__args){.key = "k", .key_len = 1, .value = value, .numbers = {ttl_ms}}),
        now_ns);
}

static const char *get(int64_t now_ns)
{
    return run_command(
        redlock__encode(&wire, REDLOCK__CMD_GET, &(struct redlock__args){.key = "k", .key_len = 1}),
        now_ns);
}

START_TEST(test_parser_waits_for_a_complete_command)
{
    struct sim_args args;
    redlock__encode(
        &wire, REDLOCK__CMD_SET,
        &(struct redlock__args){.key = "a\r\n\0b", .key_len = 5, .value = OURS, .numbers = {1000}});
    for (size_t len = 0; len < wire.len; len++)
        ck_assert_uint_eq(sim_parse(wire.data, len, &args), 0);
    ck_assert_uint_eq(sim_parse(wire.data, wire.len, &args), wire.len);
    ck_assert_uint_eq(args.count, 6);
    ck_assert_uint_eq(args.len[1], 5);
    ck_assert_int_eq(memcmp(args.data[1], "a\r\n\0b", 5), 0);
    redlock__bytes_free(&wire);
}
END_TEST

START_TEST(test_parser_rejects_malformed_commands)
{
    static const char *const wrong[] = {"PING\r\n",
                                        "*0\r\n",
                                        "*1\r\n+PING\r\n",
                                        "*1\r\n$x\r\n",
                                        "*99\r\n$4\r\nPING\r\n",
                                        "*1\r\n$4\r\nPINGxx",
                                        "*1\rx$4\r\nPING\r\n",
                                        "*\r\n"};
    struct sim_args args;
    ck_assert_uint_eq(sim_parse(wrong[_i], strlen(wrong[_i]), &args), SIZE_MAX);
}
END_TEST

START_TEST(test_key_expires_by_the_wall_clock)
{
    int64_t odd_ns = 300 * SIM_US; /* not on a millisecond boundary */
    server.early = _i == 1;
    ck_assert_str_eq(set(OURS, 50, odd_ns), "+OK");
    ck_assert_str_eq(set(THEIRS, 50, odd_ns), "$-1");
    int64_t last_ns = server.early ? 50 * SIM_MS - 1 : 51 * SIM_MS - 1;
    ck_assert_str_eq(get(last_ns), "$32\r\n" OURS);
    ck_assert_str_eq(get(last_ns + 1), "$-1");
    ck_assert_str_eq(set(THEIRS, 50, last_ns + 1), "+OK");
}
END_TEST

START_TEST(test_clock_jumps_and_drift_affect_expiry)
{
    ck_assert_str_eq(set(OURS, 1000, 0), "+OK");
    sim_server_jump_clock(&server, 500 * SIM_MS);
    ck_assert_str_eq(run_command(redlock__encode(&wire, REDLOCK__CMD_PTTL,
                                                 &(struct redlock__args){.key = "k", .key_len = 1}),
                                 0),
                     ":500");
    sim_server_jump_clock(&server, -SIM_S);
    ck_assert_str_eq(run_command(redlock__encode(&wire, REDLOCK__CMD_PTTL,
                                                 &(struct redlock__args){.key = "k", .key_len = 1}),
                                 0),
                     ":1500");
    sim_server_set_rate(&server, 500000, 0);
    ck_assert_str_eq(run_command(redlock__encode(&wire, REDLOCK__CMD_PTTL,
                                                 &(struct redlock__args){.key = "k", .key_len = 1}),
                                 SIM_S),
                     ":0");
    ck_assert_str_eq(get(SIM_S + SIM_MS), "$-1");
    ck_assert_str_eq(run_command(redlock__encode(&wire, REDLOCK__CMD_PTTL,
                                                 &(struct redlock__args){.key = "k", .key_len = 1}),
                                 SIM_S + SIM_MS),
                     ":-2");
}
END_TEST

START_TEST(test_scripts_check_the_owner)
{
    ck_assert_str_eq(
        run_command(redlock__encode(&wire, REDLOCK__CMD_EXTEND,
                                    &(struct redlock__args){
                                        .key = "k", .key_len = 1, .value = OURS, .numbers = {500}}),
                    0),
        ":0");
    ck_assert_str_eq(set(OURS, 100, 0), "+OK");
    ck_assert_str_eq(
        run_command(
            redlock__encode(&wire, REDLOCK__CMD_EXTEND,
                            &(struct redlock__args){
                                .key = "k", .key_len = 1, .value = THEIRS, .numbers = {500}}),
            0),
        ":-1");
    ck_assert_str_eq(
        run_command(redlock__encode(&wire, REDLOCK__CMD_EXTEND,
                                    &(struct redlock__args){
                                        .key = "k", .key_len = 1, .value = OURS, .numbers = {500}}),
                    50 * SIM_MS),
        ":1");
    ck_assert_str_eq(run_command(redlock__encode(&wire, REDLOCK__CMD_PTTL,
                                                 &(struct redlock__args){.key = "k", .key_len = 1}),
                                 50 * SIM_MS),
                     ":500");
    ck_assert_str_eq(run_command(redlock__encode(&wire, REDLOCK__CMD_RELEASE,
                                                 &(struct redlock__args){
                                                     .key = "k", .key_len = 1, .value = THEIRS}),
                                 0),
                     ":-1");
    ck_assert_str_eq(run_command(redlock__encode(&wire, REDLOCK__CMD_RELEASE,
                                                 &(struct redlock__args){
                                                     .key = "k", .key_len = 1, .value = OURS}),
                                 0),
                     ":1");
    ck_assert_str_eq(run_command(redlock__encode(&wire, REDLOCK__CMD_RELEASE,
                                                 &(struct redlock__args){
                                                     .key = "k", .key_len = 1, .value = OURS}),
                                 0),
                     ":0");
}
END_TEST

START_TEST(test_databases_are_separate)
{
    ck_assert_str_eq(set(OURS, 100, 0), "+OK");
    ck_assert_str_eq(run_command(redlock__encode(&wire, REDLOCK__CMD_SELECT,
                                                 &(struct redlock__args){.numbers = {3}}),
                                 0),
                     "+OK");
    ck_assert_str_eq(set(THEIRS, 100, 0), "+OK");
    ck_assert_str_eq(get(0), "$32\r\n" THEIRS);
}
END_TEST

START_TEST(test_commands_require_authentication)
{
    server.password = "secret";
    ck_assert_int_eq(strncmp(set(OURS, 100, 0), "-NOAUTH", 7), 0);
    ck_assert_int_eq(
        strncmp(run_command(redlock__encode(&wire, REDLOCK__CMD_AUTH,
                                            &(struct redlock__args){.texts = {NULL, "wrong"}}),
                            0),
                "-WRONGPASS", 10),
        0);
    ck_assert_int_eq(strncmp(set(OURS, 100, 0), "-NOAUTH", 7), 0);
    ck_assert_str_eq(
        run_command(redlock__encode(&wire, REDLOCK__CMD_AUTH,
                                    &(struct redlock__args){.texts = {"default", "secret"}}),
                    0),
        "+OK");
    ck_assert_str_eq(set(OURS, 100, 0), "+OK");
}
END_TEST

START_TEST(test_key_of_another_type_fails_scripts_and_blocks_set)
{
    sim_server_set(&server, "k", "", 0, 0)->other_type = true;
    ck_assert_str_eq(set(OURS, 100, 0), "$-1");
    ck_assert_int_eq(
        strncmp(run_command(
                    redlock__encode(&wire, REDLOCK__CMD_EXTEND,
                                    &(struct redlock__args){
                                        .key = "k", .key_len = 1, .value = OURS, .numbers = {5}}),
                    0),
                "-WRONGTYPE", 10),
        0);
    ck_assert_int_eq(strncmp(get(0), "-WRONGTYPE", 10), 0);
    ck_assert_str_eq(run_command(redlock__encode(&wire, REDLOCK__CMD_PTTL,
                                                 &(struct redlock__args){.key = "k", .key_len = 1}),
                                 0),
                     ":-1");
}
END_TEST

START_TEST(test_injected_error_affects_only_its_command)
{
    server.error[SIM_SET] = "MISCONF Errors writing to the AOF file";
    ck_assert_str_eq(set(OURS, 100, 0), "-MISCONF Errors writing to the AOF file");
    ck_assert_str_eq(get(0), "$-1");
    ck_assert_uint_eq(server.count[SIM_SET], 1);
    ck_assert_uint_eq(server.entry_count, 0);
}
END_TEST

START_TEST(test_expired_keys_are_freed)
{
    char value[32];
    for (int k = 0; k < 10 * (int)SIM_MAX_ENTRIES; k++) {
        snprintf(value, sizeof(value), "t%d", k);
        ck_assert_str_eq(set(value, 1, k * 10 * SIM_MS), "+OK");
    }
    ck_assert_uint_eq(server.entry_count, 1);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("server model");
    TCase *t = test_add_case(suite, "server", setup, teardown);

    tcase_add_test(t, test_parser_waits_for_a_complete_command);
    tcase_add_loop_test(t, test_parser_rejects_malformed_commands, 0, 8);
    tcase_add_loop_test(t, test_key_expires_by_the_wall_clock, 0, 2);
    tcase_add_test(t, test_clock_jumps_and_drift_affect_expiry);
    tcase_add_test(t, test_scripts_check_the_owner);
    tcase_add_test(t, test_databases_are_separate);
    tcase_add_test(t, test_commands_require_authentication);
    tcase_add_test(t, test_key_of_another_type_fails_scripts_and_blocks_set);
    tcase_add_test(t, test_injected_error_affects_only_its_command);
    tcase_add_test(t, test_expired_keys_are_freed);
    return test_run_suite(suite);
}
