/*
 * A client that was idle or stalled counts a reply only once the Sentinels have confirmed the
 * primary that sent it. One test runs every combination of the four lists below.
 */

#include <string.h>

#include "scenario.h"
#include "support.h"

enum call {
    ACQUIRE,
    EXTEND,
    EXTEND_TICKET,
    VERIFY,
    INSPECT,
    LIST,
    CALLS
};

/* Each letter is one step of run_step(). */
static const char *const histories[] = {
    "IFC",   /* The client sleeps through the failover. */
    "IFCSR", /* It then stalls during the vote. */
    "CSFR",  /* A client that is in use stalls with its request in flight. */
    "ICSFR", /* The Sentinels' answers become outdated before it reads them. */
};

static const struct deployment {
    const char *name;
    uint32_t nodes, replicas;
} deployments[] = {
    {"one node", 1, 0},
    {"three nodes", 3, 0},
    {"replicas", 1, 1}, /* Writes use auxiliary connections. */
};

/* Why the old primary replies before the Sentinels do. */
static const struct delay {
    const char *name;
    bool forgotten; /* a firewall forgets the open connections to them */
    int64_t connect_timeout_ms;
} delays[] = {
    {"distant Sentinels", false, 3000},
    {"forgotten connections", true, 3000},
    {"a vote so long that the client falls idle again", true, 5000},
};

enum {
    HISTORIES = sizeof histories / sizeof *histories,
    DEPLOYMENTS = sizeof deployments / sizeof *deployments,
    DELAYS = sizeof delays / sizeof *delays,
    OLD_PRIMARY = SIM_MEMBER,
    NEW_PRIMARY = SIM_FOREIGN,
    SENTINELS = 3,
    TTL_MS = 60000,
    TIMEOUT_MS = 10000, /* outlasts a stall and a vote, so no timeout rejects the reply */
    ABSENCE_MS = REDLOCK__IDLE_CLIENT_MS + 500
};

#define OLD_ADDRESS "10.0.0.9:7009"

struct trial {
    enum call call;
    const char *history;
    const struct deployment *deployment;
    const struct delay *delay;
    bool fails_over;

    struct sim *sim;
    struct sim_lock *lock;
    struct redlock__inspection *inspection;
    struct redlock__scan scan;
};

static int64_t read_clock(const struct sim *sim)
{
    return sim_clock(&sim->clients[0], sim->now_ns);
}

/* Create a client that is in use, and the lock that its call needs. */
static void set_up(struct trial *trial)
{
    struct sim_config config = sim_defaults(trial->deployment->nodes, 1, scenario_seed(1));
    struct sim *sim;

    config.topology.sentinels = SENTINELS;
    config.replicas = trial->deployment->replicas;
    config.connect_timeout_ms = trial->delay->connect_timeout_ms;
    config.node_timeout_ms = config.response_timeout_ms = TIMEOUT_MS;
    sim = trial->sim = scenario_with(&config);
    if (config.n > 1) /* The node behind the Sentinels decides. */
        sim_set_other_owner(sim, 1, "k", 0);
    trial->lock = sim_lock_now(sim, 0, "k", TTL_MS);
    ck_assert_int_eq(trial->lock->result, REDLOCK_OK);
    if (trial->call == ACQUIRE || trial->call == INSPECT || trial->call == LIST) {
        ck_assert_int_eq(sim_release_now(sim, trial->lock), REDLOCK_OK);
        trial->lock = NULL;
    } else if (trial->call == EXTEND_TICKET) {
        struct redlock__ticket ticket = sim_detach(sim, trial->lock);

        trial->lock = sim_import(sim, 0, "k", &ticket, TTL_MS);
    }
    sim_run(sim, 10 * SIM_MS);
    for (int host = SIM_SENTINEL; host < SIM_SENTINEL + SENTINELS; host++)
        sim_latency(sim, 0, host, 40 * SIM_MS, 40 * SIM_MS);
}

static void start_call(struct trial *trial)
{
    struct redlock__lease_config config = sim_lock_config(TTL_MS);
    struct sim *sim = trial->sim;
    int rc;

    if (trial->call == ACQUIRE)
        trial->lock = sim_acquire(sim, 0, "k", &config, &rc);
    else if (trial->call == EXTEND || trial->call == EXTEND_TICKET)
        rc = sim_extend(sim, trial->lock, 0);
    else if (trial->call == LIST)
        rc = redlock__engine_scan(sim->clients[0].engine, "*", 1, &trial->scan, read_clock(sim),
                                  &trial->inspection);
    else
        rc = redlock__engine_inspect(sim->clients[0].engine, "k", 1, read_clock(sim),
                                     &trial->inspection);
    ck_assert_int_eq(rc, REDLOCK_OK);
    sim_drive(sim, 0);
}

static bool is_inspected(struct sim *sim, void *context)
{
    const struct redlock__inspection *inspection = context;

    (void)sim;
    return inspection->started && inspection->pending == 0;
}

/* Wait for the call. Return true if its result is the old primary's answer. */
static bool finish_call(struct trial *trial)
{
    struct redlock__inspection *found = trial->inspection;
    struct sim *sim = trial->sim;

    if (found == NULL)
        return sim_wait(sim, trial->lock) == REDLOCK_OK;
    ck_assert(sim_run_until(sim, is_inspected, found, TIMEOUT_MS * SIM_MS));
    if (trial->call == LIST) /* The model has no SCAN, so its reply is an error. */
        return found->nodes[0].vote == REDLOCK_VOTE_ERROR &&
               strcmp(found->nodes[0].address, OLD_ADDRESS) == 0;
    if (trial->call == INSPECT)
        return found->nodes[0].vote == REDLOCK_VOTE_FREE;
    return sim_held(sim, trial->lock) &&
           redlock__engine_verify(sim->clients[0].engine, trial->lock->lease, found,
                                  read_clock(sim)) == REDLOCK_OK;
}

static void run_step(struct trial *trial, char step)
{
    struct sim *sim = trial->sim;

    switch (step) {
    case 'I': /* Fall idle. A client that holds a lock does so only if it is stopped. */
        if (trial->call == EXTEND || trial->call == VERIFY)
            sim_pause_client(sim, 0);
        sim_run(sim, 2 * ABSENCE_MS * SIM_MS);
        break;
    case 'F': /* Fail over. The old primary stays up and keeps a replica. */
        sim_set_other_owner(sim, NEW_PRIMARY, "k", 0);
        for (uint32_t i = 0; trial->fails_over && i < SENTINELS; i++)
            sim_mislead(sim, SIM_SENTINEL + i, NEW_PRIMARY, sim->topology.truth.epoch + 1);
        for (int i = 0; trial->delay->forgotten && i < SENTINELS; i++) {
            sim_black_hole(sim, 0, SIM_SENTINEL + i, true);
            sim_black_hole(sim, 0, SIM_SENTINEL + i, false);
        }
        break;
    case 'C': /* Call. */
        sim_resume_client(sim, 0);
        start_call(trial);
        break;
    case 'S': /* Stall, before the request has arrived. */
        sim_delay(sim, 0, OLD_PRIMARY, SIM_UP);
        sim_pause_client(sim, 0);
        sim_run(sim, ABSENCE_MS * SIM_MS);
        break;
    case 'R': /* Resume, with the reply waiting in the socket. */
        sim_deliver(sim, 0, OLD_PRIMARY);
        sim_run(sim, 10 * SIM_MS);
        sim_read_input(sim, 0);
        sim_resume_client(sim, 0);
        break;
    default:
        ck_abort_msg("unknown step %c", step);
    }
}

/* Run the history. Without its failover the call must succeed, which shows that nothing else makes
 * it fail. */
static void run_trial(struct trial trial, bool fails_over)
{
    static const char *const calls[] = {"acquire", "extend", "ticket", "verify", "inspect", "list"};

    trial.fails_over = fails_over;
    set_up(&trial);
    for (const char *step = trial.history; *step != '\0'; step++)
        run_step(&trial, *step);
    ck_assert_msg(finish_call(&trial) != fails_over, "%s, %s, %s, %s: %s", calls[trial.call],
                  trial.history, trial.deployment->name, trial.delay->name,
                  fails_over ? "the old primary's reply counted" : "failed without a failover");
    sim_free(trial.sim);
}

START_TEST(test_reply_counts_only_if_its_primary_is_confirmed)
{
    struct trial trial = {.call = (enum call)(_i % CALLS), .history = histories[_i / CALLS]};

    for (int i = 0; i < DEPLOYMENTS * DELAYS; i++) {
        trial.deployment = &deployments[i / DELAYS];
        trial.delay = &delays[i % DELAYS];
        run_trial(trial, true);
        run_trial(trial, false);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("paused_replies");
    TCase *t = test_add_case(suite, "paused_replies", NULL, NULL);

    tcase_add_loop_test(t, test_reply_counts_only_if_its_primary_is_confirmed, 0,
                        CALLS * HISTORIES);
    return test_run_suite(suite);
}
