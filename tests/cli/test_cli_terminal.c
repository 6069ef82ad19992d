/*
 * Job control with `redlock run` on a pseudo-terminal.
 *
 * Bash runs either under the lock or as the caller. Typed commands contain arithmetic, so that
 * their output differs from the terminal's echo.
 */
#include <check.h>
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
    N = 3
};

#define PROMPT "ready> "
#define CTRL_C "\x03"
#define CTRL_Z "\x1a"
#define CTRL_BACKSLASH "\x1c"
#define COUNT(table) (int)(sizeof(table) / sizeof((table)[0]))

static struct driver driver, other;
static struct worker_board *board;
static int status_queries, prompts;

static void set_up(void)
{
    servers_start(N);
    virtual_time_set_up();
    board = worker_board_new();
    setenv("TERM", "dumb", 1);
    setenv("PS1", PROMPT, 1);
    unsetenv("HISTFILE");
    unsetenv("PROMPT_COMMAND");
    status_queries = prompts = 0;
}

static void tear_down(void)
{
    worker_board_free(board);
    virtual_time_tear_down();
}

static void start_shell(void)
{
    driver_start_program(&driver, ARGS("bash", "--norc", "--noprofile", "--noediting", "-i"), 1);
}

static void start_shell_under_lock(void)
{
    driver_start_program(&driver,
                         ARGS(REDLOCK_CLI_PATH, "run", "--ttl", VIRTUAL_TTL, "k", "--", "bash",
                              "--norc", "--noprofile", "--noediting", "-i"),
                         1);
}

/* Wait for the next prompt. Input typed while the shell handles a signal may be lost. */
static void expect_prompt(void)
{
    prompts++;
    driver_expect_times(&driver, PROMPT, prompts);
}

static void type_line(const char *line)
{
    expect_prompt();
    driver_type(&driver, line);
}

/* Type a command line that starts a worker, prefixed with `run`. */
static void type_worker(const char *run, const char *flags)
{
    char line[2048];

    snprintf(line, sizeof line, "%s\"%s\" --worker %s %s\n", run, worker_program(),
             worker_board_path(), flags);
    type_line(line);
    worker_wait(board, 1);
}

/* Check $?, which also proves that the shell has the terminal back. */
static void expect_status(int status)
{
    char line[64], expected[64];

    status_queries++;
    snprintf(line, sizeof line, "echo [$?/$((%d+1000))]\n", status_queries);
    snprintf(expected, sizeof expected, "[%d/%d]", status, status_queries + 1000);
    type_line(line);
    driver_expect(&driver, expected);
}

static void exit_shell(int status)
{
    char line[32];

    snprintf(line, sizeof line, "exit %d\n", status);
    type_line(line);
    ck_assert_int_eq(driver_wait(&driver), status);
}

static void expect_running(void)
{
    int64_t before = worker_last_beat(board);

    WAIT_UNTIL(worker_last_beat(board) > before);
}

/* ---- a shell under the lock ----------------------------------------------------- */

START_TEST(test_shell_owns_the_terminal)
{
    start_shell_under_lock();
    expect_status(0);
    ck_assert_ptr_null(strstr(driver.out.bytes, "no job control"));
    ck_assert_int_eq(RUN(&other, "acquire", "k"), 75);
    exit_shell(7);
    ck_assert_int_eq(RUN(&other, "acquire", "k"), 0);
}
END_TEST

START_TEST(test_ctrl_c_reaches_the_job_and_not_the_shell)
{
    start_shell_under_lock();
    type_worker("", "-");
    driver_type(&driver, CTRL_C);
    expect_status(130);
    ck_assert_int_eq(board->workers[0].signal, SIGINT);
    expect_prompt();
    driver_type(&driver, CTRL_C);
    expect_status(130);
    exit_shell(3);
}
END_TEST

START_TEST(test_ctrl_z_and_fg_inside_the_shell)
{
    start_shell_under_lock();
    type_worker("", "-");
    driver_type(&driver, CTRL_Z);
    driver_expect(&driver, "Stopped");
    expect_status(128 + SIGTSTP);
    type_line("fg\n");
    expect_running();
    driver_type(&driver, CTRL_C);
    expect_status(130);
    exit_shell(0);
}
END_TEST

START_TEST(test_shell_and_its_jobs_end_with_the_lock)
{
    REQUIRE_LINUX("subreapers");
    start_shell_under_lock();
    type_worker("", "s"); /* the shell puts it into a group of its own */
    ck_assert_int_ne(getpgid(board->workers[0].pid),
                     getpgid(driver_child_of(driver_child_of(driver.pid))));
    servers_kill(0);
    servers_kill(1);
    virtual_time_advance(9 * MINUTE_NS);
    driver_expect(&driver, "the lock 'k' was not renewed in time");
    virtual_time_advance(1 * MINUTE_NS);
    ck_assert_int_eq(driver_wait(&driver), 73);
    ck_assert_int_eq(driver_is_alive(board->workers[0].pid), 0);
}
END_TEST

/* ---- redlock as a job of a shell --------------------------------------------------- */

START_TEST(test_ctrl_c_ends_the_command)
{
    char run[1024];

    snprintf(run, sizeof run, "\"%s\" run k -- ", REDLOCK_CLI_PATH);
    start_shell();
    type_worker(run, "-");
    driver_type(&driver, CTRL_C);
    expect_status(130);
    ck_assert_int_eq(board->workers[0].signal, SIGINT);
    ck_assert_int_eq(RUN(&other, "show", "k"), 1);
    exit_shell(0);
}
END_TEST

static const struct {
    const char *shell, *key;
    int signal;
} interruptions[] = {
    {"bash", CTRL_C, SIGINT}, {"sh", CTRL_C, SIGINT}, {"dash", CTRL_BACKSLASH, SIGQUIT}};

/* A single keystroke ends the loop, as it would without redlock. */
START_TEST(test_ctrl_c_ends_a_loop)
{
    char script[1024];

    snprintf(script, sizeof script,
             "ulimit -c 0; "
             "for i in 1 2 3; do echo \"<$i>\"; \"%s\" run k -- \"%s\" --worker %s -; done; echo "
             "the end",
             REDLOCK_CLI_PATH, worker_program(), worker_board_path());
    driver_start_program(&driver, ARGS(interruptions[_i].shell, "-c", script), 1);
    worker_wait(board, 1);
    WAIT_UNTIL(tcgetpgrp(driver.out.fd) == board->workers[0].pid);
    driver_type(&driver, interruptions[_i].key);
    ck_assert_int_eq(driver_wait(&driver), -interruptions[_i].signal);
    ck_assert_int_eq(board->workers[0].signal, interruptions[_i].signal);
    ck_assert_ptr_null(strstr(driver.out.bytes, "<2>"));
    ck_assert_ptr_null(strstr(driver.out.bytes, "the end"));
    ck_assert_int_eq(RUN(&other, "show", "k"), 1);
}
END_TEST

/* The worker has a handler of its own, and dies of the signal. The caller must not. */
START_TEST(test_ignored_keystroke_is_not_passed_to_the_caller)
{
    driver_start_program(&driver,
                         ARGS("sh", "-c", "ulimit -c 0; trap '' INT QUIT; exec \"$@\"", "sh",
                              REDLOCK_CLI_PATH, "run", "k", "--", worker_program(), "--worker",
                              worker_board_path(), "-"),
                         1);
    worker_wait(board, 1);
    driver_type(&driver, interruptions[_i].key);
    ck_assert_int_eq(driver_wait(&driver), 128 + interruptions[_i].signal);
}
END_TEST

START_TEST(test_ctrl_backslash_ends_the_command)
{
    char run[1024];

    snprintf(run, sizeof run, "ulimit -c 0; \"%s\" run k -- ", REDLOCK_CLI_PATH);
    start_shell();
    type_worker(run, "-");
    driver_type(&driver, CTRL_BACKSLASH);
    expect_status(128 + SIGQUIT);
    exit_shell(0);
}
END_TEST

START_TEST(test_ctrl_z_stops_the_job_and_fg_continues_it)
{
    static const char left[] = "the command will be terminated in ";
    char run[1024];

    snprintf(run, sizeof run, "\"%s\" run --ttl 60s --grace 20s k -- ", REDLOCK_CLI_PATH);
    start_shell();
    type_worker(run, "-");
    driver_type(&driver, CTRL_Z);
    driver_expect(&driver, "Stopped");
    driver_expect(&driver, "the lock 'k' is not being renewed");
    driver_expect(&driver, left);
    expect_status(128 + SIGTSTP);
    ck_assert_double_lt(strtod(strstr(driver.out.bytes, left) + strlen(left), NULL), 40);
    type_line("fg\n");
    expect_running();
    driver_type(&driver, CTRL_Z);
    driver_expect_times(&driver, "Stopped", 2);
    type_line("bg\n");
    expect_running();
    type_line("fg\n");
    WAIT_UNTIL(tcgetpgrp(driver.out.fd) != driver.pid); /* the job is in the foreground */
    driver_type(&driver, CTRL_C);
    expect_status(130);
    exit_shell(0);
}
END_TEST

/* The workers outlive the command. Ctrl-Z comes before or after redlock has taken the terminal
 * back. */
START_TEST(test_ctrl_z_after_ctrl_c_returns_the_prompt)
{
    char line[2048];
    pid_t command;

    REQUIRE_LINUX("subreapers");
    snprintf(line, sizeof line,
             "\"%s\" run --ttl " VIRTUAL_TTL " k -- sh -c '\"%s\" --worker %s %s & wait'\n",
             REDLOCK_CLI_PATH, worker_program(), worker_board_path(), _i == 2 ? "sg" : "s");
    start_shell();
    type_line(line);
    worker_wait(board, 1);
    command = driver_parent_of(board->workers[0].pid);
    if (_i == 0)
        virtual_time_stop();
    driver_type(&driver, CTRL_C);
    WAIT_UNTIL(!driver_is_alive(command));
    if (_i > 0)
        driver_expect(&driver, "until its background processes exit");
    driver_type(&driver, CTRL_Z);
    driver_expect(&driver, "Stopped");
    virtual_time_advance(0);
    expect_status(128 + SIGTSTP);
    type_line("fg\n");
    expect_running();
    if (_i == 1) { /* It works a second time too. */
        driver_type(&driver, CTRL_Z);
        driver_expect_times(&driver, "Stopped", 2);
        type_line("fg\n");
        expect_running();
    }
    board->stop = 1;
    expect_status(128 + SIGINT);
    ck_assert_int_eq(RUN(&other, "show", "k"), 1);
    exit_shell(0);
}
END_TEST

START_TEST(test_a_job_left_stopped_ends_with_its_lock)
{
    char run[1024];

    snprintf(run, sizeof run, "\"%s\" run --ttl " VIRTUAL_TTL " k -- ", REDLOCK_CLI_PATH);
    start_shell();
    type_worker(run, "-");
    driver_type(&driver, CTRL_Z);
    driver_expect(&driver, "Stopped");
    virtual_time_advance(9 * MINUTE_NS);
    worker_wait_dead(board);
    ck_assert_int_eq(board->workers[0].signal, SIGTERM);
    if (!TEST_ON_LINUX) /* the watchdog waits for the time of its SIGKILL */
        virtual_time_advance(MINUTE_NS);
    type_line("fg\n");
    expect_status(73);
    exit_shell(0);
}
END_TEST

/* The reader of the pipe shares the CLI's process group, and must keep the terminal. */
START_TEST(test_a_pipeline_stays_in_the_foreground)
{
    char line[2048];

    snprintf(line, sizeof line,
             "\"%s\" run k -- \"%s\" --worker %s - | bash -c 'trap \"\" INT; read x </dev/tty; "
             "echo \"<$x>\"'\n",
             REDLOCK_CLI_PATH, worker_program(), worker_board_path());
    start_shell();
    type_line(line);
    worker_wait(board, 1);
    driver_type(&driver, "hello\n");
    driver_expect(&driver, "<hello>");
    driver_type(&driver, CTRL_C);
    expect_status(0);
    ck_assert_int_eq(board->workers[0].signal, SIGINT);
    exit_shell(0);
}
END_TEST

/* In a pipeline, too, a command gets the terminal when it reads from it or changes its modes. */
START_TEST(test_a_command_in_a_pipeline_gets_the_terminal_when_it_reads)
{
    char line[1024];

    snprintf(line, sizeof line, "\"%s\" run k -- sh -c '%sread x; echo \"<$x>\"' | cat\n",
             REDLOCK_CLI_PATH, _i == 0 ? "" : "stty echo; ");
    start_shell();
    type_line(line);
    driver_type(&driver, "hello\n");
    driver_expect(&driver, "<hello>");
    expect_status(0);
    exit_shell(0);
}
END_TEST

START_TEST(test_terminal_modes_are_restored_after_a_kill)
{
    char line[1024];

    snprintf(line, sizeof line,
             "\"%s\" run --max-hold 5m --ttl " VIRTUAL_TTL " k -- "
             "sh -c 'stty raw -echo; echo [$((1+1))]; sleep 100'\n",
             REDLOCK_CLI_PATH);
    driver_start_program(&driver, ARGS("sh"), 1); /* sh does not restore the modes itself */
    type_line(line);
    driver_expect(&driver, "[2]");
    virtual_time_advance(5 * MINUTE_NS);
    driver_expect(&driver, "killing the command: 'k' reached --max-hold");
    type_line("stty -a; echo [$((1000+1))]\n");
    driver_expect(&driver, "[1001]");
    ck_assert_ptr_nonnull(strstr(driver.out.bytes, " icanon"));
    ck_assert_ptr_nonnull(strstr(driver.out.bytes, " echo "));
    exit_shell(0);
}
END_TEST

/* ---- waiting -------------------------------------------------------------------- */

START_TEST(test_wait_is_reported_and_ctrl_c_ends_it)
{
    ck_assert_int_eq(RUN(&other, "acquire", "--ttl", "60s", "k"), 0);
    driver_start_program(&driver, ARGS(REDLOCK_CLI_PATH, "run", "k", "--", "true"), 1);
    driver_expect(&driver, "waiting for 'k': held by ");
    driver_expect(&driver, " left");
    driver_type(&driver, CTRL_C);
    ck_assert_int_eq(driver_wait(&driver), 128 + SIGINT);
}
END_TEST

START_TEST(test_waiting_can_be_stopped_and_continued)
{
    char line[1024];

    ck_assert_int_eq(RUN(&other, "acquire", "--ttl", "60s", "k"), 0);
    snprintf(line, sizeof line, "\"%s\" run k -- sh -c 'exit 4'\n", REDLOCK_CLI_PATH);
    start_shell();
    type_line(line);
    driver_expect(&driver, "waiting for 'k': held by ");
    driver_type(&driver, CTRL_Z);
    driver_expect(&driver, "Stopped");
    type_line("fg\n");
    for (int i = 0; i < N; i++)
        servers_command(i, "DEL", "k", NULL);
    expect_status(4);
    exit_shell(0);
}
END_TEST

START_TEST(test_wait_ready_can_be_stopped_and_continued)
{
    char line[1024];

    snprintf(line, sizeof line, "\"%s\" wait-ready\n", REDLOCK_CLI_PATH);
    start_shell();
    type_line(line);
    driver_expect(&driver, "redlock: ");
    driver_type(&driver, CTRL_Z);
    driver_expect(&driver, "Stopped");
    type_line("fg\n");
    WAIT_UNTIL(tcgetpgrp(driver.out.fd) != driver.pid);
    kill(tcgetpgrp(driver.out.fd), SIGHUP);
    expect_status(128 + SIGHUP);
    exit_shell(0);
}
END_TEST

/* SIGTSTP from kill(1) must not stop the rest of the process group. */
START_TEST(test_stopping_a_waiter_spares_its_group)
{
    static const char script[] =
        "\"%s\" run k -- true & until grep -q \"^SigCgt:.*[89a-f]....$\" /proc/$!/status; do sleep "
        ".01; done; "
        "kill -TSTP $!; until grep -q \"^State:.T\" /proc/$!/status; do sleep .01; done; "
        "echo \"<$((40+2))>\"; kill -CONT $!; kill $!; wait $!; exit $?";
    char text[512], line[600];

    ck_assert_int_eq(RUN(&other, "acquire", "--ttl", "60s", "k"), 0);
    snprintf(text, sizeof text, script, REDLOCK_CLI_PATH);
    snprintf(line, sizeof line, "bash -c '%s'\n", text);
    start_shell();
    type_line(line);
    driver_expect(&driver, "<42>");
    expect_status(128 + SIGTERM);
    exit_shell(0);
}
END_TEST

static Suite *terminal_suite(void)
{
    Suite *suite = suite_create("cli terminal");
    TCase *tests = test_add_case(suite, "terminal", set_up, tear_down);

    tcase_add_test(tests, test_shell_owns_the_terminal);
    tcase_add_test(tests, test_ctrl_c_reaches_the_job_and_not_the_shell);
    tcase_add_test(tests, test_ctrl_z_and_fg_inside_the_shell);
    tcase_add_test(tests, test_shell_and_its_jobs_end_with_the_lock);
    tcase_add_test(tests, test_ctrl_c_ends_the_command);
    tcase_add_loop_test(tests, test_ctrl_c_ends_a_loop, 0, COUNT(interruptions));
    tcase_add_loop_test(tests, test_ignored_keystroke_is_not_passed_to_the_caller, 1,
                        COUNT(interruptions));
    tcase_add_test(tests, test_ctrl_backslash_ends_the_command);
    tcase_add_test(tests, test_ctrl_z_stops_the_job_and_fg_continues_it);
    tcase_add_loop_test(tests, test_ctrl_z_after_ctrl_c_returns_the_prompt, 0, 3);
    tcase_add_test(tests, test_a_job_left_stopped_ends_with_its_lock);
    tcase_add_test(tests, test_a_pipeline_stays_in_the_foreground);
    tcase_add_loop_test(tests, test_a_command_in_a_pipeline_gets_the_terminal_when_it_reads, 0, 2);
    tcase_add_test(tests, test_terminal_modes_are_restored_after_a_kill);
    tcase_add_test(tests, test_wait_is_reported_and_ctrl_c_ends_it);
    tcase_add_test(tests, test_waiting_can_be_stopped_and_continued);
    tcase_add_test(tests, test_wait_ready_can_be_stopped_and_continued);
    tcase_add_test(tests, test_stopping_a_waiter_spares_its_group);
    return suite;
}

int main(int argc, char **argv)
{
    return worker_main(argc, argv, REDLOCK_CLI_PATH, terminal_suite);
}
