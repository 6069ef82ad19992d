#include "chaos/scenario/catalog.h"

#include <err.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    MAX_FILE_SIZE = 256 * 1024
};

static bool report_unknown(const char *name)
{
    warnx("unknown scenario '%s'; see `redlock-chaos list`, or give the path of a .json file",
          name);
    return false;
}

void catalog_add_entry(struct catalog *catalog, struct catalog_entry entry)
{
    struct catalog_entry *entries;

    for (size_t i = 0; i < catalog->count; i++) {
        if (strcmp(catalog->entries[i].source, entry.source) == 0) {
            scenario_free(entry.scenario);
            return;
        }
    }
    entries = realloc(catalog->entries, (catalog->count + 1) * sizeof entry);
    if (entries == NULL)
        abort();
    entries[catalog->count++] = entry;
    catalog->entries = entries;
}

static bool add_file(struct catalog *catalog, const char *path,
                     const struct scenario_overrides *overrides)
{
    static char text[MAX_FILE_SIZE];
    char name[128], error[SCENARIO_ERROR_SIZE];
    const char *slash = strrchr(path, '/');
    const char *base = slash != NULL ? slash + 1 : path;
    FILE *file = fopen(path, "re");
    size_t size = file != NULL ? fread(text, 1, sizeof text, file) : 0;
    struct scenario *scenario = NULL;

    (void)snprintf(name, sizeof name, "%.*s", (int)strcspn(base, "."), base);
    if (file == NULL || ferror(file))
        warn("%s", path);
    else if (size == sizeof text)
        warnx("%s: a scenario must be smaller than %zu bytes", path, sizeof text);
    else if ((scenario = scenario_parse(name, text, size, overrides, error)) == NULL)
        warnx("%s: %s", path, error);
    if (file != NULL)
        (void)fclose(file);
    if (scenario == NULL)
        return false;
    catalog_add_entry(catalog, (struct catalog_entry){.source = path, .scenario = scenario});
    return true;
}

/* The metrics and the availability that a built-in scenario expects are promises of libredlock, not
 * of Redlock. The scenario still checks safety, recovery and that locks need a majority. */
static void keep_only_redlock_expectations(struct scenario *scenario)
{
    scenario->expect.metrics = NULL;
    for (size_t i = 0; i < scenario->step_count; i++) {
        struct expect *expect = &scenario->steps[i].expect;

        expect->metrics = NULL;
        expect->availability = 0;
        expect->active_groups = 0;
    }
}

static struct scenario *parse_builtin(const struct builtin_scenario *builtin,
                                      const struct scenario_overrides *overrides)
{
    char error[SCENARIO_ERROR_SIZE];
    struct scenario *scenario =
        scenario_parse(builtin->name, builtin->text, strlen(builtin->text), overrides, error);

    if (scenario == NULL)
        warnx("%s: %s", builtin->name, error);
    else if (overrides != NULL && overrides->external_client)
        keep_only_redlock_expectations(scenario);
    return scenario;
}

static bool builtin_matches(const struct builtin_scenario *builtin, const char *selector)
{
    struct scenario *scenario;
    bool matches;

    if (strcmp(selector, builtin->name) == 0 || strcmp(selector, builtin->category) == 0)
        return true;
    if (strcmp(selector, "all") == 0)
        return strcmp(builtin->category, "long") != 0;
    scenario = parse_builtin(builtin, NULL);
    matches = scenario != NULL && scenario_has_tag(scenario, selector);
    scenario_free(scenario);
    return matches;
}

bool catalog_add(struct catalog *catalog, const char *selector,
                 const struct scenario_overrides *overrides)
{
    bool found = false;

    if (strpbrk(selector, "./") != NULL)
        return add_file(catalog, selector, overrides);
    for (size_t i = 0; i < builtin_scenario_count; i++) {
        const struct builtin_scenario *builtin = &builtin_scenarios[i];
        struct scenario *scenario;

        if (!builtin_matches(builtin, selector))
            continue;
        scenario = parse_builtin(builtin, overrides);
        if (scenario == NULL)
            return false;
        catalog_add_entry(catalog,
                          (struct catalog_entry){builtin->name, builtin->category, scenario});
        found = true;
    }
    return found || report_unknown(selector);
}

void catalog_free(struct catalog *catalog)
{
    for (size_t i = 0; i < catalog->count; i++)
        scenario_free(catalog->entries[i].scenario);
    free(catalog->entries);
}

static void print_json(const struct catalog *catalog)
{
    json_t *list = json_array();

    for (size_t i = 0; i < catalog->count; i++) {
        const struct scenario *scenario = catalog->entries[i].scenario;

        (void)json_array_append_new(
            list,
            json_pack("{s:s, s:s, s:s, s:o}", "name", scenario->name, "category",
                      catalog->entries[i].category, "description", scenario->description, "tags",
                      scenario->tags != NULL ? json_incref(scenario->tags) : json_array()));
    }
    (void)json_dumpf(list, stdout, JSON_INDENT(2));
    (void)putchar('\n');
    json_decref(list);
}

static void print_table(const struct catalog *catalog)
{
    (void)puts("Run a scenario, a category, \"smoke\" (marked *) or \"all\" (every category but "
               "\"long\").\n"
               "The \"controls\" break the lock on purpose, and pass if the harness detects it.");
    for (size_t i = 0; i < catalog->count; i++) {
        const struct catalog_entry *entry = &catalog->entries[i];

        if (i == 0 || strcmp(entry->category, entry[-1].category) != 0)
            (void)printf("\n%s\n", entry->category);
        (void)printf("%c %-29s %s\n", scenario_has_tag(entry->scenario, "smoke") ? '*' : ' ',
                     entry->source, entry->scenario->description);
    }
}

bool catalog_list(bool json)
{
    struct catalog catalog = {0};
    bool loaded = catalog_add(&catalog, "all", NULL) && catalog_add(&catalog, "long", NULL);

    if (loaded && json)
        print_json(&catalog);
    else if (loaded)
        print_table(&catalog);
    catalog_free(&catalog);
    return loaded;
}

bool catalog_show(const char *name)
{
    for (size_t i = 0; i < builtin_scenario_count; i++) {
        if (strcmp(builtin_scenarios[i].name, name) == 0) {
            (void)fputs(builtin_scenarios[i].text, stdout);
            return true;
        }
    }
    return report_unknown(name);
}
