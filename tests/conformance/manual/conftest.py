"""Fixtures: a plain node with a schema registry, and the secured cluster of docs/security.md.

Each has a loopback address of its own, which stands for the `localhost` of the pages.
"""

import os
import subprocess
import time

import pytest

from pages import ROOT, blocks

OTTLA = os.environ["OTTLA_BINARY"]
PATIENCE = 120


class Place:
    """A folder in which a reader works, and the nodes that run there."""

    def __init__(self, folder, number):
        self.folder = folder
        self.host = f"127.{max(os.getpid() >> 8 & 255, 1)}.{os.getpid() & 255}.{number}"
        self.nodes = []
        (folder / "bin").symlink_to(ROOT / "bin")
        (folder / "ottla").symlink_to(OTTLA)

    def adapt(self, text):
        return text.replace("DNS:localhost", f"IP:{self.host}").replace("localhost", self.host)

    def run(self, *command, **environment):
        """Runs a command that succeeds, and returns what it prints."""
        environment = {**os.environ, "PATH": f"{self.folder}:{os.environ['PATH']}", **environment}
        done = subprocess.run(
            command, cwd=self.folder, env=environment, capture_output=True, text=True, timeout=PATIENCE
        )
        assert done.returncode == 0, f"{command}\n{done.stdout}{done.stderr}"
        return done.stdout

    def shell(self, script):
        return self.run("bash", "-ec", self.adapt(script))

    def start(self, *arguments_of_nodes):
        """Starts nodes, and waits until they serve."""
        for number, arguments in enumerate(arguments_of_nodes):
            path = self.folder / f"node-{number}.log"
            with path.open("w") as log:
                command = [OTTLA, "start", *map(self.adapt, arguments)]
                node = subprocess.Popen(command, cwd=self.folder, stdout=log, stderr=log)
            self.nodes.append((node, path))
        deadline = time.monotonic() + PATIENCE
        for node, path in self.nodes:
            while "  stop with " not in path.read_text():
                assert node.poll() is None and time.monotonic() < deadline, path.read_text()
                time.sleep(0.02)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for node, _ in self.nodes:
            node.kill()
            node.wait()


@pytest.fixture(scope="session")
def plain(tmp_path_factory):
    with Place(tmp_path_factory.mktemp("plain"), 1) as place:
        settings = ["listeners=PLAINTEXT://localhost:9092", "ottla.registry.listener=localhost:8081"]
        place.start([f"--override={setting}" for setting in settings])
        yield place


@pytest.fixture(scope="session")
def secured(tmp_path_factory):
    with Place(tmp_path_factory.mktemp("secured"), 2) as place:
        for block in blocks("security.md", "A secured cluster in ten commands", "sh"):
            # Nodes in the background could not be ended by their ids.
            if "kafka-server-start.sh" in block:
                at_once = "--override=group.initial.rebalance.delay.ms=0"
                place.start(*([f"node-{n}.properties", at_once] for n in (1, 2, 3)))
            else:
                place.shell(block)
        yield place
