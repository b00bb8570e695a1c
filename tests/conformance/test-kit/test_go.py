"""The Go module, with `go test` and franz-go."""

import os

import pytest
from project import BINARY, FAKE_BINARY, SOURCES, SUITE, code_blocks

README = SOURCES / "go/README.md"


@pytest.fixture(scope="module")
def project(empty_project):
    empty_project.run("go mod init orders\n" + code_blocks(README, "sh")[0])
    empty_project.write("orders_test.go", code_blocks(README, "go")[0])
    empty_project.copy(SUITE / "go/api_test.go", "api_test.go")
    return empty_project


def test_readme_with_the_binary_on_the_path(project, tmp_path):
    (tmp_path / "ottla").symlink_to(BINARY)
    output = project.run("go test -v -run TestAnOrder", PATH=f"{tmp_path}{os.pathsep}{project.environment['PATH']}")
    assert "--- PASS: TestAnOrder" in output


def test_api(project):
    assert "--- PASS: TestAPI" in project.run("go test -v -run TestAPI", **FAKE_BINARY)


def test_lint(project):
    assert project.run("gofmt -d .") == ""
    project.run("go vet . ottlatest")
    project.run('"$STATICCHECK" . ottlatest', STATICCHECK=os.environ["OTTLA_STATICCHECK"])
