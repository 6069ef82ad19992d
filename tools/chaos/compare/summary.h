/* Builds the two main tables of a comparison: one node, Sentinel and five nodes side by side. */
#ifndef CHAOS_COMPARE_SUMMARY_H
#define CHAOS_COMPARE_SUMMARY_H

#include <jansson.h>

/* Derive "summary" from the faults and networks of a comparison, unless no fault has results for
 * both one and five durable nodes. Sentinel is included if it has a result too. */
void summary_add(json_t *comparison);

#endif
