/*
 * The timer moves from IDLE through RUNNING and TERMINATING to KILLING.
 *
 * SIGTERM is due one grace period before the deadline. Later renewals are ignored, because the
 * command has begun to shut down. SIGKILL is due one margin before the deadline, which gives the
 * kernel time to remove the processes. If both signals are overdue, SIGTERM is skipped.
 */
#include "cli/supervisor/kill_timer.h"

#include "common/clock.h"

#define MARGIN_MS INT64_C(100)

int64_t kill_timer_margin_ms(int64_t ttl_ms)
{
    return ttl_ms / 10 < MARGIN_MS ? ttl_ms / 10 : MARGIN_MS;
}

static int64_t min_time(int64_t a, int64_t b)
{
    return a < b ? a : b;
}

static int64_t max_time(int64_t a, int64_t b)
{
    return a > b ? a : b;
}

/* Return a - b for b >= 0, limited to INT64_MIN. */
static int64_t subtract_saturating(int64_t a, int64_t b)
{
    return a < INT64_MIN + b ? INT64_MIN : a - b;
}

void kill_timer_init(struct kill_timer *timer, int64_t grace_ns, int64_t margin_ns)
{
    *timer = (struct kill_timer){.state = KILL_TIMER_IDLE,
                                 .grace_ns = grace_ns,
                                 .margin_ns = margin_ns,
                                 .terminate_ns = CLOCK_NEVER,
                                 .kill_ns = CLOCK_NEVER};
}

static void set_deadline(struct kill_timer *timer, int64_t deadline_ns)
{
    timer->deadline_ns = deadline_ns;
    timer->kill_ns = subtract_saturating(deadline_ns, timer->margin_ns);
    timer->terminate_ns =
        min_time(subtract_saturating(deadline_ns, timer->grace_ns), timer->kill_ns);
}

void kill_timer_start(struct kill_timer *timer, int64_t deadline_ns)
{
    timer->state = KILL_TIMER_RUNNING;
    set_deadline(timer, deadline_ns);
}

/* A lowered deadline may already be inside the grace period. The library renews immediately in
 * that case, so give the renewal half of the remaining time before sending SIGTERM. */
static void lower_deadline(struct kill_timer *timer, int64_t deadline_ns, int64_t now_ns)
{
    int64_t kill_ns = min_time(timer->kill_ns, subtract_saturating(deadline_ns, timer->margin_ns));
    int64_t terminate_ns =
        max_time(subtract_saturating(deadline_ns, timer->grace_ns), now_ns / 2 + kill_ns / 2);

    timer->deadline_ns = deadline_ns;
    timer->kill_ns = kill_ns;
    timer->terminate_ns = min_time(timer->terminate_ns, terminate_ns);
}

void kill_timer_update(struct kill_timer *timer, int64_t deadline_ns, int64_t now_ns)
{
    if (deadline_ns < timer->deadline_ns)
        lower_deadline(timer, deadline_ns, now_ns);
    else if (deadline_ns > timer->deadline_ns && timer->state == KILL_TIMER_RUNNING)
        set_deadline(timer, deadline_ns);
}

void kill_timer_kill_by(struct kill_timer *timer, int64_t at_ns)
{
    if (timer->state != KILL_TIMER_RUNNING && timer->state != KILL_TIMER_TERMINATING)
        return;
    timer->state = KILL_TIMER_TERMINATING;
    timer->kill_ns = min_time(timer->kill_ns, at_ns);
}

int64_t kill_timer_next_ns(const struct kill_timer *timer)
{
    switch (timer->state) {
    case KILL_TIMER_RUNNING:
        return min_time(timer->terminate_ns, timer->kill_ns);
    case KILL_TIMER_TERMINATING:
        return timer->kill_ns;
    case KILL_TIMER_IDLE:
    case KILL_TIMER_KILLING:
        break;
    }
    return CLOCK_NEVER;
}

enum kill_timer_action kill_timer_due(struct kill_timer *timer, int64_t now_ns)
{
    if (timer->state == KILL_TIMER_IDLE || timer->state == KILL_TIMER_KILLING)
        return KILL_TIMER_NOTHING;
    if (now_ns >= timer->kill_ns) {
        timer->state = KILL_TIMER_KILLING;
        return KILL_TIMER_KILL;
    }
    if (timer->state == KILL_TIMER_RUNNING && now_ns >= timer->terminate_ns) {
        timer->state = KILL_TIMER_TERMINATING;
        return KILL_TIMER_TERMINATE;
    }
    return KILL_TIMER_NOTHING;
}
