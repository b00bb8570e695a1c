"""Finds the differences between two results, field by field. It does not know which differences are intended."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

import kinds
from cases import Case, SourceTable
from records import Event

ABSENT = "<absent>"


@dataclass
class Difference:
    # None if the tables are not generated.
    case: Case | None
    topic: str
    path: tuple[str, ...]
    debezium: Any
    ottla: Any
    # The event in which the field differs: Ottla's, unless only Debezium has the event.
    event: Event | None = None
    # All events of the topic, if the difference is between the tables that two sinks wrote from it.
    events: tuple[Event, ...] = ()

    @property
    def table(self) -> SourceTable | None:
        return self.case.table_of(self.topic)

    @property
    def column(self) -> str | None:
        return next((part for part in self.path if self.case and part in self.case.columns), None)

    @property
    def type(self) -> str:
        return self.case.columns[self.column].type if self.column else ""

    @property
    def operation(self) -> str:
        return self.event.operation if self.event else ""

    @property
    def field(self) -> str:
        """Returns the path, with `COLUMN` in place of a generated name."""
        return "/".join("COLUMN" if self.case and part in self.case.columns else part for part in self.path)

    def agree(self, convert: Callable[[Any], Any]) -> bool:
        """Returns true if the two values, or the elements of two arrays, are equal after a conversion."""
        convert = kinds.array(convert) if isinstance(self.ottla, list) else convert
        return convert(self.debezium) == convert(self.ottla)

    def __str__(self) -> str:
        if self.field == "task":
            return f"{self.topic}: a task failed. Debezium: {self.debezium} Ottla: {self.ottla}"
        place = f"{self.topic} {self.operation} {'/'.join(self.path)} {self.type}"
        if self.field == "event" and self.event and self.event.value:
            rows = {part: self.event.value["payload"].get(part) for part in ("before", "after")}
            return f"{place}: only {'Ottla' if self.debezium == ABSENT else 'Debezium'} has {self.event.identity}: {rows!r:.2000}"
        default = f" DEFAULT {self.case.defaults[self.column]!r}" if self.column and self.column in self.case.defaults else ""
        return f"{place}: Debezium has {self.debezium!r:.160}, Ottla has {self.ottla!r:.160}{default}"


def compare_trees(debezium: Any, ottla: Any, path: tuple[str, ...] = ()) -> Iterator[tuple[tuple[str, ...], Any, Any]]:
    if isinstance(debezium, dict) and isinstance(ottla, dict):
        for name in debezium | ottla:
            yield from compare_trees(debezium.get(name, ABSENT), ottla.get(name, ABSENT), (*path, name))
    elif debezium != ottla or type(debezium) is not type(ottla):
        yield path, debezium, ottla


def first_deliveries(events: list[Event]) -> dict[tuple, Event]:
    first: dict[tuple, Event] = {}
    for event in events:
        first.setdefault(event.identity, event)
    return first


def compare_events(case: Case, topic: str, debezium: list[Event], ottla: list[Event]) -> Iterator[Difference]:
    expected = first_deliveries(debezium)
    found = first_deliveries(ottla)
    for identity, event in (expected | found).items():
        if identity not in found:
            yield Difference(case, topic, ("event",), identity, ABSENT, event)
        elif identity not in expected:
            yield Difference(case, topic, ("event",), ABSENT, identity, event)
        else:
            for path, left, right in compare_trees(expected[identity].tree(), event.tree()):
                yield Difference(case, topic, path, left, right, event)
    # A snapshot may read its rows in any order.
    changes = {identity for identity in expected.keys() & found.keys() if identity[0] != "r"}
    orders = [[identity for identity in events if identity in changes] for events in (expected, found)]
    if orders[0] != orders[1]:
        yield Difference(case, topic, ("order",), *orders)
