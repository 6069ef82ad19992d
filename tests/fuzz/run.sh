#!/usr/bin/env bash
# Builds the libFuzzer targets and runs each for a fixed time.
set -euo pipefail
cd "$(dirname "$0")/../.."

usage() {
    cat <<'USAGE'
usage: tests/fuzz/run.sh SECONDS [replies|uri|ticket|scenario]...
Fuzzes the named targets (default: all) for SECONDS each, and reports the CPU time that each got.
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

cmake --preset fuzz --log-level=WARNING
for target; do
    cmake --build build/fuzz --target "fuzz_$target"
    mkdir -p "build/fuzz/corpus/$target"
    corpora=("build/fuzz/corpus/$target" "tests/fuzz/corpus/$target")
    [ "$target" != scenario ] || corpora+=(tools/chaos/scenarios)
    TIMEFORMAT="$target: %0U s of user and %0S s of system CPU time"
    time "build/fuzz/tests/fuzz_$target" -max_total_time="$seconds" -timeout=60 -verbosity=0 -print_funcs=0 \
        -print_final_stats=1 -dict=tests/fuzz/words.dict -artifact_prefix="build/fuzz/$target-" "${corpora[@]}"
done
