/*
 * How busy this machine is, as far as requests tell: what they take now against the least that one
 * took of late. The difference is no distance, since that stays; it is what requests wait for a
 * processor, here or on a primary that shares it. Pure.
 */
#ifndef REDLOCK__BATCH_H
#define REDLOCK__BATCH_H

#include <stdint.h>

struct redlock__load {
    int64_t delay_ns;                            /* what they wait; 0: little of what they take */
    int64_t usual_ns;                            /* what they take, smoothed */
    int64_t least_ns, least_before_ns, since_ns; /* of this period and the one before */
};

/* A request was answered by a quorum, after so long. */
void redlock__load_took(struct redlock__load *load, int64_t took_ns, int64_t now_ns);
/* It was no use to count on a delay: there is none until several requests show one again. */
void redlock__load_doubt(struct redlock__load *load);

#endif
