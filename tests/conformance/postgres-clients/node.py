"""A node with a SQL server and its PostgreSQL listener."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import psycopg
from conftest import Place
from harness import properties

PORT = 5439
# PostgreSQL has no processing log to list.
NO_PROCESSING_LOG = {f"ksql.logging.processing.{kind}.auto.create": "false" for kind in ("stream", "topic")}


@contextmanager
def running_node(folder: Path, number: int, sql: Mapping[str, object] = {}, node: Mapping[str, object] = {}) -> Iterator[Place]:
    """Starts a node on the loopback address with this number. `sql` and `node` are additional settings."""
    with Place(folder, number) as place:
        (folder / "sql.properties").write_text(properties({**NO_PROCESSING_LOG, **sql}))
        settings = {
            "listeners": "PLAINTEXT://localhost:9092",
            "ottla.sql.listener": "localhost:8088",
            "ottla.sql.postgres.listener": f"localhost:{PORT}",
            "ottla.sql.config": "sql.properties",
            **node,
        }
        place.start_nodes([f"--override={name}={value}" for name, value in settings.items()])
        yield place


def connect(address: str, **options: Any) -> psycopg.Connection:
    return psycopg.connect(f"postgresql://postgres@{address}/postgres", **{"autocommit": True, "prepare_threshold": None, **options})


def session(place: Place, **options: Any) -> psycopg.Connection:
    return connect(f"{place.host}:{PORT}", **options)


def create_stream(connection: psycopg.Connection, name: str, columns: str) -> None:
    connection.execute(f"CREATE STREAM {name} ({columns}) WITH (KAFKA_TOPIC='{name}', PARTITIONS=1, VALUE_FORMAT='JSON')")


def collect_notices(connection: psycopg.Connection) -> list[str]:
    """Returns a list to which the connection appends each notice."""
    notices: list[str] = []
    connection.add_notice_handler(lambda notice: notices.append(notice.message_primary or ""))
    return notices
