"""Checks the suite's own type annotations."""

import sys
from pathlib import Path

from processes import run


def test_suite_passes_the_type_checker() -> None:
    run(sys.executable, "-m", "mypy", "--strict", Path(__file__).parent)
