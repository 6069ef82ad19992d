/* Presents the "grade" object of a report, which docs/grading.md describes. */
#ifndef CHAOS_REPORT_GRADE_H
#define CHAOS_REPORT_GRADE_H

#include <jansson.h>
#include <stdbool.h>
#include <stdio.h>

/* Return how many rules of a group have the verdict. The group may be NULL. */
size_t grade_count(const json_t *group, const char *verdict);

/* Add a "summary" to each group. */
void grade_summarize(json_t *grade);

/* Print the names of the client and the server. */
void grade_print_subject(const json_t *grade, FILE *stream);

/* Print one line for the last rule of a group, after the group's title if it is also the first. */
void grade_print_latest(const json_t *group, FILE *stream);

/* Print the findings with their evidence, and the summaries. */
void grade_print(const json_t *report, FILE *stream);

/* Write JUnit XML. Returns false and sets errno on failure. */
bool grade_write_junit(const json_t *report, FILE *stream);

#endif
