/*
 * redlock run when the lease is lost, or when one of its processes dies or stops.
 *
 * The tests stop the virtual clock before the deadline and wait there for the process tree to die.
 * This proves that the command ends before the lease does, however slow the machine is.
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
    driver_set_nodes(servers_uris(), N);
    virtual_time_set_up();
    board = worker_board_new();
}

static void tear_down(void)
{
    worker_board_free(board);
    virtual_time_tear_down();
    servers_stop();
}

static int64_t reported_deadline_ns(void)
{
    return driver_last_number(&driver, "deadline_ns");
}

/* Run a chain of workers (see worker.h for their flags) and wait for one renewal. */
static void start_family(const char *const *flags)
{
    const char *words[DRIVER_WORDS_MAX] = {
        "run", "--json",         "--ttl",    VIRTUAL_TTL,        "k",
        "--",  worker_program(), "--worker", worker_board_path()};
    int count;

    for (count = 0; flags[count]; count++)
        words[9 + count] = flags[count];
    virtual_time_acquire(&driver, words, N);
    worker_wait(board, count);
    virtual_time_renew();
    WAIT_UNTIL(reported_deadline_ns() == virtual_time_watchdog_ns() + GRACE_NS);
}

#define START_FAMILY(...) start_family(WORDS(__VA_ARGS__))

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

static void freeze_majority(void)
{
    for (int i = 0; i < QUORUM; i++)
        servers_suspend(i);
}

static void thaw_majority(void)
{
    for (int i = 0; i < QUORUM; i++)
        servers_resume(i);
}

static void steal_lock(void)
{
    for (int i = 0; i < QUORUM; i++)
        servers_command(i, "SET", "k", "somebody else", NULL);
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
    virtual_time_advance(0);
}

/* Expect exit status 73, and that no worker outlives the CLI. */
static void expect_lost(void)
{
    ck_assert_int_eq(driver_wait(&driver), 73);
    for (int i = 0; i < WORKER_MAX; i++)
        ck_assert_int_eq(board->workers[i].pid != 0 && driver_is_alive(board->workers[i].pid), 0);
}

/* Let the lease run down to margin_ns while a majority is frozen, and expect the run to end. */
static void expect_expiry(int64_t margin_ns)
{
    expect_dead_before_deadline(margin_ns);
    thaw_majority(); /* the release waits for these nodes */
    expect_lost();
}

/* ---- the lease is lost ------------------------------------------------------ */

START_TEST(test_majority_frozen)
{
    START_FAMILY("s", "s");
    freeze_majority();
    enter_grace_period();
    expect_expiry(KILL_MARGIN_NS);
    driver_expect_said(&driver, "\"event\":\"killed\"");
}
END_TEST

START_TEST(test_majority_killed)
{
    START_FAMILY("s");
    for (int i = 0; i < QUORUM; i++)
        servers_kill(i);
    virtual_time_advance(4 * MINUTE_NS);
    driver_expect(&driver, "\"event\":\"renewal_failing\"");
    expect_dead_before_deadline(KILL_MARGIN_NS);
    expect_lost();
}
END_TEST

START_TEST(test_minority_killed_is_no_loss)
{
    START_FAMILY("s");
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

START_TEST(test_run_tells_its_margin_when_that_changes)
{
    START_FAMILY("-");
    WAIT_UNTIL(driver_last_number(&driver, "margin") == 1);
    servers_kill(0);
    for (int i = 0; i < 3; i++) /* until the key on that node has expired */
        virtual_time_renew();
    driver_expect(&driver, "{\"event\":\"margin\",\"key\":\"k\",\"margin\":0}");
    board->stop = 1;
    ck_assert_int_eq(driver_wait(&driver), 0);
}
END_TEST

START_TEST(test_long_node_timeout_is_honored)
{
    long samples;

    START_FAMILY("-");
    freeze_majority();
    for (int i = 0; i < 2; i++) { /* the renewal starts in the first pass */
        samples = servers_count(N - 1, "time");
        virtual_time_advance(i == 0 ? 4 * MINUTE_NS : MINUTE_NS);
        WAIT_UNTIL(servers_count(N - 1, "time") > samples + 1);
    }
    thaw_majority();
    board->stop = 1;
    ck_assert_int_eq(driver_wait(&driver), 0);
    ck_assert_ptr_null(strstr(driver.err.bytes, "renewal_failing"));
}
END_TEST

START_TEST(test_key_taken_away)
{
    START_FAMILY("s", "s");
    steal_lock();
    virtual_time_advance(4 * MINUTE_NS);
    expect_lost();
    driver_expect_said(&driver, "\"event\":\"lost\"");
    ck_assert_str_eq(servers_command(0, "GET", "k", NULL), "somebody else");
}
END_TEST

/* Not only when its time would be up: somebody else may hold it already. */
START_TEST(test_loss_ends_the_command_before_its_time)
{
    START_FAMILY("-");
    steal_lock();
    virtual_time_advance(4 * MINUTE_NS);
    expect_lost();
    ck_assert_int_eq(driver_last_number(&driver, "signal"), SIGKILL);
}
END_TEST

START_TEST(test_clock_jump_lowers_the_watchdog_deadline)
{
    int64_t deadline_ns;

    START_FAMILY("s");
    deadline_ns = reported_deadline_ns();
    for (int i = 0; i < N; i++)
        servers_command(i, "ACL", "SETUSER", "default", "-eval", "-set", NULL);
    jump_server_clocks(5 * MINUTE_NS);
    driver_expect(&driver, "\"event\":\"shortened\"");
    driver_expect(&driver, "\"event\":\"renewal_failing\"");
    WAIT_UNTIL(virtual_time_watchdog_ns() < deadline_ns - GRACE_NS - 4 * MINUTE_NS);
    for (int i = 0; i < N; i++)
        servers_kill(i);
    expect_dead_before_deadline(KILL_MARGIN_NS);
    expect_lost();
}
END_TEST

START_TEST(test_clock_jump_is_repaired_by_renewal)
{
    int64_t deadline_ns;

    START_FAMILY("-");
    deadline_ns = reported_deadline_ns();
    jump_server_clocks(8 * MINUTE_NS); /* leaves less than the grace period */
    WAIT_UNTIL(virtual_time_watchdog_ns() > deadline_ns - GRACE_NS);
    board->stop = 1 + 3;
    ck_assert_int_eq(driver_wait(&driver), 3);
}
END_TEST

START_TEST(test_no_grace_period_after_expiry)
{
    START_FAMILY("s");
    jump_server_clocks(11 * MINUTE_NS);
    expect_lost();
}
END_TEST

START_TEST(test_lock_lost_before_the_command_starts)
{
    virtual_time_hold_start();
    virtual_time_acquire(&driver,
                         WORDS("run", "--json", "--ttl", VIRTUAL_TTL, "k", "--", "echo", "ran"), N);
    driver_expect(&driver, "\"event\":\"acquired\"");
    for (int i = 0; i < QUORUM; i++)
        servers_command(i, "DEL", "k", NULL);
    virtual_time_advance(4 * MINUTE_NS);

    ck_assert_int_eq(driver_wait(&driver), 73);
    driver_expect_said(&driver, "\"event\":\"lost\"");
    ck_assert_int_eq(driver_count(driver.err.bytes, "\"event\":\"started\""), 0);
    ck_assert_str_eq(driver.out.bytes, "");
}
END_TEST

START_TEST(test_one_line_says_why)
{
    virtual_time_acquire(&driver,
                         WORDS("run", "--ttl", VIRTUAL_TTL, "k", "--", worker_program(), "--worker",
                               worker_board_path(), "-"),
                         N);
    worker_wait(board, 1);
    steal_lock();
    virtual_time_advance(4 * MINUTE_NS);
    ck_assert_int_eq(driver_wait(&driver), 73);
    ck_assert_int_eq(driver_count(driver.err.bytes, "\n"), 1);
    ck_assert_ptr_nonnull(strstr(driver.err.bytes, "the lease on 'k' "));
    driver_expect_said(&driver, servers_address(1));
}
END_TEST

START_TEST(test_a_command_that_cleans_up_in_its_grace_is_not_killed)
{
    START_FAMILY("-", "-");
    freeze_majority();
    expect_expiry(GRACE_NS);
    ck_assert_int_eq(board->workers[0].signal, SIGTERM);
    ck_assert_int_eq(board->workers[1].signal, SIGTERM);
    ck_assert_ptr_null(strstr(driver.err.bytes, "\"event\":\"killed\""));
}
END_TEST

START_TEST(test_a_stopped_command_is_ended_too)
{
    START_FAMILY("-");
    kill(board->workers[0].pid, SIGSTOP);
    driver_expect(&driver, "\"event\":\"stopped\"");
    freeze_majority();
    expect_expiry(GRACE_NS);
    ck_assert_int_eq(board->workers[0].signal, SIGTERM);
}
END_TEST

START_TEST(test_who_left_the_group_is_ended_too)
{
    START_FAMILY("s", "sg", "sd", "s");
    freeze_majority();
    expect_expiry(KILL_MARGIN_NS);
}
END_TEST

START_TEST(test_process_without_a_main_thread_is_killed)
{
    bool survived;

    START_FAMILY("s", "sgt");
    WAIT_UNTIL(!driver_is_alive(board->workers[1].pid)); /* /proc shows it as a zombie */
    freeze_majority();
    expect_expiry(KILL_MARGIN_NS);
    survived = count_threads(board->workers[1].pid) > 1;
    board->stop = 1;
    ck_assert(!survived);
}
END_TEST

START_TEST(test_orphans_are_ended_too)
{
    START_FAMILY("s", "og", "od", "sd");
    freeze_majority();
    expect_expiry(KILL_MARGIN_NS);
}
END_TEST

START_TEST(test_a_child_that_survives_its_parent_s_TERM_is_ended_too)
{
    START_FAMILY("-", "s", "sg");
    freeze_majority();
    enter_grace_period();
    WAIT_UNTIL(!driver_is_alive(board->workers[0].pid));
    expect_expiry(KILL_MARGIN_NS);
    ck_assert_int_eq(board->workers[0].signal, SIGTERM);
    ck_assert_int_eq(driver_last_number(&driver, "signal"), SIGTERM);
}
END_TEST

START_TEST(test_not_taken_back_when_the_majority_wakes_up)
{
    int64_t deadline_ns;

    START_FAMILY("s");
    deadline_ns = reported_deadline_ns();
    freeze_majority();
    enter_grace_period();
    virtual_time_advance(0);
    thaw_majority();
    WAIT_UNTIL(reported_deadline_ns() > deadline_ns);
    virtual_time_stop_at(deadline_ns - KILL_MARGIN_NS);
    worker_wait_dead(board);
    virtual_time_advance(0);
    expect_lost();
}
END_TEST

/* ---- one of us dies or stops -------------------------------------------------- */

/* At once: the lease would live longer than the patience of this test. */
START_TEST(test_wrapper_killed)
{
    START(&driver, "run", "--json", "--ttl", VIRTUAL_TTL, "k", "--", worker_program(), "--worker",
          worker_board_path(), "s", "s", "sg", "sd");
    worker_wait(board, 4);
    driver_expect(&driver, "\"started\"");
    kill(driver.pid, SIGKILL);
    ck_assert_int_eq(driver_wait(&driver), -SIGKILL);
    worker_wait_dead(board);
    ck_assert_int_eq(RUN(&other, "show", "k"), 0); /* nobody released it */
}
END_TEST

START_TEST(test_key_of_a_killed_wrapper_goes_at_its_ttl)
{
    START_FAMILY("s");
    kill(driver.pid, SIGKILL);
    ck_assert_int_eq(driver_wait(&driver), -SIGKILL);
    worker_wait_dead(board);
    ck_assert_int_eq(RUN(&other, "acquire", "-n", "k"), 75);
    for (int i = 0; i < N; i++)
        servers_clock_step(i, 10 * MINUTE_NS / MILLISECOND_NS);
    ck_assert_int_eq(RUN(&other, "acquire", "-n", "k"), 0);
}
END_TEST

START_TEST(test_wrapper_killed_after_the_command_ended_kills_what_is_left)
{
    START_FAMILY("s", "s");
    driver_stop_process(driver.pid); /* so that it does not release */
    kill(board->workers[0].pid, SIGKILL);
    kill(driver.pid, SIGKILL);
    ck_assert_int_eq(driver_wait(&driver), -SIGKILL);
    worker_wait_dead(board);
}
END_TEST

START_TEST(test_wrapper_frozen)
{
    START_FAMILY("s", "s", "sg");
    driver_stop_process(driver.pid);
    expect_dead_before_deadline(KILL_MARGIN_NS);
    ck_assert_int_eq(driver.ended, 0);
    kill(driver.pid, SIGCONT);
    expect_lost();
}
END_TEST

START_TEST(test_guardian_killed)
{
    START_FAMILY("s", "s", "sg", "sd");
    kill(driver_child_of(driver.pid), SIGKILL);
    ck_assert_int_eq(driver_wait(&driver), 70);
    worker_wait_dead(board);
    ck_assert_int_eq(RUN(&other, "show", "k"), 1);
}
END_TEST

/* A shell that execs leaves us the children it has. They are not the command's. */
START_TEST(test_guardian_killed_spares_who_was_there_before)
{
    char script[2048];
    int64_t before;

    snprintf(script, sizeof script,
             "sleep 100 & echo $!; exec %s run --json k -- %s --worker %s s sd", REDLOCK_CLI_PATH,
             worker_program(), worker_board_path());
    driver_start_program(&driver, WORDS("sh", "-c", script), 0);
    worker_wait(board, 2);
    driver_expect(&driver, "\"started\"");
    before = strtol(driver.out.bytes, NULL, 10);
    ck_assert_int_gt(before, 0);
    kill(driver_parent_of(board->workers[0].pid), SIGKILL);
    ck_assert_int_eq(driver_wait(&driver), 70);
    worker_wait_dead(board);
    ck_assert_int_eq(driver_is_alive((pid_t)before), 1);
    kill((pid_t)before, SIGKILL);
}
END_TEST

START_TEST(test_guardian_frozen_and_majority_frozen)
{
    START_FAMILY("s", "s", "sg");
    driver_stop_process(driver_child_of(driver.pid));
    freeze_majority();
    expect_expiry(KILL_MARGIN_NS / 2);
}
END_TEST

/* Who ends the command in the guardian's place tells how it ended, not what was done last. */
START_TEST(test_guardian_frozen_after_the_command_ended)
{
    START_FAMILY("-", "s");
    driver_stop_process(driver_child_of(driver.pid));
    kill(board->workers[0].pid, SIGTERM);
    WAIT_UNTIL(!driver_is_alive(board->workers[0].pid));
    freeze_majority();
    expect_expiry(KILL_MARGIN_NS / 2);
    ck_assert_int_eq(driver_last_number(&driver, "signal"), SIGTERM);
    ck_assert_ptr_nonnull(strstr(driver.err.bytes, "\"event\":\"killed\""));
}
END_TEST

/* It slept longer than a lease; meanwhile the lease was renewed. */
START_TEST(test_guardian_that_wakes_up_reads_before_it_kills)
{
    pid_t guardian;

    START_FAMILY("s");
    guardian = driver_child_of(driver.pid);
    driver_stop_process(guardian);
    for (int i = 0; i < 3; i++) {
        int64_t deadline_ns = reported_deadline_ns();

        virtual_time_advance(4 * MINUTE_NS);
        WAIT_UNTIL(reported_deadline_ns() > deadline_ns);
    }
    kill(guardian, SIGCONT);
    WAIT_UNTIL(virtual_time_watchdog_ns() == reported_deadline_ns() - GRACE_NS);
    board->stop = 1 + 3;
    ck_assert_int_eq(driver_wait(&driver), 3);
}
END_TEST

START_TEST(test_guardian_has_a_name_of_its_own)
{
    char path[64], name[32] = "";
    FILE *file;

    START_FAMILY("-");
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

START_TEST(test_guardian_ignores_signals)
{
    static const int numbers[] = {SIGTERM, SIGINT,  SIGHUP,  SIGQUIT,
                                  SIGTSTP, SIGUSR1, SIGUSR2, SIGPIPE};
    pid_t guardian;

    START_FAMILY("s");
    guardian = driver_child_of(driver.pid);
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++)
        kill(guardian, numbers[i]);
    freeze_majority(); /* so it must do its work now */
    expect_expiry(KILL_MARGIN_NS);
}
END_TEST

static Suite *lease_suite(void)
{
    Suite *suite = suite_create("cli lease");
    TCase *lost = tcase_create("lost");
    TCase *dead = tcase_create("dead");

    tcase_add_checked_fixture(lost, set_up, tear_down);
    tcase_set_timeout(lost, 60);
    tcase_add_test(lost, test_majority_frozen);
    tcase_add_test(lost, test_majority_killed);
    tcase_add_test(lost, test_minority_killed_is_no_loss);
    tcase_add_test(lost, test_run_tells_its_margin_when_that_changes);
    tcase_add_test(lost, test_long_node_timeout_is_honored);
    tcase_add_test(lost, test_key_taken_away);
    tcase_add_test(lost, test_loss_ends_the_command_before_its_time);
    tcase_add_test(lost, test_clock_jump_lowers_the_watchdog_deadline);
    tcase_add_test(lost, test_clock_jump_is_repaired_by_renewal);
    tcase_add_test(lost, test_no_grace_period_after_expiry);
    tcase_add_test(lost, test_lock_lost_before_the_command_starts);
    tcase_add_test(lost, test_one_line_says_why);
    tcase_add_test(lost, test_a_command_that_cleans_up_in_its_grace_is_not_killed);
    tcase_add_test(lost, test_a_stopped_command_is_ended_too);
    tcase_add_test(lost, test_who_left_the_group_is_ended_too);
    tcase_add_test(lost, test_process_without_a_main_thread_is_killed);
    tcase_add_test(lost, test_orphans_are_ended_too);
    tcase_add_test(lost, test_a_child_that_survives_its_parent_s_TERM_is_ended_too);
    tcase_add_test(lost, test_not_taken_back_when_the_majority_wakes_up);
    suite_add_tcase(suite, lost);
    tcase_add_checked_fixture(dead, set_up, tear_down);
    tcase_set_timeout(dead, 60);
    tcase_add_test(dead, test_wrapper_killed);
    tcase_add_test(dead, test_key_of_a_killed_wrapper_goes_at_its_ttl);
    tcase_add_test(dead, test_wrapper_killed_after_the_command_ended_kills_what_is_left);
    tcase_add_test(dead, test_wrapper_frozen);
    tcase_add_test(dead, test_guardian_killed);
    tcase_add_test(dead, test_guardian_killed_spares_who_was_there_before);
    tcase_add_test(dead, test_guardian_frozen_and_majority_frozen);
    tcase_add_test(dead, test_guardian_frozen_after_the_command_ended);
    tcase_add_test(dead, test_guardian_that_wakes_up_reads_before_it_kills);
    tcase_add_test(dead, test_guardian_has_a_name_of_its_own);
    tcase_add_test(dead, test_guardian_ignores_signals);
    suite_add_tcase(suite, dead);
    return suite;
}

int main(int argc, char **argv)
{
    return worker_main(argc, argv, REDLOCK_CLI_PATH, lease_suite);
}
