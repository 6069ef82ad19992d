#include "chaos/report/comparison.h"

#include <string.h>

#include "chaos/report/document.h"

enum {
    FAULT_WIDTH = 13,
    CELL_WIDTH = 6
};

/* Formats one aspect of a cell that has results. */
typedef void format_cell_fn(const json_t *cell, char *text, size_t size);

static void format_safety(const json_t *cell, char *text, size_t size)
{
    double lost = doc_get_number(cell, "locks_lost");

    if (lost > 0)
        (void)snprintf(text, size, "%.0f/%.1fs", lost, doc_get_number(cell, "overlap_ms") / 1000);
    else
        (void)snprintf(text, size, "%s", doc_get_flag(cell, "safe") ? "-" : "stale");
}

static void format_outage(const json_t *cell, char *text, size_t size)
{
    double measured_s = doc_get_number(cell, "outage_ms") / 1000;
    double calculated_s = doc_get_number(cell, "default_outage_ms") / 1000;

    if (doc_get_flag(cell, "needs_repair"))
        (void)snprintf(text, size, "repair");
    else if (calculated_s != measured_s)
        (void)snprintf(text, size, "%.1f/%.0f*", measured_s, calculated_s);
    else if (measured_s > 0)
        (void)snprintf(text, size, "%.1f", measured_s);
    else
        (void)snprintf(text, size, "-");
}

static void print_cell(const char *column, const char *text, FILE *stream)
{
    int width = (int)strlen(column);

    (void)fprintf(stream, " %*s", width > CELL_WIDTH ? width : CELL_WIDTH, text);
}

static void print_matrix(const char *heading, const json_t *faults, format_cell_fn *format,
                         FILE *stream)
{
    json_t *cells = json_object_get(json_array_get(faults, 0), "cells"), *cell;
    const char *column;

    (void)fprintf(stream, "\n%s\n%*s", heading, FAULT_WIDTH, "");
    json_object_foreach(cells, column, cell)
    {
        print_cell(column, column, stream);
    }
    for (size_t i = 0; i < json_array_size(faults); i++) {
        const json_t *fault = json_array_get(faults, i);

        (void)fprintf(stream, "\n%-*s", FAULT_WIDTH, doc_get_text(fault, "name"));
        cells = json_object_get(fault, "cells");
        json_object_foreach(cells, column, cell)
        {
            char text[32] = "?";

            if (json_object_get(cell, "safe") != NULL)
                format(cell, text, sizeof text);
            print_cell(column, text, stream);
        }
    }
    (void)putc('\n', stream);
}

static void print_cost(const json_t *deployment, FILE *stream)
{
    const json_t *cost = json_object_get(deployment, "cost");

    (void)fprintf(stream, "%-9s %-30s", doc_get_text(deployment, "name"),
                  doc_get_text(deployment, "title"));
    if (json_object_get(cost, "error") != NULL) {
        (void)fprintf(stream, " %s\n", doc_get_text(cost, "error"));
        return;
    }
    (void)fprintf(stream, " %8.0f %9.1f %6.0f us", doc_get_number(cost, "locks_per_s"),
                  doc_get_number(cost, "commands_per_lock"), doc_get_number(cost, "latency_us"));
    if (json_object_get(deployment, "baseline") != NULL)
        (void)fprintf(stream, "  %4.1f x %s", doc_get_number(deployment, "latency_ratio"),
                      doc_get_text(deployment, "baseline"));
    (void)putc('\n', stream);
}

void comparison_print(const json_t *comparison, FILE *stream)
{
    const json_t *faults = json_object_get(comparison, "faults");
    const json_t *deployments = json_object_get(comparison, "deployments");
    const json_t *conclusion = json_object_get(comparison, "conclusion");

    print_matrix("Locks lost/time with two owners (stale: an expired owner's write was accepted)",
                 faults, format_safety, stream);
    print_matrix("Outage in seconds (repair: it lasts until the fault is repaired)", faults,
                 format_outage, stream);
    (void)fprintf(stream, "\n%s\n\n%-40s %8s %9s %9s\n", doc_get_text(comparison, "caption"),
                  "Uncontended acquire and release", "Locks/s", "Commands", "Latency");
    for (size_t i = 0; i < json_array_size(deployments); i++)
        print_cost(json_array_get(deployments, i), stream);
    (void)putc('\n', stream);
    for (size_t i = 0; i < json_array_size(conclusion); i++)
        (void)fprintf(stream, "%s\n", json_string_value(json_array_get(conclusion, i)));
}
