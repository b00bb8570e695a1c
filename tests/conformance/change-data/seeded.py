"""A pytest plugin for seeded suites: the seed, `--minutes`, and servers that end with their test."""

import os
import tempfile
from pathlib import Path

import pytest
from harness import Processes, read_seed

# A round takes several minutes. This limit only ends a test that hangs.
ROUND_TIMEOUT_SECONDS = 1500


def pytest_addoption(parser):
    parser.addoption("--minutes", type=float, default=0, help="continue until the tests have run this long")


def pytest_collection_modifyitems(config, items):
    for item in items:
        item.add_marker(pytest.mark.timeout(config.option.minutes * 60 + ROUND_TIMEOUT_SECONDS))


@pytest.fixture
def seed():
    return read_seed()


@pytest.fixture
def seconds(request):
    """The test's share of `--minutes`."""
    return request.config.option.minutes * 60 / len(request.session.items)


@pytest.fixture
def start():
    """Starts a process in a directory of its own. The end of its log is shown if the test fails."""
    # PostgreSQL may run as another user, who cannot enter pytest's own directories.
    with tempfile.TemporaryDirectory(prefix="ottla-change-data-") as root, Processes(Path(root)) as processes:
        os.chmod(root, 0o755)
        yield processes.start
