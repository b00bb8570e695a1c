"""The pytest fixtures. pytest loads this module through the ``pytest11`` entry point."""

import contextlib
import inspect
from collections.abc import Iterator
from typing import Any

import pytest

from ottla import Cluster, OttlaError

_SHARED_CLUSTER = pytest.StashKey[Cluster]()


def pytest_configure(config: pytest.Config) -> None:
    """Register the ``ottla`` marker."""
    config.addinivalue_line("markers", "ottla(**options): the ottla.Cluster options for the ottla_fresh_cluster fixture")


@pytest.fixture(scope="session")
def ottla_cluster(pytestconfig: pytest.Config) -> Iterator[Cluster]:
    """A one-node cluster that all tests share. Its faults are removed after each test that uses it.

    Each pytest-xdist worker has a separate cluster.
    """
    with Cluster() as cluster:
        pytestconfig.stash[_SHARED_CLUSTER] = cluster
        yield cluster


@pytest.fixture(autouse=True)
def _ottla_clear_faults(request: pytest.FixtureRequest) -> Iterator[None]:
    """Remove the shared cluster's faults after a test that used it, directly or through another fixture."""
    yield
    cluster = request.config.stash.get(_SHARED_CLUSTER, None)
    if cluster is not None and "ottla_cluster" in request.fixturenames:
        # The test may have stopped the cluster. A crash is reported when the session ends.
        with contextlib.suppress(OttlaError):
            cluster.clear_faults()


@pytest.fixture
def ottla_fresh_cluster(request: pytest.FixtureRequest) -> Iterator[Cluster]:
    """A new cluster for one test, with the options from ``@pytest.mark.ottla(...)``.

    The markers of the test, its class and its module are merged. For each option, the closest marker wins.
    """
    options: dict[str, Any] = {}
    for marker in request.node.iter_markers("ottla"):
        options = inspect.signature(Cluster).bind(*marker.args, **marker.kwargs).arguments | options
    with Cluster(**options) as cluster:
        yield cluster


def pytest_runtest_setup(item: pytest.Item) -> None:
    """Fail a test that expects the marker to configure the shared cluster."""
    fixtures = getattr(item, "fixturenames", ())
    if item.get_closest_marker("ottla") and "ottla_cluster" in fixtures and "ottla_fresh_cluster" not in fixtures:
        pytest.fail("@pytest.mark.ottla does not apply to the shared ottla_cluster\nhint: use ottla_fresh_cluster", pytrace=False)
