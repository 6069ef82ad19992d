#!/usr/bin/python3
"""Lets the real redis-py and redsync compete with `redlock run` for one key, and looks for an overlap.

Each owner keeps the lock until its rival has made a whole attempt, so every hold is contested,
however slow the machine is. In the negative control, a prefix gives libredlock another key.

Usage: check_shared_keys.py REDLOCK
"""

import contextlib
import os
import random
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from check_clients import Skipped, get_command

KEY = "shared"
HOLDS = 20  # for each library
TIMEOUT_S = 240
TTL_MS = 600_000  # No lock expires during the test.
PIPES = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True, "bufsize": 1}


def start(stack, command, **options):
    """Start a process that is killed when the stack closes."""
    process = stack.enter_context(subprocess.Popen(command, **options))
    stack.callback(process.kill)
    return process


def start_server(stack, directory):
    """Start a server, and return its URI when it accepts connections."""
    reservation = stack.enter_context(socket.socket())
    reservation.bind(("127.0.0.1", 0))
    reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    port = reservation.getsockname()[1]
    server = start(stack, ["redis-server", "--bind", "127.0.0.1", "--port", str(port), "--save", ""],
                   cwd=directory, **PIPES)
    assert any("Ready to accept" in line for line in server.stdout), "redis-server did not start"
    return f"redis://127.0.0.1:{port}"


class Libredlock:
    """Holds the lock while a job of `redlock run` waits for the end of its input."""

    def __init__(self, stack, redlock, uris, *options):
        self.stack = stack
        self.command = [redlock, "run", *(f"--node={uri}" for uri in uris), "--node-timeout=1m",
                        "--connect-timeout=1m", f"--ttl={TTL_MS}ms", "--quiet", *options]

    def acquire(self):
        wait = random.choice(["--wait=0", "--wait=1s"])
        self.job = start(self.stack, [*self.command, wait, KEY, "sh", "-c", "echo held; cat"], **PIPES)
        if self.job.stdout.readline() == "held\n":
            return True
        self.job.communicate()
        assert self.job.returncode == 75, f"redlock run exited with {self.job.returncode}"
        return False

    def release(self):
        self.job.communicate()
        assert self.job.returncode == 0, f"redlock run exited with {self.job.returncode}"


class OtherLibrary:
    """Calls another library through its adapter for the harness."""

    def __init__(self, stack, command, uris):
        environment = {**os.environ, "REDLOCK_CHAOS_NODE_TIMEOUT_MS": "60000"}
        self.adapter = start(stack, command, env=environment, **PIPES)
        self.call("hello", "ok")
        self.call(f"nodes {' '.join(uris)}", "ok")

    def call(self, command, *results):
        print(command, file=self.adapter.stdin)
        reply = self.adapter.stdout.readline()
        assert reply.startswith(results), f"the reply to {command!r} was {reply!r}"
        return reply.startswith("ok")

    def acquire(self):
        return self.call(f"acquire 1 {KEY} {TTL_MS} 0", "ok", "busy")

    def release(self):
        self.call("release 1", "ok")


class Race:
    """Two clients that take the lock until each has held it HOLDS times, or both hold it at once."""

    def __init__(self):
        self.changed = threading.Condition()
        self.attempts, self.holds = Counter(), Counter()
        self.owners = set()
        self.overlapped = self.over = False
        self.deadline = time.monotonic() + TIMEOUT_S

    def await_attempt(self, rival):
        """Wait for a whole attempt. The one that the rival finishes next may have begun earlier."""
        wanted = self.attempts[rival] + 2
        self.changed.wait_for(lambda: self.over or self.attempts[rival] >= wanted, TIMEOUT_S)

    def attempt(self, client, rival):
        acquired = client.acquire()
        with self.changed:
            self.attempts[client] += 1
            self.changed.notify_all()
            if not acquired:
                return
            self.owners.add(client)
            if len(self.owners) > 1:
                self.overlapped = self.over = True
            self.await_attempt(rival)
            self.owners.remove(client)
            self.holds[client] += 1
            self.over |= min(self.holds[client], self.holds[rival]) >= HOLDS
        client.release()
        with self.changed:  # The faster client must not starve the other one.
            self.changed.wait_for(lambda: self.over or rival in self.owners or
                                  self.holds[rival] >= self.holds[client], TIMEOUT_S)

    def compete(self, client, rival):
        try:
            while not self.over:
                assert time.monotonic() < self.deadline, f"the race took more than {TIMEOUT_S} s"
                time.sleep(random.uniform(0, 0.02))
                self.attempt(client, rival)
        finally:
            with self.changed:
                self.over = True
                self.changed.notify_all()


def run_race(redlock, adapter, nodes, directory, *options):
    with contextlib.ExitStack() as stack:
        uris = [start_server(stack, directory) for _ in range(nodes)]
        clients = [Libredlock(stack, redlock, uris, *options), OtherLibrary(stack, adapter, uris)]
        race = Race()
        with ThreadPoolExecutor(2) as threads:
            list(threads.map(race.compete, clients, reversed(clients)))
        return race


def main(redlock):
    if os.environ.get("REDLOCK_TEST_TIER") != "full":
        print("skipped: runs with tools/test.sh --full")
        return 77
    for variable in "REDLOCK_MAX_TTL", "REDLOCK_NODES", "REDLOCK_PASSWORD":
        os.environ.pop(variable, None)
    passed = skipped = 0
    for library, nodes in ("redis-py", 1), ("redsync", 1), ("redsync", 5):
        name = f"{library} on {nodes} nodes" if nodes > 1 else f"{library} on one node"
        with tempfile.TemporaryDirectory(prefix="redlock-shared-") as directory:
            try:
                adapter = get_command(library, Path(directory))
            except Skipped as reason:
                print(f"skipped: {name}: {reason}")
                skipped += 1
                continue
            race = run_race(redlock, adapter, nodes, directory)
            assert not race.overlapped, f"{name} held the lock together with libredlock"
            control = run_race(redlock, adapter, nodes, directory, "--prefix=other:")
            assert control.overlapped, f"{name}: the negative control showed no overlap"
            print(f"{name}: no overlap in {race.holds.total()} holds and {race.attempts.total()} attempts")
            passed += 1
    print(f"{passed} passed, 0 failed, {skipped} skipped")
    return 0 if passed else 77


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
