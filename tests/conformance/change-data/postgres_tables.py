"""Tables with every column type of PostgreSQL that the source supports, except those of PostGIS and pgvector."""

from dataclasses import replace
from random import Random

import kinds
import literals
from literals import one_of
from tables import Column, Table, orders

TYPES = [
    *(f"CREATE EXTENSION {name}" for name in ["citext", "hstore", "isn", "ltree"]),
    "CREATE TYPE mood AS ENUM ('sad', 'so, so', '👍')",
    "CREATE DOMAIN price AS numeric(8,3)",
]
# Events leave out arrays of these types.
NOT_IN_ARRAYS = {"money", "price", "interval", "name", "xml", "tsvector", "isbn", "bit(1)", "bit(13)", "varbit(70)"}
FIRST = "0001-01-02"
LAST = "9999-12-30 23:59:59"
BYTES = "'\\x{}'"


def numbers() -> list[Column]:
    special = ("NaN", "Infinity", "-Infinity")
    return [
        Column("c_bool", "boolean", kinds.boolean, one_of("true", "false")),
        Column("c_int2", "smallint", kinds.integer, literals.signed(16)),
        Column("c_int4", "integer", kinds.integer, literals.signed(32)),
        Column("c_int8", "bigint", kinds.integer, literals.signed(64)),
        Column("c_oid", "oid", kinds.integer, literals.unsigned(32)),
        Column("c_float4", "real", kinds.float32, literals.floats("3.4028235e38", "1e-45", *special)),
        Column("c_float8", "float8", kinds.float64, literals.floats("1.7976931348623157e308", "5e-324", *special)),
        Column("c_numeric_10", "numeric(10,2)", kinds.decimal, literals.decimals(10, 2), kinds.only_decimal),
        Column("c_numeric_38", "numeric(38,10)", kinds.decimal, literals.decimals(38, 10), kinds.only_decimal),
        Column("c_money", "money", kinds.decimal, literals.decimals(17, 2), kinds.only_decimal),
        Column("c_domain", "price", kinds.decimal, literals.decimals(8, 3), kinds.only_decimal),
    ]


def wide_numbers(has_null_arrays: bool) -> list[Column]:
    unconstrained = Column("c_numeric", "numeric", kinds.decimal, literals.decimals(24, 6))
    # pyiceberg reads a null list of structs as an empty list.
    array = replace(array_of(unconstrained, has_null_arrays), name="c_numerics", is_nullable=False)
    return [
        unconstrained,
        array,
        Column("c_numeric_60", "numeric(60,20)", kinds.decimal, literals.decimals(60, 20)),
    ]


def times() -> list[Column]:
    millis = kinds.local_timestamp("milliseconds")
    micros = kinds.local_timestamp("microseconds")
    intervals = one_of("0", "-1 microsecond", "3 days 04:05:06.789012", "-10000 days")
    return [
        Column("c_date", "date", kinds.day, literals.dates, kinds.only_date),
        Column(
            "c_time_3", "time(3)", kinds.duration("milliseconds"), literals.times(3), kinds.duration("microseconds")
        ),
        Column("c_time_6", "time", kinds.duration("microseconds"), literals.times(6)),
        Column("c_timetz", "timetz", kinds.zoned_time, literals.times(6, suffix="+05:30")),
        Column("c_timestamp_3", "timestamp(3)", millis, literals.timestamps(3, FIRST, LAST), kinds.only_timestamp),
        Column("c_timestamp_6", "timestamp", micros, literals.timestamps(6, FIRST, LAST), kinds.only_timestamp),
        Column(
            "c_timestamptz", "timestamptz", kinds.instant, literals.timestamps(6, FIRST, LAST), kinds.only_timestamp
        ),
        Column("c_interval", "interval", kinds.duration("microseconds"), intervals),
    ]


def strings() -> list[Column]:
    def text(type: str, literal: literals.Literal) -> Column:
        return Column("c_" + type.split("(")[0].strip('"'), type, kinds.text, literal)

    return [
        text("text", literals.strings(40)),
        text("varchar(10)", literals.strings(10)),
        text("bpchar(5)", literals.strings(5)),
        text('"char"', one_of("a", "Z")),
        text("name", literals.strings(10)),
        text("citext", literals.strings(10)),
        text("uuid", literals.uuids),
        text("xml", one_of("<a b='c'>é</a>", "text")),
        text("ltree", one_of("a.b.c", "")),
        text("tsvector", one_of("a:1 fat:2 cat", "")),
        text("isbn", one_of("0-393-04002-X")),
        text("mood", one_of("sad", "so, so", "👍")),
        text("inet", one_of("192.0.2.1", "192.0.2.1/24", "2001:db8::1")),
        text("cidr", one_of("192.0.2.0/24", "2001:db8::/32")),
        text("macaddr", one_of("08:00:2b:01:02:03")),
        text("macaddr8", one_of("08:00:2b:01:02:03:04:05")),
        text("int4range", one_of("[1,5)", "empty", "(,)")),
        text("int8range", one_of("[-9223372036854775808,0)", "empty")),
        text("numrange", one_of("(1.10,2.5]", "[0,)")),
        text("daterange", one_of("[2024-02-29,2025-01-01)", "empty")),
        text("tsrange", one_of("[2024-03-10 02:30,2024-11-03 01:30:00.5)")),
        text("tstzrange", one_of("[2024-03-10 03:30,2024-11-03 01:30:00.5)")),
        Column("c_json", "json", kinds.document, literals.documents(10)),
        Column("c_jsonb", "jsonb", kinds.document, literals.documents(10)),
        Column("c_bytea", "bytea", kinds.binary, literals.byte_strings(BYTES, 20)),
    ]


def structures() -> list[Column]:
    return [
        Column("c_hstore", "hstore", kinds.document, one_of("", 'a=>1, "b c"=>NULL, "é"=>"\\""')),
        Column("c_bit_1", "bit(1)", kinds.bits, literals.bit_strings(1)),
        Column("c_bit_13", "bit(13)", kinds.bits, literals.bit_strings(13)),
        Column("c_varbit", "varbit(70)", kinds.bits, literals.bit_strings(70)),
    ]


def shapes() -> list[Column]:
    return [
        Column("c_point", "point", kinds.coordinates, one_of("(0,0)", "(-1.5,1e100)")),
        Column("c_line", "line", kinds.coordinates, one_of("{1,-1,0}", "{0,2.5,3}")),
        Column("c_circle", "circle", kinds.coordinates, one_of("<(0,0),0>", "<(1,-2),3.5>")),
        Column("c_lseg", "lseg", kinds.coordinates, one_of("[(0,0),(1.5,-2)]")),
        Column("c_path", "path", kinds.coordinates, one_of("[(0,0),(1,1),(2,0.5)]")),
        Column("c_polygon", "polygon", kinds.coordinates, one_of("((0,0),(1,1),(2,0.5))")),
        Column("c_box", "box", kinds.box, one_of("(1,2),(-3,4.5)")),
    ]


def array_of(element: Column, has_nulls: bool, lengths: tuple[int, ...] = (0, 1, 3)) -> Column:
    # Debezium's schema for an array of an enum has no null elements.
    item = replace(element, is_nullable=has_nulls and element.type != "mood")

    def literal(random: Random) -> str:
        items = (f"({item.draw(random)})::{element.type}" for _ in range(random.choice(lengths)))
        return f"ARRAY[{', '.join(items)}]::{element.type}[]"

    iceberg_kind = kinds.array(element.iceberg_kind) if element.iceberg_kind else None
    return Column(element.name, f"{element.type}[]", kinds.array(element.kind), literal, iceberg_kind, has_nulls)


def large_values(has_null_arrays: bool) -> list[Column]:
    number = Column("c_array", "integer", kinds.integer, literals.signed(32))
    return [
        Column("c_small", "integer", kinds.integer, literals.signed(32)),
        Column("c_text", "text", kinds.text, literals.strings(6000, shortest=3000)),
        Column("c_jsonb", "jsonb", kinds.document, literals.documents(6000, shortest=3000)),
        Column("c_bytea", "bytea", kinds.binary, literals.byte_strings(BYTES, 6000, shortest=3000)),
        array_of(number, has_null_arrays, lengths=(700,)),
    ]


def tables(has_null_arrays: bool) -> list[Table]:
    """Returns the tables. `has_null_arrays` allows arrays and their elements to be null."""
    elements = [*numbers(), *times(), *strings(), *structures()]
    arrays = [array_of(column, has_null_arrays) for column in elements if column.type not in NOT_IN_ARRAYS]
    large = large_values(has_null_arrays)
    # Without compression, each of the large values is stored outside its row.
    external = tuple(f"ALTER TABLE {{}} ALTER {column.name} SET STORAGE EXTERNAL" for column in large[1:])
    return [
        orders(),
        Table("numbers", numbers()),
        Table("wide_numbers", wide_numbers(has_null_arrays), has_logical_types=True, has_structs=True),
        Table("times", times(), has_logical_types=True),
        Table("strings", strings()),
        Table("structures", structures(), has_logical_types=True),
        Table("shapes", shapes(), has_logical_types=True, has_structs=True, can_be_created=False),
        Table("arrays", arrays, has_logical_types=True),
        Table("large_values", large, external),
        Table("large_values_full", large, (*external, "ALTER TABLE {} REPLICA IDENTITY FULL")),
    ]
