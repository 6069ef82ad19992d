#!/usr/bin/env bash
# Link the static CLI. Run the TLS tests with it, and look up a name without libraries.
set -euo pipefail

root=$(cd "$(dirname "$0")/../.." && pwd)
# shellcheck source=tests/support/support.sh
. "$root/tests/support/support.sh"
require_tier full
grep -qx ID=debian /etc/os-release || skip "needs Debian's static libraries"

build=${REDLOCK_BUILD_DIR:-$root/build/dev}
export REDLOCK_TEST_CLI=$build/tools/static/redlock
cmake --build "$build" --target redlock_cli_static
"$build/tests/test_cli_cli_tls"

unshare --map-root-user true || skip "the name lookup needs a user namespace"
work=$(mktemp -d)
trap '"$root/tools/scripts/dev-nodes.sh" stop --dir "$work/nodes"; rm -rf "$work"' EXIT
port=$((19100 + RANDOM % 800))
"$root/tools/scripts/dev-nodes.sh" start --dir "$work/nodes" --runtime process --count 1 --port "$port"
install -D "$REDLOCK_TEST_CLI" "$work/root/redlock"
echo '127.0.0.1 node.test' | install -D /dev/stdin "$work/root/etc/hosts"
REDLOCK_NODES=redis://node.test:$port unshare --map-root-user --root "$work/root" \
    /redlock acquire --ttl 1h --node-timeout 1m --connect-timeout 1m job
