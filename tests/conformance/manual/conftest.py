"""Fixtures: a plain node with a schema registry, and the secured cluster of docs/security.md.

Each has a loopback address of its own, which stands for the `localhost` of the pages.
"""

import os

import pytest

import differences
from harness import BINARY, OttlaProcess, Processes, run
from pages import ROOT, blocks

PATIENCE = 120


def pytest_terminal_summary(terminalreporter):
    differences.write_report(terminalreporter.stats)


class Place(Processes):
    """A folder in which a reader works, and the nodes that run there."""

    def __init__(self, folder, number):
        super().__init__(folder)
        self.host = f"127.{max(os.getpid() >> 8 & 255, 1)}.{os.getpid() & 255}.{number}"
        (folder / "bin").symlink_to(ROOT / "bin")
        (folder / "ottla").symlink_to(BINARY)

    def adapt(self, text):
        return text.replace("DNS:localhost", f"IP:{self.host}").replace("localhost", self.host)

    def run(self, *command, **environment):
        """Runs a command that succeeds, and returns what it prints."""
        environment = {**os.environ, "PATH": f"{self.folder}:{os.environ['PATH']}", **environment}
        return run(*command, cwd=self.folder, env=environment, timeout=PATIENCE)

    def shell(self, script):
        return self.run("bash", "-ec", self.adapt(script))

    def start_nodes(self, *arguments_of_nodes):
        """Starts nodes, and waits until they serve."""
        for number, arguments in enumerate(arguments_of_nodes):
            self.add(OttlaProcess(self.folder, "start", *map(self.adapt, arguments), name=f"node-{number}")).launch()
        for node in self.members:
            node.wait()


@pytest.fixture(scope="session")
def plain(tmp_path_factory):
    with Place(tmp_path_factory.mktemp("plain"), 1) as place:
        settings = ["listeners=PLAINTEXT://localhost:9092", "ottla.registry.listener=localhost:8081"]
        place.start_nodes([f"--override={setting}" for setting in settings])
        yield place


@pytest.fixture(scope="session")
def secured(tmp_path_factory):
    with Place(tmp_path_factory.mktemp("secured"), 2) as place:
        for block in blocks("security.md", "A secured cluster in ten commands", "sh"):
            # Nodes in the background could not be ended by their ids.
            if "kafka-server-start.sh" in block:
                at_once = "--override=group.initial.rebalance.delay.ms=0"
                place.start_nodes(*([f"node-{n}.properties", at_once] for n in (1, 2, 3)))
            else:
                place.shell(block)
        yield place
