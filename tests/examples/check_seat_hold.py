"""A Redis failover gives two customers a hold on one seat, and PostgreSQL sells it only once."""

import contextlib
import glob
import os
import pwd
import shutil
import signal
import socket
import subprocess
import tempfile

from fixture import (Control, Node, check_example, expect, require_ci_tier, require_library, run, skip,
                     wait_until)


@contextlib.contextmanager
def private_postgres():
    """Run a new cluster that listens only on a Unix socket, and point libpq at it."""
    os.environ["PATH"] = ":".join([*glob.glob("/usr/lib/postgresql/*/bin"), os.environ["PATH"]])
    if not shutil.which("initdb"):
        skip("needs postgresql")
    for name in [name for name in os.environ if name.startswith("PG")]:
        del os.environ[name]

    # PostgreSQL refuses to run as root, and another user may have no access to root's TMPDIR.
    is_root = os.geteuid() == 0
    with tempfile.TemporaryDirectory(prefix="redlock-postgres-", dir="/tmp" if is_root else None) as path:
        setpriv = ["setpriv", "--pdeathsig", "QUIT"]
        if is_root:
            user = pwd.getpwnam("nobody")
            os.chown(path, user.pw_uid, user.pw_gid)
            setpriv += [f"--reuid={user.pw_uid}", f"--regid={user.pw_gid}", "--clear-groups"]
        os.environ.update(PGDATA=path, PGHOST=path, PGUSER="shop", PGDATABASE="postgres", LC_ALL="C")
        run(*setpriv, "initdb", "--no-sync", "--auth=trust", "--username=shop", cwd=path)
        server = subprocess.Popen([*setpriv, "postgres", "-F", "-h", "", "-k", path], cwd=path)
        try:
            wait_until(lambda: subprocess.call(["pg_isready", "-q"]) == 0)
            yield
        finally:
            server.send_signal(signal.SIGINT)
            server.wait()


def psql(*arguments):
    return run("psql", "-XqAt", "-v", "ON_ERROR_STOP=1", *arguments)


def start_primary_and_replica(sandbox):
    # Replication needs TCP. The bound socket reserves the port until the server listens on it.
    with socket.socket() as reservation:
        reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reservation.bind(("127.0.0.1", 0))
        port = str(reservation.getsockname()[1])
        primary = Node(sandbox, "primary", "--bind", "127.0.0.1", "--port", port,
                       "--repl-diskless-sync", "no")
    return primary, Node(sandbox, "replica", "--replicaof", "127.0.0.1", port)


def route_to(sandbox, node):
    """Point the clients' address at a node, as a DNS name or load balancer would."""
    address = sandbox.path / "redis"
    address.unlink(missing_ok=True)
    address.symlink_to(node.socket)
    os.environ["REDLOCK_NODES"] = f"unix://{address}"


def hold(sandbox, seat):
    return sandbox.start("./seat_hold", "hold", seat).finish()


def start_checkout(sandbox, ticket, customer):
    checkout = sandbox.start("./seat_hold", "confirm", "12A", ticket, customer)
    expect("accepts a valid hold", checkout.read_line(), "press Enter to pay")
    return checkout


def pay(checkout):
    checkout.send("")
    return checkout.finish()


def test(sandbox):
    psql("-c", "DROP TABLE IF EXISTS sales", "-f", "seat_hold.sql")
    primary, replica = start_primary_and_replica(sandbox)
    route_to(sandbox, primary)
    run("./seat_hold", "hold", "1A")
    wait_until(lambda: replica.command("EXISTS", "seat:1A") == "1")

    # Break the replication link, so that the replica misses Alice's hold.
    replica.command("CONFIG", "SET", "masterauth", "wrong")
    replica.command("CLIENT", "KILL", "TYPE", "master")
    ticket = run("./seat_hold", "hold", "12A")
    expect("holds for 10 minutes", 540000 < primary.ttl_ms("seat:12A") <= 600000, True)
    expect("refuses a held seat", "held by another owner" in hold(sandbox, "12A")[1][0], True)
    alice = start_checkout(sandbox, ticket, "alice")

    primary.process.kill()
    primary.process.wait()
    replica.command("REPLICAOF", "NO", "ONE")
    route_to(sandbox, replica)
    expect("keeps a replicated hold", "held by another owner" in hold(sandbox, "1A")[1][0], True)
    bob = start_checkout(sandbox, run("./seat_hold", "hold", "12A"), "bob")
    expect("refuses a lost hold", pay(sandbox.start("./seat_hold", "confirm", "12A", ticket, "alice"))[0], 1)

    expect("confirms the first payment", pay(bob), (0, ["seat 12A: sold to bob"]))
    result = pay(alice)
    expect("sells the seat once", psql("-c", "SELECT customer FROM sales").split(), ["bob"])
    expect("refuses the second payment", result, (1, ["seat 12A: already sold"]))
    expect("refuses a sold seat", hold(sandbox, "12A"), (1, ["seat 12A: already sold"]))


require_ci_tier()
require_library("libpq", "libpq-dev")
with private_postgres():
    check_example("seat_hold", test,
                  Control("seat_hold.sql", "UNIQUE", "", "sells the seat once"),
                  Control("seat_hold.c", "redlock_extend(lock, HOLD_MS, &error)", "REDLOCK_OK",
                          "refuses a lost hold"))
