"""locked.py agrees with the header, tells its failures apart, and never uses a freed handle."""

import os
import signal

from fixture import DOCS, Control, check_example, expect, require_ci_tier, run, shell, wait_until

# Make `program` use long timeouts, so that a slow machine does not look like an outage.
PRELUDE = """
import ctypes, os, signal
import locked as module
from locked import *

def new_client(uris, defaults, *outputs, new=lib.redlock_client_new):
    return new(uris, ctypes.CDLL("./timeouts.so").long_timeouts, *outputs)

lib.redlock_client_new = new_client
signal.signal(signal.SIGINT, signal.default_int_handler)
nodes = os.environ["REDLOCK_NODES"]
"""
TIMEOUTS = """
#include <redlock.h>
const redlock_options long_timeouts = {.node_timeout_ms = 30000, .connect_timeout_ms = 30000};
"""
PRINT_ASSERTIONS = """
print("#include <redlock.h>")
for struct, name in (Details, "redlock_error"), (Options, "redlock_lock_options"):
    print(f"_Static_assert(sizeof({name}) <= {ctypes.sizeof(struct)}, \\"size\\");")
    for field, _ in struct._fields_[:-1]:
        print(f"_Static_assert(offsetof({name}, {field}) == {getattr(struct, field).offset}, \\"offset\\");")
for name in "OK", "BUSY", "NO_QUORUM", "EXPIRED", "LOST", "QUARANTINED":
    print(f"_Static_assert(REDLOCK_{name} == {getattr(module, name)}, \\"code\\");")
"""
# A call with a freed handle need not crash, so the program removes the function first.
USE_AFTER_BLOCK = """
with connect(nodes) as client:
    with locked(client, "report", 600000) as is_held:
        print(is_held())
    lib.redlock_is_held = None
    print(is_held())
try:
    locked(client, "report", 600000).__enter__()
except Error:
    print("closed")
"""
# Like a daemon, the child gives the numbers of the inherited descriptors to a file of its own.
FORK = """
try:
    with connect(nodes) as client, locked(client, "report", 600000) as is_held:
        if os.fork() == 0:
            file = os.open(os.devnull, os.O_RDONLY)
            own = [os.dup2(file, number) for number in range(3, 64)]
            raise SystemExit
        os.wait()
        print(is_held())
except SystemExit:
    print(all(os.path.exists(f"/dev/fd/{number}") for number in own))
"""
NAME_FAILURES = """
for wait_ms in 0, 3000:
    try:
        with connect(nodes) as client, locked(client, "report", 600000, wait_ms):
            pass
    except Error as error:
        print(type(error).__name__)
"""
INTERRUPT = """
with connect(nodes) as client:
    try:
        with locked(client, "report", 600000, wait_ms=3600000):
            pass
    except KeyboardInterrupt:
        input("interrupted\\n")
    with locked(client, "report", 600000, wait_ms=60000):
        print("acquired again")
"""


def start(sandbox, program):
    run("cc", "-shared", "-fPIC", f"-I{DOCS.parent}/include", "-o", "timeouts.so", "-xc", "-", input=TIMEOUTS)
    return sandbox.start("python3", "-uc", PRELUDE + program)


def test_layout(sandbox):
    os.environ["REDLOCK_NODES"] = ""
    status, lines = start(sandbox, PRINT_ASSERTIONS).finish()
    (sandbox.path / "layout.c").write_text("\n".join(lines))
    expect("agrees with the header", (status, shell("cc -c layout.c")), (0, (0, "")))


def test_use_after_block(sandbox):
    sandbox.start_nodes(1)
    expect("uses no freed handle", start(sandbox, USE_AFTER_BLOCK).finish(), (0, ["True", "False", "closed"]))


def test_fork(sandbox):
    sandbox.start_nodes(1)
    expect("a child keeps its files, and the parent its lock", start(sandbox, FORK).finish(), (0, ["True", "True"]))


def test_programs(sandbox):
    node, = sandbox.start_nodes(1)
    main = """exec(open("locked.py").read().replace('CDLL("libredlock', 'lib or CDLL("libredlock'))"""
    program = start(sandbox, main)
    expect("acquires", program.read_line(), "Locked. Press Enter to release.")
    sandbox.edit("report.py", '"redis://127.0.0.1:6379"', "nodes")
    report = (sandbox.path / "report.py").read_text()
    expect("skips a busy lock", start(sandbox, report).finish(), (0, ["Another process is writing the report."]))
    expect("renews", node.is_renewed("report"), True)
    program.send("")
    expect("finishes", program.finish(), (0, ["still held: True"]))
    expect("takes a free lock", start(sandbox, report).finish(), (0, ["held: True"]))
    expect("raises the library's message", "URI" in shell("REDLOCK_NODES=http://x python3 locked.py")[1], True)

    program = start(sandbox, main)
    program.read_line()
    node.command("DEL", "report")
    program.send("")
    status, lines = program.finish()
    expect("reports a lost lock", (status, lines[-1].startswith("Lost: ")), (1, True))


def test_failures(sandbox):
    node, = sandbox.start_nodes(1)
    node.command("SET", "report", "another owner")
    expect("reports a busy lock", start(sandbox, NAME_FAILURES).finish(), (0, ["Busy"] * 2))

    # The program survives Ctrl-C, so a wait that was not cancelled would take the lock later.
    program = start(sandbox, INTERRUPT)
    wait_until(lambda: "blocked_clients:1" in node.command("INFO", "clients"))
    program.send_signal(signal.SIGINT)
    wait_until(program.has_output)
    expect("Ctrl-C ends the wait", program.read_line(), "interrupted")
    node.command("DEL", "report")
    program.send("")
    expect("nothing leaks", program.finish(), (0, ["acquired again"]))

    node.stop()
    expect("reports an outage", start(sandbox, NAME_FAILURES).finish(), (0, ["Unavailable"] * 2))


require_ci_tier()
check_example("locked", test_layout, Control("locked.py", "c_uint64 * 23", "c_uint64 * 2", "agrees with the header"))
check_example("locked", test_use_after_block, Control("locked.py", "not released and ", "", "uses no freed handle"))
check_example("locked", test_fork)
check_example("locked", test_programs)
check_example("locked", test_failures)
