/*
 * redlock run when the lock is lost, or when one of its processes dies or stops.
 *
 * The tests stop the virtual clock before the deadline and wait there for the process tree to die.
 * This proves that the command ends before the lock does, however slow the machine is.
 */
#include <check.h>
#include <glob.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "driver.h"
#include "servers.h"
#include "support.h"
#include "virtual_time.h"
#include "worker.h"

enum {
    N = 3,
    QUORUM = 2
};

#define GRACE_NS (2 * MINUTE_NS)
#define KILL_MARGIN_NS (100 * MILLISECOND_NS)

static struct driver driver, other;
static struct worker_board *board;

static void set_up(void)
{
    servers_start_with_clocks(N);
    virtual_time_set_up();
    board = worker_board_new();
}

static void tear_down(void)
{
    worker_board_free(board);
    virtual_time_tear_down();
}

static int64_t reported_deadline_ns(void)
{
    return driver_last_number(&driver, "deadline_ns");
}

/* Run a chain of workers (see worker.h for their flags) and wait for one renewal. */
static void start_workers(const char *const *flags)
{
    const char *args[DRIVER_MAX_ARGS] = {
        "run", "--json",         "--ttl",    VIRTUAL_TTL,        "k",
        "--",  worker_program(), "--worker", worker_board_path()};
    int count;

    for (count = 0; flags[count]; count++)
        args[9 + count] = flags[count];
    virtual_time_acquire(&driver, args, N);
    worker_wait(board, count);
    virtual_time_renew();
    WAIT_UNTIL(virtual_time_watchdog_is_at(reported_deadline_ns() - GRACE_NS));
}

#define START_WORKERS(...) start_workers(ARGS(__VA_ARGS__))

/* Return the number of threads, including an exited main thread, or 0 if the process is gone. */
static int count_threads(pid_t pid)
{
    char pattern[64];
    glob_t tasks;
    int count;

    snprintf(pattern, sizeof pattern, "/proc/%ld/task/*", (long)pid);
    if (glob(pattern, 0, NULL, &tasks) != 0)
        return 0;
    count = (int)tasks.gl_pathc;
    globfree(&tasks);
    return count;
}

static void pause_majority(void)
{
    for (int i = 0; i < QUORUM; i++)
        servers_suspend(i);
}

static void resume_majority(void)
{
    for (int i = 0; i < QUORUM; i++)
        servers_resume(i);
}

static void steal_lock(void)
{
    for (int i = 0; i < QUORUM; i++)
        servers_command(i, "SET", "k", "another owner", NULL);
}

/* A jump is measured between two samples, so first let the CLI sample the undisturbed clocks. */
static void jump_server_clocks(int64_t ns)
{
    servers_reset_counts();
    virtual_time_advance(1000 * MILLISECOND_NS);
    for (int i = 0; i < N; i++) {
        WAIT_UNTIL(servers_count(i, "time") > 0);
        servers_clock_step(i, ns / MILLISECOND_NS);
    }
    virtual_time_advance(1000 * MILLISECOND_NS);
}

/* Expect a worker to stay alive for a while. Its latest heartbeat may precede a jump of the clock,
 * so the second wait is the one that takes time. */
static void expect_still_working(const struct worker *worker)
{
    for (int i = 0; i < 2; i++) {
        int64_t beat_ns = worker->beat;

        WAIT_UNTIL(worker->beat > beat_ns + 200 * MILLISECOND_NS);
    }
}

static void enter_grace_period(void)
{
    virtual_time_stop_at(reported_deadline_ns() - GRACE_NS);
    driver_expect(&driver, "\"event\":\"terminating\"");
}

/* Expect every worker to die while the clock is stopped margin_ns before the deadline. */
static void expect_dead_before_deadline(int64_t margin_ns)
{
    virtual_time_stop_at(reported_deadline_ns() - margin_ns);
    worker_wait_dead(board);
    virtual_time_advance(TEST_ON_LINUX ? 0 : margin_ns); /* others always wait for the SIGKILL */
}

/* Expect exit status 73, and that no worker outlives the CLI. */
static void expect_lost(void)
{
    ck_assert_int_eq(driver_wait(&driver), 73);
    if (!TEST_ON_LINUX) /* the CLI cannot wait for the effect of its SIGKILL */
        worker_wait_dead(board);
    for (int i = 0; i < WORKER_MAX; i++)
        ck_assert_int_eq(board->workers[i].pid != 0 && driver_is_alive(board->workers[i].pid), 0);
}

/* Let the lock run down to margin_ns while a majority is paused, and expect the run to end. */
static void expect_expiry(int64_t margin_ns)
{
    expect_dead_before_deadline(margin_ns);
    resume_majority(); /* the release waits for these nodes */
    expect_lost();
}

/* ---- the lock is lost ------------------------------------------------------ */

START_TEST(test_majority_paused)
{
    START_WORKERS("s", "s");
    pause_majority();
    enter_grace_period();
    expect_expiry(KILL_MARGIN_NS);
    driver_assert_output(&driver, "\"event\":\"killed\"");
}
END_TEST

START_TEST(test_majority_killed)
{
    START_WORKERS("s");
    for (int i = 0; i < QUORUM; i++)
        servers_kill(i);
    virtual_time_advance(4 * MINUTE_NS);
    driver_expect(&driver, "\"event\":\"renewal_failing\"");
    expect_dead_before_deadline(KILL_MARGIN_NS);
    expect_lost();
}
END_TEST

START_TEST(test_lock_survives_a_minority_failure)
{
    START_WORKERS("s");
    servers_suspend(0);
    for (int i = 0; i < 3; i++)
        virtual_time_renew();
    servers_kill(0);
    for (int i = 0; i < 3; i++)
        virtual_time_renew();
    board->stop = 1 + 3;
    ck_assert_int_eq(driver_wait(&driver), 3);
}
END_TEST

START_TEST(test_change_of_spare_nodes_is_reported)
{
    START_WORKERS("-");
    WAIT_UNTIL(driver_last_number(&driver, "spare_nodes") == 1);
    servers_kill(0);
    for (int i = 0; i < 3; i++) /* until the key on that node has expired */
        virtual_time_renew();
    driver_expect_json(&driver, "{'event': 'spare_nodes', 'key': 'k', 'spare_nodes': 0}");
    board->stop = 1;
    ck_assert_int_eq(driver_wait(&driver), 0);
}
END_TEST

START_TEST(test_long_node_timeout_is_honored)
{
    long samples;

    START_WORKERS("-");
    pause_majority();
    for (int i = 0; i < 2; i++) { /* the renewal starts in the first pass */
        samples = servers_count(N - 1, "time");
        virtual_time_advance(i == 0 ? 4 * MINUTE_NS : MINUTE_NS);
        WAIT_UNTIL(servers_count(N - 1, "time") > samples + 1);
    }
    resume_majority();
    board->stop = 1;
    ck_assert_int_eq(driver_wait(&driver), 0);
    ck_assert_ptr_null(strstr(driver.err.bytes, "renewal_failing"));
}
END_TEST

START_TEST(test_overwritten_key_ends_the_command)
{
    START_WORKERS("s", "s");
    steal_lock();
    virtual_time_advance(4 * MINUTE_NS);
    expect_lost();
    driver_assert_output(&driver, "\"event\":\"lost\"");
    ck_assert_str_eq(servers_command(0, "GET", "k", NULL), "another owner");
}
END_TEST

/* There is no grace period, because another client may already hold the lock. */
START_TEST(test_loss_kills_the_command_immediately)
{
    START_WORKERS("-");
    steal_lock();
    virtual_time_advance(4 * MINUTE_NS);
    expect_lost();
    ck_assert_int_eq(driver_last_number(&driver, "signal"), SIGKILL);
}
END_TEST

START_TEST(test_kill_after_gives_the_command_time_after_a_loss)
{
    virtual_time_acquire(&driver,
                         ARGS("run", "--kill-after", "3m", "--ttl", VIRTUAL_TTL, "k", "--",
                              worker_program(), "--worker", worker_board_path(), "-", "s"),
                         N);
    worker_wait(board, 2);
    steal_lock();
    virtual_time_advance(4 * MINUTE_NS);
    driver_expect(&driver, "terminating the command: ");
    WAIT_UNTIL(board->workers[0].signal == SIGTERM);
    virtual_time_advance(MINUTE_NS);
    expect_still_working(&board->workers[1]);
    virtual_time_advance(2 * MINUTE_NS);
    expect_lost();
    driver_assert_output(&driver, "killing the command: it is still running");
}
END_TEST

/* An operator can skip the quarantine, so it is no reason for a grace period. */
START_TEST(test_empty_restarts_kill_the_command_in_strict_mode)
{
    START_WORKERS("-");
    for (int i = 0; i < QUORUM; i++) {
        servers_kill(i);
        servers_restart(i);
    }
    virtual_time_advance(MINUTE_NS);
    expect_lost();
    driver_assert_output(&driver, "its key is gone after a node restarted");
    ck_assert_int_eq(driver_last_number(&driver, "signal"), SIGKILL);
}
END_TEST

/* If the watchdog is paused, the supervisor enforces the earlier deadline. */
START_TEST(test_clock_jump_lowers_the_watchdog_deadline)
{
    bool is_paused = _i == 1;
    int64_t deadline_ns;

    START_WORKERS("s");
    if (is_paused)
        driver_stop_process(driver_child_of(driver.pid));
    deadline_ns = reported_deadline_ns();
    for (int i = 0; i < N; i++)
        servers_command(i, "ACL", "SETUSER", "default", "-eval", "-set", NULL);
    jump_server_clocks(5 * MINUTE_NS);
    driver_expect(&driver, "\"event\":\"shortened\"");
    driver_expect(&driver, "\"event\":\"renewal_failing\"");
    if (!is_paused)
        WAIT_UNTIL(virtual_time_watchdog_ns() < deadline_ns - GRACE_NS - 4 * MINUTE_NS);
    for (int i = 0; i < N; i++)
        servers_kill(i);
    expect_dead_before_deadline(is_paused ? KILL_MARGIN_NS / 2 : KILL_MARGIN_NS);
    expect_lost();
}
END_TEST

START_TEST(test_clock_jump_is_repaired_by_renewal)
{
    int64_t deadline_ns;

    START_WORKERS("-");
    deadline_ns = reported_deadline_ns();
    jump_server_clocks(8 * MINUTE_NS); /* leaves less than the grace period */
    WAIT_UNTIL(virtual_time_watchdog_ns() > deadline_ns - GRACE_NS);
    board->stop = 1 + 3;
    ck_assert_int_eq(driver_wait(&driver), 3);
}
END_TEST

START_TEST(test_no_grace_period_after_expiry)
{
    START_WORKERS("s");
    jump_server_clocks(11 * MINUTE_NS);
    expect_lost();
    driver_assert_output(&driver, "jump");
}
END_TEST

/* Wait until the CLI has read node i's reply to a renewal. The end of a connection follows its
 * replies, so the CLI reconnects only after it has handled them. */
static void await_renewal_reply(int i)
{
    WAIT_UNTIL(servers_count(i, "eval") > 0);
    servers_command(i, "CLIENT", "KILL", "TYPE", "normal", NULL);
    WAIT_UNTIL(servers_count(i, "client") >= 2); /* KILL, and the handshake's SETNAME */
}

/* The deadline is still minutes away, so only the failed renewal can prevent the start. */
START_TEST(test_lock_lost_before_the_command_starts)
{
    bool is_json = _i == 0;

    unsetenv("REDLOCK_MAX_TTL"); /* In standard mode, only a renewal runs a script. */
    virtual_time_hold_start(1);
    virtual_time_acquire(
        &driver,
        ARGS("run", is_json ? "--json" : "-v", "--ttl", VIRTUAL_TTL, "k", "--", "echo", "ran"), N);
    driver_expect(&driver, "acquired");
    for (int i = 0; i < QUORUM; i++)
        servers_command(i, "DEL", "k", NULL);
    servers_reset_counts();
    virtual_time_advance(4 * MINUTE_NS);
    for (int i = 0; i < QUORUM; i++)
        await_renewal_reply(i);
    virtual_time_hold_start(0);

    ck_assert_int_eq(driver_wait(&driver), 73);
    if (is_json) {
        driver_assert_output(&driver, "\"result\":\"lost\"");
        driver_assert_output(&driver, "\"event\":\"lost\"");
    } else {
        driver_assert_output(&driver, "the command was not started: the lock 'k' was lost");
    }
    ck_assert_int_eq(driver_count(driver.err.bytes, "\"event\":\"started\""), 0);
    ck_assert_str_eq(driver.out.bytes, "");
}
END_TEST

START_TEST(test_loss_is_explained_in_one_line)
{
    virtual_time_acquire(&driver,
                         ARGS("run", "--ttl", VIRTUAL_TTL, "k", "--", worker_program(), "--worker",
                              worker_board_path(), "-"),
                         N);
    worker_wait(board, 1);
    steal_lock();
    virtual_time_advance(4 * MINUTE_NS);
    ck_assert_int_eq(driver_wait(&driver), 73);
    ck_assert_int_eq(driver_count(driver.err.bytes, "\n"), 1);
    ck_assert_ptr_nonnull(strstr(driver.err.bytes, "'k'"));
    driver_assert_output(&driver, "redlock: killing the command: ");
    driver_assert_output(&driver, "another owner");
    driver_assert_output(&driver, servers_address(1));
}
END_TEST

START_TEST(test_a_command_that_cleans_up_in_its_grace_is_not_killed)
{
    REQUIRE_LINUX("subreapers");
    START_WORKERS("-", "-");
    pause_majority();
    expect_expiry(GRACE_NS);
    ck_assert_int_eq(board->workers[0].signal, SIGTERM);
    ck_assert_int_eq(board->workers[1].signal, SIGTERM);
    ck_assert_ptr_null(strstr(driver.err.bytes, "\"event\":\"killed\""));
}
END_TEST

START_TEST(test_a_stopped_command_is_terminated)
{
    START_WORKERS("-");
    kill(board->workers[0].pid, SIGSTOP);
    driver_expect(&driver, "\"event\":\"stopped\"");
    pause_majority();
    expect_expiry(GRACE_NS);
    ck_assert_int_eq(board->workers[0].signal, SIGTERM);
}
END_TEST

START_TEST(test_descendants_in_other_groups_are_killed)
{
    REQUIRE_LINUX("subreapers");
    START_WORKERS("s", "sg", "sd", "s");
    pause_majority();
    expect_expiry(KILL_MARGIN_NS);
}
END_TEST

START_TEST(test_process_without_a_main_thread_is_killed)
{
    bool survived;

    START_WORKERS("s", "sgt");
    WAIT_UNTIL(!driver_is_alive(board->workers[1].pid)); /* /proc shows it as a zombie */
    pause_majority();
    expect_expiry(KILL_MARGIN_NS);
    survived = count_threads(board->workers[1].pid) > 1;
    board->stop = 1;
    ck_assert(!survived);
}
END_TEST

START_TEST(test_orphans_are_terminated)
{
    START_WORKERS("s", "og", "od", "sd");
    pause_majority();
    expect_expiry(KILL_MARGIN_NS);
}
END_TEST

START_TEST(test_child_of_a_terminated_parent_is_killed)
{
    START_WORKERS("-", "s", "sg");
    pause_majority();
    enter_grace_period();
    WAIT_UNTIL(!driver_is_alive(board->workers[0].pid));
    /* If the clock ran on before the watchdog had reported its SIGKILL, the supervisor would take
     * over. Without a subreaper, it could not learn the command's status. */
    virtual_time_stop_at(reported_deadline_ns() - KILL_MARGIN_NS);
    driver_expect(&driver, "\"event\":\"killed\"");
    expect_expiry(KILL_MARGIN_NS);
    ck_assert_int_eq(board->workers[0].signal, SIGTERM);
    ck_assert_int_eq(driver_last_number(&driver, "signal"), SIGTERM);
}
END_TEST

START_TEST(test_late_renewal_does_not_cancel_termination)
{
    int64_t deadline_ns;

    START_WORKERS("s");
    deadline_ns = reported_deadline_ns();
    pause_majority();
    enter_grace_period();
    virtual_time_advance(0);
    resume_majority();
    WAIT_UNTIL(reported_deadline_ns() > deadline_ns);
    virtual_time_stop_at(deadline_ns - KILL_MARGIN_NS);
    worker_wait_dead(board);
    virtual_time_advance(0);
    expect_lost();
}
END_TEST

/* ---- the supervisor or the watchdog fails -------------------------------- */

/* The TTL exceeds the test's timeout, so the workers must be killed immediately. */
START_TEST(test_supervisor_killed)
{
    static const char *const options[] = {"--json", "-x", "--quiet"};
    pid_t watchdog;

    START(&driver, "run", options[_i], "--ttl", VIRTUAL_TTL, "k", "--", worker_program(),
          "--worker", worker_board_path(), "s", "s", "sg", "sd");
    worker_wait(board, 4);
    watchdog = driver_child_of(driver.pid);
    kill(driver.pid, SIGKILL);
    worker_wait_dead(board);
    WAIT_UNTIL(!driver_is_alive(watchdog));
    ck_assert_int_eq(driver_wait(&driver), -SIGKILL);
    ck_assert_int_eq(driver_count(driver.err.bytes, "\"event\":\"orphaned\""), _i == 0);
    ck_assert_int_eq(driver_count(driver.err.bytes, "its command was killed"), _i == 1);
    ck_assert_int_eq(RUN(&other, "show", "k"), 0); /* the lock was not released */
}
END_TEST

START_TEST(test_key_of_a_killed_supervisor_expires)
{
    START_WORKERS("s");
    kill(driver.pid, SIGKILL);
    ck_assert_int_eq(driver_wait(&driver), -SIGKILL);
    worker_wait_dead(board);
    ck_assert_int_eq(RUN(&other, "acquire", "-n", "k"), 75);
    for (int i = 0; i < N; i++)
        servers_clock_step(i, 10 * MINUTE_NS / MILLISECOND_NS);
    ck_assert_int_eq(RUN(&other, "acquire", "-n", "k"), 0);
}
END_TEST

START_TEST(test_supervisor_death_kills_remaining_descendants)
{
    REQUIRE_LINUX("subreapers");
    START_WORKERS("s", "s");
    driver_stop_process(driver.pid); /* so that it does not release */
    kill(board->workers[0].pid, SIGKILL);
    kill(driver.pid, SIGKILL);
    ck_assert_int_eq(driver_wait(&driver), -SIGKILL);
    worker_wait_dead(board);
}
END_TEST

START_TEST(test_supervisor_paused)
{
    START_WORKERS("s", "s", "sg");
    driver_stop_process(driver.pid);
    expect_dead_before_deadline(KILL_MARGIN_NS);
    ck_assert_int_eq(driver.ended, 0);
    kill(driver.pid, SIGCONT);
    expect_lost();
}
END_TEST

START_TEST(test_watchdog_killed)
{
    START_WORKERS("s", "s", "sg", "sd");
    kill(driver_child_of(driver.pid), SIGKILL);
    ck_assert_int_eq(driver_wait(&driver), 70);
    worker_wait_dead(board);
    ck_assert_int_eq(RUN(&other, "show", "k"), 1);
}
END_TEST

/* Children inherited from a shell through exec do not belong to the command. */
START_TEST(test_watchdog_death_spares_unrelated_children)
{
    char script[2048];
    pid_t unrelated;

    snprintf(script, sizeof script,
             "sleep 100 & echo $!; exec \"%s\" run --json k -- \"%s\" --worker %s s sd",
             REDLOCK_CLI_PATH, worker_program(), worker_board_path());
    driver_start_program(&driver, ARGS("sh", "-c", script), 0);
    worker_wait(board, 2);
    driver_expect(&driver, "\"started\"");
    unrelated = (pid_t)strtol(driver.out.bytes, NULL, 10);
    ck_assert_int_gt(unrelated, 0);
    kill(driver_parent_of(board->workers[0].pid), SIGKILL);
    ck_assert_int_eq(driver_wait(&driver), 70);
    worker_wait_dead(board);
    ck_assert_int_eq(driver_is_alive(unrelated), 1);
    kill(unrelated, SIGKILL);
}
END_TEST

START_TEST(test_watchdog_paused_and_majority_paused)
{
    START_WORKERS("s", "s", "sg");
    driver_stop_process(driver_child_of(driver.pid));
    pause_majority();
    expect_expiry(KILL_MARGIN_NS / 2);
}
END_TEST

/* The supervisor kills the command in place of the watchdog, but not before --kill-after. */
START_TEST(test_watchdog_paused_and_key_overwritten)
{
    bool has_delay = _i == 1;

    virtual_time_acquire(&driver,
                         ARGS("run", "--json", "--kill-after", has_delay ? "3m" : "0", "--ttl",
                              VIRTUAL_TTL, "k", "--", worker_program(), "--worker",
                              worker_board_path(), "s"),
                         N);
    worker_wait(board, 1);
    driver_stop_process(driver_child_of(driver.pid));
    steal_lock();
    virtual_time_advance(4 * MINUTE_NS);
    driver_expect(&driver, "\"event\":\"lost\"");
    if (has_delay) {
        virtual_time_advance(MINUTE_NS);
        expect_still_working(&board->workers[0]);
        virtual_time_advance(2 * MINUTE_NS);
    }
    expect_lost();
}
END_TEST

/* The supervisor reports the command's real status, not its own later SIGKILL. */
START_TEST(test_watchdog_paused_after_the_command_ended)
{
    bool exits = _i == 1;

    REQUIRE_LINUX("subreapers");
    START_WORKERS("-", "s");
    driver_stop_process(driver_child_of(driver.pid));
    if (exits) {
        driver_stop_process(board->workers[1].pid); /* so that it stays */
        board->stop = 1 + 3;
    } else {
        kill(board->workers[0].pid, SIGTERM);
    }
    WAIT_UNTIL(!driver_is_alive(board->workers[0].pid));
    pause_majority();
    expect_expiry(KILL_MARGIN_NS / 2);
    ck_assert_int_eq(driver_last_number(&driver, exits ? "status" : "signal"), exits ? 3 : SIGTERM);
    ck_assert_ptr_nonnull(strstr(driver.err.bytes, "\"event\":\"killed\""));
}
END_TEST

/* The watchdog is paused for longer than the TTL while the lock is being renewed. */
START_TEST(test_watchdog_that_wakes_up_reads_before_it_kills)
{
    pid_t watchdog;

    START_WORKERS("s");
    watchdog = driver_child_of(driver.pid);
    driver_stop_process(watchdog);
    for (int i = 0; i < 3; i++) {
        int64_t deadline_ns = reported_deadline_ns();

        virtual_time_advance(4 * MINUTE_NS);
        WAIT_UNTIL(reported_deadline_ns() > deadline_ns);
    }
    kill(watchdog, SIGCONT);
    WAIT_UNTIL(virtual_time_watchdog_is_at(reported_deadline_ns() - GRACE_NS));
    board->stop = 1 + 3;
    ck_assert_int_eq(driver_wait(&driver), 3);
}
END_TEST

START_TEST(test_watchdog_has_a_name_of_its_own)
{
    char path[64], name[32] = "";
    FILE *file;

    REQUIRE_LINUX("process names");
    START_WORKERS("-");
    snprintf(path, sizeof path, "/proc/%ld/comm", (long)driver_child_of(driver.pid));
    file = fopen(path, "re");
    ck_assert_ptr_nonnull(file);
    ck_assert_ptr_nonnull(fgets(name, sizeof name, file));
    fclose(file);
    ck_assert_str_eq(name, "rlk-watchdog\n");
    board->stop = 1;
    ck_assert_int_eq(driver_wait(&driver), 0);
}
END_TEST

START_TEST(test_watchdog_ignores_signals)
{
    static const int numbers[] = {SIGTERM, SIGINT,  SIGHUP,  SIGQUIT, SIGTSTP, SIGUSR1,
                                  SIGUSR2, SIGPIPE, SIGALRM, SIGTTIN, SIGTTOU};
    pid_t watchdog;

    START_WORKERS("s");
    watchdog = driver_child_of(driver.pid);
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++)
        kill(watchdog, numbers[i]);
    pause_majority(); /* the watchdog must still enforce the deadline */
    expect_expiry(KILL_MARGIN_NS);
}
END_TEST

static Suite *loss_suite(void)
{
    Suite *suite = suite_create("cli loss");
    TCase *lost = test_add_case(suite, "lost", set_up, tear_down);
    TCase *dead = test_add_case(suite, "dead", set_up, tear_down);

    tcase_add_test(lost, test_majority_paused);
    tcase_add_test(lost, test_majority_killed);
    tcase_add_test(lost, test_lock_survives_a_minority_failure);
    tcase_add_test(lost, test_change_of_spare_nodes_is_reported);
    tcase_add_test(lost, test_long_node_timeout_is_honored);
    tcase_add_test(lost, test_overwritten_key_ends_the_command);
    tcase_add_test(lost, test_loss_kills_the_command_immediately);
    tcase_add_test(lost, test_kill_after_gives_the_command_time_after_a_loss);
    tcase_add_test(lost, test_empty_restarts_kill_the_command_in_strict_mode);
    tcase_add_loop_test(lost, test_clock_jump_lowers_the_watchdog_deadline, 0, 2);
    tcase_add_test(lost, test_clock_jump_is_repaired_by_renewal);
    tcase_add_test(lost, test_no_grace_period_after_expiry);
    tcase_add_loop_test(lost, test_lock_lost_before_the_command_starts, 0, 2);
    tcase_add_test(lost, test_loss_is_explained_in_one_line);
    tcase_add_test(lost, test_a_command_that_cleans_up_in_its_grace_is_not_killed);
    tcase_add_test(lost, test_a_stopped_command_is_terminated);
    tcase_add_test(lost, test_descendants_in_other_groups_are_killed);
    tcase_add_test(lost, test_process_without_a_main_thread_is_killed);
    tcase_add_test(lost, test_orphans_are_terminated);
    tcase_add_test(lost, test_child_of_a_terminated_parent_is_killed);
    tcase_add_test(lost, test_late_renewal_does_not_cancel_termination);
    tcase_add_loop_test(dead, test_supervisor_killed, 0, 3);
    tcase_add_test(dead, test_key_of_a_killed_supervisor_expires);
    tcase_add_test(dead, test_supervisor_death_kills_remaining_descendants);
    tcase_add_test(dead, test_supervisor_paused);
    tcase_add_test(dead, test_watchdog_killed);
    tcase_add_test(dead, test_watchdog_death_spares_unrelated_children);
    tcase_add_test(dead, test_watchdog_paused_and_majority_paused);
    tcase_add_loop_test(dead, test_watchdog_paused_and_key_overwritten, 0, 2);
    tcase_add_loop_test(dead, test_watchdog_paused_after_the_command_ended, 0, 2);
    tcase_add_test(dead, test_watchdog_that_wakes_up_reads_before_it_kills);
    tcase_add_test(dead, test_watchdog_has_a_name_of_its_own);
    tcase_add_test(dead, test_watchdog_ignores_signals);
    return suite;
}

int main(int argc, char **argv)
{
    return worker_main(argc, argv, REDLOCK_CLI_PATH, loss_suite);
}
