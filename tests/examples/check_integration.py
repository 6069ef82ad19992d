"""The Python binding, the test script and the FetchContent project of docs/integration.md work."""

import os
import signal

from fixture import DOCS, Sandbox, build, expect, require_ci_tier, run, shell, wait_until

INTERRUPTED = """
import signal
signal.signal(signal.SIGINT, signal.default_int_handler)
source = open("locked.py").read().replace("wait_ms=60000", "wait_ms=3600000")
try:
    exec(compile(source, "locked.py", "exec"))
except KeyboardInterrupt:
    input("interrupted\\n")
with locked(client, "report", ttl_ms=30000, wait_ms=60000):
    print("acquired again")
"""

require_ci_tier()
with Sandbox() as sandbox:
    node, = sandbox.start_nodes(1)
    program = sandbox.start("python3", "-u", "locked.py")
    expect("acquires", program.read_line(), "Locked. Press Enter to release.")
    expect("renews", node.is_renewed("report"), True)
    program.send("")
    expect("finishes", program.finish(), (0, ["still held: True"]))
    expect("raises the library's message", "URI" in shell("REDLOCK_NODES=http://x python3 locked.py")[1], True)

    program = sandbox.start("python3", "-u", "locked.py")
    program.read_line()
    node.command("DEL", "report")
    program.send("")
    status, lines = program.finish()
    expect("reports a lost lock", (status, lines[-1].startswith("RuntimeError: ")), (1, True))

    # The program survives Ctrl-C, so a wait that was not cancelled would take the lock later.
    (sandbox.path / "interrupted.py").write_text(INTERRUPTED)
    ticket = run("redlock", "acquire", "--ttl", "1h", "report")
    program = sandbox.start("python3", "-u", "interrupted.py")
    wait_until(lambda: "blocked_clients:1" in node.command("INFO", "clients"))
    program.send_signal(signal.SIGINT)
    wait_until(program.has_output)
    expect("Ctrl-C ends the wait", program.read_line(), "interrupted")
    run("redlock", "release", "report", ticket)
    program.send("")
    expect("nothing leaks", program.finish(), (0, ["acquired again"]))

    build("worker")
    expect("the script accepts the worker", shell("sh test_worker.sh")[0], 0)
    sandbox.edit("worker.c", "if (!redlock_is_held(lock)) {", "if (!redlock_is_held(lock)) { return 0;")
    build("worker")
    expect("the script rejects a worker that reports success", shell("sh test_worker.sh")[0], 1)

    if os.environ["REDLOCK_TEST_TIER"] == "full":
        run("cmake", "-B", "build", "-G", "Ninja", f"-DFETCHCONTENT_SOURCE_DIR_REDLOCK={DOCS.parent}")
        run("cmake", "--build", "build")
        expect("links the static library", "libredlock" in run("readelf", "-d", "build/first"), False)
        expect("calls the library", shell("REDLOCK_NODES= build/first")[1].startswith("REDLOCK_NODES: "), True)
