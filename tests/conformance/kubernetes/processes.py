"""Runs programs and waits for conditions."""

import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import TypeVar

T = TypeVar("T")

WAIT_SECONDS = 120


class CommandError(Exception):
    """A program exited with a status other than 0."""


def run(*command: str | Path, stdin: str | None = None) -> str:
    """Runs a program that must succeed, and returns its standard output."""
    result = subprocess.run(command, input=stdin, capture_output=True, text=True, check=False)
    if result.returncode != 0:
        raise CommandError(f"{' '.join(map(str, command))}: {result.stdout}{result.stderr}")
    return result.stdout


def until(condition: str, check: Callable[[], T | None]) -> T:
    """Calls `check` until it returns a true value, and returns that value."""
    deadline = time.monotonic() + WAIT_SECONDS
    while not (value := check()):
        assert time.monotonic() < deadline, f"timed out waiting until {condition}"
        time.sleep(0.2)
    return value
