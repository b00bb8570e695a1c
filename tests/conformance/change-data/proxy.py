"""The address at which the source connector reaches whichever database server is the primary."""

import socket
import threading
from contextlib import suppress


class Proxy:
    """Forwards loopback connections to a port, and can cut them after a number of bytes from the server."""

    def __init__(self, target: int) -> None:
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        self.target = target
        self.remaining: int | None = None
        self.is_cut = threading.Event()
        threading.Thread(target=self.accept, daemon=True).start()

    def cut_after(self, count: int) -> None:
        self.remaining = count

    def switch(self, target: int) -> None:
        self.target = target
        self.remaining = None
        self.is_cut.clear()

    def close(self) -> None:
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def accept(self) -> None:
        with suppress(OSError):
            while True:
                client, _ = self.listener.accept()
                threading.Thread(target=self.serve, args=[client], daemon=True).start()

    def serve(self, client: socket.socket) -> None:
        with client, suppress(OSError):
            if self.is_cut.is_set():
                return
            with socket.create_connection(("127.0.0.1", self.target)) as server:
                requests = threading.Thread(target=self.forward, args=[client, server, False], daemon=True)
                requests.start()
                self.forward(server, client, True)
                requests.join()

    def forward(self, source: socket.socket, destination: socket.socket, is_counted: bool) -> None:
        with suppress(OSError):
            destination.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := source.recv(16384):
                if is_counted and self.remaining is not None:
                    self.remaining -= len(data)
                    if self.remaining < 0:
                        self.is_cut.set()
                        break
                destination.sendall(data)
        with suppress(OSError):
            destination.shutdown(socket.SHUT_WR)
