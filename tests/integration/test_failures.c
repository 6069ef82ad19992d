/*
 * Server errors, restarts, late or lost replies, and broken connections. The tests check the
 * result, that the client removes its own keys, and that keys of other owners remain. A proxy
 * delays or discards traffic where needed.
 */
#include <check.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <arpa/inet.h>

#include "locking.h"
#include "proxy.h"
#include "redlock.h"
#include "servers.h"
#include "strict_mode.h"
#include "support.h"

enum {
    LONG_MS = 60000
};

/* ---- helpers ------------------------------------------------------------ */

static void assert_other_owner(int i)
{
    const char *value = servers_command(i, "GET", "job", NULL);
    ck_assert_msg(value != NULL && strcmp(value, "other") == 0, "server %d", i);
}

/* A blocking call in its own thread. It extends or releases `lock`. If `lock` is NULL, it
 * acquires and releases "job". */
struct call {
    pthread_t thread;
    redlock_client *client;
    struct lock_request request;
    redlock_lock *lock;
    bool extending;
    int rc;
};

static void *run_call(void *argument)
{
    struct call *call = argument;

    if (call->lock == NULL)
        call->rc = try_lock(call->client, &call->request);
    else
        call->rc = call->extending ? redlock_extend(call->lock, 0, test_error())
                                   : redlock_release(call->lock, test_error());
    return NULL;
}

static void start_call(struct call *call)
{
    ck_assert_int_eq(pthread_create(&call->thread, NULL, run_call, call), 0);
}

static int end_call(struct call *call)
{
    ck_assert_int_eq(pthread_join(call->thread, NULL), 0);
    return call->rc;
}

/* The proxy of each server, or NULL for a direct connection. */
static struct proxy *proxies[N];
static const char *uris[N];

/* Create a connected client that reaches the last `n` servers through proxies. */
static redlock_client *client_through(int n, int64_t node_timeout_ms)
{
    redlock_client *client;

    for (int i = 0; i < N; i++) {
        proxies[i] = i < N - n ? NULL : proxy_new(servers_port(i));
        uris[i] = proxies[i] == NULL ? servers_uri(i) : proxy_uri(proxies[i]);
    }
    client = client_of(uris, N, node_timeout_ms);
    AWAIT(is_idle_with_nodes(client, N));
    return client;
}

static void free_all(redlock_client *client)
{
    redlock_client_free(client);
    for (int i = 0; i < N; i++)
        proxy_free(proxies[i]);
}

/* ---- partial failures, and lost or late replies -------------------------- */

START_TEST(test_quorum_is_based_on_configured_nodes)
{
    struct lock_request request = lock_request(LONG_TTL_MS, 0);
    redlock_client *client;

    for (int i = 2; i < N; i++)
        servers_kill(i);
    client = client_of(servers_uris(), N, 2000);
    assert_rc(try_lock(client, &request), REDLOCK_NO_QUORUM);
    for (int i = 2; i < N; i++) {
        servers_restart(i);
        set_other_owner(i);
    }
    AWAIT(is_idle_with_nodes(client, N));
    assert_rc(try_lock(client, &request), REDLOCK_BUSY);
    AWAIT(!has_key(0) && !has_key(1));
    for (int i = 2; i < N; i++)
        assert_other_owner(i);
    redlock_client_free(client);
}
END_TEST

/* Node 2 executes the SET, but its reply is lost. With _i == 1, the connection also breaks. */
START_TEST(test_lost_reply_leaves_no_key)
{
    redlock_client *client = client_through(3, 1500);
    struct lock_request request = lock_request(30000, 0);

    set_other_owner(3);
    set_other_owner(4);
    servers_reset_counts();
    proxy_set_at(proxies[2], "SET", 1, PROXY_REPLIES, PROXY_SWALLOW);
    assert_rc(try_lock(client, &request), REDLOCK_BUSY);
    ck_assert_int_eq(results[2].vote, REDLOCK_VOTE_TIMEOUT);
    ck_assert_ptr_nonnull(strstr(results[2].text, "1500 ms"));
    ck_assert_int_eq(servers_count(2, "set"), 1);
    if (_i == 1)
        proxy_cut(proxies[2]);
    for (int i = 0; i < 3; i++)
        AWAIT(!has_key(i));
    assert_other_owner(3);
    assert_other_owner(4);
    free_all(client);
}
END_TEST

/* The release is pipelined behind each delayed SET. */
START_TEST(test_late_grants_of_a_failed_attempt_are_released)
{
    redlock_client *client = client_through(3, 200);
    struct lock_request request = lock_request(30000, 0);

    servers_reset_counts();
    for (int i = 2; i < N; i++)
        proxy_set(proxies[i], PROXY_REQUESTS, PROXY_HOLD);
    assert_rc(try_lock(client, &request), REDLOCK_NO_QUORUM);
    AWAIT(servers_with_key("job") == 0);
    for (int i = 2; i < N; i++) {
        ck_assert_int_eq(results[i].vote, REDLOCK_VOTE_TIMEOUT);
        proxy_await_command(proxies[i], "EVAL", 1);
        proxy_set(proxies[i], PROXY_REQUESTS, PROXY_PASS);
        AWAIT(servers_count(i, "set") == 1 && servers_count(i, "eval") == 1 && !has_key(i));
    }
    free_all(client);
}
END_TEST

START_TEST(test_late_reply_is_not_matched_to_the_next_request)
{
    struct proxy *proxy = proxy_new(servers_port(0));
    const char *uri = proxy_uri(proxy);
    redlock_client *client = client_of(&uri, 1, 2000);
    struct lock_request request = lock_request(30000, 0);
    struct call call = {.client = client, .request = request};
    redlock_lock *lock = NULL;

    set_other_owner(0);
    AWAIT(is_idle_with_nodes(client, 1));
    proxy_set(proxy, PROXY_REPLIES, PROXY_HOLD);
    ck_assert_int_eq(
        redlock_acquire(client, "first", request.ttl_ms, &request.options, &lock, test_error()),
        REDLOCK_NO_QUORUM);
    ck_assert_str_eq(servers_command(0, "GET", "job", NULL), "other");
    start_call(&call); /* "job" has another owner, but "first" was granted */
    proxy_await_command(proxy, "SET", 2);
    proxy_set(proxy, PROXY_REPLIES, PROXY_PASS);
    ck_assert_int_eq(end_call(&call), REDLOCK_BUSY);
    AWAIT(is_idle_with_nodes(client, 1));
    ck_assert_uint_ge(stats_of(client).late_replies, 1);
    ck_assert_str_eq(servers_command(0, "EXISTS", "first", NULL), "0");
    assert_other_owner(0);
    redlock_client_free(client);
    proxy_free(proxy);
}
END_TEST

/* A connection breaks with a SET in flight, and the release overtakes it on a new connection. A
 * second release, one node timeout later, deletes the key. */
START_TEST(test_second_release_deletes_an_overtaken_set)
{
    redlock_client *client = client_through(1, 1500);
    struct lock_request request = lock_request(30000, 0);
    redlock_lock *lock;

    servers_reset_counts();
    proxy_set_at(proxies[4], "SET", 1, PROXY_REQUESTS, PROXY_HOLD);
    lock = acquire(client, &request);
    proxy_await_command(proxies[4], "SET", 1);
    proxy_cut(proxies[4]);
    AWAIT(is_idle_with_nodes(client, N));
    assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
    AWAIT(servers_count(4, "eval") == 1);
    ck_assert_int_eq(servers_count(4, "set"), 0);
    proxy_deliver(proxies[4]);
    ck_assert_int_eq(servers_count(4, "set"), 1);
    AWAIT(servers_count(4, "eval") == 2 && !has_key(4));
    AWAIT(stats_of(client).cleanups == 0);
    free_all(client);
}
END_TEST

/* A resumed server executes queued SETs from a connection that the client has already closed. */
START_TEST(test_sets_queued_at_a_paused_server_are_released)
{
    redlock_options options = options_with_timeouts(2000);
    struct lock_request request = lock_request(30000, 0);
    redlock_client *client;

    client = new_client(servers_uris(), N, &options);
    AWAIT(is_idle_with_nodes(client, N));
    servers_reset_counts();
    servers_suspend(0);
    servers_suspend(4);
    for (int round = 0; round < 5; round++)
        assert_rc(try_lock(client, &request), REDLOCK_OK);
    AWAIT(stats_of(client).disconnects == 2);
    servers_resume(0);
    servers_resume(4);
    AWAIT(is_idle_with_nodes(client, N) && stats_of(client).cleanups == 0);
    ck_assert_int_ge(servers_count(0, "set"), 1);
    AWAIT(servers_with_key("job") == 0);
    redlock_client_free(client);
}
END_TEST

/* The acquire is cancelled (_i == 0) or times out (_i == 1) after two of five grants. */
START_TEST(test_aborted_acquire_releases_partial_grants)
{
    redlock_client *client = client_through(3, UNREACHED_MS);
    struct call call = {.client = client, .request = lock_request(30000, 0)};
    redlock_cancel_handle *cancel = NULL;

    ck_assert_int_eq(redlock_cancel_new(&cancel), 0);
    for (int i = 2; i < N; i++)
        proxy_set(proxies[i], PROXY_REQUESTS, PROXY_HOLD);
    call.request.options.cancel = cancel;
    call.request.options.wait_ms = _i == 0 ? 0 : 2000;
    start_call(&call);
    AWAIT(servers_with_key("job") == 2);
    if (_i == 0)
        redlock_cancel(cancel);
    assert_rc(end_call(&call), _i == 0 ? REDLOCK_CANCELLED : REDLOCK_TIMED_OUT);
    AWAIT(servers_with_key("job") == 0);
    for (int i = 2; i < N; i++) {
        proxy_set(proxies[i], PROXY_REQUESTS, PROXY_PASS);
        AWAIT(servers_count(i, "eval") == 1 && !has_key(i));
    }
    free_all(client);
    redlock_cancel_free(cancel);
}
END_TEST

/* The release returns REDLOCK_EXPIRED and sends at most one request to each node. */
START_TEST(test_release_of_an_expired_lease)
{
    redlock_client *client = client_of(servers_uris(), N, UNREACHED_MS);
    struct lock_request request = lock_request(LONG_TTL_MS, 0);
    redlock_lock *lock;

    AWAIT(is_idle_with_nodes(client, N));
    lock = acquire(client, &request);
    AWAIT(is_idle_with_nodes(client, N));
    servers_reset_counts();
    skip_time(LONG_TTL_MS);
    AWAIT(!redlock_is_held(lock) && servers_with_key("job") == 0);
    set_other_owner(0);
    ck_assert_int_eq(redlock_release(lock, test_error()), REDLOCK_EXPIRED);
    AWAIT(is_idle_with_nodes(client, N) && stats_of(client).cleanups == 0);
    for (int i = 0; i < N; i++)
        ck_assert_int_le(servers_count(i, "eval"), 1);
    assert_other_owner(0);
    redlock_client_free(client);
}
END_TEST

START_TEST(test_quorum_after_the_ttl_is_expired)
{
    redlock_client *client = client_through(3, LONG_MS);
    struct call call = {.client = client, .request = lock_request(1500, 0)};

    for (int i = 2; i < N; i++)
        proxy_set(proxies[i], PROXY_REPLIES, PROXY_HOLD);
    start_call(&call);
    for (int i = 2; i < N; i++)
        proxy_await_held(proxies[i], PROXY_REPLIES, 5);
    AWAIT(servers_with_key("job") == 0);
    for (int i = 2; i < N; i++)
        proxy_set(proxies[i], PROXY_REPLIES, PROXY_PASS);
    assert_rc(end_call(&call), REDLOCK_EXPIRED);
    ck_assert_int_eq(servers_with_key("job"), 0);
    free_all(client);
}
END_TEST

/* ---- every combination of replies ---------------------------------------- */

enum state {
    OURS,
    MISSING,
    OTHER_OWNER,
    TIMEOUT,
    STATES
};

/* Advance to the next of the 56 sorted combinations of node states. Returns false after the
 * last. */
static bool next_combination(enum state states[N])
{
    int i = N - 1;

    while (i >= 0 && states[i] == STATES - 1)
        i--;
    for (int j = i + 1; j < N && i >= 0; j++)
        states[j] = states[i] + 1;
    if (i >= 0)
        states[i]++;
    return i >= 0;
}

/* Acquire on all five nodes, then put node (i + turn) % N into `states[i]`. Returns the lock. */
static redlock_lock *hold_combination(redlock_client *client, const struct lock_request *request,
                                      const enum state *states, int turn)
{
    redlock_lock *lock = acquire(client, request);

    AWAIT(is_idle_with_nodes(client, N));
    assert_rc(redlock_extend(lock, 0, test_error()), REDLOCK_OK);
    AWAIT(is_idle_with_nodes(client, N));
    for (int i = 0; i < N; i++) {
        int at = (i + turn) % N;
        if (states[i] == MISSING)
            (void)servers_command(at, "DEL", "job", NULL);
        if (states[i] == OTHER_OWNER)
            set_other_owner(at);
        if (states[i] == TIMEOUT)
            proxy_set(proxies[at], PROXY_REQUESTS, PROXY_HOLD);
    }
    return lock;
}

/* Return whether `rc` is correct for an extend or release. `n` is the node count per state. */
static bool is_expected_result(const int *n, bool extending, int rc)
{
    if (n[OURS] >= 3)
        return rc == REDLOCK_OK;
    if (extending) /* the lock is not lost while three nodes may have the key */
        return rc == (n[OURS] + n[TIMEOUT] >= 3 ? REDLOCK_NO_QUORUM : REDLOCK_LOST);
    if (n[TIMEOUT] >= 3)
        return rc == REDLOCK_NO_QUORUM;
    return rc == REDLOCK_LOST;
}

/* Extend or release in each combination. Check the result, and that other owners' keys remain. */
static void check_combinations(bool extending, bool with_timeouts)
{
    redlock_client *client = client_through(N, with_timeouts ? 1000 : TOLERANT_MS);
    struct lock_request request = lock_request(30000, 0);
    enum state states[N] = {OURS, OURS, OURS, OURS, OURS};
    int turn = 0;

    do {
        if ((states[N - 1] == TIMEOUT) != with_timeouts) /* the states are sorted */
            continue;

        redlock_lock *lock = hold_combination(client, &request, states, ++turn % N);
        int n[STATES] = {0}, rc = extending ? redlock_extend(lock, 0, test_error())
                                            : redlock_release(lock, test_error());

        for (int i = 0; i < N; i++)
            n[states[i]]++;
        ck_assert_msg(is_expected_result(n, extending, rc),
                      "%d ours, %d missing, %d other, %d timeout: %s", n[OURS], n[MISSING],
                      n[OTHER_OWNER], n[TIMEOUT], redlock_strerror(rc));
        if (extending)
            (void)redlock_release(lock, test_error());
        for (int i = 0; i < N; i++)
            proxy_set(proxies[i], PROXY_REQUESTS, PROXY_PASS);
        AWAIT(stats_of(client).cleanups == 0 && is_idle_with_nodes(client, N));
        for (int i = 0; i < N; i++) {
            int at = (i + turn) % N;
            if (states[i] == OTHER_OWNER)
                assert_other_owner(at);
            ck_assert_int_eq(has_key(at), states[i] == OTHER_OWNER);
            (void)servers_command(at, "DEL", "job", NULL);
        }
    } while (next_combination(states));
    free_all(client);
}

START_TEST(test_every_combination_of_replies)
{
    check_combinations(_i == 0, false);
}
END_TEST

/* Waits for dozens of real timeouts. The simulator covers these combinations in virtual time. */
START_TEST(test_every_combination_with_timeouts)
{
    REQUIRE_TIER(TEST_TIER_FULL);
    check_combinations(_i == 0, true);
}
END_TEST

/* ---- server errors ------------------------------------------------------- */

/* Connect to server `i`, send `line` without reading the reply, and return the socket. */
static int open_connection(int i, const char *line)
{
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_port = htons((in_port_t)servers_port(i))};
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    ck_assert_int_eq(connect(fd, (struct sockaddr *)&address, sizeof address), 0);
    ck_assert_int_eq(send(fd, line, strlen(line), MSG_NOSIGNAL), (ssize_t)strlen(line));
    return fd;
}

/* Wait until server `i` replies to a GET with `error`. */
static void await_error(int i, const char *error)
{
    AWAIT(strncmp(servers_command(i, "GET", "job", NULL), error, strlen(error)) == 0);
}

static void refuse_misconf(int i)
{
    (void)servers_command(i, "CONFIG", "SET", "save", "3600 1000000", NULL);
    (void)servers_command(i, "BGSAVE", NULL); /* fails, because the directory is /proc */
    AWAIT(strstr(servers_command(i, "INFO", "persistence", NULL), "bgsave_status:err") != NULL);
}

static void refuse_oom(int i)
{
    (void)servers_command(i, "CONFIG", "SET", "maxmemory", "1", NULL);
}

static void refuse_readonly(int i)
{
    (void)servers_command(i, "REPLICAOF", "127.0.0.1", "1", NULL);
}

static void refuse_noauth(int i)
{
    (void)servers_command(i, "CONFIG", "SET", "requirepass", "x", NULL);
}

static void refuse_noperm(int i)
{
    (void)servers_command(i, "ACL", "SETUSER", "default", "-set", NULL);
}

static void refuse_busy(int i)
{
    (void)servers_command(i, "CONFIG", "SET", "busy-reply-threshold", "1", NULL);
    (void)open_connection(i, "EVAL 'while true do end' 0\r\n");
    AWAIT(strncmp(servers_command(i, "PING", NULL), "-BUSY", 5) == 0);
}

static void refuse_loading(int i)
{
    /* Loading takes a minute. Each value fills an event interval, so replies stay prompt. */
    (void)servers_command(i, "DEBUG", "POPULATE", "3000", "key", "1024", NULL);
    (void)servers_command(i, "CONFIG", "SET", "rdbcompression", "no", NULL);
    (void)servers_command(i, "CONFIG", "SET", "key-load-delay", "20000", NULL);
    (void)servers_command(i, "CONFIG", "SET", "loading-process-events-interval-bytes", "1024",
                          NULL);
    (void)open_connection(i, "DEBUG RELOAD\r\n");
    await_error(i, "-LOADING");
}

static void refuse_clients(int i)
{
    (void)servers_command(i, "CONFIG", "SET", "maxclients", "1", NULL);
    (void)open_connection(i, "PING\r\n");
    await_error(i, "-ERR max number of clients");
}

static const struct refusal {
    void (*make)(int i);
    const char *text;
    bool at_connect;     /* only new connections are refused */
    void (*undo)(int i); /* called before the next client connects, unless NULL */
} refusals[] = {
    {refuse_misconf, "MISCONF", false, NULL},
    {refuse_oom, "OOM command not allowed", false, NULL},
    {refuse_readonly, "READONLY", false, servers_promote},
    {refuse_noauth, "NOAUTH", true, NULL},
    {refuse_noperm, "NOPERM", false, NULL},
    {refuse_busy, "BUSY Redis is busy running a script", false, NULL},
    {refuse_loading, "LOADING", false, NULL},
    {refuse_clients, "max number of clients", true, NULL},
};

/* Return whether each of the first `n` nodes failed with a message that contains `text`. */
static int nodes_failed_with(const redlock_node_result *nodes, int n, const char *text)
{
    int matches = 0;

    for (int i = 0; i < n; i++)
        matches += (nodes[i].vote == REDLOCK_VOTE_ERROR || nodes[i].vote == REDLOCK_VOTE_DOWN) &&
                   strstr(nodes[i].text, text) != NULL;
    return matches == n;
}

/* Locking works with up to two failing servers. With three, the result must not be REDLOCK_BUSY. */
START_TEST(test_server_errors_are_reported_per_node)
{
    char dir[] = "/tmp/redlock-test-XXXXXX", dump[64];
    const char *arguments[] = {"--enable-debug-command", "local", "--dir", dir, NULL};
    const struct refusal *refusal = &refusals[_i];
    bool fails_handshake = refusal->make == refuse_loading || refusal->make == refuse_busy;
    struct lock_request request = lock_request(20000, 0);
    redlock_node_result now[N];

    ck_assert_ptr_nonnull(mkdtemp(dir));
    if (refusal->make == refuse_misconf)
        arguments[3] = "/proc";
    servers_start_with(N, arguments);
    for (int bad = 0; bad < 3; bad++) {
        redlock_client *client = NULL;
        redlock_lock *lock;

        for (int i = 0; refusal->undo != NULL && i < bad; i++)
            refusal->undo(i);
        if (!refusal->at_connect) {
            client = client_of(servers_uris(), N, 2000);
            AWAIT(is_idle_with_nodes(client, fails_handshake ? N - (size_t)bad : N));
            for (int i = 0; fails_handshake && i < bad; i++)
                AWAIT(strstr(node_health(client, i).text, refusal->text) != NULL);
        }
        for (int i = refusal->undo != NULL ? 0 : bad; i <= bad; i++)
            refusal->make(i);
        if (refusal->at_connect) {
            client = client_of(servers_uris(), N, 2000);
            for (int i = 0; i <= bad; i++)
                AWAIT(strstr(node_health(client, i).text, refusal->text) != NULL);
        }
        if (bad == 2) {
            assert_rc(try_lock(client, &request), strstr(refusal->text, "NOAUTH") != NULL
                                                      ? REDLOCK_ERR_AUTH
                                                      : REDLOCK_NO_QUORUM);
            ck_assert_msg(nodes_failed_with(results, 3, refusal->text), "%s", results[0].text);
        } else {
            lock = acquire(client, &request);
            AWAIT(redlock_node_results(lock, now, N) == N &&
                  nodes_failed_with(now, bad + 1, refusal->text));
            assert_rc(redlock_extend(lock, 0, test_error()), REDLOCK_OK);
            assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
        }
        for (int i = 3; i < N; i++)
            AWAIT(!has_key(i));
        redlock_client_free(client);
    }
    servers_stop();
    (void)snprintf(dump, sizeof dump, "%s/dump.rdb", dir);
    (void)unlink(dump);
    (void)rmdir(dir);
}
END_TEST

START_TEST(test_denied_scripting_fails_extend_and_release)
{
    redlock_client *client = client_of(servers_uris(), N, UNREACHED_MS);
    struct lock_request request = lock_request(LONG_TTL_MS, 0);
    redlock_lock *lock;

    for (int i = 0; i < 3; i++)
        (void)servers_command(i, "ACL", "SETUSER", "default", "-@scripting", NULL);
    AWAIT(is_idle_with_nodes(client, N));
    lock = acquire(client, &request);
    AWAIT(is_idle_with_nodes(client, N));
    assert_rc(redlock_extend(lock, 0, test_error()), REDLOCK_NO_QUORUM);
    ck_assert_msg(nodes_failed_with(results, 3, "NOPERM"), "%s", results[0].text);
    ck_assert_int_eq(redlock_is_held(lock), 1);
    assert_rc(redlock_release(lock, test_error()), REDLOCK_NO_QUORUM);
    ck_assert_msg(nodes_failed_with(results, 3, "NOPERM"), "%s", results[0].text);
    AWAIT(servers_with_key("job") == 3);
    skip_time(LONG_TTL_MS);
    AWAIT(servers_with_key("job") == 0); /* the remaining keys expire */
    AWAIT(stats_of(client).cleanups == 0);
    redlock_client_free(client);
}
END_TEST

START_TEST(test_key_of_the_wrong_type_is_reported_and_kept)
{
    redlock_client *client = new_connected_client();
    struct lock_request request = lock_request(20000, 0);
    redlock_lock *lock = acquire(client, &request);

    AWAIT(is_idle_with_nodes(client, N));
    /* All five nodes are now counted. */
    assert_rc(redlock_extend(lock, 0, test_error()), REDLOCK_OK);
    AWAIT(is_idle_with_nodes(client, N));
    for (int i = 0; i < 3; i++) {
        (void)servers_command(i, "DEL", "job", NULL);
        (void)servers_command(i, "RPUSH", "job", "x", NULL);
        assert_rc(redlock_extend(lock, 0, test_error()), i < 2 ? REDLOCK_OK : REDLOCK_NO_QUORUM);
        AWAIT(redlock_node_results(lock, results, N) == N &&
              nodes_failed_with(results, i + 1, "WRONGTYPE"));
    }
    ck_assert_int_eq(redlock_is_held(lock), 1); /* two nodes have the key, three are unknown */
    assert_rc(redlock_release(lock, test_error()), REDLOCK_NO_QUORUM);
    AWAIT(!has_key(3) && !has_key(4));
    for (int i = 0; i < 3; i++)
        ck_assert_str_eq(servers_command(i, "LLEN", "job", NULL), "1");
    redlock_client_free(client);
}
END_TEST

/* ---- restarts and reconnects --------------------------------------------- */

/* Before each operation, all servers flush their scripts and two of them restart. */
START_TEST(test_script_flush_and_minority_restart_are_tolerated)
{
    redlock_client *client = new_connected_client();
    struct lock_request request = lock_request(20000, 0);
    redlock_lock *lock = NULL;

    for (int step = 0; step < 3; step++) {
        for (int i = 0; i < N; i++) {
            ck_assert_str_eq(servers_command(i, "SCRIPT", "FLUSH", NULL), "OK");
            if (i == step || i == 3)
                crash_and_restart(i);
        }
        if (step == 0)
            lock = acquire(client, &request);
        else if (step == 1)
            assert_rc(redlock_extend(lock, 0, test_error()), REDLOCK_OK);
        else
            assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
        for (int i = 0; i < 2 && step < 2; i++) { /* restore the keys, then count them */
            AWAIT(is_idle_with_nodes(client, N));
            assert_rc(redlock_extend(lock, 0, test_error()), REDLOCK_OK);
        }
        AWAIT(servers_with_key("job") == (step < 2 ? N : 0) && is_idle_with_nodes(client, N));
    }
    redlock_client_free(client);
}
END_TEST

/* All connections are in their handshake when an extend (_i == 0) or release (_i == 1) starts.
 * The handshakes complete in reverse node order. */
START_TEST(test_extend_and_release_wait_for_reconnects)
{
    redlock_client *client = client_through(N, 5000);
    struct lock_request request = lock_request(20000, 0);
    struct call call = {.extending = _i == 0};

    proxy_set(proxies[3], PROXY_REPLIES, PROXY_HOLD);
    proxy_set(proxies[4], PROXY_REPLIES, PROXY_HOLD);
    call.lock = acquire(client, &request);
    proxy_set(proxies[3], PROXY_REPLIES, PROXY_PASS);
    proxy_set(proxies[4], PROXY_REPLIES, PROXY_PASS);
    AWAIT(is_idle_with_nodes(client, N));
    for (int i = 0; i < N; i++) {
        proxy_refuse(proxies[i], 1);
        proxy_cut(proxies[i]);
        proxy_set(proxies[i], PROXY_REPLIES, PROXY_HOLD);
        proxy_refuse(proxies[i], 0);
    }
    for (int i = 0; i < N; i++)
        proxy_await_held(proxies[i], PROXY_REPLIES, 5); /* "+OK\r\n" in the handshake */
    start_call(&call);
    for (int i = N - 1; i >= 0; i--) {
        (void)poll(NULL, 0, 20);
        proxy_set(proxies[i], PROXY_REPLIES, PROXY_PASS);
    }
    assert_rc(end_call(&call), REDLOCK_OK);
    if (_i == 0)
        assert_rc(redlock_release(call.lock, test_error()), REDLOCK_OK);
    AWAIT(servers_with_key("job") == 0);
    free_all(client);
}
END_TEST

/* A write to a dead peer raises SIGPIPE, which by default ends the process. */
START_TEST(test_dead_peers_raise_no_signal)
{
    redlock_client *client = client_through(N, 2000);
    struct lock_request request = lock_request(20000, 5000);

    ck_assert(signal(SIGPIPE, SIG_DFL) != SIG_ERR);
    for (int round = 0; round < 50; round++) {
        for (int i = 0; i < N; i++)
            proxy_cut(proxies[i]);
        assert_rc(try_lock(client, &request), REDLOCK_OK);
    }
    ck_assert_uint_ge(stats_of(client).disconnects, 50);
    AWAIT(servers_with_key("job") == 0);
    free_all(client);
}
END_TEST

/* ---- a paused owner ----------------------------------------------------- */

/* Acquire a lock, block in read() while the test pauses this process, and check that the lock
 * has expired. Returns 0, or the number of the first failed check. */
static int run_paused_holder(int from_test, int to_test)
{
    redlock_options options = options_with_timeouts(UNREACHED_MS);
    redlock_client *client = new_client(servers_uris(), N, &options);
    struct lock_request request = lock_request(LONG_TTL_MS, 0);
    redlock_lock *lock = NULL;
    char byte = 'x';

    AWAIT(is_idle_with_nodes(client, N));
    if (redlock_acquire(client, "job", request.ttl_ms, &request.options, &lock, test_error()) !=
            0 ||
        redlock_is_held(lock) != 1)
        return 1;
    if (write(to_test, &byte, 1) != 1 || read(from_test, &byte, 1) != 1)
        return 2;
    skip_client_time(LONG_TTL_MS); /* the time that the test skipped during the pause */
    if (redlock_is_held(lock) != 0 || redlock_remaining_ms(lock) != 0)
        return 3;
    if (redlock_extend(lock, 0, test_error()) != REDLOCK_EXPIRED)
        return 4;
    if (redlock_release(lock, test_error()) != REDLOCK_EXPIRED)
        return 5;
    AWAIT(stats_of(client).cleanups == 0);
    redlock_client_free(client);
    return 0;
}

/* An owner is stopped until another client has acquired the lock. When it resumes, it reports the
 * lock as expired and leaves the keys of the next owner alone. */
START_TEST(test_paused_holder_sees_expiry)
{
    redlock_client *client;
    struct lock_request request = lock_request(20000, 10000);
    int to_holder[2], to_test[2], status;
    char byte = 'x';
    pid_t holder;

    ck_assert(pipe(to_holder) == 0 && pipe(to_test) == 0);
    holder = fork();
    if (holder == 0)
        _exit(run_paused_holder(to_holder[0], to_test[1]));
    ck_assert_int_eq(read(to_test[0], &byte, 1), 1);
    AWAIT(servers_with_key("job") == N);
    ck_assert_int_eq(kill(holder, SIGSTOP), 0);
    ck_assert_int_eq(waitpid(holder, &status, WUNTRACED), holder);
    ck_assert_int_eq(write(to_holder[1], &byte, 1), 1); /* lets the owner continue on SIGCONT */
    skip_time(LONG_TTL_MS);
    client = new_connected_client();
    assert_rc(try_lock(client, &request), REDLOCK_OK);
    AWAIT(servers_with_key("job") == 0);
    for (int i = 0; i < N; i++)
        set_other_owner(i);
    ck_assert_int_eq(kill(holder, SIGCONT), 0);
    ck_assert_int_eq(waitpid(holder, &status, 0), holder);
    ck_assert_int_eq(WIFEXITED(status) ? WEXITSTATUS(status) : -1, 0);
    for (int i = 0; i < N; i++)
        assert_other_owner(i);
    redlock_client_free(client);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("failures");
    TCase *partial = tcase_create("partial"), *errors = tcase_create("errors");
    TCase *reconnects = tcase_create("reconnects");

    tcase_add_checked_fixture(partial, start_with_clocks, servers_stop);
    tcase_set_timeout(partial, 120);
    tcase_add_test(partial, test_quorum_is_based_on_configured_nodes);
    tcase_add_loop_test(partial, test_lost_reply_leaves_no_key, 0, 2);
    tcase_add_test(partial, test_late_grants_of_a_failed_attempt_are_released);
    tcase_add_test(partial, test_late_reply_is_not_matched_to_the_next_request);
    tcase_add_test(partial, test_second_release_deletes_an_overtaken_set);
    tcase_add_test(partial, test_sets_queued_at_a_paused_server_are_released);
    tcase_add_loop_test(partial, test_aborted_acquire_releases_partial_grants, 0, 2);
    tcase_add_test(partial, test_release_of_an_expired_lease);
    tcase_add_test(partial, test_quorum_after_the_ttl_is_expired);
    tcase_add_loop_test(partial, test_every_combination_of_replies, 0, 2);
    tcase_add_loop_test(partial, test_every_combination_with_timeouts, 0, 2);
    suite_add_tcase(suite, partial);
    tcase_set_timeout(errors, 60);
    tcase_add_loop_test(errors, test_server_errors_are_reported_per_node, 0,
                        (int)(sizeof refusals / sizeof refusals[0]));
    suite_add_tcase(suite, errors);
    tcase_add_checked_fixture(reconnects, start_with_clocks, servers_stop);
    tcase_set_timeout(reconnects, 60);
    tcase_add_test(reconnects, test_denied_scripting_fails_extend_and_release);
    tcase_add_test(reconnects, test_key_of_the_wrong_type_is_reported_and_kept);
    tcase_add_test(reconnects, test_script_flush_and_minority_restart_are_tolerated);
    tcase_add_loop_test(reconnects, test_extend_and_release_wait_for_reconnects, 0, 2);
    tcase_add_test(reconnects, test_dead_peers_raise_no_signal);
    tcase_add_test(reconnects, test_paused_holder_sees_expiry);
    suite_add_tcase(suite, reconnects);
    return test_run_suite(suite);
}
