/*
 * Owner labels, listing and forced release.
 */
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "locking.h"
#include "proxy.h"
#include "redlock_admin.h"
#include "servers.h"
#include "strict_mode.h"
#include "support.h"
#include "tls_servers.h"

#define DIGEST "0123456789abcdef0123456789abcdef"
#define LABEL DIGEST DIGEST "web-1.example:42" /* the longest label */

enum {
    NODES = 3,
    TTL_MS = 600000
};

static redlock_client *client;
static const char *const *uris;
static redlock_options options;
static struct lock_request request;

/* The result of the latest list_locks(). */
static struct {
    int count, held;
    char keys[64]; /* the first keys, each followed by a space */
    redlock_inspection last;
} listed;

/* Replace the client with one that uses the current options. */
static void reconnect(void)
{
    redlock_client_free(client);
    client = new_client(uris, NODES, &options);
    AWAIT(is_idle_with_nodes(client, NODES));
}

static void set_up(void)
{
    servers_start(NODES);
    uris = servers_uris();
    options = options_with_timeouts(UNREACHED_MS);
    options.label = LABEL;
    request = lock_request(TTL_MS, 0);
    client = NULL;
    reconnect();
}

static void tear_down(void)
{
    redlock_client_free(client);
    servers_stop();
}

static void record_lock(void *context, const char *key, size_t key_len,
                        const redlock_inspection *lock)
{
    size_t used = strlen(listed.keys);

    ck_assert_uint_eq(redlock_health(context, NULL, 0), NODES); /* The client is not locked. */
    (void)snprintf(listed.keys + used, sizeof listed.keys - used, "%.*s ", (int)key_len, key);
    listed.count++;
    listed.held += lock->state == REDLOCK_LOCK_HELD;
    listed.last = *lock;
}

static int list_locks(const char *pattern)
{
    memset(&listed, 0, sizeof listed);
    return redlock_list(client, pattern, record_lock, client, results, NODES, test_error());
}

static int force_release(const char *key, const char *value)
{
    return redlock_force_release(client, key, 0, value, NULL, NULL, 0, test_error());
}

/* Store `value` on a server at the keys from `prefix`1 to `prefix``count`. */
static void fill_server(int server, const char *prefix, const char *count, const char *value)
{
    ck_assert_ptr_null(servers_command(
        server, "EVAL", "for i = 1, ARGV[2] do redis.call('SET', ARGV[1] .. i, ARGV[3]) end", "0",
        prefix, count, value, NULL));
}

START_TEST(test_invalid_labels_are_refused)
{
    redlock_client *refused;

    options.label = LABEL "x";
    assert_rc(redlock_client_new(uris[0], &options, &refused, NULL), REDLOCK_ERR_ARGUMENT);
    options.label = "two\nlines";
    assert_rc(redlock_client_new(uris[0], &options, &refused, NULL), REDLOCK_ERR_ARGUMENT);
}
END_TEST

START_TEST(test_label_survives_fencing_and_import)
{
    char ticket[REDLOCK_TICKET_LEN];
    redlock_inspection inspection;
    redlock_lock *lock;

    request.options.fence = 1;
    assert_rc(redlock_detach(acquire(client, &request), ticket, sizeof ticket, NULL), REDLOCK_OK);
    options.label = "importer";
    reconnect();
    assert_rc(redlock_import(client, "job", ticket, NULL, &lock, NULL), REDLOCK_OK);
    assert_rc(redlock_extend(lock, 0, test_error()), REDLOCK_OK);
    assert_rc(redlock_verify(lock, test_error()), REDLOCK_OK);
    assert_rc(redlock_inspect(client, "job", 0, &inspection, NULL, 0, NULL), REDLOCK_OK);
    ck_assert_pstr_eq(redlock_owner_label(inspection.owner), LABEL);
    assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
}
END_TEST

START_TEST(test_other_data_is_neither_listed_nor_released)
{
    for (int i = 0; i < NODES; i++) {
        servers_command(i, "SET", "digest", DIGEST, "PX", "600000", NULL);
        servers_command(i, "SET", "long", DIGEST ":redlock:" LABEL LABEL, NULL);
        servers_command(i, "LPUSH", "queue", "item", NULL);
    }
    assert_rc(list_locks(NULL), REDLOCK_OK);
    ck_assert_int_eq(listed.count, 0);
    assert_rc(force_release("digest", NULL), REDLOCK_ERR_ARGUMENT);
    assert_rc(force_release("long", NULL), REDLOCK_ERR_ARGUMENT);
    assert_rc(force_release("queue", NULL), REDLOCK_ERR_ARGUMENT);
    assert_rc(force_release("missing", NULL), REDLOCK_EXPIRED);
    assert_rc(force_release("digest", "another value"), REDLOCK_BUSY);
    ck_assert_int_eq(servers_with_key("digest"), NODES);
    assert_rc(force_release("digest", DIGEST), REDLOCK_OK);
    ck_assert_int_eq(servers_with_key("digest"), 0);
}
END_TEST

START_TEST(test_list_applies_the_prefix_and_includes_minorities)
{
    redlock_lock *lock;

    options.prefix = "[ab]*?\\:";
    reconnect();
    lock = acquire(client, &request);
    /* Each of these would match if one character of the prefix kept its meaning in a pattern. */
    servers_command(0, "SET", "a*?\\:unrelated", DIGEST ":redlock", NULL);
    servers_command(0, "SET", "[ab]x?\\:unrelated", DIGEST ":redlock", NULL);
    servers_command(0, "SET", "[ab]*x\\:unrelated", DIGEST ":redlock", NULL);
    servers_command(0, "SET", "[ab]*?:unrelated", DIGEST ":redlock", NULL);
    servers_command(0, "SET", "[ab]*?\\:orphan", DIGEST ":redlock", NULL);
    assert_rc(list_locks(NULL), REDLOCK_OK);
    ck_assert_str_eq(listed.keys, "job orphan ");
    ck_assert_int_eq(listed.last.state, REDLOCK_LOCK_FREE);
    ck_assert_int_eq(listed.last.remaining_ms, -1);
    assert_rc(list_locks("j?b"), REDLOCK_OK);
    ck_assert_str_eq(listed.keys, "job ");
    ck_assert_uint_eq(listed.last.votes, NODES);
    ck_assert(listed.last.remaining_ms > 0 && listed.last.remaining_ms <= TTL_MS);
    ck_assert_pstr_eq(redlock_owner_label(listed.last.owner), LABEL);
    assert_rc(force_release("orphan", NULL), REDLOCK_OK);
    ck_assert_int_eq(servers_with_key("[ab]*?\\:orphan"), 0);
    assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
}
END_TEST

START_TEST(test_list_merges_the_nodes_in_byte_order)
{
    static const char *const keys[] = {"\xff", "b", "ab", "a", "B", "1"};

    for (int i = 0; i < 6; i++)
        for (int node = i; node < i + 2; node++)
            servers_command(node % NODES, "SET", keys[i], DIGEST ":redlock", NULL);
    assert_rc(list_locks(NULL), REDLOCK_OK);
    ck_assert_str_eq(listed.keys, "1 B a ab b \xff ");
    ck_assert_int_eq(listed.held, 6);
}
END_TEST

static void expect_binary_key(void *count, const char *key, size_t key_len,
                              const redlock_inspection *lock)
{
    (void)lock;
    ck_assert_uint_eq(key_len, 3);
    ck_assert_mem_eq(key, "a\0b", 4); /* with the terminating NUL */
    ++*(int *)count;
}

START_TEST(test_binary_key_is_listed_and_released)
{
    redlock_lock *lock;
    int count = 0;

    request.options.key_len = 3;
    lock = acquire_key(client, "a\0b", &request);
    assert_rc(redlock_list(client, NULL, expect_binary_key, &count, NULL, 0, test_error()),
              REDLOCK_OK);
    ck_assert_int_eq(count, 1);
    assert_rc(force_release("a", NULL), REDLOCK_EXPIRED);
    assert_rc(redlock_force_release(client, "a\0b", 3, NULL, NULL, NULL, 0, test_error()),
              REDLOCK_OK);
    assert_rc(redlock_release(lock, test_error()), REDLOCK_LOST);
}
END_TEST

START_TEST(test_list_scans_a_large_database_in_steps)
{
    for (int i = 0; i < NODES; i++)
        fill_server(i, "job", "5000", DIGEST ":redlock");
    servers_reset_counts();
    assert_rc(list_locks(NULL), REDLOCK_OK);
    ck_assert_int_eq(listed.count, 5000);
    ck_assert_int_eq(listed.held, 5000);
    ck_assert_int_ge(servers_count(0, "eval"), 3);
    ck_assert_int_eq(servers_count(0, "keys"), 0);
}
END_TEST

START_TEST(test_overlong_pattern_is_refused)
{
    static char pattern[4 * REDLOCK_MAX_KEY_LEN];

    memset(pattern, '?', sizeof pattern - 1);
    assert_rc(list_locks(pattern), REDLOCK_ERR_ARGUMENT);
}
END_TEST

static void *list_in_thread(void *result)
{
    *(int *)result = list_locks(NULL);
    return NULL;
}

START_TEST(test_list_gives_up_on_a_silent_node)
{
    pthread_t thread;
    int result;

    for (int i = 0; i < NODES; i++)
        fill_server(i, "job", "1", DIGEST ":redlock");
    servers_suspend(0);
    ck_assert_int_eq(pthread_create(&thread, NULL, list_in_thread, &result), 0);
    AWAIT(servers_count(1, "scan") > 0 && servers_count(2, "scan") > 0);
    AWAIT(node_health(client, 1).pending + node_health(client, 2).pending == 0);
    skip_client_time(options.response_timeout_ms);
    assert_rc(try_lock(client, &request), REDLOCK_OK); /* wakes the polling thread */
    ck_assert_int_eq(pthread_join(thread, NULL), 0);
    assert_rc(result, REDLOCK_OK);
    ck_assert_int_eq(listed.last.votes, NODES - 1);
}
END_TEST

/* Use only the first server, through a proxy that the caller frees. */
static struct proxy *connect_through_proxy(void)
{
    struct proxy *proxy = proxy_new(servers_port(0));

    redlock_client_free(client);
    client = new_client((const char *[]){proxy_uri(proxy)}, 1, &options);
    AWAIT(is_idle_with_nodes(client, 1));
    servers_command(0, "SET", "job", DIGEST ":redlock:stuck", "EX", "600", NULL);
    return proxy;
}

static void *force_release_in_thread(void *result)
{
    *(int *)result = force_release("job", NULL);
    return NULL;
}

/* In the second iteration, the key is gone and no new owner has come. */
START_TEST(test_forced_release_spares_an_owner_that_came_after_its_read)
{
    const char *next = _i == 0 ? DIGEST ":redlock:next" : NULL;
    struct proxy *proxy = connect_through_proxy();
    long reads = servers_count(0, "get");
    pthread_t thread;
    int result;

    proxy_set(proxy, PROXY_REPLIES, PROXY_HOLD);
    ck_assert_int_eq(pthread_create(&thread, NULL, force_release_in_thread, &result), 0);
    AWAIT(servers_count(0, "get") > reads);
    servers_command(0, next != NULL ? "SET" : "DEL", "job", next, NULL);
    proxy_set(proxy, PROXY_REPLIES, PROXY_PASS);
    ck_assert_int_eq(pthread_join(thread, NULL), 0);
    assert_rc(result, next != NULL ? REDLOCK_BUSY : REDLOCK_EXPIRED);
    ck_assert_pstr_eq(servers_command(0, "GET", "job", NULL), next);
    proxy_free(proxy);
}
END_TEST

START_TEST(test_failed_forced_release_is_retried_in_the_background)
{
    struct proxy *proxy = connect_through_proxy();
    pthread_t thread;
    int result;

    proxy_set_at(proxy, "EVAL", 1, PROXY_REQUESTS, PROXY_SWALLOW);
    ck_assert_int_eq(pthread_create(&thread, NULL, force_release_in_thread, &result), 0);
    proxy_await_command(proxy, "EVAL", 1);
    proxy_refuse(proxy, 1);
    proxy_cut(proxy);
    ck_assert_int_eq(pthread_join(thread, NULL), 0);
    assert_rc(result, REDLOCK_NO_QUORUM);
    ck_assert(has_key(0));
    proxy_refuse(proxy, 0);
    AWAIT(!has_key(0));
    proxy_free(proxy);
}
END_TEST

START_TEST(test_list_splits_long_keys_into_pages)
{
    char prefix[REDLOCK_MAX_KEY_LEN - 2] = "";

    memset(prefix, 'k', sizeof prefix - 1);
    fill_server(0, prefix, "600", DIGEST ":redlock");
    assert_rc(list_locks(NULL), REDLOCK_OK);
    ck_assert_int_eq(listed.count, 600);
}
END_TEST

START_TEST(test_list_finds_locks_among_a_million_keys_with_a_node_down)
{
    static redlock_lock *locks[1000];

    REQUIRE_TIER(TEST_TIER_FULL);
    acquire_all(client, locks, 1000, 100, &request);
    servers_kill(2);
    for (int batch = 0; batch < 100; batch++) {
        char prefix[32];

        (void)snprintf(prefix, sizeof prefix, "cache:%d:", batch);
        fill_server(0, prefix, "10000", DIGEST);
        fill_server(1, prefix, "10000", DIGEST);
    }
    assert_rc(list_locks(NULL), REDLOCK_OK);
    printf("scanned a million keys in %d ms\n", (int)(results[0].elapsed_us / 1000));
    ck_assert_int_eq(listed.count, 1000);
    ck_assert_int_eq(listed.held, 1000);
    ck_assert_int_eq(servers_count(0, "keys"), 0);
    release_all(locks, 1000, 100);
}
END_TEST

START_TEST(test_list_and_forced_release_need_a_quorum)
{
    for (int i = 0; i < NODES; i++)
        fill_server(i, "job", "2", DIGEST ":redlock");
    servers_kill(0);
    assert_rc(force_release("job1", NULL), REDLOCK_OK);
    assert_rc(list_locks(NULL), REDLOCK_OK);
    ck_assert_str_eq(listed.keys, "job2 ");
    ck_assert_int_eq(results[0].vote, REDLOCK_VOTE_DOWN);
    servers_command(1, "ACL", "SETUSER", "default", "-@write", NULL);
    assert_rc(force_release("job2", NULL), REDLOCK_ERR_AUTH);
    servers_kill(2);
    assert_rc(force_release("job2", NULL), REDLOCK_NO_QUORUM);
    assert_rc(list_locks(NULL), REDLOCK_NO_QUORUM);
    ck_assert_int_eq(listed.count, 0);
}
END_TEST

START_TEST(test_new_client_waits_for_a_quorum_beyond_the_node_timeout)
{
    redlock_client_free(client);
    for (int i = 0; i < NODES; i++)
        servers_command(i, "CLIENT", "PAUSE", "200", NULL);
    options.node_timeout_ms = 1;
    client = new_client(uris, NODES, &options);
    assert_rc(list_locks(NULL), REDLOCK_OK);
}
END_TEST

/* The versions word their ACL errors differently. */
static const char *const versions[] = {NULL, "redis-6.0", "redis-8.6", "valkey-9.1"};

START_TEST(test_list_skips_denied_keys_but_reports_denied_commands)
{
    if (!servers_require(versions[_i]))
        return;
    tear_down();
    set_up();
    (void)servers_use(NULL);
    fill_server(0, "job", "3", DIGEST ":redlock");
    servers_command(0, "ACL", "SETUSER", "default", "resetkeys", "~job2", "-@all", "+acl", "+eval",
                    "+scan", "+getrange", "+pttl", NULL);
    assert_rc(list_locks(NULL), REDLOCK_OK);
    ck_assert_str_eq(listed.keys, "job2 ");
    servers_command(0, "ACL", "SETUSER", "default", "-getrange", NULL);
    assert_rc(list_locks(NULL), REDLOCK_OK);
    ck_assert_msg(strstr(results[0].text, "grant +eval +scan +getrange"), "%s", results[0].text);
}
END_TEST

START_TEST(test_list_and_forced_release_work_over_tls)
{
    REQUIRE_TIER(TEST_TIER_CI);
    if (!REDLOCK__HAS_TLS)
        SKIP("this build has no TLS");
    servers_stop();
    tls_files_make();
    tls_servers_start(NODES);
    uris = tls_uris();
    options.ca_file = tls_file("ca.crt");
    reconnect();
    for (int i = 0; i < NODES; i++)
        fill_server(i, "job", "2000", DIGEST ":redlock");
    assert_rc(force_release("job1", NULL), REDLOCK_OK);
    assert_rc(list_locks(NULL), REDLOCK_OK);
    ck_assert_int_eq(listed.held, 1999);
}
END_TEST

START_TEST(test_forced_release_wakes_a_waiter_with_a_larger_fencing_token)
{
    redlock_client *waiter;
    redlock_lock *stuck, *next;
    redlock_inspection released;

    request.options.fence = 1;
    stuck = acquire(client, &request);
    AWAIT(is_idle_with_nodes(client, NODES));
    waiter = new_client(uris, NODES, &options);
    AWAIT(is_idle_with_nodes(waiter, NODES));
    request.options.wait_ms = REDLOCK_WAIT_FOREVER;
    assert_rc(redlock_start_acquire(waiter, "job", TTL_MS, &request.options, &next, NULL),
              REDLOCK_OK);
    AWAIT(servers_with_key("libredlock:waiting:{job}") == 1 && is_idle_with_nodes(waiter, NODES));

    assert_rc(redlock_force_release(client, "job", 0, NULL, &released, NULL, 0, test_error()),
              REDLOCK_OK);
    ck_assert_pstr_eq(redlock_owner_label(released.owner), LABEL);
    AWAIT(servers_count_all("lpush") ==
          1); /* It can overtake the release, so the waiter polls too. */
    AWAIT(redlock_is_held(next));
    ck_assert_int_gt(redlock_fencing_token(next), redlock_fencing_token(stuck));
    assert_rc(redlock_release(stuck, test_error()), REDLOCK_LOST);
    assert_rc(redlock_release(next, test_error()), REDLOCK_OK);
    redlock_client_free(waiter);
}
END_TEST

START_TEST(test_default_label_names_the_process)
{
    char owner[REDLOCK_OWNER_LEN], host[65] = "", expected[REDLOCK_OWNER_LEN] = "";
    redlock_lock *lock;

    ck_assert_int_eq(gethostname(host, sizeof host), 0);
    if (_i == 0)
        (void)snprintf(expected, sizeof expected, "%s:%d", host, (int)getpid());
    options.label = _i == 0 ? NULL : "";
    reconnect();
    lock = acquire(client, &request);
    ck_assert_int_gt(redlock_owner(lock, owner, sizeof owner), 0);
    ck_assert_str_eq(redlock_owner_label(owner), expected);
    assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
}
END_TEST

START_TEST(test_values_that_look_alike_are_different_owners)
{
    static const char *const scripts[] = {
        "redis.call('SET', 'job', string.char(128 + ARGV[1]))",
        "redis.call('SET', 'job', string.rep('a', 300) .. ARGV[1])",
        "redis.call('SET', 'job', '" DIGEST ":redlock:' .. string.char(128 + ARGV[1]))"};
    redlock_inspection found;

    for (int i = 0; i < NODES; i++)
        (void)servers_command(i, "EVAL", scripts[_i], "0", (char[]){(char)('0' + i), 0}, NULL);
    assert_rc(redlock_inspect(client, "job", 0, &found, NULL, 0, test_error()), REDLOCK_OK);
    ck_assert_uint_eq(found.votes, 1);
    assert_rc(list_locks(NULL), REDLOCK_OK);
    ck_assert_int_eq(listed.held, 0);
    (void)servers_command(1, "EVAL", scripts[_i], "0", "0", NULL);
    assert_rc(redlock_inspect(client, "job", 0, &found, NULL, 0, test_error()), REDLOCK_OK);
    ck_assert_int_eq(found.state, REDLOCK_LOCK_HELD);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("owners");
    TCase *tcase = test_add_case(suite, "owners", set_up, tear_down);

    tcase_set_timeout(tcase, 300);
    tcase_add_loop_test(tcase, test_default_label_names_the_process, 0, 2);
    tcase_add_loop_test(tcase, test_values_that_look_alike_are_different_owners, 0, 3);
    tcase_add_test(tcase, test_invalid_labels_are_refused);
    tcase_add_test(tcase, test_label_survives_fencing_and_import);
    tcase_add_test(tcase, test_other_data_is_neither_listed_nor_released);
    tcase_add_test(tcase, test_list_applies_the_prefix_and_includes_minorities);
    tcase_add_test(tcase, test_list_splits_long_keys_into_pages);
    tcase_add_test(tcase, test_list_finds_locks_among_a_million_keys_with_a_node_down);
    tcase_add_test(tcase, test_list_and_forced_release_need_a_quorum);
    tcase_add_loop_test(tcase, test_list_skips_denied_keys_but_reports_denied_commands, 0,
                        sizeof versions / sizeof versions[0]);
    tcase_add_test(tcase, test_list_and_forced_release_work_over_tls);
    tcase_add_test(tcase, test_forced_release_wakes_a_waiter_with_a_larger_fencing_token);
    tcase_add_test(tcase, test_new_client_waits_for_a_quorum_beyond_the_node_timeout);
    tcase_add_test(tcase, test_list_merges_the_nodes_in_byte_order);
    tcase_add_test(tcase, test_binary_key_is_listed_and_released);
    tcase_add_test(tcase, test_list_scans_a_large_database_in_steps);
    tcase_add_test(tcase, test_overlong_pattern_is_refused);
    tcase_add_test(tcase, test_list_gives_up_on_a_silent_node);
    tcase_add_loop_test(tcase, test_forced_release_spares_an_owner_that_came_after_its_read, 0, 2);
    tcase_add_test(tcase, test_failed_forced_release_is_retried_in_the_background);
    return test_run_suite(suite);
}
