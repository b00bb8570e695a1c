//! `ottla zookeeper-start` and `ottla zookeeper-stop`: stand-ins for tutorials and scripts written
//! for older Kafka versions.
//!
//! There is no ZooKeeper, because the node stores the cluster metadata itself. `zookeeper-start`
//! stays in the foreground like a server, so that scripts that start it, wait for it and stop it
//! keep working. With `--listen FILE`, it also accepts connections on the file's `clientPort` and
//! closes them. The container image uses this option, because Testcontainers waits for that port.

use std::net::Ipv4Addr;
use std::process::ExitCode;

use ottla_tool_options::options::{EarlyExit, finish};
use ottla_tool_options::{connect, files, output};
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};

const EXPLANATION: &str =
    "ZooKeeper is not needed: a node keeps the cluster's metadata in its own quorum (KRaft).
  start a node   ottla start [server.properties]
  old options    --zookeeper host:2181 connects to the broker at host:9092";

const DEFAULT_CLIENT_PORT: u16 = 2181;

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
    let port = match arguments {
        [option, file, ..] if option == "--listen" => Some(client_port(file)?),
        [option] if option == "--listen" => Some(DEFAULT_CLIENT_PORT),
        _ => None,
    };
    output::line("This process does nothing; Ctrl-C ends it.")?;
    connect::block_on(async {
        let mut terminate = signal(SignalKind::terminate())?;
        let mut interrupt = signal(SignalKind::interrupt())?;
        tokio::select! {
            _ = terminate.recv() => Ok(()),
            _ = interrupt.recv() => Ok(()),
            outcome = close_connections(port) => outcome,
        }
    })
}

/// Reads `clientPort` from a ZooKeeper configuration file.
fn client_port(file: &str) -> Result<u16, EarlyExit> {
    let properties =
        files::properties(file).map_err(|error| EarlyExit::error(format!("error: {error}")))?;
    let Some(property) = properties.iter().rfind(|property| property.key == "clientPort") else {
        return Ok(DEFAULT_CLIENT_PORT);
    };
    let value = property.value.trim();
    value
        .parse()
        .map_err(|_| EarlyExit::error(format!("error: clientPort={value} is not a port number")))
}

/// Accepts and closes connections on `port`, if there is one. Returns only if that fails.
async fn close_connections(port: Option<u16>) -> Result<(), EarlyExit> {
    let Some(port) = port else { return std::future::pending().await };
    let failed = |error| EarlyExit::error(format!("error: cannot listen on port {port}: {error}"));
    let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).await.map_err(failed)?;
    loop {
        listener.accept().await.map_err(failed)?;
    }
}

/// Runs `zookeeper-stop`.
pub(crate) fn stop(_arguments: &[String]) -> ExitCode {
    finish(output::line(
        "There is no ZooKeeper to stop: the node keeps the cluster's metadata itself.",
    ))
}
