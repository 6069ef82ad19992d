#include "common/stats.h"

#include <math.h>
#include <stdlib.h>

int64_t stats_percentile(const int64_t *sorted, size_t count, double fraction)
{
    double rank = ceil(fraction * (double)count - 1e-9); /* allow for rounding in the product */
    size_t index = rank < 1 ? 0 : (size_t)rank - 1;

    return sorted[index < count ? index : count - 1];
}

static int compare_values(const void *a, const void *b)
{
    int64_t x = *(const int64_t *)a, y = *(const int64_t *)b;

    return (x > y) - (x < y);
}

void stats_sort(int64_t *values, size_t count)
{
    if (count > 1)
        qsort(values, count, sizeof *values, compare_values);
}

double stats_jain(const size_t *shares, size_t count)
{
    double sum = 0, squares = 0;

    for (size_t i = 0; i < count; i++) {
        sum += (double)shares[i];
        squares += (double)shares[i] * (double)shares[i];
    }
    return squares > 0 ? sum * sum / ((double)count * squares) : 0;
}

struct interval stats_wilson(size_t hits, size_t count)
{
    const double z = 1.959963984540054; /* 97.5th percentile of the normal distribution */
    double n = (double)count, p = (double)hits / n;
    double center = p + z * z / (2 * n);
    double margin = z * sqrt(p * (1 - p) / n + z * z / (4 * n * n));
    double denominator = 1 + z * z / n;
    struct interval interval = {.low = (center - margin) / denominator,
                                .high = (center + margin) / denominator};

    /* Keep the extremes exact despite rounding. */
    if (hits == 0)
        interval.low = 0;
    if (hits == count)
        interval.high = 1;
    return interval;
}
