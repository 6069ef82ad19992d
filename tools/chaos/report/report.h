/*
 * The results of a command, as the JSON document that docs/harness.md describes. The
 * terminal summary and the HTML page are both rendered from that document.
 *
 * These functions abort if memory runs out.
 */
#ifndef CHAOS_REPORT_REPORT_H
#define CHAOS_REPORT_REPORT_H

#include <jansson.h>
#include <stdbool.h>
#include <stdio.h>

struct analysis;

/* Create a report without runs for the given command line. The caller owns the result. */
json_t *report_new(int argc, char **argv);

/* Append a copy of the results of one run, and return the new object, which the report owns.
 * `history` is relative to the report. `replay` is the command that repeats the run, or NULL. */
json_t *report_add_run(json_t *report, const struct analysis *analysis, const char *history,
                       const char *replay);

/* Record a scenario that cannot run with the given options. */
void report_add_skipped(json_t *report, const char *scenario, const char *reason);

/* Record a scenario that has no result because of a signal or an error. The report cannot pass. */
void report_add_unfinished(json_t *report, const char *scenario);

/* Print the verdict of one run on one line. */
void report_print_run(const json_t *run, FILE *stream);

/* Print the summary of a report. */
void report_print(const json_t *report, FILE *stream);

/* A writer returns false and sets errno on failure. */
typedef bool report_writer(const json_t *report, FILE *stream);
typedef void report_printer(const json_t *report, FILE *stream);

/* Write one file. Returns false after printing an error, and leaves no partial file behind. */
bool report_save(const json_t *report, report_writer *writer, const char *directory,
                 const char *name);

/* Save report.json and report.html in `directory` unless it is NULL. Then print the summary or the
 * JSON document to stdout. Returns false if a file could not be saved. */
bool report_publish(const json_t *report, const char *directory, bool json, report_printer *print);

/* Store the worst verdict of the runs and publish the report. Returns that verdict, or -1. */
int report_finish(json_t *report, const char *directory, bool json);

#endif
