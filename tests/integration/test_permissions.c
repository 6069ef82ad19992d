/*
 * Tests of the ACL permissions that strict mode and fencing need, and of the errors when one is
 * missing.
 */
#include <check.h>
#include <hiredis/hiredis.h>
#include <stdio.h>
#include <string.h>

#include "fenced.h"
#include "locking.h"
#include "servers.h"
#include "strict_mode.h"
#include "support.h"

/* Create user "u" on server `i` with the required permissions, omitting `except` unless it is
 * NULL. Uses one command, so that a connecting client never sees a partial set. */
static void grant_permissions(int i, const char *except)
{
    const char *r[] = {"+auth", "+select", "+client|setname", "+info", "+get", "+set", "+pttl",
                       "+eval", "+del",    "+pexpire",        "+time"};

    for (size_t k = 0; except != NULL && k < sizeof r / sizeof r[0]; k++)
        if (strcmp(except, r[k]) == 0)
            r[k] = "on"; /* a rule that has no effect here */
    ck_assert_str_eq(servers_command(i, "ACL", "SETUSER", "u", "reset", "on", ">pw", "~app:*",
                                     "~libredlock:*", r[0], r[1], r[2], r[3], r[4], r[5], r[6],
                                     r[7], r[8], r[9], r[10], NULL),
                     "OK");
}

static char user_uris[N][96];

/* Create a client that authenticates as "u" and uses the prefix "app:". The caller frees it. */
static redlock_client *user_client(void)
{
    const char *uris[N] = {NULL};
    redlock_options options = strict_options(MAX_TTL_MS);

    for (int i = 0; i < N; i++) {
        (void)snprintf(user_uris[i], sizeof user_uris[i], "redis://u:pw@127.0.0.1:%d",
                       servers_port(i));
        uris[i] = user_uris[i];
    }
    options.prefix = "app:";
    return new_client(uris, N, &options);
}

/* Call grant_permissions() for every server. */
static void grant_all(const char *except)
{
    for (int i = 0; i < N; i++)
        grant_permissions(i, except);
}

static void assert_only_optional_denials(void)
{
    for (int i = 0; i < N; i++)
        servers_assert_only_optional_denials(i);
}

START_TEST(test_required_permissions_are_sufficient)
{
    struct lock_request request = lock_request(MAX_TTL_MS, 0);
    redlock_client *client;
    redlock_lock *lock;
    int64_t deadline_ns;

    grant_all(NULL);
    client = user_client();
    outlast_quarantines(client);
    lock = acquire(client, &request);
    ck_assert_int_ge(servers_with_key("app:job"), 3);
    assert_rc(redlock_extend(lock, MAX_TTL_MS, test_error()), REDLOCK_OK);
    assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
    lock = hold_five(client);
    deadline_ns = redlock_deadline_ns(lock);
    skip_time(MAX_TTL_MS / 3);
    AWAIT(redlock_deadline_ns(lock) > deadline_ns);
    ck_assert_int_ge(node_health(client, 0).offset_bound_us, 0);
    crash_and_restart(0);
    grant_permissions(0, NULL);
    await_quarantine_start(client, 0);
    skip_time_holding(client, lock, QUARANTINE_MS);
    AWAIT(node_can_vote(client, 0) && marker_is_current(0));
    restore_margin(lock);
    assert_only_optional_denials();
    assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
    redlock_client_free(client);
}
END_TEST

/* Assert that the user's client cannot lock, and that it names `remedy`. */
static void assert_no_node_can_vote(const char *remedy)
{
    redlock_client *client = user_client();

    AWAIT(is_idle_with_nodes(client, N));
    assert_rc(try_lock_key(client, "job"), REDLOCK_ERR_AUTH);
    for (int i = 0; i < N; i++) {
        assert_node_result(i, REDLOCK_VOTE_INELIGIBLE, remedy);
        ck_assert_int_eq(node_health(client, i).eligibility, REDLOCK_ELIGIBILITY_UNREADABLE);
    }
    redlock_client_free(client);
}

START_TEST(test_denied_command_removes_the_vote)
{
    static const char *const permissions[] = {"+info", "+time", "+eval", "+get", "+set"};

    grant_all(permissions[_i]);
    assert_no_node_can_vote(permissions[_i]);
    ck_assert_str_eq(servers_command(0, "DBSIZE", NULL), "0");
}
END_TEST

START_TEST(test_unreadable_marker_removes_the_vote)
{
    grant_all(NULL);
    servers_skip_quarantine(N);
    for (int i = 0; i < N; i++)
        (void)servers_command(i, "ACL", "SETUSER", "u", "resetkeys", "~app:*", NULL);
    assert_no_node_can_vote("~libredlock:*");
}
END_TEST

/* Add the space-separated `rules` to user "u" on every server. */
static void add_rules(const char *rules)
{
    char command[1024];

    (void)snprintf(command, sizeof command, "ACL SETUSER %%s %s", rules);
    for (int i = 0; i < N; i++) {
        redisContext *connection = servers_connect(i);
        redisReply *reply = redisCommand(connection, command, "u");

        ck_assert_pstr_eq(reply->str, "OK");
        freeReplyObject(reply);
        redisFree(connection);
    }
}

/* Add the rules of the guide's first line that has `text`, from that text on. */
static void add_documented_rules(const char *text)
{
    FILE *guide = fopen(REDLOCK_SOURCE_DIR "/docs/access-control.md", "r");
    char line[512] = "";

    ck_assert_ptr_nonnull(guide);
    while (strstr(line, text) == NULL)
        ck_assert_ptr_nonnull(fgets(line, sizeof line, guide));
    (void)fclose(guide);
    line[strcspn(line, "\n")] = '\0';
    add_rules(strstr(line, text));
}

/* The guide has a general rule (_i == 0), and one that isolates applications. */
START_TEST(test_documented_rules_allow_fencing)
{
    struct lock_request request = fenced_options(0);
    redlock_client *client;

    add_rules("on >pw");
    add_documented_rules("~app:* ~libredlock:* ");
    if (_i == 1) {
        add_rules("resetkeys ~app:*");
        add_documented_rules("~libredlock:wake:");
    }
    client = user_client();
    outlast_quarantines(client);
    assert_rc(try_lock(client, &request), REDLOCK_OK);
    AWAIT(is_idle_with_nodes(client, N));
    assert_only_optional_denials();
    redlock_client_free(client);
}
END_TEST

START_TEST(test_denied_counter_stops_only_fenced_locks)
{
    struct lock_request request = fenced_options(0);
    redlock_client *client;

    grant_all(NULL);
    add_rules("resetkeys ~app:* ~libredlock:marker");
    client = user_client();
    outlast_quarantines(client);
    assert_rc(try_lock(client, &request), REDLOCK_ERR_AUTH);
    ck_assert_msg(strstr(test_error()->message, "grant +eval +get +set +time ~libredlock:token:*"),
                  "%s", test_error()->message);
    assert_rc(try_lock_key(client, "plain"), REDLOCK_OK);
    add_rules("~libredlock:token:*");
    assert_rc(try_lock(client, &request), REDLOCK_OK);
    redlock_client_free(client);
}
END_TEST

START_TEST(test_optional_permissions_can_be_denied)
{
    static const char *const permissions[] = {"+client|setname", "+select"};
    struct lock_request request = lock_request(MAX_TTL_MS, 0);
    redlock_client *client;
    redlock_lock *lock;

    grant_all(permissions[_i]);
    client = user_client();
    outlast_quarantines(client);
    assert_rc(try_lock(client, &request), REDLOCK_OK);
    lock = hold_five(client);
    crash_and_restart(0);
    grant_permissions(0, permissions[_i]);
    await_quarantine_start(client, 0);
    skip_time_holding(client, lock, QUARANTINE_MS);
    AWAIT(node_can_vote(client, 0) && marker_is_current(0));
    ck_assert_int_eq(redlock_is_held(lock), 1);
    assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
    redlock_client_free(client);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("permissions");
    TCase *permissions = test_add_case(suite, "permissions", start_with_clocks, servers_stop);

    tcase_add_test(permissions, test_required_permissions_are_sufficient);
    tcase_add_loop_test(permissions, test_denied_command_removes_the_vote, 0, 5);
    tcase_add_test(permissions, test_unreadable_marker_removes_the_vote);
    tcase_add_loop_test(permissions, test_documented_rules_allow_fencing, 0, 2);
    tcase_add_test(permissions, test_denied_counter_stops_only_fenced_locks);
    tcase_add_loop_test(permissions, test_optional_permissions_can_be_denied, 0, 2);
    return test_run_suite(suite);
}
