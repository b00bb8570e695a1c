#!/usr/bin/env python3
"""Runs files in sqllogictest's format on a temporary PostgreSQL server, which gets their SQL unchanged.

It needs psycopg 3. `OTTLA_TEST_POSTGRES` overrides the directory of PostgreSQL's programs.
"""

import argparse
import hashlib
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections import Counter
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from decimal import Decimal
from pathlib import Path
from typing import Any

import psycopg  # type: ignore[import-not-found, unused-ignore]

ENGINE = "postgresql"
SEPARATOR = "----"
# The object IDs of bigint, smallint, integer, real, double precision and numeric.
NUMBER_TYPES = {20, 21, 23, 700, 701, 1700}
SQLSTATE = re.compile(r"[0-9]{2}[0-9A-Z]{3}")
SETTINGS = "-c fsync=off -c jit=off -c timezone=UTC -c statement_timeout=60s"

Rows = list[list[str]]


@dataclass
class Record:
    """A statement or a query that applies to the database."""

    # The lines up to the expected result, including comments and conditions.
    lines: list[str]
    header: list[str]
    sql: str
    expected: list[str]


def read_blocks(path: Path) -> list[list[str]]:
    """Returns the lines of a file, split at empty lines."""
    return [block.splitlines() for block in re.split(r"\n\n+", path.read_text(encoding="utf-8").strip())]


def parse(block: list[str], engines: Collection[str] = (ENGINE,)) -> Record | None:
    """Returns None unless the block has SQL for a database that has these names."""
    end = block.index(SEPARATOR) if SEPARATOR in block else len(block)
    for index, line in enumerate(block):
        match line.split():
            case ["skipif", engine, *_] if engine in engines:
                return None
            case ["onlyif", engine, *_] if engine not in engines:
                return None
            case ["statement" | "query", *_] as header:
                return Record(block[:end], header, "\n".join(block[index + 1 : end]), block[end + 1 :])
    return None


def find_programs() -> Path:
    """Returns the directory of PostgreSQL's programs."""
    installed = sorted(Path("/usr/lib/postgresql").glob("*/bin"))
    programs = os.environ.get("OTTLA_TEST_POSTGRES") or next(iter(installed), None)
    if programs is None:
        sys.exit("PostgreSQL is not installed. Install it, or set OTTLA_TEST_POSTGRES.")
    return Path(programs)


@contextmanager
def connect(address: str = ":5432") -> Iterator[Any]:
    """Starts a server, and returns a connection to it. Without a host in `address`, it listens only on a Unix socket."""
    programs = find_programs()
    host, port = address.split(":")
    # The server cannot run as root.
    user = "postgres" if os.geteuid() == 0 else None
    with tempfile.TemporaryDirectory() as directory:

        def run(program: str, *arguments: str) -> None:
            command = [f"{programs}/{program}", "-D", "data", *arguments]
            subprocess.run(command, cwd=directory, user=user, stdout=subprocess.DEVNULL, check=True)

        if user:
            shutil.chown(directory, user)
        run("initdb", "-U", "postgres", "-A", "trust", "-E", "UTF8", "--lc-collate=C", "--lc-ctype=C.UTF-8", "--locale=C", "--no-sync")
        run("pg_ctl", "start", "-l", "log", "-o", f"-k {directory} -c listen_addresses={host} -p {port} {SETTINGS}")
        try:
            with psycopg.connect(host=directory, port=port, user="postgres", autocommit=True, prepare_threshold=None) as connection:
                yield connection
        finally:
            run("pg_ctl", "stop", "-m", "immediate")


def format_value(value: bytes | None, type_id: int, letter: str) -> str:
    """Formats a value for a column of the type `I`, `R` or `T`."""
    if value is None:
        return "NULL"
    text = value.decode()
    if type_id in NUMBER_TYPES and letter == "I":
        return str(int(Decimal(text)))
    if type_id in NUMBER_TYPES and letter == "R":
        return f"{float(text):.3f}"
    return text or "(empty)"


def run_query(connection: Any, record: Record) -> Rows:
    """Returns the formatted and sorted rows. With `valuesort`, each value is a row."""
    letters = record.header[1]
    result = connection.execute(record.sql).pgresult
    if result.nfields != len(letters):
        raise ValueError(f"expected {len(letters)} columns, but found {result.nfields}")
    rows = [
        [format_value(result.get_value(row, column), result.ftype(column), letter) for column, letter in enumerate(letters)]
        for row in range(result.ntuples)
    ]
    if "valuesort" in record.header:
        return sorted([value] for row in rows for value in row)
    return sorted(rows) if "rowsort" in record.header else rows


def run_statement(connection: Any, record: Record) -> None:
    """Exits unless the statement succeeds or fails as the record says, with the SQLSTATE if the record has one."""
    try:
        connection.execute(record.sql)
    except psycopg.Error as error:
        states = [word for word in record.header[2:3] if SQLSTATE.fullmatch(word)]
        if record.header[1] != "error" or states not in ([], [error.sqlstate]):
            sys.exit(f"{record.sql}\n{error.sqlstate}: {error}")
    else:
        if record.header[1] == "error":
            sys.exit(f"{record.sql}\nPostgreSQL accepts this statement.")


def run_file(connection: Any, path: Path) -> Iterator[tuple[list[str], Record | None]]:
    """Runs a file's statements in an empty schema. Yields each block, and its record if it is a query."""
    connection.execute("DROP SCHEMA public CASCADE; CREATE SCHEMA public")
    is_halted = False
    for block in read_blocks(path):
        is_halted |= block == ["halt"]
        record = None if is_halted else parse(block)
        if record and record.header[0] == "statement":
            run_statement(connection, record)
            record = None
        yield block, record


def write_blocks(path: Path, blocks: list[list[str]]) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text("\n\n".join("\n".join(block) for block in blocks) + "\n", encoding="utf-8")


def record_results(connection: Any, path: Path) -> None:
    """Replaces a file's expected results with PostgreSQL's, one row per line."""
    blocks = []
    for block, query in run_file(connection, path):
        if query is None:
            blocks.append(block)
            continue
        try:
            rows = run_query(connection, query)
        except (psycopg.Error, ValueError) as error:
            sys.exit(f"{path}: {query.sql}\n{error}")
        blocks.append([*query.lines, SEPARATOR, *(" ".join(row) for row in rows)])
    write_blocks(path, blocks)


def compare(connection: Any, query: Record) -> str:
    """Returns whether PostgreSQL's answer to a query of SQLite's suite is equal, refused or different."""
    try:
        values = [value for row in run_query(connection, query) for value in row]
    except (psycopg.Error, ValueError):
        return "refused"
    digest = hashlib.md5("".join(f"{value}\n" for value in values).encode()).hexdigest()
    return "equal" if query.expected in (values, [f"{len(values)} values hashing to {digest}"]) else "different"


def filter_suite(connection: Any, suite: Path, output: Path) -> None:
    """Copies SQLite's suite, and adds `skipif` to each query for which PostgreSQL has no equal answer."""
    for path in sorted([*suite.glob("select*.test"), *suite.glob("random/*/*.test")]):
        blocks = []
        counts: Counter[str] = Counter()
        for block, query in run_file(connection, path):
            if query:
                outcome = compare(connection, query)
                counts[outcome] += 1
                if outcome != "equal":
                    block.insert(0, f"skipif {ENGINE} # {outcome}")
            blocks.append(block)
        name = path.relative_to(suite)
        write_blocks(output / name, blocks)
        print(f"{name}: {counts['equal']} equal, {counts['refused']} refused, {counts['different']} different", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    commands = parser.add_subparsers(dest="command", required=True)
    record_command = commands.add_parser("record", help=record_results.__doc__)
    record_command.add_argument("files", type=Path, nargs="+")
    filter_command = commands.add_parser("filter", help=filter_suite.__doc__)
    filter_command.add_argument("suite", type=Path, help="the directory that contains select1.test")
    filter_command.add_argument("output", type=Path)
    arguments = parser.parse_args()
    with connect() as connection:
        if arguments.command == "filter":
            filter_suite(connection, arguments.suite, arguments.output)
        else:
            for path in arguments.files:
                record_results(connection, path)


if __name__ == "__main__":
    main()
