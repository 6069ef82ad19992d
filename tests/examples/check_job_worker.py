"""The worker renews its lock, and processes no job after losing it."""

from fixture import Control, check_example, expect, require_ci_tier, wait_until


def test(sandbox):
    nodes = sandbox.start_nodes(3)
    worker = sandbox.start("./job_worker")
    expect("acquires", worker.read_line(), "lock acquired")

    # The marker expires after the worker's key, until a renewal reverses the order.
    node = max(nodes, key=lambda node: node.ttl_ms("worker"))
    node.command("SET", "marker", "", "PX", "10100")
    renewed = "return redis.call('PTTL', 'worker') > redis.call('PTTL', 'marker')"
    wait_until(lambda: node.command("EVAL", renewed, "0") == "1" or worker.poll() is not None)
    worker.send("first")
    expect("renews", worker.read_line(), "processed first")

    for node in nodes:
        node.command("SET", "worker", "another owner")
    expect("notices the loss while idle", worker.read_line().startswith(("lock lost: ", "stopping")), True)
    worker.send("second")
    status, lines = worker.finish()
    expect("stops", [line for line in lines if line.startswith("processed")], [])
    expect("reports the loss", status, 1)
    expect("leaves the new lock", {node.command("GET", "worker") for node in nodes}, {"another owner"})


require_ci_tier()
check_example("job_worker", test,
              Control("job_worker.c", "options.renew = 1;", "", "renews"),
              Control("job_worker.c", "!redlock_is_held(lock)", "0", "stops"))
