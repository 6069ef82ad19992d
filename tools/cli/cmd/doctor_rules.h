/* The measurements of `redlock doctor` and the findings derived from them. */
#ifndef CLI_CMD_DOCTOR_RULES_H
#define CLI_CMD_DOCTOR_RULES_H

#include "cli/args.h"
#include "cli/node_status.h"
#include "redlock_monitor.h"

#define SHARD_FAILURES_MAX 4

/* The operations that doctor tests. */
enum probe_step {
    PROBE_LOCK,
    PROBE_EXTEND,
    PROBE_RELEASE,
    PROBE_IMPORT, /* an extend of an imported lock */
    PROBE_READ,   /* the last one that measured the latency */
    PROBE_STEPS
};

/* The outcome of a test lock on each shard of a cluster. */
struct shard_results {
    uint32_t known; /* the number of shards when the tests began, or 0 if they did not */
    uint32_t tried, failed, unanswered;
    redlock_node_result failures[SHARD_FAILURES_MAX]; /* the first ones */
};

struct doctor_data {
    const struct cli_args *args;
    struct node_status health;
    size_t quorum;
    int64_t node_timeout_ms;               /* of the test locks */
    int64_t latency_us[REDLOCK_MAX_NODES]; /* median, or -1 without a reply */
    redlock_node_result results[PROBE_STEPS][REDLOCK_MAX_NODES];
    struct shard_results shards[REDLOCK_MAX_NODES];
    struct redlock__diagnostics_counter counters[REDLOCK_MAX_NODES];
    int64_t wall_us;                    /* the local Unix time after the counters were read */
    int tried;                          /* 0 if the test locks were skipped */
    int cannot_wake[REDLOCK_MAX_NODES]; /* the node refused a wake-up command */
    bool sample_failed;                 /* the lock for --sample was not acquired */
    int wrong_setting;                  /* the result of client_find_wrong_setting() */
    redlock_error first_acquire;        /* of a new client; REDLOCK_OK if it was not tried */
    struct node_status new_client; /* what that client knew after at most the connect timeout */
};

#define FINDINGS_MAX 512
#define FINDING_TEXT_LEN (REDLOCK_TEXT_LEN + REDLOCK_ADDRESS_LEN + 64)

enum finding_level {
    FINDING_WARNING,
    FINDING_ERROR
};

struct finding {
    enum finding_level level;
    const char *id;      /* stable identifier for scripts */
    size_t node;         /* index, or REDLOCK_MAX_NODES for the whole deployment */
    const char *subject; /* starts the message; NULL for the node's peer, and "" for nothing */
    char text[FINDING_TEXT_LEN];
    const char *advice; /* may be NULL */
};

struct findings {
    size_t count;
    struct finding list[FINDINGS_MAX];
};

/* Sort a non-empty array and return its lower median. */
int64_t doctor_median(int64_t *numbers, size_t count);

/* Return the address of the server that stores the node's locks. */
const char *doctor_primary(const redlock_node_health *node);

/* Return true if the node's Sentinels name different primaries. */
bool doctor_sentinels_disagree(const struct node_status *health, size_t i);

/* Return true if node i can vote, but the new client has not connected to it. */
bool doctor_lacks_new_client(const struct doctor_data *data, size_t i);

/* Return true if a quorum granted the test lock, and a new client's first acquire succeeded. */
bool doctor_grants_locks(const struct doctor_data *data);

/* Derive the findings, first for each node and then for the whole deployment. Does no I/O. */
void doctor_evaluate(const struct doctor_data *data, struct findings *findings);

/* Return the number of findings that are errors. */
size_t findings_count_errors(const struct findings *findings);

#endif
