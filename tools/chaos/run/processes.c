/* Starts and stops the worker processes of a run, and tracks their progress. */
#include <errno.h>
#include <limits.h>
#include <string.h>
#include <unistd.h>

#include "chaos/report/document.h"
#include "chaos/run/internal.h"
#include "chaos/workload/worker.h"
#include "testkit/faketime/clock_plan.h"

enum {
    STOP_TIMEOUT_MS = 15000,
    URI_SIZE = 2048
};

static json_t *make_node_uris(struct run *run, unsigned g)
{
    const struct group *group = &run->scenario->groups[g];
    json_t *uris;

    if (run->scenario->sentinels > 0)
        return json_pack("[o]",
                         json_sprintf("redis+sentinel://127.0.0.1:%d/" DB_SERVICE,
                                      group->direct ? db_port(run->db, run_first_sentinel(run))
                                                    : link_port(run->links[g][0])));
    uris = json_array();
    for (unsigned i = 0; i < group->node_count; i++) {
        unsigned node = group->node_list[i];
        char uri[URI_SIZE] = "";

        if (db_uri_via(run->db, node, link_port(run->links[g][i]), uri, sizeof uri) != 0)
            run_fail(run, "the URI of node %u is longer than %d bytes", node, URI_SIZE);
        (void)json_array_append_new(uris, json_string(group->direct ? db_uri(run->db, node) : uri));
    }
    return uris;
}

/* Return the path of the group's fake clock, which is created on first use. */
static json_t *make_clock(struct run *run, unsigned g)
{
    char path[PATH_MAX];

    (void)snprintf(path, sizeof path, "%s/client-%u" RUN_CLOCK_SUFFIX, run->options->directory, g);
    if (run->clocks[g] == NULL) {
        (void)unlink(path);
        run->clocks[g] = clock_plan_create(path);
        if (run->clocks[g] == NULL)
            run_fail(run, "%s: %s", path, strerror(errno));
    }
    return json_string(path);
}

/* Return a new worker spec with the settings that all roles share. */
static json_t *make_spec(struct run *run, const char *role, unsigned g)
{
    const struct scenario *scenario = run->scenario;
    const struct group *group = &scenario->groups[g];
    json_t *spec = json_pack("{s:s, s:s, s:o, s:s, s:s*, s:b}", "role", role, "group", group->name,
                             "nodes", make_node_uris(run, g), "key_prefix", run->key_prefix,
                             "mutant", scenario->mutant, "fence", scenario->fencing);

    (void)json_object_set_new(spec, "ttl_ms", json_integer(group->ttl_ms));
    (void)json_object_set_new(spec, "max_ttl_ms", json_integer(scenario->max_ttl_ms));
    (void)json_object_set_new(spec, "node_timeout_ms", json_integer(scenario->node_timeout_ms));
    (void)json_object_set_new(spec, "ignore_clock_skew", json_boolean(scenario->ignore_clock_skew));
    (void)json_object_set_new(spec, "drift_ppm", json_integer(scenario->drift_ppm));
    (void)json_object_set_new(spec, "replicas", json_integer(scenario->wait_replicas));
    (void)json_object_set_new(spec, "max_fds", json_integer(group->max_fds));
    (void)json_object_set_new(spec, "seed",
                              json_integer((json_int_t)(run->options->seed & INT64_MAX)));
    if (group->suspendable)
        (void)json_object_set_new(spec, "clock", make_clock(run, g));
    if (run->options->client != NULL) {
        json_t *argv = json_array();

        for (char *const *word = run->options->client; *word != NULL; word++)
            (void)json_array_append_new(argv, json_string(*word));
        (void)json_object_set_new(spec, "client", argv);
    }
    return spec;
}

static void add_contender_settings(const struct scenario *scenario, json_t *spec)
{
    json_t *keys = json_array();

    for (unsigned key = 1; key <= scenario->keys; key++)
        (void)json_array_append_new(keys, json_sprintf("job-%u", key));
    (void)json_object_set_new(spec, "keys", keys);
    if (scenario->hold_ms > 0)
        (void)json_object_set_new(
            spec, "hold_ms",
            json_pack("[I, I]", (json_int_t)scenario->hold_ms / 2, (json_int_t)scenario->hold_ms));
}

static void start_process(struct run *run, const char *name, const char *role, unsigned group)
{
    struct process *process = &run->processes[run->process_count];
    json_t *spec;

    if (!run_is_active(run))
        return;
    *process = (struct process){
        .group = group, .prober = strcmp(role, "prober") == 0, .locks = json_object()};
    (void)snprintf(process->name, sizeof process->name, "%s", name);
    pthread_mutex_lock(&run->mutex);
    run->process_count++;
    pthread_mutex_unlock(&run->mutex);

    spec = make_spec(run, role, group);
    (void)json_object_set_new(spec, "worker", json_string(name));
    (void)json_object_set_new(spec, "number", json_integer(run->process_count));
    if (strcmp(role, "contender") == 0)
        add_contender_settings(run->scenario, spec);
    if (process->prober)
        (void)json_object_set_new(spec, "interval_ms", json_integer(run->probe_interval_ms));
    process->worker = worker_start(run->workers, spec);
    if (process->worker == NULL)
        run_fail(run, "cannot start %s: %s", name, worker_error(run->workers));
}

/* Start `count` processes, spread over the workload's groups. */
static void start_role(struct run *run, const char *label, const char *role, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        char name[SCENARIO_MAX_NAME];

        /* The name of a scripted client cannot contain '#'. */
        (void)snprintf(name, sizeof name, "%s#%u", label, i + 1);
        start_process(run, name, role, i % run->scenario->workload_groups);
    }
}

void processes_start(struct run *run)
{
    const struct scenario *scenario = run->scenario;

    for (unsigned g = scenario->workload_groups; g < scenario->group_count; g++)
        start_process(run, scenario->groups[g].name, "scripted", g);
    start_role(run, "renewer", "renewer", scenario->renewers);
    start_role(run, "worker", "contender", scenario->workers);
    start_role(run, "probe", "prober", scenario->probes);
}

void process_stop(struct run *run, struct process *process)
{
    int timeout_ms = STOP_TIMEOUT_MS + 2 * (int)run->scenario->node_timeout_ms;

    if (process->worker != NULL &&
        worker_stop(process->worker, run_is_active(run) ? timeout_ms : 0) != 0)
        run_fail(run, "%s did not exit cleanly", process->name);
    process->worker = NULL;
}

void processes_stop(struct run *run)
{
    for (unsigned i = 0; i < run->process_count; i++)
        if (run->processes[i].worker != NULL)
            worker_request_stop(run->processes[i].worker);
    for (unsigned i = 0; i < run->process_count; i++) {
        process_stop(run, &run->processes[i]);
        json_decref(run->processes[i].locks);
    }
    if (run->workers != NULL)
        workers_free(run->workers);
    for (unsigned g = 0; g < run->scenario->group_count; g++)
        clock_plan_close(run->clocks[g]);
}

static void track_result(struct run *run, struct process *process, const json_t *record)
{
    const char *key = doc_get_text(record, "key");
    const char *previous = doc_get_text(run->last_owners, key);

    if (strcmp(doc_get_text(record, "rc"), "ok") != 0) {
        process->last_failure_ns = process->last_call_ns;
        return;
    }
    process->last_success_ns = process->last_call_ns;
    if (process->prober)
        return;
    run->options->progress->acquired++;
    if (process->last_call_ns >= run->phase_begin_ns && strcmp(previous, process->name) != 0)
        run->handovers++;
    (void)json_object_set_new(run->last_owners, key, json_string(process->name));
}

void processes_track(void *context, const json_t *record)
{
    struct run *run = context;
    const char *name = doc_get_text(record, "worker");

    if (strcmp(doc_get_text(record, "type"), "error") == 0)
        run->failed = true;
    if (strcmp(doc_get_text(record, "op"), "acquire") != 0)
        return;
    pthread_mutex_lock(&run->mutex);
    for (unsigned i = 0; i < run->process_count; i++) {
        struct process *process = &run->processes[i];

        if (strcmp(process->name, name) != 0)
            continue;
        if (strcmp(doc_get_text(record, "type"), "invoke") == 0)
            process->last_call_ns = json_integer_value(json_object_get(record, "t"));
        else
            track_result(run, process, record);
    }
    pthread_mutex_unlock(&run->mutex);
}

bool processes_acquired(struct run *run, uint32_t groups, int64_t since_ns)
{
    bool acquired = false;

    pthread_mutex_lock(&run->mutex);
    for (unsigned i = 0; i < run->process_count; i++) {
        const struct process *process = &run->processes[i];

        if ((groups >> process->group & 1) != 0 && process->last_success_ns >= since_ns)
            acquired = true;
    }
    pthread_mutex_unlock(&run->mutex);
    return acquired;
}

bool processes_probed(struct run *run, uint32_t groups, int64_t since_ns, bool successfully)
{
    bool probed = true;

    pthread_mutex_lock(&run->mutex);
    for (unsigned i = 0; i < run->process_count; i++) {
        const struct process *process = &run->processes[i];

        if (!process->prober || process->worker == NULL || (groups >> process->group & 1) == 0)
            continue;
        if (process->last_success_ns < since_ns &&
            (successfully || process->last_failure_ns < since_ns))
            probed = false;
    }
    pthread_mutex_unlock(&run->mutex);
    return probed;
}

unsigned processes_handovers(struct run *run)
{
    unsigned handovers;

    pthread_mutex_lock(&run->mutex);
    handovers = run->handovers;
    pthread_mutex_unlock(&run->mutex);
    return handovers;
}
