"""Cases for PostgreSQL: replica identities, partitions, publications, privileges and logical messages."""

from typing import ClassVar

import postgres_tables
from cases import MARKERS, USER, Case, Mode, SourceTable, edge, unreadable
from databases import Database, Postgres, Postgres18, Session
from tables import Column

MATRIX = "integer[][]"
EDGES = [
    edge("date", "infinity", "-infinity", "0044-03-15 BC", "10000-01-01"),
    edge("timestamp", "infinity", "-infinity", "0044-03-15 12:00 BC", "10000-01-01"),
    edge("timestamptz", "infinity", "-infinity", "0044-03-15 12:00+00 BC", "10000-01-01 00:00+00"),
    edge("time", "24:00:00", "00:00:00"),
    edge("interval", "1 year 2 months", "-1 month 3 days -00:00:01.5"),
    edge("numeric", "NaN", "Infinity", "1e-30", "1e30"),
    edge("integer[]", "[2:3]={1,2}", "{}"),
    edge(MATRIX, "{{1,2},{3,4}}"),
    edge("text[][]", "{{a,b},{c,NULL}}"),
]


class PostgresCase(Case):
    server = Postgres
    catalog: ClassVar = [*(column for table in postgres_tables.tables(True)[1:-1] for column in table.columns), *EDGES]
    key_types = r"smallint|bigint|boolean|uuid|mood|inet|varchar\(10\)|bpchar\(5\)|numeric\(10,2\)|timestamp\(3\)"
    default_types = key_types + "|integer|real|float8|date|time|timestamp|timestamptz|interval|numeric|json"
    generated_kinds: ClassVar = ["STORED"]
    modes: ClassVar = {
        "decimal.handling.mode": Mode(["precise", "string", "double"], "numeric|money|price"),
        "time.precision.mode": Mode(["adaptive", "adaptive_time_microseconds", "connect"], "date|time"),
        "binary.handling.mode": Mode(["bytes", "base64", "base64-url-safe", "hex"], "bytea"),
        "interval.handling.mode": Mode(["numeric", "string"], "interval"),
        "hstore.handling.mode": Mode(["json", "map"], "hstore"),
    }
    options: ClassVar = Case.options | {"publish.via.partition.root": ["true"], "message.prefix.exclude.list": ["audit"]}
    logs_definitions = False
    # Tables that are not captured, and that reject updates if they are published.
    bystanders: ClassVar = ["CREATE TABLE keyless (id INT)"]

    def allows(self, table: SourceTable, column: Column) -> bool:
        # Where null cannot replace a value that has no representation, Debezium fails or invents a value.
        if column.type == MATRIX:
            # A column that is added later may never get a value, so the task's fate would be unknown.
            return column.is_nullable and table not in self.tables
        if column.type == "bytea" and self.settings["binary.handling.mode"].startswith("base64"):
            return column.is_nullable
        return column.is_nullable or not (column.kind is unreadable and column.type == "numeric")

    def draw_table(self, name: str) -> SourceTable:
        table = super().draw_table(name)
        identities = ["FULL"]
        if table.key:
            identities += ["DEFAULT", "DEFAULT"]
        if table.unique and not table.is_partitioned:
            identities += ["INDEX", "INDEX"]
        table.replica_identity = self.random.choice(identities)
        table.has_row_security = not table.is_partitioned and self.chance(0.04)
        return table

    def draw_settings(self) -> None:
        super().draw_settings()
        self.settings["publication.autocreate.mode"] = self.random.choice(["disabled", "disabled", "filtered", "all_tables"])
        # Debezium cannot update a filtered publication if it skips updates or deletes. Without deletes, some of the
        # required failures would be warnings.
        is_filtered = self.settings["publication.autocreate.mode"] == "filtered"
        if (self.skips("u") or self.skips("d")) and (is_filtered or self.required_failures()):
            del self.settings["skipped.operations"]
        # With this setting, Ottla would skip the deletes for which Debezium invents a key.
        if "key_outside_identity" in self.required_failures():
            self.settings.pop("event.processing.failure.handling.mode", None)

    @property
    def is_reader(self) -> bool:
        """Returns true if the user may only read the captured columns. Creating a publication takes more privileges."""
        return self.settings["publication.autocreate.mode"] == "disabled"

    def setup(self) -> list[str]:
        role = "SUPERUSER" if self.settings["publication.autocreate.mode"] == "all_tables" else "REPLICATION"
        statements = [f"CREATE USER {USER} {role}", self.grant(MARKERS, "SELECT"), *self.bystanders]
        for table in self.tables:
            statements += self.table_setup(table)
        if not self.is_reader:
            return [*statements, f"GRANT CREATE ON DATABASE shop TO {USER}"]
        options = f"publish_via_partition_root = {self.settings.get('publish.via.partition.root', 'false')}"
        return statements + [f"CREATE PUBLICATION side_{side} FOR ALL TABLES WITH ({options})" for side in range(2)]

    def table_setup(self, table: SourceTable) -> list[str]:
        partitions = [f"{table.name}_a", f"{table.name}_b"] if table.is_partitioned else []
        statements = [self.create_table(table) + (" PARTITION BY HASH (id)" if partitions else "")]
        for index, name in enumerate(partitions):
            statements.append(f"CREATE TABLE {name} PARTITION OF {table.name} FOR VALUES WITH (MODULUS 2, REMAINDER {index})")
        identity = f"USING INDEX {table.name}_unique" if table.replica_identity == "INDEX" else table.replica_identity
        names = ["id", *(["derived"] if table.generated else []), *(column.name for column in table.columns)]
        captured = [name for name in names if name not in self.excluded]
        privilege = "SELECT" if captured == names else f"SELECT ({', '.join(captured)})"
        for name in [table.name, *partitions]:
            statements += [f"ALTER TABLE {name} REPLICA IDENTITY {identity}", self.grant(name, privilege)]
        if table.has_row_security:
            statements += [f"ALTER TABLE {table.name} ENABLE ROW LEVEL SECURITY", f"CREATE POLICY even ON {table.name} USING (id % 2 = 0)"]
        return statements

    def grant(self, table: str, privilege: str) -> str:
        return f"GRANT {privilege} ON {table} TO {USER}" if self.is_reader else f"ALTER TABLE {table} OWNER TO {USER}"

    def teardown(self, database: Database) -> None:
        database.drop_database("shop")
        with database.session("postgres") as session:
            session.execute(f"DROP USER IF EXISTS {USER}")

    def reader_config(self, side: int) -> dict[str, str]:
        names = {"slot.name": f"side_{side}", "publication.name": f"side_{side}"}
        # A paused connector notices a shutdown at its next status update.
        return names | {"plugin.name": "pgoutput", "status.update.interval.ms": "2000"}

    def server_state(self, session: Session, side: int) -> dict:
        return {"published": session.values(f"SELECT tablename FROM pg_publication_tables WHERE pubname = 'side_{side}' ORDER BY 1")}

    def required_failures(self) -> set[str]:
        failures = set()
        for table in self.tables:
            key = self.event_key(table)
            identity = {"DEFAULT": table.key, "INDEX": table.unique, "FULL": key}[table.replica_identity]
            if table.has_row_security and self.is_reader:
                failures.add("row_security")
            if "derived" in key:
                failures.add("generated_key")
            if not set(key) <= set(identity):
                failures.add("key_outside_identity")
        has_matrix = any(column.type == MATRIX and name not in self.excluded for name, column in self.columns.items())
        if has_matrix and "event.processing.failure.handling.mode" not in self.settings:
            failures.add("unconvertible_value")
        return failures

    def add_column(self, table: SourceTable, column: Column) -> list[str]:
        names = [table.name, *([f"{table.name}_a", f"{table.name}_b"] if table.is_partitioned else [])]
        grant = f"GRANT SELECT ({column.name}) ON {', '.join(names)} TO {USER}"
        return [f"ALTER TABLE {table.name} ADD COLUMN {self.definition(column)}; {grant}"]

    def relax_column(self, table: SourceTable, column: Column) -> str:
        return f"ALTER TABLE {table.name} ALTER {column.name} DROP NOT NULL, ALTER {column.name} TYPE {column.type}"

    def log_entry(self) -> str:
        prefix = self.random.choice(["audit", "outbox"])
        return f"SELECT pg_logical_emit_message({self.chance(0.3)}, '{prefix}', 'é {next(self.numbers)}')"


class Postgres18Case(PostgresCase):
    """A case for PostgreSQL 18, which the test gives a synchronous standby."""

    server = Postgres18
    bystanders: ClassVar = [
        *PostgresCase.bystanders,
        "CREATE TABLE computed (id INT, derived INT GENERATED ALWAYS AS (id * 2) VIRTUAL)",
        "ALTER TABLE computed REPLICA IDENTITY FULL",
    ]

    def draw_table(self, name: str) -> SourceTable:
        # With a generated column in the replica identity, Debezium's publication makes the server reject the workload.
        while (table := super().draw_table(name)).generated and (table.replica_identity == "FULL" or "derived" in table.key):
            pass
        return table
