/*
 * Membership: initializing, restarting and replacing nodes.
 *
 * Tests in which init waits for a quarantine use a maximum TTL of one second. The others use one
 * minute, and move the server clocks if the quarantine has to end.
 */
#include <check.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "driver.h"
#include "servers.h"
#include "worker.h"

enum {
    N = 5,
    SPARE = N, /* a server outside the initial node list */
    TEXT_LEN = 256
};

#define RECORD_KEY "libredlock:nodes"
#define KEYS_AFTER_INIT "2" /* the membership record and the fencing epoch */
#define KEYS_WITH_LOCK "3"

static struct driver driver, other;

static void set_up(void)
{
    servers_start_with_clocks(N + 1);
    driver_set_nodes(servers_uris(), N);
}

static void set_up_durable(void)
{
    servers_start_durable(N + 1);
    driver_set_nodes(servers_uris(), N);
    driver_init_nodes();
}

/* Return the membership record of node i, or "" if it has none. */
static const char *read_record(int i, char text[TEXT_LEN])
{
    const char *value = servers_command(i, "GET", RECORD_KEY, NULL);

    snprintf(text, TEXT_LEN, "%s", value ? value : "");
    return text;
}

static int count_records(void)
{
    return servers_with_key(RECORD_KEY);
}

static int record_has(int i, const char *part)
{
    char text[TEXT_LEN];

    return strstr(read_record(i, text), part) != NULL;
}

static void init_with_short_ttl(void)
{
    ck_assert_int_eq(RUN(&driver, "init", "--assume-no-locks", "--max-ttl", "1s"), 0);
}

/* The servers time a quarantine, so moving their clocks between two commands ends it. */
static void skip_quarantine(void)
{
    for (int i = 0; i < N; i++)
        servers_clock_step(i, 70000);
}

static void restart_empty(int i)
{
    servers_kill(i);
    servers_restart(i);
}

/* Return the number of nodes that can vote for a new client. */
static int64_t count_voters(void)
{
    const char *at;

    RUN(&other, "show", "--json");
    at = strstr(other.out.bytes, "\"voters\":");
    ck_assert_ptr_nonnull(at);
    return strtoll(at + strlen("\"voters\":"), NULL, 10);
}

/* ---- initialization ------------------------------------------------------ */

START_TEST(test_uninitialized_nodes_cannot_vote)
{
    setenv("REDLOCK_MAX_TTL", "1m", 1);
    ck_assert_int_eq(RUN(&driver, "acquire", "k"), 69);
    driver_assert_output(&driver, "no quorum for 'k': 0 of 5 nodes voted, 5 cannot vote");
    for (int i = 0; i < N; i++)
        driver_assert_output(&driver, servers_address(i));
    driver_assert_output(&driver, "can vote in ");
    driver_assert_output(&driver, "redlock init --assume-no-locks");
    driver_assert_output(&driver, "a quorum can vote in ");
    ck_assert_int_eq(RUN(&driver, "acquire", "--json", "k"), 69);
    driver_assert_output(&driver, "\"vote\":\"ineligible\"");
    ck_assert_int_eq(RUN(&driver, "show"), 69);
    driver_assert_output(&driver, "0 of 5 nodes can vote, quorum is 3; a quorum can vote in ");
    START(&driver, "run", "k", "--", "true");
    driver_expect(&driver, "waiting for 'k': too few nodes can vote (");
    kill(driver.pid, SIGTERM);
    ck_assert_int_eq(driver_wait(&driver), 128 + SIGTERM);
}
END_TEST

START_TEST(test_init_is_idempotent)
{
    char before[N][TEXT_LEN], after[TEXT_LEN];

    ck_assert_int_eq(RUN(&driver, "init", "--assume-no-locks", "--max-ttl", "1m"), 0);
    ck_assert_int_eq(driver_count(driver.out.bytes, ": initialized\n"), N);
    ck_assert_str_eq(driver.err.bytes, "");
    for (int i = 0; i < N; i++)
        ck_assert_int_gt((int)strlen(read_record(i, before[i])), 0);
    ck_assert_int_eq(RUN(&driver, "acquire", "k"), 0);
    ck_assert_int_eq(RUN(&driver, "show"), 0);
    driver_assert_output(&driver, "5 of 5 nodes can vote, quorum is 3\n");

    ck_assert_int_eq(RUN(&driver, "init"), 0);
    ck_assert_int_eq(driver_count(driver.out.bytes, ": already initialized\n"), N);
    ck_assert_int_eq(RUN(&driver, "init", "--assume-no-locks", "--max-ttl", "1m", "--json"), 0);
    driver_assert_output(&driver, "{\"command\":\"init\",\"result\":\"ok\",");
    ck_assert_int_eq(RUN(&driver, "init", "-q"), 0);
    ck_assert_str_eq(driver.out.bytes, "");
    for (int i = 0; i < N; i++)
        ck_assert_str_eq(read_record(i, after), before[i]);
}
END_TEST

START_TEST(test_init_waits_for_earlier_leases)
{
    ck_assert_int_eq(RUN(&driver, "init", "--max-ttl", "1s"), 0);
    driver_assert_output(&driver, "observing 5 nodes for "); /* the time varies */
    driver_assert_output(
        &driver, " s until earlier leases expire; if no lock is held, pass --assume-no-locks");
    ck_assert_int_eq(driver_count(driver.out.bytes, ": initialized\n"), N);
    ck_assert_int_eq(record_has(0, " max_ttl_ms=1000 "), 1);
}
END_TEST

/* A startup script might pass --assume-no-locks again after a crash. */
START_TEST(test_assume_no_locks_does_not_skip_a_quarantine)
{
    int empty = _i;

    driver_init_nodes();
    for (int i = 0; i < empty; i++)
        restart_empty(i);
    START(&driver, "init", "--assume-no-locks", "--max-ttl", "1m");
    driver_expect(&driver, " quarantined node");
    ck_assert_int_eq(count_voters(), N - empty);
    ck_assert_int_eq(count_records(), N - empty);
    kill(driver.pid, SIGINT);
    ck_assert_int_eq(driver_wait(&driver), 128 + SIGINT);
    ck_assert_int_eq(count_records(), N - empty);
}
END_TEST

START_TEST(test_init_waits_for_quarantined_nodes)
{
    init_with_short_ttl();
    restart_empty(0);
    ck_assert_int_eq(RUN(&driver, "init"), 0);
    driver_assert_output(&driver, "waiting "); /* the time varies */
    driver_assert_output(&driver, " s for 1 quarantined node");
    ck_assert_int_eq(driver_count(driver.out.bytes, ": already initialized\n"), N - 1);
    ck_assert_int_eq(driver_count(driver.out.bytes, ": initialized\n"), 1);
    ck_assert_int_eq(count_records(), N);
}
END_TEST

START_TEST(test_signal_ends_the_wait_of_init)
{
    START(&driver, "init", "--max-ttl", "1m");
    driver_expect(&driver, "observing 5 nodes for ");
    kill(driver.pid, SIGINT);
    ck_assert_int_eq(driver_wait(&driver), 128 + SIGINT);
    ck_assert_int_eq(count_records(), 0);

    driver_start_program(&driver, ARGS(REDLOCK_CLI_PATH, "init", "--max-ttl", "1m"), 1);
    driver_expect_times(&driver, " s \x1b[K", 2); /* it counts down */
    driver_type(&driver, "\x03");
    ck_assert_int_eq(driver_wait(&driver), 128 + SIGINT);
    ck_assert_int_eq(count_records(), 0);
}
END_TEST

START_TEST(test_init_with_one_down_writes_nothing)
{
    servers_kill(3);
    ck_assert_int_eq(RUN(&driver, "init", "--assume-no-locks", "--max-ttl", "1m"), 69);
    driver_assert_output(&driver, "init needs all nodes");
    driver_assert_output(&driver, servers_address(3));
    ck_assert_ptr_null(strstr(driver.err.bytes, servers_address(2)));
    ck_assert_int_eq(count_records(), 0);
    ck_assert_int_eq(RUN(&driver, "init", "--assume-no-locks", "--max-ttl", "1m", "--json"), 69);
    driver_assert_output(&driver, "\"result\":\"no_quorum\"");
    ck_assert_str_eq(driver.err.bytes, "");
}
END_TEST

START_TEST(test_init_names_a_missing_permission)
{
    servers_command(2, "ACL", "SETUSER", "default", "-eval", NULL);
    ck_assert_int_eq(RUN(&driver, "init", "--assume-no-locks", "--max-ttl", "1s"), 69);
    driver_assert_output(&driver, "init needs all nodes");
    driver_assert_output(&driver, servers_address(2));
    driver_assert_output(&driver, "grant +eval");
    servers_command(2, "ACL", "SETUSER", "default", "+eval", NULL);
    ck_assert_int_eq(RUN(&driver, "init", "--assume-no-locks", "--max-ttl", "1s"), 0);
    ck_assert_int_eq(count_records(), N);
}
END_TEST

/* ---- misconfiguration ---------------------------------------------------- */

/* Expect acquire, init and show to exit with 78 and print both texts. The quorum must need a
 * misconfigured node, because acquire does not wait long for the handshakes of other nodes. */
static void expect_misconfigured(const char *const *args, const char *text, const char *more)
{
    const char *const commands[][3] = {{"acquire", "k"}, {"init", "--assume-no-locks"}, {"show"}};

    for (size_t i = 0; i < 3; i++) {
        const char *all[DRIVER_MAX_ARGS] = {commands[i][0]};
        size_t count = 1;

        if (commands[i][1])
            all[count++] = commands[i][1];
        for (size_t j = 0; args && args[j]; j++)
            all[count++] = args[j];
        ck_assert_int_eq(driver_run(&driver, all), 78);
        driver_assert_output(&driver, text);
        driver_assert_output(&driver, more);
    }
}

START_TEST(test_duplicate_node_is_misconfigured)
{
    char name[64];

    snprintf(name, sizeof name, "redis://localhost:%d", servers_port(0));
    driver_set_nodes((const char *const[]){servers_uri(0), name, servers_uri(2)}, 3);
    expect_misconfigured(ARGS("--quorum", "3"), "the same server as 127.0.0.1",
                         name + strlen("redis://"));
    ck_assert_int_eq(count_records(), 0);
}
END_TEST

START_TEST(test_a_replica_as_member_is_misconfigured)
{
    servers_replicate(1, 0);
    expect_misconfigured(ARGS("--quorum", "5"), "a replica of another server", servers_address(1));
    ck_assert_int_eq(count_records(), 0);
}
END_TEST

START_TEST(test_client_settings_must_match_the_record)
{
    driver_init_nodes();
    expect_misconfigured(ARGS("--quorum", "4"), "initialized for a quorum of 3", "asks for 4");
    driver_set_nodes(servers_uris(), 3);
    expect_misconfigured(NULL, "initialized as one of 5 nodes", "this list has 3");
    driver_set_nodes(servers_uris(), N);
    ck_assert_int_eq(RUN(&driver, "acquire", "--max-ttl", "1m", "--quorum", "3", "k"), 0);
    ck_assert_int_eq(RUN(&driver, "acquire", "--ttl", "2m", "k2"), 64);
    driver_assert_output(&driver, "renews it automatically");
    ck_assert_int_eq(RUN(&driver, "run", "--ttl", "2m", "k2", "--", "true"), 64);
    driver_assert_output(&driver, "TTL 2m exceeds the maximum TTL of 1m");
}
END_TEST

START_TEST(test_mixed_memberships_are_misconfigured)
{
    for (int first = 0; first <= 3; first += 3) {
        driver_set_nodes(servers_uris() + first, 3);
        ck_assert_int_eq(
            RUN(&driver, "init", "--assume-no-locks", "--max-ttl", "1m", "--quorum", "3"), 0);
    }
    driver_set_nodes(servers_uris() + 1, 3);
    expect_misconfigured(NULL, "belongs to membership ", servers_address(3));
}
END_TEST

/* ---- restarts ------------------------------------------------------------------- */

START_TEST(test_empty_restart_is_quarantined_and_reported)
{
    driver_init_nodes();
    restart_empty(0);
    ck_assert_int_eq(RUN(&driver, "run", "k", "--", "sh", "-c", "exit 5"), 5);
    ck_assert_int_eq(RUN(&driver, "acquire", "-v", "k"), 0);
    ck_assert_ptr_null(servers_command(0, "GET", "k", NULL));
    ck_assert_int_eq(RUN(&driver, "show", "-v", "k"), 0);
    driver_assert_output(
        &driver,
        "cannot vote: has no membership record, so it is new or lost its data; can vote in ");
    ck_assert_int_eq(RUN(&driver, "show"), 0);
    driver_assert_output(&driver, "4 of 5 nodes can vote, quorum is 3\n");
    ck_assert_int_eq(RUN(&driver, "show", "--json", "k"), 0);
    ck_assert_int_eq(driver_count(driver.out.bytes, "\"can_vote\":0,\"can_vote_in_ms\":"), 1);
    ck_assert_int_eq(driver_count(driver.out.bytes, "\"can_vote_in_ms\":0,"), 4);
    ck_assert_int_eq(driver_count(driver.out.bytes, "\"can_vote_in_ms\":-1,"), 0);
    ck_assert_int_eq(driver_count(driver.out.bytes, "\"can_vote\":1,\"can_vote_in_ms\":0,"), 4);
}
END_TEST

START_TEST(test_node_rejoins_after_its_quarantine)
{
    driver_init_nodes();
    restart_empty(0);
    ck_assert_int_eq(RUN(&driver, "acquire", "k"), 0);
    ck_assert_int_eq(count_records(), N - 1);
    ck_assert_int_eq(count_voters(), N - 1);
    skip_quarantine();
    ck_assert_int_eq(count_voters(), N);
    ck_assert_int_eq(count_records(), N);
    ck_assert_int_eq(RUN(&driver, "show"), 0);
    ck_assert_int_eq(driver_count(driver.out.bytes, "its membership record is current"), N);
}
END_TEST

/* The nodes store the start of the quarantine, so it also ends for short-lived clients. */
START_TEST(test_quarantined_majority_is_an_outage)
{
    driver_init_nodes();
    for (int i = 0; i < 3; i++)
        restart_empty(i);
    /* Without --max-ttl, a client that reaches the emptied nodes first stays in standard mode. */
    ck_assert_int_eq(RUN(&driver, "acquire", "--max-ttl", "1m", "k"), 69);
    driver_assert_output(&driver, "0 of 5 nodes voted, 3 cannot vote");
    ck_assert_int_eq(count_voters(), N - 3);
    skip_quarantine();
    ck_assert_int_eq(RUN(&driver, "acquire", "k"), 0);
    ck_assert_int_eq(RUN(&driver, "show"), 0);
}
END_TEST

START_TEST(test_flush_restarts_the_quarantine)
{
    char since[3][TEXT_LEN], key[TEXT_LEN];

    driver_init_nodes();
    restart_empty(0);
    for (int i = 0; i < 3; i++) {
        const char *value;

        ck_assert_int_eq(count_voters(), N - 1);
        snprintf(key, sizeof key, "%s", servers_command(0, "KEYS", "libredlock:*", NULL));
        key[strcspn(key, "\n")] = '\0';
        value = servers_command(0, "GET", key, NULL);
        ck_assert_ptr_nonnull(value);
        snprintf(since[i], sizeof since[i], "%s", value);
        ck_assert_int_eq(count_voters(), N - 1);
        ck_assert_str_eq(servers_command(0, "GET", key, NULL), since[i]);
        if (i > 0)
            ck_assert_int_gt(strtoll(since[i], NULL, 10), strtoll(since[i - 1], NULL, 10));
        servers_command(0, "FLUSHALL", NULL);
    }
}
END_TEST

/* ---- durable nodes ------------------------------------------------------- */

START_TEST(test_durable_node_votes_after_a_restart)
{
    ck_assert_int_eq(record_has(0, " durable=1 "), 1);
    servers_kill(0);
    servers_restart(0);
    ck_assert_int_eq(RUN(&driver, "show"), 0);
    driver_assert_output(&driver, "5 of 5 nodes can vote");
    servers_kill(0);
    servers_erase_data(0);
    servers_restart(0);
    ck_assert_int_eq(count_voters(), N - 1);
}
END_TEST

START_TEST(test_promoted_replica_cannot_vote)
{
    const char *after[N];

    servers_replicate(SPARE, 0);
    servers_kill(0);
    servers_promote(SPARE);
    ck_assert_int_eq(record_has(SPARE, "redlock=1 "), 1);
    for (int i = 0; i < N; i++)
        after[i] = servers_uri(i == 0 ? SPARE : i);
    driver_set_nodes(after, N);
    ck_assert_int_eq(count_voters(), N - 1);
    RUN(&driver, "show");
    driver_assert_output(&driver, "cannot vote: restarted ");
}
END_TEST

/* ---- replacing -------------------------------------------------------------------- */

static void use_list_with_spare(void)
{
    const char *after[N];

    for (int i = 0; i < N; i++)
        after[i] = servers_uri(i == 1 ? SPARE : i);
    driver_set_nodes(after, N);
}

START_TEST(test_replace_retires_and_initializes)
{
    init_with_short_ttl();
    for (int again = 0; again < 2; again++) {
        ck_assert_int_eq(RUN(&driver, "init", "--replace", "2", servers_uri(SPARE)), 0);
        driver_assert_output(&driver, ": retired");
        driver_assert_output(&driver, "observing 1 node for ");
        driver_assert_output(&driver, "shut the old server down");
        driver_assert_output(&driver, "export REDLOCK_NODES=\"");
        driver_assert_output(&driver, servers_uri(SPARE));
        ck_assert_ptr_null(strstr(driver.out.bytes, servers_address(1)));
        ck_assert_int_eq(record_has(1, " retired=1 "), 1);
        ck_assert_int_eq(record_has(SPARE, " member=2 n=5 "), 1);
    }
    ck_assert_int_eq(count_voters(), N - 1); /* with the old list */
    RUN(&driver, "show");
    driver_assert_output(&driver, "cannot vote: retired by 'redlock init'");
    use_list_with_spare();
    ck_assert_int_eq(count_voters(), N);
    ck_assert_int_eq(RUN(&driver, "show"), 0);
}
END_TEST

START_TEST(test_interrupted_replace_can_be_undone)
{
    driver_init_nodes();
    START(&driver, "init", "--replace", "2", servers_uri(SPARE));
    driver_expect(&driver, "observing 1 node for ");
    kill(driver.pid, SIGINT);
    ck_assert_int_eq(driver_wait(&driver), 128 + SIGINT);
    driver_assert_output(&driver, "the quarantine of the new node has not ended");
    driver_assert_output(&driver, "to reinstate it, run 'redlock init --replace 2'");
    ck_assert_int_eq(count_voters(), N - 1);
    ck_assert_int_eq(RUN(&driver, "init", "--assume-no-locks", "--replace", "2"), 0);
    ck_assert_int_eq(count_voters(), N);
}
END_TEST

START_TEST(test_replacing_a_down_node_prints_a_warning)
{
    driver_init_nodes();
    servers_kill(1);
    START(&driver, "init", "--replace", "2", servers_uri(SPARE));
    driver_expect(&driver, "observing 1 node for ");
    kill(driver.pid, SIGINT);
    ck_assert_int_eq(driver_wait(&driver), 128 + SIGINT);
    ck_assert_ptr_null(strstr(driver.err.bytes, "the old node is retired"));

    ck_assert_int_eq(
        RUN(&driver, "init", "-q", "--replace", "2", "--assume-no-locks", servers_uri(SPARE)), 0);
    driver_assert_output(&driver, "could not be retired");
    driver_assert_output(&driver, "must stay off");
    use_list_with_spare();
    ck_assert_int_eq(count_voters(), N);
}
END_TEST

/* Such a server may still vote for clients that have other permissions or credentials. */
START_TEST(test_replace_fails_if_a_running_node_cannot_be_retired)
{
    static const char *const rules[] = {"-eval", ">secret"};

    driver_init_nodes();
    servers_command(1, "ACL", "SETUSER", "default", rules[_i], NULL);
    ck_assert_int_eq(RUN(&driver, "init", "--replace", "2", "--assume-no-locks", servers_uri(SPARE)),
                     _i == 0 ? 69 : 78);
    driver_assert_output(&driver, "repair it or shut it down");
    ck_assert_int_eq(record_has(SPARE, " retired=1 "), 1);
}
END_TEST

/* The new node is checked before the old node is retired. */
START_TEST(test_replace_that_cannot_be_done_changes_nothing)
{
    char twice[64];

    driver_init_nodes();
    snprintf(twice, sizeof twice, "redis://localhost:%d", servers_port(0));
    ck_assert_int_eq(RUN(&driver, "init", "--replace", "2", "redis:/127.0.0.1"), 64);
    ck_assert_int_eq(RUN(&driver, "init", "--replace", "2", servers_refused()), 69);
    driver_assert_output(&driver, "no node was replaced");
    ck_assert_int_eq(RUN(&driver, "init", "--replace", "2", servers_uri(2)), 78);
    ck_assert_int_eq(RUN(&driver, "init", "--replace", "2", twice), 78);
    driver_assert_output(&driver, "the same server as ");
    servers_command(SPARE, "ACL", "SETUSER", "default", "-eval", NULL);
    ck_assert_int_eq(RUN(&driver, "init", "--replace", "2", servers_uri(SPARE)), 69);
    driver_assert_output(&driver, "grant +eval");
    ck_assert_int_eq(record_has(1, " retired=0 "), 1);
    ck_assert_int_eq(count_voters(), N);
}
END_TEST

START_TEST(test_retired_node_can_be_reinstated)
{
    const char *const with[] = {NULL, servers_uri(1)};

    for (int i = 0; i < 2; i++) {
        driver_init_nodes();
        ck_assert_int_eq(
            RUN(&driver, "init", "--assume-no-locks", "--replace", "2", servers_uri(SPARE)), 0);
        ck_assert_int_eq(RUN(&driver, "init"), 0);
        driver_assert_output(
            &driver, "if no server has replaced it, reinstate it: redlock init --replace 2");
        RUN(&driver, "show");
        driver_assert_output(
            &driver, "if no server has replaced it, reinstate it: redlock init --replace 2");
        ck_assert_int_eq(RUN(&driver, "init", "--assume-no-locks", "--replace", "2", with[i]), 0);
        ck_assert_ptr_null(strstr(driver.err.bytes, "retired"));
        ck_assert_int_eq(count_voters(), N);
    }
}
END_TEST

START_TEST(test_replace_with_the_new_list)
{
    driver_init_nodes();
    use_list_with_spare();
    START(&driver, "init", "--replace", "2");
    driver_expect(&driver, "observing 1 node for ");
    kill(driver.pid, SIGTERM);
    ck_assert_int_eq(driver_wait(&driver), 128 + SIGTERM);
    ck_assert_int_eq(count_voters(), N - 1);
    ck_assert_int_eq(RUN(&driver, "init", "--replace", "2", "--assume-no-locks"), 0);
    ck_assert_int_eq(count_voters(), N);
    ck_assert_int_eq(RUN(&driver, "init", "--replace", "2", servers_uri(0)), 78);
}
END_TEST

START_TEST(test_replace_refuses_another_membership)
{
    driver_set_nodes((const char *const[]){servers_uri(SPARE)}, 1);
    driver_init_nodes();
    driver_set_nodes(servers_uris(), N);
    driver_init_nodes();
    ck_assert_int_eq(RUN(&driver, "init", "--assume-no-locks", "--replace", "2", servers_uri(SPARE)),
                     78);
    driver_assert_output(&driver, "initialized as one of 1 nodes, but this list has 5");
    driver_assert_output(&driver, "DEL libredlock:nodes on ");
    ck_assert_int_eq(count_voters(), N);
    use_list_with_spare();
    ck_assert_int_eq(RUN(&driver, "init", "--assume-no-locks", "--max-ttl", "1m"), 78);
    ck_assert_int_eq(RUN(&driver, "init", "--assume-no-locks", "--replace", "2"), 78);
    driver_assert_output(&driver, "DEL libredlock:nodes on ");
    ck_assert_int_eq(record_has(SPARE, " n=1 "), 1);
    servers_command(SPARE, "DEL", RECORD_KEY, NULL);
    ck_assert_int_eq(RUN(&driver, "init", "--assume-no-locks", "--replace", "2"), 0);
    ck_assert_int_eq(count_voters(), N);
}
END_TEST

/* ---- clocks and margin --------------------------------------------------------------- */

START_TEST(test_sample_measures_clocks_and_leaves_nothing)
{
    driver_init_nodes();
    ck_assert_int_eq(RUN(&driver, "show", "--sample", "50ms"), 0);
    ck_assert_int_eq(driver_count(driver.out.bytes, "clock: "), N);
    ck_assert_int_eq(RUN(&driver, "show", "--sample", "50ms", "k"), 1);
    for (int i = 0; i < N; i++)
        ck_assert_str_eq(servers_command(i, "DBSIZE", NULL), KEYS_AFTER_INIT);
    START(&driver, "show", "--sample", "1h");
    WAIT_UNTIL(strcmp(servers_command(0, "DBSIZE", NULL), KEYS_WITH_LOCK) == 0);
    kill(driver.pid, SIGINT);
    ck_assert_int_eq(driver_wait(&driver), 128 + SIGINT);
    ck_assert_str_eq(servers_command(0, "DBSIZE", NULL), KEYS_AFTER_INIT);
}
END_TEST

static void add_cases(TCase *membership)
{
    tcase_add_test(membership, test_uninitialized_nodes_cannot_vote);
    tcase_add_test(membership, test_init_is_idempotent);
    tcase_add_test(membership, test_init_waits_for_earlier_leases);
    tcase_add_loop_test(membership, test_assume_no_locks_does_not_skip_a_quarantine, 1, 4);
    tcase_add_test(membership, test_init_waits_for_quarantined_nodes);
    tcase_add_test(membership, test_signal_ends_the_wait_of_init);
    tcase_add_test(membership, test_init_with_one_down_writes_nothing);
    tcase_add_test(membership, test_init_names_a_missing_permission);
    tcase_add_test(membership, test_duplicate_node_is_misconfigured);
    tcase_add_test(membership, test_a_replica_as_member_is_misconfigured);
    tcase_add_test(membership, test_client_settings_must_match_the_record);
    tcase_add_test(membership, test_mixed_memberships_are_misconfigured);
    tcase_add_test(membership, test_empty_restart_is_quarantined_and_reported);
    tcase_add_test(membership, test_node_rejoins_after_its_quarantine);
    tcase_add_test(membership, test_quarantined_majority_is_an_outage);
    tcase_add_test(membership, test_flush_restarts_the_quarantine);
    tcase_add_test(membership, test_replace_retires_and_initializes);
    tcase_add_test(membership, test_interrupted_replace_can_be_undone);
    tcase_add_test(membership, test_replacing_a_down_node_prints_a_warning);
    tcase_add_loop_test(membership, test_replace_fails_if_a_running_node_cannot_be_retired, 0, 2);
    tcase_add_test(membership, test_replace_that_cannot_be_done_changes_nothing);
    tcase_add_test(membership, test_retired_node_can_be_reinstated);
    tcase_add_test(membership, test_replace_with_the_new_list);
    tcase_add_test(membership, test_replace_refuses_another_membership);
    tcase_add_test(membership, test_sample_measures_clocks_and_leaves_nothing);
}

static Suite *membership_suite(void)
{
    Suite *suite = suite_create("cli membership");
    TCase *membership = tcase_create("membership");
    TCase *durable = tcase_create("durable");

    tcase_add_checked_fixture(membership, set_up, servers_stop);
    tcase_set_timeout(membership, 60);
    add_cases(membership);
    suite_add_tcase(suite, membership);
    tcase_add_checked_fixture(durable, set_up_durable, servers_stop);
    tcase_set_timeout(durable, 60);
    tcase_add_test(durable, test_durable_node_votes_after_a_restart);
    tcase_add_test(durable, test_promoted_replica_cannot_vote);
    suite_add_tcase(suite, durable);
    return suite;
}

int main(int argc, char **argv)
{
    return worker_main(argc, argv, REDLOCK_CLI_PATH, membership_suite);
}
