#!/usr/bin/python3
"""Connects redis-py's Lock to redlock-chaos. README.md describes the protocol."""

import os
import sys

import redis

NODE_TIMEOUT_S = int(os.environ.get("REDLOCK_CHAOS_NODE_TIMEOUT_MS", 100)) / 1000
locks = {}

for line in sys.stdin:
    command = line.split()
    try:
        match command:
            case ["hello"]:
                reply = f"ok 0 redis-py {redis.__version__} one-node no-validity"
            case ["nodes", uri, *_]:
                client = redis.Redis.from_url(uri, socket_timeout=NODE_TIMEOUT_S)
                reply = "ok 0"
            case ["acquire", lock_id, key, ttl_ms, _]:
                lock = client.lock(key, timeout=int(ttl_ms) / 1000)
                reply = f"busy {lock_id}"
                if lock.acquire(blocking=False):
                    locks[lock_id] = lock
                    reply = f"ok {lock_id} - {lock.local.token.decode()}"
            case ["extend", lock_id, ttl_ms]:
                locks[lock_id].extend(int(ttl_ms) / 1000, replace_ttl=True)
                reply = f"ok {lock_id} -"
            case ["release", lock_id]:
                locks.pop(lock_id).release()
                reply = f"ok {lock_id}"
    except redis.exceptions.LockNotOwnedError:
        reply = f"lost {lock_id}"
    except redis.RedisError as error:
        reply = f"error {lock_id} {' '.join(str(error).split())}"
    print(reply, flush=True)
