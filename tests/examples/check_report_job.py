"""Job A stalls past a 200 ms TTL, and job B takes over. A's write, extend and release are refused.

A stalls until the test sends it input, and B waits for the lock. No step after A's acquire has to
finish within the 200 ms, so a slow machine cannot change the order of events.
"""

import os
import sqlite3

from fixture import Control, check_example, expect, require_ci_tier, require_library, run


def start_job(sandbox, ttl_ms):
    """Start a job and wait until it has the lock. Return the process and its fencing token."""
    job = sandbox.start("./report_job", "reports.db", str(ttl_ms))
    label, _, token = job.read_line().partition(": ")
    expect("acquires", label, "fencing token")
    return job, int(token)


def process_chunk(job, amount):
    job.send(amount)
    expect("processes a chunk", [job.read_line(), job.read_line()], ["write: success", "extend: success"])


def read_report():
    return sqlite3.connect("reports.db").execute("SELECT total, fence FROM reports").fetchall()


def test(sandbox):
    nodes = sandbox.start_nodes(3)
    run(os.environ["REDLOCK_CLI"], "init", "-q", "--max-ttl", "1m", "--assume-no-locks",
        "--node-timeout", "30s", "--connect-timeout", "30s")
    a, token_a = start_job(sandbox, 200)
    b, token_b = start_job(sandbox, 60000)
    expect("tokens increase", token_b > token_a, True)

    for node in nodes:
        node.command("PEXPIRE", "report", "30000")
    process_chunk(b, 40)
    expect("extends", sum(node.ttl_ms("report") > 30000 for node in nodes) >= 2, True)

    a.send(1)
    result = a.finish()
    expect("keeps the newer report", read_report(), [(40, token_b)])
    expect("refuses the stalled job", result, (1, ["write: the fencing token is stale",
                                                   "extend: the lock has expired",
                                                   "release: the lock has expired"]))

    process_chunk(b, 2)
    expect("keeps the newer lock", b.finish(), (0, ["release: success"]))
    expect("completes the report", read_report(), [(42, token_b)])


require_ci_tier()
require_library("sqlite3", "libsqlite3-dev")
check_example("report_job", test,
              Control("report_job.c", "WHERE fence <= ?2", "", "keeps the newer report"),
              Control("report_job.c", "redlock_extend(lock, 0, NULL)", "REDLOCK_OK", "extends"))
