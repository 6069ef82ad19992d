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

# require_base_image ROOT SUITE: builds the image redlock-base:SUITE with the scripts of the source
# tree ROOT, or skips the script on a machine that cannot.
require_base_image() {
    grep -qx ID=debian /etc/os-release || skip "needs Debian"
    docker info >/dev/null 2>&1 || skip "needs Docker"
    [ "$(id -u)" -eq 0 ] || docker image inspect "redlock-base:$2" >/dev/null 2>&1 ||
        skip "needs the image redlock-base:$2; run: sudo tools/scripts/build-image.sh --base $2"
    "$1/tools/scripts/build-image.sh" --base "$2"
}
