#include "chaos/compare/answer.h"

#include <ctype.h>
#include <math.h>
#include <string.h>

#include "chaos/compare/latency.h"
#include "chaos/report/document.h"

#define ONE "1-fsync"
#define FIVE "5-fsync"
#define SETUP                                                                                      \
    "A node is an independent Redis server. Both deployments write every change to disk, and had " \
    "the same faults."
#define COSTS_NOTE                                                                                 \
    "The times cover the network and servers without persistence. Writing each lock to disk, as "  \
    "these deployments do, adds one fsync to every time."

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

static bool either_is_fenced(const json_t *cell, const json_t *other)
{
    return has_outcome(cell, "fenced") || has_outcome(other, "fenced");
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

        if (!has_result(cell) || !has_result(other_cell) || !relation(cell, other_cell))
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

static void add_fencing_choice(json_t *choices, const json_t *faults)
{
    struct clause unfenced = list_faults(faults, ONE, both_write_late, FIVE);
    struct clause accepted = list_faults(faults, "1-fenced", either_writes_late, "5-fenced");
    struct clause rejected = list_faults(faults, "1-fenced", either_is_fenced, "5-fenced");
    const char *evidence = "";

    if (accepted.text[0] != '\0')
        evidence = " In this run, however, fencing also let a late write through.";
    else if (rejected.text[0] != '\0')
        evidence = " Fencing numbers the owners, so that your storage rejects those writes.";
    if (unfenced.text[0] != '\0')
        add_choice(choices, "Add fencing to either",
                   doc_format("if a late write would corrupt data. On both, a former owner can "
                              "still write when %s.%s",
                              unfenced.text, evidence));
}

/* ---- Rows ---- */

static void add_row(json_t *rows, json_t *title, json_t *one, json_t *five)
{
    doc_append(rows, json_pack("{s:o, s:o, s:o}", "title", title, "one", one, "five", five));
}

/* Return true unless the fault is a variant whose outcomes a headline fault already shows. */
static bool is_distinct(const json_t *faults, const json_t *fault)
{
    for (size_t i = 0; !doc_get_flag(fault, "headline") && i < json_array_size(faults); i++) {
        const json_t *other = json_array_get(faults, i);

        if (doc_get_flag(other, "headline") &&
            has_outcome(get_cell(other, ONE), doc_get_text(get_cell(fault, ONE), "outcome")) &&
            has_outcome(get_cell(other, FIVE), doc_get_text(get_cell(fault, FIVE), "outcome")))
            return false;
    }
    return true;
}

static void add_latency_row(json_t *rows, const json_t *network)
{
    const char *title = doc_get_text(network, "title"), *texts[LATENCY_CASES];
    double ratio = doc_get_number(network, "ratio");
    char times[32] = "";

    for (size_t i = 0; i < LATENCY_CASES; i++)
        texts[i] = doc_get_text(json_array_get(json_object_get(network, "cases"), i), "text");
    if (!isnan(ratio))
        (void)snprintf(times, sizeof times, " (%.*fx)", ratio < 10, ratio);
    add_row(rows, doc_format("Time to lock, in %c%s", tolower((unsigned char)title[0]), title + 1),
            json_pack("{s:s}", "text", texts[LATENCY_ONE_NODE]),
            json_pack("{s:o, s:o}", "text", doc_format("%s%s", texts[LATENCY_FIVE_NODES], times),
                      "note", doc_format("%s with the nearest down", texts[LATENCY_NEAREST_DOWN])));
}

static json_t *build_costs(const json_t *networks)
{
    json_t *rows = json_array();

    add_row(rows, json_string("Servers to run"), json_pack("{s:s}", "text", "1"),
            json_pack("{s:s}", "text", "5"));
    for (size_t i = 0; i < json_array_size(networks); i++)
        add_latency_row(rows, json_array_get(networks, i));
    return rows;
}

void answer_add(json_t *comparison)
{
    const json_t *faults = json_object_get(comparison, "faults");
    json_t *distinct = json_array(), *rows = json_array(), *choices = json_array();
    bool measured = false;

    for (size_t i = 0; i < json_array_size(faults); i++) {
        json_t *fault = json_array_get(faults, i);
        json_t *one = get_cell(fault, ONE), *five = get_cell(fault, FIVE);

        if (one == NULL || five == NULL || !is_distinct(faults, fault))
            continue;
        measured = measured || (has_result(one) && has_result(five));
        doc_append(distinct, json_incref(fault));
        add_row(rows, json_incref(json_object_get(fault, "title")), json_incref(one),
                json_incref(five));
    }
    add_node_choices(choices, distinct);
    add_fencing_choice(choices, faults);
    if (measured)
        doc_set(comparison, "answer",
                json_pack("{s:s, s:O, s:O, s:o, s:s}", "setup", SETUP, "choices", choices, "faults",
                          rows, "costs", build_costs(json_object_get(comparison, "networks")),
                          "costs_note", COSTS_NOTE));
    json_decref(distinct);
    json_decref(rows);
    json_decref(choices);
}
