/*
 * The harness's side of the workers. A collector thread copies their records from one pipe to the
 * history. It also reaps them, so that "exit" is always the last record of a worker.
 */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "chaos/history/history.h"
#include "chaos/workload/lines.h"
#include "chaos/workload/resource.h"
#include "chaos/workload/spec.h"
#include "chaos/workload/usage.h"
#include "chaos/workload/worker.h"
#include "common/clock.h"
#include "common/subprocess.h"
#include "testkit/faketime/clock_plan.h"
#include "testkit/paths.h"

enum {
    MAX_WORKERS = 256,
    START_TIMEOUT_MS = 30000,
    SIGNAL_TIMEOUT_MS = 5000,
    COLLECT_INTERVAL_MS = 4, /* Batches avoid a context switch for every record. */
    PIPE_SIZE = 1024 * 1024
};

struct worker {
    struct workers *pool;
    char name[128];
    uint32_t number;
    pid_t pid;
    struct line_reader control;
    bool killed; /* by the harness */
    int status;  /* from waitpid(), valid once `exited` is set */
    atomic_bool exited;
};

struct workers {
    struct history *history;
    int resource_fd;
    struct resource_table *resources;
    int pipe[2];
    struct line_reader records;
    pthread_t collector;
    atomic_bool collecting;
    pthread_mutex_t reap_mutex; /* prevents signals to a process ID that has been reaped */
    struct worker *list[MAX_WORKERS];
    atomic_size_t count;
    char error[512];
};

/* ---- Collector ----------------------------------------------------------- */

/* Record a failure of the harness. Takes ownership of the text. */
static void record_error(struct workers *pool, json_t *text)
{
    history_append(pool->history, json_pack("{s:s, s:o}", "type", "error", "text", text));
}

static void collect_records(struct workers *pool)
{
    const char *line;

    while ((line = lines_read(&pool->records, 0)) != NULL) {
        json_t *record = json_loads(line, 0, NULL);

        if (record != NULL)
            history_append(pool->history, record);
        else
            record_error(pool, json_string("a worker wrote a record that is not JSON"));
    }
}

static void record_exit(const struct worker *worker)
{
    bool signaled = WIFSIGNALED(worker->status);
    int code = signaled ? WTERMSIG(worker->status) : WEXITSTATUS(worker->status);
    const char *how = "failed";

    if (code == 0)
        how = "left";
    else if (worker->killed && signaled && code == SIGKILL)
        how = "killed";
    else
        record_error(worker->pool, json_sprintf("worker %s exited with %s %d", worker->name,
                                                signaled ? "signal" : "status", code));
    history_append(worker->pool->history, json_pack("{s:s, s:s, s:s}", "type", "exit", "worker",
                                                    worker->name, "how", how));
}

/* Reap a worker whose socket has closed, and kill the rest of its process group. */
static void reap_worker(struct worker *worker)
{
    struct workers *pool = worker->pool;
    siginfo_t info;

    while (waitid(P_PID, (id_t)worker->pid, &info, WEXITED | WNOWAIT) != 0 && errno == EINTR)
        continue;
    resource_table_evict(pool->resources, worker->number);
    collect_records(pool);
    pthread_mutex_lock(&pool->reap_mutex);
    (void)kill(-worker->pid, SIGKILL);
    (void)waitpid(worker->pid, &worker->status, 0);
    record_exit(worker);
    worker->exited = true;
    pthread_mutex_unlock(&pool->reap_mutex);
}

static void *run_collector(void *context)
{
    struct workers *pool = context;
    struct pollfd sockets[MAX_WORKERS];

    while (pool->collecting) {
        size_t count = pool->count;

        for (size_t i = 0; i < count; i++) {
            struct worker *worker = pool->list[i];

            sockets[i] = (struct pollfd){.fd = worker->exited ? -1 : worker->control.fd};
        }
        (void)poll(sockets, count, COLLECT_INTERVAL_MS);
        collect_records(pool);
        for (size_t i = 0; i < count; i++)
            if (sockets[i].revents & (POLLHUP | POLLERR))
                reap_worker(pool->list[i]);
    }
    return NULL;
}

/* ---- Pool ---------------------------------------------------------------- */

/* Create the shared memory, the pipe and the collector. Returns 0 or an errno. */
static int open_pool(struct workers *pool)
{
    int error;

    pool->pipe[0] = pool->pipe[1] = -1;
    pool->resource_fd = resource_table_create();
    if (pool->resource_fd < 0)
        return errno;
    pool->resources = resource_table_map(pool->resource_fd);
    if (pool->resources == NULL || pipe2(pool->pipe, O_CLOEXEC) != 0)
        return errno;
    /* A full pipe would block workers while they hold locks. */
    (void)fcntl(pool->pipe[0], F_SETPIPE_SZ, PIPE_SIZE);
    pool->records.fd = pool->pipe[0];
    pool->collecting = true;
    error = pthread_create(&pool->collector, NULL, run_collector, pool);
    if (error != 0)
        pool->collecting = false;
    return error;
}

struct workers *workers_new(struct history *history)
{
    struct workers *pool = calloc(1, sizeof *pool);
    int error;

    if (pool == NULL)
        return NULL;
    pool->history = history;
    (void)pthread_mutex_init(&pool->reap_mutex, NULL);
    error = open_pool(pool);
    if (error != 0) {
        workers_free(pool);
        errno = error;
        return NULL;
    }
    return pool;
}

void workers_free(struct workers *pool)
{
    if (pool == NULL)
        return;
    for (size_t i = 0; i < pool->count; i++)
        worker_kill(pool->list[i]);
    if (atomic_exchange(&pool->collecting, false))
        (void)pthread_join(pool->collector, NULL);
    for (size_t i = 0; i < pool->count; i++) {
        (void)close(pool->list[i]->control.fd);
        free(pool->list[i]);
    }
    resource_table_unmap(pool->resources);
    (void)close(pool->resource_fd);
    (void)close(pool->pipe[0]);
    (void)close(pool->pipe[1]);
    (void)pthread_mutex_destroy(&pool->reap_mutex);
    free(pool);
}

/* ---- Starting a worker --------------------------------------------------- */

/* Set the pool's error from errno and return -1. */
static int fail_start(struct workers *pool, const char *action, const char *object)
{
    (void)snprintf(pool->error, sizeof pool->error, "cannot %s %.400s: %s", action, object,
                   strerror(errno));
    return -1;
}

/* Execute the worker's program. Returns its process ID, or -1 and sets the pool's error. */
static pid_t spawn_process(const struct worker *worker, const json_t *spec, int control_fd)
{
    struct workers *pool = worker->pool;
    const char *mutant = json_string_value(json_object_get(spec, "mutant"));
    const char *clock = json_string_value(json_object_get(spec, "clock"));
    char program[PATH_MAX] = "", plan[PATH_MAX], preload[PATH_MAX] = "LD_PRELOAD=", asan[PATH_MAX];
    const char *argv[] = {program, "worker", worker->name, mutant, NULL};
    const char *clock_env[] = {plan, preload, asan, NULL};
    struct subprocess_options options = {
        .argv = argv,
        .stdin_fd = control_fd,
        .stdout_fd = pool->pipe[1],
        .stderr_fd = STDERR_FILENO,
        .extra_fds = {pool->resource_fd},
    };
    pid_t pid;

    if (mutant != NULL && !paths_libexec("redlock-chaos-mutant", program, sizeof program))
        return fail_start(pool, "find", program);
    if (mutant == NULL && readlink("/proc/self/exe", program, sizeof program - 1) < 0)
        return fail_start(pool, "read", "/proc/self/exe");
    if (clock != NULL) {
        static int preload_fd = -1;
        const char *asan_options = getenv("ASAN_OPTIONS");
        size_t length = strlen(preload);

        if (!paths_preload(preload + length, sizeof preload - length))
            return fail_start(pool, "find", preload + length);
        if (!paths_fit_for_preload(preload + length, sizeof preload - length, &preload_fd))
            return fail_start(pool, "open", preload + length);
        (void)snprintf(plan, sizeof plan, CLOCK_PLAN_VARIABLE "=%s", clock);
        /* By default, ASan refuses to start behind a preloaded library. */
        (void)snprintf(asan, sizeof asan, "ASAN_OPTIONS=%s:verify_asan_link_order=0",
                       asan_options != NULL ? asan_options : "");
        options.env = clock_env;
    }
    pid = subprocess_spawn(&options);
    return pid > 0 ? pid : fail_start(pool, "run", program);
}

/* Start a process and add it to the pool. Returns NULL and sets the pool's error on failure. */
static struct worker *add_worker(struct workers *pool, const json_t *spec)
{
    const char *name = json_string_value(json_object_get(spec, "worker"));
    struct worker *worker;
    int sockets[2];

    if (pool->count == MAX_WORKERS) {
        (void)snprintf(pool->error, sizeof pool->error, "a run can start at most %d workers",
                       MAX_WORKERS);
        return NULL;
    }
    worker = calloc(1, sizeof *worker);
    if (worker == NULL || socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, sockets) != 0) {
        (void)fail_start(pool, "create", "a worker");
        free(worker);
        return NULL;
    }
    worker->pool = pool;
    worker->number = (uint32_t)spec_get_integer(spec, "number", 0);
    worker->control.fd = sockets[0];
    (void)snprintf(worker->name, sizeof worker->name, "%s", name != NULL ? name : "");
    worker->pid = spawn_process(worker, spec, sockets[1]);
    (void)close(sockets[1]);
    if (worker->pid < 0) {
        (void)close(sockets[0]);
        free(worker);
        return NULL;
    }
    pool->list[pool->count] = worker;
    pool->count++; /* publishes the entry to the collector */
    return worker;
}

struct worker *worker_start(struct workers *pool, json_t *spec)
{
    struct worker *worker = add_worker(pool, spec);
    const char *error = "the worker exited or timed out during startup";
    json_t *reply;

    if (worker == NULL) {
        json_decref(spec);
        return NULL;
    }
    /* The spec may contain passwords, so it must not be on the command line. */
    reply = worker_call(worker, spec, START_TIMEOUT_MS);
    if (reply != NULL)
        error = json_string_value(json_object_get(reply, "error"));
    (void)snprintf(pool->error, sizeof pool->error, "%s", error != NULL ? error : "");
    if (error != NULL) {
        worker_kill(worker);
        worker = NULL;
    }
    json_decref(reply);
    return worker;
}

const char *worker_error(const struct workers *pool)
{
    return pool->error;
}

/* ---- Controlling a worker ------------------------------------------------ */

pid_t worker_pid(const struct worker *worker)
{
    return worker->pid;
}

const char *worker_name(const struct worker *worker)
{
    return worker->name;
}

bool worker_is_running(struct worker *worker)
{
    return !worker->exited;
}

int worker_send(struct worker *worker, json_t *command)
{
    return lines_send_json(worker->control.fd, command) ? 0 : -1;
}

json_t *worker_receive(struct worker *worker, int timeout_ms)
{
    return lines_read_json(&worker->control, history_now() + clock_ms_to_ns(timeout_ms));
}

json_t *worker_call(struct worker *worker, json_t *command, int timeout_ms)
{
    return worker_send(worker, command) == 0 ? worker_receive(worker, timeout_ms) : NULL;
}

static void signal_group(struct worker *worker, int number)
{
    pthread_mutex_lock(&worker->pool->reap_mutex);
    if (!worker->exited)
        (void)kill(-worker->pid, number);
    if (number == SIGKILL)
        worker->killed = true;
    pthread_mutex_unlock(&worker->pool->reap_mutex);
}

static void wait_for_exit(struct worker *worker, int64_t deadline_ns)
{
    while (!worker->exited && history_now() < deadline_ns)
        clock_sleep_ns(CLOCK_NS_PER_MS);
}

void worker_pause(struct worker *worker)
{
    int64_t deadline_ns = history_now() + clock_ms_to_ns(SIGNAL_TIMEOUT_MS);

    signal_group(worker, SIGSTOP);
    while (!worker->exited && usage_measure(worker->pid).active_threads > 0) {
        if (history_now() > deadline_ns) {
            record_error(worker->pool,
                         json_sprintf("worker %s still runs after SIGSTOP", worker->name));
            return;
        }
        clock_sleep_ns(CLOCK_NS_PER_MS);
    }
}

void worker_resume(struct worker *worker)
{
    signal_group(worker, SIGCONT);
}

void worker_kill(struct worker *worker)
{
    signal_group(worker, SIGKILL);
    wait_for_exit(worker, CLOCK_NEVER);
}

void worker_request_stop(struct worker *worker)
{
    (void)shutdown(worker->control.fd, SHUT_WR);
}

int worker_stop(struct worker *worker, int timeout_ms)
{
    worker_request_stop(worker);
    wait_for_exit(worker, history_now() + clock_ms_to_ns(timeout_ms));
    worker_kill(worker);
    return worker->status == 0 ? 0 : -1;
}
