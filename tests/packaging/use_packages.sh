#!/usr/bin/env bash
# Install, use and remove the packages. check_debian.sh runs this script in a container.
set -euo pipefail

fail() {
    echo "use_packages: $*" >&2
    exit 1
}

apt_get() {
    echo "apt-get $*"
    DEBIAN_FRONTEND=noninteractive apt-get -y --no-install-recommends -o Dpkg::Options::=--force-unsafe-io \
        "$@" >apt.log 2>&1 || fail "$(tail -n 20 apt.log)"
}

[ -d /packages ] || fail "run check_debian.sh instead"
trap 'echo "use_packages: line $LINENO failed: $BASH_COMMAND" >&2' ERR
cd "$(mktemp -d)"
printf '#!/bin/sh\nexit 101\n' | install /dev/stdin /usr/sbin/policy-rc.d # Start no services.
echo 'man-db man-db/auto-update boolean false' | debconf-set-selections
apt_get update

# Install each package on its own, so that another one cannot hide a missing dependency.
apt_get install /packages/libredlock1_*.deb
[[ $(ldd /usr/lib/*/libredlock.so.1) != *"not found"* ]] || fail "libredlock1 lacks a dependency"
# The dependencies also run ldconfig, so repeat the installation without them.
dpkg --purge libredlock1 >/dev/null
[[ $(ldconfig -p) != *libredlock* ]] || fail "the removal did not run ldconfig"
dpkg --install /packages/libredlock1_*.deb >/dev/null
[[ $(ldconfig -p) == *libredlock.so.1* ]] || fail "the installation did not run ldconfig"
apt_get purge --autoremove libredlock1

apt_get install /packages/redlock-harness_*.deb
redlock-chaos --help >/dev/null
redlock-bench --help >/dev/null
apt_get purge --autoremove redlock-harness

apt_get install /packages/redlock-cli_*.deb
redlock --help >/dev/null
! dpkg -L redlock-cli | grep -v /share/doc/ | grep -E 'chaos|bench|preload' || fail "redlock-cli contains the harness"
bash -c '. /usr/share/bash-completion/completions/redlock && complete -p redlock'
test -s /usr/share/zsh/vendor-completions/_redlock

apt_get install /packages/*.deb g++ cmake make man-db redis-server
for package in libredlock1 libredlock-dev redlock-cli redlock-harness; do
    grep -q 'MIT License' "/usr/share/doc/$package/copyright"
done
for package in libredlock-dev redlock-cli redlock-harness; do
    test -s "/usr/share/doc/$package/README.md"
    test -s "/usr/share/doc/$package/docs/tutorial.md"
done
for file in /usr/bin/redlock* /usr/lib/*/libredlock.so.1; do
    [[ $(readelf -d "$file") == *BIND_NOW* ]] || fail "$file was linked without -z now"
done
[[ $(man 3 redlock_acquire) == *"RETURN VALUE"*REDLOCK_BUSY*poll_ms* ]] || fail "redlock_acquire(3) is incomplete"
for program in redlock redlock-chaos redlock-bench; do
    [[ $(man 1 "$program") == *SYNOPSIS* ]] || fail "$program(1) is missing"
done

redis-server --port 0 --unixsocket "$PWD/redis.sock" --dir "$PWD" --save '' >redis.log &
export REDLOCK_NODES=unix://$PWD/redis.sock
redlock run --wait 2m --ttl 1h --node-timeout 1m job -- echo "the CLI holds a lock"

read -ra flags < <(pkg-config --cflags --libs redlock)
cc /test/app/lock.c -o lock_c "${flags[@]}"
c++ -std=c++17 /test/app/lock.cpp -o lock_cpp "${flags[@]}"
cmake -S /test/app -B cmake >/dev/null
cmake --build cmake >/dev/null
for program in ./lock_{c,cpp} cmake/lock_{c,cpp,static}; do
    "$program"
    echo "$program took a lock"
done

# These scenarios need the clock library and the mutant worker.
runuser -u nobody -- redlock-chaos run --quick --runtime process --out /tmp/report clock-jump-bare-majority minority-quorum
test -s /tmp/report/report.html
# The names that compare accepts come from its data file.
[[ $(redlock-chaos compare no-such-fault 2>&1 || :) == *partition* ]] || fail "compare did not find its data"
test -x /usr/share/redlock/adapters/redis_py.py

apt_get purge libredlock1 libredlock-dev redlock-cli redlock-harness
leftovers=$(find /usr /etc -name '*redlock*')
[ -z "$leftovers" ] || fail "the packages left files behind: $leftovers"
echo "use_packages: passed"
