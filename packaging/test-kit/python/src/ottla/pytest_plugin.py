"""The pytest fixtures. pytest loads this module through the ``pytest11`` entry point."""

from collections.abc import Iterator

import pytest

from ottla import Cluster


def pytest_configure(config: pytest.Config) -> None:
    """Register the ``ottla`` marker."""
    config.addinivalue_line("markers", "ottla(**options): the ottla.Cluster options for the ottla_fresh_cluster fixture")


@pytest.fixture(scope="session")
def ottla_cluster() -> Iterator[Cluster]:
    """A one-node cluster that all tests share. Each pytest-xdist worker has a separate cluster."""
    with Cluster() as cluster:
        yield cluster


@pytest.fixture
def ottla_fresh_cluster(request: pytest.FixtureRequest) -> Iterator[Cluster]:
    """A new cluster for one test, with the options from ``@pytest.mark.ottla(...)``."""
    marker = request.node.get_closest_marker("ottla")
    with Cluster(*marker.args, **marker.kwargs) if marker else Cluster() as cluster:
        yield cluster


def pytest_runtest_setup(item: pytest.Item) -> None:
    """Fail a test that expects the marker to configure the shared cluster."""
    fixtures = getattr(item, "fixturenames", ())
    if item.get_closest_marker("ottla") and "ottla_cluster" in fixtures and "ottla_fresh_cluster" not in fixtures:
        pytest.fail("@pytest.mark.ottla does not apply to the shared ottla_cluster\nhint: use ottla_fresh_cluster", pytrace=False)
