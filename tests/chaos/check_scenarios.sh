#!/bin/sh
# Runs fault-injection scenarios on real servers.
set -eu
# shellcheck source=tests/support/support.sh
. "$(dirname "$0")/../support/support.sh"

usage() {
    cat <<'USAGE'
usage: check_scenarios.sh REDLOCK_CHAOS DIRECTORY default|ci|full process|docker ARGUMENT...
Runs `redlock-chaos run --quick ARGUMENT...`. Unless all scenarios pass, the log, the report and the
histories stay in a new subdirectory of DIRECTORY. Later runs do not remove them.
An inconclusive scenario is left to rerun.py, which runs it once more, alone.
Exits with the status of redlock-chaos, or with 77 if the tier or the runtime rules the test out.
USAGE
}

case ${1-} in -h | --help) usage; exit 0 ;; esac
[ $# -ge 5 ] || { usage >&2; exit 64; }
chaos=$1 parent=$2 tier=$3 runtime=$4
shift 4

[ "$tier" = default ] || require_tier "$tier"
if [ "$runtime" = docker ] && ! docker info >/dev/null 2>&1; then
    skip "Docker is not running"
fi

mkdir -p "$parent"
directory=$(mktemp -d "$parent/$runtime-XXXXXX")
status=0
"$chaos" run --quick --runtime "$runtime" --out "$directory/report" "$@" \
    </dev/null 2>"$directory/log" || status=$?
sed -n '/^skipped: /p' "$directory/log"
if [ "$status" -eq 2 ] && "$(dirname "$0")/rerun.py" "$directory/report/report.json" \
    "$0" "$chaos" "$parent" "$tier" "$runtime" '{}'; then
    exit 0
fi
if [ "$status" -ne 0 ]; then
    tail -n 5 "$directory/log" >&2
    echo "redlock-chaos exited with status $status. The log and the report are in $directory" >&2
    exit "$status"
fi
rm -rf "$directory"
