#!/usr/bin/env bash
# Tests tools/scripts/dev-nodes.sh with local processes: start is idempotent, data survives a kill,
# unrelated processes are never signalled, and stop removes all files.
set -euo pipefail

case ${1-} in
-h | --help)
    echo "usage: check_dev_nodes.sh"
    echo "Tests tools/scripts/dev-nodes.sh with --runtime process. Needs redis-server."
    exit 0
    ;;
esac
# shellcheck source=tests/support/support.sh
. "$(dirname "$0")/../support/support.sh"
[ -z "${REDLOCK_TEST_TIER-}" ] || require_tier ci
root=${REDLOCK_SOURCE_DIR:-$(cd "$(dirname "$0")/../.." && pwd)}
work=$(mktemp -d)
dir=$work/state

REDLOCK_CLI=${REDLOCK_BUILD_DIR:-$root/build/dev}/tools/redlock

dev_nodes() { "$root/tools/scripts/dev-nodes.sh" "$@" --dir "$dir" 2>"$work/stderr"; }
finish() {
    local status=$?
    [ "$status" -eq 0 ] || { echo "check_dev_nodes: failed after: $step"; cat "$work/stderr"; }
    dev_nodes stop || :
    [ -z "${bystander-}" ] || kill "$bystander" 2>/dev/null || :
    rm -rf "$work"
    exit "$status"
}
trap finish EXIT
step=setup
begin_step() {
    step=$*
    echo "check_dev_nodes: $step"
}
expect_stderr() { grep -qF "$*" "$work/stderr"; }
exits() { # exits STATUS COMMAND...
    local wanted=$1 status=0
    shift
    "$@" || status=$?
    [ "$status" -eq "$wanted" ]
}
states() { (dev_nodes status || :) | awk '{ printf "%s ", $3 }'; }
query() { # query N COMMAND: print the one-line reply of node N
    local reply
    exec 3<>"/dev/tcp/127.0.0.1/$((port + $1 - 1))"
    printf '%s\r\n' "$2" >&3
    read -r -t 5 reply <&3
    exec 3>&-
    printf '%s' "${reply%$'\r'}"
}
query_pair() { # query_pair N COMMAND: print a two-element array reply
    local reply values=() i
    exec 3<>"/dev/tcp/127.0.0.1/$((port + $1 - 1))"
    printf '%s\r\n' "$2" >&3
    for ((i = 0; i < 5; i++)); do # *2 $length value $length value
        read -r -t 5 reply <&3
        case $i in 2 | 4) values+=("${reply%$'\r'}") ;; esac
    done
    exec 3>&-
    printf '%s' "${values[*]}"
}
free() { # free PORT: succeed if six consecutive ports are free
    local i
    for ((i = 0; i < 6; i++)); do
        ! (exec 2>/dev/null 3<>"/dev/tcp/127.0.0.1/$(($1 + i))") || return 1
    done
}
for ((tries = 0; ; tries++)); do
    port=$((20000 + RANDOM % 10000))
    ! free "$port" || break
    [ "$tries" -lt 20 ]
done

begin_step "usage errors"
exits 64 dev_nodes
exits 64 dev_nodes begin
exits 64 dev_nodes start --port x
exits 64 dev_nodes kill
exits 69 dev_nodes status
exits 69 dev_nodes nodes

begin_step "state that another user could have written is refused"
mkdir -m 700 "$dir"
echo "process $port 5 -" >"$dir/state"
dev_nodes nodes >/dev/null
ln -s "$dir" "$work/link"
exits 69 "$root/tools/scripts/dev-nodes.sh" nodes --dir "$work/link" 2>"$work/stderr"
chmod g+w "$dir"
for command in nodes status stop; do
    exits 69 dev_nodes $command
    expect_stderr "only you can write"
done
chmod g-w "$dir"
if [ "$UID" -eq 0 ]; then
    chown 65534 "$dir"
    exits 69 dev_nodes nodes
    chown 0 "$dir"
fi

begin_step "the state is never evaluated"
code="numbers[\$(id>$work/ran)]"
for state in "process $code 5 -" "process $port $code -" "other $port 5 -"; do
    echo "$state" >"$dir/state"
    exits 69 dev_nodes status
    [ ! -e "$work/ran" ]
    expect_stderr "is damaged"
done
rm "$dir/state"

begin_step "start, and start again"
dev_nodes start --runtime process --port "$port"
for n in 1 2 3 4 5; do [ "$(query $n DBSIZE)" = ":0" ]; done
REDLOCK_NODES=$(dev_nodes nodes) "$REDLOCK_CLI" run -n --ttl 1h \
    --connect-timeout 30s --node-timeout 30s first-lock -- true
dev_nodes start --runtime process --port "$port"
expect_stderr "already up"
[ "$(states)" = "up up up up up " ]
[ "$(stat -c %a "$dir")" = 700 ]
[ "$(dev_nodes nodes | wc -w)" -eq 5 ]
exits 64 dev_nodes start --count 3
expect_stderr "first run: tools/scripts/dev-nodes.sh stop --dir $dir"

begin_step "kill keeps the data"
[ "$(query 2 'SET here still')" = "+OK" ]
dev_nodes kill 2 3
[ "$(states)" = "up down down up up " ]
exits 69 dev_nodes status
dev_nodes restart 2
[ "$(query 2 'STRLEN here')" = ":5" ]
dev_nodes start
[ "$(states)" = "up up up up up " ]

begin_step "a node without its data directory starts again"
dev_nodes kill 3
rm -rf "$dir/n3/data"
dev_nodes start
expect_stderr "restarted: n3"

begin_step "nodes are durable"
for setting in 'appendonly yes' 'appendfsync always' 'no-appendfsync-on-rewrite no'; do
    [ "$(query_pair 1 "CONFIG GET ${setting% *}")" = "$setting" ]
done

begin_step "pause and resume"
dev_nodes pause 4
[ "$(states)" = "up up up paused up " ]
dev_nodes resume 4
[ "$(query 4 PING)" = "+PONG" ]
dev_nodes pause 5

begin_step "a taken port is named"
exits 69 "$root/tools/scripts/dev-nodes.sh" start --runtime process --port "$((port + 4))" --dir "$work/other" 2>"$work/stderr"
expect_stderr "port $((port + 4)) is in use"
[ ! -e "$work/other" ]

begin_step "stop --keep-data"
dev_nodes stop --keep-data
[ "$(states)" = "down down down down down " ]
dev_nodes start
[ "$(query 2 'STRLEN here')" = ":5" ]

begin_step "an unrelated process is left alone"
read -r pid _ <"$dir/n1/pid"
kill -KILL "$pid"
tail -f /dev/null &
bystander=$!
echo "$bystander 1" >"$dir/n1/pid"
dev_nodes kill 1
expect_stderr "n1 is down"

begin_step "stop removes everything"
pids=$(cat "$dir"/n[2-5]/pid | cut -d' ' -f1)
dev_nodes stop
for pid in $pids; do
    state=$(grep -s "^State:" "/proc/$pid/status") || continue
    [ "${state#*zombie}" != "$state" ] || [ "${state#*dead}" != "$state" ]
done
kill -0 "$bystander"
[ ! -e "$dir" ]
dev_nodes stop
expect_stderr "no nodes were running"
echo "check_dev_nodes: passed"
