//! The company's users and certificates. Nodes and clients connect through a listener with TLS and
//! SASL.

use std::fs;
use std::path::{Path, PathBuf};

use crate::harness::cluster::Cluster;
use crate::harness::node::Setup;
use crate::harness::records::Settings;
use crate::harness::tools::Tools;

/// Server and CA certificates.
const CERTIFICATES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../tls/fixtures");
const MODULES: &str = "org.apache.kafka.common.security";
/// The nodes' initial certificate.
pub const FIRST_CERTIFICATE: &str = "server.pem";
/// A certificate for the same names, issued by an intermediate CA.
pub const OTHER_CERTIFICATE: &str = "below-authority.pem";
/// Port of the authenticated listener.
pub const PORT: u16 = 9094;

/// A cluster user.
#[derive(Clone)]
pub struct Login {
    name: &'static str,
    password: String,
}

impl Login {
    /// Creates a user with an initial password.
    pub fn new(cluster: &Cluster, name: &'static str) -> Login {
        let mut login = Login { name, password: String::new() };
        login.change(cluster, "first");
        login
    }

    /// Changes the user's password.
    pub fn change(&mut self, cluster: &Cluster, password: &str) {
        password.clone_into(&mut self.password);
        let credential = format!("SCRAM-SHA-512=[iterations=4096,password={password}]");
        let entity = ["--alter", "--entity-type", "users", "--entity-name", self.name];
        let change = ["--add-config", &credential];
        cluster.tool("configs", &[&entity[..], &change].concat());
    }

    /// Returns the client settings that authenticate as this user.
    pub fn settings(&self, cluster: &Cluster) -> Settings {
        let jaas = format!(
            "{MODULES}.scram.ScramLoginModule required username=\"{}\" password=\"{}\";",
            self.name, self.password
        );
        let servers: Vec<String> =
            cluster.addresses().iter().map(|at| format!("{}:{PORT}", at.ip())).collect();
        let pairs = [
            ("bootstrap.servers", servers.join(",")),
            ("security.protocol", "SASL_SSL".to_owned()),
            ("sasl.mechanism", "SCRAM-SHA-512".to_owned()),
            ("sasl.jaas.config", jaas),
            ("ssl.truststore.type", "PEM".to_owned()),
            ("ssl.truststore.location", format!("{CERTIFICATES}/root.pem")),
            ("ssl.endpoint.identification.algorithm", String::new()),
            ("reconnect.backoff.max.ms", "500".to_owned()),
            ("metadata.max.age.ms", "1000".to_owned()),
        ];
        pairs.map(|(key, value)| (key.to_owned(), value)).into()
    }

    /// Returns whether a client that trusts only `OTHER_CERTIFICATE` can reach the node.
    pub fn trusts_other(&self, cluster: &Cluster, id: i32) -> bool {
        let trust = format!("ssl.truststore.location={CERTIFICATES}/{OTHER_CERTIFICATE}\n");
        let tools = Tools::at(cluster.setup(id), PORT, self.lines(cluster, "") + &trust);
        tools.run("broker-api-versions", &[]).is_ok()
    }

    /// Returns the client settings as properties lines, each prefixed with `prefix`.
    pub fn lines(&self, cluster: &Cluster, prefix: &str) -> String {
        let settings = self.settings(cluster).into_iter();
        settings.map(|(key, value)| format!("{prefix}{key}={value}\n")).collect()
    }
}

/// Configures a node's listeners: a plaintext listener for the test harness, and a secured listener
/// for everything else.
pub fn listen(setup: Setup) -> Setup {
    let host = *setup.address().ip();
    install_certificate(setup.directory(), FIRST_CERTIFICATE);
    let certificate = certificate(setup.directory()).display().to_string();
    let listeners =
        format!("PLAINTEXT://{host}:9092,CONTROLLER://{host}:9093,SECURE://{host}:{PORT}");
    setup.set("listeners", listeners).set("ssl.keystore.location", certificate)
}

/// Returns the settings that the nodes share. They authenticate like any other client.
pub fn node_settings() -> String {
    format!(
        "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:SSL,SECURE:SASL_SSL\n\
         inter.broker.listener.name=SECURE\n\
         sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-512\nsasl.mechanism.inter.broker.protocol=PLAIN\n\
         listener.name.secure.plain.sasl.jaas.config={MODULES}.plain.PlainLoginModule required username=\"node\" \
         password=\"n-secret\" user_node=\"n-secret\";\n\
         listener.name.secure.scram-sha-512.sasl.jaas.config={MODULES}.scram.ScramLoginModule required;\n\
         ssl.keystore.type=PEM\nssl.truststore.type=PEM\nssl.truststore.location={CERTIFICATES}/root.pem\n\
         ssl.endpoint.identification.algorithm=\n"
    )
}

/// Replaces the node's certificate by renaming a new file over it, as rotation tools do.
pub fn install_certificate(directory: &Path, name: &str) {
    let new = directory.join("new.pem");
    fs::copy(Path::new(CERTIFICATES).join(name), &new).expect("the copy succeeds");
    fs::rename(new, certificate(directory)).expect("a new file");
}

fn certificate(directory: &Path) -> PathBuf {
    directory.join("node.pem")
}
