#include "chaos/checker/metrics.h"

#include <fnmatch.h>
#include <stddef.h>

static const struct metric_info metrics[] = {
    /* For the whole run and for each phase. "acquire" omits the probes, and its times omit the wait
     * for earlier owners. */
    {"acquire.handovers", "number of times that a lock changed hands", "", METRIC_AVERAGE},
    {"acquire.jain", "fairness between the workers (Jain's index)", "", METRIC_AVERAGE},
    {"acquire.max_ms", "longest acquire", " ms", METRIC_INCIDENTS},
    {"acquire.ok", "number of locks acquired", "", METRIC_AVERAGE},
    {"acquire.p50_ms", "median acquire time", " ms", METRIC_AVERAGE},
    {"acquire.p99_ms", "99th percentile of the acquire time", " ms", METRIC_INCIDENTS},
    {"acquire.per_s", "rate of acquired locks", " per second", METRIC_AVERAGE},
    {"acquire.returned", "number of completed acquires", "", METRIC_AVERAGE},
    {"extend.failed", "number of failed extends and renewals", "", METRIC_INCIDENTS},
    {"extend.ok", "number of successful extends and renewals", "", METRIC_AVERAGE},
    {"mutex.locks_lost", "number of locks that had a second owner", "", METRIC_OUTCOME},
    {"mutex.longest_ms", "longest time with two owners", " ms", METRIC_OUTCOME},
    {"mutex.overlap_ms", "total time with two owners", " ms", METRIC_OUTCOME},
    {"probe.availability", "availability", "%", METRIC_AVERAGE},
    {"probe.count", "number of scheduled probes", "", METRIC_AVERAGE},
    {"probe.high", "availability, at the top of its 95% confidence interval,", "%", METRIC_AVERAGE},
    {"probe.outage_ms", "longest outage", " ms", METRIC_INCIDENTS},
    {"probe.p50_ms", "median time to acquire a free lock", " ms", METRIC_AVERAGE},
    {"probe.p99_ms", "99th percentile of the time to acquire a free lock", " ms", METRIC_INCIDENTS},
    {"probe.slow", "share of probes missed behind a slow success", "%", METRIC_AVERAGE},
    {"rc.*", "number of acquires that returned ", "", METRIC_INCIDENTS},
    {"validity.locks", "number of locks seen on the nodes with a TTL and the reported value", "",
     METRIC_AVERAGE},
    {"validity.margin_min_ms", "shortest time by which keys outlasted their lock", " ms",
     METRIC_OUTCOME},
    {"validity.margin_p50_ms", "median time by which keys outlasted their lock", " ms",
     METRIC_AVERAGE},

    /* For the whole run, and for the phase in which each violation occurred. */
    {"critical_section.violations", "number of violations of the critical section", "",
     METRIC_OUTCOME},
    {"deadline.violations", "number of calls that missed their deadline", "", METRIC_OUTCOME},
    {"errors.violations", "number of node errors that were not reported", "", METRIC_OUTCOME},
    {"fenced_writes.violations", "number of writes that fencing treated wrongly", "",
     METRIC_OUTCOME},
    {"fencing_order.violations", "number of fencing tokens out of order", "", METRIC_OUTCOME},
    {"leaks.violations", "number of processes that grew", "", METRIC_OUTCOME},
    {"mutex.violations", "number of violations of mutual exclusion", "", METRIC_OUTCOME},
    {"orphans.violations", "number of keys that outlasted their TTL", "", METRIC_OUTCOME},
    {"recovery.violations", "number of probers that did not recover", "", METRIC_OUTCOME},
    {"validity.violations", "number of locks with an overstated validity", "", METRIC_OUTCOME},

    /* For each phase with a duration. */
    {"proxy.connects_per_s", "rate of new connections from a process to a node", " per second",
     METRIC_AVERAGE},

    /* For the whole run. */
    {"critical_section.after_expiry", "number of collisions with an expired owner", "",
     METRIC_INCIDENTS},
    {"critical_section.lost_updates", "number of updates lost in the critical section", "",
     METRIC_OUTCOME},
    {"critical_section.overlaps", "number of collisions in the critical section", "",
     METRIC_OUTCOME},
    {"deadline.worst_ms", "longest time by which a call exceeded its wait", " ms",
     METRIC_INCIDENTS},
    {"fault.unverified", "number of faults without an effect", "", METRIC_OUTCOME},
    {"fencing_order.tokens", "number of fencing tokens issued", "", METRIC_OUTCOME},
    {"leaks.fds", "growth in file descriptors", "", METRIC_OUTCOME},
    {"leaks.rss_kb", "growth in memory", " kB", METRIC_OUTCOME},
    {"leaks.threads", "growth in threads", "", METRIC_OUTCOME},
    {"lost.false", "number of locks reported lost despite a quorum and time left", "",
     METRIC_INCIDENTS},
    {"lost.true", "number of locks correctly reported lost", "", METRIC_OUTCOME},
    {"machine.stalled_ms", "time for which the machine stalled", " ms", METRIC_INCIDENTS},
    {"orphans.excused", "number of keys that outlasted their TTL because of a fault", "",
     METRIC_OUTCOME},
    {"orphans.late_sets", "number of keys created more than a TTL after their last use", "",
     METRIC_OUTCOME},
    {"orphans.lingering", "number of keys that outlasted their release", "", METRIC_INCIDENTS},
    {"orphans.lingering_p99_ms", "99th percentile of the time that keys outlasted their release",
     " ms", METRIC_INCIDENTS},
    {"recovery.worst_ms", "time to recover after the faults", " ms", METRIC_INCIDENTS},
    {"validity.unmeasured", "number of locks that were not seen on the nodes", "",
     METRIC_INCIDENTS},
    {"writes.fenced", "number of writes with a fencing token", "", METRIC_OUTCOME},
    {"writes.plain", "number of writes without a fencing token", "", METRIC_OUTCOME},
    {"writes.stale_accepted", "number of stale writes accepted without fencing", "",
     METRIC_OUTCOME},
    {"writes.stale_rejected", "number of writes that fencing rejected", "", METRIC_OUTCOME},
};

const struct metric_info *metric_find(const char *name)
{
    for (size_t i = 0; i < sizeof metrics / sizeof metrics[0]; i++)
        if (fnmatch(metrics[i].pattern, name, 0) == 0)
            return &metrics[i];
    return NULL;
}
