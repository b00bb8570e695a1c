"""Fixtures: one emulator of each cloud for all tests, and nodes that end with their test."""

import os
import uuid

import pytest
from emulators import Azure, Google
from harness import Processes
from servers import Node

# The readers link SDKs that would otherwise look for a metadata service.
os.environ |= {"AWS_EC2_METADATA_DISABLED": "true", "NO_GCE_CHECK": "true"}


@pytest.fixture(scope="session")
def azure(tmp_path_factory):
    with Processes(tmp_path_factory.mktemp("azure")) as processes:
        yield processes.start(Azure)


@pytest.fixture(scope="session")
def google(tmp_path_factory):
    with Processes(tmp_path_factory.mktemp("google")) as processes:
        yield processes.start(Google)


@pytest.fixture(params=["azure", "google"])
def cloud(request):
    return request.getfixturevalue(request.param)


@pytest.fixture
def new_node(tmp_path):
    """Makes nodes that share a prefix. Their logs are shown if the test fails."""
    prefix = uuid.uuid4().hex

    def make(cloud, settings=()):
        settings = {"ottla.remote.storage.url": f"{cloud.root}/{prefix}"} | cloud.settings | dict(settings)
        node = processes.create(Node, cloud, prefix, settings)
        node.url = settings["ottla.remote.storage.url"]
        node.environment |= cloud.variables
        return node

    with Processes(tmp_path) as processes:
        yield make


def pytest_terminal_summary(terminalreporter):
    """Prints the line from which `cargo xtask clients` takes the counts."""
    passed, failed, errors = (len(terminalreporter.stats.get(name, [])) for name in ["passed", "failed", "error"])
    terminalreporter.write_line(f"{passed} passed, {failed + errors} failed")
