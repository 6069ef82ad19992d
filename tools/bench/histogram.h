/*
 * A histogram with a bounded relative error (HDR): buckets of powers of two, each cut into 512
 * equal parts, so a value is known to within 1/512. Fixed size, no allocation while recording.
 */
#ifndef BENCH_HISTOGRAM_H
#define BENCH_HISTOGRAM_H

#include <stdint.h>

enum {
    HIST_PARTS = 512,
    HIST_OCTAVES = 38 /* up to 512 << 37 ns: over 19 hours */
};

struct hist {
    uint64_t count, total_ns;
    int64_t least_ns, most_ns;
    uint64_t buckets[(HIST_OCTAVES + 1) * HIST_PARTS];
};

void hist_clear(struct hist *hist);
void hist_add(struct hist *hist, int64_t value_ns);
void hist_merge(struct hist *into, const struct hist *from);
/* 0 < p <= 100; 0 for an empty one. Never above the largest value recorded. */
int64_t hist_percentile_ns(const struct hist *hist, double p);
double hist_mean_ns(const struct hist *hist);

#endif
