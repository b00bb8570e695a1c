"""Apache Kafka's worker with Debezium's connectors, and a source connector on either kind of worker."""

import json
import os
from collections.abc import Callable
from typing import Any, ClassVar

from cases import Case
from confluent_kafka import Consumer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from connect import Worker
from differences import Difference
from harness import eventually
from records import Event
from servers import PATIENCE


class DebeziumWorker(Worker):
    extra_settings: ClassVar = Worker.extra_settings | {
        # Otherwise, a null arrives as the default value of its column.
        "key.converter.replace.null.with.default": "false",
        "value.converter.replace.null.with.default": "false",
        "plugin.path": os.environ["OTTLA_DEBEZIUM_PLUGINS"],
        "plugin.discovery": "service_load",
        "task.shutdown.graceful.timeout.ms": str(PATIENCE * 1000),
    }

    def program(self) -> list[str]:
        options = ["-Xms256m", "-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"]
        options += ["-Duser.timezone=UTC", "-Dfile.encoding=UTF-8", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn"]
        return ["java", *options, "-cp", os.environ["OTTLA_KAFKA_CLASSPATH"], "org.apache.kafka.connect.cli.ConnectStandalone"]

    def create(self, name: str, config: dict[str, str]) -> None:
        # By default, Debezium retries most errors forever.
        super().create(name, config | {"errors.max.retries": "0", "poll.interval.ms": "50"})


class TaskFailed(Exception):
    def __init__(self, worker: Worker, trace: str) -> None:
        text = " ".join(line for line in trace.splitlines() if not line.startswith("\t"))
        # Debezium wraps the cause in several exceptions that add nothing.
        super().__init__(text.rpartition("Caused by: ")[2] if isinstance(worker, DebeziumWorker) else text)
        self.is_debezium = isinstance(worker, DebeziumWorker)

    def difference(self, case: Case, topic: str) -> Difference:
        states = (str(self), "RUNNING") if self.is_debezium else ("RUNNING", str(self))
        return Difference(case, topic, ("task",), *states)


def check_task(worker: Worker, name: str) -> None:
    if trace := worker.failure(name):
        raise TaskFailed(worker, trace)


class Capture:
    """A source connector and its topics. The connector's name is also its topic prefix."""

    def __init__(self, worker: Worker, name: str, marker_topic: str) -> None:
        self.worker = worker
        self.name = name
        self.admin = AdminClient(worker.node.client)
        self.admin.create_topics([NewTopic(marker_topic, 1, 1)])[marker_topic].result(PATIENCE)
        self.markers = Consumer(worker.node.client | {"group.id": "none", "enable.auto.commit": False})
        self.markers.assign([TopicPartition(marker_topic, 0, 0)])
        self.decode: Callable[[bytes], Any] = lambda data: json.loads(data)["payload"]

    def wait_for_marker(self, marker: int) -> None:
        def has_ended() -> bool:
            while record := self.markers.poll(0.5):
                if not record.error() and self.decode(record.value())["after"]["id"] == marker:
                    return True
            return bool(self.worker.failure(self.name))

        eventually(has_ended)
        self.check()

    def check(self) -> None:
        check_task(self.worker, self.name)

    def wait_for_streaming_offset(self) -> None:
        """Waits until a restart can no longer repeat the snapshot."""
        eventually(lambda: "snapshot" not in self.worker.request("GET", f"{self.name}/offsets")["offsets"][0]["offset"])

    def topics(self) -> list[str]:
        return sorted(topic for topic in self.admin.list_topics(timeout=PATIENCE).topics if self.name in topic.split("."))

    def finish(self) -> dict[str, list[Event]]:
        """Stops the connector, which flushes its producer, and returns the events by the last part of their topic's name."""
        self.worker.stop_connector(self.name)
        topics = (topic for topic in self.topics() if topic.startswith(f"{self.name}."))
        return {topic.rpartition(".")[2]: Event.parse_all(self.worker.node.records(topic)) for topic in topics}

    def close(self) -> None:
        self.markers.close()
        if self.name in self.worker.configs:
            self.worker.delete(self.name)
        for deletion in self.admin.delete_topics(self.topics()).values():
            deletion.result(PATIENCE)
