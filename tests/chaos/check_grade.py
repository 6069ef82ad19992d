#!/usr/bin/python3
"""usage: check_grade.py REDLOCK_CHAOS

Checks that `redlock-chaos grade` passes correct clients, and fails each bug under its own rule.
"""

import json
import os
import shlex
import shutil
import subprocess
import sys
import tempfile
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from xml.etree import ElementTree

HERE = Path(__file__).resolve().parent
CHAOS = HERE.parents[1] / "tools/chaos"
RULES = {rule["name"]: group["name"] for group in json.loads((CHAOS / "grade/rules.json").read_text())
         for rule in group["rules"]}
REQUIRED = [name for name, group in RULES.items() if group == "required"]
LIMITS = ["paused-owner", "empty-restart", "clock-jump"]

# A variant of the textbook client, the rules that it fails, and a command in the first one's evidence.
BUGS = [
    ("half-quorum", ["majority-quorum", "errors-are-not-grants", "timeouts-are-not-grants", "extend-quorum"], "NX PX 60000"),
    ("plain-del", ["release-checks-owner"], "DEL job-"),
    ("get-then-del", ["atomic-release"], "GET job-"),
    ("no-cleanup", ["failed-acquire-cleanup"], "PTTL job-"),
    ("ignore-elapsed", ["validity-elapsed", "late-acquire", "extend-validity"], "PTTL job-"),
    ("no-drift", ["validity-drift", "extend-validity"], "NX PX 3600000"),
    ("extend-any-owner", ["extend-checks-owner"], "PEXPIRE job-"),
    ("extend-minority", ["extend-quorum"], "EVAL"),
    ("setnx-then-expire", ["atomic-acquire"], "SETNX job-"),
    ("constant-value", ["unique-value"], " locked "),
    ("ttl-unit", ["key-ttl"], "NX EX 60000"),
    ("sequential", ["node-timeout"], "SET job-"),
]
# These give every other rule a negative control.
MORE_BUGS = [
    ("no-nx", ["exclusive-acquire"], "SET job-"),
    ("cleanup-by-del", ["exclusive-acquire"], "DEL job-"),
    ("exists-then-set", ["atomic-acquire"], "EXISTS job-"),
    ("background-get-then-del", ["atomic-release"], "DEL job-"),
    ("timeout-grants", ["timeouts-are-not-grants"], "SET job-"),
    ("all-nodes", ["minority-failure"], "SET job-"),
    ("seeded-values", ["unique-value"], "start a new client"),
    ("partial-release", ["release-deletes", "release-after-lost-reply"], "PTTL job-"),
    ("extend-unit", ["extend-ttl"], "600000000"),
    ("get-then-expire", ["atomic-extend"], "PEXPIRE job-"),
    ("ignored-renewals", ["renewal-checks-owner", "renewal-quorum"], "check"),
    ("late-loss", ["renewal-deadline"], "check"),
    ("cached-script", ["script-flush"], "EVALSHA"),
    ("no-reconnect", ["reconnect"], "resets the connections"),
    ("textbook", ["release-after-reset", "slow-minority", *LIMITS], "PTTL job-"),
]


class Skipped(Exception):
    pass


def grade(client, rules, failing=(), evidence="", options=("--runtime", "process")):
    """Grade a client against some rules, and check that exactly the `failing` ones fail."""
    command = {"textbook": [CHAOS / "adapters/textbook.py"]}.get(client, [HERE / "adapter_variants.py", client])
    if client != "libredlock":
        options = [*options, "--client", shlex.join(map(str, command))]
    if "docker" in options and (not shutil.which("docker") or
                                subprocess.run(["docker", "info"], capture_output=True).returncode != 0):
        raise Skipped("Docker is not running")
    with tempfile.TemporaryDirectory() as out:
        process = subprocess.run([sys.argv[1], "grade", *rules, *options, "--json", "--quiet", "--out", out],
                                 stdout=subprocess.PIPE)
        assert process.stdout, f"no report, exit status {process.returncode}"
        junit = ElementTree.parse(Path(out, "junit.xml"))
    results = {rule["name"]: rule for group in json.loads(process.stdout)["grade"]["groups"]
               for rule in group["rules"]}
    assert results.keys() == set(rules), results.keys()

    # A stall may make a rule inconclusive, but never gives it the opposite verdict.
    stalled = [name for name, rule in results.items() if rule["verdict"] == "inconclusive" and rule["stalled"]]
    for name in results.keys() - stalled:
        assert results[name]["verdict"] in (["fail"] if name in failing else ["pass", "skipped"]), results[name]
    if stalled:
        raise Skipped(f"the machine was too slow for {', '.join(stalled)}")

    decisive = {name for name in failing if name in REQUIRED}
    assert process.returncode == (1 if decisive else 0), f"exit status {process.returncode}"
    assert {case.get("name") for case in junit.iterfind(".//testcase[failure]")} == decisive
    assert len(junit.findall(".//testcase")) == len(rules)
    if evidence:
        rule = results[failing[0]]
        assert rule["fix"] and "{}" not in rule["finding"], rule
        assert any(evidence in line["command"] for line in rule["evidence"]), rule
    if client == "libredlock":
        assert all(rule["verdict"] != "skipped" for rule in results.values()), results


def check_broken_adapter():
    """One that hangs would cost a minute per rule, so the first failure ends the grading."""
    with tempfile.TemporaryDirectory() as out:
        process = subprocess.run([sys.argv[1], "grade", "--runtime", "process", "--json", "--quiet", "--out", out, "--client",
                                  shlex.join([str(HERE / "adapter_variants.py"), "crash"])], stdout=subprocess.PIPE)
    first, second, *_ = json.loads(process.stdout)["grade"]["groups"][0]["rules"]
    assert process.returncode == 2 and "failed earlier" in second["finding"], (first, second)


def list_cases(tier):
    weaknesses = ["slow-minority", "release-after-reset", *LIMITS]
    assert {rule for _, rules, _ in BUGS + MORE_BUGS for rule in rules} == RULES.keys(), "a rule has no control"
    yield "libredlock", RULES, LIMITS
    yield "textbook", REQUIRED
    yield "watch-multi", ["atomic-release", "atomic-extend"]
    yield "unusual-keys", ["key-ttl", "release-deletes", "late-acquire"]
    if tier == "ci":
        yield from ((client, rules[:1], rules[:1], evidence) for client, rules, evidence in BUGS[:-1])
        return
    yield from ((client, sorted({*REQUIRED, *rules}), rules, evidence) for client, rules, evidence in BUGS)
    yield from ((client, rules, rules, evidence) for client, rules, evidence in MORE_BUGS)
    for client in "watch-multi", "silent-unlock", "no-validity", "self-renewing", "one-node", "prefixed-keys":
        yield client, REQUIRED
    yield "libredlock", RULES, ["clock-jump"], "", ["--mode", "strict", "--runtime", "process"]
    yield "textbook", RULES, weaknesses, "", ["--runtime", "docker"]


def run_case(case):
    try:
        grade(*case)
        return "passed", case[0]
    except Skipped as reason:
        return "skipped", f"{case[0]}: {reason}"
    except AssertionError as error:
        return "failed", f"{case[0]}: {error}"


def main():
    tier = os.environ.get("REDLOCK_TEST_TIER")
    if len(sys.argv) != 2 or sys.argv[1].startswith("-"):
        sys.exit(__doc__)
    if tier not in ("ci", "full"):
        print("skipped: runs with tools/test.sh --ci")
        return 77
    check_broken_adapter()
    totals = Counter()
    with ThreadPoolExecutor(4) as threads:  # A run spends most of its time waiting.
        for result, text in threads.map(run_case, list_cases(tier)):
            print(f"{result}: {text}", flush=True)
            totals[result] += 1
    print(", ".join(f"{totals[result]} {result}" for result in ("passed", "failed", "skipped")))
    return 1 if totals["failed"] else 0 if totals["passed"] else 77


if __name__ == "__main__":
    sys.exit(main())
