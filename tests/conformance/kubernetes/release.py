"""A release of the chart, as its operator sees it."""

import json
from pathlib import Path
from typing import Any

from control_plane import Object
from harness import TIMEOUT_SECONDS, run, until
from kubelet import Kubelet
from pod import Pod

CHART = Path(__file__).parents[3] / "packaging/helm/ottla"

# These settings make the tests faster, and independent of how full the machine's disk is.
CONFIG = {"ottla.balancer.interval.ms": 500, "offsets.topic.num.partitions": 3, "ottla.balancer.disk.max.load": 1}


class Release:
    def __init__(self, kubelet: Kubelet) -> None:
        self.kubelet = kubelet
        self.namespace = kubelet.namespace
        self.bootstrap = f"ottla.{self.namespace}.svc.cluster.local:9092"
        self.values: Object = {"config": CONFIG}

    def helm(self, *arguments: str | Path, stdin: str | None = None) -> str:
        return run("helm", "--kubeconfig", self.kubelet.api.kubeconfig, "--namespace", self.namespace, *arguments, stdin=stdin)

    def kubectl(self, *arguments: str) -> str:
        options = [f"--kubeconfig={self.kubelet.api.kubeconfig}", f"--cache-dir={self.kubelet.api.directory}/cache"]
        return run("kubectl", *options, "--namespace", self.namespace, *arguments)

    def apply(self, **changes: Any) -> str:
        """Installs or upgrades the release, and returns the notes. It does not wait for the pods."""
        values = self.values | changes
        notes = self.helm("upgrade", "--install", "ottla", CHART, "--values=-", "--timeout=2m", stdin=json.dumps(values))
        self.values = values
        return notes

    def wait(self) -> None:
        """Waits until all pods are up to date and ready, and the removed pods are gone."""

        def is_complete() -> bool:
            found = self.kubelet.api.request("GET", f"/apis/apps/v1/namespaces/{self.namespace}/statefulsets/ottla")
            status = found["status"]
            counts = {status.get(field) for field in ["replicas", "readyReplicas", "updatedReplicas"]}
            return status.get("observedGeneration") == found["metadata"]["generation"] and counts == {found["spec"]["replicas"]}

        until(is_complete, "the rollout is complete", TIMEOUT_SECONDS)

    def nodes(self) -> dict[int, Pod]:
        label = "apps.kubernetes.io/pod-index"
        return {int(pod.metadata["labels"][label]): pod for pod in self.kubelet.running() if label in pod.metadata["labels"]}

    def host(self, node: int) -> str:
        return f"ottla-{node}.ottla-headless.{self.namespace}.svc.cluster.local"

    def execute(self, *command: str, node: int = 0) -> str:
        """Runs a command in a node's container, like `kubectl exec`."""
        pod = self.nodes()[node]
        return run(*pod.sandbox.command(pod.spec["containers"][0], list(command)))

    def tool(self, command: str, arguments: str = "") -> str:
        """Runs an `ottla` subcommand as the administrator."""
        options = ["--bootstrap-server", f"{self.host(0)}:9092"]
        if "tls" in self.values or "auth" in self.values:
            options += ["--command-config", "/etc/ottla/client/admin.properties"]
        return self.execute("ottla", *command.split(), *options, *arguments.split())

    def brokers(self) -> list[int]:
        """Returns the IDs of the registered brokers, including fenced brokers."""
        rows = self.tool("cluster list-endpoints", "--include-fenced-brokers").splitlines()[1:]
        return sorted(int(row.split()[0]) for row in rows)

    def voters(self) -> list[int]:
        rows = [row.split() for row in self.tool("metadata-quorum", "describe --replication").splitlines()]
        return sorted(int(row[0]) for row in rows if row[-1] in ("Leader", "Follower"))

    def replicas(self, topic: str) -> list[int]:
        """Returns the broker of each replica of a topic."""
        rows = self.tool("topics", f"--describe --topic {topic}").splitlines()[1:]
        return [int(broker) for row in rows for broker in row.split("Replicas: ")[1].split()[0].split(",")]

    def evict(self, node: int) -> None:
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": f"ottla-{node}"}}
        self.kubelet.api.request("POST", f"{self.kubelet.prefix}/pods/ottla-{node}/eviction", eviction)

    def allowed_disruptions(self) -> int:
        budget = self.kubelet.api.request("GET", f"/apis/policy/v1/namespaces/{self.namespace}/poddisruptionbudgets/ottla")
        return int(budget["status"]["disruptionsAllowed"])
