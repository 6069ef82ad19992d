/* Error replies of real servers, restarts, and broken connections. */
#include <check.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <arpa/inet.h>

#include "locking.h"
#include "proxy.h"
#include "redlock.h"
#include "servers.h"
#include "strict_mode.h"
#include "support.h"

/* ---- helpers ------------------------------------------------------------ */

/* A blocking call in its own thread. It extends or releases `lock`. */
struct call {
    pthread_t thread;
    redlock_lock *lock;
    bool extending;
    int rc;
};

static void *run_call(void *argument)
{
    struct call *call = argument;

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

static struct proxy *proxies[N];
static const char *uris[N];

/* Create a connected client that reaches each server through a proxy. */
static redlock_client *client_through_proxies(int64_t node_timeout_ms)
{
    redlock_client *client;

    for (int i = 0; i < N; i++) {
        proxies[i] = proxy_new(servers_port(i));
        uris[i] = proxy_uri(proxies[i]);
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

/* ---- paused servers ------------------------------------------------------ */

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

/* ---- error replies ------------------------------------------------------- */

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
    (void)servers_command(i, "CONFIG", "SET", "lua-time-limit", "1", NULL);
    (void)open_connection(i, "EVAL 'while true do end' 0\r\n");
    AWAIT(strncmp(servers_command(i, "PING", NULL), "-BUSY", 5) == 0);
}

static void refuse_loading(int i)
{
    (void)open_connection(i, "DEBUG RELOAD\r\n");
    await_error(i, "-LOADING");
}

static void refuse_clients(int i)
{
    char reply;

    ck_assert_int_eq(read(open_connection(i, "CONFIG SET maxclients 1\r\n"), &reply, 1), 1);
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
    {refuse_busy, "is busy running a script", false, NULL},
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
    static const char *const unwritable[] = {"--dir", "/proc", NULL};
    const struct refusal *refusal = &refusals[_i];
    bool fails_handshake = refusal->make == refuse_loading || refusal->make == refuse_busy;
    struct lock_request request = lock_request(20000, 0);
    redlock_node_result now[N];

    servers_start_with(N, refusal->make == refuse_misconf ? unwritable : NULL);
    for (int i = 0; refusal->make == refuse_loading && i < 3; i++) {
        REQUIRE_SETTING(i, SERVERS_LOADING_INTERVAL);
        servers_slow_down_loading(i);
    }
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
            assert_rc(try_lock(client, &request), strstr(refusal->text, "NOAUTH") != NULL ||
                                                          strstr(refusal->text, "NOPERM") != NULL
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
    redlock_client *client = client_through_proxies(5000);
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
    redlock_client *client = client_through_proxies(2000);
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

int main(void)
{
    Suite *suite = suite_create("failures");
    TCase *errors = test_add_case(suite, "errors", NULL, NULL);
    TCase *reconnects = test_add_case(suite, "reconnects", start_five_servers, servers_stop);

    tcase_add_loop_test(errors, test_server_errors_are_reported_per_node, 0,
                        (int)(sizeof refusals / sizeof refusals[0]));
    tcase_add_test(reconnects, test_sets_queued_at_a_paused_server_are_released);
    tcase_add_test(reconnects, test_key_of_the_wrong_type_is_reported_and_kept);
    tcase_add_test(reconnects, test_script_flush_and_minority_restart_are_tolerated);
    tcase_add_loop_test(reconnects, test_extend_and_release_wait_for_reconnects, 0, 2);
    tcase_add_test(reconnects, test_dead_peers_raise_no_signal);
    return test_run_suite(suite);
}
