/*
 * Detection of server clock jumps and drift, and their effect on locks.
 *
 * The tests read CLOCK_BOOTTIME, as the library does, before and after each measurement, and
 * assert against the less favourable reading.
 */
#include <check.h>
#include <inttypes.h>
#include <poll.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "common/clock.h"
#include "locking.h"
#include "redlock.h"
#include "redlock_admin.h"
#include "servers.h"
#include "support.h"

enum {
    NODE_MS = 1000,      /* node timeout, long enough for a loaded machine */
    RATE_WAIT_MS = 30000 /* measuring a rate takes at least ten seconds */
};

static const int64_t ms = 1000000;

/* ---- helpers ------------------------------------------------------------ */

static redlock_client *strict_client(void)
{
    redlock_options options = default_options();

    options.max_ttl_ms = 60000;
    options.node_timeout_ms = NODE_MS;
    options.connect_timeout_ms = TOLERANT_MS;
    return new_client(servers_uris(), N, &options);
}

static void start_initialized(void)
{
    redlock_client *client;
    int64_t wait_ms;

    servers_start_with_clocks(N);
    client = strict_client();
    assert_rc(redlock_initialize_nodes(client, REDLOCK_ASSUME_NO_LOCKS, &wait_ms, test_error()),
              REDLOCK_OK);
    redlock_client_free(client);
}

static int count_jumped_clocks(const redlock_client *client)
{
    int count = 0;

    for (int i = 0; i < N; i++)
        count += node_health(client, i).clock_jump_age_ms >= 0;
    return count;
}

/* Acquire `key` with renewal, and wait until all five nodes are in the counted set. */
static redlock_lock *hold_five(redlock_client *client, const char *key, int64_t ttl_ms)
{
    struct lock_request request = lock_request(ttl_ms, 0);
    redlock_lock *lock;

    AWAIT(is_idle_with_nodes(client, N));
    request.options.renew = 1;
    lock = acquire_key(client, key, &request);
    AWAIT(redlock_margin(lock) == 2);
    return lock;
}

/* Acquire `key` on all nodes except `one` and `other`. */
static redlock_lock *hold_without(redlock_client *client, const char *key, int64_t ttl_ms, int one,
                                  int other)
{
    struct lock_request request = lock_request(ttl_ms, 0);
    redlock_lock *lock;

    AWAIT(is_idle_with_nodes(client, N));
    ck_assert_str_eq(servers_command(one, "SET", key, "other", NULL), "OK");
    ck_assert_str_eq(servers_command(other, "SET", key, "other", NULL), "OK");
    lock = acquire_key(client, key, &request);
    ck_assert_int_eq(redlock_margin(lock), 0);
    return lock;
}

/* ---- clock jumps --------------------------------------------------------- */

START_TEST(test_forward_jump_quarantines_the_node)
{
    redlock_client *client = strict_client();
    struct lock_request request = lock_request(5000, 0);
    redlock_lock *five = hold_five(client, "five", 20000), *lock;
    redlock_lock *brief = hold_without(client, "brief", 20000, 3, 4);
    redlock_lock *lasting = hold_without(client, "lasting", 50000, 3, 4);
    redlock_lock *aside = hold_without(client, "aside", 20000, 0, 4);
    int64_t five_ns = redlock_deadline_ns(five), lasting_ns = redlock_deadline_ns(lasting);
    int64_t aside_ns = redlock_deadline_ns(aside), shorter_ns;
    redlock_node_health health;

    servers_clock_step(0, 30000);
    AWAIT(!node_health(client, 0).can_vote);
    health = node_health(client, 0);
    ck_assert_msg(strstr(health.eligibility_text, "its clock jumped by +") != NULL, "%s",
                  health.eligibility_text);
    ck_assert_int_gt(health.can_vote_in_ms, 50000); /* a full quarantine */
    ck_assert_int_eq(count_voters(client), N - 1);
    ck_assert_int_eq(redlock_is_held(five), 1);
    ck_assert_int_ge(redlock_deadline_ns(five), five_ns);
    ck_assert_int_eq(redlock_deadline_ns(aside), aside_ns);
    ck_assert_int_eq(redlock_is_held(brief), 0);
    ck_assert_int_eq(redlock_next_event(brief), REDLOCK_EVENT_LOST);
    ck_assert_int_eq(redlock_is_held(lasting), 1);
    shorter_ns = lasting_ns - redlock_deadline_ns(lasting);
    ck_assert_int_ge(shorter_ns, 30000 * ms);
    ck_assert_int_le(shorter_ns, 30000 * ms + NODE_MS * ms);
    ck_assert_int_eq(redlock_margin(five), 1);
    lock = acquire_key(client, "new", &request);
    ck_assert_int_eq(results[0].vote, REDLOCK_VOTE_INELIGIBLE);
    ck_assert_str_eq(results[0].address, servers_address(0));
    ck_assert_ptr_nonnull(strstr(results[0].text, "its clock jumped by +"));
    assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
    ck_assert_int_eq(redlock_release(brief, test_error()), REDLOCK_LOST);
    assert_rc(redlock_release(lasting, test_error()), REDLOCK_OK);
    assert_rc(redlock_release(aside, test_error()), REDLOCK_OK);
    assert_rc(redlock_release(five, test_error()), REDLOCK_OK);
    redlock_client_free(client);
}
END_TEST

/* Wait for a clock jump on node `i`. Returns the health after it, and the health before in
 * `previous`. */
static redlock_node_health await_clock_jump(const redlock_client *client, int i,
                                            redlock_node_health *previous)
{
    redlock_node_health health;

    *previous = node_health(client, i);
    AWAIT((health = node_health(client, i)).clock_jump_age_ms >= 0 || (*previous = health, false));
    return health;
}

START_TEST(test_backward_jump_keeps_the_vote)
{
    redlock_client *client = strict_client();
    redlock_lock *five = hold_five(client, "five", 20000);
    redlock_lock *three = hold_without(client, "three", 20000, 3, 4);
    int64_t deadline_ns = redlock_deadline_ns(three), error_us;
    redlock_node_health previous, health;

    servers_clock_step(1, -30000);
    health = await_clock_jump(client, 1, &previous);
    error_us = llabs(health.clock_jump_us + 30000000);
    ck_assert_int_le(error_us, previous.offset_bound_us + health.offset_bound_us + 1);
    ck_assert_int_le(llabs(health.offset_us - previous.offset_us + 30000000),
                     previous.offset_bound_us + health.offset_bound_us + 1);
    ck_assert_int_eq(count_voters(client), N);
    ck_assert_int_eq(redlock_margin(five), 2);
    ck_assert_int_eq(redlock_deadline_ns(three), deadline_ns);
    ck_assert_int_eq(redlock_is_held(three), 1);
    assert_rc(redlock_release(three, test_error()), REDLOCK_OK);
    assert_rc(redlock_release(five, test_error()), REDLOCK_OK);
    redlock_client_free(client);
}
END_TEST

/* The servers are paused during the jumps, so that no sample sees only some of them. */
START_TEST(test_equal_jumps_are_treated_as_a_local_stall)
{
    redlock_client *client = strict_client();
    struct lock_request request = lock_request(20000, 0);
    redlock_lock *five = hold_five(client, "five", 20000), *lock;
    redlock_lock *three = hold_without(client, "three", 20000, 3, 4);
    int64_t deadline_ns = redlock_deadline_ns(three), shorter_ns;

    for (int i = 0; i < N; i++)
        servers_suspend(i);
    for (int i = 0; i < N; i++)
        servers_clock_step(i, 3000);
    for (int i = 0; i < N; i++)
        servers_resume(i);
    AWAIT(count_jumped_clocks(client) == N);
    AWAIT(count_voters(client) == N);
    shorter_ns = deadline_ns - redlock_deadline_ns(three);
    ck_assert_int_ge(shorter_ns, 3000 * ms);
    ck_assert_int_le(shorter_ns, 3000 * ms + 2 * NODE_MS * ms);
    ck_assert_int_eq(redlock_is_held(three), 1);
    ck_assert_int_eq(redlock_is_held(five), 1);
    lock = acquire_key(client, "new", &request);
    for (int i = 0; i < N; i++)
        ck_assert_int_ne(results[i].vote, REDLOCK_VOTE_INELIGIBLE);
    assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
    assert_rc(redlock_release(three, test_error()), REDLOCK_OK);
    assert_rc(redlock_release(five, test_error()), REDLOCK_OK);
    redlock_client_free(client);
}
END_TEST

/* A local stall cannot explain jumps on four of five nodes, or jumps of different sizes. */
START_TEST(test_partial_or_unequal_jumps_cause_quarantine)
{
    redlock_client *client = strict_client();
    struct lock_request request = lock_request(5000, 0);
    redlock_lock *five = hold_five(client, "five", 20000), *lock = NULL;
    int n = _i == 0 ? N - 1 : N;

    for (int i = 0; i < n; i++)
        servers_suspend(i);
    for (int i = 0; i < n; i++)
        servers_clock_step(i, _i == 0 ? 3000 : 3000 * (i + 1));
    for (int i = 0; i < n; i++)
        servers_resume(i);
    AWAIT(count_jumped_clocks(client) == n);
    AWAIT(count_voters(client) == N - n);
    ck_assert_int_eq(redlock_is_held(five), 1); /* the keys have not expired yet */
    assert_rc(redlock_acquire(client, "new", request.ttl_ms, &request.options, &lock, test_error()),
              REDLOCK_QUARANTINED);
    for (int i = 0; i < n; i++)
        ck_assert_int_eq(results[i].vote, REDLOCK_VOTE_INELIGIBLE);
    (void)redlock_release(five, test_error());
    redlock_client_free(client);
}
END_TEST

/* ---- rates -------------------------------------------------------------- */

static const int64_t rates_ppm[N] = {5000, 20000, 50000, -20000, 0};

/* Return whether the uncertainty of every node's clock rate is below `bound_ppm`. */
static bool rates_within(const redlock_client *client, int bound_ppm)
{
    for (int i = 0; i < N; i++) {
        int32_t bound = node_health(client, i).rate_bound_ppm;

        if (bound < 0 || bound >= bound_ppm)
            return false;
    }
    return true;
}

static void await_rates(const redlock_client *client)
{
    int64_t give_up_ms = servers_now_ms() + RATE_WAIT_MS;

    while (!rates_within(client, 1000)) {
        ck_assert_int_lt(servers_now_ms(), give_up_ms);
        (void)poll(NULL, 0, 10);
    }
}

/* Return the real lifetime of a key on a server whose clock runs `ppm` fast. */
static int64_t life_ns(int64_t ttl_ms, int64_t ppm)
{
    return ttl_ms * ms / (1000000 + ppm) * 1000000;
}

/* Return a lower bound on the expiry time of the key. Redis 8 may be 1 ms early. */
static int64_t earliest_end(int i, const char *key, int64_t ppm)
{
    int64_t best = 0;

    for (int k = 0; k < 50; k++) {
        int64_t sent_ns = clock_now_ns(), end_ns;
        int64_t pttl_ms = strtoll(servers_command(i, "PTTL", key, NULL), NULL, 10);

        end_ns = sent_ns + life_ns(pttl_ms - 1, ppm);
        best = end_ns > best ? end_ns : best;
    }
    return best;
}

START_TEST(test_rates_are_measured_and_allowed_for)
{
    static const int64_t ttl_ms = 5000;
    redlock_client *client;
    struct lock_request request = lock_request(ttl_ms, 0);
    redlock_lock *five, *lock;
    int64_t start_ns, acquired_ns, deadline_ns, fixed_ns, slack_ns;

    /* Measuring a rate needs short round trips. sim/test_clocks.c covers it in virtual time. */
    REQUIRE_TIER(TEST_TIER_FULL);
    for (int i = 0; i < N; i++)
        servers_clock_rate(i, rates_ppm[i]);
    client = strict_client();
    five = hold_five(client, "five", 20000);
    await_rates(client);
    for (int i = 0; i < N; i++) {
        redlock_node_health health = node_health(client, i);

        ck_assert_msg(llabs(health.rate_ppm - rates_ppm[i]) <= health.rate_bound_ppm,
                      "%d: %d +- %d ppm", i, health.rate_ppm, health.rate_bound_ppm);
        ck_assert_int_lt(health.rate_bound_ppm, 2000);
        ck_assert_int_eq(health.clock_jump_age_ms, -1);
    }
    ck_assert_int_eq(count_voters(client), N);
    ck_assert_int_eq(redlock_is_held(five), 1);

    ck_assert_str_eq(servers_command(0, "SET", "lock", "other", NULL), "OK");
    ck_assert_str_eq(servers_command(3, "SET", "lock", "other", NULL), "OK");
    start_ns = clock_now_ns();
    lock = acquire_key(client, "lock", &request);
    acquired_ns = clock_now_ns();
    deadline_ns = redlock_deadline_ns(lock);
    slack_ns = ttl_ms * 2 * 1000; /* twice the uncertainty of the rate */
    ck_assert_int_ge(deadline_ns, start_ns + ttl_ms * ms * 95 / 100 - 3 * ms);
    ck_assert_int_le(deadline_ns, acquired_ns + ttl_ms * ms * 95 / 100 - 2 * ms + slack_ns);
    ck_assert_int_le(deadline_ns, earliest_end(2, "lock", rates_ppm[2]));
    ck_assert_int_le(deadline_ns, earliest_end(1, "lock", rates_ppm[1]));
    fixed_ns = acquired_ns + ttl_ms * ms * 99 / 100 - 2 * ms;
    /* With only the default allowance of 1%, the lock would outlive this key. */
    ck_assert_int_lt(earliest_end(2, "lock", rates_ppm[2]), fixed_ns);
    AWAIT(strcmp(servers_command(2, "EXISTS", "lock", NULL), "0") == 0);
    ck_assert_int_eq(redlock_is_held(lock), 0);
    ck_assert_int_eq(redlock_release(lock, test_error()), REDLOCK_EXPIRED);
    assert_rc(redlock_release(five, test_error()), REDLOCK_OK);
    redlock_client_free(client);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("drift");
    TCase *jumps = tcase_create("jumps"), *rates = tcase_create("rates");

    tcase_add_checked_fixture(jumps, start_initialized, servers_stop);
    tcase_set_timeout(jumps, 60);
    tcase_add_test(jumps, test_forward_jump_quarantines_the_node);
    tcase_add_test(jumps, test_backward_jump_keeps_the_vote);
    tcase_add_test(jumps, test_equal_jumps_are_treated_as_a_local_stall);
    tcase_add_loop_test(jumps, test_partial_or_unequal_jumps_cause_quarantine, 0, 2);
    suite_add_tcase(suite, jumps);
    tcase_add_checked_fixture(rates, start_initialized, servers_stop);
    tcase_set_timeout(rates, 90);
    tcase_add_test(rates, test_rates_are_measured_and_allowed_for);
    suite_add_tcase(suite, rates);
    return test_run_suite(suite);
}
