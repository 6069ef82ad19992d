/*
 * Semaphores.
 */
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "locking.h"
#include "servers.h"
#include "strict_mode.h"
#include "support.h"

enum {
    MANY_PERMITS = 64,
    PROCESSES = 12,
    PERMITS = 3,
    TURNS = 5, /* of each process, under each fault */
    WORK_MS = 10
};

struct waiter {
    redlock_client *client;
    uint32_t limit;
    pthread_t thread;
    redlock_lock *lock;
    atomic_int rc;
};

static redlock_client *client;
static struct lock_request request;
static redlock_lock *locks[MANY_PERMITS];

static redlock_client *connect_client(void)
{
    redlock_client *created = client_of(servers_uris(), (size_t)servers_total(), UNREACHED_MS);

    AWAIT(is_idle_with_nodes(created, (size_t)servers_total()));
    return created;
}

static void set_up_nodes(int count)
{
    servers_start(count);
    client = connect_client();
    request = lock_request(UNREACHED_MS, 0);
}

static void set_up(void)
{
    set_up_nodes(N);
}

/* With one node, a wake-up cannot overtake its release, so the numbers of attempts are exact. */
static void set_up_one_node(void)
{
    set_up_nodes(1);
}

static void tear_down(void)
{
    redlock_client_free(client);
    servers_stop();
}

static int take_permit(redlock_client *from, const char *name, uint32_t limit, redlock_lock **lock)
{
    redlock_lock_options options = request.options;

    options.permits = limit;
    return redlock_acquire(from, name, request.ttl_ms, &options, lock, test_error());
}

static void take_all_permits(uint32_t limit)
{
    for (uint32_t i = 0; i < limit; i++)
        assert_rc(take_permit(client, "s", limit, &locks[i]), REDLOCK_OK);
    AWAIT(is_idle_with_nodes(client, (size_t)servers_total()));
}

static void *run_waiter(void *context)
{
    struct waiter *waiter = context;

    waiter->rc = take_permit(waiter->client, "s", waiter->limit, &waiter->lock);
    return NULL;
}

/* Start a thread that waits with a new client, and return once it is queued. */
static void start_waiter(struct waiter *waiter, uint32_t limit)
{
    long blocked = servers_blocked(0);

    waiter->client = connect_client();
    waiter->limit = limit;
    waiter->rc = REDLOCK_PENDING;
    ck_assert_int_eq(pthread_create(&waiter->thread, NULL, run_waiter, waiter), 0);
    AWAIT(servers_blocked(0) == blocked + 1);
}

static void expect_result(struct waiter *waiter, int rc)
{
    AWAIT(waiter->rc != REDLOCK_PENDING);
    ck_assert_int_eq(pthread_join(waiter->thread, NULL), 0);
    ck_assert_int_eq(waiter->rc, rc);
}

START_TEST(test_invalid_semaphores_send_nothing)
{
    static char long_name[REDLOCK_MAX_KEY_LEN];

    memset(long_name, 'x', sizeof long_name - 1);
    assert_rc(take_permit(client, "s", REDLOCK_MAX_PERMITS + 1, locks), REDLOCK_ERR_ARGUMENT);
    assert_rc(take_permit(client, "s{}", 2, locks), REDLOCK_ERR_ARGUMENT);
    assert_rc(take_permit(client, long_name, 2, locks), REDLOCK_ERR_ARGUMENT);
    assert_rc(take_permit(client, NULL, 2, locks), REDLOCK_ERR_ARGUMENT);
    ck_assert_uint_eq(stats_of(client).attempts, 0);
}
END_TEST

START_TEST(test_the_longest_name_with_the_most_permits)
{
    static char name[REDLOCK_MAX_KEY_LEN], key[REDLOCK_MAX_KEY_LEN + 1];
    size_t len = REDLOCK_MAX_KEY_LEN - strlen(REDLOCK_PERMIT_INFIX "256");
    redlock_client *other = connect_client();

    memset(name, 'x', len);
    assert_rc(take_permit(client, name, 1, locks), REDLOCK_OK);
    ck_assert_int_gt(redlock_key(locks[0], key, sizeof key), 0);
    ck_assert_mem_eq(key, name, len);
    ck_assert_str_eq(key + len, REDLOCK_PERMIT_INFIX "1");
    assert_rc(take_permit(other, name, 1, locks), REDLOCK_BUSY);
    for (int i = 1; i < REDLOCK_MAX_PERMITS; i++)
        assert_rc(take_permit(client, name, REDLOCK_MAX_PERMITS, locks), REDLOCK_OK);
    assert_rc(take_permit(other, name, REDLOCK_MAX_PERMITS, locks), REDLOCK_BUSY);
    redlock_client_free(other);
}
END_TEST

START_TEST(test_a_free_permit_takes_one_attempt_and_is_an_ordinary_lock)
{
    request.options.wait_ms = _i == 0 ? 0 : REDLOCK_WAIT_FOREVER;
    assert_rc(take_permit(client, "s", REDLOCK_MAX_PERMITS, locks), REDLOCK_OK);
    ck_assert_uint_eq(stats_of(client).attempts, 1);
    ck_assert_int_eq(redlock_next_event(locks[0]), REDLOCK_EVENT_NONE);
    assert_rc(redlock_extend(locks[0], 0, test_error()), REDLOCK_OK);
    assert_rc(redlock_release(locks[0], test_error()), REDLOCK_OK);
}
END_TEST

START_TEST(test_the_largest_limit_applies)
{
    redlock_client *other = connect_client();
    char key[REDLOCK_MAX_KEY_LEN];

    take_all_permits(2);
    assert_rc(take_permit(other, "s", 2, &locks[2]), REDLOCK_BUSY);
    ck_assert_ptr_nonnull(strstr(test_error()->message, "cannot lock 's': "));
    assert_rc(take_permit(other, "s", 3, &locks[2]), REDLOCK_OK);
    ck_assert_int_gt(redlock_key(locks[2], key, sizeof key), 0);
    ck_assert_str_eq(key, "s:{permit}:3");
    request.options.wait_ms = 20;
    assert_rc(take_permit(client, "s", 2, &locks[3]), REDLOCK_TIMED_OUT);
    ck_assert_int_eq(test_error()->cause, REDLOCK_BUSY);
    redlock_client_free(other);
}
END_TEST

START_TEST(test_a_permit_is_renewed_only_on_request)
{
    request = lock_request(LONG_TTL_MS, _i == 0 ? 0 : REDLOCK_WAIT_FOREVER);
    assert_rc(take_permit(client, "s", 2, &locks[0]), REDLOCK_OK);
    request.options.renew = 1;
    assert_rc(take_permit(client, "s", 2, &locks[1]), REDLOCK_OK);
    for (int i = 0; i < 3; i++) {
        AWAIT(is_idle_with_nodes(client, N));
        await_renewal(locks[1]);
    }
    ck_assert(!redlock_is_held(locks[0]));
    ck_assert(redlock_is_held(locks[1]));
}
END_TEST

static void count_event(void *context, redlock_lock *lock, redlock_event event)
{
    atomic_int *counts = context;

    (void)lock;
    counts[event]++;
}

START_TEST(test_only_the_granted_permit_reports_events)
{
    static atomic_int counts[REDLOCK_EVENT_CLOSED + 1];

    take_all_permits(PERMITS - 1);
    request.options.on_event = count_event;
    request.options.event_context = counts;
    assert_rc(take_permit(client, "s", PERMITS - 1, locks), REDLOCK_BUSY);
    assert_rc(take_permit(client, "s", PERMITS, locks), REDLOCK_OK);
    for (int i = 0; i < N; i++)
        servers_command(i, "SET", "s:{permit}:3", "other owner", NULL);
    assert_rc(redlock_extend(locks[0], 0, test_error()), REDLOCK_LOST);
    AWAIT(counts[REDLOCK_EVENT_LOST] == 1);
    assert_rc(redlock_release(locks[0], test_error()), REDLOCK_LOST);
    redlock_client_free(client); /* delivers the remaining events */
    client = NULL;
    ck_assert_int_eq(counts[REDLOCK_EVENT_CLOSED], 1);
}
END_TEST

START_TEST(test_hold_limits_apply_to_a_permit)
{
    request.options.min_hold_ms = request.options.max_hold_ms = UNREACHED_MS / 2;
    assert_rc(take_permit(client, "s", 1, locks), REDLOCK_OK);
    ck_assert_int_le(redlock_remaining_ms(locks[0]), UNREACHED_MS / 2);
    assert_rc(redlock_release(locks[0], test_error()), REDLOCK_OK);
    assert_rc(take_permit(client, "s", 1, locks), REDLOCK_BUSY);
}
END_TEST

START_TEST(test_a_permit_has_the_prefix_and_a_fencing_token_and_leaves_its_name_free)
{
    redlock_options options = strict_options(0);
    char key[REDLOCK_MAX_KEY_LEN];

    redlock_client_free(client);
    options.prefix = "app:";
    client = new_client(servers_uris(), N, &options);
    request.options.fence = 1;
    request.options.key_len = 1;
    assert_rc(take_permit(client, "sX", 1, locks), REDLOCK_OK);
    ck_assert_int_gt(redlock_fencing_token(locks[0]), 0);
    ck_assert_int_gt(redlock_key(locks[0], key, sizeof key), 0);
    ck_assert_str_eq(key, "s:{permit}:1");
    ck_assert_int_gt(servers_with_key("app:s:{permit}:1"), N / 2);
    assert_rc(try_key(client, "s", &request), REDLOCK_OK);
}
END_TEST

/* Ten calls start with the same one of 256 permits with a probability of 2^-72. */
START_TEST(test_the_first_permit_is_random)
{
    char keys[2][REDLOCK_MAX_KEY_LEN];
    int changes = 0;

    for (int i = 0; i < 10; i++) {
        assert_rc(take_permit(client, "s", REDLOCK_MAX_PERMITS, locks), REDLOCK_OK);
        ck_assert_int_gt(redlock_key(locks[0], keys[i > 0], sizeof keys[0]), 0);
        assert_rc(redlock_release(locks[0], test_error()), REDLOCK_OK);
        changes += i > 0 && strcmp(keys[0], keys[1]) != 0;
    }
    ck_assert_int_gt(changes, 0);
}
END_TEST

static int count_held(int count)
{
    int held = 0;

    for (int i = 0; i < count; i++)
        held += redlock_is_held(locks[i]);
    return held;
}

/* Only three of the waiters hold a permit at a time, and each release serves another one. */
START_TEST(test_ten_asynchronous_waiters_share_three_permits_in_an_external_loop)
{
    enum {
        WAITERS = 10
    };
    redlock_options options = options_with_timeouts(UNREACHED_MS);

    redlock_client_free(client);
    options.external_loop = 1;
    client = new_client(servers_uris(), N, &options);
    request.options.permits = PERMITS;
    request.options.wait_ms = REDLOCK_WAIT_FOREVER;
    for (int i = 0; i < WAITERS; i++)
        locks[i] = start_acquire(client, "s", &request);
    for (int left = WAITERS; left > 0; left--) {
        int wanted = left < PERMITS ? left : PERMITS, held = 0;

        AWAIT(redlock_process(client) == 0 && count_held(left) >= wanted &&
              is_idle_with_nodes(client, N));
        ck_assert_int_eq(count_held(left), wanted);
        while (!redlock_is_held(locks[held]))
            held++;
        ck_assert_int_eq(redlock_next_event(locks[held]), REDLOCK_EVENT_DONE);
        assert_rc(redlock_poll_result(locks[held], test_error()), REDLOCK_OK);
        assert_rc(redlock_release(locks[held], test_error()), REDLOCK_PENDING);
        locks[held] = locks[left - 1];
    }
}
END_TEST

START_TEST(test_an_outage_is_not_a_full_semaphore)
{
    for (int i = 0; i < 3; i++)
        servers_kill(i);
    AWAIT(count_ready_nodes(client) == N - 3); /* An attempt that meets a reset is repeated. */
    assert_rc(take_permit(client, "s", PERMITS, locks), REDLOCK_NO_QUORUM);
    ck_assert_uint_eq(stats_of(client).attempts, 1);
}
END_TEST

/* Give the permits from 1 to `limit` to a library that sends no wake-ups. */
static void occupy_permits(const char *limit)
{
    ck_assert_ptr_null(servers_command(
        0, "EVAL",
        "for i = 1, ARGV[1] do redis.call('SET', 's:{permit}:' .. i, 'other', 'EX', 600) end", "0",
        limit, NULL));
}

START_TEST(test_without_a_wait_one_probe_covers_all_permits)
{
    occupy_permits("256");
    assert_rc(take_permit(client, "s", REDLOCK_MAX_PERMITS, locks), REDLOCK_BUSY);
    ck_assert_uint_eq(stats_of(client).attempts, 1);
    ck_assert_uint_eq(stats_of(client).locks, 0);
    servers_command(0, "DEL", "s:{permit}:256", NULL);
    assert_rc(take_permit(client, "s", REDLOCK_MAX_PERMITS, locks), REDLOCK_OK);
    ck_assert_uint_le(stats_of(client).attempts, 3);
}
END_TEST

START_TEST(test_without_mget_each_permit_is_attempted)
{
    occupy_permits("64");
    servers_command(0, "ACL", "SETUSER", "default", "-mget", NULL);
    assert_rc(take_permit(client, "s", 64, locks), REDLOCK_BUSY);
    servers_command(0, "DEL", "s:{permit}:64", NULL);
    assert_rc(take_permit(client, "s", 64, locks), REDLOCK_OK);
}
END_TEST

START_TEST(test_the_wait_covers_all_permits_together)
{
    struct waiter waiter;

    take_all_permits(PERMITS);
    request.options.wait_ms = LONG_TTL_MS;
    start_waiter(&waiter, PERMITS);
    skip_client_time(LONG_TTL_MS);
    expect_result(&waiter, REDLOCK_TIMED_OUT);
    redlock_client_free(waiter.client);
}
END_TEST

START_TEST(test_a_waiter_finds_a_permit_that_is_freed_without_a_wake_up)
{
    struct waiter waiter = {.client = client, .limit = 20, .rc = REDLOCK_PENDING};

    occupy_permits("20");
    request.options.wait_ms = REDLOCK_WAIT_FOREVER;
    ck_assert_int_eq(pthread_create(&waiter.thread, NULL, run_waiter, &waiter), 0);
    AWAIT(servers_blocked(0) == 1);
    servers_command(0, "DEL", "s:{permit}:20", NULL);
    expect_result(&waiter, REDLOCK_OK);
}
END_TEST

START_TEST(test_a_wait_can_be_cancelled)
{
    struct waiter waiter;

    take_all_permits(PERMITS);
    request.options.wait_ms = REDLOCK_WAIT_FOREVER;
    assert_rc(redlock_cancel_new(&request.options.cancel), REDLOCK_OK);
    start_waiter(&waiter, PERMITS);
    redlock_cancel(request.options.cancel);
    expect_result(&waiter, REDLOCK_CANCELLED);
    ck_assert_uint_eq(stats_of(waiter.client).locks, 0);
    redlock_client_free(waiter.client);
    redlock_cancel_free(request.options.cancel);
}
END_TEST

/* The permits stay taken, so polls find nothing, and only a wake-up causes a further attempt. */
START_TEST(test_waiters_are_woken_in_order)
{
    redlock_client *waiters[2];

    take_all_permits(MANY_PERMITS);
    request.options.wait_ms = REDLOCK_WAIT_FOREVER;
    request.options.permits = MANY_PERMITS;
    for (int i = 0; i < 2; i++) {
        waiters[i] = connect_client();
        (void)start_acquire(waiters[i], "s", &request);
        AWAIT(servers_blocked(0) == i + 1);
    }
    for (int woken = 0; woken < 2; woken++) {
        (void)servers_command(0, "LPUSH", "libredlock:wake:s:{permit}:", "1", NULL);
        AWAIT(stats_of(waiters[woken]).attempts > 1);
        for (int i = 0; i < 2; i++)
            ck_assert_uint_eq(stats_of(waiters[i]).attempts, i <= woken ? 2 : 1);
    }
    for (int i = 0; i < 2; i++)
        redlock_client_free(waiters[i]);
}
END_TEST

START_TEST(test_permits_that_are_freed_together_reach_different_waiters)
{
    struct waiter waiters[PERMITS];

    take_all_permits(PERMITS);
    request.options.wait_ms = REDLOCK_WAIT_FOREVER;
    request.options.min_hold_ms = UNREACHED_MS;
    for (int i = 0; i < PERMITS; i++)
        start_waiter(&waiters[i], PERMITS);
    for (int i = 0; i < PERMITS; i++)
        assert_rc(redlock_start_release(locks[i], NULL, NULL), REDLOCK_OK);
    for (int i = 0; i < PERMITS; i++)
        expect_result(&waiters[i], REDLOCK_OK);
    ck_assert_int_eq(servers_count(0, "lpush"), PERMITS);
    for (int i = 0; i < PERMITS; i++) {
        ck_assert_uint_eq(stats_of(waiters[i].client).locks, 1);
        redlock_client_free(waiters[i].client);
    }
}
END_TEST

/* Return true if a majority of three nodes, of which the client reaches `a` and `b`, admits it by
 * counting its owners. */
static bool admit_by_counter(int a, int b)
{
    static const char script[] = "return redis.call('INCR', 'owners') <= 2";

    return servers_command(a, "EVAL", script, "0", NULL) != NULL &&
           servers_command(b, "EVAL", script, "0", NULL) != NULL;
}

/* Each of three clients reaches a different pair of three nodes. The counter is the control. */
START_TEST(test_a_counter_per_node_admits_three_owners_but_permits_admit_two)
{
    int by_counter = 0, by_permit = 0;

    for (int i = 0; i < 3; i++) {
        const char *uris[] = {servers_uri(i), servers_uri((i + 1) % 3), servers_refused()};
        redlock_client *partitioned = client_of(uris, 3, UNREACHED_MS);
        int rc = take_permit(partitioned, "s", 2, locks);

        assert_rc(rc, i < 2 ? REDLOCK_OK : REDLOCK_BUSY);
        by_permit += rc == REDLOCK_OK;
        by_counter += admit_by_counter(i, (i + 1) % 3);
        redlock_client_free(partitioned); /* The keys stay. */
    }
    ck_assert_int_eq(by_counter, 3);
    ck_assert(!admit_by_counter(0, 1)); /* Each node does enforce the limit. */
    ck_assert_int_eq(by_permit, 2);
}
END_TEST

START_TEST(test_permits_share_a_hash_slot)
{
    static const char *const names[] = {"s", "{app}s", "s{", "}s", "s{a{}"};
    static char keys[sizeof names / sizeof names[0]][2][64];
    long slots[2];

    REQUIRE_TIER(TEST_TIER_CI);
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        for (int k = 0; k < 2; k++) {
            assert_rc(take_permit(client, names[i], 2, locks), REDLOCK_OK);
            ck_assert_int_gt(redlock_key(locks[0], keys[i][k], sizeof keys[i][k]), 0);
        }
    }
    servers_stop();
    servers_start_cluster(1, 0);
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        for (int k = 0; k < 2; k++)
            slots[k] = atol(servers_command(0, "CLUSTER", "KEYSLOT", keys[i][k], NULL));
        ck_assert_int_gt(slots[0], 0);
        ck_assert_int_eq(slots[0], slots[1]);
    }
}
END_TEST

/* What the competing processes have seen. */
struct tally {
    atomic_int owners, full, excess, stop;
    atomic_int turns[PROCESSES];
};

static void compete(struct tally *tally, int process)
{
    redlock_client *own = new_client(servers_uris(), N, NULL);
    redlock_lock *lock;

    while (!tally->stop && take_permit(own, "s", PERMITS, &lock) == REDLOCK_OK) {
        tally->excess += ++tally->owners > PERMITS;
        do {
            tally->full += tally->owners == PERMITS;
            (void)poll(NULL, 0, WORK_MS);
        } while (tally->full == 0 && !tally->stop);
        tally->owners--;
        tally->turns[process]++;
        (void)redlock_release(lock, NULL);
    }
    redlock_client_free(own);
    _exit(tally->stop ? EXIT_SUCCESS : EXIT_FAILURE);
}

/* Wait until every process has had TURNS more turns. No turn ends until all permits are in use. */
static void expect_progress(struct tally *tally)
{
    tally->full = 0;
    for (int i = 0; i < PROCESSES; i++)
        tally->turns[i] = 0;
    for (int turn = 1; turn <= TURNS; turn++)
        for (int i = 0; i < PROCESSES; i++)
            AWAIT(tally->turns[i] >= turn);
    ck_assert_int_eq(tally->excess, 0);
}

START_TEST(test_twelve_processes_share_three_permits_under_minority_faults)
{
    struct tally *tally;
    pid_t children[PROCESSES];
    int status;

    REQUIRE_TIER(TEST_TIER_FULL);
    tally = mmap(NULL, sizeof *tally, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    ck_assert_ptr_ne(tally, MAP_FAILED);
    request = lock_request(3000, REDLOCK_WAIT_FOREVER);
    request.options.renew = 1;
    for (int i = 0; i < PROCESSES; i++) {
        children[i] = fork();
        ck_assert_int_ge(children[i], 0);
        if (children[i] == 0)
            compete(tally, i);
    }
    expect_progress(tally);
    for (int i = 0; i < 2; i++) {
        servers_suspend(i);
        servers_suspend(i + 2);
        expect_progress(tally);
        servers_resume(i);
        servers_resume(i + 2);
    }
    for (int i = 3; i < N; i++) {
        servers_kill(i);
        expect_progress(tally);
    }
    tally->stop = 1;
    for (int i = 0; i < PROCESSES; i++) {
        ck_assert_int_eq(waitpid(children[i], &status, 0), children[i]);
        ck_assert_int_eq(status, 0);
    }
    ck_assert_int_eq(tally->excess, 0);
    ck_assert_int_eq(munmap(tally, sizeof *tally), 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("semaphore");
    TCase *tcase = test_add_case(suite, "semaphore", set_up, tear_down);
    TCase *wakeups = test_add_case(suite, "wake-ups", set_up_one_node, tear_down);

    tcase_set_timeout(tcase, 300);
    tcase_add_test(tcase, test_invalid_semaphores_send_nothing);
    tcase_add_loop_test(tcase, test_a_free_permit_takes_one_attempt_and_is_an_ordinary_lock, 0, 2);
    tcase_add_test(tcase, test_the_largest_limit_applies);
    tcase_add_test(tcase, test_an_outage_is_not_a_full_semaphore);
    tcase_add_test(tcase, test_a_counter_per_node_admits_three_owners_but_permits_admit_two);
    tcase_add_test(tcase, test_permits_share_a_hash_slot);
    tcase_add_test(tcase, test_twelve_processes_share_three_permits_under_minority_faults);
    tcase_add_loop_test(tcase, test_a_permit_is_renewed_only_on_request, 0, 2);
    tcase_add_test(tcase, test_only_the_granted_permit_reports_events);
    tcase_add_test(tcase, test_hold_limits_apply_to_a_permit);
    tcase_add_test(tcase,
                   test_a_permit_has_the_prefix_and_a_fencing_token_and_leaves_its_name_free);
    tcase_add_test(tcase, test_the_first_permit_is_random);
    tcase_add_test(tcase, test_ten_asynchronous_waiters_share_three_permits_in_an_external_loop);

    tcase_set_timeout(wakeups, 300);
    tcase_add_test(wakeups, test_the_longest_name_with_the_most_permits);
    tcase_add_test(wakeups, test_a_wait_can_be_cancelled);
    tcase_add_test(wakeups, test_waiters_are_woken_in_order);
    tcase_add_test(wakeups, test_permits_that_are_freed_together_reach_different_waiters);
    tcase_add_test(wakeups, test_without_a_wait_one_probe_covers_all_permits);
    tcase_add_test(wakeups, test_without_mget_each_permit_is_attempted);
    tcase_add_test(wakeups, test_the_wait_covers_all_permits_together);
    tcase_add_test(wakeups, test_a_waiter_finds_a_permit_that_is_freed_without_a_wake_up);
    return test_run_suite(suite);
}
