#!/usr/bin/env python3
"""Measures prepared lookups by key with pgbench, in a materialized view of Ottla and in a table of PostgreSQL."""

import argparse
import re
import statistics
import subprocess
import time
from typing import Any

import psycopg  # type: ignore[import-not-found, unused-ignore]
from compare import PARTITIONS, free_address, start_ottla

# isort: split
# The module `compare` makes this one available.
import postgres  # type: ignore[import-not-found, unused-ignore]

ROWS = 100_000
CLIENTS = [1, 8]
RUNS = 3
QUERY = "SELECT account, SUM(amount) AS balance FROM payments GROUP BY account"
SCRIPT = f"\\set account random(1, {ROWS})\nSELECT balance FROM balances WHERE account = :account;\n"


def load_payments(connection: Any) -> None:
    with connection.cursor().copy("COPY payments FROM STDIN") as copy:
        for account in range(1, ROWS + 1):
            copy.write_row([account, account % 100])


def prepare_postgres(connection: Any) -> None:
    connection.execute("CREATE TABLE payments (account INT, amount INT)")
    load_payments(connection)
    connection.execute(f"CREATE TABLE balances AS {QUERY}; ALTER TABLE balances ADD PRIMARY KEY (account)")
    connection.execute("VACUUM ANALYZE balances")


def prepare_ottla(connection: Any) -> None:
    topic = f"KAFKA_TOPIC='payments', VALUE_FORMAT='JSON', PARTITIONS={PARTITIONS}"
    connection.execute(f"CREATE STREAM payments (account INT, amount INT) WITH ({topic})")
    load_payments(connection)
    connection.execute(f"CREATE MATERIALIZED VIEW balances AS {QUERY}")
    while connection.execute("SELECT COUNT(*) FROM balances").fetchone() != (ROWS,):
        time.sleep(0.5)
    assert connection.execute("SELECT balance FROM balances WHERE account = %s", [1234]).fetchall() == [(34,)]


def rate(address: str, clients: int, seconds: int) -> float:
    options = ["--no-vacuum", "--protocol=prepared", "--file=-", f"--client={clients}", f"--time={seconds}"]
    command = [str(postgres.find_programs() / "pgbench"), *options, f"postgresql://postgres@{address}/postgres"]
    output = subprocess.run(command, input=SCRIPT, capture_output=True, text=True, check=True).stdout
    return float(re.findall(r"tps = ([\d.]+)", output)[0])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", help="the ottla program")
    parser.add_argument("--seconds", type=int, default=5, help="the length of each run")
    arguments = parser.parse_args()
    reference_address = free_address()
    address = free_address()
    with postgres.connect(reference_address) as reference, start_ottla(arguments.binary, f"ottla.sql.postgres.listener={address}"):
        prepare_postgres(reference)
        with psycopg.connect(f"postgresql://{address}", autocommit=True) as connection:
            prepare_ottla(connection)
        for clients in CLIENTS:
            runs = [[rate(server, clients, arguments.seconds) for server in (address, reference_address)] for _ in range(RUNS)]
            own, other = map(statistics.median, zip(*runs, strict=True))
            print(f"{clients} clients: Ottla {own:.0f}/s, PostgreSQL {other:.0f}/s, ratio {own / other:.2f}", flush=True)


if __name__ == "__main__":
    main()
