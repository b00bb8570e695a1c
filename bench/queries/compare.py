#!/usr/bin/env python3
"""Checks the answers of one-time queries against PostgreSQL, and compares their CPU time with DuckDB's.

All three engines get the same text. README.md describes the input directory and the method.
"""

import argparse
import csv
import io
import os
import re
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from decimal import Decimal, InvalidOperation
from pathlib import Path
from typing import Any

import duckdb  # type: ignore[import-not-found, unused-ignore]

sys.path.append(str(Path(__file__).resolve().parents[2] / "crates/sql/tests/logic"))
import postgres  # type: ignore[import-not-found, unused-ignore]

PARTITIONS = 4
# A quotient has 16 or more digits in PostgreSQL, and may be a DOUBLE or have another scale in Ottla.
RELATIVE_TOLERANCE = Decimal("1e-9")
LIMIT = re.compile(r"\bLIMIT\s+(\d+)(?:\s+OFFSET\s+(\d+))?\s*$", re.IGNORECASE)
TIMESTAMP = re.compile(r"(\d{4}-\d\d-\d\d)T(\d\d:\d\d:\d\d)\.000")

Row = list[str]


@dataclass
class Table:
    name: str
    # The name and the type of each column.
    columns: list[tuple[str, str]]
    path: Path

    def column_list(self) -> str:
        return ", ".join(f"{name} {kind}" for name, kind in self.columns)


@dataclass
class Ottla:
    binary: str
    command: list[str]
    directory: str
    broker: str
    url: str
    process: subprocess.Popen[bytes] = field(init=False)

    def start(self) -> None:
        self.process = subprocess.Popen(self.command, cwd=self.directory, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        while self.process.poll() is None:
            try:
                self.execute("SHOW STREAMS")
                return
            except ValueError:
                time.sleep(0.2)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def execute(self, statement: str) -> list[Row]:
        """Returns the rows without their header, or raises `ValueError`."""
        command = [self.binary, "sql", self.url, "--output", "csv", "-e", statement]
        result = subprocess.run(command, capture_output=True, text=True, check=False)
        if result.returncode != 0:
            raise ValueError(result.stderr.strip())
        rows = list(csv.reader(io.StringIO(result.stdout)))[1:]
        return [[TIMESTAMP.sub(r"\1 \2", value) for value in row or [""]] for row in rows]

    def cpu_seconds(self) -> float:
        """Returns the CPU time of the whole node, which includes the broker."""
        fields = Path(f"/proc/{self.process.pid}/stat").read_text().rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def read_statements(path: Path) -> list[str]:
    return [statement.strip() for statement in re.split(r";\s*$", path.read_text(), flags=re.MULTILINE) if statement.strip()]


def read_tables(directory: Path) -> list[Table]:
    tables = []
    for statement in read_statements(directory / "create.sql"):
        head, _, body = statement.replace(" NOT NULL", "").removesuffix(")").partition("(")
        name = head.split()[-1].lower()
        columns = [column.split(maxsplit=1) for column in re.split(r",(?!\s*\d)", body)]
        tables.append(Table(name, [(column.lower(), kind.strip()) for column, kind in columns], directory / f"{name}.json"))
    return tables


def free_address() -> str:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return f"127.0.0.1:{listener.getsockname()[1]}"


@contextmanager
def start_ottla(binary: str, *overrides: str) -> Iterator[Ottla]:
    broker = free_address()
    sql = free_address()
    with tempfile.TemporaryDirectory() as directory:
        settings = [f"listeners=PLAINTEXT://{broker}", f"ottla.sql.listener={sql}", f"num.partitions={PARTITIONS}"]
        settings += ["ottla.registry.listener=", "ottla.console.listener=", *overrides]
        command = [str(Path(binary).resolve()), "start", *(argument for setting in settings for argument in ("--override", setting))]
        ottla = Ottla(binary, command, directory, broker, f"http://{sql}")
        try:
            ottla.start()
            yield ottla
        finally:
            ottla.kill()


def load_postgres(table: Table, reference: Any) -> None:
    reference.execute(f"CREATE TABLE {table.name} ({table.column_list()}); CREATE TABLE lines (line json)")
    with reference.cursor().copy("COPY lines FROM STDIN") as copy, table.path.open() as lines:
        for line in lines:
            copy.write_row([line])
    reference.execute(f"INSERT INTO {table.name} SELECT r.* FROM lines, json_populate_record(NULL::{table.name}, line) r")
    # Without these indexes, PostgreSQL needs hours for TPC-H's correlated subqueries.
    for name, _ in table.columns:
        if name.endswith("key"):
            reference.execute(f"CREATE INDEX ON {table.name} ({name})")
    reference.execute(f"DROP TABLE lines; ANALYZE {table.name}")


def load_stream(table: Table, ottla: Ottla) -> None:
    subprocess.run(["kcat", "-P", "-b", ottla.broker, "-t", table.name, "-l", table.path], check=True)
    ottla.execute(f"CREATE STREAM {table.name} ({table.column_list()}) WITH (KAFKA_TOPIC='{table.name}', VALUE_FORMAT='JSON')")


def load(table: Table, ottla: Ottla, reference: Any, baseline: Any) -> None:
    load_stream(table, ottla)
    load_postgres(table, reference)
    columns = ", ".join(f"{name}: '{kind}'" for name, kind in table.columns)
    baseline.execute(f"CREATE VIEW {table.name} AS FROM read_ndjson('{table.path}', columns = {{{columns}}})")


def ask_postgres(reference: Any, query: str) -> list[Row]:
    result = reference.execute(query).pgresult
    return [[(result.get_value(row, column) or b"").decode() for column in range(result.nfields)] for row in range(result.ntuples)]


def is_equal(actual: str, expected: str) -> bool:
    if actual == expected:
        return True
    try:
        tolerance = abs(Decimal(expected)) * RELATIVE_TOLERANCE if "." in actual + expected else 0
        return abs(Decimal(actual) - Decimal(expected)) <= tolerance
    except InvalidOperation:
        return False


def are_equal(actual: list[Row], expected: list[Row]) -> bool:
    return len(actual) == len(expected) and all(
        len(left) == len(right) and all(map(is_equal, left, right)) for left, right in zip(actual, expected, strict=True)
    )


def check(query: str, ottla: Ottla, reference: Any) -> str:
    """Returns how Ottla's answer relates to PostgreSQL's."""
    actual = ottla.execute(query)
    expected = ask_postgres(reference, query)
    if are_equal(actual, expected):
        return f"equal ({len(actual)} rows)"
    different = f"DIFFERENT: {actual[:3]} instead of {expected[:3]}"
    if len(actual) != len(expected):
        return different

    # The order, and the choice of rows under a LIMIT, may differ only among ties.
    limit = LIMIT.search(query)
    body = query[: limit.start()] if limit else query
    is_ordered = re.search(r"\bORDER\s+BY\b", body, re.IGNORECASE) is not None
    ties = f"FETCH FIRST {int(limit[1]) + int(limit[2] or 0)} ROWS WITH TIES" if limit and is_ordered else ""
    candidates = ask_postgres(reference, f"{body} {ties}")
    if not all(row in candidates or any(are_equal([row], [other]) for other in candidates) for row in actual):
        return different
    positions = ", ".join(str(position + 1) for position in range(len(expected[0])))
    without_ties = f"{body}{',' if is_ordered else ' ORDER BY'} {positions} {limit[0] if limit else ''}"
    if not are_equal(ottla.execute(without_ties), ask_postgres(reference, without_ties)):
        return different
    return f"equal apart from ties ({len(actual)} rows)"


def measure(query: str, ottla: Ottla, baseline: Any, runs: int) -> tuple[float, float]:
    """Returns the mean CPU seconds of Ottla and of DuckDB."""
    before = ottla.cpu_seconds()
    for _ in range(runs):
        ottla.execute(query)
    ottla_seconds = ottla.cpu_seconds() - before
    before = time.process_time()
    for _ in range(runs):
        baseline.execute(query).fetchall()
    return ottla_seconds / runs, (time.process_time() - before) / runs


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=os.path.abspath)
    parser.add_argument("directory", type=Path)
    parser.add_argument("--runs", type=int, default=3, help="timed runs of each query; 0 only checks the answers")
    arguments = parser.parse_args()
    baseline = duckdb.connect(config={"threads": 1})
    timings = []
    failures = 0
    with start_ottla(arguments.binary) as ottla, postgres.connect() as reference:
        for table in read_tables(arguments.directory):
            load(table, ottla, reference, baseline)
        for number, query in enumerate(read_statements(arguments.directory / "queries.sql"), 1):
            try:
                outcome = check(query, ottla, reference)
            except ValueError as error:
                outcome = f"REJECTED: {error}"
            if not outcome.startswith("equal"):
                failures += 1
            elif arguments.runs > 0:
                timings.append(measure(query, ottla, baseline, arguments.runs))
                outcome += ", Ottla {:.3f} s, DuckDB {:.3f} s".format(*timings[-1])
            print(f"Q{number}: {outcome}", flush=True)
    if timings:
        ottla_seconds, duckdb_seconds = map(statistics.geometric_mean, zip(*timings, strict=True))
        print(f"Geometric mean: Ottla {ottla_seconds:.3f} s, DuckDB {duckdb_seconds:.3f} s, ratio {ottla_seconds / duckdb_seconds:.2f}")
    sys.exit(f"{failures} queries failed." if failures else 0)


if __name__ == "__main__":
    main()
