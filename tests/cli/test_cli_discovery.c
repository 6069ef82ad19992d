/* Tickets, passwords and diagnoses for nodes whose servers are found through Sentinels or seeds. */
#include <check.h>
#include <stdio.h>
#include <string.h>

#include "driver.h"
#include "servers.h"
#include "support.h"

static struct driver driver;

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

int main(void)
{
    Suite *suite = suite_create("cli discovery");
    TCase *tcase = test_add_case(suite, "discovery", NULL, servers_stop);

    tcase_add_loop_test(tcase, test_ticket_works_through_another_sentinel_or_member, 0, 2);
    driver_use(REDLOCK_CLI_PATH);
    return test_run_suite(suite);
}
