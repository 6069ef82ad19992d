#!/usr/bin/env bash
# Tests the output of tools/scripts/fetch-servers.sh, and that a failed download leaves no files.
# apt-get is replaced by a failing stub. The servers themselves are tested by
# tests/integration/test_server_versions.c.
set -euo pipefail

case ${1-} in
-h | --help)
    echo "usage: check_fetch_servers.sh"
    echo "Tests tools/scripts/fetch-servers.sh without a network."
    exit 0
    ;;
esac
# shellcheck source=tests/support/support.sh
. "$(dirname "$0")/../support/support.sh"
[ -z "${REDLOCK_TEST_TIER-}" ] || require_tier ci
root=${REDLOCK_SOURCE_DIR:-$(cd "$(dirname "$0")/../.." && pwd)}
servers=$root/tools/scripts/fetch-servers.sh
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
export REDLOCK_CACHE=$work/cache

fail() {
    echo "check_fetch_servers: $*" >&2
    exit 1
}
expect_run() { # expect_run STATUS WORDS ARGUMENTS...: check the exit status and output
    local status=0 wanted=$1 words=$2
    shift 2
    "$servers" "$@" >"$work/out" 2>"$work/err" </dev/null || status=$?
    [ "$status" = "$wanted" ] || fail "'$*' gives $status, not $wanted: $(cat "$work/err")"
    cat "$work/out" "$work/err" | grep -qF -- "$words" || fail "'$*' did not print '$words'"
}

expect_run 0 "usage: tools/scripts/fetch-servers.sh" --help
expect_run 64 "usage: tools/scripts/fetch-servers.sh"
expect_run 64 "unknown command 'fetch'" fetch
expect_run 64 "unknown flavour 'redis-1.0'" get redis-1.0
expect_run 64 "unknown flavour 'redis-8'" path redis-8
expect_run 64 "path takes one flavour" path
expect_run 0 "redis-8.6   not cached" list
expect_run 69 "tools/scripts/fetch-servers.sh get redis-8.6" path redis-8.6
[ ! -s "$work/out" ] || fail "path prints a program that is not cached"
[ ! -e "$REDLOCK_CACHE" ] || fail "a query created the cache"

# Make the package tools fail, as they would without a network.
mkdir "$work/bin"
printf '#!/bin/sh\necho "E: no network" >&2\nexit 100\n' >"$work/bin/apt-get"
printf '#!/bin/sh\nexit 100\n' >"$work/bin/apt-cache"
cp "$work/bin/apt-cache" "$work/bin/apt-config"
chmod 755 "$work"/bin/*
for tool in dpkg-deb dpkg; do
    command -v "$tool" >/dev/null || cp "$work/bin/apt-cache" "$work/bin/$tool"
done
PATH=$work/bin:$PATH REDLOCK_DEBIAN_MIRROR=http://mirror.invalid expect_run 69 "cannot fetch: redis-8.0 valkey-9.1" \
    get redis-8.0 valkey-9.1
[ "$(ls -A "$REDLOCK_CACHE/servers")" = .lock ] || fail "a failed get left files: $(ls -A "$REDLOCK_CACHE/servers")"

REDLOCK_CACHE=$work/a:b expect_run 69 "choose another directory" get redis-8.0
[ ! -e "$work/a:b" ] || fail "a rejected cache directory was created"

# Cached servers are used without network access.
for flavour in redis-6.0 redis-8.0 redis-8.6 valkey-8.1 valkey-9.1 redict-7.3; do
    program=$REDLOCK_CACHE/servers/$flavour/bin/${flavour%-*}-server
    mkdir -p "${program%/*}"
    printf '#!/bin/sh\n' >"$program"
    chmod 755 "$program"
    expect_run 0 "$program" path "$flavour"
    expect_run 0 "$program" list
done
PATH=$work/bin:$PATH expect_run 0 "$program" get
[ "$(wc -l <"$work/out")" = 6 ] || fail "get does not print all six"
echo "check_fetch_servers: passed"
