"""Fixtures: one Spark and one DuckDB for all tests."""

import os

import pytest
import readers
from servers import PATIENCE
from spark import Spark


def pytest_addoption(parser):
    parser.addoption("--events", help="run only these events, separated by commas")
    parser.addoption("--without-spark", action="store_true", help="read Iceberg tables only with pyiceberg and DuckDB")
    parser.addoption("--without-sql", action="store_true", help="create no SQL tables")
    parser.addoption("--settle", type=float, default=PATIENCE, help="the seconds that targets have to catch up")


@pytest.fixture(scope="session")
def duck(tmp_path_factory):
    return readers.duck(None, tmp_path_factory.mktemp("duckdb"))


@pytest.fixture(scope="session")
def spark(request, tmp_path_factory):
    if request.config.option.without_spark:
        yield None
        return
    spark = Spark(tmp_path_factory.mktemp("spark"), os.environ["OTTLA_SPARK_CLASSPATH"])
    yield spark
    spark.kill()
