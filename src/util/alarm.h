/*
 * The timer shared by the periodic handlers. Leases and claims are numerous, so they use the heap
 * in timers.h instead.
 */
#ifndef REDLOCK__ALARM_H
#define REDLOCK__ALARM_H

#include <stdint.h>

struct redlock__alarm {
    int64_t deadline_ns; /* earliest deadline requested since the alarm last fired */
};

/* Make the alarm fire no later than `deadline_ns`. It resets when it fires, so a handler that is
 * not yet due must schedule it again. */
static inline void redlock__alarm_schedule(struct redlock__alarm *alarm, int64_t deadline_ns)
{
    if (deadline_ns < alarm->deadline_ns)
        alarm->deadline_ns = deadline_ns;
}

#endif
