/*
 * Measures clock drift over two overlapping windows. When the newer window reaches its minimum
 * length, it replaces the older one and a new window starts. The estimate therefore spans one to
 * two window lengths. A clock jump restarts both windows.
 */
#include "eligibility/drift.h"

#include "util/arith.h"

static const int64_t window_ns = REDLOCK__DRIFT_WINDOW_MS * REDLOCK__MS;

void redlock__drift_reset(struct redlock__drift *clock)
{
    *clock = (struct redlock__drift){0};
}

/* Return the largest change of the clock offset that slewing could cause between two samples. */
static int64_t max_slew_ns(const struct redlock__offset *from, const struct redlock__offset *to)
{
    return (to->read_ns - from->sent_ns) / (1000000 / REDLOCK__DRIFT_MAX_SLEW_PPM);
}

/* Return change_ns / period_ns in parts per million, rounded up or down and limited to +-10^9. */
static int32_t ratio_to_ppm(int64_t change_ns, int64_t period_ns, bool round_up)
{
    double ppm = (double)change_ns * 1e6 / (double)period_ns;
    int32_t whole;

    if (ppm > 1e9 || ppm < -1e9)
        return ppm > 0 ? 1000000000 : -1000000000;
    whole = (int32_t)ppm;
    if (round_up && (double)whole < ppm)
        return whole + 1;
    return !round_up && (double)whole > ppm ? whole - 1 : whole;
}

/* Store the bounds of a node's clock drift between two TIME samples, unless they overlap. The time
 * between them is itself uncertain, so each bound uses the period that widens the interval. */
static void estimate_rate(struct redlock__drift *clock, const struct redlock__offset *from,
                          const struct redlock__offset *to)
{
    int64_t longest = to->read_ns - from->sent_ns, shortest = to->sent_ns - from->read_ns;
    int64_t min_ns = to->min_ns - from->max_ns, max_ns = to->max_ns - from->min_ns;

    if (shortest <= 0)
        return;
    clock->slowest_ppm = ratio_to_ppm(min_ns, min_ns > 0 ? longest : shortest, false);
    clock->fastest_ppm = ratio_to_ppm(max_ns, max_ns > 0 ? shortest : longest, true);
    clock->has_rate = true;
}

/* Discard the drift estimate and start both measurement windows at the clock sample `offset`. */
static void restart_windows(struct redlock__drift *clock, const struct redlock__offset *offset)
{
    clock->older = clock->newer = *offset;
    clock->has_rate = false;
}

/* Extend both measurement windows to the clock sample `offset`, and update the estimate. */
static void advance_windows(struct redlock__drift *clock, const struct redlock__offset *offset)
{
    if (offset->sent_ns - clock->older.read_ns >= window_ns)
        estimate_rate(clock, &clock->older, offset);
    if (offset->sent_ns - clock->newer.read_ns >= window_ns) {
        clock->older = clock->newer;
        clock->newer = *offset;
    }
}

bool redlock__drift_add_sample(struct redlock__drift *clock,
                               const struct redlock__clock_sample *sample)
{
    struct redlock__offset now = {.min_ns = sample->server_us * 1000 - sample->read_ns,
                                  .max_ns = sample->server_us * 1000 + 1000 - sample->sent_ns,
                                  .sent_ns = sample->sent_ns,
                                  .read_ns = sample->read_ns};
    int64_t min_ns = now.min_ns - clock->last.max_ns, max_ns = now.max_ns - clock->last.min_ns;
    int64_t slew_ns = max_slew_ns(&clock->last, &now);
    bool jumped = clock->samples > 0 && (min_ns > slew_ns || max_ns < -slew_ns);

    clock->last = now;
    if (clock->samples == 0 || jumped)
        restart_windows(clock, &now);
    else
        advance_windows(clock, &now);
    clock->samples += clock->samples < UINT32_MAX;
    if (jumped) {
        clock->jump_min_ns = min_ns;
        clock->jump_max_ns = max_ns;
        clock->jump_detected_ns = now.read_ns;
    }
    return jumped;
}

uint32_t redlock__drift_proven_ppm(const struct redlock__drift *clock)
{
    return clock->has_rate && clock->slowest_ppm > 0 ? (uint32_t)clock->slowest_ppm : 0;
}
