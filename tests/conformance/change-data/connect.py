"""A Kafka Connect worker, and the converters that it is tested with."""

from dataclasses import dataclass
from pathlib import Path
from typing import ClassVar

import requests
from harness import BINARY, Process, eventually, free_ports, properties
from servers import PATIENCE, Node


@dataclass(frozen=True)
class Converter:
    class_name: str
    # The format that SQL reads the records with; None if their schemas are not in the registry.
    sql_format: str | None
    # The schemas keep the names of Debezium's logical types. Those of Confluent's Protobuf converter do not.
    keeps_names: bool = True


AVRO = Converter("io.confluent.connect.avro.AvroConverter", "AVRO")
PROTOBUF = Converter("io.confluent.connect.protobuf.ProtobufConverter", "PROTOBUF", keeps_names=False)
JSON_SCHEMA = Converter("io.confluent.connect.json.JsonSchemaConverter", "JSON_SR")
JSON = Converter("org.apache.kafka.connect.json.JsonConverter", None)


class Worker(Process):
    extra_settings: ClassVar[dict[str, str]] = {"offset.flush.interval.ms": "1000"}

    def __init__(self, folder: Path, node: Node, converter: Converter) -> None:
        (port,) = free_ports(1)
        self.url = f"http://127.0.0.1:{port}"
        self.node = node
        self.converter = converter
        self.configs: dict[str, dict[str, str]] = {}
        settings = {
            "bootstrap.servers": node.bootstrap,
            "listeners": self.url,
            "offset.storage.file.filename": "offsets",
            # After a crash, the sinks' new consumers wait for the sessions of the old consumers to expire.
            "consumer.session.timeout.ms": "6000",
            "consumer.heartbeat.interval.ms": "1000",
            **self.extra_settings,
        }
        registry = {"schema.registry.url": node.registry} if converter.sql_format else {}
        for part in ("key", "value"):
            settings[f"{part}.converter"] = converter.class_name
            settings |= {f"{part}.converter.{name}": value for name, value in registry.items()}
        (folder / "worker.properties").write_text(properties(settings))
        super().__init__(folder, port, [*self.program(), "worker.properties"])

    def program(self) -> list[str]:
        return [BINARY, "connect-standalone"]

    def wait(self) -> None:
        """A standalone worker forgets its connectors when it stops, so they are created again."""
        super().wait()
        eventually(lambda: requests.get(f"{self.url}/connectors", timeout=PATIENCE).ok)
        for name, config in self.configs.items():
            self.create(name, config)

    def create(self, name: str, config: dict[str, str]) -> None:
        """Creates or updates a connector. A worker that is down does so when it starts."""
        self.configs[name] = config
        if self.process.poll() is None:
            self.request("PUT", f"{name}/config", config)

    def delete(self, name: str) -> None:
        del self.configs[name]
        self.request("DELETE", name)

    def stop_connector(self, name: str) -> None:
        self.request("PUT", f"{name}/stop")
        eventually(lambda: not self.request("GET", f"{name}/status")["tasks"])

    def request(self, method: str, path: str, body: dict | None = None) -> dict:
        response = requests.request(method, f"{self.url}/connectors/{path}", json=body, timeout=PATIENCE)
        assert response.ok, response.text
        return response.json() if response.content else {}

    def failure(self, name: str) -> str | None:
        """Returns the trace of the connector or its task, if one of them has failed."""
        status = requests.get(f"{self.url}/connectors/{name}/status", timeout=PATIENCE).json()
        parts = [status.get("connector", {}), *status.get("tasks", [])]
        return next((part["trace"] for part in parts if part.get("state") == "FAILED"), None)


class DefaultWorker(Worker):
    """Commits offsets at the default interval, so a crash can repeat a minute of changes."""

    extra_settings: ClassVar = {}
