/* Injects and undoes faults, and records them in the history. Failures go to run_fail(). */
#ifndef CHAOS_NEMESIS_NEMESIS_H
#define CHAOS_NEMESIS_NEMESIS_H

#include "chaos/run/internal.h"

/* Record the initial state of the nodes, and cut the links that a client's "reaches" excludes.
 * Returns false if memory runs out. */
bool nemesis_start(struct run *run);
void nemesis_free(struct run *run);

/* Perform a server, clock, network or process action. Returns a number for nemesis_undo() if the
 * fault lasts, or 0. */
int nemesis_inject(struct run *run, const struct step *step);

/* Undo a fault and all later ones, or all faults, in reverse order of injection. */
void nemesis_undo(struct run *run, int number);
void nemesis_undo_all(struct run *run);

/* Drive the faults that need repeated action. Call it every few milliseconds. */
void nemesis_tick(struct run *run);

/* Inject and undo faults drawn from the seed for the duration of the step. */
void nemesis_run_random(struct run *run, const struct step *step);

/* Send a JSON array of words to a server, bypassing the proxy. Returns the reply for the caller to
 * free, or NULL if there is none. */
redisReply *server_command(struct run *run, unsigned server, const json_t *words);

#endif
