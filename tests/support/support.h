/*
 * The runner, skips and tiers shared by all Check programs. Scripts use support.sh.
 */
#ifndef TESTS_SUPPORT_H
#define TESTS_SUPPORT_H

#include <check.h>
#include <stdbool.h>

/* The exit status of a skipped program, which must first print "skipped: REASON". */
enum {
    TEST_EXIT_SKIPPED = 77
};

/* Each tier includes the tiers before it. */
enum test_tier {
    TEST_TIER_DEFAULT,
    TEST_TIER_CI,
    TEST_TIER_FULL
};

/* Returns the tier named by REDLOCK_TEST_TIER: "default" (or unset), "ci" or "full". */
enum test_tier test_tier(void);

/*
 * Adds a test case to `suite` and returns it. The fixture's functions run before and after each
 * test, and may be NULL. A test is assumed to hang after two minutes.
 */
TCase *test_add_case(Suite *suite, const char *name, SFun set_up, SFun tear_down);

/*
 * Runs and frees the suite, and prints "N passed, N failed, N skipped". Returns the exit status
 * for main(): 1 if a case failed or none matched, 77 if every case was skipped, and 0 otherwise.
 * If REDLOCK_TEST is set, only the test function with that name runs. With CK_FORK=no, the program
 * is aborted if a test exceeds the longest timeout of its test cases.
 */
int test_run_suite(Suite *suite);

/* Reports the running case as skipped. The case must then return without skipping again. */
__attribute__((format(printf, 1, 2))) void test_report_skip(const char *format, ...);

/* Returns true if `tier` is being run. Otherwise reports a skip and returns false. */
bool test_require_tier(enum test_tier tier);

/* Returns from the test function and reports it as skipped, with a printf-style reason. */
#define SKIP(...)                                                                                  \
    do {                                                                                           \
        test_report_skip(__VA_ARGS__);                                                             \
        return;                                                                                    \
    } while (0)

/* Assigns the test function to a tier. Lower tiers report it as skipped. */
#define REQUIRE_TIER(tier)                                                                         \
    do {                                                                                           \
        if (!test_require_tier(tier))                                                              \
            return;                                                                                \
    } while (0)

/* False in a build with REDLOCK_FORCE_POSIX. */
#ifdef __linux__
#define TEST_ON_LINUX true
#else
#define TEST_ON_LINUX false
#endif

/* Skips a test of behaviour that is documented only for Linux. */
#define REQUIRE_LINUX(feature)                                                                     \
    do {                                                                                           \
        if (!TEST_ON_LINUX)                                                                        \
            SKIP("only Linux has %s", feature);                                                    \
    } while (0)

#endif
