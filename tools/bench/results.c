#include "bench/results.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "bench/options.h"

struct summary {
    double min, median, max;
};

static double get_number(const json_t *object, const char *field)
{
    return json_number_value(json_object_get(object, field));
}

static void set_number(json_t *object, const char *field, double value)
{
    (void)json_object_set_new(object, field, json_real(value));
}

static bool has_text(const json_t *object, const char *field, const char *text)
{
    return strcmp(json_string_value(json_object_get(object, field)), text) == 0;
}

static int compare_doubles(const void *a, const void *b)
{
    double left = *(const double *)a, right = *(const double *)b;

    return (left > right) - (left < right);
}

static struct summary summarize_field(const json_t *samples, const char *field)
{
    size_t count = json_array_size(samples);
    double values[MAX_ROUNDS];

    if (count == 0)
        return (struct summary){0};
    for (size_t i = 0; i < count; i++)
        values[i] = get_number(json_array_get(samples, i), field);
    qsort(values, count, sizeof values[0], compare_doubles);
    return (struct summary){values[0], (values[(count - 1) / 2] + values[count / 2]) / 2,
                            values[count - 1]};
}

static json_t *find_or_add_metric(json_t *results, const char *workload, const char *name)
{
    json_t *metric;
    size_t i;

    json_array_foreach(results, i, metric)
    {
        if (has_text(metric, "workload", workload) && has_text(metric, "metric", name))
            return metric;
    }
    metric = json_pack("{ss ss s[]}", "workload", workload, "metric", name, "samples");
    return json_array_append_new(results, metric) == 0 ? metric : NULL;
}

void results_add(json_t *results, const char *workload, struct sample sample)
{
    json_t *metric = find_or_add_metric(results, workload, sample.metric);
    json_t *samples = json_object_get(metric, "samples");
    json_t *entry = json_pack("{sf}", "value", sample.value);

    if (json_array_append_new(samples, entry) != 0)
        return;
    set_number(metric, "value", summarize_field(samples, "value").median);
    if (sample.limit != 0 || sample.must_be_zero) {
        set_number(metric, "limit", sample.limit);
        (void)json_object_set_new(metric, "met",
                                  json_boolean(get_number(metric, "value") <= sample.limit));
    }
    if (sample.baseline == 0)
        return;
    set_number(entry, "baseline", sample.baseline);
    set_number(entry, "ratio", sample.value / sample.baseline);

    /* Ratios are taken within a round, in which both sides met the same machine load. */
    struct summary ratio = summarize_field(samples, "ratio");

    set_number(metric, "baseline", summarize_field(samples, "baseline").median);
    set_number(metric, "ratio", ratio.median);
    set_number(metric, "ratio_min", ratio.min);
    set_number(metric, "ratio_max", ratio.max);
    if (sample.at_least != 0) {
        set_number(metric, "at_least", sample.at_least);
        (void)json_object_set_new(metric, "met", json_boolean(ratio.median >= sample.at_least));
    } else if (sample.at_most != 0) {
        set_number(metric, "at_most", sample.at_most);
        (void)json_object_set_new(metric, "met", json_boolean(ratio.median <= sample.at_most));
    }
}

bool results_have_threshold(const json_t *results)
{
    for (size_t i = 0; i < json_array_size(results); i++)
        if (json_object_get(json_array_get(results, i), "met") != NULL)
            return true;
    return false;
}

bool results_miss_threshold(const json_t *results)
{
    for (size_t i = 0; i < json_array_size(results); i++)
        if (json_is_false(json_object_get(json_array_get(results, i), "met")))
            return true;
    return false;
}

static void print_number(double value)
{
    (void)printf(" %10.*f", value < 100 ? 2 : 0, value);
}

static void print_metric(const json_t *metric)
{
    const char *verdict = json_is_true(json_object_get(metric, "met")) ? "met" : "MISSED";

    (void)printf("  %-24s", json_string_value(json_object_get(metric, "metric")));
    print_number(get_number(metric, "value"));
    if (json_object_get(metric, "baseline") != NULL) {
        print_number(get_number(metric, "baseline"));
        (void)printf("  %.2f (%.2f-%.2f)", get_number(metric, "ratio"),
                     get_number(metric, "ratio_min"), get_number(metric, "ratio_max"));
    }
    if (json_object_get(metric, "at_least") != NULL)
        (void)printf("  >= %.2f %s", get_number(metric, "at_least"), verdict);
    if (json_object_get(metric, "at_most") != NULL)
        (void)printf("  <= %.2f %s", get_number(metric, "at_most"), verdict);
    if (json_object_get(metric, "limit") != NULL)
        (void)printf("%31s<= %g %s", "", get_number(metric, "limit"), verdict);
    (void)putchar('\n');
}

void results_print(const json_t *results, const char *workload, const char *description)
{
    bool first = true;

    for (size_t i = 0; i < json_array_size(results); i++) {
        const json_t *metric = json_array_get(results, i);

        if (!has_text(metric, "workload", workload))
            continue;
        if (first)
            (void)printf("\n%s: %s\n  %-24s %10s %10s  ratio (min-max)   threshold\n", workload,
                         description, "", "measured", "baseline");
        first = false;
        print_metric(metric);
    }
    (void)fflush(stdout);
}
