#!/usr/bin/env python3
"""Grade libredlock and the included adapters, and write the scoreboard in docs/grading.md.

Needs Go and redis-py, and takes about a minute.
"""
import argparse
import json
import re
import shlex
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
ADAPTERS = ROOT / "tools/chaos/adapters"
GUIDE = ROOT / "docs/grading.md"
BLOCK = re.compile(r"(?<=<!-- scoreboard -->\n).*?(?=<!-- end -->)", re.DOTALL)


def grade(chaos, options, directory):
    """Return the "grade" object of one run's report, or exit if a rule has no result."""
    command = [chaos, "grade", *options, "--runtime", "process", "--json", "--quiet"]
    print(shlex.join(command), file=sys.stderr)
    output = subprocess.run([*command, "--out", tempfile.mkdtemp(dir=directory)], stdout=subprocess.PIPE).stdout
    if not output:
        sys.exit("the run produced no report")
    result = json.loads(output)["grade"]
    for rule in (rule for group in result["groups"] for rule in group["rules"]):
        if rule["verdict"] == "inconclusive":
            sys.exit(f"{rule['name']} is inconclusive: {rule['finding']}")
    return result


def grade_all(chaos):
    with tempfile.TemporaryDirectory(prefix="redlock-scoreboard-") as directory:
        subprocess.run(["go", "build", "-buildvcs=false", "-o", f"{directory}/", "./..."], cwd=ADAPTERS, check=True)
        adapters = [f"{directory}/redsync", ADAPTERS / "redis_py.py", f"{directory}/rueidislock"]
        runs = [[], ["--mode", "strict"], *(["--client", shlex.quote(str(path))] for path in adapters)]
        with ThreadPoolExecutor(len(runs)) as threads:
            results = threads.map(lambda options: grade(chaos, options, directory), runs)
            return {f"{result['client']} {result['version']}": result for result in results}


def render(results):
    rows = [["Rule", *results], ["---"] * (len(results) + 1)]
    for groups in zip(*(result["groups"] for result in results.values())):
        failure = groups[0]["failure"]
        words = {"pass": "pass", "skipped": "-", "fail": f"**{failure}**" if failure == "fail" else failure}
        rows.append([f"**{groups[0]['title']}**", *[""] * len(results)])
        for rules in zip(*(group["rules"] for group in groups)):
            rows.append([f"`{rules[0]['name']}`", *(words[rule["verdict"]] for rule in rules)])
    table = "".join(f"| {' | '.join(row)} |\n" for row in rows)
    server = next(iter(results.values()))["server"]
    return f"\n{table}\nGraded on {server}. A dash marks a rule that does not apply to the client.\n\n"


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("chaos", help="the path of redlock-chaos")
    scoreboard = render(grade_all(parser.parse_args().chaos))
    text, count = BLOCK.subn(lambda _: scoreboard, GUIDE.read_text("utf-8"))
    if count != 1:
        sys.exit(f"{GUIDE} needs one <!-- scoreboard --> block")
    GUIDE.write_text(text, "utf-8")


if __name__ == "__main__":
    main()
