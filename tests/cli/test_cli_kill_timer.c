/* Unit tests of the kill timer. Its source is included because the CLI is not a library. */
#include <check.h>
#include <stdlib.h>

#include "cli/supervisor/kill_timer.c"
#include "common/clock.h"
#include "support.h"

enum {
    GRACE = 2000,
    MARGIN = 100,
    DEADLINE = 10000
};

static struct kill_timer start_timer(void)
{
    struct kill_timer timer;

    kill_timer_init(&timer, GRACE, MARGIN);
    kill_timer_start(&timer, DEADLINE);
    return timer;
}

START_TEST(test_nothing_is_due_without_a_command)
{
    struct kill_timer timer;

    kill_timer_init(&timer, GRACE, MARGIN);
    kill_timer_kill_by(&timer, 5);
    ck_assert_int_eq(kill_timer_next_ns(&timer), CLOCK_NEVER);
    ck_assert_int_eq(kill_timer_due(&timer, INT64_MAX), KILL_TIMER_NOTHING);
}
END_TEST

START_TEST(test_term_then_kill_before_the_deadline)
{
    struct kill_timer timer = start_timer();

    ck_assert_int_eq(kill_timer_next_ns(&timer), DEADLINE - GRACE);
    ck_assert_int_eq(kill_timer_due(&timer, DEADLINE - GRACE - 1), KILL_TIMER_NOTHING);
    ck_assert_int_eq(kill_timer_due(&timer, DEADLINE - GRACE), KILL_TIMER_TERMINATE);
    ck_assert_int_eq(kill_timer_due(&timer, DEADLINE - GRACE), KILL_TIMER_NOTHING);
    ck_assert_int_eq(kill_timer_next_ns(&timer), DEADLINE - MARGIN);
    ck_assert_int_eq(kill_timer_due(&timer, DEADLINE - MARGIN - 1), KILL_TIMER_NOTHING);
    ck_assert_int_eq(kill_timer_due(&timer, DEADLINE - MARGIN), KILL_TIMER_KILL);
    ck_assert_int_eq(kill_timer_due(&timer, DEADLINE), KILL_TIMER_NOTHING);
    ck_assert_int_eq(kill_timer_next_ns(&timer), CLOCK_NEVER);
}
END_TEST

START_TEST(test_renewal_moves_both)
{
    struct kill_timer timer = start_timer();

    kill_timer_update(&timer, DEADLINE + 500, 0);
    ck_assert_int_eq(kill_timer_due(&timer, DEADLINE - GRACE + 499), KILL_TIMER_NOTHING);
    ck_assert_int_eq(kill_timer_due(&timer, DEADLINE - GRACE + 500), KILL_TIMER_TERMINATE);
    ck_assert_int_eq(kill_timer_next_ns(&timer), DEADLINE - MARGIN + 500);
}
END_TEST

START_TEST(test_renewal_after_term_changes_nothing)
{
    struct kill_timer timer = start_timer();

    ck_assert_int_eq(kill_timer_due(&timer, DEADLINE - GRACE), KILL_TIMER_TERMINATE);
    kill_timer_update(&timer, 2 * DEADLINE, 0);
    ck_assert_int_eq(timer.deadline_ns, DEADLINE);
    ck_assert_int_eq(kill_timer_due(&timer, DEADLINE - MARGIN), KILL_TIMER_KILL);
}
END_TEST

START_TEST(test_renewal_does_not_undo_a_loss)
{
    struct kill_timer timer = start_timer();

    kill_timer_kill_by(&timer, 1000);
    kill_timer_update(&timer, 2 * DEADLINE, 1000);
    ck_assert_int_eq(kill_timer_due(&timer, 1000), KILL_TIMER_KILL);
}
END_TEST

START_TEST(test_kill_by_never_postpones_the_kill)
{
    struct kill_timer timer = start_timer();

    kill_timer_kill_by(&timer, DEADLINE);
    ck_assert_int_eq(kill_timer_next_ns(&timer), DEADLINE - MARGIN);
}
END_TEST

START_TEST(test_lowered_deadline_applies_before_and_after_term)
{
    struct kill_timer timer = start_timer();

    kill_timer_update(&timer, 8000, 1000);
    ck_assert_int_eq(kill_timer_next_ns(&timer), 8000 - GRACE);
    ck_assert_int_eq(kill_timer_due(&timer, 8000 - GRACE), KILL_TIMER_TERMINATE);
    kill_timer_update(&timer, 7000, 8000 - GRACE);
    ck_assert_int_eq(kill_timer_next_ns(&timer), 7000 - MARGIN);
}
END_TEST

START_TEST(test_lowered_deadline_leaves_time_for_a_renewal)
{
    struct kill_timer timer = start_timer();

    kill_timer_update(&timer, 2000 + MARGIN, 1000);
    ck_assert_int_eq(kill_timer_next_ns(&timer), 1500);
    ck_assert_int_eq(kill_timer_due(&timer, 1500), KILL_TIMER_TERMINATE);
    ck_assert_int_eq(kill_timer_next_ns(&timer), 2000);
}
END_TEST

START_TEST(test_kill_by_skips_the_grace_period)
{
    struct kill_timer timer = start_timer();

    kill_timer_kill_by(&timer, 1000);
    ck_assert_int_eq(kill_timer_next_ns(&timer), 1000);
    ck_assert_int_eq(kill_timer_due(&timer, 1000), KILL_TIMER_KILL);
}
END_TEST

START_TEST(test_overdue_kill_skips_term)
{
    struct kill_timer timer = start_timer();

    ck_assert_int_eq(kill_timer_due(&timer, DEADLINE + 1), KILL_TIMER_KILL);
}
END_TEST

START_TEST(test_deadline_zero_is_long_past)
{
    struct kill_timer timer;

    kill_timer_init(&timer, INT64_MAX, INT64_MAX);
    kill_timer_start(&timer, INT64_MIN);
    ck_assert_int_eq(kill_timer_due(&timer, 0), KILL_TIMER_KILL);
    kill_timer_init(&timer, GRACE, MARGIN);
    kill_timer_start(&timer, 0);
    ck_assert_int_eq(kill_timer_due(&timer, 1), KILL_TIMER_KILL);
}
END_TEST

START_TEST(test_grace_shorter_than_the_margin)
{
    struct kill_timer timer;

    kill_timer_init(&timer, 0, MARGIN);
    kill_timer_start(&timer, DEADLINE);
    ck_assert_int_eq(kill_timer_next_ns(&timer), DEADLINE - MARGIN);
    ck_assert_int_eq(kill_timer_due(&timer, DEADLINE - MARGIN), KILL_TIMER_KILL);
}
END_TEST

START_TEST(test_margin_fits_into_small_ttls)
{
    ck_assert_int_eq(kill_timer_margin_ms(60000), 100);
    ck_assert_int_eq(kill_timer_margin_ms(1000), 100);
    ck_assert_int_eq(kill_timer_margin_ms(100), 10);
    ck_assert_int_eq(kill_timer_margin_ms(5), 0);
}
END_TEST

static Suite *kill_timer_suite(void)
{
    Suite *suite = suite_create("cli kill timer");
    TCase *tests = test_add_case(suite, "kill timer", NULL, NULL);

    tcase_add_test(tests, test_nothing_is_due_without_a_command);
    tcase_add_test(tests, test_term_then_kill_before_the_deadline);
    tcase_add_test(tests, test_renewal_moves_both);
    tcase_add_test(tests, test_renewal_after_term_changes_nothing);
    tcase_add_test(tests, test_renewal_does_not_undo_a_loss);
    tcase_add_test(tests, test_kill_by_never_postpones_the_kill);
    tcase_add_test(tests, test_lowered_deadline_applies_before_and_after_term);
    tcase_add_test(tests, test_lowered_deadline_leaves_time_for_a_renewal);
    tcase_add_test(tests, test_kill_by_skips_the_grace_period);
    tcase_add_test(tests, test_overdue_kill_skips_term);
    tcase_add_test(tests, test_deadline_zero_is_long_past);
    tcase_add_test(tests, test_grace_shorter_than_the_margin);
    tcase_add_test(tests, test_margin_fits_into_small_ttls);
    return suite;
}

int main(void)
{
    return test_run_suite(kill_timer_suite());
}
