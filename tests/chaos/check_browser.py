#!/usr/bin/env python3
"""usage: check_browser.py REDLOCK_CHAOS

Opens the report of a real run in headless Chromium, where browser_checks.js examines it.
"""
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import rerun

HERE = Path(__file__).resolve().parent
DATA = re.compile(r'(?<=<script id="data" type="application/json">).*?(?=</script>)')
HOSTILE = "</script><!--<img src=x onerror=console.error(1)>\"'&amp;"
MAX_PAGE_BYTES = 400_000

COMMON = {"topology": {"nodes": 1}, "lock": {"ttl": "60s", "node_timeout": "10s"}}
SCENARIOS = {
    "lost-lock": {
        "description": HOSTILE,
        "workload": {"workers": 0, "renewers": 0, "probes": 1},
        "clients": {"a": {}, "b": {}},
        "steps": [
            {"do": "acquire", "client": "a", "wait": "30s"},
            {"do": "command", "nodes": 1, "command": ["DEL", "job"]},
            {"do": "acquire", "client": "b", "wait": "30s"},
        ],
        "expect": {"violations": ["mutex"], "allow": ["all"]},
    },
    "strict-only": {"requires": "strict", "steps": [{}]},
    "unmet": {
        "workload": False,
        "clients": {"a": {}},
        "steps": [{"do": "acquire", "client": "a", "wait": "30s"}],
        "expect": {"metrics": {"mutex.locks_lost": ">= 1"}},
    },
}


def skip(reason):
    print(f"skipped: {reason}")
    sys.exit(77)


def run_scenarios(chaos, work):
    """Return the HTML report of a passing negative control, a skipped scenario and a failing one."""
    for name, scenario in SCENARIOS.items():
        (work / f"{name}.json").write_text(json.dumps({**COMMON, **scenario}))
    result = subprocess.run([chaos, "run", "--quiet", "--runtime", "process", "--out", work / "out",
                             *sorted(work.glob("*.json"))], capture_output=True, text=True, check=False)
    if result.returncode == 2:
        rerun.queue_report(work / "out/report.json", sys.argv)
        sys.exit(0)
    assert result.returncode == 3, result
    if not (work / "out/report.html").exists():
        skip("redlock-chaos was built without d3")
    return (work / "out/report.html").read_text("utf-8")


def poison(value):
    """Append markup to every string that the page does not use as a lookup key."""
    if isinstance(value, dict):
        return {key: item if key in ("name", "checker", "op", "verdict") else poison(item)
                for key, item in value.items()}
    if isinstance(value, list):
        return [poison(item) for item in value]
    return value + HOSTILE if isinstance(value, str) else value


def replace_data(page, report):
    return DATA.sub(lambda _: json.dumps(report).replace("<", "\\u003c"), page, count=1)


def examine(browser, work, page, call):
    """Load a page, and make one call to browser_checks.js in it."""
    checks = (HERE / "browser_checks.js").read_text("utf-8")
    path = work / "page.html"
    path.write_text(f"{page}<script>{checks}\nrunChecks({call});</script>", "utf-8")
    result = subprocess.run(
        [browser, "--headless", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage",
         "--host-resolver-rules=MAP * ~NOTFOUND", f"--user-data-dir={work}/profile",
         "--window-size=1280,1000", "--enable-logging=stderr", "--dump-dom", path.as_uri()],
        check=True, capture_output=True, encoding="utf-8")
    console = [line for line in result.stderr.splitlines() if ":CONSOLE" in line]
    assert not console, console
    title = re.search("<title>(.*?)</title>", result.stdout)[1]
    assert title == "passed", f"{call} did not finish"
    print(f"{call} passed")


def main():
    if len(sys.argv) != 2 or sys.argv[1].startswith("-"):
        sys.exit(__doc__)
    if os.environ.get("REDLOCK_TEST_TIER") not in ("ci", "full"):
        skip("runs with tools/test.sh --ci")
    browser = next(filter(shutil.which, ["chromium", "chromium-browser", "google-chrome"]), None)
    if browser is None:
        skip("Chromium is not installed; run tools/scripts/install-deps.sh --for ci")

    with tempfile.TemporaryDirectory() as directory:
        work = Path(directory)
        page = run_scenarios(sys.argv[1], work)
        report = json.loads((work / "out/report.json").read_text("utf-8"))
        assert json.loads(DATA.search(page)[0]) == report, "the page's data is not report.json"
        assert len(page) < MAX_PAGE_BYTES, f"the page has {len(page)} bytes"

        examine(browser, work, page, "checkScenarios")
        examine(browser, work, replace_data(page, poison(report)), "checkHostileText")
        report["comparison"] = json.loads((HERE / "../../docs/comparison.json").read_text("utf-8"))
        report["comparison"]["faults"][0]["cells"]["1"]["run"] = 1
        report["comparison"]["gaps"] = "There is no result for some runs."
        examine(browser, work, replace_data(page, report), "checkComparison")


if __name__ == "__main__":
    main()
