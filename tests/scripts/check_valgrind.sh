#!/bin/sh
# Runs the basic client tests under Valgrind, which detects reads of uninitialized memory.
set -eu
root=$(cd "$(dirname "$0")/../.." && pwd)
# shellcheck source=tests/support/support.sh
. "$root/tests/support/support.sh"

require_tier full
command -v valgrind >/dev/null || skip "Valgrind is not installed"

# The other cases deliberately leave resolver threads blocked.
CK_FORK=no CK_TIMEOUT_MULTIPLIER=0 CK_RUN_CASE=plain exec valgrind --quiet --error-exitcode=9 --leak-check=full \
    --errors-for-leak-kinds=definite "${REDLOCK_BUILD_DIR:-$root/build/dev}/tests/test_integration_client"
