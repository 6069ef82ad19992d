/*
 * Tests of rediss:// URIs and TLS options. A build without TLS must reject them all as unsupported.
 */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "config/options.h"
#include "support.h"

static redlock_error error = {0};
static const char mixed[] = "redis://a,rediss://b,unix:///run/c.sock";
static const char plain[] = "redis://a,unix:///run/c.sock";

static const char *uris; /* the node list of the test */

/* Select the node list, and return the default options. */
static redlock_options with_nodes(const char *list)
{
    redlock_options options = {0};

    uris = list;
    return options;
}

static int validate_options(const redlock_options *options)
{
    struct redlock__settings *settings = NULL;
    int rc;

    error.message[0] = '\0';
    rc = redlock__settings_parse(uris, options, &settings, &error);
    redlock__settings_free(settings);
    return rc;
}

static void assert_rejected(const redlock_options *options, int rc, const char *part)
{
    if (!REDLOCK__HAS_TLS) {
        ck_assert_int_eq(validate_options(options), REDLOCK_ERR_UNSUPPORTED);
        ck_assert_ptr_nonnull(strstr(error.message, "libredlock was built without TLS support"));
        return;
    }
    ck_assert_int_eq(validate_options(options), rc);
    ck_assert_msg(strstr(error.message, part) != NULL, "'%s' is not in '%s'", part, error.message);
}

/* ---- endpoints ---------------------------------------------------------- */

static const struct good {
    const char *uri, *address, *host, *user, *password;
    unsigned port, database;
    bool numeric;
} good[] = {
    {"rediss://h", "h:6379", "h", NULL, NULL, 6379, 0, false},
    {"REDISS://Host.Example:1/15", "host.example:1/15", "host.example", NULL, NULL, 1, 15, false},
    {"rediss://10.0.0.1:7000", "10.0.0.1:7000", "10.0.0.1", NULL, NULL, 7000, 0, true},
    {"rediss://u:p%40w@[::1]", "[::1]:6379", "::1", "u", "p@w", 6379, 0, true},
};

START_TEST(test_valid_uri_is_parsed)
{
    const struct good *g = &good[_i];
    struct redlock__endpoint endpoint;
    const char *reason = NULL;
    int rc = redlock__endpoint_parse(g->uri, &endpoint, &reason);

    if (!REDLOCK__HAS_TLS) {
        ck_assert_int_eq(rc, REDLOCK_ERR_UNSUPPORTED);
        return;
    }
    ck_assert_int_eq(rc, 0);
    ck_assert(endpoint.tls);
    ck_assert(!endpoint.unix_socket);
    ck_assert(endpoint.numeric == g->numeric);
    ck_assert_str_eq(endpoint.address, g->address);
    ck_assert_str_eq(endpoint.host, g->host);
    ck_assert_pstr_eq(endpoint.user, g->user);
    ck_assert_pstr_eq(endpoint.password, g->password);
    ck_assert_uint_eq(endpoint.port, g->port);
    ck_assert_uint_eq(endpoint.database, g->database);
    redlock__endpoint_clear(&endpoint);
}
END_TEST

START_TEST(test_invalid_uri_is_rejected)
{
    static const char *const bad[] = {"rediss:/h",          "rediss://",         "rediss:///run/x",
                                      "rediss://unix:///x", "redissredis://h",   "redisss://h",
                                      "rediss://h:0",       "rediss://redis://h"};
    struct redlock__endpoint endpoint;
    const char *reason = NULL;
    int rc = redlock__endpoint_parse(bad[_i], &endpoint, &reason);

    ck_assert(rc == REDLOCK_ERR_ARGUMENT || (rc == REDLOCK_ERR_UNSUPPORTED && !REDLOCK__HAS_TLS));
    ck_assert_ptr_nonnull(reason);
}
END_TEST

START_TEST(test_other_schemes_do_not_use_tls)
{
    struct redlock__endpoint endpoint;
    const char *reason = NULL;

    for (size_t i = 0; i < 2; i++) {
        ck_assert_int_eq(
            redlock__endpoint_parse(i == 0 ? "redis://a" : "unix:///s", &endpoint, &reason), 0);
        ck_assert(!endpoint.tls);
        redlock__endpoint_clear(&endpoint);
    }
}
END_TEST

/* Enabling TLS changes neither a node's identity nor the fingerprint in tickets. */
START_TEST(test_address_excludes_the_scheme)
{
    redlock_options options = with_nodes("redis://h:1,rediss://H:1");
    struct redlock__settings *a, *b;

    assert_rejected(&options, REDLOCK_ERR_MISCONFIGURED, "one server");
    if (!REDLOCK__HAS_TLS)
        SKIP("built without TLS");
    options = with_nodes("rediss://h:1");
    ck_assert_int_eq(redlock__settings_parse(uris, &options, &a, NULL), 0);
    options = with_nodes("redis://h:1");
    ck_assert_int_eq(redlock__settings_parse(uris, &options, &b, NULL), 0);
    ck_assert_uint_eq(a->ticket_list.fingerprint, b->ticket_list.fingerprint);
    redlock__settings_free(a);
    redlock__settings_free(b);
}
END_TEST

/* ---- options ------------------------------------------------------------ */

START_TEST(test_options_are_copied)
{
    char ca[] = "ca", cert[] = "cert", key[] = "key", name[] = "name";
    redlock_options options = with_nodes(mixed);
    struct redlock__settings *settings;

    if (!REDLOCK__HAS_TLS)
        SKIP("built without TLS");
    options.ca_file = ca;
    options.cert_file = cert;
    options.key_file = key;
    options.server_name = name;
    options.tls_min = 13;
    ck_assert_int_eq(redlock__settings_parse(uris, &options, &settings, &error), 0);
    ca[0] = cert[0] = key[0] = name[0] = 'X';
    ck_assert(settings->tls.enabled);
    ck_assert_str_eq(settings->tls.ca_file, "ca");
    ck_assert_str_eq(settings->tls.cert_file, "cert");
    ck_assert_str_eq(settings->tls.key_file, "key");
    ck_assert_str_eq(settings->tls.server_name, "name");
    ck_assert_uint_eq(settings->tls.min_version, 13);
    redlock__settings_free(settings);
}
END_TEST

START_TEST(test_default_is_no_tls)
{
    redlock_options options = with_nodes(plain);
    struct redlock__settings *settings;

    ck_assert_int_eq(redlock__settings_parse(uris, &options, &settings, &error), 0);
    ck_assert(!settings->tls.enabled);
    ck_assert_ptr_null(settings->tls.ca_file);
    redlock__settings_free(settings);
}
END_TEST

/* Accepting such an option would suggest that the traffic is encrypted. */
START_TEST(test_tls_options_require_a_tls_node)
{
    redlock_options options = with_nodes(plain);

    options.ca_file = "x";
    assert_rejected(&options, REDLOCK_ERR_ARGUMENT, "ca_file requires at least one rediss:// node");
    options.ca_file = NULL;
    options.cert_file = "x";
    assert_rejected(&options, REDLOCK_ERR_ARGUMENT,
                    "cert_file requires at least one rediss:// node");
    options.cert_file = NULL;
    options.key_file = "x";
    assert_rejected(&options, REDLOCK_ERR_ARGUMENT,
                    "key_file requires at least one rediss:// node");
    options.key_file = NULL;
    options.server_name = "x";
    assert_rejected(&options, REDLOCK_ERR_ARGUMENT,
                    "server_name requires at least one rediss:// node");
    options.server_name = NULL;
    options.tls_min = 12;
    assert_rejected(&options, REDLOCK_ERR_ARGUMENT, "tls_min requires at least one rediss:// node");
}
END_TEST

START_TEST(test_misplaced_uri_is_rejected_without_being_quoted)
{
    redlock_options options = with_nodes(mixed);
    const char **fields[] = {&options.ca_file, &options.cert_file, &options.key_file,
                             &options.server_name};

    options.cert_file = options.key_file = "client.pem";
    *fields[_i] = "redis://user:secret@host";
    assert_rejected(&options, REDLOCK_ERR_ARGUMENT, _i < 3 ? "not URIs" : "server_name");
    ck_assert_ptr_null(strstr(error.message, "secret"));
}
END_TEST

START_TEST(test_values_are_checked)
{
    redlock_options options = with_nodes(mixed);
    char name[REDLOCK__MAX_HOST_LEN + 2];

    options.cert_file = "x";
    assert_rejected(&options, REDLOCK_ERR_ARGUMENT, "together");
    options.cert_file = NULL;
    options.key_file = "x";
    assert_rejected(&options, REDLOCK_ERR_ARGUMENT, "together");
    options.key_file = NULL;
    options.tls_min = 11;
    assert_rejected(&options, REDLOCK_ERR_ARGUMENT, "tls_min must be 12 (TLS 1.2), 13");
    options.tls_min = 0;
    options.server_name = "";
    assert_rejected(&options, REDLOCK_ERR_ARGUMENT, "server_name is empty");
    options.server_name = "a b";
    assert_rejected(&options, REDLOCK_ERR_ARGUMENT, "invalid character");
    memset(name, 'n', sizeof name);
    name[REDLOCK__MAX_HOST_LEN + 1] = '\0';
    options.server_name = name;
    assert_rejected(&options, REDLOCK_ERR_LIMIT, "238");
    name[REDLOCK__MAX_HOST_LEN] = '\0';
    if (REDLOCK__HAS_TLS)
        ck_assert_int_eq(validate_options(&options), 0);
}
END_TEST

static Suite *tls_options_suite(void)
{
    Suite *suite = suite_create("tls_options");
    TCase *endpoints = test_add_case(suite, "endpoints", NULL, NULL);
    TCase *options = test_add_case(suite, "options", NULL, NULL);

    tcase_add_loop_test(endpoints, test_valid_uri_is_parsed, 0,
                        (int)(sizeof good / sizeof good[0]));
    tcase_add_loop_test(endpoints, test_invalid_uri_is_rejected, 0, 8);
    tcase_add_test(endpoints, test_other_schemes_do_not_use_tls);
    tcase_add_test(endpoints, test_address_excludes_the_scheme);
    tcase_add_test(options, test_options_are_copied);
    tcase_add_test(options, test_default_is_no_tls);
    tcase_add_test(options, test_tls_options_require_a_tls_node);
    tcase_add_loop_test(options, test_misplaced_uri_is_rejected_without_being_quoted, 0, 4);
    tcase_add_test(options, test_values_are_checked);
    return suite;
}

int main(void)
{
    return test_run_suite(tls_options_suite());
}
