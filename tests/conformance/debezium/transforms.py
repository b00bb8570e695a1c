"""Generated transforms and settings for three plain tables, whose untransformed events have no intended differences."""

from dataclasses import dataclass, field
from random import Random

TABLES = [
    "CREATE TABLE shard_1 (id INT PRIMARY KEY, tenant TEXT NOT NULL, note TEXT DEFAULT 'none')",
    "ALTER TABLE shard_1 REPLICA IDENTITY FULL",
    'CREATE TABLE "User" (LIKE shard_1 INCLUDING ALL)',
    "CREATE TABLE outbox (id INT PRIMARY KEY, aggregatetype TEXT, aggregateid TEXT, type TEXT, payload JSONB)",
]
DELETION_MODES = ["drop", "tombstone", "delete-to-tombstone", "rewrite", "rewrite-with-tombstone"]
# Debezium 3 ignores `delete.handling.mode` and `drop.tombstones`, which Ottla still applies. Each pair has this successor.
SUCCESSORS = {
    ("drop", "true"): "drop",
    ("none", "true"): "tombstone",
    ("rewrite", "true"): "rewrite",
    ("rewrite", "false"): "rewrite-with-tombstone",
}
PAYLOADS = ['\'{"n": 1, "s": "é", "a": [1, 2], "o": {"b": true}}\'', '\'{"none": null, "empty": [], "x": 1.5}\'', "'{}'", "NULL"]


@dataclass
class Settings:
    """The settings of both connectors, and those that only Debezium's needs."""

    random: Random
    both: dict[str, str] = field(default_factory=dict)
    debezium: dict[str, str] = field(default_factory=dict)

    def draw(self, prefix: str, options: dict[str, list[str]]) -> None:
        for name, values in options.items():
            if self.random.random() < 0.4:
                self.both[prefix + name] = self.random.choice(values)

    def add_transform(self, name: str, class_name: str, topics: str) -> None:
        for kind in ("transforms", "predicates"):
            self.both[kind] = ",".join(filter(None, [self.both.get(kind), name]))
        self.both |= {
            f"transforms.{name}.type": f"io.debezium.transforms.{class_name}",
            f"transforms.{name}.predicate": name,
            f"predicates.{name}.type": "org.apache.kafka.connect.transforms.predicates.TopicNameMatches",
            f"predicates.{name}.pattern": topics,
        }


def draw_settings(prefix: str, random: Random) -> Settings:
    settings = Settings(random)
    settings.draw("", {"tombstones.on.delete": ["false"], "errors.tolerance": ["all"], "flush.lsn.source": ["true", "false"]})
    if random.random() < 0.4:
        columns = random.choice(["id,tenant", "tenant,id", "tenant, id"])
        settings.both |= {"message.key.columns": f"public.shard_1:{columns}", "message.key.columns.order": "listed"}
    if random.random() < 0.5:
        table = random.choice(["public.User", 'public."User"', '"public"."User"'])
        statement = 'SELECT * FROM public."User" WHERE id % 2 = 0'
        settings.both |= {"snapshot.select.statement.overrides": table, f"snapshot.select.statement.overrides.{table}": statement}
    if random.random() < 0.4:
        draw_router(settings, prefix)
    if random.random() < 0.8:
        draw_flattening(settings, prefix)
    draw_outbox(settings, prefix)
    return settings


def draw_router(settings: Settings, prefix: str) -> None:
    settings.add_transform("route", "ByLogicalTableRouter", ".*shard_1")
    settings.both |= {"transforms.route.topic.regex": r"(.*)shard_\d", "transforms.route.topic.replacement": "$1shards"}
    settings.draw("transforms.route.", {"key.enforce.uniqueness": ["false"], "key.field.name": ["origin"]})
    if settings.random.random() < 0.4:
        settings.both |= {"transforms.route.key.field.regex": rf"{prefix}.*_(\d)", "transforms.route.key.field.replacement": "$1"}


def draw_flattening(settings: Settings, prefix: str) -> None:
    own = "transforms.flatten."
    settings.add_transform("flatten", "ExtractNewRecordState", f"{prefix}.public.(shard.*|User)")
    options = {
        "delete.tombstone.handling.mode": DELETION_MODES,
        "add.fields": ["op", "table,source.db", "op:operation,schema"],
        "add.fields.prefix": ["meta_", ""],
        "add.headers": ["op", "table:origin,source.db"],
        "add.headers.prefix": ["meta."],
        "replace.null.with.default": ["false", "true"],
    }
    settings.draw(own, options)
    # By default, Debezium replaces NULL with the column's default.
    settings.debezium[f"{own}replace.null.with.default"] = settings.both.get(f"{own}replace.null.with.default", "false")
    if settings.random.random() < 0.4:
        (mode, drops), successor = settings.random.choice(list(SUCCESSORS.items()))
        settings.both |= {f"{own}delete.handling.mode": mode, f"{own}drop.tombstones": drops}
        if f"{own}delete.tombstone.handling.mode" not in settings.both:
            settings.debezium[f"{own}delete.tombstone.handling.mode"] = successor


def draw_outbox(settings: Settings, prefix: str) -> None:
    settings.add_transform("outbox", "outbox.EventRouter", f"{prefix}.public.outbox")
    settings.both["transforms.outbox.route.topic.replacement"] = f"{prefix}.outbox.${{routedByValue}}"
    options = {
        "table.field.event.key": ["type"],
        "table.fields.additional.placement": ["type:header", "type:header:kind,aggregateid:envelope"],
        "table.expand.json.payload": ["true"],
        "table.json.payload.null.behavior": ["optional_bytes"],
        "route.tombstone.on.empty.payload": ["true"],
        "table.op.invalid.behavior": ["error", "warn"],
    }
    settings.draw("transforms.outbox.", options)
    # By default, Debezium omits nulls and empty arrays.
    for name in ("null", "empty.array"):
        settings.both.setdefault(f"transforms.outbox.table.json.payload.{name}.behavior", "ignore")


def changes(random: Random, first: int) -> list[str]:
    """Returns statements that insert, update, move and delete rows with IDs from `first`."""
    statements = []
    for table in ("shard_1", '"User"'):
        rows = (f"({key}, 't{key % 2}', {random.choice(['NULL', 'DEFAULT', repr('é')])})" for key in range(first, first + 4))
        statements += [
            f"INSERT INTO {table} (id, tenant, note) VALUES {', '.join(rows)}",
            f"UPDATE {table} SET note = {random.choice(['NULL', repr('new')])} WHERE id = {first}",
            f"UPDATE {table} SET id = {first + 4} WHERE id = {first + 1}",
            f"DELETE FROM {table} WHERE id = {first + 2}",
        ]
    rows = (f"({first + index}, 'order', 'a{index}', 'Made', {payload})" for index, payload in enumerate(PAYLOADS))
    return [
        *statements,
        f"INSERT INTO outbox VALUES {', '.join(rows)}",
        f"UPDATE outbox SET type = 'Changed' WHERE id = {first}",
        f"DELETE FROM outbox WHERE id = {first + 1}",
    ]
