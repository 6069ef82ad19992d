#!/usr/bin/env bash
# Builds the project and runs one tier of tests.
set -euo pipefail

usage() {
    cat <<'USAGE'
usage: tools/test.sh [--ci | --full] [--step NAME]...
Installs missing dependencies, builds the project and runs the tests.
  (default)    unit, simulation, integration and CLI tests, and one short harness run
  --ci         adds sanitizers, linters, a clang build, every negative control, the models,
               the examples, and Docker and browser tests
  --full       adds every harness scenario, other Redis and Valkey versions, long seed
               searches, Valgrind, packages, other platforms, the README's two commands on a
               fresh Debian 13, and the benchmark's thresholds
  --step NAME  runs only this step: dev, asan, tsan, clang, format, shellcheck, cppcheck,
               tidy, posix, debian, bench, scenarios or swarm. These steps belong to no tier:
                 fuzz      fuzzes all targets for five minutes
                 mutation  checks that the tests detect each listed change to the code
                 coverage  measures which code the default tier reaches
Environment:
  REDLOCK_TEST_SERVER  the server to test with, in place of the redis-server in PATH: a program,
                       or a flavour of tools/scripts/fetch-servers.sh such as valkey-9.1
  REDLOCK_TEST_DEBIAN  the release for the step debian, such as sid (default: trixie)
The summary lists failed and skipped tests. Logs are written to build/log.
Exit status: 0 if nothing failed, 1 on failure, 64 on a usage error, 69 if a dependency is missing.
USAGE
}

ci_steps="dev asan tsan clang format shellcheck cppcheck tidy"
all_steps="$ci_steps posix debian bench scenarios swarm fuzz mutation coverage"
tier=default
steps=''
runs_scenarios=false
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
    full) steps="$ci_steps posix debian bench" runs_scenarios=true ;;
    esac
fi

server=${REDLOCK_TEST_SERVER-}
[[ $server != [!/]*/* ]] || server=$PWD/$server

exec </dev/null
cd "$(dirname "$0")/.."
export CC=${CC:-gcc}
results=build/log/results.tsv # the format is described in tests/support/results.awk

install_dependencies() {
    if [ "$tier" = full ]; then
        tools/scripts/install-deps.sh --for full
        timeout 300 tools/scripts/fetch-servers.sh get || echo "test.sh: tests of missing server versions will be skipped" >&2
    elif [[ $steps =~ scenarios|fuzz|mutation|coverage ]]; then
        tools/scripts/install-deps.sh --for full
    elif [[ $steps =~ clang|format|shellcheck|cppcheck|tidy ]]; then
        tools/scripts/install-deps.sh --for ci
    else
        tools/scripts/install-deps.sh --for test
    fi
}

# Puts the selected server first in PATH as redis-server, where every test and tool looks for it.
# A link would not do, because servers and their wrappers depend on the name that they are run by.
select_server() {
    local program

    if ! program=$(type -P -- "$server") && ! program=$(tools/scripts/fetch-servers.sh get "$server"); then
        echo "test.sh: REDLOCK_TEST_SERVER=$server is neither a program nor an available flavour" >&2
        exit 69
    fi
    mkdir -p build/server
    [ "$program" -ef build/server/redis-server ] ||
        printf '#!/bin/sh\nexec %s "$@"\n' "${program@Q}" >build/server/redis-server
    chmod 755 build/server/redis-server
    PATH=$PWD/build/server:$PATH
}

record() { # record passed|failed|skipped [REASON]
    printf '%s\t1\t%s\t%s\n' "$1" "$step" "${2-}" >>"$results"
}

build() { # build PRESET [CMAKE-OPTION...]
    local log=build/log/$step-build.log

    echo "Building in build/$1"
    { cmake --preset "$1" -DREDLOCK_WERROR=ON "${@:2}" && cmake --build --preset "$1"; } >"$log" 2>&1 && return
    cat "$log"
    return 1
}

# Reduces CTest's output to the failures and one line of progress for each tenth of the tests.
show_progress() {
    local line tenths shown=0 verdict='^ *([0-9]+)/([0-9]+) Test +#[0-9]+: '

    while IFS= read -r line; do
        if [[ $line =~ $verdict ]]; then
            tenths=$((10 * BASH_REMATCH[1] / BASH_REMATCH[2]))
            [ "$tenths" -eq "$shown" ] || echo "Finished ${BASH_REMATCH[1]} of ${BASH_REMATCH[2]} test programs"
            shown=$tenths
            [[ $line == *" Passed "* || $line == *"*Skipped "* ]] || echo "$line"
        elif [[ $line =~ ^[0-9]+%\ tests\ passed ]]; then
            cat >/dev/null # the summary replaces CTest's own lists
        elif ! [[ $line =~ ^(\ +Start\ +[0-9]+:|Test\ project\ |skipped:\ .*runs\ with\ |$) ]]; then
            echo "$line"
        fi
    done
}

run_tests() { # run_tests PRESET TIER [CTEST-OPTION...]
    local status=0 preset=$1 log=build/log/$step-ctest.log output=build/log/$step-output.log

    rm -f "build/$preset/Testing/Temporary/LastTest.log" # an interrupted run does not replace it
    REDLOCK_TEST_TIER=$2 ctest --preset "$preset" "${@:3}" 2>&1 | tee "$log" | show_progress || status=1
    cp "build/$preset/Testing/Temporary/LastTest.log" "$output" || return
    awk -v step="$step" -v preset="$preset" -f tests/support/results.awk "$output" "$log" >>"$results" || return
    return "$status"
}

# Prints a pattern for the names of the tests that need the machine to themselves.
serial_tests() {
    ctest --preset dev --show-only=json-v1 | python3 -c 'import json, sys
print("^(%s)$" % "|".join(test["name"] for test in json.load(sys.stdin)["tests"]
                          if {"name": "RUN_SERIAL", "value": True} in test["properties"]))'
}

# The tests build these themselves if they are missing. On a fresh machine, and beside the other
# tests of the full tier, that takes longer than their timeouts. They also report any failure here.
prebuild_test_tools() {
    echo "Building the Docker images and the Go programs"
    {
        tools/scripts/choose-image.sh || :
        tools/scripts/build-image.sh --base "$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)" || :
        go -C tools/bench/redsync build -buildvcs=false -o /dev/null || :
        CGO_ENABLED=0 go -C tools/chaos/adapters build -buildvcs=false ./... || :
    } >build/log/prebuild.log 2>&1
}

step_dev() {
    build dev || return
    if [ "$tier" = full ]; then
        prebuild_test_tools
        run_tests dev full -E "$(serial_tests)|^sim.swarm" # those have steps of their own
    else
        run_tests dev "$tier"
    fi
}

step_scenarios() { build dev && run_tests dev full -R "$(serial_tests)"; }
step_swarm() { build swarm && run_tests swarm full; }

# The higher tiers add Docker and longer runs of the same code, which sanitizers need not repeat.
step_asan() { build asan && run_tests asan default; }
step_tsan() { build tsan && run_tests tsan default; }

step_posix() { build posix && run_tests posix default; }

# The container's output is marked, because it has steps and a summary of its own.
step_debian() {
    local suite=${REDLOCK_TEST_DEBIAN:-trixie} log=build/log/debian.log

    tests/packaging/check_fresh_debian.sh "$suite" 2>&1 | tee "$log" | sed -u "s/^/$suite | /"
    case ${PIPESTATUS[0]} in
    0) record passed ;;
    77) record skipped "$(sed -n 's/^skipped: //p' "$log")" ;;
    *) return 1 ;;
    esac
}

# The thresholds hold for an optimized build on an idle machine, so nothing runs beside this step.
step_bench() {
    build release && build/release/tools/redlock-bench --check --quiet &&
        build/release/tools/redlock-bench --check --quiet --shards 30 cluster && record passed
}

step_clang() {
    local build_tests=OFF

    [ "$tier" != full ] || build_tests=ON
    build clang -DREDLOCK_BUILD_TESTS="$build_tests" && record passed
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
        --suppress=normalCheckLevelMaxBranches -D_GNU_SOURCE -DREDLOCK__CHECK_INVARIANTS \
        -I include -I src -I tools src tools && record passed
}

step_tidy() {
    local flags

    if [[ $(clang-tidy --version) != *"version 14."* ]]; then
        record skipped "needs clang-tidy 14, because other versions have other checks"
        return
    fi
    cmake --preset dev >/dev/null || return # generates the header with the Lua scripts
    read -ra flags < <(pkg-config --cflags hiredis openssl)
    find src -name '*.c' -print0 | xargs -0 -P "$(nproc)" -I{} clang-tidy --quiet {} -- -std=c11 \
        -fno-caret-diagnostics -D_GNU_SOURCE -DREDLOCK__HAS_TLS=1 -DREDLOCK__CHECK_INVARIANTS \
        -I include -I src -I build/dev/generated "${flags[@]}" && record passed
}

step_fuzz() { tests/fuzz/run.sh 300 && record passed; }

step_mutation() { tests/mutation/run.py && record passed; }

# Measures the default tier. Assertions cannot fail in a passing run, so their branches are left out.
step_coverage() {
    local status=0

    [ ! -d build/coverage ] || find build/coverage -name '*.gcda' -delete
    build coverage || return
    run_tests coverage default || status=1
    mkdir -p build/coverage/html
    gcovr --filter src/ --exclude-branches-by-pattern '\s*assert\(.*' --print-summary \
        --html-details build/coverage/html/index.html build/coverage/CMakeFiles/redlock_objects.dir || return
    return "$status"
}

run_steps() { # run_steps STEP...
    local step start

    for step; do
        printf '\n==== %s\n' "$step"
        start=$SECONDS
        if ! "step_$step" && ! grep -q $'^failed\t[0-9]*\t'"$step" "$results"; then
            record failed "see the output above, or run tools/test.sh --step $step"
        fi
        printf '%-10s %4d s\n' "$step" $((SECONDS - start)) >>build/log/durations.txt
    done
}

# The scenarios mostly wait, but must get a core as soon as they need one. The swarm only computes,
# so it runs beside them in the idle scheduling class. Its output is printed afterwards.
run_scenarios_and_swarm() {
    set -m # a process group of its own, which the trap can end
    (chrt --idle --pid 0 $BASHPID || :; run_steps swarm) >build/log/swarm.log 2>&1 &
    set +m
    swarm_group=$!
    trap 'kill -- "-$swarm_group" 2>/dev/null' EXIT
    run_steps scenarios
    wait
    trap - EXIT
    cat build/log/swarm.log
}

install_dependencies
[ -z "$server" ] || select_server
redis-server --version
rm -rf build/log
mkdir -p build/log
: >"$results"

# shellcheck disable=SC2086 # a list of words
run_steps $steps
[ "$runs_scenarios" = false ] || run_scenarios_and_swarm

printf '\n==== summary of the %s tier, after %d s\n%s\n\n' "$tier" "$SECONDS" "$(<build/log/durations.txt)"
awk -f tests/support/summary.awk "$results"
