//! A node that is killed and restarted with the same directory and address.

use anyhow::Result;
use harness::address::unique_host;
use harness::child::ChildProcess;
use harness::launch::{CONFIG_FILE, LOG_FILE, format_storage, ottla_command};
use std::fs;
use std::process::Command;

use super::round::TestEnvironment;

/// A running node, which is killed on drop.
pub struct Node {
    address: String,
    child: ChildProcess,
}

impl Node {
    /// Formats a directory in `directory` with this level of transaction.version, and starts a node on it.
    pub fn start(ground: &TestEnvironment, transaction_version: u8) -> Result<Node> {
        let binary = &ground.binary;
        let directory = &ground.directory;
        let host = unique_host();
        let address = format!("{host}:9092");
        let settings = format!(
            "process.roles=broker,controller\nnode.id=1\ncontroller.listener.names=CONTROLLER\n\
             controller.quorum.bootstrap.servers={host}:9093\n\
             listeners=PLAINTEXT://{address},CONTROLLER://{host}:9093\nlog.dirs={data}\n\
             group.initial.rebalance.delay.ms=0\noffsets.topic.num.partitions=5\n\
             offsets.topic.replication.factor=1\ntransaction.state.log.num.partitions=5\n\
             transaction.state.log.replication.factor=1\ntransaction.state.log.min.isr=1\n",
            data = directory.join("data").display(),
        );
        fs::write(directory.join(CONFIG_FILE), settings)?;
        let feature = format!("transaction.version={transaction_version}");
        let options = ["--standalone", "--feature", &feature];
        format_storage(Command::new(binary).arg("storage"), directory, &options)?;
        let mut node = Node { address, child: spawn(ground)? };
        node.wait()?;
        Ok(node)
    }

    /// Returns the node's host:port.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Kills the node with SIGKILL and restarts it immediately.
    pub fn kill_and_start(&mut self, ground: &TestEnvironment) -> Result<()> {
        self.check()?;
        self.child.kill();
        self.child = spawn(ground)?;
        Ok(())
    }

    /// Returns an error if the node has exited.
    pub fn check(&mut self) -> Result<()> {
        self.child.check_running()
    }

    /// Waits until the node accepts connections.
    pub fn wait(&mut self) -> Result<()> {
        self.child.wait_for_listener(&self.address)
    }
}

fn spawn(ground: &TestEnvironment) -> Result<ChildProcess> {
    let mut command = ottla_command(Command::new(&ground.binary), &ground.directory);
    let child = ChildProcess::spawn_appending(&mut command, &ground.directory.join(LOG_FILE))?;
    ground.exit_watcher.watch(child.pid());
    Ok(child)
}
