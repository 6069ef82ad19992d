/*
 * A client's life, questions to it, and the application's own event loop.
 *
 * In a forked child nothing is locked or sent: a thread that held the mutex does not exist there.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/client_state.h"
#include "util/arith.h"

enum {
    FLUSH_MS = 500
}; /* of redlock_client_free(), unless a node timeout is set */

static struct redlock__engine *make_engine(const redlock_client *client)
{
    const struct redlock__settings *settings = client->settings;
    struct redlock__conn_config nodes[REDLOCK_MAX_NODES] = {0};
    struct redlock__engine_config config = {.n = settings->n,
                                            .nodes = nodes,
                                            .quorum = settings->quorum,
                                            .drift_ppm = settings->drift_ppm,
                                            .max_ttl_ms = settings->max_ttl_ms,
                                            .allow_eviction = settings->allow_eviction,
                                            .node_timeout_ms = settings->node_timeout_ms,
                                            .replicas = settings->replicas,
                                            .replica_timeout_ms = settings->replica_timeout_ms,
                                            .muted_log_levels = UINT32_MAX
                                                                << (settings->log_level + 1),
                                            .entropy = redlock__origin_entropy,
                                            .entropy_context = client->origin};

    for (uint32_t i = 0; i < settings->n; i++) {
        const struct redlock__endpoint *endpoint = &settings->endpoints[i];
        memcpy(nodes[i].address, endpoint->address, sizeof nodes[i].address);
        nodes[i].user = endpoint->user;
        nodes[i].password = endpoint->password;
        nodes[i].client_name = settings->client_name;
        nodes[i].proxy = endpoint->proxy;
        nodes[i].database = endpoint->database;
        nodes[i].connect_timeout_ns = redlock__ms_to_ns(settings->connect_timeout_ms);
        nodes[i].silence_limit_ns = redlock__ms_to_ns(settings->response_timeout_ms);
        redlock__origin_entropy(client->origin, &nodes[i].seed, sizeof nodes[i].seed);
    }
    return redlock__engine_new(&config, redlock__clock_ns());
}

static void say(char *text, size_t text_size, const char *what)
{
    if (text != NULL)
        (void)snprintf(text, text_size, "%s", what);
}

/* Free the lock handles that the application left open. */
static void free_open_handles(const struct redlock__engine *engine)
{
    const struct redlock__lease *lease;

    for (uint32_t i = 0; (lease = redlock__engine_lease(engine, i)) != NULL; i++)
        redlock__lock_free_locked(lease->user);
}

static void free_parts(redlock_client *client)
{
    redlock__io_free(client->io, true);
    redlock__engine_free(client->engine);
    redlock__free_seats(client);
    redlock__origin_free(client->origin);
    redlock__settings_free(client->settings);
    (void)pthread_cond_destroy(&client->callback_due);
    (void)pthread_mutex_destroy(&client->mutex);
    free(client);
}

/* Join the dispatcher, which first finishes the asynchronous releases and queued callbacks. */
static void stop_dispatcher(redlock_client *client)
{
    (void)pthread_mutex_lock(&client->mutex);
    client->closing = true;
    (void)pthread_cond_signal(&client->callback_due);
    (void)pthread_mutex_unlock(&client->mutex);
    (void)pthread_join(client->dispatcher, NULL);
}

static void stop_background(redlock_client *client)
{
    (void)pthread_mutex_lock(&client->mutex);
    client->stopping = true;
    redlock__io_wake(client->io, REDLOCK__BACKGROUND);
    (void)pthread_mutex_unlock(&client->mutex);
    (void)pthread_join(client->background, NULL);
}

/* Start both threads or neither. Return 0 or an errno value. */
static int start_threads(redlock_client *client)
{
    int error = redlock__start_thread(&client->dispatcher, false, redlock__run_dispatcher, client);

    if (error != 0)
        return error;
    error = redlock__start_thread(&client->background, false, redlock__run_background, client);
    if (error != 0)
        stop_dispatcher(client);
    return error;
}

static int start_client(redlock_client *client, char *text, size_t text_size)
{
    int rc;

    client->origin = redlock__origin_new();
    if (client->origin == NULL) {
        say(text, text_size, "cannot read random bytes from the operating system");
        return REDLOCK_ERR_SYSTEM;
    }
    client->engine = make_engine(client);
    if (client->engine == NULL) {
        say(text, text_size, "out of memory");
        return REDLOCK_ERR_MEMORY;
    }
    say(text, text_size, "cannot open a file descriptor");
    rc = redlock__io_new(client->settings, client->engine, &client->io, text, text_size);
    if (rc != 0)
        return rc;
    if (client->settings->external_loop) {
        redlock__settle_locked(client);
        return 0;
    }
    client->threaded = true;
    if (start_threads(client) != 0) {
        say(text, text_size, "cannot start a thread");
        return REDLOCK_ERR_SYSTEM;
    }
    return 0;
}

int redlock_client_new(const char *uris, const redlock_options *options, redlock_client **client,
                       redlock_error *error)
{
    char text[REDLOCK_MESSAGE_LEN] = "";
    redlock_client *made;
    int rc;

    if (client == NULL)
        return redlock__fail(error, REDLOCK_ERR_ARGUMENT, "client must not be NULL");
    made = calloc(1, sizeof *made);
    if (made == NULL)
        return redlock__result(error, REDLOCK_ERR_MEMORY);
    (void)pthread_mutex_init(&made->mutex, NULL);
    (void)pthread_cond_init(&made->callback_due, NULL);
    rc = redlock__settings_parse(uris, options, &made->settings, text, sizeof text);
    if (rc == 0)
        rc = start_client(made, text, sizeof text);
    if (rc != 0) {
        free_parts(made);
        return redlock__fail(error, rc, "%s", text);
    }
    *client = made;
    return redlock__result(error, REDLOCK_OK);
}

/* Removals already under way, also behind answers that are owed. */
static void flush_removals(redlock_client *client)
{
    int64_t most_ms = client->settings->node_timeout_ms;
    int64_t end_ns = redlock__clock_ns() + redlock__ms_to_ns(most_ms != 0 ? most_ms : FLUSH_MS);

    client->now_ns = redlock__clock_ns();
    redlock__io_flush(client->io);
    while (redlock__engine_flushing(client->engine) && client->now_ns < end_ns) {
        int64_t next_ns = redlock__engine_next_deadline(client->engine);
        redlock__io_watch(client->io, REDLOCK__DRIVER, REDLOCK__WATCH_ALL,
                          redlock__min(next_ns, end_ns), client->now_ns);
        redlock__io_poll(client->io, REDLOCK__DRIVER);
        client->now_ns = redlock__io_read(client->io, REDLOCK__DRIVER);
        redlock__io_flush(client->io);
    }
}

/* Run the loop of an external_loop client until its asynchronous releases have ended. */
static void finish_releases(redlock_client *client)
{
    while (client->releasing > 0) {
        if (redlock_next_timeout_ms(client) != 0) {
            redlock__io_watch(client->io, REDLOCK__DRIVER, REDLOCK__WATCH_ALL,
                              redlock__engine_next_deadline(client->engine), redlock__clock_ns());
            redlock__io_poll(client->io, REDLOCK__DRIVER);
            client->now_ns = redlock__io_read(client->io, REDLOCK__DRIVER);
        }
        (void)redlock_process(client);
    }
}

void redlock_client_free(redlock_client *client)
{
    int cancel_state;

    if (client == NULL)
        return;
    if (!redlock__client_here(
            client)) { /* the engine may be half way through a change: left as it is */
        redlock__io_free(client->io, false);
        redlock__origin_free(client->origin);
        redlock__settings_free(client->settings);
        redlock__free_seats(client);
        free(client);
        return;
    }
    (void)pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &cancel_state);
    if (client->threaded) {
        stop_dispatcher(client);
        stop_background(client);
    } else {
        finish_releases(client);
        (void)pthread_mutex_lock(&client->mutex);
        client->processing = true;
        redlock__drain_callbacks_locked(client);
        redlock__unlock(client);
    }
    flush_removals(client);
    free_open_handles(client->engine);
    free_parts(client);
    (void)pthread_setcancelstate(cancel_state, NULL);
}

/* Fill a caller's struct whose first field holds its size. */
static void give_versioned(void *to, const void *all, size_t all_size)
{
    size_t size = *(size_t *)to;

    redlock__copy_out(to, size, all, all_size);
    *(size_t *)to = size;
}

size_t redlock_health_sized(const redlock_client *client, redlock_node_health *nodes, size_t count,
                            size_t node_size)
{
    redlock_client *c = (redlock_client *)(uintptr_t)client;
    int64_t now_ns, wall_ns;

    if (client == NULL || !redlock__client_here(client))
        return 0;
    if (nodes == NULL)
        count = 0;
    (void)pthread_mutex_lock(&c->mutex);
    now_ns = redlock__clock_ns(); /* Read under the mutex, so that no age is negative. */
    wall_ns = redlock__wall_ns();
    for (uint32_t i = 0; i < c->settings->n && i < count; i++) {
        const struct redlock__conn *node = redlock__engine_node(c->engine, i);
        enum redlock__conn_phase phase = redlock__conn_phase(node);
        redlock_node_health health;

        redlock__engine_health(c->engine, i, &health, now_ns);
        health.state = phase == REDLOCK__CONN_DOWN    ? REDLOCK_NODE_DOWN
                       : phase == REDLOCK__CONN_READY ? REDLOCK_NODE_READY
                                                      : REDLOCK_NODE_CONNECTING;
        health.pending = redlock__conn_pending(node);
        health.connects = redlock__conn_connects(node);
        memcpy(health.address, c->settings->endpoints[i].address, sizeof health.address);
        say(health.text, sizeof health.text, redlock__conn_text(node));
        if (health.offset_bound_us >= 0)
            health.offset_us -= (wall_ns - now_ns) / 1000;
        redlock__copy_out((char *)nodes + i * node_size, node_size, &health, sizeof health);
    }
    (void)pthread_mutex_unlock(&c->mutex);
    return client->settings->n;
}

int redlock_membership_get(const redlock_client *client, redlock_membership *membership)
{
    redlock_client *c = (redlock_client *)(uintptr_t)client;
    redlock_membership all = {.size = sizeof all};

    if (client == NULL || membership == NULL || membership->size < sizeof membership->size)
        return REDLOCK_ERR_ARGUMENT;
    if (!redlock__client_here(client))
        return REDLOCK_ERR_FORKED;
    (void)pthread_mutex_lock(&c->mutex);
    redlock__engine_fleet(c->engine, &all);
    (void)pthread_mutex_unlock(&c->mutex);
    give_versioned(membership, &all, sizeof all);
    return 0;
}

int redlock_stats_get(const redlock_client *client, redlock_stats *stats)
{
    redlock_client *c = (redlock_client *)(uintptr_t)client;
    redlock_stats all = {.size = sizeof all};

    if (client == NULL || stats == NULL || stats->size < sizeof stats->size)
        return REDLOCK_ERR_ARGUMENT;
    if (!redlock__client_here(client))
        return REDLOCK_ERR_FORKED;
    (void)pthread_mutex_lock(&c->mutex);
    redlock__engine_stats(c->engine, &all);
    (void)pthread_mutex_unlock(&c->mutex);
    give_versioned(stats, &all, sizeof all);
    return 0;
}

/* ---- credentials -------------------------------------------------------- */

static bool strings_equal(const char *a, const char *b)
{
    return a == NULL || b == NULL ? a == b : strcmp(a, b) == 0;
}

/* Replace one node's credentials. Return 0, or ERR_MEMORY with the node unchanged. */
static int set_credentials_locked(redlock_client *client, uint32_t i, const char *user,
                                  const char *password)
{
    struct redlock__endpoint *endpoint = &client->settings->endpoints[i];
    struct redlock__endpoint previous = *endpoint, next = {0};

    if (user == NULL)
        user = endpoint->user;
    if (strings_equal(user, endpoint->user) && strings_equal(password, endpoint->password))
        return 0;
    next.user = user != NULL ? strdup(user) : NULL;
    next.password = strdup(password);
    if ((user != NULL && next.user == NULL) || next.password == NULL) {
        redlock__endpoint_clear(&next);
        return REDLOCK_ERR_MEMORY;
    }
    /* Write only these fields, because the others are read without the mutex. */
    endpoint->user = next.user;
    endpoint->password = next.password;
    redlock__engine_set_credentials(client->engine, i, next.user, next.password,
                                    redlock__clock_ns());
    redlock__endpoint_clear(&previous);
    return 0;
}

int redlock_set_credentials(redlock_client *client, size_t node, const char *user,
                            const char *password, redlock_error *error)
{
    int cancel_state, rc = 0;

    if (client == NULL || password == NULL)
        return redlock__fail(error, REDLOCK_ERR_ARGUMENT, "client and password must not be NULL");
    if (!redlock__client_here(client))
        return redlock__result(error, REDLOCK_ERR_FORKED);
    if (node != REDLOCK_ALL_NODES && node >= client->settings->n)
        return redlock__fail(error, REDLOCK_ERR_ARGUMENT,
                             "node index %zu is outside the range 0 to %u", node,
                             (unsigned)client->settings->n - 1);
    if (strlen(password) > REDLOCK_MAX_PASSWORD_LEN ||
        (user != NULL && strlen(user) > REDLOCK_MAX_PASSWORD_LEN))
        return redlock__fail(error, REDLOCK_ERR_LIMIT,
                             "the user name or password is longer than %d bytes",
                             REDLOCK_MAX_PASSWORD_LEN);
    cancel_state = redlock__enter(client);
    for (uint32_t i = 0; rc == 0 && i < client->settings->n; i++)
        if (node == REDLOCK_ALL_NODES || node == i)
            rc = set_credentials_locked(client, i, user, password);
    redlock__leave(client, cancel_state);
    return redlock__result(error, rc);
}

/* ---- without a handle --------------------------------------------------- */

static void copy_inspection(const redlock_client *client,
                            const struct redlock__inspection *inspection,
                            redlock_node_result *nodes, size_t count, size_t node_size)
{
    for (uint32_t i = 0; i < client->settings->n && i < count; i++) {
        redlock_node_result node = inspection->nodes[i];

        memcpy(node.address, client->settings->endpoints[i].address, sizeof node.address);
        redlock__copy_out((char *)nodes + i * node_size, node_size, &node, sizeof node);
    }
}

int redlock_inspect_sized(redlock_client *client, const void *key, size_t key_len,
                          redlock_inspection *sum, redlock_node_result *nodes, size_t node_count,
                          redlock_error *error, size_t inspection_size, size_t node_size)
{
    struct redlock__full_key full;
    struct redlock__inspection *inspection;
    int cancel_state, rc;

    if (client == NULL || key == NULL || sum == NULL)
        return redlock__result(error, REDLOCK_ERR_ARGUMENT);
    if (!redlock__client_here(client))
        return redlock__result(error, REDLOCK_ERR_FORKED);
    if (!client->threaded)
        return redlock__result(error, REDLOCK_ERR_STATE);
    rc = redlock__full_key(client->settings, key, key_len != 0 ? key_len : strlen(key), &full);
    if (rc != 0)
        return redlock__result(error, rc);
    cancel_state = redlock__enter(client);
    rc = redlock__engine_inspect(client->engine, full.text, full.len, redlock__clock_ns(),
                                 &inspection);
    if (rc == 0) {
        struct redlock__call call = {.inspection = inspection};
        redlock_inspection summary;

        client->unannounced++;
        redlock__wait_locked(client, &call);
        client->unannounced--;
        copy_inspection(client, inspection, nodes, nodes == NULL ? 0 : node_count, node_size);
        redlock__inspection_sum_up(inspection, redlock__engine_quorum(client->engine), &summary);
        redlock__copy_out(sum, inspection_size, &summary, sizeof summary);
        redlock__engine_forget_inspection(client->engine, inspection);
    }
    redlock__leave(client, cancel_state);
    return redlock__result(error, rc);
}

int redlock_wait_ready(redlock_client *client, int64_t timeout_ms, redlock_error *error)
{
    struct redlock__call call = {.ready_by_ns = REDLOCK__NEVER};
    redlock_node_result nodes[REDLOCK_MAX_NODES];
    int cancel_state, rc;

    if (client == NULL || (timeout_ms != REDLOCK_WAIT_FOREVER &&
                           (timeout_ms < 0 || timeout_ms > REDLOCK_MAX_WAIT_MS)))
        return redlock__result(error, REDLOCK_ERR_ARGUMENT);
    if (!redlock__client_here(client))
        return redlock__result(error, REDLOCK_ERR_FORKED);
    if (!client->threaded && timeout_ms != 0)
        return redlock__result(error, REDLOCK_ERR_STATE);
    cancel_state = redlock__enter(client);
    if (timeout_ms != REDLOCK_WAIT_FOREVER)
        call.ready_by_ns = redlock__add(client->now_ns, redlock__ms_to_ns(timeout_ms));
    client->unannounced++;
    redlock__wait_locked(client, &call);
    client->unannounced--;
    rc = redlock__engine_poll_ready(client->engine, call.ready_by_ns, client->now_ns);
    for (uint32_t i = 0; i < client->settings->n; i++)
        nodes[i] = redlock__engine_readiness(client->engine, i);
    rc = redlock__report_nodes(client, nodes, rc, error);
    redlock__leave(client, cancel_state);
    return rc;
}

/* ---- an application's own event loop ------------------------------------ */

int redlock_fd(const redlock_client *client)
{
    if (client == NULL)
        return REDLOCK_ERR_ARGUMENT;
    if (!redlock__client_here(client))
        return REDLOCK_ERR_FORKED;
    return client->threaded ? REDLOCK_ERR_STATE : redlock__io_loop_fd(client->io);
}

int64_t redlock_next_timeout_ms(const redlock_client *client)
{
    redlock_client *c = (redlock_client *)(uintptr_t)client;
    int64_t next_ns, left_ns, timeout_ms = -1;

    if (client == NULL || !redlock__client_here(client) || client->threaded)
        return -1;
    (void)pthread_mutex_lock(&c->mutex);
    next_ns = redlock__engine_next_deadline(c->engine);
    left_ns = redlock__max(0, redlock__add(next_ns, -redlock__clock_ns()));
    if (redlock__owes_callback_locked(client) || redlock__io_has_news(c->io))
        timeout_ms = 0;
    else if (next_ns != REDLOCK__NEVER)
        timeout_ms = redlock__add(left_ns, REDLOCK__MS - 1) / REDLOCK__MS;
    (void)pthread_mutex_unlock(&c->mutex);
    return timeout_ms;
}

int redlock_process(redlock_client *client)
{
    int cancel_state, rc = 0;

    if (client == NULL)
        return REDLOCK_ERR_ARGUMENT;
    if (!redlock__client_here(client))
        return REDLOCK_ERR_FORKED;
    if (client->threaded)
        return REDLOCK_ERR_STATE;
    (void)pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &cancel_state);
    (void)pthread_mutex_lock(&client->mutex);
    if (client->processing) { /* this is a callback */
        rc = REDLOCK_ERR_STATE;
    } else {
        redlock__io_watch(client->io, REDLOCK__BACKGROUND, REDLOCK__WATCH_ALL, 0, 0);
        redlock__io_poll(client->io, REDLOCK__BACKGROUND);
        client->now_ns = redlock__io_read(client->io, REDLOCK__BACKGROUND);
        client->processing = true;
        redlock__io_flush(client->io);
        redlock__settle_locked(client);
        redlock__dispatch_locked(client);
        redlock__io_flush(client->io);
        client->processing = false;
        redlock__settle_locked(client); /* Keep the descriptor readable if work remains. */
    }
    redlock__unlock(client);
    (void)pthread_setcancelstate(cancel_state, NULL);
    return rc;
}
