"""Cases for MySQL: column positions, partitions, privileges and the formats of the binary log."""

from typing import ClassVar

import mysql_tables
from cases import USER, Case, Mode, SourceTable, edge
from databases import Database, MySql
from tables import Column

EDGES = [
    edge("date", "0000-00-00", "2024-02-29"),
    edge("datetime", "0000-00-00 00:00:00", "1969-12-31 23:59:59"),
    edge("timestamp", "0000-00-00 00:00:00", "2038-01-18 22:14:07"),
    edge("time", "838:59:59", "-838:59:59", "24:00:00"),
    edge("int(5) zerofill", "0", "4294967295"),
    edge("float(7,2)", "0.1", "-99999.99"),
    edge("json", "null", "[]", '""', "18446744073709551615"),
]


class MySqlCase(Case):
    server = MySql
    catalog: ClassVar = [*(column for table in mysql_tables.tables(False)[1:] for column in table.columns), *EDGES]
    key_types = r"(tiny|small|medium|big)?int( unsigned)?|char\(5\)|binary\(4\)|decimal\(10,2\)|datetime\(\d\)|year"
    default_types = key_types + r"|boolean|double|date|time.*|bit.*|set.*|varchar\(9\).*"
    generated_kinds: ClassVar = ["STORED", "VIRTUAL"]
    modes: ClassVar = {
        "decimal.handling.mode": Mode(["precise", "string", "double"], "decimal"),
        "time.precision.mode": Mode(["adaptive_time_microseconds", "connect"], "date|time"),
        "binary.handling.mode": Mode(["bytes", "base64", "base64-url-safe", "hex"], r"\w*(binary|blob)"),
        "bigint.unsigned.handling.mode": Mode(["precise", "long"], "bigint unsigned"),
    }
    options: ClassVar = Case.options | {
        "snapshot.locking.mode": ["none", "extended"],
        "include.query": ["true"],
        "schema.history.internal.store.only.captured.tables.ddl": ["true"],
    }
    logs_definitions = True

    def allows(self, table: SourceTable, column: Column) -> bool:
        # Debezium's task fails on a TIME outside 0 to 24 hours in this mode, which leaves nothing to compare.
        if self.settings["time.precision.mode"] == "connect" and column.type.partition("(")[0] == "time":
            return False
        return not (table.is_partitioned and column.type in mysql_tables.SHAPES)

    def setup(self) -> list[str]:
        partitions = " PARTITION BY HASH (id) PARTITIONS 2"
        return [
            f"SET GLOBAL binlog_row_metadata = {self.random.choice(['MINIMAL', 'FULL'])}",
            f"SET GLOBAL binlog_rows_query_log_events = {self.chance(0.5)}",
            f"CREATE USER {USER} IDENTIFIED BY 'secret'",
            f"GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO {USER}",
            # Ottla needs a temporary table to read the emoji in an ENUM's labels.
            f"GRANT SELECT, CREATE TEMPORARY TABLES ON shop.* TO {USER}",
            *([] if self.settings.get("snapshot.locking.mode") == "none" else [f"GRANT RELOAD ON *.* TO {USER}"]),
            *(self.create_table(table) + (partitions if table.is_partitioned else "") for table in self.tables),
        ]

    def teardown(self, database: Database) -> None:
        with database.session("mysql") as session:
            session.execute("DROP DATABASE shop", f"DROP USER IF EXISTS {USER}")

    def reader_config(self, side: int) -> dict[str, str]:
        return {
            "database.server.id": str(side + 1),
            "schema.history.internal.kafka.topic": f"history.{self.name}",
            "include.schema.changes": "false",
        }

    def add_column(self, table: SourceTable, column: Column) -> list[str]:
        return [f"ALTER TABLE {table.name} ADD COLUMN {self.definition(column)}{self.position()}"]

    def relax_column(self, table: SourceTable, column: Column) -> str:
        return f"ALTER TABLE {table.name} MODIFY {self.definition(column)}{self.position()}"

    def position(self) -> str:
        return self.random.choice(["", " FIRST", " AFTER id"])

    def log_entry(self) -> str:
        return self.random.choice(["FLUSH BINARY LOGS", f"CREATE TABLE other_{next(self.numbers)} AS SELECT 1 AS id"])
