/*
 * Reads typed fields from one JSON object of a scenario or a rule. A getter returns its fallback if
 * the field is absent or invalid. Only the first error is kept, so callers check once at the end.
 */
#ifndef CHAOS_SCENARIO_SECTION_H
#define CHAOS_SCENARIO_SECTION_H

#include "chaos/scenario/scenario.h"

struct section {
    json_t *object; /* NULL if the section is absent. */
    char path[96];  /* For example "steps[2].expect". */
    char *error;    /* SCENARIO_ERROR_SIZE bytes, shared by all sections of the file. */
};

/* Record an error about `field`, or about the section itself if `field` is "". */
void section_fail(const struct section *section, const char *field, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Return the object in `field`, or element `index` of the array in `field`. */
struct section section_child(const struct section *parent, const char *field);
struct section section_element(const struct section *parent, const char *field, size_t index);

/* Reject fields that are not in the list, or require all that are. Spaces separate the names. */
void section_allow(const struct section *section, const char *fields);
void section_require(const struct section *section, const char *fields);

/* Reject a name that is unsuitable for a file, a key or a worker. */
void section_check_name(const struct section *section, const char *field, const char *name);

json_t *section_get(const struct section *section, const char *field);
bool section_bool(const struct section *section, const char *field, bool fallback);
const char *section_string(const struct section *section, const char *field, const char *fallback);
const char *section_name(const struct section *section, const char *field, const char *fallback);
unsigned section_count(const struct section *section, const char *field, unsigned min, unsigned max,
                       unsigned fallback);

/* Return a number in the given range, or 0. */
double section_number(const struct section *section, const char *field, double min, double max);

/* Return the position of the value among `choices`, which spaces separate. The fallback is 0. */
unsigned section_choice(const struct section *section, const char *field, const char *choices);

/* Return a borrowed array of 1 to `max` strings, or NULL. */
json_t *section_strings(const struct section *section, const char *field, size_t max);

#endif
