/* Derives the advice on when to choose one node, Sentinel or five nodes. */
#ifndef CHAOS_COMPARE_ANSWER_H
#define CHAOS_COMPARE_ANSWER_H

#include <jansson.h>

/* Derive "answer" from the faults and networks of a comparison, unless no fault has results for
 * both one and five durable nodes. Sentinel is included if it has a result too. */
void answer_add(json_t *comparison);

#endif
