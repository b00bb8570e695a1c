"""Tables under operation: retention and compaction that wait, gaps, lag, partitions and snapshot retention."""

import random
import shutil
import subprocess

import requests
from confluent_kafka import Consumer, TopicPartition
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, NewPartitions, NewTopic
from harness import BINARY, eventually, free_ports
from readers import catalog, expect, expect_of_duckdb, row
from servers import PATIENCE

EAGER_CLEANUP = {"log.cleaner.backoff.ms": 100, "log.retention.check.interval.ms": 100, "log.initial.task.delay.ms": 0}
RAW = {"ottla.iceberg.mode": "raw", "ottla.iceberg.commit.interval.ms": 200}
EXPIRING = {"retention.ms": 1, "segment.ms": 1}
COMPACTED = {"cleanup.policy": "compact", "delete.retention.ms": 1, "segment.ms": 1, "min.cleanable.dirty.ratio": 0}
UPSERT = {"ottla.iceberg.write.mode": "upsert"}
HOUR_MS = 3_600_000


def create(node, topic, config, replicas=1):
    admin = AdminClient(node.client)
    config = {key: str(value) for key, value in config.items()}
    admin.create_topics([NewTopic(topic, 1, replicas, config=config)])[topic].result(PATIENCE)


def alter(node, topic, key, value):
    entry = ConfigEntry(key, value, incremental_operation=AlterConfigOpType.SET)
    admin = AdminClient(node.client)
    (future,) = admin.incremental_alter_configs([ConfigResource("topic", topic, incremental_configs=[entry])]).values()
    future.result(PATIENCE)


def send(node, topic, *pairs):
    """Writes each pair of key and value in a batch of its own."""
    producer = node.producer()
    for key, value in pairs:
        producer.produce(topic, value, key)
        assert producer.flush(PATIENCE) == 0


def load(node, topic):
    return catalog(node.catalog).load_table(("topics", topic))


def values(node, topic):
    return sorted(load(node, topic).scan().to_arrow()["value"].to_pylist())


def log_start(node, topic):
    consumer = Consumer(node.client | {"group.id": "none"})
    try:
        return consumer.get_watermark_offsets(TopicPartition(topic, 0), PATIENCE)[0]
    finally:
        consumer.close()


def is_compacted_away(node, topic, key):
    """Adds a record, which closes a segment and gives the cleaner work."""
    send(node, topic, ("filler", "filler"))
    return all(record.key() != key for record in node.records(topic))


def restart(node, is_writer):
    """Starts the node again, with or without the setting that makes it write tables."""
    node.kill()
    path = node.folder / "server.properties"
    text = path.read_text().replace("#ottla.iceberg.listener", "ottla.iceberg.listener")
    path.write_text(text if is_writer else text.replace("ottla.iceberg.listener", "#ottla.iceberg.listener"))
    node.start()


def monitored_node(new_node, settings=()):
    (port,) = free_ports(1)
    node = new_node({"ottla.http.listener": f"127.0.0.1:{port}", **dict(settings)})
    node.start()

    def metric(name, topic):
        lines = requests.get(f"http://127.0.0.1:{port}/metrics", timeout=30).text.splitlines()
        return next(float(line.split()[-1]) for line in lines if line.startswith(f'ottla_iceberg_{name}{{topic="{topic}"}}'))

    return node, metric


def status(node):
    return subprocess.run([BINARY, "status", "--bootstrap-server", node.bootstrap], capture_output=True, text=True, check=False).stdout


def test_retention_and_compaction_wait_for_a_writer_that_is_away(new_node):
    node, metric = monitored_node(new_node, EAGER_CLEANUP)
    create(node, "expiring", RAW | EXPIRING)
    create(node, "compacted", RAW | UPSERT | COMPACTED)
    send(node, "compacted", ("ann", "erase me"))
    eventually(lambda: values(node, "compacted") == [b"erase me"])

    restart(node, is_writer=False)
    send(node, "expiring", (None, "1"), (None, "2"))
    send(node, "compacted", ("ann", None), ("bob", "1"), ("bob", "2"))
    # Topics without tables, which are written later, show that retention and the cleaner have had their turn.
    create(node, "plain-expiring", EXPIRING)
    create(node, "plain-compacted", COMPACTED)
    send(node, "plain-expiring", (None, "1"))
    send(node, "plain-compacted", ("ann", None))
    eventually(lambda: log_start(node, "plain-expiring") == 1)
    eventually(lambda: is_compacted_away(node, "plain-compacted", b"ann"))
    assert log_start(node, "expiring") == 0
    eventually(lambda: metric("lag_offsets", "expiring") == 2)

    restart(node, is_writer=True)
    eventually(lambda: values(node, "expiring") == [b"1", b"2"])
    eventually(lambda: values(node, "compacted") == [b"2"])
    eventually(lambda: log_start(node, "expiring") == 2)
    eventually(lambda: is_compacted_away(node, "compacted", b"ann"))
    assert "has a gap" not in node.log()


def test_gaps_after_the_limit_or_while_the_mode_is_off_are_reported(new_node):
    node, metric = monitored_node(new_node, EAGER_CLEANUP)
    create(node, "expiring", RAW | EXPIRING)
    create(node, "compacted", RAW | UPSERT | COMPACTED)
    for topic in ["expiring", "compacted"]:
        send(node, topic, ("ann", "first"))
        eventually(lambda topic=topic: values(node, topic) == [b"first"])

    restart(node, is_writer=False)
    alter(node, "expiring", "ottla.iceberg.hold.max.ms", "500")
    alter(node, "compacted", "ottla.iceberg.mode", "off")
    send(node, "expiring", (None, "lost"))
    send(node, "compacted", ("ann", None))
    eventually(lambda: log_start(node, "expiring") == 2)
    eventually(lambda: is_compacted_away(node, "compacted", b"ann"))
    assert "retention no longer waits for the Iceberg table" in node.log()

    alter(node, "compacted", "ottla.iceberg.mode", "raw")
    restart(node, is_writer=True)
    eventually(lambda: metric("gaps", "expiring") == 1 and metric("gaps", "compacted") == 1)
    assert "offsets 1 to 1 were deleted before they were written" in node.log()
    assert "compaction has removed records from offset 1 on" in node.log()
    assert "iceberg-gap" in status(node)


def test_records_that_a_new_partition_loses_before_the_writer_reads_it_are_a_gap(new_node):
    node, metric = monitored_node(new_node)
    create(node, "t", RAW)
    send(node, "t", (None, "first"))
    eventually(lambda: values(node, "t") == [b"first"])

    restart(node, is_writer=False)
    admin = AdminClient(node.client)
    admin.create_partitions([NewPartitions("t", 2)])["t"].result(PATIENCE)
    eventually(lambda: len(admin.list_topics("t", PATIENCE).topics["t"].partitions) == 2)
    producer = node.producer()
    producer.produce("t", "lost", partition=1)
    assert producer.flush(PATIENCE) == 0
    (deleted,) = admin.delete_records([TopicPartition("t", 1, 1)]).values()
    deleted.result(PATIENCE)
    producer.produce("t", "kept", partition=1)
    assert producer.flush(PATIENCE) == 0
    restart(node, is_writer=True)
    eventually(lambda: values(node, "t") == [b"first", b"kept"])
    eventually(lambda: metric("gaps", "t") == 1)


def test_records_are_added_after_a_truncated_log_has_grown_past_the_table(node):
    create(node, "t", RAW)
    data, backup = node.folder / "data", node.folder / "backup"
    send(node, "t", (None, "kept"))
    eventually(lambda: values(node, "t") == [b"kept"])
    node.kill()
    shutil.copytree(data, backup)
    node.start()
    send(node, "t", (None, "lost 1"), (None, "lost 2"))
    eventually(lambda: len(values(node, "t")) == 3)

    node.kill()
    shutil.rmtree(data)
    backup.rename(data)
    restart(node, is_writer=False)
    send(node, "t", (None, "new 1"), (None, "new 2"), (None, "new 3"))
    restart(node, is_writer=True)
    eventually(lambda: b"new 3" in values(node, "t"))
    assert values(node, "t") == [b"kept", b"lost 1", b"lost 2", b"new 1", b"new 2", b"new 3"]
    assert "truncated to offset 1" in node.log()


def test_lag_reaches_zero_after_transactions_and_bad_records_are_reported(new_node):
    node, metric = monitored_node(new_node)
    create(node, "t", RAW | {"ottla.iceberg.mode": "schema"})
    producer = node.producer(transactional_id="judge")
    producer.init_transactions(PATIENCE)

    def transactions():
        for end in [producer.commit_transaction, producer.abort_transaction] * 2:
            producer.begin_transaction()
            producer.produce("t", "no schema")
            producer.flush()
            end(PATIENCE)

    transactions()
    eventually(lambda: load(node, "t").properties["ottla.next-offsets"] == '{"0":8}')
    eventually(lambda: metric("bad_records", "t") == 2 and metric("lag_offsets", "t") == 0)
    assert "iceberg-bad-records" in status(node)

    # Markers and aborted records in a backlog are not a gap.
    restart(node, is_writer=False)
    transactions()
    restart(node, is_writer=True)
    eventually(lambda: metric("bad_records", "t") == 4 and metric("lag_offsets", "t") == 0)
    assert metric("gaps", "t") == 0


def test_tables_by_hour_and_day_are_pruned_and_keep_snapshots_as_configured(node, duck):
    for transform, retention_ms in [("hour", 0), ("day", HOUR_MS)]:
        create(node, transform, RAW | {"ottla.iceberg.partition.by": transform, "ottla.iceberg.snapshot.retention.ms": retention_ms})

    producer = node.producer()

    def commit_to_both():
        for topic in ["hour", "day"]:
            for hour in [1, 2, 49]:
                producer.produce(topic, str(hour), timestamp=hour * HOUR_MS + random.randrange(HOUR_MS))
        assert producer.flush(PATIENCE) == 0
        return all(load(node, topic).metadata.last_sequence_number > 20 for topic in ["hour", "day"])

    eventually(commit_to_both)
    for topic, partitions in [("hour", {1, 2, 49}), ("day", {0, 2})]:
        rows = [row(record, {"value": record.value()}) for record in node.records(topic)]
        expect(lambda topic=topic: load(node, topic), rows)
        table = load(node, topic)
        assert [str(field.transform) for field in table.spec().fields] == [topic]
        assert {task.file.partition[0] for task in table.scan().plan_files()} == partitions
        late = table.scan(row_filter="kafka.timestamp >= '1970-01-03T00:00:00+00:00'")
        assert {task.file.partition[0] for task in late.plan_files()} == {max(partitions)}
        assert (len(table.snapshots()) == table.metadata.last_sequence_number) == (topic == "day")
    expect_of_duckdb(duck, f"iceberg_scan('{table.metadata_location}')", rows)
    query = f"SELECT count(*) FROM iceberg_scan('{table.metadata_location}') WHERE kafka.timestamp >= '1970-01-03 00:00:00+00'"
    assert duck.execute(query).fetchone() == (len(rows) // 3,)


def test_partitioned_changes_keep_unchanged_values_through_merges_and_a_restart(node, duck):
    fields = [{"name": "id", "type": "int"}, {"name": "region", "type": ["null", "string"]}, {"name": "note", "type": "string"}]
    after = {"name": "after", "type": ["null", {"type": "record", "name": "Row", "fields": fields}]}
    write = node.register("t", {"type": "record", "name": "Envelope", "fields": [after, {"name": "op", "type": "string"}]})
    create(node, "t", RAW | {"ottla.iceberg.mode": "schema", "ottla.iceberg.write.mode": "debezium"})
    database = {}
    producer = node.producer()

    def change():
        for _ in range(10):
            key = random.randrange(30)
            if random.random() < 0.1:
                database.pop(key, None)
                producer.produce("t", write({"after": None, "op": "d"}), str(key))
                continue
            note = database[key]["note"] if key in database else f"note {random.random()}"
            event = {"id": key, "region": random.choice(["east", "west", "a/b é", None]), "note": note}
            sent = event | {"note": "__debezium_unavailable_value"} if key in database else event
            database[key] = event
            producer.produce("t", write({"after": sent, "op": "u"}), str(key))
        assert producer.flush(PATIENCE) == 0
        return load(node, "t").metadata.last_sequence_number

    def change_until(sequence_number):
        while (current := eventually(change)) < sequence_number:
            eventually(lambda current=current: change() > current)

    change_until(2)
    alter(node, "t", "ottla.iceberg.partition.by", "identity(region)")
    change_until(10)
    restart(node, is_writer=True)
    change_until(32)

    newest = {int(record.key()): record for record in node.records("t")}
    rows = [row(newest[key], fields) for key, fields in database.items()]
    expect(lambda: load(node, "t"), rows)
    table = load(node, "t")
    assert any(snapshot.summary.operation.value == "replace" for snapshot in table.snapshots())
    summary = table.current_snapshot().summary
    assert int(summary["total-records"]) - int(summary["total-position-deletes"]) == len(rows)
    source = f"iceberg_scan('{table.metadata_location}')"
    expect_of_duckdb(duck, source, rows)
    east = [one for one in rows if one["region"] == "east"]
    expect_of_duckdb(duck, f"{source} WHERE region = 'east'", east)
    assert table.scan(row_filter="region = 'east'").to_arrow().num_rows == len(east)


def test_every_replica_waits_although_only_one_node_writes_tables(new_node):
    ports, nodes = free_ports(3), []
    for number, port in enumerate(ports):
        settings = EAGER_CLEANUP | {
            "process.roles": "broker,controller",
            "node.id": number,
            "listeners": f"PLAINTEXT://{{own}},CONTROLLER://127.0.0.1:{port}",
            "controller.listener.names": "CONTROLLER",
            "controller.quorum.voters": ",".join(f"{one}@127.0.0.1:{at}" for one, at in enumerate(ports)),
            "ottla.registry.listener": "",
        }
        nodes.append(new_node(settings | ({"ottla.iceberg.listener": ""} if number else {})))
        formatting = [BINARY, "storage", "format", "--config", "server.properties", "--cluster-id", "T3R0bGEgSWNlYmVyZyEhIQ"]
        subprocess.run(formatting, cwd=nodes[-1].folder, check=True)
        nodes[-1].launch()
    for node in nodes:
        node.wait()
    writer, other, _ = nodes
    eventually(lambda: create(other, "t", RAW | EXPIRING, replicas=3))
    eventually(lambda: create(other, "plain", EXPIRING, replicas=3))

    def have_first_segment(topic):
        return [(node.folder / f"data/{topic}-0/{0:020}.log").exists() for node in nodes[1:]]

    eventually(lambda: all(have_first_segment("t") + have_first_segment("plain")))
    writer.kill()
    send(other, "t", (None, "1"), (None, "2"))
    send(other, "plain", (None, "1"), (None, "2"))
    eventually(lambda: not any(have_first_segment("plain")))
    assert all(have_first_segment("t"))

    writer.start()
    eventually(lambda: values(writer, "t") == [b"1", b"2"])
    eventually(lambda: not any(have_first_segment("t")))
