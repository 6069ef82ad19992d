/* Waiting, during which the faults that need repeated action continue. */
#include <poll.h>

#include "chaos/nemesis/nemesis.h"

bool run_keep_waiting(struct run *run, int64_t begin_ns, int64_t timeout_ms)
{
    int64_t remaining_ms = timeout_ms - elapsed_ms(begin_ns);

    if (remaining_ms <= 0 || !run_is_active(run))
        return false;
    (void)poll(NULL, 0, remaining_ms < RUN_POLL_MS ? (int)remaining_ms : RUN_POLL_MS);
    nemesis_tick(run);
    return true;
}

void run_sleep(struct run *run, int64_t ms)
{
    int64_t begin_ns = history_now();

    while (run_keep_waiting(run, begin_ns, ms))
        continue;
}
