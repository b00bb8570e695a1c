"""Stands in for the scheduler, the kubelet, cluster DNS, kube-proxy and a load balancer, for one namespace."""

import threading
from functools import partial
from pathlib import Path

from container import Sandbox
from control_plane import ApiError, ControlPlane, Object
from network import HOST_IP, Forwarder, Network
from pod import Pod

SYNC_SECONDS = 0.2


class Kubelet:
    def __init__(self, api: ControlPlane, network: Network, namespace: str, directory: Path) -> None:
        self.api = api
        self.network = network
        self.namespace = namespace
        self.prefix = f"/api/v1/namespaces/{namespace}"
        self.directory = directory
        # Every pod that was ever started, by UID.
        self.pods: dict[str, Pod] = {}
        # Pods with these names stay pending, as if no machine had room for them.
        self.unschedulable: set[str] = set()
        self.forwarders: dict[str, Forwarder] = {}
        self.stopped = threading.Event()
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def stop(self) -> None:
        self.stopped.set()
        self.thread.join()
        for forwarder in self.forwarders.values():
            forwarder.close()
        for pod in self.pods.values():
            pod.spec["terminationGracePeriodSeconds"] = 0
            pod.deleted.set()
        for pod in self.pods.values():
            pod.thread.join()

    def running(self) -> list[Pod]:
        return [pod for pod in list(self.pods.values()) if not pod.has_finished]

    def run(self) -> None:
        while not self.stopped.wait(SYNC_SECONDS):
            new = self.sync_pods(self.api.request("GET", f"{self.prefix}/pods")["items"])
            self.sync_services(self.api.request("GET", f"{self.prefix}/services")["items"])
            for pod in new:
                pod.thread.start()

    def sync_pods(self, listed: list[Object]) -> list[Pod]:
        """Stops the deleted pods, and returns the new pods."""
        wanted = {pod["metadata"]["uid"]: pod for pod in listed if "deletionTimestamp" not in pod["metadata"]}
        for uid, pod in self.pods.items():
            if uid not in wanted:
                pod.deleted.set()
        new = []
        for uid, spec in wanted.items():
            name = spec["metadata"]["name"]
            if uid in self.pods or name in self.unschedulable:
                continue
            try:
                # Only a pod that is bound to a machine is deleted gracefully.
                self.api.request("POST", f"{self.prefix}/pods/{name}/binding", {"metadata": {"name": name}, "target": {"name": "host"}})
            except ApiError:
                continue
            self.pods[uid] = Pod(Sandbox(self.api, spec, self.network.add_pod(), self.directory), self.network)
            new.append(self.pods[uid])
        return new

    def sync_services(self, services: list[Object]) -> None:
        names = []
        for service in services:
            name = service["metadata"]["name"]
            domain = f"{name}.{self.namespace}.svc.cluster.local"
            for pod in self.endpoints(service):
                names.append((pod.sandbox.address, domain))
                if service["spec"]["clusterIP"] == "None" and pod.spec.get("subdomain") == name:
                    names.append((pod.sandbox.address, f"{pod.spec['hostname']}.{domain}"))
            if service["spec"]["type"] != "ClusterIP" and service["metadata"]["uid"] not in self.forwarders:
                self.forwarders[service["metadata"]["uid"]] = Forwarder(self.expose(service), partial(self.backend, service))
        self.network.publish(names)
        for uid in self.forwarders.keys() - {service["metadata"]["uid"] for service in services}:
            self.forwarders.pop(uid).close()

    def expose(self, service: Object) -> tuple[str, int]:
        (port,) = service["spec"]["ports"]
        if service["spec"]["type"] == "NodePort":
            return HOST_IP, port["nodePort"]
        address = self.network.add_load_balancer()
        status = {"status": {"loadBalancer": {"ingress": [{"ip": address}]}}}
        self.api.request("PATCH", f"{self.prefix}/services/{service['metadata']['name']}/status", status)
        return address, port["port"]

    def backend(self, service: Object) -> tuple[str, int] | None:
        (port,) = service["spec"]["ports"]
        return next(((pod.sandbox.address, port["targetPort"]) for pod in self.endpoints(service)), None)

    def endpoints(self, service: Object) -> list[Pod]:
        selected = [pod for pod in self.running() if service["spec"]["selector"].items() <= pod.metadata["labels"].items()]
        return [pod for pod in selected if pod.is_ready or service["spec"].get("publishNotReadyAddresses")]
