#!/usr/bin/env python3
"""Checks TPC-H's queries as materialized views against PostgreSQL, while orders change and the node is killed."""

import argparse
import os
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

from compare import Ottla, Row, Table, are_equal, ask_postgres, load_postgres, load_stream, read_statements, read_tables, start_ottla

sys.path.append(str(Path(__file__).resolve().parents[2] / "crates/sql/tests/logic"))
import postgres  # type: ignore[import-not-found, unused-ignore]

# The tables that change, and their primary keys.
KEYS = {"orders": ["o_orderkey"], "lineitem": ["l_orderkey", "l_linenumber"]}
ROUNDS = 4
KILL_ROUND = 1
TIMEOUT_SECONDS = 600


def publish(statement: str, table: Table, ottla: Ottla, reference: Any) -> int:
    """Runs a statement in PostgreSQL, and produces the rows that it returns. Returns their number."""
    key = ", ".join(f"'{name}', {name}" for name in KEYS[table.name])
    value = "''" if statement.startswith("DELETE") else "row_to_json(changed)::text"
    query = f"WITH changed AS ({statement}) SELECT json_build_object({key})::text, {value} FROM changed"
    lines = ["\t".join(row) + "\n" for row in ask_postgres(reference, query)]
    command = ["kcat", "-P", "-b", ottla.broker, "-t", table.name, "-Z", "-K", "\t", "-X", "enable.idempotence=true"]
    subprocess.run(command, input="".join(lines), text=True, check=True)
    return len(lines)


def load_table(table: Table, ottla: Ottla, reference: Any) -> None:
    """Creates a table whose key is a JSON object."""
    key = KEYS[table.name]
    columns = ", ".join(f"{name} {kind}" for name, kind in table.columns)
    fields = ", ".join(f"{name} INTEGER" for name in key)
    ottla.execute(
        f"CREATE TABLE {table.name} (id STRUCT<{fields}> PRIMARY KEY, {columns}) "
        f"WITH (KAFKA_TOPIC='{table.name}', FORMAT='JSON', PARTITIONS=4)"
    )
    publish(f"SELECT * FROM {table.name}", table, ottla, reference)


def changes(table: Table, number: int) -> list[str]:
    """Returns statements that insert, update and delete about 2% of the orders or of their lines."""
    order, *others = [name for name, _ in table.columns]
    updates = {
        "orders": "o_orderdate = o_orderdate + 200, o_custkey = o_custkey % 1000 + 1, o_orderstatus = 'F', o_totalprice = o_totalprice + 1",
        "lineitem": "l_quantity = l_quantity + 20, l_discount = 0.06, l_shipdate = l_shipdate + 100, l_returnflag = 'R'",
    }
    copies = f"SELECT {order} + {(number + 1) * 100_000_000}, {', '.join(others)} FROM {table.name}"
    return [
        f"INSERT INTO {table.name} {copies} WHERE {order} % 47 = {number} AND {order} < 100000000 RETURNING *",
        f"UPDATE {table.name} SET {updates[table.name]} WHERE {order} % 53 = {number} RETURNING *",
        f"DELETE FROM {table.name} WHERE {order} % 59 = {number} RETURNING *",
    ]


def normalized(rows: list[Row]) -> list[Row]:
    """Sorts rows by their text and their rounded numbers."""

    def sort_key(value: str) -> str:
        try:
            return f"{float(value):.6g}"
        except ValueError:
            return value

    return sorted(rows, key=lambda row: [sort_key(value) for value in row])


def wait_until_idle(ottla: Ottla) -> None:
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while any(row[2:4] != ["RUNNING", "0"] for row in ottla.execute("SHOW VIEWS")):
        if time.monotonic() > deadline:
            sys.exit(f"The views did not catch up: {ottla.execute('SHOW VIEWS')}")
        time.sleep(1)


def count_differences(queries: list[str], ottla: Ottla, reference: Any) -> int:
    wait_until_idle(ottla)
    failures = 0
    for number, query in enumerate(queries, 1):
        actual = normalized(ottla.execute(f"SELECT * FROM q{number}"))
        expected = normalized(ask_postgres(reference, query))
        if are_equal(actual, expected):
            print(f"Q{number}: equal ({len(actual)} rows)", flush=True)
        else:
            failures += 1
            print(f"Q{number}: DIFFERENT: {actual[:3]} instead of {expected[:3]}", flush=True)
    return failures


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=os.path.abspath)
    parser.add_argument("directory", type=Path)
    arguments = parser.parse_args()
    tables = read_tables(arguments.directory)
    queries = read_statements(arguments.directory / "queries.sql")
    with start_ottla(arguments.binary) as ottla, postgres.connect() as reference:
        for table in tables:
            load_postgres(table, reference)
            if table.name in KEYS:
                load_table(table, ottla, reference)
            else:
                load_stream(table, ottla)
        for number, query in enumerate(queries, 1):
            ottla.execute(f"CREATE MATERIALIZED VIEW q{number} AS {query}")
        failures = count_differences(queries, ottla, reference)
        for number in range(ROUNDS):
            statements = [(statement, table) for table in tables if table.name in KEYS for statement in changes(table, number)]
            count = sum(publish(statement, table, ottla, reference) for statement, table in statements)
            print(f"Changed {count} rows.", flush=True)
            if number == KILL_ROUND:
                ottla.kill()
                ottla.start()
        failures += count_differences(queries, ottla, reference)
    sys.exit(f"{failures} comparisons failed." if failures else 0)


if __name__ == "__main__":
    main()
