/* What `redlock doctor` has found out, and what follows from it. */
#ifndef CLI_CHECKUP_H
#define CLI_CHECKUP_H

#include "args.h"
#include "members.h"
#include "redlock.h"

/* What is tried on the primaries, with locks nobody else asks for. */
enum trial_step {
    TRIAL_LOCK,
    TRIAL_EXTEND,
    TRIAL_RELEASE,
    TRIAL_FENCE,
    TRIAL_STEPS
};

struct checkup {
    const struct cli_args *args;
    struct members members;
    redlock_membership fleet;
    int64_t latency_us[REDLOCK_MAX_NODES]; /* the median of some answers; -1: none */
    redlock_node_result said[TRIAL_STEPS][REDLOCK_MAX_NODES];
    int tried;                          /* 0: no lock can be had, so `said` is empty */
    int cannot_wake[REDLOCK_MAX_NODES]; /* it refused what wakes waiters */
};

#define FINDINGS_MAX 512
#define FINDING_TEXT_LEN 240

struct finding {
    int wrong;        /* 0: worth knowing */
    const char *what; /* a name that stays, for programs */
    size_t node;      /* REDLOCK_MAX_NODES: of all together */
    char text[FINDING_TEXT_LEN];
    const char *advice; /* NULL: the text says what to do */
};

struct findings {
    size_t count;
    struct finding list[FINDINGS_MAX];
};

/* The one in the middle, of at least one; the lower of two. Puts them in order. */
int64_t checkup_median(int64_t *numbers, size_t count);

/* How many give locks: of those that count, or where it was tried, those that did. */
size_t checkup_granting(const struct checkup *checkup);

/* Pure: all of it, first what is wrong with each primary, then with all together. */
void checkup_judge(const struct checkup *checkup, struct findings *findings);

/* How many of them are wrong. */
size_t findings_wrong(const struct findings *findings);

#endif
