"""The programs and commands of docs/tutorial.md do what its text says."""

import os
import re
import sqlite3

from fixture import (GUIDES, Control, build, check_example, expect, find_command, require_ci_tier, require_library,
                     run_documented, shell, wait_until)

LOCKED = "Locked. Press Enter to release."


def test_first(sandbox):
    nodes = sandbox.start_nodes(5)
    owner = sandbox.start("./first")
    expect("acquires", owner.read_line(), LOCKED)
    status, output = shell("./first")
    expect("is refused", (status, "held by another owner" in output), (1, True))

    os.rename("first", "single_attempt")
    diff = re.search(r"```diff\n(.*?)```", GUIDES, re.S)[1]
    sandbox.edit("first.c", *("".join(re.findall(f"^[{sign}](.*\n)", diff, re.M)) for sign in "-+"))
    build("first")
    waiter = sandbox.start("./first")
    wait_until(lambda: any("cmd=blpop" in node.command("CLIENT", "LIST") for node in nodes))
    expect("releases", owner.finish(), (0, []))
    expect("waits", waiter.finish(), (0, [LOCKED]))

    nodes[0].stop()
    nodes[1].stop()
    expect("survives two failures", shell("./first"), (0, LOCKED))
    nodes[2].stop()
    status, output = shell("./single_attempt")
    expect("reports an outage", (status, "quorum" in output), (1, True))


def test_worker(sandbox):
    node, = sandbox.start_nodes(1)
    worker = sandbox.start("./worker")
    expect("acquires", worker.read_line(), "lock acquired")
    expect("renews", node.is_renewed("worker"), True)
    worker.send("first")
    expect("works", worker.read_line(), "processed first")

    standby = sandbox.start("./worker")
    run_documented("redlock release --force worker")
    expect("takes over", standby.read_line(), "lock acquired")
    expect("notices the loss while idle", worker.read_line(), "lock lost")
    worker.send("second")
    status, (line,) = worker.finish()
    expect("stops", (status, line.startswith("stopping: the lock 'worker'")), (1, True))
    expect("leaves the new lock", node.ttl_ms("worker") > 0, True)
    expect("releases", (standby.finish(), node.ttl_ms("worker")), ((0, []), -2))


def test_fenced(sandbox):
    """The first owner stalls until the test closes its input, so the order of events is fixed."""
    sandbox.start_nodes(1)
    first = sandbox.start("./fenced", "1")
    first_token = int(re.search(r"\d+", first.read_line())[0])
    second = sandbox.start("./fenced", "2")
    second_token = int(re.search(r"\d+", second.read_line())[0])
    expect("tokens increase", second_token > first_token, True)
    expect("writes", second.finish(), (0, []))
    expect("refuses the late write", first.finish(), (1, ["refused: a later owner has written"]))
    rows = sqlite3.connect("reports.db").execute("SELECT total, fence FROM reports").fetchall()
    expect("keeps the newer total", rows, [(2, second_token)])


def test_cron(sandbox):
    node, = sandbox.start_nodes(1)
    (sandbox.path / "nodes").write_text(os.environ.pop("REDLOCK_NODES") + "\n")
    job = find_command("0 * * * * app").split(maxsplit=6)[6].replace("/usr/local/bin/cleanup", "echo cleaned")
    job = job.replace("/usr/local/bin/", "").replace("/etc/redlock/", "")
    expect("runs on the first host", shell(job), (0, "cleaned"))
    expect("is silent on the second host", shell(job), (0, ""))
    node.stop()
    expect("reports an outage", shell(job)[0], 69)


require_ci_tier()
check_example("first", test_first)
check_example("first", test_cron)
check_example("worker", test_worker,
              Control("worker.c", ".renew = 1,", "", "renews"),
              Control("worker.c", "!redlock_is_held(lock)", "0", "stops"))
require_library("sqlite3", "libsqlite3-dev")
check_example("fenced", test_fenced,
              Control("fenced.c", " WHERE fence <= excluded.fence", "", "refuses the late write"))
