"""The event loop, the test script and the FetchContent project of docs/integration.md work."""

import os

from fixture import DOCS, Sandbox, build, expect, require_ci_tier, run, shell, wait_until

require_ci_tier()
with Sandbox() as sandbox:
    node, = sandbox.start_nodes(1)
    build("loop")
    node.command("SET", "report", "another owner")
    waiter = sandbox.start("./loop")
    wait_until(lambda: "cmd=blpop" in node.command("CLIENT", "LIST"))
    node.command("DEL", "report")
    expect("the loop waits, locks and releases", (waiter.finish(), node.ttl_ms("report")), ((0, ["locked"]), -2))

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
