"""The ``ottla test-cluster`` child process.

The process exits and removes its data when its standard input closes. This module holds the only
write end of that pipe, so the cluster also stops when the test process is killed.
"""

import contextlib
import os
import platform
import queue
import subprocess
import sys
import threading
from collections import deque
from collections.abc import Sequence
from pathlib import Path
from typing import IO, cast

from ottla._errors import OttlaError

_LOG_LINES_MAX = 50
_HINT = "hint: set OTTLA_BINARY to the path of an Ottla binary"

_open_pipes: set[IO[bytes]] = set()


def _close_inherited_pipes() -> None:
    # A forked child, such as a multiprocessing worker, would otherwise keep the clusters alive.
    while _open_pipes:
        _open_pipes.pop().close()


if sys.platform != "win32":
    os.register_at_fork(after_in_child=_close_inherited_pipes)


def _find_binary() -> str:
    if configured := os.environ.get("OTTLA_BINARY"):
        return configured
    bundled = Path(__file__).parent / "bin" / "ottla"
    if not bundled.is_file():
        raise OttlaError(f"this package has no Ottla binary for {platform.system()} {platform.machine()}\n{_HINT}")
    return str(bundled)


class Process:
    """A running process. ``timeout`` limits each wait, in seconds."""

    def __init__(self, arguments: Sequence[str], timeout: float) -> None:
        binary = _find_binary()
        try:
            self._child = subprocess.Popen(
                [binary, "test-cluster", *arguments], stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE
            )
        except OSError as error:
            raise OttlaError(f"cannot run {binary}: {error.strerror}\n{_HINT}") from error
        self._stdin = cast("IO[bytes]", self._child.stdin)
        _open_pipes.add(self._stdin)
        self._timeout = timeout
        self._log: deque[str] = deque(maxlen=_LOG_LINES_MAX)
        self._first_line: queue.SimpleQueue[bytes] = queue.SimpleQueue()
        self._log_reader = threading.Thread(target=self._forward_log, name="ottla-stderr", daemon=True)
        self._log_reader.start()
        threading.Thread(target=self._read_first_line, name="ottla-stdout", daemon=True).start()

    def wait_until_ready(self) -> str:
        """Return the first line of standard output, which is empty if the process exited without one."""
        try:
            line = self._first_line.get(timeout=self._timeout)
        except queue.Empty:
            # The timeout is the cause, so it takes precedence over a failure to stop.
            with contextlib.suppress(OttlaError):
                self.stop()
            raise self._error(f"did not start within {self._timeout:g} s") from None
        if not line:
            self.stop()
        return line.decode(errors="replace")

    def stop(self) -> None:
        """Stop the process, and raise an error unless it exits cleanly. Further calls do nothing."""
        if self._stdin.closed:
            return
        _open_pipes.discard(self._stdin)
        self._stdin.close()
        try:
            status = self._child.wait(self._timeout)
        except subprocess.TimeoutExpired:
            self._child.kill()
            self._child.wait()
            raise self._error(f"did not stop within {self._timeout:g} s") from None
        self._log_reader.join(self._timeout)
        if status != 0:
            raise self._error(f"failed with exit status {status}")

    def _read_first_line(self) -> None:
        with cast("IO[bytes]", self._child.stdout) as stdout:
            self._first_line.put(stdout.readline())

    def _forward_log(self) -> None:
        with cast("IO[bytes]", self._child.stderr) as stderr:
            for data in stderr:
                line = data.decode(errors="replace")
                self._log.append(line)
                # A test runner can close its replacement for sys.stderr. The pipe must still be drained.
                with contextlib.suppress(ValueError, OSError):
                    sys.stderr.write(line)

    def _error(self, problem: str) -> OttlaError:
        return OttlaError(f"ottla test-cluster {problem}\n{''.join(self._log)}".rstrip())
