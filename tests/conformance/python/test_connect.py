"""One group of Kafka Connect with workers of Apache Kafka and of Ottla: they share connectors, and either takes over.

Lines of files go through topics into one file. None may be lost, whoever leads the group and whichever worker is killed.
"""

import json
import os
import urllib.error
import urllib.request

import pytest

from expect import BOOTSTRAP
from harness import BINARY, Process, free_ports, until

SOURCES = 4
pytestmark = pytest.mark.timeout(400)

SETTINGS = """
bootstrap.servers={bootstrap}
listeners=http://{address}
rest.advertised.host.name=127.0.0.1
rest.advertised.port={port}
group.id={group}
config.storage.topic={group}-configs
offset.storage.topic={group}-offsets
status.storage.topic={group}-status
config.storage.replication.factor=1
offset.storage.replication.factor=1
status.storage.replication.factor=1
offset.storage.partitions=2
status.storage.partitions=1
key.converter=org.apache.kafka.connect.storage.StringConverter
value.converter=org.apache.kafka.connect.storage.StringConverter
session.timeout.ms=6000
heartbeat.interval.ms=1000
scheduled.rebalance.max.delay.ms=1000
offset.flush.interval.ms=200
"""


class Worker(Process):
    """A worker of either kind, `apache` or `ottla`, as a process with its log in a file."""

    def __init__(self, kind, group, folder):
        (port,) = free_ports(1)
        self.kind, self.address = kind, f"127.0.0.1:{port}"
        settings = folder / f"{kind}-{port}.properties"
        settings.write_text(SETTINGS.format(bootstrap=BOOTSTRAP, address=self.address, port=port, group=group))
        line = [BINARY, "connect-distributed"]
        if kind == "apache":
            line = ["java", "-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", os.environ["OTTLA_KAFKA_CLASSPATH"]]
            line += ["-Dorg.slf4j.simpleLogger.defaultLogLevel=info", "org.apache.kafka.connect.cli.ConnectDistributed"]
        super().__init__(folder, port, [*line, settings], os.environ, name=f"{kind}-{port}")
        self.launch()

    def ask(self, method, path, body=None):
        """Body of an answer; none while the worker does not answer, or asks to be asked again."""
        self.assert_running()
        request = urllib.request.Request(f"http://{self.address}{path}", method=method)
        request.add_header("Content-Type", "application/json")
        data = None if body is None else json.dumps(body).encode()
        try:
            with urllib.request.urlopen(request, data, timeout=60) as answer:
                return json.loads(answer.read() or b"true")
        except urllib.error.HTTPError as refusal:
            text = refusal.read().decode()
            # What Apache's worker says while its group rebalances.
            assert refusal.code in (404, 409, 500, 503), f"{method} {path}: {refusal.code} {text}"
            return None
        except OSError:
            return None

    def create(self, name, config):
        path = f"/connectors/{name}/config"
        until(lambda: self.ask("PUT", path, config), f"{self} to create {name}", 60)

    def running(self):
        """Workers of all tasks, by connector, once all of them run."""
        tasks = {}
        for name, one in (self.ask("GET", "/connectors?expand=status") or {}).items():
            parts = [one["status"]["connector"], *one["status"]["tasks"]] if "status" in one else []
            if len(parts) < 2 or any(part["state"] != "RUNNING" for part in parts):
                return None
            tasks[name] = {part["worker_id"] for part in parts[1:]}
        return tasks

    def __repr__(self):
        return f"the {self.kind} worker at {self.address}"


class Group:
    """Workers with the files that they work on."""

    def __init__(self, name, folder):
        self.name, self.folder, self.workers, self.lines = name, folder, [], []

    def join(self, kind):
        worker = Worker(kind, self.name, self.folder)
        self.workers.append(worker)
        until(lambda: worker.ask("GET", "/health"), f"{worker} to be healthy", 300)
        return worker

    def leave(self, worker, ending):
        self.workers.remove(worker)
        getattr(worker, ending)()

    def write(self):
        """Adds a line to each file, and waits until all lines have come out."""
        for number in range(SOURCES):
            self.lines.append(f"file {number}, line {len(self.lines)}")
            with (self.folder / f"in-{number}").open("a") as file:
                file.write(self.lines[-1] + "\n")
        out = self.folder / "out"

        def missing():
            come = set(out.read_text().splitlines()) if out.exists() else set()
            return set(self.lines) - come

        until(lambda: not missing(), f"all lines to come, worked on by {self.workers}", 90)

    def spread(self):
        """Waits until every worker has tasks, and only those that live."""
        addresses = {worker.address for worker in self.workers}

        def settled():
            tasks = self.workers[-1].running()
            return tasks and len(tasks) == SOURCES + 1 and set().union(*tasks.values()) == addresses

        try:
            until(settled, f"tasks on {self.workers}", 90)
        except AssertionError as error:
            logs = "\n".join(f"== {worker}\n{worker.tail()}" for worker in self.workers)
            raise AssertionError(f"{error}\n{self.workers[-1].ask('GET', '/connectors?expand=status')}\n{logs}") from None


@pytest.fixture
def group(name, tmp_path):
    one = Group(name, tmp_path)
    yield one
    for worker in one.workers:
        worker.kill()


def source(group, number):
    return {"connector.class": "FileStreamSource", "file": str(group.folder / f"in-{number}"), "topic": group.name}


def sink(group):
    return {"connector.class": "FileStreamSink", "file": str(group.folder / "out"), "topics": group.name}


def test_workers_of_both_kinds_share_connectors_and_take_over(group):
    apache = group.join("apache")
    for number in range(SOURCES // 2):
        apache.create(f"source-{number}", source(group, number))
    # Apache's worker leads, and has the connectors made that ours is asked for.
    ottla = group.join("ottla")
    for number in range(SOURCES // 2, SOURCES):
        ottla.create(f"source-{number}", source(group, number))
    session = {"consumer.override.session.timeout.ms": 6000, "consumer.override.heartbeat.interval.ms": 1000}
    ottla.create(f"sink-{group.name}", sink(group) | session)
    group.spread()
    group.write()
    # Ours takes over, and leads.
    group.leave(apache, "kill")
    group.spread()
    group.write()
    apache = group.join("apache")
    group.spread()
    # A change that Apache's worker is asked for, and ours makes.
    apache.create("source-0", source(group, 0) | {"batch.size": 7})
    group.spread()
    group.write()
    group.leave(ottla, "kill")
    group.spread()
    group.write()


@pytest.mark.parametrize("kinds", [("apache", "ottla"), ("ottla", "apache")], ids=["Apache-first", "Ottla-first"])
def test_a_worker_takes_over_the_topics_of_the_other_kind(group, kinds):
    first = group.join(kinds[0])
    for number in range(SOURCES):
        first.create(f"source-{number}", source(group, number))
    first.create(f"sink-{group.name}", sink(group))
    group.spread()
    group.write()
    group.leave(first, "stop")
    group.join(kinds[1])
    group.spread()
    group.write()
    # Offsets were taken over as well.
    out = (group.folder / "out").read_text().splitlines()
    assert sorted(out) == sorted(group.lines)
