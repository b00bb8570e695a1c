"""An empty project outside the checkout, and the Markdown code blocks that are run in it."""

import os
import re
import subprocess
import textwrap
from pathlib import Path

from harness import attempts

SUITE = Path(__file__).parent
ROOT = SUITE.parents[2]
SOURCES = ROOT / "packaging/test-kit"
MANUAL = ROOT / "docs/test-your-application.md"
CACHE = Path(os.environ["OTTLA_CACHE"])
BINARY = Path(os.environ["OTTLA_BINARY"])

# Makes a package run `fake-ottla`, which also shows that OTTLA_BINARY takes precedence.
FAKE_BINARY = {"OTTLA_BINARY": str(SUITE / "fake-ottla"), "REAL_OTTLA_BINARY": str(BINARY)}
MISSING_BINARY = {"OTTLA_BINARY": str(SUITE / "no-such-binary")}


def code_blocks(page, language):
    """Return the fenced code blocks of one language in a Markdown file."""
    blocks = re.findall(rf"^ *```{language}\n(.*?)^ *```$", page.read_text(), re.DOTALL | re.MULTILINE)
    assert blocks, f"{page} has no {language} block"
    return [textwrap.dedent(block) for block in blocks]


class Project:
    """A directory with an environment. Commands do not inherit the suite's own OTTLA_BINARY."""

    def __init__(self, directory):
        self.directory = directory / "project"
        self.temporary = directory / "tmp"
        self.directory.mkdir()
        self.temporary.mkdir()
        self.environment = {name: value for name, value in os.environ.items() if not name.startswith(("OTTLA_", "PYTEST_"))}
        self.environment["TMPDIR"] = str(self.temporary)
        # A separate Maven repository keeps the test build out of the developer's repository.
        self.environment["MAVEN_OPTS"] = f"-XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Dmaven.repo.local={CACHE / 'maven'}"

    def prepend_to_path(self, directory):
        self.environment["PATH"] = f"{directory}{os.pathsep}{self.environment['PATH']}"

    def write(self, name, text):
        path = self.directory / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)

    def copy(self, source, name):
        self.write(name, source.read_text())

    def run(self, script, *, succeeds=True, **variables):
        """Run a shell script, check its exit status and that it left no cluster's data, and return its output."""
        result = subprocess.run(
            ["bash", "-euc", script],
            cwd=self.directory,
            env=self.environment | variables,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=900,
            check=False,
        )
        assert (result.returncode == 0) == succeeds, f"exit status {result.returncode} from:\n{script}\n{result.stdout[-12000:]}"
        # A cluster that was not stopped explicitly removes its data just after its parent exits.
        for _ in attempts(30):
            if not (remains := list(self.temporary.glob("ottla*"))):
                return result.stdout
        raise AssertionError(f"{remains} remain after:\n{script}")
