#!/usr/bin/env python3
"""Writes files in sqllogictest's format with PostgreSQL's answers, for `SQL_LOGIC_CASES`.

A query that PostgreSQL rejects with a data error must fail in Ottla too. Any other rejected query is left out.
"""

import argparse
import hashlib
import random
import re
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

import psycopg  # type: ignore[import-not-found, unused-ignore]
from expressions import generate
from postgres import SEPARATOR, connect, format_value, write_blocks

REGRESSION_FILES = """aggregates arrays boolean case date float8 groupingsets horology int4 int8 interval join json jsonb numeric
    strings subselect text timestamp timestamptz union window with"""
# A string, a quoted name, a comment or a psql command can contain a semicolon.
PART = re.compile(r"""[eE]'(?:[^'\\]|\\.|'')*'|'[^']*'|"[^"]*"|(\$\w*\$).*?\1|--[^\n]*|/\*.*?\*/|^\\[^\n]*|.""", re.DOTALL | re.MULTILINE)
VOLATILE = re.compile(r"\b(now|today|tomorrow|yesterday|random|current_\w+|localtime\w*|clock_timestamp|pg_\w+|insert|update|delete)\b", re.IGNORECASE)


def answer(connection: Any, sql: str) -> list[str] | None:
    """Returns the record for a query, or None if it is invalid."""
    try:
        result = connection.execute(sql).pgresult
    except psycopg.DataError:
        return ["statement error", sql]
    except psycopg.Error:
        return None
    columns = range(result.nfields)
    rows = sorted([format_value(result.get_value(row, column), result.ftype(column), "T") for column in columns] for row in range(result.ntuples))
    lines = [" ".join(row) for row in rows]
    if any("\n" in line or "\r" in line for line in lines):
        digest = hashlib.md5("".join(f"{value}\n" for row in rows for value in row).encode()).hexdigest()
        lines = [f"{len(rows) * len(columns)} values hashing to {digest}"]
    return [f"query {'T' * len(columns)} rowsort", sql, SEPARATOR, *lines] if columns else None


def write_answers(connection: Any, queries: Iterable[str], path: Path) -> None:
    blocks = [block for sql in queries if (block := answer(connection, sql))]
    write_blocks(path, blocks)
    print(f"{path.name}: {len(blocks)} queries")


def regression_queries(path: Path) -> Iterator[str]:
    """Yields the queries of a regression file. No table exists, so only those without one will be valid."""
    statement = ""
    for match in PART.finditer(path.read_text(encoding="utf-8")):
        part = match.group()
        if part != ";":
            statement += " " if part.startswith(("--", "/*", "\\")) else part
            continue
        sql = re.sub(r"\n\s*\n", "\n", statement.strip())
        if re.match(r"\(*(select|with|values)\b", sql, re.IGNORECASE) and not VOLATILE.search(sql) and not re.search(r"\binto\b", sql, re.IGNORECASE):
            yield sql
        statement = ""


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("output", type=Path, help="the directory to write to")
    commands = parser.add_subparsers(dest="command", required=True)
    regression = commands.add_parser("regression", help="the queries of PostgreSQL's regression tests that read no table")
    regression.add_argument("directory", type=Path, help="src/test/regress/sql in PostgreSQL's source")
    expressions = commands.add_parser("expressions", help="random expressions and aggregates with edge values")
    expressions.add_argument("--seed", type=int, default=random.randrange(1 << 32))
    expressions.add_argument("--count", type=int, default=10_000)
    arguments = parser.parse_args()
    with connect() as connection:
        connection.execute("SET statement_timeout = '2s'")
        if arguments.command == "expressions":
            write_answers(connection, generate(arguments.seed, arguments.count), arguments.output / f"seed-{arguments.seed}.slt")
        else:
            for name in REGRESSION_FILES.split():
                write_answers(connection, regression_queries(arguments.directory / f"{name}.sql"), arguments.output / f"{name}.slt")


if __name__ == "__main__":
    main()
