"""Changes that a running node follows: certificates and passwords that are renewed."""

import os
import socket
import ssl

import pytest
from confluent_kafka import KafkaException
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, ResourceType
from kafka import KafkaAdminClient
from kafka.admin import ScramMechanism, UserScramCredentialUpsertion
from kafka.errors import KafkaError

from cluster import unique
from harness import until
from node import password

STORE = "listener.name.secure.ssl.keystore.location"


def served_certificate(cluster):
    """Serial number of the certificate that a new connection gets."""
    context = ssl.create_default_context(cafile=cluster.certificates.path("root.crt"))
    address = ("localhost", cluster.node.ports["secure"])
    with socket.create_connection(address, 10) as connection, context.wrap_socket(connection, server_hostname="localhost") as secured:
        return secured.getpeercert()["serialNumber"]


def use_store(cluster, location):
    """Has the broker take its certificate from this file, as `kafka-configs.sh` does."""
    login = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN", "sasl.username": "admin", "sasl.password": password("admin")}
    admin = AdminClient({"bootstrap.servers": cluster.address("login")} | login)
    entry = ConfigEntry(STORE, location, incremental_operation=AlterConfigOpType.SET)
    resource = ConfigResource(ResourceType.BROKER, "1", incremental_configs=[entry])
    next(iter(admin.incremental_alter_configs([resource]).values())).result(timeout=20)


def test_certificate_is_renewed(cluster):
    certificates = cluster.certificates
    old = served_certificate(cluster)
    renewed = certificates.for_server("renewed")
    use_store(cluster, renewed)
    second = until(lambda: {served_certificate(cluster)} - {old}, "a new certificate")
    os.replace(certificates.for_server("renewed-again"), renewed)
    use_store(cluster, renewed)
    until(lambda: {served_certificate(cluster)} - {old} - second, "the certificate that has come into the same file")


@pytest.mark.parametrize(
    "name, options",
    [
        ("other-subject", {"subject": "/O=Ottla/CN=other"}),
        ("fewer-names", {"names": "subjectAltName=DNS:localhost"}),
        (None, {}),
    ],
)
def test_certificate_of_others_is_not_taken(cluster, name, options):
    old = served_certificate(cluster)
    location = cluster.certificates.for_server(name, **options) if name else cluster.certificates.path("missing.p12")
    with pytest.raises(KafkaException) as refused:
        use_store(cluster, location)
    assert refused.value.args[0].name() == "INVALID_REQUEST"
    assert served_certificate(cluster) == old


def test_password_is_changed(cluster):
    """It counts for the next login; who is in stays in."""
    user = unique("dora")

    def set_password(word):
        said = cluster.admin.alter_user_scram_credentials([UserScramCredentialUpsertion(user, ScramMechanism.SCRAM_SHA_256, word)])
        assert said == {user: None}, said

    def log_in(word):
        login = {"sasl_mechanism": "SCRAM-SHA-256", "sasl_plain_username": user, "sasl_plain_password": word}
        try:
            return KafkaAdminClient(bootstrap_servers=cluster.address("login"), security_protocol="SASL_PLAINTEXT", bootstrap_timeout_ms=1000, **login)
        except KafkaError:
            return None

    set_password("old")
    first = until(lambda: log_in("old"), "a login by the first password")
    assert first.list_topics() == []
    set_password("new")
    until(lambda: log_in("new"), "a login by the new password").close()
    assert log_in("old") is None
    assert first.list_topics() == []
    first.close()
