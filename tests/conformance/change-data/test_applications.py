"""Schemas in the style of WordPress, Django and Rails reach both JDBC sinks and Iceberg through Avro, with their migrations.

The connectors have the settings of Debezium's tutorial. In a file of `applications`, the first paragraph runs before the snapshot, and
the targets are compared with the source after every paragraph. Nobody repeats the migrations in the sinks' databases.
"""

import json
import re
from collections.abc import Callable
from datetime import datetime, time, timedelta
from functools import partial
from pathlib import Path

import kinds
import pytest
from connect import AVRO, DefaultWorker, Worker
from databases import Database, MySql, Postgres, Postgres18
from harness import eventually
from readers import catalog
from servers import Node

SCRIPTS = sorted((Path(__file__).parent / "applications").glob("*.sql"))
SINKS = {
    "confluent": {
        "connector.class": "io.confluent.connect.jdbc.JdbcSinkConnector",
        "transforms": "route,unwrap",
        "transforms.unwrap.type": "io.debezium.transforms.ExtractNewRecordState",
        "pk.mode": "record_key",
        "auto.create": "true",
        "auto.evolve": "true",
    },
    "debezium": {
        "connector.class": "io.debezium.connector.jdbc.JdbcSinkConnector",
        "connection.username": "postgres",
        "transforms": "route",
        "primary.key.mode": "record_key",
        "schema.evolution": "basic",
    },
}
COMMON_SINK_SETTINGS = {
    "insert.mode": "upsert",
    "delete.enabled": "true",
    "transforms.route.type": "org.apache.kafka.connect.transforms.RegexRouter",
    "transforms.route.regex": r"([^.]+)\.([^.]+)\.([^.]+)",
    "transforms.route.replacement": "$3",
}
ZERO_DATE = "0000-00-00 00:00:00"
TUTORIAL_SOURCE_SETTINGS = {"database.hostname": "127.0.0.1", "topic.prefix": "dbserver1"}


@pytest.mark.parametrize("script", SCRIPTS, ids=lambda path: path.stem)
def test_applications(script, start):
    text = script.read_text()
    source = start(MySql if "mysql" in script.stem else Postgres18)
    if isinstance(source, Postgres):
        source.synchronize_with(start(Postgres18, source))
    source.create_database("shop")
    node = start(Node, None, "store", {})
    worker = start(DefaultWorker, node, AVRO)
    copy = start(Postgres)
    topics = {table: f"dbserver1.{source.namespace}.{table}" for table in re.findall(r"CREATE TABLE `?(\w+)[^;]*PRIMARY KEY", text)}
    for topic in topics.values():
        node.create(topic, "schema", partitions=1, write_mode="debezium")
    for name, settings in SINKS.items():
        copy.create_database(name)
        worker.create(name, copy.sink_config(name) | COMMON_SINK_SETTINGS | settings | {"topics": ",".join(topics.values())})

    done = ""
    with source.session() as session:
        for paragraph in text.split("\n\n"):
            session.execute(*re.sub(r"(?m)^--.*", "", paragraph).strip().removesuffix(";").split(";\n"))
            if not done:
                config = source.source_config(node.bootstrap) | TUTORIAL_SOURCE_SETTINGS | {"database.port": str(source.port)}
                worker.create("source", config)
            done += paragraph
            for table in (table for table in topics if re.search(rf"CREATE TABLE `?{table}\b", done)):
                expected = read_source(source, table)
                for name in SINKS:
                    wait_until_equal(worker, expected, partial(read, copy, name, table))
                wait_until_equal(worker, expected, partial(read_iceberg, node, topics[table]))
    source.stop()


def read(database: Database, name: str, table: str) -> list[dict]:
    with database.session(name) as session:
        return [{column.lower(): value for column, value in row.items()} for row in session.rows(f"SELECT * FROM {table}")]


def read_source(database: Database, table: str) -> list[dict]:
    """Applies the documented conversion of MySQL's zero date: null, or the epoch if the column is required."""
    query = f"SELECT LOWER(column_name) FROM information_schema.columns WHERE table_name = '{table}' AND is_nullable = 'NO'"
    with database.session() as session:
        zero = dict.fromkeys(session.values(query), kinds.EPOCH)
    rows = read(database, "shop", table)
    return [{name: zero.get(name) if value == ZERO_DATE else value for name, value in row.items()} for row in rows]


def read_iceberg(node: Node, topic: str) -> list[dict]:
    rows = catalog(node.catalog).load_table(("topics", topic)).scan().to_arrow().to_pylist()
    return [{column.lower(): value for column, value in row.items()} for row in rows]


def wait_until_equal(worker: Worker, expected: list[dict], read_target: Callable[[], list[dict]]) -> None:
    """Compares the source's columns. A target also keeps the columns that the source has dropped."""

    def comparable(rows: list[dict]) -> list[str]:
        return sorted(repr({name: normalize(row.get(name)) for name in expected[0]}) for row in rows)

    def has_failed_or_is_equal() -> None:
        if not any(map(worker.failure, worker.configs)):
            assert comparable(read_target()) == comparable(expected), read_target

    eventually(has_failed_or_is_equal, seconds=30)
    for name in worker.configs:
        assert not worker.failure(name), worker.failure(name)


def normalize(value: object) -> object:
    """Removes the differences between the types of drivers."""
    match value:
        case bool():
            return int(value)
        case datetime():
            return kinds.in_utc(value)
        case time() | timedelta():
            return kinds.duration("microseconds")(value) // timedelta(microseconds=1)
        case str() if re.match(r'\{("|\})|\[\]', value):
            return json.loads(value)
        case None | int() | float() | str() | bytes() | list() | dict():
            return value
    return str(value)
