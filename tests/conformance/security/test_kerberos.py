"""Kerberos in a cluster of one Apache Kafka node and one Ottla node, with Java's tools and Ottla's tools.

Both nodes are brokers and voters with the same settings, and every listener requires GSSAPI. Nothing can be committed or fully
replicated unless each node authenticates to the other.
"""

import os
from collections.abc import Iterator

import pytest
from harness import BINARY, Process, Processes, free_ports, properties, run, until
from kdc import ENCRYPTION_TYPES, Kdc
from node import CLUSTER_ID
from test_tools import Apache, Ottla

KAFKA, OTTLA = 1, 2
SERVICE = "kafka/localhost"


class MixedCluster:
    """The configuration and the processes of both nodes."""

    def __init__(self, kdc: Kdc) -> None:
        self.kdc = kdc
        self.java_option = f"-Djava.security.krb5.conf={kdc.config}"
        ports = free_ports(4)
        self.ports = {KAFKA: ports[0], OTTLA: ports[1]}
        self.controller_ports = {KAFKA: ports[2], OTTLA: ports[3]}
        self.jaas_file = kdc.folder / "jaas.conf"
        self.jaas_file.write_text(f"KafkaServer {{ {kdc.add(SERVICE)} }};")
        self.clients = {user: self._write_client(user) for user in ("admin/OPERATIONS", "bob")}
        self.nodes = {node: self._format(node) for node in self.ports}

    def _write_client(self, user: str) -> str:
        path = self.kdc.folder / f"{user.split('/')[0]}.properties"
        path.write_text(f"security.protocol=SASL_PLAINTEXT\nsasl.kerberos.service.name=kafka\nsasl.jaas.config={self.kdc.add(user)}\n")
        return str(path)

    def _settings(self, node: int) -> dict[str, object]:
        return {
            "process.roles": "broker,controller",
            "node.id": node,
            "controller.quorum.voters": ",".join(f"{voter}@localhost:{port}" for voter, port in self.controller_ports.items()),
            "listeners": f"BROKER://localhost:{self.ports[node]},CONTROLLER://localhost:{self.controller_ports[node]}",
            "listener.security.protocol.map": "BROKER:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
            "controller.listener.names": "CONTROLLER",
            "inter.broker.listener.name": "BROKER",
            "log.dirs": self.kdc.folder / f"data-{node}",
            "min.insync.replicas": 2,
            "sasl.kerberos.service.name": "kafka",
            "sasl.kerberos.principal.to.local.rules": "RULE:[2:$2@$0](OPERATIONS@OTTLA.TEST)s/@.*///L,DEFAULT",
            "connections.max.reauth.ms": 5000,
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users": "User:kafka;User:operations",
        }

    def _format(self, node: int) -> Process:
        """Formats the node's storage, and returns its process without starting it."""
        config = self.kdc.folder / f"server-{node}.properties"
        options = [self.java_option, f"-Djava.security.auth.login.config={self.jaas_file}"]
        java = ["java", "-Xmx384m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", *options, "-cp", os.environ["OTTLA_KAFKA_CLASSPATH"]]
        config.write_text(properties(self._settings(node)))
        run(BINARY, "storage", "format", "--cluster-id", CLUSTER_ID, "--config", config)
        start = [*java, "kafka.Kafka"] if node == KAFKA else [BINARY, "start"]
        environment = os.environ | {"KAFKA_OPTS": " ".join(options)}
        return Process(self.kdc.folder, self.ports[node], [*start, config], environment, name=f"server-{node}")

    def run(self, tools: Apache | Ottla, node: int, command: str, stdin: str = "", user: str = "admin/OPERATIONS") -> tuple[int, str]:
        """Runs a tool with `node` as its bootstrap server, and returns its exit code and output."""
        tool, *arguments = command.split()
        connection = ["--bootstrap-server", f"localhost:{self.ports[node]}", "--command-config", self.clients[user]]
        return tools.run(tool, [*connection, *arguments], stdin)

    def succeed(self, tools: Apache | Ottla, node: int, command: str, stdin: str = "") -> str:
        code, output = self.run(tools, node, command, stdin)
        assert code == 0, output
        return output


@pytest.fixture(scope="module")
def mixed(tmp_path_factory: pytest.TempPathFactory) -> Iterator[MixedCluster]:
    with Processes(tmp_path_factory.mktemp("kerberos")) as processes, pytest.MonkeyPatch.context() as patch:
        cluster = MixedCluster(processes.create(Kdc))
        patch.setenv("KAFKA_OPTS", cluster.java_option)
        for node in cluster.nodes.values():
            processes.add(node).launch()
        for node in cluster.nodes.values():
            node.wait()
        until(lambda: cluster.run(Ottla(), KAFKA, "broker-api-versions")[1].count("isFenced: false") == 2, "both brokers are active", 120)
        yield cluster


@pytest.fixture(scope="module")
def java(mixed: MixedCluster) -> Iterator[Apache]:
    tools = Apache([mixed.java_option])
    yield tools
    tools.stop()


@pytest.mark.parametrize("encryption_type", ENCRYPTION_TYPES)
def test_java_and_ottla_authenticate_to_each_other(mixed: MixedCluster, java: Apache, encryption_type: str) -> None:
    mixed.kdc.admin(f"setstr {SERVICE} session_enctypes {encryption_type}")
    try:
        for tools in (java, Ottla()):
            # This tool connects to every broker.
            output = mixed.succeed(tools, OTTLA, "broker-api-versions")
            assert output.count("Produce(0)") == 2, output
    finally:
        mixed.kdc.admin(f"delstr {SERVICE} session_enctypes")


@pytest.mark.parametrize("node", [KAFKA, OTTLA])
def test_user_without_acls_is_authenticated_but_not_authorized(mixed: MixedCluster, java: Apache, node: int) -> None:
    code, output = mixed.run(java, node, "topics --create --topic denied", user="bob")
    assert code != 0 and "Authorization failed" in output, output


def test_records_are_replicated_in_both_directions_across_a_restart(mixed: MixedCluster, java: Apache) -> None:
    topics = {"led-by-kafka": f"{KAFKA}:{OTTLA}", "led-by-ottla": f"{OTTLA}:{KAFKA}"}
    produce = "console-producer --sync --command-property acks=all --command-property retries=1000 --topic"
    for topic, replicas in topics.items():
        mixed.succeed(java, OTTLA, f"topics --create --topic {topic} --replica-assignment {replicas}")
        mixed.succeed(java, OTTLA, f"{produce} {topic}", "from Java\n")
    mixed.nodes[OTTLA].kill()
    mixed.nodes[OTTLA].start()
    for topic in topics:
        mixed.succeed(Ottla(), KAFKA, f"{produce} {topic}", "from Ottla\n")
        output = mixed.succeed(java, OTTLA, f"console-consumer --topic {topic} --partition 0 --offset earliest --max-messages 2")
        assert "from Java\nfrom Ottla\n" in output, output
