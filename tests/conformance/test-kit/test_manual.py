"""The manual must show the commands and tests that this suite takes from the READMEs."""

import pytest
from project import MANUAL, ROOT, SOURCES, code_blocks


@pytest.mark.parametrize(
    ("package", "languages"),
    [
        (SOURCES / "python", ["sh", "python"]),
        (SOURCES / "javascript", ["sh", "js"]),
        (SOURCES / "java", ["sh", "xml", "java"]),
        (SOURCES / "go", ["sh", "go"]),
        (ROOT / "crates/test", ["sh", "rust"]),
    ],
    ids=["python", "javascript", "java", "go", "rust"],
)
def test_the_manual_repeats_the_readme(package, languages):
    for language in languages:
        for block in code_blocks(package / "README.md", language):
            assert block in code_blocks(MANUAL, language), f"copy this block from {package}/README.md to {MANUAL}:\n{block}"
