#!/bin/sh
# Installs the build into an empty prefix and uses it from an application: pkg-config, static
# linking, CMake and C++. Also checks the installed guides.
set -eu

case ${1-} in
-h | --help)
    cat <<'USAGE'
usage: REDLOCK_BUILD_DIR=build/dev check_installed.sh
Installs REDLOCK_BUILD_DIR (already built) into a temporary prefix and builds consumers of it.
Exit 0: all of them build, run and print the version. Exit 1: the last lines name the failure.
USAGE
    exit 0
    ;;
esac
root=${REDLOCK_SOURCE_DIR:-$(cd "$(dirname "$0")/../.." && pwd)}
build=${REDLOCK_BUILD_DIR:-$root/build/dev}
cc=${CC:-cc}
cxx=${CXX:-c++}
strict='-Wall -Wextra -Werror -pedantic'

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
prefix=$work/prefix
step=setup
begin_step() {
    step=$*
    echo "check_installed: $step"
}
fail() {
    echo "check_installed: $step: $*" >&2
    exit 1
}

begin_step "install"
[ -f "$build/cmake_install.cmake" ] ||
    fail "$build is not a build directory; run: cmake --preset dev && cmake --build --preset dev"
if ! cmake --install "$build" --prefix "$prefix" >"$work/log" 2>&1; then
    cat "$work/log"
    fail "cmake --install failed"
fi
libdir=$(dirname "$(find "$prefix" -name 'libredlock.a')")
generator=$(sed -n 's/^CMAKE_GENERATOR:INTERNAL=//p' "$build/CMakeCache.txt")
version=$(sed -nE 's/^project\(redlock VERSION ([0-9.]+).*/\1/p' "$root/CMakeLists.txt")
export PKG_CONFIG_PATH="$libdir/pkgconfig${PKG_CONFIG_PATH:+:$PKG_CONFIG_PATH}"
library_path=$libdir${LD_LIBRARY_PATH:+:$LD_LIBRARY_PATH}
diff -r "$root/include" "$prefix/include" || fail "the installed headers differ from those in include/"
[ "$(pkg-config --modversion redlock)" = "$version" ] || fail "redlock.pc does not have version $version"

expect_version() { # expect_version COMMAND...: must print the project's version
    output=$("$@") || fail "$* did not run"
    [ "$output" = "$version" ] || fail "$1 printed '$output', not '$version'"
}

# shellcheck disable=SC2086,SC2046 # flags are lists of words
{
    begin_step "shared library by pkg-config"
    $cc -std=c11 $strict "$root/tests/scripts/consumer/main.c" -o "$work/shared" $(pkg-config --cflags --libs redlock)
    expect_version env LD_LIBRARY_PATH="$library_path" "$work/shared"
    readelf -d "$work/shared" | grep -q 'NEEDED.*\[libredlock\.so\.1\]' || fail "the program does not link to libredlock.so.1"

    begin_step "static library by pkg-config --static"
    mkdir "$work/static"
    cp -r "$prefix" "$work/static/prefix" # moved, and without the shared library
    rm "$work/static/prefix/${libdir#"$prefix"/}"/libredlock.so*
    $cc -std=c11 $strict "$root/tests/scripts/consumer/main.c" -o "$work/static/main" \
        $(PKG_CONFIG_PATH="$work/static/prefix/${libdir#"$prefix"/}/pkgconfig:$PKG_CONFIG_PATH" pkg-config --static --cflags --libs redlock)
    expect_version "$work/static/main"

    begin_step "the library stays loaded, for the sake of its name lookups"
    $cc -shared -fPIC "$root/tests/scripts/consumer/main.c" -o "$work/static/plugin.so" \
        $(PKG_CONFIG_PATH="$work/static/prefix/${libdir#"$prefix"/}/pkgconfig:$PKG_CONFIG_PATH" pkg-config --static --cflags --libs redlock)
    for file in "$libdir/libredlock.so" "$work/static/plugin.so"; do
        readelf -d "$file" | grep -q NODELETE || fail "dlclose() can unload $file"
    done

    begin_step "CMake package"
    if ! { cmake -S "$root/tests/scripts/consumer" -B "$work/cmake" -G "$generator" -DCMAKE_PREFIX_PATH="$prefix" -DCMAKE_C_COMPILER="$cc" &&
        cmake --build "$work/cmake"; } >"$work/log" 2>&1; then
        cat "$work/log"
        fail "find_package(redlock) does not work"
    fi
    expect_version "$work/cmake/consumer"
    expect_version "$work/cmake/consumer_static"

    # The consumer asks for 1.0. The installed version file is made to describe other releases.
    begin_step "CMake package of a later release"
    version_file=$(find "$prefix" -name redlockConfigVersion.cmake)
    cp "$version_file" "$work/version.cmake"
    configure_with_release() { # configure_with_release VERSION
        sed "s/\"$version\"/\"$1\"/" "$work/version.cmake" >"$version_file"
        grep -qF "\"$1\"" "$version_file" || fail "$version_file does not name version $version"
        cmake "$work/cmake" -DCMAKE_FIND_USE_CMAKE_SYSTEM_PATH=OFF -DCMAKE_FIND_USE_SYSTEM_ENVIRONMENT_PATH=OFF >"$work/log" 2>&1
    }
    configure_with_release 1.99.0 || fail "version 1.99.0 was refused: $(cat "$work/log")"
    ! configure_with_release 2.0.0 || fail "version 2.0.0 was accepted"
    grep -qF 'version: 2.0.0' "$work/log" || fail "version 2.0.0 failed for another reason: $(cat "$work/log")"
    cp "$work/version.cmake" "$version_file"

    begin_step "header as C++17"
    printf '#include <redlock.hpp>\n#include <redlock_admin.h>\nint main() { return redlock_version() == nullptr; }\n' >"$work/main.cpp"
    $cxx -std=c++17 $strict "$work/main.cpp" -o "$work/cpp" $(pkg-config --cflags --libs redlock)
    LD_LIBRARY_PATH="$library_path" "$work/cpp" || fail "the C++ program did not run"

    begin_step "header before C++17"
    printf '#include <redlock.hpp>\nint main() { redlock::client client("a"); }\n' >"$work/old.cpp"
    ! $cxx -std=c++14 -fsyntax-only "$work/old.cpp" $(pkg-config --cflags redlock) 2>"$work/errors" || fail "it compiled"
    grep -m1 'error:' "$work/errors" | grep -qF -- -std=c++17 || fail "the first error has no remedy: $(cat "$work/errors")"
    ! grep 'error:' "$work/errors" | grep -vF C++17 || fail "there are unrelated errors"

    begin_step "header as strict C11, included first and twice"
    printf '#include <redlock.h>\n#include <redlock.h>\n' >"$work/header.c"
    $cc -std=c11 $strict -Wstrict-prototypes -Wconversion -fsyntax-only "$work/header.c" $(pkg-config --cflags redlock)
}

if [ -x "$prefix/bin/redlock-chaos" ]; then
    begin_step "fault-injection harness"
    for file in docker-compose.yml rules.json adapters/README.md adapters/textbook.py adapters/redis_py.py; do
        [ -f "$prefix/share/redlock/$file" ] || fail "there is no share/redlock/$file"
    done
    [ -x "$prefix/libexec/redlock/redlock-chaos-mutant" ] || fail "there is no redlock-chaos-mutant"
    [ -f "$libdir/redlock/libredlock_clock_preload.so" ] || fail "the clock library is missing"
    # The harness must find its helper files after the prefix has been moved.
    mkdir "$work/moved"
    cp -r "$prefix" "$work/moved/prefix"
    status=0
    "$work/moved/prefix/bin/redlock-chaos" run --quick --quiet --runtime process --out "$work/report" split-brain \
        >"$work/log" 2>&1 || status=$?
    if [ "$status" -ne 0 ]; then
        cat "$work/log"
        fail "redlock-chaos: exit status $status"
    fi
fi

begin_step "guides"
guides=$prefix/share/doc/redlock
cmp "$root/README.md" "$guides/README.md" || fail "the README is not installed"
diff -r -x man -x __pycache__ "$root/docs" "$guides/docs" || fail "the installed guides differ from those in docs/"
entries=$(cd "$guides" && find . -mindepth 1 -maxdepth 1 ! -name '*.md' ! -name LICENSE ! -name docs)
[ -z "$entries" ] || fail "these are not documents: $entries"
"$root/tests/scripts/check_links.py" "$guides" || fail "add the targets of these links to tools/cmake/Guides.cmake"

echo "check_installed: passed, version $version"
