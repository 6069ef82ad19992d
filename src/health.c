/*
 * What the engine knows of its primaries, for whoever asks: read from the members, never asked for.
 */
#include <string.h>

#include "engine_state.h"
#include "validity.h"

void redlock__engine_fleet(const struct redlock__engine *engine, redlock_membership *fleet)
{
    fleet->initialized = engine->fleet.marked;
    fleet->quorum = engine->fleet.quorum;
    fleet->node_max_ttl_ms = engine->fleet.recorded_ttl_ms;
    fleet->max_ttl_ms = engine->fleet.strict ? engine->fleet.max_ttl_ms : 0;
    fleet->quarantine_ms = engine->fleet.guard_ns / REDLOCK__MS;
}

static int64_t middle_us(int64_t least_ns, int64_t most_ns)
{
    return (least_ns / 2 + most_ns / 2) / 1000;
}

static void describe_clock(const struct redlock__clock *clock, redlock_node_health *health,
                           int64_t now_ns)
{
    health->offset_bound_us = health->rate_bound_ppm = -1;
    health->clock_jump_age_ms = -1;
    if (clock->samples > 0) {
        health->offset_us = middle_us(clock->last.least_ns, clock->last.most_ns);
        health->offset_bound_us = (clock->last.most_ns - clock->last.least_ns) / 2000 + 1;
    }
    if (clock->step_seen_ns != 0) {
        health->clock_jump_us = middle_us(clock->step_least_ns, clock->step_most_ns);
        health->clock_jump_age_ms = (now_ns - clock->step_seen_ns) / REDLOCK__MS;
    }
    if (clock->rated) {
        health->rate_ppm = clock->slowest_ppm / 2 + clock->fastest_ppm / 2;
        health->rate_bound_ppm = (clock->fastest_ppm - clock->slowest_ppm) / 2 + 2;
    }
}

void redlock__engine_health(const struct redlock__engine *engine, uint32_t i,
                            redlock_node_health *health, int64_t now_ns)
{
    const struct redlock__member *member = &engine->members[i];
    const struct redlock__facts *facts = &member->facts;
    struct redlock__standing standing = redlock__member_standing(member, &engine->fleet, now_ns);

    memset(health, 0, sizeof *health);
    health->eligibility = standing.kind;
    health->can_vote = standing.counts;
    health->can_vote_in_ms = -1;
    if (standing.counts_at_ns != REDLOCK__NEVER)
        health->can_vote_in_ms = redlock__max(
            (redlock__max(standing.counts_at_ns, now_ns) - now_ns + REDLOCK__MS - 1) / REDLOCK__MS,
            0);
    memcpy(health->eligibility_text, standing.text, sizeof health->eligibility_text);
    memcpy(health->run_id, facts->run_id, sizeof health->run_id);
    memcpy(health->server, facts->server, sizeof health->server);
    memcpy(health->eviction_policy, facts->policy, sizeof health->eviction_policy);
    health->durable =
        facts->given[REDLOCK__FACT_SETTINGS] ? redlock__member_is_durable(member) : -1;
    health->can_wake =
        now_ns >= engine->wake.no_push_until_ns[i] && now_ns >= engine->wake.no_block_until_ns[i];
    health->replicas = facts->given[REDLOCK__FACT_REPLICATION]
                           ? (int)redlock__min(redlock__max(facts->replicas, -1), INT32_MAX)
                           : -1;
    describe_clock(&member->clock, health, now_ns);
}
