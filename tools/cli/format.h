/* Text and JSON output. URI credentials are redacted from quoted text and from JSON strings. */
#ifndef CLI_FORMAT_H
#define CLI_FORMAT_H

#include <jansson.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#define FORMAT_QUOTED_LEN 256

/* Escape any bytes for a terminal, truncating long input with "...". Return `out`. */
const char *format_escape(const char *bytes, size_t length, char out[FORMAT_QUOTED_LEN]);

/* Escape a string like format_escape() and enclose it in single quotes. Return `out`. */
const char *format_quote(const char *text, char out[FORMAT_QUOTED_LEN]);

/* Write all of `text`, blocking if necessary. Return 0, or -1 and set errno. */
int format_write(int fd, const char *text, size_t length);

/*
 * Add a value to a JSON object or array, which takes ownership of it. If memory runs out, the
 * container is freed and set to NULL, later calls do nothing, and format_print_json() fails.
 */
void format_set(json_t **object, const char *name, json_t *value);
void format_append(json_t **array, json_t *value);

/* Add a string that may contain credentials or invalid UTF-8. */
void format_set_text(json_t **object, const char *name, const char *text);

/* Add the field "key". If the key is not UTF-8, also add its exact bytes as "key_hex". */
void format_set_key(json_t **object, const char *key, size_t length);

/* Print `object` on one line and free it. Return 0, or -1 and set errno. A line for standard error
 * may be dropped; see stderr_write_line(). */
int format_print_json(json_t *object, int fd);

#endif
