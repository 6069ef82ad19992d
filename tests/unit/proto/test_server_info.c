/*
 * Tests the parsing of server info from Redis, Valkey and proxies. The INFO replies are abridged.
 */
#include "proto/server_info.h"

#include <check.h>
#include <hiredis/hiredis.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "support.h"

#define RUN_ID "89457ccbecf70183a277a64fa256ad1ff9713a15"
#define MALFORMED "malformed reply"

static struct redlock__server_info info;

static void setup(void)
{
    info = (struct redlock__server_info){0};
}

/* Parse the RESP bytes in `wire` and update `info` with the reply. */
static void feed_bytes(enum redlock__command command, const char *wire, size_t len)
{
    redisReader *reader = redisReaderCreate();
    void *reply = NULL;
    ck_assert_int_eq(redisReaderFeed(reader, wire, len), REDIS_OK);
    ck_assert_int_eq(redisReaderGetReply(reader, &reply), REDIS_OK);
    ck_assert_ptr_nonnull(reply);
    redlock__server_info_update(&info, command, reply, 1000, 2000);
    freeReplyObject(reply);
    redisReaderFree(reader);
}

static void feed_reply(enum redlock__command command, const char *wire)
{
    feed_bytes(command, wire, strlen(wire));
}

static void feed_string(enum redlock__command command, const char *text)
{
    char wire[4096];
    int len = snprintf(wire, sizeof(wire), "$%zu\r\n%s\r\n", strlen(text), text);
    feed_bytes(command, wire, (size_t)len);
}

static void assert_failed(enum redlock__info_kind kind, const char *text)
{
    ck_assert(!info.known[kind]);
    ck_assert_str_eq(info.errors[kind].text, text);
}

static void assert_known(enum redlock__info_kind kind)
{
    ck_assert(info.known[kind]);
    ck_assert_str_eq(info.errors[kind].text, "");
}

/* ---- INFO server -------------------------------------------------------- */

static const char redis7_server[] =
    "# Server\r\nredis_version:7.0.15\r\nredis_git_sha1:00000000\r\nredis_mode:standalone\r\n"
    "os:Linux 6.1.0 x86_64\r\narch_bits:64\r\nprocess_id:7343\r\nprocess_supervised:no\r\n"
    "run_id:" RUN_ID "\r\ntcp_port:6379\r\nserver_time_usec:1795988578600219\r\n"
    "uptime_in_seconds:86401\r\nuptime_in_days:1\r\nhz:10\r\nconfigured_hz:10\r\n"
    "executable:/usr/bin/redis-server\r\nconfig_file:\r\nio_threads_active:0\r\n";

static const char valkey8_server[] =
    "# Server\r\nredis_version:7.2.4\r\nserver_name:valkey\r\nvalkey_version:8.0.1\r\n"
    "valkey_release_stage:ga\r\nserver_mode:standalone\r\nprocess_id:1\r\n"
    "run_id:" RUN_ID "\r\ntcp_port:6379\r\nserver_time_usec:1795988578600219\r\n"
    "uptime_in_seconds:86401\r\nuptime_in_days:1\r\nexecutable:/data/valkey-server\r\n"
    "availability_zone:\r\nlistener0:name=tcp,bind=127.0.0.1,bind=-::1,port=6379\r\n";

/* Uses a different field order, bare newlines and fields with similar names. */
static const char proxy_server[] =
    "old_run_id:ffff\nrun_id_2:eeee\nuptime_in_seconds_total:7\nuptime_in_seconds:86401\n"
    "run_id:" RUN_ID;

START_TEST(test_info_server_is_read)
{
    static const char *const texts[] = {redis7_server, valkey8_server, proxy_server};
    feed_string(REDLOCK__CMD_INFO_SERVER, texts[_i]);
    assert_known(REDLOCK__INFO_SERVER);
    ck_assert_str_eq(info.run_id, RUN_ID);
    ck_assert_int_eq(info.uptime_s, 86401);
    ck_assert_int_eq(info.uptime_read_ns, 2000);
}
END_TEST

START_TEST(test_product_and_version_are_read)
{
    static const struct {
        const char *text, *server;
    } cases[] = {
        {redis7_server, "redis 7.0.15"},
        {valkey8_server, "valkey 8.0.1"},
        {proxy_server, ""},
        {"run_id:" RUN_ID "\r\nuptime_in_seconds:1\r\nredis_version:7.4.0\r\n"
         "dragonfly_version:df-v1.2.3-with-a-very-long-name\r\n",
         "dragonfly df-v1.2.3-with-a-very"},
        {"run_id:" RUN_ID "\r\nuptime_in_seconds:1\r\nredis_version:7\x1b[2J\r\n", "redis 7?[2J"},
    };

    feed_string(REDLOCK__CMD_INFO_SERVER, cases[_i].text);
    ck_assert_str_eq(info.server, cases[_i].server);
}
END_TEST

static const struct {
    const char *text;
    enum redlock__server_mode mode;
} modes[] = {{redis7_server, REDLOCK__SERVER_STANDALONE},
             {"redis_mode:cluster\r\n", REDLOCK__SERVER_CLUSTER},
             {"server_mode:sentinel\r\n", REDLOCK__SERVER_SENTINEL},
             {"redict_version:7.3.6\r\nredict_mode:cluster\r\n", REDLOCK__SERVER_CLUSTER},
             {"gcc_mode:fast\r\nredict_mode:sentinel", REDLOCK__SERVER_SENTINEL},
             {"config_file:/etc/redis_mode:cluster\r\n", REDLOCK__SERVER_STANDALONE}};

START_TEST(test_mode_is_read_whatever_the_product)
{
    feed_string(REDLOCK__CMD_INFO_SERVER, modes[_i].text);
    ck_assert_int_eq(info.mode, modes[_i].mode);
}
END_TEST

START_TEST(test_negative_uptime_is_zero)
{
    feed_string(REDLOCK__CMD_INFO_SERVER, "run_id:" RUN_ID "\r\nuptime_in_seconds:-3600\r\n");
    assert_known(REDLOCK__INFO_SERVER);
    ck_assert_int_eq(info.uptime_s, 0);
}
END_TEST

static const struct {
    const char *text, *run_id;
    int64_t uptime_s;
} partial_servers[] = {
    {"", "", -1},
    {"# Server\r\n", "", -1},
    {"run_id:" RUN_ID "\r\n", RUN_ID, -1},
    {"uptime_in_seconds:1\r\n", "", 1},
    {"run_id:\r\nuptime_in_seconds:1\r\n", "", 1},
    {"run_id: " RUN_ID "\r\nuptime_in_seconds:1\r\n", "", 1},
    {"run_id:xyz\r\nuptime_in_seconds:1\r\n", "", 1},
    {"run_id:disabled\r\nuptime_in_seconds:1\r\n", "", 1},
    {"run_id:" RUN_ID "0\r\nuptime_in_seconds:1\r\n", "", 1}, /* too long */
    {"run_id:" RUN_ID "\r\nuptime_in_seconds:\r\n", RUN_ID, -1},
    {"run_id:" RUN_ID "\r\nuptime_in_seconds:soon\r\n", RUN_ID, -1},
    {"run_id:" RUN_ID "\r\nuptime_in_seconds:12.5\r\n", RUN_ID, -1},
    {"run_id:" RUN_ID "\r\nuptime_in_seconds:12s\r\n", RUN_ID, -1},
    {"run_id:" RUN_ID "\r\n uptime_in_seconds:1\r\n", RUN_ID, -1},
    {"run_id:" RUN_ID " uptime_in_seconds:1\r\n", "", -1},
};

START_TEST(test_missing_server_fields_are_unknown)
{
    feed_string(REDLOCK__CMD_INFO_SERVER, partial_servers[_i].text);
    assert_known(REDLOCK__INFO_SERVER);
    ck_assert_str_eq(info.run_id, partial_servers[_i].run_id);
    ck_assert_int_eq(info.uptime_s, partial_servers[_i].uptime_s);
}
END_TEST

/* ---- INFO memory -------------------------------------------------------- */

static const struct {
    const char *text, *policy;
} policies[] = {
    {"maxmemory:1024\r\nmaxmemory_human:1K\r\nmaxmemory_policy:volatile-lru\r\n", "volatile-lru"},
    {"maxmemory:1024\r\nmaxmemory_policy:noeviction\r\n", ""},
    {"maxmemory:0\r\nmaxmemory_policy:volatile-lru\r\n", ""},
    {"maxmemory_policy:allkeys-lfu", "allkeys-lfu"},
    {"used_memory:1024\r\n", ""},
};

START_TEST(test_eviction_policy_is_read)
{
    feed_string(REDLOCK__CMD_INFO_MEMORY, policies[_i].text);
    ck_assert_str_eq(info.eviction_policy, policies[_i].policy);
}
END_TEST

/* ---- INFO replication --------------------------------------------------- */

static const struct {
    const char *text;
    bool replica;
    int64_t replicas;
    const char *promotion;
} replications[] = {
    {"# Replication\r\nrole:master\r\nconnected_slaves:0\r\nmaster_failover_state:no-failover\r\n"
     "master_replid:5916913c9588700bb73e0eafa00e6b6288959097\r\n"
     "master_replid2:0000000000000000000000000000000000000000\r\nmaster_repl_offset:0\r\n"
     "second_repl_offset:-1\r\nrepl_backlog_active:0\r\nrepl_backlog_size:1048576\r\n",
     false, 0, "none"},
    {"# Replication\r\nrole:master\r\nconnected_slaves:2\r\n"
     "slave0:ip=10.0.0.2,port=6379,state=online,offset=14,lag=0,type=replica\r\n"
     "slave1:ip=10.0.0.3,port=6379,state=online,offset=14,lag=1,type=replica\r\n"
     "replicas_waiting_psync:0\r\nmaster_failover_state:no-failover\r\n"
     "second_repl_offset:-1\r\n",
     false, 2, "none"},
    {"# Replication\r\nrole:slave\r\nmaster_host:10.0.0.1\r\nmaster_port:6379\r\n"
     "master_link_status:up\r\nslave_read_only:1\r\nreplica_announced:1\r\n"
     "connected_slaves:0\r\nsecond_repl_offset:-1\r\n",
     true, 0, "none"},
    {"# Replication\r\nrole:master\r\nconnected_slaves:0\r\nmaster_repl_offset:812\r\n"
     "master_replid2:" RUN_ID "\r\nsecond_repl_offset:799\r\n",
     false, 0, RUN_ID "+799"},
    {"role:master\r\nmaster_replid2:" RUN_ID "00\r\nsecond_repl_offset:0\r\n", false, -1,
     RUN_ID "+0"},
    {"second_repl_offset:-1\nconnected_slaves:1\nrole:master", false, 1, "none"},
    {"role:master\r\n", false, -1, "none"},
    {"", false, -1, "none"},
    {"connected_slaves:0\r\nsecond_repl_offset:-1\r\n", false, -1, "none"},
    {"role:slave\r\n", true, -1, "none"},
    {"role:master\r\nconnected_slaves:0\r\n", false, -1, "none"},
    {"role:master\r\nsecond_repl_offset:799\r\n", false, -1, "+799"},
    {"role:master\r\nconnected_slaves:none\r\nsecond_repl_offset:-1\r\n", false, -1, "none"},
    {"role:master\r\nconnected_slaves:0\r\nsecond_repl_offset:\r\n", false, -1, "none"},
};

START_TEST(test_info_replication_is_read)
{
    feed_string(REDLOCK__CMD_INFO_REPLICATION, replications[_i].text);
    assert_known(REDLOCK__INFO_REPLICATION);
    ck_assert_int_eq(info.replica, replications[_i].replica);
    ck_assert_int_eq(info.replicas, replications[_i].replicas);
    ck_assert_str_eq(info.promotion, replications[_i].promotion);
}
END_TEST

START_TEST(test_any_role_but_master_is_a_replica)
{
    static const char *const roles[] = {"slave", "replica", "sentinel", "", "MASTER"};
    char text[128];
    snprintf(text, sizeof(text), "role:%s\r\nconnected_slaves:0\r\nsecond_repl_offset:-1\r\n",
             roles[_i]);
    feed_string(REDLOCK__CMD_INFO_REPLICATION, text);
    ck_assert(info.replica);
}
END_TEST

/* ---- CONFIG GET --------------------------------------------------------- */

#define SETTING(name_len, name, value_len, value)                                                  \
    "$" #name_len "\r\n" name "\r\n$" #value_len "\r\n" value "\r\n"
#define APPEND_ONLY SETTING(10, "appendonly", 3, "yes")
#define FSYNC SETTING(11, "appendfsync", 6, "always")
#define ON_REWRITE SETTING(25, "no-appendfsync-on-rewrite", 2, "no")

static const struct {
    const char *wire;
    bool known, durable;
} settings[] = {
    {"*6\r\n" APPEND_ONLY FSYNC ON_REWRITE, true, true},
    {"*10\r\n" SETTING(13, "appenddirname", 13, "appendonlydir")
         ON_REWRITE SETTING(14, "appendfilename", 14, "appendonly.aof") FSYNC APPEND_ONLY,
     true, true}, /* Redis 7 and Valkey */
    {"*6\r\n" SETTING(10, "appendonly", 2, "no") FSYNC ON_REWRITE, true, false},
    {"*6\r\n" APPEND_ONLY SETTING(11, "appendfsync", 8, "everysec") ON_REWRITE, true, false},
    {"*6\r\n" APPEND_ONLY FSYNC SETTING(25, "no-appendfsync-on-rewrite", 3, "yes"), true, false},
    {"*4\r\n" APPEND_ONLY FSYNC, true, false},
    {"*4\r\n" FSYNC ON_REWRITE, true, false},
    {"*4\r\n" APPEND_ONLY ON_REWRITE, true, false},
    {"*5\r\n" APPEND_ONLY FSYNC "$25\r\nno-appendfsync-on-rewrite\r\n", true, false}, /* odd */
    {"*7\r\n$1\r\nx\r\n" APPEND_ONLY FSYNC ON_REWRITE, true, false},
    {"*6\r\n" APPEND_ONLY FSYNC "$25\r\nno-appendfsync-on-rewrite\r\n:0\r\n", true, false},
    {"*6\r\n" APPEND_ONLY FSYNC ":25\r\n$2\r\nno\r\n", true, false},
    {"*6\r\n" APPEND_ONLY FSYNC "$-1\r\n$-1\r\n", true, false},
    {"*8\r\n" APPEND_ONLY FSYNC ON_REWRITE ":1\r\n:1\r\n", true, true},
    {"*1\r\n$1\r\nx\r\n", true, false},
    {"*0\r\n", false, false},
    {"*-1\r\n", false, false},
    {"$3\r\nyes\r\n", false, false},
    {"+OK\r\n", false, false},
    {":1\r\n", false, false},
};

START_TEST(test_durability_follows_the_aof_settings)
{
    feed_reply(REDLOCK__CMD_SETTINGS, settings[_i].wire);
    ck_assert_int_eq(info.known[REDLOCK__INFO_SETTINGS], settings[_i].known);
    ck_assert_int_eq(info.durable, settings[_i].durable);
    ck_assert_str_eq(info.errors[REDLOCK__INFO_SETTINGS].text, settings[_i].known ? "" : MALFORMED);
}
END_TEST

START_TEST(test_latest_settings_replace_earlier_ones)
{
    feed_reply(REDLOCK__CMD_SETTINGS, settings[0].wire);
    feed_reply(REDLOCK__CMD_SETTINGS, settings[2].wire);
    ck_assert(!info.durable);
}
END_TEST

/* ---- marker ------------------------------------------------------------- */

/* Feed an array of two strings. */
static void feed_pair(enum redlock__command command, const char *first, const char *second)
{
    char wire[2048];
    int len = snprintf(wire, sizeof(wire), "*2\r\n$%zu\r\n%s\r\n$%zu\r\n%s\r\n", strlen(first),
                       first, strlen(second), second);
    feed_bytes(command, wire, (size_t)len);
}

START_TEST(test_marker_is_stored_with_the_server_time)
{
    enum redlock__command command = _i == 0 ? REDLOCK__CMD_READ_MARKER : REDLOCK__CMD_WRITE_MARKER;
    char text[1000] = "";

    feed_pair(command, "text", "1795988578600219");
    assert_known(REDLOCK__INFO_MARKER);
    ck_assert_str_eq(info.marker_text, "text");
    ck_assert_int_eq(info.marker_clock.server_us, INT64_C(1795988578600219));
    ck_assert_int_eq(info.marker_clock.sent_ns, 1000);
    ck_assert_int_eq(info.marker_clock.read_ns, 2000);
    memset(text, 'm', sizeof(text) - 1);
    feed_pair(command, text, "7");
    ck_assert_uint_eq(strlen(info.marker_text), REDLOCK__MARKER_LEN - 1);
    feed_pair(command, "", "7");
    assert_known(REDLOCK__INFO_MARKER);
    ck_assert_str_eq(info.marker_text, "");
}
END_TEST

START_TEST(test_denied_write_keeps_the_marker)
{
    feed_pair(REDLOCK__CMD_READ_MARKER, "old", "7");
    feed_reply(REDLOCK__CMD_WRITE_MARKER, "-NOPERM no set\r\n");
    assert_known(REDLOCK__INFO_MARKER);
    ck_assert_str_eq(info.marker_text, "old");
    ck_assert_str_eq(info.marker_write_error.text, "NOPERM no set");
    feed_pair(REDLOCK__CMD_WRITE_MARKER, "new", "8");
    ck_assert_str_eq(info.marker_write_error.text, "");
}
END_TEST

static const char *const bad_marker_times[] = {"", "x", "7 ", "-7", "1.7e+15", "8000000000000001"};

START_TEST(test_malformed_marker_reply_is_rejected)
{
    feed_pair(REDLOCK__CMD_READ_MARKER, "old", "7");
    feed_pair(REDLOCK__CMD_WRITE_MARKER, "new", bad_marker_times[_i]);
    assert_failed(REDLOCK__INFO_MARKER, MALFORMED);
}
END_TEST

START_TEST(test_marker_with_a_nul_byte_is_rejected)
{
    static const char wire[] = "*2\r\n$3\r\na\0b\r\n$1\r\n5\r\n";

    feed_bytes(REDLOCK__CMD_READ_MARKER, wire, sizeof wire - 1);
    assert_failed(REDLOCK__INFO_MARKER, MALFORMED);
}
END_TEST

/* ---- TIME --------------------------------------------------------------- */

static const struct {
    const char *wire;
    int64_t us;
} times[] = {
    {"*2\r\n$10\r\n1795988578\r\n$6\r\n600219\r\n", INT64_C(1795988578600219)},
    {"*2\r\n$10\r\n1795988578\r\n$1\r\n9\r\n", INT64_C(1795988578000009)},
    {"*2\r\n$1\r\n0\r\n$1\r\n0\r\n", 0},
    {"*2\r\n$10\r\n8000000000\r\n$6\r\n999999\r\n", INT64_C(8000000000999999)},
};

START_TEST(test_time_is_read)
{
    feed_reply(REDLOCK__CMD_TIME, times[_i].wire);
    assert_known(REDLOCK__INFO_CLOCK);
    ck_assert_int_eq(info.sample.server_us, times[_i].us);
    ck_assert_int_eq(info.sample.sent_ns, 1000);
    ck_assert_int_eq(info.sample.read_ns, 2000);
}
END_TEST

static const char *const bad_times[] = {
    "*0\r\n",
    "*-1\r\n",
    "*1\r\n$10\r\n1795988578\r\n",
    "*3\r\n$10\r\n1795988578\r\n$1\r\n0\r\n$1\r\n0\r\n",
    "*2\r\n:1795988578\r\n:600219\r\n",
    "*2\r\n$10\r\n1795988578\r\n$-1\r\n",
    "*2\r\n$10\r\n1795988578\r\n$7\r\n1000000\r\n",
    "*2\r\n$10\r\n1795988578\r\n$2\r\n-1\r\n",
    "*2\r\n$2\r\n-1\r\n$1\r\n0\r\n",
    "*2\r\n$10\r\n8000000001\r\n$1\r\n0\r\n",
    "*2\r\n$20\r\n99999999999999999999\r\n$1\r\n0\r\n",
    "*2\r\n$10\r\n1795988578\r\n$20\r\n99999999999999999999\r\n",
    "$10\r\n1795988578\r\n",
    ":1795988578\r\n",
    "+OK\r\n",
    /* not integers */
    "*2\r\n$4\r\nsoon\r\n$1\r\n0\r\n",
    "*2\r\n$10\r\n1795988578\r\n$0\r\n\r\n",
    "*2\r\n$12\r\n1795988578.5\r\n$1\r\n0\r\n",
};

START_TEST(test_malformed_time_is_rejected)
{
    feed_reply(REDLOCK__CMD_TIME, times[0].wire);
    feed_reply(REDLOCK__CMD_TIME, bad_times[_i]);
    assert_failed(REDLOCK__INFO_CLOCK, MALFORMED);
    ck_assert_int_eq(info.sample.server_us, times[0].us);
}
END_TEST

/* ---- errors ------------------------------------------------------------- */

static const struct {
    enum redlock__command command;
    enum redlock__info_kind kind;
} queries[] = {
    {REDLOCK__CMD_INFO_SERVER, REDLOCK__INFO_SERVER},
    {REDLOCK__CMD_INFO_REPLICATION, REDLOCK__INFO_REPLICATION},
    {REDLOCK__CMD_INFO_MEMORY, REDLOCK__INFO_MEMORY},
    {REDLOCK__CMD_SETTINGS, REDLOCK__INFO_SETTINGS},
    {REDLOCK__CMD_READ_MARKER, REDLOCK__INFO_MARKER},
    {REDLOCK__CMD_TIME, REDLOCK__INFO_CLOCK},
};

START_TEST(test_error_affects_only_its_own_kind)
{
    feed_reply(queries[_i].command, "-NOPERM this user has \x01no permissions\r\n");
    for (int i = 0; i < REDLOCK__INFO_KINDS; i++) {
        ck_assert(!info.known[i]);
        ck_assert_str_eq(info.errors[i].text,
                         i == (int)queries[_i].kind ? "NOPERM this user has ?no permissions" : "");
    }
    ck_assert_str_eq(info.marker_write_error.text, "");
}
END_TEST

START_TEST(test_wrong_reply_type_is_rejected)
{
    static const char *const replies[] = {":1\r\n", "+PONG\r\n", "*2\r\n:1\r\n:2\r\n"};
    for (size_t k = 0; k < 3; k++) {
        if (k == 2 && queries[_i].kind == REDLOCK__INFO_SETTINGS)
            continue; /* valid: an array without the requested settings */
        feed_reply(queries[_i].command, replies[k]);
        assert_failed(queries[_i].kind, MALFORMED);
    }
    feed_reply(queries[_i].command, "$-1\r\n");
    assert_failed(queries[_i].kind, MALFORMED);
}
END_TEST

START_TEST(test_successful_reply_clears_the_error)
{
    feed_reply(REDLOCK__CMD_INFO_SERVER, "-NOPERM no info\r\n");
    assert_failed(REDLOCK__INFO_SERVER, "NOPERM no info");
    feed_string(REDLOCK__CMD_INFO_SERVER, redis7_server);
    assert_known(REDLOCK__INFO_SERVER);
    feed_reply(REDLOCK__CMD_INFO_SERVER, "-NOPERM no more\r\n");
    assert_failed(REDLOCK__INFO_SERVER, "NOPERM no more");
    ck_assert_str_eq(info.run_id, RUN_ID);
}
END_TEST

/* An old value would hide a promotion, a flush or a clock jump. */
START_TEST(test_transient_error_keeps_only_values_that_may_be_old)
{
    enum redlock__info_kind kind = queries[_i].kind;

    info.known[kind] = true;
    feed_reply(queries[_i].command, "-BUSY running a script\r\n");
    ck_assert_int_eq(info.known[kind], kind == REDLOCK__INFO_SERVER ||
                                           kind == REDLOCK__INFO_MEMORY ||
                                           kind == REDLOCK__INFO_SETTINGS);
}
END_TEST

START_TEST(test_other_commands_leave_the_info_unchanged)
{
    static const struct redlock__server_info none;
    for (int command = REDLOCK__CMD_AUTH; command < REDLOCK__CMD_INFO_SERVER; command++) {
        feed_reply((enum redlock__command)command, "$1\r\nx\r\n");
        feed_reply((enum redlock__command)command, "-ERR x\r\n");
    }
    ck_assert_mem_eq(&info, &none, sizeof(info));
    ck_assert_int_eq(redlock__commands[REDLOCK__CMD_WRITE_MARKER].info, REDLOCK__INFO_MARKER);
    for (size_t i = 0; i < sizeof(queries) / sizeof(queries[0]); i++)
        ck_assert_int_eq(redlock__commands[queries[i].command].info, queries[i].kind);
}
END_TEST

#define LENGTH(array) ((int)(sizeof(array) / sizeof(array)[0]))

static void add_reply_tests(TCase *t)
{
    tcase_add_loop_test(t, test_info_server_is_read, 0, 3);
    tcase_add_loop_test(t, test_product_and_version_are_read, 0, 5);
    tcase_add_loop_test(t, test_mode_is_read_whatever_the_product, 0, LENGTH(modes));
    tcase_add_test(t, test_negative_uptime_is_zero);
    tcase_add_loop_test(t, test_missing_server_fields_are_unknown, 0, LENGTH(partial_servers));
    tcase_add_loop_test(t, test_eviction_policy_is_read, 0, LENGTH(policies));
    tcase_add_loop_test(t, test_info_replication_is_read, 0, LENGTH(replications));
    tcase_add_loop_test(t, test_any_role_but_master_is_a_replica, 0, 5);
    tcase_add_loop_test(t, test_durability_follows_the_aof_settings, 0, LENGTH(settings));
    tcase_add_test(t, test_latest_settings_replace_earlier_ones);
    tcase_add_loop_test(t, test_marker_is_stored_with_the_server_time, 0, 2);
    tcase_add_test(t, test_denied_write_keeps_the_marker);
    tcase_add_loop_test(t, test_malformed_marker_reply_is_rejected, 0, LENGTH(bad_marker_times));
    tcase_add_test(t, test_marker_with_a_nul_byte_is_rejected);
    tcase_add_loop_test(t, test_time_is_read, 0, LENGTH(times));
    tcase_add_loop_test(t, test_malformed_time_is_rejected, 0, LENGTH(bad_times));
}

static void add_error_tests(TCase *t)
{
    tcase_add_loop_test(t, test_error_affects_only_its_own_kind, 0, LENGTH(queries));
    tcase_add_loop_test(t, test_wrong_reply_type_is_rejected, 0, LENGTH(queries));
    tcase_add_test(t, test_successful_reply_clears_the_error);
    tcase_add_loop_test(t, test_transient_error_keeps_only_values_that_may_be_old, 0,
                        LENGTH(queries));
    tcase_add_test(t, test_other_commands_leave_the_info_unchanged);
}

int main(void)
{
    Suite *suite = suite_create("server_info");
    TCase *replies = test_add_case(suite, "replies", setup, NULL);
    TCase *errors = test_add_case(suite, "errors", setup, NULL);
    add_reply_tests(replies);
    add_error_tests(errors);

    return test_run_suite(suite);
}
