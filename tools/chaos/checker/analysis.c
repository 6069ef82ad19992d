/* The stages of an analysis in their order; see book.h. */
#include "chaos/history/model.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static const char *const titles[CHECKERS] = {
    "claimed overlap", "witness overlap", "validity truth", "fence order", "fence effect",
    "orphans",         "deadlines",       "liveness",       "reasons",     "hygiene",
};

static void check_all(struct model *model)
{
    for (int i = 0; i < CHECKERS; i++)
        model->analysis.checkers[i].title = titles[i];
    check_claims(model);
    check_witness(model);
    check_truth(model);
    check_fences(model);
    check_writes(model);
    check_orphans(model);
    check_deadlines(model);
    check_liveness(model);
    check_reasons(model);
    check_hygiene(model);
}

static void publish_people(struct model *model)
{
    struct analysis *analysis = &model->analysis;

    analysis->worker_count = model->people.count;
    analysis->workers = table_take(model->people.count, sizeof(char *));
    analysis->roles = table_take(model->people.count, sizeof(char *));
    for (size_t i = 0; i < model->people.count; i++) {
        analysis->workers[i] = (char *)(uintptr_t)model->people.row[i].name->text;
        analysis->roles[i] = (char *)(uintptr_t)model->people.row[i].role->text;
    }
}

static void publish_leases(struct model *model)
{
    struct analysis *analysis = &model->analysis;

    analysis->lease_count = model->holdings.count;
    analysis->leases = table_take(model->holdings.count, sizeof(struct lease));
    for (size_t i = 0; i < model->holdings.count; i++)
        analysis->leases[i] = model->holdings.row[i].lease;
}

/* The rows stay the book's. */
#define PUBLISH(table, rows, number)                                                               \
    (analysis->rows = model->table.row, analysis->number = model->table.count)

static void publish(struct model *model)
{
    struct analysis *analysis = &model->analysis;

    publish_people(model);
    publish_leases(model);
    PUBLISH(phases, phases, phase_count);
    PUBLISH(faults, faults, fault_count);
    PUBLISH(probes, probes, probe_count);
    PUBLISH(points, points, point_count);
    PUBLISH(spans, spans, span_count);
    PUBLISH(offsets, offsets, offset_count);
    PUBLISH(violations, violations, violation_count);
    PUBLISH(metrics, metrics, metric_count);
    PUBLISH(expectations, expectations, expectation_count);
}

struct analysis *analyze_history(const char *path, char *text, size_t text_size)
{
    struct model *model = model_new();

    if (!model_read(model, path, text, text_size) || !model_arrange(model, text, text_size)) {
        model_free(model);
        return NULL;
    }
    model_lives(model);
    check_all(model);
    measure(model);
    publish(model);
    judge(model);
    return &model->analysis;
}

void analysis_free(struct analysis *analysis)
{
    model_free((struct model *)analysis); /* its first member */
}
