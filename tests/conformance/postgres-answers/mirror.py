"""Copies PostgreSQL's tables and time zone to the server under test."""

import re
from typing import Any

import psycopg  # type: ignore[import-not-found, unused-ignore]
from servers import Answer, Subject
from syntax import words

RELATIONS = """SELECT oid, oid::regclass::text FROM pg_class
    WHERE relname = ANY (%s) AND relkind IN ('r', 'p', 'v', 'm') AND oid >= 16384 AND pg_table_is_visible(oid) ORDER BY relname"""
# A parent's constraints do not hold for the rows of the tables that inherit from it.
COLUMNS = """SELECT quote_ident(attname), format_type(atttypid, atttypmod), attnotnull AND NOT relhassubclass,
        EXISTS (SELECT FROM pg_index WHERE indrelid = attrelid AND indisprimary AND attnum = ANY (indkey)) AND NOT relhassubclass
    FROM pg_attribute JOIN pg_class ON pg_class.oid = attrelid WHERE attrelid = %s AND attnum > 0 AND NOT attisdropped ORDER BY attnum"""


def mirror_zone(reference: Any, subject: Subject) -> list[str]:
    """Sets the subject's time zone to PostgreSQL's. Returns a description of each failure."""
    zone = reference.info.parameter_status("TimeZone")
    if zone == subject.zone:
        return []
    # PostgreSQL shows a zone that was set as a number in POSIX notation.
    offset = re.fullmatch(r"<([-+]\d\d(?::\d\d)?)>.*", zone)
    sql = f"SET TIME ZONE INTERVAL '{(offset[1] + ':00')[:6]}' HOUR TO MINUTE" if offset else f"SET TIME ZONE '{zone}'"
    answer = subject.execute(sql)
    if answer.state and offset:
        answer = subject.execute(f"SET TIME ZONE '{zone}'")
    if answer.state:
        return [f"{sql}: {answer.state} {answer.message}"]
    subject.zone = zone
    return []


def mirror_tables(reference: Any, subject: Subject, sql: str) -> list[str]:
    """Copies each table or view that `sql` names, if it has changed. Returns a description of each failure."""
    failures = []
    for oid, name in reference.execute(RELATIONS, [list(words(sql))]).fetchall():
        try:
            with reference.transaction(force_rollback=True), reference.cursor().copy(f"COPY (SELECT * FROM {name}) TO STDOUT") as copy:
                rows = b"".join(copy)
        except psycopg.Error as error:
            if subject.tables.pop(name, None):
                subject.execute(f"DROP TABLE {name}")
            failures.append(f"PostgreSQL cannot read {name}: {error}")
            continue
        create = f"CREATE TABLE {name} ({columns(reference, oid)})"
        known = subject.tables.get(name)
        answer = known[2] if known and known[:2] == (create, rows) else replace_table(subject, name, create, rows)
        if answer.state:
            failures.append(f"{create}: {answer.state} {answer.message}")
    return failures


def columns(reference: Any, oid: int) -> str:
    found = reference.execute(COLUMNS, [oid]).fetchall()
    parts = [f"{name} {re.sub(r'^name\b', 'text', kind)}{' NOT NULL' if is_required else ''}" for name, kind, is_required, _ in found]
    if key := [name for name, _, _, is_key in found if is_key]:
        parts.append(f"PRIMARY KEY ({', '.join(key)})")
    return ", ".join(parts)


def replace_table(subject: Subject, name: str, create: str, rows: bytes) -> Answer:
    known = subject.tables.pop(name, None)
    answer = subject.execute(f"DROP TABLE {name}") if known and not known[2].state else Answer()
    if not answer.state:
        answer = subject.execute(create)
    if not answer.state and rows:
        answer = subject.execute(f"COPY {name} FROM STDIN", rows)
        if answer.state:
            # A query must not see part of the rows.
            subject.execute(f"DROP TABLE {name}")
    subject.tables[name] = (create, rows, answer)
    return answer
