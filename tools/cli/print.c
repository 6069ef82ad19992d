/* Lines on standard error, and the options that silence them. */
#include "cli/print.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "cli/stderr.h"

/* Report the number of dropped lines, if any. Return -1 if standard error is still full. */
static int report_dropped(int may_wait)
{
    int64_t lines = stderr_dropped_lines();
    char text[80];
    int length;

    if (lines == 0)
        return 0;
    length = snprintf(text, sizeof text,
                      "redlock: standard error was full: %" PRId64 " lines dropped\n", lines);
    return stderr_write_line(text, (size_t)length, may_wait);
}

/* Print a line with one write, so that the output of several processes does not interleave. */
static void print_line(int may_wait, const char *format, va_list list)
    __attribute__((format(printf, 2, 0)));

static void print_line(int may_wait, const char *format, va_list list)
{
    char *text = NULL;
    size_t size = 0;
    FILE *stream = open_memstream(&text, &size);

    if (!stream)
        return;
    fputs("redlock: ", stream);
    vfprintf(stream, format, list);
    putc('\n', stream);
    if (fclose(stream) == 0 && report_dropped(may_wait) == 0)
        stderr_write_line(text, size, may_wait);
    free(text);
}

void print_always(const char *format, ...)
{
    va_list list;

    va_start(list, format);
    print_line(1, format, list);
    va_end(list);
}

void print_message(const struct cli_args *args, const char *format, ...)
{
    va_list list;

    if (args->quiet || args->json)
        return;
    va_start(list, format);
    print_line(1, format, list);
    va_end(list);
}

void print_log(const struct cli_args *args, const char *format, ...)
{
    va_list list;

    if (args->quiet || !args->verbose)
        return;
    va_start(list, format);
    print_line(0, format, list);
    va_end(list);
}

void print_verbose(const struct cli_args *args, const char *format, ...)
{
    va_list list;

    if (args->quiet || !args->verbose)
        return;
    va_start(list, format);
    print_line(1, format, list);
    va_end(list);
}
