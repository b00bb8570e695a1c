"""Fixtures: one store and one DuckDB for all tests, and servers that end with their test."""

import random

import pytest

import readers
from harness import Processes, read_seed
from servers import MINIO, Node, Store


@pytest.fixture(autouse=True)
def seed():
    random.seed(read_seed())


@pytest.fixture(scope="session")
def store(tmp_path_factory):
    if not MINIO:
        pytest.skip("minio is not installed")
    with Processes(tmp_path_factory.mktemp("store")) as processes:
        yield processes.start(Store)


@pytest.fixture(scope="session")
def duck(store, tmp_path_factory):
    return readers.duck(store, tmp_path_factory.mktemp("duckdb"))


@pytest.fixture
def own(tmp_path):
    """Makes a process in a folder of its own. Its log is shown if the test fails."""
    with Processes(tmp_path) as processes:
        yield processes.create


@pytest.fixture
def new_node(own, store, tmp_path):
    """Makes nodes that share a prefix in the bucket."""
    return lambda settings=(): own(Node, store, tmp_path.name, dict(settings))


@pytest.fixture
def node(new_node):
    node = new_node()
    node.start()
    return node
