"""The statements that all clients run.

A parameter is a pair of a type and a value in text, which each client converts to its language's type. Placeholders appear once and
in order, so a client can replace them with its own notation.
"""

from typing import Any

Parameter = tuple[str, str | list[str] | None]

# A column of `samples`, its SQL type, and its value in the first row.
SCALARS: list[tuple[str, str, Parameter]] = [
    ("flag", "BOOLEAN", ("bool", "true")),
    ("small", "INTEGER", ("int4", "42")),
    ("big", "BIGINT", ("int8", "3000000000")),
    ("ratio", "DOUBLE PRECISION", ("float8", "1.5")),
    ("price", "DECIMAL(20, 4)", ("numeric", "12.5")),
    ("label", "TEXT", ("text", "plain")),
    ("payload", "BYTEA", ("bytea", "cafe")),
    ("born", "DATE", ("date", "2026-01-31")),
    ("alarm", "TIME", ("time", "12:34:56.789")),
    ("seen", "TIMESTAMP", ("timestamp", "2026-01-31 12:34:56.789")),
]
VALUES = [*SCALARS, ("numbers", "INT[]", ("int4[]", ["1", "2", "3"])), ("words", "TEXT[]", ("text[]", ["pen", "ink"]))]
HOSTILE = ["'; DROP TABLE orders; --", "a\\'b\\", '$1 ? %s ${x} `y` "z" /*', "two\nlines\tand 😀", "NULL", ""]
# The relations whose columns the clients browse. Listing columns never samples a topic, so `clicks` is not among them.
RELATIONS = ["samples", "readings", "lists", "documents", "customers", "large_orders", "totals"]


def query(name: str, sql: str, *parameters: Parameter, runs: int = 1) -> dict[str, Any]:
    return {"name": name, "sql": sql, "parameters": parameters, "runs": runs}


# After five runs, psycopg and JDBC switch to a named prepared statement, and JDBC to binary results.
PREPARED = 7

QUERIES = [
    query("all types", "SELECT * FROM samples ORDER BY id", runs=PREPARED),
    query("narrow types and microseconds", "SELECT * FROM readings ORDER BY id", runs=PREPARED),
    query("local time as an instant", "SELECT id FROM readings WHERE instant = $1", ("timestamp", "2026-01-31 12:34:56.789")),
    query("session time zone", "SELECT instant::TEXT, instant::DATE, wall::TIMESTAMPTZ FROM readings ORDER BY id"),
    query("arrays", "SELECT * FROM lists ORDER BY id", runs=PREPARED),
    query("structs and maps", "SELECT * FROM documents ORDER BY id"),
    query("special doubles", "SELECT 'NaN'::FLOAT8 AS a, 'Infinity'::FLOAT8 AS b, '-Infinity'::FLOAT8 AS c, '-0'::FLOAT8 AS d"),
    query("table", "SELECT * FROM customers ORDER BY id"),
    query("view", "SELECT * FROM large_orders ORDER BY id"),
    query("materialized view", "SELECT * FROM totals ORDER BY customer"),
    query("undeclared topic", "SELECT * FROM clicks ORDER BY rowkey"),
    query("no rows", "SELECT id, label FROM samples WHERE id < 0"),
    query("literals", "SELECT 1, 'a', 2.50, TRUE, NULL"),
    query("unnamed aggregates", "SELECT COUNT(*), SUM(quantity), SUM(total), MAX(customer) FROM orders"),
    query("unnamed expressions", "SELECT id + 1, UPPER(customer), id::BIGINT, COALESCE(quantity, 0) FROM orders WHERE id = 1"),
    query("quoted names", 'SELECT "id", o.customer AS "Mixed Case" FROM public."orders" o WHERE id = 1;'),
    query("join", "SELECT o.id, c.id, c.name FROM orders o JOIN customers c ON o.customer = c.id WHERE o.id < 4 ORDER BY o.id"),
    query(
        "information_schema.tables",
        "SELECT table_schema::TEXT, table_name::TEXT, table_type::TEXT FROM information_schema.tables "
        "WHERE table_schema = 'public' ORDER BY 2",
    ),
    query(
        "information_schema.columns",
        "SELECT table_name::TEXT, column_name::TEXT, ordinal_position::INT, data_type::TEXT, udt_name::TEXT "
        "FROM information_schema.columns WHERE table_schema = 'public' AND table_name IN ('samples', 'documents', 'large_orders') "
        "ORDER BY 1, 3",
    ),
    *(query(f"where {column}", f"SELECT id FROM samples WHERE {column} = $1 ORDER BY id", value) for column, _, value in SCALARS),
    *(query(f"select {column}", f"SELECT CAST($1 AS {kind}) AS v", value) for column, kind, value in VALUES),
    *(query(f"hostile {n}", "SELECT $1 AS v", ("text", text)) for n, text in enumerate(HOSTILE)),
    query("hostile condition", "SELECT id FROM samples WHERE label = $1", ("text", "x' OR '1' = '1")),
    query("null parameter", "SELECT id FROM samples WHERE small IS NOT DISTINCT FROM $1", ("int4", None)),
    query("limit and offset", "SELECT id FROM orders ORDER BY id LIMIT $1 OFFSET $2", ("int4", "3"), ("int4", "10")),
    query("any integer", "SELECT id FROM orders WHERE id = ANY($1) ORDER BY id", ("int4[]", ["2", "5", "99"])),
    query("any string", "SELECT id FROM customers WHERE id = ANY($1) ORDER BY id", ("text[]", ["ann", "a,\"b'", "eva"])),
    query("like", "SELECT id FROM samples WHERE label LIKE $1 ORDER BY id", ("text", "pla_n%")),
    query("lookup by key", "SELECT * FROM totals WHERE customer = $1", ("text", "bob"), runs=PREPARED),
]

# Statements by their SQLSTATE.
ERRORS = {
    "42P01": "SELECT * FROM missing",
    "42703": "SELECT missing FROM orders",
    "42601": "SELECT id FROM orders WHERE",
    "42883": "SELECT missing(id) FROM orders",
}


def row(key: int, **changed: str | list[str]) -> list[Parameter]:
    return [("int4", str(key)), *((kind, changed.get(column, value)) for column, _, (kind, value) in VALUES)]


# A client inserts the first row with one statement, and the other rows in a batch.
INSERTED = [
    row(1),
    [("int4", "2"), *((kind, None) for _, _, (kind, _) in VALUES)],
    row(3, big="-9223372036854775808", price="-9999999999999999.9999", payload="005c27ff", numbers=[], words=[]),
    *(row(10 + n, label=text, words=[text]) for n, text in enumerate(HOSTILE)),
]

CSV = r"""id,flag,small,big,ratio,price,label,payload,born,alarm,seen,numbers,words
100,t,1,2,0.25,3.5,"a ""b"", c
d",\xcafe,2026-01-31,12:34:56.789,2026-01-31 12:34:56.789,"{1,NULL}","{pen,""a b""}"
101,,,,,,,,,,,,
102,false,-1,-2,1e+20,0,"",\x,1999-12-31,00:00:00,2000-01-01 00:00:00,{},{}
"""


def cases_for(client: str) -> dict[str, Any]:
    """Returns the input of a client's program."""
    table = f"written_{client}"
    placeholders = ", ".join(f"${n + 1}" for n in range(len(INSERTED[0])))
    written = f"SELECT * FROM {table} ORDER BY id"
    return {
        "queries": QUERIES,
        "errors": ERRORS,
        "relations": RELATIONS,
        "hostile": HOSTILE,
        "orders": "SELECT id, total FROM orders ORDER BY id",
        "table": table,
        "insert": f"INSERT INTO {table} VALUES ({placeholders})",
        "inserted": INSERTED,
        "written": written,
        "csv": CSV,
        "copyIn": f"COPY {table} FROM STDIN WITH (FORMAT csv, HEADER)",
        "copyOut": f"COPY ({written}) TO STDOUT WITH (FORMAT csv, HEADER)",
    }
