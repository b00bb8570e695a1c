"""Fixtures: one Spark and one DuckDB for all tests."""

import os

import pytest
import readers
from spark import Spark


def pytest_addoption(parser):
    parser.addoption("--events", help="run only these events, separated by commas")


@pytest.fixture(scope="session")
def duck(tmp_path_factory):
    return readers.duck(None, tmp_path_factory.mktemp("duckdb"))


@pytest.fixture(scope="session")
def spark(tmp_path_factory):
    spark = Spark(tmp_path_factory.mktemp("spark"), os.environ["OTTLA_SPARK_CLASSPATH"])
    yield spark
    spark.kill()
