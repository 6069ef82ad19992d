/* Keys and server messages may contain any bytes. In text, bytes that are not printable UTF-8 are
 * written as \xNN. In JSON, invalid bytes become U+FFFD and all non-ASCII characters are
 * escaped. */
#include "cli/format.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/stderr.h"
#include "common/redact.h"

/* Return a copy without URI credentials, which the caller frees, or NULL if out of memory. */
static char *copy_redacted(const char *bytes, size_t length)
{
    char *copy = calloc(1, length + 1);

    if (copy) {
        memcpy(copy, bytes, length);
        redact_credentials(copy);
    }
    return copy;
}

/* Return the length of the UTF-8 sequence at `at`, or 0 if RFC 3629 forbids it. */
static size_t utf8_length(const unsigned char *at, size_t left)
{
    uint32_t code, min_code;
    size_t length;

    if (at[0] < 0x80)
        return 1;
    if (at[0] >= 0xc2 && at[0] <= 0xdf)
        length = 2, min_code = 0x80, code = at[0] & 0x1fU;
    else if ((at[0] & 0xf0) == 0xe0)
        length = 3, min_code = 0x800, code = at[0] & 0x0fU;
    else if (at[0] >= 0xf0 && at[0] <= 0xf4)
        length = 4, min_code = 0x10000, code = at[0] & 0x07U;
    else
        return 0;
    if (length > left)
        return 0;
    for (size_t i = 1; i < length; i++) {
        if ((at[i] & 0xc0) != 0x80)
            return 0;
        code = code << 6 | (at[i] & 0x3fU);
    }
    if (code < min_code || code > 0x10ffff || (code >= 0xd800 && code <= 0xdfff))
        return 0;
    return length;
}

/* Return 1 for a character that a terminal would interpret: a C0 or C1 control, or a line separator
 * or change of text direction (U+2028 to U+202E and U+2066 to U+2069). */
static int is_control(const unsigned char *at, size_t length)
{
    if (length == 1)
        return at[0] < 0x20 || at[0] == 0x7f;
    if (at[0] == 0xe2 && at[1] == 0x80)
        return at[2] >= 0xa8 && at[2] <= 0xae;
    if (at[0] == 0xe2 && at[1] == 0x81)
        return at[2] >= 0xa6 && at[2] <= 0xa9;
    return at[0] == 0xc2 && at[1] < 0xa0;
}

const char *format_escape(const char *bytes, size_t length, char out[FORMAT_QUOTED_LEN])
{
    /* Leave space for one more character, the ellipsis and the quotes of format_quote(). */
    const size_t limit = FORMAT_QUOTED_LEN - sizeof "'\\xNN...'";
    char *redacted = copy_redacted(bytes, length);
    size_t done = 0, used = 0;

    while (redacted && done < length && used <= limit) {
        const unsigned char *at = (const unsigned char *)redacted + done;
        size_t step = utf8_length(at, length - done);

        if (step == 0 || is_control(at, step)) {
            step = 1;
            used += (size_t)snprintf(out + used, sizeof "\\xNN", "\\x%02x", at[0]);
        } else {
            memcpy(out + used, at, step);
            used += step;
        }
        done += step;
    }
    snprintf(out + used, sizeof "...", "%s", done < length ? "..." : "");
    free(redacted);
    return out;
}

const char *format_quote(const char *text, char out[FORMAT_QUOTED_LEN])
{
    char escaped[FORMAT_QUOTED_LEN];

    snprintf(out, FORMAT_QUOTED_LEN, "'%.*s'", FORMAT_QUOTED_LEN - 3,
             format_escape(text, strlen(text), escaped));
    return out;
}

int format_write(int fd, const char *text, size_t length)
{
    while (length > 0) {
        ssize_t n = write(fd, text, length);

        if (n < 0 && (errno == EAGAIN || errno == EWOULDBLOCK)) {
            struct pollfd writable = {.fd = fd, .events = POLLOUT};

            poll(&writable, 1, -1);
            continue;
        }
        if (n < 0 && errno == EINTR)
            continue;
        if (n <= 0)
            return -1;
        text += n;
        length -= (size_t)n;
    }
    return 0;
}

/* ---- JSON ---------------------------------------------------------------- */

void format_set(json_t **object, const char *name, json_t *value)
{
    if (json_object_set_new(*object, name, value) != 0) {
        json_decref(*object);
        *object = NULL;
    }
}

void format_append(json_t **array, json_t *value)
{
    if (json_array_append_new(*array, value) != 0) {
        json_decref(*array);
        *array = NULL;
    }
}

/* Return a new JSON string with U+FFFD for each invalid byte, or NULL if out of memory. */
static json_t *new_valid_string(const char *bytes, size_t length)
{
    static const char replacement[] = "\xef\xbf\xbd";
    char *valid = calloc(length + 1, strlen(replacement));
    size_t used = 0;
    json_t *string;

    for (size_t done = 0; valid && done < length;) {
        size_t step = utf8_length((const unsigned char *)bytes + done, length - done);
        size_t size = step ? step : strlen(replacement);

        memcpy(valid + used, step ? bytes + done : replacement, size);
        used += size;
        done += step ? step : 1;
    }
    string = json_stringn(valid, used);
    free(valid);
    return string;
}

static json_t *new_hex_string(const char *bytes, size_t length)
{
    char *hex = calloc(length + 1, 2);
    json_t *string;

    for (size_t i = 0; hex && i < length; i++)
        snprintf(hex + 2 * i, 3, "%02x", (unsigned char)bytes[i]);
    string = json_string(hex);
    free(hex);
    return string;
}

void format_set_text(json_t **object, const char *name, const char *text)
{
    char *redacted = copy_redacted(text, strlen(text));

    format_set(object, name, redacted ? new_valid_string(redacted, strlen(text)) : NULL);
    free(redacted);
}

void format_set_key(json_t **object, const char *key, size_t length)
{
    char *redacted = copy_redacted(key, length);
    json_t *string = redacted ? new_valid_string(redacted, length) : NULL;
    bool replaced_bytes = string && json_string_length(string) != length;

    format_set(object, "key", string);
    if (replaced_bytes)
        format_set(object, "key_hex", new_hex_string(redacted, length));
    free(redacted);
}

/* Return `object` as one line of printable ASCII, which the caller frees, or NULL if out of memory.
 * Jansson escapes every other character except DEL. */
static char *dump_printable(const json_t *object)
{
    char *dump = json_dumps(object, JSON_COMPACT | JSON_ENSURE_ASCII), *line, *end;
    size_t size = 1;

    for (const char *at = dump; at && *at != '\0'; at++)
        size += *at == 0x7f ? strlen("\\u007F") : 1;
    line = end = dump ? calloc(1, size) : NULL;
    for (const char *at = dump; line && *at != '\0'; at++) {
        if (*at == 0x7f)
            end = stpcpy(end, "\\u007F");
        else
            *end++ = *at;
    }
    free(dump);
    return line;
}

int format_print_json(json_t *object, int fd)
{
    char *line = dump_printable(object);
    size_t length;
    int rc, error;

    json_decref(object);
    if (!line) {
        errno = ENOMEM;
        return -1;
    }
    length = strlen(line);
    line[length++] = '\n'; /* replaces the terminator, so that one write carries the whole line */
    rc = fd == STDERR_FILENO ? stderr_write_line(line, length, 1) : format_write(fd, line, length);
    error = errno;
    free(line);
    errno = error;
    return rc;
}
