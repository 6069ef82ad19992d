#!/usr/bin/env bash
# usage: check_hiredis.sh SUITE
# Test the reply reader, which reads the parser's internals, with the hiredis of a Debian suite.
# Also run the tests that link or load hiredis by themselves, which must not take the system's.
set -euo pipefail

root=$(cd "$(dirname "$0")/../.." && pwd)
# shellcheck source=tests/support/support.sh
. "$root/tests/support/support.sh"
require_tier full
grep -qx ID=debian /etc/os-release || skip "needs Debian's packages"

build=${REDLOCK_BUILD_DIR:-$root/build/dev}/platforms/hiredis-$1
prefix=$("$root/tools/scripts/fetch-sysroot.sh" "hiredis-$1")
export PKG_CONFIG_PATH=$prefix/lib/pkgconfig LD_LIBRARY_PATH=$prefix/lib

cmake -S "$root" -B "$build" -G Ninja -DCMAKE_BUILD_TYPE=None -DREDLOCK_WERROR=ON \
    -DREDLOCK_BUILD_TESTS=ON -DREDLOCK_BUILD_HARNESS=OFF -DREDLOCK_BUILD_MANUALS=OFF
cmake --build "$build" --target test_unit_conn test_unit_conn_failures fuzz_replies test_integration_client \
    test_sweep_lifecycle redlock redlock_cli
if [[ $(ninja -C "$build" -t deps CMakeFiles/redlock_objects.dir/src/proto/reader.c.o) != *"$prefix"/* ||
    $(ninja -C "$build" -t query tests/test_sweep_lifecycle) != *"$prefix"/lib/libhiredis.a* ||
    $(env -u LD_LIBRARY_PATH ldd "$build/tests/test_unit_conn") != *"$prefix"/* ]]; then
    echo "check_hiredis: the build did not use the header and the library in $prefix" >&2
    exit 1
fi
REDLOCK_TEST_TIER=default ctest --test-dir "$build" --output-on-failure --no-tests=error \
    -R '^(unit.conn|unit.conn_failures|fuzz.replies|integration.client|sweep.lifecycle|scripts.check_(installed|readme))$'
echo "check_hiredis: hiredis $(pkg-config --modversion hiredis) passed"
