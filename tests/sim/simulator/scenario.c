/*
 * Fixtures for simulation tests.
 */
#include "scenario.h"

#include <stdlib.h>

#include "lock/validity.h"
#include "support.h"

uint64_t scenario_seed(uint64_t otherwise)
{
    const char *text = getenv("REDLOCK_SIM_SEED");
    return text != NULL ? strtoull(text, NULL, 0) : otherwise;
}

struct sim *scenario_with(const struct sim_config *config)
{
    struct sim *sim = sim_new(config);
    scenario_connect(sim);
    return sim;
}

struct sim *scenario_strict(struct sim_config config, int64_t max_ttl_ms, bool durable)
{
    config.max_ttl_ms = max_ttl_ms;
    struct sim *sim = sim_new(&config);
    for (uint32_t i = 0; i < config.n; i++) {
        sim->servers[i].durable = durable;
        sim_write_marker(sim, i);
    }
    scenario_connect(sim);
    return sim;
}

uint64_t scenario_seeds(uint64_t usual)
{
    const char *text = getenv("REDLOCK_SIM_SEEDS");

    if (text != NULL)
        return strtoull(text, NULL, 0);
    return test_tier() == TEST_TIER_FULL ? 10 * usual : usual;
}

struct sim *scenario_new(uint32_t n, uint32_t clients, uint64_t seed)
{
    struct sim_config config = sim_defaults(n, clients, scenario_seed(seed));
    return scenario_with(&config);
}

void scenario_connect(struct sim *sim)
{
    sim_run(sim, 20 * SIM_MS);
}

void scenario_end(struct sim *sim)
{
    sim_check_orphans(sim);
    if (sim_violation(sim) != NULL)
        ck_abort_msg("%s", sim_violation(sim));
    sim_free(sim);
}

void scenario_release_and_end(struct sim *sim, struct sim_lock *lock)
{
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    sim_run(sim, 10 * SIM_MS);
    scenario_end(sim);
}

void scenario_await_within(struct sim *sim, struct sim_lock *lock, int64_t ns)
{
    int64_t since_ns = sim->now_ns;

    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_OK);
    ck_assert_int_le(sim->now_ns - since_ns, ns);
}

struct sim_lock *scenario_hold_all(struct sim *sim, int64_t ttl_ms)
{
    struct sim_lock *lock = sim_lock_now(sim, 0, "k", ttl_ms);
    ck_assert_int_eq(lock->result, REDLOCK_OK);
    sim_run(sim, 5 * SIM_MS);
    ck_assert_int_eq(sim_extend_now(sim, lock, 0), REDLOCK_OK);
    sim_run(sim, 5 * SIM_MS);
    ck_assert_uint_eq(redlock__count_nodes(lock->lease->counted), sim->config.n);
    return lock;
}

struct sim_lock *scenario_hold_renewed(struct sim *sim, uint32_t client, int64_t ttl_ms)
{
    return scenario_hold_key(sim, client, "k", ttl_ms);
}

struct sim_lock *scenario_hold_key(struct sim *sim, uint32_t client, const char *key,
                                   int64_t ttl_ms)
{
    struct redlock__lease_config config = sim_lock_config(ttl_ms);
    config.renew = true;
    struct sim_lock *lock = sim_acquire(sim, client, key, &config, NULL);
    ck_assert_ptr_nonnull(lock);
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_OK);
    return lock;
}

int64_t scenario_take_token(struct sim *sim, uint32_t client)
{
    int64_t max_ttl_ms = sim->clients[client].max_ttl_ms;
    struct redlock__lease_config config = sim_lock_config(max_ttl_ms != 0 ? max_ttl_ms : 10000);
    config.fence = true;
    struct sim_lock *lock = sim_acquire(sim, client, "k", &config, NULL);
    int64_t token = sim_wait(sim, lock);

    sim_run(sim, 5 * SIM_MS); /* The remaining replies arrive. */
    if (token == REDLOCK_OK) {
        token = lock->lease->fencing.token;
        ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    } else {
        sim_free_lock(sim, lock, false);
    }
    sim_run(sim, 5 * SIM_MS);
    return token;
}

redlock_node_health scenario_health(struct sim *sim, uint32_t client, uint32_t node)
{
    redlock_node_health health;

    redlock__engine_health(sim->clients[client].engine, node, &health,
                           &(struct redlock__node_details){0},
                           sim_clock(&sim->clients[client], sim->now_ns));
    return health;
}

struct redlock__marker scenario_marker(struct sim *sim, uint32_t node)
{
    const char *text = sim_value(sim, node, REDLOCK__MARKER_KEY);
    struct redlock__marker marker;

    ck_assert_msg(text != NULL && redlock__marker_parse(text, &marker), "node %u has no marker",
                  node);
    return marker;
}

void scenario_outlive_flaps(struct sim *sim)
{
    struct sim_lock *lock = scenario_hold_renewed(sim, 0, 1500);

    sim_run(sim, 3 * SIM_S);
    for (int flap = 0; flap < 8; flap++) {
        sim_refuse(sim, SIM_ALL, SIM_ALL, true);
        sim_cut(sim, SIM_ALL, SIM_ALL, false);
        sim_run(sim, 30 * SIM_MS);
        sim_refuse(sim, SIM_ALL, SIM_ALL, false);
        sim_run(sim, 220 * SIM_MS);
    }
    sim_run(sim, 3 * SIM_S);
    ck_assert_uint_eq(lock->lost, 0);
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    sim_run(sim, 10 * SIM_MS);
    scenario_end(sim);
}

void scenario_await_poll(struct sim *sim, enum sim_command command)
{
    uint64_t probes = sim_count(sim, SIM_ALL, command);
    int64_t until_ns = sim->now_ns + 10 * SIM_S;

    while (sim_count(sim, SIM_ALL, command) == probes)
        ck_assert(sim_step(sim, until_ns));
    sim_run(sim, 5 * SIM_MS);
}

uint32_t scenario_wake_node(struct sim *sim)
{
    uint32_t mask = sim_key_nodes(sim, "libredlock:waiting:{k}"), i = 0;
    ck_assert_uint_eq(redlock__count_nodes(mask), 1);
    while (mask != UINT32_C(1) << i)
        i++;
    return i;
}

uint32_t scenario_count_blocked(const struct sim *sim)
{
    uint32_t count = 0;
    for (const struct sim_conn *conn = sim->conns; conn != NULL; conn = conn->next)
        count += conn->blocked != 0 && conn->server_open && conn->client_open;
    return count;
}

uint64_t scenario_count_commands(const struct sim *sim)
{
    uint64_t count = sim_count(sim, SIM_ALL, SIM_ANY);

    for (uint32_t i = 0; i < sim->server_count; i++)
        count += sim->servers[i].script_commands;
    return count;
}

uint64_t scenario_count_wakeups(const struct sim *sim)
{
    uint64_t count = 0;

    for (uint32_t i = 0; i < sim->server_count; i++)
        count += sim->servers[i].wakeups;
    return count;
}
