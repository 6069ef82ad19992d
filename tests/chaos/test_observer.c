/* The observer against real servers, from its samples to the verdict. */
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "chaos/checker/analysis.h"
#include "chaos/history/history.h"
#include "chaos/history/observer.h"
#include "servers.h"
#include "support.h"
#include "testkit/db/db.h"

static char directory[] = "/tmp/redlock-observer-XXXXXX", path[64];
static struct db *db;
static struct history *history;
static struct observer *observer;
static struct analysis *analysis;
static atomic_int samples_with_key, read_errors, stalls, timeouts;

static void count_record(void *context, const json_t *record)
{
    const char *type = json_string_value(json_object_get(record, "type"));

    (void)context;
    stalls += strcmp(type, "stall") == 0;
    timeouts += strcmp(type, "timeout") == 0;
    samples_with_key += json_array_size(json_object_get(record, "keys")) > 0;
    read_errors += strcmp(type, "unobserved") == 0;
}

/* Start two servers and a history in which a client claims "run:job" for 500 seconds. */
static void set_up(void)
{
    char error[300];

    servers_start(2);
    db = db_new(&(struct db_options){.kind = DB_EXTERNAL, .nodes = 2, .uris = servers_uris()},
                error, sizeof error);
    ck_assert_msg(db != NULL, "%s", error);
    memset(directory + strlen(directory) - 6, 'X', 6);
    ck_assert_ptr_nonnull(mkdtemp(directory));
    (void)snprintf(path, sizeof path, "%s/history", directory);
    history = history_create(path);
    ck_assert_ptr_nonnull(history);
    samples_with_key = read_errors = stalls = timeouts = 0;
    history_listen(history, count_record, NULL);
    history_append(history, json_pack("{s:s, s:i, s:i, s:i}", "type", "run", "nodes", 1, "ttl_ms",
                                      600000, "node_timeout_ms", 60000));
    history_append(
        history, json_pack("{s:s, s:s, s:s}", "type", "worker", "worker", "w", "role", "scripted"));
    history_append(history, json_pack("{s:s, s:s, s:i, s:s, s:s}", "type", "invoke", "worker", "w",
                                      "try", 1, "op", "acquire", "key", "run:job"));
    history_append(history, json_pack("{s:s, s:s, s:i, s:s, s:s, s:I}", "type", "return", "worker",
                                      "w", "try", 1, "op", "acquire", "rc", "ok", "deadline_ns",
                                      (json_int_t)history_now() + 500000000000));
}

static void tear_down(void)
{
    analysis_free(analysis);
    analysis = NULL;
    db_free(db);
    servers_stop();
    (void)unlink(path);
    (void)rmdir(directory);
}

static void finish_with(enum verdict verdict)
{
    char error[300];

    observer_free(observer);
    history_append(history, json_pack("{s:s}", "type", "end"));
    ck_assert_int_eq(history_close(history), 0);
    analysis = analyze_history(path, error, sizeof error);
    ck_assert_msg(analysis != NULL, "%s", error);
    ck_assert_msg(analysis->verdict == verdict, "%s: %s", verdict_name(analysis->verdict),
                  analysis->reason);
}

START_TEST(user_server_gets_only_reads_of_the_runs_keys)
{
    const char *denials;

    servers_command(0, "SET", "run:job", "value", "EX", "600", NULL);
    servers_command(0, "SET", "other:run:job", "value", NULL);
    ck_assert_str_eq(servers_command(0, "ACL", "SETUSER", "default", "resetkeys", "~run:*", "-@all",
                                     "+get", "+pttl", "+acl", NULL),
                     "OK");
    observer = observer_new(db, 1, "run:", history);
    AWAIT(samples_with_key > 1);
    finish_with(VERDICT_PASS);
    ck_assert_int_gt(analysis->leases[0].actual_end_ns, analysis->leases[0].deadline_ns);
    denials = servers_command(0, "ACL", "LOG", NULL);
    ck_assert_str_eq(denials, "");
}
END_TEST

START_TEST(prefixed_key_with_a_binary_value_is_checked)
{
    servers_command(0, "SET", "lock:run:job", "\xff\x01", "EX", "100", NULL);
    observer = observer_new(db, 1, NULL, history);
    AWAIT(samples_with_key > 0);
    finish_with(VERDICT_UNSAFE);
}
END_TEST

START_TEST(lock_stored_as_a_hash_is_checked)
{
    servers_command(0, "HSET", "run:job", "owner", "1", NULL);
    servers_command(0, "EXPIRE", "run:job", "100", NULL);
    observer = observer_new(db, 1, NULL, history);
    AWAIT(servers_count(0, "pttl") > 0);
    finish_with(VERDICT_UNSAFE);
}
END_TEST

START_TEST(denied_read_is_reported_by_the_checkers)
{
    servers_command(0, "ACL", "SETUSER", "default", "-pttl", NULL);
    observer = observer_new(db, 1, "run:", history);
    AWAIT(read_errors > 0);
    finish_with(VERDICT_PASS);
    ck_assert(!analysis->checkers[CHECKER_ORPHANS].ran);
    ck_assert_ptr_nonnull(strstr(analysis->checkers[CHECKER_ORPHANS].note, "cannot read node 1"));
    ck_assert_ptr_nonnull(strstr(analysis->checkers[CHECKER_VALIDITY].note, "cannot read node 1"));
}
END_TEST

START_TEST(silent_server_is_recorded_as_a_timeout)
{
    REQUIRE_TIER(TEST_TIER_FULL);
    servers_command(0, "CLIENT", "PAUSE", "600000", NULL);
    observer = observer_new(db, 1, NULL, history);
    AWAIT(timeouts > 0);
    finish_with(VERDICT_PASS);
}
END_TEST

START_TEST(stopped_process_is_recorded_as_a_stall)
{
    observer = observer_new(db, 1, NULL, history);
    /* The first stop may come before the observer's thread has started. */
    AWAIT(system("kill -STOP $PPID; sleep 0.1; kill -CONT $PPID") == 0 && stalls > 0);
    finish_with(VERDICT_PASS);
    ck_assert_double_gt(*analysis_metric(analysis, "machine.stalled_ms", ""), 0);
}
END_TEST

START_TEST(sampling_resumes_after_a_restart_or_failover)
{
    observer = observer_new(db, 1, NULL, history);
    AWAIT(servers_count(0, "pttl") > 0);
    servers_kill(0);
    if (_i == 0)
        servers_restart(0);
    else
        observer_follow(observer, 1, 2);
    servers_command(_i, "SET", "run:job", "value", "EX", "600", NULL);
    AWAIT(samples_with_key > 0);
    finish_with(VERDICT_PASS);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("observer");
    TCase *tests;

    tests = tcase_create("observer");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_set_timeout(tests, 60);
    suite_add_tcase(suite, tests);
    tcase_add_test(tests, user_server_gets_only_reads_of_the_runs_keys);
    tcase_add_test(tests, prefixed_key_with_a_binary_value_is_checked);
    tcase_add_test(tests, lock_stored_as_a_hash_is_checked);
    tcase_add_test(tests, denied_read_is_reported_by_the_checkers);
    tcase_add_test(tests, silent_server_is_recorded_as_a_timeout);
    tcase_add_test(tests, stopped_process_is_recorded_as_a_stall);
    tcase_add_loop_test(tests, sampling_resumes_after_a_restart_or_failover, 0, 2);
    return test_run_suite(suite);
}
