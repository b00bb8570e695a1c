"""One node with a listener for each way in, of Ottla or of Apache Kafka, by the same `server.properties`."""

import os

from certificates import AUDIENCE, ISSUER, PASSWORD
from harness import BINARY, Process, accepts, free_ports, properties, run

CLUSTER_ID = "Zm9ydHktdHdvLWNsdXN0ZQ"

# Security protocol of each listener, by what the listener is for.
LISTENERS = {
    "login": "SASL_PLAINTEXT",  # every mechanism
    "secure": "SASL_SSL",  # every mechanism
    "narrow": "SASL_PLAINTEXT",  # SCRAM-SHA-512 alone
    "renewed": "SASL_PLAINTEXT",  # PLAIN, for three seconds at a time
    "encrypted": "SSL",
    "trusted": "SSL",  # a client certificate is required
    "elsewhere": "SSL",  # the certificate of another host
    "expired": "SSL",  # a certificate that has expired
    "controller": "SSL",
}

# Users with a password: a super user, one that is given rights, one that is given none, and those of quotas.
MATRIX = [f"m{number}" for number in range(60)]
USERS = ["admin", "alice", "bob", "brisk", "greedy", "busy", *MATRIX]


def password(user):
    return f"{user}-secret"


def in_one_line(pem):
    return pem.replace("\n", "\\n")


def settings(certificates, ports, folder):
    """`server.properties` as an operator would write it for Kafka."""
    path, text = certificates.path, certificates.text
    listeners = ",".join(f"{name.upper()}://localhost:{port}" for name, port in ports.items())
    protocols = ",".join(f"{name.upper()}:{protocol}" for name, protocol in LISTENERS.items())
    plain = " ".join(f'user_{user}="{password(user)}"' for user in USERS)
    module = "org.apache.kafka.common.security"
    lines = {
        "process.roles": "broker,controller",
        "node.id": 1,
        "controller.quorum.voters": f"1@localhost:{ports['controller']}",
        "controller.listener.names": "CONTROLLER",
        "inter.broker.listener.name": "TRUSTED",
        "listeners": listeners,
        "listener.security.protocol.map": protocols,
        "log.dirs": folder / "data",
        "offsets.topic.replication.factor": 1,
        "offsets.topic.num.partitions": 2,
        "transaction.state.log.replication.factor": 1,
        "transaction.state.log.num.partitions": 2,
        "transaction.state.log.min.isr": 1,
        "group.initial.rebalance.delay.ms": 0,
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users": "User:admin;User:node",
        "delegation.token.secret.key": "token-secret",
        "ssl.truststore.type": "PKCS12",
        "ssl.truststore.location": path("trust.p12"),
        "ssl.truststore.password": PASSWORD,
        "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER",
        "listener.name.narrow.sasl.enabled.mechanisms": "SCRAM-SHA-512",
        "listener.name.renewed.sasl.enabled.mechanisms": "PLAIN",
        "listener.name.renewed.connections.max.reauth.ms": 3000,
    }
    for name in ("login", "secure", "narrow", "renewed"):
        lines |= {
            f"listener.name.{name}.plain.sasl.jaas.config": f"{module}.plain.PlainLoginModule required {plain};",
            f"listener.name.{name}.scram-sha-256.sasl.jaas.config": f"{module}.scram.ScramLoginModule required;",
            f"listener.name.{name}.scram-sha-512.sasl.jaas.config": f"{module}.scram.ScramLoginModule required;",
        }
    for name in ("login", "secure"):
        oauth = f"listener.name.{name}.oauthbearer.sasl"
        lines |= {
            f"{oauth}.jaas.config": f"{module}.oauthbearer.OAuthBearerLoginModule required;",
            f"{oauth}.server.callback.handler.class": f"{module}.oauthbearer.OAuthBearerValidatorCallbackHandler",
            f"{oauth}.oauthbearer.jwks.endpoint.url": f"file://{path('keys.json')}",
            f"{oauth}.oauthbearer.expected.audience": AUDIENCE,
            f"{oauth}.oauthbearer.expected.issuer": ISSUER,
        }
    # Every form in which a key may be kept has its listener.
    stores = {
        "secure": {"type": "PKCS12", "location": path("server.p12"), "password": PASSWORD},
        "encrypted": {"type": "JKS", "location": path("server.jks"), "password": PASSWORD},
        "trusted": {"type": "PEM", "location": path("server.pem")},
        "controller": {"type": "PEM", "location": path("server.pem")},
        "expired": {"type": "PEM", "location": path("expired-server.pem")},
        "elsewhere": {
            "type": "PEM",
            "key": in_one_line(text("elsewhere.key")),
            "certificate.chain": in_one_line(text("elsewhere.crt")),
        },
    }
    for name, store in stores.items():
        lines |= {f"listener.name.{name}.ssl.keystore.{key}": value for key, value in store.items()}
        if "password" in store:
            lines[f"listener.name.{name}.ssl.key.password"] = PASSWORD
    for name in ("trusted", "controller"):
        lines[f"listener.name.{name}.ssl.client.auth"] = "required"
        lines[f"listener.name.{name}.ssl.principal.mapping.rules"] = "RULE:^CN=([^,]+),.*$/$1/L,DEFAULT"
    return properties(lines)


class Node(Process):
    """A node that serves its listeners once this is constructed."""

    def __init__(self, kind, certificates, folder):
        self.ports = dict(zip(LISTENERS, free_ports(len(LISTENERS))))
        self.properties = folder / "server.properties"
        self.properties.write_text(settings(certificates, self.ports, folder))
        java = ["java", "-Xmx384m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Dorg.slf4j.simpleLogger.defaultLogLevel=info",
                f"-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=file://{certificates.path('keys.json')}",
                "-cp", os.environ.get("OTTLA_KAFKA_CLASSPATH", "")]
        format, start = {
            "kafka": ([*java, "kafka.tools.StorageTool", "format"], [*java, "kafka.Kafka"]),
            "ottla": ([BINARY, "storage", "format"], [BINARY, "start"]),
        }[kind]
        # The first super user may come with the storage, as Kafka's guide has it.
        scram = ["--add-scram", f"SCRAM-SHA-512=[name=admin,password={password('admin')}]"]
        run(*format, "--cluster-id", CLUSTER_ID, "--config", self.properties, *scram)
        super().__init__(folder, None, [*start, self.properties], os.environ)
        self.start()

    def is_ready(self):
        return all(map(accepts, self.ports.values()))

    def address(self, listener):
        return f"localhost:{self.ports[listener]}"
