/*
 * A client reports and tolerates a real server that refuses writes, and reports no healthy one.
 */
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>

#include "cluster_fixture.h"
#include "proxy.h"
#include "slots.h"
#include "support.h"

enum {
    NODES = 3,
    LOCKS = 5,
    VARIANTS = 4 /* with and without fencing, and with and without Sentinel */
};

static const char *topic; /* of the warnings to record */
static atomic_int warnings;
static char first_warning[1024];

static void record_warning(void *context, int level, const char *line)
{
    (void)context;
    if (level != REDLOCK_LOG_WARNING || strstr(line, topic) == NULL)
        return;
    if (warnings == 0)
        (void)snprintf(first_warning, sizeof first_warning, "%s", line);
    warnings++;
}

static void set_up_log(void)
{
    set_up();
    options.log = record_warning;
    topic = "refused a lock request";
    warnings = 0;
}

/* Make the snapshots of server 0 fail, which needs an unwritable directory. */
static void fail_snapshot(void)
{
    servers_configure(0, "save", "3600 1000000");
    (void)servers_command(0, "BGSAVE", NULL);
    AWAIT(strstr(servers_command(0, "INFO", "persistence", NULL), "bgsave_status:err") != NULL);
}

static void fill_memory(void)
{
    servers_configure(0, "maxmemory", "1");
}

static void require_replica(void)
{
    servers_configure(0, "min-replicas-to-write", "1");
}

static void deny_writes(void)
{
    EXPECT_OK(0, "ACL", "SETUSER", "default", "-set", "-eval");
}

static const struct fault {
    void (*inject)(void);
    const char *error;
} faults[] = {{fail_snapshot, "MISCONF"},
              {fill_memory, "OOM"},
              {require_replica, "NOREPLICAS"},
              {deny_writes, "NOPERM"}};

enum {
    FAULTS = sizeof faults / sizeof faults[0]
};

START_TEST(test_refusing_node_causes_one_warning)
{
    static const char *const unwritable[] = {"--dir", "/proc", NULL};
    const struct fault *fault = &faults[_i / VARIANTS % FAULTS];
    bool has_sentinel = (_i & 2) != 0;
    const char *uris[NODES];

    REQUIRE_VERSION(_i / VARIANTS / FAULTS);
    request.options.fence = _i & 1;
    servers_start(NODES + has_sentinel);
    servers_kill(0);
    servers_restart_with(0, unwritable);
    memcpy(uris, servers_uris(), sizeof uris);
    if (has_sentinel) {
        servers_make_sentinels(NODES, 1, 0, 0);
        uris[0] = servers_sentinel_uri();
    }
    client = new_client(uris, NODES, &options);
    AWAIT(is_idle_with_nodes(client, NODES));

    fault->inject();
    if (fault->inject == require_replica && request.options.fence)
        REQUIRE_FEATURE(
            *servers_command(0, "EVAL", "return redis.call('SET', 'x', 1)", "0", NULL) == '-',
            "min-replicas-to-write for scripts");
    for (int i = 0; i < LOCKS; i++)
        assert_rc(try_lock(client, &request), REDLOCK_OK);
    AWAIT(stats_of(client).refusals >= LOCKS && warnings > 0);
    ck_assert_int_eq(warnings, 1);
    ck_assert_msg(strstr(first_warning, servers_address(0)) == first_warning &&
                      strstr(first_warning, fault->error) != NULL,
                  "%s", first_warning);
}
END_TEST

/* The error arrives on a connection for WAIT, or on one for BLPOP. */
START_TEST(test_warning_names_the_primary_of_an_auxiliary_connection)
{
    redlock_lock *lock;

    servers_start_sentinel(0, 1);
    if (_i == 0) {
        options.replicas = 1;
        fill_memory();
    } else {
        topic = "wake-ups failed";
        EXPECT_OK(0, "SET", "job", "another owner");
        EXPECT_OK(0, "ACL", "SETUSER", "default", "-blpop");
    }
    client = connect_to(servers_sentinel_uri());
    request.options.wait_ms = UNREACHED_MS;
    lock = start_acquire(client, "job", &request);
    AWAIT(warnings > 0);
    ck_assert_msg(strstr(first_warning, servers_address(0)) == first_warning, "%s", first_warning);
    (void)redlock_release(lock, NULL);
}
END_TEST

START_TEST(test_new_client_awaits_the_node_that_can_replace_a_refusing_one)
{
    struct proxy *far;
    redlock_lock *lock;

    servers_start(NODES);
    fill_memory();
    far = proxy_new(servers_port(2));
    proxy_set(far, PROXY_REPLIES, PROXY_HOLD);
    client = new_client((const char *[]){servers_uri(0), servers_uri(1), proxy_uri(far)}, NODES,
                        &options);
    lock = start_acquire(client, "job", &request);
    AWAIT(warnings > 0);
    proxy_set(far, PROXY_REPLIES, PROXY_PASS);
    assert_rc(await_result(lock), REDLOCK_OK);
    assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
    AWAIT(is_idle_with_nodes(client, NODES));
    proxy_free(far);
}
END_TEST

/* Hold "a" while the other client tries it and then waits for it. Call `disturb` meanwhile. */
static void hand_over(void (*disturb)(void))
{
    struct lock_request waiting = request;
    redlock_lock *lock = acquire_key(client, "a", &request), *next;

    waiting.options.wait_ms = UNREACHED_MS;
    assert_rc(try_key(other, "a", &request), REDLOCK_BUSY);
    next = start_acquire(other, "a", &waiting);
    AWAIT(servers_blocked_all() > 0);
    disturb();
    assert_rc(redlock_extend(lock, 0, test_error()), REDLOCK_OK);
    assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
    assert_rc(await_result(next), REDLOCK_OK);
    assert_rc(redlock_release(next, test_error()), REDLOCK_OK);
}

static void assert_no_refusals(void)
{
    ck_assert_msg(warnings == 0, "%s", first_warning);
    ck_assert_uint_eq(stats_of(client).refusals + stats_of(other).refusals, 0);
}

static void flush_scripts(void)
{
    EXPECT_OK(0, "SCRIPT", "FLUSH");
}

START_TEST(test_healthy_node_causes_no_warning)
{
    REQUIRE_VERSION(_i);
    servers_start(1);
    client = connect_to(servers_uri(0));
    other = connect_to(servers_uri(0));
    hand_over(flush_scripts);
    request.options.fence = 1;
    hand_over(flush_scripts);
    request.options = (redlock_lock_options){.permits = 1};
    hand_over(flush_scripts);
    assert_no_refusals();
}
END_TEST

/* A fenced acquire has two keys, so it gets TRYAGAIN while its slot is migrating. */
static void migrate_slot(void)
{
    int slot = slots_of_key("a");

    slots_begin_migration(slot, 1, 2, 0);
    slots_move_keys(slot, 1, 2, 0);
    assert_rc(try_key(client, "{a}fenced", &request), REDLOCK_NO_QUORUM);
    ck_assert_ptr_nonnull(strstr(test_error()->message, "TRYAGAIN"));
    slots_end_migration(slot, 1, 2, 0);
}

START_TEST(test_reshard_causes_no_warning)
{
    REQUIRE_VERSION(_i);
    start_and_connect(0);
    request.options.fence = 1;
    hand_over(migrate_slot);
    assert_no_refusals();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("refused writes");
    TCase *t = test_add_case(suite, "warnings", set_up_log, tear_down);

    tcase_add_loop_test(t, test_refusing_node_causes_one_warning, 0,
                        SERVERS_VERSIONS * FAULTS * VARIANTS);
    tcase_add_loop_test(t, test_warning_names_the_primary_of_an_auxiliary_connection, 0, 2);
    tcase_add_test(t, test_new_client_awaits_the_node_that_can_replace_a_refusing_one);
    tcase_add_loop_test(t, test_healthy_node_causes_no_warning, 0, SERVERS_VERSIONS);
    tcase_add_loop_test(t, test_reshard_causes_no_warning, 0, SERVERS_VERSIONS);
    return test_run_suite(suite);
}
