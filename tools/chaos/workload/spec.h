/* The configuration of a worker. Its JSON form has the same field names as struct worker_spec. */
#ifndef CHAOS_WORKLOAD_SPEC_H
#define CHAOS_WORKLOAD_SPEC_H

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum worker_role {
    WORKER_CONTENDER, /* Competes for short holds, to cause many handovers. */
    WORKER_RENEWER, /* Renews a lock for one to three TTLs, while a second renewer polls for it. */
    WORKER_PROBER,  /* Acquires a private key on a fixed schedule, to measure availability. */
    WORKER_SCRIPTED /* Executes the commands listed in worker.h. */
};

enum {
    SPEC_MAX_LIST = 64, /* entries in a list of strings */
    SPEC_KEY_SIZE = 256 /* including the prefix and the terminator */
};

struct spec_list {
    const char *items[SPEC_MAX_LIST + 1]; /* NULL-terminated */
    size_t count;
};

struct worker_spec {
    /* Required fields. */
    const char *worker;
    uint32_t number; /* positive and unique within the run */
    enum worker_role role;
    struct spec_list nodes;

    /* The workload. The defaults depend on the role, but never on the client. */
    struct spec_list keys;
    const char *key_prefix;
    int64_t ttl_ms;
    int64_t wait_ms;     /* applies only to contenders */
    int64_t hold_ms[2];  /* minimum and maximum */
    int64_t interval_ms; /* mean time between the starts of two acquires */
    uint64_t seed;
    bool fence, ignore_clock_skew;

    /* The client. */
    struct spec_list client; /* the command line of an adapter, or empty for libredlock */
    const char *mutant;      /* a name from client/mutants.c, or NULL */
    int64_t max_ttl_ms;      /* 0 selects standard mode */
    int64_t node_timeout_ms, drift_ppm, replicas;

    /* The process. The JSON field "clock" may also name a clock plan, which the pool applies. */
    const char *group; /* a label for the history */
    int64_t max_fds;   /* RLIMIT_NOFILE, or 0 to inherit it */
};

const char *spec_role_name(enum worker_role role);

/* Return an integer field of a JSON object, or the fallback if there is none. */
int64_t spec_get_integer(const json_t *object, const char *field, int64_t fallback);

/* Parse a spec and apply the defaults. The spec borrows its strings from `json`. Returns NULL, or a
 * static error message. */
const char *spec_parse(json_t *json, struct worker_spec *spec);

#endif
