"""A real etcd, API server and controller manager, and a client for the API."""

import http.client
import json
import ssl
import threading
from pathlib import Path
from typing import Any

from certificates import Authority
from harness import TIMEOUT_SECONDS, Process, Processes, until
from network import HOST_IP

Object = dict[str, Any]

PORT = 6443
TOKEN = "test"
CONTROLLERS = "statefulset,job,disruption,serviceaccount,garbagecollector,pvc-protection"


class ApiError(Exception):
    def __init__(self, status: int, body: str) -> None:
        super().__init__(f"{status}: {body}")
        self.status = status


class ControlPlane:
    def __init__(self, directory: Path, authority: Authority) -> None:
        self.directory = directory
        self.authority = authority
        self.kubeconfig = directory / "kubeconfig"
        self.processes = Processes(directory)
        self.connection = http.client.HTTPSConnection(HOST_IP, PORT, context=ssl.create_default_context(cafile=authority.certificate))
        self.lock = threading.Lock()

    def start(self) -> None:
        certificate, key = self.authority.issue("apiserver", [f"IP:{HOST_IP}"])
        (self.directory / "tokens.csv").write_text(f"{TOKEN},admin,1,system:masters\n")
        self.write_kubeconfig()
        self.spawn("etcd", "--data-dir=/run/etcd")
        self.spawn(
            "kube-apiserver",
            "--etcd-servers=http://127.0.0.1:2379",
            f"--bind-address={HOST_IP}",
            f"--advertise-address={HOST_IP}",
            f"--secure-port={PORT}",
            f"--tls-cert-file={certificate}",
            f"--tls-private-key-file={key}",
            "--authorization-mode=RBAC",
            "--token-auth-file=tokens.csv",
            "--endpoint-reconciler-type=none",
            "--service-cluster-ip-range=198.51.100.0/24",
            "--service-account-issuer=test",
            f"--service-account-key-file={key}",
            f"--service-account-signing-key-file={key}",
        )
        until(self.is_ready, "the API server is ready", TIMEOUT_SECONDS)
        options = [f"--kubeconfig={self.kubeconfig}", "--secure-port=0", "--leader-elect=false", f"--controllers={CONTROLLERS}"]
        self.spawn("kube-controller-manager", *options)

    def request(self, method: str, path: str, body: Object | None = None) -> Object:
        content_type = "application/merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Authorization": f"Bearer {TOKEN}", "Content-Type": content_type}
        with self.lock:
            try:
                self.connection.request(method, path, None if body is None else json.dumps(body), headers)
                response = self.connection.getresponse()
                text = response.read().decode()
            except OSError:
                self.connection.close()
                raise
        if response.status >= 300:
            raise ApiError(response.status, text)
        return dict(json.loads(text)) if text.startswith("{") else {}

    def is_ready(self) -> bool:
        for process in self.processes.members:
            process.assert_running()
        try:
            self.request("GET", "/readyz")
        except (OSError, ApiError):
            return False
        return True

    def spawn(self, *command: str) -> None:
        self.processes.add(Process(self.directory, None, command, name=command[0])).launch()

    def write_kubeconfig(self) -> None:
        cluster = {"server": f"https://{HOST_IP}:{PORT}", "certificate-authority": str(self.authority.certificate)}
        config = {
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": "test", "cluster": cluster}],
            "users": [{"name": "test", "user": {"token": TOKEN}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
            "current-context": "test",
        }
        self.kubeconfig.touch(mode=0o600)
        self.kubeconfig.write_text(json.dumps(config))
