#!/bin/sh
# Checks which results check_scenarios.sh and rerun.py accept, with a stand-in for redlock-chaos.
set -eu
# shellcheck source=tests/support/support.sh
. "$(dirname "$0")/../support/support.sh"
require_tier ci

here=$(cd "$(dirname "$0")" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
export REDLOCK_TEST_RERUNS="$work/queue"

# A scenario's name lists its results, in the order of its runs.
cat >chaos <<'PYTHON'
#!/usr/bin/env python3
import json, os, sys
out, *names = sys.argv[sys.argv.index("--out") + 1:]
os.mkdir(out)
runs = []
for name in names:
    with open("started", "a+") as log:
        log.seek(0)
        result = name.split("-")[log.read().split().count(name)]
        print(name, file=log)
    with open(f"{out}/{name}", "w") as history:
        json.dump({"type": "error" if result == "aborted" else "end"}, history)
    runs.append({"scenario": name, "history": name, "outcome": "the reason",
                 "verdict": result.replace("aborted", "inconclusive")})
with open(f"{out}/report.json", "w") as report:
    json.dump({"runs": runs, "unfinished": []}, report)
sys.exit(max({"pass": 0, "inconclusive": 2, "fail": 3}[run["verdict"]] for run in runs))
PYTHON
chmod +x chaos

check() { # check RESULT RUNS SCENARIO: runs the scenario in a batch with one that passes
    result=passed
    : >started
    rm -rf "$REDLOCK_TEST_RERUNS"
    "$here/check_scenarios.sh" ./chaos failures default process pass "$3" >output 2>&1 || result=failed
    "$here/rerun.py" >>output 2>&1 || result=failed
    if [ "$result" = failed ] && [ "$2" -eq 2 ] && "$here/rerun.py" >>output 2>&1; then
        result='passed under ctest --rerun-failed'
    fi
    [ "$result $(grep -cx "$3" started) $(grep -cx pass started)" != "$1 $2 1" ] || return 0
    echo "check_rerun: $3 should have $1 after $2 runs, but $result after these:"
    cat started output
    exit 1
}

check passed 1 pass-fail
check failed 1 fail-pass
check failed 1 aborted-pass
check failed 2 inconclusive-fail
check failed 2 inconclusive-inconclusive-pass
check passed 2 inconclusive-pass
grep -qx 'rerun: inconclusive-pass passed alone, after it was inconclusive: the reason' output
