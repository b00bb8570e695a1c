"""Runs one pod as the kubelet does: it starts, probes, restarts and stops the containers, and reports their status."""

import http.client
import subprocess
import threading
import time
from contextlib import suppress
from datetime import UTC, datetime

from container import Sandbox
from control_plane import ApiError, Object
from network import Network

# These are shorter than in Kubernetes, so that a node that reports readiness too early, or that is restarted at a
# bad moment, is more likely to be noticed.
PROBE_SECONDS = 0.25
RESTART_SECONDS = 0.5


class Pod:
    def __init__(self, sandbox: Sandbox, network: Network) -> None:
        self.sandbox = sandbox
        self.network = network
        self.metadata = sandbox.pod["metadata"]
        self.spec = sandbox.pod["spec"]
        self.path = f"{sandbox.prefix}/pods/{self.metadata['name']}"
        self.log = sandbox.directory / "log"
        self.is_ready = False
        self.has_finished = False
        self.restarts = 0
        self.deleted = threading.Event()
        self.thread = threading.Thread(target=self.run, daemon=True)

    def run(self) -> None:
        self.report("Pending")
        for container in self.spec.get("initContainers", []):
            while not self.deleted.is_set() and self.run_container(container) != 0:
                self.deleted.wait(RESTART_SECONDS)
        (container,) = self.spec["containers"]
        while not self.deleted.is_set():
            self.report("Running")
            status = self.run_container(container)
            if self.spec["restartPolicy"] == "Never":
                self.has_finished = True
                self.report("Succeeded" if status == 0 else "Failed")
                self.deleted.wait()
            elif not self.deleted.wait(RESTART_SECONDS):
                self.restarts += 1
        self.has_finished = True
        # As in Kubernetes, connections to the old address now get no response.
        self.network.remove_pod(self.sandbox.address)
        self.request("DELETE", self.path, {"gracePeriodSeconds": 0, "preconditions": {"uid": self.metadata["uid"]}})

    def run_container(self, container: Object) -> int:
        with self.log.open("a") as log:
            process = subprocess.Popen(self.sandbox.command(container), stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        alive_at = time.monotonic()
        while process.poll() is None and not self.deleted.wait(PROBE_SECONDS):
            if probe := container.get("readinessProbe"):
                self.set_ready(self.passes(probe))
            if probe := container.get("livenessProbe"):
                if self.passes(probe):
                    alive_at = time.monotonic()
                elif time.monotonic() - alive_at > probe["periodSeconds"] * probe["failureThreshold"]:
                    break
        self.set_ready(False)
        process.terminate()
        try:
            return process.wait(self.spec["terminationGracePeriodSeconds"])
        except subprocess.TimeoutExpired:
            process.kill()
            return process.wait()

    def passes(self, probe: Object) -> bool:
        connection = http.client.HTTPConnection(self.sandbox.address, probe["httpGet"]["port"], timeout=probe["timeoutSeconds"])
        try:
            connection.request("GET", probe["httpGet"]["path"])
            return 200 <= connection.getresponse().status < 400
        except (OSError, http.client.HTTPException):
            return False
        finally:
            connection.close()

    def set_ready(self, is_ready: bool) -> None:
        if is_ready != self.is_ready:
            self.is_ready = is_ready
            self.report("Running")

    def report(self, phase: str) -> None:
        now = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
        condition = {"type": "Ready", "status": str(self.is_ready), "lastTransitionTime": now}
        status = {"phase": phase, "podIP": self.sandbox.address, "conditions": [condition]}
        self.request("PATCH", f"{self.path}/status", {"metadata": {"uid": self.metadata["uid"]}, "status": status})

    def request(self, method: str, path: str, body: Object) -> None:
        # The pod may already be gone.
        with suppress(ApiError):
            self.sandbox.api.request(method, path, body)
