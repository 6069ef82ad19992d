/* The steps that look at the nodes or at the client's claim. docs/grading.md describes them. */
#ifndef CHAOS_GRADE_CHECKS_H
#define CHAOS_GRADE_CHECKS_H

#include "chaos/grade/trial.h"

/* End the trial as inconclusive if the lock's key is not a string, as a rival's is. */
void require_string_key(struct trial *trial, uint32_t nodes);

/* Write another owner's key to `nodes`, as if any earlier key had expired. */
void place_rival(struct trial *trial, uint32_t nodes);

/* Delete the lock's key on `nodes`, as if it had expired. */
void remove_keys(struct trial *trial, uint32_t nodes);

void check_rival(struct trial *trial, uint32_t nodes);
void check_granted(struct trial *trial, uint32_t nodes);
void check_released(struct trial *trial, uint32_t nodes);
void check_expires(struct trial *trial, uint32_t nodes);
void check_ttl(struct trial *trial, uint32_t nodes);
void check_new_value(struct trial *trial, uint32_t nodes);

/* These need a lock. */
void check_lock_validity(struct trial *trial, uint32_t nodes);
void check_fresh(struct trial *trial, uint32_t nodes);
void check_renewed(struct trial *trial, uint32_t nodes);
void check_lost(struct trial *trial, uint32_t nodes);
void check_fence(struct trial *trial, uint32_t nodes);

#endif
