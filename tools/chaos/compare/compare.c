#include "chaos/compare/compare.h"

#include <err.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>

#include "chaos/compare/latency.h"
#include "chaos/compare/matrix.h"
#include "chaos/compare/plan.h"
#include "chaos/report/document.h"
#include "chaos/suite.h"
#include "common/subprocess.h"

enum {
    MIN_TTL_MS = 10000,   /* Also the default. A failover must finish while the lock is valid. */
    DOCKER_TTL_MS = 20000 /* The default for containers, which take seconds to restart. */
};

struct comparison {
    const struct args *args;
    json_t *plan;
    json_t *faults, *deployments; /* Owned by the plan. */
    struct catalog cells;
};

static int64_t get_ttl_ms(const struct args *args)
{
    if (args->overrides.ttl_ms != 0)
        return args->overrides.ttl_ms;
    return args->runtime == DB_DOCKER ? DOCKER_TTL_MS : MIN_TTL_MS;
}

static bool add_cell(struct comparison *comparison, const json_t *fault, const json_t *deployment)
{
    const struct scenario_overrides *overrides = &comparison->args->overrides;
    int64_t ttl_ms = get_ttl_ms(comparison->args);
    json_t *document = plan_build_scenario(comparison->plan, fault, deployment, ttl_ms);
    char *text = json_dumps(document, 0);
    char error[SCENARIO_ERROR_SIZE] = "out of memory";
    struct scenario *cell =
        text != NULL ? scenario_parse("", text, strlen(text), overrides, error) : NULL;

    if (cell != NULL)
        catalog_add_entry(&comparison->cells,
                          (struct catalog_entry){.source = cell->name, .scenario = cell});
    else
        warnx("%s: %s", doc_get_text(document, "name"), error);
    free(text);
    json_decref(document);
    return cell != NULL;
}

static bool add_cells(struct comparison *comparison)
{
    for (size_t row = 0; row < json_array_size(comparison->faults); row++) {
        const json_t *fault = json_array_get(comparison->faults, row);

        for (size_t column = 0; column < json_array_size(comparison->deployments); column++) {
            const json_t *deployment = json_array_get(comparison->deployments, column);

            if (!add_cell(comparison, fault, deployment))
                return false;
        }
    }
    return true;
}

static void print_names(const char *heading, const json_t *array)
{
    (void)fputs(heading, stderr);
    for (size_t i = 0; i < json_array_size(array); i++)
        (void)fprintf(stderr, " %s", doc_get_text(json_array_get(array, i), "name"));
    (void)fputc('\n', stderr);
}

/* Save a cell as a scenario file, and make the replay command of its run use that file. */
static void save_cell(const struct args *args, const struct scenario *cell, json_t *run,
                      const char *directory)
{
    json_t *path = doc_format("%s/%s.json", directory, cell->name);
    const char *runtime = doc_get_text(json_object_get(run, "settings"), "runtime");
    char *replay = args_replay_command(args, json_string_value(path), runtime);

    if (json_dump_file(cell->document, json_string_value(path), JSON_INDENT(2)) != 0)
        warn("cannot write %s", json_string_value(path));
    doc_set(run, "replay", doc_format("%s", replay));
    free(replay);
    json_decref(path);
}

/* Complete the report. The latency is measured last, when no cell competes for the CPUs. */
static void complete_report(void *context, json_t *report, const char *directory)
{
    const struct comparison *comparison = context;
    const json_t *runs = json_object_get(report, "runs");
    size_t next = 0;

    /* The runs are in the order of the cells, but some are missing after an interruption. */
    for (size_t i = 0; i < comparison->cells.count; i++) {
        const struct scenario *cell = comparison->cells.entries[i].scenario;

        if (strcmp(doc_get_text(json_array_get(runs, next), "scenario"), cell->name) == 0)
            save_cell(comparison->args, cell, json_array_get(runs, next++), directory);
    }
    if (!comparison->args->quiet)
        (void)fputs("Measuring the latency on simulated networks\n", stderr);
    if (!subprocess_interrupted())
        latency_measure(json_object_get(comparison->plan, "networks"), comparison->args->server);
    matrix_add(report, comparison->plan);
}

static void replace_networks(json_t *plan, const double *rtt_ms)
{
    json_t *network = doc_append(doc_set(plan, "networks", json_array()), json_object());
    json_t *times = doc_set(network, "rtt_ms", json_array());

    doc_set(network, "title", json_string("Your network"));
    for (size_t i = 0; i < COMPARE_NODES; i++)
        doc_append(times, doc_round(rtt_ms[i]));
}

int compare_run(const struct args *args)
{
    if (get_ttl_ms(args) < MIN_TTL_MS) {
        warnx("a lock could expire before the fault is complete; use --ttl %ds or more",
              MIN_TTL_MS / 1000);
        return EX_USAGE;
    }

    if (args->overrides.max_ttl_ms != 0 && args->overrides.max_ttl_ms < get_ttl_ms(args)) {
        warnx("--max-ttl is below the TTL of %lldms; raise it", (long long)get_ttl_ms(args));
        return EX_USAGE;
    }

    json_t *plan = plan_load(args->operands, args->operand_count, args->overrides.quick);
    if (plan == NULL)
        return EX_USAGE;
    if (args->has_rtt)
        replace_networks(plan, args->rtt_ms);

    struct comparison comparison = {
        .args = args,
        .plan = plan,
        .faults = json_object_get(plan, "faults"),
        .deployments = json_object_get(plan, "deployments"),
    };
    struct suite_epilogue epilogue = {
        .run = complete_report,
        .context = &comparison,
        .estimate_ms = LATENCY_ESTIMATE_MS,
    };
    if (!args->quiet) {
        print_names("Faults:", comparison.faults);
        print_names("Deployments:", comparison.deployments);
    }

    int status = add_cells(&comparison) ? suite_run_catalog(args, &comparison.cells, &epilogue)
                                        : EX_SOFTWARE;
    catalog_free(&comparison.cells);
    json_decref(plan);
    return status;
}
