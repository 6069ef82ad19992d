/*
 * Extend and release with native compare-and-set commands, on each installed server version.
 * Covers every key state, the choice of command, and missing permissions. Clients use standard
 * mode, because strict mode runs scripts.
 */
#include <check.h>
#include <poll.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "locking.h"
#include "redlock.h"
#include "servers.h"
#include "strict_mode.h"
#include "support.h"

enum {
    QUORUM = 3,
    STATES = 243, /* 3 to the 5th */
};
enum {
    OURS,
    MISSING,
    OTHER_OWNER
};

static struct flavour {
    const char *name; /* NULL for the system's redis-server, which start() asks for its commands */
    bool extend;
    const char *release; /* native release command, or NULL if there is none */
} flavours[] = {{NULL, false, NULL},        {"redis-6.0", false, NULL},
                {"redis-8.0", false, NULL}, {"redis-8.6", true, "delex"},
                {"valkey-8.1", true, NULL}, {"valkey-9.1", true, "delifeq"}};
enum {
    FIRST_WITH_IFEQ = 3,
    FLAVOURS = sizeof flavours / sizeof flavours[0]
};

/* ---- setting up ------------------------------------------------------------ */

static bool start(const struct flavour *flavour)
{
    if (!servers_require(flavour->name))
        return false;
    servers_start(N);
    if (flavour == &flavours[0]) {
        flavours[0].extend = servers_has_native_extend(0);
        if (strcmp(servers_release_command(0), "DELIFEQ") == 0)
            flavours[0].release = "delifeq";
        else if (strcmp(servers_release_command(0), "DELEX") == 0)
            flavours[0].release = "delex";
    }
    return true;
}

static void stop(void)
{
    servers_stop();
    (void)servers_use(NULL);
}

static redlock_client *client_at(const char *const *uris)
{
    redlock_options options = options_with_timeouts(TOLERANT_MS);
    redlock_client *client;

    options.response_timeout_ms = 60000;
    client = new_client(uris, N, &options);
    AWAIT(is_idle_with_nodes(client, N));
    return client;
}

/* Create a client whose user has all permissions, modified by the ACL rule `acl_rule`. */
static redlock_client *client_without(const char *acl_rule)
{
    static char texts[N][64];
    static const char *uris[N];

    for (int i = 0; i < N; i++) {
        ck_assert_pstr_eq(servers_command(i, "ACL", "SETUSER", "u", "reset", "on", ">pw", "~*",
                                          "+@all", acl_rule, NULL),
                          "OK");
        (void)snprintf(texts[i], sizeof texts[i], "redis://u:pw@127.0.0.1:%d", servers_port(i));
        uris[i] = texts[i];
    }
    return client_at(uris);
}

/* Acquire and extend "job", so that all five nodes are in the counted set. */
static redlock_lock *hold_on_all_nodes(redlock_client *client, int64_t ttl_ms)
{
    struct lock_request request = lock_request(ttl_ms, 0);
    redlock_lock *lock = acquire(client, &request);

    AWAIT(is_idle_with_nodes(client, N));
    assert_rc(redlock_extend(lock, 0, test_error()), REDLOCK_OK);
    AWAIT(is_idle_with_nodes(client, N) && redlock_spare_nodes(lock) == N - QUORUM);
    return lock;
}

/* ---- every state ----------------------------------------------------------- */

/* Return the key state of node `i`. `mask` has one base-3 digit per node. */
static int state_of(int mask, int i)
{
    for (; i > 0; i--)
        mask /= 3;
    return mask % 3;
}

static int in_state(int mask, int state)
{
    int sum = 0;

    for (int i = 0; i < N; i++)
        sum += state_of(mask, i) == state;
    return sum;
}

static void make_states(int mask)
{
    for (int i = 0; i < N; i++) {
        if (state_of(mask, i) == MISSING)
            ck_assert_pstr_eq(servers_command(i, "DEL", "job", NULL), "1");
        if (state_of(mask, i) == OTHER_OWNER)
            ck_assert_pstr_eq(servers_command(i, "SET", "job", "other-owner", "PX", "600000", NULL),
                              "OK");
    }
}

/* Assert that the other owner's keys kept their value and TTL, then delete them. */
static void check_and_clear_other_keys(int mask)
{
    for (int i = 0; i < N; i++) {
        if (state_of(mask, i) != OTHER_OWNER)
            continue;
        ck_assert_pstr_eq(servers_command(i, "GET", "job", NULL), "other-owner");
        ck_assert_int_gt(strtol(servers_command(i, "PTTL", "job", NULL), NULL, 10), 580000);
        ck_assert_pstr_eq(servers_command(i, "DEL", "job", NULL), "1");
    }
}

/* Extend a lock in the key states of `mask`. The lock is lost unless a quorum has its key. */
static void extend_in(redlock_client *client, int mask)
{
    redlock_lock *lock = hold_on_all_nodes(client, 20000);
    int64_t before_ns = redlock_deadline_ns(lock);
    int rc, ours = in_state(mask, OURS);

    make_states(mask);
    rc = redlock_extend(lock, 0, test_error());
    if (rc != (ours >= QUORUM ? REDLOCK_OK : REDLOCK_LOST))
        ck_abort_msg("mask %d: %s", mask, redlock_strerror(rc));
    AWAIT(is_idle_with_nodes(client, N));
    ck_assert_int_eq(redlock_is_held(lock), ours >= QUORUM);
    if (rc == REDLOCK_OK)
        ck_assert_int_gt(redlock_deadline_ns(lock), before_ns);
    (void)redlock_release(lock, test_error());
    AWAIT(is_idle_with_nodes(client, N));
    AWAIT(servers_with_key("job") == in_state(mask, OTHER_OWNER));
    check_and_clear_other_keys(mask);
}

static void release_in(redlock_client *client, int mask)
{
    redlock_lock *lock = hold_on_all_nodes(client, 20000);
    int ours = in_state(mask, OURS);
    int rc;

    make_states(mask);
    rc = redlock_release(lock, test_error());
    if (rc != (ours >= QUORUM ? REDLOCK_OK : REDLOCK_LOST))
        ck_abort_msg("mask %d: %s", mask, redlock_strerror(rc));
    AWAIT(is_idle_with_nodes(client, N));
    ck_assert_int_eq(servers_with_key("job"), in_state(mask, OTHER_OWNER));
    check_and_clear_other_keys(mask);
}

START_TEST(test_every_state_has_its_result)
{
    const struct flavour *flavour = &flavours[_i];
    redlock_client *client;
    /* Lower tiers sample the states. sim/test_node_states.c covers all of them. */
    int stride = test_tier() == TEST_TIER_FULL ? 1 : 7, tested = 0;

    if (!start(flavour))
        return;
    /* Without scripts, a server that has both native commands uses them. */
    client = flavour->release != NULL ? client_without("-@scripting") : client_at(servers_uris());
    servers_reset_counts();
    for (int mask = 0; mask < STATES; mask += stride, tested++) {
        extend_in(client, mask);
        release_in(client, mask);
    }
    if (flavour->release != NULL)
        ck_assert_int_gt(servers_count_all(flavour->release), (N - 1) * tested);
    redlock_client_free(client);
}
END_TEST

/* ---- choice of command --------------------------------------------------- */

static void assert_counts(const char *command, long wanted)
{
    if (command != NULL && servers_count_all(command) != wanted)
        ck_abort_msg("%s: %ld times, not %ld", command, servers_count_all(command), wanted);
}

START_TEST(test_extend_uses_a_script_and_release_a_native_command)
{
    const struct flavour *flavour = &flavours[_i];
    redlock_client *client;
    redlock_lock *lock;

    if (!start(flavour))
        return;
    client = client_at(servers_uris());
    servers_reset_counts();
    lock = hold_on_all_nodes(client, LONG_TTL_MS); /* one SET and one extend each */
    assert_counts("set", N);
    assert_counts("eval", N);
    assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
    AWAIT(is_idle_with_nodes(client, N));
    /* The release on one node checks for waiters, which requires a script. */
    assert_counts(flavour->release, N - 1);
    assert_counts("eval", N + (flavour->release != NULL ? 1 : N));
    redlock_client_free(client);
}
END_TEST

static long pttl(int i)
{
    return strtol(servers_command(i, "PTTL", "job", NULL), NULL, 10);
}

START_TEST(test_extend_never_shortens_the_key_ttl)
{
    redlock_client *client;
    redlock_lock *lock;

    if (!start(&flavours[_i]))
        return;
    client = client_at(servers_uris());
    lock = hold_on_all_nodes(client, LONG_TTL_MS);
    assert_rc(redlock_extend(lock, 10 * LONG_TTL_MS, test_error()), REDLOCK_OK);
    ck_assert_int_gt(redlock_remaining_ms(lock), 9 * LONG_TTL_MS);
    AWAIT(is_idle_with_nodes(client, N));
    for (int i = 0; i < N; i++)
        ck_assert_int_gt(pttl(i), 9 * LONG_TTL_MS);
    assert_rc(redlock_extend(lock, LONG_TTL_MS, test_error()), REDLOCK_OK);
    ck_assert_int_le(redlock_remaining_ms(lock), LONG_TTL_MS);
    AWAIT(is_idle_with_nodes(client, N));
    for (int i = 0; i < N; i++)
        ck_assert_int_gt(pttl(i), 9 * LONG_TTL_MS);
    assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
    AWAIT(is_idle_with_nodes(client, N));
    ck_assert_int_eq(servers_with_key("job"), 0);
    redlock_client_free(client);
}
END_TEST

/* ---- permissions --------------------------------------------------------- */

/* Check that acquire, extend, automatic renewal and release all succeed. */
static void exercise_lock(redlock_client *client)
{
    struct lock_request request = lock_request(LONG_TTL_MS, 0);
    redlock_lock *lock = hold_on_all_nodes(client, LONG_TTL_MS);

    assert_rc(redlock_extend(lock, LONG_TTL_MS / 2, test_error()), REDLOCK_OK);
    assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
    AWAIT(is_idle_with_nodes(client, N) && servers_with_key("job") == 0);
    request.options.renew = 1;
    lock = acquire(client, &request);
    await_renewal(lock);
    assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
    AWAIT(is_idle_with_nodes(client, N) && servers_with_key("job") == 0);
}

static void assert_errors_name_eval(void)
{
    int named = 0;

    for (int i = 0; i < N; i++)
        named += results[i].vote == REDLOCK_VOTE_ERROR &&
                 strstr(results[i].text, "NOPERM") != NULL &&
                 strstr(results[i].text, "'eval' command") != NULL &&
                 strstr(results[i].text, "; grant +eval") != NULL;
    ck_assert_msg(named >= QUORUM, "%s", results[0].text);
}

START_TEST(test_denied_scripting_leaves_only_native_commands)
{
    const struct flavour *flavour = &flavours[_i];
    struct lock_request request = lock_request(LONG_TTL_MS, 0);
    redlock_client *client;
    redlock_lock *lock;

    if (!start(flavour))
        return;
    client = client_without("-@scripting");
    if (flavour->release != NULL) {
        exercise_lock(client);
        assert_counts("eval", 0); /* denied commands are not counted as calls */
    } else {
        lock = acquire(client, &request);
        AWAIT(is_idle_with_nodes(client, N));
        assert_rc(extend_with_results(lock, 0), flavour->extend ? REDLOCK_OK : REDLOCK_ERR_AUTH);
        if (!flavour->extend)
            assert_errors_name_eval();
        assert_rc(release_with_results(lock), REDLOCK_ERR_AUTH);
        assert_errors_name_eval();
        for (int i = 0; i < N; i++) /* the keys remain until they expire */
            ck_assert_int_gt(pttl(i), 0);
    }
    redlock_client_free(client);
}
END_TEST

/* Assert that the lock cannot be extended beyond `pin_ms`, and that a shorter TTL leaves the keys
 * at about that time. */
static void assert_pinned(redlock_client *client, redlock_lock *lock, int64_t pin_ms)
{
    assert_rc(redlock_extend(lock, pin_ms + 1, test_error()), REDLOCK_ERR_ARGUMENT);
    assert_rc(redlock_extend(lock, pin_ms, test_error()), REDLOCK_OK);
    assert_rc(redlock_extend(lock, pin_ms / 10, test_error()), REDLOCK_OK);
    AWAIT(is_idle_with_nodes(client, N));
    for (int i = 0; i < N; i++) {
        ck_assert_int_gt(pttl(i), pin_ms / 2);
        ck_assert_int_le(pttl(i), pin_ms);
    }
}

/* A delayed SET IFEQ would cut a longer TTL short, whichever process has set that. */
START_TEST(test_native_extend_pins_the_ttl)
{
    const int64_t pin_ms = 10 * LONG_TTL_MS;
    struct lock_request request = lock_request(LONG_TTL_MS, 0);
    char ticket[REDLOCK_TICKET_LEN];
    redlock_client *client, *scripting;
    redlock_lock *lock;

    if (!start(&flavours[_i]))
        return;
    client = client_without("-@scripting");
    scripting = client_at(servers_uris());
    lock = acquire(client, &request);
    AWAIT(is_idle_with_nodes(client, N));
    assert_rc(redlock_extend(lock, pin_ms, test_error()), REDLOCK_OK);
    assert_pinned(client, lock, pin_ms);

    assert_rc(redlock_detach(lock, ticket, sizeof ticket, test_error()), REDLOCK_OK);
    assert_rc(redlock_import(scripting, "job", ticket, NULL, &lock, test_error()), REDLOCK_OK);
    assert_pinned(scripting, lock, pin_ms);

    /* An importer never falls back to SET IFEQ. */
    assert_rc(redlock_detach(lock, ticket, sizeof ticket, test_error()), REDLOCK_OK);
    assert_rc(redlock_import(client, "job", ticket, NULL, &lock, test_error()), REDLOCK_OK);
    servers_reset_counts();
    assert_rc(extend_with_results(lock, 0), REDLOCK_ERR_AUTH);
    assert_errors_name_eval();
    assert_counts("set", 0);
    assert_rc(redlock_release(lock, test_error()),
              flavours[_i].release != NULL ? REDLOCK_OK : REDLOCK_ERR_AUTH);
    redlock_client_free(scripting);
    redlock_client_free(client);
}
END_TEST

START_TEST(test_denied_native_command_falls_back_to_a_script)
{
    const struct flavour *flavour = &flavours[_i];
    redlock_client *client;
    char acl_rule[16];

    if (!start(flavour))
        return;
    REQUIRE_FEATURE(flavour->release != NULL, "DELEX and DELIFEQ");
    (void)snprintf(acl_rule, sizeof acl_rule, "-%s", flavour->release);
    client = client_without(acl_rule);
    servers_reset_counts();
    exercise_lock(client);
    assert_counts(flavour->release, 0);
    ck_assert_int_ge(servers_count_all("eval"), 2 * N);
    redlock_client_free(client);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("native");
    TCase *states = test_add_case(suite, "states", NULL, stop);
    TCase *cases = test_add_case(suite, "cases", NULL, stop);

    tcase_set_timeout(states, 240);
    tcase_add_loop_test(states, test_every_state_has_its_result, 0, FLAVOURS);

    tcase_add_loop_test(cases, test_extend_uses_a_script_and_release_a_native_command, 0, FLAVOURS);
    tcase_add_loop_test(cases, test_extend_never_shortens_the_key_ttl, 0, FLAVOURS);
    tcase_add_loop_test(cases, test_denied_scripting_leaves_only_native_commands, 0, FLAVOURS);
    tcase_add_loop_test(cases, test_native_extend_pins_the_ttl, FIRST_WITH_IFEQ, FLAVOURS);
    tcase_add_loop_test(cases, test_denied_native_command_falls_back_to_a_script, 0, FLAVOURS);
    return test_run_suite(suite);
}
