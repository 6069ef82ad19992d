#include "chaos/workload/spec.h"

#include <string.h>

static const struct {
    const char *name;
    int64_t interval_ms;
} roles[] = {
    [WORKER_CONTENDER] = {"contender", 25},
    [WORKER_RENEWER] = {"renewer", 50},
    [WORKER_PROBER] = {"prober", 100},
    [WORKER_SCRIPTED] = {"scripted", 50},
};

const char *spec_role_name(enum worker_role role)
{
    return roles[role].name;
}

int64_t spec_get_integer(const json_t *object, const char *field, int64_t fallback)
{
    const json_t *value = json_object_get(object, field);

    return json_is_integer(value) ? json_integer_value(value) : fallback;
}

static const char *get_string(const json_t *object, const char *field, const char *fallback)
{
    const json_t *value = json_object_get(object, field);

    return json_is_string(value) ? json_string_value(value) : fallback;
}

static bool parse_list(const json_t *object, const char *field, struct spec_list *list)
{
    const json_t *array = json_object_get(object, field);

    list->count = json_array_size(array);
    if (list->count > SPEC_MAX_LIST)
        return false;
    for (size_t i = 0; i < list->count; i++) {
        list->items[i] = json_string_value(json_array_get(array, i));
        if (list->items[i] == NULL)
            return false;
    }
    return true;
}

static bool parse_role(const char *name, enum worker_role *role)
{
    for (size_t i = 0; i < sizeof roles / sizeof roles[0]; i++) {
        if (strcmp(name, roles[i].name) == 0) {
            *role = (enum worker_role)i;
            return true;
        }
    }
    return false;
}

/* Give each role its own keys, so that a long hold delays neither contenders nor probes. */
static json_t *create_default_keys(const struct worker_spec *spec)
{
    if (spec->role == WORKER_PROBER)
        return json_pack("[s+]", "probe-", spec->worker);
    if (spec->role == WORKER_RENEWER)
        return json_pack("[s]", "long-job");
    return json_pack("[s, s, s]", "job-1", "job-2", "job-3");
}

static void parse_timing(const json_t *json, struct worker_spec *spec)
{
    const json_t *hold = json_object_get(json, "hold_ms");
    bool is_renewer = spec->role == WORKER_RENEWER;

    spec->ttl_ms = spec_get_integer(json, "ttl_ms", 2000);
    spec->max_ttl_ms = spec_get_integer(json, "max_ttl_ms", spec->ttl_ms);
    spec->node_timeout_ms = spec_get_integer(json, "node_timeout_ms", 100);
    spec->interval_ms = spec_get_integer(json, "interval_ms", roles[spec->role].interval_ms);
    spec->wait_ms = spec->role == WORKER_CONTENDER ? spec_get_integer(json, "wait_ms", 1000) : 0;
    spec->hold_ms[0] = is_renewer ? spec->ttl_ms : 1;
    spec->hold_ms[1] = is_renewer ? 3 * spec->ttl_ms : 8;
    for (size_t i = 0; hold != NULL && i < 2; i++)
        spec->hold_ms[i] = json_integer_value(json_array_get(hold, i));
}

const char *spec_parse(json_t *json, struct worker_spec *spec)
{
    *spec = (struct worker_spec){
        .worker = get_string(json, "worker", NULL),
        .number = (uint32_t)spec_get_integer(json, "number", 0),
        .key_prefix = get_string(json, "key_prefix", ""),
        .seed = (uint64_t)spec_get_integer(json, "seed", 0),
        .fence = !json_is_false(json_object_get(json, "fence")),
        .ignore_clock_skew = json_is_true(json_object_get(json, "ignore_clock_skew")),
        .mutant = get_string(json, "mutant", NULL),
        .drift_ppm = spec_get_integer(json, "drift_ppm", 10000),
        .replicas = spec_get_integer(json, "replicas", 0),
        .group = get_string(json, "group", ""),
        .max_fds = spec_get_integer(json, "max_fds", 0),
    };
    if (spec->worker == NULL || spec->number == 0)
        return "a worker needs a name and a positive number";
    if (!parse_role(get_string(json, "role", ""), &spec->role))
        return "role must be contender, renewer, prober or scripted";
    if (json_object_get(json, "keys") == NULL)
        (void)json_object_set_new(json, "keys", create_default_keys(spec));
    if (!parse_list(json, "keys", &spec->keys) || spec->keys.count == 0)
        return "keys must be a list of 1 to 64 strings";
    if (!parse_list(json, "nodes", &spec->nodes) || spec->nodes.count == 0)
        return "nodes must be a list of at least one URI";
    if (!parse_list(json, "client", &spec->client))
        return "the client's command line must have at most 64 words";
    parse_timing(json, spec);
    if (spec->hold_ms[0] < 0 || spec->hold_ms[0] > spec->hold_ms[1])
        return "hold_ms must be [min, max], with 0 <= min <= max";
    if (spec->interval_ms <= 0)
        return "interval_ms must be positive";
    return NULL;
}
