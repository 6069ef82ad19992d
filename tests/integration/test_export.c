/*
 * Exporting, importing and verifying locks, and waiting until a client is ready.
 */
#include <string.h>

#include "client_state.h"
#include "locking.h"
#include "servers.h"
#include "support.h"

enum {
    TTL_MS = 50000
};

static redlock_client *client;

static void set_up(void)
{
    servers_start(N);
    client = settled_five();
}

static void tear_down(void)
{
    redlock_client_free(client);
    servers_stop();
}

/* Acquire "job" and wait until every node has replied. */
static redlock_lock *acquire_settled(void)
{
    struct lock_request request = lock_request(TTL_MS, 0);
    redlock_lock *lock = acquire(client, &request);

    AWAIT(is_settled(client, N));
    return lock;
}

START_TEST(test_import_keeps_the_ttl_and_ignores_the_node_order)
{
    const char *reversed[N];
    char token[REDLOCK_TOKEN_LEN];
    redlock_client *other;
    redlock_lock *lock;

    for (int i = 0; i < N; i++)
        reversed[i] = servers_uri(N - 1 - i);
    other = client_of(reversed, N, TOLERANT_MS);
    for (int i = 0; i < N / 2; i++)
        servers_command(i, "SET", "job", "other owner", NULL);
    assert_rc(redlock_detach(acquire_settled(), token, sizeof token, NULL), REDLOCK_OK);
    assert_rc(redlock_import(other, "job", token, NULL, &lock, NULL), REDLOCK_OK);
    assert_rc(redlock_extend(lock, 0, test_error()), REDLOCK_OK);
    ck_assert_int_eq(redlock_ttl_ms(lock), TTL_MS);
    assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
    redlock_client_free(other);
}
END_TEST

START_TEST(test_reading_the_owner_does_not_export_the_lock)
{
    redlock_lock *lock = acquire_settled();
    char owner[REDLOCK_OWNER_LEN], token[REDLOCK_TOKEN_LEN];

    assert_rc(redlock_owner(lock, owner, 1), REDLOCK_ERR_ARGUMENT);
    assert_rc(redlock_owner(lock, owner, sizeof owner), REDLOCK_OK);
    ck_assert_str_eq(servers_command(0, "GET", "job", NULL), owner);
    ck_assert(!lock->lease->grant->shared);
    assert_rc(redlock_export(lock, token, sizeof token, NULL), REDLOCK_OK);
    ck_assert(lock->lease->grant->shared);
    assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("export");
    TCase *tcase = tcase_create("export");

    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_set_timeout(tcase, 60);
    tcase_add_test(tcase, test_import_keeps_the_ttl_and_ignores_the_node_order);
    tcase_add_test(tcase, test_reading_the_owner_does_not_export_the_lock);
    suite_add_tcase(suite, tcase);
    return test_run_suite(suite);
}
