"""Builds the packages once, and creates an empty project for each language."""

import os
import shlex
import shutil

import pytest
from project import BINARY, ROOT, Project


@pytest.fixture(scope="session")
def packages(tmp_path_factory):
    """The directory that `cargo xtask package` wrote."""
    options = ["--only", "test-kit", "--binary", str(BINARY), "--folder", "package-test-kit"]
    builder = Project(tmp_path_factory.mktemp("packaging"))
    builder.run(shlex.join([os.environ["OTTLA_XTASK"], "package", *options]))
    directory = ROOT / "target/package-test-kit"
    builder.run(f"cd {shlex.quote(str(directory))}; sha256sum --check SHA256SUMS")
    return directory


@pytest.fixture(scope="module")
def empty_project(packages, tmp_path_factory):
    """A project that knows the package directory as PACKAGES, as the READMEs expect."""
    directory = tmp_path_factory.mktemp("language")
    project = Project(directory)
    project.environment["PACKAGES"] = str(packages)
    yield project
    shutil.rmtree(directory)


def pytest_unconfigure(config):
    """Print the summary line that `cargo xtask clients` reads."""
    stats = config.pluginmanager.get_plugin("terminalreporter").stats
    failed = len(stats.get("failed", [])) + len(stats.get("error", []))
    print(f"{len(stats.get('passed', []))} passed, {failed} failed")
