"""Statements that add and remove whole partitions, for which the databases log no rows."""

from abc import ABC, abstractmethod
from collections.abc import Callable
from random import Random

from databases import Database, Postgres, Session
from tables import Table

# Partition N has the ids from N * SPAN. Partition 0 receives the ordinary inserts, and is never removed.
SPAN = 1_000_000
NUMBERS = (1, 2)

# Inserts rows into the named table.
Fill = Callable[[str], None]


class Partitions(ABC):
    def __init__(self, table: Table) -> None:
        self.table = table
        self.name = table.name

    @abstractmethod
    def create_table(self, session: Session) -> None: ...

    def relations(self) -> list[str]:
        """Returns the names that `table.include.list` has for the table. Each has a topic."""
        return [self.name]

    @abstractmethod
    def attach(self, session: Session, number: int, fill: Fill) -> None:
        """Replaces a partition with a table that already has rows."""

    @abstractmethod
    def detach(self, session: Session, number: int) -> None:
        """Moves a partition's rows to a table that is not captured."""

    @abstractmethod
    def drop(self, session: Session, number: int) -> None: ...

    @abstractmethod
    def truncate(self, session: Session, number: int) -> None: ...


class PostgresPartitions(Partitions):
    def __init__(self, table: Table, lists_partitions: bool) -> None:
        super().__init__(table)
        self.lists_partitions = lists_partitions

    def create_table(self, session: Session) -> None:
        session.execute(f"{self.table.statements()[0]} PARTITION BY RANGE (id)")
        for number in (0, NUMBERS[0]):
            session.execute(f"CREATE TABLE {self.name}_{number} PARTITION OF {self.name} {self.bounds(number)}")

    def relations(self) -> list[str]:
        return [f"{self.name}_{number}" for number in (0, *NUMBERS)] if self.lists_partitions else [self.name]

    def attach(self, session: Session, number: int, fill: Fill) -> None:
        partition = f"{self.name}_{number}"
        self.drop(session, number)
        session.execute(*self.table.statements(partition))
        fill(partition)
        session.execute(f"ALTER TABLE {self.name} ATTACH PARTITION {partition} {self.bounds(number)}")

    def detach(self, session: Session, number: int) -> None:
        if self.is_attached(session, number):
            session.execute(f"ALTER TABLE {self.name} DETACH PARTITION {self.name}_{number}")
        if self.lists_partitions:
            # The table would still be captured under its own name.
            self.drop(session, number)

    def drop(self, session: Session, number: int) -> None:
        session.execute(f"DROP TABLE IF EXISTS {self.name}_{number}")

    def truncate(self, session: Session, number: int) -> None:
        if self.is_attached(session, number):
            session.execute(f"TRUNCATE {self.name}_{number}")

    def is_attached(self, session: Session, number: int) -> bool:
        return bool(session.rows(f"SELECT 1 FROM pg_class WHERE relname = '{self.name}_{number}' AND relispartition"))

    @staticmethod
    def bounds(number: int) -> str:
        return f"FOR VALUES FROM ({number * SPAN}) TO ({(number + 1) * SPAN})"


class MySqlPartitions(Partitions):
    def create_table(self, session: Session) -> None:
        partitions = ", ".join(map(self.definition, (0, *NUMBERS)))
        session.execute(f"{self.table.statements()[0]} PARTITION BY LIST (id DIV {SPAN}) ({partitions})")

    def attach(self, session: Session, number: int, fill: Fill) -> None:
        session.execute(*self.table.statements("exchanged"))
        fill("exchanged")
        session.execute(f"ALTER TABLE {self.name} EXCHANGE PARTITION p{number} WITH TABLE exchanged", "DROP TABLE exchanged")

    def detach(self, session: Session, number: int) -> None:
        self.attach(session, number, lambda _: None)

    def drop(self, session: Session, number: int) -> None:
        session.execute(f"ALTER TABLE {self.name} DROP PARTITION p{number}")
        session.execute(f"ALTER TABLE {self.name} ADD PARTITION ({self.definition(number)})")

    def truncate(self, session: Session, number: int) -> None:
        session.execute(f"ALTER TABLE {self.name} TRUNCATE PARTITION p{number}")

    @staticmethod
    def definition(number: int) -> str:
        return f"PARTITION p{number} VALUES IN ({number})"


def partitions_of(database: Database, table: Table, random: Random) -> Partitions:
    return PostgresPartitions(table, random.random() < 0.5) if isinstance(database, Postgres) else MySqlPartitions(table)
