/*
 * Measures the asynchronous API. Each key is acquired and released repeatedly from callbacks.
 */
#include <poll.h>

#include "bench/measure.h"
#include "common/clock.h"

struct loop {
    struct bench *bench;
    redlock_client *client;
    redlock_error error;
    int64_t end_ns;
    unsigned in_flight;
    uint64_t cycles;
};

struct task {
    struct loop *loop;
    redlock_lock_options options;
    char key[BENCH_KEY_SIZE];
};

static void start_cycle(const struct task *task)
{
    struct loop *loop = task->loop;
    redlock_lock *lock;

    if (redlock_start_acquire(loop->client, task->key, loop->bench->options.ttl_ms, &task->options,
                              &lock, &loop->error) == REDLOCK_OK)
        loop->in_flight++;
    else
        (void)bench_fail(loop->bench, "cannot acquire a lock: %s", loop->error.message);
}

/* The result of a failed acquire is repeated here, so this checks both operations. */
static void on_released(void *context, const redlock_lock *lock, int result)
{
    const struct task *task = context;
    struct loop *loop = task->loop;

    loop->in_flight--;
    loop->cycles++;
    if (result != REDLOCK_OK) {
        (void)redlock_poll_result(lock, &loop->error);
        (void)bench_fail(loop->bench, "a lock operation failed: %s", loop->error.message);
    }
    if (!bench_is_stopping(loop->bench) && clock_now_ns() < loop->end_ns)
        start_cycle(task);
}

static void on_event(void *context, redlock_lock *lock, redlock_event event)
{
    struct task *task = context;

    if (event == REDLOCK_EVENT_DONE &&
        redlock_start_release(lock, on_released, task) != REDLOCK_OK) {
        (void)bench_fail(task->loop->bench, "out of memory");
        task->loop->in_flight--;
    }
}

/* Run every task for `duration_ms`, but for at least one cycle. Return the cycles per second. */
static double run_tasks(struct loop *loop, const struct task *tasks, int64_t duration_ms)
{
    struct pollfd fd = {.fd = redlock_fd(loop->client), .events = POLLIN};
    int64_t start_ns = clock_now_ns();

    loop->cycles = 0;
    loop->end_ns = start_ns + clock_ms_to_ns(duration_ms);
    for (unsigned i = 0; i < loop->bench->options.workers; i++)
        start_cycle(&tasks[i]);
    while (loop->in_flight > 0) {
        (void)poll(&fd, 1, (int)redlock_next_timeout_ms(loop->client));
        (void)redlock_process(loop->client);
    }
    return (double)loop->cycles * 1e9 / (double)(clock_now_ns() - start_ns);
}

double measure_event_loop(struct bench *bench)
{
    redlock_options options = bench_client_options();
    struct loop loop = {.bench = bench, .error = {0}};
    struct task tasks[MAX_WORKERS];
    double cycles_per_s;

    options.external_loop = 1;
    loop.client = bench_new_client(bench, bench->db, &options);
    if (loop.client == NULL)
        return 0;
    for (unsigned i = 0; i < MAX_WORKERS; i++) {
        tasks[i].loop = &loop;
        bench_format_key(bench, i, tasks[i].key);
        tasks[i].options = (redlock_lock_options){0};
        tasks[i].options.on_event = on_event;
        tasks[i].options.event_context = &tasks[i];
    }
    (void)run_tasks(&loop, tasks, 0); /* This opens the connections. */
    cycles_per_s = run_tasks(&loop, tasks, bench->options.duration_ms);
    redlock_client_free(loop.client);
    return cycles_per_s;
}
