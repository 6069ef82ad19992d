#!/usr/bin/env bash
# Unpack other versions of Redis and its forks from Debian packages into a cache, for tests. Nothing
# is installed: each server runs with its own dynamic loader and libraries.
#
# CACHE/FLAVOUR/bin/NAME-server  a wrapper that executes the server
#               libexec/, lib/   the server, and its loader and libraries
#               packages         the source packages, one NAME=VERSION per line
set -euo pipefail

cache=${REDLOCK_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/redlock}/servers
[[ $cache == /* ]] || cache=$PWD/$cache
# Each line has a flavour and the suites to search. Libraries come from the first suite.
flavours="redis-6.0: bullseye
redis-8.0: trixie
redis-8.6: sid experimental
valkey-8.1: trixie
valkey-9.1: sid
redict-7.3: sid"

usage() {
    cat <<USAGE
usage: tools/scripts/fetch-servers.sh COMMAND
Download other versions of Redis and its forks for tests.

  get [FLAVOUR...]  download missing servers (default: all) and print their paths
  path FLAVOUR      print the path of a cached server
  list              show which servers are cached

Flavours: $(names)
Run a printed path like redis-server. To update a server, first delete its directory in
$cache. REDLOCK_CACHE selects another cache.

get needs apt and Debian's archive keys, but not root. It uses the system's apt settings and Debian
mirror, or REDLOCK_DEBIAN_MIRROR, and verifies signatures. It downloads about 25 MB of package lists
and 15 MB per flavour.
Exit status: 0 success, 64 usage error, 69 a server is unavailable.
USAGE
}

names() { cut -d: -f1 <<<"$flavours" | paste -sd' '; }
log() { # Print a message without the credentials of any URI in it.
    local message="$*"
    message=${message/:\/\/*@/://***@}
    printf 'fetch-servers: %s\n' "${message/password=*/password=***}" >&2
}
die() { # die STATUS MESSAGE...
    local status=$1
    shift
    log "$@"
    exit "$status"
}
bad_usage() { die 64 "$* (see tools/scripts/fetch-servers.sh --help)"; }
check_flavour() { [[ " $(names) " == *" $1 "* ]] || bad_usage "unknown flavour '$1'; expected one of: $(names)"; }
suites_of() { sed -n "s/^$1: //p" <<<"$flavours"; }
program_of() { echo "$cache/$1/bin/${1%-*}-server"; }
is_cached() { [ -x "$(program_of "$1")" ]; }

# ---- private apt state -------------------------------------------------------

# Configure apt with separate sources and package state, but with the system's download settings.
make_apt() { # make_apt SUITE...
    local site keyring found suite
    for keyring in debian-archive-keyring.gpg debian-archive-keyring.pgp ''; do
        [ ! -f "/usr/share/keyrings/$keyring" ] || break
    done
    [ -n "$keyring" ] ||
        die 69 "Debian's archive keys are missing; install them with: apt-get install debian-archive-keyring"
    site=${REDLOCK_DEBIAN_MIRROR-}
    if [ -z "$site" ]; then
        # shellcheck disable=SC2016 # apt-get expands the variable
        found=$(apt-get indextargets --format '$(SITE)' 'Created-By: Packages' 'Origin: Debian' 'Label: Debian')
        site=${found%%$'\n'*}
    fi
    [ -n "$site" ] ||
        die 69 "apt has no Debian mirror; run apt-get update, or specify one: REDLOCK_DEBIAN_MIRROR=URL tools/scripts/fetch-servers.sh get"

    mkdir -p "$work"/apt/{etc/apt.conf.d,etc/preferences.d,etc/sources.list.d,state/lists/partial,cache/archives/partial}
    : >"$work/apt/status"
    for suite; do
        printf 'Types: deb\nURIs: %s\nSuites: %s\nComponents: main\nSigned-By: %s\n\n' \
            "$site" "$suite" "/usr/share/keyrings/$keyring"
    done >"$work/apt/etc/sources.list.d/suites.sources"
    {
        apt-config dump Acquire | grep -Ev '^Acquire::(IndexTargets|Languages)' || :
        cat <<CONF
Acquire::Languages { "none"; };
APT::Architectures { "$(dpkg --print-architecture)"; };
APT::Install-Recommends "false";
APT::Sandbox::User "root"; // do not switch users
Debug::NoLocking "true";
Dir "$work/apt";
Dir::State "$work/apt/state";
Dir::State::status "$work/apt/status";
Dir::Cache "$work/apt/cache";
Dir::Etc "$work/apt/etc";
Dir::Etc::netrc "/etc/apt/auth.conf";
Dir::Etc::netrcparts "/etc/apt/auth.conf.d";
CONF
    } >"$work/apt.conf"
    export APT_CONFIG=$work/apt.conf

    if apt-config dump Acquire::Check-Valid-Until | grep -Eq '"(false|no|off|0)"'; then
        log "accepting expired package lists, because the system disables Acquire::Check-Valid-Until"
    fi
    log "reading the package lists of $*"
    # One unavailable suite must not block the others. packages_of reports the errors.
    apt-get update -q >"$work/update.log" 2>&1 </dev/null || :
}

# Print the flavour's packages and their dependencies, one NAME=VERSION per line.
packages_of() { # packages_of FLAVOUR
    local name=${1%-*} number=${1#*-} suites version
    read -r -a suites <<<"$(suites_of "$1")"
    version=$(apt-cache madison "$name-server" | awk -F' *[|] *' -v number="$number" -v suites="${suites[*]}" '
        { split($3, from, " "); split(from[2], suite, "/"); bare = $2; sub(/^[0-9]+:/, "", bare) }
        index(" " suites " ", " " suite[1] " ") && index(bare, number ".") == 1 { print $2; exit }')
    if [ -z "$version" ]; then
        log "$1: no $name-server $number in ${suites[*]}; available versions: $(apt-cache madison "$name-server" |
            awk '{ printf "%s%s", sep, $3; sep = ", " } END { if (!NR) print "none" }')"
        grep -E '^(E|W|Err)' "$work/update.log" >&2 || :
        if grep -q NO_PUBKEY "$work/update.log"; then
            log "the suite is signed with a newer key; get it with: apt-get install --only-upgrade debian-archive-keyring"
        elif grep -q 'Release file .* expired' "$work/update.log"; then
            log "the mirror is behind, or the clock is ahead; set the clock, or use another mirror (REDLOCK_DEBIAN_MIRROR)"
        elif grep -Eq '^(E|W|Err)' "$work/update.log"; then
            log "check that the mirror is reachable, then run the same command again"
        else
            log "Debian no longer has this version; update the flavours in tools/scripts/fetch-servers.sh"
        fi
        return 1
    fi
    if ! apt-get -s install -t "${suites[0]}" "$name-server=$version" "$name-tools=$version" \
        >"$work/resolve.log" 2>&1 </dev/null; then
        tail -n 20 "$work/resolve.log" >&2
        log "$1: the mirror cannot satisfy its dependencies; try again in a day"
        return 1
    fi
    awk '$1 == "Inst" { print $2 "=" substr($3, 2) }' "$work/resolve.log"
}

# ---- one flavour -------------------------------------------------------------

# Copy the server, its loader and its libraries from the unpacked packages.
extract_server() { # extract_server NAME ROOT OUT
    local name=$1 root=$2 out=$3 server loader path file
    mkdir -p "$out/bin" "$out/lib" "$out/libexec" || return 1
    server=$(find "$root" -path "*/bin/$name-server")
    loader=$(find "$root" \( -name 'ld-linux*.so.[0-9]' -o -name 'ld-2.*.so' \) -type f -print -quit)
    [ -n "$server" ] && [ -n "$loader" ] || return 1
    cp -L "$server" "$out/libexec/$name-server" || return 1
    cp "$loader" "$out/lib/loader.so" || return 1
    path=$(find "$root" -name '*.so.*' -printf '%h\n' | sort -u | paste -sd:)
    "$loader" --inhibit-cache --library-path "$path" --list "$out/libexec/$name-server" >"$work/libraries" || return 1
    while read -r file; do
        [[ $file != "$root"/* ]] || cp -L "$file" "$out/lib/" || return 1 # verify_server rejects others
    done < <(sed -n 's/^.* => \(.*\) (0x[0-9a-f]*)$/\1/p' "$work/libraries")
    find "$root" -name libgcc_s.so.1 -exec cp -L {} "$out/lib/" \; || return 1 # loaded by pthread_cancel()
    cat >"$out/bin/$name-server" <<'WRAPPER'
#!/bin/sh
# The locales of the machine belong to another C library.
export LC_ALL=C
here=${0%/*}/..
exec "$here/lib/loader.so" --inhibit-cache --library-path "$here/lib" "$here/libexec/${0##*/}" "$@"
WRAPPER
    chmod 755 "$out/bin/$name-server"
}

# Check that the server runs, has the right version and uses no system libraries.
verify_server() { # verify_server FLAVOUR OUT
    local name=${1%-*} number=${1#*-} text
    if "$2/lib/loader.so" --inhibit-cache --library-path "$2/lib" --list "$2/libexec/$name-server" |
        grep '=>' | grep -vF "$2/lib/" >&2; then
        log "$1: these libraries are not from its packages"
        return 1
    fi
    text=$("$2/bin/$name-server" --version) || { log "$1: the server does not run here"; return 1; }
    [[ $text == *" v=$number."* ]] || { log "$1: unexpected server version: $text"; return 1; }
}

fetch_flavour() { # fetch_flavour FLAVOUR
    local flavour=$1 here=$work/$1 started=$SECONDS deb packages
    packages=$(packages_of "$flavour") || return 1
    mkdir -p "$here/debs" "$here/root" "$here/out"
    log "$flavour: downloading $(wc -l <<<"$packages") packages"
    # shellcheck disable=SC2086 # a list of words
    if ! (cd "$here/debs" && apt-get download -q $packages) >"$here/log" 2>&1 </dev/null; then
        grep -E '^(E|W|Err)' "$here/log" >&2 || :
        log "$flavour: the download failed; check that the mirror is reachable, then run the same command again"
        return 1
    fi
    for deb in "$here"/debs/*.deb; do
        dpkg-deb -x "$deb" "$here/root" || { log "$flavour: cannot unpack $deb; is the disk full?"; return 1; }
    done
    extract_server "${flavour%-*}" "$here/root" "$here/out" || { log "$flavour: its packages lack the server or its loader"; return 1; }
    verify_server "$flavour" "$here/out" || return 1
    echo "$packages" >"$here/out/packages"
    rm -rf "${cache:?}/$flavour"
    mv -T "$here/out" "$cache/$flavour" || return 1
    log "$flavour: $(du -sm "$here/debs" | cut -f1) MB of packages, $(du -sm "$cache/$flavour" | cut -f1) MB kept," \
        "$((SECONDS - started)) s"
    rm -rf "$here"
}

# ---- commands ----------------------------------------------------------------

cmd_get() {
    local flavour suites missing=() failed=()
    for flavour; do check_flavour "$flavour"; done
    # shellcheck disable=SC2046 # a list of words
    [ $# -gt 0 ] || set -- $(names)
    for flavour; do is_cached "$flavour" || missing+=("$flavour"); done
    if [ ${#missing[@]} -gt 0 ]; then
        for tool in apt-get dpkg-deb flock; do
            command -v "$tool" >/dev/null || die 69 "$tool is missing; this script needs a Debian-based system"
        done
        [[ $cache != *[:\;\"\$]* ]] ||
            die 69 "$cache contains a character that the dynamic loader cannot handle; choose another directory: REDLOCK_CACHE=DIR"
        mkdir -p "$cache" || die 69 "cannot create $cache; choose another directory: REDLOCK_CACHE=DIR"
        exec 9>"$cache/.lock"
        flock -n 9 || log "waiting for another tools/scripts/fetch-servers.sh"
        flock -w 600 9 || die 69 "another tools/scripts/fetch-servers.sh has held the lock for ten minutes; find it with: fuser $cache/.lock"
        rm -rf "$cache"/.work.* # left by a killed run
        work=$(mktemp -d "$cache/.work.XXXXXX")
        trap 'rm -rf "$work"' EXIT
        trap 'exit 130' INT
        trap 'exit 143' TERM
        missing=()
        for flavour; do is_cached "$flavour" || missing+=("$flavour"); done
    fi
    if [ ${#missing[@]} -gt 0 ]; then
        suites=$(for flavour in "${missing[@]}"; do suites_of "$flavour" | tr ' ' '\n'; done | sort -u)
        # shellcheck disable=SC2086 # a list of words
        make_apt $suites
        for flavour in "${missing[@]}"; do fetch_flavour "$flavour" || failed+=("$flavour"); done
    fi
    for flavour; do
        if is_cached "$flavour"; then program_of "$flavour"; fi
    done
    [ ${#failed[@]} -eq 0 ] || die 69 "cannot fetch: ${failed[*]}"
}

cmd_path() {
    [ $# -eq 1 ] || bad_usage "path takes one flavour"
    check_flavour "$1"
    is_cached "$1" || die 69 "$1 is not in the cache; run: tools/scripts/fetch-servers.sh get $1"
    program_of "$1"
}

cmd_list() {
    local flavour
    [ $# -eq 0 ] || bad_usage "list takes no arguments"
    for flavour in $(names); do
        if is_cached "$flavour"; then
            printf '%-11s %s\n' "$flavour" "$(program_of "$flavour")"
        else
            printf '%-11s not cached; run: tools/scripts/fetch-servers.sh get %s\n' "$flavour" "$flavour"
        fi
    done
}

for argument; do
    case $argument in
    -h | --help) usage; exit 0 ;;
    -*) bad_usage "unknown option '$argument'" ;;
    esac
done
command=${1-}
case $command in
get | path | list) shift ;;
'') usage >&2; exit 64 ;;
*) bad_usage "unknown command '$command'" ;;
esac
"cmd_$command" "$@"
