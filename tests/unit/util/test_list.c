/*
 * The order of an intrusive list after each operation.
 */
#include <check.h>

#include "support.h"
#include "util/list.h"

struct item {
    char name;
    struct redlock__link link;
};

/* Each operation is a letter: append, prepend, remove, take the first, or move before item 1. A
 * digit names the item. */
static const struct {
    const char *operations, *order;
} cases[] = {
    {"a0a1a2", "012"},   {"p0p1a2", "102"},   {"a0a1a0", "01"},       {"a0a1a2r0", "12"},
    {"a0a1a2r1", "02"},  {"a0a1a2r2", "01"},  {"a0r0", ""},           {"r0a1r0", "1"},
    {"a0a1r0a0", "10"},  {"a0a1t0", "1"},     {"a0a1r1a2t0p1", "12"}, {"a0a1a2m2", "021"},
    {"a1a0a2m2", "210"}, {"a0a2a1m0", "201"}, {"a0a1m0", "01"},
};

START_TEST(test_operations_keep_the_order)
{
    struct item items[] = {{.name = '0'}, {.name = '1'}, {.name = '2'}};
    struct redlock__list list = {0};
    const char *order = cases[_i].order;

    ck_assert_ptr_null(REDLOCK__CONTAINER(redlock__list_pop(&list), struct item, link));
    for (const char *step = cases[_i].operations; *step != '\0'; step += 2) {
        struct redlock__link *link = &items[step[1] - '0'].link;

        if (*step == 'a')
            redlock__list_append(&list, link);
        else if (*step == 'p')
            redlock__list_prepend(&list, link);
        else if (*step == 'm')
            redlock__list_move_before(&list, link, &items[1].link);
        else if (*step == 'r')
            redlock__list_remove(&list, link);
        else
            ck_assert_ptr_eq(redlock__list_pop(&list), link);
        ck_assert_int_eq(redlock__is_linked(link), *step != 'r' && *step != 't');
    }
    ck_assert_int_eq(redlock__list_is_empty(&list), *order == '\0');
    for (struct redlock__link *at = list.first; at != NULL; at = redlock__list_next(&list, at)) {
        ck_assert_int_eq(REDLOCK__CONTAINER(at, struct item, link)->name, *order++);
        ck_assert_ptr_eq(at->next->prev, at);
    }
    ck_assert_str_eq(order, "");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("list");
    TCase *tcase = test_add_case(suite, "list", NULL, NULL);

    tcase_add_loop_test(tcase, test_operations_keep_the_order, 0, sizeof cases / sizeof cases[0]);
    return test_run_suite(suite);
}
