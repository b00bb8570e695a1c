"""Clients that misbehave leave the broker serving, in bounded memory."""

import re
import resource
import socket
import struct
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import psycopg
import pytest
from conftest import Place
from harness import BINARY, TIMEOUT_SECONDS, eventually, run
from node import PORT, create_stream, running_node, session

CONNECTIONS_MAX = 1000
GROWTH_MB_MAX = 150
# 1,000 rows joined with themselves give a result of 1 GB.
LARGE_QUERY = "SELECT a.text, b.id FROM wide a CROSS JOIN wide b"


@pytest.fixture(scope="module")
def place(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Place]:
    _, descriptors_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(descriptors_max, 8192), descriptors_max))
    with running_node(tmp_path_factory.mktemp("node"), 7) as place:
        with session(place) as connection:
            create_stream(connection, "wide", "id INT, text STRING")
            with connection.cursor().copy("COPY wide FROM STDIN") as copy:
                for number in range(1000):
                    copy.write_row([number, f"{number:01000}"])
        place.run(BINARY, "topics", "--bootstrap-server", f"{place.host}:9092", "--create", "--topic", "probe")
        yield place


def memory_mb(place: Place, field: str) -> int:
    process = place.members[0].process
    assert process
    found = re.search(rf"{field}:\s+(\d+) kB", Path(f"/proc/{process.pid}/status").read_text())
    assert found
    return int(found[1]) >> 10


@pytest.fixture(autouse=True)
def stays_healthy(place: Place) -> Iterator[None]:
    before = memory_mb(place, "VmRSS")
    yield
    assert_broker_serves(place)
    eventually(lambda: running_queries(place) == 0)
    growth = memory_mb(place, "VmHWM") - before
    print(f"the peak memory is {growth} MB above the memory before the test")
    assert growth < GROWTH_MB_MAX


def assert_broker_serves(place: Place) -> None:
    topic = ["--bootstrap-server", f"{place.host}:9092", "--topic", "probe"]
    run(BINARY, "console-producer", *topic, "--sync", stdin="hello\n", timeout=TIMEOUT_SECONDS)
    assert place.run(BINARY, "console-consumer", *topic, "--from-beginning", "--max-messages", "1") == "hello\n"


def running_queries(place: Place) -> int:
    with session(place) as connection:
        return len(connection.execute("SHOW QUERIES").fetchall())


def open_socket(place: Place) -> socket.socket:
    return socket.create_connection((place.host, PORT), TIMEOUT_SECONDS)


def read_until(client: socket.socket, text: bytes) -> None:
    received = b""
    while text not in received:
        more = client.recv(4096)
        assert more, received
        received += more


def log_in(place: Place) -> socket.socket:
    client = open_socket(place)
    parameters = b"user\0test\0\0"
    client.sendall(struct.pack("!ii", 8 + len(parameters), 3 << 16) + parameters)
    read_until(client, b"Z\0\0\0\x05I")
    return client


def start_query(place: Place, sql: str) -> socket.socket:
    """Returns a socket on which the first rows have arrived."""
    client = log_in(place)
    client.sendall(b"Q" + struct.pack("!i", len(sql) + 5) + sql.encode() + b"\0")
    read_until(client, b"0" * 900)
    return client


def test_clients_that_stop_reading_pause_their_queries(place: Place) -> None:
    with ExitStack() as stack, session(place) as connection:
        for _ in range(4):
            stack.enter_context(start_query(place, LARGE_QUERY))
        assert_broker_serves(place)
        # This query does more work than the others would need to fill the memory.
        assert connection.execute(f"SELECT SUM(LENGTH(text)) FROM ({LARGE_QUERY}) AS pairs").fetchone() == (10**9,)


def test_disconnect_ends_a_scan(place: Place) -> None:
    for _ in range(20):
        start_query(place, LARGE_QUERY).close()
    start_query(place, "SUBSCRIBE (SELECT text FROM wide)").close()


@pytest.mark.parametrize("is_logged_in", [False, True])
def test_oversized_message_is_rejected_by_its_length(place: Place, is_logged_in: bool) -> None:
    with log_in(place) if is_logged_in else open_socket(place) as client:
        client.sendall(b"Q" + struct.pack("!i", 1 << 30) if is_logged_in else struct.pack("!ii", 1 << 20, 3 << 16))
        read_until(client, b"FATAL")


def test_sessions_beyond_the_limit_are_rejected(place: Place) -> None:
    with ExitStack() as stack:
        connections = [stack.enter_context(eventually(lambda: session(place))) for _ in range(CONNECTIONS_MAX)]
        with pytest.raises(psycopg.OperationalError, match="too many clients"):
            session(place)
        for number, connection in enumerate(connections):
            assert connection.execute("SELECT %s + 1", [number]).fetchone() == (number + 1,)
        assert_broker_serves(place)


def test_idle_sockets_do_not_lock_clients_out(place: Place) -> None:
    with ExitStack() as stack:
        for _ in range(CONNECTIONS_MAX + 100):
            stack.enter_context(open_socket(place))
        with session(place) as connection:
            assert connection.execute("SELECT 1").fetchone() == (1,)
