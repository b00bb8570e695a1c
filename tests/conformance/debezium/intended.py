"""Every intended difference from Debezium. Any other difference fails the comparison.

Each rule names the wrong result that Ottla avoids, or says why two correct connectors differ.
"""

import base64
import json
import re
from datetime import datetime, timedelta

import kinds
import literals
import mysql_tables
from cases import MARKERS
from databases import Postgres18
from differences import ABSENT, Difference
from records import Event
from replay import is_placeholder
from rules import Rule, rule

# The paths of a column's value and of its schema in an event.
VALUE = "(key|value/before|value/after)/COLUMN"
SCHEMA = "(key_schema|value_schema/before|value_schema/after)/COLUMN"
SHAPES = "|".join([*mysql_tables.SHAPES, "box", "circle", "line", "lseg", "path"])

SOURCES: list[Rule] = []
POSTGRES_SOURCE: list[Rule] = []
MYSQL_SOURCE: list[Rule] = []
TRANSFORMS: list[Rule] = []
SINKS: list[Rule] = []
POSTGRES_SINK: list[Rule] = []
MYSQL_SINK: list[Rule] = []


def decode_binary(d: Difference, text: str) -> bytes:
    return bytes.fromhex(text) if d.case.settings["binary.handling.mode"] == "hex" else base64.urlsafe_b64decode(text)


# Both sources


def is_automatic_snapshot(event: Event) -> bool:
    """After a column is added, renamed or converted, Debezium's copy keeps the old values. Ottla reads the rows again."""
    return event.operation == "r" and event.value["payload"]["source"]["snapshot"] == "incremental"


@rule(SOURCES, "value/ts_.s")
def processing_time(d: Difference) -> bool:
    """Each connector reads its own clock. The times must have the same unit and be less than half an hour apart."""
    return abs(d.ottla - d.debezium) < d.debezium / 1e6


@rule(SOURCES, "value/source/ts_.s")
def snapshot_time(d: Difference) -> bool:
    """Each connector takes its own snapshot."""
    return d.operation == "r" and processing_time(d)


@rule(SOURCES, r"headers/__debezium\.context\..*")
def context_headers(d: Difference) -> bool:
    """These headers serve only OpenLineage, which Ottla does not support. They have no data of the row."""
    return d.ottla == ABSENT


@rule(SOURCES, r"headers/__debezium\.(old|new)key")
def key_headers(d: Difference) -> bool:
    """Kafka's header converter drops the date of a timestamp before 1970. Ottla keeps it."""
    early = rb"(?:0\d{3}|1[0-8]\d\d|19[0-6]\d)-\d\d-\d\d(?:T([\d:.]+Z))?"
    return re.sub(early, lambda match: match[1] or b"00:00:00.000Z", d.ottla) == d.debezium


@rule(SOURCES, "value/source/snapshot")
def snapshot_flag(d: Difference) -> bool:
    """Debezium relies on the converter to replace null with "false". Ottla's converters keep nulls, so consumers would get null."""
    return d.debezium is None and d.ottla == "false"


@rule(SOURCES, f"{SCHEMA}/@optional", SHAPES)
def required_shapes(d: Difference) -> bool:
    """Debezium ignores NOT NULL for geometric types, so a sink creates a nullable column."""
    return d.debezium and not d.case.columns[d.column].is_nullable


@rule(SOURCES, f"{VALUE}|{SCHEMA}/@default", r"real(\[\])?|float")
def float_digits(d: Difference) -> bool:
    """Two decimal forms can denote the same 32-bit number."""
    return d.agree(lambda value: kinds.float32(float(value)))


@rule(SOURCES, f"{VALUE}|{SCHEMA}/@default", "text|varchar.*")
def split_characters(d: Difference) -> bool:
    """Debezium truncates a string between the halves of a surrogate pair, which is not valid Unicode."""
    return d.column in d.case.masked and re.sub(r"[\ud800-\udbff]$", "", d.debezium) == d.ottla


@rule(SOURCES, f"{SCHEMA}/@default", "varchar.*")
def masked_defaults(d: Difference) -> bool:
    """Converters can write a default in place of null, so Ottla masks it like the column's values."""
    return d.column in d.case.masked and bool(re.fullmatch(r"(?s)\*{3}|.{0,2}|[0-9a-f]{9,}", d.ottla))


@rule(SOURCES, "event")
def hidden_changes(d: Difference) -> bool:
    """With `skip.messages.without.change`, Debezium also skips real changes to values that it masks or loses."""
    if not (d.operation == "u" and d.debezium == ABSENT and "skip.messages.without.change" in d.case.settings):
        return False
    before, after = (d.event.value["payload"][part] for part in ("before", "after"))
    if changed := [name for name in after if before[name] != after[name]]:
        return all(d.case.columns[name].type == "name" for name in changed)
    return not d.case.masked.isdisjoint(after)


# The PostgreSQL source


def must_fail(d: Difference, reason: str, message: str) -> bool:
    return reason in d.case.required_failures() and message in d.ottla


def has_new_identity(d: Difference) -> bool:
    """Returns true if the event is the result of an update to the key or to another column of the replica identity."""
    has_old_identity = d.table.replica_identity != "FULL" and d.event.value["payload"]["before"] is not None
    return "__debezium.oldkey" in d.event.headers or has_old_identity


@rule(POSTGRES_SOURCE, "task")
def row_security(d: Difference) -> bool:
    """Debezium's snapshot silently omits the rows that a policy hides."""
    return must_fail(d, "row_security", "row-level security")


@rule(POSTGRES_SOURCE, "task")
def generated_key(d: Difference) -> bool:
    """The server does not send generated columns, so Debezium gives different rows the same key."""
    return must_fail(d, "generated_key", "derived, which is generated")


@rule(POSTGRES_SOURCE, "task")
def key_outside_identity(d: Difference) -> bool:
    """The server does not send the whole key of a deleted row, and Debezium invents the rest."""
    return must_fail(d, "key_outside_identity", "lacks the key column")


@rule(POSTGRES_SOURCE, "task")
def unconvertible_value(d: Difference) -> bool:
    """Debezium replaces a multidimensional array of numbers with null. Ottla does so only if a setting allows it."""
    return must_fail(d, "unconvertible_value", "cannot convert a value of column")


@rule(POSTGRES_SOURCE, "published")
def publication_of_a_standby(d: Difference) -> bool:
    """Ottla removes no table from a publication that a standby's slot may use. The task has a warning with the statement."""
    return d.case.server is Postgres18 and set(d.debezium) < set(d.ottla)


@rule(POSTGRES_SOURCE, "value/source/(lsn|sequence|txId)")
def snapshot_position(d: Difference) -> bool:
    """Each connector takes its own snapshot."""
    return d.operation == "r" and d.agree(type)


@rule(POSTGRES_SOURCE, "value/source/sequence")
def first_sequence(d: Difference) -> bool:
    """Debezium's first changes have null as their previous commit, which a consumer cannot order. Ottla has the snapshot's position."""
    previous, position = json.loads(d.ottla)
    is_first_change = d.topic == MARKERS and d.event.value["payload"]["after"]["id"] == 1
    return is_first_change and json.loads(d.debezium) == [None, position] and int(previous) <= int(position)


@rule(POSTGRES_SOURCE, "value/source/sequence")
def idle_sequence(d: Difference) -> bool:
    """An idle Ottla task advances its offset so that the server can discard WAL. That position counts as a commit."""
    expected, found = json.loads(d.debezium), json.loads(d.ottla)
    return found[1] == expected[1] and int(found[0]) > int(expected[0])


@rule(POSTGRES_SOURCE, "value/source/ts_.s")
def message_time(d: Difference) -> bool:
    """A message outside a transaction has no commit time, so each connector reads its own clock."""
    return d.operation == "m" and not d.event.value["payload"]["source"]["txId"] and processing_time(d)


@rule(POSTGRES_SOURCE, "event")
def partitions_copied_twice(d: Difference) -> bool:
    """Debezium copies a partitioned table and also its partitions. Ottla copies a row only to the topic of its changes."""
    gets_changes = (d.topic == d.table.name) == ("publish.via.partition.root" in d.case.settings)
    return d.operation == "r" and d.ottla == ABSENT and d.table.is_partitioned and not gets_changes


@rule(POSTGRES_SOURCE, "event")
def unpublished_key_changes(d: Difference) -> bool:
    """If updates are skipped, Debezium creates a publication without them, and so loses the deletes and creates of key changes."""
    is_key_change = not {"__debezium.oldkey", "__debezium.newkey"}.isdisjoint(d.event.headers)
    return d.debezium == ABSENT and is_key_change and d.case.skips("u") and not d.case.is_reader


@rule(POSTGRES_SOURCE, "value/source/snapshot")
def last_snapshot_row(d: Difference) -> bool:
    """If the last table is partitioned, Debezium's snapshot can end with duplicates of its rows, which Ottla does not send."""
    return d.table is d.case.tables[-1] and d.table.is_partitioned and (d.debezium, d.ottla) == ("last_in_data_collection", "last")


@rule(POSTGRES_SOURCE, "value(_schema)?/(before|after)/(derived|@order)")
def generated_columns(d: Difference) -> bool:
    """Debezium has generated columns only in snapshots, so a copy keeps outdated values. Ottla omits them, with a warning."""
    return d.operation == "r" and (d.ottla == ABSENT or d.ottla == [name for name in d.debezium if name != "derived"])


@rule(POSTGRES_SOURCE, "value/after/COLUMN", r"text|jsonb|bytea|integer\[\]")
def unchanged_large_values(d: Difference) -> bool:
    """Debezium's placeholder replaces an unchanged large value in a compacted topic. Ottla reads the value from the table."""
    is_update = d.operation == "u" or has_new_identity(d)
    return is_update and (is_placeholder(d.debezium) or (d.column in d.case.masked and d.table.replica_identity != "FULL"))


@rule(POSTGRES_SOURCE, "value(_schema)?/(before|after)/(derived|@order)")
def stored_generated_columns(d: Difference) -> bool:
    """Debezium's changes lack stored generated columns, although PostgreSQL 18 can publish them."""
    is_published = d.case.server is Postgres18 and not d.case.is_reader
    return is_published and (d.debezium == ABSENT or d.debezium == [name for name in d.ottla if name != "derived"])


@rule(POSTGRES_SOURCE, "value/after/COLUMN", "text")
def masked_placeholders(d: Difference) -> bool:
    """Debezium truncates or hashes the placeholder of an unchanged value, so that sinks take it for a value."""
    return d.column in d.case.masked and is_placeholder(d.ottla)


@rule(POSTGRES_SOURCE, "value/before/COLUMN.*")
def fillers(d: Difference) -> bool:
    """Both invent a value for a required column that an old row lacks. Debezium prefers the column's default to zero."""
    is_sent = d.column in {"DEFAULT": d.table.key, "INDEX": d.table.unique, "FULL": [d.column]}[d.table.replica_identity]
    has_other_filler = d.column in d.case.defaults or re.fullmatch(f"mood|{SHAPES}", d.type)
    return not is_sent and not d.case.columns[d.column].is_nullable and bool(has_other_filler)


@rule(POSTGRES_SOURCE, VALUE, "name")
def name_values(d: Difference) -> bool:
    """Debezium loses the values of the type `name` in changes."""
    return d.operation != "r" and d.debezium in (None, "")


@rule(POSTGRES_SOURCE, VALUE, r"hstore(\[\])?")
def hstore_order(d: Difference) -> bool:
    """Debezium's members have the order of a Java hash table, which is unspecified. The objects are equal."""
    return d.agree(json.loads)


@rule(POSTGRES_SOURCE, VALUE, r"text\[\]\[\]")
def inner_arrays(d: Difference) -> bool:
    """Debezium has the addresses of Java objects. Ottla has the inner arrays as text."""
    return d.debezium[0].startswith("[Ljava.lang.String;@") and d.ottla == ["{a,b}", "{c,NULL}"]


@rule(POSTGRES_SOURCE, "event")
def invented_changes(d: Difference) -> bool:
    """With `skip.messages.without.change`, Debezium keeps an update whose rows differ only in the arrays that it invents."""
    if not (d.operation == "u" and d.ottla == ABSENT and "skip.messages.without.change" in d.case.settings):
        return False
    before, after = (d.event.value["payload"][part] for part in ("before", "after"))
    changed = {name: d.case.columns[name].type for name in after if before[name] != after[name]}
    return all(type == "integer[][]" or (type == "text[][]" and before[name] and after[name]) for name, type in changed.items())


@rule(POSTGRES_SOURCE, VALUE, "date")
def infinite_dates(d: Difference) -> bool:
    """Debezium's numbers for infinite dates overflow, so a sink cannot restore them. Ottla's sinks write infinity."""
    return abs(d.debezium) > 2e9 and d.ottla in (2_146_033_979, 2_146_033_980)


@rule(POSTGRES_SOURCE, VALUE, "timestamp")
def infinite_timestamps(d: Difference) -> bool:
    """Debezium's infinities in milliseconds overflow in a sink that uses microseconds. Ottla's are the limits of that range."""
    return (d.debezium, d.ottla) in [(9223372036825200000, 2**63 // 1000), (-9223372036832400000, -(2**63) // 1000)]


@rule(POSTGRES_SOURCE, VALUE, "numeric")
def non_finite_strings(d: Difference) -> bool:
    """Debezium has the names of Java constants. Ottla has the spelling that PostgreSQL and number parsers accept."""
    return (d.debezium, d.ottla) in [("NAN", "NaN"), ("POSITIVE_INFINITY", "Infinity")]


@rule(POSTGRES_SOURCE, VALUE, r"integer\[\]\[\]")
def skipped_matrices(d: Difference) -> bool:
    """For a value that it cannot convert, Debezium invents an array of nulls. Ottla writes null and reports it."""
    return (d.debezium, d.ottla) == ([None, None], None)


@rule(POSTGRES_SOURCE, "value/after/COLUMN", "bytea")
def binary_placeholders(d: Difference) -> bool:
    """Ottla encodes the placeholder like any binary value. In some modes, Debezium has plain text, or null, which erases the value."""
    is_lost = d.debezium is None and d.case.settings["binary.handling.mode"].startswith("base64")
    # After a key change, Ottla has the value itself.
    return (is_lost or is_placeholder(d.debezium)) and (is_placeholder(d.ottla) or has_new_identity(d))


# The MySQL source


@rule(MYSQL_SOURCE, VALUE, "json")
def json_spaces(d: Difference) -> bool:
    """Debezium's snapshots have spaces that its changes lack, so an unchanged value seems to change."""
    return d.operation == "r" and d.agree(kinds.document)


@rule(MYSQL_SOURCE, VALUE, r"timestamp\(\d\)")
def timestamp_zeros(d: Difference) -> bool:
    """Debezium's snapshots drop trailing zeros that its changes have, so one row can get two keys."""
    return d.operation == "r" and d.agree(datetime.fromisoformat)


@rule(MYSQL_SOURCE, f"{VALUE}|{SCHEMA}/@parameters/allowed", "enum.*")
def emoji_labels(d: Difference) -> bool:
    """Debezium has the question marks that the server prints for emoji in a definition."""
    return re.sub("[👍👎]", "?", d.ottla) == d.debezium


@rule(MYSQL_SOURCE, f"{VALUE}|{SCHEMA}/@default", "date")
def early_years(d: Difference) -> bool:
    """Debezium moves the year 1 to 2001."""
    return kinds.day(d.debezium) == kinds.day(d.ottla).replace(year=kinds.day(d.ottla).year + 2000)


@rule(MYSQL_SOURCE, VALUE, "float")
def rounded_floats(d: Difference) -> bool:
    """Debezium's snapshots have only the six digits that the server prints."""
    return d.operation == "r" and d.agree(lambda value: f"{kinds.float32(value):.6g}")


@rule(MYSQL_SOURCE, f"{SCHEMA}/@default", "bigint.*")
def rounded_defaults(d: Difference) -> bool:
    """Debezium parses a default as a double."""
    return d.ottla == int(d.case.defaults[d.column]) and d.agree(float)


@rule(MYSQL_SOURCE, f"{SCHEMA}/@default", "bigint unsigned")
def wrapped_defaults(d: Difference) -> bool:
    """Debezium caps a default of 2^63 or more. Ottla converts it like the same value in a row."""
    return d.debezium == 2**63 - 1 and d.ottla == int(d.case.defaults[d.column]) - 2**64


@rule(MYSQL_SOURCE, f"{SCHEMA}/@default", "timestamp.*")
def default_time_zone(d: Difference) -> bool:
    """Debezium takes a default in the server's time zone for UTC."""
    return kinds.instant(d.ottla) - kinds.instant(d.debezium) == timedelta(hours=5)


@rule(MYSQL_SOURCE, "value/source/row")
def truncated_row(d: Difference) -> bool:
    """Debezium's truncate event has the row number of an earlier event."""
    return d.operation == "t" and d.ottla == 0


@rule(MYSQL_SOURCE, "value/source/ts_[un]s")
def truncation_time(d: Difference) -> bool:
    """Debezium rounds the time of a truncate event down to milliseconds."""
    return d.operation == "t" and d.debezium == d.ottla - d.ottla % (1000 if d.path[-1] == "ts_us" else 1_000_000)


@rule(MYSQL_SOURCE, f"{SCHEMA}/@default", "(var)?char.*")
def string_defaults(d: Difference) -> bool:
    """Debezium keeps the escapes or the hexadecimal digits that the server prints. Ottla has the declared default."""
    return literals.quote(d.ottla) == d.case.defaults[d.column]


@rule(MYSQL_SOURCE, f"{SCHEMA}/@default", r"binary\(4\)")
def binary_defaults(d: Difference) -> bool:
    """Debezium keeps the escapes or the hexadecimal digits that the server prints. Ottla has the declared default."""
    return decode_binary(d, d.ottla).rstrip(b"\0") == bytes.fromhex(d.case.defaults[d.column][2:-1]).rstrip(b"\0")


@rule(MYSQL_SOURCE, f"{SCHEMA}/@default", r"(var)?char.*|binary\(4\)")
def hexadecimal_defaults(d: Difference) -> bool:
    """Debezium takes the digits of a hexadecimal default for the value. Ottla has no default, and the task has a warning."""
    text = decode_binary(d, d.debezium).decode() if d.type == "binary(4)" else d.debezium
    is_hexadecimal = d.type == "binary(4)" or "👍" in d.case.defaults[d.column]
    return d.ottla == ABSENT and is_hexadecimal and bool(re.fullmatch(r"[0-9A-Fa-f]*\x00*", text))


# Transforms


@rule(TRANSFORMS, "tombstone/headers/.*(origin|source_db)")
def tombstone_headers(d: Difference) -> bool:
    """A tombstone has no source to take these headers from. Debezium's has them only because it shares its delete event's list."""
    return d.ottla == ABSENT


# The JDBC sink

# Source types with which Debezium's sink fails, so that there is nothing to compare. The suite `change-data` covers them.
POSTGRES_SINK_EXCLUDED_TYPES = {
    SHAPES: "They need PostGIS in the target.",
    r"numeric\(60,20\)": "Debezium limits the precision to 38 digits.",
    r"(time.*|date|hstore|bytea|numeric.*)\[\]": "Debezium does not convert the elements of these arrays.",
}
MYSQL_SINK_EXCLUDED_TYPES = {
    r"decimal\(65,30\)": "Debezium limits the precision to 38 digits.",
    "enum.*": "Debezium does not escape the labels.",
    r"time\(\d\)": "Debezium rejects times outside 0 to 24 hours.",
}
# Debezium writes invalid SQL for some defaults of other types, such as times.
SINK_DEFAULT_TYPES = r"smallint|int|integer|bigint|boolean|year|inet|uuid|(numeric|decimal)\(10,2\)"


@rule(SINKS, "columns/COLUMN/type", "money|bigint unsigned")
def undeclared_precision(d: Difference) -> bool:
    """If a decimal's schema has no precision, Debezium's column rejects values with over 38 digits."""
    return (d.debezium, d.ottla) in [("numeric(38,2)", "numeric"), ("decimal(38,0)", "decimal(65,0)")]


def is_reordered_by_delete(d: Difference) -> bool:
    """Returns true if each sink appended a column when it first saw the field, and only Debezium counted deletes."""

    def added_columns(parts: tuple[str, ...]) -> list[str]:
        first, *later = (row for event in d.events if event.value for part in parts if (row := event.value["payload"].get(part)))
        return list(dict.fromkeys(name for row in later for name in row if name not in first))

    by_debezium, by_ottla = added_columns(("before", "after")), added_columns(("after",))
    created = d.debezium[: len(d.debezium) - len(by_debezium)]
    return d.debezium == created + by_debezium and d.ottla == created + by_ottla


@rule(SINKS, "order|columns/COLUMN|row/COLUMN")
def columns_of_deletes(d: Difference) -> bool:
    """Debezium alters the table for a delete, which writes none of its columns. Ottla waits for a row that has the field."""
    written = d.event.value["payload"]["after"]
    if d.field == "order":
        return d.ottla == [name for name in d.debezium if name in written] or is_reordered_by_delete(d)
    return d.ottla == ABSENT and d.column not in written


@rule(POSTGRES_SINK, "columns/COLUMN/(default|nullable)|row/COLUMN", "uuid")
def placeholder_defaults(d: Difference) -> bool:
    """The nil UUID also stands for gen_random_uuid(). Debezium gives it to the rows that predate the column, Ottla gives null."""
    is_nil = d.case.defaults.get(d.column) == "'00000000-0000-0000-0000-000000000000'"
    return is_nil and d.ottla is (True if d.field.endswith("/nullable") else None)


@rule(POSTGRES_SINK, "row/COLUMN", r"(real|float8)(\[\])?")
def non_finite_numbers(d: Difference) -> bool:
    """Kafka's JsonConverter reads NaN and infinity as 0."""
    return re.sub("NaN|-?Infinity", "0", d.ottla) == d.debezium


@rule(POSTGRES_SINK, "row/COLUMN", r"text|jsonb|bytea|integer\[\]")
def stored_placeholders(d: Difference) -> bool:
    """Debezium overwrites an unchanged large value with its placeholder."""
    if d.type == "integer[]":
        return is_placeholder(json.loads(f"[{d.debezium[1:-1]}]"))
    return is_placeholder(d.debezium.removeprefix("\\x"))


@rule(POSTGRES_SINK, "columns/COLUMN/nullable", r"text|jsonb|bytea|integer\[\]")
def appended_placeholders(d: Difference) -> bool:
    """If an update becomes a new row, Debezium stores the placeholder of an unchanged large value. Ottla stores null."""
    return d.ottla and d.table.replica_identity != "FULL"


@rule(POSTGRES_SINK, "task")
def json_placeholders(d: Difference) -> bool:
    """Debezium's task fails when it writes the placeholder to a JSON column."""
    return 'Token "__debezium_unavailable_value" is invalid' in d.debezium


@rule(POSTGRES_SINK, "columns/COLUMN/type|row/COLUMN", "numeric")
def variable_scale(d: Difference) -> bool:
    """Debezium rounds a decimal without a fixed scale to a double."""
    return (d.debezium, d.ottla) == ("double precision", "numeric") or d.agree(float)


@rule(MYSQL_SINK, "columns/(COLUMN|__connect_topic)/collation")
def case_sensitive_keys(d: Difference) -> bool:
    """With Debezium's collation, keys that differ in case or accents overwrite each other."""
    return d.ottla == "utf8mb4_0900_bin" and d.column in (None, *d.table.key)


@rule(MYSQL_SINK, "task")
def binary_keys(d: Difference) -> bool:
    """Debezium declares a binary key column as LONGBLOB, which MySQL cannot index, so it fails to create the table."""
    has_binary_key = any("binary" in column.type and column.name in d.table.key for column in d.table.columns)
    return has_binary_key and "Could not find table" in d.debezium


@rule(MYSQL_SINK, "columns/COLUMN/type", "timestamp.*")
def timestamp_range(d: Difference) -> bool:
    """MySQL's TIMESTAMP cannot hold instants before 1970 or after 2038."""
    return (d.debezium, d.ottla) == ("timestamp(6)", "datetime(6)")


@rule(MYSQL_SINK, "columns/COLUMN/default", "decimal.*")
def text_defaults(d: Difference) -> bool:
    """Debezium gives a LONGTEXT column no default, so the rows that predate it have null instead of the source's value."""
    return d.debezium is None and d.case.settings["decimal.handling.mode"] == "string" and d.column in d.case.defaults


@rule(MYSQL_SINK, "row/COLUMN", "decimal.*")
def rows_before_text_defaults(d: Difference) -> bool:
    """In rows that predate such a column, Ottla has the default, as the source table does. Debezium has null."""
    return text_defaults(d) and float(d.ottla) == float(d.case.defaults[d.column].strip("'"))
