//! Formats and starts a node of Ottla or Apache Kafka from the configuration file in its directory.

use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};

use crate::child::ChildProcess;

/// The cluster ID shared by all test clusters.
pub const CLUSTER_ID: &str = "Zm9ydHktdHdvLWNsdXN0ZQ";

/// The name of the configuration file in a node's directory.
pub const CONFIG_FILE: &str = "server.properties";

/// The name of the file in a node's directory that receives its output.
pub const LOG_FILE: &str = "server.log";

/// Returns the settings for a single-node Apache Kafka cluster with its data in `directory`.
pub fn single_node_kafka_settings(directory: &Path, port: u16, controller_port: u16) -> String {
    format!(
        "process.roles=broker,controller\nnode.id=1\n\
         controller.quorum.voters=1@127.0.0.1:{controller_port}\n\
         listeners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller_port}\n\
         advertised.listeners=PLAINTEXT://127.0.0.1:{port}\n\
         controller.listener.names=CONTROLLER\n\
         listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT\n\
         log.dirs={}\noffsets.topic.replication.factor=1\n\
         transaction.state.log.replication.factor=1\ntransaction.state.log.min.isr=1\n\
         share.coordinator.state.topic.replication.factor=1\n\
         share.coordinator.state.topic.min.isr=1\n",
        directory.join("data").display()
    )
}

/// Formats a node's log directories. `tool` runs `ottla storage` or Apache Kafka's `StorageTool`.
pub fn format_storage(tool: &mut Command, directory: &Path, options: &[&str]) -> Result<()> {
    tool.args(["format", "--cluster-id", CLUSTER_ID, "--config"]).arg(directory.join(CONFIG_FILE));
    let output = tool.args(options).output().with_context(|| format!("cannot start {tool:?}"))?;
    let error = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "cannot format the log directory: {error}");
    Ok(())
}

/// Returns the command that starts an Ottla node. `ottla` runs the binary.
pub fn ottla_command(mut ottla: Command, directory: &Path) -> Command {
    ottla.args(["start", CONFIG_FILE]).current_dir(directory);
    ottla
}

/// Starts an Ottla node without waiting for it.
pub fn spawn_ottla(ottla: Command, directory: &Path) -> Result<ChildProcess> {
    ChildProcess::spawn_logged(&mut ottla_command(ottla, directory), &directory.join(LOG_FILE))
}

/// Formats an Apache Kafka node and returns the command that starts it. `java` returns a command
/// with Kafka's class path.
pub fn prepare_kafka(java: impl Fn() -> Command, directory: &Path) -> Result<Command> {
    format_storage(java().arg("kafka.tools.StorageTool"), directory, &[])?;
    let mut command = java();
    command.arg("kafka.Kafka").arg(directory.join(CONFIG_FILE));
    Ok(command)
}
