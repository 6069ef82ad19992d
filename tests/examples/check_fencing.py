"""The procedure of docs/fencing.md works while another lock is held."""

import re

from fixture import DOCS, Sandbox, expect, require_ci_tier, shell, wait_until

GUIDE = (DOCS / "fencing.md").read_text()
PATIENT = "redlock --node-timeout 1m --connect-timeout 1m"
FUTURE_US = 3600 * 10**6


def take_token():
    return int(shell(f"{PATIENT} run --fence report -- printenv REDLOCK_FENCE")[1])


require_ci_tier()
with Sandbox() as sandbox:
    nodes = sandbox.start_nodes(3)
    job = sandbox.start(*PATIENT.split(), "run", "--ttl", "10m", "other", "--", "cat")
    wait_until(lambda: shell(f"{PATIENT} show other")[0] == 0)

    # The storage has seen a token from a clock that was an hour fast, and the counters are lost.
    stored = take_token() + FUTURE_US
    command = re.search(r"redis-cli -h redis-a --scan.*", GUIDE)[0]
    for node in nodes:
        raise_counters = re.sub(r"\d{16}", str(stored), command).replace("-h redis-a", f"-s {node.socket}")
        expect("raises the counters", shell(raise_counters)[0], 0)
    expect("the next token is accepted", take_token() > stored, True)
    expect("the other lock was held throughout", job.finish(), (0, []))
