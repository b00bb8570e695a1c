"""The npm packages, with `node --test` and KafkaJS."""

import json
import shutil

import pytest
from project import FAKE_BINARY, SOURCES, SUITE, Project, code_blocks

README = SOURCES / "javascript/README.md"


@pytest.fixture(scope="module")
def project(empty_project):
    empty_project.write("package.json", "{}")
    install_ottla, install_client = code_blocks(README, "sh")[0].splitlines()
    # With an empty cache, an offline installation fails if npm needs anything from a registry.
    empty_project.environment["npm_config_cache"] = str(empty_project.temporary / "npm")
    empty_project.run(install_ottla, npm_config_offline="true")
    empty_project.run(install_client)
    empty_project.write("orders.test.mjs", code_blocks(README, "js")[0])
    empty_project.copy(SUITE / "javascript/api.test.mjs", "api.test.mjs")
    return empty_project


def test_readme(project):
    assert "# pass 1\n" in project.run("node --test --test-reporter=tap orders.test.mjs")


def test_api(project):
    project.run("node --test api.test.mjs", **FAKE_BINARY)


def test_the_lock_file_refers_only_to_the_archives(project):
    entries = json.loads((project.directory / "package-lock.json").read_text())["packages"]
    sources = [entry["resolved"] for name, entry in entries.items() if "ottla" in name]
    assert len(sources) == 2
    assert all(source.startswith("file:") for source in sources)


def test_a_missing_platform_package_gives_a_hint(packages, tmp_path):
    project = Project(tmp_path)
    project.write("package.json", "{}")
    shutil.copy(next(packages.glob("ottla-[0-9]*.tgz")), project.directory)
    project.run("npm install --offline ./*.tgz")
    output = project.run("""node -e 'require("ottla").startCluster()'""", succeeds=False)
    assert "no Ottla binary is installed" in output
    assert "set OTTLA_BINARY" in output


def test_lint(tmp_path):
    project = Project(tmp_path)
    shutil.copytree(SUITE / "javascript", project.directory, dirs_exist_ok=True)
    shutil.copytree(SOURCES / "javascript", project.directory / "ottla")
    shutil.copytree(SUITE.parent / "harness", project.directory / "harness")
    project.write("orders.test.mjs", code_blocks(README, "js")[0])
    project.run("npm ci; ln -s ../ottla node_modules/ottla; npx eslint --max-warnings 0; npx tsc")
