/*
 * TLS on real servers: locking, peer verification, and error messages.
 *
 * The default server certificate is for localhost and 127.0.0.1. tls_servers.h lists the others.
 */
#include <arpa/inet.h>
#include <check.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "async.h"
#include "locking.h"
#include "redlock.h"
#include "servers.h"
#include "strict_mode.h"
#include "support.h"
#include "tls_servers.h"

enum {
    THREADS = 8,
    LOCKS = 25, /* concurrent locks per thread */
    STALL_MS = 1500
};

static void start_five(void)
{
    tls_servers_start(N);
}

static redlock_options tls_options(void)
{
    redlock_options options = options_with_timeouts(TOLERANT_MS);

    options.ca_file = tls_file("ca.crt");
    return options;
}

static redlock_client *tls_client(void)
{
    redlock_options options = tls_options();
    redlock_client *client = new_client(tls_uris(), N, &options);

    AWAIT(is_idle_with_nodes(client, N));
    return client;
}

/* ---- locking ------------------------------------------------------------ */

START_TEST(test_acquire_extend_release)
{
    redlock_client *client = tls_client();
    struct lock_request request = lock_request(LONG_TTL_MS, 0);
    redlock_lock *lock = acquire(client, &request);
    char ticket[REDLOCK_TICKET_LEN];

    AWAIT(servers_with_key("job") == N);
    assert_rc(try_lock(client, &request), REDLOCK_BUSY);
    assert_rc(redlock_extend(lock, 2 * LONG_TTL_MS, test_error()), REDLOCK_OK);
    ck_assert_int_gt(redlock_remaining_ms(lock), LONG_TTL_MS);
    ck_assert_int_eq(redlock_detach(lock, ticket, sizeof ticket, NULL), 0);
    assert_rc(redlock_import(client, "job", ticket, &request.options, &lock, test_error()),
              REDLOCK_OK);
    assert_rc(redlock_extend(lock, 0, test_error()), REDLOCK_OK);
    assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
    AWAIT(servers_with_key("job") == 0);
    redlock_client_free(client);
}
END_TEST

START_TEST(test_renewal)
{
    redlock_options options = options_with_timeouts(LONG_TTL_MS);
    struct lock_request request = lock_request(LONG_TTL_MS, 0);
    redlock_client *client;
    redlock_lock *lock;

    options.ca_file = tls_file("ca.crt");
    client = new_client(tls_uris(), N, &options);
    request.options.renew = 1;
    lock = acquire(client, &request);
    for (int i = 0; i < 4; i++)
        await_renewal(lock);
    ck_assert_int_eq(redlock_is_held(lock), 1);
    assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
    redlock_client_free(client);
}
END_TEST

/* A node list may mix host names, IP addresses and plaintext nodes. */
START_TEST(test_names_and_mixed_lists)
{
    const char *uris[N] = {tls_uri_by_name(0), tls_uri_by_name(1), tls_uri(2), tls_uri(3),
                           servers_uri(4)};
    redlock_options options = tls_options();
    struct lock_request request = lock_request(LONG_TTL_MS, 0);
    redlock_client *client = new_client(uris, N, &options);

    AWAIT(is_idle_with_nodes(client, N));
    assert_rc(try_lock(client, &request), REDLOCK_OK);
    redlock_client_free(client);
    options.tls_min = 13;
    client = new_client(uris, N, &options);
    AWAIT(is_idle_with_nodes(client, N));
    redlock_client_free(client);
}
END_TEST

START_TEST(test_client_reconnects_after_a_restart)
{
    redlock_client *client = tls_client();
    struct lock_request request = lock_request(LONG_TTL_MS, 0);
    redlock_node_health health[N];
    redlock_lock *lock;

    lock = acquire(client, &request);
    AWAIT(servers_with_key("job") == N);
    assert_rc(redlock_extend(lock, 0, test_error()), REDLOCK_OK);
    for (int i = 0; i < 2; i++)
        servers_kill(i);
    assert_rc(redlock_extend(lock, 0, test_error()), REDLOCK_OK);
    for (int i = 0; i < 2; i++)
        servers_restart(i);
    AWAIT(is_idle_with_nodes(client, N));
    (void)redlock_health(client, health, N);
    ck_assert_uint_eq(health[0].connects, 2);
    ck_assert_uint_eq(health[2].connects, 1);
    assert_rc(redlock_extend(lock, 0, test_error()), REDLOCK_OK);
    assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
    assert_rc(try_lock(client, &request), REDLOCK_OK);
    redlock_client_free(client);
}
END_TEST

/* ---- concurrency --------------------------------------------------------- */

struct worker {
    pthread_t thread;
    redlock_client *client;
    int number, failures;
};

static void *hold_many(void *argument)
{
    struct worker *worker = argument;
    struct lock_request request = lock_request(30000, 10000);
    redlock_lock *locks[LOCKS] = {0};
    char key[32];

    for (int i = 0; i < LOCKS; i++) {
        (void)snprintf(key, sizeof key, "job-%d-%d", worker->number, i);
        worker->failures += redlock_start_acquire(worker->client, key, request.ttl_ms,
                                                  &request.options, &locks[i], test_error()) != 0;
    }
    for (int i = 0; i < LOCKS; i++)
        AWAIT(redlock_poll_result(locks[i], NULL) != REDLOCK_PENDING);
    for (int i = 0; i < LOCKS; i++)
        worker->failures += redlock_poll_result(locks[i], NULL) != REDLOCK_OK;
    for (int i = 0; i < LOCKS; i++)
        worker->failures += redlock_extend(locks[i], 0, test_error()) != REDLOCK_OK;
    for (int i = 0; i < LOCKS; i++)
        worker->failures += redlock_release(locks[i], test_error()) != REDLOCK_OK;
    return NULL;
}

/* 200 locks from eight threads on one connection per server. */
START_TEST(test_threads_share_tls_connections)
{
    redlock_options options = tls_options();
    struct worker workers[THREADS];
    redlock_client *client;

    options.node_timeout_ms = 5000;
    options.response_timeout_ms = 60000;
    client = new_client(tls_uris(), N, &options);
    AWAIT(is_idle_with_nodes(client, N));
    for (int i = 0; i < THREADS; i++) {
        workers[i] = (struct worker){.client = client, .number = i};
        ck_assert_int_eq(pthread_create(&workers[i].thread, NULL, hold_many, &workers[i]), 0);
    }
    for (int i = 0; i < THREADS; i++) {
        ck_assert_int_eq(pthread_join(workers[i].thread, NULL), 0);
        ck_assert_int_eq(workers[i].failures, 0);
    }
    ck_assert_uint_eq(stats_of(client).acquired, THREADS * LOCKS);
    ck_assert_uint_eq(stats_of(client).disconnects, 0);
    redlock_client_free(client);
}
END_TEST

/* The socket buffer fills while the server is paused, so TLS records are written in parts. */
START_TEST(test_partial_writes_are_resumed)
{
    enum {
        MANY = 3000
    };
    static char key[REDLOCK_MAX_KEY_LEN];
    static redlock_lock *locks[MANY];
    redlock_options options = tls_options();
    struct lock_request request = lock_request(3600000, REDLOCK_WAIT_FOREVER);
    redlock_client *client;

    options.node_timeout_ms = 60000;
    options.response_timeout_ms = 60000;
    client = new_client(tls_uris(), 1, &options);
    AWAIT(is_idle_with_nodes(client, 1));
    memset(key, 'k', sizeof key);
    request.options.key_len = sizeof key;
    servers_suspend(0);
    for (int i = 0; i < MANY; i++) {
        (void)snprintf(key, 16, "%015d", i);
        locks[i] = start_acquire(client, key, &request);
    }
    servers_resume(0);
    for (int i = 0; i < MANY; i++) {
        AWAIT(redlock_poll_result(locks[i], NULL) != REDLOCK_PENDING);
        ck_assert_int_eq(redlock_poll_result(locks[i], NULL), REDLOCK_OK);
    }
    release_all(locks, MANY, 100);
    ck_assert_uint_eq(stats_of(client).disconnects, 0);
    ck_assert_str_eq(servers_command(0, "DBSIZE", NULL), "0");
    redlock_client_free(client);
}
END_TEST

/* ---- verification failures ----------------------------------------------- */

/* Assert that each node's last connection error contains `part`. Uses the health report, because
 * an acquire may find the node in the middle of a reconnect. */
static void assert_health_contains(const redlock_client *client, const char *part)
{
    redlock_node_health health[N];
    size_t n = redlock_health(client, health, N);

    for (size_t i = 0; i < n; i++) {
        AWAIT(redlock_health(client, health, N) == n && health[i].text[0] != '\0');
        ck_assert_msg(strstr(health[i].text, part) != NULL, "'%s' is not in '%s'", part,
                      health[i].text);
    }
}

/* Assert that a client cannot use any of the N nodes, and that each error contains `part`. */
static void assert_all_fail_with(const char *const *uris, const redlock_options *options,
                                 const char *part)
{
    struct lock_request request = lock_request(LONG_TTL_MS, 0);
    redlock_client *client = new_client(uris, N, options);

    assert_rc(try_lock(client, &request), REDLOCK_NO_QUORUM);
    for (int i = 0; i < N; i++)
        ck_assert_int_eq(results[i].vote, REDLOCK_VOTE_DOWN);
    assert_health_contains(client, part);
    ck_assert_int_eq(servers_with_key("job"), 0);
    redlock_client_free(client);
}

static void assert_works(const char *const *uris, const redlock_options *options)
{
    struct lock_request request = lock_request(LONG_TTL_MS, 0);
    redlock_client *client = new_client(uris, N, options);

    AWAIT(is_idle_with_nodes(client, N));
    assert_rc(try_lock(client, &request), REDLOCK_OK);
    redlock_client_free(client);
}

static void use_certificate(const char *certificate, const char *auth_clients)
{
    for (int i = 0; i < N; i++)
        tls_servers_use(i, certificate, auth_clients);
}

START_TEST(test_untrusted_and_expired_certificates_are_rejected)
{
    redlock_options options = tls_options();

    options.ca_file = tls_file("stranger.crt"); /* a CA sent by the server is not trusted */
    assert_all_fail_with(tls_uris(), &options, "TLS: certificate verify failed: self");
    options.ca_file = NULL; /* the system trust store lacks the test CA */
    assert_all_fail_with(tls_uris(), &options, "TLS: certificate verify failed: self");
    use_certificate("untrusted", "no");
    options.ca_file = tls_file("ca.crt");
    assert_all_fail_with(tls_uris(), &options,
                         "TLS: certificate verify failed: unable to get local issuer certificate");
    use_certificate("own", "no");
    assert_all_fail_with(tls_uris(), &options, "TLS: certificate verify failed: self");
    options.ca_file = tls_file("own.crt");
    assert_works(tls_uris(), &options);
    use_certificate("expired", "no");
    options.ca_file = tls_file("ca.crt");
    assert_all_fail_with(tls_uris(), &options,
                         "TLS: certificate verify failed: certificate has expired");
    use_certificate("server", "no"); /* the remedy in docs/troubleshooting.md */
    assert_works(tls_uris(), &options);
}
END_TEST

START_TEST(test_pinned_certificate)
{
    redlock_options options = tls_options();

    /* Neither the issuer nor the name of this certificate is acceptable by itself. */
    use_certificate("other", "no");
    options.ca_file = tls_file("other.crt");
    assert_works(tls_uris(), &options);
    options.ca_file = NULL;
    assert_all_fail_with(tls_uris(), &options, "--cacert");

    options.ca_file = tls_file("other.crt");
    options.server_name = "another.example";
    assert_all_fail_with(tls_uris(), &options, "hostname mismatch");
    options.server_name = NULL;

    /* A pin does not extend trust to the issuer's other certificates. */
    use_certificate("server", "no");
    assert_all_fail_with(tls_uris(), &options, "certificate verify failed");

    use_certificate("expired", "no");
    options.ca_file = tls_file("expired.crt");
    assert_all_fail_with(tls_uris(), &options, "certificate has expired");
}
END_TEST

START_TEST(test_server_name_is_verified)
{
    const char *by_name[N];
    redlock_options options = tls_options();

    for (int i = 0; i < N; i++)
        by_name[i] = tls_uri_by_name(i);
    use_certificate("other", "no");
    assert_all_fail_with(tls_uris(), &options,
                         "TLS: certificate verify failed: IP address mismatch for 127.0.0.1");
    assert_all_fail_with(by_name, &options,
                         "TLS: certificate verify failed: hostname mismatch for localhost");
    options.ca_file = tls_file("other.crt");
    assert_works(by_name, &options);
    options.ca_file = tls_file("ca.crt");
    options.server_name = "other.example";
    assert_works(by_name, &options);
    options.server_name = "another.example";
    assert_all_fail_with(by_name, &options,
                         "TLS: certificate verify failed: hostname mismatch for another.example");
    use_certificate("server", "no");
    options.server_name = "127.0.0.1";
    assert_works(by_name, &options);
    options.server_name = "127.0.0.2";
    assert_all_fail_with(by_name, &options, "IP address mismatch");
}
END_TEST

/* The server rejects a certificate after the client's handshake in TLS 1.3, but during it in
 * 1.2. */
START_TEST(test_client_certificates)
{
    redlock_options options = tls_options();

    for (int i = 0; i < N; i++)
        ck_assert_str_eq(servers_command(i, "CONFIG", "SET", "tls-protocols",
                                         _i == 0 ? "TLSv1.3" : "TLSv1.2", NULL),
                         "OK");
    use_certificate("server", "yes");
    assert_all_fail_with(tls_uris(), &options, "requires a client certificate");
    options.cert_file = tls_file("intruder.crt");
    options.key_file = tls_file("intruder.key");
    assert_all_fail_with(tls_uris(), &options,
                         "TLS: the server rejected the client certificate: unknown CA");
    options.cert_file = tls_file("client.crt");
    options.key_file = tls_file("client.key");
    assert_works(tls_uris(), &options);
    use_certificate("server", "optional");
    options.cert_file = options.key_file = NULL;
    assert_works(tls_uris(), &options);
    options.tls_min = 13;
    if (_i == 1)
        assert_all_fail_with(tls_uris(), &options, "TLS: ");
}
END_TEST

/* Close the client's connection to node 0, and wait until a new one works. */
static void reconnect(const redlock_client *client)
{
    uint64_t connects = stats_of(client).connects;

    (void)servers_command(0, "CLIENT", "KILL", "TYPE", "normal", NULL);
    AWAIT(stats_of(client).connects > connects && is_idle_with_nodes(client, 1));
}

START_TEST(test_new_connections_use_the_current_files)
{
    redlock_options options = tls_options();
    redlock_client *client;

    tls_files_run("cp stranger.crt now.ca; cp intruder.crt now.crt; cp intruder.key now.key");
    options.ca_file = tls_file("now.ca");
    options.cert_file = tls_file("now.crt");
    options.key_file = tls_file("now.key");
    tls_servers_use(0, "server", "yes");
    client = new_client(tls_uris(), 1, &options);
    assert_health_contains(client, "certificate verify failed");
    tls_files_run("cp client.crt now.crt; cp ca.crt now.ca");
    AWAIT(strstr(node_health(client, 0).text, "incomplete or mismatched") != NULL);
    tls_files_run("cp client.key now.key");
    AWAIT(is_idle_with_nodes(client, 1));

    tls_files_run("cp intruder.crt now.crt");
    reconnect(client);
    tls_files_run("head -c 200 client.crt >now.crt");
    reconnect(client);
    tls_files_run("cp client.crt now.crt; rm now.key; mkfifo now.key");
    reconnect(client);
    redlock_client_free(client);
}
END_TEST

static const char *const unused_uri = "rediss://127.0.0.1:1";

/* Assert that creating a client fails with a message that starts with "option file: why". */
static void assert_no_client(const redlock_options *options, const char *option, const char *file,
                             const char *why)
{
    redlock_client *client = NULL;
    redlock_error error = {0};
    char wanted[256];

    (void)snprintf(wanted, sizeof wanted, "%s %s: %s", option, file, why);
    ck_assert_int_eq(redlock_client_new(unused_uri, options, &client, &error),
                     REDLOCK_ERR_ARGUMENT);
    ck_assert_msg(strncmp(error.message, wanted, strlen(wanted)) == 0, "'%s', not '%s'",
                  error.message, wanted);
}

START_TEST(test_unusable_files_are_reported)
{
    redlock_options options = tls_options();
    const char *text_file = tls_file("server.ext");

    options.ca_file = "/does/not/exist";
    assert_no_client(&options, "ca_file", options.ca_file, "No such file or directory");
    options.ca_file = text_file;
    assert_no_client(&options, "ca_file", text_file, "no PEM certificate found");
    options.ca_file = tls_file("ca.crt");
    options.cert_file = "/does/not/exist";
    options.key_file = tls_file("client.key");
    assert_no_client(&options, "cert_file", options.cert_file, "No such file or directory");
    options.cert_file = text_file;
    assert_no_client(&options, "cert_file", text_file, "no PEM certificate found");
    options.cert_file = tls_file("client.crt");
    options.key_file = "/does/not/exist";
    assert_no_client(&options, "key_file", options.key_file, "No such file or directory");
    options.key_file = text_file;
    assert_no_client(&options, "key_file", text_file, "no PEM private key found");
    options.key_file = tls_file("server.key");
    assert_no_client(&options, "key_file", options.key_file,
                     "the key does not match the client certificate");
    options.key_file = tls_file("locked.key");
    assert_no_client(&options, "key_file", options.key_file, "encrypted private keys");
}
END_TEST

static void exit_with_client_result(void)
{
    redlock_options options = tls_options();
    redlock_client *client;
    int rc = redlock_client_new(unused_uri, &options, &client, NULL);

    if (rc == REDLOCK_OK)
        redlock_client_free(client);
    _exit(rc != REDLOCK_OK);
}

/* An exit handler of OpenSSL would run before this test's, and free the state that the library's
 * threads still use. */
START_TEST(test_tls_works_while_the_process_exits)
{
    redlock_options options = tls_options();
    pid_t child = fork();
    int status;

    if (child == 0) {
        (void)atexit(exit_with_client_result);
        redlock_client_free(new_client(&unused_uri, 1, &options));
        exit(EXIT_FAILURE);
    }
    ck_assert_int_eq(waitpid(child, &status, 0), child);
    ck_assert_int_eq(status, 0);
}
END_TEST

/* ---- peers that do not speak TLS ----------------------------------------- */

START_TEST(test_wrong_uri_scheme_is_reported)
{
    const char *uris[N] = {0};
    redlock_options options = tls_options();

    for (int i = 0; i < N; i++)
        uris[i] = tls_uri_of(servers_uri(i));
    options.connect_timeout_ms = 1500; /* a plaintext server waits for a newline */
    assert_all_fail_with(uris, &options,
                         "no connection within 1500 ms: no reply to the TLS handshake");
    for (int i = 0; i < N; i++) { /* a plaintext client on a TLS port */
        static char plain[N][64];
        (void)snprintf(plain[i], sizeof plain[i], "redis:%s", tls_uri(i) + strlen("rediss:"));
        uris[i] = plain[i];
    }
    options.ca_file = NULL;
    options.connect_timeout_ms = TOLERANT_MS;
    assert_all_fail_with(uris, &options, "or expect rediss://");

    options = tls_options();
    for (int i = 0; i < N; i++)
        uris[i] = tls_uri(i);
    redlock_client *client = new_client(uris, N, &options);
    ck_assert_int_eq(redlock_wait_ready(client, TOLERANT_MS, NULL), REDLOCK_OK);
    redlock_client_free(client);
}
END_TEST

/* The client is idle (_i == 0) or has a waiting acquire (_i == 1). */
START_TEST(test_stalled_handshake_does_not_spin)
{
    const char *uris[] = {tls_uri_of(servers_black_hole())};
    redlock_options options = tls_options();
    struct lock_request request = lock_request(LONG_TTL_MS, STALL_MS);
    redlock_client *client;
    int64_t polls;

    options.connect_timeout_ms = 60000;
    client = new_client(uris, 1, &options);
    AWAIT(node_health(client, 0).state == REDLOCK_NODE_CONNECTING);
    polls = library_poll_count();
    if (_i == 0)
        (void)poll(NULL, 0, STALL_MS);
    else
        (void)try_lock(client, &request);
    ck_assert_int_lt(library_poll_count() - polls, 100); /* usually under 20 */
    redlock_client_free(client);
}
END_TEST

START_TEST(test_two_failed_handshakes_are_tolerated)
{
    const char *uris[N] = {tls_uri_of(servers_black_hole()), tls_uri(1), tls_uri(2), tls_uri(3),
                           tls_uri_of(servers_uri(4))};
    redlock_options options = tls_options();
    struct lock_request request = lock_request(LONG_TTL_MS, 0);
    redlock_client *client = new_client(uris, N, &options);
    redlock_lock *lock = acquire(client, &request);

    assert_rc(extend_with_results(lock, 0), REDLOCK_OK);
    ck_assert_int_eq(results[0].vote, REDLOCK_VOTE_DOWN);
    ck_assert_int_eq(results[4].vote, REDLOCK_VOTE_DOWN);
    assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
    AWAIT(servers_with_key("job") == 0);
    redlock_client_free(client);
}
END_TEST

/* Invalid handshake replies. The peer sends one and closes the connection. */
static const char *const bad_replies[] = {
    "",
    "\x16",
    "\x16\x03\x03\x00\x04\x02\x00\x00\x00",                 /* an empty hello */
    "\x16\x03\x03\xff\xff\x02\x00\xff\xff",                 /* a record that is too long */
    "\x16\x03\x01\x00\x05\x02\x00\x00\x01\x7f",             /* a hello that is too short */
    "\x15\x03\x03\x00\x02\x02\x28",                         /* a fatal alert */
    "\x15\x03\x03\x00\x02\x01\x5a\x15\x03\x03\x00\x02\x01", /* warnings */
    "\x17\x03\x03\x00\x01x",                                /* data before any key */
    "-ERR max number of clients reached\r\n",
    "HTTP/1.1 400 Bad Request\r\n\r\n",
};

static const size_t bad_reply_lens[] = {0, 1, 9, 9, 10, 7, 13, 6, 36, 28};

static const char *const reasons[] = {
    "TLS: closed by the server during the handshake",
    "TLS: closed by the server during the handshake",
    "TLS: ",
    "TLS: ",
    "TLS: ",
    "TLS: the server sent an alert: handshake failure",
    "TLS: ",
    "TLS: the peer does not speak TLS: its first byte is 0x17",
    "TLS: the peer does not speak TLS: its first byte is 0x2d",
    "TLS: the peer does not speak TLS: its first byte is 0x48",
};

struct bad_peer {
    int listener, which;
};

static void *serve_bad_reply(void *argument)
{
    const struct bad_peer *bad_peer = argument;
    char bytes[2048];
    int fd;

    while ((fd = accept(bad_peer->listener, NULL, NULL)) >= 0) {
        (void)!recv(fd, bytes, sizeof bytes, 0);
        (void)send(fd, bad_replies[bad_peer->which], bad_reply_lens[bad_peer->which], MSG_NOSIGNAL);
        (void)close(fd);
    }
    return NULL;
}

START_TEST(test_invalid_handshake_replies_are_reported)
{
    struct sockaddr_in address = {.sin_family = AF_INET};
    socklen_t len = sizeof address;
    struct bad_peer bad_peer = {.listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0),
                                .which = _i};
    char uri[64];
    const char *uris[] = {uri};
    redlock_options options = tls_options();
    struct lock_request request = lock_request(LONG_TTL_MS, 0);
    redlock_client *client;
    pthread_t thread;

    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    ck_assert_int_eq(bind(bad_peer.listener, (struct sockaddr *)&address, sizeof address), 0);
    ck_assert_int_eq(listen(bad_peer.listener, 16), 0);
    ck_assert_int_eq(getsockname(bad_peer.listener, (struct sockaddr *)&address, &len), 0);
    (void)snprintf(uri, sizeof uri, "rediss://127.0.0.1:%d", ntohs(address.sin_port));
    ck_assert_int_eq(pthread_create(&thread, NULL, serve_bad_reply, &bad_peer), 0);
    client = new_client(uris, 1, &options);
    assert_rc(try_lock(client, &request), REDLOCK_NO_QUORUM);
    ck_assert_int_eq(results[0].vote, REDLOCK_VOTE_DOWN);
    assert_health_contains(client, reasons[_i]);
    redlock_client_free(client);
    (void)shutdown(bad_peer.listener, SHUT_RDWR);
    (void)pthread_join(thread, NULL);
    (void)close(bad_peer.listener);
}
END_TEST

/* ---- external loops and fork --------------------------------------------- */

START_TEST(test_external_loop)
{
    const char *uris[N] = {tls_uri(0), tls_uri(1), tls_uri(2), tls_uri(3),
                           tls_uri_of(servers_black_hole())};
    redlock_options options = tls_options();
    struct lock_request request = lock_request(LONG_TTL_MS, 0);
    redlock_client *client;
    redlock_lock *lock = NULL;

    options.external_loop = 1;
    client = new_client(uris, N, &options);
    lock = start_acquire(client, "job", &request);
    assert_rc(run_until_done(client, lock), REDLOCK_OK);
    ck_assert_int_eq(redlock_start_extend(lock, 0, NULL), 0);
    assert_rc(run_until_done(client, lock), REDLOCK_OK);
    ck_assert_int_eq(release_async(client, lock), 0);
    AWAIT(servers_with_key("job") == 0);
    redlock_client_free(client);
}
END_TEST

/* Freeing an inherited client must not write to the parent's connections. */
START_TEST(test_child_sends_no_close_notify)
{
    redlock_client *client = tls_client();
    struct lock_request request = lock_request(LONG_TTL_MS, 0);
    redlock_lock *lock = acquire(client, &request);
    int status;
    pid_t child;

    AWAIT(servers_with_key("job") == N);
    child = fork();
    if (child == 0) {
        (void)redlock_release(lock, test_error());
        redlock_client_free(client);
        _exit(0);
    }
    ck_assert_int_eq(waitpid(child, &status, 0), child);
    ck_assert_int_eq(status, 0);
    assert_rc(redlock_extend(lock, 0, test_error()), REDLOCK_OK);
    assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
    ck_assert_uint_eq(stats_of(client).disconnects, 0);
    redlock_client_free(client);
}
END_TEST

static Suite *tls_suite(void)
{
    Suite *suite = suite_create("tls");
    TCase *plain = test_add_case(suite, "plain", start_five, servers_stop);
    TCase *concurrency = test_add_case(suite, "concurrency", start_five, servers_stop);
    TCase *refusals = test_add_case(suite, "refusals", start_five, servers_stop);
    TCase *peers = test_add_case(suite, "peers", start_five, servers_stop);
    TCase *no_servers = test_add_case(suite, "no servers", NULL, servers_stop);

    tcase_add_test(plain, test_acquire_extend_release);
    tcase_add_test(plain, test_renewal);
    tcase_add_test(plain, test_names_and_mixed_lists);
    tcase_add_test(plain, test_client_reconnects_after_a_restart);
    tcase_add_test(plain, test_external_loop);
    tcase_add_test(plain, test_child_sends_no_close_notify);
    tcase_add_test(concurrency, test_threads_share_tls_connections);
    tcase_add_test(concurrency, test_partial_writes_are_resumed);
    tcase_add_test(refusals, test_untrusted_and_expired_certificates_are_rejected);
    tcase_add_test(refusals, test_pinned_certificate);
    tcase_add_test(refusals, test_server_name_is_verified);
    tcase_add_loop_test(refusals, test_client_certificates, 0, 2);
    tcase_add_test(refusals, test_new_connections_use_the_current_files);
    tcase_add_test(peers, test_wrong_uri_scheme_is_reported);
    tcase_add_test(peers, test_two_failed_handshakes_are_tolerated);
    tcase_add_loop_test(no_servers, test_stalled_handshake_does_not_spin, 0, 2);
    tcase_add_loop_test(no_servers, test_invalid_handshake_replies_are_reported, 0,
                        (int)(sizeof bad_replies / sizeof bad_replies[0]));
    tcase_add_test(no_servers, test_unusable_files_are_reported);
    tcase_add_test(no_servers, test_tls_works_while_the_process_exits);
    return suite;
}

int main(void)
{
    if (!REDLOCK__HAS_TLS) {
        puts("skipped: built without TLS");
        return TEST_EXIT_SKIPPED;
    }
    tls_files_make();
    return test_run_suite(tls_suite());
}
