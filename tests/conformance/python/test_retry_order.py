"""The batches that librdkafka and Java have in flight after one that they must retry.

A test cluster delays the response to the rejected batch, as a slow network would. The errors come from real leader changes.
"""

import json
import os
import subprocess
import urllib.request

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from harness import temporary_cluster, until

TIMEOUT_SECONDS = 30
SETTINGS = {"enable.idempotence": "true", "linger.ms": 0, "delivery.timeout.ms": TIMEOUT_SECONDS * 1000, "request.timeout.ms": 20_000}


class Librdkafka:
    def __init__(self, settings):
        self.errors = []
        self.statistics = {"brokers": {}}
        self.producer = Producer(settings | {"statistics.interval.ms": 50, "stats_cb": self._update, "log_level": 0})

    def _update(self, text):
        self.statistics = json.loads(text)

    def begin(self):
        self.producer.init_transactions(TIMEOUT_SECONDS)
        self.producer.begin_transaction()

    def commit(self):
        self.producer.commit_transaction(TIMEOUT_SECONDS)

    def send(self, topic, value):
        self.producer.produce(topic, value, partition=0, on_delivery=lambda error, _: error and self.errors.append(error))

    def flush(self):
        assert self.producer.flush(TIMEOUT_SECONDS) == 0
        assert not self.errors
        # A new epoch would duplicate the unacknowledged records of other partitions.
        self.statistics.pop("eos", None)
        until(lambda: self.producer.poll(0.05) is not None and "eos" in self.statistics, "new statistics")
        assert self.statistics["eos"]["producer_epoch"] == 0

    def leader(self, topic):
        return self.producer.list_topics(topic, TIMEOUT_SECONDS).topics[topic].partitions[0].leader

    def in_flight(self):
        self.producer.poll(0.05)
        return max((broker["waitresp_msg_cnt"] for broker in self.statistics["brokers"].values()), default=0)

    def close(self):
        self.producer.purge()


class Java:
    def __init__(self, settings):
        options = ["-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "-XX:TieredStopAtLevel=1", "-cp", os.environ["OTTLA_KAFKA_CLASSPATH"]]
        command = ["java", *options, "CommandProducer", *(f"{name}={value}" for name, value in settings.items())]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def run(self, *words):
        print(*words, file=self.process.stdin, flush=True)
        result = self.process.stdout.readline()
        assert result, f"{words} has failed"
        return result

    def begin(self):
        self.run("begin")

    def commit(self):
        self.run("commit")

    def send(self, topic, value):
        self.run("send", topic, value)

    def flush(self):
        self.run("flush")

    def leader(self, topic):
        return int(self.run("leader", topic))

    def in_flight(self):
        return self.metric("requests-in-flight")

    def metric(self, name):
        return float(self.run("metric", name))

    def close(self):
        self.process.kill()
        self.process.communicate()


class Cluster:
    """Two brokers with the topics `orders` and `other`, both of which broker 1 leads."""

    def __init__(self, addresses):
        self.addresses = addresses
        self.producers = []

    def control(self, method, path, body=None):
        data = json.dumps(body or {}).encode()
        request = urllib.request.Request(self.addresses["control"] + path, data, method=method)
        with urllib.request.urlopen(request, timeout=TIMEOUT_SECONDS) as response:
            return json.loads(response.read() or "null")

    def lead(self, topic, node):
        self.control("POST", f"/topics/{topic}/partitions/0/leader", {"node": node})

    def producer(self, library, settings):
        self.producers.append(library({"bootstrap.servers": self.addresses["bootstrap_servers"], **SETTINGS, **settings}))
        return self.producers[-1]

    def send_without_response(self, producer, value):
        """Has broker 1 handle a record, and hold back the response until the faults are removed."""
        fault = self.control("POST", "/faults", {"api": "Produce", "node": 1, "topic": "orders", "action": "delay", "ms": 3_600_000})
        producer.send("orders", value)
        until(lambda: self.control("GET", f"/faults/{fault['id']}")["hits"] == 1, "the request arrives")

    def read(self):
        settings = {"bootstrap.servers": self.addresses["bootstrap_servers"], "group.id": "reader", "enable.partition.eof": True}
        consumer = Consumer(settings | {"isolation.level": "read_uncommitted", "enable.auto.commit": False})
        consumer.assign([TopicPartition("orders", 0, 0)])
        values = []
        while not (message := consumer.poll(TIMEOUT_SECONDS)).error():
            values.append(message.value().decode())
        consumer.close()
        return values


@pytest.fixture
def cluster():
    with temporary_cluster("--nodes", "2", "--topic", "orders", "--topic", "other") as addresses:
        running = Cluster(addresses)
        running.lead("orders", 1)
        running.lead("other", 1)
        yield running
        for producer in running.producers:
            producer.close()


@pytest.mark.parametrize("earlier", [[], ["earlier"]], ids=["new", "known"])
@pytest.mark.parametrize("is_transactional", [False, True], ids=["idempotent", "transactional"])
@pytest.mark.parametrize("library", [Librdkafka, Java])
def test_records_are_stored_once_and_in_order_if_the_leader_moves_away_and_back(cluster, library, is_transactional, earlier):
    producer = cluster.producer(library, {"transactional.id": "t"} if is_transactional else {})
    if is_transactional:
        producer.begin()
    producer.send("other", "connects")
    for value in earlier:
        producer.send("orders", value)
    producer.flush()
    assert producer.leader("orders") == 1

    cluster.lead("orders", 2)
    cluster.send_without_response(producer, "first")
    cluster.lead("orders", 1)
    producer.send("orders", "second")
    until(lambda: producer.in_flight() >= 2, "both batches are in flight")
    cluster.control("DELETE", "/faults")

    producer.flush()
    if is_transactional:
        producer.commit()
    assert cluster.read() == [*earlier, "first", "second"]


def test_second_batch_at_the_new_leader_does_not_overtake_the_first_at_the_old_one(cluster):
    producer = cluster.producer(Java, {"metadata.max.age.ms": 100})
    cluster.control("POST", "/faults", {"api": "Produce", "action": "error", "error": "NOT_LEADER_OR_FOLLOWER"})
    cluster.send_without_response(producer, "first")
    cluster.lead("orders", 2)
    until(lambda: producer.leader("orders") == 2, "the producer knows the new leader")
    producer.send("orders", "second")
    until(lambda: producer.metric("record-retry-total") > 0 or cluster.read(), "the new leader responds")
    cluster.control("DELETE", "/faults")

    producer.flush()
    assert cluster.read() == ["first", "second"]
