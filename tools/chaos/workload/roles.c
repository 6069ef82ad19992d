/* The workload of contenders, renewers and probers. It is the same for every client. */
#include "chaos/history/history.h"
#include "chaos/workload/ops.h"
#include "common/clock.h"

enum {
    CHECK_INTERVAL_MS = 10, /* between checks that a lock is still held */
    RETRY_INTERVAL_MS = 50, /* after a failed call */
    EXTEND_ONE_IN = 10,     /* One short hold in this many is extended. */
    RENEWALS_PER_TTL = 3,
    MARGINS_PER_TTL = 5 /* Work stops when the validity falls to this fraction of the TTL. */
};

static int64_t deadline_after(int64_t ms)
{
    return history_now() + clock_ms_to_ns(ms);
}

static void write_registers(struct lock_handle *handle)
{
    op_write(handle, false, false, NULL);
    op_write(handle, true, false, NULL);
}

/* Keep the lock until end_ns, or until it is about to expire. Extends it periodically, starting at
 * extend_ns. */
static void keep_lock(struct lock_handle *handle, int64_t end_ns, int64_t extend_ns)
{
    int64_t ttl_ms = handle->worker->spec.ttl_ms;

    while (op_check(handle, false).remaining_ms > ttl_ms / MARGINS_PER_TTL &&
           history_now() < end_ns) {
        int64_t check_ns = deadline_after(CHECK_INTERVAL_MS);

        if (history_now() >= extend_ns) {
            bool extended = op_extend(handle, ttl_ms, NULL);

            extend_ns = deadline_after(extended ? ttl_ms / RENEWALS_PER_TTL : RETRY_INTERVAL_MS);
        } else if (!worker_sleep_until(handle->worker, check_ns < end_ns ? check_ns : end_ns)) {
            break;
        }
    }
}

/* Acquire a random key, use its resource and release it. Returns false if the acquire failed. */
static bool contend_once(struct worker_state *self)
{
    const struct worker_spec *spec = &self->spec;
    bool is_renewer = spec->role == WORKER_RENEWER;
    int64_t hold_ms = rng_between(&self->rng, spec->hold_ms[0], spec->hold_ms[1]);
    bool extend_early = !is_renewer && rng_below(&self->rng, EXTEND_ONE_IN) == 0;
    struct lock_request request = {
        .key = spec->keys.items[rng_below(&self->rng, spec->keys.count)],
        .ttl_ms = spec->ttl_ms,
        .wait_ms = spec->wait_ms,
        .renew = is_renewer && self->client->can_renew,
        .fence = spec->fence,
    };
    struct lock_handle handle;

    if (!op_acquire(self, request, &handle, NULL))
        return false;
    if (op_check(&handle, false).held) {
        int64_t extend_ns = deadline_after(extend_early ? 0 : spec->ttl_ms / RENEWALS_PER_TTL);

        if (request.renew || !self->client->can_extend)
            extend_ns = CLOCK_NEVER;
        op_enter(&handle, NULL);
        write_registers(&handle);
        keep_lock(&handle, deadline_after(hold_ms), extend_ns);
        write_registers(&handle);
    }
    op_release(&handle, NULL);
    return true;
}

void contender_run(struct worker_state *self)
{
    int64_t interval_ms = self->spec.interval_ms;
    int64_t next_ns = 0;

    while (worker_sleep_until(self, next_ns)) {
        /* The interval bounds the CPU load, and the jitter keeps workers from taking turns. */
        next_ns = deadline_after(rng_between(&self->rng, interval_ms / 2, interval_ms * 3 / 2));
        if (!contend_once(self))
            next_ns += clock_ms_to_ns(RETRY_INTERVAL_MS);
        else if (self->spec.role == WORKER_RENEWER) /* Let the other renewer acquire the lock. */
            next_ns = deadline_after(2 * interval_ms + RETRY_INTERVAL_MS);
    }
}

static void record_probe(const struct worker_state *self, int64_t scheduled_ns, const char *result)
{
    worker_record(self, json_pack("{s:s, s:I, s:s}", "type", "probe", "t", (json_int_t)scheduled_ns,
                                  "result", result));
}

void prober_run(struct worker_state *self)
{
    const struct worker_spec *spec = &self->spec;
    struct lock_request request = {
        .key = spec->keys.items[0], .ttl_ms = spec->ttl_ms, .fence = spec->fence};
    int64_t interval_ns = clock_ms_to_ns(spec->interval_ms);

    for (int64_t scheduled_ns = history_now();; scheduled_ns += interval_ns) {
        bool running = worker_sleep_until(self, scheduled_ns);
        struct lock_handle handle;

        /* Every interval gets a result, so that hanging scores no better than failing quickly. */
        if (history_now() >= scheduled_ns + interval_ns) {
            record_probe(self, scheduled_ns, "missed");
        } else if (!running) {
            break;
        } else if (op_acquire(self, request, &handle, NULL)) {
            record_probe(self, scheduled_ns, op_check(&handle, false).held ? "ok" : "failed");
            op_release(&handle, NULL);
        } else {
            record_probe(self, scheduled_ns, "failed");
        }
    }
}
