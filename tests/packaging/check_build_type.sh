#!/usr/bin/env bash
# usage: check_build_type.sh TYPE
# Build everything in a CMake build type, because warnings depend on the optimizer.
set -euo pipefail

root=$(cd "$(dirname "$0")/../.." && pwd)
# shellcheck source=tests/support/support.sh
. "$root/tests/support/support.sh"
require_tier full

build=${REDLOCK_BUILD_DIR:-$root/build/dev}/platforms/$1
cmake -S "$root" -B "$build" -G Ninja -DCMAKE_BUILD_TYPE="$1" -DREDLOCK_WERROR=ON \
    -DREDLOCK_BUILD_TESTS=ON -DREDLOCK_BUILD_MANUALS=OFF
cmake --build "$build" -- -k 0
