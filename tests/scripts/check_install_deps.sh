#!/bin/sh
# Tests which missing packages stop tools/scripts/install-deps.sh when it cannot install them.
# Its PATH has only stubs, so the result does not depend on this machine, and nothing is installed.
set -eu

root=${REDLOCK_SOURCE_DIR:-$(cd "$(dirname "$0")/../.." && pwd)}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

stub() { # stub SCRIPT NAME...
    script=$1
    shift
    for name; do
        printf '#!/bin/sh\n%s\n' "$script" >"$work/$name"
        chmod 755 "$work/$name"
    done
}
expect() { # expect STATUS WORDS PURPOSE
    status=0
    output=$(PATH=$work "$root/tools/scripts/install-deps.sh" --for "$3" 2>&1) || status=$?
    case $status:$output in "$1":*"$2"*) return ;; esac
    echo "check_install_deps: --for $3 must give $1 and '$2', but gave $status and: $output" >&2
    exit 1
}

stub : cmake make ninja pkg-config cc redis-server redis-cli gcc c++ readelf openssl python3
stub : doxygen lowdown dpkg-shlibdeps file tee chmod rm tail
stub "echo '$work/log'" mktemp
stub 'exit 1' ls sudo apt-get # ls looks for d3

# A user without sudo cannot run apt-get, and root finds that it fails.
for user in 1000 0; do
    stub "echo $user" id
    stub : redis-server
    expect 0 "without the optional libjs-d3" build
    expect 0 "without the optional libjs-d3" test
    expect 69 libjs-d3 package
    # shellcheck disable=SC2016 # the compiler's own argument
    stub '[ "$1" = -E ]' cc # It cannot link.
    expect 0 "without the optional dependencies of OpenSSL" build
    expect 69 libzstd-dev test
    stub 'echo -l:libjitterentropy.a' pkg-config
    expect 69 libjitterentropy3-dev test
    stub : cc pkg-config
    rm "$work/redis-server"
    expect 69 redis-server build
done
echo "check_install_deps: passed"
