"""A running cluster: its options, addresses and control operations."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import timedelta
from typing import Literal, Self
from urllib.parse import quote

from ottla._control import Control
from ottla._errors import OttlaError
from ottla._fault import Action, Fault
from ottla._process import Process

Service = Literal["registry", "sql", "console"]

_MILLISECOND = timedelta(milliseconds=1)


@dataclass(frozen=True)
class Node:
    """The state of one node. ``address`` is the host and port for Kafka clients."""

    id: int
    address: str
    running: bool


class Cluster:
    """A cluster in a child process. The constructor returns when clients can use the cluster.

    Use the cluster as a context manager, or call :meth:`stop`. Each control method returns after its
    effect is visible to clients, and raises :class:`ControlError` if an argument is invalid.

    Args:
        nodes: The number of nodes. Node IDs start at 1.
        ports: The ports of the first nodes. The other nodes use free ports.
        services: The services to start next to the brokers.
        topics: The topics to create: names, which get one partition each, or partition counts by name.
        settings: Broker settings for every node, such as ``{"auto.create.topics.enable": False}``.
        timeout: The limit in seconds for startup, for shutdown and for each control request.

    Attributes:
        bootstrap_servers: The value for a client's ``bootstrap.servers`` setting.
        cluster_id: The Kafka cluster ID.
        control_url: The URL of the control interface.
        schema_registry_url: The URL of the schema registry, if that service was started.
        sql_url: The URL of the SQL server, if that service was started.
        postgres_url: The URL for PostgreSQL drivers, if the SQL server was started.
        console_url: The URL of the web console, if that service was started.

    Raises:
        OttlaError: The binary is missing, rejects an option, or is not ready within the timeout.
    """

    def __init__(
        self,
        nodes: int = 1,
        *,
        ports: Sequence[int] = (),
        services: Sequence[Service] = (),
        topics: Sequence[str] | Mapping[str, int] = (),
        settings: Mapping[str, str | float | bool] | None = None,
        timeout: float = 60,
    ) -> None:
        if isinstance(topics, str) or isinstance(services, str):
            raise TypeError("topics and services take a collection of names, not a single string")
        if isinstance(topics, Mapping):
            topics = [f"{name}:{partitions}" for name, partitions in topics.items()]
        arguments = [f"--nodes={nodes}"]
        arguments += [f"--port={port}" for port in ports]
        arguments += [f"--with={service}" for service in services]
        arguments += [f"--topic={topic}" for topic in topics]
        arguments += [f"--override={name}={_format_setting(value)}" for name, value in (settings or {}).items()]

        self._process = Process(arguments, timeout)
        line = self._process.wait_until_ready()
        try:
            addresses = json.loads(line)
            self.bootstrap_servers: str = addresses["bootstrap_servers"]
            self.cluster_id: str = addresses["cluster_id"]
            self.control_url: str = addresses["control"]
        except (ValueError, KeyError, TypeError):
            self._process.stop()
            raise OttlaError(
                f"ottla test-cluster printed {line!r} instead of its addresses\nhint: check that the binary is Ottla"
            ) from None
        self.schema_registry_url: str | None = addresses.get("schema_registry")
        self.sql_url: str | None = addresses.get("sql")
        self.postgres_url: str | None = addresses.get("postgres")
        self.console_url: str | None = addresses.get("console")
        self._control = Control(self.control_url, timeout)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.stop()

    def add_fault(
        self,
        action: Action,
        *,
        api: str | None = None,
        topic: str | None = None,
        partition: int | None = None,
        group: str | None = None,
        client_id: str | None = None,
        node: int | None = None,
        count: int = 1,
        error: str | None = None,
        delay: timedelta | None = None,
    ) -> Fault:
        """Make requests fail if they match every condition that is given.

        Args:
            action: ``error`` responds with an error, ``delay`` delays the response, and ``disconnect`` closes the
                connection. ``lose-response`` handles the request, and then closes the connection instead of responding.
            api: Matches an API, such as ``Produce``.
            topic: Matches a topic.
            partition: Matches a partition.
            group: Matches a group.
            client_id: Matches a client's ``client.id``.
            node: Matches the node that receives the request.
            count: The number of requests to affect, or -1 to affect all until the fault is removed.
            error: The Kafka error for the ``error`` action, such as ``NOT_ENOUGH_REPLICAS``.
            delay: The duration of the ``delay`` action.
        """
        fields = {
            "action": action,
            "api": api,
            "topic": topic,
            "partition": partition,
            "group": group,
            "client_id": client_id,
            "node": node,
            "count": count,
            "error": error,
            "ms": None if delay is None else delay // _MILLISECOND,
        }
        body = {name: value for name, value in fields.items() if value is not None}
        return Fault(self._control, self._control.request("POST", "/faults", body)["id"])

    def clear_faults(self) -> None:
        """Remove all faults."""
        self._control.request("DELETE", "/faults")

    def nodes(self) -> list[Node]:
        """Return the state of every node."""
        nodes = self._control.request("GET", "/nodes")["nodes"]
        return [Node(node["id"], node["address"], node["running"]) for node in nodes]

    def stop_node(self, node: int) -> None:
        """Shut a node down gracefully."""
        self._control.request("POST", f"/nodes/{node}/stop")

    def kill_node(self, node: int) -> None:
        """Stop a node abruptly, as a crash would."""
        self._control.request("POST", f"/nodes/{node}/kill")

    def start_node(self, node: int) -> None:
        """Restart a stopped or killed node with its previous port and records."""
        self._control.request("POST", f"/nodes/{node}/start")

    def move_leader(self, topic: str, partition: int, node: int) -> None:
        """Make a node the leader of a partition."""
        self._control.request("POST", f"/topics/{quote(topic, safe='')}/partitions/{partition}/leader", {"node": node})

    def rebalance_group(self, group: str) -> None:
        """Rebalance a group, as if a member had joined."""
        self._control.request("POST", f"/groups/{quote(group, safe='')}/rebalance")

    def expire_group(self, group: str) -> None:
        """Remove all members of a group, as if their sessions had timed out."""
        self._control.request("POST", f"/groups/{quote(group, safe='')}/expire")

    def advance_clock(self, duration: timedelta) -> None:
        """Advance the cluster's wall clock, and apply retention, compaction and expiration."""
        self._control.request("POST", "/clock/advance", {"ms": duration // _MILLISECOND})

    def reset(self) -> None:
        """Delete all topics, groups, schemas and faults. Create new clients afterward."""
        self._control.request("POST", "/reset")

    def stop(self) -> None:
        """Stop the cluster and remove its data. Further calls do nothing.

        Raises:
            OttlaError: The process crashed, or had to be killed after the timeout.
        """
        self._process.stop()


def _format_setting(value: str | float | bool) -> str:
    return str(value).lower() if isinstance(value, bool) else str(value)
