"""The programs of docs/languages.md, as they stand there. Each writes a record, and its group reads it."""

import os
import shutil
import sys
from pathlib import Path

import pytest

from pages import ROOT, blocks, section

PAGE = "languages.md"


def python(place, program):
    (place.folder / "hello.py").write_text(program)
    return place.run(sys.executable, "hello.py")


def java(place, program):
    (place.folder / "Hello.java").write_text(program)
    jars = os.environ["OTTLA_KAFKA_CLASSPATH"]
    return place.run("java", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", jars, "Hello.java")


def go(place, program):
    for name in ("go.mod", "go.sum"):
        shutil.copy(ROOT / "tests/conformance/go" / name, place.folder)
    (place.folder / "hello.go").write_text(program)
    return place.run("go", "run", "hello.go")


def javascript(place, program):
    (place.folder / "node_modules").symlink_to(Path(os.environ["OTTLA_KAFKAJS"]) / "node_modules")
    (place.folder / "hello.mjs").write_text(program)
    return place.run("node", "hello.mjs")


LANGUAGES = {"Python": python, "Java": java, "Go": go, "JavaScript": javascript}


def go_imports():
    """The packages that the page names for the secured program."""
    sentence = section(PAGE, "Go").split("add the imports")[1].split("\n\n")[0]
    return sentence.split("`")[1::2]


@pytest.fixture(scope="session")
def orders(plain):
    plain.shell(*blocks(PAGE, "Before you begin", "sh"))
    return plain


@pytest.mark.parametrize("language", LANGUAGES)
def test_a_program_writes_and_reads_on_a_plain_node(orders, language):
    program, _ = blocks(PAGE, language, language.lower())
    assert LANGUAGES[language](orders, orders.adapt(program)) == f"hello from {language}\n"


@pytest.mark.parametrize("language", LANGUAGES)
def test_a_program_writes_and_reads_on_the_secured_cluster(secured, language):
    program, login = blocks(PAGE, language, language.lower())
    (address,) = (line for line in program.splitlines(keepends=True) if "localhost:9092" in line)
    program = program.replace(address, login)
    if language == "Go":
        imports = "".join(f'\t"{name}"\n' for name in go_imports())
        program = program.replace("import (\n", f"import (\n{imports}")
    assert LANGUAGES[language](secured, secured.adapt(program)) == f"hello from {language}\n"


def test_avro_of_python_is_read_by_python_and_by_the_tools(plain):
    (program,) = blocks(PAGE, "Avro in Python", "python")
    assert python(plain, plain.adapt(program)) == "{'customer': 'ann', 'total': 12.5}\n"
    read = plain.shell(blocks(PAGE, "Avro in Python", "sh")[-1])
    assert read == '{"customer":"ann","total":12.5}\n'
