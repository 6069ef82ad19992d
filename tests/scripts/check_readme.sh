#!/usr/bin/env bash
# Compile or run the code blocks of README.md in a copy of the sources. The server's port is replaced,
# and /usr/local is redirected to a temporary folder.
#
# The default tier installs the existing build instead of compiling the library again. The ci tier
# runs the installation blocks and Docker Compose. With --quickstart, the full tier also runs
# tools/quickstart.sh, and then the harness.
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
    [ "$mode" != --quickstart ] || "$root/tools/scripts/dev-nodes.sh" stop || :
    # shellcheck disable=SC2046 # process IDs
    kill $(jobs -p) 2>/dev/null || :
    wait
    rm -rf "$work"
}
export XDG_RUNTIME_DIR=$work # holds the state of tools/scripts/dev-nodes.sh
trap clean_up EXIT
unset REDLOCK_MAX_TTL REDLOCK_NODES REDLOCK_PASSWORD

fail() {
    echo "check_readme: $*" >&2
    exit 1
}

# Set `port` to the first of five unused ports below the ephemeral range.
choose_ports() {
    local offset=0
    port=$((10000 + RANDOM % 10000))
    while [ "$offset" -lt 5 ]; do
        if (exec 3<>"/dev/tcp/127.0.0.1/$((port + offset))") 2>/dev/null; then
            port=$((port + 5)) offset=0
        else
            offset=$((offset + 1))
        fi
    done
}

# run_block N: run the Nth code block in this shell, so that its exports persist.
run_block() {
    echo "check_readme: block $1"
    # shellcheck source=/dev/null
    . "$work/block$1"
}

# These functions stand in for the commands that would change the system.
prefix=$work/usr/local
sudo() { DESTDIR=$work "$@"; }
ldconfig() { export LD_LIBRARY_PATH=$prefix/lib:$prefix/lib64${LD_LIBRARY_PATH:+:$LD_LIBRARY_PATH}; }
export PATH=$prefix/bin:$PATH PKG_CONFIG_PATH=$prefix/lib/pkgconfig:$prefix/lib64/pkgconfig${PKG_CONFIG_PATH:+:$PKG_CONFIG_PATH}

# These allow for an overloaded machine, on which doctor would rightly report slow nodes.
redlock() { command redlock --node-timeout 1m --connect-timeout 1m "$@"; }
cc() {
    command "${CC:-cc}" -std=c11 -Wall -Wextra -Werror -pedantic "$root/tests/examples/long_timeouts.c" \
        -Wl,--wrap=redlock_client_new "$@"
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
    redlock run -n report -- true || fail "the first attempt failed on the containers"
}

# Run the command in block 8, and compare the headings, verdicts and modes that it prints.
check_harness() {
    local command line
    command=$(sed -n 's/^\$ //p' "$work/block8")
    if ! docker info >/dev/null 2>&1; then
        report_skip "the README's harness command needs Docker for its containers"
        command=${command/--runtime docker/}
    fi
    $command >output || fail "the harness failed: $(cat output)"
    while read -r line; do
        grep -qF "${line:0:48}" output || fail "the harness printed: $(cat output)"
    done < <(sed 1d "$work/block8")
}

mkdir "$work/source"
for entry in "$root"/*; do
    [[ $entry == "$root"/build* || $entry == "$build" ]] || cp -R "$entry" "$work/source"
done
cd "$work/source"

words=$(wc -w <README.md)
[ "$words" -le 1000 ] || fail "README.md has $words words, but the limit is 1000; move details to a guide"

choose_ports
blocks=$(sed "s/:6379/:$port/" README.md | awk -v prefix="$work/block" '
    /^```/ { inside = !inside; count += inside; next }
    inside { print > (prefix count) }
    END { print count }')
[ "$blocks" -eq 8 ] || fail "README.md has $blocks code blocks, but the tests cover 8"
# tests/examples/check_cpp.py covers block 6.
cp "$work/block4" example.c

# tools/test.sh runs this test, so it can only be asked for its usage.
while read -r script _; do
    if [ "$script" != tools/test.sh ] && [ "$mode" = --quickstart ]; then
        # The script reuses these nodes, which keeps it away from the default ports.
        (choose_ports && tools/scripts/dev-nodes.sh start --runtime process --port "$port")
        "$script" </dev/null
    else
        "$script" --help >/dev/null
    fi
done <"$work/block1"
[ "$mode" != --quickstart ] || check_harness

if tier_includes ci; then
    # The README does not list Ninja.
    install -D /dev/stdin "$prefix/bin/ninja" <<<$'#!/bin/sh\nexit 127'
    run_block 2
    run_block 3
    sudo cmake --install build >/dev/null
    "$prefix/bin/redlock-chaos" --help >/dev/null
else
    cmake --install "$build" --prefix "$prefix" >/dev/null
    ldconfig
    report_skip "the installation blocks and Compose run with tools/test.sh --ci"
fi

redis-server --port "$port" --bind 127.0.0.1 --save "" --logfile "$work/redis.log" &
run_block 5 >output
grep -qx "step 15" output || fail "the example did not work beyond its TTL: $(cat output)"
run_block 7

./example >output 2>error &
example=$!
until redlock show -q report; do
    kill -0 "$example" || fail "the example ended without the lock: $(cat error)"
    sleep 0.1
done
redlock release --force report
! wait "$example" || fail "the example did not report the loss"
! grep -x "step 15" output || fail "the example kept working without the lock"
grep report error || fail "the example printed: $(cat error)"

if tier_includes ci; then
    check_compose
fi
