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
#include "init.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine_state.h"
#include "hash.h"
#include "validity.h"

enum {
    MIN_WAIT_MS = 250 /* a node's record is written within a second after its quarantine */
};

static const char timed_out[] = "the node did not reply within the node timeout";

static bool has_node(uint32_t nodes, uint32_t i)
{
    return (nodes >> i & 1) != 0;
}

static void set_result(struct redlock__init *init, uint32_t i, redlock_vote vote, const char *text)
{
    init->results[i].vote = vote;
    (void)snprintf(init->results[i].text, sizeof init->results[i].text, "%s", text);
}

static void report_write_error(struct redlock__init *init, uint32_t i, const char *error)
{
    init->results[i].vote = REDLOCK_VOTE_ERROR;
    (void)redlock__explain_error(init->results[i].text, error,
                                 "+eval +set +get +del ~libredlock:*");
}

/* Return true if this call applies `operation` to node i. */
static bool is_target(const struct redlock__init *init, enum redlock__admin_operation operation,
                      uint32_t i)
{
    return init->config.operation == operation && init->config.node == i;
}

/* Return the sum of the FNV-1a hashes of the run IDs, which is independent of the node order. */
static uint64_t derive_membership_id(const struct redlock__engine *engine)
{
    uint64_t id = 0;

    for (uint32_t i = 0; i < engine->n; i++)
        id += redlock__hash_text(engine->members[i].facts.run_id);
    return id;
}

static struct redlock__marker make_record(const struct redlock__engine *engine, uint32_t i)
{
    const struct redlock__member *member = &engine->members[i];
    const struct redlock__facts *facts = &member->facts;
    struct redlock__marker marker = engine->fleet.marker;

    if (!engine->fleet.marked)
        marker = (struct redlock__marker){.fleet = derive_membership_id(engine),
                                          .n = engine->n,
                                          .quorum = engine->fleet.quorum,
                                          .max_ttl_ms = engine->fleet.max_ttl_ms};
    marker.member = i + 1;
    marker.durable = facts->given[REDLOCK__FACT_SETTINGS] && facts->durable &&
                     !member->replicas_seen && facts->second_offset == -1;
    marker.second_offset = facts->second_offset;
    memcpy(marker.run_id, facts->run_id, sizeof marker.run_id);
    return marker;
}

/* ---- reading ------------------------------------------------------------ */

/* Reads the state of every connected node again, because it may date from the handshake. */
static void read_nodes(struct redlock__engine *engine, struct redlock__init *init, int64_t now_ns)
{
    uint32_t ready = redlock__engine_ready(engine);

    init->read_started_ns = now_ns;
    init->read_deadline_ns =
        redlock__engine_node_deadline(engine, engine->fleet.max_ttl_ms, now_ns);
    for (uint32_t i = 0; i < engine->n; i++)
        if (has_node(ready, i)) {
            redlock__watch_read_clock(engine, i, now_ns);
            (void)redlock__watch_reread(engine, i, now_ns);
        }
}

/* Return true if node i has replied to read_nodes(), whose last request is the high-water mark. */
static bool has_replied(const struct redlock__engine *engine, const struct redlock__init *init,
                        uint32_t i)
{
    return engine->members[i].facts.floor_asked_ns >= init->read_started_ns;
}

static bool read_is_complete(struct redlock__engine *engine, const struct redlock__init *init,
                             int64_t now_ns)
{
    uint32_t ready = redlock__engine_ready(engine);

    for (uint32_t i = 0; i < engine->n && now_ns < init->read_deadline_ns; i++)
        if (has_node(ready, i) && !has_replied(engine, init, i)) {
            redlock__engine_touch(engine, init->read_deadline_ns);
            return false;
        }
    return true;
}

/* ---- deciding ----------------------------------------------------------- */

/* Return 0 if every node is usable. Otherwise record the reasons and return an error code. */
static int check_nodes(struct redlock__engine *engine, struct redlock__init *init)
{
    uint32_t ready = redlock__engine_ready(engine);
    int rc = 0;

    for (uint32_t i = 0; i < engine->n; i++) {
        const struct redlock__member *member = &engine->members[i];
        redlock_eligibility kind = engine->standings[i].kind;
        bool compatible = kind != REDLOCK_ELIGIBILITY_DUPLICATE &&
                          kind != REDLOCK_ELIGIBILITY_EVICTING &&
                          kind != REDLOCK_ELIGIBILITY_UNSUPPORTED &&
                          (kind != REDLOCK_ELIGIBILITY_CONFIG_MISMATCH ||
                           is_target(init, REDLOCK__REPLACE_NODE, i));

        /* The client keeps reconnecting to a replica, so its connection may not be ready. */
        if (kind == REDLOCK_ELIGIBILITY_REPLICA || (has_node(ready, i) && !compatible)) {
            set_result(init, i, REDLOCK_VOTE_INELIGIBLE, engine->standings[i].text);
            rc = REDLOCK_ERR_MISCONFIGURED;
        } else if (!has_node(ready, i)) {
            set_result(init, i, REDLOCK_VOTE_DOWN, redlock__engine_absence(engine->nodes[i]));
            rc = rc == 0 ? REDLOCK_NO_QUORUM : rc;
        } else if (!has_replied(engine, init, i)) {
            set_result(init, i, REDLOCK_VOTE_DOWN, timed_out);
            rc = rc == 0 ? REDLOCK_NO_QUORUM : rc;
        } else if (member->facts.mark_refused) {
            report_write_error(init, i, member->facts.mark_error);
            rc = rc == 0 ? REDLOCK_NO_QUORUM : rc;
        } else if (kind == REDLOCK_ELIGIBILITY_UNREADABLE) {
            set_result(init, i, REDLOCK_VOTE_ERROR, engine->standings[i].text);
            rc = rc == 0 ? REDLOCK_NO_QUORUM : rc;
        }
    }
    return rc;
}

/* Return 0 unless the operation needs membership records or a maximum TTL that are missing. */
static int check_mode(const struct redlock__fleet *fleet, const struct redlock__init *init)
{
    if (fleet->marked)
        return 0;
    if (init->config.operation != REDLOCK__INITIALIZE_NODES)
        return REDLOCK_ERR_NOT_INITIALIZED;
    /* A default could be shorter than a lease that these nodes have lost. */
    return fleet->strict ? 0 : REDLOCK_ERR_ARGUMENT;
}

/* Make the call return REDLOCK_PENDING with a waiting time of at least `wait_ns`. */
static void require_wait(struct redlock__init *init, int64_t wait_ns)
{
    init->result = REDLOCK_PENDING;
    init->wait_ms = redlock__max(init->wait_ms, (wait_ns - 1) / REDLOCK__MS + 1);
}

/* Set the provisional result of node i. Return true if its record can be written now. */
static bool plan_node(const struct redlock__engine *engine, struct redlock__init *init, uint32_t i,
                      int64_t now_ns)
{
    const struct redlock__member *member = &engine->members[i];
    struct redlock__standing standing = redlock__member_standing(member, &engine->fleet, now_ns);
    int64_t quarantine_end_ns = redlock__add(member->watched_ns, engine->fleet.guard_ns);

    set_result(init, i, REDLOCK_VOTE_OURS, standing.text);
    if (init->config.operation == REDLOCK__RETIRE_NODE)
        return init->config.node == i;
    if (redlock__member_is_marked(member) && member->misfit[0] == '\0') {
        if (standing.counts)
            set_result(init, i, REDLOCK_VOTE_OURS, "already initialized");
        return false;
    }
    if (!engine->fleet.marked || is_target(init, REDLOCK__REPLACE_NODE, i)) {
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

static void write_record(struct redlock__engine *engine, struct redlock__init *init, uint32_t i,
                         const struct redlock__marker *record, int64_t now_ns)
{
    if (redlock__watch_mark(engine, i, record, "", now_ns)) {
        init->records_sent |= UINT32_C(1) << i;
        return;
    }
    set_result(init, i, REDLOCK_VOTE_DOWN, redlock__engine_absence(engine->nodes[i]));
    init->result = REDLOCK_NO_QUORUM;
}

/* ---- changing the maximum TTL ------------------------------------------- */

/* Return how long leases that exceed the new maximum TTL may still run, or 0 if none can. */
static int64_t time_old_leases(struct redlock__engine *engine, int64_t now_ns)
{
    const struct redlock__fleet *fleet = &engine->fleet;
    /* A holder that was paused can extend its lease once more before it reads the new limit. */
    int64_t drain_ns = redlock__add(fleet->guard_ns, fleet->guard_ns);

    if (fleet->recorded_ttl_ms <= fleet->asked_max_ttl_ms)
        return 0;
    /* The wait starts only after the new limit has been read back from every node. */
    for (uint32_t i = 0; i < engine->n; i++) {
        const struct redlock__marker *record = &engine->members[i].marker;

        if (!record->retired && record->max_ttl_ms > fleet->asked_max_ttl_ms) {
            engine->old_leases_end_ns = 0;
            return MIN_WAIT_MS * REDLOCK__MS;
        }
    }
    if (engine->old_leases_end_ns == 0)
        engine->old_leases_end_ns = redlock__add(now_ns, drain_ns);
    return redlock__max(engine->old_leases_end_ns - now_ns, 0);
}

static bool has_new_max_ttl(const struct redlock__engine *engine, const struct redlock__init *init,
                            uint32_t i)
{
    const struct redlock__member *member = &engine->members[i];

    return member->parsed && member->marker.max_ttl_ms == engine->fleet.asked_max_ttl_ms &&
           member->marker.previous_max_ttl_ms == init->previous_max_ttl_ms;
}

/* Write the client's maximum TTL to every record. While longer leases may be running, the records
 * also keep the previous maximum, so an interrupted change never shortens a quarantine. */
static void change_max_ttl(struct redlock__engine *engine, struct redlock__init *init,
                           int64_t now_ns)
{
    int64_t wait_ns = init->config.no_leases_out ? 0 : time_old_leases(engine, now_ns);

    if (wait_ns > 0) {
        init->previous_max_ttl_ms = engine->fleet.recorded_ttl_ms;
        require_wait(init, wait_ns);
    } else {
        engine->old_leases_end_ns = 0;
    }
    for (uint32_t i = 0; i < engine->n; i++) {
        struct redlock__marker record = engine->members[i].marker;

        if (record.retired || has_new_max_ttl(engine, init, i))
            continue;
        record.max_ttl_ms = engine->fleet.asked_max_ttl_ms;
        record.previous_max_ttl_ms = init->previous_max_ttl_ms;
        write_record(engine, init, i, &record, now_ns);
    }
}

/* ---- writing ------------------------------------------------------------ */

/* Returns the number above which new fencing tokens start: the maximum of all clocks, in
 * microseconds, and all readable high-water marks. Returns 0 if no clock is readable. */
static int64_t choose_epoch(const struct redlock__engine *engine)
{
    int64_t time_us = 0, high_water = 0;

    for (uint32_t i = 0; i < engine->n; i++) {
        const struct redlock__facts *facts = &engine->members[i].facts;

        if (facts->given[REDLOCK__FACT_CLOCK])
            time_us = redlock__max(time_us, facts->sample.server_us);
        if (facts->given[REDLOCK__FACT_FLOOR])
            high_water = redlock__max(high_water, facts->floor);
    }
    return time_us == 0 ? 0 : redlock__max(time_us, high_water);
}

/* Write a new epoch to the nodes that lack fencing state, if all nodes lack it or recovery was
 * requested. Otherwise such nodes recover from a quorum of the others (watch.c). */
static void write_epochs(struct redlock__engine *engine, struct redlock__init *init, int64_t now_ns)
{
    struct redlock__base base = {.number = choose_epoch(engine)};

    if (engine->fleet.based && init->config.operation != REDLOCK__RECOVER_FENCING)
        return;
    for (uint32_t i = 0; i < engine->n; i++)
        if (!has_replied(engine, init, i))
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
    for (uint32_t i = 0; i < engine->n; i++) {
        const struct redlock__member *member = &engine->members[i];
        if (!engine->standings[i].counts || !redlock__member_is_marked(member) ||
            redlock__watch_remembers(engine, i) || !member->facts.given[REDLOCK__FACT_FLOOR])
            continue;
        memcpy(base.run_id, member->facts.run_id, sizeof base.run_id);
        if (redlock__watch_base(engine, i, &base, now_ns))
            init->epochs_sent |= UINT32_C(1) << i;
    }
}

static void write_records(struct redlock__engine *engine, struct redlock__init *init,
                          int64_t now_ns)
{
    uint32_t writable = 0;

    init->result = check_nodes(engine, init);
    if (init->result == 0)
        init->result = check_mode(&engine->fleet, init);
    if (init->result != 0)
        return;
    for (uint32_t i = 0; i < engine->n; i++)
        if (plan_node(engine, init, i, now_ns))
            writable |= UINT32_C(1) << i;
    if (init->result == REDLOCK_PENDING && !engine->fleet.marked)
        return; /* new nodes are initialized together */
    for (uint32_t i = 0; i < engine->n; i++) {
        struct redlock__marker record = make_record(engine, i);

        record.retired = is_target(init, REDLOCK__RETIRE_NODE, i);
        if (has_node(writable, i))
            write_record(engine, init, i, &record, now_ns);
    }
    if (init->result == 0 && init->config.operation == REDLOCK__CHANGE_MAX_TTL)
        change_max_ttl(engine, init, now_ns);
    init->set_up_fencing = init->result == 0 && init->config.operation != REDLOCK__RETIRE_NODE;
}

/* ---- results ------------------------------------------------------------- */

/* Add the outcome of write_epochs() to the results. A node that refused the write still serves
 * plain locks, so the refusal is an error only in an explicit recovery. */
static void report_epochs(struct redlock__engine *engine, struct redlock__init *init)
{
    if (init->fence_error != NULL) {
        for (uint32_t i = 0; i < engine->n; i++) {
            char error[REDLOCK_TEXT_LEN];

            (void)redlock__explain_error(error,
                                         engine->members[i].facts.refusal[REDLOCK__FACT_CLOCK],
                                         REDLOCK__FENCE_TIME_PERMISSION);
            set_result(init, i, REDLOCK_VOTE_ERROR, error[0] != '\0' ? error : init->fence_error);
        }
        init->result = REDLOCK_NO_QUORUM;
        return;
    }
    if (init->config.operation != REDLOCK__RECOVER_FENCING)
        return;
    for (uint32_t i = 0; i < engine->n; i++) {
        redlock_node_result *result = &init->results[i];
        char text[REDLOCK_TEXT_LEN];

        if (!has_node(init->epochs_sent, i) || result->vote != REDLOCK_VOTE_OURS)
            continue;
        if (redlock__watch_remembers(engine, i)) {
            (void)snprintf(result->text, sizeof result->text,
                           "fencing tokens continue above %" PRId64,
                           engine->members[i].base.number);
            continue;
        }
        set_result(init, i, REDLOCK_VOTE_ERROR, redlock__watch_oblivion(engine, i, text));
        init->result = REDLOCK_NO_QUORUM;
    }
}

static void report_records(struct redlock__engine *engine, struct redlock__init *init)
{
    for (uint32_t i = 0; i < engine->n; i++) {
        const struct redlock__member *member = &engine->members[i];
        bool retire = is_target(init, REDLOCK__RETIRE_NODE, i);
        bool change = init->config.operation == REDLOCK__CHANGE_MAX_TTL;

        if (!has_node(init->records_sent, i))
            continue;
        if (member->facts.mark_error[0] != '\0')
            report_write_error(init, i, member->facts.mark_error);
        else if (redlock__node_phase(engine->nodes[i]) != REDLOCK__NODE_PHASE_READY)
            set_result(init, i, REDLOCK_VOTE_DOWN, redlock__engine_absence(engine->nodes[i]));
        else if (change && has_new_max_ttl(engine, init, i))
            set_result(init, i, REDLOCK_VOTE_OURS, "maximum TTL changed");
        else if (change)
            set_result(init, i, REDLOCK_VOTE_ERROR, "the node did not confirm the new maximum TTL");
        else if (retire && member->parsed && member->marker.retired)
            set_result(init, i, REDLOCK_VOTE_OURS, "retired");
        else if (!retire && engine->standings[i].counts)
            set_result(init, i, REDLOCK_VOTE_OURS, "initialized");
        else
            set_result(init, i, REDLOCK_VOTE_INELIGIBLE, engine->standings[i].text);
        if (init->results[i].vote != REDLOCK_VOTE_OURS)
            init->result = REDLOCK_NO_QUORUM;
    }
    for (uint32_t i = 0; i < engine->n && init->set_up_fencing; i++) {
        if (has_replied(engine, init, i) || init->results[i].vote != REDLOCK_VOTE_OURS)
            continue;
        set_result(init, i, REDLOCK_VOTE_DOWN, timed_out);
        init->result = REDLOCK_NO_QUORUM;
    }
}

/* ---- stages ------------------------------------------------------------- */

/* Advance to the next stage. Return false if the operation has to wait or has finished. */
static bool advance_stage(struct redlock__engine *engine, struct redlock__init *init,
                          int64_t now_ns)
{
    switch (init->stage) {
    case REDLOCK__INIT_CONNECTING:
        if (now_ns < init->connect_deadline_ns && !redlock__engine_settled(engine, now_ns)) {
            redlock__engine_touch(engine, init->connect_deadline_ns);
            return false;
        }
        read_nodes(engine, init, now_ns);
        break;
    case REDLOCK__INIT_READING:
        if (!read_is_complete(engine, init, now_ns))
            return false;
        write_records(engine, init, now_ns);
        break;
    case REDLOCK__INIT_WRITING_RECORDS:
        if ((init->records_sent & engine->marks_owed) != 0)
            return false;
        if (init->set_up_fencing && init->records_sent != 0)
            read_nodes(engine, init, now_ns);
        break;
    case REDLOCK__INIT_READING_AGAIN:
        if (!read_is_complete(engine, init, now_ns))
            return false;
        if (init->set_up_fencing)
            write_epochs(engine, init, now_ns);
        break;
    case REDLOCK__INIT_WRITING_EPOCHS:
        if ((init->epochs_sent & engine->bases_owed) != 0)
            return false;
        report_records(engine, init);
        report_epochs(engine, init);
        init->done = true;
        return false;
    }
    init->stage++;
    return true;
}

void redlock__init_news(struct redlock__engine *engine, int64_t now_ns)
{
    struct redlock__init *init = engine->init;

    while (init != NULL && !init->done && advance_stage(engine, init, now_ns))
        continue;
}

struct redlock__init *redlock__engine_init(struct redlock__engine *engine,
                                           const struct redlock__init_config *config,
                                           int64_t now_ns, int *rc)
{
    struct redlock__init *init;

    redlock__engine_handle_deadline(engine, now_ns);
    *rc = engine->init != NULL ? REDLOCK_ERR_STATE : REDLOCK_ERR_MEMORY;
    if (engine->init != NULL)
        return NULL;
    init = calloc(1, sizeof *init + engine->n * sizeof init->results[0]);
    if (init == NULL)
        return NULL;
    for (uint32_t i = 0; i < engine->n; i++) {
        init->results[i].elapsed_us = -1;
        memcpy(init->results[i].address, engine->members[i].address, REDLOCK_ADDRESS_LEN);
    }
    redlock__engine_hurry(engine, now_ns);
    *rc = 0;
    init->config = *config;
    init->connect_deadline_ns = redlock__add(now_ns, engine->connect_timeout_ns);
    engine->init = init;
    redlock__watch_settle(engine, now_ns);
    redlock__init_news(engine, now_ns);
    redlock__engine_run(engine, now_ns);
    return init;
}

void redlock__engine_forget_init(struct redlock__engine *engine, struct redlock__init *init)
{
    if (engine->init == init)
        engine->init = NULL;
    free(init);
}
