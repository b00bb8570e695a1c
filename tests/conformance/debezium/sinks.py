"""Cases and settings for the JDBC sink, and the table that a sink has written."""

import re
from typing import ClassVar

import intended
from cases import Case, SourceTable, unreadable
from confluent_kafka import Consumer, TopicPartition
from connect import Worker
from databases import Database, Postgres
from harness import eventually
from mysql_case import MySqlCase
from postgres_case import PostgresCase
from records import Event
from servers import PATIENCE
from tables import Column
from workers import DebeziumWorker, check_task

OPTIONS = {
    "quote.identifiers": ["true"],
    "batch.size": ["1", "7"],
    "truncate.enabled": ["true"],
    "collection.name.format": ["copy_${topic}", "Copy", "${source.table}"],
}
REFERENCE_SETTINGS = {
    # Ottla's result must equal that of applying one record at a time, whatever its own batch size.
    "batch.size": "1",
    # Debezium's sink fails on the header of a key change, if the default converter parses that header.
    "header.converter": "org.apache.kafka.connect.storage.StringConverter",
}


def writable(catalog: list[Column], excluded: dict[str, str]) -> list[Column]:
    return [column for column in catalog if column.kind is not unreadable and not re.fullmatch("|".join(excluded), column.type)]


class PostgresSinkCase(PostgresCase):
    catalog = writable(PostgresCase.catalog, intended.POSTGRES_SINK_EXCLUDED_TYPES)
    default_types = intended.SINK_DEFAULT_TYPES
    # Debezium's sink can only add columns.
    alterations: ClassVar = ["add"]

    def allows(self, table: SourceTable, column: Column) -> bool:
        # Debezium's sink does not escape the strings of a map.
        is_map = column.type == "hstore" and self.settings["hstore.handling.mode"] == "map"
        return not is_map and super().allows(table, column)


class MySqlSinkCase(MySqlCase):
    catalog = writable(MySqlCase.catalog, intended.MYSQL_SINK_EXCLUDED_TYPES)
    default_types = intended.SINK_DEFAULT_TYPES
    alterations: ClassVar = ["add"]


def draw_settings(case: Case, table: SourceTable, events: list[Event]) -> dict[str, str]:
    modes = [
        {"insert.mode": "insert", "primary.key.mode": "none"},
        {"insert.mode": "upsert", "primary.key.mode": "record_value", "primary.key.fields": "id"},
    ]
    # In this mode, Debezium's sink fails instead of adding a column.
    if all(event.value["schema"] == events[0].value["schema"] for event in events if event.value):
        modes.append({"insert.mode": case.random.choice(["insert", "upsert"]), "primary.key.mode": "kafka"})
    if key := case.event_key(table):
        keyed = {"insert.mode": "upsert", "primary.key.mode": "record_key"}
        deleting = keyed | {"delete.enabled": "true"}
        modes += [keyed, deleting, deleting | {"use.reduction.buffer": "true"}, deleting | {"primary.key.fields": key[-1]}]
    settings = case.random.choice(modes) | {name: case.random.choice(values) for name, values in OPTIONS.items() if case.chance(0.3)}
    if case.chance(0.2):
        settings["field.exclude.list"] = case.random.choice(table.columns[1:]).name
    return settings


def run_until(worker: Worker, name: str, config: dict[str, str], end_offset: int) -> None:
    group = Consumer(worker.node.client | {"group.id": f"connect-{name}", "enable.auto.commit": False})
    partitions = [TopicPartition(config["topics"], 0)]
    worker.create(name, config)
    try:
        eventually(lambda: bool(worker.failure(name)) or group.committed(partitions, PATIENCE)[0].offset == end_offset)
        check_task(worker, name)
    finally:
        group.close()
        worker.stop_connector(name)
        worker.delete(name)


def write(worker: Worker, database: Database, events: list[Event], settings: dict[str, str]) -> dict:
    """Writes a topic to an empty database, and returns the result."""
    topic = events[0].topic
    connection = database.sink_config("target")
    config = {
        "connector.class": "io.debezium.connector.jdbc.JdbcSinkConnector",
        "connection.url": connection["connection.url"],
        "connection.username": "writer",
        "connection.password": "secret",
        "connection.pool.min_size": "1",
        "schema.evolution": "basic",
        "topics": topic,
    }
    config |= settings | (REFERENCE_SETTINGS if isinstance(worker, DebeziumWorker) else {})
    try:
        run_until(worker, f"{type(worker).__name__}-{topic}", config, len(events))
        return read_target(database)
    finally:
        with database.session("target") as session:
            session.execute(*(f"DROP TABLE {table}" for table in session.values(queries(database).tables)))


class PostgresQueries:
    create_user: ClassVar = ["CREATE USER writer", "GRANT CREATE ON SCHEMA public TO writer"]
    tables = "SELECT quote_ident(tablename) FROM pg_tables WHERE schemaname = 'public'"
    columns = """
        SELECT attname AS name, format_type(atttypid, atttypmod) AS type, NOT attnotnull AS nullable,
            pg_get_expr(adbin, adrelid) AS default, array_position(conkey, attnum) AS key
        FROM pg_attribute
        LEFT JOIN pg_attrdef ON adrelid = attrelid AND adnum = attnum
        LEFT JOIN pg_constraint ON conrelid = attrelid AND contype = 'p'
        WHERE attrelid = '{}'::regclass AND attnum > 0 ORDER BY attnum"""
    as_text = "{0}::text AS {0}"


class MySqlQueries:
    create_user: ClassVar = ["CREATE USER writer IDENTIFIED BY 'secret'", "GRANT ALL ON target.* TO writer"]
    tables = "SELECT CONCAT('`', table_name, '`') FROM information_schema.tables WHERE table_schema = 'target'"
    columns = """
        SELECT column_name AS name, column_type AS type, is_nullable = 'YES' AS nullable, column_default AS `default`,
            seq_in_index AS `key`, collation_name AS collation
        FROM information_schema.columns LEFT JOIN information_schema.statistics USING (table_schema, table_name, column_name)
        WHERE table_schema = 'target' AND CONCAT('`', table_name, '`') = '{}' ORDER BY ordinal_position"""
    as_text = "CAST({0} AS BINARY) AS {0}"


def queries(database: Database) -> type[PostgresQueries | MySqlQueries]:
    return PostgresQueries if isinstance(database, Postgres) else MySqlQueries


def read_target(database: Database) -> dict:
    """Returns the name, the definition and the rows of the topic's table, with each value as the server prints it."""
    sql = queries(database)
    with database.session("target") as session:
        (table,) = (name for name in session.values(sql.tables) if "__ottla_topic_ids" not in name)
        columns = {column.pop("name"): column for column in session.rows(sql.columns.format(table))}
        for column in columns.values():
            # PostgreSQL prints a default as it was written, so its value is compared.
            if sql is PostgresQueries and column["default"]:
                (column["default"],) = session.values(f"SELECT ({column['default']})::{column['type']}::text")
        key = [name for name, column in columns.items() if column["key"]]
        # Without a key, rows are only appended, and both servers return them in that order.
        order = f"ORDER BY id, {', '.join(key)}" if key else ""
        rows = session.rows(f"SELECT {', '.join(map(sql.as_text.format, columns))} FROM {table} {order}")
    return {"table": table, "order": list(columns), "columns": columns, "ids": [int(row["id"]) for row in rows], "rows": rows}
