/*
 * The timer shared by the periodic handlers.
 */
#include "util/alarm.h"

void redlock__alarm_schedule(struct redlock__alarm *alarm, int64_t deadline_ns)
{
    if (deadline_ns < alarm->deadline_ns)
        alarm->deadline_ns = deadline_ns;
}
