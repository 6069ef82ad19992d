/* Reads rules.json, which docs/grading.md describes and users may edit. */
#ifndef CHAOS_GRADE_RULES_H
#define CHAOS_GRADE_RULES_H

#include <jansson.h>

/* Return the validated groups of rules for the caller to free, or NULL after printing an error. */
json_t *rules_load(void);

#endif
