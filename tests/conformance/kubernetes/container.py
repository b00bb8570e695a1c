"""Turns a container's specification into a command line.

The command runs as the pod's user in the pod's network namespace. Its root directory is read-only, and holds
the machine's programs in place of the image's, the `ottla` binary, and the pod's volumes.
"""

import base64
import os
import re
import shlex
from pathlib import Path

from control_plane import PORT, ApiError, ControlPlane, Object
from harness import BINARY
from network import HOST_IP

# Without root, the suite runs in a user namespace with a single user, who owns all files. Only a run as root checks
# that the pod's user has permission to read its secrets and write its volumes.
HAS_ONE_USER = Path("/proc/self/uid_map").read_text().split()[2:] == ["1"]


def expand(text: str, variables: dict[str, str]) -> str:
    """Expands $(NAME) as the kubelet does: $$ is an escape, and unknown names are left unchanged."""
    return re.sub(r"\$\$|\$\(([^)]*)\)", lambda found: "$" if found[1] is None else variables.get(found[1], found[0]), text)


class Sandbox:
    """The directories and the address that the containers of a pod share."""

    def __init__(self, api: ControlPlane, pod: Object, address: str, directory: Path) -> None:
        self.api = api
        self.pod = pod
        self.address = address
        self.claims = directory / "claims"
        self.directory = directory / f"{pod['metadata']['name']}-{address}"
        self.directory.mkdir()
        self.prefix = f"/api/v1/namespaces/{pod['metadata']['namespace']}"
        self.security = pod["spec"]["securityContext"]
        self.volumes = {volume["name"]: self.create_volume(volume) for volume in pod["spec"].get("volumes", [])}

    def command(self, container: Object, arguments: list[str] | None = None) -> list[str]:
        """Returns the command that runs the container, or that runs `arguments` in it."""
        root = self.directory / "root"
        script = [f"mkdir -p {root}", f"mount -t tmpfs -o mode=755 root {root}", f"cd {root}", "mkdir etc opt"]
        script += [f"ln -s usr/{name} {name}" for name in ["bin", "lib", "lib64"]]
        script += ["printf 'hosts: files\\n' > etc/nsswitch.conf", "touch etc/hosts opt/ottla"]
        script += ["mount --bind /etc/hosts etc/hosts", f"mount --bind {shlex.quote(BINARY)} opt/ottla"]
        for path in ["/usr", "/dev", "/proc"]:
            script += [f"mkdir .{path}", f"mount --rbind {path} .{path}"]
        for mount in container.get("volumeMounts", []):
            source = shlex.quote(str(self.volumes[mount["name"]]))
            options = "bind,ro" if mount.get("readOnly") else "bind"
            script += [f"mkdir -p .{mount['mountPath']}", f"mount -o {options} {source} .{mount['mountPath']}"]
        script += ["mount -o remount,bind,ro .", f'exec {self.enter_root()} env -i "$@"']

        variables = self.variables(container)
        if arguments is None:
            arguments = [expand(word, variables) for word in container["command"] + container.get("args", [])]
        environment = [f"{name}={value}" for name, value in variables.items()]
        # `ip netns exec` also creates a mount namespace, so the mounts disappear with the process.
        return ["ip", "netns", "exec", self.address, "sh", "-ec", "\n".join(script), "sh", *environment, *arguments]

    def enter_root(self) -> str:
        """Returns the prefix that runs a program as the pod's user, with the current directory as its root."""
        user = self.security["runAsUser"]
        group = self.security["runAsGroup"]
        if HAS_ONE_USER:
            return f"unshare --map-user={user} --map-group={group} --root=."
        return f"/usr/sbin/chroot --userspec={user}:{group} --groups={self.security['fsGroup']} ."

    def variables(self, container: Object) -> dict[str, str]:
        metadata = self.pod["metadata"]
        fields = {f"metadata.labels['{name}']": value for name, value in metadata["labels"].items()}
        fields |= {"metadata.name": metadata["name"], "status.hostIP": HOST_IP}
        variables = {"PATH": "/opt:/usr/bin", "KUBERNETES_SERVICE_HOST": HOST_IP, "KUBERNETES_SERVICE_PORT": str(PORT)}
        for variable in container.get("env", []):
            source = variable.get("valueFrom", {})
            if "fieldRef" in source:
                value = fields[source["fieldRef"]["fieldPath"]]
            elif "secretKeyRef" in source:
                data = self.secret(source["secretKeyRef"]["name"], source["secretKeyRef"])
                if not data:
                    continue
                value = data[source["secretKeyRef"]["key"]]
            elif "configMapKeyRef" in source:
                data = self.config_map(source["configMapKeyRef"])
                if not data:
                    continue
                value = data[source["configMapKeyRef"]["key"]]
            else:
                value = expand(variable["value"], variables)
            variables[variable["name"]] = value
        return variables

    def create_volume(self, volume: Object) -> Path:
        path: Path = self.directory / volume["name"]
        if "persistentVolumeClaim" in volume:
            claim = self.api.request("GET", f"{self.prefix}/persistentvolumeclaims/{volume['persistentVolumeClaim']['claimName']}")
            path = self.claims / claim["metadata"]["uid"]
            (path / "lost+found").mkdir(mode=0o700, parents=True, exist_ok=True)
        path.mkdir(exist_ok=True)
        if not HAS_ONE_USER:
            os.chown(path, 0, self.security["fsGroup"])
        path.chmod(0o2775)
        for name, text in self.files(volume).items():
            (path / name).write_text(text)
            (path / name).chmod(volume.get("secret", {}).get("defaultMode", 0o644))
        return path

    def files(self, volume: Object) -> dict[str, str]:
        if "secret" in volume:
            return self.secret(volume["secret"]["secretName"], volume["secret"])
        if "configMap" in volume:
            return self.config_map(volume["configMap"])
        if "projected" in volume:
            # The API server adds this volume to pods that mount their service account's token.
            token = self.api.request("POST", f"{self.prefix}/serviceaccounts/{self.pod['spec']['serviceAccountName']}/token", {})
            authority = self.api.authority.certificate.read_text()
            return {"token": token["status"]["token"], "ca.crt": authority, "namespace": self.pod["metadata"]["namespace"]}
        return {}

    def config_map(self, reference: Object) -> dict[str, str]:
        return self.data(f"configmaps/{reference['name']}", reference)

    def secret(self, name: str, reference: Object) -> dict[str, str]:
        return {key: base64.b64decode(value).decode() for key, value in self.data(f"secrets/{name}", reference).items()}

    def data(self, path: str, reference: Object) -> dict[str, str]:
        try:
            return dict(self.api.request("GET", f"{self.prefix}/{path}")["data"])
        except ApiError:
            if reference.get("optional"):
                return {}
            raise
