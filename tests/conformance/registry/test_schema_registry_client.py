"""The client and serializers of python-schema-registry-client."""

import pytest
from schema_registry.client import SchemaRegistryClient
from schema_registry.client.errors import ClientError
from schema_registry.client.schema import AvroSchema, JsonSchema
from schema_registry.serializers import AvroMessageSerializer, JsonMessageSerializer


def order(*extra):
    return AvroSchema({"type": "record", "name": "Order", "fields": [{"name": "id", "type": "long"}, *extra]})


@pytest.fixture
def client(instance):
    return SchemaRegistryClient(instance.url)


def test_versions_are_registered_checked_and_deleted(client, instance, topic):
    schema_id = client.register(topic, order())
    newer = order({"name": "note", "type": "string", "default": ""})
    broken = order({"name": "price", "type": "double"})
    assert client.test_compatibility(topic, newer)
    assert not client.test_compatibility(topic, broken)
    with pytest.raises(ClientError):
        client.register(topic, broken)
    assert client.check_version(topic, newer) is None
    client.register(topic, newer)

    other = SchemaRegistryClient(instance.url)
    assert topic in other.get_subjects()
    assert other.get_versions(topic) == [1, 2]
    assert other.get_by_id(schema_id).name == "Order"
    assert other.get_by_id(999_999) is None
    assert other.get_schema(topic).version == 2
    assert other.check_version(topic, order()).schema_id == schema_id
    assert topic in [found.subject for found in other.get_schema_subject_versions(schema_id)]
    assert other.delete_version(topic, 1) == 1
    assert other.delete_subject(topic) == [2]


def test_compatibility_levels_are_read_and_set(client, topic):
    assert client.update_compatibility("FULL", topic)
    assert client.get_compatibility(topic) == "FULL"
    # Without a subject, the client requests /config/.
    assert client.update_compatibility("BACKWARD")
    assert client.get_compatibility() == "BACKWARD"


@pytest.mark.parametrize(
    ("serializer", "schema"),
    [(AvroMessageSerializer, order()), (JsonMessageSerializer, JsonSchema({"type": "object", "required": ["id"]}))],
    ids=["avro", "json"],
)
def test_records_are_exchanged(client, instance, topic, exchange, serializer, schema):
    writer = serializer(client)
    reader = serializer(SchemaRegistryClient(instance.url))
    values = [{"id": 1}, {"id": 2}]

    def write(value, _):
        return writer.encode_record_with_schema(f"{topic}-value", schema, value)

    assert exchange(values, write, lambda data, _: reader.decode_message(data)) == values
