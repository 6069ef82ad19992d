/* Queries the state of a run, and writes its records. */
#include <stdarg.h>

#include "chaos/run/internal.h"

bool run_is_active(struct run *run)
{
    return !run->failed && !*run->options->interrupted && history_error(run->history) == 0;
}

void run_record(struct run *run, const char *type, const char *format, ...)
{
    json_t *record = json_pack("{s:s}", "type", type);
    va_list arguments;

    va_start(arguments, format);
    (void)json_object_update_new(record, json_vpack_ex(NULL, 0, format, arguments));
    va_end(arguments);
    history_append(run->history, record);
}

void run_fail(struct run *run, const char *format, ...)
{
    va_list arguments;
    json_t *text;

    if (run->failed)
        return;
    run->failed = true;
    va_start(arguments, format);
    text = json_vsprintf(format, arguments);
    va_end(arguments);
    run_record(run, "error", "{s:o}", "text",
               text != NULL ? text : json_string("the error message is not valid UTF-8"));
}

unsigned run_first_sentinel(const struct run *run)
{
    return run->scenario->nodes + run->scenario->replicas + 1;
}

int64_t elapsed_ms(int64_t begin_ns)
{
    return (history_now() - begin_ns) / CLOCK_NS_PER_MS;
}

unsigned server_to_node(const struct run *run, unsigned server)
{
    if (run->scenario->replicas == 0)
        return server;
    return server == run->primary ? 1 : 0;
}

void run_check(struct run *run, const struct step *step, bool met, struct time_limit limit,
               const char *format, ...)
{
    char text[512];
    va_list arguments;

    if (!run_is_active(run))
        return;
    va_start(arguments, format);
    (void)vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    run_record(run, "step", "{s:b, s:s++, s:b, s:I, s:I}", "met", met, "text", step->path, ": ",
               text, "precondition", step->precondition, "since_ns", (json_int_t)limit.since_ns,
               "limit_ms", (json_int_t)limit.ms);
    if (!met)
        run->step_failed = true;
}
