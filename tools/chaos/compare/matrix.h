/* Derives the matrix and the conclusion of a comparison from its runs. */
#ifndef CHAOS_COMPARE_MATRIX_H
#define CHAOS_COMPARE_MATRIX_H

#include <jansson.h>

/* Add the "comparison" object to a report that contains the runs of `plan`. The plan's deployments
 * carry their measured costs. A cell whose run is missing or did not pass has no results. */
void matrix_add(json_t *report, const json_t *plan);

#endif
