"""One database, one converter and all targets, and the check that the targets equal the database."""

from collections.abc import Callable
from functools import partial
from random import Random

import comparison
import duckdb
import psycopg
import pymysql
import requests
from connect import JSON, JSON_SCHEMA, PROTOBUF, Converter, Worker
from databases import Database
from harness import attempts, eventually
from node import SqlNode
from proxy import Proxy
from pyiceberg.exceptions import NoSuchTableError
from readers import catalog
from servers import PATIENCE
from spark import Spark
from tables import Table
from targets import IcebergTable, JdbcSink, SqlTable, Target, TargetError
from workload import Workload

# These tables are captured but have no targets. The snapshot reads the gate first, and can be held there. The ballast
# makes a transaction large enough to cut the connection inside it.
GATE = "a_gate"
BALLAST = "ballast"

# The errors of a target whose table does not exist yet, or whose server is still starting.
NOT_READY = (NoSuchTableError, psycopg.errors.UndefinedTable, pymysql.ProgrammingError, requests.RequestException)


class Pipeline:
    def __init__(self, start: Callable, database: type[Database], converter: Converter, random: Random) -> None:
        """Starts the servers and creates the tables. `start` runs a process until the end of the test."""
        self.start = start
        self.converter = converter
        self.random = random
        self.partitions = random.choice([1, 3])
        self.primary = start(database)
        self.proxy = Proxy(self.primary.port)
        self.node = start(SqlNode)
        self.worker = start(Worker, self.node, converter)
        # A repeated field of Protobuf cannot be null or contain a null.
        self.tables = self.primary.tables(has_null_arrays=converter is not PROTOBUF)
        self.workload = Workload(random, self.tables)
        self.create_tables()

        copy = start(database)
        self.targets: list[Target] = [
            JdbcSink(self.worker, copy, self.topic, creates_tables=False),
            JdbcSink(self.worker, copy, self.topic, creates_tables=True),
            SqlTable(self.node, self.topic, converter),
            IcebergTable("pyiceberg", self.read_with_pyiceberg, self.topic, converter),
        ]
        self.differences = comparison.Differences()
        self.failed: set[tuple[str, str]] = set()
        self.compared_values = 0

    def topic(self, table: Table) -> str:
        return f"cdc.{self.primary.namespace}.{table.name}"

    def create_tables(self) -> None:
        self.primary.create_database("shop")
        with self.primary.session() as session:
            session.execute(f"CREATE TABLE {GATE} (id INT PRIMARY KEY)", f"INSERT INTO {GATE} VALUES (1)")
            session.execute(f"CREATE TABLE {BALLAST} (id INT PRIMARY KEY, filler TEXT)")
            for table in self.tables:
                session.execute(*table.statements())
        mode, write_mode = ("raw", "upsert") if self.converter is JSON else ("schema", "debezium")
        for table in self.tables:
            self.node.create(self.topic(table), mode, partitions=self.partitions, write_mode=write_mode)
        if self.converter is JSON_SCHEMA:
            # A new property of an open JSON Schema is not backward compatible, as in Confluent's registry.
            url = f"{self.node.registry}/config"
            eventually(lambda: requests.put(url, json={"compatibility": "NONE"}, timeout=PATIENCE).ok)

    def start_source(self) -> None:
        gate = f"{self.primary.namespace}.{GATE}"
        names = [GATE, BALLAST, *(table.name for table in self.tables)]
        config = {
            "database.hostname": "127.0.0.1",
            "database.port": str(self.proxy.port),
            "topic.prefix": "cdc",
            "table.include.list": ",".join(f"{self.primary.namespace}.{name}" for name in names),
            "snapshot.mode": "when_needed",
            "snapshot.select.statement.overrides": gate,
            f"snapshot.select.statement.overrides.{gate}": f"SELECT * FROM {gate} WHERE {self.primary.pass_gate}",
        }
        self.worker.create("source", config | self.primary.source_config(self.node.bootstrap))

    def wait_for(self, condition: Callable[[], object]) -> None:
        """Waits for a condition that depends on the source connector, unless the connector fails."""
        eventually(lambda: bool(self.worker.failure("source") or condition()))
        self.check_source()

    def check_source(self) -> None:
        trace = self.worker.failure("source")
        assert not trace, f"the source connector failed: {trace}"

    def wait_for_source(self) -> None:
        """Waits until the source has finished any snapshot and has written all earlier changes to the topics."""
        # The first row can be part of a snapshot. The second row is inserted after that snapshot has started.
        for _ in range(2):
            key = next(self.workload.ids)
            with self.primary.session() as session:
                session.execute(f"INSERT INTO {BALLAST} VALUES ({key}, 'marker {key}.')")
            self.wait_for(partial(self.has_marker, f"marker {key}.".encode()))

    def has_marker(self, marker: bytes) -> bool:
        topic = self.topic(Table(BALLAST))
        return any(marker in (record.value() or b"") for record in self.node.records(topic))

    def follow(self, table: Table) -> None:
        for target in self.targets:
            if target.covers(table):
                try:
                    target.follow(table)
                except TargetError as error:
                    self.fail(target, table, "setup", error)

    def read_with_pyiceberg(self, topic: str) -> list[dict]:
        return catalog(self.node.catalog).load_table(("topics", topic)).scan().to_arrow().to_pylist()

    def other_engines(self, duck: duckdb.DuckDBPyConnection, spark: Spark) -> list[Target]:
        def read_with_duckdb(topic: str) -> list[dict]:
            location = catalog(self.node.catalog).load_table(("topics", topic)).metadata_location
            return duck.execute(f"SELECT * FROM iceberg_scan('{location}')").to_arrow_table().to_pylist()

        def read_with_spark(topic: str) -> list[dict]:
            return spark.read(self.node.catalog, topic)

        engines = {"DuckDB": read_with_duckdb, "Spark": read_with_spark}
        return [IcebergTable(name, read, self.topic, self.converter) for name, read in engines.items()]

    def check(self, event: str, more_targets: list[Target]) -> None:
        """Inserts a last row into each table, waits for it in each target, and records the differences."""
        self.wait_for_source()
        with self.primary.session() as session:
            last = self.workload.insert_everywhere(session)
        source = {table.name: self.primary.read("shop", table) for table in self.tables}
        for target in self.targets + more_targets:
            for table in self.tables:
                if not target.covers(table) or (target.name, table.name) in self.failed:
                    continue
                try:
                    rows, found = self.compare_up_to(last, target, table, source[table.name])
                except TargetError as error:
                    self.fail(target, table, event, error)
                    continue
                self.compared_values += len(rows) * len(table.columns)
                for subject, text in found:
                    self.differences.add(event, target.name, table.name, subject, text)

    def compare_up_to(
        self, last: int, target: Target, table: Table, expected: list[dict]
    ) -> tuple[list[dict], list[tuple[str, str]]]:
        """Returns the rows of a target that has caught up, and their differences from the source."""
        problem = None
        for _ in attempts(PATIENCE):
            try:
                rows = target.rows(table)
                if any(row["id"] == last for row in rows):
                    found = list(comparison.compare(table, expected, rows, target.has_iceberg_types(table)))
                    # With one partition, a target that has the last row has all earlier changes. With several, the
                    # other partitions may still be behind.
                    if self.partitions == 1 or not found:
                        return rows, found
                    problem = f"with {self.partitions} partitions, these differences remain: {found}"
                else:
                    problem = f"row {last} has not arrived"
            except NOT_READY as error:
                problem = error
            self.check_source()
        raise TargetError(f"timed out: {problem}")

    def fail(self, target: Target, table: Table, event: str, error: TargetError) -> None:
        self.failed.add((target.name, table.name))
        text = " ".join(str(error).split())
        summary = text if len(text) < 600 else f"{text[:300]} ... {text[-300:]}"
        self.differences.add(event, target.name, table.name, f"failure of {target.name}", summary)
