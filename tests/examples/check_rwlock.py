"""Readers overlap each other but never a writer, neither kind starves, and a failure leaves no permit behind."""

import concurrent.futures
import select
import threading

from fixture import TIMEOUT_S, Control, check_example, expect, require_ci_tier, wait_until

PERMITS = 8
ENTERED = {"read": "reading", "write": "writing"}


def start(sandbox, mode, wait_s=600):
    return sandbox.start("./rwlock", mode, str(wait_s))


def enter(sandbox, mode):
    process = start(sandbox, mode)
    expect("enters", process.read_line(), ENTERED[mode])
    return process


def enqueue(sandbox, node, mode):
    """Start a process, and return once it waits or has entered. A user of its own identifies its connections."""
    user = f"user{len(sandbox.processes)}"
    node.command("ACL", "SETUSER", user, "on", ">secret", "~*", "+@all")
    process = sandbox.start("env", f"REDLOCK_NODES=unix://{user}:secret@{node.socket}", "./rwlock", mode, "600")
    wait_until(lambda: process.has_output() or f"cmd=blpop user={user} " in node.command("CLIENT", "LIST"))
    return process


def permits(node):
    return set(node.command("KEYS", "catalog:{permit}:*").split())


def next_to_enter(processes):
    """Wait for output, and return the names of the processes that have some."""
    ready = select.select([process.stdout for process in processes.values()], [], [], TIMEOUT_S)[0]
    return [name for name, process in processes.items() if process.stdout in ready]


def check_exclusion(sandbox, node):
    readers = [enter(sandbox, "read") for _ in range(3)]
    writer = start(sandbox, "write")
    for reader in readers:
        wait_until(lambda: writer.has_output() or len(permits(node)) == PERMITS)
        expect("a reader excludes the writer", writer.has_output(), False)
        expect("leaves", reader.finish(), (0, []))
    expect("the writer has every permit", (writer.read_line(), len(permits(node))), ("writing", PERMITS))
    reader = enqueue(sandbox, node, "read")
    expect("the writer excludes a reader", reader.has_output(), False)
    expect("leaves", writer.finish(), (0, []))
    expect("the reader follows", reader.finish(), (0, ["reading"]))


def check_later_readers_do_not_starve_a_writer(sandbox, node):
    readers = [enter(sandbox, "read") for _ in range(PERMITS)]
    queue = {"writer": enqueue(sandbox, node, "write")}
    queue.update({f"reader {i}": enqueue(sandbox, node, "read") for i in range(3)})
    for reader in readers:
        reader.finish()
    expect("the writer precedes later readers", next_to_enter(queue), ["writer"])
    expect("all enter", [process.finish() for process in queue.values()], [(0, ["writing"])] + [(0, ["reading"])] * 3)


def check_later_writers_do_not_starve_a_reader(sandbox, node):
    owner = enter(sandbox, "write")
    queue = {i: enqueue(sandbox, node, mode) for i, mode in enumerate(["write", "read", "write", "write"])}
    for i in range(len(queue)):
        owner.finish()
        expect("enters in order of arrival", next_to_enter(queue), [i])
        owner = queue.pop(i)
    owner.finish()


def check_failures(sandbox, node):
    reader = enter(sandbox, "read")
    reader_permit = permits(node)

    writer = start(sandbox, "write")
    wait_until(lambda: len(permits(node)) == PERMITS)
    node.command("DEL", min(permits(node) - reader_permit))
    expect("notices a loss while it waits", "was lost" in writer.read_line(), True)
    expect("fails", writer.finish(), (1, []))
    expect("releases a partial acquisition", (permits(node), node.ttl_ms("catalog")), (reader_permit, -2))

    status, lines = start(sandbox, "write", wait_s=1).finish()
    expect("times out", (status, len(lines), "writing" in lines), (1, 1, False))
    wait_until(lambda: permits(node) == reader_permit and node.ttl_ms("catalog") == -2)

    node.command("DEL", *reader_permit)
    expect("notices a loss while it works", "was lost" in reader.read_line(), True)
    expect("fails", reader.finish(), (1, []))


def test_on_one_node(*checks):
    def test(sandbox):
        node, = sandbox.start_nodes(1)
        for check in checks:
            check(sandbox, node)
    return test


def test_contention(sandbox):
    """On three nodes, a process counts as inside from its message until just before it is told to leave."""
    nodes = sandbox.start_nodes(3)
    inside, mutex = [], threading.Lock()

    def take_turns(mode):
        for _ in range(10):
            process = enter(sandbox, mode)
            with mutex:
                inside.append(mode)
                expect("a writer is alone", "write" not in inside or len(inside) == 1, True)
            nodes[0].command("PING")  # This stands in for work.
            with mutex:
                inside.remove(mode)
            expect("leaves", process.finish(), (0, []))

    with concurrent.futures.ThreadPoolExecutor(6) as pool:
        list(pool.map(take_turns, ["read"] * 4 + ["write"] * 2))


require_ci_tier()
check_example("rwlock", test_on_one_node(check_exclusion),
              Control("rwlock.c", "writer ? PERMITS : 1", "1", "a reader excludes the writer"))
check_example("rwlock",
              test_on_one_node(check_later_readers_do_not_starve_a_writer, check_later_writers_do_not_starve_a_reader),
              Control("rwlock.c", "redlock_acquire(client, name, TTL_MS, &options, &gate, error)", "REDLOCK_OK",
                      "the writer precedes later readers"))
check_example("rwlock", test_on_one_node(check_failures),
              Control("rwlock.c", "rwlock_release(lock, NULL);", ";", "releases a partial acquisition"))
check_example("rwlock", test_contention)
