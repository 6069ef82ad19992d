/*
 * The promise of docs/fencing.md. The order of two tokens is waived only if a node that has granted
 * the second lock had forgotten the first token, and the clocks of a quorum were behind it.
 */
#include <stdlib.h>
#include <string.h>

#include "proto/command.h"
#include "swarm.h"
#include "util/arith.h"

void swarm_start_fencing(struct swarm *swarm)
{
    static const char *const keys[] = {"a", "b", SWARM_SEMAPHORE};
    struct sim *sim = swarm->sim;
    enum swarm_choice ahead = swarm->control->counters_ahead;
    int64_t counter = (SIM_START_WALL_NS + swarm_between(swarm, 2, 3600) * SIM_S) / SIM_US;

    for (uint32_t c = 0; c < swarm->clients; c++)
        sim->clients[c].wall_error_ns = sim->config.max_clock_skew_ms < 0 && swarm_chance(swarm, 50)
                                            ? -SIM_START_WALL_NS
                                            : swarm_between(swarm, -SIM_S, SIM_S);
    /* Tokens from the clocks hardly ever collide, whereas those from the counters easily do. */
    if (ahead == SWARM_NEVER || (ahead == SWARM_EITHER && swarm_chance(swarm, 50)))
        return;
    sim_trace(sim, "setup: the counters start at %lld", (long long)counter);
    for (uint32_t i = 0; i < sim->config.n; i++)
        for (size_t k = 0; k < sizeof keys / sizeof keys[0]; k++)
            sim_set_counter(sim, i, keys[k], counter + swarm_pick(swarm, 3));
}

void swarm_record_counter(struct swarm *swarm, const struct sim_conn *conn,
                          enum sim_command command, struct swarm_value *value)
{
    struct sim *sim = swarm->sim;
    struct swarm_grant *grant = &value->grants[sim_node_of(conn->node)];
    int64_t counter = sim_server_counter(conn->server, sim->config.database, value->key);

    if (command == SIM_GRANT)
        grant->clock_us = sim_server_wall_us(conn->server, sim->now_ns);
    if (grant->fallen == grant->counter)
        grant->fallen = redlock__max(grant->fallen, counter);
    grant->counter = redlock__max(grant->counter, counter);
    /* With `replicas`, no grant of a superseded primary is acknowledged. */
    grant->stray |= conn->node == SIM_FOREIGN ||
                    (sim_is_impostor(sim, conn->node) && sim->config.replicas == 0);
}

void swarm_record_counter_loss(struct swarm *swarm, uint32_t node)
{
    for (struct swarm_value *value = swarm->values; value != NULL; value = value->next) {
        struct swarm_grant *grant = &value->grants[node];

        if (grant->counter != 0)
            grant->fallen = redlock__min(grant->fallen, sim_counter(swarm->sim, node, value->key));
    }
}

/* Return true if the promise allows the token of `second` not to exceed that of `first`. */
static bool may_fall(const struct sim *sim, const struct swarm_value *first,
                     const struct swarm_value *second)
{
    uint32_t slow_clocks = 0;
    bool forgotten = false;

    for (uint32_t i = 0; i < sim->config.n; i++) {
        const struct swarm_grant *before = &first->grants[i], *after = &second->grants[i];

        if (after->clock_us == 0)
            continue;
        slow_clocks += after->clock_us <= first->fence;
        forgotten |= before->counter >= first->fence &&
                     (before->fallen < first->fence || before->stray || after->stray);
    }
    return forgotten && slow_clocks >= sim_quorum(sim);
}

void swarm_check_token(struct swarm *swarm, const struct swarm_value *value)
{
    struct sim *sim = swarm->sim;

    if (value->fence <= 0)
        sim_violate(sim, SIM_CHECK_FENCING, "client %u got no fencing token", value->client);
    for (const struct swarm_value *other = swarm->values; other != NULL; other = other->next) {
        bool precedes = other->acquired_ns <= value->exposure.started_ns;

        if (other == value || other->fence == 0 || strcmp(other->key, value->key) != 0)
            continue;
        if (!swarm->control->ignore_assumptions &&
            (may_fall(sim, other, value) || (!precedes && may_fall(sim, value, other)))) {
            swarm->result.waived |= SIM_CHECK_FENCING;
            continue;
        }
        sim->applied |= SIM_CHECK_FENCING;
        if (other->fence == value->fence || (other->fence > value->fence && precedes))
            sim_violate(sim, SIM_CHECK_FENCING, "%s got token %lld (%.8s) after %lld (%.8s)",
                        value->key, (long long)value->fence, value->text, (long long)other->fence,
                        other->text);
    }
}

bool swarm_can_fence(struct swarm *swarm, uint32_t client, const char *key)
{
    struct sim *sim = swarm->sim;
    int64_t max_skew_ms = sim->config.max_clock_skew_ms, margin_ms = 100;

    for (uint32_t i = 0; i < sim->config.n; i++) {
        int64_t skew_us =
            sim_server_wall_us(&sim->servers[i], sim->now_ns) - sim_wall_us(&sim->clients[client]);

        if ((sim->servers[i].forbidden & REDLOCK__CAN_EVAL) != 0 ||
            (max_skew_ms >= 0 && llabs(skew_us) / 1000 + margin_ms > max_skew_ms))
            return false;
    }
    return !sim_is_migrating(sim, key);
}
