"""Confluent's serializers mask a tagged field with a rule that they get from the registry."""

import base64
import json

import pytest
from confluent_kafka.schema_registry import Rule, RuleKind, RuleMode, RuleSet, Schema, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroSerializer
from confluent_kafka.schema_registry.confluent import meta_pb2
from confluent_kafka.schema_registry.json_schema import JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufSerializer
from confluent_kafka.schema_registry.rules.cel.cel_field_executor import CelFieldExecutor
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

CelFieldExecutor.register()

CUSTOMER = {"name": "Ada", "card": "4111-1111"}
LATEST = {"auto.register.schemas": False, "use.latest.version": True}
MASK = Rule("mask", "", RuleKind.TRANSFORM, RuleMode.WRITE, "CEL_FIELD", ["PII"], None, "'***'", None, None, False)
TAG = '(confluent.field_meta).tags = "PII"'


@pytest.fixture
def check_masked(instance, topic, exchange):
    """Registers a schema with the rule, and checks the bytes that a serializer writes."""

    def check(text, schema_type, serializer, value, normalize=False):
        # The serializer has a client of its own, so it cannot take the schema from a cache.
        client = SchemaRegistryClient({"url": instance.url})
        client.register_schema(f"{topic}-value", Schema(text, schema_type, rule_set=RuleSet(None, [MASK])), normalize)
        [written] = exchange([value], serializer, lambda data, _: data)
        assert b"Ada" in written and b"***" in written and b"4111" not in written

    return check


def customer_file(**settings):
    """The descriptor of a generated class without tags."""
    file = descriptor_pb2.FileDescriptorProto(name="customer.proto", **settings)
    message = file.message_type.add(name="Customer")
    kind = descriptor_pb2.FieldDescriptorProto
    for number, name in enumerate(CUSTOMER, 1):
        message.field.add(name=name, number=number, type=kind.TYPE_STRING, label=kind.LABEL_OPTIONAL)
    return file


def message_class(file):
    pool = descriptor_pool.DescriptorPool()
    pool.Add(file)
    return message_factory.GetMessageClass(pool.FindMessageTypeByName("Customer"))


@pytest.mark.parametrize("normalize", [False, True])
def test_avro_field_is_masked(registry, check_masked, normalize):
    fields = [{"name": "name", "type": "string"}, {"name": "card", "type": "string", "confluent:tags": ["PII"]}]
    text = json.dumps({"type": "record", "name": "Customer", "fields": fields})
    check_masked(text, "AVRO", AvroSerializer(registry, None, conf=LATEST), dict(CUSTOMER), normalize)


@pytest.mark.parametrize("normalize", [False, True])
def test_json_field_is_masked(registry, check_masked, normalize):
    properties = {"name": {"type": "string"}, "card": {"type": "string", "confluent:tags": ["PII"]}}
    text = json.dumps({"title": "Customer", "type": "object", "properties": properties})
    check_masked(text, "JSON", JSONSerializer(None, registry, conf=LATEST), dict(CUSTOMER), normalize)


@pytest.mark.parametrize("normalize", [False, True])
@pytest.mark.parametrize(
    ("imports", "options"),
    [
        ('import "confluent/meta.proto";', TAG),
        ("", TAG),
        ('import "confluent/meta.proto"; import "validate.proto";', f"(validate.rules).string.min_len = 1, {TAG}"),
    ],
    ids=["imported", "not-imported", "undefined-option"],
)
def test_protobuf_field_is_masked(registry, check_masked, imports, options, normalize):
    text = f"""syntax = "proto3"; {imports}
        message Customer {{ string name = 1; string card = 2 [{options}]; map<string, int32> counts = 3; optional int32 age = 4; }}"""
    customer = message_class(customer_file(syntax="proto3"))
    check_masked(text, "PROTOBUF", ProtobufSerializer(customer, registry, LATEST), customer(**CUSTOMER), normalize)


@pytest.mark.parametrize("settings", [{"syntax": "proto3"}, {"syntax": "editions", "edition": "EDITION_2023"}], ids=["proto3", "editions"])
def test_protobuf_field_that_is_tagged_in_a_descriptor_is_masked(registry, check_masked, settings):
    file = customer_file(**settings)
    customer = message_class(file)
    file.dependency.append("confluent/meta.proto")
    file.message_type[0].field[1].options.Extensions[meta_pb2.field_meta].tags.append("PII")
    text = base64.b64encode(file.SerializeToString()).decode()
    check_masked(text, "PROTOBUF", ProtobufSerializer(customer, registry, LATEST), customer(**CUSTOMER))
