#!/bin/sh
# Checks the CMake project with its defaults, on a machine without Check, and as a subproject of an application.
set -eu

root=${REDLOCK_SOURCE_DIR:-$(cd "$(dirname "$0")/../.." && pwd)}
# shellcheck source=tests/support/support.sh
. "$root/tests/support/support.sh"
require_tier ci

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
export CMAKE_GENERATOR=Ninja
status=0

run() {
    "$@" >log 2>&1
}

fail() {
    tail -n 20 log
    echo "check_build: $*" >&2
    status=1
}

configure_with_only_hiredis() {
    run env PKG_CONFIG_PATH= PKG_CONFIG_LIBDIR="$work/pkgconfig" \
        cmake -S "$root" -B minimal -DCMAKE_DISABLE_FIND_PACKAGE_OpenSSL=ON "$@"
}

configure_parent() {
    run cmake -S "$root/tests/scripts/parent" -B parent "$@"
}

mkdir pkgconfig
cp "$(pkg-config --variable=pcfiledir hiredis)/hiredis.pc" pkgconfig
configure_with_only_hiredis || fail "the default build needs more than hiredis"
if configure_with_only_hiredis -DREDLOCK_BUILD_TESTS=ON; then
    fail "tests were requested and silently left out"
fi

run cmake -S "$root" -B plain || fail "cannot configure the default build"
programs=$(ninja -C plain -t targets all | sed -nE 's/: C_(EXECUTABLE|MODULE_LIBRARY)_LINKER.*//p' | grep -v /static/)
[ "$programs" = tools/redlock ] || fail "the default build has these programs: $programs"
run cmake plain -DREDLOCK_FORCE_POSIX=ON -DREDLOCK_WERROR=ON -DCMAKE_BUILD_TYPE=None
run cmake --build plain --target redlock_cli || fail "the fallbacks for other POSIX systems do not compile"
! nm plain/libredlock.a | grep -q redlock__lease_check || fail "a build without tests and NDEBUG checks the invariants"

if configure_parent -DHIREDIS_LAST=ON || ! grep -q 'Add hiredis before libredlock' log; then
    fail "two copies of hiredis were not reported"
fi
configure_parent -DHIREDIS_LAST=OFF || fail "cannot configure the parent"
run cmake --build parent || fail "cannot build the parent"
run parent/app || fail "cannot run the parent"
[ "$(cat parent/library_type)" = STATIC_LIBRARY ] || fail "the library is not static by default"
nm parent/redlock/libredlock.a | grep -q vendoredReaderFree || fail "the system's hiredis.h was used"
run cmake --install parent --prefix prefix || fail "cannot install the parent"
[ "$(find prefix ! -type d)" = prefix/bin/app ] || fail "libredlock installed files into the parent"

configure_parent -DBUILD_SHARED_LIBS=ON -DREDLOCK_BUILD_CLI=ON -DREDLOCK_BUILD_HARNESS=ON || fail "cannot configure a shared build"
run cmake --build parent --target app || fail "cannot link with the parent's shared hiredis"
[ "$(cat parent/library_type)" = SHARED_LIBRARY ] || fail "BUILD_SHARED_LIBS was ignored"
run cmake --install parent --prefix prefix || fail "cannot install the parent with tools enabled"
[ "$(find prefix ! -type d)" = prefix/bin/app ] || fail "the tools installed files into the parent"
exit "$status"
