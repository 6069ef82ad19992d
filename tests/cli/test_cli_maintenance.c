/*
 * A job keeps its lock while the nodes are restarted as in "Maintenance" of docs/operations.md.
 *
 * These tests use real time and the default timeouts. The rolling restarts mostly sleep, so the
 * full tier runs them concurrently, each in its own copy of this program.
 */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "driver.h"
#include "servers.h"
#include "support.h"
#include "worker.h"

#define PLAN_VARIABLE "REDLOCK_TEST_PLAN" /* selects one of the plans, by number */

enum {
    PLANS = 16
};

struct plan {
    int nodes, restarts;
    const char *ttl;
    bool is_strict, is_persistent;
};

static struct driver job, competitor, driver;
static struct worker_board *board;

static void set_up(void)
{
    board = worker_board_new();
}

static void tear_down(void)
{
    worker_board_free(board);
    servers_stop();
}

/* Like driver_wait(), but limited only by the timeout of the test. */
static int wait_without_limit(struct driver *process)
{
    while (driver_is_alive(process->pid))
        clock_sleep_ns(20 * CLOCK_NS_PER_MS);
    return driver_wait(process);
}

static void start_job(const struct plan *plan)
{
    static const char *const persistence[] = {"--appendonly", "yes", NULL};

    servers_start_with(plan->nodes, plan->is_persistent ? persistence : NULL);
    driver_set_nodes(servers_uris(), (size_t)plan->nodes);
    if (plan->is_strict)
        driver_use_strict_mode(plan->nodes, plan->ttl);
    START(&job, "run", "--ttl", plan->ttl, "k", "--", worker_program(), "--worker",
          worker_board_path(), "-");
    worker_wait(board, 1);
}

static void restart_cleanly(int i)
{
    driver_start_program(&driver, ARGS("redis-cli", "-u", servers_uri(i), "SHUTDOWN"), 0);
    ck_assert_int_eq(driver_wait(&driver), 0);
    servers_kill(i);
    servers_restart(i);
}

static void expect_job_to_finish(int restarts)
{
    board->stop = 1;
    ck_assert_msg(driver_wait(&job) == 0, "after %d restarts: %.900s", restarts, job.err.bytes);
}

static void restart_nodes_under_job(const struct plan *plan)
{
    int restarts = 0;

    start_job(plan);
    START(&competitor, "run", "-q", "--ttl", plan->ttl, "k", "--", "true");
    while (restarts < plan->restarts && driver_is_alive(job.pid)) {
        restart_cleanly(restarts++ % plan->nodes);
        START(&driver, "wait-ready", "-q");
        ck_assert_int_eq(wait_without_limit(&driver), 0);
    }
    if (driver_is_alive(job.pid))
        ck_assert_msg(driver_is_alive(competitor.pid), "the competitor got the lock, or gave up");
    expect_job_to_finish(restarts);
    ck_assert_int_eq(wait_without_limit(&competitor), 0);
}

/* No renewal is due with this TTL, so the owner must restore its key unprompted. */
START_TEST(test_job_survives_the_restart_of_a_majority)
{
    REQUIRE_TIER(TEST_TIER_CI);
    restart_nodes_under_job(&(struct plan){.nodes = 3, .restarts = 2, .ttl = "10m"});
}
END_TEST

START_TEST(test_job_survives_a_clean_restart_of_the_only_node)
{
    start_job(&(struct plan){.nodes = 1, .ttl = "10m", .is_persistent = true});
    restart_cleanly(0);
    WAIT_UNTIL(servers_count(0, "eval") > 0 || !driver_is_alive(job.pid));
    expect_job_to_finish(1);
}
END_TEST

START_TEST(test_job_is_killed_if_the_only_node_lost_its_key)
{
    start_job(&(struct plan){.nodes = 1, .ttl = "10m"});
    restart_cleanly(0);
    ck_assert_int_eq(driver_wait(&job), 73);
    driver_assert_output(&job, "killing the command: ");
    driver_assert_output(&job, "restart");
    ck_assert(!driver_is_alive(board->workers[0].pid));
}
END_TEST

/* ---- rolling restarts ---------------------------------------------------- */

static struct plan get_plan(int number)
{
    int nodes = number & 1 ? 5 : 3;

    return (struct plan){.nodes = nodes,
                         .is_persistent = number & 2,
                         .is_strict = number & 4,
                         .ttl = number & 8 ? "3s" : "30s",
                         .restarts = number & 8 ? 20 : nodes};
}

START_TEST(test_selected_plan)
{
    struct plan plan = get_plan(_i);

    restart_nodes_under_job(&plan);
}
END_TEST

START_TEST(test_job_survives_rolling_restarts)
{
    static struct driver copies[PLANS];
    int failures = 0;

    REQUIRE_TIER(TEST_TIER_FULL);
    for (int i = 0; i < PLANS; i++) {
        char number[16];

        snprintf(number, sizeof number, "%d", i);
        setenv(PLAN_VARIABLE, number, 1);
        driver_start_program(&copies[i], ARGS(worker_program()), 0);
    }
    for (int i = 0; i < PLANS; i++) {
        struct plan plan = get_plan(i);
        bool failed = wait_without_limit(&copies[i]) != 0;

        fprintf(stderr, PLAN_VARIABLE "=%d: %d nodes, %s, %s mode, TTL %s, %d restarts: %s\n", i,
                plan.nodes, plan.is_persistent ? "appendonly" : "no persistence",
                plan.is_strict ? "strict" : "standard", plan.ttl, plan.restarts,
                failed ? copies[i].out.bytes : "ok");
        failures += failed;
    }
    ck_assert_int_eq(failures, 0);
}
END_TEST

static Suite *maintenance_suite(void)
{
    Suite *suite = suite_create("cli maintenance");
    TCase *tests = test_add_case(suite, "maintenance", set_up, tear_down);
    const char *plan = getenv(PLAN_VARIABLE);

    tcase_set_timeout(tests, 500);
    if (plan) {
        tcase_add_loop_test(tests, test_selected_plan, atoi(plan), atoi(plan) + 1);
    } else {
        tcase_add_test(tests, test_job_survives_the_restart_of_a_majority);
        tcase_add_test(tests, test_job_survives_a_clean_restart_of_the_only_node);
        tcase_add_test(tests, test_job_is_killed_if_the_only_node_lost_its_key);
        tcase_add_test(tests, test_job_survives_rolling_restarts);
    }
    return suite;
}

int main(int argc, char **argv)
{
    return worker_main(argc, argv, REDLOCK_CLI_PATH, maintenance_suite);
}
