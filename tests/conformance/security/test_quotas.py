"""Quotas of bytes and of connections."""

import socket
import struct

import pytest

from cluster import QUOTA
from harness import until

API_VERSIONS = struct.pack(">ihhih", 10, 18, 0, 1, 0)


@pytest.mark.parametrize("name", ["producer by its user", "producer by its client id"])
def test_producers_keep_to_their_quota(rates, name):
    assert 0.8 * QUOTA < rates.of(name) < 1.2 * QUOTA


def test_consumers_keep_to_their_quota(rates):
    assert 0.5 * QUOTA < rates.of("consumer by its user") < 1.05 * QUOTA


def is_served(connection):
    """Whether a connection is answered, and not closed."""
    try:
        connection.sendall(API_VERSIONS)
        return bool(connection.recv(4))
    except OSError:
        return False
    finally:
        connection.close()


def test_connections_of_an_address_are_limited(cluster):
    port = cluster.node.ports["login"]

    def served(count):
        """How many of these connections are served that come at once."""
        connections = [socket.create_connection(("127.0.0.1", port), 5, ("127.0.37.9", 0)) for _ in range(count)]
        return sum(map(is_served, connections))

    assert served(40) == 40
    cluster.set_quota({"ip": "127.0.37.9"}, connection_creation_rate=1)
    until(lambda: served(20) < 20, "a connection that is refused")
    assert served(20) < 5
    assert is_served(socket.create_connection(("127.0.0.1", port), 5)), "expected other addresses to be served"
