#include "chaos/checker/metrics.h"

#include <fnmatch.h>
#include <stddef.h>

static const struct metric_info metrics[] = {
    /* For the whole run and for each phase. "acquire" omits the probes, and its times omit the wait
     * for earlier owners. */
    {"acquire.handovers", "number of times that a lock changed hands", "", true},
    {"acquire.jain", "fairness between the workers (Jain's index)", "", true},
    {"acquire.max_ms", "longest acquire", " ms", true},
    {"acquire.ok", "number of locks acquired", "", true},
    {"acquire.p50_ms", "median acquire time", " ms", true},
    {"acquire.p99_ms", "99th percentile of the acquire time", " ms", true},
    {"acquire.per_s", "rate of acquired locks", " per second", true},
    {"acquire.returned", "number of completed acquires", "", true},
    {"extend.failed", "number of failed extends and renewals", "", true},
    {"extend.ok", "number of successful extends and renewals", "", true},
    {"mutex.locks_lost", "number of locks that had a second owner", "", false},
    {"mutex.longest_ms", "longest time with two owners", " ms", false},
    {"mutex.overlap_ms", "total time with two owners", " ms", false},
    {"probe.availability", "availability", "%", true},
    {"probe.count", "number of scheduled probes", "", true},
    {"probe.high", "availability, at the top of its 95% confidence interval,", "%", true},
    {"probe.outage_ms", "longest outage", " ms", true},
    {"probe.p50_ms", "median time to acquire a free lock", " ms", true},
    {"probe.p99_ms", "99th percentile of the time to acquire a free lock", " ms", true},
    {"rc.*", "number of acquires that returned ", "", true},
    {"validity.locks", "number of locks seen on the nodes with a TTL and the reported value", "",
     true},
    {"validity.margin_min_ms", "shortest time by which keys outlasted their lock", " ms", false},
    {"validity.margin_p50_ms", "median time by which keys outlasted their lock", " ms", true},

    /* For the whole run, and for the phase in which each violation occurred. */
    {"critical_section.violations", "number of violations of the critical section", "", false},
    {"deadline.violations", "number of calls that missed their deadline", "", false},
    {"errors.violations", "number of node errors that were not reported", "", false},
    {"fenced_writes.violations", "number of writes that fencing treated wrongly", "", false},
    {"fencing_order.violations", "number of fencing tokens out of order", "", false},
    {"leaks.violations", "number of processes that grew", "", false},
    {"mutex.violations", "number of violations of mutual exclusion", "", false},
    {"orphans.violations", "number of keys that outlasted their TTL", "", false},
    {"recovery.violations", "number of probers that did not recover", "", false},
    {"validity.violations", "number of locks with an overstated validity", "", false},

    /* For each phase with a duration. */
    {"proxy.connects_per_s", "rate of new connections from a process to a node", " per second",
     true},

    /* For the whole run. */
    {"critical_section.after_expiry", "number of collisions with an expired owner", "", true},
    {"critical_section.lost_updates", "number of updates lost in the critical section", "", false},
    {"critical_section.overlaps", "number of collisions in the critical section", "", false},
    {"deadline.worst_ms", "longest time by which a call exceeded its wait", " ms", true},
    {"fault.unverified", "number of faults without an effect", "", false},
    {"fencing_order.tokens", "number of fencing tokens issued", "", false},
    {"leaks.fds", "growth in file descriptors", "", false},
    {"leaks.rss_kb", "growth in memory", " kB", false},
    {"leaks.threads", "growth in threads", "", false},
    {"lost.false", "number of locks reported lost despite a quorum and time left", "", true},
    {"lost.true", "number of locks correctly reported lost", "", false},
    {"machine.stalled_ms", "time for which the machine stalled", " ms", true},
    {"orphans.excused", "number of keys that outlasted their TTL because of a fault", "", false},
    {"orphans.late_sets", "number of keys created more than a TTL after their last use", "", false},
    {"orphans.lingering", "number of keys that outlasted their release", "", true},
    {"orphans.lingering_p99_ms", "99th percentile of the time that keys outlasted their release",
     " ms", true},
    {"recovery.worst_ms", "time to recover after the faults", " ms", true},
    {"validity.unmeasured", "number of locks that were not seen on the nodes", "", true},
    {"writes.fenced", "number of writes with a fencing token", "", false},
    {"writes.plain", "number of writes without a fencing token", "", false},
    {"writes.stale_accepted", "number of stale writes accepted without fencing", "", false},
    {"writes.stale_rejected", "number of writes that fencing rejected", "", false},
};

const struct metric_info *metric_find(const char *name)
{
    for (size_t i = 0; i < sizeof metrics / sizeof metrics[0]; i++)
        if (fnmatch(metrics[i].pattern, name, 0) == 0)
            return &metrics[i];
    return NULL;
}
