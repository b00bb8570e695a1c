"""Each guide says what its feature is for, and continues with an example that prints what the page shows."""

import tempfile
from pathlib import Path

import pytest
from examples import Step, matches, parse
from pages import ROOT, SUITE
from terminal import Terminal

DOCS = ROOT / "docs"
NOT_GUIDES = {line.split()[0] for line in (SUITE / "not-guides.txt").read_text().splitlines() if line[:1].isalpha()}
PAGES = {str(path.relative_to(DOCS)) for pattern in ("*.md", "connectors/*.md") for path in DOCS.glob(pattern)}


def test_the_excluded_pages_exist():
    assert NOT_GUIDES <= PAGES


@pytest.mark.parametrize("page", sorted(PAGES - NOT_GUIDES))
def test_guide(page):
    introduction = (DOCS / page).read_text().split("\n\n")[1]
    assert not introduction.startswith(("#", "```", "|", "<!--")), "a guide begins with the purpose of its feature"
    assert any(step.output for step in parse(page)), "a guide shows the output of an example"
    follow(page)


def test_readme():
    follow("../README.md")


def follow(page):
    # Servers that do not run as root cannot enter pytest's directories.
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as directory:
        Path(directory).chmod(0o755)
        with Terminal(Path(directory)) as terminal:
            terminal.follow(page)


@pytest.mark.parametrize(
    ("shown", "options", "is_equal"),
    [
        ("a 1\nb   2\nc 3\n", set(), True),
        ("a 1\n...\n", set(), True),
        ("a 1\nb 2\n", set(), False),
        ("a 1\nb 2\nc 4\n", set(), False),
        ("a 1\nb 2\nc 4\n", {"numbers vary"}, True),
        ("c 3\nb 2\na 1\n", set(), False),
        ("c 3\nb 2\na 1\n", {"any order"}, True),
    ],
)
def test_output_is_compared_with_the_page(shown, options, is_equal):
    assert matches("a 1\nb 2\nc 3\n", Step(1, "sh", options=options, output=shown)) == is_equal


def test_end_of_a_line_can_be_omitted():
    step = Step(1, "sh", options=set(), output="a: ...\nb\n")
    assert matches("a: 1\nb\n", step)
    assert not matches("c: 1\nb\n", step)
    assert not matches("a: 1\nc\nb\n", step)
