/* Runs the steps of a rule: the client's calls, the faults and the checks. */
#ifndef CHAOS_GRADE_STEPS_H
#define CHAOS_GRADE_STEPS_H

#include "chaos/grade/trial.h"

enum {
    STEP_NAMES_SIZE = 512
};

/* Store the names of the steps, with or without the client's calls, and return `names`. Spaces
 * separate them. */
const char *steps_list_names(char names[STEP_NAMES_SIZE], bool with_calls);

/* Return true if a step of the rule writes another owner's key. */
bool steps_need_rival(const json_t *rule);

/* Test a client against one rule, on the main thread. Adds "verdict" to `result` unless the program
 * is interrupted, and the finding and its evidence unless the client passes. */
void steps_run(struct candidate *candidate, const json_t *rule, json_t *result);

#endif
