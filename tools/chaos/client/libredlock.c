/* Drives libredlock through its public API, like an application. */
#include <errno.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "chaos/client/client.h"
#include "chaos/client/mutants.h"
#include "chaos/history/history.h"
#include "common/clock.h"
#include "redlock_monitor.h"
#include "testkit/uris.h"

enum {
    CONNECT_TIMEOUT_MS = 1000,
    CLOCK_SAMPLES = 3
};

struct library_client {
    struct client base;
    redlock_client *redlock;
    size_t node_count;
    clockid_t clock; /* the library's clock, which a clock plan may skew */
    client_event_fn *on_event;
    void *context;

    pthread_mutex_t mutex; /* protects the fields below */
    bool cancelled;
    redlock_cancel_handle *waiting; /* belongs to the acquire in progress */
};

struct library_lock {
    struct client_lock base;
    redlock_lock *redlock;
    redlock_cancel_handle *cancel; /* one per lock, so that a stop does not cancel releases */
    sem_t closed;                  /* posted by the lock's last callback */
};

static const struct library_client *get_client(const struct library_lock *lock)
{
    return (const struct library_client *)lock->base.client;
}

/* Return the deadline of a lock on the history's clock, or 0 if the lock is not held. */
static int64_t get_deadline(const struct library_client *client, const redlock_lock *lock)
{
    int64_t deadline_ns = redlock_deadline_ns(lock);
    int64_t min_gap_ns = INT64_MAX, offset_ns = 0;

    if (deadline_ns == 0)
        return 0;
    /* Use the fastest sample, in case the thread is preempted between the two clocks. */
    for (int i = 0; i < CLOCK_SAMPLES; i++) {
        int64_t before_ns = history_now();
        int64_t library_ns = clock_read_ns(client->clock);
        int64_t gap_ns = history_now() - before_ns;

        if (gap_ns < min_gap_ns) {
            min_gap_ns = gap_ns;
            offset_ns = before_ns + gap_ns / 2 - library_ns;
        }
    }
    return deadline_ns + offset_ns;
}

static const char *get_result_name(int rc)
{
    switch (rc) {
    case REDLOCK_OK:
        return "ok";
    case REDLOCK_BUSY:
        return "busy";
    case REDLOCK_NO_QUORUM:
    case REDLOCK_QUARANTINED:
    case REDLOCK_ERR_AUTH:
        return "no_quorum";
    case REDLOCK_TIMED_OUT:
        return "wait_deadline";
    case REDLOCK_EXPIRED:
        return "expired";
    case REDLOCK_LOST:
        return "lost";
    case REDLOCK_CANCELLED:
        return "cancelled";
    case REDLOCK_PENDING:
        return "pending";
    case REDLOCK_ERR_MISCONFIGURED:
        return "misconfigured";
    default:
        return "error";
    }
}

/* Convert the result of a call. `nodes` is NULL if the call gives no results per node. */
static struct call_result convert_result(const struct library_lock *lock, int rc,
                                         const redlock_node_result *nodes)
{
    struct call_result result = {.rc = get_result_name(rc), .attempts = 1, .nodes = json_array()};

    if (rc <= REDLOCK_ERR_ARGUMENT)
        (void)snprintf(result.text, sizeof result.text, "%s", redlock_strerror(rc));
    for (size_t i = 0; nodes != NULL && i < get_client(lock)->node_count; i++) {
        (void)json_array_append_new(
            result.nodes, json_pack("{s:i, s:s, s:s}", "node", (int)i + 1, "vote",
                                    redlock_vote_name(nodes[i].vote), "text", nodes[i].text));
    }
    return result;
}

static int64_t count_attempts(const struct library_client *client)
{
    redlock_stats stats;

    return redlock_stats_get(client->redlock, &stats) == REDLOCK_OK ? (int64_t)stats.attempts : 0;
}

static void handle_event(void *context, redlock_lock *redlock, redlock_event event)
{
    struct library_lock *lock = context;
    const struct library_client *client = get_client(lock);
    int64_t deadline_ns = get_deadline(client, redlock);

    /* There is no deadline if the lock was released or lost before the event arrived. */
    if (event == REDLOCK_EVENT_RENEWED && deadline_ns != 0)
        client->on_event(client->context, lock->base.id, "renewed", deadline_ns);
    else if (event == REDLOCK_EVENT_SHORTENED && deadline_ns != 0)
        client->on_event(client->context, lock->base.id, "shortened", deadline_ns);
    else if (event == REDLOCK_EVENT_RENEWAL_FAILING)
        client->on_event(client->context, lock->base.id, "failing", deadline_ns);
    else if (event == REDLOCK_EVENT_LOST)
        client->on_event(client->context, lock->base.id, "lost", deadline_ns);
    else if (event == REDLOCK_EVENT_CLOSED)
        (void)sem_post(&lock->closed);
}

static void set_waiting(struct library_client *client, redlock_cancel_handle *cancel)
{
    pthread_mutex_lock(&client->mutex);
    client->waiting = cancel;
    if (cancel != NULL && client->cancelled)
        redlock_cancel(cancel);
    pthread_mutex_unlock(&client->mutex);
}

static void cancel_waits(struct client *base)
{
    struct library_client *client = (struct library_client *)base;

    pthread_mutex_lock(&client->mutex);
    client->cancelled = true;
    if (client->waiting != NULL)
        redlock_cancel(client->waiting);
    pthread_mutex_unlock(&client->mutex);
}

static void free_lock(struct library_lock *lock)
{
    (void)sem_destroy(&lock->closed);
    redlock_cancel_free(lock->cancel);
    free(lock);
}

static struct call_result acquire_lock(struct client *base, const struct lock_request *request,
                                       struct client_lock **acquired)
{
    struct library_client *client = (struct library_client *)base;
    struct library_lock *lock = calloc(1, sizeof *lock);
    redlock_error error = {0};
    redlock_node_result nodes[REDLOCK_MAX_NODES] = {0};
    redlock_lock_options options = {.node_results = nodes, .node_count = REDLOCK_MAX_NODES};
    int64_t earlier_attempts = count_attempts(client);
    char value[REDLOCK_OWNER_LEN];
    struct call_result result;
    int rc;

    if (lock == NULL || redlock_cancel_new(&lock->cancel) != REDLOCK_OK) {
        free(lock);
        return (struct call_result){.rc = "error", .text = "out of memory"};
    }
    lock->base = (struct client_lock){.client = base, .id = request->id};
    (void)sem_init(&lock->closed, 0, 0);

    options.wait_ms = request->wait_ms;
    options.renew = request->renew;
    options.fence = request->fence;
    options.on_event = handle_event;
    options.event_context = lock;
    options.cancel = lock->cancel;
    /* A single attempt is not cancelled, because the last probe would count as a failure. */
    set_waiting(client, request->wait_ms != 0 ? lock->cancel : NULL);
    rc = redlock_acquire(client->redlock, request->key, request->ttl_ms, &options, &lock->redlock,
                         &error);
    set_waiting(client, NULL);

    result = convert_result(lock, rc == REDLOCK_TIMED_OUT ? error.cause : rc, nodes);
    result.attempts = count_attempts(client) - earlier_attempts;
    if (rc != REDLOCK_OK) {
        free_lock(lock);
        return result;
    }
    lock->base.fence = redlock_fencing_token(lock->redlock);
    if (redlock_owner(lock->redlock, value, sizeof value) >= 0)
        (void)snprintf(lock->base.owner, sizeof lock->base.owner, "%.*s", CLIENT_OWNER_LENGTH,
                       value);
    *acquired = &lock->base;
    return result;
}

static struct call_result extend_lock(struct client_lock *base, int64_t ttl_ms)
{
    struct library_lock *lock = (struct library_lock *)base;
    redlock_node_result nodes[REDLOCK_MAX_NODES] = {0};
    int rc = redlock_extend(lock->redlock, ttl_ms, NULL);

    (void)redlock_node_results(lock->redlock, nodes, REDLOCK_MAX_NODES);
    return convert_result(lock, rc, nodes);
}

static struct call_result release_lock(struct client_lock *base)
{
    struct library_lock *lock = (struct library_lock *)base;
    struct call_result result = convert_result(lock, redlock_release(lock->redlock, NULL), NULL);

    /* The history must list every event of a lock before the result of its release. */
    while (sem_wait(&lock->closed) != 0 && errno == EINTR)
        continue;
    free_lock(lock);
    return result;
}

static struct lock_status get_status(struct client_lock *base)
{
    const struct library_lock *lock = (const struct library_lock *)base;
    struct lock_status status;

    status.deadline_ns = get_deadline(get_client(lock), lock->redlock);
    status.remaining_ms = redlock_remaining_ms(lock->redlock);
    status.held = redlock_is_held(lock->redlock) == 1;
    return status;
}

static json_t *get_health(struct client *base)
{
    const struct library_client *client = (const struct library_client *)base;
    redlock_node_health nodes[REDLOCK_MAX_NODES] = {0};
    size_t count = redlock_health(client->redlock, nodes, REDLOCK_MAX_NODES);
    json_t *list = json_array();

    for (size_t i = 0; i < count; i++) {
        const redlock_node_health *node = &nodes[i];
        json_int_t jump_ms = node->clock_jump_us / 1000;

        (void)json_array_append_new(list, json_pack("{s:b, s:b, s:s, s:I}", "ready",
                                                    node->state == REDLOCK_NODE_READY, "can_vote",
                                                    node->can_vote, "text", node->eligibility_text,
                                                    "clock_jump_ms", jump_ms));
    }
    return json_pack("{s:o}", "nodes", list);
}

static bool is_connected(const struct library_client *client)
{
    redlock_node_health nodes[REDLOCK_MAX_NODES] = {0};
    size_t count = redlock_health(client->redlock, nodes, REDLOCK_MAX_NODES);

    for (size_t i = 0; i < count; i++)
        if (nodes[i].state != REDLOCK_NODE_READY)
            return false;
    return true;
}

static void free_client(struct client *base)
{
    struct library_client *client = (struct library_client *)base;

    redlock_client_free(client->redlock);
    (void)pthread_mutex_destroy(&client->mutex);
    free(client);
}

static const struct client_ops library_ops = {
    .acquire = acquire_lock,
    .extend = extend_lock,
    .release = release_lock,
    .get_status = get_status,
    .free = free_client,
    .cancel = cancel_waits,
    .get_health = get_health,
};

struct client *libredlock_client_new(const struct worker_spec *spec, client_event_fn *on_event,
                                     void *context, char error[CLIENT_ERROR_SIZE])
{
    struct library_client *client = calloc(1, sizeof *client);
    int64_t deadline_ns = history_now() + clock_ms_to_ns(CONNECT_TIMEOUT_MS);
    redlock_error details = {0};
    redlock_options options = {0};

    options.max_ttl_ms = spec->max_ttl_ms;
    options.drift_ppm = spec->drift_ppm != 0 ? (int32_t)spec->drift_ppm : -1;
    options.max_clock_skew_ms = spec->ignore_clock_skew ? -1 : 0;
    options.node_timeout_ms = spec->node_timeout_ms;
    options.replicas = (uint32_t)spec->replicas;
    options.client_name = spec->worker;
    if (client == NULL || uris_new_client(spec->nodes.items, spec->nodes.count, &options,
                                          &client->redlock, &details) != REDLOCK_OK) {
        (void)snprintf(error, CLIENT_ERROR_SIZE, "%.*s", CLIENT_ERROR_SIZE - 1,
                       client == NULL ? "out of memory" : details.message);
        free(client);
        return NULL;
    }
    client->base = (struct client){.ops = &library_ops, .pid = getpid()};
    client->base.can_renew = client->base.can_extend = true;
    client->node_count = spec->nodes.count;
    client->clock =
        mutant_find(spec->mutant) == MUTANT_IGNORE_SUSPEND ? CLOCK_MONOTONIC : CLOCK_BOOTTIME;
    client->on_event = on_event;
    client->context = context;
    (void)pthread_mutex_init(&client->mutex, NULL);
    while (!is_connected(client) && history_now() < deadline_ns)
        clock_sleep_ns(2 * CLOCK_NS_PER_MS);
    return &client->base;
}
