"""Runs the SQL engine's sqllogictest files through the listener, each on a new node."""

from pathlib import Path

import postgres as logic
import psycopg
import pytest
from node import collect_notices, running_node, session

FILES = sorted((Path(logic.__file__).parent / "queries").glob("*.slt"))
ENGINES = {"postgresql", "ottla"}
# The expected result needs the fixed clock of the engine's own runner.
FIXED_CLOCK = "SELECT NOW(), CURRENT_DATE"


def check(connection: psycopg.Connection, record: logic.Record, notices: list[str]) -> None:
    match record.header:
        case ["statement", "ok"]:
            connection.execute(record.sql)
        case ["statement", "error", *words]:
            with pytest.raises(psycopg.Error) as raised:
                connection.execute(record.sql)
            assert " ".join(words) in f"{raised.value.sqlstate}: {raised.value}"
        case _:
            notices.clear()
            assert [" ".join(row) for row in logic.run_query(connection, record)] == record.expected
            reported = [line.removeprefix("reported").strip() for line in record.lines if line.startswith("reported")]
            assert bool(notices) == bool(reported), notices
            assert all(text in "\n".join(notices) for text in reported), notices


@pytest.mark.parametrize("path", FILES, ids=lambda path: path.stem)
def test_file_passes(path: Path, tmp_path: Path) -> None:
    records = [record for block in logic.read_blocks(path) if (record := logic.parse(block, ENGINES)) and record.sql != FIXED_CLOCK]
    assert records
    failures = []
    with running_node(tmp_path, 4) as place, session(place) as connection:
        notices = collect_notices(connection)
        for record in records:
            try:
                check(connection, record, notices)
            except (AssertionError, ValueError, psycopg.Error, pytest.fail.Exception) as error:
                failures.append(f"{record.sql}\n=> {error}")
    if failures:
        pytest.fail("\n\n".join(failures), pytrace=False)
