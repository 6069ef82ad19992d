/* String interning and lookups in the model. */
#include "chaos/history/model.h"

#include <stdarg.h>

const char *const call_op_names[] = {"acquire", "extend", "release", NULL};
const char any_server[] = "any server";

const char *checker_name(enum checker_id checker)
{
    /* In the order of enum checker_id. */
    static const char *const names[CHECKER_COUNT] = {
        "mutex",   "critical_section", "validity", "fencing_order", "fenced_writes",
        "orphans", "deadline",         "recovery", "errors",        "leaks"};

    return names[checker];
}

const char *model_intern(struct model *model, const char *text)
{
    if (model->strings == NULL)
        model->strings = json_object();
    if (json_object_get(model->strings, text) == NULL)
        (void)json_object_set_new_nocheck(model->strings, text, json_null());
    return json_object_iter_key(require_memory(json_object_iter_at(model->strings, text)));
}

const char *model_format(struct model *model, const char *format, ...)
{
    const char *interned;
    char *text;
    va_list arguments;

    va_start(arguments, format);
    if (vasprintf(&text, format, arguments) < 0)
        text = NULL;
    va_end(arguments);
    for (char *c = require_memory(text); *c != '\0'; c++)
        if ((unsigned char)*c < ' ')
            *c = ' ';
    interned = model_intern(model, text);
    free(text);
    return interned;
}

int compare_origins(const void *a, const void *b)
{
    const struct origin *x = a, *y = b;

    if (x->worker != y->worker)
        return compare_int64(x->worker, y->worker);
    if (x->number != y->number)
        return compare_int64(x->number, y->number);
    return x->t != y->t ? compare_int64(x->t, y->t) : compare_int64(x->record, y->record);
}

/* Compare an origin with a call for bsearch(). The acquire is the first call of its try. */
static int compare_with_acquire(const void *key, const void *row)
{
    const struct origin *origin = key;
    const struct call *call = row;

    if (origin->worker != call->at.worker || origin->number != call->at.number)
        return compare_origins(origin, &call->at);
    return call->op == CALL_ACQUIRE ? 0 : -1;
}

struct hold *model_find_hold(const struct model *model, const struct origin *origin)
{
    const struct call *call;

    if (model->calls.count == 0)
        return NULL;
    call =
        bsearch(origin, model->calls.rows, model->calls.count, sizeof *call, compare_with_acquire);
    return call != NULL ? call->hold : NULL;
}

bool model_in_phase(const struct model *model, const char *phase, int64_t t)
{
    if (phase[0] == '\0')
        return true;
    TABLE_FOREACH (row, model->phases)
        if (row->begin_ns <= t && t < row->end_ns)
            return strcmp(row->name, phase) == 0;
    return false;
}

/* Add up the stalls between two times, ignoring those before the index `first`. */
static int64_t sum_stalls(const struct model *model, size_t first, const char *worker,
                          int64_t from_ns, int64_t to_ns)
{
    int64_t total_ns = 0;

    for (size_t i = first; i < model->stalls.count && model->stalls.rows[i].begin_ns < to_ns; i++) {
        const struct stall *stall = &model->stalls.rows[i];
        int64_t begin_ns = MAX(stall->begin_ns, from_ns);
        int64_t end_ns = MIN(stall->end_ns, to_ns);

        if (begin_ns < end_ns && (stall->worker[0] == '\0' || stall->worker == worker)) {
            total_ns += end_ns - begin_ns;
            from_ns = end_ns; /* Overlapping stalls count once. */
        }
    }
    return total_ns;
}

int64_t model_stalled_ns(const struct model *model, const char *worker, int64_t from_ns,
                         int64_t to_ns)
{
    return sum_stalls(model, 0, worker, from_ns, to_ns);
}

int64_t model_most_stalled_ns(const struct model *model, const char *worker, int64_t length_ns,
                              int64_t from_ns, int64_t to_ns)
{
    int64_t most_ns = 0;

    /* The worst period can be moved so that it begins with a stall. */
    for (size_t i = 0; i < model->stalls.count; i++) {
        int64_t begin_ns = MAX(model->stalls.rows[i].begin_ns, from_ns);

        if (model->stalls.rows[i].end_ns > begin_ns) {
            int64_t total_ns =
                sum_stalls(model, i, worker, begin_ns, MIN(begin_ns + length_ns, to_ns));

            most_ns = MAX(most_ns, total_ns);
        }
    }
    return most_ns;
}

void model_destroy(struct model *model)
{
    TABLE_FOREACH (sample, model->samples)
        free(sample->keys.rows);
    free(model->workers.rows);
    free(model->calls.rows);
    free(model->results.rows);
    free(model->events.rows);
    free(model->votes.rows);
    free(model->holds.rows);
    free(model->writes.rows);
    free(model->usages.rows);
    free(model->probes.rows);
    free(model->samples.rows);
    free(model->read_timeouts.rows);
    free(model->slow_reads.rows);
    free(model->stalls.rows);
    free(model->phases.rows);
    free(model->faults.rows);
    free(model->node_events.rows);
    free(model->spans.rows);
    free(model->measures.rows);
    free(model->expectations.rows);
    free(model->expected_errors.rows);
    free(model->declarations.rows);
    json_decref(model->run);
    json_decref(model->strings);
}
