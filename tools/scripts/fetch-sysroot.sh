#!/usr/bin/env bash
# Prepare the dependencies for another platform in a cache. The system's package state is unchanged.
set -euo pipefail

cache=$(realpath -m "${REDLOCK_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/redlock}/sysroots")

usage() {
    cat <<USAGE
usage: tools/scripts/fetch-sysroot.sh musl|i386|arm64|hiredis-SUITE
Print the path of a directory with the libraries for a platform, creating it if necessary.
  musl           hiredis and Jansson, built from Debian's source packages with musl-gcc
  i386, arm64    hiredis, Jansson and OpenSSL, unpacked from Debian's binary packages
  hiredis-SUITE  the hiredis of a Debian suite, such as sid, built for this machine
The directories are kept in $cache. Delete one to update it.
REDLOCK_CACHE selects another cache.
Exit status: 0 success, 64 usage error, 69 apt has no Debian mirror, otherwise a step failed.
USAGE
}

# Run apt-get with the system's keys and download settings, but with private sources and state.
private_apt() {
    apt-get -qq -o "Dir::State=$work" -o "Dir::State::status=$work/status" -o "Dir::Cache=$work" \
        -o "Dir::Etc::sourcelist=$work/sources.list" -o Dir::Etc::sourceparts=- \
        -o "APT::Architecture=$architecture" -o "APT::Architectures=$architecture" \
        -o Acquire::Languages=none -o APT::Sandbox::User=root -o Debug::NoLocking=true "$@"
}

download_index() { # download_index Packages|Sources deb|deb-src [SUITE]
    local source
    # shellcheck disable=SC2016 # apt-get expands these variables
    source=$(apt-get indextargets --format '$(SITE) $(CODENAME)' 'Created-By: Packages' 'Label: Debian' |
        awk '$2 !~ /-/ && !found++')
    if [ -z "$source" ]; then
        echo "fetch-sysroot: apt has no Debian mirror; on Debian, run: apt-get update" >&2
        exit 69
    fi
    mkdir -p lists/partial archives/partial
    touch status
    echo "$2 [target=$1] ${source% *} ${3-${source#* }} main" >sources.list
    private_apt update
}

unpack_binaries() {
    local package
    download_index Packages deb
    private_apt install --download-only --no-install-recommends libhiredis-dev libjansson-dev libssl-dev
    for package in archives/*.deb; do
        dpkg-deb --extract "$package" root
    done
}

build_with_musl() {
    download_index Sources deb-src
    private_apt source hiredis jansson
    make -C hiredis-*/ install CC=musl-gcc OPTIMIZATION=-O0 PREFIX=/usr LIBRARY_PATH=lib DESTDIR="$work/root"
    cmake -S jansson-*/ -B jansson -G Ninja -DCMAKE_C_COMPILER=musl-gcc -DCMAKE_INSTALL_PREFIX=/usr \
        -DJANSSON_BUILD_DOCS=OFF -DJANSSON_EXAMPLES=OFF -DJANSSON_WITHOUT_TESTS=ON
    DESTDIR=$work/root cmake --build jansson --target install
}

build_hiredis() { # build_hiredis hiredis-SUITE
    download_index Sources deb-src "${1#hiredis-}"
    private_apt source hiredis
    make -C hiredis-*/ install OPTIMIZATION=-O0 PREFIX="$cache/$1" LIBRARY_PATH=lib DESTDIR="$work/staged"
    mv "staged/$cache/$1" root
}

case ${1-} in
-h | --help) usage; exit 0 ;;
musl | hiredis-?*) architecture=$(dpkg --print-architecture) ;;
i386 | arm64) architecture=$1 ;;
*) usage >&2; exit 64 ;;
esac

mkdir -p "$cache"
exec 9>"$cache/$1.lock"
flock 9
if [ ! -d "$cache/$1" ]; then
    work=$(mktemp -d "$cache/work.XXXXXX")
    trap 'rm -rf "$work"' EXIT
    cd "$work"
    case $1 in
    musl) build_with_musl ;;
    hiredis-*) build_hiredis "$1" ;;
    *) unpack_binaries ;;
    esac >&2
    mv root "$cache/$1"
fi
echo "$cache/$1"
