/*
 * A single lease driven without an engine. The helpers supply calls, votes and time, and the tests
 * check the lease's requested actions, events and results. `ms` arguments are milliseconds since
 * t0.
 */
#ifndef LEASE_FIXTURE_H
#define LEASE_FIXTURE_H

#include <check.h>

#include "lock/backoff.h"
#include "lock/lease.h"
#include "lock/validity.h"
#include "proto/command.h"
#include "support.h"

enum {
    NODE_TIMEOUT_MS = 1,
    MAX_N = 5,
    ALL_NODES = 0x1f,
    TTL_MS = 1000,
    DRIFT_PPM = 10000
};

static const int64_t t0 = 1000 * REDLOCK__MS; /* start time of every test */

static struct redlock__lease_config config; /* applies from start_acquire() or import_lease() */
static struct redlock__lease *lease;
static struct redlock__claim *claim; /* of the latest attempt */
static uint32_t voters;              /* nodes that can vote in an extend */
static uint32_t node_ppm[MAX_N];
static uint64_t random_state; /* backoff generator */

static inline void teardown(void)
{
    if (lease != NULL)
        redlock__lease_free(lease);
    if (claim != NULL)
        redlock__claim_free(claim);
    lease = NULL;
    claim = NULL;
}

/* Replace the lease with an idle one that follows `config`. */
static inline void create_lease(void)
{
    teardown();
    lease = redlock__lease_new(MAX_N, redlock__majority(MAX_N), &config, node_ppm);
    ck_assert_ptr_nonnull(lease);
}

static inline void setup(void)
{
    config = (struct redlock__lease_config){.ttl_ms = TTL_MS, .poll_ms = 100};
    for (uint32_t i = 0; i < MAX_N; i++)
        node_ppm[i] = DRIFT_PPM;
    random_state = 0;
    voters = UINT32_MAX;
    create_lease();
}

/* Convert milliseconds since t0 to an absolute time in nanoseconds. */
static inline int64_t at(int64_t ms)
{
    return t0 + ms * REDLOCK__MS;
}

/* Deliver a node's vote for round round_no to the claim and the lease. */
static inline void reply_in_round(uint32_t round_no, uint32_t node, redlock_vote vote, int64_t ms)
{
    struct redlock__lease_vote outcome = {.nodes = UINT32_C(1) << node,
                                          .command = lease->round_command,
                                          .round_no = round_no,
                                          .vote = vote,
                                          .text = "",
                                          .random = &random_state};
    if (outcome.command == REDLOCK__CMD_SET)
        redlock__claim_handle_set_reply(claim, UINT32_C(1) << node, vote);
    if (outcome.command == REDLOCK__CMD_EXTEND)
        redlock__claim_handle_extend_reply(claim, UINT32_C(1) << node, vote);
    redlock__lease_handle_vote(lease, &outcome, at(ms));
}

/* Deliver a node's vote for the current round. */
static inline void reply(uint32_t node, redlock_vote vote, int64_t ms)
{
    reply_in_round(lease->round_no, node, vote, ms);
}

/* Deliver one vote per node: 'o' ours, 'f' free, 'x' other owner, 'e' error, 's' timeout, or '.' to
 * skip the node. */
static inline void replies(const char *votes, int64_t ms)
{
    for (uint32_t i = 0; votes[i] != '\0'; i++)
        if (votes[i] != '.')
            reply(i,
                  votes[i] == 'o'   ? REDLOCK_VOTE_OURS
                  : votes[i] == 'f' ? REDLOCK_VOTE_FREE
                  : votes[i] == 'x' ? REDLOCK_VOTE_OTHER_OWNER
                  : votes[i] == 'e' ? REDLOCK_VOTE_ERROR
                                    : REDLOCK_VOTE_TIMEOUT,
                  ms);
}

/* Return and clear the lease's events. */
static inline uint32_t take_events(void)
{
    uint32_t events = lease->events;

    while (redlock__lease_take_event(lease) != REDLOCK_EVENT_NONE)
        continue;
    return events;
}

/* Return and clear the lease's requested actions. */
static inline uint32_t take_wants(void)
{
    return redlock__lease_take_wants(lease, UINT32_MAX);
}

/* Create the lease and start its acquire at 0 ms. */
static inline void start_acquire(void)
{
    create_lease();
    redlock__lease_start_acquire(lease, config.wait_ms, at(0));
}

/* Create the lease from a ticket with the given counted set. */
static inline void import_lease(uint32_t counted)
{
    struct redlock__ticket ticket = {.value = "imported", .ttl_ms = TTL_MS, .counted = counted};

    create_lease();
    claim = redlock__claim_import(lease, &ticket, ALL_NODES, TTL_MS, at(0));
    ck_assert(claim != NULL && redlock__lease_start_imported(lease, claim, &ticket));
}

/* Begin an attempt with a new claim that is sent to all nodes. */
static inline void attempt(int64_t ms)
{
    static const uint8_t random[REDLOCK__VALUE_BYTES];

    ck_assert_int_eq(lease->state, REDLOCK__LEASE_WAITING);
    ck_assert_int_le(lease->backoff.retry_ns, at(ms));
    if (claim != NULL)
        redlock__claim_free(claim);
    claim = redlock__claim_new(lease, random, NULL, lease->ttl_ms);
    ck_assert_ptr_nonnull(claim);
    redlock__claim_set_sent(claim, ALL_NODES, lease->ttl_ms, at(ms));
    redlock__lease_begin_attempt(lease, claim, 0, at(ms + NODE_TIMEOUT_MS), at(ms));
}

/* Acquire the lock with an attempt at 0 ms whose `votes` arrive at 1 ms. */
static inline void hold(const char *votes)
{
    start_acquire();
    attempt(0);
    replies(votes, 1);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_HELD);
    ck_assert_uint_eq(take_events(), REDLOCK__EVENT_BIT_DONE);
}

/* Check that the lease requested an extend round, and begin it. */
static inline void begin_extend(int64_t ms)
{
    ck_assert((take_wants() & REDLOCK__WANT_EXTEND) != 0);
    redlock__lease_apply_shorter_ttl(lease, DRIFT_PPM, at(ms));
    redlock__lease_begin_extend(lease, voters, at(ms));
}

/* Start a manual extend and begin its round. */
static inline void extend(int64_t ttl_ms, int64_t ms)
{
    redlock__lease_start_extend(lease, ttl_ms);
    begin_extend(ms);
}

/* Run the lease's timer handler. */
static inline void tick(int64_t ms)
{
    redlock__lease_handle_deadline(lease, at(ms));
}

/* Check that the lease requested the release of its claim, and drop the claim. */
static inline void abandon(void)
{
    ck_assert((take_wants() & REDLOCK__WANT_ABANDON) != 0);
    ck_assert_ptr_eq(redlock__lease_drop_claim(lease), claim);
}

/* Acquire on all five nodes and extend once, at 2 ms. */
static inline void hold_all(void)
{
    hold("ooo");
    replies("...oo", 1);
    extend(TTL_MS, 2);
    replies("ooooo", 3);
    ck_assert_uint_eq(lease->counted, ALL_NODES);
    (void)take_events();
}

/* Add a test case to `suite` and return it. */
static inline TCase *add_case(Suite *suite, const char *name)
{
    TCase *tcase = tcase_create(name);
    tcase_set_timeout(tcase, 10);
    tcase_add_checked_fixture(tcase, setup, teardown);
    suite_add_tcase(suite, tcase);
    return tcase;
}

#endif
