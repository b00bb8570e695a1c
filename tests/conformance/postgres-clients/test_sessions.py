"""Behavior that PostgreSQL cannot judge: subscriptions, writes without transactions, loads, and several servers."""

import threading
import uuid
from collections.abc import Iterator

import psycopg
import pytest
from conftest import Place
from harness import BINARY, TIMEOUT_SECONDS, OttlaProcess, eventually, properties, run
from node import PORT, collect_notices, connect, create_stream, running_node, session
from postgres_server import postgres_tool
from psycopg.rows import dict_row
from psycopg.types.json import Jsonb

CLEAN_CSV = 'id,name\n1,Zoë\n2,"a, b"\n'
ROWS = [(1, "Zoë"), (2, "a, b")]


@pytest.fixture(scope="module")
def place(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Place]:
    with running_node(tmp_path_factory.mktemp("node"), 5) as place:
        yield place


@pytest.fixture
def connection(place: Place) -> Iterator[psycopg.Connection]:
    with session(place) as connection:
        yield connection


@pytest.fixture
def stream(connection: psycopg.Connection) -> str:
    name = f"stream_{connection.info.backend_pid}"
    create_stream(connection, name, "id INT, name STRING")
    return name


def load(connection: psycopg.Connection, stream: str, data: bytes, options: str = "") -> None:
    with connection.cursor().copy(f"COPY {stream} FROM STDIN (FORMAT csv, HEADER{options})") as copy:
        copy.write(data)


@pytest.mark.parametrize(
    ("data", "options"),
    [
        (CLEAN_CSV.encode(), ""),
        (CLEAN_CSV.replace("\n", "\r\n").encode("utf-8-sig"), ""),
        (CLEAN_CSV.replace("\n", "\r").encode(), ""),
        (CLEAN_CSV.encode("utf-16"), ""),
        (CLEAN_CSV.encode("cp1252"), ", ENCODING 'WIN1252'"),
        ("id;name\n1;Zoë\n\n2;a, b".encode(), ", DELIMITER ';'"),
    ],
)
def test_files_load_as_spreadsheets_save_them(connection: psycopg.Connection, stream: str, data: bytes, options: str) -> None:
    load(connection, stream, data, options)
    assert connection.execute(f"SELECT * FROM {stream} ORDER BY id").fetchall() == ROWS


@pytest.mark.parametrize(
    ("data", "expected", "written"),
    [
        (b"id,name\n1,a\n2,b\nthree,c\n4,d\n", ["line 4", "column id", "2 rows were written"], 2),
        (b'id,name\n1,"a\nb"\n2\n', ["line 4", '"name"', "1 row was written"], 1),
        (b"id;name\n1;a\n", ["line 1", "DELIMITER", "No rows"], 0),
        (b"name,id\n7,1\n", ["line 1", "order", "No rows"], 0),
        (CLEAN_CSV.encode("cp1252"), ["line 2", "ENCODING", "No rows"], 0),
    ],
)
def test_load_stops_at_a_bad_row(connection: psycopg.Connection, stream: str, data: bytes, expected: list[str], written: int) -> None:
    with pytest.raises(psycopg.Error) as raised:
        load(connection, stream, data)
    assert all(text in str(raised.value) for text in expected), raised.value
    assert connection.execute(f"SELECT COUNT(*) FROM {stream}").fetchone() == (written,)


def test_rollback_fails_only_after_a_write(place: Place, stream: str) -> None:
    with session(place, autocommit=False) as connection:
        connection.execute(f"SELECT * FROM {stream}")
        connection.rollback()
        connection.execute(f"INSERT INTO {stream} VALUES (%s, %s)", [1, "kept"])
        with pytest.raises(psycopg.errors.FeatureNotSupported, match="already taken effect"):
            connection.rollback()
        assert connection.execute(f"SELECT name FROM {stream}").fetchall() == [("kept",)]


def test_failed_batch_reports_its_earlier_writes(connection: psycopg.Connection, stream: str) -> None:
    with pytest.raises(psycopg.Error, match="2 statements have already taken effect"):
        connection.cursor().executemany(f"INSERT INTO {stream} (id) VALUES (%s)", [["1"], ["2"], ["three"]])
    with pytest.raises(psycopg.Error) as raised:
        connection.execute(f"INSERT INTO {stream} (id) VALUES (%s)", ["three"])
    assert "taken effect" not in str(raised.value)


def test_insert_from_a_query_must_ask_for_a_persistent_query(connection: psycopg.Connection, stream: str) -> None:
    create_stream(connection, f"{stream}_copy", "id INT, name STRING")
    with pytest.raises(psycopg.errors.FeatureNotSupported, match="EMIT CHANGES"):
        connection.execute(f"INSERT INTO {stream}_copy SELECT * FROM {stream}")
    connection.execute(f"INSERT INTO {stream}_copy SELECT * FROM {stream} EMIT CHANGES")


def test_unquoted_name_finds_the_spelling_of_each_source(connection: psycopg.Connection, stream: str) -> None:
    create_stream(connection, f"{stream}_mixed", "`Id` INT")
    connection.execute(f"INSERT INTO {stream} (id) VALUES (1), (2); INSERT INTO {stream}_mixed VALUES (2)")
    assert connection.execute(f"SELECT id FROM {stream} WHERE id IN (SELECT m.id FROM {stream}_mixed m)").fetchall() == [(2,)]
    assert connection.cursor(row_factory=dict_row).execute(f"SELECT id FROM {stream}_mixed").fetchall() == [{"Id": 2}]


def test_topics_that_differ_in_case_have_different_names(place: Place, connection: psycopg.Connection) -> None:
    for topic in ("logs", "LOGS"):
        options = ["--bootstrap-server", f"{place.host}:9092", "--topic", topic]
        run(BINARY, "console-producer", *options, stdin=f'{{"origin": "{topic}"}}\n', timeout=TIMEOUT_SECONDS)
    for name, topic in [("logs", "logs"), ('"logs"', "logs"), ('"LOGS"', "LOGS")]:
        assert connection.execute(f"SELECT origin FROM {name}").fetchall() == [(topic,)]
    listed = connection.execute("SELECT tablename FROM pg_tables WHERE tablename ILIKE 'logs' ORDER BY 1")
    assert listed.fetchall() == [("LOGS",), ("logs",)]


def test_subscription_does_not_hide_a_column(connection: psycopg.Connection) -> None:
    create_stream(connection, "flags", "deleted BOOLEAN")
    connection.execute("INSERT INTO flags VALUES (TRUE)")
    cursor = connection.cursor(row_factory=dict_row)
    assert cursor.execute("SUBSCRIBE flags LIMIT 1").fetchall() == [{"deleted": True, "_deleted": False}]


def test_psql_describes_a_stream_in_detail(place: Place, stream: str) -> None:
    output = run(postgres_tool("psql")[-1], "-X", "-h", place.host, "-p", str(PORT), "-c", f"\\d+ {stream}", timeout=TIMEOUT_SECONDS)
    assert "integer" in output


def test_timestamp_parameter_ignores_its_offset(connection: psycopg.Connection) -> None:
    notices = collect_notices(connection)
    for offset in ["", "Z", "+02:00", "-05:00"]:
        query = "SELECT TIMESTAMP '2026-01-31 10:00:00' = %s"
        assert connection.execute(query, [f"2026-01-31 10:00:00{offset}"]).fetchone() == (True,)
    assert not notices


def test_row_that_cannot_be_computed_is_an_error_unless_it_is_skipped(connection: psycopg.Connection) -> None:
    with pytest.raises(psycopg.errors.DivisionByZero):
        connection.execute("SELECT 1 / 0")
    notices = collect_notices(connection)
    connection.execute("SET ottla.on_error = 'skip'")
    assert connection.execute("SELECT 1 / 0").fetchall() == []
    assert "by zero" in notices[0]


def test_subscription_sends_changes_until_it_is_canceled(place: Place, connection: psycopg.Connection, stream: str) -> None:
    connection.execute(f"CREATE MATERIALIZED VIEW {stream}_once AS SELECT id FROM {stream} GROUP BY id HAVING COUNT(*) = 1")
    connection.execute(f"INSERT INTO {stream} VALUES (1, 'first')")
    with session(place) as subscriber:
        rows = subscriber.cursor().stream(f"SUBSCRIBE {stream}_once")
        assert next(rows) == (1, False)
        connection.execute(f"INSERT INTO {stream} VALUES (1, 'second')")
        assert next(rows) == (1, True)
        threading.Thread(target=subscriber.cancel_safe).start()
        with pytest.raises(psycopg.errors.QueryCanceled):
            next(rows)
        assert subscriber.execute("SELECT 1").fetchone() == (1,)


def test_documents_and_uuids_keep_their_types(connection: psycopg.Connection) -> None:
    connection.execute("CREATE STREAM docs (id UUID, doc JSONB) WITH (KAFKA_TOPIC='docs', PARTITIONS=1, VALUE_FORMAT='PROTOBUF_NOSR')")
    row = (uuid.uuid4(), {"a": 1, "b": 2})
    connection.execute("INSERT INTO docs VALUES (%s, %s), (NULL, NULL)", [row[0], Jsonb(row[1])])
    assert connection.execute("SELECT id, doc FROM docs").fetchall() == [row, (None, None)]
    assert connection.execute("SELECT doc - %s FROM docs WHERE id = %s", ["a", row[0]]).fetchall() == [({"b": 2},)]
    median = "SELECT PERCENTILE_CONT(%s) WITHIN GROUP (ORDER BY (doc->'b')::INT) FROM docs"
    assert connection.execute(median, [0.5]).fetchall() == [(2.0,)]


def test_statement_timeout_ends_a_query(connection: psycopg.Connection, stream: str) -> None:
    connection.execute("SET statement_timeout = 200")
    with pytest.raises(psycopg.errors.QueryCanceled, match="timeout"):
        connection.execute(f"SELECT * FROM {stream} EMIT CHANGES")


def test_lookup_with_a_parameter_reaches_the_server_that_has_the_row(place: Place, connection: psycopg.Connection) -> None:
    settings = {
        "bootstrap.servers": f"{place.host}:9092",
        "listeners": f"http://{place.host}:8089",
        "ottla.sql.postgres.listener": f"{place.host}:{PORT + 1}",
        "ksql.streams.state.dir": "second-state",
    }
    (place.folder / "second.properties").write_text(properties(settings))
    server = place.add(OttlaProcess(place.folder, "sql-server", "second.properties", name="second"))
    server.start()
    connection.execute("CREATE STREAM words (word STRING) WITH (KAFKA_TOPIC='words', PARTITIONS=4, VALUE_FORMAT='JSON')")
    connection.execute("CREATE MATERIALIZED VIEW word_counts AS SELECT word, COUNT(*) AS times FROM words GROUP BY word")
    words = [f"it's ${{{number}}} $1" for number in range(20)]
    connection.cursor().executemany("INSERT INTO words VALUES (%s)", [[word] for word in words])

    def look_up_all(reader: psycopg.Connection) -> None:
        for word in words:
            assert reader.execute("SELECT * FROM word_counts WHERE word = %s", [word], prepare=True).fetchall() == [(word, 1)]

    with connect(f"{place.host}:{PORT + 1}") as second:
        eventually(lambda: look_up_all(connection))
        eventually(lambda: look_up_all(second))
    server.stop()
