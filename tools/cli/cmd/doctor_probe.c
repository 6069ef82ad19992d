/* The probes use the asynchronous API, which also exposes the replies that follow the quorum. */
#include "cli/cmd/doctor_probe.h"

#include <inttypes.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "cli/exit_codes.h"
#include "cli/print.h"
#include "common/clock.h"
#include "common/duration.h"

#define AFTER_FAILURE_MS 5 /* the library records few replies after a failure */

int probe_begin(struct probe *probe, struct client *client)
{
    probe->client = client;
    probe->signal_number = 0;
    snprintf(probe->key_prefix, sizeof probe->key_prefix, "redlock-doctor-");
    if (self_pipe_open(&probe->events) != 0) {
        print_message(client->args, "out of file descriptors");
        return CLI_INTERNAL;
    }
    signals_save(&probe->signals);
    signals_catch(&probe->signals, &probe->events);
    return CLI_CONTINUE;
}

int probe_end(struct probe *probe)
{
    signals_restore(&probe->signals);
    self_pipe_close(&probe->events);
    return probe->signal_number == 0 ? CLI_CONTINUE : CLI_SIGNAL_BASE + probe->signal_number;
}

void probe_sleep(struct probe *probe, int64_t ms)
{
    if (probe->signal_number != 0)
        return;
    probe->signal_number = client_sleep(&probe->events, clock_now_ns() + clock_ms_to_ns(ms));
    if (probe->signal_number != 0)
        redlock_cancel(probe->client->cancel);
}

void probe_make_key(const struct probe *probe, char key[PROBE_KEY_LEN])
{
    snprintf(key, PROBE_KEY_LEN, "%s%ld-%" PRId64, probe->key_prefix, (long)getpid(),
             clock_now_ns());
}

int probe_finish(struct probe *probe, const redlock_lock *lock,
                 redlock_node_result results[REDLOCK_MAX_NODES])
{
    const struct client *client = probe->client;
    int64_t timeout_ms = AFTER_FAILURE_MS;
    int rc;

    while ((rc = redlock_poll_result(lock, NULL)) == REDLOCK_PENDING)
        probe_sleep(probe, 1);
    if (rc == REDLOCK_OK)
        timeout_ms = client_reply_timeout_ms(client);
    client_await_replies(client, lock, results, timeout_ms);
    return rc;
}

int probe_acquire(struct probe *probe, const char *key, redlock_lock_options *options,
                  redlock_node_result results[REDLOCK_MAX_NODES], redlock_lock **lock)
{
    int rc = redlock_start_acquire(probe->client->handle, key, PROBE_TTL_MS, options, lock, NULL);

    return rc == REDLOCK_OK ? probe_finish(probe, *lock, results) : rc;
}

bool probe_sample(struct probe *probe)
{
    const struct cli_args *args = probe->client->args;
    char key[PROBE_KEY_LEN], duration[DURATION_TEXT_LEN];
    redlock_node_result results[REDLOCK_MAX_NODES];
    redlock_lock_options options;
    redlock_lock *lock;
    int rc;

    probe_make_key(probe, key);
    client_lock_options(probe->client, &options);
    options.renew = 1;
    options.fence = 0;
    rc = probe_acquire(probe, key, &options, results, &lock);
    if (rc == REDLOCK_OK) {
        if (isatty(STDERR_FILENO))
            print_message(args, "sampling the nodes' clocks for %s",
                          duration_text(args->sample_ms, duration));
        probe_sleep(probe, args->sample_ms);
    } else if (probe->signal_number == 0) {
        print_message(args, "cannot acquire the lock needed for sampling clocks: %s",
                      redlock_strerror(rc));
    }
    redlock_release(lock, NULL);
    return rc == REDLOCK_OK;
}

struct release {
    struct probe *probe;
    redlock_node_result *results;
    atomic_bool done;
};

static void on_released(void *context, const redlock_lock *lock, int result)
{
    struct release *release = context;

    (void)result;
    probe_finish(release->probe, lock, release->results);
    atomic_store(&release->done, 1);
}

/* redlock_release() would return at the quorum, without the replies of the slower nodes. */
void probe_release(struct probe *probe, redlock_lock *lock,
                   redlock_node_result results[REDLOCK_MAX_NODES])
{
    struct release release = {.probe = probe, .results = results};

    if (redlock_start_release(lock, on_released, &release) != REDLOCK_OK) {
        redlock_release(lock, NULL);
        return;
    }
    while (!atomic_load(&release.done))
        probe_sleep(probe, 1);
}
