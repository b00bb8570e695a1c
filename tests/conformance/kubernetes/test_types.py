"""Checks the type annotations of this suite and of the harness that all suites share."""

import sys
from pathlib import Path

from harness import run


def test_suite_passes_the_type_checker() -> None:
    run(sys.executable, "-m", "mypy", "--strict", Path(__file__).parent, Path(__file__).parents[1] / "harness")
