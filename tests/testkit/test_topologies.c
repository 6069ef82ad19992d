/* Tests of the launcher's Sentinels and clusters. */
#include <string.h>

#include "servers.h"
#include "support.h"

START_TEST(test_restarted_sentinel_remembers_a_failover)
{
    REQUIRE_TIER(TEST_TIER_CI);
    servers_start_sentinel(1, 3);
    ck_assert_int_eq(servers_ask_sentinel(4), 0);
    ck_assert_int_eq(servers_fail_over_sentinel(2), 1);
    ck_assert_int_eq(servers_ask_sentinel(4), 1);
    servers_kill(4);
    ck_assert_int_eq(servers_ask_sentinel(4), -1);
    servers_restart(4);
    ck_assert_int_eq(servers_ask_sentinel(4), 1);
}
END_TEST

START_TEST(test_cluster_redirects_to_loopback_and_replicates)
{
    REQUIRE_TIER(TEST_TIER_CI);
    servers_start_cluster(3, 1);
    /* The key is in slot 12182, which belongs to the last shard. */
    ck_assert_ptr_nonnull(strstr(servers_command(0, "SET", "foo", "1", NULL), servers_address(2)));
    ck_assert_str_eq(servers_command(2, "SET", "foo", "1", NULL), "OK");
    AWAIT(strcmp(servers_command(5, "DBSIZE", NULL), "1") == 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("topologies");
    TCase *tcase = test_add_case(suite, "topologies", NULL, NULL);

    tcase_add_test(tcase, test_restarted_sentinel_remembers_a_failover);
    tcase_add_test(tcase, test_cluster_redirects_to_loopback_and_replicates);
    return test_run_suite(suite);
}
