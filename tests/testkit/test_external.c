/* Tests of servers given by URI. The server fixture plays the user's server. */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/subprocess.h"
#include "locking.h"
#include "servers.h"
#include "support.h"
#include "testkit/db/db.h"
#include "testkit/proxy/proxy.h"

static char error[1024];

static struct db *open_external(const char *uri)
{
    struct db_options options = {.kind = DB_EXTERNAL, .nodes = 1, .uris = &uri};

    return db_new(&options, error, sizeof error);
}

/* Take a lock through a link to `uri`, and check that CLIENT LIST and INFO show it. */
static void assert_lock_through_link(const char *uri, const char *client_field,
                                     const char *keyspace)
{
    struct db *db = open_external(uri);
    struct proxy *proxy = proxy_start(1, NULL, NULL);
    struct lock_request request = lock_request(60000, 0);
    char rerouted[256];
    const char *uris[] = {rerouted};
    redlock_options options = options_with_timeouts(20000);
    redlock_client *client;
    redlock_lock *lock;
    struct link *link;

    ck_assert_msg(db != NULL, "%s", error);
    link = db_link(db, 1, proxy, "external");
    ck_assert_int_eq(db_uri_via(db, 1, link_port(link), rerouted, sizeof rerouted), 0);
    client = new_client(uris, 1, &options);
    lock = acquire(client, &request);
    ck_assert_uint_eq(link_commands(link, "SET"), 1);
    ck_assert_ptr_nonnull(strstr(servers_command(0, "CLIENT", "LIST", NULL), client_field));
    ck_assert_ptr_nonnull(strstr(servers_command(0, "INFO", "keyspace", NULL), keyspace));
    ck_assert_int_eq(redlock_release(lock, NULL), REDLOCK_OK);
    ck_assert_int_eq(db_uri_via(db, 1, link_port(link), rerouted, strlen(rerouted)), -1);
    redlock_client_free(client);
    proxy_stop(proxy);
    db_free(db);
}

START_TEST(test_link_keeps_credentials_and_database)
{
    char uri[128];

    servers_start(1);
    servers_command(0, "ACL", "SETUSER", "app", "on", ">p@ss/%", "~*", "+@all", NULL);
    (void)snprintf(uri, sizeof uri, "redis://app:p%%40ss%%2F%%25@localhost:%d/3", servers_port(0));
    assert_lock_through_link(uri, "user=app", "db3:keys=1");
}
END_TEST

START_TEST(test_link_reaches_another_address)
{
    char uri[128];

    servers_start_with(1, SUBPROCESS_ARGS("--bind", "127.0.0.1", "127.0.0.2"));
    REQUIRE_FEATURE(strstr(servers_command(0, "CLIENT", "LIST", NULL), "laddr="),
                    "laddr in CLIENT LIST");
    (void)snprintf(uri, sizeof uri, "redis://127.0.0.2:%d", servers_port(0));
    assert_lock_through_link(uri, "laddr=127.0.0.2:", "db0:keys=1");
}
END_TEST

START_TEST(test_link_reaches_a_unix_socket)
{
    char uri[128];

    servers_start_with(1, SUBPROCESS_ARGS("--unixsocket", "socket"));
    (void)snprintf(uri, sizeof uri, "unix://%s/socket", servers_directory(0));
    assert_lock_through_link(uri, "flags=U", "db0:keys=1");
}
END_TEST

START_TEST(test_faults_are_refused_and_nothing_is_written)
{
    const char *stats;
    struct db *db;
    int commands = 0;

    servers_start(1);
    servers_reset_counts();
    db = open_external(servers_uri(0));
    ck_assert_msg(db != NULL, "%s", error);
    ck_assert_int_eq(db_reset(db, PERSIST_ALWAYS), 0);
    ck_assert_ptr_null(db_clock(db, 1));
    ck_assert_int_eq(db_kill(db, 1), -1);
    ck_assert_int_eq(db_restart(db, 1, RESTART_EMPTY), -1);
    ck_assert_int_eq(db_snapshot(db, 1), -1);
    ck_assert_int_eq(db_pause(db, 1), -1);
    ck_assert_int_eq(db_resume(db, 1), -1);
    ck_assert_int_eq(db_cut_replica(db, 1), -1);
    ck_assert_int_eq(db_promote(db, 1), -1);
    ck_assert_int_eq(db_drop(db, 1, true), -1);
    ck_assert_int_eq(db_execute(db, 1, "FLUSHALL"), -1);
    ck_assert_ptr_nonnull(strstr(db_error(db), "only network and client faults"));
    db_free(db);

    stats = servers_command(0, "INFO", "commandstats", NULL);
    for (; (stats = strstr(stats, "cmdstat_")) != NULL; stats++)
        commands++;
    ck_assert_int_eq(commands, 3); /* PING, INFO and the test's CONFIG RESETSTAT */
    ck_assert_int_eq(servers_count(0, "config"), 1);
}
END_TEST

static void assert_rejected(const char *prefix, const char *suffix, const char *reason)
{
    char uri[128];

    (void)snprintf(uri, sizeof uri, "%s%s%s", prefix, servers_address(0), suffix);
    ck_assert_ptr_null(open_external(uri));
    ck_assert_msg(strstr(error, reason) != NULL && strstr(error, "secret") == NULL, "%s", error);
}

START_TEST(test_errors_name_the_cause_without_the_password)
{
    servers_start_with(1, SUBPROCESS_ARGS("--requirepass", "secret"));
    assert_rejected("redis://", "", "requires a password");
    assert_rejected("redis://:secret2@", "", "AUTH failed");
    assert_rejected("redis://:secret@", "/99", "SELECT failed");
    assert_rejected("rediss://:secret@", "", "TLS");
    assert_rejected("http://:secret@", "", "invalid URI");
    servers_kill(0);
    assert_rejected("redis://:secret@", "", "refused");
}
END_TEST

START_TEST(test_tunnel_verifies_and_reaches_a_tls_server)
{
    static const char large[100000]; /* several TLS records */

    if (!REDLOCK__HAS_TLS)
        SKIP("built without TLS");

    struct db *server = db_new(&(struct db_options){.kind = DB_PROCESS, .nodes = 1, .tls = true},
                               error, sizeof error);
    ck_assert_msg(server != NULL, "%s", error);
    ck_assert_int_eq(db_reset(server, PERSIST_NONE), 0);

    const char *uri = db_tls_uri(server, 1);
    struct db_options options = {
        .kind = DB_EXTERNAL, .nodes = 1, .uris = &uri, .allow_tunnels = true};
    ck_assert_ptr_null(db_new(&options, error, sizeof error));
    ck_assert_msg(strstr(error, "certificate verify failed") != NULL, "%s", error);

    options.ca_file = db_tls_ca_file(server);
    struct db *db = db_new(&options, error, sizeof error);
    ck_assert_msg(db != NULL, "%s", error);

    redisContext *connection = db_connect(db, 1, 20000);
    redisReply *reply = redisCommand(connection, "ECHO %b", large, sizeof large);
    ck_assert_uint_eq(reply->len, sizeof large);
    freeReplyObject(reply);
    db_free(db);
    ck_assert_ptr_null(redisCommand(connection, "PING"));
    redisFree(connection);
    db_free(server);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("external");
    TCase *tcase = test_add_case(suite, "external", NULL, NULL);

    tcase_add_test(tcase, test_link_keeps_credentials_and_database);
    tcase_add_test(tcase, test_link_reaches_another_address);
    tcase_add_test(tcase, test_link_reaches_a_unix_socket);
    tcase_add_test(tcase, test_faults_are_refused_and_nothing_is_written);
    tcase_add_test(tcase, test_errors_name_the_cause_without_the_password);
    tcase_add_test(tcase, test_tunnel_verifies_and_reaches_a_tls_server);
    return test_run_suite(suite);
}
