"""A pytest plugin for seeded suites: the seed, `--minutes`, and servers that end with their test."""

import itertools
import os
import tempfile
from contextlib import ExitStack
from pathlib import Path

import pytest

# A round takes a few minutes. This limit only ends a test that hangs.
ROUND_TIMEOUT_SECONDS = 1500


def pytest_addoption(parser):
    parser.addoption("--minutes", type=float, default=0, help="continue until the tests have run this long")


def pytest_collection_modifyitems(config, items):
    for item in items:
        item.add_marker(pytest.mark.timeout(config.option.minutes * 60 + ROUND_TIMEOUT_SECONDS))


@pytest.fixture(scope="session")
def seed():
    return int(os.environ.get("OTTLA_TEST_SEED") or 1)


@pytest.fixture
def seconds(request):
    """The test's share of `--minutes`."""
    return request.config.option.minutes * 60 / len(request.session.items)


@pytest.fixture
def start():
    """Starts a process in a directory of its own. The end of its log is shown if the test fails."""
    numbers = itertools.count()

    def stop(process):
        process.kill()
        print(f"--- {process.folder.name}\n{process.log()[-4000:]}")

    # PostgreSQL may run as another user, who cannot enter pytest's own directories.
    with tempfile.TemporaryDirectory(prefix="ottla-change-data-") as root, ExitStack() as processes:
        os.chmod(root, 0o755)

        def start(kind, *arguments):
            folder = Path(root, f"{next(numbers)}-{kind.__name__}")
            folder.mkdir()
            process = kind(folder, *arguments)
            processes.callback(stop, process)
            process.start()
            return process

        yield start
