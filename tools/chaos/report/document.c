#include "chaos/report/document.h"

#include <math.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

static void require_memory(bool allocated)
{
    if (!allocated) {
        (void)fputs("redlock-chaos: out of memory while building the report\n", stderr);
        abort();
    }
}

json_t *doc_format(const char *format, ...)
{
    va_list arguments;
    char *text;

    va_start(arguments, format);
    require_memory(vasprintf(&text, format, arguments) >= 0);
    va_end(arguments);

    json_t *value = json_string(text);
    if (value == NULL) {
        for (char *c = text; *c != '\0'; c++)
            if ((unsigned char)*c >= 0x80)
                *c = '?';
        value = json_string(text);
    }
    free(text);
    require_memory(value != NULL);
    return value;
}

json_t *doc_round(double value)
{
    return isfinite(value) ? json_real(round(value * 1000) / 1000) : json_null();
}

json_t *doc_set(json_t *object, const char *key, json_t *value)
{
    json_t *valid_key = doc_format("%s", key);

    require_memory(json_object_set_new(object, json_string_value(valid_key), value) == 0);
    json_decref(valid_key);
    return value;
}

json_t *doc_append(json_t *array, json_t *value)
{
    require_memory(json_array_append_new(array, value) == 0);
    return value;
}

const char *doc_get_text(const json_t *object, const char *key)
{
    const char *text = json_string_value(json_object_get(object, key));

    return text != NULL ? text : "";
}

double doc_get_number(const json_t *object, const char *key)
{
    const json_t *value = json_object_get(object, key);

    return json_is_number(value) ? json_number_value(value) : (double)NAN;
}

bool doc_get_flag(const json_t *object, const char *key)
{
    return json_is_true(json_object_get(object, key));
}
