"""Rows whose events prove that the source has read all earlier changes."""

from confluent_kafka import OFFSET_BEGINNING, Consumer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from servers import PATIENCE, Node


class Markers:
    """Creates a topic with one partition and follows it, also across restarts of the node."""

    def __init__(self, node: Node, topic: str) -> None:
        admin = AdminClient(node.client)
        admin.create_topics([NewTopic(topic, 1, 1)])[topic].result(PATIENCE)
        settings = {"group.id": "none", "enable.auto.commit": False, "fetch.wait.max.ms": 100, "reconnect.backoff.max.ms": 200}
        self.consumer = Consumer(node.client | settings)
        self.consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])

    def has_arrived(self, marker: str) -> bool:
        """Reads the available records up to the marker. A marker is found only once."""
        while (record := self.consumer.poll(0.2)) is not None:
            if not record.error() and marker.encode() in (record.value() or b""):
                return True
        return False

    def close(self) -> None:
        self.consumer.close()
