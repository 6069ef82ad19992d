/* The run and check commands. Both print their own errors and return the exit status. */
#ifndef CHAOS_SUITE_H
#define CHAOS_SUITE_H

#include "chaos/args.h"
#include "chaos/scenario/catalog.h"

/* Work that follows the scenarios, and can amend the report before it is written to `directory`. */
struct suite_epilogue {
    void (*run)(void *context, json_t *report, const char *directory);
    void *context;
    int64_t estimate_ms;
};

/* The directory for a command's report. */
struct output {
    const char *path;
    char default_path[64];
    bool created;
};

/* Create the directory and handle signals. Returns 0, or the exit status after printing an error.
 */
int suite_begin(const struct args *args, struct output *output);

/* Remove the directory if it is new and still empty. Returns `status`, or that of a signal. */
int suite_end(const struct output *output, int status);

/* Run the selected scenarios and write a report. After a signal, report the finished runs. */
int suite_run(const struct args *args);

/* Run the scenarios of a catalog in the same way. `epilogue` may be NULL. If it is given, runs that
 * pass are not listed as they finish. */
int suite_run_catalog(const struct args *args, const struct catalog *catalog,
                      const struct suite_epilogue *epilogue);

/* Analyze existing histories and print the results. */
int suite_check(const struct args *args);

#endif
