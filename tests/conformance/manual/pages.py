"""Sections of the manual, and their blocks of code."""

import re
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]


def section(page, title):
    """The text between a heading and the next one."""
    text = (ROOT / "docs" / page).read_text()
    return text.split(f"\n## {title}\n")[1].split("\n## ")[0]


def blocks(page, title, language):
    """The blocks of a section in one language."""
    return re.findall(rf"^```{language}\n(.*?)^```", section(page, title), re.DOTALL | re.MULTILINE)
