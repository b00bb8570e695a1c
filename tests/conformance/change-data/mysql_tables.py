"""Tables with every column type of MySQL 8.4 and MariaDB that the source supports."""

import kinds
import literals
from literals import one_of
from tables import Column, Table, orders

BYTES = "x'{}'"
INTEGER_BITS = {"tinyint": 8, "smallint": 16, "mediumint": 24, "int": 32, "bigint": 64}
SHAPES = {
    "point": "POINT(1.5 -2)",
    "linestring": "LINESTRING(0 0,1 1,2 0.5)",
    "polygon": "POLYGON((0 0,4 0,4 4,0 0))",
    "multipoint": "MULTIPOINT(0 0,1 1)",
    "multilinestring": "MULTILINESTRING((0 0,1 1),(2 2,3 3))",
    "multipolygon": "MULTIPOLYGON(((0 0,4 0,4 4,0 0)))",
    "geometrycollection": "GEOMETRYCOLLECTION(POINT(1 1),LINESTRING(0 0,1 1))",
    "geometry": "POINT(3 4)",
}


def numbers(is_precise: bool) -> list[Column]:
    columns = []
    for name, bits in INTEGER_BITS.items():
        columns.append(Column(f"c_{name}", name, kinds.integer, literals.signed(bits)))
        kind, unsigned_bits = kinds.integer, bits
        if bits == 64:
            kind, unsigned_bits = (kinds.decimal, 64) if is_precise else (kinds.whole, 63)
        columns.append(Column(f"c_{name}_unsigned", f"{name} unsigned", kind, literals.unsigned(unsigned_bits)))
    return [
        *columns,
        Column("c_boolean", "boolean", kinds.boolean, literals.integers(0, 1)),
        Column("c_float", "float", kinds.float32, literals.floats("3.4e38", "1.2e-38")),
        Column("c_double", "double", kinds.float64, literals.floats("1.7976931348623157e308", "2.3e-308")),
        Column("c_decimal_10", "decimal(10,2)", kinds.decimal, literals.decimals(10, 2), kinds.only_decimal),
        Column("c_decimal_38", "decimal(38,10)", kinds.decimal, literals.decimals(38, 10), kinds.only_decimal),
    ]


def wide_numbers() -> list[Column]:
    return [Column("c_decimal_65", "decimal(65,30)", kinds.decimal, literals.decimals(65, 30))]


def times() -> list[Column]:
    columns = [
        Column("c_date", "date", kinds.day, literals.dates, kinds.only_date),
        Column("c_year", "year", kinds.integer, literals.integers(1901, 2155)),
    ]
    for digits in (0, 3, 6):
        local = kinds.local_timestamp("microseconds" if digits > 3 else "milliseconds")
        datetimes = literals.timestamps(digits, "1000-01-01", "9999-12-31 23:59:59")
        instants = literals.timestamps(digits, "1970-01-02", "2038-01-18")
        durations = literals.times(digits, hours=837, signs=("", "-"))
        columns += [
            Column(f"c_time_{digits}", f"time({digits})", kinds.duration("microseconds"), durations),
            Column(f"c_datetime_{digits}", f"datetime({digits})", local, datetimes, kinds.only_timestamp),
            Column(f"c_timestamp_{digits}", f"timestamp({digits}) NULL", kinds.instant, instants, kinds.only_timestamp),
        ]
    return columns


def strings(is_mariadb: bool) -> list[Column]:
    alphabets = {"ascii": "ab '\\", "latin1": "abßé€", "utf8mb3": "aé中", "utf16": "aé中👍", "utf32": "aé中👍"}
    # MariaDB itself replaces the characters of a label that take four bytes.
    labels = ["a", "it's", "é", *([] if is_mariadb else ["👍", "👎"])]
    columns = [
        Column("c_char", "char(5)", kinds.text, literals.strings(5, "ab'\\é👍")),
        Column("c_varchar", "varchar(300)", kinds.text, literals.strings(300)),
        Column("c_binary", "binary(4)", kinds.binary, literals.byte_strings(BYTES, 4)),
        Column("c_varbinary", "varbinary(300)", kinds.binary, literals.byte_strings(BYTES, 300)),
        Column("c_enum", f"enum({','.join(map(literals.quote, labels))})", kinds.text, one_of(*labels)),
        Column("c_set", "set('a','b','é')", kinds.text, one_of("", "a", "a,é", "a,b,é")),
        Column("c_json", "json", kinds.document, literals.documents(10)),
    ]
    for size in ("tiny", "", "medium", "long"):
        columns.append(Column(f"c_{size}text", f"{size}text", kinds.text, literals.strings(40)))
        columns.append(Column(f"c_{size}blob", f"{size}blob", kinds.binary, literals.byte_strings(BYTES, 40)))
    for name, alphabet in alphabets.items():
        columns.append(Column(f"c_{name}", f"varchar(9) CHARSET {name}", kinds.text, literals.strings(9, alphabet)))
    if is_mariadb:
        columns += [
            Column("c_uuid", "uuid", kinds.text, literals.uuids),
            Column("c_inet4", "inet4", kinds.text, one_of("0.0.0.0", "192.0.2.1")),
            Column("c_inet6", "inet6", kinds.text, one_of("::", "2001:db8::1", "::ffff:192.0.2.1")),
        ]
    return columns


def structures() -> list[Column]:
    return [
        Column(f"c_bit_{length}", f"bit({length})", kinds.bits, literals.bit_strings(length)) for length in (1, 13, 64)
    ]


def shapes() -> list[Column]:
    def literal(text: str) -> literals.Literal:
        return literals.expressions(f"ST_GeomFromText('{text}')", f"ST_GeomFromText('{text}', 3857)")

    return [Column(f"c_{name}", name, kinds.geometry, literal(text)) for name, text in SHAPES.items()]


def large_values() -> list[Column]:
    return [
        Column("c_small", "int", kinds.integer, literals.signed(32)),
        Column("c_text", "longtext", kinds.text, literals.strings(9000, shortest=3000)),
        Column("c_json", "json", kinds.document, literals.documents(9000, shortest=3000)),
        Column("c_blob", "longblob", kinds.binary, literals.byte_strings(BYTES, 70000, shortest=3000)),
    ]


def tables(is_mariadb: bool, is_precise: bool = True) -> list[Table]:
    """Returns the tables. Without `bigint.unsigned.handling.mode=precise`, a value of 2^63 or more is an error."""
    return [
        orders(),
        Table("numbers", numbers(is_precise)),
        Table("wide_numbers", wide_numbers()),
        Table("times", times(), has_logical_types=True),
        Table("strings", strings(is_mariadb)),
        Table("structures", structures(), has_logical_types=True),
        Table("shapes", shapes(), has_logical_types=True, has_structs=True),
        Table("large_values", large_values()),
    ]
