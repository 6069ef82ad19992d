#include "chaos/scenario/section.h"

#include <ctype.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

void section_fail(const struct section *section, const char *field, const char *format, ...)
{
    const char *dot = section->path[0] != '\0' && field[0] != '\0' ? "." : "";
    va_list arguments;
    int length;

    if (section->error[0] != '\0')
        return;
    length =
        snprintf(section->error, SCENARIO_ERROR_SIZE, "%s%s%.64s: ", section->path, dot, field);
    va_start(arguments, format);
    (void)vsnprintf(section->error + length, SCENARIO_ERROR_SIZE - (size_t)length, format,
                    arguments);
    va_end(arguments);
}

static struct section open_section(const struct section *parent, const char *name, json_t *value)
{
    struct section section = {.object = value, .error = parent->error};

    (void)snprintf(section.path, sizeof section.path, "%.48s%s%.40s", parent->path,
                   parent->path[0] != '\0' ? "." : "", name);
    if (value != NULL && !json_is_object(value)) {
        section_fail(&section, "", "expected an object");
        section.object = NULL;
    }
    return section;
}

struct section section_child(const struct section *parent, const char *field)
{
    return open_section(parent, field, section_get(parent, field));
}

struct section section_element(const struct section *parent, const char *field, size_t index)
{
    char name[SCENARIO_MAX_NAME];

    (void)snprintf(name, sizeof name, "%s[%zu]", field, index);
    return open_section(parent, name, json_array_get(section_get(parent, field), index));
}

void section_allow(const struct section *section, const char *fields)
{
    const char *field;
    json_t *value;

    json_object_foreach(section->object, field, value)
    {
        if (find_word(fields, field) < 0)
            section_fail(section, field, "unknown field; expected one of: %s", fields);
    }
}

void section_require(const struct section *section, const char *fields)
{
    char field[32];

    for (int length; sscanf(fields, "%31s%n", field, &length) == 1; fields += length)
        if (section_get(section, field) == NULL)
            section_fail(section, field, "this field is required");
}

void section_check_name(const struct section *section, const char *field, const char *name)
{
    size_t length = 0;

    while (isalnum((unsigned char)name[length]) ||
           (name[length] != '\0' && strchr("-_.:", name[length]) != NULL))
        length++;
    if (length == 0 || length > SCENARIO_MAX_NAME || name[length] != '\0')
        section_fail(section, field,
                     "\"%.64s\" is not a valid name; use 1 to %d letters, digits or any of -_.:",
                     name, SCENARIO_MAX_NAME);
}

json_t *section_get(const struct section *section, const char *field)
{
    return json_object_get(section->object, field);
}

bool section_bool(const struct section *section, const char *field, bool fallback)
{
    const json_t *value = section_get(section, field);

    if (json_is_boolean(value))
        return json_is_true(value);
    if (value != NULL)
        section_fail(section, field, "expected true or false");
    return fallback;
}

const char *section_string(const struct section *section, const char *field, const char *fallback)
{
    const json_t *value = section_get(section, field);

    if (json_is_string(value))
        return json_string_value(value);
    if (value != NULL)
        section_fail(section, field, "expected a string");
    return fallback;
}

const char *section_name(const struct section *section, const char *field, const char *fallback)
{
    const char *name = section_string(section, field, NULL);

    if (name == NULL)
        return fallback;
    section_check_name(section, field, name);
    return name;
}

unsigned section_count(const struct section *section, const char *field, unsigned min, unsigned max,
                       unsigned fallback)
{
    const json_t *value = section_get(section, field);
    json_int_t count = json_integer_value(value);

    if (json_is_integer(value) && count >= min && count <= max)
        return (unsigned)count;
    if (value != NULL)
        section_fail(section, field, "expected an integer from %u to %u", min, max);
    return fallback;
}

double section_number(const struct section *section, const char *field, double min, double max)
{
    const json_t *value = section_get(section, field);
    double number = json_number_value(value);

    if (json_is_number(value) && number >= min && number <= max)
        return number;
    if (value != NULL)
        section_fail(section, field, "expected a number from %g to %g", min, max);
    return 0;
}

unsigned section_choice(const struct section *section, const char *field, const char *choices)
{
    const char *word = section_string(section, field, NULL);
    int index = word != NULL ? find_word(choices, word) : 0;

    if (index >= 0)
        return (unsigned)index;
    section_fail(section, field, "unknown value \"%.64s\"; expected one of: %s", word, choices);
    return 0;
}

json_t *section_strings(const struct section *section, const char *field, size_t max)
{
    json_t *array = section_get(section, field);
    size_t count = 0;

    while (json_is_string(json_array_get(array, count)))
        count++;
    if (count >= 1 && count <= max && count == json_array_size(array))
        return array;
    if (array != NULL)
        section_fail(section, field, "expected an array of 1 to %zu strings", max);
    return NULL;
}
