/* Derives the results of a comparison from its runs. Every view prints the same texts. */
#ifndef CHAOS_COMPARE_MATRIX_H
#define CHAOS_COMPARE_MATRIX_H

#include <jansson.h>

/* Add the "comparison" object to a report that contains the runs of `plan`. The plan's networks
 * carry their measured latencies. A cell whose run is missing or did not pass has no result. */
void matrix_add(json_t *report, const json_t *plan);

#endif
