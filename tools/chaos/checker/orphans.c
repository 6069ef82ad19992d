/*
 * Checks the keys that stay on a node after their client has stopped using them.
 *
 * A lingering key is still present after its release or failed acquire has returned. A late SET
 * creates a key more than one TTL after that time. Network faults cause both, so they are only
 * counted. An orphan is a key that outlasts its TTL, and is a violation unless a fault explains it.
 */
#include "chaos/checker/checker.h"

#define ORPHAN_SLACK_NS (1000 * MS)
/* A call returns at a quorum, so the other nodes may delete the key this much later. */
#define LINGER_SLACK_NS (50 * MS)

/* The consecutive samples of one node that show a key with the same value. */
struct key_lifetime {
    struct sampled_key key; /* As last seen. */
    const struct sample *first, *last;
    int64_t created_after_ns;
};

/* The last use of a key by the calls that may have created it. */
struct key_use {
    int64_t end_ns; /* 0 if there is no such call. */
    int64_t ttl_ms;
    const struct hold *hold;
};

struct orphan_stats {
    duration_table lingering;
    double late_sets, excused;
};

static void add_use(const struct model *model, struct key_use *use, const struct call *call,
                    const struct hold *hold)
{
    int64_t end_ns = MIN(call->result.at.t, model->workers.rows[call->at.worker].exit_ns);
    int64_t ttl_ms = call->ttl_ms > 0 ? call->ttl_ms : model->ttl_ms;

    if (hold != NULL) {
        end_ns = hold->lease.released ? hold->last_call_ns
                                      : MAX(hold->last_call_ns, hold->lease.deadline_ns);
        ttl_ms = hold->ttl_ms;
    }
    end_ns = MIN(end_ns, model->end_ns);
    use->end_ns = MAX(use->end_ns, end_ns);
    use->ttl_ms = MAX(use->ttl_ms, ttl_ms);
    use->hold = hold;
}

/* Identify a key's calls by its value. Failed attempts and some clients report no value, in which
 * case any acquire of the same key may be the source. */
static struct key_use find_last_use(const struct model *model, const struct key_lifetime *lifetime)
{
    struct key_use by_value = {0}, by_name = {0};

    TABLE_FOREACH (call, model->calls) {
        bool has_value = call->result.owner[0] != '\0';

        if (call->op != CALL_ACQUIRE || call->at.t > lifetime->last->t)
            continue;
        if (has_value && call->result.owner == lifetime->key.owner)
            add_use(model, &by_value, call, call->hold);
        else if (call->key == lifetime->key.name)
            add_use(model, &by_name, call, has_value ? NULL : call->hold);
    }
    by_name.hold = NULL;
    return by_value.end_ns != 0 ? by_value : by_name;
}

/* A slow clock prolongs a key, and so does an extension that a fault delayed. */
static bool is_explained_by_fault(const struct model *model, const struct key_lifetime *lifetime)
{
    uint64_t node = NODE_BIT(lifetime->last->node);

    if (lifetime->key.ttl_ms < 0)
        return false;
    TABLE_FOREACH (fault, model->faults)
        if ((fault->nodes & node) != 0 && fault->begin_ns <= lifetime->last->t &&
            fault->end_ns >= lifetime->created_after_ns)
            return true;
    return (model->skewed_nodes & node) != 0;
}

/* Describe the stalls of the sampled server since `from_ns` if they can have delayed an extension
 * by `excess_ns`, or return NULL. */
static const char *excuse_late_extend(struct model *model, const struct sample *sample,
                                      int64_t from_ns, int64_t excess_ns)
{
    int64_t stalled_ns = 0;

    TABLE_FOREACH (slow, model->slow_reads) {
        int64_t begin_ns = MAX(slow->since_ns, from_ns);
        int64_t end_ns = MIN(slow->t, sample->since_ns);

        if (slow->node == sample->node && begin_ns < end_ns) {
            stalled_ns += end_ns - begin_ns;
            from_ns = end_ns;
        }
    }
    if (stalled_ns < excess_ns)
        return NULL;
    return model_format(model, "%.0f ms on node %u", to_ms(stalled_ns), sample->node);
}

static void check_lifetime(struct analyzer *analyzer, const struct key_lifetime *lifetime,
                           struct orphan_stats *stats)
{
    const struct model *model = &analyzer->model;
    const struct sample *last = lifetime->last;
    int64_t idle_since_ns, idle_ns, excess_ns;
    const char *excuse = NULL;
    struct key_use use;

    if (last->since_ns - lifetime->first->t <= LINGER_SLACK_NS)
        return;
    use = find_last_use(model, lifetime);
    idle_since_ns = MAX(use.end_ns, lifetime->first->t);
    idle_ns =
        last->since_ns - idle_since_ns - model_stalled_ns(model, "", idle_since_ns, last->since_ns);
    if (use.end_ns == 0 || idle_ns <= LINGER_SLACK_NS)
        return;

    *TABLE_ADD(stats->lingering) = last->since_ns - use.end_ns;
    stats->late_sets += lifetime->created_after_ns > use.end_ns + use.ttl_ms * MS;
    excess_ns = idle_ns + (lifetime->key.ttl_ms - use.ttl_ms) * MS - ORPHAN_SLACK_NS;
    if (lifetime->key.ttl_ms >= 0) {
        if (excess_ns <= 0)
            return;
        excuse = excuse_late_extend(&analyzer->model, last, idle_since_ns, excess_ns);
    }
    if (is_explained_by_fault(model, lifetime))
        stats->excused++;
    else
        add_violation(analyzer, (struct evidence){last->t, {use.hold}, last->record, excuse},
                      "\"%s\" outlasts its TTL of %" PRId64 " ms on node %u: PTTL was %" PRId64
                      " at %.0f ms after its last use",
                      lifetime->key.name, use.ttl_ms, last->node, lifetime->key.ttl_ms,
                      to_ms(idle_ns));
}

typedef TABLE(struct key_lifetime) lifetime_table;

static void track_key(lifetime_table *open, const struct sample *sample,
                      const struct sampled_key *key, int64_t previous_sample_ns)
{
    TABLE_FOREACH (lifetime, *open) {
        if (lifetime->key.name == key->name && lifetime->key.owner == key->owner) {
            lifetime->key = *key;
            lifetime->last = sample;
            return;
        }
    }
    *TABLE_ADD(*open) = (struct key_lifetime){*key, sample, sample, previous_sample_ns};
}

static void check_node(struct analyzer *analyzer, unsigned node, struct orphan_stats *stats)
{
    lifetime_table open = {0};
    int64_t previous_sample_ns = 0;

    TABLE_FOREACH (sample, analyzer->model.samples) {
        size_t kept = 0;

        if (sample->node != node)
            continue;
        analyzer->checker->checked++;
        TABLE_FOREACH (key, sample->keys)
            track_key(&open, sample, key, previous_sample_ns);
        TABLE_FOREACH (lifetime, open) {
            if (lifetime->last == sample)
                open.rows[kept++] = *lifetime;
            else
                check_lifetime(analyzer, lifetime, stats);
        }
        open.count = kept;
        previous_sample_ns = sample->since_ns;
    }
    TABLE_FOREACH (lifetime, open)
        check_lifetime(analyzer, lifetime, stats);
    free(open.rows);
}

void check_orphans(struct analyzer *analyzer)
{
    struct orphan_stats stats = {0};

    for (unsigned node = 1; node <= analyzer->model.nodes; node++)
        check_node(analyzer, node, &stats);
    if (analyzer->checker->checked == 0 && analyzer->model.observer_error != NULL)
        analyzer->checker->note = analyzer->model.observer_error;
    add_metric(analyzer, "orphans.excused", "", stats.excused);
    add_metric(analyzer, "orphans.late_sets", "", stats.late_sets);
    add_metric(analyzer, "orphans.lingering", "", (double)stats.lingering.count);
    add_percentile(analyzer, "orphans.lingering_p99_ms", "", &stats.lingering, 0.99);
    free(stats.lingering.rows);
}
