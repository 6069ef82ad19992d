/*
 * Command-line parsing and validation.
 *
 * Options may appear anywhere before the child command of `run`, which begins after `--` or at the
 * first operand after the key. Any argument may be a misplaced URI with a password, so messages
 * quote only values that cannot be one.
 */
#include "cli/args.h"

#include <ctype.h>
#include <getopt.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/diagnostics.h"
#include "cli/exit_codes.h"
#include "cli/format.h"
#include "cli/help.h"
#include "common/duration.h"
#include "common/redact.h"
#include "redlock_monitor.h"

/* The library's defaults for the options that the commands also calculate with. */
#define DEFAULT_CONNECT_TIMEOUT_MS 1000
#define DEFAULT_DRIFT_PPM 10000
#define DEFAULT_MAX_CLOCK_SKEW_MS 300000

#define MAX_OPERANDS MAX_KEYS
#define OPERAND 1 /* the result of getopt_long() for an argument that is not an option */
#define FIRST_LONG_OPTION 256 /* its result for options[0] */
#define UNSET (-2)
#define VALUE_TEXT_LEN 24
#define COMMAND_NAMES "run, acquire, extend, release, show, list, doctor, wait-ready"

enum value_kind {
    VALUE_NONE,    /* a flag: counts how often it was given */
    VALUE_IGNORED, /* a flag that exists for compatibility */
    VALUE_TEXT,
    VALUE_SCRIPT,
    VALUE_NODE,
    VALUE_KEY,
    VALUE_NUMBER,
    VALUE_DURATION,
    VALUE_SKEW, /* a duration or "off" */
    VALUE_WAIT, /* a duration, a number of seconds or "forever" */
    VALUE_NO_WAIT
};

struct option_spec {
    const char *name;
    char letter;
    enum value_kind kind;
    unsigned commands;
    size_t offset; /* in struct cli_args */
    int64_t min, max;
};

#define AT(field) offsetof(struct cli_args, field)
#define RUN_OR_ACQUIRE (COMMAND_RUN | COMMAND_ACQUIRE)
#define WITH_TICKET (COMMAND_EXTEND | COMMAND_RELEASE)
#define WITH_WAIT (RUN_OR_ACQUIRE | COMMAND_WAIT_READY)
#define WITH_TTL (RUN_OR_ACQUIRE | COMMAND_EXTEND)

static const struct option_spec options[] = {
    {"node", 0, VALUE_NODE, COMMAND_ALL, 0, 0, 0},
    {"nodes-file", 0, VALUE_TEXT, COMMAND_ALL, AT(nodes_file), 0, 0},
    {"password-file", 0, VALUE_TEXT, COMMAND_ALL, AT(password_file), 0, 0},
    {"sentinel-password-file", 0, VALUE_TEXT, COMMAND_ALL, AT(sentinel_password_file), 0, 0},
    {"prefix", 0, VALUE_TEXT, COMMAND_ALL, AT(prefix), 0, 0},
    {"quorum", 0, VALUE_NUMBER, COMMAND_ALL, AT(quorum), 1, REDLOCK_MAX_NODES},
    {"node-timeout", 0, VALUE_DURATION, COMMAND_ALL, AT(node_timeout_ms), 1, REDLOCK_MAX_WAIT_MS},
    {"connect-timeout", 0, VALUE_DURATION, COMMAND_ALL, AT(connect_timeout_ms), 1,
     REDLOCK_MAX_WAIT_MS},
    {"drift-ppm", 0, VALUE_NUMBER, COMMAND_ALL, AT(drift_ppm), 0, REDLOCK_MAX_DRIFT_PPM},
    {"max-ttl", 0, VALUE_DURATION, COMMAND_ALL, AT(max_ttl_ms), 1, REDLOCK_MAX_TTL_MS},
    {"allow-eviction", 0, VALUE_NONE, COMMAND_ALL, AT(allow_eviction), 0, 0},
    {"sample", 0, VALUE_DURATION, COMMAND_DOCTOR, AT(sample_ms), 1, REDLOCK_MAX_WAIT_MS},
    {"ttl", 0, VALUE_DURATION, WITH_TTL, AT(ttl_ms), 1, REDLOCK_MAX_TTL_MS},
    {"wait", 'w', VALUE_WAIT, WITH_WAIT, AT(wait_ms), 0, REDLOCK_MAX_WAIT_MS},
    {"timeout", 0, VALUE_WAIT, WITH_WAIT, AT(wait_ms), 0, REDLOCK_MAX_WAIT_MS},
    {"command", 'c', VALUE_SCRIPT, COMMAND_RUN, 0, 0, 0},
    {"exclusive", 'x', VALUE_IGNORED, RUN_OR_ACQUIRE, 0, 0, 0},
    {"nonblock", 'n', VALUE_NO_WAIT, RUN_OR_ACQUIRE, 0, 0, 0},
    {"conflict-exit-code", 'E', VALUE_NUMBER, RUN_OR_ACQUIRE, AT(busy_status), 0, 255},
    {"grace", 0, VALUE_DURATION, COMMAND_RUN, AT(grace_ms), 0, REDLOCK_MAX_TTL_MS},
    {"kill-after", 0, VALUE_DURATION, COMMAND_RUN, AT(kill_after_ms), 0, REDLOCK_MAX_TTL_MS},
    {"max-hold", 0, VALUE_DURATION, COMMAND_RUN, AT(max_hold_ms), 1, REDLOCK_MAX_WAIT_MS},
    {"service", 0, VALUE_NONE, COMMAND_RUN, AT(service), 0, 0},
    {"min-hold", 0, VALUE_DURATION, RUN_OR_ACQUIRE, AT(min_hold_ms), 0, REDLOCK_MAX_TTL_MS},
    {"label", 0, VALUE_TEXT, RUN_OR_ACQUIRE, AT(label), 0, 0},
    {"key", 0, VALUE_KEY, RUN_OR_ACQUIRE | WITH_TICKET, 0, 0, 0},
    {"limit", 0, VALUE_NUMBER, COMMAND_RUN | COMMAND_SHOW, AT(limit), 1, REDLOCK_MAX_PERMITS},
    {"force", 0, VALUE_NONE, COMMAND_RELEASE, AT(force), 0, 0},
    {"json", 0, VALUE_NONE, COMMAND_ALL, AT(json), 0, 0},
    {"quiet", 'q', VALUE_NONE, COMMAND_ALL, AT(quiet), 0, 0},
    {"verbose", 'v', VALUE_NONE, COMMAND_ALL, AT(verbose), 0, 0},
    {"help", 'h', VALUE_NONE, COMMAND_ALL, AT(help), 0, 0},
    {"version", 'V', VALUE_NONE, COMMAND_ALL, AT(version), 0, 0},
    {"fence", 0, VALUE_NONE, RUN_OR_ACQUIRE | COMMAND_DOCTOR, AT(fence), 0, 0},
    {"max-clock-skew", 0, VALUE_SKEW, COMMAND_ALL, AT(max_clock_skew_ms), 1, REDLOCK_MAX_WAIT_MS},
    {"replicas", 0, VALUE_NUMBER, COMMAND_ALL, AT(replicas), 0, INT32_MAX},
    {"replica-timeout", 0, VALUE_DURATION, COMMAND_ALL, AT(replica_timeout_ms), 1,
     REDLOCK_MAX_WAIT_MS},
    {"cacert", 0, VALUE_TEXT, COMMAND_ALL, AT(ca_file), 0, 0},
    {"cert", 0, VALUE_TEXT, COMMAND_ALL, AT(cert_file), 0, 0},
    {"key-file", 0, VALUE_TEXT, COMMAND_ALL, AT(key_file), 0, 0},
    {"sni", 0, VALUE_TEXT, COMMAND_ALL, AT(server_name), 0, 0},
};
#define OPTION_COUNT (sizeof options / sizeof options[0])

struct command_spec {
    const char *name;
    enum cli_command command;
    const char *operands_text;
};

static const struct command_spec commands[] = {
    {"run", COMMAND_RUN, "a KEY, or --key for each key"},
    {"acquire", COMMAND_ACQUIRE, "a KEY, or --key for each key"},
    {"extend", COMMAND_EXTEND, "a KEY and a TICKET, or --key and a TICKET for each key"},
    {"release", COMMAND_RELEASE, "a KEY and a TICKET, or --key and a TICKET for each key"},
    {"show", COMMAND_SHOW, "an optional KEY"},
    {"list", COMMAND_LIST, "an optional PATTERN; quote it for the shell"},
    {"doctor", COMMAND_DOCTOR, "no arguments"},
    {"wait-ready", COMMAND_WAIT_READY, "no arguments; pass the node list with --node"},
};

struct parser {
    struct cli_args *args;
    char **argv;
    int argc;
    const struct command_spec *command;
    char *operands[MAX_OPERANDS];
    size_t operand_count;
    bool has_help_word; /* "redlock help [COMMAND]" */
    uint64_t used;      /* a bit for each option */
};

/* Print a usage error and return CLI_USAGE. */
static int usage_error(const struct parser *parser, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

static int usage_error(const struct parser *parser, const char *format, ...)
{
    va_list list;

    fputs("redlock: ", stderr);
    va_start(list, format);
    vfprintf(stderr, format, list);
    va_end(list);
    fprintf(stderr, "\nTry 'redlock %s%s--help'.\n", parser->command ? parser->command->name : "",
            parser->command ? " " : "");
    return CLI_USAGE;
}

/* ---- options ------------------------------------------------------------- */

static int takes_value(const struct option_spec *option)
{
    return option->kind != VALUE_NONE && option->kind != VALUE_NO_WAIT &&
           option->kind != VALUE_IGNORED;
}

/* Return " VALUE" for a message, or "" if the value could be a URI. */
static const char *format_value(const char *value, char text[VALUE_TEXT_LEN])
{
    static const char plain[] =
        "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ.+-_";

    snprintf(text, VALUE_TEXT_LEN, "%s%.20s", *value ? " " : "", value);
    return strlen(value) > 20 || value[strspn(value, plain)] ? "" : text;
}

/* Return true for a ticket or a lock's value, either of which can release the lock. Messages quote
 * keys and names, so these must not be accepted as one. */
static bool is_lock_secret(const char *text)
{
    return redlock__diagnostics_is_ticket(text) || redlock_owner_label(text) != NULL;
}

static int store_duration(const struct parser *parser, const struct option_spec *option,
                          const char *value, int64_t *ms)
{
    char problem[DURATION_PROBLEM_LEN], limit[DURATION_TEXT_LEN], text[VALUE_TEXT_LEN];
    char seconds[DURATION_TEXT_LEN];
    /* As in flock(1), a wait without a unit is in seconds and may omit the leading zero. */
    int is_seconds = option->kind == VALUE_WAIT && *value && !value[strspn(value, "0123456789.")];

    snprintf(seconds, sizeof seconds, "0%ss", value);
    if (duration_parse(is_seconds ? seconds : value, ms, problem) != 0)
        return usage_error(parser, "--%s%s: %s", option->name, format_value(value, text), problem);
    if (*ms < option->min)
        return usage_error(parser, "--%s%s: it must be at least %" PRId64 "ms%s", option->name,
                           format_value(value, text), option->min,
                           option->kind == VALUE_SKEW ? "; or use 'off'" : "");
    if (*ms > option->max)
        return usage_error(parser, "--%s%s: it must be at most %s%s", option->name,
                           format_value(value, text), duration_text(option->max, limit),
                           option->kind == VALUE_WAIT ? "; or use 'forever'" : "");
    return CLI_CONTINUE;
}

/* Make `script` the child command, to be run by the user's shell as in flock(1). */
static void store_script(struct cli_args *args, char *script)
{
    static char default_shell[] = "/bin/sh", flag[] = "-c";
    char *shell = getenv("SHELL");

    args->shell_argv[0] = shell && *shell ? shell : default_shell;
    args->shell_argv[1] = flag;
    args->shell_argv[2] = script;
    args->argv = args->shell_argv;
}

static int store_option(struct parser *parser, const struct option_spec *option, char *value)
{
    void *field = (char *)parser->args + option->offset;
    char problem[NODES_PROBLEM_LEN], text[VALUE_TEXT_LEN];

    switch (option->kind) {
    case VALUE_NONE:
        ++*(int64_t *)field;
        break;
    case VALUE_IGNORED:
        break;
    case VALUE_SCRIPT:
        store_script(parser->args, value);
        break;
    case VALUE_NO_WAIT:
        parser->args->wait_ms = 0;
        parser->args->nonblock = 1;
        break;
    case VALUE_TEXT:
        if (redact_credentials(value))
            return usage_error(parser, "--%s does not take a URI (%.100s); pass nodes with --node",
                               option->name, value);
        if (is_lock_secret(value))
            return usage_error(parser, "--%s does not take a ticket or a lock's value",
                               option->name);
        *(const char **)field = value;
        break;
    case VALUE_KEY:
        if (parser->args->key_count == MAX_KEYS)
            return usage_error(parser, "--key can be given at most %d times", MAX_KEYS);
        parser->args->keys[parser->args->key_count++] = value;
        break;
    case VALUE_NODE:
        if (nodes_add_argument(&parser->args->nodes, value, problem) != 0)
            return usage_error(parser, "--node: %s", problem);
        break;
    case VALUE_NUMBER:
        if (number_parse(value, option->min, option->max, field) != 0)
            return usage_error(parser,
                               "--%s%s: it must be a whole number from %" PRId64 " to %" PRId64,
                               option->name, format_value(value, text), option->min, option->max);
        break;
    case VALUE_WAIT:
        parser->args->nonblock = 0;
        if (strcmp(value, "forever") == 0) {
            parser->args->wait_ms = REDLOCK_WAIT_FOREVER;
            break;
        }
        return store_duration(parser, option, value, field);
    case VALUE_SKEW:
        if (strcmp(value, "off") == 0) {
            parser->args->max_clock_skew_ms = -1;
            break;
        }
        return store_duration(parser, option, value, field);
    case VALUE_DURATION:
        return store_duration(parser, option, value, field);
    }
    return CLI_CONTINUE;
}

/* Return the option for a result of getopt_long(), or NULL if it is unknown. */
static const struct option_spec *find_option(int code)
{
    if (code >= FIRST_LONG_OPTION && code < FIRST_LONG_OPTION + (int)OPTION_COUNT)
        return &options[code - FIRST_LONG_OPTION];
    for (size_t i = 0; code != 0 && i < OPTION_COUNT; i++)
        if (options[i].letter == code)
            return &options[i];
    return NULL;
}

/* Handle an option or error that getopt_long() found in `argument`. */
static int handle_option(struct parser *parser, int code, const char *argument)
{
    const struct option_spec *option = find_option(code == '?' || code == ':' ? optopt : code);
    size_t length = redact_option_length(argument);

    /* Refuse abbreviations. Otherwise `--password SECRET` would print SECRET as a file name. */
    if (argument[1] == '-' && (!option || length != 2 + strlen(option->name)))
        return usage_error(parser, "unknown option %.*s", length > 40 ? 40 : (int)length, argument);
    if (!option)
        return usage_error(parser, "unknown option -%c", isgraph(optopt & 0xff) ? optopt : '?');
    if (code == ':')
        return usage_error(parser, "--%s needs a value", option->name);
    if (code == '?')
        return usage_error(parser, "--%s takes no value", option->name);
    parser->used |= UINT64_C(1) << (option - options);
    return store_option(parser, option, optarg);
}

/* ---- operands ------------------------------------------------------------ */

static int select_command(struct parser *parser, const char *argument)
{
    if (strcmp(argument, "help") == 0) {
        parser->has_help_word = true;
        return CLI_CONTINUE;
    }
    for (size_t i = 0; i < sizeof commands / sizeof commands[0]; i++) {
        if (strcmp(commands[i].name, argument) == 0) {
            parser->command = &commands[i];
            parser->args->command = commands[i].command;
            parser->args->name = commands[i].name;
            return CLI_CONTINUE;
        }
    }
    return usage_error(parser, "unknown command; expected one of " COMMAND_NAMES);
}

static int report_extra_operands(const struct parser *parser)
{
    return usage_error(parser, "too many arguments: %s takes %s", parser->command->name,
                       parser->command->operands_text);
}

/* Return true if `text` has the form of a fencing token. */
static bool is_fence(const char *text)
{
    return text[0] != '\0' && text[strspn(text, "0123456789")] == '\0';
}

/* Add an operand. The fencing token that `acquire --fence` prints after a ticket is dropped,
 * whether the shell has kept it in the ticket's argument or made it the next one. */
static int add_operand(struct parser *parser, char *argument)
{
    char *newline = strchr(argument, '\n');

    if (!parser->command)
        return select_command(parser, argument);
    if (parser->args->command & WITH_TICKET) {
        if (is_fence(argument) && parser->operand_count > 0 &&
            redlock__diagnostics_is_ticket(parser->operands[parser->operand_count - 1]))
            return CLI_CONTINUE;
        if (newline != NULL && is_fence(newline + 1) && redlock__diagnostics_is_ticket(argument))
            *newline = '\0';
    }
    if (parser->operand_count == MAX_OPERANDS)
        return report_extra_operands(parser);
    parser->operands[parser->operand_count++] = argument;
    return CLI_CONTINUE;
}

static int expects_child_command(const struct parser *parser)
{
    return parser->args->command == COMMAND_RUN &&
           parser->operand_count + parser->args->key_count > 0;
}

/* Handle the NULL-terminated arguments that follow the options. */
static int add_remaining(struct parser *parser, char **rest)
{
    int rc = CLI_CONTINUE;

    if (!parser->command && *rest)
        rc = select_command(parser, *rest++);
    if (parser->args->argv && *rest && expects_child_command(parser))
        return usage_error(parser, "-c takes the whole command as one argument; quote it");
    if (parser->args->command != COMMAND_RUN || parser->args->argv) {
        while (*rest && rc == CLI_CONTINUE)
            rc = add_operand(parser, *rest++);
        return rc;
    }
    if (!expects_child_command(parser)) {
        if (!rest[0] || !rest[1] || strcmp(rest[1], "--") != 0)
            return usage_error(parser,
                               "the KEY is missing: redlock run KEY -- CMD, or, if it begins "
                               "with '-', redlock run -- KEY -- CMD");
        rc = add_operand(parser, rest[0]);
        rest += 2;
    }
    parser->args->argv = rest;
    return rc;
}

/* Append the options to the zero-filled tables of getopt_long(). */
static void build_getopt_tables(char *letters, struct option *long_options)
{
    letters += strlen(letters);
    for (size_t i = 0; i < OPTION_COUNT; i++) {
        long_options[i].name = options[i].name;
        long_options[i].has_arg = takes_value(&options[i]) ? required_argument : no_argument;
        long_options[i].val = FIRST_LONG_OPTION + (int)i;
        if (options[i].letter)
            *letters++ = options[i].letter;
        if (options[i].letter && takes_value(&options[i]))
            *letters++ = ':';
    }
}

static int parse_arguments(struct parser *parser)
{
    /* '-' returns operands in order, and ':' turns getopt's own messages off. */
    char letters[2 * OPTION_COUNT + 3] = "-:";
    struct option long_options[OPTION_COUNT + 1] = {0};
    int rc = CLI_CONTINUE;

    build_getopt_tables(letters, long_options);
    while (rc == CLI_CONTINUE && optind < parser->argc && !parser->args->help &&
           !parser->args->version) {
        char **current = parser->argv + optind;
        int code = getopt_long(parser->argc, parser->argv, letters, long_options, NULL);

        if (code == -1)
            return add_remaining(parser, parser->argv + optind);
        if (code == OPERAND && expects_child_command(parser))
            return add_remaining(parser, current);
        rc =
            code == OPERAND ? add_operand(parser, *current) : handle_option(parser, code, *current);
    }
    return rc;
}

/* ---- defaults and validation --------------------------------------------- */

/* Return 10 s, or the configured maximum TTL if that is shorter. */
static int64_t default_ttl_ms(const struct cli_args *args)
{
    const int64_t ttl_ms = 10000;

    return args->max_ttl_ms > 0 && args->max_ttl_ms < ttl_ms ? args->max_ttl_ms : ttl_ms;
}

int64_t args_first_deadline_ms(const struct cli_args *args)
{
    if (args->max_hold_ms > 0 && args->max_hold_ms < args->ttl_ms)
        return args->max_hold_ms;
    return args->ttl_ms;
}

/* Set the defaults that depend on the command or on other options. */
static void set_defaults(struct cli_args *args)
{
    if (args->ttl_ms == UNSET) /* With 0, extend uses the TTL in the ticket. */
        args->ttl_ms = args->command == COMMAND_EXTEND ? 0 : default_ttl_ms(args);
    if (args->wait_ms == UNSET)
        args->wait_ms =
            args->command & (COMMAND_RUN | COMMAND_WAIT_READY) ? REDLOCK_WAIT_FOREVER : 0;
    if (args->grace_ms == UNSET)
        args->grace_ms = args_first_deadline_ms(args) / 5;
}

/* Return the longest time for which the lock can be valid. */
static int64_t max_validity_ms(const struct cli_args *args)
{
    return redlock__diagnostics_max_validity_ms(args->ttl_ms, (uint32_t)args->drift_ppm);
}

static int check_max_ttl(const struct parser *parser)
{
    const struct cli_args *args = parser->args;
    bool is_hold = args->min_hold_ms > args->ttl_ms;
    int64_t longest_ms = is_hold ? args->min_hold_ms : args->ttl_ms;
    const char *option = is_hold ? "--min-hold" : "--ttl";
    char longest[DURATION_TEXT_LEN], limit[DURATION_TEXT_LEN];

    if (args->max_ttl_ms == 0 || longest_ms <= args->max_ttl_ms)
        return CLI_CONTINUE;
    duration_argument(longest_ms, longest);
    return usage_error(parser,
                       "%s %s exceeds the maximum TTL of %s. Use a shorter %s%s, or first set "
                       "--max-ttl %s on every client.",
                       option, longest, duration_argument(args->max_ttl_ms, limit), option,
                       is_hold ? "" : " ('redlock run' renews it automatically)", longest);
}

static int check_times(const struct parser *parser)
{
    const struct cli_args *args = parser->args;
    char ttl[DURATION_TEXT_LEN], limit[DURATION_TEXT_LEN];

    if (!(args->command & WITH_TTL) || args->ttl_ms == 0)
        return CLI_CONTINUE;
    if (max_validity_ms(args) == 0)
        return usage_error(
            parser,
            "TTL %s leaves no validity after the drift allowance; raise --ttl, for example to %s",
            duration_text(args->ttl_ms, ttl), duration_argument(default_ttl_ms(args), limit));
    if (args->grace_ms > args->ttl_ms / 2)
        return usage_error(parser, "--grace must be at most half of the TTL, %s",
                           duration_text(args->ttl_ms / 2, limit));
    if (args->max_hold_ms > 0 && args->min_hold_ms > args->max_hold_ms)
        return usage_error(parser, "--min-hold must be at most --max-hold, %s",
                           duration_text(args->max_hold_ms, limit));
    if (args->max_hold_ms > 0 && args->max_hold_ms <= args->grace_ms)
        return usage_error(parser, "--max-hold must be longer than the grace period, %s",
                           duration_text(args->grace_ms, limit));
    return CLI_CONTINUE;
}

/* Check that the first renewal, at a third of the TTL, comes before the grace period. */
static int check_grace(const struct parser *parser)
{
    const struct cli_args *args = parser->args;

    if (args->command == COMMAND_RUN &&
        max_validity_ms(args) - 1 - args->grace_ms <= args->ttl_ms / 3)
        return usage_error(
            parser,
            "the grace period would start before the first renewal; lower --grace, or raise --ttl");
    return CLI_CONTINUE;
}

static int check_key(const struct parser *parser, const char *key)
{
    if (strlen(key) == 0 || strlen(key) > REDLOCK_MAX_KEY_LEN)
        return usage_error(parser, "the KEY must have 1 to %d bytes", REDLOCK_MAX_KEY_LEN);
    if (is_lock_secret(key))
        return usage_error(parser, "the KEY is a ticket or a lock's value; %s takes %s",
                           parser->command->name, parser->command->operands_text);
    if (strncmp(key, REDLOCK_RESERVED_PREFIX, strlen(REDLOCK_RESERVED_PREFIX)) == 0)
        return usage_error(parser, "the KEY begins with \"" REDLOCK_RESERVED_PREFIX
                                   "\", which is reserved for internal keys; use another key");
    return CLI_CONTINUE;
}

/* Check the value for a forced release, which may be NULL. */
static int check_value(const struct parser *parser, const char *value)
{
    for (size_t i = 0; value && value[i]; i++)
        if (i == REDLOCK_OWNER_LEN - 1 || value[i] < ' ' || value[i] > '~')
            return usage_error(parser,
                               "the VALUE must consist of at most %d printable ASCII characters",
                               REDLOCK_OWNER_LEN - 1);
    return CLI_CONTINUE;
}

static int check_keys(const struct parser *parser)
{
    const struct cli_args *args = parser->args;
    char key[FORMAT_QUOTED_LEN];

    for (size_t i = 0; i < args->key_count; i++) {
        if (check_key(parser, args->keys[i]) != CLI_CONTINUE)
            return CLI_USAGE;
        if (args->force && check_value(parser, args->tickets[i]) != CLI_CONTINUE)
            return CLI_USAGE;
        for (size_t earlier = 0; earlier < i; earlier++)
            if (strcmp(args->keys[i], args->keys[earlier]) == 0)
                return usage_error(parser, "--key %s is given twice; remove one",
                                   format_quote(args->keys[i], key));
    }
    return CLI_CONTINUE;
}

/* Store the operands as the key, tickets or pattern, and check their number. */
static int assign_operands(const struct parser *parser)
{
    struct cli_args *args = parser->args;
    unsigned needs_key = args->command & (RUN_OR_ACQUIRE | WITH_TICKET);
    size_t used = 0;

    if ((needs_key || args->command == COMMAND_SHOW) && args->key_count == 0 &&
        parser->operand_count > 0)
        args->keys[args->key_count++] = parser->operands[used++];
    if (needs_key && args->key_count == 0)
        return usage_error(parser, "the KEY is missing");
    for (size_t i = 0; (args->command & WITH_TICKET) && i < args->key_count; i++) {
        args->tickets[i] = parser->operands[used++];
        if (!args->tickets[i] && !args->force)
            return usage_error(parser,
                               "the TICKET is missing; pass the ticket that acquire printed");
    }
    if (args->command == COMMAND_LIST)
        args->pattern = parser->operands[used++];
    if (is_lock_secret(args->pattern))
        return usage_error(parser, "the PATTERN is a ticket or a lock's value; list matches keys");
    return parser->operand_count > used ? report_extra_operands(parser) : check_keys(parser);
}

static int check_arguments(const struct parser *parser)
{
    const struct cli_args *args = parser->args;

    if (!parser->command)
        return usage_error(parser, "the command is missing: " COMMAND_NAMES);
    for (size_t i = 0; i < OPTION_COUNT; i++)
        if ((parser->used & UINT64_C(1) << i) && !(options[i].commands & args->command))
            return usage_error(parser, "%s has no option --%s", args->name, options[i].name);
    if (assign_operands(parser) != CLI_CONTINUE)
        return CLI_USAGE;
    if (args->limit > 0 && args->key_count != 1)
        return usage_error(parser, "--limit needs exactly one KEY, the name of the semaphore");
    if (!args->cert_file != !args->key_file)
        return usage_error(parser, "--cert and --key-file must be set together");
    if (args->command == COMMAND_RUN && (!args->argv || !args->argv[0]))
        return usage_error(parser, "the command to run is missing: redlock run KEY -- CMD");
    if (check_max_ttl(parser) != CLI_CONTINUE || check_times(parser) != CLI_CONTINUE)
        return CLI_USAGE;
    return check_grace(parser);
}

/* ---- nodes and password -------------------------------------------------- */

static int report_no_nodes(const struct cli_args *args)
{
    fprintf(stderr,
            "redlock: no nodes are configured. List all nodes, for example:\n"
            "  export REDLOCK_NODES=\"redis://redis-a redis://redis-b redis://redis-c\"\n"
            "You can also use --node or --nodes-file. Try 'redlock %s --help'.\n",
            args->name);
    return CLI_USAGE;
}

static int collect_nodes(const struct parser *parser)
{
    struct cli_args *args = parser->args;
    const char *list = getenv("REDLOCK_NODES");
    char problem[NODES_PROBLEM_LEN];

    if (args->nodes_file && args->nodes.list)
        return usage_error(parser, "pass --node or --nodes-file, not both");
    if (args->nodes_file) {
        if (nodes_add_file(&args->nodes, args->nodes_file, problem) != 0)
            return usage_error(parser, "--nodes-file: %.300s: %s", args->nodes_file, problem);
        if (!args->nodes.list)
            return usage_error(parser, "--nodes-file: %.300s lists no nodes", args->nodes_file);
    } else if (!args->nodes.list && list && *list &&
               nodes_add_list(&args->nodes, list, problem) != 0) {
        return usage_error(parser, "REDLOCK_NODES: %s", problem);
    }
    return args->nodes.list ? CLI_CONTINUE : report_no_nodes(args);
}

static int collect_password(const struct parser *parser)
{
    struct cli_args *args = parser->args;
    const char *password = getenv("REDLOCK_PASSWORD");
    char problem[NODES_PROBLEM_LEN];

    if (args->sentinel_password_file != NULL &&
        nodes_read_password(&args->nodes.sentinel_password, args->sentinel_password_file,
                            problem) != 0)
        return usage_error(parser, "--sentinel-password-file: %s", problem);
    if (args->password_file) {
        if (nodes_read_password(&args->nodes.password, args->password_file, problem) != 0)
            return usage_error(parser, "--password-file: %s", problem);
    } else if (password && *password) {
        if (nodes_set_password(&args->nodes.password, password, problem) != 0)
            return usage_error(parser, "REDLOCK_PASSWORD: %s", problem);
    }
    return CLI_CONTINUE;
}

/* Read REDLOCK_MAX_TTL unless --max-ttl was given. */
static int collect_max_ttl(const struct parser *parser)
{
    struct cli_args *args = parser->args;
    const char *value = getenv("REDLOCK_MAX_TTL");
    char problem[DURATION_PROBLEM_LEN], limit[DURATION_TEXT_LEN];

    if (args->max_ttl_ms != 0 || !value || !*value)
        return CLI_CONTINUE;
    if (duration_parse(value, &args->max_ttl_ms, problem) != 0)
        return usage_error(parser, "REDLOCK_MAX_TTL: %s", problem);
    if (args->max_ttl_ms < 1 || args->max_ttl_ms > REDLOCK_MAX_TTL_MS)
        return usage_error(parser,
                           "REDLOCK_MAX_TTL must be between 1ms and %s, or unset for standard mode",
                           duration_argument(REDLOCK_MAX_TTL_MS, limit));
    return CLI_CONTINUE;
}

int args_parse(int argc, char **argv, struct cli_args *args)
{
    struct parser parser = {.args = args, .argv = argv, .argc = argc};
    int rc;

    *args = (struct cli_args){.ttl_ms = UNSET,
                              .connect_timeout_ms = DEFAULT_CONNECT_TIMEOUT_MS,
                              .wait_ms = UNSET,
                              .grace_ms = UNSET,
                              .drift_ppm = DEFAULT_DRIFT_PPM,
                              .max_clock_skew_ms = DEFAULT_MAX_CLOCK_SKEW_MS,
                              .busy_status = CLI_BUSY};
    nodes_init(&args->nodes);
    rc = parse_arguments(&parser);
    if (rc != CLI_CONTINUE)
        return rc;
    if (args->version) {
        printf("redlock %s\n", redlock_version());
        return CLI_OK;
    }
    args->help += parser.has_help_word;
    if (args->help || argc < 2) {
        help_print(args->help ? stdout : stderr, args->command);
        return args->help ? CLI_OK : CLI_USAGE;
    }
    rc = collect_max_ttl(&parser);
    set_defaults(args);
    if (rc == CLI_CONTINUE)
        rc = check_arguments(&parser);
    if (rc == CLI_CONTINUE)
        rc = collect_nodes(&parser);
    if (rc == CLI_CONTINUE)
        rc = collect_password(&parser);
    return rc;
}

void args_clear(struct cli_args *args)
{
    nodes_clear(&args->nodes);
}
