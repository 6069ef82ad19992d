/*
 * One client with up to 100,000 leases.
 *
 * The simulator checks every lock after every event, which is too slow here. These tests use
 * simpler nodes that store only expiry times and reply in order after a fixed service time. A
 * linker wrapper counts the calls to the lease deadline handler, to show that idle leases cost
 * no work.
 */
#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "engine/engine.h"
#include "lock/validity.h"
#include "server.h"
#include "sim.h"
#include "support.h"

enum {
    N = 3,
    LEASES = 100000,
    BATCH = 10000, /* acquired at once */
    TTL_MS = 30000,
    LATENCY_US = 500,
    SERVICE_US = 5
};

struct queued_reply {
    int64_t due_ns;
    size_t len;
};

struct model {
    struct sim_server server; /* handles all commands other than lock commands */
    struct sim_peer peer;
    int64_t busy_ns;
    char *data; /* replies in flight */
    size_t begin, end, size;
    struct queued_reply *replies;
    size_t first, count, capacity;
    int64_t *until_ns; /* expiry of each key, or 0 if it is missing */
    uint64_t late;     /* extends that found the key expired */
};

static struct {
    struct redlock__engine *engine;
    struct redlock__lease **leases;
    struct model models[N];
    struct redlock__conn_config nodes[N];
    uint32_t max_leases;
    int64_t now_ns;
    struct sim_random random;
    uint64_t done_events, renewed, failing, lost;
} world;

/* ---- counting ----------------------------------------------------------- */

static uint64_t deadline_calls;

/* The linker's names. NOLINTBEGIN(bugprone-reserved-identifier) */
void __real_redlock__lease_handle_deadline(struct redlock__lease *lease, int64_t now_ns);
void __wrap_redlock__lease_handle_deadline(struct redlock__lease *lease, int64_t now_ns);

void __wrap_redlock__lease_handle_deadline(struct redlock__lease *lease, int64_t now_ns)
{
    deadline_calls++;
    __real_redlock__lease_handle_deadline(lease, now_ns);
}
/* NOLINTEND(bugprone-reserved-identifier) */

/* ---- nodes -------------------------------------------------------------- */

static void *checked_realloc(void *data, size_t size)
{
    void *more = realloc(data, size);

    ck_assert_ptr_nonnull(more);
    return more;
}

static void queue_reply(struct model *model, int64_t due_ns, const char *data, size_t len)
{
    if (model->first == model->count)
        model->first = model->count = model->begin = model->end = 0;
    if (model->end + len > model->size) {
        model->size = 2 * (model->end + len);
        model->data = checked_realloc(model->data, model->size);
    }
    if (model->count == model->capacity) {
        model->capacity = 2 * model->capacity + 1024;
        model->replies = checked_realloc(model->replies, model->capacity * sizeof(*model->replies));
    }
    memcpy(model->data + model->end, data, len);
    model->end += len;
    model->replies[model->count++] = (struct queued_reply){.due_ns = due_ns, .len = len};
}

/* Execute a SET, extend or release whose key is a binary lease index. Return the reply. */
static const char *execute_lock_command(struct model *model, const struct sim_args *args,
                                        enum sim_command command, int64_t now_ns)
{
    size_t key_at = command == SIM_SET ? 1 : 3;
    int64_t *until_ns, ttl_ns;
    uint32_t number;

    if (args->len[key_at] != sizeof number)
        ck_abort_msg("the key is not a lease index");
    memcpy(&number, args->data[key_at], sizeof number);
    if (number >= world.max_leases)
        ck_abort_msg("the lease index is out of range");
    until_ns = &model->until_ns[number];
    ttl_ns = command == SIM_RELEASE ? 0 : sim_arg_integer(args, 5) * SIM_MS;
    if (command == SIM_SET) {
        *until_ns = now_ns + ttl_ns;
        return "+OK\r\n";
    }
    if (*until_ns <= now_ns) {
        model->late += command == SIM_EXTEND;
        *until_ns = 0;
        return ":0\r\n";
    }
    *until_ns = command == SIM_RELEASE ? 0 : redlock__max(*until_ns, now_ns + ttl_ns);
    return ":1\r\n";
}

static void handle_command(struct model *model, const struct sim_args *args)
{
    enum sim_command command = sim_classify(args);
    int64_t arrived_ns = world.now_ns + LATENCY_US * SIM_US;
    const char *text;
    struct sim_reply reply;

    model->busy_ns = redlock__max(model->busy_ns, arrived_ns) + SERVICE_US * SIM_US;
    if (command == SIM_SET || command == SIM_EXTEND || command == SIM_RELEASE) {
        text = execute_lock_command(model, args, command, model->busy_ns);
        queue_reply(model, model->busy_ns + LATENCY_US * SIM_US, text, strlen(text));
        return;
    }
    sim_server_execute(&model->server, &model->peer, args, model->busy_ns, &reply);
    queue_reply(model, model->busy_ns + LATENCY_US * SIM_US, reply.data, reply.len);
}

/* ---- driver ------------------------------------------------------------- */

static void entropy(void *context, void *buf, size_t len)
{
    unsigned char *bytes = buf;

    for (size_t i = 0; i < len; i++)
        bytes[i] = (unsigned char)sim_random(context);
}

static void create_world(uint32_t max_leases, uint32_t max_locks)
{
    struct redlock__engine_config config = {.node_count = N,
                                            .nodes = world.nodes,
                                            .drift_ppm = 10000,
                                            .max_locks = max_locks,
                                            .entropy = entropy,
                                            .context = &world.random};

    memset(&world, 0, sizeof world);
    world.max_leases = max_leases;
    world.now_ns = 1000 * SIM_S;
    world.leases = calloc(max_leases, sizeof(struct redlock__lease *));
    ck_assert_ptr_nonnull(world.leases);
    for (uint32_t i = 0; i < N; i++) {
        world.nodes[i] = (struct redlock__conn_config){.client_name = "scale",
                                                       .connect_timeout_ns = SIM_S,
                                                       .response_timeout_ns = 10 * SIM_S,
                                                       .jitter_seed = i};
        sim_server_init(&world.models[i].server, i);
        world.models[i].until_ns = calloc(max_leases, sizeof(int64_t));
        ck_assert_ptr_nonnull(world.models[i].until_ns);
    }
    world.engine = redlock__engine_new(&config, world.now_ns);
    ck_assert_ptr_nonnull(world.engine);
    deadline_calls = 0;
}

static void destroy_world(void)
{
    redlock__engine_free(world.engine);
    for (uint32_t i = 0; i < N; i++) {
        sim_server_destroy(&world.models[i].server);
        free(world.models[i].until_ns);
        free(world.models[i].replies);
        free(world.models[i].data);
    }
    free(world.leases);
}

static void pull_events(void)
{
    struct redlock__lease *lease;
    redlock_event event;

    while ((event = redlock__engine_pull_event(world.engine, &lease)) != REDLOCK_EVENT_NONE) {
        world.done_events += event == REDLOCK_EVENT_DONE;
        world.renewed += event == REDLOCK_EVENT_RENEWED;
        world.failing += event == REDLOCK_EVENT_RENEWAL_FAILING;
        world.lost += event == REDLOCK_EVENT_LOST;
    }
}

/* Complete connection attempts, send all output to the nodes, and count the engine's events. */
static void drive_engine(void)
{
    for (uint32_t i = 0; i < N; i++) {
        struct redlock__conn *node = redlock__engine_conn(world.engine, i);
        struct sim_args args;
        size_t len, used, at = 0;
        const char *data;

        if (redlock__conn_take_task(node, world.now_ns) == REDLOCK__TASK_CONNECT)
            redlock__engine_connected(world.engine, i, world.now_ns);
        data = redlock__conn_output(node, &len);
        for (; at < len; at += used) {
            used = sim_parse(data + at, len - at, &args);
            if (used == 0) /* ck_assert() would cost a system call per command */
                ck_abort_msg("incomplete command");
            handle_command(&world.models[i], &args);
        }
        redlock__conn_sent(node, len);
    }
    pull_events();
}

static void deliver_replies(uint32_t i)
{
    struct model *model = &world.models[i];
    size_t len = 0;

    for (; model->first < model->count; model->first++) {
        if (model->replies[model->first].due_ns > world.now_ns)
            break;
        len += model->replies[model->first].len;
    }
    if (len > 0)
        redlock__engine_receive(world.engine, i, model->data + model->begin, len, world.now_ns);
    model->begin += len;
}

/* Return true if no reply is in flight. */
static bool is_quiet(void)
{
    for (uint32_t i = 0; i < N; i++)
        if (world.models[i].first < world.models[i].count)
            return false;
    return true;
}

/* Advance time from deadline to deadline, or by at most 1 ms while replies are in flight. */
static void run_for(int64_t for_ms)
{
    int64_t end_ns = world.now_ns + for_ms * SIM_MS;

    while (world.now_ns < end_ns) {
        int64_t next_ns = redlock__engine_next_deadline(world.engine);

        if (!is_quiet())
            next_ns = redlock__min(next_ns, world.now_ns + SIM_MS);
        world.now_ns = redlock__min(redlock__max(next_ns, world.now_ns + SIM_US), end_ns);
        for (uint32_t i = 0; i < N; i++)
            deliver_replies(i);
        redlock__engine_step(world.engine, world.now_ns);
        drive_engine();
    }
}

/* ---- applications ------------------------------------------------------- */

/* Start acquiring lease `i`, whose key is its index. */
static int start_acquire(uint32_t i, const struct redlock__lease_config *config)
{
    return redlock__engine_acquire(world.engine, &i, sizeof i, config, world.now_ns,
                                   &world.leases[i]);
}

static uint32_t count_held(uint32_t count)
{
    uint32_t sum = 0;

    for (uint32_t i = 0; i < count; i++)
        sum += redlock__lease_is_held(world.leases[i], world.now_ns);
    return sum;
}

/* Acquire `count` renewed leases in batches, then reset the renewal counters. */
static void hold_all(uint32_t count)
{
    struct redlock__lease_config config = sim_lock_config(TTL_MS);

    config.renew = true;
    drive_engine();
    run_for(100);
    for (uint32_t i = 0; i < count; i++) {
        if (start_acquire(i, &config) != REDLOCK_OK)
            ck_abort_msg("the acquire did not start");
        if ((i + 1) % BATCH != 0 && i + 1 < count)
            continue;
        drive_engine();
        run_for(200);
    }
    ck_assert_uint_eq(count_held(count), count);
    ck_assert_uint_eq(world.lost + world.failing, 0);
    world.renewed = deadline_calls = 0;
}

static redlock_stats engine_stats(void)
{
    redlock_stats all;

    redlock__engine_stats(world.engine, &all);
    return all;
}

static void free_leases(uint32_t count)
{
    for (uint32_t i = 0; i < count; i++)
        redlock__engine_free_lease(world.engine, world.leases[i], true, world.now_ns);
}

/* Return the number of extends that arrived after their key had expired. */
static uint64_t late_extends(void)
{
    uint64_t sum = 0;

    for (uint32_t i = 0; i < N; i++)
        sum += world.models[i].late;
    return sum;
}

/* ---- tests -------------------------------------------------------------- */

START_TEST(test_renewing_100000_leases_visits_only_due_leases)
{
    create_world(LEASES, 0);
    hold_all(LEASES);
    run_for(3 * TTL_MS);
    ck_assert_uint_eq(count_held(LEASES), LEASES);
    ck_assert_uint_eq(world.lost + world.failing + late_extends(), 0);
    ck_assert_uint_ge(world.renewed, 8 * (uint64_t)LEASES);
    ck_assert_uint_le(world.renewed, 10 * (uint64_t)LEASES);
    ck_assert_uint_le(deadline_calls, world.renewed + LEASES);
    ck_assert_uint_eq(engine_stats().disconnects, 0);
    free_leases(LEASES);
    destroy_world();
}
END_TEST

/* After the pause, more renewals are due than the nodes can serve within a node timeout. */
START_TEST(test_renewal_backlog_after_a_pause_is_throttled)
{
    static const int64_t pauses_ms[] = {12000, 20000, 26000};

    create_world(LEASES, 0);
    hold_all(LEASES);
    world.now_ns += pauses_ms[_i] * SIM_MS;
    redlock__engine_step(world.engine, world.now_ns);
    drive_engine();
    ck_assert_uint_le(redlock__conn_pending_count(redlock__engine_conn(world.engine, 0)),
                      LEASES / 10);
    run_for(1500);
    ck_assert_uint_eq(count_held(LEASES), LEASES);
    ck_assert_uint_eq(world.renewed, LEASES);
    ck_assert_uint_eq(world.lost + world.failing + late_extends(), 0);
    free_leases(LEASES);
    destroy_world();
}
END_TEST

START_TEST(test_mass_expiry_keeps_the_connections_open)
{
    create_world(LEASES, 0);
    hold_all(LEASES);
    world.now_ns += TTL_MS * SIM_MS;
    redlock__engine_step(world.engine, world.now_ns);
    drive_engine();
    ck_assert_uint_eq(world.lost, LEASES);
    ck_assert_uint_lt(redlock__conn_pending_count(redlock__engine_conn(world.engine, 0)),
                      LEASES / 2);
    run_for(20000);
    ck_assert_uint_eq(engine_stats().disconnects, 0);
    ck_assert_uint_eq(engine_stats().cleanups, 0);
    free_leases(LEASES);
    destroy_world();
}
END_TEST

/* This includes the replies that follow the deciding one. */
START_TEST(test_all_grants_read_in_one_iteration_are_counted)
{
    struct redlock__lease_config config = sim_lock_config(TTL_MS);
    const struct redlock__lease *lease;

    create_world(1, 0);
    drive_engine();
    run_for(100);
    ck_assert_int_eq(start_acquire(0, &config), REDLOCK_OK);
    lease = world.leases[0];
    drive_engine();
    run_for(10);
    ck_assert_uint_eq(count_held(1), 1);
    ck_assert_uint_eq(lease->counted, (1 << N) - 1);
    ck_assert_uint_eq(lease->round.pending, 0);
    for (uint32_t i = 0; i < N; i++)
        ck_assert_int_eq(lease->nodes[i].vote, REDLOCK_VOTE_OURS);
    free_leases(1);
    destroy_world();
}
END_TEST

/* Each node's replies to the SET and to the release arrive in a single read. */
START_TEST(test_batched_replies_are_matched_to_their_requests)
{
    struct redlock__lease_config config = sim_lock_config(TTL_MS);

    create_world(1, 0);
    drive_engine();
    run_for(100);
    ck_assert_int_eq(start_acquire(0, &config), REDLOCK_OK);
    redlock__engine_free_lease(world.engine, world.leases[0], false, world.now_ns);
    drive_engine();
    ck_assert_uint_eq(engine_stats().cleanups, 1);
    run_for(10);
    ck_assert_uint_eq(engine_stats().cleanups, 0);
    for (uint32_t i = 0; i < N; i++)
        ck_assert_int_eq(world.models[i].until_ns[0], 0);
    destroy_world();
}
END_TEST

/* Each release sends a different script to the node that is checked for waiters. */
START_TEST(test_batched_releases_delete_every_key)
{
    enum {
        COUNT = 50
    };
    create_world(COUNT, 0);
    hold_all(COUNT);
    for (uint32_t k = 0; k < COUNT; k++)
        ck_assert_int_eq(redlock__engine_release(world.engine, world.leases[k], world.now_ns),
                         REDLOCK_OK);
    drive_engine();
    run_for(10);
    for (uint32_t i = 0; i < N; i++)
        for (uint32_t k = 0; k < COUNT; k++)
            ck_assert_int_eq(world.models[i].until_ns[k], 0);
    free_leases(COUNT);
    destroy_world();
}
END_TEST

START_TEST(test_max_locks_is_enforced)
{
    enum {
        LIMIT = 1000
    };
    struct redlock__lease_config config = sim_lock_config(TTL_MS);

    create_world(LIMIT + 1, LIMIT);
    config.wait_ms = REDLOCK_WAIT_FOREVER;
    for (uint32_t i = 0; i < LIMIT; i++)
        ck_assert_int_eq(start_acquire(i, &config), REDLOCK_OK);
    ck_assert_int_eq(start_acquire(LIMIT, &config), REDLOCK_ERR_LIMIT);
    ck_assert_uint_eq(engine_stats().locks, LIMIT);
    redlock__engine_free_lease(world.engine, world.leases[LIMIT - 1], false, world.now_ns);
    ck_assert_int_eq(start_acquire(LIMIT, &config), REDLOCK_OK);
    world.leases[LIMIT - 1] = world.leases[LIMIT];
    free_leases(LIMIT);
    ck_assert_uint_eq(engine_stats().locks, 0);
    destroy_world();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("scale");
    TCase *tcase = test_add_case(suite, "scale", NULL, NULL);

    tcase_set_timeout(tcase, 240);
    tcase_add_test(tcase, test_renewing_100000_leases_visits_only_due_leases);
    tcase_add_loop_test(tcase, test_renewal_backlog_after_a_pause_is_throttled, 0, 3);
    tcase_add_test(tcase, test_mass_expiry_keeps_the_connections_open);
    tcase_add_test(tcase, test_all_grants_read_in_one_iteration_are_counted);
    tcase_add_test(tcase, test_batched_replies_are_matched_to_their_requests);
    tcase_add_test(tcase, test_batched_releases_delete_every_key);
    tcase_add_test(tcase, test_max_locks_is_enforced);
    return test_run_suite(suite);
}
