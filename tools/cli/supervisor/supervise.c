/*
 * The supervisor's main loop handles signals, lock events and messages from the watchdog.
 *
 * The library's callback sends each new deadline directly to the watchdog, so a busy main loop
 * cannot cause the command to be killed. If the watchdog dies or misses its SIGKILL, the supervisor
 * kills the command halfway through the remaining margin.
 *
 * When the command stops, the supervisor stops too, so that the shell sees a stopped job. A stopped
 * supervisor does not renew the lock, and the watchdog still enforces the deadline.
 */
#include "cli/supervisor/supervise.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cli/exit_codes.h"
#include "cli/messages.h"
#include "cli/permits.h"
#include "cli/print.h"
#include "cli/stderr.h"
#include "cli/supervisor/ipc.h"
#include "common/clock.h"
#include "common/duration.h"

#define MIN_KILL_INTERVAL_MS 4 /* SIGKILL is repeated with exponential backoff */
#define MAX_KILL_INTERVAL_MS 128

/* ---- to the watchdog ----------------------------------------------------- */

static int send_locked(const struct supervisor *supervisor, enum ipc_kind kind, int value,
                       int64_t deadline_ns)
{
    struct ipc_message message = {
        .kind = (int32_t)kind, .value = value, .deadline_ns = deadline_ns};

    return supervisor->channel < 0 ? -1 : ipc_send(supervisor->channel, &message);
}

static void send_to_watchdog(struct supervisor *supervisor, enum ipc_kind kind, int value)
{
    pthread_mutex_lock(&supervisor->mutex);
    send_locked(supervisor, kind, value, 0);
    pthread_mutex_unlock(&supervisor->mutex);
}

/* Format the node failures of the lock's latest round. */
static void summarize_nodes(const redlock_lock *lock, char text[SUPERVISE_REASON_LEN])
{
    redlock_node_result results[REDLOCK_MAX_NODES];
    size_t count;

    memset(results, 0, sizeof results);
    count = redlock_node_results(lock, results, REDLOCK_MAX_NODES);
    message_summarize_nodes(results, count < REDLOCK_MAX_NODES ? count : REDLOCK_MAX_NODES, text,
                            SUPERVISE_REASON_LEN);
}

/* Return the index of the lock that ends first. A lost lock has the deadline 0. */
static size_t find_earliest_lock(const struct supervisor *supervisor)
{
    size_t earliest = 0;

    for (size_t i = 1; i < supervisor->lock_count; i++)
        if (redlock_deadline_ns(supervisor->locks[i]) <
            redlock_deadline_ns(supervisor->locks[earliest]))
            earliest = i;
    return earliest;
}

/* Pass an event to the main loop, and the current deadline to the watchdog. The lock may have been
 * lost since the event was queued. Called with the mutex held. */
static void forward_event(struct supervisor *supervisor, const redlock_lock *lock,
                          enum event_kind kind)
{
    int64_t deadline_ns;
    int index = 0;

    if (!supervisor->armed) /* start_command() reads the current state */
        return;
    while (supervisor->locks[index] != lock)
        index++;
    deadline_ns = supervise_deadline_ns(supervisor);

    /* Save the reason now, because the next round replaces the node results. */
    if (kind == EVENT_FAILING) {
        char reason[SUPERVISE_REASON_LEN] = "";

        summarize_nodes(lock, reason);
        if (reason[0])
            memcpy(supervisor->reasons[index], reason, sizeof reason);
    } else if (kind == EVENT_RENEWED) {
        supervisor->reasons[index][0] = '\0';
    }
    if (deadline_ns == 0 && kind != EVENT_LOST)
        return; /* LOST follows */
    self_pipe_post(supervisor->events, kind, index, deadline_ns);
    send_locked(supervisor, kind == EVENT_LOST ? IPC_LOST : IPC_DEADLINE, 0, deadline_ns);
}

void supervise_on_event(void *context, redlock_lock *lock, redlock_event event)
{
    struct supervisor *supervisor = context;

    pthread_mutex_lock(&supervisor->mutex);
    if (event == REDLOCK_EVENT_RENEWED)
        forward_event(supervisor, lock, EVENT_RENEWED);
    else if (event == REDLOCK_EVENT_SHORTENED)
        forward_event(supervisor, lock, EVENT_SHORTENED);
    else if (event == REDLOCK_EVENT_RENEWAL_FAILING)
        forward_event(supervisor, lock, EVENT_FAILING);
    else if (event == REDLOCK_EVENT_LOST)
        forward_event(supervisor, lock, EVENT_LOST);
    pthread_mutex_unlock(&supervisor->mutex);
}

int64_t supervise_deadline_ns(const struct supervisor *supervisor)
{
    int64_t earliest_ns = supervisor->hold_until_ns;

    for (size_t i = 0; i < supervisor->lock_count; i++) {
        int64_t deadline_ns = redlock_deadline_ns(supervisor->locks[i]);

        if (deadline_ns < earliest_ns)
            earliest_ns = deadline_ns;
    }
    return earliest_ns;
}

/* ---- output -------------------------------------------------------------- */

json_t *supervise_new_event(const struct supervisor *supervisor, const char *event)
{
    int64_t dropped = stderr_dropped_lines();
    json_t *json = json_object();

    format_set_text(&json, "event", event);
    message_add_key(&json, supervisor->client);
    if (dropped > 0)
        format_set(&json, "dropped", json_integer(dropped));
    return json;
}

static void print_event(const struct supervisor *supervisor, const char *event, const char *name,
                        int64_t value)
{
    json_t *json;

    if (!supervisor->args->json)
        return;
    json = supervise_new_event(supervisor, event);
    if (name)
        format_set(&json, name, json_integer(value));
    format_print_json(json, STDERR_FILENO);
}

static const char *quoted_key(const struct supervisor *supervisor, char key[FORMAT_QUOTED_LEN])
{
    return format_quote(supervisor->client->key, key);
}

/* Copy the node errors that prevent the renewal of lock i. */
static void get_reason(struct supervisor *supervisor, size_t i, char reason[SUPERVISE_REASON_LEN])
{
    pthread_mutex_lock(&supervisor->mutex);
    memcpy(reason, supervisor->reasons[i], SUPERVISE_REASON_LEN);
    pthread_mutex_unlock(&supervisor->mutex);
    if (!reason[0])
        summarize_nodes(supervisor->locks[i], reason);
}

/* Report a change in the number of node failures that the lock can tolerate. */
static void report_spare_nodes(struct supervisor *supervisor, size_t i)
{
    char key[FORMAT_QUOTED_LEN];
    int spare = redlock_spare_nodes(supervisor->locks[i]);

    if (spare == supervisor->spare_nodes[i] || spare < 0)
        return;
    supervisor->spare_nodes[i] = spare;
    print_event(supervisor, "spare_nodes", "spare_nodes", spare);
    print_verbose(supervisor->args, "%s has %d spare node%s", quoted_key(supervisor, key), spare,
                  spare == 1 ? "" : "s");
}

static void print_loss_event(const struct supervisor *supervisor, size_t i)
{
    redlock_error loss;
    json_t *json;

    if (!supervisor->args->json)
        return;
    redlock_loss(supervisor->locks[i], &loss);
    json = supervise_new_event(supervisor, "lost");
    format_set_text(&json, "text", loss.message);
    format_print_json(json, STDERR_FILENO);
}

/* Explain why the command is being stopped. `action` is "terminating" or "killing". */
static void report_termination(struct supervisor *supervisor, const char *action,
                               int64_t deadline_ns)
{
    const struct cli_args *args = supervisor->args;
    char key[FORMAT_QUOTED_LEN], reason[SUPERVISE_REASON_LEN], grace[DURATION_TEXT_LEN];
    redlock_error loss;
    size_t i = find_earliest_lock(supervisor);

    format_quote(args->keys[i], key);
    get_reason(supervisor, i, reason);
    if (supervisor->lock_ended)
        print_message(args, "%s the command: it is still running after SIGTERM", action);
    else if (redlock_loss(supervisor->locks[i], &loss) != REDLOCK_OK)
        print_message(args, "%s the command: %s", action, loss.message);
    else if (deadline_ns == supervisor->hold_until_ns)
        print_message(args,
                      "%s the command: %s reached --max-hold, less the grace period of %s; "
                      "raise --max-hold if the command needs longer",
                      action, key, duration_text(args->grace_ms, grace));
    else
        print_message(args, "%s the command: the lock %s was not renewed in time%s%s%s", action,
                      key, reason[0] ? " (" : "", reason, reason[0] ? ")" : "");
    supervisor->lock_ended = 1;
}

static void report_refusal(const struct supervisor *supervisor, pid_t pid)
{
    print_event(supervisor, "refused", "pid", pid);
    print_message(supervisor->args,
                  "not permitted to signal process %ld, which keeps running even if the lock ends. "
                  "Stop it as its own user, and start redlock as that user next time",
                  (long)pid);
}

/* ---- job control --------------------------------------------------------- */

static void resume_command(struct supervisor *supervisor)
{
    if (supervisor->terminal.wanted && supervisor->group > 0)
        terminal_give(&supervisor->terminal, supervisor->group);
    send_to_watchdog(supervisor, IPC_SIGNAL, SIGCONT);
}

/* Return the time until SIGTERM if there are no more renewals. */
static int64_t command_left_ms(const struct supervisor *supervisor)
{
    int64_t left_ms = (supervise_deadline_ns(supervisor) - clock_now_ns()) / CLOCK_NS_PER_MS -
                      supervisor->args->grace_ms;

    return left_ms > 0 ? left_ms : 0;
}

static void on_stopped(struct supervisor *supervisor, int number)
{
    char key[FORMAT_QUOTED_LEN], left[DURATION_TEXT_LEN];
    int whole_group = supervisor->terminal.given;

    print_event(supervisor, "stopped", "signal", number);
    if ((number == SIGTTIN || number == SIGTTOU) &&
        terminal_give(&supervisor->terminal, supervisor->group) == 0) {
        send_to_watchdog(supervisor, IPC_SIGNAL, SIGCONT);
        return;
    }
    if (supervisor->terminal.fd < 0) /* no shell could resume this process, so keep renewing */
        return;
    terminal_take(&supervisor->terminal, 0);
    print_message(supervisor->args,
                  "stopped: the lock %s is not being renewed, the command will be terminated in %s",
                  quoted_key(supervisor, key), duration_text(command_left_ms(supervisor), left));
    signals_stop(number, whole_group);
    resume_command(supervisor);
}

/* Forward a signal. A stopped command also needs SIGCONT in order to terminate. */
static void on_signal(struct supervisor *supervisor, int number)
{
    if (number == SIGCONT) {
        resume_command(supervisor);
        return;
    }
    /* The command inherits an ignored signal, but it may install a handler, as a service under
     * nohup(1) does for SIGHUP. It therefore gets the signal, and nothing else happens. */
    if (signals_ignored(supervisor->signals, number)) {
        send_to_watchdog(supervisor, IPC_IGNORED_SIGNAL, number);
        return;
    }
    send_to_watchdog(supervisor, IPC_SIGNAL, number);
    if (signals_is_shutdown(number)) {
        supervisor->shutting_down = 1;
        send_to_watchdog(supervisor, IPC_SIGNAL, SIGCONT);
    }
}

/* ---- events -------------------------------------------------------------- */

static void handle_lock_event(struct supervisor *supervisor, const struct event *event)
{
    char key[FORMAT_QUOTED_LEN], reason[SUPERVISE_REASON_LEN];
    size_t i = (size_t)event->value;

    supervisor->client->key = supervisor->args->keys[i];
    switch (event->kind) {
    case EVENT_RENEWED:
        kill_timer_update(&supervisor->backup, event->deadline_ns, clock_now_ns());
        print_event(supervisor, "renewed", "deadline_ns", event->deadline_ns);
        print_verbose(supervisor->args, "%s renewed", quoted_key(supervisor, key));
        report_spare_nodes(supervisor, i);
        break;
    case EVENT_SHORTENED:
        kill_timer_update(&supervisor->backup, event->deadline_ns, clock_now_ns());
        print_event(supervisor, "shortened", "deadline_ns", event->deadline_ns);
        print_verbose(supervisor->args, "the deadline of %s moved earlier; renewing now",
                      quoted_key(supervisor, key));
        break;
    case EVENT_FAILING:
        get_reason(supervisor, i, reason);
        print_event(supervisor, "renewal_failing", "remaining_ms",
                    redlock_remaining_ms(supervisor->locks[i]));
        print_verbose(supervisor->args, "%s could not be renewed, trying again (%s)",
                      quoted_key(supervisor, key), reason);
        report_spare_nodes(supervisor, i);
        break;
    case EVENT_LOST:
        kill_timer_kill_by(&supervisor->backup,
                           clock_now_ns() + supervisor->backup.margin_ns +
                               clock_ms_to_ns(supervisor->args->kill_after_ms));
        print_loss_event(supervisor, i);
        break;
    default:
        break;
    }
}

static void handle_events(struct supervisor *supervisor)
{
    struct event event;

    while (self_pipe_next(supervisor->events, &event)) {
        if (event.kind == EVENT_SIGNAL)
            on_signal(supervisor, event.value);
        else
            handle_lock_event(supervisor, &event);
    }
    supervisor->client->key = supervisor->args->keys[0];
}

/* ---- from the watchdog --------------------------------------------------- */

static void on_started(struct supervisor *supervisor, pid_t group)
{
    supervisor->group = group;
    signals_catch_ignored();
    if (supervisor->terminal.wanted)
        terminal_give(&supervisor->terminal, group);
    print_event(supervisor, "started", "pid", group);
    print_verbose(supervisor->args, "the command is process %ld", (long)group);
    send_to_watchdog(supervisor, IPC_GO, 0);
}

static void on_no_exec(const struct supervisor *supervisor, int reason)
{
    char name[FORMAT_QUOTED_LEN];
    const char *command = supervisor->args->argv[0];

    format_quote(command, name);
    if (reason == ENOENT && !strchr(command, '/'))
        print_message(supervisor->args, "%s: command not found", name);
    else
        print_message(supervisor->args, "%s: %s", name, strerror(reason));
    print_event(supervisor, "no_exec", "errno", reason);
}

static void on_lingering(struct supervisor *supervisor, int status)
{
    char key[FORMAT_QUOTED_LEN];

    /* The command's group may be empty, so Ctrl-C and Ctrl-Z must now reach this process. */
    supervisor->had_terminal = supervisor->terminal.given;
    terminal_take(&supervisor->terminal, status < 0);
    supervisor->terminal.wanted = 0;
    print_event(supervisor, "lingering", NULL, 0);
    print_message(supervisor->args,
                  "the command has exited; keeping the lock %s until its background processes exit",
                  quoted_key(supervisor, key));
}

/* A service that succeeds without having been asked to exit has probably made itself a daemon. */
static void on_leftovers_terminated(const struct supervisor *supervisor, int status)
{
    print_event(supervisor, "leftovers_terminated", NULL, 0);
    print_message(
        supervisor->args, "the command has exited; terminating its background processes%s",
        status == 0 && !supervisor->shutting_down ? ". A service must stay in the foreground" : "");
}

static void on_daemons(const struct supervisor *supervisor, const struct ipc_message *message)
{
    char key[FORMAT_QUOTED_LEN], names[FORMAT_QUOTED_LEN];

    print_event(supervisor, "daemons", "count", message->value);
    print_message(supervisor->args, "leaving %d %s running without the lock %s: %s",
                  (int)message->value, message->value == 1 ? "daemon" : "daemons",
                  quoted_key(supervisor, key),
                  format_escape(message->text, strlen(message->text), names));
}

static void on_ended(struct supervisor *supervisor, int status)
{
    supervisor->ended = 1;
    supervisor->status = status;
    supervisor->had_terminal |= supervisor->terminal.given;
    print_event(supervisor, "exited", status < 0 ? "signal" : "status",
                status < 0 ? -status : status);
}

static void on_message(struct supervisor *supervisor, const struct ipc_message *message)
{
    switch (message->kind) {
    case IPC_STARTED:
        on_started(supervisor, message->value);
        break;
    case IPC_NOT_STARTED:
        print_message(supervisor->args, "the command cannot be started: %s",
                      strerror(message->value));
        on_ended(supervisor, CLI_INTERNAL);
        break;
    case IPC_NO_EXEC:
        on_no_exec(supervisor, message->value);
        break;
    case IPC_STOPPED:
        on_stopped(supervisor, message->value);
        break;
    case IPC_LINGERING:
        on_lingering(supervisor, message->value);
        break;
    case IPC_LEFTOVERS_TERMINATED:
        on_leftovers_terminated(supervisor, message->value);
        break;
    case IPC_LEFTOVERS_KILLED:
        print_event(supervisor, "leftovers_killed", NULL, 0);
        print_message(supervisor->args, "killing the background processes of the command: "
                                        "they are still running after SIGTERM");
        break;
    case IPC_DAEMONS:
        on_daemons(supervisor, message);
        break;
    case IPC_REFUSED:
        report_refusal(supervisor, message->value);
        break;
    case IPC_TERMINATING:
        if (supervisor->backup.state == KILL_TIMER_RUNNING)
            supervisor->backup.state = KILL_TIMER_TERMINATING; /* ignore later renewals */
        print_event(supervisor, "terminating", "deadline_ns", message->deadline_ns);
        report_termination(supervisor, "terminating", message->deadline_ns);
        break;
    case IPC_KILLED:
        supervisor->backup.state = KILL_TIMER_IDLE; /* the watchdog acted in time */
        print_event(supervisor, "killed", "deadline_ns", message->deadline_ns);
        report_termination(supervisor, "killing", message->deadline_ns);
        break;
    case IPC_EXITED:
        on_ended(supervisor, message->value);
        break;
    default:
        break;
    }
}

/* ---- without a watchdog -------------------------------------------------- */

/* Reap the command, and return its exit status or negated signal number. */
static int command_status(const struct supervisor *supervisor)
{
    int status;

    if (supervisor->group <= 0 || waitpid(supervisor->group, &status, WNOHANG) != supervisor->group)
        return -SIGKILL;
    return WIFEXITED(status) ? WEXITSTATUS(status) : -WTERMSIG(status);
}

/* Kill the command and its descendants in place of a dead or unresponsive watchdog. */
static void take_over(struct supervisor *supervisor)
{
    int interval_ms = MIN_KILL_INTERVAL_MS;
    pid_t refused = 0;

    pthread_mutex_lock(&supervisor->mutex);
    close(supervisor->channel);
    supervisor->channel = -1;
    pthread_mutex_unlock(&supervisor->mutex);
    signals_stop_reaping(); /* The command becomes a child, and its status is needed. */
    kill(supervisor->watchdog, SIGKILL);
    waitpid(supervisor->watchdog, NULL, 0);
    for (;;) {
        pid_t pid = process_tree_kill(&supervisor->tree, supervisor->group, PROCESS_TREE_ALL);
        enum process_tree_state state = process_tree_reap(&supervisor->tree, supervisor->group);

        if (refused == 0 && pid != 0) {
            refused = pid;
            report_refusal(supervisor, pid);
        }
        if (state == PROCESS_TREE_EMPTY || state == PROCESS_TREE_UNKNOWN)
            break;
        poll(NULL, 0, interval_ms);
        interval_ms = interval_ms < MAX_KILL_INTERVAL_MS ? interval_ms * 2 : MAX_KILL_INTERVAL_MS;
    }
    supervisor->watchdog = -1;
    supervisor->watchdog_failed = 1;
    if (supervisor->group > 0)
        print_event(supervisor, "killed", "deadline_ns", supervisor->backup.deadline_ns);
    on_ended(supervisor, command_status(supervisor));
}

/* Return the time of the backup SIGKILL. The backup skips SIGTERM, after which it would ignore a
 * renewal that the watchdog may still accept. */
static int64_t backup_next_ns(const struct supervisor *supervisor)
{
    enum kill_timer_state state = supervisor->backup.state;

    return state == KILL_TIMER_RUNNING || state == KILL_TIMER_TERMINATING
               ? supervisor->backup.kill_ns
               : CLOCK_NEVER;
}

/* Take over if the watchdog has missed its SIGKILL. The deadline is read again first, because a
 * renewal event may have been dropped. */
static void replace_late_watchdog(struct supervisor *supervisor)
{
    int64_t now_ns = clock_now_ns();
    int64_t deadline_ns;

    if (now_ns < backup_next_ns(supervisor))
        return;
    deadline_ns = supervise_deadline_ns(supervisor);
    if (deadline_ns > supervisor->backup.deadline_ns)
        kill_timer_update(&supervisor->backup, deadline_ns, now_ns);
    if (now_ns < supervisor->backup.kill_ns ||
        kill_timer_due(&supervisor->backup, now_ns) != KILL_TIMER_KILL)
        return;
    report_termination(supervisor, "killing", supervisor->backup.deadline_ns);
    take_over(supervisor);
}

/* ---- the loop ------------------------------------------------------------ */

/* Report a lock that was lost before the command started, and end the main loop. */
static void cancel_start(struct supervisor *supervisor)
{
    redlock_error loss;
    size_t i = find_earliest_lock(supervisor);

    supervisor->lock_ended = 1;
    supervisor->ended = 1;
    supervisor->client->key = supervisor->args->keys[i];
    print_loss_event(supervisor, i);
    redlock_loss(supervisor->locks[i], &loss);
    print_message(supervisor->args, "the command was not started: %s", loss.message);
}

/* Send the values to the watchdog. Return 0, or -1 if a lock has ended or the watchdog has died. */
static int send_locks(const struct supervisor *supervisor)
{
    for (size_t i = 0; i < supervisor->lock_count; i++) {
        struct ipc_message message = {.kind = IPC_LOCK, .value = (int32_t)i};

        message.permit = permit_number(supervisor->args, supervisor->locks[i]);
        if (supervisor->args->fence)
            message.fence = redlock_fencing_token(supervisor->locks[i]);
        if (redlock_owner(supervisor->locks[i], message.text, sizeof message.text) < 0 ||
            ipc_send(supervisor->channel, &message) != 0)
            return -1;
    }
    return 0;
}

/* Ask the watchdog to start the command, unless the lock has been lost since it was acquired. */
static void start_command(struct supervisor *supervisor)
{
    struct ipc_message message = {.kind = IPC_START};
    int rc = send_locks(supervisor);
    int held;

    pthread_mutex_lock(&supervisor->mutex);
    message.deadline_ns = supervise_deadline_ns(supervisor);
    kill_timer_start(&supervisor->backup, message.deadline_ns);
    held = redlock_remaining_all_ms(supervisor->locks, supervisor->lock_count) > 0;
    supervisor->armed = held && rc == 0 && ipc_send(supervisor->channel, &message) == 0;
    pthread_mutex_unlock(&supervisor->mutex);
    if (!held) {
        cancel_start(supervisor);
    } else if (!supervisor->armed) {
        print_message(supervisor->args, "the watchdog process died: the command was not started");
        take_over(supervisor);
    }
}

/* Handle all pending messages, so that the watchdog is not wrongly considered late. */
static void read_watchdog(struct supervisor *supervisor)
{
    struct pollfd fd = {.fd = supervisor->channel, .events = POLLIN};
    struct ipc_message message;

    while (!supervisor->ended && poll(&fd, 1, 0) > 0) {
        if (ipc_receive(supervisor->channel, &message)) {
            handle_events(supervisor); /* report the cause before the reaction of the watchdog */
            on_message(supervisor, &message);
        } else {
            print_message(supervisor->args, "the watchdog process died: killing the command");
            take_over(supervisor);
        }
    }
}

static void wait_for_events(struct supervisor *supervisor)
{
    struct pollfd fds[2] = {{.fd = supervisor->events->read_fd, .events = POLLIN},
                            {.fd = supervisor->channel, .events = POLLIN}};

    poll(fds, 2, clock_poll_timeout(backup_next_ns(supervisor), clock_now_ns()));
    handle_events(supervisor);
    read_watchdog(supervisor);
}

void supervise(struct supervisor *supervisor)
{
    start_command(supervisor);
    while (!supervisor->ended) {
        wait_for_events(supervisor);
        if (!supervisor->ended)
            replace_late_watchdog(supervisor);
    }
    pthread_mutex_lock(&supervisor->mutex);
    supervisor->armed = 0;
    pthread_mutex_unlock(&supervisor->mutex);
}
