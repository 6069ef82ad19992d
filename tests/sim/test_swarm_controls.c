/*
 * Negative controls for the swarm. It must find a violation when a rule of the library, a script on
 * the nodes or an assumption is removed. The linker wraps the library functions that are broken.
 */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "lock/key_table.h"
#include "lock/validity.h"
#include "proto/marker.h"
#include "scenario.h"
#include "support.h"
#include "swarm.h"

enum {
    DEFAULT_SEEDS = 500
};

/* ---- broken library rules ----------------------------------------------- */

static enum defect {
    NO_DEFECT,
    FORGETS_REPORTED_DEADLINE,
    IMPORTS_RESTORED_KEYS,
    IGNORES_LATE_GRANTS,
    NEVER_ACCEPTS_A_MARKER,
    IGNORES_MAXIMUM_HOLD,
    KEEPS_VOTES_WITHOUT_KEYS,
    WITHDRAWS_WITHOUT_A_CHECK,
    IGNORES_CLOCK_JUMPS,
    SKIPS_THE_CHECK,
    IGNORES_PROMOTIONS,
    SKIPS_THE_COMMIT,
    COMMITS_WITHOUT_A_GRANT,
    IGNORES_THE_PREVIOUS_COUNTER,
    TAKES_AN_OUTAGE_FOR_A_DENIAL,
    DOES_NOT_AWAIT_HANDSHAKES,
    DOES_NOT_REPLACE_A_REFUSING_NODE,
    KEEPS_ITS_BACKOFF,
    TAKES_A_REFUSAL_FOR_AN_ERROR,
    IGNORES_OTHER_THREADS,
    ASSUMES_AN_OWNER,
    EXPECTS_A_SET_FOREVER,
    CONFIRMS_ANY_HELD_LEASE,
    CORRUPTS_A_LEASE,
    CORRUPTS_A_CLAIM,
    CORRUPTS_A_KEY
} defect;
static bool corrupted;

typedef void deadline_fn(struct redlock__lease *lease, int64_t now_ns);
typedef uint32_t restarted_fn(const struct redlock__monitor *monitor,
                              const struct redlock__lease *lease);
typedef void attempt_fn(struct redlock__lease *lease, struct redlock__claim *claim, uint32_t young,
                        int64_t grant_timeout_ns, int64_t now_ns);
typedef void vote_fn(struct redlock__lease *lease, const struct redlock__lease_vote *vote,
                     int64_t now_ns);
typedef void loss_fn(struct redlock__lease *lease, uint32_t node, enum redlock__loss cause,
                     uint64_t *random, int64_t now_ns);
typedef void jump_fn(struct redlock__node_record *record, int64_t now_ns);
typedef redlock_event pull_fn(struct redlock__engine *engine, struct redlock__lease **lease);
typedef void restore_fn(struct redlock__lease *lease, uint32_t nodes);
typedef bool current_fn(const struct redlock__marker *marker, const char *run_id,
                        const char *promotion);
typedef bool denied_fn(const struct redlock__monitor *monitor, uint32_t node);
typedef int64_t handshake_fn(const struct redlock__monitor *monitor, uint32_t voters,
                             uint32_t counted, int64_t grace_ns, int64_t deadline_ns,
                             int64_t now_ns);
typedef void afresh_fn(struct redlock__pool *pool, int64_t now_ns);
typedef void reason_fn(struct redlock__lease *lease, int reason);
typedef void expire_fn(struct redlock__claim *claim, int64_t now_ns);
typedef bool connecting_fn(const struct redlock__monitor *monitor, int64_t now_ns);
typedef bool confirm_fn(const struct redlock__lease *lease, int64_t now_ns);

confirm_fn __real_redlock__lease_can_confirm, __wrap_redlock__lease_can_confirm;
connecting_fn __real_redlock__monitor_is_connecting, __wrap_redlock__monitor_is_connecting;
expire_fn __real_redlock__claim_expire_dropped_sets, __wrap_redlock__claim_expire_dropped_sets;
reason_fn __real_redlock__lease_set_reason, __wrap_redlock__lease_set_reason;
deadline_fn __real_redlock__lease_handle_deadline, __wrap_redlock__lease_handle_deadline;
restarted_fn __real_redlock__monitor_restarted_nodes, __wrap_redlock__monitor_restarted_nodes;
attempt_fn __real_redlock__lease_begin_attempt, __wrap_redlock__lease_begin_attempt;
vote_fn __real_redlock__lease_handle_vote, __wrap_redlock__lease_handle_vote;
jump_fn __real_redlock__node_record_handle_clock_jump,
    __wrap_redlock__node_record_handle_clock_jump;
loss_fn __real_redlock__lease_handle_data_loss, __wrap_redlock__lease_handle_data_loss;
pull_fn __real_redlock__engine_pull_event, __wrap_redlock__engine_pull_event;
restore_fn __real_redlock__lease_restore, __wrap_redlock__lease_restore;
current_fn __real_redlock__marker_is_current, __wrap_redlock__marker_is_current;
denied_fn __real_redlock__monitor_is_denied, __wrap_redlock__monitor_is_denied;
handshake_fn __real_redlock__monitor_handshake_deadline, __wrap_redlock__monitor_handshake_deadline;
afresh_fn __real_redlock__pool_start_afresh, __wrap_redlock__pool_start_afresh;

void __wrap_redlock__lease_handle_deadline(struct redlock__lease *lease, int64_t now_ns)
{
    if (defect == FORGETS_REPORTED_DEADLINE && !redlock__lease_is_held(lease, now_ns))
        lease->promised_ns = redlock__min(lease->promised_ns, now_ns);
    __real_redlock__lease_handle_deadline(lease, now_ns);
}

uint32_t __wrap_redlock__monitor_restarted_nodes(const struct redlock__monitor *monitor,
                                                 const struct redlock__lease *lease)
{
    return defect == IMPORTS_RESTORED_KEYS
               ? 0
               : __real_redlock__monitor_restarted_nodes(monitor, lease);
}

void __wrap_redlock__lease_begin_attempt(struct redlock__lease *lease, struct redlock__claim *claim,
                                         uint32_t young, int64_t grant_timeout_ns, int64_t now_ns)
{
    if (defect == IGNORES_LATE_GRANTS)
        grant_timeout_ns = now_ns;
    if (defect == IGNORES_MAXIMUM_HOLD)
        lease->max_hold_ms = 0;
    __real_redlock__lease_begin_attempt(lease, claim, young, grant_timeout_ns, now_ns);
}

/* Make it seem that every node so far has proposed the highest token, which needs no commit. */
static void equalize_proposals(struct redlock__lease *lease, struct redlock__proposal *latest)
{
    for (uint32_t i = 0; i < lease->node_count; i++)
        latest->token = redlock__max(latest->token, lease->nodes[i].proposal.token);
    for (uint32_t i = 0; i < lease->node_count; i++)
        if (lease->nodes[i].proposal.token != 0)
            lease->nodes[i].proposal.token = latest->token;
}

void __wrap_redlock__lease_handle_vote(struct redlock__lease *lease,
                                       const struct redlock__lease_vote *vote, int64_t now_ns)
{
    struct redlock__lease_vote copy = *vote;

    if (defect == KEEPS_VOTES_WITHOUT_KEYS && vote->command == REDLOCK__CMD_EXTEND &&
        vote->vote == REDLOCK_VOTE_FREE)
        copy.vote = REDLOCK_VOTE_TIMEOUT;
    if (defect == TAKES_A_REFUSAL_FOR_AN_ERROR && vote->vote == REDLOCK_VOTE_OTHER_OWNER)
        copy.vote = REDLOCK_VOTE_ERROR;
    if (defect == SKIPS_THE_COMMIT && vote->proposal.token != 0)
        equalize_proposals(lease, &copy.proposal);
    if (defect == COMMITS_WITHOUT_A_GRANT && vote->command == REDLOCK__CMD_FENCE_COMMIT)
        lease->nodes[redlock__first_node(vote->nodes)].proposal.token |= 1;
    if (defect == IGNORES_THE_PREVIOUS_COUNTER)
        copy.proposal.previous = 0;
    __real_redlock__lease_handle_vote(lease, &copy, now_ns);
    if (defect == SKIPS_THE_COMMIT)
        lease->fencing.uncommitted = 0;
    if (defect < CORRUPTS_A_LEASE || !redlock__lease_has_deadline(lease))
        return;
    if (defect == CORRUPTS_A_LEASE)
        lease->promised_ns = 0;
    else if (defect == CORRUPTS_A_CLAIM)
        lease->claim->unreleased = lease->claim->written;
    else
        lease->key->refs = 0;
    corrupted = true;
}

/* The simulator collects the events after each step, so this ends a run that survived one. */
redlock_event __wrap_redlock__engine_pull_event(struct redlock__engine *engine,
                                                struct redlock__lease **lease)
{
    if (corrupted)
        _exit(EXIT_SUCCESS);
    return __real_redlock__engine_pull_event(engine, lease);
}

void __wrap_redlock__lease_handle_data_loss(struct redlock__lease *lease, uint32_t node,
                                            enum redlock__loss cause, uint64_t *random,
                                            int64_t now_ns)
{
    if (defect == WITHDRAWS_WITHOUT_A_CHECK)
        redlock__lease_withdraw_vote(lease, node, random, now_ns);
    else
        __real_redlock__lease_handle_data_loss(lease, node, cause, random, now_ns);
}

void __wrap_redlock__node_record_handle_clock_jump(struct redlock__node_record *record,
                                                   int64_t now_ns)
{
    if (defect != IGNORES_CLOCK_JUMPS)
        __real_redlock__node_record_handle_clock_jump(record, now_ns);
}

void __wrap_redlock__lease_restore(struct redlock__lease *lease, uint32_t nodes)
{
    if (defect != SKIPS_THE_CHECK)
        __real_redlock__lease_restore(lease, nodes);
}

bool __wrap_redlock__marker_is_current(const struct redlock__marker *marker, const char *run_id,
                                       const char *promotion)
{
    if (defect == NEVER_ACCEPTS_A_MARKER && marker->since_us != 0)
        return false;
    return defect == IGNORES_PROMOTIONS
               ? strcmp(marker->run_id, run_id) == 0
               : __real_redlock__marker_is_current(marker, run_id, promotion);
}

bool __wrap_redlock__monitor_is_denied(const struct redlock__monitor *monitor, uint32_t node)
{
    return (defect == TAKES_AN_OUTAGE_FOR_A_DENIAL &&
            redlock__conn_is_unreachable(monitor->pool->conns[node])) ||
           __real_redlock__monitor_is_denied(monitor, node);
}

int64_t __wrap_redlock__monitor_handshake_deadline(const struct redlock__monitor *monitor,
                                                   uint32_t voters, uint32_t counted,
                                                   int64_t grace_ns, int64_t deadline_ns,
                                                   int64_t now_ns)
{
    if (defect == DOES_NOT_AWAIT_HANDSHAKES)
        return now_ns;
    return __real_redlock__monitor_handshake_deadline(monitor, voters, counted, grace_ns,
                                                      deadline_ns, now_ns);
}

void __wrap_redlock__pool_start_afresh(struct redlock__pool *pool, int64_t now_ns)
{
    if (defect != KEEPS_ITS_BACKOFF)
        __real_redlock__pool_start_afresh(pool, now_ns);
}

void __wrap_redlock__lease_set_reason(struct redlock__lease *lease, int reason)
{
    if (defect != IGNORES_OTHER_THREADS)
        __real_redlock__lease_set_reason(lease, defect == ASSUMES_AN_OWNER ? REDLOCK_BUSY : reason);
}

void __wrap_redlock__claim_expire_dropped_sets(struct redlock__claim *claim, int64_t now_ns)
{
    if (defect != EXPECTS_A_SET_FOREVER)
        __real_redlock__claim_expire_dropped_sets(claim, now_ns);
}

bool __wrap_redlock__monitor_is_connecting(const struct redlock__monitor *monitor, int64_t now_ns)
{
    return defect != DOES_NOT_REPLACE_A_REFUSING_NODE &&
           __real_redlock__monitor_is_connecting(monitor, now_ns);
}

bool __wrap_redlock__lease_can_confirm(const struct redlock__lease *lease, int64_t now_ns)
{
    return defect == CONFIRMS_ANY_HELD_LEASE || __real_redlock__lease_can_confirm(lease, now_ns);
}

START_TEST(test_finds_a_delete_before_the_reported_deadline)
{
    defect = FORGETS_REPORTED_DEADLINE;
    swarm_assert_violation(SIM_CHECK_EARLY_DELETE, (struct swarm_control){0});
}
END_TEST

START_TEST(test_finds_a_ticket_revived_by_a_snapshot)
{
    defect = IMPORTS_RESTORED_KEYS;
    swarm_assert_violation(SIM_CHECK_CONTINUITY,
                           (struct swarm_control){.mode = SWARM_STANDARD,
                                                  .faults = 1 << SWARM_SNAPSHOT_RESTART,
                                                  .often_detach = true});
}
END_TEST

START_TEST(test_finds_an_extend_that_needs_the_fastest_nodes)
{
    defect = IGNORES_LATE_GRANTS;
    swarm_assert_violation(SIM_CHECK_EXTEND, (struct swarm_control){.faults = 1 << SWARM_REFUSAL});
}
END_TEST

START_TEST(test_finds_a_client_that_never_recovers)
{
    struct swarm_control control = {.mode = SWARM_STRICT, .faults = 1 << SWARM_EMPTY_RESTART};

    defect = NEVER_ACCEPTS_A_MARKER;
    swarm_assert_violation(SIM_CHECK_RECOVERY, control);
}
END_TEST

START_TEST(test_finds_a_lock_that_never_regains_a_node)
{
    struct swarm_control control = {.topology =
                                        _i == 0 ? SWARM_STANDALONE : SWARM_SENTINEL_OR_CLUSTER};

    defect = EXPECTS_A_SET_FOREVER;
    ck_assert_uint_le(swarm_assert_violation(SIM_CHECK_REJOIN, control), DEFAULT_SEEDS);
}
END_TEST

START_TEST(test_finds_a_lock_beyond_its_maximum_hold)
{
    defect = IGNORES_MAXIMUM_HOLD;
    swarm_assert_violation(SIM_CHECK_TTL_LIMITS, (struct swarm_control){0});
}
END_TEST

START_TEST(test_finds_a_second_owner_after_an_ignored_promotion)
{
    struct swarm_control control = {.mode = SWARM_STRICT, .faults = 1 << SWARM_FAILBACK};

    defect = IGNORES_PROMOTIONS;
    ck_assert_uint_le(swarm_assert_violation(SIM_CHECK_EXCLUSIVE, control), DEFAULT_SEEDS);
}
END_TEST

static const struct {
    enum defect defect;
    uint32_t check;
    struct swarm_control control;
} restart_defects[] = {
    {KEEPS_VOTES_WITHOUT_KEYS,
     SIM_CHECK_VALIDITY,
     {.mode = SWARM_STRICT, .faults = 1 << SWARM_EMPTY_RESTART}},
    {KEEPS_VOTES_WITHOUT_KEYS,
     SIM_CHECK_VALIDITY,
     {.mode = SWARM_STRICT, .faults = 1 << SWARM_FLUSH}},
    {WITHDRAWS_WITHOUT_A_CHECK, SIM_CHECK_EXTEND, {.faults = 1 << SWARM_SWITCHOVER}},
    {IGNORES_CLOCK_JUMPS,
     SIM_CHECK_QUARANTINE,
     {.mode = SWARM_STRICT, .faults = 1 << SWARM_CLOCK_JUMP}},
    {SKIPS_THE_CHECK,
     SIM_CHECK_VALIDITY,
     {.mode = SWARM_STANDARD, .faults = 1 << SWARM_EMPTY_RESTART}},
    {SKIPS_THE_CHECK, SIM_CHECK_ROLLING, {0}},
    {CONFIRMS_ANY_HELD_LEASE, SIM_CHECK_CONFIRM, {0}},
    {NO_DEFECT,
     SIM_CHECK_VALIDITY,
     {.mode = SWARM_STRICT, .faults = 1 << SWARM_EMPTY_RESTART, .trust_restarts = true}},
};

START_TEST(test_finds_a_mishandled_restart)
{
    defect = restart_defects[_i].defect;
    swarm_assert_violation(restart_defects[_i].check, restart_defects[_i].control);
}
END_TEST

static const struct {
    enum defect defect;
    uint32_t check;
} wrong_answers[] = {
    {TAKES_AN_OUTAGE_FOR_A_DENIAL, SIM_CHECK_WAIT},
    {DOES_NOT_AWAIT_HANDSHAKES, SIM_CHECK_NEW_CLIENT},
    {TAKES_A_REFUSAL_FOR_AN_ERROR, SIM_CHECK_NEW_CLIENT},
    {KEEPS_ITS_BACKOFF, SIM_CHECK_IDLE_CLIENT},
    {TAKES_A_REFUSAL_FOR_AN_ERROR, SIM_CHECK_IDLE_CLIENT},
    {DOES_NOT_REPLACE_A_REFUSING_NODE, SIM_CHECK_NEW_CLIENT},
    {DOES_NOT_REPLACE_A_REFUSING_NODE, SIM_CHECK_IDLE_CLIENT},
    {IGNORES_OTHER_THREADS, SIM_CHECK_OUTAGE},
    {ASSUMES_AN_OWNER, SIM_CHECK_BUSY},
};

/* Each defect runs in both swarms. */
START_TEST(test_finds_a_wrong_answer_during_or_after_an_outage)
{
    struct swarm_control control = {.topology =
                                        _i % 2 == 0 ? SWARM_STANDALONE : SWARM_SENTINEL_OR_CLUSTER,
                                    .faults = SWARM_BIT(SWARM_REFUSAL),
                                    .checks = wrong_answers[_i / 2].check};
    struct swarm_result result;
    uint64_t seed;

    defect = wrong_answers[_i / 2].defect;
    seed = swarm_assert_violation(control.checks, control);
    defect = NO_DEFECT;
    result = swarm_run(seed, &control);
    ck_assert_str_eq(result.violation, "");
}
END_TEST

START_TEST(test_broken_invariant_aborts_in_the_same_step)
{
    pid_t child;
    int status;

#ifndef REDLOCK__CHECK_INVARIANTS
    SKIP("needs -DREDLOCK_CHECK_INVARIANTS=ON");
#endif
    child = fork();
    if (child == 0) {
        defect = (enum defect)_i;
        (void)swarm_run(1, &(struct swarm_control){.mode = SWARM_STANDARD});
        _exit(EXIT_SUCCESS);
    }
    ck_assert_int_eq(waitpid(child, &status, 0), child);
    ck_assert(WIFSIGNALED(status) && WTERMSIG(status) == SIGABRT);
}
END_TEST

/* ---- data loss without protection --------------------------------------- */

static const struct swarm_control unprotected[] = {
    {.mode = SWARM_STANDARD, .faults = 1 << SWARM_EMPTY_RESTART, .ignore_assumptions = true},
    {.mode = SWARM_STANDARD, .faults = 1 << SWARM_WRONG_BOOT_CLOCK, .ignore_assumptions = true},
    {.mode = SWARM_STRICT, .faults = 1 << SWARM_FLUSH, .ignore_assumptions = true},
    {.mode = SWARM_STRICT, .faults = 1 << SWARM_CLOCK_JUMP, .ignore_assumptions = true},
    {.mode = SWARM_STRICT, .faults = 1 << SWARM_PROMOTION, .trust_restarts = true},
    {.mode = SWARM_STRICT,
     .faults = 1 << SWARM_REPLACEMENT | 1 << SWARM_REFUSAL,
     .keep_old_server = true},
};

START_TEST(test_finds_a_second_owner_after_unprotected_data_loss)
{
    swarm_assert_violation(SIM_CHECK_EXCLUSIVE, unprotected[_i]);
}
END_TEST

START_TEST(test_finds_a_vote_during_the_quarantine)
{
    struct swarm_control control = {
        .mode = SWARM_STRICT, .faults = 1 << SWARM_EMPTY_RESTART, .trust_restarts = true};

    swarm_assert_violation(SIM_CHECK_QUARANTINE, control);
}
END_TEST

/* ---- simpler fencing schemes -------------------------------------------- */

#define CHANGING_QUORUMS (1 << SWARM_DELAY | 1 << SWARM_MESSAGE | 1 << SWARM_EVICTION)

static const struct {
    enum defect defect;
    struct swarm_control control;
} schemes[] = {
    {NO_DEFECT, {.script_defect = SIM_GRANT_NO_CLOCK, .faults = 1 << SWARM_EMPTY_RESTART}},
    {NO_DEFECT, {.script_defect = SIM_GRANT_NO_COUNTER, .faults = 1 << SWARM_CLOCK_JUMP}},
    {SKIPS_THE_COMMIT, {.faults = CHANGING_QUORUMS}},
    {NO_DEFECT, {.script_defect = SIM_COMMIT_NO_WRITE, .faults = CHANGING_QUORUMS}},
    {NO_DEFECT, {.script_defect = SIM_COMMIT_LOWERS, .faults = CHANGING_QUORUMS, .crowded = true}},
    {NO_DEFECT,
     {.script_defect = SIM_COMMIT_NO_OWNER_CHECK, .faults = CHANGING_QUORUMS, .crowded = true}},
    {COMMITS_WITHOUT_A_GRANT,
     {.faults = 1 << SWARM_RACE, .crowded = true, .counters_ahead = SWARM_ALWAYS}},
    {IGNORES_THE_PREVIOUS_COUNTER,
     {.faults = 1 << SWARM_RACE, .crowded = true, .counters_ahead = SWARM_ALWAYS}},
    /* This is the limit of the promise, and not a defect. */
    {NO_DEFECT, {.ignore_assumptions = true, .faults = 1 << SWARM_EMPTY_RESTART}},
};

START_TEST(test_finds_tokens_out_of_order_in_a_simpler_scheme)
{
    struct swarm_control control = schemes[_i].control;

    defect = schemes[_i].defect;
    control.mode = SWARM_STANDARD;
    control.always_fence = true;
    uint64_t seed = swarm_assert_violation(SIM_CHECK_FENCING, control);

    /* The scheme is the cause, and not the faults. */
    defect = NO_DEFECT;
    control.script_defect = SIM_NO_DEFECT;
    control.ignore_assumptions = false;
    control.checks = SIM_CHECK_FENCING;
    struct swarm_result result = swarm_run(seed, &control);
    ck_assert_str_eq(result.violation, "");
}
END_TEST

START_TEST(test_finds_waiters_out_of_order)
{
    (void)swarm_assert_violation(SIM_CHECK_ORDER, (struct swarm_control){.no_wakeups = true});
}
END_TEST

static void restore_library(void)
{
    defect = NO_DEFECT;
}

int main(void)
{
    Suite *suite = suite_create("swarm_controls");
    TCase *t = test_add_case(suite, "controls", restore_library, NULL);
    TCase *restarts = test_add_case(suite, "restarts", NULL, NULL);

    tcase_set_timeout(t, 600);
    tcase_set_timeout(restarts, 600);

    tcase_add_test(t, test_finds_a_delete_before_the_reported_deadline);
    tcase_add_test(t, test_finds_a_ticket_revived_by_a_snapshot);
    tcase_add_test(t, test_finds_an_extend_that_needs_the_fastest_nodes);
    tcase_add_test(t, test_finds_a_client_that_never_recovers);
    tcase_add_loop_test(t, test_finds_a_lock_that_never_regains_a_node, 0, 2);
    tcase_add_test(t, test_finds_a_lock_beyond_its_maximum_hold);
    tcase_add_test(t, test_finds_a_second_owner_after_an_ignored_promotion);
    tcase_add_loop_test(restarts, test_finds_a_mishandled_restart, 0,
                        (int)(sizeof restart_defects / sizeof restart_defects[0]));
    tcase_add_loop_test(t, test_broken_invariant_aborts_in_the_same_step, CORRUPTS_A_LEASE,
                        CORRUPTS_A_KEY + 1);
    tcase_add_loop_test(t, test_finds_a_wrong_answer_during_or_after_an_outage, 0,
                        2 * (int)(sizeof wrong_answers / sizeof wrong_answers[0]));
    tcase_add_test(t, test_finds_waiters_out_of_order);
    tcase_add_test(t, test_finds_a_vote_during_the_quarantine);
    tcase_add_loop_test(t, test_finds_a_second_owner_after_unprotected_data_loss, 0,
                        (int)(sizeof unprotected / sizeof unprotected[0]));
    tcase_add_loop_test(t, test_finds_tokens_out_of_order_in_a_simpler_scheme, 0,
                        (int)(sizeof schemes / sizeof schemes[0]));
    return test_run_suite(suite);
}
