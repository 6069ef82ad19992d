/* What redlock bench found, as a table or as an object. */
#ifndef BENCH_REPORT_H
#define BENCH_REPORT_H

#include "bench/results.h"
#include "cli/args.h"

/* On standard output. interrupted: a signal's number, 0: none. */
void bench_show(const struct bench *bench, const struct cli_args *args, int interrupted);
void bench_show_list(const struct bench_work *const *works, unsigned count,
                     const struct cli_args *args);

#endif
