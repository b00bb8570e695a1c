"""Several instances of the registry over one topic."""

import json
import threading
import time

from confluent_kafka.schema_registry import Schema, SchemaRegistryClient

from harness import until
from instance import Instance

WORKERS = 4


def test_no_id_is_given_twice_when_the_writer_is_killed(topic):
    settings = {"kafkastore.topic": f"_schemas-{topic}", "schema.registry.group.id": f"registry-{topic}"}
    first, second = Instance(**settings), Instance(**settings)
    given, stopping = {}, threading.Event()

    def register(worker):
        urls = [first.url, second.url] if worker % 2 else [second.url]
        client = SchemaRegistryClient({"url": ",".join(urls)})
        number = 0
        while not stopping.is_set():
            name = f"R{worker}x{number}"
            text = json.dumps({"type": "record", "name": name, "fields": []})
            try:
                given[name] = client.register_schema(f"{topic}-{name}", Schema(text, "AVRO"))
                number += 1
            except Exception:
                # The instance that was asked has just died; the same schema is tried again.
                time.sleep(0.05)

    workers = [threading.Thread(target=register, args=(worker,)) for worker in range(WORKERS)]
    for worker in workers:
        worker.start()
    until(lambda: len(given) > 40, "40 registered schemas", 40)
    first.kill()
    before = len(given)
    until(lambda: len(given) > before + 40, "40 more schemas after the failover", 40)
    stopping.set()
    for worker in workers:
        worker.join()
    assert len(set(given.values())) == len(given)
    client = SchemaRegistryClient({"url": second.url})
    for name, id in given.items():
        assert json.loads(client.get_schema(id).schema_str)["name"] == name
    second.stop()
