"""Prints the partition and value of each committed record in a topic, using librdkafka."""

import sys

from confluent_kafka import Consumer, KafkaException, TopicPartition

bootstrap, topic, partitions = sys.argv[1:]
consumer = Consumer(
    {
        "bootstrap.servers": bootstrap,
        "group.id": "tail",
        "enable.auto.commit": False,
        "isolation.level": "read_committed",
        "check.crcs": True,
        # A reset would hide a wrongly reported log truncation.
        "auto.offset.reset": "error",
        "reconnect.backoff.max.ms": 1000,
        "log_level": 2,
    }
)
consumer.assign([TopicPartition(topic, index, 0) for index in range(int(partitions))])
while True:
    message = consumer.poll()
    if message.error():
        raise KafkaException(message.error())
    print(message.partition(), message.value().decode(), flush=True)
