/* The exit status, signals, descriptors and environment of `redlock run`. Lost locks and dead
 * processes are tested in test_cli_loss.c. */
#include <check.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "driver.h"
#include "proxy.h"
#include "servers.h"
#include "support.h"
#include "virtual_time.h"
#include "worker.h"

enum {
    N = 3
};

static struct driver driver, other;
static struct worker_board *board;

static void set_up(void)
{
    servers_start(N);
    virtual_time_set_up();
    board = worker_board_new();
}

static void tear_down(void)
{
    worker_board_free(board);
    virtual_time_tear_down();
}

static void start_worker(const char *flags, const char *more)
{
    START(&driver, "run", "--json", "--ttl", VIRTUAL_TTL, "k", "--", worker_program(), "--worker",
          worker_board_path(), flags, more);
    worker_wait(board, more ? 2 : 1);
}

static void expect_free(const char *key)
{
    ck_assert_int_eq(RUN(&other, "show", key), 1);
}

/* ---- status ---------------------------------------------------------------- */

START_TEST(test_status_of_the_command_passes)
{
    static const int statuses[] = {0, 1, 3, 64, 69, 73, 75, 127, 255};

    for (size_t i = 0; i < sizeof statuses / sizeof statuses[0]; i++) {
        char script[32];

        snprintf(script, sizeof script, "exit %d", statuses[i]);
        ck_assert_int_eq(RUN(&driver, "run", "k", "--", "sh", "-c", script), statuses[i]);
        ck_assert_str_eq(driver.err.bytes, "");
    }
    expect_free("k");
}
END_TEST

START_TEST(test_signal_of_the_command_is_128_and_its_number)
{
    ck_assert_int_eq(RUN(&driver, "run", "k", "--", "sh", "-c", "kill -KILL $$"), 128 + SIGKILL);
    ck_assert_int_eq(RUN(&driver, "run", "k", "--", "sh", "-c", "kill -TERM $$"), 128 + SIGTERM);
    expect_free("k");
}
END_TEST

START_TEST(test_missing_command_exits_127)
{
    ck_assert_int_eq(RUN(&driver, "run", "k", "--", "redlock-no-such-command"), 127);
    ck_assert_ptr_nonnull(strstr(driver.err.bytes, "command not found"));
    ck_assert_int_eq(RUN(&driver, "run", "k", "--", "/no/such/command"), 127);
    ck_assert_ptr_nonnull(strstr(driver.err.bytes, "No such file"));
    expect_free("k");
}
END_TEST

START_TEST(test_a_command_that_cannot_be_executed_is_126)
{
    ck_assert_int_eq(RUN(&driver, "run", "k", "--", "/dev/null"), 126);
    ck_assert_ptr_nonnull(strstr(driver.err.bytes, "ermission denied"));
    ck_assert_int_eq(RUN(&driver, "run", "k", "--", "/"), 126);
    expect_free("k");
}
END_TEST

/* ---- inherited state ----------------------------------------------------- */

START_TEST(test_environment_names_key_and_owner)
{
    ck_assert_int_eq(RUN(&driver, "run", "--label", "web 1", "the key", "--", "sh", "-c",
                         "echo \"$REDLOCK_KEY=${REDLOCK_OWNER#*:}\""),
                     0);
    ck_assert_str_eq(driver.out.bytes, "the key=redlock:web 1\n");
    ck_assert_int_eq(
        RUN(&driver, "run", "--label", "", "k", "sh", "-c", "echo ${REDLOCK_OWNER#*:}"), 0);
    ck_assert_str_eq(driver.out.bytes, "redlock\n");
}
END_TEST

START_TEST(test_owner_releases_the_lock_but_cannot_extend_it)
{
    char owner[REDLOCK_TICKET_LEN];

    START(&driver, "run", "--ttl", VIRTUAL_TTL, "k", "-c", "echo $REDLOCK_OWNER; exec sleep 100");
    driver_expect(&driver, "\n");
    driver_copy_ticket(&driver, owner);
    ck_assert_int_eq(RUN(&other, "extend", "k", owner), USAGE);
    ck_assert_int_eq(RUN(&other, "release", "k", owner), 0);
    ck_assert_str_eq(other.err.bytes, "");
    ck_assert_int_eq(RUN(&other, "acquire", "--ttl", VIRTUAL_TTL, "k"), 0);
    ck_assert_int_eq(RUN(&other, "release", "k", owner), 73);
    kill(driver.pid, SIGTERM);
    ck_assert_int_eq(driver_wait(&driver), 73);
    ck_assert_int_eq(RUN(&other, "show", "k"), 0);
}
END_TEST

START_TEST(test_activated_sockets_are_addressed_to_the_command)
{
    static const char script[] = "exec 3</dev/null; LISTEN_PID=$$ exec \"$0\" run k sh -c "
                                 "'test $LISTEN_PID = $$ -a -e /proc/$$/fd/3'";

    driver_start_program(&driver, ARGS("sh", "-c", script, REDLOCK_CLI_PATH), 0);
    ck_assert_int_eq(driver_wait(&driver), 0);
    setenv("LISTEN_PID", "1", 1);
    ck_assert_int_eq(RUN(&driver, "run", "k", "sh", "-c", "test $LISTEN_PID = 1"), 0);
}
END_TEST

START_TEST(test_standard_input_passes_through)
{
    char script[1024];

    snprintf(script, sizeof script, "echo hello | \"%s\" run k -- cat", REDLOCK_CLI_PATH);
    driver_start_program(&driver, ARGS("sh", "-c", script), 0);
    ck_assert_int_eq(driver_wait(&driver), 0);
    ck_assert_str_eq(driver.out.bytes, "hello\n");
}
END_TEST

/* Expect a script to print the same output with and without `redlock run`. */
static void expect_same(const char *shell)
{
    char script[1024];

    driver_start_program(&other, ARGS("sh", "-c", shell), 0);
    ck_assert_int_eq(driver_wait(&other), 0);
    ck_assert_int_eq(RUN(&driver, "run", "k", "--", "sh", "-c", shell), 0);
    ck_assert_str_eq(driver.out.bytes, other.out.bytes);
    snprintf(script, sizeof script,
             "exec 7</dev/null; trap '' TERM HUP USR1; exec \"%s\" run k -- sh -c '%s'",
             REDLOCK_CLI_PATH, shell);
    driver_start_program(&driver, ARGS("sh", "-c", script), 0);
    ck_assert_int_eq(driver_wait(&driver), 0);
    snprintf(script, sizeof script, "exec 7</dev/null; trap '' TERM HUP USR1; exec sh -c '%s'",
             shell);
    driver_start_program(&other, ARGS("sh", "-c", script), 0);
    ck_assert_int_eq(driver_wait(&other), 0);
    ck_assert_str_eq(driver.out.bytes, other.out.bytes);
}

START_TEST(test_internal_descriptors_are_not_inherited)
{
    expect_same("ls /proc/self/fd");
}
END_TEST

START_TEST(test_closed_standard_descriptors_stay_closed)
{
    static const char inner[] = "sh -c 'ls /proc/self/fd'";
    char script[1024];

    snprintf(script, sizeof script, "exec 0<&- 2>&-; exec %s", inner);
    driver_start_program(&other, ARGS("sh", "-c", script), 0);
    ck_assert_int_eq(driver_wait(&other), 0);
    snprintf(script, sizeof script, "exec 0<&- 2>&-; exec \"%s\" run k -- %s", REDLOCK_CLI_PATH,
             inner);
    driver_start_program(&driver, ARGS("sh", "-c", script), 0);
    ck_assert_int_eq(driver_wait(&driver), 0);
    ck_assert_str_eq(driver.out.bytes, other.out.bytes);
}
END_TEST

START_TEST(test_closed_stderr_is_harmless)
{
    char script[1024];

    snprintf(script, sizeof script, "exec \"%s\" run --json k -- sh -c 'exit 5' 2>&-",
             REDLOCK_CLI_PATH);
    driver_start_program(&driver, ARGS("sh", "-c", script), 0);
    ck_assert_int_eq(driver_wait(&driver), 5);
    expect_free("k");
}
END_TEST

/* Start the worker with a full pipe as standard error. Return the read end. */
static int start_with_full_stderr(const char *option)
{
    char script[2048], byte = 'x';
    int fds[2];

    ck_assert_int_eq(pipe(fds), 0);
    fcntl(fds[0], F_SETFD, FD_CLOEXEC);
    fcntl(fds[1], F_SETFL, O_NONBLOCK);
    while (write(fds[1], &byte, 1) == 1)
        ;
    fcntl(fds[1], F_SETFL, 0);
    snprintf(script, sizeof script,
             "exec \"%s\" run %s --ttl " VIRTUAL_TTL " k -- \"%s\" --worker %s - 2>&%d",
             REDLOCK_CLI_PATH, option, worker_program(), worker_board_path(), fds[1]);
    driver_start_program(&driver, ARGS("bash", "-c", script), 0); /* sh has only fds 0 to 9 */
    close(fds[1]);
    worker_wait(board, 1);
    return fds[0];
}

static const char *const verbose_options[] = {"--json", "-vv", "--json -vv"};

START_TEST(test_full_stderr_does_not_block_renewal)
{
    int reader = start_with_full_stderr(verbose_options[_i]);

    for (int i = 0; i < 3; i++) /* outlive the first lock */
        virtual_time_renew();
    board->stop = 1 + 6;
    ck_assert_int_eq(driver_wait(&driver), 6);
    expect_free("k");
    close(reader);
}
END_TEST

START_TEST(test_full_stderr_does_not_block_signals)
{
    int reader = start_with_full_stderr("--json");

    kill(driver.pid, SIGTERM);
    ck_assert_int_eq(driver_wait(&driver), 128 + SIGTERM);
    ck_assert_int_eq(board->workers[0].signal, SIGTERM);
    expect_free("k");
    close(reader);
}
END_TEST

START_TEST(test_dropped_lines_are_counted)
{
    int reader = start_with_full_stderr("--json");
    char text[4096];
    size_t count = 0;
    ssize_t n;

    while (count < 40000) { /* room for all that follows */
        n = read(reader, text, sizeof text);
        ck_assert_int_gt(n, 0);
        count += (size_t)n;
    }
    board->stop = 1;
    ck_assert_int_eq(driver_wait(&driver), 0);
    for (count = 0; (n = read(reader, text, sizeof text - 1)) > 0 && count == 0;) {
        text[n] = '\0';
        count += strstr(text, "\"dropped\":") != NULL;
    }
    ck_assert_uint_eq(count, 1);
    close(reader);
}
END_TEST

START_TEST(test_signal_state_is_inherited)
{
    expect_same("grep -E \"Sig(Blk|Ign|Cgt)|ShdPnd\" /proc/self/status");
}
END_TEST

START_TEST(test_command_has_a_group_of_its_own)
{
    pid_t watchdog;

    start_worker("-", NULL);
    watchdog = driver_child_of(driver.pid);
    ck_assert_int_eq(driver_child_of(watchdog), board->workers[0].pid);
    ck_assert_int_eq(getpgid(board->workers[0].pid), board->workers[0].pid);
    ck_assert_int_eq(getpgid(watchdog), watchdog);
    ck_assert_int_eq(getsid(board->workers[0].pid), getsid(driver.pid));
    board->stop = 1;
    ck_assert_int_eq(driver_wait(&driver), 0);
}
END_TEST

/* ---- signals ----------------------------------------------------------------- */

START_TEST(test_signals_reach_the_whole_group)
{
    int number = driver_signals[_i];

    start_worker("-", "-");
    kill(driver.pid, number);
    ck_assert_int_eq(driver_wait(&driver), 128 + number);
    worker_wait_dead(board);
    ck_assert_int_eq(board->workers[0].signal, number);
    ck_assert_int_eq(board->workers[1].signal, number);
    driver_expect_json(&driver, "{'event': 'released', 'key': 'k', 'result': 'ok'}");
    expect_free("k");
}
END_TEST

/* Without a terminal, the supervisor keeps renewing while the command is stopped. */
START_TEST(test_signal_terminates_a_stopped_command)
{
    int number = driver_signals[_i / 2];
    const char *option = _i % 2 == 0 ? "-x" : "--service";

    driver_start_program(&driver,
                         ARGS("setsid", REDLOCK_CLI_PATH, "run", "--json", option, "k", "--",
                              worker_program(), "--worker", worker_board_path(), "-"),
                         0);
    worker_wait(board, 1);
    kill(board->workers[0].pid, SIGSTOP);
    driver_expect(&driver, "\"stopped\"");
    kill(driver.pid, number);
    ck_assert_int_eq(driver_wait(&driver), 128 + number);
    ck_assert_int_eq(board->workers[0].signal, number);
    expect_free("k");
}
END_TEST

START_TEST(test_ignored_signal_keeps_the_lock)
{
    start_worker("s", NULL);
    kill(driver.pid, SIGTERM);
    for (int i = 0; i < 3; i++)
        virtual_time_renew();
    ck_assert_int_eq(RUN(&other, "acquire", "k"), 75);
    board->stop = 1 + 4;
    ck_assert_int_eq(driver_wait(&driver), 4);
    expect_free("k");
}
END_TEST

START_TEST(test_lock_is_kept_until_descendants_have_exited)
{
    REQUIRE_LINUX("subreapers");
    static const char *const scripts[] = {"\"$0\" --worker $1 s; exit 1", /* the shell dies */
                                          "trap 'exit 0' TERM; \"$0\" --worker $1 s & wait"};
    pid_t shell;

    START(&driver, "run", "--ttl", VIRTUAL_TTL, "--grace", "0", "k", "sh", "-c", scripts[_i % 2],
          worker_program(), worker_board_path());
    worker_wait(board, 1);
    shell = driver_parent_of(board->workers[0].pid);
    kill(_i >= 2 ? shell : driver.pid, SIGTERM); /* A terminal also bypasses the supervisor. */
    WAIT_UNTIL(!driver_is_alive(shell));
    ck_assert_int_eq(RUN(&other, "acquire", "k"), BUSY);
    for (int i = 0; i < 3; i++)
        virtual_time_renew();
    START(&other, "run", "--json", "k", "--", "echo", "ran");
    driver_expect(&other, "\"waiting\"");
    board->stop = 1;
    driver_expect(&other, "ran\n");
    ck_assert(!driver_is_alive(board->workers[0].pid));
    ck_assert_int_eq(driver_wait(&driver), _i % 2 ? 0 : 128 + SIGTERM);
    ck_assert_int_eq(driver_wait(&other), 0);
}
END_TEST

/* Each process of the chain starts the next and exits, so a scan of /proc can miss them all. */
START_TEST(test_lock_is_kept_for_a_chain_of_short_processes)
{
    REQUIRE_LINUX("subreapers");
    setenv("LINK",
           "if [ $0 = 0 ]; then \"$REDLOCK\" show k >/dev/null; echo status $?; "
           "else echo link $0; sh -c \"$LINK\" $(($0 - 1)) & fi",
           1);
    setenv("REDLOCK", REDLOCK_CLI_PATH, 1);
    START(&driver, "run", "--ttl", VIRTUAL_TTL, "k", "sh", "-c", "sh -c \"$LINK\" 200 & kill $$");
    for (int links = 1; links <= 200; links++) /* The whole chain can outlast one timeout. */
        driver_expect_times(&driver, "link ", links);
    driver_expect(&driver, "status ");
    driver_assert_output(&driver, "status 0");
    ck_assert_int_eq(driver_wait(&driver), 128 + SIGTERM);
}
END_TEST

START_TEST(test_signal_while_waiting_ends_the_wait)
{
    int number = driver_signals[_i];

    start_worker("-", NULL);
    START(&other, "run", "--json", "k", "--", "true");
    driver_expect(&other, "\"waiting\"");
    kill(other.pid, SIGWINCH); /* These two do not end it. */
    kill(other.pid, SIGCONT);
    ck_assert_int_eq(RUN(&(struct driver){0}, "show", "k"), 0);
    kill(other.pid, number);
    ck_assert_int_eq(driver_wait(&other), 128 + number);
    ck_assert_ptr_null(strstr(other.err.bytes, "\"acquired\""));
    board->stop = 1;
    ck_assert_int_eq(driver_wait(&driver), 0);
    expect_free("k");
}
END_TEST

/* ---- locking ------------------------------------------------------------- */

START_TEST(test_lock_is_held_until_the_command_exits)
{
    start_worker("-", NULL);
    for (int i = 0; i < 4; i++) {
        ck_assert_int_eq(RUN(&other, "acquire", "--wait", "0", "k"), 75);
        virtual_time_renew();
    }
    board->stop = 1;
    ck_assert_int_eq(driver_wait(&driver), 0);
    ck_assert_int_eq(RUN(&other, "acquire", "--wait", "0", "k"), 0);
}
END_TEST

/* Move the clock forward until the CLI gives up and exits, and return its status. */
static int skip_to_exit(void)
{
    WAIT_UNTIL((virtual_time_advance(10 * MILLISECOND_NS), !driver_is_alive(driver.pid)));
    return driver_wait(&driver);
}

START_TEST(test_failed_release_is_reported)
{
    for (int i = 0; i < N; i++) {
        servers_deny_native_release(i);
        servers_command(i, "ACL", "SETUSER", "default", "-del", NULL);
    }
    ck_assert_int_eq(RUN(&driver, "run", "k", "--", "sh", "-c", "exit 4"), 4);
    driver_assert_output(&driver, "'k' could not be released");
    driver_assert_output(&driver, "grant +eval");
    ck_assert_int_eq(driver_count(driver.err.bytes, "\n"), 1);

    ck_assert_int_eq(RUN(&driver, "run", "--json", "other", "true"), 0);
    driver_expect_json(&driver, "{'event': 'released', 'result': 'auth'}");
    ck_assert_int_gt(driver_count_json(&driver, "{'vote': 'error'}"), N / 2);
    driver_assert_output(&driver, "grant +eval");

    START(&driver, "run", "--ttl", VIRTUAL_TTL, "third", worker_program(), "--worker",
          worker_board_path(), "-");
    worker_wait(board, 1);
    for (int i = 0; i < N; i++)
        servers_kill(i);
    board->stop = 1 + 4;
    ck_assert_int_eq(skip_to_exit(), 4);
    driver_assert_output(&driver, "'third' could not be released");
}
END_TEST

/* A signal ends a job, or the wait for the second of two keys. */
static const struct {
    const char *const *args;
    const char *awaited_key;
} releasing_commands[] = {
    {ARGS("run", "--ttl", VIRTUAL_TTL, "k", "-c", "echo started; exec sleep 600"), NULL},
    {ARGS("run", "--ttl", VIRTUAL_TTL, "--key", "k", "--key", "z", "true"),
     "libredlock:waiting:{z}"},
    {ARGS("acquire", "-w", "1h", "--ttl", VIRTUAL_TTL, "--key", "k", "--key", "z"),
     "libredlock:waiting:{z}"},
};

/* End the CLI while its only node is away for two seconds. The clock stops within the third. */
static void terminate_during_outage(struct proxy *node)
{
    virtual_time_stop();
    proxy_refuse(node, 1);
    proxy_cut(node);
    kill(driver.pid, SIGTERM);
    for (int step = 0; step < 20; step++) {
        clock_sleep_ns(10 * CLOCK_NS_PER_MS); /* for a command that would wrongly give up */
        virtual_time_step(100 * MILLISECOND_NS);
    }
    proxy_refuse(node, 0);
    for (int step = 0; step < 3; step++) {
        clock_sleep_ns(10 * CLOCK_NS_PER_MS);
        virtual_time_step(300 * MILLISECOND_NS);
    }
    ck_assert_int_eq(driver_wait(&driver), 128 + SIGTERM);
}

START_TEST(test_release_outlasts_a_brief_outage)
{
    struct proxy *node = proxy_new(servers_port(0));

    unsetenv("REDLOCK_MAX_TTL");
    driver_set_nodes(ARGS(proxy_uri(node)), 1);
    servers_command(0, "SET", "z", "another owner", "EX", "600", NULL);
    driver_start(&driver, releasing_commands[_i].args);
    if (releasing_commands[_i].awaited_key != NULL)
        WAIT_UNTIL(servers_with_key(releasing_commands[_i].awaited_key) == 1);
    else
        driver_expect(&driver, "started");
    terminate_during_outage(node);
    ck_assert_int_eq(servers_with_key("k"), 0);
    ck_assert_ptr_null(strstr(driver.err.bytes, "release"));
    proxy_free(node);
}
END_TEST

/* Return the number of requests that can release a lock, on any version of the server. */
static long count_releases(struct proxy *node)
{
    return proxy_count(node, "EVAL") + proxy_count(node, "EVALSHA") + proxy_count(node, "DELEX") +
           proxy_count(node, "DELIFEQ");
}

/* The clock stops three seconds after the release began, so a longer wait would never end. */
START_TEST(test_release_is_given_up_after_three_seconds)
{
    struct proxy *node = proxy_new(servers_port(0));
    long sent;

    unsetenv("REDLOCK_MAX_TTL");
    driver_set_nodes(ARGS(proxy_uri(node)), 1);
    driver_start(&driver, releasing_commands[0].args);
    driver_expect(&driver, "started");
    virtual_time_stop();
    /* A replica refuses the release. Redis 6.0 would let a script bypass min-replicas-to-write. */
    servers_command(0, "REPLICAOF", "127.0.0.1", "1", NULL);
    sent = count_releases(node);
    kill(driver.pid, SIGTERM);
    WAIT_UNTIL(count_releases(node) > sent);
    virtual_time_step(3000 * MILLISECOND_NS);
    ck_assert_int_eq(driver_wait(&driver), 128 + SIGTERM);
    driver_assert_output(&driver, "'k' could not be released");
    proxy_free(node);
}
END_TEST

START_TEST(test_late_release_that_finds_another_owner_warns)
{
    struct proxy *node = proxy_new(servers_port(0));

    unsetenv("REDLOCK_MAX_TTL");
    driver_set_nodes(ARGS(proxy_uri(node)), 1);
    driver_start(&driver, releasing_commands[0].args);
    driver_expect(&driver, "started");
    servers_command(0, "SET", "k", "another owner", "EX", "600", NULL);
    terminate_during_outage(node);
    driver_assert_output(&driver, "may have overlapped with another owner");
    proxy_free(node);
}
END_TEST

START_TEST(test_node_that_never_had_the_key_suggests_no_overlap)
{
    servers_command(0, "SET", "k", "another owner", "EX", "600", NULL);
    driver_start(&driver, releasing_commands[0].args);
    driver_expect(&driver, "started");
    servers_kill(1);
    kill(driver.pid, SIGTERM);
    ck_assert_int_eq(skip_to_exit(), 128 + SIGTERM);
    driver_assert_output(&driver, "could not be released");
}
END_TEST

/* On a stopped clock, a wait for the node would never end. */
START_TEST(test_release_does_not_wait_for_a_minority)
{
    virtual_time_acquire(&driver,
                         ARGS("run", "--json", "--ttl", VIRTUAL_TTL, "k", worker_program(),
                              "--worker", worker_board_path(), "-"),
                         N);
    worker_wait(board, 1);
    virtual_time_stop();
    servers_kill(0);
    board->stop = 1;
    ck_assert_int_eq(driver_wait(&driver), 0);
    driver_expect_json(&driver, "{'event': 'released', 'result': 'ok'}");
}
END_TEST

/* Set `key` on the first node to the CLI's latest value in that node's slow log. */
static void restore_own_key(const char *key)
{
    const char *logged = strstr(servers_command(0, "SLOWLOG", "GET", "128", NULL), ":redlock");
    char value[REDLOCK_OWNER_LEN];

    ck_assert_ptr_nonnull(logged);
    snprintf(value, sizeof value, "%.40s", logged - 32);
    servers_command(0, "SET", key, value, "EX", "600", NULL);
}

/* The key comes back after its release, as from a promoted replica that had only the SET. The loop
 * covers a lock, and a permit beside one that has a real owner. */
START_TEST(test_own_key_that_comes_back_is_an_outage)
{
    const char *key = _i == 0 ? "k" : "k:{permit}:1";

    unsetenv("REDLOCK_MAX_TTL");
    driver_set_nodes(servers_uris(), 1);
    servers_command(0, "SET", "k:{permit}:2", "another owner", "EX", "600", NULL);
    servers_command(0, "CONFIG", "SET", "slowlog-log-slower-than", "0", NULL);
    virtual_time_stop();
    /* The node has no replica, so the attempt fails, and its retry waits for the clock. */
    driver_start(&driver, ARGS("run", "-n", "-E", "0", "--ttl", VIRTUAL_TTL, "--replicas", "1",
                               _i == 0 ? "-x" : "--limit=2", "k", "true"));
    WAIT_UNTIL(servers_count(0, "wait") > 0 && servers_with_key(key) == 0);
    restore_own_key(key);
    ck_assert_int_eq(skip_to_exit(), 69);
    driver_assert_output(&driver, "left from an earlier attempt of this process");
}
END_TEST

START_TEST(test_own_key_on_a_minority_does_not_hide_the_owner)
{
    unsetenv("REDLOCK_MAX_TTL");
    for (int i = 1; i < N; i++)
        servers_command(i, "SET", "k", "another owner", "EX", "600", NULL);
    servers_command(0, "CONFIG", "SET", "slowlog-log-slower-than", "0", NULL);
    servers_reset_counts();
    virtual_time_stop();
    START(&driver, "run", "-w", "1s", "--ttl", VIRTUAL_TTL, "k", "true");
    WAIT_UNTIL(servers_count(0, "set") > 0 && servers_with_key("k") == N - 1);
    restore_own_key("k");
    ck_assert_int_eq(skip_to_exit(), BUSY);
    driver_assert_output(&driver, "on 2 of 3 nodes");
}
END_TEST

START_TEST(test_loss_found_at_release_is_73)
{
    start_worker("-", NULL);
    virtual_time_renew();
    for (int i = 0; i < N; i++)
        if (_i == 0)
            servers_command(i, "DEL", "k", NULL);
        else
            servers_command(i, "SET", "k", "another owner", NULL);
    board->stop = 1;
    ck_assert_int_eq(driver_wait(&driver), 73);
    driver_expect_json(&driver, "{'event': 'exited', 'key': 'k', 'status': 0}");
}
END_TEST

/* The supervisor is stopped from before the command exits until the lock has expired. */
START_TEST(test_expiry_found_at_release_is_73)
{
    start_worker("-", NULL);
    driver_stop_process(driver.pid);
    board->stop = 1;
    worker_wait_dead(board);
    ck_assert_int_eq(RUN(&other, "show", "k"), 0);
    virtual_time_advance(11 * MINUTE_NS);
    kill(driver.pid, SIGCONT);
    ck_assert_int_eq(driver_wait(&driver), 73);
    driver_expect_json(&driver, "{'event': 'released', 'result': 'expired'}");
}
END_TEST

START_TEST(test_second_run_waits_for_the_first)
{
    start_worker("-", NULL);
    START(&other, "run", "--json", "k", "--", "sh", "-c", "exit 9");
    driver_expect(&other, "\"waiting\"");
    ck_assert_int_eq(other.ended, 0);
    virtual_time_advance(3 * MINUTE_NS);
    board->stop = 1;
    ck_assert_int_eq(driver_wait(&driver), 0);
    ck_assert_int_eq(driver_wait(&other), 9);
    ck_assert_int_eq(driver_last_number(&driver, "wait_ms") / 180000, 0);
    ck_assert_int_eq(driver_last_number(&driver, "hold_ms") / 180000, 1);
    ck_assert_int_eq(driver_last_number(&other, "wait_ms") / 180000, 1);
    ck_assert_int_eq(driver_last_number(&other, "hold_ms") / 180000, 0);
}
END_TEST

START_TEST(test_acquire_honors_the_wait_option)
{
    ck_assert_int_eq(RUN(&driver, "acquire", "--ttl", VIRTUAL_TTL, "k"), 0);
    START(&driver, "acquire", "-v", "-w", "50", "-E", "5", "k");
    driver_expect(&driver, "waiting for 'k': held by ");
    virtual_time_advance(MINUTE_NS);
    ck_assert_int_eq(driver_wait(&driver), 5);
    driver_assert_output(&driver, "after 50.0 s, 'k' is still held by ");

    START(&driver, "acquire", "-v", "--wait", "forever", "k");
    driver_expect(&driver, "waiting for 'k': held by ");
    for (int i = 0; i < N; i++)
        servers_command(i, "PEXPIRE", "k", "1", NULL);
    ck_assert_int_eq(driver_wait(&driver), 0);
}
END_TEST

START_TEST(test_conflict_exit_code)
{
    start_worker("-", NULL);
    ck_assert_int_eq(RUN(&other, "run", "-n", "k", "--", "true"), 75);
    ck_assert_ptr_nonnull(strstr(other.err.bytes, "'k' is held by "));
    ck_assert_int_eq(RUN(&other, "run", "-n", "-E", "0", "k", "--", "false"), 0);
    START(&other, "run", "-v", "--wait", "1m", "--conflict-exit-code=9", "k", "true");
    driver_expect(&other, "waiting for 'k': held by ");
    virtual_time_advance(MINUTE_NS);
    ck_assert_int_eq(driver_wait(&other), 9);
    ck_assert_int_eq(RUN(&other, "run", "--json", "-n", "k", "--", "true"), 75);
    driver_expect_json(&other, "{'event': 'failed', 'key': 'k', 'result': 'busy'}");
    ck_assert_int_eq(RUN(&other, "run", "--json", "-n", "-E", "0", "k", "false"), 0);
    ck_assert_int_eq(RUN(&other, "acquire", "-E", "0", "k"), 0);
    ck_assert_int_eq(RUN(&other, "acquire", "--json", "-E", "255", "k"), 255);
    board->stop = 1;
    ck_assert_int_eq(driver_wait(&driver), 0);
}
END_TEST

static void refuse_writes(bool refuse)
{
    for (int i = 0; i < N; i++)
        servers_command(i, "CONFIG", "SET", "min-replicas-to-write", refuse ? "1" : "0", NULL);
}

START_TEST(test_nonblocking_run_survives_a_brief_outage)
{
    struct proxy *node = proxy_new(servers_port(0));

    driver_set_nodes(ARGS(proxy_uri(node)), 1);
    unsetenv("REDLOCK_MAX_TTL"); /* In standard mode, the first write is the attempt. */
    virtual_time_stop();
    refuse_writes(true);
    proxy_set_at(node, "SET", 1, PROXY_REPLIES, PROXY_HOLD);
    START(&driver, "run", "-n", "-E", "0", "--ttl", VIRTUAL_TTL, "k", "echo", "ran");
    proxy_await_held(node, PROXY_REPLIES, strlen("-NOREPLICAS"));
    refuse_writes(false);
    proxy_set(node, PROXY_REPLIES, PROXY_PASS);
    virtual_time_advance(0);
    ck_assert_int_eq(driver_wait(&driver), 0);
    ck_assert_str_eq(driver.out.bytes, "ran\n");
    ck_assert_str_eq(driver.err.bytes, "");
    proxy_free(node);
}
END_TEST

/* The retries last for half of the minimum hold, but for at most a minute. */
static const struct {
    const char *min_hold;
    int64_t retry_ms;
} holds[] = {{"80s", 40000}, {"10m", 60000}};

/* In the last two iterations, the outage lasts. */
START_TEST(test_minimum_hold_lets_a_nonblocking_run_outlast_a_failover)
{
    bool lasts = _i >= 2;
    struct proxy *node = proxy_new(servers_port(0));
    long refusals;

    driver_set_nodes(ARGS(proxy_uri(node), servers_uri(1), servers_uri(2)), N);
    unsetenv("REDLOCK_MAX_TTL");
    refuse_writes(true);
    START(&driver, "run", "-n", "-E", "0", "--ttl", VIRTUAL_TTL, "--min-hold",
          holds[_i % 2].min_hold, "k", "echo", "ran");
    WAIT_UNTIL(proxy_count(node, "SET") > 0);
    virtual_time_advance((holds[_i % 2].retry_ms - 25000) * MILLISECOND_NS);
    refusals = proxy_count(node, "SET");
    WAIT_UNTIL(proxy_count(node, "SET") >= refusals + 2);
    if (lasts) {
        virtual_time_advance(25000 * MILLISECOND_NS);
        refusals = proxy_count(node, "SET");
    } else {
        refuse_writes(false);
    }
    ck_assert_int_eq(driver_wait(&driver), lasts ? NO_QUORUM : 0);
    ck_assert_str_eq(driver.out.bytes, lasts ? "" : "ran\n");
    ck_assert(!lasts || proxy_count(node, "SET") <= refusals + 2);
    proxy_free(node);
}
END_TEST

START_TEST(test_orphan_is_reaped_while_the_command_runs)
{
    ck_assert_int_eq(RUN(&driver, "run", "--ttl", VIRTUAL_TTL, "k", "sh", "-ec",
                         "orphan=$(sleep 100 >&- & echo $!); kill $orphan; "
                         "while test -e /proc/$orphan; do sleep 0.01; done"),
                     0);
}
END_TEST

START_TEST(test_max_hold_ends_the_command)
{
    START(&driver, "run", "--ttl", VIRTUAL_TTL, "--max-hold", "5m", "k", "--", worker_program(),
          "--worker", worker_board_path(), "s");
    worker_wait(board, 1);
    virtual_time_advance(5 * MINUTE_NS);
    ck_assert_int_eq(driver_wait(&driver), 73);
    ck_assert_ptr_nonnull(strstr(driver.err.bytes, "--max-hold"));
    ck_assert_int_eq(driver_count(driver.err.bytes, "\n"), 1);
    expect_free("k");
}
END_TEST

/* The TTL is ten minutes. The times of the signals count from the acquire. */
static const struct {
    const char *max_hold, *option;
    int64_t terminate_ms, kill_ms;
    const char *message;
} max_holds[] = {
    {"125s", "-x", 100000, 124900, "reached --max-hold, less the grace period of 25.0 s"},
    {"500ms", "-x", 400, 450, "less the grace period of 100 ms"},
    {"65s", "--grace=50s", 15000, 64900, "less the grace period of 50.0 s"},
};

START_TEST(test_signals_come_shortly_before_the_max_hold)
{
    int64_t start_ns = clock_now_ns() + MINUTE_NS;
    int64_t terminate_ns = start_ns + max_holds[_i].terminate_ms * MILLISECOND_NS;
    int64_t kill_ns = start_ns + max_holds[_i].kill_ms * MILLISECOND_NS;

    unsetenv("REDLOCK_MAX_TTL");
    virtual_time_stop_at(start_ns);
    START(&driver, "run", "--ttl", VIRTUAL_TTL, "--max-hold", max_holds[_i].max_hold,
          max_holds[_i].option, "k", "-c", "trap '' TERM; echo started; exec sleep 600");
    driver_expect(&driver, "started");
    WAIT_UNTIL(virtual_time_watchdog_is_at(terminate_ns));
    virtual_time_stop_at(terminate_ns);
    driver_expect(&driver, max_holds[_i].message);
    WAIT_UNTIL(virtual_time_watchdog_is_at(kill_ns));
    virtual_time_stop_at(kill_ns);
    ck_assert_int_eq(skip_to_exit(), 73);
}
END_TEST

START_TEST(test_events_are_printed_in_order)
{
    static const char *const events[] = {"acquired", "started", "exited", "released"};
    const char *at;

    start_worker("-", NULL);
    virtual_time_renew();
    driver_expect(&driver, "\"renewed\"");
    board->stop = 1 + 7;
    ck_assert_int_eq(driver_wait(&driver), 7);
    driver_expect_json(&driver, "{'event': 'renewed', 'key': 'k'}");
    at = driver.err.bytes;
    for (size_t i = 0; i < sizeof events / sizeof events[0]; i++) {
        char event[64];

        snprintf(event, sizeof event, "\"event\":\"%s\"", events[i]);
        driver_expect_json(&driver, "{%s, 'key': 'k'}", event);
        at = strstr(at, event);
        ck_assert_msg(at != NULL, "%s is missing or out of order:\n%s", event, driver.err.bytes);
    }
    ck_assert_int_eq(driver_last_number(&driver, "status"), 7);
    ck_assert_ptr_nonnull(strstr(driver.err.bytes, CLOCK_FIELD));
    ck_assert_int_gt(driver_last_number(&driver, "deadline_ns"), clock_now_ns());
}
END_TEST

START_TEST(test_verbose_prints_each_vote)
{
    ck_assert_int_eq(RUN(&driver, "run", "-v", "k", "--", "true"), 0);
    for (int i = 0; i < N; i++)
        ck_assert_ptr_nonnull(strstr(driver.err.bytes, servers_uri(i) + strlen("redis://")));
    ck_assert_ptr_nonnull(strstr(driver.err.bytes, "ours ("));
}
END_TEST

START_TEST(test_flock_options)
{
    unsetenv("SHELL");
    ck_assert_int_eq(RUN(&driver, "run", "-xw", "30.5", "k", "-c", "echo $0 http://a:b@c; exit 3"),
                     3);
    ck_assert_str_eq(driver.out.bytes, "/bin/sh http://a:b@c\n");
    setenv("SHELL", "echo", 1);
    ck_assert_int_eq(RUN(&driver, "run", "--timeout", "30", "--command", "a b", "--", "-k"), 0);
    ck_assert_str_eq(driver.out.bytes, "-c a b\n");
}
END_TEST

static Suite *run_suite(void)
{
    Suite *suite = suite_create("cli run");
    TCase *tests = test_add_case(suite, "run", set_up, tear_down);

    tcase_add_test(tests, test_status_of_the_command_passes);
    tcase_add_test(tests, test_signal_of_the_command_is_128_and_its_number);
    tcase_add_test(tests, test_missing_command_exits_127);
    tcase_add_test(tests, test_a_command_that_cannot_be_executed_is_126);
    tcase_add_test(tests, test_environment_names_key_and_owner);
    tcase_add_test(tests, test_owner_releases_the_lock_but_cannot_extend_it);
    tcase_add_test(tests, test_activated_sockets_are_addressed_to_the_command);
    tcase_add_test(tests, test_standard_input_passes_through);
    tcase_add_test(tests, test_internal_descriptors_are_not_inherited);
    tcase_add_test(tests, test_closed_standard_descriptors_stay_closed);
    tcase_add_test(tests, test_closed_stderr_is_harmless);
    tcase_add_loop_test(tests, test_full_stderr_does_not_block_renewal, 0, 3);
    tcase_add_test(tests, test_full_stderr_does_not_block_signals);
    tcase_add_test(tests, test_dropped_lines_are_counted);
    tcase_add_test(tests, test_signal_state_is_inherited);
    tcase_add_test(tests, test_command_has_a_group_of_its_own);
    tcase_add_loop_test(tests, test_signals_reach_the_whole_group, 0, DRIVER_SHUTDOWN_SIGNALS);
    tcase_add_loop_test(tests, test_signal_terminates_a_stopped_command, 0,
                        2 * DRIVER_SHUTDOWN_SIGNALS);
    tcase_add_test(tests, test_ignored_signal_keeps_the_lock);
    tcase_add_loop_test(tests, test_lock_is_kept_until_descendants_have_exited, 0, 4);
    tcase_add_test(tests, test_lock_is_kept_for_a_chain_of_short_processes);
    tcase_add_loop_test(tests, test_signal_while_waiting_ends_the_wait, 0,
                        DRIVER_TERMINATING_SIGNALS);
    tcase_add_test(tests, test_lock_is_held_until_the_command_exits);
    tcase_add_test(tests, test_failed_release_is_reported);
    tcase_add_loop_test(tests, test_release_outlasts_a_brief_outage, 0, 3);
    tcase_add_test(tests, test_release_is_given_up_after_three_seconds);
    tcase_add_test(tests, test_late_release_that_finds_another_owner_warns);
    tcase_add_test(tests, test_node_that_never_had_the_key_suggests_no_overlap);
    tcase_add_test(tests, test_release_does_not_wait_for_a_minority);
    tcase_add_loop_test(tests, test_own_key_that_comes_back_is_an_outage, 0, 2);
    tcase_add_test(tests, test_own_key_on_a_minority_does_not_hide_the_owner);
    tcase_add_loop_test(tests, test_loss_found_at_release_is_73, 0, 2);
    tcase_add_test(tests, test_expiry_found_at_release_is_73);
    tcase_add_test(tests, test_second_run_waits_for_the_first);
    tcase_add_test(tests, test_acquire_honors_the_wait_option);
    tcase_add_test(tests, test_conflict_exit_code);
    tcase_add_test(tests, test_nonblocking_run_survives_a_brief_outage);
    tcase_add_loop_test(tests, test_minimum_hold_lets_a_nonblocking_run_outlast_a_failover, 0, 4);
    tcase_add_test(tests, test_orphan_is_reaped_while_the_command_runs);
    tcase_add_test(tests, test_max_hold_ends_the_command);
    tcase_add_loop_test(tests, test_signals_come_shortly_before_the_max_hold, 0, 3);
    tcase_add_test(tests, test_events_are_printed_in_order);
    tcase_add_test(tests, test_verbose_prints_each_vote);
    tcase_add_test(tests, test_flock_options);
    return suite;
}

int main(int argc, char **argv)
{
    return worker_main(argc, argv, REDLOCK_CLI_PATH, run_suite);
}
