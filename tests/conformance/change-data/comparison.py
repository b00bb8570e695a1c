"""Compares the rows of a target with the rows of the source, value by value."""

from collections import Counter
from collections.abc import Iterator
from typing import Any

from tables import Column, Table


class Differences:
    """The first difference of each subject in each target. Targets that differ after the same event share an example."""

    def __init__(self) -> None:
        self.seen: set[tuple[str, str, str]] = set()
        self.groups: dict[tuple[str, str, str], tuple[list[str], str]] = {}

    def add(self, event: str, target: str, table: str, subject: str, description: str) -> None:
        if (target, table, subject) not in self.seen:
            self.seen.add((target, table, subject))
            targets, _ = self.groups.setdefault((event, table, subject), ([], description))
            targets.append(target)

    def lines(self) -> list[str]:
        return [
            f"DIFF after {event}: {table}, {subject}, in {', '.join(targets)}: {description}"
            for (event, table, subject), (targets, description) in self.groups.items()
        ]


def compare(table: Table, source: list[dict], target: list[dict], has_iceberg_types: bool) -> Iterator[tuple[str, str]]:
    """Yields the subject and the description of each kind of difference, with one example for each column."""
    expected = {row["id"]: row for row in source}
    found = {row["id"]: row for row in target}
    keys = {
        "missing rows": expected.keys() - found.keys(),
        "extra rows": found.keys() - expected.keys(),
        "duplicate rows": [key for key, count in Counter(row["id"] for row in target).items() if count > 1],
    }
    for subject, ids in keys.items():
        if ids:
            yield subject, f"ids {sorted(ids)}"
    names = {"id", *table.former_columns, *(column.name for column in table.columns)}
    if extra := {name for row in target for name in row} - names:
        yield "extra columns", str(sorted(extra))
    for column in table.columns:
        pairs = [(key, row[column.name], found[key].get(column.name)) for key, row in expected.items() if key in found]
        wrong = [pair for pair in pairs if not is_equal(column, pair[1], pair[2], has_iceberg_types)]
        if wrong:
            key, left, right = min(wrong, key=lambda pair: len(repr(pair)))
            example = f"id {key} is {left!r:.90} in the source and {right!r:.90} in the target"
            yield f"{column.name} {column.type}", f"{len(wrong)} of {len(pairs)} rows differ; {example}"


def is_equal(column: Column, source: Any, target: Any, has_iceberg_types: bool) -> bool:
    if source is None or target is None:
        return source is target
    kind = column.iceberg_kind if has_iceberg_types and column.iceberg_kind else column.kind
    expected = column.kind(source)
    try:
        return kind(target) == expected
    except (ArithmeticError, AttributeError, LookupError, TypeError, ValueError):
        return False
