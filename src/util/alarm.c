#include "util/alarm.h"

/* Something of which there are few is due then: whoever handles it says so again until it is. */
void redlock__alarm_schedule(struct redlock__alarm *alarm, int64_t deadline_ns)
{
    if (deadline_ns < alarm->deadline_ns)
        alarm->deadline_ns = deadline_ns;
}
