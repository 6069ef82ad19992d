#!/usr/bin/env python3
"""Check that the tests detect small changes to the lock, membership, marker and Lua code.

Mutants are built in a copy of the sources in build/mutation. By default, they are those listed in
killed.txt and equivalent.txt. The exit status is 1 unless exactly the equivalent ones survive.
"""
import argparse
import collections
import contextlib
import hashlib
import os
import re
import resource
import shutil
import signal
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
COPY = ROOT / "build/mutation"
BUILD = COPY / "build/dev"
LOG = COPY / "last-test.log"

SOURCES = ["src/lock/*.[ch]", "src/membership/*.[ch]", "src/proto/marker.c", "src/proto/scripts/*.lua"]
C_TESTS = ["unit/lock/test_*.c", "unit/membership/test_*.c", "unit/proto/test_marker.c",
           "sim/test_*.c", "sweep/test_*.c"]
# Only a real server runs Lua.
LUA_TESTS = [f"integration/test_{name}.c" for name in ("scripts", "owners", "min_hold")]

CMAKE_OPTIONS = ["-DREDLOCK_WERROR=ON", "-DREDLOCK_BUILD_CLI=OFF", "-DREDLOCK_BUILD_HARNESS=OFF",
                 "-DCMAKE_EXE_LINKER_FLAGS_DEBUG=-s"]

MIN_LISTED_MUTANTS = 100
WALL_LIMIT_S = 900
MEMORY_LIMIT_BYTES = 2 << 30

COMPARISONS = {"<": "<=", "<=": "<", ">": ">=", ">=": ">", "true": "false", "false": "true"}
C_OPERATORS = {**COMPARISONS, "==": "!=", "!=": "==", "&&": "||", "||": "&&", "!": ""}
LUA_OPERATORS = {**COMPARISONS, "==": "~=", "~=": "==", "and": "or", "or": "and", "not": ""}
TOKEN = r"->|<<=?|>>=?|[<>=!~]=?|&&|\|\||\w+"
C_IGNORED = r"""/\*.*?\*/|"(\\.|[^"\\])*"|'(\\.|[^'\\])'|\w*assert\(.*?\);|#include[^\n]*"""
LUA_IGNORED = r"--[^\n]*|'[^']*'"
C_FUNCTION = r"^(?:\w[^\n=]*[ *])?(\w+)\([^;{}]*\)\n\{"
# Calls, assignments and jumps. Deleting one of these from a Lua script leaves valid syntax.
C_STATEMENT = r"(?<=[;{}):e])\s*\n +((?:\(void\))?[*\w][\w.>\[\]-]*(?:\(| [-+|&]?= |\+\+|(?=;))[^;]*);"
LUA_STATEMENT = r"\n *((?:redis\.|return |break|\w+(?:\[.*\])? = ).*)"
# These warnings must not make a mutant invalid.
C_PRAGMAS = "".join(f'#pragma GCC diagnostic ignored "-W{name}"\n' for name in (
    "parentheses", "implicit-fallthrough", "unused-function", "unused-parameter", "unused-variable"))

Mutant = collections.namedtuple("Mutant", "id name path line source")


def find_edits(source, is_lua):
    """Yield (start, end, replacement) for each change outside comments, strings and assertions."""
    ignored = LUA_IGNORED if is_lua else C_IGNORED
    code = re.sub(ignored, lambda match: " " * len(match[0]), source, flags=re.S)
    operators = LUA_OPERATORS if is_lua else C_OPERATORS
    for match in re.finditer(TOKEN, code):
        if match[0] in operators:
            yield *match.span(), operators[match[0]]
        elif match[0].isdigit():
            yield *match.span(), str(int(match[0]) + 1)
    for match in re.finditer(LUA_STATEMENT if is_lua else C_STATEMENT, code):
        yield *match.span(1), "" if is_lua else "(void)0"
    for match in re.finditer(r"[\w.>\[\]-]+ == [A-Z_]+(?= \|\|)", code):  # drop one alternative
        yield *match.span(), "false"


def generate_mutants(path):
    """Yield the mutants of a file. Edits to comments or other functions do not change a name."""
    source = (ROOT / path).read_text()
    functions = [(match.start(), f" {match[1]}()") for match in re.finditer(C_FUNCTION, source, flags=re.M)]
    occurrences = collections.Counter()
    for start, end, replacement in find_edits(source, path.suffix == ".lua"):
        function = next((name for offset, name in reversed(functions) if offset <= start), "")
        before = source[:start].rpartition("\n")[2]
        after = source[end:].partition("\n")[0].partition("/*")[0]
        name = " ".join(f"{path.name}{function}: {before}[[{source[start:end]} => {replacement}]]{after}".split())
        occurrences[name] += 1
        if occurrences[name] > 1:
            name += f" #{occurrences[name]}"
        yield Mutant(hash_text(name), name, path, source.count("\n", 0, start) + 1,
                     source[:start] + replacement + source[end:])


def hash_text(text):
    return hashlib.sha256(text.encode()).hexdigest()[:8]


def read_list(file_name, mutants):
    """Map the IDs of the mutants in a list to the test that is named for them, if any."""
    ids = {}
    text = (ROOT / "tests/mutation" / file_name).read_text()
    for name, test in re.findall(r"^(\w.*?)(?: \((test_\w+)\))?$", text, flags=re.M):
        if hash_text(name) in mutants:
            ids[hash_text(name)] = test
        else:
            print(f"The code has changed. Update or remove this entry of {file_name}: {name}")
    return ids


def select_mutants(args, mutants, listed):
    if unknown := set(args.ids) - mutants.keys():
        sys.exit(f"Unknown mutants: {' '.join(sorted(unknown))}. Editing a line changes its IDs; see --list.")
    if args.ids:
        ids = args.ids
    elif args.seed is not None:
        # Tests were written for the listed mutants, so those would inflate the kill rate.
        ids = sorted(mutants.keys() - listed, key=lambda id: hash_text(f"{args.seed} {id}"))[:args.count]
    elif len(listed) >= MIN_LISTED_MUTANTS:
        ids = listed
    else:
        sys.exit(f"Only {len(listed)} listed mutants remain, but {MIN_LISTED_MUTANTS} are required. "
                 "Draw more with --seed and add them to killed.txt.")
    return [mutant for mutant in mutants.values() if mutant.id in ids]


def update_copy():
    """Copy only the files that differ, so that the build is incremental."""
    def list_files(root):
        patterns = ["*"] + [f"{name}/**/*" for name in ("docs", "include", "src", "tests", "tools")]
        return {path.relative_to(root) for pattern in patterns for path in root.glob(pattern)
                if path.is_file() and path.name != ".git"}

    files = list_files(ROOT)
    for path in list_files(COPY) - files:
        (COPY / path).unlink()
    for path in files:
        content, target = (ROOT / path).read_bytes(), COPY / path
        if not target.exists() or target.read_bytes() != content:
            target.parent.mkdir(parents=True, exist_ok=True)
            target.write_bytes(content)


def build(*targets, required=True):
    result = subprocess.run(["ninja", "-C", BUILD, *targets], capture_output=True, text=True)
    if result.returncode != 0 and required:
        sys.exit(result.stdout + result.stderr)
    return result.returncode == 0


def list_tests(mutant):
    patterns = LUA_TESTS if mutant.path.suffix == ".lua" else C_TESTS
    return [path.stem.replace("test_", f"test_{pattern.split('/')[0]}_", 1)
            for pattern in patterns for path in (COPY / "tests").glob(pattern)]


def limit_resources(cpu_limit_s):
    os.setpgid(0, 0)  # a new session would escape the caller's low priority
    resource.setrlimit(resource.RLIMIT_CPU, (cpu_limit_s, cpu_limit_s + 1))
    resource.setrlimit(resource.RLIMIT_DATA, (MEMORY_LIMIT_BYTES, MEMORY_LIMIT_BYTES))
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))


def uses_servers(test):
    return test.startswith(("test_integration_", "test_sweep_"))


def run_test(test, cpu_limit_s=WALL_LIMIT_S):
    """Return whether a test program passes. Only CPU time, never elapsed time, makes it fail."""
    environment = dict(os.environ, REDLOCK_TEST_TIER="default", CK_TIMEOUT_MULTIPLIER="0",
                       CK_FORK="yes" if uses_servers(test) else "no")
    with LOG.open("w") as log:
        process = subprocess.Popen([BUILD / "tests" / test], cwd=BUILD, env=environment, stdout=log,
                                   stderr=log, preexec_fn=lambda: limit_resources(cpu_limit_s))
    try:
        status = process.wait(WALL_LIMIT_S)
        if -status in (signal.SIGKILL, signal.SIGTERM):
            sys.exit(f"No verdict: another process or a lack of memory ended {test}.")
        return status == 0
    except subprocess.TimeoutExpired:
        sys.exit(f"No verdict: {test} did not finish in {WALL_LIMIT_S} s. Use an idle machine.")
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGTERM)


def check_baseline(test):
    """Exit unless the unmutated test passes. Return its CPU time in seconds."""
    before = os.times()
    if not run_test(f"{test}.unmutated"):
        sys.exit(f"{LOG.read_text()}No verdict: {test} fails without a mutation.")
    after = os.times()
    return after.children_user + after.children_system - before.children_user - before.children_system


def save_baseline(test):
    """Keep a copy of an unmutated test and return its CPU time. Each binary is measured only once."""
    binary = BUILD / "tests" / test
    shutil.copy(binary, f"{binary}.unmutated")
    record = BUILD / f"passed-{hashlib.sha256(binary.read_bytes()).hexdigest()}"
    if not record.exists():
        record.write_text(str(check_baseline(test)))
    return float(record.read_text())


def detects_mutant(test, cpu_limit_s):
    if run_test(test, cpu_limit_s):
        return False
    if not uses_servers(test):
        return True
    # Load can fail a test with real servers, so it must pass without the mutation and fail again.
    check_baseline(test)
    return not run_test(test, cpu_limit_s)


def test_mutant(mutant, tests, seconds):
    """Return the verdict and the first test that fails. Each test is linked only when needed."""
    original = (COPY / mutant.path).read_text()
    prefix = "" if mutant.path.suffix == ".lua" else C_PRAGMAS
    (COPY / mutant.path).write_text(prefix + mutant.source)
    try:
        if not build("redlock_objects", required=False):
            return "invalid", None
        for test in tests:
            if not build(test, required=mutant.path.suffix != ".h"):
                return "invalid", None
            if detects_mutant(test, cpu_limit_s=3 + int(10 * seconds[test])):
                return "killed", test
        return "survived", None
    finally:
        (COPY / mutant.path).write_text(original)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("ids", nargs="*", metavar="ID", help="run only these mutants")
    parser.add_argument("--seed", type=int, help="run a random sample of the mutants that are not listed")
    parser.add_argument("--count", type=int, default=50, help="size of that sample (default: 50)")
    parser.add_argument("--list", action="store_true", help="print the mutants without running them")
    args = parser.parse_args()

    paths = [path.relative_to(ROOT) for pattern in SOURCES for path in sorted(ROOT.glob(pattern))]
    mutants = {mutant.id: mutant for path in paths for mutant in generate_mutants(path)}
    equivalent = read_list("equivalent.txt", mutants)
    killers = read_list("killed.txt", mutants)
    sample = select_mutants(args, mutants, killers.keys() | equivalent.keys())
    print(f"Selected {len(sample)} of {len(mutants)} mutants", flush=True)
    if args.list:
        for mutant in sample:
            print(f"{mutant.id} line {mutant.line:<4} {mutant.name}")
        return 0

    update_copy()
    subprocess.run(["cmake", "--preset", "dev", *CMAKE_OPTIONS], cwd=COPY, stdout=subprocess.DEVNULL, check=True)
    tests = sorted({test for mutant in sample for test in list_tests(mutant)})
    build(*tests)
    seconds = {test: save_baseline(test) for test in tests}
    print(f"{len(tests)} unmutated test programs pass in {sum(seconds.values()):.0f} CPU seconds", flush=True)

    totals = collections.Counter()
    kills = collections.Counter()
    for mutant in sample:
        def estimate_cost(test):
            relevance = kills[mutant.path, test] + (mutant.path.stem in test)
            return 0 if test == killers.get(mutant.id) else (0.1 + seconds[test]) / (0.1 + relevance)

        verdict, killer = test_mutant(mutant, sorted(list_tests(mutant), key=estimate_cost), seconds)
        if verdict == "survived" and mutant.id in equivalent:
            verdict = "equivalent"
        elif verdict == "killed" and mutant.id in equivalent:
            sys.exit(f"{LOG.read_text()}{killer} is unreliable, or this mutant is not equivalent: {mutant.name}")
        totals[verdict] += 1
        kills[mutant.path, killer] += 1
        print(f"{verdict:10} {mutant.id} line {mutant.line:<4} {mutant.name}",
              f"({killer})" if killer else "", flush=True)
    print(f"{totals['killed']} killed, {totals['equivalent']} equivalent, {totals['survived']} survived "
          f"({totals['invalid']} more did not compile)")
    return 1 if totals["survived"] or totals["invalid"] == len(sample) else 0


if __name__ == "__main__":
    sys.exit(main())
