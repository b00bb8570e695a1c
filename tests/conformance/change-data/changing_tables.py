"""Tables whose defaults, keys, partitions or definitions test the pipeline, rather than their column types."""

from dataclasses import replace

import kinds
import literals
from databases import Database
from literals import one_of
from tables import Column, Table

# Each of these letters has three spellings, which a case- and accent-insensitive collation does not distinguish.
SPELLINGS = ["aAá", "eEé", "oOó", "uUú"] * 3


def spelling(number: int) -> str:
    """Returns a different spelling of the same word for each number below 3 ** 12."""
    return "".join(letters[number // 3**index % 3] for index, letters in enumerate(SPELLINGS))


def moment(name: str, database: Database) -> Column:
    values = literals.timestamps(6, "1971-01-01", "2100-01-01")
    return Column(name, f"{database.timestamp_type}(6)", kinds.local_timestamp("microseconds"), values, kinds.only_timestamp)


def label(name: str) -> Column:
    return Column(name, "VARCHAR(20)", kinds.text, literals.strings(20))


def number(name: str) -> Column:
    return Column(name, "BIGINT", kinds.integer, literals.signed(64))


def with_default(column: Column, default: str) -> Column:
    return replace(
        column,
        type=f"{column.type} DEFAULT {default}",
        literal=lambda random: random.choice(["DEFAULT", "NULL", column.literal(random)]),
    )


def tables(database: Database) -> list[Table]:
    price = Column("price", "DECIMAL(10,2)", kinds.decimal, literals.decimals(10, 2), kinds.only_decimal)
    defaults = [
        with_default(number("discount"), "10"),
        with_default(label("phase"), "'open'"),
        with_default(price, "1.50"),
        with_default(Column("is_active", "BOOLEAN", kinds.boolean, literals.expressions("TRUE", "FALSE")), "TRUE"),
        with_default(Column("ratio", "DOUBLE PRECISION", kinds.float64, one_of("0", "0.1")), "2.5"),
    ]
    default_times = [
        with_default(Column("due", "DATE", kinds.day, literals.dates, kinds.only_date), "'2020-02-29'"),
        with_default(moment("created", database), "CURRENT_TIMESTAMP(6)"),
    ]
    values = [label("note"), number("amount")]
    return [
        Table("default_values", defaults),
        Table("default_times", default_times, has_logical_types=True),
        Table("exact_keys", values, key_type=database.exact_key_type, key_of=spelling),
        Table("folded_keys", values, key_type=database.folded_key_type, key_of="Key{}".format, ignores_case=True),
        Table("readings", values, is_partitioned=True),
        Table("prices", [number("amount"), moment("changed", database)], has_logical_types=True),
        Table("accounts", [replace(label("title"), type="VARCHAR(20) NOT NULL", is_nullable=False), *values]),
        Table("latecomers", values, is_listed=False),
        Table("entries", values, is_polled=True),
    ]
