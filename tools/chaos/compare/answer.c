#include "chaos/compare/answer.h"

#include <ctype.h>
#include <math.h>
#include <string.h>

#include "chaos/compare/latency.h"
#include "chaos/report/document.h"

#define ONE "1-fsync"
#define SENTINEL "1-repl"
#define FIVE "5-fsync"
#define SETUP                                                                                      \
    "A node is an independent Redis server. These deployments write each lock to disk, and had "   \
    "the same faults."
#define COSTS_NOTE                                                                                 \
    "The times include a simulated network, so they exceed the README's figure for local nodes. "  \
    "Writing each lock to disk adds one fsync to every time, and fencing on five nodes adds a "    \
    "second round trip."

enum side {
    SIDE_ONE,
    SIDE_SENTINEL,
    SIDE_FIVE,
    SIDE_COUNT
};

/* The columns of the answer. `fenced` is the deployment that differs only by its fencing. */
static const struct {
    const char *title, *deployment, *fenced, *servers;
} sides[SIDE_COUNT] = {
    [SIDE_ONE] = {"One node", ONE, "1-fenced", "1"},
    [SIDE_SENTINEL] = {"Sentinel", SENTINEL, "1-repl-fenced", "3, and 3 Sentinels"},
    [SIDE_FIVE] = {"Five nodes", FIVE, "5-fenced", "5"},
};

/* Compares the cells of two deployments under one fault. */
typedef bool relation_fn(const json_t *cell, const json_t *other);

/* Fault titles as a clause, such as "one server crashes or one server restarts". */
struct clause {
    char text[1024];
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

static bool is_safer(const json_t *cell, const json_t *other)
{
    return !is_unsafe(cell) && is_unsafe(other);
}

static bool is_more_available(const json_t *cell, const json_t *other)
{
    return (has_outcome(cell, "ok") && has_outcome(other, "pause")) ||
           ((has_outcome(cell, "ok") || has_outcome(cell, "pause")) && has_outcome(other, "down"));
}

static bool both_write_late(const json_t *cell, const json_t *other)
{
    return doc_get_flag(cell, "late_write") && doc_get_flag(other, "late_write");
}

static bool either_writes_late(const json_t *cell, const json_t *other)
{
    return doc_get_flag(cell, "late_write") || doc_get_flag(other, "late_write");
}

static bool fencing_holds(const json_t *cell, const json_t *other)
{
    return (has_outcome(cell, "fenced") || has_outcome(other, "fenced")) &&
           !either_writes_late(cell, other);
}

static bool both_have_results(const json_t *cell, const json_t *other)
{
    return has_result(cell) && has_result(other);
}

static void append_title(struct clause *clause, const char *separator, const char *title)
{
    size_t length = strlen(clause->text);

    (void)snprintf(clause->text + length, sizeof clause->text - length, "%s%c%s",
                   length > 0 ? separator : "", tolower((unsigned char)title[0]), title + 1);
}

/* Name the faults in which two deployments have results that are in the given relation. */
static struct clause list_faults(const json_t *faults, const char *deployment,
                                 relation_fn *relation, const char *other)
{
    struct clause clause = {""};
    const char *last = NULL;

    for (size_t i = 0; i < json_array_size(faults); i++) {
        const json_t *fault = json_array_get(faults, i);
        const json_t *cell = get_cell(fault, deployment), *other_cell = get_cell(fault, other);

        if (!both_have_results(cell, other_cell) || !relation(cell, other_cell))
            continue;
        if (last != NULL)
            append_title(&clause, ", ", last);
        last = doc_get_text(fault, "title");
    }
    if (last != NULL)
        append_title(&clause, " or ", last);
    return clause;
}

/* ---- Choices ---- */

static void add_choice(json_t *choices, const char *title, json_t *text)
{
    doc_append(choices, json_pack("{s:s, s:o}", "title", title, "text", text));
}

/* Return a new text that says where a deployment beats the other, or NULL if it never does. */
static json_t *describe_advantages(const json_t *faults, const char *deployment, const char *other)
{
    struct clause available = list_faults(faults, deployment, is_more_available, other);
    struct clause safer = list_faults(faults, deployment, is_safer, other);

    if (available.text[0] != '\0' && safer.text[0] != '\0')
        return doc_format(
            "if locking must continue when %s. The lock also stays exclusive when %s.",
            available.text, safer.text);
    if (available.text[0] != '\0')
        return doc_format("if locking must continue when %s.", available.text);
    if (safer.text[0] != '\0')
        return doc_format("if the lock must stay exclusive when %s.", safer.text);
    return NULL;
}

static void add_node_choices(json_t *choices, const json_t *faults)
{
    json_t *one = describe_advantages(faults, ONE, FIVE);
    json_t *five = describe_advantages(faults, FIVE, ONE);

    if (one == NULL && list_faults(faults, FIVE, is_more_available, ONE).text[0] != '\0')
        one = json_string("if your work can wait while that server is down. It is the simplest "
                          "to run, and a lock never waits for a more distant server.");
    add_choice(choices, "Choose one node",
               one != NULL ? one : json_string("if you want the fewest servers to run."));
    add_choice(
        choices, "Choose five nodes",
        five != NULL
            ? five
            : json_string(
                  "for other reasons only. They did no better in any fault that has a result."));
}

/* Compare Sentinel with one node, and put it between the choices of one node and five. */
static void add_sentinel_choice(json_t *choices, const json_t *faults)
{
    struct clause available = list_faults(faults, SENTINEL, is_more_available, ONE);
    struct clause unsafe = list_faults(faults, ONE, is_safer, SENTINEL);
    json_t *text;

    if (available.text[0] == '\0')
        return;
    if (unsafe.text[0] == '\0')
        text = doc_format("if locking must resume by itself when %s.", available.text);
    else
        text = doc_format("if locking must resume by itself when %s, and you can accept two "
                          "owners when %s.",
                          available.text, unsafe.text);
    (void)json_array_insert_new(choices, SIDE_SENTINEL,
                                json_pack("{s:s, s:o}", "title", "Choose Sentinel", "text", text));
}

static void add_fencing_choice(json_t *choices, const json_t *faults)
{
    const char *one = sides[SIDE_ONE].fenced, *five = sides[SIDE_FIVE].fenced;
    struct clause holds = list_faults(faults, one, fencing_holds, five);
    struct clause fails = list_faults(faults, one, either_writes_late, five);
    char benefit[sizeof holds + 128] = "", limit[sizeof fails + 128] = "";

    if (list_faults(faults, ONE, both_write_late, FIVE).text[0] == '\0')
        return;
    if (holds.text[0] != '\0')
        (void)snprintf(
            benefit, sizeof benefit,
            " It numbers the owners, so that your storage rejects a former owner when %s.",
            holds.text);
    if (fails.text[0] != '\0')
        (void)snprintf(limit, sizeof limit, " It fails, however, when %s.", fails.text);
    add_choice(choices, "Add fencing",
               doc_format("if a late write would corrupt data.%s%s", benefit, limit));
}

/* ---- Rows ---- */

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

static json_t *select_distinct(const json_t *faults, bool sentinel)
{
    json_t *distinct = json_array();

    for (size_t i = 0; i < json_array_size(faults); i++)
        if (is_distinct(faults, json_array_get(faults, i), sentinel))
            doc_append(distinct, json_incref(json_array_get(faults, i)));
    return distinct;
}

/* Copy a cell. If it is unsafe, the copy's note says what fencing did under the same fault. */
static json_t *build_fault_cell(const json_t *fault, enum side side)
{
    json_t *cell = json_copy(get_cell(fault, sides[side].deployment));
    const json_t *fenced = get_cell(fault, sides[side].fenced);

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

void answer_add(json_t *comparison)
{
    const json_t *faults = json_object_get(comparison, "faults");
    bool sentinel = list_faults(faults, ONE, both_have_results, SENTINEL).text[0] != '\0';

    if (list_faults(faults, ONE, both_have_results, FIVE).text[0] == '\0')
        return;

    json_t *answer = doc_set(comparison, "answer", json_object());
    json_t *node_faults = select_distinct(faults, false);
    json_t *shown_faults = select_distinct(faults, sentinel);

    doc_set(answer, "title",
            json_string(sentinel ? "One node, Sentinel or five nodes?" : "One node or five?"));
    doc_set(answer, "setup", json_string(SETUP));

    json_t *choices = doc_set(answer, "choices", json_array());
    add_node_choices(choices, node_faults);
    add_sentinel_choice(choices, shown_faults);
    add_fencing_choice(choices, faults);

    json_t *columns = doc_set(answer, "columns", json_array());
    for (enum side side = 0; side < SIDE_COUNT; side++)
        if (side != SIDE_SENTINEL || sentinel)
            doc_append(columns, json_string(sides[side].title));
    doc_set(answer, "faults", build_faults(shown_faults, sentinel));
    doc_set(answer, "costs", build_costs(json_object_get(comparison, "networks"), sentinel));
    doc_set(answer, "costs_note", json_string(COSTS_NOTE));
    json_decref(node_faults);
    json_decref(shown_faults);
}
