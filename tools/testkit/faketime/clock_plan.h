/*
 * A clock plan is a shared file that defines the clocks of another process. Start that process with
 * LD_PRELOAD=libredlock_clock_preload.so and REDLOCK_CLOCK_PLAN=FILE. The plan can change while the
 * process runs, and survives its restarts.
 *
 * The wall clock is a linear function of the kernel's CLOCK_MONOTONIC. CLOCK_MONOTONIC and
 * CLOCK_BOOTTIME each have an offset, which can simulate a suspend. Kernel timeouts, such as those
 * of poll(), are unaffected.
 *
 * A plan has one writer and any number of readers. Readers use the copy selected by `sequence`
 * while the writer fills the other, so a paused or killed writer never blocks them.
 */
#ifndef TESTKIT_FAKETIME_CLOCK_PLAN_H
#define TESTKIT_FAKETIME_CLOCK_PLAN_H

#include "common/clock.h"

#include <stdatomic.h>
#include <stdint.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define CLOCK_PLAN_VARIABLE "REDLOCK_CLOCK_PLAN"
#define CLOCK_PLAN_MAGIC 0x31636b6c6f636452u /* change this when the layout changes */

enum {
    CLOCK_PLAN_SIZE = 4096, /* of the file and of its mapping */
    CLOCK_STOPPED_PPM = -1000000
};

/* The fields of a copy. */
enum {
    CLOCK_BASE_MONO_NS, /* a reference time on the kernel's CLOCK_MONOTONIC */
    CLOCK_BASE_WALL_NS, /* the wall clock at the reference time */
    CLOCK_RATE_PPB,     /* rate error in parts per billion; -10^9 stops the clock */
    CLOCK_MONOTONIC_OFFSET_NS,
    CLOCK_BOOTTIME_OFFSET_NS,
    CLOCK_WORDS
};

struct clock_settings {
    int64_t word[CLOCK_WORDS];
};

struct clock_plan {
    uint64_t magic;
    _Atomic uint64_t sequence;
    _Atomic int64_t copies[2][CLOCK_WORDS];
};

_Static_assert(sizeof(struct clock_plan) <= CLOCK_PLAN_SIZE, "a plan is one page");
_Static_assert(sizeof(time_t) == 8 && sizeof(long) == 8, "raw clock calls need a 64-bit timespec");

/* Create a new file with correct clocks. Return the plan, or NULL with errno set. */
struct clock_plan *clock_plan_create(const char *path);
/* Unmap a plan, which may be NULL. The file remains in effect. */
void clock_plan_close(struct clock_plan *plan);

/* Restore the real time on all clocks. */
void clock_plan_reset(struct clock_plan *plan);
/* Step the wall clock, or change its rate without a step. CLOCK_STOPPED_PPM stops it. */
void clock_plan_step(struct clock_plan *plan, int64_t ns);
void clock_plan_rate(struct clock_plan *plan, int64_t ppm);
/* Set the offsets from the real clocks. Reducing an offset makes that clock go backwards. */
void clock_plan_offsets(struct clock_plan *plan, int64_t monotonic_ns, int64_t boottime_ns);

/* Return the plan's wall clock in nanoseconds. */
int64_t clock_plan_now(const struct clock_plan *plan);

/* Read a clock with a raw system call, which bypasses the preloaded library. */
static inline int64_t clock_real_ns(clockid_t clock)
{
    struct timespec now = {0};

    (void)syscall(SYS_clock_gettime, clock, &now);
    return now.tv_sec * CLOCK_NS_PER_S + now.tv_nsec;
}

static inline struct clock_settings clock_plan_settings(const struct clock_plan *plan)
{
    struct clock_settings settings;
    uint64_t before, after;

    do {
        before = atomic_load_explicit(&plan->sequence, memory_order_acquire);
        for (int i = 0; i < CLOCK_WORDS; i++)
            settings.word[i] =
                atomic_load_explicit(&plan->copies[before % 2][i], memory_order_acquire);
        after = atomic_load_explicit(&plan->sequence, memory_order_relaxed);
    } while (before != after);
    return settings;
}

/* Return the wall clock at `mono_ns`. The intermediate product can exceed 64 bits. */
static inline int64_t clock_wall_ns(const struct clock_settings *settings, int64_t mono_ns)
{
    __extension__ typedef __int128 wide;
    int64_t elapsed = mono_ns - settings->word[CLOCK_BASE_MONO_NS];
    wide gained = (wide)elapsed * settings->word[CLOCK_RATE_PPB] / CLOCK_NS_PER_S;

    return (int64_t)(settings->word[CLOCK_BASE_WALL_NS] + elapsed + gained);
}

#endif
