#include "chaos/report/comparison.h"

#include <string.h>
#include <sys/param.h>

#include "chaos/report/document.h"

enum {
    LINE_WIDTH = 100,
    NAME_WIDTH = 16,
    DEPLOYMENT_WIDTH = 52,
    TITLE_WIDTH = 44,
    SIDE_WIDTH = 24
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

/* Print a title and one field of each cell, or the cells themselves if `field` is NULL. */
static void print_line(const char *indent, const char *title, const json_t *cells,
                       const char *field, FILE *stream)
{
    int column = fprintf(stream, "%s%s", indent, title);

    for (size_t i = 0; i < json_array_size(cells); i++) {
        const json_t *cell = json_array_get(cells, i);
        const char *text = field != NULL ? doc_get_text(cell, field) : json_string_value(cell);

        if (text[0] != '\0')
            column += fprintf(stream, "%*s%s", MAX(TITLE_WIDTH + (int)i * SIDE_WIDTH - column, 1),
                              "", text);
    }
    if (column > 0)
        (void)putc('\n', stream);
}

static void print_sides(const char *heading, const json_t *columns, const json_t *rows,
                        FILE *stream)
{
    (void)putc('\n', stream);
    print_line("", heading, columns, NULL, stream);
    for (size_t i = 0; i < json_array_size(rows); i++) {
        const json_t *row = json_array_get(rows, i), *cells = json_object_get(row, "cells");

        print_line("  ", doc_get_text(row, "title"), cells, "text", stream);
        print_line("", "", cells, "note", stream);
    }
}

static void print_summary(const json_t *summary, FILE *stream)
{
    const json_t *columns = json_object_get(summary, "columns");

    (void)fprintf(stream, "\n%s\n%s\n", doc_get_text(summary, "title"),
                  doc_get_text(summary, "setup"));
    print_sides("What happens when", columns, json_object_get(summary, "faults"), stream);
    print_sides("What it costs", columns, json_object_get(summary, "costs"), stream);
    print_paragraph(" ", doc_get_text(summary, "costs_note"), stream);
}

/* Print each fault with one line per deployment. */
static void print_cells(const json_t *comparison, FILE *stream)
{
    const json_t *fault;
    size_t i;

    json_array_foreach(json_object_get(comparison, "faults"), i, fault)
    {
        const json_t *cells = json_object_get(fault, "cells"), *deployment;
        size_t k;

        (void)fprintf(stream, "\n%s\n", doc_get_text(fault, "title"));
        json_array_foreach(json_object_get(comparison, "deployments"), k, deployment)
        {
            const char *name = doc_get_text(deployment, "name");
            int column =
                fprintf(stream, "  %-*s %s, %s", NAME_WIDTH, name,
                        doc_get_text(deployment, "group"), doc_get_text(deployment, "title"));

            (void)fprintf(stream, "%*s%s\n", MAX(DEPLOYMENT_WIDTH - column, 1), "",
                          doc_get_text(json_object_get(cells, name), "text"));
        }
    }
}

void comparison_print(const json_t *comparison, FILE *stream)
{
    if (json_object_get(comparison, "gaps") != NULL) {
        (void)putc('\n', stream);
        print_paragraph("INCOMPLETE:", doc_get_text(comparison, "gaps"), stream);
    }
    /* There is no summary if the user has selected other deployments than it compares. */
    if (json_object_get(comparison, "summary") != NULL)
        print_summary(json_object_get(comparison, "summary"), stream);
    else
        print_cells(comparison, stream);
}
