"""A node that serves SQL, a schema registry and Iceberg tables in a directory."""

from pathlib import Path

from harness import free_ports
from servers import Node


class SqlNode(Node):
    def __init__(self, folder: Path) -> None:
        (port,) = free_ports(1)
        self.sql = f"http://127.0.0.1:{port}"
        # After a crash, each query waits for the session of its old consumer to expire.
        timeouts = "ksql.streams.session.timeout.ms=6000\nksql.streams.heartbeat.interval.ms=1000\n"
        (folder / "sql.properties").write_text(timeouts)
        settings = {"ottla.sql.listener": f"127.0.0.1:{port}", "ottla.sql.config": "sql.properties"}
        super().__init__(folder, None, "store", settings)
