"""Records of Kafka's JsonConverter, which carry their Connect schema."""

import base64
from typing import Any

import kinds

SQL_TYPES = {"boolean": "BOOLEAN", "string": "STRING", "bytes": "BYTES", "float": "DOUBLE", "double": "DOUBLE"}


def row_schema(envelope: dict) -> dict:
    return next(field for field in envelope["schema"]["fields"] if field["field"] == "after")


def sql_type(schema: dict) -> str:
    """Returns the type that a user declares in SQL for this schema."""
    if schema["type"] == "struct":
        fields = (f"`{field['field']}` {sql_type(field)}" for field in schema["fields"])
        return f"STRUCT<{', '.join(fields)}>"
    if schema["type"] == "array":
        return f"ARRAY<{sql_type(schema['items'])}>"
    if schema["type"] == "map":
        return f"MAP<STRING, {sql_type(schema['values'])}>"
    return "BIGINT" if schema["type"].startswith("int") else SQL_TYPES[schema["type"]]


def decode(value: Any, schema: dict) -> Any:
    if value is None:
        return None
    if schema.get("name") == "org.apache.kafka.connect.data.Decimal":
        return kinds.scaled(base64.b64decode(value), int(schema["parameters"]["scale"]))
    match schema["type"]:
        case "struct":
            return {field["field"]: decode(value[field["field"]], field) for field in schema["fields"]}
        case "array":
            return [decode(item, schema["items"]) for item in value]
        case "bytes":
            return base64.b64decode(value)
        case "float" | "double":
            return float(value)
        case _:
            return value
