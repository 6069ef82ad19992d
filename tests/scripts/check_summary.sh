#!/bin/sh
# Runs sample tests with known outcomes under CTest and checks the summary that tools/test.sh
# would print. Skipped, crashed and missing tests must never count as passed. Also checks that
# REDLOCK_TEST selects a function, and that a hang is reported with CK_FORK=no.
set -eu

support=$(cd "$(dirname "$0")/../support" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

cat >sample.c <<'SAMPLE'
#include <stdlib.h>
#include <unistd.h>

#include "support.h"

START_TEST(sample)
{
    if (_i == 0)
        SKIP("needs a tool");
    if (_i == 2 || _i == 4)
        REQUIRE_TIER(TEST_TIER_CI);
    ck_assert_int_ne(_i, 3);
}
END_TEST

START_TEST(sample_too)
{
    if (getenv("SAMPLE_HANGS") != NULL)
        sleep(60);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("sample");
    TCase *tcase = tcase_create("sample");

    tcase_set_timeout(tcase, 200);
    tcase_add_loop_test(tcase, sample, 0, 2);
    tcase_add_loop_test(tcase, sample, 2, 5);
    tcase_add_test(tcase, sample_too);
    suite_add_tcase(suite, tcase);
    return test_run_suite(suite);
}
SAMPLE
# shellcheck disable=SC2046 # pkg-config prints a list of words
"${CC:-cc}" -I "$support" sample.c "$support/support.c" "$support/watchdog.c" -o sample \
    -Wl,--wrap=_tcase_add_test,--wrap=tcase_set_timeout $(pkg-config --cflags --libs check)

cat >CTestTestfile.cmake <<TESTS
add_test(program ./sample)
add_test(script sh -c ". '$support/support.sh' && require_tier full")
add_test(crash sh -c "echo rerun: a scenario && echo 1 passed, 0 failed, 0 skipped && exit 1")
add_test(missing ./missing)
set_tests_properties(script PROPERTIES SKIP_RETURN_CODE 77)
TESTS

fail() {
    echo "check_summary: $*" >&2
    sed 's/^/    /' summary >&2
    exit 1
}

check_totals() { # check_totals TIER TOTALS
    REDLOCK_TEST_TIER=$1 ctest >ctest.log 2>&1 || :
    awk -v step=dev -v preset=dev -f "$support/results.awk" Testing/Temporary/LastTest.log ctest.log >results
    ! awk -f "$support/summary.awk" results >summary || fail "exit status 0 despite failures"
    [ "$(tail -n 1 summary)" = "$2" ] || fail "expected '$2' in the $1 tier"
}

check_totals full "6 passed, 3 failed, 1 skipped"
check_totals ci "5 passed, 3 failed, 2 skipped"
check_totals default "3 passed, 3 failed, 4 skipped"
[ "$(grep '^skipped' summary)" = "skipped: 2 in the ci tier, which tools/test.sh --ci runs
skipped: 1 in the full tier, which tools/test.sh --full runs
skipped: dev program: sample: needs a tool" ] || fail "expected one line for each tier and one for the real skip"
grep -qx 'rerun: dev crash: a scenario' summary || fail "expected the rerun to be listed"

awk -f "$support/summary.awk" results results >summary || :
grep -qx '5 test functions and scripts in 20 cases' summary || fail "a second run must add only cases"

REDLOCK_TEST=sample_too ./sample >summary || fail "the selected function failed"
grep -qx '1 passed, 0 failed, 0 skipped' summary || fail "expected only the selected function to run"
! REDLOCK_TEST=sample_ ./sample >summary || fail "a name that matches nothing must fail"
grep -qx '  sample_too' summary || fail "expected a list of the functions"

status=0
SAMPLE_HANGS=1 CK_FORK=no CK_TIMEOUT_MULTIPLIER=0.01 ./sample >summary 2>&1 || status=$?
[ $status = 134 ] || fail "expected the watchdog to abort the program, but its status is $status"
grep -q 'sample_too (iteration 0) .* 2 s' summary || fail "expected the test that hangs and its timeout"
grep -q '^sample.c:.*_i != 3' summary || fail "expected the failure before the hang"
