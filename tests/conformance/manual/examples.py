"""Parses the examples of a guide, and compares their output with the page.

docs/test-methods.md describes the `<!-- test: ... -->` comments.
"""

import re
import textwrap
from dataclasses import dataclass, field

from pages import ROOT

ELEMENT = re.compile(
    r"^(?P<indent> *)```(?P<language>[\w,]*)\n(?P<code>.*?)^(?P=indent)```$|<!-- test: (?P<directive>.*?) -->|^(?P<heading>#+ )",
    re.DOTALL | re.MULTILINE,
)
BLOCK_OPTIONS = {"any order", "background", "background output", "fails", "numbers vary", "skip"}
# Values that differ in every run, and their replacements.
VARYING = [
    (re.compile(r"\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(\.\d+)?Z?"), "TIME"),
    (re.compile(r"\b1\d{12}\b"), "MILLISECONDS"),
    (re.compile(r"\b[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}\b"), "UUID"),
    (re.compile(r"(?<![\w-])(?=[\w-]*[a-z])(?=[\w-]*[A-Z])[\w-]{21}[AQgw](?![\w-])"), "ID"),
    (re.compile(r"transient_\w+"), "QUERY"),
]
NUMBER = re.compile(r"\d+([.,]\d+)*( ?([kKMGT]i?B|B|ms|µs|s)\b)?")


@dataclass
class Step:
    """An action of the reader, or of the test on the reader's behalf."""

    line: int
    action: str
    code: str = ""
    name: str = ""
    options: set[str] = field(default_factory=set)
    output: str | None = None


def parse(page):
    """Returns the steps of a page, up to `<!-- test: end -->`."""
    text = (ROOT / "docs" / page).read_text()
    steps = []
    options = set()
    file_name = None
    awaits_output = False
    for element in ELEMENT.finditer(text):
        line = text.count("\n", 0, element.start()) + 1
        directive = element["directive"]
        if element["heading"]:
            awaits_output = False
        elif directive == "end":
            break
        elif directive:
            action, _, argument = directive.partition(" ")
            if directive == "no node":
                steps.append(Step(line, directive))
            elif action in ("after", "setup"):
                steps.append(Step(line, action, name=argument))
            elif action == "run":
                steps.append(Step(line, action, code=argument))
            elif action == "file":
                file_name = argument
            else:
                options |= set(directive.split(", "))
                assert options <= BLOCK_OPTIONS, f"{page}:{line}: unknown directive `{directive}`"
        else:
            code = textwrap.dedent(element["code"])
            if "skip" in options:
                awaits_output = False
            elif file_name:
                steps.append(Step(line, "file", code, name=file_name))
                awaits_output = False
            elif "background output" in options:
                steps.append(Step(line, "background output", options=options, output=code))
                awaits_output = False
            elif element["language"] in ("sh", "sql"):
                steps.append(Step(line, element["language"], code, options=options))
                awaits_output = True
            elif awaits_output and element["language"] in ("text", "json", "csv"):
                command = next(step for step in reversed(steps) if step.action in ("sh", "sql"))
                command.output = code
                command.options |= options
                awaits_output = False
            else:
                assert element["language"] != "text", f"{page}:{line}: no command precedes this output"
            options = set()
            file_name = None
    return steps


def comparable_lines(output, options):
    """Returns the lines without their alignment and their varying values."""
    for pattern, replacement in VARYING:
        output = pattern.sub(replacement, output)
    if "numbers vary" in options:
        output = NUMBER.sub("0", output)
    lines = (" ".join(line.split()) for line in output.splitlines())
    return [line for line in lines if line.strip("-+")]


def line_pattern(line: str) -> str:
    if line == "...":
        return r"(.*\n)*"
    if line.endswith(": ..."):
        return re.escape(line.removesuffix("...")) + ".+\n"
    return re.escape(line) + "\n"


def matches(actual, step):
    """Compares output with the page. The page may omit the SQL shell's status lines, all warnings, and other lines with `...`."""
    expected = comparable_lines(step.output, step.options)
    lines = comparable_lines(actual, step.options)
    for optional in ("Query Completed", "Limit Reached", "warning: "):
        if not any(line.startswith(optional) for line in expected):
            lines = [line for line in lines if not line.startswith(optional)]
    if "any order" in step.options:
        return sorted(lines) == sorted(expected)
    pattern = "".join(map(line_pattern, expected))
    return re.fullmatch(pattern, "".join(line + "\n" for line in lines)) is not None
