/* Clocks. The default clock is the library's, so its times can be compared with lease deadlines. */
#ifndef COMMON_CLOCK_H
#define COMMON_CLOCK_H

#include <stdint.h>
#include <time.h>

#define CLOCK_NS_PER_MS INT64_C(1000000)
#define CLOCK_NS_PER_S INT64_C(1000000000)
#define CLOCK_NEVER INT64_MAX

/* Return the time on a monotonic clock that includes suspend, where the system has one. */
int64_t clock_now_ns(void);
int64_t clock_now_ms(void);

/* Return the time on the given clock. Abort if the clock does not exist. */
int64_t clock_read_ns(clockid_t clock);

/* Sleep for `ns`, or until a signal is handled. */
void clock_sleep_ns(int64_t ns);

/* Return the name of the default clock, such as "CLOCK_BOOTTIME". */
const char *clock_name(void);

/* Return a poll() timeout that ends at `at_ns`: rounded up, 0 if past, or -1 for CLOCK_NEVER. */
int clock_poll_timeout(int64_t at_ns, int64_t now_ns);

/* Convert milliseconds to nanoseconds, saturating at INT64_MAX. */
int64_t clock_ms_to_ns(int64_t ms);

#endif
