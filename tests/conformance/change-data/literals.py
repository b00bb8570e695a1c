"""Generators of SQL literals. Each prefers the limits of its type, because conversions fail there."""

import json
from collections.abc import Callable
from datetime import datetime, timedelta
from random import Random

Literal = Callable[[Random], str]

UNICODE = "abcXYZ 019'\"\\%_,{}\n\tßé€中👍"
# Daylight saving time skips or repeats the local times of these instants in some of the servers' time zones.
CLOCK_CHANGES = ["2024-03-10 02:30:00", "2024-11-03 01:30:00", "2024-11-03 05:30:00", "2024-11-03 06:30:00"]


def quote(text: str) -> str:
    """Quotes a string. MySQL sessions of the workload use NO_BACKSLASH_ESCAPES."""
    return "'" + text.replace("'", "''") + "'"


def one_of(*texts: str) -> Literal:
    return lambda random: quote(random.choice(texts))


def expressions(*choices: str) -> Literal:
    return lambda random: random.choice(choices)


def between(random: Random, low: int, high: int) -> int:
    return random.choice([low, high, max(low, min(0, high)), random.randint(low, high), random.randint(low, high)])


def integers(low: int, high: int) -> Literal:
    return lambda random: str(between(random, low, high))


def signed(bits: int) -> Literal:
    return integers(-(1 << bits - 1), (1 << bits - 1) - 1)


def unsigned(bits: int) -> Literal:
    return integers(0, (1 << bits) - 1)


def decimals(precision: int, scale: int) -> Literal:
    def generate(random: Random) -> str:
        limit = 10 ** random.choice([precision, random.randint(1, precision)]) - 1
        number = between(random, -limit, limit)
        whole, fraction = divmod(abs(number), 10**scale)
        return quote(f"{'-' if number < 0 else ''}{whole}" + (f".{fraction:0{scale}}" if scale else ""))

    return generate


def floats(*limits: str) -> Literal:
    return lambda random: quote(random.choice([*limits, "0", "0.1", repr(random.uniform(-1e6, 1e6))]))


def characters(random: Random, length: int, alphabet: str = UNICODE) -> str:
    return "".join(random.choices(alphabet, k=length))


def strings(longest: int, alphabet: str = UNICODE, shortest: int = 0) -> Literal:
    return lambda random: quote(characters(random, between(random, shortest, longest), alphabet))


def byte_strings(template: str, longest: int, shortest: int = 0) -> Literal:
    return lambda random: template.format(random.randbytes(between(random, shortest, longest)).hex())


def bit_strings(length: int) -> Literal:
    return lambda random: f"b'{between(random, 0, (1 << length) - 1):0{length}b}'"


def documents(longest: int, shortest: int = 0) -> Literal:
    def generate(random: Random) -> str:
        text = characters(random, between(random, shortest, longest))
        members = {"text": text, "list": [random.randint(-(2**62), 2**62), 1.5, None, True], "nested": {"é": {}}}
        return quote(json.dumps(members, ensure_ascii=False))

    return generate


def timestamps(digits: int, first: str, last: str, suffix: str = "") -> Literal:
    def generate(random: Random) -> str:
        start = datetime.fromisoformat(first)
        seconds = between(random, 0, (datetime.fromisoformat(last) - start) // timedelta(seconds=1))
        drawn = (start + timedelta(seconds=seconds)).isoformat(" ")
        return quote(random.choice([drawn, drawn, random.choice(CLOCK_CHANGES)]) + fraction(random, digits) + suffix)

    return generate


def times(digits: int, hours: int = 23, signs: tuple[str, ...] = ("",), suffix: str = "") -> Literal:
    def generate(random: Random) -> str:
        clock = ":".join(f"{between(random, 0, limit):02}" for limit in (hours, 59, 59))
        return quote(random.choice(signs) + clock + fraction(random, digits) + suffix)

    return generate


def fraction(random: Random, digits: int) -> str:
    return f".{between(random, 0, 10**digits - 1):0{digits}}" if digits else ""


dates = one_of("0001-01-01", "1000-01-01", "1582-10-10", "1969-12-31", "1970-01-01", "2024-02-29", "9999-12-31")
uuids = one_of("00000000-0000-0000-0000-000000000000", "123e4567-e89b-12d3-a456-426614174000")
