/*
 * A marked secret, in every position that can hold a credential, appears in no output or log.
 *
 * Each separator of each URI form is omitted, or replaced by each other separator. The only
 * exception is a result that is a valid URI without a password, because nothing distinguishes its
 * secret from an address. The parser and the redaction get every such text, and the programs get a
 * sample, because each call starts a process.
 */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/redact.h"
#include "config/options.h"
#include "driver.h"
#include "servers.h"
#include "support.h"

#define COUNT(table) (sizeof(table) / sizeof((table)[0]))
#define MARK "31337" /* digits, so that it can pass for a port or database as well as a host */
#define DOWN "127.0.0.1:1"

enum {
    TEXT_LEN = 256
};

static const char separators[] = ":/@?&=,;#+ ";

/* "$" stands for the secret. */
static const char *const forms[] = {
    "redis://:$@" DOWN,
    "redis://user:$@" DOWN "/2",
    "rediss://user:$@127.0.0.1",
    "valkey://user:$@[::1]:1?proxy=1",
    "valkeys://:$@" DOWN,
    "redis://user:$@" DOWN "?addr=" DOWN "1&addr=" DOWN "2",
    "unix://:$@/nonexistent",
    "unix://user:$@/nonexistent?db=2",
    "redis+sentinel://user:$@" DOWN "/main/2",
    "redis+sentinel://" DOWN "/main?sentinel_password=$",
    "rediss+sentinel://:$@" DOWN "/main?sentinel_user=user&sentinel_password=$&addr=" DOWN "1",
    "redis+sentinel://" DOWN "/main?addr=" DOWN "1&sentinel_password=$",
    "redis://:$@" DOWN ",redis://:$@" DOWN "1",
    /* These are the forms of other clients. */
    "redis://" DOWN "?password=$",
    "redis://" DOWN "?addr=" DOWN "1&password=$",
    "unix:///nonexistent?password=$",
    "redis+sentinel://" DOWN "?sentinel_password=$/main",
};

/* The first two are valid in any position. The others have separators that were not escaped. */
static const char *const secrets[] = {
    "x" MARK "x", MARK,           "x,localhost:" MARK, "x localhost:" MARK, "x@localhost:" MARK,
    "x/" MARK,    "x?a" MARK "=", "x&a" MARK "=",      "x#" MARK,           MARK ",x",
};

/* Where a URI can be passed. "$" stands for it, and "$FILE" for a file that contains it. */
static const struct place {
    const char *variable;
    const char *args[8];
} node_places[] =
    {
        {NULL, {REDLOCK_CLI_PATH, "acquire", "-vv", "k", "--node", "$"}},
        {NULL, {REDLOCK_CLI_PATH, "doctor", "-vv", "--json", "--nodes-file", "$FILE"}},
        {"REDLOCK_NODES", {REDLOCK_CLI_PATH, "show", "-vv"}},
#ifdef CHAOS_PATH
        {NULL, {CHAOS_PATH, "run", "--node", "$"}},
        {NULL, {BENCH_PATH, "--node", "$"}},
#endif
},
  wrong_places[] = {
      {NULL, {REDLOCK_CLI_PATH, "$"}},
      {NULL, {REDLOCK_CLI_PATH, "acquire", "-vv", "$"}},
      {NULL, {REDLOCK_CLI_PATH, "run", "-vvn", "--json", "--key", "$", "true"}},
      {NULL, {REDLOCK_CLI_PATH, "show", "-vv", "$"}},
      {NULL, {REDLOCK_CLI_PATH, "list", "--json", "$"}},
      {NULL, {REDLOCK_CLI_PATH, "release", "$", "$"}},
      {NULL, {REDLOCK_CLI_PATH, "release", "--force", "$", "$"}},
      {NULL, {REDLOCK_CLI_PATH, "acquire", "k", "--ttl", "$"}},
      {NULL, {REDLOCK_CLI_PATH, "acquire", "k", "-vv", "--label", "$"}},
      {NULL, {REDLOCK_CLI_PATH, "acquire", "k", "-vv", "--prefix", "$"}},
      {NULL, {REDLOCK_CLI_PATH, "show", "--nodes-file", "$"}},
      {NULL, {REDLOCK_CLI_PATH, "show", "--password-file", "$"}},
      {NULL, {REDLOCK_CLI_PATH, "show", "--sentinel-password-file", "$"}},
      {NULL, {REDLOCK_CLI_PATH, "show", "--node", "rediss://" DOWN, "--cacert", "$"}},
      {NULL, {REDLOCK_CLI_PATH, "show", "--node", "rediss://" DOWN, "--sni", "$"}},
      {"REDLOCK_MAX_TTL", {REDLOCK_CLI_PATH, "show"}},
#ifdef CHAOS_PATH
      {NULL, {CHAOS_PATH, "$"}},
      {NULL, {CHAOS_PATH, "run", "$"}},
      {NULL, {CHAOS_PATH, "run", "--seed", "$"}},
      {NULL, {BENCH_PATH, "$"}},
      {NULL, {BENCH_PATH, "--ttl", "$"}},
#endif
};

static struct driver driver;
static size_t turn; /* selects the places for the next text */

/* Run a program with `text` in the given place, and check its output. */
static void try_place(const struct place *place, const char *text)
{
    const char *args[COUNT(place->args)];
    char path[64] = "";

    for (size_t i = 0; i < COUNT(args); i++) {
        args[i] = place->args[i];
        if (args[i] != NULL && args[i][0] == '$')
            args[i] = args[i][1] == '\0' ? text : driver_file(text, path);
    }
    setenv("REDLOCK_NODES", DOWN, 1);
    if (place->variable != NULL)
        setenv(place->variable, text, 1);
    driver_start_program(&driver, args, 0);
    ck_assert_int_ge(driver_wait(&driver), 0);
    if (place->variable != NULL)
        unsetenv(place->variable);
    if (path[0] != '\0')
        unlink(path);
    ck_assert_msg(driver.out.length + driver.err.length > 0, "%s: no output", text);
    ck_assert_msg(!strstr(driver.out.bytes, MARK) && !strstr(driver.err.bytes, MARK),
                  "%s %s with %s printed:\n%.500s%.500s", args[0], args[1], text, driver.out.bytes,
                  driver.err.bytes);
}

/* What the library makes of a node list. */
struct parsed {
    bool is_exempt; /* a URI without a password has the secret in its address */
    bool is_local;  /* using it causes no name lookup and no traffic beyond this machine */
};

/* Parse `text`, and check that the secret is neither in the error nor in a name that is printed. */
static struct parsed try_library(const char *text)
{
    struct parsed parsed = {.is_local = true};
    struct redlock__settings *settings;
    redlock_error error;

    if (redlock__settings_parse(text, NULL, &settings, &error) != 0) {
        ck_assert_msg(!strstr(error.message, MARK), "%s: %s", text, error.message);
        return parsed;
    }
    for (uint32_t i = 0; i < settings->node_count; i++) {
        const struct redlock__endpoint *node = &settings->endpoints[i];
        const struct redlock__sentinels *sentinels = node->sentinels;
        bool has_password = node->password || (sentinels && sentinels->password);
        bool shows = strstr(node->address, MARK) != NULL;
        const struct redlock__host *hosts = sentinels ? sentinels->hosts : node->seeds;

        for (uint32_t k = 0; k < (sentinels ? sentinels->count : node->seed_count); k++) {
            char address[REDLOCK_ADDRESS_LEN];

            snprintf(address, sizeof address, "%s:%u", hosts[k].name, (unsigned)hosts[k].port);
            shows |= strstr(address, MARK) != NULL;
            parsed.is_local &= strcmp(hosts[k].name, "127.0.0.1") == 0;
        }
        /* A later node can show the secret only as the rest of an earlier URI's password. */
        ck_assert_msg(!shows || (!has_password && (i == 0 || strstr(text, "password") == NULL)),
                      "%s: node %s", text, node->address);
        parsed.is_exempt |= shows;
        parsed.is_local &= node->unix_socket || strcmp(node->host, "127.0.0.1") == 0 ||
                           strcmp(node->host, "::1") == 0;
    }
    redlock__settings_free(settings);
    return parsed;
}

/* Check one text with the library and the redaction. With `spawn`, also pass it to the programs,
 * in the next of the places for nodes and the next of the wrong places. */
static void try_text(const char *form, const char *secret, bool spawn)
{
    char text[TEXT_LEN], redacted[TEXT_LEN];
    struct parsed parsed;
    size_t used = 0;

    for (; *form != '\0'; form++)
        used +=
            (size_t)snprintf(text + used, sizeof text - used, "%.*s",
                             *form == '$' ? (int)strlen(secret) : 1, *form == '$' ? secret : form);
    parsed = try_library(text);
    if (parsed.is_exempt)
        return;
    memcpy(redacted, text, sizeof redacted);
    redact_credentials(redacted);
    ck_assert_msg(!strstr(redacted, MARK), "%s was redacted as %s", text, redacted);
    if (!spawn)
        return;
    if (parsed.is_local)
        try_place(&node_places[turn % COUNT(node_places)], text);
    try_place(&wrong_places[turn++ % COUNT(wrong_places)], text);
}

/* Try every way to mistype one separator. The programs get every `stride`th text. */
static void try_typos(const char *form, const char *secret, size_t stride)
{
    static size_t count;

    try_text(form, secret, count++ % stride == 0);
    for (size_t at = 0; form[at] != '\0'; at++) {
        /* Without the form's "@", the secret's own makes a correct URI with a shorter password. */
        if (form[at] == '@' && strchr(secret, '@') != NULL)
            continue;
        /* The terminating NUL stands for an omitted separator. */
        for (size_t k = 0; strchr(separators, form[at]) && k < sizeof separators; k++) {
            char mistyped[TEXT_LEN];

            snprintf(mistyped, sizeof mistyped, "%.*s%.1s%s", (int)at, form, separators + k,
                     form + at + 1);
            try_text(mistyped, secret, count++ % stride == 0);
        }
    }
}

START_TEST(test_mistyped_uri_never_shows_its_secret)
{
    turn = (size_t)_i * 7; /* Let each form start at other places. */
    for (size_t i = 0; i < COUNT(secrets); i++)
        try_typos(forms[_i], secrets[i], i < 2 ? 17 : 199);
}
END_TEST

START_TEST(test_no_place_shows_the_secret_of_a_uri)
{
    const struct place *place = (size_t)_i < COUNT(node_places)
                                    ? &node_places[_i]
                                    : &wrong_places[(size_t)_i - COUNT(node_places)];

    try_place(place, "redis://user:x" MARK "@" DOWN);
    try_place(place, "redis://user:x" MARK "#" DOWN);
    try_place(place, "redis:/user:x" MARK "@" DOWN);
    try_place(place, "redis+sentinel://" DOWN "/main?sentinel_password=x,localhost:" MARK);
    try_place(place, "redis+sentinel://" DOWN "&sentinel_password=x@localhost:" MARK "/main");
    try_place(place, "unix:///nonexistent&password=" MARK);
}
END_TEST

START_TEST(test_mistyped_option_never_shows_its_value)
{
    /* "|" stands for the separator. */
    static const char *const options[] = {"--node|redis://:" MARK "@" DOWN, "--password|" MARK,
                                          "--password-file|" MARK, "-a|" MARK};
    static const struct place places[] = {
        {NULL, {REDLOCK_CLI_PATH, "show", "$"}},
#ifdef CHAOS_PATH
        {NULL, {CHAOS_PATH, "run", "$"}},
        {NULL, {BENCH_PATH, "$"}},
#endif
    };

    for (size_t i = 0; i < COUNT(options); i++) {
        for (size_t k = 0; k < sizeof separators; k++) {
            const char *value = strchr(options[i], '|') + 1;
            char text[TEXT_LEN];

            snprintf(text, sizeof text, "%.*s%.1s%s", (int)strcspn(options[i], "|"), options[i],
                     separators + k, value);
            for (size_t p = 0; p < COUNT(places); p++)
                try_place(&places[p], text);
        }
    }
}
END_TEST

START_TEST(test_misplaced_ticket_or_value_is_not_shown)
{
    char ticket[REDLOCK_TICKET_LEN], value[REDLOCK_OWNER_LEN], start[17];

    servers_start(1);
    driver_set_nodes(servers_uris(), 1);
    ck_assert_int_eq(RUN(&driver, "acquire", "--node-timeout", "1m", "--connect-timeout", "1m",
                         "--ttl", "1m", "k"),
                     0);
    driver_copy_ticket(&driver, ticket);
    snprintf(value, sizeof value, "%s", servers_command(0, "GET", "k", NULL));
    snprintf(start, sizeof start, "%.16s", value);
    ck_assert_ptr_nonnull(strstr(ticket, start));
    for (int i = 0; i < 2; i++) {
        const char *secret = i == 0 ? ticket : value;
        const char *const *const commands[] = {ARGS("release", secret, "k"),
                                               ARGS("extend", "--json", secret, "k"),
                                               ARGS("release", "--force", secret),
                                               ARGS("release", "--key", secret, ticket),
                                               ARGS("show", secret),
                                               ARGS("list", "--json", secret),
                                               ARGS("acquire", "-v", secret),
                                               ARGS("release", "--nodes-file", secret, "k", "t")};

        for (size_t c = 0; c < COUNT(commands); c++) {
            ck_assert_int_eq(driver_run(&driver, commands[c]), USAGE);
            driver_assert_output(&driver, "a ticket or a lock's value");
            ck_assert(!strstr(driver.out.bytes, start) && !strstr(driver.err.bytes, start));
        }
    }
    servers_stop();
}
END_TEST

/* A server that does not know AUTH repeats the first 128 bytes of its arguments. */
START_TEST(test_password_that_the_server_repeats_is_not_shown)
{
    char uri[512];

    servers_start_with(1, ARGS("--rename-command", "AUTH", ""));
    snprintf(uri, sizeof uri, "redis://:x" MARK "%0200d@%s", 0, servers_address(0));
    for (size_t i = 0; i < COUNT(node_places); i++)
        try_place(&node_places[i], uri);
    RUN(&driver, "acquire", "--connect-timeout", "1m", "--node", uri, "k");
    driver_assert_output(&driver, "does not know AUTH");
    servers_stop();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("cli secrets");
    TCase *tcase = test_add_case(suite, "secrets", NULL, NULL);

    tcase_add_loop_test(tcase, test_mistyped_uri_never_shows_its_secret, 0, (int)COUNT(forms));
    tcase_add_loop_test(tcase, test_no_place_shows_the_secret_of_a_uri, 0,
                        (int)(COUNT(node_places) + COUNT(wrong_places)));
    tcase_add_test(tcase, test_mistyped_option_never_shows_its_value);
    tcase_add_test(tcase, test_misplaced_ticket_or_value_is_not_shown);
    tcase_add_test(tcase, test_password_that_the_server_repeats_is_not_shown);
    driver_use(REDLOCK_CLI_PATH);
    return test_run_suite(suite);
}
