#include "chaos/compare/plan.h"

#include <limits.h>
#include <string.h>

#include "chaos/report/document.h"
#include "testkit/paths.h"

json_t *plan_find(const json_t *array, const char *name)
{
    for (size_t i = 0; i < json_array_size(array); i++)
        if (strcmp(doc_get_text(json_array_get(array, i), "name"), name) == 0)
            return json_array_get(array, i);
    return NULL;
}

/* ---- Selection ---- */

static void print_choices(const char *heading, const json_t *array)
{
    (void)fprintf(stderr, "%s:\n", heading);
    for (size_t i = 0; i < json_array_size(array); i++) {
        const json_t *item = json_array_get(array, i);
        const char *group = doc_get_text(item, "group");

        (void)fprintf(stderr, "  %-15s %s%s%s\n", doc_get_text(item, "name"), group,
                      group[0] != '\0' ? ", " : "", doc_get_text(item, "title"));
    }
}

/* Remove the elements that lack `flag`. If all lack it, keep them and return false. */
static bool keep_flagged(json_t *array, const char *flag)
{
    bool found = false;

    for (size_t i = 0; i < json_array_size(array); i++)
        found = found || doc_get_flag(json_array_get(array, i), flag);
    for (size_t i = json_array_size(array); found && i > 0; i--)
        if (!doc_get_flag(json_array_get(array, i - 1), flag))
            (void)json_array_remove(array, i - 1);
    return found;
}

static bool apply_selection(json_t *plan, char *const *names, int name_count, bool quick)
{
    json_t *faults = json_object_get(plan, "faults");
    json_t *deployments = json_object_get(plan, "deployments");

    for (int i = 0; i < name_count; i++) {
        json_t *item = plan_find(faults, names[i]);

        if (item == NULL)
            item = plan_find(deployments, names[i]);
        if (item == NULL) {
            (void)fprintf(stderr, "redlock-chaos: unknown fault or deployment '%s'\n",
                          strchr(names[i], '@') == NULL ? names[i] : "[redacted]");
            print_choices("Faults", faults);
            print_choices("Deployments", deployments);
            return false;
        }
        doc_set(item, "selected", json_true());
    }
    if (!keep_flagged(deployments, "selected") && quick)
        keep_flagged(deployments, "headline");
    if (!keep_flagged(faults, "selected") && quick)
        keep_flagged(faults, "headline");
    return true;
}

json_t *plan_load(char *const *names, int name_count, bool quick)
{
    char path[PATH_MAX];
    json_error_t error;

    (void)paths_data("comparison.json", path, sizeof path);
    json_t *plan = json_load_file(path, JSON_REJECT_DUPLICATES, &error);
    if (plan == NULL) {
        (void)fprintf(stderr, "redlock-chaos: %s: %s; reinstall libredlock\n", path, error.text);
        return NULL;
    }
    if (!apply_selection(plan, names, name_count, quick)) {
        json_decref(plan);
        return NULL;
    }
    return plan;
}

/* ---- Scenarios ---- */

/* Append copies of `steps` to `expanded`, replacing the name of a part with its steps. */
static void expand_steps(json_t *expanded, const json_t *steps, const json_t *parts)
{
    for (size_t i = 0; i < json_array_size(steps); i++) {
        const json_t *step = json_array_get(steps, i);
        const json_t *part =
            json_is_string(step) ? json_object_get(parts, json_string_value(step)) : NULL;

        if (part != NULL)
            expand_steps(expanded, part, parts);
        else
            doc_append(expanded, json_deep_copy(step));
    }
}

/* Remove the numbers of servers that the topology does not have. */
static void remove_absent_servers(json_t *steps, const json_t *topology)
{
    json_int_t servers = json_integer_value(json_object_get(topology, "nodes")) +
                         json_integer_value(json_object_get(topology, "replicas"));

    for (size_t i = 0; i < json_array_size(steps); i++) {
        json_t *nodes = json_object_get(json_array_get(steps, i), "nodes");

        for (size_t k = json_array_size(nodes); k > 0; k--)
            if (json_integer_value(json_array_get(nodes, k - 1)) > servers)
                (void)json_array_remove(nodes, k - 1);
    }
}

/* Copy the fields of the object `overrides`, which may be NULL, to `object`. */
static void override_fields(json_t *object, json_t *overrides)
{
    const char *key;
    json_t *value;

    json_object_foreach(overrides, key, value)
    {
        doc_set(object, key, json_incref(value));
    }
}

json_t *plan_build_name(const json_t *fault, const json_t *deployment)
{
    return doc_format("%s-on-%s", doc_get_text(fault, "name"), doc_get_text(deployment, "name"));
}

json_t *plan_build_scenario(const json_t *plan, const json_t *fault, const json_t *deployment,
                            int64_t ttl_ms)
{
    const json_t *template = json_object_get(plan, "scenario");
    json_t *scenario = json_deep_copy(template);
    json_t *topology = json_object_get(deployment, "topology");
    json_t *lock = json_object_get(scenario, "lock");

    doc_set(scenario, "name", plan_build_name(fault, deployment));
    doc_set(scenario, "description", json_incref(json_object_get(fault, "description")));
    doc_set(scenario, "topology", json_incref(topology));
    doc_set(lock, "ttl", doc_format("%lldms", (long long)ttl_ms));
    override_fields(lock, json_object_get(deployment, "lock"));
    override_fields(json_object_get(scenario, "clients"), json_object_get(fault, "clients"));
    override_fields(json_object_get(scenario, "expect"), json_object_get(fault, "expect"));

    json_t *steps = doc_set(scenario, "steps", json_array());
    json_t *parts = json_copy(json_object_get(plan, "parts"));
    override_fields(parts, json_object_get(deployment, "parts"));
    override_fields(parts, json_object_get(fault, "parts"));
    expand_steps(steps, json_object_get(template, "steps"), parts);
    remove_absent_servers(steps, topology);
    json_decref(parts);
    return scenario;
}
