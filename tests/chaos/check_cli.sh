#!/usr/bin/env bash
# Tests the redlock-chaos command: usage errors, scenario files, the user's own servers, and cleanup
# after a full disk, Ctrl-C or SIGKILL.
set -Eeuo pipefail
# shellcheck source=tests/support/support.sh
. "$(dirname "$0")/../support/support.sh"

case ${1-} in
-h | --help)
    cat <<'USAGE'
usage: REDLOCK_CHAOS=build/dev/tools/redlock-chaos check_cli.sh
Needs redis-server. Parts that need Docker or root are skipped without them. Parts that run
scenarios need REDLOCK_TEST_TIER=ci, and parts that use Docker need REDLOCK_TEST_TIER=full.
Exits with 0 on success. After a failure, it prints the failed step and keeps its files.
USAGE
    exit 0
    ;;
esac
root=$(cd "$(dirname "$0")/../.." && pwd)
chaos=$(realpath "${REDLOCK_CHAOS:-$root/build/dev/tools/redlock-chaos}")
work=$(mktemp -d)
mkdir "$work/tmp"
unset REDLOCK_IMAGE
cd "$work"

finish() {
    local status=$?
    trap - EXIT INT TERM
    for pid in $(jobs -p); do
        if kill "$pid" 2>/dev/null; then wait "$pid" || :; fi
    done
    if [ "$status" -ne 0 ]; then
        echo "check_cli: failed at: $step, line $line"
        tail -n 25 out err || :
        echo "check_cli: the output, reports and histories are in $work"
    else
        cd /
        rm -rf "$work"
    fi
    exit "$status"
}
trap finish EXIT
trap 'exit 130' INT
trap 'exit 143' TERM
trap 'line=$LINENO' ERR
step=setup line='?'
begin_step() {
    step=$*
    echo "check_cli: $step"
}

# The private TMPDIR identifies the processes and files of these runs.
harness() { TMPDIR=$work/tmp "$chaos" "$@" >out 2>err </dev/null; }
run_locally() { harness run --quick --runtime process "$@"; }
inconclusive=()
passes() { # passes DIRECTORY ARGUMENT...: after an inconclusive run, this script runs once more, alone
    local status=0
    harness run --quick --out "$@" || status=$?
    [ "$status" -eq 2 ] || return "$status"
    inconclusive+=("$1")
}
start_run() { # start_run ARGUMENT...: runs in the background, and sets pid
    : >err
    TMPDIR=$work/tmp "$chaos" run "$@" >out 2>err </dev/null &
    pid=$!
}
exits() { # exits STATUS COMMAND...
    local expected=$1 status=0
    shift
    "$@" || status=$?
    [ "$status" -eq "$expected" ] || { echo "exit status $status, not $expected: $*"; return 1; }
}
printed() { grep -qE -- "$1" out err || { echo "missing from the output: $1"; return 1; }; }
rejects() { # rejects PATTERN ARGUMENT...
    exits 64 harness "${@:2}"
    printed "$1"
}
await() { # await COMMAND...: waits up to two minutes for the command to succeed
    local deadline=$((SECONDS + 120))
    until "$@" >/dev/null 2>&1; do
        [ "$SECONDS" -lt "$deadline" ] || { echo "timed out: $*"; return 1; }
        sleep 0.1
    done
}

# Servers clear their environment, but map their clock file from the run's directory.
list_processes() {
    { grep -lsF "$work/tmp" /proc/[0-9]*/environ /proc/[0-9]*/maps || :; } | cut -d/ -f3 | sort -u
}
no_processes() { [ -z "$(list_processes)" ]; }
nothing_left() { no_processes && [ -z "$(find tmp -mindepth 2 ! -name lock)" ]; }
find_runner() { { grep -lsE "^PPid:\s$pid$" /proc/[0-9]*/status || :; } | cut -d/ -f3; }
can_test_docker() { # can_test_docker PART: reports the part as skipped if it cannot run
    if ! tier_includes full; then
        report_skip "$1: runs with tools/test.sh --full"
        return 1
    fi
    docker info >/dev/null 2>&1 || { report_skip "$1: Docker is not running"; return 1; }
}

write_scripted() { # write_scripted NAME STEPS: client "a" acquires a lock, and then the steps run
    cat >"$1.json" <<JSON
{"topology": {"nodes": 1}, "lock": {"ttl": "1m", "node_timeout": "10s"}, "workload": false,
 "clients": {"a": {}, "b": {}}, "steps": [{"do": "acquire", "client": "a"}, $2]}
JSON
}
write_workload() { # write_workload NAME STEPS
    cat >"$1.json" <<JSON
{"topology": {"nodes": 3}, "lock": {"node_timeout": "2s"},
 "workload": {"workers": 0, "renewers": 0, "probes": 2, "groups": ["left", "right"]}, "steps": [$2]}
JSON
}
write_scripted short '{"do": "release", "client": "a"}'
write_scripted endless '{"do": "acquire", "client": "b", "wait": "1h"}, {"sleep": "1h"}'

begin_step "credentials in arguments"
rejects 'redis://\*\*\*' run redis://user:secret@host
exits 1 grep -q secret out err
rejects "--password is not a valid option" run --password=secret
exits 1 grep -q secret out err

begin_step "invalid command lines"
rejects "usage: redlock-chaos run"
rejects "command 'begin': expected one of: run" begin
rejects "redlock-chaos list" run
rejects "unknown scenario 'nosuch'" run no-faults nosuch
rejects "unknown scenario 'nosuch'" show nosuch
rejects "jsonl" check
rejects "take no arguments" clean no-faults
rejects "--ttl applies only to" list --ttl 5s
rejects "redlock-chaos --help" run --nosuch no-faults
rejects "redlock-chaos --help" run no-faults --seed
rejects "'podman': expected one of: auto process docker" run no-faults --runtime podman
rejects "'two': expected one of: standard strict" run no-faults --mode two
for value in x -1 7x '' 18446744073709551616; do
    rejects "'$value': expected a number from 0" run no-faults --seed "$value"
done
rejects "'32': expected a number from 1 to 31" run no-faults --nodes 32
rejects "--ttl '5': .*unit" run no-faults --ttl 5
rejects "--duration '0': expected a duration" run no-faults --duration 0
rejects "expected a program" run no-faults --client ' '
rejects "remove --mode or --client" run no-faults --client true --mode strict
rejects "remove --nodes" run no-faults --node redis://127.0.0.1:1 --nodes 3
rejects "write a comma as %2C" run no-faults --node redis://user:1,2@127.0.0.1:1
rejects "--image applies to containers" run no-faults --runtime process --image redis
rejects "--server applies to local processes" run no-faults --image redis --server true
rejects "--cacert needs" run no-faults --node redis://127.0.0.1:1 --cacert ca.pem
rejects "needs --max-ttl" run no-faults --node redis://127.0.0.1:1 --mode strict

begin_step "help and documentation"
exits 0 harness --version
printed "^redlock-chaos [0-9]"
exits 0 harness --help
grep -oE -- '--[a-z-]+' out | while read -r option; do
    exits 0 grep -qF -- "*$option*" "$root/docs/man/redlock-chaos.1.md"
done
write_scripted unknown '{"do": "nosuch"}'
rejects "expected one of: none .* await-intercept$" run unknown.json
sed 's/.*one of: none //' err | tr ' ' '\n' | while read -r action; do
    exits 0 grep -qF "\`$action\`" "$root/docs/scenarios.md"
done

begin_step "list and show"
exits 0 harness list
printed "no-faults"
exits 0 harness list --json
printed '"name": "no-faults"'
exits 0 harness show split-brain
cmp out "$root/tools/chaos/scenarios/network/split-brain.json"

begin_step "invalid and skipped scenarios start nothing"
rejects 'unknown.json: steps\[1\].do: ' run --out unused short.json unknown.json
rejects "nosuch.json: No such file" run --out unused nosuch.json
rejects "must be smaller" run --out unused /dev/zero
exits 69 harness run --out unused kill-majority --node redis://127.0.0.1:1
printed "^skipped: kill-majority: .*only network and client faults"
[ ! -e unused ]
[ -z "$(ls tmp)" ]

begin_step "a mistake in the rules of grade starts nothing"
mkdir -p edited/bin
cp "$chaos" edited/bin
cp -rL "${chaos%/*}/../lib" "${chaos%/*}/../share" edited
edit_rules() { sed "$1" "$root/tools/chaos/grade/rules.json" >edited/share/redlock/rules.json; }
rejects_rules() { # rejects_rules SED_SCRIPT PATTERN
    edit_rules "$1"
    chaos=edited/bin/redlock-chaos rejects "rules.json: $2" grade --server /nosuch --out unused
}
rejects_rules 's/"needs": "renewal"/"needs": "extend renews"/' 'rule "renewal-checks-owner": needs: .*"renews"'
rejects_rules 's/"needs": "renewal"/"need": "renewal"/' 'rule "renewal-checks-owner": need: unknown field'
rejects_rules 's/"result": "fail"/"result": "failed"/' 'rule "exclusive-acquire": steps.1..result: .*"failed"'
rejects_rules 's/"result": "fail"/"results": "fail"/' 'rule "exclusive-acquire": steps.1..results: unknown field'
rejects_rules 's/"check-ttl"/"check-tll"/' 'rule "key-ttl": steps.1..do: .*"check-tll".* check-fence$'
rejects_rules 's/"between": "rival"/"between": "release"/' 'rule "atomic-acquire": steps.3..between: .*"release"'
rejects_rules 's/"ttl": "20s"/"ttl": "20"/' 'rule "validity-elapsed": ttl: "20": .*unit'
rejects_rules 's/"by": "200ms"/"by": 200/' 'rule "minority-errors": steps.1..by: expected a string'
rejects_rules 's/"overlap"/"middle"/' 'rule "majority-quorum": steps.0..nodes: .*"middle"'
rejects_rules 's/\[1, 2\]/[1, 6]/' 'rule "minority-errors": steps.0..nodes: .*from 1 to 5'
rejects_rules 's/"SCRIPT FLUSH"/["SCRIPT", "FLUSH"]/' 'rule "script-flush": steps.1..command: expected a string'
rejects_rules 's/"SCRIPT FLUSH"/"ECHO %s"/' 'rule "script-flush": steps.1..command: "ECHO %s"'
rejects_rules 's/, "command": "SCRIPT FLUSH"//' 'rule "script-flush": steps.1..command: .*required'
rejects_rules 's/"required"/"requried"/' 'expected .* "required"'
rejects_rules 's/"weak", "rules"/"weak", "rulez"/' 'group "robustness": expected'
rejects_rules '3s/,$//' 'line 4, column'
[ ! -e unused ]

begin_step "unusable output directories"
mkdir full empty
touch full/file
rejects "full is not an empty directory" run --out full short.json
rejects "choose another --out" run --out full/file short.json
exits 70 run_locally --out nosuch/below short.json
printed "nosuch/below: No such file or directory"
[ "$(ls full)" = file ]

begin_step "missing servers"
PATH=/nosuch exits 69 harness run --runtime docker --out missing short.json
printed "Docker is not available"
PATH=/nosuch exits 69 harness run --out missing short.json
printed "redis-server"
exits 69 harness run --server "$work/nosuch" --out missing short.json
printed "nosuch.*--server"
exits 69 run_locally --server true --out empty short.json
printed "not a Redis or Valkey server"
exits 69 harness run --node redis://user:secret@127.0.0.1:1 --out missing short.json
printed "127.0.0.1:1"
exits 1 grep -q secret out err
exits 69 harness run --node "redis://127.0.0.1:1,redis://127.0.0.1:2 redis://127.0.0.1:3" --out missing short.json
printed "cannot connect to node 1 at 127.0.0.1:1"
if can_test_docker "missing image"; then
    exits 69 harness run --runtime docker --image registry.invalid/nosuch:1 --out missing short.json
    printed "registry.invalid/nosuch:1.*--image"
fi
[ -d empty ]
[ ! -e missing ]
nothing_left

begin_step "Ctrl-C lets a helper program clean up"
cat >slow-server <<'SCRIPT'
#!/bin/sh
trap 'rm helper-file; exit' TERM
: >helper-file
while :; do sleep 1; done
SCRIPT
chmod +x slow-server
start_run --runtime process --server ./slow-server --out unused short.json
await test -e helper-file
kill -INT "$pid"
exits 130 wait "$pid"
[ ! -e helper-file ]
nothing_left

begin_step "unwritable standard output"
for command in --help --version list clean; do
    TMPDIR=$work/tmp exits 70 "$chaos" "$command" >/dev/full 2>err
    printed "^redlock-chaos: standard output: "
done

if ! tier_includes ci; then
    report_skip "scenarios and cleanup: runs with tools/test.sh --ci"
    exit 0
fi

begin_step "overrides, and checking a history again"
exits 0 run_locally --seed 7 --nodes 3 --ttl 50s --mode strict --out passed short.json
printed "seed 7"
printed "passed/report.html"
history=passed/01-short.jsonl
for setting in '"mode":"strict"' '"nodes":3' '"ttl_ms":50000'; do
    grep -q '"type":"run"' <(grep "${setting}[,}]" "$history")
done
grep -q 'run short.json --quick --nodes 3 --ttl 50s --mode strict --seed 7' passed/report.json
mv out summary
exits 0 harness check "$history"
diff summary out
exits 0 harness check --json "$history"
printed '"verdict": ?"pass"'

begin_step "a run does not share the default directory of another that began in the same second"
mkdir defaults
now=$(date +%s)
seq -f @%.0f "$now" $((now + 600)) | date -f - +defaults/redlock-chaos-%Y%m%d-%H%M%S | xargs mkdir -p
(cd defaults && exits 0 run_locally ../short.json)
[[ $(find defaults -name report.json) == defaults/redlock-chaos-*-*-2/report.json ]]

begin_step "a step of grade that lacks its lock or its nodes is inconclusive"
edit_rules 's/{"do": "acquire"}, {"do": "release"}/{"do": "release"}/; s/"needs": "quorum"/"needs": ""/'
chaos=edited/bin/redlock-chaos exits 2 harness grade release-deletes minority-errors --runtime process \
    --out incomplete --client "'$root/tests/chaos/adapter_variants.py' one-node"
printed 'step "release" needs a lock'
printed '"needs" must include quorum'

begin_step "a low soft limit on descriptors"
(ulimit -Sn 24 && exits 0 run_locally --nodes 3 --out descriptors short.json)

begin_step "damaged histories"
rejects "nosuch.jsonl: No such file or directory" check nosuch.jsonl
sed '5s/.*/garbage/' "$history" >broken
rejects "broken: line 5" check "$history" broken
[ ! -s out ]
head -c -10 "$history" >truncated
exits 2 harness check "$history" truncated

begin_step "every kind of expectation can fail"
write_scripted result '{"do": "acquire", "client": "b", "wait": "0"}'
write_scripted held '{"do": "check", "client": "a", "held": false}'
write_scripted votes '{"do": "await-votes", "client": "a", "can_vote": false, "within": "0"}'
write_scripted reply '{"do": "await-reply", "command": ["EXISTS", "job"], "reply": "0", "within": "0"}'
write_scripted early '{"do": "reset", "nodes": 1}, {"do": "await-votes", "client": "a", "not_before": "1h"}'
write_scripted metric '{"expect": {"metrics": {"acquire.ok": "> 1"}}}'
write_scripted error '{"expect": {"error": "OOM"}}'
write_scripted control '{"expect": {"violations": ["mutex"]}}'
write_workload available '{"do": "refuse", "nodes": "all", "for": "1s", "expect": {"available": true}}'
write_workload unavailable '{"phase": "p", "for": "2s", "expect": {"available": false}}'
write_workload only '{"phase": "p", "for": "2s", "expect": {"only": "left"}}'
write_scripted first '{"do": "release", "client": "a"}'
sed -i 's/"a": {}/"a": {"reaches": 1}/; s/"nodes": 1}/"nodes": 3}/; s/"client": "a"}/"client": "a", "wait": "0"}/' first.json
write_scripted precondition '{"do": "check", "client": "a", "held": false, "precondition": true}'
write_scripted overlap '{"do": "refuse", "nodes": 1, "client": "a"}, {"do": "flush", "nodes": 1},
    {"do": "acquire", "client": "b"}'
write_scripted failover '{"do": "kill", "nodes": [1, 2]}, {"do": "failover"}'
sed -i 's/"nodes": 1}/"nodes": 1, "replicas": 1}/' failover.json
failing=(available unavailable only result held votes reply early metric error control first)
exits 1 run_locally --jobs 4 --out failing "${failing[@]/%/.json}" {precondition,failover,overlap}.json
# Without the stalls, the verdicts are those of a quiet machine.
sed -i 's/"type":"stall"/"type":"link"/' failing/*.jsonl
exits 1 harness check failing/*.jsonl
for name in "${failing[@]}"; do
    printed "^$name +fail"
done
printed 'step 1: the acquire of "job" by client a returned "no_quorum", but the scenario expects "ok"$'
printed "^precondition +inconclusive"
printed "^failover +inconclusive"
printed "no running replica"
printed "^overlap +unsafe"

begin_step "a failed step names the time limit that stalls must have used up"
write_scripted waited '{"do": "acquire", "client": "b", "wait": "1100ms"}'
write_scripted awaited '{"do": "check", "client": "a", "held": false, "within": "20ms"}'
write_scripted taken '{"do": "flush", "nodes": 1}, {"do": "acquire", "client": "b", "result": "busy"}'
write_scripted ended '{"do": "flush", "nodes": 1}, {"do": "extend", "client": "a"}'
exits 1 run_locally --jobs 4 --out limits {waited,awaited,taken,ended}.json
for limit in waited=1100 awaited=20 taken=60000 ended=60000 result=1000 early=0 unavailable=0; do
    exits 0 grep -qE "\"met\":false.*\"limit_ms\":${limit#*=}[,}]" <(cat ./*/??-"${limit%=*}".jsonl)
done

begin_step "the end of a network fault leaves the link's other faults in effect"
write_overlapping() { # write_overlapping NAME LASTING BRIEF: LASTING must hold a's request until the heal
    write_scripted "$1" '{"client": "a", "nodes": 1, '"$2"'},
        {"do": "acquire", "client": "a", "key": "held", "async": true, "sleep": "200ms"},
        {"client": "a", "nodes": 1, '"$3"', "for": "10ms", "sleep": "200ms"},
        {"do": "await-reply", "command": ["EXISTS", "held"], "reply": "0", "within": "0"},
        {"do": "heal"}, {"do": "await-acquire", "client": "a", "key": "held"}'
}
write_overlapping other '"do": "partition"' '"do": "delay", "by": "1ms"'
write_overlapping same '"do": "partition", "direction": "requests"' '"do": "partition"'
write_overlapping trigger '"do": "intercept", "key": "held", "effect": "hold-request"' '"do": "partition"'
write_scripted undone '{"do": "slice", "nodes": 1, "bytes": 8}, {"do": "refuse", "nodes": 1, "for": "1ms"},
    {"do": "blackhole", "nodes": 1, "for": "1ms"}, {"do": "half-open", "nodes": 1, "for": "1ms"},
    {"do": "partition", "nodes": 1, "for": "1ms"}, {"do": "discard", "nodes": 1, "for": "1ms"},
    {"do": "reset", "nodes": 1, "probability": 1, "for": "1ms"}, {"do": "await-votes", "client": "b"},
    {"do": "delay", "nodes": 1, "client": "b", "by": "1m", "for": "1ms"},
    {"do": "intercept", "nodes": 1, "client": "b", "key": "free", "effect": "drop-reply", "for": "1ms"},
    {"do": "acquire", "client": "b", "key": "free"}'
passes overlapping --runtime process {other,same,trigger,undone}.json

begin_step "the end of a nested server fault leaves the earlier one in effect"
write_scripted rates '{"do": "clock-rate", "nodes": 1, "ppm": 1}, {"do": "clock-rate", "nodes": 1, "ppm": 2, "for": "1ms"}'
write_scripted cuts '{"do": "cut-replica"}, {"do": "cut-replica", "for": "1ms"}, {"do": "restart", "nodes": [1]},
    {"do": "await-reply", "command": ["INFO", "replication"], "reply": "connected_slaves:0", "within": "10s"}'
sed -i 's/"nodes": 1}/"nodes": 1, "replicas": 1}/' cuts.json
exits 0 run_locally --out nested rates.json cuts.json
[ "$(grep -o 'rate_ppb":[0-9]*' nested/01-rates.jsonl | cut -d: -f2 | xargs)" = "0 1000 2000 1000 0" ]

begin_step "clock faults work in a folder with a space, and never pass without the clock library"
moved="$work/a b"
mkdir -p "$moved/bin"
cp "$chaos" "$moved/bin"
cp -r "${chaos%/*}/../lib" "${chaos%/*}/../share" "$moved"
write_scripted suspend '{"do": "suspend-client", "client": "a", "for": "1ms"}'
write_scripted jump '{"do": "clock-jump", "nodes": 1, "by": "-1m"}'
run_moved() { TMPDIR=$moved "$moved/bin/redlock-chaos" run --runtime process "$@" >out 2>err </dev/null; }
exits 0 run_moved --out moved suspend.json jump.json
# The loader skips an empty library. The server gets the real one from a wrapper.
mv "$moved/lib/redlock/libredlock_clock_preload.so" clock.so
: >"$moved/lib/redlock/libredlock_clock_preload.so"
printf '#!/bin/sh\nLD_PRELOAD=%s exec redis-server "$@"\n' "$work/clock.so" >wrapper
chmod +x wrapper
exits 2 run_moved --out unloaded --server "$work/wrapper" suspend.json
printed "cannot suspend a, because it has not loaded"

begin_step "a fault acts on all of its nodes at once, and starts before the first"
write_scripted together '{"do": "restart", "nodes": "all"}'
exits 0 run_locally --nodes 3 --out together together.json
python3 - together/01-together.jsonl <<'PYTHON'
import json, sys
records = sorted(map(json.loads, open(sys.argv[1])), key=lambda record: record["t"])
states = [record["state"] for record in records if record["type"] in ("fault", "node")]
assert states[3:] == ["start"] + 3 * ["down"] + 3 * ["up"] + ["stop"], states
PYTHON

begin_step "the examples in the guide"
awk '/^```/ { file = "" } file { print >file } /^```json/ { file = "guide-" ++n ".json" }' "$root/docs/harness.md"
passes guide-2 --runtime process --node-timeout 10s guide-2.json
if tier_includes full; then
    passes guide-1 --runtime process guide-1.json
else
    report_skip "the guide's example with an availability threshold: runs with tools/test.sh --full"
fi

begin_step "a seed repeats the faults"
list_faults() { grep '"type":"fault"' "$1" | grep -oE '"(action|state)":"[a-z]*"|"nodes":[^]]*'; }
write_workload random '{"do": "random-partitions", "for": "2s"}'
passes seeded --runtime process --seed 3 --jobs 2 random.json ./random.json
[ "$(list_faults seeded/01-random.jsonl | wc -l)" -ge 12 ]
diff <(list_faults seeded/01-random.jsonl) <(list_faults seeded/02-random.jsonl)

begin_step "--node touches only the harness's own keys"
# The server logs any attempt to use another key or an administrative command.
port=$(python3 -c 'import socket; s = socket.socket(); s.bind(("127.0.0.1", 0)); print(s.getsockname()[1])')
redis-server --bind 127.0.0.1 --port "$port" --dir "$work" --save '' >server.log &
redis() { redis-cli -p "$port" -n 2 "$@"; }
await redis SET job-1 precious
redis ACL SETUSER tester on '>secret' '~*redlock-chaos:*' +@all -@dangerous -scan +info '+config|get' >/dev/null
# Redis 6 has no read-only key permissions.
[ "$(redis ACL SETUSER tester '%R~libredlock:*')" = OK ] || redis ACL SETUSER tester '~libredlock:*' >/dev/null
passes own --jobs 2 --node "redis://tester:secret@127.0.0.1:$port/2" \
    partition-majority pause-owner out-of-memory
printed "^skipped: out-of-memory"
printed " of 2 passed, 1 skipped"
[ -z "$(redis ACL LOG)" ] || { redis ACL LOG; false; }
[ "$(redis GET job-1)" = precious ]
exits 1 grep -rq secret own out err
only_user_key_remains() { [ "$(redis KEYS '*')" = job-1 ]; }
await only_user_key_remains

begin_step "--node in strict mode waits for the first quarantine, and leaves only the marker"
passes strict --node "redis://127.0.0.1:$port/2" --mode strict --ttl 5s --max-ttl 5s short.json
[ "$(redis DEL libredlock:marker)" = 1 ]
await only_user_key_remains

begin_step "--node gives the probes time to reach a distant server, and still sees its outage"
python3 - "$port" >relay-port 2>relay.log <<'PYTHON' &
import asyncio, sys
async def forward(reader, writer, delay_s):
    while data := await reader.read(65536):
        await asyncio.sleep(delay_s)
        writer.write(data)
    writer.close()
async def relay(reader, writer):
    replies, requests = await asyncio.open_connection("127.0.0.1", sys.argv[1])
    await asyncio.gather(forward(reader, requests, 0), forward(replies, writer, 0.1))
async def main():
    server = await asyncio.start_server(relay, "127.0.0.1", 0)
    print(server.sockets[0].getsockname()[1], flush=True)
    await server.serve_forever()
asyncio.run(main())
PYTHON
await test -s relay-port
write_workload distant '{"do": "refuse", "nodes": "all", "for": "1s", "expect": {"available": false}}'
passes distant --node "redis://127.0.0.1:$(cat relay-port)/2" --node-timeout 10s distant.json
# A probe's record has the time for which it was scheduled, whatever the load.
python3 - distant/01-distant.jsonl <<'PYTHON'
import json, sys
probes = [record for record in map(json.loads, open(sys.argv[1]))
          if record["type"] == "probe" and record["worker"] == "probe#1"]
assert probes[1]["t"] - probes[0]["t"] >= 290e6, probes
assert any(probe["result"] == "failed" for probe in probes), probes
PYTHON

begin_step "--node explains unsuitable nodes before the run"
redis ACL SETUSER tester -set >/dev/null
exits 69 harness run --node "redis://tester:secret@127.0.0.1:$port/2" --out unused short.json
printed "before any fault: .*NOPERM"

begin_step "a client that cannot start"
for client in /bin/false /nosuch/client; do
    rejects "client $client" run --client "$client" short.json
done
nothing_left

begin_step "Ctrl-C"
start_run --runtime process --out interrupted short.json endless.json
await printed 'endless: step 2/3, .* left'
[ "$(list_processes | wc -l)" -ge 5 ]
kill -INT "$pid"
exits 130 wait "$pid"
nothing_left
printed "^short +pass"
printed "1 of 1 passed, 1 unfinished"
[ -s interrupted/report.html ]
[ "$(find interrupted -name '*.jsonl')" = interrupted/01-short.jsonl ]

begin_step "SIGKILL of the main process"
start_run --runtime process --out orphaned endless.json
await printed 'endless: step 2'
kill -KILL "$pid"
exits 137 wait "$pid" 2>/dev/null
await nothing_left

begin_step "SIGKILL of a runner, and the clean command"
start_run --runtime process --out killed endless.json
await printed 'endless: step 2'
kill -KILL "$(find_runner)"
exits 70 wait "$pid"
await no_processes
exits 1 nothing_left
exits 0 harness clean
printed "$work/tmp"
nothing_left
exits 0 harness clean
printed "nothing to clean up"

begin_step "a full disk"
run_on_tmpfs() { # run_on_tmpfs MOUNT_OPTIONS: lists the remaining files in "remaining"
    mkdir -p disk
    # shellcheck disable=SC2016 # the inner shell expands them
    TMPDIR=$work/tmp unshare -m sh -c '
        mount -t tmpfs -o "$1" none disk && status=0 || exit 1
        "$2" run --runtime process --nodes 5 --out disk/out short.json || status=$?
        find disk -mindepth 1 | sort >remaining
        exit $status' sh "$1" "$chaos" >out 2>err </dev/null
}
if unshare -m true 2>/dev/null; then
    for limit in size=4k nr_inodes=2; do
        exits 70 run_on_tmpfs "$limit"
        printed "disk/out/01-short.jsonl: No space left on device"
        [ ! -s remaining ]
    done
    exits 70 run_on_tmpfs nr_inodes=3
    printed "disk/out/report.json: No space left on device"
    [ "$(tr '\n' ' ' <remaining)" = "disk/out disk/out/01-short.jsonl " ]
else
    report_skip "full disk: mounting a tmpfs needs root"
fi
nothing_left

if can_test_docker "container cleanup"; then
    begin_step "SIGTERM and SIGKILL with containers"
    list_containers() { docker ps --all --quiet --filter "name=-$runner-"; }
    for signal in TERM KILL; do
        start_run --runtime docker --out "docker-$signal" endless.json
        await printed 'endless: step 2'
        runner=$(find_runner)
        [ -n "$(list_containers)" ]
        if [ "$signal" = TERM ]; then
            kill -TERM "$pid"
            exits 143 wait "$pid"
        else
            kill -KILL "$runner"
            exits 70 wait "$pid"
            exits 0 harness clean
        fi
        [ -z "$(list_containers)" ]
        await nothing_left
    done
fi
begin_step "inconclusive runs"
for directory in "${inconclusive[@]}"; do
    "$root/tests/chaos/rerun.py" "$directory/report.json" env "REDLOCK_CHAOS=$chaos" "$root/tests/chaos/check_cli.sh"
done
echo "check_cli: finished"
