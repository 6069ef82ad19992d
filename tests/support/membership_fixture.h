/*
 * A fixture of five nodes for the tests of member.c and membership.c. Tests supply the server info
 * and advance `now` by hand.
 */
#ifndef MEMBERSHIP_FIXTURE_H
#define MEMBERSHIP_FIXTURE_H

#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lock/validity.h"
#include "membership/member.h"
#include "support.h"

#define S(n) ((n)*INT64_C(1000) * REDLOCK__MS)

enum {
    MEMBERS = 5
};

/* The quarantine for make_record(): 60 s + 1% + 2 ms + 1 s. Messages round it up to 62 s. */
static const int64_t quarantine_ns = INT64_C(61602) * REDLOCK__MS;

static struct redlock__membership membership;
static struct redlock__member members[MEMBERS];
static int64_t now;

/* Write a run ID for node i that ends in the letter `run`. */
static inline void make_run_id(char run_id[REDLOCK_RUN_ID_LEN], uint32_t i, char run)
{
    snprintf(run_id, REDLOCK_RUN_ID_LEN, "00000000000000000000000000000000000000%u%c", i + 1, run);
}

/* Return the server info of a long-running primary without replicas or a membership record. */
static inline struct redlock__server_info make_info(uint32_t i, char run)
{
    struct redlock__server_info info = {
        .uptime_s = 1000000, .uptime_read_ns = now, .second_offset = -1};
    make_run_id(info.run_id, i, run);
    info.known[REDLOCK__INFO_SERVER] = info.known[REDLOCK__INFO_REPLICATION] = true;
    info.known[REDLOCK__INFO_SETTINGS] = info.known[REDLOCK__INFO_RECORD] = true;
    return info;
}

/* Return the membership record of node i in run `run`, with quorum 3 and a maximum TTL of 60 s. */
static inline struct redlock__record make_record(uint32_t i, char run)
{
    struct redlock__record record = {.second_offset = -1,
                                     .membership_id = UINT64_C(0xfee1000000000001),
                                     .member = i + 1,
                                     .node_count = MEMBERS,
                                     .quorum = 3,
                                     .max_ttl_ms = 60000};
    make_run_id(record.run_id, i, run);
    return record;
}

/* Store `record` in `info` as if it had been read from the node. */
static inline void set_record(struct redlock__server_info *info,
                              const struct redlock__record *record)
{
    info->known[REDLOCK__INFO_RECORD] = true;
    info->has_record = true;
    redlock__record_format(record, info->record_text);
}

/* Return the server info of run `run`, with a record that was written in run `record_run`. */
static inline struct redlock__server_info make_initialized_info(uint32_t i, char run,
                                                                char record_run)
{
    struct redlock__server_info info = make_info(i, run);
    struct redlock__record record = make_record(i, record_run);
    set_record(&info, &record);
    return info;
}

/* Complete a handshake of node i. Return true if the node may have lost locks. */
static inline bool complete_handshake(uint32_t i, const struct redlock__server_info *info)
{
    return redlock__member_handle_handshake(&members[i], info, now);
}

/* Update the membership with all nodes connected. */
static inline void update_membership(void)
{
    redlock__membership_update(&membership, members, (1u << MEMBERS) - 1);
}

/* Return the current eligibility of node i. */
static inline struct redlock__eligibility eligibility_of(uint32_t i)
{
    return redlock__member_eligibility(&members[i], &membership, now);
}

/* Assert the kind of node i's eligibility, and that its vote matches. */
static inline void assert_kind(uint32_t i, redlock_eligibility kind)
{
    struct redlock__eligibility eligibility = eligibility_of(i);
    ck_assert_msg(eligibility.kind == kind, "kind %d, not %d: %s", (int)eligibility.kind, (int)kind,
                  eligibility.text);
    ck_assert_int_eq(eligibility.can_vote, kind == REDLOCK_ELIGIBILITY_CAN_VOTE);
}

/* Assert that the reason for node i's eligibility contains `part`. */
static inline void assert_reason(uint32_t i, const char *part)
{
    struct redlock__eligibility eligibility = eligibility_of(i);
    ck_assert_msg(strstr(eligibility.text, part) != NULL, "'%s' is not in '%s'", part,
                  eligibility.text);
}

/* Reset the fixture to standard mode, before any handshake. */
static inline void setup(void)
{
    now = S(1000);
    membership = (struct redlock__membership){.node_count = MEMBERS, .drift_ppm = 10000};
    for (uint32_t i = 0; i < MEMBERS; i++) {
        char address[32];
        snprintf(address, sizeof(address), "10.0.0.%u:6379", i + 1);
        redlock__member_init(&members[i], i + 1, address);
    }
    update_membership();
}

/* Connect nodes 1 to 4 with current records, leaving node 0 to the test. */
static inline void connect_initialized_others(void)
{
    for (uint32_t i = 1; i < MEMBERS; i++) {
        struct redlock__server_info info = make_initialized_info(i, 'a', 'a');
        complete_handshake(i, &info);
    }
    update_membership();
}

/* Connect nodes 1 to 4 without records, leaving node 0 to the test. */
static inline void connect_uninitialized_others(void)
{
    for (uint32_t i = 1; i < MEMBERS; i++) {
        struct redlock__server_info info = make_info(i, 'a');
        complete_handshake(i, &info);
    }
    update_membership();
}

#endif
