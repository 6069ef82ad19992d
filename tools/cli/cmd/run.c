/*
 * The run command: hold a lock while a command runs.
 *
 *     supervisor (this process)   renews the lock, forwards signals and manages the terminal
 *       `- watchdog               starts the command and enforces the deadline
 *            `- command           runs in its own process group
 *
 * The watchdog is forked first, before any threads or sockets exist. It also enforces --max-hold,
 * so the lock stays held until the last process has exited.
 */
#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cli/cmd/commands.h"
#include "cli/exit_codes.h"
#include "cli/messages.h"
#include "cli/permits.h"
#include "cli/print.h"
#include "cli/supervisor/signals.h"
#include "cli/supervisor/supervise.h"
#include "cli/supervisor/watchdog.h"
#include "cli/wait.h"
#include "common/clock.h"
#include "common/duration.h"

/* Fork the watchdog and start catching signals. Return CLI_CONTINUE or an exit status. */
static int start_watchdog(struct supervisor *supervisor, const struct cli_args *args,
                          struct signals *signals, struct self_pipe *events)
{
    int64_t margin_ns = clock_ms_to_ns(kill_timer_margin_ms(args_first_deadline_ms(args)));
    int64_t grace_ns = clock_ms_to_ns(args->grace_ms);
    struct watchdog_config config = {
        .args = args, .grace_ns = grace_ns, .margin_ns = margin_ns, .signals = signals};
    sigset_t old;

    supervisor->args = args;
    supervisor->events = events;
    supervisor->signals = signals;
    supervisor->hold_until_ns = CLOCK_NEVER;
    kill_timer_init(&supervisor->backup, grace_ns + margin_ns / 2, margin_ns / 2);
    process_tree_adopt(&supervisor->tree); /* to reach the command if the watchdog dies */
    terminal_open(&supervisor->terminal);
    signals_save(signals);
    signals_block(&old);
    supervisor->watchdog = watchdog_start(&config, &supervisor->channel);
    if (supervisor->watchdog > 0 && self_pipe_open(events) == 0)
        signals_catch(signals, events);
    else
        supervisor->watchdog_failed = 1;
    signals_unblock(&old);
    if (supervisor->watchdog_failed || pthread_mutex_init(&supervisor->mutex, NULL) != 0) {
        print_message(args, "cannot start the watchdog: %s", strerror(errno));
        return CLI_INTERNAL;
    }
    signals_start_reaping(supervisor->watchdog);
    return CLI_CONTINUE;
}

static void report_acquired(struct supervisor *supervisor, size_t i)
{
    struct client *client = supervisor->client;
    char key[FORMAT_QUOTED_LEN], left[DURATION_TEXT_LEN];
    json_t *json;

    client->key = client->args->keys[i];
    redlock_node_results(supervisor->locks[i], client->results, REDLOCK_MAX_NODES);
    supervisor->spare_nodes[i] = redlock_spare_nodes(supervisor->locks[i]);
    if (supervisor->args->json) {
        json = supervise_new_event(supervisor, "acquired");
        format_set(&json, "deadline_ns", json_integer(supervise_deadline_ns(supervisor)));
        format_set_text(&json, "clock", clock_name());
        format_set(&json, "validity_ms", json_integer(redlock_remaining_ms(supervisor->locks[i])));
        format_set(&json, "ttl_ms", json_integer(supervisor->args->ttl_ms));
        format_set(&json, "wait_ms", json_integer(supervisor->wait_ms));
        if (supervisor->args->fence)
            format_set(&json, "fence", json_integer(redlock_fencing_token(supervisor->locks[i])));
        if (supervisor->args->limit > 0)
            format_set(&json, "permit",
                       json_integer(permit_number(supervisor->args, supervisor->locks[i])));
        format_set(&json, "spare_nodes", json_integer(supervisor->spare_nodes[i]));
        message_add_nodes(&json, client->results, client->node_count);
        format_print_json(json, STDERR_FILENO);
    }
    print_verbose(supervisor->args, "%s acquired, valid for %s",
                  format_quote(supervisor->client->key, key),
                  duration_text(redlock_remaining_ms(supervisor->locks[i]), left));
    message_votes(client);
}

static int report_failure(struct supervisor *supervisor, int rc)
{
    struct client *client = supervisor->client;
    int status = exit_status_for(client->args, rc);
    json_t *json;

    if (!supervisor->args->json) {
        message_failure(client, rc);
        return status;
    }
    json = supervise_new_event(supervisor, "failed");
    message_add_result(&json, client, rc, status);
    format_set(&json, "wait_ms", json_integer(supervisor->wait_ms));
    message_add_nodes(&json, client->results, client->node_count);
    format_print_json(json, STDERR_FILENO);
    return status;
}

/* Return true if the node lacks a command or denies it, which no retry will change. */
static bool rejects_command(const redlock_node_result *node)
{
    return client_is_denial(node->refusal) || node->refusal == REDLOCK_REFUSAL_UNKNOWN_COMMAND;
}

/* Return a sentence to append to a refused renewal, or "" if no command is missing. */
static const char *find_renewal_remedy(const struct client *client)
{
    for (size_t i = 0; i < client->node_count; i++)
        if (client->results[i].refusal == REDLOCK_REFUSAL_UNKNOWN_COMMAND)
            return ". Renewal needs scripts, or SET IFEQ (Redis 8.4, Valkey 8.1)";
    return "";
}

/* Wait for the extend of lock i, whose start returned `rc`. Return REDLOCK_OK if the command may
 * start, or else the library's result. */
static int await_renewal(const struct supervisor *supervisor, size_t i, int rc)
{
    struct client *client = supervisor->client;

    if (rc != REDLOCK_OK) /* Repeat the call for the details of its failure. */
        rc = redlock_extend(supervisor->locks[i], 0, &client->error);
    else
        while ((rc = redlock_poll_result(supervisor->locks[i], &client->error)) == REDLOCK_PENDING)
            clock_sleep_ns(CLIENT_REPLY_POLL_NS);
    redlock_node_results(supervisor->locks[i], client->results, REDLOCK_MAX_NODES);
    if (redlock_remaining_ms(supervisor->locks[i]) <= supervisor->args->grace_ms)
        return rc == REDLOCK_OK ? REDLOCK_EXPIRED : rc;
    if (rc == REDLOCK_OK ||
        message_count_votes(client->results, client->node_count, REDLOCK_VOTE_ERROR) == 0)
        return REDLOCK_OK; /* Renewal retries after a timeout. */
    print_message(client->args,
                  "the command was not started, because the nodes refuse to renew the lock%s",
                  find_renewal_remedy(client));
    return rc;
}

/* Extend all locks in parallel, so that the command does not start under a lock that the nodes
 * refuse to renew or that a slow acquire left without its grace period. */
static int test_renewals(const struct supervisor *supervisor)
{
    int started[MAX_KEYS], rc = REDLOCK_OK;

    for (size_t i = 0; i < supervisor->lock_count; i++)
        started[i] = redlock_start_extend(supervisor->locks[i], 0, NULL);
    for (size_t i = 0; i < supervisor->lock_count && rc == REDLOCK_OK; i++) {
        supervisor->client->key = supervisor->args->keys[i];
        rc = await_renewal(supervisor, i, started[i]);
    }
    return rc;
}

/* Return CLI_CONTINUE with the lock held, or an exit status. */
static int acquire_locks(struct supervisor *supervisor)
{
    struct client *client = supervisor->client;
    redlock_lock_options options;
    int64_t start_ns = clock_now_ns();
    int signal_number, rc;

    client_lock_options(client, &options);
    options.renew = 1;
    options.on_event = supervise_on_event;
    options.event_context = supervisor;
    rc = wait_for_locks(client, &options, supervisor->events, supervisor->locks, &signal_number);
    supervisor->acquired_ns = clock_now_ns();
    supervisor->wait_ms = (supervisor->acquired_ns - start_ns) / CLOCK_NS_PER_MS;
    if (rc == REDLOCK_OK)
        supervisor->lock_count = client->args->key_count;
    else /* Some of several keys may have been acquired. */
        client_await_releases(client, 0, clock_now_ns());
    if (signal_number != 0)
        return CLI_SIGNAL_BASE + signal_number;
    if (client->args->max_hold_ms > 0)
        supervisor->hold_until_ns =
            supervisor->acquired_ns + clock_ms_to_ns(client->args->max_hold_ms);
    client_await_grants(client, supervisor->locks, supervisor->lock_count,
                        client->args->ttl_ms / 20);
    if (rc == REDLOCK_OK)
        rc = test_renewals(supervisor);
    if (rc != REDLOCK_OK)
        return report_failure(supervisor, rc);
    message_unsuitable_nodes(client);
    for (size_t i = 0; i < supervisor->lock_count; i++)
        report_acquired(supervisor, i);
    return CLI_CONTINUE;
}

/* Warn of a release that no quorum has confirmed. If its retries found the key gone, a request
 * whose reply was lost may have deleted it, so that proves no loss. */
static void report_not_released(const struct supervisor *supervisor, const char *key)
{
    const struct client *client = supervisor->client;
    char reason[SUPERVISE_REASON_LEN], ttl[DURATION_TEXT_LEN];
    size_t gone =
        message_count_votes(client->results, client->node_count, REDLOCK_VOTE_FREE) +
        message_count_votes(client->results, client->node_count, REDLOCK_VOTE_OTHER_OWNER);

    if (client->node_count - gone < client->quorum) {
        print_message(supervisor->args,
                      "the lock %s was gone after an outage during its release; if it was lost "
                      "earlier, the command may have overlapped with another owner",
                      key);
        return;
    }
    message_summarize_nodes(client->results, client->node_count, reason, sizeof reason);
    print_message(supervisor->args,
                  "%s could not be released, and may stay held for its TTL, %s (%s)", key,
                  duration_text(supervisor->args->ttl_ms, ttl), reason);
}

/* Report the release of lock i. A loss that it discovers means that the command may have run
 * unprotected. */
static void report_release(struct supervisor *supervisor, size_t i, int rc)
{
    char key[FORMAT_QUOTED_LEN];
    int64_t hold_ms = (clock_now_ns() - supervisor->acquired_ns) / CLOCK_NS_PER_MS;
    json_t *json;

    supervisor->client->key = supervisor->args->keys[i];
    if (supervisor->args->json) {
        json = supervise_new_event(supervisor, "released");
        format_set_text(&json, "result", message_result_name(rc));
        format_set(&json, "wait_ms", json_integer(supervisor->wait_ms));
        format_set(&json, "hold_ms", json_integer(hold_ms));
        message_add_nodes(&json, supervisor->client->results, supervisor->client->node_count);
        format_print_json(json, STDERR_FILENO);
    }
    format_quote(supervisor->client->key, key);
    if ((rc == REDLOCK_LOST || rc == REDLOCK_EXPIRED) && supervisor->ended &&
        !supervisor->lock_ended) {
        supervisor->lock_ended = 1;
        print_message(
            supervisor->args,
            "the lock %s was lost before it was released; the command may have overlapped "
            "with another owner",
            key);
    } else if (client_lacks_quorum(rc) && !supervisor->lock_ended) {
        report_not_released(supervisor, key);
    }
    if (rc == REDLOCK_OK)
        print_verbose(supervisor->args, "%s released", key);
    else
        print_verbose(supervisor->args, "the release of %s failed: %s", key, redlock_strerror(rc));
    message_votes(supervisor->client);
}

struct release {
    struct supervisor *supervisor;
    size_t index;
    int64_t start_ns;
    bool done; /* guarded by the supervisor's mutex */
    pthread_cond_t *changed;
};

/* Wait for the retries of a release that has missed its quorum. Update client->results, and
 * return true if a quorum has now released the lock. */
static bool await_late_release(struct client *client, const redlock_lock *lock, int64_t start_ns)
{
    uint32_t refusing = 0;

    for (size_t i = 0; i < client->node_count; i++) {
        const redlock_node_result *node = &client->results[i];

        if (node->vote == REDLOCK_VOTE_OTHER_OWNER || rejects_command(node) ||
            node->refusal == REDLOCK_REFUSAL_WRONG_TYPE)
            refusing |= UINT32_C(1) << i;
    }
    client_await_releases(client, refusing, start_ns);
    redlock_node_results(lock, client->results, REDLOCK_MAX_NODES);
    return message_count_votes(client->results, client->node_count, REDLOCK_VOTE_OURS) >=
           client->quorum;
}

static void on_released(void *context, const redlock_lock *lock, int result)
{
    struct release *release = context;
    struct supervisor *supervisor = release->supervisor;
    /* An outage that has ended the lock is not brief, and the keys are about to expire. */
    bool is_expiring = supervisor->lock_ended && supervisor->reasons[release->index][0] != '\0';

    redlock_node_results(lock, supervisor->client->results, REDLOCK_MAX_NODES);
    if (client_lacks_quorum(result) && !is_expiring &&
        await_late_release(supervisor->client, lock, release->start_ns))
        result = REDLOCK_OK;
    report_release(supervisor, release->index, result);
    pthread_mutex_lock(&supervisor->mutex);
    release->done = true;
    pthread_cond_signal(release->changed);
    pthread_mutex_unlock(&supervisor->mutex);
}

/* Release all locks in parallel. The callback thread reports them while this thread waits. */
static void release_locks(struct supervisor *supervisor)
{
    static pthread_cond_t changed = PTHREAD_COND_INITIALIZER;
    struct release releases[MAX_KEYS];
    size_t count = supervisor->lock_count;

    for (size_t i = 0; i < count; i++) {
        releases[i] = (struct release){
            .supervisor = supervisor, .index = i, .start_ns = clock_now_ns(), .changed = &changed};
        if (redlock_start_release(supervisor->locks[i], on_released, &releases[i]) != REDLOCK_OK)
            releases[i].done = true;
    }
    for (size_t i = 0; i < count; i++) {
        pthread_mutex_lock(&supervisor->mutex);
        while (!releases[i].done)
            pthread_cond_wait(&changed, &supervisor->mutex);
        pthread_mutex_unlock(&supervisor->mutex);
    }
}

static int choose_exit_status(const struct supervisor *supervisor)
{
    if (supervisor->lock_ended)
        return CLI_LOST;
    if (supervisor->watchdog_failed)
        return CLI_INTERNAL;
    return supervisor->status < 0 ? CLI_SIGNAL_BASE - supervisor->status : supervisor->status;
}

/* Return SIGINT or SIGQUIT if it ended a command in the terminal's foreground, otherwise 0. The
 * calling script missed that signal and must receive it too. */
static int get_terminal_signal(const struct supervisor *supervisor)
{
    int signal_number = -supervisor->status;

    if (!supervisor->ended || supervisor->lock_ended || supervisor->watchdog_failed ||
        !supervisor->had_terminal || (signal_number != SIGINT && signal_number != SIGQUIT))
        return 0;
    return signals_ignored(supervisor->signals, signal_number) ? 0 : signal_number;
}

static void clean_up(struct supervisor *supervisor)
{
    terminal_take(&supervisor->terminal, supervisor->status < 0);
    release_locks(supervisor);
    if (supervisor->watchdog > 0) {
        kill(supervisor->watchdog, SIGKILL);
        waitpid(supervisor->watchdog, NULL, 0);
    }
    terminal_close(&supervisor->terminal);
}

int command_run(const struct cli_args *args)
{
    struct client client;
    struct signals signals;
    struct self_pipe events = {-1, -1};
    struct supervisor supervisor;
    int status, signal_number;

    memset(&client, 0, sizeof client);
    memset(&supervisor, 0, sizeof supervisor);
    supervisor.client = &client;
    status = start_watchdog(&supervisor, args, &signals, &events);
    if (status == CLI_CONTINUE)
        status = client_open(&client, args);
    if (status == CLI_CONTINUE)
        status = acquire_locks(&supervisor);
    if (status == CLI_CONTINUE)
        supervise(&supervisor);
    signal_number = get_terminal_signal(&supervisor);
    clean_up(&supervisor);
    if (status == CLI_CONTINUE)
        status = choose_exit_status(&supervisor);
    client_close(&client);
    self_pipe_close(&events);
    if (signal_number != 0)
        signals_die(signal_number);
    return status;
}
