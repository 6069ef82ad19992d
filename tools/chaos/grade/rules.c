#include "chaos/grade/rules.h"

#include <ctype.h>
#include <err.h>
#include <limits.h>
#include <string.h>

#include "chaos/grade/steps.h"
#include "chaos/report/document.h"
#include "chaos/scenario/section.h"
#include "common/duration.h"
#include "testkit/paths.h"

#define NEEDS "quorum extend validity renewal"

static void validate_duration(const struct section *section, const char *field)
{
    const char *text = section_string(section, field, "0");
    char problem[DURATION_PROBLEM_LEN];
    int64_t ms;

    if (duration_parse(text, &ms, problem) != 0)
        section_fail(section, field, "\"%.64s\": %s", text, problem);
}

/* hiredis takes the text as a format, and waits forever for the reply to an empty command. */
static void validate_command(const struct section *step, const char *field)
{
    const char *text = section_string(step, field, NULL);

    if (text != NULL && (!isalpha((unsigned char)text[0]) || strchr(text, '%') != NULL))
        section_fail(step, field, "\"%.64s\": expected a Redis command without %%", text);
}

static void validate_nodes(const struct section *step)
{
    const json_t *list = section_get(step, "nodes");

    if (json_array_size(list) == 0)
        (void)section_choice(step, "nodes", NODE_SELECTORS);
    for (size_t i = 0; i < json_array_size(list); i++) {
        json_int_t node = json_integer_value(json_array_get(list, i));

        if (node < 1 || node > TRIAL_NODES)
            section_fail(step, "nodes", "expected node numbers from 1 to %d", TRIAL_NODES);
    }
}

static void validate_step(const struct section *step)
{
    static const char *const durations[] = {"ttl", "wait", "within", "by", "margin"};
    char names[STEP_NAMES_SIZE];

    section_allow(step,
                  "do nodes result else between renew command undo ttl wait within by margin");
    section_require(step, "do");
    (void)section_choice(step, "do", steps_list_names(names, true));
    (void)section_choice(step, "between", steps_list_names(names, false));
    (void)section_choice(step, "result", "ok fail any");
    (void)section_bool(step, "renew", false);
    (void)section_string(step, "else", NULL);
    if (strcmp(section_string(step, "do", ""), "command") == 0 ||
        strcmp(section_string(step, "between", ""), "command") == 0)
        section_require(step, "command");
    validate_command(step, "command");
    validate_command(step, "undo");
    validate_nodes(step);
    for (size_t i = 0; i < sizeof durations / sizeof *durations; i++)
        validate_duration(step, durations[i]);
}

static void validate_rule(const struct section *rule)
{
    const char *needs = section_string(rule, "needs", "");
    size_t count = json_array_size(section_get(rule, "steps"));
    char word[32];

    section_allow(rule, "name rule fix needs ttl node_timeout steps");
    section_require(rule, "name");
    for (int length; sscanf(needs, "%31s%n", word, &length) == 1; needs += length)
        if (find_word(NEEDS, word) < 0)
            section_fail(rule, "needs", "unknown value \"%s\"; expected any of: " NEEDS, word);
    validate_duration(rule, "ttl");
    validate_duration(rule, "node_timeout");
    if (count == 0)
        section_fail(rule, "steps", "expected an array with at least one step");
    for (size_t i = 0; i < count; i++) {
        struct section step = section_element(rule, "steps", i);

        validate_step(&step);
    }
}

/* Return false after printing the first mistake. */
static bool validate_groups(const json_t *groups, const char *path)
{
    char error[SCENARIO_ERROR_SIZE] = "";
    json_t *group, *rule;
    size_t g, r;

    if (strcmp(doc_get_text(json_array_get(groups, 0), "name"), "required") != 0) {
        warnx("%s: expected an array of groups, the first with the name \"required\"", path);
        return false;
    }
    json_array_foreach(groups, g, group)
    {
        if (json_array_size(json_object_get(group, "rules")) == 0) {
            warnx("%s: group \"%s\": expected an array \"rules\"", path,
                  doc_get_text(group, "name"));
            return false;
        }
        json_array_foreach(json_object_get(group, "rules"), r, rule)
        {
            validate_rule(&(struct section){.object = rule, .error = error});
            if (error[0] != '\0') {
                warnx("%s: rule \"%s\": %s", path, doc_get_text(rule, "name"), error);
                return false;
            }
        }
    }
    return true;
}

json_t *rules_load(void)
{
    char path[PATH_MAX];
    json_error_t error;
    json_t *groups;

    if (!paths_data("rules.json", path, sizeof path)) {
        warnx("cannot read %s; reinstall libredlock", path);
        return NULL;
    }
    groups = json_load_file(path, JSON_REJECT_DUPLICATES, &error);
    if (groups == NULL)
        warnx("%s: line %d, column %d: %s", path, error.line, error.column, error.text);
    else if (validate_groups(groups, path))
        return groups;
    json_decref(groups);
    return NULL;
}
