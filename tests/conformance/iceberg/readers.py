"""Tables as pyiceberg and DuckDB read them, and records as the rows that they should be."""

from datetime import datetime, timedelta, timezone

import duckdb
from duckdb_extensions import import_extension
from pyiceberg.catalog import load_catalog

from harness import eventually
from servers import KEY_ID, SECRET

EPOCH = datetime(1970, 1, 1, tzinfo=timezone.utc)


def catalog(uri, **more):
    """The catalog tells endpoint and region; readers bring their credentials."""
    return load_catalog("judged", type="rest", uri=uri, **{"s3.access-key-id": KEY_ID, "s3.secret-access-key": SECRET}, **more)


def duck(store, folder):
    settings = {"extension_directory": str(folder), "autoinstall_known_extensions": False, "threads": 2}
    connection = duckdb.connect(config=settings)
    for name in ["httpfs", "avro", "iceberg"]:
        import_extension(name, con=connection)
        connection.execute(f"LOAD {name}")
    if store:
        connection.execute(
            f"CREATE SECRET (TYPE s3, KEY_ID '{KEY_ID}', SECRET '{SECRET}', ENDPOINT '127.0.0.1:{store.port}', "
            "USE_SSL false, URL_STYLE 'path', REGION 'us-east-1')"
        )
    return connection


def row(record, fields):
    """The row of a record whose value has these fields."""
    kafka = {
        "partition": record.partition(),
        "offset": record.offset(),
        "timestamp": EPOCH + timedelta(milliseconds=record.timestamp()[1]),
        "key": record.key(),
        "headers": [{"key": key, "value": value} for key, value in record.headers() or []],
    }
    return {**fields, "kafka": kafka}


def comparable(rows):
    """Rows in the order of their offsets, without nulls: a column that came later is null in older rows."""

    def without_nulls(value):
        if isinstance(value, dict):
            return {name: without_nulls(one) for name, one in value.items() if one is not None}
        return value

    return sorted(map(without_nulls, rows), key=lambda one: (one["kafka"]["partition"], one["kafka"]["offset"]))


def expect(load, rows):
    """Waits until pyiceberg finds the offsets of these rows in the table, and compares them."""
    rows = comparable(rows)

    def read():
        found = comparable(load().scan().to_arrow().to_pylist())
        places = [{(one["kafka"]["partition"], one["kafka"]["offset"]) for one in side} for side in (found, rows)]
        assert places[0] == places[1]
        return found

    assert eventually(read) == rows


def expect_of_duckdb(connection, source, rows):
    assert comparable(connection.execute(f"SELECT * FROM {source}").to_arrow_table().to_pylist()) == comparable(rows)
