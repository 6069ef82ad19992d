/*
 * Fixtures for simulation tests.
 *
 * REDLOCK_SIM_SEED overrides the seed of every simulation. REDLOCK_SIM_TRACE prints each event.
 */
#ifndef SIM_SCENARIO_H
#define SIM_SCENARIO_H

#include <check.h>

#include "proto/marker.h"
#include "sim.h"

/* The longest time in which a blocked waiter finds a free lock by polling, on a fast network. */
#define SCENARIO_POLL_NS (1010 * SIM_MS)

/* Return REDLOCK_SIM_SEED if it is set, else `otherwise`. */
uint64_t scenario_seed(uint64_t otherwise);

/* Return the seed count: REDLOCK_SIM_SEEDS if set, else `usual` (times ten in the full tier). */
uint64_t scenario_seeds(uint64_t usual);

/* Create a simulation with `n` nodes and connected clients. Free it with scenario_end(). */
struct sim *scenario_new(uint32_t n, uint32_t clients, uint64_t seed);

/* Create a simulation from `config` and let its clients connect. */
struct sim *scenario_with(const struct sim_config *config);

/* Create a strict-mode simulation whose nodes can vote at once, and let its clients connect. */
struct sim *scenario_strict(struct sim_config config, int64_t max_ttl_ms, bool durable);

/* Run long enough for the clients to connect. */
void scenario_connect(struct sim *sim);

/* Assert that no checker fired and that no orphaned key is left, then free the simulation. */
void scenario_end(struct sim *sim);

/* Assert that releasing `lock` succeeds, let the slower nodes reply, and call scenario_end(). */
void scenario_release_and_end(struct sim *sim, struct sim_lock *lock);

/* Assert that the lock's running operation succeeds within `ns`. */
void scenario_await_within(struct sim *sim, struct sim_lock *lock, int64_t ns);

/* Acquire "k" with client 0 and assert that every node is in the counted set. */
struct sim_lock *scenario_hold_all(struct sim *sim, int64_t ttl_ms);

/* Acquire "k" with automatic renewal and assert success. */
struct sim_lock *scenario_hold_renewed(struct sim *sim, uint32_t client, int64_t ttl_ms);

/* Acquire `key` with automatic renewal and assert success. */
struct sim_lock *scenario_hold_key(struct sim *sim, uint32_t client, const char *key,
                                   int64_t ttl_ms);

/* Acquire and release "k" with fencing. Return the token, or the negative result of the acquire. */
int64_t scenario_take_token(struct sim *sim, uint32_t client);

/* Return a client's view of a node. */
redlock_node_health scenario_health(struct sim *sim, uint32_t client, uint32_t node);

/* Return a node's marker, which must exist. */
struct redlock__marker scenario_marker(struct sim *sim, uint32_t node);

/* Assert that a renewed lock survives eight brief outages of all links, then free `sim`. */
void scenario_outlive_flaps(struct sim *sim);

/* Run until a poll has just ended, which must be within 10 s. `command` is its probe. */
void scenario_await_poll(struct sim *sim, enum sim_command command);

/* Return the node on which the waiters for "k" block. */
uint32_t scenario_wake_node(struct sim *sim);

/* Return the number of open connections that are blocked on a server. */
uint32_t scenario_count_blocked(const struct sim *sim);

/* Return the number of lock commands that the nodes have run, including those inside scripts. */
uint64_t scenario_count_commands(const struct sim *sim);

/* Return the number of wake-ups that release scripts have pushed. */
uint64_t scenario_count_wakeups(const struct sim *sim);

#endif
