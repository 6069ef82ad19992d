/* The TLS options and their error messages. */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "driver.h"
#include "redlock.h"
#include "servers.h"
#include "support.h"
#include "tls_servers.h"
#include "worker.h"

enum {
    N = 3
};

static struct driver driver;

static void set_up(void)
{
    tls_servers_start(N);
    driver_set_nodes(tls_uris(), N);
}

static void expect_err(const char *text)
{
    ck_assert_msg(strstr(driver.err.bytes, text) != NULL, "no '%s' in: %s", text, driver.err.bytes);
}

/* ---- valid options ------------------------------------------------------- */

START_TEST(test_acquire_extend_release_and_run)
{
    const char *ca = tls_file("ca.crt");
    char ticket[REDLOCK_TICKET_LEN];

    driver_use_strict_mode(N, "1m");
    ck_assert_int_eq(RUN(&driver, "acquire", "--ttl", "1m", "--cacert", ca, "k"), 0);
    ck_assert_str_eq(driver.err.bytes, "");
    driver_copy_ticket(&driver, ticket);
    ck_assert_int_eq(RUN(&driver, "show", "--cacert", ca, "k"), 0);
    ck_assert_int_eq(RUN(&driver, "extend", "--cacert", ca, "k", ticket), 0);
    driver_copy_ticket(&driver, ticket);
    ck_assert_int_eq(RUN(&driver, "release", "--cacert", ca, "k", ticket), 0);
    ck_assert_int_eq(servers_with_key("k"), 0);
    ck_assert_int_eq(RUN(&driver, "run", "--ttl", "1m", "--cacert", ca, "k", "-c", "exit 7"), 7);
    ck_assert_int_eq(servers_with_key("k"), 0);
}
END_TEST

START_TEST(test_sentinel_and_its_primary_are_both_verified)
{
    const char *ca = tls_file("ca.crt");
    char uri[128];

    tls_servers_start_sentinel();
    (void)snprintf(uri, sizeof uri, "rediss+sentinel://localhost%s/locks",
                   strrchr(tls_uri(1), ':'));
    driver_set_nodes(ARGS(uri), 1);
    ck_assert_int_eq(RUN(&driver, "run", "-n", "--cacert", ca, "k", "--", "true"), 0);
    ck_assert_int_eq(RUN(&driver, "acquire", "--cacert", tls_file("stranger.crt"), "k"), NO_QUORUM);
    expect_err("Sentinel: TLS: certificate verify failed");
    tls_servers_use(0, "other", "no");
    ck_assert_int_eq(RUN(&driver, "acquire", "--cacert", ca, "k"), NO_QUORUM);
    expect_err("IP address mismatch for 127.0.0.1");
}
END_TEST

START_TEST(test_certificate_and_name)
{
    const char *ca = tls_file("ca.crt"), *cert = tls_file("client.crt");
    const char *key = tls_file("client.key");

    for (int i = 0; i < N; i++)
        tls_servers_use(i, "other", "yes");
    ck_assert_int_eq(RUN(&driver, "acquire", "--cacert", ca, "--cert", cert, "--key-file", key,
                         "--sni", "other.example", "k"),
                     0);
    ck_assert_int_eq(
        RUN(&driver, "acquire", "--cacert", ca, "--cert", cert, "--key-file", key, "j"), NO_QUORUM);
    expect_err("TLS: certificate verify failed: IP address mismatch for 127.0.0.1");
    ck_assert_int_eq(RUN(&driver, "acquire", "--cacert", ca, "--sni", "other.example", "j"),
                     NO_QUORUM);
    expect_err("requires a client certificate");
}
END_TEST

static void trust_clients_of(const char *ca)
{
    for (int i = 0; i < N; i++)
        ck_assert_str_eq(
            servers_command(i, "CONFIG", "SET", "tls-ca-cert-file", tls_file(ca), NULL), "OK");
}

/* Both processes reconnect when the servers no longer accept the certificate that they started
 * with. The standby gets the lock only if the owner's release reaches the servers. */
START_TEST(test_owner_and_standby_outlive_their_certificate)
{
    static struct driver standby;
    const char *ca = tls_file("ca.crt"), *cert = tls_file("now.crt"), *key = tls_file("now.key");

    for (int i = 0; i < N; i++)
        tls_servers_use(i, "server", "yes");
    trust_clients_of("stranger.crt");
    tls_files_run("cp intruder.crt now.crt; cp intruder.key now.key");
    START(&driver, "run", "--cacert", ca, "--cert", cert, "--key-file", key, "--ttl", "1h", "k",
          "--", "sh", "-c", "echo owner; until [ -e $0 ]; do sleep 0.1; done", tls_file("finish"));
    driver_expect(&driver, "owner");
    START(&standby, "run", "--verbose", "--cacert", ca, "--cert", cert, "--key-file", key, "k",
          "true");
    driver_expect(&standby, "waiting for 'k'");
    tls_files_run("cp client.crt now.crt; cp client.key now.key");
    trust_clients_of("ca.crt");
    for (int i = 0; i < N; i++)
        (void)servers_command(i, "CLIENT", "KILL", "TYPE", "normal", NULL);
    tls_files_run(": >finish");
    ck_assert_int_eq(driver_wait(&driver), 0);
    ck_assert_msg(driver_wait(&standby) == 0, "%s", standby.err.bytes);
}
END_TEST

/* ---- errors -------------------------------------------------------------- */

START_TEST(test_errors_name_their_cause)
{
    const char *ca = tls_file("ca.crt");

    ck_assert_int_eq(RUN(&driver, "acquire", "k"), NO_QUORUM);
    expect_err("TLS: certificate verify failed: self");
    ck_assert_int_eq(RUN(&driver, "acquire", "--cacert", "/does/not/exist", "k"), USAGE);
    expect_err("/does/not/exist: No such file or directory");
    ck_assert_int_eq(RUN(&driver, "acquire", "--cacert", ca, "--cert", ca, "k"), USAGE);
    expect_err("--cert and --key-file must be set together");
    ck_assert_int_eq(RUN(&driver, "acquire", "--cacert"), USAGE);
    expect_err("--cacert needs a value");
    driver_set_nodes(servers_uris(), N);
    ck_assert_int_eq(RUN(&driver, "acquire", "--cacert", ca, "k"), USAGE);
    expect_err("requires at least one rediss:// node");
    ck_assert_int_eq(servers_with_key("k"), 0);
}
END_TEST

/* Acquire a lock with a system trust store that has one CA in its directory and one in its bundle.
 * `bundle_options` are passed to openssl-x509(1). Return the exit status. */
static int run_with_system_store(const char *hashed_ca, const char *bundled_ca,
                                 const char *bundle_options)
{
    static const char script[] =
        "d=$(mktemp -d); trap 'rm -r $d' EXIT; cp \"$1\" $d; openssl rehash $d; "
        "openssl x509 -in \"$2\" $3 -out $d/bundle; "
        "SSL_CERT_DIR=$d SSL_CERT_FILE=$d/bundle \"$0\" run -n k true";

    driver_start_program(&driver,
                         ARGS("sh", "-ec", script, REDLOCK_CLI_PATH, tls_file(hashed_ca),
                              tls_file(bundled_ca), bundle_options),
                         0);
    return driver_wait(&driver);
}

START_TEST(test_system_directory_and_bundle_both_apply)
{
    ck_assert_int_eq(run_with_system_store("ca.crt", "stranger.crt", ""), 0);
    ck_assert_int_eq(run_with_system_store("stranger.crt", "ca.crt", ""), 0);
    ck_assert_int_eq(run_with_system_store("stranger.crt", "stranger.crt", ""), NO_QUORUM);
    expect_err("certificate verify failed");
    ck_assert_int_eq(run_with_system_store("ca.crt", "ca.crt", "-addreject serverAuth"), NO_QUORUM);
    expect_err("certificate rejected");
}
END_TEST

static Suite *tls_suite(void)
{
    Suite *suite = suite_create("cli_tls");
    TCase *tests = test_add_case(suite, "tests", set_up, servers_stop);

    tcase_add_test(tests, test_acquire_extend_release_and_run);
    tcase_add_test(tests, test_sentinel_and_its_primary_are_both_verified);
    tcase_add_test(tests, test_certificate_and_name);
    tcase_add_test(tests, test_errors_name_their_cause);
    tcase_add_test(tests, test_system_directory_and_bundle_both_apply);
    tcase_add_test(tests, test_owner_and_standby_outlive_their_certificate);
    return suite;
}

int main(int argc, char **argv)
{
    if (!REDLOCK__HAS_TLS) {
        puts("skipped: built without TLS");
        return TEST_EXIT_SKIPPED;
    }
    tls_files_make();
    return worker_main(argc, argv, REDLOCK_CLI_PATH, tls_suite);
}
