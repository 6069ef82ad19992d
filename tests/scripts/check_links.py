#!/usr/bin/env python3
"""Check the local links and anchors of all Markdown files, and references to them in the sources.

usage: check_links.py [DIRECTORY]

DIRECTORY has the installed guides. Their links to source files are not checked.
"""

import pathlib
import re
import sys

ROOT = pathlib.Path(sys.argv[1]) if sys.argv[1:] else pathlib.Path(__file__).resolve().parents[2]
FOLDERS = [".ci", ".github", "docs", "include", "src", "tests", "tools"]
UNINSTALLED = ["docker-compose.yml", "include", "src", "tests", "tools"] if sys.argv[1:] else []
CODE_BLOCK = re.compile(r"^ *```.*?^ *```", re.M | re.S)
LINK = re.compile(r'(?:\]\(|\b(?:src|href)="|^\[[^]]+\]: +)([^)"\s]+)', re.M)
REFERENCE = re.compile(r'(?:"([^"\\\n]+)\\?" (?:in|of) )?(docs/[\w/.-]+\.md)\b')


def make_anchor(heading):
    """Return the anchor that GitHub gives to a heading."""
    return re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-")


def read_anchors(file):
    names = [make_anchor(h) for h in re.findall(r"^#+ (.*)", CODE_BLOCK.sub("", file.read_text()), re.M)]
    return names + [f"{name}-{i}" for name in names for i in range(1, names.count(name))]


def find_targets(file, text):
    """Yield the path and anchor of each link. Code refers to a section as "Heading" in PATH."""
    if file.suffix != ".md":
        for heading, path in REFERENCE.findall(text):
            yield ROOT / path, make_anchor(heading)
        return
    for link in LINK.findall(re.sub(r"`[^`\n]*`", "", CODE_BLOCK.sub("", text))):
        if not re.match(r"https?:|mailto:", link):
            path, _, anchor = link.partition("#")
            yield file.parent / path if path else file, anchor


def is_broken(path, anchor):
    if any(path.resolve().is_relative_to(ROOT.resolve() / name) for name in UNINSTALLED):
        return False
    return not path.exists() or (anchor and anchor not in read_anchors(path))


def find_broken(file, text):
    return [f"{file.relative_to(ROOT)}: broken link to {path.name}#{anchor}".rstrip("#")
            for path, anchor in find_targets(file, text) if is_broken(path, anchor)]


for name, control in [("README.md", "[text](nowhere.md)"), ("README.md", "[text](#nowhere)"),
                      ("README.md", '<img src="nowhere.png">'), ("a.c", '"Nowhere" in docs' + "/safety.md")]:
    if not find_broken(ROOT / name, control):
        sys.exit(f"check_links: the negative control {control} was accepted")

files = [*ROOT.glob("*.md"), *(f for folder in FOLDERS for f in (ROOT / folder).rglob("*") if f.is_file())]
problems = [problem for file in files for problem in find_broken(file, file.read_text(errors="replace"))]
sys.exit("\n".join(problems) or None)
