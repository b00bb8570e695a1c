"""Spark in a process of its own, which runs SparkReader.java."""

import os
import subprocess
from pathlib import Path

import pyarrow.parquet
from targets import TargetError

PACKAGES = ["java.lang", "java.lang.invoke", "java.net", "java.nio", "java.util", "sun.nio.ch", "sun.util.calendar"]


class Spark:
    def __init__(self, folder: Path, classpath: str) -> None:
        self.folder = folder
        options = ["-Xmx700m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", f"-Djava.io.tmpdir={folder}"]
        # Arrow's allocator needs this access.
        options.append("--sun-misc-unsafe-memory-access=allow")
        options += [f"--add-opens=java.base/{package}=ALL-UNNAMED" for package in PACKAGES]
        command = ["java", *options, "-cp", classpath, str(Path(__file__).with_name("SparkReader.java"))]
        environment = {"PATH": os.environ["PATH"], "SPARK_LOCAL_IP": "127.0.0.1", "SPARK_LOCAL_HOSTNAME": "localhost"}
        with open(folder / "log", "wb") as log:
            pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": log}
            self.process = subprocess.Popen(command, cwd=folder, env=environment, text=True, **pipes)

    def read(self, catalog: str, table: str) -> list[dict]:
        output = self.folder / "rows"
        print(catalog, table, output, sep="\t", file=self.process.stdin, flush=True)
        response = self.process.stdout.readline()
        assert response, (self.folder / "log").read_text()[-4000:]
        if response != "ok\n":
            raise TargetError(response)
        return pyarrow.parquet.read_table(output).to_pylist()

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()
