#!/usr/bin/env bash
# Verifies a Promela model with spin, and checks that each of its broken variants fails.
set -euo pipefail

usage() {
    cat <<'USAGE'
usage: tests/model/check.sh MODEL.pml [BROKEN_VARIANT]
Searches the whole state space of MODEL and of each variant that its header lists.
With a variant, prints that variant's counterexample instead.
USAGE
}

case ${1-} in -h | --help) usage; exit 0 ;; esac
[ -f "${1-}" ] || { usage >&2; exit 64; }
# Under tools/test.sh, the models belong to the CI tier.
# shellcheck source=tests/support/support.sh
. "$(dirname "$0")/../support/support.sh"
[ -z "${REDLOCK_TEST_TIER-}" ] || require_tier ci
command -v spin >/dev/null || skip "needs spin; run tools/scripts/install-deps.sh --for ci"

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cp "$1" "$(dirname "$1")/common.inc" "$work"
model=$(basename "$1")
cd "$work"

search() { # search VARIANT: leaves the verifier's output in the file "result"
    spin "-D$1" -a "$model"
    cc -w -DSAFETY -DNOREDUCE -o pan pan.c
    ./pan -m5000000 >result
}

fail() {
    cat result
    echo "$model: $*" >&2
    exit 1
}

if [ $# -gt 1 ]; then
    search "$2"
    spin "-D$2" -t -p "$model"
    exit
fi

search CORRECT
grep -q 'errors: 0' result || fail "the property does not hold"
if grep -qi 'depth too small\|search not completed\|out of memory' result; then
    fail "the search is incomplete"
fi
if grep ', state [0-9]*, ' result | grep -v -- -end-; then
    fail "some statements are unreachable, so the property may hold for the wrong reason"
fi
echo "$model: holds in $(awk '/states, stored/ {print $1}' result) states"

variants=$(grep -o 'BROKEN_[A-Z_]*' "$model" | sort -u)
for variant in $variants; do
    search "$variant"
    grep -q 'assertion violated' result || fail "$variant does not violate the property"
    echo "$model: $variant fails, as it must"
done
