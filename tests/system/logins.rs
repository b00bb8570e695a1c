//! SASL authentication at the protocol level: which requests are allowed before it, and how
//! failures are handled.

use std::io::Write;
use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

use ottla_client::producer::{Producer, ProducerConfig, ProducerRecord};
use ottla_wire::ErrorCode;
use ottla_wire::messages::{
    ApiVersionsRequest, MetadataRequest, SaslAuthenticateRequest, SaslAuthenticateResponse,
    SaslHandshakeRequest,
};

use crate::connections::connect_from;
use crate::harness::client::Client;
use crate::harness::node::{Node, Setup};
use crate::harness::wait::WAIT_TIMEOUT;

const USERS: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required user_alice=\"secret\" \
                     user_bob=\"secret\";";

/// Starts a node whose only listener requires authentication.
fn start(settings: &[(&str, &str)]) -> (Setup, Node) {
    let setup = Setup::new();
    let listeners = format!("SASL_PLAINTEXT://{}", setup.address());
    let mut setup = setup
        .set("listeners", listeners)
        .set("sasl.enabled.mechanisms", "PLAIN")
        .set("listener.name.sasl_plaintext.plain.sasl.jaas.config", USERS);
    for (key, value) in settings {
        setup = setup.set(key, value);
    }
    let node = setup.start();
    (setup, node)
}

fn handshake(client: &mut Client, mechanism: &str) -> (i16, Vec<String>) {
    let request = SaslHandshakeRequest { mechanism: mechanism.to_owned() };
    let response = client.call(&request, 1).expect("the server responds");
    (response.error_code, response.mechanisms)
}

fn authenticate(client: &mut Client, user: &str, password: &str) -> SaslAuthenticateResponse {
    let auth_bytes = format!("\0{user}\0{password}").into_bytes().into();
    let request = SaslAuthenticateRequest { auth_bytes, ..SaslAuthenticateRequest::default() };
    client.call(&request, 2).expect("the server responds")
}

#[test]
fn clients_are_served_once_they_are_logged_in() {
    let (_setup, node) = start(&[]);
    let mut client = Client::connect(node.address);
    // ApiVersions is allowed before authentication.
    client.call(&ApiVersionsRequest::default(), 3).expect("the server responds");
    assert_eq!(handshake(&mut client, "PLAIN"), (0, vec!["PLAIN".to_owned()]));
    assert_eq!(authenticate(&mut client, "alice", "secret").error_code, 0);
    client.create_topic("for-alice", 1, &[]);
    // Reauthentication is not expected, so it is rejected, but the connection stays open.
    let error = ErrorCode::IllegalSaslState.code();
    assert_eq!(handshake(&mut client, "PLAIN").0, error);
    assert_eq!(authenticate(&mut client, "alice", "secret").error_code, error);
    assert!(client.is_responsive());
    node.stop();
}

#[test]
fn failed_logins_are_answered_late_and_end_the_connection() {
    let (_setup, node) = start(&[("connection.failed.authentication.delay.ms", "300")]);
    for (user, password) in [("alice", "wrong"), ("eve", "secret")] {
        let mut client = Client::connect(node.address);
        handshake(&mut client, "PLAIN");
        let started_at = Instant::now();
        let response = authenticate(&mut client, user, password);
        assert!(started_at.elapsed().as_millis() >= 300, "{:?}", started_at.elapsed());
        let output = "Authentication failed: Invalid username or password";
        assert_eq!(response.error_code, ErrorCode::SaslAuthenticationFailed.code());
        assert_eq!(response.error_message.as_deref(), Some(output));
        assert!(client.read_to_end().expect("the connection closes").is_empty());
    }
    let mut client = Client::connect(node.address);
    let unsupported = ErrorCode::UnsupportedSaslMechanism.code();
    assert_eq!(handshake(&mut client, "GSSAPI"), (unsupported, vec!["PLAIN".to_owned()]));
    assert!(client.read_to_end().expect("the connection closes").is_empty());
    let output = node.stop().output;
    let line = "[SocketServer listenerType=BROKER, nodeId=1] Failed authentication with /127.";
    assert_eq!(output.matches(line).count(), 3, "{output}");
    assert!(output.contains("(Authentication failed: Invalid username or password)"), "{output}");
    assert!(!output.contains("secret"), "{output}");
}

#[test]
fn nothing_else_is_answered_before_a_login() {
    let (_setup, node) = start(&[("sasl.server.max.receive.size", "1000")]);
    let mut early = Client::connect(node.address);
    early.send(&MetadataRequest::default(), 9).expect("the send succeeds");
    let mut during = Client::connect(node.address);
    handshake(&mut during, "PLAIN");
    during.send(&MetadataRequest::default(), 9).expect("the send succeeds");
    let mut large = Client::connect(node.address);
    large.stream.write_all(&1001_u32.to_be_bytes()).expect("the send succeeds");
    let mut encrypted = Client::connect(node.address);
    encrypted
        .stream
        .write_all(b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03")
        .expect("the send succeeds");
    for mut client in [early, during, large, encrypted] {
        assert!(client.read_to_end().expect("the connection closes").is_empty());
    }
    node.stop();
}

#[test]
fn clients_that_do_not_log_in_leave_room_for_others() {
    let (_setup, node) = start(&[]);
    let idle: Vec<Client> = (0..300).map(|_| Client::connect(node.address)).collect();
    let mut other = connect_from(Ipv4Addr::new(127, 9, 9, 11), node.address);
    assert_eq!(handshake(&mut other, "PLAIN").0, 0);
    assert_eq!(authenticate(&mut other, "alice", "secret").error_code, 0);
    // The idle connections have used up the limit for their IP address.
    let mut waiting = Client::connect(node.address);
    waiting.send(&ApiVersionsRequest::default(), 0).expect("the send succeeds");
    waiting.stream.set_read_timeout(Some(Duration::from_millis(300))).expect("a timeout");
    assert!(
        waiting.receive::<ApiVersionsRequest>(0).is_err(),
        "a connection over the limit should get no response"
    );
    drop(idle);
    waiting.stream.set_read_timeout(Some(WAIT_TIMEOUT)).expect("a timeout");
    waiting
        .receive::<ApiVersionsRequest>(0)
        .expect("expected a response once a connection slot is free");
    node.stop();
}

#[test]
fn sessions_end_unless_they_are_renewed_by_the_same_user() {
    let (_setup, node) = start(&[("connections.max.reauth.ms", "5000")]);
    let mut client = Client::connect(node.address);
    handshake(&mut client, "PLAIN");
    assert_eq!(authenticate(&mut client, "alice", "secret").session_lifetime_ms, 5000);
    assert_eq!(handshake(&mut client, "PLAIN").0, 0);
    assert_eq!(authenticate(&mut client, "alice", "secret").error_code, 0);
    assert!(client.is_responsive());
    let mut other = Client::connect(node.address);
    handshake(&mut other, "PLAIN");
    authenticate(&mut other, "alice", "secret");
    handshake(&mut other, "PLAIN");
    let error = authenticate(&mut other, "bob", "secret").error_message;
    let output = "Cannot change principals during re-authentication from User.alice: User.bob";
    assert_eq!(error.as_deref(), Some(output));
    assert!(other.read_to_end().expect("the connection closes").is_empty());
    // After the session expires, the next request closes the connection.
    crate::harness::wait::until_true("the session ends", || !client.is_responsive());
    node.stop();
}

#[test]
fn listeners_that_take_unsigned_tokens_say_so() {
    let key = "listener.name.sasl_plaintext.oauthbearer.sasl.jaas.config";
    let module = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;";
    let (_setup, node) = start(&[("sasl.enabled.mechanisms", "OAUTHBEARER"), (key, module)]);
    node.wait_for_output("listener sasl_plaintext accepts unsigned tokens");
}

/// Returns a producer that authenticates as alice.
fn producer(address: std::net::SocketAddr, password: &str) -> Producer {
    let module = "org.apache.kafka.common.security.plain.PlainLoginModule";
    let login = format!("{module} required username=\"alice\" password=\"{password}\";");
    let properties = [
        ("bootstrap.servers", address.to_string()),
        ("security.protocol", "SASL_PLAINTEXT".to_owned()),
        ("sasl.mechanism", "PLAIN".to_owned()),
        ("sasl.jaas.config", login),
    ];
    let properties = properties.map(|(key, value)| (key.to_owned(), value)).into();
    let config = ProducerConfig::from_properties(&properties).expect("the config is valid").config;
    Producer::new(config).expect("the config is valid")
}

#[tokio::test(flavor = "multi_thread")]
async fn producers_keep_their_records_while_a_password_is_being_changed() {
    let (mut setup, node) = start(&[]);
    let error = producer(node.address, "wrong").send(ProducerRecord::new("t", "x")).await;
    assert!(error.is_err(), "the client should never have been authenticated");
    let running = producer(node.address, "secret");
    let written =
        running.send(ProducerRecord::new("t", "one")).await.expect("the record is queued").await;
    written.expect("the write succeeds");
    node.stop();

    let key = "listener.name.sasl_plaintext.plain.sasl.jaas.config";
    setup.change(key, USERS.replace("user_alice=\"secret\"", "user_alice=\"new\""));
    let node = setup.start();
    let kept = running.send(ProducerRecord::new("t", "two")).await.expect("the record is queued");
    node.wait_for_output("Failed authentication");
    node.stop();

    setup.change(key, USERS);
    let _node = setup.start();
    assert_eq!(kept.await.expect("the write succeeds").offset, 1);
}
