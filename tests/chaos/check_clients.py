#!/usr/bin/python3
"""Checks the verdicts of redlock-chaos on correct and broken external clients.

Usage: check_clients.py REDLOCK_CHAOS FAILURE_DIRECTORY [CASE]
"""

import importlib.util
import json
import os
import shlex
import shutil
import subprocess
import sys
import tempfile
from collections import Counter, namedtuple
from pathlib import Path

import rerun

HERE = Path(__file__).resolve().parent
ADAPTERS = HERE.parents[1] / "tools/chaos/adapters"
EXIT_STATUS = {"pass": 0, "unsafe": 1, "inconclusive": 2, "fail": 3}

# No lock expires and no request times out, even on a busy machine.
LOCK = {"mode": "standard", "ttl": "60s", "node_timeout": "5s"}


def acquire(client, result="ok"):
    return {"do": "acquire", "client": client, "result": result}


def scripted(*steps):
    clients = {step["client"]: {} for step in steps if "client" in step}
    return {"workload": False, "clients": clients, "steps": steps}


NO_FAULTS = {
    "workload": {"workers": 1, "renewers": 1, "probes": 1, "keys": 1},
    "steps": [{"phase": "load", "sleep": "100ms"}],
}
CONTENTION = {**NO_FAULTS, "workload": {"workers": 2, "probes": 1, "keys": 1}}
FIRST_NODE_DOWN = {
    **NO_FAULTS,
    "steps": [{"do": "refuse", "nodes": 1, "for": "500ms", "expect": {"available": True}}],
}
FIRST_NODE_DOWN["lock"] = {**LOCK, "ttl": "2s"}  # A key that the fault strands delays the recovery.
REPEATED_LOCKS = scripted(*[acquire("a"), {"do": "release", "client": "a"}] * 15)
EMPTY_RESTART = scripted(
    acquire("a"),
    acquire("b", "busy"),
    {"do": "kill", "nodes": "majority"},
    {"do": "restart", "nodes": "majority", "data": "empty"},
    acquire("c"),
)
LATE_RELEASE = scripted(
    acquire("a"),
    {"do": "acquire", "client": "b", "wait": "30s"},
    {"do": "release", "client": "a", "result": "any"},
    acquire("c", "any"),
)
LATE_RELEASE["clients"]["a"] = {"ttl": "1s"}

# `checker` must have examined the run, and must report violations unless the verdict is "pass".
# It is None if the verdict comes from an unmet expectation.
Case = namedtuple("Case", "name client nodes scenario verdict checker")
CASES = [
    Case("redis-py", "redis-py", 3, CONTENTION, "pass", "mutex"),
    Case("redis-py-late-release", "redis-py", 1, LATE_RELEASE, "pass", "mutex"),
    Case("self-renewing", "self-renewing", 3, CONTENTION, "pass", "validity"),
    Case("prefixed-keys", "prefixed-keys", 1, NO_FAULTS, "pass", "validity"),
    Case("overstated-validity", "overstated-validity", 1, REPEATED_LOCKS, "unsafe", "validity"),
    Case("shortened-ttl", "shortened-ttl", 3, NO_FAULTS, "unsafe", "validity"),
    Case("wrong-value", "wrong-value", 1, NO_FAULTS, "inconclusive", None),
    Case("unavailable", "redis-py", 3, FIRST_NODE_DOWN, "fail", None),
    Case("leaked-descriptors", "leaked-descriptors", 1, REPEATED_LOCKS, "fail", "leaks"),
    Case("random-tokens", "random-tokens", 1, REPEATED_LOCKS, "unsafe", "fencing_order"),
    Case("plain-del", "plain-del", 1, LATE_RELEASE, "unsafe", "mutex"),
    Case("hash-keys", "hash-keys", 3, CONTENTION, "pass", "mutex"),
    Case("shared-hash", "shared-hash", 3, scripted(acquire("a"), acquire("b", "any")), "unsafe", "mutex"),
    Case("redsync", "redsync", 5, CONTENTION, "pass", "validity"),
    Case("rueidislock", "rueidislock", 1, CONTENTION, "pass", "mutex"),
    Case("redsync-empty-restart", "redsync", 5, EMPTY_RESTART, "unsafe", "mutex"),
]


class Skipped(Exception):
    pass


def build_go_adapter(name, directory):
    program = directory / f"{name}-adapter"
    options = {"cwd": ADAPTERS, "env": {**os.environ, "CGO_ENABLED": "0"}}
    if name == "rueidislock" and os.environ["REDLOCK_TEST_TIER"] != "full":
        raise Skipped("runs with tools/test.sh --full")  # It takes long to compile.
    if shutil.which("go") is None:
        raise Skipped("Go is not installed")
    if subprocess.run(["go", "mod", "download"], **options).returncode != 0:
        raise Skipped("Go is too old, or its modules cannot be downloaded")
    subprocess.run(["go", "build", "-buildvcs=false", "-o", program, f"./{name}"], check=True, **options)
    return program


def get_command(client, directory):
    if client in ("redsync", "rueidislock"):
        return [build_go_adapter(client, directory)]
    if client == "redis-py":
        if importlib.util.find_spec("redis") is None:
            raise Skipped("python3-redis is not installed")
        return [ADAPTERS / "redis_py.py"]
    return [HERE / "adapter_variants.py", client]


def check_case(chaos, case, directory):
    """Run one case, and return False if it must be repeated. Raises AssertionError if its result is wrong."""
    scenario = directory / f"{case.name}.json"
    scenario.write_text(json.dumps({"topology": {"nodes": case.nodes}, "lock": LOCK, **case.scenario}))
    client = shlex.join(map(str, get_command(case.client, directory)))
    process = subprocess.run(
        [chaos, "run", scenario, "--client", client, "--runtime", "process", "--json", "--quiet",
         "--out", directory / case.name],
        stdout=subprocess.PIPE)
    assert process.stdout, f"no report, exit status {process.returncode}"

    (run,) = json.loads(process.stdout)["runs"]
    print(f"{case.name}: {run['verdict']} after {run['locks']} locks ({run['outcome']})")
    if run["verdict"] == "inconclusive" and case.verdict != "inconclusive":
        rerun.queue_report(directory / case.name / "report.json", [*sys.argv[:3], case.name])
        return False
    assert run["verdict"] == case.verdict, f"expected the verdict {case.verdict}"
    assert process.returncode == EXIT_STATUS[case.verdict], f"exit status {process.returncode}"
    if case.checker is not None:
        (checker,) = (entry for entry in run["checkers"] if entry["name"] == case.checker)
        assert checker["checked"] > 0, checker
        assert (checker["violations"] == 0) == (case.verdict == "pass"), checker
    return True


def main(chaos, failures, only=None):
    if os.environ.get("REDLOCK_TEST_TIER") not in ("ci", "full"):
        print("skipped: runs with tools/test.sh --ci")
        return 77
    totals = Counter()
    with tempfile.TemporaryDirectory(prefix="redlock-clients-") as directory:
        for case in CASES:
            if only not in (None, case.name):
                continue
            try:
                totals["passed"] += check_case(chaos, case, Path(directory))
            except Skipped as reason:
                print(f"skipped: {case.name}: {reason}")
                totals["skipped"] += 1
            except AssertionError as error:
                print(f"FAILED: {case.name}: {error}")
                totals["failed"] += 1
        if totals["failed"]:
            print("Reports:", shutil.copytree(directory, Path(failures, Path(directory).name)))
    print(", ".join(f"{totals[result]} {result}" for result in ("passed", "failed", "skipped")))
    if totals["failed"]:
        return 1
    return 0 if totals["passed"] else 77


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
