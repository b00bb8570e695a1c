//! `ottla zookeeper-start` and `ottla zookeeper-stop`: stand-ins for tutorials and scripts written
//! for older Kafka versions.
//!
//! There is no ZooKeeper, because the node stores the cluster metadata itself. `zookeeper-start`
//! stays in the foreground like a server, so that scripts that start it, wait for it and stop it
//! keep working.

use std::process::ExitCode;

use ottla_tool_options::connect;
use ottla_tool_options::options::{EarlyExit, finish};
use ottla_tool_options::output;
use tokio::signal::unix::{SignalKind, signal};

const EXPLANATION: &str =
    "ZooKeeper is not needed: a node keeps the cluster's metadata in its own quorum (KRaft).
  start a node   ottla start [server.properties]
  old options    --zookeeper host:2181 connects to the broker at host:9092";

/// Runs `zookeeper-start`: prints an explanation, and waits for a signal unless `-daemon` or
/// `--help` is given.
pub(crate) fn start(arguments: &[String]) -> ExitCode {
    finish(explain_and_wait(arguments))
}

fn explain_and_wait(arguments: &[String]) -> Result<(), EarlyExit> {
    output::line(EXPLANATION)?;
    let ends_at_once = ["-daemon", "--daemon", "-h", "--help"];
    if arguments.iter().any(|word| ends_at_once.contains(&word.as_str())) {
        return Ok(());
    }
    output::line("This process does nothing; Ctrl-C ends it.")?;
    connect::block_on(async {
        let mut terminate = signal(SignalKind::terminate())?;
        let mut interrupt = signal(SignalKind::interrupt())?;
        tokio::select! {
            _ = terminate.recv() => Ok(()),
            _ = interrupt.recv() => Ok(()),
        }
    })
}

/// Runs `zookeeper-stop`.
pub(crate) fn stop(_arguments: &[String]) -> ExitCode {
    finish(output::line(
        "There is no ZooKeeper to stop: the node keeps the cluster's metadata itself.",
    ))
}
