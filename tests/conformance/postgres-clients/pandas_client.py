"""pandas with SQLAlchemy, on psycopg 3."""

from typing import Any

import pandas as pd
import sqlalchemy
from program import ADDRESS, CASES, report, values, with_placeholders

ENGINE = sqlalchemy.create_engine(f"postgresql+psycopg://{ADDRESS}")


def table(frame: pd.DataFrame) -> dict[str, object]:
    return {"columns": [f"{name} {kind}" for name, kind in frame.dtypes.items()], "rows": list(frame.itertuples(index=False, name=None))}


def select(query: dict[str, Any]) -> dict[str, object]:
    # A list as the first positional parameter would mean several executions, so the parameters have names.
    parameters = {f"p{n}": value for n, value in enumerate(values(query["parameters"]))}
    sql = with_placeholders(query["sql"]) % tuple(f"%({name})s" for name in parameters)
    return table(pd.read_sql_query(sql, ENGINE, params=parameters))


def fail(sql: str) -> list[object]:
    with ENGINE.connect() as connection:
        try:
            return [connection.execute(sqlalchemy.text(sql)).all()]
        except sqlalchemy.exc.DBAPIError as error:
            connection.rollback()
            return [error.orig.sqlstate, table(pd.read_sql_query("SELECT 1 AS one", connection))]


def read_table(name: str) -> dict[str, object]:
    frame = pd.read_sql_table(name, ENGINE)
    return table(frame.sort_values(frame.columns[0]))


def inspect(method: str, *arguments: str) -> Any:
    return getattr(sqlalchemy.inspect(ENGINE), method)(*arguments)


def append() -> int | None:
    frame = pd.DataFrame(
        {
            "id": [1, 2],
            "flag": [True, False],
            "big": [3_000_000_000, -1],
            "ratio": [1.5, None],
            "price": [12.25, None],
            "label": [CASES["hostile"][0], None],
            "seen": pd.to_datetime(["2026-01-31 12:34:56.789", None]),
        }
    )
    return frame.to_sql(CASES["table"], ENGINE, if_exists="append", index=False)


def create() -> object:
    frame = pd.DataFrame({"id": [1, 2], "Label": ["a", None], "seen": pd.to_datetime(["2026-01-31 12:34:56.789012", None])})
    frame.to_sql("frames", ENGINE, index=False)
    try:
        return table(pd.read_sql("frames", ENGINE).sort_values("id"))
    finally:
        with ENGINE.begin() as connection:
            connection.exec_driver_sql("DROP TABLE frames")


for query in CASES["queries"]:
    report(query["name"], select, query)
for state, sql in CASES["errors"].items():
    report(f"error {state}", fail, sql)
# `read_sql` first asks whether its argument is the name of a table.
report("read_sql with a query", lambda: table(pd.read_sql(CASES["orders"], ENGINE)))
report("read_sql with a name", lambda: table(pd.read_sql("customers", ENGINE).sort_values("id")))
report("chunks", lambda: [table(chunk) for chunk in pd.read_sql_query(CASES["orders"], ENGINE, chunksize=10)])
for relation in CASES["relations"]:
    report(f"read_sql_table {relation}", read_table, relation)
    report(f"columns {relation}", lambda name: [(column["name"], column["type"]) for column in inspect("get_columns", name)], relation)
for method in ["get_schema_names", "get_table_names", "get_view_names", "get_materialized_view_names"]:
    report(method, lambda method: sorted(inspect(method)), method)
report("has_table", lambda: [inspect("has_table", name) for name in ["orders", "totals", "clicks", "missing"]])
report("to_sql", append)
report("to_sql with a new table", create)
report("written", lambda: table(pd.read_sql_query(CASES["written"], ENGINE)))
