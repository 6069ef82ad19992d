/*
 * The CLI in standard mode, on new servers that are configured like a managed service.
 */
#include <check.h>
#include <stddef.h>

#include "driver.h"
#include "servers.h"
#include "worker.h"

enum {
    NODES = 5
};

static struct driver driver;

#define EVICTING "--maxmemory", "100mb", "--maxmemory-policy", "volatile-lru"
#define DISABLE(command) "--rename-command", command, ""

static const char *const *const configurations[] = {
    ARGS(EVICTING),
    ARGS(EVICTING, DISABLE("CONFIG"), DISABLE("INFO"), DISABLE("TIME"), DISABLE("CLIENT")),
};

static void run_job(const char *key)
{
    int status = RUN(&driver, "run", "-n", "--ttl", "1h", key, "--", "true");

    ck_assert_msg(status == 0, "exit status %d: %s", status, driver.err.bytes);
}

START_TEST(test_run_needs_no_setup)
{
    servers_start_with(NODES, configurations[_i]);
    driver_set_nodes(servers_uris(), NODES);
    run_job("all nodes");
    servers_kill(0);
    servers_kill(3);
    run_job("three nodes");
}
END_TEST

static Suite *standard_suite(void)
{
    Suite *suite = suite_create("cli standard mode");
    TCase *tcase = tcase_create("standard");

    tcase_add_checked_fixture(tcase, NULL, servers_stop);
    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, test_run_needs_no_setup, 0, 2);
    suite_add_tcase(suite, tcase);
    return suite;
}

int main(int argc, char **argv)
{
    return worker_main(argc, argv, REDLOCK_CLI_PATH, standard_suite);
}
