"""A generated case: tables, connector settings and a database user. Subclasses add what depends on the database."""

import itertools
import re
from abc import ABC, abstractmethod
from dataclasses import dataclass, field, replace
from random import Random
from typing import ClassVar

import kinds
import literals
from databases import Database, Session
from spellings import respell
from tables import Column, Table

# A row in this table shows that a connector has read all earlier changes.
MARKERS = "markers"
USER = "capture"


@dataclass
class SourceTable(Table):
    """A table in which `id` is unique, but is not necessarily the key."""

    key: tuple[str, ...] = ()
    # The columns of a unique index.
    unique: tuple[str, ...] = ()
    # STORED or VIRTUAL if the table has the generated column `derived`.
    generated: str | None = None
    # Only PostgreSQL has these two properties.
    replica_identity: str = "DEFAULT"
    has_row_security: bool = False


def edge(type: str, *values: str) -> Column:
    """Returns a column whose values Python's drivers cannot read. They are compared only with Debezium's."""
    return Column("c_edge", type, unreadable, literals.one_of(*values))


def unreadable(value: object) -> None:
    raise TypeError(f"{value!r} cannot be compared with the table")


@dataclass
class Mode:
    """A setting that changes how values are represented."""

    # The first value is the representation that `kinds` understands.
    values: list[str]
    # A pattern for the start of the affected column types.
    types: str


@dataclass
class Case(ABC):
    name: str
    random: Random
    tables: list[SourceTable] = field(default_factory=list)
    settings: dict[str, str] = field(default_factory=dict)
    # Every column that has existed, by its name. No name is used twice.
    columns: dict[str, Column] = field(default_factory=dict)
    defaults: dict[str, str] = field(default_factory=dict)
    # The columns that a setting excludes, and the columns that a setting masks or truncates.
    excluded: set[str] = field(default_factory=set)
    masked: set[str] = field(default_factory=set)

    server: ClassVar[type[Database]]
    catalog: ClassVar[list[Column]]
    # Patterns for the types that can be part of a key, and for the types that can have a literal default.
    key_types: ClassVar[str]
    default_types: ClassVar[str]
    generated_kinds: ClassVar[list[str]]
    alterations: ClassVar[list[str]] = ["add", "drop", "rename", "relax"]
    modes: ClassVar[dict[str, Mode]]
    options: ClassVar[dict[str, list[str]]] = {
        "tombstones.on.delete": ["false"],
        "skipped.operations": ["none", "none", "none", "u", "d,t"],
        "skip.messages.without.change": ["true"],
        "schema.name.adjustment.mode": ["avro", "avro_unicode"],
        "field.name.adjustment.mode": ["avro"],
        "event.processing.failure.handling.mode": ["warn"],
        "max.batch.size": ["1", "7"],
        "snapshot.fetch.size": ["2"],
        "heartbeat.interval.ms": ["500"],
    }
    # The log describes each schema change, so a connector that lags behind one still produces the same events.
    logs_definitions: ClassVar[bool]

    def __post_init__(self) -> None:
        self.numbers = itertools.count()
        for name, mode in self.modes.items():
            self.settings[name] = self.random.choice(mode.values) if self.chance(0.4) else mode.values[0]
        self.tables = [self.draw_table(f"t{number}") for number in range(self.random.randint(2, 4))]
        self.draw_settings()

    def chance(self, probability: float) -> bool:
        return self.random.random() < probability

    def register(self, column: Column) -> Column:
        column = replace(column, name=f"{column.name}_{next(self.numbers)}")
        self.columns[column.name] = column
        return column

    def draw_column(self, table: SourceTable, types: str = ".*", is_nullable: bool = True) -> Column:
        templates = (replace(column, type=column.type.removesuffix(" NULL"), is_nullable=is_nullable) for column in self.catalog)
        allowed = [column for column in templates if re.fullmatch(types, column.type) and self.allows(table, column)]
        column = self.register(self.random.choice(allowed))
        if column.kind is not unreadable and re.fullmatch(self.default_types, column.type) and self.chance(0.25):
            self.defaults[column.name] = column.literal(self.random)
        return column

    def draw_table(self, name: str) -> SourceTable:
        table = SourceTable(name, is_partitioned=self.chance(0.2))
        part = self.draw_column(table, self.key_types, is_nullable=False)
        others = [self.draw_column(table, is_nullable=self.chance(0.8)) for _ in range(self.random.randint(2, 10))]
        table.columns = [part, *others]
        keys = [("id",), ("id",), (part.name, "id"), ("id", part.name)]
        if self.chance(0.25):
            table.generated = self.random.choice(self.generated_kinds)
        if table.generated == "STORED" and not table.is_partitioned:
            keys.append((part.name, "derived"))
        table.key = self.random.choice([*keys, ()])
        if self.chance(0.3) and "derived" not in table.key:
            table.unique = self.random.choice(keys[:4])
        return table

    def draw_settings(self) -> None:
        self.settings |= {name: self.random.choice(values) for name, values in self.options.items() if self.chance(0.3)}
        masks = ["column.mask.with.3.chars", "column.truncate.to.2.chars", "column.mask.hash.v2.SHA-256.with.salt.pepper"]
        for table in self.tables:
            for column in table.columns[1:]:
                if self.chance(0.05):
                    self.excluded.add(column.name)
                    self.append("column.exclude.list", f"{self.qualified(table.name)}.{column.name}")
                elif re.fullmatch(r"text|varchar\(\d+\)", column.type) and self.chance(0.3):
                    self.masked.add(column.name)
                    self.append(self.random.choice(masks), f"{self.qualified(table.name)}.{column.name}")
        if self.chance(0.15) and "derived" not in self.tables[0].key:
            self.settings["message.key.columns"] = f"{self.qualified('t0')}:id"

    def event_key(self, table: SourceTable) -> tuple[str, ...]:
        """Returns the columns in the keys of a table's events."""
        return ("id",) if table.name == "t0" and "message.key.columns" in self.settings else table.key

    def append(self, setting: str, item: str) -> None:
        self.settings[setting] = f"{self.settings[setting]},{item}" if setting in self.settings else item

    def qualified(self, table: str) -> str:
        """Returns a pattern for a table and its partitions."""
        return f"{self.server.namespace}.{table}(_[a-z]+)?"

    def table_of(self, topic: str) -> SourceTable | None:
        return next((table for table in self.tables if table.name == topic.partition("_")[0]), None)

    def skips(self, operation: str) -> bool:
        return operation in self.settings.get("skipped.operations", "t").split(",")

    def is_replayed(self, column: Column) -> bool:
        """Returns true if the column's values in events can be compared with its values in the table."""
        changed = (mode.types for name, mode in self.modes.items() if self.settings[name] != mode.values[0])
        if any(re.match(types, column.type) for types in changed):
            return False
        return column.kind is not unreadable and column.name not in self.excluded | self.masked

    def definition(self, column: Column) -> str:
        default = f" DEFAULT {self.defaults[column.name]}" if column.name in self.defaults else ""
        return f"{column.name} {column.type} {'NULL' if column.is_nullable else 'NOT NULL'}{default}"

    def create_table(self, table: SourceTable) -> str:
        parts = ["id INT NOT NULL", *map(self.definition, table.columns)]
        if table.generated:
            parts.insert(2, f"derived INT GENERATED ALWAYS AS (id * 2) {table.generated}")
        if table.key:
            parts.append(f"PRIMARY KEY ({', '.join(table.key)})")
        if table.unique:
            parts.append(f"CONSTRAINT {table.name}_unique UNIQUE ({', '.join(table.unique)})")
        return f"CREATE TABLE {table.name} ({', '.join(parts)})"

    def alter(self, table: SourceTable) -> list[str]:
        """Changes the definition of a table, and returns the statements that make the same change in the database."""
        candidates = [column for column in table.columns[1:] if column.name not in self.excluded | self.masked]
        action = self.random.choice(self.alterations) if candidates else "add"
        if action == "add":
            table.columns.append(self.draw_column(table))
            return self.add_column(table, table.columns[-1])
        old = self.random.choice(candidates)
        table.columns.remove(old)
        if action == "drop":
            return [f"ALTER TABLE {table.name} DROP COLUMN {old.name}"]
        if action == "rename":
            new = self.register(old)
            if old.name in self.defaults:
                self.defaults[new.name] = self.defaults[old.name]
            table.columns.append(new)
            return [f"ALTER TABLE {table.name} RENAME COLUMN {old.name} TO {new.name}"]
        is_narrow = old.kind is kinds.integer and "int" in old.type
        table.columns.append(replace(old, type="bigint" if is_narrow else old.type, is_nullable=True))
        return [self.relax_column(table, table.columns[-1])]

    def config(self, database: Database, bootstrap: str, side: int, captured: list[SourceTable]) -> dict[str, str]:
        """Returns the configuration of one of the two connectors, which `side` numbers."""
        own = {
            "database.hostname": "127.0.0.1",
            "database.port": str(database.port),
            "database.user": USER,
            "database.password": "secret",
            "topic.prefix": self.name,
            "table.include.list": ",".join(map(self.qualified, [MARKERS, *(table.name for table in captured)])),
        }
        return database.source_config(bootstrap) | own | self.reader_config(side) | respell(self.settings, self.name)

    def required_failures(self) -> set[str]:
        """Returns the reasons for which Ottla's task must fail, as names of rules in `intended`."""
        return set()

    def server_state(self, session: Session, side: int) -> dict:
        """Returns what a connector has set up in the database."""
        return {}

    @abstractmethod
    def allows(self, table: SourceTable, column: Column) -> bool:
        """Returns true if the column may be added to the table."""

    @abstractmethod
    def setup(self) -> list[str]:
        """Returns the statements that create the tables and the user."""

    @abstractmethod
    def teardown(self, database: Database) -> None: ...

    @abstractmethod
    def reader_config(self, side: int) -> dict[str, str]:
        """Returns the settings that identify a reader of the database's log."""

    @abstractmethod
    def add_column(self, table: SourceTable, column: Column) -> list[str]: ...

    @abstractmethod
    def relax_column(self, table: SourceTable, column: Column) -> str:
        """Returns a statement that makes the column nullable and gives it its current type."""

    @abstractmethod
    def log_entry(self) -> str:
        """Returns a statement that writes something other than a row to the database's log."""
