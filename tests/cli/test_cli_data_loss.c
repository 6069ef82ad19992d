/* What the commands say while an owner runs and strict nodes have lost its key. */
#include <check.h>
#include <string.h>

#include "driver.h"
#include "servers.h"
#include "support.h"

static struct driver driver;

/* Start `count` nodes, lock "k" on all of them, and restart the first `lost` ones empty. */
static void lose_key(int count, int lost)
{
    servers_start(count);
    driver_set_nodes(servers_uris(), (size_t)count);
    driver_use_strict_mode(count, "10m");
    for (int i = 0; i < count; i++)
        servers_command(i, "SET", "k", "0123456789abcdef0123456789abcdef:redlock:owner", "PX",
                        "600000", NULL);
    for (int i = 0; i < lost; i++) {
        servers_kill(i);
        servers_restart(i);
    }
}

static void expect_no_output(const char *text)
{
    ck_assert_msg(!strstr(driver.out.bytes, text) && !strstr(driver.err.bytes, text),
                  "'%s' in: %.900s%.900s", text, driver.out.bytes, driver.err.bytes);
}

static const struct {
    int count, lost;
} losses[] = {{1, 1}, {3, 3}, {3, 2}};

START_TEST(test_a_lost_key_is_unknown)
{
    lose_key(losses[_i].count, losses[_i].lost);
    ck_assert_int_eq(RUN(&driver, "show", "k"), NO_QUORUM);
    driver_assert_output(&driver, "'k': unknown");
    driver_assert_output(&driver, "can vote in");
    expect_no_output("free");
    ck_assert_int_eq(RUN(&driver, "show", "--json", "k"), NO_QUORUM);
    driver_expect_json(&driver, "{'key': 'k', 'state': 'unknown'}");
    ck_assert_int_eq(driver_count_json(&driver, "{'vote': 'ineligible'}"), losses[_i].lost);
    ck_assert_int_eq(RUN(&driver, "show", "--limit", "2", "k"), NO_QUORUM);

    ck_assert_int_eq(RUN(&driver, "list"), NO_QUORUM);
    driver_assert_output(&driver, "unknown which are held");
    ck_assert_int_eq(RUN(&driver, "list", "--json"), NO_QUORUM);
    driver_expect_json(&driver, "{'result': 'quarantined'}");
    expect_no_output("\"locks\"");

    ck_assert_int_eq(RUN(&driver, "release", "--force", "k"), NO_QUORUM);
    expect_no_output("not locked");
}
END_TEST

/* An older value on the restarted node, as from a snapshot, is no better evidence than none. */
START_TEST(test_one_quarantined_node_can_hide_a_bare_quorum)
{
    lose_key(3, 1);
    if (_i == 1)
        servers_command(0, "SET", "k", "older", "PX", "600000", NULL);
    ck_assert_int_eq(RUN(&driver, "show", "k"), 0);
    ck_assert_int_eq(RUN(&driver, "show", "other"), 1);
    servers_command(1, "DEL", "k", NULL);
    ck_assert_int_eq(RUN(&driver, "show", "k"), NO_QUORUM);
    ck_assert_int_eq(RUN(&driver, "list"), 0);
    driver_assert_output(&driver, "(unknown, may be held)");
    servers_command(2, "DEL", "k", NULL);
    ck_assert_int_eq(RUN(&driver, "show", "k"), 1);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("cli data loss");
    TCase *tests = test_add_case(suite, "data loss", NULL, servers_stop);

    tcase_add_loop_test(tests, test_a_lost_key_is_unknown, 0, sizeof losses / sizeof losses[0]);
    tcase_add_loop_test(tests, test_one_quarantined_node_can_hide_a_bare_quorum, 0, 2);
    driver_use(REDLOCK_CLI_PATH);
    return test_run_suite(suite);
}
