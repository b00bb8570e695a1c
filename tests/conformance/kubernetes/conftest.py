"""One control plane for all tests, and a namespace for each test."""

import itertools
from collections.abc import Iterator
from pathlib import Path

import pytest
from certificates import Authority
from control_plane import ControlPlane
from kubelet import Kubelet
from network import Network
from release import Release

NAMESPACES = (f"test-{number}" for number in itertools.count())
LOG_LINES_MAX = 30


@pytest.fixture(scope="session")
def network(tmp_path_factory: pytest.TempPathFactory) -> Network:
    return Network(tmp_path_factory.mktemp("network"))


@pytest.fixture(scope="session")
def control_plane(network: Network, tmp_path_factory: pytest.TempPathFactory) -> Iterator[ControlPlane]:
    directory = tmp_path_factory.mktemp("control-plane")
    control_plane = ControlPlane(directory, Authority(directory))
    with control_plane.processes:
        control_plane.start()
        yield control_plane


@pytest.fixture
def release(control_plane: ControlPlane, network: Network, tmp_path: Path) -> Iterator[Release]:
    namespace = next(NAMESPACES)
    labels = {"pod-security.kubernetes.io/enforce": "restricted"}
    control_plane.request("POST", "/api/v1/namespaces", {"metadata": {"name": namespace, "labels": labels}})
    kubelet = Kubelet(control_plane, network, namespace, tmp_path)
    yield Release(kubelet)
    kubelet.stop()
    # Pytest shows this output only for a test that failed.
    for log in sorted(tmp_path.glob("*/log")):
        print(f"== {log}", *log.read_text().splitlines()[-LOG_LINES_MAX:], sep="\n")


def pytest_unconfigure(config: pytest.Config) -> None:
    """Prints the summary line that `cargo xtask clients` reads."""
    stats = config.pluginmanager.getplugin("terminalreporter").stats
    failed = len(stats.get("failed", [])) + len(stats.get("error", []))
    print(f"{len(stats.get('passed', []))} passed, {failed} failed")
