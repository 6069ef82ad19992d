/* Argument parsing. No server runs, so valid arguments give "no quorum" instead of a usage
 * error. */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "driver.h"
#include "support.h"

#define DOWN_NODE "redis://127.0.0.1:1"

static struct driver driver;

static void use_down_node(void)
{
    static const char *const uris[] = {DOWN_NODE};

    driver_set_nodes(uris, 1);
}

/* Run the CLI, and expect `status` and `text` on standard error. */
static void expect(int status, const char *text, const char *const *args)
{
    int got = driver_run(&driver, args);

    ck_assert_msg(got == status && strstr(driver.err.bytes, text),
                  "%s %s %s %s: %d instead of %d, or no \"%s\" in:\n%s", args[0] ? args[0] : "",
                  args[0] && args[1] ? args[1] : "", args[0] && args[1] && args[2] ? args[2] : "",
                  args[0] && args[1] && args[2] && args[3] ? args[3] : "", got, status, text,
                  driver.err.bytes);
}

/* ---- syntax -------------------------------------------------------------- */

struct usage_case {
    const char *args[8];
    const char *text;
};

static const struct usage_case usage_cases[] = {
    {{NULL}, "Usage: redlock COMMAND"},
    {{"frob", "k"}, "unknown command"},
    {{"--json"}, "the command is missing"},
    {{"acquire"}, "the KEY is missing"},
    {{"acquire", ""}, "1 to 4096 bytes"},
    {{"acquire", "k", "more"}, "too many arguments"},
    {{"show", "k", "more"}, "too many arguments"},
    {{"extend", "k"}, "the TICKET is missing"},
    {{"release", "k"}, "the TICKET is missing"},
    {{"extend", "k", "t", "more"}, "too many arguments"},
    {{"list", "a", "b"}, "quote it"},
    {{"acquire", "--key", "a", "--key", "a"}, "--key 'a' is given twice"},
    {{"acquire", "--key", "a", "b"}, "--key for each key"},
    {{"release", "--key", "a", "--key", "b", "t"}, "the TICKET is missing"},
    {{"release", "--force"}, "the KEY is missing"},
    {{"acquire", "k", "--label", "a\nb"}, "label must consist"},
    {{"acquire", "k", "--min-hold", "2m", "--max-ttl", "1m"}, "--min-hold 2m exceeds"},
    {{"run", "k", "--min-hold", "2m", "--max-hold", "1m", "true"}, "at most --max-hold"},
    {{"run"}, "the KEY is missing"},
    {{"run", "k"}, "the command to run is missing"},
    {{"run", "k", "--"}, "the command to run is missing"},
    {{"run", "--", "sleep", "6"}, "redlock run KEY -- CMD"},
    {{"run", "--", "-x3", "echo", "hi"}, "redlock run -- KEY -- CMD"},
    {{"run", "--frob", "k", "true"}, "unknown option --frob"},
    {{"acquire", "-s", "k"}, "unknown option -s"},
    {{"run", "k", "-c", "echo", "hi"}, "quote it"},
    {{"acquire", "k", "--ttl"}, "--ttl needs a value"},
    {{"acquire", "k", "--json=1"}, "--json takes no value"},
    {{"show", "k", "--ttl", "1s"}, "show has no option --ttl"},
    {{"release", "k", "t", "-n"}, "release has no option --nonblock"},
    {{"acquire", "k", "--grace", "1s"}, "acquire has no option --grace"},
    {{"acquire", "k", "--max-hold", "1s"}, "acquire has no option --max-hold"},
    {{"acquire", "k", "--ttl", "61s", "--max-ttl", "1m"}, "exceeds the maximum TTL"},
    {{"acquire", "k", "--ttl", "1m30s", "--max-ttl", "1m"}, "--ttl 90s exceeds"},
    {{"acquire", "k", "--max-ttl", "60"}, "the unit is missing"},
    {{"acquire", "k", "--sample", "1s"}, "acquire has no option --sample"},
    {{"show", "k", "--fence"}, "show has no option --fence"},
    {{"show", "libredlock:k"}, "is reserved"},
    {{"show", ""}, "1 to 4096 bytes"},
    {{"wait-ready", "redis://user:Xyzzy@h"}, "pass the node list with --node"},
    {{"acquire", "k", "--max-clock-skew", "0s"}, "at least 1ms; or use 'off'"},
    {{"extend", "k", "0123456789abcdef0123456789abcdef:redlock:web1"}, "not the lock's value"},
    {{"doctor", "--ttl", "1s"}, "doctor has no option --ttl"},
    {{"run", "k", "--grace", "6s", "true"}, "at most half of the TTL"},
    {{"run", "k", "--max-hold=2s", "--grace=2s", "true"}, "longer than the grace period"},
    {{"run", "k", "--drift-ppm", "500000", "true"}, "lower --grace"},
    {{"run", "k", "--ttl", "4ms", "true"}, "raise --ttl"},
    {{"acquire", "libredlock:k"}, "is reserved"},
    {{"acquire", "-q", "libredlock:k"}, "is reserved"},
    {{"acquire", "k", "--ttl", "1ms"}, "raise --ttl, for example to 10s"},
    {{"acquire", "k", "--ttl", "5ms", "--drift-ppm", "500000"}, "raise --ttl, for example to 10s"},
    {{"extend", "k", "not-a-ticket"}, "ticket"},
    {{"acquire", "k", "--node", "http://127.0.0.1"}, "node 1"},
    {{"acquire", "k", "--node", DOWN_NODE, "--node", "nonsense"}, "node 2"},
    {{"show", "--node", DOWN_NODE, "--node", ""}, "the URI is empty"},
    {{"acquire", "k", "--node", DOWN_NODE, "--nodes-file", "x"}, "not both"},
    {{"acquire", "k", "--nodes-file", "/does/not/exist"}, "No such file"},
    {{"acquire", "k", "--password-file", "/does/not/exist"}, "No such file"},
    {{"acquire", "k", "--nodes-file", "/"}, "/: it is a directory"},
    {{"acquire", "k", "--password-file", "/"}, "--password-file: it is a directory"},
    {{"acquire", "k", "--nodes-file", "/dev/zero"}, "neither a file nor a pipe"},
    {{"acquire", "k", "--quorum", "2"}, "quorum is 2"},
    {{"show", "--replicas", "1", "--node", DOWN_NODE, "--node", "redis://h"},
     "replicas requires a single node, but 2 are configured"},
};

START_TEST(test_errors_name_their_cause)
{
    const struct usage_case *test_case = &usage_cases[_i];

    use_down_node();
    expect(USAGE, test_case->text, test_case->args);
}
END_TEST

START_TEST(test_long_prefix_is_a_usage_error)
{
    char prefix[300];

    memset(prefix, 'p', sizeof prefix - 1);
    prefix[sizeof prefix - 1] = '\0';
    use_down_node();
    expect(USAGE, "prefix has 299 bytes", ARGS("run", "--prefix", prefix, "k", "--", "true"));
    expect(USAGE, "prefix has 299 bytes", ARGS("show", "-q", "--prefix", prefix));
}
END_TEST

START_TEST(test_missing_node_list_prints_an_example)
{
    driver_set_nodes(NULL, 0);
    expect(USAGE, "export REDLOCK_NODES=", ARGS("acquire", "k"));
    expect(USAGE, "export REDLOCK_NODES=", ARGS("run", "k", "--", "true"));
    setenv("REDLOCK_NODES", "", 1);
    expect(USAGE, "export REDLOCK_NODES=", ARGS("show", "k"));
    setenv("REDLOCK_NODES", " , ", 1);
    expect(USAGE, "no nodes were given", ARGS("show", "k"));
}
END_TEST

START_TEST(test_options_may_precede_or_follow_the_key)
{
    use_down_node();
    expect(NO_QUORUM, "", ARGS("acquire", "--ttl", "1s", "k"));
    expect(NO_QUORUM, "", ARGS("acquire", "k", "--ttl=1s"));
    expect(NO_QUORUM, "", ARGS("--ttl", "1s", "acquire", "k"));
    expect(NO_QUORUM, "", ARGS("acquire", "--", "-k"));
    expect(NO_QUORUM, "", ARGS("run", "-w0", "k", "--ttl", "1s", "--", "sh", "-c", "exit 3"));
    expect(NO_QUORUM, "", ARGS("run", "k", "-w0", "sh", "-c", "exit 3"));
    expect(NO_QUORUM, "", ARGS("run", "-w0", "k", "sh", "--ttl", "nonsense of its own"));
    expect(NO_QUORUM, "", ARGS("run", "-w0", "--", "-k", "--", "true"));
    expect(NO_QUORUM, "", ARGS("run", "-xw0", "k", "true"));
    expect(NO_QUORUM, "", ARGS("run", "-w", "0", "-E", "5", "k", "true"));
}
END_TEST

START_TEST(test_quiet_prints_outages_and_usage_errors)
{
    use_down_node();
    ck_assert_int_eq(RUN(&driver, "acquire", "-q", "k"), NO_QUORUM);
    driver_assert_output(&driver, "connection refused");
    ck_assert_str_eq(driver.out.bytes, "");
    ck_assert_int_eq(RUN(&driver, "run", "-qn", "k", "--", "true"), NO_QUORUM);
    driver_assert_output(&driver, "connection refused");
    expect(USAGE, "the KEY is missing", ARGS("acquire", "-q"));
}
END_TEST

/* ---- values --------------------------------------------------------------- */

struct value_case {
    const char *value;
    int status;
    const char *text;
};

static const struct value_case ttls[] = {
    {"500ms", NO_QUORUM, ""},
    {"10s", NO_QUORUM, ""},
    {"1.5s", NO_QUORUM, ""},
    {"0.500s", NO_QUORUM, ""},
    {"0.25m", NO_QUORUM, ""},
    {"1m", NO_QUORUM, ""},
    {"0.01h", NO_QUORUM, ""},
    {"1.0000000000000s", NO_QUORUM, ""},
    {"10", USAGE, "write 10ms or 10s"},
    {"1.5", USAGE, "write 1.5s"},
    {"0", USAGE, "at least 1ms"},
    {"0s", USAGE, "at least 1ms"},
    {"-1s", USAGE, "negative"},
    {"-0s", USAGE, "negative"},
    {"1.5ms", USAGE, "finer than 1ms"},
    {"0.0005s", USAGE, "finer than 1ms"},
    {"1.0000000001s", USAGE, "no finer than 1ms"},
    {"s", USAGE, "a number and a unit"},
    {"", USAGE, "a number and a unit"},
    {"+1s", USAGE, "a number and a unit"},
    {" 1s", USAGE, "a number and a unit"},
    {".5s", USAGE, "a number and a unit"},
    {"1.s", USAGE, "a number and a unit"},
    {"1s ", USAGE, "its unit must be"},
    {"1S", USAGE, "its unit must be"},
    {"1sec", USAGE, "its unit must be"},
    {"1d", USAGE, "its unit must be"},
    {"1e3s", USAGE, "its unit must be"},
    {"0x10s", USAGE, "its unit must be"},
    {"1,5s", USAGE, "its unit must be"},
    {"1s500ms", NO_QUORUM, ""},
    {"1m30", USAGE, "the unit is missing; write 1m30s"},
    {"1s9223372036854775807ms", USAGE, "too long"},
    {"1.5.5s", USAGE, "its unit must be"},
    {"nan", USAGE, "a number and a unit"},
    {"forever", USAGE, "a number and a unit"},
    {"9223372036854775807ms", USAGE, "at most"},
    {"9223372036854775808ms", USAGE, "too long"},
    {"9223372036854775807s", USAGE, "too long"},
    {"2562047788015h", USAGE, "at most"},
    {"2562047788016h", USAGE, "too long"},
    {"99999999999999999999999999h", USAGE, "too long"},
};

START_TEST(test_durations)
{
    const struct value_case *test_case = &ttls[_i];

    use_down_node();
    expect(test_case->status, test_case->text, ARGS("acquire", "k", "--ttl", test_case->value));
}
END_TEST

START_TEST(test_waits)
{
    use_down_node();
    expect(NO_QUORUM, "", ARGS("acquire", "k", "--wait", "0"));
    expect(NO_QUORUM, "", ARGS("acquire", "k", "--wait", "20ms"));
    expect(NO_QUORUM, "", ARGS("acquire", "k", "-w", "0.02"));
    expect(NO_QUORUM, "", ARGS("acquire", "k", "--timeout", ".02"));
    expect(USAGE, "a number and a unit", ARGS("acquire", "k", "-w", ""));
    expect(USAGE, "or use 'forever'", ARGS("acquire", "k", "--wait", "100000h"));
    expect(USAGE, "a number and a unit", ARGS("acquire", "k", "--wait", "Forever"));
}
END_TEST

struct number_case {
    const char *option, *value;
    int status;
};

static const struct number_case numbers[] = {
    {"--conflict-exit-code", "0", NO_QUORUM},
    {"--conflict-exit-code", "255", NO_QUORUM},
    {"--conflict-exit-code", "256", USAGE},
    {"--conflict-exit-code", "-1", USAGE},
    {"--conflict-exit-code", "1x", USAGE},
    {"--conflict-exit-code", "", USAGE},
    {"--conflict-exit-code", "4294967297", USAGE},
    {"--conflict-exit-code", "18446744073709551617", USAGE},
    {"--quorum", "1", NO_QUORUM},
    {"--quorum", "0", USAGE},
    {"--quorum", "32", USAGE},
    {"--drift-ppm", "20000", NO_QUORUM},
    {"--drift-ppm", "500001", USAGE},
    {"--drift-ppm", "1.5", USAGE},
};

START_TEST(test_numbers)
{
    const struct number_case *test_case = &numbers[_i];

    use_down_node();
    expect(test_case->status, test_case->status == USAGE ? "whole number" : "",
           ARGS("acquire", "k", test_case->option, test_case->value));
}
END_TEST

/* Each row has the last value of an option that `run` accepts, and the first that it
 * refuses. A row may need one more option. */
static const struct {
    const char *option, *accepted, *refused, *other;
} limits[] = {
    {"--ttl", "8760h", "8760h1ms", NULL},
    {"--ttl", "1m", "1m1ms", "--max-ttl=1m"},
    {"--max-ttl", "8760h", "8760h1ms", NULL},
    {"--max-ttl", "10s", "0", NULL},
    {"--grace", "0", "-1ms", NULL},
    {"--grace", "5s", "5001ms", NULL},
    {"--kill-after", "0", "-1ms", NULL},
    {"--kill-after", "8760h", "8760h1ms", NULL},
    {"--min-hold", "0", "-1ms", NULL},
    {"--min-hold", "8760h", "8760h1ms", NULL},
    {"--min-hold", "1m", "1m1ms", "--max-hold=1m"},
    {"--min-hold", "1m", "1m1ms", "--max-ttl=1m"},
    {"--max-hold", "2001ms", "2s", "--grace=2s"},
    {"--max-hold", "1ms", "0", NULL},
    {"--max-hold", "8760h", "8760h1ms", NULL},
    {"--node-timeout", "1ms", "0", NULL},
    {"--connect-timeout", "1ms", "0", NULL},
    {"--replica-timeout", "1ms", "0", NULL},
    {"--max-clock-skew", "1ms", "0", NULL},
    {"--max-clock-skew", "8760h", "8760h1ms", NULL},
    {"--replicas", "0", "-1", NULL},
    {"--drift-ppm", "0", "-1", NULL},
    {"--drift-ppm", "500000", "500001", "--grace=0"},
    {"--limit", "1", "0", NULL},
    {"--limit", "256", "257", NULL},
};

START_TEST(test_limits_of_options)
{
    const char *other = limits[_i].other != NULL ? limits[_i].other : "-x";

    use_down_node();
    expect(NO_QUORUM, "",
           ARGS("run", limits[_i].option, limits[_i].accepted, other, "-w0", "k", "true"));
    expect(USAGE, limits[_i].option,
           ARGS("run", limits[_i].option, limits[_i].refused, other, "-w0", "k", "true"));
}
END_TEST

START_TEST(test_limits_of_keys)
{
    static const char script[] = "exec \"$0\" acquire $(seq -f --key=%g $1)";
    char key[REDLOCK_MAX_KEY_LEN + 2] = "";

    use_down_node();
    memset(key, 'k', REDLOCK_MAX_KEY_LEN + 1);
    expect(USAGE, "1 to 4096 bytes", ARGS("acquire", key));
    expect(NO_QUORUM, "", ARGS("acquire", key + 1));
    driver_start_program(&driver, ARGS("sh", "-c", script, REDLOCK_CLI_PATH, "33"), 0);
    ck_assert_int_eq(driver_wait(&driver), USAGE);
    driver_start_program(&driver, ARGS("sh", "-c", script, REDLOCK_CLI_PATH, "32"), 0);
    ck_assert_int_eq(driver_wait(&driver), NO_QUORUM);
}
END_TEST

/* ---- node lists ---------------------------------------------------------- */

static void expect_with_file(const char *text, int status, const char *message)
{
    char path[64];

    driver_file(text, path);
    expect(status, message, ARGS("show", "k", "--nodes-file", path));
    unlink(path);
}

START_TEST(test_nodes_file)
{
    driver_set_nodes(NULL, 0);
    ck_assert_int_eq(setenv("REDLOCK_NODES", "nonsense", 1), 0); /* must be ignored */
    expect_with_file("# three\n\n  " DOWN_NODE "\t\n" DOWN_NODE
                     "1 # the second\r\nredis://127.0.0.1:12",
                     NO_QUORUM, "");
    ck_assert_int_eq(driver_count(driver.out.bytes, "127.0.0.1:1"), 3);
    expect_with_file("# none\n\n", USAGE, "lists no nodes");
    expect_with_file("", USAGE, "lists no nodes");
    expect_with_file(DOWN_NODE " " DOWN_NODE "1," DOWN_NODE "2", NO_QUORUM, "");
    ck_assert_int_eq(driver_count(driver.out.bytes, "127.0.0.1:1"), 3);
    expect_with_file("# three\n" DOWN_NODE "\n\nhttp://h\n", USAGE, "node 2: ");
    expect_with_file("# three\n" DOWN_NODE "\n\n" DOWN_NODE "\n", MISCONFIGURED, "nodes 1 (");
    expect_with_file("\xef\xbb\xbf" DOWN_NODE "\n", NO_QUORUM, "");
}
END_TEST

START_TEST(test_nodes_from_a_pipe)
{
    char path[64], script[1024];

    driver_set_nodes(NULL, 0);
    unlink(driver_file("", path));
    ck_assert_int_eq(mkfifo(path, 0600), 0);
    expect(USAGE, "lists no nodes", ARGS("show", "k", "--nodes-file", path)); /* no waiting */
    unlink(path);
    snprintf(script, sizeof script, "echo %s | \"%s\" show k --nodes-file /dev/stdin", DOWN_NODE,
             REDLOCK_CLI_PATH);
    driver_start_program(&driver, ARGS("sh", "-c", script), 0);
    ck_assert_int_eq(driver_wait(&driver), NO_QUORUM);
}
END_TEST

START_TEST(test_nodes_from_the_environment)
{
    driver_set_nodes(NULL, 0);
    setenv("REDLOCK_NODES", " " DOWN_NODE "1," DOWN_NODE "2 , " DOWN_NODE "3\n", 1);
    expect(NO_QUORUM, "", ARGS("show", "k"));
    ck_assert_int_eq(driver_count(driver.out.bytes, "127.0.0.1:1"), 3);
    expect(NO_QUORUM, "", ARGS("show", "k", "--node", DOWN_NODE)); /* overrides the variable */
    ck_assert_int_eq(driver_count(driver.out.bytes, "127.0.0.1:1"), 1);
}
END_TEST

START_TEST(test_separator_in_a_password)
{
    setenv("REDLOCK_NODES", "redis://user:a,b c@127.0.0.1:1", 1);
    expect(USAGE, "a comma as %2C and a space as %20", ARGS("show", "k"));
    setenv("REDLOCK_NODES", "redis://user:a%2Cb%20c@127.0.0.1:1", 1);
    expect(NO_QUORUM, "", ARGS("show", "k"));
    expect(USAGE, "a comma as %2C", ARGS("show", "k", "--node", "redis://user:a,b c@127.0.0.1:1"));
    expect(NO_QUORUM, "", ARGS("show", "k", "--node", "unix:///no%20such/socket"));
    expect(NO_QUORUM, "",
           ARGS("show", "--node", "127.0.0.1:1, redis://:a%2Cb@127.0.0.1:2 127.0.0.1:3"));
    driver_assert_output(&driver, "0 of 3 nodes can vote");
    driver_assert_output(&driver, "  127.0.0.1:2: down");
}
END_TEST

START_TEST(test_password_file_with_every_form_of_uri)
{
    static const char *const uris[] = {"127.0.0.1:1", DOWN_NODE, "redis://user@127.0.0.1:1",
                                       "redis+sentinel://127.0.0.1:1/m", "unix:///nonexistent"};
    char path[64];

    driver_file("secret\n", path);
    for (size_t i = 0; i < sizeof uris / sizeof uris[0]; i++)
        expect(NO_QUORUM, "", ARGS("acquire", "k", "--node", uris[i], "--password-file", path));
    unlink(path);
}
END_TEST

START_TEST(test_long_password)
{
    char text[8192];

    snprintf(text, sizeof text, "redis://:%08000d@127.0.0.1:1", 0);
    expect(NO_QUORUM, "", ARGS("show", "k", "--node", text));
    setenv("REDLOCK_PASSWORD", text, 1);
    expect(NO_QUORUM, "", ARGS("show", "k", "--node", DOWN_NODE));
}
END_TEST

START_TEST(test_password_without_a_colon)
{
    expect(USAGE, "or :password@host", ARGS("show", "k", "--node", "redis://pw@127.0.0.1:1"));
    expect(NO_QUORUM, "", ARGS("show", "k", "--node", "redis://:pw@127.0.0.1:1"));
}
END_TEST

START_TEST(test_duplicate_uri_is_misconfigured)
{
    expect(MISCONFIGURED, "only once", ARGS("show", "k", "--node", DOWN_NODE, "--node", DOWN_NODE));
}
END_TEST

START_TEST(test_more_nodes_than_allowed)
{
    char text[4096] = "";
    size_t used = 0;

    for (int i = 1; i <= 32; i++)
        used += (size_t)snprintf(text + used, sizeof text - used, "redis://127.0.0.1:%d\n", i);
    expect_with_file(text, USAGE, "from 1 to 31");
}
END_TEST

/* ---- help ------------------------------------------------------------------ */

START_TEST(test_help_of_every_command)
{
    static const char *const names[] = {"run",  "acquire", "extend", "release",
                                        "show", "list",    "doctor", "wait-ready"};

    driver_set_nodes(NULL, 0);
    ck_assert_int_eq(RUN(&driver, "--help"), 0);
    ck_assert_ptr_nonnull(strstr(driver.out.bytes, "redlock run KEY -- CMD"));
    ck_assert_str_eq(driver.err.bytes, "");
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        char usage[64];

        snprintf(usage, sizeof usage, "Usage: redlock %s ", names[i]);
        ck_assert_int_eq(RUN(&driver, names[i], "--help"), 0);
        ck_assert_ptr_nonnull(strstr(driver.out.bytes, usage));
        const char *common = strstr(driver.out.bytes, "--node URI");
        ck_assert_ptr_nonnull(common);
        ck_assert_ptr_nonnull(strstr(common, "--drift-ppm N")); /* rare options come last */
        const char *syntax = strstr(common, "URI is ");
        ck_assert_ptr_nonnull(syntax);
        ck_assert_ptr_null(strstr(syntax, "\n      --")); /* no option follows the syntax */
        ck_assert_int_eq(RUN(&driver, names[i], "-h"), 0);
        ck_assert_int_eq(RUN(&driver, "help", names[i]), 0);
        ck_assert_ptr_nonnull(strstr(driver.out.bytes, usage));
    }
}
END_TEST

START_TEST(test_version)
{
    driver_set_nodes(NULL, 0);
    ck_assert_int_eq(RUN(&driver, "--version"), 0);
    ck_assert_int_eq(strncmp(driver.out.bytes, "redlock ", 8), 0);
    ck_assert_int_eq(RUN(&driver, "-V"), 0);
}
END_TEST

START_TEST(test_options_of_the_child_command_are_not_parsed)
{
    use_down_node();
    expect(NO_QUORUM, "", ARGS("run", "-w0", "k", "ls", "--help"));
    expect(NO_QUORUM, "", ARGS("run", "-w0", "k", "--", "--help"));
}
END_TEST

#define COUNT(table) (int)(sizeof(table) / sizeof((table)[0]))

int main(void)
{
    Suite *suite = suite_create("cli arguments");
    TCase *syntax = test_add_case(suite, "syntax", NULL, NULL);
    TCase *values = test_add_case(suite, "values", NULL, NULL);

    tcase_add_loop_test(syntax, test_errors_name_their_cause, 0, COUNT(usage_cases));
    tcase_add_test(syntax, test_long_prefix_is_a_usage_error);
    tcase_add_test(syntax, test_missing_node_list_prints_an_example);
    tcase_add_test(syntax, test_options_may_precede_or_follow_the_key);
    tcase_add_test(syntax, test_quiet_prints_outages_and_usage_errors);
    tcase_add_test(syntax, test_help_of_every_command);
    tcase_add_test(syntax, test_version);
    tcase_add_test(syntax, test_options_of_the_child_command_are_not_parsed);
    tcase_add_loop_test(values, test_durations, 0, COUNT(ttls));
    tcase_add_test(values, test_waits);
    tcase_add_loop_test(values, test_numbers, 0, COUNT(numbers));
    tcase_add_loop_test(values, test_limits_of_options, 0, COUNT(limits));
    tcase_add_test(values, test_limits_of_keys);
    tcase_add_test(values, test_nodes_file);
    tcase_add_test(values, test_nodes_from_a_pipe);
    tcase_add_test(values, test_nodes_from_the_environment);
    tcase_add_test(values, test_separator_in_a_password);
    tcase_add_test(values, test_password_file_with_every_form_of_uri);
    tcase_add_test(values, test_long_password);
    tcase_add_test(values, test_password_without_a_colon);
    tcase_add_test(values, test_duplicate_uri_is_misconfigured);
    tcase_add_test(values, test_more_nodes_than_allowed);
    driver_use(REDLOCK_CLI_PATH);
    return test_run_suite(suite);
}
