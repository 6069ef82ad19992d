/*
 * A parsed scenario file. docs/scenarios.md describes the format and the meaning of each field.
 * Parsing applies the defaults and overrides, and resolves every duration, node set and name.
 */
#ifndef CHAOS_SCENARIO_SCENARIO_H
#define CHAOS_SCENARIO_SCENARIO_H

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "chaos/client/client.h"
#include "chaos/scenario/actions.h"
#include "chaos/scenario/values.h"
#include "testkit/db/db.h"
#include "testkit/proxy/proxy.h"

enum {
    SCENARIO_ERROR_SIZE = 1024,
    SCENARIO_MAX_NODES = 31,
    SCENARIO_MAX_WORKERS = 64,
    SCENARIO_MAX_GROUPS = 16,
    SCENARIO_MAX_STEPS = 1000,
    SCENARIO_MAX_WORDS = 16, /* of a Redis command */
    SCENARIO_MAX_NAME = 40,
    SCENARIO_MIN_TTL_MS = 100,
    SCENARIO_WARM_UP_MS = 1000
};

enum lock_mode {
    MODE_DEFAULT,
    MODE_STANDARD,
    MODE_STRICT
};

/* Settings from the command line. A zero keeps the value in the file. */
struct scenario_overrides {
    unsigned nodes, workers;
    enum lock_mode mode;
    int64_t ttl_ms, max_ttl_ms, node_timeout_ms, duration_ms;
    bool quick, external_client, external_servers;
    struct client_info client; /* Zeroed for libredlock. */
};

/* Processes that share one set of proxy links: a scripted client or a part of the workload. */
struct group {
    const char *name;
    bool scripted;
    bool direct;      /* Bypasses the proxy. */
    bool suspendable; /* Needs a fake clock for a suspend-client step. */
    uint32_t reaches;
    unsigned node_list[SCENARIO_MAX_NODES];
    unsigned node_count;
    int64_t ttl_ms;
    unsigned max_fds;
};

struct expect {
    uint32_t violations, allowed; /* Bit i stands for checker i. */
    json_t *metrics;              /* Maps a metric name to a comparison, or is NULL. */
    double availability;          /* The minimum share of successful probes, or 0. */
    uint32_t active_groups;       /* These groups must acquire locks. */
    uint32_t blocked_groups;      /* These groups must not. */
    const char *error;
};

enum step_direction {
    DIRECTION_BOTH,
    DIRECTION_REQUESTS,
    DIRECTION_REPLIES
};

struct step {
    char path[48]; /* Such as "step 4". Only the steps that run are counted. */
    enum action action;
    const char *phase;
    int64_t for_ms, sleep_ms;
    struct expect expect;

    /* The parameters of the action. actions.c lists the ones that each action accepts. */
    uint32_t nodes;
    uint32_t groups;   /* Bit i stands for scenario.groups[i]. */
    bool names_client; /* False if `groups` has its default of all groups. */
    const char *key, *request, *reply, *result;
    json_t *command, *undo;
    int64_t by_ms, jitter_ms, wait_ms, poll_ms, within_ms, not_before_ms, clock_jump_ms;
    enum restart_data data;
    enum step_direction direction;
    enum distribution distribution;
    enum trigger_action effect;
    unsigned replica, bytes, nth;
    double ppm, probability;
    bool renew, async, unchecked, held, can_vote, precondition;
};

struct scenario {
    json_t *document; /* Owns the strings and JSON values below. */
    const char *name, *description;
    json_t *tags;
    bool control; /* A negative control, in which the lock is meant to break. */
    /* The reason why the scenario cannot run with the overrides, or "". */
    char skip_reason[160];
    const char
        *overridden; /* A setting that an override other than `quick` has changed, or NULL. */

    unsigned nodes, replicas, sentinels; /* The servers are numbered in this order. */
    enum persistence persistence;

    bool strict, fencing, ignore_clock_skew;
    int64_t ttl_ms, max_ttl_ms, quarantine_ms, node_timeout_ms;
    unsigned wait_replicas, drift_ppm;
    const char *mutant;
    struct client_info client; /* From the overrides. */

    unsigned workers, renewers, probes, keys;
    int64_t hold_ms;
    int64_t probe_interval_ms; /* 0 unless the file sets it. */

    struct group groups[SCENARIO_MAX_GROUPS];
    unsigned group_count;
    unsigned workload_groups; /* These come first. The count is 0 if there is no workload. */

    struct step *steps;
    size_t step_count;
    struct expect expect;
};

/* Parse and validate `size` bytes of JSON without any I/O. `name` is used if the text has none, and
 * `overrides` may be NULL. Returns a scenario for the caller to free, or NULL with a message in
 * `error` that names the field. */
struct scenario *scenario_parse(const char *name, const char *text, size_t size,
                                const struct scenario_overrides *overrides,
                                char error[SCENARIO_ERROR_SIZE]);

/* Free a scenario. Accepts NULL. */
void scenario_free(struct scenario *scenario);

unsigned scenario_count_servers(const struct scenario *scenario);
bool scenario_has_tag(const struct scenario *scenario, const char *tag);
bool scenario_uses_action(const struct scenario *scenario, enum action action);

/* Return the file's probe interval, or else one in which a probe can finish, because a missed probe
 * counts as an outage. `round_trip_ms` is that of the servers without any fault. */
int64_t scenario_choose_probe_interval_ms(const struct scenario *scenario, int64_t round_trip_ms);

/* Estimate the running time for the progress display. */
int64_t scenario_estimate_ms(const struct scenario *scenario);

#endif
