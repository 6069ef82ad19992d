/*
 * How busy the machine is, from what requests take: a distance is no load, a queue is.
 */
#include "api/batch.h"

#include <check.h>
#include <stdlib.h>

#include "support.h"

#define US INT64_C(1000)
#define SECOND (1000000 * US)

static struct redlock__load load;
static int64_t now_ns;

static void setup(void)
{
    load = (struct redlock__load){0};
    now_ns = 1000 * SECOND;
}

static void take(int64_t took_ns, int times)
{
    for (int i = 0; i < times; i++)
        redlock__load_took(&load, took_ns, now_ns += took_ns);
}

START_TEST(a_distance_is_no_load)
{
    static const int64_t distances[] = {50 * US, 300 * US, 9000 * US, 50000 * US};

    for (int i = 0; i < 1000; i++)
        take(distances[_i] + i % 5 * distances[_i] / 10, 1);
    ck_assert_int_eq(load.delay_ns, 0);
}
END_TEST

START_TEST(what_takes_longer_than_it_did_waits)
{
    take(100 * US, 10);
    ck_assert_int_eq(load.delay_ns, 0);
    take(400 * US, 50);
    ck_assert_int_gt(load.delay_ns, 290 * US);
    ck_assert_int_le(load.delay_ns, 300 * US);
    take(110 * US, 50);
    ck_assert_int_eq(load.delay_ns, 0);
}
END_TEST

/* Else a client that was moved farther away would seem busy for ever. */
START_TEST(the_least_is_forgotten_after_two_periods)
{
    take(100 * US, 10);
    now_ns += 11 * SECOND;
    take(400 * US, 50);
    ck_assert_int_gt(load.delay_ns, 0);
    now_ns += 11 * SECOND;
    take(400 * US, 50);
    ck_assert_int_eq(load.delay_ns, 0);
}
END_TEST

START_TEST(a_primary_in_trouble_is_no_load)
{
    take(100 * US, 10);
    take(500000 * US, 100);
    ck_assert_int_eq(load.delay_ns, 0);
}
END_TEST

START_TEST(doubt_takes_several_requests_to_overcome)
{
    take(100 * US, 10);
    take(250 * US, 50);
    ck_assert_int_gt(load.delay_ns, 0);
    redlock__load_doubt(&load);
    ck_assert_int_eq(load.delay_ns, 0);
    take(250 * US, 2);
    ck_assert_int_eq(load.delay_ns, 0);
    take(250 * US, 8);
    ck_assert_int_gt(load.delay_ns, 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("load");
    TCase *tcase = tcase_create("load");

    tcase_add_checked_fixture(tcase, setup, NULL);
    tcase_add_loop_test(tcase, a_distance_is_no_load, 0, 4);
    tcase_add_test(tcase, what_takes_longer_than_it_did_waits);
    tcase_add_test(tcase, the_least_is_forgotten_after_two_periods);
    tcase_add_test(tcase, a_primary_in_trouble_is_no_load);
    tcase_add_test(tcase, doubt_takes_several_requests_to_overcome);
    suite_add_tcase(suite, tcase);
    return test_run_suite(suite);
}
