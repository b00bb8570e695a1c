"""Instances of `ottla registry` in front of the cluster of OTTLA_BOOTSTRAP."""

import os
import tempfile
from pathlib import Path

from harness import OttlaProcess, free_ports, properties

BOOTSTRAP = os.environ["OTTLA_BOOTSTRAP"]


class Instance(OttlaProcess):
    """One process, which listens once this is constructed."""

    def __init__(self, **settings):
        (port,) = free_ports(1)
        self.url = f"http://127.0.0.1:{port}"
        values = {"listeners": self.url, "kafkastore.bootstrap.servers": BOOTSTRAP, **settings}
        self.directory = tempfile.TemporaryDirectory()
        super().__init__(Path(self.directory.name), "registry", "registry.properties")
        (self.folder / "registry.properties").write_text(properties(values))
        self.start()
        assert "serves schemas" in self.log(), self.tail()

    def stop(self):
        print(self.tail())
        assert super().stop(30) == 0
