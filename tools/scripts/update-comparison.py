#!/usr/bin/env python3
"""Generate docs/comparison.json, docs/comparison.png and the results in docs/choosing.md."""
import argparse
import json
import re
import subprocess
import sys
import tempfile
import textwrap
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
DATA = ROOT / "docs/comparison.json"
PICTURE = ROOT / "docs/comparison.png"
GUIDE = ROOT / "docs/choosing.md"
PLAN = ROOT / "tools/chaos/compare/comparison.json"
TIMES_COMMAND = "redlock-chaos compare clock-1 1-fsync 1-repl 5-fsync"

# A generated block is "<!-- comparison: KIND [GROUP, ...] -->", its text, and "<!-- end -->".
BLOCK = re.compile(r"(<!-- comparison: (\w+) ([^>]*)-->\n).*?(<!-- end -->)", re.DOTALL)
PAGE_DATA = re.compile(r'(?<=<script id="data" type="application/json">).*?(?=</script>)')


def wrap(text, indent=""):
    return textwrap.fill(text, 100, subsequent_indent=indent, break_on_hyphens=False)


def format_table(header, rows):
    return "\n".join(f"| {' | '.join(row)} |" for row in [header, ["---"] * len(header), *rows])


def format_cell(cell):
    mark = {"two": "**", "late": "**", "fallen": "**", "down": "*"}.get(cell.get("outcome"), "")
    note = cell.get("note", "")
    return f"{mark}{cell['text']}{mark}" + (note and f"; {note[0].lower()}{note[1:]}")


def render_summary(data, _groups):
    summary = data["summary"]
    tables = [format_table([heading, *summary["columns"]],
                           [[row["title"], *map(format_cell, row["cells"])] for row in summary[key]])
              for heading, key in (("What happens when", "faults"), ("What it costs", "costs"))]
    return "\n\n".join([wrap(summary["setup"]), *tables, wrap(summary["costs_note"])])


def render_matrix(data, groups):
    columns = [column for column in data["deployments"] if column["group"] in groups]
    return format_table(["", *(f"{column['group']}, {column['title']}" for column in columns)],
                        [[fault["title"], *(format_cell(fault["cells"][column["name"]]) for column in columns)]
                         for fault in data["faults"]])


def render_networks(data, _groups):
    networks = data["networks"]
    return format_table(["Network", "Round trips (ms)", *(case["title"] for case in networks[0]["cases"])],
                        [[network["title"], ", ".join(f"{ms:g}" for ms in network["rtt_ms"]),
                          *(case["text"] for case in network["cases"])] for network in networks])


def render_terms(data, _groups):
    terms = [item for item in data["outcomes"] + data["terms"] if item.get("name") != "unknown"]
    settings = data["settings"]
    return "\n".join([f"Measured on {settings['server']} with a TTL of {settings['ttl_ms'] / 1000:g} s.\n",
                      *(wrap(f"- **{item['title']}:** {item['description']}", "  ") for item in terms)])


def render_block(data, match):
    opening, kind, groups, closing = match.groups()
    render = {"summary": render_summary, "matrix": render_matrix, "networks": render_networks,
              "terms": render_terms}[kind]
    return f"{opening}\n{render(data, groups)}\n\n{closing}"


def read_comparison(directory):
    return json.loads((directory / "report.json").read_text("utf-8"))["comparison"]


def read_full_comparison(directory):
    data = read_comparison(directory)
    plan = json.loads(PLAN.read_text("utf-8"))
    if (any(len(data[key]) != len(plan[key]) for key in ("faults", "deployments", "networks"))
            or any(cell["outcome"] == "unknown" for fault in data["faults"] for cell in fault["cells"].values())):
        sys.exit(f"{directory} is incomplete; run the full `redlock-chaos compare` on an idle machine")
    return data


def read_lock_times(directory):
    """Return the published data with the lock times of a report."""
    data, new = json.loads(DATA.read_text("utf-8")), read_comparison(directory)
    if (len(new["networks"]) != len(data["networks"])
            or new.get("summary", {}).get("columns") != data["summary"]["columns"]):
        sys.exit(f"{directory} is incomplete; run `{TIMES_COMMAND}` on an idle machine")
    data["networks"], data["summary"]["costs"] = new["networks"], new["summary"]["costs"]
    return data


def write_data(data):
    """Leave out the runs, and put each innermost object and array on one line, which keeps diffs readable."""
    text = re.sub(r'\n *"run": \d+,', "", json.dumps(data, indent=1))
    DATA.write_text(re.sub(r"\{[^{}]*\}|\[[^][{]*\]", lambda match: " ".join(match[0].split()), text) + "\n")


def take_picture(directory, data):
    """Photograph the first screen of the report, with the given comparison."""
    report = json.loads((directory / "report.json").read_text("utf-8")) | {"comparison": data}
    html = PAGE_DATA.sub(lambda _: json.dumps(report).replace("<", "\\u003c"),
                         (directory / "report.html").read_text("utf-8"), count=1)
    with tempfile.TemporaryDirectory() as work:
        page = Path(work) / "page.html"
        page.write_text(html + "<style>#main-tables ~ *, footer { display: none }</style>", "utf-8")
        subprocess.run(["chromium", "--headless", "--no-sandbox", "--hide-scrollbars", "--disable-lcd-text",
                        "--host-resolver-rules=MAP * ~NOTFOUND", f"--user-data-dir={work}/profile",
                        "--window-size=1040,820", "--force-device-scale-factor=1.5",
                        f"--screenshot={PICTURE}", page.as_uri()], check=True, capture_output=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    action = parser.add_mutually_exclusive_group()
    action.add_argument("--check", action="store_true", help="only check that the guide matches the data")
    action.add_argument("report", nargs="?", type=Path,
                        help="output directory of `redlock-chaos compare`, from which to replace "
                             "the data and the picture first (needs Chromium)")
    parser.add_argument("--times", action="store_true",
                        help=f"take only the lock times from the report, for which `{TIMES_COMMAND}` is enough")
    args = parser.parse_args()
    if args.times and not args.report:
        parser.error("--times needs a report")

    if args.report:
        data = read_lock_times(args.report) if args.times else read_full_comparison(args.report)
        write_data(data)
        take_picture(args.report, data)
    data = json.loads(DATA.read_text("utf-8"))
    old = GUIDE.read_text("utf-8")
    new, blocks = BLOCK.subn(lambda match: render_block(data, match), old)
    if blocks == 0:
        sys.exit(f"{GUIDE} has no generated block")
    if not args.check:
        GUIDE.write_text(new, "utf-8")
    elif new != old:
        sys.exit(f"{GUIDE} does not match {DATA}; run {sys.argv[0]}")


if __name__ == "__main__":
    main()
