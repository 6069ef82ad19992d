"""Build an example from docs/examples or from a guide, and run its test and negative controls."""

import collections
import os
import pathlib
import re
import select
import shutil
import subprocess
import sys
import tempfile
import time

TESTS = pathlib.Path(__file__).resolve().parent
DOCS = TESTS.parents[1] / "docs"
EXAMPLES = DOCS / "examples"
GUIDES = "".join((DOCS / name).read_text() for name in ["tutorial.md", "integration.md", "cpp.md", "examples/README.md"])
# A code block of a guide is a file if its first line is a comment with the name.
NAMED_BLOCK = re.compile(r"^```\w+\n((?:/\*|#) (\w+\.\w+)(?: \*/)?\n.*?)^```", re.M | re.S)
WARNINGS = "-Wall -Wextra -Wpedantic -Wshadow -Wconversion -Werror"
TIMEOUT_S = 60
LIBRARY_DIR = os.environ["REDLOCK_LIBRARY_DIR"]

# The working directory of CTest has redlock.pc and a redlock command with long timeouts.
for variable, folder in [("PATH", os.getcwd()), ("PKG_CONFIG_PATH", os.getcwd()), ("CPATH", DOCS.parent / "include"),
                         ("LIBRARY_PATH", LIBRARY_DIR), ("LD_LIBRARY_PATH", LIBRARY_DIR)]:
    os.environ[variable] = f"{folder}:{os.environ.get(variable, '')}".rstrip(":")
for variable in "REDLOCK_PASSWORD", "REDLOCK_MAX_TTL":
    os.environ.pop(variable, None)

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


def shell(command):
    """Run a shell command without input. Return its exit status and output."""
    return subprocess.getstatusoutput(f"exec </dev/null; {command}")


def find_command(start):
    """Return the first line of the guides that begins with `start`."""
    return next(line for line in GUIDES.splitlines() if line.startswith(start))


def run_documented(start, arguments=""):
    run("sh", "-c", f"{find_command(start)} {arguments}")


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

    def has_output(self):
        """Return True if the pipe has output. It does not see further lines that read_line() has buffered."""
        return bool(select.select([self.stdout], [], [], 0)[0])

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

    def is_renewed(self, key):
        """Wait until the key is renewed or expires, and return True in the first case."""
        expiry = self.command("PEXPIRETIME", key)
        wait_until(lambda: self.command("PEXPIRETIME", key) != expiry)
        return self.ttl_ms(key) > 0

    def stop(self):
        self.process.kill()
        self.process.wait()


class Sandbox:
    """A temporary working directory with a copy of the examples, and the processes of one test."""

    def __enter__(self):
        self.path = pathlib.Path(tempfile.mkdtemp(prefix="redlock-example-"))
        self.processes = []
        for file in EXAMPLES.glob("*.*"):
            shutil.copyfile(file, self.path / file.name)
        for text, name in NAMED_BLOCK.findall(GUIDES):
            (self.path / name).write_text(text)
        os.chdir(self.path)
        return self

    def __exit__(self, *exception):
        for process in self.processes:
            process.kill()
            process.wait()
        os.chdir("/")
        shutil.rmtree(self.path)

    def edit(self, name, old, new):
        source = (self.path / name).read_text()
        expect(f"occurrences of {old!r}", source.count(old), 1)
        (self.path / name).write_text(source.replace(old, new))

    def start(self, *command):
        self.processes.append(Process(*command))
        return self.processes[-1]

    def start_nodes(self, count):
        nodes = [Node(self, f"node{i}") for i in range(count)]
        os.environ["REDLOCK_NODES"] = " ".join(f"unix://{node.socket}" for node in nodes)
        return nodes


def build(name, flags=""):
    """Compile an example in the working directory with the command from its guide."""
    if os.path.exists(f"{name}.py"):
        return
    command = f"c++ {name}.cpp" if os.path.exists(f"{name}.cpp") else f"cc {name}.c"
    run("cc", "-c", TESTS / "long_timeouts.c", f"-I{DOCS.parent}/include")
    run_documented(command, f"{flags} long_timeouts.o -Wl,--wrap=redlock_client_new")


def run_control(name, test, control):
    with Sandbox() as sandbox:
        sandbox.edit(control.file, control.old, control.new)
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
    with Sandbox() as sandbox:
        build(name, WARNINGS)
        test(sandbox)
        print(f"{name} passed", flush=True)
    for control in controls:
        run_control(name, test, control)
