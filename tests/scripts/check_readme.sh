#!/usr/bin/env bash
# Compile or run the code blocks of README.md in a copy of the sources, with a temporary HOME.
#
# The default tier installs the existing build instead of compiling the library again. The ci tier
# runs the installation block and Docker Compose. With --quickstart, the full tier also runs
# tools/quickstart.sh.
set -euo pipefail

root=${REDLOCK_SOURCE_DIR:-$(cd "$(dirname "$0")/../.." && pwd)}
build=${REDLOCK_BUILD_DIR:-$root/build/dev}
# shellcheck source=tests/support/support.sh
. "$root/tests/support/support.sh"

mode=${1-}
[ "$mode" != --quickstart ] || require_tier full

work=$(mktemp -d)
compose=()
clean_up() {
    [ ${#compose[@]} -eq 0 ] || "${compose[@]}" down -v -t 0 || :
    "$root/tools/scripts/dev-nodes.sh" stop || :
    rm -rf "$work"
}
export XDG_RUNTIME_DIR=$work # holds the state of tools/scripts/dev-nodes.sh
trap clean_up EXIT
unset REDLOCK_MAX_TTL REDLOCK_PASSWORD

fail() {
    echo "check_readme: $*" >&2
    exit 1
}

# Set `port` to the first of five unused ports below the ephemeral range.
choose_ports() {
    local offset=0
    port=$((10000 + RANDOM % 9000))
    while [ "$offset" -lt 5 ]; do
        if (exec 3<>"/dev/tcp/127.0.0.1/$((port + offset))") 2>/dev/null; then
            port=$((port + 5)) offset=0
        else
            offset=$((offset + 1))
        fi
    done
}

# start_nodes COUNT: replace the running nodes with new ones.
start_nodes() {
    tools/scripts/dev-nodes.sh stop
    choose_ports
    tools/scripts/dev-nodes.sh start --runtime process --port "$port" --count "$1"
    REDLOCK_NODES=$(tools/scripts/dev-nodes.sh nodes)
    export REDLOCK_NODES
}

# run_block N: run the Nth code block in this shell, so that its exports persist.
run_block() {
    echo "check_readme: block $1"
    # shellcheck source=/dev/null
    . "$work/block$1"
}

expect_first_attempt_succeeds() {
    local output
    output=$(./example) || fail "the example failed on $REDLOCK_NODES"
    [ "$output" = "lock acquired" ] || fail "the example printed: $output"
}

check_compose() {
    local i image=${REDLOCK_IMAGE:-redis:8}
    docker image inspect "$image" >/dev/null 2>&1 || image=redlock-redis:local
    if ! docker image inspect "$image" >/dev/null 2>&1; then
        report_skip "Compose needs Docker and a Redis image; run tools/scripts/build-image.sh"
        return
    elif docker compose version >/dev/null 2>&1; then
        compose=(docker compose -p "redlock-readme-$$")
    elif command -v docker-compose >/dev/null; then
        compose=(docker-compose -p "redlock-readme-$$")
    else
        report_skip "Docker Compose is not installed"
        return
    fi
    choose_ports
    export REDLOCK_IMAGE=$image REDLOCK_NODES=
    for i in 1 2 3 4 5; do
        export "REDLOCK_PORT_$i=$((port + i - 1))"
        REDLOCK_NODES+=" redis://127.0.0.1:$((port + i - 1))"
    done
    "${compose[@]}" up -d
    # In the foreground, `up` prints this line for each server. Wait for it as a user would.
    local deadline=$((SECONDS + 120))
    until [ "$("${compose[@]}" logs | grep -c 'Ready to accept connections')" -eq 5 ]; do
        [ "$SECONDS" -lt "$deadline" ] || fail "the containers did not start"
    done
    expect_first_attempt_succeeds
}

mkdir "$work/source"
for entry in "$root"/*; do
    [[ $entry == "$root"/build* || $entry == "$build" ]] || cp -R "$entry" "$work/source"
done
cd "$work/source"

blocks=$(awk -v prefix="$work/block" '
    /^```/ { inside = !inside; count += inside; next }
    inside { print > (prefix count) }
    END { print count }' README.md)
[ "$blocks" -eq 6 ] || fail "README.md has $blocks code blocks, but this test covers 6"
cp "$work/block2" example.c

# The blocks reuse these nodes, which keeps the test away from the default ports.
start_nodes 5

# tools/test.sh runs this test, so it can only be asked for its usage.
while read -r script _; do
    if [ "$script" != tools/test.sh ] && [ "$mode" = --quickstart ]; then
        "$script" </dev/null
    else
        "$script" --help >/dev/null
    fi
done <"$work/block1"

real_home=$HOME
export HOME=$work
if tier_includes ci; then
    run_block 3
else
    cmake --install "$build" --prefix "$HOME/.local" >/dev/null
    [ -d "$HOME/.local/lib" ] || ln -s lib64 "$HOME/.local/lib"
    report_skip "the installation block and Compose run with tools/test.sh --ci"
fi
run_block 4
HOME=$real_home
"${CC:-cc}" -std=c11 -Wall -Wextra -Werror -pedantic -fsyntax-only -I"$work/.local/include" example.c

# Allow for an overloaded machine, on which doctor would rightly report slow nodes.
redlock() {
    command redlock --node-timeout 1m --connect-timeout 1m "$@"
}
run_block 5
run_block 6
unset REDLOCK_MAX_TTL

for count in 1 3 5; do
    start_nodes "$count"
    expect_first_attempt_succeeds
done

redlock acquire --ttl 1h report >/dev/null
for nodes in "$REDLOCK_NODES" ""; do
    status=0
    message=$(REDLOCK_NODES=$nodes ./example 2>&1) || status=$?
    [[ $status -eq 1 && -n $message ]] || fail "the example did not report an error: $status"
done

if tier_includes ci; then
    check_compose
fi
