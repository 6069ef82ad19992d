/* Creates the report and writes its files. */
#include "chaos/report/report.h"

#include <errno.h>
#include <limits.h>
#include <string.h>
#include <sys/utsname.h>
#include <time.h>
#include <unistd.h>

#include "chaos/checker/analysis.h"
#include "chaos/report/document.h"

#define SCHEMA_VERSION 1
#define DUMP_FLAGS (JSON_COMPACT | JSON_REAL_PRECISION(12))
#define DATA_PLACEHOLDER "{{report}}"

/* template.html with its style sheet and scripts inlined, or "" in a build without d3. */
extern const unsigned char report_page[];

/* Store the command line, without any arguments that could be URIs with credentials. */
static void add_command(json_t *report, int argc, char **argv)
{
    doc_set(report, "command", json_string("redlock-chaos"));
    for (int i = 1; i < argc; i++) {
        const char *word = strchr(argv[i], '@') != NULL ? "[redacted]" : argv[i];

        doc_set(report, "command", doc_format("%s %s", doc_get_text(report, "command"), word));
    }
}

static void add_environment(json_t *report)
{
    json_t *environment = doc_set(report, "environment", json_object());
    struct utsname system = {0};

    (void)uname(&system);
    doc_set(environment, "version", json_string(CHAOS_VERSION));
    doc_set(environment, "kernel", doc_format("%s %s", system.sysname, system.release));
    doc_set(environment, "machine", doc_format("%s", system.machine));
    doc_set(environment, "cpus", json_integer(sysconf(_SC_NPROCESSORS_ONLN)));
}

json_t *report_new(int argc, char **argv)
{
    json_t *report = json_object();
    time_t now = time(NULL);
    struct tm utc;
    char created[32];

    (void)strftime(created, sizeof created, "%Y-%m-%dT%H:%M:%SZ", gmtime_r(&now, &utc));
    doc_set(report, "schema", json_integer(SCHEMA_VERSION));
    doc_set(report, "created", json_string(created));
    add_command(report, argc, argv);
    add_environment(report);
    doc_set(report, "runs", json_array());
    doc_set(report, "skipped", json_array());
    doc_set(report, "unfinished", json_array());
    return report;
}

void report_add_skipped(json_t *report, const char *scenario, const char *reason)
{
    json_t *entry = doc_append(json_object_get(report, "skipped"), json_object());

    doc_set(entry, "scenario", doc_format("%s", scenario));
    doc_set(entry, "reason", doc_format("%s", reason));
}

void report_add_unfinished(json_t *report, const char *scenario)
{
    doc_append(json_object_get(report, "unfinished"), doc_format("%s", scenario));
}

static enum verdict find_worst_verdict(const json_t *report)
{
    static const enum verdict worst_first[] = {VERDICT_UNSAFE, VERDICT_FAIL, VERDICT_INCONCLUSIVE};
    const json_t *runs = json_object_get(report, "runs");

    for (size_t k = 0; k < sizeof worst_first / sizeof *worst_first; k++) {
        const char *name = verdict_name(worst_first[k]);

        for (size_t i = 0; i < json_array_size(runs); i++)
            if (strcmp(doc_get_text(json_array_get(runs, i), "verdict"), name) == 0)
                return worst_first[k];
    }
    if (json_array_size(json_object_get(report, "unfinished")) > 0)
        return VERDICT_INCONCLUSIVE;
    return VERDICT_PASS;
}

static bool write_json(const json_t *report, FILE *stream)
{
    return json_dumpf(report, stream, DUMP_FLAGS) == 0 && putc('\n', stream) != EOF;
}

/* Write JSON text inside a <script> element. Without '<', no string can close the element. */
static int write_escaped(const char *text, size_t size, void *stream)
{
    for (size_t i = 0; i < size; i++)
        if ((text[i] == '<' ? fputs("\\u003c", stream) : putc(text[i], stream)) == EOF)
            return -1;
    return 0;
}

static bool write_html(const json_t *report, FILE *stream)
{
    const char *page = (const char *)report_page;
    const char *placeholder = strstr(page, DATA_PLACEHOLDER);

    return fwrite(page, (size_t)(placeholder - page), 1, stream) == 1 &&
           json_dump_callback(report, write_escaped, stream, DUMP_FLAGS) == 0 &&
           fputs(placeholder + strlen(DATA_PLACEHOLDER), stream) != EOF;
}

/* Write to `temporary` and rename it to `path`. Returns 0 or an errno value. */
static int write_atomically(const json_t *report, report_writer *writer, const char *temporary,
                            const char *path)
{
    FILE *stream = fopen(temporary, "wxe");

    if (stream == NULL)
        return errno;

    int error = writer(report, stream) ? 0 : errno;
    if (fclose(stream) != 0 && error == 0)
        error = errno;
    if (error == 0 && rename(temporary, path) != 0)
        error = errno;
    if (error != 0)
        (void)unlink(temporary);
    return error;
}

bool report_save(const json_t *report, report_writer *writer, const char *directory,
                 const char *name)
{
    char path[PATH_MAX], temporary[PATH_MAX];
    int error = ENAMETOOLONG;

    if (snprintf(path, sizeof path, "%s/%s", directory, name) < PATH_MAX &&
        snprintf(temporary, sizeof temporary, "%s.tmp", path) < PATH_MAX)
        error = write_atomically(report, writer, temporary, path);
    if (error != 0)
        (void)fprintf(stderr, "redlock-chaos: cannot write %s: %s. Choose another --out.\n", path,
                      strerror(error));
    return error == 0;
}

bool report_publish(const json_t *report, const char *directory, bool json, report_printer *print)
{
    bool has_page = report_page[0] != '\0';
    bool saved = directory != NULL && report_save(report, write_json, directory, "report.json") &&
                 (!has_page || report_save(report, write_html, directory, "report.html"));

    /* main() reports errors on stdout. */
    if (json)
        (void)write_json(report, stdout);
    else
        print(report, stdout);
    (void)fflush(stdout);

    if (saved)
        (void)fprintf(stderr, "Report: %s/report.%s\n", directory, has_page ? "html" : "json");
    if (saved && !has_page)
        (void)fputs("For an HTML report, install d3 (libjs-d3), run CMake again and rebuild.\n",
                    stderr);
    return saved || directory == NULL;
}

int report_finish(json_t *report, const char *directory, bool json)
{
    enum verdict verdict = find_worst_verdict(report);

    doc_set(report, "verdict", json_string(verdict_name(verdict)));
    return report_publish(report, directory, json, report_print) ? (int)verdict : -1;
}
