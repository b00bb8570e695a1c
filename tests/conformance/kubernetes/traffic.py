"""A producer that runs during a test, and a consumer that checks that no acknowledged record was lost."""

import threading
from collections.abc import Iterator
from contextlib import contextmanager

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Message, Producer, TopicPartition
from harness import TIMEOUT_SECONDS, until


@contextmanager
def traffic(settings: dict[str, str], topic: str) -> Iterator[None]:
    """Produces 50 records per second while the block runs. Each must be acknowledged, and be readable afterward."""
    producer = Producer({**settings, "enable.idempotence": True, "reconnect.backoff.max.ms": 500, "log_level": 0})
    acknowledged: set[bytes | None] = set()
    errors: list[KafkaError] = []
    stopped = threading.Event()

    def on_delivery(error: KafkaError | None, message: Message) -> None:
        if error is None:
            acknowledged.add(message.value())
        else:
            errors.append(error)

    def produce() -> None:
        number = 0
        while not stopped.wait(0.02):
            producer.produce(topic, key=str(number), value=str(number), on_delivery=on_delivery)
            producer.poll(0)
            number += 1

    thread = threading.Thread(target=produce)
    thread.start()
    try:
        until(lambda: len(acknowledged) >= 20, "the first records are acknowledged", TIMEOUT_SECONDS)
        yield
    finally:
        stopped.set()
        thread.join()
    assert producer.flush(60) == 0
    assert errors == []
    read_until_found(settings, topic, acknowledged)


def read_until_found(settings: dict[str, str], topic: str, expected: set[bytes | None]) -> None:
    consumer = Consumer({**settings, "group.id": "check", "enable.auto.commit": False, "log_level": 0})
    missing = set(expected)

    def has_found_all() -> bool:
        missing.difference_update(message.value() for message in consumer.consume(10_000, timeout=0.2))
        return not missing

    try:
        partitions = consumer.list_topics(topic, timeout=30).topics[topic].partitions
        consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING) for partition in partitions])
        until(has_found_all, f"all {len(expected)} acknowledged records are read", TIMEOUT_SECONDS)
    finally:
        consumer.close()
