/* Workers of a scene: how they are told about it, and what they got so far. */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "chaos/run/internal.h"
#include "chaos/workload/worker.h"

int run__group(struct run *run, const char *name)
{
    struct group *group;

    for (unsigned i = 0; i < run->group_count; i++)
        if (strcmp(run->groups[i].name, name) == 0)
            return (int)i;
    if (run->group_count == GROUPS_MAX) {
        run_fail(run, "more than %d groups of clients", GROUPS_MAX);
        return -1;
    }
    group = &run->groups[run->group_count];
    (void)snprintf(group->name, sizeof group->name, "%s", name);
    for (unsigned i = 0; i < run_nodes(run); i++) {
        char link[16];

        (void)snprintf(link, sizeof link, "%s:%u", name, i + 1);
        group->links[i] = proxy_link(run->proxy, link, db_port(run->db, i + 1));
        if (group->links[i] == NULL) {
            run_fail(run, "link %s: %s", link, strerror(errno));
            return -1;
        }
    }
    return (int)run->group_count++;
}

struct link *run_link(struct run *run, const char *group, unsigned node)
{
    int i = run__group(run, group);

    return i < 0 ? NULL : run->groups[i].links[node - 1];
}

json_t *run_spec(struct run *run, const char *worker, const char *role, const char *group)
{
    const struct conditions *c = &run->conditions;
    int i = run__group(run, group);
    json_t *nodes = json_array();
    json_t *spec;

    for (unsigned node = 0; i >= 0 && node < run_nodes(run); node++)
        json_array_append_new(
            nodes, json_sprintf("redis://127.0.0.1:%d", link_port(run->groups[i].links[node])));
    spec = json_pack(
        "{s:s, s:i, s:s, s:s, s:o, s:I, s:I, s:i, s:I, s:i, s:i, s:b, s:f, s:I}", "worker", worker,
        "number", (int)++run->worker_number, "role", role, "group", group, "nodes", nodes, "ttl_ms",
        (json_int_t)c->ttl_ms, "max_ttl_ms", (json_int_t)(c->no_guard ? 0 : c->max_ttl_ms),
        "wait_ms", 1000, "node_timeout_ms", (json_int_t)c->node_timeout_ms, "drift_ppm",
        c->no_drift ? 0 : 10000, "replicas", run->mode == MODE_REPLICA_WAIT ? 1 : 0, "fence",
        run_fenced(run), "renew", c->renew, "seed", (json_int_t)(run->stage->seed >> 1));
    if (c->control != NULL)
        json_object_set_new(spec, "mutant", json_string(c->control));
    if (run->stage->peer != NULL) {
        json_t *peer = json_array();

        for (const char *const *word = run->stage->peer; *word != NULL; word++)
            json_array_append_new(peer, json_string(*word));
        json_object_set_new(spec, "client", peer);
    }
    return spec;
}

struct worker *run_start(struct run *run, json_t *spec)
{
    struct member *member = &run->members[run->member_count];

    if (!run__goes_on(run) || run->member_count == WORKERS_MAX) {
        if (!run->over)
            run_fail(run, "more than %d workers", WORKERS_MAX);
        json_decref(spec);
        return NULL;
    }
    pthread_mutex_lock(&run->mutex);
    memset(member, 0, sizeof *member);
    (void)snprintf(member->name, sizeof member->name, "%s",
                   json_string_value(json_object_get(spec, "worker")));
    (void)snprintf(member->role, sizeof member->role, "%s",
                   json_string_value(json_object_get(spec, "role")));
    (void)snprintf(member->group, sizeof member->group, "%s",
                   json_string_value(json_object_get(spec, "group")));
    run->member_count++;
    pthread_mutex_unlock(&run->mutex);
    member->worker = worker_start(run->workers, spec);
    if (member->worker == NULL) {
        const char *why = worker_error(run->workers);

        run_fail(run, "worker %s: %s", member->name, why[0] != '\0' ? why : strerror(errno));
        return NULL;
    }
    member->running = true;
    return member->worker;
}

void run_crowd(struct run *run, const char *group, unsigned contenders, unsigned probers)
{
    char name[16];

    if (contenders > 0)
        run->entered = run->wrote = true;
    for (unsigned i = 0; i < contenders; i++) {
        json_t *spec, *names = json_array();

        (void)snprintf(name, sizeof name, "%s%u", strcmp(group, "P") == 0 ? "w" : group, i + 1);
        spec = run_spec(run, name, "contender", group);
        for (int k = 0; k < RUN_NAMES; k++)
            json_array_append_new(names, json_sprintf("job-%d", k + 1));
        json_object_set_new(spec, "keys", names);
        run_start(run, spec);
    }
    for (unsigned i = 0; i < probers; i++) {
        json_t *spec;

        (void)snprintf(name, sizeof name, "%sp%u", strcmp(group, "P") == 0 ? "" : group, i + 1);
        spec = run_spec(run, name, "prober", group);
        json_object_set_new(spec, "keys", json_pack("[o]", json_sprintf("probe-%s", name)));
        run_start(run, spec);
    }
}

struct worker *run_actor(struct run *run, const char *worker, const char *group)
{
    return run_start(run, run_spec(run, worker, "scripted", group));
}

struct member *run__member(struct run *run, const struct worker *worker)
{
    for (unsigned i = 0; i < run->member_count; i++)
        if (run->members[i].worker == worker)
            return &run->members[i];
    return NULL;
}

uint64_t run_acquired(struct run *run, const char *worker, const char *role)
{
    uint64_t sum = 0;

    pthread_mutex_lock(&run->mutex);
    for (unsigned i = 0; i < run->member_count; i++) {
        const struct member *member = &run->members[i];

        if (worker != NULL ? strcmp(member->name, worker) == 0 : strcmp(member->role, role) == 0)
            sum += member->acquired;
    }
    pthread_mutex_unlock(&run->mutex);
    return sum;
}

bool run_group_acquired(struct run *run, const char *group, int64_t since_ns)
{
    bool acquired = false;

    pthread_mutex_lock(&run->mutex);
    for (unsigned i = 0; i < run->member_count; i++) {
        const struct member *member = &run->members[i];

        if (strcmp(member->group, group) == 0 && member->acquire_began_ns >= since_ns)
            acquired = true;
    }
    pthread_mutex_unlock(&run->mutex);
    return acquired;
}

/* Return true if every running prober has succeeded with an acquire that began at since_ns or
 * later. The liveness checker applies the same rule. */
static bool all_probed(struct run *run, int64_t since_ns)
{
    bool all = true;

    pthread_mutex_lock(&run->mutex);
    for (unsigned i = 0; i < run->member_count; i++) {
        const struct member *member = &run->members[i];

        if (member->running && strcmp(member->role, "prober") == 0 &&
            member->acquire_began_ns < since_ns)
            all = false;
    }
    pthread_mutex_unlock(&run->mutex);
    return all;
}

int64_t run_until_probed(struct run *run, int64_t limit_ms)
{
    int64_t begin_ns = history_now();

    while (run__goes_on(run) && !all_probed(run, begin_ns)) {
        if (run_since_ms(begin_ns) > limit_ms)
            return -1;
        run_wait(run, 5);
    }
    return run->over ? -1 : run_since_ms(begin_ns);
}

void run_liveness(struct run *run)
{
    run_phase(run, "recovery");
    (void)run_until_probed(run, 10000);
    run_span(run, 2000, 500);
    run_expect(run, LIVENESS, "recovery.violations", "", "eq", 0);
}
