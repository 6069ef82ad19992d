/*
 * The plan of a comparison, from comparison.json: the deployments (columns), the faults (rows), and
 * the scenario for each cell.
 *
 * All cells share one scenario template. Its settings come only from the deployment. A string in
 * a list of steps names a part, which a fault or deployment can redefine. The "check" part confirms
 * that the lock was still valid after the fault, so a slow machine cannot make a cell look safe.
 * A Sentinel client's connection to the primary bypasses the proxy, so that owner notices a restart
 * and gives up its lock. The check then confirms that the key is still on the primary. Before a
 * clock jump, "reconnect" makes that owner read the clock, so that its next reading comes too late.
 * "free-probe" deletes the probe's key on a promoted replica. If that missed the release, the
 * one busy key would look like an outage.
 */
#ifndef CHAOS_COMPARE_PLAN_H
#define CHAOS_COMPARE_PLAN_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

/* Load the plan and keep the faults and deployments in `names`. If none of a kind is named, all
 * are kept, or with `quick` those of the first screen. Returns a document that the
 * caller owns, or NULL after printing an error. */
json_t *plan_load(char *const *names, int name_count, bool quick);

/* Return the element of `array` that has this "name" field, or NULL. */
json_t *plan_find(const json_t *array, const char *name);

/* Return the name of a cell's scenario as a new string. */
json_t *plan_build_name(const json_t *fault, const json_t *deployment);

/* Return a cell's scenario as a new document. */
json_t *plan_build_scenario(const json_t *plan, const json_t *fault, const json_t *deployment,
                            int64_t ttl_ms);

#endif
