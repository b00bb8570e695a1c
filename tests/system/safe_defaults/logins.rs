//! Credentials that must stop working, and tokens that must keep working.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};

use ottla_security::sasl::SaslClient;
use ottla_security::scram::ScramMechanism;
use ottla_wire::messages::{FetchRequest, SaslAuthenticateRequest, SaslHandshakeRequest};

use crate::console::browser::{PASSWORD, with_logins};
use crate::harness::client::{Client, fetch_request};
use crate::harness::node::Setup;
use crate::harness::tools::Tools;

/// The port of the SASL listener. Port 9092 needs no credentials.
const LOGIN: u16 = 9094;

fn with_sasl(mechanism: &str, module: &str) -> Setup {
    let setup = Setup::new();
    let host = *setup.address().ip();
    let key = format!("listener.name.sasl_plaintext.{}.sasl.jaas.config", mechanism.to_lowercase());
    setup
        .set("listeners", format!("PLAINTEXT://{host}:9092,SASL_PLAINTEXT://{host}:{LOGIN}"))
        .set("sasl.enabled.mechanisms", mechanism)
        .set(&key, format!("org.apache.kafka.common.security.{module} required;"))
}

fn log_in(setup: &Setup, user: &str, password: &str, is_token: bool) -> Client {
    let mut client = Client::connect(SocketAddr::from((*setup.address().ip(), LOGIN)));
    let handshake = SaslHandshakeRequest { mechanism: "SCRAM-SHA-256".to_owned() };
    client.call(&handshake, 1).expect("a response");
    let mut sasl = SaslClient::scram(ScramMechanism::Sha256, user, password, is_token, "nonce");
    let mut message = sasl.first().to_vec();
    loop {
        let request = SaslAuthenticateRequest { auth_bytes: message.into(), ..Default::default() };
        let response = client.call(&request, 2).expect("a response");
        assert_eq!(response.error_code, 0, "{response:?}");
        match sasl.evaluate(&response.auth_bytes).expect("a valid challenge") {
            Some(next) => message = next,
            None => return client,
        }
    }
}

#[test]
fn deleting_a_credential_closes_its_connections_and_no_others() {
    let setup = with_sasl("SCRAM-SHA-256", "scram.ScramLoginModule")
        .set("delegation.token.secret.key", "secret");
    let node = setup.start();
    let alter = |user: &str, option: &str, value: &str| {
        let arguments = ["--alter", "--user", user, option, value];
        Tools::at(&setup, 9092, "").run("configs", &arguments).expect("the change succeeds");
    };
    for user in ["alice", "bob"] {
        alter(user, "--add-config", "SCRAM-SHA-256=[password=secret]");
    }
    let as_bob = Tools::at(
        &setup,
        LOGIN,
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\n\
         sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required \
         username=\"bob\" password=\"secret\";\n",
    );
    let created = as_bob.run("delegation-tokens", &["--create", "--max-life-time-period", "-1"]);
    let created = created.expect("a token");
    let row = created.lines().find(|line| line.contains("User:bob")).expect("a row");
    let [id, hmac] = [0, 1].map(|at| row.split_whitespace().nth(at).expect("a word"));
    let mut delegated = log_in(&setup, id, hmac, true);
    let mut bob = log_in(&setup, "bob", "secret", false);
    let mut idle = log_in(&setup, "alice", "secret", false);
    let mut waiting = log_in(&setup, "alice", "secret", false);
    let mut writer = Client::connect(node.address);
    writer.create_topic("t", 1, &[]);
    waiting.send(&fetch_request("t", 0, 600_000), 12).expect("the request is sent");

    alter("alice", "--delete-config", "SCRAM-SHA-256");
    writer.produce("t", &[b"later"]).expect("a response").expect("the write succeeds");
    assert!(waiting.receive::<FetchRequest>(12).is_err());
    assert!(idle.read_to_end().expect("the connection closes").is_empty());
    assert!(bob.is_responsive() && delegated.is_responsive());

    let expire = ["--expire", "--expiry-time-period", "-1", "--hmac", hmac];
    as_bob.run("delegation-tokens", &expire).expect("the owner can expire the token");
    assert!(delegated.read_to_end().expect("the connection closes").is_empty());

    alter("bob", "--add-config", "SCRAM-SHA-256=[password=rotated]");
    assert!(bob.is_responsive());
    // A user who deletes their own credential still gets the response.
    alter("bob", "--add-config", "SCRAM-SHA-256=[password=secret]");
    let own = ["--alter", "--user", "bob", "--delete-config", "SCRAM-SHA-256"];
    as_bob.run("configs", &own).expect("the change succeeds");
    assert!(!bob.is_responsive());
}

#[test]
fn key_set_rejects_unsigned_tokens_unless_their_handler_is_named() {
    let setup = with_sasl("OAUTHBEARER", "oauthbearer.OAuthBearerLoginModule");
    let keys = setup.directory().join("keys.json");
    fs::write(&keys, r#"{"keys":[]}"#).expect("the directory is writable");
    let mut setup = setup
        .set("sasl.oauthbearer.jwks.endpoint.url", format!("file://{}", keys.display()))
        .set("sasl.oauthbearer.expected.issuer", "issuer")
        .set("sasl.oauthbearer.expected.audience", "kafka");
    let list = |setup: &Setup| {
        let _node = setup.start();
        let unsigned = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\n\
             sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule \
             required unsecuredLoginStringClaim_sub=\"admin\";\n";
        Tools::at(setup, LOGIN, unsigned).run("topics", &["--list"])
    };
    let error = list(&setup).expect_err("the token is not signed");
    assert!(error.contains("invalid_token"), "{error}");
    setup.change(
        "listener.name.sasl_plaintext.oauthbearer.sasl.server.callback.handler.class",
        "org.apache.kafka.common.security.oauthbearer.internals.unsecured.\
         OAuthBearerUnsecuredValidatorCallbackHandler",
    );
    list(&setup).expect("the operator chose unsigned tokens");
}

/// Sends an HTTP request and returns the whole response.
fn exchange(address: SocketAddr, head: &str, body: &str) -> String {
    let mut stream = TcpStream::connect(address).expect("the catalog listens");
    let length = body.len();
    write!(stream, "{head}\r\nHost: {address}\r\nContent-Length: {length}\r\n\r\n{body}")
        .expect("the request is sent");
    let mut response = String::new();
    stream.read_to_string(&mut response).expect("a response");
    response
}

#[test]
fn catalog_token_survives_a_restart() {
    let setup = with_logins(Setup::new());
    let catalog = SocketAddr::from((*setup.address().ip(), 8181));
    let writer = setup.directory().join("writer.properties");
    let login = format!(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n\
         sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
         username=\"admin\" password=\"{PASSWORD}\";\n"
    );
    fs::write(&writer, login).expect("the directory is writable");
    let bucket = format!("file://{}/bucket", setup.directory().display());
    let setup = setup
        .set("ottla.remote.storage.url", bucket)
        .set("ottla.iceberg.listener", catalog)
        .set("ottla.iceberg.config", writer.display());
    let node = setup.start();
    let form = format!("grant_type=client_credentials&client_id=admin&client_secret={PASSWORD}");
    let granted = exchange(catalog, "POST /v1/oauth/tokens HTTP/1.0", &form);
    let token = granted.split(r#""access_token":""#).nth(1).and_then(|rest| rest.split('"').next());
    let token = token.expect(&granted);
    let head = format!("GET /v1/namespaces HTTP/1.0\r\nAuthorization: Bearer {token}");
    node.kill();

    let node = setup.start();
    let response = exchange(catalog, &head, "");
    assert!(response.contains(" 200 OK"), "{response}");
    node.kill();

    fs::remove_file(setup.data.join("ottla-catalog-key")).expect("the key exists");
    let _node = setup.start();
    let response = exchange(catalog, &head, "");
    assert!(response.contains(" 401 "), "{response}");
}
