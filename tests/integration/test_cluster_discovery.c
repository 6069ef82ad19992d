/*
 * How a client finds the members of a real cluster, and lists the locks on all of them.
 */
#include <string.h>

#include "cluster_fixture.h"
#include "slots.h"
#include "strict_mode.h"
#include "support.h"

/* ---- Listing ------------------------------------------------------------ */

static void append_key(void *context, const char *key, size_t key_len,
                       const redlock_inspection *lock)
{
    ck_assert_int_eq(lock->state, REDLOCK_LOCK_HELD);
    ck_assert_uint_eq(key_len, 1);
    strcat(context, key);
}

static void expect_list(const char *expected)
{
    char listed[16] = "";

    assert_rc(redlock_list(other, NULL, append_key, listed, NULL, 0, test_error()), REDLOCK_OK);
    ck_assert_str_eq(listed, expected);
}

START_TEST(test_list_and_forced_release_reach_every_shard)
{
    REQUIRE_VERSION(_i);
    start_and_connect(0);
    for (int i = 0; i < SHARDS; i++)
        (void)acquire_key(client, keys[i], &request);
    expect_list("abc");
    slots_begin_migration(slots_of_key(keys[2]), 1, 2, 0);
    expect_list("abc");
    slots_move_keys(slots_of_key(keys[2]), 1, 2, 0);
    expect_list("abc");
    for (int i = 0; i < SHARDS; i++)
        assert_rc(redlock_force_release(other, keys[i], 0, NULL, NULL, NULL, 0, test_error()),
                  REDLOCK_OK);
    expect_list("");
}
END_TEST

START_TEST(test_list_includes_a_new_shard_that_imports_its_first_slot)
{
    int slot;

    REQUIRE_VERSION(_i);
    servers_start(2);
    servers_make_cluster(0, 1, 0);
    servers_join_cluster(1);
    client = connect_to(servers_uri(SEED));
    (void)acquire_key(client, keys[0], &request);
    slot = slots_of_key(keys[0]);
    slots_begin_migration(slot, 1, 0, 1);
    slots_move_keys(slot, 1, 0, 1);
    other = connect_to(servers_uri(SEED));
    expect_list(keys[0]);
}
END_TEST

START_TEST(test_list_fails_if_a_stranger_has_taken_the_address_of_a_shard)
{
    char listed[16] = "";

    REQUIRE_VERSION(_i);
    servers_start_cluster(SHARDS, 0);
    servers_reset_member(2, SEED);
    other = connect_to(servers_uri(SEED));
    assert_rc(redlock_list(other, NULL, append_key, listed, NULL, 0, test_error()),
              REDLOCK_NO_QUORUM);
    ck_assert_msg(strstr(test_error()->message, "noaddr") != NULL, "%.900s", test_error()->message);
}
END_TEST

START_TEST(test_list_needs_a_seed_that_knows_a_shard)
{
    char listed[16] = "", uri[128];

    REQUIRE_VERSION(_i);
    servers_start(2);
    servers_make_cluster(0, 1, 0);
    EXPECT_OK(0, "CLUSTER", "RESET", "SOFT");
    servers_make_cluster(1, 1, 0);
    client = connect_to(servers_uri(0));
    assert_rc(redlock_list(client, NULL, append_key, listed, NULL, 0, test_error()),
              REDLOCK_NO_QUORUM);
    ck_assert_msg(strstr(test_error()->message, "no hash slots") != NULL, "%.900s",
                  test_error()->message);

    (void)snprintf(uri, sizeof uri, "%s?addr=%s", servers_uri(0), servers_address(1));
    other = connect_to(uri);
    expect_list("");
    (void)acquire_key(other, keys[0], &request);
    expect_list(keys[0]);
}
END_TEST

START_TEST(test_list_fails_without_one_shard)
{
    char listed[16] = "";

    REQUIRE_VERSION(_i);
    start_and_connect(0);
    (void)acquire_key(client, keys[0], &request);
    /* Most versions now refuse to read the key, which the list must not silently omit. */
    EXPECT_OK(1, "ACL", "SETUSER", "default", "-asking");
    slots_begin_migration(slots_of_key(keys[0]), 1, 0, 1);
    slots_move_keys(slots_of_key(keys[0]), 1, 0, 1);
    if (redlock_list(other, NULL, append_key, listed, NULL, 0, test_error()) == REDLOCK_OK)
        ck_assert_str_eq(listed, keys[0]);
    listed[0] = '\0';
    slots_end_migration(slots_of_key(keys[0]), 1, 0, 1);

    servers_kill(2);
    assert_rc(redlock_list(other, NULL, append_key, listed, NULL, 0, test_error()),
              REDLOCK_NO_QUORUM);
    ck_assert_msg(strstr(test_error()->message, servers_address(2)) != NULL, "%.900s",
                  test_error()->message);
    ck_assert_str_eq(listed, "");
}
END_TEST

/* ---- Discovery ---------------------------------------------------------- */

START_TEST(test_denied_slot_map_names_the_permission)
{
    char listed[16] = "", uri[64];

    REQUIRE_VERSION(_i);
    servers_start_cluster(SHARDS, 0);
    for (int i = 0; i < SHARDS; i++)
        EXPECT_OK(i, "ACL", "SETUSER", "app", "on", ">secret", "~*", "+@all", "-cluster");
    (void)snprintf(uri, sizeof uri, "redis://app:secret@%s", servers_address(SEED));
    assert_rc(redlock_client_new(uri, &(redlock_options){.connect_timeout_ms = 60000}, &client,
                                 test_error()),
              REDLOCK_OK);
    assert_rc(try_lock_key(client, "job"), REDLOCK_ERR_AUTH);
    assert_rc(redlock_list(client, NULL, append_key, listed, NULL, 0, test_error()),
              REDLOCK_ERR_AUTH);
    ck_assert_msg(strstr(test_error()->message, "grant +cluster|nodes") != NULL, "%.900s",
                  test_error()->message);
}
END_TEST

START_TEST(test_further_seed_replaces_a_dead_one)
{
    char uri[128];

    REQUIRE_VERSION(_i);
    servers_start_cluster(SHARDS, 0);
    (void)snprintf(uri, sizeof uri, "%s?addr=%s", servers_refused(), servers_address(1));
    client = connect_to(uri);
    use_other_shards(-1);
}
END_TEST

START_TEST(test_first_call_passes_over_a_frozen_seed)
{
    char uri[128];

    servers_start_cluster(SHARDS, 0);
    (void)snprintf(uri, sizeof uri, "%s?addr=%s", servers_uri(SEED), servers_address(1));
    servers_suspend(SEED);
    options.connect_timeout_ms = 4000;
    client = connect_to(uri);
    use_other_shards(SEED);
}
END_TEST

START_TEST(test_client_returns_to_the_only_member_after_its_seed_has_left)
{
    char id[64];

    REQUIRE_VERSION(_i);
    servers_start(2);
    servers_make_cluster(0, 1, 0);
    servers_join_cluster(1);
    client = connect_to(servers_uri(SEED));
    assert_rc(try_key(client, keys[0], &request), REDLOCK_OK); /* It has read the slot map. */
    (void)snprintf(id, sizeof id, "%s", servers_command(SEED, "CLUSTER", "MYID", NULL));
    servers_kill(SEED);
    EXPECT_OK(1, "CLUSTER", "FORGET", id);
    servers_add_slots(1, 0, SLOT_COUNT);
    AWAIT_WITHIN(SLOW_MS, try_key(client, keys[0], &request) == REDLOCK_OK);
    (void)servers_command(1, "CLIENT", "KILL", "TYPE", "normal", NULL);
    AWAIT(try_key(client, keys[1], &request) == REDLOCK_OK);
}
END_TEST

START_TEST(test_cluster_is_one_node_with_one_vote)
{
    const char *uris[3];
    redlock_lock *lock;

    REQUIRE_VERSION(_i);
    servers_start(SHARDS + 1);
    servers_make_cluster(0, SHARDS, 0);
    other = new_client(servers_uris(), 2, &options);
    assert_rc(try_key(other, keys[2], &request), REDLOCK_ERR_MISCONFIGURED);

    uris[0] = servers_uri(SEED);
    uris[1] = servers_uri(SHARDS);
    uris[2] = servers_refused();
    client = new_client(uris, 3, &options);
    for (int i = 0; i < SHARDS; i++) {
        lock = acquire_key(client, numbered_key(i, 0), &request);
        ck_assert(stores_key(i, numbered_key(i, 0)) && stores_key(SHARDS, numbered_key(i, 0)));
        ck_assert_int_eq(redlock_spare_nodes(lock), 0);
    }
}
END_TEST

/* The loop covers a removed member that is or is not the seed, on each version. */
START_TEST(test_removed_member_does_not_lead_to_another_cluster)
{
    enum {
        REMOVED = 2,
        FOREIGN
    };
    redlock_lock *held, *awaited;
    char id[64];

    REQUIRE_VERSION(_i / 2);
    servers_start(FOREIGN + 1);
    servers_make_cluster(0, 2, 0);
    servers_join_cluster(REMOVED);
    servers_make_cluster(FOREIGN, 1, 0);
    client = connect_to(servers_uri(_i % 2 == 0 ? SEED : REMOVED));
    other = connect_to(servers_uri(_i % 2 == 0 ? SEED : REMOVED));
    request.options.renew = 1;
    held = acquire(client, &request);
    assert_rc(try_lock(other, &request), REDLOCK_BUSY);
    request.options.wait_ms = REDLOCK_WAIT_FOREVER;
    awaited = start_acquire(other, "job", &request);

    /* This is what redis-cli --cluster del-node does. */
    (void)snprintf(id, sizeof id, "%s", servers_command(REMOVED, "CLUSTER", "MYID", NULL));
    for (int i = 0; i < REMOVED; i++)
        EXPECT_OK(i, "CLUSTER", "FORGET", id);
    EXPECT_OK(REMOVED, "CLUSTER", "RESET", "SOFT");
    servers_join_cluster(REMOVED);

    servers_reset_counts();
    AWAIT_WITHIN(SLOW_MS, servers_count(0, "cluster") + servers_count(1, "cluster") >= 6);
    assert_rc(redlock_extend(held, 0, test_error()), REDLOCK_OK);
    assert_rc(redlock_poll_result(awaited, NULL), REDLOCK_PENDING);
    assert_rc(redlock_release(held, test_error()), REDLOCK_OK);
    assert_rc(await_result(awaited), REDLOCK_OK);
    ck_assert_int_eq(count_keys(FOREIGN), 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("cluster_discovery");
    TCase *discovery = test_add_case(suite, "discovery", set_up, tear_down);
    const int n = SERVERS_VERSIONS;

    tcase_add_loop_test(discovery, test_list_and_forced_release_reach_every_shard, 0, n);
    tcase_add_loop_test(discovery, test_list_includes_a_new_shard_that_imports_its_first_slot, 0,
                        n);
    tcase_add_loop_test(discovery, test_list_fails_if_a_stranger_has_taken_the_address_of_a_shard,
                        0, n);
    tcase_add_loop_test(discovery, test_list_needs_a_seed_that_knows_a_shard, 0, n);
    tcase_add_loop_test(discovery, test_list_fails_without_one_shard, 0, n);
    tcase_add_loop_test(discovery, test_denied_slot_map_names_the_permission, 0, n);
    tcase_add_loop_test(discovery, test_further_seed_replaces_a_dead_one, 0, n);
    tcase_add_test(discovery, test_first_call_passes_over_a_frozen_seed);
    tcase_add_loop_test(discovery, test_client_returns_to_the_only_member_after_its_seed_has_left,
                        0, n);
    tcase_add_loop_test(discovery, test_cluster_is_one_node_with_one_vote, 0, n);
    tcase_add_loop_test(discovery, test_removed_member_does_not_lead_to_another_cluster, 0, 2 * n);
    return test_run_suite(suite);
}
