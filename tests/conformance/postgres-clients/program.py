"""The input and output of the clients' programs in Python."""

import json
import re
import sys
from collections.abc import Callable
from datetime import date, datetime, time
from decimal import Decimal
from typing import Any

ADDRESS = f"postgres@{sys.argv[1]}/postgres"
CASES: dict[str, Any] = json.load(sys.stdin)

CONVERSIONS: dict[str, Callable[[Any], object]] = {
    "bool": lambda text: text == "true",
    "int4": int,
    "int8": int,
    "float8": float,
    "numeric": Decimal,
    "text": str,
    "bytea": bytes.fromhex,
    "date": date.fromisoformat,
    "time": time.fromisoformat,
    "timestamp": datetime.fromisoformat,
    "int4[]": lambda texts: list(map(int, texts)),
    "text[]": list,
}


def values(parameters: list[list[Any]]) -> tuple[object, ...]:
    return tuple(None if value is None else CONVERSIONS[kind](value) for kind, value in parameters)


def with_placeholders(sql: str) -> str:
    return re.sub(r"\$\d+", "%s", sql)


def report(name: str, case: Callable[..., object], *arguments: object) -> None:
    try:
        line = json.dumps({"case": name, "result": case(*arguments)}, default=repr)
    except Exception as error:  # noqa: BLE001 (the test fails for the reported error)
        line = json.dumps({"case": name, "failure": f"{type(error).__name__}: {error}"})
    print(line)
