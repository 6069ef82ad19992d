/*
 * The wrapper's loop.
 *
 * Three sources: notes (signals, and what the library's thread has to say of the lease), the
 * guardian, and the clock. The renewal callback tells the guardian of a new deadline directly, from
 * the library's thread, so that a wrapper whose standard error is full, or which is busy with the
 * terminal, loses no command. The main loop then says the same to people.
 *
 * The guardian decides when the command has to end. The wrapper only checks on it: if it dies, or
 * is stopped and lets the time of its KILL pass, the wrapper, to which the command then falls as a
 * child, kills it, in the second half of the same margin.
 *
 * Job control: the command's stop becomes ours, so that the shell that started us sees a stopped
 * job, and our continuation becomes the command's. Where the command had the terminal, Ctrl-Z has
 * reached nobody else: then our whole group is stopped, which may be a script's. While we are
 * stopped nothing renews. That is said, and the guardian keeps the deadline as always.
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
#include "cli/stderr.h"
#include "cli/supervisor/ipc.h"
#include "cli/supervisor/signals.h"
#include "common/clock.h"
#include "common/duration.h"

#define KILL_AGAIN_MS 4 /* between two passes over what is not dead yet, at first */
#define KILL_SELDOM_MS 128

/* ---- to the guardian ----------------------------------------------------- */

static int send_locked(const struct wrapper *wrapper, enum message_kind kind, int value,
                       int64_t deadline_ns)
{
    struct message message = {.kind = (int32_t)kind, .value = value, .deadline_ns = deadline_ns};

    return wrapper->channel < 0 ? -1 : channel_send(wrapper->channel, &message);
}

static void tell(struct wrapper *wrapper, enum message_kind kind, int value)
{
    pthread_mutex_lock(&wrapper->mutex);
    send_locked(wrapper, kind, value, 0);
    pthread_mutex_unlock(&wrapper->mutex);
}

/* What the primaries said, in the newest round. */
static void summarize(const redlock_lock *lock, char text[SUPERVISE_REASON_LEN])
{
    redlock_node_result results[REDLOCK_MAX_NODES];
    size_t count;

    memset(results, 0, sizeof results);
    count = redlock_node_results(lock, results, REDLOCK_MAX_NODES);
    report_summary(results, count < REDLOCK_MAX_NODES ? count : REDLOCK_MAX_NODES, text,
                   SUPERVISE_REASON_LEN);
}

static int64_t cap_deadline(const struct wrapper *wrapper, int64_t deadline_ns)
{
    return deadline_ns < wrapper->hold_until_ns ? deadline_ns : wrapper->hold_until_ns;
}

/* Pass an event to the main loop, and the current deadline to the watchdog. The lock may have been
 * lost since the event was queued. Called with the mutex held. */
static void forward_event(struct wrapper *wrapper, const redlock_lock *lock, enum note_kind kind)
{
    int64_t deadline_ns = cap_deadline(wrapper, redlock_deadline_ns(lock));

    /* Save the reason now, because the next round replaces the node results. */
    if (kind == NOTE_FAILING || kind == NOTE_LOST) {
        char reason[SUPERVISE_REASON_LEN] = "";

        summarize(lock, reason);
        if (reason[0])
            memcpy(wrapper->heard, reason, sizeof reason);
    } else if (kind == NOTE_RENEWED) {
        wrapper->heard[0] = '\0';
    }
    if (deadline_ns == 0 && kind != NOTE_LOST)
        return; /* LOST follows, unless the lock is being released */
    notes_post(wrapper->notes, kind, 0, deadline_ns);
    if (wrapper->armed)
        send_locked(wrapper, kind == NOTE_LOST ? MESSAGE_LOST : MESSAGE_DEADLINE, 0, deadline_ns);
}

void supervise_on_event(void *context, redlock_lock *lock, redlock_event event)
{
    struct wrapper *wrapper = context;

    pthread_mutex_lock(&wrapper->mutex);
    if (event == REDLOCK_EVENT_RENEWED)
        forward_event(wrapper, lock, NOTE_RENEWED);
    else if (event == REDLOCK_EVENT_SHORTENED)
        forward_event(wrapper, lock, NOTE_SHORTENED);
    else if (event == REDLOCK_EVENT_RENEWAL_FAILING)
        forward_event(wrapper, lock, NOTE_FAILING);
    else if (event == REDLOCK_EVENT_LOST)
        forward_event(wrapper, lock, NOTE_LOST);
    pthread_mutex_unlock(&wrapper->mutex);
}

int64_t supervise_deadline_ns(const struct wrapper *wrapper)
{
    return cap_deadline(wrapper, redlock_deadline_ns(wrapper->lock));
}

/* ---- what is said -------------------------------------------------------- */

void supervise_begin_event(const struct wrapper *wrapper, struct json *json, const char *event)
{
    int64_t dropped = output_dropped();

    json_begin(json);
    json_text(json, "event", event);
    report_json_key(json, wrapper->session);
    if (dropped > 0)
        json_integer(json, "dropped", dropped);
}

static void event_with(const struct wrapper *wrapper, const char *event, const char *name,
                       int64_t value)
{
    struct json json;

    if (!wrapper->args->json)
        return;
    supervise_begin_event(wrapper, &json, event);
    if (name)
        json_integer(&json, name, value);
    json_end(&json, STDERR_FILENO);
}

static const char *quoted_key(const struct wrapper *wrapper, char key[TEXT_QUOTED_LEN])
{
    return text_quote(wrapper->args->key, wrapper->session->key_len, key);
}

static void note_reason(struct wrapper *wrapper)
{
    pthread_mutex_lock(&wrapper->mutex);
    memcpy(wrapper->reason, wrapper->heard, sizeof wrapper->reason);
    pthread_mutex_unlock(&wrapper->mutex);
    if (!wrapper->reason[0])
        summarize(wrapper->lock, wrapper->reason);
}

/* How many primaries may still fail: told when that changes. */
static void say_margin(struct wrapper *wrapper)
{
    char key[TEXT_QUOTED_LEN];
    int margin = redlock_margin(wrapper->lock);

    if (margin == wrapper->margin || margin < 0)
        return;
    wrapper->margin = margin;
    event_with(wrapper, "margin", "margin", margin);
    report_detail(wrapper->args, "%s can tolerate %d more node failures", quoted_key(wrapper, key),
                  margin);
}

/* One line, the first time the command is made to end. */
static void say_why(struct wrapper *wrapper, int64_t deadline_ns)
{
    char key[TEXT_QUOTED_LEN];

    if (wrapper->lease_ended)
        return;
    wrapper->lease_ended = 1;
    quoted_key(wrapper, key);
    if (deadline_ns == wrapper->hold_until_ns) {
        report_say(wrapper->args, "%s reached --max-hold: terminating the command", key);
        return;
    }
    if (!wrapper->reason[0])
        note_reason(wrapper);
    report_say(wrapper->args, "the lease on %s %s (%s): terminating the command", key,
               redlock_is_held(wrapper->lock) ? "cannot be renewed" : "is lost",
               wrapper->reason[0] ? wrapper->reason : "this process was stopped, or too slow");
}

/* ---- job control --------------------------------------------------------- */

static void resume(struct wrapper *wrapper)
{
    if (wrapper->terminal.wanted && wrapper->group > 0)
        terminal_give(&wrapper->terminal, wrapper->group);
    tell(wrapper, MESSAGE_SIGNAL, SIGCONT);
}

/* Until the guardian asks it to end, if nothing is renewed. */
static int64_t command_left_ms(const struct wrapper *wrapper)
{
    int64_t left_ms = (supervise_deadline_ns(wrapper) - clock_now_ns()) / CLOCK_NS_PER_MS -
                      wrapper->args->grace_ms;

    return left_ms > 0 ? left_ms : 0;
}

static void on_stopped(struct wrapper *wrapper, int number)
{
    char key[TEXT_QUOTED_LEN], left[DURATION_TEXT_LEN];
    int whole_group = wrapper->terminal.given;

    event_with(wrapper, "stopped", "signal", number);
    if ((number == SIGTTIN || number == SIGTTOU) &&
        terminal_give(&wrapper->terminal, wrapper->group) == 0) {
        tell(wrapper, MESSAGE_SIGNAL, SIGCONT);
        return;
    }
    if (wrapper->terminal.fd < 0) /* nobody is there who could continue us: go on renewing */
        return;
    terminal_take(&wrapper->terminal, 0);
    report_say(
        wrapper->args,
        "stopped: the lease on %s is not being renewed, the command will be terminated in %s",
        quoted_key(wrapper, key), duration_text(command_left_ms(wrapper), left));
    signals_stop(number, whole_group);
    resume(wrapper);
}

/* A stopped command would not end, and its lock would be renewed for ever. */
static void on_signal(struct wrapper *wrapper, int number)
{
    if (number == SIGCONT) {
        resume(wrapper);
        return;
    }
    tell(wrapper, MESSAGE_SIGNAL, number);
    if (signals_ends(number) && number != SIGUSR1 && number != SIGUSR2)
        tell(wrapper, MESSAGE_SIGNAL, SIGCONT);
}

/* ---- notes --------------------------------------------------------------- */

static void on_note(struct wrapper *wrapper, const struct note *note)
{
    char key[TEXT_QUOTED_LEN];

    switch (note->kind) {
    case NOTE_SIGNAL:
        on_signal(wrapper, note->value);
        break;
    case NOTE_RENEWED:
        watch_update(&wrapper->backup, note->deadline_ns, clock_now_ns());
        wrapper->reason[0] = '\0';
        event_with(wrapper, "renewed", "deadline_ns", note->deadline_ns);
        report_detail(wrapper->args, "%s renewed", quoted_key(wrapper, key));
        say_margin(wrapper);
        break;
    case NOTE_SHORTENED:
        watch_update(&wrapper->backup, note->deadline_ns, clock_now_ns());
        event_with(wrapper, "shortened", "deadline_ns", note->deadline_ns);
        report_detail(wrapper->args, "the deadline of %s moved earlier; renewing now",
                      quoted_key(wrapper, key));
        break;
    case NOTE_FAILING:
        note_reason(wrapper);
        event_with(wrapper, "renewal_failing", "remaining_ms", redlock_remaining_ms(wrapper->lock));
        report_detail(wrapper->args, "%s could not be renewed, trying again (%s)",
                      quoted_key(wrapper, key), wrapper->reason);
        say_margin(wrapper);
        break;
    case NOTE_LOST:
        watch_kill_by(&wrapper->backup, clock_now_ns() + wrapper->backup.margin_ns);
        note_reason(wrapper);
        event_with(wrapper, "lost", NULL, 0);
        break;
    default:
        break;
    }
}

static void handle_notes(struct wrapper *wrapper)
{
    struct note note;

    while (notes_next(wrapper->notes, &note))
        on_note(wrapper, &note);
}

/* ---- from the guardian --------------------------------------------------- */

static void on_started(struct wrapper *wrapper, pid_t group)
{
    wrapper->group = group;
    if (wrapper->terminal.wanted)
        terminal_give(&wrapper->terminal, group);
    event_with(wrapper, "started", "pid", group);
    report_detail(wrapper->args, "the command is process %ld", (long)group);
    tell(wrapper, MESSAGE_GO, 0);
}

static void on_no_exec(const struct wrapper *wrapper, int reason)
{
    char name[TEXT_QUOTED_LEN];
    const char *command = wrapper->args->argv[0];

    text_quote(command, strlen(command), name);
    if (reason == ENOENT && !strchr(command, '/'))
        report_say(wrapper->args, "%s: command not found", name);
    else
        report_say(wrapper->args, "%s: %s", name, strerror(reason));
    event_with(wrapper, "no_exec", "errno", reason);
}

static void on_ended(struct wrapper *wrapper, int status)
{
    wrapper->ended = 1;
    wrapper->status = status;
    event_with(wrapper, "exited", status < 0 ? "signal" : "status", status < 0 ? -status : status);
}

static void on_message(struct wrapper *wrapper, const struct message *message)
{
    switch (message->kind) {
    case MESSAGE_STARTED:
        on_started(wrapper, message->value);
        break;
    case MESSAGE_NOT_STARTED:
        report_say(wrapper->args, "the command cannot be started: %s", strerror(message->value));
        on_ended(wrapper, CLI_INTERNAL);
        break;
    case MESSAGE_NO_EXEC:
        on_no_exec(wrapper, message->value);
        break;
    case MESSAGE_STOPPED:
        on_stopped(wrapper, message->value);
        break;
    case MESSAGE_TERMINATING:
        if (wrapper->backup.state == WATCH_RUNNING)
            wrapper->backup.state = WATCH_TERMINATING; /* no way back for us, too */
        event_with(wrapper, "terminating", "deadline_ns", message->deadline_ns);
        say_why(wrapper, message->deadline_ns);
        break;
    case MESSAGE_KILLED:
        wrapper->backup.state = WATCH_IDLE; /* it does its work */
        event_with(wrapper, "killed", "deadline_ns", message->deadline_ns);
        say_why(wrapper, message->deadline_ns);
        break;
    case MESSAGE_EXITED:
        on_ended(wrapper, message->value);
        break;
    default:
        break;
    }
}

/* ---- without a guardian -------------------------------------------------- */

/* How the command ended, which may have been long before it would have been killed. */
static int command_status(const struct wrapper *wrapper)
{
    int status;

    if (wrapper->group <= 0 || waitpid(wrapper->group, &status, WNOHANG) != wrapper->group)
        return -SIGKILL;
    return WIFEXITED(status) ? WEXITSTATUS(status) : -WTERMSIG(status);
}

/* The guardian is dead or does not act. What it guarded falls to us, and is killed. */
static void take_over(struct wrapper *wrapper)
{
    int pause_ms = KILL_AGAIN_MS;

    pthread_mutex_lock(&wrapper->mutex);
    close(wrapper->channel);
    wrapper->channel = -1;
    pthread_mutex_unlock(&wrapper->mutex);
    kill(wrapper->guardian, SIGKILL);
    waitpid(wrapper->guardian, NULL, 0);
    while (family_signal(&wrapper->family, wrapper->group, SIGKILL) > 0) {
        poll(NULL, 0, pause_ms);
        pause_ms = pause_ms < KILL_SELDOM_MS ? pause_ms * 2 : KILL_SELDOM_MS;
    }
    wrapper->guardian = -1;
    wrapper->guardian_failed = 1;
    if (wrapper->group > 0)
        event_with(wrapper, "killed", "deadline_ns", wrapper->backup.deadline_ns);
    on_ended(wrapper, command_status(wrapper));
}

/* The backup kills and does nothing else: asked any sooner, it would be TERMINATING on its own, and
 * deaf to a renewal that the guardian still accepts. */
static int64_t backup_next_ns(const struct wrapper *wrapper)
{
    enum watch_state state = wrapper->backup.state;

    return state == WATCH_RUNNING || state == WATCH_TERMINATING ? wrapper->backup.kill_ns
                                                                : CLOCK_NEVER;
}

/* Notes may have been dropped: before anything is done for a deadline, the lease is asked. */
static void check_guardian(struct wrapper *wrapper)
{
    int64_t now_ns = clock_now_ns();
    int64_t deadline_ns;

    if (now_ns < backup_next_ns(wrapper))
        return;
    deadline_ns = supervise_deadline_ns(wrapper);
    if (deadline_ns > wrapper->backup.deadline_ns)
        watch_update(&wrapper->backup, deadline_ns, now_ns);
    if (now_ns < wrapper->backup.kill_ns || watch_due(&wrapper->backup, now_ns) != WATCH_KILL)
        return;
    say_why(wrapper, wrapper->backup.deadline_ns);
    take_over(wrapper);
}

/* ---- the loop ------------------------------------------------------------ */

/* Report a lock that was lost before the command started, and end the main loop. */
static void cancel_start(struct wrapper *wrapper)
{
    char key[TEXT_QUOTED_LEN];

    wrapper->lease_ended = 1;
    wrapper->ended = 1;
    event_with(wrapper, "lost", NULL, 0);
    report_say(wrapper->args, "the lock %s is lost: the command was not started",
               quoted_key(wrapper, key));
}

/* Ask the watchdog to start the command, unless the lock has been lost since it was acquired. */
static void start(struct wrapper *wrapper)
{
    struct message message = {.kind = MESSAGE_START};
    int rc = redlock_export(wrapper->lock, message.token, sizeof message.token, NULL);
    int held;

    if (wrapper->args->fence)
        message.fence = redlock_fencing_token(wrapper->lock);
    pthread_mutex_lock(&wrapper->mutex);
    message.deadline_ns = supervise_deadline_ns(wrapper);
    watch_start(&wrapper->backup, message.deadline_ns);
    held = rc == REDLOCK_OK && redlock_is_held(wrapper->lock);
    wrapper->armed = held && channel_send(wrapper->channel, &message) == 0;
    pthread_mutex_unlock(&wrapper->mutex);
    if (!held) {
        cancel_start(wrapper);
    } else if (!wrapper->armed) {
        report_say(wrapper->args, "the watchdog process died: the command was not started");
        take_over(wrapper);
    }
}

/* All of it: a message that waits may say that what seems overdue was done. */
static void hear_guardian(struct wrapper *wrapper)
{
    struct pollfd fd = {.fd = wrapper->channel, .events = POLLIN};
    struct message message;

    while (!wrapper->ended && poll(&fd, 1, 0) > 0) {
        if (channel_receive(wrapper->channel, &message)) {
            handle_notes(wrapper); /* report the cause before the reaction of the watchdog */
            on_message(wrapper, &message);
        } else {
            report_say(wrapper->args, "the watchdog process died: killing the command");
            take_over(wrapper);
        }
    }
}

static void wait_for_news(struct wrapper *wrapper)
{
    struct pollfd fds[2] = {{.fd = wrapper->notes->read_fd, .events = POLLIN},
                            {.fd = wrapper->channel, .events = POLLIN}};

    poll(fds, 2, clock_poll_timeout(backup_next_ns(wrapper), clock_now_ns()));
    handle_notes(wrapper);
    hear_guardian(wrapper);
}

void supervise(struct wrapper *wrapper)
{
    start(wrapper);
    while (!wrapper->ended) {
        wait_for_news(wrapper);
        if (!wrapper->ended)
            check_guardian(wrapper);
    }
}
