#!/usr/bin/env python3
"""Measure for about three minutes, and rewrite the tables in docs/performance.md."""
import argparse
import json
import re
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
DOCUMENT = ROOT / "docs/performance.md"

# The first cells of a row select its figures: a workload, a metric and possibly a round-trip time.
ROW = re.compile(r"^(\| `([\w-]+)` \| ([^|]+) \|(?: (\d+) ms \|)?).*", re.MULTILINE)

# The arguments of redlock-bench, by round-trip time in milliseconds.
SHORT = "--duration=500ms redsync-cycle redsync-threads"
LONG = "--rounds=3 redsync-one-key redsync-eager redsync-handover"
RUNS = [(0, f"{SHORT} cycle single-node threads event-loop fenced one-key-threads one-key-clients"),
        (0, f"{LONG} renewal"), (0, "minority-down minority-slow minority-slow-raw"),
        (0, "cluster redsync-cluster"), (2, SHORT), (2, f"{LONG} --ttl=1m"), (2, "minority-slow"), (2, "--rounds=3 --duration=5s waiters")]


def format_number(value):
    return "" if value is None else f"{value:,.{2 if value < 10 else 0}f}"


def measure(bench, redsync):
    """Return the metrics of the runs that succeed, by workload, name and round-trip time."""
    results = {}
    for rtt, arguments in RUNS:
        command = [bench, "--json", "--redsync", redsync, *arguments.split(), *([f"--rtt={rtt}ms"] if rtt else [])]
        run = subprocess.run(command, stdout=subprocess.PIPE)
        for metric in json.loads(run.stdout)["metrics"] if run.returncode == 0 else []:
            results[metric["workload"], metric["metric"], rtt] = metric
            if metric.get("met") is False:
                print(f"{metric['workload']} misses its threshold for {metric['metric']}", file=sys.stderr)
    return results


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("bench", help="the redlock-bench of a release build")
    bench, stale = parser.parse_args().bench, []
    with tempfile.TemporaryDirectory() as directory:
        redsync = f"{directory}/redsync-bench"
        subprocess.run(["go", "-C", ROOT / "tools/bench/redsync", "build", "-buildvcs=false", "-o", redsync], check=True)
        results = measure(bench, redsync)

    def fill(row):
        start, workload, name, rtt = row.groups()
        rtts, fields = ([int(rtt)], ["value", "baseline", "ratio"]) if rtt else ([0, 2], ["value", "baseline"])
        metrics = [results.get((workload, name, rtt)) for rtt in rtts]
        if None in metrics:
            stale.append(workload)
            return row[0]
        return start + "".join(f" {format_number(metric.get(field))} |" for metric in metrics for field in fields)

    DOCUMENT.write_text(ROW.sub(fill, DOCUMENT.read_text()))
    if stale:
        sys.exit(f"These workloads failed, so their rows are unchanged: {', '.join(sorted(set(stale)))}")


if __name__ == "__main__":
    main()
