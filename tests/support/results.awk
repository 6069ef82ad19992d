# usage: awk -v step=NAME -v preset=NAME -f results.awk LastTest.log CTEST-OUTPUT
#
# Converts one CTest run to tab-separated records: passed|failed|skipped, count, test, reason.
# A Check program counts once per case, using the totals printed by test_run_suite(). Any other
# test counts once. CTest's verdict has priority, because a program can crash after its totals.
# A record of the kind "functions" gives the number of test functions in a program; a script has one.
# A record of the kind "rerun" describes an inconclusive scenario that ran once more.

function record(status, count, reason) {
    if (count > 0)
        printf "%s\t%d\t%s %s\t%s\n", status, count, step, test, reason
}

BEGIN {
    if (ENVIRON["REDLOCK_TEST_SERVER"] != "")
        path = "PATH=\"$PWD/build/server:$PATH\" "
}

FILENAME == ARGV[1] {
    if (/^[0-9]+\/[0-9]+ Test: /) {
        test = $3
    } else if (/^[0-9]+ passed, [0-9]+ failed, [0-9]+ skipped$/) {
        passed[test] = $1
        failed[test] = $3
    } else if (sub(/^test functions in this program: /, "")) {
        functions[test] = $0
    } else if (sub(/^rerun: /, "")) {
        record("rerun", 1, $0)
    } else if (sub(/^skipped: /, "")) {
        has_skips[test] = 1
        # The other presets repeat only the default tier, so the higher tiers are not their skips.
        if (preset == "dev" || !/runs with tools\/test.sh --/)
            record("skipped", 1, $0)
    }
    next
}

sub(/^ *[0-9]+\/[0-9]+ Test +#[0-9]+: /, "") {
    test = $1
    printf "functions\t%d\t%s\t\n", (test in functions ? functions[test] : 1), test
    if (/ Passed /) {
        record("passed", test in passed ? passed[test] : 1)
    } else if (/\*Skipped /) {
        if (!(test in has_skips))
            record("skipped", 1, "no reason given")
    } else {
        record("passed", passed[test])
        record("failed", failed[test] > 0 ? failed[test] : 1,
               "rerun with " path "ctest --preset " preset " -R '^" test "$'")
    }
}
