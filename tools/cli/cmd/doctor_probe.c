/* See trial.h. */
#include "cli/cmd/doctor_probe.h"

#include <inttypes.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "cli/exit_codes.h"
#include "cli/messages.h"
#include "common/clock.h"
#include "common/duration.h"

#define TTL_MS 10000
#define MIN_TTL_MS 20
#define REPLY_TIMEOUT_MS 600 /* slightly more than the largest default node timeout */
#define AFTER_FAILURE_MS 5   /* the library records few replies after a failure */

int trial_begin(struct trial *trial, struct session *session)
{
    trial->session = session;
    trial->signal_number = 0;
    if (notes_open(&trial->notes) != 0) {
        report_say(session->args, "out of file descriptors");
        return CLI_INTERNAL;
    }
    signals_save(&trial->signals);
    signals_catch(&trial->signals, &trial->notes);
    return CLI_CONTINUE;
}

int trial_end(struct trial *trial)
{
    signals_restore(&trial->signals);
    notes_close(&trial->notes);
    return trial->signal_number == 0 ? CLI_CONTINUE : CLI_SIGNAL_BASE + trial->signal_number;
}

void trial_sleep(struct trial *trial, int64_t ms)
{
    if (trial->signal_number != 0)
        return;
    trial->signal_number = session_sleep(&trial->notes, clock_now_ns() + clock_ms_to_ns(ms));
    if (trial->signal_number != 0)
        redlock_cancel(trial->session->cancel);
}

void trial_make_key(const struct session *session, const char *label, char key[TRIAL_KEY_LEN])
{
    const char *prefix = session->args->key;

    snprintf(key, TRIAL_KEY_LEN, "%.*s%s%s-%ld-%" PRId64, REDLOCK_MAX_KEY_LEN / 2,
             prefix ? prefix : "", prefix ? "." : "", label, (long)getpid(), clock_now_ns());
}

int trial_finish(struct trial *trial, const redlock_lock *lock,
                 redlock_node_result results[REDLOCK_MAX_NODES])
{
    const struct session *session = trial->session;
    int64_t timeout_ms = AFTER_FAILURE_MS;
    int rc;

    while ((rc = redlock_poll_result(lock, NULL)) == REDLOCK_PENDING)
        trial_sleep(trial, 1);
    if (rc == REDLOCK_OK)
        timeout_ms = session->args->node_timeout_ms > REPLY_TIMEOUT_MS
                         ? session->args->node_timeout_ms
                         : REPLY_TIMEOUT_MS;
    session_settle(session, lock, results, timeout_ms);
    return rc;
}

int trial_acquire(struct trial *trial, const char *key, redlock_lock_options *options,
                  redlock_node_result results[REDLOCK_MAX_NODES], redlock_lock **lock)
{
    int rc;

    for (trial->ttl_ms = TTL_MS;; trial->ttl_ms /= 2) {
        *lock = NULL;
        rc = redlock_start_acquire(trial->session->client, key, trial->ttl_ms, options, lock, NULL);
        if (rc == REDLOCK_OK)
            rc = trial_finish(trial, *lock, results);
        if (rc != REDLOCK_ERR_TTL_TOO_LONG || trial->ttl_ms / 2 < MIN_TTL_MS)
            return rc;
        redlock_release(*lock, NULL);
    }
}

void trial_sample(struct trial *trial)
{
    const struct cli_args *args = trial->session->args;
    char key[TRIAL_KEY_LEN], duration[DURATION_TEXT_LEN];
    redlock_node_result results[REDLOCK_MAX_NODES];
    redlock_lock_options options;
    redlock_lock *lock;
    int rc;

    trial_make_key(trial->session, "sample", key);
    session_lock_options(trial->session, &options);
    options.renew = 1;
    rc = trial_acquire(trial, key, &options, results, &lock);
    if (rc == REDLOCK_OK) {
        if (isatty(STDERR_FILENO))
            report_say(args, "sampling the nodes' clocks for %s",
                       duration_text(args->sample_ms, duration));
        trial_sleep(trial, args->sample_ms);
    } else if (trial->signal_number == 0) {
        report_say(args, "cannot acquire the lock needed for sampling clocks: %s",
                   redlock_strerror(rc));
    }
    redlock_release(lock, NULL);
}

struct release {
    struct trial *trial;
    redlock_node_result *results;
    atomic_bool done;
};

static void on_released(void *context, const redlock_lock *lock, int result)
{
    struct release *release = context;

    (void)result;
    trial_finish(release->trial, lock, release->results);
    atomic_store(&release->done, 1);
}

/* redlock_release() would return at the quorum, without the replies of the slower nodes. */
void trial_release(struct trial *trial, redlock_lock *lock,
                   redlock_node_result results[REDLOCK_MAX_NODES])
{
    struct release release = {.trial = trial, .results = results};

    if (redlock_start_release(lock, on_released, &release) != REDLOCK_OK) {
        redlock_release(lock, NULL);
        return;
    }
    while (!atomic_load(&release.done))
        trial_sleep(trial, 1);
}
