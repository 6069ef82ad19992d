#!/usr/bin/env python3
"""Check that the tests detect small changes to the lock, membership and Lua code.

Mutants are built in a copy of the sources in build/mutation. The exit status is 1 if a mutant
survives and is not explained in tests/mutation/equivalent.txt.
"""
import argparse
import collections
import contextlib
import hashlib
import os
import re
import resource
import signal
import subprocess
import sys
import time
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
COPY = ROOT / "build/mutation"
BUILD = COPY / "build/dev"
LOG = COPY / "last-test.log"

SOURCES = ["src/lock/*.[ch]", "src/membership/*.[ch]", "src/proto/scripts/*.lua"]
C_TESTS = ["unit/lock/test_*.c", "unit/membership/test_*.c", "sim/test_*.c", "sweep/test_*.c"]
# Only a real server runs Lua.
LUA_TESTS = [f"integration/test_{name}.c" for name in ("scripts", "holders", "min_hold")]
C_SAMPLE_RATE = 0.040
LUA_SAMPLE_RATE = 0.12
# Mutants that the tests once missed are part of every sample.
REGRESSIONS = {"631503ff", "e88c7042"}

WALL_LIMIT_S = 900
MEMORY_LIMIT_BYTES = 2 << 30

COMPARISONS = {"<": "<=", "<=": "<", ">": ">=", ">=": ">", "true": "false", "false": "true"}
C_OPERATORS = {**COMPARISONS, "==": "!=", "!=": "==", "&&": "||", "||": "&&", "!": ""}
LUA_OPERATORS = {**COMPARISONS, "==": "~=", "~=": "==", "and": "or", "or": "and", "not": ""}
TOKEN = r"->|<<=?|>>=?|[<>=!~]=?|&&|\|\||\w+"
C_IGNORED = r"""/\*.*?\*/|"(\\.|[^"\\])*"|'(\\.|[^'\\])'|\w*assert\(.*?\);|#include[^\n]*"""
LUA_IGNORED = r"--[^\n]*|'[^']*'"
# Calls, assignments and jumps. Deleting one of these from a Lua script leaves valid syntax.
C_STATEMENT = r"(?<=[;{}):e])\s*\n +((?:\(void\))?[*\w][\w.>\[\]-]*(?:\(| [-+|&]?= |\+\+|(?=;))[^;]*);"
LUA_STATEMENT = r"\n *((?:redis\.|return |break|\w+(?:\[.*\])? = ).*)"
# These warnings must not make a mutant invalid.
C_PRAGMAS = "".join(f'#pragma GCC diagnostic ignored "-W{name}"\n' for name in (
    "parentheses", "implicit-fallthrough", "unused-function", "unused-parameter", "unused-variable"))

Mutant = collections.namedtuple("Mutant", "id path description source")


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
    """Yield the mutants of a file. An ID depends on the text of the line, not on its number."""
    source = (ROOT / path).read_text()
    occurrences = collections.Counter()
    for start, end, replacement in find_edits(source, path.suffix == ".lua"):
        before = source[:start].split("\n")
        after = source[end:].split("\n")[0]
        change = " ".join(f"{before[-1]}[[{source[start:end]} => {replacement}]]{after}".split())
        occurrences[change] += 1
        yield Mutant(hash_text(f"{path.name} {change} {occurrences[change]}"), path,
                     f"{path}:{len(before)}: {change}", source[:start] + replacement + source[end:])


def hash_text(text):
    return hashlib.sha256(text.encode()).hexdigest()[:8]


def is_sampled(mutant, seed):
    """Draw each mutant independently, so that other edits do not change the sample."""
    rate = LUA_SAMPLE_RATE if mutant.path.suffix == ".lua" else C_SAMPLE_RATE
    return mutant.id in REGRESSIONS or int(hash_text(f"{seed} {mutant.id}"), 16) < rate * 2**32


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
                                   stderr=log, preexec_fn=lambda: limit_resources(cpu_limit_s),
                                   start_new_session=True)
    try:
        return process.wait(WALL_LIMIT_S) == 0
    except subprocess.TimeoutExpired:
        sys.exit(f"No verdict: {test} did not finish in {WALL_LIMIT_S} s. Use an idle machine.")
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGTERM)


def measure_baseline(test):
    """Check that an unmutated test passes and return its seconds. Each binary runs only once."""
    record = BUILD / f"passed-{hashlib.sha256((BUILD / 'tests' / test).read_bytes()).hexdigest()}"
    if not record.exists():
        start = time.monotonic()
        if not run_test(test):
            sys.exit(f"{LOG.read_text()}{test} fails without a mutation. Fix it first.")
        record.write_text(str(time.monotonic() - start))
    return float(record.read_text())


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
            cpu_limit_s = 3 + int(10 * seconds[test])
            # Tests with real servers can fail because of load, so they have to fail twice.
            if not any(run_test(test, cpu_limit_s) for _ in range(2 if uses_servers(test) else 1)):
                return "killed", test
        return "survived", None
    finally:
        (COPY / mutant.path).write_text(original)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("ids", nargs="*", metavar="ID", help="run these mutants instead of a sample")
    parser.add_argument("--seed", type=int, default=1, help="seed of the sample (default: 1)")
    parser.add_argument("--list", action="store_true", help="print the mutants without running them")
    args = parser.parse_args()

    paths = [path.relative_to(ROOT) for pattern in SOURCES for path in sorted(ROOT.glob(pattern))]
    mutants = {mutant.id: mutant for path in paths for mutant in generate_mutants(path)}
    explanations = (ROOT / "tests/mutation/equivalent.txt").read_text()
    equivalent = set(re.findall(r"^(\w{8}) .*\n +\S", explanations, flags=re.M))
    if unknown := {*args.ids, *equivalent, *REGRESSIONS} - mutants.keys():
        sys.exit(f"Unknown mutants: {' '.join(sorted(unknown))}. Editing a line changes its IDs. "
                 "Update the arguments, equivalent.txt or REGRESSIONS.")
    sample = [mutants[id] for id in args.ids] or [m for m in mutants.values() if is_sampled(m, args.seed)]
    print(f"Selected {len(sample)} of {len(mutants)} mutants", flush=True)
    if args.list:
        for mutant in sample:
            print(mutant.id, mutant.description)
        return 0

    update_copy()
    subprocess.run(["cmake", "--preset", "dev", "-DREDLOCK_WERROR=ON", "-DREDLOCK_BUILD_TOOLS=OFF",
                    "-DCMAKE_C_FLAGS_DEBUG=-Og"], cwd=COPY, stdout=subprocess.DEVNULL, check=True)
    tests = sorted({test for mutant in sample for test in list_tests(mutant)})
    build(*tests)
    seconds = {test: measure_baseline(test) for test in tests}
    print(f"{len(tests)} unmutated test programs pass in {sum(seconds.values()):.0f} s", flush=True)

    totals = collections.Counter()
    kills = collections.Counter()
    for mutant in sample:
        def estimate_cost(test):
            relevance = kills[mutant.path, test] + (mutant.path.stem in test)
            return (0.1 + seconds[test]) / (0.1 + relevance)

        verdict, killer = test_mutant(mutant, sorted(list_tests(mutant), key=estimate_cost), seconds)
        if verdict == "survived" and mutant.id in equivalent:
            verdict = "equivalent"
        totals[verdict] += 1
        kills[mutant.path, killer] += 1
        print(f"{verdict:10} {mutant.id} {mutant.description}", f"({killer})" if killer else "", flush=True)
    print(f"{totals['killed']} killed, {totals['equivalent']} equivalent, {totals['survived']} survived "
          f"({totals['invalid']} more did not compile)")
    return 1 if totals["survived"] else 0


if __name__ == "__main__":
    sys.exit(main())
