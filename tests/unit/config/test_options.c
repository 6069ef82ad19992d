/*
 * Tests of option, URI and key validation, including the error messages.
 */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/diagnostics.h"
#include "config/options.h"
#include "support.h"

#define LENGTH(array) ((int)(sizeof(array) / sizeof(array)[0]))

static redlock_error error;

static const char *uris; /* the node list of the test */

/* Select the node list, and return the default options. */
static redlock_options with_nodes(const char *list)
{
    redlock_options options = {0};

    uris = list;
    return options;
}

static const char three[] = "redis://a,redis://b:7000/2,unix:///run/c.sock";

static struct redlock__settings *create_settings(const char *list)
{
    redlock_options options = with_nodes(list);
    struct redlock__settings *settings;

    ck_assert_int_eq(redlock__settings_parse(uris, &options, &settings, &error), 0);
    return settings;
}

/* Create and free settings from `options`, and return the result code. */
static int validate_options(const redlock_options *options)
{
    struct redlock__settings *settings = NULL;
    int rc;

    error.message[0] = '\0';
    rc = redlock__settings_parse(uris, options, &settings, &error);
    ck_assert((rc == 0) == (settings != NULL));
    redlock__settings_free(settings);
    return rc;
}

static void assert_rejected(const redlock_options *options, int rc, const char *part)
{
    ck_assert_int_eq(validate_options(options), rc);
    ck_assert_msg(strstr(error.message, part) != NULL, "'%s' is not in '%s'", part, error.message);
}

/* ---- endpoints ---------------------------------------------------------- */

static const struct good {
    const char *uri, *address, *host, *user, *password;
    unsigned port, database;
    bool unix_socket, numeric;
} good[] = {
    {"redis://h", "h:6379", "h", NULL, NULL, 6379, 0, false, false},
    {"Valkey://u:pw@h/2", "h:6379/2", "h", "u", "pw", 6379, 2, false, false},
    {"redis:7000", "redis:7000", "redis", NULL, NULL, 7000, 0, false, false},
    {"[::1]:7000", "[::1]:7000", "::1", NULL, NULL, 7000, 0, false, true},
    {"redis://h/", "h:6379", "h", NULL, NULL, 6379, 0, false, false},
    {"redis://h/0", "h:6379", "h", NULL, NULL, 6379, 0, false, false},
    {"REDIS://Host.Example:1/15", "host.example:1/15", "host.example", NULL, NULL, 1, 15, false,
     false},
    {"redis://10.0.0.1:65535", "10.0.0.1:65535", "10.0.0.1", NULL, NULL, 65535, 0, false, true},
    {"redis://10.0.0.256", "10.0.0.256:6379", "10.0.0.256", NULL, NULL, 6379, 0, false, false},
    {"redis://010.0.0.1", "010.0.0.1:6379", "010.0.0.1", NULL, NULL, 6379, 0, false, false},
    {"redis://[::1]", "[::1]:6379", "::1", NULL, NULL, 6379, 0, false, true},
    {"redis://[FE80::A:1]:7000/3", "[fe80::a:1]:7000/3", "fe80::a:1", NULL, NULL, 7000, 3, false,
     true},
    {"redis://:pw@h", "h:6379", "h", NULL, "pw", 6379, 0, false, false},
    {"redis://u:pw@h:7", "h:7", "h", "u", "pw", 7, 0, false, false},
    {"redis://u:@h", "h:6379", "h", "u", "", 6379, 0, false, false},
    {"redis://:@h", "h:6379", "h", NULL, NULL, 6379, 0, false, false},
    {"redis://u@h", "h:6379", "h", "u", NULL, 6379, 0, false, false},
    {"redis://u:p@w:x@h", "h:6379", "h", "u", "p@w:x", 6379, 0, false, false},
    {"redis://a%40b:c%2fd%25%3a@h", "h:6379", "h", "a@b", "c/d%:", 6379, 0, false, false},
    {"unix:///run/redis.sock", "/run/redis.sock", "/run/redis.sock", NULL, NULL, 0, 0, true, true},
    {"unix:///a%20b?db=4", "/a b?db=4", "/a b", NULL, NULL, 0, 4, true, true},
    {"unix://u:pw@/s", "/s", "/s", "u", "pw", 0, 0, true, true},
    {"unix://:p%2Fw@/s?db=0", "/s", "/s", NULL, "p/w", 0, 0, true, true},
};

START_TEST(test_valid_uri_is_parsed)
{
    const struct good *g = &good[_i];
    struct redlock__endpoint endpoint;
    const char *reason = NULL;

    ck_assert_int_eq(redlock__endpoint_parse(g->uri, &endpoint, &reason), 0);
    ck_assert_str_eq(endpoint.address, g->address);
    ck_assert_str_eq(endpoint.host, g->host);
    ck_assert_pstr_eq(endpoint.user, g->user);
    ck_assert_pstr_eq(endpoint.password, g->password);
    ck_assert_uint_eq(endpoint.port, g->port);
    ck_assert_uint_eq(endpoint.database, g->database);
    ck_assert(endpoint.unix_socket == g->unix_socket);
    ck_assert(endpoint.numeric == g->numeric);
    redlock__endpoint_clear(&endpoint);
}
END_TEST

static const struct bad {
    const char *uri, *part;
} bad[] = {
    {"", "must start with"},
    {"localhost", "must start with"},
    {"u:pw@h:1", "must start with"},
    {"user:password", "port"},
    {"http://h", "must start with"},
    {"redis:/h", "must start with"},
    {"redis//h:1", "must start with"},
    {"redis://", "no host"},
    {"redis://:6379", "no host"},
    {"redis://user@", "no host"},
    {"redis:///0", "no host"},
    {"redis://h:", "port"},
    {"redis://h:0", "port"},
    {"redis://h:65536", "port"},
    {"redis://h:-1", "port"},
    {"redis://h:+1", "port"},
    {"redis://h:0x1", "port"},
    {"redis://h:1 ", "whitespace"},
    {"redis://h:99999999999999999999", "port"},
    {"redis://h/x", "database"},
    {"redis://h/-1", "database"},
    {"redis://h/1/2", "database"},
    {"redis://h/2147483648", "database"},
    {"redis://h/1?db=2", "query"},
    {"redis://h?db=2", "query"},
    {"redis://h#f", "fragment"},
    {"redis://h h", "whitespace"},
    {"redis://h\nh", "whitespace"},
    {"redis://h=1", "character"},
    {"redis://h\x80", "character"},
    {"redis://[::1", "IPv6"},
    {"redis://[]", "IPv6"},
    {"redis://[1.2.3.4]", "IPv6"},
    {"redis://[fe80::1%25eth0]", "IPv6"},
    {"redis://[::1]x", "port"},
    {"redis://::1", "brackets"},
    {"redis://u%:p@h", "user"},
    {"redis://u%4:p@h", "user"},
    {"redis://u%zz:p@h", "user"},
    {"redis://:p%00@h", "password"},
    {"unix://", "path"},
    {"unix:///", "path"},
    {"unix://relative", "path"},
    {"unix://?db=1", "path"},
    {"unix:///s?db=", "?db="},
    {"unix:///s?db=x", "?db="},
    {"unix:///s?dbx=1", "?db="},
    {"unix:///s%0", "path"},
    {"unix:///s%00", "path"},
};

START_TEST(test_invalid_uri_is_rejected)
{
    const char *reason = NULL;
    struct redlock__endpoint endpoint;

    ck_assert_int_eq(redlock__endpoint_parse(bad[_i].uri, &endpoint, &reason),
                     REDLOCK_ERR_ARGUMENT);
    ck_assert_msg(strstr(reason, bad[_i].part) != NULL, "%s: %s", bad[_i].uri, reason);
}
END_TEST

static const struct {
    const char *uri, *advice, *corrected;
} mistakes[] = {
    {"redis://:pa/ss@h", "%2F", "redis://:pa%2Fss@h"},
    {"redis://u:12/34@h", "%2F", "redis://u:12%2F34@h"},
    {"redis://u:p@a/ss@h/1", "%2F", "redis://u:p@a%2Fss@h/1"},
    {"unix://u:pa/ss@/s", "%2F", "unix://u:pa%2Fss@/s"},
    {"unix://run/redis.sock", "unix:///", "unix:///run/redis@1.sock"},
    {"redis:///run/redis.sock", "unix:///", "unix:///run/redis.sock"},
    {"redis://:100%@h", "%25", "redis://:100%25@h"},
    {"redis://fe80::1", "brackets", "redis://[fe80::1]"},
    {"redis://h:1?password=p&db=2", "query", "redis://:p@h:1/2"},
    {"redis://h?password=a@b", "%3D", "redis://:password%3Da@b"},
    {"redis+sentinel://h&sentinel_password=a@b/m", "\"?\"",
     "redis+sentinel://h/m?sentinel_password=a@b"},
    {"unix:///s&db=1", "%3D", "unix:///s&db%3D1"},
    {"unix:///:p@/s", "%40", "unix:///:p%40/s"},
    {"redis://h:1/0#insecure", "fragment", "redis://h:1/0"},
    {"redis://h:1\r", "whitespace", "redis://h:1"},
    {" redis://h:1", "whitespace", "redis://h:1"},
    {"\"redis://h\"", "quot", "redis://h"},
    {"redis://redis://h", "one node", "redis://h"},
    {"redis://a?addr=b?addr=c", "\"&\"", "redis://a?addr=b&addr=c"},
    {"redis://a?addr=redis://b", "only host:port", "redis://a?addr=b"},
    {"redis://a?addr=", "only host:port", "redis://a?addr=b:1"},
    {"redis://a?addr=b&db=1", "/database", "redis://a/1?addr=b"},
    {"redis://a?addr=b&proxy=1", "combined with proxy", "redis://a?addr=b"},
    {"redis://a?proxy=1&addr=b", "combined with proxy", "redis://a?proxy=1"},
    {"redis://a?addr=b?proxy=1", "combined with proxy", "redis://a?proxy=1"},
    {"unix:///s?addr=b", "redis://", "redis://a?addr=b"},
    {"redis://a?addr=A:6379", "twice", "redis://a?addr=a:1"},
    {"redis+sentinel://a/m?addr=b&addr=b:26379", "twice", "redis+sentinel://a/m?addr=b"},
    {"redis+sentinel://a/m?addr=b/1", "only host:port", "redis+sentinel://a/m/1?addr=b"},
    {"redis://a;b", "one node", "redis://a"},
    {"redis://a:1,b:2", "one node", "redis://a:1"},
};

START_TEST(test_uri_error_gives_advice_that_works)
{
    const char *reason = NULL;
    struct redlock__endpoint endpoint;

    ck_assert_int_eq(redlock__endpoint_parse(mistakes[_i].uri, &endpoint, &reason),
                     REDLOCK_ERR_ARGUMENT);
    ck_assert_msg(strstr(reason, mistakes[_i].advice) != NULL, "%s: %s", mistakes[_i].uri, reason);
    ck_assert_int_eq(redlock__endpoint_parse(mistakes[_i].corrected, &endpoint, &reason), 0);
    redlock__endpoint_clear(&endpoint);
}
END_TEST

START_TEST(test_uri_lists_further_members_of_a_cluster)
{
    char uri[512] = "redis://u:p?addr=x@a:1?addr=B&addr=[::1]:3";
    struct redlock__settings *settings = create_settings(uri);
    const struct redlock__endpoint *endpoint = &settings->endpoints[0];
    redlock_options options = with_nodes(uri);

    ck_assert_str_eq(endpoint->address, "a:1");
    ck_assert_str_eq(endpoint->password, "p?addr=x");
    ck_assert_uint_eq(endpoint->seed_count, 2);
    ck_assert_str_eq(endpoint->seeds[0].name, "b");
    ck_assert_uint_eq(endpoint->seeds[0].port, 6379);
    ck_assert_str_eq(endpoint->seeds[1].name, "::1");
    ck_assert_uint_eq(endpoint->seeds[1].port, 3);
    redlock__settings_free(settings);

    for (int i = 2; i < REDLOCK__MAX_FURTHER_SEEDS; i++)
        (void)snprintf(uri + strlen(uri), sizeof uri - strlen(uri), "&addr=c:%d", i);
    ck_assert_int_eq(validate_options(&options), 0);
    strcat(uri, "&addr=d");
    assert_rejected(&options, REDLOCK_ERR_ARGUMENT, "at most 16 members");
}
END_TEST

static uint32_t ticket_fingerprint(const char *list)
{
    struct redlock__settings *settings = create_settings(list);
    uint32_t fingerprint = settings->ticket_list.fingerprint;

    redlock__settings_free(settings);
    return fingerprint;
}

START_TEST(test_tickets_ignore_the_order_of_sentinels_and_members)
{
    uint32_t fingerprint =
        ticket_fingerprint("redis+sentinel://a/m/1?addr=z redis://y?addr=[::1] c:1");

    ck_assert_uint_eq(ticket_fingerprint("c:1 redis://[::1]?addr=y redis+sentinel://z/m/1?addr=a"),
                      fingerprint);
    ck_assert_uint_ne(ticket_fingerprint("c:1 redis://[::1]?addr=y redis+sentinel://z/n/1?addr=a"),
                      fingerprint);
    ck_assert_uint_ne(ticket_fingerprint("c:1 redis://[::1]?addr=y redis+sentinel://z/m/2?addr=a"),
                      fingerprint);
    ck_assert_uint_ne(ticket_fingerprint("c:1 redis://x?addr=y redis+sentinel://z/m/1?addr=a"),
                      fingerprint);
}
END_TEST

START_TEST(test_unknown_parameter_is_named_unless_a_password_precedes_it)
{
    static const char *const named[] = {"redis://h?other=1", "unix:///s?db=1&other=1",
                                        "redis://h?addr=a&other=1",
                                        "redis+sentinel://h/m?addr=a&other=1&sentinel_password=p"};
    static const char *const unnamed[] = {"redis://:p@h?other=1", "redis://h?password=p&other=1",
                                          "redis+sentinel://u:1/p?other=1@h/m",
                                          "redis+sentinel://h/m?sentinel_password=p&other=1",
                                          "redis+sentinel://h/m?sentinel_passwordother="};
    redlock_options camel_case = with_nodes("redis://h?clientName=1");

    assert_rejected(&camel_case, REDLOCK_ERR_ARGUMENT, "\"clientName\" is unknown");
    for (size_t i = 0; i < sizeof named / sizeof named[0]; i++) {
        redlock_options options = with_nodes(named[i]);

        assert_rejected(&options, REDLOCK_ERR_ARGUMENT, "\"other\" is unknown");
    }
    for (size_t i = 0; i < sizeof unnamed / sizeof unnamed[0]; i++) {
        redlock_options options = with_nodes(unnamed[i]);

        assert_rejected(&options, REDLOCK_ERR_ARGUMENT, "node 1");
        ck_assert_msg(strstr(error.message, "other") == NULL, "%s", error.message);
    }
}
END_TEST

START_TEST(test_overlong_uri_is_rejected)
{
    char uri[REDLOCK_MAX_PASSWORD_LEN + 32] = "redis://";
    const char *reason = NULL;
    struct redlock__endpoint endpoint;

    memset(uri + 8, 'a', REDLOCK__MAX_HOST_LEN);
    strcpy(uri + 8 + REDLOCK__MAX_HOST_LEN, ":65535/2147483647");
    ck_assert_int_eq(redlock__endpoint_parse(uri, &endpoint, &reason), 0);
    ck_assert_str_eq(endpoint.address, uri + 8); /* not truncated */
    memset(uri + 8, 'a', REDLOCK__MAX_HOST_LEN + 1);
    ck_assert_int_eq(redlock__endpoint_parse(uri, &endpoint, &reason), REDLOCK_ERR_ARGUMENT);

    strcpy(uri, "unix:///");
    memset(uri + 8, 'a', REDLOCK__MAX_PATH_LEN - 1);
    uri[8 + REDLOCK__MAX_PATH_LEN - 1] = '\0';
    ck_assert_int_eq(redlock__endpoint_parse(uri, &endpoint, &reason), 0);
    strcat(uri, "a");
    ck_assert_int_eq(redlock__endpoint_parse(uri, &endpoint, &reason), REDLOCK_ERR_ARGUMENT);

    strcpy(uri, "redis://:");
    memset(uri + 9, 'p', REDLOCK_MAX_PASSWORD_LEN + 1);
    strcpy(uri + 9 + REDLOCK_MAX_PASSWORD_LEN + 1, "@h");
    ck_assert_int_eq(redlock__endpoint_parse(uri, &endpoint, &reason), REDLOCK_ERR_ARGUMENT);
}
END_TEST

START_TEST(test_rediss_uri_requires_a_tls_build)
{
    redlock_options options = with_nodes("rediss://:secret@h");

    if (REDLOCK__HAS_TLS) {
        ck_assert_int_eq(validate_options(&options), 0);
        return;
    }
    assert_rejected(&options, REDLOCK_ERR_UNSUPPORTED, "libredlock was built without TLS support");
    assert_rejected(&options, REDLOCK_ERR_UNSUPPORTED, "node 1");
}
END_TEST

/* Any part of a malformed URI may be a password. */
START_TEST(test_errors_never_quote_a_password)
{
    static const char *const leaky[] = {
        "redis://user:SECRET",   "redis://:SECRET/@h",      "redis://:pa/SECRET@h",
        "redis://u:SECRET@h:x",  "redis://u:SECRET@",       "redis://u:SECRET@h/x",
        "unix://u:SECRET@s",     "unix://u:SECRET@/s?db=x", "SECRET@h",
        "rediss://u:SECRET@h:x", "redis://u:SECRET%@h",     "redis://u:SECRET@[x]",
        "redis://SECRET@h",
    };
    char list[64] = "";
    redlock_options options = with_nodes(list);

    (void)snprintf(list, sizeof list, "%s,redis://b", leaky[_i]);
    ck_assert_int_ne(validate_options(&options), 0);
    ck_assert_ptr_null(strstr(error.message, "SECRET"));
    ck_assert_ptr_nonnull(strstr(error.message, "node 1"));
    ck_assert_int_eq(redlock__settings_parse(uris, &options, NULL, NULL),
                     validate_options(&options));
}
END_TEST

START_TEST(test_error_names_duplicate_nodes)
{
    static const char *const lists[] = {
        "redis://h,redis://other,redis://H:6379",
        "redis://h:7/1,redis://other,redis://u:SECRET@h:7/2",
        "redis://[::1]:1,redis://other,redis://[::1]:1",
        "unix:///s,redis://other,unix://:SECRET@/s?db=1",
        "redis://a?addr=b,redis://other,redis://b",
        "redis://a?addr=b,redis://other,redis://c?addr=b",
        "redis+sentinel://a/m?addr=b,redis+sentinel://a/other,redis+sentinel://c/m?addr=b",
    };
    redlock_options options = with_nodes(lists[_i]);

    assert_rejected(&options, REDLOCK_ERR_MISCONFIGURED, "nodes 1 (");
    ck_assert_ptr_nonnull(strstr(error.message, "and 3 ("));
    ck_assert_ptr_null(strstr(error.message, "SECRET"));
}
END_TEST

START_TEST(test_password_option_is_for_nodes_without_one)
{
    redlock_options options = with_nodes("redis://a,redis://:own@b,redis://user@c");
    struct redlock__settings *settings;

    assert_rejected(&options, REDLOCK_ERR_ARGUMENT, "node 3: a user needs a password");
    options.password = "common";
    ck_assert_int_eq(redlock__settings_parse(uris, &options, &settings, NULL), 0);
    ck_assert_str_eq(settings->endpoints[0].password, "common");
    ck_assert_str_eq(settings->endpoints[1].password, "own");
    ck_assert_str_eq(settings->endpoints[2].password, "common");
    redlock__settings_free(settings);
}
END_TEST

START_TEST(test_sentinel_password_has_one_source)
{
    redlock_options options = with_nodes("redis+sentinel://a/m?sentinel_user=u,redis://b");
    struct redlock__settings *settings;

    assert_rejected(&options, REDLOCK_ERR_ARGUMENT, "node 1: sentinel_user needs");
    options.sentinel_password = "common";
    ck_assert_int_eq(redlock__settings_parse(uris, &options, &settings, NULL), 0);
    ck_assert_str_eq(settings->endpoints[0].sentinels->password, "common");
    ck_assert_ptr_null(settings->endpoints[0].password);
    ck_assert_ptr_null(settings->endpoints[1].password);
    redlock__settings_free(settings);
    uris = "redis+sentinel://a/m?sentinel_password=own";
    assert_rejected(&options, REDLOCK_ERR_ARGUMENT, "both in the URI and as an option");
}
END_TEST

/* Random sequences of URI fragments must not crash, leak or overflow the address. */
START_TEST(test_random_uris_are_handled_safely)
{
    static const char *const pieces[] = {
        "redis://", "unix://", "rediss://", "/",    ":",    "@",  "[",    "]",   "::1",       "h",
        "%",        "%41",     "%00",       "?db=", "6379", "99", "\x01", "a:b", "127.0.0.1", "..",
        "-",        "#",       " ",         "\xff", "1",    "%2", "[::]", "0"};
    char uri[256];
    uint32_t random = (uint32_t)_i * 2654435761u + 1;

    for (int round = 0; round < 2000; round++) {
        struct redlock__endpoint endpoint;
        const char *reason = "";
        int n = round % 12;
        strcpy(uri, round % 3 == 0 ? "" : pieces[round % 2]);
        while (n-- > 0) {
            random = random * 1664525u + 1013904223u;
            strcat(uri, pieces[(random >> 16) % (sizeof pieces / sizeof pieces[0])]);
        }
        if (redlock__endpoint_parse(uri, &endpoint, &reason) == 0) {
            ck_assert_uint_lt(strlen(endpoint.address), sizeof endpoint.address);
            ck_assert_uint_gt(strlen(endpoint.host), 0);
            redlock__endpoint_clear(&endpoint);
        } else {
            ck_assert_uint_gt(strlen(reason), 0);
        }
    }
}
END_TEST

/* ---- client options ----------------------------------------------------- */

START_TEST(test_null_and_zero_options_select_the_defaults)
{
    const redlock_options zero = {0};
    struct redlock__settings *settings;

    ck_assert_int_eq(redlock__settings_parse(three, _i == 0 ? NULL : &zero, &settings, NULL), 0);
    ck_assert_uint_eq(settings->node_count, 3);
    ck_assert_uint_eq(settings->quorum, 0); /* selects a majority */
    ck_assert_int_eq(settings->max_ttl_ms, 0);
    ck_assert_uint_eq(settings->drift_ppm, 10000);
    ck_assert(!settings->allow_eviction && !settings->read_only && !settings->external_loop);
    ck_assert(!settings->has_label && !settings->tls.enabled && settings->log == NULL);
    ck_assert_int_eq(settings->log_level, REDLOCK_LOG_INFO);
    ck_assert_int_eq(settings->node_timeout_ms, 0);
    ck_assert_int_eq(settings->connect_timeout_ms, 1000);
    ck_assert_int_eq(settings->response_timeout_ms, 2000);
    ck_assert_uint_eq(settings->replicas, 0);
    ck_assert_int_eq(settings->replica_timeout_ms, 100);
    ck_assert_int_eq(settings->max_clock_skew_ms, 300000);
    ck_assert_str_eq(settings->prefix, "");
    ck_assert_str_eq(settings->client_name, "libredlock");
    ck_assert_str_eq(settings->endpoints[1].address, "b:7000/2");
    redlock__settings_free(settings);
}
END_TEST

START_TEST(test_options_replace_the_defaults)
{
    const redlock_options options = {.quorum = 3,
                                     .drift_ppm = 1,
                                     .allow_eviction = 1,
                                     .log_level = REDLOCK_LOG_WARNING,
                                     .connect_timeout_ms = 2,
                                     .replica_timeout_ms = 4,
                                     .max_clock_skew_ms = 5};
    struct redlock__settings *settings;

    ck_assert_int_eq(redlock__settings_parse(three, &options, &settings, NULL), 0);
    ck_assert_uint_eq(settings->quorum, 3);
    ck_assert_uint_eq(settings->drift_ppm, 1);
    ck_assert(settings->allow_eviction);
    ck_assert_int_eq(settings->log_level, REDLOCK_LOG_WARNING);
    ck_assert_int_eq(settings->connect_timeout_ms, 2);
    ck_assert_int_eq(settings->replica_timeout_ms, 4);
    ck_assert_int_eq(settings->max_clock_skew_ms, 5);
    redlock__settings_free(settings);
}
END_TEST

START_TEST(test_minus_one_turns_off_the_drift_allowance_and_the_clock_check)
{
    redlock_options options = with_nodes(three);
    struct redlock__settings *settings;

    options.drift_ppm = -1;
    options.max_clock_skew_ms = -1;
    ck_assert_int_eq(redlock__settings_parse(uris, &options, &settings, NULL), 0);
    ck_assert_uint_eq(settings->drift_ppm, 0);
    ck_assert_int_eq(settings->max_clock_skew_ms, -1);
    redlock__settings_free(settings);
    options.drift_ppm = -2;
    assert_rejected(&options, REDLOCK_ERR_ARGUMENT, "drift_ppm is -2; it must be from -1");
}
END_TEST

START_TEST(test_response_timeout_is_at_least_the_node_timeout)
{
    static const struct {
        int64_t node_ms, response_ms, expected_ms;
    } cases[] = {{5000, 2000, 5000}, {500, 2000, 2000}, {0, 100, 100}};
    redlock_options options = with_nodes(three);
    struct redlock__settings *settings;

    options.node_timeout_ms = cases[_i].node_ms;
    options.response_timeout_ms = cases[_i].response_ms;
    ck_assert_int_eq(redlock__settings_parse(uris, &options, &settings, NULL), 0);
    ck_assert_int_eq(settings->response_timeout_ms, cases[_i].expected_ms);
    redlock__settings_free(settings);
}
END_TEST

/* Select a list of `count` nodes, and return the default options. */
static redlock_options with_node_count(uint32_t count)
{
    static char list[(REDLOCK_MAX_NODES + 1) * sizeof "redis://h00"];

    list[0] = '\0';
    for (uint32_t i = 0; i < count; i++)
        (void)sprintf(list + strlen(list), "redis://h%u,", i);
    return with_nodes(list);
}

START_TEST(test_node_count)
{
    redlock_options options = with_node_count(REDLOCK_MAX_NODES);

    ck_assert_int_eq(validate_options(&options), 0);
    options = with_node_count(REDLOCK_MAX_NODES + 1);
    assert_rejected(&options, REDLOCK_ERR_LIMIT, "from 1 to 31");
    options = with_node_count(0);
    assert_rejected(&options, REDLOCK_ERR_ARGUMENT, "no nodes were given");
    options = with_nodes(NULL);
    assert_rejected(&options, REDLOCK_ERR_ARGUMENT, "no nodes were given");
}
END_TEST

START_TEST(test_quorum_is_at_least_a_majority)
{
    for (uint32_t n = 1; n <= 9; n++)
        for (uint32_t q = 0; q <= 10; q++) {
            redlock_options options = with_node_count(n);
            options.quorum = q;
            if (q == 0 || (q >= n / 2 + 1 && q <= n))
                ck_assert_int_eq(validate_options(&options), 0);
            else
                assert_rejected(&options, REDLOCK_ERR_ARGUMENT, "quorum");
        }
}
END_TEST

START_TEST(test_number_out_of_range)
{
    static const struct {
        const char *name;
        size_t offset;
        int64_t good, low, high;
    } numbers[] = {
        {"max_ttl_ms", offsetof(redlock_options, max_ttl_ms), REDLOCK_MAX_TTL_MS, -1,
         REDLOCK_MAX_TTL_MS + 1},
        {"max_ttl_ms", offsetof(redlock_options, max_ttl_ms), 0, INT64_MIN, INT64_MAX},
        {"node_timeout_ms", offsetof(redlock_options, node_timeout_ms), 0, -1, INT64_MAX},
        {"connect_timeout_ms", offsetof(redlock_options, connect_timeout_ms), 1, -1, INT64_MAX},
        {"max_clock_skew_ms", offsetof(redlock_options, max_clock_skew_ms), REDLOCK_MAX_TTL_MS, -2,
         REDLOCK_MAX_TTL_MS + 1},
        {"response_timeout_ms", offsetof(redlock_options, response_timeout_ms), 1, INT64_MIN,
         600001},
    };
    redlock_options options = with_nodes(three);
    int64_t *number = (int64_t *)(void *)((char *)&options + numbers[_i].offset);

    *number = numbers[_i].good;
    ck_assert_int_eq(validate_options(&options), 0);
    *number = numbers[_i].low;
    assert_rejected(&options, REDLOCK_ERR_ARGUMENT, numbers[_i].name);
    *number = numbers[_i].high;
    assert_rejected(&options, REDLOCK_ERR_ARGUMENT, numbers[_i].name);
    ck_assert_ptr_nonnull(strstr(error.message, "must be from"));
}
END_TEST

START_TEST(test_strings_out_of_range)
{
    char long_text[8192];
    redlock_options options = with_nodes(three);

    memset(long_text, 'x', sizeof long_text);
    long_text[REDLOCK_MAX_PREFIX_LEN] = '\0';
    options.prefix = long_text;
    ck_assert_int_eq(validate_options(&options), 0);
    long_text[REDLOCK_MAX_PREFIX_LEN] = 'x';
    long_text[REDLOCK_MAX_PREFIX_LEN + 1] = '\0';
    assert_rejected(&options, REDLOCK_ERR_LIMIT, "prefix");
    options.client_name = long_text;
    options.prefix = "libredlock:";
    assert_rejected(&options, REDLOCK_ERR_ARGUMENT, "prefix must not start with libredlock:");
    options.prefix = NULL;
    assert_rejected(&options, REDLOCK_ERR_LIMIT, "client_name");
    options.client_name = "two words";
    assert_rejected(&options, REDLOCK_ERR_ARGUMENT, "client_name");
    options.client_name = NULL;
    options.drift_ppm = REDLOCK_MAX_DRIFT_PPM + 1;
    assert_rejected(&options, REDLOCK_ERR_ARGUMENT, "drift_ppm");
}
END_TEST

START_TEST(test_reserved_client_options_must_be_zero)
{
    for (int i = 0; i < LENGTH(((redlock_options *)NULL)->reserved); i++) {
        redlock_options options = with_nodes(three);

        options.reserved[i] = i == 0 ? 1 : UINT64_C(1) << 63;
        assert_rejected(
            &options, REDLOCK_ERR_UNSUPPORTED,
            "redlock_options has nonzero reserved bytes. Initialize the struct with {0}");
    }
}
END_TEST

/* ---- lock options ------------------------------------------------------- */

static int check_lock(const redlock_lock_options *options, redlock_lock_options *checked)
{
    struct redlock__settings *settings = create_settings(three);
    int rc = redlock__lock_options_check(settings, options, checked, &error);

    redlock__settings_free(settings);
    return rc;
}

START_TEST(test_lock_option_out_of_range)
{
    static const struct {
        size_t offset;
        int64_t value;
        int rc;
    } fields[] = {
        {offsetof(redlock_lock_options, min_validity_ms), -1, REDLOCK_ERR_ARGUMENT},
        {offsetof(redlock_lock_options, wait_ms), -2, REDLOCK_ERR_ARGUMENT},
        {offsetof(redlock_lock_options, wait_ms), REDLOCK_WAIT_FOREVER, 0},
        {offsetof(redlock_lock_options, wait_ms), REDLOCK_MAX_WAIT_MS, 0},
        {offsetof(redlock_lock_options, wait_ms), REDLOCK_MAX_WAIT_MS + 1, REDLOCK_ERR_ARGUMENT},
        {offsetof(redlock_lock_options, poll_ms), -1, REDLOCK_ERR_ARGUMENT},
        {offsetof(redlock_lock_options, poll_ms), 1, 0},
        {offsetof(redlock_lock_options, poll_ms), REDLOCK_MAX_WAIT_MS, 0},
        {offsetof(redlock_lock_options, poll_ms), REDLOCK_MAX_WAIT_MS + 1, REDLOCK_ERR_ARGUMENT},
        {offsetof(redlock_lock_options, max_hold_ms), -1, REDLOCK_ERR_ARGUMENT},
        {offsetof(redlock_lock_options, max_hold_ms), INT64_MAX, REDLOCK_ERR_ARGUMENT},
    };
    redlock_lock_options options = {0}, checked;

    *(int64_t *)(void *)((char *)&options + fields[_i].offset) = fields[_i].value;
    ck_assert_int_eq(check_lock(&options, &checked), fields[_i].rc);
}
END_TEST

START_TEST(test_configured_max_ttl_limits_the_ttl)
{
    redlock_options options = with_nodes(three);
    struct redlock__settings *settings;

    options.max_ttl_ms = 60000;
    ck_assert_int_eq(redlock__settings_parse(uris, &options, &settings, NULL), 0);
    ck_assert_int_eq(settings->max_ttl_ms, 60000);
    ck_assert_int_eq(redlock__ttl_check(settings, 60000, 0, &error), 0);
    ck_assert_int_eq(redlock__ttl_check(settings, 60001, 0, &error), REDLOCK_ERR_ARGUMENT);
    ck_assert_ptr_nonnull(strstr(error.message, "exceeds the maximum TTL of 60000 ms"));
    redlock__settings_free(settings);
}
END_TEST

START_TEST(test_configured_max_ttl_limits_the_minimum_hold)
{
    static const struct {
        int64_t max_ttl_ms, min_hold_ms;
        int rc;
    } cases[] = {{0, 60001, 0}, {60000, 60000, 0}, {60000, 60001, REDLOCK_ERR_ARGUMENT}};
    const redlock_options options = {.max_ttl_ms = cases[_i].max_ttl_ms};
    redlock_lock_options lock = {.min_hold_ms = cases[_i].min_hold_ms}, checked;
    struct redlock__settings *settings;

    ck_assert_int_eq(redlock__settings_parse(three, &options, &settings, NULL), 0);
    ck_assert_int_eq(redlock__lock_options_check(settings, &lock, &checked, &error), cases[_i].rc);
    ck_assert(cases[_i].rc == 0 || strstr(error.message, "exceeds the maximum TTL") != NULL);
    redlock__settings_free(settings);
}
END_TEST

START_TEST(test_fencing_is_allowed_in_standard_mode_and_with_replicas)
{
    const redlock_options options = {.replicas = 1};
    redlock_lock_options lock = {.fence = 1}, checked;
    struct redlock__settings *settings;

    ck_assert_int_eq(redlock__settings_parse("redis://a", &options, &settings, NULL), 0);
    ck_assert_int_eq(redlock__lock_options_check(settings, &lock, &checked, NULL), 0);
    redlock__settings_free(settings);
}
END_TEST

START_TEST(test_ttl_range)
{
    static const struct {
        int64_t ttl_ms, min_validity_ms;
        int rc;
    } cases[] = {
        {0, 0, REDLOCK_ERR_ARGUMENT},
        {-1, 0, REDLOCK_ERR_ARGUMENT},
        {INT64_MIN, 0, REDLOCK_ERR_ARGUMENT},
        {INT64_MAX, 0, REDLOCK_ERR_ARGUMENT},
        {REDLOCK_MAX_TTL_MS + 1, 0, REDLOCK_ERR_ARGUMENT},
        {REDLOCK_MAX_TTL_MS, 0, 0},
        {3, 0, REDLOCK_ERR_ARGUMENT}, /* drift: 1 + 2 */
        {4, 0, 0},
        {10000, 9898, REDLOCK_ERR_ARGUMENT},
        {10000, 9897, 0},
    };
    struct redlock__settings *settings = create_settings(three);

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
        ck_assert_int_eq(
            redlock__ttl_check(settings, cases[i].ttl_ms, cases[i].min_validity_ms, &error),
            cases[i].rc);
    redlock__settings_free(settings);
}
END_TEST

START_TEST(test_null_and_zero_lock_options_select_the_defaults)
{
    const redlock_lock_options zero = {0};
    redlock_lock_options checked;

    memset(&checked, 1, sizeof checked);
    ck_assert_int_eq(check_lock(_i == 0 ? NULL : &zero, &checked), 0);
    ck_assert_int_eq(checked.poll_ms, 150);
    ck_assert(checked.wait_ms == 0 && checked.min_validity_ms == 0);
    ck_assert(checked.min_hold_ms == 0 && checked.max_hold_ms == 0);
    ck_assert(!checked.renew && !checked.fence && checked.permits == 0);
    ck_assert(checked.cancel == NULL && checked.on_event == NULL && checked.node_results == NULL);
}
END_TEST

START_TEST(test_poll_interval_can_exceed_its_default)
{
    redlock_lock_options options = {.poll_ms = 200}, checked;

    ck_assert_int_eq(check_lock(&options, &checked), 0);
    ck_assert_int_eq(checked.poll_ms, 200);
}
END_TEST

START_TEST(test_number_of_permits_is_limited)
{
    redlock_lock_options options = {.permits = REDLOCK_MAX_PERMITS}, checked;

    ck_assert_int_eq(check_lock(&options, &checked), 0);
    ck_assert_uint_eq(checked.permits, REDLOCK_MAX_PERMITS);
    options.permits = _i == 0 ? REDLOCK_MAX_PERMITS + 1 : UINT32_MAX;
    ck_assert_int_eq(check_lock(&options, &checked), REDLOCK_ERR_ARGUMENT);
    ck_assert_ptr_nonnull(strstr(error.message, "permits is"));
}
END_TEST

START_TEST(test_reserved_lock_options_must_be_zero)
{
    redlock_lock_options checked;

    for (int i = 0; i < LENGTH(checked.reserved); i++) {
        redlock_lock_options options = {0};

        options.reserved[i] = i == 0 ? 1 : UINT64_C(1) << 63;
        ck_assert_int_eq(check_lock(&options, &checked), REDLOCK_ERR_UNSUPPORTED);
        ck_assert_ptr_nonnull(strstr(error.message, "redlock_lock_options has nonzero reserved"));
    }
}
END_TEST

/* ---- keys and tickets --------------------------------------------------- */

START_TEST(test_full_key)
{
    static char key[REDLOCK_MAX_KEY_LEN + 1];
    struct redlock__full_key full;
    redlock_options options = with_nodes(three);
    struct redlock__settings *settings;

    ck_assert_int_eq(redlock__settings_parse(uris, &options, &settings, NULL), 0);
    ck_assert_int_eq(redlock__full_key(settings, key, sizeof key - 1, &full, &error), 0);
    ck_assert_mem_eq(full.text, key, full.len);
    ck_assert_uint_eq(full.len, sizeof key - 1);
    ck_assert_int_eq(redlock__full_key(settings, key, sizeof key, &full, &error),
                     REDLOCK_ERR_ARGUMENT);
    ck_assert_int_eq(redlock__full_key(settings, "libredlock:", 11, &full, &error),
                     REDLOCK_ERR_ARGUMENT);
    /* RedLock.net and pottery use this prefix by default. */
    ck_assert_int_eq(redlock__full_key(settings, "redlock:foo", 11, &full, &error), 0);
    redlock__settings_free(settings);
    options.prefix = "lib";
    ck_assert_int_eq(redlock__settings_parse(uris, &options, &settings, NULL), 0);
    ck_assert_int_eq(redlock__full_key(settings, "a\0b", 3, &full, &error), 0);
    ck_assert_uint_eq(full.len, 6);
    ck_assert_mem_eq(full.text, "liba\0b", 6);
    ck_assert_int_eq(redlock__full_key(settings, "", 0, &full, &error), REDLOCK_ERR_ARGUMENT);
    ck_assert_int_eq(redlock__full_key(settings, key, sizeof key - 4, &full, &error), 0);
    ck_assert_int_eq(redlock__full_key(settings, key, sizeof key - 3, &full, &error),
                     REDLOCK_ERR_ARGUMENT);
    ck_assert_int_eq(redlock__full_key(settings, key, SIZE_MAX, &full, &error),
                     REDLOCK_ERR_ARGUMENT);
    ck_assert_int_eq(redlock__full_key(settings, "libredlock:", 11, &full, &error),
                     REDLOCK_ERR_ARGUMENT);
    ck_assert_int_eq(redlock__full_key(settings, "redlock:x", 9, &full, &error),
                     REDLOCK_ERR_ARGUMENT);
    ck_assert_int_eq(redlock__full_key(settings, "redlock", 7, &full, &error), 0);
    redlock__settings_free(settings);
}
END_TEST

START_TEST(test_fingerprint_depends_on_the_node_list)
{
    static const char *const lists[] = {
        "redis://a,redis://b:7001/2,unix:///run/c.sock", /* another port */
        "redis://a,redis://b:7000/1,unix:///run/c.sock", /* another database */
        "redis://a,redis://b:7000/2,unix:///run/d.sock",
    };
    struct redlock__settings *here = create_settings(three), *there = create_settings(lists[_i]);

    ck_assert_uint_ne(here->ticket_list.fingerprint, there->ticket_list.fingerprint);
    redlock__settings_free(here);
    redlock__settings_free(there);
}
END_TEST

START_TEST(test_fingerprint_ignores_passwords)
{
    static const char list[] = "redis://u:p@A:6379/0,redis://:q@b:7000/2,unix://:r@/run/c.sock";
    struct redlock__settings *here = create_settings(three), *there = create_settings(list);

    ck_assert_uint_eq(here->ticket_list.fingerprint, there->ticket_list.fingerprint);
    redlock__settings_free(here);
    redlock__settings_free(there);
}
END_TEST

/* ---- texts of results --------------------------------------------------- */

START_TEST(test_every_result_code_has_a_message)
{
    for (int rc = REDLOCK_ERR_AUTH; rc <= REDLOCK_OK; rc++) {
        bool known = rc >= REDLOCK_QUARANTINED || rc <= REDLOCK_ERR_ARGUMENT;
        ck_assert_msg((strcmp(redlock_strerror(rc), "unknown result") != 0) == known, "%d", rc);
    }
    ck_assert_str_eq(redlock_strerror(INT32_MIN), "unknown result");
    for (int vote = REDLOCK_VOTE_NONE; vote <= REDLOCK_VOTE_SKIPPED; vote++)
        ck_assert_str_ne(redlock_vote_name((redlock_vote)vote), "unknown");
    ck_assert_str_eq(redlock_vote_name((redlock_vote)77), "unknown");
    ck_assert_str_ne(redlock_version(), "");
}
END_TEST

START_TEST(test_max_hold_must_leave_validity)
{
    redlock_lock_options options = {0}, checked;

    options.min_validity_ms = options.max_hold_ms = 1000;
    ck_assert_int_eq(check_lock(&options, &checked), REDLOCK_ERR_ARGUMENT);
    options.max_hold_ms = 1100;
    ck_assert_int_eq(check_lock(&options, &checked), 0);
}
END_TEST

START_TEST(test_effective_settings_are_reported)
{
    redlock_options options = with_nodes("unix:///none/a unix://:p@/none/b unix:///none/c");
    static redlock_node_health nodes[REDLOCK_MAX_NODES];
    static struct redlock__node_details details[REDLOCK_MAX_NODES];
    redlock_client *client;

    options.password = "default";
    ck_assert_int_eq(redlock_client_new(uris, &options, &client, NULL), 0);
    ck_assert_int_eq(redlock_quorum(client), 2);
    ck_assert_int_eq(redlock__diagnostics_node_timeout_ms(client, 1), 20);
    ck_assert_int_eq(redlock__diagnostics_node_timeout_ms(client, 2000), 100);
    ck_assert_int_eq(redlock__diagnostics_node_timeout_ms(client, REDLOCK_MAX_TTL_MS), 500);
    redlock__diagnostics_health(client, nodes, details);
    ck_assert(!details[0].uri_has_password && details[1].uri_has_password);
    redlock_client_free(client);

    options.quorum = 3;
    options.node_timeout_ms = 7;
    ck_assert_int_eq(redlock_client_new(uris, &options, &client, NULL), 0);
    ck_assert_int_eq(redlock_quorum(client), 3);
    ck_assert_int_eq(redlock__diagnostics_node_timeout_ms(client, 2000), 7);
    redlock_client_free(client);

    ck_assert_int_eq(redlock__diagnostics_max_validity_ms(10000, REDLOCK__DEFAULT_DRIFT_PPM), 9898);
    ck_assert_int_eq(redlock__diagnostics_max_validity_ms(1, REDLOCK__DEFAULT_DRIFT_PPM), 0);
    ck_assert_int_eq(redlock__diagnostics_max_validity_ms(INT64_MIN, REDLOCK__DEFAULT_DRIFT_PPM),
                     0);
}
END_TEST

static Suite *options_suite(void)
{
    Suite *suite = suite_create("options");
    TCase *endpoints = test_add_case(suite, "endpoints", NULL, NULL);
    TCase *client = test_add_case(suite, "client", NULL, NULL);
    TCase *locks = test_add_case(suite, "locks", NULL, NULL);
    TCase *results = test_add_case(suite, "results", NULL, NULL);

    tcase_add_loop_test(endpoints, test_valid_uri_is_parsed, 0, LENGTH(good));
    tcase_add_loop_test(endpoints, test_invalid_uri_is_rejected, 0, LENGTH(bad));
    tcase_add_loop_test(endpoints, test_uri_error_gives_advice_that_works, 0, LENGTH(mistakes));
    tcase_add_test(endpoints, test_overlong_uri_is_rejected);
    tcase_add_test(endpoints, test_unknown_parameter_is_named_unless_a_password_precedes_it);
    tcase_add_test(endpoints, test_rediss_uri_requires_a_tls_build);
    tcase_add_loop_test(endpoints, test_errors_never_quote_a_password, 0, 13);
    tcase_add_loop_test(endpoints, test_error_names_duplicate_nodes, 0, 7);
    tcase_add_test(endpoints, test_uri_lists_further_members_of_a_cluster);
    tcase_add_test(endpoints, test_sentinel_password_has_one_source);
    tcase_add_test(endpoints, test_tickets_ignore_the_order_of_sentinels_and_members);
    tcase_add_test(endpoints, test_password_option_is_for_nodes_without_one);
    tcase_add_loop_test(endpoints, test_random_uris_are_handled_safely, 0, 10);
    tcase_add_loop_test(client, test_null_and_zero_options_select_the_defaults, 0, 2);
    tcase_add_test(client, test_options_replace_the_defaults);
    tcase_add_test(client, test_minus_one_turns_off_the_drift_allowance_and_the_clock_check);
    tcase_add_loop_test(client, test_response_timeout_is_at_least_the_node_timeout, 0, 3);
    tcase_add_test(client, test_node_count);
    tcase_add_test(client, test_quorum_is_at_least_a_majority);
    tcase_add_loop_test(client, test_number_out_of_range, 0, 6);
    tcase_add_test(client, test_strings_out_of_range);
    tcase_add_test(client, test_reserved_client_options_must_be_zero);
    tcase_add_loop_test(locks, test_lock_option_out_of_range, 0, 11);
    tcase_add_test(locks, test_configured_max_ttl_limits_the_ttl);
    tcase_add_loop_test(locks, test_null_and_zero_lock_options_select_the_defaults, 0, 2);
    tcase_add_test(locks, test_poll_interval_can_exceed_its_default);
    tcase_add_loop_test(locks, test_number_of_permits_is_limited, 0, 2);
    tcase_add_test(locks, test_reserved_lock_options_must_be_zero);
    tcase_add_loop_test(locks, test_configured_max_ttl_limits_the_minimum_hold, 0, 3);
    tcase_add_test(locks, test_fencing_is_allowed_in_standard_mode_and_with_replicas);
    tcase_add_test(locks, test_ttl_range);
    tcase_add_test(locks, test_full_key);
    tcase_add_loop_test(locks, test_fingerprint_depends_on_the_node_list, 0, 3);
    tcase_add_test(locks, test_fingerprint_ignores_passwords);
    tcase_add_test(results, test_every_result_code_has_a_message);
    tcase_add_test(results, test_max_hold_must_leave_validity);
    tcase_add_test(results, test_effective_settings_are_reported);
    return suite;
}

int main(void)
{
    return test_run_suite(options_suite());
}
