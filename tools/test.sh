#!/usr/bin/env bash
# Builds the project and runs one tier of tests.
set -euo pipefail

usage() {
    cat <<'USAGE'
usage: tools/test.sh [--ci | --full] [--step NAME]...
Installs missing dependencies, builds the project and runs the tests.
  (default)    unit, simulation, integration and CLI tests, and one short harness run
  --ci         adds sanitizers, linters, a clang build, the examples, and Docker and browser tests
  --full       adds every harness scenario, other Redis and Valkey versions, long seed
               searches, Valgrind, packages and other platforms
  --step NAME  runs only this step: dev, asan, tsan, clang, format, shellcheck, cppcheck,
               fuzz, mutation or coverage
The summary lists failed and skipped tests. Logs are written to build/log.
Exit status: 0 if nothing failed, 1 on failure, 64 on a usage error, 69 if a dependency is missing.
USAGE
}

ci_steps="dev asan tsan clang format shellcheck cppcheck"
all_steps="$ci_steps fuzz mutation coverage"
tier=default
steps=''
while [ $# -gt 0 ]; do
    case $1 in
    -h | --help) usage; exit 0 ;;
    --ci | --full) tier=${1#--} ;;
    --step)
        [[ " $all_steps " == *" ${2:-?} "* ]] || { echo "test.sh: --step must be one of: $all_steps" >&2; exit 64; }
        steps+=" $2"
        shift
        ;;
    *) usage >&2; exit 64 ;;
    esac
    shift
done
if [ -z "$steps" ]; then
    case $tier in
    default) steps=dev ;;
    ci) steps=$ci_steps ;;
    full) steps=$all_steps ;;
    esac
fi

exec </dev/null
cd "$(dirname "$0")/.."
export CC=${CC:-gcc}
results=build/log/results.tsv # the format is described in tests/support/results.awk

install_dependencies() {
    if [ "$tier" = full ]; then
        tools/scripts/install-deps.sh --for full
        timeout 300 tools/scripts/fetch-servers.sh get || echo "test.sh: tests of missing server versions will be skipped" >&2
    elif [[ $steps =~ fuzz|mutation|coverage ]]; then
        tools/scripts/install-deps.sh --for full
    elif [[ $steps =~ clang|format|shellcheck|cppcheck ]]; then
        tools/scripts/install-deps.sh --for ci
    else
        tools/scripts/install-deps.sh --for test
    fi
}

record() { # record passed|failed|skipped [REASON]
    printf '%s\t1\t%s\t%s\n' "$1" "$step" "${2-}" >>"$results"
}

build() { # build [CMAKE-OPTION...]
    local log=build/log/$step-build.log

    echo "Building in build/$step"
    { cmake --preset "$step" -DREDLOCK_WERROR=ON "$@" && cmake --build --preset "$step"; } >"$log" 2>&1 && return
    cat "$log"
    return 1
}

build_and_test() { # build_and_test TIER
    local status=0 log=build/log/$step-ctest.log output=build/log/$step-output.log

    build || return
    rm -f "build/$step/Testing/Temporary/LastTest.log" # an interrupted run does not replace it
    REDLOCK_TEST_TIER=$1 ctest --preset "$step" 2>&1 | tee "$log" || status=1
    cp "build/$step/Testing/Temporary/LastTest.log" "$output" || return
    awk -v step="$step" -f tests/support/results.awk "$output" "$log" >>"$results" || return
    return "$status"
}

step_dev() { build_and_test "$tier"; }

# The higher tiers add Docker and longer runs of the same code, which sanitizers need not repeat.
step_asan() { build_and_test default; }
step_tsan() { build_and_test default; }

step_clang() {
    local build_tests=OFF

    [ "$tier" != full ] || build_tests=ON
    build -DREDLOCK_BUILD_TESTS="$build_tests" && record passed
}

step_format() {
    local sources

    mapfile -t sources < <(find docs include src tests tools -name '*.[ch]' -o -name '*.[ch]pp')
    if [[ $(clang-format --version) != *"version 14."* ]]; then
        record skipped "needs clang-format 14, because other versions format differently"
    elif clang-format --dry-run -Werror "${sources[@]}"; then
        record passed
    else
        echo "To fix this, run: clang-format -i \$(git ls-files '*.[ch]' '*.[ch]pp')"
        return 1
    fi
}

step_shellcheck() {
    find tests tools -name '*.sh' -exec shellcheck .ci/run {} + && record passed
}

step_cppcheck() {
    cppcheck --quiet --error-exitcode=1 --std=c11 --language=c -j "$(nproc)" --inline-suppr \
        --enable=warning,performance,portability --suppress=missingInclude \
        --suppress=normalCheckLevelMaxBranches -D_GNU_SOURCE \
        -I include -I src -I tools src tools && record passed
}

step_fuzz() { tests/fuzz/run.sh 600 && record passed; }

step_mutation() { tests/mutation/run.py && record passed; }

# Measures the default tier. Assertions cannot fail in a passing run, so their branches are left out.
step_coverage() {
    local status=0

    [ ! -d build/coverage ] || find build/coverage -name '*.gcda' -delete
    build_and_test default || status=1
    mkdir -p build/coverage/html
    gcovr --filter src/ --exclude-branches-by-pattern '\s*assert\(.*' --print-summary \
        --html-details build/coverage/html/index.html build/coverage/CMakeFiles/redlock_objects.dir || return
    return "$status"
}

install_dependencies
rm -rf build/log
mkdir -p build/log
: >"$results"

durations=''
for step in $steps; do
    printf '\n==== %s\n' "$step"
    start=$SECONDS
    if ! "step_$step" && ! grep -q $'^failed\t[0-9]*\t'"$step" "$results"; then
        record failed "see the output above, or run tools/test.sh --step $step"
    fi
    durations+=$(printf '%-10s %4d s' "$step" $((SECONDS - start)))$'\n'
done

printf '\n==== summary of the %s tier\n%s\n' "$tier" "$durations"
awk -f tests/support/summary.awk "$results"
