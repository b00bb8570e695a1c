//! A single node on a free loopback port, with its data in a temporary directory.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Child;

use anyhow::{Context as _, Result, ensure};
use tempfile::TempDir;
use tooling::{free_port, last_lines, spawn_logged};

use crate::commands::wait_until;
use crate::cross::Runner;

/// Part of the startup message that a node prints once it accepts connections.
const READY: &str = "  stop with ";

pub struct Node<'a> {
    /// The value for `--bootstrap-server`.
    pub address: String,
    runner: &'a Runner,
    binary: PathBuf,
    directory: TempDir,
    process: Option<Child>,
}

impl<'a> Node<'a> {
    /// Starts a node and waits until it is ready.
    pub fn start(runner: &'a Runner, binary: &Path) -> Result<Node<'a>> {
        let directory = tempfile::tempdir()?;
        let address = format!("127.0.0.1:{}", free_port()?);
        let settings = format!(
            "process.roles=broker,controller\nnode.id=1\nlisteners=PLAINTEXT://{address}\nlog.dirs=./data\n\
             offsets.topic.replication.factor=1\ngroup.initial.rebalance.delay.ms=0\n"
        );
        fs::write(directory.path().join("server.properties"), settings)?;
        let mut node =
            Node { address, runner, binary: binary.to_owned(), directory, process: None };
        node.restart()?;
        Ok(node)
    }

    /// Kills the running process with SIGKILL, starts another on the same data, and waits until it is ready.
    pub fn restart(&mut self) -> Result<()> {
        self.kill()?;
        let log = self.directory.path().join("node.log");
        fs::write(&log, "")?;
        let mut command = self.runner.command(&self.binary);
        command.args(["start", "server.properties"]).current_dir(self.directory.path());
        let process = self.process.insert(spawn_logged(&mut command, &log)?);
        let ready = wait_until("the node's startup message", || {
            ensure!(process.try_wait()?.is_none(), "the node exited");
            Ok(fs::read_to_string(&log)?.contains(READY).then_some(()))
        });
        ready.with_context(|| last_lines(&log, 20))
    }

    fn kill(&mut self) -> Result<()> {
        if let Some(mut process) = self.process.take() {
            process.kill()?;
            process.wait()?;
        }
        Ok(())
    }
}

impl Drop for Node<'_> {
    fn drop(&mut self) {
        if let Err(error) = self.kill() {
            eprintln!("warning: cannot stop the node at {}: {error:#}", self.address);
        }
    }
}

/// Number of lines in [`records`].
pub const RECORD_COUNT: usize = 1000;

/// Returns the input for a console producer.
pub fn records() -> String {
    (0..RECORD_COUNT).map(|number| format!("record {number}\n")).collect()
}

/// Fails unless a console consumer printed exactly [`records`], with either kind of line ending.
pub fn check_records(output: &str) -> Result<()> {
    ensure!(
        output.lines().eq(records().lines()),
        "expected the {RECORD_COUNT} produced records in order, but the consumer printed:\n{output}"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lost_record_is_detected_with_either_line_ending() {
        assert!(check_records(&records().replace('\n', "\r\n")).is_ok());
        assert!(check_records(&records().replace("record 7\n", "")).is_err());
    }
}
