"""Functions that turn a value into a form that can be compared, one for each kind of column.

A function accepts the value as the database driver returns it, and as Debezium documents it for events. It raises
an exception for any other form, such as a decimal that has lost its scale. None of the functions receives a null.
"""

import json
import math
import re
import struct
from collections.abc import Callable
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from typing import Any

Kind = Callable[[Any], Any]
EPOCH = datetime.fromisoformat("1970-01-01")


def exactly(expected: type) -> Kind:
    def check(value: Any) -> Any:
        if type(value) is not expected:
            raise TypeError(f"expected {expected.__name__}")
        return value

    return check


integer = exactly(int)
text = exactly(str)
binary = exactly(bytes)
only_date = exactly(date)
only_decimal = exactly(Decimal)


def whole(value: int | Decimal) -> int:
    """A BIGINT UNSIGNED, which is read from MySQL as a decimal."""
    return int(value) if isinstance(value, Decimal) else integer(value)


def boolean(value: bool | int) -> bool:
    """MySQL has no boolean type, so 0 and 1 are accepted too."""
    return {0: False, 1: True}[value]


def float64(value: float) -> float | str:
    return "NaN" if math.isnan(value) else float(value)


def float32(value: float) -> float | str:
    return float64(struct.unpack("f", struct.pack("f", value))[0])


def decimal(value: Decimal | dict | str) -> Decimal:
    """Iceberg has a string of digits for a decimal without a fixed scale, or with more than 38 digits."""
    if isinstance(value, str):
        return Decimal(value)
    if isinstance(value, dict):
        return scaled(value["value"], value["scale"])
    return only_decimal(value)


def scaled(unscaled: bytes, scale: int) -> Decimal:
    return Decimal(f"{int.from_bytes(unscaled, 'big', signed=True)}E{-scale}")


def document(value: str | dict) -> Any:
    """Parses JSON, because databases do not keep its spacing or the order of its members."""
    return value if isinstance(value, dict) else json.loads(value, parse_float=Decimal)


def day(value: date | int) -> date:
    return EPOCH.date() + timedelta(days=value) if isinstance(value, int) else only_date(value)


def duration(unit: str) -> Kind:
    """A time of day or an interval, which events have as a number of `unit`."""

    def convert(value: timedelta | time | int) -> timedelta:
        if isinstance(value, time):
            return datetime.combine(EPOCH, value) - EPOCH
        return value if isinstance(value, timedelta) else timedelta(**{unit: integer(value)})

    return convert


def local_timestamp(unit: str) -> Kind:
    """A timestamp without a time zone, which events have as a number of `unit` as if it were in UTC."""

    def convert(value: datetime | int) -> datetime:
        return in_utc(value) if isinstance(value, datetime) else EPOCH + timedelta(**{unit: integer(value)})

    return convert


def instant(value: datetime | str) -> datetime:
    return in_utc(datetime.fromisoformat(value) if isinstance(value, str) else value)


def only_timestamp(value: datetime) -> datetime:
    return in_utc(exactly(datetime)(value))


def in_utc(value: datetime) -> datetime:
    return value.astimezone(UTC).replace(tzinfo=None) if value.tzinfo else value


def zoned_time(value: time | str) -> time:
    """Events have the time in UTC, without the original offset."""
    parsed = time.fromisoformat(value) if isinstance(value, str) else value
    return in_utc(datetime.combine(EPOCH, parsed)).time()


def bits(value: bytes | str | int) -> int:
    """Events have little-endian bytes, or a boolean for a single bit."""
    if isinstance(value, bytes):
        return int.from_bytes(value, "little")
    return int(value, 2) if isinstance(value, str) else int(value)


def array(element: Kind) -> Kind:
    return lambda value: [None if item is None else element(item) for item in exactly(list)(value)]


def geometry(value: bytes | dict) -> tuple[int, bytes]:
    """The SRID and the well-known binary of a MySQL geometry."""
    if isinstance(value, bytes):
        return int.from_bytes(value[:4], "little"), value[4:]
    return value["srid"] or 0, binary(value["wkb"])


def coordinates(value: str | dict) -> list[float]:
    """The numbers of a PostgreSQL point, line, circle, segment, open path or polygon."""
    if isinstance(value, str):
        return [float(number) for number in re.findall(r"[-+.\de]+", value)]
    if "radius" in value:
        return [*coordinates(value["center"]), value["radius"]]
    if "a" in value:
        return [value["a"], value["b"], value["c"]]
    if "x" in value:
        return [value["x"], value["y"]]
    wkb = binary(value["wkb"])
    is_polygon = wkb[1] == 3
    # A polygon has a count of rings in its header, and repeats its first point at the end.
    points = wkb[13:-16] if is_polygon else wkb[9:]
    return [number for (number,) in struct.iter_unpack("<d", points)]


def box(value: str | dict) -> list[float]:
    numbers = coordinates(value)
    return [bound(numbers[axis::2]) for bound in (min, max) for axis in (0, 1)]
