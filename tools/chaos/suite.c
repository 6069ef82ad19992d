/*
 * One play: fresh servers, the scenario's own code, then the verdict, from the history file alone.
 * What is there when the user interrupts is reported; what was being played then is not.
 */
#include "chaos/suite.h"

#include <dirent.h>
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "chaos/checker/analysis.h"
#include "chaos/report/report.h"
#include "chaos/scenario/registry.h"
#include "testkit/faketime/clock_plan.h"

enum {
    PATH_LEN = 4096,
    TEXT_LEN = 1024
};

struct series {
    const struct args *args;
    struct stage stage;
    char directory[PATH_LEN];
    char out[PATH_LEN];
    bool out_made; /* by us */
    json_t *report;
    size_t count;
    bool terminal;
    bool own_network; /* a scenario wants to drop packets */
    int last_second;
};

/* For the handler. */
static volatile int interrupted;

static void on_signal(int number)
{
    interrupted = number;
    db_interrupt();
}

static void catch_signals(void)
{
    struct sigaction action = {.sa_handler = on_signal};

    (void)sigaction(SIGINT, &action, NULL);
    (void)sigaction(SIGTERM, &action, NULL);
    (void)sigaction(SIGHUP, &action, NULL);
    action.sa_handler = SIG_IGN;
    (void)sigaction(SIGPIPE, &action, NULL);
    (void)sigaction(SIGXFSZ, &action, NULL); /* then a file that gets too large is an error */
}

/* ---- the line of the moment -------------------------------------------------- */

static void show_progress(void *context, const struct run *run)
{
    struct series *series = context;
    struct glance glance = run_glance(run);
    int second = (int)(glance.elapsed_ms / 1000);

    if (second == series->last_second)
        return;
    series->last_second = second;
    (void)fprintf(
        stderr,
        "%s%-22s %3d s  %-16.16s faults %u  locks %llu  probes %llu/%llu  violations %llu%s",
        series->terminal ? "\r" : "", run_name(run), second, glance.phase, glance.faults,
        (unsigned long long)glance.acquired, (unsigned long long)glance.probed,
        (unsigned long long)glance.probes, (unsigned long long)glance.violations,
        series->terminal ? "\x1b[K" : "\n");
}

/* ---- the places ------------------------------------------------------------------ */

static bool is_empty(const char *path)
{
    DIR *directory = opendir(path);
    struct dirent *entry;
    bool empty = directory != NULL;

    while (empty && (entry = readdir(directory)) != NULL)
        empty = strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0;
    if (directory != NULL)
        (void)closedir(directory);
    return empty;
}

/* New, or an empty directory. */
static int make_out(struct series *series)
{
    const char *wanted = series->args->out;
    char name[64];
    time_t now = time(NULL);
    struct tm local;

    if (wanted == NULL) {
        (void)strftime(name, sizeof name, "redlock-chaos-%Y%m%d-%H%M%S", localtime_r(&now, &local));
        wanted = name;
    }
    (void)snprintf(series->out, sizeof series->out, "%s", wanted);
    series->out_made = mkdir(series->out, 0777) == 0;
    if (series->out_made)
        return -1;
    if (errno != EEXIST) {
        (void)fprintf(stderr, "redlock-chaos: %s: %s; give another --out\n", series->out,
                      strerror(errno));
        return EXIT_INTERNAL;
    }
    if (is_empty(series->out))
        return -1;
    (void)fprintf(stderr, "redlock-chaos: %s is no empty directory; give another --out\n",
                  series->out);
    return EXIT_USAGE;
}

static int begin(struct series *series)
{
    const struct args *args = series->args;
    struct db_options options = {.kind = args->db,
                                 .nodes = RUN_NODES,
                                 .server = args->server,
                                 .image = args->image,
                                 .directory = series->directory,
                                 .own_network = series->own_network};
    char text[TEXT_LEN];
    int status;

    catch_signals();
    status = make_out(series); /* what is quick is found out first */
    if (status >= 0)
        return status;
    (void)db_clean_up_dead_runs(stderr);
    if (db_create_directory(series->directory, sizeof series->directory, text, sizeof text) != 0) {
        (void)fprintf(stderr, "redlock-chaos: %s\n", text);
        return interrupted ? EXIT_SIGNAL + interrupted : EXIT_INTERNAL;
    }
    series->stage.db = db_new(&options, text, sizeof text);
    if (series->stage.db == NULL) {
        (void)fprintf(stderr, "redlock-chaos: %s\n", text);
        return interrupted ? EXIT_SIGNAL + interrupted : EXIT_MISSING;
    }
    if (!args->quiet)
        (void)fprintf(stderr, "%s, %s, seed %llu; report: %s\n",
                      db_kind(series->stage.db) == DB_DOCKER ? "containers" : "local processes",
                      db_version(series->stage.db), (unsigned long long)series->stage.seed,
                      series->out);
    return -1;
}

/* ---- one play ------------------------------------------------------------------------ */

struct part { /* what is to be played */
    const char *name, *title, *row;
    enum mode mode;
    const struct conditions *conditions;
    play *play;
};

/* The command that plays the same schedule. */
static char *again_of(const struct series *series, const struct part *part)
{
    const struct args *args = series->args;
    bool row = part->row != NULL;
    char *text = NULL;
    size_t size;
    FILE *stream = open_memstream(&text, &size);

    if (stream == NULL)
        return NULL;
    (void)fprintf(stream, "redlock-chaos %s --seed %llu --runtime %s", row ? "compare" : "run",
                  (unsigned long long)series->stage.seed,
                  db_kind(series->stage.db) == DB_DOCKER ? "docker" : "process");
    if (args->quick)
        (void)fputs(" --quick", stream);
    if (!row && args->mode_given)
        (void)fprintf(stream, " --mode %s", mode_name(part->mode));
    if (args->seconds != 0)
        (void)fprintf(stream, " --seconds %lld", (long long)args->seconds);
    if (args->server != NULL)
        (void)fprintf(stream, " --server '%s'", args->server);
    if (args->image != NULL)
        (void)fprintf(stream, " --image '%s'", args->image);
    for (const char **word = args->peer; word != NULL && *word != NULL; word++)
        (void)fprintf(stream, "%s%s", word == args->peer ? " --peer '" : " ", *word);
    (void)fprintf(stream, "%s '%s'", args->peer != NULL ? "'" : "", row ? part->row : part->name);
    return fclose(stream) == 0 ? text : NULL;
}

static void add_chapter(struct series *series, const struct part *part, const char *file,
                        struct analysis *analysis)
{
    char *replay = again_of(series, part);
    const json_t *run = report_add_run(series->report, analysis, file, replay);

    series->count++;
    if (!series->args->quiet)
        report_print_run(run, stderr);
    free(replay);
    analysis_free(analysis);
}

/* -1: go on; else an exit status. */
static int play_part(struct series *series, const struct part *part)
{
    char path[PATH_LEN + 128], file[128], text[TEXT_LEN];
    struct analysis *analysis;
    struct run *run;
    int error;

    (void)snprintf(file, sizeof file, "%02zu-%s-%s.jsonl", series->count + 1, part->name,
                   mode_name(part->mode));
    for (char *c = file; *c != '\0'; c++)
        if (*c == ' ')
            *c = '-';
    (void)snprintf(path, sizeof path, "%s/%s", series->out, file);
    run = run_new(&series->stage, part->name, part->title, part->mode, part->conditions, path, text,
                  sizeof text);
    if (run == NULL) {
        bool begun = unlink(path) == 0; /* the file is made first */

        if (interrupted)
            return EXIT_SIGNAL + interrupted;
        (void)fprintf(stderr, "redlock-chaos: %s: %s\n", part->name, text);
        return begun ? EXIT_MISSING : EXIT_INTERNAL;
    }
    part->play(run);
    error = run_free(run);
    if (error != 0 || interrupted) {
        (void)unlink(path); /* nothing half-written */
        if (interrupted)
            return EXIT_SIGNAL + interrupted;
        (void)fprintf(stderr, "redlock-chaos: %s: %s\n", path, strerror(error));
        return EXIT_INTERNAL;
    }
    analysis = analyze_history(path, text, sizeof text);
    if (analysis == NULL) {
        (void)fprintf(stderr, "redlock-chaos: %s: %s\n", path, text);
        return EXIT_INTERNAL;
    }
    add_chapter(series, part, file, analysis);
    return -1;
}

/* ---- the report ------------------------------------------------------------------------- */

static int finish(struct series *series, int status)
{
    db_free(series->stage.db);
    if (series->directory[0] != '\0')
        (void)db_remove_directory(series->directory);
    if (series->count > 0) {
        int verdict = report_finish(series->report, series->out, series->args->json);

        if (status < 0 || (status < EXIT_SIGNAL && verdict == VERDICT_UNSAFE))
            status = verdict;
    } else {
        json_decref(series->report);
        if (series->out_made)
            (void)rmdir(series->out);
    }
    if (status > EXIT_SIGNAL)
        (void)fprintf(stderr, "redlock-chaos: interrupted; everything it started is ended\n");
    return status < 0 ? EXIT_INTERNAL : status;
}

static bool prepare(struct series *series, const struct args *args, int argc, char **argv)
{
    *series = (struct series){.args = args, .last_second = -1};
    series->stage = (struct stage){
        .seed = args->seeded ? args->seed : (uint64_t)clock_real_ns(CLOCK_REALTIME) % 1000000007,
        .directory = series->directory,
        .quick = args->quick,
        .storm_ms = (args->seconds != 0 ? args->seconds : 600) * 1000,
        .peer = args->peer,
        .argc = argc,
        .argv = argv,
        .interrupted = &interrupted,
        .progress = args->quiet ? NULL : show_progress,
        .progress_context = series};
    series->terminal = isatty(STDERR_FILENO);
    series->report = report_new(argc, argv);
    return true;
}

/* ---- run ------------------------------------------------------------------------------------ */

static bool wanted(const struct args *args, const struct scenario *scenario)
{
    for (int i = 0; i < args->name_count; i++) {
        const char *name = args->names[i];

        if (strcmp(name, scenario->name) == 0 || (strcmp(name, "all") == 0 && !scenario->apart) ||
            (strcmp(name, "smoke") == 0 && scenario->smoke))
            return true;
    }
    return false;
}

static bool known(const struct args *args)
{
    bool all = true;

    for (int i = 0; i < args->name_count; i++) {
        const char *name = args->names[i];

        if (strcmp(name, "all") != 0 && strcmp(name, "smoke") != 0 &&
            scenario_named(name) == NULL) {
            (void)fprintf(stderr,
                          "redlock-chaos: there is no scenario '%s'; see: redlock-chaos list\n",
                          name);
            all = false;
        }
    }
    return all;
}

static int play_scenario(struct series *series, const struct scenario *scenario)
{
    struct part part = {.name = scenario->name,
                        .title = scenario->title,
                        .mode = series->args->mode_given ? series->args->mode : scenario->mode,
                        .conditions = &scenario->conditions,
                        .play = scenario->play};

    if (scenario->own_network && !db_can_drop(series->stage.db)) {
        (void)fprintf(stderr,
                      "%-22s skipped: it drops packets in a network of its own, which needs "
                      "--runtime process, root and iptables\n",
                      scenario->name);
        return -1;
    }
    if ((scenario->own || scenario->conditions.control != NULL) && series->args->peer != NULL) {
        (void)fprintf(stderr, "%-22s skipped: it is about %s\n", scenario->name,
                      scenario->own ? "what only our own client has or says"
                                    : "a weakened client of our own");
        return -1;
    }
    return play_part(series, &part);
}

int suite_run(const struct args *args, int argc, char **argv)
{
    struct series series;
    int status;

    if (!known(args))
        return EXIT_USAGE;
    if (!prepare(&series, args, argc, argv))
        return EXIT_INTERNAL;
    for (size_t i = 0; i < scenario_count; i++)
        series.own_network =
            series.own_network || (scenarios[i].own_network && wanted(args, &scenarios[i]));
    status = begin(&series);
    for (size_t i = 0; i < scenario_count && status < 0; i++)
        if (wanted(args, &scenarios[i]))
            status = play_scenario(&series, &scenarios[i]);
    if (status < 0 && series.count == 0)
        status = EXIT_MISSING; /* all were skipped */
    return finish(&series, status);
}

/* ---- compare -----------------------------------------------------------------------------------
 */

static bool row_wanted(const struct args *args, const char *name)
{
    for (int i = 0; i < args->name_count; i++)
        if (strcmp(args->names[i], name) == 0)
            return true;
    return args->name_count == 0;
}

static bool rows_known(const struct args *args)
{
    for (int i = 0; i < args->name_count; i++) {
        bool found = false;

        for (size_t k = 0; k < row_count; k++)
            found = found || strcmp(args->names[i], rows[k].name) == 0;
        if (!found) {
            (void)fprintf(stderr, "redlock-chaos: there is no row '%s'; see: redlock-chaos list\n",
                          args->names[i]);
            return false;
        }
    }
    return true;
}

int suite_compare(const struct args *args, int argc, char **argv)
{
    struct series series;
    int status;

    if (!rows_known(args))
        return EXIT_USAGE;
    if (!prepare(&series, args, argc, argv))
        return EXIT_INTERNAL;
    status = begin(&series);
    for (size_t i = 0; i < row_count; i++) {
        for (enum mode mode = MODE_REDLOCK; mode <= MODE_REPLICA_WAIT && status < 0; mode++) {
            struct conditions conditions = rows[i].conditions;
            struct part part = {.name = rows[i].name,
                                .title = rows[i].title,
                                .row = rows[i].name,
                                .mode = mode,
                                .conditions = &conditions,
                                .play = rows[i].play};

            conditions.no_guard = rows[i].as_used && mode != MODE_REDLOCK;
            if (row_wanted(args, rows[i].name))
                status = play_part(&series, &part);
        }
    }
    return finish(&series, status);
}

/* ---- check
 * ---------------------------------------------------------------------------------------- */

int suite_check(const struct args *args)
{
    json_t *report = report_new(0, NULL);

    for (int i = 0; i < args->name_count; i++) {
        char text[TEXT_LEN];
        struct analysis *analysis = analyze_history(args->names[i], text, sizeof text);

        if (analysis == NULL) {
            (void)fprintf(stderr, "redlock-chaos: %s: %s\n", args->names[i], text);
            json_decref(report);
            return EXIT_USAGE;
        }
        report_add_run(report, analysis, args->names[i], NULL);
        analysis_free(analysis);
    }
    return report_finish(report, NULL, args->json);
}
