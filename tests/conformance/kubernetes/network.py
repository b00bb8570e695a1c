"""The pod network: a bridge in the suite's private network namespace, and a namespace for each pod."""

import ipaddress
import os
import select
import socket
import threading
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from harness import run

SUBNET = ipaddress.ip_network("192.0.2.0/24")
HOST_IP = "192.0.2.1"


class Network:
    def __init__(self, directory: Path) -> None:
        # The commands below would otherwise change the host's network and mounts.
        assert os.getpid() == 1 and not run("ip", "route"), "run this suite with `cargo xtask kubernetes`"
        self.addresses = iter(list(SUBNET.hosts())[1:])
        self.hosts = directory / "hosts"
        self.hosts.write_text("127.0.0.1 localhost\n")
        run("mount", "--bind", self.hosts, "/etc/hosts")
        run("mount", "--types", "tmpfs", "tmpfs", "/run")
        run("ip", "link", "set", "lo", "up")
        # Without a fixed address, a bridge changes its address when pods come and go.
        run("ip", "link", "add", "name", "bridge0", "address", "02:00:00:00:00:01", "type", "bridge")
        run("ip", "address", "add", f"{HOST_IP}/24", "dev", "bridge0")
        run("ip", "link", "set", "bridge0", "up")

    def add_pod(self) -> str:
        """Creates a network namespace, and returns its new address, which is also its name."""
        address = str(next(self.addresses))
        link = f"pod{address.rsplit('.', 1)[1]}"
        run("ip", "netns", "add", address)
        run("ip", "link", "add", link, "master", "bridge0", "up", "type", "veth", "peer", "name", "eth0", "netns", address)
        run("ip", "-netns", address, "-batch", "-", stdin=f"link set lo up\naddress add {address}/24 dev eth0\nlink set eth0 up\n")
        return address

    def remove_pod(self, address: str) -> None:
        run("ip", "netns", "delete", address)

    def add_load_balancer(self) -> str:
        address = str(next(self.addresses))
        run("ip", "address", "add", f"{address}/24", "dev", "bridge0")
        return address

    def publish(self, names: list[tuple[str, str]]) -> None:
        """Replaces all DNS records with these pairs of an address and a name."""
        text = "".join(f"{address} {name}\n" for address, name in [("127.0.0.1", "localhost"), *names])
        if text != self.hosts.read_text():
            # The file is mounted in the pods, so it cannot be replaced.
            with self.hosts.open("r+") as file:
                file.write(text)
                file.truncate()


class Forwarder:
    """Forwards connections to the address that `backend` returns, as a node port or a load balancer does."""

    def __init__(self, address: tuple[str, int], backend: Callable[[], tuple[str, int] | None]) -> None:
        self.listener = socket.create_server(address)
        self.backend = backend
        threading.Thread(target=self.accept, daemon=True).start()

    def close(self) -> None:
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def accept(self) -> None:
        with suppress(OSError):
            while True:
                client, _ = self.listener.accept()
                threading.Thread(target=self.forward, args=[client], daemon=True).start()

    def forward(self, client: socket.socket) -> None:
        with suppress(OSError), client:
            backend = self.backend()
            if backend is None:
                return
            with socket.create_connection(backend, timeout=10) as server:
                peers = {client: server, server: client}
                while True:
                    for source in select.select(list(peers), [], [])[0]:
                        if not (data := source.recv(65536)):
                            return
                        peers[source].sendall(data)
