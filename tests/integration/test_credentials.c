/* Replacing the credentials of a running client. */
#include <stdio.h>
#include <string.h>

#include "locking.h"
#include "servers.h"
#include "support.h"

static redlock_client *client;

/* The test itself connects as the default user, which needs no password. */
static void set_user(int node, const char *user, const char *password_rule)
{
    ck_assert_str_eq(servers_command(node, "ACL", "SETUSER", user, "on", "~*", "+@all", "resetpass",
                                     password_rule, NULL),
                     "OK");
}

static void set_all_credentials(const char *user, const char *password)
{
    for (size_t i = 0; i < N; i++)
        assert_rc(redlock_set_credentials(client, i, user, password, NULL), REDLOCK_OK);
}

static void disconnect_clients(int node)
{
    (void)servers_command(node, "CLIENT", "KILL", "TYPE", "normal", NULL);
}

static void set_up(void)
{
    servers_start(N);
    client = new_connected_client();
}

static void tear_down(void)
{
    redlock_client_free(client);
    servers_stop();
}

static bool is_logged_in(int node, const char *user)
{
    return strstr(servers_command(node, "CLIENT", "LIST", NULL), user) != NULL;
}

static bool is_logged_in_anywhere(const char *user)
{
    for (int i = 0; i < N; i++)
        if (is_logged_in(i, user))
            return true;
    return false;
}

START_TEST(test_lock_survives_rotation)
{
    static char rule[REDLOCK_MAX_PASSWORD_LEN + 2] = ">";
    struct lock_request request = lock_request(60000, 0);
    redlock_lock *lock = acquire(client, &request);

    AWAIT(is_idle_with_nodes(client, N));
    for (int round = 0; round < 2; round++) {
        const char *user = round == 0 ? "alice" : NULL;

        memset(rule + 1, 'a' + round, REDLOCK_MAX_PASSWORD_LEN);
        set_all_credentials(user, rule + 1);
        /* The servers do not know the new password yet. */
        assert_rc(redlock_extend(lock, 0, test_error()), REDLOCK_OK);
        AWAIT(is_idle_with_nodes(client, N));
        for (int i = 0; i < N; i++) {
            set_user(i, "alice", rule);
            disconnect_clients(i);
            AWAIT(is_logged_in(i, "alice"));
        }
        AWAIT(is_idle_with_nodes(client, N));
        assert_rc(redlock_extend(lock, 0, test_error()), REDLOCK_OK);
    }
    assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
}
END_TEST

START_TEST(test_each_node_has_its_own_credentials)
{
    set_user(0, "alice", ">first");
    set_user(1, "bob", ">second");
    assert_rc(redlock_set_credentials(client, 0, "alice", "first", NULL), REDLOCK_OK);
    assert_rc(redlock_set_credentials(client, 1, "bob", "second", NULL), REDLOCK_OK);
    for (int i = 0; i < N; i++)
        disconnect_clients(i);
    AWAIT(is_logged_in(0, "alice") && is_logged_in(1, "bob") && is_idle_with_nodes(client, N));
}
END_TEST

START_TEST(test_waiting_connections_use_the_new_credentials)
{
    struct lock_request request = lock_request(60000, REDLOCK_WAIT_FOREVER);
    redlock_lock *lock;

    for (int i = 0; i < N; i++) {
        set_user(i, "alice", ">secret");
        ck_assert_str_eq(servers_command(i, "SET", "job", "other", "PX", "60000", NULL), "OK");
    }
    set_all_credentials("alice", "secret");
    lock = start_acquire(client, "job", &request);
    AWAIT(is_logged_in_anywhere("alice"));
    for (int i = 0; i < N; i++)
        (void)servers_command(i, "DEL", "job", NULL);
    AWAIT(redlock_is_held(lock));
    assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
}
END_TEST

/* Return the node on which a client is blocked in BLPOP, or -1. */
static int find_wakeup_node(void)
{
    for (int i = 0; i < N; i++)
        if (is_logged_in(i, "cmd=blpop"))
            return i;
    return -1;
}

START_TEST(test_blocked_connection_reconnects_with_the_new_credentials)
{
    struct lock_request request = lock_request(60000, REDLOCK_WAIT_FOREVER);
    redlock_lock *lock;
    int node;

    for (int i = 0; i < N; i++) {
        set_user(i, "alice", ">first");
        set_user(i, "bob", ">second");
        ck_assert_str_eq(servers_command(i, "SET", "job", "other", NULL), "OK");
    }
    /* The main connections stay logged in as the default user, so only the listener is killed. */
    set_all_credentials("alice", "first");
    lock = start_acquire(client, "job", &request);
    AWAIT((node = find_wakeup_node()) >= 0);
    assert_rc(redlock_set_credentials(client, (size_t)node, "bob", "second", NULL), REDLOCK_OK);
    ck_assert_str_eq(servers_command(node, "CLIENT", "KILL", "USER", "alice", NULL), "1");
    AWAIT(is_logged_in(node, "user=bob"));
    (void)redlock_release(lock, NULL);
}
END_TEST

/* Replace the client with one whose first `count` URIs have the password "old" of alice. */
static void reconnect_with_passwords_in_uris(int count)
{
    redlock_options options = options_with_timeouts(UNREACHED_MS);
    char uris[512] = "";

    options.password = "old";
    for (int i = 0; i < N; i++) {
        set_user(i, "alice", ">old");
        (void)snprintf(uris + strlen(uris), sizeof uris - strlen(uris), "redis://alice%s@%s ",
                       i < count ? ":old" : "", servers_address(i));
    }
    redlock_client_free(client);
    assert_rc(redlock_client_new(uris, &options, &client, test_error()), REDLOCK_OK);
    AWAIT(is_idle_with_nodes(client, N));
}

static void change_password_on_server(int node)
{
    set_user(node, "alice", ">new");
    ck_assert_str_eq(servers_command(node, "CLIENT", "KILL", "USER", "alice", NULL), "1");
}

START_TEST(test_password_that_no_node_takes_is_an_error)
{
    reconnect_with_passwords_in_uris(N);
    assert_rc(redlock_set_sentinel_password(client, "new", test_error()), REDLOCK_ERR_STATE);
    ck_assert_ptr_nonnull(strstr(test_error()->message, "redlock_set_password()"));
    assert_rc(redlock_set_password(client, "new", test_error()), REDLOCK_ERR_STATE);
    ck_assert_ptr_nonnull(strstr(test_error()->message, "redlock_set_credentials()"));
    set_all_credentials(NULL, "new");
    change_password_on_server(0);
    AWAIT(is_logged_in(0, "user=alice"));
}
END_TEST

START_TEST(test_password_goes_to_the_nodes_whose_uri_has_none)
{
    reconnect_with_passwords_in_uris(N - 1);
    for (int i = 0; i < 2; i++) /* A node also takes the password that it already has. */
        assert_rc(redlock_set_password(client, "new", test_error()), REDLOCK_OK);
    change_password_on_server(N - 1);
    disconnect_clients(0);
    AWAIT(is_logged_in(0, "user=alice") && is_logged_in(N - 1, "user=alice"));
}
END_TEST

/* The client cannot reach this Sentinel, and does not need to. */
START_TEST(test_sentinels_take_a_password_even_if_the_uri_has_one)
{
    redlock_client_free(client);
    assert_rc(redlock_client_new("redis+sentinel://:old@127.0.0.1:1/main?sentinel_password=old",
                                 NULL, &client, test_error()),
              REDLOCK_OK);
    assert_rc(redlock_set_sentinel_password(client, "new", test_error()), REDLOCK_OK);
    assert_rc(redlock_set_password(client, "new", test_error()), REDLOCK_ERR_STATE);
}
END_TEST

START_TEST(test_invalid_arguments)
{
    static char too_long[REDLOCK_MAX_PASSWORD_LEN + 2];

    memset(too_long, 'x', sizeof too_long - 1);
    assert_rc(redlock_set_credentials(NULL, 0, NULL, "p", NULL), REDLOCK_ERR_ARGUMENT);
    assert_rc(redlock_set_credentials(client, N, NULL, "p", NULL), REDLOCK_ERR_ARGUMENT);
    assert_rc(redlock_set_credentials(client, 0, "u", NULL, NULL), REDLOCK_ERR_ARGUMENT);
    assert_rc(redlock_set_credentials(client, 0, NULL, too_long, NULL), REDLOCK_ERR_LIMIT);
    assert_rc(redlock_set_credentials(client, 0, too_long, "p", NULL), REDLOCK_ERR_LIMIT);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("credentials");
    TCase *tests = test_add_case(suite, "credentials", set_up, tear_down);

    tcase_add_test(tests, test_lock_survives_rotation);
    tcase_add_test(tests, test_each_node_has_its_own_credentials);
    tcase_add_test(tests, test_waiting_connections_use_the_new_credentials);
    tcase_add_test(tests, test_blocked_connection_reconnects_with_the_new_credentials);
    tcase_add_test(tests, test_password_that_no_node_takes_is_an_error);
    tcase_add_test(tests, test_password_goes_to_the_nodes_whose_uri_has_none);
    tcase_add_test(tests, test_sentinels_take_a_password_even_if_the_uri_has_one);
    tcase_add_test(tests, test_invalid_arguments);
    return test_run_suite(suite);
}
