"""The two servers of a comparison, and their answers."""

import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import psycopg  # type: ignore[import-not-found, unused-ignore]

sys.path.append(str(Path(__file__).resolve().parents[3] / "crates/sql/tests/logic"))
import postgres  # type: ignore[import-not-found, unused-ignore]

HOST = "127.0.0.1"
START_TIMEOUT_SECONDS = 120
CANCEL_TIMEOUT_SECONDS = 15
CONNECTION_FAILURE = "08006"
FIRST_USER_OID = 16384
# `name` and `varchar` count as `text`, also in arrays.
TEXT_TYPES = {19: 25, 1043: 25, 1003: 1009, 1015: 1009}

Row = tuple[str | None, ...]


@dataclass
class Answer:
    names: list[str] = field(default_factory=list)
    types: list[int] = field(default_factory=list)
    rows: list[Row] = field(default_factory=list)
    # The SQLSTATE, if the statement failed.
    state: str | None = None
    message: str = ""

    def is_data_error(self) -> bool:
        return self.state is not None and self.state.startswith("22")


def execute(connection: Any, sql: str, data: bytes | None = None) -> Answer:
    """Runs a statement. `data` is the input of `COPY ... FROM STDIN`."""
    try:
        if data is not None:
            with connection.cursor().copy(sql) as copy:
                copy.write(data)
            return Answer()
        result = connection.execute(sql).pgresult
    except psycopg.Error as error:
        return Answer(state=error.sqlstate or CONNECTION_FAILURE, message=error.diag.message_primary or str(error))
    columns = range(result.nfields)
    values = ([result.get_value(row, column) for column in columns] for row in range(result.ntuples))
    return Answer(
        [result.fname(column).decode() for column in columns],
        [comparable_type(result.ftype(column)) for column in columns],
        [tuple(None if value is None else value.decode(errors="backslashreplace") for value in row) for row in values],
    )


def comparable_type(oid: int) -> int:
    """Returns 0 for a type that a test has defined, because each server assigns its own OID."""
    return 0 if oid >= FIRST_USER_OID else TEXT_TYPES.get(oid, oid)


def connect(**options: Any) -> Any:
    return psycopg.connect(user="postgres", autocommit=True, prepare_threshold=None, **options)


def free_ports(count: int) -> list[int]:
    with ExitStack() as stack:
        return [stack.enter_context(socket.create_server((HOST, 0))).getsockname()[1] for _ in range(count)]


@contextmanager
def running_postgres() -> Iterator[dict[str, Any]]:
    """Starts PostgreSQL, and returns the options for a connection."""
    with postgres.connect() as connection:
        if connection.info.server_version // 10_000 != 15:
            sys.exit("The reference is PostgreSQL 15. Set OTTLA_TEST_POSTGRES to the directory of its programs.")
        # Parallel workers would make the order of rows vary between runs.
        yield {"host": connection.info.host, "port": connection.info.port, "options": "-c max_parallel_workers_per_gather=0"}


class Subject:
    """The server under test: an Ottla node, or a second PostgreSQL server if there is no binary."""

    def __init__(self, binary: Path | None, timeout_seconds: float, log: Path) -> None:
        self.binary = binary
        self.timeout_seconds = timeout_seconds
        self.log = log
        self.resources = ExitStack()
        self.process: subprocess.Popen[bytes] | None = None
        self.connection: Any = None
        # The definition and the rows that each table was last given, and the error if the server refused them.
        self.tables: dict[str, tuple[str, bytes, Answer]] = {}
        self.zone: str | None = None

    def start(self) -> None:
        """Starts an empty server, in place of the current one."""
        self.stop()
        self.tables = {}
        self.zone = None
        if self.binary is None:
            self.connection = connect(**self.resources.enter_context(running_postgres()))
            # Other plans exercise the rules for undetermined answers. This server also lacks indexes and statistics.
            self.connection.execute("SET enable_nestloop = off; SET enable_hashagg = off")
        else:
            self.connection = self.start_node(self.binary)
        self.resources.callback(self.connection.close)

    def stop(self) -> None:
        self.resources.close()

    def execute(self, sql: str, data: bytes | None = None) -> Answer:
        """Runs a statement. If the server crashes or hangs, an empty server replaces it."""
        finished = threading.Event()
        watchdog = threading.Thread(target=self.interrupt, args=[finished])
        watchdog.start()
        try:
            answer = execute(self.connection, sql, data)
        finally:
            finished.set()
            watchdog.join()
        if self.connection.closed:
            self.start()
        return answer

    def interrupt(self, finished: threading.Event) -> None:
        if finished.wait(self.timeout_seconds):
            return
        with suppress(psycopg.Error):
            self.connection.cancel_safe(timeout=CANCEL_TIMEOUT_SECONDS)
        if not finished.wait(CANCEL_TIMEOUT_SECONDS) and self.process:
            self.process.kill()

    def start_node(self, binary: Path) -> Any:
        directory = self.resources.enter_context(tempfile.TemporaryDirectory())
        broker, http, port, registry = free_ports(4)
        settings = {
            "listeners": f"PLAINTEXT://{HOST}:{broker}",
            "log.dirs": f"{directory}/data",
            "group.initial.rebalance.delay.ms": "0",
            "ottla.sql.listener": f"{HOST}:{http}",
            "ottla.sql.postgres.listener": f"{HOST}:{port}",
            "ottla.registry.listener": f"{HOST}:{registry}",
        }
        command = [str(binary), "start", *(f"--override={name}={value}" for name, value in settings.items())]
        log = self.resources.enter_context(self.log.open("ab"))
        self.process = self.resources.enter_context(subprocess.Popen(command, cwd=directory, stdout=log, stderr=log))
        self.resources.callback(self.process.kill)
        deadline = time.monotonic() + START_TIMEOUT_SECONDS
        while self.process.poll() is None and time.monotonic() < deadline:
            with suppress(psycopg.OperationalError):
                connection = connect(host=HOST, port=port, dbname="ottla")
                if execute(connection, "SHOW STREAMS").state is None:
                    return connection
                connection.close()
            time.sleep(0.2)
        sys.exit(f"The node did not start. Its log is {self.log}.")
