#!/bin/sh
# Build the Debian packages.
set -eu

case ${1-} in
-h | --help)
    cat <<'USAGE'
usage: tools/scripts/build-packages.sh [DIRECTORY] [CMAKE-OPTION...]
Install missing dependencies, and build the packages libredlock1, libredlock-dev, redlock-cli and
redlock-harness in DIRECTORY (default: build/package).
USAGE
    exit 0
    ;;
esac

root=$(cd "$(dirname "$0")/../.." && pwd)
build=$root/build/package
case ${1-} in [!-]*) build=$1; shift ;; esac

"$root/tools/scripts/install-deps.sh" --for package
umask 022
# Debian's flags add hardening, and keep the path of the sources out of the binaries.
export DEB_BUILD_MAINT_OPTIONS=hardening=+all
CFLAGS=$(cd "$root" && echo "$(dpkg-buildflags --get CPPFLAGS) $(dpkg-buildflags --get CFLAGS)")
LDFLAGS=$(dpkg-buildflags --get LDFLAGS)
export CFLAGS LDFLAGS
cmake -S "$root" -B "$build" -G Ninja -DCPACK_GENERATOR=DEB -DCMAKE_INSTALL_PREFIX=/usr -DREDLOCK_BUILD_HARNESS=ON "$@"
rm -f "$build"/*.deb
cmake --build "$build" --target package
