"""Follows the SQL pages as a reader does, and compares the output of each example with the page.

A `sql` block runs in `ottla sql`, and an `sh` block in a shell. A `text` block directly after either one is its output. Views are
eventually consistent, so a block with an output must only read, and is repeated until it matches.
"""

import glob
import os
import re
import shutil
import signal
import tempfile
import textwrap
from contextlib import contextmanager
from pathlib import Path

import pytest
from conftest import Place
from harness import BINARY, OttlaProcess, Process, eventually, properties, run
from pages import ROOT

BLOCK = re.compile(r"^( *)```(\w+)\n(.*?)^\1```\n", re.DOTALL | re.MULTILINE)
ENDLESS_SUBSCRIPTION = re.compile(r"SUBSCRIBE (?!.*LIMIT)")
STATUS_LINES = {"Query Completed", "Limit Reached"}
# The size of a view's state, and the ID of a push query.
VARYING = re.compile(r"(?<=RUNNING \| 0 \| )\d+|transient_\w+")


def examples(page):
    """Returns the language, the code and the expected output of each example. The output is None if the page shows none."""
    text = (ROOT / "docs" / page).read_text()
    found = []
    previous_end = 0
    for block in BLOCK.finditer(text):
        language, code = block[2], textwrap.dedent(block[3])
        if language in ("sql", "sh"):
            found.append([language, code, None])
        elif found and found[-1][2] is None and "\n#" not in text[previous_end : block.start()]:
            found[-1][2] = code
        previous_end = block.end()
    assert found, f"{page} has no examples"
    return found


def comparable(output):
    """Returns the sorted lines without their alignment, because partitions are read in any order."""
    lines = (VARYING.sub("?", " ".join(line.split())) for line in output.splitlines())
    return sorted(line for line in lines if line.strip("-+") and line not in STATUS_LINES)


def assert_prints(read_output, expected):
    def check():
        assert comparable(read_output()) == comparable(expected)

    eventually(check, 60)


def sql_command(place, statements):
    return [BINARY, "sql", f"http://{place.host}:8088", "-e", place.adapt(statements)]


def execute(place, language, code):
    return place.run(*sql_command(place, code)) if language == "sql" else place.shell(code)


def follow(place, page):
    """Runs the examples of a page. A subscription without a limit runs during the next example, whose output it prints."""
    remaining = iter(examples(page))
    for language, code, expected in remaining:
        if ENDLESS_SUBSCRIPTION.match(code):
            subscription = place.add(Process(place.folder, None, sql_command(place, code), name="subscription"))
            subscription.launch()
            eventually(lambda subscription=subscription: len(comparable(subscription.log())) > 1)
            language, code, expected = next(remaining)
            execute(place, language, code)
            assert_prints(subscription.log, expected)
            subscription.kill()
        elif expected is not None:
            assert_prints(lambda language=language, code=code: execute(place, language, code), expected)
        elif "pg_drop_replication_slot" in code:
            # The slot is active until the deleted connector has disconnected.
            eventually(lambda code=code: place.shell(code))
        else:
            execute(place, language, code)


@contextmanager
def sql_node(folder, number):
    """Starts a node with the services of `ottla`, and default settings for SQL."""
    with Place(folder, number) as place:
        (folder / "sql.properties").write_text(place.adapt("ksql.connect.url=http://localhost:8083\n"))
        settings = [
            "listeners=PLAINTEXT://localhost:9092",
            "ottla.registry.listener=localhost:8081",
            "ottla.sql.listener=localhost:8088",
            "ottla.sql.postgres.listener=localhost:5439",
            "ottla.sql.config=sql.properties",
        ]
        place.start_nodes([f"--override={setting}" for setting in settings])
        yield place


def postgres_tool(name):
    """Returns the command for one of PostgreSQL's programs, which do not run as root."""
    installed = sorted(glob.glob("/usr/lib/postgresql/*/bin"), reverse=True)
    directories = [os.environ.get("OTTLA_TEST_POSTGRES", ""), os.environ.get("OTTLA_TEST_SERVERS", ""), *installed, os.environ["PATH"]]
    path = shutil.which(name, path=os.pathsep.join(filter(None, directories)))
    assert path, f"PostgreSQL's {name} is not in PATH, OTTLA_TEST_POSTGRES or OTTLA_TEST_SERVERS"
    return ["setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups", path] if os.geteuid() == 0 else [path]


class Postgres(Process):
    def __init__(self, folder, host):
        self.host = host
        if os.geteuid() == 0:
            shutil.chown(folder, "nobody")
        data = folder / "data"
        run(*postgres_tool("initdb"), "-D", data, "-U", "postgres", "-A", "trust", "-E", "UTF8", "--locale=C", "-N", cwd=folder)
        options = ["-D", data, "-k", "", "-h", host, "-p", "5432", "--wal_level=logical", "--fsync=off"]
        super().__init__(folder, None, [*postgres_tool("postgres"), *options])

    def is_ready(self):
        return "ready to accept connections" in self.log()

    def kill(self):
        # An immediate shutdown also ends the server's child processes.
        if self.process:
            self.process.send_signal(signal.SIGQUIT)
            self.process.wait()


class Worker(OttlaProcess):
    """A Connect worker with the sample configuration."""

    def __init__(self, place):
        sample = (ROOT / "config/connect-distributed.properties").read_text()
        (place.folder / "worker.properties").write_text(place.adapt(sample + properties({"listeners": "http://localhost:8083"})))
        super().__init__(place.folder, "connect-distributed", "worker.properties", name="worker")

    def is_ready(self):
        return "Kafka Connect worker started" in self.log()


@pytest.mark.parametrize(("number", "pages"), [(3, ["sql-queries.md", "sql-views.md"]), (4, ["sql-ksqldb-extensions.md"]), (6, ["sql-psql.md"])])
def test_examples_that_continue_the_tutorial_print_their_output(tmp_path, number, pages):
    with sql_node(tmp_path, number) as place:
        for page in ["sql.md", *pages]:
            follow(place, page)


def test_changes_in_postgres_pass_through_three_views_to_the_sink(tmp_path):
    # An unprivileged user cannot enter pytest's directories.
    with tempfile.TemporaryDirectory() as directory, sql_node(tmp_path, 5) as place:
        place.add(Postgres(Path(directory), place.host)).start()
        place.add(Worker(place)).start()
        follow(place, "sql-pipeline.md")
