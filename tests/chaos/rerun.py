#!/usr/bin/env python3
"""usage: rerun.py [REPORT_JSON COMMAND...]

An inconclusive scenario is not a pass. It runs once more, alone, and must pass then.

With arguments, queues COMMAND for each inconclusive scenario of a report, with {} replaced by the
scenario's name. Without arguments, runs the queued commands one at a time. CTest does that in
chaos.reruns, after the tests that use the queue and while no other test runs.

The queue is the directory that REDLOCK_TEST_RERUNS names. A rerun has no queue, so a second
inconclusive result is a failure. So is the first, in a script that was started without CTest.
A failure stays in the queue until chaos.reruns_setup empties it, so running only chaos.reruns again,
as `ctest --rerun-failed` does, reports the same failure.
"""
import hashlib
import json
import os
import subprocess
import sys
from pathlib import Path


def queue(name, reason, command):
    """Queue the command that repeats an inconclusive run. Raises AssertionError without a queue."""
    assert "REDLOCK_TEST_RERUNS" in os.environ, f"{name} is inconclusive: {reason}"
    directory = Path(os.environ["REDLOCK_TEST_RERUNS"])
    directory.mkdir(parents=True, exist_ok=True)
    command = list(map(str, command))
    entry = directory / hashlib.sha256(json.dumps(command).encode()).hexdigest()
    entry.write_text(json.dumps([name, reason, command]), "utf-8")
    print(f"{name} is inconclusive, so chaos.reruns decides: {reason}")


def queue_report(path, command):
    """Queue the inconclusive runs of a report. Raises AssertionError if any other did not pass."""
    report = json.loads(path.read_text("utf-8"))
    runs = [run for run in report["runs"] if run["verdict"] != "pass"]
    assert runs and not report["unfinished"], f"{path} is incomplete"
    for run in runs:
        # A crashed worker also makes a run inconclusive, and a rerun must not hide that.
        with open(path.parent / run["history"], encoding="utf-8") as history:
            aborted = any(json.loads(line)["type"] == "error" for line in history)
        assert run["verdict"] == "inconclusive" and not aborted, f"{run['scenario']}: {run['outcome']}"
    for run in runs:
        queue(run["scenario"], run["outcome"], [str(word).replace("{}", run["scenario"]) for word in command])


def run_queue():
    failures = 0
    for entry in sorted(Path(os.environ.pop("REDLOCK_TEST_RERUNS")).glob("*")):
        name, reason, command = json.loads(entry.read_text("utf-8"))
        entry.write_text(json.dumps([name, reason, None]), "utf-8")  # It has had its one rerun.
        passed = command is not None and subprocess.run(command, check=False).returncode == 0
        if passed:
            entry.unlink()
        print(f"rerun: {name} {'passed' if passed else 'failed'} alone, after it was inconclusive: {reason}",
              flush=True)
        failures += not passed
    return 1 if failures else 0


def main():
    if len(sys.argv) == 1 and "REDLOCK_TEST_RERUNS" in os.environ:
        return run_queue()
    if len(sys.argv) < 3:
        return __doc__
    try:
        return queue_report(Path(sys.argv[1]), sys.argv[2:])
    except AssertionError as error:
        return str(error)


if __name__ == "__main__":
    sys.exit(main())
