"""Debezium's and Ottla's transforms produce the same records, also if Ottla's registry is down when a schema changes.

Confluent's converters are not available to Debezium here. It writes JSON, and where Ottla writes Avro, only the data is compared.
"""

import io
import json
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from random import Random

import fastavro
import intended
import requests
import transforms
from cases import MARKERS
from connect import AVRO, JSON, Worker
from databases import Postgres
from differences import Difference, compare_trees
from harness import OttlaProcess, eventually, free_ports, properties
from records import parse, schema_tree
from report import Report
from servers import PATIENCE, Node
from spellings import respell
from workers import Capture, DebeziumWorker

# The main comparison covers these fields, which hold clocks and positions.
UNCOMPARED = {"source", "ts_ms", "ts_us", "ts_ns"}


class Registry(OttlaProcess):
    def __init__(self, folder: Path, node: Node) -> None:
        (port,) = free_ports(1)
        self.url = f"http://127.0.0.1:{port}"
        settings = {"listeners": self.url, "kafkastore.bootstrap.servers": node.bootstrap, "kafkastore.topic": "schemas"}
        # Messages of an outbox share a topic, but not a schema.
        (folder / "registry.properties").write_text(properties(settings | {"schema.compatibility.level": "none"}))
        super().__init__(folder, "registry", "registry.properties")

    def decode(self, data: bytes | None) -> object:
        if data is None:
            return None
        response = requests.get(f"{self.url}/schemas/ids/{int.from_bytes(data[1:5], 'big')}", timeout=PATIENCE)
        return fastavro.schemaless_reader(io.BytesIO(data[5:]), json.loads(response.json()["schema"]))


def test_transforms_are_equal(seed, seconds, start):
    database = start(Postgres)
    workers = [start(kind, start(Node, None, "store", {}), JSON) for kind in (Worker, DebeziumWorker)]
    registry = start(Registry, workers[0].node)
    report = Report(intended.TRANSFORMS, seed, seconds)
    for current in report.seeds():
        random = Random(current)
        name = f"seed{current}"
        settings = transforms.draw_settings(name, random)
        uses_avro = random.random() < 0.4
        with ExitStack() as cleanup:
            captures = [Capture(worker, name, f"{name}.public.{MARKERS}") for worker in workers]
            run(database, captures, settings, registry if uses_avro else None, cleanup)
            ottla = read(captures[0], registry if uses_avro else None, has_schemas=not uses_avro)
            debezium = read(captures[1], None, has_schemas=not uses_avro)
        report.totals.update({"records": sum(map(len, ottla.values())), "registry outages": uses_avro})
        report.add(compare_topics(debezium, ottla))
        report.explain([str(respell(settings.both, name)), f"Avro: {uses_avro}"])
    report.finish()


def run(database: Postgres, captures: list[Capture], settings: transforms.Settings, registry: Registry | None, cleanup: ExitStack):
    name, random = captures[0].name, settings.random
    database.create_database("shop")
    cleanup.callback(database.drop_database, "shop")
    session = cleanup.enter_context(database.session())
    session.execute(f"CREATE TABLE {MARKERS} (id INT PRIMARY KEY)", f"INSERT INTO {MARKERS} VALUES (0)", *transforms.TABLES)
    session.execute(*transforms.changes(random, 0))
    common = database.source_config("") | {"database.hostname": "127.0.0.1", "database.port": str(database.port)}
    common |= {"database.password": "", "topic.prefix": name, "plugin.name": "pgoutput"}
    sides = [avro_settings(registry) if registry else {}, settings.debezium]
    for side, capture in enumerate(captures):
        cleanup.callback(capture.close)
        own = {"slot.name": f"side_{side}", "publication.name": f"side_{side}"}
        capture.worker.create(name, common | own | respell(settings.both, name) | sides[side])
    if registry:
        captures[0].decode = registry.decode
    for capture in captures:
        capture.wait_for_marker(0)
    session.execute(*transforms.changes(random, 10), f"INSERT INTO {MARKERS} VALUES (1)")
    for capture in captures:
        capture.wait_for_marker(1)
    if registry:
        registry.kill()
    session.execute("ALTER TABLE shard_1 ADD COLUMN added INT", *transforms.changes(random, 20), f"INSERT INTO {MARKERS} VALUES (2)")
    if registry:
        eventually(lambda: "retrying" in str(captures[0].worker.request("GET", f"{name}/status")))
        registry.start()
    for capture in captures:
        capture.wait_for_marker(2)
        capture.worker.stop_connector(name)


def compare_topics(debezium: dict[str, list[dict]], ottla: dict[str, list[dict]]) -> Iterator[Difference]:
    for topic in debezium | ottla:
        expected, found = debezium.get(topic, []), ottla.get(topic, [])
        if len(expected) != len(found):
            yield Difference(None, topic, ("count",), len(expected), len(found))
            continue
        for index, pair in enumerate(zip(expected, found, strict=True)):
            follows_deleted_row = pair[0]["value"]["payload"] is None and "__deleted" in str(expected[index - 1]["value"])
            path = ("tombstone",) if follows_deleted_row else ()
            yield from (Difference(None, topic, *difference) for difference in compare_trees(*pair, path))


def avro_settings(registry: Registry) -> dict[str, str]:
    settings = {}
    for part in ("key", "value"):
        settings[f"{part}.converter"] = AVRO.class_name
        settings[f"{part}.converter.schema.registry.url"] = registry.url
    return settings


def read(capture: Capture, registry: Registry | None, has_schemas: bool) -> dict[str, list[dict]]:
    """Returns the compared parts of each record, by topic."""

    def part(data: bytes | None) -> dict:
        document = {"payload": registry.decode(data)} if registry else parse(data) or {"payload": None}
        payload = document["payload"]
        if isinstance(payload, dict) and "source" in payload:
            payload = {name: value for name, value in payload.items() if name not in UNCOMPARED}
        return {"payload": payload, "schema": schema_tree(document["schema"]) if has_schemas and document.get("schema") else None}

    topics = {}
    for topic in capture.topics():
        topics[topic] = []
        for record in capture.worker.node.records(topic):
            headers = {name: value for name, value in record.headers() or [] if not name.startswith("__debezium.context.")}
            topics[topic].append({"key": part(record.key()), "value": part(record.value()), "headers": headers})
    return topics
