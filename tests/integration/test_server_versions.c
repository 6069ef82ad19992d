/*
 * Tests on the servers from tools/scripts/fetch-servers.sh: the reported version,
 * the available compare-and-set commands, and locking on nodes and on a cluster.
 */
#include <check.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fenced.h"
#include "locking.h"
#include "redlock.h"
#include "servers.h"
#include "support.h"

enum {
    THREE = 3
};

struct flavour {
    const char *name;
    const char *version; /* prefix of the version line in INFO */
    bool set_ifeq, delex, delifeq;
};

static const struct flavour flavours[] = {
    {"redis-6.0", "\nredis_version:6.0.", false, false, false},
    {"redis-8.0", "\nredis_version:8.0.", false, false, false},
    {"redis-8.6", "\nredis_version:8.6.", true, true, false},
    {"valkey-8.1", "\nvalkey_version:8.1.", true, false, false},
    {"valkey-9.1", "\nvalkey_version:9.1.", true, false, true},
    {"redict-7.3", "\nredict_version:7.3.", false, false, false},
};
enum {
    FLAVOURS = sizeof flavours / sizeof flavours[0]
};

static bool start(const struct flavour *flavour)
{
    if (!servers_require(flavour->name))
        return false;
    servers_start(THREE);
    return true;
}

static void stop(void)
{
    servers_stop();
    (void)servers_use(NULL);
}

/* Return whether `reply` rejects a command or its syntax as unknown. */
static bool is_unknown(const char *reply)
{
    return reply != NULL && (strncmp(reply, "-ERR unknown command", 20) == 0 ||
                             strcmp(reply, "-ERR syntax error") == 0);
}

static bool supports_set_ifeq(int i)
{
    const char *reply;

    ck_assert_str_eq(servers_command(i, "SET", "k", "x", NULL), "OK");
    reply = servers_command(i, "SET", "k", "y", "IFEQ", "x", NULL);
    if (is_unknown(reply))
        return false;
    ck_assert_pstr_eq(reply, "OK");
    ck_assert_pstr_eq(servers_command(i, "SET", "k", "z", "IFEQ", "x", NULL), NULL);
    ck_assert_pstr_eq(servers_command(i, "GET", "k", NULL), "y");
    return true;
}

/* Return whether server `i` supports "command key [word] value", and check its behaviour if so. */
static bool supports_conditional_delete(int i, const char *command, const char *word)
{
    static const char *const values[] = {"other", "x"};
    char kept[2][256];

    ck_assert_str_eq(servers_command(i, "SET", "k", "x", NULL), "OK");
    for (int at = 0; at < 2; at++) {
        const char *reply = word == NULL ? servers_command(i, command, "k", values[at], NULL)
                                         : servers_command(i, command, "k", word, values[at], NULL);
        (void)snprintf(kept[at], sizeof kept[at], "%s", reply == NULL ? "nil" : reply);
    }
    if (is_unknown(kept[0]))
        return false;
    ck_assert_str_eq(kept[0], "0");
    ck_assert_str_eq(kept[1], "1");
    ck_assert_str_eq(servers_command(i, "EXISTS", "k", NULL), "0");
    return true;
}

START_TEST(test_version_and_commands_match)
{
    const struct flavour *flavour = &flavours[_i];
    bool set_ifeq, delex, delifeq;

    if (!start(flavour))
        return;
    for (int i = 0; i < THREE; i++) {
        const char *info = servers_command(i, "INFO", "server", NULL);
        const char *at = strstr(info, flavour->version);

        ck_assert_msg(at != NULL, "%s reports:\n%s", flavour->name, info);
        if (i == 0)
            (void)printf("%s: %.*s", flavour->name, (int)strcspn(at + 1, "\r\n"), at + 1);
    }
    set_ifeq = supports_set_ifeq(0);
    delex = supports_conditional_delete(0, "DELEX", "IFEQ");
    delifeq = supports_conditional_delete(0, "DELIFEQ", NULL);
    (void)printf("; SET IFEQ %s, DELEX %s, DELIFEQ %s\n", set_ifeq ? "yes" : "no",
                 delex ? "yes" : "no", delifeq ? "yes" : "no");
    ck_assert_int_eq(set_ifeq, flavour->set_ifeq);
    ck_assert_int_eq(delex, flavour->delex);
    ck_assert_int_eq(delifeq, flavour->delifeq);
}
END_TEST

START_TEST(test_acquire_extend_release)
{
    struct lock_request request = lock_request(LONG_TTL_MS, 0);
    redlock_client *client, *other;
    redlock_lock *lock;

    if (!start(&flavours[_i]))
        return;
    client = client_of(servers_uris(), THREE, TOLERANT_MS);
    other = client_of(servers_uris(), THREE, TOLERANT_MS);
    AWAIT(is_idle_with_nodes(client, THREE) && is_idle_with_nodes(other, THREE));
    lock = acquire(client, &request);
    AWAIT(servers_with_key("job") == THREE);
    assert_rc(try_lock(other, &request), REDLOCK_BUSY);
    assert_rc(redlock_extend(lock, 2 * LONG_TTL_MS, test_error()), REDLOCK_OK);
    ck_assert_int_gt(redlock_remaining_ms(lock), LONG_TTL_MS);
    for (int i = 0; i < THREE; i++)
        AWAIT(strtol(servers_command(i, "PTTL", "job", NULL), NULL, 10) > LONG_TTL_MS);
    assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
    AWAIT(servers_with_key("job") == 0);
    assert_rc(try_lock(other, &request), REDLOCK_OK);
    redlock_client_free(other);
    redlock_client_free(client);
}
END_TEST

/* Each brand has its own name for the field of INFO that reveals a cluster. */
START_TEST(test_cluster_is_recognized)
{
    static const char *const keys[THREE] = {"b", "c", "a"}; /* one for each shard */
    struct lock_request request = lock_request(LONG_TTL_MS, 0);
    redlock_client *client;

    if (!start(&flavours[_i]))
        return;
    servers_make_cluster(0, THREE, 0);
    client = client_of(servers_uris(), 1, TOLERANT_MS);
    for (int i = 0; i < THREE; i++) {
        redlock_lock *lock = acquire_key(client, keys[i], &request);

        ck_assert_str_eq(servers_command(i, "EXISTS", keys[i], NULL), "1");
        assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
        ck_assert_str_eq(servers_command(i, "EXISTS", keys[i], NULL), "0");
    }
    redlock_client_free(client);
}
END_TEST

static bool has_blocked_client(void)
{
    for (int i = 0; i < THREE; i++)
        if (servers_blocked(i) == 1)
            return true;
    return false;
}

START_TEST(test_waiter_gets_a_greater_token_in_both_modes)
{
    struct lock_request request = fenced_options(UNREACHED_MS);
    redlock_options options = options_with_timeouts(UNREACHED_MS);
    redlock_client *client, *other;
    redlock_lock *lock, *awaited;
    int64_t token;

    if (!start(&flavours[_i / 2]))
        return;
    if (_i % 2 == 1) {
        options.max_ttl_ms = request.ttl_ms = UNREACHED_MS;
        servers_skip_quarantine(THREE);
    }
    client = new_client(servers_uris(), THREE, &options);
    other = new_client(servers_uris(), THREE, &options);
    lock = acquire(client, &request);
    token = redlock_fencing_token(lock);
    ck_assert_int_gt(token, 0);
    awaited = start_acquire(other, "job", &request);
    AWAIT(has_blocked_client());
    ck_assert(!redlock_is_held(awaited));
    assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
    AWAIT(redlock_is_held(awaited));
    ck_assert_int_gt(redlock_fencing_token(awaited), token);
    redlock_client_free(other);
    redlock_client_free(client);
}
END_TEST

START_TEST(test_unknown_version_keeps_the_system_server)
{
    ck_assert(!servers_use("redis-0.0"));
    servers_start(1);
    ck_assert_pstr_eq(servers_command(0, "PING", NULL), "PONG");
    ck_assert(servers_use(NULL));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("server_versions");
    TCase *cases = test_add_case(suite, "cases", NULL, stop);

    tcase_add_loop_test(cases, test_version_and_commands_match, 0, FLAVOURS);
    tcase_add_loop_test(cases, test_acquire_extend_release, 0, FLAVOURS);
    tcase_add_loop_test(cases, test_cluster_is_recognized, 0, FLAVOURS);
    tcase_add_loop_test(cases, test_waiter_gets_a_greater_token_in_both_modes, 0, 2 * FLAVOURS);
    tcase_add_test(cases, test_unknown_version_keeps_the_system_server);
    return test_run_suite(suite);
}
