#include "chaos/grade/grade.h"

#include <err.h>
#include <string.h>
#include <sysexits.h>
#include <unistd.h>

#include "chaos/grade/rules.h"
#include "chaos/grade/steps.h"
#include "chaos/report/document.h"
#include "chaos/report/grade.h"
#include "chaos/report/report.h"
#include "chaos/run/run.h"
#include "chaos/suite.h"
#include "common/clock.h"
#include "common/subprocess.h"

enum {
    EXIT_FAIL = 1,
    EXIT_INCONCLUSIVE = 2,
    ERROR_SIZE = 1024
};

/* ---- Selection ---- */

static bool is_named(const json_t *group, const json_t *rule, const char *name)
{
    return strcmp(name, doc_get_text(group, "name")) == 0 ||
           strcmp(name, doc_get_text(rule, "name")) == 0;
}

/* Mark the rules that `name` selects, or all rules if it is NULL. Returns false if there are none.
 */
static bool select_rules(json_t *groups, const char *name)
{
    json_t *group, *rule;
    size_t g, r;
    bool found = false;

    json_array_foreach(groups, g, group)
    {
        json_array_foreach(json_object_get(group, "rules"), r, rule)
        {
            if (name == NULL || is_named(group, rule, name)) {
                doc_set(rule, "selected", json_true());
                found = true;
            }
        }
    }
    return found;
}

static void list_rules(const json_t *groups)
{
    json_t *group, *rule;
    size_t g, r;

    json_array_foreach(groups, g, group)
    {
        (void)fprintf(stderr, "%s:\n", doc_get_text(group, "name"));
        json_array_foreach(json_object_get(group, "rules"), r, rule)
        {
            (void)fprintf(stderr, "  %-25s %s\n", doc_get_text(rule, "name"),
                          doc_get_text(rule, "rule"));
        }
    }
}

/* Return the groups of rules for the caller to free, or NULL after printing an error. */
static json_t *load_rules(const struct args *args)
{
    json_t *groups = rules_load();

    if (args->operand_count == 0)
        (void)select_rules(groups, NULL);
    for (int i = 0; groups != NULL && i < args->operand_count; i++) {
        if (select_rules(groups, args->operands[i]))
            continue;
        warnx("unknown rule or group '%s'; these exist:", args->operands[i]);
        list_rules(groups);
        json_decref(groups);
        return NULL;
    }
    return groups;
}

/* Return why a rule does not apply to the client, or NULL if it does. */
static const char *find_exemption(const struct candidate *candidate, const json_t *rule)
{
    const struct client_info *info = &candidate->info;
    const char *needs = doc_get_text(rule, "needs");

    if (find_word(needs, "quorum") >= 0 && info->one_node)
        return "The client uses one node.";
    if (find_word(needs, "extend") >= 0 && info->no_extend)
        return "The client has no call that extends a lock.";
    if (find_word(needs, "validity") >= 0 && info->no_validity)
        return "The client reports no validity.";
    if (find_word(needs, "renewal") >= 0 && !info->renews && candidate->argv != NULL)
        return "The client does not renew locks by itself.";
    return NULL;
}

/* ---- Grading ---- */

static json_t *grade_rule(struct candidate *candidate, const json_t *rule)
{
    json_t *result = json_pack("{s:s, s:s}", "name", doc_get_text(rule, "name"), "rule",
                               doc_get_text(rule, "rule"));
    const char *exemption = find_exemption(candidate, rule);
    int64_t begin_ms = clock_now_ms();

    if (exemption != NULL) {
        doc_set(result, "verdict", json_string("skipped"));
        doc_set(result, "finding", json_string(exemption));
    } else if (candidate->broken) {
        doc_set(result, "verdict", json_string("inconclusive"));
        doc_set(result, "finding",
                json_string("The rule was not tested, because the adapter failed earlier."));
    } else if (candidate->stores_other_type && steps_need_rival(rule)) {
        doc_set(result, "verdict", json_string("inconclusive"));
        doc_set(result, "finding",
                json_string("The rule was not tested, because the lock's key is not a string."));
    } else if (!subprocess_interrupted()) {
        steps_run(candidate, rule, result);
    }
    if (json_object_get(result, "verdict") == NULL) {
        doc_set(result, "verdict", json_string("inconclusive"));
        doc_set(result, "finding", json_string("The run was interrupted."));
    }
    doc_set(result, "duration_ms", json_integer(clock_now_ms() - begin_ms));
    return result;
}

/* Append the results of a group's selected rules to `results`, and print each as it is known. */
static void grade_group(struct candidate *candidate, const json_t *group, json_t *results,
                        FILE *progress)
{
    json_t *entry = NULL, *rule;
    size_t i;

    json_array_foreach(json_object_get(group, "rules"), i, rule)
    {
        bool ended = candidate->broken;

        if (!doc_get_flag(rule, "selected"))
            continue;
        if (entry == NULL) {
            entry = doc_append(results, json_copy((json_t *)group));
            doc_set(entry, "rules", json_array());
        }
        doc_append(json_object_get(entry, "rules"), grade_rule(candidate, rule));
        if (progress != NULL && !ended && !subprocess_interrupted())
            grade_print_latest(entry, progress);
    }
}

/* Store the verdict and its basis, and return the exit status. The required rules come first in
 * `groups`, and only they or a broken adapter decide the verdict. */
static int conclude(json_t *report, const json_t *groups, bool broken)
{
    json_t *grade = json_object_get(report, "grade");
    const json_t *first = json_array_get(json_object_get(grade, "groups"), 0);
    const json_t *required = strcmp(doc_get_text(first, "name"), "required") == 0 ? first : NULL;
    size_t total = json_array_size(json_object_get(json_array_get(groups, 0), "rules"));
    size_t applied =
        json_array_size(json_object_get(required, "rules")) - grade_count(required, "skipped");
    int status = 0;

    doc_set(grade, "basis",
            broken ? json_string("The run ended when the adapter failed.")
                   : doc_format("%zu of the %zu required rules applied, and only they decide it.",
                                applied, total));
    if (broken || grade_count(required, "inconclusive") > 0)
        status = EXIT_INCONCLUSIVE;
    if (grade_count(required, "fail") > 0)
        status = EXIT_FAIL;
    doc_set(report, "verdict",
            json_string(status == 0           ? "pass"
                        : status == EXIT_FAIL ? "fail"
                                              : "inconclusive"));
    return status;
}

static int grade_client(const struct args *args, struct db *db, const json_t *groups,
                        const char *out)
{
    struct candidate candidate = {.db = db,
                                  .argv = args->client.we_wordv,
                                  .info = args->overrides.client,
                                  .strict = args->overrides.mode == MODE_STRICT};
    bool external = candidate.argv != NULL;
    const char *library =
        candidate.strict ? "libredlock (strict, with fencing)" : "libredlock (standard)";
    json_t *report = report_new(args->argc, args->argv);
    json_t *grade = doc_set(report, "grade", json_object()), *results;
    FILE *progress = args->quiet ? NULL : args->json ? stderr : stdout;
    int status;

    doc_set(grade, "client", doc_format("%s", external ? candidate.info.name : library));
    doc_set(grade, "version", doc_format("%s", external ? candidate.info.version : CHAOS_VERSION));
    doc_set(grade, "server", doc_format("%s", db_version(db)));
    doc_set(grade, "runtime", json_string(runtime_name(db_kind(db))));
    results = doc_set(grade, "groups", json_array());
    if (progress != NULL)
        grade_print_subject(grade, progress);
    for (size_t i = 0; i < json_array_size(groups); i++)
        grade_group(&candidate, json_array_get(groups, i), results, progress);

    status = conclude(report, groups, candidate.broken);
    grade_summarize(grade);
    if (!report_publish(report, out, args->json, grade_print) ||
        !report_save(report, grade_write_junit, out, "junit.xml"))
        status = EX_SOFTWARE;
    json_decref(report);
    return status;
}

static int grade_on_new_servers(const struct args *args, const json_t *groups, const char *out)
{
    struct db_options options = {
        .kind = args->runtime, .nodes = TRIAL_NODES, .server = args->server, .image = args->image};
    char error[ERROR_SIZE];
    struct db *db;
    int status = EX_UNAVAILABLE;

    (void)db_clean_up_dead_runs(stderr);
    db = db_new(&options, error, sizeof error);
    if (db != NULL && db_reset(db, PERSIST_NONE) == 0)
        status = grade_client(args, db, groups, out);
    else if (!subprocess_interrupted())
        warnx("%s", db != NULL ? db_error(db) : error);
    db_free(db);
    return status;
}

int grade_run(const struct args *args)
{
    json_t *groups = load_rules(args);
    struct output output;
    int status = groups != NULL ? suite_begin(args, &output) : EX_USAGE;

    if (status == 0)
        status = suite_end(&output, grade_on_new_servers(args, groups, output.path));
    json_decref(groups);
    return status;
}
