/* The run and check commands. Both print their own errors and return the exit status. */
#ifndef CHAOS_SUITE_H
#define CHAOS_SUITE_H

#include "chaos/args.h"

/* Run the selected scenarios and write a report. After a signal, report those that finished. */
int suite_run(const struct args *args);

/* Analyze existing histories and print the results. */
int suite_check(const struct args *args);

#endif
