/* Tickets, passwords and diagnoses for nodes whose servers are found through Sentinels or seeds. */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "driver.h"
#include "proxy.h"
#include "servers.h"
#include "support.h"

static struct driver driver, waiter;

#define EXPECT_EXIT(status, ...)                                                                   \
    do {                                                                                           \
        int actual_ = RUN(&driver, __VA_ARGS__);                                                   \
        ck_assert_msg(actual_ == (status), "exit %d: %.900s%.900s", actual_, driver.out.bytes,     \
                      driver.err.bytes);                                                           \
    } while (0)

#define EXPECT_OK(i, ...) ck_assert_str_eq(servers_command(i, __VA_ARGS__, NULL), "OK")

static void use_uri(const char *uri)
{
    driver_set_nodes(ARGS(uri), 1);
}

/* List only server i, as a Sentinel or else as a member of a cluster. */
static void use_server(int i, bool is_sentinel)
{
    char uri[128];

    (void)snprintf(uri, sizeof uri, "redis+sentinel://%s/locks", servers_address(i));
    use_uri(is_sentinel ? uri : servers_uri(i));
}

START_TEST(test_ticket_works_through_another_sentinel_or_member)
{
    bool is_sentinel = _i == 0;
    char ticket[REDLOCK_TICKET_LEN];

    if (is_sentinel)
        servers_start_sentinel(0, 2);
    else
        servers_start_cluster(3, 0);
    use_server(1, is_sentinel);
    EXPECT_EXIT(0, "acquire", "--ttl", "10m", "k");
    driver_copy_ticket(&driver, ticket);
    use_server(2, is_sentinel);
    EXPECT_EXIT(0, "extend", "k", ticket);
    driver_copy_ticket(&driver, ticket);
    use_server(1, is_sentinel);
    EXPECT_EXIT(BUSY, "acquire", "k");
    EXPECT_EXIT(0, "release", "k", ticket);
    EXPECT_EXIT(0, "acquire", "k");
}
END_TEST

START_TEST(test_sentinel_password_file_is_read_again)
{
    char uri[128], path[64], replacement[64];

    servers_start_sentinel(0, 1);
    REQUIRE_SENTINEL_ACL(1);
    EXPECT_OK(1, "ACL", "SETUSER", "finder", "on", ">" DRIVER_PASSWORD, "+@all");
    (void)snprintf(uri, sizeof uri, "redis+sentinel://%s/locks?sentinel_user=finder",
                   servers_address(1));
    use_uri(uri);
    driver_file("wrong\n", path);
    EXPECT_EXIT(MISCONFIGURED, "acquire", "--sentinel-password-file", path, "k");
    driver_assert_output(&driver, "--sentinel-password-file");

    START(&waiter, "run", "-vv", "--sentinel-password-file", path, "k", "--", "true");
    driver_expect(&waiter, "WRONGPASS");
    ck_assert_int_eq(rename(driver_file(DRIVER_PASSWORD "\n", replacement), path), 0);
    ck_assert_int_eq(driver_wait(&waiter), 0);
    driver_expect_secret_kept(&waiter);
    ck_assert_int_eq(servers_count(0, "auth"), 0);
    ck_assert_int_eq(remove(path), 0);
}
END_TEST

START_TEST(test_sentinel_password_file_is_no_reason_to_wait_for_the_primary)
{
    char uri[128], path[64];

    servers_start_sentinel(0, 1);
    REQUIRE_SENTINEL_ACL(1);
    EXPECT_OK(1, "ACL", "SETUSER", "finder", "on", ">" DRIVER_PASSWORD, "+@all");
    EXPECT_OK(0, "CONFIG", "SET", "requirepass", "other");
    (void)snprintf(uri, sizeof uri, "redis+sentinel://%s/locks?sentinel_user=finder",
                   servers_address(1));
    use_uri(uri);
    driver_file(DRIVER_PASSWORD "\n", path);
    EXPECT_EXIT(MISCONFIGURED, "run", "--sentinel-password-file", path, "k", "--", "true");
    driver_assert_output(&driver, " --password-file");
    ck_assert_int_eq(remove(path), 0);
}
END_TEST

/* The foreign Sentinel answers only after the other two have led doctor to the primary. */
START_TEST(test_doctor_waits_for_a_sentinel_that_disagrees)
{
    char answer[128];

    servers_start(5);
    servers_make_sentinels(2, 2, 0, 0);
    servers_make_sentinels(4, 1, 1, 7);
    use_uri(servers_sentinel_uri());
    servers_suspend(4);
    START(&driver, "doctor");
    AWAIT(servers_count(0, "time") > 0);
    (void)poll(NULL, 0, 1500); /* A doctor that did not wait would finish meanwhile. */
    servers_resume(4);
    ck_assert_msg(driver_wait(&driver) == 1, "%.2000s", driver.out.bytes);
    driver_assert_output(&driver, "the Sentinels name different primaries");
    for (int i = 2; i < 5; i++) {
        (void)snprintf(answer, sizeof answer, "  %s names %s\n", servers_address(i),
                       servers_address(i == 4));
        driver_assert_output(&driver, answer);
    }
}
END_TEST

/* Expect doctor to blame only the shard at `address`, for this reason. */
static void expect_failed_shard(const char *address, const char *reason)
{
    char text[128];

    EXPECT_EXIT(1, "doctor");
    (void)snprintf(text, sizeof text, "cannot lock on shard %s: ", address);
    driver_assert_output(&driver, text);
    driver_assert_output(&driver, reason);
    ck_assert_msg(driver_count(driver.out.bytes, "\nerror") == 1, "%.2000s", driver.out.bytes);
}

START_TEST(test_doctor_takes_a_lock_on_every_shard)
{
    const char *unreachable;

    servers_start_cluster(3, 0);
    use_uri(servers_uri(0));
    for (int i = 0; i < 3; i++) {
        EXPECT_OK(i, "CONFIG", "SET", "maxmemory", "1");
        expect_failed_shard(servers_address(i), "raise maxmemory");
        EXPECT_OK(i, "CONFIG", "SET", "maxmemory", "0");
    }
    unreachable = servers_refused() + strlen("redis://");
    EXPECT_OK(2, "CONFIG", "SET", "cluster-announce-port", strchr(unreachable, ':') + 1);
    AWAIT_WITHIN(DRIVER_TIMEOUT_MS,
                 strstr(servers_command(0, "CLUSTER", "NODES", NULL), unreachable) != NULL);
    expect_failed_shard(unreachable, "cluster-announce-port");
    EXPECT_EXIT(0, "doctor", "--prefix", "{b}"); /* All such keys are on the first shard. */
    EXPECT_EXIT(NO_QUORUM, "list");
    driver_assert_output(&driver, unreachable);
}
END_TEST

/* Doctor's first connection times out, so it learns of the shards only after their turn. */
START_TEST(test_doctor_does_not_approve_shards_that_it_skipped)
{
    struct proxy *seed;

    servers_start_cluster(3, 0);
    EXPECT_OK(2, "CONFIG", "SET", "maxmemory", "1");
    seed = proxy_new(servers_port(0));
    use_uri(proxy_uri(seed));
    proxy_redirect(seed, atoi(strrchr(servers_black_hole(), ':') + 1));
    START(&driver, "doctor", "--connect-timeout", "2s");
    proxy_await_command(seed, "CLIENT", 1);
    proxy_redirect(seed, servers_port(0));
    ck_assert_msg(driver_wait(&driver) > 0, "%.2000s", driver.out.bytes);
    driver_assert_output(&driver, "Errors found");
    proxy_free(seed);
}
END_TEST

START_TEST(test_further_seed_leads_to_the_cluster)
{
    char uri[128];

    servers_start(3);
    servers_make_cluster(1, 1, 0);
    (void)snprintf(uri, sizeof uri, "%s?addr=%s", servers_refused(), servers_address(1));
    use_uri(uri);
    EXPECT_EXIT(0, "run", "-n", "k", "--", "true");

    /* Falling back to a standalone server would admit a second owner. */
    (void)snprintf(uri, sizeof uri, "%s?addr=%s", servers_refused(), servers_address(0));
    use_uri(uri);
    EXPECT_EXIT(NO_QUORUM, "run", "-w", "0", "k", "--", "true");

    /* The URI is wrong only if no seed can be a member. */
    (void)snprintf(uri, sizeof uri, "%s?addr=%s", servers_uri(0), servers_address(2));
    use_uri(uri);
    EXPECT_EXIT(MISCONFIGURED, "run", "k", "--", "true");
    driver_assert_output(&driver, "correct the addresses");
}
END_TEST

START_TEST(test_list_names_the_shard_that_refuses_it)
{
    char text[128];

    servers_start_cluster(3, 0);
    use_uri(servers_uri(0));
    EXPECT_OK(1, "ACL", "SETUSER", "default", "-eval");
    EXPECT_EXIT(MISCONFIGURED, "list");
    (void)snprintf(text, sizeof text, "%s: error, NOPERM", servers_address(1));
    driver_assert_output(&driver, text);
    driver_assert_output(&driver, "; grant +eval");
    ck_assert_msg(strstr(driver.err.bytes, "too few nodes") == NULL, "%.900s", driver.err.bytes);
}
END_TEST

START_TEST(test_list_states_that_it_needs_a_script_without_keys)
{
    servers_start_with(1, ARGS("--rename-command", "EVAL", ""));
    use_uri(servers_uri(0));
    EXPECT_EXIT(NO_QUORUM, "list");
    driver_assert_output(&driver, "listing needs EVAL without keys");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("cli discovery");
    TCase *tcase = test_add_case(suite, "discovery", NULL, servers_stop);

    tcase_add_loop_test(tcase, test_ticket_works_through_another_sentinel_or_member, 0, 2);
    tcase_add_test(tcase, test_sentinel_password_file_is_read_again);
    tcase_add_test(tcase, test_sentinel_password_file_is_no_reason_to_wait_for_the_primary);
    tcase_add_test(tcase, test_doctor_waits_for_a_sentinel_that_disagrees);
    tcase_add_test(tcase, test_doctor_takes_a_lock_on_every_shard);
    tcase_add_test(tcase, test_doctor_does_not_approve_shards_that_it_skipped);
    tcase_add_test(tcase, test_further_seed_leads_to_the_cluster);
    tcase_add_test(tcase, test_list_names_the_shard_that_refuses_it);
    tcase_add_test(tcase, test_list_states_that_it_needs_a_script_without_keys);
    driver_use(REDLOCK_CLI_PATH);
    return test_run_suite(suite);
}
