/*
 * Checks that each mutant has its defect and that libredlock does not. Every test runs twice:
 * with libredlock (_i == 0) and with the mutant (_i == 1). The mutant unchecked-fence-commit needs
 * a race, so the scenarios commit-race and unchecked-fence-commit are its two tests.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <netinet/tcp.h>

#include "chaos/history/history.h"
#include "common/clock.h"
#include "testkit/faketime/clock_plan.h"
#include "worker_fixture.h"

#define NO_QUORUM "{'rc': 'no_quorum'}"
#define COUNTER "libredlock:token:{000627}" /* of the key "k" */
#define MISCONFIGURED "{'rc': 'misconfigured'}"

static struct worker *start_client(bool broken, const char *mutant, json_t *spec)
{
    if (broken)
        (void)json_object_set_new(spec, "mutant", json_string(mutant));
    return fixture_start(spec);
}

static json_t *create_spec_without_node(size_t index)
{
    json_t *spec = fixture_spec("a", "{}");

    (void)json_array_set_new(json_object_get(spec, "nodes"), index, json_string(servers_refused()));
    return spec;
}

START_TEST(minority_quorum_acquires_with_one_of_two_nodes)
{
    fixture_open(2);
    fixture_call(start_client(_i, "minority-quorum", create_spec_without_node(1)), ACQUIRE,
                 _i ? OK : NO_QUORUM);
}
END_TEST

START_TEST(ignore_eviction_accepts_an_evicting_node)
{
    fixture_open(1);
    fixture_enable_fencing();
    (void)servers_command(0, "CONFIG", "SET", "maxmemory", "100mb", NULL);
    (void)servers_command(0, "CONFIG", "SET", "maxmemory-policy", "allkeys-random", NULL);
    fixture_call(start_client(_i, "ignore-eviction", fixture_spec("a", "{}")), ACQUIRE,
                 _i ? OK : MISCONFIGURED);
}
END_TEST

/* Set a server's counter to about a day ahead of the clock, and return its value. */
static int64_t advance_counter(int server)
{
    int64_t counter = (clock_read_ns(CLOCK_REALTIME) / CLOCK_NS_PER_S + 86400) * 1000000;
    char text[24];

    (void)snprintf(text, sizeof text, "%" PRId64, counter);
    (void)servers_command(server, "SET", COUNTER, text, NULL);
    return counter;
}

START_TEST(skip_fence_commit_lets_tokens_decrease)
{
    struct worker *worker;
    int64_t token;

    fixture_open(3);
    fixture_enable_fencing();
    token = advance_counter(2) + 1;
    worker = start_client(_i, "skip-fence-commit", create_spec_without_node(0));
    ck_assert_int_eq(get_integer(fixture_call(worker, ACQUIRE, OK), "fence"), token);
    fixture_call(worker, RELEASE, OK);
    worker = fixture_start(create_spec_without_node(2));
    ck_assert_int_eq(get_integer(fixture_call(worker, ACQUIRE, OK), "fence") <= token, _i);
}
END_TEST

START_TEST(ignore_suspend_keeps_an_expired_lock)
{
    const int64_t hour_ns = clock_ms_to_ns(3600000);
    struct clock_plan *plan;
    struct worker *worker;
    int64_t deadline_ns;
    char path[64];
    json_t *spec;

    fixture_open(1);
    (void)snprintf(path, sizeof path, "/tmp/redlock-test-clock-%d", (int)getpid());
    plan = clock_plan_create(path);
    ck_assert_ptr_nonnull(plan);
    clock_plan_offsets(plan, 0, hour_ns);
    spec = fixture_spec("a", "{}");
    (void)json_object_set_new(spec, "clock", json_string(path));
    worker = start_client(_i, "ignore-suspend", spec);

    /* The recorded deadline must not include the offset of the worker's clock. */
    deadline_ns = get_integer(fixture_call(worker, ACQUIRE, OK), "deadline_ns");
    ck_assert_int_gt(deadline_ns, history_now());
    ck_assert_int_lt(deadline_ns, history_now() + clock_ms_to_ns(30000));
    clock_plan_offsets(plan, 0, 2 * hour_ns);
    fixture_call(worker, CHECK, _i ? "{'held': true}" : "{'held': false}");
    fixture_stop(worker);
    clock_plan_close(plan);
    (void)unlink(path);
}
END_TEST

START_TEST(count_duplicates_accepts_two_addresses_of_a_server)
{
    json_t *spec;

    fixture_open(2);
    spec = fixture_spec("a", "{}");
    (void)json_array_append_new(json_object_get(spec, "nodes"),
                                json_sprintf("redis://localhost:%d", servers_port(0)));
    fixture_call(start_client(_i, "count-duplicates", spec), ACQUIRE, _i ? OK : MISCONFIGURED);
}
END_TEST

/* Return the source port of the named client of server 0. */
static int find_client_port(const char *name)
{
    const char *list = servers_command(0, "CLIENT", "LIST", NULL);
    char wanted[64];
    const char *line = list, *at, *address = NULL;
    int port = 0;

    (void)snprintf(wanted, sizeof wanted, " name=%s ", name);
    at = strstr(list, wanted);
    ck_assert_ptr_nonnull(at);
    while ((line = strstr(line, " addr=")) != NULL && line < at)
        address = line++;
    ck_assert_ptr_nonnull(address);
    ck_assert_int_eq(sscanf(address, " addr=127.0.0.1:%d", &port), 1);
    return port;
}

/* Return the state of the TCP socket with these ports, or 0 if it does not exist. */
static unsigned read_tcp_state(int local, int remote)
{
    FILE *file = fopen("/proc/net/tcp", "re");
    char line[512];
    unsigned state = 0;

    ck_assert_ptr_nonnull(file);
    while (fgets(line, sizeof line, file) != NULL) {
        unsigned from, to, found;
        if (sscanf(line, " %*d: %*8x:%x %*8x:%x %x", &from, &to, &found) == 3 &&
            from == (unsigned)local && to == (unsigned)remote)
            state = found;
    }
    (void)fclose(file);
    return state;
}

START_TEST(no_connection_reset_closes_gracefully)
{
    struct worker *worker;
    unsigned state;
    int port;

    fixture_open(1);
    worker = start_client(_i, "no-connection-reset", fixture_spec("a", "{}"));
    port = find_client_port("a");
    servers_suspend(0);
    fixture_call(worker, ACQUIRE, NO_QUORUM);
    AWAIT((state = read_tcp_state(servers_port(0), port)) != TCP_ESTABLISHED);
    ck_assert_int_eq(state == TCP_CLOSE_WAIT, _i);
    servers_resume(0);
}
END_TEST

static Suite *create_suite(void)
{
    Suite *suite = suite_create("mutants");
    TCase *tcase = tcase_create("mutants");

    tcase_set_timeout(tcase, 120);
    tcase_add_checked_fixture(tcase, NULL, fixture_close);
    tcase_add_loop_test(tcase, minority_quorum_acquires_with_one_of_two_nodes, 0, 2);
    tcase_add_loop_test(tcase, ignore_eviction_accepts_an_evicting_node, 0, 2);
    tcase_add_loop_test(tcase, skip_fence_commit_lets_tokens_decrease, 0, 2);
    tcase_add_loop_test(tcase, ignore_suspend_keeps_an_expired_lock, 0, 2);
    tcase_add_loop_test(tcase, count_duplicates_accepts_two_addresses_of_a_server, 0, 2);
    tcase_add_loop_test(tcase, no_connection_reset_closes_gracefully, 0, 2);
    suite_add_tcase(suite, tcase);
    return suite;
}

int main(int argc, char **argv)
{
    return fixture_main(argc, argv, create_suite);
}
