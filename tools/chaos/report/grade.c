/* Text from the client and the servers needs no filter here, because it is printable ASCII. */
#include "chaos/report/grade.h"

#include <stdlib.h>
#include <string.h>

#include "chaos/report/document.h"

enum {
    LINE_WIDTH = 100
};

static bool has_verdict(const json_t *rule, const char *verdict)
{
    return strcmp(doc_get_text(rule, "verdict"), verdict) == 0;
}

/* Each group has its own word for a failure. */
static const char *get_label(const json_t *group, const char *verdict)
{
    return strcmp(verdict, "fail") == 0 ? doc_get_text(group, "failure") : verdict;
}

static const json_t *get_groups(const json_t *report)
{
    return json_object_get(json_object_get(report, "grade"), "groups");
}

size_t grade_count(const json_t *group, const char *verdict)
{
    const json_t *rules = json_object_get(group, "rules");
    size_t count = 0;

    for (size_t i = 0; i < json_array_size(rules); i++)
        count += has_verdict(json_array_get(rules, i), verdict);
    return count;
}

void grade_summarize(json_t *grade)
{
    static const char *const verdicts[] = {"fail", "inconclusive", "pass", "skipped"};
    json_t *group;
    size_t i;

    json_array_foreach(json_object_get(grade, "groups"), i, group)
    {
        for (size_t k = 0; k < sizeof verdicts / sizeof *verdicts; k++) {
            const char *before = doc_get_text(group, "summary");
            size_t count = grade_count(group, verdicts[k]);

            if (count > 0)
                doc_set(group, "summary",
                        doc_format("%s%s%zu %s", before, before[0] != '\0' ? ", " : "", count,
                                   get_label(group, verdicts[k])));
        }
    }
}

/* ---- Terminal ---- */

void grade_print_subject(const json_t *grade, FILE *stream)
{
    (void)fprintf(stream, "Grading %s %s on %s, %s runtime\n", doc_get_text(grade, "client"),
                  doc_get_text(grade, "version"), doc_get_text(grade, "server"),
                  doc_get_text(grade, "runtime"));
    (void)fflush(stream);
}

void grade_print_latest(const json_t *group, FILE *stream)
{
    const json_t *rules = json_object_get(group, "rules");
    const json_t *rule = json_array_get(rules, json_array_size(rules) - 1);

    if (json_array_size(rules) == 1)
        (void)fprintf(stream, "\n%s\n", doc_get_text(group, "title"));
    (void)fprintf(stream, "  %-12s %-25s %s\n", get_label(group, doc_get_text(rule, "verdict")),
                  doc_get_text(rule, "name"),
                  doc_get_text(rule, has_verdict(rule, "skipped") ? "finding" : "rule"));
    (void)fflush(stream);
}

static void print_wrapped(const char *label, const char *text, FILE *stream)
{
    int column = fprintf(stream, " %s", label);

    while (*text != '\0') {
        int length = (int)strcspn(text, " ");

        if (column + 1 + length > LINE_WIDTH)
            column = fprintf(stream, "\n ") - 1;
        column += fprintf(stream, " %.*s", length, text);
        text += length + (text[length] != '\0');
    }
    (void)putc('\n', stream);
}

static void print_finding(const json_t *rule, FILE *stream)
{
    json_t *line;
    size_t i;

    print_wrapped("", doc_get_text(rule, "finding"), stream);
    if (has_verdict(rule, "fail"))
        print_wrapped(" Fix:", doc_get_text(rule, "fix"), stream);
    json_array_foreach(json_object_get(rule, "evidence"), i, line)
    {
        const char *nodes = doc_get_text(line, "nodes"), *reply = doc_get_text(line, "reply");
        const char *noun = nodes[0] == '\0' ? "" : nodes[1] == '\0' ? "node" : "nodes";

        (void)fprintf(stream, "    %-7s  %-5s %-9s  %s%s%s\n", doc_get_text(line, "by"), noun,
                      nodes, doc_get_text(line, "command"), reply[0] != '\0' ? " -> " : "", reply);
    }
}

void grade_print(const json_t *report, FILE *stream)
{
    const json_t *grade = json_object_get(report, "grade");
    json_t *group, *rule;
    size_t g, r;

    /* The required rules come last, where a terminal leaves them in view. */
    for (g = json_array_size(get_groups(report)); g-- > 0;) {
        group = json_array_get(get_groups(report), g);
        json_array_foreach(json_object_get(group, "rules"), r, rule)
        {
            if (json_object_get(rule, "evidence") == NULL)
                continue;
            (void)fprintf(stream, "\n%s: %s\n", doc_get_text(rule, "name"),
                          get_label(group, doc_get_text(rule, "verdict")));
            print_finding(rule, stream);
        }
    }
    (void)fprintf(stream, "\nClient: %s %s\n", doc_get_text(grade, "client"),
                  doc_get_text(grade, "version"));
    json_array_foreach(get_groups(report), g, group)
    {
        (void)fprintf(stream, "%s: %s\n", doc_get_text(group, "title"),
                      doc_get_text(group, "summary"));
    }
    (void)fprintf(stream, "Verdict: %s. %s\n", doc_get_text(report, "verdict"),
                  doc_get_text(grade, "basis"));
}

/* ---- JUnit XML ---- */

static void write_xml_text(const char *text, FILE *stream)
{
    for (; *text != '\0'; text++) {
        if (strchr("<>&\"", *text) != NULL)
            (void)fprintf(stream, "&#%d;", *text);
        else
            (void)putc(*text, stream);
    }
}

static void write_test_case(const json_t *group, const json_t *rule, bool required, FILE *stream)
{
    const char *element = !required || has_verdict(rule, "skipped") ? "skipped"
                          : has_verdict(rule, "fail")               ? "failure"
                                                                    : "error";
    char *details;
    size_t size;
    FILE *buffer = open_memstream(&details, &size);

    if (buffer == NULL)
        abort();
    print_finding(rule, buffer);
    (void)fclose(buffer);
    (void)fprintf(stream, "    <testcase classname=\"%s\" name=\"%s\" time=\"%.3f\">",
                  doc_get_text(group, "name"), doc_get_text(rule, "name"),
                  doc_get_number(rule, "duration_ms") / 1000);
    if (!has_verdict(rule, "pass")) {
        (void)fprintf(stream, "<%s message=\"", element);
        write_xml_text(doc_get_text(rule, "finding"), stream);
        (void)fputs("\">", stream);
        write_xml_text(details, stream);
        (void)fprintf(stream, "</%s>", element);
    }
    (void)fputs("</testcase>\n", stream);
    free(details);
}

/* A CI server fails a build for any failure or error, so only the required rules produce them. */
bool grade_write_junit(const json_t *report, FILE *stream)
{
    json_t *group;
    size_t g;

    (void)fputs("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites>\n", stream);
    json_array_foreach(get_groups(report), g, group)
    {
        const json_t *rules = json_object_get(group, "rules");
        bool required = strcmp(doc_get_text(group, "name"), "required") == 0;
        size_t failures = required ? grade_count(group, "fail") : 0;
        size_t errors = required ? grade_count(group, "inconclusive") : 0;

        (void)fprintf(stream,
                      "  <testsuite name=\"%s\" tests=\"%zu\" failures=\"%zu\" errors=\"%zu\" "
                      "skipped=\"%zu\">\n",
                      doc_get_text(group, "name"), json_array_size(rules), failures, errors,
                      json_array_size(rules) - grade_count(group, "pass") - failures - errors);
        for (size_t r = 0; r < json_array_size(rules); r++)
            write_test_case(group, json_array_get(rules, r), required, stream);
        (void)fputs("  </testsuite>\n", stream);
    }
    return fputs("</testsuites>\n", stream) != EOF && !ferror(stream);
}
