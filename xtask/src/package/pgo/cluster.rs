//! A cluster of instrumented nodes on loopback ports, with its data in a temporary directory.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::Result;
use harness::address::{free_address, free_port};
use harness::child::{ChildProcess, PROCESS_TIMEOUT, Signal};
use harness::launch::{CONFIG_FILE, format_storage, spawn_ottla};
use tempfile::TempDir;

/// The file with the client settings for TLS, in the cluster's directory.
const TLS_CLIENT_FILE: &str = "tls.properties";

/// An instrumented `ottla` binary. Each process records its profile when it exits.
#[derive(Clone, Copy)]
pub struct Instrumented<'a> {
    pub binary: &'a Path,
    pub raw_profiles: &'a Path,
    /// The parent of the clusters' data directories.
    pub directory: &'a Path,
}

impl Instrumented<'_> {
    pub fn command(self) -> Command {
        let mut command = Command::new(self.binary);
        // With `%m`, all processes add their counts to one file.
        command.env("LLVM_PROFILE_FILE", self.raw_profiles.join("%m.profraw"));
        command
    }
}

/// The ports of one node.
struct Ports {
    plaintext: u16,
    tls: u16,
    controller: u16,
}

pub struct Cluster<'a> {
    ottla: Instrumented<'a>,
    nodes: Vec<ChildProcess>,
    /// The ports of the first node.
    bootstrap: Ports,
    /// The URL of the SQL server, which runs on the first node.
    pub sql_url: String,
    directory: TempDir,
}

impl<'a> Cluster<'a> {
    /// Starts `size` nodes, each of which holds a replica of every partition.
    pub fn start(root: &Path, ottla: Instrumented<'a>, size: usize) -> Result<Cluster<'a>> {
        let directory = tempfile::tempdir_in(ottla.directory)?;
        let certificates = root.join("crates/tls/fixtures");
        let tls_client = format!(
            "security.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.location={}\n",
            certificates.join("root.pem").display()
        );
        fs::write(directory.path().join(TLS_CLIENT_FILE), tls_client)?;
        let mut ports = Vec::new();
        for _ in 0..size {
            ports.push(Ports { plaintext: free_port(), tls: free_port(), controller: free_port() });
        }
        let sql_address = free_address();
        let mut nodes = Vec::new();
        for id in 0..size {
            let mut settings = node_settings(id, &ports, &certificates);
            if id == 0 {
                settings.push(format!("ottla.sql.listener={sql_address}"));
            }
            let home = directory.path().join(id.to_string());
            fs::create_dir(&home)?;
            fs::write(home.join(CONFIG_FILE), settings.join("\n"))?;
            format_storage(ottla.command().arg("storage").current_dir(&home), &home, &[])?;
            nodes.push(spawn_ottla(ottla.command(), &home)?);
        }
        nodes.iter_mut().try_for_each(ChildProcess::wait_until_ready)?;
        let bootstrap = ports.swap_remove(0);
        let sql_url = format!("http://{sql_address}");
        Ok(Cluster { ottla, nodes, bootstrap, sql_url, directory })
    }

    /// Returns a command that runs `ottla` in the cluster's directory.
    pub fn command(&self) -> Command {
        let mut command = self.ottla.command();
        command.current_dir(self.directory.path());
        command
    }

    /// Returns a command that runs a tool against the cluster. `line` holds the tool's name and its
    /// arguments, separated by spaces.
    pub fn tool(&self, line: &str, uses_tls: bool) -> Command {
        let mut command = self.command();
        command.args(line.split_whitespace());
        let port = if uses_tls { self.bootstrap.tls } else { self.bootstrap.plaintext };
        command.arg(format!("--bootstrap-server=127.0.0.1:{port}"));
        if uses_tls {
            command.args(["--command-config", TLS_CLIENT_FILE]);
        }
        command
    }

    /// Writes a file that the tools can open by its name.
    pub fn write_file(&self, name: &str, content: &str) -> Result<()> {
        Ok(fs::write(self.directory.path().join(name), content)?)
    }

    /// Shuts the nodes down cleanly, so that they record their profiles.
    pub fn stop(self) -> Result<()> {
        self.nodes.iter().try_for_each(|node| node.signal(Signal::TERM))?;
        self.nodes.into_iter().try_for_each(|mut node| node.wait_for_success(PROCESS_TIMEOUT))
    }
}

fn node_settings(id: usize, ports: &[Ports], certificates: &Path) -> Vec<String> {
    let size = ports.len();
    let voter = |(id, ports): (usize, &Ports)| format!("{id}@127.0.0.1:{}", ports.controller);
    let voters: Vec<String> = ports.iter().enumerate().map(voter).collect();
    let Ports { plaintext, tls, controller } = ports[id];
    vec![
        "process.roles=broker,controller".to_owned(),
        format!("node.id={id}"),
        format!("controller.quorum.voters={}", voters.join(",")),
        format!(
            "listeners=PLAINTEXT://127.0.0.1:{plaintext},SSL://127.0.0.1:{tls},\
             CONTROLLER://127.0.0.1:{controller}"
        ),
        "controller.listener.names=CONTROLLER".to_owned(),
        "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SSL:SSL,CONTROLLER:PLAINTEXT"
            .to_owned(),
        "ssl.keystore.type=PEM".to_owned(),
        format!("ssl.keystore.location={}", certificates.join("server.pem").display()),
        "log.dirs=./data".to_owned(),
        "log.segment.delete.delay.ms=0".to_owned(),
        "group.initial.rebalance.delay.ms=0".to_owned(),
        // Instrumented nodes are slow, and must not be fenced for that.
        "broker.session.timeout.ms=30000".to_owned(),
        format!("default.replication.factor={size}"),
        format!("offsets.topic.replication.factor={size}"),
        format!("transaction.state.log.replication.factor={size}"),
        "transaction.state.log.min.isr=1".to_owned(),
        format!("share.coordinator.state.topic.replication.factor={size}"),
        "share.coordinator.state.topic.min.isr=1".to_owned(),
    ]
}
