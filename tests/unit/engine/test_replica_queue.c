/*
 * Tests the order in which leases get a WAIT connection. Each lease is named by a letter, so that
 * an order is a string. tests/sim/test_replica_overload.c tests what that order achieves.
 */
#include <string.h>

#include "engine/replica_queue.h"
#include "support.h"
#include "util/arith.h"

enum {
    TTL_MS = 9000,
    SOON_MS = 2000, /* a lock with this much time left is expiring */
    LATE_MS = 5000, /* one with this much is not, but its renewal is due */
    REPLICA_TIMEOUT_MS = 100,
    SHARDS = REDLOCK__QUEUE_SHARDS + 2,
    MAX_LEASES = 1000
};

/* What a lease needs a connection for. */
enum role {
    ACQUIRE,
    PROVISIONAL, /* the renewal of a provisional lock */
    RENEWAL,
    MANUAL, /* an extend by the application */
    IMPORT  /* the first extend of an imported lock */
};

struct spec {
    enum role role;
    int64_t left_ms; /* of the wait or of the lock */
    int64_t margin_ms;
    bool failing; /* its latest renewal has failed */
};

static const struct spec waiter = {.role = ACQUIRE, .left_ms = REDLOCK_WAIT_FOREVER};
static const int64_t now_ns = 100000 * REDLOCK__MS;

static struct redlock__pool pool;
static struct redlock__lease_table table;
static struct redlock__replica_queue queue;
static struct redlock__aux_conn aux;       /* the free connection, which leads to shard 1 */
static struct redlock__host hosts[SHARDS]; /* of each shard */
static uint32_t shard_of[128];             /* the slot map, by the name of a key */

/* The linker's names. NOLINTBEGIN(bugprone-reserved-identifier) */
const struct redlock__host *__wrap_redlock__router_find_host(const struct redlock__router *router,
                                                             uint32_t node, const void *key,
                                                             size_t key_len);
uint32_t __wrap_redlock__router_find_shard(const struct redlock__router *router, uint32_t node,
                                           const struct redlock__host *host);

const struct redlock__host *__wrap_redlock__router_find_host(const struct redlock__router *router,
                                                             uint32_t node, const void *key,
                                                             size_t key_len)
{
    ck_assert(router == queue.router && node == 0 && key_len == 1);
    return &hosts[shard_of[*(const uint8_t *)key]];
}

uint32_t __wrap_redlock__router_find_shard(const struct redlock__router *router, uint32_t node,
                                           const struct redlock__host *host)
{
    ck_assert(router == queue.router && node == 0);
    return host->port;
}
/* NOLINTEND(bugprone-reserved-identifier) */

static void setup(void)
{
    static const uint32_t node_ppm[1];

    table = (struct redlock__lease_table){.node_count = 1,
                                          .quorum = 1,
                                          .node_ppm = node_ppm,
                                          .max_locks = MAX_LEASES,
                                          .recheck_ns = REDLOCK__NEVER};
    queue = (struct redlock__replica_queue){
        .pool = &pool, .leases = &table, .replica_timeout_ms = REPLICA_TIMEOUT_MS};
    for (int i = 0; i < SHARDS; i++)
        hosts[i].port = (uint16_t)i;
    aux.conn = redlock__conn_new(&(struct redlock__conn_config){0});
    ck_assert_ptr_nonnull(aux.conn);
    redlock__conn_change_host(aux.conn, &hosts[1]);
}

static void teardown(void)
{
    for (uint32_t i = 0; i < table.count; i++)
        if (redlock__lease_table_at(&table, i)->claim != NULL)
            redlock__claim_free(redlock__lease_table_at(&table, i)->claim);
    redlock__lease_table_destroy(&table);
    redlock__conn_free(aux.conn);
}

static void end_round(struct redlock__lease *lease, redlock_vote vote)
{
    struct redlock__lease_vote outcome = {.nodes = 1,
                                          .command = lease->round_command,
                                          .round_no = lease->round_no,
                                          .vote = vote,
                                          .text = ""};

    redlock__lease_handle_vote(lease, &outcome, lease->round.start_ns);
}

/* Acquire the lock at start_ns, and make its renewal due. */
static void hold(struct redlock__lease *lease, int64_t start_ns)
{
    static const uint8_t random[REDLOCK__VALUE_BYTES];

    redlock__lease_start_acquire(lease, 1, start_ns); /* The end of this wait must not matter. */
    redlock__lease_begin_attempt(lease, redlock__claim_new(lease, random, NULL, lease->ttl_ms), 0,
                                 start_ns, start_ns);
    end_round(lease, REDLOCK_VOTE_OURS);
    redlock__lease_handle_deadline(lease, now_ns);
    ck_assert_uint_eq(lease->wants, REDLOCK__WANT_EXTEND);
}

/* Create a lease that needs a connection. Its name is also its key. */
static struct redlock__lease *create_lease(char name, struct spec spec)
{
    static const struct redlock__ticket ticket = {.value = "imported", .counted = 1};
    struct redlock__lease_config config = {.ttl_ms = TTL_MS + spec.margin_ms,
                                           .min_validity_ms = spec.margin_ms,
                                           .renew = true,
                                           .provisional = spec.role == PROVISIONAL};
    struct redlock__lease *lease;

    ck_assert_int_eq(redlock__lease_table_add(&table, &name, 1, &config, &lease), REDLOCK_OK);
    if (spec.role == ACQUIRE) {
        redlock__lease_start_acquire(lease, spec.left_ms, now_ns);
        redlock__queue_join(lease, false);
    } else if (spec.role == IMPORT) {
        ck_assert(redlock__lease_start_imported(
            lease, redlock__claim_import(lease, &ticket, 1, TTL_MS, now_ns), &ticket));
    } else {
        hold(lease, now_ns - (TTL_MS - spec.left_ms) * REDLOCK__MS);
    }
    if (spec.failing) {
        redlock__lease_begin_extend(lease, 1, now_ns);
        end_round(lease, REDLOCK_VOTE_TIMEOUT);
    }
    if (spec.role == MANUAL || spec.role == IMPORT)
        redlock__lease_start_extend(lease, config.ttl_ms);
    return lease;
}

/* Queue the lease for `shard`, and move its key there. */
static void join(struct redlock__lease *lease, uint32_t shard)
{
    shard_of[(uint8_t)lease->key->bytes[0]] = shard;
    redlock__replica_queue_join(&queue, lease, &hosts[shard], now_ns);
}

static struct redlock__lease *add(char name, uint32_t shard, struct spec spec)
{
    struct redlock__lease *lease = create_lease(name, spec);

    join(lease, shard);
    return lease;
}

/* Serve one lease of this kind after another, and return their names. `free_aux` may be NULL. */
static const char *drain(const struct redlock__aux_conn *free_aux, enum redlock__write_kind kind)
{
    static char names[MAX_LEASES + 1];

    memset(names, 0, sizeof names);
    for (int i = 0; i < MAX_LEASES; i++) {
        struct redlock__lease *lease;

        redlock__replica_queue_schedule_next(&queue, free_aux, kind, now_ns);
        if ((lease = redlock__lease_table_next_runnable(&table)) == NULL)
            break;
        names[i] = lease->key->bytes[0];
        ck_assert(!redlock__replica_queue_is_empty(&queue));
        redlock__replica_queue_leave(&queue, lease);
    }
    ck_assert(redlock__replica_queue_is_empty(&queue));
    return names;
}

/* ---- joining ------------------------------------------------------------ */

static const struct {
    struct spec spec;
    enum redlock__write_kind kind;
    bool gives_up; /* at its start deadline */
} roles[] = {
    {{ACQUIRE, .left_ms = 0}, REDLOCK__WRITE_ACQUIRE, true},
    {{ACQUIRE, .left_ms = LATE_MS}, REDLOCK__WRITE_ACQUIRE, false},
    {{PROVISIONAL, LATE_MS, .failing = true}, REDLOCK__WRITE_ACQUIRE, true},
    {{RENEWAL, LATE_MS, .failing = false}, REDLOCK__WRITE_EXTEND, true},
    {{RENEWAL, LATE_MS, .failing = true}, REDLOCK__WRITE_EXTEND, false},
    {{MANUAL, LATE_MS, .failing = true}, REDLOCK__WRITE_EXTEND, true},
    {{.role = IMPORT}, REDLOCK__WRITE_EXTEND, true},
};

START_TEST(test_only_waits_and_retried_renewals_stay_past_the_start_deadline)
{
    struct redlock__lease *lease = add('a', 0, roles[_i].spec);
    int64_t due_ns = roles[_i].gives_up ? lease->start_deadline_ns : REDLOCK__NEVER;

    ck_assert_int_eq(redlock__replica_queue_deadline(lease), due_ns);
    if (roles[_i].kind == REDLOCK__WRITE_EXTEND) /* An extend also runs again meanwhile. */
        due_ns = redlock__min(due_ns, redlock__pool_node_deadline(&pool, TTL_MS, now_ns));
    ck_assert_int_eq(table.recheck_ns, due_ns);
    ck_assert_str_eq(drain(&aux, roles[_i].kind), "a");
}
END_TEST

/* A redirected write can outlive its lease. */
START_TEST(test_write_without_a_lease_counts_as_an_acquire)
{
    ck_assert_int_eq(redlock__write_kind_of(NULL), REDLOCK__WRITE_ACQUIRE);
}
END_TEST

static const struct {
    struct spec a, b; /* in order of arrival */
    const char *order;
} pairs[] = {
    /* The renewal of the lock that ends first goes first. */
    {{RENEWAL, .left_ms = LATE_MS}, {RENEWAL, .left_ms = LATE_MS - 1}, "ba"},
    {{RENEWAL, .left_ms = LATE_MS}, {RENEWAL, .left_ms = LATE_MS}, "ab"},
    {{RENEWAL, .left_ms = LATE_MS}, {RENEWAL, LATE_MS - 1, .margin_ms = 500}, "ba"},
    {{RENEWAL, LATE_MS - 1, .margin_ms = 500}, {RENEWAL, .left_ms = LATE_MS}, "ab"},
    /* Manual extends go in order, before the renewals. */
    {{MANUAL, .left_ms = LATE_MS}, {MANUAL, .left_ms = LATE_MS - 1}, "ab"},
    {{MANUAL, .left_ms = LATE_MS}, {RENEWAL, .left_ms = LATE_MS - 1}, "ab"},
    {{RENEWAL, .left_ms = LATE_MS - 1}, {MANUAL, .left_ms = LATE_MS}, "ba"},
    {{RENEWAL, .left_ms = LATE_MS}, {.role = IMPORT}, "ba"},
    /* An expiring lock goes before them all. */
    {{MANUAL, .left_ms = LATE_MS}, {RENEWAL, .left_ms = SOON_MS}, "ba"},
    {{RENEWAL, .left_ms = SOON_MS}, {MANUAL, .left_ms = LATE_MS}, "ab"},
    {{.role = IMPORT}, {RENEWAL, .left_ms = SOON_MS}, "ba"},
    {{RENEWAL, .left_ms = SOON_MS}, {.role = IMPORT}, "ab"},
};

START_TEST(test_more_urgent_extend_goes_first)
{
    add('a', 1, pairs[_i].a);
    add('b', 1, pairs[_i].b);
    ck_assert_str_eq(drain(&aux, REDLOCK__WRITE_EXTEND), pairs[_i].order);
}
END_TEST

START_TEST(test_extend_joins_before_the_first_one_that_it_may_overtake)
{
    struct redlock__lease *a = add('a', 1, (struct spec){RENEWAL, .left_ms = LATE_MS - 1});

    add('b', 1, (struct spec){RENEWAL, .left_ms = LATE_MS});
    add('c', 1, (struct spec){RENEWAL, .left_ms = LATE_MS});
    add('d', 1, (struct spec){RENEWAL, .left_ms = LATE_MS - 1});
    join(a, 1); /* It does not move back. */
    ck_assert_str_eq(drain(&aux, REDLOCK__WRITE_EXTEND), "adbc");
}
END_TEST

/* In case 1, the last lease runs again once the backlog has gone. */
START_TEST(test_extend_is_sorted_only_near_the_front)
{
    struct redlock__lease *backlog[MAX_LEASES - 2], *last;

    for (int i = 0; i < MAX_LEASES - 2; i++)
        backlog[i] = add('.', 1, (struct spec){RENEWAL, .left_ms = SOON_MS});
    add('a', 1, (struct spec){RENEWAL, .left_ms = LATE_MS});
    last = add('b', 1, (struct spec){RENEWAL, .left_ms = LATE_MS - 1});
    for (int i = 0; i < MAX_LEASES - 2; i++)
        redlock__replica_queue_leave(&queue, backlog[i]);
    if (_i == 1)
        join(last, 1);
    ck_assert_str_eq(drain(&aux, REDLOCK__WRITE_EXTEND), _i == 1 ? "ba" : "ab");
}
END_TEST

START_TEST(test_lease_keeps_its_place_unless_its_shard_changes)
{
    struct redlock__lease *a = add('a', 1, waiter), *b = add('b', 2, waiter);

    add('c', 1, waiter);
    add('d', 2, waiter);
    join(b, 1);
    join(a, 1);
    ck_assert_str_eq(drain(&aux, REDLOCK__WRITE_ACQUIRE), "acbd");
}
END_TEST

/* ---- choosing the next lease -------------------------------------------- */

START_TEST(test_connection_serves_its_own_shard_and_then_the_others_in_turn)
{
    ck_assert_str_eq(drain(&aux, REDLOCK__WRITE_ACQUIRE), ""); /* No list has been used yet. */
    add('a', REDLOCK__QUEUE_SHARDS - 1, waiter);
    add('b', REDLOCK__QUEUE_SHARDS - 1, waiter);
    add('c', 1, waiter);
    add('d', 0, waiter);
    ck_assert_str_eq(drain(&aux, REDLOCK__WRITE_ACQUIRE), "cabd");
}
END_TEST

/* The shard of a and d shares its list with that of the connection. In case 1, all are short of
 * time. */
START_TEST(test_connection_prefers_the_leases_that_can_use_it)
{
    struct spec spec = {ACQUIRE, .left_ms = _i == 1 ? 1 : LATE_MS};

    add('a', 1 + REDLOCK__QUEUE_SHARDS, spec);
    add('b', 1, spec);
    add('c', 1, spec);
    add('d', 1 + REDLOCK__QUEUE_SHARDS, spec);
    add('e', 2, spec);
    ck_assert_str_eq(drain(&aux, REDLOCK__WRITE_ACQUIRE), _i == 1 ? "cbade" : "bcade");
}
END_TEST

/* The oldest has exactly the time for a write and its WAIT or, in the odd cases, a millisecond
 * less. From case 2 on, the node is a single server without a free connection. */
START_TEST(test_newest_acquire_goes_first_while_the_oldest_is_short_of_time)
{
    int64_t round_ms = redlock__node_timeout_ms(0, TTL_MS) + REPLICA_TIMEOUT_MS;
    uint32_t shard = _i < 2 ? 1 : 0;

    add('a', shard, (struct spec){ACQUIRE, .left_ms = round_ms - _i % 2});
    add('b', shard, waiter);
    add('c', shard, waiter);
    ck_assert_str_eq(drain(_i < 2 ? &aux : NULL, REDLOCK__WRITE_ACQUIRE),
                     _i % 2 == 1 ? "cba" : "abc");
}
END_TEST

START_TEST(test_next_lease_runs_before_those_that_were_scheduled_earlier)
{
    redlock__lease_table_schedule(&table, create_lease('a', waiter));
    add('b', 1, waiter);
    redlock__replica_queue_schedule_next(&queue, NULL, REDLOCK__WRITE_ACQUIRE, now_ns);
    ck_assert_int_eq(redlock__lease_table_next_runnable(&table)->key->bytes[0], 'b');
}
END_TEST

START_TEST(test_leases_that_no_longer_need_a_connection_are_dropped)
{
    redlock__lease_stop(add('a', 1, waiter), REDLOCK_CANCELLED);
    redlock__lease_start_release(add('b', 1, (struct spec){PROVISIONAL, .left_ms = LATE_MS}));
    add('c', 1, waiter);
    create_lease('d', waiter); /* The key has another head. */
    add('d', 1, waiter);
    add('e', 1, waiter);
    redlock__queue_take_ownership(create_lease('e', waiter)); /* The key has an owner. */
    ck_assert_str_eq(drain(&aux, REDLOCK__WRITE_ACQUIRE), "c");
}
END_TEST

START_TEST(test_only_a_queued_lease_passes_its_turn_to_the_next)
{
    struct redlock__lease *a = add('a', 1, waiter), *b = add('b', 1, waiter);

    add('c', 1, waiter);
    redlock__replica_queue_pass(&queue, a);
    ck_assert_ptr_eq(redlock__lease_table_next_runnable(&table), b);
    redlock__replica_queue_pass(&queue, a);
    ck_assert_ptr_null(redlock__lease_table_next_runnable(&table));
    ck_assert_str_eq(drain(&aux, REDLOCK__WRITE_ACQUIRE), "bc");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("replica queue");
    TCase *t = test_add_case(suite, "replica queue", setup, teardown);

    tcase_add_loop_test(t, test_only_waits_and_retried_renewals_stay_past_the_start_deadline, 0,
                        sizeof roles / sizeof roles[0]);
    tcase_add_test(t, test_write_without_a_lease_counts_as_an_acquire);
    tcase_add_loop_test(t, test_more_urgent_extend_goes_first, 0, sizeof pairs / sizeof pairs[0]);
    tcase_add_test(t, test_extend_joins_before_the_first_one_that_it_may_overtake);
    tcase_add_loop_test(t, test_extend_is_sorted_only_near_the_front, 0, 2);
    tcase_add_test(t, test_lease_keeps_its_place_unless_its_shard_changes);
    tcase_add_test(t, test_connection_serves_its_own_shard_and_then_the_others_in_turn);
    tcase_add_loop_test(t, test_connection_prefers_the_leases_that_can_use_it, 0, 2);
    tcase_add_loop_test(t, test_newest_acquire_goes_first_while_the_oldest_is_short_of_time, 0, 4);
    tcase_add_test(t, test_next_lease_runs_before_those_that_were_scheduled_earlier);
    tcase_add_test(t, test_leases_that_no_longer_need_a_connection_are_dropped);
    tcase_add_test(t, test_only_a_queued_lease_passes_its_turn_to_the_next);
    return test_run_suite(suite);
}
