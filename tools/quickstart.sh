#!/usr/bin/env bash
# Build the project, demonstrate locking while two of five nodes fail, and run a few harness scenarios.
set -euo pipefail

usage() {
    cat <<'USAGE'
usage: tools/quickstart.sh [--keep] [--runtime auto|docker|process]
Install missing build dependencies, build into build/release, start five local nodes, and
demonstrate locking while two of them fail. Then run four fault-injection scenarios, which take
about a minute, and write build/quickstart-report/report.html. Nodes that this script started are
stopped on exit.
  --keep      leave the nodes running
  --runtime   run the nodes in Docker or as processes; see tools/scripts/dev-nodes.sh --help
Exit status: 0 success, 1 to 3 a scenario failed, 64 usage error, 69 setup failed.
USAGE
}

keep='' runtime=auto
while [ $# -gt 0 ]; do
    case $1 in
    -h | --help) usage; exit 0 ;;
    --keep) keep=1 ;;
    --runtime) [ $# -ge 2 ] || { usage >&2; exit 64; }; runtime=$2; shift ;;
    *) usage >&2; exit 64 ;;
    esac
    shift
done

cd "$(dirname "$0")/.."
redlock=build/release/tools/redlock
chaos=build/release/tools/redlock-chaos
report=build/quickstart-report
start_time=$SECONDS

print_step() { printf '\n%s\n' "$*"; }
demonstrate() { # Print a command and run it.
    printf '  $ %s\n' "$(format_command "$@")"
    "$@" 2>&1 | sed 's/^/    /'
}
format_command() { # Quote a command for display, and omit the directory of the tools.
    local word line=''
    for word; do
        case $word in
        "$redlock" | "$chaos") word=${word##*/} ;;
        *[!A-Za-z0-9_./:=-]*) word="'$word'" ;;
        esac
        line+="${line:+ }$word"
    done
    echo "$line"
}
acquire() { # Print and run "redlock acquire", and store its output in $ticket.
    printf '  $ %s\n' "$(format_command "$redlock" acquire "$@")"
    ticket=$("$redlock" acquire "$@")
    printf '    %s\n' "$ticket"
}
run_quietly() { # Run a command, and print its output only if it fails.
    mkdir -p build
    if ! "$@" >build/quickstart.log 2>&1 </dev/null; then
        tail -n 30 build/quickstart.log
        echo "quickstart: '$*' failed; all of its output is in build/quickstart.log" >&2
        exit 69
    fi
}

tools/scripts/install-deps.sh --for build
echo "Building into build/release ..."
run_quietly cmake --preset release
run_quietly cmake --build --preset release

stop_on_exit=''
finish() {
    local status=$?
    trap - EXIT INT TERM
    if [ -n "$stop_on_exit" ]; then
        tools/scripts/dev-nodes.sh stop || :
    fi
    exit "$status"
}
trap finish EXIT
trap 'exit 130' INT
trap 'exit 143' TERM

print_step "Start five independent nodes:"
if tools/scripts/dev-nodes.sh nodes >/dev/null 2>&1; then
    keep=1 # The user started these nodes.
else
    stop_on_exit=1
fi
demonstrate tools/scripts/dev-nodes.sh start --runtime "$runtime"
REDLOCK_NODES=$(tools/scripts/dev-nodes.sh nodes)
export REDLOCK_NODES

if [ -z "$stop_on_exit" ] && ! "$redlock" show; then
    echo "quickstart: the nodes that were already running have no quorum. To start over, run:" >&2
    echo "  tools/scripts/dev-nodes.sh stop; tools/quickstart.sh" >&2
    exit 69
fi

print_step "Acquire a lock for 30 seconds. The ticket is needed to extend or release it:"
acquire --ttl 30s demo
first=$ticket

print_step "Show the owner of the lock:"
demonstrate "$redlock" show demo

print_step "A second client is refused (exit status 75 means busy):"
printf '  $ %s\n' "$(format_command "$redlock" acquire demo)"
status=0
"$redlock" acquire demo >/dev/null 2>&1 || status=$?
printf '    exit status %s\n' "$status"
[ "$status" -eq 75 ] || { echo "quickstart: expected exit status 75, got $status" >&2; exit 70; }

print_step "Kill two nodes. The other three form a majority, so locking still works:"
demonstrate tools/scripts/dev-nodes.sh kill 2 4
acquire --ttl 30s demo2
demonstrate "$redlock" extend --ttl 20s demo2 "$ticket"
demonstrate "$redlock" release demo2 "$ticket"

print_step "Run a command under a lock that is renewed and released automatically:"
# shellcheck disable=SC2016 # the command's own variable
demonstrate "$redlock" run demo2 -- sh -c 'echo "running under the lock as $REDLOCK_KEY"'

print_step "The first lock is still held. Release it and restart the two nodes:"
demonstrate "$redlock" release demo "$first"
demonstrate tools/scripts/dev-nodes.sh restart 2 4

kind=process
case $(tools/scripts/dev-nodes.sh status || :) in *' container '*) kind=docker ;; esac
if [ -n "$keep" ]; then
    stop_on_exit=
    print_step "The nodes are still running. To use them and then stop them:"
    echo "  export REDLOCK_NODES=\"\$(tools/scripts/dev-nodes.sh nodes)\""
    echo "  $redlock run mylock -- COMMAND..."
    echo "  tools/scripts/dev-nodes.sh stop"
fi

print_step "Run four fault-injection scenarios on temporary servers. The first partitions the network in
standard mode, the default. The second shows that strict mode survives a node that loses its data.
The last two are negative controls: they lack a protection, and pass only if the harness detects
the resulting damage."
rm -rf "$report"
set -- "$chaos" run --quick --runtime "$kind" --out "$report" \
    split-brain empty-restart empty-restart-standard pause-owner-unchecked
printf '  $ %s\n' "$(format_command "$@")"
status=0
"$@" 2>&1 </dev/null | sed -u -e '/^\[/d' -e '/^Report: /d' -e 's/^./    &/' || status=$?
if [ "$status" -ne 0 ]; then
    print_step "The harness exited with status $status. The reason is above, and any results are in $report."
    exit "$status"
fi

# Stop the nodes first, so that the output ends with the next steps.
if [ -n "$stop_on_exit" ]; then
    stop_on_exit=
    run_quietly tools/scripts/dev-nodes.sh stop
fi
page=$report/report.html
[ -f "$page" ] || page=$report/report.json # built without d3
print_step "All four scenarios passed. The quick start took $((SECONDS - start_time)) s. Next steps:
  Open the report       $PWD/$page
  Five nodes or one?    $chaos compare --quick
  Use the library       see README.md and docs/tutorial.md"
