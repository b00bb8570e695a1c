"""Compares the queries of public benchmarks, on small generated tables."""

import random
import re
import subprocess
import sys
import tempfile
from collections import defaultdict
from collections.abc import Iterator
from datetime import date, timedelta
from pathlib import Path

from session import Session
from syntax import statements, words

SCALE_FACTORS = {"tpch": "0.005", "tpcds": "0.01"}
# TPC-DS keeps the sales and the inventory of this many items. Its sales on the web are few, so all of them stay.
ITEMS = 160
LARGE_FACTS = {"store_sales": "ss", "store_returns": "sr", "catalog_sales": "cs", "catalog_returns": "cr", "inventory": "inv"}
# These dimensions keep only the rows that a column with this ending refers to.
LARGE_DIMENSIONS = {"customer_demographics": "cdemo_sk", "time_dim": "time_sk", "catalog_page": "catalog_page_sk"}
YEARS = range(1998, 2004)
DESCRIPTIVE_DIMENSIONS = {"item", "store", "customer", "customer_address", "promotion", "web_site", "call_center", "warehouse"}
# How many rows are generated for each table of each query.
ROWS_PER_QUERY = {"job": 8, "clickbench": 150}
LITERAL = r"'(?:[^']|'')*'|-?\d+(?:\.\d+)?"
PREDICATE = re.compile(
    rf"(?:(\w+)\.)?(\w+)\s*(=|>=|<=|>|<|\bLIKE|\bBETWEEN|\bIN\s*\()\s*((?:{LITERAL})(?:\s*,\s*(?:{LITERAL}))*)", re.IGNORECASE
)

# The type and the maximum length of each column of each table.
Schema = dict[str, dict[str, tuple[str, int | None]]]
Tables = dict[str, list[dict[str, str | None]]]


def run(session: Session, name: str, directory: Path, only: list[str]) -> None:
    session.prepare((directory / "create.sql").read_text(encoding="utf-8"))
    schema: Schema = defaultdict(dict)
    for table, column, kind, length in session.reference.execute(
        """SELECT table_name::text, column_name::text, udt_name::text, character_maximum_length::int FROM information_schema.columns
        WHERE table_schema = 'public' ORDER BY ordinal_position"""
    ):
        schema[table][column] = (kind, length)
    queries = dict(read_queries(directory / "queries"))
    if not queries:
        sys.exit(f"{directory / 'queries'} has no queries.")
    rng = random.Random(0)
    tables = generate(name, schema) if name in SCALE_FACTORS else plant(rng, schema, list(queries.values()), ROWS_PER_QUERY[name])
    if name == "tpcds":
        use_literals(rng, schema, tables, " ".join(queries.values()))
    for table, rows in tables.items():
        lines = ("\t".join("\\N" if value is None else value.replace("\\", "\\\\") for value in row.values()) + "\n" for row in rows)
        session.prepare(f"COPY {table} FROM STDIN", "".join(lines).encode())
        # Without indexes, PostgreSQL needs minutes for some correlated subqueries.
        for column in schema[table]:
            if column.endswith(("key", "customer_sk", "item_sk")):
                session.prepare(f"CREATE INDEX ON {table} ({column})")
    session.prepare("ANALYZE")
    if name == "tpcds":
        # PostgreSQL underestimates the rows of `WITH` queries, and joins them for minutes.
        session.prepare("SET enable_nestloop = off")
    session.report.begin_table("benchmark")
    for place, sql in queries.items():
        if not only or place in only:
            # The tables never change, so only those that the server lacks are copied.
            missing = words(sql) - {table for table, (_, _, answer) in session.subject.tables.items() if not answer.state}
            session.check(f"{name}:{place}", sql, session.mirror(" ".join(missing)), must_answer=True)
    session.report.end_line(name)


def read_queries(directory: Path) -> Iterator[tuple[str, str]]:
    """Yields each query and its name, which is its file's name, or its number in a file with several queries."""
    for path in sorted(directory.glob("*.sql")):
        found = list(statements(path.read_text(encoding="utf-8")))
        for number, statement in enumerate(found, 1):
            yield path.stem if len(found) == 1 else f"{path.stem}.{number}", statement.sql


def generate(name: str, schema: Schema) -> Tables:
    """Returns the rows of the TPC's generator, or a part of them for TPC-DS."""
    tables: Tables = {}
    with tempfile.TemporaryDirectory() as directory:
        program = Path(sys.executable).with_name("tpcgen-cli")
        subprocess.run([program, name, "-s", SCALE_FACTORS[name], "--num-threads=1", "--quiet", "--output-dir", directory], check=True)
        for path in sorted(Path(directory).iterdir(), key=lambda path: (path.stem in LARGE_DIMENSIONS, path.stem)):
            table = path.stem
            ending = LARGE_DIMENSIONS.get(table)
            keys = (
                {value for rows in tables.values() for row in rows for column, value in row.items() if column.endswith(ending)}
                if ending
                else None
            )
            with path.open(encoding="utf-8") as file:
                lines = (line for line in file if keys is None or line[: line.index("|")] in keys)
                rows = ({column: value or None for column, value in zip(schema[table], line.split("|"), strict=False)} for line in lines)
                tables[table] = [row for row in rows if is_kept(table, row)]
    tables.pop("dbgen_version", None)
    return tables


def is_kept(table: str, row: dict[str, str | None]) -> bool:
    if table in LARGE_FACTS:
        return int(row[f"{LARGE_FACTS[table]}_item_sk"] or 0) <= ITEMS
    return table != "date_dim" or int(row["d_year"] or 0) in YEARS


def literals(sql: str) -> dict[tuple[str, str], list[str]]:
    """Returns values that satisfy the query's predicates, by the alias and the name of their column."""
    found = defaultdict(list)
    for alias, column, operator, values in PREDICATE.findall(sql):
        for value in re.findall(LITERAL, values):
            if value.startswith("'"):
                text = value[1:-1].replace("''", "'")
                text = text.replace("%", "") if operator.upper() == "LIKE" else text
                text = text + "1" if operator == ">" else text
            else:
                text = value if "." in value else str(int(value) + (operator == ">") - (operator == "<"))
            found[alias.lower(), column.lower()].append(text)
    return found


def use_literals(rng: random.Random, schema: Schema, tables: Tables, sql: str) -> None:
    """Replaces most attributes with values that the queries ask for. Otherwise, few queries would find rows in such small tables."""
    values: dict[str, list[str]] = defaultdict(list)
    for (_, column), found in literals(sql).items():
        values[column] += found
    for table in sorted(DESCRIPTIVE_DIMENSIONS):
        for column, (_, length) in schema[table].items():
            for row in tables[table] if values[column] and not column.endswith("_sk") else []:
                if rng.random() < 0.7:
                    row[column] = rng.choice(values[column])[:length]


def plant(rng: random.Random, schema: Schema, queries: list[str], count: int) -> Tables:
    """Returns random rows, which are made to satisfy the joins and most other predicates of one query each."""
    tables: Tables = defaultdict(list)
    next_id = 1
    for sql in queries:
        aliases = {alias: table for table, alias in re.findall(r"(\w+) AS (\w+)", sql) if table in schema} or {"": next(iter(schema))}
        values = literals(sql)
        joins = re.findall(r"(\w+)\.(\w+)\s*=\s*([a-z]\w*)\.(\w+)", sql)
        for _ in range(count):
            ids = {(alias, "id"): str(number) for number, alias in enumerate(aliases, next_id)}
            next_id += len(aliases)
            for left_alias, left, right_alias, right in joins * 2:
                for source, target in (((left_alias, left), (right_alias, right)), ((right_alias, right), (left_alias, left))):
                    if source in ids:
                        ids.setdefault(target, ids[source])
            for alias, table in aliases.items():
                row: dict[str, str | None] = {}
                for column, (kind, length) in schema[table].items():
                    wanted = values.get((alias, column))
                    value = rng.choice(wanted) if wanted and rng.random() < 0.97 else random_value(rng, kind)
                    is_null = re.search(rf"\b{alias}\.{column} IS NULL", sql) if alias else None
                    row[column] = None if is_null else ids.get((alias, column), value[:length])
                tables[table].append(row)
    return tables


def random_value(rng: random.Random, kind: str) -> str:
    number = int(rng.expovariate(0.3))
    match kind:
        case "int2" | "int4":
            return str(number)
        case "int8":
            return str(random.Random(int(rng.expovariate(0.02))).randrange(-(1 << 63), 1 << 63))
        case "date":
            return str(date(2013, 7, 10) + timedelta(days=number))
        case "timestamp":
            return f"2013-07-14 {rng.randrange(24)}:{rng.randrange(60)}:{rng.randrange(60)}"
        case _:
            return rng.choice(["", f"Поиск {number}", f"Title {number}", f"https://www.site{number}.example/{rng.randrange(5)}"])
