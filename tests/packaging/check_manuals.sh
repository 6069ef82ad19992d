#!/usr/bin/env bash
# Build the manual pages, and compare the rendered API pages with the headers.
set -euo pipefail

root=$(cd "$(dirname "$0")/../.." && pwd)
# shellcheck source=tests/support/support.sh
. "$root/tests/support/support.sh"
require_tier full
for tool in doxygen lowdown groff; do
    command -v "$tool" >/dev/null || skip "needs $tool; run tools/scripts/install-deps.sh --for full"
done

fail() {
    echo "check_manuals: $*" >&2
    exit 1
}

build_manuals() {
    cmake -S "$root" -B . -G Ninja -DREDLOCK_BUILD_HARNESS=ON "$@"
    cmake --build . --target redlock_manuals
}

# Print the words of a text on one line, without punctuation.
words() {
    tr -cs 'A-Za-z0-9_' ' '
}

# Print each line of the documentation comments, without commands and parameter names.
comment_lines() {
    sed -nE 's,^.*/\*\*<? |^ +\* ,,p' "$@" | sed -E 's/@(param|retval)[^ ]* +[^ ]+|@(return|par|file|code|endcode)//'
}

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

build_manuals -DREDLOCK_DOXYGEN=OFF -DREDLOCK_LOWDOWN=OFF >log
[ "$(grep -c 'manual pages are left out' log)" -eq 2 ] || fail "CMake did not report the missing tools"
build_manuals -UREDLOCK_DOXYGEN -UREDLOCK_LOWDOWN >log
! grep -i warning log || fail "Doxygen reported a problem"

for source in "$root"/docs/man/*.1.md; do
    page=man/man1/$(basename "$source" .md)
    diff <(sed -E '1,2d; s/\]\([^()]+\)//g' "$source" | words | grep -o '[^ ]*') \
        <(groff -man -Tascii -P-cbou -rHY=0 -rLL=999n "$page" | sed '1d; $d' | words | grep -o '[^ ]*') ||
        fail "$page does not have the words of $source"
done
grep -ohE '\bredlock_[a-z0-9_]+\(' "$root"/include/*.h | tr -d '(' | sort -u >functions
while read -r name; do
    grep -qF "$name(" "man/man3/$name.3" || fail "$name has no page"
done <functions
! grep '[a-z]::[a-z]' man/man3/*.3 || fail "a page uses C++ notation"

groff -man -Tascii -P-cbou -ww man/man3/*.3 2>log | words >rendered
[ ! -s log ] || fail "groff reported: $(cat log)"
rendered=$(<rendered)
comment_lines "$root"/include/*.h | tr -cs 'A-Za-z0-9_\n' ' ' >comments
while read -r line; do
    [[ $rendered == *"$line"* ]] || fail "no page contains this comment: $line"
done <comments
echo "check_manuals: $(wc -l <functions) functions and callbacks, $(wc -l <comments) comment lines"
