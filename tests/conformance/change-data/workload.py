"""Seeded changes to the rows of the source tables."""

import itertools
from random import Random

from databases import Session
from tables import Table

MAX_ROWS = 40


class Workload:
    def __init__(self, random: Random, tables: list[Table]) -> None:
        self.random = random
        self.tables = tables
        # An id is never used twice, so a later change cannot repair a row that was lost or wrongly kept.
        self.ids = itertools.count(1)

    def insert(self, session: Session, table: Table, key: int | None = None) -> None:
        values = [str(key or next(self.ids)), *(column.draw(self.random) for column in table.columns)]
        names = ["id", *(column.name for column in table.columns)]
        session.execute(f"INSERT INTO {table.name} ({', '.join(names)}) VALUES ({', '.join(values)})")

    def insert_everywhere(self, session: Session) -> int:
        """Inserts a row with the same new id into each table, and returns the id."""
        key = next(self.ids)
        for table in self.tables:
            self.insert(session, table, key)
        return key

    def change(self, session: Session, count: int, deletes: bool = True) -> None:
        """Runs `count` statements on each table. Without `deletes`, no key disappears."""
        tables = self.tables * count
        self.random.shuffle(tables)
        for table in tables:
            self.change_table(session, table, deletes)

    def change_table(self, session: Session, table: Table, deletes: bool) -> None:
        keys = session.values(f"SELECT id FROM {table.name} ORDER BY id")
        action = self.random.choice(["insert", "update", "update", *(["delete", "move"] if deletes else [])])
        if deletes and len(keys) > MAX_ROWS:
            session.execute(f"DELETE FROM {table.name} WHERE id IN {tuple(self.random.sample(keys, MAX_ROWS // 2))}")
        elif action == "insert" or len(keys) < 2:
            self.insert(session, table)
        elif action == "update":
            # Most columns stay unchanged, including most large values.
            columns = self.random.sample(table.columns, 1 + len(table.columns) // 6)
            values = ", ".join(f"{column.name} = {column.draw(self.random)}" for column in columns)
            session.execute(f"UPDATE {table.name} SET {values} WHERE id IN {tuple(self.random.sample(keys, 2))}")
        elif action == "move":
            session.execute(f"UPDATE {table.name} SET id = {next(self.ids)} WHERE id = {self.random.choice(keys)}")
        else:
            session.execute(f"DELETE FROM {table.name} WHERE id = {self.random.choice(keys)}")
