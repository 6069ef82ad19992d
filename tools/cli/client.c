/*
 * The library's client with this program's options, and its results as exit statuses.
 *
 * The thread that waits for a lock is not the one that listens: redlock_cancel() must not be called
 * from a signal handler, and Ctrl-C must work at once while primaries are slow. So
 * redlock_acquire() runs in a thread of its own, with all signals blocked, and the main thread
 * turns a signal into a cancel. Whatever keys the attempt has left are removed by
 * redlock_client_free(), which every way out of here goes through.
 */
#include "cli/client.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/exit_codes.h"
#include "cli/messages.h"
#include "cli/node_status.h"
#include "cli/password_file.h"
#include "cli/supervisor/signals.h"
#include "common/clock.h"
#include "common/duration.h"

#define NOTICE_AFTER_NS (300 * CLOCK_NS_PER_MS)
#define NOTICE_SELDOM_NS (60000 * CLOCK_NS_PER_MS)
#define SLICE_MS INT64_C(10000) /* a wait for ever is made of these, so that it can say why */
#define FIRST_SLICE_MS INT64_C(3000)
#define AGAIN_NS (9000 * CLOCK_NS_PER_MS) /* a little less than a slice */
#define QUARANTINE_POLL_MS 100
#define QUARANTINE_MARGIN_MS 5000 /* for the sample that confirms the end of a quarantine */
#define REASON_LEN 2048

static void log_line(void *context, int level, const char *line)
{
    const struct cli_args *args = context;

    (void)level;
    report_log(args, "%s", line);
}

static int make_client(struct session *session)
{
    const struct cli_args *args = session->args;
    redlock_options options;
    const char *uris[REDLOCK_MAX_NODES];

    for (size_t i = 0; i < args->nodes.count; i++)
        uris[i] = args->nodes.uris[i];
    redlock_options_init(&options);
    options.nodes = uris;
    options.node_count = args->nodes.count;
    options.password = args->nodes.password;
    options.quorum = (uint32_t)args->quorum;
    options.drift_ppm = (uint32_t)args->drift_ppm;
    options.max_ttl_ms = args->max_ttl_ms;
    options.allow_eviction = args->allow_eviction > 0;
    options.node_timeout_ms = args->node_timeout_ms;
    options.connect_timeout_ms = args->connect_timeout_ms;
    options.replicas = (uint32_t)args->replicas;
    options.replica_timeout_ms = args->replica_timeout_ms;
    options.prefix = args->prefix;
    options.client_name = "redlock-cli";
    options.ca_file = args->ca_file;
    options.cert_file = args->cert_file;
    options.key_file = args->key_file;
    options.server_name = args->server_name;
    if (args->verbose) {
        options.log = log_line;
        options.log_level = args->verbose > 1 ? REDLOCK_LOG_DEBUG : REDLOCK_LOG_INFO;
        options.log_context = (void *)(uintptr_t)args;
    }
    return redlock_client_new(NULL, &options, &session->client, &session->error);
}

/* The library counts primaries; who wrote a file counts lines. */
static void say_place(const struct cli_args *args, const char *reason, char *place, size_t size)
{
    size_t number;

    place[0] = '\0';
    if (args->nodes_file &&
        (sscanf(reason, "node %zu", &number) == 1 ||
         sscanf(reason, "nodes %*u (%*[^)]) and %zu", &number) == 1) &&
        number >= 1 && number <= args->nodes.count)
        snprintf(place, size, "%.300s, line %zu: ", args->nodes_file,
                 args->nodes.lines[number - 1]);
}

/* What the library's reasons begin with, and its options are called here. */
static const char *const option_names[][2] = {
    {"cert_file and key_file", "--cert and --key-file"},
    {"ca_file", "--cacert"},
    {"cert_file", "--cert"},
    {"key_file", "--key-file"},
    {"server_name", "--sni"},
    {"prefix", "--prefix"},
    {"quorum", "--quorum"},
};

/* Returns the reason without the name, which is left in *name: "" if it begins with none. */
static const char *split_reason(const char *reason, const char **name)
{
    *name = "";
    for (size_t i = 0; i < sizeof option_names / sizeof option_names[0]; i++) {
        size_t length = strlen(option_names[i][0]);

        if (strncmp(reason, option_names[i][0], length) == 0 &&
            (reason[length] == ' ' || reason[length] == ':')) {
            *name = option_names[i][1];
            return reason + length;
        }
    }
    return reason;
}

/* Return CLI_CONTINUE, or report the failure and return an exit status. */
static int watch_password_file(struct session *session)
{
    if (!session->args->password_file)
        return CLI_CONTINUE;
    session->password_file = password_file_watch(session->args, session->client);
    if (session->password_file)
        return CLI_CONTINUE;
    report_always("cannot watch --password-file: %s", strerror(errno));
    return CLI_INTERNAL;
}

int session_open(struct session *session, const struct cli_args *args)
{
    const char *reason = session->error.message;
    char place[NODES_PROBLEM_LEN];
    const char *name, *rest;
    int rc, status;

    memset(session, 0, sizeof *session);
    session->args = args;
    session->error = (redlock_error)REDLOCK_ERROR_WITH_NODES(session->results, REDLOCK_MAX_NODES);
    session->key_len = args->key ? strlen(args->key) : 0;
    session->node_count = args->nodes.count;
    rc = redlock_cancel_new(&session->cancel);
    if (rc == REDLOCK_OK)
        rc = make_client(session);
    if (rc == REDLOCK_OK)
        return watch_password_file(session);
    status = session_status(session, rc);
    say_place(args, reason, place, sizeof place);
    rest = split_reason(reason, &name);
    if (status == CLI_USAGE || !args->quiet)
        report_always("%s%s%s%s%s", place, redlock_strerror(rc), reason[0] ? ": " : "", name, rest);
    return status;
}

void session_close(struct session *session)
{
    password_file_close(session->password_file);
    session->password_file = NULL;
    redlock_client_free(session->client);
    redlock_cancel_free(session->cancel);
    session->client = NULL;
    session->cancel = NULL;
}

void session_lock_options(struct session *session, redlock_lock_options *options)
{
    redlock_lock_options_init(options);
    options->wait_ms = session->args->wait_ms;
    options->cancel = session->cancel;
    options->fence = session->args->fence > 0;
}

int session_status(const struct session *session, int rc)
{
    switch (rc) {
    case REDLOCK_OK:
        return CLI_OK;
    case REDLOCK_BUSY:
        return (int)session->args->busy_status;
    case REDLOCK_NO_QUORUM:
    case REDLOCK_QUARANTINED:
        return CLI_NO_QUORUM;
    case REDLOCK_EXPIRED:
    case REDLOCK_LOST:
        return CLI_LOST;
    case REDLOCK_ERR_AUTH:
    case REDLOCK_ERR_DUPLICATE:
    case REDLOCK_ERR_NODE_LIST:
    case REDLOCK_ERR_MISCONFIGURED:
    case REDLOCK_ERR_NOT_INITIALIZED:
        return CLI_MISCONFIGURED;
    case REDLOCK_ERR_ARGUMENT:
    case REDLOCK_ERR_URI:
    case REDLOCK_ERR_QUORUM:
    case REDLOCK_ERR_TTL:
    case REDLOCK_ERR_TTL_TOO_LONG:
    case REDLOCK_ERR_KEY:
    case REDLOCK_ERR_TOKEN:
    case REDLOCK_ERR_UNSUPPORTED:
    case REDLOCK_ERR_LIMIT: /* of an option's length; nobody here has many locks */
        return CLI_USAGE;
    default:
        return CLI_INTERNAL;
    }
}

/* REDLOCK_VOTE_NONE also marks a node that was sent no request, and that will never reply. */
static int reply_is_pending(const redlock_node_result *result)
{
    return result->vote == REDLOCK_VOTE_NONE && strstr(result->text, "not asked") == NULL;
}

void session_settle(const struct session *session, const redlock_lock *lock,
                    redlock_node_result results[REDLOCK_MAX_NODES], int64_t most_ms)
{
    int64_t end_ns = clock_now_ns() + clock_ms_to_ns(most_ms);

    for (;;) {
        size_t owed = 0;

        memset(results, 0, REDLOCK_MAX_NODES * sizeof results[0]);
        redlock_node_results(lock, results, REDLOCK_MAX_NODES);
        for (size_t i = 0; i < session->node_count; i++)
            owed += (size_t)reply_is_pending(&results[i]);
        if (owed == 0 || clock_now_ns() >= end_ns)
            return;
        poll(NULL, 0, 1);
    }
}

/* ---- waiting ------------------------------------------------------------- */

struct attempt {
    struct session *session;
    const redlock_lock_options *options;
    const struct notes *notes;
    redlock_lock *lock;
    pthread_mutex_t mutex;
    redlock_node_result refusals[REDLOCK_MAX_NODES]; /* under the mutex: of the last slice */
};

/* Return the reason why an inspected key cannot be a lock, or NULL if it can. */
static const char *find_key_problem(const redlock_node_result *node)
{
    if (node->vote == REDLOCK_VOTE_ERROR && strncmp(node->text, "WRONGTYPE", 9) == 0)
        return "the key is not a string (WRONGTYPE)";
    if (node->vote == REDLOCK_VOTE_OTHER_OWNER && node->remaining_ms < 0)
        return "the key has no TTL and will never expire";
    return NULL;
}

/* Return 1 if other data at the lock key prevents a quorum, and describe it in session->results.
 * SET NX gives the same reply for such data as for a held lock. */
static int key_has_other_data(struct session *session)
{
    redlock_node_result nodes[REDLOCK_MAX_NODES];
    redlock_inspection found = {0};
    size_t quorum = members_quorum(session), usable = 0, blocked = 0;

    if (redlock_inspect(session->client, session->args->key, session->key_len, &found, nodes,
                        session->node_count, NULL) != REDLOCK_OK)
        return 0;
    for (size_t i = 0; i < session->node_count; i++) {
        const char *problem = find_key_problem(&nodes[i]);

        if (problem) {
            nodes[i].vote = REDLOCK_VOTE_ERROR;
            snprintf(nodes[i].text, sizeof nodes[i].text, "%s", problem);
            blocked++;
        } else if (nodes[i].vote == REDLOCK_VOTE_FREE ||
                   nodes[i].vote == REDLOCK_VOTE_OTHER_OWNER) {
            usable++;
        }
    }
    if (usable >= quorum || usable + blocked < quorum)
        return 0;
    memcpy(session->results, nodes, session->node_count * sizeof nodes[0]);
    return 1;
}

/* Call redlock_acquire(), and report other data at the key as a misconfiguration. */
static int acquire_lock(struct attempt *attempt, const redlock_lock_options *options)
{
    struct session *session = attempt->session;
    int rc = redlock_acquire(session->client, session->args->key, session->args->ttl_ms, options,
                             &attempt->lock, &session->error);

    if (rc == REDLOCK_TIMED_OUT) /* The exit status distinguishes a holder from an outage. */
        rc = session->error.cause;

    session->not_a_lock = (rc == REDLOCK_BUSY) && key_has_other_data(session);
    return session->not_a_lock ? REDLOCK_ERR_MISCONFIGURED : rc;
}

int session_lacks_quorum(int rc)
{
    return rc == REDLOCK_NO_QUORUM || rc == REDLOCK_QUARANTINED || rc == REDLOCK_ERR_AUTH;
}

/* Return 1 if a later attempt could succeed after this result. */
static int is_worth_waiting(const struct session *session, int rc)
{
    if (rc == REDLOCK_ERR_AUTH)
        return password_file_can_change(session->password_file);
    return rc == REDLOCK_BUSY || session_lacks_quorum(rc) || rc == REDLOCK_EXPIRED;
}

/* Only a result tells what the primaries say to a SET, such as that it is not allowed. So a wait
 * for ever ends now and then, reports, and goes on. */
static int acquire_for_ever(struct attempt *attempt)
{
    struct session *session = attempt->session;
    redlock_lock_options options = *attempt->options;
    int rc;

    options.wait_ms = FIRST_SLICE_MS;
    for (;;) {
        rc = acquire_lock(attempt, &options);
        if (!is_worth_waiting(session, rc))
            return rc;
        if (session_lacks_quorum(rc)) {
            pthread_mutex_lock(&attempt->mutex);
            memcpy(attempt->refusals, session->results, sizeof attempt->refusals);
            pthread_mutex_unlock(&attempt->mutex);
            notes_post(attempt->notes, NOTE_NO_QUORUM, rc, 0);
        }
        options.wait_ms = SLICE_MS;
    }
}

/* Wait for a limited time. Check the result of a long wait early, in case it cannot succeed. */
static int acquire_with_timeout(struct attempt *attempt)
{
    redlock_lock_options options = *attempt->options;

    if (options.wait_ms > 2 * FIRST_SLICE_MS) {
        int64_t start_ns = clock_now_ns();
        int rc;

        options.wait_ms = FIRST_SLICE_MS;
        rc = acquire_lock(attempt, &options);
        options.wait_ms = attempt->options->wait_ms - (clock_now_ns() - start_ns) / CLOCK_NS_PER_MS;
        if (options.wait_ms <= 0 || !is_worth_waiting(attempt->session, rc))
            return rc;
    }
    return acquire_lock(attempt, &options);
}

static void *attempt_main(void *context)
{
    struct attempt *attempt = context;
    int rc;

    if (attempt->options->wait_ms == REDLOCK_WAIT_FOREVER)
        rc = acquire_for_ever(attempt);
    else
        rc = acquire_with_timeout(attempt);
    notes_post_surely(attempt->notes, NOTE_ACQUIRED, rc);
    return NULL;
}

static void say_holder(const struct session *session, const redlock_inspection *found)
{
    char key[TEXT_QUOTED_LEN], left[DURATION_TEXT_LEN];

    text_quote(session->args->key, session->key_len, key);
    if (found->holder == REDLOCK_HOLDER_ONE && found->remaining_ms >= 0)
        report_say(session->args, "waiting for %s: held by %.8s... on %u of %zu, %s left", key,
                   found->owner, (unsigned)found->votes, session->node_count,
                   duration_text(found->remaining_ms, left));
    else if (found->holder == REDLOCK_HOLDER_ONE)
        report_say(session->args, "waiting for %s: held by %.8s..., no expiry", key, found->owner);
    else
        report_say(session->args, "waiting for %s: other clients are competing for it", key);
}

/* `results` is changed: an answer is no reason. */
static void say_outage(const struct session *session, redlock_node_result *results)
{
    char key[TEXT_QUOTED_LEN], summary[REASON_LEN];

    for (size_t i = 0; i < session->node_count; i++)
        if (results[i].vote == REDLOCK_VOTE_FREE || results[i].vote == REDLOCK_VOTE_OTHER_OWNER)
            results[i].vote = REDLOCK_VOTE_NONE;
    text_quote(session->args->key, session->key_len, key);
    report_summary(results, session->node_count, summary, sizeof summary);
    report_say(session->args, "waiting for %s: too few nodes %s (%s)", key,
               report_barred(results, session->node_count) > 0 ? "can vote" : "replied", summary);
}

static void say_waiting(const struct session *session, const redlock_inspection *found,
                        redlock_node_result *results)
{
    const struct cli_args *args = session->args;
    struct json json;

    if (args->json && args->command == COMMAND_RUN) {
        json_begin(&json);
        json_text(&json, "event", "waiting");
        report_json_key(&json, session);
        json_text(&json, "holder", report_holder_name(found->holder));
        json_integer(&json, "votes", found->votes);
        json_integer(&json, "remaining_ms", found->remaining_ms);
        report_json_nodes(&json, results, session->node_count);
        json_end(&json, STDERR_FILENO);
    } else if (found->holder == REDLOCK_HOLDER_UNKNOWN) {
        say_outage(session, results);
    } else if (args->verbose || isatty(STDERR_FILENO)) {
        say_holder(session, found);
    }
}

/* What the wait is for, said when it has become noticeable, and again when that is something else:
 * an outage is over, or has begun. */
struct notice {
    int64_t at_ns; /* of the next look */
    int64_t pause_ns;
    int said;          /* -1: nothing yet, 0: that it is held, 1: that too few answer */
    int64_t outage_ns; /* when that was said last */
};

/* An outage, said to everybody, since it may be in nobody's view. */
static void say_no_quorum(struct attempt *attempt, struct notice *notice)
{
    redlock_node_result results[REDLOCK_MAX_NODES];
    redlock_inspection nobody = {.holder = REDLOCK_HOLDER_UNKNOWN};

    if (attempt->session->args->quiet ||
        (notice->said == 1 && clock_now_ns() < notice->outage_ns + AGAIN_NS))
        return;
    pthread_mutex_lock(&attempt->mutex);
    memcpy(results, attempt->refusals, sizeof results);
    pthread_mutex_unlock(&attempt->mutex);
    notice->said = 1;
    notice->outage_ns = clock_now_ns();
    say_waiting(attempt->session, &nobody, results);
}

/* To a person on a terminal, or to who asked for details. An outage is said to everybody, since it
 * may be in nobody's view. */
static void look_what_for(const struct session *session, struct notice *notice)
{
    const struct cli_args *args = session->args;
    redlock_node_result nodes[REDLOCK_MAX_NODES];
    redlock_node_result results[REDLOCK_MAX_NODES];
    redlock_inspection found;

    memset(&found, 0, sizeof found);
    memset(nodes, 0, sizeof nodes);
    if (redlock_inspect(session->client, args->key, session->key_len, &found, nodes,
                        session->node_count, NULL) == REDLOCK_OK &&
        !(notice->said == 1 && found.holder == REDLOCK_HOLDER_NONE) && /* it may be read only */
        notice->said != (found.holder == REDLOCK_HOLDER_UNKNOWN)) {
        for (size_t i = 0; i < session->node_count; i++)
            results[i] = nodes[i];
        notice->said = found.holder == REDLOCK_HOLDER_UNKNOWN;
        notice->outage_ns = notice->said ? clock_now_ns() : 0;
        say_waiting(session, &found, results);
    }
    notice->pause_ns =
        notice->pause_ns < NOTICE_SELDOM_NS / 2 ? notice->pause_ns * 2 : NOTICE_SELDOM_NS;
    notice->at_ns = clock_now_ns() + notice->pause_ns;
}

static void on_waiting_signal(struct session *session, int got, int *number)
{
    if (got == SIGTSTP) {
        signals_stop(SIGTSTP, 0);
    } else if (signals_ends(got) && *number == 0) {
        *number = got;
        redlock_cancel(session->cancel);
    }
}

/* Returns the result of the attempt once it has one. */
static int listen_until_done(struct attempt *attempt, int *number)
{
    struct session *session = attempt->session;
    const struct notes *notes = attempt->notes;
    struct pollfd fd = {.fd = notes->read_fd, .events = POLLIN};
    struct notice notice = {.at_ns = CLOCK_NEVER, .pause_ns = NOTICE_AFTER_NS, .said = -1};
    struct note note;

    if (attempt->options->wait_ms != 0 && !session->args->quiet)
        notice.at_ns = clock_now_ns() + NOTICE_AFTER_NS;
    for (;;) {
        while (notes_next(notes, &note)) {
            if (note.kind == NOTE_ACQUIRED)
                return note.value;
            if (note.kind == NOTE_NO_QUORUM)
                say_no_quorum(attempt, &notice);
            if (note.kind == NOTE_SIGNAL)
                on_waiting_signal(session, note.value, number);
        }
        if (*number != 0)
            notice.at_ns = CLOCK_NEVER;
        else if (clock_now_ns() >= notice.at_ns)
            look_what_for(session, &notice);
        poll(&fd, 1, clock_poll_timeout(notice.at_ns, clock_now_ns()));
    }
}

/* 1 if the text, tokens between blanks, has one with this owner. */
static int has_owner(const char *tokens, const char *owner)
{
    size_t length = strlen(owner);

    while (tokens && *tokens) {
        size_t end = strcspn(tokens, " ");

        if (strcspn(tokens, ": ") == length && memcmp(tokens, owner, length) == 0)
            return 1;
        tokens += end + strspn(tokens + end, " ");
    }
    return 0;
}

/* 1 if an outer run, one of those whose command this is, has the very key on the same primaries:
 * the stored value is the one in its token. An environment that outlived its run matches nobody. */
static int is_held_outside(const struct session *session)
{
    const char *token = getenv("REDLOCK_TOKEN"), *outer = getenv("REDLOCK_OUTER");
    redlock_inspection found;

    if (!token && !outer)
        return 0;
    memset(&found, 0, sizeof found);
    return redlock_inspect(session->client, session->args->key, session->key_len, &found, NULL, 0,
                           NULL) == REDLOCK_OK &&
           found.holder == REDLOCK_HOLDER_ONE && found.owner[0] != '\0' &&
           (has_owner(token, found.owner) || has_owner(outer, found.owner));
}

int session_sleep(const struct notes *notes, int64_t until_ns)
{
    struct pollfd fd = {.fd = notes->read_fd, .events = POLLIN};
    struct note note;

    for (;;) {
        int64_t now_ns = clock_now_ns();

        while (notes_next(notes, &note)) {
            if (note.kind != NOTE_SIGNAL)
                continue;
            if (note.value == SIGTSTP)
                signals_stop(SIGTSTP, 0);
            else if (signals_ends(note.value))
                return note.value;
        }
        if (now_ns >= until_ns)
            return 0;
        poll(&fd, 1, clock_poll_timeout(until_ns, now_ns));
    }
}

static int acquire_in_thread(struct session *session, const redlock_lock_options *options,
                             const struct notes *notes, redlock_lock **lock, int *number)
{
    struct attempt attempt = {.session = session, .options = options, .notes = notes};
    pthread_t thread;
    sigset_t old;
    int rc;

    *number = 0;
    memset(session->results, 0, sizeof session->results);
    if (options->wait_ms == REDLOCK_WAIT_FOREVER && is_held_outside(session)) {
        session->nested = 1;
        return REDLOCK_BUSY;
    }
    rc = pthread_mutex_init(&attempt.mutex, NULL);
    if (rc != 0) {
        errno = rc;
        return REDLOCK_ERR_SYSTEM;
    }
    signals_block(&old);
    rc = pthread_create(&thread, NULL, attempt_main, &attempt);
    signals_unblock(&old);
    if (rc != 0) {
        pthread_mutex_destroy(&attempt.mutex);
        errno = rc;
        return REDLOCK_ERR_SYSTEM;
    }
    rc = listen_until_done(&attempt, number);
    pthread_join(thread, NULL);
    pthread_mutex_destroy(&attempt.mutex);
    if (rc == REDLOCK_OK)
        *lock = attempt.lock;
    return rc;
}

static void announce_quarantine(const struct session *session, int64_t wait_ms)
{
    redlock_membership settings = members_settings(session);
    char left[DURATION_TEXT_LEN], max_ttl[DURATION_TEXT_LEN];
    struct json json;

    report_say(session->args, "waiting %s for quarantined nodes; pass --wait 0 to fail instead",
               duration_text(wait_ms, left));
    if (!settings.initialized && settings.max_ttl_ms > 0)
        report_say(session->args,
                   "the nodes are not initialized for strict mode; run 'redlock init --max-ttl %s'",
                   duration_argument(settings.max_ttl_ms, max_ttl));
    if (session->args->json && !session->args->quiet) {
        json_begin(&json);
        json_text(&json, "event", "quarantined");
        report_json_key(&json, session);
        json_integer(&json, "remaining_ms", wait_ms);
        json_end(&json, STDERR_FILENO);
    }
}

/* Wait until a quorum can vote, for no longer than the current quarantine. Return 1 if a quorum can
 * vote. A terminating signal ends the wait and is stored in *number. */
static int wait_for_quarantine(const struct session *session, const struct notes *notes,
                               int *number)
{
    size_t quorum = members_quorum(session);
    struct members members;
    int64_t wait_ms, end_ns;

    members_wait(session, &members);
    wait_ms = members_wait_ms(&members, quorum);
    if (wait_ms > 0)
        announce_quarantine(session, wait_ms);
    end_ns = clock_now_ns() + clock_ms_to_ns(wait_ms + QUARANTINE_MARGIN_MS);
    while (wait_ms > 0 && *number == 0 && clock_now_ns() < end_ns) {
        *number = session_sleep(notes, clock_now_ns() + clock_ms_to_ns(QUARANTINE_POLL_MS));
        members_read(session, &members);
        wait_ms = members_wait_ms(&members, quorum);
    }
    return wait_ms == 0 && *number == 0;
}

int session_acquire(struct session *session, const redlock_lock_options *options,
                    const struct notes *notes, redlock_lock **lock, int *number)
{
    const struct cli_args *args = session->args;
    int rc = acquire_in_thread(session, options, notes, lock, number);

    /* A quarantine starts when a client first sees the restart. If `run -n` did not wait, an
     * infrequent job would fail however long ago the nodes restarted. */
    if (rc != REDLOCK_QUARANTINED || *number != 0 || args->command != COMMAND_RUN ||
        !args->nonblock)
        return rc;
    if (wait_for_quarantine(session, notes, number))
        return acquire_in_thread(session, options, notes, lock, number);
    return *number != 0 ? REDLOCK_CANCELLED : rc;
}
