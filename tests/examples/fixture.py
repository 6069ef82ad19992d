"""Build an example from docs/examples, and run its test and negative controls."""

import collections
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import time

EXAMPLES = pathlib.Path(__file__).resolve().parents[2] / "docs" / "examples"
WARNINGS = "-Wall -Wextra -Wpedantic -Wshadow -Wconversion -Werror"
TIMEOUT_S = 60

# Replacing `old` with `new` in `file` must make the test fail at the check named `check`.
Control = collections.namedtuple("Control", "file old new check")


class CheckFailed(Exception):
    def __init__(self, check, actual, expected):
        super().__init__(f"{check}: expected {expected!r}, got {actual!r}")
        self.check = check


def expect(check, actual, expected):
    if actual != expected:
        raise CheckFailed(check, actual, expected)


def wait_until(condition):
    deadline = time.monotonic() + TIMEOUT_S
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError(f"the condition was not met within {TIMEOUT_S} s")
        time.sleep(0.1)


def skip(reason):
    print("skipped:", reason)
    sys.exit(77)


def require_ci_tier():
    if os.environ.get("REDLOCK_TEST_TIER") not in ("ci", "full"):
        skip("runs with tools/test.sh --ci")


def require_library(module, package):
    if subprocess.call(["pkg-config", "--exists", module]) != 0:
        skip(f"needs {package}")


def run(*command, **options):
    """Run a command that must succeed, and return its output."""
    return subprocess.check_output(command, text=True, **options).strip()


class Process(subprocess.Popen):
    """A child that exchanges lines with the test, and is killed if the test dies."""

    def __init__(self, *command):
        super().__init__(["setpriv", "--pdeathsig", "KILL", *command], text=True,
                         stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)

    def send(self, line):
        try:
            os.write(self.stdin.fileno(), f"{line}\n".encode())
        except BrokenPipeError:
            pass  # The caller checks the output and the exit status.

    def read_line(self):
        return self.stdout.readline().rstrip("\n")

    def finish(self):
        """Close the input. Return the exit status and the remaining lines of output."""
        self.stdin.close()
        lines = self.stdout.read().splitlines()
        return self.wait(), lines


class Node:
    """A Redis server on a Unix socket."""

    def __init__(self, sandbox, name, *arguments):
        directory = sandbox.path / name
        directory.mkdir()
        self.socket = directory / "socket"
        self.process = sandbox.start("redis-server", "--port", "0", "--unixsocket", self.socket,
                                     "--dir", directory, "--save", "", "--logfile", "log", *arguments)
        log = directory / "log"
        wait_until(lambda: log.exists() and "ready to accept" in log.read_text().lower())

    def command(self, *arguments):
        return run("redis-cli", "-s", self.socket, *arguments)

    def ttl_ms(self, key):
        return int(self.command("PTTL", key))


class Sandbox:
    """A temporary working directory with a copy of the examples, and the processes of one test."""

    def __enter__(self):
        self.path = pathlib.Path(tempfile.mkdtemp(prefix="redlock-example-"))
        self.processes = []
        for file in [*EXAMPLES.glob("*.c"), *EXAMPLES.glob("*.sql")]:
            shutil.copyfile(file, self.path / file.name)
        os.chdir(self.path)
        return self

    def __exit__(self, *exception):
        for process in self.processes:
            process.kill()
            process.wait()
        os.chdir("/")
        shutil.rmtree(self.path)

    def start(self, *command):
        self.processes.append(Process(*command))
        return self.processes[-1]

    def start_nodes(self, count):
        nodes = [Node(self, f"node{i}") for i in range(count)]
        os.environ["REDLOCK_NODES"] = " ".join(f"unix://{node.socket}" for node in nodes)
        return nodes


def build(name, flags=""):
    """Compile an example in the working directory with the command from its README."""
    command = re.search(rf"^cc {name}\.c .*", (EXAMPLES / "README.md").read_text(), re.M)[0]
    run("sh", "-c", f'export PKG_CONFIG_PATH="$REDLOCK_PC_DIR:$PKG_CONFIG_PATH"; {command} {flags}')


def run_control(name, test, control):
    with Sandbox() as sandbox:
        file = sandbox.path / control.file
        source = file.read_text()
        expect(f"occurrences of {control.old!r}", source.count(control.old), 1)
        file.write_text(source.replace(control.old, control.new))
        build(name)
        try:
            test(sandbox)
        except CheckFailed as failure:
            if failure.check != control.check:
                raise
            print(f"negative control without {control.old!r} was detected: {failure}", flush=True)
        else:
            sys.exit(f"{name} passed its test without {control.old!r}")


def check_example(name, test, *controls):
    """Require that test(sandbox) passes for the example and fails for each negative control."""
    os.environ.pop("REDLOCK_PASSWORD", None)
    with Sandbox() as sandbox:
        build(name, WARNINGS)
        test(sandbox)
        print(f"{name} passed", flush=True)
    for control in controls:
        run_control(name, test, control)
