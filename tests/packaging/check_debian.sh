#!/usr/bin/env bash
# Build the Debian packages, and run use_packages.sh in a minimal container.
set -euo pipefail

root=$(cd "$(dirname "$0")/../.." && pwd)
# shellcheck source=tests/support/support.sh
. "$root/tests/support/support.sh"
require_tier full

suite=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
build=${REDLOCK_BUILD_DIR:-$root/build/dev}/debian

require_base_image "$root" "$suite"
"$root/tools/scripts/build-packages.sh" "$build"

# The container uses the host's package sources and download settings.
apt-config dump Acquire | grep -v '^Acquire::IndexTargets' >"$build/apt.conf"
# shellcheck disable=SC2016 # apt-get expands these variables
apt-get indextargets --format 'deb $(SITE) $(RELEASE) main' 'Created-By: Packages' 'Origin: Debian' |
    sort -u >"$build/sources.list"

exec docker run --rm --init --network host \
    -v "$build/apt.conf:/etc/apt/apt.conf:ro" -v "$build/sources.list:/etc/apt/sources.list:ro" \
    -v "$build:/packages:ro" -v "$root/tests/packaging:/test:ro" "redlock-base:$suite" /test/use_packages.sh
