/*
 * The run command forks one runner for each of --jobs. A runner owns a set of servers, takes
 * scenarios from a queue in shared memory and writes their histories. The parent shows progress,
 * analyzes each finished history and writes the report.
 */
#include "chaos/suite.h"

#include <ctype.h>
#include <dirent.h>
#include <err.h>
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <sysexits.h>
#include <unistd.h>

#include "chaos/checker/analysis.h"
#include "chaos/report/report.h"
#include "chaos/run/run.h"
#include "chaos/scenario/catalog.h"
#include "common/clock.h"
#include "common/subprocess.h"

enum {
    POLL_MS = 50,
    TERMINAL_PROGRESS_MS = 500,
    LOG_PROGRESS_MS = 2000,
    MAX_DESCRIPTORS = 16384,
    ERROR_SIZE = 1024,
    EXIT_SIGNAL_BASE = 128
};

enum job_state {
    JOB_WAITING,
    JOB_RUNNING,
    JOB_FINISHED,
    JOB_NEEDS_PROCESSES,
    JOB_CANNOT_DROP, /* It needs drop-packets, which the runtime does not support. */
    JOB_ABORTED
};

struct job {
    const struct catalog_entry *entry;
    char history_path[PATH_MAX];
    _Atomic enum job_state state;
    _Atomic int64_t begin_ms;
    struct run_progress progress;
};

struct queue {
    atomic_size_t next;
    atomic_bool runtime_ready; /* A runner has found the server program or built the image. */
    size_t count;
    struct job jobs[];
};

struct suite {
    const struct args *args;
    const struct suite_epilogue *epilogue;
    const char *out;
    struct queue *queue; /* Shared with the runners. */
    pid_t runners[MAX_JOBS];
    unsigned started, running;
    size_t next_to_report, reported;
    json_t *report;
    int error; /* The exit status for the first failure of the harness, or 0. */
};

static volatile sig_atomic_t interrupted;

static void handle_signal(int number)
{
    interrupted = number;
    subprocess_interrupt();
}

static void install_signal_handlers(void)
{
    struct sigaction action = {.sa_handler = handle_signal};

    (void)sigaction(SIGINT, &action, NULL);
    (void)sigaction(SIGTERM, &action, NULL);
    (void)sigaction(SIGHUP, &action, NULL);
    (void)signal(SIGPIPE, SIG_IGN);
    (void)signal(SIGXFSZ, SIG_IGN);
    (void)signal(SIGCHLD, SIG_DFL);
}

/* The proxy needs two descriptors per worker and node, which can exceed the usual soft limit. */
static void raise_descriptor_limit(void)
{
    struct rlimit limit;

    if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur >= MAX_DESCRIPTORS)
        return;
    limit.rlim_cur = limit.rlim_max < MAX_DESCRIPTORS ? limit.rlim_max : MAX_DESCRIPTORS;
    (void)setrlimit(RLIMIT_NOFILE, &limit);
}

static void clear_progress(void)
{
    if (isatty(STDERR_FILENO))
        (void)fputs("\x1b[K", stderr);
}

static void report_skipped(struct suite *suite, const struct scenario *scenario, const char *reason)
{
    clear_progress();
    (void)fprintf(stderr, "skipped: %s: %s\n", scenario->name, reason);
    report_add_skipped(suite->report, scenario->name, reason);
}

/* ---- Runner processes ---- */

/* Prepare enough servers for any scenario in the queue. Returns NULL after printing an error. */
static struct db *open_servers(const struct suite *suite, const char *directory)
{
    const struct args *args = suite->args;
    struct db_options options = {.kind = args->runtime,
                                 .server = args->server,
                                 .image = args->image,
                                 .directory = directory,
                                 .uris = (const char *const *)args->uris,
                                 .ca_file = args->ca_file,
                                 .allow_tunnels = true};
    char error[ERROR_SIZE];
    struct db *db;

    for (size_t i = 0; i < suite->queue->count; i++) {
        const struct scenario *scenario = suite->queue->jobs[i].entry->scenario;

        if (options.nodes < scenario_count_servers(scenario))
            options.nodes = scenario_count_servers(scenario);
        if (scenario_uses_action(scenario, ACTION_DROP_PACKETS))
            options.own_network = true;
    }
    db = db_new(&options, error, sizeof error);
    if (db == NULL) {
        if (!interrupted)
            warnx("%s", error);
        return NULL;
    }
    if (!atomic_exchange(&suite->queue->runtime_ready, true) && !args->quiet)
        (void)fprintf(stderr, "%s, %s runtime, seed %" PRIu64 "\n", db_version(db),
                      runtime_name(db_kind(db)), args->seed);
    return db;
}

static int run_job(struct job *job, struct run_options options)
{
    const struct scenario *scenario = job->entry->scenario;
    int status;

    if (scenario_uses_action(scenario, ACTION_DROP_PACKETS) && !db_can_drop(options.db)) {
        job->state = JOB_CANNOT_DROP;
        return 0;
    }
    if (scenario->sentinels > 0 && db_kind(options.db) != DB_PROCESS) {
        job->state = JOB_NEEDS_PROCESSES;
        return 0;
    }
    options.history_path = job->history_path;
    options.progress = &job->progress;
    job->begin_ms = clock_now_ms();
    job->state = JOB_RUNNING;
    status = run_scenario(scenario, &options);
    job->state = status == 0 ? JOB_FINISHED : JOB_ABORTED;
    return status;
}

/* Run jobs until the queue is empty. Returns the runner's exit status. */
static int run_jobs(const struct suite *suite)
{
    char directory[PATH_MAX], error[ERROR_SIZE];
    struct run_options options = {.directory = directory,
                                  .seed = suite->args->seed,
                                  .client = suite->args->client.we_wordv,
                                  .interrupted = &interrupted};
    size_t index;
    int status;

    if (db_create_directory(directory, sizeof directory, error, sizeof error) != 0) {
        warnx("%s", error);
        return EX_SOFTWARE;
    }
    options.db = open_servers(suite, directory);
    status = options.db != NULL ? 0 : EX_UNAVAILABLE;
    while (status == 0 && !interrupted && (index = suite->queue->next++) < suite->queue->count)
        status = run_job(&suite->queue->jobs[index], options);
    db_free(options.db);
    db_remove_directory(directory);
    return interrupted ? EXIT_SIGNAL_BASE + interrupted : status;
}

static void start_runner(struct suite *suite)
{
    pid_t parent = getpid();
    pid_t pid = fork();

    if (pid == 0) {
        /* The runner cleans up even if the parent is killed. */
        (void)prctl(PR_SET_PDEATHSIG, SIGTERM);
        exit(getppid() == parent ? run_jobs(suite) : EX_SOFTWARE);
    }
    if (pid < 0) {
        warn("cannot start a runner");
        suite->error = EX_SOFTWARE;
        return;
    }
    suite->runners[suite->started++] = pid;
    suite->running++;
}

/* ---- The parent process ---- */

static void reap_runners(struct suite *suite)
{
    for (unsigned i = 0; i < suite->started; i++) {
        int status;

        if (suite->runners[i] == 0 || waitpid(suite->runners[i], &status, WNOHANG) <= 0)
            continue;
        suite->runners[i] = 0;
        suite->running--;
        if (WIFSIGNALED(status))
            warnx("a runner died from signal %d; run `redlock-chaos clean`", WTERMSIG(status));
        if (suite->error == 0)
            suite->error = WIFEXITED(status) ? WEXITSTATUS(status) : EX_SOFTWARE;
    }
}

static void stop_runners(const struct suite *suite)
{
    for (unsigned i = 0; i < suite->started; i++)
        if (suite->runners[i] != 0)
            (void)kill(suite->runners[i], SIGTERM);
}

static void report_job(struct suite *suite, const struct job *job)
{
    char error[ERROR_SIZE];
    struct analysis *analysis = analyze_history(job->history_path, error, sizeof error);
    const json_t *result;
    char *replay;

    clear_progress();
    if (analysis == NULL) {
        warnx("%s: %s", job->history_path, error);
        report_add_unfinished(suite->report, job->entry->scenario->name);
        suite->error = EX_SOFTWARE;
        return;
    }
    replay = args_replay_command(suite->args, job->entry->source,
                                 json_string_value(json_object_get(analysis->run, "runtime")));
    result = report_add_run(suite->report, analysis, strrchr(job->history_path, '/') + 1, replay);
    suite->reported++;
    if (!suite->args->quiet && (suite->epilogue == NULL || analysis->verdict != VERDICT_PASS))
        report_print_run(result, stderr);
    free(replay);
    analysis_free(analysis);
}

/* Add finished jobs to the report in the order of the queue. */
static void report_finished_jobs(struct suite *suite)
{
    for (; suite->next_to_report < suite->queue->count; suite->next_to_report++) {
        const struct job *job = &suite->queue->jobs[suite->next_to_report];
        enum job_state state = job->state;

        if (state == JOB_FINISHED)
            report_job(suite, job);
        else if (state == JOB_CANNOT_DROP)
            report_skipped(suite, job->entry->scenario,
                           "drop-packets needs --runtime process, root and iptables");
        else if (state == JOB_NEEDS_PROCESSES)
            report_skipped(suite, job->entry->scenario, "Sentinels need --runtime process");
        else if (state == JOB_ABORTED || suite->running == 0)
            report_add_unfinished(suite->report, job->entry->scenario->name);
        else
            break;
    }
}

static int64_t estimate_remaining_s(const struct suite *suite)
{
    int64_t total_ms = 0, longest_ms = 0;

    for (size_t i = suite->next_to_report; i < suite->queue->count; i++) {
        const struct job *job = &suite->queue->jobs[i];
        int64_t remaining_ms = scenario_estimate_ms(job->entry->scenario);

        if (job->state == JOB_RUNNING)
            remaining_ms -= clock_now_ms() - job->begin_ms;
        if (job->state > JOB_RUNNING || remaining_ms < 0)
            continue;
        total_ms += remaining_ms;
        if (remaining_ms > longest_ms)
            longest_ms = remaining_ms;
    }
    total_ms /= suite->args->jobs;
    if (total_ms < longest_ms)
        total_ms = longest_ms;
    if (suite->epilogue != NULL)
        total_ms += suite->epilogue->estimate_ms;
    return total_ms / 1000 + 1;
}

/* Show the oldest running job. On a terminal, the next line overwrites this one. */
static void print_progress(const struct suite *suite)
{
    const struct job *job = &suite->queue->jobs[suite->next_to_report];
    int64_t remaining_s = estimate_remaining_s(suite);

    if (suite->args->quiet || suite->next_to_report == suite->queue->count ||
        job->state != JOB_RUNNING)
        return;
    clear_progress();
    (void)fprintf(stderr, "[%zu/%zu] %.24s: step %u/%zu, %u locks, about %d:%02d left%c",
                  suite->next_to_report + 1, suite->queue->count, job->entry->scenario->name,
                  job->progress.step, job->entry->scenario->step_count, job->progress.acquired,
                  (int)(remaining_s / 60), (int)(remaining_s % 60),
                  isatty(STDERR_FILENO) ? '\r' : '\n');
}

static void supervise_runners(struct suite *suite)
{
    int64_t next_progress_ms = 0;
    bool stopping = false;

    start_runner(suite);
    while (suite->running > 0) {
        (void)poll(NULL, 0, POLL_MS);
        if (!stopping && (interrupted || suite->error != 0)) {
            stopping = true;
            stop_runners(suite);
        }
        if (!stopping && suite->queue->runtime_ready && suite->started < suite->args->jobs &&
            suite->started < suite->queue->count)
            start_runner(suite);
        reap_runners(suite);
        report_finished_jobs(suite);
        if (clock_now_ms() >= next_progress_ms) {
            print_progress(suite);
            next_progress_ms =
                clock_now_ms() + (isatty(STDERR_FILENO) ? TERMINAL_PROGRESS_MS : LOG_PROGRESS_MS);
        }
    }
    clear_progress();
}

/* Write the report. Returns the exit status of the command. */
static int finish_report(struct suite *suite)
{
    int status = EX_UNAVAILABLE;

    if (suite->reported > 0)
        status = report_finish(suite->report, suite->out, suite->args->json);
    if (suite->error != 0 && status != VERDICT_UNSAFE)
        return suite->error;
    if (suite->reported == 0 && !interrupted)
        warnx("every selected scenario was skipped");
    return status < 0 ? EX_SOFTWARE : status;
}

static bool is_empty_directory(const char *path)
{
    DIR *directory = opendir(path);
    const struct dirent *entry;
    bool empty = true;

    if (directory == NULL)
        return false;
    while (empty && (entry = readdir(directory)) != NULL)
        empty = strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0;
    (void)closedir(directory);
    return empty;
}

/* Create a directory that is named after the time, with a number if another run has taken that
 * name. Returns false and sets errno on failure. */
static bool create_default_directory(char *path, size_t size)
{
    time_t now = time(NULL);
    struct tm local;
    size_t length = strftime(path, size, "redlock-chaos-%Y%m%d-%H%M%S", localtime_r(&now, &local));

    for (unsigned number = 2; mkdir(path, 0777) != 0; number++) {
        if (errno != EEXIST)
            return false;
        (void)snprintf(path + length, size - length, "-%u", number);
    }
    return true;
}

int suite_begin(const struct args *args, struct output *output)
{
    if (args->out != NULL) {
        output->path = args->out;
        output->created = mkdir(args->out, 0777) == 0;
    } else {
        output->path = output->default_path;
        output->created =
            create_default_directory(output->default_path, sizeof output->default_path);
    }
    if (!output->created && errno != EEXIST) {
        warnx("%s: %s; choose another --out", output->path, strerror(errno));
        return EX_SOFTWARE;
    }
    if (!output->created && !is_empty_directory(output->path)) {
        warnx("%s is not an empty directory; choose another --out", output->path);
        return EX_USAGE;
    }
    install_signal_handlers();
    raise_descriptor_limit();
    return 0;
}

int suite_end(const struct output *output, int status)
{
    if (output->created)
        (void)rmdir(output->path);
    if (!interrupted)
        return status;
    warnx("interrupted; the servers and workers have been stopped");
    return EXIT_SIGNAL_BASE + interrupted;
}

static int run_queue(struct suite *suite)
{
    if (suite->queue->count > 0) {
        (void)db_clean_up_dead_runs(stderr);
        supervise_runners(suite);
    }
    if (suite->epilogue != NULL && suite->reported > 0)
        suite->epilogue->run(suite->epilogue->context, suite->report, suite->out);
    return finish_report(suite);
}

static void add_job(struct suite *suite, const struct catalog_entry *entry)
{
    struct job *job = &suite->queue->jobs[suite->queue->count++];
    char name[64];

    (void)snprintf(name, sizeof name, "%s", entry->scenario->name);
    for (char *c = name; *c != '\0'; c++)
        if (!isalnum((unsigned char)*c))
            *c = '-';
    job->entry = entry;
    (void)snprintf(job->history_path, sizeof job->history_path, "%s/%02zu-%s.jsonl", suite->out,
                   suite->queue->count, name);
}

int suite_run_catalog(const struct args *args, const struct catalog *catalog,
                      const struct suite_epilogue *epilogue)
{
    size_t size = sizeof(struct queue) + catalog->count * sizeof(struct job);
    struct suite suite = {.args = args, .epilogue = epilogue};
    struct output output;
    int status = suite_begin(args, &output);

    if (status != 0)
        return status;
    suite.out = output.path;
    suite.queue = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (suite.queue == MAP_FAILED) {
        warn("cannot allocate the job queue");
        return suite_end(&output, EX_SOFTWARE);
    }
    suite.report = report_new(args->argc, args->argv);
    for (size_t i = 0; i < catalog->count; i++) {
        const struct scenario *scenario = catalog->entries[i].scenario;

        if (scenario->skip_reason[0] != '\0')
            report_skipped(&suite, scenario, scenario->skip_reason);
        else
            add_job(&suite, &catalog->entries[i]);
    }
    status = run_queue(&suite);
    json_decref(suite.report);
    (void)munmap(suite.queue, size);
    return suite_end(&output, status);
}

int suite_run(const struct args *args)
{
    struct catalog catalog = {0};
    bool valid = true;
    int status;

    for (int i = 0; i < args->operand_count; i++)
        if (!catalog_add(&catalog, args->operands[i], &args->overrides))
            valid = false;
    status = valid ? suite_run_catalog(args, &catalog, NULL) : EX_USAGE;
    catalog_free(&catalog);
    return status;
}

int suite_check(const struct args *args)
{
    json_t *report = report_new(args->argc, args->argv);
    int status;

    for (int i = 0; i < args->operand_count; i++) {
        char error[ERROR_SIZE];
        struct analysis *analysis = analyze_history(args->operands[i], error, sizeof error);

        if (analysis == NULL) {
            warnx("%s: %s", args->operands[i], error);
            json_decref(report);
            return EX_USAGE;
        }
        (void)report_add_run(report, analysis, args->operands[i], NULL);
        analysis_free(analysis);
    }
    status = report_finish(report, NULL, args->json);
    json_decref(report);
    return status;
}
