/* Shorthands for building and reading the report's JSON. They abort if memory runs out. */
#ifndef CHAOS_REPORT_DOCUMENT_H
#define CHAOS_REPORT_DOCUMENT_H

#include <jansson.h>
#include <stdbool.h>

/* Format a new JSON string. If the text is not valid UTF-8, its non-ASCII bytes become '?'. */
json_t *doc_format(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* Return a new number with at most three decimals, or null if `value` is not finite. */
json_t *doc_round(double value);

/* Store `value`, passing its ownership to the container, and return it. */
json_t *doc_set(json_t *object, const char *key, json_t *value);
json_t *doc_append(json_t *array, json_t *value);

/* Return a field of an object, or "", NAN and false if it is absent or has another type. */
const char *doc_get_text(const json_t *object, const char *key);
double doc_get_number(const json_t *object, const char *key);
bool doc_get_flag(const json_t *object, const char *key);

#endif
