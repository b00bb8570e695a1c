"""The JUnit extension, with Maven: in a project without Spring, and in Spring Boot projects."""

import platform
import re
import shutil

import pytest
from project import FAKE_BINARY, SOURCES, SUITE, Project, code_blocks

README = SOURCES / "java/README.md"
PLAIN_TEST, SPRING_TEST = code_blocks(README, "java")
OS = {"Linux": "linux", "Darwin": "osx"}[platform.system()]
CLASSIFIER = f"{OS}-{'x86_64' if platform.machine() == 'x86_64' else 'aarch_64'}"
DEPENDENCIES = code_blocks(README, "xml")[0].replace("linux-x86_64", CLASSIFIER)


@pytest.fixture(scope="module")
def project(empty_project):
    empty_project.run(code_blocks(README, "sh")[0], PLATFORM=CLASSIFIER)
    empty_project.environment["XDG_CACHE_HOME"] = str(empty_project.directory / "cache")
    empty_project.write("plain/src/test/java/orders/OrdersTest.java", PLAIN_TEST)
    empty_project.write("spring/src/test/java/orders/SpringOrdersTest.java", SPRING_TEST)
    for name in ["plain", "spring", "spring-3.1"]:
        pom = (SUITE / "java" / name / "pom.xml").read_text()
        empty_project.write(f"{name}/pom.xml", pom.replace("<!-- The README's dependencies go here. -->", DEPENDENCIES))
        for source in [*SUITE.glob(f"java/{name}/*.java"), *SUITE.glob("java/common/*.java")]:
            empty_project.copy(source, f"{name}/src/test/java/orders/{source.name}")
    return empty_project


def passed(output):
    """Return the number of tests in a Maven run without failures."""
    return int(re.findall(r"Tests run: (\d+), Failures: 0, Errors: 0, Skipped: 0\n", output)[-1])


def test_readme(project):
    assert passed(project.run("mvn -B -ntp --file plain test -Dtest=OrdersTest")) == 1
    assert len(list(project.directory.glob("cache/ottla-junit/*/ottla"))) == 1


def test_api(project):
    assert passed(project.run("mvn -B -ntp --file plain test '-Dtest=ApiTest,ExtensionTest*,LifecycleTest'", **FAKE_BINARY)) == 10


def test_a_missing_platform_jar_gives_a_hint(project):
    output = project.run("mvn -B -ntp --file plain test -Dtest=OrdersTest -DargLine=-Dos.arch=riscv64", succeeds=False)
    assert f"no Ottla binary for {OS}-riscv64" in output
    assert "set OTTLA_BINARY" in output


def test_spring_boot_with_the_readme_test(project):
    assert passed(project.run("mvn -B -ntp --file spring test")) == 14


def test_spring_boot_3_1(project):
    assert passed(project.run("mvn -B -ntp --file spring-3.1 test")) == 2


def test_lint(tmp_path):
    """Runs Checkstyle. The POMs compile all sources except the harness with -Xlint:all -Werror."""
    project = Project(tmp_path)
    project.copy(SUITE / "java/checkstyle/pom.xml", "pom.xml")
    shutil.copytree(SOURCES / "java/src/main/java", project.directory / "src/main/java")
    for source in SUITE.glob("java/*/*.java"):
        project.copy(source, f"src/main/java/orders/{source.name}")
    project.write("src/main/java/orders/OrdersTest.java", PLAIN_TEST)
    project.write("src/main/java/orders/SpringOrdersTest.java", SPRING_TEST)
    shutil.copytree(SUITE.parent / "harness", project.directory / "src/main/java/ottla", dirs_exist_ok=True)
    project.run("javac -Xlint:all -Werror -d classes src/main/java/ottla/*.java")
    assert "You have 0 Checkstyle violations" in project.run("mvn -B -ntp checkstyle:check")
