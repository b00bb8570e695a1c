"""Compares the queries of PostgreSQL's regression tests."""

import re
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

from compare import Outcome
from scope import Scope
from servers import execute
from session import Session
from syntax import Statement, is_query, statements

# In the order of PostgreSQL's schedule, because a file can read the tables of an earlier file.
FILES = """test_setup boolean text int4 int8 float8 numeric strings date time timetz timestamp timestamptz interval horology
    subselect union case join aggregates arrays groupingsets window with json jsonb"""
SETUP_FILES = {"test_setup", "time", "timetz"}
# Without these indexes, PostgreSQL needs minutes for some joins.
INDEXED_COLUMNS = {"tenk1": "unique1 unique2 hundred thousand", "tenk2": "unique1 unique2", "onek": "unique1 unique2"}
# Both servers keep their defaults for the notation of values.
NOTATION = re.compile(
    r"(re)?set\s+(local\s+)?(datestyle|intervalstyle|extra_float_digits|bytea_output|standard_conforming_strings|lc_\w+)\b", re.IGNORECASE
)
# The copies of the tables have no inheritance, and no storage, statistics or definitions in PostgreSQL's catalog.
UNMIRRORED = re.compile(r"\bfrom\s+only\b|\bpg_(class|stats|get_viewdef)\b", re.IGNORECASE)


def read(directory: Path, name: str) -> Iterator[Statement]:
    """Yields the statements of a file. A `COPY` from a data file becomes a `COPY` from the client."""
    filename = ""
    for statement in statements((directory / "sql" / f"{name}.sql").read_text(encoding="utf-8")):
        if statement.sql.startswith("\\set filename"):
            filename = statement.sql.split("'")[1].lstrip("/")
        elif statement.sql.endswith(":'filename'"):
            yield Statement(statement.sql.replace(":'filename'", "STDIN"), (directory / filename).read_text(encoding="utf-8"))
        elif not statement.sql.startswith("\\") and not NOTATION.match(statement.sql):
            yield statement


def run(session: Session, directory: Path, only: list[str]) -> None:
    reference = session.reference
    report = session.report
    scope = Scope(reference)
    in_scope: Counter[Outcome] = Counter()
    names = FILES.split()
    selected = [name for name in names if name not in SETUP_FILES and (not only or name in only)]
    if not selected:
        raise SystemExit(f"No regression file is named {' or '.join(only)}.")
    report.begin_table("regression")
    for name in names[: names.index(selected[-1]) + 1]:
        session.prepare("ROLLBACK")
        session.prepare("DISCARD ALL")
        session.prepare("SET TIME ZONE 'PST8PDT'")
        for number, statement in enumerate(read(directory, name), 1):
            sql = re.sub(r"(?i)^reset\s+time\s*zone$", "SET TIME ZONE 'PST8PDT'", statement.sql)
            if not is_query(sql) or reference.info.transaction_status.name == "INERROR":
                execute(reference, sql, None if statement.data is None else statement.data.encode())
            elif name in selected and UNMIRRORED.search(sql):
                report.counts["skipped"] += 1
            elif name in selected:
                is_in_scope = scope.contains(reference, sql)
                with reference.transaction(force_rollback=True):
                    has_rows = execute(reference, sql).state is None
                outcome = session.check(f"{name}:{number}{' in-scope' if is_in_scope else ''}", sql, session.mirror(sql))
                if outcome and is_in_scope and has_rows:
                    in_scope[outcome] += 1
        if name == "test_setup":
            for table, columns in INDEXED_COLUMNS.items():
                session.prepare(";".join(f"CREATE INDEX ON {table} ({column})" for column in columns.split()))
        if name in selected:
            report.end_line(name)
    report.end_table()
    answered = in_scope[Outcome.EQUAL] + in_scope[Outcome.UNDETERMINED]
    total = in_scope.total()
    report.say(f"In scope: {answered} of {total} queries are answered correctly ({answered / max(total, 1):.1%}).")
