#!/usr/bin/env python3
"""The built library has the recorded binary interface. In a copy of the sources, additions pass and breaks fail."""

import os
import pathlib
import platform
import re
import shutil
import subprocess
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[2]
BUILD = pathlib.Path(os.environ.get("REDLOCK_BUILD_DIR", ROOT / "build" / "dev"))
HEADER = "include/redlock.h"

# Each edit is a file, a pattern and its replacement.
NEW_FIELD = HEADER, r"(struct redlock_lock_options \{.*?)uint64_t reserved\[(\d+)\]", r"\1int added; uint64_t reserved[\2 - 1]"
NEW_ENUM_VALUE = HEADER, r"REDLOCK_EVENT_NONE = 0,", r"\g<0> REDLOCK_EVENT_ADDED = 99,"
NEW_RESULT = HEADER, r"REDLOCK_OK = 0,", r"\g<0> REDLOCK_ADDED = -19,"
NEW_FUNCTION = "src/api/client.c", r"\Z", "REDLOCK_API int redlock_added(void) { return 0; }\n"
PRIVATE_FIELD = "src/api/client.h", r"(struct redlock_client \{.*?)\n\};", r"\1\nchar added[64];\n};"
NEW_SONAME = "CMakeLists.txt", r"SOVERSION [\d.]+", "SOVERSION 99"
LARGER_STRUCT = HEADER, r"(struct redlock_options \{.*?reserved\[\d+)", r"\1 + 1"

# Each break has the text that its report must contain.
BREAKS = [
    ("type size changed", LARGER_STRUCT),
    ("'int renew' offset changed", (HEADER, r"int renew;(.*?)int fence;", r"int fence;\1int renew;")),
    ("REDLOCK_BUSY was -2", (HEADER, r"REDLOCK_BUSY = -2,", "REDLOCK_BUSY = -19,")),
    ("REDLOCK_LOG_DEBUG was 3", (HEADER, r"REDLOCK_LOG_DEBUG = 3", "REDLOCK_LOG_DEBUG = 4")),
    ("1 Removed function", (HEADER, r"REDLOCK_API (int redlock_process)", r"\1")),
    ("int64_t poll_ms", (HEADER, r"int64_t poll_ms;", "int32_t poll_ms; int32_t added;")),
]


def skip(reason):
    print("skipped:", reason)
    sys.exit(77)


def build_with(*edits):
    """Build a copy of the library with these edits in the working directory."""
    for name in "include", "src", "tools/cmake", "tools/scripts":
        shutil.copytree(ROOT / name, name, dirs_exist_ok=True, copy_function=shutil.copy)
    shutil.copy(ROOT / "CMakeLists.txt", ".")
    for name, pattern, replacement in edits:
        text, count = re.subn(pattern, replacement, pathlib.Path(name).read_text(), count=1, flags=re.S)
        if count == 0:
            sys.exit(f"{name} does not contain {pattern}")
        pathlib.Path(name).write_text(text)
    subprocess.check_output(["cmake", "-B", "build", "-G", "Ninja", "-DCMAKE_BUILD_TYPE=Debug", "-DCMAKE_C_FLAGS=-w",
                             *(f"-DREDLOCK_{name}=OFF" for name in ["TLS", "BUILD_CLI", "BUILD_MANUALS", "INSTALL"])])
    subprocess.check_call(["ninja", "-C", "build", "--quiet", "redlock"])


def expect(failure, options=""):
    """Check the copy. It must fail with the text `failure`, or pass if that is None."""
    status, output = subprocess.getstatusoutput(f"tools/scripts/check-abi.py {options} build/libredlock.so")
    if (status != 0) if failure is None else (status != 1 or failure not in output):
        sys.exit(f"expected {failure or 'success'}, but got status {status}:\n{output}")
    print("as expected:", failure or "success", flush=True)


if os.environ.get("REDLOCK_TEST_TIER") != "full":
    skip("runs with tools/test.sh --full")
if platform.machine() != "x86_64":
    skip("the binary interface is recorded for x86-64")
if not shutil.which("abidiff"):
    skip("needs abidiff; run tools/scripts/install-deps.sh --for full")
if subprocess.call([ROOT / "tools/scripts/check-abi.py", BUILD / "libredlock.so"]) != 0:
    sys.exit(1)

with tempfile.TemporaryDirectory() as work:
    os.chdir(work)
    build_with(NEW_FIELD, NEW_ENUM_VALUE, NEW_RESULT, NEW_FUNCTION, PRIVATE_FIELD)
    expect(None)
    for report, edit in BREAKS:
        build_with(edit)
        expect(report)
    expect("raise SOVERSION", "--record")

    build_with(LARGER_STRUCT, NEW_SONAME)
    expect("The soname has changed")
    expect(None, "--record")
    expect(None)
    if re.search(r'="[^"]*/', pathlib.Path("src/redlock.abi").read_text()):
        sys.exit("the record contains a path")
