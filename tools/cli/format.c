/* Keys and server messages may contain any bytes. In text, bytes that are not printable UTF-8 are
 * written as \xNN. In JSON, invalid bytes become U+FFFD and all non-ASCII characters are
 * escaped. */
#include "cli/format.h"

#include <errno.h>
#include <inttypes.h>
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

/* Return 1 for a C0 or C1 control character, which a terminal would interpret. */
static int is_control(const unsigned char *at, size_t length)
{
    return (length == 1 && (at[0] < 0x20 || at[0] == 0x7f)) ||
           (length == 2 && at[0] == 0xc2 && at[1] < 0xa0);
}

static void quote_bytes(const char *bytes, size_t length, char out[FORMAT_QUOTED_LEN])
{
    static const char ending[] = "...'";
    const unsigned char *at = (const unsigned char *)bytes;
    size_t used = 0;

    out[used++] = '\'';
    while (length > 0) {
        size_t step = utf8_length(at, length);

        if (used + 4 + sizeof ending > FORMAT_QUOTED_LEN) {
            memcpy(out + used, ending, sizeof ending);
            return;
        }
        if (step == 0 || is_control(at, step)) {
            step = 1;
            used += (size_t)snprintf(out + used, 5, "\\x%02x", at[0]);
        } else {
            memcpy(out + used, at, step);
            used += step;
        }
        at += step;
        length -= step;
    }
    out[used++] = '\'';
    out[used] = '\0';
}

const char *format_quote(const char *bytes, size_t length, char out[FORMAT_QUOTED_LEN])
{
    char *redacted = copy_redacted(bytes, length);

    quote_bytes(redacted, redacted ? length : 0, out);
    free(redacted);
    return out;
}

int format_write(int fd, const char *text, size_t length)
{
    while (length > 0) {
        ssize_t n = write(fd, text, length);

        if (n < 0 && (errno == EAGAIN || errno == EWOULDBLOCK)) {
            struct pollfd room = {.fd = fd, .events = POLLOUT};

            poll(&room, 1, -1);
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

static void put_string(struct json *json, const char *bytes, size_t length, int *exact)
{
    const unsigned char *at = (const unsigned char *)bytes;

    *exact = 1;
    putc('"', json->stream);
    while (length > 0) {
        size_t step = utf8_length(at, length);

        if (step == 0) {
            step = 1;
            *exact = 0;
            fputs("\\ufffd", json->stream);
        } else if (*at == '"' || *at == '\\') {
            fprintf(json->stream, "\\%c", *at);
        } else if (is_control(at, step)) {
            fprintf(json->stream, "\\u%04x", step == 1 ? at[0] : at[1]);
        } else {
            fwrite(at, 1, step, json->stream);
        }
        at += step;
        length -= step;
    }
    putc('"', json->stream);
}

static void put_name(struct json *json, const char *name)
{
    if (json->needs_comma)
        putc(',', json->stream);
    if (name)
        fprintf(json->stream, "\"%s\":", name);
    json->needs_comma = 1;
}

void json_begin(struct json *json)
{
    memset(json, 0, sizeof *json);
    json->stream = open_memstream(&json->text, &json->size);
    if (json->stream)
        putc('{', json->stream);
}

/* Write a redacted string. If it is not UTF-8 and with_hex is set, add the field NAME_hex. */
static void put_field(struct json *json, const char *name, const char *bytes, size_t length,
                      bool with_hex)
{
    char *redacted;
    int exact;

    if (!json->stream)
        return;
    redacted = copy_redacted(bytes, length);
    if (!redacted) { /* json_end() reports the failure */
        fclose(json->stream);
        json->stream = NULL;
        return;
    }
    put_name(json, name);
    put_string(json, redacted, length, &exact);
    if (with_hex && !exact) {
        fprintf(json->stream, ",\"%s_hex\":\"", name);
        for (size_t i = 0; i < length; i++)
            fprintf(json->stream, "%02x", (unsigned char)redacted[i]);
        putc('"', json->stream);
    }
    free(redacted);
}

void json_bytes(struct json *json, const char *name, const char *bytes, size_t length)
{
    put_field(json, name, bytes, length, true);
}

void json_text(struct json *json, const char *name, const char *text)
{
    put_field(json, name, text, strlen(text), false);
}

void json_integer(struct json *json, const char *name, int64_t value)
{
    if (!json->stream)
        return;
    put_name(json, name);
    fprintf(json->stream, "%" PRId64, value);
}

void json_real(struct json *json, const char *name, double value)
{
    if (!json->stream)
        return;
    put_name(json, name);
    if (value - value == 0) /* finite */
        fprintf(json->stream, "%.9g", value);
    else
        fputs("null", json->stream);
}

static void open_bracket(struct json *json, const char *name, char bracket)
{
    if (!json->stream)
        return;
    put_name(json, name);
    putc(bracket, json->stream);
    json->needs_comma = 0;
}

static void close_bracket(struct json *json, char bracket)
{
    if (!json->stream)
        return;
    putc(bracket, json->stream);
    json->needs_comma = 1;
}

void json_begin_array(struct json *json, const char *name)
{
    open_bracket(json, name, '[');
}

void json_end_array(struct json *json)
{
    close_bracket(json, ']');
}

void json_begin_object(struct json *json)
{
    open_bracket(json, NULL, '{');
}

void json_end_object(struct json *json)
{
    close_bracket(json, '}');
}

int json_end(struct json *json, int fd)
{
    int failed = 1, saved;

    if (json->stream) {
        fputs("}\n", json->stream);
        failed = ferror(json->stream);
        failed |= fclose(json->stream);
        if (!failed && fd == STDERR_FILENO)
            failed = stderr_write_line(json->text, json->size, 1);
        else if (!failed)
            failed = format_write(fd, json->text, json->size);
    }
    saved = errno;
    free(json->text);
    memset(json, 0, sizeof *json);
    errno = saved;
    return failed ? -1 : 0;
}
