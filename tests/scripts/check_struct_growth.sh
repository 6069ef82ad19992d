#!/bin/sh
# Appends a field to every public struct that has no reserved space, builds that library with
# AddressSanitizer, and runs a program against it that was compiled with the unchanged headers.
set -eu

root=${REDLOCK_SOURCE_DIR:-$(cd "$(dirname "$0")/../.." && pwd)}
# shellcheck source=tests/support/support.sh
. "$root/tests/support/support.sh"
require_tier ci

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
program=$root/tests/scripts/consumer/all_structs.c

fail() {
    echo "$*" >&2
    exit 1
}

cp -R "$root/CMakeLists.txt" "$root/tools" "$root/include" "$root/src" "$work"
for header in "$root"/include/*.h; do
    awk -v names="$work/structs" '
        /^(typedef )?struct [a-z_]+ [{]/ { type = $(NF - 1); print type >>names }
        / reserved\[/ { type = "" }
        { at_end = type != "" && /^[}]/ }
        at_end { print "    char added_later[24];" }
        { print }
        at_end && type ~ /options$/ { # A new option must not overlap the padding of an older struct.
            print "_Static_assert(offsetof(" type ", added_later) % _Alignof(" type ") == 0,"
            print "    \"" type " must not end in padding\");"
        }
        at_end { type = "" }' "$header" >"$work/include/${header##*/}"
done

[ -s "$work/structs" ] || fail "found no struct in the public headers"
while read -r name; do
    grep -qw "$name" "$program" || fail "$program does not use $name"
done <"$work/structs"

cmake -S "$work" -B "$work/build" -DCMAKE_BUILD_TYPE=Debug -DREDLOCK_SANITIZE=address \
    -DREDLOCK_TLS=OFF -DREDLOCK_BUILD_CLI=OFF -DREDLOCK_BUILD_MANUALS=OFF >/dev/null
cmake --build "$work/build" --target redlock --parallel 2 >/dev/null
"${CC:-cc}" -std=c11 -g -fsanitize=address -I"$root/include" "$program" \
    -L"$work/build" -lredlock -o "$work/program"
LD_LIBRARY_PATH=$work/build "$work/program"
echo "ran with $(wc -l <"$work/structs") structs"
