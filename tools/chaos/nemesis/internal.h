/*
 * The interface between nemesis.c, which keeps track of faults, and the modules that apply them.
 * Servers are numbered like nodes, and are followed by replicas and Sentinels.
 */
#ifndef CHAOS_NEMESIS_INTERNAL_H
#define CHAOS_NEMESIS_INTERNAL_H

#include "chaos/nemesis/nemesis.h"
#include "common/rng.h"

enum {
    MAX_ACTIVE_FAULTS = 128
};

struct active_fault {
    int number;
    struct step step;
    int64_t begin_ns;
    /* The targets that are still affected. Each kind of fault uses one of these fields. */
    uint32_t servers;
    uint32_t links[SCENARIO_MAX_GROUPS];
    struct process *process;

    uint64_t traffic; /* network_count_affected() before the fault */
    bool behind;      /* The last jump of a strobing clock was backward. */
};

struct nemesis {
    struct active_fault faults[MAX_ACTIVE_FAULTS]; /* In order of injection. */
    unsigned fault_count;
    int last_number;
    struct rng rng;
    bool random; /* Random faults are brief, so some of them meet no traffic. */
};

/* Pause, suspend, kill or stop one process. Returns the same as nemesis_inject(). */
int nemesis_inject_process(struct run *run, const struct step *step, struct process *process);

void server_inject(struct run *run, const struct step *step, uint32_t servers);
void server_undo(struct run *run, const struct step *step, uint32_t servers);
void server_fail_over(struct run *run, const struct step *step);
void server_record_state(struct run *run, uint32_t servers, const char *state, bool kept_data);

void clock_inject(struct run *run, const struct step *step, uint32_t servers);
void clock_restore_rate(struct run *run, uint32_t servers);
void clock_record(struct run *run, unsigned server);

void network_inject(const struct run *run, const struct step *step, struct link *link);

/* End a fault on a link. The `others`, in order of injection, stay in effect on that link. */
void network_undo(const struct step *step, struct link *link, const struct step *const *others,
                  unsigned count);

/* Return a counter that grows only when the step's fault affects traffic on its links. */
uint64_t network_count_affected(const struct run *run, const struct step *step);

void client_inject(struct run *run, const struct step *step, struct process *process);
void client_undo(struct run *run, const struct active_fault *fault);

#endif
