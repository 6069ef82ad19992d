/* Tests the roles, commands and life cycle of workers that use libredlock. */
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "redlock.h"
#include "worker_fixture.h"

#define WAIT_FOR_LOCK "{'op': 'acquire', 'key': 'k', 'wait_ms': 600000}"
#define ENTER "{'op': 'enter', 'lock': 1}"
#define WRITE "{'op': 'write', 'lock': 1}"

enum {
    SERVERS = 3
};

static void set_up(void)
{
    fixture_open(SERVERS);
}

static struct worker *start_worker(const char *name, const char *fields)
{
    return fixture_start(fixture_spec(name, fields));
}

/* Check that every call of worker "a" has a return record, and that its leases are plausible. */
static void check_calls(void)
{
    const char *invokes = "{'worker': 'a', 'type': 'invoke'}";
    const char *returns = "{'worker': 'a', 'type': 'return'}";
    int count = fixture_count(invokes);

    ck_assert_int_eq(fixture_count(returns), count);
    for (int i = 0; i < count; i++) {
        const json_t *call = fixture_record(invokes, i), *result = fixture_record(returns, i);
        int64_t validity_ns = get_integer(result, "deadline_ns") - get_integer(result, "t");

        ck_assert_str_eq(get_string(call, "op"), get_string(result, "op"));
        ck_assert_int_eq(get_integer(call, "try"), get_integer(result, "try"));
        ck_assert_int_le(get_integer(call, "t"), get_integer(result, "t"));
        if (strcmp(get_string(result, "rc"), "ok") != 0 || get_integer(call, "ttl_ms") == 0)
            continue;
        ck_assert_uint_eq(strlen(get_string(result, "owner")), 16);
        ck_assert_int_gt(get_integer(result, "fence"), 0);
        ck_assert_int_gt(validity_ns, 0);
        ck_assert_int_lt(validity_ns, clock_ms_to_ns(get_integer(call, "ttl_ms")));
    }
}

START_TEST(contenders_record_a_consistent_history)
{
    struct worker *a, *b;
    const json_t *begin, *end;

    fixture_enable_fencing();
    a = start_worker("a", "{'role': 'contender', 'keys': ['k']}");
    b = start_worker("b", "{'role': 'contender', 'keys': ['k']}");
    AWAIT(fixture_count("{'type': 'leave', 'worker': 'a'}") >= 6 &&
          fixture_count("{'type': 'leave', 'worker': 'b'}") >= 6);
    fixture_stop(a);
    fixture_stop(b);
    check_calls();
    ck_assert_int_eq(fixture_count("{'ok': false}"), 0);
    ck_assert_int_eq(fixture_count("{'lost_update': true}"), 0);
    ck_assert_int_eq(fixture_count("{'stale': true}") + fixture_count("{'accepted': false}"), 0);
    ck_assert_int_eq(fixture_count("{'type': 'enter'}"), fixture_count("{'type': 'leave'}"));
    ck_assert_int_gt(fixture_count("{'type': 'write', 'fenced': true}"), 0);
    ck_assert_int_eq(fixture_count("{'type': 'exit', 'how': 'left'}"), 2);
    ck_assert_int_eq(fixture_count("{'type': 'error'}"), 0);
    AWAIT(servers_with_key("k") == 0);

    begin = fixture_record("{'type': 'usage', 'worker': 'a', 'when': 'begin'}", 0);
    end = fixture_record("{'type': 'usage', 'worker': 'a', 'when': 'end'}", 0);
    ck_assert_int_eq(get_integer(end, "threads"), get_integer(begin, "threads"));
    /* A waiting client opens an auxiliary connection. */
    ck_assert_int_le(get_integer(end, "fds"), get_integer(begin, "fds") + 1);
    ck_assert_int_gt(get_integer(end, "rss_kb"), 100);
}
END_TEST

START_TEST(long_hold_blocks_only_the_other_renewer)
{
    (void)start_worker("a", "{'role': 'renewer'}");
    AWAIT(fixture_count("{'type': 'enter'}") == 1);
    (void)start_worker("b", "{'role': 'renewer'}");
    (void)start_worker("c", "{'role': 'contender'}");
    AWAIT(fixture_count("{'worker': 'b', 'rc': 'busy'}") >= 2);
    AWAIT(fixture_count("{'worker': 'c', 'type': 'leave'}") >= 10);
    ck_assert_int_eq(fixture_count("{'worker': 'c', 'rc': 'busy'}"), 0);
    ck_assert_int_eq(fixture_count("{'worker': 'a', 'type': 'leave'}"), 0);
}
END_TEST

START_TEST(renewer_records_renewals)
{
    struct worker *worker = start_worker("a", "{'role': 'renewer', 'ttl_ms': 3000}");

    AWAIT(fixture_count("{'type': 'event', 'event': 'renewed'}") > 0);
    fixture_stop(worker);
}
END_TEST

START_TEST(prober_records_every_scheduled_probe)
{
    struct worker *worker =
        start_worker("a", "{'role': 'prober', 'interval_ms': 20, 'node_timeout_ms': 300}");
    const char *probes = "{'type': 'probe'}";
    int failed, missed;

    AWAIT(fixture_count("{'result': 'ok'}") > 0);
    failed = fixture_count("{'result': 'failed'}");
    missed = fixture_count("{'result': 'missed'}");
    servers_suspend(0);
    servers_suspend(1);
    AWAIT(fixture_count("{'result': 'failed'}") > failed);
    AWAIT(fixture_count("{'result': 'missed'}") >= missed + 10);
    servers_resume(0);
    servers_resume(1);
    fixture_stop(worker);
    for (int i = fixture_count(probes) - 1; i > 0; i--) {
        int64_t previous_ns = get_integer(fixture_record(probes, i - 1), "t");

        ck_assert_int_eq(get_integer(fixture_record(probes, i), "t"),
                         previous_ns + clock_ms_to_ns(20));
    }
}
END_TEST

START_TEST(key_prefix_protects_existing_keys)
{
    struct worker *worker = start_worker("a", "{'key_prefix': 'run:'}");

    for (int i = 0; i < SERVERS; i++)
        (void)servers_command(i, "SET", "k", "application data", NULL);
    fixture_call(worker, ACQUIRE, "{'rc': 'ok', 'key': 'run:k'}");
    AWAIT(servers_with_key("run:k") == SERVERS);
    fixture_stop(worker);
    ck_assert_int_eq(servers_with_key("k"), SERVERS);
}
END_TEST

START_TEST(errors_of_the_maximum_number_of_nodes_are_recorded)
{
    json_t *spec = fixture_spec("a", "{'role': 'contender', 'wait_ms': 0, 'nodes': []}");
    const json_t *nodes;

    for (int i = 1; i <= REDLOCK_MAX_NODES; i++)
        (void)json_array_append_new(json_object_get(spec, "nodes"),
                                    json_sprintf("redis://127.0.0.%d:1", i));
    (void)fixture_start(spec);
    AWAIT(fixture_count("{'rc': 'no_quorum'}") >= 2);
    nodes = json_object_get(fixture_record("{'rc': 'no_quorum'}", 1), "node");
    ck_assert_uint_eq(json_array_size(nodes), REDLOCK_MAX_NODES);
    ck_assert_str_eq(get_string(json_array_get(nodes, 0), "vote"), "down");
    ck_assert_str_ne(get_string(json_array_get(nodes, 0), "text"), "");
    ck_assert_int_eq(fixture_count("{'type': 'enter'}") + fixture_count("{'type': 'error'}"), 0);
}
END_TEST

START_TEST(invalid_spec_is_rejected)
{
    fixture_expect_start_error(fixture_spec("a", "{'role': 'idler'}"), "role");
    fixture_expect_start_error(fixture_spec("b", "{'drift_ppm': 2000000}"), "drift");
    fixture_expect_start_error(fixture_spec("c", "{'nodes': []}"), "nodes");
    fixture_expect_start_error(fixture_spec("d", "{'mutant': 'unknown'}"), "exited");
    fixture_stop(start_worker("e", "{}"));
}
END_TEST

START_TEST(scripted_worker_executes_commands)
{
    struct worker *worker;
    const json_t *reply, *nodes;

    fixture_enable_fencing();
    worker = start_worker("a", "{}");
    reply = fixture_call(worker, ACQUIRE, "{'rc': 'ok', 'lock': 1, 'attempts': 1}");
    AWAIT(servers_with_key("k") == SERVERS);
    ck_assert_mem_eq(servers_command(0, "GET", "k", NULL), get_string(reply, "owner"), 16);
    fixture_call(worker, CHECK, "{'held': true}");
    fixture_call(worker, ENTER, "{'ok': true}");
    fixture_call(worker, WRITE, "{'plain': {'accepted': true}, 'fenced': {'accepted': true}}");
    fixture_call(worker, "{'op': 'extend', 'lock': 1}", OK);
    fixture_call(worker, "{'op': 'dance', 'lock': 1}", "{'error': 'unknown command'}");
    fixture_call(worker, RELEASE, OK);
    fixture_call(worker, CHECK, "{'error': 'no such lock'}");
    nodes = json_object_get(fixture_call(worker, "{'op': 'health'}", "{}"), "nodes");
    ck_assert_uint_eq(json_array_size(nodes), SERVERS);
    ck_assert(json_is_true(json_object_get(json_array_get(nodes, 0), "can_vote")));
    fixture_stop(worker);
    check_calls();
}
END_TEST

START_TEST(poll_repeats_until_the_lock_is_free)
{
    struct worker *a = start_worker("a", "{}"), *b = start_worker("b", "{}");

    fixture_call(a, ACQUIRE, OK);
    fixture_call(b, "{'op': 'poll', 'key': 'k', 'timeout_ms': 60}", "{'rc': 'busy'}");
    fixture_send(b, "{'op': 'poll', 'key': 'k', 'interval_ms': 10, 'timeout_ms': 60000}");
    AWAIT(fixture_count("{'rc': 'busy'}") >= 4);
    fixture_call(a, RELEASE, OK);
    fixture_receive(b, OK);
}
END_TEST

START_TEST(stop_cancels_waits_and_releases_locks)
{
    struct worker *a = start_worker("a", "{}"), *b = start_worker("b", "{}");

    fixture_call(a, ACQUIRE, OK);
    fixture_send(b, WAIT_FOR_LOCK);
    AWAIT(fixture_count("{'type': 'invoke', 'worker': 'b'}") == 1);
    fixture_stop(b);
    fixture_stop(a);
    ck_assert_int_eq(fixture_count("{'rc': 'cancelled'}"), 1);
    AWAIT(servers_with_key("k") == 0);
}
END_TEST

START_TEST(fencing_rejects_the_write_of_a_paused_owner)
{
    struct worker *a, *b;

    fixture_enable_fencing();
    a = start_worker("a", "{'ttl_ms': 1500}");
    b = start_worker("b", "{}");
    fixture_call(a, WAIT_FOR_LOCK, OK);
    worker_pause(a);
    fixture_call(b, WAIT_FOR_LOCK, OK);
    fixture_call(b, WRITE, "{'plain': {'stale': false}, 'fenced': {'accepted': true}}");
    worker_resume(a);
    fixture_call(a, CHECK, "{'held': false}");
    fixture_call(a, WRITE, "{'plain': null, 'fenced': null}");
    fixture_call(a, "{'op': 'write', 'lock': 1, 'unchecked': true}",
                 "{'plain': {'stale': true, 'accepted': true}, 'fenced': {'accepted': false}}");
    fixture_call(a, RELEASE, "{'rc': 'expired'}");
    AWAIT(fixture_count("{'type': 'check', 'worker': 'a', 'held': false}") > 0);
}
END_TEST

START_TEST(killed_worker_vacates_the_critical_section)
{
    struct worker *a = start_worker("a", "{}"), *b = start_worker("b", "{}");

    fixture_call(a, ACQUIRE, OK);
    fixture_call(a, ENTER, "{'ok': true}");
    AWAIT(servers_with_key("k") == SERVERS);
    worker_pause(a);
    worker_kill(a);
    ck_assert_int_eq(kill(worker_pid(a), 0), -1);
    ck_assert_int_eq(fixture_count("{'type': 'exit', 'how': 'killed'}"), 1);
    ck_assert_int_eq(worker_send(a, json_object()), -1);
    ck_assert_int_eq(worker_stop(a, 0), -1);
    for (int i = 0; i < SERVERS; i++)
        ck_assert_str_eq(servers_command(i, "DEL", "k", NULL), "1");
    fixture_call(b, ACQUIRE, OK);
    fixture_call(b, ENTER, "{'ok': true}");
}
END_TEST

START_TEST(unexpected_exit_is_an_error)
{
    struct worker *worker = start_worker("a", "{}");

    ck_assert_int_eq(kill(worker_pid(worker), SIGTERM), 0);
    AWAIT(!worker_is_running(worker));
    ck_assert_int_eq(fixture_count("{'type': 'exit', 'how': 'failed'}"), 1);
    ck_assert_int_eq(fixture_count("{'text': 'worker a exited with signal 15'}"), 1);
}
END_TEST

static Suite *create_suite(void)
{
    Suite *suite = suite_create("worker");
    TCase *tcase = tcase_create("worker");

    tcase_set_timeout(tcase, 120);
    tcase_add_checked_fixture(tcase, set_up, fixture_close);
    tcase_add_test(tcase, contenders_record_a_consistent_history);
    tcase_add_test(tcase, long_hold_blocks_only_the_other_renewer);
    tcase_add_test(tcase, renewer_records_renewals);
    tcase_add_test(tcase, prober_records_every_scheduled_probe);
    tcase_add_test(tcase, key_prefix_protects_existing_keys);
    tcase_add_test(tcase, errors_of_the_maximum_number_of_nodes_are_recorded);
    tcase_add_test(tcase, invalid_spec_is_rejected);
    tcase_add_test(tcase, scripted_worker_executes_commands);
    tcase_add_test(tcase, poll_repeats_until_the_lock_is_free);
    tcase_add_test(tcase, stop_cancels_waits_and_releases_locks);
    tcase_add_test(tcase, fencing_rejects_the_write_of_a_paused_owner);
    tcase_add_test(tcase, killed_worker_vacates_the_critical_section);
    tcase_add_test(tcase, unexpected_exit_is_an_error);
    suite_add_tcase(suite, tcase);
    return suite;
}

int main(int argc, char **argv)
{
    return fixture_main(argc, argv, create_suite);
}
