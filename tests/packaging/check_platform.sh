#!/usr/bin/env bash
# usage: check_platform.sh musl|i686|aarch64
# Build the library and the CLI for another platform, and use them against real servers.
set -euo pipefail

root=$(cd "$(dirname "$0")/../.." && pwd)
# shellcheck source=tests/support/support.sh
. "$root/tests/support/support.sh"
require_tier full

platform=$1
build=${REDLOCK_BUILD_DIR:-$root/build/dev}/platforms/$platform

fail() {
    echo "check_platform: $platform: $*" >&2
    exit 1
}

case $platform in
musl) sysroot_name=musl cc=musl-gcc multiarch='' emulator='' loader=ld-musl tls=OFF ;;
i686) sysroot_name=i386 cc=i686-linux-gnu-gcc multiarch=i386-linux-gnu emulator=qemu-i386 loader=ld-linux.so.2 tls=ON ;;
aarch64) sysroot_name=arm64 cc=aarch64-linux-gnu-gcc multiarch=aarch64-linux-gnu emulator=qemu-aarch64 loader=ld-linux-aarch64 tls=ON ;;
*) fail "unknown platform" ;;
esac
grep -qx ID=debian /etc/os-release || skip "needs Debian's packages"
for tool in $cc $emulator; do
    command -v "$tool" >/dev/null || skip "needs $tool; run tools/scripts/install-deps.sh --for full"
done
sysroot=$("$root/tools/scripts/fetch-sysroot.sh" "$sysroot_name")
libraries=$sysroot/usr/lib/$multiarch

build_for_target() {
    PKG_CONFIG_PATH='' PKG_CONFIG_LIBDIR=$libraries/pkgconfig PKG_CONFIG_SYSROOT_DIR=$sysroot \
        cmake -S "$root" -B "$build" -G Ninja -DCMAKE_SYSTEM_NAME=Linux -DCMAKE_C_COMPILER="$cc" \
        -DCMAKE_FIND_ROOT_PATH="$sysroot" -DCMAKE_FIND_ROOT_PATH_MODE_LIBRARY=ONLY -DCMAKE_BUILD_TYPE=None \
        -DCMAKE_C_FLAGS="-O0 -isystem $sysroot/usr/include -isystem $sysroot/usr/include/$multiarch" \
        -DREDLOCK_WERROR=ON -DREDLOCK_TLS="$tls" -DREDLOCK_BUILD_MANUALS=OFF
    cmake --build "$build" -- -k 0
    "$cc" -I"$root/include" "$root/tests/packaging/app/lock.c" -o "$build/lock" \
        -L"$build" -lredlock -Wl,-rpath,"$build" -Wl,-rpath-link,"$libraries"
    [[ $(readelf -l "$build/tools/redlock") == *"$loader"* ]] || fail "the CLI does not use $loader"
    if [ "$platform" = i686 ] && readelf -W --dyn-syms "$build/tools/redlock" | grep -E ' (f?stat|readdir)@'; then
        fail "these functions cannot handle 64-bit inode numbers"
    fi
}

run_on_target() {
    if [ -n "$emulator" ]; then
        "$emulator" -L "$sysroot" "$@"
    else
        LD_LIBRARY_PATH=$libraries "$@"
    fi
}

redlock() {
    run_on_target "$build/tools/redlock" --node-timeout 1m --connect-timeout 1m "$@"
}

expect_status() { # expect_status STATUS COMMAND...
    local status=0
    "${@:2}" || status=$?
    [ "$status" -eq "$1" ] || fail "'${*:2}' exited with $status instead of $1"
}

dev_nodes() {
    "$root/tools/scripts/dev-nodes.sh" "$@" --dir "$work/nodes"
}

build_for_target

work=$(mktemp -d)
trap 'dev_nodes stop; rm -rf "$work"' EXIT
port=$((19100 + RANDOM % 800))
dev_nodes start --runtime process --count 3 --port "$port"
# A host name also exercises the resolver thread.
REDLOCK_NODES=$(dev_nodes nodes | sed 's/127.0.0.1/localhost/')
export REDLOCK_NODES
unset REDLOCK_MAX_TTL REDLOCK_PASSWORD

run_on_target "$build/lock"

ticket=$(redlock acquire --ttl 1h --label "$platform" job)
[[ $(for i in 0 1 2; do redis-cli -p $((port + i)) get job; done) == *":$platform"* ]] ||
    fail "the nodes do not store the lock"
expect_status 75 redlock acquire --ttl 1h job
expect_status 75 redlock acquire --ttl 1h --wait 1s job
[[ $(redlock list --json) == *"\"$platform\""* ]] || fail "list does not show the owner"
[[ $(redlock doctor --json || :) == *"127.0.0.1:$((port + 2))"* ]] || fail "doctor printed no report"
redlock extend job "$ticket"
redlock release job "$ticket"
expect_status 42 redlock run --ttl 1h job -- sh -c 'exit 42'
expect_status 64 redlock run --no-such-option job -- true

first=$(redlock run --ttl 1h --fence job -- printenv REDLOCK_FENCE)
dev_nodes kill 3
second=$(redlock run --ttl 1h --fence job -- printenv REDLOCK_FENCE)
((first > 2 ** 32 && second > first)) || fail "the fencing tokens are $first and $second"
echo "check_platform: $platform passed"
