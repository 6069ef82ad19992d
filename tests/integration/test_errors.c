/*
 * Result codes and messages of the public API. Where a message suggests a remedy, the test follows
 * it.
 */
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "async.h"
#include "locking.h"
#include "redlock_admin.h"
#include "servers.h"
#include "strict_mode.h"
#include "support.h"

enum {
    NODES = 3,
    TTL_MS = 60000
};

static redlock_error error = {0};
static redlock_options options;
static redlock_lock_options lock_options;
static redlock_client *client;

static void start(void)
{
    servers_start_with_clocks(NODES);
    options = (redlock_options){0};
    options.node_timeout_ms = options.connect_timeout_ms = options.response_timeout_ms = TTL_MS;
    lock_options = (redlock_lock_options){0};
    client = NULL;
}

static void stop(void)
{
    redlock_client_free(client);
    servers_stop();
}

/* Replace the client with one that uses the current options. */
static void connect_client(void)
{
    char uris[256];

    (void)snprintf(uris, sizeof uris, " %s, %s\n%s,", servers_uri(0), servers_uri(1),
                   servers_uri(2));
    redlock_client_free(client);
    ck_assert_int_eq(redlock_client_new(uris, &options, &client, &error), 0);
}

static int try_acquire(int64_t ttl_ms)
{
    redlock_lock *lock;
    int rc = redlock_acquire(client, "job", ttl_ms, &lock_options, &lock, &error);

    ck_assert_int_eq(error.code, rc);
    ck_assert_int_eq(error.message[0] == '\0', rc == 0);
    if (rc == 0)
        (void)redlock_release(lock, NULL);
    return rc;
}

#define ASSERT_MESSAGE(part) ck_assert_msg(strstr(error.message, part) != NULL, "%s", error.message)

START_TEST(test_uri_list_is_validated)
{
    char uris[1024] = "";

    ck_assert_int_eq(redlock_client_new(" , ", NULL, &client, &error), REDLOCK_ERR_ARGUMENT);
    ck_assert_int_eq(redlock_client_new(NULL, NULL, &client, &error), REDLOCK_ERR_ARGUMENT);
    ck_assert_int_eq(redlock_client_new("redis://a,http://b", NULL, &client, &error),
                     REDLOCK_ERR_ARGUMENT);
    ASSERT_MESSAGE("node 2");
    for (int i = 0; i <= REDLOCK_MAX_NODES; i++)
        (void)snprintf(uris + strlen(uris), sizeof uris - strlen(uris), "redis://h%d,", i);
    ck_assert_int_eq(redlock_client_new(uris, NULL, &client, &error), REDLOCK_ERR_LIMIT);
}
END_TEST

START_TEST(test_zero_options_work_and_reserved_bytes_are_refused)
{
    options = (redlock_options){.reserved = {1}};
    ck_assert_int_eq(redlock_client_new(servers_uri(0), &options, &client, &error),
                     REDLOCK_ERR_UNSUPPORTED);
    ASSERT_MESSAGE("redlock_options has nonzero reserved bytes");
    memset(&options, 0, sizeof options);
    memset(&lock_options, 0, sizeof lock_options);
    connect_client();
    AWAIT(try_acquire(TTL_MS) == 0); /* A loaded machine can miss the default timeouts. */
}
END_TEST

START_TEST(test_missing_or_wrong_password)
{
    for (int i = 0; i < NODES; i++)
        (void)servers_command(i, "CONFIG", "SET", "requirepass", "secret", NULL);
    options.password = _i == 0 ? NULL : "mistake";
    connect_client();
    ck_assert_int_eq(try_acquire(TTL_MS), REDLOCK_ERR_AUTH);
    ASSERT_MESSAGE(_i == 0 ? "NOAUTH" : "WRONGPASS");
    options.password = "secret";
    connect_client();
    ck_assert_int_eq(try_acquire(TTL_MS), 0);
}
END_TEST

START_TEST(test_missing_key_is_explained)
{
    redlock_lock *lock;

    connect_client();
    AWAIT(is_idle_with_nodes(client, NODES));
    ck_assert_int_eq(redlock_acquire(client, "job", TTL_MS, NULL, &lock, &error), 0);
    AWAIT(servers_with_key("job") == NODES);
    for (int i = 0; i < NODES; i++)
        (void)servers_command(i, "DEL", "job", NULL);
    ck_assert_int_eq(redlock_release(lock, &error), REDLOCK_LOST);
    ASSERT_MESSAGE("the key does not exist)");
}
END_TEST

START_TEST(test_outage_is_not_blamed_on_one_password)
{
    (void)servers_command(0, "CONFIG", "SET", "requirepass", "secret", NULL);
    servers_kill(1);
    servers_kill(2);
    connect_client();
    ck_assert_int_eq(try_acquire(TTL_MS), REDLOCK_NO_QUORUM);
    ASSERT_MESSAGE("2 of 3 required");
    ASSERT_MESSAGE(servers_address(1));
    ASSERT_MESSAGE(servers_address(2));
    ASSERT_MESSAGE("refused");
    ASSERT_MESSAGE("(on each: ");
}
END_TEST

START_TEST(test_five_different_causes_are_all_named)
{
    static const char *const causes[N] = {"NOAUTH", "replica", "DB index", "refused",
                                          "no such socket"};
    char with_database[64];
    const char *uris[N] = {servers_uri(0), servers_uri(1), with_database, servers_refused(),
                           "unix:///nonexistent/redis.sock"};

    (void)snprintf(with_database, sizeof with_database, "%s/99", servers_uri(2));
    (void)servers_command(0, "CONFIG", "SET", "requirepass", "secret", NULL);
    (void)servers_command(1, "REPLICAOF", "127.0.0.1", "1", NULL);
    client = new_client(uris, N, &options);
    for (int i = 0; i < N; i++)
        AWAIT(i == 1 ? is_ineligible(client, i, causes[i])
                     : node_health(client, i).text[0] != '\0');
    lock_options.node_results = results;
    lock_options.node_count = N;
    ck_assert_int_eq(try_acquire(TTL_MS), REDLOCK_NO_QUORUM);
    for (int i = 0; i < N; i++) {
        char entry[REDLOCK_ADDRESS_LEN + REDLOCK_TEXT_LEN + 3];

        ck_assert_msg(strstr(results[i].text, causes[i]) != NULL, "%s", results[i].text);
        (void)snprintf(entry, sizeof entry, "%s (%s)", results[i].address, results[i].text);
        ASSERT_MESSAGE(entry);
    }
}
END_TEST

START_TEST(test_each_failed_operation_names_its_key)
{
    redlock_lock *lock;

    options.prefix = "app:";
    connect_client();
    ck_assert_int_eq(redlock_acquire(client, "job", TTL_MS, NULL, &lock, &error), 0);
    ck_assert_int_eq(try_acquire(TTL_MS), REDLOCK_BUSY);
    ASSERT_MESSAGE(
        "cannot lock 'job': this client already holds the lock. Locks are not reentrant, so wait "
        "for it only if another thread or task will release it");
    lock_options.wait_ms = 1;
    ck_assert_int_eq(try_acquire(TTL_MS), REDLOCK_TIMED_OUT);
    ASSERT_MESSAGE("cannot lock 'job': the wait timed out: this client already holds the lock");
    for (int i = 0; i < NODES; i++)
        servers_command(i, "SET", "app:taken", "another owner", NULL);
    ck_assert_int_eq(
        redlock_acquire(client, "taken", TTL_MS, NULL, &(redlock_lock *){NULL}, &error),
        REDLOCK_BUSY);
    ASSERT_MESSAGE("cannot lock 'taken': the lock is held by another owner");
    ck_assert_int_eq(redlock_force_release(client, "other", 0, NULL, NULL, NULL, 0, &error),
                     REDLOCK_EXPIRED);
    ASSERT_MESSAGE("cannot release 'other': the key does not exist");

    ck_assert_int_eq(redlock_cancel_new(&lock_options.cancel), 0);
    redlock_cancel(lock_options.cancel);
    ck_assert_int_eq(try_acquire(TTL_MS), REDLOCK_CANCELLED);
    ASSERT_MESSAGE("cannot lock 'job': the operation was cancelled");
    redlock_cancel_free(lock_options.cancel);

    for (int i = 0; i < NODES; i++)
        (void)servers_command(i, "ACL", "SETUSER", "default", "-@all", NULL);
    ck_assert_int_ne(redlock_extend(lock, 0, &error), 0);
    ASSERT_MESSAGE("cannot extend 'job': ");
    ck_assert_int_ne(redlock_verify(lock, &error), 0);
    ASSERT_MESSAGE("cannot verify 'job': ");
    ck_assert_int_ne(redlock_release(lock, &error), 0);
    ASSERT_MESSAGE("cannot release 'job': ");
}
END_TEST

START_TEST(test_failure_of_the_only_node_mentions_no_quorum)
{
    char expected[256];

    if (_i == 0)
        servers_kill(0);
    else
        (void)servers_command(0, "CONFIG", "SET", "min-replicas-to-write", "1", NULL);
    ck_assert_int_eq(redlock_client_new(servers_uri(0), &options, &client, &error), 0);
    ck_assert_int_eq(try_acquire(TTL_MS), REDLOCK_NO_QUORUM);
    (void)snprintf(expected, sizeof expected,
                   "cannot lock 'job': %s%s: ", _i == 0 ? "cannot reach " : "", servers_address(0));
    ASSERT_MESSAGE(expected);
    ASSERT_MESSAGE(_i == 0 ? "refused" : "NOREPLICAS");
    ck_assert_ptr_null(strstr(error.message, "required"));
}
END_TEST

START_TEST(test_quarantine_ends_by_waiting)
{
    options.max_ttl_ms = 1000;
    connect_client();
    ck_assert_int_eq(try_acquire(1000), REDLOCK_QUARANTINED);
    ASSERT_MESSAGE("wait_ms");
    lock_options.wait_ms = TTL_MS;
    ck_assert_int_eq(try_acquire(1000), 0);
}
END_TEST

START_TEST(test_wait_ready_mentions_no_lock_or_lock_option)
{
    options.max_ttl_ms = TTL_MS;
    connect_client();
    AWAIT(redlock_wait_ready(client, 0, &error) == REDLOCK_TIMED_OUT &&
          error.cause == REDLOCK_QUARANTINED);
    ASSERT_MESSAGE("Retry with this client in");
    ck_assert_ptr_null(strstr(error.message, "wait_ms"));
    ck_assert_ptr_null(strstr(error.message, "for the lock"));
}
END_TEST

START_TEST(test_ttl_out_of_range)
{
    options.max_ttl_ms = TTL_MS;
    servers_skip_quarantine(NODES);
    connect_client();
    ck_assert_int_eq(try_acquire(2), REDLOCK_ERR_ARGUMENT);
    ASSERT_MESSAGE("TTL 2 ms");
    ck_assert_int_eq(try_acquire(TTL_MS + 1), REDLOCK_ERR_ARGUMENT);
    ASSERT_MESSAGE("TTL 60001 ms exceeds the maximum TTL of 60000 ms");
    lock_options.renew = 1;
    ck_assert_int_eq(try_acquire(TTL_MS), 0);

    options.max_ttl_ms = TTL_MS + 1;
    connect_client();
    ck_assert_int_eq(try_acquire(TTL_MS + 1), 0);
}
END_TEST

START_TEST(test_ttl_of_an_extend_must_exceed_the_margin)
{
    int (*extend)(redlock_lock *, int64_t, redlock_error *) =
        _i == 0 ? redlock_extend : redlock_start_extend;
    redlock_lock *lock;

    connect_client();
    lock_options.min_validity_ms = TTL_MS / 2;
    ck_assert_int_eq(try_acquire(TTL_MS / 2), REDLOCK_ERR_ARGUMENT);
    ck_assert_int_eq(redlock_acquire(client, "job", TTL_MS, &lock_options, &lock, &error), 0);
    ck_assert_int_eq(extend(lock, TTL_MS / 2, &error), REDLOCK_ERR_ARGUMENT);
    ASSERT_MESSAGE("min_validity_ms");
    ck_assert_int_eq(extend(lock, -1, &error), REDLOCK_ERR_ARGUMENT);
    ck_assert_int_eq(extend(lock, REDLOCK_MAX_TTL_MS + 1, &error), REDLOCK_ERR_ARGUMENT);
    ck_assert_int_eq(extend(lock, REDLOCK_MAX_TTL_MS, &error), REDLOCK_OK);
}
END_TEST

START_TEST(test_every_wait_times_out_with_one_code)
{
    redlock_lock *lock;

    connect_client();
    ck_assert_int_eq(redlock_acquire(client, "job", TTL_MS, NULL, &lock, NULL), 0);
    lock_options.wait_ms = 10;
    ck_assert_int_eq(try_acquire(TTL_MS), REDLOCK_TIMED_OUT);
    ck_assert_int_eq(error.cause, REDLOCK_BUSY);
    ck_assert_int_eq(redlock_release(lock, NULL), 0);

    for (int i = 0; i < NODES; i++)
        (void)servers_command(i, "SET", "job", "other", "PX", "60000", NULL);
    lock_options.wait_ms = 1000;
    ck_assert_int_eq(try_acquire(TTL_MS), REDLOCK_TIMED_OUT);
    ck_assert_int_eq(error.cause, REDLOCK_BUSY);

    for (int i = 0; i < NODES; i++)
        servers_kill(i);
    ck_assert_int_eq(try_acquire(TTL_MS), REDLOCK_TIMED_OUT);
    ck_assert_int_eq(error.cause, REDLOCK_NO_QUORUM);
}
END_TEST

START_TEST(test_invalid_lock_options_are_named)
{
    connect_client();
    lock_options.max_hold_ms = -5;
    ck_assert_int_eq(try_acquire(TTL_MS), REDLOCK_ERR_ARGUMENT);
    ASSERT_MESSAGE("max_hold_ms is -5");
    lock_options = (redlock_lock_options){.reserved = {1}};
    ck_assert_int_eq(try_acquire(TTL_MS), REDLOCK_ERR_UNSUPPORTED);
    ASSERT_MESSAGE("redlock_lock_options has nonzero reserved bytes");
    lock_options = (redlock_lock_options){0};
    ck_assert_int_eq(try_acquire(TTL_MS), 0);
}
END_TEST

/* Run the external loop until the lock raises REDLOCK_EVENT_DONE, and return the result. */
static int process_until_done(redlock_lock *lock)
{
    while (redlock_next_event(lock) != REDLOCK_EVENT_DONE)
        run_loop_once(client);
    return redlock_poll_result(lock, &error);
}

START_TEST(test_imported_ttl_is_limited_to_the_maximum)
{
    char ticket[REDLOCK_TICKET_LEN];
    redlock_lock *lock;

    connect_client();
    ck_assert_int_eq(redlock_acquire(client, "job", 2 * TTL_MS, NULL, &lock, NULL), 0);
    ck_assert_int_eq(redlock_detach(lock, ticket, sizeof ticket, NULL), 0);
    options.max_ttl_ms = TTL_MS;
    servers_skip_quarantine(NODES);
    connect_client();
    ck_assert_int_eq(redlock_import(client, "job", ticket, NULL, &lock, NULL), 0);
    ck_assert_int_eq(redlock_start_extend(lock, 1, NULL), REDLOCK_ERR_ARGUMENT);
    ck_assert_int_eq(redlock_extend(lock, 2 * TTL_MS, &error), REDLOCK_ERR_ARGUMENT);
    ASSERT_MESSAGE("TTL 120000 ms");
    ck_assert_int_eq(redlock_extend(lock, 0, &error), 0);
    ck_assert_int_le(redlock_remaining_ms(lock), TTL_MS);
    ck_assert_int_eq(redlock_release(lock, NULL), 0);
}
END_TEST

/* An extend reads the sockets first, which must not let it overtake the previous result. */
START_TEST(test_extend_is_refused_until_the_previous_result_is_delivered)
{
    redlock_lock *lock;

    options.external_loop = 1;
    connect_client();
    ck_assert_int_eq(redlock_start_acquire(client, "job", TTL_MS, NULL, &lock, NULL), 0);
    ck_assert_int_eq(process_until_done(lock), 0);
    ck_assert_int_eq(redlock_start_extend(lock, 0, NULL), 0);
    ck_assert_int_eq(redlock_process(client), 0);
    for (int i = 0; i < 2 * NODES; i++) /* After two round trips, a node has sent its reply. */
        (void)servers_command(i % NODES, "PING", NULL);
    ck_assert_int_eq(redlock_start_extend(lock, 0, NULL), REDLOCK_ERR_STATE);
    ck_assert_int_eq(process_until_done(lock), 0);
    ck_assert_int_eq(redlock_start_release(lock, NULL, NULL), 0);
}
END_TEST

static void count_line(void *counts, int level, const char *line)
{
    (void)line;
    ((int *)counts)[level]++;
}

START_TEST(test_log_level_filters_lines)
{
    int counts[REDLOCK_LOG_DEBUG + 1] = {0};

    options.log = count_line;
    options.log_context = counts;
    options.log_level = _i;
    servers_kill(0);
    servers_kill(1);
    connect_client();
    ck_assert_int_eq(try_acquire(TTL_MS), REDLOCK_NO_QUORUM);
    redlock_client_free(client);
    client = NULL;
    ck_assert_int_gt(counts[REDLOCK_LOG_WARNING], 0);
    for (int level = _i + 1; level <= REDLOCK_LOG_DEBUG; level++)
        ck_assert_int_eq(counts[level], 0);
}
END_TEST

static _Thread_local int callocs_until_failure; /* 0 disables the failure */

void *__real_calloc(size_t count, size_t size);
void *__wrap_calloc(size_t count, size_t size);

void *__wrap_calloc(size_t count, size_t size)
{
    if (callocs_until_failure > 0 && --callocs_until_failure == 0)
        return NULL;
    return __real_calloc(count, size);
}

START_TEST(test_client_creation_reports_out_of_memory)
{
    int attempts = 0, rc;

    do {
        callocs_until_failure = ++attempts;
        rc = redlock_client_new(servers_uri(0), &options, &client, &error);
        callocs_until_failure = 0;
        if (rc == REDLOCK_ERR_MEMORY)
            ASSERT_MESSAGE("out of memory");
    } while (rc != 0);
    ck_assert_int_gt(attempts, 1);
}
END_TEST

START_TEST(test_symlink_loop_in_a_socket_path_is_named)
{
    char directory[] = "/tmp/redlock-XXXXXX", path[32], uri[64];
    int rc;

    ck_assert_ptr_nonnull(mkdtemp(directory));
    (void)snprintf(path, sizeof path, "%s/loop", directory);
    (void)snprintf(uri, sizeof uri, "unix://%s", path);
    ck_assert_int_eq(symlink(path, path), 0);
    ck_assert_int_eq(redlock_client_new(uri, &options, &client, &error), 0);
    rc = try_acquire(TTL_MS);
    ck_assert_int_eq(unlink(path), 0);
    ck_assert_int_eq(rmdir(directory), 0);
    ck_assert_int_eq(rc, REDLOCK_NO_QUORUM);
    ASSERT_MESSAGE("too many levels of symbolic links");
}
END_TEST

static void ignore_lock(void *context, const char *key, size_t key_len,
                        const redlock_inspection *lock)
{
    (void)context;
    (void)key;
    (void)key_len;
    (void)lock;
}

START_TEST(test_misuse_is_explained)
{
    char ticket[REDLOCK_TICKET_LEN];
    redlock_inspection inspection;
    redlock_lock *lock;

    options.external_loop = 1;
    connect_client();
    ck_assert_int_eq(try_acquire(TTL_MS), REDLOCK_ERR_STATE);
    ASSERT_MESSAGE("external_loop");
    ck_assert_int_eq(redlock_wait_ready(client, 1, &error), REDLOCK_ERR_STATE);
    ASSERT_MESSAGE("external_loop");
    ck_assert_int_eq(redlock_wait_ready(client, REDLOCK_WAIT_FOREVER, &error), REDLOCK_ERR_STATE);
    ck_assert_int_eq(redlock_inspect(client, "job", 0, &inspection, NULL, 0, &error),
                     REDLOCK_ERR_STATE);
    ASSERT_MESSAGE("external_loop");
    ck_assert_int_eq(
        redlock_acquire(client, "s", TTL_MS, &(redlock_lock_options){.permits = 2}, &lock, &error),
        REDLOCK_ERR_STATE);
    ASSERT_MESSAGE("external_loop");
    ck_assert_int_eq(redlock_acquire_all(client, (const char *[]){"a", "b"}, 2, TTL_MS, NULL,
                                         (redlock_lock *[2]){0}, &error),
                     REDLOCK_ERR_STATE);
    ASSERT_MESSAGE("external_loop");
    ck_assert_int_eq(redlock_list(client, NULL, ignore_lock, NULL, NULL, 0, &error),
                     REDLOCK_ERR_STATE);
    ASSERT_MESSAGE("external_loop");
    ck_assert_int_eq(redlock_force_release(client, "job", 0, NULL, NULL, NULL, 0, &error),
                     REDLOCK_ERR_STATE);
    ASSERT_MESSAGE("external_loop");

    ck_assert_int_eq(redlock_start_acquire(client, "job", TTL_MS, NULL, &lock, &error), 0);
    ck_assert_int_eq(process_until_done(lock), 0);
    ck_assert_int_eq(redlock_extend(lock, 0, &error), REDLOCK_ERR_STATE);
    ASSERT_MESSAGE("external_loop");
    ck_assert_int_eq(redlock_verify(lock, &error), REDLOCK_ERR_STATE);
    ASSERT_MESSAGE("external_loop");
    ck_assert_int_eq(redlock_detach(lock, ticket, 100, &error), REDLOCK_ERR_ARGUMENT);
    ASSERT_MESSAGE("ticket_size is 100");
    ck_assert_int_eq(redlock_start_extend(lock, 0, &error), 0);
    ck_assert_int_eq(redlock_detach(lock, ticket, sizeof ticket, &error), REDLOCK_ERR_STATE);
    (void)redlock_release(lock, NULL);
}
END_TEST

static char log_text[65536];

static void record_line(void *context, int level, const char *line)
{
    static const char *const levels[] = {
        [REDLOCK_LOG_WARNING] = "W", [REDLOCK_LOG_INFO] = "I", [REDLOCK_LOG_DEBUG] = "D"};
    size_t used = strlen(log_text);

    (void)context;
    (void)snprintf(log_text + used, sizeof log_text - used, "%s %s\n", levels[level], line);
}

static void await_log(const char *part)
{
    while (strstr(log_text, part) == NULL)
        run_loop_once(client);
}

static void connect_logging_client(void)
{
    log_text[0] = '\0';
    options.external_loop = 1;
    options.log = record_line;
    options.log_level = REDLOCK_LOG_DEBUG;
    connect_client();
}

START_TEST(test_healthy_start_logs_that_each_node_can_vote)
{
    char line[128];

    options.max_ttl_ms = 0;
    connect_logging_client();
    for (int i = 0; i < NODES; i++) {
        (void)snprintf(line, sizeof line, "I %s: can vote: it passed the checks",
                       servers_address(i));
        await_log(line);
    }
    ck_assert_msg(!strstr(log_text, "W ") && !strstr(log_text, "quarantine"), "%.900s", log_text);
}
END_TEST

START_TEST(test_log_and_results_explain_a_lock)
{
    char key[sizeof "job"];
    redlock_lock *lock;

    options.prefix = "app:";
    connect_logging_client();
    lock_options.renew = 1;
    ck_assert_int_eq(redlock_start_acquire(client, "job", TTL_MS, &lock_options, &lock, NULL), 0);
    await_log("D app:job: acquire round 1 succeeded: ");
    ck_assert_int_eq(redlock_loss(lock, &error), REDLOCK_OK);
    ck_assert_int_eq(redlock_key(lock, key, sizeof key - 1), REDLOCK_ERR_ARGUMENT);
    ck_assert_int_eq(redlock_key(lock, key, sizeof key), 3);
    ck_assert_str_eq(key, "job");

    for (int i = 0; i < NODES; i++)
        (void)servers_command(i, "ACL", "SETUSER", "default", "-eval", "-set", NULL);
    skip_time(TTL_MS / 3);
    await_log("W the lock 'job' could not be renewed: authentication failed or permission");
    await_log("NOPERM");
    for (int i = 0; i < NODES; i++)
        (void)servers_command(i, "ACL", "SETUSER", "default", "+@all", NULL);
    skip_time(TTL_MS / 10);
    await_log("I the lock 'job' is being renewed again");

    for (int i = 0; i < NODES; i++)
        (void)servers_command(i, "SET", "app:job", "other", NULL);
    skip_time(TTL_MS / 3);
    await_log("W the lock 'job' was lost: another owner has its key");
    ck_assert_int_eq(redlock_loss(lock, &error), REDLOCK_LOST);
    ASSERT_MESSAGE("'job' was lost: another owner");
    ck_assert_int_eq(redlock_release(lock, &error), REDLOCK_LOST);
    ASSERT_MESSAGE("'job' was lost: another owner");
}
END_TEST

START_TEST(test_repeated_connection_error_is_a_warning_once)
{
    char line[128];

    servers_kill(0);
    connect_logging_client();
    (void)snprintf(line, sizeof line, "D %s: ", servers_address(0));
    await_log(line);
    line[0] = 'W';
    ck_assert_ptr_nonnull(strstr(log_text, line));
    ck_assert_ptr_null(strstr(strstr(log_text, line) + 1, line));
    servers_restart(0);
    await_log("connected again");
}
END_TEST

START_TEST(test_permanent_error_ends_a_wait)
{
    static const char *const rules[] = {"resetpass", "-set", "-eval"};

    for (int i = 0; i < NODES; i++)
        (void)servers_command(i, "ACL", "SETUSER", "default", rules[_i], NULL);
    options.max_ttl_ms = _i == 2 ? TTL_MS : 0;
    lock_options.wait_ms = REDLOCK_WAIT_FOREVER;
    connect_client();
    ck_assert_int_eq(try_acquire(TTL_MS), REDLOCK_ERR_AUTH);
    ASSERT_MESSAGE(_i == 0 ? "NOAUTH" : "NOPERM");
    ck_assert_int_eq(redlock_wait_ready(client, REDLOCK_WAIT_FOREVER, NULL),
                     _i == 1 ? REDLOCK_OK : REDLOCK_ERR_AUTH);
}
END_TEST

START_TEST(test_wait_succeeds_with_corrected_credentials)
{
    for (int i = 0; i < NODES; i++)
        (void)servers_command(i, "CONFIG", "SET", "requirepass", "secret", NULL);
    lock_options.wait_ms = REDLOCK_WAIT_FOREVER;
    connect_client();
    ck_assert_int_eq(try_acquire(TTL_MS), REDLOCK_ERR_AUTH);
    ck_assert_int_eq(redlock_set_password(client, "secret", NULL), 0);
    ck_assert_int_eq(try_acquire(TTL_MS), REDLOCK_OK);
}
END_TEST

START_TEST(test_marker_of_the_wrong_type_has_a_remedy)
{
    for (int i = 0; i < NODES; i++)
        (void)servers_command(i, "LPUSH", "libredlock:marker", "x", NULL);
    options.max_ttl_ms = TTL_MS;
    connect_client();
    ck_assert_int_eq(try_acquire(TTL_MS), REDLOCK_NO_QUORUM);
    ASSERT_MESSAGE("run DEL libredlock:marker");
    for (int i = 0; i < NODES; i++)
        (void)servers_command(i, "DEL", "libredlock:marker", NULL);
    for (int i = 0; i < NODES; i++)
        AWAIT(try_acquire(TTL_MS) != 0 && is_quarantined(client, i));
    AWAIT(is_idle_with_nodes(client, NODES));
    skip_time(QUARANTINE_MS);
    AWAIT(try_acquire(TTL_MS) == 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("errors");
    TCase *tcase = test_add_case(suite, "errors", start, stop);

    tcase_add_test(tcase, test_uri_list_is_validated);
    tcase_add_test(tcase, test_zero_options_work_and_reserved_bytes_are_refused);
    tcase_add_loop_test(tcase, test_missing_or_wrong_password, 0, 2);
    tcase_add_test(tcase, test_missing_key_is_explained);
    tcase_add_test(tcase, test_outage_is_not_blamed_on_one_password);
    tcase_add_test(tcase, test_five_different_causes_are_all_named);
    tcase_add_test(tcase, test_each_failed_operation_names_its_key);
    tcase_add_loop_test(tcase, test_failure_of_the_only_node_mentions_no_quorum, 0, 2);
    tcase_add_test(tcase, test_quarantine_ends_by_waiting);
    tcase_add_test(tcase, test_wait_ready_mentions_no_lock_or_lock_option);
    tcase_add_test(tcase, test_ttl_out_of_range);
    tcase_add_loop_test(tcase, test_ttl_of_an_extend_must_exceed_the_margin, 0, 2);
    tcase_add_test(tcase, test_every_wait_times_out_with_one_code);
    tcase_add_test(tcase, test_invalid_lock_options_are_named);
    tcase_add_loop_test(tcase, test_log_level_filters_lines, REDLOCK_LOG_WARNING,
                        REDLOCK_LOG_DEBUG);
    tcase_add_test(tcase, test_imported_ttl_is_limited_to_the_maximum);
    tcase_add_test(tcase, test_extend_is_refused_until_the_previous_result_is_delivered);
    tcase_add_test(tcase, test_client_creation_reports_out_of_memory);
    tcase_add_test(tcase, test_symlink_loop_in_a_socket_path_is_named);
    tcase_add_test(tcase, test_healthy_start_logs_that_each_node_can_vote);
    tcase_add_test(tcase, test_log_and_results_explain_a_lock);
    tcase_add_test(tcase, test_repeated_connection_error_is_a_warning_once);
    tcase_add_loop_test(tcase, test_permanent_error_ends_a_wait, 0, 3);
    tcase_add_test(tcase, test_wait_succeeds_with_corrected_credentials);
    tcase_add_test(tcase, test_marker_of_the_wrong_type_has_a_remedy);
    tcase_add_test(tcase, test_misuse_is_explained);
    return test_run_suite(suite);
}
