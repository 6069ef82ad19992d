/* Faults of the proxy link between a group of clients and a node. */
#include "chaos/nemesis/internal.h"

static bool affects_direction(const struct step *step, enum direction direction)
{
    return step->direction != (direction == REQUESTS ? DIRECTION_REPLIES : DIRECTION_REQUESTS);
}

static void inject_one_way(const struct step *step, struct link *link, enum direction direction)
{
    switch (step->action) {
    case ACTION_PARTITION:
        link_flow(link, direction, FLOW_HOLD);
        break;
    case ACTION_DISCARD:
        link_flow(link, direction, FLOW_DROP);
        break;
    case ACTION_DELAY:
        link_delay(link, direction,
                   (struct delay){.distribution = step->distribution,
                                  .base_ns = step->by_ms * CLOCK_NS_PER_MS,
                                  .spread_ns = step->jitter_ms * CLOCK_NS_PER_MS});
        break;
    case ACTION_SLICE:
        link_slice(link, direction, step->bytes, 0);
        break;
    case ACTION_THROTTLE:
        link_bandwidth(link, direction, step->bytes);
        break;
    default:
        break;
    }
}

static void intercept_request(const struct run *run, const struct step *step, struct link *link)
{
    char key[sizeof run->key_prefix + SCENARIO_MAX_NAME];

    (void)snprintf(key, sizeof key, "%s%s", run->key_prefix, step->key);
    link_trigger(link, &(struct trigger){.command = step->request,
                                         .key = key,
                                         .k = step->nth,
                                         .action = step->effect,
                                         .bytes = step->bytes});
}

void network_inject(const struct run *run, const struct step *step, struct link *link)
{
    switch (step->action) {
    case ACTION_REFUSE:
        link_refuse(link, true);
        link_reset(link);
        break;
    case ACTION_BLACKHOLE:
        link_blackhole(link, true);
        link_reset(link);
        break;
    case ACTION_HALF_OPEN:
        link_half_open(link);
        break;
    case ACTION_RESET:
        if (step->probability > 0)
            link_reset_chance(link, step->probability);
        else
            link_reset(link);
        break;
    case ACTION_INTERCEPT:
        intercept_request(run, step, link);
        break;
    default:
        for (enum direction direction = REQUESTS; direction <= REPLIES; direction++)
            if (affects_direction(step, direction))
                inject_one_way(step, link, direction);
        break;
    }
}

static bool sets_flow(const struct step *step)
{
    return step->action == ACTION_PARTITION || step->action == ACTION_DISCARD;
}

/* Return the latest of the other faults that uses the same setting of a link, or NULL. */
static const struct step *find_successor(const struct step *step, enum direction direction,
                                         const struct step *const *others, unsigned count)
{
    for (unsigned i = count; i-- > 0;)
        if ((others[i]->action == step->action || (sets_flow(others[i]) && sets_flow(step))) &&
            affects_direction(others[i], direction))
            return others[i];
    return NULL;
}

/* Restore the setting that a fault has changed. Some settings cover both directions. */
static void clear_setting(const struct step *step, struct link *link, enum direction direction)
{
    switch (step->action) {
    case ACTION_PARTITION:
    case ACTION_DISCARD:
        link_flow(link, direction, FLOW_PASS);
        break;
    case ACTION_REFUSE:
        link_refuse(link, false);
        break;
    case ACTION_BLACKHOLE:
        link_blackhole(link, false);
        break;
    case ACTION_HALF_OPEN:
        link_reset(link);
        break;
    case ACTION_RESET:
        link_reset_chance(link, 0);
        break;
    case ACTION_INTERCEPT:
        link_heal_trigger(link);
        break;
    default: /* A delay, slice or throttle of zero has no effect. */
        inject_one_way(&(struct step){.action = step->action}, link, direction);
        break;
    }
}

void network_undo(const struct step *step, struct link *link, const struct step *const *others,
                  unsigned count)
{
    if (count == 0) {
        link_heal(link);
        return;
    }
    for (enum direction direction = REQUESTS; direction <= REPLIES; direction++) {
        const struct step *successor = find_successor(step, direction, others, count);

        if (!affects_direction(step, direction))
            continue;
        if (successor == NULL)
            clear_setting(step, link, direction);
        else if (successor->action == ACTION_RESET)
            link_reset_chance(link, successor->probability);
        else
            inject_one_way(successor, link, direction);
    }
}

static uint64_t count_affected(enum action action, struct link_count count)
{
    switch (action) {
    case ACTION_PARTITION:
        return count.held[REQUESTS] + count.held[REPLIES];
    case ACTION_DISCARD:
    case ACTION_HALF_OPEN:
        return count.dropped[REQUESTS] + count.dropped[REPLIES];
    case ACTION_DELAY:
        return count.delayed[REQUESTS] + count.delayed[REPLIES];
    case ACTION_BLACKHOLE:
        return count.accepted + count.resets;
    case ACTION_RESET:
        return count.resets;
    case ACTION_INTERCEPT:
        return count.triggered;
    default:
        return count.bytes[REQUESTS] + count.bytes[REPLIES];
    }
}

uint64_t network_count_affected(const struct run *run, const struct step *step)
{
    uint64_t total = 0;

    for (unsigned g = 0; g < run->scenario->group_count; g++) {
        if ((step->groups >> g & 1) == 0)
            continue;
        FOR_EACH_NODE(node, step->nodes & FIRST_NODES(run->scenario->groups[g].node_count))
        {
            total += count_affected(step->action, link_count(run->links[g][node - 1]));
        }
    }
    return total;
}
