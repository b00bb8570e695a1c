"""Values in the JSON responses of the SQL server, decoded by the types in the response's header."""

import base64
import re
from collections import deque
from datetime import date, datetime, time
from decimal import Decimal
from typing import Any

# The name of a primitive type, a list with the element type of an array, the two types of a map, or the fields of a struct.
SqlType = str | list | tuple | dict

DECODERS = {
    "BYTES": base64.b64decode,
    "DATE": date.fromisoformat,
    "DECIMAL": Decimal,
    "DOUBLE": float,
    "TIME": time.fromisoformat,
    "TIMESTAMP": datetime.fromisoformat,
}


def parse_type(text: str) -> SqlType:
    return take_type(deque(re.findall(r"\w+|>", re.sub(r"\(.*?\)", "", text))))


def take_type(tokens: deque[str]) -> SqlType:
    name = tokens.popleft()
    if name == "ARRAY":
        parsed = [take_type(tokens)]
    elif name == "MAP":
        parsed = (take_type(tokens), take_type(tokens))
    elif name == "STRUCT":
        parsed = {}
        while tokens[0] != ">":
            field = tokens.popleft()
            parsed[field] = take_type(tokens)
    else:
        return name
    assert tokens.popleft() == ">"
    return parsed


def decode(value: Any, sql_type: SqlType) -> Any:
    if value is None:
        return None
    if isinstance(sql_type, dict):
        return {name.lower(): decode(value[name], field) for name, field in sql_type.items()}
    if isinstance(sql_type, tuple):
        return {key: decode(item, sql_type[1]) for key, item in value.items()}
    if isinstance(sql_type, list):
        return [decode(item, sql_type[0]) for item in value]
    return DECODERS[sql_type](value) if sql_type in DECODERS else value
