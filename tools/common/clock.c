#include "common/clock.h"

#include <limits.h>
#include <stdlib.h>
#include <time.h>

#ifdef CLOCK_BOOTTIME
#define CLOCK_ID CLOCK_BOOTTIME
#define CLOCK_ID_NAME "CLOCK_BOOTTIME"
#else
#define CLOCK_ID CLOCK_MONOTONIC
#define CLOCK_ID_NAME "CLOCK_MONOTONIC"
#endif

int64_t clock_read_ns(clockid_t clock)
{
    struct timespec now;

    if (clock_gettime(clock, &now) != 0)
        abort();
    return (int64_t)now.tv_sec * CLOCK_NS_PER_S + now.tv_nsec;
}

int64_t clock_now_ns(void)
{
    return clock_read_ns(CLOCK_ID);
}

int64_t clock_now_ms(void)
{
    return clock_now_ns() / CLOCK_NS_PER_MS;
}

void clock_sleep_ns(int64_t ns)
{
    struct timespec duration = {.tv_sec = (time_t)(ns / CLOCK_NS_PER_S),
                                .tv_nsec = (long)(ns % CLOCK_NS_PER_S)};

    if (ns > 0)
        (void)nanosleep(&duration, NULL);
}

const char *clock_name(void)
{
    return CLOCK_ID_NAME;
}

int clock_poll_timeout(int64_t at_ns, int64_t now_ns)
{
    int64_t ms;

    if (at_ns == CLOCK_NEVER)
        return -1;
    if (at_ns <= now_ns)
        return 0;
    ms = (at_ns - now_ns - 1) / CLOCK_NS_PER_MS + 1;
    return ms > INT_MAX ? INT_MAX : (int)ms;
}

int64_t clock_ms_to_ns(int64_t ms)
{
    return ms > INT64_MAX / CLOCK_NS_PER_MS ? INT64_MAX : ms * CLOCK_NS_PER_MS;
}
