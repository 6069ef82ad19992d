/*
 * The state machine behind redlock_admin.h.
 *
 * The membership ID is derived from the nodes' run IDs, so concurrent initializations write the
 * same records. Every write is a compare-and-set, which preserves a record that another client
 * wrote in the meantime.
 *
 * Except in an explicit recovery, fencing is set up only if no node has fencing state. A flushed
 * node looks like a new one, so all nodes are read again after the last record has been written. A
 * later flush removes the record, and the node then refuses the new epoch.
 */
#include "membership/provision.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "util/arith.h"
#include "util/hash.h"

enum {
    MIN_WAIT_MS = 250 /* a node's record is written within a second after its quarantine */
};

static const char timed_out[] = "the node did not reply within the node timeout";

static bool has_node(uint32_t nodes, uint32_t i)
{
    return (nodes >> i & 1) != 0;
}

static void set_result(struct redlock__admin_call *init, uint32_t i, redlock_vote vote,
                       const char *text)
{
    init->results[i].vote = vote;
    (void)snprintf(init->results[i].text, sizeof init->results[i].text, "%s", text);
}

static void report_write_error(struct redlock__admin_call *init, uint32_t i, const char *error)
{
    init->results[i].vote = REDLOCK_VOTE_ERROR;
    (void)redlock__explain_error(init->results[i].text, error,
                                 "+eval +set +get +del ~libredlock:*");
}

/* Return true if this call applies `operation` to node i. */
static bool is_target(const struct redlock__admin_call *init,
                      enum redlock__admin_operation operation, uint32_t i)
{
    return init->config.operation == operation && init->config.node == i;
}

/* Return the sum of the FNV-1a hashes of the run IDs, which is independent of the node order. */
static uint64_t derive_membership_id(const struct redlock__provision *provision)
{
    uint64_t id = 0;

    for (uint32_t i = 0; i < provision->conns->n; i++)
        id += redlock__hash_text(provision->monitor->members[i].facts.run_id);
    return id;
}

static struct redlock__record make_record(const struct redlock__provision *provision, uint32_t i)
{
    const struct redlock__member *member = &provision->monitor->members[i];
    const struct redlock__server_info *facts = &member->facts;
    struct redlock__record marker = provision->monitor->fleet.marker;

    if (!provision->monitor->fleet.marked)
        marker = (struct redlock__record){.fleet = derive_membership_id(provision),
                                          .n = provision->conns->n,
                                          .quorum = provision->monitor->fleet.quorum,
                                          .max_ttl_ms = provision->monitor->fleet.max_ttl_ms};
    marker.member = i + 1;
    marker.durable = facts->given[REDLOCK__FACT_SETTINGS] && facts->durable &&
                     !member->replicas_seen && facts->second_offset == -1;
    marker.second_offset = facts->second_offset;
    memcpy(marker.run_id, facts->run_id, sizeof marker.run_id);
    return marker;
}

/* Reads the state of every connected node again, because it may date from the handshake. */
static void read_nodes(struct redlock__provision *provision, struct redlock__admin_call *init,
                       int64_t now_ns)
{
    uint32_t ready = redlock__conn_set_ready(provision->conns);

    init->read_started_ns = now_ns;
    init->read_deadline_ns = redlock__conn_set_node_deadline(
        provision->conns, provision->monitor->fleet.max_ttl_ms, now_ns);
    for (uint32_t i = 0; i < provision->conns->n; i++)
        if (has_node(ready, i)) {
            redlock__monitor_read_clock(provision->monitor, i, now_ns);
            (void)redlock__monitor_reread(provision->monitor, i, now_ns);
        }
}

/* Return true if node i has replied to read_nodes(), whose last request is the high-water mark. */
static bool has_replied(const struct redlock__provision *provision,
                        const struct redlock__admin_call *init, uint32_t i)
{
    return provision->monitor->members[i].facts.floor_asked_ns >= init->read_started_ns;
}

static bool read_is_complete(struct redlock__provision *provision,
                             const struct redlock__admin_call *init, int64_t now_ns)
{
    uint32_t ready = redlock__conn_set_ready(provision->conns);

    for (uint32_t i = 0; i < provision->conns->n && now_ns < init->read_deadline_ns; i++)
        if (has_node(ready, i) && !has_replied(provision, init, i)) {
            redlock__alarm_schedule(provision->alarm, init->read_deadline_ns);
            return false;
        }
    return true;
}

/* Return 0 if every node is usable. Otherwise record the reasons and return an error code. */
static int check_nodes(struct redlock__provision *provision, struct redlock__admin_call *init)
{
    uint32_t ready = redlock__conn_set_ready(provision->conns);
    int rc = 0;

    for (uint32_t i = 0; i < provision->conns->n; i++) {
        const struct redlock__member *member = &provision->monitor->members[i];
        redlock_eligibility kind = provision->monitor->standings[i].kind;
        bool compatible = kind != REDLOCK_ELIGIBILITY_DUPLICATE &&
                          kind != REDLOCK_ELIGIBILITY_EVICTING &&
                          kind != REDLOCK_ELIGIBILITY_UNSUPPORTED &&
                          (kind != REDLOCK_ELIGIBILITY_CONFIG_MISMATCH ||
                           is_target(init, REDLOCK__REPLACE_NODE, i));

        /* The client keeps reconnecting to a replica, so its connection may not be ready. */
        if (kind == REDLOCK_ELIGIBILITY_REPLICA || (has_node(ready, i) && !compatible)) {
            set_result(init, i, REDLOCK_VOTE_INELIGIBLE, provision->monitor->standings[i].text);
            rc = REDLOCK_ERR_MISCONFIGURED;
        } else if (!has_node(ready, i)) {
            set_result(init, i, REDLOCK_VOTE_DOWN,
                       redlock__conn_set_down_reason(provision->conns->nodes[i]));
            rc = rc == 0 ? REDLOCK_NO_QUORUM : rc;
        } else if (!has_replied(provision, init, i)) {
            set_result(init, i, REDLOCK_VOTE_DOWN, timed_out);
            rc = rc == 0 ? REDLOCK_NO_QUORUM : rc;
        } else if (member->facts.mark_refused) {
            report_write_error(init, i, member->facts.mark_error);
            rc = rc == 0 ? REDLOCK_NO_QUORUM : rc;
        } else if (kind == REDLOCK_ELIGIBILITY_UNREADABLE) {
            set_result(init, i, REDLOCK_VOTE_ERROR, provision->monitor->standings[i].text);
            rc = rc == 0 ? REDLOCK_NO_QUORUM : rc;
        }
    }
    return rc;
}

/* Return 0 unless the operation needs membership records or a maximum TTL that are missing. */
static int check_mode(const struct redlock__membership *fleet,
                      const struct redlock__admin_call *init)
{
    if (fleet->marked)
        return 0;
    if (init->config.operation != REDLOCK__INITIALIZE_NODES)
        return REDLOCK_ERR_NOT_INITIALIZED;
    /* A default could be shorter than a lease that these nodes have lost. */
    return fleet->strict ? 0 : REDLOCK_ERR_ARGUMENT;
}

/* Make the call return REDLOCK_PENDING with a waiting time of at least `wait_ns`. */
static void require_wait(struct redlock__admin_call *init, int64_t wait_ns)
{
    init->result = REDLOCK_PENDING;
    init->wait_ms = redlock__max(init->wait_ms, (wait_ns - 1) / REDLOCK__MS + 1);
}

/* Set the provisional result of node i. Return true if its record can be written now. */
static bool plan_node(const struct redlock__provision *provision, struct redlock__admin_call *init,
                      uint32_t i, int64_t now_ns)
{
    const struct redlock__member *member = &provision->monitor->members[i];
    struct redlock__eligibility standing =
        redlock__member_standing(member, &provision->monitor->fleet, now_ns);
    int64_t quarantine_end_ns =
        redlock__add(member->watched_ns, provision->monitor->fleet.guard_ns);

    set_result(init, i, REDLOCK_VOTE_OURS, standing.text);
    if (init->config.operation == REDLOCK__RETIRE_NODE)
        return init->config.node == i;
    if (redlock__member_is_marked(member) && member->misfit[0] == '\0') {
        if (standing.counts)
            set_result(init, i, REDLOCK_VOTE_OURS, "already initialized");
        return false;
    }
    if (!provision->monitor->fleet.marked || is_target(init, REDLOCK__REPLACE_NODE, i)) {
        if (init->config.no_leases_out || now_ns >= quarantine_end_ns)
            return true;
        set_result(init, i, REDLOCK_VOTE_INELIGIBLE,
                   "the quarantine of the new node has not ended");
        require_wait(init, quarantine_end_ns - now_ns);
    } else if (standing.kind != REDLOCK_ELIGIBILITY_RETIRED) {
        /* Like any client, this one restores the record after the quarantine (watch.c). */
        init->results[i].vote = REDLOCK_VOTE_INELIGIBLE;
        require_wait(init, redlock__max(standing.counts_at_ns - now_ns, MIN_WAIT_MS * REDLOCK__MS));
    }
    return false;
}

static void write_record(struct redlock__provision *provision, struct redlock__admin_call *init,
                         uint32_t i, const struct redlock__record *record, int64_t now_ns)
{
    if (redlock__monitor_mark(provision->monitor, i, record, "", now_ns)) {
        init->records_sent |= UINT32_C(1) << i;
        return;
    }
    set_result(init, i, REDLOCK_VOTE_DOWN,
               redlock__conn_set_down_reason(provision->conns->nodes[i]));
    init->result = REDLOCK_NO_QUORUM;
}

/* Return how long leases that exceed the new maximum TTL may still run, or 0 if none can. */
static int64_t time_old_leases(struct redlock__provision *provision, int64_t now_ns)
{
    const struct redlock__membership *fleet = &provision->monitor->fleet;
    /* A holder that was paused can extend its lease once more before it reads the new limit. */
    int64_t drain_ns = redlock__add(fleet->guard_ns, fleet->guard_ns);

    if (fleet->recorded_ttl_ms <= fleet->asked_max_ttl_ms)
        return 0;
    /* The wait starts only after the new limit has been read back from every node. */
    for (uint32_t i = 0; i < provision->conns->n; i++) {
        const struct redlock__record *record = &provision->monitor->members[i].marker;

        if (!record->retired && record->max_ttl_ms > fleet->asked_max_ttl_ms) {
            provision->old_leases_end_ns = 0;
            return MIN_WAIT_MS * REDLOCK__MS;
        }
    }
    if (provision->old_leases_end_ns == 0)
        provision->old_leases_end_ns = redlock__add(now_ns, drain_ns);
    return redlock__max(provision->old_leases_end_ns - now_ns, 0);
}

static bool has_new_max_ttl(const struct redlock__provision *provision,
                            const struct redlock__admin_call *init, uint32_t i)
{
    const struct redlock__member *member = &provision->monitor->members[i];

    return member->parsed &&
           member->marker.max_ttl_ms == provision->monitor->fleet.asked_max_ttl_ms &&
           member->marker.previous_max_ttl_ms == init->previous_max_ttl_ms;
}

/* Write the client's maximum TTL to every record. While longer leases may be running, the records
 * also keep the previous maximum, so an interrupted change never shortens a quarantine. */
static void change_max_ttl(struct redlock__provision *provision, struct redlock__admin_call *init,
                           int64_t now_ns)
{
    int64_t wait_ns = init->config.no_leases_out ? 0 : time_old_leases(provision, now_ns);

    if (wait_ns > 0) {
        init->previous_max_ttl_ms = provision->monitor->fleet.recorded_ttl_ms;
        require_wait(init, wait_ns);
    } else {
        provision->old_leases_end_ns = 0;
    }
    for (uint32_t i = 0; i < provision->conns->n; i++) {
        struct redlock__record record = provision->monitor->members[i].marker;

        if (record.retired || has_new_max_ttl(provision, init, i))
            continue;
        record.max_ttl_ms = provision->monitor->fleet.asked_max_ttl_ms;
        record.previous_max_ttl_ms = init->previous_max_ttl_ms;
        write_record(provision, init, i, &record, now_ns);
    }
}

/* Returns the number above which new fencing tokens start: the maximum of all clocks, in
 * microseconds, and all readable high-water marks. Returns 0 if no clock is readable. */
static int64_t choose_epoch(const struct redlock__provision *provision)
{
    int64_t time_us = 0, high_water = 0;

    for (uint32_t i = 0; i < provision->conns->n; i++) {
        const struct redlock__server_info *facts = &provision->monitor->members[i].facts;

        if (facts->given[REDLOCK__FACT_CLOCK])
            time_us = redlock__max(time_us, facts->sample.server_us);
        if (facts->given[REDLOCK__FACT_FLOOR])
            high_water = redlock__max(high_water, facts->floor);
    }
    return time_us == 0 ? 0 : redlock__max(time_us, high_water);
}

/* Write a new epoch to the nodes that lack fencing state, if all nodes lack it or recovery was
 * requested. Otherwise such nodes recover from a quorum of the others (watch.c). */
static void write_epochs(struct redlock__provision *provision, struct redlock__admin_call *init,
                         int64_t now_ns)
{
    struct redlock__epoch base = {.number = choose_epoch(provision)};

    if (provision->monitor->fleet.based && init->config.operation != REDLOCK__RECOVER_FENCING)
        return;
    for (uint32_t i = 0; i < provision->conns->n; i++)
        if (!has_replied(provision, init, i))
            return; /* the node may have fencing state */
    if (base.number == 0) {
        /* Plain locks work without TIME, so this is an error only if fencing was requested. */
        if (init->config.operation == REDLOCK__RECOVER_FENCING)
            init->fence_error = "fencing starts from the server time, which no node has reported";
        return;
    }
    if (base.number >= REDLOCK__FENCE_MAX) {
        init->fence_error =
            "fencing tokens would exceed 2^52: correct any node clock that is past the year 2112";
        return;
    }
    for (uint32_t i = 0; i < provision->conns->n; i++) {
        const struct redlock__member *member = &provision->monitor->members[i];
        if (!provision->monitor->standings[i].counts || !redlock__member_is_marked(member) ||
            redlock__monitor_remembers(provision->monitor, i) ||
            !member->facts.given[REDLOCK__FACT_FLOOR])
            continue;
        memcpy(base.run_id, member->facts.run_id, sizeof base.run_id);
        if (redlock__monitor_base(provision->monitor, i, &base, now_ns))
            init->epochs_sent |= UINT32_C(1) << i;
    }
}

static void write_records(struct redlock__provision *provision, struct redlock__admin_call *init,
                          int64_t now_ns)
{
    uint32_t writable = 0;

    init->result = check_nodes(provision, init);
    if (init->result == 0)
        init->result = check_mode(&provision->monitor->fleet, init);
    if (init->result != 0)
        return;
    for (uint32_t i = 0; i < provision->conns->n; i++)
        if (plan_node(provision, init, i, now_ns))
            writable |= UINT32_C(1) << i;
    if (init->result == REDLOCK_PENDING && !provision->monitor->fleet.marked)
        return; /* new nodes are initialized together */
    for (uint32_t i = 0; i < provision->conns->n; i++) {
        struct redlock__record record = make_record(provision, i);

        record.retired = is_target(init, REDLOCK__RETIRE_NODE, i);
        if (has_node(writable, i))
            write_record(provision, init, i, &record, now_ns);
    }
    if (init->result == 0 && init->config.operation == REDLOCK__CHANGE_MAX_TTL)
        change_max_ttl(provision, init, now_ns);
    init->set_up_fencing = init->result == 0 && init->config.operation != REDLOCK__RETIRE_NODE;
}

/* Add the outcome of write_epochs() to the results. A node that refused the write still serves
 * plain locks, so the refusal is an error only in an explicit recovery. */
static void report_epochs(struct redlock__provision *provision, struct redlock__admin_call *init)
{
    if (init->fence_error != NULL) {
        for (uint32_t i = 0; i < provision->conns->n; i++) {
            char error[REDLOCK_TEXT_LEN];

            (void)redlock__explain_error(
                error, provision->monitor->members[i].facts.refusal[REDLOCK__FACT_CLOCK],
                REDLOCK__FENCE_TIME_PERMISSION);
            set_result(init, i, REDLOCK_VOTE_ERROR, error[0] != '\0' ? error : init->fence_error);
        }
        init->result = REDLOCK_NO_QUORUM;
        return;
    }
    if (init->config.operation != REDLOCK__RECOVER_FENCING)
        return;
    for (uint32_t i = 0; i < provision->conns->n; i++) {
        redlock_node_result *result = &init->results[i];
        char text[REDLOCK_TEXT_LEN];

        if (!has_node(init->epochs_sent, i) || result->vote != REDLOCK_VOTE_OURS)
            continue;
        if (redlock__monitor_remembers(provision->monitor, i)) {
            (void)snprintf(result->text, sizeof result->text,
                           "fencing tokens continue above %" PRId64,
                           provision->monitor->members[i].base.number);
            continue;
        }
        set_result(init, i, REDLOCK_VOTE_ERROR,
                   redlock__monitor_oblivion(provision->monitor, i, text));
        init->result = REDLOCK_NO_QUORUM;
    }
}

static void report_records(struct redlock__provision *provision, struct redlock__admin_call *init)
{
    for (uint32_t i = 0; i < provision->conns->n; i++) {
        const struct redlock__member *member = &provision->monitor->members[i];
        bool retire = is_target(init, REDLOCK__RETIRE_NODE, i);
        bool change = init->config.operation == REDLOCK__CHANGE_MAX_TTL;

        if (!has_node(init->records_sent, i))
            continue;
        if (member->facts.mark_error[0] != '\0')
            report_write_error(init, i, member->facts.mark_error);
        else if (redlock__conn_phase(provision->conns->nodes[i]) != REDLOCK__CONN_READY)
            set_result(init, i, REDLOCK_VOTE_DOWN,
                       redlock__conn_set_down_reason(provision->conns->nodes[i]));
        else if (change && has_new_max_ttl(provision, init, i))
            set_result(init, i, REDLOCK_VOTE_OURS, "maximum TTL changed");
        else if (change)
            set_result(init, i, REDLOCK_VOTE_ERROR, "the node did not confirm the new maximum TTL");
        else if (retire && member->parsed && member->marker.retired)
            set_result(init, i, REDLOCK_VOTE_OURS, "retired");
        else if (!retire && provision->monitor->standings[i].counts)
            set_result(init, i, REDLOCK_VOTE_OURS, "initialized");
        else
            set_result(init, i, REDLOCK_VOTE_INELIGIBLE, provision->monitor->standings[i].text);
        if (init->results[i].vote != REDLOCK_VOTE_OURS)
            init->result = REDLOCK_NO_QUORUM;
    }
    for (uint32_t i = 0; i < provision->conns->n && init->set_up_fencing; i++) {
        if (has_replied(provision, init, i) || init->results[i].vote != REDLOCK_VOTE_OURS)
            continue;
        set_result(init, i, REDLOCK_VOTE_DOWN, timed_out);
        init->result = REDLOCK_NO_QUORUM;
    }
}

/* Advance to the next stage. Return false if the operation has to wait or has finished. */
static bool advance_stage(struct redlock__provision *provision, struct redlock__admin_call *init,
                          int64_t now_ns)
{
    switch (init->stage) {
    case REDLOCK__INIT_CONNECTING:
        if (now_ns < init->connect_deadline_ns &&
            !redlock__monitor_handshakes_done(provision->monitor, now_ns)) {
            redlock__alarm_schedule(provision->alarm, init->connect_deadline_ns);
            return false;
        }
        read_nodes(provision, init, now_ns);
        break;
    case REDLOCK__INIT_READING:
        if (!read_is_complete(provision, init, now_ns))
            return false;
        write_records(provision, init, now_ns);
        break;
    case REDLOCK__INIT_WRITING_RECORDS:
        if ((init->records_sent & provision->monitor->marks_owed) != 0)
            return false;
        if (init->set_up_fencing && init->records_sent != 0)
            read_nodes(provision, init, now_ns);
        break;
    case REDLOCK__INIT_READING_AGAIN:
        if (!read_is_complete(provision, init, now_ns))
            return false;
        if (init->set_up_fencing)
            write_epochs(provision, init, now_ns);
        break;
    case REDLOCK__INIT_WRITING_EPOCHS:
        if ((init->epochs_sent & provision->monitor->bases_owed) != 0)
            return false;
        report_records(provision, init);
        report_epochs(provision, init);
        init->done = true;
        return false;
    }
    init->stage++;
    return true;
}

struct redlock__admin_call *redlock__provision_start(struct redlock__provision *provision,
                                                     const struct redlock__admin_config *config,
                                                     int64_t now_ns, int *rc)
{
    struct redlock__admin_call *init;

    *rc = provision->init != NULL ? REDLOCK_ERR_STATE : REDLOCK_ERR_MEMORY;
    if (provision->init != NULL)
        return NULL;
    init = calloc(1, sizeof *init + provision->conns->n * sizeof init->results[0]);
    if (init == NULL)
        return NULL;
    for (uint32_t i = 0; i < provision->conns->n; i++) {
        init->results[i].elapsed_us = -1;
        memcpy(init->results[i].address, provision->monitor->members[i].address,
               REDLOCK_ADDRESS_LEN);
    }
    redlock__conn_set_reconnect_now(provision->conns, now_ns);
    *rc = 0;
    init->config = *config;
    init->connect_deadline_ns = redlock__add(now_ns, provision->conns->connect_timeout_ns);
    provision->init = init;
    redlock__monitor_settle(provision->monitor, now_ns);
    redlock__provision_advance(provision, now_ns);
    return init;
}

void redlock__provision_finish(struct redlock__provision *provision,
                               struct redlock__admin_call *init)
{
    if (provision->init == init)
        provision->init = NULL;
    free(init);
}

void redlock__provision_advance(struct redlock__provision *provision, int64_t now_ns)
{
    struct redlock__admin_call *init = provision->init;

    while (init != NULL && !init->done && advance_stage(provision, init, now_ns))
        continue;
}
