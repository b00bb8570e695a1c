"""Database servers on loopback ports, with replicas, and the statements in which they differ."""

import glob
import os
import re
import shutil
import signal
from abc import ABC, abstractmethod
from decimal import Decimal
from pathlib import Path
from typing import Any, ClassVar, Self

import mysql_tables
import postgres_tables
import psycopg
import pymysql
from harness import Process, eventually, free_ports, run
from psycopg.adapt import Loader
from psycopg.types import TypeInfo
from psycopg.types.hstore import register_hstore
from psycopg.types.string import TextLoader
from servers import PATIENCE, SERVERS_PATH
from tables import Table


def program(name: str, *directories: str) -> str:
    path = shutil.which(name, path=os.pathsep.join([*directories, SERVERS_PATH]))
    assert path, f"{name} is not in PATH or OTTLA_TEST_SERVERS"
    return path


def run_tool(command: list[str]) -> None:
    run(*command, timeout=PATIENCE, cwd="/")


class Session:
    """A connection in autocommit mode."""

    def __init__(self, connection: Any) -> None:
        self.connection = connection

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.connection.close()

    def execute(self, *statements: str) -> None:
        for statement in statements:
            self.connection.cursor().execute(statement)

    def rows(self, query: str) -> list[dict]:
        cursor = self.connection.cursor()
        cursor.execute(query)
        names = [column[0] for column in cursor.description]
        return [dict(zip(names, row, strict=True)) for row in cursor.fetchall()]

    def values(self, query: str) -> list:
        return [next(iter(row.values())) for row in self.rows(query)]


class Database(Process, ABC):
    """A server whose time zone is not UTC. With `primary` it is a replica of that server."""

    # The schema or database in the names of topics.
    namespace: ClassVar[str]
    # A condition that blocks while another session holds the gate, and the statement that takes the gate.
    pass_gate: ClassVar[str]
    close_gate: ClassVar[str]
    # Queries that return a row while a session waits for the gate, or for the lock of a table.
    waits_for_gate: ClassVar[str]
    waits_for_table: ClassVar[str]
    # The statements that swap the table `{0}` and its shadow table, and that rewrite it with the same rows.
    cut_over: ClassVar[str]
    compact: ClassVar[str]
    # Statements that alter a column; the arguments are the table, the column and its type.
    change_type: ClassVar[str]
    set_not_null: ClassVar[str]
    drop_not_null: ClassVar[str]
    # The types of a timestamp without a time zone, and of strings that are compared with and without their case.
    timestamp_type: ClassVar[str]
    exact_key_type: ClassVar[str]
    folded_key_type: ClassVar[str]
    # The statements of a two-phase commit; `{}` is the name of the transaction.
    xa_start: ClassVar[list[str]]
    xa_prepare: ClassVar[list[str]]
    xa_commit: ClassVar[str]
    xa_rollback: ClassVar[str]

    @abstractmethod
    def tables(self, has_null_arrays: bool) -> list[Table]: ...

    @abstractmethod
    def create_database(self, name: str) -> None: ...

    @abstractmethod
    def session(self, database: str = "shop") -> Session:
        """Opens a session in the server's time zone."""

    @abstractmethod
    def read(self, database: str, table: Table) -> list[dict]:
        """Reads all rows, with instants in UTC."""

    @abstractmethod
    def catch_up(self, primary: Database) -> None:
        """Waits until this replica has applied everything that the primary has committed."""

    @abstractmethod
    def promote(self) -> None: ...

    @abstractmethod
    def source_config(self, bootstrap: str) -> dict[str, str]: ...

    @abstractmethod
    def sink_config(self, database: str, port: int | None = None) -> dict[str, str]:
        """Returns the connection of a JDBC connector, which may use another port to reach the server."""


class MoneyLoader(Loader):
    def load(self, data: bytes) -> Decimal:
        return Decimal(bytes(data).decode().replace("$", "").replace(",", ""))


class Postgres(Database):
    namespace = "public"
    pass_gate = "pg_advisory_xact_lock_shared(1)::text = ''"
    close_gate = "SELECT pg_advisory_lock(1)"
    waits_for_gate = "SELECT 1 FROM pg_locks WHERE locktype = 'advisory' AND NOT granted"
    waits_for_table = "SELECT 1 FROM pg_locks WHERE locktype = 'relation' AND NOT granted"
    cut_over = "ALTER TABLE {0} RENAME TO {0}_old; ALTER TABLE {0}_new RENAME TO {0}"
    compact = "VACUUM FULL {0}"
    change_type = "ALTER TABLE {} ALTER {} TYPE {}"
    set_not_null = "ALTER TABLE {} ALTER {} SET NOT NULL"
    drop_not_null = "ALTER TABLE {} ALTER {} DROP NOT NULL"
    timestamp_type = "timestamp"
    exact_key_type = "text"
    folded_key_type = "citext"
    xa_start: ClassVar = ["BEGIN"]
    xa_prepare: ClassVar = ["PREPARE TRANSACTION '{}'"]
    xa_commit = "COMMIT PREPARED '{}'"
    xa_rollback = "ROLLBACK PREPARED '{}'"

    def __init__(self, folder: Path, primary: Database | None = None) -> None:
        (port,) = free_ports(1)
        data = str(folder / "data")
        if os.geteuid() == 0:
            shutil.chown(folder, "nobody")
        if primary:
            source = ["-h", "127.0.0.1", "-p", str(primary.port), "-U", "postgres"]
            run_tool([*self.tool("pg_basebackup"), *source, "-D", data, "-R", "--no-sync", "--checkpoint=fast"])
        else:
            run_tool([*self.tool("initdb"), "-D", data, "-U", "postgres", "-A", "trust", "-E", "UTF8", "--locale=C", "-N"])
        settings = ["wal_level=logical", "fsync=off", "max_prepared_transactions=4", "timezone=America/New_York"]
        options = ["-D", data, "-k", "", "-h", "127.0.0.1", "-p", str(port), *(f"--{line}" for line in settings)]
        super().__init__(folder, port, [*self.tool("postgres"), *options])

    def directories(self) -> list[str]:
        return sorted(glob.glob("/usr/lib/postgresql/*/bin"), reverse=True)

    def tool(self, name: str) -> list[str]:
        """PostgreSQL does not run as root."""
        unprivileged = ["setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups"] if os.geteuid() == 0 else []
        return [*unprivileged, program(name, *self.directories())]

    def wait(self) -> None:
        super().wait()
        eventually(lambda: self.connect("postgres").close())

    def stop(self, seconds: float = 60) -> int:
        """Requests a fast shutdown, as service managers do. It ends ordinary sessions, but waits for replication."""
        self.process.send_signal(signal.SIGINT)
        return self.process.wait(seconds)

    def kill(self) -> None:
        # An immediate shutdown is a crash that also ends the server's child processes.
        if self.process:
            self.process.send_signal(signal.SIGQUIT)
            self.process.wait()

    def connect(self, database: str) -> psycopg.Connection:
        address = {"host": "127.0.0.1", "port": self.port, "user": "postgres", "dbname": database}
        return psycopg.connect(**address, autocommit=True, prepare_threshold=None)

    def tables(self, has_null_arrays: bool) -> list[Table]:
        return postgres_tables.tables(has_null_arrays)

    def create_database(self, name: str) -> None:
        with self.session("postgres") as session:
            session.execute(f"CREATE DATABASE {name}")
        with self.session(name) as session:
            session.execute(*postgres_tables.TYPES)

    def drop_database(self, name: str) -> None:
        with self.session("postgres") as session:
            # The database cannot be dropped until the server has noticed that its slots are no longer in use.
            eventually(lambda: session.execute(f"DROP DATABASE {name} WITH (FORCE)"))

    def synchronize_with(self, standby: Database) -> None:
        """Makes each commit wait until the standby has applied it. Until then, it is in the WAL but invisible."""
        with standby.session("postgres") as session:
            session.execute("ALTER SYSTEM SET wal_retrieve_retry_interval = 100", "SELECT pg_reload_conf()")
        with self.session("postgres") as session:
            settings = ["synchronous_standby_names = walreceiver", "synchronous_commit = remote_apply"]
            session.execute(*(f"ALTER SYSTEM SET {setting}" for setting in settings), "SELECT pg_reload_conf()")
            eventually(lambda: session.values("SELECT sync_state FROM pg_stat_replication") == ["sync"])

    def session(self, database: str = "shop") -> Session:
        return Session(self.connect(database))

    def read(self, database: str, table: Table) -> list[dict]:
        with self.session(database) as session:
            connection = session.connection
            ranges = ["int4range", "int8range", "numrange", "daterange", "tsrange", "tstzrange"]
            for name in ["uuid", "inet", "cidr", "json", "jsonb", *ranges]:
                connection.adapters.register_loader(name, TextLoader)
            connection.adapters.register_loader("money", MoneyLoader)
            if any(column.type.startswith(("citext", "ltree", "mood", "hstore")) for column in table.columns):
                for name in ["citext", "ltree", "mood"]:
                    TypeInfo.fetch(connection, name).register(connection)
                register_hstore(TypeInfo.fetch(connection, "hstore"), connection)
            session.execute("SET timezone = 'UTC'")
            return session.rows(f"SELECT * FROM {table.name}")

    def catch_up(self, primary: Database) -> None:
        with primary.session() as source, self.session() as session:
            (position,) = source.values("SELECT pg_current_wal_flush_lsn()")
            eventually(lambda: session.values(f"SELECT pg_last_wal_replay_lsn() >= '{position}'") == [True])

    def promote(self) -> None:
        with self.session() as session:
            assert session.values(f"SELECT pg_promote(true, {PATIENCE})") == [True]

    def source_config(self, bootstrap: str) -> dict[str, str]:
        return {
            "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
            "database.user": "postgres",
            "database.dbname": "shop",
        }

    def sink_config(self, database: str, port: int | None = None) -> dict[str, str]:
        return {"connection.url": f"jdbc:postgresql://127.0.0.1:{port or self.port}/{database}", "connection.user": "postgres"}


class Postgres18(Postgres):
    def directories(self) -> list[str]:
        directory = os.environ.get("OTTLA_TEST_POSTGRES_18")
        assert directory, "OTTLA_TEST_POSTGRES_18 must name the directory with PostgreSQL 18's programs"
        return [directory]


class MySqlFamily(Database):
    namespace = "shop"
    pass_gate = f"GET_LOCK('gate', {PATIENCE}) + RELEASE_LOCK('gate') = 2"
    close_gate = "SELECT GET_LOCK('gate', 0)"
    waits_for_gate = "SELECT 1 FROM information_schema.processlist WHERE state = 'User lock'"
    waits_for_table = "SELECT 1 FROM information_schema.processlist WHERE state = 'Waiting for table metadata lock'"
    cut_over = "RENAME TABLE {0} TO {0}_old, {0}_new TO {0}"
    compact = "OPTIMIZE TABLE {0}"
    change_type = "ALTER TABLE {} MODIFY {} {}"
    set_not_null = "ALTER TABLE {} MODIFY {} {} NOT NULL"
    drop_not_null = "ALTER TABLE {} MODIFY {} {} NULL"
    timestamp_type = "datetime"
    exact_key_type = "varchar(20) COLLATE utf8mb4_bin"
    folded_key_type = "varchar(20)"
    xa_start: ClassVar = ["XA START '{}'"]
    xa_prepare: ClassVar = ["XA END '{}'", "XA PREPARE '{}'"]
    xa_commit = "XA COMMIT '{}'"
    xa_rollback = "XA ROLLBACK '{}'"

    connector_class: ClassVar[str]
    # The statement that makes a server a replica of the server at port `{}`.
    follow: ClassVar[str]

    def __init__(self, folder: Path, primary: Database | None = None) -> None:
        (port,) = free_ports(1)
        self.primary = primary
        common = ["--no-defaults", f"--datadir={folder}/data", "--innodb-buffer-pool-size=32M"]
        if os.geteuid() == 0:
            common.append("--user=root")
        options = [
            f"--port={port}",
            f"--server-id={port}",
            "--socket=socket",
            "--bind-address=127.0.0.1",
            "--log-bin=binlog",
            "--relay-log=relay",
            "--character-set-server=utf8mb4",
            "--default-time-zone=-05:00",
            "--transaction-isolation=READ-COMMITTED",
            "--innodb-flush-log-at-trx-commit=2",
            "--sync-binlog=0",
        ]
        super().__init__(folder, port, [*self.initialize(common), *options])

    @abstractmethod
    def initialize(self, options: list[str]) -> list[str]:
        """Creates the data directory, and returns the command that starts the server."""

    def wait(self) -> None:
        super().wait()
        with eventually(lambda: self.session("mysql")) as session:
            if self.primary:
                session.execute(self.follow.format(self.primary.port), "START REPLICA")

    def create_database(self, name: str) -> None:
        with self.session("mysql") as session:
            session.execute(f"CREATE DATABASE {name}")

    def session(self, database: str = "shop") -> Session:
        address = {"host": "127.0.0.1", "port": self.port, "user": "root", "database": database}
        mode = "STRICT_ALL_TABLES,NO_BACKSLASH_ESCAPES"
        return Session(pymysql.connect(**address, autocommit=True, sql_mode=mode, ssl_disabled=True))

    def read(self, database: str, table: Table) -> list[dict]:
        with self.session(database) as session:
            session.execute("SET time_zone = '+00:00'")
            # A metadata lock keeps the sink from adding a column between the two queries.
            session.execute("BEGIN", f"SELECT 1 FROM {table.name} LIMIT 1")
            definitions = session.rows(f"SHOW COLUMNS FROM {table.name}")
            columns = (self.select(column["Field"], column["Type"]) for column in definitions)
            return session.rows(f"SELECT {', '.join(columns)} FROM {table.name}")

    @staticmethod
    def select(name: str, definition: str) -> str:
        """The server prints only six digits of a FLOAT, and the driver returns a BIT as big-endian bytes."""
        casts = {"float": "DOUBLE", "bit": "UNSIGNED", "bigint unsigned": "DECIMAL(20)"}
        cast = casts.get(re.sub(r"\(\d+\)", "", definition))
        return f"CAST({name} AS {cast}) AS {name}" if cast else name

    def promote(self) -> None:
        with self.session() as session:
            session.execute("STOP REPLICA", "RESET REPLICA ALL")

    def source_config(self, bootstrap: str) -> dict[str, str]:
        return {
            "connector.class": self.connector_class,
            "database.user": "root",
            "database.server.id": "1",
            "schema.history.internal.kafka.topic": "history",
            "schema.history.internal.kafka.bootstrap.servers": bootstrap,
        }

    def sink_config(self, database: str, port: int | None = None) -> dict[str, str]:
        return {"connection.url": f"jdbc:mysql://127.0.0.1:{port or self.port}/{database}", "connection.user": "root"}


class MySql(MySqlFamily):
    connector_class = "io.debezium.connector.mysql.MySqlConnector"
    follow = (
        "CHANGE REPLICATION SOURCE TO SOURCE_HOST='127.0.0.1', SOURCE_PORT={}, SOURCE_USER='root', "
        "SOURCE_SSL=1, SOURCE_AUTO_POSITION=1"
    )

    def initialize(self, options: list[str]) -> list[str]:
        # MariaDB installs a link that is named mysqld, but only MySQL has mysql_config_editor beside it.
        server = str(Path(program("mysql_config_editor")).with_name("mysqld"))
        options = [*options, "--innodb-redo-log-capacity=16M", "--innodb-doublewrite=OFF"]
        run_tool([server, *options, "--initialize-insecure"])
        return [server, *options, "--mysqlx=OFF", "--gtid-mode=ON", "--enforce-gtid-consistency=ON"]

    def tables(self, has_null_arrays: bool) -> list[Table]:
        return mysql_tables.tables(is_mariadb=False, is_precise=False)

    def catch_up(self, primary: Database) -> None:
        with primary.session() as source, self.session("mysql") as session:
            (position,) = source.values("SELECT @@gtid_executed")
            assert session.values(f"SELECT WAIT_FOR_EXECUTED_GTID_SET('{position}', {PATIENCE})") == [0], self.log()


class MariaDb(MySqlFamily):
    connector_class = "io.debezium.connector.mariadb.MariaDbConnector"
    follow = "CHANGE MASTER TO MASTER_HOST='127.0.0.1', MASTER_PORT={}, MASTER_USER='root', MASTER_USE_GTID=slave_pos"

    def initialize(self, options: list[str]) -> list[str]:
        options = [*options, "--innodb-log-file-size=16M"]
        run_tool([program("mariadb-install-db"), *options, "--auth-root-authentication-method=normal", "--skip-test-db"])
        return [program("mariadbd", "/usr/sbin"), *options, "--binlog-format=ROW", "--log-slave-updates"]

    def tables(self, has_null_arrays: bool) -> list[Table]:
        return mysql_tables.tables(is_mariadb=True, is_precise=False)

    def catch_up(self, primary: Database) -> None:
        with primary.session() as source, self.session("mysql") as session:
            (position,) = source.values("SELECT @@gtid_binlog_pos")
            assert session.values(f"SELECT MASTER_GTID_WAIT('{position}', {PATIENCE})") == [0], self.log()
