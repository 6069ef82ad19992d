/* Finds the boundaries of RESP commands and replies without buffering them. After invalid input,
 * such as TLS, the stream is opaque and produces no further events. */
#ifndef TESTKIT_PROXY_RESP_SCANNER_H
#define TESTKIT_PROXY_RESP_SCANNER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
    RESP_NAME_MAX = 31,                 /* longer names are truncated */
    RESP_TEXT_MAX = 160,                /* of a message's text */
    RESP_WORD_MAX = 32,                 /* of each argument or value in that text */
    RESP_KEY_MAX = 1024,                /* longer keys are ignored */
    RESP_UNDECIDED_MAX = 1024 * 1024,   /* keys after this offset are ignored */
    RESP_LENGTH_MAX = 512 * 1024 * 1024 /* of a bulk string or an array */
};

enum resp_event {
    RESP_MORE,        /* all bytes were used */
    RESP_COMMAND,     /* the name and key are known; more arguments may follow */
    RESP_COMMAND_END, /* unless RESP_COMMAND is reported for the same byte */
    RESP_REPLY,       /* the last consumed byte begins a reply */
    RESP_REPLY_END
};

/* State common to both directions. Zero it at the start of a stream. */
struct resp {
    bool opaque;
    uint64_t at;    /* bytes seen */
    uint64_t start; /* position of the current or most recent message */

    int state;
    bool negative;
    char type;
    int64_t number; /* of the line that is being read */
    int64_t data;   /* bytes of the argument or string still to come */
    int64_t left;   /* arguments or values still to come */

    char text[RESP_TEXT_MAX + 1]; /* the message so far, abbreviated and in printable ASCII */
    size_t text_len, word_len;
};

struct resp_commands {
    struct resp resp;
    bool decided;             /* RESP_COMMAND was reported for this command */
    int64_t index, key_index; /* argument indexes; key_index is -1 without a key */
    uint64_t numkeys;
    size_t name_len, key_len;
    char name[RESP_NAME_MAX + 1]; /* upper case */
    bool has_key;
    char key[RESP_KEY_MAX + 1]; /* the first argument, or KEYS[1] of a script */
};

/* Consume bytes up to the next event and return their number. */
size_t resp_commands(struct resp_commands *commands, const char *data, size_t n,
                     enum resp_event *event);
/* Return true if a command has begun at resp.start but has not been reported yet. */
bool resp_undecided(const struct resp_commands *commands);
/* Return true if no part of a message is outstanding. */
bool resp_complete(const struct resp *resp);

struct resp_replies {
    struct resp resp;
    bool push; /* the current message is a RESP3 push, not a reply */
};

size_t resp_replies(struct resp_replies *replies, const char *data, size_t n,
                    enum resp_event *event);

#endif
