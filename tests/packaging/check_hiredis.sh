#!/usr/bin/env bash
# usage: check_hiredis.sh SUITE
# Test the reply reader, which reads the parser's internals, with the hiredis of a Debian suite.
set -euo pipefail

root=$(cd "$(dirname "$0")/../.." && pwd)
# shellcheck source=tests/support/support.sh
. "$root/tests/support/support.sh"
require_tier full
grep -qx ID=debian /etc/os-release || skip "needs Debian's packages"

build=${REDLOCK_BUILD_DIR:-$root/build/dev}/platforms/hiredis-$1
prefix=$("$root/tools/scripts/fetch-sysroot.sh" "hiredis-$1")
export PKG_CONFIG_PATH=$prefix/lib/pkgconfig

cmake -S "$root" -B "$build" -G Ninja -DCMAKE_BUILD_TYPE=None -DREDLOCK_WERROR=ON \
    -DREDLOCK_BUILD_TESTS=ON -DREDLOCK_BUILD_HARNESS=OFF -DREDLOCK_BUILD_MANUALS=OFF
cmake --build "$build" --target test_unit_conn test_unit_conn_failures fuzz_replies test_integration_client
if [[ $(ninja -C "$build" -t deps CMakeFiles/redlock_objects.dir/src/proto/reader.c.o) != *"$prefix"/* ||
    $(ldd "$build/tests/test_unit_conn") != *"$prefix"/* ]]; then
    echo "check_hiredis: the build did not use the header and the library in $prefix" >&2
    exit 1
fi
REDLOCK_TEST_TIER=default ctest --test-dir "$build" --output-on-failure --no-tests=error \
    -R '^(unit.conn|unit.conn_failures|fuzz.replies|integration.client)$'
echo "check_hiredis: hiredis $(pkg-config --modversion hiredis) passed"
