/*
 * The LD_PRELOAD library that applies a clock plan. Without a readable plan, clocks are real.
 *
 * jemalloc reads the clock while it allocates, even before main(). This file must therefore not
 * allocate, look up symbols or use stdio. libfaketime does, and recurses forever in redis-server.
 */
#include "testkit/faketime/clock_plan.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/time.h>

#define EXPORTED __attribute__((visibility("default")))

static const struct clock_plan no_plan;
static _Atomic(const struct clock_plan *) cached_plan; /* NULL until first used */

/* Map the plan, or return &no_plan. Reject a short file, which would cause SIGBUS. */
static const struct clock_plan *map_plan(const char *path)
{
    const struct clock_plan *plan = &no_plan;
    int fd = (int)syscall(SYS_openat, AT_FDCWD, path, O_RDONLY | O_CLOEXEC);

    if (fd < 0)
        return plan;
    if (lseek(fd, 0, SEEK_END) >= CLOCK_PLAN_SIZE) {
        void *mapping = mmap(NULL, CLOCK_PLAN_SIZE, PROT_READ, MAP_SHARED, fd, 0);
        if (mapping != MAP_FAILED)
            plan = mapping;
    }
    (void)syscall(SYS_close, fd);
    if (plan->magic != CLOCK_PLAN_MAGIC)
        plan = &no_plan;
    return plan;
}

/* Return the plan, or NULL. If two threads race to map it, the extra mapping is harmless. */
static const struct clock_plan *get_plan(void)
{
    const struct clock_plan *plan = atomic_load_explicit(&cached_plan, memory_order_acquire);

    if (plan == NULL && environ != NULL) { /* environ is NULL early in startup */
        int saved_errno = errno;
        const char *path = getenv(CLOCK_PLAN_VARIABLE);
        plan = path == NULL ? &no_plan : map_plan(path);
        atomic_store_explicit(&cached_plan, plan, memory_order_release);
        errno = saved_errno;
    }
    return plan == &no_plan ? NULL : plan;
}

static int64_t wall_ns(void)
{
    const struct clock_plan *plan = get_plan();
    struct clock_settings settings;

    if (plan == NULL)
        return clock_real_ns(CLOCK_REALTIME);
    settings = clock_plan_settings(plan);
    return clock_wall_ns(&settings, clock_real_ns(CLOCK_MONOTONIC));
}

static struct timespec to_timespec(int64_t ns)
{
    struct timespec time = {.tv_sec = ns / CLOCK_NS_PER_S, .tv_nsec = ns % CLOCK_NS_PER_S};

    if (time.tv_nsec < 0) { /* a plan may show times before 1970 */
        time.tv_sec--;
        time.tv_nsec += CLOCK_NS_PER_S;
    }
    return time;
}

static int offset_clock(clockid_t clock, int offset_word, struct timespec *now)
{
    const struct clock_plan *plan = get_plan();
    int rc = (int)syscall(SYS_clock_gettime, clock, now);

    if (rc == 0 && plan != NULL) {
        int64_t offset_ns = clock_plan_settings(plan).word[offset_word];
        *now = to_timespec(now->tv_sec * CLOCK_NS_PER_S + now->tv_nsec + offset_ns);
    }
    return rc;
}

EXPORTED int clock_gettime(clockid_t clock, struct timespec *now)
{
    switch (clock) {
    case CLOCK_REALTIME:
    case CLOCK_REALTIME_COARSE:
        *now = to_timespec(wall_ns());
        return 0;
    case CLOCK_MONOTONIC:
    case CLOCK_MONOTONIC_COARSE:
        return offset_clock(clock, CLOCK_MONOTONIC_OFFSET_NS, now);
    case CLOCK_BOOTTIME:
        return offset_clock(clock, CLOCK_BOOTTIME_OFFSET_NS, now);
    default:
        return (int)syscall(SYS_clock_gettime, clock, now);
    }
}

EXPORTED int gettimeofday(struct timeval *restrict now, void *restrict zone)
{
    struct timespec time = to_timespec(wall_ns());

    now->tv_sec = time.tv_sec;
    now->tv_usec = time.tv_nsec / 1000;
    if (zone != NULL)
        *(struct timezone *)zone = (struct timezone){0};
    return 0;
}

EXPORTED time_t time(time_t *now)
{
    time_t seconds = to_timespec(wall_ns()).tv_sec;

    if (now != NULL)
        *now = seconds;
    return seconds;
}
