"""The programs of docs/cpp.md do what its text says, and its excerpts are those of jobs.cpp."""

import os
import re
import socket
import textwrap

from fixture import DOCS, EXAMPLES, Control, Node, check_example, expect, require_ci_tier, shell, wait_until

WORKING = "Working. Press Enter to finish."


def check_excerpts(document):
    source = (EXAMPLES / "jobs.cpp").read_text()
    blocks = re.findall(r"^```cpp\n(?!/\* \w+\.cpp \*/)(.*?)^```", document.read_text(), re.M | re.S)
    expect(f"{document.name} has excerpts", bool(blocks), True)
    for block in blocks:
        expect(f"jobs.cpp contains\n{block}", block in source or textwrap.indent(block, "    ") in source, True)


def has_waiter(node):
    return "cmd=blpop" in node.command("CLIENT", "LIST")


def test_hello(sandbox):
    locked = "Locked. Press Enter to release."
    node, = sandbox.start_nodes(1)
    owner = sandbox.start("./hello")
    expect("acquires", owner.read_line(), locked)
    waiter = sandbox.start("./hello")
    wait_until(lambda: has_waiter(node))
    expect("renews", node.is_renewed("report"), True)
    expect("releases", owner.finish(), (0, []))
    expect("waits", (waiter.finish(), node.ttl_ms("report")), ((0, [locked]), -2))


def check_scope_and_errors(sandbox, node):
    owner = sandbox.start("./jobs", "scope")
    expect("acquires", owner.read_line(), WORKING)
    expect("skips a busy lock", shell("./jobs scope"), (0, "Another process is writing the report."))
    expect("recognizes a busy lock", shell("./jobs errors"), (0, "Still busy. Try again later."))
    expect("releases with the scope", (owner.finish(), node.ttl_ms("report")), ((0, []), -2))

    owner = sandbox.start("./jobs", "errors")
    expect("acquires", owner.read_line(), WORKING)
    node.command("DEL", "report")
    expect("reports a loss", owner.finish(), (0, ["The lock ended early. Check the report."]))


def check_mutex(sandbox, node):
    node.command("SET", "queue", "another owner")
    worker = sandbox.start("./jobs", "mutex")
    worker.send("first")
    wait_until(lambda: has_waiter(node))
    node.command("DEL", "queue")
    expect("waits for the mutex", worker.read_line(), "Processed first")
    wait_until(lambda: node.ttl_ms("queue") == -2)
    worker.send("second")
    expect("locks again", worker.finish(), (0, ["Processed second"]))


def check_loss(sandbox, node):
    worker = sandbox.start("./jobs", "loss")
    expect("acquires", worker.read_line(), "Rebuilding.")
    node.command("DEL", "index")
    expect("calls back", worker.read_line().startswith("Stopping: the lock 'index' was lost"), True)
    status, lines = worker.finish()
    expect("does not publish", (status, "Published." in lines), (1, False))


def check_semaphore(sandbox, node):
    owners = [sandbox.start("./jobs", "semaphore") for _ in range(2)]
    expect("admits two", [owner.read_line() for owner in owners], [WORKING] * 2)
    third = sandbox.start("./jobs", "semaphore")
    wait_until(lambda: third.has_output() or has_waiter(node))
    expect("admits no third", third.has_output(), False)
    owners[0].finish()
    expect("passes the permit on", third.finish(), (0, [WORKING]))


def test_jobs(sandbox):
    node, = sandbox.start_nodes(1)
    for check in check_loss, check_scope_and_errors, check_mutex, check_semaphore:
        check(sandbox, node)
    node.stop()
    status, output = shell("./jobs scope")
    expect("does not mistake an outage for a busy lock", (status, "Another process" in output), (1, False))


def start_cluster(sandbox):
    """Start three primaries, and return them with the address of the first."""
    listeners = [socket.create_server(("127.0.0.1", 0)) for _ in range(6)]
    ports = [str(listener.getsockname()[1]) for listener in listeners]
    members = []
    for i in range(3):
        listeners[i].close()
        listeners[i + 3].close()
        members.append(Node(sandbox, f"member{i}", "--bind", "127.0.0.1", "--port", ports[i], "--cluster-enabled", "yes",
                            "--cluster-port", ports[i + 3], "--cluster-node-timeout", "600000"))
    for i, slots in enumerate([("0", "5460"), ("5461", "10922"), ("10923", "16383")]):
        members[i].command("CLUSTER", "ADDSLOTSRANGE", *slots)
        members[i].command("CLUSTER", "SET-CONFIG-EPOCH", str(i + 1))
    for i in range(3):
        members[i - 1].command("CLUSTER", "MEET", "127.0.0.1", ports[i], ports[i + 3])
    wait_until(lambda: all("cluster_state:ok" in member.command("CLUSTER", "INFO") for member in members))
    return members, f"127.0.0.1:{ports[0]}"


def test_accounts(sandbox):
    members, address = start_cluster(sandbox)
    os.environ["REDLOCK_NODES"] = f"redis://{address}"

    def count_keys():
        return [len(member.command("KEYS", "account:*").split()) for member in members]

    owner = sandbox.start("./accounts")
    expect("acquires", owner.read_line(), "Locked 1000 keys. Press Enter to release.")
    expect("uses every shard", (sum(count_keys()), min(count_keys()) > 300), (1000, True))
    expect("releases", (owner.finish(), count_keys()), ((0, []), [0, 0, 0]))


check_excerpts(DOCS / "cpp.md")
check_excerpts(DOCS.parent / "README.md")
require_ci_tier()
check_example("hello", test_hello)
check_example("jobs", test_jobs, Control("jobs.cpp", "lock.throw_if_lost();", "", "does not publish"))
check_example("accounts", test_accounts)
