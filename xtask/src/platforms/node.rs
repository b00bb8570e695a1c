//! A single node on a free loopback port, with its data in a temporary directory.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};
use harness::address::free_port;
use harness::child::ChildProcess;
use harness::launch::{CONFIG_FILE, spawn_ottla};
use tempfile::TempDir;

use crate::cross::Runner;

pub struct Node<'a> {
    /// The value for `--bootstrap-server`.
    pub address: String,
    runner: &'a Runner,
    binary: PathBuf,
    /// Declared before the directory, so that the process is killed before its files are deleted.
    process: Option<ChildProcess>,
    directory: TempDir,
}

impl<'a> Node<'a> {
    /// Starts a node and waits until it is ready.
    pub fn start(runner: &'a Runner, binary: &Path) -> Result<Node<'a>> {
        let directory = tempfile::tempdir()?;
        let address = format!("127.0.0.1:{}", free_port());
        let settings = format!(
            "process.roles=broker,controller\nnode.id=1\nlisteners=PLAINTEXT://{address}\nlog.dirs=./data\n\
             offsets.topic.replication.factor=1\ngroup.initial.rebalance.delay.ms=0\n"
        );
        fs::write(directory.path().join(CONFIG_FILE), settings)?;
        let mut node =
            Node { address, runner, binary: binary.to_owned(), process: None, directory };
        node.restart()?;
        Ok(node)
    }

    /// Kills the running process with SIGKILL, starts another on the same data, and waits until it is ready.
    pub fn restart(&mut self) -> Result<()> {
        self.process = None;
        let process = spawn_ottla(self.runner.command(&self.binary), self.directory.path())?;
        self.process.insert(process).wait_until_ready()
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
