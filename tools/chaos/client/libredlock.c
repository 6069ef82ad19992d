/* Our own client; see locker.h. By the public header alone, as a user's program would do it. */
#include <errno.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "chaos/client/client.h"
#include "chaos/history/history.h"
#include "redlock.h"
#include "redlock_admin.h"

struct own {
    struct client base;
    const struct worker_spec *spec;
    redlock_client *client;
    client_event_fn *told;
    void *context;
    clockid_t clock; /* of the library */
    pthread_mutex_t mutex;
    bool cancelled;
    redlock_cancel_handle *waiting; /* of the acquire that runs */
};

struct own_hold {
    struct hold base;
    redlock_lock *lock;
    redlock_cancel_handle *cancel; /* of the acquire alone: a release is not to be cancelled */
    redlock_node_result results[SPEC_NODES];
    sem_t closed; /* posted by the lock's last callback */
};

static struct own *own_of(const struct hold *hold)
{
    return (struct own *)hold->client;
}

static redlock_lock *lock_of(const struct hold *hold)
{
    return ((const struct own_hold *)hold)->lock;
}

/* ---- the library's clock ------------------------------------------------- */

/* Through libc: a clock plan may bend it. */
static int64_t library_now(clockid_t clock)
{
    struct timespec now = {0};

    (void)clock_gettime(clock, &now);
    return now.tv_sec * INT64_C(1000000000) + now.tv_nsec;
}

/* A time of the library's clock on that of the history. Both are read adjacent; of three tries the
 * closest counts, so that being interrupted in between moves nothing. */
static int64_t history_time(const struct own *own, int64_t library_ns)
{
    int64_t closest = INT64_MAX, offset_ns = 0;

    if (library_ns == 0)
        return 0;
    for (int i = 0; i < 3; i++) {
        int64_t before = history_now(), library = library_now(own->clock), after = history_now();
        if (after - before < closest) {
            closest = after - before;
            offset_ns = before + closest / 2 - library;
        }
    }
    return library_ns + offset_ns;
}

/* ---- results -------------------------------------------------------------- */

static const char *rc_name(int rc)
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
    case REDLOCK_ERR_NOT_INITIALIZED:
        return "misconfigured";
    default:
        return "error";
    }
}

static json_t *node_record(size_t i, const redlock_node_result *result)
{
    json_t *node =
        json_pack("{s:i, s:s}", "node", (int)i + 1, "vote", redlock_vote_name(result->vote));

    if (node != NULL && result->elapsed_us >= 0)
        (void)json_object_set_new(node, "us", json_integer(result->elapsed_us));
    if (node != NULL && result->text[0] != '\0')
        (void)json_object_set_new(node, "text", json_string(result->text));
    return node;
}

static json_t *node_records(const redlock_node_result *results, size_t count)
{
    json_t *nodes = json_array();

    for (size_t i = 0; i < count; i++)
        (void)json_array_append_new(nodes, node_record(i, &results[i]));
    return nodes;
}

static uint64_t attempts_of(const struct own *own)
{
    redlock_stats stats = {.size = sizeof stats};

    return redlock_stats_get(own->client, &stats) == 0 ? stats.attempts : 0;
}

static struct outcome outcome_of(const struct own *own, int rc, const redlock_node_result *results)
{
    struct outcome outcome = {.rc = rc_name(rc), .attempts = 1};

    if (!redlock_is_outcome(rc))
        (void)snprintf(outcome.text, sizeof outcome.text, "%s", redlock_strerror(rc));
    outcome.nodes = node_records(results, own->spec->node_count);
    return outcome;
}

static void add_hold(const struct hold *hold, struct outcome *outcome)
{
    redlock_lock *lock = lock_of(hold);

    (void)snprintf(outcome->owner, sizeof outcome->owner, "%s", hold->owner);
    outcome->fence = hold->fence;
    outcome->validity_ms = redlock_remaining_ms(lock);
    outcome->deadline_ns = history_time(own_of(hold), redlock_deadline_ns(lock));
}

/* ---- locks ---------------------------------------------------------------- */

static void on_event(void *context, redlock_lock *lock, redlock_event event)
{
    struct own_hold *hold = context;
    int64_t deadline_ns = redlock_deadline_ns(lock);
    const struct own *own = own_of(&hold->base);
    const char *name = event == REDLOCK_EVENT_RENEWED           ? "renewed"
                       : event == REDLOCK_EVENT_RENEWAL_FAILING ? "failing"
                       : event == REDLOCK_EVENT_LOST            ? "lost"
                                                                : NULL;

    if (event == REDLOCK_EVENT_RENEWED && deadline_ns == 0)
        return; /* The lock was released or lost before this event was delivered. */
    if (event == REDLOCK_EVENT_CLOSED)
        (void)sem_post(&hold->closed);
    else if (name != NULL)
        own->told(own->context, hold->base.number, name, history_time(own, deadline_ns));
}

static void learn(struct own_hold *hold, redlock_lock *lock)
{
    char owner[REDLOCK_OWNER_LEN];
    int64_t fence = redlock_fencing_token(lock);

    hold->lock = lock;
    hold->base.fence = fence > 0 ? fence : 0;
    if (redlock_owner(lock, owner, sizeof owner) == 0) {
        memcpy(hold->base.owner, owner, LOCKER_OWNER_LEN);
        hold->base.owner[LOCKER_OWNER_LEN] = '\0';
    }
}

static void set_waiting(struct own *own, redlock_cancel_handle *cancel)
{
    pthread_mutex_lock(&own->mutex);
    own->waiting = cancel;
    if (cancel != NULL && own->cancelled)
        redlock_cancel(cancel);
    pthread_mutex_unlock(&own->mutex);
}

static void own_cancel(struct client *client)
{
    struct own *own = (struct own *)client;

    pthread_mutex_lock(&own->mutex);
    own->cancelled = true;
    if (own->waiting != NULL)
        redlock_cancel(own->waiting);
    pthread_mutex_unlock(&own->mutex);
}

static void free_hold(struct own_hold *hold)
{
    (void)sem_destroy(&hold->closed);
    redlock_cancel_free(hold->cancel);
    free(hold);
}

static struct own_hold *new_hold(struct own *own, const struct wish *wish)
{
    struct own_hold *hold = calloc(1, sizeof *hold);

    if (hold == NULL || redlock_cancel_new(&hold->cancel) != 0) {
        free(hold);
        return NULL;
    }
    (void)sem_init(&hold->closed, 0, 0);
    hold->base = (struct hold){.client = &own->base, .number = wish->number};
    return hold;
}

static int acquire(struct own *own, const struct wish *wish, struct own_hold *made,
                   redlock_lock **lock)
{
    redlock_error error = REDLOCK_ERROR_WITH_NODES(made->results, SPEC_NODES);
    redlock_lock_options options;
    int rc;

    redlock_lock_options_init(&options);
    options.wait_ms = wish->wait_ms;
    options.renew = wish->renew;
    options.fence = wish->fence;
    options.on_event = on_event;
    options.event_context = made;
    options.cancel = made->cancel;
    set_waiting(own, made->cancel);
    rc = redlock_acquire(own->client, wish->name, wish->ttl_ms, &options, lock, &error);
    set_waiting(own, NULL);
    return rc == REDLOCK_TIMED_OUT ? error.cause : rc;
}

static void own_acquire(struct client *client, const struct wish *wish, struct outcome *outcome,
                        struct hold **hold)
{
    struct own *own = (struct own *)client;
    struct own_hold *made = new_hold(own, wish);
    uint64_t attempts = attempts_of(own);
    redlock_lock *lock = NULL;
    int rc;

    if (made == NULL) {
        *outcome = (struct outcome){.rc = "error", .text = "out of memory"};
        return;
    }
    rc = acquire(own, wish, made, &lock);
    *outcome = outcome_of(own, rc, made->results);
    outcome->attempts = (int64_t)(attempts_of(own) - attempts);
    if (rc != 0) {
        free_hold(made);
        return;
    }
    learn(made, lock);
    add_hold(&made->base, outcome);
    *hold = &made->base;
}

static void own_extend(struct hold *hold, int64_t ttl_ms, struct outcome *outcome)
{
    redlock_error error = REDLOCK_ERROR_WITH_NODES(((struct own_hold *)hold)->results, SPEC_NODES);
    int rc = redlock_extend(lock_of(hold), ttl_ms, &error);

    *outcome = outcome_of(own_of(hold), rc, ((struct own_hold *)hold)->results);
    add_hold(hold, outcome);
}

static void own_release(struct hold *hold, struct outcome *outcome)
{
    redlock_error error = REDLOCK_ERROR_WITH_NODES(((struct own_hold *)hold)->results, SPEC_NODES);
    int rc = redlock_release(lock_of(hold), &error);

    /* The history must list every event of a lock before the result of its release. */
    while (sem_wait(&((struct own_hold *)hold)->closed) != 0 && errno == EINTR)
        continue;
    *outcome = outcome_of(own_of(hold), rc, ((struct own_hold *)hold)->results);
    memcpy(outcome->owner, hold->owner, sizeof outcome->owner);
    outcome->fence = hold->fence;
    free_hold((struct own_hold *)hold);
}

static bool own_held(const struct hold *hold)
{
    return redlock_is_held(lock_of(hold)) == 1;
}

static int64_t own_remaining_ms(const struct hold *hold)
{
    return redlock_remaining_ms(lock_of(hold));
}

static int64_t own_deadline_ns(const struct hold *hold)
{
    return history_time(own_of(hold), redlock_deadline_ns(lock_of(hold)));
}

static int own_margin(const struct hold *hold)
{
    return redlock_margin(lock_of(hold));
}

/* ---- what it tells about itself ------------------------------------------- */

static const char *standing_name(redlock_eligibility standing)
{
    static const char *const names[] = {"unknown",    "can_vote", "guard", "stepped", "retired",
                                        "unreadable", "replica",  "twin",  "misfit",  "evicting"};

    return (size_t)standing < sizeof names / sizeof names[0] ? names[standing] : "?";
}

static json_t *own_health(struct client *client)
{
    const struct own *own = (const struct own *)client;
    size_t count = own->spec->node_count;
    redlock_node_health *nodes = calloc(count, sizeof *nodes);
    json_t *list = json_array();

    if (nodes != NULL)
        (void)redlock_health(own->client, nodes, count);
    for (size_t i = 0; nodes != NULL && i < count; i++)
        (void)json_array_append_new(
            list,
            json_pack("{s:s, s:s, s:b, s:b, s:I, s:I}", "standing",
                      standing_name(nodes[i].eligibility), "text", nodes[i].eligibility_text,
                      "ready", nodes[i].state == REDLOCK_NODE_READY, "can_vote", nodes[i].can_vote,
                      "clock_jump_ms", (json_int_t)(nodes[i].clock_jump_us / 1000), "rate_ppm",
                      (json_int_t)(nodes[i].rate_bound_ppm >= 0 ? nodes[i].rate_ppm : 0)));
    free(nodes);
    return json_pack("{s:o}", "nodes", list);
}

/* The first node's reason, if there is one. */
static const char *reason_of(const redlock_node_result *results, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (results[i].text[0] != '\0')
            return results[i].text;
    return "";
}

static json_t *own_init(struct client *client, const json_t *command)
{
    const struct own *own = (const struct own *)client;
    redlock_node_result results[SPEC_NODES] = {0};
    const json_t *leases_out = json_object_get(command, "no_leases_out");
    redlock_error error = REDLOCK_ERROR_WITH_NODES(results, SPEC_NODES);
    const char *text;
    int64_t wait_ms = 0;
    int rc;

    rc = redlock_initialize_nodes(
        own->client, json_is_false(leases_out) ? 0 : REDLOCK_NO_LEASES_OUT, &wait_ms, &error);
    text = reason_of(results, own->spec->node_count);
    return json_pack("{s:s, s:s, s:I, s:o}", "rc", rc_name(rc), "text",
                     text[0] != '\0' || rc == 0 ? text : redlock_strerror(rc), "wait_ms",
                     (json_int_t)wait_ms, "node", node_records(results, own->spec->node_count));
}

static const struct {
    const char *name;
    size_t offset;
} counters[] = {{"attempts", offsetof(redlock_stats, attempts)},
                {"acquired", offsetof(redlock_stats, acquired)},
                {"busy", offsetof(redlock_stats, busy)},
                {"no_quorum", offsetof(redlock_stats, no_quorum)},
                {"extended", offsetof(redlock_stats, extended)},
                {"extend_failed", offsetof(redlock_stats, extend_failed)},
                {"lost", offsetof(redlock_stats, lost)},
                {"released", offsetof(redlock_stats, released)},
                {"requests", offsetof(redlock_stats, requests)},
                {"late_replies", offsetof(redlock_stats, late_replies)},
                {"connects", offsetof(redlock_stats, connects)},
                {"disconnects", offsetof(redlock_stats, disconnects)},
                {"leases", offsetof(redlock_stats, leases)},
                {"cleanups", offsetof(redlock_stats, cleanups)}};

static json_t *own_counters(struct client *client)
{
    redlock_stats stats = {.size = sizeof stats};
    json_t *json = json_object();

    (void)redlock_stats_get(((struct own *)client)->client, &stats);
    for (size_t i = 0; i < sizeof counters / sizeof counters[0]; i++) {
        uint64_t value;
        memcpy(&value, (const char *)&stats + counters[i].offset, sizeof value);
        (void)json_object_set_new(json, counters[i].name, json_integer((json_int_t)value));
    }
    return json;
}

/* ---- life ----------------------------------------------------------------- */

static bool own_ready(struct client *client)
{
    const struct own *own = (const struct own *)client;
    redlock_node_health nodes[SPEC_NODES] = {0};
    size_t count = redlock_health(own->client, nodes, SPEC_NODES), ready = 0;

    for (size_t i = 0; i < count; i++)
        ready += nodes[i].state == REDLOCK_NODE_READY;
    return ready == count;
}

static void own_free(struct client *client)
{
    struct own *own = (struct own *)client;

    redlock_client_free(own->client);
    (void)pthread_mutex_destroy(&own->mutex);
    free(own);
}

static int new_client(const struct worker_spec *spec, redlock_client **client, char *text,
                      size_t size)
{
    redlock_options options;
    redlock_error error = REDLOCK_ERROR_INIT;

    redlock_options_init(&options);
    options.nodes = spec->nodes;
    options.node_count = spec->node_count;
    options.quorum = (uint32_t)spec->quorum;
    options.max_ttl_ms = spec->max_ttl_ms;
    options.drift_ppm = (uint32_t)spec->drift_ppm;
    options.node_timeout_ms = spec->node_timeout_ms;
    options.replicas = (uint32_t)spec->replicas;
    options.prefix = spec->prefix;
    options.client_name = spec->worker;
    if (redlock_client_new(NULL, &options, client, &error) != 0)
        (void)snprintf(text, size, "%.*s", (int)size - 1, error.message);
    return error.code;
}

static const struct client_kind own_kind = {.renews = true,
                                            .free = own_free,
                                            .ready = own_ready,
                                            .acquire = own_acquire,
                                            .extend = own_extend,
                                            .release = own_release,
                                            .held = own_held,
                                            .remaining_ms = own_remaining_ms,
                                            .deadline_ns = own_deadline_ns,
                                            .margin = own_margin,
                                            .cancel = own_cancel,
                                            .health = own_health,
                                            .init = own_init,
                                            .counters = own_counters};

struct client *libredlock_client(const struct worker_spec *spec, client_event_fn *told,
                                 void *context, char *text, size_t size)
{
    struct own *own = calloc(1, sizeof *own);
    int rc;

    text[0] = '\0';
    if (own == NULL)
        return NULL;
    *own = (struct own){.base.kind = &own_kind,
                        .spec = spec,
                        .told = told,
                        .context = context,
                        .clock = CLOCK_BOOTTIME};
    /* That one's client is weakened in just this. */
    if (spec->control != NULL && strcmp(spec->control, "ignore-suspend") == 0)
        own->clock = CLOCK_MONOTONIC;
    rc = new_client(spec, &own->client, text, size);
    if (rc == 0) {
        (void)pthread_mutex_init(&own->mutex, NULL);
        return &own->base;
    }
    if (text[0] == '\0')
        (void)snprintf(text, size, "%s", redlock_strerror(rc));
    free(own);
    return NULL;
}
