"""Checks that the binary accepts the connector configurations of the release whose sources are in the given directory.

They are the examples in its manual, and the settings of the original connectors that its tests list as accepted. Each connector is
created in the stopped state, so none connects to the servers that the examples name.
"""

import json
import re
import sys
import tempfile
import urllib.error
import urllib.request
from collections.abc import Iterator
from pathlib import Path

from harness import BINARY, TIMEOUT_SECONDS, Process, eventually, free_ports, properties, temporary_cluster

Example = tuple[str, dict[str, str]]

URL = "jdbc:postgresql://127.0.0.1:1/d?user=u"
REQUIRED_SETTINGS = {
    "PostgresConnector": {"database.hostname": "127.0.0.1", "database.user": "u", "database.dbname": "d", "topic.prefix": "p"},
    "JdbcSourceConnector": {"connection.url": URL, "mode": "bulk", "topic.prefix": "p"},
    "JdbcSinkConnector": {"connection.url": URL, "topics": "t"},
}
MODE_COLUMNS = {"incrementing.column.name": "id", "timestamp.column.name": "at"}


def manual_examples(sources: Path) -> Iterator[Example]:
    for page in sorted(sources.glob("docs/**/*.md")):
        blocks = re.findall(r"```json\n(.*?)```", page.read_text(), re.DOTALL)
        for block in (block for block in blocks if '"connector.class"' in block):
            connector = json.loads(block)
            yield f"{page.relative_to(sources)} {connector['name']}", connector["config"]


def documented_settings(sources: Path) -> Iterator[Example]:
    (path,) = [*sources.glob("crates/*/tests/documented.txt"), *sources.glob("connectors/*/tests/documented.txt")]
    base: dict[str, str] = {}
    for line in path.read_text().splitlines():
        if match := re.match(r"\[([\w.]+\.(\w+))\]", line):
            alias = match[2]
            base = {"connector.class": match[1], **REQUIRED_SETTINGS[alias]}
        elif match := re.fullmatch(r"([^#=]+)=(.*) \| (served|idle)", line):
            name, value = match[1], match[2]
            yield f"{alias} {name}={value}", base | (MODE_COLUMNS if name == "mode" else {}) | {name: value}


def create(url: str, name: str, config: dict[str, str]) -> str | None:
    """Returns the worker's error, if it rejects the connector."""
    # The examples' secrets do not exist here.
    config = {key: re.sub(r"\$\{(file|env|directory):.*?\}", "secret", str(value)) for key, value in config.items()}
    body = json.dumps({"name": name, "config": config, "initial_state": "STOPPED"}).encode()
    request = urllib.request.Request(url, body, {"Content-Type": "application/json"})
    try:
        urllib.request.urlopen(request, timeout=TIMEOUT_SECONDS).close()
    except urllib.error.HTTPError as error:
        return error.read().decode()
    return None


def main(sources: Path) -> int:
    examples = [*manual_examples(sources), *documented_settings(sources)]
    failed = 0
    with temporary_cluster() as cluster, tempfile.TemporaryDirectory() as directory:
        (port,) = free_ports(1)
        url = f"http://127.0.0.1:{port}/connectors"
        settings = {
            "bootstrap.servers": cluster["bootstrap_servers"],
            "listeners": f"http://127.0.0.1:{port}",
            "offset.storage.file.filename": "offsets",
            "key.converter": "org.apache.kafka.connect.json.JsonConverter",
            "value.converter": "org.apache.kafka.connect.json.JsonConverter",
        }
        Path(directory, "worker.properties").write_text(properties(settings))
        worker = Process(Path(directory), port, [BINARY, "connect-standalone", "worker.properties"])
        try:
            worker.start()
            eventually(lambda: urllib.request.urlopen(url, timeout=TIMEOUT_SECONDS).close())
            for index, (name, config) in enumerate(examples):
                if error := create(url, f"example-{index}", config):
                    print(f"not ok - {name}\n  {error}")
                    failed += 1
        finally:
            worker.kill()
    print(f"{len(examples) - failed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1])))
