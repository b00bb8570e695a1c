"""Tests the installed wheel. OTTLA_BINARY is `fake-ottla`."""

import os
import pickle
import signal
import socket
import subprocess
import sys
import time
from datetime import timedelta

import ottla
import pytest
from confluent_kafka import Consumer
from confluent_kafka.admin import AdminClient


def wait_until(condition):
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.01)


def topics(cluster):
    return AdminClient({"bootstrap.servers": cluster.bootstrap_servers}).list_topics(timeout=30).topics


def test_options():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = listener.getsockname()[1]
    settings = {"auto.create.topics.enable": False}
    with ottla.Cluster(ports=[port], services=["registry", "sql", "console"], topics=["orders"], settings=settings) as cluster:
        assert cluster.bootstrap_servers == f"127.0.0.1:{port}"
        assert cluster.postgres_url.startswith("postgresql://")
        assert all(url.startswith("http://") for url in [cluster.schema_registry_url, cluster.sql_url, cluster.console_url])
        admin = AdminClient({"bootstrap.servers": cluster.bootstrap_servers, "allow.auto.create.topics": True})
        assert admin.list_topics("absent", timeout=30).cluster_id == cluster.cluster_id
        assert "orders" in topics(cluster)
        assert "absent" not in topics(cluster)
    with pytest.raises(ottla.OttlaError, match="still running"):
        cluster.reset()


@pytest.mark.ottla(nodes=3, topics={"orders": 2})
def test_nodes_leaders_clock_and_reset(ottla_fresh_cluster):
    cluster = ottla_fresh_cluster
    assert cluster.schema_registry_url is None
    assert ",".join(node.address for node in cluster.nodes()) == cluster.bootstrap_servers
    for node in [2, 3]:
        cluster.move_leader("orders", 1, node)
        assert topics(cluster)["orders"].partitions[1].leader == node
    for stop in [cluster.stop_node, cluster.kill_node]:
        stop(2)
        assert [node.running for node in cluster.nodes()] == [True, False, True]
        cluster.start_node(2)
    cluster.advance_clock(timedelta(hours=1))
    cluster.reset()
    assert "orders" not in topics(cluster)


@pytest.mark.ottla(topics=["orders"])
def test_groups(ottla_fresh_cluster):
    group = "billing/eu west"
    events = []
    config = {"bootstrap.servers": ottla_fresh_cluster.bootstrap_servers, "group.id": group, "heartbeat.interval.ms": 100}
    with Consumer(config) as consumer:
        consumer.subscribe(["orders"], on_assign=lambda *_: events.append("assigned"), on_lost=lambda *_: events.append("lost"))

        def poll_until(*expected):
            wait_until(lambda: consumer.poll(0.05) is None and tuple(events) == expected)

        poll_until("assigned")
        ottla_fresh_cluster.rebalance_group(group)
        poll_until("assigned", "assigned")
        ottla_fresh_cluster.expire_group(group)
        poll_until("assigned", "assigned", "lost", "assigned")


def test_faults_bypass_the_proxy(ottla_cluster, monkeypatch):
    monkeypatch.setenv("http_proxy", "http://127.0.0.1:1")
    monkeypatch.setenv("no_proxy", "")
    delay = timedelta(milliseconds=5)
    first = ottla_cluster.add_fault("delay", delay=delay, api="OffsetCommit", topic="t", partition=0, group="g", client_id="c", node=1)
    second = ottla_cluster.add_fault("disconnect", api="Fetch", count=-1)
    first.remove()
    with pytest.raises(ottla.ControlError):
        first.hits()
    assert second.hits() == 0
    ottla_cluster.clear_faults()
    with pytest.raises(ottla.ControlError):
        second.hits()
    with pytest.raises(ottla.ControlError, match="Prodcue") as raised:
        ottla_cluster.add_fault("disconnect", api="Prodcue")
    assert 400 <= raised.value.status < 500


@pytest.mark.parametrize(
    ("topic", "timeout", "message"),
    [
        ("not a name", 60, "exit status .*error: .*not a name"),
        ("never-starts", 3, "did not start within 3 s.*still starting"),
        ("never-stops", 3, "did not stop within 3 s"),
        ("wrong-output", 60, "hello.*instead of its addresses"),
    ],
)
def test_failures(topic, timeout, message):
    with pytest.raises(ottla.OttlaError, match=f"(?s){message}"):
        ottla.Cluster(topics=[topic], timeout=timeout).stop()


@pytest.mark.ottla(3, topics=["outer"])
class TestMarkers:
    @pytest.mark.ottla(topics=["inner"])
    def test_outer_options_apply(self, ottla_fresh_cluster):
        assert len(ottla_fresh_cluster.nodes()) == 3
        assert {"inner", "outer"} & set(topics(ottla_fresh_cluster)) == {"inner"}

    @pytest.mark.ottla(nodes=2)
    def test_a_keyword_overrides_a_positional_option(self, ottla_fresh_cluster):
        assert len(ottla_fresh_cluster.nodes()) == 2


def test_a_control_error_can_be_pickled():
    error = pickle.loads(pickle.dumps(ottla.ControlError("unknown topic", 404)))
    assert (str(error), error.status) == ("unknown topic", 404)


def test_a_missing_binary_gives_a_hint(monkeypatch, tmp_path):
    monkeypatch.setenv("OTTLA_BINARY", str(tmp_path / "absent"))
    with pytest.raises(ottla.OttlaError, match="hint: set OTTLA_BINARY"):
        ottla.Cluster()


def test_a_forked_child_does_not_keep_the_cluster_of_a_killed_parent(tmp_path):
    script = "import os, sys, ottla; cluster = ottla.Cluster(); os.fork() or print(flush=True); sys.stdin.read()"
    environment = os.environ | {"TMPDIR": str(tmp_path)}
    with subprocess.Popen([sys.executable, "-c", script], stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=environment) as parent:
        parent.stdout.readline()
        assert any(tmp_path.glob("ottla*"))
        parent.send_signal(signal.SIGKILL)
        wait_until(lambda: not any(tmp_path.iterdir()))
