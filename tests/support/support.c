/*
 * Check has no skipped state, so this runner counts skips itself and prints its own totals.
 * results.awk reads the lines printed here.
 */
#include "support.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "watchdog.h"

static const char *const tier_names[] = {"default", "ci", "full"};

enum {
    MAX_FUNCTIONS = 256,
    TIMEOUT_S = 120
};

/* The program's test functions, including those that REDLOCK_TEST does not select. */
static const TTest *functions[MAX_FUNCTIONS];
static int function_count;

/* What Check runs for each of `functions`: the same names and locations, with run_function(). */
static TTest wrappers[MAX_FUNCTIONS];

static SRunner *runner;
static double longest_timeout_s = TIMEOUT_S; /* of the program's test cases; 0 means none */

/* In shared memory, because Check runs each case in a child process. */
static int *skip_count;

enum test_tier test_tier(void)
{
    const char *name = getenv("REDLOCK_TEST_TIER");

    if (name == NULL)
        return TEST_TIER_DEFAULT;
    for (enum test_tier tier = TEST_TIER_DEFAULT; tier <= TEST_TIER_FULL; tier++)
        if (strcmp(name, tier_names[tier]) == 0)
            return tier;
    (void)fprintf(stderr, "REDLOCK_TEST_TIER is '%s'. Use default, ci or full.\n", name);
    exit(EXIT_FAILURE);
}

void test_report_skip(const char *format, ...)
{
    char reason[256];
    va_list arguments;

    ck_assert_msg(skip_count != NULL, "main() must call test_run_suite() to report skips");
    va_start(arguments, format);
    (void)vsnprintf(reason, sizeof reason, format, arguments);
    va_end(arguments);
    (void)printf("skipped: %s: %s\n", tcase_name(), reason);
    (void)fflush(stdout);
    ++*skip_count;
}

bool test_require_tier(enum test_tier tier)
{
    if (test_tier() >= tier)
        return true;
    test_report_skip("runs with tools/test.sh --%s", tier_names[tier]);
    return false;
}

TCase *test_add_case(Suite *suite, const char *name, SFun set_up, SFun tear_down)
{
    TCase *tcase = tcase_create(name);

    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_set_timeout(tcase, TIMEOUT_S);
    suite_add_tcase(suite, tcase);
    return tcase;
}

static bool is_selected(const TTest *function)
{
    const char *name = getenv("REDLOCK_TEST");

    return name == NULL || strcmp(name, function->name) == 0;
}

/* Print the failures since the previous call. Check itself reports them only after the last test.
 */
static void print_new_failures(void)
{
    static int printed;
    TestResult **failures = srunner_failures(runner);

    for (; printed < srunner_ntests_failed(runner); printed++)
        (void)fprintf(stderr, "%s:%d: %s\n", tr_lfile(failures[printed]), tr_lno(failures[printed]),
                      tr_msg(failures[printed]));
    free(failures);
}

/* Run the test function that Check has announced. Without a child process, a hang or a crash ends
 * the whole program, so first record what is known. */
static void run_function(int iteration)
{
    int i = 0;

    while (strcmp(functions[i]->name, tcase_name()) != 0)
        i++;
    if (srunner_fork_status(runner) == CK_NOFORK) {
        print_new_failures();
        watchdog_restart(functions[i]->name, iteration);
    }
    functions[i]->fn(iteration);
}

/* Add `function` to the list unless it is there, and return its wrapper. */
static const TTest *wrap_function(const TTest *function)
{
    for (int i = 0; i < function_count; i++)
        if (functions[i] == function)
            return &wrappers[i];
    if (function_count == MAX_FUNCTIONS) {
        (void)fprintf(stderr, "A program can have %d test functions. Split it.\n", MAX_FUNCTIONS);
        exit(EXIT_FAILURE);
    }
    functions[function_count] = function;
    wrappers[function_count] = *function;
    wrappers[function_count].fn = run_function;
    return &wrappers[function_count++];
}

typedef void add_test_fn(TCase *tcase, const TTest *function, int signal_number, int exit_status,
                         int start, int end);

add_test_fn __real__tcase_add_test, __wrap__tcase_add_test;

/* Check can select only a whole TCase, so the linker redirects every tcase_add_*test() here. */
void __wrap__tcase_add_test(TCase *tcase, const TTest *function, int signal_number, int exit_status,
                            int start, int end)
{
    const TTest *wrapper = wrap_function(function);

    if (is_selected(function))
        __real__tcase_add_test(tcase, wrapper, signal_number, exit_status, start, end);
}

void __real_tcase_set_timeout(TCase *tcase, double timeout_s);
void __wrap_tcase_set_timeout(TCase *tcase, double timeout_s);

/* Check has no function that returns a timeout, so the linker redirects the setter here. */
void __wrap_tcase_set_timeout(TCase *tcase, double timeout_s)
{
    if (timeout_s <= 0 || (longest_timeout_s > 0 && timeout_s > longest_timeout_s))
        longest_timeout_s = timeout_s;
    __real_tcase_set_timeout(tcase, timeout_s);
}

static void list_functions(void)
{
    (void)puts("No test was selected. REDLOCK_TEST can name one of these:");
    for (int i = 0; i < function_count; i++)
        (void)printf("  %s\n", functions[i]->name);
}

int test_run_suite(Suite *suite)
{
    const char *multiplier = getenv("CK_TIMEOUT_MULTIPLIER");
    int passed, failed, skipped;

    skip_count =
        mmap(NULL, sizeof *skip_count, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (skip_count == MAP_FAILED) {
        perror("mmap");
        return EXIT_FAILURE;
    }
    runner = srunner_create(suite);
    if (srunner_fork_status(runner) == CK_NOFORK)
        watchdog_start(longest_timeout_s * (multiplier != NULL ? strtod(multiplier, NULL) : 1));
    srunner_run_all(runner, CK_SILENT);
    watchdog_stop();
    failed = srunner_ntests_failed(runner);
    skipped = *skip_count;
    passed = srunner_ntests_run(runner) - failed - skipped;
    if (failed > 0 || getenv("CK_VERBOSITY") != NULL)
        srunner_print(runner, CK_ENV);
    srunner_free(runner);

    if (passed + failed + skipped == 0)
        list_functions();
    (void)printf("test functions in this program: %d\n", function_count);
    (void)printf("%d passed, %d failed, %d skipped\n", passed, failed, skipped);
    if (failed > 0 || passed + skipped == 0)
        return EXIT_FAILURE;
    return passed > 0 ? EXIT_SUCCESS : TEST_EXIT_SKIPPED;
}
