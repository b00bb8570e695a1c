"""The targets of a pipeline. Each follows the topics of some tables, and returns its rows as Python values."""

import json
from abc import ABC, abstractmethod
from collections.abc import Callable
from decimal import Decimal

import connect_json
import requests
import sql_json
from connect import JSON, Converter, Worker
from databases import Database
from node import SqlNode
from servers import PATIENCE
from tables import Table

Topic = Callable[[Table], str]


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
        """Starts to follow the table's topic. It is called again when the topic has a new column."""

    @abstractmethod
    def rows(self, table: Table) -> list[dict]: ...


class JdbcSink(Target):
    """Tables in a second server, which either have the source's definitions or are created by the sink."""

    def __init__(self, worker: Worker, server: Database, topic: Topic, creates_tables: bool) -> None:
        self.worker = worker
        self.server = server
        self.topic = topic
        self.creates_tables = creates_tables
        self.database = "created" if creates_tables else "declared"
        self.name = f"JDBC sink ({self.database} table)"
        server.create_database(self.database)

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
        config = {
            "connector.class": "io.confluent.connect.jdbc.JdbcSinkConnector",
            "topics": self.topic(table),
            "table.name.format": table.name,
            "transforms": "row",
            "transforms.row.type": "io.debezium.transforms.ExtractNewRecordState",
            "transforms.row.delete.tombstone.handling.mode": "delete-to-tombstone",
            "transforms.row.replace.null.with.default": "false",
            "replace.null.with.default": "false",
            "insert.mode": "upsert",
            "pk.mode": "record_key",
            "delete.enabled": "true",
            "auto.create": str(self.creates_tables).lower(),
            "auto.evolve": "true",
        }
        self.worker.create(connector, config | self.server.sink_config(self.database))

    def rows(self, table: Table) -> list[dict]:
        if trace := self.worker.failure(f"{self.database}-{table.name}"):
            raise TargetError(trace)
        return self.server.read(self.database, table)


class SqlTable(Target):
    """Tables of the node's SQL server, read by pull queries."""

    name = "SQL"

    def __init__(self, node: SqlNode, topic: Topic, converter: Converter) -> None:
        self.node = node
        self.topic = topic
        self.format = converter.sql_format
        self.names: dict[str, str] = {}
        self.connect_schemas: dict[str, dict] = {}

    def covers(self, table: Table) -> bool:
        # A row is the latest record of its key, as in ksqlDB, so SQL needs REPLICA IDENTITY FULL for large values.
        return not table.has_placeholders

    def follow(self, table: Table) -> None:
        name = self.names[table.name] = f"{table.name}_{len(table.columns)}"
        topic = self.topic(table)
        if self.format:
            definition = f"WITH (KAFKA_TOPIC='{topic}', FORMAT='{self.format}')"
        else:
            # Columns are only added, so the widest schema is the latest one, whichever partition has it.
            values = (json.loads(record.value()) for record in self.node.records(topic) if record.value())
            schema = max(map(connect_json.row_schema, values), key=lambda schema: len(schema["fields"]))
            self.connect_schemas[table.name] = schema
            columns = f"id STRING PRIMARY KEY, payload STRUCT<after {connect_json.sql_type(schema)}>"
            definition = f"({columns}) WITH (KAFKA_TOPIC='{topic}', KEY_FORMAT='KAFKA', VALUE_FORMAT='JSON')"
        statement = {"ksql": f"CREATE SOURCE TABLE {name} {definition};"}
        response = requests.post(f"{self.node.sql}/ksql", json=statement, timeout=PATIENCE)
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

    def __init__(self, engine: str, read: Callable[[str], list[dict]], topic: Topic, converter: Converter) -> None:
        self.name = f"Iceberg ({engine})"
        self.read = read
        self.topic = topic
        self.is_raw = converter is JSON
        self.keeps_names = converter.keeps_names

    def covers(self, table: Table) -> bool:
        return not (self.is_raw and table.has_placeholders)

    def has_iceberg_types(self, table: Table) -> bool:
        return not self.is_raw and (self.keeps_names or not table.has_logical_types)

    def follow(self, table: Table) -> None:
        """The topic's settings have already enabled the table."""

    def rows(self, table: Table) -> list[dict]:
        rows = self.read(self.topic(table))
        for row in rows:
            del row["kafka"]
            if error := row.pop("kafka_error", None):
                raise TargetError(f"bad record: {error['reason']}")
        if not self.is_raw:
            return rows
        envelopes = [json.loads(row["value"]) for row in rows]
        return [connect_json.decode(one["payload"]["after"], connect_json.row_schema(one)) for one in envelopes]
