/* Checks that client processes do not grow during a run. */
#include "chaos/checker/checker.h"

struct growth {
    int64_t fds, threads, rss_kb;
};

static struct growth allowed_growth(const struct model *model)
{
    /* Other runtimes enlarge their connection pools, thread pools and heaps on demand. */
    if (model->external_client)
        return (struct growth){
            .fds = 8 + 2 * (int64_t)model->nodes, .threads = 16, .rss_kb = 32768};
    /* libredlock opens connections for waiting on demand, and keeps them. */
    return (struct growth){.fds = 8, .threads = 2, .rss_kb = 4096};
}

static void check_growth(struct analyzer *analyzer, const struct process_usage *begin,
                         const struct process_usage *end, struct growth *max)
{
    struct growth limit = allowed_growth(&analyzer->model);
    struct growth growth = {end->fds - begin->fds, end->threads - begin->threads,
                            end->rss_kb - begin->rss_kb};

    analyzer->checker->checked++;
    max->fds = MAX(max->fds, growth.fds);
    max->threads = MAX(max->threads, growth.threads);
    max->rss_kb = MAX(max->rss_kb, growth.rss_kb);
    if (growth.fds > limit.fds || growth.threads > limit.threads ||
        growth.rss_kb > MAX(limit.rss_kb, begin->rss_kb / 2))
        add_violation(analyzer, (struct evidence){.t = end->t, .record = end->record},
                      "%s grew by %" PRId64 " descriptors, %" PRId64 " threads and %" PRId64 " kB",
                      end->process, growth.fds, growth.threads, growth.rss_kb);
}

void check_leaks(struct analyzer *analyzer)
{
    const struct model *model = &analyzer->model;
    struct growth max = {0};

    TABLE_FOREACH (begin, model->usages)
        TABLE_FOREACH (end, model->usages)
            if (begin->process == end->process && !begin->final && end->final)
                check_growth(analyzer, begin, end, &max);
    add_metric(analyzer, "leaks.fds", "", (double)max.fds);
    add_metric(analyzer, "leaks.threads", "", (double)max.threads);
    add_metric(analyzer, "leaks.rss_kb", "", (double)max.rss_kb);
}
