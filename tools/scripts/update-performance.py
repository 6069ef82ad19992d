#!/usr/bin/env python3
"""Measure for about five minutes, and rewrite the tables in docs/performance.md."""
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
        (0, "cluster fleet redsync-cluster"), (2, SHORT), (2, f"{LONG} --ttl=1m"), (2, "minority-slow"),
        (0, "waiters long-holds busy-keys semaphore semaphore-threads"), (2, "waiters"), (10, "handover")]


def format_number(value):
    return "" if value is None else f"{value:,.{2 if value < 10 else 0}f}"


def measure(bench, redsync, is_selected):
    """Return the metrics of the runs that succeed, by workload, name and round-trip time."""
    results = {}
    for rtt, arguments in RUNS:
        options = [word for word in arguments.split() if word.startswith("--")] + ([f"--rtt={rtt}ms"] if rtt else [])
        workloads = [word for word in arguments.split() if word not in options and is_selected(word)]
        if not workloads:
            continue
        run = subprocess.run([bench, "--json", "--redsync", redsync, *options, *workloads], stdout=subprocess.PIPE)
        for metric in json.loads(run.stdout)["metrics"] if run.returncode == 0 else []:
            results[metric["workload"], metric["metric"], rtt] = metric
            if metric.get("met") is False:
                print(f"{metric['workload']} misses its threshold for {metric['metric']}", file=sys.stderr)
    return results


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("bench", help="the redlock-bench of a release build")
    parser.add_argument("workloads", nargs="*", help="rewrite only the rows of these workloads")
    arguments, stale = parser.parse_args(), []
    unknown = set(arguments.workloads) - {row[2] for row in ROW.finditer(DOCUMENT.read_text())}
    if unknown:
        parser.error(f"the tables have no row for {', '.join(sorted(unknown))}")

    def is_selected(workload):
        return not arguments.workloads or workload in arguments.workloads

    with tempfile.TemporaryDirectory() as directory:
        redsync = f"{directory}/redsync-bench"
        subprocess.run(["go", "-C", ROOT / "tools/bench/redsync", "build", "-buildvcs=false", "-o", redsync], check=True)
        results = measure(arguments.bench, redsync, is_selected)

    def fill(row):
        start, workload, name, rtt = row.groups()
        if not is_selected(workload):
            return row[0]
        if workload == "fleet":
            columns, fields = [(f"idle: {name}", 0), (f"holding: {name}", 0)], ["value"]
        elif rtt:
            columns, fields = [(name, int(rtt))], ["value", "baseline", "ratio"]
        else:
            columns, fields = [(name, 0), (name, 2)], ["value", "baseline"]
        metrics = [results.get((workload, *column)) for column in columns]
        if None in metrics:
            stale.append(workload)
            return row[0]
        return start + "".join(f" {format_number(metric.get(field))} |" for metric in metrics for field in fields)

    DOCUMENT.write_text(ROW.sub(fill, DOCUMENT.read_text()))
    if stale:
        sys.exit(f"These workloads failed, so their rows are unchanged: {', '.join(sorted(set(stale)))}")


if __name__ == "__main__":
    main()
