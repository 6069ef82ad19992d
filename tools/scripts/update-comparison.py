#!/usr/bin/env python3
"""Generate the comparison tables in docs/choosing.md from docs/comparison.json."""
import argparse
import json
import re
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
DATA = ROOT / "docs/comparison.json"
PICTURE = ROOT / "docs/comparison.png"
DOCUMENTS = [ROOT / "docs/choosing.md"]

# A generated block is "<!-- comparison: KIND [NAME...] -->", its text, and "<!-- end -->".
# The names select faults and deployments, as they do for `redlock-chaos compare`.
BLOCK = re.compile(r"(<!-- comparison: (\w+)([^>]*) -->\n).*?(<!-- end -->)", re.DOTALL)


def select(items, names):
    return [item for item in items if item["name"] in names] or items


def format_table(header, rows):
    return "\n".join(f"| {' | '.join(row)} |" for row in [header, ["---"] * len(header), *rows])


def format_seconds(ms):
    return f"{max(ms, 100) / 1000:.{1 if ms < 10000 else 0}f} s"


def format_latency(deployment):
    return f"{deployment['cost']['latency_us']:.0f} µs"


def format_cell(cell):
    parts = []
    if cell["locks_lost"]:
        parts.append(f"**{cell['locks_lost']} lost, {format_seconds(cell['overlap_ms'])}**")
        if not cell["stale_writes"]:
            parts.append("no stale write")
    elif cell["stale_writes"]:
        parts.append("**stale write**")

    if cell["needs_repair"]:
        parts.append("down until repair")
    elif cell["outage_ms"]:
        parts.append(f"down {format_seconds(cell['outage_ms'])}")
        if cell["default_outage_ms"] != cell["outage_ms"]:
            parts[-1] += f" ({format_seconds(cell['default_outage_ms'])}\\*)"
    return "; ".join(parts) or "ok"


def render_matrix(data, names):
    columns = [column for column in select(data["deployments"], names) if "totals" in column]
    rows = [[fault["title"], *(format_cell(fault["cells"][column["name"]]) for column in columns)]
            for fault in select(data["faults"], names)]
    rows.append(["Acquire and release", *map(format_latency, columns)])
    return format_table(["", *(column["title"] for column in columns)], rows)


def render_cost(data, names):
    header = ["Deployment", "Latency", "Relative latency",
              f"Locks/s, {data['settings']['cost_threads']} threads", "Commands per lock"]
    return format_table(header, [
        [item["title"],
         format_latency(item),
         f"{item['latency_ratio']:.1f} × {item['baseline']}" if "baseline" in item else "",
         f"{item['cost']['locks_per_s']:,}",
         f"{item['cost']['commands_per_lock']:.1f}"]
        for item in select(data["deployments"], names)])


def render_settings(data, _names):
    settings = data["settings"]
    noisy = any(item["cost"]["noisy"] for item in data["deployments"])
    return (f"Measured on {data['server']} and {data['cpus']} CPUs, with a "
            f"{format_seconds(settings['ttl_ms'])} TTL and a {format_seconds(settings['quarantine_ms'])} "
            "quarantine in strict mode.\n\\*Calculated for a maximum TTL of one minute."
            + (" Latency varied widely between rounds." if noisy else ""))


def render_block(data, match):
    opening, kind, names, closing = match.groups()
    render = {"matrix": render_matrix, "cost": render_cost, "settings": render_settings}[kind]
    return f"{opening}\n{render(data, names.split())}\n\n{closing}"


def import_report(directory):
    """Replace the data with the comparison in a report, leaving out the runs."""
    report = json.loads((directory / "report.json").read_text("utf-8"))
    data = report["comparison"]
    cells = [cell for fault in data["faults"] for cell in fault["cells"].values()]
    if (len(data["faults"]) < data["settings"]["total_faults"]
            or any("safe" not in cell for cell in cells)
            or any("error" in item["cost"] for item in data["deployments"])):
        sys.exit(f"{directory} is incomplete; run the full `redlock-chaos compare` on an idle machine")
    for cell in cells:
        del cell["run"]
    data.update(server=report["runs"][0]["settings"]["server"], cpus=report["environment"]["cpus"])

    # Put each innermost object on one line, which keeps diffs readable.
    text = json.dumps(data, indent=1)
    DATA.write_text(re.sub(r"\{[^{}]*\}", lambda match: " ".join(match[0].split()), text) + "\n")


def take_picture(directory):
    with tempfile.TemporaryDirectory() as profile:
        subprocess.run(["chromium", "--headless", "--no-sandbox", "--hide-scrollbars",
                        "--disable-lcd-text", "--host-resolver-rules=MAP * ~NOTFOUND",
                        f"--user-data-dir={profile}", "--window-size=1240,830",
                        f"--screenshot={PICTURE}", (directory / "report.html").resolve().as_uri()],
                       check=True, capture_output=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    action = parser.add_mutually_exclusive_group()
    action.add_argument("--check", action="store_true", help="only check that the tables are current")
    action.add_argument("report", nargs="?", type=Path,
                        help="output directory of `redlock-chaos compare`, from which to replace "
                             "the data and the picture first (needs Chromium)")
    args = parser.parse_args()

    if args.report:
        import_report(args.report)
        take_picture(args.report)
    data = json.loads(DATA.read_text("utf-8"))
    for document in DOCUMENTS:
        old = document.read_text("utf-8")
        new, blocks = BLOCK.subn(lambda match: render_block(data, match), old)
        if blocks == 0:
            sys.exit(f"{document} has no generated table")
        if not args.check:
            document.write_text(new, "utf-8")
        elif new != old:
            sys.exit(f"{document} does not match {DATA}; run {sys.argv[0]}")


if __name__ == "__main__":
    main()
