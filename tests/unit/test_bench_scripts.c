/* The scripts that the bench measures are the library's. */
#include <check.h>
#include <stdlib.h>

#include "../../tools/bench/scripts.h"
#include "command.h"
#include "support.h"

START_TEST(they_are_the_librarys)
{
    ck_assert_str_eq(SCRIPTS_EXTEND, redlock__extend_script);
    ck_assert_str_eq(SCRIPTS_RELEASE, redlock__release_script);
}
END_TEST

static Suite *bench_scripts_suite(void)
{
    Suite *suite = suite_create("bench scripts");
    TCase *t = tcase_create("bench scripts");

    tcase_add_test(t, they_are_the_librarys);
    suite_add_tcase(suite, t);
    return suite;
}

int main(void)
{
    return test_run_suite(bench_scripts_suite());
}
