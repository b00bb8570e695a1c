"""Fixtures: one emulator of each cloud for all tests, and nodes that end with their test."""

import os
import uuid

import pytest
from emulators import Azure, Google
from servers import Node

# The readers link SDKs that would otherwise look for a metadata service.
os.environ |= {"AWS_EC2_METADATA_DISABLED": "true", "NO_GCE_CHECK": "true"}


def running(emulator):
    try:
        emulator.start()
        yield emulator
    finally:
        emulator.kill()


@pytest.fixture(scope="session")
def azure(tmp_path_factory):
    yield from running(Azure(tmp_path_factory.mktemp("azure")))


@pytest.fixture(scope="session")
def google(tmp_path_factory):
    yield from running(Google(tmp_path_factory.mktemp("google")))


@pytest.fixture(params=["azure", "google"])
def cloud(request):
    return request.getfixturevalue(request.param)


@pytest.fixture
def new_node(tmp_path):
    """Makes nodes that share a prefix. Their logs are shown if the test fails."""
    nodes = []
    prefix = uuid.uuid4().hex

    def make(cloud, settings=()):
        folder = tmp_path / str(len(nodes))
        folder.mkdir()
        settings = {"ottla.remote.storage.url": f"{cloud.root}/{prefix}"} | cloud.settings | dict(settings)
        node = Node(folder, cloud, prefix, settings)
        node.url = settings["ottla.remote.storage.url"]
        node.environment |= cloud.variables
        nodes.append(node)
        return node

    yield make
    for node in nodes:
        node.kill()
        print(f"--- {node.folder}\n{node.log()[-8000:] if node.process else ''}")


def pytest_terminal_summary(terminalreporter):
    """Prints the line from which `cargo xtask clients` takes the counts."""
    passed, failed, errors = (len(terminalreporter.stats.get(name, [])) for name in ["passed", "failed", "error"])
    terminalreporter.write_line(f"{passed} passed, {failed + errors} failed")
