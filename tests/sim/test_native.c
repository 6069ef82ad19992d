/*
 * Extend and release with native commands: command selection, fallback after a refusal, and
 * delayed extends that could shorten a TTL. Negative controls show that the checkers fire
 * without the protection against delayed extends.
 */
#include <string.h>

#include "lock/validity.h"
#include "proto/server_info.h"
#include "scenario.h"

enum {
    KINDS = 4, /* 0: without native commands */
    ALL_NATIVE = REDLOCK__CAN_SET_IFEQ | REDLOCK__CAN_DELIFEQ | REDLOCK__CAN_DELEX
};

static struct sim *create_standard(uint32_t n, uint32_t clients, uint32_t kind, uint64_t seed)
{
    struct sim_config config = sim_defaults(n, clients, scenario_seed(seed));
    config.native = sim_server_kind(kind);
    return scenario_with(&config);
}

static struct sim *create_strict(uint32_t n, uint32_t clients, uint32_t kind, uint64_t seed)
{
    struct sim_config config = sim_defaults(n, clients, scenario_seed(seed));
    struct sim *sim;

    config.native = sim_server_kind(kind);
    config.max_ttl_ms = 60000;
    sim = sim_new(&config);
    for (uint32_t i = 0; i < n; i++)
        sim_write_record(sim, i, false);
    scenario_connect(sim);
    return sim;
}

static void forbid_commands(struct sim *sim, uint32_t commands, bool unknown)
{
    for (uint32_t i = 0; i < sim->config.n; i++) {
        sim->servers[i].forbidden = commands;
        sim->servers[i].unknown = unknown;
    }
}

static uint64_t count_native(const struct sim *sim)
{
    uint64_t sum = 0;
    for (uint32_t i = 0; i < sim->config.n; i++)
        sum += sim->servers[i].natives;
    return sum;
}

static uint64_t count_scripts(const struct sim *sim)
{
    uint64_t sum = 0;
    for (uint32_t i = 0; i < sim->config.n; i++)
        sum += sim->servers[i].scripts;
    return sum;
}

static const char *text_of(const struct sim_lock *lock, uint32_t node)
{
    return redlock__lease_vote_text(lock->lease, node);
}

/* ---- command selection -------------------------------------------------- */

START_TEST(test_native_commands_are_used_where_available)
{
    struct sim *sim = create_standard(3, 1, (uint32_t)_i, 10);
    struct sim_lock *lock = scenario_hold_all(sim, 1000);
    ck_assert_int_eq(sim_extend_now(sim, lock, 2000), REDLOCK_OK); /* a longer TTL */
    sim_run(sim, 5 * SIM_MS);
    ck_assert_uint_eq(count_native(sim), _i == 0 ? 0 : 6);
    ck_assert_uint_eq(count_scripts(sim), _i == 0 ? 6 : 0);
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    sim_run(sim, 5 * SIM_MS);
    /* One node gets the release script, which also checks for waiters. */
    ck_assert_uint_eq(count_native(sim), _i == 0 ? 0 : _i == 1 ? 6 : 8);
    ck_assert_uint_eq(count_scripts(sim), _i == 0 ? 9 : _i == 1 ? 3 : 1);
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), 0);
    scenario_end(sim);
}
END_TEST

START_TEST(test_renewals_use_native_commands)
{
    struct sim *sim = create_standard(3, 1, 3, 11);
    struct sim_lock *lock = scenario_hold_renewed(sim, 0, 300);
    sim_run(sim, SIM_S);
    ck_assert_uint_eq(count_scripts(sim), 0);
    ck_assert_uint_ge(count_native(sim), 24);
    ck_assert(sim_held(sim, lock));
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    sim_run(sim, 5 * SIM_MS);
    scenario_end(sim);
}
END_TEST

START_TEST(test_shorter_extend_uses_the_script)
{
    struct sim *sim = create_standard(3, 1, 2, 12);
    struct sim_lock *lock = scenario_hold_all(sim, 1000);
    uint64_t before = count_native(sim);
    ck_assert_int_eq(sim_extend_now(sim, lock, 200), REDLOCK_OK);
    sim_run(sim, 150 * SIM_MS);
    ck_assert_int_eq(sim_extend_now(sim, lock, 200), REDLOCK_OK);
    ck_assert_uint_eq(count_native(sim), before);
    ck_assert_int_le(sim_pttl(sim, 0, "k"), 850);
    ck_assert_int_eq(sim_extend_now(sim, lock, 1000), REDLOCK_OK);
    ck_assert_uint_gt(count_native(sim), before);
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    sim_run(sim, 5 * SIM_MS);
    scenario_end(sim);
}
END_TEST

START_TEST(test_shorter_extend_without_scripts_only_shortens_validity)
{
    struct sim *sim = create_standard(3, 1, 2, 13);
    forbid_commands(sim, REDLOCK__CAN_EVAL, false);
    struct sim_lock *lock = scenario_hold_all(sim, 1000);
    sim_run(sim, 300 * SIM_MS);
    ck_assert_int_eq(sim_extend_now(sim, lock, 200), REDLOCK_OK); /* falls back within the round */
    ck_assert_int_ge(sim_pttl(sim, 0, "k"), 990);
    ck_assert_int_le(
        redlock__remaining_ms(lock->deadline_ns, sim_clock(&sim->clients[0], sim->now_ns)), 200);
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    sim_run(sim, 5 * SIM_MS);
    ck_assert_uint_eq(count_scripts(sim), 0);
    scenario_end(sim);
}
END_TEST

/* ---- refusals ----------------------------------------------------------- */

START_TEST(test_refused_native_command_falls_back_to_the_script)
{
    struct sim *sim = create_standard(3, 1, 2 + (uint32_t)_i % 2, 20 + (uint64_t)_i);
    forbid_commands(sim, ALL_NATIVE, _i < 2);
    struct sim_lock *lock = scenario_hold_all(sim, 1000); /* sends its extend both ways */
    ck_assert_uint_eq(sim_count(sim, SIM_ALL, SIM_EXTEND), 6);
    ck_assert_int_eq(sim_extend_now(sim, lock, 0), REDLOCK_OK);
    sim_run(sim, 5 * SIM_MS);
    ck_assert_uint_eq(sim_count(sim, SIM_ALL, SIM_EXTEND), 9);
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    sim_run(sim, 5 * SIM_MS);
    ck_assert_uint_eq(sim_count(sim, SIM_ALL, SIM_RELEASE), 5); /* one node got the script first */
    ck_assert_uint_eq(count_native(sim), 0);
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), 0);
    scenario_end(sim);
}
END_TEST

START_TEST(test_suggested_native_commands_replace_eval)
{
    struct sim_config config = sim_defaults(1, 2, scenario_seed(31));
    struct sim *sim;
    struct sim_lock *lock;

    config.native = REDLOCK__CAN_SET_IFEQ | (_i == 0 ? REDLOCK__CAN_DELIFEQ : REDLOCK__CAN_DELEX);
    sim = scenario_with(&config);
    forbid_commands(sim, REDLOCK__CAN_EVAL | ALL_NATIVE, false);
    lock = sim_lock_now(sim, 0, "k", 300);
    ck_assert_int_eq(sim_extend_now(sim, lock, 0), REDLOCK_NO_QUORUM);
    ck_assert_ptr_nonnull(strstr(text_of(lock, 0), "or +set +get"));
    sim_release(sim, lock);
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_NO_QUORUM);
    ck_assert_msg(strstr(text_of(lock, 0), _i == 0 ? "or +delifeq" : "or +delex"), "%s",
                  text_of(lock, 0));
    sim_free_lock(sim, lock, false);

    forbid_commands(sim, REDLOCK__CAN_EVAL, false);
    sim_run(sim, SIM_S);
    lock = sim_lock_now(sim, 1, "k", 300); /* Client 1 acts as the restarted client. */
    ck_assert_int_eq(sim_extend_now(sim, lock, 0), REDLOCK_OK);
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    scenario_end(sim);
}
END_TEST

START_TEST(test_error_names_the_missing_permissions)
{
    struct sim *sim = create_standard(3, 1, _i == 0 ? 0 : 3, 30);
    struct sim_lock *lock;
    forbid_commands(sim, REDLOCK__CAN_EVAL | ALL_NATIVE, false);
    lock = sim_lock_now(sim, 0, "k", 300);
    ck_assert_int_eq(lock->result, REDLOCK_OK);
    ck_assert_int_eq(sim_extend_now(sim, lock, 0), REDLOCK_NO_QUORUM);
    sim_run(sim, 5 * SIM_MS); /* node 0 may reply after the round is decided */
    ck_assert_ptr_nonnull(strstr(text_of(lock, 0), "NOPERM User u has no permissions to run the"));
    ck_assert_pstr_eq(
        strchr(text_of(lock, 0), ';'),
        _i == 0 ? "; grant +eval +get +pttl +pexpire"
                : "; grant +eval +get +pttl +pexpire, or +set +get and restart the client");
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_NO_QUORUM);
    sim_run(sim, SIM_S);
    scenario_end(sim);
}
END_TEST

/* Iteration 0 provokes the error, and iteration 1 follows its remedy. */
START_TEST(test_suggested_strict_mode_extends_an_exported_lock)
{
    bool strict = _i == 1;
    struct sim *sim = (strict ? create_strict : create_standard)(3, 1, 3, 35);
    forbid_commands(sim, REDLOCK__CAN_EVAL, false);
    struct sim_lock *lock = scenario_hold_all(sim, 1000);
    (void)sim_export(sim, lock);
    ck_assert_int_eq(sim_extend_now(sim, lock, 1000), strict ? REDLOCK_OK : REDLOCK_NO_QUORUM);
    sim_run(sim, 5 * SIM_MS);
    if (!strict)
        ck_assert_ptr_nonnull(
            strstr(text_of(lock, 0), "or use strict mode, to extend an exported lock"));
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    sim_run(sim, 5 * SIM_MS);
    scenario_end(sim);
}
END_TEST

/* A new client does not know the maximum TTL until it has read the membership records. */
START_TEST(test_import_by_a_new_client_does_not_shorten_the_ttl)
{
    struct sim_config config = sim_defaults(3, 2, scenario_seed(45 + (uint64_t)_i));
    config.max_ttl_ms = 0;
    struct sim *sim = sim_new(&config);
    sim->checks &= ~(uint32_t)SIM_CHECK_EXCLUSIVE; /* both have the token */
    sim->config.max_ttl_ms = 600000;               /* for the membership records */
    for (uint32_t i = 0; i < 3; i++) {
        sim->servers[i].native = REDLOCK__CAN_SET_IFEQ | REDLOCK__CAN_DELIFEQ;
        sim_write_record(sim, i, false);
    }
    scenario_connect(sim);
    struct sim_lock *lock = scenario_hold_all(sim, 300000), *imported;
    struct redlock__ticket token = sim_export(sim, lock);
    sim->config.max_ttl_ms = 0;
    sim_start_client(sim, 1);
    imported = sim_import(sim, 1, "k", &token, 60000);
    ck_assert_int_eq(sim_extend_now(sim, imported, 60000), REDLOCK_OK);
    sim_run(sim, 5 * SIM_MS);
    for (int i = 0; i < 3; i++)
        ck_assert_int_gt(sim_pttl(sim, (uint32_t)i, "k"), 299000);
    sim_free_lock(sim, imported, true);
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    sim_run(sim, 5 * SIM_MS);
    scenario_end(sim);
}
END_TEST

START_TEST(test_imported_lock_without_scripts_extends_to_the_maximum_ttl)
{
    struct sim *sim = create_strict(3, 2, 3, 40);
    forbid_commands(sim, REDLOCK__CAN_EVAL, false);
    struct sim_lock *lock = scenario_hold_all(sim, 1000), *imported;
    struct redlock__ticket token = sim_export(sim, lock);
    sim_free_lock(sim, lock, true);
    imported = sim_import(sim, 1, "k", &token, 1000);
    ck_assert_int_eq(sim_extend_now(sim, imported, 1000), REDLOCK_OK);
    sim_run(sim, 5 * SIM_MS);
    ck_assert_int_ge(sim_pttl(sim, 0, "k"), sim->config.max_ttl_ms - 10);
    ck_assert_int_eq(sim_release_now(sim, imported), REDLOCK_OK);
    sim_run(sim, 5 * SIM_MS);
    scenario_end(sim);
}
END_TEST

/* ---- delayed extends ---------------------------------------------------- */

/* Acquire a lock for 1 s. Leave an extend to `ttl_ms` in flight to `nodes` on dead connections. */
static struct sim_lock *hold_with_delayed_extend(struct sim *sim, uint32_t nodes, int64_t ttl_ms)
{
    struct sim_lock *lock = scenario_hold_all(sim, 1000);
    if ((sim->servers[0].forbidden & REDLOCK__CAN_EVAL) != 0) /* let the client discover this */
        ck_assert_int_eq(sim_extend_now(sim, lock, 900), REDLOCK_OK);
    sim_run(sim, 5 * SIM_MS);
    for (int i = 0; i < (int)sim->config.n; i++)
        if ((nodes >> i & 1) != 0)
            sim_trigger(sim, 0, i, SIM_EXTEND, 1, SIM_CUT_LATE);
    (void)sim_extend_now(sim, lock, ttl_ms);
    sim_run(sim, 100 * SIM_MS);
    return lock;
}

/* Deliver the delayed extends, run for 1.5 s, and let another client attempt the lock. */
static void deliver_and_contend(struct sim *sim)
{
    for (uint32_t i = 0; i < sim->config.n; i++)
        sim->servers[i].last_extend = 0;
    sim_deliver(sim, 0, SIM_ALL);
    sim_run(sim, 1500 * SIM_MS);
    ck_assert_int_eq(sim->servers[0].last_extend, 1); /* the extend found the key */
    struct sim_lock *other = sim_lock_now(sim, 1, "k", 1000);
    sim_free_lock(sim, other, false);
    sim_run(sim, 20 * SIM_MS);
}

static void end_with_two_holders(struct sim *sim)
{
    ck_assert_uint_gt(sim_violations(sim, SIM_CHECK_VALIDITY), 0);
    ck_assert_uint_gt(sim_violations(sim, SIM_CHECK_EXCLUSIVE), 0);
    sim_free(sim);
}

/*
 * An extend to a shorter TTL is delayed. In odd runs scripts are forbidden, so the native
 * command must carry the longest TTL used so far.
 */
START_TEST(test_late_extend_does_not_shorten_the_ttl)
{
    struct sim *sim = create_standard(3, 2, 1 + (uint32_t)_i % 3, 100 + (uint64_t)_i);
    forbid_commands(sim, _i % 2 == 0 ? 0 : REDLOCK__CAN_EVAL, false);
    if (sim->servers[0].native == REDLOCK__CAN_SET_IFEQ)
        forbid_commands(sim, 0, false);
    struct sim_lock *lock = hold_with_delayed_extend(sim, 7, 300);
    ck_assert_int_eq(sim_extend_now(sim, lock, 0), REDLOCK_OK);
    ck_assert_int_eq(sim_extend_now(sim, lock, 1000), REDLOCK_OK);
    sim_run(sim, 10 * SIM_MS);
    sim_deliver(sim, 0, SIM_ALL);
    sim_run(sim, 600 * SIM_MS);
    ck_assert(sim_held(sim, lock));
    sim_free_lock(sim, lock, false);
    sim_run(sim, 50 * SIM_MS);
    scenario_end(sim);
}
END_TEST

START_TEST(test_control_script_that_shortens_the_ttl_is_unsafe)
{
    struct sim *sim = create_standard(3, 2, 0, 120 + (uint64_t)_i);
    for (uint32_t i = 0; i < 3; i++)
        sim->servers[i].script_lowers_ttl = true; /* overwrite the TTL, as SET does */
    struct sim_lock *lock = hold_with_delayed_extend(sim, 7, 300);
    ck_assert_int_eq(sim_extend_now(sim, lock, 5000), REDLOCK_OK);
    deliver_and_contend(sim);
    end_with_two_holders(sim);
}
END_TEST

/* A native extend with the current TTL is delayed, and the holder then raises the TTL. */
START_TEST(test_ttl_is_not_raised_while_a_native_extend_may_arrive)
{
    struct sim *sim = create_standard(3, 2, 1 + (uint32_t)_i % 3, 140 + (uint64_t)_i);
    struct sim_lock *lock = hold_with_delayed_extend(sim, 7, 1000);
    ck_assert_int_eq(sim_extend_now(sim, lock, 5000), REDLOCK_NO_QUORUM);
    ck_assert_str_eq(text_of(lock, 0),
                     "not asked: a delayed extend may still shorten the TTL on this node");
    ck_assert_int_eq(sim_extend_now(sim, lock, 1000), REDLOCK_OK); /* the old TTL still works */
    sim_deliver(sim, 0, SIM_ALL);
    sim_run(sim, 900 * SIM_MS);
    ck_assert(sim_held(sim, lock));
    sim_free_lock(sim, lock, false);
    sim_run(sim, 50 * SIM_MS);
    scenario_end(sim);
}
END_TEST

/* Extends to 1 s and 5 s are delayed on one node each, which prevents a raise to 10 s. */
START_TEST(test_unsent_raise_leaves_the_lease_extendable)
{
    struct sim *sim = create_standard(3, 2, 3, 150 + (uint64_t)_i);
    struct sim_lock *lock = hold_with_delayed_extend(sim, 2, 1000);

    ck_assert_int_eq(sim_extend_now(sim, lock, 5000), REDLOCK_OK);
    sim_deliver(sim, 0, SIM_ALL);
    sim_run(sim, 100 * SIM_MS);
    sim_trigger(sim, 0, 2, SIM_EXTEND, 1, SIM_CUT_LATE);
    (void)sim_extend_now(sim, lock, 5000);
    sim_run(sim, 100 * SIM_MS);
    ck_assert_int_eq(sim_extend_now(sim, lock, 10000), REDLOCK_NO_QUORUM);
    ck_assert_int_eq(sim_extend_now(sim, lock, 5000), REDLOCK_OK);
    sim_deliver(sim, 0, SIM_ALL);
    sim_free_lock(sim, lock, false);
    sim_run(sim, 50 * SIM_MS);
    scenario_end(sim);
}
END_TEST

START_TEST(test_ttl_is_raised_on_the_unaffected_majority)
{
    struct sim *sim = create_standard(3, 2, 3, 160 + (uint64_t)_i);
    struct sim_lock *lock = hold_with_delayed_extend(sim, 1, 1000);
    ck_assert_int_eq(sim_extend_now(sim, lock, 5000), REDLOCK_OK);
    ck_assert_int_ge(sim_pttl(sim, 1, "k"), 4900);
    deliver_and_contend(sim);
    ck_assert(sim_held(sim, lock));
    ck_assert_int_eq(sim_extend_now(sim, lock, 5000), REDLOCK_OK); /* later extends work too */
    sim_free_lock(sim, lock, false);
    sim_run(sim, 50 * SIM_MS);
    scenario_end(sim);
}
END_TEST

/* The raise is unsafe both as a native command and as a script. */
START_TEST(test_control_raise_despite_a_delayed_extend_is_unsafe)
{
    struct sim *sim = create_standard(3, 2, 3, 180 + (uint64_t)_i);
    struct sim_lock *lock = hold_with_delayed_extend(sim, 7, 1000);
    lock->lease->claim->orphaned = 0;
    if (_i % 2 == 0)
        lock->lease->claim->ttl_ms = 60000; /* forces the script */
    ck_assert_int_eq(sim_extend_now(sim, lock, 5000), REDLOCK_OK);
    ck_assert((count_scripts(sim) > 0) == (_i % 2 == 0));
    deliver_and_contend(sim);
    end_with_two_holders(sim);
}
END_TEST

/*
 * Delay an extend, export the lock, and try to raise its TTL in the importer. If `naive` is set,
 * remove the delayed extend from the token.
 */
static struct sim *raise_after_import(uint64_t seed, bool naive)
{
    struct sim *sim = create_standard(3, 3, 3, seed);
    struct sim_lock *lock = hold_with_delayed_extend(sim, 7, 1000), *imported;
    struct redlock__ticket token = sim_export(sim, lock);
    ck_assert_uint_eq(token.capped, 7);
    ck_assert_int_eq(token.ttl_cap_ms, 1000);
    sim_free_lock(sim, lock, true);
    if (naive)
        token.capped = 0;
    imported = sim_import(sim, 2, "k", &token, 1000);
    ck_assert_int_eq(sim_extend_now(sim, imported, 5000), naive ? REDLOCK_OK : REDLOCK_NO_QUORUM);
    if (!naive)
        ck_assert_int_eq(sim_extend_now(sim, imported, 1000), REDLOCK_OK);
    deliver_and_contend(sim);
    return sim;
}

START_TEST(test_token_carries_delayed_extends_to_the_importer)
{
    struct sim *sim = raise_after_import(200 + (uint64_t)_i, false);
    ck_assert_ptr_null(sim_violation(sim));
    sim_free(sim);
}
END_TEST

START_TEST(test_control_token_without_delayed_extends_is_unsafe)
{
    end_with_two_holders(raise_after_import(220 + (uint64_t)_i, true));
}
END_TEST

START_TEST(test_exporter_does_not_shorten_the_ttl_of_the_importer)
{
    struct sim *sim = (_i % 4 == 0 ? create_standard : create_strict)(3, 3, 3, 240 + (uint64_t)_i);
    forbid_commands(sim, _i % 2 == 0 ? 0 : REDLOCK__CAN_EVAL, false);
    struct sim_lock *lock = scenario_hold_renewed(sim, 0, 1000), *imported;
    sim_run(sim, 20 * SIM_MS);
    sim->checks &= ~(uint32_t)SIM_CHECK_EXCLUSIVE; /* both clients have the token */
    struct redlock__ticket token = sim_export(sim, lock);
    imported = sim_import(sim, 2, "k", &token, 1000);
    ck_assert_uint_eq(token.capped, 0);
    ck_assert_int_eq(sim_extend_now(sim, imported, 5000), REDLOCK_OK);
    sim_run(sim, SIM_S); /* the exporter renews, then dies */
    sim_kill_client(sim, 0);
    sim_run(sim, 3 * SIM_S);
    ck_assert(sim_held(sim, imported));
    ck_assert_int_eq(sim_try(sim, 1, "k", 1000), REDLOCK_BUSY);
    ck_assert_int_eq(sim_release_now(sim, imported), REDLOCK_OK);
    sim_run(sim, 20 * SIM_MS);
    scenario_end(sim);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("native commands");
    TCase *t = scenario_case(suite, "selection", 20);
    tcase_add_loop_test(t, test_native_commands_are_used_where_available, 0, KINDS);
    tcase_add_test(t, test_renewals_use_native_commands);
    tcase_add_test(t, test_shorter_extend_uses_the_script);
    tcase_add_test(t, test_shorter_extend_without_scripts_only_shortens_validity);

    t = scenario_case(suite, "refusals", 20);
    tcase_add_loop_test(t, test_refused_native_command_falls_back_to_the_script, 0, 4);
    tcase_add_loop_test(t, test_suggested_native_commands_replace_eval, 0, 2);
    tcase_add_loop_test(t, test_error_names_the_missing_permissions, 0, 2);
    tcase_add_loop_test(t, test_suggested_strict_mode_extends_an_exported_lock, 0, 2);
    tcase_add_test(t, test_imported_lock_without_scripts_extends_to_the_maximum_ttl);
    tcase_add_loop_test(t, test_import_by_a_new_client_does_not_shorten_the_ttl, 0, 5);

    t = scenario_case(suite, "delayed extends", 20);
    tcase_add_loop_test(t, test_late_extend_does_not_shorten_the_ttl, 0, 12);
    tcase_add_loop_test(t, test_control_script_that_shortens_the_ttl_is_unsafe, 0, 6);
    tcase_add_loop_test(t, test_ttl_is_not_raised_while_a_native_extend_may_arrive, 0, 12);
    tcase_add_loop_test(t, test_unsent_raise_leaves_the_lease_extendable, 0, 6);
    tcase_add_loop_test(t, test_ttl_is_raised_on_the_unaffected_majority, 0, 6);
    tcase_add_loop_test(t, test_control_raise_despite_a_delayed_extend_is_unsafe, 0, 6);
    tcase_add_loop_test(t, test_token_carries_delayed_extends_to_the_importer, 0, 6);
    tcase_add_loop_test(t, test_control_token_without_delayed_extends_is_unsafe, 0, 6);
    tcase_add_loop_test(t, test_exporter_does_not_shorten_the_ttl_of_the_importer, 0, 6);
    return scenario_main(suite);
}
