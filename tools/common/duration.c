/* A unit is required, because "10" means seconds to users of flock(1) and milliseconds to users of
 * Redis. Parsing is exact: fractions of a millisecond and values that overflow are rejected. */
#include "common/duration.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define MAX_FRACTION_DIGITS 9

struct unit {
    const char *name;
    int64_t ms;
};

static const struct unit units[] = {{"ms", 1}, {"s", 1000}, {"m", 60000}, {"h", 3600000}};

static int is_digit(char c)
{
    return c >= '0' && c <= '9';
}

/* Parse digits into `*value`. Return their end, or NULL on overflow. */
static const char *read_digits(const char *at, int64_t *value)
{
    *value = 0;
    for (; is_digit(*at); at++) {
        int digit = *at - '0';

        if (*value > (INT64_MAX - digit) / 10)
            return NULL;
        *value = *value * 10 + digit;
    }
    return at;
}

/* Parse the digits after a decimal point as a fraction. Return their end, or NULL if invalid. */
static const char *read_fraction(const char *at, int64_t *numerator, int64_t *denominator)
{
    const char *end = at;
    const char *last;

    while (is_digit(*end))
        end++;
    for (last = end; last > at && last[-1] == '0'; last--)
        ;
    *numerator = 0;
    *denominator = 1;
    if (end == at || last - at > MAX_FRACTION_DIGITS)
        return NULL;
    for (; at < last; at++) {
        *numerator = *numerator * 10 + (*at - '0');
        *denominator *= 10;
    }
    return end;
}

static const struct unit *find_unit(const char *name, size_t length)
{
    for (size_t i = 0; i < sizeof units / sizeof units[0]; i++)
        if (strlen(units[i].name) == length && memcmp(units[i].name, name, length) == 0)
            return &units[i];
    return NULL;
}

static int report_problem(char problem[DURATION_PROBLEM_LEN], const char *reason)
{
    snprintf(problem, DURATION_PROBLEM_LEN, "%s", reason);
    return -1;
}

/* Add the number and unit at `*next` to `*ms`, and advance `*next`. `text` is the whole duration.
 * Return 0, or -1 with a message in `problem`. */
static int add_part(const char *text, const char **next, int64_t *ms,
                    char problem[DURATION_PROBLEM_LEN])
{
    const struct unit *unit;
    int64_t whole, rest, numerator = 0, denominator = 1;
    const char *at = read_digits(*next, &whole);

    if (at && *at == '.') {
        at = read_fraction(at + 1, &numerator, &denominator);
        if (!at)
            return report_problem(
                problem, "write a number and a unit, no finer than 1ms: 500ms, 1.5s, 2m, 1h");
    }
    if (!at)
        return report_problem(problem, "it is too long");
    if (*at == '\0' && (numerator != 0 || *next != text)) {
        snprintf(problem, DURATION_PROBLEM_LEN, "the unit is missing; write %.20ss", text);
        return -1;
    }
    if (*at == '\0' && whole != 0) {
        snprintf(problem, DURATION_PROBLEM_LEN, "the unit is missing; write %.20sms or %.20ss",
                 text, text);
        return -1;
    }
    *next = at + strcspn(at, "0123456789");
    unit = *at == '\0' ? &units[0] : find_unit(at, (size_t)(*next - at));
    if (!unit)
        return report_problem(problem,
                              "its unit must be ms, s, m or h, for example 500ms, 1.5s, 2m, 1h");
    if (numerator * unit->ms % denominator != 0)
        return report_problem(problem, "it is finer than 1ms");
    rest = numerator * unit->ms / denominator;
    if (rest > INT64_MAX - *ms || whole > (INT64_MAX - *ms - rest) / unit->ms)
        return report_problem(problem, "it is too long");
    *ms += whole * unit->ms + rest;
    return 0;
}

int duration_parse(const char *text, int64_t *ms, char problem[DURATION_PROBLEM_LEN])
{
    int64_t sum_ms = 0;

    if (*text == '-')
        return report_problem(problem, "it is negative");
    if (!is_digit(*text))
        return report_problem(problem, "write a number and a unit: 500ms, 1.5s, 2m, 1h");
    for (const char *next = text; *next != '\0';)
        if (add_part(text, &next, &sum_ms, problem) != 0)
            return -1;
    *ms = sum_ms;
    return 0;
}

int number_parse(const char *text, int64_t min, int64_t max, int64_t *value)
{
    int64_t number;
    const char *end;

    if (!is_digit(*text))
        return -1;
    end = read_digits(text, &number);
    if (!end || *end != '\0' || number < min || number > max)
        return -1;
    *value = number;
    return 0;
}

const char *duration_text(int64_t ms, char text[DURATION_TEXT_LEN])
{
    if (ms < 1000)
        snprintf(text, DURATION_TEXT_LEN, "%" PRId64 " ms", ms);
    else if (ms < 60000)
        snprintf(text, DURATION_TEXT_LEN, "%" PRId64 ".%" PRId64 " s", ms / 1000, ms % 1000 / 100);
    else if (ms < 3600000)
        snprintf(text, DURATION_TEXT_LEN, "%" PRId64 " m %" PRId64 " s", ms / 60000,
                 ms / 1000 % 60);
    else
        snprintf(text, DURATION_TEXT_LEN, "%" PRId64 " h %" PRId64 " m", ms / 3600000,
                 ms / 60000 % 60);
    return text;
}

const char *duration_argument(int64_t ms, char text[DURATION_TEXT_LEN])
{
    if (ms % 1000 != 0)
        snprintf(text, DURATION_TEXT_LEN, "%" PRId64 "ms", ms);
    else if (ms % 60000 != 0)
        snprintf(text, DURATION_TEXT_LEN, "%" PRId64 "s", ms / 1000);
    else if (ms % 3600000 != 0)
        snprintf(text, DURATION_TEXT_LEN, "%" PRId64 "m", ms / 60000);
    else
        snprintf(text, DURATION_TEXT_LEN, "%" PRId64 "h", ms / 3600000);
    return text;
}
