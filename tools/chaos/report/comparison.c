#include "chaos/report/comparison.h"

#include <string.h>

#include "chaos/report/document.h"

enum {
    LINE_WIDTH = 100,
    TITLE_WIDTH = 41,
    SIDE_WIDTH = 23,
    FAULT_WIDTH = 13,
    CELL_WIDTH = 7
};

/* Print a heading and its text, with the further lines indented. */
static void print_paragraph(const char *heading, const char *text, FILE *stream)
{
    int column = fprintf(stream, "%s", heading);

    while (*text != '\0') {
        int length = (int)strcspn(text, " ");

        if (column + length >= LINE_WIDTH)
            column = fprintf(stream, "\n ") - 1;
        column += fprintf(stream, " %.*s", length, text);
        text += length + (text[length] == ' ');
    }
    (void)putc('\n', stream);
}

static void print_sides(const char *heading, const json_t *rows, FILE *stream)
{
    (void)fprintf(stream, "\n%-*s%-*s%s\n", TITLE_WIDTH + 2, heading, SIDE_WIDTH, "One node",
                  "Five nodes");
    for (size_t i = 0; i < json_array_size(rows); i++) {
        const json_t *row = json_array_get(rows, i), *five = json_object_get(row, "five");
        const char *note = doc_get_text(five, "note");

        (void)fprintf(stream, "  %-*s%-*s%s%s%s\n", TITLE_WIDTH, doc_get_text(row, "title"),
                      SIDE_WIDTH, doc_get_text(json_object_get(row, "one"), "text"),
                      doc_get_text(five, "text"), note[0] != '\0' ? "; " : "", note);
    }
}

static void print_answer(const json_t *answer, FILE *stream)
{
    const json_t *choices = json_object_get(answer, "choices");

    (void)putc('\n', stream);
    print_paragraph("ONE NODE OR FIVE?", doc_get_text(answer, "setup"), stream);
    (void)putc('\n', stream);
    for (size_t i = 0; i < json_array_size(choices); i++)
        print_paragraph(doc_get_text(json_array_get(choices, i), "title"),
                        doc_get_text(json_array_get(choices, i), "text"), stream);
    print_sides("What happens when", json_object_get(answer, "faults"), stream);
    print_sides("What it costs", json_object_get(answer, "costs"), stream);
    print_paragraph(" ", doc_get_text(answer, "costs_note"), stream);
}

/* Print the names of the deployments on two lines, such as "5" above "fsync". */
static void print_columns(const json_t *deployments, FILE *stream)
{
    for (int line = 0; line < 2; line++) {
        (void)fprintf(stream, "\n%*s", FAULT_WIDTH, "");
        for (size_t i = 0; i < json_array_size(deployments); i++) {
            const char *name = doc_get_text(json_array_get(deployments, i), "name");
            const char *variant = strchr(name, '-') != NULL ? strchr(name, '-') + 1 : "memory";

            (void)fprintf(stream, " %*.*s", CELL_WIDTH, line == 0 ? 1 : CELL_WIDTH,
                          line == 0 ? name : variant);
        }
    }
}

/* Print the cells, and define the outcomes that occur in them. */
static void print_matrix(const json_t *comparison, FILE *stream)
{
    const json_t *deployments = json_object_get(comparison, "deployments"), *item;
    json_t *seen = json_object();
    size_t i;

    (void)fprintf(stream, "\nALL RESULTS, by number of nodes and configuration, with a TTL of %g s",
                  doc_get_number(json_object_get(comparison, "settings"), "ttl_ms") / 1000);
    print_columns(deployments, stream);
    json_array_foreach(json_object_get(comparison, "faults"), i, item)
    {
        (void)fprintf(stream, "\n%-*s", FAULT_WIDTH, doc_get_text(item, "name"));
        for (size_t k = 0; k < json_array_size(deployments); k++) {
            const char *name = doc_get_text(json_array_get(deployments, k), "name");
            const json_t *cell = json_object_get(json_object_get(item, "cells"), name);

            (void)fprintf(stream, " %*s", CELL_WIDTH, doc_get_text(cell, "outcome"));
            doc_set(seen, doc_get_text(cell, "outcome"), json_true());
        }
    }
    (void)fputs("\n\n", stream);
    json_array_foreach(json_object_get(comparison, "outcomes"), i, item)
    {
        char heading[32];

        (void)snprintf(heading, sizeof heading, "%s:", doc_get_text(item, "name"));
        if (doc_get_flag(seen, doc_get_text(item, "name")))
            print_paragraph(heading, doc_get_text(item, "description"), stream);
    }
    json_decref(seen);
}

void comparison_print(const json_t *comparison, FILE *stream)
{
    if (json_object_get(comparison, "gaps") != NULL) {
        (void)putc('\n', stream);
        print_paragraph("INCOMPLETE:", doc_get_text(comparison, "gaps"), stream);
    }
    if (json_object_get(comparison, "answer") != NULL)
        print_answer(json_object_get(comparison, "answer"), stream);
    print_matrix(comparison, stream);
}
