/* Summary statistics. */
#ifndef COMMON_STATS_H
#define COMMON_STATS_H

#include <stddef.h>
#include <stdint.h>

/* Return the nearest-rank percentile of a non-empty sorted array. `fraction` is from 0 to 1. */
int64_t stats_percentile(const int64_t *sorted, size_t count, double fraction);
void stats_sort(int64_t *values, size_t count);

/* Return Jain's fairness index: 1 for equal shares, 1/count for a single nonzero share, or 0 if all
 * shares are zero. */
double stats_jain(const size_t *shares, size_t count);

struct interval {
    double low, high;
};
/* Return the 95% Wilson confidence interval for `hits` successes in `count` > 0 trials. */
struct interval stats_wilson(size_t hits, size_t count);

#endif
