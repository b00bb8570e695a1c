"""The processes of a test, each on free ports of the loopback: MinIO, nodes, and a catalog of others."""

import io
import json
import os
import shutil
import struct
from pathlib import Path

import fastavro
import requests
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from harness import OttlaProcess, Process, eventually, free_ports, properties

HERE = Path(__file__).resolve().parent
SERVERS_PATH = os.pathsep.join([os.environ.get("OTTLA_TEST_SERVERS", ""), os.environ["PATH"]])
MINIO = shutil.which("minio", path=SERVERS_PATH)
KEY_ID, SECRET = "test", "test-secret"
PATIENCE = 120


class Store(Process):
    def __init__(self, folder):
        (port,) = free_ports(1)
        # A directory that is there before the first start becomes a bucket.
        (folder / "data/bucket").mkdir(parents=True)
        login = {"MINIO_ROOT_USER": KEY_ID, "MINIO_ROOT_PASSWORD": SECRET}
        quiet = {"MINIO_UPDATE": "off", "MINIO_BROWSER": "off", "MINIO_CI_CD": "on"}
        super().__init__(folder, port, [MINIO, "server", "data", "--quiet", "--address", f"127.0.0.1:{port}"], login | quiet)
        self.endpoint = f"http://127.0.0.1:{port}"

    def wait(self):
        super().wait()
        eventually(lambda: requests.get(f"{self.endpoint}/minio/health/cluster", timeout=10).ok)


class Catalog(Process):
    def __init__(self, folder, classpath):
        (port,) = free_ports(1)
        java = ["java", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", classpath]
        super().__init__(folder, port, [*java, str(HERE / "Catalog.java"), str(port)])
        self.uri = f"http://127.0.0.1:{port}"


class Node(OttlaProcess):
    """A node with a store, a catalog and a registry, and the ways of a client to it. Without a store it uses a directory."""

    def __init__(self, folder, store, prefix, settings):
        port, catalog, registry = free_ports(3)
        self.bootstrap = f"127.0.0.1:{port}"
        self.url = f"s3://bucket/{prefix}" if store else f"file://{folder}/{prefix}"
        self.catalog, self.registry = f"http://127.0.0.1:{catalog}", f"http://127.0.0.1:{registry}"
        own = {
            "listeners": f"PLAINTEXT://{self.bootstrap}",
            "log.dirs": "data",
            "offsets.topic.num.partitions": 1,
            "transaction.state.log.num.partitions": 1,
            "group.initial.rebalance.delay.ms": 0,
            "ottla.remote.storage.url": self.url,
            "ottla.iceberg.listener": f"127.0.0.1:{catalog}",
            "ottla.registry.listener": f"127.0.0.1:{registry}",
        }
        if store:
            own["ottla.remote.storage.endpoint"] = store.endpoint
        lines = properties(own | settings)
        (folder / "server.properties").write_text(lines.replace("{own}", self.bootstrap))
        login = {"AWS_ACCESS_KEY_ID": KEY_ID, "AWS_SECRET_ACCESS_KEY": SECRET}
        super().__init__(folder, "start", "server.properties", environment=login)
        self.client = {"bootstrap.servers": self.bootstrap, "log_level": 0}
        self.schemas = {}

    def create(self, topic, mode, partitions=3, replicas=1, **more):
        config = {"ottla.iceberg.mode": mode, "ottla.iceberg.commit.interval.ms": "200"}
        config |= {f"ottla.iceberg.{key.replace('_', '.')}": value for key, value in more.items()}
        admin = AdminClient(self.client)
        admin.create_topics([NewTopic(topic, partitions, replicas, config=config)])[topic].result(PATIENCE)

    def producer(self, **more):
        return Producer(self.client | {"enable.idempotence": True} | {key.replace("_", "."): more[key] for key in more})

    def register(self, topic, schema):
        """Registers a schema in Avro, and returns the function that writes its values."""
        url = f"{self.registry}/subjects/{topic}-value/versions"
        body = {"schema": json.dumps(schema)}
        number = eventually(lambda: requests.post(url, json=body, timeout=30).json()["id"])
        parsed = self.schemas[number] = fastavro.parse_schema(schema)

        def write(value):
            out = io.BytesIO()
            out.write(struct.pack(">bi", 0, number))
            fastavro.schemaless_writer(out, parsed, value)
            return out.getvalue()

        return write

    def decode(self, value):
        """The fields of a value; None if it names no registered schema."""
        schema = self.schemas.get(int.from_bytes(value[1:5], "big")) if value[:1] == b"\0" else None
        return schema and fastavro.schemaless_reader(io.BytesIO(value[5:]), schema)

    def records(self, topic):
        """All committed records of a topic."""
        settings = {"group.id": "none", "enable.partition.eof": True, "enable.auto.commit": False, "fetch.wait.max.ms": 10}
        consumer = Consumer(self.client | settings)
        left = set(consumer.list_topics(topic, PATIENCE).topics[topic].partitions)
        consumer.assign([TopicPartition(topic, partition, 0) for partition in left])
        records = []
        while left:
            record = consumer.poll(PATIENCE)
            if record.error() is None:
                records.append(record)
            elif record.error().name() == "_PARTITION_EOF":
                left.discard(record.partition())
        consumer.close()
        return records
