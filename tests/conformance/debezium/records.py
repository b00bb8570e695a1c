"""Change events, as Kafka's JsonConverter writes them with their schemas."""

import json
from dataclasses import dataclass
from typing import Any, Self

from confluent_kafka import Message


@dataclass
class Event:
    topic: str
    key: dict | None
    value: dict | None
    headers: dict[str, Any]
    # The operation, followed by the position in the database's log, or by the row's id in a snapshot.
    identity: tuple

    @classmethod
    def parse_all(cls, records: list[Message]) -> list[Self]:
        events: list[Self] = []
        for record in records:
            value = parse(record.value())
            identity = identify(value["payload"]) if value else ("tombstone", *events[-1].identity[1:])
            events.append(cls(record.topic(), parse(record.key()), value, dict(record.headers() or []), identity))
        return events

    @property
    def operation(self) -> str:
        return self.identity[0]

    @property
    def sequence(self) -> list[int]:
        """Returns the positions by which consumers can order PostgreSQL's row changes. Other events have none."""
        text = self.operation in ("c", "u", "d") and self.value["payload"]["source"]["sequence"]
        return [int(position) for position in json.loads(text)] if text else []

    def tree(self) -> dict:
        """Returns everything that is compared, with the fields of each schema addressed by name."""
        tree = {"topic": self.topic, "headers": self.headers}
        for name, part in [("key", self.key), ("value", self.value)]:
            tree[name] = part and part["payload"]
            tree[f"{name}_schema"] = part and schema_tree(part["schema"])
        return tree


def parse(data: bytes | None) -> dict | None:
    return None if data is None else json.loads(data)


def identify(payload: dict) -> tuple:
    if payload["op"] == "r":
        return "r", payload["after"]["id"]
    source = payload["source"]
    position = ["lsn", "file", "pos"] if payload["op"] == "t" else ["lsn", "file", "pos", "row"]
    return payload["op"], *(source[name] for name in position if name in source)


def schema_tree(schema: dict) -> dict:
    """Prefixes the attributes with `@`, so that they cannot collide with the names of fields."""
    tree = {f"@{name}": value for name, value in schema.items() if name not in ("field", "fields")}
    if fields := schema.get("fields"):
        tree["@order"] = [field["field"] for field in fields]
        tree |= {field["field"]: schema_tree(field) for field in fields}
    return tree
