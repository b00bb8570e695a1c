"""Counts outcomes, and writes each query whose answer is not equal to the report."""

from collections import Counter
from itertools import islice
from typing import TextIO

from compare import Outcome
from servers import Answer, Row

ROWS_MAX = 8
LINE_LENGTH_MAX = 600
COUNTS = [*Outcome, "empty", "invalid", "skipped"]


class Report:
    def __init__(self, file: TextIO) -> None:
        self.file = file
        # The counts since the last line of the table, and since the last total.
        self.counts: Counter[str] = Counter()
        self.totals: Counter[str] = Counter()
        self.passed = 0
        self.failed = 0

    def say(self, line: str) -> None:
        print(line, flush=True)
        print(line, file=self.file, flush=True)

    def begin_table(self, title: str) -> None:
        self.totals.clear()
        self.say(f"\n{title:<14}" + "".join(f"  {name:>6}" for name in COUNTS))

    def end_line(self, title: str) -> None:
        self.say(f"{title:<14}" + "".join(f"  {self.counts[name]:>{max(len(name), 6)}}" for name in COUNTS))
        self.totals += self.counts
        self.counts.clear()

    def end_table(self) -> None:
        self.counts = self.totals.copy()
        self.end_line("total")

    def describe(self, heading: str, sql: str, notes: list[str], expected: Answer, actual: Answer) -> None:
        lines = [f"\n== {heading}", f"{sql};", *(f"-- {note}" for note in notes)]
        for name, answer, other in (("PostgreSQL", expected, actual), ("Ottla", actual, expected)):
            if answer.state:
                lines.append(f"{name}: {answer.state} {answer.message}")
                continue
            columns = ", ".join(f"{column}:{kind}" for column, kind in zip(answer.names, answer.types, strict=True))
            lines.append(f"{name}: {len(answer.rows)} rows of ({columns})")
            lines.extend(f"  {row!r}"[:LINE_LENGTH_MAX] for row in differing_rows(answer, other))
        print("\n".join(lines), file=self.file, flush=True)


def differing_rows(answer: Answer, other: Answer) -> list[Row]:
    """Returns the first rows that the other answer lacks, or else the rows from the first one that is out of order."""
    if missing := Counter(answer.rows) - Counter(other.rows):
        return list(islice(missing.elements(), ROWS_MAX))
    start = next((index for index, (left, right) in enumerate(zip(answer.rows, other.rows, strict=False)) if left != right), 0)
    return answer.rows[start : start + ROWS_MAX]
