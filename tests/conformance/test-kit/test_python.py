"""The wheel, with pytest and confluent-kafka."""

import sys

import pytest
from project import CACHE, FAKE_BINARY, MANUAL, ROOT, SOURCES, SUITE, code_blocks

README = SOURCES / "python/README.md"


@pytest.fixture(scope="module")
def project(empty_project):
    empty_project.run('"$PYTHON" -m venv .venv', PYTHON=sys.executable)
    empty_project.prepend_to_path(empty_project.directory / ".venv/bin")
    install = code_blocks(README, "sh")[0] + "pip install pytest-timeout pytest-xdist"
    empty_project.run(install, PIP_CONSTRAINT=str(SUITE / "requirements.txt"))
    empty_project.environment["PYTEST_TIMEOUT"] = "120"
    empty_project.write("test_orders.py", code_blocks(README, "python")[0])
    return empty_project


def test_readme(project):
    assert "1 passed" in project.run("pytest test_orders.py")


def test_main_readme(project):
    project.write("test_retries.py", code_blocks(ROOT / "README.md", "python")[0])
    assert "1 passed" in project.run("pytest test_retries.py")


def test_api(project):
    project.copy(SUITE / "python/test_api.py", "test_api.py")
    project.run("pytest -W error test_api.py", **FAKE_BINARY)


def test_faults_of_the_shared_cluster_end_with_each_test(project):
    project.copy(SUITE / "python/test_shared.py", "test_shared.py")
    assert "5 passed" in project.run("pytest -W error test_shared.py")


def test_each_xdist_worker_has_a_cluster(project):
    project.write("test_workers.py", "def test_address(ottla_cluster):\n    open(ottla_cluster.cluster_id + '.id', 'x').close()\n")
    project.run("pytest --numprocesses 2 --dist each test_workers.py")
    assert len(list(project.directory.glob("*.id"))) == 2


def test_the_marker_is_rejected_with_the_shared_cluster(project):
    project.write("test_marker.py", "import pytest\n@pytest.mark.ottla(nodes=3)\ndef test_marked(ottla_cluster): pass\n")
    assert "hint: use ottla_fresh_cluster" in project.run("pytest test_marker.py", succeeds=False)


def test_the_sources_without_a_binary_give_a_hint(project):
    output = project.run("python -c 'import ottla; ottla.Cluster()'", succeeds=False, PYTHONPATH=str(SOURCES / "python/src"))
    assert "has no Ottla binary for" in output
    assert "hint: set OTTLA_BINARY" in output


def test_the_lost_commit_example_fails_until_it_is_fixed(project):
    buggy, test, fixed = code_blocks(MANUAL, "python")[-3:]
    project.write("test_billing.py", test)
    project.write("billing.py", buggy)
    assert code_blocks(MANUAL, "text")[-1] in project.run("pytest test_billing.py", succeeds=False)
    project.write("billing.py", fixed)
    assert "1 passed" in project.run("pytest test_billing.py")


def test_lint(empty_project):
    """`.ci/run` runs ruff on the whole repository, so only the type checker runs here."""
    script = '"$PYTHON" -m mypy --strict --cache-dir "$MYPY_CACHE" "$SOURCES"'
    empty_project.run(script, PYTHON=sys.executable, MYPY_CACHE=str(CACHE / "mypy"), SOURCES=str(SOURCES / "python/src"))
