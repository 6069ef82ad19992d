/* The compare command, which runs the same faults against several deployments. */
#ifndef CHAOS_COMPARE_COMPARE_H
#define CHAOS_COMPARE_COMPARE_H

#include "chaos/args.h"

/* Run the selected cells, measure the latency and write the report. Returns the exit status. */
int compare_run(const struct args *args);

#endif
