/*
 * Tests when a node can vote, when its marker is written, and how the nodes are compared. Each test
 * describes what a server reports, and advances `now` by hand.
 */
#include "eligibility/node_record.h"

#include <check.h>
#include <string.h>

#include "eligibility/monitor.h"
#include "support.h"
#include "util/arith.h"

#define S(n) ((n)*INT64_C(1000) * REDLOCK__MS)
#define QUARANTINE (61602 * REDLOCK__MS) /* 60 s + 1% + 2 ms + 1 s */
#define LENGTH(array) ((int)(sizeof(array) / sizeof(array)[0]))

enum {
    NODES = 5,
    ALL = (1 << NODES) - 1,
    NEW_ID = 9
};

/* Stored markers. The servers' clocks start at 2000 s, so OLD is mature and NEW is 10 s old. */
#define MARKER(run, promotion, id, since)                                                          \
    "run=" #run " promotion=" #promotion " id=000000000000000" #id " since=" since
#define OLD "1000000000"
#define NEW "1990000000"
#define FUTURE "3000000000"
#define SERVER_TIME "" /* in a planned marker */
#define PLAIN_MARKER MARKER(a, none, 1, OLD)

/* How a server differs from a primary that has no AOF and does not replicate. */
enum {
    DURABLE = 1 << 0,
    REPLICA = 1 << 2,
    HAS_REPLICAS = 1 << 3,
    HIDES_REPLICAS = 1 << 4,
    PROMOTED = 1 << 5,       /* reports the promotion p */
    PROMOTED_AGAIN = 1 << 6, /* reports the promotion q */
    EVICTS = 1 << 7,
    SENTINEL = 1 << 8,
    CLUSTER = 1 << 9,
    REFUSES_WRITE = 1 << 10,
    NO_SERVER_INFO = 1 << (16 + REDLOCK__INFO_SERVER),
    NO_ROLE = 1 << (16 + REDLOCK__INFO_REPLICATION),
    NO_CONFIG = 1 << (16 + REDLOCK__INFO_SETTINGS),
    NO_SCRIPTS = 1 << (16 + REDLOCK__INFO_MARKER)
};

struct server {
    const char *run_id, *marker;
    unsigned traits;
};

static const struct server healthy = {"a", PLAIN_MARKER, 0};

static struct redlock__voting_rules rules;
static struct redlock__node_record records[NODES];
static int64_t now, server_offset_ns;

static void setup(void)
{
    now = server_offset_ns = S(1000);
    rules = (struct redlock__voting_rules){
        .node_count = NODES, .quorum = 3, .drift_ppm = 10000, .strict = true, .max_ttl_ms = 60000};
    for (uint32_t i = 0; i < NODES; i++)
        redlock__node_record_init(&records[i], (char[]){'n', (char)('0' + i), '\0'});
}

/* Return the server info that `server` reports. Standard mode does not read the marker. */
static struct redlock__server_info make_info(struct server server)
{
    unsigned traits = server.traits;
    struct redlock__server_info info = {
        .mode = traits & SENTINEL  ? REDLOCK__SERVER_SENTINEL
                : traits & CLUSTER ? REDLOCK__SERVER_CLUSTER
                                   : REDLOCK__SERVER_STANDALONE,
        .uptime_s = 1000000,
        .uptime_read_ns = now,
        .replica = traits & REPLICA,
        .replicas = traits & HIDES_REPLICAS ? -1 : (traits & HAS_REPLICAS) != 0,
        .durable = traits & DURABLE,
        .marker_clock = {(now + server_offset_ns) / 1000, now - REDLOCK__MS, now}};
    const struct redlock__info_error denied = {REDLOCK_REFUSAL_DENIED_COMMAND, "NOPERM no", 0};

    strcpy(info.run_id, server.run_id);
    strcpy(info.marker_text, server.marker);
    strcpy(info.promotion, traits & PROMOTED ? "p" : traits & PROMOTED_AGAIN ? "q" : "none");
    strcpy(info.eviction_policy, traits & EVICTS ? "volatile-lru" : "");
    if (traits & REFUSES_WRITE)
        info.marker_write_error = denied;
    for (int kind = 0; kind < REDLOCK__INFO_KINDS; kind++) {
        info.known[kind] = (traits >> (16 + kind) & 1) == 0;
        if (!info.known[kind])
            info.errors[kind] = denied;
    }
    info.known[REDLOCK__INFO_MARKER] &= rules.strict;
    return info;
}

/* Complete a handshake of node i. Return true if it may have lost locks. */
static bool connect_node(uint32_t i, struct server server)
{
    struct redlock__server_info info = make_info(server);

    return redlock__node_record_handle_handshake(&records[i], &rules, &info);
}

/* Deliver the reply of node 0 to `command`. Return true if the node may have lost locks. */
static bool deliver(enum redlock__command command, struct server server)
{
    struct redlock__server_info info = make_info(server);

    return redlock__node_record_handle_reply(&records[0], &rules, command, &info);
}

static bool sample(struct server server)
{
    return deliver(REDLOCK__CMD_INFO_REPLICATION, server);
}

/* Assert the kind of node i's eligibility, and that the reason contains `part`. */
static void assert_eligibility(uint32_t i, redlock_eligibility kind, const char *part)
{
    struct redlock__eligibility found = redlock__node_record_eligibility(&records[i], &rules, now);

    ck_assert_msg(found.kind == kind && strstr(found.text, part) != NULL, "kind %d: %s",
                  (int)found.kind, found.text);
    ck_assert_int_eq(found.can_vote, kind == REDLOCK_ELIGIBILITY_CAN_VOTE);
}

/* Assert the time until node 0 can vote. */
static void assert_wait(int64_t wait_ns)
{
    struct redlock__eligibility found = redlock__node_record_eligibility(&records[0], &rules, now);

    ck_assert_int_eq(found.can_vote_at_ns, redlock__add_saturating(now, wait_ns));
    ck_assert_int_eq(found.can_vote, wait_ns == 0);
}

/* Return the marker that node 0 is to be given, or NULL. */
static const char *plan_marker(void)
{
    static char text[REDLOCK__MARKER_LEN];
    struct redlock__marker marker;

    if (!redlock__node_record_plan_marker(&records[0], &rules, NEW_ID, now, &marker))
        return NULL;
    redlock__marker_format_head(&marker, text);
    return text;
}

/* ---- the first handshake ------------------------------------------------ */

#define REPLACED(run, promotion) QUARANTINE, MARKER(run, promotion, 9, SERVER_TIME)

static const struct {
    struct server server;
    int64_t wait_ns;
    const char *written;
} markers[] = {
    /* Current. */
    {{"a", PLAIN_MARKER, 0}, 0, NULL},
    {{"a", PLAIN_MARKER, DURABLE}, 0, NULL},
    {{"a", MARKER(a, none, 1, "0"), 0}, 0, NULL},
    {{"a", MARKER(a, none, 1, NEW), 0}, QUARANTINE - S(10), NULL},
    {{"a", MARKER(a, none, 1, "2000000000"), 0}, QUARANTINE, NULL},
    {{"a", MARKER(a, none, 1, FUTURE), 0}, QUARANTINE, MARKER(a, none, 1, SERVER_TIME)},
    {{"a", MARKER(a, p, 1, OLD), PROMOTED}, 0, NULL},
    {{"a", MARKER(a, p, 1, OLD), 0}, 0, NULL}, /* the backlog has expired */
    /* Missing. */
    {{"a", "", 0}, REPLACED(a, none)},
    {{"a", "", DURABLE}, REPLACED(a, none)},
    /* From before a promotion. */
    {{"a", PLAIN_MARKER, PROMOTED}, REPLACED(a, p)},
    {{"a", MARKER(a, p, 1, OLD), PROMOTED_AGAIN}, REPLACED(a, q)},
    /* From another run. */
    {{"b", PLAIN_MARKER, 0}, REPLACED(b, none)},
    {{"b", PLAIN_MARKER, DURABLE}, REPLACED(b, none)},
    {{"b", PLAIN_MARKER, NO_CONFIG}, REPLACED(b, none)},
};

START_TEST(test_marker_decides_the_quarantine_and_the_write)
{
    ck_assert(!connect_node(0, markers[_i].server));
    assert_wait(markers[_i].wait_ns);
    ck_assert_pstr_eq(plan_marker(), markers[_i].written);
    rules.read_only = true;
    ck_assert_pstr_eq(plan_marker(), NULL);
}
END_TEST

START_TEST(test_standard_mode_ignores_the_marker)
{
    rules.strict = false;
    connect_node(0, markers[_i].server);
    redlock__node_record_handle_clock_jump(&records[0], now);
    assert_wait(0);
    ck_assert_pstr_eq(plan_marker(), NULL);
}
END_TEST

static const struct {
    struct server server;
    redlock_eligibility kind;
    bool votes_in_standard_mode;
    const char *reason;
} unsuitable[] = {
    {{"a", "", REPLICA}, REDLOCK_ELIGIBILITY_REPLICA, false, "list its primary"},
    {{"a", "", SENTINEL}, REDLOCK_ELIGIBILITY_UNSUPPORTED, false, "Sentinel"},
    {{"a", "", CLUSTER}, REDLOCK_ELIGIBILITY_UNSUPPORTED, true, "set no maximum TTL"},
    {{"a", "", EVICTS}, REDLOCK_ELIGIBILITY_EVICTING, true, "volatile-lru may evict locks"},
    {{"", "", NO_SERVER_INFO}, REDLOCK_ELIGIBILITY_UNREADABLE, true, "NOPERM no; grant +info"},
    {{"", "", 0}, REDLOCK_ELIGIBILITY_UNREADABLE, true, "no run_id"},
    {{"a", "", NO_ROLE}, REDLOCK_ELIGIBILITY_UNREADABLE, true, "grant +info"},
    {{"a", "", NO_SCRIPTS}, REDLOCK_ELIGIBILITY_UNREADABLE, true, "grant +eval +time"},
    {{"a", "version=2", 0}, REDLOCK_ELIGIBILITY_UNREADABLE, true, "is malformed; stop"},
};

START_TEST(test_unsuitable_node_gets_no_vote_and_no_marker)
{
    assert_eligibility(0, REDLOCK_ELIGIBILITY_UNKNOWN, "not connected yet");
    connect_node(0, unsuitable[_i].server);
    assert_eligibility(0, unsuitable[_i].kind, unsuitable[_i].reason);
    assert_wait(REDLOCK__NEVER);
    ck_assert_pstr_eq(plan_marker(), NULL);
    rules.strict = false;
    connect_node(0, unsuitable[_i].server);
    assert_wait(unsuitable[_i].votes_in_standard_mode ? 0 : REDLOCK__NEVER);
}
END_TEST

START_TEST(test_evicting_node_votes_if_allowed)
{
    rules.allow_eviction = true;
    connect_node(0, (struct server){"a", PLAIN_MARKER, EVICTS});
    assert_wait(0);
}
END_TEST

static const struct {
    struct server server;
    redlock_eligibility kind;
    const char *reason;
} reasons[] = {
    {{"a", "", 0}, REDLOCK_ELIGIBILITY_QUARANTINED, "failover or flush; can vote in 62 s"},
    {{"a", "", REFUSES_WRITE},
     REDLOCK_ELIGIBILITY_UNREADABLE,
     "cannot write the marker: NOPERM no; grant"},
    {{"a", MARKER(a, none, 1, NEW), REFUSES_WRITE}, REDLOCK_ELIGIBILITY_QUARANTINED, "in 52 s"},
};

START_TEST(test_quarantine_is_explained)
{
    connect_node(0, reasons[_i].server);
    assert_eligibility(0, reasons[_i].kind, reasons[_i].reason);
}
END_TEST

/* ---- later changes ------------------------------------------------------ */

/* A node reports `before`, and 5 s later `after`. */
static const struct {
    struct server before, after;
    bool lost; /* held locks lose the node's vote */
    int64_t wait_ns;
} changes[] = {
    /* In one run. */
    {{"a", PLAIN_MARKER, 0}, {"a", PLAIN_MARKER, 0}, false, 0},
    {{"a", PLAIN_MARKER, 0}, {"a", "", 0}, true, QUARANTINE},
    {{"a", PLAIN_MARKER, 0}, {"a", MARKER(a, none, 2, NEW), 0}, true, QUARANTINE - S(15)},
    {{"a", PLAIN_MARKER, 0}, {"a", MARKER(a, none, 2, OLD), 0}, true, 0},
    {{"a", PLAIN_MARKER, 0}, {"a", MARKER(a, none, 1, NEW), 0}, false, QUARANTINE - S(15)},
    {{"a", MARKER(a, none, 1, NEW), 0}, {"a", MARKER(a, none, 1, "0"), 0}, false, 0},
    {{"a", "", 0}, {"a", "", 0}, false, QUARANTINE},
    {{"a", "", 0}, {"a", MARKER(a, none, 2, NEW), 0}, false, QUARANTINE - S(15)},
    /* Replication. */
    {{"a", PLAIN_MARKER, 0}, {"a", PLAIN_MARKER, REPLICA}, true, REDLOCK__NEVER},
    {{"a", PLAIN_MARKER, 0}, {"a", PLAIN_MARKER, PROMOTED}, true, QUARANTINE},
    {{"a", MARKER(a, p, 1, OLD), PROMOTED}, {"a", MARKER(a, p, 1, OLD), 0}, false, 0},
    /* A restart. */
    {{"a", PLAIN_MARKER, 0}, {"b", PLAIN_MARKER, 0}, true, QUARANTINE},
    {{"a", "", 0}, {"b", "", 0}, true, QUARANTINE},
    {{"a", PLAIN_MARKER, DURABLE}, {"b", PLAIN_MARKER, DURABLE}, true, QUARANTINE},
    {{"a", PLAIN_MARKER, DURABLE}, {"b", "", DURABLE | NO_SCRIPTS}, true, REDLOCK__NEVER},
};

/* A change within one run is seen in a sample or in a handshake. */
START_TEST(test_change_reveals_data_loss_once)
{
    struct server before = changes[_i / 2].before, after = changes[_i / 2].after;
    bool reconnects = _i % 2 == 0 || strcmp(before.run_id, after.run_id) != 0;

    connect_node(0, before);
    now += S(5);
    ck_assert_int_eq(reconnects ? connect_node(0, after) : sample(after), changes[_i / 2].lost);
    assert_wait(changes[_i / 2].wait_ns);
    ck_assert(!sample(after) || after.traits == REPLICA);
}
END_TEST

static const struct {
    struct server before, after;
    bool lost;
} standard_changes[] = {
    {{"a", "", 0}, {"a", "", 0}, false},
    {{"a", "", 0}, {"b", "", 0}, true},
    {{"a", "", 0}, {"b", "", DURABLE}, true},
    {{"a", "", DURABLE}, {"b", "", DURABLE}, false},
    {{"a", "", DURABLE}, {"b", "", NO_CONFIG}, true},
    {{"a", "", DURABLE}, {"b", "", DURABLE | NO_ROLE}, true},
    {{"a", "", DURABLE | HAS_REPLICAS}, {"b", "", DURABLE}, true},
    {{"a", "", 0}, {"a", "", PROMOTED}, true},
    {{"a", "", PROMOTED}, {"a", "", PROMOTED}, false},
    {{"a", "", PROMOTED}, {"a", "", PROMOTED_AGAIN}, true},
    {{"a", "", PROMOTED}, {"a", "", 0}, false},
};

START_TEST(test_standard_mode_detects_restarts_and_promotions)
{
    rules.strict = false;
    ck_assert(!connect_node(0, standard_changes[_i].before));
    ck_assert_int_eq(connect_node(0, standard_changes[_i].after), standard_changes[_i].lost);
    assert_wait(0);
}
END_TEST

START_TEST(test_failed_read_neither_is_nor_hides_data_loss)
{
    struct server unreadable = {"a", "", _i == 0 ? NO_SCRIPTS : NO_ROLE};

    connect_node(0, healthy);
    ck_assert(!sample(unreadable));
    assert_wait(REDLOCK__NEVER);
    ck_assert(!sample(healthy));
    assert_wait(0);
    ck_assert(!connect_node(0, unreadable));
    ck_assert(sample((struct server){"a", MARKER(a, none, 2, OLD), 0}));
}
END_TEST

START_TEST(test_reply_before_its_handshake_is_ignored)
{
    connect_node(0, (struct server){"a", "", 0});
    ck_assert(!sample((struct server){"b", MARKER(b, none, 1, OLD), 0}));
    assert_wait(QUARANTINE);
}
END_TEST

START_TEST(test_late_run_id_completes_the_handshake)
{
    connect_node(0, (struct server){"", PLAIN_MARKER, NO_SERVER_INFO});
    ck_assert(!deliver(REDLOCK__CMD_INFO_SERVER, healthy));
    assert_wait(0);
}
END_TEST

/* ---- time --------------------------------------------------------------- */

static int64_t reported_wait_ms(void)
{
    struct redlock__monitor monitor = {.records = records, .rules = rules};
    redlock_node_health health;

    redlock__monitor_describe_node(&monitor, 0, &health, now);
    return health.can_vote_in_ms;
}

START_TEST(test_quarantine_ends_by_the_local_clock)
{
    struct server server = {"a", MARKER(a, none, 1, NEW), 0};

    ck_assert_int_eq(reported_wait_ms(), -1);
    connect_node(0, server);
    ck_assert_int_eq(reported_wait_ms(), (QUARANTINE - S(10)) / REDLOCK__MS);
    now += QUARANTINE - S(10) - 1;
    server_offset_ns += _i == 0 ? S(500) : -S(500);
    connect_node(0, server);
    assert_eligibility(0, REDLOCK_ELIGIBILITY_QUARANTINED, "can vote in 1 s");
    ck_assert_int_eq(reported_wait_ms(), 1);
    now++;
    assert_wait(0);
    ck_assert_int_eq(reported_wait_ms(), 0);
    ck_assert_pstr_eq(plan_marker(), NULL);
}
END_TEST

START_TEST(test_drift_allowance_can_only_lengthen_the_quarantine)
{
    rules.drift_ppm = 0;
    ck_assert_int_eq(redlock__quarantine_ms(&rules), 61602);
    rules.drift_ppm = 100000;
    ck_assert_int_eq(redlock__quarantine_ms(&rules), 67002);
}
END_TEST

START_TEST(test_cleanup_lasts_for_the_maximum_ttl_or_a_minute)
{
    rules.max_ttl_ms = 5000;
    ck_assert_int_eq(redlock__cleanup_ms(&rules), 5000);
    rules.strict = false;
    ck_assert_int_eq(redlock__cleanup_ms(&rules), 60000);
}
END_TEST

START_TEST(test_clock_jump_quarantines_a_mature_node_only_for_this_client)
{
    connect_node(0, healthy);
    records[0].clock.jump_min_ns = S(29);
    records[0].clock.jump_max_ns = S(31);
    redlock__node_record_handle_clock_jump(&records[0], now);
    now += S(2);
    assert_eligibility(0, REDLOCK_ELIGIBILITY_CLOCK_JUMP, "+30000 ms 2 s ago, can vote in 60 s");
    assert_wait(QUARANTINE - S(2));
    ck_assert_pstr_eq(plan_marker(), NULL);
    now += QUARANTINE - S(2);
    assert_wait(0);
}
END_TEST

START_TEST(test_clock_jump_restarts_a_running_quarantine_once)
{
    connect_node(0, (struct server){"a", MARKER(a, none, 1, NEW), 0});
    redlock__node_record_handle_clock_jump(&records[0], now);
    ck_assert_pstr_eq(plan_marker(), MARKER(a, none, 1, SERVER_TIME));
    ck_assert(!sample((struct server){"a", MARKER(a, none, 1, "2000000000"), 0}));
    ck_assert_pstr_eq(plan_marker(), NULL);
}
END_TEST

/* Keys that survive still depend on the clock that jumped. */
START_TEST(test_clock_jump_is_forgotten_only_with_the_keys)
{
    static const struct {
        bool strict;
        struct server server;
        bool keeps_keys;
    } cases[] = {{true, {"a", PLAIN_MARKER, DURABLE}, true},
                 {true, {"b", PLAIN_MARKER, DURABLE}, false},
                 {false, {"b", "", DURABLE}, true},
                 {false, {"b", "", 0}, false}};
    struct redlock__clock_sample reading = {1, now, now};

    rules.strict = cases[_i].strict;
    connect_node(0, (struct server){"a", PLAIN_MARKER, DURABLE});
    redlock__drift_add_sample(&records[0].clock, &reading);
    redlock__node_record_handle_clock_jump(&records[0], now);
    connect_node(0, cases[_i].server);
    ck_assert_int_eq(records[0].clock_jump_ns != REDLOCK__NEVER, cases[_i].keeps_keys);
    ck_assert_uint_eq(records[0].clock.samples, cases[_i].keeps_keys);
}
END_TEST

START_TEST(test_node_is_young_until_its_uptime_reaches_the_ttl)
{
    struct redlock__server_info info = make_info(healthy);

    info.uptime_s = 0;
    redlock__node_record_handle_handshake(&records[0], &rules, &info);
    ck_assert(redlock__node_record_is_young(&records[0], 1, now));
    info.uptime_s = 2;
    redlock__node_record_handle_handshake(&records[0], &rules, &info);
    ck_assert(redlock__node_record_is_young(&records[0], 5000, now + S(3) - 1));
    ck_assert(!redlock__node_record_is_young(&records[0], 5000, now + S(3)));
    info.uptime_s = -1; /* INFO has no uptime */
    redlock__node_record_handle_handshake(&records[0], &rules, &info);
    ck_assert(!redlock__node_record_is_young(&records[0], 5000, now));
}
END_TEST

/* ---- comparing the nodes ------------------------------------------------ */

/* A disconnected address may lead to a different server by now. */
START_TEST(test_one_server_has_one_vote)
{
    connect_node(1, healthy);
    connect_node(2, (struct server){"b", MARKER(b, none, 2, OLD), 0});
    connect_node(3, healthy);
    connect_node(4, healthy);
    redlock__find_duplicate_nodes(&rules, records, ALL);
    assert_eligibility(1, REDLOCK_ELIGIBILITY_CAN_VOTE, "");
    assert_eligibility(2, REDLOCK_ELIGIBILITY_CAN_VOTE, "");
    assert_eligibility(3, REDLOCK_ELIGIBILITY_DUPLICATE, "the same server as n1 (run id a...)");
    assert_eligibility(4, REDLOCK_ELIGIBILITY_DUPLICATE, "the same server as n1");
    redlock__find_duplicate_nodes(&rules, records, ALL & ~(1u << 1));
    assert_eligibility(3, REDLOCK_ELIGIBILITY_CAN_VOTE, "");
    redlock__find_duplicate_nodes(&rules, records, ALL & ~(1u << 3));
    assert_eligibility(3, REDLOCK_ELIGIBILITY_CAN_VOTE, "");
}
END_TEST

START_TEST(test_nodes_without_run_ids_are_not_duplicates)
{
    rules.strict = false;
    connect_node(0, (struct server){"", "", NO_SERVER_INFO});
    connect_node(1, (struct server){"", "", NO_SERVER_INFO});
    redlock__find_duplicate_nodes(&rules, records, ALL);
    assert_eligibility(1, REDLOCK_ELIGIBILITY_CAN_VOTE, "");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("node_record");
    TCase *t = test_add_case(suite, "node_record", setup, NULL);

    tcase_add_loop_test(t, test_marker_decides_the_quarantine_and_the_write, 0, LENGTH(markers));
    tcase_add_loop_test(t, test_standard_mode_ignores_the_marker, 0, LENGTH(markers));
    tcase_add_loop_test(t, test_unsuitable_node_gets_no_vote_and_no_marker, 0, LENGTH(unsuitable));
    tcase_add_test(t, test_evicting_node_votes_if_allowed);
    tcase_add_loop_test(t, test_quarantine_is_explained, 0, LENGTH(reasons));
    tcase_add_loop_test(t, test_change_reveals_data_loss_once, 0, 2 * LENGTH(changes));
    tcase_add_loop_test(t, test_standard_mode_detects_restarts_and_promotions, 0,
                        LENGTH(standard_changes));
    tcase_add_loop_test(t, test_failed_read_neither_is_nor_hides_data_loss, 0, 2);
    tcase_add_test(t, test_reply_before_its_handshake_is_ignored);
    tcase_add_test(t, test_late_run_id_completes_the_handshake);
    tcase_add_loop_test(t, test_quarantine_ends_by_the_local_clock, 0, 2);
    tcase_add_test(t, test_drift_allowance_can_only_lengthen_the_quarantine);
    tcase_add_test(t, test_cleanup_lasts_for_the_maximum_ttl_or_a_minute);
    tcase_add_test(t, test_clock_jump_quarantines_a_mature_node_only_for_this_client);
    tcase_add_test(t, test_clock_jump_restarts_a_running_quarantine_once);
    tcase_add_loop_test(t, test_clock_jump_is_forgotten_only_with_the_keys, 0, 4);
    tcase_add_test(t, test_node_is_young_until_its_uptime_reaches_the_ttl);
    tcase_add_test(t, test_one_server_has_one_vote);
    tcase_add_test(t, test_nodes_without_run_ids_are_not_duplicates);
    return test_run_suite(suite);
}
