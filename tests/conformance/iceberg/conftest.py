"""Fixtures: one store and one DuckDB for all tests, and servers that end with their test."""

import os
import random

import pytest

import readers
from servers import MINIO, Node, Store


@pytest.fixture(autouse=True)
def seed():
    seed = int(os.environ.get("OTTLA_TEST_SEED") or 1)
    print(f"repeat with OTTLA_TEST_SEED={seed}")
    random.seed(seed)


@pytest.fixture(scope="session")
def store(tmp_path_factory):
    if not MINIO:
        pytest.skip("minio is not installed")
    store = Store(tmp_path_factory.mktemp("store"))
    try:
        store.start()
        yield store
    finally:
        store.kill()


@pytest.fixture(scope="session")
def duck(store, tmp_path_factory):
    return readers.duck(store, tmp_path_factory.mktemp("duckdb"))


@pytest.fixture
def own(tmp_path):
    """Makes a process in a folder of its own. Its log is shown if the test fails."""
    processes = []

    def make(kind, *arguments):
        folder = tmp_path / str(len(processes))
        folder.mkdir()
        processes.append(kind(folder, *arguments))
        return processes[-1]

    yield make
    for process in processes:
        process.kill()
        print(f"--- {process.folder}\n{process.log()[-8000:] if process.process else ''}")


@pytest.fixture
def new_node(own, store, tmp_path):
    """Makes nodes that share a prefix in the bucket."""
    return lambda settings=(): own(Node, store, tmp_path.name, dict(settings))


@pytest.fixture
def node(new_node):
    node = new_node()
    node.start()
    return node
