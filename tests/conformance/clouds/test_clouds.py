"""Everything that uses object storage, on Azure Blob Storage and Google Cloud Storage."""

import os
import random
import re
import subprocess

import duckdb
import pytest
import readers
from confluent_kafka.admin import AdminClient, NewTopic
from duckdb_extensions import import_extension
from emulators import KEY, sas_token
from harness import BINARY, eventually
from pyiceberg.catalog import load_catalog

TIMEOUT = 120
TIERING = {
    "remote.log.storage.system.enable": "true",
    "remote.log.manager.task.interval.ms": 200,
    "log.retention.check.interval.ms": 200,
    "log.initial.task.delay.ms": 0,
    "ottla.remote.snapshot.interval.ms": 1500,
    "rlmm.config.remote.log.metadata.topic.num.partitions": 1,
}


def ottla(node, *arguments):
    return subprocess.run([BINARY, *arguments], cwd=node.folder, env=node.environment, capture_output=True, text=True, check=False)


def restore(node, *options):
    return ottla(node, "storage", "restore", "--from", node.url, "--config", "server.properties", "--force", *options)


def create(node, topic, config):
    admin = AdminClient(node.client)
    admin.create_topics([NewTopic(topic, 1, 1, config=config)])[topic].result(TIMEOUT)


def produce(node, topic, values):
    producer = node.producer()
    errors = []
    for value in values:
        producer.produce(topic, value, on_delivery=lambda error, _: errors.append(error))
    producer.flush(TIMEOUT)
    assert errors == [None] * len(values)


def values_of(node, topic):
    return [record.value() for record in node.records(topic)]


def test_store_keeps_the_contract(cloud):
    subprocess.run([os.environ["OTTLA_CHECK_STORE"], f"{cloud.root}/contract"], env=cloud.variables, check=True)


def test_tiered_and_diskless_records_are_read_and_restored_after_the_disk_is_lost(cloud, new_node):
    node = new_node(cloud, TIERING)
    node.start()
    # A segment is larger than one part of a multipart upload.
    tiering = {"remote.storage.enable": "true", "segment.bytes": str(10 << 20), "local.retention.bytes": "1", "retention.ms": "-1"}
    create(node, "tiered", tiering)
    create(node, "diskless", {"ottla.diskless.enable": "true"})
    large = [random.Random(index).randbytes(200_000) for index in range(60)]
    produce(node, "tiered", large)

    def local_start():
        listed = ottla(node, "get-offsets", "--bootstrap-server", node.bootstrap, "--topic", "tiered", "--time", "earliest-local")
        return int(listed.stdout.rsplit(":", 1)[1])

    eventually(lambda: local_start() > 0)
    assert values_of(node, "tiered") == large

    restored = new_node(cloud, TIERING)
    eventually(lambda: bool(re.search(r"remote +[1-9]", restore(restored, "--dry-run").stdout)))
    small = [str(index).encode() for index in range(100)]
    produce(node, "diskless", small)
    node.kill()
    outcome = restore(restored)
    assert outcome.returncode == 0, outcome.stderr
    restored.start()
    assert values_of(restored, "diskless") == small
    # The last snapshot may lack the newest records of a topic that is not diskless.
    found = values_of(restored, "tiered")
    assert found and found == large[: len(found)]
    produce(restored, "diskless", [b"after"])


def test_iceberg_table_continues_after_a_crash_and_is_read_by_other_programs(cloud, new_node, azure, tmp_path):
    node = new_node(cloud, {"ottla.iceberg.config": "tables.properties"})
    # Readers must bypass the front of fake-gcs-server: it runs in this process, and PyArrow holds the GIL while it waits.
    (node.folder / "tables.properties").write_text(f"iceberg.s3.endpoint=http://127.0.0.1:{cloud.port}\n")
    node.start()
    node.create("events", "raw")
    catalog = load_catalog("cloud", type="rest", uri=node.catalog, **cloud.pyiceberg)
    for _ in range(2):
        produce(node, "events", [str(index).encode() for index in range(50)])
        rows = [readers.row(record, {"value": record.value()}) for record in node.records("events")]
        readers.expect(lambda: catalog.load_table(("topics", "events")), rows)
        node.kill()
        node.start()
    table = catalog.load_table(("topics", "events"))
    assert table.location() == f"{node.url}/iceberg/topics/events"

    duck = duckdb.connect(config={"extension_directory": str(tmp_path), "autoinstall_known_extensions": False, "threads": 2})
    for name in ["httpfs", "azure", "avro", "iceberg"]:
        import_extension(name, con=duck)
        duck.execute(f"LOAD {name}")
    if cloud is azure:
        duck.execute(f"CREATE SECRET (TYPE azure, CONNECTION_STRING '{azure.connection_string}')")
    else:
        duck.execute(f"CREATE SECRET (TYPE gcs, KEY_ID 'id', SECRET 'secret', ENDPOINT '127.0.0.1:{cloud.port}', USE_SSL false, URL_STYLE 'path')")
    readers.expect_of_duckdb(duck, f"iceberg_scan('{table.metadata_location}')", rows)


def test_sas_token_is_enough_and_is_not_shown(azure, new_node):
    token = sas_token("rwdlac")
    node = new_node(azure, TIERING | {"ottla.remote.storage.azure.account.key": "", "ottla.remote.storage.azure.sas.token": token})
    node.start()
    create(node, "diskless", {"ottla.diskless.enable": "true"})
    produce(node, "diskless", [b"value"])
    described = ottla(node, "configs", "--bootstrap-server", node.bootstrap, "--describe", "--all", "--entity-type", "brokers", "--entity-name", "1")
    assert "ottla.remote.storage.azure.sas.token" in described.stdout
    assert token.rsplit("sig=", 1)[1] not in described.stdout + node.log()


@pytest.mark.parametrize(
    ("settings", "expected"),
    [
        ({"ottla.remote.storage.url": "abfss://absent@account.dfs.core.windows.net"}, "create the container"),
        ({"ottla.remote.storage.azure.account.key": "d3Jvbmc="}, "key or SAS token"),
        ({"ottla.remote.storage.azure.account.key": "", "ottla.remote.storage.azure.sas.token": sas_token("w")}, "permissions racwdl"),
    ],
    ids=["container", "key", "permissions"],
)
def test_mistakes_are_explained(azure, new_node, settings, expected):
    outcome = restore(new_node(azure, settings), "--dry-run")
    assert outcome.returncode != 0 and expected in outcome.stderr, outcome.stderr
    assert KEY not in outcome.stderr and "sig=" not in outcome.stderr
