"""Runs each client's program against PostgreSQL and against Ottla, and requires the same results.

A program gets the server's `host:port` as its argument and `cases_for(client)` as JSON on its standard input. It prints one JSON line
for each case, with `case` and either `result` or `failure`. `OTTLA_JUDGED=postgres` validates the suite with a second PostgreSQL.
"""

import difflib
import json
import os
import sys
import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest
from cases import ERRORS, QUERIES, cases_for
from conftest import Place
from dataset import CLICKS, CLIENTS, ORDER_COUNT, OTTLA_SETUP, POSTGRES_SETUP
from harness import BINARY, TIMEOUT_SECONDS, eventually, run
from node import PORT, connect, running_node
from postgres_server import Postgres, postgres_tool

HERE = Path(__file__).parent


def first_columns(count: int) -> Callable[[list[list[str]]], list[list[str]]]:
    return lambda rows: [row[:count] for row in rows]


# The exceptions to equality: the part that is compared, by the start of a case's name.
COMPARED: dict[str, Callable[[Any], object]] = {
    # Relations and schemas have no owners.
    "list relations": first_columns(3),
    "list schemas": first_columns(1),
    # Any database name is accepted, so only the header is the same.
    "list databases": lambda rows: rows[0],
    # A key is not a constraint or an index, so nullability and primary keys can differ.
    "describe": first_columns(2),
    "primary keys": lambda _: None,
    # There is one type for strings, so a `varchar` parameter that is selected is `text`.
    "hostile": lambda result: json.loads(json.dumps(result).replace('"v varchar"', '"v text"')),
}


@contextmanager
def running_postgres(number: int) -> Iterator[str]:
    # As root, the server runs as `nobody`, who cannot enter pytest's directories.
    with tempfile.TemporaryDirectory() as directory, Place(Path(directory), number) as place:
        place.add(Postgres(place.folder, place.host)).start()
        address = f"{place.host}:5432"
        with connect(address) as connection:
            for statement in POSTGRES_SETUP:
                connection.execute(statement)
        yield address


@contextmanager
def running_ottla(folder: Path) -> Iterator[str]:
    with running_node(folder, 3) as place:
        # The rows do not arrive through the listener, so a bug in writing cannot hide a bug in reading.
        place.run(BINARY, "sql", f"http://{place.host}:8088", "-e", place.adapt("".join(f"{statement};\n" for statement in OTTLA_SETUP)))
        topic = ["--bootstrap-server", f"{place.host}:9092", "--topic", "clicks"]
        place.run(BINARY, "topics", "--create", *topic)
        keys = ["--property", "parse.key=true", "--property", "key.separator=|"]
        run(BINARY, "console-producer", *topic, *keys, stdin=CLICKS, timeout=TIMEOUT_SECONDS)
        address = f"{place.host}:{PORT}"
        with connect(address) as connection:
            eventually(lambda: connection.execute("SELECT SUM(placed) FROM totals").fetchone() == (ORDER_COUNT,), 60)
        yield address


@pytest.fixture(scope="module")
def postgres() -> Iterator[str]:
    with running_postgres(1) as address:
        yield address


@pytest.fixture(scope="module")
def ottla(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    is_validation = os.environ.get("OTTLA_JUDGED") == "postgres"
    with running_postgres(2) if is_validation else running_ottla(tmp_path_factory.mktemp("ottla")) as address:
        yield address


def program(client: str, folder: Path) -> list[str | Path]:
    if client == "jdbc":
        return ["java", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", os.environ["OTTLA_JDBC_CLASSPATH"], "JdbcClient"]
    if client == "node":
        return ["node", Path(os.environ["OTTLA_NODE_POSTGRES"]) / "node-client.mjs"]
    if client == "pgx":
        run("go", "build", "-buildvcs=false", "-o", folder / "pgx", cwd=HERE / "pgx")
        return [folder / "pgx"]
    return [sys.executable, "-B", HERE / f"{client}_client.py"]


def results(client: str, command: list[str | Path], address: str) -> dict[str, dict[str, Any]]:
    # JDBC and node-postgres send timestamps with the local offset.
    environment = {"PATH": os.environ["PATH"], "TZ": "Asia/Tokyo", "LC_ALL": "C.UTF-8", "PSQL": postgres_tool("psql")[-1]}
    output = run(*command, address, stdin=json.dumps(cases_for(client)), env=environment, timeout=TIMEOUT_SECONDS)
    found = {}
    for line in map(json.loads, output.splitlines()):
        name = line.pop("case")
        assert name not in found, f"two cases are named {name}"
        for start, part in COMPARED.items():
            if name.startswith(start) and "result" in line:
                line["result"] = part(line["result"])
        found[name] = line
    return found


def difference(name: str, expected: object, actual: object) -> str:
    lines = (json.dumps(side, indent=1, sort_keys=True, ensure_ascii=False).splitlines() for side in (expected, actual))
    return "\n".join(list(difflib.unified_diff(*lines, f"PostgreSQL: {name}", f"Ottla: {name}", lineterm=""))[:40])


@pytest.mark.parametrize("client", CLIENTS)
def test_same_results(client: str, postgres: str, ottla: str, tmp_path: Path) -> None:
    command = program(client, tmp_path)
    expected = results(client, command, postgres)
    assert not {name: line for name, line in expected.items() if "failure" in line}, "cases fail on PostgreSQL"
    # psql 15 cannot bind parameters.
    required = {query["name"] for query in QUERIES if client != "psql" or not query["parameters"]}
    assert required | {"written"} <= expected.keys()
    assert [expected[f"error {state}"]["result"][0] for state in ERRORS] == list(ERRORS)

    actual = results(client, command, ottla)
    differences = [text for name in expected | actual if (text := difference(name, expected.get(name), actual.get(name)))]
    if differences:
        pytest.fail("\n\n".join([f"{len(differences)} of {len(expected)} cases differ", *differences]), pytrace=False)
