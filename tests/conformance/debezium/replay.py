"""Checks that applying Ottla's events by key gives the table. This finds the bugs that Debezium has too."""

import base64
import json
from collections.abc import Iterator
from typing import Any

import comparison
import connect_json
from cases import Case, SourceTable
from databases import Database
from records import Event
from tables import Table

PLACEHOLDER = b"__debezium_unavailable_value"


def is_placeholder(value: Any) -> bool:
    texts = [PLACEHOLDER.decode(), PLACEHOLDER.hex(), base64.b64encode(PLACEHOLDER).decode()]
    return value in [*texts, PLACEHOLDER, list(PLACEHOLDER)]


def apply(events: list[Event]) -> list[dict]:
    rows: dict[str | int, dict] = {}
    for event in events:
        if event.operation == "t":
            rows.clear()
            continue
        key = event.key and json.dumps(event.key["payload"], sort_keys=True)
        payload = event.value["payload"] if event.value else {"before": None, "after": None}
        # Without a key, only the old row identifies the row that has changed.
        old = rows.pop(key or (payload["before"] or {}).get("id"), {})
        if new := connect_json.decode(payload["after"], event.value and connect_json.row_schema(event.value)):
            unchanged = {name for name, value in new.items() if event.operation == "u" and is_placeholder(value)}
            kept = {name: old[name] for name in unchanged if name in old}
            rows[key or new["id"]] = {name: value for name, value in new.items() if name not in unchanged} | kept
    return list(rows.values())


def check(case: Case, database: Database, table: SourceTable, topics: dict[str, list[Event]]) -> Iterator[str]:
    view = Table(f"replayed_{table.name}", [column for column in table.columns if case.is_replayed(column)])
    names = ["id", *(column.name for column in view.columns)]
    with database.session() as session:
        session.execute(f"CREATE VIEW {view.name} AS SELECT {', '.join(names)} FROM {table.name}")
    expected = {row["id"]: row for row in database.read("shop", view)}
    rows = [row for topic, events in topics.items() if case.table_of(topic) is table for row in apply(events)]
    # Adding or renaming a column produces no events, so a row's last event may lack the column.
    found = [expected.get(row["id"], {}) | {name: row[name] for name in names if name in row} for row in rows]
    for subject, description in comparison.compare(view, list(expected.values()), found, has_iceberg_types=False):
        yield f"replay of {table.name}, {subject}: {description}"
