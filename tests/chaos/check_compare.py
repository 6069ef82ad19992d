#!/usr/bin/env python3
"""usage: check_compare.py REDLOCK_CHAOS DIRECTORY [OPTION...]

Runs a small comparison on real servers. After a failure, its report stays in DIRECTORY.
"""
import json
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import rerun

# By fault, the deployments that must admit two owners. A restart or failover must end within the
# TTL, which a busy machine cannot promise, so only the full tier has them.
DEPLOYMENTS = ["1-fsync", "5-fsync"]
TWO_OWNERS = {"clock-1": {"1-fsync"}}
if os.environ.get("REDLOCK_TEST_TIER") == "full":
    DEPLOYMENTS += ["1", "1-strict", "1-repl", "1-wait", "5"]
    TWO_OWNERS = {"restart-1": {"1"}, "restart-split": {"1", "5"}, "replica-lag": {"1-repl"}}


def check_cells(report):
    """Check every cell whose run was conclusive, so that the rerun of another cannot hide a wrong one."""
    for fault in report["comparison"]["faults"]:
        assert fault["cells"].keys() == set(DEPLOYMENTS), fault
        cells = {name: cell for name, cell in fault["cells"].items()
                 if report["runs"][cell["run"]]["verdict"] != "inconclusive"}
        for name, cell in cells.items():
            run = report["runs"][cell["run"]]
            assert run["scenario"] == f"{fault['name']}-on-{name}", run["scenario"]
            assert (cell["outcome"] == "two") == (name in TWO_OWNERS[fault["name"]]), fault
            assert cell["outcome"] != "two" or cell["text"] == "Two owners", cell
        if fault["name"] == "restart-1" and cells.keys() >= {"1-fsync", "1-strict"}:
            assert cells["1-fsync"]["outage_ms"] < 10000 < cells["1-strict"]["outage_ms"], cells


def check_repairs_are_not_measured(history):
    records = [json.loads(line) for line in history.read_text("utf-8").splitlines()]
    last_repair = max(record["t"] for record in records
                      if record["type"] == "fault" and record["state"] == "stop")
    phases = [record["name"] for record in records
              if record["type"] == "phase" and record["t"] <= last_repair]
    assert phases[-2:] == ["settled", "transition"], phases


def check_own_network(network):
    """A delay is a lower bound on any machine."""
    assert network["rtt_ms"] == [2.5, 10, 20, 40, 50], network
    for case, rtt_ms in zip(network["cases"], (2.5, 20, 40)):
        assert case["median_ms"] >= rtt_ms, case


def main():
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    chaos, parent, *options = sys.argv[1:]

    for arguments, message in ((["no-such-row"], "restart-split"), (["--nodes", "3"], "--nodes"),
                               (["--rtt", "1,2,3"], "five times"), (["--rtt", "1,2,3,4,nan"], "five times")):
        result = subprocess.run([chaos, "compare", *arguments], capture_output=True, text=True)
        assert result.returncode == 64 and message in result.stderr, result

    os.makedirs(parent, exist_ok=True)
    out = Path(tempfile.mkdtemp(prefix="compare-", dir=parent))
    result = subprocess.run([chaos, "compare", "--node-timeout", "5s", "--rtt", "40,2.5,50,10,20",
                             "--out", out, *options, *TWO_OWNERS, *DEPLOYMENTS],
                            stdout=subprocess.PIPE, text=True)
    print(result.stdout)
    assert result.returncode in (0, 2), f"exit status {result.returncode}"
    report = json.loads((out / "report.json").read_text("utf-8"))
    check_cells(report)
    if result.returncode == 2:
        rerun.queue_report(out / "report.json", [*sys.argv[:3], "--jobs", "1"])
        return
    assert result.stdout.index("What happens when") < result.stdout.index("What it costs")
    assert "INCOMPLETE" not in result.stdout and "on a simulated network" in " ".join(result.stdout.split())
    check_repairs_are_not_measured(next(out.glob(f"*{next(iter(TWO_OWNERS))}-on-1-fsync.jsonl")))
    check_own_network(report["comparison"]["networks"][0])
    shutil.rmtree(out)


if __name__ == "__main__":
    main()
