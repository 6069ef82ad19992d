/*
 * Write coalescing and adaptive batching. Queueing delay is estimated as average latency minus
 * minimum latency, as in TCP Vegas (Brakmo, O'Malley and Peterson, 1994).
 */
#include "api/batch.h"

#include "util/arith.h"

enum {
    MAX_DEFER_MS = 1,   /* longest delay of a write */
    PERIOD_MS = 10000,  /* the minimum latency covers up to two periods */
    MAX_SAMPLE_MS = 10, /* slower rounds indicate a distant or failing node, not CPU load */
    SMOOTH = 8          /* a sample has the weight 1 / SMOOTH in the average */
};

/* Return the lowest quorum latency sampled in the current and the previous window of PERIOD_MS. */
static int64_t recent_min_ns(const struct redlock__latency *latency)
{
    return redlock__min(latency->min_ns, latency->previous_min_ns);
}

void redlock__latency_record(struct redlock__latency *latency, int64_t sample_ns, int64_t now_ns)
{
    int64_t min_ns;

    if (sample_ns >= redlock__ms_to_ns(MAX_SAMPLE_MS))
        return;
    if (latency->average_ns == 0) {
        latency->average_ns = latency->min_ns = latency->previous_min_ns = sample_ns;
        latency->period_start_ns = now_ns;
    }
    if (now_ns - latency->period_start_ns >= redlock__ms_to_ns(PERIOD_MS)) {
        latency->previous_min_ns = latency->min_ns;
        latency->min_ns = sample_ns;
        latency->period_start_ns = now_ns;
    }
    latency->min_ns = redlock__min(latency->min_ns, sample_ns);
    latency->average_ns += (sample_ns - latency->average_ns) / SMOOTH;
    min_ns = recent_min_ns(latency);
    latency->delay_ns = latency->average_ns - min_ns;
    if (latency->delay_ns < min_ns / 2)
        latency->delay_ns = 0;
}

void redlock__latency_reset(struct redlock__latency *latency)
{
    latency->average_ns = recent_min_ns(latency);
    latency->delay_ns = 0;
}

/* Return true if another caller awaits replies, and so may soon queue its next request. */
static bool expects_more_requests(const struct redlock__batch *batch,
                                  const struct redlock__callers *callers)
{
    if (callers->about_to_wait)
        return callers->open_rounds > batch->deferred_calls + 1;
    return callers->open_rounds > 0 && (callers->followers_asleep || callers->leader_polling);
}

/* Return true if a write can be delayed for batching. Either another thread is waiting for the
 * client's mutex, or a timer will bound the delay and another blocked caller is being woken or,
 * under load, awaits replies. */
static bool can_defer(const struct redlock__batch *batch, const struct redlock__callers *callers)
{
    if (callers->arriving)
        return true;
    if (callers->leader_polling && batch->flush_at_ns == 0)
        return false; /* No timer would bound the delay. */
    return callers->waking ||
           (batch->latency.delay_ns > 0 && expects_more_requests(batch, callers));
}

bool redlock__batch_defer(struct redlock__batch *batch, const struct redlock__callers *callers,
                          int64_t now_ns)
{
    if (!can_defer(batch, callers))
        return false;
    if (!batch->deferred)
        batch->deferred_since_ns = now_ns;
    batch->deferred = true;
    return true;
}

bool redlock__batch_add_call(struct redlock__batch *batch)
{
    if (batch->deferred)
        batch->deferred_calls++;
    return batch->deferred;
}

void redlock__batch_flushed(struct redlock__batch *batch)
{
    batch->deferred = false;
    batch->deferred_calls = 0;
}

int64_t redlock__batch_arm_timer(struct redlock__batch *batch, bool callers_waking, int64_t now_ns)
{
    int64_t delay_ns = redlock__ms_to_ns(MAX_DEFER_MS);

    if (!callers_waking && batch->latency.delay_ns == 0 && !batch->deferred) {
        redlock__batch_stop_timer(batch);
        return REDLOCK__NEVER;
    }
    if (!callers_waking && batch->latency.delay_ns > 0)
        delay_ns = redlock__min(delay_ns, batch->latency.delay_ns);
    if (batch->flush_at_ns == 0)
        batch->flush_at_ns =
            redlock__add_saturating(batch->deferred ? batch->deferred_since_ns : now_ns, delay_ns);
    return batch->flush_at_ns;
}

void redlock__batch_stop_timer(struct redlock__batch *batch)
{
    batch->flush_at_ns = 0;
}

bool redlock__batch_expire_timer(struct redlock__batch *batch, int64_t now_ns)
{
    if (batch->flush_at_ns == 0 || now_ns < batch->flush_at_ns)
        return false;
    redlock__batch_stop_timer(batch);
    redlock__latency_reset(&batch->latency);
    return true;
}
