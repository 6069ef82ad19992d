#!/usr/bin/env bash
# Builds the libFuzzer targets and runs them side by side for a fixed time.
set -euo pipefail
cd "$(dirname "$0")/../.."

usage() {
    cat <<'USAGE'
usage: tests/fuzz/run.sh SECONDS [replies|uri|ticket|scenario]...
Fuzzes the named targets (default: all) at once for SECONDS, and reports the CPU time that each got.
Needs clang and libFuzzer, which tools/scripts/install-deps.sh --for full installs.
The corpus grows in build/fuzz/corpus.
A failing input is saved in build/fuzz. After the fix, add it to tests/fuzz/corpus.
USAGE
}

case ${1-} in
-h | --help) usage; exit 0 ;;
'' | 0* | *[!0-9]*) usage >&2; exit 64 ;;
esac
seconds=$1
shift
[ $# -gt 0 ] || set -- replies uri ticket scenario

fuzz() { # fuzz TARGET
    local status=0 log=build/fuzz/$1.log corpora=("build/fuzz/corpus/$1" "tests/fuzz/corpus/$1")
    local TIMEFORMAT="%0U s of user and %0S s of system CPU time"

    mkdir -p "${corpora[0]}"
    [ "$1" != scenario ] || corpora+=(tools/chaos/scenarios)
    # The timeout counts elapsed time, so it must allow for a target that has to wait for a core.
    { time "build/fuzz/tests/fuzz_$1" -max_total_time="$seconds" -timeout=300 -verbosity=0 -print_funcs=0 \
        -print_final_stats=1 -dict=tests/fuzz/words.dict -artifact_prefix="build/fuzz/$1-" "${corpora[@]}"; } \
        >"$log" 2>&1 || { status=1; cat "$log"; }
    echo "$1: $(sed -n 's/^stat::number_of_executed_units: *//p' "$log") inputs in $(tail -n 1 "$log")"
    return "$status"
}

cmake --preset fuzz --log-level=WARNING >/dev/null
log=$(cmake --build build/fuzz --target "${@/#/fuzz_}") || { echo "$log"; exit 1; }
pids=()
for target; do
    fuzz "$target" &
    pids+=($!)
done
status=0
for pid in "${pids[@]}"; do
    wait "$pid" || status=1
done
exit "$status"
