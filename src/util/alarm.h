#ifndef REDLOCK__ALARM_H
#define REDLOCK__ALARM_H

#include <stdbool.h>
#include <stdint.h>

struct redlock__alarm {
    int64_t deadline_ns; /* a lower bound of the next deadline of all but leases and grants */
};

/* Something of which there are few is due then: whoever handles it says so again until it is. */
void redlock__alarm_schedule(struct redlock__alarm *alarm, int64_t deadline_ns);

#endif
