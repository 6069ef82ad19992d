/*
 * The minimum hold on a real server. sim/test_lease_end.c checks its timing.
 */
#include <stdlib.h>
#include <string.h>

#include "api/client.h"
#include "locking.h"
#include "redlock_admin.h"
#include "servers.h"
#include "support.h"

enum {
    HOLD_MS = 600000,
    TTL_MS = 2 * HOLD_MS
};

static redlock_client *client;
static redlock_options options;
static struct lock_request request;

static void set_up(void)
{
    servers_start(1);
    options = options_with_timeouts(UNREACHED_MS);
    options.label = "web-1";
    client = new_client(servers_uris(), 1, &options);
    request = lock_request(TTL_MS, 0);
    request.options.min_hold_ms = HOLD_MS;
}

static void tear_down(void)
{
    redlock_client_free(client);
    servers_stop();
}

/* Assert that the key has its label and expires at the end of the minimum hold. */
static void assert_key_is_kept(void)
{
    long remaining_ms = strtol(servers_command(0, "PTTL", "job", NULL), NULL, 10);

    ck_assert_int_gt(remaining_ms, HOLD_MS / 2);
    ck_assert_int_le(remaining_ms, HOLD_MS + 1);
    ck_assert_pstr_eq(redlock_owner_label(servers_command(0, "GET", "job", NULL)), "web-1");
}

static int import_and_release(const char *ticket)
{
    redlock_lock *lock;

    assert_rc(redlock_import(client, "job", ticket, NULL, &lock, NULL), REDLOCK_OK);
    return redlock_release(lock, test_error());
}

/* Denying EVAL leaves only the native commands. */
static const struct {
    const char *version, *acl_rule;
} servers[] = {
    {NULL, "+eval"}, {"redis-6.0", "+eval"}, {"redis-8.6", "-eval"}, {"valkey-9.1", "-eval"}};

START_TEST(test_early_release_keeps_the_key_without_an_owner)
{
    char ticket[REDLOCK_TICKET_LEN];
    redlock_lock *lock;

    if (!servers_require(servers[_i].version))
        return;
    tear_down();
    set_up();
    (void)servers_use(NULL);
    servers_command(0, "ACL", "SETUSER", "default", servers[_i].acl_rule, NULL);
    lock = acquire(client, &request);
    assert_rc(redlock_extend(lock, 0, test_error()), REDLOCK_OK);
    assert_rc(redlock_detach(lock, ticket, sizeof ticket, NULL), REDLOCK_OK);
    assert_rc(import_and_release(ticket), REDLOCK_OK);
    assert_rc(try_lock(client, &request), REDLOCK_BUSY);
    assert_rc(import_and_release(ticket), REDLOCK_LOST);
    assert_key_is_kept();
    assert_rc(redlock_force_release(client, "job", 0, NULL, NULL, NULL, 0, test_error()),
              REDLOCK_OK);
    ck_assert(!has_key(0));
}
END_TEST

START_TEST(test_acquirer_keeps_the_key)
{
    assert_rc(try_lock(client, &request), REDLOCK_OK);
    assert_key_is_kept();
}
END_TEST

START_TEST(test_minimum_above_the_ttl_applies_only_after_a_release)
{
    redlock_lock *lock;

    request.ttl_ms = LONG_TTL_MS;
    lock = acquire(client, &request);
    ck_assert_int_le(redlock_remaining_ms(lock), LONG_TTL_MS);
    ck_assert_int_le(atol(servers_command(0, "PTTL", "job", NULL)), LONG_TTL_MS);
    assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
    assert_key_is_kept();
}
END_TEST

START_TEST(test_asynchronous_release_keeps_the_key)
{
    assert_rc(redlock_start_release(acquire(client, &request), NULL, NULL), REDLOCK_OK);
    AWAIT(stats_of(client).locks == 0);
    assert_key_is_kept();
}
END_TEST

START_TEST(test_minimum_survives_a_second_handover_and_an_importer_cannot_add_one)
{
    bool has_minimum = _i == 0;
    char ticket[REDLOCK_TICKET_LEN];
    redlock_lock *lock;

    request.options.min_hold_ms = has_minimum ? HOLD_MS : 0;
    lock = acquire(client, &request);
    request.options.min_hold_ms = has_minimum ? 0 : HOLD_MS;
    for (int i = 0; i < 2; i++) {
        assert_rc(redlock_detach(lock, ticket, sizeof ticket, NULL), REDLOCK_OK);
        assert_rc(redlock_import(client, "job", ticket, &request.options, &lock, NULL), REDLOCK_OK);
        assert_rc(redlock_extend(lock, 0, test_error()), REDLOCK_OK);
    }
    assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
    if (has_minimum)
        assert_key_is_kept();
    else
        ck_assert(!has_key(0));
}
END_TEST

START_TEST(test_time_since_the_detach_counts)
{
    char text[REDLOCK_TICKET_LEN];
    struct redlock__ticket ticket;

    assert_rc(redlock_detach(acquire(client, &request), text, sizeof text, NULL), REDLOCK_OK);
    assert_rc(redlock__ticket_parse(text, &client->settings->ticket_list, &ticket), REDLOCK_OK);
    ticket.detached_ms -= HOLD_MS;
    redlock__ticket_format(&ticket, &client->settings->ticket_list, text);
    assert_rc(import_and_release(text), REDLOCK_OK);
    ck_assert(!has_key(0));
}
END_TEST

START_TEST(test_strict_mode_refuses_a_minimum_above_the_maximum_ttl)
{
    redlock_client_free(client);
    options.max_ttl_ms = request.ttl_ms = HOLD_MS - 1;
    servers_skip_quarantine(1);
    client = new_client(servers_uris(), 1, &options);
    assert_rc(try_lock(client, &request), REDLOCK_ERR_ARGUMENT);
    ck_assert_ptr_nonnull(strstr(test_error()->message, "minimum hold 600000 ms exceeds"));
    request.options.min_hold_ms--;
    assert_rc(try_lock(client, &request), REDLOCK_OK);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("minimum hold");
    TCase *tcase = test_add_case(suite, "minimum hold", set_up, tear_down);

    tcase_set_timeout(tcase, 300);
    tcase_add_loop_test(tcase, test_early_release_keeps_the_key_without_an_owner, 0,
                        sizeof servers / sizeof servers[0]);
    tcase_add_test(tcase, test_acquirer_keeps_the_key);
    tcase_add_test(tcase, test_time_since_the_detach_counts);
    tcase_add_test(tcase, test_strict_mode_refuses_a_minimum_above_the_maximum_ttl);
    tcase_add_test(tcase, test_minimum_above_the_ttl_applies_only_after_a_release);
    tcase_add_test(tcase, test_asynchronous_release_keeps_the_key);
    tcase_add_loop_test(
        tcase, test_minimum_survives_a_second_handover_and_an_importer_cannot_add_one, 0, 2);
    return test_run_suite(suite);
}
