#!/usr/bin/env bash
# Checks that the shared library exports every function of the C headers under its own name, and nothing else.
set -euo pipefail

root=${REDLOCK_SOURCE_DIR:-$(cd "$(dirname "$0")/../.." && pwd)}
library=${REDLOCK_BUILD_DIR:-$root/build/dev}/libredlock.so
# shellcheck source=tests/support/support.sh
. "$root/tests/support/support.sh"
[ -e "$library" ] || skip "needs the shared library"

fail() {
    echo "check_exports: $*" >&2
    exit 1
}

# Print whatever a caller would take for a function, including inline functions and macros.
list_declared() { # list_declared EXTRA-CODE
    { printf '#include "%s"\n' "$root"/include/*.h && echo "$1"; } | "${CC:-cc}" -E -P -dD - |
        sed -E 's/^#define (redlock_\w+).*/\1(/; /^#/d' | tr '\n;' ' \n' | grep -vw typedef |
        grep -oE '\bredlock_\w+ *\(' | tr -d ' (' | sort -u
}

list_differences() { # list_differences EXTRA-CODE EXTRA-SYMBOL...
    { diff <(list_declared "$1") <(printf '%s\n' "$exported" "${@:2}" | sort -u) || :; } |
        sed -n 's/^</declared, but not exported:/p; s/^>/exported, but not declared:/p'
}

exported=$(nm -D --defined-only "$library" | awk '$2 != "A" { sub(/@.*/, "", $3); print $3 }')
differences=$(list_differences '')
[ -z "$differences" ] || fail "$differences"
! grep '^redlock__' <<<"$exported" || fail "internal names are exported"

for control in 'int redlock_extra(void);' 'static inline int redlock_extra(void) { return 0; }' \
    '#define redlock_extra() redlock_version()'; do
    [ "$(list_differences "$control")" = 'declared, but not exported: redlock_extra' ] || fail "not detected: $control"
done
[ "$(list_differences '' extra)" = 'exported, but not declared: extra' ] || fail "an extra symbol was not detected"
echo "check_exports: $(wc -l <<<"$exported") functions"
