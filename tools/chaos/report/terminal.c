/* Prints the summary of a report as plain text. */
#include <math.h>
#include <string.h>

#include "chaos/report/comparison.h"
#include "chaos/report/document.h"
#include "chaos/report/report.h"
#include "common/duration.h"

enum {
    NAME_WIDTH = 28,
    MODE_WIDTH = 8
};

/* Print UTF-8 text, padded to `width` bytes. The text can come from a server or an external client,
 * so C0 and C1 control characters are replaced. */
static void print_untrusted(FILE *stream, const char *text, int width)
{
    for (const unsigned char *c = (const unsigned char *)text; *c != '\0'; c++, width--) {
        bool is_c1 = c[0] == 0xC2 && c[1] >= 0x80 && c[1] < 0xA0;

        (void)putc(is_c1 || *c < ' ' || *c == 0x7F ? '?' : *c, stream);
        if (is_c1)
            c++;
    }
    (void)fprintf(stream, "%*s", width > 0 ? width : 0, "");
}

static bool has_passed(const json_t *run)
{
    return strcmp(doc_get_text(run, "verdict"), "pass") == 0;
}

/* Return the mode for which a run's verdict holds. */
static const char *get_mode(const json_t *run)
{
    const char *mode = doc_get_text(json_object_get(run, "settings"), "mode");

    return mode[0] != '\0' ? mode : "unknown";
}

static void print_verdict(const json_t *run, FILE *stream)
{
    (void)fprintf(stream, " %s in ", doc_get_text(run, "verdict"));
    print_untrusted(stream, get_mode(run), 0);
    (void)fputs(" mode", stream);
}

void report_print_run(const json_t *run, FILE *stream)
{
    print_untrusted(stream, doc_get_text(run, "scenario"), NAME_WIDTH);
    print_verdict(run, stream);
    (void)fprintf(stream, " (%s",
                  doc_get_flag(run, "negative_control") ? "negative control; " : "");
    print_untrusted(stream, doc_get_text(run, "outcome"), 0);
    (void)fputs(")\n", stream);
}

static void print_row(const json_t *run, FILE *stream)
{
    const json_t *metrics = json_object_get(run, "metrics");
    double availability = doc_get_number(metrics, "probe.availability");
    double outage_ms = doc_get_number(metrics, "probe.outage_ms");
    const json_t *checkers = json_object_get(run, "checkers");
    char percent[16] = "-", outage[DURATION_TEXT_LEN] = "-";
    double violations = 0, unexpected = 0;

    /* Round down, so that 100% means that no probe failed. */
    if (!isnan(availability))
        (void)snprintf(percent, sizeof percent, "%g%%", floor(availability * 1000 + 1e-6) / 10);
    if (!isnan(outage_ms))
        duration_text(llround(outage_ms), outage);
    for (size_t i = 0; i < json_array_size(checkers); i++) {
        violations += doc_get_number(json_array_get(checkers, i), "violations");
        unexpected += doc_get_number(json_array_get(checkers, i), "unexpected");
    }

    print_untrusted(stream, doc_get_text(run, "scenario"), NAME_WIDTH);
    (void)fprintf(stream, " %-12s ", doc_get_text(run, "verdict"));
    print_untrusted(stream, get_mode(run), MODE_WIDTH);
    (void)fprintf(stream, " %6.0f %10s %8s  %.0f", doc_get_number(run, "locks"), percent, outage,
                  violations);
    if (doc_get_flag(run, "negative_control"))
        (void)fputs(" (negative control)", stream);
    else if (violations > 0 && unexpected == 0)
        (void)fputs(" (allowed)", stream);
    (void)putc('\n', stream);
}

static void print_field(const json_t *run, const char *key, FILE *stream)
{
    const char *text = doc_get_text(run, key);

    if (text[0] == '\0')
        return;
    (void)fprintf(stream, "  %s: ", key);
    print_untrusted(stream, text, 0);
    (void)putc('\n', stream);
}

static void print_failures(const json_t *runs, FILE *stream)
{
    for (size_t i = 0; i < json_array_size(runs); i++) {
        const json_t *run = json_array_get(runs, i);

        if (has_passed(run))
            continue;
        (void)putc('\n', stream);
        print_untrusted(stream, doc_get_text(run, "scenario"), 0);
        (void)putc(':', stream);
        print_verdict(run, stream);
        (void)putc('\n', stream);
        print_field(run, "outcome", stream);
        print_field(run, "history", stream);
        print_field(run, "replay", stream);
    }
}

/* Print the length and name of one of the report's lists, unless it is empty. */
static void print_count(const json_t *report, const char *list, FILE *stream)
{
    size_t count = json_array_size(json_object_get(report, list));

    if (count > 0)
        (void)fprintf(stream, ", %zu %s", count, list);
}

static void print_scenarios(const json_t *report, FILE *stream)
{
    const json_t *runs = json_object_get(report, "runs");
    size_t count = json_array_size(runs), passed = 0;
    bool has_controls = false;

    (void)fprintf(stream, "\n%-*s %-12s %-*s %6s %10s %8s  %s\n", NAME_WIDTH, "Scenario", "Verdict",
                  MODE_WIDTH, "Mode", "Locks", "Available", "Outage", "Violations");
    for (size_t i = 0; i < count; i++) {
        const json_t *run = json_array_get(runs, i);

        print_row(run, stream);
        passed += has_passed(run);
        has_controls = has_controls || doc_get_flag(run, "negative_control");
    }
    (void)fprintf(stream, "\n%zu of %zu passed", passed, count);
    print_count(report, "skipped", stream);
    print_count(report, "unfinished", stream);
    (void)fprintf(stream, ".%s\n",
                  has_controls ? " A negative control passes if the harness detects the damage."
                               : "");
}

void report_print(const json_t *report, FILE *stream)
{
    const json_t *runs = json_object_get(report, "runs");
    const json_t *comparison = json_object_get(report, "comparison");

    if (comparison != NULL)
        comparison_print(comparison, stream);
    else
        print_scenarios(report, stream);
    print_failures(runs, stream);
}
