#!/usr/bin/python3
"""The published Redlock algorithm, with an adapter for redlock-chaos (see README.md).

It uses only the standard library. To test your own client, keep Adapter and serve().
"""

import os
import random
import socket
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from urllib.parse import unquote, urlsplit

NODE_TIMEOUT_S = int(os.environ.get("REDLOCK_CHAOS_NODE_TIMEOUT_MS", 100)) / 1000

# A script compares the value and changes the key in one atomic step.
IF_OWNER = "if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end "
DELETE = IF_OWNER + "return redis.call('DEL', KEYS[1])"
EXTEND = IF_OWNER + "return redis.call('PEXPIRE', KEYS[1], ARGV[2])"


def now_ms():
    return time.monotonic() * 1000


class Node:
    """A minimal Redis client without TLS. It connects on demand, and raises OSError on failure."""

    timeout_s = NODE_TIMEOUT_S

    def __init__(self, uri):
        self.uri = urlsplit(uri)
        self.socket = None

    def call(self, *command):
        try:
            if self.socket is None:
                self.connect()
            words = "".join(f"${len(str(word).encode())}\r\n{word}\r\n" for word in command)
            self.socket.sendall(f"*{len(command)}\r\n{words}".encode())
            return self.read_reply()
        except OSError:
            self.socket = self.replies = None  # A late reply must not answer the next command.
            raise

    def connect(self):
        self.socket = socket.create_connection((self.uri.hostname, self.uri.port), self.timeout_s)
        self.replies = self.socket.makefile(newline="\r\n", encoding="latin-1")
        if self.uri.password:
            self.call("AUTH", unquote(self.uri.username or "default"), unquote(self.uri.password))

    def read_reply(self):
        line = self.replies.readline()
        kind, text = line[:1], line[1:-2]
        if kind == "-" or not line.endswith("\r\n"):
            raise OSError(line)
        if kind == "+":
            return text
        if kind == ":":
            return int(text)
        if text == "-1":
            return None
        if kind == "*":
            return [self.read_reply() for _ in range(int(text))]
        return self.replies.read(int(text) + 2)[:-2]


@dataclass
class Lock:
    key: str
    value: str
    deadline_ms: float = 0


class Redlock:
    def __init__(self, uris):
        self.nodes = [Node(uri) for uri in uris]
        self.quorum = len(uris) // 2 + 1
        self.threads = ThreadPoolExecutor(len(uris))

    def new_value(self):
        return os.urandom(16).hex()

    def set_key(self, node, lock, ttl_ms):
        return node.call("SET", lock.key, lock.value, "NX", "PX", ttl_ms) == "OK"

    def extend_key(self, node, lock, ttl_ms):
        return node.call("EVAL", EXTEND, 1, lock.key, lock.value, ttl_ms) == 1

    def delete_key(self, node, lock):
        return node.call("EVAL", DELETE, 1, lock.key, lock.value) == 1

    def count_votes(self, action, *arguments):
        """Perform an action on all nodes at once, and return the number of successes."""

        def vote(node):
            try:
                return action(node, *arguments)
            except OSError:
                return False

        return sum(self.threads.map(vote, self.nodes))

    def get_deadline(self, start_ms, ttl_ms):
        """The TTL counts from before the first request, less an allowance for clock drift."""
        return start_ms + ttl_ms - (ttl_ms * 0.01 + 2)

    def run_round(self, action, lock, ttl_ms):
        """Return True if a quorum sets the TTL while some of it is left."""
        start_ms = now_ms()
        votes = self.count_votes(action, lock, ttl_ms)
        lock.deadline_ms = self.get_deadline(start_ms, ttl_ms)
        return votes >= self.quorum and now_ms() < lock.deadline_ms

    def acquire(self, key, ttl_ms):
        lock = Lock(key, self.new_value())
        if self.run_round(self.set_key, lock, ttl_ms):
            return lock
        self.undo(lock)
        return None

    def undo(self, lock):
        """Clean up after a failed attempt. Even a node that did not reply may have set the key."""
        self.count_votes(self.delete_key, lock)

    def extend(self, lock, ttl_ms):
        return self.run_round(self.extend_key, lock, ttl_ms)

    def release(self, lock):
        return self.count_votes(self.delete_key, lock) >= self.quorum


class Adapter:
    """Has one method per command. Each returns the fields of its reply, without the ID."""

    def __init__(self, client_class=Redlock):
        self.client_class = client_class
        self.locks = {}

    def hello(self):
        return ["ok", "textbook", "1.0"]

    def nodes(self, *uris):
        self.client = self.client_class(uris)
        return ["ok"]

    def acquire(self, lock_id, key, ttl_ms, wait_ms):
        received_ms = now_ms()
        while (lock := self.client.acquire(key, int(ttl_ms))) is None:
            if now_ms() - received_ms >= int(wait_ms):
                return ["busy"]
            time.sleep(random.uniform(0.005, 0.025))
        self.locks[lock_id] = lock
        return ["ok", int(lock.deadline_ms - received_ms), lock.value]

    def extend(self, lock_id, ttl_ms):
        received_ms = now_ms()
        lock = self.locks[lock_id]
        if not self.client.extend(lock, int(ttl_ms)):
            return ["lost"]
        return ["ok", int(lock.deadline_ms - received_ms)]

    def release(self, lock_id):
        return ["ok" if self.client.release(self.locks.pop(lock_id)) else "lost"]


def serve(adapter):
    """Execute commands until standard input ends."""
    for line in sys.stdin:
        command, *arguments = line.split()
        status, *fields = getattr(adapter, command)(*arguments)
        print(status, 0 if command in ("hello", "nodes") else arguments[0], *fields, flush=True)


if __name__ == "__main__":
    serve(Adapter())
