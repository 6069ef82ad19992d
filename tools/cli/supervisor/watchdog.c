/*
 * The watchdog ends the command by the last deadline that it received, even if the supervisor is
 * stopped or dead. It has no threads or network connections, and ignores terminating signals.
 *
 *     supervisor  --START, DEADLINE, LOST, SIGNAL-->  watchdog  --fork-->  command
 *                 <--STARTED, STOPPED, EXITED, ...--
 *
 * If the supervisor dies, the whole process tree is killed at once. The command is reaped last,
 * because its zombie prevents reuse of the process group ID. Its exit is reported only when all
 * descendants have exited too, so the lock is kept for a worker that outlives its shell. This holds
 * for every exit, because a shell that traps Ctrl-C looks like one that has finished.
 */
#include "cli/supervisor/watchdog.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#ifdef __linux__
#include <sys/prctl.h>
#include <sys/timerfd.h>
#endif

#include "cli/format.h"
#include "cli/stderr.h"
#include "cli/supervisor/ipc.h"
#include "cli/supervisor/kill_timer.h"
#include "cli/supervisor/process_tree.h"
#include "cli/supervisor/spawn.h"
#include "common/clock.h"

#define MIN_KILL_INTERVAL_NS (2 * CLOCK_NS_PER_MS) /* doubles after each SIGKILL */
#define MAX_KILL_INTERVAL_NS (128 * CLOCK_NS_PER_MS)
#define RESEND_INTERVAL_NS (50 * CLOCK_NS_PER_MS) /* while the supervisor's socket is full */
#define NOTICE_DELAY_NS (1000 * CLOCK_NS_PER_MS)  /* descendants that exit soon cause no message */

struct watchdog {
    const struct watchdog_config *config;
    struct ipc_message locks[MAX_KEYS]; /* the IPC_LOCK message of each key */
    struct kill_timer timer;
    struct process_tree tree;
    struct self_pipe events;  /* SIGCHLD */
    int supervisor_fd;        /* -1 after the supervisor has died */
    int timer_fd;             /* -1 if only the poll timeout is available */
    pid_t command;            /* 0: not started */
    int exec_fd;              /* channel to the command before exec, -1: none */
    int ended;                /* status is valid */
    int status;               /* as in IPC_EXITED */
    int reported;             /* IPC_EXITED has been sent */
    int64_t kill_interval_ns; /* time until SIGKILL is repeated */
    int signalled;            /* the command was asked to shut down, or died of a signal */
    int64_t leftovers_ns;     /* time of SIGTERM for descendants that outlive a signalled command */
    int64_t notice_ns;        /* time of IPC_LINGERING */
    int tree_exited;          /* the command and all descendants have exited */
};

static int send_to_supervisor(struct watchdog *watchdog, enum ipc_kind kind, int value)
{
    struct ipc_message message = {.kind = (int32_t)kind, .value = value};

    message.deadline_ns = watchdog->timer.deadline_ns;
    return watchdog->supervisor_fd < 0 ? -1 : ipc_send(watchdog->supervisor_fd, &message);
}

static bool awaits_descendants(const struct watchdog *watchdog)
{
    return (watchdog->timer.state >= KILL_TIMER_TERMINATING || watchdog->ended) &&
           !watchdog->tree_exited;
}

/* ---- time ---------------------------------------------------------------- */

static int open_timer(void)
{
#ifdef __linux__
    return timerfd_create(CLOCK_BOOTTIME, TFD_CLOEXEC | TFD_NONBLOCK);
#else
    return -1;
#endif
}

/* Arm the timer descriptor. Unlike a poll timeout, it counts the time of a system suspend. */
static void set_timer(int timer_fd, int64_t at_ns)
{
#ifdef __linux__
    const int64_t second = 1000 * CLOCK_NS_PER_MS;
    struct itimerspec when;

    memset(&when, 0, sizeof when);
    if (at_ns != CLOCK_NEVER) {
        at_ns = at_ns > 0 ? at_ns : 1;
        when.it_value.tv_sec = (time_t)(at_ns / second);
        when.it_value.tv_nsec = (long)(at_ns % second);
    }
    if (timer_fd >= 0)
        timerfd_settime(timer_fd, TFD_TIMER_ABSTIME, &when, NULL);
#else
    (void)timer_fd;
    (void)at_ns;
#endif
}

static int64_t next_ns(const struct watchdog *watchdog, int64_t now_ns)
{
    int64_t signal_ns = kill_timer_next_ns(&watchdog->timer);

    if (watchdog->timer.state == KILL_TIMER_KILLING && !watchdog->tree_exited)
        return now_ns + watchdog->kill_interval_ns;
    if (watchdog->tree_exited && !watchdog->reported && watchdog->supervisor_fd >= 0)
        return now_ns + RESEND_INTERVAL_NS;
    if (watchdog->leftovers_ns < signal_ns)
        signal_ns = watchdog->leftovers_ns;
    return signal_ns < watchdog->notice_ns ? signal_ns : watchdog->notice_ns;
}

/* ---- the command --------------------------------------------------------- */

static void start_command(struct watchdog *watchdog, const struct ipc_message *message)
{
    if (watchdog->command > 0)
        return;
    watchdog->command = spawn_command(watchdog->config, watchdog->locks, &watchdog->exec_fd);
    if (watchdog->command < 0) {
        watchdog->command = 0;
        send_to_supervisor(watchdog, IPC_NOT_STARTED, errno);
        return;
    }
    kill_timer_start(&watchdog->timer, message->deadline_ns);
    send_to_supervisor(watchdog, IPC_STARTED, watchdog->command);
}

static void allow_exec(const struct watchdog *watchdog)
{
    ssize_t ignored = watchdog->exec_fd >= 0 ? send(watchdog->exec_fd, "", 1, 0) : 0;

    (void)ignored;
}

/* Read the result of exec: an errno after a failure, otherwise end of file. */
static void check_exec(struct watchdog *watchdog)
{
    int reason;
    ssize_t n = recv(watchdog->exec_fd, &reason, sizeof reason, 0);

    if (n < 0 && (errno == EAGAIN || errno == EINTR))
        return;
    if (n == (ssize_t)sizeof reason)
        send_to_supervisor(watchdog, IPC_NO_EXEC, reason);
    close(watchdog->exec_fd);
    watchdog->exec_fd = -1;
}

static void check_command(struct watchdog *watchdog, int64_t now_ns)
{
    siginfo_t info;

    memset(&info, 0, sizeof info);
    if (waitid(P_PID, (id_t)watchdog->command, &info, WSTOPPED | WNOHANG) == 0 && info.si_pid != 0)
        send_to_supervisor(watchdog, IPC_STOPPED, info.si_status);
    memset(&info, 0, sizeof info);
    if (watchdog->ended ||
        waitid(P_PID, (id_t)watchdog->command, &info, WEXITED | WNOHANG | WNOWAIT) != 0 ||
        info.si_pid == 0)
        return;
    if (watchdog->exec_fd >= 0)
        check_exec(watchdog);
    watchdog->ended = 1;
    watchdog->status = info.si_code == CLD_EXITED ? info.si_status : -info.si_status;
    watchdog->notice_ns = now_ns + NOTICE_DELAY_NS;
    watchdog->signalled |= watchdog->status < 0;
    /* Descendants in other groups have had no signal, and background jobs ignore SIGINT. */
    if (watchdog->signalled && watchdog->timer.state == KILL_TIMER_RUNNING)
        watchdog->leftovers_ns = now_ns + watchdog->config->grace_ns;
}

/* Reap the adopted descendants that have exited, but not the command. Its zombie can hide other
 * ones, which then wait for check_descendants() or for the end of the watchdog. */
static void reap_orphans(const struct watchdog *watchdog)
{
    for (;;) {
        siginfo_t info = {0};

        if (waitid(P_ALL, 0, &info, WEXITED | WNOHANG | WNOWAIT) != 0 || info.si_pid == 0 ||
            info.si_pid == watchdog->command)
            return;
        waitpid(info.si_pid, NULL, 0);
    }
}

/* Check whether the process tree has exited, and repeat SIGKILL if it is due. */
static void check_descendants(struct watchdog *watchdog)
{
    int killing = watchdog->timer.state == KILL_TIMER_KILLING;
    int left = process_tree_signal(&watchdog->tree, watchdog->command, killing ? SIGKILL : 0);

    if (killing && watchdog->kill_interval_ns < MAX_KILL_INTERVAL_NS)
        watchdog->kill_interval_ns *= 2;
    /* If the descendants cannot be counted, wait only for a SIGKILL that is certain to come. */
    if (left == PROCESS_TREE_UNKNOWN)
        left = watchdog->timer.state == KILL_TIMER_TERMINATING;
    watchdog->tree_exited = watchdog->ended && left == 0;
}

/* ---- the loop ------------------------------------------------------------ */

static void terminate_tree(struct watchdog *watchdog)
{
    process_tree_signal(&watchdog->tree, watchdog->command, SIGTERM);
    process_tree_signal(&watchdog->tree, watchdog->command, SIGCONT);
    watchdog->leftovers_ns = CLOCK_NEVER;
}

static void send_due_signals(struct watchdog *watchdog, int64_t now_ns)
{
    switch (kill_timer_due(&watchdog->timer, now_ns)) {
    case KILL_TIMER_TERMINATE:
        terminate_tree(watchdog);
        send_to_supervisor(watchdog, IPC_TERMINATING, 0);
        break;
    case KILL_TIMER_KILL:
        process_tree_signal(&watchdog->tree, watchdog->command, SIGKILL);
        send_to_supervisor(watchdog, IPC_KILLED, 0);
        break;
    case KILL_TIMER_NOTHING:
        break;
    }
    if (now_ns >= watchdog->leftovers_ns)
        terminate_tree(watchdog);
    if (awaits_descendants(watchdog))
        check_descendants(watchdog);
}

/* Kill the command at once, or after --kill-after if that comes before its deadline. */
static void handle_loss(struct watchdog *watchdog, int64_t now_ns)
{
    bool was_running = watchdog->timer.state == KILL_TIMER_RUNNING;

    kill_timer_kill_by(&watchdog->timer,
                       now_ns + clock_ms_to_ns(watchdog->config->args->kill_after_ms));
    if (was_running && now_ns < watchdog->timer.kill_ns) {
        terminate_tree(watchdog);
        send_to_supervisor(watchdog, IPC_TERMINATING, 0);
    }
}

static void forward_signal(struct watchdog *watchdog, int number)
{
    watchdog->signalled |= signals_is_shutdown(number);
    if (watchdog->command > 0 && !watchdog->ended)
        kill(-watchdog->command, number);
    else if (watchdog->ended && signals_is_shutdown(number))
        terminate_tree(watchdog);
}

/* Tell the supervisor once that only descendants keep the lock. */
static void report_lingering(struct watchdog *watchdog, int64_t now_ns)
{
    if (now_ns < watchdog->notice_ns)
        return;
    watchdog->notice_ns = CLOCK_NEVER;
    if (!watchdog->tree_exited && watchdog->timer.state == KILL_TIMER_RUNNING)
        send_to_supervisor(watchdog, IPC_LINGERING, watchdog->status);
}

static void handle_message(struct watchdog *watchdog, int64_t now_ns)
{
    struct ipc_message message;

    if (!ipc_receive(watchdog->supervisor_fd, &message)) {
        close(watchdog->supervisor_fd);
        watchdog->supervisor_fd = -1;
        kill_timer_kill_by(&watchdog->timer, now_ns);
        return;
    }
    switch (message.kind) {
    case IPC_LOCK:
        watchdog->locks[message.value] = message;
        break;
    case IPC_START:
        start_command(watchdog, &message);
        break;
    case IPC_GO:
        allow_exec(watchdog);
        break;
    case IPC_DEADLINE:
        kill_timer_update(&watchdog->timer, message.deadline_ns, now_ns);
        break;
    case IPC_LOST:
        handle_loss(watchdog, now_ns);
        break;
    case IPC_SIGNAL:
        forward_signal(watchdog, message.value);
        break;
    default:
        break;
    }
}

/* Wait for an event and handle all pending messages. Return a time read before those messages, so
 * that a watchdog that was paused never compares a new time with an old deadline. */
static int64_t wait_for_events(struct watchdog *watchdog)
{
    struct pollfd fds[4] = {{.fd = watchdog->supervisor_fd, .events = POLLIN},
                            {.fd = watchdog->events.read_fd, .events = POLLIN},
                            {.fd = watchdog->exec_fd, .events = POLLIN},
                            {.fd = watchdog->timer_fd, .events = POLLIN}};
    int64_t now_ns = clock_now_ns();
    int64_t at_ns = next_ns(watchdog, now_ns);
    struct event event;

    set_timer(watchdog->timer_fd, at_ns);
    poll(fds, 4, clock_poll_timeout(at_ns, now_ns));
    now_ns = clock_now_ns();
    while (watchdog->supervisor_fd >= 0 && poll(fds, 1, 0) > 0)
        handle_message(watchdog, now_ns);
    if (fds[2].revents && watchdog->exec_fd >= 0)
        check_exec(watchdog);
    while (self_pipe_next(&watchdog->events, &event))
        reap_orphans(watchdog);
    return now_ns;
}

/* Report that the command was killed because the supervisor died. */
static void report_orphaned(const struct watchdog *watchdog)
{
    static const char line[] =
        "redlock: the process that held the lock died; its command was killed\n";
    json_t *json;

    if (watchdog->command == 0 || watchdog->config->args->quiet)
        return;
    if (!watchdog->config->args->json) {
        stderr_write_line(line, sizeof line - 1, 1);
        return;
    }
    json = json_object();
    format_set_text(&json, "event", "orphaned");
    format_set_key(&json, watchdog->config->args->keys[0], strlen(watchdog->config->args->keys[0]));
    format_set(&json, "deadline_ns", json_integer(watchdog->timer.deadline_ns));
    format_print_json(json, STDERR_FILENO);
}

static void run_loop(struct watchdog *watchdog)
{
    while (watchdog->supervisor_fd >= 0 || (watchdog->command > 0 && !watchdog->tree_exited)) {
        int64_t now_ns = wait_for_events(watchdog);

        if (watchdog->command > 0)
            check_command(watchdog, now_ns);
        send_due_signals(watchdog, now_ns);
        report_lingering(watchdog, now_ns);
        if (watchdog->tree_exited && !watchdog->reported)
            watchdog->reported = send_to_supervisor(watchdog, IPC_EXITED, watchdog->status) == 0;
    }
    if (watchdog->tree_exited)
        waitpid(watchdog->command, NULL, 0);
    report_orphaned(watchdog);
}

/* Rename the process, so that killing "redlock" by name spares the watchdog. */
static void set_process_name(void)
{
#ifdef __linux__
    prctl(PR_SET_NAME, "rlk-watchdog");
#endif
}

/* Run the watchdog in the forked child. Never returns. */
static void watchdog_main(const struct watchdog_config *config, int supervisor_fd)
{
    struct watchdog watchdog = {.config = config,
                                .supervisor_fd = supervisor_fd,
                                .exec_fd = -1,
                                .leftovers_ns = CLOCK_NEVER,
                                .notice_ns = CLOCK_NEVER,
                                .kill_interval_ns = MIN_KILL_INTERVAL_NS};

    setpgid(0, 0);
    set_process_name();
    if (self_pipe_open(&watchdog.events) != 0)
        _exit(1);
    signals_set_for_watchdog(&watchdog.events);
    process_tree_adopt(&watchdog.tree);
    watchdog.timer_fd = open_timer();
    kill_timer_init(&watchdog.timer, config->grace_ns, config->margin_ns);
    run_loop(&watchdog);
    _exit(0);
}

pid_t watchdog_start(const struct watchdog_config *config, int *channel)
{
    int ends[2];
    pid_t pid;

    if (ipc_open(ends) != 0)
        return -1;
    pid = fork();
    if (pid == 0) {
        close(ends[0]);
        watchdog_main(config, ends[1]);
    }
    close(ends[1]);
    if (pid > 0)
        *channel = ends[0];
    else
        close(ends[0]);
    return pid;
}
