#include "chaos/report/comparison.h"

#include <string.h>
#include <sys/param.h>

#include "chaos/report/document.h"

enum {
    LINE_WIDTH = 100,
    TITLE_WIDTH = 44,
    SIDE_WIDTH = 24,
    FAULT_WIDTH = 13,
    CELL_WIDTH = 7,
    BLOCK_COLUMNS = 8, /* of the matrix, which continues below */
    NAME_LINES = 3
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

static void print_answer(const json_t *answer, FILE *stream)
{
    const json_t *choices = json_object_get(answer, "choices");
    const json_t *columns = json_object_get(answer, "columns");

    (void)putc('\n', stream);
    print_paragraph(doc_get_text(answer, "title"), doc_get_text(answer, "setup"), stream);
    (void)putc('\n', stream);
    for (size_t i = 0; i < json_array_size(choices); i++)
        print_paragraph(doc_get_text(json_array_get(choices, i), "title"),
                        doc_get_text(json_array_get(choices, i), "text"), stream);
    print_sides("What happens when", columns, json_object_get(answer, "faults"), stream);
    print_sides("What it costs", columns, json_object_get(answer, "costs"), stream);
    print_paragraph(" ", doc_get_text(answer, "costs_note"), stream);
}

/* Print one part of a deployment's name, so that "5-fsync" becomes "5" above "fsync". */
static void print_name_part(const char *name, int line, FILE *stream)
{
    const char *part = line == 1 && strchr(name, '-') == NULL ? "-memory" : name;

    for (int i = 0; i < line; i++)
        part = strchr(part, '-') != NULL ? strchr(part, '-') + 1 : "";
    (void)fprintf(stream, " %*.*s", CELL_WIDTH, (int)strcspn(part, "-"), part);
}

/* Print the columns from `first` on that fit in a block, and add their outcomes to `seen`. */
static void print_block(const json_t *comparison, size_t first, json_t *seen, FILE *stream)
{
    const json_t *deployments = json_object_get(comparison, "deployments"), *fault;
    size_t end = MIN(first + BLOCK_COLUMNS, json_array_size(deployments)), i;

    for (int line = 0; line < NAME_LINES; line++) {
        (void)fprintf(stream, "\n%*s", FAULT_WIDTH, "");
        for (size_t k = first; k < end; k++)
            print_name_part(doc_get_text(json_array_get(deployments, k), "name"), line, stream);
    }
    json_array_foreach(json_object_get(comparison, "faults"), i, fault)
    {
        (void)fprintf(stream, "\n%-*s", FAULT_WIDTH, doc_get_text(fault, "name"));
        for (size_t k = first; k < end; k++) {
            const char *name = doc_get_text(json_array_get(deployments, k), "name");
            const json_t *cell = json_object_get(json_object_get(fault, "cells"), name);

            (void)fprintf(stream, " %*s", CELL_WIDTH, doc_get_text(cell, "outcome"));
            doc_set(seen, doc_get_text(cell, "outcome"), json_true());
        }
    }
    (void)putc('\n', stream);
}

/* Print the cells, and define the outcomes that occur in them. */
static void print_matrix(const json_t *comparison, FILE *stream)
{
    const json_t *deployments = json_object_get(comparison, "deployments"), *item;
    json_t *seen = json_object();
    size_t i;

    (void)fprintf(stream, "\nALL RESULTS, by number of nodes and configuration, with a TTL of %g s",
                  doc_get_number(json_object_get(comparison, "settings"), "ttl_ms") / 1000);
    for (size_t first = 0; first < json_array_size(deployments); first += BLOCK_COLUMNS)
        print_block(comparison, first, seen, stream);
    (void)putc('\n', stream);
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
