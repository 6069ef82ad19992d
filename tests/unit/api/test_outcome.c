/*
 * Tests how the key and the nodes' reasons share the room in an error message.
 */
#include "api/outcome.h"

#include <check.h>
#include <stdio.h>
#include <string.h>

#include "support.h"
#include "util/error.h"

static redlock_node_result nodes[REDLOCK_MAX_NODES];
static redlock_error error;

/* Give node i the address "nI" and a vote. */
static void set_node(uint32_t i, redlock_vote vote, const char *text)
{
    nodes[i] = (redlock_node_result){.vote = vote};
    (void)snprintf(nodes[i].address, sizeof nodes[i].address, "n%u", i);
    (void)snprintf(nodes[i].text, sizeof nodes[i].text, "%s", text);
}

/* Append x's to `text` until it has `len` bytes. */
static void pad(char *text, size_t len)
{
    size_t used = strlen(text);

    memset(text + used, 'x', len - used);
    text[len] = '\0';
}

/* Report a lost lock, which is explained without a driver. */
static void report(uint32_t node_count)
{
    struct redlock__outcome outcome = {
        .code = REDLOCK_LOST, .summary = "lost", .node_count = node_count, .nodes = nodes};

    ck_assert_int_eq(redlock__report_locked(NULL, &outcome, &error), REDLOCK_LOST);
}

static void assert_contains(const char *part)
{
    ck_assert_msg(strstr(error.message, part) != NULL, "'%s' is not in '%s'", part, error.message);
}

START_TEST(test_failed_nodes_are_grouped_by_their_reason)
{
    set_node(0, REDLOCK_VOTE_DOWN, "refused");
    set_node(1, REDLOCK_VOTE_OURS, "");
    set_node(2, REDLOCK_VOTE_FREE, "");
    set_node(3, REDLOCK_VOTE_DOWN, "reset");
    set_node(4, REDLOCK_VOTE_DOWN, "refused");
    set_node(5, REDLOCK_VOTE_NONE, "");
    set_node(6, REDLOCK_VOTE_SKIPPED, "");
    set_node(7, REDLOCK_VOTE_ERROR, "refused");
    report(8);
    ck_assert_str_eq(error.message, "lost. Nodes: n0, n4 (on each: refused); n2 (the key does not "
                                    "exist); n3 (reset); n7 (refused)");
}
END_TEST

START_TEST(test_longest_reason_is_complete_if_it_fits)
{
    set_node(0, REDLOCK_VOTE_ERROR, "");
    pad(nodes[0].text, REDLOCK_TEXT_LEN - 1);
    report(1);
    assert_contains(nodes[0].text);
}
END_TEST

/* Each node has its own reason. The addresses, the reasons and the key are as long as possible. */
START_TEST(test_long_message_names_every_node_and_its_cause)
{
    uint32_t count = _i == 0 ? 5 : 15;
    char key[REDLOCK_MAX_KEY_LEN + 1] = "job", part[32];

    for (uint32_t i = 0; i < count; i++) {
        (void)snprintf(part, sizeof part, "cause %u", i);
        set_node(i, REDLOCK_VOTE_ERROR, part);
        pad(nodes[i].address, REDLOCK_ADDRESS_LEN - 1);
        pad(nodes[i].text, REDLOCK_TEXT_LEN - 1);
    }
    pad(key, REDLOCK_MAX_KEY_LEN);
    report(count);
    redlock__name_key(&error, "extend", key, REDLOCK_MAX_KEY_LEN);
    assert_contains("cannot extend 'jobxxx");
    for (uint32_t i = 0; i < count; i++) {
        (void)snprintf(part, sizeof part, " n%uxxx", i);
        assert_contains(part);
        (void)snprintf(part, sizeof part, "... (cause %uxxx", i);
        assert_contains(part);
    }
    ck_assert_str_eq(strchr(error.message, '\0') - 5, "x...)");
}
END_TEST

START_TEST(test_overfull_message_is_cut_off)
{
    for (uint32_t i = 0; i < REDLOCK_MAX_NODES; i++) {
        set_node(i, REDLOCK_VOTE_ERROR, "");
        pad(nodes[i].address, REDLOCK_ADDRESS_LEN - 1);
        pad(nodes[i].text, 100 + i);
    }
    report(REDLOCK_MAX_NODES);
    assert_contains("lost. Nodes: n0xxxxxxxxxxxxxxxxxxx");
    ck_assert_uint_eq(strlen(error.message), REDLOCK_MESSAGE_LEN - 1);
    ck_assert_str_eq(strchr(error.message, '\0') - 3, "...");
}
END_TEST

START_TEST(test_key_is_named_in_printable_form)
{
    (void)redlock__fail(&error, REDLOCK_BUSY, "busy");
    redlock__name_key(&error, "acquire", "a\0\nb", 4);
    ck_assert_str_eq(error.message, "cannot acquire 'a??b': busy");
    redlock__name_key(NULL, "acquire", "a", 1);
}
END_TEST

START_TEST(test_key_is_shortened_only_as_far_as_the_reason_needs)
{
    enum {
        KEY_LEN = 200,
        FITTING_LEN = REDLOCK_MESSAGE_LEN - sizeof "cannot acquire '': " - KEY_LEN
    };
    char key[KEY_LEN + 1] = "job", reason[REDLOCK_MESSAGE_LEN] = "why";

    pad(key, KEY_LEN);
    pad(reason, FITTING_LEN + (size_t)_i);
    (void)redlock__fail(&error, REDLOCK_BUSY, "%s", reason);
    redlock__name_key(&error, "acquire", key, KEY_LEN);
    ck_assert_uint_eq(strlen(error.message), REDLOCK_MESSAGE_LEN - 1);
    assert_contains(_i == 0 ? "xxx': why" : "x...': why");
    ck_assert_str_eq(strstr(error.message, "why"), reason);
}
END_TEST

/* A wait retries after these results, so it can end with one only when its time is up. */
START_TEST(test_last_failure_of_a_wait_is_the_cause_of_its_timeout)
{
    int code = _i == 0 ? REDLOCK_BUSY : REDLOCK_EXPIRED;
    struct redlock__outcome outcome = {.code = code, .node_count = 1, .nodes = nodes};

    set_node(0, REDLOCK_VOTE_NONE, "");
    ck_assert_int_eq(redlock__report_locked(NULL, &outcome, &error), code);
    outcome.waited = true;
    ck_assert_int_eq(redlock__report_locked(NULL, &outcome, &error), REDLOCK_TIMED_OUT);
    ck_assert_int_eq(error.cause, code);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("outcome");
    TCase *t = test_add_case(suite, "messages", NULL, NULL);

    tcase_add_test(t, test_failed_nodes_are_grouped_by_their_reason);
    tcase_add_test(t, test_longest_reason_is_complete_if_it_fits);
    tcase_add_loop_test(t, test_long_message_names_every_node_and_its_cause, 0, 2);
    tcase_add_test(t, test_overfull_message_is_cut_off);
    tcase_add_loop_test(t, test_last_failure_of_a_wait_is_the_cause_of_its_timeout, 0, 2);
    tcase_add_test(t, test_key_is_named_in_printable_form);
    tcase_add_loop_test(t, test_key_is_shortened_only_as_far_as_the_reason_needs, 0, 2);
    return test_run_suite(suite);
}
