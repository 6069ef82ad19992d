#!/bin/sh
# Install the missing build or test dependencies.
set -eu

usage() {
    cat <<'USAGE'
usage: tools/scripts/install-deps.sh [--for build|test|ci|full|package|image]
Install missing dependencies with the system's package manager.
  --for build   the library, the tools and local Redis nodes (the default)
  --for test    also the dependencies of tools/test.sh: Check, g++, binutils, openssl and Python
  --for ci      also those of tools/test.sh --ci: clang, clang-format, clang-tidy, cppcheck, shellcheck,
                Chromium, Go, redis-py, twemproxy, HAProxy, SQLite, PostgreSQL and libuv
  --for full    also those of tools/test.sh --full: Valgrind, Doxygen, abidiff, cross compilers
                and QEMU
  --for package the dependencies of tools/scripts/build-packages.sh
  --for image   only the dependencies of tools/scripts/build-image.sh
Needs root or sudo without a password on a system with apt. Elsewhere it installs nothing and
prints the command to type. For build and test, libjs-d3 is optional. For build, so are the
libraries for static linking.
Exit status: 0 success, 64 usage error, 69 required packages are still missing.
USAGE
}

purpose=build
while [ $# -gt 0 ]; do
    case $1 in
    -h | --help) usage; exit 0 ;;
    --for) [ $# -ge 2 ] || { usage >&2; exit 64; }; purpose=$2; shift ;;
    --for=*) purpose=${1#--for=} ;;
    *) usage >&2; exit 64 ;;
    esac
    shift
done
case $purpose in build | test | ci | full | package | image) ;; *) usage >&2; exit 64 ;; esac

missing=
want() { # want PACKAGES TEST...: PACKAGES are missing if the command TEST fails
    packages=$1
    shift
    "$@" >/dev/null 2>&1 || missing="$missing $packages"
}
has_libc() { # has_libc COMPILER
    echo '#include <stdio.h>' | "$1" -E - 2>/dev/null
}
has_openssl_dependencies() { # those of a static OpenSSL, which libssl-dev does not install
    flags=$(pkg-config --static --libs openssl) || return
    # shellcheck disable=SC2086 # a list of words
    echo 'int main(void) { return 0; }' | cc -x c -o /dev/null - $flags
}
has_libfuzzer() {
    ls "$(clang -print-runtime-dir)"/libclang_rt.fuzzer*
}
has_daemon() {
    command -v "$1" || [ -x "/usr/sbin/$1" ]
}
has_postgresql() {
    command -v initdb || ls /usr/lib/postgresql/*/bin/initdb
}
has_browser() {
    command -v chromium || command -v chromium-browser || command -v google-chrome
}

if [ "$purpose" = image ]; then
    want debootstrap command -v debootstrap
else
    want cmake command -v cmake
    want make command -v make # the default generator of CMake
    want ninja-build command -v ninja
    want pkg-config command -v pkg-config
    want "gcc libc6-dev" has_libc cc
    want libhiredis-dev pkg-config --exists "hiredis >= 0.14.1"
    want libssl-dev pkg-config --exists "openssl >= 1.1.1"
    want libjansson-dev pkg-config --exists "jansson >= 2.13"
    if command -v apt-get >/dev/null; then # other systems package these differently, or not at all
        want libjs-d3 ls /usr/share/javascript/d3/d3.min.js
        want "zlib1g-dev libzstd-dev" has_openssl_dependencies
        case $(pkg-config --static --libs openssl 2>/dev/null) in *jitterentropy*) # recent Ubuntu
            want libjitterentropy3-dev has_openssl_dependencies ;;
        esac
    fi
    want redis-server command -v redis-server
    want redis-tools command -v redis-cli
fi
case $purpose in test | ci | full)
    want gcc command -v gcc
    want g++ command -v c++
    want binutils command -v readelf
    want check pkg-config --exists check
    want openssl command -v openssl
    want python3 command -v python3
    ;;
esac
case $purpose in ci | full)
    want clang command -v clang
    want clang-format command -v clang-format
    want clang-tidy command -v clang-tidy
    want golang-go command -v go
    want python3-redis /usr/bin/python3 -c "import redis"
    want chromium has_browser
    want cppcheck command -v cppcheck
    want shellcheck command -v shellcheck
    want nutcracker has_daemon nutcracker
    want haproxy has_daemon haproxy
    want spin command -v spin
    want iptables has_daemon iptables
    want jq command -v jq
    want zsh command -v zsh
    want libsqlite3-dev pkg-config --exists sqlite3
    want libuv1-dev pkg-config --exists libuv
    want libpq-dev pkg-config --exists libpq
    want postgresql has_postgresql
    ;;
esac
case $purpose in package | full)
    want doxygen command -v doxygen
    want lowdown command -v lowdown
    want python3 command -v python3
    want dpkg-dev command -v dpkg-shlibdeps
    want file command -v file
    ;;
esac
if [ "$purpose" = full ]; then
    want groff-base command -v groff
    want abigail-tools command -v abidiff
    want musl-tools command -v musl-gcc
    want "gcc-i686-linux-gnu libc6-dev-i386-cross" has_libc i686-linux-gnu-gcc
    want "gcc-aarch64-linux-gnu libc6-dev-arm64-cross" has_libc aarch64-linux-gnu-gcc
    want qemu-user command -v qemu-aarch64
    want valgrind command -v valgrind
    want gcovr command -v gcovr
    want libclang-rt-dev has_libfuzzer
fi
[ -n "$missing" ] || exit 0
missing=${missing# }

# Call this when nothing can be installed. It returns if a required package is missing.
succeed_if_optional() {
    for package in $missing; do
        case $purpose:$package in
        build:libjs-d3 | test:libjs-d3 | build:zlib1g-dev | build:libzstd-dev | build:libjitter*) ;;
        *) return 0 ;;
        esac
    done
    case $missing in *libjs-d3*)
        echo "Continuing without the optional libjs-d3, so redlock-chaos will write report.json but not report.html." >&2 ;;
    esac
    case $missing in *zlib1g-dev*)
        echo "Continuing without the optional dependencies of OpenSSL, which only static linking needs." >&2 ;;
    esac
    exit 0
}

if ! command -v apt-get >/dev/null; then
    if command -v dnf >/dev/null; then
        echo "Type: sudo dnf install cmake make ninja-build pkgconf-pkg-config gcc gcc-c++ hiredis-devel openssl-devel openssl jansson-devel check-devel redis valgrind clang clang-tools-extra cppcheck ShellCheck"
    elif command -v pacman >/dev/null; then
        echo "Type: sudo pacman -S --needed cmake make ninja pkgconf gcc hiredis openssl jansson check redis valgrind clang cppcheck shellcheck"
    elif command -v apk >/dev/null; then
        echo "Type: sudo apk add cmake make ninja pkgconf gcc g++ musl-dev hiredis-dev openssl-dev openssl jansson-dev check-dev redis valgrind clang clang-extra-tools cppcheck shellcheck"
    else
        echo "Install these with your package manager (Debian's names): $missing"
    fi >&2
    exit 69
fi

if [ "$(id -u)" -eq 0 ]; then
    sudo=
elif sudo -n true 2>/dev/null; then
    sudo="sudo -n"
else
    succeed_if_optional
    {
        echo "Missing: $missing. Type this, then run the same command again:"
        echo "  sudo apt-get update && sudo apt-get install -y --no-install-recommends $missing"
    } >&2
    exit 69
fi

# Debian starts a package's service on installation. Forbid that with a temporary policy, unless
# the system has its own.
policy=/usr/sbin/policy-rc.d
finish() {
    status=$?
    [ -z "${our_policy-}" ] || $sudo rm -f "$policy"
    exit "$status"
}
trap finish EXIT
trap 'exit 130' INT
trap 'exit 143' TERM
if [ ! -e "$policy" ] && [ ! -L "$policy" ]; then
    our_policy=1
    printf '#!/bin/sh\nexit 101\n' | $sudo tee "$policy" >/dev/null
    $sudo chmod 755 "$policy"
fi

echo "Installing: $missing"
log=$(mktemp)
# shellcheck disable=SC2086 # lists of words
if ! { $sudo apt-get update -q &&
    $sudo env DEBIAN_FRONTEND=noninteractive apt-get install -q -y --no-install-recommends $missing; } \
    >"$log" 2>&1 </dev/null; then
    tail -n 20 "$log" >&2
    echo "apt-get could not install: $missing. Full log: $log" >&2
    succeed_if_optional
    exit 69
fi
rm -f "$log"

# Keep the services that this script installed from starting at the next boot.
for package in $missing; do
    case $package in redis-server | nutcracker | haproxy | postgresql)
        if [ -d /run/systemd/system ]; then
            $sudo systemctl disable --quiet "$package" 2>/dev/null || :
        fi
        ;;
    esac
done
echo "Installed."

# Only an installed OpenSSL can say which libraries it needs.
case $missing in *libssl-dev*)
    if pkg-config --exists "openssl >= 1.1.1"; then
        "$0" --for "$purpose"
    fi
    ;;
esac
