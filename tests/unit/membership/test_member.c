/*
 * Whether a primary's vote counts: each kind of evidence, what breaks it, what it says to people,
 * and when its marker should say something else. Member 0 is the one in question; the others are
 * marked where the fleet is.
 */
#include "membership_fixture.h"

static struct redlock__server_info facts; /* what member 0 said last */

static bool told(enum redlock__command command)
{
    return redlock__member_told(&members[0], command, &facts, now);
}

static bool told_replicas(int64_t replicas)
{
    facts.replicas = replicas;
    facts.given[REDLOCK__FACT_REPLICATION] = true;
    return told(REDLOCK__CMD_INFO_REPLICATION);
}

/* The primary's key says so: written since_s ago. */
static bool told_seen(const char *value, int64_t since_s)
{
    facts.given[REDLOCK__FACT_SEEN] = true;
    facts.refusal[REDLOCK__FACT_SEEN][0] = '\0';
    snprintf(facts.seen, sizeof(facts.seen), "%s", value);
    facts.seen_age_us = since_s * 1000000;
    facts.seen_asked_ns = now;
    return told(REDLOCK__CMD_SEEN);
}

static bool told_no_marker(void)
{
    facts.marked = false;
    facts.marker_text[0] = '\0';
    facts.given[REDLOCK__FACT_MARKER] = true;
    return told(REDLOCK__CMD_MARKER);
}

static bool told_marker(const struct redlock__record *marker)
{
    put_marker(&facts, marker);
    return told(REDLOCK__CMD_MARKER);
}

static bool wants(struct redlock__record *marker)
{
    return redlock__member_wants_mark(&members[0], &fleet, now, marker);
}

static bool on_probation(void)
{
    return redlock__member_on_probation(&members[0], &fleet, now);
}

/* Member 0 restarted into run b, its marker still names run a. */
static void restarted(void)
{
    mark_others();
    facts = marked_facts_of(0, 'b', 'a');
    facts.uptime_s = 5;
    ck_assert(!greeted(0, &facts));
    settle();
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
}

static void durable_settings(void)
{
    facts.given[REDLOCK__FACT_SETTINGS] = facts.durable = true;
}

/* The same, but its marker says durable and its settings still do. */
static void came_back_durable(void)
{
    struct redlock__record marker = marker_of(0, 'a');
    mark_others();
    marker.durable = true;
    facts = facts_of(0, 'b');
    durable_settings();
    put_marker(&facts, &marker);
}

/* ---- what it is --------------------------------------------------------- */

static void is_not_greeted(void)
{
    members[0].greeted = false;
}

static void is_replica(void)
{
    facts.replica = true;
}

static void is_twin(void)
{
    name_run(facts.run_id, 3, 'a');
}

static void is_misfit(void)
{
    snprintf(facts.marker_text, sizeof(facts.marker_text), "redlock=2 anything");
}

static void is_retired(void)
{
    struct redlock__record marker = marker_of(0, 'a');
    marker.retired = true;
    put_marker(&facts, &marker);
}

static void refuse(enum redlock__info_kind fact)
{
    facts.given[fact] = false;
    snprintf(facts.refusal[fact], sizeof(facts.refusal[fact]), "NOPERM this user may not");
}

static void refuses_server(void)
{
    facts.run_id[0] = '\0';
    refuse(REDLOCK__FACT_SERVER);
}

static void refuses_replication(void)
{
    refuse(REDLOCK__FACT_REPLICATION);
}

static void refuses_marker(void)
{
    facts.marked = false;
    refuse(REDLOCK__FACT_MARKER);
}

static void is_fine(void)
{
}

static void is_without_marker(void)
{
    facts.marked = false;
    facts.marker_text[0] = '\0';
}

static const struct {
    void (*change)(void);
    redlock_eligibility kind;
    bool by_waiting;
    const char *says;
} kinds[] = {
    {is_not_greeted, REDLOCK_ELIGIBILITY_UNKNOWN, false, "not connected yet"},
    {is_replica, REDLOCK_ELIGIBILITY_REPLICA, false, "list its primary instead"},
    {is_twin, REDLOCK_ELIGIBILITY_DUPLICATE, false,
     "the same server as 10.0.0.4:6379 (run id 000000000000...)"},
    {is_misfit, REDLOCK_ELIGIBILITY_CONFIG_MISMATCH, false,
     "cannot be parsed; a newer libredlock may have written it"},
    {is_retired, REDLOCK_ELIGIBILITY_RETIRED, false, "list its replacement instead"},
    {refuses_server, REDLOCK_ELIGIBILITY_UNREADABLE, false,
     "strict mode needs server info: NOPERM this user may not; grant +info"},
    {refuses_replication, REDLOCK_ELIGIBILITY_UNREADABLE, false, "; grant +info"},
    {refuses_marker, REDLOCK_ELIGIBILITY_UNREADABLE, false, "; grant +get ~libredlock:*"},
    {is_fine, REDLOCK_ELIGIBILITY_CAN_VOTE, true, "its membership record is current"},
    {is_without_marker, REDLOCK_ELIGIBILITY_QUARANTINED, true,
     "has no membership record, so it is new or lost its data; can vote in 62 s"},
};

static void become(size_t kind)
{
    for (uint32_t i = MEMBERS; i-- > 1;) { /* so that the later one is the twin */
        struct redlock__server_info others = marked_facts_of(i, 'a', 'a');
        greeted(i, &others);
    }
    facts = marked_facts_of(0, 'a', 'a');
    kinds[kind].change();
    greeted(0, &facts);
    if (kinds[kind].change == is_not_greeted)
        is_not_greeted();
    settle();
    if (kinds[kind].kind == REDLOCK_ELIGIBILITY_DUPLICATE) /* the first in the list has the vote */
        members[0].twin = &members[3];
}

START_TEST(each_kind_says_what_to_do)
{
    become((size_t)_i);
    struct redlock__eligibility standing = standing_of(0);
    assert_kind(0, kinds[_i].kind);
    ck_assert_int_eq(standing.counts_at_ns != REDLOCK__NEVER, kinds[_i].by_waiting);
    assert_says(0, kinds[_i].says);
}
END_TEST

/* It says nothing of what a primary is; only what it may remember is trusted. */
START_TEST(in_standard_mode_all_but_strangers_count)
{
    become((size_t)_i);
    fleet.strict = fleet.marked = false;
    redlock_eligibility kind = kinds[_i].kind;
    if (kind == REDLOCK_ELIGIBILITY_UNREADABLE || kind == REDLOCK_ELIGIBILITY_QUARANTINED)
        kind = REDLOCK_ELIGIBILITY_CAN_VOTE;
    assert_kind(0, kind);
    if (kinds[_i].kind == REDLOCK_ELIGIBILITY_UNREADABLE)
        assert_says(0, "can vote without server info: NOPERM this user may not");
    if (kinds[_i].kind == REDLOCK_ELIGIBILITY_QUARANTINED)
        assert_says(0, "standard mode");
    struct redlock__record marker;
    ck_assert(!wants(&marker));
    ck_assert(!on_probation());
}
END_TEST

START_TEST(in_standard_mode_a_step_bars_nobody)
{
    become(8);
    fleet.strict = fleet.marked = false;
    redlock__member_bar(&members[0], now);
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
}
END_TEST

/* ---- this run, another run ---------------------------------------------- */

START_TEST(a_marker_of_this_run_counts_at_once)
{
    mark_others();
    facts = marked_facts_of(0, 'a', 'a');
    facts.uptime_s = 0;
    ck_assert(!greeted(0, &facts)); /* nothing was granted to this client */
    settle();
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
    ck_assert(!on_probation());
    now += S(1);
    ck_assert(!greeted(0, &facts)); /* a new connection to the same run */
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
}
END_TEST

START_TEST(a_marker_of_another_run_does_not)
{
    restarted();
    assert_says(0, "restarted and may have lost a lock; can vote in 62 s");
    ck_assert_int_eq(standing_of(0).counts_at_ns, now + guard_ns);
    ck_assert(on_probation());
    now += S(10);
    assert_says(0, "restarted and may have lost a lock; can vote in 52 s");
}
END_TEST

START_TEST(a_restart_seen_by_this_client_forgets)
{
    mark_others();
    facts = marked_facts_of(0, 'a', 'a');
    greeted(0, &facts);
    settle();
    now += S(1);
    facts = marked_facts_of(0, 'b', 'a');
    ck_assert(greeted(0, &facts));
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
    now += S(1);
    ck_assert(!greeted(0, &facts)); /* once */
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
}
END_TEST

START_TEST(what_was_said_before_its_greeting_is_not_taken_in)
{
    restarted();
    struct redlock__server_info newer = marked_facts_of(0, 'c', 'c');
    ck_assert(!redlock__member_told(&members[0], REDLOCK__CMD_MARKER, &newer, now));
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
    ck_assert_str_eq(members[0].facts.run_id, facts.run_id);
}
END_TEST

/* ---- probation ---------------------------------------------------------- */

START_TEST(time_alone_ends_no_probation)
{
    restarted();
    now += 2 * guard_ns;
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
    ck_assert_int_gt(standing_of(0).counts_at_ns, now);
}
END_TEST

START_TEST(probation_ends_when_the_key_is_still_there_after_a_guard)
{
    int64_t since = now;
    restarted();
    told_seen("77", 0);
    now = since + guard_ns - 1;
    told_seen("77", (now - since) / S(1));
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
    now = since + guard_ns;
    told_seen("77", (now - since) / S(1));
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
    assert_says(0, "its quarantine has ended");
    ck_assert(on_probation()); /* until its marker names this run */
}
END_TEST

/* Another process watched before: what the key says is a second worse. */
START_TEST(the_primarys_own_key_ends_probation_for_a_new_client)
{
    restarted();
    told_seen("77", 61);
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
    ck_assert_int_eq(standing_of(0).counts_at_ns, now - S(61) + guard_ns + S(1));
    now += S(1);
    told_seen("77", 62);
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
    now += S(1);
    told_seen("77", 63);
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
}
END_TEST

START_TEST(a_key_of_the_future_says_nothing)
{
    restarted();
    told_seen("77", -1000); /* the primary's clock went back */
    ck_assert_int_eq(standing_of(0).counts_at_ns, now + guard_ns);
    told_seen("77", INT64_MAX / 1000000);
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE); /* and nothing wraps */
}
END_TEST

START_TEST(another_key_begins_anew)
{
    restarted();
    told_seen("77", 0);
    now += guard_ns - S(1);
    told_seen("88", 0); /* flushed, and the script wrote it again */
    ck_assert_int_eq(standing_of(0).counts_at_ns, now + guard_ns);
    now += S(2);
    told_seen("88", 2);
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
    now += guard_ns - S(2);
    told_seen("99", 0); /* and once more */
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
    now += guard_ns;
    told_seen("99", 61);
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
}
END_TEST

/* Whoever saw the step had the primary say so: the same key, of a later time. */
START_TEST(a_key_whose_time_counts_anew_was_not_flushed)
{
    restarted();
    told_seen("77", 300);
    ck_assert(!told_seen("77 99", 0));
    ck_assert_int_eq(standing_of(0).counts_at_ns, now + guard_ns);
    ck_assert(!told_seen("77 111", 0)); /* and again */
    ck_assert(told_seen("78 111", 0));
    ck_assert(told_seen("7 111", 0));
}
END_TEST

START_TEST(a_new_connection_has_to_be_confirmed)
{
    restarted();
    told_seen("77", 0);
    now += guard_ns;
    told_seen("77", 61);
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
    ck_assert(!greeted(0, &facts));
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED); /* who knows what happened meanwhile */
    ck_assert_int_eq(standing_of(0).counts_at_ns, now + 1);
    assert_says(0, "can vote in 1 s");
    told_seen("77", 61);
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
    greeted(0, &facts);
    told_seen("88", 0);
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
}
END_TEST

/* Without the right to write the key, the marker is all there is to look at. */
START_TEST(where_the_key_is_refused_the_marker_has_to_stay)
{
    struct redlock__record marker = marker_of(0, 'a');
    restarted();
    now += guard_ns;
    told_marker(&marker);
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED); /* no refusal yet: the key will tell */
    refuse(REDLOCK__FACT_SEEN);
    told(REDLOCK__CMD_SEEN);
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
    told_marker(&marker);
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
    told_no_marker();
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
    ck_assert_int_eq(standing_of(0).counts_at_ns, now + guard_ns);
    assert_says(0, "may have lost a lock; must be observed by this client for 62 s more: "
                   "NOPERM this user may not; grant +eval +set ~libredlock:*");
    (void)snprintf(facts.refusal[REDLOCK__FACT_SEEN], REDLOCK_TEXT_LEN, "MISCONF its disk is full");
    told(REDLOCK__CMD_SEEN);
    assert_says(0, "for 62 s more: MISCONF its disk is full");
}
END_TEST

/* ---- markers that vanish ------------------------------------------------ */

START_TEST(a_marker_that_vanished_took_the_leases_with_it)
{
    mark_others();
    facts = marked_facts_of(0, 'a', 'a');
    greeted(0, &facts);
    settle();
    now += S(5);
    ck_assert(_i == 0 ? told_no_marker() : (is_without_marker(), greeted(0, &facts)));
    settle();
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
    ck_assert_int_eq(standing_of(0).counts_at_ns, now + guard_ns);
    assert_says(0, "has no membership record, so it is new or lost its data; can vote in 62 s");
    ck_assert(!told_no_marker()); /* once */
}
END_TEST

/* As when it became a replica for a moment: the same run, with another server's data. */
START_TEST(a_marker_of_another_run_in_its_place_is_no_better)
{
    struct redlock__record others = marker_of(0, 'c');
    mark_others();
    facts = marked_facts_of(0, 'a', 'a');
    greeted(0, &facts);
    settle();
    now += S(500);
    ck_assert(told_marker(&others));
    settle();
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
    ck_assert_int_eq(standing_of(0).counts_at_ns, now + guard_ns);
    ck_assert(!told_marker(&others));
}
END_TEST

/* Master, replica, master again, in one run: it has the other's data, and the same marker. */
START_TEST(who_was_a_replica_for_a_while_begins_anew)
{
    mark_others();
    facts = marked_facts_of(0, 'a', 'a');
    greeted(0, &facts);
    settle();
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
    now += S(500);
    if (_i == 0) { /* seen as one */
        facts.replica = true;
        ck_assert(told(REDLOCK__CMD_INFO_REPLICATION));
        settle();
        assert_kind(0, REDLOCK_ELIGIBILITY_REPLICA);
        facts.replica = false;
    }
    facts.second_offset = 4711;
    ck_assert(_i == 2 ? greeted(0, &facts) : told(REDLOCK__CMD_INFO_REPLICATION));
    settle();
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
    ck_assert_int_eq(standing_of(0).counts_at_ns, now + guard_ns);
    now += guard_ns;
    told_seen("77", 62);
    told_seen("77", 62);
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
}
END_TEST

/* Promoted long ago and marked since: Redis forgets that it was, with its backlog. */
START_TEST(a_backlog_that_ends_exchanges_nothing)
{
    struct redlock__record marker = marker_of(0, 'a');
    mark_others();
    marker.second_offset = 4711;
    facts = facts_of(0, 'a');
    put_marker(&facts, &marker);
    if (_i == 0) {
        facts.second_offset = 4711;
        greeted(0, &facts);
        settle();
        assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
        facts.second_offset = -1;
        ck_assert(!told(REDLOCK__CMD_INFO_REPLICATION));
    } else {
        greeted(0, &facts); /* who comes later knows the marker alone */
        settle();
    }
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
    ck_assert(!wants(&marker));
    facts.second_offset = 5000; /* but this is another promotion */
    ck_assert(told(REDLOCK__CMD_INFO_REPLICATION));
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
}
END_TEST

/* The key that vouched went when the marker was written: it is no condition for the next one. */
START_TEST(a_demotion_after_a_probation_has_no_stale_condition)
{
    struct redlock__record marker;
    restarted();
    facts.durable = true;
    now += guard_ns;
    told_seen("77", 62);
    told_seen("77", 62);
    ck_assert(wants(&marker));
    told_marker(&marker);
    ck_assert_str_eq(members[0].seen, "");
}
END_TEST

START_TEST(a_marker_nobody_could_read_did_not_vanish)
{
    mark_others();
    facts = marked_facts_of(0, 'a', 'a');
    greeted(0, &facts);
    refuse(REDLOCK__FACT_MARKER);
    ck_assert(!told(REDLOCK__CMD_MARKER));
    struct redlock__record marker = marker_of(0, 'a');
    facts.refusal[REDLOCK__FACT_MARKER][0] = '\0';
    ck_assert(!told_marker(&marker));
    settle();
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
}
END_TEST

/* -BUSY is an answer to GET as well, while some script runs. */
START_TEST(a_marker_refused_for_once_makes_no_misfit)
{
    mark_others();
    facts = marked_facts_of(0, 'a', 'a');
    greeted(0, &facts);
    settle();
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
    refuse(REDLOCK__FACT_MARKER);
    told(REDLOCK__CMD_MARKER);
    settle();
    ck_assert_str_eq(members[0].misfit, "");
    assert_kind(0, REDLOCK_ELIGIBILITY_UNREADABLE);
}
END_TEST

/* The last marker of a fleet: that there was one is known still. */
START_TEST(in_a_known_fleet_uptime_is_not_trusted_any_more)
{
    facts = marked_facts_of(0, 'a', 'a');
    greeted(0, &facts);
    settle();
    told_no_marker();
    settle();
    ck_assert(fleet.marked);
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
    now += guard_ns;
    told_seen("77", 62);
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
}
END_TEST

/* Nobody's fleet yet, but something was there and was flushed. */
START_TEST(losing_an_unreadable_record_starts_a_quarantine)
{
    fleet.asked_max_ttl_ms = 60000;
    facts = facts_of(0, 'a');
    facts.marked = true;
    strcpy(facts.marker_text, "redlock=2 of a later version");
    greeted(0, &facts);
    settle();
    ck_assert(!fleet.marked);
    assert_kind(0, REDLOCK_ELIGIBILITY_CONFIG_MISMATCH);
    ck_assert(told_no_marker());
    settle();
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
    ck_assert_int_eq(standing_of(0).counts_at_ns, now + guard_ns);
}
END_TEST

START_TEST(two_flushes_are_two)
{
    restarted();
    told_seen("77", 0);
    ck_assert(told_no_marker());
    told_seen("88", 0);
    ck_assert_int_eq(standing_of(0).counts_at_ns, now + guard_ns);
    now += guard_ns - S(1);
    told_seen("88", 60);
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
    told_seen("99", 0);
    ck_assert_int_eq(standing_of(0).counts_at_ns, now + guard_ns);
    now += guard_ns;
    told_seen("99", 61);
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
}
END_TEST

/* ---- durable ------------------------------------------------------------ */

START_TEST(a_durable_primary_counts_after_a_restart)
{
    came_back_durable();
    ck_assert(!greeted(0, &facts));
    settle();
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
    assert_says(0, "restarted, but is durable and kept its data");
    ck_assert(!on_probation());
    greeted(0, &facts); /* the same run again */
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
}
END_TEST

START_TEST(a_durable_restart_that_was_seen_forgets_nothing)
{
    struct redlock__record marker = marker_of(0, 'a');
    mark_others();
    marker.durable = true;
    facts = facts_of(0, 'a');
    put_marker(&facts, &marker);
    durable_settings();
    greeted(0, &facts);
    redlock__member_bar(&members[0], now);
    members[0].clock.samples = 7;
    name_run(facts.run_id, 0, 'b');
    ck_assert(!greeted(0, &facts));
    settle();
    ck_assert_uint_eq(members[0].clock.samples, 7); /* its keys go on by the same clock */
    assert_kind(0, REDLOCK_ELIGIBILITY_CLOCK_JUMP);
    now += guard_ns;
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
}
END_TEST

static void marker_is_not_durable(void)
{
    struct redlock__record marker = marker_of(0, 'a');
    put_marker(&facts, &marker);
}

static void settings_are_not(void)
{
    facts.durable = false;
}

static void settings_are_unknown(void)
{
    facts.given[REDLOCK__FACT_SETTINGS] = false;
}

static void has_replicas(void)
{
    facts.replicas = 1;
}

static void was_promoted(void)
{
    facts.second_offset = 14;
}

static void had_replicas_before(void)
{
    struct redlock__server_info earlier = facts;
    name_run(earlier.run_id, 0, 'a');
    greeted(0, &earlier);
    earlier.replicas = 1;
    redlock__member_told(&members[0], REDLOCK__CMD_INFO_REPLICATION, &earlier, now);
}

static void was_a_replica_before(void)
{
    struct redlock__server_info earlier = facts;
    name_run(earlier.run_id, 0, 'a');
    earlier.replica = true;
    greeted(0, &earlier);
}

static void marker_is_gone(void)
{
    facts.marked = false;
}

static void marker_is_retired(void)
{
    struct redlock__record marker = marker_of(0, 'a');
    marker.durable = marker.retired = true;
    put_marker(&facts, &marker);
}

static const struct {
    void (*change)(void);
    redlock_eligibility kind;
} breaks_durable[] = {
    {marker_is_not_durable, REDLOCK_ELIGIBILITY_QUARANTINED},
    {settings_are_not, REDLOCK_ELIGIBILITY_QUARANTINED},
    {settings_are_unknown, REDLOCK_ELIGIBILITY_QUARANTINED},
    {has_replicas, REDLOCK_ELIGIBILITY_QUARANTINED},
    {was_promoted, REDLOCK_ELIGIBILITY_QUARANTINED},
    {had_replicas_before, REDLOCK_ELIGIBILITY_QUARANTINED},
    {was_a_replica_before, REDLOCK_ELIGIBILITY_QUARANTINED},
    {marker_is_gone, REDLOCK_ELIGIBILITY_QUARANTINED},
    {marker_is_retired, REDLOCK_ELIGIBILITY_RETIRED},
    {refuses_replication, REDLOCK_ELIGIBILITY_UNREADABLE},
    {is_replica, REDLOCK_ELIGIBILITY_REPLICA},
};

START_TEST(whatever_breaks_it_no_data_was_kept)
{
    came_back_durable();
    breaks_durable[_i].change();
    greeted(0, &facts);
    settle();
    assert_kind(0, breaks_durable[_i].kind);
}
END_TEST

/* Its file would bring back an old state, and a marker that says that nothing is missing. */
START_TEST(a_durable_one_that_writes_nothing_down_has_no_vote)
{
    struct redlock__record marker = marker_of(0, 'a');
    came_back_durable();
    if (_i == 1) { /* marked in this run */
        marker.durable = true;
        name_run(facts.run_id, 0, 'a');
        put_marker(&facts, &marker);
    }
    greeted(0, &facts);
    settle();
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
    facts.durable = false;
    facts.unlogged = true;
    ck_assert(!told(REDLOCK__CMD_SETTINGS));
    ck_assert(redlock__member_is_lapsed(&members[0]));
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
    ck_assert_int_eq(standing_of(0).counts_at_ns, REDLOCK__NEVER);
    assert_says(0, "appendonly is off, so a restart would lose locks; set appendonly yes");
    ck_assert(!wants(&marker)); /* that would not get to its disk */
    facts.unlogged = false;
    facts.durable = true;
    told(REDLOCK__CMD_SETTINGS);
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
}
END_TEST

START_TEST(a_durable_one_that_was_flushed_has_lost_it_all)
{
    came_back_durable();
    greeted(0, &facts);
    settle();
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
    ck_assert(told_no_marker());
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
}
END_TEST

/* ---- a fleet without markers -------------------------------------------- */

START_TEST(only_strict_mode_needs_a_run_id)
{
    facts = facts_of(0, 'a');
    facts.run_id[0] = '\0';
    greeted(0, &facts);
    settle();
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
    fleet.asked_max_ttl_ms = 60000;
    settle();
    assert_kind(0, REDLOCK_ELIGIBILITY_UNREADABLE);
    assert_says(0, "no run_id");
}
END_TEST

START_TEST(strict_mode_does_not_trust_uptime)
{
    fleet.asked_max_ttl_ms = 60000;
    see_others();
    facts = facts_of(0, 'a');
    greeted(0, &facts);
    settle();
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
    ck_assert_int_eq(standing_of(0).counts_at_ns, now + guard_ns);
    assert_says(0, "not initialized, can vote in 62 s");
    ck_assert(on_probation());
    told_seen("77", 63); /* another client has observed it */
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
    ck_assert(!on_probation());
}
END_TEST

START_TEST(without_markers_a_flush_is_seen_by_the_key)
{
    fleet.asked_max_ttl_ms = 60000;
    facts = facts_of(0, 'b');
    facts.uptime_s = 0;
    greeted(0, &facts);
    settle();
    told_seen("77", 0);
    now += guard_ns - S(1);
    told_seen("88", 0);
    now += S(1);
    told_seen("88", 1);
    assert_kind(0, REDLOCK_ELIGIBILITY_QUARANTINED);
    now += guard_ns - S(1);
    told_seen("88", 61);
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
}
END_TEST

/* ---- stepped ------------------------------------------------------------ */

START_TEST(a_step_bars_for_a_guard)
{
    become(8);
    members[0].clock.step_least_ns = S(30) - REDLOCK__MS;
    members[0].clock.step_most_ns = S(30) + REDLOCK__MS;
    redlock__member_bar(&members[0], now);
    assert_kind(0, REDLOCK_ELIGIBILITY_CLOCK_JUMP);
    assert_says(0, "its clock jumped by +30000 ms 0 s ago, can vote in 62 s");
    ck_assert_int_eq(standing_of(0).counts_at_ns, now + guard_ns);
    now += guard_ns - 1;
    assert_kind(0, REDLOCK_ELIGIBILITY_CLOCK_JUMP);
    now++;
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
}
END_TEST

START_TEST(a_bar_can_be_lifted)
{
    become(8);
    redlock__member_bar(&members[0], now);
    redlock__member_unbar(&members[0]);
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
}
END_TEST

/* What was set before the restart is gone; and it is another clock, maybe. */
START_TEST(a_restart_lifts_the_bar)
{
    become(8);
    members[0].clock.samples = 7;
    redlock__member_bar(&members[0], now);
    greeted(0, &facts);
    assert_kind(0, REDLOCK_ELIGIBILITY_CLOCK_JUMP); /* a new connection doesn't */
    ck_assert_uint_eq(members[0].clock.samples, 7);
    facts = marked_facts_of(0, 'b', 'b');
    greeted(0, &facts);
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
    ck_assert_uint_eq(members[0].clock.samples, 0);
}
END_TEST

/* ---- what the marker should say ----------------------------------------- */

static void assert_wanted(char run, bool durable, uint32_t number)
{
    struct redlock__record marker, expected = marker_of(0, run);
    ck_assert(wants(&marker));
    ck_assert_uint_eq(marker.fleet, expected.fleet);
    ck_assert_uint_eq(marker.n, expected.n);
    ck_assert_uint_eq(marker.quorum, expected.quorum);
    ck_assert_int_eq(marker.max_ttl_ms, expected.max_ttl_ms);
    ck_assert_str_eq(marker.run_id, expected.run_id);
    ck_assert_uint_eq(marker.member, number);
    ck_assert_int_eq(marker.durable, durable);
    ck_assert(!marker.retired);
}

static void end_probation(void)
{
    now += guard_ns;
    told_seen("77", 62);
    told_seen("77", 62);
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
}

START_TEST(a_marker_that_says_it_all_is_left)
{
    struct redlock__record marker;
    become(8);
    ck_assert(!wants(&marker));
}
END_TEST

START_TEST(a_fleet_without_markers_is_left_to_init)
{
    struct redlock__record marker;
    facts = facts_of(0, 'a');
    greeted(0, &facts);
    settle();
    end_probation();
    ck_assert(!wants(&marker));
}
END_TEST

START_TEST(this_run_is_marked_when_probation_is_over)
{
    struct redlock__record marker;
    restarted();
    ck_assert(!wants(&marker));
    durable_settings();
    end_probation();
    assert_wanted('b', false, 1); /* init alone says durable again */
}
END_TEST

START_TEST(a_marker_keeps_its_number)
{
    struct redlock__record marker = marker_of(0, 'a');
    restarted();
    marker.member = 4; /* in the list of who marked it */
    told_marker(&marker);
    end_probation();
    assert_wanted('b', false, 4);
}
END_TEST

START_TEST(a_new_member_is_marked_as_the_others)
{
    mark_others();
    facts = facts_of(0, 'a');
    if (_i == 1)
        durable_settings();
    if (_i == 2) {
        durable_settings();
        facts.replicas = 1;
    }
    if (_i == 3) {
        durable_settings();
        refuse(REDLOCK__FACT_SETTINGS);
    }
    greeted(0, &facts);
    settle();
    end_probation();
    assert_wanted('a', _i == 1, 1);
}
END_TEST

START_TEST(a_durable_one_stays_durable)
{
    came_back_durable();
    greeted(0, &facts);
    settle();
    assert_wanted('b', true, 1);
    told_replicas(1);
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
    assert_wanted('b', false, 1);
}
END_TEST

START_TEST(durable_with_replicas_is_taken_back)
{
    struct redlock__record marker = marker_of(0, 'a');
    came_back_durable();
    marker.durable = true;
    name_run(facts.run_id, 0, 'a');
    greeted(0, &facts);
    settle();
    ck_assert(!wants(&marker));
    told_replicas(1);
    assert_wanted('a', false, 1);
    told_replicas(0); /* they were there */
    assert_wanted('a', false, 1);
    marker = marker_of(0, 'a');
    told_marker(&marker);
    ck_assert(!wants(&marker)); /* done */
}
END_TEST

START_TEST(durable_is_taken_back_with_its_settings)
{
    struct redlock__record marker = marker_of(0, 'a');
    came_back_durable();
    name_run(facts.run_id, 0, 'a');
    greeted(0, &facts);
    settle();
    ck_assert(!wants(&marker));
    facts.durable = false; /* appendfsync everysec, say */
    told(REDLOCK__CMD_SETTINGS);
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
    assert_wanted('a', false, 1);
    refuse(REDLOCK__FACT_SETTINGS); /* for once */
    told(REDLOCK__CMD_SETTINGS);
    ck_assert(!wants(&marker));
}
END_TEST

START_TEST(who_refuses_is_not_asked_again)
{
    struct redlock__record marker;
    restarted();
    end_probation();
    ck_assert(wants(&marker));
    facts.mark_refused = true;
    told(REDLOCK__CMD_MARK);
    ck_assert(!wants(&marker));
    facts.mark_refused = false; /* on a new connection it may be asked */
    greeted(0, &facts);
    told_seen("77", 62);
    ck_assert(wants(&marker));
}
END_TEST

START_TEST(who_may_evict_keys_does_not_count)
{
    mark_others();
    facts = marked_facts_of(0, 'a', 'a');
    (void)snprintf(facts.policy, sizeof(facts.policy), "allkeys-lru");
    greeted(0, &facts);
    settle();
    assert_kind(0, REDLOCK_ELIGIBILITY_EVICTING);
    assert_says(0, "maxmemory-policy allkeys-lru may evict locks");
    fleet.allow_eviction = true;
    settle();
    assert_kind(0, REDLOCK_ELIGIBILITY_CAN_VOTE);
}
END_TEST

START_TEST(who_does_not_count_is_not_marked)
{
    struct redlock__record marker;
    become((size_t)_i);
    ck_assert(!wants(&marker));
    ck_assert_int_eq(on_probation(), kinds[_i].kind == REDLOCK_ELIGIBILITY_QUARANTINED);
}
END_TEST

START_TEST(while_its_clock_bars_it_it_is_not_marked)
{
    struct redlock__record marker;
    restarted();
    end_probation();
    redlock__member_bar(&members[0], now);
    ck_assert(!wants(&marker));
}
END_TEST

/* ------------------------------------------------------------------------- */

#define LENGTH(array) ((int)(sizeof(array) / sizeof(array)[0]))

static void add_runs(TCase *t)
{
    tcase_add_loop_test(t, each_kind_says_what_to_do, 0, LENGTH(kinds));
    tcase_add_loop_test(t, in_standard_mode_all_but_strangers_count, 0, LENGTH(kinds));
    tcase_add_test(t, in_standard_mode_a_step_bars_nobody);
    tcase_add_test(t, a_marker_of_this_run_counts_at_once);
    tcase_add_test(t, a_marker_of_another_run_does_not);
    tcase_add_test(t, a_restart_seen_by_this_client_forgets);
    tcase_add_test(t, what_was_said_before_its_greeting_is_not_taken_in);
}

static void add_probation(TCase *t)
{
    tcase_add_test(t, time_alone_ends_no_probation);
    tcase_add_test(t, probation_ends_when_the_key_is_still_there_after_a_guard);
    tcase_add_test(t, the_primarys_own_key_ends_probation_for_a_new_client);
    tcase_add_test(t, a_key_of_the_future_says_nothing);
    tcase_add_test(t, another_key_begins_anew);
    tcase_add_test(t, a_key_whose_time_counts_anew_was_not_flushed);
    tcase_add_test(t, a_new_connection_has_to_be_confirmed);
    tcase_add_test(t, where_the_key_is_refused_the_marker_has_to_stay);
    tcase_add_loop_test(t, a_marker_that_vanished_took_the_leases_with_it, 0, 2);
    tcase_add_test(t, a_marker_of_another_run_in_its_place_is_no_better);
    tcase_add_loop_test(t, who_was_a_replica_for_a_while_begins_anew, 0, 3);
    tcase_add_loop_test(t, a_backlog_that_ends_exchanges_nothing, 0, 2);
    tcase_add_test(t, a_demotion_after_a_probation_has_no_stale_condition);
    tcase_add_test(t, a_marker_nobody_could_read_did_not_vanish);
    tcase_add_test(t, a_marker_refused_for_once_makes_no_misfit);
    tcase_add_test(t, in_a_known_fleet_uptime_is_not_trusted_any_more);
    tcase_add_test(t, losing_an_unreadable_record_starts_a_quarantine);
    tcase_add_test(t, two_flushes_are_two);
}

static void add_durable(TCase *t)
{
    tcase_add_test(t, a_durable_primary_counts_after_a_restart);
    tcase_add_test(t, a_durable_restart_that_was_seen_forgets_nothing);
    tcase_add_loop_test(t, whatever_breaks_it_no_data_was_kept, 0, LENGTH(breaks_durable));
    tcase_add_loop_test(t, a_durable_one_that_writes_nothing_down_has_no_vote, 0, 2);
    tcase_add_test(t, a_durable_one_that_was_flushed_has_lost_it_all);
}

static void add_others(TCase *t)
{
    tcase_add_test(t, only_strict_mode_needs_a_run_id);
    tcase_add_test(t, strict_mode_does_not_trust_uptime);
    tcase_add_test(t, without_markers_a_flush_is_seen_by_the_key);
    tcase_add_test(t, a_step_bars_for_a_guard);
    tcase_add_test(t, a_bar_can_be_lifted);
    tcase_add_test(t, a_restart_lifts_the_bar);
}

static void add_marks(TCase *t)
{
    tcase_add_test(t, a_marker_that_says_it_all_is_left);
    tcase_add_test(t, a_fleet_without_markers_is_left_to_init);
    tcase_add_test(t, this_run_is_marked_when_probation_is_over);
    tcase_add_test(t, a_marker_keeps_its_number);
    tcase_add_loop_test(t, a_new_member_is_marked_as_the_others, 0, 4);
    tcase_add_test(t, a_durable_one_stays_durable);
    tcase_add_test(t, durable_with_replicas_is_taken_back);
    tcase_add_test(t, durable_is_taken_back_with_its_settings);
    tcase_add_test(t, who_may_evict_keys_does_not_count);
    tcase_add_test(t, who_refuses_is_not_asked_again);
    tcase_add_loop_test(t, who_does_not_count_is_not_marked, 0, LENGTH(kinds));
    tcase_add_test(t, while_its_clock_bars_it_it_is_not_marked);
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
    add_case(suite, "probation", add_probation);
    add_case(suite, "durable", add_durable);
    add_case(suite, "others", add_others);
    add_case(suite, "marks", add_marks);
    return run_suite(suite);
}
