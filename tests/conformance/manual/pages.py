"""Sections of the manual, and their blocks of code."""

import os
import re
from pathlib import Path

# The sources whose manual is followed. Its setup scripts and its list of guides belong to it.
ROOT = Path(os.environ.get("OTTLA_RELEASE_SOURCES") or Path(__file__).resolve().parents[3])
SUITE = ROOT / "tests/conformance/manual"


def section(page, title):
    """The text between a heading and the next one."""
    text = (ROOT / "docs" / page).read_text()
    return text.split(f"\n## {title}\n")[1].split("\n## ")[0]


def blocks(page, title, language):
    """The blocks of a section in one language."""
    return re.findall(rf"^```{language}\n(.*?)^```", section(page, title), re.DOTALL | re.MULTILINE)
