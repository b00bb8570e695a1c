//! A node that is killed and restarted with the same directory and address.

use anyhow::{Context, Result, bail, ensure};
use std::fs;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::{Duration, Instant};
use tooling::{CLUSTER_ID, last_lines, spawn_logged};

use super::copier::LOG_LINES;
use super::exit_watcher::ExitWatcher;
use super::round::TestEnvironment;

const STARTUP_TIMEOUT: Duration = Duration::from_secs(60);
/// Polling interval while waiting for the node to listen, since there is no event for that.
const CONNECT_INTERVAL: Duration = Duration::from_millis(10);

/// A running server and its directory. The server is killed on drop.
pub struct Node {
    binary: PathBuf,
    directory: PathBuf,
    address: String,
    child: Child,
}

impl Node {
    /// Formats a directory in `directory` with this level of transaction.version, and starts a node on it.
    pub fn start(ground: &TestEnvironment, transaction_version: u8) -> Result<Node> {
        let binary = &ground.binary;
        let directory = &ground.directory;
        let address = address();
        let settings = format!(
            "process.roles=broker,controller\nnode.id=1\ncontroller.listener.names=CONTROLLER\n\
             controller.quorum.bootstrap.servers={host}:9093\n\
             listeners=PLAINTEXT://{address},CONTROLLER://{host}:9093\nlog.dirs={data}\n\
             group.initial.rebalance.delay.ms=0\noffsets.topic.num.partitions=5\n\
             offsets.topic.replication.factor=1\ntransaction.state.log.num.partitions=5\n\
             transaction.state.log.replication.factor=1\ntransaction.state.log.min.isr=1\n",
            host = address.trim_end_matches(":9092"),
            data = directory.join("data").display(),
        );
        let properties = directory.join("server.properties");
        fs::write(&properties, settings)?;
        let formatted = Command::new(binary)
            .args(["storage", "format", "--standalone", "--cluster-id", CLUSTER_ID])
            .args(["--feature", &format!("transaction.version={transaction_version}")])
            .arg("--config")
            .arg(&properties)
            .output()
            .with_context(|| format!("cannot run {}", binary.display()))?;
        let output = String::from_utf8_lossy(&formatted.stderr);
        ensure!(formatted.status.success(), "cannot format: {output}");
        let child = spawn(binary, directory)?;
        ground.exit_watcher.watch(&child);
        let mut node =
            Node { binary: binary.to_owned(), directory: directory.to_owned(), address, child };
        node.wait(&ground.exit_watcher)?;
        Ok(node)
    }

    /// Returns the node's host:port.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Kills the node with SIGKILL and restarts it immediately.
    pub fn kill_and_start(&mut self, exit_watcher: &ExitWatcher) -> Result<()> {
        if let Some(status) = self.child.try_wait()? {
            bail!("the node had ended by itself, {status}:\n{}", self.log());
        }
        self.child.kill()?;
        self.child.wait()?;
        self.child = spawn(&self.binary, &self.directory)?;
        exit_watcher.watch(&self.child);
        Ok(())
    }

    /// Returns an error if the node has exited.
    pub fn check(&mut self) -> Result<()> {
        match self.child.try_wait()? {
            None => Ok(()),
            Some(status) => bail!("the node ended by itself, {status}:\n{}", self.log()),
        }
    }

    /// Waits until the node accepts connections.
    pub fn wait(&mut self, exit_watcher: &ExitWatcher) -> Result<()> {
        let deadline = Instant::now() + STARTUP_TIMEOUT;
        while TcpStream::connect(&self.address).is_err() {
            self.check()?;
            ensure!(Instant::now() < deadline, "the node did not start:\n{}", self.log());
            exit_watcher.wait(Instant::now() + CONNECT_INTERVAL);
        }
        Ok(())
    }

    fn log(&self) -> String {
        last_lines(&self.directory.join("node.log"), LOG_LINES)
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        // Both calls fail only if the process has already exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn spawn(binary: &Path, directory: &Path) -> Result<Child> {
    let mut command = Command::new(binary);
    command.arg("start").arg(directory.join("server.properties")).current_dir(directory);
    spawn_logged(&mut command, &directory.join("node.log"))
}

/// Returns a loopback address unique to this run, so that the port stays free while the node is
/// down.
fn address() -> String {
    let [_, _, high, low] = std::process::id().to_be_bytes();
    format!("127.{}.{low}.253:9092", high.max(1))
}
