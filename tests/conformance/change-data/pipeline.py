"""One database, one converter and all targets, and the check that the targets equal the database."""

import time
from collections.abc import Callable
from functools import partial
from random import Random

import changing_tables
import comparison
import duckdb
import psycopg
import pymysql
import requests
from connect import JSON, PROTOBUF, Converter, DefaultWorker
from databases import Database
from harness import eventually
from markers import Markers
from node import SqlNode
from partitions import partitions_of
from proxy import Proxy
from readers import catalog
from spark import Spark
from tables import Table
from targets import DebeziumSink, IcebergTable, JdbcSink, SqlTable, Target, TargetError
from workload import Workload

# These tables are captured but have no targets. The snapshot reads the gate first, and can be held there. The ballast
# makes a transaction large enough to cut the connection inside it.
GATE = "a_gate"
BALLAST = "ballast"

POLL_SECONDS = 0.3
# The errors of a target whose table does not exist yet, or whose server is still starting.
NOT_READY = (psycopg.errors.UndefinedTable, pymysql.ProgrammingError, requests.RequestException)


class Pipeline:
    def __init__(self, start: Callable, database: type[Database], converter: Converter, random: Random, settle_seconds: float) -> None:
        """Starts the servers and creates the tables. `start` runs a process until the end of the test."""
        self.start = start
        self.converter = converter
        self.random = random
        self.settle_seconds = settle_seconds
        self.partition_count = random.choice([1, 3])
        self.primary = start(database)
        self.proxy = Proxy(self.primary.port)
        self.node = start(SqlNode)
        self.worker = start(DefaultWorker, self.node, converter)
        changing = changing_tables.tables(self.primary)
        # A repeated field of Protobuf cannot be null or contain a null.
        self.tables = self.primary.tables(has_null_arrays=converter is not PROTOBUF) + changing
        self.partitions = partitions_of(self.primary, self.table("readings"), random)
        self.workload = Workload(random, self.tables)
        self.create_tables()
        (ballast,) = self.topics(Table(BALLAST))
        self.markers = Markers(self.node, ballast)

        copy = start(database)
        self.targets: list[Target] = [
            JdbcSink(self.worker, copy, self.topics, "declared", creates_tables=False),
            JdbcSink(self.worker, copy, self.topics, "created", creates_tables=True),
            DebeziumSink(self.worker, copy, self.topics, {"large_values", *(table.name for table in changing)}),
            SqlTable(self.node, self.topics, converter),
            IcebergTable("pyiceberg", self.read_with_pyiceberg, self.topics, converter),
        ]
        self.differences = comparison.Differences()
        # The names of the targets and tables that have differed, which are not compared again.
        self.failed: set[tuple[str, str]] = set()
        self.compared_values = 0

    def close(self) -> None:
        self.markers.close()
        self.proxy.close()

    def note(self, text: str) -> None:
        """Prints a detail of the current event, for the report of a failure."""
        print(f"  {text}", flush=True)

    def table(self, name: str) -> Table:
        return next(table for table in self.tables if table.name == name)

    def topics(self, table: Table) -> list[str]:
        if table.is_polled:
            return [f"polled.{table.name}"]
        return [f"cdc.{self.primary.namespace}.{name}" for name in self.relations(table)]

    def relations(self, table: Table) -> list[str]:
        return self.partitions.relations() if table.is_partitioned else [table.name]

    def create_tables(self) -> None:
        self.primary.create_database("shop")
        with self.primary.session() as session:
            session.execute(f"CREATE TABLE {GATE} (id INT PRIMARY KEY)", f"INSERT INTO {GATE} VALUES (1)")
            session.execute(f"CREATE TABLE {BALLAST} (id INT PRIMARY KEY, filler TEXT)")
            for table in self.tables:
                if table.is_partitioned:
                    self.partitions.create_table(session)
                else:
                    session.execute(*table.statements())
        mode = "raw" if self.converter is JSON else "schema"
        for table in self.tables:
            write_mode = "upsert" if mode == "raw" or table.is_polled else "debezium"
            for topic in self.topics(table):
                self.node.create(topic, mode, partitions=self.partition_count, write_mode=write_mode)

    def start_source(self, settings: dict[str, str] | None = None) -> None:
        """Creates or updates the connector that reads the database's log."""
        listed = [table for table in self.tables if table.is_listed and not table.is_polled]
        names = [GATE, BALLAST, *(name for table in listed for name in self.relations(table))]
        config = {
            "database.hostname": "127.0.0.1",
            "database.port": str(self.proxy.port),
            "topic.prefix": "cdc",
            "table.include.list": ",".join(f"{self.primary.namespace}.{name}" for name in names),
        }
        self.worker.create("source", config | self.primary.source_config(self.node.bootstrap) | (settings or {}))

    def start_polling(self) -> None:
        config = {
            "connector.class": "io.confluent.connect.jdbc.JdbcSourceConnector",
            "table.whitelist": ",".join(table.name for table in self.tables if table.is_polled),
            "topic.prefix": "polled.",
            "mode": "incrementing",
            "incrementing.column.name": "id",
            "transforms": "key",
            "transforms.key.type": "org.apache.kafka.connect.transforms.ValueToKey",
            "transforms.key.fields": "id",
        }
        self.worker.create("polling", config | self.primary.sink_config("shop", self.proxy.port))

    def wait_for(self, condition: Callable[[], object]) -> None:
        """Waits for a condition that depends on the source connector, unless the connector fails."""
        eventually(lambda: bool(self.worker.failure("source") or condition()))
        self.check_source()

    def check_source(self) -> None:
        for name in ("source", "polling"):
            trace = self.worker.failure(name)
            assert not trace, f"the connector {name} failed: {trace}"

    def wait_for_source(self) -> None:
        """Waits until the source has finished any initial snapshot and has written all earlier changes to the topics."""
        # The first row can be part of a snapshot. The second row is inserted after that snapshot has started.
        for _ in range(2):
            self.wait_for_marker()

    def wait_for_marker(self) -> None:
        key = next(self.workload.ids)
        with self.primary.session() as session:
            session.execute(f"INSERT INTO {BALLAST} VALUES ({key}, 'marker {key}.')")
        self.wait_for(partial(self.markers.has_arrived, f"marker {key}."))

    def follow(self, table: Table) -> None:
        if not table.is_listed:
            return
        # SQL takes the columns from a record, so the topic needs one with the current definition.
        with self.primary.session() as session:
            self.workload.insert(session, table)
        self.wait_for_marker()
        for target in self.targets:
            if target.covers(table):
                try:
                    target.follow(table)
                except TargetError as error:
                    self.fail(target, table, "setup", error)

    def read_with_pyiceberg(self, topic: str) -> list[dict]:
        return catalog(self.node.catalog).load_table(("topics", topic)).scan().to_arrow().to_pylist()

    def other_engines(self, duck: duckdb.DuckDBPyConnection, spark: Spark | None) -> list[Target]:
        def read_with_duckdb(topic: str) -> list[dict]:
            location = catalog(self.node.catalog).load_table(("topics", topic)).metadata_location
            return duck.sql(f"SELECT * FROM iceberg_scan('{location}')").to_arrow_table().to_pylist()

        def read_with_spark(topic: str) -> list[dict]:
            exists = catalog(self.node.catalog).table_exists(("topics", topic))
            return spark.read(self.node.catalog, topic) if exists else []

        engines = {"DuckDB": read_with_duckdb} | ({"Spark": read_with_spark} if spark else {})
        return [IcebergTable(name, read, self.topics, self.converter) for name, read in engines.items()]

    def check(self, event: str, more_targets: list[Target]) -> None:
        """Inserts a last row into each table, waits until each target equals the source, and records the differences that remain."""
        self.wait_for_source()
        with self.primary.session() as session:
            self.workload.insert_everywhere(session)
        source = {table.name: self.primary.read("shop", table) for table in self.tables if table.is_listed}
        # Partitions, automatic snapshots and polls do not follow the order of the log, so no row proves that a target is up to date.
        deadline = time.monotonic() + self.settle_seconds
        reported = len(self.differences.lines())
        for target in self.targets + more_targets:
            for table in self.tables:
                if table.is_listed and target.covers(table) and (target.name, table.name) not in self.failed:
                    try:
                        found = self.settled_differences(target, table, source[table.name], deadline)
                    except TargetError as error:
                        self.fail(target, table, event, error)
                        continue
                    self.compared_values += len(source[table.name]) * len(table.columns)
                    for subject, text in found:
                        self.add_difference(event, target, table, subject, text)
        for line in self.differences.lines()[reported:]:
            self.note(line)

    def settled_differences(self, target: Target, table: Table, expected: list[dict], deadline: float) -> list[tuple[str, str]]:
        while True:
            is_last = time.monotonic() > deadline
            try:
                found = list(comparison.compare(table, expected, target.rows(table), target.has_iceberg_types(table)))
            except NOT_READY as error:
                found = [("unreadable", str(error))]
            if not found or is_last:
                return found
            self.check_source()
            time.sleep(POLL_SECONDS)

    def add_difference(self, event: str, target: Target, table: Table, subject: str, text: str) -> None:
        self.failed.add((target.name, table.name))
        self.differences.add(event, target.name, table.name, subject, text)

    def fail(self, target: Target, table: Table, event: str, error: TargetError) -> None:
        text = " ".join(str(error).split())
        summary = text if len(text) < 600 else f"{text[:300]} ... {text[-300:]}"
        self.add_difference(event, target, table, f"failure of {target.name}", summary)
