/*
 * Detaching, importing and verifying locks, and waiting until a client is ready.
 */
#include <hiredis/hiredis.h>
#include <pthread.h>
#include <string.h>

#include "locking.h"
#include "servers.h"
#include "strict_mode.h"
#include "support.h"

enum {
    TTL_MS = 50000
};

static redlock_client *client;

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

/* Acquire "job" and wait until every node has replied. */
static redlock_lock *acquire_on_all_nodes(void)
{
    struct lock_request request = lock_request(TTL_MS, 0);
    redlock_lock *lock = acquire(client, &request);

    AWAIT(is_idle_with_nodes(client, N));
    return lock;
}

/* Return whether the last error's message names server `i`. */
static bool is_blamed(int i)
{
    return strstr(test_error()->message, servers_address(i)) != NULL;
}

START_TEST(test_import_keeps_the_ttl_and_ignores_the_node_order)
{
    const char *reversed[N];
    char ticket[REDLOCK_TICKET_LEN];
    redlock_client *other;
    redlock_lock *lock;

    for (int i = 0; i < N; i++)
        reversed[i] = servers_uri(N - 1 - i);
    other = client_of(reversed, N, TOLERANT_MS);
    for (int i = 0; i < N / 2; i++)
        servers_command(i, "SET", "job", "other owner", NULL);
    assert_rc(redlock_detach(acquire_on_all_nodes(), ticket, sizeof ticket, NULL), REDLOCK_OK);
    assert_rc(redlock_import(other, "job", ticket, NULL, &lock, NULL), REDLOCK_OK);
    assert_rc(redlock_extend(lock, 0, test_error()), REDLOCK_OK);
    ck_assert_int_gt(redlock_remaining_ms(lock), TTL_MS / 2);
    ck_assert_int_le(redlock_remaining_ms(lock), TTL_MS);
    assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
    redlock_client_free(other);
}
END_TEST

START_TEST(test_import_is_renewed_only_after_an_extend_and_restores_no_key)
{
    struct lock_request request = lock_request(LONG_TTL_MS, 0);
    char ticket[REDLOCK_TICKET_LEN];
    redlock_lock *lock;

    redlock_client_free(client);
    client = client_of(servers_uris(), N, UNREACHED_MS);
    AWAIT(is_idle_with_nodes(client, N));
    request.options.renew = 1;
    assert_rc(redlock_detach(acquire(client, &request), ticket, sizeof ticket, NULL), REDLOCK_OK);
    assert_rc(redlock_import(client, "job", ticket, &request.options, &lock, NULL), REDLOCK_OK);
    skip_to_renewal();
    assert_rc(try_lock(client, &request), REDLOCK_BUSY); /* also runs the timers */
    AWAIT(is_idle_with_nodes(client, N));
    ck_assert_uint_eq(stats_of(client).extended, 0);
    ck_assert(!redlock_is_held(lock));

    servers_command(0, "DEL", "job", NULL);
    assert_rc(redlock_extend(lock, 0, test_error()), REDLOCK_OK);
    AWAIT(is_idle_with_nodes(client, N));
    await_renewal(lock);
    AWAIT(is_idle_with_nodes(client, N));
    ck_assert(!has_key(0));
}
END_TEST

START_TEST(test_ticket_is_useless_for_another_key)
{
    char ticket[REDLOCK_TICKET_LEN];
    redlock_lock *lock;

    assert_rc(redlock_detach(acquire_on_all_nodes(), ticket, sizeof ticket, NULL), REDLOCK_OK);
    assert_rc(redlock_import(client, "other", ticket, NULL, &lock, NULL), REDLOCK_OK);
    assert_rc(redlock_extend(lock, 0, test_error()), REDLOCK_EXPIRED);
    ck_assert_int_eq(servers_with_key("other"), 0);
    ck_assert_int_eq(servers_with_key("job"), N);
}
END_TEST

START_TEST(test_ended_lock_cannot_be_detached)
{
    int reason = _i == 0 ? REDLOCK_EXPIRED : REDLOCK_LOST;
    redlock_lock *lock = acquire_on_all_nodes();
    char ticket[REDLOCK_TICKET_LEN];

    if (reason == REDLOCK_EXPIRED) {
        skip_client_time(TTL_MS);
    } else {
        for (int i = 0; i < N; i++)
            servers_command(i, "DEL", "job", NULL);
        assert_rc(redlock_extend(lock, 0, test_error()), REDLOCK_LOST);
    }
    assert_rc(redlock_loss(lock, test_error()), reason);
    assert_rc(redlock_detach(lock, ticket, sizeof ticket, test_error()), reason);
    assert_rc(redlock_verify(lock, test_error()), reason);
    assert_rc(redlock_release(lock, test_error()), reason); /* The handle is still open. */
}
END_TEST

/* The nodes that still have the key would otherwise block the next owner until it expires. */
START_TEST(test_release_of_a_lost_import_deletes_its_keys)
{
    char ticket[REDLOCK_TICKET_LEN];
    redlock_lock *lock;

    assert_rc(redlock_detach(acquire_on_all_nodes(), ticket, sizeof ticket, NULL), REDLOCK_OK);
    assert_rc(redlock_import(client, "job", ticket, NULL, &lock, NULL), REDLOCK_OK);
    assert_rc(redlock_extend(lock, 0, test_error()), REDLOCK_OK);
    AWAIT(is_idle_with_nodes(client, N));
    for (int i = 0; i <= N / 2; i++)
        servers_command(i, "DEL", "job", NULL);
    assert_rc(redlock_extend(lock, 0, test_error()), REDLOCK_LOST);
    assert_rc(redlock_release(lock, test_error()), REDLOCK_LOST);
    AWAIT(servers_with_key("job") == 0);
}
END_TEST

START_TEST(test_verify_writes_nothing_and_ends_only_a_lost_lock)
{
    redlock_lock *lock = acquire_on_all_nodes();
    int64_t deadline_ns = redlock_deadline_ns(lock);

    servers_command(0, "DEL", "job", NULL);
    servers_command(1, "SET", "job", "other owner", NULL);
    servers_reset_counts();
    assert_rc(redlock_verify(lock, test_error()), REDLOCK_OK);
    for (int i = 0; i < N; i++)
        ck_assert_int_eq(servers_count(i, "set") + servers_count(i, "eval"), 0);

    servers_kill(2);
    assert_rc(redlock_verify(lock, test_error()), REDLOCK_NO_QUORUM);
    ck_assert_int_eq(redlock_deadline_ns(lock), deadline_ns);
    ck_assert_int_eq(redlock_next_event(lock), REDLOCK_EVENT_NONE);
    servers_command(3, "DEL", "job", NULL);
    assert_rc(redlock_verify(lock, test_error()), REDLOCK_LOST);
    ck_assert_int_eq(redlock_is_held(lock), 0);
    ck_assert_int_eq(redlock_next_event(lock), REDLOCK_EVENT_LOST);
    assert_rc(redlock_loss(lock, test_error()), REDLOCK_LOST);
    assert_rc(redlock_extend(lock, 0, test_error()), REDLOCK_LOST);
    assert_rc(redlock_release(lock, test_error()), REDLOCK_LOST);
}
END_TEST

/* A renewing lock outlasts a failover, so a demoted node says nothing about it. */
START_TEST(test_verify_cannot_decide_during_a_failover)
{
    struct lock_request request = lock_request(TTL_MS, 0);
    redlock_lock *lock;

    request.options.renew = 1;
    lock = acquire(client, &request);
    AWAIT(redlock_spare_nodes(lock) == N / 2);
    for (int i = 0; i <= N / 2; i++)
        servers_command(i, "REPLICAOF", "127.0.0.1", "1", NULL);
    for (int i = 0; i <= N / 2; i++)
        AWAIT(node_health(client, i).eligibility == REDLOCK_ELIGIBILITY_REPLICA);
    assert_rc(redlock_verify(lock, test_error()), REDLOCK_NO_QUORUM);
    ck_assert_int_eq(redlock_is_held(lock), 1);
    (void)redlock_release(lock, NULL);
}
END_TEST

static void assert_verify_keeps_the_lock(redlock_lock *lock, int wanted)
{
    assert_rc(redlock_verify(lock, test_error()), wanted);
    ck_assert_int_eq(redlock_is_held(lock), 1);
    assert_rc(redlock_loss(lock, test_error()), REDLOCK_OK);
}

START_TEST(test_verify_keeps_the_lock_if_the_login_fails)
{
    redlock_lock *lock = acquire_on_all_nodes();

    for (int i = 0; i <= N / 2; i++) {
        redisContext *connection = servers_connect(i);

        freeReplyObject(redisCommand(connection, "CONFIG SET requirepass secret"));
        freeReplyObject(redisCommand(connection, "CLIENT KILL TYPE normal"));
        redisFree(connection);
        AWAIT(strstr(node_health(client, i).text, "NOAUTH") != NULL);
    }
    assert_verify_keeps_the_lock(lock, REDLOCK_ERR_AUTH);
    assert_rc(redlock_set_password(client, "secret", test_error()), REDLOCK_OK);
    AWAIT(redlock_verify(lock, NULL) == REDLOCK_OK);
}
END_TEST

START_TEST(test_verify_keeps_the_lock_during_a_quarantine)
{
    redlock_lock *lock;

    redlock_client_free(client);
    servers_skip_quarantine(N);
    client = new_strict_client();
    lock = hold_five(client);
    for (int i = 0; i < 2; i++) {
        crash_and_restart(i);
        await_quarantine_start(client, i);
    }
    servers_kill(2);
    assert_verify_keeps_the_lock(lock, REDLOCK_QUARANTINED);
}
END_TEST

START_TEST(test_verify_ignores_late_and_restored_keys)
{
    char owner[REDLOCK_OWNER_LEN], ticket[REDLOCK_TICKET_LEN];
    redlock_lock *lock;

    for (int i = 0; i < N / 2; i++)
        servers_command(i, "SET", "job", "other owner", NULL);
    lock = acquire_on_all_nodes();
    ck_assert_int_gt(redlock_owner(lock, owner, sizeof owner), 0);
    assert_rc(redlock_detach(lock, ticket, sizeof ticket, NULL), REDLOCK_OK);
    redlock_client_free(client);
    servers_kill(2);
    servers_restart(2);
    for (int i = 0; i <= 2; i++)
        servers_command(i, "SET", "job", owner, NULL);

    client = new_connected_client();
    assert_rc(redlock_import(client, "job", ticket, NULL, &lock, NULL), REDLOCK_OK);
    assert_rc(redlock_verify(lock, test_error()), REDLOCK_LOST);
    for (int i = 0; i < N; i++)
        ck_assert_msg(is_blamed(i) == (i <= 2), "%s", test_error()->message);
    (void)redlock_release(lock, NULL);
}
END_TEST

static void *wait_until_ready(void *result)
{
    *(int *)result = redlock_wait_ready(client, REDLOCK_WAIT_FOREVER, NULL);
    return NULL;
}

START_TEST(test_wait_ready_needs_a_quorum)
{
    struct lock_request request = lock_request(TTL_MS, 0);
    pthread_t waiter;
    int result;

    assert_rc(redlock_wait_ready(client, 0, test_error()), REDLOCK_OK);
    assert_rc(redlock_wait_ready(client, -2, test_error()), REDLOCK_ERR_ARGUMENT);
    redlock_client_free(client);
    for (int i = 0; i <= N / 2; i++)
        servers_kill(i);
    client = client_of(servers_uris(), N, TOLERANT_MS);
    ck_assert_int_eq(pthread_create(&waiter, NULL, wait_until_ready, &result), 0);
    /* The second wait usually sleeps while the other thread polls the sockets. */
    for (int round = 0; round < 2; round++)
        assert_rc(redlock_wait_ready(client, 20, test_error()), REDLOCK_TIMED_OUT);
    ck_assert_msg(is_blamed(0), "%s", test_error()->message);

    servers_restart(0);
    ck_assert_int_eq(pthread_join(waiter, NULL), 0);
    assert_rc(result, REDLOCK_OK);
    assert_rc(try_lock(client, &request), REDLOCK_OK);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("tickets");
    TCase *tcase = test_add_case(suite, "tickets", set_up, tear_down);

    tcase_add_test(tcase, test_import_keeps_the_ttl_and_ignores_the_node_order);
    tcase_add_test(tcase, test_verify_writes_nothing_and_ends_only_a_lost_lock);
    tcase_add_test(tcase, test_verify_cannot_decide_during_a_failover);
    tcase_add_test(tcase, test_verify_keeps_the_lock_if_the_login_fails);
    tcase_add_test(tcase, test_verify_keeps_the_lock_during_a_quarantine);
    tcase_add_test(tcase, test_verify_ignores_late_and_restored_keys);
    tcase_add_test(tcase, test_wait_ready_needs_a_quorum);
    tcase_add_test(tcase, test_release_of_a_lost_import_deletes_its_keys);
    tcase_add_test(tcase, test_import_is_renewed_only_after_an_extend_and_restores_no_key);
    tcase_add_test(tcase, test_ticket_is_useless_for_another_key);
    tcase_add_loop_test(tcase, test_ended_lock_cannot_be_detached, 0, 2);
    return test_run_suite(suite);
}
