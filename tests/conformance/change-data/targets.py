"""The targets of a pipeline. Each follows the topics of some tables, and returns its rows as Python values."""

import itertools
import json
from abc import ABC, abstractmethod
from collections.abc import Callable
from contextlib import suppress
from decimal import Decimal

import connect_json
import requests
import sql_json
from connect import JSON, Converter, Worker
from databases import Database
from harness import eventually
from node import SqlNode
from pyiceberg.exceptions import NoSuchTableError
from servers import PATIENCE
from tables import Table

# Returns the topics with a table's rows. There are several if the source lists the table's partitions.
Topics = Callable[[Table], list[str]]


class TargetError(Exception):
    """A target has failed permanently, so waiting for its rows is pointless."""


class Target(ABC):
    name: str

    def covers(self, table: Table) -> bool:
        return True

    def has_iceberg_types(self, table: Table) -> bool:
        """Returns true if the values are compared by `Column.iceberg_kind`."""
        return False

    @abstractmethod
    def follow(self, table: Table) -> None:
        """Starts to follow the table's topic. It is called again when the table's columns have changed."""

    @abstractmethod
    def rows(self, table: Table) -> list[dict]: ...


class JdbcSink(Target):
    """Confluent's sink. Its tables are in a second server, and either have the source's definitions or are created by the sink."""

    def __init__(self, worker: Worker, server: Database, topics: Topics, database: str, creates_tables: bool) -> None:
        self.worker = worker
        self.server = server
        self.topics = topics
        self.creates_tables = creates_tables
        self.database = database
        self.name = f"JDBC sink ({database})"
        server.create_database(database)

    def covers(self, table: Table) -> bool:
        keeps_names = self.worker.converter.keeps_names
        if self.creates_tables:
            return table.can_be_created and (keeps_names or not table.has_structs)
        return keeps_names or not table.has_logical_types

    def follow(self, table: Table) -> None:
        connector = f"{self.database}-{table.name}"
        if connector in self.worker.configs:
            return
        if not self.creates_tables:
            with self.server.session(self.database) as session:
                session.execute(*table.statements())
        config = {"topics": ",".join(self.topics(table)), "insert.mode": "upsert", "delete.enabled": "true"}
        self.worker.create(connector, config | self.config(table))

    def config(self, table: Table) -> dict[str, str]:
        unwrap = {"transforms": "row", "transforms.row.type": "io.debezium.transforms.ExtractNewRecordState"}
        return {
            "connector.class": "io.confluent.connect.jdbc.JdbcSinkConnector",
            **self.server.sink_config(self.database),
            **({} if table.is_polled else unwrap),
            "table.name.format": table.name,
            "pk.mode": "record_key",
            "auto.create": str(self.creates_tables).lower(),
            "auto.evolve": "true",
        }

    def rows(self, table: Table) -> list[dict]:
        if trace := self.worker.failure(f"{self.database}-{table.name}"):
            raise TargetError(trace)
        return self.server.read(self.database, table)


class DebeziumSink(JdbcSink):
    """Debezium's sink, which reads whole events. It shares its conversions with Confluent's, so it gets only some tables."""

    def __init__(self, worker: Worker, server: Database, topics: Topics, names: set[str]) -> None:
        super().__init__(worker, server, topics, "debezium", creates_tables=True)
        self.names = names

    def covers(self, table: Table) -> bool:
        return table.name in self.names and super().covers(table)

    def config(self, table: Table) -> dict[str, str]:
        connection = self.server.sink_config(self.database)
        return {
            "connector.class": "io.debezium.connector.jdbc.JdbcSinkConnector",
            "connection.url": connection["connection.url"],
            "connection.username": connection["connection.user"],
            "collection.name.format": table.name,
            "primary.key.mode": "record_key",
            "schema.evolution": "basic",
        }


class SqlTable(Target):
    """Tables of the node's SQL server, read by pull queries."""

    name = "SQL"

    def __init__(self, node: SqlNode, topics: Topics, converter: Converter) -> None:
        self.node = node
        self.topics = topics
        self.numbers = itertools.count(1)
        self.format = converter.sql_format
        self.names: dict[str, str] = {}
        self.connect_schemas: dict[str, dict] = {}

    def covers(self, table: Table) -> bool:
        return not table.is_polled and len(self.topics(table)) == 1

    def follow(self, table: Table) -> None:
        if table.name in self.names:
            self.execute(f"DROP TABLE {self.names[table.name]};")
        name = self.names[table.name] = f"{table.name}_{next(self.numbers)}"
        (topic,) = self.topics(table)
        if self.format:
            definition = f"WITH (KAFKA_TOPIC='{topic}', FORMAT='{self.format}')"
        else:
            schema = self.connect_schemas[table.name] = eventually(lambda: self.current_schema(topic, table))
            columns = f"id STRING PRIMARY KEY, payload STRUCT<after {connect_json.sql_type(schema)}>"
            definition = f"({columns}) WITH (KAFKA_TOPIC='{topic}', KEY_FORMAT='KAFKA', VALUE_FORMAT='JSON')"
        self.execute(f"CREATE SOURCE TABLE {name} {definition};")

    def current_schema(self, topic: str, table: Table) -> dict:
        names = {"id", *(column.name for column in table.columns)}
        schemas = (connect_json.row_schema(json.loads(record.value())) for record in self.node.records(topic) if record.value())
        return next(schema for schema in schemas if {field["field"] for field in schema["fields"]} == names)

    def execute(self, statement: str) -> None:
        response = requests.post(f"{self.node.sql}/ksql", json={"ksql": statement}, timeout=PATIENCE)
        if not response.ok:
            raise TargetError(response.text)

    def rows(self, table: Table) -> list[dict]:
        query = f"SELECT {'after' if self.format else 'payload->after'} FROM {self.names[table.name]};"
        response = requests.post(f"{self.node.sql}/query-stream", json={"sql": query}, timeout=PATIENCE)
        if not response.ok:
            raise requests.HTTPError(response.text)
        header, *lines = (json.loads(line, parse_float=Decimal) for line in response.content.splitlines() if line)
        if lines and not isinstance(lines[-1], list):
            raise requests.HTTPError(lines[-1])
        if self.format:
            row_type = sql_json.parse_type(header["columnTypes"][0])
            return [sql_json.decode(after, row_type) for (after,) in lines if after]
        return [connect_json.decode(after, self.connect_schemas[table.name]) for (after,) in lines if after]


class IcebergTable(Target):
    """The Iceberg tables of the topics, as one engine reads them.

    JSON without a registry has no columns in Iceberg. Its table has the latest value of each key, which is decoded here.
    """

    def __init__(self, engine: str, read: Callable[[str], list[dict]], topics: Topics, converter: Converter) -> None:
        self.name = f"Iceberg ({engine})"
        self.read = read
        self.topics = topics
        self.is_raw = converter is JSON
        self.keeps_names = converter.keeps_names

    def has_iceberg_types(self, table: Table) -> bool:
        return not self.is_raw and (self.keeps_names or not table.has_logical_types)

    def follow(self, table: Table) -> None:
        """The topic's settings have already enabled the table."""

    def rows(self, table: Table) -> list[dict]:
        rows = []
        for topic in self.topics(table):
            # A topic has no table before its first record.
            with suppress(NoSuchTableError):
                rows += self.read(topic)
        for row in rows:
            del row["kafka"]
            if error := row.pop("kafka_error", None):
                raise TargetError(f"bad record: {error['reason']}")
        if not self.is_raw:
            return rows
        values = [json.loads(row["value"]) for row in rows]
        if table.is_polled:
            return [connect_json.decode(value["payload"], value["schema"]) for value in values]
        # A delete event is the latest value of its key until the tombstone arrives.
        events = (event for event in values if event["payload"]["after"])
        return [connect_json.decode(event["payload"]["after"], connect_json.row_schema(event)) for event in events]
