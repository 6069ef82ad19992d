"""The service renews 1,000 locks on one thread, and serves a shard only while it holds the lock."""

import contextlib
import http.client
import os
import re
import urllib.parse

from fixture import TIMEOUT_S, Control, check_example, expect, require_ci_tier, require_library, wait_until

SHARDS = 1000
METRIC = re.compile(r"# TYPE (\w+) (?:counter|gauge)\n\1 (\d+)\n")
SUMMARY = re.compile(r"# TYPE (\w+) summary\n\1_count (\d+)\n\1_sum \d+\.\d+\n")


def get(address, path):
    with contextlib.closing(http.client.HTTPConnection(address, timeout=TIMEOUT_S)) as connection:
        connection.request("GET", path)
        response = connection.getresponse()
        return response.status, response.read().decode()


def test(sandbox):
    nodes = sandbox.start_nodes(3)
    service = sandbox.start("./shard_service", "0")
    address = urllib.parse.urlparse(service.read_line()).netloc

    def metric(name):
        status, body = get(address, "/metrics")
        expect("uses the Prometheus format", (status, SUMMARY.sub("", METRIC.sub("", body))), (200, ""))
        return int(dict(METRIC.findall(body) + SUMMARY.findall(body))["redlock_" + name])

    wait_until(lambda: metric("held") == SHARDS)
    expect("serves a held shard", get(address, "/shards/7"), (200, "serving shard 7\n"))
    expect("refuses an unknown shard", get(address, f"/shards/{SHARDS}")[0], 404)
    expect("uses one thread", len(os.listdir(f"/proc/{service.pid}/task")), 1)

    for node in nodes:
        node.command("SET", "shard:7", "another owner")
    wait_until(lambda: metric("extended_total") >= SHARDS - 1 or metric("lost_total") > 1)
    wait_until(lambda: metric("lost_total") > 0)
    expect("renews the other locks", (metric("lost_total"), metric("held")), (1, SHARDS - 1))
    expect("refuses a lost shard", get(address, "/shards/7")[0], 503)

    for node in nodes:
        node.command("DEL", "shard:7")
    wait_until(lambda: get(address, "/shards/7")[0] == 200)
    expect("counts the acquires", metric("acquired_total"), SHARDS + 1)
    expect("counts the waits and holds", (metric("wait_seconds"), metric("hold_seconds")), (SHARDS + 1, 1))

    service.terminate()
    expect("exits cleanly", service.finish(), (0, []))
    expect("releases the locks", {node.command("KEYS", "shard:*") for node in nodes}, {""})


require_ci_tier()
require_library("libuv", "libuv1-dev")
check_example("shard_service", test,
              Control("shard_service.c", ".renew = 1,", "", "renews the other locks"),
              Control("shard_service.c", "!redlock_is_held(locks[shard])", "0", "refuses a lost shard"))
