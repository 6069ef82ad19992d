#!/usr/bin/python3
"""Variants of the redis-py adapter for check_clients.py. The argument names the class to run."""

import os
import random
import sys
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "tools/chaos/adapters"))
from redis_py import Adapter, serve


class PrefixedKeys(Adapter):
    def acquire(self, lock_id, key, *times):
        return super().acquire(lock_id, "app:locks:" + key, *times)


class OverstatedValidity(Adapter):
    def acquire(self, *arguments):
        reply = super().acquire(*arguments)
        if reply[0] == "ok":
            reply[1] *= 10
        return reply


class ShortenedTtl(PrefixedKeys):
    """Claims a plausible validity, which only the keys on the nodes can disprove."""

    def acquire(self, lock_id, key, ttl_ms, wait_ms):
        half_ms = int(ttl_ms) // 2
        reply = super().acquire(lock_id, key, half_ms, wait_ms)
        if reply[0] == "ok":
            reply[1] += half_ms
        return reply


class WrongValue(ShortenedTtl):
    """Hides its keys from the validity checker."""

    def acquire(self, *arguments):
        reply = super().acquire(*arguments)
        if reply[0] == "ok":
            reply[2] = "wrong"
        return reply


class LeakedDescriptors(Adapter):
    def acquire(self, *arguments):
        os.pipe()
        return super().acquire(*arguments)


class RandomTokens(Adapter):
    def acquire(self, *arguments):
        reply = super().acquire(*arguments)
        if reply[0] == "ok":
            reply.append(random.randrange(1, 2**63))
        return reply


class UnconditionalRelease(Adapter):
    def release(self, lock_id):
        self.client.delete(self.locks.pop(lock_id).name)
        return ["ok"]


serve(globals()[sys.argv[1]])
