/*
 * The public client functions: creation, shutdown, queries and external event loops.
 *
 * A forked child never locks or sends, because the thread that held the mutex may not exist there.
 * It closes and frees nothing either. A daemon closes all inherited descriptors, and its own files
 * then get their numbers.
 */
#include "api/client.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/outcome.h"
#include "proto/reader.h"
#include "util/arith.h"
#include "util/error.h"

enum {
    FLUSH_MS = 500 /* wait for pending releases at shutdown, unless a node timeout is set */
};

static int64_t read_wall_clock_us(void *context)
{
    (void)context;
    return redlock__wall_ns() / 1000;
}

/* Create the engine, which borrows the credentials and client name. Return NULL if out of
 * memory. */
static struct redlock__engine *create_engine(const redlock_client *client)
{
    const struct redlock__settings *settings = client->settings;
    struct redlock__conn_config nodes[REDLOCK_MAX_NODES] = {0};
    struct redlock__engine_config config = {
        .node_count = settings->node_count,
        .nodes = nodes,
        .quorum = settings->quorum,
        .drift_ppm = settings->drift_ppm,
        .max_ttl_ms = settings->max_ttl_ms,
        .allow_eviction = settings->allow_eviction,
        .read_only = settings->read_only,
        .node_timeout_ms = settings->node_timeout_ms,
        .replicas = settings->replicas,
        .replica_timeout_ms = settings->replica_timeout_ms,
        .max_clock_skew_ms = settings->max_clock_skew_ms,
        .muted_log_levels = UINT32_MAX << (settings->log != NULL ? settings->log_level + 1 : 0),
        .label = settings->label,
        .entropy = redlock__read_entropy,
        .wall_clock_us = read_wall_clock_us,
        .context = client->driver.process};

    for (uint32_t i = 0; i < settings->node_count; i++) {
        const struct redlock__endpoint *endpoint = &settings->endpoints[i];
        memcpy(nodes[i].address, endpoint->address, sizeof nodes[i].address);
        nodes[i].user = endpoint->user;
        nodes[i].password = endpoint->password;
        nodes[i].client_name = settings->client_name;
        nodes[i].sentinels = endpoint->sentinels;
        nodes[i].seeds = endpoint->seeds;
        nodes[i].seed_count = endpoint->seed_count;
        nodes[i].proxy = endpoint->proxy;
        nodes[i].database = endpoint->database;
        nodes[i].connect_timeout_ns = redlock__ms_to_ns(settings->connect_timeout_ms);
        nodes[i].response_timeout_ns = redlock__ms_to_ns(settings->response_timeout_ms);
        redlock__read_entropy(client->driver.process, &nodes[i].jitter_seed,
                              sizeof nodes[i].jitter_seed);
    }
    return redlock__engine_new(&config, redlock__clock_ns());
}

/* Free the handles that the application left open, without releases or callbacks. */
static void free_open_handles(const struct redlock__engine *engine)
{
    const struct redlock__lease *lease;

    for (uint32_t i = 0; (lease = redlock__engine_lease(engine, i)) != NULL; i++) {
        redlock_lock *lock = lease->user;

        if (lock->extras != NULL) {
            redlock__cancel_unregister(&lock->extras->target);
            redlock__notifier_close(&lock->extras->notifier);
        }
        redlock__handle_free(lock);
    }
}

/* Close the connections and free a client whose threads are not running. */
static void destroy_client(redlock_client *client)
{
    redlock__dispatcher_destroy(&client->dispatcher);
    redlock__driver_destroy(&client->driver);
    redlock__settings_free(client->settings);
    free(client);
}

/* Start the callback and I/O threads. Return 0, or an errno value with neither running. */
static int start_threads(redlock_client *client)
{
    int error = redlock__dispatcher_start(&client->dispatcher);

    if (error != 0)
        return error;
    error = redlock__driver_start(&client->driver);
    if (error != 0)
        redlock__dispatcher_stop(&client->dispatcher);
    return error;
}

/* Create the engine and the I/O layer, and start the threads or wake the external event loop.
 * Return 0, or an error that is explained in `error`, after which the caller destroys the
 * client. */
static int start_client(redlock_client *client, redlock_error *error)
{
    int rc;

    client->driver.process = redlock__process_state_new();
    if (client->driver.process == NULL || !redlock__seed_entropy(client->driver.process)) {
        char buffer[REDLOCK__ERRNO_LEN];

        return redlock__fail(error, REDLOCK_ERR_SYSTEM,
                             "cannot read random bytes from the operating system: %s",
                             redlock__errno_text(errno, buffer));
    }
    client->driver.engine = create_engine(client);
    if (client->driver.engine == NULL)
        return redlock__result(error, REDLOCK_ERR_MEMORY);
    rc = redlock__io_new(client->settings, client->driver.engine, &client->driver.io, error);
    if (rc == REDLOCK_ERR_MEMORY)
        return redlock__result(error, rc);
    if (rc != 0)
        return rc;
    if (client->settings->external_loop) {
        redlock__update_locked(&client->driver);
        return 0;
    }
    client->driver.threaded = true;
    if (start_threads(client) != 0)
        return redlock__fail(error, REDLOCK_ERR_SYSTEM, "cannot start a thread");
    return 0;
}

int redlock_client_new(const char *uris, const redlock_options *options, redlock_client **client,
                       redlock_error *error)
{
    redlock_client *created;
    int rc;

    if (client == NULL)
        return redlock__fail(error, REDLOCK_ERR_ARGUMENT, "client must not be NULL");
    *client = NULL;
    rc = redlock__reader_check_hiredis(error);
    if (rc != 0)
        return rc;
    created = calloc(1, sizeof *created);
    if (created == NULL)
        return redlock__result(error, REDLOCK_ERR_MEMORY);
    rc = redlock__settings_parse(uris, options, &created->settings, error);
    if (rc != 0) {
        free(created);
        return rc;
    }
    if (!created->settings->has_label)
        redlock__process_label(created->settings->label, sizeof created->settings->label);
    redlock__driver_init(&created->driver, redlock__collect_events_locked, &created->dispatcher);
    redlock__dispatcher_init(&created->dispatcher, &created->driver, created->settings->log,
                             created->settings->log_context);
    rc = start_client(created, error);
    if (rc != 0) {
        destroy_client(created);
        return rc;
    }
    *client = created;
    return redlock__result(error, REDLOCK_OK);
}

/* Run I/O at shutdown until the pending key deletions finish or time out. */
static void flush_pending_releases(redlock_client *client)
{
    int64_t timeout_ms = client->settings->node_timeout_ms;
    int64_t end_ns =
        redlock__clock_ns() + redlock__ms_to_ns(timeout_ms != 0 ? timeout_ms : FLUSH_MS);

    client->driver.now_ns = redlock__clock_ns();
    redlock__io_flush(client->driver.io);
    while (redlock__engine_is_flushing(client->driver.engine) && client->driver.now_ns < end_ns) {
        int64_t next_ns = redlock__engine_next_deadline(client->driver.engine);
        redlock__poll_once(&client->driver, REDLOCK__POLLER_LEADER, redlock__min(next_ns, end_ns));
        redlock__io_flush(client->driver.io);
    }
}

/* Run the I/O and callbacks of an external_loop client until its asynchronous releases end. */
static void finish_releases(redlock_client *client)
{
    while (client->dispatcher.releasing > 0) {
        if (redlock_next_timeout_ms(client) != 0) {
            redlock__poll_once(&client->driver, REDLOCK__POLLER_LEADER,
                               redlock__engine_next_deadline(client->driver.engine));
        }
        (void)redlock_process(client);
    }
}

void redlock_client_free(redlock_client *client)
{
    int cancel_state;

    if (client == NULL || redlock__is_forked(&client->driver))
        return;
    (void)pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &cancel_state);
    if (client->driver.threaded) {
        redlock__dispatcher_stop(&client->dispatcher);
        redlock__driver_stop(&client->driver);
    } else {
        redlock__dispatcher_close(&client->dispatcher);
        finish_releases(client);
        (void)pthread_mutex_lock(&client->driver.mutex);
        client->driver.processing = true;
        redlock__drain_callbacks_locked(&client->dispatcher);
        redlock__unlock(&client->driver);
    }
    flush_pending_releases(client);
    free_open_handles(client->driver.engine);
    destroy_client(client);
    (void)pthread_setcancelstate(cancel_state, NULL);
}

int redlock__client_check_blocking(const redlock_client *client, redlock_error *error)
{
    if (client == NULL)
        return redlock__fail(error, REDLOCK_ERR_ARGUMENT, "client must not be NULL");
    if (redlock__is_forked(&client->driver))
        return redlock__result(error, REDLOCK_ERR_FORKED);
    return client->driver.threaded ? 0 : redlock__fail_blocking(error);
}

int redlock__client_check_writable(const redlock_client *client, redlock_error *error)
{
    if (client->settings->read_only)
        return redlock__fail(error, REDLOCK_ERR_STATE,
                             "this call writes to the nodes. Use a client without read_only.");
    return 0;
}

/* Return the client's mutex, which queries lock even though the client is const. */
static pthread_mutex_t *get_mutex(const redlock_client *client)
{
    return (pthread_mutex_t *)(uintptr_t)&client->driver.mutex;
}

size_t redlock__client_health(const redlock_client *client, redlock_node_health *nodes,
                              struct redlock__node_details *details, size_t count)
{
    struct redlock__driver *driver;
    int64_t now_ns, wall_ns;
    int cancel_state;

    if (client == NULL || redlock__is_forked(&client->driver))
        return 0;
    if (nodes == NULL)
        count = 0;
    driver = (struct redlock__driver *)(uintptr_t)&client->driver;
    cancel_state = redlock__enter(driver);
    redlock__engine_mark_used(driver->engine, driver->now_ns);
    now_ns = redlock__clock_ns();
    wall_ns = redlock__wall_ns();
    for (uint32_t i = 0; i < client->settings->node_count && i < count; i++) {
        const struct redlock__conn *node = redlock__engine_conn(client->driver.engine, i);
        enum redlock__conn_phase phase = redlock__conn_phase(node);
        struct redlock__node_details detail;
        redlock_node_health health;

        redlock__engine_health(client->driver.engine, i, &health, &detail, now_ns);
        health.state = phase == REDLOCK__CONN_DOWN    ? REDLOCK_NODE_DOWN
                       : phase == REDLOCK__CONN_READY ? REDLOCK_NODE_READY
                                                      : REDLOCK_NODE_CONNECTING;
        health.refusal = redlock__conn_last_refusal(node);
        detail.uri_has_password = client->settings->endpoints[i].uri_has_password;
        health.pending = redlock__conn_pending_count(node);
        health.connects = redlock__conn_connects(node);
        memcpy(health.address, client->settings->endpoints[i].address, sizeof health.address);
        if (health.offset_bound_us >= 0)
            health.offset_us -= (wall_ns - now_ns) / 1000;
        nodes[i] = health;
        if (details != NULL)
            details[i] = detail;
    }
    redlock__leave(driver, cancel_state);
    return client->settings->node_count;
}

size_t redlock_health(const redlock_client *client, redlock_node_health *nodes, size_t count)
{
    return redlock__client_health(client, nodes, NULL, count);
}

int redlock_stats_get(const redlock_client *client, redlock_stats *stats)
{
    if (client == NULL || stats == NULL)
        return REDLOCK_ERR_ARGUMENT;
    if (redlock__is_forked(&client->driver))
        return REDLOCK_ERR_FORKED;
    (void)pthread_mutex_lock(get_mutex(client));
    redlock__engine_stats(client->driver.engine, stats);
    (void)pthread_mutex_unlock(get_mutex(client));
    return 0;
}

/* The quorum never changes, so this needs no mutex. */
int redlock_quorum(const redlock_client *client)
{
    return client == NULL ? REDLOCK_ERR_ARGUMENT
                          : (int)redlock__engine_quorum(client->driver.engine);
}

/* ---- credentials -------------------------------------------------------- */

/* Return true if both strings are equal or both are NULL. */
static bool strings_equal(const char *a, const char *b)
{
    return a == NULL || b == NULL ? a == b : strcmp(a, b) == 0;
}

/* Replace the credentials of node i, or of its Sentinels, and wipe the old password. A NULL `user`
 * keeps the current one. Return 0, or ERR_MEMORY with the node unchanged. */
static int set_credentials_locked(redlock_client *client, uint32_t i, bool of_sentinels,
                                  const char *user, const char *password)
{
    struct redlock__endpoint *endpoint = &client->settings->endpoints[i];
    char **user_field = of_sentinels ? &endpoint->sentinels->user : &endpoint->user;
    char **password_field = of_sentinels ? &endpoint->sentinels->password : &endpoint->password;
    struct redlock__endpoint previous = {.user = *user_field, .password = *password_field},
                             next = {0};

    if (user == NULL)
        user = previous.user;
    if (strings_equal(user, previous.user) && strings_equal(password, previous.password))
        return 0;
    next.user = user != NULL ? strdup(user) : NULL;
    next.password = strdup(password);
    if ((user != NULL && next.user == NULL) || next.password == NULL) {
        redlock__endpoint_clear(&next);
        return REDLOCK_ERR_MEMORY;
    }
    /* Write only these fields, because the others are read without the mutex. */
    *user_field = next.user;
    *password_field = next.password;
    redlock__engine_set_credentials(client->driver.engine, i, endpoint->user, endpoint->password,
                                    redlock__clock_ns());
    redlock__endpoint_clear(&previous);
    return 0;
}

/* Return 0 if this process may give these credentials to the client, or else an error that is
 * explained in `error`. `user` may be NULL. */
static int check_credentials(const redlock_client *client, const char *user, const char *password,
                             redlock_error *error)
{
    if (client == NULL || password == NULL)
        return redlock__fail(error, REDLOCK_ERR_ARGUMENT, "client and password must not be NULL");
    if (redlock__is_forked(&client->driver))
        return redlock__result(error, REDLOCK_ERR_FORKED);
    if (strlen(password) > REDLOCK_MAX_PASSWORD_LEN ||
        (user != NULL && strlen(user) > REDLOCK_MAX_PASSWORD_LEN))
        return redlock__fail(error, REDLOCK_ERR_LIMIT,
                             "the user name or password is longer than %d bytes",
                             REDLOCK_MAX_PASSWORD_LEN);
    return 0;
}

/* Replace the credentials of the nodes in the mask `nodes`, or of their Sentinels. */
static int set_credentials(redlock_client *client, uint32_t nodes, bool of_sentinels,
                           const char *user, const char *password, redlock_error *error)
{
    int rc = 0, cancel_state = redlock__enter(&client->driver);

    for (uint32_t i = 0; rc == 0 && i < client->settings->node_count; i++)
        if (redlock__has_node(nodes, i))
            rc = set_credentials_locked(client, i, of_sentinels, user, password);
    redlock__leave(&client->driver, cancel_state);
    return redlock__result(error, rc);
}

int redlock_set_password(redlock_client *client, const char *password, redlock_error *error)
{
    uint32_t nodes = 0;
    int rc = check_credentials(client, NULL, password, error);

    if (rc != 0)
        return rc;
    for (uint32_t i = 0; i < client->settings->node_count; i++)
        if (!client->settings->endpoints[i].uri_has_password)
            nodes |= redlock__node_bit(i);
    if (nodes == 0)
        return redlock__fail(error, REDLOCK_ERR_STATE,
                             "no node takes this password, because every URI has its own. Call "
                             "redlock_set_credentials() for each node instead.");
    return set_credentials(client, nodes, false, NULL, password, error);
}

int redlock_set_sentinel_password(redlock_client *client, const char *password,
                                  redlock_error *error)
{
    uint32_t nodes = 0;
    int rc = check_credentials(client, NULL, password, error);

    if (rc != 0)
        return rc;
    for (uint32_t i = 0; i < client->settings->node_count; i++)
        if (client->settings->endpoints[i].sentinels != NULL)
            nodes |= redlock__node_bit(i);
    if (nodes == 0)
        return redlock__fail(error, REDLOCK_ERR_STATE,
                             "no node takes this password, because none is a Sentinel service. For "
                             "the password of the servers, call redlock_set_password().");
    return set_credentials(client, nodes, true, NULL, password, error);
}

int redlock_set_credentials(redlock_client *client, size_t node, const char *user,
                            const char *password, redlock_error *error)
{
    int rc = check_credentials(client, user, password, error);

    if (rc != 0)
        return rc;
    if (node >= client->settings->node_count)
        return redlock__fail(error, REDLOCK_ERR_ARGUMENT,
                             "node index %zu is outside the range 0 to %u", node,
                             (unsigned)client->settings->node_count - 1);
    return set_credentials(client, redlock__node_bit((uint32_t)node), false, user, password, error);
}

/* ---- readiness ---------------------------------------------------------- */

int redlock_wait_ready(redlock_client *client, int64_t timeout_ms, redlock_error *error)
{
    struct redlock__call call = {.ready_by_ns = REDLOCK__NEVER};
    int cancel_state, rc;

    if (client == NULL || (timeout_ms != REDLOCK_WAIT_FOREVER &&
                           (timeout_ms < 0 || timeout_ms > REDLOCK_MAX_WAIT_MS)))
        return redlock__result(error, REDLOCK_ERR_ARGUMENT);
    if (redlock__is_forked(&client->driver))
        return redlock__result(error, REDLOCK_ERR_FORKED);
    if (!client->driver.threaded && timeout_ms != 0)
        return redlock__fail_blocking(error);
    cancel_state = redlock__enter(&client->driver);
    redlock__engine_mark_used(client->driver.engine, client->driver.now_ns);
    if (timeout_ms != REDLOCK_WAIT_FOREVER)
        call.ready_by_ns = redlock__after_ms(client->driver.now_ns, timeout_ms);
    redlock__wait_locked(&client->driver, &call);
    rc = redlock__engine_poll_ready(client->driver.engine, call.ready_by_ns, client->driver.now_ns);
    for (uint32_t i = 0; i < client->settings->node_count; i++)
        client->driver.results[i] = redlock__engine_readiness(client->driver.engine, i);
    rc =
        redlock__report_nodes(&client->driver, client->settings, client->driver.results, rc, error);
    redlock__leave(&client->driver, cancel_state);
    return rc;
}

/* ---- an application's own event loop ------------------------------------ */

int redlock_fd(const redlock_client *client)
{
    if (client == NULL)
        return REDLOCK_ERR_ARGUMENT;
    if (redlock__is_forked(&client->driver))
        return REDLOCK_ERR_FORKED;
    return client->driver.threaded ? REDLOCK_ERR_STATE : redlock__io_loop_fd(client->driver.io);
}

int redlock_next_timeout_ms(const redlock_client *client)
{
    int64_t next_ns, left_ns, timeout_ms = -1;

    if (client == NULL || redlock__is_forked(&client->driver) || client->driver.threaded)
        return -1;
    (void)pthread_mutex_lock(get_mutex(client));
    next_ns = redlock__engine_next_deadline(client->driver.engine);
    left_ns = redlock__max(0, redlock__add_saturating(next_ns, -redlock__clock_ns()));
    if (redlock__has_callbacks_locked(&client->dispatcher) ||
        redlock__io_needs_flush(client->driver.io))
        timeout_ms = 0;
    else if (next_ns != REDLOCK__NEVER)
        timeout_ms = redlock__add_saturating(left_ns, REDLOCK__MS - 1) / REDLOCK__MS;
    (void)pthread_mutex_unlock(get_mutex(client));
    return (int)redlock__min(timeout_ms, INT_MAX);
}

int redlock_process(redlock_client *client)
{
    int cancel_state, rc = 0;

    if (client == NULL)
        return REDLOCK_ERR_ARGUMENT;
    if (redlock__is_forked(&client->driver))
        return REDLOCK_ERR_FORKED;
    if (client->driver.threaded)
        return REDLOCK_ERR_STATE;
    (void)pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &cancel_state);
    (void)pthread_mutex_lock(&client->driver.mutex);
    if (client->driver.processing) { /* Called from a callback. */
        rc = REDLOCK_ERR_STATE;
    } else {
        redlock__poll_once(&client->driver, REDLOCK__POLLER_BACKGROUND, 0);
        client->driver.processing = true;
        redlock__io_flush(client->driver.io);
        redlock__update_locked(&client->driver);
        redlock__dispatch_locked(&client->dispatcher);
        redlock__io_flush(client->driver.io);
        client->driver.processing = false;
        redlock__update_locked(&client->driver); /* Keep the descriptor readable if work remains. */
    }
    redlock__unlock(&client->driver);
    (void)pthread_setcancelstate(cancel_state, NULL);
    return rc;
}
