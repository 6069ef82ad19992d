#include "chaos/scenario/values.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "common/duration.h"

unsigned next_node(uint32_t set, unsigned node)
{
    uint32_t rest = set & ~FIRST_NODES(node);

    return rest != 0 ? (unsigned)__builtin_ctz(rest) + 1 : 0;
}

bool parse_node_selector(const char *text, unsigned count, uint32_t *set)
{
    unsigned quorum = count / 2 + 1;
    uint32_t all = FIRST_NODES(count);
    uint32_t first = FIRST_NODES(quorum);
    uint32_t last = first << (count - quorum);
    const uint32_t sets[] = {all, first, all & ~first, last, first & last};
    int index = find_word(NODE_SELECTORS, text);

    if (index >= 0)
        *set = sets[index];
    return index >= 0;
}

/* Evaluate one term, such as "5s", "ttl" or "1.5*quarantine". Returns -1 if it is malformed. */
static double parse_term(const char *term, int64_t ttl_ms, int64_t quarantine_ms)
{
    char problem[DURATION_PROBLEM_LEN];
    char *end;
    double factor = strtod(term, &end);
    int64_t ms;

    if (end != term && *end == '*')
        term = end + 1;
    else
        factor = 1;
    if (strcmp(term, "ttl") == 0)
        ms = ttl_ms;
    else if (strcmp(term, "quarantine") == 0)
        ms = quarantine_ms;
    else if (duration_parse(term, &ms, problem) != 0)
        return -1;
    return factor * (double)ms;
}

bool parse_duration_sum(const char *text, int64_t ttl_ms, int64_t quarantine_ms, int64_t *ms)
{
    int64_t sum = 0;

    do {
        int sign = *text == '-' ? -1 : 1;
        char term[32] = "";
        size_t length = 0;
        double value;

        if (*text == '-' || *text == '+')
            text++;
        for (; *text != '\0' && *text != '+' && *text != '-'; text++) {
            if (length == sizeof term - 1)
                return false;
            if (*text != ' ')
                term[length++] = *text;
        }
        value = parse_term(term, ttl_ms, quarantine_ms);
        if (isnan(value) || value < 0 || value > (double)SCENARIO_MAX_DURATION_MS)
            return false;
        sum += sign * (int64_t)value;
    } while (*text != '\0');
    *ms = sum;
    return llabs(sum) <= SCENARIO_MAX_DURATION_MS;
}

bool duration_is_relative(const char *text)
{
    return strstr(text, "ttl") != NULL || strstr(text, "quarantine") != NULL;
}

const char *parse_comparison(const char *text, double *value)
{
    static const struct {
        const char *symbol, *name;
    } operators[] = {{"==", "eq"}, {"!=", "ne"}, {">=", "ge"},
                     {"<=", "le"}, {">", "gt"},  {"<", "lt"}};

    for (size_t i = 0; i < sizeof operators / sizeof operators[0]; i++) {
        size_t length = strlen(operators[i].symbol);
        char *end;

        if (strncmp(text, operators[i].symbol, length) != 0)
            continue;
        *value = strtod(text + length, &end);
        return end != text + length && *end == '\0' && isfinite(*value) ? operators[i].name : NULL;
    }
    return NULL;
}

int find_word(const char *list, const char *word)
{
    for (int index = 0; *list != '\0'; index++) {
        size_t length = strcspn(list, " ");

        if (length == strlen(word) && strncmp(list, word, length) == 0)
            return index;
        list += length + strspn(list + length, " ");
    }
    return -1;
}
