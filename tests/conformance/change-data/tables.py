"""Definitions of the source tables, without the details of any database."""

from collections.abc import Callable
from dataclasses import dataclass, field
from random import Random

import kinds
import literals


@dataclass
class Column:
    name: str
    type: str
    kind: kinds.Kind
    literal: literals.Literal
    # The stricter kind that applies to an Iceberg table, where the table converts the column's logical type.
    iceberg_kind: kinds.Kind | None = None
    is_nullable: bool = True

    def draw(self, random: Random) -> str:
        return "NULL" if self.is_nullable and random.random() < 0.15 else self.literal(random)


@dataclass
class Table:
    """A table with the primary key `id` and these columns."""

    name: str
    columns: list[Column] = field(default_factory=list)
    # Statements that follow CREATE TABLE; `{}` is the name of the table.
    setup: tuple[str, ...] = ()
    # Events have values, such as dates as numbers, that a sink recognizes only by the name of Debezium's logical type.
    has_logical_types: bool = False
    # Some of those values are structs, which the JDBC sink cannot store in any column without that name.
    has_structs: bool = False
    # The JDBC sink can create a copy of the table without extensions of the database.
    can_be_created: bool = True
    key_type: str = "INT"
    # Returns a different key for each number.
    key_of: Callable[[int], int | str] = int
    # Keys that differ only in case are equal.
    ignores_case: bool = False
    is_partitioned: bool = False
    # The table is in `table.include.list`, unless it is polled.
    is_listed: bool = True
    # The JDBC source reads the table, which therefore receives only inserts.
    is_polled: bool = False
    # The names of dropped and renamed columns, which targets keep.
    former_columns: set[str] = field(default_factory=set)

    def column(self, name: str) -> Column:
        return next(column for column in self.columns if column.name == name)

    def statements(self, name: str | None = None) -> list[str]:
        name = name or self.name
        columns = "".join(f", {column.name} {column.type}" for column in self.columns)
        return [f"CREATE TABLE {name} (id {self.key_type} PRIMARY KEY{columns})", *(line.format(name) for line in self.setup)]


def orders() -> Table:
    """The table whose definition changes during a test."""
    status = Column("status", "VARCHAR(20) DEFAULT 'new'", kinds.text, literals.one_of("new", "paid", ""))
    quantity = Column("quantity", "INT NOT NULL", kinds.integer, literals.signed(32), is_nullable=False)
    return Table("orders", [status, quantity])
