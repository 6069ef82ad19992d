/* The grade command, which tests a client against the rules in rules.json. */
#ifndef CHAOS_GRADE_GRADE_H
#define CHAOS_GRADE_GRADE_H

#include "chaos/args.h"

/* Run the selected rules and write the report. Prints its own errors and returns the exit status.
 */
int grade_run(const struct args *args);

#endif
