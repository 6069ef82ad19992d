#!/usr/bin/env python3
"""Check that every output of a real comparison reports the same violations.

usage: REDLOCK_TEST_TIER=ci check_compare.py REDLOCK_CHAOS DIRECTORY

One node restarts without its data while a lock is held. Single-node clients
then overlap, and Redlock clients do not. After a failure, the report and the
histories stay in a new subdirectory of DIRECTORY.
"""

import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from xml.etree import ElementTree

ROW = "restart empty"
MODES = ["redlock", "single", "single-replica", "single-replica-wait"]
METRICS = {
    "overlaps": "c1.overlaps",
    "stale, unfenced": "stale.plain",
    "stale, fenced": "c5.accepted_stale",
    "orphans": "c6.orphans",
}
SUMMARY_TITLES = ["overlaps", "stale, unfenced", "stale, fenced"]

# Each read_*() function returns {title: [count for each mode]}.
# A count is None if the run did not measure it.


def parse_count(text):
    return None if text == "\N{EN DASH}" else int(text.replace(",", ""))


def read_json_metrics(report):
    return {
        title: [run["metrics"][""].get(metric) for run in report["chapters"]]
        for title, metric in METRICS.items()
    }


def read_json_violations(report):
    return {
        "overlaps": [
            sum(violation["checker"] == "C1" for violation in run["violations"])
            for run in report["chapters"]
        ]
    }


def read_json_matrix(report):
    cells = report["comparison"][ROW]
    return {title: [cells[mode][metric] for mode in MODES] for title, metric in METRICS.items()}


def read_terminal_summary(text):
    rows = re.findall(r"(\S+) +(\S+)/(\S+) +\S+$", text.partition("over.:")[0], re.MULTILINE)
    return {title: [parse_count(row[i]) for row in rows] for i, title in enumerate(SUMMARY_TITLES)}


def read_terminal_matrix(text):
    counts = {}
    for title in METRICS:
        cells = re.search(f"^ +{title} (.*)", text, re.MULTILINE)[1]
        counts[title] = [parse_count(cell) for cell in cells.split()]
    return counts


def read_html_summary(page):
    table = page.find(".//table")
    titles = [cell.text for cell in table.find("thead/tr")]
    return {
        title: [parse_count(row[titles.index(title)].text) for row in table.find("tbody")]
        for title in SUMMARY_TITLES
    }


def read_html_matrix(page):
    cells = [
        {term.text: value.text for term, value in zip(cell.iter("dt"), cell.iter("dd"))}
        for cell in page.findall(".//section[@id='comparison']//dl")
    ]
    return {title: [parse_count(cell[title]) for cell in cells] for title in METRICS}


def find_errors(terminal, directory):
    """Yield a message for each count that differs from the checkers' result."""
    report = json.loads((directory / "report.json").read_bytes())
    page = ElementTree.parse(directory / "report.html")
    expected = read_json_metrics(report)

    redlock_overlaps, *single_node_overlaps = expected["overlaps"]
    if redlock_overlaps != 0:
        yield f"Redlock had {redlock_overlaps} overlaps, expected none"
    if not any(single_node_overlaps):
        yield "no single-node mode had an overlap, so there are no violations to compare"

    for name, read, source in [
        ("terminal summary", read_terminal_summary, terminal),
        ("terminal matrix", read_terminal_matrix, terminal),
        ("HTML summary", read_html_summary, page),
        ("HTML matrix", read_html_matrix, page),
        ("JSON violations", read_json_violations, report),
        ("JSON matrix", read_json_matrix, report),
    ]:
        for title, counts in read(source).items():
            if counts != expected[title]:
                yield f"{name}: '{title}' is {counts}, expected {expected[title]}"


def main():
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    if os.environ.get("REDLOCK_TEST_TIER") not in ("ci", "full"):
        print("skipped: runs with tools/test.sh --ci")
        sys.exit(77)
    chaos, parent = sys.argv[1:]
    Path(parent).mkdir(parents=True, exist_ok=True)
    directory = Path(tempfile.mkdtemp(prefix="compare-", dir=parent))

    options = ["--quick", "--quiet", "--runtime", "process", "--seed", "1", "--out", directory]
    result = subprocess.run(
        [chaos, "compare", *options, ROW], stdout=subprocess.PIPE, encoding="utf-8", check=False
    )
    print(result.stdout)
    if result.returncode != 0:
        errors = [f"redlock-chaos exited with status {result.returncode}"]
    else:
        errors = list(find_errors(result.stdout, directory))
    if errors:
        sys.exit("\n".join([*errors, f"The report and the histories are in {directory}"]))
    shutil.rmtree(directory)


if __name__ == "__main__":
    main()
