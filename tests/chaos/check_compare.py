#!/usr/bin/env python3
"""usage: check_compare.py REDLOCK_CHAOS DIRECTORY

Runs a small comparison on real servers. After a failure, its report stays in DIRECTORY.
"""
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

TTL_MS = 8000  # long enough for a server to restart on a busy machine

# The locks that each deployment must lose, by fault.
EXPECTED = {"restart-1": {"1": 1, "1-strict": 0, "3": 0}}
if os.environ.get("REDLOCK_TEST_TIER") == "full":
    EXPECTED = {
        "restart-1": {"1": 1, "1-strict": 0, "3": 0, "1-repl": 0, "1-wait": 0},
        "restart-split": {"1": 1, "1-strict": 0, "3": 1, "1-repl": 0, "1-wait": 0},
        "replica-lag": {"1": 0, "1-strict": 0, "3": 0, "1-repl": 1, "1-wait": 0},
    }


def check_cells(report):
    rows = {fault["name"]: fault["cells"] for fault in report["comparison"]["faults"]}
    lost = {fault: {name: cell["locks_lost"] for name, cell in cells.items()}
            for fault, cells in rows.items()}
    assert lost == EXPECTED, lost

    single = rows["restart-1"]["1"]
    run = report["runs"][single["run"]]
    assert run["scenario"] == "restart-1-on-1", run["scenario"]
    assert 0 < single["overlap_ms"] <= TTL_MS, single
    assert abs(single["overlap_ms"] - run["metrics"]["mutex.overlap_ms"]) <= 1, single

    # An overloaded machine can prolong the quarantine beyond the end of the run.
    strict = rows["restart-1"]["1-strict"]
    assert strict["needs_repair"] or strict["default_outage_ms"] > strict["outage_ms"], strict


def check_repairs_are_not_measured(history):
    records = [json.loads(line) for line in history.read_text("utf-8").splitlines()]
    last_repair = max(record["t"] for record in records
                      if record["type"] == "fault" and record["state"] == "stop")
    phases = [record["name"] for record in records
              if record["type"] == "phase" and record["t"] <= last_repair]
    assert phases[-2:] == ["settled", "transition"], phases


def check_costs(report):
    costs = {item["name"]: item["cost"] for item in report["comparison"]["deployments"]}
    for name, nodes in ("1", 1), ("3", 3):
        cost = costs[name]
        assert cost["latency_us"] > 0 and cost["locks_per_s"] > 0, cost
        assert 1.5 * nodes <= cost["commands_per_lock"] < 4 * nodes, cost


def main():
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    chaos, parent = sys.argv[1:]

    for arguments, message in (["no-such-row"], "restart-split"), (["--nodes", "3"], "--nodes"):
        result = subprocess.run([chaos, "compare", *arguments], capture_output=True, text=True)
        assert result.returncode == 64 and message in result.stderr, result

    os.makedirs(parent, exist_ok=True)
    out = Path(tempfile.mkdtemp(prefix="compare-", dir=parent))
    result = subprocess.run([chaos, "compare", "--quick", "--ttl", f"{TTL_MS}ms", "--node-timeout",
                             "3s", "--out", out, *EXPECTED, *EXPECTED["restart-1"]],
                            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    print(result.stdout)
    assert result.returncode == 0, f"exit status {result.returncode}"
    assert re.search(r"^restart-1 +1/\d\.\ds +-", result.stdout, re.MULTILINE)
    assert "TTL: 8 s. Quarantine in strict mode: 9.1 s" in result.stdout

    report = json.loads((out / "report.json").read_text("utf-8"))
    check_cells(report)
    check_repairs_are_not_measured(next(out.glob("*restart-1-on-1.jsonl")))
    check_costs(report)
    shutil.rmtree(out)


if __name__ == "__main__":
    main()
