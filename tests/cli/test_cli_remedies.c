/*
 * Provoke an error, follow the remedy that it suggests, and check that the message goes away.
 *
 * Remedies that need TLS or a proxy are tested with those features.
 */
#include <check.h>
#include <hiredis/hiredis.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "driver.h"
#include "servers.h"
#include "support.h"

/* The scripts run in a shell. $A, $B and $C are the URIs of new servers, the node list is $A, and
 * `redis` sends a command to $A. If `provoke` contains STRICT, the first quarantine is skipped. */
struct remedy {
    const char *provoke; /* script that prints the advice */
    const char *advice;
    const char *follow; /* script that must succeed without printing the advice */
};

#define PRELUDE                                                                                    \
    "redlock() { \"$CLI\" --node-timeout 10m --connect-timeout 10m \"$@\"; }; "                    \
    "redis() { redis-cli -u \"$A\" \"$@\" >/dev/null; }; "                                         \
    "export REDLOCK_NODES=$A; "
#define LOCK "redlock run -w 0 --ttl 10m k true"
#define DOCTOR "redlock doctor"
#define STRICT "export REDLOCK_MAX_TTL=10m; "
#define THREE_NODES "REDLOCK_NODES=$A,$B,$C; "
#define AS_USER "REDLOCK_NODES=redis://locks:password@${A#*//}; "
#define ACL(rules) "redis ACL SETUSER default " rules "; "
#define CONFIG(setting) "redis CONFIG SET " setting "; "
#define AWAIT_INFO(text) "until redis-cli -u $A INFO | grep -q " text "; do sleep 0.01; done; "
#define ADD_REPLICA                                                                                \
    "redis-cli -u $B REPLICAOF 127.0.0.1 ${A##*:}; " AWAIT_INFO("connected_slaves:1")
#define SNAPSHOT "$(redis-cli -u $A CONFIG GET dir | tail -n 1)/dump.rdb"

static const struct remedy remedies[] = {
    /* Usage errors. */
    {"redlock run --ttl 1ms k true", "for example to 10s", "redlock run --ttl 10s k true"},
    {"redlock acquire --ttl 10m k >$FILE; redlock extend typo $(cat $FILE)", "for another key",
     "redlock extend k $(cat $FILE)"},
    {"redlock acquire --ttl 10m k >$FILE; redlock release typo $(cat $FILE)", "for another key",
     "redlock release k $(cat $FILE)"},
    {"REDLOCK_NODES=; " LOCK, "export REDLOCK_NODES=", LOCK},
    {"redlock acquire --ttl 600 k", "write 600ms or 600s", "redlock acquire --ttl 600s k"},
    {"redlock acquire --ttl 1d k", "ms, s, m or h", "redlock acquire --ttl 24h k"},
    {"redlock acquire -w 99999h k", "use 'forever'", "redlock acquire -w forever k"},
    {"redlock acquire --ttl 1ms k", "raise --ttl", "redlock acquire --ttl 1m k"},
    {"redlock run --ttl 10m --drift-ppm 200000 --grace 5m k true", "lower --grace",
     "redlock run --ttl 10m --drift-ppm 200000 --grace 1m k true"},
    {"redlock run -- -k true", "run -- KEY -- CMD", "redlock run -- -k -- true"},
    {"redlock acquire libredlock:k", "use another key", LOCK},
    {"redlock release k", "ticket that acquire printed",
     "redlock release k $(redlock acquire --ttl 10m k)"},
    {"redlock show --nodes-file redis://:secret@host", "with --node", "redlock show --node $A"},
    {"redlock show --node $A --nodes-file f", "not both", "redlock show --node $A"},
    {"redlock doctor $A", "takes no arguments", "redlock doctor --node $A"},
    {"export REDLOCK_MAX_TTL=0; " LOCK, "or unset", LOCK},

    /* Node lists and credentials. */
    {"REDLOCK_NODES=$A,$A; " LOCK, "only once", LOCK},
    {"REDLOCK_NODES=$A,redis://localhost:${A##*:}; " DOCTOR, "only once", DOCTOR},
    {DOCTOR " --node redis://127.0.0.1:1", "check the URI", DOCTOR},
    {DOCTOR, "three or five nodes", THREE_NODES DOCTOR},
    {"REDLOCK_NODES=$A,$B; " DOCTOR, "odd number", THREE_NODES DOCTOR},
    {"redis REPLICAOF 127.0.0.1 ${B##*:}; " LOCK, "replica", "REDLOCK_NODES=$B; " LOCK},
    {CONFIG("requirepass 'a,b c'") "REDLOCK_NODES=\"redis://:a,b c@${A#*//}\"; " LOCK, "%2C",
     "REDLOCK_NODES=redis://:a%2Cb%20c@${A#*//}; " LOCK},
    {CONFIG("requirepass secret") DOCTOR " --node redis://secret@${A#*//}", ":password@host",
     DOCTOR " --node redis://:secret@${A#*//}"},
    {CONFIG("requirepass secret") DOCTOR, "--password-file",
     "echo secret >$FILE; " DOCTOR " --password-file $FILE"},
    {CONFIG("requirepass secret") DOCTOR " --node redis://:wrong@${A#*//}", "correct the user",
     DOCTOR " --node redis://:secret@${A#*//}"},
    {DOCTOR " --node redis://:secret@${A#*//}", "remove the password", DOCTOR},
    {DOCTOR " --node $A/99", "correct the database", DOCTOR " --node $A/1"},

    /* Permissions. */
    {ACL("-info") DOCTOR, "INFO is unavailable", ACL("+info") DOCTOR},
    {ACL("-set") DOCTOR, "grant ", ACL("+set") DOCTOR},
    {ACL("-set") "redlock run k true", "Grant the user the command or key", ACL("+set") LOCK},
    {ACL("resetkeys") "redlock run k true", "Grant the user the command or key",
     ACL("allkeys") LOCK},
    {ACL("-eval") "redlock acquire --ttl 10m k >$FILE; redlock extend k $(cat $FILE)",
     "grant +eval", ACL("+eval") "redlock extend k $(cat $FILE)"},
    {ACL("-time") "redlock acquire --fence --ttl 10m k",
     "grant +eval +get +set +time ~libredlock:token:*",
     ACL("+time") "redlock acquire --fence --ttl 10m k"},
    {ACL("-time") DOCTOR " --fence", "a lock without --fence was granted", LOCK},
    {ACL("resetkeys") DOCTOR, "because access is denied", ACL("allkeys") LOCK},
    {ACL("-get") "redlock show k", "could not be read", ACL("+get") "redlock show k | grep free"},
    {ACL("-time") DOCTOR, "grant +time", ACL("+time") DOCTOR},
    {"redis ACL SETUSER admin on '>secret' allkeys +@all; " ACL("-config") DOCTOR,
     "as an administrator", DOCTOR " --node redis://admin:secret@${A#*//}"},
    {ACL("-blpop") DOCTOR, "grant +blpop", ACL("+blpop") DOCTOR},
    {STRICT ACL("-info") DOCTOR " --max-ttl 10m", "+info", ACL("+info") DOCTOR " --max-ttl 10m"},
    {STRICT ACL("-time") LOCK, "Grant the user the command or key", STRICT ACL("+time") LOCK},

    /* Server settings and state. */
    {THREE_NODES "redis SET k other EX 600; redlock show k", "exists on 1 of 3 nodes",
     THREE_NODES "redis DEL k; redlock show k | grep \"'k': free\""},
    {CONFIG("maxmemory 1") DOCTOR, "raise maxmemory", CONFIG("maxmemory 1gb") DOCTOR},
    {CONFIG("maxmemory 1gb") CONFIG("maxmemory-policy volatile-lru") DOCTOR, "noeviction",
     CONFIG("maxmemory-policy noeviction") DOCTOR},
    /* A directory in place of the snapshot file makes BGSAVE fail. */
    {CONFIG("save '3600 1000000'") "mkdir " SNAPSHOT
                                   "; redis BGSAVE; " AWAIT_INFO("bgsave_status:err") DOCTOR,
     "check its log and disk", "rmdir " SNAPSHOT "; redis SAVE; " DOCTOR},
    {CONFIG("min-replicas-to-write 1") DOCTOR, "min-replicas-to-write 0",
     CONFIG("min-replicas-to-write 0") DOCTOR},
    {CONFIG("appendfsync no") DOCTOR, "appendfsync always", CONFIG("appendfsync always") DOCTOR},
    {ADD_REPLICA CONFIG("appendfsync no") DOCTOR, "appendfsync always",
     CONFIG("appendfsync always") DOCTOR},
    {ADD_REPLICA "REDLOCK_NODES=$A,$C; " DOCTOR, "remove the replicas",
     "redis-cli -u $B REPLICAOF NO ONE; redis CLIENT KILL TYPE replica; "
     "REDLOCK_NODES=$A,$C; " DOCTOR},
    {CONFIG(
         "lua-time-limit 1") "redis EVAL 'while true do end' 0 >/dev/null 2>&1 & until redis-cli "
                             "-u $A PING 2>&1 | grep -q BUSY; do sleep 0.01; done; " DOCTOR,
     "SCRIPT KILL'",
     "redis SCRIPT KILL; until redis-cli -u $A PING | grep -q PONG; do sleep 0.01; done; " DOCTOR},

    /* Strict mode. */
    {STRICT "redlock run --min-hold 1h k true", "--min-hold 1h exceeds the maximum TTL of 10m",
     "redlock run --max-ttl 1h --min-hold 1h k true"},
    {STRICT "redlock acquire --ttl 1h k", "shorter --ttl", LOCK},
};

static struct driver driver;
static char scratch_file[64];

static void set_up(void)
{
    setenv("CLI", REDLOCK_CLI_PATH, 1);
    setenv("FILE", driver_file("", scratch_file), 1);
}

static void tear_down(void)
{
    remove(scratch_file);
    servers_stop();
}

/* Run a script until its first failing command, and return its exit status. */
static int run_script(const char *script)
{
    char text[1024];

    snprintf(text, sizeof text, "exec 2>&1; " PRELUDE "%s", script);
    driver_start_program(&driver, ARGS("/bin/sh", "-ec", text), 0);
    return driver_wait(&driver);
}

static void expect_advice(const char *script, const char *advice)
{
    run_script(script);
    ck_assert_msg(strstr(driver.out.bytes, advice), "`%s` did not suggest '%s':\n%.1500s", script,
                  advice, driver.out.bytes);
}

static void expect_fixed(const char *script, const char *advice)
{
    int status = run_script(script);

    ck_assert_msg(status == 0 && !strstr(driver.out.bytes, advice),
                  "'%s' did not help; `%s` exited with %d:\n%.1500s", advice, script, status,
                  driver.out.bytes);
}

/* Set $A, $B and $C to the URIs of the first `count` servers. */
static void export_uris(int count)
{
    static const char *const variables[] = {"A", "B", "C"};

    for (int i = 0; i < count; i++)
        setenv(variables[i], servers_uri(i), 1);
}

START_TEST(test_remedy_removes_the_error)
{
    const struct remedy *remedy = &remedies[_i];
    int count = strstr(remedy->provoke, "$B") || strstr(remedy->follow, "$B") ? 3 : 1;

    servers_start_durable(count);
    export_uris(count);
    if (strstr(remedy->provoke, STRICT))
        servers_skip_quarantine(count);
    expect_advice(remedy->provoke, remedy->advice);
    expect_fixed(remedy->follow, remedy->advice);
}
END_TEST

/* Each script makes one setting wrong. */
static const char *const wrong_settings[] = {
    ACL("resetkeys -scan"),
    STRICT ACL("-time"),
    STRICT CONFIG("maxmemory 1gb") CONFIG("maxmemory-policy allkeys-lru"),
    "REDLOCK_NODES=$A/99; ",
    "REDLOCK_NODES=$A,redis://localhost:${A##*:}; ",
    "REDLOCK_NODES=$A?addr=${B#*//}; ",
    ACL("resetkeys -scan") "REDLOCK_NODES=$A,redis://nobody:wrong@${B#*//},$C; ",
};

START_TEST(test_commands_agree_on_a_wrong_setting)
{
    int count = strstr(wrong_settings[_i], "{B") ? 3 : 1;
    char script[512];

    servers_start(count);
    export_uris(count);
    snprintf(script, sizeof script,
             "%sfor command in 'acquire k' 'run k true' doctor 'show k' list 'release --force k' "
             "'wait-ready --timeout 0'; do redlock $command >$FILE 2>&1 && exit 1; "
             "[ $? = 78 ] || { echo $command; cat $FILE; exit 1; }; done",
             wrong_settings[_i]);
    ck_assert_msg(run_script(script) == 0, "%.1500s", driver.out.bytes);
}
END_TEST

/* A cluster of one server, whose CLUSTER command is hidden, imitates the proxy. */
START_TEST(test_proxy_without_cluster_nodes_does_not_blame_the_password)
{
    servers_start_cluster(1, 0);
    servers_kill(0);
    servers_restart_with(0, ARGS("--rename-command", "CLUSTER", ""));
    export_uris(1);
    expect_advice(LOCK, "the nodes are misconfigured");
    ck_assert_ptr_null(strstr(driver.out.bytes, "password"));
    expect_advice(DOCTOR, "add ?proxy=1");
}
END_TEST

START_TEST(test_unreachable_sentinel_does_not_blame_its_password)
{
    expect_advice(DOCTOR " --node redis+sentinel://127.0.0.1:1/service",
                  "the Sentinels' addresses");
    ck_assert_ptr_null(strstr(driver.out.bytes, "password"));
}
END_TEST

/* The server's own settings turn the AOF on, as redis.conf does after the procedure. */
START_TEST(test_turning_on_persistence_keeps_a_held_lock)
{
    servers_start_durable(1);
    export_uris(1);
    expect_advice(CONFIG("appendonly no") "redlock acquire --ttl 10m k >$FILE; " DOCTOR,
                  "first with CONFIG SET");
    expect_fixed(CONFIG("appendonly yes") AWAIT_INFO("aof_rewrite_scheduled:0")
                     AWAIT_INFO("aof_rewrite_in_progress:0") DOCTOR,
                 "CONFIG SET");
    servers_kill(0);
    servers_restart(0);
    expect_fixed("redlock extend k $(cat $FILE)", "expired");
}
END_TEST

/* The rule is read from the guide. A waiter that cannot block would poll, and never be seen. */
START_TEST(test_the_documented_user_can_do_everything_but_read_the_settings)
{
    servers_start_durable(1);
    export_uris(1);
    servers_skip_quarantine(1);
    setenv("GUIDE", REDLOCK_SOURCE_DIR "/docs/access-control.md", 1);
    expect_fixed("grep -m 1 '^ACL SETUSER locks on' \"$GUIDE\" | redis-cli -u $A", "ERR");
    expect_fixed(AS_USER DOCTOR " --prefix app:; redlock run -w 0 --ttl 10m app:k true", "grant");
    expect_fixed(AS_USER STRICT DOCTOR " --prefix app:", "grant");
    expect_fixed(AS_USER STRICT "redlock run -w 0 --ttl 10m --fence app:fenced true", "NOPERM");
    expect_fixed(AS_USER STRICT "redlock run -w 0 --ttl 10m --limit 2 app:pool true", "NOPERM");
    expect_fixed(AS_USER STRICT
                 "redlock acquire --ttl 10m app:k >$FILE; "
                 "redlock run --ttl 10m app:k true & " AWAIT_INFO(
                     "blocked_clients:1") "redlock release app:k $(cat $FILE); wait $!",
                 "NOPERM");
    servers_assert_only_optional_denials(0);
    expect_advice(AS_USER "redis-cli -u $REDLOCK_NODES CONFIG GET requirepass", "NOPERM");
}
END_TEST

/* The procedure for a stuck lock in docs/troubleshooting.md. In the second loop, a standby takes
 * over after the operator has noted the value. */
START_TEST(test_clearing_a_stuck_lock_spares_the_next_owner)
{
    servers_start(1);
    export_uris(1);
    ck_assert_int_eq(
        run_script("redlock acquire --ttl 10m k; redlock show k | sed -n 's/^value: //p' >$FILE"),
        0);
    if (_i == 1)
        ck_assert_int_eq(run_script("redis DEL k; redlock acquire --ttl 10m k"), 0);
    ck_assert_int_eq(run_script("redlock release --force k \"$(cat $FILE)\""), _i == 1 ? 75 : 0);
    ck_assert_int_eq(run_script("redlock show k") == 0, _i == 1);
}
END_TEST

START_TEST(test_restarting_a_promoted_server_removes_the_finding)
{
    servers_start_durable(1);
    export_uris(1);
    expect_advice("redis REPLICAOF 127.0.0.1 1; redis REPLICAOF NO ONE; " DOCTOR,
                  "restart the server");
    ck_assert_ptr_null(strstr(driver.out.bytes, "appendfsync"));
    servers_kill(0);
    servers_restart(0);
    expect_fixed(DOCTOR, "not durable");
}
END_TEST

/* One server's clock differs from the others, or all three differ from the local one. */
START_TEST(test_synchronizing_clocks_removes_the_finding)
{
    const char *advice = "compare both with a time server";
    int skewed = _i == 0 ? 1 : 3;

    servers_start_with_clocks(3);
    export_uris(3);
    for (int i = 0; i < skewed; i++)
        servers_clock_step(i, -600000);
    expect_advice(THREE_NODES DOCTOR, advice);
    for (int i = 0; i < skewed; i++)
        servers_clock_step(i, 600000);
    expect_fixed(THREE_NODES DOCTOR, advice);
}
END_TEST

START_TEST(test_raising_maxclients_removes_the_finding)
{
    redisContext *admin;

    servers_start(1);
    export_uris(1);
    admin = redisConnect("127.0.0.1", servers_port(0));
    freeReplyObject(redisCommand(admin, "CONFIG SET maxclients 1"));
    expect_advice(DOCTOR, "raise maxclients");
    freeReplyObject(redisCommand(admin, "CONFIG SET maxclients 100"));
    expect_fixed(DOCTOR, "raise maxclients");
    redisFree(admin);
}
END_TEST

START_TEST(test_waiting_for_a_loading_node_removes_the_finding)
{
    servers_start(1);
    export_uris(1);
    REQUIRE_SETTING(0, SERVERS_LOADING_INTERVAL);
    servers_slow_down_loading(0);
    expect_advice("redis-cli -u $A DEBUG RELOAD >/dev/null 2>&1 & " AWAIT_INFO("^loading:1") DOCTOR,
                  "wait until the node has loaded");
    expect_fixed(CONFIG("key-load-delay 0") AWAIT_INFO("^loading:0") DOCTOR,
                 "wait until the node has loaded");
}
END_TEST

START_TEST(test_raising_the_node_timeout_removes_the_finding)
{
    servers_start(1);
    export_uris(1);
    REQUIRE_WRITE_PAUSE(0);
    expect_advice(
        "redis CLIENT PAUSE 60000 WRITE; \"$CLI\" doctor --connect-timeout 10m --node-timeout 20ms",
        "raise --node-timeout");
    expect_fixed("redis CLIENT UNPAUSE; redis CLIENT PAUSE 200 WRITE; " DOCTOR,
                 "raise --node-timeout");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("cli remedies");
    TCase *tcase = test_add_case(suite, "remedies", set_up, tear_down);

    tcase_add_loop_test(tcase, test_remedy_removes_the_error, 0,
                        sizeof remedies / sizeof remedies[0]);
    tcase_add_loop_test(tcase, test_commands_agree_on_a_wrong_setting, 0,
                        sizeof wrong_settings / sizeof wrong_settings[0]);
    tcase_add_test(tcase, test_proxy_without_cluster_nodes_does_not_blame_the_password);
    tcase_add_test(tcase, test_unreachable_sentinel_does_not_blame_its_password);
    tcase_add_test(tcase, test_turning_on_persistence_keeps_a_held_lock);
    tcase_add_test(tcase, test_the_documented_user_can_do_everything_but_read_the_settings);
    tcase_add_loop_test(tcase, test_clearing_a_stuck_lock_spares_the_next_owner, 0, 2);
    tcase_add_test(tcase, test_restarting_a_promoted_server_removes_the_finding);
    tcase_add_loop_test(tcase, test_synchronizing_clocks_removes_the_finding, 0, 2);
    tcase_add_test(tcase, test_raising_maxclients_removes_the_finding);
    tcase_add_test(tcase, test_waiting_for_a_loading_node_removes_the_finding);
    tcase_add_test(tcase, test_raising_the_node_timeout_removes_the_finding);
    driver_use(REDLOCK_CLI_PATH);
    return test_run_suite(suite);
}
