/* Both scanners read a line with a type and a number, followed by that many bytes or values.
 * Nesting needs no stack, because only the total number of outstanding values matters. A RESP3
 * attribute adds its elements to that total without counting as a value. */
#include "testkit/proxy/resp_scanner.h"

#include <ctype.h>
#include <string.h>

enum {
    AT_TYPE, /* of the next line */
    IN_LINE,
    AT_LINE_END, /* '\n' */
    IN_DATA,
    AT_DATA_CR,
    AT_DATA_END
};

static void append_char(struct resp *resp, char c)
{
    if (resp->text_len < RESP_TEXT_MAX)
        resp->text[resp->text_len++] = c;
    resp->text[resp->text_len] = '\0';
}

/* Add a fragment of the current argument or value to the text. */
static void append_text(struct resp *resp, const char *data, size_t n)
{
    if (resp->word_len == 0 && resp->text_len > 0)
        append_char(resp, ' ');
    for (size_t i = 0; i < n && resp->word_len < RESP_WORD_MAX + strlen("..."); i++) {
        if (resp->word_len++ >= RESP_WORD_MAX)
            append_char(resp, '.');
        else
            append_char(resp, isprint((unsigned char)data[i]) ? data[i] : '?');
    }
}

static void begin_message(struct resp *resp)
{
    resp->start = resp->at;
    resp->text_len = 0;
    resp->text[0] = '\0';
}

bool resp_complete(const struct resp *resp)
{
    return resp->left == 0 && resp->state == AT_TYPE;
}

static void begin_line(struct resp *resp, char type)
{
    resp->word_len = 0;
    resp->type = type;
    resp->number = 0;
    resp->negative = false;
    resp->state = IN_LINE;
}

/* Consume one byte of a number line. Return true at the end of the line. */
static bool scan_number(struct resp *resp, char byte)
{
    if (resp->state == AT_LINE_END) {
        resp->opaque = byte != '\n';
        if (resp->negative)
            resp->number = -1;
        return !resp->opaque;
    }
    if (byte == '\r') {
        resp->state = AT_LINE_END;
    } else if (byte == '-' && resp->number == 0) {
        resp->negative = true;
    } else if (byte >= '0' && byte <= '9') {
        resp->number = resp->number * 10 + (byte - '0');
        resp->opaque = resp->number > RESP_LENGTH_MAX;
    } else {
        resp->opaque = true;
    }
    return false;
}

/* Consume one byte of the CRLF after bulk data. Return true after the LF. */
static bool scan_data_end(struct resp *resp, char byte)
{
    resp->opaque = byte != (resp->state == AT_DATA_CR ? '\r' : '\n');
    if (resp->state == AT_DATA_END)
        return !resp->opaque;
    resp->state = AT_DATA_END;
    return false;
}

static void begin_data(struct resp *resp)
{
    resp->data = resp->number;
    resp->state = resp->data > 0 ? IN_DATA : AT_DATA_CR;
}

/* Consume up to `n` bytes of bulk data and return their number. */
static size_t scan_data(struct resp *resp, const char *data, size_t n)
{
    if ((uint64_t)resp->data < n)
        n = (size_t)resp->data;
    append_text(resp, data, n);
    resp->data -= (int64_t)n;
    resp->at += n;
    if (resp->data == 0)
        resp->state = AT_DATA_CR;
    return n;
}

static void begin_command(struct resp_commands *commands)
{
    struct resp resp = commands->resp;

    *commands = (struct resp_commands){.resp = resp, .key_index = 1};
    begin_message(&commands->resp);
    begin_line(&commands->resp, '*');
}

static void take_name(struct resp_commands *commands, const char *data, size_t n)
{
    for (; n > 0 && commands->name_len < RESP_NAME_MAX; n--)
        commands->name[commands->name_len++] = (char)toupper((unsigned char)*data++);
}

static void take_key(struct resp_commands *commands, const char *data, size_t n)
{
    if (commands->key_len + n > RESP_KEY_MAX) {
        commands->key_index = -1;
        return;
    }
    memcpy(commands->key + commands->key_len, data, n);
    commands->key_len += n;
}

static bool is_script(const char *name)
{
    static const char *const names[] = {"EVAL",       "EVALSHA", "EVAL_RO",
                                        "EVALSHA_RO", "FCALL",   "FCALL_RO"};

    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        if (strcmp(name, names[i]) == 0)
            return true;
    return false;
}

/* Handle a fragment of the current argument. */
static void take_argument(struct resp_commands *commands, const char *data, size_t n)
{
    if (commands->decided)
        return;
    if (commands->index == 0)
        take_name(commands, data, n);
    else if (commands->index == commands->key_index)
        take_key(commands, data, n);
    else if (commands->index == 2 && commands->key_index > 2)
        for (size_t i = 0; i < n && commands->numkeys < RESP_LENGTH_MAX; i++)
            commands->numkeys = commands->numkeys * 10 + (uint64_t)(data[i] - '0');
}

/* Finish an argument. Return true if the command's name and key are now known. */
static bool end_argument(struct resp_commands *commands)
{
    struct resp *resp = &commands->resp;

    if (commands->index == 0 && is_script(commands->name))
        commands->key_index = 3;
    if (commands->index == 2 && commands->key_index == 3 && commands->numkeys == 0)
        commands->key_index = -1;
    if (commands->index > 0 && commands->index == commands->key_index)
        commands->has_key = true;
    commands->index++;
    resp->left--;
    resp->state = AT_TYPE;
    return commands->has_key || commands->key_index < 0 || resp->left == 0;
}

static bool mark_decided(struct resp_commands *commands)
{
    bool before = commands->decided;

    commands->decided = true;
    return !before;
}

/* Consume one framing byte. Return true if the command should be reported. */
static bool scan_command_byte(struct resp_commands *commands, char byte)
{
    struct resp *resp = &commands->resp;

    if (resp->state == AT_TYPE) {
        resp->opaque = byte != (resp->left == 0 ? '*' : '$');
        if (resp->left == 0)
            begin_command(commands);
        else
            begin_line(resp, byte);
    } else if (resp->state == AT_DATA_CR || resp->state == AT_DATA_END) {
        return scan_data_end(resp, byte) && end_argument(commands) && mark_decided(commands);
    } else if (scan_number(resp, byte)) {
        if (resp->type == '$') {
            resp->opaque = resp->number < 0;
            begin_data(resp);
        } else { /* servers ignore an empty array */
            resp->left = resp->number > 0 ? resp->number : 0;
            resp->state = AT_TYPE;
        }
    }
    return false;
}

bool resp_undecided(const struct resp_commands *commands)
{
    const struct resp *resp = &commands->resp;

    return !resp->opaque && !commands->decided && !resp_complete(resp);
}

size_t resp_commands(struct resp_commands *commands, const char *data, size_t n,
                     enum resp_event *event)
{
    struct resp *resp = &commands->resp;
    size_t used = 0;

    *event = RESP_MORE;
    while (used < n && !resp->opaque) {
        bool decided = false;

        if (resp->state == IN_DATA) {
            size_t part = scan_data(resp, data + used, n - used);
            take_argument(commands, data + used, part);
            used += part;
        } else {
            decided = scan_command_byte(commands, data[used++]);
            resp->at++;
        }
        if (resp_undecided(commands) && resp->at - resp->start > RESP_UNDECIDED_MAX)
            decided = mark_decided(commands);
        if (decided || (commands->decided && resp_complete(resp))) {
            *event = decided ? RESP_COMMAND : RESP_COMMAND_END;
            return used;
        }
    }
    return n;
}

/* Finish a value that contains `more` nested values. */
static void end_value(struct resp *resp, int64_t more)
{
    resp->left += more - 1;
    resp->state = AT_TYPE;
    resp->opaque = resp->left > RESP_LENGTH_MAX;
}

static bool is_aggregate(char type)
{
    return strchr("*~>%|", type) != NULL;
}

static void end_number(struct resp *resp)
{
    int64_t n = resp->number > 0 ? resp->number : 0;

    if (resp->number < 0)
        append_text(resp, "(nil)", strlen("(nil)"));
    if (!is_aggregate(resp->type) && resp->number >= 0)
        begin_data(resp);
    else if (resp->type == '|')
        end_value(resp, 2 * n + 1);
    else
        end_value(resp, resp->type == '%' ? 2 * n : n);
}

/* Begin a value. Return true if it is the start of a reply. */
static bool begin_value(struct resp_replies *replies, char type)
{
    struct resp *resp = &replies->resp;

    resp->opaque = type == '\0' || strchr("+-:_,#($=!*~>%|", type) == NULL;
    begin_line(resp, type);
    if (resp->left > 0 || resp->opaque)
        return false;
    resp->left = 1;
    begin_message(resp);
    replies->push = type == '>';
    return !replies->push;
}

static bool has_number(char type)
{
    return type == '$' || type == '=' || type == '!' || is_aggregate(type);
}

static void scan_reply_byte(struct resp *resp, char byte)
{
    if (resp->state == AT_DATA_CR || resp->state == AT_DATA_END) {
        if (scan_data_end(resp, byte))
            end_value(resp, 0);
    } else if (has_number(resp->type)) {
        if (scan_number(resp, byte))
            end_number(resp);
    } else if (byte == '\n') {
        end_value(resp, 0);
    } else if (resp->type == '_') {
        append_text(resp, "(nil)", strlen("(nil)"));
    } else if (byte != '\r') {
        append_text(resp, &byte, 1);
    }
}

size_t resp_replies(struct resp_replies *replies, const char *data, size_t n,
                    enum resp_event *event)
{
    struct resp *resp = &replies->resp;
    size_t used = 0;

    *event = RESP_MORE;
    while (used < n && !resp->opaque && *event == RESP_MORE) {
        if (resp->state == IN_DATA) {
            used += scan_data(resp, data + used, n - used);
            continue;
        }
        if (resp->state == AT_TYPE) {
            if (begin_value(replies, data[used]))
                *event = RESP_REPLY;
        } else {
            scan_reply_byte(resp, data[used]);
            if (resp->left == 0 && !resp->opaque && !replies->push)
                *event = RESP_REPLY_END;
        }
        used++;
        resp->at++;
    }
    return *event == RESP_MORE ? n : used;
}
