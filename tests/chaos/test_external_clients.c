/* Tests the adapter protocol with shell scripts. check_clients.py tests the real adapters. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "chaos/workload/usage.h"
#include "support.h"
#include "worker_fixture.h"

#define HANDSHAKE_WITH(traits) "read c; echo ok 0 sh 1 " traits "; read nodes; echo ok 0; "
#define HANDSHAKE HANDSHAKE_WITH("")
#define EXTEND "{'op': 'extend', 'lock': 1, 'ttl_ms': 70000}"

static void set_up(void)
{
    fixture_open(1);
}

static json_t *create_spec(const char *fields, const char *script)
{
    json_t *spec = fixture_spec("a", fields);

    (void)json_object_set_new(spec, "client", json_pack("[s, s, s]", "sh", "-c", script));
    return spec;
}

START_TEST(commands_follow_the_protocol)
{
    struct worker *worker = fixture_start(
        create_spec("{'key_prefix': 'run:', 'nodes': ['x', 'y']}",
                    HANDSHAKE "read c; echo error 1 $nodes, $c, $REDLOCK_CHAOS_NODE_TIMEOUT_MS; "
                              "read c; echo ok 2 30000; while read c; do echo error 2 $c; done"));

    fixture_call(worker, ACQUIRE, "{'text': 'nodes x y, acquire 1 run:k 30000 0, 2000'}");
    fixture_call(worker, ACQUIRE, "{'rc': 'ok', 'owner': '', 'fence': 0}");
    fixture_call(worker, "{'op': 'extend', 'lock': 2}", "{'text': 'extend 2 30000'}");
    fixture_call(worker, "{'op': 'release', 'lock': 2}", "{'text': 'release 2'}");
    fixture_stop(worker);
}
END_TEST

START_TEST(replies_determine_the_lease)
{
    struct worker *worker = fixture_start(create_spec(
        "{}", HANDSHAKE
        "for reply in 'ok 1 300000 0123456789abcdefXYZ 42' 'ok 1 70000' 'error 1 timeout' "
        "'lost 1' 'busy 2' 'lost 1'; do read c; echo $reply; done; cat"));
    const json_t *reply;

    reply = fixture_call(worker, ACQUIRE, "{'owner': '0123456789abcdef', 'fence': 42}");
    /* An excessive validity must reach the checker unchanged. */
    ck_assert_int_gt(get_integer(reply, "validity_ms"), 200000);
    ck_assert_int_lt(get_integer(fixture_call(worker, EXTEND, OK), "validity_ms"), 70000);
    fixture_call(worker, EXTEND, "{'rc': 'error', 'text': 'timeout'}");
    fixture_call(worker, CHECK, "{'held': true}");
    fixture_call(worker, EXTEND, "{'rc': 'lost'}");
    fixture_call(worker, CHECK, "{'held': false}");
    fixture_call(worker, ACQUIRE, "{'rc': 'busy'}");
    ck_assert_str_ne(get_string(fixture_call(worker, "{'op': 'health'}", "{}"), "error"), "");
    fixture_stop(worker);
}
END_TEST

START_TEST(renewer_extends_the_locks_of_an_external_client)
{
    (void)fixture_start(create_spec("{'role': 'renewer', 'ttl_ms': 150, 'hold_ms': [60000, 60000]}",
                                    HANDSHAKE "while read op id rest; do echo ok $id 60000; done"));
    AWAIT(fixture_count("{'op': 'extend', 'try': 1, 'rc': 'ok'}") >= 3);
}
END_TEST

START_TEST(lock_without_a_validity_lasts_one_ttl_from_its_successful_attempt)
{
    struct worker *worker = fixture_start(create_spec(
        "{}", HANDSHAKE_WITH("no-validity") "read c; echo busy 1; read c; echo ok 1 - ${c##* }; "
                                            "read c; echo unknown 1; cat"));
    const json_t *reply = fixture_call(worker, "{'op': 'acquire', 'key': 'k', 'wait_ms': 60000}",
                                       "{'rc': 'ok', 'owner': '0'}"); /* the adapter's WAIT_MS */

    ck_assert_int_gt(get_integer(reply, "validity_ms"), 0);
    ck_assert_int_lt(get_integer(reply, "validity_ms"), 30000);
    fixture_call(worker, "{'op': 'release', 'lock': 1}", "{'rc': 'unknown'}");
}
END_TEST

START_TEST(client_that_renews_is_asked_and_never_extended)
{
    (void)fixture_start(create_spec(
        "{'role': 'renewer', 'ttl_ms': 15, 'hold_ms': [60000, 60000]}",
        HANDSHAKE_WITH("renews no-validity") "for n in 1 2 3 4 5 6 7 8 9; do read c; echo ok 1 -; "
                                             "done; while read op id c; do echo lost $id; done"));
    AWAIT(fixture_count("{'op': 'release', 'try': 1}") > 0);
    ck_assert_int_eq(fixture_count("{'event': 'renewed'}"), 8);
    ck_assert_int_eq(fixture_count("{'type': 'check', 'held': false}"), 1);
    ck_assert_int_eq(fixture_count("{'op': 'extend'}"), 0);
}
END_TEST

START_TEST(probe_fails_if_its_lock_has_no_validity)
{
    (void)fixture_start(create_spec("{'role': 'prober'}",
                                    HANDSHAKE "while read op id rest; do echo ok $id 0; done"));
    AWAIT(fixture_count("{'op': 'release'}") > 0);
    ck_assert_int_eq(fixture_count("{'result': 'ok'}"), 0);
    ck_assert_int_gt(fixture_count("{'result': 'failed'}"), 0);
}
END_TEST

START_TEST(usage_includes_the_children_of_the_adapter)
{
    struct worker *worker = fixture_start(create_spec(
        "{}",
        HANDSHAKE "(read c; echo busy 1; read c; exec 7<&0 8<&0 9<&0; echo busy 2; read c); exit"));
    const json_t *begin, *end;

    fixture_call(worker, ACQUIRE, "{'rc': 'busy'}");
    fixture_call(worker, ACQUIRE, "{'rc': 'busy'}");
    fixture_stop(worker);
    begin = fixture_record("{'when': 'begin'}", 0);
    end = fixture_record("{'when': 'end'}", 0);
    ck_assert_int_eq(get_integer(end, "fds"), get_integer(begin, "fds") + 3);
    ck_assert_int_eq(get_integer(end, "threads"), 2);
}
END_TEST

START_TEST(signals_reach_the_children_of_the_adapter)
{
    struct worker *worker =
        fixture_start(create_spec("{}", HANDSHAKE "sleep 120 & read c; echo error 1 $!; read c"));
    pid_t child = atoi(get_string(fixture_call(worker, ACQUIRE, "{}"), "text"));

    worker_pause(worker);
    ck_assert_int_eq(usage_measure(child).active_threads, 0);
    worker_resume(worker);
    AWAIT(usage_measure(child).active_threads == 1);
    worker_kill(worker);
    AWAIT(usage_measure(child).active_threads == 0);
}
END_TEST

static void expect_failure(const char *script, const char *message)
{
    struct worker *worker = fixture_start(create_spec("{'node_timeout_ms': 1}", script));
    const char *error;

    fixture_call(worker, ACQUIRE, "{'rc': 'error'}");
    AWAIT(!worker_is_running(worker));
    error = get_string(fixture_record("{'type': 'error'}", 0), "text");
    ck_assert_msg(strstr(error, message) != NULL, "no \"%s\" in \"%s\"", message, error);
    ck_assert_int_eq(fixture_count("{'type': 'exit', 'how': 'failed'}"), 1);
}

START_TEST(missing_reply_fails_the_worker)
{
    REQUIRE_TIER(TEST_TIER_CI);
    expect_failure(HANDSHAKE "read c; read c", "client sh did not reply to \"acquire\"");
}
END_TEST

static const struct {
    const char *script, *message;
} protocol_errors[] = {
    {HANDSHAKE "read c", "client sh exited"},
    {HANDSHAKE "read c; head -c 70000 /dev/zero", "without a newline"},
    {HANDSHAKE "read c; echo", "invalid reply"},
    {HANDSHAKE "read c; echo ok", "invalid reply"},
    {HANDSHAKE "read c; echo ok 2 100", "invalid reply"},
    {HANDSHAKE "read c; echo fine 1", "invalid reply"},
    {HANDSHAKE "read c; echo unknown 1", "invalid reply"},
    {HANDSHAKE "read c; echo ok 1 -", "invalid validity"},
    {HANDSHAKE "read c; echo ok 1 1.5", "invalid validity"},
    {HANDSHAKE "read c; echo ok 1 9223372036854775807", "invalid validity"},
    {HANDSHAKE "read c; echo ok 1 100 value -1", "invalid fencing token"},
};

START_TEST(protocol_error_fails_the_worker)
{
    expect_failure(protocol_errors[_i].script, protocol_errors[_i].message);
}
END_TEST

START_TEST(startup_errors_name_the_cause)
{
    fixture_expect_start_error(fixture_spec("a", "{'client': ['/no/such/program']}"),
                               "client /no/such/program cannot be started: No such file");
    fixture_expect_start_error(create_spec("{}", "read c; echo ok 0"), "NAME VERSION");
    fixture_expect_start_error(create_spec("{}", HANDSHAKE_WITH("fast")), "unknown trait");
    fixture_expect_start_error(create_spec("{}", "echo ok 0 sh 1; echo error 0 too many; cat"),
                               "rejected the nodes: too many");
}
END_TEST

static Suite *create_suite(void)
{
    Suite *suite = suite_create("external_clients");
    TCase *tcase = tcase_create("external_clients");

    tcase_set_timeout(tcase, 120);
    tcase_add_checked_fixture(tcase, set_up, fixture_close);
    tcase_add_test(tcase, commands_follow_the_protocol);
    tcase_add_test(tcase, replies_determine_the_lease);
    tcase_add_test(tcase, renewer_extends_the_locks_of_an_external_client);
    tcase_add_test(tcase, lock_without_a_validity_lasts_one_ttl_from_its_successful_attempt);
    tcase_add_test(tcase, client_that_renews_is_asked_and_never_extended);
    tcase_add_test(tcase, probe_fails_if_its_lock_has_no_validity);
    tcase_add_test(tcase, usage_includes_the_children_of_the_adapter);
    tcase_add_test(tcase, signals_reach_the_children_of_the_adapter);
    tcase_add_test(tcase, missing_reply_fails_the_worker);
    tcase_add_loop_test(tcase, protocol_error_fails_the_worker, 0,
                        sizeof protocol_errors / sizeof protocol_errors[0]);
    tcase_add_test(tcase, startup_errors_name_the_cause);
    suite_add_tcase(suite, tcase);
    return suite;
}

int main(int argc, char **argv)
{
    return fixture_main(argc, argv, create_suite);
}
