/* Parsing and formatting of durations such as 500ms, 1.5s, 1m30s, 1h and 0. */
#ifndef COMMON_DURATION_H
#define COMMON_DURATION_H

#include <stddef.h>
#include <stdint.h>

#define DURATION_PROBLEM_LEN 96
#define DURATION_TEXT_LEN 32

/* Parse a duration into `*ms`. Return 0, or -1 with a message in `problem`. */
int duration_parse(const char *text, int64_t *ms, char problem[DURATION_PROBLEM_LEN]);

/* Parse a decimal integer from `min` to `max` into `*value`. Return 0 or -1. */
int number_parse(const char *text, int64_t min, int64_t max, int64_t *value);

/* Format a duration for display: "850 ms", "7.9 s", "2 m 5 s". Return `text`. */
const char *duration_text(int64_t ms, char text[DURATION_TEXT_LEN]);

/* Format a duration exactly, as duration_parse() accepts it: "10m", "1500ms". Return `text`. */
const char *duration_argument(int64_t ms, char text[DURATION_TEXT_LEN]);

#endif
