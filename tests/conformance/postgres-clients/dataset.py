"""The relations and rows that both servers hold. Only the definitions, and the rows with structs and maps, differ by server."""

CLIENTS = ["psql", "psycopg", "jdbc", "node", "pgx", "pandas"]

SAMPLE_COLUMNS = (
    "id INT, flag BOOLEAN, small INT, big BIGINT, ratio DOUBLE PRECISION, price DECIMAL(20, 4), label TEXT, payload BYTEA, "
    "born DATE, alarm TIME, seen TIMESTAMP, numbers INT[], words TEXT[]"
)
TABLES = {
    "samples": SAMPLE_COLUMNS,
    "readings": "id INT PRIMARY KEY, level SMALLINT, weight REAL, code CHAR(4), clock TIME, wall TIMESTAMP, instant TIMESTAMPTZ",
    # Each client writes only to its own table, so the clients can run in any order.
    **{f"written_{client}": SAMPLE_COLUMNS for client in CLIENTS},
}
# The first column is the key. These type names mean the same in a declaration of ksqlDB.
STREAMS = {
    "lists": "id INT, flags BOOLEAN[], bigs BIGINT[], ratios DOUBLE PRECISION[], prices DECIMAL(6, 2)[], payloads BYTEA[], "
    "births DATE[], alarms TIME[], sightings TIMESTAMPTZ[]",
    "orders": "id INT, customer TEXT, quantity INT, total DECIMAL(10, 2)",
}
CREATE_TABLES = [f"CREATE TABLE {name} ({columns})" for name, columns in TABLES.items()]
ORDER_COUNT = 25
ORDERS = [f"({n}, '{['ann', 'bob', 'eva'][n % 3]}', {n % 7}, {n * 3}.25)" for n in range(1, ORDER_COUNT + 1)]

ROWS = [
    r"""INSERT INTO samples VALUES
    (1, TRUE, 42, 3000000000, 1.5E0, 12.5000, 'plain', TO_BYTES('cafe', 'hex'),
     DATE '2026-01-31', TIME '12:34:56.789', TIMESTAMP '2026-01-31 12:34:56.789', ARRAY[1, 2, 3], ARRAY['pen', 'ink']),
    (2, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL),
    (3, FALSE, -2147483648, -9223372036854775808, -1.7976931348623157E308, -9999999999999999.9999, '', TO_BYTES('', 'hex'),
     DATE '0001-01-01', TIME '00:00:00', TIMESTAMP '1969-12-31 23:59:59.999', ARRAY[-1, NULL], ARRAY['', 'NULL', NULL]),
    (4, TRUE, 2147483647, 9223372036854775807, 4.9E-324, 0.0001, 'Zoë''s "😀", a\b', TO_BYTES('005c27ff', 'hex'),
     DATE '9999-12-31', TIME '23:59:59.999', TIMESTAMP '9999-12-31 23:59:59.999', ARRAY[0], ARRAY['a,b', '{"c"}', ' d\e']),
    (5, FALSE, 0, 0, 1.0E15, 0.0000, 'plan B', TO_BYTES('00', 'hex'),
     DATE '1999-12-31', TIME '01:02:03.5', TIMESTAMP '2000-01-01 00:00:00', ARRAY[7], ARRAY['é']),
    (6, TRUE, -1, -1, 1.0E-5, 100000000.0000, 'NULL', NULL,
     DATE '2024-02-29', TIME '01:02:00', TIMESTAMP '1900-03-01 01:02:03.04', NULL, NULL)""",
    """INSERT INTO lists VALUES
    (1, ARRAY[TRUE, FALSE, NULL], ARRAY[3000000000, NULL], ARRAY[1.5E0, 1.0E20], ARRAY[1234.50, NULL], ARRAY[TO_BYTES('cafe', 'hex')],
     ARRAY[DATE '2026-01-31'], ARRAY[TIME '12:34:56.789'], ARRAY[TIMESTAMPTZ '2026-01-31 12:34:56.789Z', NULL]),
    (2, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL)""",
    """INSERT INTO readings VALUES
    (1, -32768, 0.1, 'ab', '12:34:56.789012', '2026-01-31 12:34:56.789012', '2026-01-31 12:34:56.789+09'),
    (2, 32767, 3.4e38, 'abcd', '00:00:00.000001', '1969-12-31 23:59:59.999999', '1969-12-31 23:59:59.999999Z'),
    (3, 0, 0, '', '00:00', '2026-01-31 12:34:56.789', '2026-01-31 12:34:56.789Z'),
    (4, NULL, NULL, NULL, NULL, NULL, NULL)""",
    f"INSERT INTO orders VALUES {', '.join(ORDERS)}",
    "INSERT INTO customers VALUES ('ann', 'Ann'), ('bob', 'Bob'), ('eva', NULL)",
]
VIEWS = [
    "CREATE VIEW large_orders AS SELECT id, customer, total FROM orders WHERE total > 60",
    "CREATE MATERIALIZED VIEW totals AS SELECT customer, COUNT(*) AS placed, SUM(quantity) AS items FROM orders GROUP BY customer",
]

# The records of the topic `clicks`, which has no declaration in Ottla.
CLICKS = 'ann|{"page":"/","visits":3}\nbob|{"page":"/cart","visits":null}\n'

POSTGRES_SETUP = [
    "CREATE FUNCTION to_bytes(text, text) RETURNS bytea RETURN decode($1, $2)",
    *CREATE_TABLES,
    *(f"CREATE TABLE {name} ({columns})" for name, columns in STREAMS.items()),
    "CREATE TABLE customers (id TEXT PRIMARY KEY, name TEXT)",
    "CREATE TABLE documents (id INT, address JSON, counts JSON)",
    """INSERT INTO documents VALUES (1, '{"city":"Graz","zip":8010}', '{"a":1}'), (2, NULL, NULL)""",
    "CREATE TABLE clicks (rowkey TEXT, page TEXT, visits BIGINT)",
    "INSERT INTO clicks VALUES ('ann', '/', 3), ('bob', '/cart', NULL)",
    *ROWS,
    *VIEWS,
]


def in_topic(name: str) -> str:
    return f"WITH (KAFKA_TOPIC='{name}', VALUE_FORMAT='JSON', PARTITIONS=2)"


OTTLA_SETUP = [
    *CREATE_TABLES,
    *(f"CREATE STREAM {name} ({columns.replace(',', ' KEY,', 1)}) {in_topic(name)}" for name, columns in STREAMS.items()),
    f"CREATE TABLE customers (id TEXT PRIMARY KEY, name TEXT) {in_topic('customers')}",
    f"CREATE STREAM documents (id INT KEY, address STRUCT<`city` TEXT, `zip` INT>, counts MAP<TEXT, INT>) {in_topic('documents')}",
    "INSERT INTO documents VALUES (1, STRUCT(`city` := 'Graz', `zip` := 8010), MAP('a' := 1)), (2, NULL, NULL)",
    *ROWS,
    *VIEWS,
]
