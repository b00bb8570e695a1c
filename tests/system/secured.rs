//! TLS and SASL listeners, used by clients with Kafka's properties and by other nodes.

use std::fmt::Write as _;
use std::fs;
use std::path::Path;

use ottla_wire::messages::ApiVersionsRequest;

use crate::harness::client::Client;
use crate::harness::cluster::{Cluster, Voters};
use crate::harness::node::{Node, Setup};
use crate::harness::tools::Tools;
use crate::harness::wait::{until, until_true};

/// Server, client (`O=Ottla, CN=alice`) and CA certificates.
pub const CERTIFICATES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../tls/fixtures");

/// The same certificate in each keystore format.
const STORES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../security/fixtures");

const MODULES: &str = "org.apache.kafka.common.security";

const AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";

/// A node's listeners: name, protocol, port.
type Listeners<'a> = &'a [(&'a str, &'a str, u16)];

/// Starts a node with a plaintext listener in addition to `listeners`.
fn start(listeners: Listeners<'_>, settings: &[(&str, &str)]) -> (Setup, Node) {
    let setup = Setup::new();
    let host = *setup.address().ip();
    let mut all = format!("PLAINTEXT://{host}:9092");
    let mut protocols = "PLAINTEXT:PLAINTEXT".to_owned();
    for (name, protocol, port) in listeners {
        let _ = write!(all, ",{name}://{host}:{port}");
        let _ = write!(protocols, ",{name}:{protocol}");
    }
    let mut setup = setup.set("listeners", all).set("listener.security.protocol.map", protocols);
    for (key, value) in settings {
        setup = setup.set(key, value);
    }
    let node = setup.start();
    (setup, node)
}

/// Returns the properties for a client that trusts a CA. Hostname verification is off, because no
/// certificate includes the nodes' addresses.
fn trusting(protocol: &str, authority: &str) -> String {
    format!(
        "security.protocol={protocol}\nssl.truststore.type=PEM\nssl.truststore.location={authority}\n\
         ssl.endpoint.identification.algorithm=\n"
    )
}

fn login(mechanism: &str, module: &str, options: &str) -> String {
    format!(
        "sasl.mechanism={mechanism}\nsasl.jaas.config={MODULES}.{module}LoginModule required {options};\n"
    )
}

fn plain(user: &str, password: &str) -> String {
    login("PLAIN", "plain.Plain", &format!("username=\"{user}\" password=\"{password}\""))
}

pub fn scram(user: &str, password: &str, extra: &str) -> String {
    let options = format!("username=\"{user}\" password=\"{password}\"{extra}");
    login("SCRAM-SHA-256", "scram.Scram", &options)
}

#[test]
fn every_protocol_and_kind_of_store_is_served_at_once() {
    let pem = format!("{CERTIFICATES}/server.pem");
    let pkcs12 = format!("{STORES}/keystore.p12");
    let jks = format!("{STORES}/keystore.jks");
    let users = format!("{MODULES}.plain.PlainLoginModule required user_alice=\"a;b c\";");
    let listeners = [
        ("SSL", "SSL", 9093),
        ("LOGIN", "SASL_PLAINTEXT", 9094),
        ("BOTH", "SASL_SSL", 9095),
        ("OLD", "SSL", 9096),
    ];
    let settings = [
        ("ssl.keystore.type", "PEM"),
        ("ssl.keystore.location", &pem),
        ("listener.name.both.ssl.keystore.type", "PKCS12"),
        ("listener.name.both.ssl.keystore.location", &pkcs12),
        ("listener.name.both.ssl.keystore.password", "secret"),
        ("listener.name.old.ssl.keystore.type", "JKS"),
        ("listener.name.old.ssl.keystore.location", &jks),
        ("listener.name.old.ssl.keystore.password", "secret"),
        ("listener.name.old.ssl.key.password", "another"),
        ("sasl.enabled.mechanisms", "PLAIN"),
        ("plain.sasl.jaas.config", &users),
    ];
    let (setup, node) = start(&listeners, &settings);
    let root = format!("{CERTIFICATES}/root.pem");
    let other_root = format!("{STORES}/root.pem");
    let alice = plain("alice", "a;b c");
    for (port, properties) in [
        (9092, String::new()),
        (9093, trusting("SSL", &root)),
        (9094, format!("security.protocol=SASL_PLAINTEXT\n{alice}")),
        (9095, trusting("SASL_SSL", &other_root) + &alice),
        (9096, trusting("SSL", &other_root)),
    ] {
        let name = format!("by-{port}");
        Tools::at(&setup, port, properties).create_topic(&name).expect(&name);
    }
    let listed =
        Tools::at(&setup, 9092, "").run("topics", &["--list"]).expect("the server responds");
    assert_eq!(listed, "by-9092\nby-9093\nby-9094\nby-9095\nby-9096\n");

    // Each misconfiguration fails with a specific reason.
    for (port, properties, reason) in [
        (9093, trusting("SSL", &other_root), "not issued by a trusted authority"),
        (
            9095,
            trusting("SASL_SSL", &other_root) + &plain("alice", "x"),
            "Invalid username or password",
        ),
        (9094, format!("security.protocol=SASL_PLAINTEXT\n{}", scram("a", "b", "")), "not enabled"),
    ] {
        let output = Tools::at(&setup, port, properties).create_topic("x").expect_err(reason);
        assert!(output.contains(reason), "{output}");
    }
    node.stop();
}

#[test]
fn stored_users_and_their_tokens_log_in() {
    let module = format!("{MODULES}.scram.ScramLoginModule required;");
    let settings = [
        ("listener.name.login.sasl.enabled.mechanisms", "SCRAM-SHA-256"),
        ("listener.name.login.scram-sha-256.sasl.jaas.config", module.as_str()),
        ("delegation.token.secret.key", "key of tokens"),
    ];
    let (setup, node) = start(&[("LOGIN", "SASL_PLAINTEXT", 9093)], &settings);
    let by =
        |login: &str| Tools::at(&setup, 9093, format!("security.protocol=SASL_PLAINTEXT\n{login}"));
    let alice = scram("alice", "first", "");
    by(&alice).create_topic("early").expect_err("there is no such user yet");
    let entity = ["--alter", "--entity-type", "users", "--entity-name", "alice", "--add-config"];
    let credential = "SCRAM-SHA-256=[iterations=4096,password=first]";
    let arguments = [&entity[..], &[credential]].concat();
    Tools::at(&setup, 9092, "").run("configs", &arguments).expect("the change succeeds");
    until("alice can log in", || by(&alice).create_topic("of-alice").ok());

    let created = by(&alice)
        .run("delegation-tokens", &["--create", "--max-life-time-period", "-1"])
        .expect("a token");
    // TOKENID HMAC OWNER …
    let row = created.lines().find(|line| line.contains("User:alice")).expect("a row");
    let mut words = row.split_whitespace();
    let id = words.next().expect("an id");
    let hmac = words.next().expect("a secret");
    let token = scram(id, hmac, " tokenauth=\"true\"");
    until("the token is known", || by(&token).create_topic("of-token").ok());
    let message = by(&scram(id, hmac, "")).create_topic("x").expect_err("a token ID is not a user");
    assert!(message.contains("invalid credentials with SASL mechanism SCRAM-SHA-256"), "{message}");
    let output = node.stop().output;
    assert!(!output.contains(hmac) && !output.contains("key of tokens"), "{output}");
}

#[test]
fn certificates_of_clients_name_their_principals() {
    let server = format!("{CERTIFICATES}/server.pem");
    let root = format!("{CERTIFICATES}/root.pem");
    let settings = [
        ("ssl.keystore.type", "PEM"),
        ("ssl.keystore.location", server.as_str()),
        ("ssl.truststore.type", "PEM"),
        ("ssl.truststore.location", &root),
        ("listener.name.strict.ssl.client.auth", "required"),
        ("listener.name.strict.ssl.principal.mapping.rules", "RULE:^CN=([^,]+),.*$/$1/U,DEFAULT"),
        ("listener.name.open.ssl.client.auth", "requested"),
        ("authorizer.class.name", AUTHORIZER),
        ("super.users", "User:ALICE;User:CN=alice,O=Ottla"),
    ];
    let (setup, node) = start(&[("STRICT", "SSL", 9093), ("OPEN", "SSL", 9094)], &settings);
    let stranger = trusting("SSL", &root);
    let alice = format!(
        "{stranger}ssl.keystore.type=PEM\nssl.keystore.location={CERTIFICATES}/client.pem\n"
    );
    for (port, topic) in [(9093, "strict"), (9094, "open")] {
        Tools::at(&setup, port, alice.as_str()).create_topic(topic).expect(topic);
    }
    let output = Tools::at(&setup, 9093, stranger.as_str())
        .create_topic("x")
        .expect_err("a client certificate is required");
    assert!(output.contains("certificate_required"), "{output}");
    Tools::at(&setup, 9094, stranger).create_topic("x").expect_err("not authorized");
    node.wait_for_output("Principal = User:ANONYMOUS is Denied operation = CREATE");
    node.stop();
}

#[test]
fn new_certificates_are_served_while_the_node_runs() {
    let directory = tempfile::tempdir().expect("temp dir is created");
    let path = directory.path().join("server.pem");
    let install = |file: &str| {
        // Rename a new file over the old one, as certificate rotation tools do.
        let new = directory.path().join("new");
        fs::copy(Path::new(CERTIFICATES).join(file), &new).expect("the copy succeeds");
        fs::rename(new, &path).expect("a new file");
    };
    install("server.pem");
    let location = path.to_str().expect("UTF-8");
    let settings = [
        ("listener.name.ssl.ssl.keystore.type", "PEM"),
        ("listener.name.ssl.ssl.keystore.location", location),
    ];
    let (setup, node) = start(&[("SSL", "SSL", 9093)], &settings);
    // The client trusts a CA that did not issue the first certificate.
    let authority = format!("{CERTIFICATES}/below-authority.pem");
    let client = Tools::at(&setup, 9093, trusting("SSL", &authority));
    client.run("topics", &["--list"]).expect_err("an untrusted certificate should be rejected");
    install("below-authority.pem");
    until("the changed file is served", || client.run("topics", &["--list"]).ok());

    let alter = |location: &str| {
        let change = format!("listener.name.ssl.ssl.keystore.location={location}");
        let entity = ["--entity-type", "brokers", "--entity-name", "1", "--alter", "--add-config"];
        Tools::at(&setup, 9092, "").run("configs", &[&entity[..], &[&change]].concat())
    };
    let output = alter(&format!("{CERTIFICATES}/version-1.pem"))
        .expect_err("a different subject should be rejected");
    assert!(output.contains("DistinguishedName does not match"), "{output}");
    alter(&format!("{CERTIFICATES}/absent.pem")).expect_err("no such file");
    client.run("topics", &["--list"]).expect("should succeed as before");
    alter(&format!("{CERTIFICATES}/server.pem")).expect("the same subject should be accepted");
    until_true("the other store is served", || client.run("topics", &["--list"]).is_err());
    node.stop();
}

#[test]
fn errors_in_settings_are_reported_at_the_start() {
    let pem = format!("{CERTIFICATES}/server.pem");
    let own = [("ssl.keystore.type", "PEM"), ("ssl.keystore.location", pem.as_str())];
    for (key, value, reason) in [
        ("ssl.enabled.protocols", "TLSv1.1", "TLSv1.1 is not supported"),
        (
            "ssl.cipher.suites",
            "TLS_RSA_WITH_AES_128_CBC_SHA",
            "TLS_RSA_WITH_AES_128_CBC_SHA is not supported",
        ),
        ("ssl.keystore.location", "/absent.pem", "the file does not exist"),
        ("ssl.principal.mapping.rules", "RULE:x", "Invalid rule"),
        ("ssl.client.auth", "maybe", "String must be one of"),
        ("listener.security.protocol.map", "SSL:SASL_SSL", "GSSAPI"),
    ] {
        let setup = Setup::new();
        let address = setup.address();
        let mut setup = setup.set("listeners", format!("SSL://{address}"));
        for (key, value) in own.iter().filter(|(known, _)| *known != key) {
            setup = setup.set(key, value);
        }
        let output = setup.set(key, value).fail().output;
        assert!(output.contains(reason) && output.contains("error: "), "{key}: {output}");
        assert!(!output.contains(&format!("{reason}: {reason}")), "{key}: {output}");
    }
}

/// Returns the settings for TLS and password authentication between nodes.
pub fn between_nodes() -> String {
    format!(
        "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,INTERNAL:SASL_SSL,CONTROLLER:SASL_SSL\n\
         sasl.enabled.mechanisms=PLAIN\nsasl.mechanism.inter.broker.protocol=PLAIN\n\
         sasl.mechanism.controller.protocol=PLAIN\n\
         plain.sasl.jaas.config={MODULES}.plain.PlainLoginModule required username=\"node\" password=\"n-secret\" \
         user_node=\"n-secret\";\n\
         ssl.keystore.type=PEM\nssl.keystore.location={CERTIFICATES}/server.pem\n\
         ssl.truststore.type=PEM\nssl.truststore.location={CERTIFICATES}/root.pem\n\
         ssl.endpoint.identification.algorithm=\n\
         listener.name.internal.ssl.client.auth=required\nlistener.name.controller.ssl.client.auth=required\n\
         authorizer.class.name={AUTHORIZER}\nsuper.users=User:node;User:ANONYMOUS\n\
         broker.session.timeout.ms=1500\nbroker.heartbeat.interval.ms=200\n"
    )
}

#[test]
fn nodes_encrypt_and_log_in_among_each_other() {
    let setups = (0..3).map(|_| {
        let setup = Setup::new();
        let host = *setup.address().ip();
        let listeners =
            format!("PLAINTEXT://{host}:9092,CONTROLLER://{host}:9093,INTERNAL://{host}:9094");
        setup.set("listeners", listeners).set("inter.broker.listener.name", "INTERNAL")
    });
    let mut cluster = Cluster::start_on(setups.collect(), Voters::Configured, &between_nodes());
    cluster.client(1).create_replicated("shared", 3, 3, &[("min.insync.replicas", "2")]);
    cluster.wait_for_isr_size("shared", 0, 3);
    for id in 1..=3 {
        cluster.kill(id);
        let leader = cluster.leader("shared", 0);
        assert_ne!(leader, id);
        until("a record is written", || {
            cluster.client(cluster.leader("shared", 0)).produce("shared", &[b"value"]).ok()?.ok()
        });
        cluster.restart(id);
        cluster.wait_for_isr_size("shared", 0, 3);
    }
    // Neither listener accepts an unauthenticated client.
    let mut addresses = cluster.addresses();
    for port in [9093, 9094] {
        addresses[0].set_port(port);
        let mut stranger = Client::connect(addresses[0]);
        stranger.send(&ApiVersionsRequest::default(), 0).expect("the send succeeds");
        stranger.read_to_end().expect("the connection closes");
        assert!(!stranger.is_responsive());
    }
}

#[test]
fn brokers_move_to_encrypted_connections_one_after_the_other() {
    let settings = between_nodes().replace("CONTROLLER:SASL_SSL", "CONTROLLER:PLAINTEXT");
    let mut cluster = Cluster::start(3, Voters::Configured, &settings);
    cluster.client(1).create_replicated("moving", 1, 3, &[("min.insync.replicas", "2")]);
    let mut written = 0;
    let mut is_whole = |cluster: &Cluster| {
        cluster.wait_for_isr_size("moving", 0, 3);
        until("a record is written", || {
            cluster.client(cluster.leader("moving", 0)).produce("moving", &[b"value"]).ok()?.ok()
        });
        written += 1;
    };
    // All nodes must have the listener before any broker uses it.
    for (id, address) in (1..).zip(cluster.addresses()) {
        let host = address.ip();
        let listeners =
            format!("PLAINTEXT://{host}:9092,CONTROLLER://{host}:9093,INTERNAL://{host}:9094");
        cluster.restart_with(id, "listeners", listeners);
        is_whole(&cluster);
    }
    for id in 1..=3 {
        cluster.restart_with(id, "inter.broker.listener.name", "INTERNAL");
        is_whole(&cluster);
    }
    let leader = cluster.leader("moving", 0);
    assert!(cluster.client(leader).read_all("moving").len() >= written);
}
