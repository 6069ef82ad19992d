# shellcheck shell=sh
# Skips and tiers for test scripts, which source this file. Check programs use support.h.

# report_skip REASON: reports one part of the script as skipped, and continues.
report_skip() {
    echo "skipped: $*"
}

# skip REASON: reports the whole script as skipped, and exits.
skip() {
    report_skip "$@"
    exit 77
}

# tier_includes ci|full: succeeds if that tier or a higher one is being run.
tier_includes() {
    [ "${REDLOCK_TEST_TIER-}" = "$1" ] || [ "${REDLOCK_TEST_TIER-}" = full ]
}

# require_tier ci|full: assigns the script to a tier. Lower tiers report it as skipped.
require_tier() {
    tier_includes "$1" || skip "runs with tools/test.sh --$1"
}
