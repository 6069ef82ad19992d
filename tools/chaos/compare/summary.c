#include "chaos/compare/summary.h"

#include <ctype.h>
#include <math.h>
#include <string.h>

#include "chaos/compare/latency.h"
#include "chaos/report/document.h"

#define ONE "1-fsync"
#define SENTINEL "1-repl"
#define FIVE "5-fsync"
#define SETUP                                                                                      \
    "A node is an independent Redis server. The faults hit servers that had persistence on."
#define COSTS_NOTE                                                                                 \
    "The times show the cost of distance on a simulated network, and include no write to disk. "   \
    "Fencing on five nodes adds a second round trip. If only three of the five nodes have a "      \
    "lock, one clock jump can give it two owners."

enum side {
    SIDE_ONE,
    SIDE_SENTINEL,
    SIDE_FIVE,
    SIDE_COUNT
};

/* The columns of the summary. `fenced` is the deployment that differs only by its fencing. */
static const struct {
    const char *title, *deployment, *fenced, *servers;
} sides[SIDE_COUNT] = {
    [SIDE_ONE] = {"One node", ONE, "1-fenced", "1"},
    [SIDE_SENTINEL] = {"Sentinel", SENTINEL, "1-repl-fenced", "3, and 3 Sentinels"},
    [SIDE_FIVE] = {"Five nodes", FIVE, "5-fenced", "5"},
};

static json_t *get_cell(const json_t *fault, const char *deployment)
{
    return json_object_get(json_object_get(fault, "cells"), deployment);
}

static bool has_outcome(const json_t *cell, const char *outcome)
{
    return strcmp(doc_get_text(cell, "outcome"), outcome) == 0;
}

static bool has_result(const json_t *cell)
{
    return cell != NULL && !has_outcome(cell, "unknown");
}

static bool is_unsafe(const json_t *cell)
{
    return has_outcome(cell, "two") || has_outcome(cell, "late");
}

/* Return true if some fault has results for both deployments. */
static bool can_compare(const json_t *faults, const char *deployment, const char *other)
{
    for (size_t i = 0; i < json_array_size(faults); i++) {
        const json_t *fault = json_array_get(faults, i);

        if (has_result(get_cell(fault, deployment)) && has_result(get_cell(fault, other)))
            return true;
    }
    return false;
}

/* Add a row, which takes over the title and the cells. */
static void add_row(json_t *rows, json_t *title, json_t *const cells[SIDE_COUNT], bool sentinel)
{
    json_t *row = doc_append(rows, json_pack("{s:o}", "title", title));
    json_t *shown = doc_set(row, "cells", json_array());

    for (enum side side = 0; side < SIDE_COUNT; side++) {
        if (side != SIDE_SENTINEL || sentinel)
            doc_append(shown, cells[side]);
        else
            json_decref(cells[side]);
    }
}

static bool have_same_outcome(const json_t *fault, const json_t *other, const char *deployment)
{
    return has_outcome(get_cell(other, deployment),
                       doc_get_text(get_cell(fault, deployment), "outcome"));
}

/* Return true unless the fault is a variant whose outcomes a headline fault already shows. */
static bool is_distinct(const json_t *faults, const json_t *fault, bool sentinel)
{
    for (size_t i = 0; !doc_get_flag(fault, "headline") && i < json_array_size(faults); i++) {
        const json_t *other = json_array_get(faults, i);

        if (doc_get_flag(other, "headline") && have_same_outcome(fault, other, ONE) &&
            have_same_outcome(fault, other, FIVE) &&
            (!sentinel || have_same_outcome(fault, other, SENTINEL)))
            return false;
    }
    return true;
}

static bool is_restart(const json_t *fault)
{
    return strncmp(doc_get_text(fault, "name"), "restart-", strlen("restart-")) == 0;
}

/* Copy a cell. If it is unsafe, the copy's note says what fencing did under the same fault. */
static json_t *build_fault_cell(const json_t *fault, enum side side)
{
    json_t *cell = json_copy(get_cell(fault, sides[side].deployment));
    const json_t *fenced = get_cell(fault, sides[side].fenced);

    /* The length of this pause only shows how fast the machine starts a server. */
    if (is_restart(fault) && has_outcome(cell, "pause"))
        doc_set(cell, "text", json_string("Pauses for the restart"));
    if (is_unsafe(cell) && has_outcome(fenced, "fenced")) {
        doc_set(cell, "note", json_string("Data safe with fencing"));
        doc_set(cell, "repaired", json_true());
    } else if (is_unsafe(cell) && has_outcome(fenced, "fallen")) {
        doc_set(cell, "note", json_string("Fencing fails too"));
    }
    return cell;
}

static json_t *build_faults(const json_t *faults, bool sentinel)
{
    json_t *rows = json_array(), *cells[SIDE_COUNT];

    for (size_t i = 0; i < json_array_size(faults); i++) {
        const json_t *fault = json_array_get(faults, i);

        if (!is_distinct(faults, fault, sentinel))
            continue;
        for (enum side side = 0; side < SIDE_COUNT; side++)
            cells[side] = build_fault_cell(fault, side);
        add_row(rows, json_incref(json_object_get(fault, "title")), cells, sentinel);
    }
    return rows;
}

static void add_latency_row(json_t *rows, const json_t *network, bool sentinel)
{
    const char *title = doc_get_text(network, "title"), *texts[LATENCY_CASES];
    double ratio = doc_get_number(network, "ratio");
    char times[32] = "";
    json_t *cells[SIDE_COUNT];

    for (size_t i = 0; i < LATENCY_CASES; i++)
        texts[i] = doc_get_text(json_array_get(json_object_get(network, "cases"), i), "text");
    if (!isnan(ratio))
        (void)snprintf(times, sizeof times, " (%.*fx)", ratio < 10, ratio);
    cells[SIDE_ONE] = json_pack("{s:s}", "text", texts[LATENCY_ONE_NODE]);
    /* Sentinel is not measured, because a lock goes straight to the primary. */
    cells[SIDE_SENTINEL] = json_pack("{s:s}", "text", "As on one node");
    cells[SIDE_FIVE] =
        json_pack("{s:o, s:o}", "text", doc_format("%s%s", texts[LATENCY_FIVE_NODES], times),
                  "note", doc_format("%s with the nearest down", texts[LATENCY_NEAREST_DOWN]));
    add_row(rows, doc_format("Time to lock, in %c%s", tolower((unsigned char)title[0]), title + 1),
            cells, sentinel);
}

static json_t *build_costs(const json_t *networks, bool sentinel)
{
    json_t *rows = json_array(), *cells[SIDE_COUNT];

    for (enum side side = 0; side < SIDE_COUNT; side++)
        cells[side] = json_pack("{s:s}", "text", sides[side].servers);
    add_row(rows, json_string("Servers to run"), cells, sentinel);
    for (size_t i = 0; i < json_array_size(networks); i++)
        add_latency_row(rows, json_array_get(networks, i), sentinel);
    return rows;
}

void summary_add(json_t *comparison)
{
    const json_t *faults = json_object_get(comparison, "faults");
    bool sentinel = can_compare(faults, ONE, SENTINEL);

    if (!can_compare(faults, ONE, FIVE))
        return;

    json_t *summary = doc_set(comparison, "summary", json_object());

    doc_set(summary, "title",
            json_string(sentinel ? "One node, Sentinel or five nodes?" : "One node or five?"));
    doc_set(summary, "setup", json_string(SETUP));

    json_t *columns = doc_set(summary, "columns", json_array());
    for (enum side side = 0; side < SIDE_COUNT; side++)
        if (side != SIDE_SENTINEL || sentinel)
            doc_append(columns, json_string(sides[side].title));
    doc_set(summary, "faults", build_faults(faults, sentinel));
    doc_set(summary, "costs", build_costs(json_object_get(comparison, "networks"), sentinel));
    doc_set(summary, "costs_note", json_string(COSTS_NOTE));
}
