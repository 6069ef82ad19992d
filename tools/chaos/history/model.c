#include "chaos/history/model.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* ---- memory --------------------------------------------------------------- */

static void *checked(void *memory)
{
    if (memory != NULL)
        return memory;
    (void)fputs("redlock-chaos: out of memory\n", stderr);
    abort();
}

void *table_take(size_t count, size_t size)
{
    return checked(calloc(count > 0 ? count : 1, size));
}

void *table_room(void *rows, size_t count, size_t *room, size_t size)
{
    if (count == *room) {
        *room = *room > 0 ? *room * 2 : 16;
        rows = checked(reallocarray(rows, *room, size));
    }
    memset((char *)rows + count * size, 0, size);
    return rows;
}

void table_sort(void *rows, size_t count, size_t size, table_order *order)
{
    if (count > 1)
        qsort(rows, count, size, order);
}

/* ---- words ---------------------------------------------------------------- */

static uint32_t hash_of(const char *text, size_t length)
{
    uint32_t hash = 2166136261u; /* FNV-1a */

    for (size_t i = 0; i < length; i++)
        hash = (hash ^ (unsigned char)text[i]) * 16777619u;
    return hash;
}

static struct word **slot_of(struct model *model, uint32_t hash, const char *text, size_t length)
{
    size_t mask = model->word_room - 1, at = hash & mask;

    for (; model->words[at] != NULL; at = (at + 1) & mask) {
        const struct word *word = model->words[at];
        if (word->hash == hash && strncmp(word->text, text, length) == 0 &&
            word->text[length] == '\0')
            break;
    }
    return &model->words[at];
}

static void rehash(struct model *model)
{
    struct word **old = model->words;
    size_t room = model->word_room;

    model->word_room = room * 2;
    model->words = table_take(model->word_room, sizeof(struct word *));
    for (size_t i = 0; i < room; i++)
        if (old[i] != NULL)
            *slot_of(model, old[i]->hash, old[i]->text, strlen(old[i]->text)) = old[i];
    free(old);
}

static const struct word *word_of(struct model *model, const char *text, size_t length)
{
    uint32_t hash = hash_of(text, length);
    struct word **slot = slot_of(model, hash, text, length);
    struct word *word = *slot;

    if (word != NULL)
        return word;
    word = table_take(1, sizeof *word + length + 1);
    word->number = (uint32_t)model->word_count++;
    word->hash = hash;
    word->worker = -1;
    memcpy(word->text, text, length);
    *slot = word;
    if (model->word_count * 2 > model->word_room)
        rehash(model);
    return word;
}

const struct word *model_word(struct model *model, const char *text)
{
    return word_of(model, text, strlen(text));
}

const struct word *model_owner(struct model *model, const char *text)
{
    return word_of(model, text, strnlen(text, OWNER_SIZE - 1));
}

int model_code(struct codes *codes, const struct word *word)
{
    unsigned i = 0;

    while (i < codes->count && codes->word[i] != word)
        i++;
    if (i == CODES_MAX)
        return -1;
    if (i == codes->count)
        codes->word[codes->count++] = word;
    return (int)i;
}

unsigned model_worker(struct model *model, const struct word *name, int64_t i)
{
    struct word *word = *slot_of(model, name->hash, name->text, strlen(name->text));
    struct person *person;

    if (word->worker < 0) {
        word->worker = (long)model->people.count;
        person = TABLE_ADD(&model->people);
        person->name = name;
        person->role = model->empty;
        person->gone_ns = NEVER;
        person->mentioned = i;
    }
    return (unsigned)word->worker;
}

long model_numbered(const struct model *model, int64_t number)
{
    for (size_t i = 0; i < model->people.count; i++)
        if (model->people.row[i].number == number)
            return (long)i;
    return -1;
}

/* ---- the book --------------------------------------------------------------- */

struct model *model_new(void)
{
    struct model *model = table_take(1, sizeof *model);

    model->word_room = 1024;
    model->words = table_take(model->word_room, sizeof(struct word *));
    model->empty = model_word(model, "");
    model->groups[0] = model->empty->text;
    model->group_count = 1;
    return model;
}

static void free_rows(struct model *model)
{
    free(model->people.row);
    free(model->calls.row);
    free(model->answers.row);
    free(model->notices.row);
    free(model->steps.row);
    free(model->writes.row);
    free(model->weights.row);
    free(model->marks.row);
    free(model->changes.row);
    free(model->pieces.row);
    free(model->halves.row);
    free(model->freezes.row);
    free(model->turns.row);
    free(model->reasons.row);
    free(model->values.row);
    free(model->holdings.row);
    free(model->by_try.row);
    free(model->lives.row);
}

static void free_results(struct model *model)
{
    for (size_t i = 0; i < model->violations.count; i++)
        free(model->violations.row[i].text);
    for (size_t i = 0; i < model->metrics.count; i++)
        free(model->metrics.row[i].name);
    free(model->phases.row);
    free(model->faults.row);
    free(model->probes.row);
    free(model->points.row);
    free(model->spans.row);
    free(model->offsets.row);
    free(model->violations.row);
    free(model->metrics.row);
    free(model->expectations.row);
    free(model->analysis.workers);
    free(model->analysis.roles);
    free(model->analysis.leases);
    free(model->analysis.reason);
    json_decref(model->analysis.run);
}

void model_free(struct model *model)
{
    if (model == NULL)
        return;
    free_rows(model);
    free_results(model);
    for (size_t i = 0; i < model->word_room; i++)
        free(model->words[i]);
    free(model->words);
    free(model);
}

/* ---- results ---------------------------------------------------------------- */

__attribute__((format(printf, 1, 0))) static char *print(const char *format, va_list arguments)
{
    char *text = NULL;

    if (vasprintf(&text, format, arguments) < 0)
        text = NULL;
    return checked(text);
}

void model_metric(struct model *model, unsigned group, double value, const char *format, ...)
{
    struct metric *metric = TABLE_ADD(&model->metrics);
    va_list arguments;

    va_start(arguments, format);
    metric->name = print(format, arguments);
    va_end(arguments);
    /* A word's text or a constant: never written to, though the interface says char. */
    metric->phase = (char *)(uintptr_t)model->groups[group];
    metric->value = value;
}

void model_tally(struct model *model, const struct tally *tally, const char *name)
{
    for (unsigned group = 1; group < model->group_count; group++)
        if (tally->checked[group] > 0)
            model_metric(model, group, (double)tally->found[group], "%s", name);
}

void model_violation(struct model *model, int checker, struct place place, const char *format, ...)
{
    struct violation *violation;
    va_list arguments;

    model->analysis.checkers[checker - 1].found++;
    if (model->violations.count >= VIOLATIONS_MAX)
        return;
    violation = TABLE_ADD(&model->violations);
    violation->checker = checker;
    violation->t = place.t;
    for (int i = 0; i < 2; i++) {
        violation->records[i] = place.records[i];
        violation->leases[i] = place.leases[i];
    }
    va_start(arguments, format);
    violation->text = print(format, arguments);
    va_end(arguments);
}

const char *model_faults(const struct model *model, int64_t from, int64_t to, char *text,
                         size_t size)
{
    size_t used = 0;

    text[0] = '\0';
    for (size_t i = 0; i < model->faults.count && used < size; i++) {
        const struct fault *fault = &model->faults.row[i];
        if (fault->begin_ns <= to && fault->end_ns >= from)
            used += (size_t)snprintf(text + used, size - used, "%s%s",
                                     used > 0 ? ", " : ", during ", fault->action);
    }
    return text;
}
