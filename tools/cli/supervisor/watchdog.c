/*
 * The watchdog ends the command by the last deadline that it received, even if the supervisor is
 * stopped or dead. It has no threads or network connections, and ignores terminating signals.
 *
 *     supervisor  --START, DEADLINE, LOST, SIGNAL-->  watchdog  --fork-->  command
 *                 <--STARTED, STOPPED, EXITED, ...--
 *
 * The job is the command and all of its descendants. The command's exit is reported only when the
 * job has ended, so the lock is kept for a worker that outlives its shell. The command is reaped
 * last, because its zombie prevents reuse of the process group ID.
 *
 *     Event                 SIGTERM                              SIGKILL
 *     the command succeeds  none                                 none
 *     the command fails     after a second                       a grace period later
 *     a service exits       after a second                       a grace period later
 *     shutdown by SIGTERM   at once                              none
 *     other shutdown        a grace period after the command     none
 *     the lock ends         see kill_timer.h                     see kill_timer.h
 *     the supervisor dies   none                                 at once
 *
 * In the first two cases, daemons leave the job. Both signals go to the whole job, and no process
 * group gets SIGTERM twice. Other signals are forwarded to the command's process group, as a
 * terminal would send them.
 *
 * A service reloads and stops its own workers, so the two rows about a shutdown do not apply to it.
 * Except for job control, the signals that the supervisor receives go only to its main process.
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

#include "cli/exit_codes.h"
#include "cli/format.h"
#include "cli/stderr.h"
#include "cli/supervisor/ipc.h"
#include "cli/supervisor/kill_timer.h"
#include "cli/supervisor/process_tree.h"
#include "cli/supervisor/spawn.h"
#include "common/clock.h"

#define MIN_SCAN_INTERVAL_NS (2 * CLOCK_NS_PER_MS) /* doubles while no child exits */
#define MAX_SCAN_INTERVAL_NS (1024 * CLOCK_NS_PER_MS)
#define RESEND_INTERVAL_NS (50 * CLOCK_NS_PER_MS) /* while the supervisor's socket is full */
#define NOTICE_DELAY_NS (1000 * CLOCK_NS_PER_MS)  /* descendants that exit soon cause no message */
#define DRAIN_DELAY_NS (1000 * CLOCK_NS_PER_MS)   /* for a logger to finish before SIGTERM */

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
    bool ended;               /* the command has exited, and status is valid */
    int status;               /* as in IPC_EXITED */
    int refused_signal;       /* the last one reported by IPC_REFUSED */
    bool stopped;             /* a stop has been reported since the last SIGCONT */
    bool shutting_down;       /* somebody has asked the job to stop */
    bool leftovers_reported;  /* IPC_LEFTOVERS_TERMINATED has been sent */
    bool killing;             /* SIGKILL is repeated until the job has ended */
    bool job_ended;           /* no process needs the lock any more */
    bool reported;            /* IPC_EXITED has been sent */
    int64_t terminate_ns;     /* time of the next SIGTERM, unless the lock ends */
    int64_t kill_ns;          /* time of SIGKILL for what the command has left */
    int64_t notice_ns;        /* time of IPC_LINGERING */
    int64_t scan_interval_ns; /* time until the next search for descendants */
};

static int send_to_supervisor(struct watchdog *watchdog, enum ipc_kind kind, int value)
{
    struct ipc_message message = {.kind = (int32_t)kind, .value = value};

    message.deadline_ns = watchdog->timer.deadline_ns;
    return watchdog->supervisor_fd < 0 ? -1 : ipc_send(watchdog->supervisor_fd, &message);
}

/* Return true if daemons have left the job, because its command has ended by itself. */
static bool spares_daemons(const struct watchdog *watchdog)
{
    return watchdog->ended && !watchdog->config->args->service && !watchdog->shutting_down &&
           watchdog->timer.state == KILL_TIMER_RUNNING;
}

/* Report that a process has refused a signal, unless `pid` is 0 or the signal is a repetition. */
static void report_refusal(struct watchdog *watchdog, int number, pid_t pid)
{
    if (pid == 0 || number == watchdog->refused_signal)
        return;
    watchdog->refused_signal = number;
    send_to_supervisor(watchdog, IPC_REFUSED, pid);
}

/* Send SIGTERM or SIGKILL to the job. */
static void signal_job(struct watchdog *watchdog, int number)
{
    enum process_tree_scope scope =
        spares_daemons(watchdog) ? PROCESS_TREE_EXCEPT_DAEMONS : PROCESS_TREE_ALL;

    if (number == SIGTERM)
        report_refusal(watchdog, number,
                       process_tree_terminate(&watchdog->tree, watchdog->command, scope));
    else
        report_refusal(watchdog, number,
                       process_tree_kill(&watchdog->tree, watchdog->command, scope));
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

/* Arm the timer descriptor for the signals that precede the lock's deadline. Unlike a poll timeout,
 * it counts the time of a system suspend. */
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

static int64_t earlier(int64_t a_ns, int64_t b_ns)
{
    return a_ns < b_ns ? a_ns : b_ns;
}

static int64_t next_ns(const struct watchdog *watchdog, int64_t now_ns)
{
    int64_t at_ns = earlier(kill_timer_next_ns(&watchdog->timer), watchdog->notice_ns);

    if (watchdog->job_ended)
        return watchdog->reported ? CLOCK_NEVER : now_ns + RESEND_INTERVAL_NS;
    /* No signal announces a process that has escaped SIGKILL or has become a daemon. */
    if (watchdog->killing || spares_daemons(watchdog))
        at_ns = earlier(at_ns, now_ns + watchdog->scan_interval_ns);
    return earlier(at_ns, earlier(watchdog->terminate_ns, watchdog->kill_ns));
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
static void read_exec_result(struct watchdog *watchdog)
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

/* Begin a shutdown, or continue it after the command has exited. The remaining processes then have
 * one grace period to react to the signal that the command got. */
static void shut_down(struct watchdog *watchdog, int64_t now_ns)
{
    watchdog->shutting_down = true;
    if (watchdog->ended)
        watchdog->terminate_ns =
            earlier(watchdog->terminate_ns, now_ns + watchdog->config->grace_ns);
}

/* Decide what happens to the processes that the command has left. */
static void handle_exit(struct watchdog *watchdog, int status, int64_t now_ns)
{
    /* Signals from a terminal bypass the supervisor, so only the status reveals them. */
    int signal_number = status < 0 ? -status : status - CLI_SIGNAL_BASE;
    bool is_service = watchdog->config->args->service > 0;

    watchdog->ended = true;
    watchdog->status = status;
    watchdog->notice_ns = now_ns + NOTICE_DELAY_NS;
    if (watchdog->timer.state != KILL_TIMER_RUNNING)
        return; /* The end of the lock has already set the times of both signals. */
    if (watchdog->shutting_down || (!is_service && signals_is_shutdown(signal_number))) {
        shut_down(watchdog, now_ns);
    } else if (is_service || status != 0) {
        /* Where descendants cannot be awaited, the job ends now. */
        watchdog->terminate_ns = watchdog->tree.group_only ? now_ns : now_ns + DRAIN_DELAY_NS;
        watchdog->kill_ns = watchdog->terminate_ns + watchdog->config->grace_ns;
        watchdog->notice_ns = watchdog->terminate_ns + NOTICE_DELAY_NS;
    }
}

/* Report a stop. The processes that the command has left stop one by one, but count only once. */
static void report_stop(struct watchdog *watchdog, int number)
{
    if (!watchdog->ended || !watchdog->stopped)
        send_to_supervisor(watchdog, IPC_STOPPED, number);
    watchdog->stopped = true;
}

/* Notice a stop of the command or, after its exit, of the orphans in its group. */
static void poll_stop(struct watchdog *watchdog)
{
    idtype_t type = watchdog->ended ? P_PGID : P_PID;
    siginfo_t info;

    memset(&info, 0, sizeof info);
    if (waitid(type, (id_t)watchdog->command, &info, WSTOPPED | WNOHANG) == 0 && info.si_pid != 0)
        report_stop(watchdog, info.si_status);
}

static void poll_exit(struct watchdog *watchdog, int64_t now_ns)
{
    siginfo_t info;

    memset(&info, 0, sizeof info);
    if (waitid(P_PID, (id_t)watchdog->command, &info, WEXITED | WNOHANG | WNOWAIT) != 0 ||
        info.si_pid == 0)
        return;
    if (watchdog->exec_fd >= 0)
        read_exec_result(watchdog);
    handle_exit(watchdog, info.si_code == CLD_EXITED ? info.si_status : -info.si_status, now_ns);
}

static void report_daemons(const struct watchdog *watchdog)
{
    struct ipc_message message = {.kind = IPC_DAEMONS};

    message.value = process_tree_describe(&watchdog->tree, message.text, sizeof message.text);
    if (message.value > 0 && watchdog->supervisor_fd >= 0)
        ipc_send(watchdog->supervisor_fd, &message);
}

/* Reap the descendants of a command that has exited, and decide whether the job has ended. */
static void poll_descendants(struct watchdog *watchdog)
{
    switch (process_tree_reap(&watchdog->tree, watchdog->command)) {
    case PROCESS_TREE_EMPTY:
        watchdog->job_ended = true;
        break;
    case PROCESS_TREE_DAEMONS:
        watchdog->job_ended = spares_daemons(watchdog);
        if (watchdog->job_ended)
            report_daemons(watchdog);
        break;
    case PROCESS_TREE_ALIVE:
        break;
    case PROCESS_TREE_UNKNOWN: /* Wait only for the SIGKILL that precedes the end of the lock. */
        watchdog->job_ended = watchdog->timer.state != KILL_TIMER_TERMINATING;
        break;
    }
}

/* ---- the loop ------------------------------------------------------------ */

static void start_killing(struct watchdog *watchdog, enum ipc_kind report)
{
    signal_job(watchdog, SIGKILL);
    send_to_supervisor(watchdog, report, 0);
    watchdog->killing = true;
    watchdog->kill_ns = CLOCK_NEVER;
    watchdog->notice_ns = CLOCK_NEVER;
    watchdog->scan_interval_ns = MIN_SCAN_INTERVAL_NS;
}

/* Send SIGTERM to what the command has left. That is reported once, unless it is part of a
 * shutdown, or this system cannot tell whether anything is left. */
static void terminate_leftovers(struct watchdog *watchdog, int64_t now_ns)
{
    signal_job(watchdog, SIGTERM);
    /* Look again for groups that were created during the scan. */
    watchdog->terminate_ns = now_ns + MAX_SCAN_INTERVAL_NS;
    if (watchdog->leftovers_reported || watchdog->shutting_down || watchdog->tree.group_only)
        return;
    watchdog->leftovers_reported = true;
    send_to_supervisor(watchdog, IPC_LEFTOVERS_TERMINATED, watchdog->status);
}

static void send_due_signals(struct watchdog *watchdog, int64_t now_ns)
{
    if (watchdog->killing)
        signal_job(watchdog, SIGKILL);
    switch (kill_timer_due(&watchdog->timer, now_ns)) {
    case KILL_TIMER_TERMINATE:
        signal_job(watchdog, SIGTERM);
        send_to_supervisor(watchdog, IPC_TERMINATING, 0);
        break;
    case KILL_TIMER_KILL:
        start_killing(watchdog, IPC_KILLED);
        break;
    case KILL_TIMER_NOTHING:
        break;
    }
    if (now_ns >= watchdog->terminate_ns)
        terminate_leftovers(watchdog, now_ns);
}

/* Kill the command at once, or after --kill-after if that comes before its deadline. */
static void handle_loss(struct watchdog *watchdog, int64_t now_ns)
{
    bool was_running = watchdog->timer.state == KILL_TIMER_RUNNING;

    kill_timer_kill_by(&watchdog->timer,
                       now_ns + clock_ms_to_ns(watchdog->config->args->kill_after_ms));
    if (was_running && now_ns < watchdog->timer.kill_ns) {
        signal_job(watchdog, SIGTERM);
        send_to_supervisor(watchdog, IPC_TERMINATING, 0);
    }
}

/* Send a signal to `target`, which is the command or its process group. */
static void signal_command(struct watchdog *watchdog, pid_t target, int number)
{
    if (kill(target, number) != 0 && errno == EPERM && !watchdog->ended &&
        signals_is_terminating(number))
        report_refusal(watchdog, number, watchdog->command);
}

static void forward_signal(struct watchdog *watchdog, int number, int64_t now_ns)
{
    bool is_job_control = number == SIGTSTP || number == SIGCONT;

    if (watchdog->config->args->service && !is_job_control) {
        signal_command(watchdog, watchdog->command, number);
        return;
    }
    /* Programs take SIGHUP and SIGQUIT as other requests too, so their status has to decide. */
    if (number == SIGTERM || number == SIGINT)
        shut_down(watchdog, now_ns);
    if (number == SIGTERM)
        signal_job(watchdog, SIGTERM);
    else
        signal_command(watchdog, -watchdog->command, number);
    if (number == SIGCONT)
        watchdog->stopped = false;
    if (number == SIGTSTP && watchdog->ended) /* The command's group may be empty. */
        report_stop(watchdog, number);
}

/* Send the signals and messages that are due while the job runs. */
static void watch_job(struct watchdog *watchdog, int64_t now_ns)
{
    if (!watchdog->ended)
        poll_exit(watchdog, now_ns);
    poll_stop(watchdog);
    send_due_signals(watchdog, now_ns);
    if (watchdog->ended)
        poll_descendants(watchdog);
    if (watchdog->job_ended)
        return;
    if (now_ns >= watchdog->kill_ns)
        start_killing(watchdog, IPC_LEFTOVERS_KILLED);
    if (now_ns >= watchdog->notice_ns) {
        watchdog->notice_ns = CLOCK_NEVER;
        if (watchdog->timer.state == KILL_TIMER_RUNNING)
            send_to_supervisor(watchdog, IPC_LINGERING, watchdog->status);
    }
    watchdog->scan_interval_ns = earlier(watchdog->scan_interval_ns * 2, MAX_SCAN_INTERVAL_NS);
}

static bool is_job_running(const struct watchdog *watchdog)
{
    return watchdog->command > 0 && !watchdog->job_ended;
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
        if (is_job_running(watchdog))
            handle_loss(watchdog, now_ns);
        break;
    case IPC_SIGNAL:
        if (is_job_running(watchdog))
            forward_signal(watchdog, message.value, now_ns);
        break;
    case IPC_IGNORED_SIGNAL:
        if (is_job_running(watchdog))
            signal_command(watchdog, watchdog->command, message.value);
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
    struct event event;

    set_timer(watchdog->timer_fd,
              watchdog->job_ended ? CLOCK_NEVER : kill_timer_next_ns(&watchdog->timer));
    poll(fds, 4, clock_poll_timeout(next_ns(watchdog, now_ns), now_ns));
    now_ns = clock_now_ns();
    while (watchdog->supervisor_fd >= 0 && poll(fds, 1, 0) > 0)
        handle_message(watchdog, now_ns);
    if (fds[2].revents && watchdog->exec_fd >= 0)
        read_exec_result(watchdog);
    while (self_pipe_next(&watchdog->events, &event)) {
        signals_reap_except(watchdog->command); /* poll_descendants() reaps the rest */
        watchdog->scan_interval_ns = MIN_SCAN_INTERVAL_NS;
    }
    return now_ns;
}

/* Report that the command was killed because the supervisor died. */
static void report_orphaned(const struct watchdog *watchdog)
{
    static const char line[] =
        "redlock: the process that held the lock died; its command was killed\n";
    json_t *json;

    if (!watchdog->killing || watchdog->config->args->quiet)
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
    while (watchdog->supervisor_fd >= 0 || is_job_running(watchdog)) {
        int64_t now_ns = wait_for_events(watchdog);

        if (is_job_running(watchdog))
            watch_job(watchdog, now_ns);
        if (watchdog->job_ended && !watchdog->reported)
            watchdog->reported = send_to_supervisor(watchdog, IPC_EXITED, watchdog->status) == 0;
    }
    if (watchdog->job_ended)
        waitpid(watchdog->command, NULL, 0);
    report_orphaned(watchdog);
}

/* Rename the process, so that killing "redlock" by name spares the watchdog. */
static void set_process_name(void)
{
#ifdef __linux__
    prctl(PR_SET_NAME, PROCESS_TREE_WATCHDOG_NAME);
#endif
}

/* Run the watchdog in the forked child. Never returns. */
static void watchdog_main(const struct watchdog_config *config, int supervisor_fd)
{
    struct watchdog watchdog = {.config = config,
                                .supervisor_fd = supervisor_fd,
                                .exec_fd = -1,
                                .terminate_ns = CLOCK_NEVER,
                                .kill_ns = CLOCK_NEVER,
                                .notice_ns = CLOCK_NEVER,
                                .scan_interval_ns = MIN_SCAN_INTERVAL_NS};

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
