"""The listener has the users, certificates, restrictions and audit events of the HTTP interface."""

import json
from collections.abc import Iterator

import psycopg
import pytest
from conftest import Place
from harness import BINARY, eventually, run
from node import create_stream, running_node, session

USERS = "alice: alice-secret, analyst\nbob: bob-secret, guest\n"
LOGIN_MODULE = 'Users { org.eclipse.jetty.jaas.spi.PropertyFileLoginModule required file="users.properties"; };'
ALICE = {"user": "alice", "password": "alice-secret"}


@pytest.fixture(scope="module")
def place(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Place]:
    folder = tmp_path_factory.mktemp("node")
    (folder / "users.properties").write_text(USERS)
    (folder / "logins.conf").write_text(LOGIN_MODULE)
    key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", "key.pem"]
    names = ["-subj", "/CN=sql.test", "-addext", "subjectAltName=DNS:sql.test"]
    run("openssl", "req", "-x509", *key, *names, "-out", "certificate.pem", cwd=folder)
    (folder / "store.pem").write_text((folder / "key.pem").read_text() + (folder / "certificate.pem").read_text())
    sql = {
        "authentication.method": "BASIC",
        "authentication.realm": "Users",
        "authentication.roles": "analyst",
        "java.security.auth.login.config": "logins.conf",
        "ksql.readonly.topics": "ledger",
        "ksql.properties.overrides.denylist": "auto.offset.reset",
    }
    node = {
        "ottla.sql.listener": "https://localhost:8088",
        "ssl.keystore.type": "PEM",
        "ssl.keystore.location": "store.pem",
        "ottla.audit.enable": "true",
    }
    with running_node(folder, 6, sql, node) as place:
        yield place


def test_login_needs_the_password_and_a_role(place: Place) -> None:
    for user, password, message in [("alice", "wrong", "password"), ("nobody", "x", "password"), ("bob", "bob-secret", "role")]:
        with pytest.raises(psycopg.OperationalError, match=message):
            session(place, user=user, password=password)
    with session(place, **ALICE) as connection:
        assert connection.execute("SELECT current_user").fetchone() == ("alice",)


def test_client_can_verify_the_certificate(place: Place) -> None:
    tls = {"sslmode": "verify-full", "sslrootcert": place.folder / "certificate.pem", "hostaddr": place.host}
    with session(place, **ALICE, **tls, host="sql.test") as connection:
        assert connection.pgconn.ssl_in_use


def test_restrictions_apply(place: Place) -> None:
    with session(place, **ALICE) as connection:
        create_stream(connection, "ledger", "amount INT")
        with pytest.raises(psycopg.Error, match="read-only"):
            connection.execute("INSERT INTO ledger VALUES (%s)", [1])
        with pytest.raises(psycopg.Error, match="read-only"), connection.cursor().copy("COPY ledger FROM STDIN") as copy:
            copy.write_row([1])
        assert connection.execute("SELECT COUNT(*) FROM ledger").fetchone() == (0,)
        with pytest.raises(psycopg.Error, match=r"auto\.offset\.reset"):
            connection.execute("SET 'auto.offset.reset' = 'earliest'; SELECT * FROM ledger")


def test_session_of_a_removed_user_ends(place: Place) -> None:
    (place.folder / "users.properties").write_text(f"{USERS}carol: carol-secret, analyst\n")
    connection = eventually(lambda: session(place, user="carol", password="carol-secret"))
    (place.folder / "users.properties").write_text(USERS)

    def is_rejected() -> None:
        try:
            connection.execute("SELECT 1")
        except psycopg.OperationalError:
            return
        raise AssertionError("the session still works")

    eventually(is_rejected)


def test_changes_and_wrong_passwords_are_audited(place: Place) -> None:
    with session(place, **ALICE) as connection:
        create_stream(connection, "audited", "id INT")
    with pytest.raises(psycopg.OperationalError):
        session(place, user="mallory", password="guess")

    def check() -> None:
        topic = ["--bootstrap-server", f"{place.host}:9092", "--topic", "_ottla-audit-log"]
        lines = place.run(BINARY, "console-consumer", *topic, "--from-beginning", "--timeout-ms", "1000").splitlines()
        events = [json.loads(line) for line in lines]
        assert any(event.get("actor", {}).get("user", {}).get("name") == "alice" and "AUDITED" in str(event) for event in events)
        assert any(event.get("user", {}).get("name") == "mallory" and event["status_id"] == 2 for event in events)

    eventually(check)
