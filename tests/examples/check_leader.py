"""A killed leader has one successor with a higher term. A leader steps down on loss and SIGTERM."""

from fixture import Control, check_example, expect, require_ci_tier


def read_event(process):
    """Return the next change of role. A slow machine can also cause reports of an outage."""
    while (line := process.read_line()) and not line.startswith(("leading", "following", "stepping")):
        pass
    return line


def read_term(line):
    label, _, term = line.rpartition(" ")
    expect("leads", label, "leading in term")
    return int(term)


def test(sandbox):
    nodes = sandbox.start_nodes(3)
    first = sandbox.start("./leader", "a")
    first_term = read_term(read_event(first))
    expect("has a term", first_term > 0, True)
    followers = {name: sandbox.start("./leader", name) for name in "bc"}
    expect("names the leader", [read_event(p) for p in followers.values()], ["following a"] * 2)

    first.kill()
    events = sorted((read_event(process), name) for name, process in followers.items())
    (following, follower), (leading, leader) = events
    second_term = read_term(leading)
    expect("has one successor", following, f"following {leader}")
    expect("raises the term", second_term > first_term, True)

    followers[leader].terminate()
    expect("steps down on SIGTERM", followers[leader].finish(), (0, ["stepping down"]))
    last = followers[follower]
    expect("raises the term", read_term(read_event(last)) > second_term, True)

    for node in nodes:
        node.command("SET", "leader", "0" * 32 + ":redlock:d")
    expect("steps down on loss", [read_event(last), read_event(last)], ["stepping down", "following d"])


require_ci_tier()
check_example("leader", test, Control("leader.c", ".fence = 1,", "", "has a term"))
