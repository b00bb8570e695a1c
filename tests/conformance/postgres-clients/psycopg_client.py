"""psycopg 3, which opens a transaction before the first statement of a connection."""

from collections.abc import Callable
from typing import Any

import psycopg
from program import ADDRESS, CASES, report, values, with_placeholders
from psycopg import Connection, Cursor


def case(name: str, body: Callable[..., object], *arguments: object) -> None:
    def connected() -> object:
        with psycopg.connect(f"postgresql://{ADDRESS}") as connection:
            return body(connection, *arguments)

    report(name, connected)


def table(cursor: Cursor) -> dict[str, object]:
    columns = [f"{column.name} {column.type_code}" for column in cursor.description]
    return {"columns": columns, "rows": cursor.fetchall(), "status": cursor.statusmessage}


def select(connection: Connection, query: dict[str, Any], is_binary: bool) -> list[object]:
    sql, parameters = with_placeholders(query["sql"]), values(query["parameters"]) or None
    return [table(connection.execute(sql, parameters, binary=is_binary)) for _ in range(query["runs"])]


def fail(connection: Connection, sql: str) -> list[object]:
    try:
        return [table(connection.execute(sql))]
    except psycopg.Error as error:
        connection.rollback()
        return [error.sqlstate, table(connection.execute("SELECT 1 AS one"))]


def transactions(connection: Connection) -> list[str]:
    statuses = []
    # After a rollback, psycopg deallocates its prepared statements.
    for end in (connection.commit, connection.rollback, connection.commit):
        connection.execute(CASES["orders"], prepare=True)
        statuses.append(connection.info.transaction_status.name)
        end()
        statuses.append(connection.info.transaction_status.name)
    return statuses


def insert(connection: Connection) -> list[int]:
    sql = with_placeholders(CASES["insert"])
    first, *batch = map(values, CASES["inserted"])
    cursor = connection.cursor()
    count = cursor.execute(sql, first).rowcount
    cursor.executemany(sql, batch)
    return [count, cursor.rowcount]


def copy_in(connection: Connection) -> int:
    cursor = connection.cursor()
    with cursor.copy(CASES["copyIn"]) as copy:
        # The first chunk ends inside a row.
        copy.write(CASES["csv"][:100])
        copy.write(CASES["csv"][100:])
    return cursor.rowcount


def copy_out(connection: Connection) -> list[object]:
    cursor = connection.cursor()
    with cursor.copy(CASES["copyOut"]) as copy:
        text = b"".join(copy).decode()
    return [text.splitlines(), cursor.rowcount]


for query in CASES["queries"]:
    case(query["name"], select, query, False)
    case(f"{query['name']}, binary", select, query, True)
for state, sql in CASES["errors"].items():
    case(f"error {state}", fail, sql)
case("transactions", transactions)
case("stream", lambda connection: list(connection.cursor().stream(CASES["orders"])))
case("type modifiers", lambda connection: [column.type_display for column in connection.execute("SELECT * FROM samples").description])
case("insert", insert)
case("copy in", copy_in)
case("copy out", copy_out)
case("written", lambda connection: table(connection.execute(CASES["written"])))
