#!/bin/sh
# Checks the paths in redlock.pc with relative and absolute installation directories.
set -eu

root=${REDLOCK_SOURCE_DIR:-$(cd "$(dirname "$0")/../.." && pwd)}
work=$(realpath "$(mktemp -d)")
trap 'rm -rf "$work"' EXIT
mkdir "$work/the prefix"
cd "$work/the prefix"
status=0

expect_directory() { # expect_directory OPTION DIRECTORY: the option's first flag must name it
    flag=$(PKG_CONFIG_PATH="$(realpath "$libdir")/pkgconfig:${PKG_CONFIG_PATH-}" pkg-config "$1" redlock |
        xargs printf '%s\n' | sed -n 1p)
    if [ "$(realpath -m "${flag#-?}")" != "$(realpath -m "$2")" ]; then
        echo "check_pkg_config: with '$libdir' and '$includedir', $1 gives '$flag'" >&2
        status=1
    fi
}

for libdir in lib/arch "$work/the libraries"; do
    for includedir in include "$work/the headers"; do
        cmake -S "$root" -B "$work/build" -G Ninja -DREDLOCK_BUILD_CLI=OFF -DREDLOCK_BUILD_MANUALS=OFF \
            -DCMAKE_INSTALL_PREFIX="$PWD" -DCMAKE_INSTALL_LIBDIR:PATH="$libdir" \
            -DCMAKE_INSTALL_INCLUDEDIR:PATH="$includedir" >/dev/null
        mkdir -p "$libdir/pkgconfig"
        cp "$work/build/redlock.pc" "$libdir/pkgconfig"
        expect_directory --libs-only-L "$libdir"
        expect_directory --cflags-only-I "$includedir"
    done
done
exit "$status"
