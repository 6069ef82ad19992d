/*
 * Decides when to delay a write so that the requests of several threads share one system call. This
 * module does no I/O.
 *
 * Write coalescing: a thread leaves its output queued if another thread is about to take the
 * client's mutex. The last thread sends everything.
 *
 * Adaptive batching: when latency shows that the CPUs are saturated, output also waits for callers
 * whose replies are still pending. The wait is at most the measured queueing delay.
 */
#ifndef REDLOCK__BATCH_H
#define REDLOCK__BATCH_H

#include <stdbool.h>
#include <stdint.h>

/* Round latency statistics. Initialize with zeros. */
struct redlock__latency {
    int64_t delay_ns;   /* estimated queueing delay; 0 if below half of the minimum latency */
    int64_t average_ns; /* moving average; 0 before the first sample */
    int64_t min_ns, previous_min_ns; /* in the current and the previous period */
    int64_t period_start_ns;
};

/* Batching state of one client. Initialize with zeros. */
struct redlock__batch {
    struct redlock__latency latency;
    bool deferred;             /* output was left for another thread to send */
    int64_t deferred_since_ns; /* valid while `deferred` is set */
    uint32_t deferred_calls;   /* blocked calls whose requests are unsent */
    int64_t flush_at_ns;       /* when the polling thread sends deferred output; 0 if unset */
};

/* A snapshot of the threads that use the client. driver.h defines leader and follower. */
struct redlock__callers {
    bool arriving; /* a thread is waiting for the mutex */
    bool waking;   /* a follower has its result but has not resumed */
    bool followers_asleep;
    bool leader_polling;
    bool about_to_wait;   /* the current thread will block on its own request */
    uint32_t open_rounds; /* rounds that are not decided yet */
};

/* Record the time that a request took to reach a quorum, and update the queueing delay. */
void redlock__latency_record(struct redlock__latency *latency, int64_t sample_ns, int64_t now_ns);

/* Forget the queueing delay, which stops adaptive batching until slow samples raise it again. */
void redlock__latency_reset(struct redlock__latency *latency);

/* If another thread will soon send the queued output along with its own, mark the output as
 * deferred and return true. Return false if the caller must send it now. */
bool redlock__batch_defer(struct redlock__batch *batch, const struct redlock__callers *callers,
                          int64_t now_ns);

/* If output is deferred, count one more blocked call with an unsent request and return true. */
bool redlock__batch_add_call(struct redlock__batch *batch);

/* Record that all deferred output has been sent. */
void redlock__batch_flushed(struct redlock__batch *batch);

/* Start the timer that bounds the delay of deferred writes, unless it is running, and return its
 * deadline. If no write may be deferred, stop it and return REDLOCK__NEVER. */
int64_t redlock__batch_arm_timer(struct redlock__batch *batch, bool callers_waking, int64_t now_ns);

/* Cancel the timer that limits the delay of batched writes. This sends nothing. */
void redlock__batch_stop_timer(struct redlock__batch *batch);

/* Return true if the timer for batched writes is due, in which case the caller must send them.
 * Expiry also stops the timer and resets the latency estimate that enables batching, because
 * waiting did not pay off. */
bool redlock__batch_expire_timer(struct redlock__batch *batch, int64_t now_ns);

#endif
