"""Processes, ports, logs, waiting and seeds for all Python suites.

A suite finds this module through `pythonpath` in its pytest.ini. The suites install different packages, so the module uses only the
standard library. `kubernetes/test_types.py` checks its types.
"""

import asyncio
import json
import os
import random
import select
import socket
import subprocess
import tempfile
import threading
import time
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from itertools import islice
from pathlib import Path
from typing import Any

BINARY = os.environ.get("OTTLA_BINARY", str(Path(__file__).resolve().parents[3] / "target/debug/ottla"))
# The timeout for slow operations, such as a failover on a busy machine.
TIMEOUT_SECONDS = 120
STARTUP_SECONDS = 180
# Ports below the ephemeral range, which the kernel never assigns by itself. The blocks must match tests/harness/src/address.rs.
_PORT_BLOCK_SIZE = 64
_PORT_BLOCK_STARTS = range(20_000, 29_984, _PORT_BLOCK_SIZE)


def read_seed() -> int:
    """Returns the seed of this run, and prints it for the report of a failed test."""
    seed = int(os.environ.get("OTTLA_TEST_SEED") or 1)
    print(f"repeat with OTTLA_TEST_SEED={seed}")
    return seed


def _claim_ports() -> Iterator[int]:
    """Yields the ports of one block after another. A UDP socket on the first port of a block claims it until the process exits."""
    for start in random.SystemRandom().sample(_PORT_BLOCK_STARTS, len(_PORT_BLOCK_STARTS)):
        with socket.socket(type=socket.SOCK_DGRAM) as claim:
            try:
                claim.bind(("127.0.0.1", start))
            except OSError:
                continue
            claim.detach()
        yield from range(start + 1, start + _PORT_BLOCK_SIZE - 1)


def _can_bind(port: int) -> bool:
    # The probe does not listen, so a child process that inherits it cannot block the port.
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind(("127.0.0.1", port))
        except OSError:
            return False
        return True


_claimed_ports = _claim_ports()
_claimed_ports_lock = threading.Lock()


def free_ports(count: int) -> list[int]:
    """Returns free TCP ports on 127.0.0.1 that no other test takes, even while their server is down. No port is returned twice."""
    with _claimed_ports_lock:
        ports = list(islice(filter(_can_bind, _claimed_ports), count))
    if len(ports) < count:
        raise RuntimeError("all blocks of test ports are claimed")
    return ports


def accepts(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def _pauses(seconds: float) -> Iterator[float]:
    """Yields the pause before each attempt. The pauses grow, so that short waits end promptly and long waits use little CPU."""
    started = time.monotonic()
    yield 0
    while (elapsed := time.monotonic() - started) < seconds:
        yield min(0.02 + elapsed / 20, 0.1)


def attempts(seconds: float) -> Iterator[None]:
    """Paces a polling loop, which runs at least once. The caller must fail if the loop ends."""
    for pause in _pauses(seconds):
        time.sleep(pause)
        yield


def until[T](probe: Callable[[], T | None], what: str, seconds: float = 30) -> T:
    """Returns the first true value of `probe`. An exception fails the test immediately."""
    for _ in attempts(seconds):
        if seen := probe():
            return seen
    raise AssertionError(f"expected within {seconds} s: {what}; last seen: {seen!r}")


async def until_async[T](probe: Callable[[], Awaitable[T | None]], what: str, seconds: float = 30) -> T:
    """Like `until`, but does not block the event loop."""
    for pause in _pauses(seconds):
        await asyncio.sleep(pause)
        if seen := await probe():
            return seen
    raise AssertionError(f"expected within {seconds} s: {what}; last seen: {seen!r}")


def eventually[T](check: Callable[[], T], seconds: float = TIMEOUT_SECONDS) -> T:
    """Repeats `check` until it neither raises nor returns False, and returns its result, which may be None or empty."""
    for _ in attempts(seconds):
        try:
            result = check()
            assert result is not False, f"the condition is still false after {seconds} s"
            return result
        except Exception as error:  # noqa: BLE001 (the last error is raised below)
            last_error = error
    raise last_error


class CommandError(Exception):
    """A program exited with a status other than 0."""


def run(*command: str | Path, stdin: str | None = None, **options: Any) -> str:
    """Runs a program that must succeed, and returns its standard output. The options are passed to `subprocess.run`."""
    result = subprocess.run(command, input=stdin, capture_output=True, text=True, check=False, **options)
    if result.returncode != 0:
        raise CommandError(f"{' '.join(map(str, command))}: {result.stdout}{result.stderr}")
    return str(result.stdout)


def properties(settings: Mapping[str, object]) -> str:
    return "".join(f"{name}={value}\n" for name, value in settings.items())


class Process:
    """A server that keeps its port, files and log across restarts. Servers that share a directory need different names.

    The server inherits only PATH, so it cannot pick up the developer's cloud credentials unless `environment` contains them.
    """

    def __init__(
        self, folder: Path, port: int | None, command: Sequence[str | Path], environment: Mapping[str, str] = {}, name: str = "server"
    ) -> None:
        self.folder = folder
        self.port = port
        self.command = command
        self.environment = {"PATH": os.environ["PATH"], "HOME": str(folder), **environment}
        self.log_path = folder / f"{name}.log"
        self.log_path.write_text("")
        self.launch_log_offset = 0
        self.process: subprocess.Popen[bytes] | None = None

    def start(self) -> None:
        self.launch()
        self.wait()

    def launch(self) -> None:
        """Starts the server without waiting. The voters of a quorum become ready only together."""
        with self.log_path.open("ab") as log:
            self.launch_log_offset = log.tell()
            self.process = subprocess.Popen(
                self.command, cwd=self.folder, env=self.environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log
            )

    def wait(self) -> None:
        """Waits until the server is ready. If the server exits or times out, the failure includes its log."""
        for _ in attempts(STARTUP_SECONDS):
            self.assert_running()
            if self.is_ready():
                return
        self.kill()
        raise AssertionError(f"the server is not ready after {STARTUP_SECONDS} s\n{self.tail()}")

    def is_ready(self) -> bool:
        assert self.port, "a server without a port must override is_ready"
        return accepts(self.port)

    def assert_running(self) -> None:
        assert self.process and self.process.poll() is None, f"the server is not running: {self.process}\n{self.tail()}"

    def stop(self, seconds: float = 60) -> int:
        """Shuts the server down gracefully, and returns its exit status. The server must still be running."""
        assert self.process
        self.assert_running()
        self.process.terminate()
        try:
            return self.process.wait(seconds)
        finally:
            self.kill()

    def kill(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()

    def log(self) -> str:
        return self.log_path.read_text(errors="replace")

    def tail(self) -> str:
        return f"--- {self.log_path}\n{self.log()[-8000:]}"


class OttlaProcess(Process):
    """An Ottla node or service, which is ready when it has printed its startup banner."""

    def __init__(self, folder: Path, *arguments: str | Path, environment: Mapping[str, str] = {}, name: str = "server") -> None:
        super().__init__(folder, None, [BINARY, *arguments], environment, name)

    def is_ready(self) -> bool:
        return b"  stop with " in self.log_path.read_bytes()[self.launch_log_offset :]


class Processes(ExitStack):
    """Kills its servers in reverse order on exit, and prints their logs, which pytest shows if the test has failed."""

    def __init__(self, folder: Path) -> None:
        super().__init__()
        self.folder = folder
        self.members: list[Process] = []

    def add[P: Process](self, process: P) -> P:
        self.members.append(process)
        self.callback(lambda: print(process.tail()))
        self.callback(process.kill)
        return process

    def create[P: Process](self, kind: Callable[..., P], *arguments: object) -> P:
        """Adds `kind(folder, *arguments)` with a new directory, and does not start it."""
        folder = self.folder / f"{len(self.members)}-{kind.__name__}"
        folder.mkdir()
        return self.add(kind(folder, *arguments))

    def start[P: Process](self, kind: Callable[..., P], *arguments: object) -> P:
        process = self.create(kind, *arguments)
        process.start()
        return process


@contextmanager
def temporary_cluster(*options: str) -> Iterator[dict[str, Any]]:
    """Runs `ottla test-cluster`, and yields its addresses. Prefer it unless a test needs a node's listeners, files or process."""
    command = [BINARY, "test-cluster", *options]
    with (
        tempfile.TemporaryDirectory() as directory,
        # The cluster stops when its standard input is closed.
        subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, env={**os.environ, "TMPDIR": directory}) as process,
    ):
        assert process.stdout
        try:
            assert select.select([process.stdout], [], [], STARTUP_SECONDS)[0], "the test cluster did not start"
            yield json.loads(process.stdout.readline())
        finally:
            process.kill()
