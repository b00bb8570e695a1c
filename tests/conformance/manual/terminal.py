"""A reader's terminal on a private machine, where the examples run unchanged, with their default addresses and ports."""

import os
import select
import shlex
import subprocess
import sys
from pathlib import Path

import differences
from examples import Step, matches, parse
from harness import BINARY, TIMEOUT_SECONDS, attempts
from pages import ROOT, SUITE

SETUP = SUITE / "setup"
# How long a command is repeated until it prints the expected output.
RETRY_SECONDS = float(os.environ.get("OTTLA_TEST_RETRY_SECONDS", "60"))
# The same limit for an example that is likely to differ.
SHORT_RETRY_SECONDS = RETRY_SECONDS / 6


class Terminal:
    """A shell with private network and process namespaces. All its processes end with it."""

    def __init__(self, directory):
        self.scripts = directory / "scripts"
        self.home = directory / "home"
        programs = directory / "programs"
        for path in (self.scripts, self.home, programs):
            path.mkdir()
        (programs / "ottla").symlink_to(BINARY)
        for name in ("bin", "config"):
            (self.home / name).symlink_to(ROOT / name)
        environment = {name: value for name, value in os.environ.items() if name.startswith("OTTLA_TEST_")}
        environment |= {
            "HOME": str(self.home),
            "LANG": "C.UTF-8",
            "OTTLA_BINARY": BINARY,
            "PATH": os.pathsep.join([str(programs), str(Path(sys.executable).parent), os.environ["PATH"]]),
        }
        user = [] if os.geteuid() == 0 else ["--map-current-user", "--keep-caps"]
        command = ["unshare", *user, "--net", "--pid", "--fork", "--kill-child", "--mount-proc", "bash", "--norc"]
        self.shell = subprocess.Popen(command, cwd=self.home, env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.script_count = 0
        self.background_output = None

    def __enter__(self):
        status, output = self.execute("ip link set lo up")
        assert status == 0, output
        return self

    def __exit__(self, *_):
        self.shell.kill()
        self.shell.communicate()

    def execute(self, script):
        """Returns the status of the last command that failed, or 0, and the output."""
        self.script_count += 1
        path = self.scripts / f"{self.script_count}.sh"
        output = path.with_suffix(".out")
        path.write_text(script)
        self.shell.stdin.write(f"failed=0; trap 'failed=$?' ERR; source {path} > {output} 2>&1 < /dev/null; echo $failed\n")
        self.shell.stdin.flush()
        is_done, _, _ = select.select([self.shell.stdout], [], [], TIMEOUT_SECONDS)
        assert is_done, f"this script does not end:\n{script}\n{output.read_text(errors='replace')}"
        return int(self.shell.stdout.readline()), output.read_text(errors="replace")

    def start(self, script):
        """Runs a script as if in another terminal."""
        self.background_output = self.scripts / f"{self.script_count}.background.out"
        self.background_output.touch()
        self.execute(f"({script}\n) >> {self.background_output} 2>&1 &")

    def follow(self, page):
        """Runs the examples of a page, by default after starting the node of the quick start."""
        steps = parse(page)
        if not any(step.action in ("after", "no node") for step in steps):
            self.take(page, Step(0, "setup", name="node"))
        for step in steps:
            self.take(page, step)

    def take(self, page, step):
        location = os.path.normpath(f"docs/{page}") + f":{step.line}"
        script = f"ottla sql -e {shlex.quote(step.code)}" if step.action == "sql" else step.code
        if step.action == "after":
            self.follow(step.name)
        elif step.action == "setup":
            status, output = self.execute(f"source {SETUP}/wait.sh; source {SETUP}/{step.name}.sh")
            assert status == 0, f"{location}: the setup `{step.name}` failed:\n{output}"
        elif step.action == "file":
            self.execute(f"printf %s {shlex.quote(step.code)} > {step.name}")
        elif "background" in step.options:
            self.start(script)
            if step.output is not None:
                self.expect(location, step, self.read_background_output)
        elif step.action == "background output":
            self.expect(location, step, self.read_background_output)
        elif step.action != "no node":
            self.expect(location, step, lambda: self.execute(script))

    def read_background_output(self):
        return 0, self.background_output.read_text(errors="replace")

    def expect(self, location, step, attempt):
        """Repeats a hidden command or a command with output, because most results take a moment to appear."""
        is_repeated = step.output is not None or step.action == "run"
        results = []
        seconds = SHORT_RETRY_SECONDS if differences.is_likely(location) else RETRY_SECONDS
        for _ in attempts(seconds if is_repeated else 0):
            status, output = attempt()
            if (status != 0) == ("fails" in step.options) and (step.output is None or matches(output, step)):
                differences.unchanged.add(location)
                return
            results.append(f"status {status}:\n{output}")
        differences.add(location, f"{step.code}\nexpected:\n{step.output}\nfirst attempt, {results[0]}\nlast attempt, {results[-1]}")
