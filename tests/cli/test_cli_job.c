/* Which processes of a job get which signals from `redlock run`, and which of them keep the lock.
 * The times of the signals that precede the end of a lock are tested in test_cli_loss.c. */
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

#define GRACE_NS (2 * MINUTE_NS)
#define LINGERING "until its background processes exit"
#define TERMINATING "the command has exited; terminating its background processes"
#define COUNT(table) (int)(sizeof(table) / sizeof((table)[0]))

static struct driver driver, other;
static struct worker_board *board;
static char
    worker_link[128]; /* Shells split $WORKER, and the program's own path may have a space. */

static void set_up(void)
{
    char worker[1024];

    servers_start(1);
    virtual_time_set_up();
    board = worker_board_new();
    snprintf(worker_link, sizeof worker_link, "/tmp/test_cli_cli_job-%s",
             strrchr(worker_board_path(), '/') + 1);
    ck_assert_int_eq(symlink(worker_program(), worker_link), 0);
    snprintf(worker, sizeof worker, "%s --worker %s", worker_link, worker_board_path());
    setenv("WORKER", worker, 1);
    setenv("REDLOCK", REDLOCK_CLI_PATH, 1);
}

static void tear_down(void)
{
    board->stop = 1;
    unlink(worker_link);
    worker_board_free(board);
    virtual_time_tear_down();
}

/* Run a script in which $WORKER starts a chain of workers, and wait for `count` of them. */
static void start_script(const char *script, int count)
{
    START(&driver, "run", "-v", "--ttl", VIRTUAL_TTL, "k", "sh", "-c", script);
    worker_wait(board, count);
}

static void start_service(const char *script, int count)
{
    START(&driver, "run", "--service", "-v", "--ttl", VIRTUAL_TTL, "k", "sh", "-c", script);
    worker_wait(board, count);
}

/* Return the command's process. */
static pid_t find_command(void)
{
    pid_t pid = board->workers[0].pid;

    while (driver_parent_of(driver_parent_of(pid)) != driver.pid)
        pid = driver_parent_of(pid);
    return pid;
}

static void expect_held(void)
{
    ck_assert_int_eq(RUN(&other, "acquire", "k"), BUSY);
}

static void expect_released(int status)
{
    ck_assert_int_eq(driver_wait(&driver), status);
    ck_assert_int_eq(RUN(&other, "show", "k"), 1);
}

/* Let several grace periods pass, and expect each of `count` workers to have survived with this
 * number of SIGTERMs. */
static void expect_survivors(int count, int terms)
{
    for (int renewals = 1; renewals <= 2; renewals++) {
        virtual_time_renew();
        driver_expect_times(&driver, "'k' renewed", renewals);
    }
    for (int i = 0; i < count; i++) {
        int64_t beat = board->workers[i].beat;

        WAIT_UNTIL(board->workers[i].beat > beat);
        ck_assert_int_eq(board->workers[i].terms, terms);
    }
    expect_held();
}

static void await_terms(int count)
{
    for (int i = 0; i < count; i++)
        WAIT_UNTIL(board->workers[i].terms > 0);
}

/* ---- forwarded signals --------------------------------------------------- */

/* SIGCONT comes first, because the supervisor sends another after each shutdown signal. */
static const int forwarded_signals[] = {SIGCONT, SIGTSTP, SIGWINCH, SIGUSR1, SIGUSR2,
                                        SIGHUP,  SIGQUIT, SIGINT,   SIGTERM};

/* Send a signal to the supervisor. Expect it to reach the first `reached` workers once, and not to
 * reach the others. */
static void expect_forwarded(int number, int reached)
{
    kill(driver.pid, number);
    for (int i = 0; i < reached; i++)
        WAIT_UNTIL(board->workers[i].received[number] > 0);
    for (int i = 0; i < WORKER_MAX; i++) {
        const struct worker *worker = &board->workers[i];
        int64_t beat = worker->beat;

        WAIT_UNTIL(worker->beat > beat);
        ck_assert_msg(worker->received[number] == (i < reached), "worker %d got signal %d %d times",
                      i, number, worker->received[number]);
    }
}

/* The first two workers are in the command's process group. */
START_TEST(test_signals_reach_the_group_of_a_command)
{
    REQUIRE_LINUX("subreapers");
    start_script("exec $WORKER r r rg rd", WORKER_MAX);
    for (int i = 0; i < COUNT(forwarded_signals); i++)
        expect_forwarded(forwarded_signals[i], forwarded_signals[i] == SIGTERM ? WORKER_MAX : 2);
    board->stop = 1;
    expect_released(0);
}
END_TEST

/* The service may take as long as it likes to stop its workers, and may be told more than once. */
START_TEST(test_service_reloads_and_stops_its_own_workers)
{
    start_service("exec $WORKER r r rg rd", WORKER_MAX);
    for (int i = 0; i < COUNT(forwarded_signals); i++) {
        int number = forwarded_signals[i];
        bool is_job_control = number == SIGTSTP || number == SIGCONT;
        int group_size = TEST_ON_LINUX ? 2 : WORKER_MAX;

        expect_forwarded(number, is_job_control ? group_size : 1);
    }
    kill(driver.pid, SIGTERM);
    WAIT_UNTIL(board->workers[0].received[SIGTERM] == 2);
    expect_survivors(WORKER_MAX, 0);
    for (int i = 1; i < WORKER_MAX; i++)
        ck_assert_int_eq(board->workers[i].received[SIGTERM], 0);

    START(&other, "run", "--service", "--json", "k", "echo", "standby");
    driver_expect(&other, "\"waiting\"");
    board->stop = 1;
    ck_assert_int_eq(driver_wait(&driver), 0);
    ck_assert_int_eq(driver_wait(&other), 0);
    ck_assert_str_eq(other.out.bytes, "standby\n");
}
END_TEST

/* Start `run` with the forwarded signals ignored, as nohup(1) does with SIGHUP. */
static void start_ignoring_signals(const char *option, const char *script)
{
    static const char caller[] = "trap '' TSTP WINCH USR1 USR2 HUP QUIT INT TERM; exec \"$@\"";

    driver_start_program(&driver,
                         ARGS("sh", "-c", caller, "sh", REDLOCK_CLI_PATH, "run", option, "-v",
                              "--ttl", VIRTUAL_TTL, "k", "sh", "-c", script),
                         0);
}

START_TEST(test_ignored_signals_reach_only_the_command)
{
    REQUIRE_LINUX("subreapers");
    start_ignoring_signals(_i == 0 ? "-x" : "--service", "exec $WORKER r r rg rd");
    worker_wait(board, WORKER_MAX);
    for (int i = 0; i < COUNT(forwarded_signals); i++)
        if (forwarded_signals[i] != SIGCONT)
            expect_forwarded(forwarded_signals[i], 1);
    ck_assert_int_eq(board->workers[0].received[SIGCONT], 0);

    /* No shutdown has begun, so the next event is an ordinary failure. */
    kill(board->workers[0].pid, SIGKILL);
    driver_expect(&driver, TERMINATING);
    virtual_time_advance(GRACE_NS);
    expect_released(128 + SIGKILL);
}
END_TEST

START_TEST(test_ignored_signals_do_not_end_a_wait)
{
    char ticket[REDLOCK_TICKET_LEN];

    ck_assert_int_eq(RUN(&other, "acquire", "--ttl", VIRTUAL_TTL, "k"), 0);
    driver_copy_ticket(&other, ticket);
    start_ignoring_signals("-x", "echo ran");
    driver_expect(&driver, "waiting for 'k'");
    for (int i = 0; i < COUNT(forwarded_signals); i++)
        kill(driver.pid, forwarded_signals[i]);
    ck_assert_int_eq(RUN(&other, "release", "k", ticket), 0);
    expect_released(0);
    ck_assert_str_eq(driver.out.bytes, "ran\n");
}
END_TEST

/* ---- the command fails, or a service exits ------------------------------- */

static const struct {
    const char *action;
    int status;
    bool is_service;
} endings[] = {{"exit 1", 1, false},
               {"exit 255", 255, false},
               {"kill -KILL $$", 128 + SIGKILL, false},
               {"exit 0", 0, true},
               {"exit 1", 1, true},
               {"kill -TERM $$", 128 + SIGTERM, true},
               {"kill -USR2 $$", 128 + SIGUSR2, false}};

START_TEST(test_leftovers_are_terminated_and_then_killed)
{
    char script[256];

    REQUIRE_LINUX("subreapers");
    snprintf(script, sizeof script, "trap '%s' USR1; $WORKER c cg %s & wait", endings[_i].action,
             endings[_i].is_service ? "cd" : "c");
    if (endings[_i].is_service)
        start_service(script, 3);
    else
        start_script(script, 3);
    START(&other, "run", "--json", "k", "echo", "standby");
    driver_expect(&other, "\"waiting\"");
    kill(find_command(), SIGUSR1);
    await_terms(3);
    virtual_time_advance(GRACE_NS / 2);
    driver_expect(&driver, LINGERING);
    for (int i = 0; i < 3; i++)
        ck_assert(driver_is_alive(board->workers[i].pid));
    virtual_time_advance(GRACE_NS / 2);
    driver_expect(&other, "standby\n");
    for (int i = 0; i < 3; i++) {
        ck_assert(!driver_is_alive(board->workers[i].pid));
        ck_assert_int_eq(board->workers[i].terms, 1);
    }
    ck_assert_int_eq(driver_wait(&driver), endings[_i].status);
    ck_assert_int_eq(driver_count(driver.err.bytes, TERMINATING), 1);
    ck_assert_int_eq(driver_count(driver.err.bytes, "foreground"), endings[_i].status == 0);
    driver_assert_output(&driver, "killing the background processes of the command");
    ck_assert_int_eq(driver_wait(&other), 0);
}
END_TEST

START_TEST(test_service_that_becomes_a_daemon_is_terminated_with_a_message)
{
    bool is_json = _i == 1;

    REQUIRE_LINUX("subreapers");
    START(&driver, "run", "--service", is_json ? "--json" : "-x", "--ttl", VIRTUAL_TTL, "k", "sh",
          "-c", "$WORKER o d");
    expect_released(0);
    ck_assert_int_eq(board->workers[1].signal, SIGTERM);
    if (is_json)
        driver_expect_json(&driver, "{'event': 'leftovers_terminated', 'key': 'k'}");
    else
        driver_assert_output(&driver, TERMINATING ". A service must stay in the foreground\n");
    ck_assert_int_eq(RUN(&driver, "run", "--service", "k", "true"), 0);
    ck_assert_str_eq(driver.err.bytes, "");
}
END_TEST

START_TEST(test_failure_does_not_wait_for_the_grace_period)
{
    start_script("trap 'exit 3' USR1; $WORKER - g & wait", 2);
    kill(find_command(), SIGUSR1);
    expect_released(3);
    worker_wait_dead(board);
    ck_assert_int_eq(board->workers[1].signal, SIGTERM);
}
END_TEST

/* The clock stands still, so the logger never runs out of time. */
START_TEST(test_logger_of_a_failed_command_can_finish)
{
    REQUIRE_LINUX("subreapers");
    start_script("trap 'exit 3' USR1; $WORKER c & wait", 1);
    virtual_time_stop();
    kill(find_command(), SIGUSR1);
    WAIT_UNTIL(driver_parent_of(driver_parent_of(board->workers[0].pid)) == driver.pid);
    expect_held();
    ck_assert_int_eq(board->workers[0].terms, 0);
    board->stop = 1;
    worker_wait_dead(board);
    virtual_time_advance(0);
    expect_released(3);
    ck_assert_ptr_null(strstr(driver.err.bytes, "leaving"));
}
END_TEST

START_TEST(test_failure_spares_daemons)
{
    char line[128];

    REQUIRE_LINUX("subreapers");
    start_script("trap 'exit 3' USR1; $WORKER c cd & wait", 2);
    kill(find_command(), SIGUSR1);
    await_terms(1);
    virtual_time_advance(GRACE_NS);
    expect_released(3);
    ck_assert(driver_is_alive(board->workers[1].pid));
    ck_assert_int_eq(board->workers[1].terms, 0);
    snprintf(line, sizeof line, "1 daemon running without the lock 'k': test_cli_cli_jo (%d)\n",
             board->workers[1].pid);
    driver_assert_output(&driver, line);
}
END_TEST

/* The wrapper dies of the signal. Its workers are then leftovers like any others. */
START_TEST(test_leftovers_of_a_service_that_is_told_to_stop_are_killed)
{
    int number = driver_signals[_i];

    REQUIRE_LINUX("subreapers");
    start_service("ulimit -c 0; $WORKER c cd & wait", 2);
    kill(driver.pid, number);
    await_terms(2);
    virtual_time_advance(GRACE_NS);
    expect_released(128 + number);
    for (int i = 0; i < 2; i++) {
        ck_assert(!driver_is_alive(board->workers[i].pid));
        ck_assert_int_eq(board->workers[i].terms, 1);
        ck_assert_int_eq(board->workers[i].signal, 0);
    }
}
END_TEST

START_TEST(test_reload_does_not_turn_a_later_failure_into_a_shutdown)
{
    static const int numbers[] = {SIGHUP, SIGQUIT, SIGUSR1, SIGUSR2, SIGWINCH};

    REQUIRE_LINUX("subreapers");
    start_script("trap 'echo reloaded' HUP QUIT USR1 USR2 WINCH; trap 'exit 1' ALRM; "
                 "$WORKER rc & until wait; do :; done",
                 1);
    for (int i = 0; i < COUNT(numbers); i++) {
        kill(driver.pid, numbers[i]);
        driver_expect_times(&driver, "reloaded", i + 1);
    }
    expect_survivors(1, 0);
    kill(find_command(), SIGALRM);
    await_terms(1);
    virtual_time_advance(GRACE_NS);
    expect_released(1);
}
END_TEST

/* ---- the command succeeds ------------------------------------------------ */

START_TEST(test_background_processes_keep_the_lock)
{
    REQUIRE_LINUX("subreapers");
    start_script("$WORKER c cd & timeout 1000 sleep 1000 & echo $!", 2);
    driver_expect(&driver, LINGERING);
    expect_survivors(2, 0);
    kill(board->workers[0].pid, SIGKILL);
    WAIT_UNTIL(kill(board->workers[0].pid, 0) != 0);
    expect_held();
    kill((pid_t)strtol(driver.out.bytes, NULL, 10), SIGTERM);
    expect_released(0);
    ck_assert(driver_is_alive(board->workers[1].pid));
}
END_TEST

START_TEST(test_daemon_and_its_children_run_on_without_the_lock)
{
    REQUIRE_LINUX("subreapers");
    start_script("$WORKER o cd c cg", 4);
    expect_released(0);
    for (int i = 1; i < 4; i++) {
        ck_assert(driver_is_alive(board->workers[i].pid));
        ck_assert_int_eq(board->workers[i].terms, 0);
    }
    driver_assert_output(&driver, "leaving 3 daemons running without the lock 'k': ");
}
END_TEST

START_TEST(test_long_list_of_daemons_is_cut)
{
    REQUIRE_LINUX("subreapers");
    start_script("for i in $(seq 12); do setsid $WORKER - & done", 0);
    expect_released(0);
    driver_assert_output(&driver, "leaving 12 daemons");
    driver_assert_output(&driver, "...\n");
}
END_TEST

/* The watchdog gets no signal when a process calls setsid(). */
START_TEST(test_background_process_that_becomes_a_daemon_frees_the_lock)
{
    REQUIRE_LINUX("subreapers");
    start_script("sh -c 'trap \"exec setsid $WORKER c\" USR1; echo $$ ready; "
                 "while :; do sleep 0.01; done' &",
                 0);
    driver_expect(&driver, LINGERING);
    driver_expect(&driver, " ready");
    kill((pid_t)strtol(driver.out.bytes, NULL, 10), SIGUSR1);
    expect_released(0);
    worker_wait(board, 1);
}
END_TEST

/* Each process of the chain starts the next and exits, so a scan may find only the daemon. */
START_TEST(test_daemon_does_not_hide_a_chain_of_short_processes)
{
    REQUIRE_LINUX("subreapers");
    setenv("LINK",
           "if [ $0 = 0 ]; then \"$REDLOCK\" show k >/dev/null; echo status $?; "
           "else echo link $0; sh -c \"$LINK\" $(($0 - 1)) & fi",
           1);
    start_script("$WORKER o d; timeout 1000 sh -c \"$LINK\" 200", 2);
    for (int links = 1; links <= 200; links++) /* The whole chain can outlast one timeout. */
        driver_expect_times(&driver, "link ", links);
    driver_expect(&driver, "status ");
    driver_assert_output(&driver, "status 0");
    expect_released(0);
}
END_TEST

/* ---- shutdown ------------------------------------------------------------ */

static const struct {
    const char *script;
    int status;
} wrappers[] = {
    {"$WORKER c cg cd; echo done", 128 + SIGTERM},
    {"trap 'exit 0' TERM; $WORKER c cg cd & wait", 0},
    {"trap 'exit 1' TERM; $WORKER c cg cd & wait", 1},
    {"$WORKER c cg cd &", 0},
    {"\"$REDLOCK\" run --ttl " VIRTUAL_TTL " inner sh -c '$WORKER c cg cd; :'; :", 128 + SIGTERM}};

START_TEST(test_sigterm_reaches_every_process_once)
{
    REQUIRE_LINUX("subreapers");
    start_script(wrappers[_i].script, 3);
    if (_i == 3)
        driver_expect(&driver, LINGERING);
    kill(driver.pid, SIGTERM);
    await_terms(3);
    driver_expect(&driver, LINGERING);
    kill(driver.pid, SIGTERM);
    expect_survivors(3, 1);
    kill(board->workers[0].pid, SIGKILL);
    kill(board->workers[1].pid, SIGKILL);
    WAIT_UNTIL(kill(board->workers[1].pid, 0) != 0);
    expect_held(); /* for the daemon */
    board->stop = 1;
    expect_released(wrappers[_i].status);
}
END_TEST

/* The child reports "ready" itself. Just after the fork, the inherited trap would swallow SIGTERM.
 */
START_TEST(test_cleanup_after_sigterm_is_not_interrupted)
{
    REQUIRE_LINUX("subreapers");
    start_script(
        "sh -c 'trap \"$WORKER c cg; exit\" TERM; (echo ready; exec sleep 1000) & wait'; :", 0);
    driver_expect(&driver, "ready");
    kill(driver.pid, SIGTERM);
    worker_wait(board, 2);
    driver_expect(&driver, LINGERING);
    expect_survivors(2, 0);
    board->stop = 1;
    expect_released(128 + SIGTERM);
}
END_TEST

static const struct {
    const char *action;
    int status;
} shutdowns[] = {{"kill -TERM $$", 128 + SIGTERM},
                 {"kill -HUP $$", 128 + SIGHUP},
                 {"trap - INT; kill -INT $$", 128 + SIGINT},
                 {"ulimit -c 0; kill -QUIT $$", 128 + SIGQUIT},
                 {"exit 129", 128 + SIGHUP},
                 {"exit 130", 128 + SIGINT},
                 {"exit 131", 128 + SIGQUIT},
                 {"exit 143", 128 + SIGTERM},
                 {"kill -INT $SUPERVISOR; wait", 7}};

START_TEST(test_other_shutdowns_send_sigterm_after_the_grace_period)
{
    char script[512];

    REQUIRE_LINUX("subreapers");
    snprintf(script, sizeof script,
             "read _ _ _ SUPERVISOR _ </proc/$PPID/stat; trap 'exit 7' INT; trap '%s' USR1; "
             "$WORKER sc scg scd & wait",
             shutdowns[_i].action);
    start_script(script, 3);
    kill(find_command(), SIGUSR1);
    driver_expect(&driver, LINGERING);
    for (int i = 0; i < 3; i++)
        ck_assert_int_eq(board->workers[i].terms, 0);
    virtual_time_advance(GRACE_NS);
    await_terms(3);
    expect_survivors(3, 1);
    board->stop = 1;
    expect_released(shutdowns[_i].status);
    ck_assert_int_eq(driver_count(driver.err.bytes, TERMINATING), 0);
}
END_TEST

START_TEST(test_ctrl_c_lets_a_worker_finish_its_cleanup)
{
    static const char script[] = "env --default-signal=INT sh -c 'trap \"$WORKER c; exit\" INT; "
                                 "echo ready; while :; do sleep 0.01; done' & wait";

    REQUIRE_LINUX("subreapers");
    driver_start_program(
        &driver, ARGS(REDLOCK_CLI_PATH, "run", "--ttl", VIRTUAL_TTL, "k", "sh", "-c", script), 1);
    driver_expect(&driver, "ready");
    driver_type(&driver, "\x03");
    worker_wait(board, 1);
    driver_expect(&driver, LINGERING);
    expect_held();
    ck_assert_int_eq(board->workers[0].terms, 0);
    board->stop = 1;
    expect_released(-SIGINT);
}
END_TEST

START_TEST(test_ctrl_c_ends_background_processes_that_ignore_it)
{
    REQUIRE_LINUX("subreapers");
    driver_start_program(&driver,
                         ARGS(REDLOCK_CLI_PATH, "run", "--ttl", VIRTUAL_TTL, "--grace", "0", "k",
                              "sh", "-c", "$WORKER g d &"),
                         1);
    worker_wait(board, 2);
    driver_expect(&driver, LINGERING);
    driver_type(&driver, "\x03");
    expect_released(0);
    ck_assert_int_eq(board->workers[0].signal, SIGTERM);
    ck_assert_int_eq(board->workers[1].signal, SIGTERM);
}
END_TEST

/* New processes and groups keep appearing while the watchdog scans /proc. */
START_TEST(test_sigterm_ends_a_job_that_keeps_forking)
{
    static const char script[] =
        "spawn() { for i in $(seq 200); do $1 sleep 1000 & echo started; done; wait; }; "
        "spawn env & spawn setsid & wait";

    REQUIRE_LINUX("subreapers");
    START(&driver, "run", "--ttl", VIRTUAL_TTL, "--grace", "0", "k", "sh", "-c", script);
    for (int count = 1; count <= 200; count++)
        driver_expect_times(&driver, "started", count);
    kill(driver.pid, SIGTERM);
    expect_released(128 + SIGTERM);
}
END_TEST

/* ---- the lock ends ------------------------------------------------------- */

static void take_key(void)
{
    servers_command(0, "SET", "k", "another owner", NULL);
}

static void kill_node(void)
{
    servers_kill(0);
}

static void kill_supervisor(void)
{
    kill(driver.pid, SIGKILL);
}

static const struct {
    const char *option;
    void (*cause)(void);
    int64_t first_signal_ns; /* how far the clock must move until the job is signalled */
    int status;
} lock_endings[] = {{"--max-hold=3m", NULL, 5 * MINUTE_NS / 2, 73},
                    {"-x", kill_node, 8 * MINUTE_NS, 73},
                    {"--kill-after=0", take_key, 4 * MINUTE_NS, 73},
                    {"--kill-after=1m", take_key, 4 * MINUTE_NS, 73},
                    {"-x", kill_supervisor, 0, -SIGKILL}};

/* Each job has an ordinary worker, and a daemon that ignores SIGTERM. */
static const struct {
    const char *option, *script;
    bool lingers;
} jobs[] = {{"-x", "$WORKER - sd & wait", false},
            {"-x", "$WORKER - sd &", true},
            {"--service", "$WORKER - sd & wait", false}};

/* The daemon is killed even if it is the last process, and the command exited long ago. */
START_TEST(test_end_of_the_lock_spares_no_daemon)
{
    int ending = _i / COUNT(jobs), job = _i % COUNT(jobs);

    REQUIRE_LINUX("subreapers");
    START(&driver, "run", "--ttl", VIRTUAL_TTL, lock_endings[ending].option, jobs[job].option, "k",
          "sh", "-c", jobs[job].script);
    worker_wait(board, 2);
    if (jobs[job].lingers)
        driver_expect(&driver, LINGERING);
    if (lock_endings[ending].cause != NULL)
        lock_endings[ending].cause();
    /* With a running clock, the supervisor would replace a watchdog that is slow to react. */
    if (lock_endings[ending].first_signal_ns > 0)
        virtual_time_stop_at(clock_now_ns() + lock_endings[ending].first_signal_ns);
    WAIT_UNTIL(!driver_is_alive(board->workers[0].pid));
    kill(driver.pid, SIGSTOP); /* Otherwise it could kill the daemon in place of the watchdog. */
    virtual_time_advance(GRACE_NS);
    worker_wait_dead(board);
    kill(driver.pid, SIGCONT);
    ck_assert_int_eq(driver_wait(&driver), lock_endings[ending].status);
}
END_TEST

/* ---- other users --------------------------------------------------------- */

/* Without CAP_KILL, root may not signal other users, as a user may not signal sudo. In a
 * container, it then cannot open the clock library through this process's descriptor either. */
START_TEST(test_refused_signal_is_reported)
{
    static const char script[] =
        "exec 9<\"$LD_PRELOAD\"; export LD_PRELOAD=/proc/self/fd/9; "
        "exec setpriv --bounding-set -kill --inh-caps -kill \"$REDLOCK\" run --ttl " VIRTUAL_TTL
        " --max-hold 3m --grace 2m k "
        "env -u LD_PRELOAD setpriv --reuid 65534 sh -c 'echo $$ ready; exec sleep 100'";
    char text[64];
    pid_t command;

    REQUIRE_LINUX("capabilities");
    if (geteuid() != 0)
        SKIP("changing the user needs root");
    driver_start_program(&driver, ARGS("sh", "-c", script), 0);
    driver_expect(&driver, " ready");
    command = (pid_t)strtol(driver.out.bytes, NULL, 10);
    snprintf(text, sizeof text, "not permitted to signal process %ld,", (long)command);
    kill(driver.pid, _i == 0 ? SIGHUP : SIGUSR1);
    driver_expect(&driver, text);
    virtual_time_advance(GRACE_NS / 2);
    driver_expect_times(&driver, text, 2);
    driver_expect(&driver, "reached --max-hold");
    if (_i == 0)
        virtual_time_advance(GRACE_NS);
    else
        kill(driver_parent_of(command), SIGKILL);
    driver_expect_times(&driver, text, 3);
    kill(command, SIGKILL);
    expect_released(73);
    ck_assert_int_eq(driver_count(driver.err.bytes, text), 3);
}
END_TEST

/* ---- other children ------------------------------------------------------ */

/* Children inherited through exec are like the orphans that PID 1 adopts. */
START_TEST(test_owner_and_standby_reap_children_that_they_did_not_start)
{
    pid_t child;

    if (_i == 1)
        ck_assert_int_eq(RUN(&other, "acquire", "--ttl", VIRTUAL_TTL, "k"), 0);
    driver_start_program(
        &driver, ARGS("sh", "-c", "$WORKER - & exec \"$REDLOCK\" run --json k sleep 1000"), 0);
    worker_wait(board, 1);
    driver_expect(&driver, _i == 1 ? "\"waiting\"" : "\"started\"");
    child = board->workers[0].pid;
    kill(child, SIGKILL);
    WAIT_UNTIL(kill(child, 0) != 0);
    kill(driver.pid, SIGTERM);
    ck_assert_int_eq(driver_wait(&driver), 128 + SIGTERM);
}
END_TEST

static Suite *job_suite(void)
{
    Suite *suite = suite_create("cli job");
    TCase *tests = test_add_case(suite, "job", set_up, tear_down);

    tcase_add_test(tests, test_signals_reach_the_group_of_a_command);
    tcase_add_test(tests, test_service_reloads_and_stops_its_own_workers);
    tcase_add_loop_test(tests, test_ignored_signals_reach_only_the_command, 0, 2);
    tcase_add_test(tests, test_ignored_signals_do_not_end_a_wait);
    tcase_add_loop_test(tests, test_leftovers_are_terminated_and_then_killed, 0, COUNT(endings));
    tcase_add_loop_test(tests, test_service_that_becomes_a_daemon_is_terminated_with_a_message, 0,
                        2);
    tcase_add_test(tests, test_logger_of_a_failed_command_can_finish);
    tcase_add_test(tests, test_failure_spares_daemons);
    tcase_add_loop_test(tests, test_leftovers_of_a_service_that_is_told_to_stop_are_killed, 0,
                        DRIVER_SHUTDOWN_SIGNALS);
    tcase_add_test(tests, test_failure_does_not_wait_for_the_grace_period);
    tcase_add_test(tests, test_reload_does_not_turn_a_later_failure_into_a_shutdown);
    tcase_add_test(tests, test_background_processes_keep_the_lock);
    tcase_add_test(tests, test_daemon_and_its_children_run_on_without_the_lock);
    tcase_add_test(tests, test_long_list_of_daemons_is_cut);
    tcase_add_test(tests, test_background_process_that_becomes_a_daemon_frees_the_lock);
    tcase_add_test(tests, test_daemon_does_not_hide_a_chain_of_short_processes);
    tcase_add_loop_test(tests, test_sigterm_reaches_every_process_once, 0, 5);
    tcase_add_test(tests, test_cleanup_after_sigterm_is_not_interrupted);
    tcase_add_loop_test(tests, test_other_shutdowns_send_sigterm_after_the_grace_period, 0,
                        COUNT(shutdowns));
    tcase_add_test(tests, test_ctrl_c_lets_a_worker_finish_its_cleanup);
    tcase_add_test(tests, test_ctrl_c_ends_background_processes_that_ignore_it);
    tcase_add_test(tests, test_sigterm_ends_a_job_that_keeps_forking);
    tcase_add_loop_test(tests, test_end_of_the_lock_spares_no_daemon, 0,
                        COUNT(lock_endings) * COUNT(jobs));
    tcase_add_loop_test(tests, test_refused_signal_is_reported, 0, 2);
    tcase_add_loop_test(tests, test_owner_and_standby_reap_children_that_they_did_not_start, 0, 2);
    return suite;
}

int main(int argc, char **argv)
{
    return worker_main(argc, argv, REDLOCK_CLI_PATH, job_suite);
}
