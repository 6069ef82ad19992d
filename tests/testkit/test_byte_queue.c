/* Tests of the proxy's byte queue and delay distributions. */
#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "support.h"
#include "testkit/proxy/byte_queue.h"
#include "testkit/proxy/latency.h"

#define MS INT64_C(1000000)
#define DRAWS 20000

static struct byte_queue queue;

static void put(const char *text, int64_t due)
{
    ck_assert(byte_queue_put(&queue, text, strlen(text), due));
}

/* Consume and return all bytes that are due. */
static const char *consume_due(int64_t now)
{
    static char text[64];
    size_t used = 0, n;
    const char *data;

    while ((n = byte_queue_due(&queue, now, &data)) > 0) {
        memcpy(text + used, data, n);
        used += n;
        byte_queue_consume(&queue, n);
    }
    text[used] = '\0';
    return text;
}

static void setup(void)
{
    queue = (struct byte_queue){0};
}

static void teardown(void)
{
    (void)byte_queue_truncate(&queue, queue.out);
    ck_assert_uint_eq(queue.memory, 0);
    ck_assert_ptr_null(queue.first);
    ck_assert_ptr_null(queue.last);
}

START_TEST(test_order)
{
    put("ab", 10);
    put("c", 30);
    put("d", 20); /* cannot overtake earlier bytes */
    put("", 99);
    ck_assert_int_eq(byte_queue_next(&queue), 10);
    ck_assert_str_eq(consume_due(9), "");
    ck_assert_str_eq(consume_due(29), "ab");
    ck_assert_int_eq(byte_queue_next(&queue), 30);
    ck_assert_str_eq(consume_due(30), "cd");
    ck_assert_int_eq(byte_queue_next(&queue), INT64_MAX);
    ck_assert_uint_eq(queue.in, 4);
    ck_assert_uint_eq(queue.out, 4);
}
END_TEST

START_TEST(test_clear_delays)
{
    put("ab", 10);
    put("c", 30);
    byte_queue_clear_delays(&queue);
    ck_assert_str_eq(consume_due(0), "abc");
    put("d", 5);
    ck_assert_str_eq(consume_due(5), "d");
}
END_TEST

/* Truncate at every position, after consuming every possible number of bytes. */
START_TEST(test_truncate)
{
    static const char all[] = "abcdef";
    const char *data;

    for (size_t consumed = 0; consumed <= 6; consumed++) {
        for (size_t position = consumed; position <= 6; position++) {
            char expected[8] = "";
            setup();
            put("ab", 0);
            put("c", 0);
            put("def", 0);
            for (size_t i = 0; i < consumed; i++) {
                ck_assert_uint_gt(byte_queue_due(&queue, 0, &data), 0);
                byte_queue_consume(&queue, 1);
            }
            ck_assert_uint_eq(byte_queue_truncate(&queue, position), 6 - position);
            put("X", 0);
            memcpy(expected, all + consumed, position - consumed);
            expected[position - consumed] = 'X';
            ck_assert_str_eq(consume_due(0), expected);
            teardown();
        }
    }
}
END_TEST

static const enum distribution distributions[] = {DELAY_CONSTANT, DELAY_UNIFORM, DELAY_EXPONENTIAL,
                                                  DELAY_PARETO};
/* The mean of each distribution for a base of 100 ms and a spread of 10 ms. */
static const double means[] = {100, 100, 110, 130};

START_TEST(test_distributions)
{
    struct delay delay = {
        .distribution = distributions[_i], .base_ns = 100 * MS, .spread_ns = 10 * MS};
    struct rng stream = rng_from_name(1, "x"), again = rng_from_name(1, "x"),
               other = rng_from_name(2, "x");
    double sum = 0;
    int differ = 0;

    for (int i = 0; i < DRAWS; i++) {
        int64_t drawn = delay_sample(&stream, delay);
        ck_assert_int_eq(drawn, delay_sample(&again, delay));
        differ += drawn != delay_sample(&other, delay);
        sum += (double)drawn;
        if (distributions[_i] == DELAY_UNIFORM)
            ck_assert(drawn >= 90 * MS && drawn <= 110 * MS);
        if (distributions[_i] == DELAY_EXPONENTIAL)
            ck_assert_int_ge(drawn, 100 * MS);
        if (distributions[_i] == DELAY_PARETO)
            ck_assert_int_ge(drawn, 110 * MS);
    }
    ck_assert_double_eq_tol(sum / DRAWS / (double)MS, means[_i], 3);
    ck_assert(distributions[_i] == DELAY_CONSTANT ? differ == 0 : differ > DRAWS / 2);
}
END_TEST

START_TEST(test_no_delay_draws_nothing)
{
    struct rng stream = rng_from_name(1, "x"), untouched = stream;

    ck_assert_int_eq(delay_sample(&stream, (struct delay){.distribution = DELAY_UNIFORM}), 0);
    ck_assert_uint_eq(stream.state, untouched.state);
}
END_TEST

START_TEST(test_delays_are_clamped)
{
    struct rng stream = rng_from_name(1, "x");

    for (int i = 0; i < 1000; i++) {
        int64_t drawn = delay_sample(&stream, (struct delay){DELAY_UNIFORM, 0, 100000 * MS});
        ck_assert(drawn >= 0 && drawn <= 60000 * MS);
    }
    ck_assert_int_eq(delay_sample(&stream, (struct delay){DELAY_CONSTANT, -5, 0}), 0);
    ck_assert_int_eq(delay_sample(&stream, (struct delay){DELAY_CONSTANT, 99000 * MS, 0}),
                     60000 * MS);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("byte_queue");
    TCase *bytes = test_add_case(suite, "bytes", setup, teardown);
    TCase *delays = test_add_case(suite, "delays", NULL, NULL);

    tcase_add_test(bytes, test_order);
    tcase_add_test(bytes, test_clear_delays);
    tcase_add_test(bytes, test_truncate);
    tcase_add_loop_test(delays, test_distributions, 0, 4);
    tcase_add_test(delays, test_no_delay_draws_nothing);
    tcase_add_test(delays, test_delays_are_clamped);
    return test_run_suite(suite);
}
