#!/usr/bin/python3
"""Connects redis-py's Lock to redlock-chaos. README.md describes the protocol.

Lock is a single-instance lock, so this adapter uses only the first node.
"""

import os
import random
import secrets
import sys
import time

import redis

NODE_TIMEOUT_S = int(os.environ.get("REDLOCK_CHAOS_NODE_TIMEOUT_MS", 100)) / 1000


def now_ms():
    return time.monotonic() * 1000


def validity_ms(ttl_ms):
    """Return the TTL minus an allowance for clock drift. Lock itself reports no validity."""
    return ttl_ms * 0.99 - 2


class Adapter:
    """Has one method per command. Each returns the fields of its reply, without the ID."""

    def __init__(self, uris):
        self.client = redis.Redis.from_url(uris[0], socket_timeout=NODE_TIMEOUT_S)
        self.locks = {}

    def acquire(self, lock_id, key, ttl_ms, wait_ms):
        received_ms = now_ms()
        lock = self.client.lock(key, timeout=int(ttl_ms) / 1000)
        value = secrets.token_hex(16)
        # A blocking acquire would not reveal when its successful attempt began.
        while True:
            waited_ms = now_ms() - received_ms
            if lock.acquire(blocking=False, token=value):
                self.locks[lock_id] = lock
                return ["ok", int(waited_ms + validity_ms(int(ttl_ms))), value]
            if now_ms() - received_ms >= int(wait_ms):
                return ["busy"]
            time.sleep(random.uniform(0.005, 0.025))

    def extend(self, lock_id, ttl_ms):
        self.locks[lock_id].extend(int(ttl_ms) / 1000, replace_ttl=True)
        return ["ok", int(validity_ms(int(ttl_ms)))]

    def release(self, lock_id):
        self.locks.pop(lock_id).release()
        return ["ok"]


def serve(adapter_class):
    """Execute commands until standard input ends."""
    adapter = adapter_class(sys.stdin.readline().split()[1:])
    print("ok 0", flush=True)
    for line in sys.stdin:
        command, lock_id, *arguments = line.split()
        try:
            status, *fields = getattr(adapter, command)(lock_id, *arguments)
        except redis.exceptions.LockNotOwnedError:
            status, fields = "lost", []
        except redis.RedisError as error:
            status, fields = "error", str(error).split()
        print(status, lock_id, *fields, flush=True)


if __name__ == "__main__":
    serve(Adapter)
