/* Finds scenarios by name: the built-in ones and the user's files. */
#ifndef CHAOS_SCENARIO_CATALOG_H
#define CHAOS_SCENARIO_CATALOG_H

#include "chaos/scenario/scenario.h"

/* The build embeds every file scenarios/<category>/<name>.json. */
struct builtin_scenario {
    const char *category, *name, *text;
};

extern const struct builtin_scenario builtin_scenarios[];
extern const size_t builtin_scenario_count;

struct catalog_entry {
    const char *source;   /* The file path, or the name of a built-in scenario. */
    const char *category; /* NULL for a file. */
    struct scenario *scenario;
};

/* A selection of scenarios. A zeroed struct is empty. */
struct catalog {
    struct catalog_entry *entries;
    size_t count;
};

/* Add the scenarios that `selector` matches, unless they are already present. It is a file, "all",
 * or a built-in name, category or tag, and must outlive the catalog. Returns false after printing
 * an error. */
bool catalog_add(struct catalog *catalog, const char *selector,
                 const struct scenario_overrides *overrides);

/* Add an entry and take ownership of its scenario. */
void catalog_add_entry(struct catalog *catalog, struct catalog_entry entry);

void catalog_free(struct catalog *catalog);

/* Print the list of built-in scenarios, or the text of one. Return false after printing an error.
 */
bool catalog_list(bool json);
bool catalog_show(const char *name);

#endif
