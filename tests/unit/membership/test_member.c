/*
 * Tests when a node can vote, the reason given to the user, and when its membership record is
 * rewritten. Node 0 is the node under test.
 */
#include "membership/monitor.h"
#include "membership_fixture.h"

static struct redlock__server_info info; /* the latest server info of node 0 */

/* Deliver `info` as node 0's reply to `command`. Return true if the node may have lost locks. */
static bool deliver_reply(enum redlock__command command)
{
    return redlock__member_handle_reply(&members[0], command, &info, now);
}

static bool reply_replicas(int64_t replicas)
{
    info.replicas = replicas;
    info.known[REDLOCK__INFO_REPLICATION] = true;
    return deliver_reply(REDLOCK__CMD_INFO_REPLICATION);
}

/* Deliver a first-seen key that is age_s seconds old. Return true if it reveals a flush. */
static bool reply_first_seen(const char *value, int64_t age_s)
{
    info.known[REDLOCK__INFO_FIRST_SEEN] = true;
    info.errors[REDLOCK__INFO_FIRST_SEEN][0] = '\0';
    snprintf(info.first_seen, sizeof(info.first_seen), "%s", value);
    info.first_seen_age_us = age_s * 1000000;
    info.first_seen_sent_ns = now;
    return deliver_reply(REDLOCK__CMD_FIRST_SEEN);
}

static bool reply_no_record(void)
{
    info.has_record = false;
    info.record_text[0] = '\0';
    info.known[REDLOCK__INFO_RECORD] = true;
    return deliver_reply(REDLOCK__CMD_READ_RECORD);
}

static bool reply_record(const struct redlock__record *record)
{
    set_record(&info, record);
    return deliver_reply(REDLOCK__CMD_READ_RECORD);
}

static bool needs_record(struct redlock__record *record)
{
    return redlock__member_needs_record(&members[0], &membership, now, record);
}

static bool needs_observation(void)
{
    return redlock__member_needs_observation(&members[0], &membership, now);
}

/* Connect node 0 in run b with a record from run a. */
static void connect_restarted(void)
{
    connect_initialized_others();
    info = make_initialized_info(0, 'b', 'a');
    info.uptime_s = 5;
    ck_assert(!complete_handshake(0, &info));
    update_membership();
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
}

static void set_durable_settings(void)
{
    info.known[REDLOCK__INFO_SETTINGS] = info.durable = true;
}

/* Prepare `info` for a durable node 0 in run b with a record from run a, without connecting it. */
static void prepare_durable_restart(void)
{
    struct redlock__record record = make_record(0, 'a');
    connect_initialized_others();
    record.durable = true;
    info = make_info(0, 'b');
    set_durable_settings();
    set_record(&info, &record);
}

/* ---- kinds of eligibility ----------------------------------------------- */

static void has_no_handshake(void)
{
    members[0].handshake_done = false;
}

static void is_replica(void)
{
    info.replica = true;
}

static void is_duplicate(void)
{
    make_run_id(info.run_id, 3, 'a');
}

static void has_unknown_record(void)
{
    snprintf(info.record_text, sizeof(info.record_text), "redlock=2 anything");
}

static void is_retired(void)
{
    struct redlock__record record = make_record(0, 'a');
    record.retired = true;
    set_record(&info, &record);
}

static void refuse_info(enum redlock__info_kind kind)
{
    info.known[kind] = false;
    snprintf(info.errors[kind], sizeof(info.errors[kind]), "NOPERM this user may not");
}

static void refuses_server(void)
{
    info.run_id[0] = '\0';
    refuse_info(REDLOCK__INFO_SERVER);
}

static void refuses_replication(void)
{
    refuse_info(REDLOCK__INFO_REPLICATION);
}

static void refuses_record(void)
{
    info.has_record = false;
    refuse_info(REDLOCK__INFO_RECORD);
}

static void is_healthy(void)
{
}

static void has_no_record(void)
{
    info.has_record = false;
    info.record_text[0] = '\0';
}

static const struct {
    void (*change)(void);
    redlock_eligibility kind;
    bool votes_eventually;
    const char *reason;
} kinds[] = {
    {has_no_handshake, REDLOCK_ELIGIBILITY_UNKNOWN, false, "not connected yet"},
    {is_replica, REDLOCK_ELIGIBILITY_REPLICA, false, "list its primary instead"},
    {is_duplicate, REDLOCK_ELIGIBILITY_DUPLICATE, false,
     "the same server as 10.0.0.4:6379 (run id 000000000000...)"},
    {has_unknown_record, REDLOCK_ELIGIBILITY_CONFIG_MISMATCH, false,
     "cannot be parsed; a newer libredlock may have written it"},
    {is_retired, REDLOCK_ELIGIBILITY_RETIRED, false, "list its replacement instead"},
    {refuses_server, REDLOCK_ELIGIBILITY_UNREADABLE, false,
     "strict mode needs server info: NOPERM this user may not; grant +info"},
    {refuses_replication, REDLOCK_ELIGIBILITY_UNREADABLE, false, "; grant +info"},
    {refuses_record, REDLOCK_ELIGIBILITY_UNREADABLE, false, "; grant +get ~libredlock:*"},
    {is_healthy, REDLOCK_ELIGIBILITY_CAN_VOTE, true, "its membership record is current"},
    {has_no_record, REDLOCK_ELIGIBILITY_QUARANTINED, true,
     "has no membership record, so it is new or lost its data; can vote in 62 s"},
};

enum {
    HEALTHY = 8 /* index of is_healthy in kinds[] */
};

/* Connect all nodes, with node 0 in the state kinds[kind]. */
static void connect_as(size_t kind)
{
    for (uint32_t i = MEMBERS; i-- > 1;) {
        struct redlock__server_info others = make_initialized_info(i, 'a', 'a');
        complete_handshake(i, &others);
    }
    info = make_initialized_info(0, 'a', 'a');
    kinds[kind].change();
    complete_handshake(0, &info);
    if (kinds[kind].change == has_no_handshake)
        has_no_handshake();
    update_membership();
    if (kinds[kind].kind == REDLOCK_ELIGIBILITY_DUPLICATE) /* node 0 is never flagged itself */
        members[0].duplicate_of = &members[3];
}

START_TEST(test_each_eligibility_has_a_reason)
{
    connect_as((size_t)_i);
    struct redlock__eligibility eligibility = eligibility_of(0);
    assert_kind(0, kinds[_i].kind);
    ck_assert_int_eq(eligibility.can_vote_at_ns != REDLOCK__NEVER, kinds[_i].votes_eventually);
    assert_reason(0, kinds[_i].reason);
}
END_TEST

START_TEST(test_remaining_quarantine_is_rounded_up)
{
    connect_restarted();
    reply_first_seen("1", 0);
    ck_assert_int_eq(members[0].first_seen_ns, now);
    now += quarantine_ns - 1;
    assert_reason(0, "can vote in 1 s");
}
END_TEST

static int64_t can_vote_in_ms(uint32_t node)
{
    struct redlock__monitor monitor = {.members = members, .membership = membership};
    redlock_node_health health;

    redlock__monitor_describe_node(&monitor, node, &health, now);
    return health.can_vote_in_ms;
}

START_TEST(test_health_reports_the_time_until_a_node_can_vote)
{
    ck_assert_int_eq(can_vote_in_ms(0), -1); /* not connected */
    connect_restarted();
    ck_assert_int_eq(can_vote_in_ms(0), quarantine_ns / REDLOCK__MS);
    ck_assert_int_eq(can_vote_in_ms(1), 0);
    now += quarantine_ns - 1;
    ck_assert_int_eq(can_vote_in_ms(0), 1);
}
END_TEST

START_TEST(test_standard_mode_needs_no_quarantine_or_server_info)
{
    connect_as((size_t)_i);
    membership.strict = membership.initialized = false;
    redlock_eligibility kind = kinds[_i].kind;
    if (kind == REDLOCK_ELIGIBILITY_UNREADABLE || kind == REDLOCK_ELIGIBILITY_QUARANTINED)
        kind = REDLOCK_ELIGIBILITY_CAN_VOTE;
    assert_kind(0, kind);
    if (kinds[_i].kind == REDLOCK_ELIGIBILITY_UNREADABLE)
        assert_reason(0, "standard mode needs no server info: NOPERM this user may not");
    if (kinds[_i].kind == REDLOCK_ELIGIBILITY_QUARANTINED)
        assert_reason(0, "standard mode has no quarantine");
    struct redlock__record record;
    ck_assert(!needs_record(&record));
    ck_assert(!needs_observation());
}
END_TEST

START_TEST(test_standard_mode_keeps_the_vote_after_a_clock_jump)
{
    connect_as(HEALTHY);
    membership.strict = membership.initialized = false;
    redlock__member_record_clock_jump(&members[0], now);
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
}
END_TEST

/* ---- restarts ----------------------------------------------------------- */

START_TEST(test_current_record_allows_voting_immediately)
{
    connect_initialized_others();
    info = make_initialized_info(0, 'a', 'a');
    info.uptime_s = 0;
    ck_assert(!complete_handshake(0, &info)); /* a first handshake reports no loss */
    update_membership();
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
    ck_assert(!needs_observation());
    now += S(1);
    ck_assert(!complete_handshake(0, &info)); /* a new connection to the same run */
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
}
END_TEST

START_TEST(test_record_of_another_run_starts_a_quarantine)
{
    connect_restarted();
    assert_reason(0, "restarted and may have lost a lock; can vote in 62 s");
    ck_assert_int_eq(eligibility_of(0).can_vote_at_ns, now + quarantine_ns);
    ck_assert(needs_observation());
    now += S(10);
    assert_reason(0, "restarted and may have lost a lock; can vote in 52 s");
}
END_TEST

START_TEST(test_restart_reports_data_loss_once)
{
    connect_as(HEALTHY);
    now += S(1);
    info = make_initialized_info(0, 'b', 'a');
    ck_assert(complete_handshake(0, &info));
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
    now += S(1);
    ck_assert(!complete_handshake(0, &info)); /* the loss is reported once */
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
}
END_TEST

START_TEST(test_reply_before_its_handshake_is_ignored)
{
    connect_restarted();
    struct redlock__server_info newer = make_initialized_info(0, 'c', 'c');
    ck_assert(!redlock__member_handle_reply(&members[0], REDLOCK__CMD_READ_RECORD, &newer, now));
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
    ck_assert_str_eq(members[0].info.run_id, info.run_id);
}
END_TEST

START_TEST(test_node_is_young_until_its_uptime_reaches_the_ttl)
{
    info = make_info(0, 'a');
    info.uptime_s = 0;
    complete_handshake(0, &info);
    ck_assert(redlock__member_is_young(&members[0], 1, now));
    info.uptime_s = 2;
    complete_handshake(0, &info);
    ck_assert(redlock__member_is_young(&members[0], 5000, now + S(3) - 1));
    ck_assert(!redlock__member_is_young(&members[0], 5000, now + S(3)));
    info.uptime_s = -1; /* INFO has no uptime */
    complete_handshake(0, &info);
    ck_assert(!redlock__member_is_young(&members[0], 5000, now));
}
END_TEST

/* ---- quarantine --------------------------------------------------------- */

START_TEST(test_quarantine_does_not_end_without_a_sample)
{
    connect_restarted();
    now += 2 * quarantine_ns;
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
    ck_assert_int_gt(eligibility_of(0).can_vote_at_ns, now);
}
END_TEST

START_TEST(test_quarantine_ends_if_the_first_seen_key_survives)
{
    int64_t since = now;
    connect_restarted();
    reply_first_seen("77", 0);
    now = since + quarantine_ns - 1;
    reply_first_seen("77", (now - since) / S(1));
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
    now = since + quarantine_ns;
    reply_first_seen("77", (now - since) / S(1));
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
    assert_reason(0, "its quarantine has ended");
    ck_assert(needs_observation()); /* until its record is restored */
}
END_TEST

/* The node may have been flushed at any time before the key was created. */
START_TEST(test_quarantine_starts_no_earlier_than_the_first_seen_key)
{
    connect_restarted();
    now += quarantine_ns;
    reply_first_seen("77", 0);
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
    ck_assert_int_eq(eligibility_of(0).can_vote_at_ns, now + quarantine_ns);
}
END_TEST

/* The node may have been flushed while the reply was in transit. */
START_TEST(test_delayed_first_seen_reply_does_not_end_the_quarantine)
{
    connect_restarted();
    reply_first_seen("77", 0);
    now += 2 * quarantine_ns;
    deliver_reply(REDLOCK__CMD_FIRST_SEEN);
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
}
END_TEST

/* Another client created the key, so the quarantine is one second longer. */
START_TEST(test_first_seen_key_shortens_the_wait_of_a_new_client)
{
    connect_restarted();
    reply_first_seen("77", 61);
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
    ck_assert_int_eq(eligibility_of(0).can_vote_at_ns, now - S(61) + quarantine_ns + S(1));
    now += S(1);
    reply_first_seen("77", 62);
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
    now += S(1);
    reply_first_seen("77", 63);
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
}
END_TEST

START_TEST(test_extreme_first_seen_ages_are_clamped)
{
    connect_restarted();
    reply_first_seen("77", -1000); /* the node's clock went back */
    ck_assert_int_eq(eligibility_of(0).can_vote_at_ns, now + quarantine_ns);
    reply_first_seen("77", INT64_MAX / 1000000);
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE); /* no overflow */
}
END_TEST

START_TEST(test_new_first_seen_key_restarts_the_quarantine)
{
    connect_restarted();
    reply_first_seen("77", 0);
    now += quarantine_ns - S(1);
    reply_first_seen("88", 0); /* flushed, and the script wrote it again */
    ck_assert_int_eq(eligibility_of(0).can_vote_at_ns, now + quarantine_ns);
    now += S(2);
    reply_first_seen("88", 2);
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
    now += quarantine_ns - S(2);
    reply_first_seen("99", 0); /* a second flush */
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
    now += quarantine_ns;
    reply_first_seen("99", 61);
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
}
END_TEST

START_TEST(test_restart_discards_the_first_seen_key_of_the_previous_run)
{
    connect_restarted();
    reply_first_seen("77", 300);
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
    info = make_initialized_info(0, 'c', 'a');
    ck_assert(complete_handshake(0, &info));
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
    ck_assert(!reply_first_seen("88", 0)); /* the new key is not a second loss */
}
END_TEST

/* A client that detects a clock jump adds a second field to the key. */
START_TEST(test_clock_jump_in_first_seen_key_is_not_a_flush)
{
    connect_restarted();
    reply_first_seen("77", 300);
    ck_assert(!reply_first_seen("77 99", 0));
    ck_assert_int_eq(eligibility_of(0).can_vote_at_ns, now + quarantine_ns);
    ck_assert(!reply_first_seen("77 111", 0)); /* a second jump */
    ck_assert(reply_first_seen("78 111", 0));
    ck_assert(reply_first_seen("7 111", 0));
}
END_TEST

START_TEST(test_reconnect_requires_new_confirmation)
{
    connect_restarted();
    reply_first_seen("77", 0);
    now += quarantine_ns;
    reply_first_seen("77", 61);
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
    ck_assert(!complete_handshake(0, &info));
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED); /* it may have been flushed meanwhile */
    ck_assert_int_eq(eligibility_of(0).can_vote_at_ns, now + 1);
    assert_reason(0, "can vote in 1 s");
    reply_first_seen("77", 61);
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
    complete_handshake(0, &info);
    reply_first_seen("88", 0);
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
}
END_TEST

START_TEST(test_record_confirms_quarantine_if_first_seen_key_is_refused)
{
    struct redlock__record record = make_record(0, 'a');
    connect_restarted();
    now += quarantine_ns;
    reply_record(&record);
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED); /* still waiting for the key */
    refuse_info(REDLOCK__INFO_FIRST_SEEN);
    deliver_reply(REDLOCK__CMD_FIRST_SEEN);
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
    reply_record(&record);
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
    reply_no_record();
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
    ck_assert_int_eq(eligibility_of(0).can_vote_at_ns, now + quarantine_ns);
    assert_reason(0, "may have lost a lock; must be observed by this client for 62 s more: "
                     "NOPERM this user may not; grant +eval +set +time ~libredlock:*");
    (void)snprintf(info.errors[REDLOCK__INFO_FIRST_SEEN], REDLOCK_TEXT_LEN,
                   "MISCONF its disk is full");
    deliver_reply(REDLOCK__CMD_FIRST_SEEN);
    assert_reason(0, "for 62 s more: MISCONF its disk is full");
}
END_TEST

/* ---- lost records ------------------------------------------------------- */

START_TEST(test_missing_record_reports_data_loss)
{
    connect_as(HEALTHY);
    now += S(5);
    ck_assert(_i == 0 ? reply_no_record() : (has_no_record(), complete_handshake(0, &info)));
    update_membership();
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
    ck_assert_int_eq(eligibility_of(0).can_vote_at_ns, now + quarantine_ns);
    assert_reason(0, "has no membership record, so it is new or lost its data; can vote in 62 s");
    ck_assert(!reply_no_record()); /* the loss is reported once */
}
END_TEST

/* A short period as a replica leaves the same run with another server's record. */
START_TEST(test_replaced_record_reports_data_loss)
{
    struct redlock__record others = make_record(0, 'c');
    connect_as(HEALTHY);
    now += S(500);
    ck_assert(reply_record(&others));
    update_membership();
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
    ck_assert_int_eq(eligibility_of(0).can_vote_at_ns, now + quarantine_ns);
    ck_assert(!reply_record(&others));
}
END_TEST

/* The run ID and the record stay the same, but the data has been replaced. */
START_TEST(test_demotion_and_promotion_start_a_quarantine)
{
    connect_as(HEALTHY);
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
    now += S(500);
    if (_i == 0) { /* a sample sees the replica role */
        info.replica = true;
        ck_assert(deliver_reply(REDLOCK__CMD_INFO_REPLICATION));
        update_membership();
        assert_kind(0, REDLOCK_ELIGIBILITY_REPLICA);
        info.replica = false;
    }
    info.second_offset = 4711;
    ck_assert(_i == 2 ? complete_handshake(0, &info)
                      : deliver_reply(REDLOCK__CMD_INFO_REPLICATION));
    update_membership();
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
    ck_assert_int_eq(eligibility_of(0).can_vote_at_ns, now + quarantine_ns);
    now += quarantine_ns;
    reply_first_seen("77", 62);
    reply_first_seen("77", 62);
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
}
END_TEST

/* Redis resets second_repl_offset to -1 when it frees the replication backlog. */
START_TEST(test_expired_backlog_is_not_a_promotion)
{
    struct redlock__record record = make_record(0, 'a');
    connect_initialized_others();
    record.second_offset = 4711;
    info = make_info(0, 'a');
    set_record(&info, &record);
    if (_i == 0) {
        info.second_offset = 4711;
        complete_handshake(0, &info);
        update_membership();
        assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
        info.second_offset = -1;
        ck_assert(!deliver_reply(REDLOCK__CMD_INFO_REPLICATION));
    } else {
        complete_handshake(0, &info); /* a new client sees the offset only in the record */
        update_membership();
    }
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
    ck_assert(!needs_record(&record));
    info.second_offset = 5000; /* a new promotion */
    ck_assert(deliver_reply(REDLOCK__CMD_INFO_REPLICATION));
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
}
END_TEST

/* Writing a record deletes the key, so the next compare-and-set must not expect it. */
START_TEST(test_record_write_discards_the_first_seen_key)
{
    struct redlock__record record;
    connect_restarted();
    info.durable = true;
    now += quarantine_ns;
    reply_first_seen("77", 62);
    reply_first_seen("77", 62);
    ck_assert(needs_record(&record));
    reply_record(&record);
    ck_assert_str_eq(members[0].first_seen, "");
}
END_TEST

START_TEST(test_failed_record_read_is_not_data_loss)
{
    connect_initialized_others();
    info = make_initialized_info(0, 'a', 'a');
    complete_handshake(0, &info);
    refuse_info(REDLOCK__INFO_RECORD);
    ck_assert(!deliver_reply(REDLOCK__CMD_READ_RECORD));
    struct redlock__record record = make_record(0, 'a');
    info.errors[REDLOCK__INFO_RECORD][0] = '\0';
    ck_assert(!reply_record(&record));
    update_membership();
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
}
END_TEST

/* GET fails with -BUSY while a slow script runs. */
START_TEST(test_failed_record_read_is_not_a_mismatch)
{
    connect_as(HEALTHY);
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
    refuse_info(REDLOCK__INFO_RECORD);
    deliver_reply(REDLOCK__CMD_READ_RECORD);
    update_membership();
    ck_assert_str_eq(members[0].mismatch, "");
    assert_kind(0, REDLOCK_ELIGIBILITY_UNREADABLE);
}
END_TEST

START_TEST(test_strict_mode_survives_losing_the_last_record)
{
    info = make_initialized_info(0, 'a', 'a');
    complete_handshake(0, &info);
    update_membership();
    reply_no_record();
    update_membership();
    ck_assert(membership.initialized);
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
    now += quarantine_ns;
    reply_first_seen("77", 62);
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
}
END_TEST

START_TEST(test_losing_an_unreadable_record_starts_a_quarantine)
{
    membership.configured_max_ttl_ms = 60000;
    info = make_info(0, 'a');
    info.has_record = true;
    strcpy(info.record_text, "redlock=2 of a later version");
    complete_handshake(0, &info);
    update_membership();
    ck_assert(!membership.initialized);
    assert_kind(0, REDLOCK_ELIGIBILITY_CONFIG_MISMATCH);
    ck_assert(reply_no_record());
    update_membership();
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
    ck_assert_int_eq(eligibility_of(0).can_vote_at_ns, now + quarantine_ns);
}
END_TEST

START_TEST(test_second_flush_restarts_the_quarantine)
{
    connect_restarted();
    reply_first_seen("77", 0);
    ck_assert(reply_no_record());
    reply_first_seen("88", 0);
    ck_assert_int_eq(eligibility_of(0).can_vote_at_ns, now + quarantine_ns);
    now += quarantine_ns - S(1);
    reply_first_seen("88", 60);
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
    reply_first_seen("99", 0);
    ck_assert_int_eq(eligibility_of(0).can_vote_at_ns, now + quarantine_ns);
    now += quarantine_ns;
    reply_first_seen("99", 61);
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
}
END_TEST

/* ---- durability --------------------------------------------------------- */

START_TEST(test_durable_node_votes_after_a_restart)
{
    prepare_durable_restart();
    ck_assert(!complete_handshake(0, &info));
    update_membership();
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
    assert_reason(0, "restarted, but is durable and kept its data");
    ck_assert(!needs_observation());
    complete_handshake(0, &info); /* the same run again */
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
}
END_TEST

START_TEST(test_durable_restart_keeps_locks_and_clock_state)
{
    struct redlock__record record = make_record(0, 'a');
    connect_initialized_others();
    record.durable = true;
    info = make_info(0, 'a');
    set_record(&info, &record);
    set_durable_settings();
    complete_handshake(0, &info);
    redlock__member_record_clock_jump(&members[0], now);
    members[0].clock.samples = 7;
    make_run_id(info.run_id, 0, 'b');
    ck_assert(!complete_handshake(0, &info));
    update_membership();
    ck_assert_uint_eq(members[0].clock.samples, 7); /* its keys still depend on that clock */
    assert_kind(0, REDLOCK_ELIGIBILITY_CLOCK_JUMP);
    now += quarantine_ns;
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
}
END_TEST

static void record_is_not_durable(void)
{
    struct redlock__record record = make_record(0, 'a');
    set_record(&info, &record);
}

static void settings_are_not_durable(void)
{
    info.durable = false;
}

static void settings_are_unknown(void)
{
    info.known[REDLOCK__INFO_SETTINGS] = false;
}

static void has_replicas(void)
{
    info.replicas = 1;
}

static void was_promoted(void)
{
    info.second_offset = 14;
}

static void had_replicas_before(void)
{
    struct redlock__server_info earlier = info;
    make_run_id(earlier.run_id, 0, 'a');
    complete_handshake(0, &earlier);
    earlier.replicas = 1;
    redlock__member_handle_reply(&members[0], REDLOCK__CMD_INFO_REPLICATION, &earlier, now);
}

static void was_a_replica_before(void)
{
    struct redlock__server_info earlier = info;
    make_run_id(earlier.run_id, 0, 'a');
    earlier.replica = true;
    complete_handshake(0, &earlier);
}

static void record_is_missing(void)
{
    info.has_record = false;
}

static void record_is_retired(void)
{
    struct redlock__record record = make_record(0, 'a');
    record.durable = record.retired = true;
    set_record(&info, &record);
}

static const struct {
    void (*change)(void);
    redlock_eligibility kind;
} breaks_durable[] = {
    {record_is_not_durable, REDLOCK_ELIGIBILITY_QUARANTINED},
    {settings_are_not_durable, REDLOCK_ELIGIBILITY_QUARANTINED},
    {settings_are_unknown, REDLOCK_ELIGIBILITY_QUARANTINED},
    {has_replicas, REDLOCK_ELIGIBILITY_QUARANTINED},
    {was_promoted, REDLOCK_ELIGIBILITY_QUARANTINED},
    {had_replicas_before, REDLOCK_ELIGIBILITY_QUARANTINED},
    {was_a_replica_before, REDLOCK_ELIGIBILITY_QUARANTINED},
    {record_is_missing, REDLOCK_ELIGIBILITY_QUARANTINED},
    {record_is_retired, REDLOCK_ELIGIBILITY_RETIRED},
    {refuses_replication, REDLOCK_ELIGIBILITY_UNREADABLE},
    {is_replica, REDLOCK_ELIGIBILITY_REPLICA},
};

START_TEST(test_durability_requires_every_condition)
{
    prepare_durable_restart();
    breaks_durable[_i].change();
    complete_handshake(0, &info);
    update_membership();
    assert_kind(0, breaks_durable[_i].kind);
}
END_TEST

/* A restart would load an old AOF whose record still says durable. */
START_TEST(test_durable_node_cannot_vote_with_appendonly_off)
{
    struct redlock__record record = make_record(0, 'a');
    prepare_durable_restart();
    if (_i == 1) { /* the record is from this run */
        record.durable = true;
        make_run_id(info.run_id, 0, 'a');
        set_record(&info, &record);
    }
    complete_handshake(0, &info);
    update_membership();
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
    info.durable = false;
    info.aof_disabled = true;
    ck_assert(!deliver_reply(REDLOCK__CMD_SETTINGS));
    ck_assert(redlock__member_lost_durability(&members[0]));
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
    ck_assert_int_eq(eligibility_of(0).can_vote_at_ns, REDLOCK__NEVER);
    assert_reason(0, "appendonly is off, so a restart would lose locks; set appendonly yes");
    ck_assert(!needs_record(&record)); /* the write would not reach the disk */
    info.aof_disabled = false;
    info.durable = true;
    deliver_reply(REDLOCK__CMD_SETTINGS);
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
}
END_TEST

START_TEST(test_flushed_durable_node_is_quarantined)
{
    prepare_durable_restart();
    complete_handshake(0, &info);
    update_membership();
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
    ck_assert(reply_no_record());
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
}
END_TEST

START_TEST(test_demoted_durable_node_is_quarantined)
{
    prepare_durable_restart();
    complete_handshake(0, &info);
    update_membership();
    ck_assert(redlock__member_kept_data(&members[0], &membership));
    info.second_offset = 4711; /* it was a replica between two samples */
    ck_assert(deliver_reply(REDLOCK__CMD_INFO_REPLICATION));
    ck_assert(!redlock__member_kept_data(&members[0], &membership));
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
}
END_TEST

START_TEST(test_only_standard_mode_trusts_durable_settings_without_a_record)
{
    info = make_info(0, 'a');
    set_durable_settings();
    complete_handshake(0, &info);
    ck_assert(redlock__member_kept_data(&members[0], &membership));
    membership.configured_max_ttl_ms = 60000;
    update_membership();
    ck_assert(!redlock__member_kept_data(&members[0], &membership));
}
END_TEST

START_TEST(test_flush_is_detected_after_a_handshake_without_the_record)
{
    prepare_durable_restart();
    complete_handshake(0, &info);
    update_membership();
    info.known[REDLOCK__INFO_RECORD] = info.has_record = false;
    info.record_text[0] = '\0';
    ck_assert(!complete_handshake(0, &info));
    ck_assert(reply_no_record());
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
}
END_TEST

START_TEST(test_promotion_is_detected_after_a_failed_read_of_the_role)
{
    prepare_durable_restart();
    complete_handshake(0, &info);
    update_membership();
    info.known[REDLOCK__INFO_REPLICATION] = false;
    ck_assert(!deliver_reply(REDLOCK__CMD_INFO_REPLICATION));
    info.second_offset = 5000;
    ck_assert(reply_replicas(0));
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
}
END_TEST

/* ---- uninitialized nodes ------------------------------------------------ */

START_TEST(test_only_strict_mode_needs_a_run_id)
{
    info = make_info(0, 'a');
    info.run_id[0] = '\0';
    complete_handshake(0, &info);
    update_membership();
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
    membership.configured_max_ttl_ms = 60000;
    update_membership();
    assert_kind(0, REDLOCK_ELIGIBILITY_UNREADABLE);
    assert_reason(0, "no run_id");
    assert_reason(0, "use standard mode");
    membership.configured_max_ttl_ms = 0;
    update_membership();
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
}
END_TEST

START_TEST(test_strict_mode_does_not_trust_uptime)
{
    membership.configured_max_ttl_ms = 60000;
    connect_uninitialized_others();
    info = make_info(0, 'a');
    complete_handshake(0, &info);
    update_membership();
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
    ck_assert_int_eq(eligibility_of(0).can_vote_at_ns, now + quarantine_ns);
    assert_reason(0, "not initialized, can vote in 62 s");
    ck_assert(needs_observation());
    reply_first_seen("77", 63); /* another client has observed it */
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
    ck_assert(!needs_observation());
}
END_TEST

START_TEST(test_first_seen_key_reveals_flush_of_uninitialized_node)
{
    membership.configured_max_ttl_ms = 60000;
    info = make_info(0, 'b');
    info.uptime_s = 0;
    complete_handshake(0, &info);
    update_membership();
    reply_first_seen("77", 0);
    now += quarantine_ns - S(1);
    reply_first_seen("88", 0);
    now += S(1);
    reply_first_seen("88", 1);
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
    now += quarantine_ns - S(1);
    reply_first_seen("88", 61);
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
}
END_TEST

/* ---- clock jumps -------------------------------------------------------- */

START_TEST(test_clock_jump_starts_a_quarantine)
{
    connect_as(HEALTHY);
    members[0].clock.jump_min_ns = S(30) - REDLOCK__MS;
    members[0].clock.jump_max_ns = S(30) + REDLOCK__MS;
    redlock__member_record_clock_jump(&members[0], now);
    assert_kind(0, REDLOCK_ELIGIBILITY_CLOCK_JUMP);
    assert_reason(0, "its clock jumped by +30000 ms 0 s ago, can vote in 62 s");
    ck_assert_int_eq(eligibility_of(0).can_vote_at_ns, now + quarantine_ns);
    now += quarantine_ns - 1;
    assert_kind(0, REDLOCK_ELIGIBILITY_CLOCK_JUMP);
    now++;
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
}
END_TEST

START_TEST(test_clock_jump_can_be_cleared)
{
    connect_as(HEALTHY);
    redlock__member_record_clock_jump(&members[0], now);
    redlock__member_clear_clock_jump(&members[0]);
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
}
END_TEST

/* The keys that the jump affected are gone after the restart. */
START_TEST(test_restart_clears_a_clock_jump)
{
    connect_as(HEALTHY);
    members[0].clock.samples = 7;
    redlock__member_record_clock_jump(&members[0], now);
    complete_handshake(0, &info);
    assert_kind(0, REDLOCK_ELIGIBILITY_CLOCK_JUMP); /* a reconnect is not enough */
    ck_assert_uint_eq(members[0].clock.samples, 7);
    info = make_initialized_info(0, 'b', 'b');
    complete_handshake(0, &info);
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
    ck_assert_uint_eq(members[0].clock.samples, 0);
}
END_TEST

/* ---- rewriting records -------------------------------------------------- */

/* Assert that node 0 needs a new record with the given run, durable flag and node number. */
static void assert_needs_record(char run, bool durable, uint32_t number)
{
    struct redlock__record record, expected = make_record(0, run);
    ck_assert(needs_record(&record));
    ck_assert_uint_eq(record.membership_id, expected.membership_id);
    ck_assert_uint_eq(record.node_count, expected.node_count);
    ck_assert_uint_eq(record.quorum, expected.quorum);
    ck_assert_int_eq(record.max_ttl_ms, expected.max_ttl_ms);
    ck_assert_str_eq(record.run_id, expected.run_id);
    ck_assert_uint_eq(record.member, number);
    ck_assert_int_eq(record.durable, durable);
    ck_assert(!record.retired);
}

static void end_quarantine(void)
{
    now += quarantine_ns;
    reply_first_seen("77", 62);
    reply_first_seen("77", 62);
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
}

START_TEST(test_current_record_is_not_rewritten)
{
    struct redlock__record record;
    connect_as(HEALTHY);
    ck_assert(!needs_record(&record));
}
END_TEST

START_TEST(test_uninitialized_nodes_get_no_record)
{
    struct redlock__record record;
    info = make_info(0, 'a');
    complete_handshake(0, &info);
    update_membership();
    end_quarantine();
    ck_assert(!needs_record(&record));
}
END_TEST

START_TEST(test_record_is_restored_after_the_quarantine)
{
    struct redlock__record record;
    connect_restarted();
    ck_assert(!needs_record(&record));
    set_durable_settings();
    end_quarantine();
    assert_needs_record('b', false, 1); /* only initialization sets the durable flag again */
}
END_TEST

START_TEST(test_restored_record_keeps_the_node_number)
{
    struct redlock__record record = make_record(0, 'a');
    connect_restarted();
    record.member = 4; /* its position in the initializing client's list */
    reply_record(&record);
    end_quarantine();
    assert_needs_record('b', false, 4);
}
END_TEST

START_TEST(test_new_node_inherits_the_membership)
{
    connect_initialized_others();
    info = make_info(0, 'a');
    if (_i == 1)
        set_durable_settings();
    if (_i == 2) {
        set_durable_settings();
        info.replicas = 1;
    }
    if (_i == 3) {
        set_durable_settings();
        refuse_info(REDLOCK__INFO_SETTINGS);
    }
    complete_handshake(0, &info);
    update_membership();
    end_quarantine();
    assert_needs_record('a', _i == 1, 1);
}
END_TEST

START_TEST(test_restored_record_keeps_the_durable_flag)
{
    prepare_durable_restart();
    complete_handshake(0, &info);
    update_membership();
    assert_needs_record('b', true, 1);
    reply_replicas(1);
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
    assert_needs_record('b', false, 1);
}
END_TEST

START_TEST(test_replicas_clear_the_durable_flag)
{
    struct redlock__record record = make_record(0, 'a');
    prepare_durable_restart();
    record.durable = true;
    make_run_id(info.run_id, 0, 'a');
    complete_handshake(0, &info);
    update_membership();
    ck_assert(!needs_record(&record));
    reply_replicas(1);
    assert_needs_record('a', false, 1);
    reply_replicas(0); /* past replicas still rule out durability */
    assert_needs_record('a', false, 1);
    record = make_record(0, 'a');
    reply_record(&record);
    ck_assert(!needs_record(&record));
}
END_TEST

START_TEST(test_weaker_settings_clear_the_durable_flag)
{
    struct redlock__record record = make_record(0, 'a');
    prepare_durable_restart();
    make_run_id(info.run_id, 0, 'a');
    complete_handshake(0, &info);
    update_membership();
    ck_assert(!needs_record(&record));
    info.durable = false; /* for example, appendfsync everysec */
    deliver_reply(REDLOCK__CMD_SETTINGS);
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
    assert_needs_record('a', false, 1);
    refuse_info(REDLOCK__INFO_SETTINGS); /* a transient error */
    deliver_reply(REDLOCK__CMD_SETTINGS);
    ck_assert(!needs_record(&record));
}
END_TEST

START_TEST(test_refused_record_write_is_retried_only_after_reconnect)
{
    struct redlock__record record;
    connect_restarted();
    end_quarantine();
    ck_assert(needs_record(&record));
    info.record_write_denied = true;
    deliver_reply(REDLOCK__CMD_WRITE_RECORD);
    ck_assert(!needs_record(&record));
    info.record_write_denied = false; /* a new connection clears the refusal */
    complete_handshake(0, &info);
    reply_first_seen("77", 62);
    ck_assert(needs_record(&record));
}
END_TEST

START_TEST(test_evicting_node_votes_only_if_allowed)
{
    connect_initialized_others();
    info = make_initialized_info(0, 'a', 'a');
    (void)snprintf(info.eviction_policy, sizeof(info.eviction_policy), "allkeys-lru");
    complete_handshake(0, &info);
    update_membership();
    assert_kind(0, REDLOCK_ELIGIBILITY_EVICTING);
    assert_reason(0, "maxmemory-policy allkeys-lru may evict locks");
    membership.allow_eviction = true;
    update_membership();
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
}
END_TEST

START_TEST(test_ineligible_node_gets_no_record)
{
    struct redlock__record record;
    connect_as((size_t)_i);
    ck_assert(!needs_record(&record));
    ck_assert_int_eq(needs_observation(), kinds[_i].kind == REDLOCK_ELIGIBILITY_QUARANTINED);
}
END_TEST

START_TEST(test_record_is_not_restored_after_a_clock_jump)
{
    struct redlock__record record;
    connect_restarted();
    end_quarantine();
    redlock__member_record_clock_jump(&members[0], now);
    ck_assert(!needs_record(&record));
}
END_TEST

/* ------------------------------------------------------------------------- */

#define LENGTH(array) ((int)(sizeof(array) / sizeof(array)[0]))

static void add_runs(TCase *t)
{
    tcase_add_loop_test(t, test_each_eligibility_has_a_reason, 0, LENGTH(kinds));
    tcase_add_test(t, test_remaining_quarantine_is_rounded_up);
    tcase_add_test(t, test_health_reports_the_time_until_a_node_can_vote);
    tcase_add_loop_test(t, test_standard_mode_needs_no_quarantine_or_server_info, 0, LENGTH(kinds));
    tcase_add_test(t, test_standard_mode_keeps_the_vote_after_a_clock_jump);
    tcase_add_test(t, test_current_record_allows_voting_immediately);
    tcase_add_test(t, test_record_of_another_run_starts_a_quarantine);
    tcase_add_test(t, test_restart_reports_data_loss_once);
    tcase_add_test(t, test_reply_before_its_handshake_is_ignored);
    tcase_add_test(t, test_node_is_young_until_its_uptime_reaches_the_ttl);
}

static void add_quarantine(TCase *t)
{
    tcase_add_test(t, test_quarantine_does_not_end_without_a_sample);
    tcase_add_test(t, test_quarantine_ends_if_the_first_seen_key_survives);
    tcase_add_test(t, test_quarantine_starts_no_earlier_than_the_first_seen_key);
    tcase_add_test(t, test_delayed_first_seen_reply_does_not_end_the_quarantine);
    tcase_add_test(t, test_first_seen_key_shortens_the_wait_of_a_new_client);
    tcase_add_test(t, test_extreme_first_seen_ages_are_clamped);
    tcase_add_test(t, test_new_first_seen_key_restarts_the_quarantine);
    tcase_add_test(t, test_restart_discards_the_first_seen_key_of_the_previous_run);
    tcase_add_test(t, test_clock_jump_in_first_seen_key_is_not_a_flush);
    tcase_add_test(t, test_reconnect_requires_new_confirmation);
    tcase_add_test(t, test_record_confirms_quarantine_if_first_seen_key_is_refused);
    tcase_add_loop_test(t, test_missing_record_reports_data_loss, 0, 2);
    tcase_add_test(t, test_replaced_record_reports_data_loss);
    tcase_add_loop_test(t, test_demotion_and_promotion_start_a_quarantine, 0, 3);
    tcase_add_loop_test(t, test_expired_backlog_is_not_a_promotion, 0, 2);
    tcase_add_test(t, test_record_write_discards_the_first_seen_key);
    tcase_add_test(t, test_failed_record_read_is_not_data_loss);
    tcase_add_test(t, test_failed_record_read_is_not_a_mismatch);
    tcase_add_test(t, test_strict_mode_survives_losing_the_last_record);
    tcase_add_test(t, test_losing_an_unreadable_record_starts_a_quarantine);
    tcase_add_test(t, test_second_flush_restarts_the_quarantine);
}

static void add_durable(TCase *t)
{
    tcase_add_test(t, test_durable_node_votes_after_a_restart);
    tcase_add_test(t, test_durable_restart_keeps_locks_and_clock_state);
    tcase_add_loop_test(t, test_durability_requires_every_condition, 0, LENGTH(breaks_durable));
    tcase_add_loop_test(t, test_durable_node_cannot_vote_with_appendonly_off, 0, 2);
    tcase_add_test(t, test_flushed_durable_node_is_quarantined);
    tcase_add_test(t, test_demoted_durable_node_is_quarantined);
    tcase_add_test(t, test_only_standard_mode_trusts_durable_settings_without_a_record);
    tcase_add_test(t, test_flush_is_detected_after_a_handshake_without_the_record);
    tcase_add_test(t, test_promotion_is_detected_after_a_failed_read_of_the_role);
}

static void add_others(TCase *t)
{
    tcase_add_test(t, test_only_strict_mode_needs_a_run_id);
    tcase_add_test(t, test_strict_mode_does_not_trust_uptime);
    tcase_add_test(t, test_first_seen_key_reveals_flush_of_uninitialized_node);
    tcase_add_test(t, test_clock_jump_starts_a_quarantine);
    tcase_add_test(t, test_clock_jump_can_be_cleared);
    tcase_add_test(t, test_restart_clears_a_clock_jump);
}

static void add_records(TCase *t)
{
    tcase_add_test(t, test_current_record_is_not_rewritten);
    tcase_add_test(t, test_uninitialized_nodes_get_no_record);
    tcase_add_test(t, test_record_is_restored_after_the_quarantine);
    tcase_add_test(t, test_restored_record_keeps_the_node_number);
    tcase_add_loop_test(t, test_new_node_inherits_the_membership, 0, 4);
    tcase_add_test(t, test_restored_record_keeps_the_durable_flag);
    tcase_add_test(t, test_replicas_clear_the_durable_flag);
    tcase_add_test(t, test_weaker_settings_clear_the_durable_flag);
    tcase_add_test(t, test_evicting_node_votes_only_if_allowed);
    tcase_add_test(t, test_refused_record_write_is_retried_only_after_reconnect);
    tcase_add_loop_test(t, test_ineligible_node_gets_no_record, 0, LENGTH(kinds));
    tcase_add_test(t, test_record_is_not_restored_after_a_clock_jump);
}

static void add_case(Suite *suite, const char *name, void (*add)(TCase *))
{
    TCase *tcase = tcase_create(name);
    tcase_add_checked_fixture(tcase, setup, NULL);
    add(tcase);
    suite_add_tcase(suite, tcase);
}

int main(void)
{
    Suite *suite = suite_create("member");
    add_case(suite, "runs", add_runs);
    add_case(suite, "quarantine", add_quarantine);
    add_case(suite, "durable", add_durable);
    add_case(suite, "others", add_others);
    add_case(suite, "records", add_records);
    return test_run_suite(suite);
}
