#!/usr/bin/env python3
"""Measures the latency, the idle cost and the memory of materialized views with default settings."""

import argparse
import json
import os
import re
import statistics
import subprocess
import time
import urllib.request
from pathlib import Path

from compare import PARTITIONS, Ottla, start_ottla
from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition  # type: ignore[import-not-found, unused-ignore]

SOURCES = f"""
    CREATE TABLE customers (id STRING PRIMARY KEY, region STRING) WITH (KAFKA_TOPIC='customers', VALUE_FORMAT='JSON', PARTITIONS={PARTITIONS});
    CREATE STREAM orders (customer STRING, note STRING) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON', PARTITIONS={PARTITIONS});
    INSERT INTO customers VALUES ('a', 'north');
    INSERT INTO orders VALUES ('a', '')"""
QUERY = "SELECT region, COUNT(*) AS n FROM orders JOIN customers ON customer = id GROUP BY region"
CHANGES = 50
IDLE_VIEWS = 50
IDLE_SECONDS = 30
# These orders have 250 MB, which is 25 times the default cache.
STORED_ORDERS = 1_000_000
SCANNED_ROWS = 10_000_000


def create_chain(ottla: Ottla) -> None:
    ottla.execute(
        f"CREATE MATERIALIZED VIEW regions AS {QUERY};"
        "CREATE MATERIALIZED VIEW counts AS SELECT SUM(n)::BIGINT AS n FROM regions;"
        "SELECT * FROM counts"
    )


def latency(ottla: Ottla) -> str:
    create_chain(ottla)
    producer = Producer({"bootstrap.servers": ottla.broker, "linger.ms": 0})
    consumer = Consumer({"bootstrap.servers": ottla.broker, "group.id": "latency", "isolation.level": "read_committed"})
    consumer.assign([TopicPartition("counts", partition, OFFSET_BEGINNING) for partition in range(PARTITIONS)])
    times = []
    for count in range(2, CHANGES + 2):
        time.sleep(0.7)
        start = time.monotonic()
        producer.produce("orders", '{"customer": "a"}')
        while (record := consumer.poll(30)) is not None and json.loads(record.value() or "{}").get("n") != count:
            pass
        times.append((time.monotonic() - start) * 1000)
    producer.flush()
    consumer.close()
    return f"median {statistics.median(times):.0f} ms, maximum {max(times):.0f} ms"


def own_write(ottla: Ottla) -> str:
    create_chain(ottla)
    times = []
    for count in range(2, CHANGES + 2):
        time.sleep(0.7)
        start = time.monotonic()
        rows = ottla.execute("INSERT INTO orders VALUES ('a', ''); SELECT n FROM counts")
        times.append((time.monotonic() - start) * 1000)
        assert rows[-1] == [str(count)], rows
    return f"median {statistics.median(times):.0f} ms, maximum {max(times):.0f} ms"


def record_count(ottla: Ottla) -> int:
    command = [ottla.binary, "get-offsets", "--bootstrap-server", ottla.broker]
    lines = subprocess.run(command, capture_output=True, text=True, check=True).stdout.splitlines()
    return sum(int(line.rpartition(":")[2]) for line in lines)


def idle(ottla: Ottla) -> str:
    for number in range(IDLE_VIEWS):
        ottla.execute(f"CREATE MATERIALIZED VIEW counts{number} AS {QUERY}; SELECT * FROM counts{number}")
    time.sleep(IDLE_SECONDS)
    records = record_count(ottla)
    cpu_seconds = ottla.cpu_seconds()
    time.sleep(IDLE_SECONDS)
    share = (ottla.cpu_seconds() - cpu_seconds) / IDLE_SECONDS
    threads, descriptors = (len(os.listdir(f"/proc/{ottla.process.pid}/{name}")) for name in ("task", "fd"))
    written = record_count(ottla) - records
    return f"{written} records written, {share:.1%} of a core with the broker, {threads} threads, {descriptors} descriptors"


def anonymous_megabytes(ottla: Ottla) -> float:
    status = Path(f"/proc/{ottla.process.pid}/status").read_text()
    return int(re.findall(r"RssAnon:\s*(\d+)", status)[0]) / 1000


def memory(ottla: Ottla) -> str:
    lines = "".join(f'{{"customer": "c{number % 200_000}", "note": "{os.urandom(125).hex()}"}}\n' for number in range(STORED_ORDERS))
    subprocess.run(["kcat", "-P", "-b", ottla.broker, "-t", "orders"], input=lines, text=True, check=True)
    before = anonymous_megabytes(ottla)
    peak = before
    ottla.execute("CREATE MATERIALIZED VIEW notes AS SELECT region, note FROM orders JOIN customers ON customer = id")
    while (view := ottla.execute("SHOW VIEWS")[0])[2] == "CATCHING_UP":
        peak = max(peak, anonymous_megabytes(ottla))
        time.sleep(0.1)
    return f"{peak - before:.0f} MB more with the broker, for {int(view[4]) / 1e6:.0f} MB of state; the view is {view[2]}"


def matches(ottla: Ottla) -> str:
    lines = "".join(f'{{"customer": "a", "note": "{number}"}}\n' for number in range(1, STORED_ORDERS))
    subprocess.run(["kcat", "-P", "-b", ottla.broker, "-t", "orders"], input=lines, text=True, check=True)
    # A transaction that held all matches would exceed this timeout.
    ottla.execute(
        "SET 'producer.transaction.timeout.ms'='3000';"
        "CREATE MATERIALIZED VIEW notes AS SELECT region, note FROM orders JOIN customers ON customer = id;"
        "SELECT * FROM notes LIMIT 1"
    )
    start = time.monotonic()
    ottla.execute("INSERT INTO customers VALUES ('a', 'south')")
    while (view := ottla.execute("SHOW VIEWS")[0])[3] != "0":
        time.sleep(0.1)
    seconds = time.monotonic() - start
    rows = ottla.execute("SELECT region, COUNT(*) FROM notes GROUP BY 1")
    assert rows == [["south", str(STORED_ORDERS)]], rows
    return f"one change took {seconds:.1f} s; the view is {view[2]}"


def add_customers(ottla: Ottla, numbers: range) -> None:
    lines = "".join(f'c{number}|{{"region": "r{number}"}}\n' for number in numbers)
    subprocess.run(["kcat", "-P", "-b", ottla.broker, "-t", "customers", "-K", "|"], input=lines, text=True, check=True)


def index(ottla: Ottla) -> str:
    ottla.execute("CREATE MATERIALIZED VIEW copied AS SELECT id, region FROM customers; CREATE INDEX ON copied (region)")
    medians = []
    for numbers in range(10_000), range(10_000, 1_000_000):
        add_customers(ottla, numbers)
        ottla.execute("FLUSH")
        times = []
        for number in range(0, numbers.stop, numbers.stop // 500):
            request = json.dumps({"sql": f"SELECT id FROM copied WHERE region = 'r{number}';"}).encode()
            start = time.monotonic()
            with urllib.request.urlopen(f"{ottla.url}/query-stream", request) as response:
                assert f'["c{number}"]' in response.read().decode()
            times.append((time.monotonic() - start) * 1000)
        medians.append(f"{statistics.median(times):.2f} ms in {numbers.stop:,} rows")
    return ", ".join(medians)


def scan(ottla: Ottla) -> str:
    ottla.execute("CREATE MATERIALIZED VIEW copied AS SELECT id, region FROM customers")
    for first in range(0, SCANNED_ROWS, 1_000_000):
        add_customers(ottla, range(first, first + 1_000_000))
    ottla.execute("FLUSH")
    start = time.monotonic()
    rows = ottla.execute("SELECT COUNT(*), MAX(region) FROM copied")
    seconds = time.monotonic() - start
    assert rows == [[str(SCANNED_ROWS + 1), f"r{SCANNED_ROWS - 1}"]], rows
    return f"{seconds:.1f} s, and the node has {anonymous_megabytes(ottla):.0f} MB"


def main() -> None:
    cases = {"latency": latency, "own-write": own_write, "idle": idle, "memory": memory, "matches": matches, "index": index, "scan": scan}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=os.path.abspath)
    parser.add_argument("--case", choices=cases)
    arguments = parser.parse_args()
    for name in [arguments.case] if arguments.case else cases:
        with start_ottla(arguments.binary) as ottla:
            ottla.execute(SOURCES)
            print(f"{name}: {cases[name](ottla)}", flush=True)


if __name__ == "__main__":
    main()
