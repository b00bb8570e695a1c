"""Tables that pyiceberg and DuckDB read equal their topics, whatever happens to nodes, store and schemas.

By itself, with the packages of requirements.txt and `minio` on the PATH: `python -m pytest`, here.
"""

import itertools
import os
import random
import shutil
import subprocess
import threading
import time

import pytest
from pyiceberg.exceptions import ForbiddenError, NoSuchTableError, OAuthError, UnauthorizedError

from harness import BINARY, eventually, free_ports
from readers import catalog, expect, expect_of_duckdb, row
from servers import PATIENCE, Catalog

# The first schema, one with a new field and a wider type, and one that has lost a field and nests another.
ID, ITEM = {"name": "id", "type": "long"}, {"name": "item", "type": "string", "default": ""}
NOTE = {"name": "note", "type": ["null", "string"], "default": None}
PLACE = {"type": "record", "name": "Place", "fields": [{"name": "tags", "type": {"type": "array", "items": "string"}}]}
FIELDS = [
    [ID, ITEM, {"name": "count", "type": "int"}],
    [ID, ITEM, {"name": "count", "type": "long"}, NOTE],
    [ID, {"name": "count", "type": "long"}, NOTE, {"name": "place", "type": ["null", PLACE], "default": None}],
]
SCHEMAS = [{"type": "record", "name": "Order", "fields": fields} for fields in FIELDS]


def order(number, version):
    count = number << 32 if version else number
    return {"id": number, "item": f"nº {number}", "count": count, "note": "n" * (number % 3) or None, "place": {"tags": ["a", str(number)]}}


def bad(record):
    return {"kafka_error": {"reason": "the value does not begin with the id of a schema", "value": record.value()}}


def loader(node, topic):
    return lambda: catalog(node.catalog).load_table(("topics", topic))


def raw_rows(node, topic):
    return [row(record, {"value": record.value()}) for record in node.records(topic)]


def commits(load):
    return load().metadata.last_sequence_number


class Feed:
    """Writes records without a pause until its block ends. `value` makes the value of each number."""

    def __init__(self, node, topic, value, keys=None):
        self.producer, self.topic, self.value, self.keys = node.producer(), topic, value, keys
        self.is_over, self.thread = threading.Event(), threading.Thread(target=self.run)

    def run(self):
        for number in itertools.takewhile(lambda _: not self.is_over.wait(0.005), itertools.count()):
            key = str(random.randrange(self.keys) if self.keys else number)
            self.producer.produce(self.topic, self.value(number), key, headers=[("number", str(number))])

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.is_over.set()
        self.thread.join()
        assert self.producer.flush(PATIENCE) == 0


def more_commits(load, count):
    first = eventually(lambda: commits(load))
    eventually(lambda: commits(load) >= first + count)


def crash(node):
    """Kills the node at any point between two commits, or in one."""
    time.sleep(random.uniform(0, 0.2))
    node.kill()
    node.start()


def test_table_equals_topic_after_kills_and_two_changes_of_schema(node, duck):
    node.create("orders", "schema")
    load, writers = loader(node, "orders"), [node.register("orders", SCHEMAS[0])]

    def value(number):
        # Producers with older schemas go on.
        version = random.choice([len(writers) - 1, random.randrange(len(writers))])
        return b"no schema" if number == 7 else writers[version](order(number, version))

    with Feed(node, "orders", value):
        for schema in SCHEMAS[1:]:
            more_commits(load, 2)
            writers.append(node.register("orders", schema))
            crash(node)
        more_commits(load, 2)
        crash(node)
        eventually(lambda: any(snapshot.summary.operation.value == "replace" for snapshot in load().snapshots()))

    records = node.records("orders")
    rows = [row(record, node.decode(record.value()) or bad(record)) for record in records]
    expect(load, rows)
    assert str(load().schema().find_type("count")) == "long"
    assert any("place" in one for one in rows)
    duck.execute(f"ATTACH '' AS ottla (TYPE iceberg, ENDPOINT '{node.catalog}', AUTHORIZATION_TYPE 'none', ACCESS_DELEGATION_MODE 'none')")
    expect_of_duckdb(duck, "ottla.topics.orders", rows)
    # The table outlives the cluster.
    node.kill()
    expect_of_duckdb(duck, f"iceberg_scan('{node.url}/iceberg/topics/orders')", rows)


def test_raw_table_has_committed_records_after_an_outage_of_the_store(node, store, duck):
    node.create("app.events", "raw")
    load, producer = loader(node, "app.events"), node.producer(transactional_id="judge")
    producer.init_transactions(PATIENCE)

    def transaction(name, end):
        producer.begin_transaction()
        for key, value in [(None, name), (b"\xff", None), (b"", b""), (name, random.randbytes(100_000))]:
            producer.produce("app.events", value, key, headers=[("a", b"\0"), ("a", None)] if key else None)
        producer.flush()
        end(PATIENCE)

    transaction(b"first", producer.commit_transaction)
    transaction(b"aborted", producer.abort_transaction)
    eventually(lambda: commits(load) > 0)
    store.kill()
    try:
        transaction(b"while away", producer.commit_transaction)
        eventually(lambda: "the Iceberg table is held up" in node.log())
    finally:
        store.start()
    rows = eventually(lambda: len(found := raw_rows(node, "app.events")) == 8 and found)
    expect(load, rows)
    expect_of_duckdb(duck, f"iceberg_scan('{load().metadata_location}')", rows)

    rest = catalog(node.catalog)
    assert (rest.list_namespaces(), rest.list_tables("topics")) == ([("topics",)], [("topics", "app.events")])
    assert rest.table_exists(("topics", "app.events")) and not rest.table_exists("topics.none")
    with pytest.raises(NoSuchTableError):
        rest.load_table("topics.none")
    with pytest.raises((ForbiddenError, NotImplementedError)):
        rest.drop_table(("topics", "app.events"))


def test_upserts_leave_the_newest_row_of_each_key(node, duck):
    node.create("stock", "schema", write_mode="upsert")
    load, write = loader(node, "stock"), node.register("stock", SCHEMAS[0])
    with Feed(node, "stock", lambda number: write(order(number, 0)) if number % 5 else None, keys=60):
        more_commits(load, 3)
        crash(node)
        more_commits(load, 20)
    newest = {record.key(): record for record in node.records("stock")}
    rows = [row(record, node.decode(record.value())) for record in newest.values() if record.value()]
    expect(load, rows)
    expect_of_duckdb(duck, f"iceberg_scan('{load().metadata_location}')", rows)


def test_changes_from_debezium_leave_the_rows_of_the_database(node, duck):
    node.create("shop.orders", "schema", write_mode="debezium")
    images = [{"name": "before", "type": ["null", SCHEMAS[0]]}, {"name": "after", "type": ["null", "Order"]}]
    envelope = {"type": "record", "name": "Envelope", "fields": [*images, {"name": "op", "type": "string"}]}
    load, write = loader(node, "shop.orders"), node.register("shop.orders", envelope)

    def change(number):
        if number % 5 == 0:
            return write({"before": order(number, 0), "after": None, "op": "d"})
        return write({"before": None, "after": order(number, 0), "op": random.choice("cru")})

    with Feed(node, "shop.orders", change, keys=60):
        more_commits(load, 3)
        crash(node)
        more_commits(load, 3)
    newest = {record.key(): record for record in node.records("shop.orders")}
    rows = [row(record, after) for record in newest.values() if (after := node.decode(record.value())["after"])]
    expect(load, rows)
    expect_of_duckdb(duck, f"iceberg_scan('{load().metadata_location}')", rows)


def test_records_are_added_that_take_the_offsets_of_a_lost_end(node):
    node.create("short", "raw", partitions=1)
    load, data, backup = loader(node, "short"), node.folder / "data", node.folder / "backup"

    def write(*values):
        producer = node.producer()
        for value in values:
            producer.produce("short", value)
        assert producer.flush(PATIENCE) == 0
        eventually(lambda: values[-1] in load().scan().to_arrow()["value"].to_pylist())

    write(b"kept")
    node.kill()
    shutil.copytree(data, backup)
    node.start()
    write(b"lost 1", b"lost 2")
    node.kill()
    shutil.rmtree(data)
    backup.rename(data)
    node.start()
    eventually(lambda: "ends at offset 1, and its Iceberg table at 3" in node.log())
    write(b"new")
    found = sorted((one["kafka"]["offset"], one["value"]) for one in load().scan().to_arrow().to_pylist())
    assert found == [(0, b"kept"), (1, b"lost 1"), (1, b"new"), (2, b"lost 2")]


def test_another_node_takes_over_from_a_killed_writer(new_node):
    ports, nodes = free_ports(3), []
    for number, port in enumerate(ports):
        settings = {
            "process.roles": "broker,controller",
            "node.id": number,
            "listeners": f"PLAINTEXT://{{own}},CONTROLLER://127.0.0.1:{port}",
            "controller.listener.names": "CONTROLLER",
            "controller.quorum.voters": ",".join(f"{one}@127.0.0.1:{at}" for one, at in enumerate(ports)),
            "ottla.registry.listener": "",
        }
        nodes.append(new_node(settings))
        formatting = [BINARY, "storage", "format", "--config", "server.properties", "--cluster-id", "T3R0bGEgSWNlYmVyZyEhIQ"]
        subprocess.run(formatting, cwd=nodes[-1].folder, check=True)
        nodes[-1].launch()
    for node in nodes:
        node.wait()
        node.client["bootstrap.servers"] = ",".join(one.bootstrap for one in nodes)
    eventually(lambda: nodes[0].create("shared", "raw", replicas=3))

    def writes(node):
        return node.log().count("this node writes the topic's") > node.log().count("no longer")

    with Feed(nodes[0], "shared", str):
        more_commits(loader(nodes[0], "shared"), 3)
        eventually(lambda: sum(map(writes, nodes)) == 1)
        next(filter(writes, nodes)).kill()
        other = next(node for node in nodes if node.process.poll() is None)
        more_commits(loader(other, "shared"), 3)
    expect(loader(other, "shared"), raw_rows(other, "shared"))


def test_node_with_a_store_alone_says_that_it_writes_no_table(new_node):
    node = new_node({"ottla.iceberg.listener": ""})
    node.start()
    node.create("idle", "raw")
    eventually(lambda: "has no effect without a node that writes Iceberg tables" in node.log())


def test_clients_log_in_by_their_credential(new_node):
    (port,) = free_ports(1)
    node = new_node(
        {
            "listeners": f"PLAINTEXT://{{own}},SASL_PLAINTEXT://127.0.0.1:{port}",
            "sasl.enabled.mechanisms": "PLAIN",
            "plain.sasl.jaas.config": 'org.apache.kafka.common.security.plain.PlainLoginModule required user_ann="a b&c";',
        }
    )
    node.start()
    node.create("guarded", "raw")
    basic = {"type": "basic", "basic": {"username": "ann", "password": "a b&c"}}
    for login in [{"credential": "ann:a b&c"}, {"auth": basic}]:
        rest = catalog(node.catalog, **login)
        eventually(lambda: rest.load_table("topics.guarded"))
    with pytest.raises(UnauthorizedError):
        catalog(node.catalog)
    with pytest.raises(OAuthError):
        catalog(node.catalog, credential="ann:wrong")


def test_catalog_of_others_gets_each_row_once_though_its_answers_are_lost(own, new_node, store, tmp_path):
    classpath = os.environ.get("OTTLA_ICEBERG_CLASSPATH") or pytest.skip("the jars of pom.xml are not named")
    other = own(Catalog, classpath)
    other.start()
    lines = [f"uri={other.uri}", "warehouse=lake", "namespace=kafka", "credential=writer:its secret"]
    (tmp_path / "tables.properties").write_text("".join(f"iceberg.catalog.{line}\n" for line in lines))
    node = new_node({"ottla.iceberg.listener": "", "ottla.iceberg.config": tmp_path / "tables.properties"})
    node.start()
    node.create("orders", "schema", partition_by="identity(kafka.partition)")
    rest = catalog(other.uri, warehouse="lake", token="of-readers", **{"s3.endpoint": store.endpoint, "s3.region": "us-east-1"})
    writers = [node.register("orders", SCHEMAS[0])]

    def load():
        return rest.load_table("kafka.orders")

    with Feed(node, "orders", lambda number: writers[-1](order(number, 0))):
        more_commits(load, 2)
        writers.append(node.register("orders", SCHEMAS[2]))
        crash(node)
        eventually(lambda: any(snapshot.summary.operation.value == "replace" for snapshot in load().snapshots()))
    expect(load, [row(record, node.decode(record.value())) for record in node.records("orders")])
    assert [field.name for field in load().spec().fields] == ["kafka.partition"]
    assert "its secret" not in node.log()
