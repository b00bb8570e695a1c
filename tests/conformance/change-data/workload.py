"""Seeded changes to the rows of the source tables."""

import itertools
from random import Random

from databases import Session
from literals import quote
from tables import Table

MAX_ROWS = 40


class Workload:
    """Passes keys around as SQL literals."""

    def __init__(self, random: Random, tables: list[Table]) -> None:
        self.random = random
        self.tables = tables
        # A deleted id is not used again, so a later change cannot repair a row that was lost or wrongly kept.
        self.ids = itertools.count(1)

    def keys(self, session: Session, table: Table) -> list[str]:
        return [literal(key) for key in session.values(f"SELECT id FROM {table.name} ORDER BY id")]

    def new_key(self, table: Table) -> str:
        return literal(table.key_of(next(self.ids)))

    def insert(self, session: Session, table: Table, key: str | None = None) -> None:
        values = [key or self.new_key(table), *(column.draw(self.random) for column in table.columns)]
        names = ["id", *(column.name for column in table.columns)]
        session.execute(f"INSERT INTO {table.name} ({', '.join(names)}) VALUES ({', '.join(values)})")

    def fill(self, session: Session, table: Table, keys: list[str]) -> None:
        for key in keys:
            self.insert(session, table, key)

    def insert_everywhere(self, session: Session) -> int:
        """Inserts a row with the same new id into each table, and returns the id."""
        number = next(self.ids)
        for table in self.tables:
            self.insert(session, table, literal(table.key_of(number)))
        return number

    def change(self, session: Session, count: int, tables: list[Table] | None = None) -> None:
        """Runs `count` statements on each of the tables, or on all."""
        tables = (tables or self.tables) * count
        self.random.shuffle(tables)
        for table in tables:
            self.change_table(session, table)

    def change_table(self, session: Session, table: Table) -> None:
        keys = self.keys(session, table)
        action = self.random.choice(["insert", "update", "update", "delete", "move"])
        if table.is_polled:
            self.insert(session, table)
        elif len(keys) > MAX_ROWS:
            session.execute(f"DELETE FROM {table.name} WHERE id IN ({self.some(keys, MAX_ROWS // 2)})")
        elif action == "insert" or len(keys) < 2:
            self.insert(session, table)
        elif action == "update":
            # Most columns stay unchanged, including most large values.
            columns = self.random.sample(table.columns, 1 + len(table.columns) // 6)
            values = ", ".join(f"{column.name} = {column.draw(self.random)}" for column in columns)
            session.execute(f"UPDATE {table.name} SET {values} WHERE id IN ({self.some(keys, 2)})")
        elif action == "move":
            old = self.random.choice(keys)
            new = old.swapcase() if table.ignores_case else self.new_key(table)
            session.execute(f"UPDATE {table.name} SET id = {new} WHERE id = {old}")
        else:
            session.execute(f"DELETE FROM {table.name} WHERE id = {self.random.choice(keys)}")

    def some(self, keys: list[str], count: int) -> str:
        return ", ".join(self.random.sample(keys, count))


def literal(key: int | str) -> str:
    return quote(key) if isinstance(key, str) else str(key)
