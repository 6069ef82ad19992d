#!/usr/bin/env bash
# usage: check_fresh_debian.sh SUITE
#
# Run the README's two commands in a minimal container of a Debian release, which has no compiler,
# library or server yet. The container's logs are copied to build/log/SUITE.
set -euo pipefail

root=$(cd "$(dirname "$0")/../.." && pwd)
# shellcheck source=tests/support/support.sh
. "$root/tests/support/support.sh"

suite=${1:?usage: check_fresh_debian.sh SUITE}
require_base_image "$root" "$suite"

# The container reaches the mirror through the host's network, with its download settings. The tests
# need an init process that reaps orphans.
DOWNLOAD_SETTINGS=$(apt-config dump Acquire | grep -v '^Acquire::IndexTargets')
export DOWNLOAD_SETTINGS
container=$(docker create --init --network host --env DOWNLOAD_SETTINGS --workdir /libredlock "redlock-base:$suite" \
    sh -c 'printenv DOWNLOAD_SETTINGS >/etc/apt/apt.conf && tools/quickstart.sh && tools/test.sh')
trap 'docker rm --force "$container" >/dev/null' EXIT
tar -C "$root" --exclude ./.git --exclude './build*' -c . | docker cp - "$container:/libredlock"

status=0
docker start --attach "$container" || status=1
mkdir -p "$root/build/log"
docker cp "$container:/libredlock/build/log/." "$root/build/log/$suite" 2>/dev/null || :
exit "$status"
