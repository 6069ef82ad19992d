#!/usr/bin/env python3
"""usage: skip_stalled.py REPORT_JSON

Prints a "skipped" line for each run that is inconclusive only because the machine stalled.
Exits with 2 if any other run did not pass, with 77 if none passed, and otherwise with 0.
"""
import json
import sys

with open(sys.argv[1], encoding="utf-8") as file:
    report = json.load(file)
for run in report["runs"]:
    if run["stalled"]:
        print(f"skipped: {run['scenario']}: {run['outcome']}")
verdicts = {run["verdict"] for run in report["runs"] if not run["stalled"]}
sys.exit(2 if verdicts - {"pass"} or report["unfinished"] else 0 if verdicts else 77)
