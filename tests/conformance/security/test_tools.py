"""Command-line tools on a secured node, with the files that people give to `--command-config`.

Apache's tools ask a node of Ottla, and Ottla's tools a node of Apache Kafka; `OTTLA_TOOLS` says otherwise.
"""

import base64
import os
import re
import subprocess

import pytest

from certificates import PASSWORD
from cluster import judged, unique
from harness import BINARY, until
from node import password

TOOLS = "org.apache.kafka.tools."
CLASSES = {
    "acls": TOOLS + "AclCommand",
    "broker-api-versions": TOOLS + "BrokerApiVersionsCommand",
    "configs": TOOLS + "ConfigCommand",
    "console-consumer": TOOLS + "consumer.ConsoleConsumer",
    "console-producer": TOOLS + "ConsoleProducer",
    "consumer-groups": TOOLS + "consumer.group.ConsumerGroupCommand",
    "delegation-tokens": TOOLS + "DelegationTokenCommand",
    "features": TOOLS + "FeatureCommand",
    "get-offsets": TOOLS + "GetOffsetShell",
    "groups": TOOLS + "GroupsCommand",
    "log-dirs": TOOLS + "LogDirsCommand",
    "metadata-quorum": TOOLS + "MetadataQuorumCommand",
    "reassign-partitions": TOOLS + "reassign.ReassignPartitionsCommand",
    "topics": TOOLS + "TopicCommand",
    "transactions": TOOLS + "TransactionsCommand",
}
PRODUCER_JAAS = "org.apache.kafka.common.security.{} required username=\"{}\" password=\"{}\";"


class Apache:
    """Apache's tools, in one virtual machine."""

    def __init__(self, properties=()):
        options = ["-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error"]
        command = ["java", *options, *properties, "-cp", os.environ["OTTLA_SECURITY_CLASSPATH"], "ApacheTools"]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def run(self, verb, arguments, stdin):
        line = [CLASSES[verb], base64.b64encode(stdin.encode()).decode(), *arguments]
        self.process.stdin.write("\t".join(line) + "\n")
        self.process.stdin.flush()
        code, said = self.process.stdout.readline().split(" ")
        return int(code), base64.b64decode(said).decode()

    def stop(self):
        self.process.stdin.close()
        self.process.wait(20)


class Ottla:
    """Ottla's own, a process each, with Java's words as the scripts in `bin` have them."""

    def run(self, verb, arguments, stdin):
        command = [BINARY, verb, *arguments]
        environment = {**os.environ, "OTTLA_TOOLS": "apache"}
        done = subprocess.run(command, env=environment, input=stdin, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=60)
        return done.returncode, done.stdout

    def stop(self):
        pass


@pytest.fixture(scope="module")
def tools():
    kind = os.environ.get("OTTLA_TOOLS") or {"ottla": "apache", "kafka": "ottla"}[judged()]
    tools = Apache() if kind == "apache" else Ottla()
    yield tools
    tools.stop()


@pytest.fixture
def run(cluster, tools, tmp_path):
    """Runs a tool with a file of settings, and returns what it printed."""

    def run(verb, *arguments, config, stdin="", fails=False, listener=None):
        file = tmp_path / "client.properties"
        file.write_text("".join(f"{key}={value}\n" for key, value in config.items()))
        address = cluster.address(listener or config.get("#listener", "login"))
        code, said = tools.run(verb, ["--bootstrap-server", address, "--command-config", str(file), *arguments], stdin)
        assert fails is None or (code != 0) == fails, f"{verb} {arguments} ended with {code}: {said}"
        return said

    return run


def login(user, word=None, mechanism="PLAIN"):
    module = "plain.PlainLoginModule" if mechanism == "PLAIN" else "scram.ScramLoginModule"
    jaas = PRODUCER_JAAS.format(module, user, word or password(user))
    return {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": mechanism, "sasl.jaas.config": jaas}


def encrypted(cluster):
    """By a certificate, with stores as keytool writes them."""
    path = cluster.certificates.path
    return {
        "#listener": "trusted",
        "security.protocol": "SSL",
        "ssl.truststore.type": "PKCS12",
        "ssl.truststore.location": path("trust.p12"),
        "ssl.truststore.password": PASSWORD,
        "ssl.keystore.type": "PKCS12",
        "ssl.keystore.location": path("alice.p12"),
        "ssl.keystore.password": PASSWORD,
        "ssl.key.password": PASSWORD,
    }


ADMIN = login("admin")


@pytest.mark.parametrize(
    "verb, arguments, text",
    [
        ("topics", ["--list"], "__consumer_offsets|^$"),
        ("broker-api-versions", [], r"Produce\(0\): "),
        ("consumer-groups", ["--list"], ""),
        ("groups", ["--list"], "GROUP|^$"),
        ("log-dirs", ["--describe"], "Querying brokers for log directories information"),
        ("metadata-quorum", ["describe", "--status"], "LeaderId: +1"),
        ("features", ["describe"], "Feature: metadata.version"),
        ("transactions", ["list"], "TransactionalId"),
        ("reassign-partitions", ["--list"], "No partition reassignments found"),
        ("configs", ["--describe", "--entity-type", "brokers", "--entity-name", "1"], "Dynamic configs for broker 1 are"),
    ],
)
def test_tools_log_in(run, verb, arguments, text):
    said = run(verb, *arguments, config=ADMIN)
    assert re.search(text, said, re.M), said


def test_wrong_password_is_told(run):
    said = run("topics", "--list", config=login("admin", "wrong"), fails=True)
    assert "SaslAuthenticationException: Authentication failed: Invalid username or password" in said, said


def test_wrong_server_is_told(run, cluster):
    said = run("topics", "--list", config=encrypted(cluster), listener="elsewhere", fails=True)
    assert "SslAuthenticationException" in said, said


def test_records_by_a_certificate(run, cluster):
    topic = cluster.topic()
    config = encrypted(cluster)
    run("console-producer", "--topic", topic, config=config, stdin="one\ntwo\n")
    group = unique("alice")
    said = run("console-consumer", "--topic", topic, "--group", group, "--from-beginning", "--max-messages", "2", "--timeout-ms", "20000", config=config)
    assert "one\ntwo\n" in said, said
    assert f"{topic}:0:2" in run("get-offsets", "--topic", topic, config=config)
    assert re.search(rf"{group} +{topic} +0 +2 +2 +0", run("consumer-groups", "--describe", "--group", group, config=config))


def test_rules_are_added_and_removed(run, cluster):
    topic, bob = cluster.topic(), login("bob")
    resource = f"ResourcePattern(resourceType=TOPIC, name={topic}, patternType=LITERAL)"
    said = run("console-producer", "--topic", topic, "--request-timeout-ms", "5000", config=bob, stdin="x\n", fails=None)
    assert "TOPIC_AUTHORIZATION_FAILED" in said or "Not authorized to access topics" in said, said
    rule = ["--allow-principal", "User:bob", "--operation", "Write", "--operation", "Describe", "--topic", topic]
    said = run("acls", "--add", *rule, config=ADMIN)
    assert f"Adding ACLs for resource `{resource}`:" in said, said
    assert "(principal=User:bob, host=*, operation=WRITE, permissionType=ALLOW)" in said, said
    listed = run("acls", "--list", "--topic", topic, config=ADMIN)
    assert f"Current ACLs for resource `{resource}`:" in listed and "operation=DESCRIBE" in listed, listed
    run("console-producer", "--topic", topic, config=bob, stdin="x\n")
    run("acls", "--remove", *rule, "--force", config=ADMIN)
    assert "User:bob" not in run("acls", "--list", "--topic", topic, config=ADMIN)
    assert "ClusterAuthorizationException" in run("acls", "--list", config=bob, fails=None)


def test_users_and_quotas_are_configured(run, cluster):
    user = unique("carol")
    entity = ["--entity-type", "users", "--entity-name", user]
    run("configs", "--alter", *entity, "--add-config", "SCRAM-SHA-256=[iterations=8192,password=hers]", config=ADMIN)
    run("configs", "--alter", *entity, "--add-config", "producer_byte_rate=1024", config=ADMIN)
    said = run("configs", "--describe", *entity, config=ADMIN)
    assert f"SCRAM credential configs for user-principal '{user}' are SCRAM-SHA-256=iterations=8192" in said, said
    assert f"Quota configs for user-principal '{user}' are producer_byte_rate=1024.0" in said, said
    run("topics", "--list", config=login(user, "hers", "SCRAM-SHA-256"))
    run("configs", "--alter", *entity, "--delete-config", "SCRAM-SHA-256", config=ADMIN)
    run("topics", "--list", config=login(user, "hers", "SCRAM-SHA-256"), fails=True)


def test_delegation_tokens(run):
    alice = login("alice")
    said = run("delegation-tokens", "--create", "--max-life-time-period", "-1", "--renewer-principal", "User:bob", config=alice)
    token, hmac = re.search(r"^(\S{22}) +(\S{88}) ", said, re.M).groups()
    # Kafka's broker learns of it a moment later.
    until(lambda: token in run("delegation-tokens", "--describe", "--owner-principal", "User:alice", config=alice), "the token to be described")
    assert "Completed renew operation" in run("delegation-tokens", "--renew", "--renew-time-period", "-1", "--hmac", hmac, config=login("bob"))
    assert "Completed expire operation" in run("delegation-tokens", "--expire", "--expiry-time-period", "-1", "--hmac", hmac, config=alice)
