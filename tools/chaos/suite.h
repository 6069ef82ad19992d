/* What run and compare have in common: one play after another, and a report of them all. */
#ifndef CHAOS_SUITE_H
#define CHAOS_SUITE_H

#include "chaos/args.h"

/* Exit status. argc, argv: as given, for the report. */
int suite_run(const struct args *args, int argc, char **argv);
int suite_compare(const struct args *args, int argc, char **argv);
/* Judges these files. */
int suite_check(const struct args *args);

#endif
