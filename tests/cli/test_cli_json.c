/*
 * Compare the output of --json with the section JSON of redlock(1).
 *
 * Each list item of that section is a group of fields, written as "**name** (type)" or
 * "**name** (this, that or other)". Every listed field must appear with its type, and every field
 * that appears must be listed.
 */
#include <check.h>
#include <fcntl.h>
#include <jansson.h>
#include <regex.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "driver.h"
#include "servers.h"
#include "support.h"

enum {
    MAX_FIELDS = 128,
    MANUAL_LEN = 64 * 1024
};

/* The headings of the groups, without their markup. */
#define COMMAND "Every command except run"
#define KEY "A key"
#define OWNER "A known owner"
#define RESULT "A result"
#define GRANT "A granted lock"
#define STATE "The state of a lock"
#define MODE "The mode"
#define NODE "Each node"
#define VOTE "Each node of acquire, extend, release, run and show key"
#define HEALTH "Each node of show, doctor and wait-ready"

/* The groups of a command's objects, and of the elements of its arrays. */
struct shape {
    const char *object[8], *nodes[5];
    const char *others[4]; /* of locks or findings */
};

static const struct shape lock_shape = {.object = {COMMAND, KEY, RESULT, OWNER, GRANT,
                                                   "acquire, extend, release"},
                                        .nodes = {NODE, VOTE}},
                          show_key_shape = {.object = {COMMAND, KEY, STATE, OWNER, "show key"},
                                            .nodes = {NODE, VOTE, OWNER, HEALTH}},
                          show_shape = {.object = {COMMAND, MODE, "show, doctor"},
                                        .nodes = {NODE, HEALTH}},
                          list_shape = {.object = {COMMAND, RESULT, "list"},
                                        .nodes = {NODE, "Each node of list"},
                                        .others = {KEY, STATE, OWNER}},
                          doctor_shape = {.object = {COMMAND, MODE, "show, doctor", "doctor"},
                                          .nodes = {NODE, HEALTH, "Each node of doctor"},
                                          .others = {"Each finding"}},
                          wait_ready_shape = {.object = {COMMAND, RESULT, MODE},
                                              .nodes = {NODE, HEALTH, "Each node of wait-ready"}},
                          run_shape = {.object = {KEY, STATE, OWNER, RESULT, GRANT, "run"},
                                       .nodes = {NODE, VOTE}};

/* Details for diagnosis, which the manual does not promise. */
static const char *const unlisted[] = {"run_id",   "clock_jump_us",    "clock_jump_age_ms",
                                       "rate_ppm", "rate_bound_ppm",   "server",
                                       "replicas", "sentinel_answers", NULL};

static struct field {
    char group[80], name[32];
    char type[512]; /* or the list of strings */
    bool seen;
} fields[MAX_FIELDS];
static size_t field_count;
static struct driver driver;

/* ---- the manual ---------------------------------------------------------- */

/* Copy text without its asterisks, and with a space for each line break. */
static void copy_plain(char *to, size_t size, const char *from, const char *end)
{
    ck_assert_uint_lt((size_t)(end - from), size);
    for (; from < end; from++)
        if (*from != '*')
            *to++ = *from == '\n' ? ' ' : *from;
    *to = '\0';
}

/* Add the fields of the list item that starts with `heading`, which is followed by a backslash. */
static void read_group(const char *heading, const char *end)
{
    const char *heading_end = strchr(heading, '\\');
    regmatch_t match[3];
    regex_t pattern;

    ck_assert_int_eq(regcomp(&pattern, "[*][*]([a-z_]+)[*][*][ \n]+[(]([^)]+)[)]", REG_EXTENDED),
                     0);
    for (const char *at = heading_end;
         regexec(&pattern, at, 3, match, 0) == 0 && at + match[0].rm_so < end;
         at += match[0].rm_eo) {
        struct field *field = &fields[field_count++];

        ck_assert_uint_lt(field_count, MAX_FIELDS);
        copy_plain(field->group, sizeof field->group, heading, heading_end);
        copy_plain(field->name, sizeof field->name, at + match[1].rm_so, at + match[1].rm_eo);
        copy_plain(field->type, sizeof field->type, at + match[2].rm_so, at + match[2].rm_eo);
    }
    regfree(&pattern);
}

static void read_manual(void)
{
    static char manual[MANUAL_LEN];
    FILE *file = fopen(MANUAL_PATH, "re");
    char *section;

    ck_assert_ptr_nonnull(file);
    ck_assert_uint_lt(fread(manual, 1, sizeof manual - 1, file), sizeof manual - 1);
    fclose(file);
    section = strstr(manual, "\n## JSON\n");
    ck_assert_ptr_nonnull(section);
    strstr(section + 1, "\n## ")[1] = '\0';
    for (const char *item = section; (item = strstr(item, "\n- ")) != NULL;) {
        item += strlen("\n- ");
        read_group(item, strstr(item, "\n\n"));
    }
}

/* ---- the output ---------------------------------------------------------- */

static bool contains(const char *const *list, const char *text)
{
    while (*list != NULL && strcmp(*list, text) != 0)
        list++;
    return *list != NULL;
}

/* Return true if `word` is in a list such as "held, free or unknown". */
static bool is_choice(const char *list, const char *word)
{
    while (*list != '\0') {
        size_t length = strcspn(list, ", ");

        if (length == strlen(word) && strncmp(list, word, length) == 0)
            return true;
        list += length + strspn(list + length, ", ");
    }
    return false;
}

static bool has_type(const json_t *value, const char *type)
{
    if (strcmp(type, "string") == 0)
        return json_is_string(value);
    if (strcmp(type, "integer") == 0)
        return json_is_integer(value);
    if (strcmp(type, "boolean") == 0)
        return json_is_boolean(value);
    if (strcmp(type, "array") == 0)
        return json_is_array(value);
    return json_is_string(value) && is_choice(type, json_string_value(value));
}

static void check_field(const char *const *groups, const char *name, const json_t *value)
{
    for (struct field *field = fields; field < fields + field_count; field++) {
        if (strcmp(field->name, name) != 0 || !contains(groups, field->group))
            continue;
        ck_assert_msg(has_type(value, field->type), "%s is %s, but the manual says: %s", name,
                      json_dumps(value, JSON_ENCODE_ANY), field->type);
        field->seen = true;
        return;
    }
    ck_assert_msg(contains(unlisted, name), "the manual does not list %s here", name);
}

static void check_object(json_t *object, const char *const *groups, const struct shape *shape)
{
    const char *name;
    json_t *value;

    ck_assert(json_is_object(object));
    json_object_foreach(object, name, value)
    {
        check_field(groups, name, value);
        for (size_t i = 0; i < json_array_size(value); i++)
            check_object(json_array_get(value, i),
                         strcmp(name, "nodes") == 0 ? shape->nodes : shape->others, shape);
    }
}

/* Check every line that the last command has printed. */
static void check_output(const struct shape *shape)
{
    const char *text = shape == &run_shape ? driver.err.bytes : driver.out.bytes;

    ck_assert_str_ne(text, "");
    for (const char *end; (end = strchr(text, '\n')) != NULL; text = end + 1) {
        json_t *object = json_loadb(text, (size_t)(end - text), JSON_REJECT_DUPLICATES, NULL);

        ck_assert_msg(object != NULL, "not JSON: %.500s", text);
        check_object(object, shape->object, shape);
        json_decref(object);
    }
}

#define CHECK_COMMAND(shape, status, ...)                                                          \
    do {                                                                                           \
        ck_assert_int_eq(RUN(&driver, "--json", __VA_ARGS__), status);                             \
        check_output(shape);                                                                       \
    } while (0)

/* ---- the commands -------------------------------------------------------- */

/* Check the commands that meet the lock "k" while it is held. */
static void check_held_lock(void)
{
    char value[REDLOCK_OWNER_LEN];

    snprintf(value, sizeof value, "%s", servers_command(0, "GET", "k", NULL));
    CHECK_COMMAND(&lock_shape, BUSY, "acquire", "k");
    driver_expect_json(&driver, "{'result': 'busy', 'owner': '%s', 'released': false}", value);
    CHECK_COMMAND(&list_shape, 0, "list");
    driver_expect_json(&driver, "{'key': 'k', 'owner': '%s'}", value);
    CHECK_COMMAND(&show_key_shape, 0, "show", "k");
    driver_expect_json(&driver, "{'vote': 'other_owner', 'owner': '%s'}", value);
    CHECK_COMMAND(&run_shape, BUSY, "run", "-w0", "k", "true");

    START(&driver, "run", "--json", "k", "true");
    driver_expect_json(&driver, "{'event': 'waiting', 'owner': '%s'}", value);
    servers_command(0, "DEL", "k", NULL);
    servers_command(1, "DEL", "k", NULL);
    ck_assert_int_eq(driver_wait(&driver), 0);
    check_output(&run_shape);
}

static void check_tickets(void)
{
    char ticket[REDLOCK_TICKET_LEN];

    CHECK_COMMAND(&lock_shape, 0, "acquire", "--fence", "--ttl", "10m", "\xff");
    ck_assert_int_eq(RUN(&driver, "acquire", "--ttl", "10m", "--min-hold", "10m", "t"), 0);
    driver_copy_ticket(&driver, ticket);
    CHECK_COMMAND(&lock_shape, 0, "extend", "t", ticket);
    CHECK_COMMAND(&lock_shape, 0, "release", "t", ticket);
    CHECK_COMMAND(&show_key_shape, 0, "show", "t");
    driver_expect_json(&driver, "{'key': 't', 'released': true, 'semaphore': false}");
    CHECK_COMMAND(&lock_shape, 0, "release", "--force", "t", servers_command(0, "GET", "t", NULL));
}

/* Standard error is a full pipe, until the command empties it. */
static void check_dropped_events(void)
{
    char script[512];
    int fds[2], size = 0;

    ck_assert_int_eq(pipe(fds), 0);
    fcntl(fds[1], F_SETFL, O_NONBLOCK);
    while (write(fds[1], "x", 1) == 1)
        size++;
    fcntl(fds[1], F_SETFL, 0);
    snprintf(script, sizeof script,
             "\"$0\" run --json --ttl 10m d -- head -c %d <&%d >/dev/null 2>&%d || exit;"
             "exec %d>&-; cat <&%d >&2",
             size, fds[0], fds[1], fds[1], fds[0]);
    driver_start_program(&driver, ARGS("bash", "-c", script, REDLOCK_CLI_PATH), 0);
    close(fds[0]);
    close(fds[1]);
    ck_assert_int_eq(driver_wait(&driver), 0);
    check_output(&run_shape);
}

START_TEST(test_output_has_the_fields_and_types_of_the_manual)
{
    read_manual();
    servers_start(2);
    driver_set_nodes(ARGS(servers_uri(0), servers_uri(1), servers_refused()), 3);

    CHECK_COMMAND(&show_shape, 0, "show");
    ck_assert_int_eq(driver_count_json(&driver, "{'can_vote': true, 'eligibility': 'can_vote'}"),
                     2);
    ck_assert_int_eq(driver_count_json(&driver, "{'can_vote': false, 'eligibility': 'unknown'}"),
                     1);
    CHECK_COMMAND(&doctor_shape, 1, "doctor");
    CHECK_COMMAND(&wait_ready_shape, NO_QUORUM, "wait-ready", "--timeout", "1ms");
    CHECK_COMMAND(&lock_shape, 0, "acquire", "--ttl", "10m", "k");
    check_held_lock();
    check_tickets();
    CHECK_COMMAND(&run_shape, 128 + 9, "run", "--ttl", "10m", "--fence", "--limit", "2", "s", "-c",
                  "kill -9 $$");
    check_dropped_events();
    CHECK_COMMAND(&show_shape, NO_QUORUM, "show", "--max-ttl", "10m");
    driver_expect_json(&driver, "{'can_vote': false, 'eligibility': 'quarantined'}");

    for (size_t i = 0; i < field_count; i++)
        ck_assert_msg(fields[i].seen, "no command printed %s of \"%s\"", fields[i].name,
                      fields[i].group);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("cli json");
    TCase *tcase = test_add_case(suite, "json", NULL, servers_stop);

    tcase_add_test(tcase, test_output_has_the_fields_and_types_of_the_manual);
    driver_use(REDLOCK_CLI_PATH);
    return test_run_suite(suite);
}
