"""The secured node, and what its users may do. Rights are set by kafka-python, before any test."""

import os
import uuid

from kafka import KafkaAdminClient
from kafka.admin import (
    ACL,
    ACLOperation,
    ACLPermissionType,
    ACLResourcePatternType,
    ResourcePattern,
    ResourceType,
    ScramMechanism,
    UserScramCredentialUpsertion,
)
from kafka.protocol.admin.client_quotas import AlterClientQuotasRequest

from node import LISTENERS, password

MECHANISMS = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"]

INVALID_PLAIN = "Authentication failed: Invalid username or password"
INVALID_SCRAM = "Authentication failed during authentication due to invalid credentials with SASL mechanism {}"

# Logins that no listener takes: mechanism, user, password, the server's text.
BAD_LOGINS = [
    ("PLAIN", "alice", "wrong", INVALID_PLAIN),
    ("PLAIN", "nobody", "alice-secret", INVALID_PLAIN),
    *[
        (mechanism, user, word, INVALID_SCRAM.format(mechanism))
        for mechanism in ("SCRAM-SHA-256", "SCRAM-SHA-512")
        for user, word in (("alice", "wrong"), ("nobody", "alice-secret"))
    ],
]

# Bytes a second that users of quotas may send or read.
QUOTA = 200_000


def unique(prefix):
    """A name no other run uses."""
    return f"{prefix}-{uuid.uuid4().hex[:12]}"


class Cluster:
    """Addresses of the node, files for its clients, and a client of the super user."""

    def __init__(self, node, certificates):
        self.node, self.certificates = node, certificates
        login = {"sasl_mechanism": "SCRAM-SHA-512", "sasl_plain_username": "admin", "sasl_plain_password": password("admin")}
        self.admin = KafkaAdminClient(bootstrap_servers=node.address("login"), security_protocol="SASL_PLAINTEXT", **login)
        self._add_users()
        self._add_rights()
        self._add_quotas()

    def address(self, listener):
        return self.node.address(listener)

    def protocol(self, listener):
        return LISTENERS[listener]

    def topic(self, owner="alice", partitions=1):
        """A new topic; its owner may do everything with it."""
        name = unique(owner)
        self.admin.create_topics({name: {"num_partitions": partitions, "replication_factor": 1}})
        self.admin.wait_for_topics([name])
        return name

    def allow(self, principal, operation, kind, name, pattern="LITERAL", permission="ALLOW", host="*"):
        resource = ResourcePattern(ResourceType[kind], name, ACLResourcePatternType[pattern])
        done = self.admin.create_acls([ACL(principal, host, ACLOperation[operation], ACLPermissionType[permission], resource)])
        assert not done["failed"], done

    def _add_users(self):
        mechanisms = [ScramMechanism.SCRAM_SHA_256, ScramMechanism.SCRAM_SHA_512]
        for mechanism in mechanisms:
            said = self.admin.alter_user_scram_credentials([UserScramCredentialUpsertion("alice", mechanism, password("alice"))])
            assert said == {"alice": None}, said

    def _add_rights(self):
        """Alice has everything whose name begins with hers, and users of quotas what they need. Bob has nothing."""
        for kind in ("TOPIC", "GROUP", "TRANSACTIONAL_ID"):
            self.allow("User:alice", "ALL", kind, "alice-", "PREFIXED")
        for user in ("brisk", "greedy", "busy"):
            self.allow(f"User:{user}", "ALL", "TOPIC", "quota-", "PREFIXED")

    def _add_quotas(self):
        """By user, and by client id."""
        self.set_quota({"user": "greedy"}, producer_byte_rate=QUOTA, consumer_byte_rate=QUOTA)
        self.set_quota({"client-id": "brisk-client"}, producer_byte_rate=QUOTA)
        self.set_quota({"user": "busy"}, controller_mutation_rate=1)

    def set_quota(self, entity, **quotas):
        entry = AlterClientQuotasRequest.EntryData
        request = AlterClientQuotasRequest(
            entries=[
                entry(
                    entity=[entry.EntityData(entity_type=kind, entity_name=name) for kind, name in entity.items()],
                    ops=[entry.OpData(key=key, value=float(value), remove=False) for key, value in quotas.items()],
                )
            ],
            validate_only=False,
        )
        answer = self.admin._manager.run(self.admin._manager.send, request)
        assert [each.error_code for each in answer.entries] == [0], answer


def judged():
    """Kind of the node: `ottla`, or `kafka` to see that these tests judge rightly."""
    return os.environ.get("OTTLA_JUDGED", "ottla")
