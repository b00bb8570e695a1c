"""Validates the audit events of a real node against the published OCSF schema."""

import contextlib
import json
import subprocess
import urllib.error
import urllib.request
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from harness import BINARY, OttlaProcess, attempts, free_ports
from jsonschema import Draft202012Validator
from ocsf_json_schema import OcsfJsonSchemaEmbedded, get_ocsf_schema

Event = dict[str, Any]

TOPIC = "_ottla-audit-log"
OCSF_VERSION = "1.3.0"
CLASSES = {3002: "authentication", 6002: "application_lifecycle", 6003: "api_activity"}
TIMEOUT_SECONDS = 60
PLAIN_MODULE = "org.apache.kafka.common.security.plain.PlainLoginModule required"
SCRAM_MODULE = "org.apache.kafka.common.security.scram.ScramLoginModule required"

# The kinds of event that the actions must cause, as returned by `kind`.
EXPECTED = {
    ("login", 1),
    ("login", 2),
    ("lifecycle", 3),
    ("lifecycle", 4),
    ("create_topics", 1),
    ("create_topics", 2),
    ("produce", 1),
    ("produce", 2),
    ("fetch", 1),
    ("metadata", 1),
    ("register_schema", 1),
    ("delete_subject", 2),
    ("folded", 1),
    ("token_login", 1),
    ("create_delegation_token", 1),
}


@dataclass
class Ports:
    sasl: int
    plain: int
    node_registry: int
    registry: int


@contextlib.contextmanager
def running(directory: Path, subcommand: str, settings: str) -> Iterator[None]:
    file = directory / f"{subcommand}.properties"
    file.write_text(settings)
    server = OttlaProcess(directory, subcommand, file, name=subcommand)
    server.start()
    try:
        yield
    finally:
        server.stop()


def node_settings(directory: Path, ports: Ports) -> str:
    return f"""
        log.dirs={directory / "data"}
        listeners=PLAINTEXT://127.0.0.1:{ports.plain},SASL_PLAINTEXT://127.0.0.1:{ports.sasl}
        sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256
        delegation.token.secret.key=secret
        listener.name.sasl_plaintext.scram-sha-256.sasl.jaas.config={SCRAM_MODULE};
        listener.name.sasl_plaintext.plain.sasl.jaas.config={PLAIN_MODULE} user_alice="secret";
        authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
        super.users=User:ANONYMOUS
        group.initial.rebalance.delay.ms=0
        offsets.topic.num.partitions=1
        transaction.state.log.num.partitions=1
        ottla.registry.listener=127.0.0.1:{ports.node_registry}
        ottla.audit.enable=true
        ottla.audit.events=authenticate,management,denied,produce,consume,describe
    """


def consumer_for(ports: Ports, topic: str) -> Consumer:
    consumer = Consumer({"bootstrap.servers": f"127.0.0.1:{ports.plain}", "group.id": "reader", "enable.auto.commit": False})
    consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
    return consumer


def use_kafka(ports: Ports) -> None:
    anonymous = {"bootstrap.servers": f"127.0.0.1:{ports.plain}"}
    admin = AdminClient(anonymous)
    admin.create_topics([NewTopic("orders", 1)])["orders"].result(TIMEOUT_SECONDS)
    producer = Producer(anonymous)
    for topic in ["orders"] * 20 + [TOPIC]:
        producer.produce(topic, b"value")
        assert producer.flush(TIMEOUT_SECONDS) == 0
    with contextlib.closing(consumer_for(ports, "orders")) as consumer:
        assert consumer.poll(TIMEOUT_SECONDS) is not None

    login = {"bootstrap.servers": f"127.0.0.1:{ports.sasl}", "security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN"}
    alice = AdminClient(login | {"sasl.username": "alice", "sasl.password": "secret"})
    with pytest.raises(KafkaException):
        alice.create_topics([NewTopic("forbidden", 1)])["forbidden"].result(TIMEOUT_SECONDS)
    errors: list[object] = []
    stranger = Producer(login | {"sasl.username": "alice", "sasl.password": "wrong", "error_cb": errors.append})
    while not errors:
        stranger.poll(0.1)


def use_token(directory: Path, ports: Ports) -> None:
    def run(mechanism: str, module: str, *arguments: str) -> str:
        file = directory / "client.properties"
        file.write_text(f"security.protocol=SASL_PLAINTEXT\nsasl.mechanism={mechanism}\nsasl.jaas.config={module};\n")
        connection = ["--bootstrap-server", f"127.0.0.1:{ports.sasl}", "--command-config", str(file)]
        return subprocess.check_output([BINARY, *arguments, *connection], text=True, timeout=TIMEOUT_SECONDS)

    alice = f'{PLAIN_MODULE} username="alice" password="secret"'
    created = run("PLAIN", alice, "delegation-tokens", "--create", "--max-life-time-period", "-1")
    token_id, hmac = [line for line in created.splitlines() if "User:alice" in line][-1].split()[:2]
    run("SCRAM-SHA-256", f'{SCRAM_MODULE} username="{token_id}" password="{hmac}" tokenauth="true"', "topics", "--list")


def call_registry(port: int, method: str, path: str) -> None:
    body = json.dumps({"schema": '"string"'}).encode()
    request = urllib.request.Request(f"http://127.0.0.1:{port}{path}", body, {"Content-Type": "application/json"}, method=method)
    with contextlib.suppress(urllib.error.HTTPError):
        urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=TIMEOUT_SECONDS).close()


def kind(event: Event) -> tuple[str, int]:
    if event["class_uid"] == 3002:
        return ("token_login" if "credential_uid" in event["user"] else "login", event["status_id"])
    if event["class_uid"] == 6002:
        return ("lifecycle", event["activity_id"])
    return ("folded" if event["count"] > 1 else event["api"]["operation"], event["status_id"])


@pytest.fixture(scope="module")
def events(tmp_path_factory: pytest.TempPathFactory) -> list[Event]:
    directory = tmp_path_factory.mktemp("audit")
    ports = Ports(*free_ports(4))
    settings = node_settings(directory, ports)
    with running(directory, "start", settings):
        use_kafka(ports)
        use_token(directory, ports)
        call_registry(ports.node_registry, "POST", "/subjects/orders-value/versions")
    registry = f"listeners=http://127.0.0.1:{ports.registry}\nkafkastore.bootstrap.servers=127.0.0.1:{ports.plain}\n"
    with running(directory, "start", settings), running(directory, "registry", registry):
        call_registry(ports.registry, "DELETE", "/subjects/missing")
        found: list[Event] = []
        with contextlib.closing(consumer_for(ports, TOPIC)) as consumer:
            for _ in attempts(TIMEOUT_SECONDS):
                found += [json.loads(record.value()) for record in consumer.consume(1000, 0.2)]
                if not (missing := EXPECTED - {kind(event) for event in found}):
                    return found
        pytest.fail(f"no events of these kinds: {missing}")


def validator(class_uid: int) -> Draft202012Validator:
    schema = OcsfJsonSchemaEmbedded(get_ocsf_schema(version=OCSF_VERSION))
    return Draft202012Validator(schema.get_class_schema(class_name=CLASSES[class_uid], profiles=[]))


@pytest.mark.parametrize("class_uid", CLASSES)
def test_events_are_valid(events: list[Event], class_uid: int) -> None:
    check = validator(class_uid)
    selected = [event for event in events if event["class_uid"] == class_uid]
    assert selected
    for event in selected:
        check.validate(event)
        assert event["metadata"]["version"] == OCSF_VERSION
        assert event["type_uid"] == class_uid * 100 + event["activity_id"]


def test_events_have_known_classes_and_distinct_ids(events: list[Event]) -> None:
    assert {event["class_uid"] for event in events} == set(CLASSES)
    assert len({event["metadata"]["uid"] for event in events}) == len(events)


def test_validator_rejects_missing_and_unknown_fields(events: list[Event]) -> None:
    event = next(event for event in events if event["class_uid"] == 6003)
    check = validator(6003)
    assert not check.is_valid({key: value for key, value in event.items() if key != "actor"})
    assert not check.is_valid(event | {"src_endpoint": {"address": "127.0.0.1"}})
