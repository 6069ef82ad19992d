/* The output buffer of a connection. */
#include "conn/conn.h"

#include <check.h>
#include <stdlib.h>

#include "conn_fixture.h"
#include "support.h"
#include "util/random.h"

enum {
    SECONDS = 60,
    STEPS = 300,
    MOST = 1500 /* bytes of a request */
};

static uint64_t state;

static uint32_t below(uint32_t n)
{
    return (uint32_t)(redlock__random(&state) % n);
}

/* ---- what went out ------------------------------------------------------- */

static char sent[STEPS * MOST], expected[STEPS * MOST];
static size_t sent_len, expected_len;

static void begin(uint64_t seed)
{
    state = seed;
    sent_len = expected_len = 0;
    make_ready();
}

static void expect(const struct redlock__bytes *bytes)
{
    memcpy(expected + expected_len, bytes->data, bytes->len);
    expected_len += bytes->len;
}

/* Send `len` bytes, as the driver would. */
static void take(size_t len)
{
    size_t all;
    const char *out = redlock__conn_output(node, &all);

    ck_assert_uint_le(len, all);
    memcpy(sent + sent_len, out, len);
    sent_len += len;
    redlock__conn_sent(node, len);
}

static size_t waiting(void)
{
    size_t len;

    (void)redlock__conn_output(node, &len);
    return len;
}

static void check_all_is_there(void)
{
    take(waiting());
    ck_assert_uint_eq(sent_len, expected_len);
    ck_assert_mem_eq(sent, expected, expected_len);
}

/* ---- requests ------------------------------------------------------------ */

static bool give(const struct redlock__bytes *bytes)
{
    struct redlock__tag tag = {.owner = &trace, .command = REDLOCK__CMD_SET};

    return redlock__conn_request(node, &tag, bytes, now + MS(50), now);
}

START_TEST(output_is_a_copy_of_the_requests_in_order)
{
    char data[MOST];

    begin((uint64_t)_i + 1);
    for (int step = 0; step < STEPS; step++) {
        struct redlock__bytes bytes = {.data = data, .len = 1 + below(MOST)};

        for (size_t i = 0; i < bytes.len; i++)
            data[i] = (char)('a' + below(26));
        expect(&bytes);
        ck_assert(give(&bytes));
        memset(data, '#', sizeof data);
        if (below(2) == 0)
            take(below(2) == 0 ? waiting() : below((uint32_t)waiting() + 1));
    }
    check_all_is_there();
}
END_TEST

START_TEST(failure_discards_unsent_output)
{
    begin(1);
    ask(REDLOCK__CMD_SET, 0, 50);
    redlock__conn_fail(node, "gone", now);
    ck_assert_uint_eq(waiting(), 0);
    ck_assert_str_eq(pull_all(), "D0gone;");
}
END_TEST

START_TEST(output_survives_any_partial_sends)
{
    begin((uint64_t)_i + 1);
    for (uint32_t round = 0; round < 20; round++) {
        struct redlock__bytes bytes;

        expect(redlock__encode_set(&bytes, "key", 3, NODE_TOKEN, 1000));
        redlock__bytes_free(&bytes);
        ask(REDLOCK__CMD_SET, round, 50);
        take(below((uint32_t)waiting() + 1));
    }
    check_all_is_there();
}
END_TEST

/* ------------------------------------------------------------------------- */

int main(void)
{
    Suite *suite = suite_create("node_output");
    TCase *output = tcase_create("output");

    tcase_set_timeout(output, SECONDS);
    tcase_add_checked_fixture(output, setup, teardown);
    tcase_add_loop_test(output, output_is_a_copy_of_the_requests_in_order, 0, 50);
    tcase_add_test(output, failure_discards_unsent_output);
    tcase_add_loop_test(output, output_survives_any_partial_sends, 0, 50);
    suite_add_tcase(suite, output);
    return test_run_suite(suite);
}
