"""Schema validation on produce, with the serializers of confluent-kafka and Python's jsonschema."""

import json
import random
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

import jsonschema
import pytest
from confluent_kafka import KafkaError, Message, Producer
from confluent_kafka.admin import AdminClient, NewTopic
from confluent_kafka.schema_registry import (
    Schema,
    SchemaRegistryClient,
    header_schema_id_serializer,
    prefix_schema_id_serializer,
    record_subject_name_strategy,
    topic_record_subject_name_strategy,
    topic_subject_name_strategy,
)
from confluent_kafka.schema_registry.avro import AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import type_pb2
from harness import read_seed, temporary_cluster

STRATEGIES = {
    "TopicNameStrategy": topic_subject_name_strategy,
    "RecordNameStrategy": record_subject_name_strategy,
    "TopicRecordNameStrategy": topic_record_subject_name_strategy,
}
CONTENT = {"confluent.value.schema.validation": "true", "ottla.schema.validation.mode": "content"}
AVRO = {"type": "record", "name": "acme.Order", "fields": [{"name": "note", "type": ["null", "string"]}]}
JSON = {"title": "Note", "type": "object", "properties": {"note": {"type": "string"}}}

Headers = list[tuple[str, bytes]]


@dataclass
class Cluster:
    """A broker that validates against its own registry."""

    admin: AdminClient
    producer: Producer
    registry: SchemaRegistryClient

    def create(self, topic: str, settings: dict[str, str]) -> None:
        self.admin.create_topics([NewTopic(topic, 1, config=settings)])[topic].result(30)

    def accepts(self, topic: str, value: bytes, headers: Headers | None = None) -> bool:
        """Produces one record, and returns false if the broker rejects it as invalid."""
        errors: list[KafkaError | None] = []

        def on_delivery(error: KafkaError | None, _: Message) -> None:
            errors.append(error)

        self.producer.produce(topic, value, headers=headers or [], on_delivery=on_delivery)
        assert self.producer.flush(30) == 0
        [error] = errors
        assert error is None or error.code() == KafkaError.INVALID_RECORD, error
        return error is None


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with temporary_cluster("--with", "registry") as addresses:
        servers = {"bootstrap.servers": addresses["bootstrap_servers"]}
        producer = Producer({**servers, "linger.ms": 0, "compression.type": "lz4"})
        yield Cluster(AdminClient(servers), producer, SchemaRegistryClient({"url": addresses["schema_registry"]}))


def serialize(kind: str, registry: SchemaRegistryClient, settings: dict[str, Any], context: SerializationContext) -> bytes:
    if kind == "avro":
        return AvroSerializer(registry, json.dumps(AVRO), conf=settings)({"note": "späti"}, context)
    if kind == "json":
        return JSONSerializer(json.dumps(JSON), registry, conf=settings)({"note": "späti"}, context)
    # This message is not the first in its file, and the file has imports.
    return ProtobufSerializer(type_pb2.EnumValue, registry, settings)(type_pb2.EnumValue(name="späti"), context)


@pytest.mark.parametrize("in_header", [False, True])
@pytest.mark.parametrize("strategy", STRATEGIES)
@pytest.mark.parametrize("kind", ["avro", "json", "protobuf"])
def test_serialized_records_are_accepted_and_damaged_ones_are_not(
    cluster: Cluster, topic: str, kind: str, strategy: str, in_header: bool
) -> None:
    settings = {**CONTENT, "confluent.value.subject.name.strategy": f"io.confluent.kafka.serializers.subject.{strategy}"}
    other = f"{topic}-other"
    cluster.create(topic, settings)
    cluster.create(other, settings)
    headers: Headers = []
    serializer = {
        "subject.name.strategy": STRATEGIES[strategy],
        "schema.id.serializer": header_schema_id_serializer if in_header else prefix_schema_id_serializer,
    }
    value = serialize(kind, cluster.registry, serializer, SerializationContext(topic, MessageField.VALUE, headers))
    assert bool(headers) == in_header

    assert cluster.accepts(topic, value, headers)
    assert not cluster.accepts(topic, value[:-1], headers)
    assert not cluster.accepts(topic, value + b"\xff", headers)
    assert not cluster.accepts(topic, b'{"note": "plain"}')
    assert cluster.accepts(other, value, headers) == (strategy == "RecordNameStrategy")


def generate_value(choices: random.Random, depth: int = 0) -> Any:
    kind = choices.randrange(4 if depth < 2 else 2)
    if kind < 2:
        return choices.choice([None, True, False, 0, 1, 1.0, 2, 2.5, -3, "", "a", "ab", "äb"])
    if kind == 2:
        return [generate_value(choices, depth + 1) for _ in range(choices.randrange(4))]
    return {name: generate_value(choices, depth + 1) for name in choices.sample("abc", choices.randrange(4))}


def generate_schema(choices: random.Random, depth: int = 0) -> Any:
    if depth > 2 or depth > 0 and choices.random() < 0.15:
        return choices.random() < 0.7
    types = ["null", "boolean", "integer", "number", "string", "array", "object"]
    schema: dict[str, Any] = {}
    for _ in range(choices.randrange(1, 4)):
        bound = choices.choice(["minimum", "exclusiveMaximum", "minLength", "maxItems", "minProperties", "minContains"])
        single = choices.choice(
            ["not", "items", "contains", "additionalProperties", "propertyNames", "unevaluatedProperties", "unevaluatedItems"]
        )
        several = choices.choice(["allOf", "anyOf", "oneOf", "prefixItems"])
        named = choices.choice(["properties", "patternProperties", "dependentSchemas"])
        inner = [generate_schema(choices, depth + 1) for _ in range(3)]
        keywords = [
            {"type": choices.sample(types, 3)},
            {"enum": [generate_value(choices, 1) for _ in range(3)]},
            {bound: choices.randrange(3)},
            choices.choice([{"multipleOf": 2}, {"pattern": "^a"}, {"uniqueItems": True}, {"required": ["a"]}]),
            {single: inner[0]},
            {single: inner[0], several: inner[1:]},
            {named: dict(zip("ab", inner, strict=False))},
            dict(zip(["if", "then", "else"], inner, strict=True)),
        ]
        schema.update(choices.choice(keywords))
    return schema


def test_json_content_is_judged_like_pythons_jsonschema(cluster: Cluster, topic: str) -> None:
    choices = random.Random(read_seed())
    cluster.create(topic, CONTENT)
    schemas = {f"case{number}": generate_schema(choices) for number in range(150)}
    root = {"$schema": "https://json-schema.org/draft/2020-12/schema", "properties": schemas}
    schema_id = cluster.registry.register_schema(f"{topic}-value", Schema(json.dumps(root), "JSON"))
    reference = jsonschema.Draft202012Validator(root)
    verdicts = set()
    for name, schema in schemas.items():
        for _ in range(8):
            document = {name: generate_value(choices)}
            is_accepted = cluster.accepts(topic, b"\0" + schema_id.to_bytes(4, "big") + json.dumps(document).encode())
            assert is_accepted == reference.is_valid(document), f"{json.dumps(schema)} {json.dumps(document)}"
            verdicts.add(is_accepted)
    assert verdicts == {False, True}
