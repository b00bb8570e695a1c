//! A running `ottla start` process.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};

use anyhow::{Context as _, Result, ensure};
use rustix::process::{Pid, Signal, kill_process};
use tooling::{last_lines, spawn_logged};

use crate::commands::wait_until;

/// The name of the configuration file in a node's directory.
pub const CONFIG_FILE: &str = "server.properties";

/// Part of the startup message that a node prints once it accepts connections.
const READY: &str = "  stop with ";

/// A node's process, which is killed when this value is dropped.
pub struct NodeProcess {
    child: Child,
    log: PathBuf,
}

impl NodeProcess {
    /// Starts the node that [`CONFIG_FILE`] in `directory` describes. `ottla` runs the binary.
    pub fn spawn(mut ottla: Command, directory: &Path) -> Result<NodeProcess> {
        let log = directory.join("node.log");
        fs::write(&log, "")?;
        ottla.args(["start", CONFIG_FILE]).current_dir(directory);
        Ok(NodeProcess { child: spawn_logged(&mut ottla, &log)?, log })
    }

    pub fn wait_until_ready(&mut self) -> Result<()> {
        let ready = wait_until("the node's startup message", || {
            ensure!(self.child.try_wait()?.is_none(), "the node exited");
            Ok(fs::read_to_string(&self.log)?.contains(READY).then_some(()))
        });
        ready.with_context(|| last_lines(&self.log, 20))
    }

    /// Sends SIGTERM, which starts a clean shutdown.
    pub fn terminate(&self) -> Result<()> {
        Ok(kill_process(Pid::from_child(&self.child), Signal::TERM)?)
    }

    /// Waits for the process to exit with status 0.
    pub fn wait_for_exit(mut self) -> Result<()> {
        let status = wait_until("the node to exit", || Ok(self.child.try_wait()?))?;
        ensure!(status.success(), "the node failed with {status}:\n{}", last_lines(&self.log, 20));
        Ok(())
    }
}

impl Drop for NodeProcess {
    fn drop(&mut self) {
        if let Err(error) = self.child.kill().and_then(|()| self.child.wait()) {
            eprintln!("warning: cannot stop process {}: {error}", self.child.id());
        }
    }
}
