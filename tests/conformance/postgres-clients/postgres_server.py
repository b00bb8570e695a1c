"""A PostgreSQL server, and PostgreSQL's programs."""

import glob
import os
import shutil
import signal

from harness import Process, run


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
        options = ["-D", data, "-k", "", "-h", host, "-p", "5432", "--wal_level=logical", "--fsync=off", "--timezone=UTC"]
        super().__init__(folder, None, [*postgres_tool("postgres"), *options])

    def is_ready(self):
        return "ready to accept connections" in self.log()

    def kill(self):
        # An immediate shutdown also ends the server's child processes.
        if self.process:
            self.process.send_signal(signal.SIGQUIT)
            self.process.wait()
