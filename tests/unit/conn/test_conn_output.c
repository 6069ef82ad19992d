/* The output buffer of a connection. */
#include "conn/conn.h"

#include <check.h>
#include <stdlib.h>

#include "conn_fixture.h"
#include "support.h"
#include "util/random.h"

enum {
    STEPS = 300,
    MAX_REQUEST_LEN = 1500 /* bytes of a request */
};

static uint64_t state;

static uint32_t random_below(uint32_t n)
{
    return (uint32_t)(redlock__random(&state) % n);
}

/* ---- sent bytes --------------------------------------------------------- */

static char sent[STEPS * MAX_REQUEST_LEN], expected[STEPS * MAX_REQUEST_LEN];
static size_t sent_len, expected_len;

static void begin_test(uint64_t seed)
{
    state = seed;
    sent_len = expected_len = 0;
    make_ready();
}

static void expect_output(const struct redlock__bytes *bytes)
{
    memcpy(expected + expected_len, bytes->data, bytes->len);
    expected_len += bytes->len;
}

/* Send `len` bytes, as the driver would. */
static void send_bytes(size_t len)
{
    size_t all;
    const char *out = redlock__conn_output(conn, &all);

    ck_assert_uint_le(len, all);
    memcpy(sent + sent_len, out, len);
    sent_len += len;
    redlock__conn_sent(conn, len);
}

static size_t unsent_len(void)
{
    size_t len;

    (void)redlock__conn_output(conn, &len);
    return len;
}

static void assert_output_matches(void)
{
    send_bytes(unsent_len());
    ck_assert_uint_eq(sent_len, expected_len);
    ck_assert_mem_eq(sent, expected, expected_len);
}

/* ---- requests ------------------------------------------------------------ */

static bool queue_bytes(const struct redlock__bytes *bytes)
{
    struct redlock__tag tag = {.owner = &trace, .command = REDLOCK__CMD_SET};

    return redlock__conn_request(conn, &tag, bytes, now + MS(50), now);
}

START_TEST(test_output_is_a_copy_of_the_requests_in_order)
{
    char data[MAX_REQUEST_LEN];

    begin_test((uint64_t)_i + 1);
    for (int step = 0; step < STEPS; step++) {
        struct redlock__bytes bytes = {.data = data, .len = 1 + random_below(MAX_REQUEST_LEN)};

        for (size_t i = 0; i < bytes.len; i++)
            data[i] = (char)('a' + random_below(26));
        expect_output(&bytes);
        ck_assert(queue_bytes(&bytes));
        memset(data, '#', sizeof data);
        if (random_below(2) == 0)
            send_bytes(random_below(2) == 0 ? unsent_len()
                                            : random_below((uint32_t)unsent_len() + 1));
    }
    assert_output_matches();
}
END_TEST

START_TEST(test_failure_discards_unsent_output)
{
    begin_test(1);
    queue_request(REDLOCK__CMD_SET, 0, 50);
    redlock__conn_fail(conn, "gone", now);
    ck_assert_uint_eq(unsent_len(), 0);
    ck_assert_str_eq(pull_all(), "D0gone;");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("conn_output");
    TCase *output = test_add_case(suite, "output", setup, teardown);

    tcase_add_loop_test(output, test_output_is_a_copy_of_the_requests_in_order, 0, 50);
    tcase_add_test(output, test_failure_discards_unsent_output);
    return test_run_suite(suite);
}
