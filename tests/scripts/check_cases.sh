#!/bin/sh
# Checks that every test named in tests/cases.md exists and is run. Tests its own checks first.
# shellcheck disable=SC2016 # backquotes in patterns are Markdown's
set -eu

case ${1-} in
-h | --help)
    cat <<'USAGE'
usage: check_cases.sh
Checks that each `label/test_file.c: name` in tests/cases.md is a test in tests/label/test_file.c
that runs, and that each row of its tables has one, or says "no test".
Prints one line per problem, and exits with status 1 if there are any.
USAGE
    exit 0
    ;;
esac
root=${REDLOCK_SOURCE_DIR:-$(cd "$(dirname "$0")/../.." && pwd)}
span='`[a-z/]*/test_[a-z0-9_]*\.c: [A-Za-z0-9_]*`'

list_problems() { # list_problems PAGE: print one line per problem
    grep -o "$span" "$1" | tr -d '`:' | sort -u | while read -r file name; do
        if ! grep -qs "^START_TEST($name)" "$root/tests/$file"; then
            echo "tests/$file has no test $name"
        elif ! grep -v "^START_TEST" "$root/tests/$file" | grep -qw "$name"; then
            echo "tests/$file never runs $name"
        fi
    done
    grep '^| ' "$1" | grep -v '^| Bug |' | grep -v "$span" | grep -v '| no test: ' |
        sed 's/^/no test in the row: /' || true
    # Report malformed references, which the checks above would miss.
    sed "s#$span##g" "$1" | grep -n '/test_[a-z0-9_]*\.c' | sed 's/^/not understood, line /' || true
}

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
expect_problem() { # expect_problem WORDS ROW: a page with ROW must produce a problem that contains WORDS
    printf '%s\n' "$2" >"$work/page"
    list_problems "$work/page" >"$work/problems"
    grep -qF -- "$1" "$work/problems" || {
        echo "check_cases: no problem was reported for: $2" >&2
        exit 1
    }
}
expect_problem 'has no test missing_test' '| a | `unit/lock/test_round.c: missing_test` |'
expect_problem 'has no test x' '| a | `unit/test_no_such_file.c: x` |'
expect_problem 'no test in the row' '| a | |'
expect_problem 'not understood' '| a | `unit/lock/test_round.c`: test_even_split_is_busy |'

list_problems "$root/tests/cases.md" >"$work/problems"
count=$(grep -o "$span" "$root/tests/cases.md" | sort -u | wc -l)
if [ -s "$work/problems" ] || [ "$count" -eq 0 ]; then
    cat "$work/problems"
    echo "check_cases: tests/cases.md and the tests differ" >&2
    exit 1
fi
echo "check_cases: $count tests"
