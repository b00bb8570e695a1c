"""Installs, scales and upgrades the chart, with real nodes and a producer that must lose no record."""

import json
from collections.abc import Sequence

import pytest
from confluent_kafka import KafkaException, Producer
from control_plane import ApiError
from harness import TIMEOUT_SECONDS, CommandError, run, until
from network import HOST_IP
from release import CHART, CONFIG, Release
from traffic import traffic


def create_orders(release: Release) -> None:
    release.tool("topics", "--create --topic orders --partitions 8")


def create_tls_secret(release: Release, name: str = "tls", key_options: Sequence[str] = ()) -> None:
    authority = release.kubelet.api.authority
    certificate, key = authority.issue("nodes", [f"DNS:{release.host(0).replace('ottla-0', '*')}", f"IP:{HOST_IP}"])
    key_text = run("openssl", "pkey", "-in", key, *key_options)
    files = [f"--from-file=tls.crt={certificate}", f"--from-file=ca.crt={authority.certificate}"]
    release.kubectl("create", "secret", "generic", name, *files, f"--from-literal=tls.key={key_text}")


def scale_up_to_four(release: Release) -> None:
    before = release.nodes()
    release.apply(replicas=4)
    release.wait()
    assert before.items() <= release.nodes().items(), "the existing pods were replaced"
    until(lambda: sorted(release.replicas("orders")) == sorted([0, 1, 2, 3] * 6), "the new node has its share", TIMEOUT_SECONDS)


def assert_three_nodes_remain(release: Release) -> None:
    release.wait()
    assert sorted(release.replicas("orders")) == sorted([0, 1, 2] * 8)
    assert release.brokers() == release.voters() == [0, 1, 2]


def upgrade_one_node_at_a_time(release: Release) -> None:
    before = set(release.nodes().values())
    release.apply(config=CONFIG | {"log.retention.bytes": 10_000_000_000})

    def is_replaced() -> bool:
        ready = {pod for pod in release.nodes().values() if pod.is_ready}
        assert len(ready) >= len(before) - 1
        return len(ready - before) == len(before)

    until(is_replaced, "all pods are replaced", TIMEOUT_SECONDS)
    release.wait()
    assert "log.retention.bytes=10000000000 " in release.tool("configs", "--describe --broker 0 --all")


def evict_only_one_node(release: Release) -> None:
    until(lambda: release.allowed_disruptions() == 1, "the budget allows a disruption", TIMEOUT_SECONDS)
    release.tool("cluster safe-to-stop", "--id 2 --wait 60")
    release.kubelet.unschedulable.add("ottla-2")
    release.evict(2)
    until(lambda: 2 not in release.nodes(), "the evicted node has stopped", TIMEOUT_SECONDS)
    with pytest.raises(ApiError, match="disruption budget"):
        release.evict(1)
    with pytest.raises(CommandError, match="is not safe to stop"):
        release.tool("cluster safe-to-stop", "--id 1")
    assert all(pod.is_ready for pod in release.nodes().values())
    release.kubelet.unschedulable.clear()
    release.wait()


def test_cluster_survives_scaling_an_upgrade_and_an_eviction(release: Release) -> None:
    release.apply()
    release.wait()
    release.execute("ottla", "status")
    create_orders(release)
    with traffic({"bootstrap.servers": release.bootstrap}, "orders"):
        scale_up_to_four(release)
        release.apply(replicas=3)
        assert_three_nodes_remain(release)
        # The volume of the decommissioned node still exists.
        assert "data-ottla-3" in release.kubectl("get", "persistentvolumeclaims")
        scale_up_to_four(release)
        release.helm("rollback", "ottla", "1", "--timeout=2m")
        release.values["replicas"] = 3
        assert_three_nodes_remain(release)
        upgrade_one_node_at_a_time(release)
        evict_only_one_node(release)
    assert [pod.restarts for pod in release.nodes().values()] == [0, 0, 0]


def test_secured_cluster_serves_clients_through_node_ports(release: Release) -> None:
    create_tls_secret(release)
    create_tls_secret(release, "pkcs1", ["-traditional"])
    with pytest.raises(CommandError, match="not in PKCS #8 format"):
        release.apply(tls={"secretName": "pkcs1"})
    password = "s3=$(x);[]'&"
    release.kubectl("create", "secret", "generic", "admin", "--from-literal=username=admin", f"--from-literal=password={password}")
    with pytest.raises(CommandError, match="has no username"):
        release.apply(auth={"secretName": "tls"}, tls={"secretName": "tls"}, external={"type": "none"})

    notes = release.apply(replicas=4, tls={"secretName": "tls"}, auth={"secretName": "admin"}, external={"type": "NodePort"})
    release.wait()
    create_orders(release)
    status = next(line for line in notes.splitlines() if "ottla status" in line)
    release.execute(*status.split(" -- ")[1].split())
    settings = {
        "bootstrap.servers": f"{HOST_IP}:30010",
        "security.protocol": "SASL_SSL",
        "ssl.ca.location": str(release.kubelet.api.authority.certificate),
        "sasl.mechanism": "SCRAM-SHA-512",
        "sasl.username": "admin",
        "sasl.password": password,
    }
    brokers = Producer(settings).list_topics(timeout=30).brokers
    assert {node: (broker.host, broker.port) for node, broker in brokers.items()} == {node: (HOST_IP, 30010 + node) for node in range(4)}
    with traffic(settings, "orders"):
        release.apply(replicas=3)
        assert_three_nodes_remain(release)

    errors: list[KafkaException] = []
    stranger = Producer({**settings, "sasl.password": "wrong", "error_cb": errors.append, "log_level": 0})
    until(lambda: stranger.poll(0) >= 0 and "Authentication failed" in str(errors), "the wrong password is rejected", TIMEOUT_SECONDS)
    with pytest.raises(CommandError, match="cannot change the security protocol"):
        release.apply(tls={"secretName": ""})


@pytest.mark.long
def test_single_node_grows_behind_load_balancers(release: Release) -> None:
    release.apply(replicas=1, external={"type": "LoadBalancer", "allowUnauthenticated": True})
    release.wait()
    create_orders(release)

    def address(node: int) -> str:
        return release.kubectl("get", "service", f"ottla-{node}-external", "--output=jsonpath={.status.loadBalancer.ingress[0].ip}")

    settings = {"bootstrap.servers": f"{address(0)}:9095"}
    with traffic(settings, "orders"):
        notes = release.apply(replicas=3)
        release.wait()
        until(lambda: set(release.replicas("orders")) == {0, 1, 2}, "the new nodes have replicas", TIMEOUT_SECONDS)
        brokers = Producer(settings).list_topics(timeout=30).brokers
        assert {node: broker.host for node, broker in brokers.items()} == {node: address(node) for node in range(3)}
        assert release.voters() == [0]

        # The notes explain how to add voters.
        key, seeds = notes.strip().splitlines()[-1].strip().split(": ")
        assert "cannot\ntolerate" not in release.apply(config=CONFIG | {key: seeds})
        release.wait()
        until(lambda: release.voters() == [0, 1, 2], "all seeds are voters", TIMEOUT_SECONDS)


@pytest.mark.long
def test_two_nodes_wait_for_each_other_and_keep_their_replicas(release: Release) -> None:
    release.kubelet.unschedulable.add("ottla-1")
    release.apply(replicas=2)
    first = until(lambda: release.nodes().get(0), "the first pod runs", TIMEOUT_SECONDS)
    until(lambda: first.log.exists() and release.host(1) in first.log.read_text(), "the node waits for the other seed", TIMEOUT_SECONDS)
    assert first.passes(first.spec["containers"][0]["livenessProbe"])
    assert not first.is_ready
    release.kubelet.unschedulable.clear()
    release.wait()
    create_orders(release)
    release.tool("topics", "--create --topic fixed --replication-factor 2")
    with traffic({"bootstrap.servers": release.bootstrap}, "orders"):
        # One node cannot hold the two replicas of the second topic, so the hook stops the upgrade.
        with pytest.raises(CommandError, match="pre-upgrade"):
            release.apply(replicas=1)
        assert release.brokers() == release.voters() == sorted(release.nodes()) == [0, 1]
        upgrade_one_node_at_a_time(release)


@pytest.mark.long
def test_rollback_repairs_a_cluster_that_does_not_start(release: Release) -> None:
    release.apply(replicas=1)
    release.wait()
    release.apply(config={"num.partitions": "many"})
    until(lambda: any(pod.restarts > 1 for pod in release.nodes().values()), "the node keeps failing", TIMEOUT_SECONDS)
    release.helm("rollback", "ottla", "1", "--timeout=2m")
    release.wait()
    assert release.brokers() == [0]


@pytest.mark.long
def test_rollback_cancels_an_unfinished_scale_down(release: Release) -> None:
    release.apply(replicas=4, config=CONFIG | {"ottla.balancer.throttle.bytes.per.second": 10_000})
    release.wait()
    release.tool("topics", "--create --topic orders --replica-assignment 3:0:1")
    producer = Producer({"bootstrap.servers": release.bootstrap})
    for _ in range(20):
        producer.produce("orders", bytes(900_000))
    assert producer.flush(60) == 0

    def is_draining() -> bool:
        return "ottla.decommission=true" in release.tool("configs", "--describe --broker 3")

    with pytest.raises(CommandError, match="pre-upgrade"):
        release.helm("upgrade", "ottla", CHART, "--reuse-values", "--set=replicas=3", "--timeout=2s")
    until(is_draining, "the node is being drained", TIMEOUT_SECONDS)
    release.helm("rollback", "ottla", "--timeout=2m")
    until(lambda: not is_draining(), "the decommission is canceled", TIMEOUT_SECONDS)
    assert release.brokers() == [0, 1, 2, 3]


@pytest.mark.long
def test_stuck_rollout_is_rolled_back_with_one_node_down(release: Release) -> None:
    def set_partition(partition: int) -> None:
        patch = {"spec": {"updateStrategy": {"rollingUpdate": {"partition": partition}}}}
        release.kubectl("patch", "statefulset", "ottla", "--patch", json.dumps(patch))

    def ready() -> set[int]:
        nodes = {node for node, pod in release.nodes().items() if pod.is_ready}
        assert len(nodes) >= 2
        return nodes

    release.apply()
    release.wait()
    release.kubelet.unschedulable.add("ottla-1")
    release.apply(config=CONFIG | {"num.partitions": 7})
    until(lambda: "Pending" in release.kubectl("get", "pod", "ottla-1", "--ignore-not-found"), "the rollout is stuck", TIMEOUT_SECONDS)

    set_partition(2)
    release.kubectl("delete", "pod", "ottla-1")
    release.kubelet.unschedulable.clear()
    until(lambda: ready() == {0, 1, 2}, "the pod is ready", TIMEOUT_SECONDS)
    assert "num.partitions=7" not in release.nodes()[1].spec["containers"][0]["args"]
    updated = release.nodes()[2]
    release.helm("rollback", "ottla", "--timeout=2m")
    set_partition(0)
    until(lambda: ready() == {0, 1, 2} and updated.has_finished, "the updated pod is replaced", TIMEOUT_SECONDS)
    release.wait()


@pytest.mark.long
def test_node_that_is_decommissioned_by_hand_stays_out_until_its_pod_is_deleted(release: Release) -> None:
    release.apply(replicas=4)
    release.wait()
    create_orders(release)
    with traffic({"bootstrap.servers": release.bootstrap}, "orders"):
        release.tool("cluster decommission", "--id 1")
        until(lambda: release.nodes()[1].restarts > 1, "the container has been restarted", TIMEOUT_SECONDS)
        assert release.brokers() == release.voters() == [0, 2, 3]
        release.kubectl("delete", "pod", "ottla-1")
        until(lambda: release.replicas("orders").count(1) == 6, "the node has its share again", TIMEOUT_SECONDS)
        # Node 3 is now a voter, and hands its vote back.
        release.apply(replicas=3)
        assert_three_nodes_remain(release)


@pytest.mark.long
def test_node_with_a_lost_volume_is_rebuilt(release: Release) -> None:
    release.apply()
    release.wait()
    create_orders(release)
    with traffic({"bootstrap.servers": release.bootstrap}, "orders"):
        lost = release.nodes()[0]
        release.kubectl("delete", "persistentvolumeclaim", "data-ottla-0", "--wait=false")
        release.kubectl("delete", "pod", "ottla-0")
        new = until(lambda: release.nodes().get(0), "the pod is replaced", TIMEOUT_SECONDS)
        assert new.sandbox.volumes["data"] != lost.sandbox.volumes["data"]
        until(lambda: new.is_ready, "the node has caught up", TIMEOUT_SECONDS)
        assert release.tool("topics", "--describe --under-replicated-partitions") == ""
        # This succeeds only when the new directory is a voter.
        release.tool("cluster safe-to-stop", "--id 1 --wait 60")
        assert_three_nodes_remain(release)


@pytest.mark.long
def test_node_that_was_down_during_its_decommission_can_be_added_again(release: Release) -> None:
    release.apply(replicas=4)
    release.wait()
    create_orders(release)
    with traffic({"bootstrap.servers": release.bootstrap}, "orders"):
        release.kubelet.unschedulable.add("ottla-3")
        release.kubectl("delete", "pod", "ottla-3")
        release.apply(replicas=3)
        assert_three_nodes_remain(release)
        release.kubelet.unschedulable.clear()
        scale_up_to_four(release)


@pytest.mark.long
def test_volumes_outlast_a_change_of_security_and_a_new_installation(release: Release) -> None:
    release.apply()
    release.wait()
    create_orders(release)
    topic_id = release.tool("topics", "--describe --topic orders").split("TopicId: ")[1].split()[0]

    release.tool("configs", "--alter --user admin --add-config SCRAM-SHA-512=[password=secret]")
    release.kubectl("create", "secret", "generic", "admin", "--from-literal=username=admin", "--from-literal=password=secret")
    release.kubectl("delete", "statefulset,configmap", "ottla", "--cascade=foreground")
    release.apply(auth={"secretName": "admin"})
    release.wait()
    assert topic_id in release.tool("topics", "--describe --topic orders")

    release.helm("uninstall", "ottla")
    until(lambda: not release.nodes(), "the nodes have stopped", TIMEOUT_SECONDS)
    create_tls_secret(release)
    release.apply(auth={"secretName": ""}, tls={"secretName": "tls"})
    release.wait()
    assert topic_id in release.tool("topics", "--describe --topic orders")

    release.helm("uninstall", "ottla")
    kinds = "persistentvolumeclaims,configmaps,jobs"
    release.kubectl("delete", kinds, "--selector", "app.kubernetes.io/instance=ottla")
    assert release.kubectl("get", kinds, "--output=name") == ""
