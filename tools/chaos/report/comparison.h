/* Prints the "comparison" object of a report as plain text. */
#ifndef CHAOS_REPORT_COMPARISON_H
#define CHAOS_REPORT_COMPARISON_H

#include <jansson.h>
#include <stdio.h>

void comparison_print(const json_t *comparison, FILE *stream);

#endif
