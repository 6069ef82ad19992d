/*
 * C3: how long a lease was exclusive in truth. Another client can have a quorum as soon as no more
 * than N - quorum nodes hold the lease's key. A node stops holding it when its clock reaches the
 * key's expiry (a step may take it there at once), when it comes up without data and its guard is
 * over (before that it can't vote for others), or when the key is deleted, evicted or flushed by
 * another than its owner.
 *
 * Nearly all leases are released long before their end, and then nothing more is known of their
 * keys. So the truth is told as if nothing had happened after the claim ended: no removal, no
 * restart, no change of a clock. Before that moment it is exact.
 */
#include "chaos/history/model.h"

#include <inttypes.h>
#include <stdlib.h>

#include "common/stats.h"

enum {
    TOLD_MS = 100, /* between what a client does and what its callback says */
    JOIN_MS = 100  /* a key seen so shortly after the grant was there at the grant */
};

struct turn { /* a node begins or ceases to hold */
    int64_t t;
    int change;
};

struct truth {
    struct model *model;
    size_t *order; /* lives by holding, node, time */
    struct turn *turns;
    struct excess { /* true end - claimed end, of the leases where that is known */
        int64_t ns;
        unsigned group; /* of the phase in which it was granted */
    } * excess;
    int64_t *sorted; /* room for those of a phase */
    size_t excess_count, unmeasured;
    struct tally tally; /* by the same phase */
};

/* qsort has no context: what is sorted brings its keys along. */
struct life_key {
    long holding;
    unsigned node;
    int64_t seen_ns;
    size_t index;
};

static int by_holding(const void *a, const void *b)
{
    const struct life_key *x = a, *y = b;
    int order;

    if ((order = order_of(x->holding, y->holding)) != 0 ||
        (order = order_of(x->node, y->node)) != 0 ||
        (order = order_of(x->seen_ns, y->seen_ns)) != 0)
        return order;
    return order_of((int64_t)x->index, (int64_t)y->index);
}

static size_t *lives_in_order(const struct model *model)
{
    size_t count = model->lives.count;
    struct life_key *keys = table_take(count, sizeof *keys);
    size_t *order = table_take(count, sizeof *order);

    for (size_t i = 0; i < count; i++) {
        const struct life *life = &model->lives.row[i];
        keys[i] = (struct life_key){life->holding, life->node, life->seen_ns, i};
    }
    table_sort(keys, count, sizeof *keys, by_holding);
    for (size_t i = 0; i < count; i++)
        order[i] = keys[i].index;
    free(keys);
    return order;
}

static bool is_granted(const struct holding *holding, unsigned node)
{
    return (holding->granted >> (node - 1) & 1) != 0;
}

/* Return the latest expiry that a key can have, in milliseconds of its node's clock. A node that is
 * killed just after an extension dies before the observer has read the new expiry. */
static int64_t latest_expiry_ms(const struct model *model, const struct holding *holding,
                                const struct life *life)
{
    int64_t expiry_ms = life->when_ms;

    for (size_t i = 0; i < model->changes.count; i++) {
        const struct change *change = &model->changes.row[i];
        int64_t killed_ms;

        if (change->node != life->node || change->state != STATE_DOWN)
            continue;
        killed_ms = clock_shows(model, life->node, change->t) / MS;
        if (killed_ms < life->when_ms && killed_ms + holding->ttl_ms > expiry_ms)
            expiry_ms = killed_ms + holding->ttl_ms;
    }
    return expiry_ms;
}

static int64_t death_of(const struct model *model, const struct holding *holding,
                        const struct life *life, int64_t expiry_ms)
{
    int64_t until_ns = holding->lease.until_ns, gone_ns = life->gone_ns;
    int64_t death_ns = clock_reaches(model, life->node, life->seen_ns, expiry_ms, until_ns);
    /* The word that the key before it is gone may come late, up to the node's own word that it
     * has granted this one. */
    bool found = (holding->found >> (life->node - 1) & 1) != 0; /* its own release found it */
    bool earlier_key =
        life->removed && ((found && gone_ns <= holding->release_ns) ||
                          (gone_ns <= holding->lease.held_ns && is_granted(holding, life->node)));
    /* It is let go the moment it is found to be lost, and told a little later. */
    bool own_removal =
        life->removed && holding->told_ns != NEVER && gone_ns + TOLD_MS * MS > holding->told_ns;

    if (life->forgotten)
        gone_ns = life->gone_ns + model->guard_ms * MS;
    if (gone_ns < until_ns && gone_ns < death_ns && !earlier_key && !own_removal)
        death_ns = gone_ns;
    return death_ns;
}

static int by_turn(const void *a, const void *b)
{
    const struct turn *x = a, *y = b;
    int order = order_of(x->t, y->t);

    return order != 0 ? order : order_of(y->change, x->change); /* births first */
}

/* At the grant: the client says so, or it was seen, or its expiry tells that it had been set, which
 * an observer that is late sees all the same. */
static bool was_there(const struct model *model, const struct holding *holding,
                      const struct life *life)
{
    int64_t held_ns = holding->lease.held_ns;

    return is_granted(holding, life->node) || life->seen_ns <= held_ns + JOIN_MS * MS ||
           (life->seen_ns <= held_ns + holding->ttl_ms * MS &&
            clock_shows(model, life->node, held_ns) >= (life->when_ms - holding->ttl_ms) * MS);
}

/* The nodes holding at the grant or soon after: those seen, and those that said so. */
struct census {
    uint64_t seen;
    size_t turns;
    int holding;
};

static struct census take_census(struct truth *truth, const struct holding *holding, size_t first,
                                 size_t end, bool unobserved_extensions)
{
    const struct model *model = truth->model;
    struct census census = {0};

    for (size_t i = first; i < end; i++) {
        const struct life *life = &model->lives.row[truth->order[i]];
        const struct life *next = i + 1 < end ? &model->lives.row[truth->order[i + 1]] : NULL;
        int64_t expiry_ms =
            unobserved_extensions ? latest_expiry_ms(model, holding, life) : life->when_ms;
        int64_t death_ns = death_of(model, holding, life, expiry_ms);
        uint64_t bit = UINT64_C(1) << (life->node - 1);
        bool from_start = (census.seen & bit) == 0 && was_there(model, holding, life);

        census.seen |= bit;
        if (from_start)
            census.holding++;
        else
            truth->turns[census.turns++] = (struct turn){life->seen_ns, 1};
        if (next != NULL && next->node == life->node && next->seen_ns < death_ns)
            death_ns = next->seen_ns; /* a node counts once */
        truth->turns[census.turns++] = (struct turn){death_ns, -1};
    }
    table_sort(truth->turns, census.turns, sizeof *truth->turns, by_turn);
    return census;
}

/* When too few hold it, from the grant on; NEVER. `unseen` nodes hold it all the time. */
static int64_t end_of_majority(const struct truth *truth, const struct census *census, int unseen,
                               int64_t held_ns)
{
    int enough = (int)(truth->model->nodes - truth->model->quorum) + 1;
    int count = census->holding + unseen;

    for (size_t i = 0; i < census->turns && truth->turns[i].t <= held_ns; i++)
        count += truth->turns[i].change;
    if (count < enough)
        return held_ns;
    for (size_t i = 0; i < census->turns; i++) {
        if (truth->turns[i].t <= held_ns)
            continue;
        count += truth->turns[i].change;
        if (count < enough)
            return truth->turns[i].t;
    }
    return NEVER;
}

static int bits_of(uint64_t mask)
{
    return __builtin_popcountll(mask);
}

static void judge_lease(struct truth *truth, struct holding *holding, bool certain)
{
    struct lease *lease = &holding->lease;
    struct model *model = truth->model;
    int64_t excess = lease->true_ns - lease->claimed_ns;
    long index = (long)(holding - model->holdings.row);
    bool broken = lease->true_ns < lease->until_ns;
    unsigned group = model_group(model, lease->held_ns);
    char faults[300];

    truth->tally.checked[group]++;
    truth->tally.found[group] += broken;
    if (broken)
        model_violation(
            model, 3,
            (struct place){
                .t = lease->true_ns, .records = {lease->record, -1}, .leases = {index, -1}},
            "\"%s\": %s (try %" PRId64 ") claimed it for %.3f ms after others could have it%s",
            lease->name, model->people.row[lease->worker].name->text, lease->number,
            (double)(lease->until_ns - lease->true_ns) / (double)MS,
            model_faults(model, lease->held_ns, lease->until_ns, faults, sizeof faults));
    model->analysis.checkers[2].checked++;
    /* An extension whose keys were let go before they were seen looks too short. */
    if (!certain ||
        (excess < 0 && !broken && holding->extended && lease->until_ns < lease->claimed_ns)) {
        truth->unmeasured++;
        return;
    }
    truth->excess[truth->excess_count++] = (struct excess){excess, group};
}

/* False: it claims a lease that fewer than a quorum have granted, by its own account. One that is
 * renewed may already be asking again when its caller is told; the account is of the newest round.
 */
static bool has_quorum(struct truth *truth, const struct holding *holding)
{
    struct model *model = truth->model;
    const struct lease *lease = &holding->lease;
    const struct call *call = &model->calls.row[holding->call];

    if (call->answer_count == 0 || call->renewed || bits_of(holding->granted) >= (int)model->quorum)
        return true;
    model->analysis.checkers[2].checked++;
    truth->tally.checked[model_group(model, lease->held_ns)]++;
    truth->tally.found[model_group(model, lease->held_ns)]++;
    model_violation(model, 3,
                    (struct place){.t = lease->held_ns,
                                   .records = {lease->record, -1},
                                   .leases = {(long)(holding - model->holdings.row), -1}},
                    "\"%s\": %s (try %" PRId64 ") claims it with %d of the %u grants it needs",
                    lease->name, model->people.row[lease->worker].name->text, lease->number,
                    bits_of(holding->granted), model->quorum);
    return false;
}

static void find_truth(struct truth *truth, struct holding *holding, size_t first, size_t end)
{
    struct census census = take_census(truth, holding, first, end, false);
    int unseen = bits_of(holding->granted & ~census.seen);
    int64_t observed_end_ns, end_ns;

    if (!has_quorum(truth, holding)) {
        truth->unmeasured++;
        return;
    }

    /* Those not seen can only make the truth earlier than it looks: still a proof if it is too
     * early, but no measurement. */
    if (bits_of(census.seen) < (int)truth->model->quorum) {
        truth->unmeasured++;
        return;
    }
    end_ns = observed_end_ns = end_of_majority(truth, &census, unseen, holding->lease.held_ns);
    if (holding->extended && end_ns < holding->lease.claimed_ns) {
        census = take_census(truth, holding, first, end, true);
        end_ns = end_of_majority(truth, &census, unseen, holding->lease.held_ns);
    }
    if (end_ns == NEVER) {
        truth->unmeasured++;
        return;
    }
    holding->lease.true_ns = end_ns;
    judge_lease(truth, holding, unseen == 0 && end_ns == observed_end_ns);
}

/* Of a phase, or group 0: of all. */
static void report_group(struct truth *truth, unsigned group)
{
    static const struct {
        const char *name;
        double part;
    } points[] = {{"c3.min_ms", 0}, {"c3.p1_ms", 0.01}, {"c3.p50_ms", 0.5}};
    size_t count = 0;

    for (size_t i = 0; i < truth->excess_count; i++)
        if (group == 0 || truth->excess[i].group == group)
            truth->sorted[count++] = truth->excess[i].ns;
    if (count == 0)
        return;
    model_metric(truth->model, group, (double)count, "c3.leases");
    stats_sort(truth->sorted, count);
    for (size_t i = 0; i < sizeof points / sizeof points[0]; i++)
        model_metric(truth->model, group,
                     (double)stats_percentile(truth->sorted, count, points[i].part) / (double)MS,
                     "%s", points[i].name);
}

static void report(struct truth *truth)
{
    struct model *model = truth->model;

    model->analysis.checkers[2].ran = model->analysis.checkers[2].checked > 0;
    if (model->holdings.count > 0)
        model_metric(model, 0, (double)truth->unmeasured, "c3.unmeasured");
    if (!model->analysis.checkers[2].ran)
        return;
    model_metric(model, 0, (double)model->analysis.checkers[2].found, "c3.negative");
    model_tally(model, &truth->tally, "c3.negative");
    for (unsigned group = 0; group < model->group_count; group++)
        report_group(truth, group);
}

void check_truth(struct model *model)
{
    struct truth truth = {.model = model,
                          .order = lives_in_order(model),
                          .turns = table_take(2 * model->lives.count, sizeof(struct turn)),
                          .excess = table_take(model->holdings.count, sizeof(struct excess)),
                          .sorted = table_take(model->holdings.count, sizeof(int64_t))};
    size_t at = 0;

    while (at < model->lives.count && model->lives.row[truth.order[at]].holding < 0)
        at++;
    for (size_t i = 0; i < model->holdings.count; i++) {
        size_t first = at;
        while (at < model->lives.count && model->lives.row[truth.order[at]].holding == (long)i)
            at++;
        find_truth(&truth, &model->holdings.row[i], first, at);
    }
    report(&truth);
    free(truth.order);
    free(truth.turns);
    free(truth.excess);
    free(truth.sorted);
}
