#!/usr/bin/env python3
"""Compare a build of the shared library with the recorded binary interface, src/redlock.abi.

usage: tools/scripts/check-abi.py [--record] LIBRARY

LIBRARY must be built for x86-64 with debug information, like build/dev/libredlock.so. New functions, new enum values and
new fields in reserved space are compatible. Any other change breaks the interface, and needs a new soname.

  --record  Replace the record. Do this after an addition, so that it is protected too, and after raising the soname.
            A break is not recorded under the old soname.

Exit status: 0 compatible or recorded, 1 otherwise.
"""

import copy
import pathlib
import subprocess
import sys
import tempfile
from xml.etree import ElementTree

ROOT = pathlib.Path(__file__).resolve().parents[2]
RECORD = ROOT / "src" / "redlock.abi"


def run_abidw(library, *options):
    return ElementTree.fromstring(subprocess.check_output([
        "abidw", "--headers-dir", ROOT / "include", "--drop-private-types", "--drop-undefined-syms", "--no-corpus-path",
        "--no-elf-needed", "--no-parameter-names", "--type-id-style", "hash", *options, library]))


def read_interface(library):
    """Return the public interface as one sorted unit, which does not depend on the names of the source files."""
    corpus = run_abidw(library, "--exported-interfaces-only", "--no-show-locs")
    items = {item.get("id") or item.get("name"): item for item in corpus.iterfind("abi-instr/*")}
    # Results and log levels are passed as int, so no function leads to their enums.
    for enum in run_abidw(library, "--load-all-types", "--short-locs").iter("enum-decl"):
        if (ROOT / "include" / enum.get("filepath", "")).is_file():
            enum.attrib = {name: enum.get(name) for name in ("name", "is-anonymous", "id") if name in enum.attrib}
            items.setdefault(enum.get("id"), enum)

    for unit in corpus.findall("abi-instr"):
        corpus.remove(unit)
    unit = ElementTree.SubElement(corpus, "abi-instr", {"address-size": "64", "path": "redlock", "language": "LANG_C11"})
    unit.extend(sorted(items.values(), key=lambda item: (item.tag, item.get("name", ""), item.get("id", ""))))
    if len(unit.findall("function-decl[@elf-symbol-id]")) != len(corpus.findall("elf-function-symbols/*")):
        sys.exit(f"{library} lacks debug information for an exported function. Build it with -g.")
    return corpus


def write_interface(corpus, path):
    ElementTree.indent(corpus, " ")
    path.write_text(ElementTree.tostring(corpus, "unicode") + "\n")


def without_reserved_space(corpus, recorded):
    """Return a copy without the fields that start in the recorded reserved space. The structs keep their sizes."""
    corpus = copy.deepcopy(corpus)
    for struct in corpus.iter("class-decl"):
        reserved = recorded.find(f".//class-decl[@name='{struct.get('name')}']/*/var-decl[@name='reserved']/..")
        for field in struct.findall("data-member") if reserved is not None else []:
            if int(field.get("layout-offset-in-bits")) >= int(reserved.get("layout-offset-in-bits")):
                struct.remove(field)
    return corpus


def describe_breaks(recorded, current):
    """Return a description of the incompatible changes, or an empty string."""
    values = {item.get("name"): item.get("value") for item in current.iter("enumerator")}
    report = "".join(f"{item.get('name')} was {item.get('value')}, and is now {values.get(item.get('name'), 'missing')}.\n"
                     for item in recorded.iter("enumerator") if values.get(item.get("name")) != item.get("value"))
    with tempfile.TemporaryDirectory() as directory:
        files = [pathlib.Path(directory, name) for name in ("recorded", "current")]
        for corpus, file in zip((recorded, current), files):
            write_interface(without_reserved_space(corpus, recorded), file)
        result = subprocess.run(["abidiff", "--no-default-suppression", "--no-added-syms", *files],
                                stdout=subprocess.PIPE, text=True)
    if result.returncode != 0:
        report += f"{result.stdout}abidiff exited with status {result.returncode}.\n"
    return report


def main(library, record):
    current = read_interface(library)
    recorded = ElementTree.parse(RECORD).getroot()
    if current.get("architecture") != recorded.get("architecture"):
        sys.exit(f"The record is for {recorded.get('architecture')}, but the library is for {current.get('architecture')}.")
    if current.get("soname") == recorded.get("soname"):
        if breaks := describe_breaks(recorded, current):
            sys.exit(f"{breaks}This breaks programs that use {recorded.get('soname')}. Undo it, or raise SOVERSION in CMakeLists.txt.")
    elif not record:
        sys.exit(f"The soname has changed. Record its interface with: tools/scripts/check-abi.py --record {library}")
    if record:
        write_interface(current, RECORD)


if __name__ == "__main__":
    arguments = [argument for argument in sys.argv[1:] if argument != "--record"]
    if arguments in (["-h"], ["--help"]):
        print(__doc__, end="")
    elif len(arguments) == 1:
        main(arguments[0], "--record" in sys.argv)
    else:
        sys.exit(__doc__)
